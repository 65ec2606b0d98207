//! The machine that a client runs on: its network, disk, clocks, tasks and randomness.
//!
//! Write a service as a function that is generic over [`Host`]. Pass it a [`RealHost`] in production, and the
//! simulator's host in tests. A simulation only controls what goes through the host, so use [`Host::sleep`], [`spawn`],
//! [`timeout`] and [`Host::disk`] instead of their equivalents in tokio and `std`.

pub use bytes::BytesMut;
pub use host::real::{RealConnection, RealDisk, RealFile, RealHost, RealListener, RealReader, RealWriter};
pub use host::{
    Connection, Disk, Elapsed, File, FileRange, Handshake, Host, Listener, NotDurable, ObjectStore, OpenFiles, Reader,
    Space, StoreRequest, Task, Tls, TlsStream, TooManyFiles, Usage, Writer, on_disk, spawn, timeout,
};
pub use model::remote::{RemoteEvent, StoreSettings};
pub use model::{Bug, Event, OwnBug, PartitionId, Planted, StateField, StateFields};
