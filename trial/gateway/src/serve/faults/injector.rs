//! Injects, arms and ends the faults that commands and tests ask for. It refuses a fault that would have no effect.

use std::collections::BTreeMap;
use std::time::Duration;

use audit::InjectedFault;
use client::{Admin, Election, TopicPartition};
use evidence::What;
use host::Host;
use model::sorted::SortedMap;
use model::{BrokerId, Time};
use scenarios::{PartitionName, Span};
use sim::World;
use tokio::sync::oneshot;

use super::suspend;
use crate::serve::edges::{Edge, Role, registry};
use crate::serve::traffic::access;
use crate::serve::traffic::gateway::Link;
use crate::serve::traffic::wire::{Event, Wire};
use crate::serve::{Order as OutsideOrder, Plan, Signal};
use runner::aimed::words::{self, Action, Interception, Order, ProcessFault};
use runner::aimed::{AccessFault, Armed, DependencyFault};
use runner::driver::Simulation;
use runner::driver::drive::Workload;
use runner::view::ClusterView;
use runner::workload::tasks;

/// Faults that wait for a request at the same time. Each request is compared with all of them.
const ARMED_MAX: usize = 1_000;
/// The length of a fault that takes no time, for its effects to count as its own.
const MOMENT: Duration = Duration::from_millis(100);
/// Less than a command waits for its response.
const MOVE_TIME_MAX: Duration = Duration::from_secs(5);
const MOVE_BACKOFF: Duration = Duration::from_millis(10);

pub(crate) struct Injector {
    world: World,
    wire: Wire,
    link: Link,
    /// Of the application; zero if the session does not run one.
    copies: u32,
    has_simulated_time: bool,
    /// As in [`Plan::services`].
    services: Vec<(String, u32)>,
    edges: Vec<Edge>,
    /// The index of each fault in the traffic, by id.
    indexes: SortedMap<u32, usize>,
    /// The id that an armed fault got when it began, by the id under which it was armed.
    begun_as: SortedMap<u32, u32>,
    /// The faults that were asked for and did not happen, a sentence each.
    pub(crate) missed: Vec<String>,
}

/// The cluster at the moment of a command.
pub(crate) struct Target<'a> {
    pub(crate) simulation: &'a Simulation,
    pub(crate) workload: &'a mut Workload,
    pub(crate) view: &'a ClusterView,
}

impl Injector {
    pub(crate) fn new(world: World, wire: Wire, link: Link, plan: &Plan) -> Injector {
        let (copies, services) = (plan.test.as_ref().map_or(0, |test| test.copies), plan.services.clone());
        Injector {
            world,
            wire,
            link,
            copies,
            has_simulated_time: plan.has_simulated_time,
            services,
            edges: plan.edges.clone(),
            indexes: SortedMap::new(),
            begun_as: SortedMap::new(),
            missed: Vec::new(),
        }
    }

    /// Returns the fault's id.
    pub(crate) async fn inject(
        &mut self,
        text: &str,
        lasts: Option<Span>,
        mut target: Target<'_>,
    ) -> Result<u32, String> {
        let Order { action, trigger } = words::parse(text, lasts)?;
        let (words, now) =
            (lasts.map_or(text.trim().to_owned(), |lasts| format!("{} for {lasts}", text.trim())), self.world.now());
        self.check(&action, &target)?;
        if let Some((moment, name)) =
            trigger.as_ref().and_then(|(moment, trigger)| Some((*moment, trigger.dependency()?)))
            && !self.edges.iter().any(|edge| edge.name == name && edge.can_trigger(moment, &action))
        {
            self.check_dependency(name)?;
        }
        let Some((moment, trigger)) = trigger else { return self.begin(&action, words, now, &mut target).await };
        let all = &mut self.wire.lock().armed;
        if ARMED_MAX <= all.len() {
            return Err(format!("{ARMED_MAX} faults are waiting for a request already; end some with `trial heal`"));
        }
        let id = target.workload.faults.take_id();
        all.push(Armed { id, words, since: now, moment, trigger, action });
        Ok(id)
    }

    /// Begins an armed fault, and tells the gateway what to do with the message that it holds.
    pub(crate) async fn trigger(
        &mut self,
        armed: Armed,
        done: oneshot::Sender<Option<Interception>>,
        mut target: Target<'_>,
    ) {
        let Armed { id, words, since, action, .. } = armed;
        match self.begin(&action, words.clone(), since, &mut target).await {
            Ok(begun) => _ = self.begun_as.insert(id, begun),
            Err(reason) => {
                self.missed.push(format!("the fault '{words}' met its request and was not injected: {reason}"))
            }
        }
        let (delay, interception) = action.treatment();
        let waiting = self.world.sleep(delay);
        self.world.spawn(async move {
            waiting.await;
            let _connection_gone = done.send(interception);
        });
    }

    /// Ends every fault, also those that repeat or wait for a request.
    pub(crate) async fn heal(&mut self, target: &mut Target<'_>) {
        target.workload.faults.end_all(&mut target.workload.nodes, target.view);
        let active: Vec<u32> = self.wire.lock().access.active.keys().copied().collect();
        for id in active {
            self.expire(id, target).await;
        }
        self.give_up_armed();
        self.wire.lock().failing.clear();
        self.wire.lock().edges.end_outages();
        std::mem::take(&mut self.indexes).into_values().for_each(|index| self.note_end(index));
        self.link.signal(Signal::Healed);
    }

    /// Notes the faults whose request never came.
    pub(crate) fn give_up_armed(&mut self) {
        let armed = std::mem::take(&mut self.wire.lock().armed);
        self.missed.extend(armed.iter().map(|armed| format!("the fault '{}' never met its request", armed.words)));
    }

    /// Finds the mistakes that do not depend on the moment at which a fault begins.
    fn check(&self, action: &Action, target: &Target<'_>) -> Result<(), String> {
        match action {
            _ if action.needs_simulated_time() && !self.has_simulated_time => {
                Err("only `trial test --time simulated` controls the clock of an application".into())
            }
            Action::Application(..) | Action::HoldAndKill { .. } | Action::HoldAndRestart { .. }
                if self.copies == 0 =>
            {
                Err("only `trial test` runs an application that it can stop".into())
            }
            Action::Application(fault, _) if Some(self.copies) < fault.copy() => {
                Err(format!("the application has only {} copies; raise --copies", self.copies))
            }
            Action::Application(_, Some(name)) if self.copies_of(name).is_empty() => {
                let names: Vec<&str> = self.services.iter().map(|(name, _)| name.as_str()).collect();
                Err(format!("there is no service {name:?}; choose from: {}", names.join(", ")))
            }
            Action::Dependency(name, DependencyFault::Restart(_)) => match self.role(name) {
                Some(Role::Dependency { restarts: true, .. }) => Ok(()),
                _ => Err(format!("{name} is no dependency that the test starts and may restart")),
            },
            Action::Dependency(name, _) => self.check_dependency(name),
            Action::Cluster { words, lasts } => {
                cluster_fault(&words.replace(words::RECEIVER, "broker 1"), *lasts, target).map(drop)
            }
            Action::Access { fault, .. } => match &self.wire.lock().access.users[..] {
                [] => Err("the cluster has no users; start it with --security-protocol and --user".into()),
                users if users.iter().any(|user| user == fault.user()) => Ok(()),
                users => Err(format!("there is no user {:?}; choose from: {}", fault.user(), users.join(", "))),
            },
            _ => Ok(()),
        }
    }

    fn role(&self, name: &str) -> Option<&Role> {
        self.edges.iter().find(|edge| edge.name == name).map(|edge| &edge.role)
    }

    /// The tracer names a dependency that is not declared by its address or its path.
    fn check_dependency(&self, name: &str) -> Result<(), String> {
        let declared: Vec<&str> = self.edges.iter().filter(|edge| edge.has_door()).map(|edge| &*edge.name).collect();
        match declared.contains(&name) || self.has_simulated_time && name.contains([':', '/']) {
            true => Ok(()),
            false if declared.iter().all(|one| *one == registry::NAME) => {
                Err(format!("there is no dependency {name:?}; declare it with --dependency"))
            }
            false => Err(format!("there is no dependency {name:?}; choose from: {}", declared.join(", "))),
        }
    }

    fn disturb(&self, name: &str, fault: DependencyFault) {
        let (wire, now) = (&mut *self.wire.lock(), self.world.now());
        let status = if let DependencyFault::Fail(status, _) = fault { Some(status) } else { None };
        wire.edges.begin_outage(name, now + fault.length(), status);
        if let Some(traffic) = wire.tap.traffic_mut() {
            traffic.external.calls.add_outage(name, now..now + fault.length());
        }
        if let DependencyFault::Restart(down) = fault {
            self.link.order(OutsideOrder::Restart { dependency: name.into(), down });
        }
    }

    fn reset_idle(&self) {
        self.wire.idle_reset.notify_waiters();
        self.wire
            .lock()
            .edges
            .cut_idle(|name| matches!(self.role(name), Some(Role::Dependency { has_faults: false, .. })));
    }

    async fn begin(
        &mut self,
        action: &Action,
        words: String,
        armed: Time,
        target: &mut Target<'_>,
    ) -> Result<u32, String> {
        let began = self.world.now();
        let id = match action {
            Action::End(id) => return self.end(*id, target).await,
            Action::Access { fault, lasts } => self.begin_access(fault, *lasts, &words, target).await?,
            Action::Cluster { words, lasts } => {
                let fault = cluster_fault(words, *lasts, target)?;
                target.workload.inject(fault, target.view)?
            }
            Action::Intercept(_)
            | Action::MoveLeader { .. }
            | Action::Application(..)
            | Action::HoldAndKill { .. }
            | Action::HoldAndRestart { .. }
            | Action::Dependency(..)
            | Action::ResetIdle
            | Action::JumpClock { .. }
            | Action::Suspend(_) => {
                match action {
                    &Action::JumpClock { milliseconds, lasts } => {
                        self.link.signal(Signal::JumpClock { milliseconds });
                        let back = Signal::JumpClock { milliseconds: -milliseconds };
                        lasts.into_iter().for_each(|lasts| self.signal_later(lasts.0, back));
                    }
                    &Action::Suspend(lasts) => {
                        suspend::begin(&self.world, &target.workload.context, &self.wire, &self.link, lasts)?;
                    }
                    Action::MoveLeader { partition, to } => self.move_leader(partition, *to, target).await?,
                    Action::Application(fault, None) => self.link.signal(Signal::of(*fault)),
                    Action::Application(fault, Some(service)) => {
                        self.copies_of(service).for_each(|copy| self.link.signal(Signal::of(*fault).to(copy)));
                    }
                    &Action::HoldAndKill { holds, down } => self.signal_later(holds, Signal::Kill { copy: None, down }),
                    &Action::HoldAndRestart { down, .. } => self.link.signal(Signal::Restart { copy: None, down }),
                    Action::Dependency(name, fault) => self.disturb(name, *fault),
                    Action::ResetIdle => self.reset_idle(),
                    _ => {}
                }
                let id = target.workload.faults.take_id();
                self.world.note(What::FaultBegan { id, text: words.clone() });
                self.world.note(What::FaultEnded { id });
                id
            }
        };
        self.link.signal(Signal::Faulted);
        let ends_process = action.ends_process();
        if let Some(traffic) = self.wire.lock().tap.traffic_mut() {
            let ends = length(action).map(|length| self.world.now() + length);
            self.indexes.insert(id, traffic.add_fault(InjectedFault { words, armed, began, ends_process }, ends));
        }
        Ok(id)
    }

    fn signal_later(&self, delay: Duration, signal: Signal) {
        let (waiting, link) = (self.world.sleep(delay), self.link.clone());
        self.world.spawn(async move {
            waiting.await;
            link.signal(signal);
        });
    }

    fn note_end(&self, index: usize) {
        if let Some(traffic) = self.wire.lock().tap.traffic_mut() {
            traffic.end_fault(index, self.world.now());
        }
    }

    /// The numbers of a service's copies.
    fn copies_of(&self, name: &str) -> std::ops::Range<u32> {
        let before: u32 = self.services.iter().take_while(|(other, _)| other != name).map(|(_, copies)| copies).sum();
        let own = self.services.iter().find(|(other, _)| other == name).map_or(0, |(_, copies)| *copies);
        before + 1..before + 1 + own
    }

    async fn begin_access(
        &self,
        fault: &AccessFault,
        lasts: Option<Span>,
        words: &str,
        target: &mut Target<'_>,
    ) -> Result<u32, String> {
        if let Some((id, _)) = self.wire.lock().access.active.iter().find(|(_, (other, _))| other.overlaps(fault)) {
            return Err(format!("the fault {id} does this already; end it first"));
        }
        access::apply(fault, true, &self.world, &target.workload.context).await?;
        let (id, access) = (target.workload.faults.take_id(), &mut self.wire.lock().access);
        self.world.note(What::FaultBegan { id, text: words.into() });
        if let AccessFault::ExpireLogins(user) = fault {
            *access.expiries.entry(user.clone()).or_default() += 1;
            self.world.note(What::FaultEnded { id });
        } else {
            access.active.insert(id, (fault.clone(), words.into()));
            lasts.into_iter().for_each(|lasts| self.end_later(id, lasts.0));
        }
        Ok(id)
    }

    fn end_later(&self, id: u32, delay: Duration) {
        let (waiting, events) = (self.world.sleep(delay), self.wire.events.clone());
        self.world.spawn(async move {
            waiting.await;
            let _the_run_is_over = events.send(Event::Expired(id));
        });
    }

    /// The time of a fault that concerns a user is over. It stays until the cluster has confirmed its end.
    pub(crate) async fn expire(&self, id: u32, target: &Target<'_>) {
        if self.end_access(id, target).await.is_err() {
            self.end_later(id, MOVE_BACKOFF);
        }
    }

    /// False if no fault that concerns a user has this id.
    async fn end_access(&self, id: u32, target: &Target<'_>) -> Result<bool, String> {
        let Some((fault, _)) = self.wire.lock().access.active.get(&id).cloned() else { return Ok(false) };
        access::apply(&fault, false, &self.world, &target.workload.context).await?;
        self.wire.lock().access.active.remove(&id);
        self.world.note(What::FaultEnded { id });
        Ok(true)
    }

    async fn end(&mut self, id: u32, target: &mut Target<'_>) -> Result<u32, String> {
        self.indexes.remove(self.begun_as.get(&id).unwrap_or(&id)).into_iter().for_each(|index| self.note_end(index));
        if self.end_access(*self.begun_as.get(&id).unwrap_or(&id), target).await? {
            return Ok(id);
        }
        let was_armed = self.wire.lock().armed.extract_if(.., |armed| armed.id == id).count() > 0;
        let Workload { faults, nodes, .. } = target.workload;
        if was_armed || faults.end_one(*self.begun_as.get(&id).unwrap_or(&id), nodes, target.view) {
            return Ok(id);
        }
        Err(format!("no fault with the id {id} is active or armed; `trial status` lists those that are"))
    }

    /// Makes the broker the preferred replica and elects it, as an operator would.
    async fn move_leader(&self, name: &PartitionName, to: Option<u32>, target: &Target<'_>) -> Result<(), String> {
        let state = target.view.partition(name).ok_or_else(|| format!("there is no partition {name}"))?;
        let is_wanted = |id: &BrokerId| to.map_or(Some(*id) != state.leader, |to| id.0.unsigned_abs() == to);
        let next = state.replicas.iter().copied().filter(|id| state.in_sync.contains(id)).find(is_wanted);
        let next = next.ok_or_else(|| match to {
            Some(to) => format!("broker {to} is not an in-sync replica of {name}"),
            None => format!("{name} has no other in-sync replica"),
        })?;
        if state.leader == Some(next) {
            return Err(format!("broker {next} already leads {name}"));
        }
        let replicas: Vec<BrokerId> =
            [next].into_iter().chain(state.replicas.iter().copied().filter(|id| *id != next)).collect();
        let (context, partition) =
            (target.workload.context.clone(), TopicPartition::new(&name.topic, name.index.cast_signed()));
        let moved = tasks::run(&self.world, tasks::ADMIN, MOVE_TIME_MAX, move |host| {
            let (admin, partition, replicas) =
                (Admin::new(host.clone(), context.client(&host)), partition.clone(), replicas.clone());
            async move {
                let leader = |topics: BTreeMap<_, client::TopicInfo>| {
                    topics.get(&partition.topic)?.partitions.get(partition.partition as usize)?.leader
                };
                while admin.topics().await.ok().and_then(leader) != Some(next) {
                    let _seen_in_the_metadata = admin.reassign(&[(partition.clone(), Some(replicas.clone()))]).await;
                    let _seen_in_the_metadata =
                        admin.elect_leaders(Election::Preferred, std::slice::from_ref(&partition)).await;
                    host.sleep(MOVE_BACKOFF).await;
                }
            }
        });
        moved.await.ok_or_else(|| format!("broker {next} did not become the leader of {name}; heal the cluster first"))
    }
}

/// None if it lasts until it is ended.
pub(crate) fn length(action: &Action) -> Option<Duration> {
    match *action {
        Action::Access { fault: AccessFault::ExpireLogins(_), .. } => Some(MOMENT),
        Action::Cluster { lasts, .. } | Action::Access { lasts, .. } => lasts.map(|span| span.0),
        Action::Intercept(Interception::FailAlways(_)) => None,
        Action::Intercept(Interception::Delay(time) | Interception::Late(time))
        | Action::Application(
            ProcessFault::Kill { down: time, .. }
            | ProcessFault::Restart { down: time, .. }
            | ProcessFault::Pause { lasts: time, .. }
            | ProcessFault::PauseProcess { lasts: time, .. },
            _,
        ) => Some(time),
        Action::HoldAndKill { holds, down } | Action::HoldAndRestart { holds, down } => Some(holds + down),
        Action::Dependency(_, fault) => Some(fault.length()),
        Action::JumpClock { lasts, .. } => Some(lasts.map_or(MOMENT, |span| span.0)),
        Action::Suspend(lasts) => Some(lasts.min(suspend::SIMULATED_MAX)),
        Action::Intercept(_) | Action::MoveLeader { .. } | Action::ResetIdle | Action::End(_) => Some(MOMENT),
    }
}

fn cluster_fault(words: &str, lasts: Option<Span>, target: &Target<'_>) -> Result<scenarios::Fault, String> {
    let others = "; or drop, delay, deliver, hold, fail or move, as docs/serve.md shows";
    runner::faults::words::parse(words, lasts, &target.simulation.scenario, target.view, others)
}
