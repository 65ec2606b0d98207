//! The share coordinator as a [`Role`], with its state in `__share_group_state`.

mod calls;
pub(crate) mod lost_state;
mod records;
pub(crate) mod wire;

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use config::Config;
use config::shares::ShareConfig;
use host::Host;
use model::{BatchHeader, LeaderEpoch, PartitionId, Planted, StateFields, Time, TopicId};
use protocol::records::Record;
use roles::controller::Image;
use roles::footprint::{Footprint, Growth};
use roles::group::Name;
use roles::group::share::ShareDescription;
use roles::replica::Ticket;
use roles::share::{LogRecord, Operation, ShareCoordinator, ShareKey, StateError, StateRecord, StoredState};

pub(super) use self::calls::CallLimits;
use super::role::{Decision, InternalTopic, Kind, Moment, ResultFilter, Role};
use super::{Coordinators, SHARE_STATE_TOPIC};

/// The key type of FindCoordinator.
pub(crate) const KEY_TYPE: i8 = 2;

pub(crate) struct StateRequest {
    coordinator_key: Name,
    key: ShareKey,
    operation: Operation,
}

/// `metadata.version` was raised or lowered.
pub(crate) struct LevelChanged;

/// `group:topic id:partition`, as in Kafka.
fn coordinator_key(ShareKey { group, partition }: &ShareKey) -> Name {
    format!("{group}:{}:{}", URL_SAFE_NO_PAD.encode(partition.topic.0.to_be_bytes()), partition.index).into()
}

/// The reverse. A group id may contain colons.
pub(crate) fn parse_coordinator_key(text: &str) -> Option<ShareKey> {
    let (rest, index) = text.rsplit_once(':')?;
    let (group, topic) = rest.rsplit_once(':').filter(|(group, _)| !group.trim().is_empty())?;
    let topic = TopicId(u128::from_be_bytes(URL_SAFE_NO_PAD.decode(topic).ok()?.try_into().ok()?));
    Some(ShareKey { group: group.into(), partition: PartitionId { topic, index: index.parse().ok()? } })
}

/// The share-partitions that have state.
pub(crate) fn keys_of(group: &ShareDescription) -> Vec<ShareKey> {
    let key = |topic, index| ShareKey { group: group.group.clone(), partition: PartitionId { topic, index } };
    group.initialized.iter().flat_map(|(&topic, all)| all.iter().map(move |&index| key(topic, index))).collect()
}

impl Role for ShareCoordinator {
    const KIND: Kind = Kind {
        topic: SHARE_STATE_TOPIC,
        key_type: KEY_TYPE,
        new_topic: |config| {
            let ShareConfig { partitions, replication_factor, segment_bytes, in_sync_min, .. } = config.shares;
            InternalTopic { partitions, replication_factor, segment_bytes, in_sync_min }
        },
    };

    type Request = StateRequest;
    /// The state after the operation.
    type Response = StoredState;
    type Error = StateError;
    type Event = LevelChanged;
    type Effect = Infallible;
    type ReplayState = ();

    fn new(_: &Config, planted: Planted, _: Time) -> ShareCoordinator {
        ShareCoordinator::new(planted)
    }

    fn key(request: &StateRequest) -> Option<&str> {
        Some(&request.coordinator_key)
    }

    fn may_write(request: &StateRequest) -> bool {
        request.operation != Operation::Summarize
    }

    fn needs_confirmation(_: &StateRequest) -> ResultFilter<Self> {
        |result| result == Err(&StateError::NotInitialized)
    }

    fn replay(&mut self, _: &BatchHeader, record: &Record, (): &mut ()) -> Result<(), String> {
        records::decode(record).map(|record| self.apply_logged(record))
    }

    fn replay_gap(&mut self) {
        self.apply_gap();
    }

    fn risks(&self) -> Vec<String> {
        let risk = "share groups may deliver finished records again, or lose a reset of their offsets; \
                    check them with `broker group describe`";
        vec![risk.into()]
    }

    fn matches_replay(&self, replayed: &ShareCoordinator) -> bool {
        self.states() == replayed.states()
    }

    fn footprint(&self) -> Footprint {
        self.footprint()
    }

    fn growth(&self, _: &Image, request: &StateRequest) -> Growth {
        self.growth(&request.key, &request.operation)
    }

    fn fields(&self) -> StateFields {
        self.fields()
    }

    fn on_request(
        &mut self,
        moment: Moment<'_>,
        ticket: Ticket,
        request: Box<StateRequest>,
        out: &mut Vec<Decision<Self>>,
    ) {
        let StateRequest { coordinator_key: of, key, operation } = *request;
        let response = self.decide(&key, &operation).map(|record| {
            if let Some(record) = record {
                let has_updates = moment.cluster.metadata_version().has_share_updates();
                let records = if has_updates { self.as_update_or_snapshot(record) } else { self.as_snapshot(record) };
                append(self, moment, records, out);
            }
            self.states().get(&key).cloned().unwrap_or(StoredState::starting_at(0, None))
        });
        out.push(Decision::Reply { ticket, response, of: Some(of) });
    }

    fn level_changed() -> Option<LevelChanged> {
        Some(LevelChanged)
    }

    fn begin(&mut self, moment: Moment<'_>, out: &mut Vec<Decision<Self>>) {
        self.on_event(moment, LevelChanged, out);
    }

    /// Before a downgrade, replaces all updates by snapshots, which earlier releases can read.
    fn on_event(&mut self, moment: Moment<'_>, _: LevelChanged, out: &mut Vec<Decision<Self>>) {
        if moment.cluster.metadata_version().has_share_updates() {
            return;
        }
        let whole = |key: &ShareKey| StateRecord { key: key.clone(), state: self.states().get(key).cloned() };
        let records = self.updated().flat_map(|key| self.as_snapshot(whole(key))).collect();
        append(self, moment, records, out);
    }

    fn perform<H: Host>(
        _: Arc<Coordinators<H>>,
        _: LeaderEpoch,
        effect: Infallible,
    ) -> Pin<Box<dyn Future<Output = LevelChanged> + Send>> {
        match effect {}
    }
}

fn append(
    coordinator: &mut ShareCoordinator,
    moment: Moment<'_>,
    logged: Vec<LogRecord>,
    out: &mut Vec<Decision<ShareCoordinator>>,
) {
    for one in logged {
        let (of, record) = (coordinator_key(&one.record.key), records::encode(&one, moment.clock));
        out.push(Decision::Append { of, record, writer: None });
        coordinator.apply_logged(one);
    }
}
