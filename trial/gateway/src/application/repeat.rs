//! Repeats a run in simulated time: at once, or in a later command. Besides its seed it needs its date, its ports and
//! the costs that it has measured.

use std::fmt;
use std::io::ErrorKind;
use std::path::Path;
use std::str::FromStr;
use std::time::{Duration, Instant, SystemTime};

use miette::{IntoDiagnostic, miette};
use model::Timestamp;
use runner::files::write_file;
use serde::{Deserialize, Serialize};

use super::results::{self, Run};
use super::simulated::Costs;
use super::time::Attempt;
use super::{Message, Options, Runner};
use crate::serve::{Plan, Venue};

pub(super) const COSTS_FILE: &str = "costs.json";
const COSTS_FORMAT: u32 = 1;
/// An hour of computing leaves less than half of it.
const COSTS_BYTES_MAX: u64 = 1 << 30;
/// A failure that has waited longer for other services is reported without a second run.
const REAL_PACE_MAX: Duration = Duration::from_secs(15);
/// The limits of the search for a failure that the costs of `--costs` have not repeated.
const SIMILAR_RUNS_MAX: u32 = 10;
const SIMILAR_TIME_MAX: Duration = Duration::from_secs(60);
/// The years 1971 to 2199. Programs keep nanoseconds in 64 bits, and a test may last for a year.
const DATES: std::ops::Range<u64> = 31_536_000..7_258_118_400;

/// A time in UTC, written as in RFC 3339: `2027-03-28T00:59:30Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Date(pub(super) Timestamp);

/// What a run is given in advance. The rest is chosen or measured.
#[derive(Clone, Default)]
pub(super) struct Given {
    pub(super) date: Option<Date>,
    pub(super) ports: Vec<u16>,
    pub(super) costs: Option<Costs>,
}

/// The contents of [`COSTS_FILE`].
#[derive(Serialize, Deserialize)]
pub(super) struct SavedCosts {
    trial_costs: u32,
    seed: u64,
    /// The hash of the run's recording, in hexadecimal.
    recording: String,
    /// The kind of its first finding.
    finding: Option<String>,
    costs: Costs,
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
    /// What the options give to a run of this seed.
    pub(super) fn given(&self, seed: u64) -> Given {
        let costs = self.saved_for(seed).map(|saved| saved.costs.clone());
        Given { date: self.options.date, ports: self.options.ports.clone(), costs }
    }

    fn saved_for(&self, seed: u64) -> Option<&SavedCosts> {
        self.saved_costs.as_ref().filter(|saved| saved.seed == seed)
    }

    /// The name of a run's folder, which must not replace the failure that the run repeats.
    ///
    /// The path is in the environment, whose size moves the program's addresses. So it keeps the earlier path's length.
    pub(super) fn folder_name(&self, usual: String) -> String {
        let inside = || {
            let earlier = self.options.costs.as_ref()?.canonicalize().ok()?;
            let earlier = earlier.parent()?.strip_prefix(self.options.out.canonicalize().ok()?).ok()?;
            earlier.starts_with(&usual).then(|| other_name("redo", &earlier.to_string_lossy().replace('/', "-")))
        };
        inside().unwrap_or(usual)
    }

    /// Finds out whether the run repeats, if that is of interest. Returns the second run if only that fails.
    pub(super) fn check_repetition(&self, mut run: Run, plan: &Plan) -> miette::Result<Run> {
        let Some(costs) = run.costs.take().filter(|_| self.check_interruption().is_ok()) else { return Ok(run) };
        let Some(saved) = self.saved_for(run.seed) else {
            let is_wanted = run.has_failed() && !self.options.keeps_going && self.options.stage_time_limit.is_none();
            let is_slow = REAL_PACE_MAX < run.paced;
            if self.options.runs_twice || is_wanted && !is_slow {
                (self.say)(Message::Progress(&format!("seed {} {}; running it again", run.seed, run.outcome())));
                return self.repeat(run, costs, plan);
            }
            if is_wanted {
                run.add_note("a second run would wait as long, so there was none; --twice asks for one");
            }
            return Ok(run);
        };
        let is_exact = run.recording.as_ref() == Some(&saved.recording);
        let (diverged_at, began, mut runs) = (run.diverged_at.filter(|_| !is_exact), Instant::now(), 1);
        // A similar run can miss a race, and its pass must not look like a fix.
        while !is_exact && !run.has_failed() && runs < SIMILAR_RUNS_MAX && began.elapsed() < SIMILAR_TIME_MAX {
            (self.say)(Message::Progress("this run differs from the first, and has passed; trying another"));
            let (plan, given) = (Plan { has_simulated_time: true, ..plan.clone() }, Given::like(&run.venue));
            let Attempt::Done(next) = self.attempt(run.seed, &plan, &run.folder, given, None)? else { break };
            (run, runs) = (next, runs + 1);
        }
        let is_alike = run.has_failed() && run.has_finding(saved.finding.as_deref());
        run.repeated = Some(Repeated::of(is_alike && runs == 1, is_exact));
        if let Some(at) = diverged_at {
            let why = "the programs, their files, their paths and the environment must be the same";
            run.add_note(&format!("the second run took another course after {:.3} s; {why}", at.as_secs_f64()));
        }
        run.add_note(&match runs {
            1 => "it is the second run, with the costs of the first; leave out --costs to test a changed application"
                .into(),
            _ if run.has_failed() => format!("this is the last of {runs} similar runs, and the others passed"),
            _ => format!("{runs} similar runs passed, so the failure is fixed or rare"),
        });
        Ok(run)
    }

    fn repeat(&self, mut first: Run, costs: Costs, plan: &Plan) -> miette::Result<Run> {
        let (folder, plan) = (first.sibling_folder("redo"), Plan { has_simulated_time: true, ..plan.clone() });
        let given = Given { costs: Some(costs), ..Given::like(&first.venue) };
        let Attempt::Done(mut second) = self.attempt(first.seed, &plan, &folder, given, None)? else {
            first.repeated = Some(Repeated::No);
            return results::clear(&folder).map(|()| first);
        };
        if self.check_interruption().is_err() {
            return Ok(first);
        }
        let is_alike = first.has_failed() == second.has_failed() && second.has_finding(first.first_finding());
        let repeated = Repeated::of(is_alike, first.recording.is_some() && first.recording == second.recording);
        (first.repeated, second.repeated) = (Some(repeated), Some(repeated));
        if second.has_failed() && !first.has_failed() {
            return Ok(second);
        }
        match second.diverged_at.filter(|_| repeated != Repeated::Exactly) {
            _ if !is_alike => first.add_note(&format!("the second run {}", second.outcome())),
            Some(at) => first.add_note(&format!("the second run took another course after {:.3} s", at.as_secs_f64())),
            None => {}
        }
        if is_alike { results::clear(&folder).map(|()| first) } else { Ok(first) }
    }
}

/// Replaces the first four letters.
pub(super) fn other_name(word: &str, name: &str) -> String {
    format!("{word}{}", if name == "reference" { "-base" } else { name.get(word.len()..).unwrap_or_default() })
}

impl Given {
    pub(super) fn like(venue: &Venue) -> Given {
        Given { date: Some(Date(venue.epoch)), ports: venue.ports(), costs: None }
    }
}

impl SavedCosts {
    pub(super) fn write(run: &Run) -> miette::Result<()> {
        let Some(costs) = run.costs.clone() else { return Ok(()) };
        let (recording, finding) = (run.recording.clone().unwrap_or_default(), run.first_finding().map(Into::into));
        let saved = SavedCosts { trial_costs: COSTS_FORMAT, seed: run.seed, recording, finding, costs };
        write_file(&run.folder.join(COSTS_FILE), &serde_json::to_vec(&saved).into_diagnostic()?)
    }

    /// A command that was copied from a log still runs without its file.
    pub(super) fn read(options: &Options, say: &dyn Fn(Message<'_>)) -> miette::Result<Option<SavedCosts>> {
        let Some(path) = options.costs.as_deref() else { return Ok(None) };
        let unused = match path.metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => "does not exist".to_owned(),
            _ => match SavedCosts::parse(path) {
                Ok(saved) if saved.seed == options.seed => return Ok(Some(saved)),
                Ok(saved) => format!("is for seed {}", saved.seed),
                Err(why) => {
                    let help = format!("give the {COSTS_FILE} of a failed run, or leave out --costs");
                    return Err(miette!(help = help, "cannot read the costs in {}: {why}", path.display()));
                }
            },
        };
        say(Message::Warning(&format!("{} {unused}, so costs are measured and the run may differ", path.display())));
        Ok(None)
    }

    fn parse(path: &Path) -> Result<SavedCosts, Box<dyn std::error::Error>> {
        let file = path.metadata()?;
        if !file.is_file() || COSTS_BYTES_MAX < file.len() {
            return Err("it is not a file of at most 1 GiB".into());
        }
        let bytes = std::fs::read(path)?;
        let saved: SavedCosts = serde_json::from_slice(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes))?;
        if saved.trial_costs == COSTS_FORMAT { Ok(saved) } else { Err("a later release has written it".into()) }
    }
}

impl Repeated {
    fn of(has_same_result: bool, has_same_recording: bool) -> Repeated {
        match (has_same_result, has_same_recording) {
            (true, true) => Repeated::Exactly,
            (true, false) => Repeated::Finding,
            (false, _) => Repeated::No,
        }
    }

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

impl FromStr for Date {
    type Err = String;

    fn from_str(text: &str) -> Result<Date, String> {
        let since_1970 =
            humantime::parse_rfc3339(text).ok().and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
        match since_1970.filter(|time| DATES.contains(&time.as_secs())) {
            Some(time) => Ok(Date(Timestamp(time.as_millis() as i64))),
            None => Err("expected a time in UTC between the years 1971 and 2199, such as 2027-03-28T00:59:30Z".into()),
        }
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        humantime::format_rfc3339(SystemTime::UNIX_EPOCH + Duration::from_millis(self.0.0.unsigned_abs())).fmt(f)
    }
}
