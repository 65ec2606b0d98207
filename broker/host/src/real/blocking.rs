//! Calls that may wait for a disk. Even a write to the page cache does, if the file system is frozen or too many pages
//! are dirty.
//!
//! A thread that serves connections first hands its other tasks to another thread, so a call blocks only its own task.
//! That cannot wait until the call turns out to be slow: no other tokio worker can take the task that was woken last.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::runtime::{Handle, RuntimeFlavor};

use crate::STALLED_AFTER;

/// Runs `call` on this thread, which serves no other task meanwhile.
pub(super) fn blocking<T>(call: impl FnOnce() -> T) -> T {
    let is_serving = !super::disk_threads::is_disk_thread()
        && Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if is_serving { tokio::task::block_in_place(call) } else { call() }
}

/// When each running call to one disk began.
#[derive(Default)]
pub(super) struct Calls(Mutex<Vec<Instant>>);

impl Calls {
    /// As [`blocking`], and notes when the call began.
    #[allow(clippy::disallowed_methods, reason = "this measures the real device")]
    pub(super) fn run<T>(&self, call: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.running().push(began);
        let result = blocking(call);
        let mut running = self.running();
        if let Some(place) = running.iter().position(|other| *other == began) {
            running.remove(place);
        }
        result
    }

    pub(super) fn is_stalled(&self) -> bool {
        STALLED_AFTER <= self.longest_wait()
    }

    pub(super) fn longest_wait(&self) -> Duration {
        self.running().first().map_or(Duration::ZERO, Instant::elapsed)
    }

    fn running(&self) -> MutexGuard<'_, Vec<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "it waits on a real runtime")]
mod tests {
    use std::sync::{Arc, mpsc};

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_stalled_call_blocks_only_its_own_task() {
        let (calls, (thaw, thawed)) = (Arc::new(Calls::default()), mpsc::channel());
        let watched = calls.clone();
        let stalled = tokio::spawn(async move {
            tokio::spawn(async move {
                while !watched.is_stalled() {
                    tokio::time::sleep(STALLED_AFTER / 10).await;
                }
                thaw.send(())
            });
            (calls.run(|| thawed.recv_timeout(30 * STALLED_AFTER)), calls.is_stalled())
        });
        assert_eq!(stalled.await.unwrap(), (Ok(()), false));
    }
}
