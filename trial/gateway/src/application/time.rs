//! Real or simulated time: when a run falls back to real time, and whether a run in simulated time repeats.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::sync::atomic::Ordering;

use audit::{Checks, Kind};
use miette::miette;

use super::results::{self, Run};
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

/// What a second run of the same seed did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeated {
    /// The recordings are identical.
    Exactly,
    /// It has the same verdict, and the same kind of finding.
    Finding,
    No,
}

impl Runner<'_> {
    /// Runs in simulated time if that is wanted and works. The folder is kept only if the run fails. If it passes, its
    /// outputs become the baselines of `baselines`.
    pub(super) fn run(
        &self,
        seed: u64,
        plan: &Plan,
        folder: &Path,
        mut baselines: Option<&mut Checks>,
    ) -> miette::Result<Run> {
        let mut plan = plan.clone();
        let mut doubt = None;
        plan.has_simulated_time = self.has_simulated_time.load(Ordering::Relaxed);
        if plan.has_simulated_time {
            match self.attempt(seed, &plan, folder, None, baselines.as_deref_mut())? {
                Attempt::Done(run) => match doubt_about(&run).filter(|_| !plan.needs_simulated_time()) {
                    None => return Ok(run),
                    Some(reason) => {
                        (self.say)(Message::Warning(&format!("seed {seed} runs again in real time, because {reason}")));
                        doubt = Some(reason);
                    }
                },
                Attempt::NeedsRealTime(reason) if plan.needs_simulated_time() => {
                    let help = "leave out --long-faults, and the faults that move the application's clock";
                    return Err(miette!(help = help, "the faults need simulated time, but {reason}"));
                }
                Attempt::NeedsRealTime(reason) => self.fall_back(&reason),
            }
        }
        plan.has_simulated_time = false;
        let Attempt::Done(mut run) = self.attempt(seed, &plan, folder, None, baselines)? else {
            unreachable!("real time always works")
        };
        if let Some(reason) = doubt.filter(|_| !run.has_failed()) {
            run.add_note(&format!("it passed only in real time: in simulated time {reason}"));
            self.fall_back("the application fails only in simulated time");
        }
        Ok(run)
    }

    fn fall_back(&self, reason: &str) {
        if self.has_simulated_time.swap(false, Ordering::Relaxed) {
            (self.say)(Message::Warning(&format!("running in real time, because {reason}")));
        }
    }

    /// Runs the seed again, with the same ports and date. Returns the run that counts: the second if only it fails.
    pub(super) fn repeat(&self, mut first: Run, plan: &Plan) -> miette::Result<Run> {
        // The path is in the environment, whose size moves the program's addresses. So the name keeps its length.
        let name = first.folder.file_name().unwrap_or_default().to_string_lossy();
        let folder = first.folder.with_file_name(format!("redo{}", name.get(4..).unwrap_or_default()));
        let plan = Plan { has_simulated_time: true, ..plan.clone() };
        let Attempt::Done(mut second) = self.attempt(first.seed, &plan, &folder, Some(&first.venue), None)? else {
            results::clear(&folder)?;
            first.repeated = Some(Repeated::No);
            return Ok(first);
        };
        let has_finding = |kind| second.findings.iter().any(|finding| finding.kind == kind);
        let is_alike = first.has_failed() == second.has_failed()
            && first.findings.first().map_or(second.findings.is_empty(), |finding| has_finding(finding.kind));
        let repeated = match is_alike {
            true if first.recording.is_some() && first.recording == second.recording => Repeated::Exactly,
            true => Repeated::Finding,
            false => Repeated::No,
        };
        if second.has_failed() && !first.has_failed() && doubt_about(&second).is_none() {
            second.repeated = Some(repeated);
            return Ok(second);
        }
        first.repeated = Some(repeated);
        results::clear(&folder).map(|()| first)
    }
}

/// Why simulated time may be to blame for a failure. Timing cannot make a correct application lose or duplicate a
/// record, but it can stop one.
fn doubt_about(run: &Run) -> Option<String> {
    let depends_on_time = |kind| matches!(kind, Kind::Stall | Kind::OpenTransaction | Kind::ExpiredLock);
    if !run.has_failed() || run.has_cluster_failed || run.findings.iter().any(|one| !depends_on_time(one.kind)) {
        return None;
    }
    match run.outside_services.first() {
        _ if run.faults.is_empty() && run.findings.is_empty() => Some("the application failed without a fault".into()),
        Some(service) => Some(format!("the application did not finish its work, and {service} runs in real time")),
        None => None,
    }
}

impl Repeated {
    /// As `--json` has it.
    pub(super) fn name(self) -> &'static str {
        match self {
            Repeated::Exactly => "exactly",
            Repeated::Finding => "finding",
            Repeated::No => "no",
        }
    }

    pub(super) fn sentence(self) -> &'static str {
        match self {
            Repeated::Exactly => "a second run repeated it exactly",
            Repeated::Finding => "a second run had the same result, with other traffic",
            Repeated::No => "a second run did not have the same result",
        }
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
