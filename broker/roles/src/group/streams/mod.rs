//! A streams group (KIP-1071): the members of a Kafka Streams application send its topology, and the coordinator
//! assigns tasks.
//!
//! ```text
//!   topology and topics ──▶ tasks ──┐
//!   members ────────────────────────┴─ change ──▶ group epoch ── assignor ──▶ target ── heartbeat ──▶ assignments
//! ```
//! Members are reconciled as in a consumer group. An active task has one owner at a time, and a process never has a
//! task twice, because its threads share the task's state directory.

mod assignor;
mod footprint;
mod heartbeat;
mod messages;
mod reconcile;
mod requests;
mod topics;

use std::collections::BTreeMap;
use std::time::Duration;

use model::sorted::{SortedMap, SortedSet};
use model::streams::{Task, Tasks, Topology};
use model::{Time, Timestamp};

pub use self::messages::{
    CurrentTasks, StreamsAssignment, StreamsDescription, StreamsEpoch, StreamsHeartbeat, StreamsMember, StreamsRecord,
    StreamsRequest, StreamsResponse, StreamsState,
};
use self::topics::Configured;
use super::{GroupOutput, GroupRecord, Name, OffsetCommit, Progress, Refusal, Step};
use crate::controller::{
    GROUP_SETTINGS, Image, STREAMS_HEARTBEAT_INTERVAL, STREAMS_INITIAL_DELAY, STREAMS_SESSION_TIMEOUT,
    STREAMS_STANDBY_REPLICAS,
};
use crate::footprint::release_if_empty;

/// The broker's keys `group.streams.*`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamsSettings {
    pub session_timeout: Duration,
    pub session_timeout_min: Duration,
    pub session_timeout_max: Duration,
    pub heartbeat_interval: Duration,
    pub heartbeat_interval_min: Duration,
    pub heartbeat_interval_max: Duration,
    pub initial_rebalance_delay: Duration,
    pub size_max: usize,
    pub standby_replicas: usize,
    pub standby_replicas_max: usize,
}

impl Default for StreamsSettings {
    fn default() -> StreamsSettings {
        StreamsSettings {
            session_timeout: Duration::from_secs(45),
            session_timeout_min: Duration::from_secs(45),
            session_timeout_max: Duration::from_secs(60),
            heartbeat_interval: Duration::from_secs(5),
            heartbeat_interval_min: Duration::from_secs(5),
            heartbeat_interval_max: Duration::from_secs(15),
            initial_rebalance_delay: Duration::from_secs(3),
            size_max: i32::MAX as usize,
            standby_replicas: 0,
            standby_replicas_max: 2,
        }
    }
}

impl StreamsSettings {
    /// With the group's own settings in place of the broker's.
    #[must_use]
    pub fn of_group(&self, cluster: &Image, group: &str) -> StreamsSettings {
        let duration = |name, default| GROUP_SETTINGS.duration(cluster, group, name).unwrap_or(default);
        let replicas = GROUP_SETTINGS.get(cluster, group, STREAMS_STANDBY_REPLICAS).and_then(|own| own.parse().ok());
        StreamsSettings {
            session_timeout: duration(STREAMS_SESSION_TIMEOUT, self.session_timeout),
            heartbeat_interval: duration(STREAMS_HEARTBEAT_INTERVAL, self.heartbeat_interval),
            initial_rebalance_delay: duration(STREAMS_INITIAL_DELAY, self.initial_rebalance_delay),
            standby_replicas: replicas.unwrap_or(self.standby_replicas),
            ..*self
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct StreamsGroup {
    logged: Logged,
    /// When this epoch began. For an empty group, that is when its last member left.
    since: Timestamp,
    /// For each subtopology, the partitions and their members, including those that still have to confirm a revocation.
    holders: SortedMap<Name, SortedSet<(i32, Name)>>,
    sessions: SortedMap<Name, Session>,
    /// The last result of [`topics::configure`], with the hash of its topics.
    configured: Option<(u64, Configured)>,
    /// The first members wait for others until then.
    delayed_until: Time,
    /// Changes with the tasks of members that have an endpoint.
    endpoints_epoch: i32,
    /// The member that has asked all to stop. As in Kafka it is not logged.
    shut_down_by: Option<Name>,
}

/// What the log has of a group.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Logged {
    epoch: Option<StreamsEpoch>,
    topology: Option<Topology>,
    target_epoch: Option<i32>,
    members: BTreeMap<Name, StreamsMember>,
    targets: BTreeMap<Name, Tasks>,
    current: BTreeMap<Name, CurrentTasks>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Session {
    expires_at: Time,
    /// The deadline for the pending revocation.
    revokes_by: Option<Time>,
}

impl Session {
    fn deadline(&self) -> Time {
        self.revokes_by.map_or(self.expires_at, |by| by.min(self.expires_at))
    }
}

impl StreamsGroup {
    pub(super) fn logged(&self) -> &Logged {
        &self.logged
    }

    pub(super) fn since(&self) -> Timestamp {
        self.since
    }

    pub(super) fn size(&self) -> usize {
        self.logged.members.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.logged.members.is_empty()
    }

    pub(super) fn has_member(&self, id: &Name) -> bool {
        self.logged.members.contains_key(id)
    }

    fn epoch(&self) -> StreamsEpoch {
        self.logged.epoch.unwrap_or_default()
    }

    fn target_epoch(&self) -> i32 {
        self.logged.target_epoch.unwrap_or(0)
    }

    fn apply(&mut self, record: StreamsRecord, at: Timestamp) {
        fn set<T>(map: &mut BTreeMap<Name, T>, key: Name, value: Option<T>) {
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
            release_if_empty(map);
        }
        match record {
            StreamsRecord::Epoch(epoch) => (self.logged.epoch, self.since) = (epoch, at),
            StreamsRecord::Topology(topology) => (self.logged.topology, self.configured) = (topology, None),
            StreamsRecord::Member(id, member) => set(&mut self.logged.members, id, member),
            StreamsRecord::TargetEpoch(epoch) => self.logged.target_epoch = epoch,
            StreamsRecord::Target(id, target) => set(&mut self.logged.targets, id, target),
            StreamsRecord::Current(id, current) => {
                for (subtopology, partition) in self.logged.current.get(&id).into_iter().flat_map(CurrentTasks::held) {
                    self.holders.get_mut(subtopology).map(|holders| holders.remove(&(partition, id.clone())));
                }
                for (subtopology, partition) in current.iter().flat_map(CurrentTasks::held) {
                    self.holders.entry(subtopology.clone()).or_default().insert((partition, id.clone()));
                }
                set(&mut self.logged.current, id, current);
                if self.logged.current.is_empty() {
                    self.holders = SortedMap::new();
                }
            }
        }
    }

    /// Applies and appends a record, so that the state matches the log.
    fn append(&mut self, step: &mut Step<'_>, record: StreamsRecord) {
        self.apply(record.clone(), step.moment.clock);
        step.out.0.push(GroupOutput::Append(GroupRecord::Streams { group: step.group.clone(), record }));
    }

    /// Starts the sessions after a replay, and removes the members of which a damaged log has lost a part.
    fn resume(&mut self, step: &mut Step<'_>) {
        let Logged { epoch, topology, members, current, .. } = &self.logged;
        let is_whole = |id: &Name| members.contains_key(id) && current.contains_key(id);
        let has_basis = epoch.is_some() && topology.is_some();
        let (whole, partial): (Vec<_>, Vec<_>) = self.ids().into_iter().partition(|id| has_basis && is_whole(id));
        self.remove(step, &partial);
        let timeout = step.streams_settings.of_group(step.moment.cluster, step.group).session_timeout;
        for id in whole {
            let is_revoking = self.logged.current[&id].progress == Progress::Unrevoked;
            let revokes_by = is_revoking.then(|| step.now() + self.logged.members[&id].rebalance_timeout);
            self.sessions.insert(id, Session { expires_at: step.now() + timeout, revokes_by });
        }
        if self.has_lost_targets(step.moment.cluster) {
            self.append(step, StreamsRecord::Epoch(Some(StreamsEpoch { epoch: self.next_epoch(), ..self.epoch() })));
        }
        // Members have an epoch of the previous coordinator, which must not pass for one of these.
        self.endpoints_epoch = (step.moment.chance as u32 >> 2) as i32;
    }

    /// True if the targets are not those of their epoch, as after damage to the log. Some task may then have no owner.
    fn has_lost_targets(&self, cluster: &Image) -> bool {
        let Logged { topology, targets, current, .. } = &self.logged;
        let Some(topology) = topology.as_ref().filter(|_| self.target_epoch() == self.epoch().epoch) else {
            return false;
        };
        let contradicts = |(id, current): (&Name, &CurrentTasks)| {
            (current.epoch, current.progress) == (self.target_epoch(), Progress::Stable)
                && targets.get(id) != Some(&current.assigned)
        };
        current.iter().any(contradicts)
            || topics::hash(topology, cluster) == self.epoch().topics_hash
                && topics::configure(topology, cluster)
                    .is_ok_and(|configured| !self.changed_targets(&configured).is_empty())
    }

    /// Every member that has a record.
    fn ids(&self) -> SortedSet<Name> {
        let Logged { members, targets, current, .. } = &self.logged;
        members.keys().chain(targets.keys()).chain(current.keys()).cloned().collect()
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.sessions.values().map(Session::deadline).min()
    }

    pub(super) fn tick(&mut self, step: &mut Step<'_>) {
        let expired = self.sessions.iter().filter(|(_, session)| session.deadline() <= step.now());
        let expired: Vec<Name> = expired.map(|(id, _)| id.clone()).collect();
        if !expired.is_empty() {
            model::reached!("the session or revocation of a streams group member timed out");
        }
        self.remove(step, &expired);
    }

    /// Removes members in one epoch.
    fn remove(&mut self, step: &mut Step<'_>, ids: &[Name]) {
        if ids.is_empty() {
            return;
        }
        let next = self.next_epoch();
        for id in ids {
            if self.logged.members.get(id).is_some_and(|member| member.endpoint.is_some()) {
                self.endpoints_epoch = self.endpoints_epoch.wrapping_add(1);
            }
            self.sessions.remove(id);
            self.append(step, StreamsRecord::Current(id.clone(), None));
            self.append(step, StreamsRecord::Target(id.clone(), None));
            self.append(step, StreamsRecord::Member(id.clone(), None));
        }
        self.append(step, StreamsRecord::Epoch(Some(StreamsEpoch { epoch: next, ..self.epoch() })));
        if self.is_empty() {
            self.append(step, StreamsRecord::TargetEpoch(Some(next)));
            (self.sessions, self.configured, self.shut_down_by) = Default::default();
        }
    }

    /// As in Kafka, the first is 2, because members wait for it in epoch 1. After damage to the log, the other epochs
    /// may be ahead of the group's.
    fn next_epoch(&self) -> i32 {
        let of_members = self.logged.current.values().map(|current| current.epoch);
        of_members.fold(self.epoch().epoch.max(self.target_epoch()).max(1), i32::max).saturating_add(1)
    }

    /// Appends the tombstones of all its records, and returns its last epoch.
    fn delete(mut self, step: &mut Step<'_>) -> i32 {
        self.remove(step, &Vec::from_iter(self.ids()));
        let last = self.epoch().epoch;
        for record in [StreamsRecord::TargetEpoch(None), StreamsRecord::Epoch(None), StreamsRecord::Topology(None)] {
            self.append(step, record);
        }
        last
    }

    pub(super) fn state(&self) -> StreamsState {
        let is_there =
            |current: &CurrentTasks| current.epoch == self.target_epoch() && current.progress == Progress::Stable;
        if self.is_empty() {
            StreamsState::Empty
        } else if self.epoch().validated_topology.is_none() {
            StreamsState::NotReady
        } else if self.target_epoch() < self.epoch().epoch {
            StreamsState::Assigning
        } else if self.logged.current.values().all(is_there) {
            StreamsState::Stable
        } else {
            StreamsState::Reconciling
        }
    }

    fn describe(&self, cluster: &Image) -> StreamsDescription {
        let Logged { topology, members, targets, current, .. } = &self.logged;
        let mut topology = topology.clone().unwrap_or_default();
        if let Ok(Configured { status: None, partitions, .. }) = topics::configure(&topology, cluster) {
            for one in &mut topology.subtopologies {
                for topic in one.repartition_sources.iter_mut().chain(&mut one.changelog_topics) {
                    topic.partitions = partitions.get(&topic.name).copied().unwrap_or(0);
                }
            }
        }
        let member = |(id, member): (&Name, &StreamsMember)| {
            let (current, target) = (current.get(id).cloned(), targets.get(id).cloned());
            (id.clone(), member.clone(), current.unwrap_or_default(), target.unwrap_or_default())
        };
        StreamsDescription {
            state: self.state(),
            epoch: self.epoch().epoch,
            target_epoch: self.target_epoch().max(1),
            topology,
            members: members.iter().map(member).collect(),
        }
    }

    pub(super) fn fields(&self, add: &mut impl FnMut(String, String)) {
        add("epoch".into(), self.epoch().epoch.to_string());
        add("assignment epoch".into(), self.target_epoch().to_string());
        for (id, CurrentTasks { epoch, progress, assigned, revoking, .. }) in &self.logged.current {
            let target = self.logged.targets.get(id).cloned().unwrap_or_default();
            let value =
                format!("epoch {epoch}, {progress:?}; assigned {assigned}; revoking {revoking}; target {target}");
            add(format!("member {id}"), value);
        }
    }

    /// The subtopology that reads each topic.
    fn readers(&self) -> impl Iterator<Item = (&Name, &Name)> {
        let subtopologies = self.logged.topology.iter().flat_map(|topology| &topology.subtopologies);
        subtopologies.flat_map(|one| one.inputs().map(|topic| (topic, &one.id)))
    }

    pub(super) fn reads(&self, topic: &Name) -> bool {
        !self.is_empty() && self.readers().any(|(input, _)| input == topic)
    }

    /// A member's epoch can rise at any time, and a rejected commit makes it close all its tasks. So an older epoch is
    /// accepted for tasks that the member has owned ever since.
    pub(super) fn check_commit(&self, commit: &OffsetCommit) -> Result<(), Refusal> {
        let OffsetCommit { member, generation: epoch, partitions, .. } = commit;
        if *epoch < 0 && self.is_empty() {
            return Ok(());
        }
        let current = self.logged.current.get(member).ok_or(Refusal::UnknownMemberId)?;
        if *epoch == current.epoch {
            return Ok(());
        }
        let readers: SortedMap<&Name, &Name> = self.readers().collect();
        let is_owned = |topic: &Name, partition: i32| {
            let since = readers.get(topic).and_then(|&id| current.task_epochs.get(&(id.clone(), partition)));
            since.is_some_and(|since| since <= epoch)
        };
        if *epoch < current.epoch && partitions.iter().all(|one| is_owned(&one.topic, one.partition)) {
            model::reached!("a streams group member committed with an older epoch");
            return Ok(());
        }
        Err(Refusal::StaleMemberEpoch)
    }

    pub(super) fn check_fetch(&self, member: &Name, epoch: i32) -> Result<(), Refusal> {
        let current = self.logged.current.get(member).ok_or(Refusal::UnknownMemberId)?;
        if current.epoch == epoch { Ok(()) } else { Err(Refusal::StaleMemberEpoch) }
    }
}

impl CurrentTasks {
    /// The tasks that the member may be running.
    fn held(&self) -> impl Iterator<Item = Task<'_>> {
        self.assigned.iter().chain(self.revoking.iter())
    }
}
