//! A producer batch: its bytes, its waiting callers and its delivery state.

use bytes::{Bytes, BytesMut};
use model::{Offset, Time, mark_transactional, stamp_batch};
use protocol::ErrorCode;
use protocol::records::{Compression, ProducerFields, Record, encode_batch};
use tokio::sync::oneshot;

use super::buffer::Buffer;
use super::sequences::Stamp;
use super::{Reason, SendError, Sent};
use crate::{CallError, TopicPartition};

/// Gets the failure of the attempt before each retry of a record.
pub(super) type OnRetry = Box<dyn Fn(SendError) + Send + Sync>;

/// The caller that waits for a record's result.
pub(super) struct Reply {
    pub(super) result: oneshot::Sender<Result<Sent, SendError>>,
    pub(super) on_retry: Option<OnRetry>,
}

impl From<oneshot::Sender<Result<Sent, SendError>>> for Reply {
    fn from(result: oneshot::Sender<Result<Sent, SendError>>) -> Reply {
        Reply { result, on_retry: None }
    }
}

/// Records that are encoded once, for [`Producer::send_batch`](super::Producer::send_batch). Cheap to clone.
#[derive(Clone, Debug)]
pub struct EncodedBatch {
    bytes: Bytes,
    record_count: usize,
}

impl EncodedBatch {
    /// # Panics
    /// If there are no records.
    pub fn new(records: &[Record], compression: Compression) -> EncodedBatch {
        let bytes = encode_batch(records, compression, ProducerFields::default());
        EncodedBatch { bytes, record_count: records.len() }
    }

    /// In bytes.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }
}

/// A batch that still takes records.
pub(super) struct OpenBatch {
    records: Vec<Record>,
    replies: Vec<Reply>,
    pub(super) size: usize,
    /// When it stops waiting for more.
    pub(super) linger_until: Time,
    /// The delivery deadline of its first record.
    pub(super) deadline: Time,
}

impl OpenBatch {
    pub(super) fn new(linger_until: Time, deadline: Time) -> OpenBatch {
        OpenBatch { records: Vec::new(), replies: Vec::new(), size: 0, linger_until, deadline }
    }

    pub(super) fn push(&mut self, record: Record, size: usize, reply: Reply) {
        self.records.push(record);
        self.replies.push(reply);
        self.size += size;
    }

    pub(super) fn close(self, partition: TopicPartition, sequence: u64, compression: Compression) -> Batch {
        let encoded = EncodedBatch::new(&self.records, compression);
        Batch { sequence, size: self.size, ..Batch::new(partition, encoded, self.replies, self.deadline) }
    }
}

/// A batch that is being written.
pub(super) struct Batch {
    pub(super) partition: TopicPartition,
    /// Its position in the producer's send order.
    pub(super) sequence: u64,
    pub(super) bytes: Bytes,
    record_count: usize,
    /// For its first records: all of them, or only one if the batch was submitted as a whole.
    replies: Vec<Reply>,
    size: usize,
    pub(super) deadline: Time,
    pub(super) failed_attempts: u32,
    /// Those of the failed attempts that had a connection.
    pub(super) failed_requests: u32,
    pub(super) last_failure: Option<Box<Reason>>,
    /// Whether some attempt may have written it.
    pub(super) in_doubt: bool,
    /// Its producer id, epoch and sequence number. An idempotent producer sets them before the first attempt.
    pub(super) stamp: Option<Stamp>,
}

/// The result of one attempt to write a batch.
pub(super) enum Outcome {
    Written(Option<Offset>),
    Failed(Reason),
}

impl Batch {
    pub(super) fn new(partition: TopicPartition, encoded: EncodedBatch, replies: Vec<Reply>, deadline: Time) -> Batch {
        Batch {
            partition,
            sequence: 0,
            size: encoded.size(),
            bytes: encoded.bytes,
            record_count: encoded.record_count,
            replies,
            deadline,
            failed_attempts: 0,
            failed_requests: 0,
            last_failure: None,
            in_doubt: false,
            stamp: None,
        }
    }

    pub(super) fn record_count(&self) -> usize {
        self.record_count
    }

    /// Writes the producer id, epoch and sequence number into the header.
    pub(super) fn put_stamp(&mut self, stamp: Stamp, is_transactional: bool) {
        // Copies the bytes only if the connection of an earlier attempt still holds them.
        let mut bytes =
            std::mem::take(&mut self.bytes).try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]));
        stamp_batch(&mut bytes, stamp.identity.id, stamp.identity.epoch, stamp.first_sequence);
        if is_transactional {
            mark_transactional(&mut bytes);
        }
        self.bytes = bytes.freeze();
        self.stamp = Some(stamp);
    }

    /// True if the batch may be in the log after failing for this reason.
    pub(super) fn may_be_written(&self, reason: &Reason) -> bool {
        self.in_doubt || !is_definite(reason)
    }

    /// Remembers a failed attempt.
    pub(super) fn note(&mut self, reason: &Reason) {
        self.in_doubt |= !is_definite(reason);
        self.last_failure = Some(Box::new(reason.clone()));
        if self.in_doubt {
            model::reached!("a producer sent a batch again that may have been written");
        }
    }

    /// Tells its callers if the attempt that begins now is a retry.
    pub(super) fn announce_retry(&self) {
        let Some(reason) = self.last_failure.as_deref() else { return };
        let error = if is_definite(reason) { SendError::NotWritten } else { SendError::InDoubt };
        self.replies.iter().flat_map(|reply| &reply.on_retry).for_each(|on_retry| on_retry(error(reason.clone())));
    }

    pub(super) fn succeed(self, base: Option<Offset>, buffer: &Buffer) {
        buffer.written(self.size);
        for (index, reply) in self.replies.into_iter().enumerate() {
            let offset = base.map(|base| base.plus(index as i64));
            // The caller may have dropped the future.
            let _ = reply.result.send(Ok(Sent { partition: self.partition.partition, offset }));
        }
    }

    pub(super) fn fail(self, reason: &Reason, buffer: &Buffer) {
        buffer.failed(self.size);
        let definite = !self.may_be_written(reason);
        if !definite {
            model::reached!("a producer gave up a batch that may have been written");
        }
        for reply in self.replies {
            let reason = reason.clone();
            let _ = reply.result.send(Err(if definite {
                SendError::NotWritten(reason)
            } else {
                SendError::InDoubt(reason)
            }));
        }
    }
}

/// True if an attempt that failed for this reason certainly wrote nothing.
pub(super) fn is_definite(reason: &Reason) -> bool {
    match reason {
        Reason::Refused(code) => is_refused_before_append(*code),
        Reason::Call(error) => error.is_unsent(),
        Reason::Missing | Reason::Closed => false,
        Reason::NoLeader
        | Reason::NoPartition(_)
        | Reason::NoProducerId(_)
        | Reason::TooLarge(_)
        | Reason::BufferFull => true,
    }
}

/// The errors that a broker gives before it has appended anything. NOT_LEADER_OR_FOLLOWER is not among them: a leader
/// that loses its leadership while followers copy the batch says the same.
fn is_refused_before_append(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CorruptMessage
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::MessageTooLarge
            | ErrorCode::RecordListTooLarge
            | ErrorCode::InvalidTopicException
            | ErrorCode::InvalidRecord
            | ErrorCode::InvalidTimestamp
            | ErrorCode::InvalidRequiredAcks
            | ErrorCode::InvalidRequest
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::UnsupportedVersion
            | ErrorCode::UnsupportedForMessageFormat
            | ErrorCode::UnsupportedCompressionType
            | ErrorCode::PolicyViolation
            | ErrorCode::OutOfOrderSequenceNumber
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::UnknownProducerId
            | ErrorCode::TransactionAbortable
            | ErrorCode::TopicAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed
    )
}

/// True if another attempt may succeed.
pub(super) fn is_retriable(reason: &Reason) -> bool {
    match reason {
        Reason::Refused(code) => code.is_retriable() || breaks_sequences(*code),
        Reason::Call(CallError::Request(_)) => false,
        Reason::Call(_) | Reason::Missing | Reason::NoLeader => true,
        Reason::NoPartition(_)
        | Reason::NoProducerId(_)
        | Reason::TooLarge(_)
        | Reason::BufferFull
        | Reason::Closed => false,
    }
}

/// True if the broker rejected the batch's producer id, epoch or sequence, so a retry needs a new stamp.
pub(super) fn breaks_sequences(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::OutOfOrderSequenceNumber | ErrorCode::InvalidProducerEpoch | ErrorCode::UnknownProducerId)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result_of(attempts: &[Reason]) -> SendError {
        let (reply, mut answer) = oneshot::channel();
        let mut open = OpenBatch::new(Time::ZERO, Time::ZERO);
        open.push(Record::default(), 10, reply.into());
        let mut batch = open.close(TopicPartition::new("orders", 0), 0, Compression::None);
        attempts.iter().for_each(|reason| batch.note(reason));
        let buffer = Buffer::default();
        buffer.add(10);
        batch.fail(attempts.last().unwrap(), &buffer);
        assert_eq!((buffer.bytes(), buffer.has_failed()), (0, true));
        answer.try_recv().unwrap().unwrap_err()
    }

    #[test]
    fn a_refusal_before_the_append_is_definite() {
        for code in [ErrorCode::MessageTooLarge, ErrorCode::NotEnoughReplicas, ErrorCode::UnknownTopicOrPartition] {
            let reason = Reason::Refused(code);
            assert_eq!(result_of(std::slice::from_ref(&reason)), SendError::NotWritten(reason));
        }
        let unsent = Reason::Call(CallError::Connect("refused".into()));
        assert_eq!(result_of(std::slice::from_ref(&unsent)), SendError::NotWritten(unsent));
    }

    #[test]
    fn a_batch_that_may_have_been_appended_is_in_doubt() {
        let reasons = [
            Reason::Refused(ErrorCode::NotLeaderOrFollower),
            Reason::Refused(ErrorCode::RequestTimedOut),
            Reason::Refused(ErrorCode::NotEnoughReplicasAfterAppend),
            Reason::Refused(ErrorCode::UnknownServerError),
            Reason::Refused(ErrorCode::Unknown(4711)),
            Reason::Call(CallError::Timeout),
            Reason::Call(CallError::Closed),
            Reason::Call(CallError::Reset("reset".into())),
            Reason::Call(CallError::Malformed("what".into())),
            Reason::Missing,
        ];
        for reason in reasons {
            assert_eq!(result_of(std::slice::from_ref(&reason)), SendError::InDoubt(reason));
        }
    }

    #[test]
    fn a_batch_stays_in_doubt_when_its_retry_is_refused() {
        let last = Reason::Refused(ErrorCode::NotEnoughReplicas);
        assert_eq!(result_of(&[Reason::Call(CallError::Timeout), last.clone()]), SendError::InDoubt(last));
    }
}
