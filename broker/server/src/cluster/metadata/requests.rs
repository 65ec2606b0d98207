//! Passes the requests of other quorum members to the metadata task.

use host::Host;
use model::Endpoint;
use protocol::ErrorCode;
use protocol::messages::{
    BeginQuorumEpochRequest, BeginQuorumEpochResponse, BrokerId, EndQuorumEpochRequest, EndQuorumEpochResponse,
    FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, StrBytes, VoteRequest, VoteResponse,
};
use roles::quorum::Request;
use tokio::sync::oneshot;

use super::call::Call;
use super::wire::{self, QuorumResponse};
use super::{CommitMark, Metadata};

impl<H: Host> Metadata<H> {
    pub(crate) async fn vote(&self, version: i16, request: &VoteRequest) -> VoteResponse {
        let failed = |code| VoteResponse::default().with_error_code(code);
        if self.is_for_another_voter(request.voter_id) {
            return failed(ErrorCode::InvalidVoterKey.code());
        }
        let result = self.step(&request.cluster_id, wire::parse_vote_request(request), None, CommitMark::default());
        result.await.map_or_else(failed, |response| wire::vote_response(&response, version))
    }

    pub(crate) async fn begin_epoch(&self, request: &BeginQuorumEpochRequest) -> BeginQuorumEpochResponse {
        let failed = |code| BeginQuorumEpochResponse::default().with_error_code(code);
        if self.is_for_another_voter(request.voter_id) {
            return failed(ErrorCode::InvalidVoterKey.code());
        }
        let (begin, leader_at) = (wire::parse_begin_request(request), wire::leader_endpoint(request));
        let result = self.step(&request.cluster_id, begin, leader_at, CommitMark::default());
        result.await.map_or_else(failed, |response| wire::begin_response(&response))
    }

    pub(crate) async fn end_epoch(&self, request: &EndQuorumEpochRequest) -> EndQuorumEpochResponse {
        let failed = |code| EndQuorumEpochResponse::default().with_error_code(code);
        let result = self.step(&request.cluster_id, wire::parse_end_request(request), None, CommitMark::default());
        result.await.map_or_else(failed, |response| wire::end_response(&response))
    }

    /// True if this Fetch is for the metadata log.
    pub(crate) fn is_metadata_fetch(&self, version: i16, request: &FetchRequest) -> bool {
        wire::is_metadata_fetch(version, request)
    }

    /// A long poll of the metadata log.
    pub(crate) async fn fetch(&self, version: i16, request: &FetchRequest) -> FetchResponse {
        let failed = |code| FetchResponse::default().with_error_code(code);
        let (fetch, mark) = (wire::parse_fetch_request(version, request), CommitMark::attached_to(request));
        let result = self.step(&request.cluster_id, fetch, None, mark);
        let mut response = result.await.map_or_else(failed, |response| wire::fetch_response(response, version));
        if !self.is_restored.load(std::sync::atomic::Ordering::Relaxed) {
            response.unknown_tagged_fields.insert(super::history::NOT_RESTORED_TAG, bytes::Bytes::new());
        }
        response
    }

    pub(crate) async fn fetch_snapshot(&self, request: &FetchSnapshotRequest) -> FetchSnapshotResponse {
        let failed = |code| FetchSnapshotResponse::default().with_error_code(code);
        let result =
            self.step(&request.cluster_id, wire::parse_fetch_snapshot_request(request), None, CommitMark::default());
        result.await.map_or_else(failed, wire::fetch_snapshot_response)
    }

    /// After a change of addresses, a request may reach another node than its sender meant, and must not get its vote.
    fn is_for_another_voter(&self, voter: BrokerId) -> bool {
        0 <= voter.0 && voter.0 != self.node_id.0
    }

    /// Has the quorum process a request; `None` stands for one that could not be read. The error is a top-level code.
    async fn step(
        &self,
        cluster_id: &Option<StrBytes>,
        request: Option<Request>,
        leader_at: Option<Endpoint>,
        mark: CommitMark,
    ) -> Result<QuorumResponse, i16> {
        if cluster_id.as_ref().is_some_and(|id| *id != self.cluster_id) {
            return Err(ErrorCode::InconsistentClusterId.code());
        }
        let request = request.ok_or(ErrorCode::InvalidRequest.code())?;
        let (respond_to, response) = oneshot::channel();
        if self.calls.send(Call::Request { request, leader_at, mark, respond_to }).await.is_ok()
            && let Ok(response) = response.await
        {
            return Ok(response);
        }
        // The node is stopping. The peer will see its connection close.
        std::future::pending().await
    }
}
