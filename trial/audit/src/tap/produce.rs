//! Produce requests and their responses, and the records of the feed.

use std::time::Duration;

use model::sorted::{SortedMap, SortedSet};
use model::{BatchHeader, Time};
use protocol::ErrorCode;
use protocol::messages::ProduceRequest;
use protocol::records::{Record, decode_batches};
use protocol::wire::Request;

use super::{Pending, Received, Tap, first_error};
use crate::positions::Written;
use crate::traffic::{Hashed, Outcome, Partition, Send, Traffic};

/// The feed's process number, which no process of the application has.
const FEED: u32 = u32::MAX;

impl Tap {
    /// The test's own producer has a result for a record that it sent at `sent`: its offset, or none if unknown.
    pub fn fed(&mut self, partition: Partition, record: Record, offset: Option<i64>, [sent, now]: [Time; 2]) {
        let client = self.client(FEED, "feed", now);
        let Some(traffic) = self.kept() else { return };
        (traffic.clients[client].is_feed, traffic.clients[client].name) = (true, "feed".into());
        traffic.positions.fed.insert(partition.clone());
        offset.into_iter().for_each(|offset| traffic.note_end(&partition, offset + 1));
        let outcome =
            if offset.is_some() { Outcome::Responded { at: now, error: 0 } } else { Outcome::Disconnected { at: now } };
        let mut records = vec![Hashed::new(record)];
        traffic.schemas.decode(&partition.topic, &mut records[0]);
        traffic.sends.push(Send {
            exchange: None,
            client,
            partition,
            acks: -1,
            sequence: None,
            transaction: None,
            records,
            sent,
            outcome,
            base_offset: offset,
        });
    }

    pub(super) fn produce(&mut self, pending: &mut Pending) {
        let Request::Produce(request) = &mut pending.request else { return };
        let (client, sent, acks) = (pending.client, pending.sent, request.acks);
        let first = self.kept().map_or(0, |traffic| traffic.sends.len());
        let mut named = SortedSet::new();
        // Taken, so that a tap which keeps no traffic does not hold the records until the response.
        for data in std::mem::take(&mut request.topic_data) {
            let topic = self.topic(&data.name, data.topic_id);
            pending.observed.topics.push(topic.clone());
            for data in data.partition_data {
                pending.repeats_partition |= !named.insert((topic.clone(), data.index));
                let Some(bytes) = data.records.filter(|_| self.kept().is_some()) else { continue };
                let (Ok(header), Ok(records)) = (BatchHeader::parse(&bytes), decode_batches(bytes)) else { continue };
                let id = request.transactional_id.as_ref().filter(|_| header.is_transactional());
                let producer = id.map(|id| (id.as_str().into(), header.producer_id, header.producer_epoch));
                let mut send = Send {
                    exchange: Some(pending.exchange),
                    client,
                    partition: Partition { topic: topic.clone(), index: data.index },
                    acks,
                    sequence: (header.producer_id >= 0).then_some((
                        header.producer_id,
                        header.producer_epoch,
                        header.base_sequence,
                    )),
                    transaction: producer.and_then(|producer| self.open_transaction(producer, client, sent)),
                    records: records.into_iter().map(|stored| Hashed::new(stored.record)).collect(),
                    sent,
                    outcome: if acks == 0 { Outcome::NoResponse } else { Outcome::Waiting },
                    base_offset: None,
                };
                if let Some(traffic) = self.kept() {
                    let positions = &mut traffic.positions;
                    let written =
                        positions.written.entry(send.partition.clone()).or_insert(Written { records: 0, last: sent });
                    *written = Written { records: written.records + send.records.len(), last: sent };
                    positions.has_acks |= acks != 0;
                    positions.weakly_acked.extend((acks != -1).then(|| topic.clone()));
                    positions.request_timeout = u64::try_from(request.timeout_ms).ok().map(Duration::from_millis);
                    if acks == 0 {
                        positions.last_work = Some(sent);
                        traffic.note_result(client, sent);
                    }
                    send.records.iter_mut().for_each(|one| traffic.schemas.decode(&topic, one));
                    traffic.note_own_topic(&send);
                    traffic.sends.push(send);
                }
            }
        }
        pending.sends = first..self.kept().map_or(0, |traffic| traffic.sends.len());
    }

    pub(super) fn produced(&mut self, response: &Received<'_>) -> Option<i16> {
        self.kept()?;
        let mut results = SortedMap::new();
        for topic in response.decode::<ProduceRequest>()?.responses {
            let name = self.topic(&topic.name, topic.topic_id);
            let partitions = topic.partition_responses.into_iter();
            results.extend(partitions.map(|result| (Partition::new(name.clone(), result.index), result)));
        }
        let traffic = self.kept()?;
        for index in response.pending.sends.clone() {
            let send = &mut traffic.sends[index];
            let Some(result) = results.get(&send.partition).filter(|_| !response.pending.repeats_partition) else {
                continue;
            };
            // Clients take this for a success without an offset.
            let is_duplicate = result.error_code == ErrorCode::DuplicateSequenceNumber.code();
            send.outcome =
                Outcome::Responded { at: response.at, error: if is_duplicate { 0 } else { result.error_code } };
            send.base_offset = Some(result.base_offset).filter(|offset| result.error_code == 0 && *offset >= 0);
            if send.outcome.is_success() {
                traffic.positions.last_work = Some(response.at);
                match send.transaction {
                    Some(transaction) => traffic.transactions[transaction].note_success().sends.push(index),
                    None => note_written(traffic, index, response.at),
                }
            }
        }
        Some(first_error(results.values().map(|result| result.error_code)))
    }
}

/// The send with this index has succeeded, and so has its transaction if it has one.
pub(super) fn note_written(traffic: &mut Traffic, index: usize, now: Time) {
    traffic.note_result(traffic.sends[index].client, now);
    let Send { partition, base_offset, records, .. } = &traffic.sends[index];
    if let Some(end) = base_offset.map(|base| base.saturating_add(records.len() as i64)) {
        traffic.note_end(&partition.clone(), end);
    }
}
