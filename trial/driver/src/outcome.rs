//! What a test returns, and how a failure becomes a panic.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::folder::test_name;
use crate::process::say;
use crate::syntax::shell_word;

/// Every run has passed.
#[derive(Clone, Debug, Default)]
pub struct Passed {
    pub(crate) seeds: Vec<u64>,
    pub(crate) untested: Vec<String>,
}

/// A run has failed, or the test could not be run. `Display` and `Debug` both give the whole explanation.
#[derive(Clone)]
pub struct Failure {
    pub(crate) text: String,
    pub(crate) findings: Vec<String>,
    pub(crate) seed: Option<u64>,
    pub(crate) report: Option<PathBuf>,
    pub(crate) replay: Option<String>,
}

impl Passed {
    /// The seeds that were run, in order.
    pub fn seeds(&self) -> &[u64] {
        &self.seeds
    }

    /// What a [`Test`](crate::Test) has not tried, each with the option of `trial test` that would try it.
    pub fn untested(&self) -> &[String] {
        &self.untested
    }
}

impl Failure {
    /// The failure of one seed, without findings so far.
    pub(crate) fn of_seed(seed: u64, text: String) -> Failure {
        Failure { seed: Some(seed), replay: Some(test_command(seed)), ..Failure::from(text) }
    }

    /// The kinds of the findings, such as `missing-output`; for a scenario, the keys of the violated invariants.
    ///
    /// Empty if the test failed for another reason, such as a wrong option or an application that did not start. So a
    /// test of a known mistake must look at this, and not only at `is_err`.
    pub fn findings(&self) -> &[String] {
        &self.findings
    }

    /// Whether [`Failure::findings`] has this one.
    pub fn has_finding(&self, kind: &str) -> bool {
        self.findings.iter().any(|finding| finding == kind)
    }

    /// The seed that failed. None if no run has ended.
    pub fn seed(&self) -> Option<u64> {
        self.seed
    }

    /// The HTML report of the failed run.
    pub fn report(&self) -> Option<&Path> {
        self.report.as_deref()
    }

    /// The shell command that runs the test again with that seed.
    pub fn replay(&self) -> Option<&str> {
        self.replay.as_deref()
    }
}

impl From<String> for Failure {
    fn from(text: String) -> Failure {
        Failure { text, findings: Vec::new(), seed: None, report: None, replay: None }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text.trim_end())?;
        self.replay.iter().try_for_each(|replay| write!(f, "\ntest      {replay}"))
    }
}

/// A test that returns an error is shown with `Debug`.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}

pub(crate) fn test_command(seed: u64) -> String {
    let test = test_name().map(|name| format!(" {}", shell_word(name)));
    format!("TRIAL_SEED={seed} cargo test{}", test.unwrap_or_default())
}

#[track_caller]
pub(crate) fn assert_passed(result: Result<Passed, Failure>) {
    match result {
        Ok(Passed { seeds, untested }) => {
            println!("passed    {} {}", seeds.len(), if seeds.len() == 1 { "seed" } else { "seeds" });
            untested.iter().for_each(|gap| println!("untested  {gap}"));
        }
        Err(failure) => {
            // The message of a panic appears only when all tests have ended, which a killed job never sees.
            if let Some(replay) = &failure.replay {
                say(&format!("{}; replay: {replay}", failure.text.lines().next().unwrap_or_default()));
            }
            panic!("{failure}")
        }
    }
}

#[track_caller]
pub(crate) fn assert_found(result: Result<Passed, Failure>, kind: &str) -> Failure {
    match result {
        Err(failure) if failure.has_finding(kind) => failure,
        Err(failure) => panic!("expected the finding {kind}, but the test failed for another reason:\n{failure}"),
        Ok(passed) => panic!("expected the finding {kind}, but the seeds {:?} passed", passed.seeds),
    }
}
