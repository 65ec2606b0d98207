//! The Schema Registry as an edge. It runs inside the simulation, so a recording replays it.

use super::http::{Handler, Request, Response};
use super::{Edge, Role};
use crate::serve::traffic::gateway::Link;
use crate::serve::traffic::wire::Wire;

/// The edge's name, and its placeholder.
pub(crate) const NAME: &str = "registry";

/// One connection's access to the session's registry.
pub(super) struct Registry {
    pub(super) link: Link,
    pub(super) wire: Wire,
}

impl Edge {
    pub(crate) fn registry() -> Edge {
        Edge { name: NAME.into(), role: Role::Registry }
    }
}

impl Handler for Registry {
    fn handle(&mut self, request: &Request) -> Response {
        let wire = &mut *self.wire.lock();
        let registry = &mut wire.edges.registry;
        let response = registry.handle(&request.method, &request.target, &request.body);
        if response.has_changed {
            self.link.keep_registry(registry);
            wire.tap.traffic_mut().into_iter().for_each(|traffic| traffic.schemas.registry.clone_from(registry));
        }
        Response { status: response.status, content_type: schemas::CONTENT_TYPE, body: response.body }
    }
}
