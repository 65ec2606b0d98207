//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

use runner::Reason;
use scenarios::Scenario;

pub use crate::shrink_spec as shrink_extended;
use crate::{Failure, Seen, ShrinkLimits, shrink_spec};

/// [`Shrunk`](crate::Shrunk) for a [`Scenario`].
#[derive(Clone, Debug)]
pub struct Small {
    /// Its `seed` is the one that fails.
    pub scenario: Scenario,
    /// The invariant or expectation that fails.
    pub reason: Reason,
    /// How many runs the search took.
    pub runs: u32,
}

/// [`shrink_spec`] for a [`Scenario`].
pub fn shrink<E>(
    scenario: Scenario,
    failure: Failure,
    limits: ShrinkLimits,
    mut run: impl FnMut(&Scenario, u64) -> Result<Seen, E>,
) -> Result<Small, E> {
    let shrunk = shrink_spec(scenario.into(), failure, limits, |scenario, seed| run(scenario, seed))?;
    Ok(Small { scenario: shrunk.scenario.base, reason: shrunk.reason, runs: shrunk.runs })
}
