//! The exhaustive types of release a516b818, which cannot gain an API, as wrappers around their `Extended` companions.

use bytes::Bytes;
use model::MetadataVersion;

use crate::messages::*;
use crate::response::ResponseTo;
use crate::{
    EncodeError, ExtendedRequest, ExtendedResponse, Header, Listeners, Operation, Piece, Processing, RequestError,
    Resource, decode_extended_request, encode_extended_response, encode_extended_response_around, extended_api,
};

/// An [`ExtendedApi`](crate::ExtendedApi) that [`Request`] has a variant for.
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

        /// An [`ExtendedRequest`] without the newer APIs.
        #[derive(Clone, Debug, PartialEq)]
        #[allow(clippy::large_enum_variant, reason = "released")]
        pub enum Request {
            $($name($request),)+
        }

        /// An [`ExtendedResponse`] without the newer APIs.
        #[derive(Clone, Debug, PartialEq)]
        #[allow(clippy::large_enum_variant, reason = "released")]
        pub enum Response {
            $($name(ResponseTo<$request>),)+
        }

        fn narrow(request: ExtendedRequest) -> Option<Request> {
            match request {
                $(ExtendedRequest::$name(request) => Some(Request::$name(request)),)+
                _ => None,
            }
        }

        impl From<Response> for ExtendedResponse {
            fn from(response: Response) -> ExtendedResponse {
                match response {
                    $(Response::$name(response) => ExtendedResponse::$name(response),)+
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
    /// See [`ExtendedApi::newest`](crate::ExtendedApi::newest).
    pub fn newest(&self, newest: MetadataVersion) -> Option<i16> {
        extended_api(self.key as i16)?.newest(newest)
    }
}

/// [`decode_request_as`] the newest release.
///
/// # Errors
/// See [`RequestError`].
pub fn decode_request(frame: Bytes) -> Result<(Header, Request), RequestError> {
    decode_request_as(MetadataVersion::NEWEST, frame)
}

/// As [`decode_extended_request`].
///
/// # Errors
/// See [`RequestError`]. An API that [`Request`] lacks is unknown.
pub fn decode_request_as(newest: MetadataVersion, frame: Bytes) -> Result<(Header, Request), RequestError> {
    let (header, request) = decode_extended_request(newest, frame)?;
    match narrow(request) {
        Some(request) => Ok((header, request)),
        None => Err(RequestError::UnknownApi { header }),
    }
}

/// # Errors
/// As [`encode_extended_response`].
pub fn encode_response(header: &Header, response: &Response) -> Result<Vec<Bytes>, EncodeError> {
    encode_extended_response(header, &response.clone().into())
}

/// # Errors
/// As [`encode_extended_response_around`].
pub fn encode_response_around(
    header: &Header,
    response: &Response,
    apart: &[usize],
) -> Result<Vec<Piece>, EncodeError> {
    encode_extended_response_around(header, &response.clone().into(), apart)
}
