//! What each broker is to the application, for the report. The wire shows only what the clients believe.

use std::time::Duration;

use audit::Traffic;
use model::sorted::SortedSet;
use runner::driver::drive::Workload;
use runner::nodes::Role;
use runner::view::ClusterView;
use scenarios::PartitionName;

pub(super) const INTERVAL: Duration = Duration::from_millis(100);
/// Of partitions, and of groups and transactional ids.
const PARTITIONS_MAX: usize = 24;
const NAMES_MAX: usize = 3;

pub(super) fn note(traffic: &mut Traffic, Workload { nodes, .. }: &Workload, view: &ClusterView) {
    let mut roles = Vec::new();
    for partition in traffic.written().union(&traffic.fetched()).take(PARTITIONS_MAX) {
        let name = PartitionName { topic: partition.topic.to_string(), index: partition.index.cast_unsigned() };
        roles.push((view.partition(&name).and_then(|state| state.leader), format!("leads {partition}")));
    }
    for group in traffic.reading_groups().iter().take(NAMES_MAX) {
        roles.push((view.coordinator(group), format!("coordinates group {group}")));
    }
    for id in traffic.transactional_ids().take(NAMES_MAX).collect::<SortedSet<_>>() {
        roles.push((view.transaction_coordinator(id), format!("coordinates transactions of {id}")));
    }
    for (member, role) in nodes.roles().iter().enumerate() {
        let Role::Broker(id) = role else { continue };
        let state = (!nodes.is_up(member)).then(|| if nodes.is_running(member) { "is paused" } else { "is down" });
        let own = roles.iter().filter(|(broker, _)| *broker == Some(*id)).map(|(_, role)| role.as_str());
        traffic.note_roles(id.0.cast_unsigned(), &state.into_iter().chain(own).collect::<Vec<_>>(), nodes.world.now());
    }
}
