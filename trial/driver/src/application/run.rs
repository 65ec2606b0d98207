//! Calls `trial test` until the seeds of a test are done.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{Test, verdict};
use crate::binary::Binary;
use crate::folder::Folder;
use crate::outcome::{Failure, Passed};
use crate::overrides::{Overrides, Seeds, span};
use crate::service::{in_directory, test_file};
use crate::syntax::has_top_level_key;

/// The limit of `trial test --seeds`.
const SEEDS_MAX: u64 = 1_000_000;
const CHECKS: [&str; 3] = ["--expect", "--compare", "--check"];
const CHECKS_NOTHING: &str = "nothing checks the application's results, so a lost record would pass; add .expect(…), \
                              .compare(…) or .check(…), or accept that with .check_requests_only()";
const OWN_FLAGS: [(&str, &str); 5] = [
    ("--seed", ".seeds(…)"),
    ("--seeds", ".seeds(…)"),
    ("--shrink-for", ".shrink_for(…)"),
    ("--out", "TRIAL_RUNS"),
    ("--json", ".try_run()"),
];

pub(super) fn run(test: &Test, shrink_default: Duration) -> Result<Passed, Failure> {
    let overrides = Overrides::from_environment()?;
    let read = |file: &PathBuf| {
        std::fs::read_to_string(file).map_err(|error| format!("cannot read {}: {error}", file.display()))
    };
    let file = test.file.as_ref().map(read).transpose()?.unwrap_or_default();
    let is_set = |flag: &str| test.has_flag(flag) || has_top_level_key(&file, &flag[2..].replace('-', "_"));
    if let Some((flag, instead)) = OWN_FLAGS.iter().find(|(flag, _)| test.has_flag(flag)) {
        return Err(format!("this crate sets {flag} itself; use {instead} instead").into());
    }
    if test.file.is_none() && test.services.is_empty() == test.command.is_empty() {
        return Err(String::from("the test needs one program, or services that each have their own arguments").into());
    }
    if !test.checks_requests_only && !CHECKS.into_iter().any(is_set) {
        return Err(String::from(CHECKS_NOTHING).into());
    }
    let (binary, folder) = (Binary::get()?, Folder::claim()?);
    let mut arguments = arguments(test, &folder.path)?;
    if !is_set("--time") && !is_set("--on") {
        arguments.push("--time=simulated".into());
    }
    let shrink = overrides.shrink.or(test.shrink).or(Some(shrink_default).filter(|_| !is_set("--shrink-for")));
    // `trial` refuses the options that have no effect.
    let is_on = |flag: &str| test.has_flag(flag) || is_set(flag) && !is_off(&file, flag);
    let shrink = if is_on("--explore") || is_on("--keep-going") { test.shrink } else { shrink };
    arguments.extend(shrink.map(|time| format!("--shrink-for={}", span(time)).into()));
    let seeds = overrides.seeds(test.seeds.as_ref())?;
    let count_max = match seeds.deadline {
        _ if is_on("--explore") => 1,
        Some(_) => test.jobs.unwrap_or(1),
        None => SEEDS_MAX,
    };
    run_seeds(test, binary, (&arguments, &folder.path), (seeds, count_max)).inspect_err(|_| folder.keep())
}

/// Whether a test file sets the key of this flag to `false`.
fn is_off(file: &str, flag: &str) -> bool {
    let setting = format!("{}=false", flag[2..].replace('-', "_"));
    file.lines().any(|line| line.replace([' ', '\t'], "").starts_with(&setting))
}

/// One command runs all seeds, unless a budget is checked between them, or each is explored.
fn run_seeds(
    test: &Test,
    binary: &Binary,
    (arguments, out): (&[OsString], &Path),
    (seeds, count_max): (Seeds, u64),
) -> Result<Passed, Failure> {
    let (mut left, mut all) = (Some(seeds), Passed::default());
    while let Some(seeds) = left {
        let mut words = arguments.to_vec();
        words.extend(seeds.first.map(|seed| format!("--seed={seed}").into()));
        words.extend(seeds.count.map(|count| format!("--seeds={}", count.min(count_max)).into()));
        words.extend(test.raw.iter().cloned());
        words.extend((!test.command.is_empty()).then(|| "--".into()));
        words.extend(test.command.iter().cloned());
        let ended = binary.run(&words)?;
        let verdict = verdict::read(ended.status.code(), &ended.stdout, out);
        let passed = verdict.inspect(|_| ended.warn()).ok_or_else(|| binary.no_verdict(&ended))??;
        // A test file may have an empty list of checks.
        if !test.checks_requests_only && passed.untested.iter().any(|gap| CHECKS.iter().all(|flag| gap.contains(flag)))
        {
            return Err(String::from(CHECKS_NOTHING).into());
        }
        left = passed.seeds.last().and_then(|last| seeds.after(passed.seeds.len() as u64, *last));
        all.seeds.extend(passed.seeds);
        all.untested = passed.untested;
    }
    Ok(all)
}

/// The arguments that follow from the methods of the builder. Writes the test file that several services need.
fn arguments(test: &Test, out: &Path) -> Result<Vec<OsString>, String> {
    let here = std::env::current_dir().map_err(|error| format!("cannot find the current directory: {error}"))?;
    let mut words = vec!["test".into(), "--json".into(), with_value("--out", out.as_ref())];
    words.extend(test.file.iter().map(|file| here.join(file).into()));
    let has_services = !test.services.is_empty();
    if has_services {
        let file = out.join("services.toml");
        let written = std::fs::write(&file, test_file(&test.services, &here)?);
        written.map_err(|error| format!("cannot write {}: {error}", file.display()))?;
        words.push(file.into());
    }
    if !test.path.is_empty() {
        let usual = std::env::var_os("PATH").unwrap_or_default();
        let path = std::env::join_paths(test.path.iter().cloned().chain(std::env::split_paths(&usual)));
        words.push(with_value("--env=PATH", &path.map_err(|error| format!("cannot extend the PATH: {error}"))?));
    }
    for (flag, value) in &test.flags {
        let text = value.as_ref().and_then(|value| value.to_str()).filter(|_| has_services);
        let moved = text.and_then(|text| in_directory(flag, text, &here)).map(OsString::from);
        words.push(moved.as_ref().or(value.as_ref()).map_or(flag.into(), |value| with_value(flag, value)));
    }
    // The default is one folder for all tests.
    if test.has_flag("--security-protocol") && !test.has_flag("--client-files") {
        words.push(with_value("--client-files", out.join("clients").as_ref()));
    }
    Ok(words)
}

/// As one word, so that a value with a leading hyphen is not taken for a flag.
fn with_value(flag: &str, value: &OsStr) -> OsString {
    [flag.as_ref(), value].join("=".as_ref())
}
