//! A liveness flag, for objects that outlive their process.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// True until the process that it was made for has ended. Clones share it.
///
/// A dead process's tasks are dropped shortly after it dies. Their `Drop`s must not affect the simulation, or free what
/// the next process has acquired.
#[derive(Clone, Debug)]
pub struct Life(Arc<AtomicBool>);

impl Life {
    pub(crate) fn begin() -> Life {
        Life(Arc::new(AtomicBool::new(true)))
    }

    pub fn is_on(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn end(&self) {
        self.0.store(false, Ordering::Relaxed);
    }
}
