//! The faults that are aimed at an application and its requests, for both `trial test` and `trial::Simulation`.
//!
//! ```text
//! generated, timeouts   which faults can affect an application, in words
//! words                 what the words mean, with those for `access` and for a `dependency`
//! armed                 which message a fault waits for, and what becomes of that message
//! random                the generated faults as part of a scenario
//! ```
//! Nothing here acts. The gateway applies the faults to real processes and their sockets; `faults::aimed` and
//! `workload::application` apply them to simulated ones.

mod access;
mod armed;
mod dependency;
pub mod generated;
pub(crate) mod random;
mod timeouts;
pub mod words;

pub use self::access::AccessFault;
pub use self::armed::{Armed, FailingBatches, take_due, take_due_call};
pub use self::dependency::DependencyFault;
