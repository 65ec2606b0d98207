//! Avro, Protobuf and JSON Schema values as JSON, and a Schema Registry. `docs/schemas.md` is the user's manual.
//!
//! ```text
//!   file ──▶ Schema ──▶ Codec      JSON ◀──▶ bytes
//!              │          ▲
//!              ▼          │ by the id or the GUID of a framed value
//!   HTTP ──▶ Registry ────┘
//! ```
//! Only [`Schema::load`] does I/O. No result depends on a clock, on chance or on the order of a hash map, so all else
//! can run inside the simulation. Without the feature `formats`, every schema is refused.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod codec;
#[cfg_attr(not(feature = "formats"), path = "no_formats.rs")]
mod formats;
mod framing;
pub mod limits;
mod registry;
mod schema;

pub use codec::{Codec, Decoded};
pub use framing::{KEY_HEADER, VALUE_HEADER};
pub use registry::{CONTENT_TYPE, Registry, Response};
pub use schema::{Format, Schema};

/// Must be called before a simulation that uses this crate starts.
///
/// The hash maps of the JSON Schema validator get a random seed once in a process. Inside a simulation they would take
/// it from the simulator's generator, so that the first run of a process would differ from the later ones.
pub fn initialize() {
    #[cfg(feature = "formats")]
    ahash::RandomState::new();
}
