//! The loopback ports of a real cluster.
//!
//! A listener has three addresses: the port of the process, the port that it advertises, and its endpoint on the
//! simulated network. Only the node's relay connects to the first. Nothing listens on the second: simulated clients
//! know it as an alias, and the tracer redirects the servers. So a connection that would escape the faults is refused.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use model::{BrokerId, Endpoint};
use runner::cluster::Plan;
use runner::real::CONTROLLER_PORT;

use crate::serve::network::port::bound;

pub(super) struct Addresses {
    pub(super) listeners: Vec<Listener>,
    /// Bound, so that the system gives their ports to no other socket while nothing listens there.
    reserved: Vec<TcpListener>,
}

#[derive(Clone)]
pub(super) struct Listener {
    pub(super) node: BrokerId,
    pub(super) name: &'static str,
    pub(super) port: u16,
    pub(super) advertised: u16,
    pub(super) simulated: Endpoint,
}

impl Addresses {
    pub(super) const OF_CLIENTS: &str = "PLAINTEXT";
    pub(super) const OF_CONTROLLERS: &str = "CONTROLLER";

    /// The brokers advertise the ports of `gateway`, if it has any.
    pub(super) fn reserve(plans: &[Plan], gateway: &[SocketAddr]) -> io::Result<Addresses> {
        let mut addresses = Addresses { listeners: Vec::new(), reserved: Vec::new() };
        for (index, Plan { name, config, .. }) in plans.iter().enumerate() {
            let node = config.node_id;
            let of_clients = (Addresses::OF_CLIENTS, config.listener.clone(), gateway.get(index));
            let of_controllers = (Addresses::OF_CONTROLLERS, Endpoint::new(name.clone(), CONTROLLER_PORT), None);
            let own = [config.is_broker.then_some(of_clients), config.is_controller().then_some(of_controllers)];
            for (name, simulated, advertised) in own.into_iter().flatten() {
                let advertised = advertised.copied().map_or_else(|| addresses.reserve_port(), Ok)?.port();
                let port = addresses.reserve_port()?.port();
                addresses.listeners.push(Listener { node, name, port, advertised, simulated });
            }
        }
        Ok(addresses)
    }

    /// A socket with `SO_REUSEADDR` can still be bound to it.
    pub(super) fn reserve_port(&mut self) -> io::Result<SocketAddr> {
        let socket = bound((Ipv4Addr::LOCALHOST, 0).into())?;
        let address = socket.local_addr();
        self.reserved.push(socket);
        address
    }

    pub(super) fn of(&self, node: BrokerId) -> impl Iterator<Item = &Listener> {
        self.listeners.iter().filter(move |listener| listener.node == node)
    }

    pub(super) fn controllers(&self) -> impl Iterator<Item = &Listener> {
        self.listeners.iter().filter(|listener| listener.name == Addresses::OF_CONTROLLERS)
    }
}
