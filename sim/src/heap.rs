//! The real heap use of simulated processes, measured as the bytes that are freed when a process is killed.
//!
//! That happens at each crash and at the end of the run. The program's allocator must call [`count_freed`]; otherwise
//! every measurement is zero. So measurements are in neither the trace nor the digest.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};

thread_local! {
    static FREED: Cell<usize> = const { Cell::new(0) };
}

/// For a global allocator: it has freed a block of this size. Does not allocate.
#[inline]
pub fn count_freed(bytes: usize) {
    FREED.set(FREED.get().wrapping_add(bytes));
}

/// The measurements of one run. They are complete once the run has returned. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Heaps(Arc<Mutex<BTreeMap<String, Measured>>>);

#[derive(Clone, Copy, Debug, Default)]
struct Measured {
    largest: usize,
    last: usize,
}

impl Heaps {
    /// The largest measurement of a node, in bytes.
    pub fn largest(&self, node: &str) -> usize {
        self.of(node).largest
    }

    /// That of its last process.
    pub fn last(&self, node: &str) -> usize {
        self.of(node).last
    }

    fn of(&self, node: &str) -> Measured {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(node).copied().unwrap_or_default()
    }

    pub(crate) fn measure(&self, node: &str, drop_process: impl FnOnce()) {
        let before = FREED.get();
        drop_process();
        let last = FREED.get().wrapping_sub(before);
        let measured = Measured { largest: last.max(self.largest(node)), last };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(node.into(), measured);
    }
}

/// A part of the simulated machine to which a process may hold the last reference, such as a file of a wiped disk.
pub(crate) struct Uncounted<T>(Option<T>);

impl<T> Uncounted<T> {
    pub(crate) fn new(value: T) -> Uncounted<T> {
        Uncounted(Some(value))
    }
}

impl<T> Deref for Uncounted<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().unwrap_or_else(|| unreachable!("only `drop` takes the value"))
    }
}

impl<T> Drop for Uncounted<T> {
    fn drop(&mut self) {
        let before = FREED.get();
        self.0 = None;
        FREED.set(before);
    }
}
