//! Tells the controller in which log directory each replica of this broker lies (AssignReplicasToDirs, KIP-858), where the metadata has it
//! elsewhere, so that it knows what is lost with a disk. A replica that the controller made lies where it said; so this is about disks that
//! were replaced, or are not mounted, and about replicas from before directories had identities.
//!
//! The controller refuses the new place of the last replica in sync: what it had is still on the old disk, or nowhere. The operator is told
//! at the start and again now and then, since nobody else can decide which.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::Host;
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

/// How long to wait before asking again for what was refused, and reminding the operator of it.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

/// Partitions that a warning names; of the others it says how many there are.
const NAMES_MAX: usize = 20;

/// Where replicas lie, and where the metadata has them.
#[derive(Default)]
struct Assignments {
    /// Up to here there is nothing to tell: topics that are still the same need no second look.
    told: Arc<Image>,
    /// The last replicas in sync whose new place was refused, each with the state of its partition: another state, another answer.
    refused: BTreeMap<PartitionId, PartitionEpoch>,
}

/// Runs for as long as the node lives.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let mut applied = replicas.cluster.applied.subscribe();
    let mut failures = replicas.directories.failures();
    if applied.wait_for(|image| replicas.cluster.is_registered_in(image)).await.is_err() {
        return;
    }
    warn_of_missing(&replicas, &replicas.cluster.image());
    let mut assignments = Assignments::default();
    let mut has_reported_rollback = false;
    loop {
        applied.mark_unchanged();
        failures.mark_unchanged();
        let untold = assignments.untold(&replicas);
        let epoch = *replicas.cluster.broker_epoch.lock();
        if !has_reported_rollback && !untold.is_empty() {
            has_reported_rollback = report_rollback(&replicas, &replicas.cluster.image());
        }
        if let Some(epoch) = epoch.filter(|_| !untold.is_empty()) {
            let request = AssignReplicasToDirsRequest::default()
                .with_broker_id(WireBrokerId(replicas.config.node_id.0))
                .with_broker_epoch(epoch.0)
                .with_directories(directories(&untold));
            match replicas.cluster.controller.call(VERSION, &request).await {
                Ok(response) if response.error_code == NO_ERROR => assignments.take_refusals(&replicas, &response),
                Ok(response) => {
                    let error = ErrorCode::try_from_code(response.error_code);
                    tracing::debug!(?error, "the controller refused the directory assignments");
                    replicas.cluster.controller.forget().await;
                }
                Err(error) => tracing::debug!(%error, "cannot send directory assignments to the controller"),
            }
            replicas.host.sleep(BACKOFF).await;
            continue;
        }
        tokio::select! {
            biased;
            changed = applied.changed() => if changed.is_err() { return },
            changed = failures.changed() => {
                if changed.is_err() {
                    return;
                }
                assignments.told = Arc::default();
            }
            () = replicas.host.sleep(REMINDER_INTERVAL), if !assignments.refused.is_empty() => {
                assignments = Assignments::default();
            }
        }
    }
}

impl Assignments {
    /// Where replicas lie of which the metadata says something else, some of them.
    fn untold<H: Host>(&mut self, replicas: &ReplicaManager<H>) -> Vec<(DirectoryId, PartitionId)> {
        let own = replicas.config.node_id;
        let image = replicas.cluster.image();
        // First of all, so that nobody counts on them.
        for id in replicas.directories.vanished() {
            if image.partition(id).is_none_or(|partition| partition.directories.contains_key(&own)) {
                replicas.directories.vanishing_is_known(id);
            }
        }
        let vanished = replicas.directories.vanished();
        if !vanished.is_empty() {
            return vanished.into_iter().take(REPLICAS_MAX).map(|id| (LOST, id)).collect();
        }
        self.refused.retain(|id, epoch| image.partition(*id).is_some_and(|known| known.partition_epoch == *epoch));
        let is_told = |topic: &Arc<Topic>| self.told.topics.get(&topic.id).is_some_and(|told| Arc::ptr_eq(told, topic));
        let mut untold = Vec::new();
        for topic in image.topics.values().filter(|topic| !is_told(topic)) {
            for (index, replica) in (0..).zip(&topic.partitions) {
                let id = PartitionId { topic: topic.id, index };
                if !replica.replicas.contains(&own) || self.refused.contains_key(&id) {
                    continue;
                }
                let held = || replicas.partition(id).and_then(|partition| replicas.directories.id(partition.directory));
                let Some(directory) = replicas.directories.lost(id).or_else(held) else { continue };
                if replica.directories.get(&own) != Some(&directory) {
                    untold.push((directory, id));
                }
                if untold.len() == REPLICAS_MAX {
                    return untold;
                }
            }
        }
        if untold.is_empty() {
            self.told = image;
        }
        untold.sort_unstable();
        untold
    }

    fn take_refusals<H: Host>(&mut self, replicas: &ReplicaManager<H>, response: &AssignReplicasToDirsResponse) {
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

/// Says what the metadata knows in directories that this start did not find.
fn warn_of_missing<H: Host>(replicas: &ReplicaManager<H>, image: &Image) {
    let own = replicas.config.node_id;
    let mut missing: BTreeMap<DirectoryId, Vec<PartitionId>> = BTreeMap::new();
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

fn directories(untold: &[(DirectoryId, PartitionId)]) -> Vec<DirectoryData> {
    let mut directories: BTreeMap<DirectoryId, BTreeMap<TopicId, Vec<PartitionData>>> = BTreeMap::new();
    for (directory, id) in untold {
        let partition = PartitionData::default().with_partition_index(id.index);
        directories.entry(*directory).or_default().entry(id.topic).or_default().push(partition);
    }
    let told = directories.into_iter().map(|(directory, topics)| {
        let topics = topics
            .into_iter()
            .map(|(topic, partitions)| TopicData::default().with_topic_id(uuid(topic)).with_partitions(partitions));
        DirectoryData::default().with_id(directory_uuid(Some(directory))).with_topics(topics.collect())
    });
    told.collect()
}
