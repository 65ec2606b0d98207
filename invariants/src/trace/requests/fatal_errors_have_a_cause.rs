//! A client gets a fatal error only if something in the run explains it (KIP-360, KIP-588, KIP-890).
//!
//! Fatal is what ends Kafka's Java client or librdkafka. The causes:
//!
//! ```text
//!   a transactional producer is fenced     another producer took its id, or the id expired
//!                                          its transaction timed out, unless it tries to abort and continue
//!                                          an EndTxn of its own came late, with transaction version 1
//!   an idempotent producer is unknown      a replica has lost the start of its log
//!   both, or a gap in sequence numbers     committed data or a topic was lost, or a disk was damaged before
//!   a client is excluded                   the configuration, or another member; not examined
//!   an error that it does not expect       none
//! ```
//! It is judged at the end, because the invariant that explains a broker's wrong state says more than this one.

use std::collections::BTreeMap;

use evidence::{Entry, What};
use model::{Event, FatalError, FenceReason, LogStartReason, Offset, ProducerId};

use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

#[derive(Clone)]
pub(crate) struct FatalErrorsHaveACause {
    /// The last epoch of each producer that a successor or the expiry of its id has ended.
    replaced: BTreeMap<ProducerId, i16>,
    /// The same for timeouts.
    timed_out: BTreeMap<ProducerId, i16>,
    flush_on_commit: bool,
    may_have_lost_data: bool,
    may_have_reset_a_log: bool,
    /// The first error that only a loss of data could explain.
    suspect: Option<(String, Clue)>,
    unexpected: Option<(String, Clue)>,
    judged: u64,
}

impl FatalErrorsHaveACause {
    pub(crate) fn new(flush_on_commit: bool) -> FatalErrorsHaveACause {
        FatalErrorsHaveACause {
            replaced: BTreeMap::new(),
            timed_out: BTreeMap::new(),
            flush_on_commit,
            may_have_lost_data: false,
            may_have_reset_a_log: false,
            suspect: None,
            unexpected: None,
            judged: 0,
        }
    }

    /// What should have happened before this error, if it has not.
    fn missing_cause(&self, kind: FatalError, error: &str, world: &World) -> Option<String> {
        match kind {
            FatalError::Fenced { producer, epoch, is_recovering, has_lost_requests } => {
                let has_ended = |of: &BTreeMap<_, i16>| of.get(&producer).is_some_and(|last| epoch <= *last);
                if has_ended(&self.replaced) || has_lost_requests || has_ended(&self.timed_out) && !is_recovering {
                    return None;
                }
                Some(format!("no other producer has replaced producer {producer}, epoch {epoch}"))
            }
            FatalError::OutOfSequence => Some("all its earlier batches were acknowledged".into()),
            FatalError::UnknownProducer if self.may_have_reset_a_log => None,
            FatalError::UnknownProducer => Some("no replica has lost its producer state".into()),
            FatalError::Excluded
                if error == "GroupMaxSizeReached" && world.orders.configured("group.max.size").is_none() =>
            {
                Some("the size of groups is not limited".into())
            }
            FatalError::Excluded => None,
            FatalError::Unexpected => Some("Kafka does not respond to that request with this error".into()),
        }
    }
}

impl Invariant for FatalErrorsHaveACause {
    fn name(&self) -> &'static str {
        "a fatal error has a cause"
    }

    fn is_rolled_back_by_restore(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let event = match &entry.what {
            What::Witnessed(event) => event,
            What::DiskHurt { .. } | What::Operator(_) => {
                self.may_have_lost_data = true;
                return Ok(());
            }
            What::PowerLost => {
                self.may_have_lost_data |= !self.flush_on_commit;
                return Ok(());
            }
            _ => return Ok(()),
        };
        match *event {
            Event::ProducerFenced { producer, producer_epoch, reason } => {
                let ended = if reason == FenceReason::Timeout { &mut self.timed_out } else { &mut self.replaced };
                let last = ended.entry(producer).or_insert(producer_epoch);
                *last = producer_epoch.max(*last);
            }
            Event::LogBegunAnew { .. } | Event::LogStartAdvanced { reason: LogStartReason::BehindLeader, .. } => {
                self.may_have_reset_a_log = true;
            }
            Event::Recovered { log_start, .. } => self.may_have_reset_a_log |= Offset::ZERO < log_start,
            // Clients that did not fail count too.
            Event::TransactionDecided { .. } => self.judged += 1,
            Event::ClientFailed { ref request, ref error, kind } => {
                self.judged += 1;
                let Some(why) = self.missing_cause(kind, error, before) else { return Ok(()) };
                if self.may_have_lost_data && kind != FatalError::Unexpected {
                    return Ok(());
                }
                let (name, at) = (before.name(node), entry.time.0 as f64 / 1e9);
                let first = if kind == FatalError::Unexpected { &mut self.unexpected } else { &mut self.suspect };
                let why = format!("{request} of {name} failed at {at:.3} s with the fatal {error}, but {why}");
                first.get_or_insert((why, Clue::Event(entry.index)));
            }
            _ => {}
        }
        Ok(())
    }

    fn at_end(&self, world: &World) -> Result<(), (String, Clue)> {
        let is_lost = |id: model::PartitionId| {
            world.is_removed(id.topic) || world.partition(id).is_some_and(|state| state.has_given_up())
        };
        let has_lost_data = world.partitions().any(is_lost);
        let suspect = self.suspect.as_ref().filter(|_| !has_lost_data);
        self.unexpected.as_ref().or(suspect).cloned().map_or(Ok(()), Err)
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
