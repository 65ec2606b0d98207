//! Retention and DeleteRecords remove only what they may.
//!
//! Violated if a log start offset moves (a) past the true high watermark; (b) backwards; (c) by age, past a record
//! younger than `retention.ms`; (d) by size, leaving less than `retention.bytes`; (e) by DeleteRecords, past the offset
//! that the leader received or any client sent; (f) on a follower, past every leader's log start. Ages and sizes are
//! checked as reported and as the simulator finds them on the disk, by the node's own clock. Another invariant checks
//! that snapshots cover deleted metadata. A restart must not lower the start offset, unless the replica was removed.
//! (a) is not checked once an unclean election has lost committed records: a log may then start past the new leader's
//! end. (b) allows a reset that the node has announced: of a damaged log, to its old start; or while following an epoch
//! at or after such a loss, to a present or past start of the leader's log. It also allows a lower start after
//! a fault has destroyed the checkpoint of the start offset, if the broker has reported the damage.

use evidence::audit::Audit;
use evidence::{Entry, Excuse, Harm, What};
use model::remote::RemoteEvent;
use model::sorted::SortedMap;
use model::{Event, LeaderEpoch, LogStartReason, Offset, PartitionId, Time};

use crate::trace::{Frequent, Invariant, NodeId, World};

pub(crate) const NAME: &str = "retention takes only what it may";

#[derive(Clone, Default)]
pub(crate) struct RetentionTakesWhatItMay {
    /// The highest deletion offset that clients have sent.
    meant: SortedMap<PartitionId, Offset>,
    /// The highest deletion offset that leaders have received.
    asked: SortedMap<PartitionId, Offset>,
    /// The highest log start offset that was not copied from a leader.
    led: SortedMap<PartitionId, Offset>,
    starts: SortedMap<(PartitionId, NodeId), Offset>,
    /// The new start offsets of logs that are being reset, or have had no append since.
    given_up: SortedMap<(PartitionId, NodeId), Offset>,
    /// The logs whose start checkpoint a fault has damaged, and when their broker reported damage.
    damaged_starts: SortedMap<(PartitionId, NodeId), Option<Time>>,
    judged: u64,
}

impl RetentionTakesWhatItMay {
    fn advanced(
        &mut self,
        partition: PartitionId,
        to: Offset,
        reason: LogStartReason,
        node: NodeId,
        world: &World,
    ) -> Result<(), String> {
        self.judged += 1;
        let high_watermark = world.high_watermark(partition);
        let refuse =
            |why: String| Err(format!("{partition}: {} deletes its records below {to}, {why}", world.name(node)));
        if high_watermark < to && !world.excuses_loss_after(node, partition, to) {
            return refuse(format!("but the high watermark is {high_watermark}"));
        }
        let start = self.starts.entry((partition, node)).or_default();
        if to < *start {
            return refuse(format!("but its log start offset was already {start}"));
        }
        *start = to;
        let led = self.led.entry(partition).or_default();
        match reason {
            LogStartReason::Leader | LogStartReason::BehindLeader if *led < to => {
                return refuse(format!("to follow its leader, but no leader's log started above {led}"));
            }
            LogStartReason::Leader | LogStartReason::BehindLeader => return Ok(()),
            LogStartReason::Age { latest, now, retention_ms } if now.0 - latest.0 <= retention_ms => {
                return refuse(format!(
                    "but the newest of them is {} ms old and retention.ms is {retention_ms}",
                    now.0 - latest.0
                ));
            }
            LogStartReason::Size { kept_bytes, retention_bytes } if kept_bytes < retention_bytes => {
                return refuse(format!("which leaves {kept_bytes} bytes, but retention.bytes is {retention_bytes}"));
            }
            LogStartReason::Asked => {
                let asked = self.asked.get(&partition).copied().unwrap_or_default();
                if asked < to {
                    return refuse(format!("but clients requested deletion only below {asked}"));
                }
            }
            LogStartReason::Age { .. } | LogStartReason::Size { .. } | LogStartReason::Snapshot => {}
        }
        *led = (*led).max(to);
        Ok(())
    }
}

/// Checks a reset of the log to `to` after a response from the leader of `epoch`. Returns the reason if it is illegal.
fn why_not_give_up(
    partition: PartitionId,
    epoch: LeaderEpoch,
    to: Offset,
    node: NodeId,
    world: &World,
) -> Option<String> {
    let (state, replica) = (world.partition(partition)?, world.replica(partition, node)?);
    if !state.has_given_up_by(epoch) {
        return Some(format!("but no unclean election up to epoch {epoch} lost committed records"));
    }
    if replica.following != Some(epoch) {
        return Some(format!("because of a response from epoch {epoch}, which it does not follow"));
    }
    let (_, leader) = world.leader_of(partition, epoch)?;
    (leader.start < to).then(|| format!("but the leader's log starts at {}", leader.start))
}

/// True if the log has a remote part, or may have shrunk since the broker decided what to delete.
fn has_other_size(partition: PartitionId, node: NodeId, world: &World) -> bool {
    world.remote_log(partition).is_some()
        || world.partition(partition).is_some_and(|state| {
            !state.gone.is_empty() || state.cuts.iter().any(|cut| cut.node == node && cut.to < cut.from)
        })
}

impl Invariant for RetentionTakesWhatItMay {
    fn name(&self) -> &'static str {
        NAME
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::Appended]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::DeletionSent { partition, below }) => {
                let meant = self.meant.entry(*partition).or_default();
                *meant = (*meant).max(*below);
                Ok(())
            }
            What::Witnessed(Event::DeletionAsked { partition, below }) => {
                if let Some(meant) = self.meant.get(partition).filter(|meant| *meant < below) {
                    return Err(format!(
                        "{partition}: {} deletes the records below {below}, but clients requested deletion only below \
                         {meant}",
                        before.name(node)
                    ));
                }
                let asked = self.asked.entry(*partition).or_default();
                *asked = (*asked).max(*below);
                Ok(())
            }
            What::Witnessed(Event::LogGivenUp { partition, leader_epoch, to, .. }) => {
                self.judged += 1;
                self.given_up.insert((*partition, node), *to);
                match why_not_give_up(*partition, *leader_epoch, *to, node, before) {
                    None => Ok(()),
                    Some(why) => Err(format!(
                        "{partition}: {} discards its whole log to restart at offset {to}, {why}",
                        before.name(node)
                    )),
                }
            }
            // `tiered storage keeps its records` checks the remote log, and its leader follows it.
            What::Note { .. } => {
                if let Some(&Audit::DeletedEarly { partition, by_size, ref found }) = before.audit()
                    && !(by_size && has_other_size(partition, node, before))
                    && !before.excuses_records(node, partition)
                {
                    return Err(format!("{partition}: {} {found}", before.name(node)));
                }
                let (partition, start) = match before.remote_event() {
                    Some(RemoteEvent::Applied { partition, log }) => (partition, log.start),
                    Some(RemoteEvent::ContinuesAfterRemoteLog { partition, to }) => {
                        self.given_up.insert((partition, node), to);
                        (partition, to)
                    }
                    _ => return Ok(()),
                };
                let led = self.led.entry(partition).or_default();
                *led = (*led).max(start);
                Ok(())
            }
            What::Witnessed(Event::DamagedLogGivenUp { partition, to, .. }) => {
                self.given_up.insert((*partition, node), *to);
                Ok(())
            }
            What::Witnessed(Event::LogBegunAnew { partition, to }) => {
                self.judged += 1;
                let start = self.starts.insert((*partition, node), *to).unwrap_or_default();
                let is_known = before.is_seen_from_start(node);
                let only_deletes = before.is_deleted_whole(*partition, node, *to);
                if is_known && !only_deletes && self.given_up.get(&(*partition, node)) != Some(to) {
                    return Err(format!(
                        "{partition}: the log of {} started at {start} and is reset to {to}, but the broker did not \
                         report discarding it",
                        before.name(node)
                    ));
                }
                Ok(())
            }
            // The reset is complete.
            What::Witnessed(Event::Appended { partition, .. }) => {
                if !self.given_up.is_empty() {
                    self.given_up.remove(&(*partition, node));
                }
                Ok(())
            }
            What::Witnessed(Event::LogStartAdvanced { partition, to, reason, .. }) => {
                self.advanced(*partition, *to, *reason, node, before)
            }
            What::Witnessed(Event::Recovered { partition, log_start, log_end, .. }) => {
                self.judged += 1;
                // The start offset may have reached the disk before the node could report it.
                let led = self.led.entry(*partition).or_default();
                *led = (*led).max(*log_start);
                let last = self.starts.insert((*partition, node), *log_start).unwrap_or_default();
                if self.given_up.get(&(*partition, node)) != Some(log_start) {
                    self.given_up.remove(&(*partition, node));
                }
                let reported = self.damaged_starts.remove(&(*partition, node)).flatten();
                if *log_start < last
                    && !before.excuses_since(Excuse::DamagedLog, Some(node), Some(*partition), reported)
                {
                    return Err(format!(
                        "{partition}: the log of {} starts at {log_start} after a restart, but its records below \
                         {last} were deleted",
                        before.name(node)
                    ));
                }
                let high_watermark = before.high_watermark(*partition);
                let is_past = high_watermark < *log_start && !before.excuses_loss_after(node, *partition, *log_start);
                if is_past && before.is_seen_from_start(node) && !before.is_imported(*partition, *log_start, *log_end) {
                    return Err(format!(
                        "{partition}: the log of {} starts at {log_start} after a restart, but the high watermark is \
                         {high_watermark}",
                        before.name(node)
                    ));
                }
                Ok(())
            }
            What::Witnessed(Event::ReplicaRemoved { partition }) => {
                self.starts.remove(&(*partition, node));
                self.given_up.remove(&(*partition, node));
                Ok(())
            }
            What::Witnessed(Event::ReplicaSetAside { partition }) => {
                self.starts.remove(&(*partition, node));
                Ok(())
            }
            What::DiskHurt { harm: Harm::Wiped, .. } => {
                self.starts.retain(|(_, owner), _| *owner != node);
                Ok(())
            }
            What::DiskHurt { harm: Harm::MovedAway, file, .. } => {
                before.partition_of(file).map(|partition| self.starts.remove(&(partition, node)));
                Ok(())
            }
            What::DiskHurt { file, .. } if file.ends_with("/log-start-offset-checkpoint") => {
                self.damaged_starts.extend(before.partition_of(file).map(|partition| ((partition, node), None)));
                Ok(())
            }
            What::Witnessed(Event::LogDamaged { partition }) => {
                self.damaged_starts.entry((*partition, node)).and_modify(|reported| *reported = Some(entry.time));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
