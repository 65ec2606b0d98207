//! A request of the coordinator probe as Kafka's message, and its response as the fields that the model compares.

use bytes::Bytes;
use client::{CallError, Channel};
use evidence::episode::{
    Call, Fields, PROTOCOL_TYPE, PROTOCOLS, Sender, Subject, failure, list, offset_fields, success,
};
use model::sorted::SortedMap;
use protocol::ErrorCode;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::leave_group_request::MemberIdentity;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use protocol::messages::txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
use protocol::messages::*;
use sim::SimHost;

use super::{Probe, RESPONSE_MAX};

/// The ids that the coordinators have chosen.
#[derive(Default)]
pub(super) struct Ids {
    /// By process.
    members: SortedMap<u32, StrBytes>,
    producer: Option<WireProducerId>,
}

impl Ids {
    /// The name of the member with this id. That of a static member begins with its instance.
    fn name(&self, id: &StrBytes) -> String {
        let process = self.members.iter().find(|(_, known)| *known == id).map(|(process, _)| *process);
        match id.split_once('-').filter(|(start, _)| start.starts_with("static")) {
            Some((instance, _)) => instance.into(),
            None => process.map_or(id.to_string(), |process| Sender { process, instance: None }.name()),
        }
    }

    fn producer(&mut self, id: WireProducerId, epoch: i16) -> Fields {
        let name = if *self.producer.get_or_insert(id) == id { "the first".into() } else { id.0.to_string() };
        success([("producer_id", &name), ("producer_epoch", &epoch)])
    }
}

/// `fields` is called unless one of the codes is an error.
fn unless_failed(codes: impl IntoIterator<Item = i16>, fields: impl FnOnce() -> Fields) -> Fields {
    codes.into_iter().find_map(ErrorCode::try_from_code).map_or_else(fields, |error| failure(&format!("{error:?}")))
}

fn only_error(codes: impl IntoIterator<Item = i16>) -> Fields {
    unless_failed(codes, || success([]))
}

fn text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn instance(from: Sender) -> Option<StrBytes> {
    from.instance.map(|_| string(&from.name()))
}

fn or_null(value: &Option<StrBytes>) -> &str {
    value.as_deref().unwrap_or("null")
}

impl Probe {
    pub(super) async fn send(
        &self,
        channel: &mut Channel<SimHost>,
        ticket: u32,
        call: &Call,
    ) -> Result<Fields, CallError> {
        match call {
            Call::OffsetCommit { .. } | Call::OffsetFetch { .. } | Call::OffsetDelete => {
                self.send_for_offsets(channel, call).await
            }
            _ if matches!(self.episode.subject, Subject::Transaction { .. }) => {
                self.send_as_producer(channel, call).await
            }
            _ => self.send_as_member(channel, ticket, call).await,
        }
    }

    fn member_id(&self, from: Sender) -> StrBytes {
        match self.episode.subject {
            Subject::ConsumerGroup => string(&format!("process{}", from.process)),
            _ => self.ids.lock().members.get(&from.process).cloned().unwrap_or_default(),
        }
    }

    async fn send_as_member(
        &self,
        channel: &mut Channel<SimHost>,
        ticket: u32,
        call: &Call,
    ) -> Result<Fields, CallError> {
        let (group, timeout_ms) = (group_id(&self.episode.name), self.episode.timeout.as_millis() as i32);
        Ok(match *call {
            Call::JoinGroup { from, has_id, version } => {
                let protocols = [version, version + 1].map(|place| {
                    let protocol = JoinGroupRequestProtocol::default().with_name(string(PROTOCOLS[place as usize % 2]));
                    protocol.with_metadata(format!("{}.{version}", from.process).into())
                });
                let request = JoinGroupRequest::default()
                    .with_group_id(group)
                    .with_session_timeout_ms(self.episode.session.as_millis() as i32)
                    .with_rebalance_timeout_ms(timeout_ms)
                    .with_member_id(if has_id { self.member_id(from) } else { StrBytes::default() })
                    .with_group_instance_id(instance(from))
                    .with_protocol_type(string(PROTOCOL_TYPE))
                    .with_protocols(protocols.into());
                let joined = channel.call(9, &request, RESPONSE_MAX).await?;
                let ids = &mut *self.ids.lock();
                if !joined.member_id.is_empty() {
                    ids.members.entry(from.process).or_insert(joined.member_id.clone());
                }
                // The leader may get its response before the others have theirs.
                for one in &joined.members {
                    let process = text(&one.metadata).split('.').next().and_then(|process| process.parse().ok());
                    ids.members.extend(process.map(|process: u32| (process, one.member_id.clone())));
                }
                let members = joined.members.iter().map(|one| {
                    let name = one.group_instance_id.as_ref().map_or(ids.name(&one.member_id), ToString::to_string);
                    format!("{name} {}", text(&one.metadata))
                });
                unless_failed([joined.error_code], || {
                    success([
                        ("generation_id", &joined.generation_id),
                        ("protocol_type", &or_null(&joined.protocol_type)),
                        ("protocol_name", &or_null(&joined.protocol_name)),
                        ("leader", &ids.name(&joined.leader)),
                        ("skip_assignment", &joined.skip_assignment),
                        ("member_id", &ids.name(&joined.member_id)),
                        ("members", &list(members)),
                    ])
                })
            }
            Call::SyncGroup { from, generation, ref assigned } => {
                let assignments = assigned.iter().map(|&process| {
                    let to = SyncGroupRequestAssignment::default()
                        .with_member_id(self.member_id(Sender { process, ..from }));
                    to.with_assignment(format!("{ticket}.{process}").into())
                });
                let request = SyncGroupRequest::default()
                    .with_group_id(group)
                    .with_generation_id(generation)
                    .with_member_id(self.member_id(from))
                    .with_group_instance_id(instance(from))
                    .with_assignments(assignments.collect());
                let synced = channel.call(5, &request, RESPONSE_MAX).await?;
                unless_failed([synced.error_code], || {
                    success([
                        ("protocol_type", &or_null(&synced.protocol_type)),
                        ("protocol_name", &or_null(&synced.protocol_name)),
                        ("assignment", &text(&synced.assignment)),
                    ])
                })
            }
            Call::Heartbeat { from, generation } => {
                let request = HeartbeatRequest::default()
                    .with_group_id(group)
                    .with_generation_id(generation)
                    .with_member_id(self.member_id(from))
                    .with_group_instance_id(instance(from));
                only_error([channel.call(4, &request, RESPONSE_MAX).await?.error_code])
            }
            Call::LeaveGroup { from } => {
                let member = MemberIdentity::default().with_member_id(self.member_id(from));
                let members = vec![member.with_group_instance_id(instance(from))];
                let request = LeaveGroupRequest::default().with_group_id(group).with_members(members);
                let left = channel.call(5, &request, RESPONSE_MAX).await?;
                only_error([left.error_code].into_iter().chain(left.members.iter().map(|one| one.error_code)))
            }
            Call::ConsumerGroupHeartbeat { from, epoch } => {
                let request = ConsumerGroupHeartbeatRequest::default()
                    .with_group_id(group)
                    .with_member_id(self.member_id(from))
                    .with_member_epoch(epoch)
                    .with_instance_id(instance(from))
                    .with_rebalance_timeout_ms(if epoch == 0 { timeout_ms } else { -1 })
                    .with_subscribed_topic_names((epoch == 0).then(|| vec![topic_name("no-such-topic")]))
                    .with_topic_partitions((0 <= epoch).then(Vec::new));
                let response = channel.call(1, &request, RESPONSE_MAX).await?;
                unless_failed([response.error_code], || {
                    success([("member_id", &or_null(&response.member_id)), ("member_epoch", &response.member_epoch)])
                })
            }
            Call::ConsumerGroupDescribe => {
                let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group]);
                let group = channel.call(1, &request, RESPONSE_MAX).await?.groups.pop().unwrap_or_default();
                let members = group.members.iter().map(|one| format!("{} {}", one.member_id, one.member_epoch));
                unless_failed([group.error_code], || {
                    success([("group_epoch", &group.group_epoch), ("members", &list(members))])
                })
            }
            _ => {
                let request = DescribeGroupsRequest::default().with_groups(vec![group]);
                let group = channel.call(5, &request, RESPONSE_MAX).await?.groups.pop().unwrap_or_default();
                let (ids, is_stable) = (self.ids.lock(), &*group.group_state == "Stable");
                let members = group.members.iter().map(|one| match ids.name(&one.member_id) {
                    name if is_stable => {
                        format!("{name} {} {}", text(&one.member_metadata), text(&one.member_assignment))
                    }
                    name => name,
                });
                unless_failed([group.error_code], || {
                    success([
                        // A coordinator may keep a group that has nothing, or delete it.
                        ("group_state", &group.group_state.replace("Dead", "Empty")),
                        ("protocol_data", &if is_stable { &*group.protocol_data } else { "" }),
                        ("members", &list(members)),
                    ])
                })
            }
        })
    }

    async fn send_for_offsets(&self, channel: &mut Channel<SimHost>, call: &Call) -> Result<Fields, CallError> {
        let (group, topic) = (group_id(&self.episode.name), topic_name(&self.topic));
        Ok(match *call {
            Call::OffsetCommit { from, generation, offset } => {
                let (offset, epoch, metadata) = offset_fields(Some(offset));
                let partition = OffsetCommitRequestPartition::default()
                    .with_committed_offset(offset)
                    .with_committed_leader_epoch(epoch)
                    .with_committed_metadata(Some(string(&metadata)));
                let request = OffsetCommitRequest::default()
                    .with_group_id(group)
                    .with_generation_id_or_member_epoch(generation)
                    .with_member_id(from.map(|from| self.member_id(from)).unwrap_or_default())
                    .with_group_instance_id(from.and_then(instance))
                    .with_topics(vec![
                        OffsetCommitRequestTopic::default().with_name(topic).with_partitions(vec![partition]),
                    ]);
                let topics = channel.call(9, &request, RESPONSE_MAX).await?.topics;
                only_error(topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code))
            }
            Call::OffsetFetch { require_stable } => {
                let topics = vec![OffsetFetchRequestTopic::default().with_name(topic).with_partition_indexes(vec![0])];
                let request = OffsetFetchRequest::default().with_group_id(group).with_require_stable(require_stable);
                let mut response = channel.call(7, &request.with_topics(Some(topics)), RESPONSE_MAX).await?;
                let one = response.topics.pop().and_then(|mut topic| topic.partitions.pop()).unwrap_or_default();
                unless_failed([response.error_code, one.error_code], || {
                    success([
                        ("committed_offset", &one.committed_offset),
                        ("committed_leader_epoch", &one.committed_leader_epoch),
                        ("metadata", &or_null(&one.metadata)),
                    ])
                })
            }
            _ => {
                let partitions = vec![OffsetDeleteRequestPartition::default()];
                let topics = vec![OffsetDeleteRequestTopic::default().with_name(topic).with_partitions(partitions)];
                let request = OffsetDeleteRequest::default().with_group_id(group).with_topics(topics);
                let response = channel.call(0, &request, RESPONSE_MAX).await?;
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                only_error([response.error_code].into_iter().chain(partitions.map(|one| one.error_code)))
            }
        })
    }

    async fn send_as_producer(&self, channel: &mut Channel<SimHost>, call: &Call) -> Result<Fields, CallError> {
        let (id, producer) = (transactional_id(&self.episode.name), self.ids.lock().producer.unwrap_or_default());
        let bumps_epoch = self.episode.subject == Subject::Transaction { bumps_epoch: true };
        // EndTxn and TxnOffsetCommit have transaction version 2 from their version 5.
        let version = if bumps_epoch { 5 } else { 3 };
        Ok(match *call {
            Call::InitProducerId { epoch } => {
                let request = InitProducerIdRequest::default()
                    .with_transactional_id(Some(id))
                    .with_transaction_timeout_ms(self.episode.timeout.as_millis() as i32)
                    .with_producer_id(epoch.map_or(WireProducerId(-1), |_| producer))
                    .with_producer_epoch(epoch.unwrap_or(-1));
                let response = channel.call(4, &request, RESPONSE_MAX).await?;
                unless_failed([response.error_code], || {
                    self.ids.lock().producer(response.producer_id, response.producer_epoch)
                })
            }
            Call::AddOffsetsToTxn { epoch, ref group } => {
                let request = AddOffsetsToTxnRequest::default()
                    .with_transactional_id(id)
                    .with_producer_id(producer)
                    .with_producer_epoch(epoch)
                    .with_group_id(group_id(group));
                only_error([channel.call(3, &request, RESPONSE_MAX).await?.error_code])
            }
            Call::TxnOffsetCommit { epoch, offset } => {
                let (offset, leader_epoch, metadata) = offset_fields(Some(offset));
                let partition = TxnOffsetCommitRequestPartition::default()
                    .with_committed_offset(offset)
                    .with_committed_leader_epoch(leader_epoch)
                    .with_committed_metadata(Some(string(&metadata)));
                let topic = TxnOffsetCommitRequestTopic::default().with_name(topic_name(&self.topic));
                let request = TxnOffsetCommitRequest::default()
                    .with_transactional_id(id)
                    .with_group_id(group_id(&self.episode.name))
                    .with_producer_id(producer)
                    .with_producer_epoch(epoch)
                    .with_topics(vec![topic.with_partitions(vec![partition])]);
                let topics = channel.call(version, &request, RESPONSE_MAX).await?.topics;
                only_error(topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code))
            }
            Call::EndTxn { epoch, is_commit } => {
                let request = EndTxnRequest::default()
                    .with_transactional_id(id)
                    .with_producer_id(producer)
                    .with_producer_epoch(epoch)
                    .with_committed(is_commit);
                let response = channel.call(version, &request, RESPONSE_MAX).await?;
                unless_failed([response.error_code], || match bumps_epoch {
                    true => self.ids.lock().producer(response.producer_id, response.producer_epoch),
                    false => success([]),
                })
            }
            _ => {
                let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id]);
                let one = channel.call(0, &request, RESPONSE_MAX).await?.transaction_states.pop().unwrap_or_default();
                let topics = one
                    .topics
                    .iter()
                    .flat_map(|topic| topic.partitions.iter().map(|index| format!("{}/{index}", topic.topic.as_str())));
                unless_failed([one.error_code], || {
                    let mut fields = self.ids.lock().producer(one.producer_id, one.producer_epoch);
                    fields.extend(success([
                        ("transaction_state", &one.transaction_state.as_str()),
                        ("transaction_timeout_ms", &one.transaction_timeout_ms),
                        ("topics", &list(topics)),
                    ]));
                    fields
                })
            }
        })
    }
}
