//! One run: a cluster in a world of its own, its workload, its faults, and what came of them.
//!
//! ```text
//!  form the cluster, make the topics ─▶ workload and faults ─▶ heal a core ─▶ it converges ─▶ heal all, the same ─▶ read everything ─▶ look at the disks
//!                                      │ time zero of the scenario                               consumers read to the end too
//!                                      └ the first broken promise ends the run at once
//! ```

mod degraded;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::TopicInfo;
use evidence::{Acks, Action, Claims, Entry, History, OperatorStep, Order, Outcome, Recorder, Table, What};
use invariants::{Expectations, Verdict, Violation, Watch};
use model::{Bug, Planted, TopicId};
use parking_lot::Mutex;
use reports::{Run, Stats};
use scenarios::{Change, ChangeKind, Fault, FaultKind, FlushPolicy, Reach, Scenario, Setting};
use sim::{Confined, Reason, WORLD_EPOCH, World};
use tokio::sync::watch;

use self::degraded::{Conditions, Left};
use crate::cluster::{self, bootstrap, configuration, plans};
use crate::faults::Faults;
use crate::faults::operator::{self, Operator};
use crate::nodes::Nodes;
use crate::nodes::Role;
use crate::nodes::stored_logs;
use crate::results::bounds;
use crate::results::reach::Reached;
use crate::results::records::Records;
use crate::results::{Finished, WORKLOAD_BEGINS};
use crate::serve::{self, Command, Gate, endless};
use crate::view::ClusterView;
use crate::workload::admin_log::{self, AdminLog};
use crate::workload::changes::Changes;
use crate::workload::clients::{self, ClientStarter, Processes, Readers};
use crate::workload::consumer::EndOffsets;
use crate::workload::phases::Windows;
use crate::workload::tasks::{ReadAll, create_topics, end_offsets, read_all};
use crate::workload::{WorkloadContext, tasks};

/// A cluster that has not formed by then never will.
const FORMING_MAX: Duration = Duration::from_secs(120);

/// How long reading everything may take.
const READING_MAX: Duration = Duration::from_secs(120);

/// A producer whose last record is under way is waited for this long.
const LAST_RECORD_MAX: Duration = Duration::from_secs(30);

/// When nobody writes any more, every broker has so long to look again, and to say that it owes nothing.
const AFTERMATH: Duration = Duration::from_secs(3);

/// Where readers share their work it is longer: a group is to be seen at rest, and one that never comes to rest.
const REST_OF_GROUPS: Duration = Duration::from_secs(18);

/// How a scenario is run.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Where the scenario came from, for reports and replay commands.
    pub source: String,
    pub plant: Option<Bug>,
    /// What was set in the scenario's file, for replay commands.
    pub settings: Vec<Setting>,
    /// Keep every event of the world, to find the first that differs from another run's.
    pub record: bool,
    /// Do without the trace, for whoever only wants to know how it ends: [`Run::entries`] stays empty, unless a bound is measured by
    /// it.
    pub without_trace: bool,
    /// Go on when an invariant is broken, to see what comes of it.
    pub to_the_end: bool,
}

/// What watches a run from outside, at every entry of its trace.
struct Watching {
    promises: Watch,
    view: ClusterView,
    reached: Reached,
    violation: Option<Violation>,
    /// Promises that must break: their breach does not end the run.
    tolerated: Vec<String>,
    /// No breach ends the run.
    to_the_end: bool,
    /// Something is done to servers for which they may give up.
    may_stop_a_node: bool,
    /// Servers that gave up though they had no reason.
    stopped_with_error: Vec<String>,
    /// When the last backup was taken; and of each backup that was restored, when it was taken and when restored.
    backup: model::Time,
    restores: Vec<(model::Time, model::Time)>,
}

impl Watching {
    fn observe(&mut self, entry: &Entry) -> ControlFlow<()> {
        let changes = self.view.observe(entry);
        self.reached.observe(entry, &changes);
        match entry.what {
            What::Operator(OperatorStep::BackupTaken) => self.backup = entry.time,
            What::Operator(OperatorStep::BackupRestored) => self.restores.push((self.backup, entry.time)),
            _ => {}
        }
        // Nothing excuses a panic.
        if let What::NodeStopped { error: Some(error) } = &entry.what
            && (!(self.may_stop_a_node || self.view.may_refuse(&entry.node)) || error.starts_with(sim::PANICKED))
        {
            let stopped = format!("{} stopped by itself: {error}", entry.node);
            // One that is started again and again stops each time.
            if !self.stopped_with_error.contains(&stopped) {
                self.stopped_with_error.push(stopped);
            }
        }
        match self.promises.observe(entry) {
            Some(violation)
                if !self.to_the_end && !self.tolerated.iter().any(|promise| promise == violation.promise) =>
            {
                self.violation = Some(violation);
                ControlFlow::Break(())
            }
            Some(_) | None => ControlFlow::Continue(()),
        }
    }
}

/// What the run's own conduct leaves, besides trace and history.
#[derive(Default)]
struct Conduct {
    topics: BTreeMap<String, TopicInfo>,
    missed: Vec<String>,
    /// When the workload began and ended, if it did.
    workload: Option<(model::Time, model::Time)>,
    /// The process that read everything in the end, if it did.
    last_reader: Option<u64>,
    readers: Readers,
}

/// Runs a scenario with one seed, on a thread of its own.
pub fn run(scenario: &Scenario, seed: u64, options: &Options) -> Finished {
    run_with(scenario, seed, options, None)
}

/// The same for real clients, who come through a gate. It lasts until somebody asks it to stop.
pub(crate) fn serve(scenario: &Scenario, seed: u64, options: &Options, gate: Gate) -> Finished {
    run_with(&endless(scenario), seed, options, Some(gate))
}

fn run_with(scenario: &Scenario, seed: u64, options: &Options, gate: Option<Gate>) -> Finished {
    #[allow(clippy::disallowed_methods, reason = "reports say how long a run took in the real world")]
    let began = Instant::now();
    let is_served = gate.is_some();
    let claims = claims(scenario);
    let recorder = Recorder::new(claims.clone());
    let watching = Arc::new(Confined::new(Watching {
        promises: match &gate {
            None => Watch::new(expectations(scenario, claims)),
            Some(_) => Watch::among_strangers(expectations(scenario, claims)),
        },
        view: ClusterView::default(),
        reached: Reached::default(),
        violation: None,
        tolerated: scenario.expect.tolerated().cloned().collect(),
        to_the_end: options.to_the_end,
        may_stop_a_node: scenario.faults.iter().any(may_stop_a_node),
        stopped_with_error: Vec::new(),
        backup: model::Time::ZERO,
        restores: Vec::new(),
    }));
    let conduct = Arc::new(Mutex::new(Conduct::default()));
    let mut world_options = sim::Options::new(seed);
    world_options.time_limit = FORMING_MAX
        + scenario.length()
        + operator::FINISHING_MAX
        + LAST_RECORD_MAX
        + 2 * within(scenario)
        + 2 * READING_MAX
        + Duration::from_secs(60);
    world_options.planted = options.plant.map_or(Planted::NONE, |bug| Planted::NONE.with(bug));
    world_options.buggify = scenario.cluster.buggify;
    world_options.epoch = gate.as_ref().map_or(WORLD_EPOCH, |gate| gate.epoch);
    world_options.record = options.record;
    world_options.keep_trace = !options.without_trace || bounds::need_trace(&scenario.expect);
    let observing = watching.clone();
    world_options.observer = Box::new(move |entry| observing.lock().observe(entry));
    let (play, own) = (scenario.clone(), (recorder.clone(), watching.clone(), conduct.clone()));
    #[allow(clippy::disallowed_methods, reason = "a panic in a process is read from the trace and fails the run")]
    let result = sim::run(world_options, move |world| async move {
        let (recorder, watching, conduct) = own;
        tokio::select! {
            biased;
            () = world.stopped() => {}
            () = conduct_run(&world, &play, recorder, &watching, &conduct, gate) => {}
        }
    });
    let mut conduct = std::mem::take(&mut *conduct.lock());
    let outcome = match result {
        Ok(outcome) => outcome,
        Err(failure) => {
            conduct.missed.push(match &failure.reason {
                Reason::Panicked(message) => format!("the run panicked: {message}"),
                reason @ (Reason::TimeLimit(_) | Reason::Stuck(_)) => format!("the run {reason}"),
            });
            *failure.outcome
        }
    };
    let Some(Watching { promises, reached, violation, stopped_with_error, restores, .. }) =
        Arc::into_inner(watching).map(Confined::into_inner)
    else {
        panic!("a world that is over still watches");
    };
    conduct.missed.extend(stopped_with_error);
    let judged = Judged { promises, reached, violation };
    let wall = began.elapsed();
    let mut history = recorder.into_history();
    restores.into_iter().for_each(|(backup, restored)| history.forget_rolled_back(backup, restored));
    if is_served {
        history.forget_topics_of_others();
    }
    finish(scenario, options, outcome, conduct, judged, history, wall)
}

struct Judged {
    promises: Watch,
    reached: Reached,
    violation: Option<Violation>,
}

fn finish(
    scenario: &Scenario,
    options: &Options,
    outcome: sim::Outcome<()>,
    mut conduct: Conduct,
    judged: Judged,
    mut history: History,
    wall: Duration,
) -> Finished {
    let Judged { mut promises, mut reached, violation } = judged;
    let names = promises.names_of_topics();
    // What was in them is lost by decision; a name that stands for two topics says nothing of either.
    for topic in scenario.changes.iter().filter(|change| change.loses_topic()).filter_map(Change::topic) {
        history.forget_topic(topic);
    }
    for (name, info) in &conduct.topics {
        promises.name_topic(name, info.id);
    }
    // What is exported is judged alike: it claims what the run may be held to.
    history.claims = promises.claims();
    for (key, from, to) in promises.holes() {
        history.holes.entry(key).or_default().push((from, to));
    }
    let processes = |of: &[Processes]| of.iter().map(|one| one.lock().clone()).collect::<Vec<_>>();
    let (readers, consumers) = (processes(&conduct.readers.of_all), processes(&conduct.readers.any));
    if outcome.points.contains_key("a producer sent a batch again") {
        reached.note(Reach::ProducerRetried);
    }
    let table = promises.table(&history).unwrap_or_else(|error| {
        conduct.missed.push(format!("what clients were told cannot be judged: {error}"));
        Table::new(history.claims.clone())
    });
    reached.judge_history(&table, conduct.last_reader, &readers);
    let settings: String = options.settings.iter().map(|setting| format!(" --set {}", quoted(setting))).collect();
    let replay = match options.plant {
        Some(bug) => format!("trial run {} --seed {}{settings} --plant {}", options.source, outcome.seed, bug.name()),
        None => format!("trial run {} --seed {}{settings}", options.source, outcome.seed),
    };
    let acknowledged = count(&history, |action| matches!(action, Action::Send(_)));
    if let Some((from, to)) = conduct.workload {
        conduct.missed.extend(bounds::missed(&scenario.expect, &outcome.entries, from, to, acknowledged));
    }
    conduct.missed.extend(bounds::missed_by_consumers(&scenario.expect, || {
        Records::of(&history, &consumers, conduct.last_reader)
    }));
    let topics: BTreeMap<TopicId, String> = conduct.topics.iter().map(|(name, info)| (info.id, name.clone())).collect();
    let run = Run {
        scenario: scenario.clone(),
        source: options.source.clone(),
        seed: outcome.seed,
        digest: format!("{:016x}", outcome.digest),
        replay,
        verdicts: named(promises.finish_with(&history, &table), &names),
        entries: outcome.entries,
        topics,
        reached: reached.into_counts().into_keys().collect(),
        points: outcome.points,
        missed: conduct.missed,
        stats: Stats {
            simulated: outcome.world_time.since(model::Time::ZERO),
            wall,
            events: outcome.events,
            acknowledged,
            consumed: count(&history, |action| matches!(action, Action::Poll(_))),
        },
    };
    Finished {
        run,
        history,
        violation,
        tally: outcome.tally,
        recording: outcome.recording,
        consumers,
        last_reader: conduct.last_reader,
    }
}

/// Verdicts that speak of topics by name; the trace, by which they were judged, knows identities.
fn named(mut verdicts: Vec<Verdict>, topics: &BTreeMap<TopicId, String>) -> Vec<Verdict> {
    for detail in verdicts.iter_mut().map(|verdict| &mut verdict.detail) {
        for (id, name) in topics {
            let id = id.to_string();
            if detail.contains(&id) {
                *detail = detail.replace(&id, name);
            }
        }
    }
    verdicts
}

/// For a shell: in quotes, if it would read it otherwise.
pub fn quoted(word: impl std::fmt::Display) -> String {
    let text = word.to_string();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-=/:+%".contains(c);
    if text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

/// Records in operations of a kind that were answered with ok.
fn count(history: &History, is_wanted: impl Fn(&Action) -> bool) -> u64 {
    let answered = history.operations.iter().filter(|line| line.outcome == Outcome::Ok && is_wanted(&line.action));
    let records = answered.flat_map(|line| line.action.micro_operations()).map(|micro| match micro {
        evidence::MicroOperation::Send { .. } => 1,
        evidence::MicroOperation::Poll => 0,
        evidence::MicroOperation::Polled(records) => records.values().map(Vec::len).sum::<usize>() as u64,
    });
    records.sum()
}

/// True if it does something to servers for which they may give up.
fn may_stop_a_node(fault: &Fault) -> bool {
    matches!(&fault.kind, FaultKind::Disk(fault) if fault.may_stop_a_node())
}

fn derived_claims(scenario: &Scenario) -> Claims {
    let acks = scenario.producers.iter().map(|producer| producer.acks);
    let weakest = acks.max_by_key(|acks| match acks {
        scenarios::Acks::All => 0,
        scenarios::Acks::One => 1,
        scenarios::Acks::Zero => 2,
    });
    let lowered = scenario.changes.iter().filter_map(|change| match &change.kind {
        ChangeKind::AlterTopic(alter) => alter.settings.get("min.insync.replicas")?.parse().ok(),
        _ => None,
    });
    let min_insync_replicas = scenario.topics.iter().map(|topic| topic.min_insync_replicas).chain(lowered).min();
    Claims {
        acks: told_acks(weakest.unwrap_or_default()),
        idempotent: !scenario.producers.is_empty() && scenario.producers.iter().all(|producer| producer.idempotent),
        min_insync_replicas,
        // Without a sync before the answer, a record lives in as many memories as there must be replicas in sync.
        crash_budget: match claimed_flush_policy(scenario) {
            FlushPolicy::Commit => None,
            FlushPolicy::Os => Some(min_insync_replicas.unwrap_or(1).saturating_sub(1)),
        },
        ..Claims::default()
    }
}

/// What follows from clients and topics, except where the scenario says otherwise.
fn claims(scenario: &Scenario) -> Claims {
    let (derived, said) = (derived_claims(scenario), &scenario.claims);
    Claims {
        acks: said.acks.map_or(derived.acks, told_acks),
        idempotent: said.idempotent.unwrap_or(derived.idempotent),
        isolation: said.isolation.map_or(derived.isolation, |isolation| match isolation {
            scenarios::Isolation::ReadCommitted => evidence::Isolation::ReadCommitted,
            scenarios::Isolation::ReadUncommitted => evidence::Isolation::ReadUncommitted,
        }),
        unclean_election: said.unclean_election.unwrap_or(derived.unclean_election),
        min_insync_replicas: said.min_insync_replicas.or(derived.min_insync_replicas),
        crash_budget: said.crash_budget.or(derived.crash_budget),
    }
}

fn told_acks(acks: scenarios::Acks) -> Acks {
    match acks {
        scenarios::Acks::All => Acks::All,
        scenarios::Acks::One => Acks::Leader,
        scenarios::Acks::Zero => Acks::None,
    }
}

fn claimed_flush_policy(scenario: &Scenario) -> FlushPolicy {
    scenario.claims.flush_policy.unwrap_or(scenario.cluster.flush_policy)
}

fn expectations(scenario: &Scenario, claims: Claims) -> Expectations {
    Expectations {
        claims,
        flush_on_commit: claimed_flush_policy(scenario) == FlushPolicy::Commit,
        producers_retry: scenario.producers.iter().any(|producer| producer.retries != Some(0)),
        unavailable_at_most: scenario.expect.unavailable_at_most.map(|span| span.0),
    }
}

/// The whole of a run, from the first start to the last record read.
async fn conduct_run(
    world: &World,
    scenario: &Scenario,
    recorder: Recorder,
    watching: &Arc<Confined<Watching>>,
    conduct: &Mutex<Conduct>,
    mut gate: Option<Gate>,
) {
    let mut plans = plans(&scenario.cluster);
    let outside = gate.as_ref().map(|gate| cluster::open_outside(&mut plans, &gate.brokers));
    gate.iter_mut().for_each(|gate| serve::mount(world, &plans, gate));
    let mut nodes = Nodes::new(world.clone());
    operator::prepare(&mut plans, scenario);
    let late = scenario.late_brokers();
    for plan in &plans {
        if late.contains(&plan.id.0.unsigned_abs()) {
            let member = nodes.add_server(plan);
            nodes.hold(member);
        } else {
            nodes.start_server(plan);
        }
    }
    let mut bootstrap = bootstrap(&plans);
    bootstrap.extend(operator::later_addresses(&bootstrap, scenario));

    let (servers, topics) = (bootstrap.clone(), scenario.topics.clone());
    let made =
        tasks::run(world, "admin", FORMING_MAX, move |host| create_topics(host, servers.clone(), topics.clone())).await;
    let Some(topics) = made else {
        let text = format!("the cluster did not form and make its topics within {} s", FORMING_MAX.as_secs());
        return conduct.lock().missed.push(text);
    };
    conduct.lock().topics = topics.clone();
    {
        let watching = &mut *watching.lock();
        for (name, info) in &topics {
            watching.view.name_topic(name, info.id);
            watching.promises.name_topic(name, info.id);
        }
        watching.reached.begin();
        world.count_points_anew();
    }

    let zero = world.now();
    world.note(What::Note { text: WORKLOAD_BEGINS.into() });
    let given = AdminLog::new(world, &recorder);
    given.completed(given.requested(Order::Configure { settings: configuration(&scenario.cluster) }));
    for topic in &scenario.topics {
        given.completed(given.requested(admin_log::create_topic(topic, scenario)));
    }
    let changes = Changes::start(world, scenario, zero, &bootstrap, &given);
    // Weak: the run takes the watch apart when the world has ended.
    let watched = Arc::downgrade(watching);
    let current_view =
        move || watched.upgrade().map_or_else(ClusterView::default, |watching| watching.lock().view.clone());
    let operator = Operator::new(current_view, &given, &bootstrap);
    let grown = changes.grown.clone();
    let compacting = scenario.changes.iter().filter(|change| change.compacts_topic());
    let compacted = compacting.filter_map(|change| Some(change.topic()?.to_owned())).collect();
    let context = WorkloadContext {
        bootstrap,
        recorder: recorder.clone(),
        topics: Arc::new(topics),
        grown,
        probes: Arc::default(),
        compacted: Arc::new(compacted),
    };
    let length = scenario.length();
    let windows = Windows::new(scenario, zero, world);
    conduct.lock().workload = Some((zero, zero + length));
    let mut faults = Faults::new(&scenario.faults, &windows, &nodes, recorder.clone(), operator.clone());
    let ends = watch::Sender::new(EndOffsets::None);
    let mut starter = ClientStarter { nodes: &mut nodes, scenario, context: &context, windows: &windows };
    starter.producers();
    let readers = starter.consumers(&mut faults, &ends);
    let pipelines = starter.pipelines();
    conduct.lock().readers = readers;

    let (found, is_checked) = gate.as_ref().map_or((Vec::new(), true), |gate| (gate.brokers.clone(), gate.is_checked));
    let mut commands = gate.zip(outside).map(|(gate, outside)| serve::open(&mut nodes, outside, gate));
    let end = zero + length;
    loop {
        let asked = tokio::select! {
            biased;
            asked = async { commands.as_mut()?.next().await.into() }, if commands.is_some() => asked,
            () = faults.next(end, world) => None,
        };
        if end <= world.now() {
            break;
        }
        // A copy: what the faults do is seen by who watches.
        let view = watching.lock().view.clone();
        faults.step(&mut nodes, &view);
        let (Some((number, command)), Some(commands)) = (asked, &commands) else { continue };
        let answer = match command {
            Command::Stop => break,
            Command::Status => Ok(serve::status(&nodes, &view, &found, &faults.active_faults())),
            Command::GoOn { now } => {
                world.catch_up_with(now);
                Ok(serve::status(&nodes, &view, &found, &faults.active_faults()))
            }
            Command::Heal => {
                faults.end_all(&mut nodes, &view);
                Ok(serve::status(&nodes, &view, &found, &[]))
            }
            Command::Fault { fault, lasts } => serve::fault(&fault, lasts, scenario, &view).map(|fault| {
                watching.lock().may_stop_a_node |= may_stop_a_node(&fault);
                faults.begin_now(fault, &mut nodes, &view);
                serve::status(&nodes, &view, &found, &faults.active_faults())
            }),
        };
        commands.answer(number, answer);
    }
    if commands.is_some() {
        conduct.lock().workload = Some((zero, world.now()));
        // From now on the world has no time for anybody outside.
        clients::end(&nodes, |role| role == Role::Gateway, &recorder);
        if !is_checked {
            return;
        }
    }
    let view = watching.lock().view.clone();
    let conditions = Conditions::of(&nodes);
    faults.heal(&mut nodes, &view);
    world.stop_buggify();
    for _ in 0..faults.wakings {
        watching.lock().reached.note(Reach::ConsumerSlept);
    }
    world.note(What::Note { text: "the workload is over, and the world is healed".into() });
    let is_operator_done = operator.finish(world).await;
    conduct.lock().missed.extend(operator.problems());
    if !is_operator_done {
        return;
    }

    // Who was started again just now has opened nothing yet.
    let view = watching.lock().view.clone();
    let left = degraded::leave(scenario, &nodes, &view, &conditions, &recorder);
    let mut late = changes.wait(world, LAST_RECORD_MAX).await;
    let context = context.without(&gone(scenario));
    let producers = |role: Role| matches!(role, Role::Producer(_));
    clients::wait_for(&nodes, producers, LAST_RECORD_MAX).await;
    clients::end(&nodes, producers, &recorder);
    let stalls = || watching.lock().promises.stalls();
    // A copy, as above.
    let view = || watching.lock().view.clone();
    if let Left::These(left) = left {
        let missed = degraded::demand(&nodes, &context, &left, within(scenario), stalls, view).await;
        conduct.lock().missed.extend(missed);
        degraded::heal(&mut nodes, &view());
        late = changes.wait(world, LAST_RECORD_MAX).await;
    }
    conduct.lock().missed.extend(late);
    let missed = degraded::demand(&nodes, &context, &BTreeSet::new(), within(scenario), stalls, view).await;
    conduct.lock().missed.extend(missed);
    let has_groups = scenario.consumers.iter().any(|consumer| consumer.group.is_some());
    let missed = end_pipelines(scenario, &context, &nodes, &pipelines).await;
    conduct.lock().missed.extend(missed);
    world.sleep(if has_groups { REST_OF_GROUPS } else { AFTERMATH }).await;
    let missed = close(world, &context, &nodes, &ends, conduct).await;
    conduct.lock().missed.extend(missed);
    if scenario.operator_faults().next().is_some() {
        operator.inspect(&nodes);
    }
    let topics = watching.lock().promises.topics_by_name();
    stored_logs::record_all(&nodes, |name| topics.get(name).copied());
}

/// The topics that are not there in the end.
fn gone(scenario: &Scenario) -> BTreeSet<&str> {
    let gone = scenario.changes.iter().filter(|change| matches!(change.kind, ChangeKind::DeleteTopic(_)));
    gone.filter_map(Change::topic).collect()
}

/// How soon a quiet phase must come to its end.
fn within(scenario: &Scenario) -> Duration {
    scenario.quiet.within.map_or(degraded::WITHIN, |span| span.0)
}

/// Has each pipeline process what is left, one after the other: what one writes the next may read. Says what was not to be had.
async fn end_pipelines(
    scenario: &Scenario,
    context: &WorkloadContext,
    nodes: &Nodes,
    pipelines: &[watch::Sender<EndOffsets>],
) -> Option<String> {
    for plan in &scenario.pipelines {
        // Those of one name share the work.
        let same = || scenario.pipelines.iter().zip(pipelines).filter(|(other, _)| other.name == plan.name);
        if same().all(|(_, ends)| ends.borrow().is_some()) {
            continue;
        }
        let (own, from) = (context.clone(), vec![plan.from.clone()]);
        let found = tasks::run(&nodes.world, tasks::PROBE, READING_MAX, move |host| {
            end_offsets(host, own.clone(), from.clone())
        });
        let found = found.await.map(Arc::new);
        same().for_each(|(_, ends)| _ = ends.send_replace(found.clone()));
        let is_one =
            |role| matches!(role, Role::Pipeline(place) if scenario.pipelines[place as usize - 1].name == plan.name);
        if !clients::wait_for(nodes, is_one, READING_MAX).await {
            let (name, seconds) = (&plan.name, READING_MAX.as_secs());
            return Some(format!("pipeline {name} had not processed everything {seconds} s after the healing"));
        }
    }
    None
}

/// Reads everything. Says what was not to be had.
async fn close(
    world: &World,
    context: &WorkloadContext,
    nodes: &Nodes,
    ends: &watch::Sender<EndOffsets>,
    conduct: &Mutex<Conduct>,
) -> Vec<String> {
    let mut missed = Vec::new();
    let progress: Arc<Mutex<ReadAll>> = Arc::default();
    let (own, noted) = (context.clone(), progress.clone());
    tasks::run(world, tasks::AUDITOR, READING_MAX, move |host| read_all(host, own.clone(), noted.clone())).await;
    let progress = std::mem::take(&mut *progress.lock());
    if progress.is_done {
        conduct.lock().last_reader = progress.process;
    } else {
        missed.push(format!("not everything could be read within {} s after the healing", READING_MAX.as_secs()));
        return missed;
    }

    ends.send_replace(Some(Arc::new(progress.ends)));
    let consumers = |role: Role| matches!(role, Role::Consumer(_));
    if !clients::wait_for(nodes, consumers, READING_MAX).await {
        let waiting_for =
            (0..).zip(nodes.roles()).filter(|(member, role)| consumers(**role) && nodes.is_running(*member));
        let waiting_for: Vec<String> = waiting_for.filter_map(|(member, _)| nodes.waiting_for(member)).collect();
        let waiting_for = if waiting_for.is_empty() { String::new() } else { format!(" ({})", waiting_for.join("; ")) };
        let seconds = READING_MAX.as_secs();
        missed.push(format!("a consumer had not read everything {seconds} s after the healing{waiting_for}"));
    }
    missed
}
