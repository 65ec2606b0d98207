//! Guards of the requests that need a permission on the cluster.

use protocol::messages::create_acls_response::AclCreationResult;
use protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use protocol::messages::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult;
use protocol::messages::*;

use super::{Access, Guard, Guarded};
use crate::api::admin::{alter_replica_log_dirs, elect_leaders, reassignments};
use crate::api::forward::ApiError;
use crate::api::security::{quotas, users};

const MESSAGE: &str = "Cluster authorization failed.";

/// Each line is a request and its response when it is denied; by default, only the error code.
macro_rules! of_the_cluster {
    ($($request:ident $(=> $response:expr)?;)+) => {
        $(impl Guarded for $request {
            fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
                let response: fn(&Self, i16) -> Self::Response = of_the_cluster!(response $($response)?);
                Guard::unless(access.cluster_denial(), |code| response(self, code))
            }
        })+
    };
    (response) => { |_, code| Self::Response::default().with_error_code(code) };
    (response $response:expr) => { $response };
}

fn error(code: i16) -> ApiError {
    ApiError { code, message: MESSAGE.into() }
}

of_the_cluster! {
    AddRaftVoterRequest;
    AllocateProducerIdsRequest;
    AlterClientQuotasRequest => |request, code| quotas::refuse_all(request, &error(code));
    AlterPartitionReassignmentsRequest => |request, code| reassignments::refuse_all(request, &error(code));
    AlterPartitionRequest;
    AlterReplicaLogDirsRequest => alter_replica_log_dirs::refuse_all;
    AlterUserScramCredentialsRequest => |request, code| users::refuse_all(request, &error(code));
    AssignReplicasToDirsRequest;
    BeginQuorumEpochRequest;
    BrokerHeartbeatRequest;
    BrokerRegistrationRequest;
    CreateAclsRequest => |request, code| {
        let result = AclCreationResult::default().with_error_code(code).with_error_message(Some(string(MESSAGE)));
        CreateAclsResponse::default().with_results(vec![result; request.creations.len()])
    };
    DeleteAclsRequest => |request, code| {
        let result = DeleteAclsFilterResult::default().with_error_code(code).with_error_message(Some(string(MESSAGE)));
        DeleteAclsResponse::default().with_filter_results(vec![result; request.filters.len()])
    };
    DescribeAclsRequest;
    DescribeClientQuotasRequest => |_, code|
        DescribeClientQuotasResponse::default().with_error_code(code).with_entries(None);
    DescribeLogDirsRequest;
    DescribeQuorumRequest;
    DescribeUserScramCredentialsRequest => |request, code| {
        let result = DescribeUserScramCredentialsResult::default().with_error_code(code);
        // As in Kafka, there is a result for each user, but without the name.
        let results = request.users.iter().flatten().map(|_| result.clone());
        DescribeUserScramCredentialsResponse::default().with_error_code(code).with_results(results.collect())
    };
    EndQuorumEpochRequest;
    EnvelopeRequest;
    FetchSnapshotRequest;
    ListConfigResourcesRequest;
    ListPartitionReassignmentsRequest => reassignments::refuse_listing;
    RemoveRaftVoterRequest;
    UnregisterBrokerRequest;
    UpdateFeaturesRequest;
    UpdateRaftVoterRequest;
    VoteRequest;
}

impl Guarded for ElectLeadersRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        Guard::unless(access.cluster_denial(), |code| {
            // Version 0 has no top-level error code.
            elect_leaders::refuse_all(self, &error(code)).with_error_code(if access.version() == 0 { 0 } else { code })
        })
    }
}

/// Everyone may learn the brokers. The handler shows the authorized operations only with Describe.
impl Guarded for DescribeClusterRequest {
    fn guard(&mut self, _: &Access) -> Guard<Self::Response> {
        Guard::Allowed
    }
}
