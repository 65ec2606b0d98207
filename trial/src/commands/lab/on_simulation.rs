//! Grades a stage with the lab's `tests/grade.rs`, which runs the student's crate in a simulation.

use std::ops::Range;
use std::path::Path;
use std::process::Command;

use scenarios::internal::Stage;
use serde::Deserialize;

use super::grade::Grader;
use super::running::{BUILD_TIME_MAX, last_lines};
use super::time_limit;
use super::verdict::Failure;
use crate::commands::read_text;

/// The file `result.json`, which the test program writes.
#[derive(Deserialize)]
struct Reported {
    passed: bool,
    seeds_run: u64,
    failure: Option<ReportedFailure>,
}

#[derive(Deserialize)]
struct ReportedFailure {
    sentence: String,
    seed: Option<u64>,
    #[serde(default)]
    run: Vec<String>,
    /// The name of a file beside the result.
    picture: Option<String>,
}

/// Returns the command of the test program. Cargo is not needed to run it, so a stage does not wait for Cargo's lock.
pub(super) fn build(grader: &Grader<'_>) -> miette::Result<Result<Vec<String>, Failure>> {
    let is_first = !grader.folder.join("runs/lab/.build").exists();
    let (mut cargo, log) = (Command::new("cargo"), grader.empty_folder(".build")?.join("build.log"));
    let first = format!("building, which takes minutes the first time; {} shows the progress", log.display());
    (grader.say)(if is_first { &first } else { "building" });
    cargo.args(["test", "--test", "grade", "--no-run", "--message-format=json-render-diagnostics"]);
    if let Some(how) = grader.running.command(cargo, &log, BUILD_TIME_MAX)? {
        return Ok(Err(Failure::of_build(&how, &log)));
    }
    let program = read_text(&log)?.lines().find_map(|line| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        let is_test = message["target"]["name"] == "grade" && message["target"]["kind"][0] == "test";
        message["executable"].as_str().filter(|_| is_test).map(String::from)
    });
    Ok(program.map(|program| vec![program]).ok_or_else(|| Failure::of_build("made no test program", &log)))
}

/// None if every seed passes.
pub(super) fn run(
    grader: &Grader<'_>,
    stage: &Stage,
    command: &[String],
    seeds: &Range<u64>,
) -> miette::Result<Option<Failure>> {
    let (out, count) = (grader.empty_folder(&stage.name)?, seeds.end - seeds.start);
    let mut test = Command::new(&command[0]);
    // The harness would keep the output in memory, where it has no limit and an abort loses it.
    test.args(["--nocapture", "--quiet"]).env("CARGO_MANIFEST_DIR", grader.folder).env("TRIAL_LAB_OUT", &out);
    test.env("TRIAL_LAB_STAGE", &stage.name).env("TRIAL_LAB_SEEDS", format!("{seeds:?}"));
    let limit = time_limit(stage).saturating_mul(count.div_ceil(stage.seeds).try_into().unwrap_or(u32::MAX));
    let log = out.with_extension("log");
    let ending = grader.running.command(test, &log, limit)?;
    let failure = judge(&out, count, ending).map(|failure| match failure.seed {
        Some(_) => failure,
        None => Failure { output: last_lines(&log), ..failure },
    });
    Ok(failure.map(|failure| Failure { log: Some(log.display().to_string()), ..failure }))
}

/// A pass needs a result that says so for every seed, and a test program that has succeeded.
fn judge(out: &Path, seeds: u64, ending: Option<String>) -> Option<Failure> {
    let reported = std::fs::read(out.join("result.json")).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let sentence = match (reported, ending) {
        (Some(Reported { failure: Some(ReportedFailure { sentence, seed, run, picture }), .. }), _) => {
            let picture = picture.map(|name| out.join(name)).filter(|path| path.is_file());
            let picture = picture.map(|path| path.display().to_string());
            return Some(Failure { sentence, seed, run, picture, ..Failure::default() });
        }
        (_, Some(how)) => format!("the program {how}"),
        (None, None) => "the program ended before the stage had a result".into(),
        (Some(Reported { passed: false, .. }), None) => "the stage failed, and its test gave no reason".into(),
        (Some(Reported { seeds_run, .. }), None) if seeds_run < seeds => {
            format!("only {seeds_run} of the {seeds} seeds were run")
        }
        (Some(_), None) => return None,
    };
    Some(Failure { sentence, ..Failure::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_result_of_a_test_program_that_succeeds_is_a_pass() {
        let (out, pass) = (tempfile::tempdir().unwrap(), r#"{"passed": true, "seeds_run": 3, "failure": null}"#);
        let sentence = |result: &str, seeds, ending: Option<&str>| {
            std::fs::write(out.path().join("result.json"), result).unwrap();
            judge(out.path(), seeds, ending.map(String::from)).map(|failure| failure.sentence)
        };
        assert_eq!(sentence(pass, 3, None), None);
        assert_eq!(sentence(pass, 4, None).unwrap(), "only 3 of the 4 seeds were run");
        assert_eq!(sentence(pass, 3, Some("was stopped")).unwrap(), "the program was stopped");
        assert!(sentence(&pass[..20], 3, None).is_some());
        assert!(sentence(&pass.replace("true", "false"), 3, None).is_some());
        let failure = pass.replace("null", r#"{"sentence": "B was lost", "seed": 2, "run": [], "picture": "a.html"}"#);
        assert_eq!(sentence(&failure, 3, Some("ended")).unwrap(), "B was lost");
    }
}
