//! A few large request buffers, kept for any connection. The allocator would return them to the system after each
//! request, and the next request would pay for a page fault every 4 KiB.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use bytes::BytesMut;
use parking_lot::Mutex;

const BUFFERS_MAX: usize = 8;

/// The allocator reuses smaller ones well, and larger ones are rare.
const KEPT_BYTES: RangeInclusive<usize> = 128 << 10..=2 << 20;

/// Sizes are rounded up to this, so that similar requests share buffers.
const GRAIN_BYTES: usize = 32 << 10;

/// An empty handle to each recent buffer, and its capacity. A buffer is free again once all other handles are dropped.
#[derive(Default)]
pub(crate) struct SpareBuffers(Mutex<VecDeque<(usize, BytesMut)>>);

impl SpareBuffers {
    /// An empty buffer with a capacity of `bytes`.
    pub(crate) fn take(&self, bytes: usize) -> BytesMut {
        if !KEPT_BYTES.contains(&bytes) {
            return BytesMut::with_capacity(bytes);
        }
        let (capacity, mut kept) = (bytes.next_multiple_of(GRAIN_BYTES), self.0.lock());
        let fitting = capacity..=capacity + capacity / 4;
        let free = kept.iter_mut().position(|(size, buffer)| fitting.contains(size) && buffer.try_reclaim(*size));
        let (size, mut buffer) = match free.and_then(|place| kept.remove(place)) {
            Some(free) => free,
            None => (capacity, BytesMut::with_capacity(capacity)),
        };
        kept.truncate(BUFFERS_MAX - 1);
        kept.push_front((size, buffer.split_off(bytes)));
        buffer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_used_again_once_its_request_is_gone() {
        let spare = SpareBuffers::default();
        let (first, second) = (spare.take(1_000_000), spare.take(1_000_000));
        let address = first.as_ptr();
        assert_ne!(second.as_ptr(), address);
        drop(first);
        let (_smaller, third) = (spare.take(500_000), spare.take(950_000));
        assert_eq!((third.as_ptr(), third.capacity()), (address, 950_000));
    }
}
