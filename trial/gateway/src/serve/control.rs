//! Describes a served cluster as JSON.

use std::net::SocketAddr;

use serde_json::json;

use super::traffic::wire::State;
use runner::driver::drive::Workload;
use runner::nodes::Role;
use runner::view::ClusterView;

/// How the cluster stands, as JSON. `id` is that of the fault that a command has just injected.
pub(super) fn status(
    workload: &Workload,
    view: &ClusterView,
    brokers: &[SocketAddr],
    State { armed, access, .. }: &State,
    id: Option<u32>,
) -> String {
    let (nodes, mut faults) = (&workload.nodes, workload.faults.active_faults().clone());
    faults.extend(access.active.iter().map(|(id, (_, words))| (*id, words.clone())));
    let state = |member: usize| match (nodes.is_running(member), nodes.is_up(member)) {
        (false, _) => "down",
        (true, false) => "paused",
        (true, true) => "up",
    };
    let servers = nodes.roles().iter().enumerate().filter_map(|(member, role)| match role {
        Role::Broker(id) => {
            let address = usize::try_from(id.0 - 1).ok().and_then(|place| brokers.get(place));
            Some(json!({ "broker": id.0, "address": address, "state": state(member) }))
        }
        Role::Controller(id) => Some(json!({ "controller": id.0, "state": state(member) })),
        _ => None,
    });
    let partitions = view.partitions().map(|(name, state)| {
        let ids = |ids: &mut dyn Iterator<Item = i32>| ids.collect::<Vec<_>>();
        json!({
            "partition": name.to_string(),
            "leader": state.leader.map(|leader| leader.0),
            "in_sync": ids(&mut state.in_sync.iter().map(|id| id.0)),
            "replicas": ids(&mut state.replicas.iter().map(|id| id.0)),
        })
    });
    let seconds = nodes.world.now().seconds();
    let listed = |id: u32, fault: &str| json!({ "id": id, "fault": fault });
    let mut status = json!({
        "world_seconds": seconds,
        "nodes": servers.collect::<Vec<_>>(),
        "partitions": partitions.collect::<Vec<_>>(),
        "faults": faults.values().collect::<Vec<_>>(),
        "active": faults.iter().map(|(id, fault)| listed(*id, fault)).collect::<Vec<_>>(),
        "armed": armed.iter().map(|armed| listed(armed.id, &armed.words)).collect::<Vec<_>>(),
    });
    if let Some(id) = id {
        status["id"] = id.into();
    }
    status.to_string()
}
