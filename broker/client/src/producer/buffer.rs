//! Counts the records that a producer has accepted and that have no result yet.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Shared by a producer and its tasks. Every record leaves it through [`Buffer::written`] or [`Buffer::failed`], so no
/// failure can escape a transaction's notice.
#[derive(Default)]
pub(super) struct Buffer {
    bytes: AtomicUsize,
    has_failed: AtomicBool,
}

impl Buffer {
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, bytes: usize) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn written(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    pub(super) fn failed(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.note_failure();
    }

    /// For a failure of something that was never in the buffer.
    pub(super) fn note_failure(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// Whether anything has failed since [`Buffer::clear_failure`]. If so, a transaction can only be aborted.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    pub(super) fn clear_failure(&self) {
        self.has_failed.store(false, Ordering::Relaxed);
    }
}
