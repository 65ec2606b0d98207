//! Sets the clocks that `std::time` reads.
//!
//! madsim replaces `clock_gettime` by a function that adds its elapsed time to two fixed bases. A program can have only
//! one such replacement, and madsim has no call that moves the bases. So this file writes them through copies of its
//! private types. The manifest pins madsim's version, and the layout is checked before each write.

use std::cell::UnsafeCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use madsim::time::TimeHandle;

/// `madsim::time::TimeHandle`.
struct Handle {
    _timer: Arc<()>,
    clock: Arc<SpinLock<Bases>>,
}

/// `spin::Mutex`.
struct SpinLock<T: ?Sized> {
    is_locked: AtomicBool,
    value: UnsafeCell<T>,
}

/// `madsim::time::ClockInner`.
#[derive(Clone, Copy)]
struct Bases {
    wall: SystemTime,
    monotonic: Instant,
    elapsed: Duration,
}

const _: () = assert!(size_of::<Handle>() == size_of::<TimeHandle>());

/// Returns the new base of madsim's timers. Call it only on the simulation's thread.
#[allow(unsafe_code, reason = "the types have the same fields, only this thread writes them, and it takes their lock")]
pub(crate) fn set(time: &TimeHandle, monotonic: Duration, wall: Duration) -> Instant {
    let clock = &*unsafe { &*std::ptr::from_ref(time).cast::<Handle>() }.clock;
    let old = unsafe { *clock.value.get() };
    assert!(
        old.elapsed == time.elapsed() && old.wall + old.elapsed == time.now_time(),
        "this compiler lays out madsim's clock in an unknown way; please report its version"
    );
    // madsim counts from an `Instant` of zero bytes too.
    let origin: Instant = unsafe { std::mem::zeroed() };
    let Bases { elapsed, .. } = old;
    let new = Bases { wall: SystemTime::UNIX_EPOCH + wall - elapsed, monotonic: origin + monotonic - elapsed, elapsed };
    // The watchdog reads the clock from another thread.
    while clock.is_locked.swap(true, Ordering::Acquire) {
        std::hint::spin_loop();
    }
    unsafe { *clock.value.get() = new };
    clock.is_locked.store(false, Ordering::Release);
    new.monotonic
}
