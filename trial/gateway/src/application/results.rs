//! What `trial test` prints and saves.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use audit::report::{self, LogLine, TestCase};
use audit::{Acceptance, Comparison, Cycle, Finding, InjectedFault};
use miette::{IntoDiagnostic, WrapErr, miette};
use model::sorted::SortedMap;
use scenarios::Span;
use serde_json::{Value, json};

use super::explore::Exploration;
use super::processes::Report;
use super::repeat::{COSTS_FILE, Date, Repeated, SavedCosts, other_name};
use super::simulated::Costs;
use super::topic_schemas::with_stack_for_schemas;
use super::untested::untested;
use super::{Options, TimeMode};
use crate::serve::{Judged, Plan, Recorded, ScheduledFault, Venue};
use runner::driver::quoted;
use runner::files::write_file;

const PAGE: &str = "report.html";
const JUNIT: &str = "junit.xml";
/// Of all runs that have passed. The JSON has each.
const NOTES_MAX: usize = 12;
const NONE_JUDGED: &str = "no run was judged to its end, because each stopped at an accepted stall; raise --seeds";

/// The runs of a test, by seed.
pub struct Results {
    runs: Vec<Run>,
    exploration: Option<Exploration>,
    junit: PathBuf,
    /// The run without faults, if it has passed.
    reference: Option<Run>,
    /// The entries that have matched nothing.
    unused: Vec<Acceptance>,
}

/// What is kept of one run of the application.
pub(super) struct Run {
    pub(super) seed: u64,
    /// Such as "seed 3".
    pub(super) name: String,
    pub(super) folder: PathBuf,
    pub(super) findings: Vec<Finding>,
    /// The faults that began, as a user would schedule them, and whether each ends a process.
    pub(super) faults: Vec<(ScheduledFault, bool)>,
    /// A run with fewer faults and the same kind of finding.
    pub(super) shrunk: Option<Box<Run>>,
    /// None in real time.
    pub(super) simulated_time: Option<Duration>,
    pub(super) outside_services: BTreeSet<String>,
    pub(super) has_cluster_failed: bool,
    pub(super) venue: Venue,
    /// A hash of the recording, in simulated time.
    pub(super) recording: Option<String>,
    /// See [`Report`].
    pub(super) costs: Option<Costs>,
    pub(super) paced: Duration,
    pub(super) diverged_at: Option<Duration>,
    pub(super) denied_at_start: Option<&'static str>,
    /// The application has failed by itself.
    pub(super) has_exited: bool,
    /// The same seed, if the clock may be the cause of the failure.
    pub(super) in_real_time: Option<Box<Run>>,
    pub(super) repeated: Option<Repeated>,
    /// Only for `--explore`.
    pub(super) cycle: Option<Cycle>,
    time: Duration,
    summary: String,
    /// Empty if it passed.
    failures: String,
    /// What it has of accepted findings, as it is printed.
    accepted: String,
    /// The entries that its findings have matched.
    used: Vec<Acceptance>,
    /// An accepted stall has kept it from doing all that was asked.
    is_partial: bool,
    /// If it has failed only because a comparison needs a mode.
    question: Option<String>,
    notes: Vec<String>,
    inexact: Option<String>,
    untested: Vec<String>,
    /// The commands that run the application again, and that replay this run. A real cluster does not replay.
    again: String,
    replay: Option<String>,
    json: Value,
}

impl Run {
    pub(super) fn new(
        options: &Options,
        (seed, plan, folder, venue): (u64, &Plan, &Path, Venue),
        judged: &Judged,
        application: Report,
        time: Duration,
    ) -> Run {
        let audit = judged.audit.as_ref();
        let accepted = audit.map(report::accepted).unwrap_or_default();
        let with_findings =
            |failure| format!("{failure}\n{}{accepted}", audit.map(report::findings).unwrap_or_default());
        let failures = application.failure.as_ref().map_or_else(|| judged.failures(), with_findings);
        let of_audit = audit.filter(|_| failures.is_empty()).into_iter().flat_map(|audit| audit.notes.clone());
        let of_exit = audit.filter(|_| application.failure.is_some()).map(|audit| &audit.traffic).into_iter();
        let own = of_exit.flat_map(|traffic| {
            let refusal = traffic.last_refusal(traffic.last_work().unwrap_or_default());
            let bug = refusal.as_deref().and_then(|refusal| traffic.bug_behind(refusal));
            traffic.unsupported_versions().chain(refusal).chain(bug)
        });
        let own = own.chain(application.notes.iter().cloned());
        let notes = of_audit.chain(own).collect();
        let matched = audit.iter().flat_map(|audit| audit.accepted.iter().map(|one| &one.by).chain(&audit.exceeded));
        let only_asks = audit.filter(|audit| audit.findings.is_empty() && judged.finished.is_as_expected());
        let only_asks = only_asks.filter(|audit| audit.missed.iter().all(|line| Comparison::is_question(line)));
        let began = audit.map(|audit| audit.traffic.began).unwrap_or_default();
        let scheduled = |fault: &InjectedFault| {
            let at = Duration::from_millis(fault.armed.since(began).as_millis() as u64 / 100 * 100);
            (ScheduledFault { at: Span(at), words: fault.words.clone() }, fault.ends_process)
        };
        let mut json = audit.map_or(json!({}), report::json);
        (json["seed"], json["passed"], json["seconds"]) =
            (json!(seed), json!(failures.is_empty()), json!(time.as_secs_f64()));
        json["application"] = json!({ "failure": application.failure, "notes": application.notes });
        json["time"] = json!(if plan.has_simulated_time { TimeMode::Simulated } else { TimeMode::Real }.to_string());
        json["simulated_seconds"] = json!(application.simulated_time.map(|time| time.as_secs_f64()));
        json["cluster"] = json!(judged.finished.run.disappointments());
        json["inexact"] = json!(application.inexact);
        let untested =
            audit.map(|audit| untested(plan, seed, &audit.traffic, &application.bypassed_services)).unwrap_or_default();
        json["untested"] = json!(untested);
        let ports: Vec<_> = venue.ports().iter().map(u16::to_string).collect();
        let mut exact = vec![
            ("--date", Date(venue.epoch).to_string()),
            ("--ports", ports.join(",")),
            ("--costs", folder.join(COSTS_FILE).display().to_string()),
        ];
        // The application sees this path.
        exact.extend((options.out != Options::default().out).then(|| ("--out", options.out.display().to_string())));
        let exact = if plan.has_simulated_time { &exact[..] } else { &[] };
        Run {
            seed,
            name: format!("seed {seed}"),
            folder: folder.into(),
            findings: audit.map(|audit| audit.findings.clone()).unwrap_or_default(),
            faults: audit.iter().flat_map(|audit| &audit.traffic.faults).map(scheduled).collect(),
            shrunk: None,
            simulated_time: application.simulated_time,
            outside_services: application.outside_services,
            has_cluster_failed: !judged.finished.is_as_expected(),
            venue,
            recording: plan
                .has_simulated_time
                .then(|| with_stack_for_schemas(|| Recorded::hash(folder)).ok().flatten())
                .flatten()
                .map(|hash| format!("{hash:032x}")),
            costs: application.costs,
            paced: application.paced,
            diverged_at: application.diverged_at,
            denied_at_start: application.denied_at_start,
            has_exited: application.failure.is_some(),
            in_real_time: None,
            repeated: None,
            cycle: audit.filter(|_| options.explores).map(|audit| Cycle::of(&audit.traffic)),
            time,
            summary: audit.map(report::summary).unwrap_or_default(),
            failures,
            accepted,
            used: matched.cloned().collect(),
            is_partial: audit.is_some_and(|audit| !audit.unjudged.is_empty()),
            question: only_asks.and_then(|audit| audit.missed.first().cloned()),
            notes,
            inexact: application.inexact,
            untested,
            again: plan
                .test
                .as_ref()
                .map(|test| options.command_line(seed, test, plan.has_long_faults, exact))
                .unwrap_or_default(),
            replay: options
                .on
                .is_none()
                .then(|| format!("{} replay {}", options.program, quoted(absolute(folder).display()))),
            json,
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failures.is_empty()
    }

    /// Whether its folder stays.
    pub(super) fn is_kept(&self) -> bool {
        self.has_failed() || !self.accepted.is_empty()
    }

    /// It has failed only because a check does not fit its records.
    pub(super) fn is_unchecked(&self) -> bool {
        let is_detail = |line: &str| line.starts_with("note: ") || line.starts_with("    ");
        self.failures.lines().all(|line| is_detail(line) || line.contains(" was not checked: "))
    }

    pub(super) fn first_finding(&self) -> Option<&'static str> {
        self.findings.first().map(|finding| finding.kind.name())
    }

    /// Whether it has a finding of this kind, or else none at all.
    pub(super) fn has_finding(&self, kind: Option<&str>) -> bool {
        kind.map_or(self.findings.is_empty(), |kind| self.findings.iter().any(|finding| finding.kind.name() == kind))
    }

    /// For a note in another run of its seed.
    pub(super) fn outcome(&self) -> String {
        let finding = self.first_finding().map_or(String::new(), |kind| format!(" with {kind}"));
        if self.has_failed() { format!("failed{finding}; see {}", self.folder.display()) } else { "passed".into() }
    }

    /// The folder for another run of its seed. `word` has four letters.
    pub(super) fn sibling_folder(&self, word: &str) -> PathBuf {
        self.folder.with_file_name(other_name(word, &self.folder.file_name().unwrap_or_default().to_string_lossy()))
    }

    pub(super) fn add_note(&mut self, note: &str) {
        self.notes.push(note.into());
        self.json["application"]["notes"].as_array_mut().into_iter().for_each(|notes| notes.push(note.into()));
    }

    pub(super) fn text(&self) -> String {
        let Run { name, summary, failures, accepted, .. } = self;
        // The notes of a run that has passed follow the verdict of the whole test.
        let notes: String = self.notes.iter().map(|note| format!("note: {note}\n")).collect();
        let (verdict, lines) = match (self.has_failed(), self.is_partial) {
            (true, _) => ("FAILED", format!("{failures}{notes}")),
            (false, true) => ("stopped at an accepted stall", accepted.clone()),
            (false, false) if accepted.is_empty() => ("passed", String::new()),
            (false, false) => ("passed with accepted findings", accepted.clone()),
        };
        let time = match self.simulated_time {
            Some(simulated) => format!("{:.1} s, {} s simulated", self.time.as_secs_f64(), simulated.as_secs()),
            None => format!("{} s", self.time.as_secs()),
        };
        let repeated = self.repeated.map_or(String::new(), |repeated| format!("repeat: {}\n", repeated.sentence()));
        let inexact = self.inexact.iter().map(|why| format!("inexact: {why}\n")).collect::<String>();
        format!("{name}  {verdict} in {time}: {summary}\n{lines}{repeated}{inexact}")
    }

    /// Adds the costs, the report and the history to the recording of a failure.
    pub(super) fn save(&self, options: &Options, judged: &Judged, log: &[LogLine]) -> miette::Result<()> {
        SavedCosts::write(self)?;
        let mut history = Vec::new();
        judged.finished.history.write(&mut history).into_diagnostic()?;
        write_file(&self.folder.join("history.jsonl"), &history)?;
        let Some(audit) = &judged.audit else { return Ok(()) };
        let mut commands = vec![("Run the application again", self.again.clone())];
        let purpose = "Replay this run without it, and write a report of what the brokers did";
        commands.extend(self.replay.iter().map(|replay| (purpose, format!("{replay} --report runs/replay"))));
        let title = format!("{}, seed {}", options.title(), self.seed);
        write_file(&self.folder.join(PAGE), report::page_with_log(&title, audit, &commands, log).as_bytes())
    }

    fn json(&self) -> Value {
        let mut value = self.json.clone();
        value["repeated"] = json!(self.repeated.map(Repeated::name));
        if self.is_kept() {
            (value["folder"], value["command"]) = (json!(absolute(&self.folder).to_string_lossy()), json!(self.again));
            value["in_real_time"] = json!(self.in_real_time.as_deref().map(Run::json));
            value["shrunk"] = json!(self.shrunk.as_deref().map(Run::json));
        }
        value
    }

    /// The faults that its finding needs, and where to go on from here.
    fn pointers(&self) -> String {
        let faults = self.shrunk.iter().map(|run| match &run.faults[..] {
            [] => "shrunk    it needs no fault\n".to_owned(),
            faults => faults.iter().map(|(fault, _)| format!("shrunk    {fault}\n")).collect(),
        });
        let Run { again, replay, folder, .. } = self.shrunk.as_deref().unwrap_or(self);
        let (faults, page) = (faults.collect::<String>(), absolute(folder).join(PAGE));
        let replay = replay.as_deref().unwrap_or("none: a run on a real cluster does not replay");
        format!("{faults}again     {again}\nreplay    {replay}\nreport    {}\n", page.display())
    }
}

impl Results {
    /// Writes `junit.xml`.
    ///
    /// # Errors
    /// Also if the verdict depends on the mode of a comparison that has none.
    pub(super) fn write(
        options: &Options,
        reference: Option<Run>,
        mut runs: Vec<Run>,
        exploration: Option<Exploration>,
    ) -> miette::Result<Results> {
        let is_none_judged = runs.iter().all(|run| run.is_partial && !run.has_failed());
        if let Some(first) = runs.first_mut().filter(|_| is_none_judged) {
            first.failures = format!("incomplete: {NONE_JUDGED}\n{}", first.accepted);
            (first.json["passed"], first.json["incomplete"]) = (json!(false), json!([NONE_JUDGED]));
        }
        let is_used = |entry: &Acceptance| runs.iter().chain(&reference).any(|run| run.used.contains(entry));
        let unused: Vec<Acceptance> = options.accepted.iter().filter(|entry| !is_used(entry)).cloned().collect();
        let case = |run: &Run| {
            let failure = run.has_failed().then(|| format!("{}{}", run.failures, run.pointers()));
            TestCase { name: run.name.clone(), time: run.time, failure }
        };
        let is_skipped = |run: &&Run| run.is_kept() && !run.has_failed();
        let cases: Vec<_> = runs.iter().filter(|run| !is_skipped(run)).map(case).collect();
        let skipped =
            runs.iter().filter(is_skipped).map(|run| (run.name.clone(), format!("{}{}", run.accepted, run.pointers())));
        let junit = absolute(&options.out).join(JUNIT);
        write_file(
            &junit,
            report::junit_with_skipped(&options.title(), &cases, &skipped.collect::<Vec<_>>()).as_bytes(),
        )?;
        let questions: Option<Vec<_>> =
            runs.iter().filter(|run| run.has_failed()).map(|run| run.question.as_ref()).collect();
        match questions.unwrap_or_default().first().and_then(|question| question.rsplit_once("; ")) {
            Some((message, help)) => Err(miette!(help = help.to_owned(), "{message}")),
            None => Ok(Results { runs, exploration, junit, reference, unused }),
        }
    }

    /// True if no run failed.
    pub fn has_passed(&self) -> bool {
        self.failed().is_none()
    }

    /// The findings of the failed run, and the commands that repeat it. Empty if all have passed.
    pub fn failures(&self) -> String {
        self.failed().map(|run| run.text() + &run.pointers()).unwrap_or_default()
    }

    /// What follows the lines of the runs.
    pub fn conclusion(&self) -> String {
        let covered = self.exploration.as_ref().map_or(String::new(), |all| all.text(self.runs.len()));
        let unused = self.unused.iter().map(|entry| format!("unused    the [[accept]] with {entry} matched nothing\n"));
        let unused: String = unused.collect();
        match self.failed() {
            Some(failed) => {
                let count = self.runs.iter().filter(|run| run.has_failed()).count();
                let several = format!("{count} of {} runs failed. For {}:\n", self.runs.len(), failed.name);
                let several = if 1 < count { &several } else { "" };
                let late = if failed.failures.contains(NONE_JUDGED) {
                    format!("incomplete: {NONE_JUDGED}\n")
                } else {
                    String::new()
                };
                format!("\n{late}{covered}{several}{}junit     {}\n{unused}", failed.pointers(), self.junit.display())
            }
            None => {
                let is_left_by_all = |gap: &&String| self.runs.iter().all(|run| run.untested.contains(gap));
                let untested = self.runs.iter().take(1).flat_map(|run| &run.untested).filter(is_left_by_all);
                let untested: String = untested.map(|text| format!("untested  {text}\n")).collect();
                format!("\n{covered}{} {}\n{unused}{untested}{}", self.pass(), report::LIMITS, self.notes())
            }
        }
    }

    fn pass(&self) -> String {
        let count = |counts: fn(&Run) -> bool| self.runs.iter().filter(|run| counts(run)).count();
        let accepted = |count| format!("Only accepted findings, in {count} of {} runs", self.runs.len());
        match (count(Run::is_kept), count(|run| run.is_partial)) {
            (0, _) => "No findings.".into(),
            (kept, 0) => format!("{}.", accepted(kept)),
            (kept, partial) => format!("{}; {partial} stopped early.", accepted(kept)),
        }
    }

    /// Each once, with its run if only one of several has it.
    fn notes(&self) -> String {
        let mut runs: SortedMap<&String, Vec<&str>> = SortedMap::new();
        let all = self.runs.iter().map(|run| (run, &*run.name));
        let mut order = Vec::new();
        for (run, name) in all.chain(self.reference.iter().map(|run| (run, "without faults"))) {
            for note in &run.notes {
                order.extend((!runs.contains_key(note)).then_some(note));
                runs.entry(note).or_default().push(name);
            }
        }
        let line = |note: &&String| match &runs[note][..] {
            [name] if 1 < self.runs.len() + self.reference.iter().len() => format!("note: {note} ({name})\n"),
            _ => format!("note: {note}\n"),
        };
        let more = (NOTES_MAX < order.len()).then(|| format!("note: --json has {} more\n", order.len() - NOTES_MAX));
        order.iter().take(NOTES_MAX).map(line).chain(more).collect()
    }

    /// As `trial test --json` prints it.
    pub fn json(&self) -> Value {
        let mut value =
            json!({ "passed": self.has_passed(), "runs": self.runs.iter().map(Run::json).collect::<Value>() });
        value["unused_accepts"] = json!(self.unused);
        self.exploration.iter().for_each(|all| value["explored"] = all.json(self.runs.len()));
        value
    }

    fn failed(&self) -> Option<&Run> {
        self.runs.iter().filter(|run| run.has_failed()).min_by_key(|run| run.shrunk.is_none())
    }
}

/// So that a printed path works from any folder.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.into())
}

/// Removes the folder of a run. One that has no recording was not written here.
pub(super) fn clear(folder: &Path) -> miette::Result<()> {
    if Recorded::is_in(folder) {
        return std::fs::remove_dir_all(folder)
            .into_diagnostic()
            .wrap_err_with(|| format!("cannot remove {}", folder.display()));
    }
    match folder.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
        true => Err(miette!(
            help = "choose another folder with --out",
            "{} has files that are not from a test",
            folder.display()
        )),
        false => Ok(()),
    }
}
