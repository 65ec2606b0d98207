//! Finds intact batches that a misdirected write has put in the wrong place of their segment.
//!
//! Offsets only rise within a segment. A survey that believed a later batch at an earlier position would count all
//! batches up to its offset as lost, although most of them follow it intact.

use std::ops::Range;

use host::File;
use model::sorted::SortedMap;
use model::{BatchHeader, Offset};

use super::reader::Reader;
use crate::StorageError;

/// Intact batches that follow each other in bytes and in offsets.
struct Run {
    base: Offset,
    bytes: Range<u64>,
}

/// The bytes of the misplaced batches of one segment, in order.
pub(super) struct Misplaced(Vec<Range<u64>>);

impl Misplaced {
    /// Reads the batches that `fit`, from `first` to the end of the segment.
    pub(super) fn find(
        reader: &mut Reader<impl File>,
        first: (u64, BatchHeader),
        fits: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Misplaced, StorageError> {
        let (mut runs, mut next) = (Vec::new(), Some(first));
        while let Some((start, header)) = next {
            let (mut end, mut offset) = (start + header.size as u64, header.end_offset());
            while let Some(header) = reader.batch(end, |header| header.base_offset == offset && fits(header))? {
                (end, offset) = (end + header.size as u64, header.end_offset());
            }
            runs.push(Run { base: header.base_offset, bytes: start..end });
            next = reader.search(end, &fits)?;
        }
        Ok(Misplaced(out_of_order(&runs)))
    }

    /// The end of the misplaced bytes at `position`, if there are any.
    pub(super) fn end_at(&self, position: u64) -> Option<u64> {
        let bytes = self.0.get(self.0.partition_point(|bytes| bytes.end <= position))?;
        bytes.contains(&position).then_some(bytes.end)
    }
}

/// The runs that are not in the chain of rising offsets with the most bytes.
fn out_of_order(runs: &[Run]) -> Vec<Range<u64>> {
    // The bytes and the last run of the best chain up to each offset. The bytes rise with the offset.
    let mut best: SortedMap<Offset, (u64, usize)> = SortedMap::new();
    let mut previous = Vec::with_capacity(runs.len());
    for (index, run) in runs.iter().enumerate() {
        let before = best.range(..run.base).next_back().map(|(_, chain)| *chain);
        let total = before.map_or(0, |(bytes, _)| bytes) + run.bytes.end - run.bytes.start;
        previous.push(before.map(|(_, last)| last));
        while let Some((&base, _)) = best.range(run.base..).next().filter(|(_, (bytes, _))| *bytes <= total) {
            best.remove(&base);
        }
        best.entry(run.base).or_insert((total, index));
    }
    let mut is_in_chain = vec![false; runs.len()];
    let last = best.last_key_value().map(|(_, (_, last))| *last);
    std::iter::successors(last, |&index| previous[index]).for_each(|index| is_in_chain[index] = true);
    runs.iter().zip(is_in_chain).filter(|(_, is_in_chain)| !is_in_chain).map(|(run, _)| run.bytes.clone()).collect()
}
