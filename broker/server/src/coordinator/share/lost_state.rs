//! Finds share-partitions whose state is lost, and starts them over at the beginning of their partition.
//!
//! Fault model: `__share_group_state` may lose records whenever a partition of it gets a new leader, and the topic may
//! be deleted. Only the group coordinator then knows that there was state, so its broker checks after each such change.

use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::sorted::SortedMap;
use model::{LeaderEpoch, PartitionId};
use protocol::ErrorCode;
use protocol::messages::initialize_share_group_state_request::PartitionData;
use protocol::messages::{InitializeShareGroupStateRequest, ReadShareGroupStateSummaryRequest};
use roles::controller::Image;
use roles::group::share::{ShareRequest, ShareResponse};
use roles::group::{Answer, Ask, Groups, Kind, Name};
use roles::share::ShareKey;

use super::coordinator_key;
use crate::coordinator::{CoordinatorError, Coordinators, GROUPS_TOPIC, SHARE_STATE_TOPIC, group, partition_of};

const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// Below every epoch that a group coordinator assigns, so a request with it cannot replace existing state.
const LOST_STATE_EPOCH: i32 = 0;

type Epochs = SortedMap<PartitionId, LeaderEpoch>;

pub(crate) async fn run<H: Host>(coordinators: Arc<Coordinators<H>>) {
    if model::planted!(
        coordinators.host.planted(),
        "lost-share-state-stays-lost",
        missing: "A share group starts over in a partition whose state is lost.",
        had: "Trial's broker",
        breaks: "after an unclean election in `__share_group_state`, no worker gets a record again",
    ) {
        return;
    }
    let (mut images, own) = (coordinators.cluster.applied.subscribe(), Some(coordinators.config.node_id));
    // For each of this broker's group coordinators, the share coordinators with which it was last compared.
    let mut checked: SortedMap<(PartitionId, LeaderEpoch), Epochs> = SortedMap::new();
    loop {
        let image = images.borrow_and_update().clone();
        let (states, mut groups) = (leader_epochs(&image, SHARE_STATE_TOPIC), leader_epochs(&image, GROUPS_TOPIC));
        groups.retain(|&id, _| image.partition(id).is_some_and(|partition| partition.leader == own));
        checked.retain(|(id, epoch), _| groups.get(id) == Some(epoch));
        for shard in groups {
            let checked = checked.entry(shard).or_default();
            checked.retain(|id, epoch| states.get(id) == Some(&*epoch));
            let due: Epochs =
                states.iter().filter(|(id, _)| !checked.contains_key(id)).map(|(&id, &epoch)| (id, epoch)).collect();
            if !due.is_empty() {
                checked.extend(coordinators.check_share_groups(&image, shard.0, due).await.unwrap_or_default());
            }
        }
        if checked.values().any(|checked| *checked != states) {
            coordinators.host.sleep(RETRY_BACKOFF).await;
        } else if images.changed().await.is_err() {
            return;
        }
    }
}

/// The partitions of a topic that have a leader.
fn leader_epochs(image: &Image, topic: &str) -> Epochs {
    let Some(topic) = image.topic_by_name(topic) else { return Epochs::new() };
    let ids = (0..).take(topic.partitions.len()).map(|index| PartitionId { topic: topic.id, index });
    ids.filter_map(|id| Some((id, image.partition(id).filter(|one| one.leader.is_some())?.leader_epoch))).collect()
}

impl<H: Host> Coordinators<H> {
    /// Checks the state that one group coordinator expects at the share coordinators in `due`, and returns those of
    /// them that have it now. `None` if the group coordinator is unavailable.
    async fn check_share_groups(&self, image: &Image, shard: PartitionId, mut due: Epochs) -> Option<Epochs> {
        let Answer::Listed(groups) =
            group::base(self.send_to::<Groups>(Some(shard), Ask::List.into(), None).await).ok()?
        else {
            return None;
        };
        for listed in groups.into_iter().filter(|listed| listed.kind == Kind::Share) {
            for key in self.initialized(&listed.group).await? {
                let coordinator = partition_of(image, SHARE_STATE_TOPIC, &coordinator_key(&key))?;
                if due.contains_key(&coordinator) && self.start_over_if_lost(image, &key).await.is_err() {
                    due.remove(&coordinator);
                }
            }
        }
        Some(due)
    }

    async fn initialized(&self, group: &Name) -> Option<Vec<ShareKey>> {
        match self.ask_group(Ask::Share { group: group.clone(), request: ShareRequest::Describe }).await {
            Ok(Answer::Share(ShareResponse::Described(description))) => Some(super::keys_of(&description)),
            Err(CoordinatorError::Refused(_)) => Some(Vec::new()),
            _ => None,
        }
    }

    async fn start_over_if_lost(&self, image: &Image, key: &ShareKey) -> Result<(), ErrorCode> {
        let summary = self.call_share_coordinator::<ReadShareGroupStateSummaryRequest>(key, Default::default()).await?;
        let is_missing = summary.state_epoch == LOST_STATE_EPOCH && summary.start_offset < 0;
        // The group may have deleted it in the meantime.
        if !is_missing || !self.initialized(&key.group).await.ok_or(ErrorCode::NotCoordinator)?.contains(key) {
            return Ok(());
        }
        let request = PartitionData::default().with_state_epoch(LOST_STATE_EPOCH).with_start_offset(0);
        self.call_share_coordinator::<InitializeShareGroupStateRequest>(key, request).await?;
        model::reached!("a share group started over because its state was lost");
        tracing::warn!(
            group = &*key.group,
            topic = image.topics.get(&key.partition.topic).map(|topic| topic.name.as_str()),
            partition = key.partition.index,
            "the share group's state is lost; all records of the partition are delivered again. To skip them, stop the \
             group's members and reset its offsets"
        );
        Ok(())
    }
}
