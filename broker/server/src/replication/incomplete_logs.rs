//! Logs that may lack an unknown number of acknowledged records: their journal was damaged, or their files are gone.
//!
//! Such a replica counts as rolled back (`roles/controller/rollback`), and the broker stays fenced until the metadata
//! says so. The log is opened once the partition has a leader: another in-sync replica, or any replica after an unclean
//! election. Until then an operator can still restore the files.

use host::{Host, on_disk};
use model::sorted::SortedMap;
use model::{Event, PartitionId};
use roles::controller::{Image, ROLLED_BACK, TopicSetting};

use super::{ReplicaManager, high_watermarks};
use crate::disks::{incomplete, moved_logs, partition_directories, set_aside};

impl<H: Host> ReplicaManager<H> {
    /// Finds them at a start, before any log is opened.
    pub(super) async fn find_incomplete_logs(&self, directory: usize, image: &Image) {
        let (own, log_directory) = (self.config.node_id, self.directories.path(directory));
        let mut assigned = SortedMap::new();
        for (id, state) in image.partitions().filter(|(_, state)| state.replicas.contains(&own)) {
            let is_electable = state.in_sync.contains(&own) || image.eligible_replicas(id).contains(&own);
            let destination = self.unreported_destination(id, state);
            let destination = destination.map(|id| self.directories.find_online(id));
            let topic = image.topics[&id.topic].name.clone();
            let is_here = state.directories.get(&own).copied() == self.directories.id(directory);
            assigned.insert(id, (topic, is_electable && is_here, is_here, destination));
        }
        let (disk, here, all) =
            (self.host.disk().clone(), log_directory.to_owned(), self.config.log_directories.clone());
        let finding = async move {
            let committed = high_watermarks::read(&disk, &here);
            let mut absent = Vec::new();
            assigned.retain(|id, (topic, is_expected, is_here, destination)| {
                let path = |parent| partition_directories::directory_of(parent, topic, id.index);
                // The copy of a move counts only where the replica is known to be.
                let has_none = |(number, parent): (usize, _)| {
                    let is_known = number == directory || *destination == Some(Some(number));
                    incomplete::is_gone(&disk, &path(parent))
                        || !is_known && moved_logs::is_marked(&disk, &path(parent)).unwrap_or(false)
                };
                let is_gone = || all.iter().map(String::as_str).enumerate().all(has_none);
                let had_log = committed.contains_key(id) || destination.is_some();
                // A replica that cannot be elected puts nothing at risk, but its loss is still reported.
                let may_start_empty = if *is_expected { !had_log } else { *is_here && committed.contains_key(id) };
                if may_start_empty && is_gone() {
                    absent.push(format!("{topic}-{}", id.index));
                }
                incomplete::is_marked(&disk, &path(&here)) || *is_expected && had_log && is_gone()
            });
            if let [first, others @ ..] = &absent[..] {
                model::reached!("a start found no log for an in-sync replica");
                let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
                let reason = format!(
                    "the log of {first}{others} is missing, and starts empty. Either the broker was down when it \
                     should have created it, or its files were removed, and this replica has lost its records"
                );
                set_aside::notify(&disk, &here, &reason).await;
            }
            assigned
        };
        for (id, (topic, ..)) in on_disk(&self.host, log_directory, finding).await {
            model::reached!("a start found a log that may lack acknowledged records");
            tracing::error!(
                partition = format!("{topic}-{}", id.index),
                "the log may lack acknowledged records, because its files are missing or the journal was damaged. It \
                 will catch up with another in-sync replica. If there is none, `broker elect {topic} --unclean` \
                 accepts the loss, and the offsets of lost records are then reused"
            );
            self.host.witness(Event::StorageFailed { partition: id });
            self.failed.add_incomplete(id, directory);
        }
    }

    /// Notes which of them the controller knows of, and releases those that can be opened.
    pub(super) async fn release_incomplete_logs(&self, image: &Image) {
        let own = self.config.node_id;
        for (id, directory, was_reported) in self.failed.incomplete() {
            let Some(state) = image.partition(id).filter(|state| state.replicas.contains(&own)) else { continue };
            let accepts_loss = state.in_sync == [own] && self.elects_unclean(image, id);
            if !was_reported {
                if !accepts_loss && state.directories.get(&own) != Some(&ROLLED_BACK) {
                    continue;
                }
                let path = self.closed_log(directory, id, &image.topics[&id.topic].name).path();
                if let Err(error) = incomplete::unmark(self.host.disk(), &path).await {
                    tracing::warn!(path, %error, "cannot remove partition.incomplete; \
                        the next start will report the log again");
                }
                self.failed.set_reported(id);
                let reason = format!(
                    "the log of {}-{} may have lost acknowledged records, because its files were missing or the \
                     journal was damaged. Another in-sync replica has them, if there is one",
                    image.topics[&id.topic].name, id.index
                );
                set_aside::notify(self.host.disk(), self.directories.path(directory), &reason).await;
            }
            if accepts_loss || state.leader.is_some() {
                self.failed.forget(id);
                self.unopened.lock().insert(id);
            }
        }
    }

    fn elects_unclean(&self, image: &Image, id: PartitionId) -> bool {
        let Some(setting) = TopicSetting::of_topic("unclean.leader.election.enable") else { return false };
        let topic = image.topics.get(&id.topic).map(|topic| &**topic);
        setting.sources(image, topic, &self.config.topic_defaults).first().is_some_and(|(_, value)| *value == "true")
    }
}
