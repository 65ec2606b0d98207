//! Offsets that a [repair](crate::repair) filled with placeholders although another replica may have their records:
//! one empty file `<start>-<end>.lost` for each range. Consumers must not pass over them before the log is reset.

use std::ops::Range;

use host::Disk;
use model::Offset;

use crate::recovery::numbered;
use crate::{Log, StorageError};

pub(crate) fn path(directory: &str, offsets: &Range<Offset>) -> String {
    numbered(directory, offsets.start, &format!("-{}.lost", offsets.end))
}

pub(crate) fn offsets_of(name: &str) -> Option<Range<Offset>> {
    let (start, end) = name.strip_suffix(".lost")?.split_once('-').filter(|(start, _)| start.len() == 20)?;
    Some(Offset(start.parse().ok()?)..Offset(end.parse().ok()?))
}

impl<D: Disk> Log<D> {
    /// The error for the first withheld offsets, if there are any.
    pub fn withheld(&self) -> Option<StorageError> {
        self.withheld.first().map(|offsets| self.withheld_error(offsets))
    }

    /// Lowers `below` to the first withheld offset after `from`.
    ///
    /// # Errors
    /// `Corrupt` if `from` is withheld.
    pub fn readable_below(&self, from: Offset, below: Offset) -> Result<Offset, StorageError> {
        match self.withheld.iter().find(|offsets| from < offsets.end) {
            Some(offsets) if offsets.start <= from => Err(self.withheld_error(offsets)),
            Some(offsets) => Ok(below.min(offsets.start)),
            None => Ok(below),
        }
    }

    /// As [`Log::readable_below`], but also fails if only empty batches lie before the withheld offsets. A consumer's
    /// response may consist of those only at the end of the log.
    pub(crate) fn consumable_below(&self, from: Offset, below: Offset) -> Result<Offset, StorageError> {
        let readable = self.readable_below(from, below)?;
        let is_cut_short = readable < below && self.segment_to_read(from, readable)?.is_some();
        if is_cut_short && self.first_with_records(from, readable)?.is_none() {
            return self.readable_below(readable, below);
        }
        Ok(readable)
    }

    fn withheld_error(&self, Range { start, end }: &Range<Offset>) -> StorageError {
        let reason = format!("offsets {start}..{end} are lost on this replica");
        StorageError::Corrupt { file: self.segments[self.segment_of(*start)].path.clone(), position: 0, reason }
    }
}
