//! Requests: bytes of a frame to a header and one message.

use bytes::{Buf, Bytes};
use model::MetadataVersion;
use proto_kafka::protocol::buf::ByteBuf;
use proto_kafka::protocol::{Decodable, HeaderVersion};
use thiserror::Error;

use crate::apis::{Key, api};
use crate::bounded::Bounded;
use crate::fetch_plain;
use crate::limits::STRUCTURE_BYTES_MAX;
use crate::messages::*;
use crate::{flexible, newer_versions};

/// What stands before a request's body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub api_key: i16,
    pub version: i16,
    /// Chosen by the client and given back with the answer.
    pub correlation_id: i32,
    pub client_id: Option<StrBytes>,
}

/// Why a frame is not a request that we can serve.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RequestError {
    /// Close the connection.
    #[error("the request is malformed: {0}")]
    Malformed(String),
    /// Close the connection.
    #[error("API key {} is unknown", header.api_key)]
    UnknownApi { header: Header },
    /// Close the connection, unless it is ApiVersions: see [`crate::wire::refuse_api_versions`].
    #[error("version {} of API key {} is not served", header.version, header.api_key)]
    UnsupportedVersion { header: Header },
}

macro_rules! requests {
    ($($name:ident($request:ident) $min:literal..=$max:literal, $listeners:ident, $processing:ident, $acls:tt;)+) => {
        /// One request.
        #[derive(Clone, Debug, PartialEq)]
        #[allow(clippy::large_enum_variant, reason = "moved a few times at most; a box would cost each request more")]
        #[non_exhaustive]
        pub enum Request {
            $($name($request),)*
        }

        /// Version of the request header (KIP-482): 2 has tagged fields.
        fn header_version(key: Key, version: i16) -> i16 {
            match key {
                $(Key::$name => $request::header_version(version),)*
            }
        }

        fn decode_body(key: Key, version: i16, body: &mut Bounded) -> Result<Request, RequestError> {
            match key {
                $(Key::$name => $request::decode(body, version).map(Request::$name).map_err(malformed),)*
            }
        }
    };
}

crate::for_each_served_api!(requests);

/// Reads one frame.
///
/// # Errors
/// See [`RequestError`].
pub fn decode_request(frame: Bytes) -> Result<(Header, Request), RequestError> {
    decode_request_as(MetadataVersion::NEWEST, frame)
}

/// Reads one frame, as a release that supports `metadata.version` up to `newest`. Most strings and all records are
/// slices of the frame.
///
/// # Errors
/// See [`RequestError`]; each says what to do with the connection.
pub fn decode_request_as(newest: MetadataVersion, frame: Bytes) -> Result<(Header, Request), RequestError> {
    let mut header = prefix(&frame)?;
    let Some((api, max)) = api(header.api_key).and_then(|api| Some((api, api.newest(newest)?))) else {
        return Err(RequestError::UnknownApi { header });
    };
    if !(api.min..=max).contains(&header.version) {
        return Err(RequestError::UnsupportedVersion { header });
    }
    let mut body = Bounded::new(frame, STRUCTURE_BYTES_MAX);
    header.client_id = client_id(&mut body)?;
    if 2 <= header_version(api.key, header.version) {
        flexible::skip_tags(&mut body).map_err(malformed)?;
    }
    // Bytes that follow are nobody's, as with Kafka: librdkafka 2.16 sends three too many when it asks for all topics.
    let plain = match api.key {
        Key::Fetch => fetch_plain::decode_request(body.bytes(), header.version),
        _ => None,
    };
    let request = match plain {
        Some(fetch) => Request::Fetch(fetch),
        None => match newer_versions::decode_request(api.key, header.version, &mut body) {
            Some(request) => request.map_err(malformed)?,
            None => decode_body(api.key, header.version, &mut body)?,
        },
    };
    Ok((header, request))
}

/// What can be read of a request whose version we may not know.
fn prefix(mut frame: &[u8]) -> Result<Header, RequestError> {
    let api_key = frame.try_get_i16().map_err(malformed)?;
    let version = frame.try_get_i16().map_err(malformed)?;
    let correlation_id = frame.try_get_i32().map_err(malformed)?;
    Ok(Header { api_key, version, correlation_id, client_id: None })
}

/// Reads a header up to its client id. As in Kafka, bytes that are not UTF-8 are replaced and not refused, because
/// clients pass on what their configuration has.
fn client_id(frame: &mut Bounded) -> Result<Option<StrBytes>, RequestError> {
    let _prefix = frame.try_get_u64().map_err(malformed)?;
    let Ok(length) = usize::try_from(frame.try_get_i16().map_err(malformed)?) else { return Ok(None) };
    let bytes = frame.try_get_bytes(length).map_err(|_| malformed("the client id is truncated"))?;
    Ok(Some(StrBytes::try_from(bytes.clone()).unwrap_or_else(|_| {
        let text = String::from_utf8_lossy(&bytes);
        string(&text[..text.floor_char_boundary(i16::MAX as usize)])
    })))
}

fn malformed(error: impl std::fmt::Display) -> RequestError {
    RequestError::Malformed(error.to_string())
}
