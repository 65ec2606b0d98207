//! The edges of an application that are not Kafka: its sources, its sinks and its dependencies.
//!
//! ```text
//! application ──▶ door ──▶ calls ──▶ a dependency, or the `http` server of a `sink` or the `registry`
//! feed ──▶ source ──▶ the application's port, or a command that inserts rows
//! ```
//! Their bytes pass through the simulation as those of Kafka clients do, each connection in a `pipe`. So the same
//! faults can wait for them, and a recording replays them. The simulation gives the outside an [`Order`] for what it
//! cannot do itself, and gets a [`Notice`] back.

mod calls;
mod http;
mod pipe;
pub(crate) mod registry;
mod sink;
pub(super) mod source;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use audit::{Medium, Origin, Traffic};
use bytes::Bytes;
use host::Host;
use model::Time;
use model::sorted::{SortedMap, SortedSet};
use runner::aimed::words::{Action, Moment};
use serde::{Deserialize, Serialize};
use sim::{Knock, SimHost};
use tokio::sync::oneshot;

use self::calls::{Far, Proxy};
use self::pipe::{Piece, Pipe, Pipes};
pub(crate) use self::sink::HttpSink;
use self::sink::Sink;
use super::traffic::gateway::Link;
use super::traffic::wire::Wire;
use super::{Input, SERIAL_BITS};

/// The connections that the simulation opens have the highest number of a process.
pub(super) const DIALED: u32 = u32::MAX << SERIAL_BITS;
/// The bytes of this connection are one [`Notice`] each, as JSON.
const NOTICES: u32 = u32::MAX;

/// A source, a sink or a dependency, as a recording keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Edge {
    pub(crate) name: String,
    pub(crate) role: Role,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Role {
    Dependency {
        restarts: bool,
        has_faults: bool,
    },
    HttpSink(HttpSink),
    Table,
    /// `ports` is the number of addresses that take turns.
    HttpSource {
        method: String,
        path: String,
        ports: u32,
    },
    Inserts,
    Registry,
}

/// What the simulation asks of the outside, besides [`Output`](super::Output) and [`Signal`](super::Signal).
#[doc(hidden)]
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Order {
    /// The result is [`Input::Opened`] or [`Input::Gone`].
    Dial(Dial),
    /// From now on the tracer refuses the connections to these dependencies.
    Refuse(BTreeSet<String>),
    /// Each table gives a [`Notice::Rows`].
    ReadTables,
    /// The result is a [`Notice::Inserted`].
    Insert { source: String, lines: Bytes },
    /// Stops the dependency, and starts it again after this time.
    Restart { dependency: String, down: Duration },
}

/// Open a connection with this number to one of the addresses of an edge.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Dial {
    pub(crate) connection: u32,
    pub(crate) edge: String,
    pub(crate) address: usize,
}

/// What the outside tells the simulation about the edges.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Notice {
    /// The tracer has diverted a connection: `near` leads to the application, and `far` to the dependency.
    Connected {
        dependency: String,
        near: u32,
        far: u32,
    },
    /// What the command of a table has printed, or why it has failed. The last comes when the application has stopped.
    Rows {
        sink: String,
        is_last: bool,
        text: Result<String, String>,
    },
    Inserted {
        source: String,
        result: Result<(), String>,
    },
}

/// What the tasks of the edges share.
#[derive(Default)]
pub(crate) struct State {
    pipes: Pipes,
    dialed: u32,
    /// The connections of the application, with their dependencies.
    connections: SortedMap<u32, Arc<str>>,
    /// Until when each dependency is down, and the status that it responds with, unless it refuses connections.
    outages: SortedMap<String, (Time, Option<u16>)>,
    /// The dependencies that the outside was last told to refuse.
    refused: BTreeSet<String>,
    /// The `Idempotency-Key` of each request that an HTTP sink has counted.
    idempotency_keys: SortedSet<(Arc<str>, Bytes)>,
    inserts: SortedMap<String, oneshot::Sender<Result<(), String>>>,
    pub(crate) registry: schemas::Registry,
    /// The calls that a fault is holding.
    pub(crate) held_calls: usize,
    /// How many tables have yet to be read for the last [`Order::ReadTables`].
    pub(crate) unread_tables: usize,
    /// The sources whose feeds wait for the application to listen.
    pub(crate) unreachable: SortedSet<String>,
}

#[derive(Clone)]
pub(crate) struct Edges {
    all: Arc<Vec<Edge>>,
    /// The number of the door of the first edge that has one.
    first_door: u32,
    link: Link,
    wire: Wire,
}

impl Edge {
    /// Whether the application connects to a port of the gateway for it.
    pub(crate) fn has_door(&self) -> bool {
        matches!(self.role, Role::Dependency { .. } | Role::HttpSink { .. } | Role::Registry)
    }

    pub(crate) fn is_source(&self) -> bool {
        matches!(self.role, Role::HttpSource { .. } | Role::Inserts)
    }

    /// Whether `--feed`, `--expect` and `--compare` take its name for it, and not for a topic.
    pub(crate) fn has_records(&self) -> bool {
        !matches!(self.role, Role::Dependency { .. } | Role::Registry)
    }

    /// Whether it is a source, and such a fault can wait for its response. The feed's requests are never disturbed.
    pub(crate) fn can_trigger(&self, moment: Moment, action: &Action) -> bool {
        matches!(self.role, Role::HttpSource { .. })
            && moment == Moment::Response
            && !matches!(action, Action::Intercept(_))
    }

    pub(crate) fn declare(&self, traffic: &mut Traffic) {
        match self.role {
            Role::Dependency { .. } | Role::Registry => {}
            Role::HttpSink { .. } => traffic.external.add_sink(&self.name, Medium::Requests),
            Role::Table => traffic.external.add_sink(&self.name, Medium::Rows),
            Role::HttpSource { .. } => traffic.external.add_source(&self.name, Medium::Requests),
            Role::Inserts => traffic.external.add_source(&self.name, Medium::Rows),
        }
    }
}

impl From<Notice> for Input {
    fn from(notice: Notice) -> Input {
        Input::Bytes { connection: NOTICES, bytes: serde_json::to_vec(&notice).unwrap_or_default().into() }
    }
}

impl State {
    /// The dependency is down until this time. Without a status, it also loses its connections.
    pub(crate) fn begin_outage(&mut self, dependency: &str, end: Time, status: Option<u16>) {
        self.outages.insert(dependency.into(), (end, status));
        if status.is_none() {
            self.cut(dependency);
        }
    }

    pub(crate) fn end_outages(&mut self) {
        self.outages.clear();
    }

    /// Resets the application's connections to this dependency.
    pub(crate) fn cut(&self, dependency: &str) {
        let own = self.connections.iter().filter(|(_, name)| ***name == *dependency);
        own.for_each(|(connection, _)| self.pipes.give(*connection, Piece::Cut));
    }

    /// The same for all that have no call in progress, except those to the dependencies that are to be spared.
    pub(crate) fn cut_idle(&self, is_spared: impl Fn(&str) -> bool) {
        let others = self.connections.iter().filter(|(_, name)| !is_spared(name));
        others.for_each(|(connection, _)| self.pipes.give(*connection, Piece::CutIfIdle));
    }

    /// None unless the dependency is down.
    fn outage(&self, dependency: &str, now: Time) -> Option<Option<u16>> {
        self.outages.get(dependency).filter(|(end, _)| now < *end).map(|(_, status)| *status)
    }
}

impl Edges {
    pub(crate) fn new(all: &[Edge], brokers: usize, link: Link, wire: Wire) -> Edges {
        Edges { all: Arc::new(all.to_vec()), first_door: brokers as u32 + 1, link, wire }
    }

    /// How each of their ports responds now. Tells the tracer too.
    pub(crate) fn doors(&self, now: Time) -> Vec<Knock> {
        let state = &mut self.wire.lock().edges;
        let refused = state.outages.keys().filter(|name| state.outage(name, now) == Some(None));
        let refused: BTreeSet<String> = refused.cloned().collect();
        if refused != state.refused {
            state.refused.clone_from(&refused);
            self.link.order(Order::Refuse(refused.clone()));
        }
        let knock = |edge: &Edge| if refused.contains(&edge.name) { Knock::NobodyListens } else { Knock::Listening };
        self.all.iter().filter(|edge| edge.has_door()).map(knock).collect()
    }

    /// Returns the input unless it concerns an edge.
    pub(crate) fn take(&self, host: &SimHost, input: Input) -> Option<Input> {
        match input {
            Input::Bytes { connection: NOTICES, bytes } => {
                serde_json::from_slice(&bytes).into_iter().for_each(|notice| self.hear(host, notice));
            }
            Input::Opened { connection, door } if self.first_door <= door => {
                let edge = self.all.iter().filter(|edge| edge.has_door()).nth((door - self.first_door) as usize)?;
                let far = match &edge.role {
                    Role::HttpSink(settings) => Far::local(Sink::new(host, &self.wire, &edge.name, settings)),
                    Role::Registry => {
                        Far::local(registry::Registry { link: self.link.clone(), wire: self.wire.clone() })
                    }
                    _ => Far::Remote(self.dial(&edge.name, 0)),
                };
                self.carry(host, &edge.name, connection, far);
            }
            Input::Opened { connection: connection @ DIALED.., .. } => {
                self.wire.lock().edges.pipes.give(connection, Piece::Opened)
            }
            input => return self.wire.lock().edges.pipes.route(input),
        }
        None
    }

    fn hear(&self, host: &SimHost, notice: Notice) {
        match notice {
            Notice::Connected { dependency, near, far } => {
                let far = self.pipe(far);
                self.wire.lock().edges.pipes.give(far.connection, Piece::Opened);
                self.carry(host, &dependency, near, Far::Remote(far));
            }
            Notice::Rows { sink, is_last, text } => {
                sink::note_rows(&self.wire, &sink, is_last, text, host.world_time())
            }
            Notice::Inserted { source, result } => {
                let _the_feed_has_ended = self.wire.lock().edges.inserts.remove(&source).map(|done| done.send(result));
            }
        }
    }

    fn carry(&self, host: &SimHost, dependency: &str, connection: u32, far: Far) {
        let (dependency, near) = (Arc::<str>::from(dependency), self.pipe(connection));
        self.wire.lock().edges.connections.insert(connection, dependency.clone());
        let origin = Origin { connection, process: connection >> SERIAL_BITS, broker: 1 };
        host.spawn_detached(Proxy::new(host.clone(), self.wire.clone(), (dependency, origin), near, far).run());
    }

    fn pipe(&self, connection: u32) -> Pipe {
        Pipe::new(connection, self.link.clone(), self.wire.clone())
    }

    /// Its first piece says whether it was opened.
    fn dial(&self, edge: &str, address: usize) -> Pipe {
        let connection = {
            let dialed = &mut self.wire.lock().edges.dialed;
            *dialed = (*dialed + 1) % (NOTICES - DIALED);
            DIALED + *dialed
        };
        self.link.order(Order::Dial(Dial { connection, edge: edge.into(), address }));
        self.pipe(connection)
    }
}
