//! Every bound that the roles keep, and its reason.

use std::time::Duration;

use model::LeaderEpoch;

/// Epochs above are refused: an epoch must have a next one, and honest elections will not come this far.
pub const QUORUM_EPOCH_MAX: LeaderEpoch = LeaderEpoch(i32::MAX - 1);

/// A fetch that brought nothing is sent again after this, so that a peer that refuses at once is not stormed.
pub const QUORUM_RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Election timeouts for which a voter without metadata waits for those that do not answer, before it takes the word of a majority that has
/// none either for that of all.
pub const QUORUM_BEGINNING_PATIENCE: u32 = 5;

/// A follower whose leader's process is gone stands within this part of an election timeout, at any moment of it: seldom as soon as another.
pub const QUORUM_SOON_DIVISOR: u32 = 8;

/// So many elections that a node could not win are followed by another one soon: two that stood at once part by then. After that it waits
/// as long as for any answer, so that a node whom nobody wants does not ask without an end.
pub const QUORUM_SOON_AGAIN_MAX: u32 = 3;

/// A fetch waits at the leader for a quarter of the fetch timeout at most: a follower must hear from it well before it gives it up.
pub const QUORUM_FETCH_WAIT_DIVISOR: u32 = 4;

/// Observers that a leader keeps count of; the one that was silent longest makes room for a new one.
pub const QUORUM_OBSERVERS_MAX: usize = 10_000;

/// A snapshot that claims to be larger is not taken from anybody: it is in memory until it is whole.
pub const QUORUM_SNAPSHOT_BYTES_MAX: u64 = 1 << 30;

/// Partitions that one request may create: the records of one decision stand in one batch, and this keeps it under a few mebibytes.
pub const PARTITIONS_CREATED_AT_ONCE_MAX: usize = 10_000;

/// Producer ids that a broker takes at once: so many producers can begin before it asks again (KIP-730).
pub const PRODUCER_IDS_AT_ONCE: i32 = 1000;
/// Leaders that one look at the balance moves: the records of one decision stand in one batch, and clients learn step by step.
pub const LEADERS_MOVED_AT_ONCE_MAX: usize = 1_000;

/// A leader gives up a handover after this long: its partition accepts no records meanwhile.
pub const HANDOVER_TIME_MAX: Duration = Duration::from_secs(10);

/// A follower that is to take over a partition fetches many times a second. One that is silent for this long is not waited for.
pub const HANDOVER_SILENCE_MAX: Duration = Duration::from_secs(2);

/// A leader epoch is raised this far above that of a log which is newer than the metadata, since other replicas may have later ones still.
pub const LEADER_EPOCH_RAISE_MARGIN: i32 = 1_000;

/// A higher leader epoch in a log is damage, and no reason to raise the partition's: elections do not come this far.
pub const LEADER_EPOCH_RAISED_MAX: LeaderEpoch = LeaderEpoch(1 << 30);

/// Kafka's: a name with its partition's index must be fit for a directory.
pub const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// So long a member may wait for its first generation (KIP-389): if it is gone by then nobody has heard of it.
pub const GROUP_FIRST_JOIN_MAX: Duration = Duration::from_secs(300);

/// Bytes of a group id, a member id, a transactional id or another name: Kafka's records and older responses give its length in an `i16`.
pub const NAME_BYTES_MAX: usize = i16::MAX as usize;

/// Bytes that the members of one group, its assignments, or one commit may each put into the log. A classic group is a single record, which
/// followers must be able to fetch. Kafka stops at `max.message.bytes`, 1 MB.
pub const GROUP_BYTES_MAX: usize = 32 << 20;

/// The shortest time between two looks for static members that miss a rebalance: their rebalance timeout may be zero.
pub const GROUP_REBALANCE_RETRY_MIN: Duration = Duration::from_millis(100);

/// ACLs, credentials or quotas that one request may change, as in Kafka, and their bytes: they are written as one batch.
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

/// A new coordinator looks for expired offsets and transactional ids after this time, so that they expire even if it never
/// runs for a whole check interval. Until then, clients that were kept out by an outage can return.
pub const FIRST_EXPIRY_CHECK: Duration = Duration::from_secs(60);
