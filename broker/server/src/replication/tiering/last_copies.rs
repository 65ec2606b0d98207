//! A leader deletes the copy in one tier only after it has read the copy in the other.

use std::ops::Range;

use host::{Disk, File, Host};
use model::Offset;
use model::remote::RemoteLog;
use storage::{Retention, StorageError};

use super::leader::{Leader, UPLOADS_MAX};
use super::{Tiering, TieringError};
use crate::disks::set_aside;
use crate::remote::RemoteError;
use crate::replication::partition::PartitionError;

impl<H: Host> Leader<H> {
    /// Applies local retention to the segments whose objects it has read back. True if more objects are to be read.
    ///
    /// Followers delete segments only after their leader, so they need not read the objects again.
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
                        && !self.partition.has_placeholders(segment.base..segment.end) =>
                {
                    return Err(RemoteError::Replaceable(name));
                }
                verified => verified?,
            }
            self.verified_end = segment.end;
        }
        Ok(())
    }

    /// Called before the remote log is deleted. Sets aside the uploaded batches that are damaged or were given up in
    /// the local log, where a repair also finds them.
    pub(super) async fn save_what_only_the_store_has(&self, tiering: &Tiering<H>) -> Result<(), TieringError> {
        let (log, replicas) = (self.remote(), &tiering.replicas);
        let (mut next, mut lacking) = (self.partition.local_start().max(log.start), Vec::new());
        let mut damage = None;
        while next < log.end {
            let Some(step) = replicas.scan(&self.partition, next).await else { break };
            let offsets = next..step.next.min(log.end);
            next = step.next;
            if step.damage.is_some() || self.partition.has_placeholders(offsets.clone()) {
                lacking.push(offsets);
            }
            damage = damage.or(step.damage.map(|(_, error)| error));
        }
        self.save_from_store(tiering, &log, &lacking).await?;
        damage.into_iter().for_each(|error| replicas.handle_error(self.partition.id, &error.into()));
        Ok(())
    }

    async fn save_from_store(
        &self,
        tiering: &Tiering<H>,
        log: &RemoteLog,
        ranges: &[Range<Offset>],
    ) -> Result<(), TieringError> {
        let Some((first, last)) = ranges.first().zip(ranges.last()) else { return Ok(()) };
        let (id, replicas) = (self.partition.id, &tiering.replicas);
        let (disk, parent) = (replicas.host.disk(), replicas.directories.path(self.partition.directory()));
        let Some(topic) = replicas.cluster.image().topics.get(&id.topic).cloned() else { return Ok(()) };
        let name = format!("{}-{}", topic.name, id.index);
        let reason = format!(
            "tiered storage of {name} was disabled, and the local log lacks records among the offsets {}..{}. These \
             are the copies from the object store: `broker set-aside replay` writes them to a topic",
            first.start, last.end
        );
        tiering.check_store().await?;
        let created = set_aside::create(disk, parent, &name, id.topic, &reason).await;
        let directory = created.map_err(|error| PartitionError::from(StorageError::of(parent, &error)))?;
        let (mut next, mut copied) = (Offset::ZERO, Ok(()));
        for offsets in ranges {
            match self.copy_from_store(tiering, log, offsets.start.max(next)..offsets.end, &directory).await {
                Ok(end) => next = end,
                Err(error) => {
                    copied = Err(error);
                    break;
                }
            }
        }
        if copied.is_ok() {
            model::reached!("records were saved from the object store before it was emptied");
            tracing::warn!(directory, "{reason}");
        } else {
            // The store still has all of it.
            let _is_left = disk.remove_directory(directory.rsplit_once('/').map_or(&directory, |(entry, _)| entry));
        }
        copied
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
