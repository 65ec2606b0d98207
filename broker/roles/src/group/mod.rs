//! The group coordinator: membership, assignments and offsets. One for each partition of `__consumer_offsets`.
//!
//! ```text
//!   a request ──────▶ ┌────────┐ ──▶ Append: records from which the next coordinator rebuilds the state
//!   time passes ────▶ │ Groups │ ──▶ Reply: after the records that it depends on are committed
//!   the log, once ──▶ └────────┘
//! ```
//! In a classic group (`classic.rs`) members join at a barrier for each generation, and the group leader assigns
//! partitions. In a consumer group (`consumer.rs`, KIP-848) the coordinator assigns them, and reconciles each member
//! through its heartbeats. A streams group (`streams`, KIP-1071) does the same with tasks. These types and standalone
//! consumers have offsets (`offsets.rs`). Share groups (`share`) share only the namespace.
//!
//! Safety: state that outlives a session is logged before a member learns of it. A replaced or delayed member is fenced
//! by its generation or epoch.
//!
//! This module uses no wire formats, logs, clocks or randomness: each step gets the time and 128 random bits.

mod answer;
mod ask;
mod assignors;
mod classic;
mod consumer;
mod describe;
mod fields;
mod footprint;
mod messages;
mod offsets;
mod record;
mod released;
pub mod share;
mod sizes;
mod staged;
pub mod streams;
#[cfg(test)]
mod tests;
mod topics_hash;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::sorted::{SortedMap, SortedSet};
use model::{Bug, Marker, Planted, ProducerId, Time, Timestamp};

pub use self::answer::{
    Answer, ConsumerDescribed, Described, DescribedConsumers, DescribedMember, Guided, Joined, JoinedMember, Kind,
    Listed, Reader, Refusal, State, Synced,
};
pub use self::ask::{
    Ask, CommittedPartition, ConsumerHeartbeat, Heartbeat, Identity, JoinGroup, OffsetCommit, OffsetFetch, Protocol,
    SyncGroup,
};
pub use self::assignors::{Assignor, Partitions};
use self::classic::Classic;
use self::consumer::Consumers;
pub use self::consumer::Viewer;
pub use self::messages::{GroupOutput, GroupRecord, GroupRequest, GroupResponse, Outputs};
use self::offsets::Offsets;
pub use self::record::{
    ClassicMember, ClassicProtocols, ClassicState, Committed, ConsumerMember, Current, GroupEpoch, Progress, Record,
};
pub use self::released::*;
use self::share::{ShareGroups, ShareSettings, StateChange};
use self::staged::Staged;
use self::streams::{StreamsGroup, StreamsSettings};
use crate::controller::{CONSUMER_SESSION_TIMEOUT, GROUP_SETTINGS, Image};
use crate::limits::FIRST_EXPIRY_CHECK;
use crate::replica::Ticket;

/// The name of a group, a member, a protocol or a topic.
pub type Name = Arc<str>;

/// The broker's settings for all groups.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `group.min.session.timeout.ms` and `group.max.session.timeout.ms`
    pub session_timeout: std::ops::RangeInclusive<Duration>,
    /// `group.initial.rebalance.delay.ms`: how long the first member of an empty group waits for others.
    pub initial_rebalance_delay: Duration,
    /// `group.max.size`
    pub size_max: usize,
    /// `group.consumer.session.timeout.ms`
    pub consumer_session_timeout: Duration,
    /// `group.consumer.max.size`
    pub consumer_size_max: usize,
    /// `offset.metadata.max.bytes`
    pub metadata_bytes_max: usize,
    /// `offsets.retention.minutes`: how long offsets are kept after the last member leaves.
    pub offsets_retention: Duration,
    /// `offsets.retention.check.interval.ms`
    pub offsets_check_interval: Duration,
    /// `group.consumer.migration.policy`
    pub migration: Migration,
    pub assignments: AssignmentFormat,
    pub planted: Planted,
}

impl Settings {
    /// The session timeout of a group's members that use the consumer protocol.
    fn consumer_session_timeout_of(&self, cluster: &Image, group: &str) -> Duration {
        GROUP_SETTINGS.duration(cluster, group, CONSUMER_SESSION_TIMEOUT).unwrap_or(self.consumer_session_timeout)
    }
}

/// The directions in which a non-empty group may change protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migration {
    /// Upgrade when the first consumer-protocol member joins.
    pub to_consumer: bool,
    /// Downgrade when the last one leaves.
    pub to_classic: bool,
}

/// Partitions by the names of their topics.
pub type NamedPartitions = BTreeMap<String, Vec<i32>>;

/// The encoding of assignments in the classic protocol.
#[derive(Clone, Copy, Debug)]
pub struct AssignmentFormat {
    /// None: it cannot be read.
    pub read: fn(&Bytes) -> Option<NamedPartitions>,
    /// Encodes the partitions for the member with this subscription.
    pub write: fn(&[u8], &NamedPartitions) -> Bytes,
}

/// The time, random bits and metadata image for one step.
#[derive(Clone, Copy, Debug)]
pub struct Moment<'a> {
    pub now: Time,
    pub clock: Timestamp,
    pub chance: u128,
    pub cluster: &'a Image,
}

#[derive(Clone, Debug)]
pub enum Input {
    /// A request. Every ticket gets one reply, unless this coordinator stops.
    Asked { ticket: Ticket, ask: Box<Ask> },
    /// Deletes the offsets of these topics, so that a new topic with the same name does not inherit them.
    TopicsDeleted { topics: Vec<Name> },
    /// The last [`Output::ChangeShareState`] of this group is complete.
    ShareStateChanged { group: Name },
    /// Time passes: due at [`Groups::deadline`].
    Tick,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    Append(Record),
    /// The record is part of a producer's transaction: it counts once that is committed.
    Stage {
        producer: ProducerId,
        epoch: i16,
        record: Record,
    },
    /// Appends a transaction marker, which resolves the staged offsets of these groups.
    End {
        marker: Marker,
        groups: Vec<Name>,
    },
    /// To be performed once the group's records are committed, and retried until it succeeds.
    ChangeShareState {
        group: Name,
        change: StateChange,
    },
    Reply {
        ticket: Ticket,
        answer: Result<Answer, Refusal>,
        /// The group whose records must be committed before the response is sent, if any.
        of: Option<Name>,
    },
}

/// All groups of one coordinator.
#[derive(Debug)]
pub struct Groups {
    settings: Settings,
    groups: SortedMap<Name, Group>,
    shares: ShareGroups,
    streams_settings: StreamsSettings,
    default_assignor: Assignor,
    /// Each group's next deadline.
    due: SortedSet<(Time, Name)>,
    check_offsets_at: Time,
    has_authorizer: bool,
}

/// One group's members and offsets.
#[derive(Debug, Default)]
struct Group {
    /// One of the two has no members. Those of `consumers` may speak the classic protocol, too.
    classic: Classic,
    consumers: Consumers,
    /// If this is set, the other two are unused.
    streams: Option<Box<StreamsGroup>>,
    offsets: Offsets,
    staged: Staged,
    /// This group's entry in [`Groups::due`].
    due: Option<Time>,
}

/// The context of one step of one group.
struct Step<'a> {
    settings: &'a Settings,
    streams_settings: &'a StreamsSettings,
    default_assignor: Assignor,
    moment: Moment<'a>,
    group: &'a Name,
    out: &'a mut Outputs,
}

impl Step<'_> {
    fn now(&self) -> Time {
        self.moment.now
    }

    fn append(&mut self, record: Record) {
        self.out.push(Output::Append(record));
    }

    fn reply(&mut self, ticket: Ticket, answer: Result<Answer, Refusal>) {
        self.out.push(Output::Reply { ticket, answer, of: Some(self.group.clone()) });
    }
}

impl Groups {
    pub fn new(settings: Settings, now: Time) -> Groups {
        let check_offsets_at = now + settings.offsets_check_interval.min(FIRST_EXPIRY_CHECK);
        Groups {
            settings,
            groups: SortedMap::new(),
            shares: ShareGroups::default(),
            streams_settings: StreamsSettings::default(),
            default_assignor: Assignor::default(),
            due: SortedSet::new(),
            check_offsets_at,
            has_authorizer: false,
        }
    }

    pub fn with_share_settings(mut self, settings: ShareSettings) -> Groups {
        self.shares.settings = settings;
        self
    }

    pub fn with_streams_settings(self, streams_settings: StreamsSettings) -> Groups {
        Groups { streams_settings, ..self }
    }

    /// Sets the assignor of consumer groups whose members ask for none.
    pub fn with_default_assignor(self, default_assignor: Assignor) -> Groups {
        Groups { default_assignor, ..self }
    }

    /// For a broker that enforces ACLs, and passes each request with its [`Viewer`].
    pub fn with_authorizer(self) -> Groups {
        Groups { has_authorizer: true, ..self }
    }

    /// Replays a record. Call it in log order, before the first step.
    pub fn replay(&mut self, record: Record) {
        let may_end_group = matches!(
            record,
            Record::Offset { committed: None, .. }
                | Record::Classic { state: None, .. }
                | Record::Epoch { epoch: None, .. }
                | Record::TargetEpoch { epoch: None, .. }
        );
        let name = may_end_group.then(|| record.group().clone());
        self.apply(record);
        name.iter().for_each(|name| self.forget_if_gone(name));
    }

    /// Otherwise a replay would hold every group that the log has ever had.
    fn forget_if_gone(&mut self, name: &Name) {
        let is_gone = |group: &Group| {
            group.is_nothing() && group.classic.protocol_type().is_none() && !group.consumers.has_target_epoch()
        };
        if self.groups.get(name).is_some_and(is_gone) {
            self.groups.remove(name);
        }
    }

    /// As [`Groups::replay`], for a record that was written at `at`.
    pub fn replay_at(&mut self, record: Record, at: Timestamp) {
        if let Record::Epoch { group, epoch: Some(_) } = &record {
            self.groups.entry(group.clone()).or_default().consumers.since = at;
        }
        self.replay(record);
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Offset { group, topic, partition, committed } => {
                self.groups.entry(group).or_default().replay_offset(topic, partition, committed);
            }
            Record::Classic { group, state: Some(state) } => {
                self.groups.entry(group).or_default().classic = Classic::recovered(state);
            }
            Record::Classic { group, state: None } => {
                self.groups.entry(group).or_default().classic = Classic::default();
            }
            Record::Share { group, record } => self.shares.apply(&group, record),
            Record::Epoch { .. }
            | Record::Member { .. }
            | Record::TargetEpoch { .. }
            | Record::Target { .. }
            | Record::Current { .. } => {
                self.groups.entry(record.group().clone()).or_default().consumers.replay(&record);
            }
        }
    }

    /// Replays a transactional record.
    pub fn replay_staged(&mut self, producer: ProducerId, record: Record) {
        if self.settings.planted.has(Bug::StagedOffsetsForgotten) {
            return;
        }
        if let Record::Offset { group, topic, partition, committed: Some(committed) } = record {
            self.groups.entry(group).or_default().staged.add(producer, topic, partition, committed);
        }
    }

    /// Replays a transaction marker.
    pub fn replay_marker(&mut self, marker: &Marker) {
        for group in self.groups.values_mut() {
            group.end_transaction(marker, self.settings.planted);
        }
    }

    /// Ends the replay, and gives every member a full session timeout.
    pub fn begin(&mut self, now: Time, cluster: &Image) {
        self.groups.retain(|_, group| !group.is_nothing());
        for (name, group) in &mut self.groups {
            if self.has_authorizer {
                group.consumers.await_principals();
            }
            group.classic.begin_sessions(now);
            group.consumers.begin_sessions(now, self.settings.consumer_session_timeout_of(cluster, name));
            group.due = group.deadline();
            self.due.extend(group.due.map(|at| (at, name.clone())));
        }
    }

    /// The same for share groups and streams groups, which may have work to resume.
    pub fn resume(&mut self, moment: Moment<'_>, out: &mut Outputs) {
        self.shares.begin(moment, out);
        self.resume_streams_groups(moment, out);
    }

    /// True if the state matches `replayed`, which was rebuilt from the log. A classic group's members are skipped
    /// during a rebalance, because they are logged only when it completes.
    pub fn is_as_told(&self, replayed: &Groups) -> bool {
        let nothing = Group::default();
        let names: SortedSet<&Name> = self.groups.keys().chain(replayed.groups.keys()).collect();
        self.shares.matches(&replayed.shares)
            && names.into_iter().all(|name| {
                let [here, there] = [self, replayed].map(|groups| groups.groups.get(name).unwrap_or(&nothing));
                here.offsets == there.offsets
                    && here.staged == there.staged
                    && here.consumers.matches(&there.consumers)
                    && here.streams().map(StreamsGroup::logged) == there.streams().map(StreamsGroup::logged)
                    && (here.classic.meets() || here.classic.saved() == there.classic.saved())
            })
    }

    /// When a `Tick` is due.
    pub fn deadline(&self) -> Time {
        self.due
            .first()
            .map(|(at, _)| *at)
            .into_iter()
            .chain(self.shares.deadline())
            .fold(self.check_offsets_at, Time::min)
    }

    pub fn on_input(&mut self, moment: Moment<'_>, input: Input, out: &mut Outputs) {
        match input {
            Input::Asked { ticket, ask } => self.on_ask(None, moment, (ticket, *ask), out),
            Input::TopicsDeleted { topics } => self.forget_topics(&topics, out),
            Input::ShareStateChanged { group } => self.shares.on_state_changed(moment, &group, out),
            Input::Tick => self.tick(moment, out),
        }
    }

    fn on_ask(&mut self, viewer: Option<Viewer>, moment: Moment<'_>, (ticket, ask): (Ticket, Ask), out: &mut Outputs) {
        if let Err(refusal) = self.check_sizes(&ask) {
            return out.push(Output::Reply { ticket, answer: Err(refusal), of: None });
        }
        // A renewed session depends on no record that is still uncommitted.
        let is_heartbeat = matches!(ask, Ask::Heartbeat(_));
        let group = ask.group().cloned();
        let answer = match ask {
            ask if let Some(name) = group.as_ref().filter(|name| self.is_for_share_group(name, &ask)) => {
                self.shares.on_request(moment, (ticket, name, ask), out)
            }
            Ask::Share { .. } => Err(Refusal::WrongGroupType),
            ask if let Some(refusal) = self.refusal_by_streams_group(&ask) => Err(refusal),
            Ask::Join(join) => self.join(moment, ticket, join, out),
            Ask::Sync(sync) => self.with(moment, &sync.group.clone(), out, |group, step| {
                if group.consumers.is_empty() {
                    group.classic.sync(step, ticket, sync).map(|()| None)
                } else {
                    group.consumers.sync_classic(step, &sync).map(Some)
                }
            }),
            Ask::Heartbeat(heartbeat) => self.with(moment, &heartbeat.group.clone(), out, |group, step| {
                let goes_on = if group.consumers.is_empty() {
                    group.classic.heartbeat(step, &heartbeat)
                } else {
                    group.consumers.heartbeat_classic(step, &heartbeat)
                };
                goes_on.map(|()| Some(Answer::Done))
            }),
            Ask::Leave { group, members } => self.leave(moment, &group, &members, out).map(Some),
            Ask::Commit(commit) => self.commit(moment, &commit, out).map(Some),
            Ask::Stage { commit, producer, epoch } => self.stage(moment, &commit, producer, epoch, out).map(Some),
            Ask::EndTransaction(marker) => {
                self.end_transaction(marker, out);
                Ok(Some(Answer::TransactionEnded))
            }
            Ask::Fetch(fetch) => self.fetch(&fetch).map(Some),
            Ask::DeleteOffsets { group, partitions } => self.delete_offsets(&group, &partitions, out).map(Some),
            Ask::Delete { group } => self.delete(moment, &group, out).map(Some),
            Ask::List => Ok(Some(Answer::Listed(self.list()))),
            Ask::Readers => Ok(Some(Answer::Readers(self.readers()))),
            Ask::Describe { group } => self.describe(&group).map(Some),
            Ask::Guide(heartbeat) => self.guide(moment, heartbeat, viewer, out).map(Some),
            Ask::DescribeConsumers { group } => self.describe_consumers(&group).map(Some),
        };
        match answer {
            Ok(None) => {}
            Ok(Some(answer)) => {
                let of = match answer {
                    Answer::Done if is_heartbeat => None,
                    // A marker can affect any number of groups.
                    Answer::TransactionEnded => Some(Name::default()),
                    _ => group,
                };
                out.push(Output::Reply { ticket, answer: Ok(answer), of });
            }
            Err(refusal) => out.push(Output::Reply { ticket, answer: Err(refusal), of: group }),
        }
    }

    fn is_for_share_group(&self, name: &Name, ask: &Ask) -> bool {
        match ask {
            Ask::Share { .. } => self.shares.contains(name) || !self.groups.contains_key(name),
            // These get the same response as for a group that does not exist.
            Ask::Fetch(_) | Ask::Leave { .. } => false,
            _ => self.shares.contains(name),
        }
    }

    fn join(
        &mut self,
        moment: Moment<'_>,
        ticket: Ticket,
        join: JoinGroup,
        out: &mut Outputs,
    ) -> Result<Option<Answer>, Refusal> {
        if join.group.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        if !self.settings.session_timeout.contains(&join.session_timeout) {
            return Err(Refusal::InvalidSessionTimeout);
        }
        let name = join.group.clone();
        if !self.groups.contains_key(&name) {
            if !join.member.is_empty() {
                return Err(Refusal::UnknownMemberId);
            }
            self.groups.insert(name.clone(), Group::default());
        }
        // A group that gets no member stays, as in Kafka, until the next check for expired offsets.
        self.with(moment, &name, out, |group, step| {
            if !group.consumers.is_empty() {
                model::reached!("a member of a consumer group spoke the classic protocol");
                let may_replace = join.instance.is_some();
                let joined = group.consumers.join_classic(step, join);
                if may_replace {
                    group.downgrade_if_due(step);
                }
                return joined.map(Some);
            }
            if !group.consumers.is_nothing() {
                if !join.member.is_empty() {
                    return Err(Refusal::UnknownMemberId);
                }
                model::reached!("a consumer group went on as a classic one");
                let epoch = group.consumers.end(step);
                group.classic.go_on_from(step, epoch);
            }
            if group.streams.is_some() {
                if !join.member.is_empty() {
                    return Err(Refusal::UnknownMemberId);
                }
                let epoch = group.delete_streams(step);
                group.classic.go_on_from(step, epoch);
            }
            group.classic.join(step, ticket, join).map(|()| None)
        })
    }

    fn leave(
        &mut self,
        moment: Moment<'_>,
        name: &Name,
        members: &[Identity],
        out: &mut Outputs,
    ) -> Result<Answer, Refusal> {
        if name.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        let left = self.visit(moment, name, out, |group, step| {
            if group.consumers.is_empty() {
                return group.classic.leave(step, members);
            }
            let left = group.consumers.leave_classic(step, members);
            group.downgrade_if_due(step);
            left
        });
        Ok(Answer::Left(left.unwrap_or_else(|| vec![Err(Refusal::UnknownMemberId); members.len()])))
    }

    fn guide(
        &mut self,
        moment: Moment<'_>,
        heartbeat: ConsumerHeartbeat,
        viewer: Option<Viewer>,
        out: &mut Outputs,
    ) -> Result<Answer, Refusal> {
        let name = heartbeat.group.clone();
        let is_new = !self.groups.contains_key(&name);
        if heartbeat.epoch == 0 && !name.is_empty() {
            self.groups.entry(name.clone()).or_default();
        }
        let guided = self.with(moment, &name, out, |group, step| {
            if heartbeat.epoch != 0 && !group.classic.is_empty() {
                return Err(Refusal::GroupIdNotFound);
            }
            if heartbeat.epoch == 0 && !group.classic.is_nothing() {
                group.upgrade(step, &heartbeat)?;
            }
            let guided = group.consumers.heartbeat(step, heartbeat, viewer);
            group.downgrade_if_due(step);
            guided
        });
        if is_new && self.groups.get(&name).is_some_and(Group::is_nothing) {
            self.forget(&name);
        }
        guided
    }

    /// Runs `act` on an existing group, and reschedules the group's timer.
    fn with<T>(
        &mut self,
        moment: Moment<'_>,
        name: &Name,
        out: &mut Outputs,
        act: impl FnOnce(&mut Group, &mut Step<'_>) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        // The group without a name can have offsets, as in Kafka, but no members.
        if name.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        self.visit(moment, name, out, act).unwrap_or(Err(Refusal::UnknownMemberId))
    }

    /// Like `with`, but also accepts the empty group id. None if the group does not exist.
    fn visit<T>(
        &mut self,
        moment: Moment<'_>,
        name: &Name,
        out: &mut Outputs,
        act: impl FnOnce(&mut Group, &mut Step<'_>) -> T,
    ) -> Option<T> {
        let is_hidden = name.is_empty() && self.settings.planted.has(Bug::NamelessGroupNeverEnds);
        let group = self.groups.get_mut(name).filter(|_| !is_hidden)?;
        let mut step = Step {
            settings: &self.settings,
            streams_settings: &self.streams_settings,
            default_assignor: self.default_assignor,
            moment,
            group: name,
            out,
        };
        let done = act(group, &mut step);
        group.classic.release_unused();
        group.consumers.release_unused();
        let due = group.deadline();
        if due != group.due {
            if let Some(before) = std::mem::replace(&mut group.due, due) {
                self.due.remove(&(before, name.clone()));
            }
            self.due.extend(due.map(|at| (at, name.clone())));
        }
        Some(done)
    }

    fn forget(&mut self, name: &Name) {
        if let Some(due) = self.groups.remove(name).and_then(|group| group.due) {
            self.due.remove(&(due, name.clone()));
        }
    }

    fn tick(&mut self, moment: Moment<'_>, out: &mut Outputs) {
        while let Some((_, name)) = self.due.first().filter(|(at, _)| *at <= moment.now).cloned() {
            let ticked = self.visit(moment, &name, out, |group, step| {
                group.classic.tick(step);
                group.consumers.tick(step);
                group.streams.iter_mut().for_each(|streams| streams.tick(step));
                group.downgrade_if_due(step);
            });
            assert!(ticked.is_some(), "a group with a due timer must exist");
        }
        self.shares.tick(moment, out);
        if self.check_offsets_at <= moment.now {
            self.check_offsets_at = moment.now + self.settings.offsets_check_interval;
            self.expire_offsets(moment, out);
            self.shares.drop_deleted_topics(moment, out);
        }
    }
}

impl Group {
    /// True if the group has no state at all.
    fn is_nothing(&self) -> bool {
        self.classic.is_nothing()
            && self.consumers.is_nothing()
            && self.streams.is_none()
            && self.offsets.is_empty()
            && self.staged.is_empty()
    }

    /// True if the group has no members.
    fn is_empty(&self) -> bool {
        self.classic.is_empty() && self.consumers.is_empty() && self.streams().is_none_or(StreamsGroup::is_empty)
    }

    fn streams(&self) -> Option<&StreamsGroup> {
        self.streams.as_deref()
    }

    /// Turns a classic group into a consumer group, unless `joining` is going to be refused.
    fn upgrade(&mut self, step: &mut Step<'_>, joining: &ConsumerHeartbeat) -> Result<(), Refusal> {
        let Settings { migration, consumer_size_max, assignments, .. } = *step.settings;
        let members = if self.classic.is_empty() {
            Some(Vec::new())
        } else {
            let is_allowed = migration.to_consumer && self.classic.size() <= consumer_size_max;
            self.classic.readable_members(assignments).filter(|_| is_allowed)
        };
        let members = members.ok_or(Refusal::GroupIdNotFound)?;
        if consumer_size_max <= members.len() {
            return Err(Refusal::GroupMaxSizeReached);
        }
        joining.check_pattern()?;
        if members.is_empty() {
            model::reached!("a classic group went on as a consumer group");
        } else {
            model::reached!("a classic group became a consumer group while it read");
        }
        let generation = std::mem::take(&mut self.classic).give_up(step);
        self.consumers.adopt(step, generation, members);
        Ok(())
    }

    /// Downgrades to a classic group once no member uses the consumer protocol.
    fn downgrade_if_due(&mut self, step: &mut Step<'_>) {
        if self.consumers.is_due_for_downgrade(step.settings) {
            model::reached!("a consumer group became a classic one while it read");
            let protocols = self.consumers.classic_protocols();
            self.classic = Classic::recovered(self.consumers.give_back(step));
            self.classic.restore_protocols(protocols);
            self.classic.begin_again(step);
        }
    }

    /// True if a member may be subscribed to this topic.
    fn reads(&self, topic: &Name) -> bool {
        self.classic.reads(topic)
            || self.consumers.reads(topic)
            || self.streams().is_some_and(|streams| streams.reads(topic))
    }

    fn deadline(&self) -> Option<Time> {
        [self.classic.deadline(), self.consumers.deadline(), self.streams().and_then(StreamsGroup::deadline)]
            .into_iter()
            .flatten()
            .min()
    }
}
