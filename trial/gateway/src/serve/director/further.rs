//! The generated faults that depend on more than the application's busiest requests: those for each dependency, for
//! each output however quiet it is, and for each phase of the application's life.
//!
//! They are chosen after the deck has been played, when the application has shown what it uses. One that meets no
//! request is left out with a note, since the application need not call a dependency or write a topic again.

use std::time::Duration;

use audit::{DependencyUsage, Traffic, Usage};
use model::Time;
use model::sorted::SortedMap;
use runner::aimed::generated::{CUT, Generator, HOLDS, REACTION, busy_topics};
use runner::aimed::words::{self, Action, Interception};
use scenarios::Span;

use super::Director;
use super::faults::{Halt, Played, SUCCESSOR_MAX};
use super::waiting::PATIENCE_MIN;
use crate::serve::FaultProfile;
use crate::serve::edges::Role;
use crate::serve::faults::injector;

/// Before the faults are chosen, a finite feed keeps shares for so many of the phases, and of each dependency.
const PHASE_FAULTS: usize = 4;
const DEPENDENCY_FAULTS: usize = 12;
/// With fewer calls during the feed, a dependency has nothing to do with the records.
const CALLS_MIN: usize = 3;
/// Each takes minutes. A pass lists the others.
const DEPENDENCIES_MAX: usize = 8;
const OUTPUTS_MAX: usize = 8;
/// The feeds wait during a fault of this length.
const LONG: Duration = Duration::from_secs(5);
/// How long the application has had no input when its connections are reset.
const IDLE: Duration = Duration::from_secs(8);
/// How long a quiet output may take to get a record by itself.
const QUIET: Duration = Duration::from_secs(10);

struct Further {
    words: String,
    /// The kind of call or the topic that it is aimed at. If it meets no request, those with its aim are left out.
    aim: String,
    moment: Moment,
}

#[derive(Clone, PartialEq)]
enum Moment {
    /// It waits for its request. If that does not come by itself, these faults may make the application send it.
    Request(Vec<String>),
    /// It begins, or is armed, between the end of the application's processes and the start of their successors.
    Start,
    /// After a time without input.
    Idle,
}

impl Director<'_> {
    fn has_further(&self, profile: FaultProfile) -> bool {
        self.plan.has_further_faults && [FaultProfile::Standard, profile].contains(&self.test.profile)
    }

    /// How many are still to come, or an estimate.
    pub(super) fn further_left(&self) -> usize {
        self.state.further_left.get().unwrap_or_else(|| match self.plan.has_further_faults {
            true => {
                let count = |one: &DependencyUsage| {
                    if self.role(&one.name) == Some(&Role::Registry) { 1 } else { DEPENDENCY_FAULTS }
                };
                PHASE_FAULTS + self.dependencies().iter().map(count).sum::<usize>()
            }
            false => 0,
        })
    }

    /// A successor that finds no committed offset starts where `auto.offset.reset` says. Every second seed tries that,
    /// because it costs a session timeout.
    pub(super) async fn kill_before_first_commit(&self) -> Result<(), Halt> {
        let is_due = self.has_further(FaultProfile::Application) && self.world.seed().is_multiple_of(2);
        let is_before = self.usage().is_some_and(|usage| !usage.groups.is_empty() && !usage.commits);
        if !is_due || !is_before || self.plan.is_batch || self.topic_feeds().next().is_none() {
            return Ok(());
        }
        let (words, processes) =
            ("kill application before the next commit for 1s", self.with_traffic(Traffic::process_count));
        let id = self.inject(words).await.map_err(Halt::Missed)?;
        self.release_input();
        self.announce("the application's first commit");
        if !self.poll(self.world.now() + PATIENCE_MIN, || !self.is_armed(id)).await {
            self.disarm(id);
            return Ok(());
        }
        // There must be records that arrive while it is down.
        self.release_input();
        self.wait_for_recovery(Played { words, processes, ends_process: true, fails_sends: false }).await
    }

    pub(super) async fn play_further(&self, generator: &Generator<'_>) -> Result<(), Halt> {
        // A failed call may be all that makes the application write to a retry topic, so the outputs come later.
        let of_dependencies =
            self.dependencies().into_iter().flat_map(|one| self.faults_of_dependency(&one, generator));
        self.play_all(of_dependencies.collect(), PHASE_FAULTS).await?;
        let Some(usage) = self.usage() else { return Ok(()) };
        let mut rest = self.faults_of_outputs(&usage, generator);
        rest.extend(self.faults_of_phases(&usage, generator));
        self.play_all(rest, 0).await
    }

    /// `later` more will follow them.
    async fn play_all(&self, mut faults: Vec<Further>, later: usize) -> Result<(), Halt> {
        faults.reverse();
        while let Some(fault) = faults.pop() {
            self.state.further_left.set(Some(1 + faults.len() + later));
            if !self.play_one(&fault).await? {
                let note = format!("the fault '{}' met no request, and was left out", fault.words);
                self.state.remarks.lock().notes.push(note);
                faults.retain(|other| other.aim != fault.aim);
            }
        }
        self.state.further_left.set(Some(later));
        Ok(())
    }

    /// Those that may get faults.
    fn dependencies(&self) -> Vec<DependencyUsage> {
        let mut all = self.with_traffic(|traffic| traffic.external.calls.usage(traffic.began)).unwrap_or_default();
        // Without a check, nothing would show what a fault has cost.
        all.retain(|one| {
            !self.checks.is_empty() && !matches!(self.role(&one.name), Some(Role::Dependency { has_faults: false, .. }))
        });
        all.sort_by_key(|one| (self.role(&one.name).is_none(), std::cmp::Reverse(one.calls)));
        all.truncate(DEPENDENCIES_MAX);
        all
    }

    fn role(&self, name: &str) -> Option<&Role> {
        self.plan.edge(name).map(|edge| &edge.role)
    }

    fn faults_of_dependency(&self, dependency: &DependencyUsage, generator: &Generator<'_>) -> Vec<Further> {
        let (name, mut faults) = (&dependency.name, Vec::new());
        let calls = calls_to(dependency);
        // Serializers cache their schemas, so only a fault at the start meets a call to the registry.
        let Some(call) = calls.first().filter(|_| self.role(name) != Some(&Role::Registry)) else { return Vec::new() };
        let (hold, longest) = (Span(generator.hold()), Span(HOLDS[HOLDS.len() - 1]));
        if self.has_further(FaultProfile::Requests) {
            faults.extend(calls.iter().flat_map(|one| [format!("drop {one}"), format!("drop the response to {one}")]));
            if dependency.is_http {
                faults.push(format!("fail {call} with 429"));
                faults.push(format!("fail all calls to {name} with 503 for {hold} before {call}"));
            }
            faults.push(format!("delay {call} for {longest}"));
            faults.push(format!("delay the response to {call} for {longest}"));
            faults.push(format!("refuse connections to {name} for {hold} before {call}"));
            if let Some(Role::Dependency { restarts: true, .. }) = self.role(name) {
                faults.push(format!("restart dependency {name} for 1s before {call}"));
            }
        }
        if self.has_further(FaultProfile::Application) {
            faults.push(format!("kill application after {call} for 1s"));
            faults.push(format!("hold {call} for {}, then kill application for 1s", Span(HOLDS[0])));
            faults.push(format!("hold {call} for 3s, and restart application for 1s"));
        }
        let further = |words: String| {
            let aim = calls.iter().rfind(|call| words.contains(*call)).unwrap_or(call).clone();
            Further { words, aim, moment: Moment::Request(Vec::new()) }
        };
        faults.into_iter().map(further).collect()
    }

    /// For each topic in which a check would miss a record: what the deck has not done to it.
    fn faults_of_outputs(&self, usage: &Usage, generator: &Generator<'_>) -> Vec<Further> {
        let earlier = self.with_traffic(|traffic| traffic.faults.clone()).unwrap_or_default();
        let is_judged =
            |topic: &str| self.checks.judges(topic) || !self.checks.is_empty() && usage.relayed.contains(topic);
        let of_dependencies = || earlier.iter().rev().filter(|fault| is_dependency_fault(&fault.words));
        let outages: Vec<_> = of_dependencies().filter(|fault| fault.words.starts_with("refuse")).collect();
        // A dead-letter topic may get its first record only after several failed attempts.
        let declared = self.checks.pipelines.iter().flat_map(|pipeline| pipeline.topics().skip(1));
        let declared = declared.filter(|name| !outages.is_empty() && self.plan.edge(name).is_none());
        let mut topics: SortedMap<&str, Time> = declared.map(|topic| (topic, Time::ZERO)).collect();
        topics.extend(usage.last_writes.iter().map(|(topic, last)| (&**topic, *last)));
        topics.retain(|topic, _| is_judged(topic) && (usage.has_acks || usage.written.is_empty()));
        let (busy, mut faults) = (busy_topics(&usage.written), Vec::new());
        for (topic, last_write) in topics.iter().take(OUTPUTS_MAX) {
            let (produce, is_only) = (format!("the next Produce to {topic}"), busy == [*topic]);
            let refusal = format!("fail {produce} with UNKNOWN_SERVER_ERROR");
            let has_requests = self.has_further(FaultProfile::Requests);
            let own = [
                (has_requests && earlier.iter().all(|fault| fault.words != refusal), refusal),
                (has_requests && !is_only, format!("drop the response to {produce}")),
                (
                    self.has_further(FaultProfile::Application) && !is_only,
                    format!("hold {produce} for {}, then kill application for 1s", Span(generator.hold())),
                ),
            ];
            let provocations =
                of_dependencies().find(|fault| fault.began <= *last_write).into_iter().chain(outages.clone());
            let moment = Moment::Request(provocations.map(|fault| fault.words.clone()).collect());
            let further = |(_, words)| Further { words, aim: topic.to_string(), moment: moment.clone() };
            faults.extend(own.into_iter().filter(|(is_due, _)| *is_due).map(further));
        }
        faults
    }

    fn faults_of_phases(&self, usage: &Usage, generator: &Generator<'_>) -> Vec<Further> {
        let mut faults = Vec::new();
        // Without a feed the application may have a fixed amount of work, and a batch job starts all the time.
        if self.test.feeds.is_empty() || self.plan.is_batch {
            return faults;
        }
        let mut add = |words: String, moment| faults.push(Further { aim: words.clone(), words, moment });
        if self.has_further(FaultProfile::Requests) {
            add("reset idle connections".into(), Moment::Idle);
        }
        if self.has_further(FaultProfile::Application) && !usage.written.is_empty() {
            add("hold the next Produce for 3s, and restart application for 1s".into(), Moment::Request(Vec::new()));
        }
        let sources = self.plan.edges.iter().filter(|edge| matches!(edge.role, Role::HttpSource { .. }));
        for source in sources.filter(|_| self.has_further(FaultProfile::Application)) {
            add(
                format!("kill application after the next request to {} for 1s", source.name),
                Moment::Request(Vec::new()),
            );
        }
        if self.plan.has_further_faults && self.test.profile == FaultProfile::Standard {
            add(format!("{CUT} for {}", Span(HOLDS[0])), Moment::Start);
            for dependency @ DependencyUsage { name, methods, .. } in &self.dependencies() {
                let is_cached = calls_to(dependency).is_empty() || self.role(name) == Some(&Role::Registry);
                if !is_cached || !dependency.is_http {
                    add(format!("refuse connections to {name} for {}", Span(HOLDS[0])), Moment::Start);
                    continue;
                }
                // A new process asks for a schema or a token only when it has its first record.
                for method in methods {
                    let (call, hold) = (format!("the next call to {name} containing {method}"), Span(generator.hold()));
                    add(format!("refuse connections to {name} for {hold} before {call}"), Moment::Start);
                }
            }
        }
        faults
    }

    /// False if it has met no request.
    async fn play_one(&self, Further { words, moment, .. }: &Further) -> Result<bool, Halt> {
        let words::Order { action, trigger, .. } = words::parse(words, None).map_err(Halt::Missed)?;
        self.wait_for_commit().await;
        self.check_for_duplicate()?;
        let processes = self.with_traffic(Traffic::process_count);
        let not_injected = |reason| Halt::Missed(format!("the fault '{words}' was not injected: {reason}"));
        match moment {
            Moment::Request(provocations) => {
                let id = self.inject(words).await.map_err(not_injected)?;
                if !self.meet_request(id, provocations).await {
                    return Ok(false);
                }
            }
            Moment::Start => {
                self.inject("restart application for 1s").await.map_err(not_injected)?;
                self.wait(SUCCESSOR_MAX, Traffic::is_application_gone).await;
                let id = self.inject(words).await.map_err(not_injected)?;
                if !self.meet_request(id, &[]).await {
                    return Ok(false);
                }
            }
            Moment::Idle => {
                let reset = async {
                    self.world.sleep(IDLE).await;
                    let _it_cannot_fail = self.inject(words).await;
                    self.release_input();
                };
                self.without_input(reset).await;
            }
        }
        self.announce("the end of a fault");
        self.outlast(&action).await;
        let fails_sends = words.ends_with("UNKNOWN_SERVER_ERROR");
        self.world.sleep(if fails_sends { REACTION } else { Duration::ZERO }).await;
        let ends_process = action.ends_process() || *moment == Moment::Start;
        self.wait_for_recovery(Played { words, processes, ends_process, fails_sends }).await?;
        match trigger.as_ref().and_then(|(_, trigger)| trigger.dependency()).filter(|_| !ends_process) {
            Some(dependency) => self.wait_for_next_call(dependency, words).await.map(|()| true),
            None => Ok(true),
        }
    }

    /// An application that never reconnects to its sink still makes progress if it has a dead-letter topic.
    async fn wait_for_next_call(&self, dependency: &str, words: &str) -> Result<(), Halt> {
        let has_alternative = self.checks.pipelines.iter().any(|pipeline| {
            2 < pipeline.topics().count() && pipeline.topics().skip(1).any(|name| self.plan.edge(name).is_some())
        });
        let has_called = |traffic: &Traffic| {
            traffic.faults.last().map(|fault| fault.began) < traffic.external.calls.last_sent(dependency)
        };
        let is_met = || self.state.is_feed_over.get() || self.with_traffic(has_called) != Some(false);
        let has_endless_feed = self.plan.feed_contents.values().all(|contents| contents.count.is_none());
        if !has_alternative || !has_endless_feed || self.wait_patiently(self.patience(), is_met).await {
            return Ok(());
        }
        Err(Halt::Missed(format!(
            "the application did not call {dependency} again after the fault '{words}'; open a new connection after an \
             error"
        )))
    }

    async fn meet_request(&self, id: u32, provocations: &[String]) -> bool {
        self.announce("the request that the next fault is aimed at");
        self.release_input();
        let has_met = || !self.is_armed(id);
        let (mut provoking, mut wait) = (Vec::new(), QUIET);
        for words in provocations {
            if self.poll(self.world.now() + wait, has_met).await {
                break;
            }
            provoking.extend(self.inject(words).await);
            self.release_input();
            wait = QUIET + words::without_length(words).1.map_or(Duration::ZERO, |length| length.0);
        }
        let is_met = self.wait_patiently(self.patience(), has_met).await;
        provoking.into_iter().chain([id]).for_each(|id| self.disarm(id));
        is_met
    }

    async fn outlast(&self, action: &Action) {
        let end = self.world.now() + injector::length(action).unwrap_or_default();
        if let Action::Intercept(Interception::Delay(_)) = action {
            // The fault is over as soon as the application gives up on the call.
            let given_up = async {
                self.poll(end, || self.wire.lock().edges.held_calls == 0).await;
                self.change_traffic(|traffic| traffic.end_fault(traffic.faults.len() - 1, self.world.now()));
            };
            self.without_input(given_up).await;
        } else if self.world.now() + LONG <= end {
            self.without_input(self.world.sleep_until(end)).await;
        } else {
            self.world.sleep_until(end).await;
        }
    }

    fn disarm(&self, id: u32) {
        self.wire.lock().armed.retain(|armed| armed.id != id);
    }
}

/// The words for each kind of call that the application makes to it, first for those that carry records.
fn calls_to(DependencyUsage { name, calls, new_calls, burst, repeated, .. }: &DependencyUsage) -> Vec<String> {
    let places = ["next", "2nd", "3rd", "4th"].into_iter().take(if CALLS_MIN <= *new_calls { *burst } else { 0 });
    let new = places.map(|place| format!("the {place} call to {name}"));
    let repeated = repeated.iter().map(|text| format!("the next call to {name} containing {text}"));
    new.chain(repeated).filter(|_| CALLS_MIN <= *calls).collect()
}

/// Whether it makes calls to a dependency fail, and leaves the application's process alone.
fn is_dependency_fault(text: &str) -> bool {
    words::parse(text, None).is_ok_and(|order| {
        !order.action.ends_process() && order.trigger.is_some_and(|(_, trigger)| trigger.dependency().is_some())
    })
}
