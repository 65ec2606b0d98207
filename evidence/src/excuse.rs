//! Excuses: every reason for which a check may fail in a run that passes, and every situation that runs avoid.
//!
//! `docs/fault-model.md` is generated from this list, and `trial fuzz` counts how often each entry applies.

use std::fmt;

use model::Time;
use serde::{Deserialize, Serialize};

use crate::NodeName;

/// Where an [`Excuse`] acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExcuseKind {
    /// A check failed, and its verdict is `allowed`.
    Verdict,
    /// The simulator weakened or repaired a fault.
    Simulator,
    /// The generator left something out of a random scenario.
    Generator,
}

macro_rules! excuses {
    ($($kind:ident { $($(#[doc = $reason:literal])+ $variant:ident = $name:literal, covers: $covers:literal;)+ })+) => {
        /// A named exception to what the simulator tests.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Excuse {
            $($($(#[doc = $reason])+ #[serde(rename = $name)] $variant,)+)+
        }

        impl Excuse {
            const DECLARED: &'static [Excuse] = &[$($(Excuse::$variant,)+)+];

            /// As reports and `docs/fault-model.md` write it.
            pub fn name(self) -> &'static str {
                match self { $($(Excuse::$variant => $name,)+)+ }
            }

            /// Where it acts.
            pub fn kind(self) -> ExcuseKind {
                match self { $($(Excuse::$variant => ExcuseKind::$kind,)+)+ }
            }

            /// Why it is needed, in a sentence or two.
            pub fn reason(self) -> &'static str {
                match self { $($(Excuse::$variant => concat!($($reason),+).trim_ascii(),)+)+ }
            }

            /// The nodes, partitions and time that it can cover.
            pub fn covers(self) -> &'static str {
                match self { $($(Excuse::$variant => $covers,)+)+ }
            }
        }
    };
}

excuses! {
    Verdict {
        /// The claims permit an anomaly whose cause cannot be observed, on a real cluster or for an external client. Or
        /// Kafka always permits it, as it lets the writes of transactions interleave.
        Claims = "claims", covers: "the records of the clients that have the weaker setting";
        /// A setting or an operator has allowed an unclean election, and no live replica was known to be complete. It
        /// gives up committed records, and what older epochs still commit.
        UncleanElection = "unclean-election",
            covers: "the offsets that the new leader lacks; the producer, \
                     group and transaction state that was built from them";
        /// A fault has changed or removed stored bytes, so a log may differ from what its broker wrote.
        DamagedLog = "damaged-log",
            covers: "one replica, until it is reset or repaired; a damaged checkpoint, a moved copy of a damaged \
                     snapshot or index, and fatal errors of its clients, from then on";
        /// `damaged_file` has destroyed the last copy of acknowledged or committed records.
        DestroyedRecords = "destroyed-records",
            covers: "the batches that no disk has intact right after the fault, and those of the transactions that \
                     were open there, but no later batch at their offsets; their leader epochs, the sequence that \
                     their producer is expected to send, and the copy that its retry writes, with its place in their \
                     order; a second copy of the later batches that were in doubt then; another decision of a \
                     transaction whose transaction log has lost such a batch since";
        /// A broker whose disk has an injected fault may stop with an error, or leave work on a replica undone.
        DiskFault = "disk-fault",
            covers: "one node, until its first start after the fault; or one failed replica, until it is removed, or \
                     in sync again after the faults";
        /// A snapshot of a running broker looks like a crash, so the broker may be elected before it hands over.
        RolledBackDisk = "rolled-back-disk",
            covers: "one replica, until it has caught up, or a record was committed after its first election; \
                     the records that it lacks, if every complete replica has a disk fault when it is elected; \
                     offsets and fatal errors of its clients";
        /// A node stops to protect its data from a mistake of the operator.
        OperatorMistake = "operator-mistake", covers: "any node, until the mistake is corrected";
        /// Segments roll and ids expire by the wall clock, which a fault has changed.
        WrongClock = "wrong-clock",
            covers: "the segments that were begun before the fault ended, or soon after; \
                     the ids and groups that were idle during it";
        /// No healthy replica is certain to have all committed records. Below `metadata.version` 5, only the last
        /// in-sync set is.
        NoCompleteReplica = "no-complete-replica", covers: "one partition, while nodes are left broken";
        /// An idle follower reports only once in `replica.fetch.wait.max.ms`, and `buggify` injects pauses. Either can
        /// exceed a very short `replica.lag.time.max.ms`.
        ShortLagLimit = "short-lag-limit",
            covers: "one follower, if the limit is within 100 ms of the fetch wait, or 1 s with `buggify`";
        /// A deleted topic loses its records on request, and its name may stand for a new one.
        DeletedTopic = "deleted-topic",
            covers: "that topic from the deletion on, and the survival of its earlier records";
        /// `run_program` sends raw requests, and does not trace its batches.
        ProgramTopic = "program-topic", covers: "the topics that the program creates";
        /// Only in the saved runs of earlier releases, which did not record the requests of applications.
        ApplicationTopic = "application-topic", covers: "the client history of a topic that an application writes to";
        /// A group without members loses its offsets after `offsets.retention.minutes`, and is deleted if it has none.
        ExpiredOffsets = "expired-offsets",
            covers: "where a member starts in one partition, after no member with successful heartbeats has polled for \
                     that long; a pipeline's second results for what it then reads again; generations that start over \
                     after all members were silent or cut off";
    }
    Simulator {
        /// With `atlas = "on"`, a log is damaged only if another in-sync replica is intact, and not while it is being
        /// opened.
        LastCopySpared = "last-copy-spared", covers: "one node, for one fault";
        /// A stopped node with a damaged or lost log starts only after other replicas have taken over.
        StartDelayed = "start-delayed", covers: "one node, while it can be elected";
        /// Damage is undone if it would leave no intact copy, and when the faults end.
        DamageRepaired = "damage-repaired", covers: "one node";
        /// `damaged_file` spares the last two frames of a journal file, where damage cannot be told from a torn write.
        JournalEndSpared = "journal-end-spared", covers: "one node, for one fault";
        /// A voter keeps its disk if the quorum could not tolerate that it forgets its votes.
        VoterDiskSpared = "voter-disk-spared", covers: "one node, for one fault";
        /// `quiet.leave` spares a majority of the voters, or all of them if they can change or too many have lost
        /// disks.
        QuorumSpared = "quorum-spared", covers: "one node, after the faults";
        /// `quiet.leave` spares `min.insync.replicas` replicas, and the targets of a lowered replication factor.
        ReplicasSpared = "replicas-spared", covers: "one node, after the faults";
    }
    Generator {
        /// A feature that needs a particular order of events drops most other faults.
        FewerFaults = "fewer-faults", covers: "one scenario";
        /// An operator's procedure has no disk faults beside it, and of the optional features only groups, transactions
        /// and tiers. A rollback has no retention, and a restore no groups or transactions.
        OperatorAlone = "operator-alone", covers: "one scenario";
        /// `damaged_file` is not combined with what could take the other copies: disk faults, an operator who does more
        /// than roll, retire or move nodes, `flush.policy = os`. Nor with a bound on outages. A fault that
        /// takes a whole disk beyond the atlas has no coordinator probe beside it.
        DamageAlone = "damage-alone", covers: "one scenario";
        /// The only voter keeps its metadata log, since the cluster could not recover without an operator. The
        /// exhaustive damage test covers it.
        OnlyVoterSpared = "only-voter-spared", covers: "one scenario";
        /// The history checks cannot tell what compaction has removed from what an unclean election has lost.
        NoUncleanCompaction = "no-unclean-compaction", covers: "one scenario";
        /// One response to extreme or generated requests can exceed a whole small memory budget.
        NoExtremesInSmallBudget = "no-extremes-in-small-budget", covers: "one scenario";
        /// A broker at a memory limit refuses new producers or groups, so clients that need them and must finish are
        /// left out.
        NoClientsPastLimits = "no-clients-past-limits", covers: "one scenario";
        /// Releases at an old `metadata.version` may lack transactions, so pipelines and old clusters are left out.
        OldRelease = "old-release", covers: "one scenario";
        /// A topic with keys gets no partitions, and one that is deleted gets no other change.
        ConflictingChange = "conflicting-change", covers: "one change";
        /// Members restart when the only copy of their group's state is damaged, since its generations start over.
        MembersRestarted = "members-restarted", covers: "one group";
    }
    Verdict {
        /// A leader acknowledged a record with `acks=1`, and was replaced before the record was committed.
        NotReplicated = "not-replicated", covers: "that record";
        /// A record with `acks=0` was never committed, or was overtaken, after a fault or a change of leader. Or its
        /// topic has a setting that refuses records.
        NotAcknowledged = "not-acknowledged",
            covers: "that record, if it was under way then or among the first sent afterwards";
        /// With `flush.policy = os`, a leader has lost committed records with its power, and no other replica was known
        /// to have them.
        NotSynced = "not-synced", covers: "the same as `unclean-election`";
        /// A producer without idempotence sent a record again, after an attempt that may have written it.
        Retry = "retry", covers: "one more copy of that record for each such attempt";
        /// The position of a consumer was out of range, and it went on at the end of the log (`from = "latest"`).
        OffsetReset = "offset-reset", covers: "one skip of that consumer";
        /// A replica cannot refuse the producer state of its log, nor take memory back from requests.
        ProducerState = "producer-state", covers: "one peak of one node, by as much as that state has just grown";
        /// The controller authorizes a forwarded request again, and has newer ACLs than the broker (KIP-590).
        NewerAcls = "newer-acls", covers: "the denial of that request";
        /// DeleteRecords does not wait for a fenced broker. If that broker has not heard that it was replaced as
        /// leader, it still serves the deleted records.
        DeposedLeader = "deposed-leader",
            covers: "the offsets in its log, for a client that starts before it steps down";
        /// A quota on fetched bytes or request time holds the consumers back.
        Quota = "quota", covers: "the delay of reads while the quota is set";
        /// A producer retried a record for longer than `producer.id.expiration.ms`, and a replica forgot a producer
        /// meanwhile; a replica whose clock is wrong may forget it sooner. Or it retried its first batch after that was
        /// deleted, at a replica that had reset its log since. Or a leader expired a producer, and then got a marker
        /// for it.
        ExpiredProducer = "expired-producer",
            covers: "one more copy of that record for each retry, and the sequence error of its next batch; \
                     after the marker, that the leader expects sequence 0";
        /// `trial serve` keeps no traffic after it has resumed from its disks, without a trace, or past its limits.
        UnrecordedTraffic = "unrecorded-traffic",
            covers: "the client history of a topic that an external client writes to in such a session";
        /// With `expect.quorum_may_roll_back`, a voter with an old disk has formed a majority that lacks committed
        /// metadata, before it had caught up and while every intact voter was down or had a frozen disk. No quorum can
        /// prevent that.
        RolledBackQuorum = "rolled-back-quorum", covers: "that election, which ends the run";
        /// With `expect.end_txn_may_be_late`, an EndTxn that a producer of transaction version 1 had given up, or a
        /// second copy of its marker, has ended its next transaction. No broker can tell (KAFKA-17754, KIP-1228).
        LateEndTxn = "late-end-txn", covers: "that decision or marker, which ends the run";
    }
}

impl Excuse {
    /// Those that a run can have.
    pub const ALL: &'static [Excuse] = &{
        let mut all = [Excuse::Claims; Excuse::DECLARED.len() - 1];
        let (before, after) = all.split_at_mut(Excuse::ApplicationTopic as usize);
        before.copy_from_slice(Excuse::DECLARED.split_at(before.len()).0);
        after.copy_from_slice(Excuse::DECLARED.split_at(before.len() + 1).1);
        all
    };

    /// True if nothing can be checked once it has applied.
    #[doc(hidden)]
    pub fn ends_the_run(self) -> bool {
        matches!(self, Excuse::RolledBackQuorum | Excuse::LateEndTxn)
    }

    /// True if it lets committed records go, which nobody has asked to delete.
    #[doc(hidden)]
    pub fn is_of_a_loss(self) -> bool {
        use Excuse::*;
        matches!(self, UncleanElection | DestroyedRecords | NotSynced | RolledBackQuorum)
    }

    /// The excuses that the detail of a verdict names.
    pub fn named_in(detail: &str) -> impl Iterator<Item = Excuse> {
        Excuse::DECLARED.iter().copied().filter(move |excuse| detail.contains(&format!("excused by {excuse} (")))
    }
}

impl fmt::Display for Excuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// The uses of one excuse for one node and partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Excused {
    /// The excuse that was used.
    pub excuse: Excuse,
    /// None if it is not about one node.
    pub node: Option<NodeName>,
    /// As `orders/0`, or the name of a whole topic.
    pub partition: Option<String>,
    /// When its cause began.
    pub from: Time,
    /// When it was last used.
    pub to: Time,
}

impl Excused {
    /// One that was in use between `from` and `to`.
    pub fn new(excuse: Excuse, node: Option<NodeName>, partition: Option<String>, from: Time, to: Time) -> Excused {
        Excused { excuse, node, partition, from, to }
    }
}

impl fmt::Display for Excused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "excused by {} (", self.excuse)?;
        for part in self.node.iter().map(|node| &*node.0).chain(self.partition.as_deref()) {
            write!(f, "{part}, ")?;
        }
        let [from, to] = [self.from, self.to].map(|time| time.since(Time::ZERO).as_secs_f64());
        write!(f, "{from:.1} s to {to:.1} s)")
    }
}
