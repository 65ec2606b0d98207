//! The committed prefix never changes: state machine safety (Raft), Kafka's `ConsistentCommittedData`.
//!
//! Violated if a leader commits a different batch than an earlier leader committed at those offsets. The high watermark
//! of a follower or new leader may lag, so only the range that a leader newly commits is compared. An allowed unclean
//! election truncates the prefix to the new leader's log.

use evidence::{Entry, What};
use model::{Event, Offset};

use crate::trace::{Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct CommittedPrefixNeverChanges {
    judged: u64,
}

impl Invariant for CommittedPrefixNeverChanges {
    fn name(&self) -> &'static str {
        "the committed prefix never changes"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::HighWatermarkAdvanced]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let What::Witnessed(Event::HighWatermarkAdvanced { partition, epoch, to }) = entry.what else { return Ok(()) };
        let Some(replica) = before.replica(partition, node).filter(|replica| replica.leading == Some(epoch)) else {
            return Ok(());
        };
        self.judged += 1;
        let Some(state) = before.partition(partition) else { return Ok(()) };
        let from = replica.high_watermark.min(to);
        match replica.log.conflict(&state.canonical, from.max(Offset::ZERO), to) {
            None => Ok(()),
            Some(_) if before.excuses_epoch(epoch, node, partition) => Ok(()),
            Some((ours, committed)) => Err(format!(
                "{}, leader of {partition} in epoch {epoch}, commits {ours}, \
                 but {committed} was committed there before",
                before.name(node)
            )),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
