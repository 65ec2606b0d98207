//! A consumer group (KIP-848): the coordinator computes the assignment, and reconciles each member through its
//! heartbeats.
//!
//! ```text
//!   members and topics ── change ──▶ group epoch ── assignor ──▶ that epoch's target ── heartbeat ──▶ assignments
//!
//!   Stable ──▶ Unrevoked: must revoke partitions first ──▶ Unreleased: waits for others to revoke ──▶ Stable
//! ```
//! There is no group-wide barrier: a member with nothing to revoke keeps consuming. A partition has one owner at a
//! time, and is reassigned only after that owner has confirmed the revocation or left. The state is logged, so the next
//! coordinator resumes the reconciliation.
//!
//! Fault model: members crash, pause and miss responses. A member with an unexpected epoch is fenced and must rejoin
//! without partitions, unless it only missed the last response.

pub(super) mod classic_members;
mod footprint;
mod subscriptions;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use assignors::Candidate;
use model::sorted::{SortedMap, SortedSet};
use model::{Bug, Planted, Time, Timestamp, TopicId};
use regex_lite::Regex;

pub use self::subscriptions::Viewer;
use self::subscriptions::{Visibility, Wanted};
use super::assignors::{Assignor, Partitions};
use super::{
    Answer, CommittedPartition, ConsumerHeartbeat, ConsumerMember, Current, Guided, Name, OffsetCommit, Progress,
    Record, Refusal, State, Step,
};
use crate::controller::Image;

/// The member epoch of a permanent leave.
const LEAVES: i32 = -1;
/// The member epoch of a static member's temporary leave (KIP-345).
const PAUSES: i32 = -2;

#[derive(Debug, Default)]
pub(super) struct Consumers {
    epoch: i32,
    /// The hash of the subscribed topics in this epoch.
    topics_hash: u64,
    /// When this epoch began. For an empty group, that is when its last member left.
    pub(super) since: Timestamp,
    target_epoch: i32,
    members: BTreeMap<Name, Member>,
    /// Each partition's owner, including one that has not confirmed its revocation yet.
    owners: BTreeMap<(TopicId, i32), Name>,
}

#[derive(Debug, Default)]
struct Member {
    said: ConsumerMember,
    target: Partitions,
    current: Current,
    /// The member epoch since which it has owned each of its partitions. After compaction, a new coordinator may know
    /// only a later one.
    owned_since: SortedMap<(TopicId, i32), i32>,
    expires_at: Time,
    /// The deadline for the pending revocation.
    revokes_by: Option<Time>,
    /// The deadline for a classic member that was told to rejoin.
    joins_by: Option<Time>,
    visibility: Visibility,
    /// For a pattern subscription, the hash of the topics that `target` was computed for.
    matches_hash: Option<u64>,
}

impl Member {
    /// A classic member chooses its own.
    fn session_timeout(&self, of_group: Duration) -> Duration {
        self.said.classic.as_ref().map_or(of_group, |classic| classic.session_timeout)
    }
}

impl Consumers {
    /// After compaction, a member's assignment may precede its member record.
    pub(super) fn replay(&mut self, record: &Record) {
        match record {
            Record::Epoch { epoch, .. } => {
                let known = epoch.unwrap_or_default();
                (self.epoch, self.topics_hash) = (known.epoch, known.topics_hash);
            }
            Record::TargetEpoch { epoch, .. } => self.target_epoch = epoch.unwrap_or_default(),
            Record::Member { member, said: Some(said), .. } => {
                self.members.entry(member.clone()).or_default().said = said.clone();
            }
            Record::Member { member, said: None, .. } => {
                self.members.remove(member);
                self.release_unused();
            }
            Record::Target { member, partitions: Some(partitions), .. } => {
                self.members.entry(member.clone()).or_default().target = partitions.clone();
            }
            Record::Target { member, partitions: None, .. } => {
                if let Some(known) = self.members.get_mut(member) {
                    known.target = Partitions::new();
                }
            }
            Record::Current { member, current, .. } => {
                if current.is_some() {
                    self.members.entry(member.clone()).or_default();
                }
                self.is_at(member, current.clone().unwrap_or_default());
            }
            Record::Offset { .. } | Record::Classic { .. } | Record::Share { .. } => {}
        }
    }

    fn is_at(&mut self, id: &Name, current: Current) {
        let Some(member) = self.members.get_mut(id) else { return };
        for partition in each(&member.current.assigned).chain(each(&member.current.revoking)) {
            if self.owners.get(&partition) == Some(id) {
                self.owners.remove(&partition);
            }
        }
        for partition in each(&current.assigned).chain(each(&current.revoking)) {
            self.owners.insert(partition, id.clone());
        }
        let owned = each(&current.assigned).chain(each(&current.revoking));
        let since = |partition| member.owned_since.get(&partition).copied().unwrap_or(current.epoch);
        member.owned_since = owned.map(|partition| (partition, since(partition))).collect();
        member.current = current;
    }

    /// True if the state matches `replayed`, which was rebuilt from the log.
    pub(super) fn matches(&self, replayed: &Consumers) -> bool {
        let epochs = |of: &Consumers| (of.epoch, of.topics_hash, of.target_epoch);
        let kept = |member: &Member| (member.said.clone(), member.target.clone(), member.current.clone());
        epochs(self) == epochs(replayed)
            && self.owners == replayed.owners
            && self.members.len() == replayed.members.len()
            && self
                .members
                .iter()
                .all(|(id, here)| replayed.members.get(id).is_some_and(|there| kept(here) == kept(there)))
    }

    pub(super) fn fields(&self, add: &mut impl FnMut(String, String)) {
        add("epoch".into(), self.epoch.to_string());
        add("assignment epoch".into(), self.target_epoch.to_string());
        add("hash of its topics".into(), format!("{:016x}", self.topics_hash));
        for (id, Member { said, target, current, .. }) in &self.members {
            let [target, assigned, revoking] =
                [target, &current.assigned, &current.revoking].map(super::fields::partitions);
            let value = format!(
                "{}, epoch {}, {:?}, subscribed to {:?}, assigned {assigned}, revoking {revoking}, target {target}",
                said.client_id, current.epoch, current.progress, said.topics
            );
            add(format!("member {id}"), value);
        }
    }

    pub(super) fn begin_sessions(&mut self, now: Time, session_timeout: Duration) {
        for member in self.members.values_mut() {
            member.expires_at = now + member.session_timeout(session_timeout);
            let gives_up = member.current.progress == Progress::Unrevoked;
            member.revokes_by = gives_up.then_some(now + member.said.rebalance_timeout);
        }
    }

    /// True if the group never existed or was deleted.
    pub(super) fn is_nothing(&self) -> bool {
        self.epoch == 0 && self.members.is_empty()
    }

    /// In a compacted log this record may come before all others of the group.
    pub(super) fn has_target_epoch(&self) -> bool {
        self.target_epoch != 0
    }

    pub(super) fn size(&self) -> usize {
        self.members.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        let deadlines = |member: &Member| [Some(member.expires_at), member.revokes_by, member.joins_by];
        self.members.values().flat_map(deadlines).flatten().min()
    }

    pub(super) fn state(&self) -> State {
        let is_there =
            |member: &Member| member.current.epoch == self.target_epoch && member.current.progress == Progress::Stable;
        if self.members.is_empty() {
            State::Empty
        } else if self.target_epoch < self.epoch {
            State::Assigning
        } else if self.members.values().all(is_there) {
            State::Stable
        } else {
            State::Reconciling
        }
    }

    /// True if a member's subscription matches this topic.
    pub(super) fn reads(&self, topic: &Name) -> bool {
        let wants = |member: &Member| {
            let by_pattern = member.said.pattern.as_ref().and_then(|pattern| whole(pattern).ok());
            member.said.topics.contains(topic) || by_pattern.is_some_and(|pattern| pattern.is_match(topic))
        };
        self.members.values().any(wants)
    }

    /// The epochs of the group and its target, and each member.
    pub(super) fn described(&self) -> (i32, i32, Vec<super::ConsumerDescribed>) {
        let described = |(id, member): (&Name, &Member)| super::ConsumerDescribed {
            member: id.clone(),
            said: member.said.clone(),
            epoch: member.current.epoch,
            // It is responsible for a partition until it has revoked it.
            assigned: each(&member.current.revoking).fold(
                member.current.assigned.clone(),
                |mut all, (topic, index)| {
                    all.entry(topic).or_default().insert(index);
                    all
                },
            ),
            target: member.target.clone(),
        };
        (self.epoch, self.target_epoch, self.members.iter().map(described).collect())
    }

    pub(super) fn tick(&mut self, step: &mut Step<'_>) {
        let now = step.now();
        if step.settings.planted.has(Bug::SilentMemberStays) {
            self.begin_sessions(now, step.settings.consumer_session_timeout);
        }
        let is_over = |member: &Member| {
            [Some(member.expires_at), member.revokes_by, member.joins_by].into_iter().flatten().any(|by| by <= now)
        };
        let gone: Vec<Name> =
            self.members.iter().filter(|(_, member)| is_over(member)).map(|(id, _)| id.clone()).collect();
        for id in gone {
            model::reached!("a member of a consumer group was silent, or gave nothing up, for too long");
            self.remove(step, [id]);
        }
    }

    pub(super) fn heartbeat(
        &mut self,
        step: &mut Step<'_>,
        heartbeat: ConsumerHeartbeat,
        viewer: Option<Viewer>,
    ) -> Result<Answer, Refusal> {
        match heartbeat.epoch {
            LEAVES | PAUSES => self.leave(step, &heartbeat),
            _ => self.goes_on(step, heartbeat, viewer),
        }
    }

    fn leave(&mut self, step: &mut Step<'_>, heartbeat: &ConsumerHeartbeat) -> Result<Answer, Refusal> {
        let ConsumerHeartbeat { member: id, epoch, instance, .. } = heartbeat;
        let current = self.identify(id, instance.as_ref())?.current.clone();
        if *epoch == PAUSES {
            // It reads nothing any more, so what it had to revoke is free.
            let (progress, revoking) = (Progress::Stable, Partitions::new());
            self.move_to(step, id, Current { epoch: PAUSES, progress, revoking, ..current });
        } else {
            self.remove(step, [id.clone()]);
        }
        Ok(Answer::Guided(Guided { member: id.clone(), epoch: *epoch, assigned: None }))
    }

    /// The member with this id, if it is also the one that `instance` belongs to.
    fn identify(&self, id: &Name, instance: Option<&Name>) -> Result<&Member, Refusal> {
        if let Some(instance) = instance
            && self.member_of(instance).ok_or(Refusal::UnknownMemberId)? != *id
        {
            return Err(Refusal::FencedInstanceId);
        }
        self.members.get(id).ok_or(Refusal::UnknownMemberId)
    }

    fn goes_on(
        &mut self,
        step: &mut Step<'_>,
        heartbeat: ConsumerHeartbeat,
        viewer: Option<Viewer>,
    ) -> Result<Answer, Refusal> {
        let ConsumerHeartbeat { member: id, epoch, owned, .. } = &heartbeat;
        let assignor = heartbeat.assignor.as_ref().map(|_| self.preferred_assignor().unwrap_or(step.default_assignor));
        let changes_wants = if *epoch == 0 { self.join(step, &heartbeat)? } else { self.hear(step, &heartbeat)? };
        self.set_viewer(id, viewer);
        let changes_assignor =
            assignor.is_some_and(|before| before != self.preferred_assignor().unwrap_or(step.default_assignor));
        let has_changed = self.lead(step, id, owned.as_ref(), changes_wants || changes_assignor)?;
        if *epoch == 0 || !step.settings.planted.has(Bug::HeartbeatUnheard) {
            self.lives_on(step, id);
        }
        let Current { epoch, assigned, .. } = &self.members.get(id).ok_or(Refusal::UnknownMemberId)?.current;
        // After a lost response a client sends all fields again. This project's client only sends what it owns.
        let may_have_missed = owned.as_ref().is_some_and(|owned| heartbeat.has_all_fields() || owned != assigned);
        let sends_assignment = heartbeat.epoch == 0 || has_changed || may_have_missed;
        Ok(Answer::Guided(Guided {
            member: id.clone(),
            epoch: *epoch,
            assigned: sends_assignment.then(|| assigned.clone()),
        }))
    }

    /// Advances the reconciliation of a member that reports `owned`. True if its assignment changed.
    fn lead(
        &mut self,
        step: &mut Step<'_>,
        id: &Name,
        owned: Option<&Partitions>,
        changes_wants: bool,
    ) -> Result<bool, Refusal> {
        let cluster = step.moment.cluster;
        let wanted = self.wanted(cluster)?;
        let topics_hash = hash(&wanted, cluster);
        let has_grown = topics_hash != self.topics_hash && !step.settings.planted.has(Bug::GrownTopicUnnoticed);
        let is_outdated = self.target_epoch == self.epoch && self.have_matches_changed(&wanted);
        if self.epoch == 0 && !changes_wants {
            self.begin_epoch(step, 1, topics_hash);
        } else if changes_wants || has_grown || is_outdated {
            self.next_epoch(step, topics_hash);
        }
        if self.target_epoch < self.epoch {
            self.assign(step, &wanted, cluster);
        }
        let before = self.members[id].current.clone();
        let next = self.reconciled(id, &wanted, owned, step.settings.planted);
        let has_changed = next.assigned != before.assigned;
        if next != before {
            self.move_to(step, id, next);
        }
        Ok(has_changed)
    }

    /// Renews the member's session.
    fn lives_on(&mut self, step: &Step<'_>, id: &Name) {
        if let Some(member) = self.members.get_mut(id) {
            let of_group = step.settings.consumer_session_timeout_of(step.moment.cluster, step.group);
            member.expires_at = step.now() + member.session_timeout(of_group);
        }
    }

    /// Validates a heartbeat and updates the member. True if its subscription changed.
    fn hear(&mut self, step: &mut Step<'_>, heartbeat: &ConsumerHeartbeat) -> Result<bool, Refusal> {
        let ConsumerHeartbeat { member: id, epoch, instance, owned, .. } = heartbeat;
        let Member { said: before, current, .. } = self.identify(id, instance.as_ref())?;
        // A member at its previous epoch only missed a response, provided it owns nothing outside its assignment.
        let is_behind_by_one = *epoch < current.epoch
            && *epoch == current.previous_epoch
            && owned.as_ref().is_some_and(|owned| is_within(owned, &current.assigned));
        if *epoch != current.epoch && !is_behind_by_one {
            model::reached!("a member of a consumer group came back at another epoch");
            return Err(Refusal::FencedMemberEpoch);
        }
        heartbeat.check_pattern()?;
        let said = heartbeat.over(before);
        let wants_other = !said.wants_as(before);
        if said != *before {
            self.says(step, id, said);
        }
        Ok(wants_other)
    }

    /// Handles a join, or a rejoin without partitions. True if the subscription changed.
    fn join(&mut self, step: &mut Step<'_>, heartbeat: &ConsumerHeartbeat) -> Result<bool, Refusal> {
        let id = &heartbeat.member;
        let earlier = heartbeat.instance.as_ref().and_then(|instance| self.member_of(instance));
        let known = self.members.get(earlier.as_ref().unwrap_or(id));
        // A static member of the classic protocol does not say that it stops.
        let is_running = |known: &Member| known.current.epoch != PAUSES && known.said.classic.is_none();
        // A running member that joins with its own id may only have lost the response.
        let earlier = earlier.filter(|earlier| earlier != id || !known.is_some_and(is_running));
        if earlier.is_some() && known.is_some_and(is_running) {
            return Err(Refusal::UnreleasedInstanceId);
        }
        if known.is_none() && step.settings.consumer_size_max <= self.members.len() {
            return Err(Refusal::GroupMaxSizeReached);
        }
        heartbeat.check_pattern()?;
        let before = known.map(|known| known.said.clone()).unwrap_or_default();
        let said = heartbeat.over(&before);
        let wants_other = !said.wants_as(&before);
        match earlier {
            Some(earlier) => self.replace(step, &earlier, id, said),
            None => self.says(step, id, said),
        }
        Ok(wants_other)
    }

    /// Transfers a static member's assignment to its restarted process.
    fn replace(&mut self, step: &mut Step<'_>, earlier: &Name, id: &Name, said: ConsumerMember) {
        model::reached!("the next process of a member took its place in a consumer group");
        let known = &self.members[earlier];
        let (target, assigned) = (known.target.clone(), known.current.assigned.clone());
        self.forget(step, earlier);
        self.says(step, id, said);
        self.aims_at(step, id, target);
        self.move_to(step, id, Current { assigned, ..Current::default() });
    }

    /// The next reconciliation state of a member that reports `owned`.
    fn reconciled(&self, id: &Name, wanted: &Wanted, owned: Option<&Partitions>, planted: Planted) -> Current {
        let Member { current, target, .. } = &self.members[id];
        let has_any = |partitions: &Partitions| {
            owned.is_none_or(|owned| each(partitions).any(|(topic, partition)| has(owned, topic, partition)))
        };
        let wants = |topic: &TopicId| wanted.get(id).is_some_and(|topics| topics.contains(topic));
        match current.progress {
            Progress::Stable if current.epoch == self.target_epoch => return current.clone(),
            Progress::Unrevoked if has_any(&current.revoking) && !planted.has(Bug::GivenUpUnasked) => {
                // Topics that it no longer subscribes to are revoked at once, too.
                let (kept, unwanted): (Vec<_>, Vec<_>) = each(&current.assigned).partition(|(topic, _)| wants(topic));
                let revoking = collect(each(&current.revoking).chain(unwanted).collect());
                return Current { assigned: collect(kept), revoking, ..current.clone() };
            }
            Progress::Stable | Progress::Unrevoked | Progress::Unreleased => {}
        }
        let (epoch, previous_epoch) = (current.epoch, current.epoch);
        let is_meant = |(topic, partition): &(TopicId, i32)| wants(topic) && has(target, *topic, *partition);
        let (kept, revoking): (Vec<_>, Vec<_>) = each(&current.assigned).partition(is_meant);
        let (mut assigned, revoking) = (collect(kept), collect(revoking));
        if !revoking.is_empty() && has_any(&revoking) {
            return Current { epoch, previous_epoch, progress: Progress::Unrevoked, assigned, revoking };
        }
        let mut progress = Progress::Stable;
        for (topic, partition) in each(target).filter(|meant| is_meant(meant)) {
            match self.owners.get(&(topic, partition)) {
                Some(owner) if owner != id && !planted.has(Bug::GivenBeforeGivenUp) => progress = Progress::Unreleased,
                _ => {
                    assigned.entry(topic).or_default().insert(partition);
                }
            }
        }
        Current { epoch: self.target_epoch, previous_epoch, progress, assigned, revoking: Partitions::new() }
    }

    /// Computes a new target assignment.
    fn assign(&mut self, step: &mut Step<'_>, wanted: &Wanted, cluster: &Image) {
        self.note_matches(wanted);
        let assignor = self.preferred_assignor().unwrap_or(step.default_assignor);
        let candidate = |(id, member): (&Name, &Member)| {
            let topics = wanted.get(id).cloned().unwrap_or_default().into();
            // Static members come first, by instance id, so that a restart does not change their ranges.
            let instance = member.said.instance.clone().filter(|_| assignor == Assignor::Range);
            ((instance.is_none(), instance, id.clone()), Candidate { topics, had: member.target.clone() })
        };
        let candidates: BTreeMap<_, Candidate<TopicId>> = self.members.iter().map(candidate).collect();
        let topics: BTreeSet<TopicId> = wanted.values().flatten().copied().collect();
        let left_out = i32::from(step.settings.planted.has(Bug::LastPartitionUnassigned));
        let counts = topics.into_iter().map(|topic| (topic, partition_count(cluster, topic) - left_out)).collect();
        for ((_, _, id), target) in assignor.assign(&candidates, &counts) {
            if self.members[&id].target != target {
                self.aims_at(step, &id, target);
            }
        }
        let record = Record::TargetEpoch { group: step.group.clone(), epoch: Some(self.epoch) };
        self.put(step, record);
    }

    /// The assignor that most members ask for. As in Kafka, `range` wins a tie.
    pub(super) fn preferred_assignor(&self) -> Option<Assignor> {
        let mut votes: SortedMap<Assignor, usize> = SortedMap::new();
        for asked in self.members.values().filter_map(|member| member.said.assignor.as_deref()) {
            if let Some(assignor) = Assignor::by_name(asked) {
                *votes.entry(assignor).or_default() += 1;
            }
        }
        votes.into_iter().max_by_key(|(_, votes)| *votes).map(|(assignor, _)| assignor)
    }

    /// Validates the sender of an offset commit. A member's epoch can rise at any time, so an older one is accepted for
    /// partitions that it has owned ever since (KIP-1251).
    pub(super) fn check_commit(&self, commit: &OffsetCommit, cluster: &Image) -> Result<(), Refusal> {
        let OffsetCommit { member, generation: epoch, partitions, .. } = commit;
        let has_kept_all = self.members.get(member).is_some_and(|known| {
            let is_kept = |one: &CommittedPartition| {
                let since =
                    cluster.topic_ids.get(&*one.topic).and_then(|id| known.owned_since.get(&(*id, one.partition)));
                since.is_some_and(|since| since <= epoch)
            };
            (0..known.current.epoch).contains(epoch) && partitions.iter().all(is_kept)
        });
        if has_kept_all {
            model::reached!("a consumer group member committed with an older epoch");
            return Ok(());
        }
        self.check(member, *epoch)
    }

    /// Validates the sender of an offset commit or fetch.
    pub(super) fn check(&self, member: &Name, epoch: i32) -> Result<(), Refusal> {
        if epoch < 0 && (self.members.is_empty() || member.is_empty()) {
            return if self.members.is_empty() { Ok(()) } else { Err(Refusal::UnknownMemberId) };
        }
        let known = self.members.get(member).ok_or(Refusal::UnknownMemberId)?;
        match &known.said.classic {
            _ if known.current.epoch == epoch => Ok(()),
            Some(_) => Err(Refusal::IllegalGeneration),
            None => Err(Refusal::StaleMemberEpoch),
        }
    }

    pub(super) fn speaks_consumer_protocol(&self, member: &Name) -> bool {
        self.members.get(member).is_some_and(|member| member.said.classic.is_none())
    }

    fn member_of(&self, instance: &Name) -> Option<Name> {
        let is = |member: &Member| member.said.instance.as_ref() == Some(instance);
        self.members.iter().find(|(_, member)| is(member)).map(|(id, _)| id.clone())
    }

    /// Removes members in one epoch.
    fn remove(&mut self, step: &mut Step<'_>, ids: impl IntoIterator<Item = Name>) {
        ids.into_iter().for_each(|id| self.forget(step, &id));
        // After a downgrade the members' epoch is the classic group's generation, so they can still commit offsets.
        if !self.is_due_for_downgrade(step.settings) {
            self.next_epoch(step, self.current_hash(step.moment.cluster));
            if self.members.is_empty() {
                self.put(step, Record::TargetEpoch { group: step.group.clone(), epoch: Some(self.epoch) });
            }
        }
    }

    fn current_hash(&self, cluster: &Image) -> u64 {
        self.wanted(cluster).map_or(self.topics_hash, |wanted| hash(&wanted, cluster))
    }

    fn forget(&mut self, step: &mut Step<'_>, id: &Name) {
        let (group, member) = (step.group.clone(), id.clone());
        if !step.settings.planted.has(Bug::DepartedKeepsPartitions) {
            self.put(step, Record::Current { group: group.clone(), member: member.clone(), current: None });
        }
        self.put(step, Record::Target { group: group.clone(), member: member.clone(), partitions: None });
        self.put(step, Record::Member { group, member, said: None });
    }

    /// Deletes an empty group. Returns its last epoch.
    pub(super) fn end(&mut self, step: &mut Step<'_>) -> i32 {
        let (group, last) = (step.group.clone(), self.epoch);
        self.put(step, Record::TargetEpoch { group: group.clone(), epoch: None });
        self.put(step, Record::Epoch { group, epoch: None });
        last
    }

    fn next_epoch(&mut self, step: &mut Step<'_>, topics_hash: u64) {
        // As in Kafka, a new group is in epoch 1 before its first subscription.
        self.begin_epoch(step, self.epoch.max(1) + 1, topics_hash);
    }

    fn begin_epoch(&mut self, step: &mut Step<'_>, epoch: i32, topics_hash: u64) {
        self.since = step.moment.clock;
        let epoch = super::GroupEpoch { epoch, topics_hash };
        let record = Record::Epoch { group: step.group.clone(), epoch: Some(epoch) };
        if step.settings.planted.has(Bug::GroupEpochNotWritten) {
            return self.replay(&record);
        }
        self.put(step, record);
    }

    fn says(&mut self, step: &mut Step<'_>, id: &Name, said: ConsumerMember) {
        let record = Record::Member { group: step.group.clone(), member: id.clone(), said: Some(said) };
        self.put(step, record);
    }

    fn aims_at(&mut self, step: &mut Step<'_>, id: &Name, target: Partitions) {
        let record = Record::Target { group: step.group.clone(), member: id.clone(), partitions: Some(target) };
        self.put(step, record);
    }

    fn move_to(&mut self, step: &mut Step<'_>, id: &Name, current: Current) {
        let now = step.now();
        let gives_up = current.progress == Progress::Unrevoked;
        // The member has its whole rebalance timeout for each revocation.
        let is_same = self.members.get(id).is_some_and(|member| member.current.revoking == current.revoking);
        let record = Record::Current { group: step.group.clone(), member: id.clone(), current: Some(current) };
        self.put(step, record);
        if let Some(member) = self.members.get_mut(id) {
            let by = member.revokes_by.filter(|_| is_same).unwrap_or(now + member.said.rebalance_timeout);
            member.revokes_by = gives_up.then_some(by);
        }
    }

    /// Applies and appends a record, so that the state matches the log.
    fn put(&mut self, step: &mut Step<'_>, record: Record) {
        self.replay(&record);
        step.append(record);
    }
}

impl ConsumerHeartbeat {
    fn has_all_fields(&self) -> bool {
        self.rebalance_timeout.is_some() && (self.topics.is_some() || self.pattern.is_some()) && self.owned.is_some()
    }

    pub(super) fn check_pattern(&self) -> Result<(), Refusal> {
        let Some(pattern) = &self.pattern else { return Ok(()) };
        // By itself too, since `a)(b` is valid in parentheses.
        compile(pattern).and_then(|_| whole(pattern)).map(drop)
    }

    /// Merges this heartbeat into `before`, keeping the fields that it omits.
    fn over(&self, before: &ConsumerMember) -> ConsumerMember {
        let pattern = self
            .pattern
            .clone()
            .map_or_else(|| before.pattern.clone(), |said| Some(said).filter(|said| !said.is_empty()));
        ConsumerMember {
            instance: self.instance.clone().or_else(|| before.instance.clone()),
            rack: self.rack.clone().or_else(|| before.rack.clone()),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            topics: self.topics.clone().unwrap_or_else(|| before.topics.clone()),
            pattern,
            assignor: self.assignor.clone().or_else(|| before.assignor.clone()),
            rebalance_timeout: self.rebalance_timeout.unwrap_or(before.rebalance_timeout),
            classic: None,
        }
    }
}

impl ConsumerMember {
    /// True if the subscription is the same. As in Kafka, another assignor takes effect with the next rebalance.
    fn wants_as(&self, other: &ConsumerMember) -> bool {
        (&self.topics, &self.pattern) == (&other.topics, &other.pattern)
    }
}

/// Compiles a pattern that must match the whole name.
pub(super) fn whole(pattern: &str) -> Result<Regex, Refusal> {
    compile(&format!("^(?:{pattern})$"))
}

fn compile(pattern: &str) -> Result<Regex, Refusal> {
    Regex::new(pattern).map_err(|error| Refusal::InvalidRegularExpression(error.to_string()))
}

fn partition_count(cluster: &Image, topic: TopicId) -> i32 {
    cluster.topics.get(&topic).map_or(0, |topic| i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
}

/// Changes when a subscribed topic is created, is deleted or gains partitions.
fn hash(wanted: &Wanted, cluster: &Image) -> u64 {
    let topics: SortedSet<TopicId> = wanted.values().flatten().copied().collect();
    super::topics_hash::of(topics.into_iter().map(|topic| (topic, partition_count(cluster, topic) as usize)))
}

fn each(partitions: &Partitions) -> impl Iterator<Item = (TopicId, i32)> {
    partitions.iter().flat_map(|(topic, partitions)| partitions.iter().map(|partition| (*topic, *partition)))
}

fn has(partitions: &Partitions, topic: TopicId, partition: i32) -> bool {
    partitions.get(&topic).is_some_and(|own| own.contains(&partition))
}

fn is_within(some: &Partitions, all: &Partitions) -> bool {
    some.iter().all(|(topic, partitions)| all.get(topic).is_some_and(|all| partitions.is_subset(all)))
}

fn collect(each: Vec<(TopicId, i32)>) -> Partitions {
    let mut partitions = Partitions::new();
    for (topic, partition) in each {
        partitions.entry(topic).or_default().insert(partition);
    }
    partitions
}
