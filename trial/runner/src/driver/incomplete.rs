//! Faults that had no effect on a real cluster. A run with one proves less than its scenario says, so it does not pass.

use super::Simulation;
use crate::faults::Faults;
use crate::results::Finished;

const NO_NODE: &str = "never hit a node";

/// A sentence for each fault of the scenario that never had a target.
pub fn faults_without_node(faults: &Faults) -> Vec<String> {
    faults.without_effect().map(|fault| format!("the scenario's fault '{fault}' {NO_NODE}")).collect()
}

/// A sentence for each node whose data a power loss has missed.
pub fn faults_without_file(simulation: &Simulation) -> Vec<String> {
    simulation.real.iter().flat_map(|real| real.relay.missed_power_losses()).collect()
}

/// For a random scenario, whose faults may select a node that is already down.
pub fn allow_faults_without_node(finished: &mut Finished) {
    finished.run.missed.retain(|sentence| !sentence.ends_with(NO_NODE));
}
