//! The broker's only interface to the machine: network, disk, clock, tasks and entropy.
//!
//! ```text
//!            server::run(config, host)
//!                     │
//!        ┌────────────┴────────────┐
//!   real::RealHost            sim::SimHost
//!   tokio, files              madsim, our own network, disk and clock
//! ```
//! Nothing else under `broker/` accesses these directly (clippy's disallowed lists). If the simulation needs a
//! behaviour, it goes into its Host, never into a second server.
//!
//! File reads and writes go to the page cache, so they are synchronous and cannot be cancelled halfway. Only `sync`
//! waits for the device and makes data durable. Slow work, such as opening a thousand logs, runs through [`on_disk`] on
//! threads that serve no requests. Any other call that waits for a disk blocks only its own task.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod disk;
mod file_range;
mod network;
pub mod real;
mod store;
mod task;
mod tls;
mod usage;

pub use disk::{BLOCK_BYTES, Disk, File, NotDurable, OpenFiles, STALLED_AFTER, Space, TooManyFiles};
pub use file_range::FileRange;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use model::remote::{RemoteEvent, StoreSettings};
use model::{Endpoint, Event, PartitionId, Planted, ProducerId, StateFields, Time, Timestamp, TlsSettings};
pub use network::{Connection, Listener, Reader, Writer};
pub use store::{ObjectStore, StoreRequest};
pub use task::{Elapsed, Task, on_disk, spawn, timeout, yield_now};
pub use tls::{EMPTY_TRUST_STORE, Handshake, Tls, TlsStream};
pub use usage::Usage;

#[doc(hidden)]
pub use model::reached;

const NO_STORE: &str = "this host has no object store: unset remote.log.storage.system.enable";
const NO_TLS: &str = "this host has no TLS: use PLAINTEXT or SASL_PLAINTEXT";

/// True if the caller should take a legal but rare path: by default one time in four in a trial, and never in
/// production. The name describes the action as a past-tense sentence, and is also a coverage point.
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

/// What identifies a record for [`Host::witness_send`].
#[doc(hidden)]
#[derive(Clone, Copy)]
pub struct SentRecord<'a> {
    pub topic: &'a Arc<str>,
    pub timestamp: Timestamp,
    pub key: Option<&'a bytes::Bytes>,
    pub value: Option<&'a bytes::Bytes>,
}

/// See [`Host::witness_send`].
#[doc(hidden)]
pub type OnSendError = Box<dyn FnOnce() + Send + Sync>;

/// One machine, or one node of a simulated world. Cheap to clone.
pub trait Host: Clone + Send + Sync + 'static {
    /// Its file system.
    type Disk: Disk;
    /// A bound TCP port, from [`Host::listen`].
    type Listener: Listener<Connection = Self::Connection>;
    /// A TCP connection, opened or accepted.
    type Connection: Connection;

    /// The files of this machine. They survive a restart of the process.
    fn disk(&self) -> &Self::Disk;

    /// Binds `endpoint`; port 0 takes a free one.
    ///
    /// # Errors
    /// `AddrInUse` if the port is taken; `AddrNotAvailable` if the address is not this machine's.
    fn listen(&self, endpoint: &Endpoint) -> impl Future<Output = std::io::Result<Self::Listener>> + Send;

    /// Connects to `endpoint`. Does not return while the other side is unreachable: wrap it in [`timeout`].
    ///
    /// # Errors
    /// `ConnectionRefused` if the machine is up but the port is closed; `NotFound` if the name is unknown.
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

    /// The store of tiered storage. It is not contacted yet.
    ///
    /// # Errors
    /// One sentence with the setting that is wrong.
    fn open_store(&self, _settings: &StoreSettings) -> Result<Arc<dyn ObjectStore>, String> {
        Err(NO_STORE.into())
    }

    /// Monotonic time.
    fn now(&self) -> Time;

    /// Wall-clock time: may be wrong, and may jump.
    fn wall_clock(&self) -> Timestamp;

    /// Waits until `deadline`, or a little longer.
    fn sleep_until(&self, deadline: Time) -> impl Future<Output = ()> + Send;

    /// Waits for `duration`, or a little longer.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send {
        self.sleep_until(self.now() + duration)
    }

    /// Runs `future` concurrently until it completes or this node dies. See [`spawn`] for a cancellable task.
    fn spawn_detached(&self, future: impl Future<Output = ()> + Send + 'static);

    /// The same, on a thread that serves no requests and may block on the disk of `path`. Use it for bulk file
    /// operations and uncached reads. [`on_disk`] also returns the result.
    fn spawn_on_disk(&self, path: &str, future: impl Future<Output = ()> + Send + 'static);

    /// Announces that the calling task will write to files until it next waits, so that the host can prepare once for
    /// all those calls. It does not wait itself. The task must await it directly, not in a `FuturesUnordered`.
    fn begin_burst(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Runs `action` when the calling task's burst ends, which a stalled disk can delay for ever. Outside a burst it
    /// drops the action and returns false. That is always so in a trial, where no task runs until the caller waits.
    fn after_burst(&self, _action: impl FnOnce() + 'static) -> bool {
        false
    }

    /// 64 random bits: the only source of randomness.
    fn entropy(&self) -> u64;

    /// Emits a trace event: to metrics and `tracing` in production, and to the invariant checks in a trial.
    fn witness(&self, event: Event);

    /// Emits a trace event of tiered storage, for the invariant checks in a trial.
    fn witness_remote(&self, _event: RemoteEvent) {}

    /// Tells a trial that this replica has replaced the damaged batches at `offsets` with intact copies.
    fn witness_repair(&self, _partition: model::PartitionId, _offsets: std::ops::Range<model::Offset>) {}

    /// Tells a trial how the coordinator of `key`, a group id or a transactional id, has responded to this client.
    fn witness_response(&self, _key: &str, _request: &'static str, _error: Option<&dyn std::fmt::Debug>) {}

    /// Tells a trial that the response to a JoinGroup or SyncGroup has taken longer than the member's session timeout.
    fn witness_rebalance_wait(&self, _group: &str, _waited: Duration) {}

    /// Tells a trial that a coordinator has refused a request for `key` at its memory limit.
    fn witness_coordinator_full(&self, _key: &str) {}

    /// Tells a trial that a producer of transaction version 1 begins to end a transaction, or has ended it. It
    /// reports the latter only if an EndTxn got no response, and so may still arrive.
    fn witness_end_txn(&self, _producer: ProducerId, _is_commit: bool, _is_done: bool) {}

    /// Tells a trial that a producer has been given a record. The producer calls the result if the sender of the record
    /// receives an error for it.
    #[doc(hidden)]
    fn witness_send(&self, _record: SentRecord<'_>) -> Option<OnSendError> {
        None
    }

    /// Completes when a trial next wants the coordinators to compare their state with their logs. Never on a real host.
    fn audit_requested(&self) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }

    /// Whether to take the legal but rare path at `site`. Never on a real host; in a trial with probability `chance`,
    /// if the run enables this site. Call it through [`buggify!`].
    fn buggify(&self, site: &'static str, chance: f64) -> bool;

    /// Offers the state of the coordinator of `partition` to `trial inspect`. A real host never calls `state`.
    fn publish_state(&self, _partition: PartitionId, _state: &dyn Fn() -> StateFields) {}

    /// The process's resource usage, or `None` if it is unavailable, as in a trial.
    fn usage(&self) -> Option<Usage> {
        None
    }

    /// The memory that this process may use, or `None` if it is unknown, as in a trial.
    fn memory_bytes_max(&self) -> Option<usize> {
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
