//! Resolves a selector to nodes, at the moment when a fault begins.

use model::BrokerId;
use model::sorted::SortedSet;
use scenarios::{FaultAction, FaultKind, NetworkFault, NodeFault, Place, Selector};
use sim::Stream;

use crate::nodes::{Nodes, Role};
use crate::view::ClusterView;
use crate::workload::pipeline::transactional_id;

/// The nodes that a selector of this fault matches now. An accident in a rack also hits the clients there.
pub(super) fn targets(
    selector: &Selector,
    kind: &FaultAction,
    nodes: &Nodes,
    view: &ClusterView,
    stream: &mut Stream,
) -> Vec<usize> {
    let racks = match kind.base() {
        Some(
            FaultKind::Network(NetworkFault::Bridge(_) | NetworkFault::Ring(_))
            | FaultKind::Node(NodeFault::Restart(_) | NodeFault::Reconfigure(_))
            | FaultKind::Disk(_)
            | FaultKind::Operator(_),
        )
        | None => nodes.racks_of_servers(),
        Some(FaultKind::Node(_) | FaultKind::Network(_) | FaultKind::Clock(_)) => nodes.racks(),
    };
    select(selector, (nodes.roles(), racks), &|member| nodes.is_up(member), view, stream)
}

/// Draws from `roles` (a node's place in the list is its index here) whom `selector` means: sorted, and empty if there
/// is nobody. `is_up` tells who runs: chance prefers them, since breaking what is broken shows nothing.
/// `racks` ends after the servers if a rack is not to select its clients.
pub(crate) fn select(
    selector: &Selector,
    (roles, racks): (&[Role], &[Option<String>]),
    is_up: &dyn Fn(usize) -> bool,
    view: &ClusterView,
    stream: &mut Stream,
) -> Vec<usize> {
    let having = |wanted: &dyn Fn(Role) -> bool| -> Vec<usize> {
        roles.iter().enumerate().filter(|(_, role)| wanted(**role)).map(|(index, _)| index).collect()
    };
    let nodes = |ids: SortedSet<BrokerId>| having(&|role| ids.iter().any(|&id| role.is_node(id)));
    let followers = |partition| {
        view.partition(partition).map_or_else(SortedSet::new, |state| {
            state.replicas.iter().copied().filter(|replica| Some(*replica) != state.leader).collect()
        })
    };
    let in_sync = |partition| {
        let is_in_sync =
            |replica: &BrokerId| view.partition(partition).is_some_and(|state| state.in_sync.contains(replica));
        followers(partition).into_iter().filter(is_in_sync).collect()
    };
    let brokers = || having(&Role::is_broker);
    let some = |from: Vec<usize>, count: usize, stream: &mut Stream| {
        let (mut up, mut down): (Vec<_>, Vec<_>) = from.into_iter().partition(|&index| is_up(index));
        stream.shuffle(&mut up);
        stream.shuffle(&mut down);
        up.extend(down);
        up.truncate(count);
        up.sort_unstable();
        up
    };
    let instances = || having(&|role| role == Role::client(&selector.to_string()));
    match selector {
        _ if let Some(place) = selector.place() => match place {
            Place::Rack(rack) => (0..racks.len()).filter(|&member| racks[member].as_deref() == Some(rack)).collect(),
            Place::Controller(id) => nodes([BrokerId(id.cast_signed())].into()),
            Place::AllControllers => {
                let dedicated = having(&|role| matches!(role, Role::Controller(_)));
                if dedicated.is_empty() { brokers() } else { dedicated }
            }
            other => unreachable!("the simulator cannot select {other:?}"),
        },
        _ if selector.named_workload().is_some() => match selector.to_string().split_once('.') {
            Some((workload, number)) => {
                let all = (1..).zip(having(&|role| role == Role::client(workload)));
                all.filter(|(own, _)| number.parse() == Ok::<u32, _>(*own)).map(|(_, member)| member).collect()
            }
            None => instances(),
        },
        Selector::LeaderOf(partition) => {
            nodes(view.partition(partition).and_then(|state| state.leader).into_iter().collect())
        }
        Selector::FollowerOf(partition) => some(nodes(followers(partition)), 1, stream),
        Selector::FollowersOf(partition) => nodes(followers(partition)),
        Selector::ReplicasOf(partition) => nodes(
            view.partition(partition).map_or_else(SortedSet::new, |state| state.replicas.iter().copied().collect()),
        ),
        Selector::FollowerInSyncOf(partition) => some(nodes(in_sync(partition)), 1, stream),
        Selector::FollowersInSyncOf(partition) => nodes(in_sync(partition)),
        Selector::CoordinatorOf(group) => nodes(view.coordinator(group).into_iter().collect()),
        Selector::TransactionCoordinatorOf(pipeline) => {
            nodes(view.transaction_coordinator(&transactional_id(pipeline, 1)).into_iter().collect())
        }
        Selector::Controller => nodes(view.controller().into_iter().collect()),
        Selector::Broker(number) => {
            having(&|role| i32::try_from(*number).is_ok_and(|id| role == Role::Broker(BrokerId(id))))
        }
        Selector::RandomBroker => some(brokers(), 1, stream),
        Selector::AnyBrokers(count) => some(brokers(), usize::try_from(*count).unwrap_or(usize::MAX), stream),
        Selector::RandomMinority => {
            let all = brokers();
            let count = 1 + below((all.len().saturating_sub(1) / 2).max(1), stream);
            some(all, count, stream)
        }
        Selector::RandomMajority => {
            let all = brokers();
            let (least, most) = (all.len() / 2 + 1, all.len().saturating_sub(1));
            let count = least + below((most + 1).saturating_sub(least).max(1), stream);
            some(all, count, stream)
        }
        Selector::AllBrokers => brokers(),
        Selector::AllNodes => having(&|role| !role.is_client()),
        Selector::Producer(_) | Selector::Consumer(_) | Selector::Worker(_) | Selector::Pipeline(_) => instances(),
        Selector::RandomClient => some(having(&Role::is_client), 1, stream),
        Selector::AllClients => having(&Role::is_client),
        Selector::Several(parts) => {
            let mut all = SortedSet::new();
            for part in parts {
                all.extend(select(part, (roles, racks), is_up, view, stream));
            }
            all.into_iter().collect()
        }
    }
}

fn below(end: usize, stream: &mut Stream) -> usize {
    usize::try_from(stream.below(end as u64)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use sim::Streams;

    use super::*;

    fn roles() -> [Role; 8] {
        [
            Role::Broker(BrokerId(1)),
            Role::Broker(BrokerId(2)),
            Role::Broker(BrokerId(3)),
            Role::Broker(BrokerId(4)),
            Role::Broker(BrokerId(5)),
            Role::Controller(BrokerId(6)),
            Role::client("producer 1"),
            Role::client("consumer 1"),
        ]
    }

    fn draws(text: &str) -> Vec<Vec<usize>> {
        let selector = text.parse().unwrap();
        let mut stream = Streams::new(1).stream("faults");
        let racks = ["a", "b", "a", "b", "a", "b", "b"].map(|rack| Some(rack.into()));
        (0..200)
            .map(|_| select(&selector, (&roles(), &racks), &|index| index != 4, &ClusterView::default(), &mut stream))
            .collect()
    }

    #[test]
    fn a_minority_is_less_than_half_and_a_majority_more_but_not_all() {
        let sizes = |text| draws(text).iter().map(Vec::len).collect::<BTreeSet<_>>();
        assert_eq!(sizes("random minority"), [1, 2].into());
        assert_eq!(sizes("random majority"), [3, 4].into());
    }

    #[test]
    fn random_selection_prefers_running_brokers() {
        assert!(draws("random broker").iter().all(|drawn| drawn.len() == 1 && drawn[0] < 4));
    }

    #[test]
    fn selectors_resolve_to_the_nodes_that_they_name() {
        assert_eq!(draws("all nodes")[0], [0, 1, 2, 3, 4, 5]);
        assert_eq!(draws("all brokers")[0], [0, 1, 2, 3, 4]);
        assert_eq!(draws("all clients")[0], [6, 7]);
        assert_eq!(draws("consumer 1")[0], [7]);
        assert_eq!(draws("rack b")[0], [1, 3, 5, 6]);
        assert_eq!(draws("controller 6 and consumer 1.1")[0], [5, 7]);
        assert_eq!(draws("all controllers")[0], [5]);
        assert_eq!(draws("producer 1 and broker 2 and broker 2")[0], [1, 6]);
        assert!(draws("any 2 brokers").iter().all(|drawn| drawn.len() == 2 && drawn[1] < 4));
    }

    #[test]
    fn a_leaderless_partition_selects_no_broker() {
        assert!(draws("leader of orders/0")[0].is_empty());
    }
}
