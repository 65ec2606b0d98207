//! What a broker witnesses: the facts that promises are judged by, that metrics count and that logs tell.
//!
//! A trace event, emitted through the Host as it happens on one node. Each kind is a variant; `Copy` keeps them cheap.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde::{Deserialize, Serialize};

use crate::{
    BrokerEpoch, BrokerId, LeaderEpoch, MetadataVersion, MetadataVersions, Offset, PartitionEpoch, PartitionId,
    ProducerId, Producers, SecurityChange, ShareEvent, StateDifference, Timestamp, TopicId,
};

/// Why a transaction coordinator takes an epoch away from a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FenceReason {
    /// InitProducerId came from a producer that does not have this epoch.
    Successor,
    /// The transaction exceeded `transaction.timeout.ms`.
    Timeout,
    /// The transactional id was unused for `transactional.id.expiration.ms`.
    Expiry,
}

/// What a fatal error of a client claims to have happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FatalError {
    /// The transactional producer has lost its epoch or its transaction. `is_recovering`: the request is the one with
    /// which it continues after a transaction timeout. `has_lost_requests`: it shares its epoch among transactions,
    /// and an earlier request to its coordinator got no response, so that may still arrive.
    Fenced { producer: ProducerId, epoch: i16, is_recovering: bool, has_lost_requests: bool },
    /// Acknowledged batches of the idempotent producer are missing.
    OutOfSequence,
    /// The leader has no state for the idempotent producer.
    UnknownProducer,
    /// The broker's configuration or another member of its group excludes this client.
    Excluded,
    /// The client does not expect this error in a response to this request.
    Unexpected,
}

/// Why a log begins later than it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogStartReason {
    /// The latest record that goes is older than `retention.ms` by this node's wall clock.
    Age { latest: Timestamp, now: Timestamp, retention_ms: i64 },
    /// The log is larger than `retention.bytes`, and still is without what goes, or just as large.
    Size { kept_bytes: u64, retention_bytes: u64 },
    /// A client asked for it (DeleteRecords).
    Asked,
    /// The leader's log begins there.
    Leader,
    /// The leader's log begins there, and all that this one had lay below: it is empty now.
    BehindLeader,
    /// A snapshot stands for all of the metadata that goes.
    Snapshot,
}

/// The key of one record, for checking compaction. It is hashed, since only equality matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeySent {
    /// Hash of the key's bytes.
    pub key: u64,
    /// The record deletes its key.
    pub is_tombstone: bool,
}

impl KeySent {
    /// Hashes `key`.
    pub fn new(key: &[u8], is_tombstone: bool) -> KeySent {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        KeySent { key: hasher.finish(), is_tombstone }
    }
}

/// A replica's state of one producer, without its earlier batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProducerSummary {
    /// The ID assigned by InitProducerId.
    pub id: ProducerId,
    /// The latest producer epoch seen.
    pub epoch: i16,
    /// The last sequence number and the base offset of its last batch.
    pub last: Option<(i32, Offset)>,
    /// How many batches are kept to detect duplicates.
    pub batches: u8,
}

impl ProducerSummary {
    /// One summary per known producer.
    pub fn all(producers: &Producers) -> Vec<ProducerSummary> {
        let summaries = producers.iter().map(|(id, producer)| ProducerSummary {
            id,
            epoch: producer.epoch,
            last: producer.batches.back().map(|batch| (batch.last_sequence, batch.base)),
            batches: u8::try_from(producer.batches.len()).unwrap_or(u8::MAX),
        });
        summaries.collect()
    }
}

/// One fact, true from now on, on the node that witnessed it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    // The metadata quorum.
    /// This node takes part in the quorum of these voters. A leader that no majority fetches from for one and a half
    /// times `fetch_timeout_ms` gives up.
    QuorumJoined { voters: Vec<BrokerId>, fetch_timeout_ms: u64 },
    /// Others vote from now on, by this node's metadata log; what says so need not be committed.
    VotersChanged { voters: Vec<BrokerId> },
    /// This epoch of the quorum is on disk: the node will never act in an earlier one.
    EpochKept { epoch: LeaderEpoch },
    /// A candidate is being told that it has this node's vote.
    VoteGranted { epoch: LeaderEpoch, candidate: BrokerId },
    /// A voter's vote is on disk.
    VoteCast { epoch: LeaderEpoch, candidate: BrokerId },
    /// This node believes that it leads the metadata quorum in this epoch.
    QuorumLeader { epoch: LeaderEpoch, log_end: Offset },
    /// This node follows a leader in this epoch of the quorum.
    QuorumFollower { epoch: LeaderEpoch, leader: BrokerId },
    /// This node gave up its part in an epoch of the quorum: it stands, or waits for a leader.
    QuorumUnattached { epoch: LeaderEpoch },
    /// Metadata up to here (exclusive) is committed and applied on this node; `digest` is of the image's content.
    MetadataApplied { end: Offset, digest: u64 },
    /// A snapshot of the metadata below `end`, the last record of which is of `epoch`, is on this node's disk for good.
    /// `digest` is that of the image, `content` the checksum of the bytes: the same for the same image, on any node.
    SnapshotTaken { end: Offset, epoch: LeaderEpoch, digest: u64, content: u32 },
    /// The snapshot of another node is on this one's disk for good, in the place of all that its metadata log had.
    SnapshotInstalled { end: Offset, epoch: LeaderEpoch, content: u32 },
    /// Metadata is on this node as a snapshot on its disk says; `digest` is of the image that it makes.
    SnapshotLoaded { end: Offset, epoch: LeaderEpoch, digest: u64, content: u32 },

    /// Metadata is at this level from here on.
    LevelFinalized { level: MetadataVersion },
    /// A record was applied on this node that only nodes of this level read rightly.
    NewerRecordApplied { level: MetadataVersion },

    // Brokers as the active controller sees them.
    /// A process of a broker made itself known, which reads metadata of these versions.
    BrokerRegistered { broker: BrokerId, epoch: BrokerEpoch, versions: MetadataVersions },
    /// A broker is gone for good.
    BrokerUnregistered { broker: BrokerId },
    /// The controller fenced a broker.
    BrokerFenced { broker: BrokerId },
    /// The controller unfenced a broker.
    BrokerUnfenced { broker: BrokerId },

    // The partition as this node's metadata says.
    /// Metadata names a leader (none: the partition is offline) and an in-sync set.
    PartitionChanged {
        partition: PartitionId,
        leader: Option<BrokerId>,
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        in_sync: Vec<BrokerId>,
    },

    /// Metadata names who holds a partition, and who of them is still on its way there by a reassignment.
    ReplicasChanged {
        partition: PartitionId,
        partition_epoch: PartitionEpoch,
        replicas: Vec<BrokerId>,
        adding: Vec<BrokerId>,
    },

    /// Metadata has a topic of this id and name; one of before may have had the same name.
    TopicMade { topic: TopicId, name: String },
    /// Metadata has no topic of this id any more.
    TopicRemoved { topic: TopicId },

    // The replica on this node.
    /// This node holds a replica: who else does, and how many must be in sync for a record to be committed.
    ReplicaPlaced { partition: PartitionId, replicas: Vec<BrokerId>, in_sync_min: u32 },
    /// This node gave its replica up: its topic is gone, or it lives elsewhere now.
    ReplicaRemoved { partition: PartitionId },
    /// This node moved records to its `set-aside` directory, since it had no proof that they were meant to be deleted.
    ReplicaSetAside { partition: PartitionId },
    /// A leader's view: the in-sync set of its metadata, and every replica that its later proposals may have added.
    InSyncKnown {
        partition: PartitionId,
        epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        in_sync: Vec<BrokerId>,
        at_most: Vec<BrokerId>,
    },
    /// A leader asks for another in-sync set than that of state `partition_epoch`; each member with the registration
    /// under which it fetched, where it is known (KIP-903).
    InSyncProposed {
        partition: PartitionId,
        epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        members: Vec<(BrokerId, Option<BrokerEpoch>)>,
    },
    /// A leader cannot know what became of what it asked for on this state: it may hold.
    InSyncInDoubt { partition: PartitionId, epoch: LeaderEpoch, partition_epoch: PartitionEpoch },
    /// A leader counts a follower as having everything below `end` from now on.
    FollowerCounted { partition: PartitionId, epoch: LeaderEpoch, follower: BrokerId, end: Offset },
    /// A follower takes a leader's word, asked for in `leader_epoch`, that their logs part: it ends `epoch` at `end`.
    LogsParted { partition: PartitionId, leader_epoch: LeaderEpoch, epoch: LeaderEpoch, end: Offset },
    /// A replica started to lead its partition.
    BecameLeader { partition: PartitionId, epoch: LeaderEpoch, log_end: Offset, high_watermark: Offset },
    /// A replica became a follower.
    BecameFollower { partition: PartitionId, epoch: LeaderEpoch, leader: BrokerId, log_end: Offset },
    /// A log was opened after a start: what recovery left of it.
    Recovered { partition: PartitionId, log_start: Offset, log_end: Offset, cut_bytes: u64 },
    /// A batch is in this node's log (not yet synced). `epoch` is the batch's own, of the leader that wrote it. `crc`
    /// is the batch's own checksum, which covers its records; 0 of a batch that has none, because compaction took them.
    Appended { partition: PartitionId, epoch: LeaderEpoch, base: Offset, end: Offset, crc: u32 },
    /// The batch at `base` that was just appended is of an idempotent producer.
    ProducerAppended {
        partition: PartitionId,
        producer: ProducerId,
        producer_epoch: i16,
        first_sequence: i32,
        last_sequence: i32,
        base: Offset,
        end: Offset,
    },
    /// The batch at `base` that was just appended belongs to a transaction of its producer.
    TransactionAppended { partition: PartitionId, producer: ProducerId, producer_epoch: i16, base: Offset },
    /// The batch at `offset` that was just appended ends a transaction of its producer in this log. `coordinator_epoch`
    /// is the leader epoch of the coordinator that decided.
    TransactionMarked {
        partition: PartitionId,
        producer: ProducerId,
        producer_epoch: i16,
        coordinator_epoch: i32,
        is_commit: bool,
        offset: Offset,
    },
    /// What this node knows of the transactions of its log, which has `start..end`: those that are open, with their
    /// first offsets, and those that were aborted, with their first offsets and their markers.
    TransactionsKnown {
        partition: PartitionId,
        start: Offset,
        end: Offset,
        open: Vec<(ProducerId, Offset)>,
        aborted: Vec<(ProducerId, Offset, Offset)>,
    },
    /// A coordinator has decided, in leader epoch `coordinator_epoch` of its partition, and starts writing markers.
    TransactionDecided {
        producer: ProducerId,
        producer_epoch: i16,
        coordinator_epoch: i32,
        /// The producer's next transaction may have the same epoch: its client is older than KIP-890.
        #[serde(default)]
        keeps_epoch: bool,
        is_commit: bool,
    },
    /// A transaction coordinator ends this epoch of a producer, which did not ask for that.
    ProducerFenced { producer: ProducerId, producer_epoch: i16, reason: FenceReason },
    /// A client got an error after which Kafka's Java client or librdkafka cannot continue.
    ClientFailed { request: String, error: String, kind: FatalError },
    /// What this node knows of the producers of its log, which has `start..end`: `digest` is of all that it tells.
    ProducersKnown { partition: PartitionId, start: Offset, end: Offset, digest: u64 },
    /// A producer's batch does not follow on what this leader's log has of it: `expected` would come next. Before the
    /// producer hears of it, the leader makes sure that it leads; `question` tells this one from its others.
    SequenceQuestioned {
        partition: PartitionId,
        producer: ProducerId,
        producer_epoch: i16,
        expected: i32,
        question: u64,
    },
    /// It does, and the producer is told.
    SequenceRefused { partition: PartitionId, question: u64 },
    /// A producer was silent for `producer.id.expiration.ms`, and nothing is known of it any more.
    ProducerForgotten { partition: PartitionId, producer: ProducerId },
    /// The log's tail from `to` on is gone; it ended at `from`.
    Truncated { partition: PartitionId, from: Offset, to: Offset },
    /// The log begins at `to` from now on, whatever happens; it began at `from`.
    LogStartAdvanced { partition: PartitionId, from: Offset, to: Offset, reason: LogStartReason },
    /// A follower sets about giving up its log, which has `start..end`: nothing of it is in the log of its leader of
    /// `leader_epoch`, which ends, or parts from it, before. It will begin at `to`, where the leader's does.
    LogGivenUp { partition: PartitionId, leader_epoch: LeaderEpoch, start: Offset, end: Offset, to: Offset },
    /// A follower starts to reset its damaged log to `to`, to fetch all of it from the leader of `leader_epoch`.
    DamagedLogGivenUp { partition: PartitionId, leader_epoch: LeaderEpoch, to: Offset },
    /// The log that was given up is empty and begins at `to` from now on, whatever happens.
    LogBegunAnew { partition: PartitionId, to: Offset },
    /// A client is about to ask that everything below `below` be deleted, and means no more than that.
    DeletionSent { partition: PartitionId, below: Offset },
    /// A client asked that everything below `below` be deleted, and the leader set about it.
    DeletionAsked { partition: PartitionId, below: Offset },
    /// A leader of a compacted log has written records from `base` on; these are their keys, in order.
    KeysWritten { partition: PartitionId, epoch: LeaderEpoch, base: Offset, keys: Vec<KeySent> },
    /// Compaction wrote a batch into a new file: only the records at `kept` remain. `crc` as in `Appended`.
    BatchCompacted {
        partition: PartitionId,
        epoch: LeaderEpoch,
        base: Offset,
        end: Offset,
        crc: u32,
        kept: Vec<Offset>,
    },
    /// That file has taken the place of all that the log had there. `now` is wall-clock time.
    Compacted { partition: PartitionId, from: Offset, to: Offset, now: Timestamp, delete_retention_ms: i64 },
    /// A compaction is complete, whether or not it changed a file.
    CompactionEnded { partition: PartitionId },
    /// After a start, the indexes and leader epochs of a log were compared with its batches.
    IndexesCompared { partition: PartitionId, are_equal: bool },
    /// Everything below `end` survives a loss of power.
    Synced { partition: PartitionId, end: Offset },
    /// More of a partition's log is committed.
    HighWatermarkAdvanced { partition: PartitionId, epoch: LeaderEpoch, to: Offset },
    /// A producer is being told that its records up to `end` are safe by the `acks` it asked for (-1 is all).
    Acked { partition: PartitionId, epoch: LeaderEpoch, base: Offset, end: Offset, acks: i16 },
    /// What waits on this node: producers for their answers, fetches for more to read.
    Burden { answers: u32, fetches: u32 },
    /// This process's peak use of its memory budget in bytes, and how often connections have waited for memory.
    MemoryUsed { peak: u64, budget: u64, waits: u64 },
    /// The producer state and the aborted transactions of all partitions take this much memory from now on.
    StateMeasured { bytes: u64 },
    /// A throttle has let pass all that it may for now, and this replica is left out: by its leader, or by itself. This
    /// node goes by this state of the partition.
    HeldBack { partition: PartitionId, partition_epoch: PartitionEpoch, replica: BrokerId },
    /// A coordinator answers what rests on all that its log has below `end`, or decided to.
    CoordinatorAnswered { partition: PartitionId, epoch: LeaderEpoch, end: Offset },
    /// What a coordinator knows was compared with what its log tells, all of which is committed.
    DecisionsCompared { partition: PartitionId, are_equal: bool },
    /// A client sends this batch, whose checksum covers its records, for the first time or again.
    BatchSent { partition: PartitionId, crc: u32 },
    /// A client that asked for offset `from` was given batches from which compaction took records, and goes on at `to`.
    /// They hold so many records; the broker that gave them says what is committed.
    CompactedRead { partition: PartitionId, from: Offset, to: Offset, records: u64, high_watermark: Offset },
    /// A log does not hold what was written to it and was safe.
    LogDamaged { partition: PartitionId },
    /// A log directory or a log gave an error that it may not survive.
    StorageFailed { partition: PartitionId },
    /// A replica had no free space for a write. Unless that changes soon, it leaves the in-sync set and another leads.
    NoRoom { partition: PartitionId },
    /// There is room again for such a replica.
    RoomAgain { partition: PartitionId },
    /// A broker gives up a log directory with these replicas, and goes on with the others.
    LogDirectoryFailed { directory: String, replicas: Vec<PartitionId> },
    /// A leader packs the batch that a client sent with the checksum `sent` by the codec of its topic, or writes its
    /// own time on it; it has `crc` from now on.
    BatchRecompressed { partition: PartitionId, sent: u32, crc: u32 },
    /// This node has applied the metadata record at `offset`, which changes an ACL, a user or a quota.
    SecurityChanged { offset: Offset, change: Box<SecurityChange> },
    /// A consumer has read up to `position`, ending with a batch of `last_epoch`, and gets a batch of a later `epoch`.
    ConsumerCrossedEpochs { partition: PartitionId, position: Offset, last_epoch: LeaderEpoch, epoch: LeaderEpoch },
    /// A consumer has compared this many records with what was sent. `difference` describes the first altered one.
    RecordsCompared {
        count: u32,
        difference: Option<String>,
        /// Its partition, as `topic/index`, and its offset.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        record: Option<Box<(String, Offset)>>,
    },
    /// The producers behind the digest of the `ProducersKnown` that follows.
    ProducersListed { partition: PartitionId, producers: Vec<ProducerSummary> },
    /// Why the `DecisionsCompared` that follows is not equal.
    StateDiffers { partition: PartitionId, difference: Box<StateDifference> },
    /// A coordinator has read its log, and serves requests from now on.
    CoordinatorLoaded { partition: PartitionId, epoch: LeaderEpoch },
    /// The leader of a partition did something for a share group.
    Share { partition: PartitionId, share: Box<ShareEvent> },
    /// The lag of a share group after its workers have had time to finish; `None` if it has no start offset.
    ShareLagMeasured { partition: PartitionId, group: String, lag: Option<i64> },
}
