//! Says from time to time what a long run is waiting for.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const INTERVAL: Duration = Duration::from_secs(30);

/// What a run waits for, and how many faults it has had.
pub(super) struct Status(Mutex<(&'static str, usize)>);

impl Status {
    /// Another thread reports, so that a run which hangs is not silent.
    pub(super) fn watch<T>(say: impl Fn(&str) + Send, run: impl FnOnce(&Status) -> T) -> T {
        let (status, began) = (&Status(Mutex::new(("the cluster to start", 0))), Instant::now());
        std::thread::scope(|scope| {
            let (_running, ended) = channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    say(&format!("after {} s, {}", began.elapsed().as_secs(), status.text()));
                }
            });
            run(status)
        })
    }

    pub(super) fn waits_for(&self, what: &'static str) {
        self.0.lock().0 = what;
    }

    pub(super) fn count_fault(&self) {
        self.0.lock().1 += 1;
    }

    pub(super) fn text(&self) -> String {
        match *self.0.lock() {
            (what, 0) => format!("waiting for {what}"),
            (what, faults) => format!("waiting for {what} (faults so far: {faults})"),
        }
    }
}
