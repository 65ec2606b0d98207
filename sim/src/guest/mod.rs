//! A process that runs the user's code, which may call tokio and `std::time` instead of its `Host`.
//!
//! Its main future and the tasks of its `Host` are ordinary simulated tasks. Each of their polls has the node's clocks
//! set, and the process's own tokio runtime entered. One more task runs that runtime's tasks and timers, so they pause
//! and die with the process.

pub(crate) mod clients;
pub(crate) mod idle;
mod runtime;
pub(crate) mod system_clocks;
mod unsupported;

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::future::{BoxFuture, lazy};
use model::{Endpoint, Time};
use tokio::runtime::Handle;
use tracing::Dispatch;

pub use self::unsupported::UNSUPPORTED;
pub(crate) use self::unsupported::is_running;
use crate::activity;
use crate::clock::Clock;
use crate::confined::Confined;
use crate::network::Wiretap;
use crate::panics::{caught, stop};
use crate::process::SimHost;
use crate::wall_clock::WallClock;

/// The resolution of tokio's timers.
const TICK: Duration = Duration::from_millis(1);
/// Further polls wait for the next tick, so that time passes for a task that yields in a loop.
const POLLS_PER_TICK_MAX: u32 = 1_000;
/// A process that uses all its polls for this many ticks in a row is taken to be in an endless loop.
const BUSY_TICKS_MAX: u64 = 1_000;

type Tapper = Box<dyn Fn(&Endpoint) -> Option<Wiretap> + Send + Sync>;

/// How the user's code is observed.
#[derive(Default)]
#[non_exhaustive]
pub struct Guest {
    /// Gets its `tracing` events, in place of the global subscriber.
    pub subscriber: Option<Dispatch>,
    /// Is called for each connection that it opens.
    pub tap: Option<Tapper>,
    /// Observes its Kafka clients.
    pub clients: Option<Box<dyn clients::ClientObserver>>,
}

/// What the tasks of one guest share.
pub(crate) struct Environment {
    guest: Guest,
    node: Arc<str>,
    clocks: Clocks,
    tokio: Handle,
    /// The task that runs tokio's tasks.
    driver: Confined<Option<Waker>>,
    /// The last tick for which that task was given a timer.
    alarm: Confined<Time>,
    load: Confined<Load>,
}

struct Clocks {
    world: Clock,
    origin: Duration,
    wall: Arc<Confined<WallClock>>,
}

struct Load {
    /// Ticks count from the start of the runtime, as tokio's do.
    next_tick: Time,
    polls: u32,
    busy_ticks: u64,
}

/// A future of the user that the simulator polls.
pub(crate) struct Task<T> {
    environment: Arc<Environment>,
    future: Option<BoxFuture<'static, T>>,
}

impl Guest {
    /// Runs `main` in the process of `host`.
    ///
    /// # Panics
    /// If the process has run a guest before.
    pub async fn run<T>(self, host: &SimHost, main: BoxFuture<'static, T>) -> T {
        let (process, core) = (&*host.0, &host.0.core);
        *core.has_guests.lock() = true;
        activity::watch_exits();
        let clocks = Clocks { world: core.clock.clone(), origin: process.origin, wall: process.wall_clock.clone() };
        clocks.set();
        let runtime = runtime::build(core.streams.stream(&format!("tasks/tokio/{:?}", process.crew)));
        let environment = Arc::new(Environment {
            guest: self,
            node: host.name().into(),
            clocks,
            tokio: runtime.handle().clone(),
            driver: Confined::default(),
            alarm: Confined::new(Time::ZERO),
            load: Confined::new(Load { next_tick: core.clock.now() + TICK, polls: 0, busy_ticks: 0 }),
        });
        assert!(process.guest.set(environment.clone()).is_ok(), "a process runs only one guest");
        core.tasks.spawn(process.crew, Box::pin(runtime::Driver::new(runtime, environment.clone())));
        environment.task(main).await
    }
}

impl Clocks {
    fn set(&self) {
        let now = self.world.now();
        self.world.set_system_clocks(now.since(Time::ZERO) + self.origin, self.wall.lock().read_exactly(now));
    }
}

impl Environment {
    pub(crate) fn task<T>(self: &Arc<Self>, future: BoxFuture<'static, T>) -> Task<T> {
        Task { environment: self.clone(), future: Some(future) }
    }

    pub(crate) fn tap(&self, endpoint: &Endpoint) -> Option<Wiretap> {
        self.guest.tap.as_ref()?(endpoint)
    }

    pub(crate) fn clients(&self) -> Option<&dyn clients::ClientObserver> {
        self.guest.clients.as_deref()
    }

    /// Counts a poll. Returns the time of the next tick, as an error if the poll must wait for it.
    fn admit_poll(&self) -> Result<Time, Time> {
        let (now, load) = (self.clocks.world.now(), &mut *self.load.lock());
        if load.next_tick <= now {
            let tick = TICK.as_nanos() as u64;
            let busy_ticks = if POLLS_PER_TICK_MAX < load.polls { load.busy_ticks + 1 } else { 0 };
            *load = Load { next_tick: Time(now.0 + tick - (now.0 - load.next_tick.0) % tick), polls: 0, busy_ticks };
        }
        if BUSY_TICKS_MAX <= load.busy_ticks {
            stop(unsupported::busy_loop());
        }
        load.polls += 1;
        if load.polls <= POLLS_PER_TICK_MAX { Ok(load.next_tick) } else { Err(load.next_tick) }
    }

    /// Makes sure that the runtime gets a turn at `next_tick`.
    fn wake_driver_at(&self, next_tick: Time) {
        if let Some(driver) = &*self.driver.lock()
            && std::mem::replace(&mut *self.alarm.lock(), next_tick) != next_tick
        {
            self.clocks.world.wake_at(next_tick, driver);
        }
    }

    /// Runs the user's code as [`unsupported::watch`] does, and ends the process if that cannot be simulated.
    fn enter<T>(&self, poll: impl FnOnce() -> T) -> (Result<T, String>, Vec<String>) {
        self.clocks.set();
        let _subscriber = self.guest.subscriber.as_ref().map(tracing::dispatcher::set_default);
        activity::as_application(&self.node, || unsupported::watch(poll)).unwrap_or_else(|error| stop(error))
    }

    /// Runs destructors, which may spawn. They would not run in a process that was killed, so a panic does not count.
    fn clean_up(&self, destroy: impl FnOnce()) {
        let _subscriber = self.guest.subscriber.as_ref().map(tracing::dispatcher::set_default);
        let _tokio = self.tokio.enter();
        let _ignored = activity::as_application(&self.node, || caught(destroy));
    }
}

impl<T> Future for Task<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let Task { environment, future: Some(future) } = self.get_mut() else { return Poll::Pending };
        let next_tick = match environment.admit_poll() {
            Ok(next_tick) => next_tick,
            Err(next_tick) => {
                environment.clocks.world.wake_at(next_tick, context.waker());
                return Poll::Pending;
            }
        };
        // Unlike `Handle::enter`, `block_on` also gives `select!` the runtime's seeded generator.
        let once = lazy(|_| future.as_mut().poll(context));
        let (poll, _caught_by_the_user) = environment.enter(|| environment.tokio.block_on(once));
        // This task may have set one of tokio's timers.
        environment.wake_driver_at(next_tick);
        poll.unwrap_or_else(|panic| stop(panic))
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.environment.clean_up(|| self.future = None);
    }
}
