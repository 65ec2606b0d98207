//! The world: a simulated Host on madsim, with our own network, disk and clock. Same binary and seed, same digest.
//!
//! ```text
//!   run(options, |world| …)          a fresh thread, a fresh madsim runtime (tests: run_strict)
//!        │
//!      World ── node(name) ──► Node  start, crash, power_loss, restart, pause, clock
//!        │                       └─► SimHost (host::Host): what server::run and client are given
//!        └───── network() ──► Network  links, partitions, hold
//!   Streams (randomness by label) · Clock (world time) · Digest (every event)
//! ```
//! A process of the user's own code also has a tokio runtime: see [`Guest`]. This crate knows nothing of brokers.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod activity;
pub mod bench;
mod buggify;
mod clock;
mod confined;
pub mod digest;
mod disk;
mod guest;
mod heap;
mod hooks;
mod life;
mod network;
mod node;
mod panics;
mod process;
mod run;
mod seam;
mod stalls;
mod store;
mod streams;
mod tally;
mod tasks;
mod trace;
mod wall_clock;
mod watchdog;
mod world;

#[doc(hidden)]
pub use activity::as_preparation;
pub use clock::{Clock, Sleep};
pub use confined::Confined;
pub use digest::{Digest, NodeIndex, Recording};
pub use disk::{
    DirectoryCopy, DiskChange, DiskExport, DiskImage, DiskState, FileView, Operation, Scope, SimDisk, SimFile,
    Survivors, SyncDelay,
};
pub use guest::clients::ClientObserver;
pub use guest::{Guest, UNSUPPORTED};
pub use heap::{Heaps, count_freed};
pub use hooks::{DurabilityEvent, Step, StepResult};
pub use life::Life;
pub use network::{
    Fault, GIVEN_UP_AFTER, Interceptor, Knock, LinkSettings, Links, Network, Segment, SimConnection, SimListener,
    SimReader, SimWriter, Transfer, WINDOW, Wiretap,
};
pub use node::Node;
pub use panics::{PANICKED, message as panic_message};
pub use process::SimHost;
pub use run::{Failure, Observer, Options, Outcome, Reason, run, run_strict};
pub use seam::DiskSeam;
pub use store::StoreTrouble;
pub use streams::{Randomness, Stream, Streams, reseed};
pub use tally::Tally;
pub use tasks::ProcessId;
pub use wall_clock::WORLD_EPOCH;
pub use world::World;
