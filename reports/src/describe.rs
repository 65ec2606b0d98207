//! One trace entry in words: the same for the terminal and for the page.

use evidence::{Entry, Harm, What};
use model::{BrokerId, Event, LogStartReason, Offset, PartitionId};

use crate::names::Names;

/// How much an entry changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Importance {
    /// Something is different from now on: a role, an epoch, a life.
    Transition,
    /// The scenario or the run speaks.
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

/// Tells one entry.
pub(crate) fn describe(entry: &Entry, names: &Names) -> Description {
    use Importance::{Flow, Narration, Transition};
    match &entry.what {
        What::Witnessed(event) => broker_event(event, names),
        What::NodeStarted => Description::new('+', Transition, "starts"),
        What::NodeCrashed => Description::new('x', Transition, "crashes"),
        What::PowerLost => Description::new('#', Transition, "loses power"),
        What::NodePaused => Description::new('~', Transition, "is paused"),
        What::NodeResumed => Description::new('=', Transition, "wakes"),
        What::NodeStopped { error: None } => Description::new('-', Transition, "stops"),
        What::NodeStopped { error: Some(error) } => Description::new('x', Transition, format!("fails: {error}")),
        What::DiskHurt { harm, file, position, .. } => {
            Description::new('!', Transition, corruption(*harm, file, *position))
        }
        What::DiskMended => Description::new('=', Transition, "has all it ever wrote again"),
        What::Operator(step) => Description::new(':', Narration, step.to_string()),
        What::FaultBegan { id, text } => Description::new('{', Narration, format!("fault {id} begins: {text}")),
        What::FaultEnded { id } => Description::new('}', Narration, format!("fault {id} ends")),
        What::Client { operation } => Description::new('c', Flow, operation),
        What::QuietBegan { core } => {
            let names: Vec<&str> = core.iter().map(|node| &*node.0).collect();
            Description::new(':', Narration, format!("no more faults: {} must find themselves", names.join(", ")))
        }
        What::QuietEnded => Description::new(':', Narration, "by now the cluster must have found itself"),
        What::LogStored { directory, start, end, batches } => {
            let count = batches.len();
            Description::new('=', Flow, format!("has {directory} on its disk: {start}..{end} in {count} batches"))
        }
        What::LogFlawed { file, position, reason, .. } => {
            Description::new('!', Narration, format!("has a flaw in {file} at byte {position}: {reason}"))
        }
        What::LogKept { directory, segments, .. } => {
            Description::new('=', Flow, format!("has {directory} on its disk, in {} files", segments.len()))
        }
        What::Ordered { id, .. } => Description::new(':', Flow, format!("order {id} is given")),
        What::OrderDone { id } => Description::new(':', Flow, format!("order {id} is done")),
        What::Note { text } => Description::new(':', Narration, text),
    }
}

fn corruption(harm: Harm, file: &str, position: u64) -> String {
    match harm {
        Harm::Rotted => format!("a bit of {file} flips at byte {position}"),
        Harm::Unreadable => format!("{file} cannot be read any more at byte {position}"),
        Harm::Lost => format!("what was written to {file} at byte {position} never reached the device"),
        Harm::Misdirected => format!("what is in {file} at byte {position} belongs elsewhere"),
        Harm::MovedAway => format!("{file} is damaged, and moved away"),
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
            Description::new('q', Transition, format!("has in its log that {} vote", voters.join(", "))).on(quorum)
        }
        Event::EpochKept { epoch } => Description::new('k', Flow, "has the epoch on disk").on(quorum).epoch(*epoch),
        Event::VoteGranted { epoch, candidate } => {
            Description::new('v', Flow, format!("tells {} of its vote", names.node(*candidate)))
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
            let what = format!("has a snapshot of metadata below {end}, image {digest:016x}");
            Description::new('s', Transition, what).on(quorum).epoch(*epoch)
        }
        Event::SnapshotInstalled { end, epoch, content: _ } => {
            let what = format!("puts its leader's snapshot of metadata below {end} in the place of its log");
            Description::new('s', Transition, what).on(quorum).epoch(*epoch).end(*end)
        }
        Event::SnapshotLoaded { end, epoch, digest, content: _ } => {
            let what = format!("goes by a snapshot of metadata below {end}, image {digest:016x}");
            Description::new('s', Transition, what).on(quorum).epoch(*epoch).high(*end)
        }
        Event::LevelFinalized { level } => {
            Description::new('^', Transition, format!("learns: metadata is of version {level}")).on(quorum)
        }
        Event::NewerRecordApplied { level } => {
            Description::new('m', Flow, format!("applies what only metadata version {level} says")).on(quorum)
        }
        Event::BrokerRegistered { broker, epoch, versions } => {
            let who = names.node(*broker);
            Description::new('r', Transition, format!("registers {who} ({epoch}), which reads versions {versions}"))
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
            let leader = leader.map_or("nobody".into(), |leader| names.node(leader));
            let what = format!("learns: {leader} leads, in sync {{{}}}", list(in_sync));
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
            let coming =
                if adding.is_empty() { String::new() } else { format!(", {{{}}} still to come", list(adding)) };
            let what = format!("learns: {{{}}} hold replicas{coming}", list(replicas));
            Description::new('p', Flow, what).on(*partition)
        }
        Event::TopicMade { topic, name } => Description::new('t', Flow, format!("knows topic {topic} as \"{name}\"")),
        Event::TopicRemoved { topic } => Description::new('d', Flow, format!("knows no topic {topic} any more")),
        Event::ReplicaSetAside { partition } => Description::new('d', Flow, "set records aside").on(*partition),
        Event::ReplicaRemoved { partition } => Description::new('d', Flow, "gave its replica up").on(*partition),
        Event::ReplicaPlaced { partition, replicas, in_sync_min } => {
            let replicas = list(replicas);
            Description::new('p', Flow, format!("holds a replica, with {{{replicas}}}, {in_sync_min} in sync at least"))
                .on(*partition)
        }
        Event::InSyncKnown { partition, epoch, partition_epoch: _, in_sync, at_most } => {
            let what = format!("goes by {{{}}} in sync, at most {{{}}}", list(in_sync), list(at_most));
            Description::new('i', Flow, what).on(*partition).epoch(*epoch)
        }
        Event::InSyncProposed { partition, epoch, partition_epoch: _, members } => {
            let members: Vec<_> = members.iter().map(|(member, _)| *member).collect();
            Description::new('i', Transition, format!("asks for {{{}}} in sync", list(&members)))
                .on(*partition)
                .epoch(*epoch)
        }
        Event::InSyncInDoubt { partition, epoch, partition_epoch: _ } => {
            let what = "cannot know whether what it asked for in sync holds";
            Description::new('i', Transition, what).on(*partition).epoch(*epoch)
        }
        Event::FollowerCounted { partition, epoch, follower, end } => {
            let what = format!("counts {} up to {end}", names.node(*follower));
            Description::new('f', Flow, what).on(*partition).epoch(*epoch)
        }
        Event::ProducerAppended {
            partition, producer, producer_epoch, first_sequence, last_sequence, base, ..
        } => {
            let what = format!(
                "knows the batch at {base} as sequences {first_sequence} to {last_sequence} of producer {producer}, epoch {producer_epoch}"
            );
            Description::new('p', Flow, what).on(*partition)
        }
        Event::ProducersKnown { partition, start, end, digest } => {
            let what = format!("knows the producers of its log, {start} to {end} ({digest:016x})");
            Description::new('p', Flow, what).on(*partition)
        }
        Event::TransactionAppended { partition, producer, producer_epoch, base } => {
            let what = format!(
                "has in the batch at {base} a part of the transaction of producer {producer}, epoch {producer_epoch}"
            );
            Description::new('t', Flow, what).on(*partition)
        }
        Event::TransactionMarked { partition, producer, producer_epoch, is_commit, offset, .. } => {
            let decided = if *is_commit { "committed" } else { "aborted" };
            let what = format!(
                "has at {offset} that the transaction of producer {producer} is {decided}, epoch {producer_epoch}"
            );
            Description::new('t', Flow, what).on(*partition)
        }
        Event::TransactionsKnown { partition, open, aborted, .. } => {
            let what = format!("knows {} open transactions in its log, and {} aborted ones", open.len(), aborted.len());
            Description::new('t', Flow, what).on(*partition)
        }
        Event::TransactionDecided { producer, producer_epoch, is_commit, .. } => {
            let decided = if *is_commit { "committed" } else { "aborted" };
            Description::new(
                't',
                Flow,
                format!("decides that the transaction of producer {producer} is {decided}, epoch {producer_epoch}"),
            )
        }
        Event::SequenceQuestioned { partition, producer, producer_epoch, expected, .. } => {
            let what = format!(
                "has a batch of producer {producer}, epoch {producer_epoch}, that leaves a gap after sequence {expected}: is this still the log?"
            );
            Description::new('?', Flow, what).on(*partition)
        }
        Event::SequenceRefused { partition, .. } => {
            Description::new('x', Flow, "is sure to lead, and tells a producer of the gap".to_owned()).on(*partition)
        }
        Event::ProducerForgotten { partition, producer } => {
            Description::new('p', Flow, format!("forgets producer {producer}, which was silent for long"))
                .on(*partition)
        }
        Event::LogsParted { partition, leader_epoch, epoch, end } => {
            let what = format!("hears that its leader's log ends epoch {epoch} at {end}");
            Description::new('<', Transition, what).on(*partition).epoch(*leader_epoch)
        }
        Event::Recovered { partition, log_start: _, log_end, cut_bytes } => {
            let what =
                if *cut_bytes == 0 { "recovers".into() } else { format!("recovers, cuts {cut_bytes} torn bytes") };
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
            let what = format!("gives up {start}..{end}, none of which its leader has, to begin at {to}");
            Description::new('<', Transition, what).on(*partition).epoch(*leader_epoch).end(*end)
        }
        Event::DamagedLogGivenUp { partition, leader_epoch, to } => {
            let what = format!("gives up its damaged log, to begin at {to} and fetch all from its leader");
            Description::new('<', Transition, what).on(*partition).epoch(*leader_epoch)
        }
        Event::LogBegunAnew { partition, to } => {
            Description::new('<', Transition, format!("begins anew at {to}, with nothing")).on(*partition).end(*to)
        }
        Event::LogStartAdvanced { partition, from: _, to, reason } => {
            let why = match reason {
                LogStartReason::Age { .. } => "they are old enough",
                LogStartReason::Size { .. } => "the log is large enough without them",
                LogStartReason::Asked => "a client asked for it",
                LogStartReason::Leader => "its leader's log begins there",
                LogStartReason::Snapshot => "a snapshot stands for them",
                LogStartReason::BehindLeader => "its leader's log begins there, and it had nothing above",
            };
            Description::new('x', Transition, format!("deletes the records below {to}: {why}")).on(*partition)
        }
        Event::DeletionSent { partition, below } => {
            Description::new('x', Flow, format!("wants the records below {below} deleted")).on(*partition)
        }
        Event::DeletionAsked { partition, below } => {
            Description::new('x', Flow, format!("is asked to delete the records below {below}")).on(*partition)
        }
        Event::KeysWritten { partition, keys, .. } => {
            Description::new('k', Flow, format!("writes records of {} keys", keys.len())).on(*partition)
        }
        Event::BatchCompacted { partition, base, end, kept, .. } => {
            let what = format!("leaves {} records of {base}..{end}", kept.len());
            Description::new('c', Flow, what).on(*partition)
        }
        Event::Compacted { partition, from, to, .. } => {
            Description::new('c', Transition, format!("has compacted {from}..{to}")).on(*partition)
        }
        Event::IndexesCompared { partition, are_equal } => {
            let what =
                if *are_equal { "finds its indexes right" } else { "finds an index that differs from its batches" };
            Description::new('i', Flow, what).on(*partition)
        }
        Event::CoordinatorAnswered { partition, end, .. } => {
            Description::new('g', Flow, format!("answers a group what is decided below {end}")).on(*partition)
        }
        Event::DecisionsCompared { partition, are_equal } => {
            let what = if *are_equal {
                "knows of groups what its log tells"
            } else {
                "knows other groups than its log tells of"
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
            Description::new('w', Flow, format!("{answers} answers and {fetches} fetches wait"))
        }
        Event::MemoryUsed { peak, budget, waits } => {
            Description::new('w', Flow, format!("has used {peak} of {budget} bytes of memory; {waits} waits for it"))
        }
        Event::HeldBack { partition, replica, .. } => {
            Description::new('=', Flow, format!("holds broker {replica} back")).on(*partition)
        }
        Event::BatchSent { partition, crc } => {
            Description::new('>', Flow, format!("sends a batch ({crc:08x})")).on(*partition)
        }
        Event::CompactedRead { partition, from, to, records, .. } => {
            let what = format!("is given what compaction left of {from}..{to}: {records} records");
            Description::new('<', Flow, what).on(*partition)
        }
        Event::BatchRecompressed { partition, sent, crc } => {
            Description::new('z', Flow, format!("packs a batch otherwise ({sent:08x} to {crc:08x})")).on(*partition)
        }
        Event::LogDamaged { partition } => {
            Description::new('!', Transition, "finds a log damaged that was safe").on(*partition)
        }
        Event::NoRoom { partition } => Description::new('!', Transition, "has no room for more").on(*partition),
        Event::RoomAgain { partition } => Description::new('!', Transition, "has room again").on(*partition),
        Event::LogDirectoryFailed { directory, replicas } => {
            let count = replicas.len();
            Description::new(
                '!',
                Transition,
                format!("gives up {directory}, whose disk failed, and {count} replicas with it"),
            )
        }
        Event::StorageFailed { partition } => {
            Description::new('!', Transition, "gives up a log that its disk cannot keep").on(*partition)
        }
    }
}

fn list(brokers: &[BrokerId]) -> String {
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}
