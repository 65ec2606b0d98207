//! Tells the invariants what a fault does, and where the simulator has weakened one.

use evidence::{Annotation, Effect, Excuse, NodeName};
use scenarios::{Cut, Direction, DiskFault, FaultKind, NetworkFault};

use crate::nodes::Nodes;

pub(super) fn of(kind: &FaultKind) -> Effect {
    match kind {
        FaultKind::Node(_) => Effect::Process,
        FaultKind::Operator(fault) if fault.of().means_clients() => Effect::Process,
        FaultKind::Network(NetworkFault::Partition(Cut { from: None, direction: Direction::Both, .. })) => {
            Effect::Isolation
        }
        FaultKind::Disk(fault) if fault.may_stop_a_node() => Effect::DiskFailure,
        FaultKind::Disk(DiskFault::Stalled(_)) => Effect::HungSyncs,
        FaultKind::Disk(_) => Effect::Disk,
        FaultKind::Clock(_) => Effect::Clock,
        FaultKind::Network(_) | FaultKind::Operator(_) => Effect::Unknown,
    }
}

/// Follows the `FaultBegan` of fault `id`.
pub(super) fn announce(id: u32, effect: Effect, targets: &[String], nodes: &Nodes) {
    if effect != Effect::Unknown {
        let implied: &[Effect] = match effect {
            Effect::HungSyncs => &[Effect::Disk],
            Effect::FrozenMetadata => &[Effect::Disk, Effect::HungSyncs],
            _ => &[],
        };
        let effects = implied.iter().copied().chain([effect]);
        let on_targets = |effect| targets.iter().map(move |name| (effect, NodeName(name.as_str().into())));
        let effects = effects.flat_map(on_targets).collect();
        nodes.world.note(Annotation::Fault { id, effects }.into());
    }
}

/// Counts that a fault of this node was weakened.
pub(crate) fn avoid(excuse: Excuse, member: usize, nodes: &Nodes) {
    nodes.world.note(Annotation::Avoided { excuse, node: NodeName(nodes.node(member).name().into()) }.into());
}
