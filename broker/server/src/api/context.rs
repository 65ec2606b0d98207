//! What a handler knows about a request beyond its body.

use std::sync::Arc;

use config::Config;
use config::listeners::Listener;
use host::Host;
use model::Time;
use protocol::Listeners;
use protocol::messages::StrBytes;

use super::{Access, Services, Session};

pub(crate) struct RequestContext<H: Host> {
    pub(crate) services: Arc<Services<H>>,
    pub(crate) session: Arc<Session>,
    pub(crate) version: i16,
    pub(crate) access: Access,
    /// What the client's quota lets a fetch return now; none without such a quota.
    pub(crate) fetch_bytes_max: Option<usize>,
    /// A slice of the request's frame, which stays in memory as long as this does.
    pub(crate) client_id: Option<StrBytes>,
    /// When the connection sent its last response before this request arrived.
    pub(crate) previous_response_at: Option<Time>,
}

/// A listener, and the APIs that it serves.
#[derive(Clone, Debug)]
pub(crate) struct ListenerScope {
    pub(crate) name: Arc<str>,
    serves_broker: bool,
    serves_controller: bool,
}

impl ListenerScope {
    pub(crate) fn new(config: &Config, listener: &Listener) -> ListenerScope {
        let own_voter = config.voters.iter().find(|voter| voter.id == config.node_id);
        let is_for_controllers = |listener: &Listener| config.controller_listener_names.contains(&listener.name);
        let has_voter_port = |listener: &Listener| {
            let ports = [listener.endpoint.port, listener.advertised().port];
            own_voter.is_some_and(|voter| ports.contains(&voter.endpoint.port))
        };
        let is_inter_broker = listener.name == config.listener_name;
        // A node without a controller listener, or a voter that was added later, is reached at its inter-broker
        // address.
        let uses_controller_listener = config.listeners().any(|one| is_for_controllers(&one) && has_voter_port(&one));
        ListenerScope {
            name: listener.name.as_str().into(),
            serves_broker: (is_inter_broker && config.is_broker) || !is_for_controllers(listener),
            serves_controller: is_for_controllers(listener)
                || (!uses_controller_listener && (is_inter_broker || has_voter_port(listener))),
        }
    }

    pub(crate) fn serves(&self, listeners: Listeners) -> bool {
        match listeners {
            Listeners::All => true,
            Listeners::Broker => self.serves_broker,
            Listeners::Controller => self.serves_controller,
        }
    }
}

#[cfg(test)]
mod tests {
    use model::Endpoint;

    use super::*;

    /// The listeners that serve the controller's APIs, and those that serve the broker's. The first is inter-broker.
    fn scopes(listeners: &[(&str, u16)], voter_port: Option<u16>) -> [String; 2] {
        let at = |port| Endpoint::new("node", port);
        let mut config = Config::single(at(listeners[0].1));
        config.listener_name = listeners[0].0.into();
        let listener =
            |&(name, port): &(&str, u16)| Listener { name: name.into(), endpoint: at(port), advertised: None };
        config.more_listeners = listeners[1..].iter().map(listener).collect();
        config.controller_listener_names = vec!["CONTROLLER".into()];
        match voter_port {
            Some(port) => config.voters[0].endpoint = at(port),
            None => config.voters.clear(),
        }
        [Listeners::Controller, Listeners::Broker].map(|apis| {
            let serving = config.listeners().filter(|listener| ListenerScope::new(&config, listener).serves(apis));
            serving.map(|listener| listener.name).collect::<Vec<_>>().join(" ")
        })
    }

    #[test]
    fn a_single_listener_serves_everything() {
        assert_eq!(scopes(&[("PLAINTEXT", 1)], Some(1)), ["PLAINTEXT", "PLAINTEXT"]);
        assert_eq!(scopes(&[("CONTROLLER", 1)], Some(1)), ["CONTROLLER", "CONTROLLER"]);
        assert_eq!(scopes(&[("PLAINTEXT", 1)], None), ["PLAINTEXT", "PLAINTEXT"]);
    }

    #[test]
    fn a_controller_listener_at_the_voters_address_is_the_only_one_for_controllers() {
        let listeners = [("INTERNAL", 1), ("CLIENT", 2), ("CONTROLLER", 3)];
        assert_eq!(scopes(&listeners, Some(3)), ["CONTROLLER", "INTERNAL CLIENT"]);
    }

    #[test]
    fn a_voter_stays_reachable_at_any_other_address() {
        let listeners = [("INTERNAL", 1), ("CLIENT", 2), ("CONTROLLER", 3)];
        // Configured at its inter-broker address, behind a port mapping, or added to the quorum later.
        for voter_port in [Some(1), Some(9), None] {
            assert_eq!(scopes(&listeners, voter_port)[0], "INTERNAL CONTROLLER");
        }
        assert_eq!(scopes(&listeners, Some(2))[0], "INTERNAL CLIENT CONTROLLER");
    }
}
