//! Repairs damaged batches in place, with copies from other replicas.
//!
//! Two logs that have a batch of the same leader epoch at an offset agree up to there. So a [`Hole`] accepts a copy up
//! to the last batch whose epoch this log knows. The copy must also be exactly as long as the damaged bytes, because
//! replicas compact at different times. The file thus gets its original bytes back, and its index stays valid. Only a
//! file that may have lost its end takes a longer copy, and recovery then rebuilds its index.
//!
//! If no replica has some batch of a hole, the runs of batches around it are still written, and smaller holes remain.

mod scan;

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use host::{Disk, File};
use model::{BatchHeader, Epochs, LeaderEpoch, Offset, batches};

pub use self::scan::{Scan, Scanned};
use crate::{Log, StorageError, index_file};

/// Adjacent damaged batches of one segment, and the copies of them that were accepted so far.
pub struct Hole {
    path: String,
    /// That of the segment, if its log is open.
    identity: Option<Arc<()>>,
    bytes: Range<u64>,
    offsets: Range<Offset>,
    epochs: KnownEpochs,
    /// The base offset of the segment, if its file may have lost its end and compaction has not reached these offsets.
    growing_segment: Option<Offset>,
    /// The log is not open, and has no intact batch after it. It may have been longer than any of its files shows.
    pub(crate) is_at_log_end: bool,
    /// The batches of the current run.
    copy: Vec<u8>,
    /// The offsets at which `copy` begins and ends.
    first: Offset,
    next: Offset,
    /// The runs that have ended at a batch without a copy.
    runs: Vec<Run>,
}

/// Consecutive batches that cover a part of a hole.
struct Run {
    offsets: Range<Offset>,
    batches: Vec<u8>,
    /// Where in the file they belong. [`Hole::place`] finds that.
    position: Option<u64>,
}

/// The least space that is left for the batches between two runs.
const GAP_BYTES: usize = model::BATCH_HEADER_LENGTH;

/// False for what compaction or a repair has left of a batch, which has another size on another replica.
fn have_all_records(copy: &[u8]) -> bool {
    let is_whole = |header: &BatchHeader| i64::from(header.record_count) == i64::from(header.last_offset_delta) + 1;
    batches(copy).all(|one| one.is_ok_and(|(header, _)| is_whole(&header)))
}

/// A delete horizon changes the size of a data batch too, because the timestamps of its records are relative to it.
fn have_original_size(copy: &[u8]) -> bool {
    let has_horizon = |header: &BatchHeader| header.has_delete_horizon() && !header.is_control();
    have_all_records(copy) && !batches(copy).flatten().any(|(header, _)| has_horizon(&header))
}

/// What a log knows about the leader epochs of a hole.
pub(crate) struct KnownEpochs {
    pub(crate) epochs: Epochs,
    /// The offsets for which `epochs` is certain. They may include the intact batch after the hole.
    pub(crate) certain: Range<Offset>,
    /// The epochs of the intact batches on both sides.
    pub(crate) bounds: RangeInclusive<LeaderEpoch>,
}

impl KnownEpochs {
    pub(crate) fn all(epochs: &Epochs, certain: Range<Offset>) -> KnownEpochs {
        KnownEpochs { epochs: epochs.clone(), certain, bounds: LeaderEpoch(0)..=LeaderEpoch(i32::MAX) }
    }

    fn at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.epoch_at(offset).filter(|_| self.certain.contains(&offset))
    }
}

/// The batches to request for a hole: those from `from` on that begin below `below`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Wanted {
    pub from: Offset,
    pub below: Offset,
    /// The leader epoch of the first one, or [`LeaderEpoch::NONE`] if that is unknown.
    pub epoch: LeaderEpoch,
}

impl Wanted {
    pub fn new(from: Offset, below: Offset, epoch: LeaderEpoch) -> Wanted {
        Wanted { from, below, epoch }
    }

    /// True if `batches` begin with the wanted batch.
    pub fn is_first_of(&self, batches: &[u8]) -> bool {
        BatchHeader::parse(batches).is_ok_and(|first| {
            first.base_offset == self.from && [LeaderEpoch::NONE, first.leader_epoch].contains(&self.epoch)
        })
    }
}

impl Hole {
    pub(crate) fn new(path: String, bytes: Range<u64>, offsets: Range<Offset>, epochs: KnownEpochs) -> Hole {
        let (first, next, copy, runs) = (offsets.start, offsets.start, Vec::new(), Vec::new());
        Hole {
            path,
            identity: None,
            bytes,
            offsets,
            epochs,
            growing_segment: None,
            is_at_log_end: false,
            copy,
            first,
            next,
            runs,
        }
    }

    pub(crate) fn at_end_of_uncompacted_file(self, segment: Offset) -> Hole {
        Hole { growing_segment: Some(segment), ..self }
    }

    pub fn offsets(&self) -> Range<Offset> {
        self.offsets.clone()
    }

    /// The memory that its copy takes, or will take at least.
    pub fn bytes(&self) -> u64 {
        let copied = self.copy.len() + self.runs.iter().map(|run| run.batches.len()).sum::<usize>();
        (self.bytes.end - self.bytes.start).max(copied as u64)
    }

    /// True if the log may still lack records after it is filled.
    pub fn is_at_log_end(&self) -> bool {
        self.is_at_log_end
    }

    pub fn is_complete(&self) -> bool {
        (self.first..self.next) == self.offsets
    }

    /// The offsets for which it has a copy to write.
    pub fn filled(&self) -> Vec<Range<Offset>> {
        let placed = self.runs.iter().filter(|run| run.position.is_some()).map(|run| run.offsets.clone());
        self.is_complete().then(|| self.offsets()).into_iter().chain(placed).collect()
    }

    /// No replica has the wanted batch, nor any other before `offset`.
    pub fn skip_to(&mut self, offset: Offset) {
        let (offsets, batches) = (self.first..self.next, std::mem::take(&mut self.copy));
        if !offsets.is_empty() && have_original_size(&batches) {
            self.runs.push(Run { offsets, batches, position: None });
        }
        self.first = offset.max(self.next.plus(1)).min(self.offsets.end);
        self.next = self.first;
    }

    /// Finds the places of an incomplete copy. A run at either end of the hole has only one. Another belongs where the
    /// damaged bytes still have one of its headers. Without one, any place will do for a later repair.
    pub fn place(&mut self, disk: &impl Disk) {
        if self.is_complete() {
            return;
        }
        self.skip_to(self.offsets.end);
        let gap_after = |run: &Run| if run.offsets.end < self.offsets.end { GAP_BYTES } else { 0 };
        let Some(first) = self.runs.first() else { return };
        let mut lowest = if self.offsets.start < first.offsets.start { GAP_BYTES } else { 0 };
        let mut needed: usize = self.runs.iter().map(|run| run.batches.len() + gap_after(run)).sum();
        let space = (self.bytes.end - self.bytes.start) as usize;
        if space < lowest + needed && self.growing_segment.is_none() {
            return;
        }
        let mut damaged = vec![0; space.max(lowest + needed)];
        let _unread_bytes_stay_zero =
            disk.open(&self.path).and_then(|file| file.read_at(self.bytes.start, &mut damaged));
        for run in &mut self.runs {
            let (highest, gap) = (damaged.len() - needed, gap_after(run));
            let has_header_at = |at: usize| {
                let mut starts = batches(&run.batches)
                    .flatten()
                    .take(4)
                    .scan(at, |next, (_, batch)| Some((std::mem::replace(next, *next + batch.len()), &batch[..12])));
                starts.any(|(at, offset_and_length)| damaged[at..].starts_with(offset_and_length))
            };
            let at = match gap {
                _ if run.offsets.start == self.offsets.start => 0,
                0 => highest,
                _ => (lowest..=highest).find(|at| has_header_at(*at)).unwrap_or(lowest.midpoint(highest)),
            };
            let is_new = !damaged[at..].starts_with(&run.batches);
            run.position = is_new.then_some(self.bytes.start + at as u64);
            (lowest, needed) = (at + run.batches.len() + gap, needed - run.batches.len() - gap);
        }
    }

    /// None once it has a copy of every batch that it has not skipped.
    pub fn wanted(&self) -> Option<Wanted> {
        let (below, epoch) = (self.offsets.end.max(self.epochs.certain.end), self.epochs.at(self.next));
        (self.next < self.offsets.end).then(|| Wanted::new(self.next, below, epoch.unwrap_or(LeaderEpoch::NONE)))
    }

    /// Takes what it can of consecutive batches of one other log. False if that is nothing.
    pub fn offer(&mut self, offered: &[u8]) -> bool {
        let (before, mut next, mut length, mut confirmed) = (self.next, self.next, 0, 0);
        for (header, batch) in batches(offered).map_while(Result::ok) {
            if header.base_offset != next || BatchHeader::verify(batch).is_err() {
                break;
            }
            let is_inside = next < self.offsets.end;
            let known = self.epochs.at(if is_inside { header.last_offset() } else { next });
            if !known.map_or(self.epochs.bounds.contains(&header.leader_epoch), |known| known == header.leader_epoch) {
                break;
            }
            if is_inside {
                (next, length) = (header.end_offset(), length + batch.len());
            }
            if known.is_some() && next <= self.offsets.end {
                (self.next, confirmed) = (next, length);
            }
            if !is_inside {
                break;
            }
        }
        self.copy.extend_from_slice(&offered[..confirmed]);
        if !self.may_fit() {
            model::reached!("the copy of damaged batches was compacted differently");
            (self.copy, self.next) = (Vec::new(), self.first);
        }
        before < self.next
    }

    fn may_fit(&self) -> bool {
        let (length, space) = (self.copy.len() as u64, self.bytes.end - self.bytes.start);
        match length.cmp(&space) {
            _ if self.offsets.start < self.first => true,
            std::cmp::Ordering::Less => self.next < self.offsets.end,
            std::cmp::Ordering::Equal if self.next == self.offsets.end => true,
            _ => self.growing_segment.is_some() && have_all_records(&self.copy),
        }
    }

    /// Writes the copy into a log that is not open, and has not changed since it was surveyed.
    ///
    /// # Errors
    /// Disk errors.
    pub async fn fill_closed<D: Disk>(&self, disk: &D) -> Result<(), StorageError> {
        let failed = |error| StorageError::of(&self.path, &error);
        let directory = self.path.rsplit_once('/').map_or("", |(directory, _)| directory);
        let is_longer = self.is_complete() && self.bytes.end - self.bytes.start < self.copy.len() as u64;
        if let Some(segment) = self.growing_segment.filter(|_| is_longer) {
            // One of the two replicas may have a compacted form of these batches. Recovery would then cut the copy at
            // the position where the index says that the original ends.
            index_file::remove(disk, directory, segment).map_err(failed)?;
            disk.sync_directory(directory).await.map_err(failed)?;
        }
        let file = match disk.open(&self.path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => disk.create(&self.path),
            opened => opened,
        };
        let file = file.map_err(failed)?;
        self.write(&file)?;
        file.sync().await.map_err(failed)?;
        disk.sync_directory(directory).await.map_err(failed)
    }

    /// A failed write leaves the bytes damaged, and no others in doubt.
    fn write(&self, file: &impl File) -> Result<(), StorageError> {
        let placed = self.runs.iter().filter_map(|run| Some((run.position?, &run.batches)));
        let mut writes = self.is_complete().then_some((self.bytes.start, &self.copy)).into_iter().chain(placed);
        writes.try_for_each(|(position, bytes)| file.write_at(position, bytes)).map_err(|error| {
            StorageError::Unreadable {
                file: self.path.clone(),
                position: self.bytes.start,
                reason: format!("cannot rewrite it: {error}"),
            }
        })
    }
}

/// The sync that makes a filled hole durable.
#[must_use = "a power loss may bring the damage back until this is run"]
pub struct PendingFill<F> {
    file: F,
    path: String,
    failure: crate::error::Failure,
}

impl<F: File> PendingFill<F> {
    /// # Errors
    /// `Failed`, which is final.
    pub async fn run(self) -> Result<(), StorageError> {
        self.file.sync().await.map_err(|error| self.failure.note(&self.path, &error))
    }
}

impl<D: Disk> Log<D> {
    /// A scan from the batch that holds `from`, or from shortly before it. None at the end of the log.
    pub fn begin_scan(&self, from: Offset) -> Option<Scan<D::File>> {
        let from = from.max(self.start);
        let segment = self.segment_to_read(from, self.end()).ok()??;
        let (position, next) = match segment.locate(from) {
            Ok(Some((position, header))) => (position, header.base_offset),
            _ => segment.index.before(from).map_or((0, segment.base), |place| (place.position, place.offset)),
        };
        let (file, bytes, epochs) = (segment.file.clone(), position..segment.length, self.epochs.clone());
        Some(Scan { file, bytes, next, segment_end: segment.end, log_start: self.start, epochs })
    }

    /// The damage at which a scan has stopped, and the error of a read there. None if that read succeeds.
    pub fn hole_at(&self, Scanned { next, suspect, .. }: Scanned) -> Option<(Hole, StorageError)> {
        let (position, from) = (suspect?, next.max(self.start));
        let segment = self.segment_to_read(from, self.end()).ok()??;
        let error = self.read_and_check(segment, from, self.end(), 1).err().filter(StorageError::is_damage)?;
        let after = self.search(segment, position, next).map(|(at, (header, _))| (at, header.base_offset));
        let (end_position, end) = after.unwrap_or((segment.length.max(position), segment.end));
        let epochs = KnownEpochs::all(&self.epochs, self.start..end);
        let hole = Hole::new(segment.path.clone(), position..end_position, next..end, epochs);
        Some((Hole { identity: Some(segment.identity.clone()), ..hole }, error))
    }

    /// An offset shortly before the damage that `error` reports.
    pub fn offset_near(&self, error: &StorageError) -> Option<Offset> {
        let (StorageError::Corrupt { file, position, .. } | StorageError::Unreadable { file, position, .. }) = error
        else {
            return None;
        };
        let segment = self.segments.iter().find(|segment| segment.path == *file)?;
        Some(segment.index.before_position(*position).map_or(segment.base, |place| place.offset).max(self.start))
    }

    /// Writes the copy. None if the damaged bytes are no longer part of the log.
    ///
    /// # Errors
    /// `Unreadable` if the write fails; the log's earlier failure.
    pub fn fill(&mut self, hole: &Hole) -> Result<Option<PendingFill<D::File>>, StorageError> {
        self.may_change()?;
        let segment = &self.segments[self.segment_of(hole.offsets.start)];
        let is_same = hole.identity.as_ref().is_some_and(|identity| Arc::ptr_eq(identity, &segment.identity));
        if !is_same || segment.length < hole.bytes.end {
            return Ok(None);
        }
        hole.write(&segment.file)?;
        let pending =
            PendingFill { file: segment.file.clone(), path: segment.path.clone(), failure: self.failure.clone() };
        // A move between log directories must not go on with a copy of the damaged bytes.
        let index = self.segment_of(hole.offsets.start);
        self.segments[index].identity = Arc::default();
        Ok(Some(pending))
    }

    /// The wanted batches for a hole of another replica, whether or not they are committed.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn read_copy(&self, wanted: Wanted, bytes_max: usize) -> Result<bytes::Bytes, StorageError> {
        let from = wanted.from.max(self.start);
        self.read(from, self.readable_below(from, wanted.below)?, bytes_max)
    }
}
