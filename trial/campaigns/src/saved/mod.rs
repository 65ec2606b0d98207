//! Opens a saved run from its folder or its scenario file, wherever that was copied.

mod build;
mod manifest;
mod repeat;

use std::io::{BufRead, BufReader};
use std::path::Path;

use miette::{IntoDiagnostic, WrapErr, miette};
use runner::Options;
use runner::files::read_text;
use scenarios::Spec;
use serde::Deserialize;

pub use self::build::Build;
pub use self::manifest::Manifest;
pub use self::repeat::Repeated;
use crate::files::{GENERATED_FILE, RUN_FILE, SCENARIO_FILE};
use crate::replay::Replay;

pub struct SavedRun {
    pub manifest: Manifest,
    /// The text of its scenario.
    pub text: String,
    /// The path that the user gave.
    pub source: String,
    /// That path is a scenario file, not a folder or its `run.jsonl`.
    pub is_scenario_file: bool,
}

impl SavedRun {
    /// None for an ordinary scenario file, or if nothing is there.
    pub fn find(path: &Path) -> miette::Result<Option<SavedRun>> {
        let in_folder = [RUN_FILE, SCENARIO_FILE, GENERATED_FILE].map(|name| path.join(name));
        // A pipe can be read only once, so it is left to the caller.
        let Some(file) = in_folder.into_iter().chain([path.into()]).find(|file| file.is_file()) else {
            return Ok(None);
        };
        let is_run_file =
            file.extension().is_some_and(|ending| ending == "jsonl") || read_text(&file)?.starts_with("{\"run\"");
        let found =
            if is_run_file { read_run_file(&file).map(Some) } else { read_scenario_file(&file, read_text(&file)?) };
        let found = found.wrap_err_with(|| format!("cannot read the saved run {}", file.display()))?;
        let (source, is_scenario_file) = (path.display().to_string(), file == path && !is_run_file);
        Ok(found.map(|(manifest, text)| SavedRun { manifest, text, source, is_scenario_file }))
    }

    pub fn open(path: &Path) -> miette::Result<SavedRun> {
        let help = "`trial run SCENARIO --report runs` saves a run in a folder below runs";
        SavedRun::find(path)?.ok_or_else(|| miette!(help = help, "there is no saved run at {}", path.display()))
    }

    pub fn is_edited(&self) -> bool {
        self.manifest.is_edited(&self.text)
    }

    /// # Errors
    /// If a scenario is not enough for the run, or this build lacks one of its keys or its planted bug.
    pub fn replay(&self) -> miette::Result<Replay> {
        let SavedRun { manifest, text, source, .. } = self;
        if let Some(command) = &manifest.needs {
            let why = match manifest.digest.as_deref() {
                Some(reports::Run::NO_DIGEST) => "a run on a real cluster does not replay",
                _ => "this run needs its test or its recording",
            };
            return Err(miette!(help = format!("its command was: {command}"), "{why}: {source}"));
        }
        let scenario = Spec::parse(source, text)
            .wrap_err_with(|| format!("cannot read the scenario that {} saved", manifest.build))?;
        let options = Options {
            source: source.clone(),
            plant: manifest.bug()?,
            to_the_end: manifest.keep_going,
            ..Options::default()
        };
        Ok(Replay { forks: manifest.forks.clone(), ..Replay::new(scenario, manifest.seed, options) })
    }
}

/// Reads only the first line, so the trace may have events that this build does not know.
fn read_run_file(path: &Path) -> miette::Result<(Manifest, String)> {
    #[derive(Deserialize)]
    struct Head {
        saved: Option<Manifest>,
        scenario: String,
    }
    #[allow(clippy::disallowed_methods, reason = "a command reads the user's files")]
    let file = std::fs::File::open(path).into_diagnostic()?;
    let mut line = String::new();
    BufReader::new(file).read_line(&mut line).into_diagnostic()?;
    let head: Head = serde_json::from_str(&line).into_diagnostic()?;
    let manifest = match head.saved {
        Some(manifest) => manifest,
        None => Manifest::of(&reports::read_head(&line).into_diagnostic()?, Build::default()),
    };
    Ok((manifest, head.scenario))
}

fn read_scenario_file(path: &Path, text: String) -> miette::Result<Option<(Manifest, String)>> {
    if let Some(manifest) = Manifest::from_scenario_file(&text)? {
        return Ok(Some((manifest, text)));
    }
    // Earlier releases wrote no manifest, but the failed run may still be beside its scenario.
    let beside = read_run_file(&path.with_file_name(RUN_FILE)).ok();
    Ok(beside
        .filter(|(manifest, saved)| manifest.build == Build::default() && manifest.failure.is_some() && *saved == text))
}
