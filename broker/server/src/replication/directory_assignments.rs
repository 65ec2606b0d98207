//! Reports the log directory of each replica to the controller where the metadata has another (AssignReplicasToDirs,
//! KIP-858), so that the controller knows which replicas a failed disk takes offline. A new replica is created in the
//! directory that the controller assigned, so this concerns replicas that were moved, disks that were replaced or are
//! not mounted, and replicas from before directories had ids.
//!
//! The controller refuses a new directory for the last in-sync replica: its records are either still on the old disk or
//! lost. Only the operator can tell which, so the broker logs an error at the start and repeats it periodically.

use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::sorted::SortedMap;
use model::{DirectoryId, PartitionEpoch, PartitionId, TopicId};
use protocol::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use protocol::messages::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, BrokerId as WireBrokerId, directory_uuid, topic_id, uuid,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{Image, ROLLED_BACK, Topic};

use super::ReplicaManager;
use crate::disks::log_directories::LOST;

const VERSION: i16 = 0;

/// Replicas that one request speaks of.
const REPLICAS_MAX: usize = 1000;

/// How long to wait after a request before the next: the metadata comes meanwhile that shows what was taken.
const BACKOFF: Duration = Duration::from_millis(200);

/// How long to wait before retrying refused assignments and logging them again.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

/// Partitions that a warning names; of the others it says how many there are.
const NAMES_MAX: usize = 20;

/// What has been reported to the controller, and what it refused.
#[derive(Default)]
struct Assignments {
    /// The last image with nothing to report. Topics that have not changed since need no check.
    reported: Arc<Image>,
    /// The last in-sync replicas whose new directory was refused. Each is retried when its partition epoch changes.
    refused: SortedMap<PartitionId, PartitionEpoch>,
}

/// Runs for as long as the node lives.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let mut applied = replicas.cluster.applied.subscribe();
    let mut changes = replicas.directories.changes();
    if applied.wait_for(|image| replicas.cluster.is_registered_in(image)).await.is_err() {
        return;
    }
    warn_of_missing(&replicas, &replicas.cluster.image());
    let mut assignments = Assignments::default();
    // Incomplete logs count as rolled back too, and were logged with their own cause.
    let mut has_reported_rollback = !replicas.failed.incomplete().is_empty();
    loop {
        applied.mark_unchanged();
        if changes.borrow_and_update().has_changed() {
            assignments.reported = Arc::default();
        }
        let unreported = assignments.unreported(&replicas);
        let epoch = *replicas.cluster.broker_epoch.lock();
        if !has_reported_rollback && !unreported.is_empty() {
            has_reported_rollback = report_rollback(&replicas, &replicas.cluster.image());
        }
        if let Some(epoch) = epoch.filter(|_| !unreported.is_empty()) {
            let request = AssignReplicasToDirsRequest::default()
                .with_broker_id(WireBrokerId(replicas.config.node_id.0))
                .with_broker_epoch(epoch.0)
                .with_directories(directories(&unreported));
            match replicas.cluster.controller.call(VERSION, &request).await {
                Ok(response) if response.error_code == NO_ERROR => assignments.handle_refusals(&replicas, &response),
                Ok(response) => {
                    let error = ErrorCode::try_from_code(response.error_code);
                    tracing::debug!(?error, "the controller refused the directory assignments");
                    replicas.cluster.controller.disconnect().await;
                }
                Err(error) => tracing::debug!(%error, "cannot send directory assignments to the controller"),
            }
            replicas.host.sleep(BACKOFF).await;
            continue;
        }
        tokio::select! {
            biased;
            changed = applied.changed() => if changed.is_err() { return },
            changed = changes.changed() => {
                if changed.is_err() {
                    return;
                }
                assignments.reported = Arc::default();
            }
            () = replicas.host.sleep(REMINDER_INTERVAL), if !assignments.refused.is_empty() => {
                assignments = Assignments::default();
            }
        }
    }
}

impl Assignments {
    /// Up to [`REPLICAS_MAX`] replicas whose directory differs from the one in the metadata.
    fn unreported<H: Host>(&mut self, replicas: &ReplicaManager<H>) -> Vec<(DirectoryId, PartitionId)> {
        let own = replicas.config.node_id;
        let image = replicas.cluster.image();
        // Missing replicas are reported first, so that the controller stops counting them as in sync.
        for id in replicas.directories.missing() {
            if image.partition(id).is_none_or(|partition| partition.directories.contains_key(&own)) {
                replicas.directories.clear_missing(id);
            }
        }
        let missing = replicas.directories.missing();
        if !missing.is_empty() {
            return missing.into_iter().take(REPLICAS_MAX).map(|id| (LOST, id)).collect();
        }
        let incomplete = replicas.failed.unreported();
        if !incomplete.is_empty() {
            return incomplete.into_iter().take(REPLICAS_MAX).map(|id| (ROLLED_BACK, id)).collect();
        }
        self.refused.retain(|id, epoch| image.partition(*id).is_some_and(|known| known.partition_epoch == *epoch));
        let is_reported = |topic: &Arc<Topic>| {
            self.reported.topics.get(&topic.id).is_some_and(|reported| Arc::ptr_eq(reported, topic))
        };
        let (mut unreported, mut are_all_open) = (Vec::new(), true);
        for topic in image.topics.values().filter(|topic| !is_reported(topic)) {
            for (index, replica) in (0..).zip(&topic.partitions) {
                let id = PartitionId { topic: topic.id, index };
                if !replica.replicas.contains(&own) || self.refused.contains_key(&id) {
                    continue;
                }
                let actual =
                    || replicas.partition(id).and_then(|partition| replicas.directories.id(partition.directory()));
                let Some(directory) = replicas.directories.lost(id).or_else(actual) else {
                    are_all_open = false;
                    continue;
                };
                if replica.directories.get(&own) != Some(&directory) {
                    unreported.push((directory, id));
                }
                if unreported.len() == REPLICAS_MAX {
                    return unreported;
                }
            }
        }
        if unreported.is_empty() && are_all_open {
            self.reported = image;
        }
        unreported.sort_unstable();
        unreported
    }

    fn handle_refusals<H: Host>(&mut self, replicas: &ReplicaManager<H>, response: &AssignReplicasToDirsResponse) {
        let image = replicas.cluster.image();
        let mut offline = Vec::new();
        for topic in response.directories.iter().flat_map(|directory| &directory.topics) {
            for partition in topic.partitions.iter().filter(|partition| partition.error_code != NO_ERROR) {
                let id = PartitionId { topic: topic_id(topic.topic_id), index: partition.partition_index };
                match (ErrorCode::try_from_code(partition.error_code), image.partition(id)) {
                    (Some(ErrorCode::IneligibleReplica), Some(known)) => {
                        self.refused.insert(id, known.partition_epoch);
                        offline.push(id);
                    }
                    (error, _) => {
                        tracing::debug!(partition = %id, ?error, "the controller refused a directory assignment")
                    }
                }
            }
        }
        let (rolled_back, offline): (Vec<_>, Vec<_>) =
            offline.into_iter().partition(|&id| is_rolled_back(replicas, &image, id));
        if !rolled_back.is_empty() {
            tracing::error!(
                partitions = names(&image, &rolled_back),
                "these partitions have no leader: this broker's replicas were rolled back and may lack acknowledged \
                 records. Start the brokers of the other replicas. If no in-sync replica is left, `broker elect TOPIC \
                 --unclean` elects another replica, or this one if there is no other, and loses the records that it \
                 lacks"
            );
        }
        if !offline.is_empty() {
            tracing::error!(
                partitions = names(&image, &offline),
                "these partitions have no leader: this broker was the last in-sync replica, and the log directory with \
                 their records is missing. If its disk is not mounted or log.dirs is wrong, stop this broker, fix that \
                 and restart. If the disk is permanently lost, `broker elect TOPIC --unclean` elects a leader and \
                 loses the records that no other replica has"
            );
        }
    }
}

fn is_rolled_back<H: Host>(replicas: &ReplicaManager<H>, image: &Image, id: PartitionId) -> bool {
    image
        .partition(id)
        .is_some_and(|partition| partition.directories.get(&replicas.config.node_id) == Some(&ROLLED_BACK))
}

/// Logs the replicas that the controller found to be rolled back. False if there are none.
fn report_rollback<H: Host>(replicas: &ReplicaManager<H>, image: &Image) -> bool {
    let rolled_back: Vec<_> =
        image.partitions().map(|(id, _)| id).filter(|&id| is_rolled_back(replicas, image, id)).collect();
    if rolled_back.is_empty() {
        return false;
    }
    tracing::error!(
        partitions = names(image, &rolled_back),
        log_dirs = replicas.config.log_directories.join(","),
        "a log directory was rolled back: it is older than this broker's previous run, as after a restore from a \
         snapshot. Its replicas do not count as in sync until they have caught up with their leaders"
    );
    true
}

/// Logs the directories that the metadata has replicas in and that this start did not find.
fn warn_of_missing<H: Host>(replicas: &ReplicaManager<H>, image: &Image) {
    let own = replicas.config.node_id;
    let mut missing: SortedMap<DirectoryId, Vec<PartitionId>> = SortedMap::new();
    let here = [replicas.directories.online_ids(), replicas.directories.offline_ids(), vec![ROLLED_BACK]].concat();
    for (id, partition) in image.partitions().filter(|(_, partition)| partition.replicas.contains(&own)) {
        if let Some(place) = partition.directories.get(&own).filter(|place| !here.contains(place)) {
            missing.entry(*place).or_default().push(id);
        }
    }
    for (directory, lost) in missing {
        model::reached!("a start found a log directory missing that the metadata knows");
        tracing::warn!(
            %directory,
            replicas = lost.len(),
            partitions = names(image, &lost),
            log_dirs = replicas.config.log_directories.join(","),
            "a log directory is missing; its replicas count as lost and are fetched again from their leaders. If its \
             disk is not mounted or log.dirs is wrong, stop this broker, fix that and restart"
        );
    }
}

/// The first of these partitions by name, and how many more there are.
fn names(image: &Image, partitions: &[PartitionId]) -> String {
    let name = |id: &PartitionId| {
        let topic = image.topics.get(&id.topic).map_or_else(|| id.topic.to_string(), |topic| topic.name.clone());
        format!("{topic}/{}", id.index)
    };
    let named: Vec<String> = partitions.iter().take(NAMES_MAX).map(name).collect();
    let others = partitions.len() - named.len();
    if others == 0 { named.join(", ") } else { format!("{} and {others} others", named.join(", ")) }
}

fn directories(unreported: &[(DirectoryId, PartitionId)]) -> Vec<DirectoryData> {
    let mut directories: SortedMap<DirectoryId, SortedMap<TopicId, Vec<PartitionData>>> = SortedMap::new();
    for (directory, id) in unreported {
        let partition = PartitionData::default().with_partition_index(id.index);
        directories.entry(*directory).or_default().entry(id.topic).or_default().push(partition);
    }
    let data = directories.into_iter().map(|(directory, topics)| {
        let topics = topics
            .into_iter()
            .map(|(topic, partitions)| TopicData::default().with_topic_id(uuid(topic)).with_partitions(partitions));
        DirectoryData::default().with_id(directory_uuid(Some(directory))).with_topics(topics.collect())
    });
    data.collect()
}
