//! What a request or a response means, in a few words for each partition. Heartbeats and lookups are left out.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::{PartitionId, TopicId};
use protocol::messages::*;
use protocol::records::batch_records;
use protocol::wire::Request;
use protocol::{CallFormatError, decode_response};
use reports::internal::{METADATA, RECORDS, Wire};

use crate::workload::value_of;

#[derive(Default)]
pub(super) struct Part {
    pub(super) partition: Option<String>,
    pub(super) text: String,
    pub(super) records: Vec<(i64, String)>,
    /// An idle node repeats it, so it is shown only when it changes.
    pub(super) is_routine: bool,
    pub(super) is_delivery: bool,
}

fn part(partition: Option<String>, text: impl Into<String>) -> Part {
    Part { partition, text: text.into(), ..Part::default() }
}

fn routine(partition: Option<String>, text: String) -> Part {
    Part { is_routine: true, ..part(partition, text) }
}

fn error_name(code: i16) -> String {
    format!("Error: {}", audit::error_name(code).to_lowercase().replace('_', " "))
}

fn unless_failed(error: i16, text: impl Into<String>) -> String {
    if error == 0 { text.into() } else { error_name(error) }
}

/// Each partition of a message, with its topic.
macro_rules! each {
    ($topics:expr, $partitions:ident) => {
        $topics.iter().flat_map(|topic| topic.$partitions.iter().map(move |partition| (topic, partition)))
    };
}

pub(super) struct Decoder<'a> {
    pub(super) topics: &'a BTreeMap<TopicId, String>,
    /// Gets the contents of batches.
    pub(super) wire: Wire,
}

impl Decoder<'_> {
    pub(super) fn request(&mut self, request: &Request) -> Vec<Part> {
        match request {
            Request::Produce(produce) => {
                Vec::from_iter(each!(produce.topic_data, partition_data).map(|(topic, one)| {
                    let partition = self.name(&topic.name, topic.topic_id, one.index);
                    Part {
                        records: self.records(one.records.as_ref()),
                        ..part(partition, format!("Produce {RECORDS}"))
                    }
                }))
            }
            Request::Fetch(fetch) => Vec::from_iter(each!(fetch.topics, partitions).map(|(topic, one)| {
                routine(
                    self.name(&topic.topic, topic.topic_id, one.partition),
                    format!("Fetch from {}", one.fetch_offset),
                )
            })),
            Request::Vote(vote) => Vec::from_iter(each!(vote.topics, partitions).map(|(_, one)| {
                let name = if one.pre_vote { "Pre-vote" } else { "Vote" };
                part(Some(METADATA.into()), format!("{name} for me? My log ends at {}", one.last_offset))
            })),
            Request::BeginQuorumEpoch(begin) => Vec::from_iter(
                each!(begin.topics, partitions)
                    .map(|(_, one)| routine(Some(METADATA.into()), format!("I lead epoch {}", one.leader_epoch))),
            ),
            Request::AlterPartition(alter) => Vec::from_iter(each!(alter.topics, partitions).map(|(topic, one)| {
                part(self.name("", topic.topic_id, one.partition_index), "Change the in-sync set")
            })),
            Request::OffsetCommit(commit) => Vec::from_iter(each!(commit.topics, partitions).map(|(topic, one)| {
                let partition = self.name(&topic.name, Uuid::nil(), one.partition_index);
                routine(partition, format!("Commit offset {}", one.committed_offset))
            })),
            Request::JoinGroup(_) => vec![part(None, "Join the group")],
            Request::LeaveGroup(_) => vec![part(None, "Leave the group")],
            Request::EndTxn(end) if end.committed => vec![part(None, "Commit the transaction")],
            Request::EndTxn(_) => vec![part(None, "Abort the transaction")],
            _ => Vec::new(),
        }
    }

    pub(super) fn response(&mut self, to: &Request, version: i16, frame: Bytes) -> Result<Vec<Part>, CallFormatError> {
        Ok(match to {
            Request::Produce(_) => {
                let response = decode_response::<ProduceRequest>(version, frame)?;
                Vec::from_iter(each!(response.responses, partition_responses).map(|(topic, one)| {
                    let text = unless_failed(one.error_code, format!("Written at offset {}", one.base_offset));
                    part(self.name(&topic.name, topic.topic_id, one.index), text)
                }))
            }
            Request::Fetch(fetch) => {
                let is_follower = 0 <= fetch.replica_id.0.max(fetch.replica_state.replica_id.0);
                self.fetched(&decode_response::<FetchRequest>(version, frame)?, is_follower)
            }
            Request::ShareFetch(_) => {
                let response = decode_response::<ShareFetchRequest>(version, frame)?;
                Vec::from_iter(each!(response.responses, partitions).filter_map(|(topic, one)| {
                    let mut records = self.records(one.records.as_ref());
                    let acquired = || one.acquired_records.iter().map(|range| range.first_offset..=range.last_offset);
                    records.retain(|(offset, _)| acquired().any(|range| range.contains(offset)));
                    let part =
                        part(self.name("", topic.topic_id, one.partition_index), format!("{RECORDS}, locked for you"));
                    (!records.is_empty()).then_some(Part { records, is_delivery: true, ..part })
                }))
            }
            Request::Vote(_) => {
                let response = decode_response::<VoteRequest>(version, frame)?;
                let answers =
                    each!(response.topics, partitions).map(|(_, one)| if one.vote_granted { "Yes" } else { "No" });
                answers.map(|answer| part(Some(METADATA.into()), answer)).collect()
            }
            Request::JoinGroup(_) => {
                let joined = decode_response::<JoinGroupRequest>(version, frame)?;
                vec![part(
                    None,
                    unless_failed(joined.error_code, format!("Joined generation {}", joined.generation_id)),
                )]
            }
            Request::Heartbeat(_) => match decode_response::<HeartbeatRequest>(version, frame)?.error_code {
                0 => Vec::new(),
                error => vec![routine(None, error_name(error))],
            },
            _ => Vec::new(),
        })
    }

    fn fetched(&mut self, response: &FetchResponse, is_follower: bool) -> Vec<Part> {
        let parts = each!(response.responses, partitions).filter_map(|(topic, one)| {
            let (partition, diverging) =
                (self.name(&topic.topic, topic.topic_id, one.partition_index), &one.diverging_epoch);
            if one.error_code != 0 {
                Some(routine(partition, error_name(one.error_code)))
            } else if 0 <= diverging.end_offset {
                Some(part(partition, format!("Epoch {} ends at offset {}", diverging.epoch, diverging.end_offset)))
            } else if one.records.as_ref().is_some_and(|records| !records.is_empty()) {
                let is_internal =
                    partition.as_ref().is_none_or(|name| name == METADATA || name.starts_with(['/', '_']));
                let records = self.records(one.records.as_ref().filter(|_| !is_internal));
                Some(Part { records, ..part(partition, format!("Here is {RECORDS}")) })
            } else {
                is_follower.then(|| routine(partition, format!("High watermark {}", one.high_watermark)))
            }
        });
        parts.collect()
    }

    /// Newer versions have only the id of a topic.
    fn name(&self, topic: &str, id: Uuid, index: i32) -> Option<String> {
        let id = TopicId(id.as_u128());
        Some(match topic == "__cluster_metadata" || id == PartitionId::METADATA.topic {
            true => METADATA.into(),
            false => format!("{}/{index}", self.topics.get(&id).map_or(topic, String::as_str)),
        })
    }

    fn records(&mut self, bytes: Option<&Bytes>) -> Vec<(i64, String)> {
        let (mut all, Some(bytes)) = (Vec::new(), bytes) else { return Vec::new() };
        for (header, batch) in model::batches(bytes).map_while(Result::ok) {
            let mut records = Vec::new();
            if header.is_control() || batch_records(&header, bytes.slice_ref(batch), &mut records).is_err() {
                continue;
            }
            self.wire.batches.entry(header.crc).or_insert_with(|| {
                records
                    .iter()
                    .map(|one| (one.offset.0 - header.base_offset.0, value_of(&one.record).to_string()))
                    .collect()
            });
            for one in &records {
                let (value, key) = (value_of(&one.record).to_string(), one.record.key.as_ref());
                self.wire.keys.extend(key.map(|key| (value.clone(), format!("{:.20}", String::from_utf8_lossy(key)))));
                all.push((one.offset.0, value));
            }
        }
        all
    }
}
