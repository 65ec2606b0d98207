//! A broker's producer state equals the state rebuilt from its log (KIP-98).
//!
//! Violated if the state that a replica reports after a truncation or on becoming leader differs from a replay of its
//! log, apart from expired producers. With extra state it takes a lost batch for a duplicate; with missing state, a
//! duplicate for a new batch. Not checked below the log start offset, or if a fault has damaged the log on this node.
//! Compaction keeps only each producer's last batches for certain. If an unclean election then removes those, state
//! that depends on earlier ones is unknown and not checked.
//!
//! A follower whose log ends below its leader's start offset empties the log and forgets all producers, as Kafka does
//! (`truncateFullyAndStartAt`). The next marker of a producer is then the first that it knows of that producer.
//!
//! Also violated if a leader rejects a batch for a sequence gap although the batches in the gap were acknowledged. A
//! deposed leader's state is stale, so it must not reject on that basis. A leader that has expired the producer
//! since may: a marker then gives the producer a state without a sequence, as in Kafka (`ProducerAppendInfo`).

use evidence::{Entry, Excuse, Harm, OperatorStep, What};
use model::remote::RemoteEvent;
use model::sorted::{SortedMap, SortedSet};
use model::{
    Event, Marker, Offset, PartitionId, Producer, ProducerId, ProducerStamp, ProducerSummary, Producers, Time,
    Timestamp,
};

use crate::trace::{Frequent, Invariant, NodeId, World};

/// A pending sequence check: the producer, the expected sequence, and the last one acknowledged by then.
type Question = ((ProducerId, i16), i32, Acknowledged);

#[derive(Clone, Default)]
pub(crate) struct ProducerStateIsItsRebuild {
    flush_on_commit: bool,
    logs: SortedMap<(PartitionId, NodeId), Log>,
    /// The last sequence of each producer and epoch that was acknowledged as being on every in-sync replica.
    acknowledged: SortedMap<(PartitionId, ProducerId, i16), Acknowledged>,
    /// The furthest that a reset has taken a replica. It knows no producer that wrote only below that.
    skipped: SortedMap<PartitionId, Offset>,
    /// When a producer repeated a sequence at a replica that had forgotten it, which then accepts any.
    restarted: SortedMap<(PartitionId, ProducerId, i16), Time>,
    questions: SortedMap<(PartitionId, NodeId, u64), Question>,
    /// The logs on each node's disk when the operator last saved it.
    saved: SortedMap<(PartitionId, NodeId), Log>,
    /// The producers behind the digest that is about to be reported.
    listed: Option<Vec<ProducerSummary>>,
    judged: u64,
}

/// A sequence, and the base offset of its batch.
type Acknowledged = (i32, Offset);

#[derive(Clone, Copy)]
enum Written {
    Batch(ProducerStamp),
    Marker(Marker),
    /// A marker that keeps the producer's epoch, and so does not affect sequences.
    MarkerWithin(Marker),
}

impl Written {
    fn producer(&self) -> ProducerId {
        match self {
            Written::Batch(stamp) => stamp.id,
            Written::Marker(marker) | Written::MarkerWithin(marker) => marker.producer,
        }
    }

    fn epoch(&self) -> i16 {
        match self {
            Written::Batch(stamp) => stamp.epoch,
            Written::Marker(marker) | Written::MarkerWithin(marker) => marker.epoch,
        }
    }
}

#[derive(Clone, Default)]
struct Log {
    /// Producers' batches and markers, with their base and end offsets.
    batches: Vec<(Written, Offset, Offset)>,
    /// Those that the last truncations removed. A power loss can undo a truncation that is not synced yet.
    truncated: Vec<(Written, Offset, Offset)>,
    /// Each producer's last epoch, and its epoch at the log start, which a broker remembers.
    epochs: SortedMap<ProducerId, i16>,
    epochs_below: SortedMap<ProducerId, i16>,
    /// Producers that wrote only below the start of a log that was recovered empty, or that began to adopt its leader's
    /// state: the broker may or may not remember them.
    maybe_forgotten: SortedSet<ProducerId>,
    /// Base offsets of batches that may or may not be in the broker's state: those that compaction may have removed in
    /// favour of later, now truncated ones, and the first marker of a producer in `maybe_forgotten`.
    faded: SortedSet<Offset>,
    has_forgotten: bool,
    /// When each producer last expired, and where the log ended then.
    expired: SortedMap<ProducerId, (Time, Offset)>,
    /// The last sequence that it had of each producer and epoch then, and the base offset of that batch.
    last_before_expiry: SortedMap<(ProducerId, i16), (i32, Offset)>,
    /// Part of the log predates the trace, a power loss may have undone a truncation, or an untraced replay may have
    /// restored an expired producer.
    is_in_doubt: bool,
}

impl Log {
    /// `None` if the trace does not determine the state.
    fn rebuild(&self, start: Offset) -> Option<Producers> {
        let mut producers = Producers::default();
        for (written, base, end) in self.batches.iter().filter(|(_, _, end)| start < *end) {
            match written {
                Written::Batch(stamp) => producers.note(stamp, *base, *end),
                // Sequence validation ignores timestamps.
                Written::Marker(marker) => producers.end_transaction(marker, *base, Timestamp::default()),
                Written::MarkerWithin(_) => {}
            }
        }
        let has_faded = |(_, producer): (ProducerId, &Producer)| {
            producer.batches.iter().any(|batch| self.faded.contains(&batch.base))
        };
        (!self.is_in_doubt && !producers.iter().any(has_faded)).then_some(producers)
    }

    fn push(&mut self, written: Written, base: Offset, end: Offset) {
        let before = self.epochs.insert(written.producer(), written.epoch());
        let is_marker = matches!(written, Written::Marker(_));
        if is_marker && before.is_none() && self.maybe_forgotten.contains(&written.producer()) {
            self.faded.insert(base);
        }
        let written = match written {
            Written::Marker(marker) if before == Some(marker.epoch) => Written::MarkerWithin(marker),
            written => written,
        };
        self.batches.push((written, base, end));
    }

    fn begins_at(&mut self, start: Offset) {
        for (written, _, _) in self.batches.extract_if(.., |(_, _, end)| *end <= start) {
            self.epochs_below.insert(written.producer(), written.epoch());
        }
    }

    /// Truncates to `end`. `is_faded` tells whether compaction may have removed the batch at a base offset.
    fn ends_at(&mut self, end: Offset, is_faded: impl Fn(Offset) -> bool) {
        let count = self.batches.len();
        self.batches.retain(|(_, _, last)| *last <= end);
        self.faded.retain(|base| *base < end);
        if self.batches.len() < count {
            self.epochs = self.epochs_below.clone();
            self.epochs.extend(self.batches.iter().map(|(written, _, _)| (written.producer(), written.epoch())));
            self.faded.extend(self.batches.iter().map(|(_, base, _)| *base).filter(|base| is_faded(*base)));
        }
        self.is_in_doubt |= self.has_forgotten;
    }

    /// Recovery found no batch. The log may have been reset to `start` just before a crash, which no event reports.
    fn recover_empty(&mut self, start: Offset) {
        let before = std::mem::take(self);
        if Offset::ZERO < start {
            self.maybe_forgotten = before.maybe_forgotten;
            self.maybe_forgotten.extend(before.epochs.into_keys());
            (self.has_forgotten, self.is_in_doubt) = (before.has_forgotten, before.is_in_doubt);
        }
    }

    fn forgets(&mut self, producer: ProducerId, at: Time, end: Offset) {
        self.expired.insert(producer, (at, end));
        self.last_before_expiry.extend(self.batches.iter().rev().find_map(|(written, base, _)| match written {
            Written::Batch(last) if last.id == producer => Some(((producer, last.epoch), (last.last_sequence, *base))),
            _ => None,
        }));
        self.batches.retain(|(written, _, _)| written.producer() != producer);
        self.epochs.remove(&producer);
        self.epochs_below.remove(&producer);
        self.has_forgotten = true;
    }
}

impl ProducerStateIsItsRebuild {
    pub(crate) fn new(flush_on_commit: bool) -> ProducerStateIsItsRebuild {
        ProducerStateIsItsRebuild { flush_on_commit, ..ProducerStateIsItsRebuild::default() }
    }

    fn acknowledges(&mut self, partition: PartitionId, node: NodeId, base: Offset) {
        let Some(log) = self.logs.get(&(partition, node)) else { return };
        let Some((Written::Batch(stamp), _, _)) = log.batches.iter().rev().find(|(_, first, _)| *first == base) else {
            return;
        };
        // A leader that has lost the producer's state accepts an old epoch too.
        let later_epochs = (partition, stamp.id, stamp.epoch.saturating_add(1))..=(partition, stamp.id, i16::MAX);
        self.acknowledged.extract_if(later_epochs, |_, (_, earlier)| *earlier < base).for_each(drop);
        let last = self.acknowledged.entry((partition, stamp.id, stamp.epoch)).or_insert((stamp.last_sequence, base));
        // A retried batch may be acknowledged after later ones. A producer that has expired may start anywhere.
        if comes_before(last.0, stamp.last_sequence) || last.1 < base {
            *last = (stamp.last_sequence, base);
        }
    }

    /// The replica continues with an empty log at `to`, and without any producer.
    fn reset(&mut self, partition: PartitionId, node: NodeId, to: Offset) {
        *self.log(partition, node) = Log::default();
        let skipped = self.skipped.entry(partition).or_default();
        *skipped = to.max(*skipped);
    }

    fn log(&mut self, partition: PartitionId, node: NodeId) -> &mut Log {
        self.logs.entry((partition, node)).or_default()
    }
}

/// True if compaction may have removed the batch at `base`. Only an unclean election truncates into the compacted
/// range; otherwise each producer's last batches remain.
fn is_faded(world: &World, partition: PartitionId, node: NodeId, base: Offset) -> bool {
    let batch = world.replica(partition, node).and_then(|replica| replica.log.holding(base));
    batch.is_some_and(|batch| batch.is_compacted()) && world.excuses_loss_after(node, partition, base)
}

/// Describes the first producer whose state in memory is not that of the log.
fn difference(in_memory: &[ProducerSummary], in_log: &Producers) -> Option<String> {
    let in_log = ProducerSummary::all(in_log);
    let find = |all: &[ProducerSummary], id| all.iter().find(|producer| producer.id == id).copied();
    let mut ids = in_memory.iter().chain(&in_log).map(|producer| producer.id);
    let id = ids.find(|&id| find(in_memory, id) != find(&in_log, id))?;
    let [in_memory, in_log] = [in_memory, &in_log].map(|all| match find(all, id) {
        None => "no state".to_owned(),
        Some(ProducerSummary { epoch, last: None, .. }) => format!("epoch {epoch} and no batch"),
        Some(ProducerSummary { epoch, last: Some((sequence, offset)), batches, .. }) => {
            format!("epoch {epoch} and {batches} batches up to sequence {sequence} at offset {offset}")
        }
    });
    Some(format!(": producer {id} has {in_memory} in memory, and {in_log} in the log"))
}

/// Compares sequence numbers with wraparound.
fn comes_before(earlier: i32, later: i32) -> bool {
    let distance = later.wrapping_sub(earlier) & i32::MAX;
    0 < distance && distance < i32::MAX / 2
}

impl Invariant for ProducerStateIsItsRebuild {
    fn name(&self) -> &'static str {
        "producer state equals its rebuild"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::ProducerAppended, Frequent::Acked]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let event = match &entry.what {
            What::Witnessed(event) => event,
            What::DiskHurt { harm: Harm::Wiped, .. } => {
                self.logs.retain(|(_, owner), _| *owner != node);
                return Ok(());
            }
            What::Operator(OperatorStep::DiskSaved) => {
                let own = self.logs.iter().filter(|((_, owner), _)| *owner == node);
                self.saved.extend(own.map(|(id, log)| (*id, log.clone())));
                return Ok(());
            }
            What::Operator(OperatorStep::DiskPutBack { directories }) => {
                let partitions = directories.iter().filter_map(|path| before.partition_of(&format!("{path}/")));
                self.logs.extend(partitions.filter_map(|partition| self.saved.remove_entry(&(partition, node))));
                return Ok(());
            }
            _ => {
                if let Some(RemoteEvent::AdoptsProducers { partition, producers }) = before.remote_event() {
                    self.log(partition, node).maybe_forgotten.extend(producers);
                }
                return Ok(());
            }
        };
        match *event {
            Event::ProducerAppended {
                partition,
                producer: id,
                producer_epoch: epoch,
                first_sequence,
                last_sequence,
                base,
                end,
            } => {
                // Sequence validation ignores timestamps.
                let stamp = ProducerStamp { id, epoch, first_sequence, last_sequence, timestamp: Timestamp::default() };
                let log = self.log(partition, node);
                let expired = log.expired.get(&id).map(|(_, end)| *end);
                // A batch that was in doubt when its producer expired may still be acknowledged by the next leader.
                let written = log.last_before_expiry.get(&(id, epoch)).copied();
                let forgotten_below = expired.max(self.skipped.get(&partition).copied());
                let is_repeated = |(last, earlier): Acknowledged| {
                    earlier < base && !comes_before(last, first_sequence) && Some(earlier) < forgotten_below
                };
                if self.acknowledged.get(&(partition, id, epoch)).copied().into_iter().chain(written).any(is_repeated) {
                    self.restarted.entry((partition, id, epoch)).or_insert(entry.time);
                }
                self.log(partition, node).push(Written::Batch(stamp), base, end);
            }
            Event::TransactionMarked {
                partition,
                producer,
                producer_epoch: epoch,
                coordinator_epoch,
                is_commit,
                offset,
            } => {
                let marker = Marker { producer, epoch, is_commit, coordinator_epoch };
                self.log(partition, node).push(Written::Marker(marker), offset, offset.plus(1));
            }
            Event::Acked { partition, base, acks: -1, .. } if self.flush_on_commit => {
                self.acknowledges(partition, node, base);
            }
            Event::SequenceQuestioned { partition, producer, producer_epoch, expected, question } => {
                let known = self.acknowledged.get(&(partition, producer, producer_epoch));
                // Ids are reused after a restart.
                self.questions.remove(&(partition, node, question));
                if let Some(&last) = known {
                    self.questions.insert((partition, node, question), ((producer, producer_epoch), expected, last));
                }
            }
            Event::SequenceRefused { partition, question } => {
                let Some(((producer, epoch), expected, (last, base))) =
                    self.questions.remove(&(partition, node, question))
                else {
                    return Ok(());
                };
                self.judged += 1;
                let restarted_at = self.restarted.get(&(partition, producer, epoch)).copied();
                let log = self.log(partition, node);
                let expired = log.expired.get(&producer);
                // A broker accepts any sequence of a producer that it has expired, even one that it has had.
                let has_restarted = |end: Offset| {
                    let mut later = log.batches.iter().filter(|(_, first, _)| end <= *first);
                    later.any(|(written, ..)| matches!(written, Written::Batch(stamp) if stamp.id == producer))
                };
                let expired = expired.filter(|(_, end)| base < *end && (expected == 0 || has_restarted(*end)));
                let expired_at = expired.map(|(at, _)| *at).or(restarted_at);
                if !comes_before(last, expected)
                    && !before.excuses_since(Excuse::ExpiredProducer, Some(node), Some(partition), expired_at)
                    && !before.excuses(Excuse::DamagedLog, node, partition)
                    && !before.excuses_loss_after(node, partition, base)
                    && !before.excuses_destroyed_on_disks(node, partition, base)
                {
                    let name = before.name(node);
                    return Err(format!(
                        "{partition}: {name} rejects a batch and expects sequence {expected}, but sequences up to \
                         {last} were already acknowledged"
                    ));
                }
            }
            Event::ProducerForgotten { partition, producer } => {
                let end = before.replica(partition, node).map_or(Offset::ZERO, |replica| replica.end);
                self.log(partition, node).forgets(producer, entry.time, end);
            }
            Event::Truncated { partition, to, .. } => {
                let follows_cut = before.replica(partition, node).is_some_and(|one| one.cut_unsafely == Some(one.end));
                let log = self.log(partition, node);
                log.truncated.retain(|_| follows_cut);
                log.truncated.splice(..0, log.batches.iter().filter(|(_, _, end)| to < *end).copied());
                log.ends_at(to, |base| is_faded(before, partition, node, base));
            }
            Event::Recovered { partition, log_start, log_end, .. } => {
                let is_new = !self.logs.contains_key(&(partition, node));
                let unsynced = before.replica(partition, node).filter(|one| one.lost_power && !self.flush_on_commit);
                // After a directory is put back, the broker may open a second log from another one.
                let is_other_copy = before.replica(partition, node).is_some_and(|one| {
                    one.rolled_back_at.is_some()
                        && (one.end.max(log_start) < log_end
                            || one
                                .second_log
                                .as_ref()
                                .is_some_and(|second| second.end == log_end && one.end != log_end))
                });
                let may_be_uncut = before
                    .replica(partition, node)
                    .is_some_and(|one| one.lost_power && one.cut_unsafely == Some(one.end));
                let log = self.log(partition, node);
                for (written, base, end) in std::mem::take(&mut log.truncated) {
                    if may_be_uncut && end <= log_end {
                        log.push(written, base, end);
                    }
                }
                log.is_in_doubt |= is_other_copy;
                log.is_in_doubt |= unsynced.and_then(|one| one.cut_unsafely).is_some_and(|cut| cut < log_end);
                log.ends_at(log_end, |base| is_faded(before, partition, node, base));
                log.is_in_doubt |= is_new && Offset::ZERO < log_end && !before.is_seen_from_start(node);
                if log_start == log_end {
                    log.recover_empty(log_start);
                }
            }
            Event::LogBegunAnew { partition, to } => self.reset(partition, node, to),
            Event::LogStartAdvanced { partition, to, .. } => {
                if before.replica(partition, node).is_some_and(|replica| replica.end < to) {
                    self.reset(partition, node, to);
                } else {
                    self.log(partition, node).begins_at(to);
                }
            }
            Event::ProducersListed { ref producers, .. } => self.listed = Some(producers.clone()),
            Event::ProducersKnown { partition, start, end, digest } => {
                let listed = self.listed.take();
                let Some(rebuilt) = self.log(partition, node).rebuild(start) else {
                    return Ok(());
                };
                self.judged += 1;
                if rebuilt.digest() != digest && !before.excuses(Excuse::DamagedLog, node, partition) {
                    let name = before.name(node);
                    let difference = listed.and_then(|listed| difference(&listed, &rebuilt)).unwrap_or_default();
                    return Err(format!(
                        "{partition}: the producer state of {name} differs from its log (offsets \
                         {start}..{end}){difference}"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
