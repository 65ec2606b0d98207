//! Reads for consumers. A fetch never waits here: it takes a chunk from the cache, or starts its load and is woken
//! later. So its other partitions are served however slow the store is.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::Host;
use model::remote::{RemoteLog, RemoteSegment};
use model::{Offset, PartitionId};
use storage::remote::Chunk;

use super::cache::{Loaded, Lookup, Waker};
use super::{Activity, RemoteError, RemoteStore};

/// How many loads run ahead of a consumer that keeps up with the store. It gets one at first, and two if it is slow.
const READ_AHEAD: usize = 5;
const SLOW_READ_AHEAD: usize = 2;
/// A consumer is slow if it reaches a chunk this long after its load.
const SLOW_AFTER: Duration = Duration::from_secs(1);

/// A new rate of the throttle takes effect within this time.
const THROTTLE_PAUSE_MAX: Duration = Duration::from_secs(1);

/// A failure is reported after this pause, since clients fetch again at once.
const FAILURE_PAUSE: Duration = Duration::from_millis(250);

#[derive(Clone, Copy)]
enum Load {
    /// One chunk, which a consumer waits for.
    Requested,
    /// A span of chunks.
    Ahead,
}

impl<H: Host> RemoteStore<H> {
    /// Calls `read` with the chunk that has `offset`. It returns its result and whether the consumer is done with the
    /// chunk. None if the chunk is not loaded yet. Nothing from `below` on is loaded ahead.
    pub(crate) fn read<T>(
        self: &Arc<Self>,
        (partition, log): (PartitionId, &Arc<RemoteLog>),
        (offset, below): (Offset, Offset),
        waker: impl FnOnce() -> Option<Waker>,
        read: impl FnOnce(&Chunk) -> (T, bool),
    ) -> Result<Option<T>, RemoteError> {
        let (mut cache, now) = (self.cache.lock(), self.host.now());
        let start = |offset, load| {
            self.host.spawn_detached(self.clone().load_into_cache(partition, log.clone(), offset, load));
        };
        let loaded = match cache.find(partition, log, offset, now) {
            Lookup::Hit(loaded) => loaded,
            Lookup::Failed(error) => return Err(error),
            missed @ (Lookup::Loading | Lookup::Miss) => {
                if matches!(missed, Lookup::Miss) && cache.begin_load(partition, offset, now) {
                    start(offset, Load::Requested);
                }
                if let Some(waker) = waker() {
                    cache.wake_after_load(partition, offset, waker);
                }
                return Ok(None);
            }
        };
        let ahead = if now.since(loaded.loaded_at) < SLOW_AFTER { READ_AHEAD } else { SLOW_READ_AHEAD };
        for &next in loaded.next.iter().take(ahead).filter(|next| **next < below.min(log.end)) {
            if !cache.has(partition, next) && cache.begin_load_ahead(partition, next, now) {
                start(next, Load::Ahead);
            }
        }
        drop(cache);
        let (result, is_done) = read(&loaded.chunk);
        if is_done {
            self.cache.lock().mark_read(partition, loaded.chunk.offsets.start);
        }
        Ok(Some(result))
    }

    /// Frees the chunks that no consumer has used for a while.
    pub(crate) fn expire_cache(&self) {
        self.cache.lock().expire(self.host.now());
    }

    pub(crate) fn cache_bytes(&self) -> usize {
        self.cache.lock().bytes()
    }

    async fn load_into_cache(self: Arc<Self>, partition: PartitionId, log: Arc<RemoteLog>, offset: Offset, load: Load) {
        let mut result = self.load(partition, &log, offset, load).await;
        if let Err(RemoteError::Missing(_)) = result {
            // A cached listing may name a duplicate that has been deleted since.
            self.cache.lock().forget_pages(partition);
            result = self.load(partition, &log, offset, load).await;
        }
        match &result {
            Ok(span) => {
                let offsets = span.iter().map(|one| one.chunk.offsets.start.max(offset));
                offsets.for_each(|offset| self.health.succeeded(Activity::Read(partition, offset)));
            }
            Err(error) => {
                model::reached!("a read from the object store failed");
                let activity = match error {
                    RemoteError::Missing(_) | RemoteError::Damaged { .. } => Activity::Read(partition, offset),
                    _ => Activity::Probe,
                };
                self.health.failed(activity, error, self.host.now());
                self.host.sleep(FAILURE_PAUSE).await;
            }
        }
        let wakers = self.cache.lock().end_load(partition, offset, result, self.host.now());
        wakers.into_iter().for_each(|wake| wake());
    }

    async fn load(
        &self,
        partition: PartitionId,
        log: &RemoteLog,
        offset: Offset,
        load: Load,
    ) -> Result<Vec<Loaded>, RemoteError> {
        let (segment, later) = self.locate(partition, log, offset).await?;
        let cached = self.cache.lock().index(partition, &segment);
        let (index, head) = match cached {
            Some(index) => (index, Bytes::new()),
            None => {
                let (index, head) = self.index(partition, &segment).await?;
                let index = Arc::new(index);
                self.cache.lock().add_index(partition, segment, index.clone());
                (index, head)
            }
        };
        // The index covers the segment's offsets.
        let first = index.chunks.partition_point(|place| place.offsets.end <= offset);
        // Spans begin at fixed chunks, so that the loads for different positions do not overlap.
        let span = self.cache.lock().span_chunks();
        let (end, ahead) = match load {
            Load::Requested => (first + 1, 1),
            Load::Ahead => ((first + 1).next_multiple_of(span).min(index.chunks.len()), READ_AHEAD),
        };
        let places = &index.chunks[first..end];
        self.pass_throttle(places.iter().map(|place| (place.bytes.end - place.bytes.start) as usize).sum()).await;
        let chunks = self.chunks(partition, &segment, places, &head).await?;
        if 1 < chunks.len() {
            model::reached!("several chunks were loaded in one request");
        }
        let loaded = |(number, chunk): (usize, Chunk)| {
            let rest = index.chunks.iter().enumerate().skip(number + 1);
            let spans = rest.filter(|(other, _)| *other == number + 1 || other % span == 0);
            let starts = spans.map(|(_, place)| place.offsets.start);
            let next = starts.chain([segment.end]).chain(later.iter().copied()).take(ahead).collect();
            Loaded { segment, chunk, loaded_at: self.host.now(), next }
        };
        Ok((first..).zip(chunks).map(loaded).collect())
    }

    async fn pass_throttle(&self, bytes: usize) {
        while self.throttle.available_bytes(self.host.now()) == Some(0) {
            self.host.sleep_until(self.throttle.closed_until().min(self.host.now() + THROTTLE_PAUSE_MAX)).await;
        }
        self.throttle.record(self.host.now(), bytes);
    }

    /// A segment that has `offset`, and the ends of the next few.
    async fn locate(
        &self,
        partition: PartitionId,
        log: &RemoteLog,
        offset: Offset,
    ) -> Result<(RemoteSegment, Vec<Offset>), RemoteError> {
        let find = |page: &[RemoteSegment]| {
            let having =
                page.iter().enumerate().filter(|(_, one)| one.base <= offset && offset < one.end && log.has(one));
            // Of two copies, the smaller one may have placeholders.
            let (place, _) = having.max_by_key(|(_, one)| one.record_bytes)?;
            Some((page[place], page[place + 1..].iter().take(READ_AHEAD).map(|one| one.end).collect()))
        };
        let cached = self.cache.lock().pages(partition).find_map(|page| find(page));
        if let Some(found) = cached {
            return Ok(found);
        }
        let mut listing = self.list_after(partition, offset);
        while let Some(page) = listing.next_segments(log).await? {
            if let Some(found) = find(&page) {
                self.cache.lock().add_page(partition, page.into());
                return Ok(found);
            }
        }
        Err(RemoteError::Missing(offset))
    }
}
