//! Real or simulated time: when a run falls back to real time, and when a failure is also tried there.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::sync::atomic::Ordering;

use audit::{Checks, Kind};
use miette::miette;

use super::repeat::Given;
use super::results::Run;
use super::{Message, Runner};
use crate::serve::Plan;

/// The clock on which the application runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum TimeMode {
    /// The application runs on the system clock.
    #[default]
    Real,
    /// It skips the time in which every thread waits. Where that cannot work, the test says why and uses real time.
    Simulated,
}

pub(super) enum Attempt<T> {
    Done(T),
    /// With the reason, as a sentence without its full stop.
    NeedsRealTime(String),
}

impl Runner<'_> {
    /// Runs in simulated time if that is wanted and works. The folder is kept only if the run fails. If it passes, its
    /// outputs become the baselines of `baselines`.
    pub(super) fn run(
        &self,
        (seed, given): (u64, Given),
        plan: &Plan,
        folder: &Path,
        mut baselines: Option<&mut Checks>,
    ) -> miette::Result<Run> {
        if self.has_simulated_time.load(Ordering::Relaxed) {
            let (simulated, is_repetition) = (Plan { has_simulated_time: true, ..plan.clone() }, given.costs.is_some());
            match self.attempt(seed, &simulated, folder, given, baselines.as_deref_mut())? {
                Attempt::Done(run)
                    if plan.needs_simulated_time() || is_repetition || self.check_interruption().is_err() =>
                {
                    return Ok(run);
                }
                Attempt::Done(run) => return self.compare_with_real_time(run, plan, baselines),
                Attempt::NeedsRealTime(reason) if plan.needs_simulated_time() => {
                    let help = "leave out --long-faults, and the faults that move the application's clock";
                    return Err(miette!(help = help, "the faults need simulated time, but {reason}"));
                }
                Attempt::NeedsRealTime(reason) => self.fall_back(&reason),
            }
        }
        self.run_in_real_time(seed, plan, folder, baselines)
    }

    fn run_in_real_time(
        &self,
        seed: u64,
        plan: &Plan,
        folder: &Path,
        baselines: Option<&mut Checks>,
    ) -> miette::Result<Run> {
        let plan = Plan { has_simulated_time: false, ..plan.clone() };
        match self.attempt(seed, &plan, folder, Given::default(), baselines)? {
            Attempt::Done(run) => Ok(run),
            Attempt::NeedsRealTime(_) => unreachable!("real time always works"),
        }
    }

    /// Adds the result in real time to a failure that may depend on the clock. The failure stands: it may be rare.
    fn compare_with_real_time(&self, mut run: Run, plan: &Plan, baselines: Option<&mut Checks>) -> miette::Result<Run> {
        if let Some(service) = run.outside_services.first().filter(|_| run.has_failed()) {
            run.add_note(&format!("{service} does not share the clock: waits for input did not pass for it"));
        }
        // A student would wait for minutes, to learn nothing new.
        let is_wanted = self.options.stage_time_limit.is_none() || run.denied_at_start.is_some();
        let Some(reason) = doubt_about(&run).filter(|_| is_wanted) else { return Ok(run) };
        (self.say)(Message::Warning(&format!("seed {} runs again in real time, because {reason}", run.seed)));
        let mut real = self.run_in_real_time(run.seed, plan, &run.sibling_folder("real"), baselines)?;
        if self.check_interruption().is_err() {
            return Ok(run);
        }
        // An application that could not start under the tracer has not been tested.
        if let Some(feature) = run.denied_at_start.filter(|_| run.findings.is_empty() && !real.has_exited) {
            let folder = run.folder.display();
            real.add_note(&format!("in simulated time it failed at its start, without {feature}; see {folder}"));
            self.fall_back(&format!("the application needs {feature}"));
            return Ok(real);
        }
        run.add_note(&format!("a run on the real clock {}", real.outcome()));
        run.in_real_time = Some(Box::new(real));
        Ok(run)
    }

    fn fall_back(&self, reason: &str) {
        if self.has_simulated_time.swap(false, Ordering::Relaxed) {
            (self.say)(Message::Warning(&format!("running in real time, because {reason}")));
        }
    }
}

/// Why simulated time may be to blame for a failure. Timing cannot make a correct application lose or duplicate a
/// record, but it can stop one.
fn doubt_about(run: &Run) -> Option<String> {
    if run.has_exited && run.faults.is_empty() {
        return Some("the application failed without a fault".into());
    }
    let depends_on_time = |kind| matches!(kind, Kind::Stall | Kind::OpenTransaction | Kind::ExpiredLock);
    if !run.has_failed()
        || run.is_unchecked()
        || run.has_cluster_failed
        || run.findings.iter().any(|one| !depends_on_time(one.kind))
    {
        return None;
    }
    match run.outside_services.first() {
        _ if run.faults.is_empty() && run.findings.is_empty() => Some("the application failed without a fault".into()),
        Some(service) => Some(format!("the application did not finish its work, and {service} runs in real time")),
        None => None,
    }
}

impl FromStr for TimeMode {
    type Err = String;

    fn from_str(text: &str) -> Result<TimeMode, String> {
        match text {
            "real" => Ok(TimeMode::Real),
            "simulated" => Ok(TimeMode::Simulated),
            _ => Err("expected real or simulated".into()),
        }
    }
}

impl fmt::Display for TimeMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == TimeMode::Real { "real" } else { "simulated" })
    }
}
