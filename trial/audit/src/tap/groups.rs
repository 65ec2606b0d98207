//! Offset commits, and what group members are assigned.

use std::sync::Arc;
use std::time::Duration;

use model::Time;
use model::sorted::SortedSet;
use model::streams::TaskSet;
use protocol::ErrorCode;
use protocol::consumer_protocol::decode_assignment;
use protocol::messages::{
    ConsumerGroupHeartbeatRequest, HeartbeatRequest, JoinGroupRequest, OffsetCommitRequest,
    StreamsGroupHeartbeatRequest, SyncGroupRequest, TxnOffsetCommitRequest, string,
};
use protocol::wire::Request;

use super::{Pending, Received, Tap, first_error};
use crate::traffic::{Assignment, Client, Commit, Outcome, Partition};

type Offsets = Vec<(Partition, i64)>;

/// The default of the session timeouts of consumer, share and streams groups, which are not on the wire.
const BROKERS_SESSION_TIMEOUT: Duration = Duration::from_secs(45);

/// Notes for how long the client's group would wait for it if it died now.
pub(super) fn note_session(client: &mut Client, request: &Request) {
    let of_epoch = |epoch: i32| (epoch != -1).then_some(BROKERS_SESSION_TIMEOUT);
    client.session_timeout = match request {
        Request::JoinGroup(join) => u64::try_from(join.session_timeout_ms).ok().map(Duration::from_millis),
        Request::ConsumerGroupHeartbeat(heartbeat) => of_epoch(heartbeat.member_epoch),
        Request::ShareGroupHeartbeat(heartbeat) => of_epoch(heartbeat.member_epoch),
        Request::StreamsGroupHeartbeat(heartbeat) => of_epoch(heartbeat.member_epoch),
        Request::LeaveGroup(_) => None,
        _ => return,
    };
}

/// Clients send their `max.poll.interval.ms` as the rebalance timeout.
pub(super) fn poll_interval(request: &Request) -> Option<Duration> {
    let milliseconds = match request {
        Request::JoinGroup(join) => join.rebalance_timeout_ms,
        Request::ConsumerGroupHeartbeat(heartbeat) => heartbeat.rebalance_timeout_ms,
        Request::StreamsGroupHeartbeat(heartbeat) => heartbeat.rebalance_timeout_ms,
        _ => return None,
    };
    u64::try_from(milliseconds).ok().map(Duration::from_millis)
}

impl Tap {
    pub(super) fn commit(&mut self, pending: &mut Pending) {
        let Some((group, offsets)) = self.offsets(&pending.request) else { return };
        let is_new = |(partition, offset): &(Partition, i64)| {
            self.committed.get(&(group.clone(), partition.clone())).copied().unwrap_or(0) != *offset
        };
        pending.observed.changes_offsets = offsets.iter().any(is_new);
        pending.observed.topics = offsets.iter().map(|(partition, _)| partition.topic.clone()).collect();
        let (client, sent) = (pending.client, pending.sent);
        let transaction = match &pending.request {
            Request::TxnOffsetCommit(request) => {
                let producer =
                    (request.transactional_id.as_str().into(), request.producer_id.0, request.producer_epoch);
                self.open_transaction(producer, client, sent)
            }
            _ => None,
        };
        if let Some(traffic) = self.kept() {
            pending.commit = Some(traffic.commits.len());
            let generation = match &pending.request {
                Request::TxnOffsetCommit(request) => request.generation_id,
                Request::OffsetCommit(request) => request.generation_id_or_member_epoch,
                _ => -1,
            };
            traffic.commits.push(Commit {
                client,
                group,
                offsets,
                generation: (0 <= generation).then_some(generation),
                exchange: pending.exchange,
                transaction,
                sent,
                outcome: Outcome::Waiting,
            });
        }
    }

    fn offsets(&self, request: &Request) -> Option<(Arc<str>, Offsets)> {
        let mut offsets = Vec::new();
        let group = match request {
            Request::OffsetCommit(request) => {
                for topic in &request.topics {
                    let (name, partitions) = (self.topic(&topic.name, topic.topic_id), topic.partitions.iter());
                    offsets.extend(
                        partitions.map(|one| (Partition::new(name.clone(), one.partition_index), one.committed_offset)),
                    );
                }
                &request.group_id
            }
            Request::TxnOffsetCommit(request) => {
                for topic in &request.topics {
                    let id = protocol::kafka_4_4::topic_id(&topic.unknown_tagged_fields);
                    let (name, partitions) = (self.topic(&topic.name, id), topic.partitions.iter());
                    offsets.extend(
                        partitions.map(|one| (Partition::new(name.clone(), one.partition_index), one.committed_offset)),
                    );
                }
                &request.group_id
            }
            _ => return None,
        };
        Some((group.as_str().into(), offsets))
    }

    pub(super) fn committed(&mut self, response: &Received<'_>) -> Option<i16> {
        let error = if let Request::OffsetCommit(_) = response.pending.request {
            let topics = response.decode::<OffsetCommitRequest>()?.topics;
            first_error(topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code))
        } else {
            let topics = response.decode::<TxnOffsetCommitRequest>()?.topics;
            first_error(topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code))
        };
        if let Some((group, offsets)) = self.offsets(&response.pending.request).filter(|_| error == 0) {
            self.committed.extend(offsets.into_iter().map(|(partition, offset)| ((group.clone(), partition), offset)));
        }
        let (traffic, index) = (self.kept()?, response.pending.commit?);
        traffic.commits[index].outcome = Outcome::Responded { at: response.at, error };
        match traffic.commits[index].transaction {
            _ if error != 0 => {}
            Some(transaction) => traffic.transactions[transaction].note_success().commits.push(index),
            None => traffic.note_commit(index, response.at),
        }
        Some(error)
    }

    pub(super) fn leave_or_delete(&mut self, pending: &Pending) {
        let deleted = match &pending.request {
            Request::LeaveGroup(request) => {
                for member in request.members.iter().map(|member| &member.member_id).chain([&request.member_id]) {
                    self.assign(pending, [&request.group_id, member], SortedSet::new(), pending.sent);
                }
                return;
            }
            Request::DeleteGroups(request) => request.groups_names.as_slice(),
            Request::OffsetDelete(request) => std::slice::from_ref(&request.group_id),
            _ => return,
        };
        if let Some(traffic) = self.kept() {
            traffic.deleted_groups.extend(deleted.iter().map(|group| group.as_str().into()));
        }
    }

    pub(super) fn membership(&mut self, received: &Received<'_>) -> Option<i16> {
        self.kept()?;
        let (group, member, error, assigned) = match &received.pending.request {
            Request::JoinGroup(request) => (
                request.group_id.as_str(),
                request.member_id.clone(),
                received.decode::<JoinGroupRequest>()?.error_code,
                None,
            ),
            Request::Heartbeat(request) => (
                request.group_id.as_str(),
                request.member_id.clone(),
                received.decode::<HeartbeatRequest>()?.error_code,
                None,
            ),
            Request::SyncGroup(request) => {
                let response = received.decode::<SyncGroupRequest>()?;
                let assigned =
                    decode_assignment(&response.assignment).filter(|_| response.error_code == 0).map(|topics| {
                        let of = |(topic, indexes): (String, Vec<i32>)| {
                            indexes.into_iter().map(move |index| Partition::new(&*topic, index))
                        };
                        topics.into_iter().flat_map(of).collect()
                    });
                (request.group_id.as_str(), request.member_id.clone(), response.error_code, assigned)
            }
            Request::ConsumerGroupHeartbeat(request) => {
                let response = received.decode::<ConsumerGroupHeartbeatRequest>()?;
                let mut assigned = (request.member_epoch < 0 || response.assignment.is_some()).then(SortedSet::new);
                for topic in response.assignment.iter().flat_map(|assignment| &assignment.topic_partitions) {
                    let name = self.topic(&Default::default(), topic.topic_id);
                    let partitions = topic.partitions.iter().map(|index| Partition::new(name.clone(), *index));
                    assigned.get_or_insert_default().extend(partitions);
                }
                (
                    request.group_id.as_str(),
                    response.member_id.unwrap_or_else(|| request.member_id.clone()),
                    response.error_code,
                    assigned,
                )
            }
            Request::StreamsGroupHeartbeat(request) => {
                let response = received.decode::<StreamsGroupHeartbeatRequest>()?;
                if let Some(topology) = request.topology.as_ref().filter(|_| response.error_code == 0) {
                    self.topologies.insert(request.group_id.clone(), topology.clone());
                }
                let tasks = response.active_tasks.or_else(|| (request.member_epoch < 0).then(TaskSet::default));
                let assigned = tasks.map(|tasks| self.inputs(&request.group_id, &tasks));
                (&*request.group_id, string(&request.member_id), response.error_code, assigned)
            }
            _ => return None,
        };
        let fenced = [ErrorCode::UnknownMemberId, ErrorCode::FencedMemberEpoch, ErrorCode::FencedInstanceId];
        let is_fenced = fenced.iter().any(|fenced| fenced.code() == error);
        if let Some(partitions) = assigned.or_else(|| is_fenced.then(SortedSet::new)) {
            self.assign(received.pending, [group, &member], partitions, received.at);
        }
        Some(error)
    }

    /// The partitions that these tasks of a streams group read.
    fn inputs(&self, group: &str, tasks: &TaskSet) -> SortedSet<Partition> {
        let mut partitions = SortedSet::new();
        for subtopology in self.topologies.get(group).iter().flat_map(|topology| &topology.subtopologies) {
            for &index in tasks.0.get(&subtopology.id).into_iter().flatten() {
                partitions.extend(subtopology.inputs().map(|topic| Partition::new(topic.clone(), index)));
            }
        }
        partitions
    }

    fn assign(&mut self, pending: &Pending, [group, member]: [&str; 2], partitions: SortedSet<Partition>, at: Time) {
        if let Some(traffic) = self.kept().filter(|_| !member.is_empty()) {
            let (group, member) = (group.into(), member.into());
            partitions.iter().for_each(|partition| traffic.note_assigned(pending.client, &group, partition, at));
            traffic.assignments.push(Assignment { client: pending.client, group, member, at, partitions });
        }
    }
}
