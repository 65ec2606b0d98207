//! Sends the leaders' proposed in-sync sets to the controller (AlterPartition).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::{Host, buggify};
use model::PartitionId;
use protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, BrokerId as WireBrokerId, topic_id, uuid};
use protocol::{ErrorCode, NO_ERROR};
use roles::replica::InSyncProposal;
use tokio::sync::mpsc;

use super::ReplicaManager;
use crate::LATE;
use crate::cluster::controller_channel::ControllerError;

/// AlterPartition with broker epochs (KIP-903).
pub(super) const ALTER_PARTITION_VERSION: i16 = 3;

/// Brings leaders' proposals to the controller, all that wait in one request.
pub(super) async fn run<H: Host>(
    replicas: Arc<ReplicaManager<H>>,
    mut proposed: mpsc::UnboundedReceiver<(PartitionId, InSyncProposal)>,
) {
    while let Some((id, proposal)) = proposed.recv().await {
        let mut proposals = BTreeMap::from([(id, proposal)]);
        while let Ok((id, proposal)) = proposed.try_recv() {
            proposals.insert(id, proposal);
        }
        if buggify!(replicas.host, "an in-sync set was proposed late") {
            replicas.host.sleep(LATE).await;
        }
        match replicas.cluster.controller.call(ALTER_PARTITION_VERSION, &request(&replicas, &proposals)).await {
            Ok(_) if buggify!(replicas.host, "the answer to a proposal was lost") => {
                proposals.iter().for_each(|(id, proposal)| report_outcome(&replicas, *id, proposal, Outcome::InDoubt));
            }
            Ok(response) => on_response(&replicas, &proposals, &response).await,
            Err(error) => {
                tracing::debug!(%error, "cannot send in-sync set changes to the controller");
                let was_not_sent = matches!(error, ControllerError::Unknown | ControllerError::Unreachable(_));
                if was_not_sent {
                    model::reached!("the controller could not be asked for an in-sync set");
                } else {
                    model::reached!("the controller left a proposal unanswered");
                }
                for (id, proposal) in &proposals {
                    report_outcome(
                        &replicas,
                        *id,
                        proposal,
                        if was_not_sent { Outcome::Refused } else { Outcome::InDoubt },
                    );
                }
                replicas.host.sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

pub(super) fn request<H: Host>(
    replicas: &ReplicaManager<H>,
    proposals: &BTreeMap<PartitionId, InSyncProposal>,
) -> AlterPartitionRequest {
    let mut topics: Vec<TopicData> = Vec::new();
    for (id, proposal) in proposals {
        let members = proposal.in_sync.iter().map(|(member, epoch)| {
            let own = *replicas.cluster.broker_epoch.lock();
            let epoch = if *member == replicas.config.node_id { own } else { *epoch };
            BrokerState::default()
                .with_broker_id(WireBrokerId(member.0))
                .with_broker_epoch(epoch.map_or(-1, |epoch| epoch.0))
        });
        let partition = PartitionData::default()
            .with_partition_index(id.index)
            .with_leader_epoch(proposal.leader_epoch.0)
            .with_partition_epoch(proposal.partition_epoch.0)
            .with_new_isr_with_epochs(members.collect());
        match topics.last_mut().filter(|topic| topic.topic_id == uuid(id.topic)) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(TopicData::default().with_topic_id(uuid(id.topic)).with_partitions(vec![partition])),
        }
    }
    AlterPartitionRequest::default()
        .with_broker_id(WireBrokerId(replicas.config.node_id.0))
        .with_broker_epoch(replicas.cluster.broker_epoch.lock().map_or(-1, |epoch| epoch.0))
        .with_topics(topics)
}

/// What became of a proposal.
#[derive(Clone, Copy)]
enum Outcome {
    /// The new set arrives with the metadata.
    Committed,
    Refused,
    InDoubt,
}

async fn on_response<H: Host>(
    replicas: &ReplicaManager<H>,
    proposals: &BTreeMap<PartitionId, InSyncProposal>,
    response: &AlterPartitionResponse,
) {
    if response.error_code != NO_ERROR {
        // Not the controller, or our registration is not the current one: nothing was changed. A controller that lost
        // its leadership before it could commit does not know itself what became of it.
        let is_in_doubt = response.error_code == ErrorCode::RequestTimedOut.code();
        if is_in_doubt {
            model::reached!("a controller lost its office before it could commit a proposal");
        }
        replicas.cluster.controller.disconnect().await;
        for (id, proposal) in proposals {
            report_outcome(replicas, *id, proposal, if is_in_doubt { Outcome::InDoubt } else { Outcome::Refused });
        }
        replicas.host.sleep(Duration::from_millis(50)).await;
        return;
    }
    let mut codes = BTreeMap::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let id = PartitionId { topic: topic_id(topic.topic_id), index: partition.partition_index };
            codes.insert(id, partition.error_code);
        }
    }
    for (id, proposal) in proposals {
        let outcome = match codes.get(id).map(|&code| ErrorCode::try_from_code(code)) {
            Some(None) => Outcome::Committed,
            // The controller has a newer state, perhaps our own proposal of before. It may not commit, so we ask again.
            Some(Some(ErrorCode::InvalidUpdateVersion | ErrorCode::FencedLeaderEpoch)) | None => Outcome::InDoubt,
            Some(Some(_)) => Outcome::Refused,
        };
        report_outcome(replicas, *id, proposal, outcome);
    }
}

fn report_outcome<H: Host>(replicas: &ReplicaManager<H>, id: PartitionId, proposal: &InSyncProposal, outcome: Outcome) {
    let Some(partition) = replicas.partition(id) else { return };
    let result = match outcome {
        Outcome::Committed => Ok(()),
        Outcome::Refused => partition.in_sync_refused(proposal.partition_epoch),
        Outcome::InDoubt => partition.in_sync_in_doubt(proposal.partition_epoch),
    };
    if let Err(error) = result {
        replicas.handle_error(id, &error);
    }
}
