//! Copies the next part of a segment to one object, and commits it.

use host::{Host, buggify, on_disk};
use model::remote::{RemoteLog, RemoteSegment};
use model::{Epochs, Offset, Timestamp};
use roles::replica::Refusal;
use storage::Records;
use storage::remote::{Chunk, SegmentWriter};

use super::leader::Leader;
use super::{Tiering, TieringError};
use crate::remote::CHUNK_BYTES;
use crate::replication::partition::LocalLog;

/// A segment is split into objects that one request can write, so no incomplete multipart upload is ever left.
const OBJECT_BYTES_MAX: usize = 32 << 20;
const TINY_CHUNK_BYTES: usize = 300;

/// How many uploads run at once, and their size. Together they take at most an eighth of the memory budget.
pub(super) fn limits(memory_bytes_max: usize) -> (usize, usize) {
    let object_bytes_max = (memory_bytes_max / 16).clamp(1, OBJECT_BYTES_MAX);
    ((memory_bytes_max / 8 / object_bytes_max).clamp(1, 16), object_bytes_max)
}

impl<H: Host> Leader<H> {
    /// Uploads one object from `from` on. Also returns the leader epochs of its records.
    pub(super) async fn upload(
        &self,
        tiering: &Tiering<H>,
        from: Offset,
        local: &LocalLog,
    ) -> Result<(RemoteSegment, Epochs), TieringError> {
        let (host, id) = (&tiering.replicas.host, self.partition.id);
        let extent = local.pending.iter().find(|extent| from < extent.end).ok_or(Refusal::OffsetOutOfRange)?;
        // The semaphores are never closed.
        let _turn = if self.has_failed { Some(tiering.retried_upload.acquire().await) } else { None };
        let _permit = tiering.uploads.acquire().await;
        let are_tiny = buggify!(*host, "an object was uploaded in tiny chunks");
        let mut writer = SegmentWriter::new(id, from);
        while writer.end() < extent.end && !writer.is_full() {
            let space = tiering.object_bytes_max.saturating_sub(writer.record_bytes() as usize);
            let chunk_bytes = if are_tiny { TINY_CHUNK_BYTES } else { CHUNK_BYTES }.min(tiering.object_bytes_max);
            if space < chunk_bytes {
                break;
            }
            writer = self.add_chunk(tiering, writer, extent.end, chunk_bytes, &local.epochs).await?;
        }
        // The segment's time is that of its file if its timestamps are missing or far in the future.
        let segment_time = extent.latest.unwrap_or_else(|| host.wall_clock());
        let written = |latest: Timestamp| if Timestamp(0) <= latest { latest.min(segment_time) } else { segment_time };
        let (segment, epochs, parts) = writer.finish(tiering.store.next_upload(self.epoch), written);
        tiering.replicas.throttles.uploads.record(host.now(), segment.object_bytes as usize);
        tiering.store.put(id, &segment.to_string(), parts).await?;
        Ok((segment, epochs))
    }

    /// Commits consecutive uploads, unless the end of the remote log has moved meanwhile.
    pub(super) async fn commit_uploads(
        &self,
        tiering: &Tiering<H>,
        uploads: &[(RemoteSegment, Epochs)],
    ) -> Result<(), TieringError> {
        let Some(from) = uploads.first().map(|(first, _)| first.base) else { return Ok(()) };
        let extended = |log: &RemoteLog| {
            let continues = log.is_enabled && log.end == from && self.partition.local_start() <= from;
            continues.then(|| uploads.iter().fold(log.clone(), |log, (one, epochs)| log.extended_by(one, epochs)))
        };
        let Some(log) = extended(&self.remote()) else { return Ok(()) };
        // The store may have been unmounted for some of them.
        tiering.check_copy(self.partition.id, &log, from..log.end).await?;
        model::reached!("an upload was about to be committed");
        self.commit(tiering, extended).await
    }

    /// The checksums are computed on the disk's threads, where they delay no request.
    async fn add_chunk(
        &self,
        tiering: &Tiering<H>,
        mut writer: SegmentWriter,
        end: Offset,
        bytes_max: usize,
        epochs: &Epochs,
    ) -> Result<SegmentWriter, TieringError> {
        let (replicas, from) = (&tiering.replicas, writer.end());
        // The second read is the log's own, which classifies the damage that the first has found.
        for is_checked in [false, true] {
            let records = self.partition.read_for_upload(self.epoch, from..end, bytes_max, is_checked)?;
            let (partition, epochs) = (self.partition.clone(), epochs.clone());
            let add = async move {
                let bytes = match records {
                    Records::InMemory(bytes) => Some(bytes),
                    Records::InFile(range) => range.read().ok(),
                };
                if let Some(chunk) = bytes.and_then(|bytes| Chunk::verified(bytes, from, &epochs))
                    && let Some(aborted) = partition.aborted_for_upload(&chunk.offsets)
                {
                    writer.push(chunk.with_aborted(aborted));
                }
                writer
            };
            writer = on_disk(&replicas.host, replicas.directories.path(self.partition.directory()), add).await;
            if from < writer.end() {
                return Ok(writer);
            }
        }
        Err(Refusal::OffsetOutOfRange.into())
    }
}
