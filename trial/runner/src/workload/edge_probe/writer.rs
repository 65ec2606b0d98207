//! The idempotent producer of the edge probe. It sends the next batch, an old one, one that leaves a gap, or one of
//! another epoch.
//!
//! A broker recognizes a batch by its sequence numbers alone. So each request has new records, and the history has them
//! as sends with an unknown outcome: whether one may be written is for the model to say.

use client::{CallError, Channel, TopicPartition};
use evidence::audit::{EdgeRequest, EdgeResponse, Stamp};
use evidence::{Action, MicroOperation};
use host::Host;
use model::{BatchHeader, Event, Offset, ProducerId};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{InitProducerIdRequest, ProduceRequest, topic_name};
use protocol::records::{Compression, ProducerFields, Record, encode_batch};
use sim::SimHost;

use super::TIMEOUT;
use crate::nodes::ClientStatus;
use crate::workload::{Identity, WorkloadContext, key_of};

/// A few more batches than a broker remembers.
const REPEATED_MAX: i64 = 7;

pub(super) struct Writer {
    context: WorkloadContext,
    identity: Identity,
    pub(super) producer: Option<ProducerId>,
}

/// The batches that one partition has accepted, in the order of their epochs and sequences.
#[derive(Default)]
pub(super) struct Sequences(Vec<Stamp>);

impl Sequences {
    pub(super) fn aim(&self, producer: ProducerId, below: impl Fn(i64) -> i64) -> Stamp {
        let (epoch, next) = self.0.last().map_or((0, 0), |last| (last.epoch, last.last_sequence + 1));
        let (epoch, first_sequence) = match below(20) {
            _ if self.0.is_empty() => (0, 0),
            0..6 => return self.0[self.0.len() - 1 - below(REPEATED_MAX.min(self.0.len() as i64)) as usize],
            6 => (epoch, next + 1),
            7 => (epoch, next - 1),
            8 => (epoch + 1, below(2) as i32),
            9 => ((epoch - 1).max(0), next),
            _ => (epoch, next),
        };
        // The length follows from the sequence, so that a batch that got no response is repeated.
        Stamp { producer, epoch, first_sequence, last_sequence: first_sequence + (first_sequence + 1) % 4 % 3 }
    }

    pub(super) fn note_accepted(&mut self, stamp: Stamp) {
        if self.0.last().is_none_or(|last| (last.epoch, last.last_sequence) < (stamp.epoch, stamp.first_sequence)) {
            self.0.push(stamp);
        }
    }
}

impl Writer {
    pub(super) fn new(context: &WorkloadContext) -> Writer {
        let identity = Identity::new(&context.recorder, ClientStatus::default());
        Writer { context: context.clone(), identity, producer: None }
    }

    pub(super) async fn get_producer_id(&mut self, channel: &mut Channel<SimHost>) -> Result<(), CallError> {
        if self.producer.is_none() {
            let request = InitProducerIdRequest::default().with_transactional_id(None);
            let response = channel.call(4, &request, TIMEOUT).await?;
            self.producer = (response.error_code == 0).then_some(ProducerId(response.producer_id.0));
        }
        Ok(())
    }

    /// Returns the error code too.
    pub(super) async fn produce(
        &mut self,
        host: &SimHost,
        channel: &mut Channel<SimHost>,
        partition: &TopicPartition,
        request: &EdgeRequest,
        stamp: Stamp,
    ) -> Result<Option<(i16, EdgeResponse)>, CallError> {
        let records: Vec<Record> =
            (stamp.first_sequence..=stamp.last_sequence).map(|_| self.record(host, partition)).collect();
        let fields = ProducerFields { id: stamp.producer.0, epoch: stamp.epoch, base_sequence: stamp.first_sequence };
        let batch = encode_batch(&records, Compression::None, fields);
        if let Ok(header) = BatchHeader::parse(&batch) {
            host.witness(Event::BatchSent { partition: request.partition, crc: header.crc });
        }
        let data = PartitionProduceData::default().with_index(partition.partition).with_records(Some(batch));
        let topic = TopicProduceData::default().with_name(topic_name(&partition.topic)).with_partition_data(vec![data]);
        let produce = ProduceRequest::default().with_acks(-1).with_timeout_ms(request.wait.as_millis() as i32);
        let topic = channel.call(12, &produce.with_topic_data(vec![topic]), TIMEOUT).await?.responses.pop();
        Ok(topic.and_then(|mut topic| topic.partition_responses.pop()).map(|one| {
            let (base, log_start) = (Offset(one.base_offset), Offset(one.log_start_offset));
            (one.error_code, EdgeResponse::Produced { base, log_start })
        }))
    }

    fn record(&mut self, host: &SimHost, partition: &TopicPartition) -> Record {
        let value = self.context.next_probe();
        let send = Action::Send(vec![MicroOperation::send(&key_of(partition), value)]);
        self.identity.invoke(host, send.clone());
        self.identity.info(host, send, "the edge probe does not follow its records");
        let key = self.context.compacted.contains(&*partition.topic).then(|| format!("probe-{value}").into());
        Record { timestamp: host.wall_clock(), key, value: Some(value.to_string().into()), headers: Vec::new() }
    }
}
