//! Envelope: a request that a node forwards to the controller, with the client that sent it (KIP-590).

use bytes::{Buf, Bytes};
use proto_kafka::protocol::{Decodable, Encodable};

use crate::bounded::Bounded;
use crate::limits::STRUCTURE_BYTES_MAX;
use crate::messages::{AnyRequest, DefaultPrincipalData, EnvelopeRequest, StrBytes, string};
use crate::{EncodeError, encode_request};

/// The client whose request is forwarded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sender {
    /// Without `User:`.
    pub user: String,
    /// Its address as text. Kafka sends the binary form, but only nodes of one cluster exchange envelopes.
    pub host: String,
}

/// # Errors
/// If `request` cannot be encoded in `version`.
pub fn wrap<R: AnyRequest>(
    sender: &Sender,
    client_id: &StrBytes,
    version: i16,
    request: &R,
) -> Result<EnvelopeRequest, EncodeError> {
    let mut frame = encode_request(version, 0, client_id, request)?;
    frame.advance(size_of::<i32>());
    // Version 0 of the principal follows its version number.
    let mut principal = vec![0, 0];
    let data = DefaultPrincipalData::default().with_type(string("User")).with_name(string(&sender.user));
    data.encode(&mut principal, 0).map_err(|source| EncodeError::Message { api_key: R::KEY, version, source })?;
    Ok(EnvelopeRequest::default()
        .with_request_data(frame)
        .with_request_principal(Some(principal.into()))
        .with_client_host_address(Bytes::copy_from_slice(sender.host.as_bytes())))
}

/// `None` if the envelope is malformed.
pub fn sender(envelope: &EnvelopeRequest) -> Option<Sender> {
    let mut principal = Bounded::new(envelope.request_principal.clone()?, STRUCTURE_BYTES_MAX);
    let version = principal.try_get_i16().ok()?;
    let user = DefaultPrincipalData::decode(&mut principal, version).ok()?.name.to_string();
    Some(Sender { user, host: str::from_utf8(&envelope.client_host_address).ok()?.into() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::DeleteTopicsRequest;
    use crate::wire::{Request, decode_request};

    #[test]
    fn an_envelope_keeps_the_request_and_its_sender() {
        let alice = Sender { user: "CN=alice,O=x".into(), host: "10.0.0.7".into() };
        let request = DeleteTopicsRequest::default().with_timeout_ms(5);
        let envelope = wrap(&alice, &string("tool"), 6, &request).unwrap();
        assert_eq!(sender(&envelope), Some(alice));
        let (header, inner) = decode_request(envelope.request_data).unwrap();
        assert_eq!((header.client_id, inner), (Some(string("tool")), Request::DeleteTopics(request)));
    }
}
