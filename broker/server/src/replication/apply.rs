//! Applies metadata to this broker's partitions: opens and removes them, and assigns their leaders and settings.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use host::Host;
use model::sorted::SortedSet;
use model::{Bug, Event, Offset, PartitionId, TopicId};
use roles::controller::{
    COPY_THROTTLE, DIRECTORY_THROTTLE, FOLLOWER_THROTTLE, Image, LEADER_THROTTLE, REMOTE_FETCH_THROTTLE, Topic,
};
use roles::replica::Assignment;

use super::ReplicaManager;
use super::partition::{Partition, PartitionError};
use super::throttle::Throttled;
use crate::topic_settings::TopicSettings;

/// A topic of which something changed, and what holds for it.
pub(super) type Changed<'a> = (&'a Topic, TopicSettings);

impl<H: Host> ReplicaManager<H> {
    /// Brings this broker's partitions to what `image` says, skipping topics for which nothing changed since `before`.
    pub(crate) async fn apply(self: &Arc<Self>, before: &Image, image: &Image) {
        let is_first = before.end == Offset::ZERO;
        if is_first {
            self.find_moves(image).await;
            self.set_duplicates_aside(image).await;
            for directory in self.directories.online() {
                self.clear_strays(directory, image).await;
                self.find_incomplete_logs(directory, image).await;
            }
        }
        self.release_incomplete_logs(image).await;
        let gone = before.topics.values().filter(|topic| !image.topics.contains_key(&topic.id));
        let notices = !self.host.planted().has(Bug::DeletedTopicsStay);
        self.remove_all(image, gone.flat_map(|topic| replicas(topic, |_| notices))).await;
        let has_same_defaults = image.has_broker_configs_of(before);
        if !has_same_defaults {
            let keeps = self.host.planted().has(Bug::ThrottleNeverLifted);
            for (throttle, setting) in [
                (&self.throttles.leader, &LEADER_THROTTLE),
                (&self.throttles.follower, &FOLLOWER_THROTTLE),
                (&self.throttles.directories, &DIRECTORY_THROTTLE),
            ] {
                let rate = setting.number(image, self.config.node_id);
                let is_lifted = rate.is_none_or(|rate| i64::MAX as u64 <= rate);
                if !is_lifted || !keeps {
                    throttle.set(rate);
                }
            }
        }
        if let Some(store) = &self.store {
            let tiering = &self.config.added().tiering;
            for (throttle, setting, configured) in [
                (&self.throttles.uploads, &COPY_THROTTLE, tiering.copy_bytes_per_second_max),
                (&store.throttle, &REMOTE_FETCH_THROTTLE, tiering.fetch_bytes_per_second_max),
            ] {
                let dynamic = setting.dynamic(image, self.config.node_id).and_then(|value| value.parse().ok());
                throttle.set(dynamic.or(Some(configured)));
            }
        }
        let mut retried: SortedSet<TopicId> = self.unopened.lock().iter().map(|id| id.topic).collect();
        retried.extend(self.stalls.take_outdated());
        let is_as_before = |topic: &Arc<Topic>| {
            has_same_defaults
                && !retried.contains(&topic.id)
                && before.topics.get(&topic.id).is_some_and(|known| Arc::ptr_eq(known, topic))
        };
        let changed: Vec<Changed<'_>> = image
            .topics
            .values()
            .filter(|topic| !is_as_before(topic))
            .map(|topic| (&**topic, TopicSettings::of(image, topic, &self.config.topic_defaults)))
            .collect();
        let is_elsewhere = |state: &roles::controller::Partition| !state.replicas.contains(&self.config.node_id);
        self.remove_all(image, changed.iter().flat_map(|(topic, _)| replicas(topic, is_elsewhere))).await;
        let opened = self.open_new(before, image, &changed, is_first).await;
        self.apply_remote_logs(before, image);
        for (topic, settings) in changed {
            let known = before.topics.get(&topic.id);
            for (index, state) in (0..).zip(&topic.partitions) {
                let id = PartitionId { topic: topic.id, index };
                if is_elsewhere(state) {
                    continue;
                }
                let known = known.and_then(|known| known.partitions.get(index as usize));
                self.count_change(id, before, state);
                let Some(partition) = self.partition(id).filter(|one| !self.defer_metadata(one)) else { continue };
                let has_same_replicas =
                    known.is_some_and(|known| known.replicas == state.replicas && known.adding == state.adding);
                let is_newly_placed =
                    opened.contains(&id) || !has_same_replicas || partition.is_outdated.load(Ordering::Acquire);
                if let Err(error) = self.assign(&partition, image, is_newly_placed, settings) {
                    tracing::error!(
                        partition = %id,
                        topic = topic.name,
                        %error,
                        "cannot apply the partition's new state"
                    );
                    self.handle_error(id, &error);
                }
                partition.throttle(Throttled::of(topic, index, self.config.node_id));
                partition.is_outdated.store(false, Ordering::Release);
            }
        }
        self.remove_leftovers(image).await;
        self.fill_closed_logs(image).await;
        self.reset_damaged_logs(image).await;
        self.repair_last_copies(image).await;
    }

    /// Ends all leaderships, because the registration of this process is void. Another process may hold it for a long
    /// time, and meanwhile no metadata reaches the partitions.
    pub(crate) fn resign(&self) {
        for partition in self.partitions() {
            if let Err(error) = partition.resign() {
                self.handle_error(partition.id, &error);
            }
        }
    }

    fn apply_remote_logs(&self, before: &Image, image: &Image) {
        let (before, now) = (before.remote_logs(), image.remote_logs());
        if Arc::ptr_eq(before, now) {
            return;
        }
        for (&id, remote) in now.iter().filter(|(id, now)| before.get(id).is_none_or(|old| !Arc::ptr_eq(old, now))) {
            self.partition(id)
                .filter(|one| !self.defer_metadata(one))
                .inspect(|partition| partition.set_remote(remote));
        }
    }

    /// Counts what changed since the `previous` image, for a partition that this broker leads.
    fn count_change(&self, id: PartitionId, previous: &Image, now: &roles::controller::Partition) {
        let own = self.config.node_id;
        let Some(before) = previous.partition(id).filter(|_| now.leader == Some(own)) else { return };
        if before.in_sync.iter().any(|member| !now.in_sync.contains(member)) {
            self.counters.in_sync_shrinks.add(1);
        }
        if now.in_sync.iter().any(|member| !before.in_sync.contains(member)) {
            self.counters.in_sync_expands.add(1);
        }
        if !before.in_sync.contains(&own) && !previous.eligible_replicas(id).contains(&own) {
            self.counters.unclean_elections.add(1);
        }
    }

    pub(crate) fn assign(
        &self,
        partition: &Partition<H>,
        image: &Image,
        is_newly_placed: bool,
        settings: TopicSettings,
    ) -> Result<(), PartitionError> {
        let Some(state) = image.partition(partition.id) else { return Ok(()) };
        // Never more than there are replicas (KIP-966). As in Kafka, those that are still being added do not count.
        let in_sync_min = settings.in_sync_min.clamp(1, (state.replicas.len() - state.adding.len()).max(1));
        let before = partition.settings();
        partition.configure(settings);
        image.remote_logs().get(&partition.id).inspect(|remote| partition.set_remote(remote));
        if is_newly_placed || before.in_sync_min != settings.in_sync_min {
            self.host.witness(Event::ReplicaPlaced {
                partition: partition.id,
                replicas: state.replicas.clone(),
                in_sync_min: u32::try_from(in_sync_min).unwrap_or(u32::MAX),
            });
        }
        let assignment = Assignment {
            leader: state.leader,
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            replicas: state.replicas.clone(),
            in_sync: state.in_sync.clone(),
            in_sync_min,
        };
        partition.assign(assignment, image.eligible_replicas(partition.id))
    }
}

/// The partitions of a topic of which `is_one` is true, with its name.
fn replicas(
    topic: &Topic,
    is_one: impl Fn(&roles::controller::Partition) -> bool,
) -> impl Iterator<Item = (PartitionId, &str)> {
    let partitions = (0..).zip(&topic.partitions).filter(move |(_, state)| is_one(state));
    partitions.map(|(index, _)| (PartitionId { topic: topic.id, index }, topic.name.as_str()))
}
