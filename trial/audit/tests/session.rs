//! A scripted session on `orders/0` and `invoices/0`: what clients send, what they are told, and what the logs keep.

use std::collections::BTreeMap;
use std::time::Duration;

use audit::{Audit, Checks, InjectedFault, Log, Logs, Origin, Partition, Tap, Traffic};
use bytes::{Bytes, BytesMut};
use evidence::Table;
use model::{LeaderEpoch, Offset, Time, Timestamp, mark_transactional, patch_batch};
use protocol::consumer_protocol::encode_assignment;
use protocol::encode_request;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use protocol::messages::*;
use protocol::records::{Compression, ProducerFields, Record, StoredRecord, encode_batch};
use protocol::wire::{Response, decode_request, encode_response};

/// What becomes of a Produce request.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Fate {
    Acknowledged,
    AcknowledgedAndLost,
    WrittenWithoutResponse,
    Refused,
    Denied,
    /// The broker recognizes the retry of the last record.
    Duplicate,
}

pub(crate) struct Session {
    tap: Tap,
    now: Time,
    pub(crate) process: u32,
    pub(crate) client_id: String,
    /// The topic that it produces to.
    pub(crate) output: &'static str,
    pub(crate) acks: i16,
    pub(crate) producer: ProducerFields,
    pub(crate) is_transactional: bool,
    pub(crate) timestamp: i64,
    /// Of its commits; -1 for those of a client that is no member.
    pub(crate) generation: i32,
    /// Between its last request and its end.
    pub(crate) idle_seconds: u64,
    /// Between a request and its response.
    pub(crate) response_seconds: u64,
    logs: BTreeMap<&'static str, Vec<Record>>,
    pub(crate) committed: Option<i64>,
    /// The topic that it is fed and reads, and what it has committed of earlier ones.
    input: &'static str,
    earlier_inputs: BTreeMap<Partition, i64>,
}

impl Session {
    pub(crate) fn new() -> Session {
        let logs = [("orders", Vec::new()), ("invoices", Vec::new()), ("rejected", Vec::new())].into();
        let (tap, producer) = (Tap::keeping(), ProducerFields::default());
        Session {
            tap,
            now: Time::ZERO,
            process: 1,
            client_id: "shop".into(),
            output: "invoices",
            acks: -1,
            producer,
            is_transactional: false,
            timestamp: 0,
            generation: -1,
            logs,
            committed: None,
            input: "orders",
            earlier_inputs: BTreeMap::new(),
            idle_seconds: 2,
            response_seconds: 0,
        }
    }

    pub(crate) fn wait(&mut self, seconds: u64) -> &mut Session {
        self.now = self.now + Duration::from_secs(seconds);
        self
    }

    /// The next requests come from a new process.
    pub(crate) fn kill(&mut self) -> &mut Session {
        let fault =
            InjectedFault { words: "kill application".into(), armed: self.now, began: self.now, ends_process: true };
        self.tap.traffic_mut().unwrap().faults.push(fault);
        self.tap.closed(self.process, self.now);
        self.process += 1;
        self.wait(13)
    }

    /// The same without a fault.
    pub(crate) fn exit(&mut self) -> &mut Session {
        self.tap.closed(self.process, self.now);
        self.process += 1;
        self.wait(1)
    }

    /// The next requests come from this process, and the others keep running.
    pub(crate) fn switch_to(&mut self, process: u32) -> &mut Session {
        self.process = process;
        self
    }

    pub(crate) fn fault(&mut self, words: &str) -> &mut Session {
        let fault = InjectedFault { words: words.into(), armed: self.now, began: self.now, ends_process: false };
        self.tap.traffic_mut().unwrap().add_fault(fault, Some(self.now + Duration::from_secs(5)));
        self
    }

    pub(crate) fn turn_to(&mut self, input: &'static str) -> &mut Session {
        self.earlier_inputs.extend(self.committed.take().map(|offset| (Partition::new(self.input, 0), offset)));
        self.input = input;
        self
    }

    pub(crate) fn begin_drain(&mut self) -> &mut Session {
        let traffic = self.tap.traffic_mut().unwrap();
        traffic.drain = Some(audit::Mark::new(traffic, self.now));
        self
    }

    pub(crate) fn schemas(&mut self) -> &mut audit::Schemas {
        &mut self.tap.traffic_mut().unwrap().schemas
    }

    pub(crate) fn traffic(&self) -> (&Traffic, Time) {
        (self.tap.traffic().unwrap(), self.now)
    }

    /// Without a response the request stays open.
    pub(crate) fn exchange<R: AnyRequest>(&mut self, version: i16, request: &R, response: Option<Response>) {
        let frame = encode_request(version, 7, &string(&self.client_id), request).unwrap().slice(4..);
        let origin = Origin { connection: self.process, process: self.process, broker: 1 };
        self.now = self.now + Duration::from_millis(1);
        self.tap.request(origin, frame.clone(), self.now).unwrap();
        self.now = self.now + Duration::from_millis(1);
        if let Some(response) = response {
            self.wait(self.response_seconds);
            let frame = Bytes::from(encode_response(&decode_request(frame).unwrap().0, &response).unwrap().concat());
            self.tap.response(self.process, frame.slice(4..), self.now);
        }
    }

    /// `KEY` or `KEY=VALUE`.
    fn record(&self, text: &str) -> Record {
        let mut parts = text.splitn(2, '=').map(|part| part.to_owned().into());
        Record { timestamp: Timestamp(self.timestamp), key: parts.next(), value: parts.next(), ..Record::default() }
    }

    pub(crate) fn feed(&mut self, keys: &[&str]) -> &mut Session {
        for key in keys {
            let (record, offset) = (self.record(key), self.logs[self.input].len() as i64);
            self.now = self.now + Duration::from_millis(1);
            self.tap.fed(Partition::new(self.input, 0), record.clone(), Some(offset), [self.now; 2]);
            self.logs.get_mut(self.input).unwrap().push(record);
        }
        self
    }

    pub(crate) fn produce(&mut self, key: &str, fate: Fate) -> &mut Session {
        let record = self.record(key);
        let mut batch =
            BytesMut::from(&encode_batch(std::slice::from_ref(&record), Compression::None, self.producer)[..]);
        if self.is_transactional {
            mark_transactional(&mut batch);
        }
        let data = PartitionProduceData::default().with_records(Some(batch.freeze()));
        let topic = TopicProduceData::default().with_name(topic_name(self.output)).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(self.acks).with_topic_data(vec![topic]);
        let request = request.with_transactional_id(self.is_transactional.then(|| transactional_id("billing")));
        let end = self.logs[self.output].len() as i64;
        let result = match fate {
            Fate::Refused => PartitionProduceResponse::default().with_error_code(19).with_base_offset(-1),
            Fate::Denied => PartitionProduceResponse::default().with_error_code(29).with_base_offset(-1),
            Fate::Duplicate => PartitionProduceResponse::default().with_base_offset(end - 1),
            _ => PartitionProduceResponse::default().with_base_offset(end),
        };
        let topic =
            TopicProduceResponse::default().with_name(topic_name(self.output)).with_partition_responses(vec![result]);
        let response = Response::Produce(ProduceResponse::default().with_responses(vec![topic]));
        self.exchange(9, &request, Some(response).filter(|_| fate != Fate::WrittenWithoutResponse));
        if fate == Fate::WrittenWithoutResponse {
            self.tap.closed(self.process, self.now);
        }
        if matches!(fate, Fate::Acknowledged | Fate::WrittenWithoutResponse) {
            self.logs.get_mut(self.output).unwrap().push(record);
        }
        self
    }

    /// Fetches `orders/0` from an offset to its end.
    pub(crate) fn fetch(&mut self, from: i64) -> &mut Session {
        self.receive(from, 0, PartitionData::default().with_records(self.batch(from)))
    }

    fn batch(&self, from: i64) -> Option<Bytes> {
        let records = &self.logs[self.input][from as usize..];
        (!records.is_empty()).then(|| {
            let mut batch = BytesMut::from(&encode_batch(records, Compression::None, ProducerFields::default())[..]);
            patch_batch(&mut batch, Offset(from), LeaderEpoch(0));
            batch.freeze()
        })
    }

    /// A fetch in session 5. Without `is_full` it comes on a new connection, and leaves out its unchanged offset.
    pub(crate) fn fetch_in_session(&mut self, from: i64, is_full: bool) -> &mut Session {
        let wanted = vec![FetchPartition::default().with_fetch_offset(from)];
        let topics = is_full.then(|| FetchTopic::default().with_topic(topic_name(self.input)).with_partitions(wanted));
        if !is_full {
            self.tap.closed(self.process, self.now);
        }
        let data = PartitionData::default().with_records(self.batch(from));
        let fetched = FetchableTopicResponse::default().with_topic(topic_name(self.input)).with_partitions(vec![data]);
        let response = Response::Fetch(FetchResponse::default().with_session_id(5).with_responses(vec![fetched]));
        let request = FetchRequest::default().with_session_id(if is_full { 0 } else { 5 });
        self.exchange(12, &request.with_topics(topics.into_iter().collect()), Some(response));
        self
    }

    /// Fetches a record of an aborted transaction, which follows all the others.
    pub(crate) fn fetch_aborted(&mut self, key: &str, isolation_level: i8) -> &mut Session {
        let (offset, mut producer) = (self.logs[self.input].len() as i64, ProducerFields::default());
        producer.id = 0;
        let mut batch = BytesMut::from(&encode_batch(&[self.record(key)], Compression::None, producer)[..]);
        mark_transactional(&mut batch);
        patch_batch(&mut batch, Offset(offset), LeaderEpoch(0));
        let data = PartitionData::default().with_aborted_transactions(Some(vec![Default::default()]));
        self.receive(offset, isolation_level, data.with_records(Some(batch.freeze())))
    }

    fn receive(&mut self, from: i64, isolation_level: i8, data: PartitionData) -> &mut Session {
        let wanted = FetchPartition::default().with_fetch_offset(from);
        let topic = FetchTopic::default().with_topic(topic_name(self.input)).with_partitions(vec![wanted]);
        let fetched = FetchableTopicResponse::default().with_topic(topic_name(self.input)).with_partitions(vec![data]);
        let response = Response::Fetch(FetchResponse::default().with_responses(vec![fetched]));
        self.exchange(
            12,
            &FetchRequest::default().with_isolation_level(isolation_level).with_topics(vec![topic]),
            Some(response),
        );
        self
    }

    pub(crate) fn commit(&mut self, offset: i64) -> &mut Session {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic =
            OffsetCommitRequestTopic::default().with_name(topic_name(self.input)).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default().with_group_id(group_id("billing")).with_topics(vec![topic]);
        let request = request.with_generation_id_or_member_epoch(self.generation);
        self.exchange(8, &request, Some(Response::OffsetCommit(OffsetCommitResponse::default())));
        self.committed = Some(offset);
        self
    }

    pub(crate) fn assign(&mut self, partitions: &[i32]) -> &mut Session {
        self.assign_topics(&["orders"], partitions)
    }

    pub(crate) fn assign_topics(&mut self, topics: &[&str], partitions: &[i32]) -> &mut Session {
        let request = SyncGroupRequest::default().with_group_id(group_id("billing")).with_member_id(string("member"));
        let assignment =
            encode_assignment(&topics.iter().map(|topic| ((*topic).to_owned(), partitions.to_vec())).collect());
        self.exchange(3, &request, Some(Response::SyncGroup(SyncGroupResponse::default().with_assignment(assignment))));
        self
    }

    pub(crate) fn end(&mut self) -> (Traffic, Logs) {
        self.wait(self.idle_seconds);
        let mut logs = Logs { at: self.now, ..Logs::default() };
        for (topic, records) in &self.logs {
            let stored = |(offset, record): (i64, &Record)| StoredRecord {
                offset: Offset(offset),
                leader_epoch: LeaderEpoch(0),
                record: record.clone(),
            };
            logs.partitions
                .insert(Partition::new(*topic, 0), Log::new(0..records.len() as i64, (0..).zip(records).map(stored)));
        }
        self.turn_to(self.input);
        logs.committed
            .extend((!self.earlier_inputs.is_empty()).then(|| ("billing".into(), self.earlier_inputs.clone())));
        let mut traffic = self.tap.take_traffic().unwrap();
        logs.decode(&traffic.schemas);
        traffic.ended = Some(self.now);
        (traffic, logs)
    }

    /// Also returns the invariants about the cluster that its history violates.
    pub(crate) fn judge(&mut self, expectations: &[&str]) -> (Audit, Vec<&'static str>) {
        let ((traffic, logs), mut checks) = (self.end(), Checks::default());
        let verdicts =
            invariants::check(&Table::of(&audit::history(&traffic, Some(&logs), &|_| false)).unwrap()).verdicts;
        let broken = verdicts.iter().filter(|verdict| verdict.outcome == invariants::Outcome::Broken);
        checks.pipelines = expectations.iter().map(|text| text.parse().unwrap()).collect();
        (Audit::with_checks(traffic, Some(&logs), &checks), broken.map(|verdict| verdict.promise).collect())
    }

    /// The names of the findings, of a session in which the cluster did nothing wrong.
    pub(crate) fn findings(&mut self, expectations: &[&str]) -> Vec<&'static str> {
        let (audit, violated) = self.judge(expectations);
        assert_eq!((violated, &audit.missed), (Vec::new(), &Vec::new()));
        audit.findings.iter().map(|finding| finding.kind.name()).collect()
    }
}
