//! A group consumer: it processes and commits what it reads, and continues after the run until all is committed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{
    Assignor, ChangeKind, ConsumerConfig, GroupConfig, GroupConsumer, GroupError, GroupOffset, GroupProtocol,
    OutOfRange, Polled, TopicPartition,
};
use evidence::internal::{MemberEvent, Note};
use evidence::{Action, Annotation, Key, Membership, MicroOperation, Offsets};
use host::buggify;
use model::{Offset, Time};
use scenarios::{Commits, Range, ReadFrom};

use super::consumer::{ConsumerTask, POLL_WAIT, WORK};
use super::{ClientHost, Identity, REQUEST_TIMEOUT, WorkloadContext, key_of, like_java, polled, sleep_until};
use crate::cluster::{HEARTBEAT, POLL_INTERVAL_MAX};
use crate::nodes::Life;

/// Its heartbeats go on meanwhile.
const LONG_WORK: Duration = Duration::from_secs(2);

/// Next offset to read, per partition.
pub(super) type Read = BTreeMap<TopicPartition, GroupOffset>;

pub(super) struct Member<H: ClientHost> {
    host: H,
    pub(super) identity: Identity,
    pub(super) group: Arc<str>,
    wants: Vec<Key>,
    pub(super) consumer: GroupConsumer<H>,
    /// In which it was last given something.
    generation: i64,
    /// What each of its consumers traces first. None if it traces nothing.
    joins: Option<MemberEvent>,
    /// The last generation in the trace.
    traced: Option<i32>,
    /// The history notes each time that its session is older than this.
    session_age_max: Duration,
}

impl ConsumerTask {
    pub(crate) async fn run_in_group(self, host: impl ClientHost, name: &str) -> Result<(), String> {
        let plan = self.groups.iter().find(|group| group.name == name);
        let identity = Identity::new(&self.context.recorder, self.status.clone());
        self.processes.lock().insert(identity.process());
        sleep_until(&host, self.from).await;
        self.status.reach(Life::Joining);
        let config = self.group_config(name, plan, host.name().replace(' ', "-"));
        let commits = match plan.map(|plan| plan.commits) {
            _ if config.auto_commit.is_some() => Commits::ByItself,
            Some(Commits::Before) => Commits::Before,
            Some(Commits::After | Commits::ByItself) | None => Commits::After,
        };
        let out_of_range = match self.plan.from {
            ReadFrom::Earliest => OutOfRange::Earliest,
            // Its check allows no other one here.
            ReadFrom::Latest | ReadFrom::Anywhere => OutOfRange::Latest,
        };
        let join = || {
            let reading = ConsumerConfig { out_of_range, ..self.config(&host) };
            let mut consumer = self.context.streams.join(&host, reading, config.clone(), &self.plan.topics);
            if let Some(properties) = &self.properties {
                consumer.imitate_java(properties.number("max.poll.records") as usize);
            }
            if commits == Commits::ByItself {
                super::automatic_commits::record(&mut consumer, &host, name, &self.context.recorder);
            }
            consumer
        };
        let wants = self.context.all_of(&self.plan.topics);
        let mut member = Member::new(host.clone(), identity, name, &wants, join());
        member.start_tracing(&config, &self.context);
        let mut is_limited = self.properties.is_some();
        while !self.must_close(&host) {
            let ends = self.ends.borrow().clone();
            if let Some(ends) = ends
                && member.has_committed(&self.context.all_of(&self.plan.topics), &ends).await
            {
                break;
            }
            // A commit after every few records of a backlog would keep the cluster from coming to rest.
            if is_limited && self.workload_ends <= host.world_time() {
                is_limited = false;
                member.consumer.imitate_java(usize::MAX);
            }
            match member.poll().await {
                Ok(records) => {
                    if member.traced.is_some() {
                        self.status.reach(Life::Ready);
                    }
                    // A crash drops this task, and with it the guard.
                    let in_progress = scopeguard::guard((), |()| {
                        for Polled { partition, records, .. } in &records {
                            self.context.note_unprocessed(&host, partition, records.iter());
                        }
                    });
                    if commits == Commits::Before {
                        member.commit().await;
                    }
                    // Afterwards it reads on without delay: a group that commits all the time is never at rest.
                    if !records.is_empty() && host.world_time() < self.workload_ends {
                        let is_long = buggify!(host, "a member took long over its records", 0.3);
                        let usual = self.plan.works.map_or(WORK, |works| one_of(&host, works));
                        let work = if is_long { usual + LONG_WORK } else { usual };
                        host.sleep(work.min(config.poll_interval_max)).await;
                        if config.poll_interval_max <= work {
                            member.trace(MemberEvent::ExceedsPollInterval);
                            host.sleep(work - config.poll_interval_max).await;
                        }
                    }
                    scopeguard::ScopeGuard::into_inner(in_progress);
                    if commits == Commits::After {
                        member.commit().await;
                    }
                    // Only after a clean shutdown does a consumer group keep its place for it.
                    let may_restart = config.instance.is_some() && host.world_time() < self.workload_ends;
                    if may_restart && buggify!(host, "a static member was restarted in order", 0.02) {
                        member = member.restart(join).await;
                    }
                }
                Err(()) => {
                    // As a process that is started again.
                    host.sleep(POLL_WAIT).await;
                    member.rejoin(join());
                    is_limited = self.properties.is_some();
                }
            }
            self.processes.lock().insert(member.identity.process());
        }
        if member.consumer.assignment().next().is_some() {
            member.record_leaving();
        }
        member.trace(MemberEvent::Closes);
        member.consumer.close().await;
        Ok(())
    }

    fn group_config(&self, name: &str, plan: Option<&scenarios::Group>, instance: String) -> GroupConfig {
        if let Some(properties) = &self.properties {
            return like_java::member(name, instance, properties);
        }
        let protocol = self.plan.protocol.or(plan.map(|plan| plan.protocol)).unwrap_or_default();
        GroupConfig {
            auto_commit: plan.filter(|plan| plan.commits == Commits::ByItself).and(Some(HEARTBEAT)),
            instance: plan.filter(|plan| plan.static_members).and(Some(instance)),
            ..group_config(name, protocol, self.context.session_timeout)
        }
    }
}

/// How a member of a group behaves that does not commit by itself.
pub(super) fn group_config(name: &str, protocol: scenarios::GroupProtocol, session_timeout: Duration) -> GroupConfig {
    GroupConfig {
        protocol: match protocol {
            scenarios::GroupProtocol::Classic => GroupProtocol::Classic(vec![Assignor::Range]),
            scenarios::GroupProtocol::Cooperative => GroupProtocol::Classic(vec![Assignor::CooperativeSticky]),
            scenarios::GroupProtocol::Consumer => GroupProtocol::Consumer(None),
        },
        session_timeout,
        heartbeat_interval: HEARTBEAT,
        poll_interval_max: POLL_INTERVAL_MAX,
        auto_commit: None,
        ..GroupConfig::new(name)
    }
}

/// A time within the range.
pub(super) fn one_of(host: &impl ClientHost, range: Range) -> Duration {
    let width = u64::try_from((range.to - range.from).as_nanos()).unwrap_or(u64::MAX);
    range.from + Duration::from_nanos(host.entropy() % width.max(1))
}

impl<H: ClientHost> Member<H> {
    pub(super) fn new(
        host: H,
        identity: Identity,
        group: &str,
        wants: &[TopicPartition],
        consumer: GroupConsumer<H>,
    ) -> Member<H> {
        let wants: Vec<Key> = wants.iter().map(key_of).collect();
        let member = Member {
            identity,
            group: group.into(),
            wants,
            consumer,
            host,
            generation: -1,
            joins: None,
            traced: None,
            session_age_max: Duration::MAX,
        };
        member.record_notice(Action::Subscribe(member.wants.clone()));
        member
    }

    /// Adds its joins and assignments to the trace, from which reports derive rebalances.
    pub(super) fn start_tracing(&mut self, config: &GroupConfig, context: &WorkloadContext) {
        let silence = match config.protocol {
            GroupProtocol::Classic(_) => config.session_timeout.saturating_sub(config.heartbeat_interval),
            GroupProtocol::Consumer(_) => context.consumer_silence,
        };
        if context.may_groups_expire {
            self.session_age_max = silence;
        }
        self.joins =
            Some(MemberEvent::Joins { is_static: config.instance.is_some(), silence_ms: silence.as_millis() as u64 });
        self.trace_join();
    }

    pub(super) fn rejoin(&mut self, consumer: GroupConsumer<H>) {
        self.consumer = consumer;
        self.trace_join();
    }

    fn trace_join(&mut self) {
        self.traced = None;
        self.joins.iter().for_each(|joins| self.trace(joins.clone()));
    }

    pub(super) fn trace(&self, event: MemberEvent) {
        if self.joins.is_some() {
            self.host.note(Annotation::Member { group: self.group.to_string(), event }.into());
        }
    }

    fn trace_changes(&mut self, changes: &[client::Change]) {
        let owned = self.consumer.assignment().count();
        for &client::Change { kind, generation, ref partitions } in changes {
            self.trace(match kind {
                ChangeKind::Assigned => MemberEvent::Assigned { generation, gained: partitions.len(), owned },
                ChangeKind::Revoked => MemberEvent::Revoked { generation, partitions: partitions.len() },
                ChangeKind::Lost => MemberEvent::Lost { generation },
            });
            self.traced = Some(generation);
        }
        // An empty assignment is no change.
        if owned == 0
            && let Ok(client::Standing { generation: generation @ 1.., .. }) = self.consumer.member()
            && self.traced.replace(generation) != Some(generation)
        {
            self.trace(MemberEvent::Assigned { generation, gained: 0, owned });
        }
    }

    /// Without this it would still own its partitions when its group expires and the generations start over.
    fn record_leaving(&self) {
        let keys = self.consumer.assignment().map(key_of).collect();
        self.record_notice(Action::Revoked(Membership {
            group: self.group.clone(),
            generation: self.generation,
            keys,
        }));
    }

    /// Closes its consumer, and goes on with another one.
    async fn restart(mut self, join: impl Fn() -> GroupConsumer<H>) -> Member<H> {
        self.record_leaving();
        self.trace(MemberEvent::Closes);
        self.consumer.close().await;
        self.consumer = join();
        self.trace_join();
        self.introduce();
        self
    }

    /// An error if the group does not take it any more.
    pub(super) async fn poll(&mut self) -> Result<Vec<Polled>, ()> {
        let asked = Action::Poll(vec![MicroOperation::Poll]);
        self.identity.invoke(&self.host, asked.clone());
        let result = self.consumer.poll(POLL_WAIT).await;
        self.note_cut_off();
        match &result {
            Ok(batches) => self.identity.ok(&self.host, Action::Poll(vec![polled(batches)])),
            Err(error) => self.identity.fail(&self.host, asked, error.to_string()),
        }
        let changes = self.consumer.take_changes();
        self.trace_changes(&changes);
        for change in changes {
            let generation = i64::from(change.generation);
            self.generation = generation;
            let keys = match change.kind {
                ChangeKind::Assigned => self.consumer.assignment().map(key_of).collect(),
                ChangeKind::Revoked | ChangeKind::Lost => change.partitions.iter().map(key_of).collect(),
            };
            let membership = Membership { group: self.group.clone(), generation, keys };
            let action = match change.kind {
                ChangeKind::Assigned => Action::Assigned(membership),
                ChangeKind::Revoked => Action::Revoked(membership),
                ChangeKind::Lost => Action::Lost(membership),
            };
            self.record_notice(action);
        }
        match result {
            Ok(batches) => Ok(batches),
            Err(GroupError::Refused(_)) => Err(()),
            Err(GroupError::Consume(_) | GroupError::Coordinator(_)) => Ok(Vec::new()),
        }
    }

    pub(super) fn offsets(&self, of: &Read) -> Offsets {
        let offsets = of.iter().map(|(partition, read)| (key_of(partition), read.offset.0)).collect();
        Offsets { group: self.group.clone(), offsets }
    }

    /// Commits what was read since the last time.
    pub(super) async fn commit(&mut self) {
        self.commit_offsets(self.consumer.uncommitted()).await;
    }

    /// Commits every position, as the Java consumer does. A consumer group's offset expires unless committed again.
    pub(super) async fn commit_all(&mut self) {
        let position = |partition: &TopicPartition| {
            Some((partition.clone(), GroupOffset::new(self.consumer.position(partition)?)))
        };
        let positions = self.consumer.assignment().filter_map(position).collect();
        self.commit_offsets(positions).await;
    }

    async fn commit_offsets(&mut self, read: Read) {
        if read.is_empty() {
            return;
        }
        let action = Action::Commit(self.offsets(&read));
        self.identity.invoke(&self.host, action.clone());
        let began = self.host.now();
        match self.consumer.commit_offsets(&read).await {
            Ok(()) => {
                self.identity.ok(&self.host, action.clone());
                if REQUEST_TIMEOUT <= self.host.now().since(began) {
                    self.identity.abandoned(&self.host, action);
                }
            }
            // An earlier attempt of the same may have been heard.
            Err(error) => {
                self.identity.info(&self.host, action, error.to_string());
                self.introduce();
            }
        }
    }

    /// Tells all that it has, as one who begins there: it was somebody else before, or goes back.
    pub(super) fn introduce(&self) {
        self.record_notice(Action::Subscribe(self.wants.clone()));
        self.go_back();
    }

    /// Tells that it may go on from anywhere in what it has.
    pub(super) fn go_back(&self) {
        let keys: Vec<Key> = self.consumer.assignment().map(key_of).collect();
        if !keys.is_empty() {
            let (group, generation) = (self.group.clone(), self.generation);
            self.record_notice(Action::Assigned(Membership { group, generation, keys }));
        }
    }

    /// Records a membership event in the history.
    fn record_notice(&self, action: Action) {
        self.note_cut_off();
        self.identity.invoke(&self.host, action.clone());
        self.identity.ok(&self.host, action);
    }

    /// A member of a consumer group keeps its partitions until a response says that it was removed.
    fn note_cut_off(&self) {
        let (age, now) = (self.consumer.session_age(), self.host.world_time());
        if self.session_age_max < age {
            let period = Time::ZERO + now.since(Time::ZERO + age)..now;
            self.identity.recorder.note(Note::CutOff { client: self.host.name().into(), period });
        }
    }

    /// Has the group committed up to the ends?
    pub(super) async fn has_committed(
        &mut self,
        partitions: &[TopicPartition],
        ends: &BTreeMap<TopicPartition, Offset>,
    ) -> bool {
        let asked = Action::Committed(Offsets { group: self.group.clone(), offsets: BTreeMap::new() });
        self.identity.invoke(&self.host, asked.clone());
        let committed = match self.consumer.committed(partitions).await {
            Ok(committed) => committed,
            Err(error) => {
                self.identity.fail(&self.host, asked, error.to_string());
                self.identity
                    .set_waiting_for(format!("cannot fetch the committed offsets of group {}: {error}", self.group));
                return false;
            }
        };
        let mut found = self.offsets(&committed);
        // An offset that the group has lost must be committed again. The invariants judge the loss.
        let lost = partitions.iter().filter(|one| !committed.contains_key(one) && self.consumer.forget_committed(one));
        found.offsets.extend(lost.map(|partition| (key_of(partition), -1)));
        self.identity.ok(&self.host, Action::Committed(found));
        let lacking = partitions.iter().find_map(|partition| {
            let end = ends.get(partition).copied().filter(|end| *end != Offset::ZERO)?;
            let known = committed.get(partition).map(|known| known.offset);
            known.is_none_or(|known| known < end).then_some((partition, known, end))
        });
        if let Some((partition, known, end)) = lacking {
            // A late attempt of an earlier commit may have overwritten the last one, which then has to be repeated.
            if let Some(known) =
                committed.get(partition).filter(|_| self.consumer.assignment().any(|own| own == partition))
            {
                self.consumer.note_committed(&[(partition.clone(), known.clone())].into());
            }
            let known = known.map_or("none".into(), |known| known.to_string());
            self.identity.set_waiting_for(format!(
                "committed offset of group {} in {partition} is {known}, end offset is {end}",
                self.group
            ));
        }
        lacking.is_none()
    }
}
