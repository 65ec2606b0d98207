//! The time that threads sleep between their requests to outside services.
//!
//! A thread that polls a job, or backs off from a rate limit, counts on its sleep having passed for the service too.
//! That shows only at its next request, so the sleep is skipped, and made up for then.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use nix::unistd::Pid;

use super::duration;
use super::services::CATCH_UP_MAX;
use crate::page::SECOND;

/// A shorter wait may be for a lock, and says nothing about the cause of the next request.
const INPUT_WAIT_MIN: i64 = SECOND / 100;

/// By thread: when it last used a service, and the simulated nanoseconds that it has slept since.
#[derive(Default)]
pub(super) struct Sleeps(BTreeMap<Pid, (Instant, i64)>);

impl Sleeps {
    pub(super) fn used_service(&mut self, thread: Pid) {
        if self.0.insert(thread, (Instant::now(), 0)).is_none() {
            self.0.retain(|_, (at, _)| at.elapsed() < duration(CATCH_UP_MAX));
        }
    }

    /// A call has lasted until its timeout.
    pub(super) fn slept(&mut self, thread: Pid, time: i64) {
        self.0.entry(thread).and_modify(|(_, slept)| *slept = slept.saturating_add(time));
    }

    /// A call has ended for another reason.
    pub(super) fn waited(&mut self, thread: Pid, time: i64) {
        if INPUT_WAIT_MIN <= time {
            self.got_input(thread);
        }
    }

    /// Its next request is new work.
    pub(super) fn got_input(&mut self, thread: Pid) {
        self.0.entry(thread).and_modify(|(_, slept)| *slept = 0);
    }

    pub(super) fn forget(&mut self, thread: Pid) {
        self.0.remove(&thread);
    }

    /// The real time that has to pass before its next request.
    pub(super) fn owed(&self, thread: Pid) -> Option<Duration> {
        let (at, slept) = self.0.get(&thread)?;
        duration(CATCH_UP_MAX.min(*slept)).checked_sub(at.elapsed())
    }
}
