//! `trial inspect`: the state of a saved run's cluster after one event.

use std::path::PathBuf;

use campaigns::saved::SavedRun;
use clap::Args;
use miette::{IntoDiagnostic, miette};
use reports::{CoordinatorStates, Run, Snapshot};

use super::report::read_run;
use crate::commands::{Exit, print, print_stderr};

#[derive(Args)]
pub(crate) struct Arguments {
    /// A folder that `trial run --report` wrote
    #[arg(value_name = "RUN")]
    run: PathBuf,
    /// What to show, such as 'broker 2', orders/0, orders, metadata, 'group billing' or transaction [default:
    /// everything]
    #[arg(value_name = "SUBJECT")]
    subjects: Vec<String>,
    /// The event after which to look [default: the first violation, or else the last event]
    #[arg(long, value_name = "EVENT")]
    at: Option<u64>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
}

pub(crate) fn inspect(arguments: &Arguments) -> miette::Result<Exit> {
    let (saved, run) = (SavedRun::open(&arguments.run)?, read_run(&arguments.run)?.run);
    let last = run.entries.last().map_or(0, |entry| entry.index);
    let event = arguments.at.or(run.first_bad()).unwrap_or(last);
    let coordinators = if event <= last { coordinators(&saved, &run, event) } else { CoordinatorStates::new() };
    let mut snapshot = Snapshot::of(&run, event, &coordinators)
        .ok_or_else(|| miette!(help = "run.txt in its folder lists the events", "the run ends at event {last}"))?;
    let is_meant = |wanted: &str, name: &str| {
        name.strip_prefix(wanted).is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', '/']))
    };
    let names: Vec<&str> = snapshot.subjects.iter().map(|subject| subject.name.as_str()).collect();
    if let Some(unknown) = arguments.subjects.iter().find(|wanted| !names.iter().any(|name| is_meant(wanted, name))) {
        let help = format!("quote a name of two words, and choose from: {}", names.join(", "));
        return Err(miette!(help = help, "there is no {unknown:?} at event {event}"));
    }
    if !arguments.subjects.is_empty() {
        snapshot.subjects.retain(|subject| arguments.subjects.iter().any(|wanted| is_meant(wanted, &subject.name)));
    }
    print(&if arguments.json {
        serde_json::to_string(&snapshot).into_diagnostic()? + "\n"
    } else {
        snapshot.to_string()
    });
    Ok(Exit::AsExpected)
}

/// The trace does not have the state of groups and transactions, so the run is repeated.
fn coordinators(saved: &SavedRun, run: &Run, event: u64) -> CoordinatorStates {
    let repeated = saved.replay().ok().map(|replay| {
        let mut branch = replay.branch(&[]);
        branch.inspect_at = Some(event);
        replay.run(&branch)
    });
    repeated.filter(|finished| finished.run.digest == run.digest).map(|finished| finished.branch.states).unwrap_or_else(
        || {
            print_stderr(
                "warning: this build of trial cannot repeat the run, so groups and transactions are not shown",
            );
            CoordinatorStates::new()
        },
    )
}
