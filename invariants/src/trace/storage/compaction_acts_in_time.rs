//! Compaction acts in time: every log of a compacted topic gets compacted.
//!
//! Compares the disks at the end with the requested settings. Violated if a node has never compacted a log with full,
//! committed segments written by its current process, although the log has been idle for `log.cleaner.backoff.ms` plus
//! [`SLACK`]. Such a log is entirely dirty, so `min.cleanable.dirty.ratio` is irrelevant.
//!
//! Not checked after log damage or a disk fault, with an open transaction, or if `min.compaction.lag.ms` is set.
//!
//! Also violated if a leader's first compaction of a log without transactions finds several segments that were
//! committed that long ago, although there was no fault meanwhile and its cleaner compacted nothing else: another log
//! has held it up.
//!
//! Also violated if a log stays above `min.cleanable.dirty.ratio` while its cleaner has time to sleep and to look
//! again. That holds for every compaction, whether or not the log is written meanwhile: see [`Backlog`].

use std::time::Duration;

use evidence::audit::LogSample;
use evidence::{Entry, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Offset, PartitionId, Time, Timestamp};

use super::backlog::{Backlog, Sample};
use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

/// The cleaner handles one log at a time, and pauses after each step.
const SLACK: Duration = Duration::from_secs(2);

/// How long one compaction may take without a trace event, while its task may stall after each step.
const SILENT_WORK_MAX: Duration = Duration::from_secs(8);

/// Segments needed to expect compaction: those above the recovery point are not compacted, and it advances only
/// periodically.
const FILES_MIN: usize = 4;

/// Smaller segments do not count: with one record per segment, the recovery point lags by more of them.
const FILE_BYTES_MIN: u64 = 512;

#[derive(Clone, Default)]
pub(crate) struct CompactionActsInTime {
    compacted: SortedSet<(PartitionId, NodeId)>,
    /// Logs whose first compaction has replaced a segment, or has ended.
    begun: SortedSet<(PartitionId, NodeId)>,
    /// When each node last did either.
    busy_at: SortedMap<NodeId, Time>,
    /// Each node's last long period without either.
    idle: SortedMap<NodeId, (Time, Time)>,
    late: SortedMap<(PartitionId, NodeId), Late>,
    /// Each node's last period of [`SILENT_WORK_MAX`] or more without work.
    slept: SortedMap<NodeId, (Time, Time)>,
    backlog: Backlog,
    first: Option<(String, Clue)>,
    judged: u64,
}

/// The first compaction of a log, after its cleaner has been idle for too long.
#[derive(Clone)]
struct Late {
    began: Timestamp,
    /// The high watermark when the cleaner should have begun.
    committed: Offset,
    /// Segments below it that were replaced so far.
    files: usize,
}

fn backoff(world: &World) -> Option<Duration> {
    world.orders.configured("log.cleaner.backoff.ms")?.parse().ok().map(Duration::from_millis)
}

/// Since when the settings of a topic have let the cleaner compact all its full segments.
fn compacted_since(world: &World, topic: &str) -> Option<Time> {
    let (policies, since) = world.orders.setting(topic, "cleanup.policy")?;
    let lags = world.orders.setting(topic, "min.compaction.lag.ms");
    let may_wait = lags.is_some_and(|(lags, _)| lags.iter().any(|lag| *lag != "0"));
    (policies.iter().all(|policy| policy.contains("compact")) && !may_wait).then_some(since)
}

impl CompactionActsInTime {
    fn note_work(&mut self, node: NodeId, now: Time, world: &World) {
        let before = self.busy_at.insert(node, now).unwrap_or(Time::ZERO);
        if SILENT_WORK_MAX <= now.since(before) {
            self.slept.insert(node, (before, now));
        }
        if backoff(world).is_some_and(|backoff| backoff + SLACK < now.since(before)) {
            self.idle.insert(node, (before, now));
        }
    }

    /// The bytes that the cleaner could compact now, if they are enough for it to begin.
    fn dirty_bytes(&self, log: &LogSample, sample: &Sample, world: &World) -> Option<u64> {
        if log.dirty.is_empty() || !sample.has_policy(log, "compact", world) {
            return None;
        }
        let replica = self.backlog.replica(sample.node, log.partition, world)?;
        let stable_end = replica.transactions.stable_offset(replica.high_watermark);
        let lag = sample.setting::<i64>(log, "min.compaction.lag.ms", world)?.into_iter().max()?;
        let is_old = |latest: Timestamp| lag == 0 || (0..sample.clock.0.saturating_sub(lag)).contains(&latest.0);
        let bytes = log.dirty.iter().rfind(|dirty| dirty.end <= stable_end && is_old(dirty.latest))?.bytes;
        let ratio = bytes as f64 / (log.clean_bytes + bytes) as f64;
        sample.setting::<f64>(log, "min.cleanable.dirty.ratio", world)?.iter().all(|min| *min <= ratio).then_some(bytes)
    }

    fn judge(&mut self, log: &LogSample, sample: &Sample, world: &World) -> Option<(String, Clue)> {
        let (node, partition) = (sample.node, log.partition);
        let Some(bytes) = self.dirty_bytes(log, sample, world) else {
            self.backlog.start_again(node, partition);
            return None;
        };
        let since = self.backlog.due_since(sample, partition, log.dirty.first()?.end);
        // A compaction reads its log twice, and writes it.
        let io_bytes = 3 * sample.logs.iter().map(|log| log.bytes).max()?;
        let rate = sample.configured::<u64>("log.cleaner.io.max.bytes.per.second")?.max(1);
        let work = SILENT_WORK_MAX + Duration::from_secs(io_bytes / rate);
        // The cleaner skips a log for one backoff after an aborted compaction, and may then sleep for another.
        let awake_at = since + 2 * sample.duration("log.cleaner.backoff.ms")?;
        let silent = (self.busy_at.get(&node).copied().unwrap_or_default(), sample.time);
        let mut periods = self.slept.get(&node).copied().into_iter().chain([silent]);
        let was_idle = periods.any(|(from, to)| from.max(awake_at) + work <= to);
        if !was_idle || self.backlog.excuses(node, partition, world) {
            return None;
        }
        let (words, name, seconds) = (world.words(partition), world.name(node), sample.time.since(since).as_secs());
        let why = format!(
            "{words}: the cleaner of {name} was idle, although the log has been due for {seconds} s and has {bytes} \
             bytes to compact"
        );
        Some((why, world.ignored_settings(world.topic_names().get(&partition.topic)?, partition, node)))
    }

    /// What was committed a backoff and [`SLACK`] before the node's idle time ended, if nothing blocked compaction.
    fn committed_while_idle(&self, partition: PartitionId, node: NodeId, world: &World) -> Option<Offset> {
        let (replica, &(idle_from, idle_to)) = (world.replica(partition, node)?, self.idle.get(&node)?);
        let since = compacted_since(world, world.topic_names().get(&partition.topic)?)?;
        let free_since = since
            .max(idle_from)
            .max(world.faults.changed_at.unwrap_or_default())
            .max(replica.role_changed_at)
            .min(idle_to);
        let wait = idle_to.since(free_since).checked_sub(backoff(world)? + SLACK)?;
        let may_wait = !world.faults.are_over()
            || replica.leading.is_none()
            || !replica.transactions.is_empty()
            || world.orders.configured("log.cleaner.io.max.bytes.per.second").is_some();
        (!may_wait).then_some(world.partition(partition)?.high_watermark_at(free_since + wait))
    }
}

impl Invariant for CompactionActsInTime {
    fn name(&self) -> &'static str {
        "compaction acts in time"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if self.first.is_none()
            && let Some(sample) = self.backlog.observe(entry, node, before)
        {
            self.first = sample.logs.iter().find_map(|log| self.judge(log, &sample, before));
        }
        match entry.what {
            What::Witnessed(Event::CompactionEnded { partition }) => {
                self.backlog.start_again(node, partition);
                self.begun.insert((partition, node));
                // It may have found no file worth replacing.
                self.compacted.insert((partition, node));
                self.note_work(node, entry.time, before);
            }
            What::Witnessed(Event::Compacted { partition, to, now: began, .. }) => {
                self.judged += 1;
                self.compacted.insert((partition, node));
                self.note_work(node, entry.time, before);
                if self.begun.insert((partition, node))
                    && let Some(committed) = self.committed_while_idle(partition, node, before)
                {
                    self.late.insert((partition, node), Late { began, committed, files: 0 });
                }
                let late = self.late.get_mut(&(partition, node));
                let Some(late) = late.filter(|late| late.began == began && to <= late.committed) else { return Ok(()) };
                late.files += 1;
                // A log on which the cleaner fails keeps it from the others.
                if FILES_MIN <= late.files
                    && !before.partitions_of(node).any(|(log, _)| before.excuses_replica(node, log))
                {
                    let (words, name) = (before.words(partition), before.name(node));
                    return Err(format!(
                        "{words}: the cleaner of {name} was idle, although the log had {FILES_MIN} segments to compact"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn at_end(&self, world: &World) -> Result<(), (String, Clue)> {
        let Some(backoff) = backoff(world) else { return Ok(()) };
        for kept in &world.kept {
            let Some(partition) = kept.partition else { continue };
            let (Some(state), Some(replica)) = (world.partition(partition), world.replica(partition, kept.node)) else {
                continue;
            };
            let Some(since) = compacted_since(world, &kept.name.0) else { continue };
            let last_change = state.advances.last().map_or(Time::ZERO, |(at, _)| *at);
            let is_due = backoff + SLACK < world.now.since(last_change.max(since));
            let may_wait = replica.transactions.summary().is_none_or(|summary| !summary.open.is_empty());
            let files = kept.segments.iter().filter(|segment| FILE_BYTES_MIN <= segment.bytes).count();
            if is_due
                && !may_wait
                && FILES_MIN <= files
                && !self.compacted.contains(&(partition, kept.node))
                && !world.excuses_replica(kept.node, partition)
            {
                let ((topic, index), name) = (&kept.name, world.name(kept.node));
                let why = format!("{topic}/{index}: {name} has {files} segments and has compacted none");
                return Err((why, world.ignored_settings(topic, partition, kept.node)));
            }
        }
        self.first.clone().map_or(Ok(()), Err)
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
