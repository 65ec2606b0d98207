//! Schedules the faults of a scenario. Each draws from its own random stream, so removing one does not change the rest.
//!
//! Time zero is the start of the workload. A fault with a named target is injected whatever else is broken at that
//! moment, but a node that is already down or paused is not crashed or paused again. Where two faults keep a node down,
//! or do the same to a disk, the one that ends last undoes it.
//!
//! What a fault does, and how it is undone, is in the module of its family.

mod aimed;
mod clock;
mod damage_limits;
mod damaged_file;
mod disk;
pub(crate) mod effects;
pub(crate) mod intact_records;
mod moments;
mod network;
mod node;
mod object_store;
pub(crate) mod operator;
pub(crate) mod selection;
pub(crate) mod triggers;
pub mod words;

use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) use damage_limits::{may_replace_disk, restore_only_copies, spare_last_copies};
pub(crate) use disk::{restart_after_disk_error, restart_if_failed};
use evidence::{Effect, Recorder, What};
use model::Time;
use model::sorted::SortedMap;
pub(crate) use node::start_if_allowed;
use scenarios::{Condition, Fault, FaultAction, FaultKind, FaultSpec, NodeFault, Selector, Sleep, When};
use sim::{ProcessId, Stream, Streams};

use crate::faults::moments::AwaitingWrites;
use crate::faults::operator::{Job, Operator};
use crate::faults::selection::targets;
use crate::faults::triggers::Triggers;
use crate::nodes::{Nodes, Role};
use crate::real;
use crate::view::ClusterView;
use crate::workload::clients::SleepingConsumer;
use crate::workload::phases::{Windows, draw};
use crate::workload::surges::Surges;

/// A server that was asked to stop and has not, or that may not come back yet, is asked about again after this.
const STOP_POLL: Duration = Duration::from_millis(100);

/// What the trace names as the target of a fault whose selector matched nothing.
pub(crate) const NO_TARGET: &str = "no node";

/// Drives the faults of one run.
pub struct Faults {
    faults: Vec<PlannedFault>,
    sleepers: Vec<Sleeper>,
    /// No sleep begins after this.
    end: Time,
    /// A sleeping consumer has woken up.
    pub(crate) has_consumer_slept: bool,
    schedule: SortedMap<(Time, u64), Action>,
    /// Faults that strike after the next write.
    waiting: Vec<AwaitingWrites>,
    /// Active faults by id: their index in `faults`, and how to undo them.
    active: SortedMap<u32, (usize, Undo)>,
    next_action: u64,
    next_id: u32,
    recorder: Recorder,
    operator: Operator,
    triggers: Triggers,
    surges: Surges,
    /// None without applications.
    aiming: Option<aimed::Aiming>,
}

/// A consumer that sleeps.
struct Sleeper {
    member: usize,
    sleep: Sleep,
    stream: Stream,
}

struct PlannedFault {
    fault: FaultSpec,
    /// It has a trigger that must fire for the run to pass, and has not fired yet.
    must_trigger: bool,
    stream: Stream,
    /// No repetition begins after this.
    until: Time,
    /// Without a length of its own it ends then, with its phase; none: with the run.
    ends: Option<Time>,
    /// Whether it has ever had a target; none before it is first injected.
    has_hit: Option<bool>,
}

enum Action {
    /// A note for the trace.
    Note(String),
    /// A fault is about to begin or end.
    Surge,
    Begin(usize),
    /// The trigger of a fault has fired, and its delay is over. With `same_node`, the target is known.
    Triggered(usize, Option<usize>),
    /// Something was written: the fault that awaited it looks whether it is still unsynced.
    LookForWrites(AwaitingWrites),
    /// A fault waits for a leader of later than `since`.
    AwaitElection {
        fault: usize,
        since: Time,
    },
    /// The next step of a fault that goes on.
    Step(u32),
    End(u32),
    /// A consumer is paused.
    Sleep(usize),
    Wake(usize),
}

/// The targets of a fault, and how to undo it.
struct Injected {
    /// By name.
    targets: Vec<String>,
    undo: Undo,
}

/// What must be done to end a fault.
enum Undo {
    Nothing,
    Node(node::Undo),
    Network(network::Undo),
    Disk(disk::Undo),
    DamagedFile(damaged_file::Undo),
    Clock(clock::Undo),
    ObjectStore(sim::StoreTrouble),
    Scale,
}

impl Undo {
    /// The nodes that are down, and that this fault starts when it ends.
    fn held(&self, nodes: &Nodes) -> Vec<usize> {
        match self {
            Undo::Node(undo) => undo.held(nodes),
            Undo::DamagedFile(undo) => undo.held(nodes),
            Undo::Disk(disk::Undo::ReplaceDisk(.., members)) => members.clone(),
            _ => Vec::new(),
        }
    }
}

/// What a fault's family needs to inject it.
struct FaultContext<'a> {
    nodes: &'a mut Nodes,
    view: &'a ClusterView,
    /// The fault's own.
    stream: &'a mut Stream,
    recorder: &'a Recorder,
    /// The targets, if they were selected before the fault waited for their writes.
    chosen: Option<Vec<usize>>,
    /// See [`FaultSpec::spare_quorum`].
    spare_quorum: bool,
    kind: &'a FaultAction,
}

impl FaultContext<'_> {
    /// The nodes that a selector matches now.
    fn choose(&mut self, selector: &Selector) -> Vec<usize> {
        if let Some(chosen) = self.chosen.take() {
            return chosen;
        }
        let nodes = &*self.nodes;
        targets(selector, self.kind, nodes, self.view, self.stream)
    }

    /// The same for process and clock faults, which skip the gateway: it ties simulated time to real time.
    fn choose_simulated(&mut self, selector: &Selector) -> Vec<usize> {
        let mut members = self.choose(selector);
        members.retain(|&member| self.nodes.roles()[member] != Role::Gateway);
        members
    }

    /// For what is drawn while the fault lasts.
    fn own_stream(&mut self, member: usize) -> Stream {
        Streams::new(self.stream.bits()).stream(self.nodes.node(member).name())
    }

    fn names(&self, members: &[usize]) -> Vec<String> {
        members.iter().map(|&member| self.nodes.node(member).name().to_owned()).collect()
    }
}

impl Faults {
    /// The faults of a scenario whose workload takes place in `windows`.
    pub(crate) fn new(
        faults: &[FaultSpec],
        windows: &Windows,
        nodes: &Nodes,
        recorder: Recorder,
        operator: Operator,
        triggers: Triggers,
        surges: Surges,
    ) -> Faults {
        triggers.watch_points();
        let mut driver = Faults {
            faults: Vec::new(),
            sleepers: Vec::new(),
            end: windows.whole().end,
            has_consumer_slept: false,
            schedule: SortedMap::new(),
            waiting: Vec::new(),
            active: SortedMap::new(),
            next_action: 0,
            next_id: 1,
            recorder,
            operator,
            triggers,
            surges,
            aiming: None,
        };
        for (name, window) in windows.phases() {
            driver.plan(window.begin, Action::Note(format!("the phase \"{name}\" begins")));
        }
        for (index, fault) in faults.iter().enumerate() {
            let mut stream = nodes.world.stream(&label(faults, index));
            let window = windows.of(fault.during.as_deref());
            let (zero, length) = (window.begin, window.length());
            let ends = fault.during.is_some().then_some(window.end);
            let (first, until) = match &fault.when {
                When::At(at) => (draw(*at, &mut stream), Duration::ZERO),
                When::Every { every, between } => {
                    let (from, to) = between.map_or((Duration::ZERO, length), |between| (between.from, between.to));
                    // The first comes within one period.
                    let period = draw(*every, &mut stream);
                    (from + stream.duration(Duration::ZERO..period), to.min(length))
                }
            };
            let is_late = matches!(fault.when, When::Every { .. }) && first > until;
            let must_trigger = fault.trigger.as_ref().is_some_and(|trigger| !trigger.optional);
            driver.faults.push(PlannedFault {
                fault: fault.clone(),
                must_trigger,
                stream,
                until: zero + until,
                ends,
                has_hit: None,
            });
            if !is_late {
                driver.plan_with_surge(zero + first, Action::Begin(index));
            }
        }
        driver
    }

    /// A consumer that sleeps; `from` is when it begins its work.
    pub(crate) fn add_sleeper(&mut self, consumer: SleepingConsumer, nodes: &Nodes) {
        let SleepingConsumer { member, sleep, from } = consumer;
        let mut stream = nodes.world.stream(&format!("sleep/{}", nodes.node(member).name()));
        let first = match sleep {
            Sleep::Once { at, .. } => draw(at, &mut stream),
            Sleep::Repeated { every, .. } => draw(every, &mut stream),
        };
        self.sleepers.push(Sleeper { member, sleep, stream });
        self.plan(from + first, Action::Sleep(self.sleepers.len() - 1));
    }

    /// Does what is due.
    pub(crate) fn step(&mut self, nodes: &mut Nodes, view: &ClusterView) {
        let now = nodes.world.now();
        self.begin_hits(nodes, view);
        while let Some((fault, process)) = self.triggers.take_met() {
            self.fire(fault, process, nodes, view);
        }
        while let Some(late) = self.waiting.iter().position(|waiting| waiting.until <= now) {
            let AwaitingWrites { fault, members, .. } = self.waiting.remove(late);
            self.inject(fault, Some(members), nodes, view);
        }
        while let Some(entry) = self.schedule.first_entry().filter(|entry| entry.key().0 <= now) {
            match entry.remove() {
                Action::Note(text) => nodes.world.note(What::Note { text }),
                Action::Surge => self.surges.begin(now),
                Action::Begin(fault) => self.begin(fault, nodes, view),
                Action::Triggered(fault, None) => self.await_moment(fault, nodes, view),
                Action::Triggered(fault, Some(member)) => self.inject(fault, Some(vec![member]), nodes, view),
                Action::LookForWrites(waiting) => self.look_for_writes(waiting, nodes, view),
                Action::AwaitElection { fault, since } => self.await_election(fault, since, nodes, view),
                Action::Step(id) => self.advance(id, nodes),
                Action::End(id) => self.end(id, nodes, view),
                Action::Sleep(sleeper) => self.sleep(sleeper, nodes),
                Action::Wake(sleeper) => self.wake(sleeper, nodes),
            }
        }
    }

    fn sleep(&mut self, sleeper: usize, nodes: &Nodes) {
        let now = nodes.world.now();
        let Sleeper { member, sleep, stream } = &mut self.sleepers[sleeper];
        let (Sleep::Once { lasts, .. } | Sleep::Repeated { lasts, .. }) = *sleep;
        let lasts = draw(lasts, stream);
        if now <= self.end {
            nodes.node(*member).pause();
            self.plan(now + lasts, Action::Wake(sleeper));
        }
    }

    fn wake(&mut self, sleeper: usize, nodes: &Nodes) {
        let now = nodes.world.now();
        let Sleeper { member, sleep, stream } = &mut self.sleepers[sleeper];
        if nodes.node(*member).is_paused() {
            nodes.node(*member).resume();
            self.has_consumer_slept = true;
        }
        if let Sleep::Repeated { every, .. } = *sleep {
            let next = now + draw(every, stream);
            self.plan(next, Action::Sleep(sleeper));
        }
    }

    /// Ends every fault that goes on, and lets none begin.
    pub(crate) fn heal(&mut self, nodes: &mut Nodes, view: &ClusterView) {
        nodes.repair_disks();
        self.waiting.clear();
        self.triggers.disarm(|_| true);
        self.disarm_aimed();
        let schedule = std::mem::take(&mut self.schedule);
        for action in schedule.into_values() {
            match action {
                Action::End(id) => {
                    match self.active.get_mut(&id) {
                        // A server that is on its way down is given no more time.
                        Some((_, Undo::Node(undo))) => undo.finish_now(nodes, &self.recorder),
                        Some((_, Undo::DamagedFile(undo))) => undo.finish_now(nodes),
                        Some((_, Undo::Network(undo))) => undo.finish_now(nodes),
                        // Scaling back would only add a rebalance, unless nobody is left to read the rest.
                        Some((index, undo @ Undo::Scale))
                            if let FaultAction::Scale(scale) = &self.faults[*index].fault.kind
                                && 0 < scale.to =>
                        {
                            *undo = Undo::Nothing;
                        }
                        _ => {}
                    }
                    self.end(id, nodes, view);
                }
                Action::Wake(sleeper) => {
                    nodes.node(self.sleepers[sleeper].member).resume();
                    self.has_consumer_slept = true;
                }
                Action::Note(_)
                | Action::Surge
                | Action::Begin(_)
                | Action::Triggered(..)
                | Action::LookForWrites(_)
                | Action::AwaitElection { .. }
                | Action::Step(_)
                | Action::Sleep(_) => {}
            }
        }
        // What could not be undone at once.
        for action in std::mem::take(&mut self.schedule).into_values() {
            if let Action::End(id) = action {
                nodes.world.note(What::FaultEnded { id });
            }
        }
        nodes.crash_brokers_with_failed_directory(view);
        nodes.heal();
    }

    /// Begins a fault that is not in the scenario, and returns its id.
    ///
    /// # Errors
    /// If it would hit no node, or if its end and that of another fault would cancel each other.
    pub(crate) fn begin_now(&mut self, fault: Fault, nodes: &mut Nodes, view: &ClusterView) -> Result<u32, String> {
        if let Some(what) = nodes.real.as_ref().and_then(|_| real::impossible_fault(&fault.clone().into())) {
            return Err(format!("{what} is not possible on a real cluster"));
        }
        let (index, id) = (self.faults.len(), self.next_id);
        let stream = nodes.world.stream(&format!("faults/by hand/{index}"));
        let stops = matches!(&fault.kind, FaultKind::Node(fault) if !matches!(fault, NodeFault::Reconfigure(_)));
        for (_, selector) in fault.kind.selectors() {
            let mut members =
                targets(selector, &FaultAction::Base(fault.kind.clone()), nodes, view, &mut stream.clone());
            members.retain(|&member| !(stops && nodes.roles()[member] == Role::Gateway));
            if members.is_empty() {
                return Err(format!("\"{selector}\" selects no node now, so the fault would have no effect"));
            }
            if let Some(&member) = members.iter().find(|&&member| stops && !nodes.is_up(member)) {
                return Err(format!("{} is already down or paused; end that fault first", nodes.node(member).name()));
            }
        }
        self.faults.push(PlannedFault {
            fault: fault.into(),
            must_trigger: false,
            stream,
            until: nodes.world.now(),
            ends: None,
            has_hit: None,
        });
        self.begin(index, nodes, view);
        match self.faults[index].has_hit.take() {
            Some(true) => Ok(id),
            _ => {
                self.end_one(id, nodes, view);
                Err("the fault has no effect on the cluster as it is now".into())
            }
        }
    }

    /// An id for a fault that is injected elsewhere.
    pub fn take_id(&mut self) -> u32 {
        self.next_id += 1;
        self.next_id - 1
    }

    /// Ends every active fault, and all repetitions. Single faults that are still to come stay.
    pub fn end_all(&mut self, nodes: &mut Nodes, view: &ClusterView) {
        let repeats = |fault: usize| matches!(self.faults[fault].fault.when, When::Every { .. });
        self.waiting.retain(|waiting| !repeats(waiting.fault));
        self.triggers.disarm(repeats);
        self.schedule.retain(|_, action| match action {
            Action::Begin(fault)
            | Action::Triggered(fault, _)
            | Action::AwaitElection { fault, .. }
            | Action::LookForWrites(AwaitingWrites { fault, .. }) => !repeats(*fault),
            Action::Note(_) | Action::Surge | Action::Step(_) | Action::End(_) | Action::Sleep(_) | Action::Wake(_) => {
                true
            }
        });
        for id in self.active.keys().copied().collect::<Vec<_>>() {
            self.end_one(id, nodes, view);
        }
    }

    /// Lets no further fault or sleep begin. Those that are active end as planned.
    pub(crate) fn begin_no_more(&mut self, now: Time) {
        self.end = self.end.min(now);
        self.faults.iter_mut().for_each(|planned| planned.must_trigger = false);
        self.waiting.clear();
        self.triggers.disarm(|_| true);
        self.disarm_aimed();
        self.schedule.retain(|_, action| match action {
            Action::Begin(_)
            | Action::Triggered(..)
            | Action::AwaitElection { .. }
            | Action::LookForWrites(_)
            | Action::Sleep(_) => false,
            Action::Note(_) | Action::Surge | Action::Step(_) | Action::End(_) | Action::Wake(_) => true,
        });
    }

    /// False if no such fault is active.
    pub fn end_one(&mut self, id: u32, nodes: &mut Nodes, view: &ClusterView) -> bool {
        match self.active.get_mut(&id) {
            Some((_, Undo::Node(undo))) => undo.finish_now(nodes, &self.recorder),
            Some((_, Undo::Network(undo))) => undo.finish_now(nodes),
            Some(_) => {}
            None => return false,
        }
        self.end(id, nodes, view);
        true
    }

    /// Describes the active faults, by their ids.
    pub fn active_faults(&self) -> BTreeMap<u32, String> {
        self.active.iter().map(|(id, (index, _))| (*id, self.faults[*index].fault.kind.to_string())).collect()
    }

    /// The scenario's faults that were injected and never had a target.
    pub fn without_effect(&self) -> impl Iterator<Item = &FaultAction> {
        self.faults.iter().filter(|planned| planned.has_hit == Some(false)).map(|planned| &planned.fault.kind)
    }

    /// The conditions that faults have waited for in vain.
    pub fn unmet_conditions(&self) -> impl Iterator<Item = &Condition> {
        let waiting = self.faults.iter().filter(|planned| planned.must_trigger);
        waiting.filter_map(|planned| Some(&planned.fault.trigger.as_ref()?.after))
    }

    fn plan(&mut self, time: Time, action: Action) {
        self.schedule.insert((time, self.next_action), action);
        self.next_action += 1;
    }

    /// Plans the beginning or the end of a fault, and a surge before it.
    fn plan_with_surge(&mut self, time: Time, action: Action) {
        if let Some(begin) = self.surges.begin_before(time) {
            self.plan(begin, Action::Surge);
        }
        self.plan(time, action);
    }

    fn begin(&mut self, index: usize, nodes: &mut Nodes, view: &ClusterView) {
        let now = nodes.world.now();
        let PlannedFault { fault, stream, until, .. } = &mut self.faults[index];
        if let When::Every { every, .. } = fault.when {
            let next = now + draw(every, stream).max(Duration::from_millis(1));
            if next <= *until {
                self.plan_with_surge(next, Action::Begin(index));
            }
        }
        match &self.faults[index].fault.trigger {
            Some(trigger) => self.triggers.arm(index, trigger.after.clone()),
            None => self.await_moment(index, nodes, view),
        }
    }

    /// `process` has met the condition of a fault.
    fn fire(&mut self, index: usize, process: Option<ProcessId>, nodes: &mut Nodes, view: &ClusterView) {
        let now = nodes.world.now();
        let PlannedFault { fault, must_trigger, stream, until, ends, .. } = &mut self.faults[index];
        let deadline = if matches!(fault.when, When::Every { .. }) { Some(*until) } else { *ends };
        let Some(trigger) = fault.trigger.as_ref().filter(|_| deadline.is_none_or(|deadline| now <= deadline)) else {
            return self.triggers.disarm(|other| other == index);
        };
        let mut target = None;
        if let Some((_, selector)) = fault.kind.selectors().first().filter(|_| trigger.same_node) {
            let selected = targets(selector, &fault.kind, nodes, view, stream);
            target = selected.into_iter().find(|&member| process.is_some() && nodes.node(member).process() == process);
            if target.is_none() {
                return;
            }
        }
        let begin = now + trigger.delay.map_or(Duration::ZERO, |delay| draw(delay, stream));
        *must_trigger &= self.end <= begin;
        self.triggers.disarm(|other| other == index);
        self.plan_with_surge(begin, Action::Triggered(index, target));
    }

    fn inject(&mut self, index: usize, chosen: Option<Vec<usize>>, nodes: &mut Nodes, view: &ClusterView) {
        if let FaultAction::Aimed(aimed) = &self.faults[index].fault.kind {
            return self.arm(index, &aimed.words.clone(), nodes, view);
        }
        let now = nodes.world.now();
        let PlannedFault { fault, stream, ends, has_hit, .. } = &mut self.faults[index];
        let lasts = fault.lasts.map(|lasts| draw(lasts, stream));
        let (kind, spare_quorum) = (fault.kind.clone(), fault.spare_quorum);
        let mut context =
            FaultContext { nodes, view, stream, recorder: &self.recorder, chosen, spare_quorum, kind: &kind };
        let mut job = None;
        let Injected { targets, undo } = match &kind {
            FaultAction::Base(FaultKind::Node(fault)) => node::begin(fault, context),
            FaultAction::Base(FaultKind::Network(fault)) => network::begin(fault, context),
            FaultAction::Base(FaultKind::Disk(fault)) => disk::begin(fault, context),
            FaultAction::Base(FaultKind::Clock(fault)) => clock::begin(fault, context),
            FaultAction::Base(FaultKind::Operator(fault)) if self.operator.is_busy_with(fault) => return,
            FaultAction::Base(FaultKind::Operator(fault)) => {
                let members = context.choose(fault.of());
                let (targets, stream) = (context.names(&members), context.own_stream(0));
                job = Some(Job { id: self.next_id, fault: fault.clone(), members, lasts, stream });
                Injected { targets, undo: Undo::Nothing }
            }
            FaultAction::FrozenDisk(fault) => disk::freeze(fault, context),
            FaultAction::DamagedFile(fault) => damaged_file::begin(fault, context),
            FaultAction::LateRequests(fault) => network::delay_requests(fault, context),
            FaultAction::ObjectStore(fault) => object_store::begin(*fault, &context.nodes.world),
            FaultAction::Scale(scale) => {
                let role = Role::client(&scale.of.to_string());
                let members = context.nodes.begin_scaling(self.next_id, role, scale.to, &self.recorder);
                Injected { targets: context.names(&members), undo: Undo::Scale }
            }
            FaultAction::Send(producers) => {
                let mut members = context.choose(producers);
                members.retain(|&member| context.nodes.is_running(member));
                members.iter().for_each(|&member| context.nodes.request_record(member));
                Injected { targets: context.names(&members), undo: Undo::Nothing }
            }
            other => unreachable!("the simulator cannot inject {other}"),
        };
        let id = self.next_id;
        self.next_id += 1;
        *has_hit = (*has_hit).max(Some(!targets.is_empty()));
        let names = if targets.is_empty() { NO_TARGET.to_owned() } else { targets.join(", ") };
        nodes.world.note(What::FaultBegan { id, text: format!("{kind}: {names}") });
        match &kind {
            FaultAction::Scale(_) => effects::announce(id, Effect::Process, &targets, nodes),
            FaultAction::Send(_) => effects::announce(id, Effect::Process, &[], nodes),
            FaultAction::FrozenDisk(fault) if !matches!(fault.log_dir, Some(scenarios::LogDir::Number(2..))) => {
                effects::announce(id, Effect::FrozenMetadata, &targets, nodes)
            }
            FaultAction::FrozenDisk(_) => effects::announce(id, Effect::HungSyncs, &targets, nodes),
            FaultAction::DamagedFile(_) => effects::announce(id, Effect::Disk, &targets, nodes),
            // It excuses no server: writes and local reads must go on.
            FaultAction::ObjectStore(_) => effects::announce(id, Effect::Disk, &[], nodes),
            other => effects::announce(id, other.base().map_or(Effect::Unknown, effects::of), &targets, nodes),
        }
        if let Some(job) = job {
            return self.operator.begin(job, nodes);
        }
        let end = match lasts {
            _ if kind.is_instant() => now,
            Some(lasts) => now + lasts,
            // Until the world is healed.
            None => ends.unwrap_or(Time(u64::MAX)),
        };
        let next = if let Undo::Network(undo) = &undo { undo.first_step(stream) } else { None };
        self.active.insert(id, (index, undo));
        self.keep_down(nodes);
        if let Some(next) = next {
            self.plan(now + next, Action::Step(id));
        }
        self.plan_with_surge(end, Action::End(id));
    }

    fn advance(&mut self, id: u32, nodes: &Nodes) {
        if let Some((index, Undo::Network(undo))) = self.active.get_mut(&id)
            && let Some(next) = undo.step(nodes, &mut self.faults[*index].stream)
        {
            self.plan(nodes.world.now() + next, Action::Step(id));
        }
    }

    /// Keeps other faults and the operator from starting the nodes that the active faults hold, and returns those.
    fn keep_down(&self, nodes: &Nodes) -> Vec<usize> {
        let held: Vec<usize> = self.active.values().flat_map(|(_, undo)| undo.held(nodes)).collect();
        nodes.keep_down(&held);
        held
    }

    fn end(&mut self, id: u32, nodes: &mut Nodes, view: &ClusterView) {
        let Some((index, undo)) = self.active.remove(&id) else { return };
        let held = self.keep_down(nodes);
        let others = || self.active.values().map(|(_, undo)| undo);
        // What is left to undo, and after how long.
        let rest = match undo {
            Undo::Nothing => None,
            Undo::Node(undo) => undo.undo(&held, nodes, view).map(|rest| (STOP_POLL, Undo::Node(rest))),
            Undo::Network(undo) => {
                let rest = undo.undo(nodes, &mut self.faults[index].stream);
                rest.map(|(wait, rest)| (wait, Undo::Network(rest)))
            }
            Undo::Disk(mut undo) => {
                for other in others().rev() {
                    if let Undo::Disk(other) = other {
                        undo.leave_to(other, nodes);
                    }
                }
                undo.undo(nodes, view).map(|rest| (STOP_POLL, Undo::Disk(rest)))
            }
            Undo::DamagedFile(undo) => {
                let rest = undo.undo(&held, nodes, view, &mut self.faults[index].stream);
                rest.map(|rest| (STOP_POLL, Undo::DamagedFile(rest)))
            }
            Undo::Clock(undo) => {
                undo.undo(nodes);
                None
            }
            Undo::Scale => {
                nodes.end_scaling(id, &self.recorder);
                None
            }
            Undo::ObjectStore(trouble) => {
                nodes.world.end_store_trouble(trouble);
                None
            }
        };
        if let Some((wait, rest)) = rest {
            self.active.insert(id, (index, rest));
            self.keep_down(nodes);
            return self.plan(nodes.world.now() + wait, Action::End(id));
        }
        nodes.world.note(What::FaultEnded { id });
    }
}

/// The label of a fault's random stream. It depends on the fault's kind and not on its position, so that it survives
/// shrinking. Rewording a kind's description would change the run of every seed, so a test of `scenarios` pins them.
fn label(faults: &[FaultSpec], index: usize) -> String {
    let kind = faults[index].kind.to_string();
    let twins = faults[..index].iter().filter(|other| other.kind.to_string() == kind).count();
    format!("faults/{kind}/{twins}")
}
