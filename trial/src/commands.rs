//! The commands of `trial`, and what they share. They parse arguments and print; the libraries do the work.
//!
//! ```text
//! run/        run a scenario and show the result: run, report, compare, inspect, check
//! campaign/   search many runs for failures, in worker processes: fuzz, explore, why, hunt, shrink, sweep
//! serve/      a simulated cluster for external clients: serve, replay, fault, heal, status
//! test        the flags of `trial test`
//! real        the flags for a real cluster
//! new/        set up a Rust crate: new, init
//! conform/    compare a broker with Apache Kafka
//! course/     the lessons: lesson, play, site
//! lab/        the exercises: list, start, grade
//! bench/      the speed of the simulator
//! ```

pub(crate) mod bench;
pub(crate) mod campaign;
pub(crate) mod catalogue;
pub(crate) mod conform;
pub(crate) mod course;
pub(crate) mod import;
pub(crate) mod lab;
pub(crate) mod new;
pub(crate) mod real;
pub(crate) mod run;
pub(crate) mod serve;
pub(crate) mod test;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) use campaigns::exit::Exit;
pub(crate) use campaigns::files::{RUN_FILE, folder, json, write_report, write_saved};
pub(crate) use campaigns::hunt::parse_bug;
pub(crate) use campaigns::workers::cores;
pub(crate) use runner::files::{NamedScenario, read_scenario, read_scenario_with, read_text, write_file};
use scenarios::Span;

/// Prints a text. A closed pipe (`trial run … | head`) is not an error.
pub(crate) fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    // A prompt has no newline, so it needs the flush.
    let _gone = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

/// How to call this program, as the user has called it.
pub(crate) fn program() -> String {
    // `cargo run` sets this variable.
    if std::env::var_os("CARGO").is_some() {
        return "cargo run --".into();
    }
    std::env::args().next().unwrap_or_else(|| "trial".into())
}

/// Prints a line on standard error, and ignores a failure to write it.
pub(crate) fn print_stderr(text: &str) {
    let _gone = writeln!(std::io::stderr(), "{text}");
}

/// Reads a span of time from a command line, where a minute may be `m` too.
pub(crate) fn parse_span(text: &str) -> Result<Duration, String> {
    let minutes = text.strip_suffix('m').filter(|minutes| minutes.bytes().all(|byte| byte.is_ascii_digit()));
    let text = minutes.map_or_else(|| text.to_owned(), |minutes| format!("{minutes}min"));
    let span = text.parse::<Span>().map_err(|error| format!("{error}: {}", error.help))?;
    if span.0.is_zero() { Err("the time span must be greater than zero, such as 10min".into()) } else { Ok(span.0) }
}

/// The folder of a run's report: the scenario's name and the seed.
pub(crate) fn report_folder(under: &Path, source: &str, seed: u64) -> PathBuf {
    let name = Path::new(source).file_stem().map_or_else(|| "scenario".into(), |stem| stem.to_string_lossy());
    under.join(format!("{name}-{seed}"))
}
