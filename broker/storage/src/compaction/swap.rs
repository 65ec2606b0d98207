//! Replaces segments with their compacted version.

use host::{Disk, File};
use model::{Bug, Offset, Planted};

use super::Source;
use super::rewrite::Rewrite;
use crate::error::Failure;
use crate::segment::Segment;
use crate::{Log, StorageError};

/// A compacted segment that is written but not yet synced.
#[must_use = "the segments are not replaced until this is run"]
pub struct PendingSwap<D: Disk> {
    swap: Swap<D::File>,
    failure: Failure,
    is_planted: bool,
}

/// A synced compacted segment, for [`Log::swap`].
#[must_use = "pass the result back to the log"]
pub struct Swap<F: File> {
    segment: Segment<F>,
    temporary: String,
    /// Base offset and length of each segment that it replaces.
    replaced: Vec<(Offset, u64)>,
    last_removed_marker: Option<Offset>,
    truncations: u64,
}

pub(super) fn pending<D: Disk>(
    rewrite: Rewrite<D::File>,
    sources: &[Source<D::File>],
    failure: Failure,
    truncations: u64,
) -> PendingSwap<D> {
    let last_removed_marker = rewrite.last_removed_marker();
    let (segment, temporary, group) = rewrite.into_parts();
    let replaced = sources[group].iter().map(|source| (source.base, source.length)).collect();
    PendingSwap {
        swap: Swap { segment, temporary, replaced, last_removed_marker, truncations },
        failure,
        is_planted: false,
    }
}

impl<D: Disk> PendingSwap<D> {
    pub(super) fn planted(self, planted: Planted) -> PendingSwap<D> {
        PendingSwap { is_planted: planted.has(Bug::SwapUnsynced), ..self }
    }

    /// Performs the disk I/O.
    ///
    /// # Errors
    /// `Failed`, which is final.
    pub async fn run(self) -> Result<Swap<D::File>, StorageError> {
        self.failure.check()?;
        let mut swap = self.swap;
        if !self.is_planted {
            swap.segment.file.sync().await.map_err(|error| self.failure.note(&swap.temporary, &error))?;
        }
        swap.segment.synced_length = swap.segment.length;
        Ok(swap)
    }
}

impl<F: File> Swap<F> {
    /// The offsets that the new file has.
    pub fn offsets(&self) -> (Offset, Offset) {
        (self.segment.base, self.segment.end)
    }
}

impl<D: Disk> Log<D> {
    /// Replaces the source segments with the compacted one. If they have changed meanwhile, discards it and returns
    /// false, which ends the compaction.
    ///
    /// # Errors
    /// `Full` if there is no space to rename the file: the log keeps the old ones. Others are final.
    pub fn swap(&mut self, swap: Swap<D::File>) -> Result<bool, StorageError> {
        self.may_change()?;
        let Swap { mut segment, temporary, replaced, last_removed_marker, truncations } = swap;
        let first = self.segments.partition_point(|known| known.base < segment.base);
        let range = first..first + replaced.len();
        let is_as_read = self.segments.get(range.clone()).is_some_and(|segments| {
            segments.iter().zip(&replaced).all(|(known, &(base, length))| (known.base, known.length) == (base, length))
        });
        if truncations != self.truncations || !is_as_read || self.segments.len() == range.end {
            model::reached!("a log had changed when its compacted file was to take its place");
            self.remove(&temporary)?;
            return Ok(false);
        }
        assert!(
            segment.end == self.segments[range.end].base,
            "a compacted segment must end where the next segment starts"
        );
        // State that is rebuilt from such a snapshot would have the marker's transaction open for ever.
        if let Some(marker) = last_removed_marker {
            self.remove_snapshots_below(marker.plus(1))?;
        }
        self.remove_sync_marker(|point| point.segment < segment.end)?;
        self.remove_indexes_of(range.clone())?;
        self.directory_changes += 1;
        self.rewrites += 1;
        let path = segment.path.clone();
        if let Err(error) = self.disk.rename(&temporary, &path) {
            crate::checkpoint::discard(&self.disk, &temporary);
            return Err(self.failure.fail_unless_resource_shortage(&path, &error));
        }
        segment.try_unload_index(&self.disk, &self.directory);
        // Oldest first: after a crash, the new segment ends where the first remaining old one begins.
        let old: Vec<Segment<D::File>> = self.segments.splice(range, [segment]).collect();
        for gone in &old[1..] {
            self.remove(&gone.path)?;
        }
        self.assert_invariants();
        Ok(true)
    }
}
