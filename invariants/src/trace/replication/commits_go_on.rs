//! Nothing but a fault holds up commits: what is written to a partition is committed within [`PAUSE_MAX`], whatever an
//! administrator changes elsewhere meanwhile.
//!
//! Checked for a leader with enough in-sync replicas, once no fault has delayed a server for [`RECOVERY`]. The timer
//! restarts when a replica becomes leader or follower.
//!
//! As in Kafka, a follower adds a partition only to its next fetch. So a scenario that raises
//! `replica.fetch.wait.max.ms` allows a pause that is longer by as much.

use std::time::Duration;

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{Event, PartitionId, Time, TopicId};

use super::in_sync_set_is_stable::FETCH_WAIT_DEFAULT;
use crate::Clue;
use crate::trace::{Frequent, Invariant, NodeId, World};

/// A follower fetches, syncs and fetches again, with time to spare.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// After a fault, time for connections that died unnoticed, unless `request.timeout.ms` is longer.
const RECOVERY: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(crate) struct CommitsGoOn {
    /// Since when each leader has had uncommitted records without progress. Tracked per leader, because a successor
    /// cannot commit what a deposed leader still appends.
    waits: SortedMap<PartitionId, SortedMap<NodeId, Time>>,
    clue: Option<Clue>,
    judged: u64,
}

impl CommitsGoOn {
    fn waits_of(&mut self, partition: PartitionId) -> &mut SortedMap<NodeId, Time> {
        self.waits.entry(partition).or_default()
    }

    fn restart_waits(&mut self, partition: PartitionId, now: Time) {
        self.waits_of(partition).values_mut().for_each(|since| *since = now);
    }

    fn judge(&mut self, partition: PartitionId, now: Time, node: NodeId, world: &World) -> Result<(), String> {
        let Some(since) = self.waits_of(partition).remove(&node) else { return Ok(()) };
        let Some(replica) = world.replica(partition, node) else { return Ok(()) };
        if !world.faults.are_over() || replica.in_sync.len() < replica.in_sync_min {
            return Ok(());
        }
        // A follower may be waiting for its leader to accept a connection.
        if world.orders.configured("connections.wait").is_some() {
            return Ok(());
        }
        self.judged += 1;
        let timeout = world.orders.configured_duration("request.timeout.ms");
        let recovery = timeout.filter(|_| world.faults.may_have_killed_connections()).unwrap_or_default().max(RECOVERY);
        let pause = now.since(world.faults.changed_at.map_or(since, |at| since.max(at + recovery)));
        let fetch_wait =
            || world.orders.configured_duration("replica.fetch.wait.max.ms").filter(|wait| FETCH_WAIT_DEFAULT < *wait);
        if pause <= PAUSE_MAX || fetch_wait().is_some_and(|wait| pause <= PAUSE_MAX + wait) {
            return Ok(());
        }
        self.clue = Some(Clue::Waiting(since));
        Err(format!(
            "{}: nothing was committed for {} ms, although records were waiting, all in-sync replicas were up and no \
             fault was active",
            world.words(partition),
            pause.as_millis()
        ))
    }
}

impl Invariant for CommitsGoOn {
    fn name(&self) -> &'static str {
        "nothing but a fault holds up commits"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::Appended, Frequent::HighWatermarkAdvanced]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::Appended { partition, .. }) if partition.topic != TopicId::METADATA => {
                let leads = || before.replica(*partition, node).is_some_and(|replica| replica.leading.is_some());
                if let model::sorted::Entry::Vacant(waits) = self.waits_of(*partition).entry(node)
                    && leads()
                {
                    waits.insert(entry.time);
                }
            }
            &What::Witnessed(Event::HighWatermarkAdvanced { partition, to, .. }) => {
                let Some(replica) = before.replica(partition, node).filter(|replica| replica.leading.is_some()) else {
                    return Ok(());
                };
                let has_more = to < replica.end;
                self.judge(partition, entry.time, node, before)?;
                if has_more && partition.topic != TopicId::METADATA {
                    self.waits_of(partition).insert(node, entry.time);
                }
            }
            &What::Witnessed(Event::BecameLeader { partition, .. } | Event::BecameFollower { partition, .. }) => {
                // A truncation or crash may have removed the waiting records.
                self.waits_of(partition).remove(&node);
                self.restart_waits(partition, entry.time);
            }
            &What::Witnessed(Event::InSyncKnown { partition, .. }) => self.restart_waits(partition, entry.time),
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
