//! What a broker may ask of the machine: network, disk, clock, tasks, entropy. The only door to the world.
//!
//! ```text
//!            server::run(config, host)
//!                     │
//!        ┌────────────┴────────────┐
//!   real::RealHost            sim::SimHost
//!   tokio, files              madsim, our own network, disk and clock
//! ```
//! Nothing else under `broker/` reaches the world (clippy's disallowed lists). If the simulation needs a behaviour, it goes
//! into its Host, never into a second server.
//!
//! Reads and writes of files are what the page cache makes of them: immediate, and so synchronous here; a caller can never be
//! cancelled half way through one. Only `sync` waits for the device, and only `sync` makes anything outlive a loss of power. What is not
//! immediate on a real machine, as to open a thousand logs, runs by [`on_disk`], on threads that serve nobody.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod disk;
mod file_range;
mod network;
pub mod real;
mod task;
mod tls;
mod usage;

pub use disk::{Disk, File, OpenFiles, Space, TooManyFiles};
pub use file_range::FileRange;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use model::{Endpoint, Event, PartitionId, Planted, StateFields, Time, Timestamp, TlsSettings};
pub use network::{Connection, Listener, Reader, Writer};
pub use task::{Elapsed, Task, on_disk, spawn, timeout};
pub use tls::{EMPTY_TRUST_STORE, Handshake, Tls, TlsStream};
pub use usage::Usage;

#[doc(hidden)]
pub use model::reached;

const NO_TLS: &str = "this host has no TLS: use PLAINTEXT or SASL_PLAINTEXT";

/// True if this place is to do now what it may do and hardly ever does: one time in four unless it says otherwise, in a trial, and
/// never in production. The name says what is done, as a sentence in the past tense; it is a point of coverage too.
#[macro_export]
macro_rules! buggify {
    ($host:expr, $name:literal) => {
        $crate::buggify!($host, $name, 0.25)
    };
    ($host:expr, $name:literal, $chance:literal) => {{
        let fires = $crate::Host::buggify(&$host, $name, $chance);
        if fires {
            $crate::reached!($name);
        }
        fires
    }};
}

/// One machine, or one node of a simulated world. Cheap to clone.
pub trait Host: Clone + Send + Sync + 'static {
    type Disk: Disk;
    type Listener: Listener<Connection = Self::Connection>;
    type Connection: Connection;

    fn disk(&self) -> &Self::Disk;

    /// Binds `endpoint`; port 0 takes a free one.
    ///
    /// # Errors
    /// `AddrInUse` if somebody listens there; `AddrNotAvailable` if the address is not this machine's.
    fn listen(&self, endpoint: &Endpoint) -> impl Future<Output = std::io::Result<Self::Listener>> + Send;

    /// Connects to `endpoint`. Never answers while the other side is unreachable: wrap it in [`timeout`].
    ///
    /// # Errors
    /// `ConnectionRefused` if the machine is there and nobody listens; `NotFound` if the name is unknown.
    fn connect(&self, endpoint: &Endpoint) -> impl Future<Output = std::io::Result<Self::Connection>> + Send;

    /// Reads the stores of `settings`, for [`Connection::accept_tls`] and [`Connection::connect_tls`].
    ///
    /// # Errors
    /// One sentence with the file and the remedy.
    fn load_tls(&self, _settings: &TlsSettings) -> Result<Arc<dyn Tls>, String> {
        Err(NO_TLS.into())
    }

    /// Reads a small file that the configuration names, wherever it is: a key store, a JWKS or a token.
    ///
    /// # Errors
    /// `Unsupported` if the host has no files outside its disk.
    fn read_file(&self, _path: &str) -> std::io::Result<Vec<u8>> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    /// Monotonic time.
    fn now(&self) -> Time;

    /// Wall-clock time: may be wrong, and may jump.
    fn wall_clock(&self) -> Timestamp;

    /// Waits until `deadline`, or a little longer.
    fn sleep_until(&self, deadline: Time) -> impl Future<Output = ()> + Send;

    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send {
        self.sleep_until(self.now() + duration)
    }

    /// Runs `future` beside its caller until it ends or this node dies. See [`spawn`] for one that its owner can end.
    fn spawn_detached(&self, future: impl Future<Output = ()> + Send + 'static);

    /// The same, where `future` may keep a thread waiting for the disk of `path`: none that serves. For whatever opens, makes or removes
    /// files by the number, or reads what is not in memory. See [`on_disk`] for its result.
    fn spawn_on_disk(&self, path: &str, future: impl Future<Output = ()> + Send + 'static);

    /// 64 random bits: the only source of chance.
    fn entropy(&self) -> u64;

    /// Tells what became true. In production it feeds metrics and `tracing`; in a trial the promises.
    fn witness(&self, event: Event);

    /// Whether to do, at this place and time, what a broker may do and hardly ever does. Never on a real host; in a trial as
    /// likely as `chance`, if the site is in use in this run at all. Asked through [`buggify!`].
    fn buggify(&self, site: &'static str, chance: f64) -> bool;

    /// Offers the state of the coordinator of `partition` to `trial inspect`. A real host never calls `state`.
    fn publish_state(&self, _partition: PartitionId, _state: &dyn Fn() -> StateFields) {}

    /// What this process takes of the machine; none where nobody can tell, as in a trial.
    fn usage(&self) -> Option<Usage> {
        None
    }

    /// Returns memory that the allocator keeps after it was freed to the operating system. May take milliseconds.
    fn release_free_memory(&self) {}

    /// Changes what the process logs. `directives` are like those of `RUST_LOG`, and replace those of the last call. A
    /// simulated node has no log of its own.
    fn set_log_filter(&self, _directives: &str) {}

    /// The bugs planted here: [`Planted::NONE`] on every real host.
    fn planted(&self) -> Planted;
}
