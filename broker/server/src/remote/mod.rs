//! The object store of tiered storage as a node uses it: requests, the cache of reads, and lookups by time.
//!
//! Nothing here knows a replica. `replication/tiering` decides what is uploaded and deleted.

mod cache;
mod health;
mod identity;
mod listing;
mod reads;
mod time_lookup;

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use config::Config;
use host::{Host, ObjectStore, StoreRequest, timeout};
use model::remote::{RemoteSegment, UploadId};
use model::sorted::SortedSet;
use model::{ClusterId, LeaderEpoch, Offset, PartitionId};
use parking_lot::Mutex;
use storage::remote::{Chunk, ChunkPlace, INDEX_BYTES_MAX, SegmentIndex};
use thiserror::Error;
use tokio::sync::Notify;

use self::cache::Cache;
pub(crate) use self::health::{Activity, Health};
pub(crate) use self::identity::{UserMark, Users};
pub(crate) use self::listing::PAGE_OBJECTS;
use crate::counters::Count;
use crate::throttle::Throttle;

/// The size of a chunk, the unit of reading and caching.
pub(crate) const CHUNK_BYTES: usize = 2 << 20;

const READS_OF_DAMAGED_OBJECT: usize = 3;

/// Why records cannot be read from the store, or written to it.
#[derive(Clone, Debug, Error)]
pub(crate) enum RemoteError {
    #[error("the topic uses tiered storage, but this broker has remote.log.storage.system.enable=false")]
    NoStore,
    #[error("the object store failed: {0}")]
    Unavailable(String),
    #[error(
        "the object store has no intact object for offset {0}: restore it, or make a replica the leader that still has \
         that offset on its disk"
    )]
    Missing(Offset),
    #[error(
        "the object store has no intact object for the offsets {start}..{end}: restore the objects, or delete the \
         records below offset {end}"
    )]
    Gap { start: Offset, end: Offset },
    #[error(
        "the object {name} is damaged: restore it, or delete the records below offset {end}. Before you do, \
         `broker set-aside replay --skip-damaged` can copy its intact batches to a topic"
    )]
    Damaged { name: String, end: Offset },
    #[error(
        "the object {0} is damaged, so its records stay on the brokers: move it out of the store, and the leader \
         uploads them again"
    )]
    Replaceable(String),
    #[error(
        "the object store lacks {0}, which identifies it: check that it is mounted, and that all brokers use the same \
         store. To go on with this one, create that object, with any content"
    )]
    WrongStore(String),
    #[error("the controller has not recorded the id of the object store yet; it must run this release")]
    NotIdentified,
    #[error(
        "the offsets from {} were uploaded after the restored backup, and the object store lacks them: \
         restore the objects, or delete the records below offset {}", .0.start, .0.end
    )]
    Forgotten(Range<Offset>),
    #[error(
        "a broker outside this cluster uses the same cluster.id in the object store, so nothing is deleted there: stop \
         the clone, or give it a copy of the store"
    )]
    Shared,
    #[error("waiting three task intervals to see whether a clone of this cluster uses the object store")]
    MayBeShared,
}

pub(crate) struct RemoteStore<H: Host> {
    host: H,
    objects: Arc<dyn ObjectStore>,
    /// Every name begins with it.
    cluster: ClusterId,
    timeout: Duration,
    cache: Mutex<Cache>,
    uploads: AtomicU64,
    /// What is loaded for consumers.
    pub(crate) throttle: Throttle,
    pub(crate) health: Health,
    pub(crate) counts: Counts,
    /// Partitions that have work before their next interval.
    pub(crate) due: Mutex<SortedSet<PartitionId>>,
    pub(crate) has_due: Notify,
}

/// Since the node's start.
#[derive(Default)]
pub(crate) struct Counts {
    pub(crate) written_bytes: Count,
    pub(crate) read_bytes: Count,
    pub(crate) deleted_objects: Count,
    pub(crate) write_errors: Count,
    pub(crate) read_errors: Count,
    pub(crate) delete_errors: Count,
    pub(crate) damaged_reads: Count,
}

impl<H: Host> RemoteStore<H> {
    pub(crate) fn new(host: H, objects: Arc<dyn ObjectStore>, cluster: ClusterId, config: &Config) -> RemoteStore<H> {
        RemoteStore {
            host,
            objects,
            cluster,
            timeout: config.added().tiering.timeout,
            cache: Mutex::new(Cache::new(config.memory_bytes_max / 2)),
            uploads: AtomicU64::new(0),
            throttle: Throttle::default(),
            health: Health::default(),
            counts: Counts::default(),
            due: Mutex::default(),
            has_due: Notify::new(),
        }
    }

    pub(crate) fn wake(&self, partition: PartitionId) {
        self.due.lock().insert(partition);
        self.has_due.notify_one();
    }

    pub(crate) fn next_upload(&self, leader_epoch: LeaderEpoch) -> UploadId {
        UploadId { leader_epoch, number: self.uploads.fetch_add(1, Ordering::Relaxed) }
    }

    pub(crate) async fn put(&self, partition: PartitionId, name: &str, parts: Vec<Bytes>) -> Result<(), RemoteError> {
        let bytes: usize = parts.iter().map(Bytes::len).sum();
        self.request(self.objects.put(self.name(partition, name), parts), &self.counts.write_errors).await?;
        self.counts.written_bytes.add(bytes as u64);
        Ok(())
    }

    pub(crate) async fn delete(&self, partition: PartitionId, names: &[String]) -> Result<(), RemoteError> {
        if !names.is_empty() {
            let names: Vec<String> = names.iter().map(|name| self.name(partition, name)).collect();
            let count = names.len() as u64;
            self.request(self.objects.delete(names), &self.counts.delete_errors).await?;
            self.counts.deleted_objects.add(count);
        }
        Ok(())
    }

    /// The index of a segment, and the first bytes of its object: all of them if it has only one chunk.
    pub(crate) async fn index(
        &self,
        partition: PartitionId,
        segment: &RemoteSegment,
    ) -> Result<(SegmentIndex, Bytes), RemoteError> {
        let is_small = segment.object_bytes <= CHUNK_BYTES as u64 + INDEX_BYTES_MAX;
        let length = if is_small { segment.object_bytes } else { INDEX_BYTES_MAX };
        let head = self.get(partition, segment, 0, vec![length as usize]).await?.pop().unwrap_or_default();
        let index = SegmentIndex::decode(&head, partition, segment).ok_or_else(|| self.damaged(partition, segment))?;
        Ok((index, head))
    }

    /// Reads consecutive chunks in one request: at least the first, and the others up to a damaged one. `head` is what
    /// has been read of the object already.
    async fn chunks(
        &self,
        partition: PartitionId,
        segment: &RemoteSegment,
        places: &[ChunkPlace],
        head: &Bytes,
    ) -> Result<Vec<Chunk>, RemoteError> {
        let ranges = places.iter().map(|place| place.bytes.start as usize..place.bytes.end as usize);
        let parts = if ranges.clone().all(|range| range.end <= head.len()) {
            ranges.map(|range| head.slice(range)).collect()
        } else {
            self.get(partition, segment, places[0].bytes.start, ranges.map(|range| range.len()).collect()).await?
        };
        let chunks: Vec<Chunk> =
            parts.into_iter().zip(places).map_while(|(bytes, place)| Chunk::decode(bytes, place)).collect();
        if chunks.is_empty() { Err(self.damaged(partition, segment)) } else { Ok(chunks) }
    }

    /// Reads the whole object and checks its checksums, with requests of about `bytes_max`. Returns the offsets that
    /// were lost before the upload.
    pub(crate) async fn verify(
        &self,
        partition: PartitionId,
        segment: &RemoteSegment,
        bytes_max: usize,
    ) -> Result<Vec<Range<Offset>>, RemoteError> {
        let (index, head) = self.index(partition, segment).await?;
        let (mut rest, mut lost) = (&index.chunks[..], Vec::new());
        while let Some(first) = rest.first() {
            let count = rest.partition_point(|place| place.bytes.end - first.bytes.start <= bytes_max as u64).max(1);
            let chunks = self.chunks(partition, segment, &rest[..count], &head).await?;
            let emptied = chunks.iter().flat_map(Chunk::batches).filter(|(header, ..)| header.is_emptied());
            lost.extend(emptied.map(|(header, ..)| header.base_offset..header.end_offset()));
            rest = &rest[chunks.len()..];
        }
        Ok(lost)
    }

    /// The offsets of `segment` whose records the store cannot serve.
    pub(crate) async fn lacking(
        &self,
        partition: PartitionId,
        segment: &RemoteSegment,
    ) -> Result<Vec<Range<Offset>>, RemoteError> {
        // The damage may be in the transfer.
        for _ in 0..READS_OF_DAMAGED_OBJECT {
            match self.verify(partition, segment, CHUNK_BYTES).await {
                Err(RemoteError::Damaged { .. }) => {}
                result => return result,
            }
        }
        Ok(Vec::from_iter([segment.base..segment.end]))
    }

    pub(crate) async fn chunk(
        &self,
        partition: PartitionId,
        segment: &RemoteSegment,
        place: &ChunkPlace,
        head: &Bytes,
    ) -> Result<Chunk, RemoteError> {
        Ok(self.chunks(partition, segment, std::slice::from_ref(place), head).await?.remove(0))
    }

    async fn get(
        &self,
        partition: PartitionId,
        segment: &RemoteSegment,
        start: u64,
        lengths: Vec<usize>,
    ) -> Result<Vec<Bytes>, RemoteError> {
        let request = self.objects.get(self.name(partition, &segment.to_string()), start, lengths);
        match self.request(request, &self.counts.read_errors).await {
            Ok(parts) => {
                self.counts.read_bytes.add(parts.iter().map(|part| part.len() as u64).sum());
                Ok(parts)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(RemoteError::Missing(segment.base)),
            Err(error) => Err(error.into()),
        }
    }

    async fn request<T>(&self, request: StoreRequest<'_, T>, errors: &Count) -> io::Result<T> {
        let timed_out = |_| Err(io::Error::new(io::ErrorKind::TimedOut, format!("no response in {:?}", self.timeout)));
        timeout(&self.host, self.timeout, request).await.unwrap_or_else(timed_out).inspect_err(|_| errors.add(1))
    }

    fn damaged(&self, partition: PartitionId, segment: &RemoteSegment) -> RemoteError {
        model::reached!("a damaged object was detected");
        self.counts.damaged_reads.add(1);
        RemoteError::Damaged { name: self.name(partition, &segment.to_string()), end: segment.end }
    }

    pub(crate) fn directory(&self, partition: PartitionId) -> String {
        format!("{}/{}", self.cluster, partition.remote_name())
    }

    pub(crate) fn name(&self, partition: PartitionId, name: &str) -> String {
        format!("{}/{name}", self.directory(partition))
    }
}

impl From<io::Error> for RemoteError {
    fn from(error: io::Error) -> RemoteError {
        RemoteError::Unavailable(error.to_string())
    }
}
