//! Each field of a response is one that the broker's log allowed at some time between the request and the response.
//!
//! The requests are those of the edge probe. What is allowed follows from the traced logs and the rules of Kafka's
//! protocol. A response is judged if its broker kept its role and did not truncate its log meanwhile.
//!
//! ```text
//! fetch      the offsets, batches and aborted transactions of a Fetch
//! metadata   the leader and the replicas in Metadata
//! offsets    ListOffsets and OffsetForLeaderEpoch
//! produce    Produce, for new, repeated and misplaced batches of an idempotent producer
//! waits      when a Fetch that may wait is due
//! refusals   which error code a request may get, and which it must get
//! ```

mod fetch;
mod metadata;
mod offsets;
mod produce;
mod refusals;
mod waits;

use std::ops::RangeInclusive;

use evidence::audit::{Audit, EdgeKind, EdgeRequest, EdgeResponse};
use evidence::{Entry, Excuse, What};
use model::sorted::SortedMap;
use model::{LeaderEpoch, Offset, Time};

use super::world::Replica;
use super::{Excusable, Frequent, Invariant, NodeId, World};
use crate::Clue;

#[derive(Clone, Default)]
pub(crate) struct ResponsesAreAllowed {
    /// What each node's process has applied.
    applied: SortedMap<NodeId, metadata::Applied>,
    /// By the node of the probe.
    open: SortedMap<NodeId, Open>,
    written: produce::Written,
    clue: Option<Clue>,
    judged: u64,
}

/// A request without a response.
#[derive(Clone)]
struct Open {
    request: EdgeRequest,
    sent: Time,
    before: Option<Snapshot>,
    /// When something happened after which a Fetch may wait no longer, and what.
    woken: Option<(Time, &'static str)>,
}

/// A replica at one moment.
#[derive(Clone, Copy)]
struct Snapshot {
    role: Role,
    start: Offset,
    high_watermark: Offset,
    end: Offset,
}

/// While this stays the same, the offsets of a replica only rise.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Role {
    is_leader: bool,
    epoch: LeaderEpoch,
    since: Time,
    truncations: usize,
}

/// A request, with the replica before it and after its response.
struct Exchange<'a> {
    request: &'a EdgeRequest,
    sent: Time,
    node: NodeId,
    written: &'a produce::Written,
    before: Snapshot,
    replica: &'a Replica,
    world: &'a World,
}

impl Exchange<'_> {
    fn log_starts(&self) -> RangeInclusive<Offset> {
        let furthest = self.world.furthest_start(self.request.partition);
        // A follower without the metadata takes its leader's local start for the log start. Clients ask the leader.
        if self.before.role.is_leader {
            self.before.start..=furthest
        } else if self.world.knows_of_tiering(self.request.partition, self.node) {
            // It may have learned of tiering while the request waited.
            self.before.start.min(self.replica.start_min())..=furthest.max(self.before.start)
        } else {
            self.before.start..=furthest.max(self.replica.start)
        }
    }

    /// A replica that has restarted does not report the high watermark from its checkpoint.
    fn high_watermarks(&self) -> RangeInclusive<Offset> {
        self.before.high_watermark..=self.world.high_watermark(self.request.partition).min(self.replica.end)
    }

    fn last_stable_offsets(&self, high_watermark: Offset) -> RangeInclusive<Offset> {
        let transactions = &self.replica.transactions;
        match transactions.summary() {
            None => Offset::ZERO..=high_watermark,
            Some(_) => {
                // Only stable segments go to the object store, and a restart can lower the high watermark again.
                let deleted = self.replica.start.max(*self.log_starts().end());
                // Nor does a restarted broker wait again for a marker that was committed before.
                let committed = high_watermark.max(*self.high_watermarks().end());
                let highest = transactions.stable_offset(committed).max(deleted);
                transactions.stable_offset(self.before.high_watermark)..=highest.min(high_watermark)
            }
        }
    }

    fn judge(&self, response: &EdgeResponse) -> Result<(), String> {
        match response {
            EdgeResponse::Refused(error) => self.judge_refusal(error),
            EdgeResponse::Fetched(fetched) => self.judge_success().and_then(|()| self.judge_fetch(fetched)),
            EdgeResponse::Offset { offset, epoch } => {
                self.judge_success().and_then(|()| self.judge_offset(*offset, *epoch))
            }
            EdgeResponse::Produced { base, log_start } => {
                self.judge_success().and_then(|()| self.judge_produced(*base, *log_start))
            }
            EdgeResponse::Described { .. } | EdgeResponse::Missing => Ok(()),
        }
    }
}

fn within(field: &str, value: Offset, allowed: RangeInclusive<Offset>) -> Result<(), String> {
    let (first, last) = (allowed.start(), allowed.end());
    match allowed.contains(&value) {
        true => Ok(()),
        false if first == last => Err(format!("{field} must be {first}")),
        false => Err(format!("{field} must be from {first} to {last}")),
    }
}

impl ResponsesAreAllowed {
    /// None unless the replica has the role that its node's metadata gives it, in an epoch that is not given up.
    fn snapshot(&self, request: &EdgeRequest, world: &World) -> Option<Snapshot> {
        let (partition, node) = (request.partition, world.node_of(request.broker)?);
        let (replica, state) = (world.replica(partition, node)?, world.partition(partition)?);
        let epoch = replica.leading.or(replica.following).filter(|epoch| !state.is_given_up(*epoch))?;
        self.applied.get(&node)?.epoch(partition).filter(|applied| *applied == epoch)?;
        let truncations = state.cuts.iter().filter(|cut| cut.node == node).count();
        let role = Role { is_leader: replica.leading.is_some(), epoch, since: replica.role_changed_at, truncations };
        let (start, high_watermark, end) = (replica.start_min(), replica.high_watermark, replica.end);
        Some(Snapshot { role, start, high_watermark, end }).filter(|_| !world.is_removed(partition.topic))
    }

    fn judge(&mut self, probe: NodeId, response: &EdgeResponse, world: &World) -> Option<Result<(), String>> {
        let open = self.open.remove(&probe)?;
        let (late, Open { request, sent, before, .. }) = (open.lateness(world), open);
        let (partition, node) = (request.partition, world.node_of(request.broker)?);
        let result = if let Some(why) = late {
            Err(why)
        } else if request.kind == EdgeKind::Metadata {
            self.applied.get(&node)?.judge(response, (node, partition), sent, world)?
        } else {
            let (before, after) = before.zip(self.snapshot(&request, world))?;
            let replica = world.replica(partition, node).filter(|_| before.role == after.role)?;
            Exchange { request: &request, sent, node, written: &self.written, before, replica, world }.judge(response)
        };
        self.judged += 1;
        let is_excused = || {
            world.excuses_replica(node, partition)
                || world.has_two_histories(partition) && world.excuses(Excuse::UncleanElection, node, partition)
        };
        let log = || world.words(partition);
        Some(
            result
                .unless(is_excused)
                .map_err(|why| format!("{}: in a response, {why}; {request} got {response}", log())),
        )
    }
}

impl Invariant for ResponsesAreAllowed {
    fn name(&self) -> &'static str {
        "responses agree with the log"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::HighWatermarkAdvanced, Frequent::ProducerAppended]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let What::Witnessed(event) = &entry.what {
            self.open.values_mut().for_each(|open| open.observe(event, node, entry.time, before));
            self.written.observe(event, node, before);
            self.applied.entry(node).or_default().observe(event, entry.time);
        } else if entry.what == What::NodeStarted {
            self.applied.remove(&node);
        }
        match before.audit() {
            Some(Audit::EdgeRequested(request)) => {
                self.written.expect(request.kind);
                let (sent, snapshot) = (entry.time, self.snapshot(request, before));
                self.open.insert(node, Open { request: request.clone(), sent, before: snapshot, woken: None });
            }
            Some(Audit::EdgeResponded(response)) => {
                let result = self.judge(node, response, before).unwrap_or(Ok(()));
                return result.inspect_err(|_| self.clue = Some(Clue::Rejected(entry.index)));
            }
            _ => {}
        }
        Ok(())
    }

    fn clue(&self) -> Option<Clue> {
        self.clue.clone()
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
