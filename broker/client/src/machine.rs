//! The machine that a client runs on: its network, disk, clocks, tasks and randomness.
//!
//! Write a service as a function that is generic over [`Host`]. Pass it a [`RealHost`] in production, and the
//! simulator's host in tests. A simulation also controls tokio's tasks and timers and the clocks of `std`, but files
//! must go through [`Host::disk`].

pub use bytes::BytesMut;
pub use host::real::{RealConnection, RealDisk, RealFile, RealHost, RealListener, RealReader, RealWriter};
pub use host::{
    Connection, Disk, Elapsed, File, FileRange, Handshake, Host, Listener, NotDurable, ObjectStore, OpenFiles, Reader,
    Space, StoreRequest, Task, Tls, TlsStream, TooManyFiles, Usage, Writer, on_disk, spawn, timeout,
};
pub use model::remote::{RemoteEvent, StoreSettings};
pub use model::{Bug, Event, OwnBug, PartitionId, Planted, StateField, StateFields};
