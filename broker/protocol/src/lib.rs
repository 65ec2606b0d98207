//! Kafka's wire protocol: bytes to requests and back, the versions we speak, error codes, and record batches.
//!
//! ```text
//! socket ── next_frame ── wire::decode_request ──> (Header, wire::Request)           a server
//! socket <───────────── wire::encode_response ──── (Header, wire::Response)
//!
//! socket <───────────── encode_request ────── R                                     a client or a peer
//! socket ── next_frame ── decode_response ──> R::Response
//! ```
//! Whatever comes from the wire is refused with a named error and never costs more memory than [`limits`] say.
//! Absent from here: sockets, waiting, and any decision about a request.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod api_versions;
mod apis;
mod bounded;
mod call;
pub mod consumer_protocol;
pub mod envelope;
mod errors;
mod fetch_parts;
mod fetch_plain;
mod flexible;
mod frame;
pub mod kafka_4_4;
pub mod limits;
pub mod messages;
mod newer_versions;
mod offsets_by_id;
pub mod records;
mod released;
mod request;
mod request_message;
mod response;
pub mod share;
pub mod streams;
mod throttle_time;
pub mod txn_markers;

pub use api_versions::api_versions_response;
pub use apis::{APIS, Listeners, Operation, Processing, Resource};
pub use call::{CallFormatError, correlation_id, decode_response, encode_request};
pub use errors::{ErrorCode, NO_ERROR};
pub use fetch_parts::Piece;
pub use frame::{FrameError, frame_size, next_frame};
pub use released::*;
pub use request::{Header, RequestError};
pub use response::EncodeError;

/// The requests and responses of every API that is served.
pub mod wire {
    pub use crate::api_versions::refuse_api_versions;
    pub use crate::apis::{Api, Key, api};
    pub use crate::request::{Request, decode_request, decode_request_as};
    pub use crate::response::{Response, encode_response, encode_response_around};
}

#[doc(hidden)]
pub mod internal {
    pub use crate::flexible::{Field, NO_TAGS, get, length, list, put_length, put_tags, skip_tags, tags};
}
