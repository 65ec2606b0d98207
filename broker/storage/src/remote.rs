//! The format of a segment in the object store of tiered storage.
//!
//! ```text
//!   index length: u32 │ CRC-32C, index in CBOR │ chunk │ chunk │ …
//!   chunk:  batches, as in the log │ aborted transactions: producer id, first offset, marker offset, each i64
//! ```
//! Numbers are big-endian. A chunk is the unit of reading. The index has its checksum, which unlike a batch's own also
//! covers offsets and leader epochs. It names the partition and the offsets too, so an object in the wrong place counts
//! as damaged.

use std::ops::Range;

use bytes::{BufMut, Bytes};
use minicbor::{Decode, Encode};
use model::remote::{REMOTE_EPOCHS_MAX, RemoteSegment, UploadId};
use model::sorted::SortedMap;
use model::{
    BatchHeader, Ended, EpochStart, Epochs, LeaderEpoch, Offset, PartitionId, ProducerId, Timestamp, TopicId, batches,
};

use crate::checkpoint::{seal, unseal};
use crate::compaction::Placeholder;
use crate::timestamps::{first_record_from, latest_from};

const VERSION: u32 = 1;
const ABORTED_BYTES: usize = 24;
const NO_TIMESTAMP: Timestamp = Timestamp(-1);

pub const CHUNKS_MAX: usize = 64;
/// This many leading bytes of an object hold its index, of up to `CHUNKS_MAX` chunks and `REMOTE_EPOCHS_MAX` epochs.
pub const INDEX_BYTES_MAX: u64 = 8 << 10;

/// Consecutive batches, and the aborted transactions that overlap them.
#[derive(Clone, Debug)]
pub struct Chunk {
    /// Its first batch may begin earlier.
    pub offsets: Range<Offset>,
    records: Bytes,
    aborted: Vec<Ended>,
}

/// Where a chunk is in its object.
#[derive(Clone, Debug)]
pub struct ChunkPlace {
    pub offsets: Range<Offset>,
    pub bytes: Range<u64>,
    pub max_timestamp: Timestamp,
    record_bytes: u32,
    checksum: u32,
}

#[derive(Clone, Debug)]
pub struct SegmentIndex {
    pub epochs: Epochs,
    /// Never empty.
    pub chunks: Vec<ChunkPlace>,
}

#[derive(Encode, Decode)]
struct StoredIndex {
    #[n(0)]
    version: u32,
    #[n(1)]
    partition: (TopicId, i32),
    #[n(2)]
    base: Offset,
    #[n(3)]
    epochs: Vec<(LeaderEpoch, Offset)>,
    /// End offset, length of the batches, number of aborted transactions, largest timestamp and checksum.
    #[n(4)]
    chunks: Vec<(Offset, u32, u32, Timestamp, u32)>,
}

/// Collects the chunks of one object.
pub struct SegmentWriter {
    index: StoredIndex,
    epochs: Epochs,
    parts: Vec<Bytes>,
    segment: RemoteSegment,
}

impl Chunk {
    /// The intact batches of a chunk that [`Chunk::decode`] rejects, one chunk for each. `bytes` may be too short.
    /// Transactional batches are left out, because the list of aborted ones has no checksum of its own.
    pub fn salvage(bytes: &Bytes, place: &ChunkPlace, epochs: &Epochs) -> Vec<Chunk> {
        let records = bytes.slice(..bytes.len().min(place.record_bytes as usize));
        let (mut chunks, mut position, mut next, mut follows) = (Vec::new(), 0, place.offsets.start, true);
        while position < records.len() {
            // No checksum covers a base offset, so the previous batch or the next one must confirm it.
            let fits = |header: &BatchHeader| {
                let after = records.get(position + header.size..).map(BatchHeader::parse);
                let end = match after {
                    Some(Ok(after)) => after.base_offset,
                    _ => place.offsets.end,
                };
                let last = header.base_offset.0.saturating_add(header.last_offset_delta.into());
                let is_next = header.base_offset == next || position == 0 && header.base_offset < next;
                (next.0..place.offsets.end.0).contains(&last)
                    && (follows && is_next || next <= header.base_offset && last + 1 == end.0)
                    && epochs.epoch_at(Offset(last)).is_none_or(|epoch| epoch == header.leader_epoch)
            };
            let found = BatchHeader::parse(&records[position..]).ok().filter(fits);
            let found = found.and_then(|_| BatchHeader::verify(&records[position..]).ok());
            follows = found.is_some();
            let Some(header) = found else {
                position += 1;
                continue;
            };
            if !header.is_transactional() {
                let (offsets, records) = (
                    header.base_offset.max(next)..header.end_offset(),
                    records.slice(position..position + header.size),
                );
                chunks.push(Chunk { offsets, records, aborted: Vec::new() });
            }
            (position, next) = (position + header.size, header.end_offset());
        }
        chunks
    }

    /// The batches that were read from `from` on. None unless they are intact, consecutive and of the log's `epochs`.
    pub fn verified(records: Bytes, from: Offset, epochs: &Epochs) -> Option<Chunk> {
        let (mut rest, mut end) = (&records[..], from);
        while !rest.is_empty() {
            let header = BatchHeader::verify(rest).ok()?;
            let spans_start = rest.len() == records.len() && header.base_offset < from && from < header.end_offset();
            if header.base_offset != end && !spans_start || epochs.epoch_at(end) != Some(header.leader_epoch) {
                return None;
            }
            (rest, end) = (&rest[header.size..], header.end_offset());
        }
        (from < end).then(|| Chunk { offsets: from..end, records: records.clone(), aborted: Vec::new() })
    }

    /// An empty batch for as many of `offsets` as one can cover.
    pub fn placeholder(offsets: &Range<Offset>, epoch: LeaderEpoch) -> Chunk {
        let (base, end) = (offsets.start, offsets.end.min(offsets.start.plus(i32::MAX.into())));
        let records = Placeholder { base, end, epoch, latest: NO_TIMESTAMP, is_loss: true }.encode().into();
        Chunk { offsets: base..end, records, aborted: Vec::new() }
    }

    #[must_use]
    pub fn with_aborted(self, aborted: Vec<Ended>) -> Chunk {
        Chunk { aborted, ..self }
    }

    /// None if `bytes` are not those that were written at `place`.
    pub fn decode(mut bytes: Bytes, place: &ChunkPlace) -> Option<Chunk> {
        if bytes.len() as u64 != place.bytes.end - place.bytes.start || crc32c::crc32c(&bytes) != place.checksum {
            return None;
        }
        let records = bytes.split_to(place.record_bytes as usize);
        let numbers: Vec<i64> = bytes.as_chunks().0.iter().copied().map(i64::from_be_bytes).collect();
        let ended = |&[producer, first, marker]: &[i64; 3]| Ended {
            producer: ProducerId(producer),
            first: Offset(first),
            marker: Offset(marker),
        };
        Some(Chunk {
            offsets: place.offsets.clone(),
            records,
            aborted: numbers.as_chunks().0.iter().map(ended).collect(),
        })
    }

    pub fn memory_bytes(&self) -> usize {
        self.records.len() + 2 * self.aborted.len() * ABORTED_BYTES
    }

    /// The batches that overlap `offsets`, each with its position.
    fn batches_in(&self, offsets: Range<Offset>) -> impl Iterator<Item = (BatchHeader, Range<usize>)> {
        let placed = batches(&self.records).map_while(Result::ok).scan(0, |position, (header, _)| {
            *position += header.size;
            Some((header, *position - header.size..*position))
        });
        let Range { start, end } = offsets;
        placed.skip_while(move |(one, _)| one.end_offset() <= start).take_while(move |(one, _)| one.base_offset < end)
    }

    /// Its batches, each with whether its transaction was aborted.
    pub fn batches(&self) -> impl Iterator<Item = (BatchHeader, Bytes, bool)> {
        let aborted: SortedMap<_, _> =
            self.aborted.iter().map(|one| ((one.producer.0, one.marker), one.first)).collect();
        self.batches_in(self.offsets.clone()).map(move |(header, bytes)| {
            let (producer, base) = (header.producer_id, header.base_offset);
            let next = aborted.range((producer, base)..=(producer, Offset(i64::MAX))).next();
            (
                header,
                self.records.slice(bytes),
                header.is_transactional() && next.is_some_and(|(_, first)| *first <= base),
            )
        })
    }

    /// For a consumer: the first batches of `offsets` that have records, at least one, and where they end.
    pub fn read(&self, offsets: Range<Offset>, bytes_max: usize) -> Option<(Bytes, Offset)> {
        let mut batches = self.batches_in(offsets).skip_while(|(header, _)| header.is_emptied());
        let (mut last, mut bytes) = batches.next()?;
        let first = bytes.start;
        for (header, next) in batches.take_while(|(one, next)| !one.is_emptied() && next.end - first <= bytes_max) {
            (last, bytes.end) = (header, next.end);
        }
        // A small slice would keep the whole chunk in memory until it is sent.
        let is_small = bytes.len() < self.records.len() / 4;
        let records = if is_small { Bytes::copy_from_slice(&self.records[bytes]) } else { self.records.slice(bytes) };
        Some((records, last.end_offset()))
    }

    /// The last batch of `offsets`, which may be empty.
    pub fn last_batch(&self, offsets: Range<Offset>) -> Bytes {
        self.batches_in(offsets).last().map_or_else(Bytes::new, |(_, bytes)| self.records.slice(bytes))
    }

    /// The producer and first offset of each aborted transaction that overlaps `offsets`.
    pub fn aborted_in(&self, offsets: Range<Offset>) -> Vec<(ProducerId, Offset)> {
        let overlapping = self.aborted.iter().filter(|one| offsets.start <= one.marker && one.first < offsets.end);
        overlapping.map(|one| (one.producer, one.first)).collect()
    }

    /// As [`Log::offset_for_time`](crate::Log::offset_for_time), within `offsets`.
    pub fn offset_for_time(&self, at: Timestamp, offsets: Range<Offset>) -> Option<(Offset, Timestamp, LeaderEpoch)> {
        let from = offsets.start;
        self.batches_in(offsets).filter(|(header, _)| at <= header.max_timestamp).find_map(|(header, bytes)| {
            let (offset, timestamp) = first_record_from(&header, &self.records[bytes], at, from)?;
            Some((offset, timestamp, header.leader_epoch))
        })
    }

    /// The largest timestamp of the batches that overlap `offsets`, without the records below them.
    pub fn max_timestamp(&self, offsets: Range<Offset>) -> Option<Timestamp> {
        let from = offsets.start;
        self.batches_in(offsets).filter_map(|(header, bytes)| latest_from(&header, &self.records[bytes], from)).max()
    }
}

impl SegmentWriter {
    pub fn new(partition: PartitionId, base: Offset) -> SegmentWriter {
        let partition = (partition.topic, partition.index);
        let index = StoredIndex { version: VERSION, partition, base, epochs: Vec::new(), chunks: Vec::new() };
        let mut segment = RemoteSegment::default();
        (segment.base, segment.end, segment.max_timestamp) = (base, base, NO_TIMESTAMP);
        SegmentWriter { index, epochs: Epochs::default(), parts: Vec::new(), segment }
    }

    /// Where the next chunk must begin.
    pub fn end(&self) -> Offset {
        self.segment.end
    }

    pub fn record_bytes(&self) -> u64 {
        self.segment.record_bytes
    }

    pub fn is_full(&self) -> bool {
        CHUNKS_MAX <= self.index.chunks.len()
    }

    pub fn push(&mut self, chunk: Chunk) {
        assert!(chunk.offsets.start == self.end() && !self.is_full());
        for (header, _) in chunk.batches_in(chunk.offsets.clone()) {
            self.epochs.assign(header.leader_epoch, header.base_offset.max(self.segment.base));
            self.segment.last_epoch = header.leader_epoch;
        }
        let mut aborted = Vec::with_capacity(chunk.aborted.len() * ABORTED_BYTES);
        let numbers = chunk.aborted.iter().flat_map(|one| [one.producer.0, one.first.0, one.marker.0]);
        numbers.for_each(|number| aborted.put_i64(number));
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&chunk.records), &aborted);
        let latest = chunk.max_timestamp(chunk.offsets.clone()).unwrap_or(NO_TIMESTAMP);
        let (length, count) = (chunk.records.len() as u32, chunk.aborted.len() as u32);
        self.index.chunks.push((chunk.offsets.end, length, count, latest, checksum));
        self.segment.end = chunk.offsets.end;
        self.segment.max_timestamp = self.segment.max_timestamp.max(latest);
        self.segment.record_bytes += u64::from(length);
        self.parts.extend([chunk.records, aborted.into()]);
    }

    /// The object's name, its leader epochs and its content. `written` gives the time from which retention counts, for
    /// the largest timestamp.
    pub fn finish(
        self,
        upload: UploadId,
        written: impl FnOnce(Timestamp) -> Timestamp,
    ) -> (RemoteSegment, Epochs, Vec<Bytes>) {
        let SegmentWriter { mut index, epochs, mut parts, mut segment } = self;
        let dropped = epochs.entries().len().saturating_sub(REMOTE_EPOCHS_MAX);
        index.epochs = epochs.entries()[dropped..].iter().map(|one| (one.epoch, one.start)).collect();
        let index = seal(&minicbor::to_vec(&index).unwrap_or_else(|never| unreachable!("a Vec is unbounded: {never}")));
        parts.insert(0, [&(index.len() as u32).to_be_bytes(), &index[..]].concat().into());
        assert!(parts[0].len() as u64 <= INDEX_BYTES_MAX);
        parts.retain(|part| !part.is_empty());
        (segment.upload, segment.written) = (upload, written(segment.max_timestamp));
        segment.object_bytes = parts.iter().map(|part| part.len() as u64).sum();
        (segment, epochs, parts)
    }
}

impl SegmentIndex {
    /// Reads the start of an object. None unless it is the intact index of `segment`.
    pub fn decode(bytes: &[u8], partition: PartitionId, segment: &RemoteSegment) -> Option<SegmentIndex> {
        SegmentIndex::with_partition(bytes, segment).and_then(|(index, own)| (own == partition).then_some(index))
    }

    /// The same for an object whose partition is not known.
    pub fn with_partition(bytes: &[u8], segment: &RemoteSegment) -> Option<(SegmentIndex, PartitionId)> {
        let (length, rest) = bytes.split_first_chunk()?;
        let length = u32::from_be_bytes(*length);
        let stored: StoredIndex = minicbor::decode(unseal(rest.get(..length as usize)?)?).ok()?;
        let (mut offset, mut position) = (stored.base, 4 + u64::from(length));
        let mut chunks = Vec::new();
        for &(end, record_bytes, aborted, max_timestamp, checksum) in stored.chunks.iter().take(CHUNKS_MAX) {
            let next = position + u64::from(record_bytes) + u64::from(aborted) * ABORTED_BYTES as u64;
            chunks.push(ChunkPlace {
                offsets: offset..end,
                bytes: position..next,
                max_timestamp,
                record_bytes,
                checksum,
            });
            (offset, position) = (end, next);
        }
        let partition = PartitionId { topic: stored.partition.0, index: stored.partition.1 };
        let is_expected = stored.version == VERSION
            && (stored.base, offset, position) == (segment.base, segment.end, segment.object_bytes)
            && chunks.iter().all(|chunk| !chunk.offsets.is_empty() && !chunk.bytes.is_empty());
        let epochs = Epochs::from_entries(stored.epochs.iter().map(|&(epoch, start)| EpochStart { epoch, start }));
        (is_expected && !chunks.is_empty()).then_some((SegmentIndex { epochs, chunks }, partition))
    }
}
