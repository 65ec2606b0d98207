//! Commands that search many runs for failures. Each run happens in a worker process, so a crash ends only that run.

mod branches;
pub(crate) mod explore;
pub(crate) mod fuzz;
mod guided_search;
pub(crate) mod hunt;
pub(crate) mod interrupt;

pub(crate) mod shrink;
pub(crate) mod why;
pub(crate) mod worker;

use std::time::{SystemTime, UNIX_EPOCH};

use campaigns::replay::{is_same_failure, without_expectations};
use miette::{IntoDiagnostic, WrapErr};
use xxhash_rust::xxh3::xxh3_64;

/// A hash of this executable. Another build gives other runs, so a campaign cannot resume its results.
fn build_id() -> miette::Result<String> {
    let path = std::env::current_exe().into_diagnostic()?;
    #[allow(clippy::disallowed_methods, reason = "the program's own file")]
    let bytes =
        std::fs::read(&path).into_diagnostic().wrap_err("cannot read the trial executable to identify its build")?;
    Ok(format!("{:016x}", xxh3_64(&bytes)))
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
