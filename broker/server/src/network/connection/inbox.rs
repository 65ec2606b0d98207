//! Splits the bytes that a connection receives into frames.
//!
//! A large frame is read only as far as it has been granted memory from the budget.

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use host::Reader;
use protocol::{FrameError, frame_size, next_frame};

use super::CloseReason;
use crate::memory::{Account, Charge, Need, Waiting};
use crate::network::limits::has_node_client_id;

/// A frame is charged once this much of it has arrived, so that a length prefix alone reserves nothing. This includes
/// the request header.
const FIRST_BYTES: usize = 1 << 10;

/// When memory is short, a frame gets at most this many times what has arrived of it.
const GROWTH: usize = 4;

/// Capacity beyond the charged bytes. With less free capacity, the real host's reader enlarges the buffer by itself.
const READ_AHEAD_BYTES: usize = 4 << 10;

/// A frame up to this size is copied out of a buffer that is about to be released. Otherwise a waiting request would
/// keep the whole buffer alive.
const COPIED_BYTES_MAX: usize = 2 << 10;

/// A connection has made progress each time it has transferred this many bytes.
pub(super) const PROGRESS_BYTES: usize = 2 << 20;

/// A request, without its length prefix.
pub(super) struct Frame {
    pub(super) bytes: Bytes,
    /// `None` for a small frame.
    pub(super) charge: Option<Charge>,
}

pub(super) struct Inbox {
    account: Arc<Account>,
    frame_bytes_max: usize,
    /// A frame with the client id of a node gets the memory that is reserved for nodes.
    may_be_node: bool,
    buffer: BytesMut,
    /// The memory granted to the first frame in the buffer.
    charge: Option<Charge>,
    waiting: Option<Waiting>,
}

impl Inbox {
    pub(super) fn new(account: Arc<Account>, frame_bytes_max: usize) -> Inbox {
        Inbox { account, frame_bytes_max, may_be_node: false, buffer: BytesMut::new(), charge: None, waiting: None }
    }

    pub(super) fn authenticated(&mut self, frame_bytes_max: usize, may_be_node: bool) {
        (self.frame_bytes_max, self.may_be_node) = (frame_bytes_max, may_be_node);
    }

    pub(super) fn waits_for_memory(&self) -> bool {
        self.waiting.is_some()
    }

    /// True if the next frame has been granted memory, or is queued for it.
    pub(super) fn is_charged(&self) -> bool {
        self.charge.is_some() || self.waiting.is_some()
    }

    /// The next frame; none if [`Inbox::fill`] must be called first.
    pub(super) fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        let Some(size) = frame_size(&self.buffer, self.frame_bytes_max)? else { return Ok(None) };
        if size <= self.account.memory.small_request_bytes() {
            return Ok(self.cut_small(size)?.map(|bytes| Frame { bytes, charge: None }));
        }
        while self.waiting.is_none() {
            let (held, arrived) = (self.charge.as_ref().map_or(0, Charge::bytes), self.buffer.len());
            if arrived < held.max(FIRST_BYTES.min(size)) {
                break;
            }
            if held == size {
                return Ok(Some(self.cut_large(size)));
            }
            if held == 0 && self.may_be_node && has_node_client_id(&self.buffer[size_of::<i32>()..]) {
                self.account.belongs_to_a_node();
            }
            match self.account.take(Need { total: size, held, step: size.min(GROWTH * arrived) - held }) {
                Ok(step) => self.grow(step),
                Err(waiting) => self.waiting = Some(waiting),
            }
        }
        Ok(None)
    }

    /// Waits for more bytes, or for the memory to read them into. May be cancelled without loss.
    pub(super) async fn fill(&mut self, reader: &mut impl Reader) -> Result<(), CloseReason> {
        if let Some(waiting) = &mut self.waiting {
            let step = waiting.granted().await;
            self.waiting = None;
            self.grow(step);
            return Ok(());
        }
        let before = self.buffer.len();
        if before == 0 {
            // The reader allocates when bytes have arrived, so an idle connection has no buffer.
            self.buffer = BytesMut::new();
        }
        if reader.read(&mut self.buffer).await? == 0 {
            return Err(CloseReason::Closed);
        }
        if before / PROGRESS_BYTES < self.buffer.len() / PROGRESS_BYTES {
            self.account.made_progress();
        }
        Ok(())
    }

    fn cut_small(&mut self, size: usize) -> Result<Option<Bytes>, FrameError> {
        if size == self.buffer.len() && size <= COPIED_BYTES_MAX && 2 * size < self.buffer.capacity() {
            let frame = Bytes::copy_from_slice(&self.buffer[size_of::<i32>()..]);
            self.buffer.clear();
            return Ok(Some(frame));
        }
        next_frame(&mut self.buffer, self.frame_bytes_max)
    }

    /// The frame takes the buffer with it, so that the memory is freed with its charge.
    fn cut_large(&mut self, size: usize) -> Frame {
        let behind = BytesMut::from(&self.buffer[size..]);
        let mut frame = std::mem::replace(&mut self.buffer, behind);
        frame.truncate(size);
        frame.advance(size_of::<i32>());
        Frame { bytes: frame.freeze(), charge: self.charge.take() }
    }

    fn grow(&mut self, step: Charge) {
        let charge = match &mut self.charge {
            Some(charge) => {
                charge.merge(step);
                charge
            }
            none @ None => none.insert(step),
        };
        if self.buffer.len() < charge.bytes() {
            // Not `reserve`, which may double the capacity.
            let mut larger = self.account.memory.buffers.take(charge.bytes() + READ_AHEAD_BYTES);
            larger.extend_from_slice(&self.buffer);
            self.buffer = larger;
        }
    }
}
