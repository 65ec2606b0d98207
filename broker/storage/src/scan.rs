//! Loads segments during recovery: from their indexes below the recovery point, by scanning batches above it.

use host::{Disk, File};
use model::{BatchHeader, Bug, Epochs, Offset, Producers};

use crate::index::{Index, Place};
use crate::recovery::{Recovered, segment_path};
use crate::recovery_point::RecoveryPoint;
use crate::segment::Segment;
use crate::sync_marker::SyncMarker;
use crate::walk::{WHOLE_CHUNK, Walk, WalkError};
use crate::{LogConfig, Recovery, StorageError, index_file, producer_snapshot};

/// What recovery knows before it reads a segment.
pub(crate) struct Scan<'a, D: Disk> {
    pub(crate) disk: &'a D,
    pub(crate) directory: &'a str,
    pub(crate) config: &'a LogConfig,
    pub(crate) point: Option<RecoveryPoint>,
    /// How far the log was synced, by the recovery point or the sync marker. Below it there is no torn write.
    pub(crate) durable: Option<RecoveryPoint>,
    pub(crate) sync_marker: Option<SyncMarker>,
    pub(crate) start: Offset,
    /// At least one producer snapshot exists, at any offset.
    pub(crate) has_snapshots: bool,
}

/// The checkpointed leader epochs, and the recovery point up to which they are accurate.
pub(crate) struct Known {
    pub(crate) epochs: Epochs,
    pub(crate) point: RecoveryPoint,
}

/// Why the scan failed.
pub(crate) enum Damage {
    /// A batch has another epoch than the checkpoint says: one of them is wrong.
    Epochs,
    Final(StorageError),
}

impl Damage {
    pub(crate) fn into_error(self) -> StorageError {
        match self {
            Damage::Epochs => unreachable!("an epoch mismatch requires a leader epoch checkpoint"),
            Damage::Final(error) => error,
        }
    }
}

impl From<StorageError> for Damage {
    fn from(error: StorageError) -> Damage {
        Damage::Final(error)
    }
}

/// One segment's file, and what bounds it.
struct Bounds {
    file_length: u64,
    next_base: Option<Offset>,
    /// Bytes that are known to be synced.
    synced_bytes: u64,
    /// The epochs of its batches are known from the checkpoint.
    has_known_epochs: bool,
}

impl<D: Disk> Scan<'_, D> {
    /// Takes the segments that begin at `bases`, up to the first damage above the recovery point.
    pub(crate) fn run(&self, bases: &[Offset], known: Option<&Known>) -> Result<Recovered<D::File>, Damage> {
        let mut recovered = Recovered {
            start: self.start,
            segments: Vec::new(),
            epochs: Epochs::default(),
            producers: Producers::default(),
            snapshots: Vec::new(),
            point: self.point,
            sync_marker: None,
            withheld: Vec::new(),
            kept_epochs: None,
            producers_rebuilt_to: None,
            compacted: None,
            recovery: Recovery::default(),
        };
        for (index, &base) in bases.iter().enumerate() {
            let path = segment_path(self.directory, base);
            let file = self.disk.open(&path).map_err(|error| StorageError::of(&path, &error))?;
            let file_length = file.length().map_err(|error| StorageError::of(&path, &error))?;
            let next_base = bases.get(index + 1).copied();
            let synced_bytes = self.point.map_or(0, |point| point.synced_bytes(base));
            let is_below_point = synced_bytes == u64::MAX || next_base.is_none() && synced_bytes == file_length;
            let bounds =
                Bounds { file_length, next_base, synced_bytes, has_known_epochs: known.is_some() && is_below_point };
            if index == 0
                && let Some(known) = known
            {
                recovered.epochs = known.epochs.clone();
            }
            let mut segment = Segment::new(base, path, file, self.config);
            let is_indexed = match known {
                Some(known) if base <= known.point.segment => self.begin_from_index(&mut segment, &bounds)?,
                _ => false,
            };
            if !is_indexed {
                // The index may refer to batches that no longer exist.
                let removed = index_file::remove(self.disk, self.directory, base);
                removed.map_err(|error| StorageError::of(&segment.path, &error))?;
            }
            if known.is_some_and(|known| known.point.segment == base) && !bounds.has_known_epochs {
                recovered.epochs.truncate_to(segment.end);
            }
            let is_torn = next_base != Some(segment.end) && {
                if recovered.producers_rebuilt_to != Some(segment.end) {
                    let rebuilt = self.producers_at(segment.end, bases);
                    recovered.producers_rebuilt_to = rebuilt.as_ref().map(|_| segment.end);
                    recovered.producers = rebuilt.unwrap_or_default();
                }
                self.walk(&mut segment, &bounds, &mut recovered)?
            };
            segment.synced_length = segment.length.min(synced_bytes);
            if next_base.is_some() && !is_torn {
                segment.try_unload_index(self.disk, self.directory);
            }
            recovered.segments.push(segment);
            if is_torn {
                break;
            }
        }
        Ok(recovered)
    }

    /// Initializes a segment from the index entries of its durable part, where the scan resumes. False if it has none.
    fn begin_from_index(&self, segment: &mut Segment<D::File>, bounds: &Bounds) -> Result<bool, StorageError> {
        let safe_bytes = bounds.file_length.min(bounds.synced_bytes);
        let is_within = |place: &Place| {
            place.position <= safe_bytes && bounds.next_base.is_none_or(|next_base| place.offset <= next_base)
        };
        let Segment { base, file, .. } = segment;
        let opened = Index::open(self.disk, self.directory, *base, file, self.config, is_within);
        let Some(index) = opened else { return Ok(false) };
        segment.begin_with(index);
        if bounds.synced_bytes != u64::MAX {
            model::reached!("a start walked on from what an index of the last segment told");
            segment.first_time = match segment.read_first_time(bounds.file_length) {
                // It only says when to roll. A reader of that batch reports the damage, and the rest is served.
                Err(StorageError::Corrupt { .. }) => None,
                time => time?,
            };
        }
        Ok(true)
    }

    /// The producer state at `offset`, if it is available without reading batches.
    fn producers_at(&self, offset: Offset, bases: &[Offset]) -> Option<Producers> {
        if !self.has_snapshots && bases.first() == Some(&offset) {
            return Some(Producers::default());
        }
        producer_snapshot::read(self.disk, &producer_snapshot::path(self.directory, offset))
    }

    /// Checks the batch's leader epoch against the checkpoint.
    fn compare(&self, epochs: &Epochs, header: &BatchHeader) -> Result<(), Damage> {
        let known = epochs.epoch_at(header.base_offset.max(self.start));
        if known == Some(header.leader_epoch) || self.config.planted.has(Bug::StaleEpochCheckpoint) {
            Ok(())
        } else {
            Err(Damage::Epochs)
        }
    }

    /// Scans the rest of a segment and returns true if its tail is torn. Verifies even durable batches, so that
    /// corruption does not persist in the index.
    ///
    /// Rewrites bytes that may not be durable: after a failed sync the page cache marks them clean although the device
    /// has lost them, so no later sync would write them.
    fn walk(
        &self,
        segment: &mut Segment<D::File>,
        bounds: &Bounds,
        recovered: &mut Recovered<D::File>,
    ) -> Result<bool, Damage> {
        let Bounds { file_length, next_base, synced_bytes, has_known_epochs } = *bounds;
        let verify = !self.config.planted.has(Bug::RecoveryTrustsTornTail);
        let mut expected = segment.end;
        let file = segment.file.clone();
        let mut walk = Walk::new(&file, segment.length, file_length, WHOLE_CHUNK);
        recovered.recovery.walked_segments += 1;
        let damage = loop {
            if next_base == Some(expected) {
                return Ok(false);
            }
            let position = walk.position();
            let header = match walk.peek() {
                Ok(Some(header)) => header,
                Ok(None) if next_base.is_some() => break format!("the file ends before offset {expected}"),
                Ok(None) => return Ok(false),
                Err(WalkError::Damage(error)) => break error.to_string(),
                Err(error) => return Err(segment.refused(position, error).into()),
            };
            if header.base_offset != expected {
                break format!("the batch has offset {}, expected {expected}", header.base_offset);
            }
            if next_base.is_some_and(|next| next < header.end_offset()) {
                break format!("the batch ends at offset {} and overlaps the next segment", header.end_offset());
            }
            if has_known_epochs {
                self.compare(&recovered.epochs, &header)?;
            } else if self.sync_marker.is_some_and(|marker| marker.contradicts(segment.base, &header)) {
                break format!("the batch at offset {expected} was synced with another leader epoch");
            }
            let batch = walk.batch(&header).map_err(|error| segment.refused(position, error))?;
            if !has_known_epochs && recovered.epochs.last().is_some_and(|last| header.leader_epoch < last) {
                let reason = format!("the batch at offset {expected} has a lower leader epoch than the previous batch");
                // No torn write does this to a whole batch. A cut would keep the previous epoch, which may be wrong.
                if BatchHeader::verify(batch).is_ok() {
                    return Err(StorageError::Corrupt { file: segment.path.clone(), position, reason }.into());
                }
                break reason;
            }
            if verify {
                if let Err(error) = BatchHeader::verify(batch) {
                    break error.to_string();
                }
                recovered.recovery.verified_bytes += header.size as u64;
            }
            if synced_bytes < position + header.size as u64 {
                segment.file.write_at(position, batch).map_err(|error| StorageError::of(&segment.path, &error))?;
            }
            if let Some(producers_rebuilt_to) = &mut recovered.producers_rebuilt_to {
                recovered.producers.note_batch(&header, batch);
                *producers_rebuilt_to = header.end_offset();
            }
            if !has_known_epochs {
                recovered.epochs.assign(header.leader_epoch, header.base_offset);
            }
            segment.note(&header);
            walk.step(&header);
            expected = header.end_offset();
        };
        if self.durable.is_some_and(|durable| walk.position() < durable.synced_bytes(segment.base)) {
            let (file, position) = (segment.path.clone(), walk.position());
            return Err(StorageError::Corrupt { file, position, reason: damage }.into());
        }
        model::reached!("a torn tail was cut");
        tracing::warn!(
            file = segment.path,
            position = walk.position(),
            damage,
            "truncating an incomplete write at the end of the log"
        );
        Ok(true)
    }
}
