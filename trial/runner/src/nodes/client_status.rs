//! What a client and the faults that stop it tell each other.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

/// What a client reports about itself.
#[derive(Clone)]
pub struct ClientStatus(pub(super) Arc<Mutex<Status>>, Arc<Semaphore>, Arc<Notify>);

impl Default for ClientStatus {
    fn default() -> ClientStatus {
        ClientStatus(Arc::default(), Arc::new(Semaphore::new(0)), Arc::default())
    }
}

#[derive(Default)]
pub(super) struct Status {
    /// Its current process in the history, if it has one.
    pub(super) process: Option<u64>,
    /// What it still waits for, and the result of its last attempt.
    pub(super) waiting_for: Option<String>,
    life: Life,
}

/// How far the current process of a client has got.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Life {
    /// It has nothing to close, or is of a kind without a clean shutdown.
    #[default]
    Killable,
    /// It is not a member of its group yet.
    Joining,
    Ready,
    Stopping,
}

impl ClientStatus {
    pub(crate) fn life(&self) -> Life {
        self.0.lock().life
    }

    /// A process never goes back to an earlier stage.
    pub(crate) fn reach(&self, life: Life) {
        let mut status = self.0.lock();
        status.life = status.life.max(life);
        if life == Life::Stopping {
            self.2.notify_waiters();
        }
    }

    /// Waits until the process is asked to stop.
    pub(crate) async fn stopping(&self) {
        while self.life() != Life::Stopping {
            self.2.notified().await;
        }
    }

    pub(super) fn request_record(&self) {
        self.1.add_permits(1);
    }

    /// Waits for the request of a `send`, and takes it.
    pub(crate) async fn record_requested(&self) {
        self.1.acquire().await.into_iter().for_each(|permit| permit.forget());
    }

    pub(crate) fn restart(&self) {
        self.0.lock().life = Life::Killable;
    }

    /// The client acts as `process` from now on.
    pub(crate) fn is(&self, process: u64) {
        self.0.lock().process = Some(process);
    }

    /// The client acts no more as `process`.
    pub(crate) fn ended(&self, process: u64) {
        self.0.lock().process.take_if(|current| *current == process);
    }

    /// Notes what the client still waits for.
    pub(crate) fn set_waiting_for(&self, what: String) {
        self.0.lock().waiting_for = Some(what);
    }
}
