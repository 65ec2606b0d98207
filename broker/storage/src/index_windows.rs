//! The parts of an index file that readers need next, so that a fetch neither opens nor searches that file.
//!
//! A reader nearly always continues where it stopped. Its window is kept in the node's cache of recent batches, so it
//! needs no memory of its own, and is soon gone when the reader is.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::index::Place;
use crate::index_file::{PLACE_BYTES, decode_place, encode_place};
use crate::recent::{RecentBatches, Ticket};

/// With the default index interval, these cover about 4 MiB of the segment, or more.
pub(crate) const WINDOW_BLOCKS: u32 = 4;
/// For as many readers at different places of one segment.
const WINDOWS_MAX: usize = 16;

/// The windows of one index, the oldest first.
#[derive(Default)]
pub(crate) struct Windows(Mutex<Vec<Window>>);

/// Consecutive entries of the file.
struct Window {
    first: Place,
    last: Place,
    /// The number of the block after them.
    end_block: u32,
    recent: Arc<RecentBatches>,
    ticket: Ticket,
}

impl Windows {
    pub(crate) fn add(&self, recent: &Arc<RecentBatches>, places: &[Place], end_block: u32) {
        let (Some(&first), Some(&last)) = (places.first(), places.last()) else { return };
        let entries: Vec<_> = places.iter().map(|place| encode_place(place, first.offset)).collect();
        let (ticket, windows) = (recent.put(&Bytes::from(entries.into_flattened())), &mut *self.0.lock());
        windows.retain(|window| window.recent.get(window.ticket).is_some());
        if windows.len() == WINDOWS_MAX {
            windows.remove(0);
        }
        windows.push(Window { first, last, end_block, recent: recent.clone(), ticket });
    }

    /// The last entry of a file of `blocks` that satisfies `is_before`, if a window shows which that is.
    pub(crate) fn last_while(&self, blocks: u32, is_before: impl Fn(&Place) -> bool) -> Option<Place> {
        let has_it =
            |window: &&Window| is_before(&window.first) && (window.end_block == blocks || !is_before(&window.last));
        let windows = self.0.lock();
        let window = windows.iter().rfind(has_it)?;
        let (bytes, base) = (window.recent.get(window.ticket)?, window.first.offset);
        let (places, _) = bytes.as_chunks::<PLACE_BYTES>();
        let count = places.partition_point(|place| is_before(&decode_place(place, base)));
        Some(decode_place(places.get(count.checked_sub(1)?)?, base))
    }
}
