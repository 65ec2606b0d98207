//! Traces a failure back through a run, to the event at which things first went wrong.
//!
//! A failure often shows long after its cause: a lost write at the next recovery, a wrong assignment when the history
//! is checked. The invariant leaves a [`Clue`] to what is wrong, and each rule here leads from an effect to the event
//! that produced it. The rules know the protocol, and nothing about planted bugs.

mod coordinators;
mod divergence;
mod logs;
mod metadata;
mod symptom;

use std::collections::BTreeMap;

use evidence::{Entry, Key, NodeName, Seen, What};
use model::{Event, FatalError, Offset, PartitionId, ProducerId, StateField, Time};

const REJECTED: &str = "the rules do not allow this";

/// By the name of a violated invariant.
pub type Clues = BTreeMap<&'static str, Clue>;

/// What a failure is about.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Clue {
    /// This trace event is wrong.
    Event(u64),
    /// The reference model rejects the response or the decision of this trace event.
    Rejected(u64),
    /// A client got a wrong response at this time.
    Response(Time),
    /// The cluster should have acted soon after this time.
    Waiting(Time),
    /// A client has seen, at this time, a record that should not be at this offset.
    Record { key: Key, offset: Offset, seen: Time },
    /// An acknowledged record is gone: from this node, or from all.
    Lost { key: Key, offset: Offset, node: Option<NodeName> },
    /// Compaction has removed this offset.
    CompactedAway { partition: PartitionId, offset: Offset },
    /// The controller has left a partition unfinished.
    Unsettled(PartitionId),
    /// A replica has stopped making progress at some point before this time.
    Stalled { partition: PartitionId, node: NodeName, before: Time },
    /// The admin request of this time was not carried out, on this node if one is named.
    Order { asked: Time, node: Option<NodeName> },
    /// An admin request was never confirmed.
    UnfinishedOrder,
    /// A cluster has reused something after a backup was restored.
    Restore,
    /// A log keeps growing.
    Growth { partition: PartitionId, node: NodeName },
    /// An operator's procedure never ended.
    UnfinishedProcedure,
    /// A group, or any if none is named, had a wrong assignment at this time.
    Assignment { group: Option<String>, seen: Time },
    /// A partition has had no owner since its last one left the group.
    Abandoned { group: String, since: Time, seen: Time },
    /// A member has committed an offset of a partition that was reassigned to another.
    StaleCommit { group: String, assigned: Time, reassigned: Time, committed: Time },
    /// A member resumed at a wrong offset.
    CommittedOffset { group: String, key: Key, seen: Time },
    /// A pipeline has processed an input for the second time.
    Reprocessed { resumed: Time },
    /// Deleted records are read again.
    Undeleted { confirmed: Time },
    /// A transaction of this producer, or of any, has been open since this time.
    OpenTransaction { producer: Option<ProducerId>, since: Time },
}

/// A change in the memory of a coordinator, or in a node's metadata image. `None` is an absent field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateChange {
    /// The last trace event before it.
    pub event: u64,
    /// When the change happened.
    pub time: Time,
    /// The node whose state changed.
    pub node: NodeName,
    /// The partition that the state belongs to.
    pub partition: PartitionId,
    /// What changed.
    pub field: StateField,
    /// The old value; `None` if absent.
    pub from: Option<String>,
    /// The new value; `None` if absent.
    pub to: Option<String>,
}

/// One link in the chain from a failure to its cause.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Link {
    pub event: u64,
    /// What it has to do with the previous link.
    pub note: String,
    /// False if the trace has no event for what the note describes, and `event` is only the last one before that.
    pub is_event: bool,
}

impl Link {
    /// Whether the failure only shows here, and was produced somewhere else.
    pub fn is_symptom(&self) -> bool {
        symptom::ALL.contains(&self.note.as_str())
    }

    /// Whether the event is a response or a decision that is wrong in itself, whatever has led to it.
    pub fn is_rejected(&self) -> bool {
        self.note.starts_with(REJECTED)
    }
}

impl Clue {
    /// The time from which the run shows the failure, however it continues.
    pub fn seen(&self) -> Option<Time> {
        match *self {
            Clue::Record { seen, .. } | Clue::CommittedOffset { seen, .. } | Clue::Assignment { seen, .. } => {
                Some(seen)
            }
            Clue::Abandoned { seen, .. } | Clue::Response(seen) | Clue::StaleCommit { committed: seen, .. } => {
                Some(seen)
            }
            _ => None,
        }
    }

    /// Whether the failure is a fact even if the run was ended early.
    pub fn is_final(&self) -> bool {
        self.seen().is_some() || matches!(self, Clue::Event(_) | Clue::Rejected(_))
    }
}

/// The chain from the failure back to its cause, which is last. Empty if the clue leads nowhere.
pub fn trace_back(clue: &Clue, entries: &[Entry], changes: &[StateChange]) -> Vec<Link> {
    let mut tracer = Tracer { entries, changes, chain: Vec::new() };
    tracer.follow(clue);
    tracer.chain
}

/// Its rules add links, and return `None` where the trail ends.
struct Tracer<'a> {
    entries: &'a [Entry],
    changes: &'a [StateChange],
    chain: Vec<Link>,
}

impl<'a> Tracer<'a> {
    fn follow(&mut self, clue: &Clue) -> Option<()> {
        match clue {
            Clue::Event(index) => self.event(self.entries.get(usize::try_from(*index).ok()?)?),
            Clue::Rejected(index) => self.link(self.entries.get(usize::try_from(*index).ok()?)?, REJECTED),
            Clue::Response(time) => self.link_time(*time, symptom::WRONG_RESPONSE),
            Clue::Waiting(time) => self.link(self.until(*time).last()?, symptom::WAIT),
            Clue::Record { key, offset, seen } => self.record(key, *offset, *seen),
            Clue::Lost { key, offset, node } => self.lost(key, *offset, node.as_ref()),
            Clue::Stalled { partition, node, before } => self.stalled(*partition, node, *before),
            Clue::Order { asked, node } => self.order(*asked, node.as_ref()),
            Clue::UnfinishedOrder => self.unfinished_order(None),
            Clue::CompactedAway { partition, offset } => self.compacted_away(*partition, *offset),
            Clue::Unsettled(partition) => self.last_decision(*partition),
            Clue::Abandoned { group, since, seen } => self.abandoned(group, *since, *seen),
            Clue::Reprocessed { resumed } => {
                self.link_time(*resumed, "the pipeline resumes below an input that has a result")
            }
            Clue::Undeleted { confirmed } => self.link_time(*confirmed, "the deletion is confirmed"),
            Clue::Restore => self.restore(),
            Clue::Growth { partition, node } => self.growth(*partition, node),
            Clue::UnfinishedProcedure => self.unfinished_procedure(),
            Clue::Assignment { group, seen } => self.assignment(group.as_deref(), *seen),
            Clue::StaleCommit { group, assigned, reassigned, committed } => {
                self.stale_commit(group, *assigned..*reassigned, *committed)
            }
            Clue::CommittedOffset { group, key, seen } => self.committed_offset(group, key, *seen),
            Clue::OpenTransaction { producer, since } => self.open_transaction(*producer, *since),
        }
    }

    /// Some events are decisions of their node. Most only reveal what happened earlier.
    fn event(&mut self, entry: &'a Entry) -> Option<()> {
        self.link(entry, symptom::SHOWS);
        let event = match &entry.what {
            What::Witnessed(event) => event,
            What::Probed(probe) if matches!(probe.seen, Seen::Confirmed(_)) => {
                return self.link_time(probe.sent, "the change is requested");
            }
            _ => return None,
        };
        match *event {
            Event::Recovered { partition, log_start, log_end, .. } => {
                self.recovery(entry, partition, log_start..log_end)
            }
            Event::ProducersKnown { partition, .. } | Event::TransactionsKnown { partition, .. } => {
                self.producer_state(entry, partition)
            }
            Event::RecordsCompared { record: Some(ref record), .. } => {
                self.record(&Key(record.0.as_str().into()), record.1, entry.time)
            }
            Event::Appended { partition, .. } => self.divergence(partition, entry.index, &entry.node),
            Event::HighWatermarkAdvanced { partition, .. } => {
                self.divergence(partition, entry.index, &entry.node).or_else(|| self.decision())
            }
            Event::FollowerCounted { partition, follower, .. } => {
                let name = NodeName(format!("broker {follower}").into());
                self.divergence(partition, entry.index, &name).or_else(|| self.decision())
            }
            Event::Acked { .. }
            | Event::VoteGranted { .. }
            | Event::VoteCast { .. }
            | Event::InSyncProposed { .. }
            | Event::LogStartAdvanced { .. } => self.decision(),
            Event::LogDamaged { partition } => self.damage(entry, partition),
            Event::Synced { partition, .. } => self.shortened(entry, partition),
            Event::Truncated { partition, to, .. } => self.truncation(entry, partition, to),
            Event::Compacted { partition, .. } => self.compaction(entry, partition),
            Event::BecameLeader { partition, epoch, .. } => self.election(entry, partition, epoch),
            Event::PartitionChanged { .. }
            | Event::ReplicasChanged { .. }
            | Event::BrokerRegistered { .. }
            | Event::LevelFinalized { .. }
            | Event::NewerRecordApplied { .. } => self.controller_decision(entry),
            Event::MetadataApplied { end, digest } => self.image_difference(entry, end, digest),
            Event::SnapshotLoaded { end, digest, .. } => {
                self.image_difference(entry, end, digest);
                self.loaded_snapshot(entry, end, digest)
            }
            Event::SnapshotTaken { end, .. } => self.snapshot_content(entry, end),
            Event::ClientFailed { kind: FatalError::Fenced { producer, epoch, .. }, .. } => {
                self.fenced(producer, epoch, entry.time)
            }
            Event::DecisionsCompared { .. } => self.state_difference(entry),
            _ => None,
        }
    }

    /// The event of the last link is itself what its node should not have done.
    fn decision(&mut self) -> Option<()> {
        self.chain.last_mut()?.note = REJECTED.into();
        Some(())
    }

    fn link(&mut self, entry: &Entry, note: impl Into<String>) -> Option<()> {
        self.chain.push(Link { event: entry.index, note: note.into(), is_event: true });
        Some(())
    }

    fn link_time(&mut self, time: Time, note: &str) -> Option<()> {
        self.chain.push(Link { event: self.until(time).last()?.index, note: note.into(), is_event: false });
        Some(())
    }

    fn until(&self, time: Time) -> &'a [Entry] {
        &self.entries[..self.entries.partition_point(|entry| entry.time <= time)]
    }

    fn before(&self, index: u64) -> &'a [Entry] {
        &self.entries[..self.entries.partition_point(|entry| entry.index < index)]
    }

    fn after(&self, index: u64) -> &'a [Entry] {
        &self.entries[self.before(index + 1).len()..]
    }

    /// The earlier entries of the same process, latest first.
    fn in_process(&self, entry: &'a Entry) -> impl Iterator<Item = &'a Entry> + use<'a> {
        on(&entry.node, self.before(entry.index)).rev().take_while(|earlier| earlier.what != What::NodeStarted)
    }
}

fn on<'a>(node: &NodeName, entries: &'a [Entry]) -> impl DoubleEndedIterator<Item = &'a Entry> {
    entries.iter().filter(move |entry| entry.node == *node)
}

/// The first of the entries whose event matches a pattern.
macro_rules! find {
    ($entries:expr, $pattern:pat $(if $guard:expr)?) => {
        $entries.find(|entry| matches!(entry.what, evidence::What::Witnessed($pattern) $(if $guard)?))
    };
}
use find;
