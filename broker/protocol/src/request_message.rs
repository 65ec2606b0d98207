//! The trait of all request types.

use bytes::Bytes;
use proto_kafka::protocol::Request;

use crate::fetch_plain;
use crate::messages::*;
use crate::response::Response;

/// A request type, with its API key and its response type.
pub trait RequestMessage: Request + Clone + Send + Sync + 'static {
    /// Wraps a response to this request in the enum of all responses.
    fn wrap(response: Self::Response) -> Response;

    /// The reverse; none for the response to another API.
    fn unwrap(response: &mut Response) -> Option<&mut Self::Response>;

    /// The same by value.
    fn from_response(response: Response) -> Option<Self::Response>;

    /// Encodes the request with a faster, hand-written codec. False if there is none for it.
    #[doc(hidden)]
    fn encode_plainly(&self, _version: i16, _out: &mut Vec<u8>) -> bool {
        false
    }

    /// Decodes a response's body with that codec.
    #[doc(hidden)]
    fn decode_plain_response(_body: &Bytes, _version: i16) -> Option<Self::Response> {
        None
    }
}

macro_rules! plain_codec {
    (Fetch) => {
        fn encode_plainly(&self, version: i16, out: &mut Vec<u8>) -> bool {
            fetch_plain::encode_request(self, version, out)
        }

        fn decode_plain_response(body: &Bytes, version: i16) -> Option<FetchResponse> {
            fetch_plain::decode_response(body, version)
        }
    };
    ($other:ident) => {};
}

macro_rules! request_messages {
    ($($name:ident($request:ident) $min:literal..=$max:literal, $listeners:ident, $processing:ident, $acls:tt;)+) => {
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

            plain_codec!($name);
        })+
    };
}

crate::for_each_api!(request_messages);
