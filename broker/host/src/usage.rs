//! What a process takes of its machine.

use std::time::Duration;

use model::Timestamp;

/// Seen from outside, as far as the system tells it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Usage {
    /// When the process started.
    pub started: Timestamp,
    /// Of all its threads, in the program and in the system for it.
    pub cpu_time: Duration,
    /// The number of operating system threads.
    pub threads: u64,
    /// The resident set size.
    pub resident_bytes: u64,
    /// The size of its address space.
    pub virtual_bytes: u64,
    /// Open file descriptors, including sockets.
    pub open_files: u64,
    /// The process's limit of file descriptors (`ulimit -n`).
    pub open_files_max: u64,
}
