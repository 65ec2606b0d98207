//! The fetch response for one partition, before it is converted to the protocol's type.

use bytes::Bytes;
use host::FileRange;
use model::{BrokerId, LeaderEpoch, Offset, ProducerId};
use protocol::messages::WireProducerId;
use protocol::messages::fetch_response::{AbortedTransaction, EpochEndOffset, LeaderIdAndEpoch, PartitionData};
use protocol::{ErrorCode, NO_ERROR};
use storage::Records;

use crate::api::wire_id;
use crate::replication::partition::{Backlog, PRODUCERS_TAG};

/// The errors of a partition that the metadata does not have.
pub(super) const UNKNOWN: [ErrorCode; 2] = [ErrorCode::UnknownTopicId, ErrorCode::UnknownTopicOrPartition];

/// Offsets and the error code have their protocol values.
#[derive(Debug, Default)]
pub(crate) struct PartitionResponse {
    pub(crate) error_code: i16,
    pub(crate) high_watermark: i64,
    pub(crate) stable_end: i64,
    pub(crate) log_start: i64,
    pub(crate) records: Records,
    /// The aborted transactions among the records: producer id and first offset. `None` without read_committed.
    pub(crate) aborted: Option<Vec<(ProducerId, Offset)>>,
    /// The follower's log diverges from the leader's, in which this epoch ends at this offset.
    pub(crate) diverging_epoch: Option<(LeaderEpoch, Offset)>,
    /// A follower in the consumer's rack to fetch from instead (KIP-392).
    pub(crate) preferred_replica: Option<BrokerId>,
    /// The current leader, sent with an error.
    pub(crate) leader: Option<(BrokerId, LeaderEpoch)>,
    /// There is nothing to send, and the partition will report its next change.
    pub(crate) is_settled: bool,
    /// The leader needs the follower's next fetch to confirm its leadership.
    pub(crate) awaits_next_fetch: bool,
    pub(crate) backlog: Backlog,
    /// The producer state for a follower with an empty log.
    pub(crate) producers: Option<Bytes>,
    /// What it counts toward the request's minimum and maximum bytes.
    pub(crate) counted_bytes: usize,
}

impl PartitionResponse {
    /// Errors, a diverging epoch and a preferred read replica are sent without waiting for records.
    pub(crate) fn is_urgent(&self) -> bool {
        self.error_code != NO_ERROR || self.diverging_epoch.is_some() || self.preferred_replica.is_some()
    }

    /// True if the metadata has no such partition.
    pub(crate) fn is_unknown(&self) -> bool {
        UNKNOWN.iter().any(|error| error.code() == self.error_code)
    }

    /// The memory that its records, aborted transactions and producer state take until they are sent.
    pub(crate) fn memory_bytes(&self) -> usize {
        let records = if let Records::InMemory(bytes) = &self.records { bytes.len() } else { 0 };
        let producers = self.producers.as_ref().map_or(0, Bytes::len);
        records + producers + self.aborted.as_ref().map_or(0, Vec::len) * size_of::<AbortedTransaction>()
    }

    /// Records that are in a file are left out of the data and returned separately.
    pub(crate) fn into_wire(self, partition: i32) -> (PartitionData, Option<FileRange>) {
        // As in Kafka, an unknown or denied partition has an empty list where other errors have none.
        let is_denied = self.error_code == ErrorCode::TopicAuthorizationFailed.code();
        let listed = if self.is_unknown() || is_denied { Some(Vec::new()) } else { self.aborted };
        let (records, in_file) = match self.records {
            Records::InMemory(bytes) => (bytes, None),
            Records::InFile(range) => (Bytes::new(), Some(range)),
        };
        let mut data = PartitionData::default();
        data.partition_index = partition;
        data.error_code = self.error_code;
        data.high_watermark = self.high_watermark;
        data.last_stable_offset = self.stable_end;
        let aborted = |(producer, first): (ProducerId, Offset)| {
            AbortedTransaction::default().with_producer_id(WireProducerId(producer.0)).with_first_offset(first.0)
        };
        data.aborted_transactions = listed.map(|listed| listed.into_iter().map(aborted).collect());
        data.log_start_offset = self.log_start;
        data.records = Some(records);
        data.unknown_tagged_fields.extend(self.producers.map(|producers| (PRODUCERS_TAG, producers)));
        data.preferred_read_replica = wire_id(self.preferred_replica);
        match (self.diverging_epoch, self.leader) {
            (Some((epoch, end)), _) => {
                data.diverging_epoch = EpochEndOffset::default().with_epoch(epoch.0).with_end_offset(end.0);
            }
            (None, Some((leader, epoch))) => {
                data.current_leader =
                    LeaderIdAndEpoch::default().with_leader_id(wire_id(Some(leader))).with_leader_epoch(epoch.0);
            }
            (None, None) => {}
        }
        (data, in_file)
    }
}
