//! Tasks that are cancelled with their owner, and timeouts.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::future::{Either, select};
use futures_util::task::AtomicWaker;
use tokio::sync::oneshot;

use crate::Host;

/// A running task; dropping it ends the task at its next wait.
#[must_use = "dropping a Task cancels it"]
pub struct Task {
    leash: Arc<Leash>,
    over: oneshot::Receiver<()>,
}

/// A task's cancellation state. Like `futures_util::future::Abortable`, but without registering the waker on every
/// poll, which costs as much as many polls do.
#[derive(Default)]
struct Leash {
    is_ended: AtomicBool,
    waker: AtomicWaker,
}

impl Leash {
    fn is_ended(&self) -> bool {
        self.is_ended.load(Ordering::Acquire)
    }

    fn end(&self) {
        self.is_ended.store(true, Ordering::Release);
        self.waker.wake();
    }

    /// Polls the task's future, unless its owner has ended it. `known` is the waker that [`Leash::end`] would wake.
    fn poll(
        &self,
        future: Pin<&mut impl Future<Output = ()>>,
        known: &mut Option<Waker>,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        let waker = context.waker();
        if known.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            self.waker.register(waker);
            *known = Some(waker.clone());
        }
        if self.is_ended() || future.poll(context).is_ready() || self.is_ended() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }
}

impl Task {
    /// True once the task has been told to end.
    pub fn is_ended(&self) -> bool {
        self.leash.is_ended()
    }

    /// Cancels the task and waits until its future is dropped.
    pub async fn end(mut self) {
        self.leash.end();
        // Nothing is sent: the task drops the sender when it ends.
        let _over = (&mut self.over).await;
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.leash.end();
    }
}

/// Runs `future` concurrently for as long as the returned [`Task`] is held.
pub fn spawn<H: Host>(host: &H, future: impl Future<Output = ()> + Send + 'static) -> Task {
    let leash = Arc::<Leash>::default();
    let held = leash.clone();
    // Box it first: the future is large, and each wrapper would move it again.
    let mut future = Box::pin(future);
    let (running, over) = oneshot::channel();
    host.spawn_detached(async move {
        let mut known = None;
        poll_fn(|context| held.poll(future.as_mut(), &mut known, context)).await;
        drop(future);
        // Break the reference cycle between the task and its waker.
        held.waker.take();
        drop(running);
    });
    Task { leash, over }
}

/// Runs `work` on a thread that may block on the disk of `path`, and returns its result: see [`Host::spawn_on_disk`].
/// Once started, it runs to completion even if the caller is cancelled.
pub async fn on_disk<H: Host, T: Send + 'static>(
    host: &H,
    path: &str,
    work: impl Future<Output = T> + Send + 'static,
) -> T {
    let (sender, receiver) = oneshot::channel();
    host.spawn_on_disk(path, async move {
        let _nobody_waits = sender.send(work.await);
    });
    match receiver.await {
        Ok(output) => output,
        // The process is ending, and this task with it.
        Err(_) => std::future::pending().await,
    }
}

/// Lets the tasks run that are ready.
pub async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// The time given to [`timeout`] ran out first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elapsed;

/// Waits for `future`, but no longer than `duration`.
pub async fn timeout<H: Host, T>(
    host: &H,
    duration: Duration,
    future: impl Future<Output = T> + Send,
) -> Result<T, Elapsed> {
    match select(pin!(future), pin!(host.sleep(duration))).await {
        Either::Left((output, _)) => Ok(output),
        Either::Right(_) => Err(Elapsed),
    }
}
