//! The commands of `trial`, and what they share: exit codes, reading files, printing, writing reports.
//!
//! ```text
//! run/        run a scenario and show the result: run, report, compare, inspect, check
//! campaign/   search many runs for failures, in worker processes: fuzz, explore, why, hunt, shrink
//! serve/      a simulated cluster for external clients: serve, replay, fault, heal, status
//! test        the flags of `trial test`
//! conform/    compare a broker with Apache Kafka
//! course/     the lessons: lesson, site
//! bench/      the speed of the simulator
//! ```

pub(crate) mod bench;
pub(crate) mod campaign;
pub(crate) mod catalogue;
pub(crate) mod conform;
pub(crate) mod course;
mod coverage;
pub(crate) mod new;
pub(crate) mod run;
pub(crate) mod serve;
pub(crate) mod test;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use evidence::History;
use miette::IntoDiagnostic;
use model::Bug;
use reports::{Finding, Run};
pub(crate) use runner::files::{NamedScenario, read_file, read_scenario, read_scenario_with, read_text, write_file};
use scenarios::{ExtendedScenario, Span};
use trial::Finished;

/// How a command ends. A later one outweighs an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exit {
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

/// Prints a text; a reader who has gone away (`trial run … | head`) is no error.
pub(crate) fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    // A question has no line end, and is to be read before it is answered.
    let _gone = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

/// How to call this program, as whoever reads this has called it.
pub(crate) fn program() -> String {
    // `cargo run` tells what it runs.
    if std::env::var_os("CARGO").is_some() {
        return "cargo run --".into();
    }
    std::env::args().next().unwrap_or_else(|| "trial".into())
}

/// Prints a line on standard error, and ignores a failure to write it.
pub(crate) fn print_stderr(text: &str) {
    let _gone = writeln!(std::io::stderr(), "{text}");
}

/// Reads a bug by its name.
pub(crate) fn parse_bug(text: &str) -> Result<Bug, String> {
    Bug::named(text).ok_or_else(|| {
        let likeness = |bug: &&Bug| strsim::normalized_damerau_levenshtein(text, bug.name());
        let nearest = Bug::catalogue().iter().max_by(|one, other| likeness(one).total_cmp(&likeness(other)));
        let meant = nearest.map_or(String::new(), |bug| format!("; did you mean {}?", bug.name()));
        let names: Vec<&str> = Bug::catalogue().iter().map(|bug| bug.name()).collect();
        format!("unknown bug{meant} The bugs are: {}", names.join(", "))
    })
}

/// Reads a folder from a command line: a URL would be taken for a folder of that name.
pub(crate) fn folder(path: PathBuf) -> Result<PathBuf, String> {
    match path.to_string_lossy().split_once("://") {
        None => Ok(path),
        Some(("file", path)) => Err(format!("expected a folder, not a URL: write {path}")),
        Some(_) => {
            Err("expected a folder, not a URL: use a local folder, and copy it with the object store's own tool".into())
        }
    }
}

/// Reads a span of time from a command line, where a minute may be `m` too.
pub(crate) fn parse_span(text: &str) -> Result<Duration, String> {
    let minutes = text.strip_suffix('m').filter(|minutes| minutes.bytes().all(|byte| byte.is_ascii_digit()));
    let text = minutes.map_or_else(|| text.to_owned(), |minutes| format!("{minutes}min"));
    let span = text.parse::<Span>().map_err(|error| format!("{error}: {}", error.help))?;
    if span.0.is_zero() { Err("the time span must be greater than zero, such as 10min".into()) } else { Ok(span.0) }
}

/// How many runs this machine can do at once.
pub(crate) fn cores() -> u64 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64)
}

/// A run as a JSON object, with what it showed.
pub(crate) fn json(run: &Run, findings: &[Finding]) -> serde_json::Value {
    let mut object = reports::json(run);
    object["findings"] = serde_json::json!(findings);
    object
}

/// The file of a run in its report's folder.
pub(crate) const RUN_FILE: &str = "run.jsonl";

/// Writes everything about a run into `folder`, and says where its page is.
pub(crate) fn write_report(folder: &Path, finished: &Finished) -> miette::Result<PathBuf> {
    write_run(folder, &finished.scenario, &finished.run, &finished.history)
}

/// The same from the parts that a saved run has.
fn write_run(folder: &Path, scenario: &ExtendedScenario, run: &Run, history: &History) -> miette::Result<PathBuf> {
    let page = folder.join("report.html");
    write_file(&page, reports::report_extended(scenario, run, history).as_bytes())?;
    write_file(&folder.join("scenario.toml"), scenario.to_toml().as_bytes())?;
    write_file(&folder.join("run.txt"), reports::terminal(run, reports::View::Everything).as_bytes())?;
    write_file(&folder.join("run.json"), format!("{:#}\n", json(run, &reports::findings(run, history))).as_bytes())?;
    let (mut whole, mut asked) = (Vec::new(), Vec::new());
    reports::write_extended(scenario, run, history, &mut whole).into_diagnostic()?;
    write_file(&folder.join(RUN_FILE), &whole)?;
    history.write(&mut asked).into_diagnostic()?;
    write_file(&folder.join("history.jsonl"), &asked)?;
    Ok(page)
}

/// The folder of a run's report: the scenario's name and the seed.
pub(crate) fn report_folder(under: &Path, source: &str, seed: u64) -> PathBuf {
    let name = Path::new(source).file_stem().map_or_else(|| "scenario".into(), |stem| stem.to_string_lossy());
    under.join(format!("{name}-{seed}"))
}
