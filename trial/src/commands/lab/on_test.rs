//! Grades a stage with `trial test`.

use std::ffi::OsString;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use miette::{IntoDiagnostic, bail};
use scenarios::internal::Lab;
use serde::Deserialize;
use trial::application::{Message, Options};

use super::folder::Student;
use super::grade::Grader;
use super::running::BUILD_TIME_MAX;
use super::time_limit;
use super::verdict::Failure;

/// Enough for the likeliest attempts, while a student waits.
const SHRINK_FOR: Duration = Duration::from_secs(15);
/// A run that was not shrunk has dozens.
const FAULTS_SHOWN: usize = 5;

/// The parts of a run in the JSON of `trial test`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Run {
    seed: u64,
    passed: bool,
    application: Application,
    cluster: Vec<String>,
    findings: Vec<Finding>,
    incomplete: Vec<String>,
    faults: Vec<String>,
    folder: String,
    command: String,
    shrunk: Option<Box<Run>>,
}

#[derive(Default, Deserialize)]
struct Application {
    /// A sentence, and then the end of its log.
    failure: Option<String>,
}

#[derive(Deserialize)]
struct Finding {
    kind: String,
    what: String,
    examples: Vec<String>,
    wire: Vec<String>,
    known_bug: Option<String>,
}

pub(super) fn options(lab: &Lab, stage: usize, folder: &Path, command: &[String]) -> miette::Result<Options> {
    let command: Vec<OsString> = command.iter().map(Into::into).collect();
    Ok(Options::of_stage(lab.test_of(stage)?, folder, &command, time_limit(&lab.stages[stage]))?)
}

/// Returns the command of the student's program.
pub(super) fn build(grader: &Grader<'_>, student: &Student) -> miette::Result<Result<Vec<String>, Failure>> {
    let Some(line) = &student.build else { return Ok(Ok(student.command.clone())) };
    (grader.say)(&format!("building: {line}"));
    let (mut command, log) = (Command::new("sh"), grader.empty_folder(".build")?.join("build.log"));
    command.args(["-c", line.as_str()]);
    Ok(match grader.running.command(command, &log, BUILD_TIME_MAX)? {
        Some(how) => Err(Failure::of_build(&how, &log)),
        None => Ok(student.command.clone()),
    })
}

/// None if every seed passes.
pub(super) fn run(
    grader: &Grader<'_>,
    stage: usize,
    command: &[String],
    seeds: &Range<u64>,
) -> miette::Result<Option<Failure>> {
    let mut options = options(grader.lab, stage, grader.folder, command)?;
    (options.seed, options.seeds) = (seeds.start, seeds.end - seeds.start);
    (options.out, options.program) = (grader.empty_folder(&grader.lab.stages[stage].name)?, grader.program.into());
    if options.shrink_for == Options::default().shrink_for && !options.keeps_going {
        options.shrink_for = SHRINK_FOR;
    }
    let say = |message: Message<'_>| match message {
        Message::Warning(text) => (grader.say)(without_flags(text)),
        Message::Progress(text) if !text.starts_with("shrinking") => (grader.say)(text),
        _ => {}
    };
    let results = grader.running.test(options, &say)?;
    if results.has_passed() {
        return Ok(None);
    }
    let runs: Vec<Run> = serde_json::from_value(results.json()["runs"].take()).into_diagnostic()?;
    match runs.iter().filter(|run| !run.passed).min_by_key(|run| run.shrunk.is_none()) {
        Some(run) if run.cluster.is_empty() => Ok(Some(run.shrunk.as_deref().unwrap_or(run).failure())),
        _ => bail!(
            help = "this is no mistake of the program; show it to the lab's author",
            "the simulated cluster failed:\n{}",
            results.failures()
        ),
    }
}

impl Run {
    fn failure(&self) -> Failure {
        let mut run: Vec<String> = self.faults.iter().take(FAULTS_SHOWN).map(|one| format!("fault: {one}")).collect();
        let more = self.faults.len() - run.len();
        run.extend((0 < more).then(|| format!("and {more} more faults")));
        let mut output = Vec::new();
        // A stall or a gap in the test follows from an exit, so the exit comes first.
        let sentence = match (&self.application.failure, self.findings.first()) {
            (Some(failure), _) => {
                output = failure.lines().skip(1).map(|line| line.strip_prefix("    ").unwrap_or(line).into()).collect();
                failure.split("; the end of ").next().unwrap_or_default()
            }
            (None, Some(check)) if check.kind == "failed-check" => check.examples.last().unwrap_or(&check.what),
            (None, Some(finding)) => {
                run.extend(finding.examples.first().map(|record| format!("record: {record}")));
                run.extend(finding.wire.iter().cloned());
                run.extend(finding.known_bug.iter().map(|bug| format!("a bug of the client library: {bug}")));
                &finding.what
            }
            // A guarantee that had no records to check follows from any other gap.
            (None, None) => {
                let cause = self.incomplete.iter().min_by_key(|text| text.contains("was not checked"));
                cause.map_or("the test was incomplete", |text| without_flags(text))
            }
        };
        let folder = Path::new(&self.folder);
        Failure {
            sentence: sentence.into(),
            seed: Some(self.seed),
            run,
            output,
            log: Some(folder.join("application-1.log").display().to_string()),
            picture: Some(folder.join("report.html").display().to_string()),
            exactly: Some(self.command.clone()),
            ..Failure::default()
        }
    }
}

/// Leaves out a remedy that names a flag of `trial test`, which a student cannot pass.
fn without_flags(text: &str) -> &str {
    text.split_once("; ").filter(|(_, remedy)| remedy.contains(" --")).map_or(text, |(sentence, _)| sentence)
}
