//! Compaction acts in time: of a topic that is to be compacted no log stays as it was written.
//!
//! Judged by the disks, when all is over, and by what administrators ordered. Broken if a log has full files, all of them committed and as
//! their node wrote them in this life, and its node has never compacted it, though nothing was written for longer than
//! `log.cleaner.backoff.ms` and [`SLACK`]: whatever `min.cleanable.dirty.ratio` is, all of it is dirty.
//!
//! Not asked of a log that the world or its broker's disk did harm to, nor where a transaction is open or `min.compaction.lag.ms` is set.

use std::collections::BTreeSet;
use std::time::Duration;

use evidence::{Entry, What};
use model::{Event, PartitionId, Time};

use crate::trace::{Invariant, NodeId, World};

/// The cleaner takes one log after the other, and rests after each step.
const SLACK: Duration = Duration::from_secs(2);

/// So many files: what lies above the recovery point is not compacted yet, and that moves now and then.
const FILES_MIN: usize = 4;

/// And of so many bytes: where a setting makes files of single records, the recovery point stays behind more of them.
const FILE_BYTES_MIN: u64 = 512;

#[derive(Clone, Default)]
pub(crate) struct CompactionActsInTime {
    compacted: BTreeSet<(PartitionId, NodeId)>,
    judged: u64,
}

impl Invariant for CompactionActsInTime {
    fn name(&self) -> &'static str {
        "compaction acts in time"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, _: &World) -> Result<(), String> {
        if let What::Witnessed(Event::Compacted { partition, .. }) = &entry.what {
            self.judged += 1;
            self.compacted.insert((*partition, node));
        }
        Ok(())
    }

    fn at_end(&self, world: &World) -> Result<(), String> {
        let backoff = world.orders.configured("log.cleaner.backoff.ms").and_then(|backoff| backoff.parse().ok());
        let Some(backoff) = backoff.map(Duration::from_millis) else { return Ok(()) };
        for kept in &world.kept {
            let Some(partition) = kept.partition else { continue };
            let (Some(state), Some(replica)) = (world.partition(partition), world.replica(partition, kept.node)) else {
                continue;
            };
            let Some((policies, since)) = world.orders.setting(&kept.name.0, "cleanup.policy") else { continue };
            let lags = world.orders.setting(&kept.name.0, "min.compaction.lag.ms");
            let may_wait = lags.is_some_and(|(lags, _)| lags.iter().any(|lag| *lag != "0"));
            let last_change = state.advances.last().map_or(Time::ZERO, |(at, _)| *at);
            let is_due = policies.iter().all(|policy| policy.contains("compact"))
                && backoff + SLACK < world.now.since(last_change.max(since));
            let is_excused = may_wait
                || replica.is_hurt
                || world.troubled.contains(&(partition, kept.node))
                || replica.transactions.told().is_none_or(|told| !told.open.is_empty());
            let files = kept.segments.iter().filter(|segment| FILE_BYTES_MIN <= segment.bytes).count();
            if is_due && !is_excused && FILES_MIN <= files && !self.compacted.contains(&(partition, kept.node)) {
                let ((topic, index), name) = (&kept.name, world.name(kept.node));
                return Err(format!("{topic}/{index}: {name} has {files} segments and has compacted none"));
            }
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
