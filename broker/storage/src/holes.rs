//! Repairs damaged batches in place, with copies from other replicas.
//!
//! Two logs that have a batch of the same leader epoch at an offset agree up to there. So a [`Hole`] accepts a copy up
//! to the last batch whose epoch this log knows. The copy must also be exactly as long as the damaged bytes, because
//! replicas compact at different times. The file thus gets its original bytes back, and its index stays valid.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use host::{Disk, File};
use model::{BatchHeader, Epochs, LeaderEpoch, Offset, batches};

use crate::walk::{WHOLE_CHUNK, Walk};
use crate::{Log, StorageError};

/// Adjacent damaged batches of one segment, and the copies of them that were accepted so far.
pub struct Hole {
    path: String,
    /// That of the segment, if its log is open.
    identity: Option<Arc<()>>,
    bytes: Range<u64>,
    offsets: Range<Offset>,
    epochs: KnownEpochs,
    /// The file may have lost its end, and compaction has not reached these offsets.
    may_be_longer: bool,
    copy: Vec<u8>,
    /// The end offset of `copy`.
    next: Offset,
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
        let next = offsets.start;
        Hole { path, identity: None, bytes, offsets, epochs, may_be_longer: false, copy: Vec::new(), next }
    }

    pub(crate) fn at_end_of_uncompacted_file(self) -> Hole {
        Hole { may_be_longer: true, ..self }
    }

    pub fn offsets(&self) -> Range<Offset> {
        self.offsets.clone()
    }

    /// The memory that its copy takes, or will take at least.
    pub fn bytes(&self) -> u64 {
        (self.bytes.end - self.bytes.start).max(self.copy.len() as u64)
    }

    /// None once it has a complete copy.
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
            (self.copy, self.next) = (Vec::new(), self.offsets.start);
        }
        before < self.next
    }

    fn may_fit(&self) -> bool {
        let (length, space) = (self.copy.len() as u64, self.bytes.end - self.bytes.start);
        let has_all_records =
            |header: &BatchHeader| i64::from(header.record_count) == header.last_offset_delta as i64 + 1;
        match length.cmp(&space) {
            std::cmp::Ordering::Less => self.next < self.offsets.end,
            std::cmp::Ordering::Equal if self.next == self.offsets.end => true,
            _ => self.may_be_longer && batches(&self.copy).all(|one| one.is_ok_and(|(one, _)| has_all_records(&one))),
        }
    }

    /// Writes the complete copy into a log that is not open, and has not changed since it was surveyed.
    ///
    /// # Errors
    /// Disk errors.
    pub async fn fill_closed<D: Disk>(&self, disk: &D) -> Result<(), StorageError> {
        let failed = |error| StorageError::of(&self.path, &error);
        let file = match disk.open(&self.path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => disk.create(&self.path),
            opened => opened,
        };
        let file = file.map_err(failed)?;
        self.write(&file)?;
        file.sync().await.map_err(failed)?;
        disk.sync_directory(self.path.rsplit_once('/').map_or("", |(directory, _)| directory)).await.map_err(failed)
    }

    /// A failed write leaves the bytes damaged, and no others in doubt.
    fn write(&self, file: &impl File) -> Result<(), StorageError> {
        assert!(self.wanted().is_none(), "only a complete copy may be written");
        file.write_at(self.bytes.start, &self.copy).map_err(|error| StorageError::Unreadable {
            file: self.path.clone(),
            position: self.bytes.start,
            reason: format!("cannot rewrite it: {error}"),
        })
    }
}

/// Verifies a part of one segment, without the lock of its log.
pub struct Scan<F> {
    file: F,
    bytes: Range<u64>,
    /// The offset at the start of `bytes`.
    next: Offset,
    segment_end: Offset,
    log_start: Offset,
    epochs: Epochs,
}

/// How far a [`Scan`] has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scanned {
    /// The first offset that is not verified.
    pub next: Offset,
    pub bytes: u64,
    /// The position of the batch at `next`, if that seems damaged. A truncation during the scan can look the same.
    suspect: Option<u64>,
}

impl<F: File> Scan<F> {
    /// Reads about `bytes_max` bytes, and at least up to the batch that holds `from`.
    pub fn run(mut self, from: Offset, bytes_max: u64) -> Scanned {
        let mut walk = Walk::new(&self.file, self.bytes.start, self.bytes.end, WHOLE_CHUNK);
        loop {
            let bytes = walk.position() - self.bytes.start;
            if self.segment_end <= self.next || from < self.next && bytes_max <= bytes {
                return Scanned { next: self.next, bytes, suspect: None };
            }
            let epoch = self.epochs.epoch_at(self.next.max(self.log_start));
            let fits = |header: &BatchHeader| {
                let is_deleted = || header.end_offset() <= self.log_start;
                header.base_offset == self.next && (Some(header.leader_epoch) == epoch || is_deleted())
            };
            let Some(header) = walk.verified().ok().flatten().filter(fits) else {
                return Scanned { next: self.next, bytes, suspect: Some(walk.position()) };
            };
            self.next = header.end_offset();
            walk.step(&header);
        }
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

    /// Writes the complete copy. None if the damaged bytes are no longer part of the log.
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
