//! Limits a warning that can recur at any rate to one per interval.

use std::time::Duration;

use model::Time;
use parking_lot::Mutex;

const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Warning(Mutex<Option<Time>>);

impl Warning {
    pub(crate) fn is_due(&self, now: Time) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| INTERVAL <= now.since(last));
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}
