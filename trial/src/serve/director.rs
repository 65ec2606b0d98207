//! The course of `trial test`. It runs inside the simulation, so a replay repeats it.
//!
//! ```text
//! wait for the application ─▶ feed it under faults ─▶ heal ─▶ let it drain ─▶ tell the outside to stop it
//! ```

use std::time::Duration;

use audit::{Expectation, Traffic, is_drained, is_idle, last_progress};
use futures_util::future::join_all;
use futures_util::future::join3;
use model::Time;
use parking_lot::Mutex;
use sim::World;
use tokio::sync::oneshot;

use super::gateway::Link;
use super::wire::{Event, Wire};
use super::{ScheduledFault, Signal, TestPlan, feed, generated};
use crate::workload::WorkloadContext;

/// Allows for a command that compiles the application first.
const START_MAX: Duration = Duration::from_secs(120);
/// How long after its first request an application that neither fetches nor produces is taken for started.
const CONNECTED_MAX: Duration = Duration::from_secs(10);
/// Lets a consumer look up the positions of its other partitions before the first record is fed.
const POSITIONING: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(50);
const DRAIN_POLL: Duration = Duration::from_millis(500);
/// The longest wait for a generated fault to meet its request: more than the default of `auto.commit.interval.ms`.
const TRIGGER_MAX: Duration = Duration::from_secs(6);
/// The longest wait for the application to recover from a generated fault before the next one.
const RECOVERY_MAX: Duration = Duration::from_secs(8);
const BETWEEN_FAULTS: std::ops::Range<Duration> = Duration::from_millis(300)..Duration::from_millis(900);
/// The default of `session.timeout.ms` and a rebalance: so long the partitions of a killed consumer may have no owner.
const SESSION_TIMEOUT: Duration = Duration::from_secs(50);

pub(super) struct Director<'a> {
    pub(super) world: World,
    pub(super) wire: Wire,
    pub(super) link: Link,
    pub(super) context: WorkloadContext,
    pub(super) test: &'a TestPlan,
    pub(super) expectations: &'a [Expectation],
    /// What the test was asked to do and did not, a sentence each.
    pub(super) missed: Mutex<Vec<String>>,
}

impl Director<'_> {
    /// Never returns: the outside ends the session when the application has stopped.
    pub(super) async fn run(&self) {
        if self.wait_for_application().await {
            let began = self.world.now();
            self.wire.lock().tap.traffic_mut().into_iter().for_each(|traffic| traffic.began = began);
            let end = began + self.test.lasts.0;
            let feeds = self.test.feeds.iter().map(|one| feed::run(&self.world, &self.context, &self.wire, one, end));
            let scheduled = join_all(self.test.faults.iter().map(|fault| self.inject_scheduled(fault, began)));
            let faults = async {
                self.inject_generated(end).await;
                self.world.sleep_until(end).await;
                let _the_run_is_over = self.wire.events.send(Event::Heal);
            };
            join3(join_all(feeds), scheduled, faults).await;
            self.drain().await;
        }
        let now = self.world.now();
        self.wire.lock().tap.traffic_mut().into_iter().for_each(|traffic| traffic.ended = Some(now));
        self.link.signal(Signal::Stop);
        std::future::pending().await
    }

    /// Adds what is missing if the application has ended the session early.
    pub(super) fn finish(self) -> Vec<String> {
        let (mut missed, wire) = (self.missed.into_inner(), self.wire.lock());
        let Some(traffic) = wire.tap.traffic() else { return missed };
        let ended = format!("the application exited after {}", traffic.clock(self.world.now()));
        if !traffic.has_clients() {
            missed.push(
                "the application sent no request; it must connect to the address in KAFKA_BOOTSTRAP_SERVERS".into(),
            );
        } else if traffic.written().is_empty() && traffic.fetched().is_empty() {
            missed.push("the application neither produced nor fetched".into());
        } else if traffic.ended.is_none() {
            let is_late =
                |fault: &&ScheduledFault| traffic.began == Time::ZERO || self.world.now() < traffic.began + fault.at.0;
            missed.extend(
                self.test.faults.iter().filter(is_late).map(|fault| format!("{ended}, before the fault '{fault}'")),
            );
            if traffic.faults.is_empty() && self.test.profile != super::FaultProfile::None {
                missed.push(format!("{ended}, before the first fault; keep it running, or pass --faults none"));
            }
        }
        missed
    }

    async fn wait_for_application(&self) -> bool {
        if !self.wait_until(self.world.now() + START_MAX, Traffic::has_clients).await {
            return false;
        }
        let has_begun = |traffic: &Traffic| {
            let fetched = traffic.fetched();
            let is_read = |feed: &super::Feed| fetched.iter().any(|partition| *partition.topic == *feed.topic);
            self.test.feeds.iter().all(is_read) && !(fetched.is_empty() && traffic.written().is_empty())
        };
        self.wait_until(self.world.now() + CONNECTED_MAX, has_begun).await;
        if !self.test.feeds.is_empty() {
            self.world.sleep(POSITIONING).await;
        }
        true
    }

    async fn inject_scheduled(&self, fault: &ScheduledFault, began: Time) {
        self.world.sleep_until(began + fault.at.0).await;
        if let Err(reason) = self.inject(fault.words.clone()).await {
            self.missed.lock().push(format!("the fault '{fault}' was not injected: {reason}"));
        }
    }

    /// One fault at a time, each when the application has recovered from the one before.
    async fn inject_generated(&self, end: Time) {
        let mut stream = self.world.stream("test/faults");
        let mut deck = Vec::new();
        while self.world.now() < end {
            self.world.sleep_until(end.min(self.world.now() + stream.duration(BETWEEN_FAULTS))).await;
            if deck.is_empty() {
                deck = generated::deck(self.test.profile, &mut stream);
            }
            let next = self.with_traffic(|traffic| generated::draw(&mut deck, traffic, self.test.copies, &mut stream));
            let Some((words, lasts)) = next.flatten().filter(|(_, lasts)| self.world.now() + *lasts < end) else {
                continue;
            };
            // The cluster may not allow it at this moment, such as with a leader that is still out of sync.
            let Ok(id) = self.inject(words).await else { continue };
            let is_armed = || self.wire.lock().armed.iter().any(|armed| armed.id == id);
            let deadline = end.min(self.world.now() + TRIGGER_MAX);
            while is_armed() && self.world.now() < deadline {
                self.world.sleep(POLL).await;
            }
            if is_armed() {
                self.wire.lock().armed.retain(|armed| armed.id != id);
                continue;
            }
            self.world.sleep_until(end.min(self.world.now() + lasts)).await;
            let over = self.world.now();
            self.wait_until(end.min(over + RECOVERY_MAX), |traffic| Some(over) < last_progress(traffic)).await;
        }
    }

    async fn drain(&self) {
        let healed = self.world.now();
        let is_over = |traffic: &Traffic| {
            let (now, progress) = (self.world.now(), last_progress(traffic));
            let killed = traffic.faults.iter().rfind(|fault| fault.ends_process).map(|fault| fault.began);
            let has_owners = |killed: Time| {
                killed + SESSION_TIMEOUT < now || self.test.copies == 1 && Some(killed + POSITIONING) < progress
            };
            is_drained(traffic, self.expectations, now)
                || is_idle(traffic, healed, now) && killed.is_none_or(has_owners)
        };
        loop {
            self.world.sleep(DRAIN_POLL).await;
            if healed + self.test.drain_max.0 <= self.world.now() || self.with_traffic(is_over) != Some(false) {
                return;
            }
        }
    }

    async fn inject(&self, words: String) -> Result<u32, String> {
        let (done, id) = oneshot::channel();
        let _the_run_is_over = self.wire.events.send(Event::Inject(words, done));
        id.await.unwrap_or_else(|_| Err("the run has ended".into()))
    }

    /// False if the deadline passes first.
    async fn wait_until(&self, deadline: Time, is_met: impl Fn(&Traffic) -> bool) -> bool {
        while self.with_traffic(&is_met) != Some(true) {
            if deadline <= self.world.now() {
                return false;
            }
            self.world.sleep(POLL).await;
        }
        true
    }

    fn with_traffic<T>(&self, look: impl FnOnce(&Traffic) -> T) -> Option<T> {
        self.wire.lock().tap.traffic().map(look)
    }
}
