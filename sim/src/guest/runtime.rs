//! The tokio runtime of a guest. It is tokio's own, so that dependencies need no patch, and it never blocks.
//!
//! The runtime gets a turn when it has work: see [`idle`].
//! Its queues are first in, first out. To vary the order, a task often gets little or no cooperative budget, and
//! so goes to the end of the queue at one of its next awaits of a tokio resource. That and the seed of `select!` need
//! `--cfg tokio_unstable`. No hook can delay a first poll, so tasks start in the order in which they were spawned.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use model::Time;
use tokio::runtime::{Builder, Runtime, RuntimeMetrics};

use super::{Environment, TICK, idle};
use crate::clock::Sleep;
use crate::panics::{IN_DESTRUCTOR, stop};
use crate::streams::Stream;

/// The simulated task that runs a runtime.
pub(super) struct Driver {
    runtime: Option<Runtime>,
    metrics: RuntimeMetrics,
    environment: Arc<Environment>,
    /// Until the runtime's next timer.
    sleep: Option<Sleep>,
}

pub(super) fn build(stream: Stream) -> Runtime {
    let mut builder = Builder::new_current_thread();
    seed(builder.enable_time(), stream);
    builder.build().unwrap_or_else(|error| stop(format!("cannot start a tokio runtime: {error}")))
}

#[cfg(tokio_unstable)]
fn seed(builder: &mut Builder, mut stream: Stream) {
    use tokio::runtime::{RngSeed, UnhandledPanic};
    use tokio::task::coop;

    /// What tokio gives a task for one poll.
    const BUDGET: u64 = 128;

    builder
        .rng_seed(RngSeed::from_bytes(&stream.bits().to_le_bytes()))
        .event_interval(stream.between(1..9) as u32)
        .global_queue_interval(stream.between(2..9) as u32)
        .unhandled_panic(UnhandledPanic::ShutdownRuntime);
    let stream = crate::Confined::new(stream);
    builder.on_before_task_poll(move |_| {
        let left = stream.lock().pick(&[0, 0, 0, 1, 2, BUDGET, BUDGET, BUDGET]).copied().unwrap_or(BUDGET);
        for _ in left..BUDGET {
            if let Poll::Ready(unit) = coop::poll_proceed(&mut Context::from_waker(std::task::Waker::noop())) {
                unit.made_progress();
            }
        }
    });
}

#[cfg(not(tokio_unstable))]
fn seed(_: &mut Builder, _: Stream) {}

impl Driver {
    /// In a round tokio polls a few tasks, and then fires the timers that are due. If the length of its queue is
    /// unknown, a second round polls the tasks of those timers.
    const ROUNDS: u32 = if cfg!(tokio_unstable) { 1 } else { 2 };

    pub(super) fn new(runtime: Runtime, environment: Arc<Environment>) -> Driver {
        Driver { metrics: runtime.metrics(), runtime: Some(runtime), environment, sleep: None }
    }

    fn take_turn(&self) {
        let mut rounds = 0..Driver::ROUNDS;
        // tokio does not park while the future of `block_on` is woken.
        let turn = poll_fn(|context| {
            context.waker().wake_by_ref();
            if rounds.next().is_some() { Poll::Pending } else { Poll::Ready(()) }
        });
        let (result, panics) = self.environment.enter(|| self.runtime.as_ref().map(|runtime| runtime.block_on(turn)));
        if let Some(panic) = panics.iter().find(|panic| panic.ends_with(IN_DESTRUCTOR)) {
            stop(panic.clone());
        }
        let has_failed = result.is_err() || !panics.is_empty() && !self.has_survived();
        if has_failed {
            // The task has not caught its last panic. tokio's own comes after that one.
            let own = panics.into_iter().rfind(|panic| !panic.contains("a spawned task panicked"));
            let hint = if cfg!(tokio_unstable) { "" } else { " (if the task catches it, add `--cfg tokio_unstable`)" };
            stop(format!("{}{hint}", own.or(result.err()).unwrap_or_default()));
        }
    }

    /// Whether the tasks have caught all their panics. One that tokio catches shuts the runtime down, which then
    /// cancels each new task. Without `tokio_unstable` there is no telling.
    fn has_survived(&self) -> bool {
        cfg!(tokio_unstable) && !self.environment.tokio.spawn(async {}).is_finished()
    }

    /// The tick at which the runtime's next timer is due, or an earlier one.
    fn next_turn(&self, next_tick: Time) -> Time {
        let (wait, _) = self.environment.enter(|| idle::next_timer(self.runtime.as_ref()?));
        let wait = wait.unwrap_or_else(|panic| stop(panic)).unwrap_or_default();
        // tokio counts from the last tick.
        next_tick + TICK * (wait.as_millis() as u32).saturating_sub(1)
    }

    fn has_ready_tasks(&self) -> bool {
        #[cfg(tokio_unstable)]
        if 0 < self.metrics.worker_local_queue_depth(0) {
            return true;
        }
        0 < self.metrics.global_queue_depth()
    }
}

impl Future for Driver {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.environment.driver.lock().get_or_insert_with(|| {
            idle::watch(self.metrics.clone(), context.waker().clone());
            context.waker().clone()
        });
        let admitted = self.environment.admit_poll();
        let (Ok(next_tick) | Err(next_tick)) = admitted;
        if admitted.is_err() {
            self.environment.wake_driver_at(next_tick);
            return Poll::Pending;
        }
        self.take_turn();
        if self.has_ready_tasks() {
            context.waker().wake_by_ref();
        } else if *self.environment.alarm.lock() != next_tick {
            let mut sleep = self.environment.clocks.world.sleep_until(self.next_turn(next_tick));
            let _pending = Pin::new(&mut sleep).poll(context);
            self.sleep = Some(sleep);
        }
        Poll::Pending
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.environment.driver.lock().take().iter().for_each(idle::forget);
        self.environment.clean_up(|| self.runtime.take().into_iter().for_each(Runtime::shutdown_background));
    }
}
