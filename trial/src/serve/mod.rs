//! A simulated cluster that real clients talk to: `trial serve`, and the same again without them: `trial replay`.
//!
//! ```text
//!  real client ─TCP─▶ live.rs ──Input──▶ gateway.rs ─simulated connection─▶ broker
//!                     the clock on the wall            one tick of world time after the other
//!              ◀─TCP─ peers.rs ◀─Output─
//!                        │
//!                  recording.rs: what came in, at which tick, and a checksum of what went out
//!                        │
//!                    replay.rs ──Input──▶ gateway.rs: the same ticks, as fast as the world goes
//! ```
//! The world hears of the outside at ticks alone. So whoever gives it the same inputs at the same ticks gives it the same run, to the bit.
//!
//! With `--data`, `kept.rs` sits between the gateway and `live.rs`. It saves the simulated disks to a folder (`folder.rs`, `disks.rs`)
//! before a response leaves, and the next session starts its servers on them (`resume.rs`).

mod connections;
mod control;
mod disks;
mod folder;
mod frame;
mod gateway;
mod live;
mod migration;
mod persistent;
mod port;
mod recording;
mod replay;
mod resume;
mod session;

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use model::Timestamp;
use scenarios::Span;
use serde::{Deserialize, Serialize};
use sim::{Knock, Node};

pub use self::disks::Stored;
pub use self::folder::Folder;
pub use self::live::{Hand, Live, Pace, ServeError, listen, now};
pub use self::migration::Contents;
pub use self::persistent::Kept;
pub use self::recording::{Header, Recorded, RecordingError};
pub use self::replay::{Difference, Replay};
pub use self::session::run;

/// World time between two looks at the outside.
pub(crate) const TICK: Duration = Duration::from_millis(1);

/// Bytes of one connection that are on their way to a client, or from it, and not taken yet. Whoever does not read is waited for.
pub(crate) const WINDOW: usize = 1 << 20;

/// What comes from outside. Connections have numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A client connected to a door: 0 leads to any broker, each other one to the broker of that number.
    Opened {
        connection: u32,
        door: u32,
    },
    Bytes {
        connection: u32,
        bytes: Bytes,
    },
    /// The client says no more, and listens on.
    Finished {
        connection: u32,
    },
    /// The client is gone.
    Gone {
        connection: u32,
    },
    /// The client took so much of what was sent to it.
    Taken {
        connection: u32,
        length: u32,
    },
    /// Somebody asks something of the world itself.
    Asked {
        number: u32,
        command: Command,
    },
}

impl Input {
    /// Ends the run, though nobody asked.
    const STOP: Input = Input::Asked { number: 0, command: Command::Stop };
}

/// What the world answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    Bytes {
        connection: u32,
        bytes: Bytes,
    },
    /// The broker took so much of what the client sent.
    Taken {
        connection: u32,
        length: u32,
    },
    /// The broker says no more.
    Finished {
        connection: u32,
    },
    /// The connection is gone: reset, or refused from the beginning.
    Reset {
        connection: u32,
    },
    /// What a client meets at each door in the next tick.
    Doors(Vec<Knock>),
    /// The answer to a command, as JSON.
    Answered {
        number: u32,
        answer: Result<String, String>,
    },
}

/// What may be asked of the world by hand.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// A fault begins now, in the words of scenario files: `crash leader of orders/0`.
    Fault {
        fault: String,
        lasts: Option<Span>,
    },
    /// Every fault ends.
    Heal,
    Status,
    /// The world stood still, while it was no process. Outside it is this time now.
    GoOn {
        now: Timestamp,
    },
    /// The run ends.
    Stop,
}

/// The outside, as the world sees it.
pub trait Outside: Send {
    /// What has come by this tick. Answers when it is time for it.
    fn until(&mut self, tick: u64) -> Vec<Input>;

    fn send(&mut self, tick: u64, output: Output);

    /// Whether the servers start on the disks of an earlier session.
    fn is_resumed(&self) -> bool {
        false
    }

    /// Called once, before the servers start, to restore their disks.
    fn mount(&mut self, _servers: &[Node]) {}
}

/// By which the outside comes in.
pub struct Gate {
    /// Where clients find each broker, by number.
    pub brokers: Vec<SocketAddr>,
    pub outside: Box<dyn Outside>,
    /// Whether the world is healed and judged in the end, or left as it is.
    pub is_checked: bool,
    /// What the clients take for the time when the run begins.
    pub epoch: Timestamp,
}
