//! A log: batches in the order of their offsets, in segments, the last of which is appended to.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use host::{Disk, File};
use model::{BatchHeader, Bug, Epochs, LeaderEpoch, Offset, Producers, Timestamp, batches};
use smallvec::SmallVec;

use crate::compaction::ExpiringMarkers;
use crate::error::Failure;
use crate::journal::{Journal, Marker};
use crate::producer_snapshot::Snapshot;
use crate::recent::RecentBatches;
use crate::recovery::{self, Recovered, segment_path};
use crate::recovery_point::{self, RecoveryPoint};
use crate::segment::Segment;
use crate::sent::Records;
use crate::sync_marker::SyncMarker;
use crate::{LogConfig, Recovery, StorageError, index_file, timestamps};

/// A replica's log. Its owner locks it: only [`Log::open`] and a [`PendingSync`](crate::PendingSync) wait. After a
/// failed write or sync, every call gives [`StorageError::Failed`].
pub struct Log<D: Disk> {
    pub(crate) disk: D,
    pub(crate) directory: String,
    pub(crate) config: LogConfig,
    /// Oldest first, contiguous, and never empty.
    pub(crate) segments: Vec<Segment<D::File>>,
    /// Records below are gone. It may lie in the middle of the first segment, even of a batch.
    pub(crate) start: Offset,
    pub(crate) epochs: Epochs,
    /// The epochs in the checkpoint on disk.
    pub(crate) kept_epochs: Option<Epochs>,
    pub(crate) producers: Producers,
    /// Producer state snapshots, oldest first.
    pub(crate) snapshots: Vec<Snapshot>,
    /// Position of the last snapshot in the active segment; zero if it is in an earlier one.
    pub(crate) snapshot_position: u64,
    /// `producers` may lack expired producers that wrote below this offset.
    pub(crate) expired_below: Offset,
    /// The segment files are synced up to here.
    pub(crate) synced: Offset,
    /// The log is durable up to here through the journal.
    pub(crate) journaled: Offset,
    pub(crate) journal: Option<Arc<Journal<D>>>,
    /// Usually that of the last segment only.
    pub(crate) markers: Vec<Marker<D>>,
    /// The next append must roll a new segment.
    pub(crate) is_sealed: bool,
    pub(crate) recovery_point: Option<RecoveryPoint>,
    pub(crate) sync_marker: Option<SyncMarker>,
    /// In order.
    pub(crate) withheld: Vec<Range<Offset>>,
    /// Counts file creations and removals. Those up to `directory_synced` are durable.
    pub(crate) directory_changes: u64,
    pub(crate) directory_synced: u64,
    pub(crate) truncations: u64,
    /// The value of `truncations` when the segment files were last trimmed to their logical length.
    pub(crate) surplus_dropped: u64,
    /// Number of compaction swaps.
    pub(crate) rewrites: u64,
    /// The offset in the cleaner checkpoint.
    pub(crate) compacted: Option<Offset>,
    /// What the last compaction since the log was opened has left.
    pub(crate) expiring_markers: ExpiringMarkers,
    pub(crate) syncs_begun: u64,
    pub(crate) recent: Option<Arc<RecentBatches>>,
    pub(crate) sent_offsets: parking_lot::Mutex<crate::range_checks::SentOffsets>,
    /// See [`Log::verify_ranges`].
    pub(crate) verifies_ranges: bool,
    pub(crate) end_at_open: Offset,
    /// False during a reset, when appends are forbidden.
    pub(crate) is_settled: bool,
    /// The log is read-only.
    pub(crate) is_closed: bool,
    pub(crate) failure: Failure,
}

/// The first corrupt batch of a read.
struct Bad {
    /// Bytes of the intact batches before it.
    whole_before: usize,
    offset: Offset,
    reason: String,
}

impl<D: Disk> Log<D> {
    /// Opens or creates the log in `directory` and recovers it, after which all of it is durable. Directory changes of
    /// an earlier process must already be durable ([`Disk::sync_names_below`]).
    ///
    /// # Errors
    /// `Corrupt` if synced bytes are damaged, which are left untouched; otherwise disk errors.
    pub async fn open(disk: &D, directory: &str, config: LogConfig) -> Result<(Log<D>, Recovery), StorageError> {
        let Recovered {
            start,
            segments,
            epochs,
            producers,
            snapshots,
            point,
            sync_marker,
            withheld,
            kept_epochs,
            compacted,
            recovery,
            ..
        } = recovery::recover(disk, directory, &config).await?;
        let mut log = Log {
            disk: disk.clone(),
            directory: directory.into(),
            config,
            segments,
            start,
            epochs,
            kept_epochs,
            producers,
            expired_below: snapshots.last().map_or(Offset::ZERO, |snapshot| snapshot.offset),
            snapshots,
            snapshot_position: 0,
            synced: Offset::ZERO,
            journaled: Offset::ZERO,
            journal: None,
            markers: Vec::new(),
            is_sealed: false,
            recovery_point: point,
            sync_marker,
            withheld,
            directory_changes: 0,
            directory_synced: 0,
            truncations: 0,
            surplus_dropped: 0,
            rewrites: 0,
            compacted,
            expiring_markers: ExpiringMarkers::default(),
            syncs_begun: 0,
            recent: None,
            sent_offsets: parking_lot::Mutex::default(),
            verifies_ranges: false,
            end_at_open: Offset::ZERO,
            is_settled: recovery.begun_anew.is_none(),
            is_closed: false,
            failure: Failure::default(),
        };
        (log.synced, log.end_at_open) = (log.end(), log.end());
        log.remove_segment_below_start()?;
        log.assert_invariants();
        Ok((log, recovery))
    }

    /// Applies `config` from now on. Existing data is unchanged.
    pub fn reconfigure(&mut self, config: LogConfig) {
        self.config = config;
    }

    /// Sets the cache for recently appended batches.
    pub fn keep_in(&mut self, recent: Arc<RecentBatches>) {
        self.recent = Some(recent);
    }

    /// The offset of the first record.
    pub fn start(&self) -> Offset {
        self.start
    }

    /// The offset after the last record.
    pub fn end(&self) -> Offset {
        self.active().end
    }

    /// End offset of the segment that contains `offset`. A single read stops there.
    pub fn end_of_segment(&self, offset: Offset) -> Offset {
        self.segments[self.segment_of(offset)].end
    }

    /// The path of the log's directory.
    pub fn directory(&self) -> &str {
        &self.directory
    }

    /// The path and the length of each segment. The log appends to the last.
    pub fn segment_files(&self) -> impl DoubleEndedIterator<Item = (&str, u64)> {
        self.segments.iter().map(|segment| (segment.path.as_str(), segment.length))
    }

    /// Total size of the segments, including bytes below the log start offset.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.length).sum()
    }

    /// True after a final error. The log must then be opened again.
    pub fn has_failed(&self) -> bool {
        self.failure.check().is_err()
    }

    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    pub fn epochs(&self) -> &Epochs {
        &self.epochs
    }

    /// Appends whole batches whose offsets and epochs are assigned. They are written on return, and durable once a sync
    /// begun afterwards completes.
    ///
    /// # Errors
    /// `Gap` or `Batch` if they are out of sequence or invalid; `Full` if there is no space. Nothing is then appended,
    /// and the log remains usable.
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        self.may_change()?;
        assert!(self.is_settled, "cannot append to a log that is being reset");
        let headers = self.admit(bytes)?;
        let mut rest = bytes;
        let (Some(first), Some(last)) = (headers.first(), headers.last()) else { return Ok(()) };
        if first.base_offset < self.end() {
            self.begin_before_start(first.base_offset)?;
        } else if self.must_roll(bytes.len() as u64, last) {
            self.roll(bytes.len() as u64, first.base_offset)?;
            self.remove_segment_below_start()?;
        }

        let active = self.segments.len() - 1;
        let segment = &mut self.segments[active];
        if let Err(error) = segment.file.write_at(segment.length, bytes) {
            // The write may be partial. Truncate it, and never reuse those file positions.
            let refused = StorageError::of(&segment.path, &error);
            let cut = segment.file.set_length(segment.length);
            if cut.is_err() || !matches!(refused, StorageError::Full { .. }) {
                return Err(self.failure.note(&segment.path, &error));
            }
            model::reached!("a full disk refused a batch");
            self.is_sealed = true;
            return Err(refused);
        }
        for header in &headers {
            segment.note(header);
            if segment.index.is_block_full()
                && let Err(error) = segment.index.write(&self.disk, &self.directory, segment.base)
            {
                tracing::warn!(file = segment.path, %error, "cannot write the index block; keeping it in memory");
            }
            self.epochs.assign(header.leader_epoch, header.base_offset.max(self.start));
            let (batch, others) = rest.split_at(header.size);
            self.producers.note_batch(header, batch);
            rest = others;
        }
        self.assert_invariants();
        Ok(())
    }

    /// As [`Log::append`], and also caches the bytes for readers at the log's end.
    ///
    /// # Errors
    /// As for [`Log::append`].
    pub fn append_and_keep(&mut self, bytes: &Bytes) -> Result<(), StorageError> {
        self.append(bytes)?;
        if let (Some(recent), Some(active)) = (&self.recent, self.segments.last_mut()) {
            active.keep(recent, bytes);
        }
        Ok(())
    }

    /// Whole batches from the one that holds `from`, none that begins at or after `below`; at least one, even if larger
    /// than `bytes_max`; none if `from` is the log's end or not below `below`. May stop short at the end of a segment.
    ///
    /// # Errors
    /// `OutOfRange` if `from` is not in the log; `Corrupt` or `Unreadable` if the first batch is damaged. Batches
    /// before a damaged one remain readable.
    pub fn read(&self, from: Offset, below: Offset, bytes_max: usize) -> Result<Bytes, StorageError> {
        let Some(segment) = self.segment_to_read(from, below)? else { return Ok(Bytes::new()) };
        match self.read_recent(segment, from, below, bytes_max) {
            Some(recent) => Ok(recent),
            None => self.read_and_check(segment, from, below, bytes_max),
        }
    }

    /// As [`Log::read`], but returns a large uncached read as a file range, which is not verified.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn read_to_send(&self, from: Offset, below: Offset, bytes_max: usize) -> Result<Records, StorageError> {
        let Some(segment) = self.segment_to_read(from, below)? else { return Ok(Records::default()) };
        if let Some(recent) = self.read_recent(segment, from, below, bytes_max) {
            return Ok(recent.into());
        }
        match segment.range(from, below, (self.config.sent_bytes_min, bytes_max))? {
            Some(range) => Ok(Records::InFile(range)),
            None => Ok(self.read_and_check(segment, from, below, bytes_max)?.into()),
        }
    }

    /// The segment that has the first batch; none if there is nothing to read.
    pub(crate) fn segment_to_read(
        &self,
        from: Offset,
        below: Offset,
    ) -> Result<Option<&Segment<D::File>>, StorageError> {
        self.failure.check()?;
        if from < self.start() || self.end() < from {
            return Err(StorageError::OutOfRange { offset: from, start: self.start(), end: self.end() });
        }
        let is_empty = from == self.end() || below <= from;
        Ok((!is_empty).then(|| &self.segments[self.segment_of(from)]))
    }

    fn read_recent(&self, segment: &Segment<D::File>, from: Offset, below: Offset, bytes_max: usize) -> Option<Bytes> {
        segment.read_recent(self.recent.as_ref()?, from, below, bytes_max)
    }

    pub(crate) fn read_and_check(
        &self,
        segment: &Segment<D::File>,
        from: Offset,
        below: Offset,
        bytes_max: usize,
    ) -> Result<Bytes, StorageError> {
        let bytes = segment.read(from, below, bytes_max)?;
        if self.config.planted.has(Bug::RecoveryTrustsTornTail) {
            return Ok(bytes);
        }
        match self.check(&bytes) {
            Ok(()) => Ok(bytes),
            Err(Bad { whole_before: 0, offset, reason }) => {
                let position = segment.locate(offset)?.map_or(0, |(position, _)| position);
                Err(StorageError::Corrupt { file: segment.path.clone(), position, reason })
            }
            Err(Bad { whole_before, .. }) => Ok(bytes.slice(..whole_before)),
        }
    }

    /// Removes every batch whose last offset is at or after `end`, so that the log ends at or before it.
    ///
    /// # Errors
    /// `Full` if there is no space for the new tail's file, and damage in the batches that it must read: then nothing
    /// was removed, unless the log [has failed](Log::has_failed). Others are final.
    pub fn truncate_to(&mut self, end: Offset) -> Result<(), StorageError> {
        self.may_change()?;
        if self.end() <= end {
            return Ok(());
        }
        let end = end.max(self.start());
        let keep = self.segment_of(end);
        let Some((position, first_gone)) = self.segments[keep].locate(end)? else { return Ok(()) };
        // A log start in the middle of a batch stays where it is.
        let end = first_gone.base_offset.max(self.start);
        let base = self.segments[keep].base;
        let producers = self.producers_cut_at(end)?;
        self.segments[keep].verify_before_cut(position)?;

        // Order matters: wherever a power loss interrupts these steps, recovery finds a prefix of one history.
        self.truncations += 1;
        if self.recovery_point.is_some_and(|point| position < point.synced_bytes(base)) {
            model::reached!("a truncation reached below the recovery point");
            self.recovery_point = None;
            self.remove(&format!("{}/{}", self.directory, recovery_point::FILE_NAME))?;
        }
        self.remove_sync_marker(|point| position < point.synced_bytes(base))?;
        self.remove_snapshots_beyond(end)?;
        self.forget_compaction_from(end)?;
        // The names of these segments will be reused.
        let first_renamed = if position == 0 { keep } else { keep + 1 };
        self.journaled = self.journaled.min(end);
        self.remove_markers(|marked| base < marked || base == marked && position == 0)?;
        self.remove_indexes_of(first_renamed..self.segments.len())?;
        let is_in_last = keep + 1 == self.segments.len();
        if !is_in_last {
            model::reached!("a truncation reached into an older segment");
            self.move_tail_to(keep, end)?;
        }
        self.synced = self.synced.min(end);
        if self.epochs.epoch_at(end.plus(-1)) != self.epochs.epoch_at(self.end().plus(-1)) {
            model::reached!("a truncation took a whole epoch");
        }
        self.epochs.truncate_to(end);
        if let Some(producers) = producers {
            if self.producers.reach_beyond(end) {
                model::reached!("a truncation took batches of an idempotent producer");
            }
            self.producers = producers;
        }
        let cut = self.segments[keep].cut(position, end);
        cut.map_err(|error| self.failure.keep(error))?;
        if is_in_last {
            self.is_sealed = true;
            match self.roll(0, end) {
                // The next append begins the new file, when there is space. Until then a crash brings the old tail
                // back.
                Err(error) if !error.is_for_want() => return Err(error),
                _ => {}
            }
        } else if position == 0 {
            // The new tail's file has replaced this one.
            self.segments.remove(keep);
        }
        self.take_snapshot();
        self.remove_segment_below_start()?;
        self.assert_invariants();
        Ok(())
    }

    /// The first record at or after `at`, with its timestamp and its epoch. None if every record is earlier.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn offset_for_time(&self, at: Timestamp) -> Result<Option<(Offset, Timestamp, LeaderEpoch)>, StorageError> {
        self.failure.check()?;
        let mut from = self.start;
        for segment in &self.segments {
            while let Some((position, header)) = segment.locate_time(at, from)? {
                let batch = segment.read_exactly(position, header.size)?;
                if let Some((offset, timestamp)) = timestamps::first_record_from(&header, &batch, at, from) {
                    return Ok(Some((offset, timestamp, header.leader_epoch)));
                }
                from = header.end_offset();
            }
        }
        Ok(None)
    }

    /// The first record with the highest timestamp, as [`Log::offset_for_time`] finds it. None if the log is empty.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn offset_of_latest_time(&self) -> Result<Option<(Offset, Timestamp, LeaderEpoch)>, StorageError> {
        match self.offset_of_latest_batch()? {
            // Compaction may have left an empty batch where the latest record was.
            None => match self.latest_time_of_records()? {
                Some(latest) => self.offset_for_time(latest),
                None => Ok(None),
            },
            found => Ok(found),
        }
    }

    /// The latest timestamp of all batches that have records, from the log's start on.
    fn latest_time_of_records(&self) -> Result<Option<Timestamp>, StorageError> {
        let mut latest = None;
        for segment in &self.segments {
            segment.each_header(|header| {
                if 0 < header.record_count && self.start < header.end_offset() {
                    latest = latest.max(Some(header.max_timestamp));
                }
            })?;
        }
        Ok(latest)
    }

    fn offset_of_latest_batch(&self) -> Result<Option<(Offset, Timestamp, LeaderEpoch)>, StorageError> {
        let later = self.segments[1..].iter().map(|segment| segment.index.latest()).max();
        let latest_with = |first: Timestamp| later.map_or(first, |later| later.max(first));
        let first = &self.segments[0];
        if first.base == self.start {
            return self.offset_for_time(latest_with(first.index.latest()));
        }
        // The latest time of the batch that holds the start may be that of a record below it.
        let Some((position, spanning)) = first.locate(self.start)? else {
            return self.offset_for_time(latest_with(Timestamp(i64::MIN)));
        };
        let within = timestamps::latest_from(&spanning, &first.read_exactly(position, spanning.size)?, self.start);
        let after = first.latest_from(spanning.end_offset())?;
        self.offset_for_time(latest_with(within.map_or(after, |within| within.max(after))))
    }

    /// Verifies each batch's checksum, and its offset and epoch, which the checksum does not cover.
    fn check(&self, bytes: &[u8]) -> Result<(), Bad> {
        let mut expected: Option<Offset> = None;
        let mut whole_before = 0;
        for (header, batch) in batches(bytes).map_while(Result::ok) {
            let base = header.base_offset;
            let offset = expected.unwrap_or(base);
            let bad = |reason| Err(Bad { whole_before, offset, reason });
            if let Err(error) = BatchHeader::verify(batch) {
                return bad(error.to_string());
            }
            self.check_header(offset, &header).or_else(bad)?;
            expected = Some(header.end_offset());
            whole_before += header.size;
        }
        Ok(())
    }

    /// Checks the fields that the checksum does not cover.
    pub(crate) fn check_header(&self, expected: Offset, header: &BatchHeader) -> Result<(), String> {
        let base = header.base_offset;
        if base != expected {
            return Err(format!("the batch has offset {base}, expected {expected}"));
        }
        if self.epochs.epoch_at(base.max(self.start)) != Some(header.leader_epoch) {
            return Err(format!("the batch at offset {base} has unexpected leader epoch {}", header.leader_epoch));
        }
        Ok(())
    }

    pub(crate) fn active(&self) -> &Segment<D::File> {
        &self.segments[self.segments.len() - 1]
    }

    /// Index of the last segment that begins at or before `offset`.
    pub(crate) fn segment_of(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }

    /// Checks that the batches are valid and continue the log, and returns their headers.
    fn admit(&self, bytes: &[u8]) -> Result<SmallVec<[BatchHeader; 2]>, StorageError> {
        let mut headers = SmallVec::new();
        let mut end = self.end();
        for batch in batches(bytes) {
            let (_, batch) = batch?;
            // Recovery would truncate the log at a batch with a bad checksum.
            let header = BatchHeader::verify(batch)?;
            let is_first = self.start == end && self.active().length == 0;
            let spans_start = is_first && header.base_offset < end && end < header.end_offset();
            if header.base_offset != end && !spans_start {
                return Err(StorageError::Gap { end, base: header.base_offset });
            }
            end = header.end_offset();
            headers.push(header);
        }
        Ok(headers)
    }

    /// True if an append of `bytes` that ends with `last` needs a new segment.
    fn must_roll(&self, bytes: u64, last: &BatchHeader) -> bool {
        let active = self.active();
        let is_full = self.config.segment_bytes < active.length + bytes
            || self.config.segment_index_bytes <= active.index.bytes();
        // Use record timestamps, so that a clock jump does not roll the segment.
        let age_ms = i64::try_from(self.config.segment_age_max().as_millis()).unwrap_or(i64::MAX);
        let is_old = active.first_time.is_some_and(|first| age_ms <= last.max_timestamp.0.saturating_sub(first.0));
        // Index files store relative offsets and positions in 32 bits.
        let most = i64::from(i32::MAX);
        let is_wide = most < last.end_offset().0 - active.base.0 || most < (active.length + bytes) as i64;
        self.is_sealed || 0 < active.length && (is_full || is_old || is_wide)
    }

    /// Begins a new segment at `base`, the log's end.
    pub(crate) fn roll(&mut self, bytes: u64, base: Offset) -> Result<(), StorageError> {
        let path = segment_path(&self.directory, base);
        let is_again = self.active().base == base;
        if self.is_sealed {
            // A sealed segment may have met a full disk: do not make an empty file for each attempt.
            let free = self.disk.space(&self.directory).map_err(|error| self.failure.note(&path, &error))?.free;
            if free < bytes {
                return Err(StorageError::Full { file: path });
            }
        }
        self.directory_changes += 1;
        let created = if is_again { self.create_in_place_of(&path) } else { self.disk.create(&path) };
        let file = created.map_err(|error| self.refused(&path, &error))?;
        if is_again {
            self.segments.pop();
        }
        if !self.is_sealed {
            model::reached!("a full segment was followed by the next");
        }
        self.segments.push(Segment::new(base, path, file, &self.config));
        self.is_sealed = false;
        self.take_snapshot();
        Ok(())
    }

    /// Atomically replaces the file at `path` with an empty one.
    pub(crate) fn create_in_place_of(&self, path: &str) -> std::io::Result<D::File> {
        let temporary = format!("{path}.tmp");
        match self.disk.remove(&temporary) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = self.disk.create(&temporary)?;
        self.disk.rename(&temporary, path)?;
        Ok(file)
    }

    /// Replaces all segments after `keep` with an empty one at `end`. The empty file is renamed over each of them, last
    /// to first, so a file with a truncated tail always has a successor that bounds it. Truncated records therefore
    /// cannot reappear.
    fn move_tail_to(&mut self, keep: usize, end: Offset) -> Result<(), StorageError> {
        self.directory_changes += 1;
        let mut place = self.active().path.clone();
        let file = self.create_in_place_of(&place).map_err(|error| self.refused(&place, &error))?;
        let path = segment_path(&self.directory, end);
        let between = self.segments.drain(keep + 1..).rev().skip(1).map(|segment| segment.path);
        for next_place in between.chain([path.clone()]) {
            self.disk.rename(&place, &next_place).map_err(|error| self.failure.note(&place, &error))?;
            place = next_place;
        }
        self.segments.push(Segment::new(end, path, file, &self.config));
        self.is_sealed = false;
        Ok(())
    }

    /// Classifies a failure to create or rename a file: final, unless it is a resource shortage.
    fn refused(&self, path: &str, error: &std::io::Error) -> StorageError {
        self.failure.fail_unless_resource_shortage(path, error)
    }

    /// The log is empty, and the batch that holds its start begins at `base`, before it (KAFKA-6975).
    fn begin_before_start(&mut self, base: Offset) -> Result<(), StorageError> {
        let path = segment_path(&self.directory, base);
        self.directory_changes += 1;
        let active = self.segments.len() - 1;
        let renamed = self.disk.rename(&self.segments[active].path, &path);
        renamed.map_err(|error| self.refused(&path, &error))?;
        let segment = &mut self.segments[active];
        (segment.base, segment.end, segment.path) = (base, base, path);
        Ok(())
    }

    /// Removes the index files of `self.segments[numbers]`.
    pub(crate) fn remove_indexes_of(&mut self, numbers: Range<usize>) -> Result<(), StorageError> {
        for segment in &mut self.segments[numbers] {
            self.directory_changes += 1;
            let removed = index_file::remove(&self.disk, &self.directory, segment.base);
            removed.map_err(|error| self.failure.note(&segment.path, &error))?;
            segment.index.forget_places(&self.config);
        }
        Ok(())
    }

    /// # Errors
    /// The log's earlier failure; `Closed` after [`Log::begin_close`].
    pub(crate) fn may_change(&self) -> Result<(), StorageError> {
        self.failure.check()?;
        if self.is_closed { Err(StorageError::Closed) } else { Ok(()) }
    }

    pub(crate) fn remove(&mut self, path: &str) -> Result<(), StorageError> {
        self.directory_changes += 1;
        self.disk.remove(path).map_err(|error| self.failure.note(path, &error))
    }

    pub(crate) fn assert_invariants(&self) {
        assert!(self.segments[0].base <= self.start);
        assert!(self.start <= self.synced);
        assert!(self.synced() <= self.end());
        assert!(self.directory_synced <= self.directory_changes);
        assert!(self.active().synced_length <= self.active().length);
    }
}
