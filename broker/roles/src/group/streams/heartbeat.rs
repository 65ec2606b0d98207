//! The heartbeat of a member: it is checked, updates the group, and moves the member towards its target.

use model::sorted::SortedMap;
use model::streams::{EndpointPartitions, Status, Task, TaskSet, Tasks};

use super::assignor::{self, Candidate};
use super::topics::{self, Configured};
use super::{
    CurrentTasks, StreamsAssignment, StreamsEpoch, StreamsGroup, StreamsHeartbeat, StreamsMember, StreamsRecord,
    StreamsResponse, StreamsSettings,
};
use crate::controller::Image;
use crate::group::{Name, Progress, Refusal, Step};

/// The response to a heartbeat that changes nothing.
type Refused = Box<Result<StreamsResponse, Refusal>>;

fn refused<T>(refusal: Refusal) -> Result<T, Refused> {
    Err(Box::new(Err(refusal)))
}

impl StreamsGroup {
    pub(super) fn heartbeat(
        &mut self,
        step: &mut Step<'_>,
        mut heartbeat: StreamsHeartbeat,
    ) -> Result<StreamsResponse, Refusal> {
        let id = heartbeat.member.clone();
        let checked = self.check(step, &mut heartbeat);
        if checked.is_ok() && heartbeat.shuts_down {
            self.shut_down_by.get_or_insert_with(|| id.clone());
        }
        let (hash, configured) = match checked {
            Ok(Some(configured)) => configured,
            Ok(None) => {
                self.remove(step, &[id]);
                return Ok(StreamsResponse::Left);
            }
            Err(refused) => return *refused,
        };
        let settings = step.streams_settings.of_group(step.moment.cluster, step.group);
        if self.is_empty() && self.delayed_until <= step.now() {
            self.delayed_until = step.now() + settings.initial_rebalance_delay;
        }
        self.update(step, &heartbeat, (hash, &configured), &settings);
        let is_delayed = self.target_epoch() < self.epoch().epoch && step.now() < self.delayed_until;
        if self.target_epoch() < self.epoch().epoch && !is_delayed {
            self.assign(step, &configured);
        }
        let has_changed = self.advance(step, &id, heartbeat.owned.as_ref());
        self.sessions.entry(id).or_default().expires_at = step.now() + settings.session_timeout;
        let mut assignment = self.respond(step, &heartbeat, has_changed, &configured);
        if is_delayed {
            let detail = "The group waits streams.initial.rebalance.delay.ms for more members.";
            assignment.statuses.push(Status::new(Status::ASSIGNMENT_DELAYED, detail));
        }
        self.configured = Some((hash, configured));
        Ok(StreamsResponse::Assignment(Box::new(assignment)))
    }

    /// Returns the configured topology with the hash of its topics, or none if the member leaves.
    pub(super) fn check(
        &mut self,
        step: &Step<'_>,
        heartbeat: &mut StreamsHeartbeat,
    ) -> Result<Option<(u64, Configured)>, Refused> {
        heartbeat.topology.iter_mut().for_each(topics::sort);
        let StreamsHeartbeat { member: id, epoch, owned, topology: sent, .. } = &*heartbeat;
        let current = self.logged.current.get(id);
        match current {
            None if *epoch != 0 => return refused(Refusal::UnknownMemberId),
            None if step.streams_settings.size_max <= self.size() => return refused(Refusal::GroupMaxSizeReached),
            Some(_) if *epoch < 0 => return Ok(None),
            Some(current) if 0 < *epoch && !current.accepts(*epoch, owned.as_ref()) => {
                model::reached!("a member of a streams group was fenced");
                return refused(Refusal::FencedMemberEpoch);
            }
            _ => {}
        }
        let topology = match (&self.logged.topology, sent) {
            (Some(known), Some(sent)) if sent != known && (sent.epoch < 0 || known.epoch <= sent.epoch) => {
                return refused(Refusal::InvalidRequest(
                    "the topology differs from the group's, and cannot be updated: use another application.id, or stop \
                     the application and delete its group, which also deletes its offsets",
                ));
            }
            (Some(topology), _) | (None, Some(topology)) => topology,
            (None, None) => return refused(Refusal::InvalidRequest("a member that joins must send its topology")),
        };
        let hash = topics::hash(topology, step.moment.cluster);
        let configured = match self.configured.take().filter(|(known, _)| *known == hash) {
            Some((_, configured)) => configured,
            None => topics::configure(topology, step.moment.cluster)
                .map_err(|why| Box::new(Ok(StreamsResponse::InvalidTopology(why))))?,
        };
        // A member still has the tasks of a topic that was deleted, and created again with fewer partitions.
        let exists = |task @ (subtopology, partition): Task<'_>| {
            configured.tasks.get(subtopology).is_some_and(|count| (0..*count).contains(&partition))
                || self.holders_of(task).any(|holder| holder == id)
        };
        if configured.status.is_none() && !owned.iter().flat_map(Tasks::iter).all(exists) {
            return refused(Refusal::InvalidRequest("the member reports a task that the topology does not have"));
        }
        Ok(Some((hash, configured)))
    }

    /// Logs what has changed, and then begins a new epoch.
    fn update(
        &mut self,
        step: &mut Step<'_>,
        heartbeat: &StreamsHeartbeat,
        (topics_hash, configured): (u64, &Configured),
        settings: &StreamsSettings,
    ) {
        let known = self.logged.members.get(&heartbeat.member);
        let member = heartbeat.over(known.cloned().unwrap_or_default());
        let has_changed = known != Some(&member);
        if has_changed {
            self.append(step, StreamsRecord::Member(heartbeat.member.clone(), Some(member)));
        }
        if self.logged.topology.is_none() {
            self.append(step, StreamsRecord::Topology(heartbeat.topology.clone()));
        }
        let ready = self.logged.topology.as_ref().filter(|_| configured.status.is_none());
        let inputs = StreamsEpoch {
            epoch: self.epoch().epoch,
            topics_hash,
            validated_topology: ready.map(|topology| topology.epoch),
            standby_replicas: settings.standby_replicas,
        };
        if has_changed || inputs != self.epoch() {
            self.append(step, StreamsRecord::Epoch(Some(StreamsEpoch { epoch: self.next_epoch(), ..inputs })));
        }
    }

    /// Logs a new target assignment.
    fn assign(&mut self, step: &mut Step<'_>, configured: &Configured) {
        self.changed_targets(configured).into_iter().for_each(|record| self.append(step, record));
        self.append(step, StreamsRecord::TargetEpoch(Some(self.epoch().epoch)));
    }

    /// The targets that the assignor would change.
    pub(super) fn changed_targets(&self, configured: &Configured) -> Vec<StreamsRecord> {
        let (logged, nothing) = (&self.logged, Tasks::default());
        let mut tasks = Vec::new();
        for one in logged.topology.iter().flat_map(|topology| &topology.subtopologies) {
            let partitions = 0..configured.tasks.get(&one.id).copied().unwrap_or(0);
            tasks.extend(partitions.map(|partition| ((&one.id, partition), !one.changelog_topics.is_empty())));
        }
        let candidates = logged.members.iter().map(|(id, member)| Candidate {
            process: &member.process,
            had: logged.targets.get(id).unwrap_or(&nothing),
        });
        let targets = assignor::assign(&candidates.collect::<Vec<_>>(), &tasks, self.epoch().standby_replicas);
        let changed = logged.members.keys().zip(targets).filter(|(id, target)| logged.targets.get(*id) != Some(target));
        changed.map(|(id, target)| StreamsRecord::Target(id.clone(), Some(target))).collect()
    }

    /// Takes the next step of the member's reconciliation. True if its assignment has changed.
    fn advance(&mut self, step: &mut Step<'_>, id: &Name, owned: Option<&Tasks>) -> bool {
        let nothing = CurrentTasks::default();
        let before = self.logged.current.get(id).unwrap_or(&nothing);
        let Some(next) = self.reconciled(id, before, owned, step.settings.planted).filter(|next| next != before) else {
            return false;
        };
        let has_changed = next.assigned != before.assigned;
        // The member has its whole rebalance timeout for each revocation.
        let revokes_by = step.now() + self.logged.members[id].rebalance_timeout;
        self.sessions.entry(id.clone()).or_default().revokes_by =
            (next.progress == Progress::Unrevoked).then_some(revokes_by);
        self.append(step, StreamsRecord::Current(id.clone(), Some(next)));
        has_changed
    }

    fn respond(
        &mut self,
        step: &Step<'_>,
        heartbeat: &StreamsHeartbeat,
        has_changed: bool,
        configured: &Configured,
    ) -> StreamsAssignment {
        let (member, current) = (&self.logged.members[&heartbeat.member], &self.logged.current[&heartbeat.member]);
        let has_changed = has_changed || heartbeat.epoch == 0;
        if has_changed && member.endpoint.is_some() {
            self.endpoints_epoch = self.endpoints_epoch.wrapping_add(1);
        }
        // After a request without a response, a member reports its tasks again.
        let may_have_missed = heartbeat.owned.as_ref().is_some_and(|owned| *owned != current.assigned)
            && !model::planted!(
                step.settings.planted,
                "streams-tasks-not-repeated",
                missing: "A member of a streams group that reports other tasks than its assignment gets that again.",
                had: "Apache Kafka 4.2",
                breaks: "after a lost heartbeat response, tasks do not run until the next rebalance",
            );
        let (mut statuses, mut missing_topics) = (Vec::new(), Vec::new());
        if let Some(topology) = &self.logged.topology {
            if member.topology_epoch < topology.epoch {
                let detail = format!(
                    "The member has topology epoch {}, and the group {}.",
                    member.topology_epoch, topology.epoch
                );
                statuses.push(Status::new(Status::STALE_TOPOLOGY, &detail));
            }
            if let Some(status) = &configured.status {
                statuses.push(status.clone());
                missing_topics = topics::missing(topology, configured, step.moment.cluster);
            }
        }
        if let Some(by) = &self.shut_down_by {
            let detail = format!("Member {by} had a fatal error, and has requested the shutdown of the application.");
            statuses.push(Status::new(Status::SHUTDOWN_APPLICATION, &detail));
        }
        StreamsAssignment {
            epoch: current.epoch,
            tasks: (has_changed || may_have_missed).then(|| current.assigned.clone()),
            statuses,
            endpoints_epoch: self.endpoints_epoch,
            endpoints: (heartbeat.endpoints_epoch != self.endpoints_epoch).then(|| self.endpoints(step.moment.cluster)),
            missing_topics,
        }
    }

    /// Where each partition is processed, for interactive queries.
    fn endpoints(&self, cluster: &Image) -> Vec<EndpointPartitions> {
        let mut inputs: SortedMap<&Name, Vec<(&Name, usize)>> = SortedMap::new();
        for (topic, subtopology) in self.readers() {
            let count = cluster.topic_by_name(topic).map_or(0, |topic| topic.partitions.len());
            inputs.entry(subtopology).or_default().push((topic, count));
        }
        let partitions = |tasks: &TaskSet| {
            let of_task = |(subtopology, partition): Task<'_>| {
                let topics = inputs.get(subtopology).into_iter().flatten();
                topics
                    .filter(move |(_, count)| (partition as usize) < *count)
                    .map(move |(topic, _)| (*topic, partition))
            };
            tasks.iter().flat_map(of_task).collect()
        };
        let of_member = |(id, member): (&Name, &StreamsMember)| {
            let (endpoint, Tasks { active, standby }) =
                (member.endpoint.clone()?, &self.logged.current.get(id)?.assigned);
            Some(EndpointPartitions { endpoint, active: partitions(active), standby: partitions(standby) })
        };
        self.logged.members.iter().filter_map(of_member).collect()
    }
}

impl CurrentTasks {
    /// A member at its previous epoch has only missed a response, provided that it owns nothing else.
    fn accepts(&self, epoch: i32, owned: Option<&Tasks>) -> bool {
        epoch == self.epoch
            || epoch == self.previous_epoch && owned.is_some_and(|owned| owned.without(&self.assigned).is_empty())
    }
}

impl StreamsHeartbeat {
    /// Merges this heartbeat into `before`, keeping the fields that it omits.
    pub(super) fn over(&self, before: StreamsMember) -> StreamsMember {
        let mut tags = self.tags.clone().unwrap_or(before.tags);
        tags.sort_unstable();
        StreamsMember {
            rack: self.rack.clone().or(before.rack),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout: self.rebalance_timeout.unwrap_or(before.rebalance_timeout),
            topology_epoch: self.topology.as_ref().map_or(before.topology_epoch, |topology| topology.epoch),
            process: self.process.clone().unwrap_or(before.process),
            endpoint: self.endpoint.clone().or(before.endpoint.filter(|_| self.epoch != 0)),
            tags,
        }
    }
}
