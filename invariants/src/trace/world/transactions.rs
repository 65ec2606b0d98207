//! The transactions of one log, derived from its traced batches and markers.

use model::sorted::SortedMap;
use model::{Offset, ProducerId, Time};

#[derive(Clone, Debug, Default)]
pub(crate) struct TransactionLog {
    /// In the order of their offsets.
    written: Vec<Written>,
    /// The real log may differ, because a power loss can undo a truncation.
    is_in_doubt: bool,
    /// Such a difference is below this offset.
    doubt_end: Offset,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Written {
    pub(crate) producer: ProducerId,
    pub(crate) epoch: i16,
    pub(crate) offset: Offset,
    /// For a batch, when its first leader appended it.
    pub(crate) at: Time,
    /// For a marker, whether it commits. `None` for a batch.
    pub(super) marker: Option<bool>,
}

/// A log's open and aborted transactions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Summary {
    /// First offset and start time.
    pub(crate) open: SortedMap<ProducerId, (Offset, Time)>,
    /// Producer, first offset and marker offset, in marker order.
    pub(crate) aborted: Vec<(ProducerId, Offset, Offset)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Visibility {
    Visible,
    Open,
    Aborted,
    Marker,
}

impl TransactionLog {
    pub(super) fn append(&mut self, written: Written) {
        self.cut(written.offset);
        self.written.push(written);
    }

    pub(super) fn cut(&mut self, end: Offset) {
        while self.written.pop_if(|last| end <= last.offset).is_some() {}
    }

    /// The log was recovered up to `end`. Only offsets below `certain` are known to match the trace.
    pub(super) fn recover(&mut self, end: Offset, certain: Offset) {
        self.cut(end.min(certain));
        if certain < end {
            (self.is_in_doubt, self.doubt_end) = (true, end);
        }
    }

    pub(super) fn reset(&mut self) {
        *self = TransactionLog::default();
    }

    /// `None` if the log may differ from the trace.
    pub(crate) fn summary(&self) -> Option<Summary> {
        if self.is_in_doubt {
            return None;
        }
        let mut summary = Summary::default();
        for &Written { producer, offset, at, marker, .. } in &self.written {
            match marker {
                None => _ = summary.open.entry(producer).or_insert((offset, at)),
                Some(is_commit) => {
                    if let Some((first, _)) = summary.open.remove(&producer).filter(|_| !is_commit) {
                        summary.aborted.push((producer, first, offset));
                    }
                }
            }
        }
        Some(summary)
    }

    /// The base offsets of the earlier batches of the transactions that are open at `offset`.
    pub(super) fn open_batches_at(&self, offset: Offset) -> Vec<Offset> {
        let below = self.written.iter().map(|written| written.offset).take_while(|base| *base < offset);
        below.filter(|base| self.visibility(*base, offset) == Some(Visibility::Open)).collect()
    }

    /// The last stable offset of the log below `end`, or zero if that is unknown.
    pub(crate) fn stable_offset(&self, end: Offset) -> Offset {
        let mut below = self.clone();
        below.cut(end);
        below.summary().map_or(Offset::ZERO, |all| all.open.values().map(|(first, _)| *first).min().unwrap_or(end))
    }

    /// What the batch at `base` is to a `read_committed` consumer that may read below `end`; `None` if that is unknown.
    pub(crate) fn visibility(&self, base: Offset, end: Offset) -> Option<Visibility> {
        if self.is_in_doubt {
            return None;
        }
        let Ok(index) = self.written.binary_search_by_key(&base, |written| written.offset) else {
            return Some(Visibility::Visible);
        };
        let (own, later) = (self.written[index], &self.written[index + 1..]);
        let marker =
            later.iter().filter(|one| one.producer == own.producer && one.offset < end).find_map(|one| one.marker);
        Some(match marker {
            _ if own.is_marker() => Visibility::Marker,
            Some(true) => Visibility::Visible,
            Some(false) => Visibility::Aborted,
            None => Visibility::Open,
        })
    }

    /// The transactional batch that starts at `base`.
    pub(crate) fn batch(&self, base: Offset) -> Option<&Written> {
        let index = self.written.binary_search_by_key(&base, |written| written.offset).ok()?;
        Some(&self.written[index]).filter(|written| !written.is_marker())
    }

    /// A producer's last batch or marker below `end`.
    pub(crate) fn last(&self, producer: ProducerId, end: Offset) -> Option<&Written> {
        let below = &self.written[..self.written.partition_point(|written| written.offset < end)];
        below.iter().rev().find(|written| written.producer == producer)
    }

    /// True if the real log has nothing after `offset` that the trace lacks.
    pub(crate) fn is_certain_from(&self, offset: Offset) -> bool {
        self.doubt_end <= offset
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.written.is_empty() && !self.is_in_doubt
    }
}

impl Written {
    pub(crate) fn is_marker(&self) -> bool {
        self.marker.is_some()
    }
}
