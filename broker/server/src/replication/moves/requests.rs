//! Begins, redirects and cancels moves.

use std::sync::Arc;

use host::{Disk, Host, on_disk};
use model::PartitionId;
use model::sorted::SortedSet;
use protocol::ErrorCode;
use roles::controller::check_topic_name;

use super::Running;
use crate::disks::moved_logs;
use crate::replication::ReplicaManager;

/// Destinations that are remembered for replicas which do not exist yet.
const DEFERRED_MAX: usize = 10_000;

impl<H: Host> ReplicaManager<H> {
    /// Moves each partition of a topic to the log directory with that path. Naming its present one cancels its move.
    /// An accepted move survives a restart.
    pub(crate) async fn request_moves(self: &Arc<Self>, moves: &[(&str, i32, &str)]) -> Vec<Result<(), ErrorCode>> {
        let mut running = self.moves.running.lock().await;
        let mut results = Vec::new();
        for &(topic, index, path) in moves {
            let found =
                self.directories.each().find(|(_, known, _)| known.trim_end_matches('/') == path.trim_end_matches('/'));
            results.push(match found.map(|(to, ..)| to) {
                Some(to) => self.begin_move(&mut running, topic, index, to).await.map(|()| to),
                None => Err(ErrorCode::LogDirNotFound),
            });
        }
        self.moves.requested.notify_one();
        for to in results.iter().flatten().copied().collect::<SortedSet<usize>>() {
            let (disk, path) = (self.host.disk().clone(), self.directories.path(to).to_owned());
            let syncing = async move { disk.sync_directory(&path).await };
            if let Err(error) = on_disk(&self.host, self.directories.path(to), syncing).await {
                self.fail_directory(to, &error.to_string());
                results
                    .iter_mut()
                    .filter(|result| **result == Ok(to))
                    .for_each(|result| *result = Err(ErrorCode::KafkaStorageError));
            }
        }
        results.into_iter().map(|result| result.map(drop)).collect()
    }

    /// Begins the moves whose replicas have been created since they were requested.
    pub(super) async fn begin_deferred_moves(&self) {
        let image = self.cluster.image();
        let exists = |(topic, index): &(String, i32)| {
            image
                .topic_ids
                .get(topic)
                .is_some_and(|&topic| self.partition(PartitionId { topic, index: *index }).is_some())
        };
        let mut running = self.moves.running.lock().await;
        let due: Vec<_> = self.moves.deferred.lock().extract_if(.., |key, _| exists(key)).collect();
        for ((topic, index), to) in due {
            if let Err(error) = self.begin_move(&mut running, &topic, index, to).await {
                tracing::warn!(topic, index, ?error, "cannot move a new replica to its requested log directory");
            }
        }
    }

    async fn begin_move(
        &self,
        running: &mut Running<H::Disk>,
        topic: &str,
        index: i32,
        to: usize,
    ) -> Result<(), ErrorCode> {
        if !self.directories.is_online(to) {
            return Err(ErrorCode::KafkaStorageError);
        }
        let image = self.cluster.image();
        let id = image.topic_ids.get(topic).map(|&topic| PartitionId { topic, index });
        let partition = match id.map(|id| (self.failed.is_damaged(id), self.local_partition_in(&image, id))) {
            Some((true, _) | (_, Err(ErrorCode::KafkaStorageError))) => return Err(ErrorCode::KafkaStorageError),
            Some((_, Ok(partition))) => partition,
            Some((_, Err(_))) | None => {
                self.defer_move(topic, index, to);
                let is_known = id.is_some_and(|id| image.partition(id).is_some());
                return Err(if is_known { ErrorCode::ReplicaNotAvailable } else { ErrorCode::UnknownTopicOrPartition });
            }
        };
        let id = partition.id;
        self.moves.deferred.lock().remove(&(topic.to_owned(), index));
        if running.get(&id).is_some_and(|moving| moving.to == to) {
            return Ok(());
        }
        if let Some(cancelled) = running.remove(&id) {
            model::reached!("a move between log directories was cancelled");
            tracing::info!(partition = cancelled.name(), to = self.directories.path(cancelled.to), "cancelled a move");
            self.end_move(cancelled).await;
        }
        if partition.directory() == to {
            return Ok(());
        }
        let future = format!("{}/{}", self.directories.path(to), moved_logs::future_name(topic, id));
        self.host.disk().create_directory(&future).map_err(|error| {
            tracing::error!(directory = future, %error, "cannot create the directory for a move");
            ErrorCode::KafkaStorageError
        })?;
        tracing::info!(partition = format!("{topic}-{index}"), to = self.directories.path(to), "moving a replica");
        self.moves.add(running, id, topic, to);
        Ok(())
    }

    /// As in Kafka, the request fails, and the replica goes to that directory once it exists.
    fn defer_move(&self, topic: &str, index: i32, to: usize) {
        let mut deferred = self.moves.deferred.lock();
        if 1 < self.config.log_directories.len() && check_topic_name(topic).is_ok() {
            if deferred.len() == DEFERRED_MAX {
                deferred.pop_first();
            }
            deferred.insert((topic.into(), index), to);
        }
    }
}
