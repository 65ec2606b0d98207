//! Looks at the traffic of a test, and waits for a state of the application.

use std::time::Duration;

use audit::{Mark, Traffic, Usage, timeouts_end};
use model::Time;

use super::Director;
use crate::serve::Signal;

const POLL: Duration = Duration::from_millis(50);
/// The least time that the application gets for a step, whatever `--drain` says: more than any default commit interval.
pub(super) const PATIENCE_MIN: Duration = Duration::from_secs(40);

impl Director<'_> {
    /// Tells the user what the test waits for, if that takes long.
    pub(super) fn announce(&self, what: &'static str) {
        self.link.signal(Signal::Waiting { since: self.world.now(), what });
    }

    pub(super) async fn wait_for_work(&self, since: Time) -> bool {
        self.announce("the application to fetch or write a record");
        self.wait_patiently(self.patience(), || self.with_traffic(Traffic::last_work).flatten() > Some(since)).await
    }

    /// Waits for `time`, counted from the end of the timeouts that the application must await. False if that passes.
    pub(super) async fn wait_patiently(&self, time: Duration, is_met: impl Fn() -> bool) -> bool {
        let nominal = self.world.now() + time;
        let mut deadline = nominal;
        while !self.poll(deadline, &is_met).await {
            let now = self.world.now();
            deadline = self.with_traffic(|traffic| timeouts_end(traffic, nominal, now)).unwrap_or(Time::ZERO) + time;
            if deadline <= now {
                return false;
            }
        }
        true
    }

    pub(super) async fn wait_until_awake(&self) {
        self.poll(Time(u64::MAX), || !self.wire.lock().is_suspended).await;
    }

    /// False if the time passes first.
    pub(super) async fn wait(&self, time: Duration, is_met: impl Fn(&Traffic) -> bool) -> bool {
        self.poll(self.world.now() + time, || self.with_traffic(&is_met) == Some(true)).await
    }

    pub(super) async fn poll(&self, deadline: Time, is_met: impl Fn() -> bool) -> bool {
        while !is_met() {
            if deadline <= self.world.now() {
                return false;
            }
            self.world.sleep(POLL).await;
        }
        true
    }

    pub(super) fn patience(&self) -> Duration {
        self.test.drain_max.0.max(PATIENCE_MIN) + self.state.startup.get()
    }

    pub(super) fn is_armed(&self, id: u32) -> bool {
        self.wire.lock().armed.iter().any(|armed| armed.id == id)
    }

    pub(super) fn mark(&self) -> Option<Mark> {
        self.with_traffic(|traffic| Mark::new(traffic, self.world.now()))
    }

    pub(super) fn usage(&self) -> Option<Usage> {
        self.with_traffic(|traffic| Usage::of(traffic, self.world.now()))
    }

    pub(super) fn with_traffic<T>(&self, look: impl FnOnce(&Traffic) -> T) -> Option<T> {
        self.wire.lock().tap.traffic().map(look)
    }

    pub(super) fn change_traffic(&self, change: impl FnOnce(&mut Traffic)) {
        if let Some(traffic) = self.wire.lock().tap.traffic_mut() {
            change(traffic);
        }
    }
}
