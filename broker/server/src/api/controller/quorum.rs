//! The requests of the metadata quorum (KIP-595, KIP-630). Its Fetch arrives through the handler of all fetches.

use host::Host;
use protocol::messages::{
    BeginQuorumEpochRequest, BeginQuorumEpochResponse, EndQuorumEpochRequest, EndQuorumEpochResponse,
    FetchSnapshotRequest, FetchSnapshotResponse, VoteRequest, VoteResponse,
};

use crate::api::{Handler, RequestContext};

impl Handler for VoteRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> VoteResponse {
        context.services.cluster.metadata.vote(context.version, &request).await
    }
}

impl Handler for BeginQuorumEpochRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> BeginQuorumEpochResponse {
        context.services.cluster.metadata.begin_epoch(&request).await
    }
}

impl Handler for EndQuorumEpochRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> EndQuorumEpochResponse {
        context.services.cluster.metadata.end_epoch(&request).await
    }
}

impl Handler for FetchSnapshotRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> FetchSnapshotResponse {
        context.services.cluster.metadata.fetch_snapshot(&request).await
    }
}
