//! What a command runs: a scenario or a saved run, with the flags that change it.

use std::path::Path;

use campaigns::replay::Replay;
use campaigns::saved::SavedRun;
use miette::miette;
use model::Bug;
use scenarios::{Setting, Spec};
use trial::{Fork, Options};

use super::SEED_DEFAULT;
use crate::commands::{print_stderr, read_scenario_with};

#[derive(Default)]
pub(crate) struct Flags<'a> {
    pub(crate) seed: Option<u64>,
    pub(crate) settings: &'a [Setting],
    pub(crate) plant: Option<Bug>,
    pub(crate) forks: &'a [Fork],
}

pub(crate) struct Input {
    pub(crate) replay: Replay,
    /// The saved run, unless flags or edits have made another run of it.
    pub(crate) saved: Option<SavedRun>,
}

impl Input {
    pub(crate) fn read(name: &str, flags: &Flags) -> miette::Result<Input> {
        let Some(saved) = SavedRun::find(Path::new(name))? else {
            if Path::new(name).is_dir() {
                let help = "give a scenario file, or a folder that `trial run --report` wrote";
                return Err(miette!(help = help, "cannot read {name}: it is a directory without a saved run"));
            }
            return Ok(Input { replay: of_scenario(name, flags)?, saved: None });
        };
        let manifest = &saved.manifest;
        // The scenario of a real cluster is worth running by itself, simulated or not.
        let is_real = manifest.digest.as_deref() == Some(reports::Run::NO_DIGEST);
        // Replay commands name a file, a seed and all other options, so the file adds none.
        let is_complete = flags.seed.is_some() || is_real || manifest.needs.is_some() && manifest.failure.is_none();
        let replay =
            if saved.is_scenario_file && is_complete { of_scenario(name, flags)? } else { of_saved(&saved, flags)? };
        let differences = [
            (saved.is_edited() || !flags.settings.is_empty(), "scenario"),
            (replay.seed != manifest.seed, "seed"),
            (replay.options.plant.map(|bug| bug.name()) != manifest.plant.as_deref(), "planted bug"),
            (replay.forks != manifest.forks, "forks"),
            (manifest.needs.is_some(), "external processes or test code"),
        ];
        let differences: Vec<&str> =
            differences.iter().filter_map(|(differs, what)| differs.then_some(*what)).collect();
        if !differences.is_empty() {
            print_stderr(&format!(
                "note: this differs from the run that {} saved, in its {}",
                manifest.build,
                differences.join(", ")
            ));
        }
        Ok(Input { replay, saved: differences.is_empty().then_some(saved) })
    }
}

fn of_scenario(name: &str, flags: &Flags) -> miette::Result<Replay> {
    let named = read_scenario_with(name, flags.settings)?;
    let seed = flags.seed.or(named.scenario.seed).unwrap_or(SEED_DEFAULT);
    let options =
        Options { source: named.source, plant: flags.plant, settings: flags.settings.into(), ..Options::default() };
    let mut replay = Replay::new(named.scenario, seed, options);
    replay.forks = flags.forks.into();
    Ok(replay)
}

fn of_saved(saved: &SavedRun, flags: &Flags) -> miette::Result<Replay> {
    let mut replay = saved.replay()?;
    if saved.is_edited() || !flags.settings.is_empty() {
        let text =
            flags.settings.iter().try_fold(saved.text.clone(), |text, setting| setting.apply(&saved.source, &text))?;
        let scenario = Spec::parse(&saved.source, &text)?;
        scenario
            .config_warnings(&saved.source, &text)
            .iter()
            .for_each(|text| print_stderr(&format!("warning: {text}")));
        let edited_seed = scenario.seed.filter(|seed| saved.is_edited() || replay.scenario.seed != Some(*seed));
        (replay.seed, replay.scenario) = (edited_seed.unwrap_or(replay.seed), scenario);
    }
    replay.seed = flags.seed.unwrap_or(replay.seed);
    replay.options.settings = flags.settings.into();
    replay.options.plant = flags.plant.or(replay.options.plant);
    if !flags.forks.is_empty() {
        replay.forks = flags.forks.into();
    }
    Ok(replay)
}
