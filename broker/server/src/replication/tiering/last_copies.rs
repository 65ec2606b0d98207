//! The copy in one tier is deleted only after the copy in the other has been read.

use std::ops::Range;

use host::{Disk, File, Host};
use model::Offset;
use model::remote::RemoteLog;
use roles::replica::Refusal;
use storage::{Retention, StorageError};

use super::leader::{Leader, UPLOADS_MAX};
use super::{Tiering, TieringError};
use crate::disks::set_aside;
use crate::remote::RemoteError;
use crate::replication::partition::{Partition, PartitionError};

/// A follower relies on its leader having just read the objects. It reads them itself after it has been away.
#[derive(Default)]
pub(super) struct MissedDeletions {
    /// Where its leader's local log began when it came back. None until its first deletion.
    end: Option<Offset>,
    read_to: Offset,
}

impl<H: Host> Tiering<H> {
    /// Called before a follower deletes its records below `end`. Sets aside those that the store cannot serve.
    pub(super) async fn save_what_the_store_lacks(
        &self,
        partition: &Partition<H>,
        end: Offset,
        missed: &mut MissedDeletions,
    ) -> Result<(), TieringError> {
        let (id, log, replicas) = (partition.id, partition.remote().unwrap_or_default(), &self.replicas);
        let from = partition.local_start().max(log.start);
        let image = replicas.cluster.image();
        let is_in_sync = image.partition(id).is_some_and(|state| state.in_sync.contains(&replicas.config.node_id));
        if from < end && (missed.end.is_none() || !is_in_sync) {
            missed.end = Some(end);
        }
        let unread = from.max(missed.read_to)..missed.end.unwrap_or_default().min(end);
        if unread.is_empty() {
            return Ok(());
        }
        self.check_store().await?;
        let mut cover = self.store.cover(id, &log, unread);
        while let Some((segment, offsets)) = cover.next().await? {
            let lacking = self.store.lacking(id, &segment).await?.into_iter();
            let mut own = lacking.map(|lost| lost.start.max(offsets.start)..lost.end.min(offsets.end));
            if own.any(|lost| !lost.is_empty() && partition.first_placeholder(lost.clone()) != Some(lost)) {
                let why = |name: &str| format!("the object store lacks records of {name} that this follower still had");
                let copied = offsets.clone();
                let copy = |directory: String| async move {
                    let is_whole = partition.copy_to(copied, &directory).await.map_err(PartitionError::from)?;
                    if is_whole { Ok(()) } else { Err(Refusal::OffsetOutOfRange.into()) }
                };
                self.set_copies_aside(partition, offsets.clone(), why, copy).await?;
            }
            missed.read_to = offsets.end;
        }
        Ok(())
    }

    /// Has `copy` fill a directory in a new entry. `why` gets the name of the log.
    async fn set_copies_aside<F: Future<Output = Result<(), TieringError>>>(
        &self,
        partition: &Partition<H>,
        Range { start, end }: Range<Offset>,
        why: impl FnOnce(&str) -> String,
        copy: impl FnOnce(String) -> F,
    ) -> Result<(), TieringError> {
        let (id, replicas) = (partition.id, &self.replicas);
        let (disk, parent) = (replicas.host.disk(), replicas.directories.path(partition.directory()));
        let Some(topic) = replicas.cluster.image().topics.get(&id.topic).cloned() else { return Ok(()) };
        let name = format!("{}-{}", topic.name, id.index);
        let reason = format!(
            "{}. They are among these copies: `broker set-aside replay --offsets {start}..{end}` writes them to a \
             topic",
            why(&name)
        );
        let created = set_aside::create(disk, parent, &name, id.topic, &reason).await;
        let directory = created.map_err(|error| PartitionError::from(StorageError::of(parent, &error)))?;
        let copied = copy(directory.clone()).await;
        if copied.is_ok() {
            model::reached!("records of a tiered partition were saved before their last copy was deleted");
            tracing::warn!(directory, "{reason}");
        } else {
            // The source still has all of it.
            let _is_left = disk.remove_directory(directory.rsplit_once('/').map_or(&directory, |(entry, _)| entry));
        }
        copied
    }
}

impl<H: Host> Leader<H> {
    /// Applies local retention to the segments whose objects it has read back. True if more objects are to be read.
    pub(super) async fn retain_locally(
        &mut self,
        tiering: &Tiering<H>,
        retention: Retention,
    ) -> Result<bool, TieringError> {
        let now = tiering.replicas.host.wall_clock();
        let Some(end) = self.partition.locally_expired(retention, now) else { return Ok(false) };
        let log = self.remote();
        let from = self.partition.local_start().max(log.start).max(self.verified_end);
        let verified = self.verify_objects(tiering, &log, from..end).await;
        let deletable = if from < end { self.verified_end.min(end) } else { end };
        tiering.see_copy(&self.partition, deletable).await?;
        self.partition.retain_locally(self.epoch, retention, now);
        Ok(verified.map(|()| deletable < end)?)
    }

    /// Reads a few of the objects that have these offsets, and advances `verified_end` over the intact ones.
    async fn verify_objects(
        &mut self,
        tiering: &Tiering<H>,
        log: &RemoteLog,
        offsets: Range<Offset>,
    ) -> Result<(), RemoteError> {
        let (id, store) = (self.partition.id, &tiering.store);
        if !offsets.is_empty() {
            tiering.check_store().await?;
        }
        let mut cover = store.cover(id, log, offsets);
        for _ in 0..UPLOADS_MAX {
            let Some((segment, _)) = cover.next().await? else { break };
            // It takes as much memory as an upload. The semaphores are never closed.
            let _turn = if self.has_failed { Some(tiering.retried_upload.acquire().await) } else { None };
            let _permit = tiering.uploads.acquire().await;
            match store.verify(id, &segment, tiering.object_bytes_max).await {
                Err(RemoteError::Damaged { name, .. })
                    if self.partition.local_start() <= segment.base.max(log.start)
                        && self.lacking_locally(tiering, segment.base..segment.end).await.0.is_empty() =>
                {
                    return Err(RemoteError::Replaceable(name));
                }
                verified => drop(verified?),
            }
            self.verified_end = segment.end;
        }
        Ok(())
    }

    /// The ranges of `offsets` in which the local log may not keep every record, and the first damage there.
    async fn lacking_locally(
        &self,
        tiering: &Tiering<H>,
        Range { start, end }: Range<Offset>,
    ) -> (Vec<Range<Offset>>, Option<StorageError>) {
        let (mut next, mut lacking, mut damage) = (start.max(self.partition.local_start()), Vec::new(), None);
        // It can be read only until the broker stops.
        if next < end && self.partition.removed_segment().is_some() {
            return (Vec::from_iter([next..end]), None);
        }
        while next < end {
            let Some(step) = tiering.replicas.scan(&self.partition, next).await else { break };
            let offsets = next..step.next.min(end);
            next = step.next;
            let first_lost = self.partition.first_placeholder(offsets.clone()).map(|lost| lost.start);
            let first_damaged = step.damage.as_ref().map(|(hole, _)| hole.offsets().start.max(offsets.start));
            let first = first_lost.into_iter().chain(first_damaged).min().filter(|first| *first < offsets.end);
            lacking.extend(first.map(|first| first..offsets.end));
            damage = damage.or(step.damage.map(|(_, error)| error));
        }
        (lacking, damage)
    }

    /// Called before the remote log is deleted. Sets aside the uploaded batches that are damaged or were given up in
    /// the local log, where a repair also finds them.
    pub(super) async fn save_what_only_the_store_has(&self, tiering: &Tiering<H>) -> Result<(), TieringError> {
        let log = self.remote();
        let (lacking, damage) = self.lacking_locally(tiering, log.start..log.end).await;
        if let Some((first, last)) = lacking.first().zip(lacking.last()) {
            tiering.check_store().await?;
            let why = |name: &str| format!("tiered storage of {name} was disabled, and its local log lacks records");
            let (log, lacking) = (&log, &lacking);
            let copy = |directory: String| async move {
                let mut next = Offset::ZERO;
                for offsets in lacking {
                    next = self.copy_from_store(tiering, log, offsets.start.max(next)..offsets.end, &directory).await?;
                }
                Ok(())
            };
            tiering.set_copies_aside(&self.partition, first.start..last.end, why, copy).await?;
        }
        damage.into_iter().for_each(|error| tiering.replicas.handle_error(self.partition.id, &error.into()));
        Ok(())
    }

    /// Writes a segment for each chunk, and returns where the last one ends. Missing objects are left out.
    async fn copy_from_store(
        &self,
        tiering: &Tiering<H>,
        log: &RemoteLog,
        offsets: Range<Offset>,
        directory: &str,
    ) -> Result<Offset, TieringError> {
        let (id, disk) = (self.partition.id, tiering.replicas.host.disk());
        let failed = |error| PartitionError::from(StorageError::of(directory, &error));
        let (mut listing, mut next) = (tiering.store.list_after(id, offsets.start), offsets.start);
        while let Some(page) = listing.next_segments(log).await?.filter(|_| next < offsets.end) {
            for segment in page.iter().filter(|segment| segment.base < offsets.end) {
                let (index, head) = tiering.store.index(id, segment).await?;
                for place in index.chunks.iter().filter(|place| place.offsets.start < offsets.end) {
                    if place.offsets.end <= next {
                        continue;
                    }
                    let chunk = tiering.store.chunk(id, segment, place, &head).await?;
                    let batches: Vec<_> = chunk.batches().filter(|(header, ..)| next < header.end_offset()).collect();
                    let Some((first, ..)) = batches.first() else { continue };
                    let file = disk.create(&format!("{directory}/{:020}.log", first.base_offset.0)).map_err(failed)?;
                    let bytes: Vec<u8> = batches.iter().flat_map(|(_, bytes, _)| bytes.iter().copied()).collect();
                    file.write_at(0, &bytes).map_err(failed)?;
                    file.sync().await.map_err(failed)?;
                    next = place.offsets.end;
                }
            }
        }
        disk.sync_directory(directory).await.map_err(failed)?;
        Ok(next)
    }
}
