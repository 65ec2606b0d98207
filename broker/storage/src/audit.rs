//! Checks a log's indexes and leader epochs against its batches.

use std::iter::Peekable;
use std::vec::IntoIter;

use host::Disk;
use model::{BatchHeader, Epochs, Offset, Timestamp};

use crate::index::Place;
use crate::segment::Segment;
use crate::walk::{WHOLE_CHUNK, Walk};
use crate::{Log, StorageError};

/// The index entries of a segment that have not been matched with a batch yet.
pub(crate) struct Waiting {
    places: Peekable<IntoIter<Place>>,
    /// The largest timestamp seen so far.
    latest: Timestamp,
}

impl Waiting {
    pub(crate) fn new(places: Vec<Place>) -> Waiting {
        Waiting { places: places.into_iter().peekable(), latest: Timestamp(i64::MIN) }
    }

    /// Takes the next batch of the segment.
    pub(crate) fn note(&mut self, header: &BatchHeader, position: u64) {
        self.places.next_if_eq(&Place { offset: header.base_offset, position, latest: self.latest });
        self.latest = self.latest.max(header.max_timestamp);
    }

    /// Ends the segment here and returns the first entry that matched no batch.
    pub(crate) fn left_over(&mut self, end: Offset, position: u64) -> Option<Place> {
        self.places.next_if_eq(&Place { offset: end, position, latest: self.latest });
        self.places.next()
    }
}

impl<D: Disk> Log<D> {
    /// True if every batch is intact and matches the indexes and leader epochs. Scans the whole log; for trials only.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn indexes_equal_a_scan(&self) -> Result<bool, StorageError> {
        self.failure.check()?;
        let mut epochs = Epochs::default();
        for segment in &self.segments {
            if !index_equals_a_scan(segment, &mut epochs)? {
                return Ok(false);
            }
        }
        epochs.start_at(self.start);
        epochs.truncate_to(self.end());
        Ok(epochs == self.epochs)
    }
}

fn index_equals_a_scan<F: host::File>(segment: &Segment<F>, epochs: &mut Epochs) -> Result<bool, StorageError> {
    let mut waiting = Waiting::new(segment.index.places());
    let mut walk = Walk::new(&segment.file, 0, segment.length, WHOLE_CHUNK);
    while let Some(header) = walk.peek().map_err(|error| segment.refused(walk.position(), error))? {
        let position = walk.position();
        let batch = walk.batch(&header).map_err(|error| segment.refused(position, error))?;
        if BatchHeader::verify(batch).is_err() {
            return Ok(false);
        }
        waiting.note(&header, position);
        epochs.assign(header.leader_epoch, header.base_offset);
        walk.step(&header);
    }
    let left_over = waiting.left_over(segment.end, segment.length);
    Ok(left_over.is_none() && waiting.latest == segment.index.latest())
}
