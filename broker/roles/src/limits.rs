//! Every bound that the roles keep, and its reason.

use std::time::Duration;

use model::LeaderEpoch;

/// Higher epochs are rejected, so that the next epoch cannot overflow. Real elections never get this far.
pub const QUORUM_EPOCH_MAX: LeaderEpoch = LeaderEpoch(i32::MAX - 1);

/// The delay before retrying a failed fetch, so that a peer that rejects it at once is not flooded.
pub const QUORUM_RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// How many election timeouts an empty voter waits for silent voters, before an empty majority is enough to treat the
/// cluster as new.
pub const QUORUM_BEGINNING_PATIENCE: u32 = 5;

/// When the leader's process is gone, a follower starts an election within this fraction of the election timeout. The
/// delay is random, to make split votes rare.
pub const QUORUM_SOON_DIVISOR: u32 = 8;

/// How many lost elections are retried early, which is enough to resolve a split vote. After that the full timeout
/// applies, so that a node that cannot win does not flood the voters.
pub const QUORUM_SOON_AGAIN_MAX: u32 = 3;

/// A pre-vote with a majority waits this fraction of the election timeout for a voter with a longer log to stand.
pub const QUORUM_HEARING_DIVISOR: u32 = 4;

/// How many elections in a row a voter leaves to one with a longer log, which may be unable to win.
pub const QUORUM_YIELDS_MAX: u32 = 3;

/// The leader parks a fetch for at most a quarter of the fetch timeout, so that it responds well before the follower
/// times out.
pub const QUORUM_FETCH_WAIT_DIVISOR: u32 = 4;

/// Observers that a leader tracks. A new one evicts the one that has been silent longest.
pub const QUORUM_OBSERVERS_MAX: usize = 10_000;

/// Larger snapshots are rejected, because a download is buffered in memory.
pub const QUORUM_SNAPSHOT_BYTES_MAX: u64 = 1 << 30;

/// Partitions that one request may create. A decision is written as one batch, which this keeps under a few MiB.
pub const PARTITIONS_CREATED_AT_ONCE_MAX: usize = 10_000;

/// The size of the producer id block that a broker is allocated (KIP-730).
pub const PRODUCER_IDS_AT_ONCE: i32 = 1000;
/// Leaders that one balance check may move: a decision is written as one batch, and clients can adapt gradually.
pub const LEADERS_MOVED_AT_ONCE_MAX: usize = 1_000;

/// A leader gives up a handover after this long: its partition accepts no records meanwhile.
pub const HANDOVER_TIME_MAX: Duration = Duration::from_secs(10);

/// A follower taking over a partition fetches many times a second. One silent for this long is not waited for.
pub const HANDOVER_SILENCE_MAX: Duration = Duration::from_secs(2);

/// The leader epoch is raised this far above that of a log newer than the metadata: other replicas may have later ones.
pub const LEADER_EPOCH_RAISE_MARGIN: i32 = 1_000;

/// The highest leader epoch in a log that raises the partition's epoch. Elections never reach it, so more is damage.
pub const LEADER_EPOCH_RAISED_MAX: LeaderEpoch = LeaderEpoch(1 << 30);

/// As in Kafka: the topic name and partition index must fit in a directory name.
pub const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// How long a new member may wait for its first generation (KIP-389). The coordinator cannot tell if it dies meanwhile.
pub const GROUP_FIRST_JOIN_MAX: Duration = Duration::from_secs(300);

/// Bytes of a name, such as a group, member or transactional id: Kafka's records and older responses use `i16` lengths.
pub const NAME_BYTES_MAX: usize = i16::MAX as usize;

/// Bytes that the members of one group, its assignments, or one commit may each put into the log. A classic group is a
/// single record, which followers must be able to fetch. Kafka stops at `max.message.bytes`, 1 MB.
pub const GROUP_BYTES_MAX: usize = 32 << 20;

/// The shortest time between two looks for static members that miss a rebalance: their rebalance timeout may be zero.
pub const GROUP_REBALANCE_RETRY_MIN: Duration = Duration::from_millis(100);

/// ACLs, credentials or quotas that one request may change, as in Kafka, and their bytes: they form one batch.
pub const SECURITY_CHANGES_AT_ONCE_MAX: usize = 10_000;
pub const SECURITY_BYTES_AT_ONCE_MAX: usize = 4 << 20;

/// ACLs of a cluster, and likewise credentials and quotas of each kind. Every node has them in memory.
pub const SECURITY_ENTRIES_MAX: usize = 1_000_000;

/// The largest `group.share.partition.max.record.locks`, as in Kafka.
pub const SHARE_LOCKS_MAX: i64 = 10_000;

/// Ranges in the stored state of one share-partition: twice what a leader can have. It keeps a record below 1 MB.
pub const SHARE_STATE_BATCHES_MAX: usize = 4 * SHARE_LOCKS_MAX as usize;

/// Updates of a share-partition between two snapshots. Each has its own key, which the next snapshot must delete.
pub const SHARE_UPDATES_MAX: u16 = 500;

/// Memory for the settings of all groups, and likewise of client metrics. They need no group, and every node has them.
pub const NAMED_SETTINGS_BYTES_MAX: usize = 4 << 20;

/// A new coordinator looks for expired offsets and transactional ids after this time, so that they expire even if it
/// never runs for a whole check interval. Until then, clients that were kept out by an outage can return.
pub const FIRST_EXPIRY_CHECK: Duration = Duration::from_secs(60);

/// Subtopologies and tasks per streams group. The coordinator assigns all tasks in one step and logs them as one batch.
pub const STREAMS_SUBTOPOLOGIES_MAX: usize = 10_000;
pub const STREAMS_TASKS_MAX: i64 = 100_000;

/// How long an idle leader with enough replicas in sync keeps the eligible ones: long enough for a whole cluster to
/// stop, and well below the session timeout, for which a Kafka leader depends on its controller after a failure.
pub const ELIGIBLE_TIME_MAX: Duration = Duration::from_secs(2);
