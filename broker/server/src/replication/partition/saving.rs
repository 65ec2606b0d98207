//! A follower that must truncate records which may be committed first copies them to `set-aside/`.
//!
//! That happens after an unclean election, and if the leader's disk was rolled back unnoticed. The follower stops
//! fetching while it copies. It then fetches again, gets the same diverging epoch, and truncates. If the copy fails,
//! the log stays as it is.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::{Disk, File, Host};
use model::{BrokerId, Bug, Event, LeaderEpoch, Offset, batches};
use roles::replica::Parting;
use storage::StorageError;

use super::Partition;
use crate::disks::set_aside;
use crate::replication::ReplicaManager;

/// Read at a time, under the partition's lock.
const CHUNK_BYTES: usize = 1 << 20;
/// How long a follower waits after a copy failed, as on a full disk.
const BACKOFF: Duration = Duration::from_secs(10);

/// The records from `from` to the end of the log, which stays as it is for as long as the leader epoch does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Tail {
    leader_epoch: LeaderEpoch,
    from: Offset,
    end: Offset,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Saving {
    Idle,
    Running,
    Done(Tail),
}

impl<H: Host> Partition<H> {
    /// True if `parting` must not be applied yet, because it would remove committed records. Starts to save them.
    pub(crate) fn save_before_truncation(
        self: &Arc<Self>,
        replicas: &Arc<ReplicaManager<H>>,
        leader: BrokerId,
        leader_epoch: LeaderEpoch,
        parting: Parting,
    ) -> bool {
        let committed = replicas.high_watermarks.committed(self);
        let were_both_down = were_both_down(replicas, leader);
        let tail = {
            let mut state = self.lock();
            let from = state.replica.first_removed(state.view(self.flush_policy), leader_epoch, parting);
            let is_in_doubt = were_both_down && state.replica.is_log_distrusted();
            let Some(from) = from.filter(|&from| from < committed || is_in_doubt) else { return false };
            let tail = Tail { leader_epoch, from, end: state.log.end() };
            match state.saving {
                _ if self.host.planted().has(Bug::CommittedTailNotSetAside) => return false,
                Saving::Done(saved) if saved == tail => return false,
                Saving::Running => return true,
                _ if state.is_switching => return true,
                Saving::Idle | Saving::Done(_) => state.saving = Saving::Running,
            }
            tail
        };
        let (partition, owner) = (self.clone(), replicas.clone());
        self.host.spawn_on_disk(replicas.directories.path(self.directory()), async move {
            let saving = partition.save(&owner, tail).await;
            partition.lock().saving = saving;
        });
        true
    }

    async fn save(&self, replicas: &ReplicaManager<H>, tail: Tail) -> Saving {
        let log = self.lock().log.directory().to_owned();
        let name = log.rsplit('/').next().unwrap_or_default();
        let Tail { leader_epoch, from, end } = tail;
        let is_tiered = self.lock().is_tiered();
        let earlier = if is_tiered && from <= self.local_start() {
            ". Earlier ones may be only in the object store: see `broker doctor`"
        } else {
            ""
        };
        let reason = format!(
            "offsets {from}..{end} of {name} were truncated and may have been committed: the leader of epoch \
             {leader_epoch} lacks them, as after an unclean election or a restore of its disk{earlier}"
        );
        let (disk, log_directory) = (self.host.disk(), replicas.directories.path(self.directory()));
        let error = match set_aside::create(disk, log_directory, name, self.id.topic, &reason).await {
            Ok(directory) => match self.copy(tail, &directory).await {
                Ok(true) => {
                    model::reached!("a follower saved committed records before it truncated them");
                    self.host.witness(Event::ReplicaSetAside { partition: self.id });
                    tracing::error!(directory, "{reason}. A copy was set aside: read it with `broker log dump`");
                    return Saving::Done(tail);
                }
                incomplete => {
                    // The log still has all of it.
                    let entry = directory.rsplit_once('/').map_or(&*directory, |(entry, _)| entry);
                    if let Err(error) = disk.remove_directory(entry) {
                        tracing::warn!(directory = entry, %error, "cannot remove an incomplete copy");
                    }
                    let Err(error) = incomplete else { return Saving::Idle };
                    error
                }
            },
            Err(error) => StorageError::of(log_directory, &error),
        };
        tracing::error!(
            log,
            %error,
            "cannot save committed records that the leader lacks; the replica stays out of sync and retries"
        );
        replicas.handle_storage_error(self.directory(), self.id, &error);
        self.host.sleep(BACKOFF).await;
        Saving::Idle
    }

    /// Copies these records to `directory`. False if the leader changed meanwhile.
    pub(crate) async fn copy_to(&self, offsets: Range<Offset>, directory: &str) -> Result<bool, StorageError> {
        let leader_epoch = self.lock().replica.leader_epoch();
        self.copy(Tail { leader_epoch, from: offsets.start, end: offsets.end }, directory).await
    }

    /// Copies the batches into segment files that end where those of the log do. False if the leader changed meanwhile.
    async fn copy(&self, tail: Tail, directory: &str) -> Result<bool, StorageError> {
        let (disk, failed) = (self.host.disk(), |error| StorageError::of(directory, &error));
        let mut next = tail.from;
        while next < tail.end {
            let segment_end = self.lock().log.end_of_segment(next).min(tail.end);
            let (mut file, mut position) = (None, 0);
            loop {
                let Some(bytes) = self.read_tail(tail, next)? else { return Ok(false) };
                let headers = || batches(&bytes).map_while(Result::ok).map(|(header, _)| header);
                let Some((first, last)) = headers().next().zip(headers().last()) else { return Ok(false) };
                let segment = match file.take() {
                    Some(segment) => segment,
                    None => disk.create(&format!("{directory}/{:020}.log", first.base_offset.0)).map_err(failed)?,
                };
                segment.write_at(position, &bytes).map_err(failed)?;
                (next, position) = (last.end_offset(), position + bytes.len() as u64);
                if segment_end <= next {
                    segment.sync().await.map_err(failed)?;
                    break;
                }
                file = Some(segment);
            }
        }
        disk.sync_directory(directory).await.map_err(failed)?;
        Ok(true)
    }

    fn read_tail(&self, tail: Tail, from: Offset) -> Result<Option<Bytes>, StorageError> {
        let state = self.lock();
        if state.is_removed || state.replica.leader_epoch() != tail.leader_epoch {
            return Ok(None);
        }
        state.log.read(from, tail.end, CHUNK_BYTES).map(Some)
    }
}

/// True if this node crashed and `leader` has restarted since. The high watermark checkpoint is then seconds behind,
/// and the leader's disk may have been restored from a snapshot meanwhile, so any record may be committed.
fn were_both_down<H: Host>(replicas: &ReplicaManager<H>, leader: BrokerId) -> bool {
    // A broker epoch is the offset of its registration.
    let registered_at = replicas.cluster.image().brokers.get(&leader).map(|registration| Offset(registration.epoch.0));
    replicas.cluster.clean_shutdown_epoch.is_none()
        && registered_at.is_some_and(|offset| replicas.cluster.metadata.end_at_start <= offset)
        && !replicas.host.planted().has(Bug::StaleCheckpointTrusted)
}
