//! Describes one trace event, in the same words for the terminal and for the page.

use evidence::{Entry, Harm, Probe, Seen, What};
use model::{BrokerId, Event, LogStartReason, Offset, PartitionId, ShareStep};

use crate::names::Names;

/// How much an entry changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Importance {
    /// Something is different from now on: a role, an epoch, a life.
    Transition,
    /// A step of the scenario: a fault, a phase, an operator's action.
    Narration,
    /// Records flow.
    Flow,
}

/// An entry in words and columns.
#[derive(Clone, Debug)]
pub(crate) struct Description {
    /// One letter that says what kind of thing happened; `terminal` has the legend.
    pub(crate) mark: char,
    pub(crate) weight: Importance,
    pub(crate) what: String,
    pub(crate) partition: Option<PartitionId>,
    pub(crate) epoch: Option<i32>,
    pub(crate) log_end: Option<Offset>,
    pub(crate) high_watermark: Option<Offset>,
}

impl Description {
    fn new(mark: char, weight: Importance, what: impl Into<String>) -> Description {
        let what = what.into();
        Description { mark, weight, what, partition: None, epoch: None, log_end: None, high_watermark: None }
    }

    fn on(self, partition: PartitionId) -> Description {
        Description { partition: Some(partition), ..self }
    }

    fn epoch(self, epoch: model::LeaderEpoch) -> Description {
        Description { epoch: Some(epoch.0), ..self }
    }

    fn end(self, end: Offset) -> Description {
        Description { log_end: Some(end), ..self }
    }

    fn high(self, high_watermark: Offset) -> Description {
        Description { high_watermark: Some(high_watermark), ..self }
    }
}

/// Describes one entry.
pub(crate) fn describe(entry: &Entry, names: &Names) -> Description {
    use Importance::{Flow, Narration, Transition};
    match &entry.what {
        What::Witnessed(event) => broker_event(event, names),
        What::NodeStarted => Description::new('+', Transition, "starts"),
        What::NodeCrashed => Description::new('x', Transition, "crashes"),
        What::PowerLost => Description::new('#', Transition, "loses power"),
        What::NodePaused => Description::new('~', Transition, "is paused"),
        What::NodeResumed => Description::new('=', Transition, "resumes"),
        What::NodeStopped { error: None } => Description::new('-', Transition, "stops"),
        What::NodeStopped { error: Some(error) } => Description::new('x', Transition, format!("fails: {error}")),
        What::DiskHurt { harm, file, position, .. } => {
            Description::new('!', Transition, corruption(*harm, file, *position))
        }
        What::DiskMended => Description::new('=', Transition, "has its disk corruption undone"),
        What::Operator(step) => Description::new(':', Narration, step.to_string()),
        What::FaultBegan { id, text } => Description::new('{', Narration, format!("fault {id} begins: {text}")),
        What::FaultEnded { id } => Description::new('}', Narration, format!("fault {id} ends")),
        What::Client { operation } => Description::new('c', Flow, operation),
        What::QuietBegan { core } => {
            let names: Vec<&str> = core.iter().map(|node| &*node.0).collect();
            Description::new(':', Narration, format!("faults are over: {} must recover", names.join(", ")))
        }
        What::QuietEnded => Description::new(':', Narration, "recovery deadline reached"),
        What::LogStored { directory, start, end, batches } => {
            let count = batches.len();
            Description::new('=', Flow, format!("has {directory} on disk: {start}..{end} in {count} batches"))
        }
        What::LogFlawed { file, position, reason, .. } => {
            Description::new('!', Narration, format!("has an inconsistency in {file} at byte {position}: {reason}"))
        }
        What::LogKept { directory, segments, .. } => {
            Description::new('=', Flow, format!("has {directory} on disk, in {} segments", segments.len()))
        }
        What::LogImported { topic, index, start, end } => {
            Description::new('=', Flow, format!("{topic}/{index} begins with an old log of offsets {start}..{end}"))
        }
        What::DiskMeasured { directories, .. } => {
            let bytes: u64 = directories.iter().map(|(_, bytes)| bytes).sum();
            Description::new('=', Flow, format!("has {bytes} bytes on disk"))
        }
        What::Probed(probe) => Description::new(':', Flow, probed(probe)),
        What::Ordered { id, .. } => Description::new(':', Flow, format!("admin request {id} is sent")),
        What::OrderDone { id } => Description::new(':', Flow, format!("admin request {id} is completed")),
        What::Note { text } => match entry.what.annotation() {
            Some(member @ evidence::Annotation::Member { .. }) => Description::new(':', Narration, member.to_string()),
            Some(annotation) => Description::new(':', Flow, annotation.to_string()),
            None => Description::new(':', Narration, text),
        },
    }
}

/// One entry as a line of its own: the node, what it does, and to which partition.
pub(crate) fn sentence(entry: &Entry, names: &Names) -> String {
    let Description { what, partition, epoch, weight, .. } = describe(entry, names);
    let about: Vec<String> = partition
        .map(|id| names.partition(id))
        .into_iter()
        .chain(epoch.map(|epoch| format!("epoch {epoch}")))
        .collect();
    let about = if about.is_empty() { String::new() } else { format!(" ({})", about.join(", ")) };
    let is_narrated = weight == Importance::Narration && &*entry.node.0 == "world";
    let node = if is_narrated { String::new() } else { format!("{} ", entry.node) };
    format!("{node}{what}{about}").replace(['\n', '\r'], " ")
}

fn corruption(harm: Harm, file: &str, position: u64) -> String {
    match harm {
        Harm::Rotted => format!("has a flipped bit in {file} at byte {position}"),
        Harm::Unreadable => format!("has an unreadable sector in {file} at byte {position}"),
        Harm::Lost => format!("has a lost write in {file} at byte {position}"),
        Harm::Misdirected => format!("has a misdirected write in {file} at byte {position}"),
        Harm::MovedAway => format!("has its damaged log {file} moved away"),
        Harm::Wiped => "gets an empty disk".into(),
    }
}

fn broker_event(event: &Event, names: &Names) -> Description {
    use Importance::{Flow, Transition};
    let quorum = PartitionId::METADATA;
    match event {
        Event::QuorumJoined { voters, fetch_timeout_ms: _ } => {
            let voters: Vec<String> = voters.iter().map(|voter| names.node(*voter)).collect();
            Description::new('q', Transition, format!("joins the quorum of {}", voters.join(", "))).on(quorum)
        }
        Event::VotersChanged { voters } => {
            let voters: Vec<String> = voters.iter().map(|voter| names.node(*voter)).collect();
            Description::new('q', Transition, format!("appends a new voter set: {}", voters.join(", "))).on(quorum)
        }
        Event::EpochKept { epoch } => Description::new('k', Flow, "persists the epoch").on(quorum).epoch(*epoch),
        Event::VoteGranted { epoch, candidate } => {
            Description::new('v', Flow, format!("sends its vote to {}", names.node(*candidate)))
                .on(quorum)
                .epoch(*epoch)
        }
        Event::VoteCast { epoch, candidate } => {
            Description::new('v', Transition, format!("votes for {}", names.node(*candidate))).on(quorum).epoch(*epoch)
        }
        Event::QuorumLeader { epoch, log_end } => {
            Description::new('/', Transition, "leads").on(quorum).epoch(*epoch).end(*log_end)
        }
        Event::QuorumFollower { epoch, leader } => {
            Description::new('\\', Transition, format!("follows {}", names.node(*leader))).on(quorum).epoch(*epoch)
        }
        Event::QuorumUnattached { epoch } => {
            Description::new('?', Transition, "has no leader").on(quorum).epoch(*epoch)
        }
        Event::MetadataApplied { end, digest } => {
            Description::new('m', Flow, format!("applies metadata, image {digest:016x}")).on(quorum).high(*end)
        }
        Event::SnapshotTaken { end, epoch, digest, content: _ } => {
            let what = format!("takes a metadata snapshot up to {end}, image {digest:016x}");
            Description::new('s', Transition, what).on(quorum).epoch(*epoch)
        }
        Event::SnapshotInstalled { end, epoch, content: _ } => {
            let what = format!("replaces its log with the leader's metadata snapshot up to {end}");
            Description::new('s', Transition, what).on(quorum).epoch(*epoch).end(*end)
        }
        Event::SnapshotLoaded { end, epoch, digest, content: _ } => {
            let what = format!("loads a metadata snapshot up to {end}, image {digest:016x}");
            Description::new('s', Transition, what).on(quorum).epoch(*epoch).high(*end)
        }
        Event::LevelFinalized { level } => {
            Description::new('^', Transition, format!("applies metadata.version {level}")).on(quorum)
        }
        Event::NewerRecordApplied { level } => {
            Description::new('m', Flow, format!("applies a record that needs metadata.version {level}")).on(quorum)
        }
        Event::BrokerRegistered { broker, epoch, versions } => {
            let who = names.node(*broker);
            Description::new(
                'r',
                Transition,
                format!("registers {who} (broker epoch {epoch}, metadata.version {versions})"),
            )
            .on(quorum)
        }
        Event::BrokerUnregistered { broker } => {
            Description::new('x', Transition, format!("unregisters {}", names.node(*broker))).on(quorum)
        }
        Event::BrokerFenced { broker } => {
            Description::new('!', Transition, format!("fences {}", names.node(*broker))).on(quorum)
        }
        Event::BrokerUnfenced { broker } => {
            Description::new('u', Transition, format!("unfences {}", names.node(*broker))).on(quorum)
        }
        Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch: _, in_sync } => {
            let leader = leader.map_or("no leader".into(), |leader| format!("{} leads", names.node(leader)));
            let what = format!("applies: {leader}, ISR {{{}}}", list(in_sync));
            Description::new('*', Transition, what).on(*partition).epoch(*leader_epoch)
        }
        Event::BecameLeader { partition, epoch, log_end, high_watermark } => {
            Description::new('/', Transition, "leads").on(*partition).epoch(*epoch).end(*log_end).high(*high_watermark)
        }
        Event::BecameFollower { partition, epoch, leader, log_end } => {
            let what = format!("follows {}", names.node(*leader));
            Description::new('\\', Transition, what).on(*partition).epoch(*epoch).end(*log_end)
        }
        Event::ReplicasChanged { partition, partition_epoch: _, replicas, adding } => {
            let coming = if adding.is_empty() { String::new() } else { format!(", adding {{{}}}", list(adding)) };
            let what = format!("applies: replicas {{{}}}{coming}", list(replicas));
            Description::new('p', Flow, what).on(*partition)
        }
        Event::TopicMade { topic, name } => {
            Description::new('t', Flow, format!("applies: topic \"{name}\" is created with id {topic}"))
        }
        Event::TopicRemoved { topic } => Description::new('d', Flow, format!("applies: topic {topic} is deleted")),
        Event::ReplicaSetAside { partition } => {
            Description::new('d', Flow, "moves records to set-aside/").on(*partition)
        }
        Event::ReplicaRemoved { partition } => Description::new('d', Flow, "removes its replica").on(*partition),
        Event::ReplicaPlaced { partition, replicas, in_sync_min } => {
            let replicas = list(replicas);
            Description::new(
                'p',
                Flow,
                format!("hosts a replica; replicas {{{replicas}}}, min.insync.replicas {in_sync_min}"),
            )
            .on(*partition)
        }
        Event::InSyncKnown { partition, epoch, partition_epoch: _, in_sync, at_most } => {
            let what = format!("uses ISR {{{}}}, maximal ISR {{{}}}", list(in_sync), list(at_most));
            Description::new('i', Flow, what).on(*partition).epoch(*epoch)
        }
        Event::InSyncProposed { partition, epoch, partition_epoch: _, members } => {
            let members: Vec<_> = members.iter().map(|(member, _)| *member).collect();
            Description::new('i', Transition, format!("proposes ISR {{{}}}", list(&members)))
                .on(*partition)
                .epoch(*epoch)
        }
        Event::InSyncInDoubt { partition, epoch, partition_epoch: _ } => {
            let what = "does not know whether its proposed ISR was accepted";
            Description::new('i', Transition, what).on(*partition).epoch(*epoch)
        }
        Event::FollowerCounted { partition, epoch, follower, end } => {
            let what = format!("records that {} has replicated up to {end}", names.node(*follower));
            Description::new('f', Flow, what).on(*partition).epoch(*epoch)
        }
        Event::ProducerAppended {
            partition, producer, producer_epoch, first_sequence, last_sequence, base, ..
        } => {
            let what = format!(
                "records the batch at {base} as sequences {first_sequence} to {last_sequence} of producer {producer}, \
                 epoch {producer_epoch}"
            );
            Description::new('p', Flow, what).on(*partition)
        }
        Event::ProducersKnown { partition, start, end, digest } => {
            let what = format!("has producer state for {start}..{end} ({digest:016x})");
            Description::new('p', Flow, what).on(*partition)
        }
        Event::ProducersListed { partition, producers } => {
            Description::new('p', Flow, format!("knows {} producers", producers.len())).on(*partition)
        }
        Event::CoordinatorLoaded { partition, epoch } => {
            Description::new('g', Flow, format!("has loaded its coordinator in epoch {epoch}")).on(*partition)
        }
        Event::Share { partition, share } => {
            let weight = if matches!(
                share.step,
                ShareStep::Loaded { .. } | ShareStep::LockExpired { .. } | ShareStep::SessionClosed { .. }
            ) {
                Transition
            } else {
                Flow
            };
            Description::new('g', weight, crate::queues::describe(share)).on(*partition).epoch(share.leader_epoch)
        }
        Event::ShareLagMeasured { partition, group, lag } => {
            let lag = lag.map_or("no start offset".into(), |lag| format!("a lag of {lag}"));
            Description::new('g', Flow, format!("finds that share group {group} has {lag}")).on(*partition)
        }
        Event::StateDiffers { partition, difference } => {
            Description::new('g', Flow, format!("finds a difference in {difference}")).on(*partition)
        }
        Event::TransactionAppended { partition, producer, producer_epoch, base } => {
            let what =
                format!("appends a transactional batch at {base} for producer {producer}, epoch {producer_epoch}");
            Description::new('t', Flow, what).on(*partition)
        }
        Event::TransactionMarked { partition, producer, producer_epoch, is_commit, offset, .. } => {
            let marker = if *is_commit { "a commit" } else { "an abort" };
            let what = format!("appends {marker} marker at {offset} for producer {producer}, epoch {producer_epoch}");
            Description::new('t', Flow, what).on(*partition)
        }
        Event::TransactionsKnown { partition, open, aborted, .. } => {
            let what = format!("has {} open and {} aborted transactions in its log", open.len(), aborted.len());
            Description::new('t', Flow, what).on(*partition)
        }
        Event::TransactionDecided { producer, producer_epoch, is_commit, .. } => {
            let decided = if *is_commit { "commit" } else { "abort" };
            Description::new(
                't',
                Flow,
                format!("decides to {decided} the transaction of producer {producer}, epoch {producer_epoch}"),
            )
        }
        Event::SequenceQuestioned { partition, producer, producer_epoch, expected, .. } => {
            let what = format!(
                "expected sequence {expected} from producer {producer}, epoch {producer_epoch}; \
                 checks that it is still leader"
            );
            Description::new('?', Flow, what).on(*partition)
        }
        Event::SequenceRefused { partition, .. } => {
            Description::new('x', Flow, "is still leader, and rejects the out-of-order sequence".to_owned())
                .on(*partition)
        }
        Event::ProducerFenced { producer, producer_epoch, reason } => {
            let why = match reason {
                model::FenceReason::Successor => "another producer has its transactional id",
                model::FenceReason::Timeout => "its transaction timed out",
                model::FenceReason::Expiry => "its transactional id expired",
            };
            Description::new('x', Flow, format!("fences producer {producer}, epoch {producer_epoch}: {why}"))
        }
        Event::ClientFailed { request, error, .. } => {
            Description::new('x', Transition, format!("gets the fatal error {error} in response to {request}"))
        }
        Event::ProducerForgotten { partition, producer } => {
            Description::new('p', Flow, format!("expires idle producer {producer}")).on(*partition)
        }
        Event::LogsParted { partition, leader_epoch, epoch, end } => {
            let what = format!("diverges from the leader, whose epoch {epoch} ends at {end}");
            Description::new('<', Transition, what).on(*partition).epoch(*leader_epoch)
        }
        Event::Recovered { partition, log_start: _, log_end, cut_bytes } => {
            let what =
                if *cut_bytes == 0 { "recovers".into() } else { format!("recovers, truncates {cut_bytes} torn bytes") };
            Description::new('>', Transition, what).on(*partition).end(*log_end)
        }
        Event::Appended { partition, epoch, base, end, crc } => {
            let what = format!("appends {base}..{end} ({crc:08x})");
            Description::new('.', Flow, what).on(*partition).epoch(*epoch).end(*end)
        }
        Event::Truncated { partition, from, to } => {
            Description::new('<', Transition, format!("truncates {to}..{from}")).on(*partition).end(*to)
        }
        Event::LogGivenUp { partition, leader_epoch, start, end, to } => {
            let what = format!("discards {start}..{end}, which the leader does not have, and restarts at {to}");
            Description::new('<', Transition, what).on(*partition).epoch(*leader_epoch).end(*end)
        }
        Event::DamagedLogGivenUp { partition, leader_epoch, to } => {
            let what = format!("sets its damaged log aside and fetches again from offset {to}");
            Description::new('<', Transition, what).on(*partition).epoch(*leader_epoch)
        }
        Event::LogBegunAnew { partition, to } => {
            Description::new('<', Transition, format!("resets its log to offset {to}")).on(*partition).end(*to)
        }
        Event::LogStartAdvanced { partition, from: _, to, reason } => {
            let why = match reason {
                LogStartReason::Age { .. } => "retention.ms exceeded",
                LogStartReason::Size { .. } => "retention.bytes exceeded",
                LogStartReason::Asked => "DeleteRecords request",
                LogStartReason::Leader => "the leader's log starts there",
                LogStartReason::Snapshot => "a snapshot covers them",
                LogStartReason::BehindLeader => "its log ends before the leader's log starts",
            };
            Description::new('x', Transition, format!("deletes the records below {to}: {why}")).on(*partition)
        }
        Event::DeletionSent { partition, below } => {
            Description::new('x', Flow, format!("sends DeleteRecords for offsets below {below}")).on(*partition)
        }
        Event::DeletionAsked { partition, below } => {
            Description::new('x', Flow, format!("receives DeleteRecords for offsets below {below}")).on(*partition)
        }
        Event::KeysWritten { partition, keys, .. } => {
            Description::new('k', Flow, format!("writes {} keyed records", keys.len())).on(*partition)
        }
        Event::BatchCompacted { partition, base, end, kept, .. } => {
            let what = format!("compacts {base}..{end} to {} records", kept.len());
            Description::new('c', Flow, what).on(*partition)
        }
        Event::Compacted { partition, from, to, .. } => {
            Description::new('c', Transition, format!("finishes compacting {from}..{to}")).on(*partition)
        }
        Event::IndexesCompared { partition, are_equal } => {
            let what = if *are_equal { "verifies its indexes" } else { "finds an index that differs from its batches" };
            Description::new('i', Flow, what).on(*partition)
        }
        Event::CoordinatorAnswered { partition, end, .. } => {
            Description::new('g', Flow, format!("responds as coordinator, with the state up to {end}")).on(*partition)
        }
        Event::DecisionsCompared { partition, are_equal } => {
            let what = if *are_equal {
                "verifies its coordinator state against the log"
            } else {
                "finds that its coordinator state differs from the log"
            };
            Description::new('g', Flow, what).on(*partition)
        }
        Event::Synced { partition, end } => Description::new('s', Flow, format!("synced up to {end}")).on(*partition),
        Event::HighWatermarkAdvanced { partition, epoch, to } => {
            Description::new('^', Flow, "commits").on(*partition).epoch(*epoch).high(*to)
        }
        Event::Acked { partition, epoch, base, end, acks } => {
            let acks = if *acks == -1 { "all".into() } else { acks.to_string() };
            let what = format!("acknowledges {base}..{end}, acks={acks}");
            Description::new('a', Flow, what).on(*partition).epoch(*epoch)
        }
        Event::Burden { answers, fetches } => {
            Description::new('w', Flow, format!("has {answers} produce requests and {fetches} fetches waiting"))
        }
        Event::MemoryUsed { peak, budget, waits } => Description::new(
            'w',
            Flow,
            format!("has used up to {peak} of {budget} bytes of memory; connections waited {waits} times"),
        ),
        Event::SecurityChanged { change, .. } => Description::new(':', Flow, format!("has {change}")),
        Event::StateMeasured { bytes } => Description::new('w', Flow, format!("has {bytes} bytes of producer state")),
        Event::CompactionEnded { partition } => Description::new('=', Flow, "ends a compaction").on(*partition),
        Event::HeldBack { partition, replica, .. } => {
            Description::new('=', Flow, format!("throttles broker {replica}")).on(*partition)
        }
        Event::BatchSent { partition, crc } => {
            Description::new('>', Flow, format!("sends a batch ({crc:08x})")).on(*partition)
        }
        Event::CompactedRead { partition, from, to, records, .. } => {
            let what = format!("reads {records} records from the compacted range {from}..{to}");
            Description::new('<', Flow, what).on(*partition)
        }
        Event::ConsumerCrossedEpochs { partition, position, last_epoch, epoch } => {
            let what = format!("reads on at {position}, after a batch of epoch {last_epoch}");
            Description::new('<', Flow, what).on(*partition).epoch(*epoch)
        }
        Event::RecordsCompared { count, difference: None, .. } => {
            Description::new('<', Flow, format!("reads {count} records as they were written"))
        }
        Event::RecordsCompared { difference: Some(difference), .. } => {
            Description::new('!', Transition, format!("reads an altered record: {difference}"))
        }
        Event::BatchRecompressed { partition, sent, crc } => {
            Description::new('z', Flow, format!("recompresses a batch ({sent:08x} to {crc:08x})")).on(*partition)
        }
        Event::LogDamaged { partition } => {
            Description::new('!', Transition, "finds corruption in synced data").on(*partition)
        }
        Event::NoRoom { partition } => Description::new('!', Transition, "runs out of disk space").on(*partition),
        Event::RoomAgain { partition } => Description::new('!', Transition, "has free disk space again").on(*partition),
        Event::LogDirectoryFailed { directory, replicas } => {
            let count = replicas.len();
            Description::new(
                '!',
                Transition,
                format!("takes the failed log directory {directory} offline, with {count} replicas"),
            )
        }
        Event::StorageFailed { partition } => {
            Description::new('!', Transition, "takes a log offline after a disk error").on(*partition)
        }
    }
}

fn list(brokers: &[BrokerId]) -> String {
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

fn probed(Probe { broker, seen, .. }: &Probe) -> String {
    let verdict = |is_granted: &bool| if *is_granted { "accepts" } else { "refuses" };
    let what = match seen {
        Seen::Access { request, operation, resource, name, is_allowed } => {
            format!("{} {operation:?} on {resource:?} {name:?} in {request}", verdict(is_allowed))
        }
        Seen::ScramLogin { mechanism, is_accepted, .. } => {
            format!("{} a {} login", verdict(is_accepted), mechanism.name())
        }
        Seen::Attempt { what, is_accepted, .. } => format!("{} {what}", verdict(is_accepted)),
        Seen::Usage { key, bytes, throttle_ms, .. } => {
            format!("charges {bytes} bytes to {}, and throttles for {throttle_ms} ms", key.name())
        }
        Seen::Confirmed(change) => format!("has {change}"),
    };
    format!("sees that {} {what}", broker.as_ref().map_or("the cluster", |name| &name.0))
}
