//! What `trial test` prints and saves.

use std::path::{Path, PathBuf};
use std::time::Duration;

use audit::report::{self, TestCase};
use miette::{IntoDiagnostic, WrapErr, miette};
use scenarios::Span;
use serde_json::json;
use trial::quoted;
use trial::serve::{Judged, Plan, Recorded};

use super::Arguments;
use super::application::Report;
use crate::commands::{Exit, print, program, write_file};

const PAGE: &str = "report.html";

/// One run of the application.
pub(super) struct Run {
    pub(super) seed: u64,
    pub(super) plan: Plan,
    pub(super) folder: PathBuf,
    pub(super) judged: Judged,
    pub(super) application: Report,
    pub(super) time: Duration,
    /// A run with fewer faults and the same kind of finding.
    pub(super) shrunk: Option<Box<Run>>,
}

impl Run {
    pub(super) fn has_failed(&self) -> bool {
        !self.failures().is_empty()
    }

    /// Once the application has failed by itself, whatever else it left undone says nothing.
    fn failures(&self) -> String {
        self.application.failure.as_ref().map_or_else(|| self.judged.failures(), |failure| format!("{failure}\n"))
    }

    fn replay(&self) -> String {
        format!("{} replay {}", program(), quoted(self.folder.display()))
    }

    /// The command that runs the application under these faults again.
    fn command(&self, arguments: &Arguments) -> String {
        let mut options: Vec<(&str, String)> = Vec::new();
        options.extend(arguments.scenario.iter().map(|file| ("--scenario", file.clone())));
        options.extend(arguments.settings.iter().map(|setting| ("--set", setting.to_string())));
        options.extend(arguments.feeds.iter().map(|feed| ("--feed", feed.to_string())));
        options.extend(arguments.expectations.iter().map(|expectation| ("--expect", expectation.to_string())));
        options.extend((arguments.copies > 1).then(|| ("--copies", arguments.copies.to_string())));
        options.extend([("--seed", self.seed.to_string()), ("--drain", Span(arguments.drain).to_string())]);
        if let Some(test) = &self.plan.test {
            options.extend([
                ("--for", test.lasts.to_string()),
                ("--faults", format!("{:?}", test.profile).to_lowercase()),
            ]);
            options.extend(test.faults.iter().map(|fault| ("--fault", fault.to_string())));
        }
        let options: String = options.iter().map(|(name, value)| format!(" {name} {}", quoted(value))).collect();
        let command: String = arguments.command.iter().map(|word| format!(" {}", quoted(word.display()))).collect();
        format!("{} test{options} --{command}", program())
    }

    fn json(&self, arguments: &Arguments) -> serde_json::Value {
        let mut value = self.judged.audit.as_ref().map_or(json!({}), report::json);
        value["seed"] = json!(self.seed);
        value["passed"] = json!(!self.has_failed());
        value["seconds"] = json!(self.time.as_secs_f64());
        value["application"] = json!({ "failure": self.application.failure, "notes": self.application.notes });
        value["cluster"] = json!(self.judged.finished.run.disappointments());
        if self.has_failed() {
            value["folder"] = json!(self.folder.to_string_lossy());
            value["command"] = json!(self.command(arguments));
            value["shrunk"] = json!(self.shrunk.as_ref().map(|run| run.json(arguments)));
        }
        value
    }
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

/// Adds the report and the history to the recording of a failure.
pub(super) fn save(arguments: &Arguments, run: &Run) -> miette::Result<()> {
    let mut history = Vec::new();
    run.judged.finished.history.write(&mut history).into_diagnostic()?;
    write_file(&run.folder.join("history.jsonl"), &history)?;
    let Some(audit) = &run.judged.audit else { return Ok(()) };
    let commands = [
        ("Run the application again", run.command(arguments)),
        (
            "Replay this run without it, and write a report of what the brokers did",
            format!("{} --report runs/replay", run.replay()),
        ),
    ];
    write_file(
        &run.folder.join(PAGE),
        report::page(&format!("{}, seed {}", title(arguments), run.seed), audit, &commands).as_bytes(),
    )
}

pub(super) fn print_run(arguments: &Arguments, run: &Run) {
    let audit = run.judged.audit.as_ref();
    let details = if run.has_failed() { run.failures() } else { audit.map(report::text).unwrap_or_default() };
    let notes: String = run.application.notes.iter().map(|note| format!("note: {note}\n")).collect();
    let (verdict, summary) =
        (if run.has_failed() { "FAILED" } else { "passed" }, audit.map(report::summary).unwrap_or_default());
    if !arguments.json {
        print(&format!("seed {}  {verdict} in {} s: {summary}\n{details}{notes}", run.seed, run.time.as_secs()));
    }
}

pub(super) fn conclude(arguments: &Arguments, mut runs: Vec<Run>) -> miette::Result<Exit> {
    runs.sort_by_key(|run| run.seed);
    let case = |run: &Run| {
        let smallest = run.shrunk.as_deref().unwrap_or(run);
        let failure = run.has_failed().then(|| format!("{}{}", run.failures(), pointers(arguments, smallest)));
        TestCase { name: format!("seed {}", run.seed), time: run.time, failure }
    };
    let junit = arguments.out.join("junit.xml");
    write_file(&junit, report::junit(&title(arguments), &runs.iter().map(case).collect::<Vec<_>>()).as_bytes())?;
    let failed = runs.iter().filter(|run| run.has_failed()).min_by_key(|run| run.shrunk.is_none());
    if arguments.json {
        let runs: Vec<_> = runs.iter().map(|run| run.json(arguments)).collect();
        print(&format!("{}\n", json!({ "passed": failed.is_none(), "runs": runs })));
    } else if let Some(failed) = failed {
        let faults = failed.shrunk.iter().filter_map(|run| run.plan.test.as_ref()).map(|test| match &test.faults[..] {
            [] => "shrunk    it needs no fault\n".to_owned(),
            faults => faults.iter().map(|fault| format!("shrunk    {fault}\n")).collect(),
        });
        let smallest = failed.shrunk.as_deref().unwrap_or(failed);
        print(&format!(
            "\n{}{}junit     {}\n",
            faults.collect::<String>(),
            pointers(arguments, smallest),
            junit.display()
        ));
    } else {
        print(&format!("\nNo findings. {}\n", report::LIMITS));
    }
    Ok(if failed.is_some() { Exit::NotAsExpected } else { Exit::AsExpected })
}

fn pointers(arguments: &Arguments, run: &Run) -> String {
    format!(
        "again     {}\nreplay    {}\nreport    {}\n",
        run.command(arguments),
        run.replay(),
        run.folder.join(PAGE).display()
    )
}

fn title(arguments: &Arguments) -> String {
    arguments.command.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
}
