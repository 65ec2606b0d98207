//! Retention acts in time: expired segments leave every disk soon after the next retention check.
//!
//! Compares the disks at the end with the requested settings. Violated if a log's first segment is deletable by size
//! (`retention.bytes` remain without it) or age (`retention.ms`, by its node's clock), although the log has been idle
//! for `log.retention.check.interval.ms` plus [`SLACK`]. As in Kafka, only whole segments are deleted. If a setting is
//! ambiguous, its most lenient value applies.
//!
//! Not checked after log damage or a disk fault. `tiered storage settles` checks tiered partitions.

use std::time::Duration;

use evidence::{Entry, What};
use model::{Event, PartitionId, Time};

use crate::Clue;
use crate::trace::world::Kept;
use crate::trace::{Invariant, NodeId, World};

/// Time for a broker to apply a setting and advance the log start offset.
const SLACK: Duration = Duration::from_secs(1);

/// Allowance for present and past clock error.
const SKEW: Duration = Duration::from_secs(20);

#[derive(Clone, Default)]
pub(crate) struct RetentionActsInTime {
    judged: u64,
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

    fn observe(&mut self, entry: &Entry, _: NodeId, _: &World) -> Result<(), String> {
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
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
