//! Replication of the internal topics, which are created automatically and so are easily overlooked.
//!
//! Without configuration they have Kafka's three replicas, or one on each broker of a smaller cluster. When more
//! brokers become active, the controller adds replicas with ordinary reassignments. It leaves a partition alone while
//! that moves, and does not add back what an operator has taken away.
//!
//! What it must remember for this it keeps among the topic's settings, under names that clients can neither see nor
//! set. Earlier releases store such settings and ignore them.

use model::{BrokerId, Bug, PartitionId, TopicId};

use super::draft::Draft;
use super::record::TopicConfig;
use super::{Controller, Decision, Image, NewTopic, Partition, Record, Topic, TopicSetting, placement, reassign};
use crate::limits::PARTITIONS_CREATED_AT_ONCE_MAX;

/// The committed offsets and the members of groups.
pub const GROUPS_TOPIC: &str = "__consumer_offsets";
/// The state of transactions.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// The state of share-partitions.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";
const TOPICS: [&str; 3] = [GROUPS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC];

/// Kafka's default of `offsets.topic.replication.factor` and `transaction.state.log.replication.factor`.
const FACTOR: usize = 3;
/// Kafka's default of `transaction.state.log.min.isr`.
const IN_SYNC_MIN: usize = 2;
const IN_SYNC_MIN_SETTING: &str = "min.insync.replicas";

/// The replication factor requested at creation. A controller on its own node may not have the brokers' keys.
const REQUESTED: &str = "internal.replication.factor.requested";
/// The replication factor that was possible when an operator chose a smaller one.
const DECLINED: &str = "internal.replication.factor.declined";

/// What the controller's configuration says of the internal topics; none: automatic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InternalTopics {
    /// `offsets.topic.replication.factor`
    pub groups_factor: Option<i16>,
    /// `transaction.state.log.replication.factor`
    pub transactions_factor: Option<i16>,
    /// `transaction.state.log.min.isr`
    pub transactions_in_sync_min: Option<i16>,
    /// `share.coordinator.state.topic.replication.factor`
    pub shares_factor: Option<i16>,
    /// `share.coordinator.state.topic.min.isr`
    pub shares_in_sync_min: Option<i16>,
}

pub(super) fn is_internal(topic: &str) -> bool {
    TOPICS.contains(&topic)
}

impl Controller {
    /// The replication factor of a new topic whose request names none.
    pub(super) fn default_factor(&self, draft: &Draft, name: &str) -> i16 {
        if !is_internal(name) {
            return self.settings.default_replication_factor;
        }
        let automatic = self.automatic_factor().min(draft.image.brokers.len()).max(1);
        self.configured_factor(name).unwrap_or(i16::try_from(automatic).unwrap_or(i16::MAX))
    }

    /// Adds the settings that a new internal topic needs.
    pub(super) fn settle_new_topic(&self, draft: &mut Draft, id: TopicId, request: &NewTopic) {
        if !is_internal(&request.name) {
            return;
        }
        let factor = draft.image.partition(PartitionId { topic: id, index: 0 }).map_or(0, final_factor);
        let is_requested = request.replication_factor != -1 || !request.assignments.is_empty();
        if is_requested && self.configured_factor(&request.name).is_none() {
            set(draft, id, REQUESTED, factor);
        }
        self.raise_in_sync_min(draft, id, factor);
    }

    /// An operator has started or cancelled a partition's reassignment, so fewer replicas than possible are intended.
    pub(super) fn respect_reassignment(&self, draft: &mut Draft, id: PartitionId) {
        let Some(topic) = draft.image.topics.get(&id.topic).filter(|topic| is_internal(&topic.name)) else { return };
        let possible = self.wanted_factor(topic).min(draft.image.brokers.len());
        let has_fewer = draft.image.partition(id).is_some_and(|partition| final_factor(partition) < possible);
        if has_fewer && noted(topic, DECLINED) < Some(possible) {
            set(draft, id.topic, DECLINED, possible);
        }
    }

    /// Uses a decision that changes nothing to add missing replicas. Heartbeats bring one every few seconds.
    pub(super) fn with_growth(&self, decision: Decision) -> Decision {
        if !decision.records.is_empty() || self.settings.planted.has(Bug::InternalTopicsNeverGrow) {
            return decision;
        }
        let image = &self.image;
        let active: Vec<BrokerId> = image.brokers.keys().copied().filter(|&broker| image.is_active(broker)).collect();
        let mut draft = None;
        for topic in TOPICS.into_iter().filter_map(|name| image.topic_by_name(name)) {
            let declined = noted(topic, DECLINED).unwrap_or(0);
            if image.brokers.len() < declined {
                // The cluster has shrunk, which is why the operator took replicas away. It may grow again.
                set(draft.get_or_insert_with(|| self.draft()), topic.id, DECLINED, image.brokers.len());
            }
            let factor = self.wanted_factor(topic).min(active.len());
            if declined < factor && topic.partitions.iter().any(|partition| can_grow(partition, factor)) {
                self.grow(draft.get_or_insert_with(|| self.draft()), topic, &active, factor);
            }
        }
        Decision { records: draft.map_or_else(Vec::new, |draft| draft.records), ..decision }
    }

    fn grow(&self, draft: &mut Draft, topic: &Topic, active: &[BrokerId], factor: usize) {
        model::reached!("an internal topic was given more replicas");
        let growing = (0..).zip(&topic.partitions).filter(|(_, partition)| can_grow(partition, factor));
        for (turn, (index, partition)) in growing.take(PARTITIONS_CREATED_AT_ONCE_MAX / 2).enumerate() {
            let mut replicas = partition.replicas.clone();
            placement::extend(&draft.image, &mut replicas, active, factor, turn);
            let adding = replicas[partition.replicas.len()..].to_vec();
            let id = PartitionId { topic: topic.id, index };
            // Only a move that removes every in-sync replica is refused.
            if let Ok(change) = reassign::moved(draft, id, partition, replicas, adding, Vec::new()) {
                draft.push(Record::PartitionChange(change));
            }
        }
        self.raise_in_sync_min(draft, topic.id, factor);
    }

    /// Gives a topic other than `__consumer_offsets` its minimum of in-sync replicas, unless it has its own. The
    /// automatic one begins with three replicas: with two, it would let one failure stop all transactions. A leader
    /// does not count replicas that are still being added.
    fn raise_in_sync_min(&self, draft: &mut Draft, id: TopicId, factor: usize) {
        let Some(topic) = draft.image.topics.get(&id) else { return };
        let configured = match topic.name.as_str() {
            TRANSACTIONS_TOPIC => self.settings.internal_topics.transactions_in_sync_min,
            SHARE_STATE_TOPIC => self.settings.internal_topics.shares_in_sync_min,
            _ => return,
        };
        if topic.configs.contains_key(IN_SYNC_MIN_SETTING) {
            return;
        }
        let is_too_low = FACTOR <= factor && self.inherited_in_sync_min(&draft.image) < Some(IN_SYNC_MIN);
        let in_sync_min = configured.and_then(|min| usize::try_from(min).ok()).or(is_too_low.then_some(IN_SYNC_MIN));
        if let Some(in_sync_min) = in_sync_min {
            set(draft, id, IN_SYNC_MIN_SETTING, in_sync_min);
        }
    }

    fn inherited_in_sync_min(&self, image: &Image) -> Option<usize> {
        let sources = TopicSetting::of_topic(IN_SYNC_MIN_SETTING)?.sources(image, None, &self.settings.topic_defaults);
        sources.first()?.1.parse().ok()
    }

    /// How many replicas the topic has in a cluster that is large enough.
    fn wanted_factor(&self, topic: &Topic) -> usize {
        let configured = self.configured_factor(&topic.name).and_then(|factor| usize::try_from(factor).ok());
        configured.or_else(|| noted(topic, REQUESTED)).unwrap_or_else(|| self.automatic_factor())
    }

    fn configured_factor(&self, name: &str) -> Option<i16> {
        let InternalTopics { groups_factor, transactions_factor, shares_factor, .. } = self.settings.internal_topics;
        match name {
            GROUPS_TOPIC => groups_factor,
            TRANSACTIONS_TOPIC => transactions_factor,
            _ => shares_factor,
        }
    }

    fn automatic_factor(&self) -> usize {
        FACTOR.max(usize::try_from(self.settings.default_replication_factor).unwrap_or(0))
    }
}

/// Without a leader, new replicas would have nothing to copy.
fn can_grow(partition: &Partition, factor: usize) -> bool {
    partition.replicas.len() < factor && !partition.is_moving() && partition.leader.is_some()
}

/// How many replicas the partition has once its reassignment, if any, is complete.
fn final_factor(partition: &Partition) -> usize {
    partition.replicas.len() - partition.removing.len()
}

fn noted(topic: &Topic, name: &str) -> Option<usize> {
    topic.configs.get(name)?.parse().ok()
}

fn set(draft: &mut Draft, topic: TopicId, name: &str, value: usize) {
    draft.push(Record::TopicConfig(TopicConfig { topic, name: name.into(), value: Some(value.to_string()) }));
}
