//! A copy of all traffic, for pages that show messages. Capturing does not change a run.

use model::Time;

use crate::digest::NodeIndex;

/// Later traffic is not captured.
const BYTES_MAX: usize = 128 << 20;

/// One write to a connection, or one read from it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Segment {
    pub time: Time,
    pub connection: u64,
    /// The sender and the receiver.
    pub nodes: (NodeIndex, NodeIndex),
    /// The sender has opened the connection.
    pub is_request: bool,
    /// A copy, because a shared buffer would stay in its owner's memory budget.
    pub written: Vec<u8>,
    pub read: usize,
}

#[derive(Default)]
pub(super) struct Capture {
    pub(super) segments: Vec<Segment>,
    bytes: usize,
}

impl Capture {
    pub(super) fn push(&mut self, segment: Segment) {
        self.bytes += size_of::<Segment>() + segment.written.len();
        if self.bytes <= BYTES_MAX {
            self.segments.push(segment);
        }
    }
}
