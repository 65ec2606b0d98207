//! The node that proxies each external connection over a simulated one, which is subject to network faults.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::try_join;
use host::{Connection as _, Host, Reader as _, Task, Writer as _, timeout};
use model::Endpoint;
use parking_lot::Mutex;
use sim::{Knock, Network, SimHost};
use tokio::sync::{Semaphore, mpsc};

use super::{Command, Gate, Input, Output, Outside, TICK, WINDOW, resume};
use crate::nodes::{ClientStatus, Nodes, Role};

const NODE: &str = "gateway";

/// How long the door to any broker waits for one before it tries the next.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Bytes that go out at once.
const CHUNK_BYTES: usize = 64 << 10;

/// What is asked of the world by hand, and how it answers.
pub(super) struct Commands {
    asked: mpsc::UnboundedReceiver<(u32, Command)>,
    link: Link,
}

impl Commands {
    /// The next one; never, if nobody can ask any more.
    pub(super) async fn next(&mut self) -> (u32, Command) {
        match self.asked.recv().await {
            Some(asked) => asked,
            None => std::future::pending().await,
        }
    }

    pub(super) fn answer(&self, number: u32, answer: Result<String, String>) {
        self.link.send(Output::Answered { number, answer });
    }
}

#[derive(Clone)]
struct Link(Arc<Shared>);

struct Shared {
    outside: Mutex<Box<dyn Outside>>,
    tick: AtomicU64,
}

impl Link {
    fn next(&self) -> Vec<Input> {
        let tick = self.0.tick.fetch_add(1, Ordering::Relaxed) + 1;
        self.0.outside.lock().until(tick)
    }

    fn send(&self, output: Output) {
        self.0.outside.lock().send(self.0.tick.load(Ordering::Relaxed), output);
    }
}

/// A connection from outside, on its way to a broker.
struct Proxied {
    /// None once the client says no more.
    inwards: Option<mpsc::UnboundedSender<Bytes>>,
    window: Arc<Semaphore>,
    _task: Task,
}

/// Opens the gate. `brokers` are where each broker listens for whom comes through it.
pub(super) fn open(nodes: &mut Nodes, brokers: Vec<Endpoint>, gate: Gate) -> Commands {
    let resumed = gate.outside.is_resumed().then(|| (nodes.world.clone(), gate.epoch));
    let link = Link(Arc::new(Shared { outside: Mutex::new(gate.outside), tick: AtomicU64::new(0) }));
    let (commands, asked) = mpsc::unbounded_channel();
    let (own, brokers, network) = (link.clone(), Arc::new(brokers), nodes.world.network().clone());
    nodes.start_client(Role::Gateway, NODE, ClientStatus::default(), move |host| {
        let (link, brokers, commands, network) = (own.clone(), brokers.clone(), commands.clone(), network.clone());
        let resumed = resumed.clone();
        async move {
            if let Some((world, epoch)) = resumed {
                resume::wait_for_recovery(&host, &brokers).await;
                // Recovery takes seconds of simulated time and almost no real time.
                world.set_time(epoch);
            }
            forward_inputs(&host, &network, &brokers, &link, &commands).await;
            Ok(())
        }
    });
    Commands { asked, link }
}

async fn forward_inputs(
    host: &SimHost,
    network: &Network,
    brokers: &Arc<Vec<Endpoint>>,
    link: &Link,
    commands: &mpsc::UnboundedSender<(u32, Command)>,
) {
    let mut proxied: BTreeMap<u32, Proxied> = BTreeMap::new();
    let mut next = host.now();
    loop {
        next = next + TICK;
        host.sleep_until(next).await;
        link.send(Output::Doors(doors(network, brokers)));
        for input in link.next() {
            match input {
                Input::Opened { connection, door } => {
                    let (inwards, bytes) = mpsc::unbounded_channel();
                    let window = Arc::new(Semaphore::new(WINDOW));
                    let (own, link, brokers) = (host.clone(), link.clone(), brokers.clone());
                    let outwards = window.clone();
                    let task = host::spawn(host, async move {
                        let to_client = ToClient { connection, link, window: outwards };
                        if proxy(&own, &brokers, door, bytes, &to_client).await.is_err() {
                            to_client.link.send(Output::Reset { connection });
                        }
                    });
                    proxied.insert(connection, Proxied { inwards: Some(inwards), window, _task: task });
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
                }
                Input::Gone { connection } => _ = proxied.remove(&connection),
                Input::Taken { connection, length } => {
                    if let Some(proxied) = proxied.get(&connection) {
                        proxied.window.add_permits(length as usize);
                    }
                }
                Input::Asked { number, command } => {
                    let _the_run_is_over = commands.send((number, command));
                }
            }
        }
    }
}

/// What a client would meet at each door. The first is open while any other is.
fn doors(network: &Network, brokers: &[Endpoint]) -> Vec<Knock> {
    let each = brokers.iter().map(|broker| network.foresee(NODE, broker));
    let mut doors: Vec<Knock> = std::iter::once(Knock::NobodyListens).chain(each).collect();
    doors[0] = [Knock::Listening, Knock::Silence].into_iter().find(|knock| doors.contains(knock)).unwrap_or(doors[0]);
    doors
}

/// Where what a broker sends goes.
struct ToClient {
    connection: u32,
    link: Link,
    /// What the client may still be sent before it has read the rest.
    window: Arc<Semaphore>,
}

/// Carries a connection to its end.
async fn proxy(
    host: &SimHost,
    brokers: &[Endpoint],
    door: u32,
    mut bytes: mpsc::UnboundedReceiver<Bytes>,
    to_client: &ToClient,
) -> std::io::Result<()> {
    let ToClient { connection, link, window } = to_client;
    let connection = *connection;
    let (mut reader, mut writer) = connect(host, brokers, door, connection).await?.split();
    let inwards = async {
        while let Some(bytes) = bytes.recv().await {
            let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            writer.write(&[bytes]).await?;
            link.send(Output::Taken { connection, length });
        }
        writer.shutdown().await
    };
    let outwards = async {
        let mut buffer = BytesMut::new();
        while reader.read(&mut buffer).await? != 0 {
            while !buffer.is_empty() {
                let bytes = buffer.split_to(buffer.len().min(CHUNK_BYTES)).freeze();
                match window.acquire_many(u32::try_from(bytes.len()).unwrap_or(u32::MAX)).await {
                    Ok(taken) => taken.forget(),
                    Err(_closed) => return Ok(()),
                }
                link.send(Output::Bytes { connection, bytes });
            }
        }
        link.send(Output::Finished { connection });
        Ok(())
    };
    try_join(inwards, outwards).await.map(|_| ())
}

/// By door 0 to any broker that answers, beginning with another one each time.
async fn connect(
    host: &SimHost,
    brokers: &[Endpoint],
    door: u32,
    connection: u32,
) -> std::io::Result<<SimHost as Host>::Connection> {
    let Some(door) = (door as usize).checked_sub(1) else {
        for place in 0..brokers.len() {
            let broker = &brokers[(connection as usize + place) % brokers.len()];
            if let Ok(Ok(connection)) = timeout(host, CONNECT_TIMEOUT, host.connect(broker)).await {
                return Ok(connection);
            }
        }
        return Err(std::io::ErrorKind::ConnectionRefused.into());
    };
    match brokers.get(door) {
        Some(broker) => host.connect(broker).await,
        None => Err(std::io::ErrorKind::ConnectionRefused.into()),
    }
}
