//! The bugs that are variants of [`Bug`]. It is released and exhaustive, so declare a new bug with `planted!`.

use super::OwnBug;

bugs! {
    /// A leader acknowledges an acks=all request as soon as the batch is in its own log.
    AckBeforeReplication = "ack-before-replication",
        had: "Kafka 0.8, in effect, when the in-sync set had shrunk to the leader (Jepsen, 2013)",
        breaks: "an acknowledged record is lost if its leader fails";
    /// A leader counts its own copy of a batch as safe before it is synced, although the flush policy requires a sync.
    AckBeforeSync = "ack-before-sync",
        had: "every store that acknowledges writes from the page cache and calls them durable",
        breaks: "a power loss destroys acknowledged records";
    /// A follower truncates its log to its own high watermark in every new leader epoch, although later records may be
    /// committed.
    TruncateToHighWatermark = "truncate-to-high-watermark", had: "Kafka before 0.11 (KIP-101, KAFKA-1211)",
        breaks: "a committed record is truncated on the replica that leads next";
    /// A leader accepts a follower's fetch offset without checking that it knows the leader epoch of the follower's
    /// last record.
    EndWithoutEpoch = "end-without-epoch", had: "Kafka before 2.0 (KIP-279, KAFKA-6361)",
        breaks: "a follower keeps batches that its leader never had, and their logs differ";
    /// A leader does not compare the leader epoch in a request with its own.
    ZombieLeader = "zombie-leader", had: "Kafka before 2.1 (KIP-320, KAFKA-6880)",
        breaks: "a leader counts followers, or serves consumers, that are in another leader epoch";
    /// A leader checks the leader epochs of a fetch session only in the request that creates the session.
    SessionWithoutEpoch = "session-without-epoch", had: "Kafka 2.1 to 2.4 (KAFKA-9338)",
        breaks: "a leader counts the fetch offset of a follower that is in another leader epoch";
    /// A follower accepts a fetch response from a former leader, or to a request of an earlier leader epoch.
    StaleFetchAnswer = "stale-fetch-answer", had: "Kafka (KAFKA-18991)",
        breaks: "it appends batches of a deposed leader, or truncates records that were committed since";
    /// After an unclean election, a follower whose log starts beyond its leader's log end keeps its start offset.
    StartPastLeader = "start-past-leader",
        had: "prevented by resetting the follower's log to the leader's start offset",
        breaks: "the follower is out of sync until the leader's log reaches that offset, and then lacks all \
            records before it";
    /// A leader rejects a batch for a gap in the sequence numbers without checking that it is still the leader.
    GapToldByZombie = "gap-told-by-zombie", had: "users of librdkafka report the same fatal error (librdkafka 3584)",
        breaks: "a producer that lost nothing gives up, or renumbers its batches and writes some twice";
    /// A voter grants its vote before the vote is synced to disk.
    UnsyncedVote = "unsynced-vote", had: "implementations of Raft that overlook this rule of its figure 2",
        breaks: "after a restart it votes again in the same epoch, and the epoch has two leaders";
    /// A voter does not check whether it has already voted in this epoch.
    VoteTwice = "vote-twice",
        had: "a classic Raft mistake; openraft stored a higher vote as if it had been granted (openraft 1220)",
        breaks: "one epoch of the quorum has two leaders";
    /// A voter grants its vote to any candidate, even if the candidate's log is behind its own.
    VoteWithoutLogCheck = "vote-without-log-check", had: "Raft without its section 5.4.1",
        breaks: "the elected controller lacks committed metadata";
    /// A quorum leader commits records that a majority has before any record of its own epoch is among them.
    CommitEarlierEpoch = "commit-earlier-epoch", had: "Raft without its section 5.4.2 (figure 8)",
        breaks: "committed metadata may be replaced";
    /// A quorum leader takes the middle one of the voters' synced offsets as the high watermark without sorting them.
    CommitUnsorted = "commit-unsorted", had: "openraft (openraft 1802)",
        breaks: "metadata counts as committed although no majority has it";
    /// A quorum leader does not resign when a majority of the voters stops fetching from it.
    NoCheckQuorum = "no-check-quorum", had: "Kafka before 3.7 (KAFKA-15489)",
        breaks: "a controller that is cut off stays active beside its successor";
    /// A quorum leader changes the set of voters before a record of its own epoch is committed.
    VotersBeforeCommit = "voters-before-commit",
        had: "Raft's single-server membership change as it was first published (Ongaro, 2015)",
        breaks: "two majorities have no voter in common, and committed metadata is lost";
    /// A quorum leader changes the set of voters again before the previous change is committed.
    VotersTwiceAtOnce = "voters-twice-at-once", had: "prevented by allowing one change at a time (KIP-853)",
        breaks: "a leader commits metadata with a majority of a voter set that the other voters do not know";
    /// After a change of the voters, a quorum leader still commits by a majority of the previous set.
    VotersCountedAsBefore = "voters-counted-as-before", had: "openraft 0.10 (openraft 1802), in a different form",
        breaks: "metadata counts as committed although no majority of the current voters has it";
    /// The controller elects any available replica as leader, in sync or not.
    ElectOutOfSync = "elect-out-of-sync", had: "Kafka before 0.11, where unclean leader election was the default",
        breaks: "records that only the in-sync replicas had are lost";
    /// The controller keeps a fenced broker as leader if no other in-sync replica is available.
    ElectFenced = "elect-fenced", had: "Kafka 4.1 (KAFKA-19522)",
        breaks: "the partition's leader is a broker that is down, and that resumes its old leader epoch when it \
            returns";
    /// The controller changes the leader of a partition without raising the leader epoch.
    LeaderWithoutNewEpoch = "leader-without-new-epoch", had: "prevented by leader epochs (KIP-101)",
        breaks: "two brokers lead in the same leader epoch";
    /// The controller never fences a broker that stops sending heartbeats.
    NeverFence = "never-fence", had: "implementations that do not enforce the session timeout",
        breaks: "partitions wait for a leader that is gone";
    /// The controller adds a replica to the in-sync set without checking that its broker has not registered again since
    /// it fetched.
    BrokerEpochUnchecked = "broker-epoch-unchecked", had: "Kafka before 3.5 (KIP-903, KAFKA-14139)",
        breaks: "a broker that lost records in a restart counts as in sync";
    /// The controller accepts an AlterPartition request that is based on an older partition epoch.
    StaleAlterPartition = "stale-alter-partition", had: "prevented by the partition epoch (KIP-497, KAFKA-15353)",
        breaks: "the controller counts replicas as in sync that the leader does not wait for";
    /// The controller leaves leaders and in-sync sets unchanged when a restarted broker registers.
    RestartKeepsLeadership = "restart-keeps-leadership",
        had: "Kafka without the detection of unclean shutdowns (KIP-966, KAFKA-18106)",
        breaks: "a broker that lost the end of its log still leads in the leader epoch in which it wrote those records";
    /// A restarted broker leads partitions according to metadata that is older than its new registration.
    ResumeOldEpoch = "resume-old-epoch",
        had: "prevented by waiting for the metadata that contains the new registration",
        breaks: "it writes different records at the same offsets and in the same leader epoch as those that it lost";
    /// Recovery accepts the end of a log without verifying the checksums of its batches, and so do reads.
    RecoveryTrustsTornTail = "recovery-trusts-torn-tail",
        had: "Kafka, where a log could have the marker of a clean shutdown by mistake (KAFKA-15375)",
        breaks: "a torn batch is sent to clients, or can never be read";
    /// A broker does not sync the directory when it syncs a log, nor at startup before it relies on the files that it
    /// finds.
    UnsyncedDirectory = "unsynced-directory", had: "LevelDB, SQLite, Git and others (Pillai et al., OSDI 2014)",
        breaks: "a power loss removes new files, and with them synced records or a vote that was already granted";
    /// A starting broker does not delete the marker of a clean shutdown, so it trusts it again after a crash.
    StaleCleanShutdown = "stale-clean-shutdown",
        had: "Kafka in KRaft mode, in effect, which wrote the marker by mistake (KAFKA-15375)",
        breaks: "a power loss after that crash removes files that the broker relied on, and with them a granted \
            vote or records";
    /// The high watermark follows the fastest follower instead of the slowest in-sync replica.
    HighWatermarkFromFastest = "high-watermark-from-fastest",
        had: "implementations that take a maximum instead of a minimum",
        breaks: "records count as committed although an in-sync replica lacks them";
    /// A leader checks min.insync.replicas only when a batch arrives, and later commits it with fewer replicas in sync.
    CommitBelowMinimum = "commit-below-minimum",
        had: "Kafka before KIP-966, which calls this the last replica standing",
        breaks: "acknowledged records depend on a single replica";
    /// A leader stops waiting for a lagging replica when it proposes a smaller ISR, before the controller agrees.
    OptimisticShrink = "optimistic-shrink", had: "prevented by the maximal in-sync set (KIP-497)",
        breaks: "a record is committed without a replica that may still be elected";
    /// A follower rejoins the in-sync set before it has reached the offset at which the leader's epoch began.
    IsrJoinTooEarly = "isr-join-too-early", had: "Kafka before 1.1.1 (KAFKA-7128)",
        breaks: "an in-sync replica lacks committed records, and may be elected";
    /// A leader that gets no response to AlterPartition assumes a refusal, although the controller may have accepted
    /// it.
    ForgottenProposal = "forgotten-proposal",
        had: "prevented by treating the outcome as unknown until the controller confirms it",
        breaks: "the controller counts replicas as in sync that the leader does not wait for";
    /// A leader serves consumers up to its log end offset instead of the high watermark.
    ServeUncommitted = "serve-uncommitted", had: "Redpanda, for acks=1 (redpanda 14794)",
        breaks: "a consumer reads records that are lost in the next election";
    /// A follower serves consumers up to its log end offset instead of the high watermark.
    FollowerServesUncommitted = "follower-serves-uncommitted",
        had: "prevented by what KIP-392 added to Fetch before followers could serve consumers",
        breaks: "a consumer reads records that the next leader never had";
    /// A leader appends each batch a second time, as if a retry were a new request.
    AppendTwice = "append-twice", had: "every log without idempotent producers",
        breaks: "each record is in the log twice";
    /// A leader returns an offset to the producer that is one too high.
    AckWrongOffset = "ack-wrong-offset", had: "implementations with an off-by-one error",
        breaks: "clients do not find their records at the offsets that they were given";
    /// A leader changes a byte of a record before it appends the batch, and adjusts the checksum to match.
    AlterRecord = "alter-record", had: "machines where a bit flips in memory",
        breaks: "a consumer reads a value that no producer sent";
    /// A leader processes the second of two requests on one connection before the first.
    ReorderAppends = "reorder-appends", had: "producers with several requests in flight and no idempotence",
        breaks: "the records of a producer are in the wrong order";
    /// A broker takes a log directory offline after a disk failure without telling the controller.
    OfflineDirectoryKeepsLeading = "offline-directory-keeps-leading",
        had: "early versions of Kafka in KRaft mode, which supported only one log directory per broker for that \
            reason (KIP-858)",
        breaks: "partitions in that directory keep a leader that cannot serve them, for as long as the broker runs";
    /// A broker with a single log directory gives it no id, so the controller cannot tell it from an empty replacement.
    OnlyDirectoryWithoutId = "only-directory-without-id",
        had: "every Kafka version before directories had ids (KIP-858)",
        breaks: "a broker whose disk is not mounted leads with an empty log, and the other replicas truncate \
            theirs to match";
    /// The controller accepts the registration of a second process with the node id of a running broker.
    DuplicateIdAccepted = "duplicate-id-accepted", had: "prevented in Kafka by DUPLICATE_BROKER_REGISTRATION (KIP-631)",
        breaks: "the two processes take the registration from each other, and their partitions keep losing their \
            leader";
    /// The controller still counts replicas as in sync after their log directory was restored from an older snapshot.
    RolledBackDiskLeads = "rolled-back-disk-leads",
        had: "prevented by detecting a rolled-back directory when the broker registers",
        breaks: "a replica that lacks committed records leads, and the other replicas truncate theirs to match";
    /// A restarted leader makes a follower truncate although the follower's log only extends its own.
    NoHandoverToLongerLog = "no-handover-to-longer-log",
        had: "prevented by handing leadership to the follower with the longer log",
        breaks: "a disk that is restored from a snapshot of a running broker erases committed records on the \
            other replicas";
    /// A follower truncates records that it knew to be committed without saving a copy.
    CommittedTailNotSetAside = "committed-tail-not-set-aside",
        had: "prevented by setting committed records aside before a truncation",
        breaks: "the last copy of acknowledged records is destroyed";
    /// After a crash, a follower takes the records above its checkpointed high watermark for uncommitted, although its
    /// leader restarted too.
    StaleCheckpointTrusted = "stale-checkpoint-trusted",
        had: "prevented by also setting aside the records above the checkpoint",
        breaks: "a disk that is restored from a snapshot of a running broker erases the last seconds of \
            acknowledged records";
    /// A broker treats a damaged log as a disk failure and takes the whole log directory offline.
    DamageStopsNode = "damage-stops-node",
        had: "Kafka, which takes the log directory offline if it cannot read an old segment",
        breaks: "one corrupt byte stops the node, and stops it again after each restart";
    /// A leader whose disk is full stays leader and rejects every record.
    FullDiskKeepsLeading = "full-disk-keeps-leading", had: "prevented by handing leadership to another in-sync replica",
        breaks: "a partition accepts no records, although other replicas have free space";
    /// A broker whose writes failed for lack of space accepts records again as soon as the disk reports free space.
    FreeSpaceTrusted = "free-space-trusted",
        had: "implementations that rely on the reported free space, which can ignore quotas",
        breaks: "under a disk quota retention frees nothing, and a leader that cannot write stays leader";
    /// The controller still counts a replica as in sync after the disk that held its log was replaced.
    ReplacedDiskStaysInSync = "replaced-disk-stays-in-sync",
        had: "prevented by the directory ids that KIP-858 keeps in the metadata",
        breaks: "a replica with an empty log leads, and the other replicas truncate theirs to match";
    /// A voter that loses contact with the quorum leader never starts an election.
    NeverElect = "never-elect", had: "implementations that do not restart the election timer",
        breaks: "after the active controller fails, there is none";
    /// A voter whose leader restarted and no longer leads waits for an election timeout instead of starting an election
    /// at once.
    WaitForTheDeposed = "wait-for-the-deposed",
        had: "Kafka, which waits for its fetch timeout after the leader's connections were closed",
        breaks: "a controller that is killed and restarted at once blocks writes for longer than one that stays down";
    /// A log sync that a follower's fetcher started is dropped when the fetcher ends, and the partition waits for it
    /// forever.
    AbandonedSync = "abandoned-sync", had: "async code that is cancelled while other tasks wait for its result",
        breaks: "the replica never syncs again, and no record is committed";
    /// A time index stores the timestamp of the last batch instead of the largest timestamp so far.
    TimeIndexOfLastBatch = "time-index-of-last-batch",
        had: "implementations that assume that all producers share one clock",
        breaks: "a lookup by timestamp skips records";
    /// The leader epoch checkpoint is not updated when the log gets new epochs, and a starting broker trusts it.
    StaleEpochCheckpoint = "stale-epoch-checkpoint", had: "Kafka before 3.8 (KAFKA-16541), which did not sync it",
        breaks: "after a restart, the broker does not know in which leader epoch a record was written";
    /// Retention deletes segments by age and size even if they are above the high watermark.
    RetentionPastHighWatermark = "retention-past-high-watermark",
        had: "prevented in Kafka, where retention stops at the high watermark",
        breaks: "records are deleted before they are committed, and before consumers can read them";
    /// A broker announces a new log start offset and deletes the segments below it without saving that offset to disk.
    LogStartUnsynced = "log-start-unsynced",
        had: "Kafka, which writes its checkpoint of log start offsets once a minute",
        breaks: "after a restart, deleted records reappear, or the broker misses their segments";
    /// Compaction processes every full segment, even if its records are not committed yet.
    CompactUncommitted = "compact-uncommitted",
        had: "Kafka before its log cleaner stopped at the last stable offset (KAFKA-4900, KIP-98)",
        breaks: "a committed value is removed because of a newer one that the next leader never had";
    /// Compaction removes a tombstone the first time that it processes it.
    TombstoneDroppedEarly = "tombstone-dropped-early",
        had: "Kafka before 3.1, which relied on the modification times of segment files (KIP-534, KAFKA-8522)",
        breaks: "a consumer that read the old value never learns that the key was deleted";
    /// A compacted segment file replaces the original before it is synced.
    SwapUnsynced = "swap-unsynced",
        had: "applications that rename a file before they sync it (Pillai et al., OSDI 2014)",
        breaks: "a power loss destroys records that were committed long ago";
    /// A broker sends consumers the empty batches that compaction leaves in place of removed records.
    EmptyBatchesServed = "empty-batches-served",
        had: "kafka-go fails on the empty batches that Kafka keeps for its producer state (kafka-go 874)",
        breaks: "clients report that a record is too large, or fetch the same offset forever";
    /// A broker opens an existing partition directory by its name without checking the topic id.
    StaleDirectory = "stale-directory", had: "Kafka before topic ids (KIP-516)",
        breaks: "a topic that is deleted and created again starts with the old topic's records";
    /// A restarted broker does not restore the producer state of its logs.
    ForgetProducersOnRestart = "forget-producers-on-restart",
        had: "every broker that keeps producer state only in memory (Redpanda 3039, in part)",
        breaks: "a retried batch is written twice";
    /// A follower keeps no producer state for the batches that it replicates.
    FollowersIgnoreProducers = "followers-ignore-producers",
        had: "Redpanda, which served requests before its producer state had caught up (redpanda 22993)",
        breaks: "after an election, a retried batch is written twice";
    /// A truncation of the log leaves the producer state unchanged.
    ProducersSurviveTruncation = "producers-survive-truncation",
        had: "logs whose producer snapshots do not match them (KAFKA-12520)",
        breaks: "a retry of a truncated batch is taken for a duplicate, so the batch is acknowledged and lost";
    /// A leader acknowledges a retried batch at once, even if the original is not committed yet.
    RepeatedBatchAckedAtOnce = "repeated-batch-acked-at-once",
        had: "implementations that treat every duplicate as a success",
        breaks: "an acknowledged record is lost if its leader fails";
    /// A leader accepts a batch even if it leaves a gap in the producer's sequence numbers.
    GapInSequences = "gap-in-sequences",
        had: "Redpanda, which accepted sequence number n+1 after n had failed (redpanda 16706)",
        breaks: "the records of a producer are in the wrong order";
    /// A leader that knows a producer only by a transaction marker reports its next batch as out of order.
    MarkerRestartsSequence = "marker-restarts-sequence", had: "Kafka since 2.5",
        breaks: "a producer gets an out-of-order sequence error, although all its batches were acknowledged";
    /// A leader does not recognize a retried batch and rejects it as out of order.
    NoRepeatedBatches = "no-repeated-batches", had: "Redpanda 21.10 (redpanda 3039)",
        breaks: "the producer starts a new producer epoch and writes the batch twice";
    /// A metadata snapshot includes records that are not committed yet.
    SnapshotUncommitted = "snapshot-uncommitted",
        had: "prevented by KIP-630, which requires a snapshot to end at or below the high watermark",
        breaks: "uncommitted metadata replaces part of the log and can no longer be truncated";
    /// A metadata snapshot gets its final name before its contents are synced.
    SnapshotUnsynced = "snapshot-unsynced",
        had: "applications that rename a file before they sync it (Pillai et al., OSDI 2014)",
        breaks: "a power loss destroys the snapshot after the log that it replaces was deleted";
    /// The start of the metadata log is deleted before the snapshot that replaces it is stored.
    LogCutBeforeSnapshot = "log-cut-before-snapshot", had: "Kafka before 3.3 (KAFKA-14238), through retention",
        breaks: "a controller that crashes in between loses its metadata";
    /// A node that installs a metadata snapshot from the leader keeps its own records beyond the snapshot's end.
    InstallKeepsTail = "install-keeps-tail",
        had: "Raft without step 7 of InstallSnapshot (Ongaro and Ousterhout, figure 13)",
        breaks: "a deposed leader applies metadata that was never committed";
    /// A replication throttle also limits in-sync replicas.
    ThrottleInSync = "throttle-in-sync",
        had: "prevented by KIP-73, which exempts in-sync replicas because producers wait for them",
        breaks: "a reassignment that was throttled to protect producers slows down the replicas that they wait for";
    /// A broker reads every request at once, however much memory other requests hold.
    RequestsIgnoreBudget = "requests-ignore-budget", had: "Kafka, unless queued.max.request.bytes is set (KIP-72)",
        breaks: "many producers that send large batches at the same time exhaust the broker's memory";
    /// A broker reads all records of a fetch response into memory, however much memory is in use.
    FetchesIgnoreBudget = "fetches-ignore-budget", had: "prevented by charging fetch responses to the memory budget",
        breaks: "slow consumers each hold a whole response and exhaust the broker's memory";
    /// A metadata snapshot omits which producer ids are already allocated.
    SnapshotForgetsProducerIds = "snapshot-forgets-producer-ids",
        had: "snapshots that omit one type of record (KAFKA-13968 and similar bugs)",
        breaks: "two nodes have different metadata, and two producers get the same id";
    /// The controller writes metadata that needs the newest metadata.version, even if the cluster is at an older one.
    NewerRecordsBelowLevel = "newer-records-below-level", had: "prevented by checks of metadata.version (KIP-778)",
        breaks: "a node of the previous release misreads the metadata, or stops";
    /// The controller raises metadata.version without checking that every node supports the new version.
    LevelRaisedTooEarly = "level-raised-too-early",
        had: "Kafka before KIP-584, where operators had to check this themselves for inter.broker.protocol.version",
        breaks: "a node of the previous release can no longer read the metadata";
    /// A new group coordinator serves requests without loading its log.
    CoordinatorBeginsEmpty = "coordinator-begins-empty",
        had: "Bufstream, which sometimes returned offset zero to a group (Jepsen, 2024)",
        breaks: "a group loses its committed offsets and starts over";
    /// A coordinator derives a member id from the whole client id, however long that is.
    MemberIdUnbounded = "member-id-unbounded", had: "prevented by truncating the client id",
        breaks: "the member id does not fit the group's record, and the broker aborts";
    /// A coordinator accepts offsets for the empty group id, but cannot delete or expire that group.
    NamelessGroupNeverEnds = "nameless-group-never-ends",
        had: "prevented by deleting and expiring that group like any other",
        breaks: "the broker aborts when the group is deleted, or at every start once its offsets expire";
    /// The coordinator of a classic group does not raise the generation id in a rebalance.
    GenerationStays = "generation-stays", had: "prevented by generation ids",
        breaks: "a member of an earlier generation is taken for a current one";
    /// A coordinator responds to SyncGroup with the previous generation's assignment before the group's leader has sent
    /// the new one.
    PartToldTooEarly = "part-told-too-early", had: "prevented by SyncGroup, which waits for the group's leader",
        breaks: "two members read the same partition";
    /// A coordinator takes the assignments from a generation's first SyncGroup request, even if it is not from the
    /// group's leader.
    AnybodyAssigns = "anybody-assigns", had: "prevented by SyncGroup, which waits for the group's leader",
        breaks: "the group is stable, but its members have no partitions to read";
    /// A coordinator never removes a member that stops sending heartbeats.
    SilentMemberStays = "silent-member-stays", had: "implementations that do not enforce the session timeout",
        breaks: "the partitions of a dead member are not read";
    /// A consumer group's coordinator assigns a partition to its next owner before the previous owner has revoked it.
    GivenBeforeGivenUp = "given-before-given-up", had: "krabka (krabka 521)",
        breaks: "two members read the same partition";
    /// A member that leaves a consumer group still counts as the owner of its partitions.
    DepartedKeepsPartitions = "departed-keeps-partitions",
        had: "implementations that do not remove departed members from the table of owners",
        breaks: "the other members wait forever for these partitions";
    /// The assignor of a consumer group omits the last partition of each topic.
    LastPartitionUnassigned = "last-partition-unassigned", had: "implementations with an off-by-one error",
        breaks: "no member reads that partition";
    /// A coordinator responds to a request before the resulting records are committed.
    DecisionToldEarly = "decision-told-early",
        had: "prevented by the purgatory of Kafka's coordinator, which holds such responses back",
        breaks: "a committed offset is lost if the coordinator fails";
    /// A coordinator keeps committed offsets only in memory and does not write them to its log.
    CommitNotWritten = "commit-not-written", had: "implementations that rely on a cache as if it were a log",
        breaks: "the next coordinator sends the group back to older offsets";
    /// A new coordinator loads its log only up to its own high watermark, although later records may be committed.
    LoadedToHighWatermark = "loaded-to-high-watermark",
        had: "implementations that assume that a new leader's high watermark covers all committed records",
        breaks: "the latest committed offsets are missing until another coordinator loads them";
    /// A coordinator accepts offset commits without checking the member id and the generation.
    ZombieCommits = "zombie-commits", had: "Kafka before 0.9, where offset commits had no generation",
        breaks: "a former member that resumes after a long pause moves the group's offsets back";
    /// A coordinator takes a consumer group member's next heartbeat as proof that it has revoked partitions, even if it
    /// has not.
    GivenUpUnasked = "given-up-unasked", had: "Kafka (KAFKA-19974), which reached the same state in another way",
        breaks: "two members read the same partition";
    /// A coordinator keeps the epoch of a consumer group only in memory and does not write it to its log.
    GroupEpochNotWritten = "group-epoch-not-written",
        had: "prevented by KIP-848, which keeps group epochs in the coordinator's log",
        breaks: "the next coordinator reuses epochs and takes members with an outdated epoch for current ones";
    /// The coordinator of a consumer group does not notice when a topic gets more partitions.
    GrownTopicUnnoticed = "grown-topic-unnoticed",
        had: "implementations that assign partitions only when members join or leave",
        breaks: "no member reads the new partitions";
    /// A coordinator does not extend a member's session when it receives a heartbeat.
    HeartbeatUnheard = "heartbeat-unheard", had: "implementations that set the session deadline only once",
        breaks: "live members are removed from a healthy group again and again";
    /// A leader adds a record to its producer's open transaction without comparing the epochs.
    NextTransactionJoins = "next-transaction-joins", had: "Kafka 4.0, in a different form (KAFKA-18575)",
        breaks: "the first records of a transaction are committed or aborted with the previous transaction";
    /// A leader accepts a transaction marker that has the same producer epoch as the open transaction.
    LateMarkerAccepted = "late-marker-accepted", had: "Kafka before 4.2 (KIP-1228)",
        breaks: "a delayed marker commits or aborts the next transaction in one partition";
    /// A leader accepts the first record of a transaction without verifying the transaction with its coordinator.
    UnverifiedTransaction = "unverified-transaction", had: "Kafka before 3.6 (KIP-890, KAFKA-14402)",
        breaks: "the transaction hangs in this partition, and read_committed consumers wait forever";
    /// A coordinator writes transaction markers before its decision is committed.
    MarkersBeforeDecision = "markers-before-decision", had: "two-phase commit without its first phase",
        breaks: "the next coordinator decides differently, and the transaction is only partly committed";
    /// A leader serves read_committed consumers up to the high watermark instead of the last stable offset.
    UndecidedServed = "undecided-served", had: "implementations that ignore the isolation level",
        breaks: "consumers read records that are aborted later";
    /// A leader does not list the aborted transactions in its fetch responses.
    AbortedUnlisted = "aborted-unlisted", had: "Redpanda before 23.1 in some cases; Tansu",
        breaks: "read_committed consumers read aborted records";
    /// A leader lists only the aborted transactions that start at or after the fetch offset.
    AbortedListedByBeginning = "aborted-listed-by-beginning",
        had: "implementations that search aborted transactions by their first offset",
        breaks: "a consumer that starts in the middle of an aborted transaction reads the rest of it";
    /// A group coordinator treats the offsets of a transaction as committed before the transaction commits.
    StagedOffsetsCount = "staged-offsets-count", had: "implementations that treat TxnOffsetCommit as OffsetCommit",
        breaks: "after an abort, the group skips records whose output was discarded";
    /// A group coordinator commits the offsets of an aborted transaction.
    AbortedOffsetsCount = "aborted-offsets-count",
        had: "implementations that treat an abort marker like a commit marker",
        breaks: "the group skips records whose output was discarded";
    /// A new group coordinator does not load the offsets of transactions that are still open.
    StagedOffsetsForgotten = "staged-offsets-forgotten", had: "Redpanda, in a different form (CORE-16998)",
        breaks: "the transaction is committed without its offsets, and records are processed twice";
    /// A group coordinator returns the old offset while a transaction that changes it is still open.
    UnstableOffsetsTold = "unstable-offsets-told", had: "Kafka before 2.5 (KIP-447)",
        breaks: "the next member processes the records of the open transaction again";
    /// A coordinator does not change the epoch when another producer starts with the same transactional id.
    ProducerNotFenced = "producer-not-fenced",
        had: "implementations of InitProducerId that only look up the producer id",
        breaks: "a zombie producer writes into its successor's transaction";
    /// A coordinator leaves the open transaction of a transactional id to the next producer, instead of aborting it.
    OpenTransactionInherited = "open-transaction-inherited",
        had: "prevented by InitProducerId, which aborts the open transaction",
        breaks: "records of the dead producer are committed with those of its successor, which wrote them again";
    /// A new coordinator does not finish the transactions that the previous one had decided.
    DecisionNotFinished = "decision-not-finished", had: "implementations that keep pending markers only in memory",
        breaks: "some partitions never get their marker, and read_committed consumers wait forever";
    /// A coordinator does not abort transactions that exceed their timeout.
    TransactionNeverTimesOut = "transaction-never-times-out", had: "implementations that leave it to the next producer",
        breaks: "if the producer never returns, read_committed consumers wait forever";
    /// A coordinator does not compare the producer epoch of an EndTxn request with that of the transaction.
    LateEndAccepted = "late-end-accepted",
        had: "Kafka's original transaction protocol, in effect (KIP-890); found in Bufstream by Jepsen, 2024 \
            (KAFKA-17754)", breaks: "a delayed request ends the next transaction";
    /// A coordinator tries only once to write a transaction marker.
    MarkerTriedOnce = "marker-tried-once", had: "implementations that do not retry WriteTxnMarkers",
        breaks: "a partition whose leader was down never gets its marker";
    /// A producer's epoch stays the same from one transaction to the next.
    EpochStays = "epoch-stays", had: "Kafka before 4.0 (KIP-890)",
        breaks: "a delayed record or request becomes part of the next transaction";
    /// A coordinator returns committed offsets without confirming that it is still the leader.
    OffsetsToldByZombie = "offsets-told-by-zombie", had: "Kafka, which responds from its cache",
        breaks: "a member gets stale offsets from a coordinator that was paused, and processes records again";
    /// The controller acknowledges a topic deletion but does not delete the topic.
    TopicDeletionAnsweredOnly = "topic-deletion-answered-only",
        had: "handlers that respond before they act, and then fail", breaks: "the topic and its records stay";
    /// The controller acknowledges CreatePartitions but adds no partitions.
    GrowthAnsweredOnly = "growth-answered-only", had: "handlers that respond before they act, and then fail",
        breaks: "clients wait for partitions that are never created";
    /// The controller acknowledges a config change but keeps the old values.
    SettingsAnsweredOnly = "settings-answered-only", had: "handlers that respond before they act, and then fail",
        breaks: "disks fill up, or records are deleted that should stay";
    /// The controller acknowledges a preferred leader election but elects no leaders.
    ElectionAnsweredOnly = "election-answered-only", had: "handlers that respond before they act, and then fail",
        breaks: "leadership stays unbalanced";
    /// The controller never moves leadership back to the preferred leaders automatically.
    LeadersNeverGivenBack = "leaders-never-given-back", had: "Kafka, where auto.leader.rebalance.enable is false",
        breaks: "after a few restarts, one broker leads nearly everything";
    /// The controller acknowledges a change of metadata.version but keeps the old version.
    LevelAnsweredOnly = "level-answered-only", had: "handlers that respond before they act, and then fail",
        breaks: "new features stay off, or a downgrade is unsafe";
    /// The controller acknowledges a reassignment but moves no partitions.
    MoveAnsweredOnly = "move-answered-only", had: "handlers that respond before they act, and then fail",
        breaks: "a broker that is being decommissioned still holds data";
    /// The controller reassigns only half of the partitions in a request.
    HalfOfAMove = "half-of-a-move", had: "loops that exit early",
        breaks: "a broker that is being decommissioned still holds data";
    /// The controller acknowledges the cancellation of a reassignment but continues it.
    CancelAnsweredOnly = "cancel-answered-only", had: "handlers that respond before they act, and then fail",
        breaks: "replicas end up on brokers that should not have them";
    /// A node follows a metadata leader that lacks what the node knows to be committed.
    ForeignMetadataAccepted = "foreign-metadata-accepted",
        had: "Raft implementations that trust every leader with the right cluster id",
        breaks: "two voters with empty disks erase the survivor's topics";
    /// A node whose metadata directory is empty starts a new cluster, although its other directories have partitions.
    StartsWithoutMetadata = "starts-without-metadata", had: "servers that format an empty directory by themselves",
        breaks: "one unmounted disk erases the partitions on the other";
    /// A broker deletes every partition that is not in its metadata, even if that metadata is stale or was reset.
    DeletedWithoutProof = "deleted-without-proof", had: "Kafka, which deletes stray partitions when it starts",
        breaks: "the only copy of a topic is deleted after the metadata was lost";
    /// After a restore, the controller allocates producer ids from where the backup ends.
    RestoreReusesProducerIds = "restore-reuses-producer-ids", had: "counters that are restored with the data",
        breaks: "new records are acknowledged, and dropped as duplicates";
    /// After a restore, leader epochs continue from where the backup ends.
    RestoreKeepsEpochs = "restore-keeps-epochs", had: "counters that are restored with the data",
        breaks: "clients that kept running ignore the restored cluster";
    /// A voter that was added stops sending its directory id once it is listed in controller.quorum.voters.
    ListedVoterLosesIdentity = "listed-voter-loses-identity",
        had: "implementations with both static and dynamic voters", breaks: "a rolling restart loses the quorum";
    /// A voter that was added and got a new disk stays an observer.
    ReplacedVoterStaysOut = "replaced-voter-stays-out",
        had: "Kafka, where the operator must remove and add the voter (KIP-853)",
        breaks: "the next failure loses the quorum";
    /// Nodes look for a voter only at its address in the metadata log.
    VotersOnlyAtOldAddresses = "voters-only-at-old-addresses",
        had: "implementations that keep addresses in the replicated log",
        breaks: "no controller is elected after all addresses change";
    /// A node with a damaged metadata log stops, although other voters have the log.
    DamagedMetadataStopsNode = "damaged-metadata-stops-node", had: "Kafka, where the operator must delete the log",
        breaks: "one flipped bit takes a node down";
    /// A broker does not delete the files of a replica that it no longer hosts.
    RemovedLogsStay = "removed-logs-stay", had: "implementations that remove a replica from memory but not from disk",
        breaks: "disks fill up";
    /// A broker does not notice that a topic was deleted, and keeps its replicas.
    DeletedTopicsStay = "deleted-topics-stay",
        had: "implementations that learn of a deletion by a message alone, which a broker can miss",
        breaks: "disks fill up";
    /// A broker never deletes records because of the size of a log.
    RetentionBySizeAsleep = "retention-by-size-asleep", had: "a background task that has died", breaks: "disks fill up";
    /// A broker never deletes records because of their age.
    RetentionByAgeAsleep = "retention-by-age-asleep", had: "a background task that has died",
        breaks: "disks fill up, and records are kept for longer than allowed";
    /// A broker applies a topic's new log settings only when it restarts.
    LogSettingsWaitForRestart = "log-settings-wait-for-restart", had: "many servers, by design",
        breaks: "disks fill up, or records are deleted that should stay";
    /// Compaction keeps every transaction marker.
    MarkersNeverRemoved = "markers-never-removed", had: "an earlier release of this broker",
        breaks: "a compacted log grows with every transaction, and its coordinator loads ever more slowly";
    /// Compaction removes a transaction marker although a replica is out of sync.
    MarkerRemovedBeforeReplicated = "marker-removed-before-replicated",
        had: "Kafka, whose cleaner waits only for delete.retention.ms",
        breaks: "a replica that was down for longer never learns that a transaction was aborted, and serves its \
            records";
    /// The log cleaner picks the dirtiest log again and again, although an open transaction keeps it from compacting
    /// that log.
    TransactionStopsCleaner = "transaction-stops-cleaner", had: "an earlier release of this broker",
        breaks: "no log of the broker is compacted while one transaction is open";
    /// The log cleaner never runs.
    CompactionAsleep = "compaction-asleep",
        had: "Kafka, where an error stopped the log cleaner thread (KAFKA-3894 and others)",
        breaks: "disks fill up, and a restart reads everything";
    /// A broker keeps applying a replication throttle after it was removed.
    ThrottleNeverLifted = "throttle-never-lifted", had: "operators who forget --verify after a reassignment",
        breaks: "replicas take hours to get back in sync";
    /// A leader acknowledges DeleteRecords but deletes nothing.
    DeletionAnsweredOnly = "deletion-answered-only", had: "handlers that respond before they act, and then fail",
        breaks: "records that must be erased can still be read";
    /// Followers do not delete the records that DeleteRecords removed on their leader.
    DeletionOnLeaderAlone = "deletion-on-leader-alone", had: "implementations without a replicated log start offset",
        breaks: "deleted records come back when another replica leads";
    /// The controller acknowledges a change of the voters but does not apply it.
    VoterChangeAnsweredOnly = "voter-change-answered-only", had: "handlers that respond before they act, and then fail",
        breaks: "a node that is then shut down still counts towards the majority";
    /// The controller acknowledges UnregisterBroker but keeps the registration.
    UnregisterAnsweredOnly = "unregister-answered-only", had: "handlers that respond before they act, and then fail",
        breaks: "the broker is listed forever, and new partitions may be placed on it";
    /// The controller acknowledges an unclean leader election but elects no leaders.
    UncleanElectionAnsweredOnly = "unclean-election-answered-only",
        had: "handlers that respond before they act, and then fail",
        breaks: "partitions stay offline although an operator accepted the data loss";
    /// A leader never proposes adding a replica back to the in-sync set.
    InSyncNeverGrows = "in-sync-never-grows",
        had: "Kafka, where a leader missed the moment to expand the set (KAFKA-9672 and others)",
        breaks: "after a few restarts, each partition has only one in-sync replica";
    /// The controller never completes a reassignment, so the old replicas are not removed.
    MoveNeverEnds = "move-never-ends", had: "Kafka before 2.4, when the controller failed during a reassignment",
        breaks: "a broker that is being decommissioned still holds data";
    /// The controller places new replicas only on brokers that are up.
    DownBrokerGetsNoReplicas = "down-broker-gets-no-replicas", had: "Kafka with ZooKeeper",
        breaks: "while one of three brokers is down, no topic can be created, and the first group cannot start";
    /// The controller never adds replicas to the internal topics.
    InternalTopicsNeverGrow = "internal-topics-never-grow", had: "Kafka, by design",
        breaks: "in a cluster that has grown, the failure of its first broker stops every group";
    /// A coordinator reads a damaged log again and again, although no other replica can restore it.
    DamageBlocksCoordinator = "damage-blocks-coordinator",
        had: "prevented by skipping damaged records that no replica can restore",
        breaks: "one corrupt byte in an old record stops groups or transactions permanently";
    /// A leader ignores the topic's compression.type.
    CompressionSettingIgnored = "compression-setting-ignored", had: "implementations that store batches as they arrive",
        breaks: "logs take more space than planned";
    /// A follower never fetches a partition again after an error.
    FailedFetchNeverRetried = "failed-fetch-never-retried",
        had: "Kafka, which marks a partition as failed after an unexpected error (KIP-461)",
        breaks: "the replica stays behind until its broker restarts";
    /// Followers pause their fetching whenever the metadata changes.
    MetadataChangeStopsFetching = "metadata-change-stops-fetching",
        had: "implementations that restart every fetcher when anything changes",
        breaks: "creating a topic delays every producer of the cluster";
    /// A broker renames the directory of a replica that it no longer hosts, but never deletes it.
    RenamedLogsStay = "renamed-logs-stay", had: "a background task that has died", breaks: "disks fill up";
    /// Retention advances the log start offset but does not delete the segments below it.
    FilesBelowStartStay = "files-below-start-stay", had: "a background task that has died", breaks: "disks fill up";
    /// The journal reuses a file when only one of the segments with entries in it is synced.
    JournalReusedEarly = "journal-reused-early", had: "BookKeeper (bookkeeper#3329)",
        breaks: "a power loss removes acknowledged records of the other partitions";
    /// A start applies journal entries to a segment that has replaced the one they were written for.
    StaleJournalEntries = "stale-journal-entries", had: "RocksDB, with recycled log files (rocksdb#12591)",
        breaks: "truncated records come back, or a compacted segment is overwritten";
    /// Records that were appended while the journal was being synced count as durable.
    JournalCountsLateAppends = "journal-counts-late-appends", had: "RocksDB, fixed in 7.7",
        breaks: "acknowledged records are in no frame, and a power loss removes them";
    /// A start removes the journal before the segments that it replayed are synced.
    JournalDroppedEarly = "journal-dropped-early", had: "RocksDB, fixed in 7.3",
        breaks: "a second power loss during the start removes acknowledged records";
    /// A failed sync of the journal counts as a successful one.
    JournalSyncErrorIgnored = "journal-sync-error-ignored",
        had: "PostgreSQL until 2018, which retried the sync and believed it",
        breaks: "a power loss removes acknowledged records";
    /// The journal is used before the names of its files are synced.
    JournalNameUnsynced = "journal-name-unsynced", had: "LevelDB, SQLite, Git and others (Pillai et al., OSDI 2014)",
        breaks: "a power loss removes the whole journal";
    /// A segment gets journal entries before its marker is synced.
    JournalMarkerUnsynced = "journal-marker-unsynced",
        had: "raft-engine, whose records could precede their file's header (raft-engine#219)",
        breaks: "after a power loss, a start ignores entries with acknowledged records";
    /// PLAIN checks that the user exists, and does not compare the password.
    PlainPasswordUnchecked = "plain-password-unchecked", had: "Tansu (nisshi#695)",
        breaks: "anyone who knows a user name logs in";
    /// A SCRAM exchange that has ended counts as successful, whatever the client's proof was.
    ScramProofUnchecked = "scram-proof-unchecked", had: "Tansu (nisshi#694)",
        breaks: "anyone who knows a user name logs in";
    /// After a SaslHandshake, a connection that sends another request is served without a login.
    ServedDuringLogin = "served-during-login", had: "prevented by serving only SASL requests until the login has ended",
        breaks: "anyone can read the metadata of the cluster";
    /// A connection is still served after its session has expired.
    ExpiredLoginServed = "expired-login-served",
        had: "Kafka before 3.3, for a token that had just expired (KAFKA-13848)",
        breaks: "a deleted user or an expired token keeps its access";
    /// A connection renews its session with the credentials of another user.
    ReauthenticationAsAnother = "reauthentication-as-another", had: "prevented by comparing the principals (KIP-368)",
        breaks: "any valid user keeps the session of a deleted one alive";
    /// Of the prefixed ACLs that match a name, only those with the longest prefix count.
    PrefixHidesPrefix = "prefix-hides-prefix", had: "Kafka 3.2 and 3.3 (KAFKA-14265)",
        breaks: "a shorter prefix neither allows nor denies";
    /// Prefixed ACLs are looked up among those of topics, whatever the resource is.
    TopicPrefixOpensGroups = "topic-prefix-opens-groups", had: "Redpanda (redpanda#1582)",
        breaks: "an ACL for topics also applies to groups";
    /// The most exact ACL decides, even if a wider one denies.
    ExactAllowBeatsDeny = "exact-allow-beats-deny", had: "prevented by giving every denial priority (KIP-11)",
        breaks: "a denial for a prefix or for all users has exceptions";
    /// A broker that has restarted serves clients before it has caught up with the metadata.
    ServedBeforeAclsLoad = "served-before-acls-load", had: "Kafka 3.2 (KAFKA-13649)",
        breaks: "revoked ACLs and deleted users count again for a moment";
    /// The partitions of a fetch session are authorized only in the request that creates it.
    SessionKeepsAccess = "session-keeps-access", had: "prevented by authorizing every fetch",
        breaks: "a consumer reads on after its ACL was deleted";
    /// A Metadata request for all topics is not filtered by ACLs.
    HiddenTopicsListed = "hidden-topics-listed", had: "prevented by filtering each listing by Describe",
        breaks: "every user sees the names of all topics";
    /// A snapshot of the metadata lacks the ACLs.
    SnapshotForgetsAcls = "snapshot-forgets-acls",
        had: "Kafka 4.2 loses SCRAM users in a similar way when it replays its log",
        breaks: "a node that starts from a snapshot decides differently from the others";
    /// The controller reports ACLs as deleted, and writes no record.
    AclDeletionAnsweredOnly = "acl-deletion-answered-only", had: "a bug of omission",
        breaks: "a revoked ACL goes on allowing";
    /// A client keeps its last quota after that has been removed.
    RemovedQuotaThrottles = "removed-quota-throttles", had: "Kafka before 2.4.1 (KAFKA-9658)",
        breaks: "the client is throttled for ever";
    /// A broker reports a throttle time, and serves the next request at once.
    ThrottleOnlyReported = "throttle-only-reported", had: "prevented by muting the connection (KIP-219)",
        breaks: "a client that ignores the throttle time has no quota";
    /// A leader expects a negative sequence number after the largest one, instead of zero.
    SequenceWrapRefused = "sequence-wrap-refused",
        had: "a limit that a producer reaches only after two billion records",
        breaks: "an idempotent producer fails with OUT_OF_ORDER_SEQUENCE_NUMBER";
    /// Compaction replaces a batch's base timestamp with the delete horizon, without adjusting its records' deltas.
    CompactionShiftsTimestamps = "compaction-shifts-timestamps",
        had: "a risk of the delete horizon's encoding (KIP-534)",
        breaks: "consumers read other timestamps than were written";
    /// A leader that recompresses a batch stamps it with its own clock, although the topic uses CreateTime.
    RecompressionStampsTime = "recompression-stamps-time", had: "a risk of any code that rewrites batches",
        breaks: "consumers read other timestamps than were written";
    /// A reassignment is completed before its new replicas are in sync.
    MoveCompletesEarly = "move-completes-early", had: "prevented by KIP-455, which removes the old replicas last",
        breaks: "a partition has fewer copies than it should, and the next failure loses records";
    /// A broker does not compare the epoch of a consumer's last record with its log.
    DivergenceNotReported = "divergence-not-reported", had: "Kafka before KIP-320",
        breaks: "after an unclean election a consumer skips records without knowing it";
    /// The group coordinator checks a producer's transaction when TxnOffsetCommit arrives, and not again when it
    /// appends the offsets.
    OffsetsCheckedTooEarly = "offsets-checked-too-early", had: "prevented by the verification guard of KIP-890",
        breaks: "offsets that lose the race with their abort marker join the next transaction, or block their group";
    /// A reassignment that lowers the replication factor does not wait for the remaining replicas to be in sync.
    ShrinkCompletesEarly = "shrink-completes-early", had: "prevented by the rule of KAFKA-19975",
        breaks: "complete replicas are removed, and one that lacks records is kept";
    /// A leader confirms a share acknowledgement before the share coordinator has stored it.
    ShareConfirmedEarly = "share-confirmed-early", had: "prevented by responding after WriteShareGroupState (KIP-932)",
        breaks: "the next leader delivers accepted records again";
    /// A released record is delivered again while its delivery count is still being stored.
    ShareRedeliveredEarly = "share-redelivered-early", had: "Kafka before 4.0 (KAFKA-18084)",
        breaks: "the delivery count falls when the leader changes";
    /// A record that is delivered again gets a lock without a timer.
    ShareLockWithoutTimer = "share-lock-without-timer", had: "a result of KAFKA-18084 and KAFKA-19476",
        breaks: "a worker that hangs keeps its records for ever";
    /// A leader confirms the renewal of a lock, and does not extend it.
    ShareRenewalIgnored = "share-renewal-ignored", had: "a bug of omission", breaks: "two workers hold the same record";
    /// A leader does not check which member holds an acknowledged record.
    ShareHolderUnchecked = "share-holder-unchecked", had: "prevented by INVALID_RECORD_STATE (KIP-932)",
        breaks: "a worker whose lock has expired takes a record from its next holder";
    /// The delivery limit applies when a record is released, but not when its lock or session ends.
    ShareLimitUnchecked = "share-limit-unchecked", had: "similar to KAFKA-19476",
        breaks: "a record that crashes its workers is delivered for ever";
    /// A new leader takes the offsets between two stored ranges for finished.
    ShareGapsFinished = "share-gaps-finished", had: "similar to KAFKA-18494",
        breaks: "records that were held when the leader changed are never processed";
    /// The share coordinator does not store the leader epoch of a read.
    ShareReadDoesNotFence = "share-read-does-not-fence", had: "Kafka before 4.0 (KAFKA-17796)",
        breaks: "a deposed leader confirms records that its successor delivers again";
    /// A leader delivers aborted records to a share group with `read_committed`.
    ShareAbortedDelivered = "share-aborted-delivered",
        had: "a risk of KIP-932, where the broker filters and not the consumer",
        breaks: "workers process records of aborted transactions";
    /// The start offset of a share-partition passes every record that no member holds.
    ShareStartPassesReleased = "share-start-passes-released",
        had: "prevented by moving the start offset over finished records only", breaks: "released records are lost";
    /// A leader delivers records before it has stored the start offset that it chose.
    ShareStartNotStored = "share-start-not-stored", had: "Kafka 4.2 stores it with the first acknowledgement",
        breaks: "with `latest`, the next leader skips records";
    /// The share coordinator replaces its state with each write, instead of merging the two.
    ShareLateWriteWins = "share-late-write-wins", had: "a risk of any request that is retried after a timeout",
        breaks: "a delayed write makes accepted records available again";
}
