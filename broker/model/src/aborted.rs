//! The aborted transactions of one log, searchable by the offsets that they overlap.

use std::collections::VecDeque;

use minicbor::{Decode, Decoder, Encode, Encoder};

use crate::{Ended, Offset};

/// A search skips this many transactions at a time.
const BLOCK: usize = 1024;

/// Stored as the plain list; the index is rebuilt from it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Aborted {
    /// In the order of their markers.
    list: VecDeque<Ended>,
    /// The lowest first offset in each block. First offsets are unordered, because a transaction can have any length.
    lowest: VecDeque<Offset>,
    /// Transactions that were removed from the first block.
    removed: usize,
}

impl Aborted {
    pub(crate) fn push(&mut self, ended: Ended) {
        let block = (self.removed + self.list.len()) / BLOCK;
        match self.lowest.get_mut(block) {
            Some(lowest) => *lowest = ended.first.min(*lowest),
            None => self.lowest.push_back(ended.first),
        }
        self.list.push_back(ended);
    }

    /// Removes those whose marker is below `start`.
    pub(crate) fn remove_below(&mut self, start: Offset) {
        while self.list.pop_front_if(|ended| ended.marker < start).is_some() {
            self.removed += 1;
        }
        self.lowest.drain(..self.removed / BLOCK);
        self.removed %= BLOCK;
        if self.list.len() < self.list.capacity() / 4 {
            self.list.shrink_to_fit();
        }
    }

    /// Those that overlap `from..below`.
    pub(crate) fn overlapping(&self, from: Offset, below: Offset) -> impl Iterator<Item = &Ended> {
        let first = self.list.partition_point(|ended| ended.marker < from);
        let begin = move |block: usize| (block * BLOCK).saturating_sub(self.removed).clamp(first, self.list.len());
        let blocks = (self.removed + first) / BLOCK..self.lowest.len();
        blocks
            .filter(move |&block| self.lowest[block] < below)
            .flat_map(move |block| self.list.range(begin(block)..begin(block + 1)))
            .filter(move |ended| ended.first < below)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Ended> {
        self.list.iter()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.list.capacity() * size_of::<Ended>()
    }
}

impl PartialEq for Aborted {
    fn eq(&self, other: &Aborted) -> bool {
        self.list == other.list
    }
}

impl Eq for Aborted {}

impl<C> Encode<C> for Aborted {
    fn encode<W: minicbor::encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        self.list.encode(encoder, context)
    }
}

impl<'b, C> Decode<'b, C> for Aborted {
    fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Aborted, minicbor::decode::Error> {
        let mut aborted = Aborted::default();
        for ended in decoder.array_iter_with(context)? {
            aborted.push(ended?);
        }
        Ok(aborted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProducerId;

    /// Most are short, and one in 700 spans several blocks.
    fn transactions() -> VecDeque<Ended> {
        let length = |number: i64| if number % 700 == 699 { 9_000 } else { 1 + number % 7 };
        let ended = |number: i64| {
            let marker = Offset(10_000 + 3 * number);
            Ended { producer: ProducerId(number), first: marker.plus(-length(number)), marker }
        };
        (0..5_000).map(ended).collect()
    }

    #[test]
    fn a_search_matches_a_scan_after_any_removals() {
        let (all, mut aborted) = (transactions(), Aborted::default());
        all.iter().for_each(|ended| aborted.push(*ended));
        for start in [0, 10_004, 13_072, 13_073, 20_000, 30_000] {
            aborted.remove_below(Offset(start));
            for (from, below) in (start..26_000).step_by(397).flat_map(|from| [(from, from + 1), (from, from + 4_000)])
            {
                let scanned = all.iter().filter(|ended| from <= ended.marker.0 && ended.first.0 < below);
                assert!(aborted.overlapping(Offset(from), Offset(below)).eq(scanned), "{from}..{below} from {start}");
            }
        }
        assert_eq!(aborted.memory_bytes(), 0);
        let next = Ended { producer: ProducerId(1), first: Offset(30_001), marker: Offset(30_002) };
        aborted.push(next);
        assert!(aborted.overlapping(Offset(30_001), Offset(30_002)).eq([&next]));
    }

    #[test]
    fn the_stored_form_is_the_plain_list() {
        let stored = minicbor::to_vec(transactions()).unwrap();
        let aborted: Aborted = minicbor::decode(&stored).unwrap();
        assert_eq!(minicbor::to_vec(&aborted).unwrap(), stored);
        assert_eq!(aborted.overlapping(Offset(0), Offset(3_098)).count(), 1);
    }
}
