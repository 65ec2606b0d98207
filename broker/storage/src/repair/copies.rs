//! The [holes](crate::holes) of a log that is not open, and its intact batches as copies for other replicas.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use host::Disk;
use model::{EpochStart, Epochs, LeaderEpoch, Offset};

use super::{BadSectors, Span, Survey};
use crate::holes::{Hole, KnownEpochs, Wanted};
use crate::recovery::segment_path;
use crate::{StorageError, checkpoint, compaction, log_start, withheld};

impl<D: Disk> Survey<D> {
    /// The damaged batches of the log in `directory`. Reads all of it.
    ///
    /// # Errors
    /// Disk errors.
    pub fn holes(disk: &D, directory: &str) -> Result<Vec<Hole>, StorageError> {
        let mut survey = Survey::unread(disk, directory, BadSectors::Skip)?;
        survey.read_all(Offset::ZERO)?;
        let path = format!("{directory}/{}", compaction::CHECKPOINT);
        let compacted =
            match checkpoint::read_file(disk, &path).map_err(|error| StorageError::of_read(&path, &error))? {
                Some(bytes) => log_start::from_text(&String::from_utf8_lossy(&bytes)).unwrap_or(Offset(i64::MAX)),
                None => Offset::ZERO,
            };
        let lost = survey.spans.iter().enumerate().filter(|(_, span)| span.is_lost() && !span.offsets.is_empty());
        let holes = lost.map(|(index, span)| {
            let (before, after) = (survey.spans[..index].last(), survey.spans.get(index + 1));
            let epochs = survey.known_epochs(span, before, after);
            let mut hole =
                Hole::new(segment_path(directory, span.segment), span.bytes.clone(), span.offsets.clone(), epochs);
            hole.is_at_log_end = survey.spans[index..].iter().all(Span::is_lost);
            let is_last = after.is_none_or(|after| after.segment != span.segment);
            if is_last && compacted <= span.offsets.start {
                hole.at_end_of_uncompacted_file(span.segment)
            } else {
                hole
            }
        });
        Ok(holes.collect())
    }

    fn known_epochs(&self, lost: &Span, before: Option<&Span>, after: Option<&Span>) -> KnownEpochs {
        let (start, end) = (lost.offsets.start, lost.offsets.end);
        if let Some(epochs) = self.extent.epochs.as_ref().filter(|_| self.is_checkpointed(lost.segment)) {
            return KnownEpochs::all(epochs, self.extent.start..end);
        }
        let intact = |span: Option<&Span>| span.filter(|span| !span.is_lost()).map(|span| span.epoch);
        let marker = self.extent.marker.filter(|marker| marker.end == end && marker.epoch != LeaderEpoch::NONE);
        let checkpointed = self.extent.epochs.as_ref().filter(|_| {
            self.extent.marker.is_none() && self.extent.durable_offset.is_some_and(|durable| end <= durable)
        });
        let of_last = marker.map(|marker| marker.epoch).or_else(|| checkpointed?.epoch_at(end.plus(-1)));
        let (epoch, certain) = match (of_last, intact(after)) {
            (Some(epoch), _) => (epoch, end.plus(-1)..end),
            (None, Some(epoch)) => (epoch, end..end.plus(1)),
            (None, None) => (LeaderEpoch(0), end..end),
        };
        let certain = if intact(before) == Some(epoch) && !certain.is_empty() { start..end } else { certain };
        let epochs = Epochs::from_entries([EpochStart { epoch, start }]);
        KnownEpochs { epochs, certain, bounds: intact(before).unwrap_or(LeaderEpoch(0))..=epoch }
    }
}

/// As [`Log::read_copy`](crate::Log::read_copy), from segments that may be damaged anywhere. If the first wanted batch
/// is damaged, the copy begins with the next intact one. Reads a whole segment.
///
/// # Errors
/// Disk errors.
pub fn read_copy<D: Disk>(disk: &D, directory: &str, wanted: Wanted, bytes_max: usize) -> Result<Bytes, StorageError> {
    let mut survey = Survey::unread(disk, directory, BadSectors::Skip)?;
    let names = crate::files::list(disk, directory).map_err(|error| StorageError::of_read(directory, &error))?;
    let withheld = names.iter().filter_map(|name| withheld::offsets_of(name)).filter(|lost| wanted.from < lost.end);
    let below = withheld.map(|lost| lost.start).fold(wanted.below, Offset::min);
    let Some(&segment) = survey.extent.bases.iter().rfind(|base| **base <= wanted.from) else {
        return Ok(Bytes::new());
    };
    let (mut reader, mut copy, mut next) = (survey.reader(segment)?, BytesMut::new(), wanted.from);
    for span in survey.intact_spans(segment)?.iter().filter(|span| wanted.from < span.offsets.end) {
        if copy.is_empty() {
            next = next.max(span.offsets.start);
        }
        let mut position = span.bytes.start;
        while let Some(header) = reader.header(position)?.filter(|_| position < span.bytes.end) {
            if next < header.base_offset || below <= next || !copy.is_empty() && bytes_max < copy.len() + header.size {
                return Ok(copy.freeze());
            } else if header.base_offset == next {
                copy.extend_from_slice(reader.bytes(position, header.size)?);
                next = next.plus(i64::from(header.last_offset_delta) + 1);
            }
            position += header.size as u64;
        }
    }
    Ok(copy.freeze())
}

/// True if the log in `directory` has an intact batch with records at any of these offsets, and has not deleted it.
///
/// # Errors
/// Disk errors.
pub fn has_records<D: Disk>(disk: &D, directory: &str, offsets: Range<Offset>) -> Result<bool, StorageError> {
    let mut survey = Survey::unread(disk, directory, BadSectors::Skip)?;
    let (bases, from) = (survey.extent.bases.clone(), offsets.start.max(survey.extent.start));
    let overlaps = |other: Range<Offset>| other.start.max(from) < other.end.min(offsets.end);
    for (index, &segment) in bases.iter().enumerate() {
        if !overlaps(segment..bases.get(index + 1).copied().unwrap_or(Offset(i64::MAX))) {
            continue;
        }
        let mut reader = survey.reader(segment)?;
        for span in survey.intact_spans(segment)?.iter().filter(|span| overlaps(span.offsets.clone())) {
            let mut position = span.bytes.start;
            while let Some(header) = reader.header(position)?.filter(|_| position < span.bytes.end) {
                if !header.is_emptied() && overlaps(header.base_offset..header.end_offset()) {
                    return Ok(true);
                }
                position += header.size as u64;
            }
        }
    }
    Ok(false)
}

/// From the start of the log in `directory` to the end of its last intact batch. Reads its last segment.
///
/// # Errors
/// Disk errors.
pub fn offsets_of<D: Disk>(disk: &D, directory: &str) -> Result<Range<Offset>, StorageError> {
    let mut survey = Survey::unread(disk, directory, BadSectors::Skip)?;
    let (start, last) = (survey.extent.start, survey.extent.bases.last().copied().unwrap_or_default());
    Ok(start..survey.intact_spans(last)?.last().map_or(last, |span| span.offsets.end))
}
