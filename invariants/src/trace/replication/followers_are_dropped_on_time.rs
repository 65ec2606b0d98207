//! A leader drops a follower from the in-sync set neither before `replica.lag.time.max.ms` nor much later.
//!
//! Violated if the leader proposes that before the follower can have lagged for so long, or if it does not although the
//! follower has been down or isolated for that long.

use std::time::Duration;

use evidence::{Effect, Entry, What};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Event, PartitionId, Time};

use crate::Clue;
use crate::trace::{Frequent, Invariant, NodeId, World};

/// A leader looks at the lag twice a second, and on a rare path every two seconds.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const RARE_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A leader gives up a handover that takes longer.
const HANDOVER_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Default)]
pub(crate) struct FollowersAreDroppedOnTime {
    /// When each leader last saw each follower at the end of its log.
    caught_up: SortedMap<(PartitionId, NodeId, BrokerId), Time>,
    /// When each leader last counted a follower whose log went on differently, which begins a handover.
    handovers: SortedMap<(PartitionId, NodeId), Time>,
    /// Since when each server has sent nothing to the others.
    silent: SortedMap<NodeId, Time>,
    /// The leaders that wait for the outcome of a proposal.
    proposing: SortedSet<(PartitionId, NodeId)>,
    next_check: Time,
    clue: Option<Clue>,
    judged: u64,
}

impl FollowersAreDroppedOnTime {
    fn judge_drop(&self, partition: PartitionId, node: NodeId, dropped: BrokerId, world: &World) -> Option<String> {
        let (leader, lag_min) = (world.replica(partition, node)?, *world.timeouts.as_ref()?.replica_lag.start());
        // The leader repeats a proposal whose outcome it does not know. That was judged the first time.
        if self.proposing.contains(&(partition, node))
            && leader.proposed.as_ref().is_some_and(|(_, set)| !set.contains(&dropped))
        {
            return None;
        }
        // A leader that hands over to a follower with a longer log drops all others.
        if world.replicas(partition).any(|(_, other)| leader.end < other.end || other.divergence_from(leader).is_some())
        {
            return None;
        }
        // Its proposal may wait for an earlier one, while that follower truncates for another leader.
        let began = self.handovers.get(&(partition, node)).filter(|at| leader.role_changed_at <= **at);
        if began.is_some_and(|at| world.now.since(*at) < HANDOVER_MAX) {
            return None;
        }
        let caught_up = self.caught_up.get(&(partition, node, dropped)).copied().unwrap_or_default();
        let lag = world.now.since(caught_up.max(leader.role_changed_at));
        let (name, log) = (world.name(node), world.words(partition));
        (lag < lag_min).then(|| {
            format!(
                "{log}: {name} drops broker {dropped} from the in-sync set after a lag of at most {} ms, but \
                 replica.lag.time.max.ms is {}",
                lag.as_millis(),
                lag_min.as_millis()
            )
        })
    }

    fn judge_silent(&self, partition: PartitionId, node: NodeId, follower: NodeId, world: &World) -> Option<String> {
        let leader = world.replica(partition, node).filter(|_| !self.proposing.contains(&(partition, node)))?;
        // No event shows that a leader steps down when the partition has no other.
        world.partition(partition)?.newest().filter(|newest| Some(newest.leader_epoch) <= leader.leading)?;
        let id = world.broker(follower).filter(|id| leader.in_sync.contains(id) && follower != node)?;
        let (lag_max, since) = (*world.timeouts.as_ref()?.replica_lag.end(), *self.silent.get(&follower)?);
        let interval = if world.has_rare_paths { RARE_CHECK_INTERVAL } else { CHECK_INTERVAL };
        // A request of the follower may have been on its way, and the leader's own fault restarts the lag.
        let from = world.punctual(node)?.deadline(since.max(leader.role_changed_at).max(leader.in_sync_known_at));
        (from + lag_max + interval < world.now).then(|| {
            format!(
                "{}: {} has not proposed to drop broker {id}, which has been silent for {} ms, but \
                 replica.lag.time.max.ms is {}",
                world.words(partition),
                world.name(node),
                world.now.since(since).as_millis(),
                lag_max.as_millis()
            )
        })
    }

    fn judge_all_silent(&mut self, world: &World) -> Result<(), String> {
        let faults = &world.faults;
        let is_silent = |node| !faults.is_up(node) || faults.is_active(Effect::Isolation, node);
        self.silent.retain(|node, _| is_silent(*node));
        for follower in world.servers().filter(|node| is_silent(*node)) {
            self.silent.entry(follower).or_insert(world.now);
            for partition in world.partitions().filter(|id| *id != PartitionId::METADATA && !world.is_removed(id.topic))
            {
                let leaders = world.replicas(partition).filter(|(_, replica)| replica.leading.is_some());
                if let Some(why) =
                    leaders.filter_map(|(node, _)| self.judge_silent(partition, node, follower, world)).next()
                {
                    self.clue = Some(Clue::Unsettled(partition));
                    return Err(why);
                }
            }
        }
        Ok(())
    }
}

impl Invariant for FollowersAreDroppedOnTime {
    fn name(&self) -> &'static str {
        "a follower is dropped when its lag is up"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::FollowerCounted]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let What::Witnessed(Event::FollowerCounted { partition, follower, end, .. }) = entry.what
            && let Some((leader, other)) = before.replica(partition, node).zip(before.replica_of(partition, follower))
            && end == leader.leading_from
            && other.log.holding(end).is_some_and(|next| Some(next.epoch) < leader.leading)
        {
            self.handovers.insert((partition, node), entry.time);
        }
        match &entry.what {
            &What::Witnessed(Event::FollowerCounted { partition, follower, end, .. })
                if before.replica(partition, node).is_some_and(|leader| leader.end <= end) =>
            {
                self.caught_up.insert((partition, node, follower), entry.time);
            }
            What::Witnessed(Event::InSyncProposed { partition, members, .. }) => {
                self.judged += 1;
                let in_sync = before.replica(*partition, node).into_iter().flat_map(|leader| &leader.in_sync);
                let dropped = in_sync.filter(|id| members.iter().all(|(member, _)| member != *id));
                let mut followers = dropped.filter(|id| before.broker(node) != Some(**id));
                if let Some(why) = followers.find_map(|id| self.judge_drop(*partition, node, *id, before)) {
                    self.clue = Some(Clue::Rejected(entry.index));
                    return Err(why);
                }
                self.proposing.insert((*partition, node));
            }
            &What::Witnessed(Event::InSyncKnown { partition, .. })
                if before
                    .replica(partition, node)
                    .is_some_and(|leader| leader.proposed.as_ref().is_none_or(|(at, _)| *at < before.now)) =>
            {
                self.proposing.remove(&(partition, node));
            }
            // Any of these may have let a silent server send.
            What::NodeStarted | What::NodeResumed => _ = self.silent.remove(&node),
            What::FaultEnded { .. } => self.silent.retain(|node, _| !before.faults.is_up(*node)),
            // The arms above have taken in an event that `before` does not show yet, so the check waits for the next.
            _ if self.next_check <= before.now => {
                self.next_check = before.now + CHECK_INTERVAL;
                self.judge_all_silent(before)?;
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
