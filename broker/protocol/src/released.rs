//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "they are defined here")]

use bytes::Bytes;
use model::MetadataVersion;

use crate::messages::*;
use crate::response::ResponseTo;
pub use crate::wire::{
    Api as ExtendedApi, Key as ExtendedKey, Request as ExtendedRequest, Response as ExtendedResponse,
    api as extended_api, decode_request_as as decode_extended_request, encode_response as encode_extended_response,
    encode_response_around as encode_extended_response_around,
};
use crate::{EncodeError, Header, Listeners, Operation, Piece, Processing, RequestError, Resource, wire};

/// The earlier name of [`for_each_served_api!`](crate::for_each_served_api).
#[macro_export]
macro_rules! for_each_extended_api {
    ($callback:ident) => {
        $crate::for_each_served_api! { $callback }
    };
}

/// A [`wire::Api`] that [`Request`] has a variant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Api {
    pub key: ApiKey,
    pub min: i16,
    pub max: i16,
    pub listeners: Listeners,
    pub processing: Processing,
    pub permissions: &'static [(Operation, Resource)],
}

/// A request type that [`Request`] has a variant for.
pub trait RequestMessage: proto_kafka::protocol::Request + Clone + Send + Sync + 'static {
    /// Wraps a response to this request in the enum of all responses.
    fn wrap(response: Self::Response) -> Response;

    /// The reverse; none for the response to another API.
    fn unwrap(response: &mut Response) -> Option<&mut Self::Response>;

    /// The same by value.
    fn from_response(response: Response) -> Option<Self::Response>;
}

macro_rules! released {
    ($($name:ident($request:ident) $min:literal..=$max:literal, $listeners:ident, $processing:ident,
        [$($operation:ident $resource:ident),*];)+) => {
        /// The part of [`APIS`](crate::APIS) that [`Request`] has.
        pub const SUPPORTED: &[Api] = &[$(Api {
            key: ApiKey::$name,
            min: $min,
            max: $max,
            listeners: Listeners::$listeners,
            processing: Processing::$processing,
            permissions: &[$((Operation::$operation, Resource::$resource)),*],
        }),+];

        /// A [`wire::Request`] without the newer APIs.
        #[derive(Clone, Debug, PartialEq)]
        #[allow(clippy::large_enum_variant, reason = "released")]
        pub enum Request {
            $($name($request),)+
        }

        /// A [`wire::Response`] without the newer APIs.
        #[derive(Clone, Debug, PartialEq)]
        #[allow(clippy::large_enum_variant, reason = "released")]
        pub enum Response {
            $($name(ResponseTo<$request>),)+
        }

        fn narrow(request: wire::Request) -> Option<Request> {
            match request {
                $(wire::Request::$name(request) => Some(Request::$name(request)),)+
                _ => None,
            }
        }

        impl From<Response> for wire::Response {
            fn from(response: Response) -> wire::Response {
                match response {
                    $(Response::$name(response) => wire::Response::$name(response),)+
                }
            }
        }

        $(impl RequestMessage for $request {
            fn wrap(response: Self::Response) -> Response {
                Response::$name(response)
            }

            fn unwrap(response: &mut Response) -> Option<&mut Self::Response> {
                if let Response::$name(response) = response { Some(response) } else { None }
            }

            fn from_response(response: Response) -> Option<Self::Response> {
                if let Response::$name(response) = response { Some(response) } else { None }
            }
        })+
    };
}

crate::for_each_api!(released);

/// The row of `key` in [`SUPPORTED`].
pub fn api(key: i16) -> Option<&'static Api> {
    SUPPORTED.iter().find(|api| api.key as i16 == key)
}

impl Api {
    /// See [`wire::Api::newest`].
    pub fn newest(&self, newest: MetadataVersion) -> Option<i16> {
        wire::api(self.key as i16)?.newest(newest)
    }
}

/// [`decode_request_as`] the newest release.
///
/// # Errors
/// See [`RequestError`].
pub fn decode_request(frame: Bytes) -> Result<(Header, Request), RequestError> {
    decode_request_as(MetadataVersion::NEWEST, frame)
}

/// As [`wire::decode_request_as`].
///
/// # Errors
/// See [`RequestError`]. An API that [`Request`] lacks is unknown.
pub fn decode_request_as(newest: MetadataVersion, frame: Bytes) -> Result<(Header, Request), RequestError> {
    let (header, request) = wire::decode_request_as(newest, frame)?;
    match narrow(request) {
        Some(request) => Ok((header, request)),
        None => Err(RequestError::UnknownApi { header }),
    }
}

/// # Errors
/// As [`wire::encode_response`].
pub fn encode_response(header: &Header, response: &Response) -> Result<Vec<Bytes>, EncodeError> {
    wire::encode_response(header, &response.clone().into())
}

/// # Errors
/// As [`wire::encode_response_around`].
pub fn encode_response_around(
    header: &Header,
    response: &Response,
    apart: &[usize],
) -> Result<Vec<Piece>, EncodeError> {
    wire::encode_response_around(header, &response.clone().into(), apart)
}

/// As [`wire::refuse_api_versions`].
pub fn refuse_api_versions(newest: MetadataVersion, header: &Header) -> (Header, Response) {
    match wire::refuse_api_versions(newest, header) {
        (header, wire::Response::ApiVersions(refusal)) => (header, Response::ApiVersions(refusal)),
        _ => unreachable!("ApiVersions has its own response"),
    }
}
