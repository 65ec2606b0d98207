//! AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter (KIP-853): change one voter of the metadata quorum at a time.
//!
//! The quorum's leader, which is the active controller, makes the change. Other nodes forward AddRaftVoter and
//! RemoveRaftVoter, but not UpdateRaftVoter, which a voter sends about itself.

use host::Host;
use model::{BrokerId, Bug, Endpoint, LeaderEpoch};
use protocol::messages::update_raft_voter_response::CurrentLeader;
use protocol::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, AnyRequest, RemoveRaftVoterRequest, RemoveRaftVoterResponse, StrBytes,
    UpdateRaftVoterRequest, UpdateRaftVoterResponse, directory_id, string,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::quorum::{ChangeRefusal, Replica, Voter, VoterChange};

use crate::api::discovery::api_versions;
use crate::api::forward::{ApiError, forward};
use crate::api::{Handler, RequestContext, wire_id};
use crate::cluster::Cluster;
use crate::cluster::own_voter::KRAFT_VERSION;

/// The version in which the request is forwarded.
const VERSION: i16 = 0;

impl Handler for AddRaftVoterRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AddRaftVoterResponse {
        let added = match request.listeners.first() {
            Some(listener) => {
                let voter = Voter {
                    id: BrokerId(request.voter_id),
                    directory: directory_id(request.voter_directory_id),
                    endpoint: Endpoint::new(listener.host.as_str(), listener.port),
                };
                add(context, &request, voter).await
            }
            None => Err(ApiError {
                code: ErrorCode::InvalidRequest.code(),
                message: "the request has no listener for the new voter".into(),
            }),
        };
        let response = AddRaftVoterResponse::default().with_error_message(None);
        match added {
            Ok(forwarded) => forwarded.unwrap_or(response),
            Err(error) => response.with_error_code(error.code).with_error_message(Some(string(&error.message))),
        }
    }
}

/// Checks first that a node responds at the new voter's endpoint, because the other voters will connect to it there.
async fn add<H: Host>(
    context: &RequestContext<H>,
    request: &AddRaftVoterRequest,
    voter: Voter,
) -> Result<Option<AddRaftVoterResponse>, ApiError> {
    let cluster = &context.services.cluster;
    if cluster.is_active_controller()
        && let Err(error) = api_versions::query(cluster, &voter.endpoint).await
    {
        let Voter { id, endpoint, .. } = &voter;
        return Err(ApiError {
            code: ErrorCode::RequestTimedOut.code(),
            message: format!(
                "cannot reach node {id} at {endpoint} ({error}); start it, or specify its correct address"
            ),
        });
    }
    change(context, request.cluster_id.as_ref(), request, VoterChange::Add(voter)).await
}

impl Handler for RemoveRaftVoterRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> RemoveRaftVoterResponse {
        let (id, directory) = (BrokerId(request.voter_id), directory_id(request.voter_directory_id));
        let removal = VoterChange::Remove(Replica { id, directory });
        let removed = change(context, request.cluster_id.as_ref(), &request, removal).await;
        let response = RemoveRaftVoterResponse::default().with_error_message(None);
        match removed {
            Ok(forwarded) => forwarded.unwrap_or(response),
            Err(error) => response.with_error_code(error.code).with_error_message(Some(string(&error.message))),
        }
    }
}

impl Handler for UpdateRaftVoterRequest {
    /// A voter that restarted at another endpoint reports it to the node that it believes to be the leader.
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> UpdateRaftVoterResponse {
        let cluster = &context.services.cluster;
        let epoch = cluster.metadata.epoch();
        let (leader, at) = cluster.metadata.leader().unzip();
        let current = CurrentLeader::default()
            .with_leader_id(wire_id(leader))
            .with_leader_epoch(epoch.0)
            .with_host(string(at.as_ref().map_or("", |at| at.host.as_str())))
            .with_port(at.as_ref().map_or(-1, |at| i32::from(at.port)));
        let code = match update(cluster, &request, epoch).await {
            Ok(()) => NO_ERROR,
            Err(code) => code,
        };
        UpdateRaftVoterResponse::default().with_error_code(code).with_current_leader(current)
    }
}

async fn update<H: Host>(
    cluster: &Cluster<H>,
    request: &UpdateRaftVoterRequest,
    epoch: LeaderEpoch,
) -> Result<(), i16> {
    if request.cluster_id.as_ref().is_some_and(|id| id.as_str() != cluster.id.0) {
        return Err(ErrorCode::InconsistentClusterId.code());
    }
    if request.current_leader_epoch < epoch.0 {
        return Err(ErrorCode::FencedLeaderEpoch.code());
    }
    if epoch.0 < request.current_leader_epoch {
        return Err(ErrorCode::UnknownLeaderEpoch.code());
    }
    let versions = &request.k_raft_version_feature;
    if !(versions.min_supported_version..=versions.max_supported_version).contains(&KRAFT_VERSION) {
        return Err(ErrorCode::InvalidRequest.code());
    }
    let listener = request.listeners.first().ok_or(ErrorCode::InvalidRequest.code())?;
    let voter = Voter {
        id: BrokerId(request.voter_id),
        directory: directory_id(request.voter_directory_id),
        endpoint: Endpoint::new(listener.host.as_str(), listener.port),
    };
    match cluster.metadata.change_voters(VoterChange::Update(voter)).await {
        Ok(()) => Ok(()),
        Err(ChangeRefusal::NotLeader) => Err(ErrorCode::NotLeaderOrFollower.code()),
        Err(refusal) => Err(refused(refusal).code),
    }
}

/// Returns `None` once the change is committed, or the leader's response if the request was forwarded.
async fn change<H: Host, R: AnyRequest + Sync>(
    context: &RequestContext<H>,
    cluster_id: Option<&StrBytes>,
    request: &R,
    change: VoterChange,
) -> Result<Option<R::Response>, ApiError> {
    let cluster = &context.services.cluster;
    if cluster_id.is_some_and(|id| id.as_str() != cluster.id.0) {
        let message = format!("the request has the wrong cluster id; this cluster's id is {}", cluster.id);
        return Err(ApiError { code: ErrorCode::InconsistentClusterId.code(), message });
    }
    if cluster.host.planted().has(Bug::VoterChangeAnsweredOnly) {
        return Ok(None);
    }
    match cluster.metadata.change_voters(change).await {
        Ok(()) => Ok(None),
        Err(ChangeRefusal::NotLeader) => forward(context, VERSION, request).await.map(Some),
        Err(refusal) => Err(refused(refusal)),
    }
}

fn refused(refusal: ChangeRefusal) -> ApiError {
    let (code, message) = match refusal {
        ChangeRefusal::NotLeader => (ErrorCode::NotController, "this node is not the active controller"),
        ChangeRefusal::TooEarly => (
            ErrorCode::RequestTimedOut,
            "the controller was just elected and has not committed a record yet; try again",
        ),
        ChangeRefusal::Pending => {
            (ErrorCode::RequestTimedOut, "an earlier change of the voters is still pending; retry soon")
        }
        ChangeRefusal::AlreadyVotes => (ErrorCode::DuplicateVoter, "the node is already a voter"),
        ChangeRefusal::DoesNotVote => (ErrorCode::VoterNotFound, "the node is not a voter"),
        ChangeRefusal::LagsBehind => (
            ErrorCode::RequestTimedOut,
            "the node is not fetching the metadata log or has not caught up; start it with the same \
             cluster.id, then retry",
        ),
        ChangeRefusal::NoController => (
            ErrorCode::InvalidRequest,
            "the node does not have the controller role; set process.roles = \"broker,controller\" and restart it",
        ),
        ChangeRefusal::BelowLevel => (
            ErrorCode::UnsupportedVersion,
            "metadata.version is below 2, so voters cannot be changed; once every node runs this release, \
             run `broker features upgrade`",
        ),
        ChangeRefusal::LastVoter => (ErrorCode::InvalidRequest, "cannot remove the last voter; add another one first"),
        ChangeRefusal::NoMajority => (
            ErrorCode::RequestTimedOut,
            "a majority of the new set of voters would be unreachable; start the voters that are down, or \
             remove them first",
        ),
        ChangeRefusal::InDoubt => (
            ErrorCode::RequestTimedOut,
            "the controller changed before the commit; check the voters to see whether the change took effect",
        ),
    };
    ApiError { code: code.code(), message: message.into() }
}
