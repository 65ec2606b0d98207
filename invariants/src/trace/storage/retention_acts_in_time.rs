//! Retention acts in time: expired segments leave every disk soon after the next retention check.
//!
//! Compares the disks at the end with the requested settings. Violated if a log's first segment is deletable by size
//! (`retention.bytes` remain without it) or age (`retention.ms`, by its node's clock), although the log has been idle
//! for `log.retention.check.interval.ms` plus [`SLACK`]. As in Kafka, only whole segments are deleted. If a setting is
//! ambiguous, its most lenient value applies.
//!
//! During the run, violated if a committed segment stays deletable for that interval plus [`SAMPLE_SLACK`], whether or
//! not the log is written meanwhile: see [`Backlog`].
//!
//! A damaged or failed replica is excused. `tiered storage settles` checks tiered partitions.

use std::time::Duration;

use evidence::audit::LogSample;
use evidence::{Entry, What};
use model::{Event, PartitionId, Time};

use super::backlog::{Backlog, Sample};
use crate::Clue;
use crate::trace::world::Kept;
use crate::trace::{Invariant, NodeId, World};

/// Time for a broker to apply a setting and advance the log start offset.
const SLACK: Duration = Duration::from_secs(1);

/// The same while the broker is busy, and its tasks may stall.
const SAMPLE_SLACK: Duration = Duration::from_secs(4);

/// Allowance for present and past clock error.
const SKEW: Duration = Duration::from_secs(20);

#[derive(Clone, Default)]
pub(crate) struct RetentionActsInTime {
    backlog: Backlog,
    first: Option<(String, Clue)>,
    judged: u64,
}

impl RetentionActsInTime {
    /// The setting by which the oldest segment can be deleted now.
    fn due_by(&self, log: &LogSample, sample: &Sample, world: &World) -> Option<String> {
        let replica = self.backlog.replica(sample.node, log.partition, world)?;
        let tiering = world.orders.setting(world.topic_names().get(&log.partition.topic)?, "remote.storage.enable");
        let is_tiered = tiering.is_some_and(|(values, _)| values.contains("true"))
            || replica.remote.as_ref().is_some_and(|remote| remote.is_enabled);
        if is_tiered || replica.high_watermark < log.oldest.end || !sample.has_policy(log, "delete", world) {
            return None;
        }
        let exceeded = |name, value: u64| {
            let limit = sample.setting::<u64>(log, name, world)?.into_iter().max()?;
            (limit < value).then(|| format!("{name} = {limit}"))
        };
        let latest = log.oldest.latest.0;
        let age = u64::try_from(sample.clock.0.saturating_sub(latest)).ok().filter(|_| 0 < latest);
        exceeded("retention.bytes", log.bytes - log.oldest.bytes).or_else(|| exceeded("retention.ms", age?))
    }

    fn judge(&mut self, log: &LogSample, sample: &Sample, world: &World) -> Option<(String, Clue)> {
        let (node, partition, end) = (sample.node, log.partition, log.oldest.end);
        let Some(setting) = self.due_by(log, sample, world) else {
            self.backlog.start_again(node, partition);
            return None;
        };
        let waited = sample.time.since(self.backlog.due_since(sample, partition, end));
        let every = sample.duration("log.retention.check.interval.ms")?;
        // A check skips a log that is just switching to another log directory.
        let checks = if sample.configured::<String>("log.dirs")?.contains(',') { 2 } else { 1 };
        if waited <= checks * every + SAMPLE_SLACK || self.backlog.excuses(node, partition, world) {
            return None;
        }
        let (words, name, seconds) = (world.words(partition), world.name(node), waited.as_secs());
        let why = format!(
            "{words}: {name} keeps the records below {end}, which have been past {setting} for {seconds} s (checked \
             every {every:?})"
        );
        Some((why, world.ignored_settings(world.topic_names().get(&partition.topic)?, partition, node)))
    }
}

/// The largest value that a setting may have; `None` if it may be unlimited.
fn mildest(world: &World, topic: &str, name: &str) -> Option<(u64, Time)> {
    let (values, since) = world.orders.setting(topic, name)?;
    let values: Option<Vec<u64>> = values.into_iter().map(|value| value.parse().ok()).collect();
    Some((values?.into_iter().max()?, since))
}

fn overdue(kept: &Kept, partition: PartitionId, every: Duration, world: &World) -> Option<String> {
    let topic = kept.name.0.as_str();
    let (policies, since) = world.orders.setting(topic, "cleanup.policy")?;
    let first = kept.segments.iter().find(|segment| 0 < segment.bytes)?;
    let last_change = world.partition(partition)?.advances.last().map_or(Time::ZERO, |(at, _)| *at);
    let is_due = |since: Time| every + SLACK < world.now.since(last_change.max(since));
    if !policies.iter().all(|policy| policy.contains("delete")) || !is_due(since) {
        return None;
    }
    if let Some((most, since)) = mildest(world, topic, "retention.bytes") {
        let bytes: u64 = kept.segments.iter().map(|segment| segment.bytes).sum();
        if most + first.bytes <= bytes && is_due(since) {
            return Some(format!(
                "keeps {bytes} bytes, {} of them in the oldest segment, but retention.bytes is {most}",
                first.bytes
            ));
        }
    }
    let (most, since) = mildest(world, topic, "retention.ms")?;
    let age = u64::try_from(kept.clock.0.saturating_sub(first.latest.0)).ok().filter(|_| 0 < first.latest.0)?;
    let limit = u64::try_from((every + SKEW).as_millis()).unwrap_or(u64::MAX).saturating_add(most);
    (limit < age && is_due(since)).then(|| format!("keeps records that are {age} ms old, but retention.ms is {most}"))
}

impl Invariant for RetentionActsInTime {
    fn name(&self) -> &'static str {
        "retention acts in time"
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
        if let What::Witnessed(Event::LogStartAdvanced { .. }) = &entry.what {
            self.judged += 1;
        }
        Ok(())
    }

    fn at_end(&self, world: &World) -> Result<(), (String, Clue)> {
        let every = world.orders.configured("log.retention.check.interval.ms").and_then(|every| every.parse().ok());
        let Some(every) = every.map(Duration::from_millis) else { return Ok(()) };
        for kept in &world.kept {
            let Some(partition) = kept.partition else { continue };
            if world.replica(partition, kept.node).is_some()
                && world.remote_log(partition).is_none()
                && let Some(why) = overdue(kept, partition, every, world)
                && !world.excuses_replica(kept.node, partition)
            {
                let (topic, index) = &kept.name;
                let why = format!("{topic}/{index}: {} {why} (checked every {every:?})", world.name(kept.node));
                let start = world.replica(partition, kept.node).map(|replica| replica.start);
                if kept.segments.get(1).is_some_and(|second| Some(second.base) <= start) {
                    return Err((why, Clue::Growth { partition, node: world.name(kept.node).clone() }));
                }
                return Err((why, world.ignored_settings(topic, partition, kept.node)));
            }
        }
        self.first.clone().map_or(Ok(()), Err)
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
