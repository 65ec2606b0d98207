//! The course of `trial test`. It runs inside the simulation, so a replay repeats it.
//!
//! ```text
//! wait for the application ─▶ feed it under faults ─▶ heal ─▶ let it drain ─▶ tell the outside to stop it
//!                              └─ for each generated fault: wait for work, inject, wait for the recovery
//! ```
//! Each step waits for a state of the application, not for a time, so a slow machine only makes the run longer.

use std::cell::Cell;
use std::time::Duration;

use audit::{Checks, Mark, Traffic, Usage, has_duplicate, is_complete, is_quiet, timeouts_end};
use futures_util::future::{join, join_all};
use model::Time;
use parking_lot::Mutex;
use scenarios::Scenario;
use sim::{Stream, World};
use tokio::sync::{oneshot, watch};

use super::feed::{self, Allowance};
use super::gateway::Link;
use super::generated::{Generator, Kind, Planned};
use super::wire::{Event, Wire};
use super::{FaultProfile, Plan, ScheduledFault, Signal, TestPlan};
use crate::workload::WorkloadContext;

/// Allows for a command that compiles the application first, and for an application that warms up.
const START_MAX: Duration = Duration::from_secs(120);
/// How long after its first fetch an application may take to fetch from the other partitions of the feed.
const POSITIONING_MAX: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(50);
/// That check reads all the traffic.
const COMPLETENESS_POLL: Duration = Duration::from_secs(1);
/// The least time that the application gets for a step, whatever `--drain` says: more than any default commit interval.
const PATIENCE_MIN: Duration = Duration::from_secs(40);
const BETWEEN_FAULTS: std::ops::Range<Duration> = Duration::from_millis(300)..Duration::from_millis(900);
/// The cluster may refuse a fault for a moment, such as while a replica is still out of sync.
const REFUSED_MAX: Duration = Duration::from_secs(20);
/// A process that is told to stop is killed after ten seconds, and its successor must start.
const SUCCESSOR_MAX: Duration = Duration::from_secs(15);
/// How long an application may take to resume after an error that is not retriable, before it is restarted.
const RESUMING_MAX: Duration = Duration::from_secs(20);
/// How long a run goes on after a fault of the user that had to wait for its request.
const AFTER_LATE_FAULT: Duration = Duration::from_secs(7);

pub(super) struct Director<'a> {
    pub(super) world: World,
    pub(super) wire: Wire,
    pub(super) link: Link,
    pub(super) context: WorkloadContext,
    pub(super) scenario: &'a Scenario,
    pub(super) plan: &'a Plan,
    pub(super) test: &'a TestPlan,
    pub(super) checks: &'a Checks,
    pub(super) state: State,
}

#[derive(Default)]
pub(super) struct State {
    allowance: watch::Sender<Allowance>,
    is_feed_over: Cell<bool>,
    /// How long the application took to start. It needs that again after each restart.
    startup: Cell<Duration>,
    /// The generated faults that are still to come, the next one first.
    deck: Mutex<Vec<Kind>>,
    remarks: Mutex<Remarks>,
}

/// A sentence each.
#[derive(Default)]
pub(super) struct Remarks {
    /// What the test was asked to do and did not.
    pub(super) missed: Vec<String>,
    pub(super) notes: Vec<String>,
}

/// Why no more faults are generated.
enum Halt {
    /// The wire shows a finding already.
    Duplicate,
    Missed(String),
}

impl Director<'_> {
    /// Never returns: the outside ends the session when the application has stopped.
    pub(super) async fn run(&self) {
        let started = self.world.now();
        if self.wait_for_application().await {
            let began = self.world.now();
            self.state.startup.set(began.since(started));
            self.change_traffic(|traffic| traffic.began = began);
            let feeds = self.test.feeds.iter().map(|one| {
                let contents = self.plan.feed_contents.get(&one.topic).cloned().unwrap_or_default();
                let (context, wire, allowance) =
                    (self.context.clone(), self.wire.clone(), self.state.allowance.subscribe());
                feed::run(&self.world, feed::Feeder { context, wire, feed: one.clone(), contents, allowance })
            });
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
        self.link.signal(Signal::Stop);
        std::future::pending().await
    }

    /// Adds what is missing if the application has ended the session early.
    pub(super) fn finish(self) -> Remarks {
        let (mut remarks, wire) = (self.state.remarks.into_inner(), self.wire.lock());
        let (Some(traffic), missed) = (wire.tap.traffic(), &mut remarks.missed) else { return remarks };
        let ended = format!("the application exited after {}", traffic.clock(self.world.now()));
        if !traffic.has_clients() {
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
            if self.test.profile != FaultProfile::None
                && (traffic.faults.is_empty() || !self.state.deck.lock().is_empty())
            {
                let which = if traffic.faults.is_empty() { "first" } else { "last" };
                missed.push(format!("{ended}, before the {which} fault; keep it running, or pass --faults none"));
            }
        }
        remarks
    }

    /// Nothing is fed before the application has its positions, since it may begin at the latest offsets.
    async fn wait_for_application(&self) -> bool {
        let is_fed = |topic: &str| self.test.feeds.iter().any(|feed| feed.topic == topic);
        let fed = |traffic: &Traffic| traffic.fetched().iter().filter(|partition| is_fed(&partition.topic)).count();
        let has_begun = |traffic: &Traffic| match self.test.feeds.is_empty() {
            true => !(traffic.fetched().is_empty() && traffic.written().is_empty()),
            false => 0 < fed(traffic),
        };
        if !self.wait(START_MAX, Traffic::has_clients).await {
            return false;
        }
        self.wait(START_MAX, has_begun).await;
        let partitions: i32 = self.test.feeds.iter().map(|feed| self.context.partitions(&feed.topic)).sum();
        self.wait(POSITIONING_MAX, |traffic| partitions as usize <= fed(traffic)).await;
        true
    }

    /// Heals the cluster and ends the feeds in any case.
    async fn inject_faults(&self, began: Time) -> Result<(), Halt> {
        let end = began + self.test.lasts.0;
        let scheduled = join_all(self.test.faults.iter().map(|fault| self.inject_scheduled(fault, began)));
        let generated = async {
            let result = self.inject_generated(end).await;
            self.state.allowance.send_modify(Allowance::release_all);
            result
        };
        let (scheduled, result) = join(scheduled, generated).await;
        if !matches!(result, Err(Halt::Duplicate)) {
            self.world.sleep_until(end).await;
            let armed: Vec<u32> = scheduled.into_iter().flatten().filter(|id| self.is_armed(*id)).collect();
            if !armed.is_empty()
                && self.wait_patiently(self.patience(), || !armed.iter().any(|id| self.is_armed(*id))).await
            {
                self.world.sleep(AFTER_LATE_FAULT).await;
            }
        }
        self.state.allowance.send_modify(if matches!(result, Err(Halt::Duplicate)) {
            Allowance::abandon
        } else {
            Allowance::end
        });
        let _the_run_is_over = self.wire.events.send(Event::Heal);
        result
    }

    async fn inject_scheduled(&self, fault: &ScheduledFault, began: Time) -> Option<u32> {
        self.world.sleep_until(began + fault.at.0).await;
        let missed =
            |reason| self.state.remarks.lock().missed.push(format!("the fault '{fault}' was not injected: {reason}"));
        self.inject(&fault.words).await.map_err(missed).ok()
    }

    /// Every kind of the profile that can affect the application, however long that takes; then more until `end`.
    async fn inject_generated(&self, end: Time) -> Result<(), Halt> {
        let generator = Generator { scenario: self.scenario, plan: self.plan, test: self.test, checks: self.checks };
        let mut stream = self.world.stream("test/faults");
        let deck = generator.deck(&mut stream);
        if deck.is_empty() {
            return Ok(());
        }
        *self.state.deck.lock() = deck;
        self.release_input();
        if !self.wait_for_work(Time::ZERO).await {
            return Err(Halt::Missed(
                "no fault was injected, because the application neither fetched nor wrote a record".into(),
            ));
        }
        while let Some(kind) = self.next_kind(&generator, &mut stream).await {
            let rest = || self.state.deck.lock().len();
            self.play(kind, &generator, &mut stream).await.map_err(|halt| match halt {
                Halt::Missed(reason) if 1 < rest() => {
                    Halt::Missed(format!("{reason}; the faults after it were skipped"))
                }
                other => other,
            })?;
            self.state.deck.lock().retain(|other| *other != kind);
        }
        self.state.deck.lock().clear();
        // A finite feed has had all its shares.
        while self.world.now() < end && self.plan.feed_contents.values().all(|contents| contents.count.is_none()) {
            self.world.sleep(stream.duration(BETWEEN_FAULTS)).await;
            let usage = self.usage();
            let mut deck = generator.deck(&mut stream).into_iter();
            let kind = deck.find(|kind| usage.as_ref().is_some_and(|usage| generator.applies(*kind, usage)));
            let Some(kind) = kind else { break };
            self.play(kind, &generator, &mut stream).await?;
        }
        Ok(())
    }

    /// The first kind of the deck that can affect the application. Waits while it may still show more of what it does.
    async fn next_kind(&self, generator: &Generator<'_>, stream: &mut Stream) -> Option<Kind> {
        let deadline = self.world.now() + self.patience();
        loop {
            self.world.sleep(stream.duration(BETWEEN_FAULTS)).await;
            let (usage, deck) = (self.usage()?, self.state.deck.lock());
            let kind = deck.iter().copied().find(|kind| generator.applies(*kind, &usage));
            let is_known = !usage.is_early || usage.commits && !usage.written.is_empty();
            if kind.is_some() || is_known || deck.is_empty() || deadline <= self.world.now() {
                return kind;
            }
        }
    }

    /// Injects one fault into work in progress, and waits until the application has recovered.
    async fn play(&self, kind: Kind, generator: &Generator<'_>, stream: &mut Stream) -> Result<(), Halt> {
        if kind.needs_commit() {
            // The successor would process again what an earlier fault has lost, and hide that.
            let mark = self.mark();
            self.wait(PATIENCE_MIN, |traffic| {
                mark.as_ref().is_none_or(|mark| mark.is_committed(traffic, self.world.now()))
            })
            .await;
        }
        if self.with_traffic(|traffic| has_duplicate(traffic, self.checks)) == Some(true) {
            return Err(Halt::Duplicate);
        }
        let processes = self.with_traffic(Traffic::process_count);
        let has_successor = |traffic: &Traffic| processes < Some(traffic.process_count());
        let Planned { words, lasts, .. } = self.hit(kind, generator, stream).await.map_err(Halt::Missed)?;
        self.world.sleep(lasts).await;
        if kind.ends_process() {
            self.wait(SUCCESSOR_MAX, has_successor).await;
        }
        let mark = self.mark();
        let has_recovered = |traffic: &Traffic| mark.as_ref().is_none_or(|mark| mark.is_fetched(traffic));
        let has_resumed = |traffic: &Traffic| has_recovered(traffic) || has_successor(traffic);
        if kind == Kind::RefuseProduce && !self.wait(RESUMING_MAX + self.state.startup.get(), has_resumed).await {
            // To stop on such an error loses nothing, and a liveness probe or an operator would restart the process.
            let _it_stays_stopped = self.inject("restart application").await;
            self.state
                .remarks
                .lock()
                .notes
                .push(format!("the application stopped without exiting after '{words}', and was restarted"));
        }
        match self.wait_patiently(self.patience(), || self.with_traffic(has_recovered) != Some(false)).await {
            true => Ok(()),
            false => Err(Halt::Missed(format!("the application did not recover from the fault '{words}'"))),
        }
    }

    /// Returns when the fault has begun.
    async fn hit(&self, kind: Kind, generator: &Generator<'_>, stream: &mut Stream) -> Result<Planned, String> {
        let draw = |stream: &mut Stream| {
            let planned = self.usage().and_then(|usage| generator.draw(kind, &usage, stream));
            planned.ok_or("a fault was not injected, because the application has deleted its topics")
        };
        let (mut planned, since) = (draw(stream)?, self.world.now());
        let no_work = |words: &str| {
            let is_feed_over = self.state.is_feed_over.get();
            let why = if is_feed_over {
                "the feed had run out; give it at least 100 records"
            } else {
                "the application did none"
            };
            format!("the fault '{words}' met no work in progress, because {why}")
        };
        if planned.waits_for_request {
            let id = self.inject(&planned.words).await?;
            self.release_input();
            if !self.wait_patiently(self.patience(), || !self.is_armed(id)).await {
                self.wire.lock().armed.retain(|armed| armed.id != id);
                return Err(no_work(&planned.words));
            }
            return Ok(planned);
        }
        self.release_input();
        if !self.wait_for_work(since).await {
            return Err(no_work(&planned.words));
        }
        let deadline = self.world.now() + REFUSED_MAX;
        while let Err(reason) = self.inject(&planned.words).await {
            if deadline <= self.world.now() {
                return Err(format!("the fault '{}' was not injected: {reason}", planned.words));
            }
            self.world.sleep(stream.duration(BETWEEN_FAULTS)).await;
            planned = draw(stream)?;
        }
        Ok(planned)
    }

    /// Ends when the application has processed all input and written what is expected, or when its time is up.
    async fn drain(&self) {
        let Some(healed) = self.mark() else { return };
        self.change_traffic(|traffic| traffic.drain = Some(healed.clone()));
        let looked = Cell::new(Time::ZERO);
        let is_over = |traffic: &Traffic| {
            let now = self.world.now();
            // Input may pass through topics of the application. Without a feed, it may write to those for ever.
            let mark = if self.test.feeds.is_empty() { healed.clone() } else { Mark::new(traffic, now) };
            let is_idle =
                mark.is_fetched(traffic) && mark.is_committed(traffic, now) && is_quiet(traffic, self.checks, now);
            if !is_idle || now < looked.get() + COMPLETENESS_POLL {
                return false;
            }
            looked.set(now);
            is_complete(traffic, self.checks)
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
        self.world.sleep(BETWEEN_FAULTS.start).await;
        self.wait_patiently(self.test.drain_max.0, || self.with_traffic(is_over) != Some(false)).await;
    }

    /// Lets each finite feed write its share for one fault, and keeps one for after the last.
    fn release_input(&self) {
        let shares = self.state.deck.lock().len() + 1;
        self.state.allowance.send_modify(|allowance| allowance.release_one_of(shares));
    }

    async fn inject(&self, words: &str) -> Result<u32, String> {
        let (done, id) = oneshot::channel();
        let _the_run_is_over = self.wire.events.send(Event::Inject(words.into(), done));
        id.await.unwrap_or_else(|_| Err("the run has ended".into()))
    }

    async fn wait_for_work(&self, since: Time) -> bool {
        self.wait_patiently(self.patience(), || self.with_traffic(Traffic::last_work).flatten() > Some(since)).await
    }

    /// Waits for `time`, counted from the end of the timeouts that the application has to wait for. False if that passes.
    async fn wait_patiently(&self, time: Duration, is_met: impl Fn() -> bool) -> bool {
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

    /// False if the time passes first.
    async fn wait(&self, time: Duration, is_met: impl Fn(&Traffic) -> bool) -> bool {
        self.poll(self.world.now() + time, || self.with_traffic(&is_met) == Some(true)).await
    }

    async fn poll(&self, deadline: Time, is_met: impl Fn() -> bool) -> bool {
        while !is_met() {
            if deadline <= self.world.now() {
                return false;
            }
            self.world.sleep(POLL).await;
        }
        true
    }

    fn patience(&self) -> Duration {
        self.test.drain_max.0.max(PATIENCE_MIN) + self.state.startup.get()
    }

    fn is_armed(&self, id: u32) -> bool {
        self.wire.lock().armed.iter().any(|armed| armed.id == id)
    }

    fn mark(&self) -> Option<Mark> {
        self.with_traffic(|traffic| Mark::new(traffic, self.world.now()))
    }

    fn usage(&self) -> Option<Usage> {
        self.with_traffic(|traffic| Usage::of(traffic, self.world.now()))
    }

    fn with_traffic<T>(&self, look: impl FnOnce(&Traffic) -> T) -> Option<T> {
        self.wire.lock().tap.traffic().map(look)
    }

    fn change_traffic(&self, change: impl FnOnce(&mut Traffic)) {
        if let Some(traffic) = self.wire.lock().tap.traffic_mut() {
            change(traffic);
        }
    }
}
