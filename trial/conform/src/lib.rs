//! Compares a broker with a reference, usually Apache Kafka, by sending both the same generated requests.
//!
//! ```text
//! report      differences side by side; which error codes were reached
//! judge       confirms a difference and shrinks its program
//! intended    the differences that are accepted, each with its reason
//! compare     two lists of replies, field by field
//! remote      a broker at an address
//! session     runs a program against one broker, and normalizes its responses
//! alteration  one changed field, to measure what the comparison notices
//! generate    programs from a seed
//! program     requests written with symbols; their file format; what they may touch
//! wire        Kafka's messages as JSON values, to and from bytes
//! ```
//! This crate shares no protocol code with the broker, so that the two cannot be wrong together.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod alteration;
mod compare;
mod generate;
mod intended;
mod judge;
mod program;
mod released;
mod remote;
mod report;
mod session;
mod wire;

pub use alteration::Alteration;
pub use compare::{Comparison, Difference, compare};
pub use generate::{Options, ProgramTheme, Theme, generate, generate_with, programs};
pub use intended::{Intended, IntendedError};
pub use judge::{Broker, Finding, confirm_once, investigate, record};
pub use program::file::{Case, FileError, read_cases};
pub use program::{Program, Reply, Step};
pub use released::*;
pub use remote::Remote;
pub use report::coverage::Coverage;
pub use report::explain;
pub use session::under_faults::ProgramClient;
pub use session::{Error, Pace, Session};
pub use wire::{Versions, decode_response, encode_for_version};
