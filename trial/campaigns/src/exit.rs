//! The exit codes of `trial` and of its worker processes.

use std::process::ExitCode;

/// How a command ends. A later one outweighs an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exit {
    AsExpected = 0,
    /// An invariant is violated, or an expectation missed.
    NotAsExpected = 1,
    BadInput = 2,
    Nondeterministic = 3,
    /// A task never waits.
    Stuck = 4,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}
