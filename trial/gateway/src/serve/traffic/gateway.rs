//! The node that proxies each external connection over a simulated one, which is subject to network faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use audit::Origin;
use bytes::Bytes;
use host::{Host, Task};
use model::sorted::SortedMap;
use model::{Endpoint, Timestamp};
use parking_lot::Mutex;
use sim::{Knock, Network, SimHost, World};
use tokio::sync::{Semaphore, mpsc};

use super::proxy::Proxy;
use super::wire::{Event, Wire};
use crate::serve::edges::Edges;
use crate::serve::stored::resume;
use crate::serve::{Gate, Input, Order, Output, Outside, Plan, SERIAL_BITS, Signal, TICK, WINDOW};
use runner::nodes::{ClientStatus, Nodes, Role};

const NODE: &str = "gateway";

/// The simulation's end of the [`Outside`].
#[derive(Clone)]
pub(crate) struct Link(Arc<Shared>);

struct Shared {
    outside: Mutex<Box<dyn Outside>>,
    tick: AtomicU64,
    /// The cluster's date when the simulation began, plus what has been skipped.
    epoch: Mutex<Timestamp>,
}

impl Link {
    fn next(&self) -> Vec<Input> {
        let tick = self.0.tick.fetch_add(1, Ordering::Relaxed) + 1;
        self.0.outside.lock().until(tick)
    }

    pub(crate) fn send(&self, output: Output) {
        self.0.outside.lock().send(self.0.tick.load(Ordering::Relaxed), output);
    }

    /// Moves the date of the whole cluster forward.
    pub(crate) fn skip(&self, world: &World, time: Duration) {
        let epoch = &mut *self.0.epoch.lock();
        epoch.0 = epoch.0.saturating_add(time.as_millis().try_into().unwrap_or(i64::MAX));
        world.set_time(Timestamp(epoch.0.saturating_add((world.now().0 / 1_000_000) as i64)));
    }

    pub(crate) fn order(&self, order: Order) {
        self.0.outside.lock().order(order);
    }

    pub(crate) fn keep_registry(&self, registry: &schemas::Registry) {
        self.0.outside.lock().keep_registry(registry);
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.0.outside.lock().signal(signal);
    }
}

#[derive(Clone)]
struct Gateway {
    network: Network,
    /// Where each broker listens for external clients.
    brokers: Arc<Vec<Endpoint>>,
    link: Link,
    wire: Wire,
    edges: Edges,
    /// The numbers of connections say which process of the application opened them.
    has_processes: bool,
}

/// A connection from outside, on its way to a broker.
struct Proxied {
    /// None once the client says no more.
    inwards: Option<mpsc::UnboundedSender<Bytes>>,
    window: Arc<Semaphore>,
    _task: Task,
}

/// Starts the gateway's node.
pub(crate) fn open(nodes: &mut Nodes, brokers: Vec<Endpoint>, gate: Gate, wire: Wire, plan: &Plan) -> (Link, Edges) {
    let resumed = gate.outside.is_resumed().then(|| (nodes.world.clone(), gate.epoch));
    let link = Link(Arc::new(Shared {
        outside: Mutex::new(gate.outside),
        tick: AtomicU64::new(0),
        epoch: Mutex::new(gate.epoch),
    }));
    let (network, has_processes) = (nodes.world.network().clone(), plan.test.is_some());
    let edges = Edges::new(&plan.edges, brokers.len(), link.clone(), wire.clone());
    let brokers = Arc::new(brokers);
    let gateway = Gateway { network, brokers, link: link.clone(), wire, edges: edges.clone(), has_processes };
    nodes.start_client(Role::Gateway, NODE, ClientStatus::default(), move |host| {
        let (gateway, resumed) = (gateway.clone(), resumed.clone());
        async move {
            if let Some((world, epoch)) = resumed {
                resume::wait_for_recovery(&host, &gateway.brokers).await;
                // Recovery takes seconds of simulated time and almost no real time.
                world.set_time(epoch);
            }
            gateway.forward_inputs(&host).await;
            Ok(())
        }
    });
    (link, edges)
}

impl Gateway {
    async fn forward_inputs(&self, host: &SimHost) {
        let mut proxied: SortedMap<u32, Proxied> = SortedMap::new();
        let mut next = host.now();
        self.link.0.outside.lock().begin(host.wall_clock());
        loop {
            next = next + TICK;
            host.sleep_until(next).await;
            self.link.send(Output::Doors([self.doors(), self.edges.doors(host.world_time())].concat()));
            for input in self.link.next().into_iter().filter_map(|input| self.edges.take(host, input)) {
                match input {
                    Input::Opened { connection, door } => {
                        _ = proxied.insert(connection, self.proxy(host, connection, door))
                    }
                    Input::Bytes { connection, bytes } => {
                        if let Some(Proxied { inwards: Some(inwards), .. }) = proxied.get(&connection) {
                            // The broker may have hung up meanwhile.
                            let _ended = inwards.send(bytes);
                        }
                    }
                    Input::Finished { connection } => {
                        if let Some(proxied) = proxied.get_mut(&connection) {
                            proxied.inwards = None;
                        }
                        // A Kafka client that shuts down its side reads no further response.
                        self.wire.lock().tap.closed(connection, host.world_time());
                    }
                    Input::Gone { connection } => {
                        proxied.remove(&connection);
                        self.wire.lock().tap.closed(connection, host.world_time());
                    }
                    Input::Taken { connection, length } => {
                        if let Some(proxied) = proxied.get(&connection) {
                            proxied.window.add_permits(length as usize);
                        }
                    }
                    Input::Asked { number, command } => {
                        let _the_run_is_over = self.wire.events.send(Event::Command(number, command));
                    }
                }
            }
        }
    }

    fn proxy(&self, host: &SimHost, connection: u32, broker: u32) -> Proxied {
        let (inwards, input) = mpsc::unbounded_channel();
        let window = Arc::new(Semaphore::new(WINDOW));
        let origin =
            Origin { connection, process: if self.has_processes { connection >> SERIAL_BITS } else { 0 }, broker };
        let proxy = Proxy {
            host: host.clone(),
            link: self.link.clone(),
            wire: self.wire.clone(),
            origin,
            window: window.clone(),
        };
        let brokers = self.brokers.clone();
        Proxied {
            inwards: Some(inwards),
            window,
            _task: host::spawn(host, async move { proxy.run(&brokers, input).await }),
        }
    }

    /// What a client would meet at each port. The bootstrap port is open while any other is.
    fn doors(&self) -> Vec<Knock> {
        let each = self.brokers.iter().map(|broker| self.network.foresee(NODE, broker));
        let mut doors: Vec<Knock> = std::iter::once(Knock::NobodyListens).chain(each).collect();
        doors[0] =
            [Knock::Listening, Knock::Silence].into_iter().find(|knock| doors.contains(knock)).unwrap_or(doors[0]);
        doors
    }
}
