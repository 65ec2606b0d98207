//! What a saved run has besides its scenario. `docs/saved-runs.md` describes the fields.

use invariants::{Outcome, Verdict};
use miette::{IntoDiagnostic, WrapErr, miette};
use model::Bug;
use reports::Run;
use runner::{Fork, Reason};
use scenarios::Spec;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Build;

/// In a scenario file the manifest is a comment, so every release can read the file.
const PREFIX: &str = "# saved run: ";
const HINT: &str = "# `trial run` repeats the saved run. Delete these two lines to get an ordinary scenario.";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Manifest {
    #[serde(flatten)]
    pub build: Build,
    pub seed: u64,
    /// They are already applied to the saved scenario.
    pub overrides: Vec<String>,
    /// A name, because another build may lack the bug.
    pub plant: Option<String>,
    pub forks: Vec<Fork>,
    pub keep_going: bool,
    /// None if the run killed its process.
    pub digest: Option<String>,
    pub failure: Option<Reason>,
    /// The command of a run that took more than a scenario: real processes, or the code of a test.
    pub needs: Option<String>,
    /// Only in a scenario file, to notice edits.
    #[serde(skip_serializing_if = "Option::is_none")]
    scenario_hash: Option<String>,
}

impl Manifest {
    pub(crate) fn new(seed: u64, plant: Option<Bug>, forks: &[Fork], failure: Option<Reason>) -> Manifest {
        let plant = plant.map(|bug| bug.name().into());
        Manifest { build: Build::current(), seed, plant, forks: forks.into(), failure, ..Manifest::default() }
    }

    pub fn of(run: &Run, build: Build) -> Manifest {
        let (digest, failure) = (Some(run.digest.clone()), failures(run).into_iter().next());
        let mut manifest = Manifest { build, seed: run.seed, digest, failure, ..Manifest::default() };
        if manifest.read_command(run).is_none() {
            manifest.needs = Some(run.replay.clone());
        }
        manifest
    }

    /// Every release has saved the options of a run in its replay command. None unless that is a simulated `trial run`.
    fn read_command(&mut self, run: &Run) -> Option<()> {
        let arguments = run.replay.strip_prefix("trial run ")?;
        // Earlier releases did not quote the path.
        let mut words = match arguments.strip_prefix(&format!("{} ", run.source)) {
            Some(options) => shlex::split(options)?,
            None => shlex::split(arguments)?.strip_prefix(std::slice::from_ref(&run.source))?.to_vec(),
        }
        .into_iter();
        while let Some(option) = words.next() {
            match option.as_str() {
                "--seed" => _ = words.next(),
                "--set" => self.overrides.push(words.next()?),
                "--plant" => self.plant = words.next(),
                "--fork" => self.forks.push(words.next()?.parse().ok()?),
                "--keep-going" => self.keep_going = true,
                _ => return None,
            }
        }
        Some(())
    }

    /// The text of a scenario file that begins with this manifest. That of a failure also pins its seed.
    pub(crate) fn scenario_file(&self, scenario: &Spec) -> String {
        let mut scenario = scenario.clone();
        // A TOML integer cannot hold every seed.
        if self.failure.is_some() && i64::try_from(self.seed).is_ok() {
            scenario.seed = Some(self.seed);
        }
        let text = scenario.to_toml();
        let manifest = Manifest { scenario_hash: Some(hash(&text)), ..self.clone() };
        format!("{PREFIX}{}\n{HINT}\n{text}", serde_json::json!(manifest))
    }

    /// None for an ordinary scenario file.
    pub(super) fn from_scenario_file(text: &str) -> miette::Result<Option<Manifest>> {
        let mut comments = lines(text).take_while(|line| line.starts_with('#'));
        let manifest = comments.find_map(|line| line.strip_prefix(PREFIX)).map(serde_json::from_str).transpose();
        manifest.into_diagnostic().wrap_err("its line `# saved run:` is invalid; restore it or delete it")
    }

    pub(super) fn is_edited(&self, scenario: &str) -> bool {
        self.scenario_hash.as_ref().is_some_and(|saved| *saved != hash(scenario))
    }

    pub fn bug(&self) -> miette::Result<Option<Bug>> {
        let unknown = |name| miette!(help = format!("use {}", self.build), "this build cannot plant the bug {name}");
        self.plant.as_deref().map(|name| Bug::named(name).ok_or_else(|| unknown(name))).transpose()
    }
}

/// The main one comes first. An expected violation counts too, because a shrunk scenario expects its own.
pub(super) fn failures(run: &Run) -> Vec<Reason> {
    let expect = &run.scenario.expect;
    let mut broken: Vec<&Verdict> = run.verdicts.iter().filter(|verdict| verdict.outcome == Outcome::Broken).collect();
    broken.sort_by_key(|verdict| verdict.at.unwrap_or(u64::MAX));
    let missed = |sentence: &String| Reason::missed(&run.scenario, sentence);
    let violated = |verdict: &&Verdict| Reason { promise: Some(verdict.promise.into()), ..missed(&verdict.detail) };
    let unexpected = broken.iter().filter(|verdict| expect.tolerated().all(|name| name != verdict.promise));
    let expected = expect.broken.iter().filter_map(|name| broken.iter().find(|verdict| verdict.promise == name));
    // Goals come after bounds, because a missed goal is usually a consequence.
    let sentences = [run.missed.clone(), run.disappointments()].concat();
    unexpected.map(violated).chain(sentences.iter().map(missed)).chain(expected.map(violated)).collect()
}

/// Without what an editor or an issue tracker changes: a byte order mark, line endings, indentation and empty lines.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.is_empty())
}

fn hash(scenario: &str) -> String {
    let lines: Vec<&str> = lines(scenario).filter(|line| !line.starts_with('#')).collect();
    format!("{:016x}", xxh3_64(lines.join("\n").as_bytes()))
}
