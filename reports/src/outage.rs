//! How long a partition took no writes, also after its producers had given up or finished.
//!
//! An outage begins with a producer's attempt. It goes on while a producer or the probe tries in vain, or the trace
//! shows no live leader. If that evidence ends before the next acknowledgement, the length is a lower bound.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use evidence::{Annotation, What};
use invariants::internal::{PAUSE, Waits};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, PartitionId, Time};

use crate::names::Names;
use crate::run::Run;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Outage {
    pub(crate) from: Time,
    pub(crate) to: Time,
    /// No acknowledgement ended it.
    pub(crate) is_lower_bound: bool,
}

impl Outage {
    pub(crate) fn length(&self) -> Duration {
        self.to - self.from
    }

    /// The longest of one partition.
    pub(crate) fn longest(waits: &Waits, leaderless: &[Range<Time>]) -> Option<Outage> {
        let mut evidence: Vec<&Range<Time>> = waits.of_producers.iter().chain(&waits.of_probes).collect();
        evidence.extend(leaderless);
        evidence.sort_by_key(|period| period.start);
        let outages = waits.of_producers.iter().map(|wait| {
            let acknowledged = waits.acknowledgements.range(wait.end..).next().copied();
            let (limit, mut to) = (acknowledged.unwrap_or(Time(u64::MAX)), wait.end);
            for period in &evidence {
                // A short wait, such as that of an aborted transaction, says nothing about the pause after it.
                if limit <= to || to + PAUSE.min(to - wait.start) < period.start {
                    break;
                }
                to = period.end.clamp(to, limit);
            }
            Outage { from: wait.start, to, is_lower_bound: to != limit }
        });
        outages.max_by_key(Outage::length)
    }
}

/// The periods in which each partition had no leader, or one that was down. A real node is down until it responds.
pub(crate) fn leaderless(run: &Run) -> SortedMap<PartitionId, Vec<Range<Time>>> {
    let names = Names::of(&run.entries, BTreeMap::new());
    let end = run.entries.last().map_or(Time::ZERO, |entry| entry.time);
    let (mut down, mut leaders) = (SortedSet::<&str>::new(), SortedMap::new());
    let mut periods = SortedMap::<PartitionId, Vec<Range<Time>>>::new();
    for entry in &run.entries {
        let node = &*entry.node.0;
        let mut changed = None;
        match &entry.what {
            What::NodeCrashed | What::PowerLost | What::NodePaused | What::NodeStopped { .. } => _ = down.insert(node),
            What::NodeStarted if run.is_real() => continue,
            What::NodeStarted | What::NodeResumed => _ = down.remove(node),
            what if run.is_real() && what.annotation() == Some(Annotation::Responds) => _ = down.remove(node),
            What::Witnessed(Event::PartitionChanged { partition, leader, leader_epoch, .. })
                if leaders.get(partition).is_none_or(|(known, _)| known <= leader_epoch) =>
            {
                leaders.insert(*partition, (*leader_epoch, leader.map(|id| names.node(id))));
                changed = Some(*partition);
            }
            _ => continue,
        }
        for (partition, (_, leader)) in changed.map_or(leaders.range(..), |one| leaders.range(one..=one)) {
            let is_live = leader.as_deref().is_some_and(|leader| !down.contains(leader));
            let periods = periods.entry(*partition).or_default();
            match periods.last_mut().filter(|last| last.end == end) {
                Some(open) if is_live => open.end = entry.time,
                None if !is_live => periods.push(entry.time..end),
                _ => {}
            }
        }
    }
    periods
}
