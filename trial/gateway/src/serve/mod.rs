//! A simulated cluster for external clients (`trial serve`), and the replay of such a session (`trial replay`).
//!
//! ```text
//!  client ─TCP─▶ sockets, frontend ─▶ live ──Input──▶ gateway ─simulated connection─▶ broker
//!                                      │  ◀─Output──     ▲
//!                                      ▼                 │ Input
//!                                  recording ───────▶ replay
//! ```
//! The simulation takes external input only at ticks, which the `frontend` paces by real time, or the caller by the
//! application's simulated clock. So the same inputs at the same ticks reproduce the run exactly. `session` runs the
//! scenario and executes commands: `runner::aimed` parses a fault, and the `injector` begins it, or arms it on the
//! `wire`. Each `proxy` of the gateway shows its frames to the tap of the crate `audit`, which judges the application
//! by them and by the `final_read`.
//!
//! A `plan` with a test adds the `director`, with its `feed`, and its scheduled and generated faults. `served` runs all
//! of this in a thread of the caller.
//!
//! The application's sources, sinks and dependencies are its `edges`. Their bytes pass the gateway too.
//!
//! The `terminator` handles TLS and SASL on the real side of a connection; `access` has the simulated side's users.
//!
//! With `--data`, `persistent` sits between the gateway and `live`. It saves the simulated disks (`folder`, `disks`)
//! before a response leaves, and the next session starts its servers on them (`resume`).
//!
//! | folder | modules |
//! |---|---|
//! | `network` | `sockets`, `port`, `connections`, `frontend`, `live`, `terminator`, `secure` |
//! | `traffic` | `gateway`, `proxy`, `wire`, `access` |
//! | `faults` | `injector`, `suspend` |
//! | `recording` | `replay`, `frame` |
//! | `stored` | `persistent`, `folder`, `disks`, `registry`, `resume`, `migration` |

mod control;
mod director;
pub(crate) mod edges;
mod faults;
mod feed;
pub(crate) mod network;
mod plan;
mod recording;
mod roles;
mod served;
mod session;
mod stored;
mod traffic;

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use model::Timestamp;
use scenarios::Span;
use serde::{Deserialize, Serialize};

pub use security::Protocol;
pub use security::jwt::{Keys, ScopeRules};
pub use sim::{Knock, Node};

#[doc(hidden)]
pub use self::edges::Order;
pub use self::feed::contents::FeedContents;
pub(crate) use self::feed::contents::{Source, TRIED};
pub use self::network::frontend::Pace;
pub(crate) use self::network::frontend::{Frontend, Turn};
pub use self::network::live::{Hand, Live, ServeError, listen, now};
pub use self::network::secure::Security;
pub use self::network::sockets::Processes;
pub use self::network::terminator::Terminator;
pub use self::plan::{FaultProfile, Feed, Plan, ScheduledFault, Signal, TestPlan};
pub(crate) use self::recording::INTERRUPTED;
pub use self::recording::replay::{Difference, Replay};
pub use self::recording::{Header, Recorded, RecordingError};
pub use self::served::{Served, with_cluster, with_recorded_cluster};
pub(crate) use self::served::{Site, Venue};
pub use self::session::{Judged, run_session};
pub use self::stored::disks::Stored;
pub use self::stored::folder::Folder;
pub use self::stored::migration::Contents;
pub use self::stored::persistent::Kept;
pub use crate::released::serve::*;

/// Simulated time between two polls for external input.
pub(crate) const TICK: Duration = Duration::from_millis(1);

/// Bytes that may be in flight on one connection in each direction, before the sender has to wait.
pub(crate) const WINDOW: usize = 1 << 20;

/// In a test, only these low bits of a connection's number count the connections. The others are the number of the
/// process that opened it.
pub(crate) const SERIAL_BITS: u32 = 20;

/// External input. Connections are numbered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A client connected to a port: `door` 0 leads to any broker, any other to the broker with that id.
    Opened { connection: u32, door: u32 },
    /// Data received from a client.
    Bytes { connection: u32, bytes: Bytes },
    /// The client says no more, and listens on.
    Finished { connection: u32 },
    /// The client is gone.
    Gone { connection: u32 },
    /// The client took so much of what was sent to it.
    Taken { connection: u32, length: u32 },
    /// A command for the simulation.
    Asked { number: u32, command: Command },
}

impl Input {
    /// Ends the run without a request from a user.
    const STOP: Input = Input::Asked { number: 0, command: Command::Stop };
}

/// What the simulation sends to the outside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Data to write to a client.
    Bytes { connection: u32, bytes: Bytes },
    /// The broker took so much of what the client sent.
    Taken { connection: u32, length: u32 },
    /// The broker says no more.
    Finished { connection: u32 },
    /// The connection is gone: reset, or refused from the beginning.
    Reset { connection: u32 },
    /// How each port responds to a connection attempt during the next tick.
    Doors(Vec<Knock>),
    /// The answer to a command, as JSON.
    Answered { number: u32, answer: Result<String, String> },
}

/// A command for a running simulation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// A fault begins now, in the words of scenario files: `crash leader of orders/0`.
    Fault { fault: String, lasts: Option<Span> },
    /// Every fault ends.
    Heal,
    /// Requests the cluster's current state.
    Status,
    /// The session resumes after a pause. `now` is the current real time.
    GoOn { now: Timestamp },
    /// The run ends.
    Stop,
}

/// The source of external input: real sockets, or a recording.
pub trait Outside: Send {
    /// The input that has arrived by this tick. Blocks until the tick is due.
    fn until(&mut self, tick: u64) -> Vec<Input>;

    /// Delivers output that the simulation produced at `tick`.
    fn send(&mut self, tick: u64, output: Output);

    /// Called once, before the first tick, with the date of the cluster.
    fn begin(&mut self, _now: Timestamp) {}

    /// Only a session with a [`TestPlan`] needs to act on these.
    fn signal(&mut self, _signal: Signal) {}

    /// The same for what the sources, sinks and dependencies of a test need.
    #[doc(hidden)]
    fn order(&mut self, _order: Order) {}

    /// The registry has changed. A cluster that is kept saves it, before the response is sent.
    #[doc(hidden)]
    fn keep_registry(&mut self, _registry: &schemas::Registry) {}

    /// Whether the servers start on the disks of an earlier session.
    fn is_resumed(&self) -> bool {
        false
    }

    /// Called once, before the servers start, to restore their disks.
    fn mount(&mut self, _servers: &[Node]) {}
}

/// Connects a run to external clients.
pub struct Gate {
    /// Where clients find each broker, by number.
    pub brokers: Vec<SocketAddr>,
    /// The source of input and destination of output: live clients or a replay.
    pub outside: Box<dyn Outside>,
    /// Whether the faults are healed and the recovery is checked at the end.
    pub is_checked: bool,
    /// The real time at the start of the run.
    pub epoch: Timestamp,
}
