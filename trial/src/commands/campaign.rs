//! Commands that search many runs for failures. Each run happens in a worker process, so a crash ends only that run.

mod branches;
pub(crate) mod explore;
pub(crate) mod fuzz;
mod guided_search;
pub(crate) mod hunt;
pub(crate) mod interrupt;
mod shard;
pub(crate) mod shrink;
pub(crate) mod why;
pub(crate) mod worker;

use miette::{IntoDiagnostic, WrapErr};
use scenarios::{Expect, ExtendedScenario};
use xxhash_rust::xxh3::xxh3_64;

/// A hash of this executable. Another build gives other runs, so a campaign cannot resume its results.
fn build_id() -> miette::Result<String> {
    let path = std::env::current_exe().into_diagnostic()?;
    #[allow(clippy::disallowed_methods, reason = "the program's own file")]
    let bytes =
        std::fs::read(&path).into_diagnostic().wrap_err("cannot read the trial executable to identify its build")?;
    Ok(format!("{:016x}", xxh3_64(&bytes)))
}

/// Bounds and goals describe the scenario as it was written. With other faults or seeds only the invariants must hold.
fn without_expectations(mut scenario: ExtendedScenario) -> ExtendedScenario {
    let allowed = scenario.expect.tolerated().cloned().collect();
    scenario.expect = Expect { allowed, ..Expect::default() };
    scenario.make_triggers_optional();
    scenario
}
