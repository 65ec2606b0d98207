//! The high watermark waits for every in-sync replica (Kafka's `MajorityReachedHighWatermark`, for the in-sync set;
//! hachikuji's `StrongIsr`).
//!
//! Violated if (a) a leader advances it past the log end of a possibly in-sync replica, including itself; (b) a leader
//! advances it with fewer than `min.insync.replicas` in sync (KIP-966); (c) a replica joins the in-sync set with a log
//! that ends or diverges below the true high watermark. The leader reports which replicas it waits for; `the in-sync
//! set holds whom it should` checks that set. A log counts with its highest end since its last truncation, because a
//! tail lost in a power loss existed when the leader counted it. For the metadata log, see `the quorum commits by
//! majority`.

use evidence::{Effect, Entry, Excuse, What};
use model::sorted::SortedSet;
use model::{BrokerId, Event, LeaderEpoch, Offset, PartitionId};

use crate::trace::world::InSyncState;
use crate::trace::{Excusable, Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct HighWatermarkWaitsForInSync {
    judged: u64,
}

impl HighWatermarkWaitsForInSync {
    fn advanced(
        &mut self,
        partition: PartitionId,
        epoch: LeaderEpoch,
        to: Offset,
        node: NodeId,
        world: &World,
    ) -> Result<(), String> {
        let Some(replica) = world.replica(partition, node).filter(|replica| replica.leading == Some(epoch)) else {
            return Ok(());
        };
        if replica.in_sync_at_most.is_empty() {
            return Ok(());
        }
        self.judged += 1;
        let name = world.name(node);
        for &broker in &replica.in_sync_at_most {
            let reached = world.replica_of(partition, broker).map_or(Offset::ZERO, |replica| replica.reached);
            // A removed replica may delete its log before the leader learns of the removal.
            let is_removed = || {
                world.has_let_go(partition, broker)
                    || world.logs_removed_behind(replica, partition, broker).any(|log| to <= log.reached)
            };
            if world.knows_broker(broker) && reached < to && !is_removed() {
                return Err(format!(
                    "{partition}: leader {name} moves the high watermark to {to}, but the log of in-sync broker \
                     {broker} ends at {reached}"
                ));
            }
        }
        if replica.in_sync.len() < replica.in_sync_min {
            return Err(format!(
                "{partition}: leader {name} moves the high watermark to {to} with {} in sync, but min.insync.replicas \
                 is {}",
                replica.in_sync.len(),
                replica.in_sync_min
            ));
        }
        Ok(())
    }

    /// A replica that joins in a new partition epoch must have every committed record.
    fn joins(
        &mut self,
        partition: PartitionId,
        newest: &InSyncState,
        in_sync: &[BrokerId],
        world: &World,
    ) -> Result<(), String> {
        let Some(state) = world.partition(partition) else { return Ok(()) };
        let members: &SortedSet<BrokerId> = &newest.members;
        for &broker in in_sync.iter().filter(|broker| !members.contains(broker)) {
            let Some(replica) = world.replica_of(partition, broker) else {
                if world.knows_broker(broker) && Offset::ZERO < state.high_watermark {
                    return Err(format!("{partition}: broker {broker} joins the in-sync set without a log"));
                }
                continue;
            };
            self.judged += 1;
            if replica.reached < state.high_watermark {
                return Err(format!(
                    "{partition}: broker {broker} joins the in-sync set with a log that ends at {}, below the high \
                     watermark {}",
                    replica.reached, state.high_watermark
                ));
            }
            if let Some((theirs, committed)) =
                replica.log.conflict(&state.canonical, Offset::ZERO, state.high_watermark)
            {
                return Err(format!(
                    "{partition}: broker {broker} joins the in-sync set with {theirs} where {committed} was committed"
                ));
            }
        }
        Ok(())
    }
}

/// Eligible replicas return to the set of a partition without a leader, even if the controller does not know yet that
/// their disks have failed, or that a handover has brought back records which they lack. Their election is judged.
fn excuses_returning(partition: PartitionId, newest: &InSyncState, in_sync: &[BrokerId], world: &World) -> bool {
    let joining = in_sync.iter().filter(|broker| !newest.members.contains(broker));
    let mut incomplete = joining.filter(|broker| !world.is_complete(partition, **broker)).peekable();
    incomplete.peek().is_some()
        && incomplete.all(|broker| {
            let node = world.node_of(*broker);
            let failed_at = node.and_then(|node| world.faults.first(Effect::DiskFailure, node));
            let earlier_loss = node.and_then(|node| world.lacks_only_what_was_lost(partition, node));
            world.excuses_since(Excuse::DiskFault, node, Some(partition), failed_at)
                || earlier_loss
                    .is_some_and(|excuse| world.excuses_since(excuse, node, Some(partition), Some(world.now)))
        })
}

impl Invariant for HighWatermarkWaitsForInSync {
    fn name(&self) -> &'static str {
        "the high watermark waits for every in-sync replica"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::HighWatermarkAdvanced]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::HighWatermarkAdvanced { partition, epoch, to }) => {
                // Followers may remove a deleted topic before their leader does.
                self.advanced(*partition, *epoch, *to, node, before).unless(|| {
                    before.excuses_epoch(*epoch, node, *partition)
                        || before.excuses(Excuse::DeletedTopic, node, *partition)
                })
            }
            What::Witnessed(Event::PartitionChanged { partition, partition_epoch, leader, in_sync, .. }) => {
                let newest = before.partition(*partition).and_then(|state| state.newest());
                let Some(newest) = newest.filter(|newest| newest.partition_epoch < *partition_epoch) else {
                    return Ok(());
                };
                let is_unclean = before.allows_unclean_election(*partition)
                    && leader.is_some_and(|leader| !newest.members.contains(&leader));
                self.joins(*partition, newest, in_sync, before).unless(|| {
                    let since = is_unclean.then_some(entry.time);
                    before.excuses_since(Excuse::UncleanElection, None, Some(*partition), since)
                        || before.has_two_histories(*partition)
                            && before.excuses(Excuse::UncleanElection, node, *partition)
                        || leader.is_none() && excuses_returning(*partition, newest, in_sync, before)
                })
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
