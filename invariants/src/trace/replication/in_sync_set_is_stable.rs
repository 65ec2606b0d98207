//! Without a fault the in-sync set does not shrink, however busy the producers are.
//!
//! Violated if a leader proposes to drop a follower although no fault has held up a server for [`AFTER_FAULTS`], or
//! although the follower knows its leader and no fault has concerned the two for as long as it can have lagged. The
//! first step of a handover drops all followers but the successor.

use std::time::Duration;

use evidence::{Entry, Excuse, What};
use model::{BrokerEpoch, BrokerId, Event, PartitionId, Time};

use crate::trace::{Invariant, NodeId, World};

/// A follower may wait on a dead connection until its request times out. `replica.lag.time.max.ms` is added.
const AFTER_FAULTS: Duration = Duration::from_secs(45);
/// A new follower may have to truncate or to copy a backlog first.
const RECOVERY: Duration = Duration::from_secs(2);
const LAG_MAX: &str = "replica.lag.time.max.ms";
/// Traced if the nodes differ.
const SHORTEST_LAG_MAX: &str = "replica.lag.time.shortest.ms";
pub(super) const FETCH_WAIT_DEFAULT: Duration = Duration::from_millis(500);
const ROUND_TRIP: Duration = Duration::from_millis(100);
/// A rare path pauses for 300 ms, and one fetch can meet three of them.
const INJECTED_PAUSES: Duration = Duration::from_secs(1);

#[derive(Clone, Default)]
pub(crate) struct InSyncSetIsStable {
    judged: u64,
}

fn is_lag_limit_short(world: &World) -> bool {
    let fetch_wait = world.orders.configured_duration("replica.fetch.wait.max.ms").unwrap_or(FETCH_WAIT_DEFAULT);
    let pauses = if world.has_rare_paths { INJECTED_PAUSES } else { ROUND_TRIP };
    let shortest = [SHORTEST_LAG_MAX, LAG_MAX].into_iter().find_map(|key| world.orders.configured_duration(key));
    shortest.is_some_and(|lag_max| lag_max <= fetch_wait + pauses)
}

fn is_calm(entry: &Entry, world: &World) -> bool {
    let is_long_ago =
        |at| AFTER_FAULTS + world.orders.configured_duration(LAG_MAX).unwrap_or_default() < entry.time.since(at);
    // The configuration is traced when the workload begins.
    !world.orders.is_empty() && world.faults.are_over() && world.faults.changed_at.is_none_or(is_long_ago)
}

fn are_both_undisturbed(partition: PartitionId, leader: NodeId, follower: NodeId, world: &World) -> Option<bool> {
    let (led, following) = (world.replica(partition, leader)?, world.replica(partition, follower)?);
    let lagging_since = Time::ZERO + world.now.since(Time::ZERO + *world.timeouts.as_ref()?.replica_lag.end());
    let punctual = world.punctual_together([leader, follower]).filter(|_| following.following == led.leading)?;
    Some(!world.orders.is_empty() && punctual.not_before(following.role_changed_at + RECOVERY).covers(lagging_since))
}

/// True if a restarted leader that has committed nothing keeps only a follower with more records of an earlier epoch.
fn is_handover(
    partition: PartitionId,
    node: NodeId,
    members: &[(BrokerId, Option<BrokerEpoch>)],
    world: &World,
) -> bool {
    let others = Vec::from_iter(members.iter().filter(|(member, _)| world.node_of(*member) != Some(node)));
    let (Some(leader), [(successor, _)]) = (world.replica(partition, node), &others[..]) else { return false };
    let next = world.replica_of(partition, *successor).and_then(|successor| successor.log.holding(leader.leading_from));
    world.faults.last_change(node).is_some()
        && leader.high_watermark <= leader.leading_from
        && next.is_some_and(|next| Some(next.epoch) < leader.leading)
}

impl Invariant for InSyncSetIsStable {
    fn name(&self) -> &'static str {
        "without a fault the in-sync set does not shrink"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::OrderDone { .. } | What::Witnessed(Event::InSyncKnown { .. }) if is_calm(entry, before) => {
                self.judged += 1
            }
            What::Witnessed(Event::InSyncProposed { partition, members, .. }) => {
                let mut in_sync = before.replica(*partition, node).into_iter().flat_map(|leader| &leader.in_sync);
                let is_sound =
                    |follower| before.faults.is_up(follower) && before.faults.disk_failed_at(follower).is_none();
                if let Some(dropped) = in_sync.find(|follower| members.iter().all(|(member, _)| member != *follower))
                    && let Some(follower) = before.node_of(*dropped)
                    && (is_calm(entry, before)
                        || are_both_undisturbed(*partition, node, follower, before) == Some(true))
                    && !is_handover(*partition, node, members, before)
                    && is_sound(node)
                    && is_sound(follower)
                    && !before.excuses_since(
                        Excuse::ShortLagLimit,
                        before.node_of(*dropped),
                        Some(*partition),
                        is_lag_limit_short(before).then_some(entry.time),
                    )
                {
                    let (partition, leader) = (before.words(*partition), before.name(node));
                    return Err(format!(
                        "{partition}: {leader} drops broker {dropped} from the in-sync set without a fault"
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
