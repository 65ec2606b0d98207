//! The table of invariants. `docs/invariants.md` is generated from it, and the crate `invariants` has the checks.

/// A row of the table.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct InvariantRow {
    /// The heading under which the reference lists it.
    pub area: &'static str,
    /// Scenario files and JSON identify it by this, so it never changes.
    pub key: &'static str,
    /// What reports call it.
    pub title: &'static str,
    /// What it requires, in Markdown.
    pub meaning: &'static str,
}

macro_rules! invariants {
    ($($area:literal { $($key:literal $(as $title:literal)?: $meaning:literal,)+ })+) => {
        /// The keys of all invariants, as `[expect]` quotes them.
        pub const INVARIANTS: &[&str] = &[$($($key,)+)+];

        /// All invariants, by area.
        pub const INVARIANT_TABLE: &[InvariantRow] =
            &[$($(InvariantRow { area: $area, key: $key, title: [$($title,)? $key][0], meaning: $meaning },)+)+];
    };
}

invariants! {
    "What clients saw" {
        "acknowledged records survive":
            "Every acknowledged record can be read at the end, unless retention, compaction or a request has removed \
             it.",
        "acknowledged offsets are true" as "records are at their acknowledged offsets":
            "A record is read at the offset that its producer was told.",
        "order within a partition":
            "All consumers see the same record at an offset. They read without gaps or repeats, and a producer's \
             records keep their order.",
        "appends keep real-time order":
            "A record that was acknowledged before another was sent has the lower offset.",
        "no invented or altered record":
            "Every record that is read was sent to that partition.",
        "no duplicate when nothing was retried" as "each record is written once":
            "A record is in the log once, unless a producer without idempotence has sent it again.",
        "refused records stay away" as "rejected records are never read":
            "No consumer reads a record whose send has failed for certain.",
        "the end of a log is never stale":
            "A lookup of the end offset covers every record that was acknowledged or read before it.",
        "deleted records stay deleted":
            "After DeleteRecords has succeeded, no read or lookup returns an earlier offset.",
        "transactions are whole" as "transactions are atomic":
            "A `read_committed` consumer gets all records of a committed transaction, and none of another.",
        "each input has one result":
            "A transactional pipeline writes exactly one result for each input that it has committed.",
        "transactions never depend on each other in a circle" as "transactions have no dependency cycle":
            "No transactions read each other's records in a cycle.",
        "committed offsets stay committed":
            "A lookup returns a group's last committed offset, or that of a concurrent commit. Automatic commits \
             count.",
        "a partition has one owner in its group":
            "No generation assigns a partition twice, and a former owner cannot commit for it.",
        "a member goes on where its group had committed" as "a member resumes at its group's committed offset":
            "A member that gets a partition starts at the committed offset.",
        "a group settles, and every partition has an owner":
            "After the faults, a group assigns each partition and stops rebalancing. A healthy member stays in it.",
        "consumers keep up without faults":
            "Without a fault, a consumer that polls gets each committed record soon.",
        "available again within a bound after healing" as "the cluster is available soon after faults end":
            "Without an active fault, each partition accepts writes within `expect.unavailable_at_most`.",
        "keys, headers and timestamps are read as written":
            "They are unchanged, also after compaction and recompression.",
        "a consumer is told when its log diverges":
            "A consumer does not read on past records that a new leader has replaced (KIP-320).",
        "readers get past what compaction took" as "consumers advance past compacted offsets":
            "A fetch returns the next remaining records, or reaches the high watermark.",
        "clients read only what is committed":
            "Each record that a client has read was committed in the brokers' trace.",
        "clients hear only what brokers vouched for" as "responses to clients match the brokers' trace":
            "Each acknowledgement that a client has got is in the brokers' trace.",
    }
    "Responses" {
        "responses agree with the log":
            "Each field of a response to the [edge probe](scenarios.md#traffic) is one that the broker's log allowed \
             during the request, each error code has a cause, and a Fetch that waits ends on time.",
        "coordinators respond as the protocol allows":
            "Each response to the [coordinator probe](scenarios.md#traffic) is one that a model of its group or \
             transaction can give. Sessions, rebalances and transactions end neither early nor late.",
        "listed offsets are true" as "ListOffsets returns correct offsets":
            "ListOffsets returns offsets that a leader's log had during the request.",
        "lookups by time find the first record":
            "A lookup returns the first record with that timestamp or a later one.",
        "repeated refusals have a cause":
            "A coordinator does not keep refusing a client without a cause.",
        "a fatal error has a cause":
            "A client gets an error that ends it only if something in the run explains that.",
        "what waits is answered" as "every waiting request gets a response":
            "Every waiting request gets a response, and their number is bounded.",
    }
    "Replication" {
        "one leader an epoch" as "one leader per epoch":
            "No two nodes lead a partition, or the quorum, in the same epoch.",
        "epochs never fall" as "epochs never decrease":
            "No node returns to an earlier epoch.",
        "an elected leader has every committed record":
            "A new leader's log has all that earlier leaders have committed.",
        "the committed prefix never changes":
            "No leader commits another batch at an offset that is committed.",
        "replicas agree below the high watermark":
            "Replicas have the same committed batches, and one leader writes one batch at an offset.",
        "the high watermark waits for every in-sync replica":
            "It passes only records that all in-sync replicas have.",
        "acks are honest" as "writes are as durable as their acks require":
            "A producer gets an acknowledgement only once its records are as durable as it has requested.",
        "a truncation spares what is committed" as "truncation keeps committed records":
            "A follower removes no committed batch, and a leader does not truncate.",
        "the in-sync set holds whom it should" as "the in-sync set has the right members":
            "A replica joins only when it has caught up, and the controller changes the set only as the protocol \
             allows.",
        "without a fault the in-sync set does not shrink":
            "No follower is removed without a fault, however busy the producers are.",
        "a follower is dropped when its lag is up":
            "A leader drops a follower from the in-sync set neither before `replica.lag.time.max.ms` nor much later.",
        "leaders count what followers have" as "leaders track follower offsets correctly":
            "A leader counts a follower only up to the end of that follower's log.",
        "nothing comes from nowhere" as "every batch comes from a client":
            "Each batch in a log was sent by a client, or written by a coordinator.",
        "a partition with enough intact replicas takes writes":
            "It has a working leader within a bound, also while other nodes are down, isolated or have a full disk.",
        "nothing but a fault holds up commits" as "commits do not stall without a fault":
            "What is written to a partition is committed soon, whatever an administrator does.",
        "one failure stays one failure" as "one failed broker blocks no new partition or group":
            "One dead broker stops neither new partitions nor the groups.",
        "throttles spare those in sync" as "in-sync replicas are not throttled":
            "A replication throttle does not slow a replica that producers wait for (KIP-73).",
        "the cluster converges after healing":
            "After the faults, the healthy nodes have the same metadata and logs, and each partition takes writes.",
    }
    "Storage" {
        "what counts as durable is synced":
            "What a broker reports as durable can be recovered from synced bytes and directory entries alone.",
        "recovery keeps all that was synced":
            "After a power loss a log has all synced records, and after a crash all written ones.",
        "offsets keep their order" as "log start, high watermark and log end are in order":
            "The log start is at most the high watermark, which is at most the log end, and a log has no gap.",
        "indexes equal a scan" as "indexes match their log":
            "After recovery, the indexes of a log agree with its batches.",
        "disks hold what logs say" as "log files have the batches that brokers reported":
            "At the end, the files of each replica have the batches that its broker has reported.",
        "damage stays with its log" as "a corrupt log does not stop its broker":
            "A broker reports damage only after a fault, and keeps running.",
        "no loss is silent" as "a node reports the records that it has lost":
            "A node whose files were damaged reports a log before it uses it without synced records.",
        "acknowledged records are never deleted without an order" as "acknowledged records are deleted only on request":
            "No procedure of an operator removes the last copy of an acknowledged record.",
        "retention takes only what it may" as "retention deletes only eligible records":
            "Retention and DeleteRecords remove only what the settings or the request allow.",
        "retention acts in time":
            "An expired segment leaves every disk soon after the next check.",
        "compaction keeps the last value of each key":
            "Compaction removes only superseded records and expired tombstones.",
        "compaction acts in time":
            "Every log that is dirty enough gets compacted.",
        "segments roll when they are full":
            "A new segment begins at `segment.bytes`, and not much earlier.",
        "batches are compressed as ordered" as "batches use the configured compression.type":
            "Batches that are written after a change of `compression.type` have that codec.",
        "tiered storage keeps its records":
            "Every committed offset from the log start on is on the brokers or in the object store (KIP-405).",
        "tiered storage settles" as "tiered storage finishes its uploads and deletions":
            "Some time after the last fault and the last write, nothing is left to upload or delete.",
    }
    "The metadata quorum" {
        "metadata agrees" as "nodes have the same metadata at the same offset":
            "Nodes that have applied the same offset have the same metadata.",
        "the quorum commits by majority":
            "A record is committed only when a majority of the voters has it.",
        "snapshots stand for what was committed" as "snapshots match the committed metadata":
            "A snapshot has exactly the committed metadata below its offset (KIP-630).",
        "voters change one at a time":
            "A change of the voters adds or removes one, after the last change is committed (KIP-853).",
        "every broker reads the metadata" as "every broker supports the metadata.version in use":
            "No record needs a `metadata.version` that a registered broker does not support.",
        "a broker is fenced when its session is up":
            "The controller fences a running broker only after `broker.session.timeout.ms`, and a silent one not much \
             later.",
        "a deposed controller steps down":
            "A controller from which no majority fetches gives up within its timeout.",
    }
    "Groups and transactions" {
        "a coordinator tells what is committed" as "a coordinator responds only with committed state":
            "No client learns of a decision that a failover could undo.",
        "a coordinator's state equals its rebuild" as "coordinator state matches its log":
            "A coordinator has the state that a replay of its log gives.",
        "an active task has one owner":
            "One member of a streams group runs a task as active, and a process has a task only once.",
        "producer state equals its rebuild" as "producer state matches the log":
            "A replica's epochs and sequence numbers of producers are those in its log.",
        "transactions are what the log tells" as "transaction state matches the log":
            "A replica's open and aborted transactions are those in its log.",
        "a transaction has one decision":
            "Every partition gets the same marker for a transaction.",
        "a transaction has its own records alone" as "a transaction contains only its own records":
            "No batch of an earlier transaction joins a later one (KIP-890).",
        "every transaction is decided in time":
            "No transaction stays open long after its timeout.",
        "transactional ids expire only when idle":
            "An id expires only after `transactional.id.expiration.ms` without a transaction.",
    }
    "Share groups" {
        "a record has one holder at a time":
            "Only the holder's acknowledgement counts, and a lock ends neither early nor late.",
        "a confirmed accept or reject is final":
            "It is stored, and the record is not delivered again.",
        "delivery counts never fall or pass the limit" as "delivery counts never decrease or exceed the limit":
            "The count of a record rises with its deliveries, up to the limit.",
        "share groups get only committed records":
            "They get nothing above the high watermark, and with `read_committed` nothing that is open or aborted.",
        "a share group finishes every record":
            "It has no lag after the faults, and has skipped nothing.",
        "bytes written per acknowledgement are bounded":
            "What a share coordinator writes depends on what has changed, and not on the size of its state.",
    }
    "Administration" {
        "logs lie where they were ordered to" as "replicas are stored where they are assigned":
            "Logs are on exactly their assigned brokers, and a deleted topic leaves no files.",
        "a reassignment completes with its replicas in sync":
            "It completes only when its new replicas are in sync.",
        "a lifted throttle holds nobody back" as "a removed throttle no longer slows replication":
            "Once a throttle is removed, no replica waits for it.",
        "leaders are given back" as "preferred leaders are restored":
            "The preferred replica leads again, on request or after the controller's interval.",
        "the metadata have the version that was ordered" as "metadata.version updates take effect":
            "The cluster has the `metadata.version` that was requested (KIP-584).",
        "nodes come and go as ordered" as "voter changes and broker removals take effect":
            "Requests to add or remove a voter, or to unregister a broker, take effect.",
        "a restored cluster reuses no leader epoch or producer id":
            "Clients that kept running during a restore still have the old ones, so the new ones are higher.",
    }
    "Security" {
        "access follows the ACLs":
            "A broker allows a request, and shows a name, exactly if the ACLs say so.",
        "nothing is served without a valid login":
            "A broker accepts exactly the current credentials.",
        "quotas hold" as "quotas are enforced":
            "A client gets no more than its quota, and one without a quota is not throttled.",
        "confirmed changes of ACLs, users and quotas are committed":
            "What the cluster confirms to an administrator is in the metadata log.",
    }
    "Resources" {
        "nodes keep running":
            "A node stops with an error only after a fault of its disk or a mistake of the operator.",
        "accounted memory stays within its budget":
            "A broker keeps to `memory.budget.bytes`, however many or slow its clients are.",
        "resource use levels off":
            "Under a constant workload, disk use, accounted memory and the logs of coordinators stop growing. \
             An idle server has not leaked tasks, open files or files on its disk.",
    }
}
