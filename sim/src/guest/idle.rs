//! Lets a tokio runtime without work sleep until its next timer is due, or until one of its tasks is woken.
//!
//! tokio has no call for its next deadline. But it passes that deadline to the kernel when it parks its thread, so on
//! Linux the runtime is allowed to park, and the wait is intercepted. Elsewhere the runtime gets a turn at each tick.
//!
//! tokio also does not report that a task was woken from outside. So the queues of the sleeping runtimes are looked at
//! after everything that can wake a task: a poll of a process, the end of a process, and a timer.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, Wake, Waker};
use std::time::Duration;

use tokio::runtime::{Runtime, RuntimeMetrics};

/// With a timer of our own, tokio's wait always has a timeout, which tells it from the wait for a lock.
const SLEEP_MAX: Duration = Duration::from_secs(10);

thread_local! {
    /// The runtimes of this run, each with the task that runs it.
    static RUNTIMES: RefCell<Vec<(RuntimeMetrics, Waker)>> = const { RefCell::new(Vec::new()) };
}

/// Returns how long the runtime can sleep. It must have neither a task that is ready nor a timer that is due.
pub(super) fn next_timer(runtime: &Runtime) -> Option<Duration> {
    // Without `tokio_unstable` the caller cannot see the runtime's local queue.
    if !cfg!(tokio_unstable) || !futex::can_intercept() {
        return None;
    }
    runtime.block_on(async {
        #[allow(clippy::disallowed_methods, reason = "the timer must be tokio's")]
        let mut limit = pin!(tokio::time::sleep(SLEEP_MAX));
        let mut has_parked = false;
        poll_fn(|context| {
            if std::mem::replace(&mut has_parked, true) || limit.as_mut().poll(context).is_ready() {
                return Poll::Ready(futex::take_timeout());
            }
            futex::intercept(context.waker().clone());
            Poll::Pending
        })
        .await
    })
}

/// From now on, `driver` is woken when a task of this runtime is.
pub(super) fn watch(metrics: RuntimeMetrics, driver: Waker) {
    RUNTIMES.with_borrow_mut(|runtimes| runtimes.push((metrics, driver)));
}

pub(super) fn forget(driver: &Waker) {
    RUNTIMES.with_borrow_mut(|runtimes| runtimes.retain(|(_, other)| !other.will_wake(driver)));
}

/// Wakes the driver of each runtime that has a task in its queue.
pub(crate) fn wake_drivers() {
    RUNTIMES.with_borrow(|runtimes| {
        let busy = runtimes.iter().filter(|(metrics, _)| 0 < metrics.global_queue_depth());
        busy.for_each(|(_, driver)| driver.wake_by_ref());
    });
}

/// Returns the waker to use for a timer, if `waker` may be that of a tokio task.
pub(crate) fn timer_waker(waker: &Waker) -> Option<Waker> {
    struct WithDrivers(Waker);

    impl Wake for WithDrivers {
        fn wake(self: Arc<Self>) {
            self.0.wake_by_ref();
            wake_drivers();
        }
    }

    let may_be_tokio = !crate::tasks::is_task_waker(waker) && RUNTIMES.with_borrow(|runtimes| !runtimes.is_empty());
    may_be_tokio.then(|| Arc::new(WithDrivers(waker.clone())).into())
}

/// Replaces the C library's `syscall`, through which both `std` and `parking_lot` wait, in the whole program.
#[cfg(all(target_os = "linux", target_env = "gnu", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[allow(unsafe_code, reason = "the arguments are those of the C function, and go to it unchanged")]
mod futex {
    use std::cell::Cell;
    use std::ffi::{c_int, c_long, c_void};
    use std::mem::ManuallyDrop;
    use std::sync::atomic::{AtomicPtr, Ordering};
    use std::sync::{Condvar, Mutex, OnceLock};
    use std::task::Waker;
    use std::time::Duration;

    use libc::timespec;

    type Syscall = unsafe extern "C" fn(c_long, ...) -> c_long;

    // These have no destructors, because a thread also makes system calls while it ends.
    thread_local! {
        static INTERRUPTER: ManuallyDrop<Cell<Option<Waker>>> = const { ManuallyDrop::new(Cell::new(None)) };
        static TIMEOUT: Cell<Option<Duration>> = const { Cell::new(None) };
    }

    /// The next wait with a timeout on this thread calls `waker` and returns at once.
    pub(super) fn intercept(waker: Waker) {
        INTERRUPTER.with(|interrupter| interrupter.set(Some(waker)));
    }

    /// Returns the timeout of that wait, if there was one.
    pub(super) fn take_timeout() -> Option<Duration> {
        INTERRUPTER.with(|interrupter| interrupter.take());
        TIMEOUT.take()
    }

    /// False if the standard library waits in another way.
    pub(super) fn can_intercept() -> bool {
        static WORKS: OnceLock<bool> = OnceLock::new();
        *WORKS.get_or_init(|| {
            let (lock, condition) = (Mutex::new(()), Condvar::new());
            intercept(Waker::noop().clone());
            drop(lock.lock().map(|guard| condition.wait_timeout(guard, Duration::from_millis(7)).is_ok()));
            take_timeout() == Some(Duration::from_millis(7))
        })
    }

    /// On these architectures, variadic integer arguments are passed like any others.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn syscall(
        number: c_long,
        a: c_long,
        b: c_long,
        c: c_long,
        d: c_long,
        e: c_long,
        f: c_long,
    ) -> c_long {
        let operation = b as c_int & libc::FUTEX_CMD_MASK;
        if number == libc::SYS_futex
            && matches!(operation, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET)
            && d != 0
            && let Some(waker) = INTERRUPTER.with(|interrupter| interrupter.take())
        {
            let mut since = timespec { tv_sec: 0, tv_nsec: 0 };
            // This operation has a deadline, and the other a duration.
            if operation == libc::FUTEX_WAIT_BITSET {
                unsafe { libc::clock_gettime(libc::CLOCK_MONOTONIC, &raw mut since) };
            }
            let duration = |time: timespec| Duration::new(time.tv_sec as u64, time.tv_nsec as u32);
            TIMEOUT.set(Some(duration(unsafe { *(d as *const timespec) }).saturating_sub(duration(since))));
            waker.wake();
            return 0;
        }
        // A `OnceLock` could wait, and so call this function again.
        static ORIGINAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
        let mut original = ORIGINAL.load(Ordering::Relaxed);
        if original.is_null() {
            original = unsafe { libc::dlsym(libc::RTLD_NEXT, c"syscall".as_ptr()) };
            ORIGINAL.store(original, Ordering::Relaxed);
        }
        unsafe { std::mem::transmute::<*mut c_void, Syscall>(original)(number, a, b, c, d, e, f) }
    }
}

#[cfg(not(all(target_os = "linux", target_env = "gnu", any(target_arch = "x86_64", target_arch = "aarch64"))))]
mod futex {
    pub(super) fn intercept(_: std::task::Waker) {}

    pub(super) fn take_timeout() -> Option<std::time::Duration> {
        None
    }

    pub(super) fn can_intercept() -> bool {
        false
    }
}
