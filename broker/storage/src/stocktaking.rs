//! Lists the batches in a log's files and the inconsistencies between the files, without recovery, truncation or
//! repair. A trial uses it at its end to compare the disks with the logs.
//!
//! A derived file may lag behind the batches (see its fault model), but must never contradict them:
//! ```text
//! segments          complete batches in order, with valid checksums, up to the base offset of the next segment
//! indexes           each entry points at a batch and has the largest timestamp before it; no index lacks its segment
//! leader epochs     below the recovery point, each batch has the epoch that the checkpoint gives
//! producers         each snapshot equals the previous one plus the batches between them, unless those were compacted
//! recovery point, log start, compacted    within what the segments hold
//! ```

use std::io;

use host::{Disk, File};
use model::sorted::{SortedMap, SortedSet};
use model::{BatchHeader, Epochs, LeaderEpoch, Offset, ProducerId, Producers, Timestamp};

use crate::audit::Waiting;
use crate::index::Place;
use crate::inspect::{Content, InspectError, LogFile, content};
use crate::recovery_point::RecoveryPoint;
use crate::walk::{WHOLE_CHUNK, Walk, WalkError};
use crate::{checkpoint, epoch_checkpoint, index_file, log_start, producer_snapshot, recovery, recovery_point, reset};

/// What the files of one log hold.
#[derive(Clone, Debug, Default)]
pub struct Stock {
    pub start: Offset,
    pub end: Offset,
    /// In their order. The first ones may lie below the start, and one may span it.
    pub batches: Vec<BatchHeader>,
    /// In the order in which they were found.
    pub flaws: Vec<Flaw>,
    /// Where each file begins, in order.
    pub segments: Vec<Offset>,
    /// Base offset and size of the segments wholly below the log start offset, which await removal.
    pub dead: Vec<(Offset, u64)>,
}

/// Something in a file that contradicts the rest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flaw {
    pub file: String,
    /// Byte position in the file, or zero if none applies.
    pub position: u64,
    pub reason: String,
    /// The producer whose snapshot state differs from the log. Expired producers are missing from snapshots.
    pub producer: Option<ProducerId>,
}

/// Checks the log in `directory`. `None` during a reset, or while its start offset is moving beyond its end.
///
/// # Errors
/// Disk errors.
pub fn take_stock<D: Disk>(disk: &D, directory: &str) -> io::Result<Option<Stock>> {
    let names = crate::files::list(disk, directory)?;
    if names.iter().any(|name| name == reset::FILE_NAME) {
        return Ok(None);
    }
    let mut taking = Taking::new(directory);
    for name in &names {
        match LogFile::of(name) {
            None | Some(LogFile::Snapshot(_)) => {}
            Some(LogFile::Segment(base)) => taking.bases.push(base),
            Some(file) => {
                let path = format!("{directory}/{name}");
                let bytes = checkpoint::read_file(disk, &path)?.unwrap_or_default();
                taking.read(path, file, &bytes);
            }
        }
    }
    if taking.stock.start == Offset::ZERO {
        taking.stock.start = crate::repair::start_of(disk, directory);
        if Offset::ZERO < taking.stock.start && !names.iter().any(|name| name == log_start::FILE_NAME) {
            let reason = format!("the file is missing; the log start offset is {}", taking.stock.start);
            taking.flaw(taking.path(log_start::FILE_NAME), 0, reason);
        }
    }
    taking.judge_names();
    for (number, &base) in taking.bases.clone().iter().enumerate() {
        let file = disk.open(&recovery::segment_path(directory, base))?;
        taking.walk(base, taking.bases.get(number + 1).copied(), &file)?;
    }
    for (base, bytes) in &mut taking.stock.dead {
        *bytes = disk.open(&recovery::segment_path(directory, *base))?.length()?;
    }
    taking.judge_ends();
    taking.stock.segments = taking.bases;
    Ok((taking.stock.start <= taking.stock.end).then_some(taking.stock))
}

struct Taking<'a> {
    directory: &'a str,
    stock: Stock,
    /// Where segments begin, in order.
    bases: Vec<Offset>,
    places: SortedMap<Offset, Vec<Place>>,
    snapshots: SortedMap<Offset, Producers>,
    kept_epochs: Option<Epochs>,
    point: Option<RecoveryPoint>,
    compacted: Option<Offset>,
    last_epoch: LeaderEpoch,
    /// Producer state rebuilt from the batches so far, or `None` if it depends on removed batches.
    producers: Option<Producers>,
}

impl<'a> Taking<'a> {
    fn new(directory: &'a str) -> Taking<'a> {
        Taking {
            directory,
            stock: Stock::default(),
            bases: Vec::new(),
            places: SortedMap::new(),
            snapshots: SortedMap::new(),
            kept_epochs: None,
            point: None,
            compacted: None,
            last_epoch: LeaderEpoch(i32::MIN),
            producers: None,
        }
    }

    fn flaw(&mut self, file: String, position: u64, reason: String) {
        self.stock.flaws.push(Flaw { file, position, reason, producer: None });
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.directory)
    }

    fn read(&mut self, path: String, file: LogFile, bytes: &[u8]) {
        match (content(file, bytes), file) {
            (Err(InspectError::Damaged { position, reason }), _) => self.flaw(path, position, reason),
            (Err(InspectError::Unreadable { position, error }), _) => self.flaw(path, position, error.to_string()),
            (Ok(None), _) => {}
            (Ok(Some(content)), file) => match (content, file) {
                (Content::OffsetIndex(places), LogFile::OffsetIndex(base)) => {
                    let places = places.into_iter().map(|(offset, position, latest)| {
                        let latest = latest.unwrap_or(Timestamp(i64::MIN));
                        Place { offset, position, latest }
                    });
                    self.places.insert(base, places.collect());
                }
                // Both indexes are in the legacy format, and recovery has not converted them yet.
                (Content::TimeIndex(_), LogFile::TimeIndex(base)) => _ = self.places.remove(&base),
                (Content::Producers(producers), LogFile::Producers(offset)) => {
                    self.snapshots.insert(offset, producers);
                }
                (Content::LeaderEpochs(epochs), _) => self.kept_epochs = Some(epochs),
                (Content::RecoveryPoint(segment, position), _) => {
                    self.point = Some(RecoveryPoint { segment, position });
                }
                (Content::LogStart(start), _) => self.stock.start = start,
                (Content::Compacted(compacted), _) => self.compacted = Some(compacted),
                (Content::OffsetIndex(_) | Content::TimeIndex(_) | Content::Producers(_), other) => {
                    unreachable!("the content does not match the file type {other:?}")
                }
            },
        }
    }

    /// Checks that the file names are consistent, before any segment is read.
    fn judge_names(&mut self) {
        // Segments wholly below the start await removal, and may end within a batch.
        let dead = self.bases.partition_point(|&base| base <= self.stock.start).saturating_sub(1);
        for base in self.bases.drain(..dead) {
            self.places.remove(&base);
            self.stock.dead.push((base, 0));
        }
        let first = self.bases.first().copied();
        self.stock.end = first.unwrap_or(self.stock.start);
        match first {
            Some(first) if self.stock.start < first => {
                let reason =
                    format!("the log start offset is {}, but the first segment starts at {first}", self.stock.start);
                self.flaw(self.path(log_start::FILE_NAME), 0, reason);
            }
            Some(first) if first != Offset::ZERO => self.snapshots.retain(|offset, _| first <= *offset),
            Some(_) => self.producers = Some(Producers::default()),
            None => {}
        }
        let orphans = self.places.keys().copied().filter(|base| self.bases.binary_search(base).is_err());
        for base in orphans.collect::<Vec<_>>() {
            let path = index_file::path(self.directory, base);
            self.flaw(path, 0, "the index has no segment".into());
        }
        // The recovery point may be in a segment that retention deleted.
        if let Some(point) = self.point
            && first.is_none_or(|first| first <= point.segment)
            && !self.bases.contains(&point.segment)
        {
            let reason = format!("the recovery point refers to segment {}, which does not exist", point.segment);
            self.flaw(self.path(recovery_point::FILE_NAME), 0, reason);
        }
    }

    /// Takes the batches of the segment at `base`, which ends where the next one begins.
    fn walk<F: File>(&mut self, base: Offset, next: Option<Offset>, file: &F) -> io::Result<()> {
        let path = recovery::segment_path(self.directory, base);
        let length = file.length()?;
        let synced_bytes = self.point.map_or(0, |point| point.synced_bytes(base));
        if synced_bytes != u64::MAX && length < synced_bytes {
            let reason =
                format!("the recovery point says that segment {base} has {synced_bytes} bytes, but it has {length}");
            self.flaw(self.path(recovery_point::FILE_NAME), 0, reason);
        }
        // What a truncation left beyond the next segment's base is no part of the log.
        let is_within = |offset: &Offset| next.is_none_or(|next| *offset <= next);
        let mut places = self.places.remove(&base).unwrap_or_default();
        places.retain(|place| is_within(&place.offset));
        let mut waiting = Waiting::new(places);
        let mut walk = Walk::new(file, 0, length, WHOLE_CHUNK);
        self.stock.end = base;
        while next != Some(self.stock.end) {
            let position = walk.position();
            let expected = self.stock.end;
            let header = match walk.peek() {
                Ok(Some(header)) => header,
                Ok(None) => {
                    if let Some(next) = next {
                        let reason =
                            format!("the segment ends at offset {expected}, but the next one starts at {next}");
                        self.flaw(path.clone(), position, reason);
                    }
                    break;
                }
                Err(WalkError::Read(error)) => return Err(error),
                Err(WalkError::Damage(error)) => {
                    self.flaw(path.clone(), position, error.to_string());
                    break;
                }
            };
            let reason = match walk.batch(&header) {
                Err(WalkError::Read(error)) => return Err(error),
                Err(WalkError::Damage(error)) => Some(error.to_string()),
                Ok(batch) => BatchHeader::verify(batch).err().map(|error| error.to_string()),
            };
            let is_deleted = header.base_offset == expected
                && expected.0.saturating_add(header.last_offset_delta.into()) < self.stock.start.0
                && 0 <= header.last_offset_delta;
            // No reader gets to a deleted batch, so its checksum does not matter.
            if let Some(reason) = reason.filter(|_| !is_deleted).or_else(|| self.misfit(&header, next)) {
                self.flaw(path.clone(), position, reason);
                // The previous batch may have the damaged epoch, and would make every later segment seem out of order.
                self.last_epoch = LeaderEpoch(i32::MIN);
                break;
            }
            if position + header.size as u64 <= synced_bytes {
                self.compare_epoch(&header);
            }
            waiting.note(&header, position);
            let batch = walk.batch(&header).unwrap_or_default();
            self.note(&header, batch);
            walk.step(&header);
        }
        if let Some(Place { offset, position, latest }) = waiting.left_over(self.stock.end, walk.position()) {
            let latest = latest.0;
            let reason =
                format!("the index entry (offset {offset}, position {position}, timestamp {latest}) matches no batch");
            self.flaw(index_file::path(self.directory, base), 0, reason);
        }
        Ok(())
    }

    /// Why a batch cannot follow the previous one, if so.
    fn misfit(&self, header: &BatchHeader, next: Option<Offset>) -> Option<String> {
        let (expected, end) = (self.stock.end, header.end_offset());
        if header.base_offset != expected {
            return Some(format!("the batch has offset {}, expected {expected}", header.base_offset));
        }
        if header.leader_epoch < self.last_epoch {
            return Some(format!(
                "the batch has leader epoch {}, lower than the previous batch's {}",
                header.leader_epoch, self.last_epoch
            ));
        }
        let next = next.filter(|next| *next < end)?;
        Some(format!("the batch ends at offset {end}, but the next segment starts at {next}"))
    }

    fn compare_epoch(&mut self, header: &BatchHeader) {
        let Some(kept) = &self.kept_epochs else { return };
        let at = header.base_offset.max(self.stock.start);
        let said = kept.epoch_at(at);
        if self.stock.start < header.end_offset() && said != Some(header.leader_epoch) {
            let said = said.map_or("none".into(), |epoch| epoch.to_string());
            let reason = format!(
                "the batch at offset {at} has leader epoch {}, but the checkpoint has {said}",
                header.leader_epoch
            );
            self.flaw(self.path(epoch_checkpoint::FILE_NAME), 0, reason);
            // Once is enough.
            self.kept_epochs = None;
        }
    }

    fn note(&mut self, header: &BatchHeader, batch: &[u8]) {
        self.compare_producers_before(header.base_offset.plus(1));
        if header.is_placeholder() {
            // The replaced batches may have changed producer state, and an older snapshot may fall within their range.
            self.producers = None;
            self.snapshots = self.snapshots.split_off(&header.end_offset());
        }
        self.compare_producers_before(header.end_offset());
        if let Some(producers) = &mut self.producers {
            producers.note_batch(header, batch);
        }
        self.last_epoch = header.leader_epoch;
        self.stock.end = header.end_offset();
        self.stock.batches.push(*header);
    }

    /// Compares each snapshot before `end` with the rebuilt state. Without such state, the first snapshot is trusted.
    fn compare_producers_before(&mut self, end: Offset) {
        while let Some(entry) = self.snapshots.first_entry().filter(|entry| *entry.key() < end) {
            let (offset, kept) = entry.remove_entry();
            let Some(rebuilt) = &self.producers else {
                self.producers = Some(kept);
                continue;
            };
            let of = |producers: &Producers| -> SortedMap<_, _> {
                producers.iter().map(|(id, known)| (id, (known.epoch, known.batches.clone()))).collect()
            };
            let (rebuilt, kept) = (of(rebuilt), of(&kept));
            let ids: SortedSet<ProducerId> = rebuilt.keys().chain(kept.keys()).copied().collect();
            for id in ids.into_iter().filter(|id| rebuilt.get(id) != kept.get(id)) {
                let file = producer_snapshot::path(self.directory, offset);
                let reason = format!(
                    "the state of producer {id} differs from the log: the snapshot has {:?}, the log has {:?}",
                    kept.get(&id),
                    rebuilt.get(&id)
                );
                self.stock.flaws.push(Flaw { file, position: 0, reason, producer: Some(id) });
            }
        }
    }

    /// Checks that no snapshot or cleaner checkpoint lies beyond the log's end.
    fn judge_ends(&mut self) {
        let end = self.stock.end;
        self.compare_producers_before(end.plus(1));
        for offset in std::mem::take(&mut self.snapshots).into_keys() {
            let path = producer_snapshot::path(self.directory, offset);
            self.flaw(path, 0, format!("the snapshot is at offset {offset}, beyond the log end offset {end}"));
        }
        if let Some(compacted) = self.compacted.filter(|compacted| end < *compacted) {
            let reason = format!("the cleaner checkpoint is at offset {compacted}, beyond the log end offset {end}");
            self.flaw(self.path(crate::compaction::CHECKPOINT), 0, reason);
        }
    }
}
