//! Leaders count what followers have (TLA+ `ValidFetcherState`: a leader fetches from nobody, a follower from its end).
//!
//! Violated if a leader counts (a) itself, or a broker that leads in the same epoch; (b) a follower that never followed
//! this epoch, and so may truncate what was counted (KIP-320); (c) more than the follower has held since its last
//! truncation, or a log whose last batch differs from the leader's (KIP-279; equal ends mean equal logs); (d) under
//! `flush.policy = commit`, more than the follower ever synced. A fetch may be delayed, so what a follower does after
//! leaving the epoch is ignored.

use evidence::{Entry, What};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Event, LeaderEpoch, Offset, PartitionId};

use crate::trace::{Frequent, Invariant, NodeId, World};

#[derive(Clone)]
pub(crate) struct LeadersCountWhatFollowersHave {
    flush_on_commit: bool,
    /// The epochs that each broker ever followed.
    followed: SortedMap<(PartitionId, BrokerId), SortedSet<LeaderEpoch>>,
    judged: u64,
}

impl LeadersCountWhatFollowersHave {
    pub(crate) fn new(flush_on_commit: bool) -> LeadersCountWhatFollowersHave {
        LeadersCountWhatFollowersHave { flush_on_commit, followed: SortedMap::new(), judged: 0 }
    }

    fn counted(
        &mut self,
        partition: PartitionId,
        epoch: LeaderEpoch,
        follower: BrokerId,
        end: Offset,
        leader: &str,
        world: &World,
    ) -> Result<(), String> {
        let Some(replica) = world.replica_of(partition, follower) else { return Ok(()) };
        self.judged += 1;
        if replica.leading == Some(epoch) {
            return Err(format!(
                "{partition}: {leader} counts broker {follower} as a follower, but that broker leads epoch {epoch}"
            ));
        }
        let has_followed = self.followed.get(&(partition, follower)).is_some_and(|epochs| epochs.contains(&epoch));
        if !has_followed {
            return Err(format!(
                "{partition}: {leader} counts broker {follower} as a follower in epoch {epoch}, but it never followed \
                 that epoch"
            ));
        }
        if replica.following != Some(epoch) {
            return Ok(());
        }
        if replica.reached < end {
            return Err(format!(
                "{partition}: {leader} counts broker {follower} as replicated up to {end}, but its log ends at {}",
                replica.reached
            ));
        }
        let last = end.plus(-1);
        let ours = world.leader_of(partition, epoch).and_then(|(_, leading)| leading.log.holding(last));
        if let (Some(theirs), Some(ours)) = (replica.log.holding(last), ours)
            && !theirs.agrees_with(ours)
        {
            return Err(format!(
                "{partition}: {leader} counts broker {follower} as replicated up to {end}, but it has {theirs} where \
                 the leader has {ours}"
            ));
        }
        if self.flush_on_commit && replica.reached_safely < end {
            return Err(format!(
                "{partition}: {leader} counts broker {follower} as replicated up to {end}, but it has synced only up \
                 to {}",
                replica.reached_safely
            ));
        }
        Ok(())
    }
}

impl Invariant for LeadersCountWhatFollowersHave {
    fn name(&self) -> &'static str {
        "leaders count what followers have"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::FollowerCounted]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::Witnessed(Event::BecameFollower { partition, epoch, .. }) => {
                if let Some(broker) = before.broker(node) {
                    self.followed.entry((partition, broker)).or_default().insert(epoch);
                }
                Ok(())
            }
            What::Witnessed(Event::FollowerCounted { partition, epoch, follower, end }) => {
                self.counted(partition, epoch, follower, end, &before.name(node).0, before)
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
