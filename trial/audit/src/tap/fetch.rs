//! Fetch requests and their responses.

use bytes::Bytes;
use model::sorted::SortedSet;
use model::{Marker, batches};
use protocol::decode_response;
use protocol::messages::FetchRequest;
use protocol::messages::fetch_response::PartitionData;
use protocol::records::batch_records;
use protocol::wire::Request;

use super::{FetchSession, Observed, Pending, Received, Tap, first_error};
use crate::traffic::{Hashed, Hidden, Partition, Read};

const READ_COMMITTED: i8 = 1;

impl Tap {
    pub(super) fn fetch(&mut self, connection: u32, pending: &mut Pending) {
        let Request::Fetch(request) = &pending.request else { return };
        self.continue_session(connection, (pending.client, request.session_id));
        for topic in &request.topics {
            let name = self.topic(&topic.topic, topic.topic_id);
            let positions = &mut self.connections.entry(connection).or_default().positions;
            for wanted in &topic.partitions {
                positions.entry(Partition::new(name.clone(), wanted.partition)).or_default().0 = wanted.fetch_offset;
            }
            pending.observed.topics.push(name);
        }
    }

    /// A fetch session outlives its connection (KIP-227), and its next request leaves out the unchanged offsets.
    fn continue_session(&mut self, connection: u32, session: FetchSession) {
        if session.1 == 0 || self.connections.get(&connection).is_some_and(|own| own.session == Some(session)) {
            return;
        }
        let open = self.connections.values_mut().find(|other| other.session == Some(session));
        let of_open = open.and_then(|other| other.session.take().map(|_| other.positions.clone()));
        let positions = of_open.or_else(|| self.detached_sessions.remove(&session));
        let own = self.connections.entry(connection).or_default();
        own.session = Some(session);
        own.positions.extend(positions.into_iter().flatten());
    }

    /// Its topics are those that it has records of.
    pub(super) fn peek_fetch(&self, pending: &Pending, frame: &Bytes) -> Observed {
        let response = decode_response::<FetchRequest>(pending.version, frame.clone()).unwrap_or_default();
        let has_records = |data: &PartitionData| data.records.as_ref().is_some_and(|records| !records.is_empty());
        let with_records = response.responses.iter().filter(|topic| topic.partitions.iter().any(has_records));
        let topics: Vec<_> = with_records.map(|topic| self.topic(&topic.topic, topic.topic_id)).collect();
        Observed { is_empty_fetch: topics.is_empty(), topics, ..pending.observed.clone() }
    }

    pub(super) fn fetched(&mut self, connection: u32, request: &FetchRequest, received: &Received<'_>) -> Option<i16> {
        self.kept()?;
        let response = received.decode::<FetchRequest>()?;
        if response.session_id != 0 {
            self.connections.get_mut(&connection)?.session = Some((received.pending.client, response.session_id));
        }
        for topic in &response.responses {
            let name = self.topic(&topic.topic, topic.topic_id);
            for data in topic.partitions.iter().filter(|data| data.error_code == 0) {
                let partition = Partition::new(name.clone(), data.partition_index);
                let Some((from, is_reported)) = self.connections.get_mut(&connection)?.positions.get_mut(&partition)
                else {
                    continue;
                };
                let mut read = Read {
                    exchange: received.pending.exchange,
                    client: received.pending.client,
                    connection,
                    partition,
                    sent: received.pending.sent,
                    received: received.at,
                    offsets: *from..*from,
                    records: Vec::new(),
                    has_undecided: false,
                    hidden: Vec::new(),
                };
                let mut records = Vec::new();
                add_records(&mut read, &mut records, data, request.isolation_level);
                read.records = records.iter().map(|(offset, record)| (*offset, record.hash)).collect();
                // The first response shows where the consumer began, even without records.
                if !std::mem::replace(is_reported, true) || !read.offsets.is_empty() {
                    let traffic = self.kept()?;
                    // Only the first fetch keeps them, or a consumer that reads in a loop would fill the memory.
                    let known = traffic.fetched_by(&read.partition, |_| true);
                    read.hidden.retain(|(offset, ..)| known <= *offset);
                    traffic.note_fetch(read.client, &read.partition, read.offsets.clone(), read.received);
                    if let Some((last, _)) = read.records.last().filter(|_| traffic.is_in_process()) {
                        traffic.note_end(&read.partition, last + 1);
                    }
                    if let Some(fetched) = &mut traffic.fetched_records {
                        fetched.entry(read.partition.clone()).or_default().extend(records);
                    }
                    traffic.reads.push(read);
                }
            }
        }
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        Some(first_error(partitions.map(|data| data.error_code).chain([response.error_code])))
    }
}

/// Leaves out markers and aborted records, as a consumer does.
fn add_records(read: &mut Read, committed: &mut Vec<(i64, Hashed)>, data: &PartitionData, isolation_level: i8) {
    let Some(bytes) = &data.records else { return };
    let aborted = data.aborted_transactions.iter().flatten();
    let mut later: SortedSet<(i64, i64)> = aborted.map(|one| (one.first_offset, one.producer_id.0)).collect();
    let mut aborting = SortedSet::new();
    for (header, batch) in batches(bytes).map_while(Result::ok) {
        let end = header.end_offset().0;
        read.offsets.end = read.offsets.end.max(end);
        while later.first().is_some_and(|(first_offset, _)| *first_offset < end) {
            aborting.extend(later.pop_first().map(|(_, producer)| producer));
        }
        let hidden = if header.is_control() {
            if Marker::of(&header, batch).is_some_and(|marker| !marker.is_commit) {
                aborting.remove(&header.producer_id);
            }
            Some(Hidden::Marker)
        } else if header.is_transactional() && isolation_level != READ_COMMITTED {
            read.has_undecided = true;
            Some(Hidden::Undecided)
        } else {
            (header.is_transactional() && aborting.contains(&header.producer_id)).then_some(Hidden::Aborted)
        };
        // A copy, so that a record that is kept does not keep its whole response.
        let batch = if hidden.is_some() { Bytes::copy_from_slice(batch) } else { bytes.slice_ref(batch) };
        let mut records = Vec::new();
        let _whole_batches_decode = batch_records(&header, batch, &mut records);
        let wanted = records.into_iter().filter(|stored| read.offsets.start <= stored.offset.0);
        match hidden {
            Some(why) => read.hidden.extend(wanted.map(|stored| (stored.offset.0, stored.record, why))),
            None => committed.extend(wanted.map(|stored| (stored.offset.0, Hashed::new(stored.record)))),
        }
    }
}
