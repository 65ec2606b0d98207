//! Envelope: serves a request that another node has forwarded, as its own client's (KIP-590).

use std::sync::Arc;

use bytes::Bytes;
use host::Host;
use protocol::messages::{ApiKey, EnvelopeRequest, EnvelopeResponse};
use protocol::wire::encode_response;
use protocol::{ErrorCode, envelope};

use crate::api::{Dispatcher, Handler, Outcome, RequestContext, Started};

const FORWARDED: [ApiKey; 16] = [
    ApiKey::AddRaftVoter,
    ApiKey::AlterClientQuotas,
    ApiKey::AlterConfigs,
    ApiKey::AlterPartitionReassignments,
    ApiKey::AlterUserScramCredentials,
    ApiKey::CreateAcls,
    ApiKey::CreatePartitions,
    ApiKey::CreateTopics,
    ApiKey::DeleteAcls,
    ApiKey::DeleteTopics,
    ApiKey::DescribeQuorum,
    ApiKey::ElectLeaders,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::RemoveRaftVoter,
    ApiKey::UnregisterBroker,
    ApiKey::UpdateFeatures,
];

impl Handler for EnvelopeRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> EnvelopeResponse {
        match serve(context, request).await {
            Ok(response) => EnvelopeResponse::default().with_response_data(Some(response)),
            Err(error) => EnvelopeResponse::default().with_response_data(None).with_error_code(error.code()),
        }
    }
}

async fn serve<H: Host>(context: &RequestContext<H>, request: EnvelopeRequest) -> Result<Bytes, ErrorCode> {
    let services = context.services.clone();
    // It has no ACLs to decide by, and is not the active controller either.
    if services.config.security.has_authorizer && !services.cluster.metadata.is_current() {
        return Err(ErrorCode::NotController);
    }
    let sender = envelope::sender(&request).ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    let dispatcher = Dispatcher { services, session: Arc::new(context.session.on_behalf_of(&sender)) };
    let accepted = dispatcher.accept(request.request_data).map_err(|_| ErrorCode::InvalidRequest)?;
    if FORWARDED.iter().all(|key| *key as i16 != accepted.header.api_key) {
        return Err(ErrorCode::InvalidRequest);
    }
    let Started { header, outcome, .. } = dispatcher.start(accepted, None);
    let reply = match outcome {
        Outcome::Ready(reply) => reply,
        Outcome::Pending(reply) => reply.await,
        Outcome::NoResponse | Outcome::Close => unreachable!("only Produce has no response, and it is not forwarded"),
    };
    let frame = encode_response(&header, &reply.response).map_err(|_| ErrorCode::UnknownServerError)?;
    Ok(Bytes::from(frame.concat()).slice(size_of::<i32>()..))
}
