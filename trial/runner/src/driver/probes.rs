//! Starts the clients whose responses the reference model judges.

use std::time::Duration;

use model::Time;
use scenarios::Spec;
use sim::World;

use crate::cluster;
use crate::workload::coordinator_probe::Pace;
use crate::workload::edge_probe::{self, Part};
use crate::workload::{WorkloadContext, coordinator_probe, tasks};

/// Starts those that run until `end`, beside the faults.
pub(super) fn start(world: &World, scenario: &Spec, context: &WorkloadContext, end: Time) {
    if let Some(interval) = scenario.traffic.edge_probe_every {
        // The user's code would read the records.
        let first = if scenario.applications.is_empty() { Part::ReadsAndWrites } else { Part::Reads };
        for (name, part) in [(edge_probe::NAME, first), (edge_probe::WAITING_NAME, Part::WaitingFetches)] {
            let context = context.clone();
            tasks::start(world, name, move |host| edge_probe::run(host, context.clone(), part, interval.0, end));
        }
    }
    if let Some(pace) = Pace::of(scenario) {
        let context = context.clone();
        let run = move |host| coordinator_probe::run(host, context.clone(), None, pace, end);
        tasks::start(world, coordinator_probe::NAME, run);
    }
}

/// Plays an episode about each subject in the recovered cluster, where every deadline holds to the letter. Returns how
/// long that has taken.
pub(super) async fn after_faults(world: &World, scenario: &Spec, context: &WorkloadContext) -> Duration {
    let (Some(pace), began) = (Pace::of(scenario), world.now()) else {
        return Duration::ZERO;
    };
    world.sleep(recovery(scenario)).await;
    let end = world.now() + coordinator_probe::EPISODE;
    for (subject, name) in coordinator_probe::AFTER_FAULTS.into_iter().enumerate() {
        let context = context.clone();
        tasks::start(world, name, move |host| coordinator_probe::run(host, context.clone(), Some(subject), pace, end));
    }
    world.sleep(coordinator_probe::EPISODE + LAST_TIMERS).await;
    world.now().since(began)
}

/// The time in which the last requests of an episode end, and the timers that they have started.
const LAST_TIMERS: Duration = Duration::from_secs(3);

/// Until then a broker may still wait on a connection that a fault has killed.
fn recovery(scenario: &Spec) -> Duration {
    *cluster::timeouts_of(scenario).request.end()
}

/// The time that [`after_faults`] takes.
pub(super) fn duration(scenario: &Spec) -> Duration {
    let taken = || recovery(scenario) + coordinator_probe::EPISODE + LAST_TIMERS;
    scenario.traffic.coordinator_probe_every.map_or(Duration::ZERO, |_| taken())
}
