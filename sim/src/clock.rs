//! World time, from which all node clocks derive, and its timers.
//!
//! madsim's sleeps have a floor of one millisecond and each poll costs 50 to 100 nanoseconds of its time. So the world
//! runs *dilated*: one world microsecond is one madsim millisecond. Waits are right to the microsecond, and a poll
//! costs less than a world nanosecond.
//!
//! The system's clocks, which madsim intercepts, run too fast by the same factor. So they are set before each poll of
//! the user's code, and nothing else may read them.
//!
//! madsim cannot cancel a timer, so only near deadlines go straight to it. Far ones (mostly timeouts that will be
//! cancelled) stay in our `Book`, and the housekeeper passes them to madsim when they come near.

use std::borrow::Borrow;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use madsim::runtime::NodeHandle;
use madsim::time::TimeHandle;
use model::Time;
use model::sorted::SortedMap;

use crate::confined::Confined;

/// World time runs slower than madsim's by this factor.
const DILATION: u64 = 1_000;

/// The shortest wait, even for a deadline that has passed, so that a loop of empty waits advances time.
const WAIT_MIN: Duration = Duration::from_micros(1);

/// Deadlines nearer than this go straight to madsim.
const NEAR: Duration = Duration::from_millis(10);

/// In madsim time: longer than any run, yet a few of these fit in its nanosecond counter.
const AGES: Duration = Duration::from_secs(1 << 32);

/// The span of deadlines on one page of the book, in nanoseconds.
const PAGE: u64 = NEAR.as_nanos() as u64;

/// World time: nanoseconds since the run began. Cheap to clone.
#[derive(Clone)]
pub struct Clock(Arc<Shared>);

struct Shared {
    time: TimeHandle,
    /// madsim's time in nanoseconds during a poll, which takes no time; otherwise [`NO_POLL`].
    polled_at: AtomicU64,
    /// Reused to register each timer with madsim.
    alarm: Confined<Alarm>,
    book: Confined<Book>,
}

/// No task is being polled, so the time must be read from madsim.
const NO_POLL: u64 = u64::MAX;

struct Alarm {
    /// When madsim's time began.
    base: Instant,
    sleep: Pin<Box<madsim::time::Sleep>>,
}

/// A timer in the book: its sequence number and its slot in `wakers`. Slots are reused.
type Written = (u64, usize);

/// Timers that are not near yet. Nearly all are cancelled, so that must be cheap: it removes only the waker, and the
/// entry stays until its page is the first.
#[derive(Default)]
struct Book {
    /// Deadlines and their timers, unordered within a page.
    pages: SortedMap<u64, Vec<(Time, Written)>>,
    /// Kept for reuse.
    empty_pages: Vec<Vec<(Time, Written)>>,
    wakers: Vec<Option<Waits>>,
    /// Empty slots of `wakers` that no page refers to.
    free: Vec<usize>,
    sequence: u64,
    housekeeper: Option<Waker>,
    /// When the housekeeper runs next.
    next_look: Option<Time>,
}

/// The waker of a timer, kept until the timer is cancelled.
struct Waits {
    sequence: u64,
    waker: Waker,
    /// The timer was passed to madsim and removed from its page.
    is_handed_on: bool,
}

impl Book {
    fn write(&mut self, deadline: Time, waker: Waker) -> Written {
        let place = self.free.pop().unwrap_or_else(|| {
            self.wakers.push(None);
            self.wakers.len() - 1
        });
        let written = (self.sequence, place);
        self.sequence += 1;
        self.wakers[place] = Some(Waits { sequence: written.0, waker, is_handed_on: false });
        let page = self.pages.entry(deadline.0 / PAGE);
        page.or_insert_with(|| self.empty_pages.pop().unwrap_or_default()).push((deadline, written));
        written
    }

    /// Cancels a timer. Returns its waker, for the caller to drop after unlocking the book.
    fn call_off(&mut self, (sequence, place): Written) -> Option<Waker> {
        let waits = self.wakers.get_mut(place)?.take_if(|waits| waits.sequence == sequence)?;
        if waits.is_handed_on {
            self.free.push(place);
        }
        Some(waits.waker)
    }

    /// Whether this timer wakes the same task as `waker`.
    fn wakes(&self, (sequence, place): Written, waker: &Waker) -> bool {
        let waits = self.wakers.get(place).and_then(Option::as_ref);
        waits.is_some_and(|waits| waits.sequence == sequence && waits.waker.will_wake(waker))
    }

    /// The earliest deadline that is not cancelled.
    fn soonest(&mut self) -> Option<Time> {
        while let Some(mut first) = self.pages.first_entry() {
            first.get_mut().retain(|&(_, (_, place))| {
                let is_waited_for = self.wakers[place].is_some();
                if !is_waited_for {
                    self.free.push(place);
                }
                is_waited_for
            });
            if let Some((deadline, _)) = first.get().iter().min() {
                return Some(*deadline);
            }
            self.empty_pages.push(first.remove());
        }
        None
    }

    /// Removes the earliest timer from its page, if it is due by `latest`.
    fn take(&mut self, latest: Time) -> Option<(Time, &Waker)> {
        let _there_is_one = self.soonest().filter(|deadline| *deadline <= latest)?;
        let first = self.pages.first_entry()?.into_mut();
        let soonest = (0..first.len()).min_by_key(|&line| first[line])?;
        let (deadline, (_, place)) = first.swap_remove(soonest);
        let waits = self.wakers[place].as_mut()?;
        waits.is_handed_on = true;
        Some((deadline, &waits.waker))
    }
}

impl Clock {
    /// The clock of the madsim runtime that we are in. Its housekeeper runs on `keeper`.
    pub(crate) fn new(keeper: &NodeHandle) -> Clock {
        let time = TimeHandle::current();
        let alarm = Alarm { base: time.now_instant() - time.elapsed(), sleep: Box::pin(time.sleep(Duration::ZERO)) };
        let (polled_at, alarm, book) = (AtomicU64::new(NO_POLL), Confined::new(alarm), Confined::default());
        let clock = Clock(Arc::new(Shared { time, polled_at, alarm, book }));
        keeper.spawn(Housekeeper(clock.clone()));
        clock
    }

    /// Call only on the simulation's thread; otherwise use [`Clock::now_elsewhere`].
    #[inline]
    pub fn now(&self) -> Time {
        Time(self.elapsed() / DILATION)
    }

    /// On any thread.
    pub(crate) fn now_elsewhere(&self) -> Time {
        Time(self.asked() / DILATION)
    }

    #[inline]
    fn elapsed(&self) -> u64 {
        match self.0.polled_at.load(Ordering::Relaxed) {
            NO_POLL => self.asked(),
            elapsed => elapsed,
        }
    }

    fn asked(&self) -> u64 {
        let elapsed = self.0.time.elapsed();
        elapsed.as_secs() * 1_000_000_000 + u64::from(elapsed.subsec_nanos())
    }

    /// Caches the time, which does not advance during a poll.
    pub(crate) fn begin_poll(&self) {
        self.0.polled_at.store(self.asked(), Ordering::Relaxed);
    }

    pub(crate) fn end_poll(&self) {
        self.0.polled_at.store(NO_POLL, Ordering::Relaxed);
    }

    /// Makes `Instant::now` and `SystemTime::now` return these times, each since its origin, until time advances.
    pub(crate) fn set_system_clocks(&self, monotonic: Duration, wall: Duration) {
        self.0.alarm.lock().base = crate::guest::system_clocks::set(&self.0.time, monotonic, wall);
    }

    pub fn sleep(&self, duration: Duration) -> Sleep {
        self.sleep_until(self.now() + duration)
    }

    pub fn sleep_until(&self, deadline: Time) -> Sleep {
        Sleep { clock: self.clone(), deadline, waiting: None }
    }

    /// Like `sleep_until`, but borrows the clock: most waits are cancelled, and cloning it would cost as much as the
    /// wait.
    pub(crate) fn wait_until(&self, deadline: Time) -> Sleep<&Clock> {
        Sleep { clock: self, deadline, waiting: None }
    }

    /// Wakes at `deadline`, or shortly if that has passed. Cannot be cancelled, so use it only for near, certain
    /// deadlines.
    pub(crate) fn wake_at(&self, deadline: Time, waker: &Waker) {
        let elapsed = self.elapsed();
        let wait = deadline.0.saturating_sub(elapsed / DILATION).max(WAIT_MIN.as_nanos() as u64);
        let Alarm { base, sleep } = &mut *self.0.alarm.lock();
        sleep.as_mut().reset(*base + Duration::from_nanos(elapsed + wait * DILATION));
        let for_tokio = crate::guest::idle::timer_waker(waker);
        let _pending = sleep.as_mut().poll(&mut Context::from_waker(for_tokio.as_ref().unwrap_or(waker)));
    }

    /// Drops all timers at the end of a run, because they hold tasks that hold this clock. madsim drops its own only
    /// when they expire.
    pub(crate) fn clear(&self) {
        let book = std::mem::take(&mut *self.0.book.lock());
        drop(book);
        self.0.time.advance(AGES);
    }

    fn write_down(&self, deadline: Time, waker: &Waker) -> Written {
        let mut book = self.0.book.lock();
        let written = book.write(deadline, waker.clone());
        let look = Time(deadline.0.saturating_sub(NEAR.as_nanos() as u64));
        if book.next_look.is_none_or(|next_look| look < next_look) {
            book.next_look = Some(look);
            if let Some(housekeeper) = &book.housekeeper {
                self.wake_at(look, housekeeper);
            }
        }
        written
    }
}

/// Passes timers to madsim when they come near.
struct Housekeeper(Clock);

impl Future for Housekeeper {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let clock = &self.0;
        let mut book = clock.0.book.lock();
        let now = clock.now();
        // Twice as far as needed, so that passes are at least `NEAR` apart.
        let near = now + 2 * NEAR;
        while let Some((deadline, waker)) = book.take(near) {
            clock.wake_at(deadline, waker);
        }
        let look = book.soonest().map(|deadline| Time(deadline.0 - NEAR.as_nanos() as u64));
        let first_poll = book.housekeeper.is_none();
        if let Some(look) = look
            && (first_poll || book.next_look != Some(look))
        {
            clock.wake_at(look, context.waker());
        }
        book.next_look = look;
        if book.housekeeper.as_ref().is_none_or(|housekeeper| !housekeeper.will_wake(context.waker())) {
            book.housekeeper = Some(context.waker().clone());
        }
        Poll::Pending
    }
}

/// Waits until a deadline. Dropping it cancels the wait.
#[must_use = "a sleep does nothing unless awaited"]
pub struct Sleep<C: Borrow<Clock> + Unpin = Clock> {
    clock: C,
    deadline: Time,
    waiting: Option<Waiting>,
}

enum Waiting {
    /// Registered with madsim; cannot be cancelled.
    Near(Waker),
    Far(Written),
}

impl<C: Borrow<Clock> + Unpin> Sleep<C> {
    fn call_off(&mut self) {
        if let Some(Waiting::Far(written)) = self.waiting.take() {
            let waker = self.clock.borrow().0.book.lock().call_off(written);
            drop(waker);
        }
    }
}

impl<C: Borrow<Clock> + Unpin> Future for Sleep<C> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let now = self.clock.borrow().now();
        if let Some(waiting) = &self.waiting {
            if now >= self.deadline {
                return Poll::Ready(());
            }
            let wakes = match waiting {
                Waiting::Near(waker) => waker.will_wake(context.waker()),
                Waiting::Far(written) => self.clock.borrow().0.book.lock().wakes(*written, context.waker()),
            };
            if wakes {
                return Poll::Pending;
            }
            self.call_off();
        }
        self.deadline = self.deadline.max(now + WAIT_MIN);
        let waiting = if self.deadline.since(now) > NEAR {
            Waiting::Far(self.clock.borrow().write_down(self.deadline, context.waker()))
        } else {
            self.clock.borrow().wake_at(self.deadline, context.waker());
            Waiting::Near(context.waker().clone())
        };
        self.waiting = Some(waiting);
        Poll::Pending
    }
}

impl<C: Borrow<Clock> + Unpin> Drop for Sleep<C> {
    fn drop(&mut self) {
        self.call_off();
    }
}
