//! The versions of Kafka 4.4 that `proto-kafka` lacks.
//!
//! | message | difference from the version before | here |
//! |---|---|---|
//! | ListOffsets 11 | none in the layout | coded as version 10 |
//! | AddRaftVoter 1 | the request has `AckWhenCommitted` | written as true; ignored, so a response follows the commit |
//! | OffsetCommit 10, OffsetFetch 10 | requests name topics by id | [`offsets_by_id`] |
//! | WriteTxnMarkers 2 | each marker has a transaction version | [`txn_markers`] |
//! | ShareFetch 2, ShareAcknowledge 2, DescribeShareGroupOffsets 1 | renewals, acquire modes, lag | [`share`] |
//! | ApiVersions 5, TxnOffsetCommit 6, DeleteGroups 3, DescribeLogDirs 5, StreamsGroupHeartbeat 1 | | [`kafka_4_4`] |

use std::any::Any;

use proto_kafka::ProtoError;
use proto_kafka::protocol::{Decodable, Encodable};

use crate::apis::Key;
use crate::bounded::Bounded;
use crate::flexible::{get, list, skip_tags};
use crate::messages::add_raft_voter_request::Listener;
use crate::messages::{
    AddRaftVoterRequest, AnyRequest, ApiKey, DeleteGroupsRequest, DescribeLogDirsRequest,
    DescribeShareGroupOffsetsRequest, ListOffsetsRequest,
};
use crate::offsets_by_id;
use crate::request::Request;
use crate::request_message::cast;
use crate::response::Response;
use crate::{kafka_4_4, share, txn_markers};

/// The version in which `proto-kafka` reads and writes the response to `version`.
pub(crate) fn response_layout(key: i16, version: i16) -> i16 {
    match (ApiKey::try_from(key), version) {
        (Ok(ApiKey::ListOffsets), 11) => 10,
        (Ok(ApiKey::AddRaftVoter | ApiKey::DescribeShareGroupOffsets), 1) => 0,
        (Ok(ApiKey::WriteTxnMarkers | ApiKey::ShareFetch | ApiKey::ShareAcknowledge), 2) => 1,
        (Ok(ApiKey::DeleteGroups), 3)
        | (Ok(ApiKey::ApiVersions | ApiKey::DescribeLogDirs), 5)
        | (Ok(ApiKey::TxnOffsetCommit), 6) => version - 1,
        _ => version,
    }
}

/// Reads a request's body; `None` if `proto-kafka` has this version.
pub(crate) fn decode_request(key: Key, version: i16, body: &mut Bounded) -> Option<Result<Request, String>> {
    Some(match (key, version) {
        (Key::ListOffsets, 11) => {
            ListOffsetsRequest::decode(body, 10).map(Request::ListOffsets).map_err(|error| error.to_string())
        }
        (Key::ApiVersions, 5) => kafka_4_4::api_versions(body).map(Request::ApiVersions),
        (Key::TxnOffsetCommit, 6) => kafka_4_4::txn_commit(body).map(Request::TxnOffsetCommit),
        (Key::DeleteGroups, 3) => {
            DeleteGroupsRequest::decode(body, 2).map(Request::DeleteGroups).map_err(|error| error.to_string())
        }
        (Key::DescribeLogDirs, 5) => {
            DescribeLogDirsRequest::decode(body, 4).map(Request::DescribeLogDirs).map_err(|error| error.to_string())
        }
        (Key::AddRaftVoter, 1) => add_voter(body).map(Request::AddRaftVoter),
        (Key::OffsetCommit, 10) => offsets_by_id::commit(body).map(Request::OffsetCommit),
        (Key::OffsetFetch, 10) => offsets_by_id::fetch(body).map(Request::OffsetFetch),
        (Key::WriteTxnMarkers, 2) => txn_markers::decode(body).map(Request::WriteTxnMarkers),
        (Key::ShareFetch, 2) => share::fetch(body).map(Request::ShareFetch),
        (Key::ShareAcknowledge, 2) => share::acknowledge(body).map(Request::ShareAcknowledge),
        (Key::DescribeShareGroupOffsets, 1) => DescribeShareGroupOffsetsRequest::decode(body, 0)
            .map(Request::DescribeShareGroupOffsets)
            .map_err(|error| error.to_string()),
        _ => return None,
    })
}

/// Writes a request's body, in any version.
pub(crate) fn encode_request<R: AnyRequest>(request: &R, version: i16, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    let any: &dyn Any = request;
    match version {
        11 if any.is::<ListOffsetsRequest>() => request.encode(out, 10),
        1 if let Some(request) = any.downcast_ref() => put_add_voter(request, out),
        10 if let Some(request) = any.downcast_ref() => offsets_by_id::put_commit(request, out),
        10 if let Some(request) = any.downcast_ref() => {
            offsets_by_id::put_fetch(request, out);
            Ok(())
        }
        1 | 2 if let Some(request) = any.downcast_ref() => txn_markers::encode(request, version, out),
        1 | 2 if let Some(request) = any.downcast_ref() => share::put_fetch(request, version, out),
        1 | 2 if let Some(request) = any.downcast_ref() => share::put_acknowledge(request, version, out),
        1 if any.is::<DescribeShareGroupOffsetsRequest>() => request.encode(out, 0),
        3 if any.is::<DeleteGroupsRequest>() => request.encode(out, 2),
        5 if any.is::<DescribeLogDirsRequest>() => request.encode(out, 4),
        5 if let Some(request) = any.downcast_ref() => {
            kafka_4_4::put_api_versions(request, out);
            Ok(())
        }
        6 if let Some(request) = any.downcast_ref() => kafka_4_4::put_txn_commit(request, out),
        _ => request.encode(out, version),
    }
}

/// Reads a response's body; `None` if `proto-kafka` has its layout.
pub(crate) fn decode_response<R: AnyRequest>(version: i16, body: &mut Bounded) -> Option<Option<R::Response>> {
    if (R::KEY, version) == (Key::StreamsGroupHeartbeat as i16, 1) {
        return Some(kafka_4_4::streams_heartbeat_response(body).ok().and_then(cast));
    }
    Some(match (ApiKey::try_from(R::KEY).ok()?, version) {
        (ApiKey::TxnOffsetCommit, 6) => kafka_4_4::txn_commit_response(body).ok().and_then(cast),
        (ApiKey::DeleteGroups, 3) => kafka_4_4::delete_groups_response(body).ok().and_then(cast),
        (ApiKey::DescribeLogDirs, 5) => kafka_4_4::log_dirs_response(body).ok().and_then(cast),
        (ApiKey::ShareAcknowledge, 2) => share::acknowledge_response(body).ok().and_then(cast),
        (ApiKey::DescribeShareGroupOffsets, 1) => share::offsets_response(body).ok().and_then(cast),
        _ => return None,
    })
}

/// Writes a response's body. False if that is left to `proto-kafka`.
pub(crate) fn encode_response(response: &Response, version: i16, out: &mut Vec<u8>) -> Result<bool, ProtoError> {
    match response {
        Response::ShareAcknowledge(response) => share::put_acknowledge_response(response, version, out)?,
        Response::DescribeShareGroupOffsets(response) => share::put_offsets_response(response, version, out),
        Response::TxnOffsetCommit(response) if version == 6 => kafka_4_4::put_txn_commit_response(response, out)?,
        Response::DeleteGroups(response) if version == 3 => kafka_4_4::put_delete_groups_response(response, out),
        Response::DescribeLogDirs(response) if version == 5 => kafka_4_4::put_log_dirs_response(response, out)?,
        Response::StreamsGroupHeartbeat(response) if version == 1 => {
            kafka_4_4::put_streams_heartbeat_response(response, out);
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn add_voter(body: &mut Bounded) -> Result<AddRaftVoterRequest, String> {
    let listener = |body: &mut Bounded| Listener::decode(body, 0).map_err(|error| error.to_string());
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(get(body)?)
        .with_timeout_ms(get::<i32>(body)?)
        .with_voter_id(get::<i32>(body)?)
        .with_voter_directory_id(get(body)?)
        .with_listeners(list(body, listener)?.unwrap_or_default());
    let _ack_when_committed = get::<u8>(body)?;
    skip_tags(body)?;
    Ok(request)
}

fn put_add_voter(request: &AddRaftVoterRequest, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    request.clone().with_unknown_tagged_fields(Default::default()).encode(out, 0)?;
    // The new field comes before the last byte, which counts the tagged fields.
    out.insert(out.len() - 1, u8::from(true));
    Ok(())
}
