//! ShareFetch and ShareAcknowledge. An accept or a reject counts as a commit for triggers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::AcknowledgeType;
use protocol::decode_response;
use protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest, StrBytes, TopicName, Uuid};
use protocol::records::decode_batches;
use protocol::wire::Request;

use super::{Observed, Pending, Received, Tap, first_error};
use crate::shares::Delivery;
use crate::traffic::Partition;

/// The group, the member and the acknowledgement batches of either request.
macro_rules! acknowledgements {
    ($request:expr) => {{
        let mut batches = Vec::new();
        for topic in &$request.topics {
            for partition in &topic.partitions {
                let (id, all) = ((topic.topic_id, partition.partition_index), &partition.acknowledgement_batches);
                batches.extend(all.iter().map(|one| (id, one.first_offset..=one.last_offset, &one.acknowledge_types)));
            }
        }
        (name($request.group_id.as_deref()), name($request.member_id.as_ref()), batches)
    }};
}

impl Tap {
    pub(super) fn acknowledge(&mut self, pending: &mut Pending) {
        let (group, member, batches) = match &pending.request {
            Request::ShareFetch(request) => acknowledgements!(request),
            Request::ShareAcknowledge(request) => acknowledgements!(request),
            _ => return,
        };
        for ((topic, index), offsets, types) in batches.into_iter().filter(|(_, offsets, _)| !offsets.is_empty()) {
            let partition = Partition::new(self.topic_by_id(topic), index);
            let kinds: Vec<_> = types.iter().map(|code| AcknowledgeType::from_code(*code)).collect();
            pending.observed.changes_offsets |= kinds.iter().flatten().any(|kind| kind.is_final());
            pending.observed.topics.push(partition.topic.clone());
            let Some(records) = self.kept().and_then(|all| all.shares.get_mut(&(group.clone(), partition))) else {
                continue;
            };
            for (offset, record) in records.range_mut(offsets.clone()) {
                let place = if kinds.len() == 1 { 0 } else { offset.abs_diff(*offsets.start()) as usize };
                match (record.deliveries.iter_mut().rfind(|one| one.member == member), kinds.get(place)) {
                    (Some(delivery), Some(Some(AcknowledgeType::Renew))) => delivery.locked = pending.sent,
                    (Some(delivery), Some(&Some(kind))) => {
                        _ = delivery.acknowledged.get_or_insert((kind, pending.sent))
                    }
                    _ => {}
                }
            }
        }
    }

    pub(super) fn peek_share_fetch(&self, pending: &Pending, frame: &Bytes) -> Observed {
        let mut observed = pending.observed.clone();
        let response = decode_response::<ShareFetchRequest>(pending.version, frame.clone()).unwrap_or_default();
        let with_records = response
            .responses
            .iter()
            .filter(|topic| topic.partitions.iter().any(|one| !one.acquired_records.is_empty()));
        observed.topics.extend(with_records.map(|topic| self.topic_by_id(topic.topic_id)));
        Observed { is_empty_fetch: observed.topics.is_empty(), ..observed }
    }

    pub(super) fn share_fetched(&mut self, request: &ShareFetchRequest, received: &Received<'_>) -> Option<i16> {
        let response = received.decode::<ShareFetchRequest>()?;
        let (group, member) = (name(request.group_id.as_deref()), name(request.member_id.as_ref()));
        let lock = Duration::from_millis(response.acquisition_lock_timeout_ms.max(0) as u64);
        for topic in &response.responses {
            for data in topic.partitions.iter().filter(|data| data.error_code == 0) {
                let partition = Partition::new(self.topic_by_id(topic.topic_id), data.partition_index);
                let (traffic, ranges) = (self.kept()?, &data.acquired_records);
                let acquired = ranges.first().map_or(0, |first| first.first_offset)
                    ..ranges.last().map_or(0, |last| last.last_offset + 1);
                traffic.note_fetch(received.pending.client, &partition, acquired, received.at);
                let records = traffic.shares.entry((group.clone(), partition)).or_default();
                for offset in
                    decode_batches(data.records.clone().unwrap_or_default()).ok()?.iter().map(|one| one.offset.0)
                {
                    let range = ranges.get(ranges.partition_point(|range| range.last_offset < offset));
                    if range.is_some_and(|range| range.first_offset <= offset) {
                        let (client, member, locked) = (received.pending.client, member.clone(), received.at);
                        records.entry(offset).or_default().deliveries.push(Delivery {
                            client,
                            member,
                            locked,
                            lock,
                            acknowledged: None,
                        });
                        traffic.last_share_delivery = Some(locked);
                    }
                }
            }
        }
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        Some(first_error(
            partitions.flat_map(|one| [one.error_code, one.acknowledge_error_code]).chain([response.error_code]),
        ))
    }

    fn topic_by_id(&self, id: Uuid) -> Arc<str> {
        self.topic(&TopicName::default(), id)
    }
}

pub(super) fn acknowledge_error(received: &Received<'_>) -> Option<i16> {
    let response = received.decode::<ShareAcknowledgeRequest>()?;
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    Some(first_error(partitions.map(|one| one.error_code).chain([response.error_code])))
}

fn name(text: Option<&StrBytes>) -> Arc<str> {
    text.map_or("", |text| text).into()
}
