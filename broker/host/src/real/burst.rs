//! One hand-over for all the writes that a task makes before it next waits.
//!
//! A producer's batches arrive together. To [hand over](super::blocking) before each of their writes would wake a
//! thread each time, and that thread would begin a sync before the last batch is appended.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use super::blocking::blocking;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The task may ask for a burst.
    Polled,
    /// It has asked, and is polled again at once.
    Requested,
    Running,
    /// The thread polls no task of the host, or too many bursts are running.
    Unavailable,
}

thread_local! {
    static STAGE: Cell<Stage> = const { Cell::new(Stage::Unavailable) };
    static DEFERRED: RefCell<Vec<Box<dyn FnOnce()>>> = const { RefCell::new(Vec::new()) };
}

/// The bursts that may run at once. Each has a thread beside the workers, on which it also decompresses batches.
#[derive(Clone)]
pub(super) struct Bursts(Arc<Semaphore>);

impl Bursts {
    pub(super) fn new(runtime: &Handle) -> Bursts {
        Bursts(Arc::new(Semaphore::new(runtime.metrics().num_workers())))
    }

    /// Runs a task that may call [`begin`].
    pub(super) fn run<F: Future<Output = ()>>(&self, task: F) -> impl Future<Output = ()> + use<F> {
        let (mut task, turns) = (Box::pin(task), self.0.clone());
        poll_fn(move |context| {
            let mut poll_in = |stage| {
                STAGE.set(stage);
                (task.as_mut().poll(context), STAGE.replace(Stage::Unavailable))
            };
            let (poll, stage) = poll_in(Stage::Polled);
            if stage != Stage::Requested || poll.is_ready() {
                return poll;
            }
            let Ok(_turn) = turns.try_acquire() else { return poll_in(Stage::Unavailable).0 };
            let (poll, _) = blocking(|| poll_in(Stage::Running));
            DEFERRED.take().into_iter().for_each(|action| action());
            poll
        })
    }
}

/// See [`Host::begin_burst`](crate::Host::begin_burst).
pub(super) fn begin() -> impl Future<Output = ()> {
    poll_fn(|_| match STAGE.get() {
        Stage::Polled | Stage::Requested => {
            STAGE.set(Stage::Requested);
            Poll::Pending
        }
        Stage::Running | Stage::Unavailable => Poll::Ready(()),
    })
}

/// See [`Host::after_burst`](crate::Host::after_burst).
pub(super) fn defer(action: impl FnOnce() + 'static) -> bool {
    let is_running = STAGE.get() == Stage::Running;
    if is_running {
        DEFERRED.with_borrow_mut(|deferred| deferred.push(Box::new(action)));
    }
    is_running
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "these tests wait on a real runtime")]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn an_action_runs_when_the_task_next_waits() {
        let (log, logged) = mpsc::channel();
        let task = async move {
            let note = |text| {
                let log = log.clone();
                move || log.send(text).unwrap()
            };
            assert!(!defer(note("before the burst")));
            begin().await;
            assert!(defer(note("action")));
            begin().await;
            note("second write")();
            crate::yield_now().await;
            assert!(!defer(note("after the burst")));
            note("next poll")();
        };
        tokio::spawn(Bursts::new(&Handle::current()).run(task)).await.unwrap();
        assert_eq!(Vec::from_iter(logged), ["second write", "action", "next poll"]);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_stalled_burst_blocks_no_other_task_and_a_burst_over_the_limit_is_not_begun() {
        let (bursts, (thaw, thawed)) = (Bursts::new(&Handle::current()), mpsc::channel());
        let other = bursts.run(async move {
            begin().await;
            thaw.send(defer(|| {})).unwrap();
        });
        let stalled = bursts.run(async move {
            begin().await;
            tokio::spawn(other);
            assert_eq!(thawed.recv_timeout(PATIENCE), Ok(false));
        });
        tokio::spawn(stalled).await.unwrap();
    }
}
