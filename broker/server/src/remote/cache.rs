//! The chunks that consumers are reading, and the listings and indexes that lead to them. Its size has a fixed limit.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use model::remote::{RemoteLog, RemoteSegment};
use model::sorted::SortedMap;
use model::{Offset, PartitionId, Time};
use storage::remote::{Chunk, SegmentIndex};

use super::{CHUNK_BYTES, RemoteError};

const BYTES_MAX: usize = 256 << 20;
/// Bounds the search for a chunk to evict.
const SLOTS_MAX: usize = 1_024;
/// A page takes up to 64 KiB, and an index up to 8 KiB.
const PAGES_MAX: usize = 32;
const INDEXES_MAX: usize = 128;

/// So many chunks are loaded ahead in one request. A store such as MinIO spends twice the CPU time on single chunks.
const SPAN_CHUNKS_MAX: usize = 4;

/// A chunk is kept this long for the consumer that wants it, or many readers would evict each other's chunks unread.
const UNREAD_TIME_MIN: Duration = Duration::from_secs(2);
/// A load ahead waits longer, or slow consumers of many partitions would load every chunk many times.
const UNREAD_TIME_MIN_AHEAD: Duration = Duration::from_secs(15);
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);

/// Called when a load has ended.
pub(crate) type Waker = Box<dyn FnOnce() + Send>;

pub(super) struct Loaded {
    pub(super) segment: RemoteSegment,
    pub(super) chunk: Chunk,
    pub(super) loaded_at: Time,
    /// Where the next few loads begin.
    pub(super) next: Vec<Offset>,
}

pub(super) enum Lookup {
    Hit(Arc<Loaded>),
    Failed(RemoteError),
    Loading,
    Miss,
}

enum Content {
    Loading(Vec<Waker>),
    Loaded(Arc<Loaded>),
    Failed(RemoteError),
}

struct Slot {
    content: Content,
    bytes: usize,
    used_at: Time,
    is_read: bool,
}

pub(super) struct Cache {
    bytes_max: usize,
    /// By the first offset of the chunk, or by the requested offset until it is loaded.
    slots: SortedMap<(PartitionId, Offset), Slot>,
    /// Newest first.
    pages: VecDeque<(PartitionId, Arc<[RemoteSegment]>)>,
    indexes: VecDeque<(PartitionId, RemoteSegment, Arc<SegmentIndex>)>,
}

impl Cache {
    pub(super) fn new(bytes_max: usize) -> Cache {
        let bytes_max = bytes_max.min(BYTES_MAX);
        Cache { bytes_max, slots: SortedMap::new(), pages: VecDeque::new(), indexes: VecDeque::new() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.slots.values().map(|slot| slot.bytes).sum()
    }

    /// How many chunks a load ahead of a consumer takes.
    pub(super) fn span_chunks(&self) -> usize {
        (self.bytes_max / 8 / CHUNK_BYTES).clamp(1, SPAN_CHUNKS_MAX)
    }

    /// The chunk of `log` that has `offset`. A failure is reported once, and the next lookup misses.
    pub(super) fn find(&mut self, partition: PartitionId, log: &RemoteLog, offset: Offset, now: Time) -> Lookup {
        for (&(_, first), slot) in self.slots.range_mut((partition, Offset::ZERO)..=(partition, offset)).rev() {
            match &slot.content {
                Content::Loaded(loaded) if loaded.chunk.offsets.contains(&offset) && log.has(&loaded.segment) => {
                    slot.used_at = now;
                    return Lookup::Hit(loaded.clone());
                }
                Content::Loading(_) if first == offset => return Lookup::Loading,
                Content::Loaded(_) | Content::Loading(_) | Content::Failed(_) => {}
            }
        }
        match self.slots.remove(&(partition, offset)).map(|slot| slot.content) {
            Some(Content::Failed(error)) => Lookup::Failed(error),
            _ => Lookup::Miss,
        }
    }

    pub(super) fn has(&self, partition: PartitionId, offset: Offset) -> bool {
        self.slots.contains_key(&(partition, offset))
    }

    /// A consumer has reached the end of the chunk that begins at `first`.
    pub(super) fn mark_read(&mut self, partition: PartitionId, first: Offset) {
        self.slots.entry((partition, first)).and_modify(|slot| slot.is_read = true);
    }

    /// Reserves space for a load that a consumer waits for. One is always allowed. False if there is no space now.
    pub(super) fn begin_load(&mut self, partition: PartitionId, offset: Offset, now: Time) -> bool {
        self.reserve((partition, offset), 1, self.bytes_max, UNREAD_TIME_MIN, now)
    }

    /// The same for a load ahead of a consumer, which leaves space for the others.
    pub(super) fn begin_load_ahead(&mut self, partition: PartitionId, offset: Offset, now: Time) -> bool {
        self.reserve((partition, offset), self.span_chunks(), self.bytes_max / 4 * 3, UNREAD_TIME_MIN_AHEAD, now)
    }

    fn reserve(
        &mut self,
        key: (PartitionId, Offset),
        chunks: usize,
        bytes_max: usize,
        unread_time_min: Duration,
        now: Time,
    ) -> bool {
        let bytes = (chunks * CHUNK_BYTES).min(self.bytes_max / 8);
        let mut used = self.bytes();
        while !self.slots.is_empty() && (bytes_max < used + bytes || SLOTS_MAX <= self.slots.len()) {
            let evictable = self.slots.iter().filter(|(_, slot)| slot.is_read || slot.is_idle(unread_time_min, now));
            let Some((&oldest, slot)) = evictable.min_by_key(|(_, slot)| (!slot.is_read, slot.used_at)) else {
                return false;
            };
            used -= slot.bytes;
            self.slots.remove(&oldest);
        }
        self.slots.insert(key, Slot { content: Content::Loading(Vec::new()), bytes, used_at: now, is_read: false });
        true
    }

    pub(super) fn wake_after_load(&mut self, partition: PartitionId, offset: Offset, waker: Waker) {
        // Fetches repeat while the store hangs. One that is not woken responds when its time is up.
        const WAKERS_MAX: usize = 64;
        if let Some(Slot { content: Content::Loading(wakers), .. }) = self.slots.get_mut(&(partition, offset)) {
            wakers.drain(..wakers.len().saturating_sub(WAKERS_MAX - 1));
            wakers.push(waker);
        }
    }

    /// Stores the result of the load of `offset`, and returns those who wait for it.
    pub(super) fn end_load(
        &mut self,
        partition: PartitionId,
        offset: Offset,
        result: Result<Vec<Loaded>, RemoteError>,
        now: Time,
    ) -> Vec<Waker> {
        let slot = |content, bytes| Slot { content, bytes, used_at: now, is_read: false };
        let mut ended = vec![self.slots.remove(&(partition, offset))];
        match result {
            Ok(span) => ended.extend(span.into_iter().map(|one| {
                let (first, bytes) = (one.chunk.offsets.start, one.chunk.memory_bytes());
                self.slots.insert((partition, first), slot(Content::Loaded(Arc::new(one)), bytes))
            })),
            Err(error) => drop(self.slots.insert((partition, offset), slot(Content::Failed(error), 0))),
        }
        let wakers = |slot: Slot| if let Content::Loading(wakers) = slot.content { wakers } else { Vec::new() };
        ended.into_iter().flatten().flat_map(wakers).collect()
    }

    pub(super) fn expire(&mut self, now: Time) {
        self.slots.retain(|_, slot| !slot.is_idle(IDLE_TIME_MAX, now));
    }

    /// The pages of this partition that were listed last.
    pub(super) fn pages(&self, partition: PartitionId) -> impl Iterator<Item = &Arc<[RemoteSegment]>> {
        self.pages.iter().filter(move |(id, _)| *id == partition).map(|(_, page)| page)
    }

    pub(super) fn add_page(&mut self, partition: PartitionId, page: Arc<[RemoteSegment]>) {
        self.pages.truncate(PAGES_MAX - 1);
        self.pages.push_front((partition, page));
    }

    pub(super) fn forget_pages(&mut self, partition: PartitionId) {
        self.pages.retain(|(id, _)| *id != partition);
    }

    pub(super) fn index(&self, partition: PartitionId, segment: &RemoteSegment) -> Option<Arc<SegmentIndex>> {
        let found = self.indexes.iter().find(|(id, of, _)| *id == partition && of == segment);
        found.map(|(_, _, index)| index.clone())
    }

    pub(super) fn add_index(&mut self, partition: PartitionId, segment: RemoteSegment, index: Arc<SegmentIndex>) {
        self.indexes.truncate(INDEXES_MAX - 1);
        self.indexes.push_front((partition, segment, index));
    }
}

impl Slot {
    fn is_idle(&self, time_min: Duration, now: Time) -> bool {
        !matches!(self.content, Content::Loading(_)) && time_min <= now.since(self.used_at)
    }
}

#[cfg(test)]
mod tests {
    use model::{LeaderEpoch, TopicId};

    use super::*;

    fn partition(index: i32) -> PartitionId {
        PartitionId { topic: TopicId(1), index }
    }

    #[test]
    fn many_readers_neither_exceed_the_limit_nor_evict_unread_chunks() {
        let mut cache = Cache::new(8 * 61);
        let loads = |cache: &mut Cache, now| {
            (0..100)
                .filter(|&index| {
                    !cache.has(partition(index), Offset(0)) && cache.begin_load(partition(index), Offset(0), now)
                })
                .count()
        };
        assert_eq!(loads(&mut cache, Time::ZERO), 8);
        for index in 0..8 {
            let chunk = Chunk::placeholder(&(Offset(0)..Offset(9)), LeaderEpoch(0));
            let loaded = Loaded { segment: RemoteSegment::default(), chunk, loaded_at: Time::ZERO, next: Vec::new() };
            cache.end_load(partition(index), Offset(0), Ok(vec![loaded]), Time::ZERO);
        }
        assert_eq!(loads(&mut cache, Time::ZERO), 0);
        cache.mark_read(partition(0), Offset(0));
        assert_eq!(loads(&mut cache, Time::ZERO), 1);
        assert!(!cache.begin_load_ahead(partition(0), Offset(9), Time::ZERO + UNREAD_TIME_MIN));
        assert_eq!(loads(&mut cache, Time::ZERO + UNREAD_TIME_MIN), 7, "a load in progress is not evicted");
        assert_eq!(cache.bytes(), 8 * 61);
    }
}
