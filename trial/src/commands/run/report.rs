//! `trial report`: shows a saved run, or runs a scenario and shows that.

use std::io::BufReader;
use std::path::{Path, PathBuf};

use campaigns::saved::{Build, Manifest, SavedRun};
use clap::Args;
use evidence::History;
use miette::{IntoDiagnostic, WrapErr, miette};
use model::Bug;
use reports::{Run, View};
use runner::Runner;
use scenarios::{Setting, Spec};
use trial::Finished;

use super::input::{Flags, Input};
use crate::commands::{Exit, RUN_FILE, print, print_stderr, report_folder, write_file, write_saved};

#[derive(Args)]
pub(crate) struct Arguments {
    /// A file or folder that `trial run --report` wrote, or a scenario to run
    #[arg(value_name = "RUN")]
    run: String,
    /// The seed for running a scenario [default: the scenario's own, or 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// The folder for the report and the exports [default: the saved run's folder, or runs]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Also print every append, sync, commit and acknowledgement
    #[arg(long)]
    everything: bool,
}

pub(crate) fn report(arguments: &Arguments) -> miette::Result<Exit> {
    let changes = Changes { may_try_further_seeds: arguments.seed.is_none(), ..Changes::default() };
    let LoadedRun { scenario, run, history, manifest, folder } = read_or_run(&arguments.run, arguments.seed, changes)?;
    let wire = campaigns::files::read_messages(&folder, &run);
    let folder = arguments.out.clone().unwrap_or(folder);
    let page = write_saved(&folder, &scenario, (&run, &history), &wire, &manifest)?;
    let trace = folder.join("perfetto.json");
    write_file(&trace, format!("{}\n", reports::perfetto(&run)).as_bytes())?;
    let view = if arguments.everything { View::Everything } else { View::Transitions };
    print(&reports::details(&run, view));
    print(&format!("saved by  {}\n", manifest.build));
    print(&format!("report    {}\ntrace     {} (for ui.perfetto.dev)\n", page.display(), trace.display()));
    print(&reports::Conclusion::of(&run, &history).text(&run));
    Ok(if run.disappointments().is_empty() { Exit::AsExpected } else { Exit::NotAsExpected })
}

/// A run that is over, and where its report belongs.
pub(crate) struct LoadedRun {
    pub(crate) run: Run,
    pub(crate) history: History,
    pub(crate) scenario: Spec,
    pub(crate) manifest: Manifest,
    pub(crate) folder: PathBuf,
}

/// What a scenario is run with.
#[derive(Default)]
pub(crate) struct Changes {
    pub(crate) settings: Vec<Setting>,
    pub(crate) plant: Option<Bug>,
    pub(crate) may_try_further_seeds: bool,
}

/// Reads what a run has left, or runs a scenario.
pub(crate) fn read_or_run(name: &str, seed: Option<u64>, changes: Changes) -> miette::Result<LoadedRun> {
    let path = Path::new(name);
    let file = if path.is_dir() { path.join(RUN_FILE) } else { path.to_owned() };
    if file.extension().is_some_and(|ending| ending == "jsonl") {
        if seed.is_some() || changes.plant.is_some() || !changes.settings.is_empty() {
            return Err(miette!(
                help = "give a scenario instead, or omit --seed, --set and --plant",
                "{name} is a saved run: its seed and scenario cannot be changed"
            ));
        }
        return read_run(&file);
    }
    let Changes { settings, plant, may_try_further_seeds } = changes;
    let Input { replay, saved } = Input::read(name, &Flags { seed, settings: &settings, plant, forks: &[] })?;
    let run = |seed| Runner::new(&replay.scenario).options(&replay.options).branch(&replay.branch(&[])).run(seed);
    let Finished { scenario, run, history, .. } = match saved {
        Some(saved) => {
            let mut repeated = saved.repeat(replay, print_stderr);
            repeated.finished.run.missed.extend(repeated.not_reproduced);
            repeated.finished
        }
        None if may_try_further_seeds => trial::reach_goals(replay.seed, run, print_stderr),
        None => run(replay.seed),
    };
    let (folder, manifest) = (report_folder(Path::new("runs"), name, run.seed), Manifest::of(&run, Build::current()));
    Ok(LoadedRun { scenario, run, history, manifest, folder })
}

/// Reads a run from its folder or its file.
pub(super) fn read_run(path: &Path) -> miette::Result<LoadedRun> {
    let path = &if path.is_dir() { path.join(RUN_FILE) } else { path.to_owned() };
    #[allow(clippy::disallowed_methods, reason = "a command reads the user's files")]
    let file =
        std::fs::File::open(path).into_diagnostic().wrap_err_with(|| format!("cannot read {}", path.display()))?;
    let (scenario, run, history) = reports::load(BufReader::new(file)).map_err(|error| {
        miette!(
            help = "`trial run … --report DIR` saves a run in DIR",
            "{} is not a saved run: {error}",
            path.display()
        )
    })?;
    let manifest = SavedRun::open(path)?.manifest;
    Ok(LoadedRun { scenario, run, history, manifest, folder: path.parent().map(Path::to_owned).unwrap_or_default() })
}
