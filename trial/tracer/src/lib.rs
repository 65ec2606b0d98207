//! Runs unmodified programs on a simulated clock, or servers on a disk that can lose power. It needs x86-64 Linux, and
//! no privileges. On other systems it is empty.
//!
//! ```text
//! clock      programs in simulated time, one thread at a time; `calls` has its seccomp filter
//! server     a server in real time, with redirected connections and a disk that loses power
//! start      attaches to a new process, and gives each new program the `page` with the time and its vDSO
//! tracee     the memory and the registers of a stopped thread
//! sys        all `unsafe` code
//! ```
//! `docs/internals/simulated-time.md` has the design. This crate is internal and not offered as a dependency.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "it controls real processes, and measures them in real time")]

mod calls;
mod clock;
mod page;
mod server;
mod start;
mod sys;
mod tracee;

pub use clock::{Clock, Connect, Costs, Diverted, Piece, Side, Usage};
pub use server::{Disk, Server};
