//! A transaction has one decision, the same in every log (KIP-98).
//!
//! Broken if a producer's epoch is told in one place that it is committed and in another that it is aborted; or if a log is told before
//! a coordinator decided. Since KIP-890 each transaction has an epoch of its own. A producer that keeps its epoch can write the next one once
//! logs have been told of the last.

use std::collections::BTreeMap;

use evidence::{Entry, What};
use model::{Event, Offset, PartitionId, ProducerId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct ATransactionHasOneDecision {
    /// By producer and epoch, of the last transaction.
    decided: BTreeMap<(ProducerId, i16), Decided>,
    /// Where logs were told of producers that keep their epoch: replicas copy that later, when the next transaction may have been decided.
    told: BTreeMap<(PartitionId, Offset), bool>,
    judged: u64,
}

#[derive(Clone, Copy)]
struct Decided {
    is_commit: bool,
    keeps_epoch: bool,
    /// At least one log has been.
    is_told: bool,
}

fn word(is_commit: bool) -> &'static str {
    if is_commit { "committed" } else { "aborted" }
}

impl Invariant for ATransactionHasOneDecision {
    fn name(&self) -> &'static str {
        "a transaction has one decision"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let name = before.name(node);
        match entry.what {
            What::Witnessed(Event::TransactionDecided {
                producer,
                producer_epoch: epoch,
                keeps_epoch,
                is_commit,
                ..
            }) => {
                self.judged += 1;
                let decided = Decided { is_commit, keeps_epoch, is_told: false };
                let before = self.decided.insert((producer, epoch), decided);
                let may_differ = |before: &Decided| before.keeps_epoch && before.is_told;
                if before.is_some_and(|before| before.is_commit != is_commit && !may_differ(&before)) {
                    let (now, then) = (word(is_commit), word(!is_commit));
                    return Err(format!(
                        "{name} decides that the transaction of producer {producer}, epoch {epoch}, is {now}, but it \
                         was already {then}"
                    ));
                }
            }
            What::Witnessed(Event::TransactionMarked {
                partition,
                producer,
                producer_epoch: epoch,
                is_commit,
                offset,
                ..
            }) => {
                self.judged += 1;
                // A leader copies nothing: it may write anew where a marker was truncated.
                let leads = before.replica(partition, node).is_some_and(|replica| replica.leading.is_some());
                let is_copy = !leads && self.told.get(&(partition, offset)) == Some(&is_commit);
                let why = match self.decided.get_mut(&(producer, epoch)) {
                    Some(decided) if decided.keeps_epoch && is_copy => return Ok(()),
                    Some(decided) if decided.is_commit == is_commit => {
                        if decided.keeps_epoch {
                            self.told.insert((partition, offset), is_commit);
                        }
                        decided.is_told = true;
                        return Ok(());
                    }
                    Some(decided) => format!("the coordinator decided that it is {}", word(decided.is_commit)),
                    None => "no coordinator has decided that".into(),
                };
                return Err(format!(
                    "{partition}: a marker on {name} says that the transaction of producer {producer}, epoch {epoch}, \
                     is {}, but {why}",
                    word(is_commit)
                ));
            }
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
