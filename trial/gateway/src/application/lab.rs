//! A test that grades a stage of a lab. A student's program may spin or print without end, so it has limits.

use std::ffi::OsString;
use std::path::Path;
use std::time::{Duration, Instant};

use scenarios::{Document, ScenarioError, Span};

use super::Options;
use crate::serve::Plan;

/// Far more than a client library prints in one run at its debug level.
const LOG_BYTES_MAX: u64 = 64 << 20;

/// Those of one run.
pub(super) struct Limits {
    began: Instant,
    /// None in real time, where each wait of the test has its own limit.
    time: Option<Duration>,
}

impl Options {
    /// The test of a lab's stage, for a student's command in `directory`. It runs a failed seed again only to shrink
    /// it. A run in simulated time fails after `time_limit` of real time. Not covered by `docs/compatibility.md`.
    ///
    /// # Errors
    /// The first mistake, with its place in the lab's file.
    #[doc(hidden)]
    pub fn of_stage(
        test: Document<'_>,
        directory: &Path,
        command: &[OsString],
        time_limit: Duration,
    ) -> Result<Options, ScenarioError> {
        let mut options = Options::from_document(test, directory)?;
        options.services.iter_mut().for_each(|service| service.command = command.to_vec());
        Ok(Options { stage_time_limit: Some(time_limit), ..options })
    }
}

impl Limits {
    /// None unless the test grades a stage.
    pub(super) fn of(options: &Options, plan: &Plan) -> Option<Limits> {
        let time = options.stage_time_limit?;
        Some(Limits { began: Instant::now(), time: plan.has_simulated_time.then_some(time) })
    }

    /// Says why the application with this log must be stopped, if it must.
    pub(super) fn exceeded(&self, log: &Path) -> Option<String> {
        if log.metadata().is_ok_and(|file| LOG_BYTES_MAX < file.len()) {
            return Some(format!("the application was stopped, because it printed over {} MiB", LOG_BYTES_MAX >> 20));
        }
        let time = Span(self.time.filter(|time| *time < self.began.elapsed())?);
        Some(format!("the application was stopped after {time} of real time; look for a loop that never waits"))
    }
}
