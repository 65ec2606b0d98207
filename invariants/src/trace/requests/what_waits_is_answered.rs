//! Every waiting request gets a response, and their number is bounded.
//!
//! Violated if (a) more than [`WAITING_MAX`] produce or fetch requests wait on one node; (b) a core node reports
//! waiting produce requests a second after both the quiet phase and the last transactional record or marker: their
//! tickets have leaked; (c) at the end, under `flush.policy = commit`, a core node has an unsynced log tail. Not
//! checked: stopped or paused nodes, logs not opened since a restart (such as leftovers of a reassigned partition), and
//! runs that ended early.

use std::time::Duration;

use evidence::audit::Audit;
use evidence::{Entry, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Time};

use crate::Clue;
use crate::trace::{Frequent, Invariant, NodeId, World};

/// More than a node's connections can have in flight in any scenario.
const WAITING_MAX: u32 = 100_000;

/// A node checks twice a second, and owes no response to a client that it knows is gone.
const LOOKED: Duration = Duration::from_secs(1);

/// The sessions and transactions that the probe leaves behind end, and are written, within this time.
const PROBE_TIMERS_MAX: Duration = Duration::from_secs(3);

/// What was written this long ago has been synced.
const SYNCED: Duration = Duration::from_secs(2);

#[derive(Clone, Default)]
pub(crate) struct WhatWaitsIsAnswered {
    up: SortedSet<NodeId>,
    /// When each node last started.
    started_at: SortedMap<NodeId, Time>,
    /// The healthy nodes of the quiet phase.
    core: SortedSet<NodeId>,
    /// When the quiet phase ended.
    over_at: Option<Time>,
    /// The time of the last transactional record or marker.
    written_at: Time,
    flush_on_commit: bool,
    judged: u64,
}

impl WhatWaitsIsAnswered {
    pub(crate) fn new(flush_on_commit: bool) -> WhatWaitsIsAnswered {
        WhatWaitsIsAnswered { flush_on_commit, ..WhatWaitsIsAnswered::default() }
    }
}

impl Invariant for WhatWaitsIsAnswered {
    fn name(&self) -> &'static str {
        "what waits is answered"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::Burden]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            &What::Witnessed(Event::Burden { answers, fetches }) => {
                self.judged += 1;
                let is_over =
                    self.over_at.is_some_and(|over_at| LOOKED <= entry.time.since(over_at.max(self.written_at)));
                if is_over && self.core.contains(&node) && 0 < answers {
                    return Err(format!(
                        "at the end of the run, {} still has {answers} produce requests without a response",
                        before.name(node)
                    ));
                }
                if WAITING_MAX < answers.max(fetches) {
                    let name = before.name(node);
                    return Err(format!(
                        "too many requests are waiting on {name}: {answers} produce requests and {fetches} fetches"
                    ));
                }
            }
            What::Witnessed(Event::TransactionAppended { .. } | Event::TransactionMarked { .. }) => {
                self.written_at = self.written_at.max(entry.time);
            }
            // The coordinator probe goes on after the quiet phase.
            What::Note { .. } if matches!(before.audit(), Some(Audit::Called { .. })) => {
                self.written_at = entry.time + PROBE_TIMERS_MAX;
            }
            What::NodeStarted => {
                self.up.insert(node);
                self.started_at.insert(node, entry.time);
            }
            What::NodeResumed => _ = self.up.insert(node),
            What::NodePaused | What::NodeCrashed | What::PowerLost | What::NodeStopped { .. } => {
                self.up.remove(&node);
            }
            What::QuietBegan { core } => {
                self.core = core.iter().filter_map(|name| before.known_node(name)).collect();
                self.over_at = None;
            }
            What::QuietEnded => self.over_at = Some(entry.time),
            _ => {}
        }
        Ok(())
    }

    fn at_end(&self, world: &World) -> Result<(), (String, Clue)> {
        if self.over_at.is_none() {
            return Ok(());
        }
        for &node in self.up.intersection(&self.core).filter(|_| self.flush_on_commit) {
            let mut logs = world.partitions_of(node).filter(|(partition, _)| !world.is_removed(partition.topic));
            let started_at = self.started_at.get(&node).copied().unwrap_or(Time::ZERO);
            let unsafe_log = logs.find(|(_, replica)| {
                if replica.written_at < started_at {
                    return false;
                }
                let since = world.now.since(replica.written_at);
                replica.on_disk.is_some_and(|on_disk| on_disk < replica.end) && SYNCED < since
            });
            if let Some((partition, replica)) = unsafe_log {
                let why = format!(
                    "{partition}: at the end of the run, the log of {} ends at {}, but its tail was never synced",
                    world.name(node),
                    replica.end
                );
                return Err((why, world.stalled(partition, node)));
            }
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
