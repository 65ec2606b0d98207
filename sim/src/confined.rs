//! A lock that only the simulation's own thread can take.
//!
//! A run is single-threaded and takes hundreds of locks per client request. A mutex costs two atomic instructions, each
//! of which waits for the core's earlier writes. This lock only checks the thread's identity.

use std::cell::{Cell, UnsafeCell};
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicUsize, Ordering};

thread_local! {
    /// Its address identifies the thread among all live threads.
    static HERE: Cell<u8> = const { Cell::new(0) };
}

fn here() -> usize {
    HERE.with(|here| std::ptr::from_ref(here).addr())
}

/// A value that only the first thread to lock it may access. Not reentrant.
pub struct Confined<T> {
    thread: AtomicUsize,
    is_taken: Cell<bool>,
    value: UnsafeCell<T>,
}

/// No thread has locked the value yet.
const NOBODY: usize = 0;

/// Unlocks on drop. Not `Send`.
pub struct Taken<'a, T>(&'a Confined<T>, PhantomData<*const ()>);

#[allow(unsafe_code, reason = "only the first thread accesses any field but `thread`, which changes once")]
unsafe impl<T: Send> Sync for Confined<T> {}

impl<T> Confined<T> {
    pub fn new(value: T) -> Confined<T> {
        Confined { thread: AtomicUsize::new(NOBODY), is_taken: Cell::new(false), value: UnsafeCell::new(value) }
    }

    pub fn into_inner(self) -> T {
        self.value.into_inner()
    }

    /// # Panics
    /// If another thread locked it first, or it is already locked.
    #[inline]
    pub fn lock(&self) -> Taken<'_, T> {
        let here = here();
        if self.thread.load(Ordering::Relaxed) != here {
            let first = self.thread.compare_exchange(NOBODY, here, Ordering::Relaxed, Ordering::Relaxed);
            assert!(first.is_ok(), "a simulation can be used from only one thread");
        }
        assert!(!self.is_taken.replace(true), "the value is already locked");
        Taken(self, PhantomData)
    }
}

impl<T: Default> Default for Confined<T> {
    fn default() -> Confined<T> {
        Confined::new(T::default())
    }
}

impl<T> Deref for Taken<'_, T> {
    type Target = T;

    #[inline]
    #[allow(unsafe_code, reason = "there is at most one `Taken`, and it stays on the owning thread")]
    fn deref(&self) -> &T {
        unsafe { &*self.0.value.get() }
    }
}

impl<T> DerefMut for Taken<'_, T> {
    #[inline]
    #[allow(unsafe_code, reason = "there is at most one `Taken`, and it stays on the owning thread")]
    fn deref_mut(&mut self) -> &mut T {
        unsafe { &mut *self.0.value.get() }
    }
}

impl<T> Drop for Taken<'_, T> {
    #[inline]
    fn drop(&mut self) {
        self.0.is_taken.set(false);
    }
}
