//! The course of `trial test`. It runs inside the simulation, so a replay repeats it.
//!
//! ```text
//! wait for the application ─▶ feed it under faults ─▶ heal ─▶ let it drain ─▶ tell the outside to stop it
//!                              └─ for each generated fault: wait for work, inject, wait for the recovery
//! ```
//! Each step waits for a state of the application, not for a time, so a slow machine only makes the run longer.

mod deck;
mod faults;
mod further;
mod waiting;

use std::cell::Cell;
use std::time::Duration;

use audit::{Checks, Mark, Traffic, is_complete, is_quiet};
use futures_util::future::{join, join_all};
use model::Time;
use parking_lot::Mutex;
use scenarios::Scenario;
use sim::World;

use self::faults::Halt;
use super::edges::source::Source;
use super::edges::{Edge, Edges, Role};
use super::feed;
use super::traffic::gateway::Link;
use super::traffic::wire::Wire;
use super::{FaultProfile, Feed, Order, Plan, ScheduledFault, Signal, TestPlan};
use runner::aimed::generated::Kind;
use runner::workload::WorkloadContext;

/// Allows for a command that compiles the application first, and for an application that warms up.
const START_MAX: Duration = Duration::from_secs(120);
/// How long after its first fetch an application may take to fetch from the other partitions of the feed.
const POSITIONING_MAX: Duration = Duration::from_secs(10);
/// Lets the signals that end the faults reach the application.
const HEALING: Duration = Duration::from_millis(300);
/// The check for complete outputs reads all the traffic.
const COMPLETENESS_POLL: Duration = Duration::from_secs(1);
/// Each time the user's commands run, and the recording gets all their rows.
const TABLE_POLL: Duration = Duration::from_secs(3);

pub(super) struct Director<'a> {
    pub(super) world: World,
    pub(super) wire: Wire,
    pub(super) link: Link,
    pub(super) edges: Edges,
    pub(super) context: WorkloadContext,
    pub(super) scenario: &'a Scenario,
    pub(super) plan: &'a Plan,
    pub(super) test: &'a TestPlan,
    pub(super) checks: &'a Checks,
    pub(super) state: State,
}

#[derive(Default)]
pub(super) struct State {
    is_feed_over: Cell<bool>,
    /// How long the application took to start. It needs that again after each restart.
    startup: Cell<Duration>,
    /// The generated faults that are still to come, the next one first.
    deck: Mutex<Vec<Kind>>,
    /// How many of the `further` faults are to come. None until they are chosen.
    further_left: Cell<Option<usize>>,
    remarks: Mutex<Remarks>,
}

/// A sentence each.
#[derive(Default)]
pub(super) struct Remarks {
    /// What the test was asked to do and did not.
    pub(super) missed: Vec<String>,
    pub(super) notes: Vec<String>,
}

impl Director<'_> {
    /// Never returns: the outside ends the session when the application has stopped.
    pub(super) async fn run(&self) {
        let started = self.world.now();
        if self.wait_for_application().await {
            let began = self.world.now();
            self.state.startup.set(began.since(started));
            self.change_traffic(|traffic| traffic.began = began);
            let feeds = self.test.feeds.iter().map(|one| self.feed(one));
            let feeds = async {
                self.state.is_feed_over.set(!join_all(feeds).await.is_empty());
            };
            match join(feeds, self.inject_faults(began)).await.1 {
                Err(Halt::Duplicate) => self.change_traffic(|traffic| traffic.is_cut_short = true),
                Err(Halt::Missed(reason)) => {
                    self.state.remarks.lock().missed.push(reason);
                    self.drain().await;
                }
                Ok(()) => self.drain().await,
            }
        }
        let now = self.world.now();
        self.change_traffic(|traffic| traffic.ended = Some(now));
        self.announce("the application to stop");
        self.link.signal(Signal::Stop);
        std::future::pending().await
    }

    async fn feed(&self, feed: &Feed) {
        if let Some(edge) = self.plan.source(&feed.topic) {
            return self.source(edge, feed).run().await;
        }
        let contents = self.plan.feed_contents.get(&feed.topic).cloned().unwrap_or_default();
        let (context, wire, allowance) = (self.context.clone(), self.wire.clone(), self.wire.allowance.subscribe());
        let (feed, schemas) = (feed.clone(), self.plan.schemas.clone());
        feed::run(&self.world, feed::Feeder { context, wire, feed, contents, schemas, allowance }).await;
    }

    fn source<'a>(&'a self, edge: &'a Edge, feed: &'a Feed) -> Source<'a> {
        let contents = self.plan.feed_contents.get(&feed.topic).cloned().unwrap_or_default();
        let is_ordered =
            self.checks.pipelines.iter().any(|one| one.is_ordered() && one.topics().next() == Some(&edge.name));
        Source { world: &self.world, edges: &self.edges, edge, feed, contents, is_ordered }
    }

    fn topic_feeds(&self) -> impl Iterator<Item = &Feed> {
        self.test.feeds.iter().filter(|feed| self.plan.source(&feed.topic).is_none())
    }

    /// Adds what is missing if the application has ended the session early.
    pub(super) fn finish(self) -> Remarks {
        let (mut remarks, wire) = (std::mem::take(&mut *self.state.remarks.lock()), self.wire.lock());
        let (Some(traffic), missed) = (wire.tap.traffic(), &mut remarks.missed) else { return remarks };
        let ended = format!("the application exited after {}", traffic.clock(self.world.now()));
        if !traffic.has_clients() && self.topic_feeds().count() < self.test.feeds.len() {
            missed.push("the application sent no request to the cluster".into());
        } else if !traffic.has_clients() {
            missed.push(
                "the application sent no request; it must connect to the address in KAFKA_BOOTSTRAP_SERVERS, or to \
                 {bootstrap} in an argument or in --env"
                    .into(),
            );
        } else if traffic.written().is_empty() && traffic.fetched().is_empty() {
            missed.push("the application neither produced nor fetched".into());
        } else if traffic.ended.is_none() {
            let is_late =
                |fault: &&ScheduledFault| traffic.began == Time::ZERO || self.world.now() < traffic.began + fault.at.0;
            missed.extend(
                self.test.faults.iter().filter(is_late).map(|fault| format!("{ended}, before the fault '{fault}'")),
            );
            if (self.test.profile != FaultProfile::None || self.plan.has_long_faults)
                && (traffic.faults.is_empty() || !self.state.deck.lock().is_empty())
            {
                let which = if traffic.faults.is_empty() { "first" } else { "last" };
                missed.push(format!("{ended}, before the {which} fault; keep it running, or pass --faults none"));
            }
        }
        let is_idle_profile = self.test.profile != FaultProfile::None && traffic.faults.is_empty();
        if is_idle_profile && missed.is_empty() && !traffic.is_truncated() {
            missed.push("no fault of this profile can affect the application; choose another with --faults".into());
        }
        if traffic.has_clients() && traffic.ended.is_none() && !self.test.feeds.is_empty() && !self.plan.is_batch {
            let help = "if it is meant to exit when it has read what exists, pass --batch";
            match self.state.is_feed_over.get() {
                true => remarks.notes.push(format!("{ended}; {help}")),
                false => missed.push(format!("{ended}, before the end of the feed; {help}")),
            }
        }
        remarks
    }

    /// Nothing is fed before the application has its positions, since it may begin at the latest offsets.
    async fn wait_for_application(&self) -> bool {
        if !self.wait_for_sources().await {
            return false;
        }
        if self.topic_feeds().next().is_none() && !self.test.feeds.is_empty() {
            // It may connect to the cluster only when it has a record to send, or read a topic of its own.
            self.wait(POSITIONING_MAX, |traffic| !traffic.fetched().is_empty()).await;
            return true;
        }
        let is_fed = |topic: &str| self.topic_feeds().any(|feed| feed.topic == topic);
        let fed = |traffic: &Traffic| traffic.fetched().iter().filter(|partition| is_fed(&partition.topic)).count();
        let has_begun = |traffic: &Traffic| match self.test.feeds.is_empty() {
            true => !(traffic.fetched().is_empty() && traffic.written().is_empty()),
            false => 0 < fed(traffic),
        };
        if !self.wait(START_MAX, Traffic::has_clients).await {
            return false;
        }
        self.announce("the application to begin fetching or writing");
        if self.plan.is_batch {
            // It need not fetch from an empty topic.
            self.change_traffic(|traffic| traffic.is_batch = true);
            return true;
        }
        self.wait(START_MAX, has_begun).await;
        let partitions: i32 = self.topic_feeds().map(|feed| self.context.partitions(&feed.topic)).sum();
        self.wait(POSITIONING_MAX, |traffic| partitions as usize <= fed(traffic)).await;
        true
    }

    /// False if the application does not listen for an HTTP feed.
    async fn wait_for_sources(&self) -> bool {
        for (edge, feed) in self.test.feeds.iter().filter_map(|feed| Some((self.plan.source(&feed.topic)?, feed))) {
            if edge.role == Role::Inserts {
                self.wait(START_MAX, |traffic| traffic.has_clients() || !traffic.external.calls.is_empty()).await;
                continue;
            }
            self.announce("the application to listen on the port of its source");
            if !self.source(edge, feed).wait_until_reachable(self.world.now() + START_MAX).await {
                return false;
            }
        }
        true
    }

    /// Ends when the application has processed all input and written what is expected, or when its time is up.
    async fn drain(&self) {
        let Some(healed) = self.mark() else { return };
        self.change_traffic(|traffic| traffic.drain = Some(healed.clone()));
        let (due, has_rows) = (Cell::new(Time::ZERO), Cell::new(false));
        let tables = self.plan.edges.iter().filter(|edge| edge.role == Role::Table).count();
        let is_idle = |traffic: &Traffic| {
            let now = self.world.now();
            // Input may pass through topics of the application. Without a feed, it may write to those for ever.
            let mark = if self.test.feeds.is_empty() { healed.clone() } else { Mark::new(traffic, now) };
            mark.is_fetched(traffic) && mark.is_committed(traffic, now) && is_quiet(traffic, self.checks, now)
        };
        let is_over = || {
            let (now, is_reading) = (self.world.now(), 0 < self.wire.lock().edges.unread_tables);
            if now < due.get() || is_reading || self.with_traffic(is_idle) == Some(false) {
                return false;
            }
            if 0 < tables && !has_rows.replace(true) {
                self.wire.lock().edges.unread_tables = tables;
                self.link.order(Order::ReadTables);
                return false;
            }
            due.set(now + if 0 < tables { TABLE_POLL } else { COMPLETENESS_POLL });
            has_rows.set(false);
            self.with_traffic(|traffic| is_complete(traffic, self.checks)) != Some(false)
        };
        // Without a feed, nothing else shows that a producer has survived.
        let last = self.with_traffic(|traffic| traffic.faults.last().cloned()).flatten();
        if let Some(fault) = last.filter(|_| self.test.feeds.is_empty())
            && !self.wait_for_work(fault.began).await
        {
            let reason =
                format!("the application neither fetched nor wrote a record after the fault '{}'", fault.words);
            self.state.remarks.lock().missed.push(reason);
        }
        self.announce("the application to process and commit the rest of its input");
        self.world.sleep(HEALING).await;
        self.wait_patiently(self.test.drain_max.0, is_over).await;
    }
}
