//! A client gets a fatal error only if something in the run explains it (KIP-360, KIP-588, KIP-890).
//!
//! Fatal is what ends Kafka's Java client or librdkafka. The causes:
//!
//! ```text
//!   a transactional producer is fenced     another producer took its id, or the id expired
//!                                          its transaction timed out, unless it tries to abort and continue
//!                                          an EndTxn of its own came late, with transaction version 1
//!   an idempotent producer is unknown      a replica has lost the start of its log
//!   both, or a gap in sequence numbers     none; excused if a partition that the client uses has lost data before
//!   a gap in sequence numbers              also excused if a replica had expired the producer
//!   a client is excluded                   the configuration, or another member; not examined
//!   an error that it does not expect       none
//! ```
//! It is judged at the end, because the invariant that explains a broker's wrong state says more than this one.

use std::time::Duration;

use evidence::{Entry, Excuse, OperatorStep, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, FatalError, FenceReason, LogStartReason, Offset, PartitionId, ProducerId, Time};

use crate::Clue;
use crate::trace::{Frequent, Invariant, NodeId, World};

const SIZE_KEYS: [&str; 2] = ["group.max.size", "group.streams.max.size"];

/// The batches that a simulated producer has under way end within this time.
const IN_FLIGHT_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Default)]
pub(crate) struct FatalErrorsHaveACause {
    /// The last epoch of each producer that a successor or the expiry of its id has ended.
    replaced: SortedMap<ProducerId, i16>,
    /// The same for timeouts.
    timed_out: SortedMap<ProducerId, i16>,
    /// The checksum of the last batch that each client has sent to each partition.
    written: SortedMap<(PartitionId, NodeId), u32>,
    /// The client whose batch was just appended, if that was its last one.
    appended_for: Option<NodeId>,
    /// The client that uses each producer id.
    owners: SortedMap<ProducerId, NodeId>,
    /// Partitions of which a replica may have lost its producer state.
    reset: SortedSet<PartitionId>,
    /// When a replica first expired each producer.
    expired: SortedMap<(PartitionId, ProducerId), Time>,
    /// When a leader last found a gap in the sequence of such a producer, and when that had expired. A replica accepts
    /// an old batch of an expired producer again, and then expects the one after it. `producer state matches the log`
    /// judges the gap.
    gaps_after_expiry: SortedMap<(PartitionId, ProducerId), (Time, Time)>,
    /// When each client first had a sequence error after each loss.
    noticed: SortedMap<(NodeId, (Time, PartitionId)), Time>,
    restored_at: Option<Time>,
    first: Option<(String, Clue)>,
    judged: u64,
}

impl FatalErrorsHaveACause {
    /// A batch that names its topic may reach a new topic of that name.
    fn writes(&self, client: NodeId, partition: PartitionId, world: &World) -> bool {
        world.namesakes(partition).chain([partition]).any(|id| self.written.contains_key(&(id, client)))
    }

    /// True if state that this error depends on may have been lost.
    fn is_excused(&self, kind: FatalError, client: NodeId, world: &World) -> bool {
        // A producer fixes a lost sequence with its next epoch. A coordinator that has lost epochs can be many behind.
        let is_over = |loss| {
            !matches!(kind, FatalError::Fenced { .. })
                && self.noticed.get(&(client, loss)).is_some_and(|at| IN_FLIGHT_MAX < world.now.since(*at))
        };
        let has_lost_data = |id: PartitionId| {
            world.excuses_loss(client, id, |loss| !is_over((loss.until, id)))
                || world.excuses(Excuse::DeletedTopic, client, id)
                || world.replicas(id).any(|(node, replica)| {
                    let excuses = |excuse, since| world.excuses_since(excuse, Some(node), Some(id), since);
                    excuses(Excuse::DamagedLog, replica.damaged_at)
                        || excuses(
                            Excuse::RolledBackDisk,
                            replica.rolled_back_at.or(self.restored_at).filter(|at| !is_over((*at, id))),
                        )
                })
        };
        let is_used = |id: &PartitionId| match kind {
            FatalError::Fenced { .. } => world.is_internal(*id) || self.writes(client, *id, world),
            FatalError::OutOfSequence | FatalError::UnknownProducer => self.writes(client, *id, world),
            FatalError::Excluded | FatalError::Unexpected => false,
        };
        let has_expired = |id: PartitionId| {
            let since = self.gaps_after_expiry.iter().find_map(|(&(partition, producer), &(at, since))| {
                let is_own = self.owners.get(&producer).is_none_or(|owner| *owner == client);
                (partition == id && is_own && world.now.since(at) <= IN_FLIGHT_MAX).then_some(since)
            });
            kind == FatalError::OutOfSequence
                && world.excuses_since(Excuse::ExpiredProducer, Some(client), Some(id), since)
        };
        world.partitions().filter(is_used).any(|id| has_lost_data(id) || has_expired(id))
    }

    /// Charges an error to the oldest loss that can still explain it.
    fn notice_loss(&mut self, client: NodeId, world: &World) {
        let losses = world.partitions().filter(|id| self.writes(client, *id, world)).flat_map(|id| {
            let rollbacks = world.replicas(id).filter_map(|(_, replica)| replica.rolled_back_at);
            world.losses(id).map(|loss| loss.until).chain(rollbacks).map(move |at| (at, id))
        });
        let is_recent = |at: &Time| world.now.since(*at) <= IN_FLIGHT_MAX;
        let next = losses.filter(|loss| self.noticed.get(&(client, *loss)).is_none_or(is_recent)).min();
        if let Some(loss) = next {
            self.noticed.entry((client, loss)).or_insert(world.now);
        }
    }

    /// What should have happened before this error, if it has not.
    fn missing_cause(&self, kind: FatalError, error: &str, client: NodeId, world: &World) -> Option<String> {
        match kind {
            FatalError::Fenced { producer, epoch, is_recovering, has_lost_requests } => {
                let has_ended = |of: &SortedMap<_, i16>| of.get(&producer).is_some_and(|last| epoch <= *last);
                if has_ended(&self.replaced) || has_lost_requests || has_ended(&self.timed_out) && !is_recovering {
                    return None;
                }
                Some(format!("no other producer has replaced producer {producer}, epoch {epoch}"))
            }
            FatalError::OutOfSequence => Some("all its earlier batches were acknowledged".into()),
            FatalError::UnknownProducer if self.reset.iter().any(|id| self.writes(client, *id, world)) => None,
            FatalError::UnknownProducer => Some("no replica has lost its producer state".into()),
            FatalError::Excluded
                if error == "GroupMaxSizeReached"
                    && SIZE_KEYS.iter().all(|key| world.orders.configured(key).is_none()) =>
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

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::BatchSent, Frequent::Appended, Frequent::ProducerAppended]
    }

    fn is_rolled_back_by_restore(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let event = match &entry.what {
            What::Witnessed(event) => event,
            What::Operator(OperatorStep::BackupRestored) => {
                self.restored_at = Some(entry.time);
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
            Event::BatchSent { partition, crc } => _ = self.written.insert((partition, node), crc),
            Event::Appended { partition, crc, .. } => {
                let sender = self.written.iter().find(|((id, _), last)| *id == partition && **last == crc);
                self.appended_for = sender.map(|((_, client), _)| *client);
            }
            Event::ProducerAppended { producer, .. } => {
                self.owners.extend(self.appended_for.take().map(|client| (producer, client)));
            }
            Event::LogBegunAnew { partition, .. }
            | Event::LogStartAdvanced { partition, reason: LogStartReason::BehindLeader, .. }
            | Event::Recovered { partition, log_start: Offset(1..), .. } => _ = self.reset.insert(partition),
            Event::ProducerForgotten { partition, producer } => {
                self.expired.entry((partition, producer)).or_insert(entry.time);
            }
            Event::SequenceQuestioned { partition, producer, expected: 1.., .. } => {
                let since = self.expired.get(&(partition, producer));
                self.gaps_after_expiry.extend(since.map(|since| ((partition, producer), (entry.time, *since))));
            }
            // Clients that did not fail count too.
            Event::TransactionDecided { .. } => self.judged += 1,
            Event::ClientFailed { ref request, ref error, kind } => {
                self.judged += 1;
                let Some(why) = self.missing_cause(kind, error, node, before) else { return Ok(()) };
                if self.is_excused(kind, node, before) {
                    if !matches!(kind, FatalError::Fenced { .. }) {
                        self.notice_loss(node, before);
                    }
                    return Ok(());
                }
                let (name, at) = (before.name(node), entry.time.seconds());
                let why = format!("{request} of {name} failed at {at:.3} s with the fatal {error}, but {why}");
                self.first.get_or_insert((why, Clue::Event(entry.index)));
            }
            _ => {}
        }
        Ok(())
    }

    fn at_end(&self, _: &World) -> Result<(), (String, Clue)> {
        self.first.clone().map_or(Ok(()), Err)
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
