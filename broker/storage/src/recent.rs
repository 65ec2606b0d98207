//! A cache of recently appended batches, which serves the journal and caught-up readers without disk reads.
//!
//! All logs of a node share one FIFO cache, so idle logs soon hold nothing and memory does not grow with the number of
//! logs. Batches were verified on append and are not verified again.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use smallvec::SmallVec;

/// A node's cache, for [`Log::keep_in`](crate::Log::keep_in).
pub struct RecentBatches {
    bytes_max: usize,
    kept: Mutex<Kept>,
}

/// The sequence number of a cache entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket(u64);

#[derive(Default)]
struct Kept {
    /// Oldest first. The first has the number `gone`.
    batches: VecDeque<Bytes>,
    gone: u64,
    bytes: usize,
}

impl RecentBatches {
    /// A cache of `bytes_max` bytes. A larger entry is not kept.
    pub fn new(bytes_max: usize) -> RecentBatches {
        RecentBatches { bytes_max, kept: Mutex::default() }
    }

    pub(crate) fn put(&self, batches: &Bytes) -> Ticket {
        let mut kept = self.kept.lock();
        let ticket = Ticket(kept.gone + kept.batches.len() as u64);
        kept.bytes += batches.len();
        kept.batches.push_back(batches.clone());
        while self.bytes_max < kept.bytes
            && let Some(first) = kept.batches.pop_front()
        {
            kept.bytes -= first.len();
            kept.gone += 1;
        }
        ticket
    }

    pub(crate) fn get(&self, ticket: Ticket) -> Option<Bytes> {
        let kept = self.kept.lock();
        let at = usize::try_from(ticket.0.checked_sub(kept.gone)?).ok()?;
        kept.batches.get(at).cloned()
    }
}

/// Consecutive appends to one segment. It does not keep them in memory.
pub(crate) struct CachedAppends {
    pub(crate) recent: Arc<RecentBatches>,
    pub(crate) tickets: SmallVec<[Ticket; 2]>,
}

impl CachedAppends {
    /// False if they have been evicted, or do not fill `buffer` exactly.
    pub(crate) fn copy_to(&self, mut buffer: &mut [u8]) -> bool {
        let copied = self.tickets.iter().try_for_each(|ticket| {
            let append = self.recent.get(*ticket)?;
            buffer.split_off_mut(..append.len()).map(|part| part.copy_from_slice(&append))
        });
        copied.is_some() && buffer.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_entry_is_evicted_first() {
        let recent = RecentBatches::new(10);
        let [first, second, third] =
            [&b"aaaa"[..], b"bbbb", b"cccc"].map(|bytes| recent.put(&Bytes::from_static(bytes)));
        assert_eq!(recent.get(first), None);
        assert_eq!(recent.get(second), Some(Bytes::from_static(b"bbbb")));
        assert_eq!(recent.get(third), Some(Bytes::from_static(b"cccc")));
        let large = recent.put(&Bytes::from_static(&[0; 11]));
        assert_eq!([second, third, large].map(|ticket| recent.get(ticket)), [None, None, None]);
        assert_eq!(recent.kept.lock().bytes, 0);
        let next = recent.put(&Bytes::from_static(b"dd"));
        assert_eq!(recent.get(next), Some(Bytes::from_static(b"dd")));
    }
}
