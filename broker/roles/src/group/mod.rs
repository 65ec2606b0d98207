//! The coordinator of groups: who reads what, and how far. One for each partition of `__consumer_offsets`.
//!
//! ```text
//!   a member asks ──▶ ┌────────┐ ──▶ Append: records of the log, from which another coordinator knows all of this
//!   time passes ────▶ │ Groups │ ──▶ Reply: after the records that it rests on are committed
//!   the log, once ──▶ └────────┘
//! ```
//! A group is of one of two kinds. In a classic one (`classic.rs`) members meet at a barrier for each generation, and one of them assigns
//! partitions; in a consumer group (`consumer.rs`, KIP-848) the coordinator assigns, and each member is led there by its heartbeats.
//! Offsets (`offsets.rs`) are kept for groups of both kinds, and for readers who only commit.
//! Share groups (`share`) have only their names in common with the others.
//!
//! What makes it safe: whatever a member is told that outlives its session is in the log before; a member that was replaced, or comes late,
//! is known by its generation, or by its epoch, and changes nothing.
//!
//! Absent from here: the wire, logs, clocks, randomness: each step is given times and 128 random bits.

mod answer;
mod ask;
mod assignors;
mod classic;
mod consumer;
mod describe;
mod fields;
mod footprint;
mod offsets;
mod record;
pub mod share;
mod sizes;
mod staged;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::{Bug, Marker, Planted, ProducerId, Time, Timestamp};

pub use self::answer::{
    Answer, ConsumerDescribed, Described, DescribedConsumers, DescribedMember, Guided, Joined, JoinedMember, Kind,
    Listed, Reader, Refusal, State, Synced,
};
pub use self::ask::{
    Ask, CommittedPartition, ConsumerHeartbeat, Heartbeat, Identity, JoinGroup, OffsetCommit, OffsetFetch, Protocol,
    SyncGroup,
};
pub use self::assignors::Partitions;
use self::classic::Classic;
use self::consumer::Consumers;
pub use self::consumer::Viewer;
use self::offsets::Offsets;
pub use self::record::{
    ClassicMember, ClassicProtocols, ClassicState, Committed, ConsumerMember, Current, GroupEpoch, Progress, Record,
};
use self::share::{ShareGroups, ShareSettings, StateChange};
use self::staged::Staged;
use crate::controller::{CONSUMER_SESSION_TIMEOUT, GROUP_SETTINGS, Image};
use crate::limits::FIRST_EXPIRY_CHECK;
use crate::replica::Ticket;

/// The name of a group, a member, a protocol or a topic.
pub type Name = Arc<str>;

/// What holds for all groups of a broker.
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
    /// `offsets.retention.minutes`: offsets outlive the last member of their group by so much.
    pub offsets_retention: Duration,
    /// `offsets.retention.check.interval.ms`
    pub offsets_check_interval: Duration,
    /// `group.consumer.migration.policy`
    pub migration: Migration,
    pub assignments: AssignmentFormat,
    /// What a trial switches off.
    pub planted: Planted,
}

impl Settings {
    /// The session timeout of a group's members that use the consumer protocol.
    fn consumer_session_timeout_of(&self, cluster: &Image, group: &str) -> Duration {
        GROUP_SETTINGS.duration(cluster, group, CONSUMER_SESSION_TIMEOUT).unwrap_or(self.consumer_session_timeout)
    }
}

/// Where a group with members may go from one protocol to the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migration {
    /// As soon as a member comes that speaks the consumer protocol.
    pub to_consumer: bool,
    /// Once no member speaks it any more.
    pub to_classic: bool,
}

/// Partitions by the names of their topics.
pub type NamedPartitions = BTreeMap<String, Vec<i32>>;

/// How members of the classic protocol write what they are assigned. Only a group that goes from one protocol to the other looks into it.
#[derive(Clone, Copy, Debug)]
pub struct AssignmentFormat {
    /// None: it cannot be read.
    pub read: fn(&Bytes) -> Option<NamedPartitions>,
    /// Encodes the partitions for the member with this subscription.
    pub write: fn(&[u8], &NamedPartitions) -> Bytes,
}

/// When a step happens, its share of chance, and the cluster as it is then.
#[derive(Clone, Copy, Debug)]
pub struct Moment<'a> {
    pub now: Time,
    pub clock: Timestamp,
    pub chance: u128,
    pub cluster: &'a Image,
}

#[derive(Clone, Debug)]
pub enum Input {
    /// Somebody asks. Every ticket gets one reply, unless this coordinator stops.
    Asked { ticket: Ticket, ask: Box<Ask> },
    /// These topics are no more: whatever has their names next is read from its beginning.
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
    /// A transaction ends here, and with it what these groups had staged.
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
        /// The answer rests on all that was appended of this group so far; none: on nothing.
        of: Option<Name>,
    },
}

/// All groups of one coordinator.
#[derive(Debug)]
pub struct Groups {
    settings: Settings,
    groups: BTreeMap<Name, Group>,
    shares: ShareGroups,
    /// The groups to be looked at, and when at the latest.
    due: BTreeSet<(Time, Name)>,
    check_offsets_at: Time,
    has_authorizer: bool,
}

/// One group: who is in it, and how far it has read.
#[derive(Debug, Default)]
struct Group {
    /// One of the two has no members. Those of `consumers` may speak the classic protocol, too.
    classic: Classic,
    consumers: Consumers,
    offsets: Offsets,
    staged: Staged,
    /// As [`Groups::due`] has it.
    due: Option<Time>,
}

/// What a part of a group needs to decide.
struct Step<'a> {
    settings: &'a Settings,
    moment: Moment<'a>,
    group: &'a Name,
    out: &'a mut Vec<Output>,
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
            groups: BTreeMap::new(),
            shares: ShareGroups::default(),
            due: BTreeSet::new(),
            check_offsets_at,
            has_authorizer: false,
        }
    }

    pub fn with_share_settings(mut self, settings: ShareSettings) -> Groups {
        self.shares.settings = settings;
        self
    }

    /// For a broker that enforces ACLs, and passes requests to [`Groups::request_from`].
    pub fn with_authorizer(self) -> Groups {
        Groups { has_authorizer: true, ..self }
    }

    /// Takes in a record of the log, in the log's order, before the first step.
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
        // Otherwise a replay would hold every group that the log has ever had.
        let is_gone = |group: &Group| {
            group.is_nothing() && group.classic.protocol_type().is_none() && !group.consumers.has_target_epoch()
        };
        if let Some(name) = name.filter(|name| self.groups.get(name).is_some_and(is_gone)) {
            self.groups.remove(&name);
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

    /// The same of a record that is part of a producer's transaction.
    pub fn replay_staged(&mut self, producer: ProducerId, record: Record) {
        if self.settings.planted.has(Bug::StagedOffsetsForgotten) {
            return;
        }
        if let Record::Offset { group, topic, partition, committed: Some(committed) } = record {
            self.groups.entry(group).or_default().staged.add(producer, topic, partition, committed);
        }
    }

    /// The same of a marker.
    pub fn replay_marker(&mut self, marker: &Marker) {
        for group in self.groups.values_mut() {
            group.end_transaction(marker, self.settings.planted);
        }
    }

    /// The log is taken in: members are given their whole session to make themselves heard.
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

    /// The same for share groups, which may have work to resume.
    pub fn begin_share_groups(&mut self, moment: Moment<'_>, out: &mut Vec<Output>) {
        self.shares.begin(moment, out);
    }

    /// Does it know what `told` does, which knows the log alone? Members of a classic group that meet are not in the log until they are done.
    pub fn is_as_told(&self, told: &Groups) -> bool {
        let nothing = Group::default();
        let names: BTreeSet<&Name> = self.groups.keys().chain(told.groups.keys()).collect();
        self.shares.matches(&told.shares)
            && names.into_iter().all(|name| {
                let [here, there] = [self, told].map(|groups| groups.groups.get(name).unwrap_or(&nothing));
                here.offsets == there.offsets
                    && here.staged == there.staged
                    && here.consumers.is_as_told(&there.consumers)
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

    pub fn step(&mut self, moment: Moment<'_>, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Asked { ticket, ask } => self.request_from(None, moment, (ticket, *ask), out),
            Input::TopicsDeleted { topics } => self.forget_topics(&topics, out),
            Input::ShareStateChanged { group } => self.shares.on_state_changed(moment, &group, out),
            Input::Tick => self.tick(moment, out),
        }
    }

    /// [`Input::Asked`], from a client that may not see every topic.
    pub fn request_from(
        &mut self,
        viewer: Option<Viewer>,
        moment: Moment<'_>,
        (ticket, ask): (Ticket, Ask),
        out: &mut Vec<Output>,
    ) {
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
                    // A marker is of no group, or of many.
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
        out: &mut Vec<Output>,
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
                    group.goes_back(step);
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
            group.classic.join(step, ticket, join).map(|()| None)
        })
    }

    fn leave(
        &mut self,
        moment: Moment<'_>,
        name: &Name,
        members: &[Identity],
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        if name.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        let left = self.visit(moment, name, out, |group, step| {
            if group.consumers.is_empty() {
                return group.classic.leave(step, members);
            }
            let left = group.consumers.leave_classic(step, members);
            group.goes_back(step);
            left
        });
        Ok(Answer::Left(left.unwrap_or_else(|| vec![Err(Refusal::UnknownMemberId); members.len()])))
    }

    fn guide(
        &mut self,
        moment: Moment<'_>,
        heartbeat: ConsumerHeartbeat,
        viewer: Option<Viewer>,
        out: &mut Vec<Output>,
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
            group.goes_back(step);
            guided
        });
        if is_new && self.groups.get(&name).is_some_and(Group::is_nothing) {
            self.forget(&name);
        }
        guided
    }

    /// Has a group that is there do something, and notes when it is to be looked at again.
    fn with<T>(
        &mut self,
        moment: Moment<'_>,
        name: &Name,
        out: &mut Vec<Output>,
        act: impl FnOnce(&mut Group, &mut Step<'_>) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        // The group without a name can have offsets, as in Kafka, but no members.
        if name.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        self.visit(moment, name, out, act).unwrap_or(Err(Refusal::UnknownMemberId))
    }

    /// The same for the coordinator's own work, on any group; none if it is not there.
    fn visit<T>(
        &mut self,
        moment: Moment<'_>,
        name: &Name,
        out: &mut Vec<Output>,
        act: impl FnOnce(&mut Group, &mut Step<'_>) -> T,
    ) -> Option<T> {
        let is_hidden = name.is_empty() && self.settings.planted.has(Bug::NamelessGroupNeverEnds);
        let group = self.groups.get_mut(name).filter(|_| !is_hidden)?;
        let mut step = Step { settings: &self.settings, moment, group: name, out };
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

    fn tick(&mut self, moment: Moment<'_>, out: &mut Vec<Output>) {
        while let Some((_, name)) = self.due.first().filter(|(at, _)| *at <= moment.now).cloned() {
            let ticked = self.visit(moment, &name, out, |group, step| {
                group.classic.tick(step);
                group.consumers.tick(step);
                group.goes_back(step);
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
    /// As if it had never been.
    fn is_nothing(&self) -> bool {
        self.classic.is_nothing() && self.consumers.is_nothing() && self.offsets.is_empty() && self.staged.is_empty()
    }

    /// Is nobody in it?
    fn is_empty(&self) -> bool {
        self.classic.is_empty() && self.consumers.is_empty()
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

    /// Has the members of a consumer group go on as those of a classic one, once none of them speaks its protocol.
    fn goes_back(&mut self, step: &mut Step<'_>) {
        if self.consumers.is_due_for_downgrade(step.settings) {
            model::reached!("a consumer group became a classic one while it read");
            let protocols = self.consumers.classic_protocols();
            self.classic = Classic::recovered(self.consumers.give_back(step));
            self.classic.restore_protocols(protocols);
            self.classic.begin_again(step);
        }
    }

    /// May a member want this topic?
    fn reads(&self, topic: &Name) -> bool {
        self.classic.reads(topic) || self.consumers.reads(topic)
    }

    fn deadline(&self) -> Option<Time> {
        self.classic.deadline().into_iter().chain(self.consumers.deadline()).min()
    }
}
