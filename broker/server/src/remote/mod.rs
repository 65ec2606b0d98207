//! The object store of tiered storage as a node uses it: requests, the cache of reads, and lookups by time.
//!
//! Nothing here knows a replica. `replication/tiering` decides what is uploaded and deleted.

mod cache;
mod health;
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
use model::{ClusterId, LeaderEpoch, Offset, PartitionId};
use parking_lot::Mutex;
use storage::remote::{Chunk, ChunkPlace, INDEX_BYTES_MAX, SegmentIndex};
use thiserror::Error;

use self::cache::Cache;
pub(crate) use self::health::{Activity, Health};
pub(crate) use self::listing::Listing;
use crate::counters::Count;

/// The size of a chunk, which one request reads. Larger ones cost fewer requests, and more memory for each consumer.
pub(crate) const CHUNK_BYTES: usize = 2 << 20;

/// Why records cannot be read from the store, or written to it.
#[derive(Clone, Debug, Error)]
pub(crate) enum RemoteError {
    #[error("the topic uses tiered storage, but this broker has remote.log.storage.system.enable=false")]
    NoStore,
    #[error("the object store failed: {0}")]
    Unavailable(String),
    #[error("the object store has no intact object for offset {0}: check that all brokers use the same store")]
    Missing(Offset),
    #[error("the object {name} is damaged: restore it, or delete the records below offset {end}")]
    Damaged { name: String, end: Offset },
}

pub(crate) struct RemoteStore<H: Host> {
    host: H,
    objects: Arc<dyn ObjectStore>,
    /// Every name begins with it.
    cluster: ClusterId,
    timeout: Duration,
    cache: Mutex<Cache>,
    uploads: AtomicU64,
    pub(crate) health: Health,
    pub(crate) counts: Counts,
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
            cache: Mutex::new(Cache::new(config.memory_bytes_max / 8)),
            uploads: AtomicU64::new(0),
            health: Health::default(),
            counts: Counts::default(),
        }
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

    /// Reads an object of this node, so that a failure shows even while no topic needs the store.
    pub(crate) async fn probe(&self, name: &str, writes: bool) -> Result<(), RemoteError> {
        let name = format!("{}/{name}", self.cluster);
        if writes {
            self.request(self.objects.put(name.clone(), vec!["\n".into()]), &self.counts.write_errors).await?;
        }
        self.request(self.objects.get(name, 0..1), &self.counts.read_errors).await?;
        Ok(())
    }

    /// The index of a segment, and the first bytes of its object: all of them if it has only one chunk.
    pub(crate) async fn index(
        &self,
        partition: PartitionId,
        segment: &RemoteSegment,
    ) -> Result<(SegmentIndex, Bytes), RemoteError> {
        let is_small = segment.object_bytes <= CHUNK_BYTES as u64 + INDEX_BYTES_MAX;
        let head =
            self.get(partition, segment, 0..if is_small { segment.object_bytes } else { INDEX_BYTES_MAX }).await?;
        let index = SegmentIndex::decode(&head, partition, segment).ok_or_else(|| self.damaged(partition, segment))?;
        Ok((index, head))
    }

    /// `head` is what has been read of the object already.
    async fn chunk(
        &self,
        partition: PartitionId,
        segment: &RemoteSegment,
        place: &ChunkPlace,
        head: &Bytes,
    ) -> Result<Chunk, RemoteError> {
        let bytes = match place.bytes.clone() {
            range if range.end <= head.len() as u64 => head.slice(range.start as usize..range.end as usize),
            range => self.get(partition, segment, range).await?,
        };
        Chunk::decode(bytes, place).ok_or_else(|| self.damaged(partition, segment))
    }

    async fn get(
        &self,
        partition: PartitionId,
        segment: &RemoteSegment,
        range: Range<u64>,
    ) -> Result<Bytes, RemoteError> {
        let request = self.objects.get(self.name(partition, &segment.to_string()), range);
        match self.request(request, &self.counts.read_errors).await {
            Ok(bytes) => {
                self.counts.read_bytes.add(bytes.len() as u64);
                Ok(bytes)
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

    fn directory(&self, partition: PartitionId) -> String {
        format!("{}/{}", self.cluster, partition.remote_name())
    }

    fn name(&self, partition: PartitionId, name: &str) -> String {
        format!("{}/{name}", self.directory(partition))
    }
}

impl From<io::Error> for RemoteError {
    fn from(error: io::Error) -> RemoteError {
        RemoteError::Unavailable(error.to_string())
    }
}
