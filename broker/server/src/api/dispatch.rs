//! Which request goes where: one match.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::FutureExt;
use host::{FileRange, Host};
use model::Time;
use protocol::messages::StrBytes;
use protocol::{Request, Response};

use super::Services;
use super::admin::{
    alter_configs, create_partitions, create_topics, delete_topics, describe_configs, describe_log_dirs,
    describe_quorum, elect_leaders, list_config_resources, raft_voters, reassignments, unregister_broker,
    update_features,
};
use super::asked;
use super::controller::{
    allocate_producer_ids, alter_partition, assign_replicas_to_dirs, broker_heartbeat, broker_registration, quorum,
};
use super::discovery::{api_versions, describe_cluster, describe_topic_partitions, metadata};
use super::groups::{
    consumer_group_describe, consumer_group_heartbeat, delete_groups, describe_groups, find_coordinator, heartbeat,
    join_group, leave_group, list_groups, offset_commit, offset_delete, offset_fetch, sync_group,
};
use super::records::{delete_records, describe_producers, fetch, list_offsets, offset_for_leader_epoch, produce};
use super::transactions::init_producer_id;
use super::transactions::{
    add_offsets, add_partitions, describe, end, list, offset_commit as offsets_of_transaction, write_markers,
};
use crate::memory::{Account, Charge};

/// An answer, and what is sent with it.
pub(crate) struct Reply {
    pub(crate) response: Response,
    /// Of each partition of a fetch: records that go from their file to the client, in the place of those in the response.
    pub(crate) in_files: Vec<Option<FileRange>>,
    /// The memory of a fetch response, which is charged while it is put together.
    pub(crate) charge: Option<Charge>,
}

impl From<Response> for Reply {
    fn from(response: Response) -> Reply {
        Reply { response, in_files: Vec::new(), charge: None }
    }
}

/// How a request is answered.
#[allow(clippy::large_enum_variant, reason = "a box would cost every immediate response an allocation")]
pub(crate) enum Answer {
    Now(Reply),
    /// Its work has begun; none says that no answer is due after all.
    Later(Pin<Box<dyn Future<Output = Option<Reply>> + Send>>),
    /// The client asked for none (acks=0).
    Never,
    /// The same, and it did not get what it wanted: the end of its connection is all that can tell it.
    HangUp,
}

impl Answer {
    pub(crate) fn now(reply: impl Into<Reply>) -> Answer {
        Answer::Now(reply.into())
    }

    pub(crate) fn later(reply: impl Future<Output: Into<Reply>> + Send + 'static) -> Answer {
        Answer::Later(Box::pin(reply.map(|reply| Some(reply.into()))))
    }
}

/// What a request's header and its connection tell of it.
pub(crate) struct Origin<'a> {
    pub(crate) version: i16,
    /// The name of the listener by which it came.
    pub(crate) listener: &'a Arc<str>,
    /// When the answer before its own left.
    pub(crate) answered: Option<Time>,
    pub(crate) client: Client<'a>,
    pub(crate) account: &'a Arc<Account>,
}

/// What a client says of itself, and where it is.
#[derive(Clone, Copy)]
pub(crate) struct Client<'a> {
    pub(crate) id: Option<&'a StrBytes>,
    pub(crate) host: &'a Arc<str>,
}

/// True if the response can be far larger than the request, and the request can be processed twice without harm.
pub(crate) fn is_query(request: &Request) -> bool {
    matches!(
        request,
        Request::Metadata(_)
            | Request::DescribeTopicPartitions(_)
            | Request::DescribeConfigs(_)
            | Request::DescribeLogDirs(_)
            | Request::DescribeProducers(_)
            | Request::DescribeGroups(_)
            | Request::DescribeTransactions(_)
            | Request::ConsumerGroupDescribe(_)
            | Request::OffsetFetch(_)
            | Request::ListGroups(_)
            | Request::ListTransactions(_)
            | Request::ListConfigResources(_)
            | Request::ListPartitionReassignments(_)
    )
}

/// False if little of the request stays in memory while its response waits. Records are in the log by then, unless the coordinator of
/// their transaction must be asked first.
pub(crate) fn stays_in_memory(request: &Request) -> bool {
    !matches!(request, Request::Produce(produce) if produce.transactional_id.is_none())
}

/// Begins a request's work.
pub(crate) fn route<H: Host>(services: &Arc<Services<H>>, origin: Origin<'_>, request: Request) -> Answer {
    let Origin { version, listener, answered, client, account } = origin;
    asked::note(&request);
    match request {
        Request::ApiVersions(request) => Answer::now(api_versions::handle(&services.cluster, version, &request)),
        Request::Metadata(request) => metadata::handle(services, version, listener.clone(), request),
        Request::Produce(request) => produce::handle(services, version, request),
        Request::Fetch(request) => fetch::handle(services, version, answered, account, request),
        Request::ListOffsets(request) => Answer::now(list_offsets::handle(services, version, request)),
        Request::OffsetForLeaderEpoch(request) => Answer::now(offset_for_leader_epoch::handle(services, request)),
        Request::DescribeLogDirs(request) => Answer::now(describe_log_dirs::handle(services, &request)),
        Request::CreateTopics(request) => create_topics::handle(services, version, request),
        Request::DeleteRecords(request) => delete_records::handle(services, version, &request),
        Request::InitProducerId(request) => init_producer_id::handle(services, version, request),
        Request::AllocateProducerIds(request) => allocate_producer_ids::handle(&services.cluster, request),
        Request::AssignReplicasToDirs(request) => assign_replicas_to_dirs::handle(&services.cluster, request),
        Request::DescribeProducers(request) => Answer::now(describe_producers::handle(services, request)),
        Request::DescribeCluster(request) => {
            Answer::now(describe_cluster::handle(&services.cluster, version, listener, &request))
        }
        Request::DeleteTopics(request) => delete_topics::handle(&services.cluster, version, request),
        Request::CreatePartitions(request) => create_partitions::handle(&services.cluster, request),
        Request::DescribeTopicPartitions(request) => {
            Answer::now(describe_topic_partitions::handle(&services.cluster, &request))
        }
        Request::DescribeConfigs(request) => Answer::now(describe_configs::handle(&services.cluster, &request)),
        Request::IncrementalAlterConfigs(request) => alter_configs::handle_incremental(&services.cluster, request),
        Request::AlterConfigs(request) => alter_configs::handle_whole(&services.cluster, request),
        Request::ListConfigResources(request) => {
            Answer::now(list_config_resources::handle(&services.cluster, version, &request))
        }
        Request::ElectLeaders(request) => elect_leaders::handle(&services.cluster, version, request),
        Request::AlterPartitionReassignments(request) => {
            reassignments::handle_alter(&services.cluster, version, request)
        }
        Request::ListPartitionReassignments(request) => {
            Answer::now(reassignments::handle_list(&services.cluster, &request))
        }
        Request::UnregisterBroker(request) => unregister_broker::handle(&services.cluster, request),
        Request::UpdateFeatures(request) => update_features::handle(&services.cluster, version, request),
        Request::FindCoordinator(request) => {
            Answer::now(find_coordinator::handle(services, version, listener, request))
        }
        Request::JoinGroup(request) => join_group::handle(services, version, client, request),
        Request::SyncGroup(request) => sync_group::handle(services, request),
        Request::Heartbeat(request) => heartbeat::handle(services, &request),
        Request::LeaveGroup(request) => leave_group::handle(services, version, request),
        Request::OffsetCommit(request) => offset_commit::handle(services, version, request),
        Request::OffsetFetch(request) => offset_fetch::handle(services, version, request),
        Request::OffsetDelete(request) => offset_delete::handle(services, request),
        Request::ListGroups(request) => list_groups::handle(services, request),
        Request::DescribeGroups(request) => describe_groups::handle(services, version, request),
        Request::DeleteGroups(request) => delete_groups::handle(services, request),
        Request::ConsumerGroupHeartbeat(request) => consumer_group_heartbeat::handle(services, client, request),
        Request::ConsumerGroupDescribe(request) => consumer_group_describe::handle(services, version, request),
        Request::AddPartitionsToTxn(request) => add_partitions::handle(services, version, request),
        Request::AddOffsetsToTxn(request) => add_offsets::handle(services, version, request),
        Request::EndTxn(request) => end::handle(services, version, request),
        Request::TxnOffsetCommit(request) => offsets_of_transaction::handle(services, version, request),
        Request::WriteTxnMarkers(request) => write_markers::handle(services, request),
        Request::DescribeTransactions(request) => describe::handle(services, request),
        Request::ListTransactions(request) => list::handle(services, request),
        Request::AddRaftVoter(request) => raft_voters::handle_add(&services.cluster, request),
        Request::RemoveRaftVoter(request) => raft_voters::handle_remove(&services.cluster, request),
        Request::UpdateRaftVoter(request) => raft_voters::handle_update(&services.cluster, request),
        Request::AlterPartition(request) => alter_partition::handle(&services.cluster, request),
        Request::BrokerRegistration(request) => broker_registration::handle(&services.cluster, request),
        Request::BrokerHeartbeat(request) => broker_heartbeat::handle(&services.cluster, request),
        Request::DescribeQuorum(request) => describe_quorum::handle(&services.cluster, version, request),
        Request::Vote(_) | Request::BeginQuorumEpoch(_) | Request::EndQuorumEpoch(_) | Request::FetchSnapshot(_) => {
            quorum::handle(&services.cluster, version, request)
        }
    }
}
