//! Verifies the batches of an open log, to find its holes.

use std::ops::Range;

use host::File;
use model::{BatchHeader, Epochs, Offset};

use crate::walk::{WHOLE_CHUNK, Walk};

/// Verifies a part of one segment, without the lock of its log.
pub struct Scan<F> {
    pub(super) file: F,
    pub(super) bytes: Range<u64>,
    /// The offset at the start of `bytes`.
    pub(super) next: Offset,
    pub(super) segment_end: Offset,
    pub(super) log_start: Offset,
    pub(super) epochs: Epochs,
}

/// How far a [`Scan`] has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scanned {
    /// The first offset that is not verified.
    pub next: Offset,
    pub bytes: u64,
    /// The position of the batch at `next`, if that seems damaged. A truncation during the scan can look the same.
    pub(super) suspect: Option<u64>,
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
