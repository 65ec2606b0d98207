//! Commands that search many runs for failures. Each run happens in a worker process, so a crash ends only that run.

pub(crate) mod explore;
pub(crate) mod fuzz;
pub(crate) mod hunt;
pub(crate) mod interrupt;
mod progress;
pub(crate) mod shrink;
pub(crate) mod sweep;
pub(crate) mod why;

use std::time::{SystemTime, UNIX_EPOCH};

use super::{Exit, print};

/// `trial worker`
pub(crate) fn worker() -> miette::Result<Exit> {
    campaigns::workers::serve(print).map(|()| Exit::AsExpected)
}

/// Reads `--from`. `new` is the time in microseconds, which grows faster than any campaign uses seeds.
fn parse_first_seed(text: &str) -> Result<u64, String> {
    if text != "new" {
        return text.parse().map_err(|error| format!("{error}: write a seed, or `new`"));
    }
    #[allow(clippy::disallowed_methods, reason = "the seed is printed, so the campaign can be repeated")]
    let seed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64;
    super::print_stderr(&format!("to repeat or resume this campaign, use --from {seed}"));
    Ok(seed)
}
