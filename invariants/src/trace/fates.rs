//! What became of each batch, according to the trace. These notes are the brokers' side of the [ledger](crate::ledger).

use std::ops::Range;
use std::time::Duration;

use evidence::internal::{Discarded, Note, Replaced};
use evidence::{Annotation, Effect, Entry, Excuse, NodeName, Order, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, LeaderEpoch, Offset, PartitionId, ProducerId, Time};

use super::shadow::Batch;
use super::world::Partition;
use super::{NodeId, World};
use crate::ledger::Allowance;

/// A producer with `acks=0` learns of a failure only by sending: one batch is refused, the next finds the connection
/// closed, and the third asks for metadata.
const BATCHES_TO_NOTICE: usize = 3;
/// It may also have to wait for its metadata to expire, and for requests to dead brokers to time out.
const TIME_TO_NOTICE: Duration = Duration::from_secs(15);
const FOREVER: Time = Time(u64::MAX);

#[derive(Default)]
pub(crate) struct Fates {
    logs: SortedMap<PartitionId, Log>,
    /// The clients that each fault hits, or none if it can hit every client.
    faults: SortedMap<u32, (Range<Time>, Option<Vec<NodeName>>)>,
    /// When servers were down, also without a fault.
    outages: Vec<(NodeId, Range<Time>)>,
    /// When clients were paused.
    pauses: SortedMap<NodeId, Vec<Range<Time>>>,
    /// Since when each topic has a setting by which it may refuse a well-formed record.
    refusing: SortedMap<String, Time>,
}

#[derive(Default)]
struct Log {
    sent: Vec<(NodeId, Time, u32)>,
    /// The checksums before and after a leader recompressed a batch.
    recompressed: Vec<(u32, u32)>,
    acknowledged: Vec<Acknowledged>,
    /// Batches that were acknowledged after their producer's coordinator lost its state, though written before. The
    /// producer may have got the same epoch again, and sent other records that the leader took for a retry.
    repeated: Vec<Replaced>,
    /// For a transaction log: the times at which one of its producers, back at an epoch that the log had lost, wrote to
    /// the open transaction of that epoch. The leader then does not add its partition, and so gets no marker.
    continued: Vec<Replaced>,
    /// This many acknowledged batches were committed or discarded at the last election.
    settled: usize,
    /// Each leader's node, and the time and the event of its start.
    leaders: SortedMap<LeaderEpoch, (NodeId, Time, u64)>,
    starts: Vec<(Time, i64)>,
    expired: SortedSet<Time>,
    /// Where and when the batch with sequence 0 of each producer epoch was last written.
    first_batches: SortedMap<(ProducerId, i16), (Offset, Time)>,
    /// The last reset of each replica, unless the partition was tiered: the leader then sends its producer state.
    resets: SortedMap<NodeId, Offset>,
    /// From one write of a first batch to the next, by a replica whose reset had skipped it. Also the moments at which
    /// a replica forgot a producer by a wrong clock.
    skipped_producers: Vec<Range<Time>>,
    /// The replaced leaders that have missed a deletion: the offsets that they kept, and when they stepped down.
    deposed: Vec<(NodeId, Range<i64>, Time)>,
}

struct Acknowledged {
    batch: Batch,
    at: Time,
    by: NodeId,
    /// The first leader that lacked it, unless a later one had it again.
    discarded_in: Option<LeaderEpoch>,
    was_committed: bool,
}

impl Fates {
    /// Takes an entry before the world does.
    pub(crate) fn observe(&mut self, entry: &Entry, node: NodeId, world: &World) {
        let now = entry.time;
        match &entry.what {
            What::Witnessed(event) => self.witnessed(event, entry, node, world),
            What::FaultBegan { id, .. } => _ = self.faults.insert(*id, (now..FOREVER, None)),
            What::FaultEnded { id } => _ = self.faults.entry(*id).and_modify(|(period, _)| period.end = now),
            What::NodeCrashed | What::PowerLost | What::NodePaused | What::NodeStopped { .. }
                if world.broker(node).is_some() =>
            {
                self.outages.push((node, now..FOREVER));
            }
            What::NodePaused => self.pauses.entry(node).or_default().push(now..FOREVER),
            What::NodeStarted | What::NodeResumed => {
                let pauses = self.pauses.get_mut(&node).into_iter().flatten();
                pauses.for_each(|period| period.end = period.end.min(now));
                let own = self.outages.iter_mut().filter(|(of, _)| *of == node);
                own.for_each(|(_, period)| period.end = period.end.min(now));
            }
            What::Ordered {
                order: Order::MakeTopic { topic, settings, .. } | Order::SetTopic { topic, settings },
                ..
            } if settings.iter().any(|(name, value)| may_refuse_records(name, value)) => {
                self.refusing.entry(topic.clone()).or_insert(now);
            }
            _ => {
                if let Some(Annotation::Fault { id, ref effects }) = world.annotation {
                    let hit = effects.iter().filter(|(effect, _)| *effect != Effect::Clock);
                    let hit: Vec<NodeName> = hit.map(|(_, name)| name.clone()).collect();
                    if !hit.iter().any(|name| world.known_node(name).and_then(|node| world.broker(node)).is_some()) {
                        self.faults.entry(id).and_modify(|(_, clients)| *clients = Some(hit));
                    }
                }
            }
        }
    }

    fn witnessed(&mut self, event: &Event, entry: &Entry, node: NodeId, world: &World) {
        match *event {
            Event::ProducerForgotten { partition, .. } => {
                let expiration = world.orders.configured_duration("producer.id.expiration.ms").unwrap_or_default();
                let idle_since = Time::ZERO + entry.time.since(Time::ZERO + expiration);
                let log = self.log(partition);
                if log.expired.insert(entry.time) && world.faults.has_had_wrong_clock(node, idle_since) {
                    log.skipped_producers.push(entry.time..entry.time);
                }
            }
            Event::LogBegunAnew { partition, to } if world.remote(partition).is_none() => {
                _ = self.log(partition).resets.insert(node, to)
            }
            Event::LogStartAdvanced { partition, to, .. }
                if world.remote(partition).is_none()
                    && world.replica(partition, node).is_some_and(|replica| replica.end < to) =>
            {
                _ = self.log(partition).resets.insert(node, to)
            }
            Event::ProducerAppended { partition, producer, producer_epoch, first_sequence: 0, base, .. } => {
                let log = self.log(partition);
                let (first, at) = log.first_batches.entry((producer, producer_epoch)).or_insert((base, entry.time));
                if *first < base && log.resets.get(&node).is_some_and(|to| *first < *to) {
                    log.skipped_producers.push(*at..entry.time);
                }
                if *first != base {
                    (*first, *at) = (base, entry.time);
                }
            }
            Event::TransactionAppended { partition, producer, producer_epoch, base } => {
                let leader = world.replica(partition, node).filter(|replica| replica.leading.is_some());
                let last = leader.and_then(|leader| leader.transactions.last(producer, base));
                let open = last.filter(|last| !last.is_marker() && last.epoch == producer_epoch);
                if let Some((excuse, log, _)) = open.and_then(|open| world.loss_since(producer, open.at, None)) {
                    self.log(log).continued.push(aftermath(base..base.plus(1), entry.time..entry.time, excuse));
                }
            }
            Event::BatchSent { partition, crc } => self.log(partition).sent.push((node, entry.time, crc)),
            Event::BatchRecompressed { partition, sent, crc } => self.log(partition).recompressed.push((sent, crc)),
            Event::Acked { partition, epoch, base, end, acks } => {
                let (Some(replica), log) = (world.replica(partition, node), self.log(partition)) else { return };
                let loss =
                    replica.transactions.batch(base).and_then(|one| world.loss_since(one.producer, one.at, None));
                log.repeated.extend(loss.map(|(excuse, _, at)| aftermath(base..end, at..entry.time, excuse)));
                for batch in replica.log.overlapping(base, end) {
                    // A deposed leader goes on until it hears of the election.
                    // Its successor may have deleted the batch by then.
                    let mut later = log.leaders.range(epoch.next()..);
                    let is_held = |leader| {
                        holds(world, partition, leader, batch).unwrap_or_else(|| is_committed(world, partition, batch))
                    };
                    let lacking = later.find(|(_, (leader, ..))| !is_held(*leader));
                    log.acknowledged.push(Acknowledged {
                        batch: *batch,
                        at: entry.time,
                        by: node,
                        discarded_in: lacking.map(|(epoch, _)| *epoch),
                        was_committed: acks == -1,
                    });
                }
            }
            Event::BecameLeader { partition, epoch, .. } => {
                let log = self.log(partition);
                log.leaders.insert(epoch, (node, entry.time, entry.index));
                if log.leaders.range(epoch.next()..).next().is_some() {
                    return;
                }
                // A leader that has the last committed batch has all before it.
                let last = world
                    .partition(partition)
                    .and_then(|state| state.canonical.holding(Offset(state.canonical.end().0 - 1)));
                if last.is_none_or(|last| holds(world, partition, node, last) == Some(false)) {
                    log.settled = 0;
                }
                for (index, one) in log.acknowledged.iter_mut().enumerate().skip(log.settled) {
                    let is_committed = is_committed(world, partition, &one.batch);
                    one.was_committed |= is_committed;
                    let is_held = holds(world, partition, node, &one.batch).unwrap_or(is_committed);
                    one.discarded_in = if is_held { None } else { one.discarded_in.or(Some(epoch)) };
                    if index == log.settled && is_held == is_committed {
                        log.settled += 1;
                    }
                }
            }
            _ => {}
        }
    }

    /// Takes the same entry after the world has.
    pub(crate) fn observe_log_starts(&mut self, entry: &Entry, world: &World) {
        if matches!(
            entry.what,
            What::NodeStarted | What::Witnessed(Event::BecameFollower { .. } | Event::BecameLeader { .. })
        ) {
            self.end_deposed(entry.time, world);
        }
        let moved = match entry.what {
            What::Witnessed(
                Event::LogStartAdvanced { partition, .. }
                | Event::Recovered { partition, .. }
                | Event::LogBegunAnew { partition, .. },
            ) => vec![partition],
            What::Note { .. } => world.partitions().filter(|id| world.remote(*id).is_some()).collect(),
            _ => return,
        };
        for partition in moved {
            let (start, log) = (world.furthest_start(partition).0, self.log(partition));
            if log.starts.last().map_or(0, |(_, last)| *last) < start {
                log.starts.push((entry.time, start));
                let deposed =
                    world.replicas(partition).filter(|(node, _)| is_deposed(&log.leaders, partition, *node, world));
                log.deposed.extend(
                    deposed.map(|(node, replica)| (node, replica.start.0..start.min(replica.end.0 + 1), FOREVER)),
                );
            }
        }
    }

    fn end_deposed(&mut self, now: Time, world: &World) {
        for (partition, Log { deposed, leaders, .. }) in &mut self.logs {
            let ended = deposed.iter_mut().filter(|(node, ..)| !is_deposed(leaders, *partition, *node, world));
            ended.for_each(|(.., until)| *until = now.min(*until));
        }
    }

    fn log(&mut self, partition: PartitionId) -> &mut Log {
        self.logs.entry(partition).or_default()
    }

    /// The notes about these partitions. `unacknowledged` are the clients that send with `acks=0`.
    pub(crate) fn notes(
        &self,
        keys: &SortedMap<PartitionId, String>,
        unacknowledged: &[&str],
        world: &World,
    ) -> Vec<Note> {
        let mut notes = vec![Note::Traced { keys: keys.values().cloned().collect() }];
        let numbers = |offsets: &Range<Offset>| offsets.start.0..offsets.end.0;
        for (&id, key) in keys {
            let (Some(state), Some(log)) = (world.partition(id), self.logs.get(&id)) else { continue };
            notes.extend(state.losses.elections().map(|one| {
                let (offsets, undeleted) = (numbers(&one.offsets), numbers(&one.undeleted));
                Note::Replaced(Replaced {
                    key: key.clone(),
                    offsets,
                    undeleted,
                    since: state.committed_at(one.offsets.start).map_or(one.at, |at| at.min(one.at)),
                    stable: one.stable.0,
                    at: one.at,
                    until: one.until,
                    excuse: one.excuse,
                })
            }));
            notes.extend(destroyed(world, id, state).into_iter().map(|(at, offsets)| Note::Destroyed {
                key: key.clone(),
                offsets: offsets.iter().map(numbers).collect(),
                at,
            }));
            let later = if world.is_internal(id) { &log.continued } else { &log.repeated };
            notes.extend(later.iter().map(|one| Note::Replaced(Replaced { key: key.clone(), ..one.clone() })));
            if world.is_internal(id) {
                continue;
            }
            notes.extend(log.copies(state).map(|(length, bases)| Note::Copies { key: key.clone(), bases, length }));
            notes.extend(
                log.skipped_producers.iter().map(|idle| Note::ProducerExpired { key: key.clone(), idle: idle.clone() }),
            );
            if let Some(expiration) = world.orders.configured_duration("producer.id.expiration.ms") {
                let periods = log.expired.iter().map(|at| Time::ZERO + at.since(Time::ZERO + expiration)..*at);
                notes.extend(periods.map(|idle| Note::ProducerExpired { key: key.clone(), idle }));
            }
            notes.extend(log.discarded(id, key, world).map(Note::Discarded));
            notes.extend(log.deposed.iter().cloned().map(|(_, offsets, until)| Note::Deposed {
                key: key.clone(),
                offsets,
                until,
            }));
            if !log.starts.is_empty() {
                let is_compacted = !state.gone.is_empty();
                notes.push(Note::LogStarts { key: key.clone(), starts: log.starts.clone(), is_compacted });
            }
        }
        for &client in unacknowledged {
            let Some(node) = world.known_node(&NodeName(client.into())) else { continue };
            let written = || self.logs.iter().filter(|(_, log)| log.sent.iter().any(|(by, ..)| *by == node));
            let periods = self.disturbances(world.name(node), written(), world);
            for (id, log) in written() {
                for (lost_in, sent) in log.dropped(*id, node, &periods, world) {
                    notes.extend(keys.get(id).map(|key| Note::Dropped {
                        client: client.into(),
                        key: key.clone(),
                        sent,
                        lost_in,
                    }));
                }
            }
            notes.push(Note::Disturbed { client: client.into(), periods });
        }
        for (node, periods) in &self.pauses {
            notes.push(Note::Paused { client: world.name(*node).to_string(), periods: periods.clone() });
        }
        notes
    }

    fn disturbances<'a>(
        &self,
        client: &NodeName,
        written: impl Iterator<Item = (&'a PartitionId, &'a Log)>,
        world: &World,
    ) -> Vec<Range<Time>> {
        let faults = self.faults.values().filter(|(_, hit)| hit.as_ref().is_none_or(|hit| hit.contains(client)));
        let outages = self.outages.iter().map(|(_, period)| period);
        let mut periods: Vec<Range<Time>> = faults.map(|(period, _)| period).chain(outages).cloned().collect();
        // Clients can hear of the first leader before it has started.
        let mut first_starts = Vec::new();
        for (id, log) in written {
            first_starts.extend(log.leaders.values().next().map(|(_, at, _)| *at..*at));
            periods.extend(log.leaders.values().skip(1).map(|(_, at, _)| *at..*at));
            let refusing = world.topic_names().get(&id.topic).and_then(|name| self.refusing.get(name));
            periods.extend(refusing.map(|since| *since..FOREVER));
        }
        let noticing = TIME_TO_NOTICE + world.orders.configured_duration("client.reconnection.ms").unwrap_or_default();
        periods.iter_mut().filter(|period| period.end != FOREVER).for_each(|period| period.end = period.end + noticing);
        [periods, first_starts].concat()
    }
}

impl Log {
    /// The length and the base offsets of each batch of a client that was committed more than once.
    fn copies(&self, state: &Partition) -> impl Iterator<Item = (i64, Vec<i64>)> {
        let committed = state.canonical.overlapping(Offset::ZERO, state.high_watermark);
        let committed = committed
            .filter(|batch| !state.losses.destroyed().iter().any(|one| one.batch == **batch && !one.was_acknowledged));
        let mut all: Vec<_> = committed.map(|batch| ((batch.crc, batch.end.0 - batch.base.0), batch.base.0)).collect();
        all.sort_unstable();
        let mut repeated: SortedMap<u32, _> = all
            .chunk_by(|one, next| one.0 == next.0)
            .filter(|same| 1 < same.len())
            .map(|same| {
                let ((crc, length), _) = same[0];
                (crc, (length, same.iter().map(|(_, base)| *base).collect()))
            })
            .collect();
        let sent = self.sent.iter().map(|(.., crc)| crc).chain(self.recompressed.iter().map(|(_, crc)| crc));
        sent.filter_map(move |crc| repeated.remove(crc))
    }

    fn discarded(&self, id: PartitionId, key: &str, world: &World) -> impl Iterator<Item = Discarded> {
        let mut all: SortedMap<_, Discarded> = SortedMap::new();
        for Acknowledged { batch, at, by, discarded_in, was_committed } in &self.acknowledged {
            let Some((epoch, state)) = discarded_in.zip(world.partition(id)) else { continue };
            let excuse = if *was_committed {
                state.losses.election_without(batch).map(|one| one.excuse)
            } else {
                Some(Excuse::NotReplicated)
            };
            if excuse.is_some() && is_committed(world, id, batch) {
                continue;
            }
            let (leader, began, event) = self.leaders[&epoch];
            if excuse.is_none() && may_hand_over(world, id, leader, batch) {
                continue;
            }
            let discarded = all.entry((epoch, excuse)).or_insert_with(|| Discarded {
                key: key.into(),
                batches: Vec::new(),
                old_leader: String::new(),
                new_leader: world.name(leader).to_string(),
                at: began,
                event,
                excuse,
            });
            discarded.old_leader = world.name(*by).to_string();
            discarded.batches.push((*at, batch.base.0..batch.end.0));
        }
        all.into_values()
    }

    /// When `client` sent the batches that are not committed, by the election that lost them. Without an
    /// election, only those that one of `periods` can have hit.
    fn dropped(
        &self,
        id: PartitionId,
        client: NodeId,
        periods: &[Range<Time>],
        world: &World,
    ) -> SortedMap<Option<Allowance>, Vec<Time>> {
        let Some(state) = world.partition(id) else { return SortedMap::new() };
        let committed = state.canonical.overlapping(Offset::ZERO, state.high_watermark);
        let mut ends: SortedMap<u32, Offset> = committed.map(|batch| (batch.crc, batch.end)).collect();
        for (sent, stored) in &self.recompressed {
            ends.extend(ends.get(stored).copied().map(|end| (*sent, end)));
        }
        // The high watermark falls when committed records are lost. Only the advances that have lasted count.
        let mut lasting = SortedSet::new();
        for &(at, to) in state.advances.iter().rev() {
            if lasting.first().is_none_or(|(lowest, _)| to < *lowest) {
                lasting.insert((to, at));
            }
        }
        let sent: Vec<(Time, u32)> =
            self.sent.iter().filter(|(by, ..)| *by == client).map(|&(_, at, crc)| (at, crc)).collect();
        let (mut dropped, mut next_commit) = (SortedMap::<_, Vec<Time>>::new(), FOREVER);
        for (index, (at, crc)) in sent.iter().enumerate().rev() {
            if let Some(&end) = ends.get(crc) {
                next_commit = lasting
                    .range((end, Time::ZERO)..)
                    .map(|(_, time)| *time)
                    .find(|time| at <= time)
                    .unwrap_or(FOREVER);
                continue;
            }
            let (since, _) = sent[index.saturating_sub(BATCHES_TO_NOTICE)];
            let lost_in = world.losses(id).find(|loss| loss.batches.contains(crc)).map(|loss| (loss.excuse, loss.at));
            if lost_in.is_some() || periods.iter().any(|period| period.start <= next_commit && since <= period.end) {
                dropped.entry(lost_in).or_default().push(*at);
            }
        }
        dropped.values_mut().for_each(|times| times.reverse());
        dropped
    }
}

/// A later effect of a loss in a transaction log, which the ledger treats as a loss of its own.
fn aftermath(offsets: Range<Offset>, during: Range<Time>, excuse: Excuse) -> Replaced {
    let (offsets, at, until) = (offsets.start.0..offsets.end.0, during.start, during.end);
    Replaced { key: String::new(), stable: offsets.start, offsets, undeleted: 0..0, since: at, at, until, excuse }
}

/// Whether the log of `node` has this batch. None if it has deleted those offsets, or the trace does not cover them.
fn holds(world: &World, partition: PartitionId, node: NodeId, batch: &Batch) -> Option<bool> {
    let replica = world.replica(partition, node)?;
    if replica.end < batch.end { Some(false) } else { Some(replica.log.holding(batch.base)?.agrees_with(batch)) }
}

/// Whether a rolled-back `leader` may yet hand over to a replica with `batch`, as in a run that ends early.
fn may_hand_over(world: &World, partition: PartitionId, leader: NodeId, batch: &Batch) -> bool {
    world.replica(partition, leader).is_some_and(|log| log.rolled_back_at.is_some() && log.high_watermark <= batch.base)
        && world.replicas(partition).any(|(node, _)| holds(world, partition, node, batch) == Some(true))
        && world.excuses(Excuse::RolledBackDisk, leader, partition)
}

/// Whether `node` still leads an older epoch than the last of `leaders`.
fn is_deposed<T>(leaders: &SortedMap<LeaderEpoch, T>, partition: PartitionId, node: NodeId, world: &World) -> bool {
    let leading = world.replica(partition, node).and_then(|replica| replica.leading);
    leading.is_some_and(|epoch| leaders.range(epoch.next()..).next().is_some())
}

fn is_committed(world: &World, partition: PartitionId, batch: &Batch) -> bool {
    let committed = world.partition(partition).and_then(|state| state.canonical.holding(batch.base));
    committed.is_some_and(|committed| committed.agrees_with(batch))
}

/// By the time of the fault. Includes the batches that were committed but never acknowledged, because a consumer may
/// have read them.
fn destroyed(world: &World, id: PartitionId, state: &Partition) -> SortedMap<Time, rangemap::RangeSet<Offset>> {
    let mut by_time = SortedMap::<_, rangemap::RangeSet<_>>::new();
    for one in state.losses.destroyed() {
        let offsets = one.batch.base..one.batch.end;
        if one.was_acknowledged || is_committed(world, id, &one.batch) && !state.vouched.overlaps(&offsets) {
            by_time.entry(one.at).or_default().insert(offsets);
        }
    }
    by_time
}

fn may_refuse_records(setting: &str, value: &str) -> bool {
    match setting {
        "cleanup.policy" => value.contains("compact"),
        "max.message.bytes" | "segment.bytes" => value.parse().is_ok_and(|bytes: u64| bytes < 32 << 10),
        _ => setting.starts_with("message.timestamp.") && setting.ends_with(".max.ms"),
    }
}
