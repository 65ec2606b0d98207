//! A partition with enough intact replicas takes writes, also while other nodes are down or isolated.
//!
//! Violated if it has no working leader for [`bound`], although all that time these were healthy: a majority of the
//! voters, and `min.insync.replicas` replicas with every committed record, one of which is electable. A replica on a
//! full, failing, hung or frozen disk counts as working only while the records that clients send are committed.
//! Partial network faults can stall a partition for as long as they last, so the time counts from their end.

use std::time::Duration;

use evidence::{Effect, Entry, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, PartitionId, Time};

use crate::Clue;
use crate::trace::{Frequent, Invariant, NodeId, World};

/// Enough for the default timeouts in a row. Those that a scenario sets are added twice.
const BOUND: Duration = Duration::from_secs(45);
/// A client whose batch has failed sends it again within this time.
const RETRY_MAX: Duration = Duration::from_secs(10);
const TIMEOUTS: [&str; 3] =
    ["broker.session.timeout.ms", "controller.quorum.election.timeout.ms", "controller.quorum.fetch.timeout.ms"];
/// These do not concern a leader that gives up its partition because of its own disk.
const TIMEOUTS_OF_OTHERS: [&str; 2] = ["replica.lag.time.max.ms", "request.timeout.ms"];

#[derive(Clone, Default)]
pub(crate) struct LeadersFailOver {
    /// When each partition was last seen to take writes, or was created.
    writable_at: SortedMap<PartitionId, Time>,
    /// When a client last sent a batch to each partition, during a fault of a disk.
    sent_at: SortedMap<PartitionId, Time>,
    next_check: Time,
    clue: Option<Clue>,
    judged: u64,
}

fn bound(partition: PartitionId, world: &World) -> Duration {
    let is_leader = |node| world.replica(partition, node).is_some_and(|replica| replica.leading.is_some());
    let is_only_leader =
        world.servers().all(|one| is_healthy(one, world) || is_reachable(one, world) && is_leader(one))
            && world.faults.effects().any(|effect| matches!(effect, Effect::DiskFailure | Effect::Disk));
    let keys = TIMEOUTS.iter().chain(if is_only_leader { &[] } else { &TIMEOUTS_OF_OTHERS[..] });
    BOUND + 2 * keys.filter_map(|key| world.orders.configured_duration(key)).sum::<Duration>()
}

fn is_reachable(node: NodeId, world: &World) -> bool {
    world.faults.is_up(node) && !world.faults.is_active(Effect::Isolation, node)
}

fn is_healthy(node: NodeId, world: &World) -> bool {
    is_reachable(node, world) && world.faults.disk_failed_at(node).is_none() && !world.faults.has_ailing_disk(node)
}

/// `sent_at` is when a client last sent it a batch. Without a write, nothing shows that a disk is full.
fn takes_writes(partition: PartitionId, sent_at: Option<&Time>, world: &World) -> bool {
    let (state, is_recent) = (world.partition(partition), |at: &Time| world.now.since(*at) < RETRY_MAX);
    let newest = state.and_then(|state| state.newest());
    let is_refused = sent_at.is_some_and(|sent| is_recent(sent) && world.committed_last(partition) < *sent);
    // A client sends nothing more while it waits for a response, for however long its timeout is.
    let holds_records = |node| {
        world.replica(partition, node).is_some_and(|one| one.leading.is_some() && one.high_watermark < one.end)
            && sent_at.is_some_and(|sent| world.committed_last(partition) < *sent)
    };
    let is_held_up = |node| world.faults.has_ailing_disk(node) && (is_refused || holds_records(node));
    let works = |node| is_reachable(node, world) && !is_held_up(node);
    let is_there = |member: &BrokerId| world.node_of(*member).is_some_and(works);
    newest.and_then(|newest| world.leader_of(partition, newest.leader_epoch)).is_some_and(|(_, leader)| {
        leader.in_sync_min <= leader.in_sync.len() && leader.in_sync_at_most.iter().all(is_there)
    })
}

/// The healthy replicas with every committed record, if they are enough.
fn enough_replicas(partition: PartitionId, world: &World) -> Option<Vec<BrokerId>> {
    let needed = world.replicas(partition).map(|(_, replica)| replica.in_sync_min).max()?;
    let healthy = world.replicas(partition).filter(|(node, _)| is_healthy(*node, world));
    let complete: Vec<BrokerId> =
        healthy.filter_map(|(node, _)| world.broker(node)).filter(|one| world.is_complete(partition, *one)).collect();
    (needed <= complete.len() && complete.iter().any(|one| world.is_electable(partition, *one))).then_some(complete)
}

impl Invariant for LeadersFailOver {
    fn name(&self) -> &'static str {
        "a partition with enough intact replicas takes writes"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::BatchSent]
    }

    fn observe(&mut self, entry: &Entry, _: NodeId, before: &World) -> Result<(), String> {
        let now = entry.time;
        if let What::Witnessed(Event::BatchSent { partition, .. }) = entry.what
            && !before.faults.are_over()
        {
            self.sent_at.insert(partition, now);
        }
        if let What::Witnessed(Event::PartitionChanged { partition, .. }) = entry.what
            && (!self.writable_at.contains_key(&partition)
                || takes_writes(partition, self.sent_at.get(&partition), before))
        {
            self.writable_at.insert(partition, now);
        }
        if now < self.next_check {
            return Ok(());
        }
        self.next_check = now + Duration::from_secs(1);
        let Some((voters, changed_at)) = before.fixed_voters.as_ref().zip(before.faults.changed_at) else {
            return Ok(());
        };
        let healthy = voters.iter().filter_map(|voter| before.node_of(*voter)).filter(|node| is_healthy(*node, before));
        if healthy.count() <= voters.len() / 2 || !before.faults.are_clear_cut() {
            return Ok(());
        }
        for (&partition, writable_at) in self.writable_at.iter_mut().filter(|(id, _)| !before.is_removed(id.topic)) {
            let outage = now.since(changed_at.max(*writable_at).max(before.committed_last(partition)));
            if takes_writes(partition, self.sent_at.get(&partition), before) {
                self.judged += 1;
                *writable_at = now;
            } else if bound(partition, before) < outage
                && let Some(complete) = enough_replicas(partition, before)
            {
                self.clue = Some(Clue::Unsettled(partition));
                let complete: Vec<String> = complete.iter().map(|broker| format!("broker {broker}")).collect();
                return Err(format!(
                    "{} has taken no writes for {} s, although the quorum has a majority and all committed \
                     records are on {}",
                    before.words(partition),
                    outage.as_secs(),
                    complete.join(" and ")
                ));
            }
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
