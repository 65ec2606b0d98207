//! Injects the faults of a test: the user's at their times, and the generated ones each into work in progress.

use std::time::Duration;

use audit::{Traffic, has_duplicate};
use futures_util::future::{join, join_all};
use model::Time;
use runner::aimed::generated::{Generator, Kind, Planned};
use sim::Stream;
use tokio::sync::oneshot;

use super::Director;
use super::waiting::PATIENCE_MIN;
use crate::serve::feed::Allowance;
use crate::serve::traffic::wire::Event;
use crate::serve::{Feed, ScheduledFault};

const BETWEEN_FAULTS: std::ops::Range<Duration> = Duration::from_millis(300)..Duration::from_millis(900);
/// The cluster may refuse a fault for a moment, such as while a replica is still out of sync.
const REFUSED_MAX: Duration = Duration::from_secs(20);
/// A process that is told to stop is killed after ten seconds, and its successor must start.
pub(super) const SUCCESSOR_MAX: Duration = Duration::from_secs(15);
/// How long a run goes on after a fault of the user that had to wait for its request, or that ended late.
const AFTER_LATE_FAULT: Duration = Duration::from_secs(7);
/// How long after `--for` a fault of the user may end.
const OVERTIME_MAX: Duration = Duration::from_secs(600);
/// The feed waits for an application that takes longer to commit its backlog.
const CATCHING_UP: Duration = Duration::from_secs(10);
const FEEDING: Duration = Duration::from_secs(2);
const FIRST_RESULT_MAX: Duration = Duration::from_secs(3);

/// Why no more faults are generated.
pub(super) enum Halt {
    /// The wire shows a finding already.
    Duplicate,
    Missed(String),
}

/// A fault that has ended.
pub(super) struct Played<'a> {
    pub(super) words: &'a str,
    /// How many processes the application had had before it.
    pub(super) processes: Option<usize>,
    pub(super) ends_process: bool,
    /// The client library gives up on a record.
    pub(super) fails_sends: bool,
}

impl Director<'_> {
    /// Heals the cluster and ends the feeds in any case.
    pub(super) async fn inject_faults(&self, began: Time) -> Result<(), Halt> {
        let end = began + self.test.lasts.0;
        let scheduled = join_all(self.test.faults.iter().map(|fault| self.inject_scheduled(fault, began)));
        let generated = async {
            let result = self.inject_generated(end).await;
            self.wire.allowance.send_modify(Allowance::release_all);
            self.announce("the end of the feed");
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
        if self.wire.lock().is_suspended {
            self.wait_until_awake().await;
            self.world.sleep(AFTER_LATE_FAULT).await;
        }
        if result.is_ok() && !self.test.faults.is_empty() {
            self.outlast_faults().await;
        }
        self.wire.allowance.send_modify(if matches!(result, Err(Halt::Duplicate)) {
            Allowance::abandon
        } else {
            Allowance::end
        });
        let _the_run_is_over = self.wire.events.send(Event::Heal);
        result
    }

    /// A fault that is cut short may not reach the timeout that it was meant for.
    async fn outlast_faults(&self) {
        let last = self.with_traffic(|traffic| traffic.last_fault_end().map(|(end, words)| (end, words.to_owned())));
        match last.flatten().filter(|(end, _)| self.world.now() < *end) {
            Some((end, words)) if self.world.now() + OVERTIME_MAX < end => {
                self.state.remarks.lock().missed.push(format!("the fault '{words}' was cut short; raise --for"));
            }
            Some((end, _)) => {
                self.announce("the end of a fault");
                self.world.sleep_until(end + FEEDING).await;
            }
            None => {}
        }
    }

    async fn inject_scheduled(&self, fault: &ScheduledFault, began: Time) -> Option<u32> {
        self.world.sleep_until(began + fault.at.0).await;
        let missed =
            |reason| self.state.remarks.lock().missed.push(format!("the fault '{fault}' was not injected: {reason}"));
        let injected = match self.state.is_feed_over.get() {
            true => Err("the feed had run out; inject it earlier, or give the feed more records".into()),
            false => self.inject(&fault.words).await,
        };
        injected.map_err(missed).ok()
    }

    /// Every kind of the profile that can affect the application, however long that takes; then more until `end`.
    async fn inject_generated(&self, end: Time) -> Result<(), Halt> {
        let (services, copies) = (self.plan.services.len(), self.test.copies);
        let generator =
            Generator { scenario: self.scenario, services, copies, checks: self.checks, round: self.world.seed() };
        let mut stream = self.world.stream("test/faults");
        let deck = [self.deck(&mut stream), self.long_deck()].concat();
        if deck.is_empty() {
            return Ok(());
        }
        *self.state.deck.lock() = deck;
        self.kill_before_first_commit().await?;
        self.release_input();
        if !self.wait_for_work(Time::ZERO).await {
            return Err(Halt::Missed(
                "no fault was injected, because the application neither fetched nor wrote a record".into(),
            ));
        }
        // An application that cannot process its first record must not look like the victim of a fault.
        self.wait(FIRST_RESULT_MAX, Traffic::has_results).await;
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
        self.play_further(&generator).await?;
        // A finite feed has had all its shares.
        while self.world.now() < end && self.plan.feed_contents.values().all(|contents| contents.count.is_none()) {
            self.world.sleep(stream.duration(BETWEEN_FAULTS)).await;
            let usage = self.usage();
            let mut deck = self.deck(&mut stream).into_iter();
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
        // A comparison or a check command would take a record that has expired unread for a lost one.
        let must_read_all = kind == Kind::Suspend && (self.checks.has_command || !self.checks.comparisons.is_empty());
        if must_read_all {
            self.release_input();
            self.hold_input(true).await;
        }
        if kind.needs_commit() || must_read_all {
            self.wait_for_commit().await;
        }
        self.check_for_duplicate()?;
        let processes = self.with_traffic(Traffic::process_count);
        let Planned { words, lasts, .. } = self.hit(kind, generator, stream).await.map_err(Halt::Missed)?;
        self.announce("the end of a fault");
        match kind {
            Kind::Suspend => self.wait_until_awake().await,
            _ if kind.waits_for_timeout() => self.without_input(self.world.sleep(lasts)).await,
            _ => self.world.sleep(lasts).await,
        }
        let (ends_process, fails_sends) = (kind.ends_process(), kind.fails_sends());
        self.wait_for_recovery(Played { words: &words, processes, ends_process, fails_sends }).await
    }

    /// The successor of a process would work again on what an earlier fault has lost, and hide that.
    pub(super) async fn wait_for_commit(&self) {
        self.announce("the application to commit before the next fault");
        let (mark, was_held) = (self.mark(), self.wire.allowance.borrow().is_held);
        let is_committed =
            |traffic: &Traffic| mark.as_ref().is_none_or(|mark| mark.is_committed(traffic, self.world.now()));
        // Each kill leaves a session timeout of input, which a slow application could not work off in its drain.
        if !self.wait(CATCHING_UP, is_committed).await {
            self.wire.allowance.send_modify(|allowance| allowance.is_held = true);
            self.wait(PATIENCE_MIN, is_committed).await;
            self.wire.allowance.send_modify(|allowance| allowance.is_held = was_held);
        }
    }

    pub(super) fn check_for_duplicate(&self) -> Result<(), Halt> {
        let has_one = self.with_traffic(|traffic| has_duplicate(traffic, self.checks)) == Some(true);
        if has_one { Err(Halt::Duplicate) } else { Ok(()) }
    }

    /// Holds the feeds during a long wait.
    pub(super) async fn without_input(&self, wait: impl Future<Output = ()>) {
        self.hold_input(true).await;
        wait.await;
        self.hold_input(false).await;
    }

    pub(super) async fn wait_for_recovery(&self, played: Played<'_>) -> Result<(), Halt> {
        let Played { words, processes, ends_process, fails_sends } = played;
        let has_successor = |traffic: &Traffic| processes < Some(traffic.process_count());
        self.announce("an output or a commit after the last fault");
        if ends_process {
            self.wait(SUCCESSOR_MAX, has_successor).await;
        }
        let (mark, since) = (self.mark(), self.world.now());
        // No offset shows how far the application has come with a source.
        let is_endless = |feed: &Feed| self.plan.feed_contents.get(&feed.topic).is_none_or(|one| one.count.is_none());
        let must_work = self.test.feeds.iter().any(|feed| self.plan.source(&feed.topic).is_some() && is_endless(feed));
        let has_progress = |traffic: &Traffic| {
            mark.as_ref().is_none_or(|mark| mark.has_progress(traffic, self.world.now()))
                && (!must_work || Some(since) <= traffic.last_work())
        };
        let has_recovered = || {
            let is_reachable = self.wire.lock().edges.unreachable.is_empty();
            is_reachable && self.with_traffic(has_progress) != Some(false)
        };
        let has_resumed = |traffic: &Traffic| has_progress(traffic) || has_successor(traffic);
        if fails_sends && !self.wait(PATIENCE_MIN + self.state.startup.get(), has_resumed).await {
            // To stop on such an error loses nothing, and a liveness probe or an operator would restart the process.
            let _it_stays_stopped = self.inject("restart application").await;
            self.state
                .remarks
                .lock()
                .notes
                .push(format!("the application stopped without exiting after '{words}', and was restarted"));
        }
        match self.wait_patiently(self.patience(), has_recovered).await {
            true => Ok(()),
            false
                if self
                    .with_traffic(Traffic::last_work)
                    .flatten()
                    .is_some_and(|at| self.world.now() < at + CATCHING_UP) =>
            {
                Err(Halt::Missed(format!("the application was still behind its input long after the fault '{words}'")))
            }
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
            self.announce("the request that the next fault is aimed at");
            self.release_input();
            if !self.wait_patiently(self.patience(), || !self.is_armed(id)).await {
                self.wire.lock().armed.retain(|armed| armed.id != id);
                return Err(no_work(&planned.words));
            }
            return Ok(planned);
        }
        self.release_input();
        let is_held = self.wire.allowance.borrow().is_held;
        if !is_held && !self.wait_for_work(since).await {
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

    /// Lets each finite feed write its share for one fault, and keeps one for after the last.
    pub(super) fn release_input(&self) {
        let shares = self.state.deck.lock().len() + self.further_left() + 1;
        self.wire.allowance.send_modify(|allowance| allowance.release_one_of(shares));
    }

    /// The feeds write for a moment before they are held, and after that.
    async fn hold_input(&self, is_held: bool) {
        self.world.sleep(if is_held { FEEDING } else { Duration::ZERO }).await;
        self.wire.allowance.send_modify(|allowance| allowance.is_held = is_held);
        self.world.sleep(FEEDING).await;
    }

    pub(super) async fn inject(&self, words: &str) -> Result<u32, String> {
        let (done, id) = oneshot::channel();
        let _the_run_is_over = self.wire.events.send(Event::Inject(words.into(), done));
        id.await.unwrap_or_else(|_| Err("the run has ended".into()))
    }
}
