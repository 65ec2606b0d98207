//! The clients of a scenario: each on a node of its own, until it is done or its time is over.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use evidence::Recorder;
use model::Time;
use parking_lot::Mutex;
use scenarios::{Range, ReadFrom, Scenario, Sleep};
use sim::Stream;
use tokio::sync::watch;

use crate::nodes::{ClientStatus, Nodes, Role};
use crate::workload::WorkloadContext;
use crate::workload::consumer::{ConsumerTask, EndOffsets};
use crate::workload::phases::{Windows, draw};
use crate::workload::pipeline::{PipelineTask, transactional_id};
use crate::workload::producer::ProducerTask;
use crate::workload::worker::WorkerTask;

/// Every process of the history that a consumer was, or a group of them.
pub(crate) type Processes = Arc<Mutex<BTreeSet<u64>>>;

/// The history processes of the consumers.
#[derive(Default)]
pub(crate) struct Readers {
    /// Of each consumer, or group of them, that is to read everything.
    pub(crate) of_all: Vec<Processes>,
    /// Of every consumer, or group of them.
    pub(crate) any: Vec<Processes>,
}

/// A consumer that the scenario pauses.
pub(crate) struct SleepingConsumer {
    pub(crate) member: usize,
    pub(crate) sleep: Sleep,
    /// When it starts to consume.
    pub(crate) from: Time,
}

/// Starts the clients of a scenario.
pub(crate) struct ClientStarter<'a> {
    pub(crate) nodes: &'a mut Nodes,
    pub(crate) scenario: &'a Scenario,
    pub(crate) context: &'a WorkloadContext,
    pub(crate) windows: &'a Windows,
}

/// When a client starts and, if the scenario says so, stops.
struct ActivePeriod {
    from: Time,
    to: Option<Time>,
    stream: Stream,
}

impl ClientStarter<'_> {
    pub(crate) fn producers(&mut self) {
        let mut number = 0;
        for (place, plan) in (1..).zip(&self.scenario.producers) {
            for copy in 1..=plan.count {
                number += 1;
                let name = name("producer", place, copy, plan.count);
                let ActivePeriod { from, to, stream } =
                    self.active_period(&name, &plan.during, plan.starts, plan.lasts);
                let end = self.windows.of(plan.during.as_deref()).end;
                let status = ClientStatus::default();
                let task = ProducerTask {
                    context: self.context.clone(),
                    number,
                    plan: plan.clone(),
                    old: super::old_producer::old_producer(self.scenario, number).filter(|_| plan.idempotent),
                    from,
                    to: to.map_or(end, |to| to.min(end)),
                    stream,
                    counter: Arc::default(),
                    status: status.clone(),
                };
                self.nodes.start_client(Role::Producer(place), &name, status, move |host| task.clone().run(host));
            }
        }
    }

    /// `ends` tells them where every partition ends, once that is known.
    pub(crate) fn consumers(&mut self, ends: &watch::Sender<EndOffsets>) -> (Readers, Vec<SleepingConsumer>) {
        let (mut readers, mut sleepers) = (Readers::default(), Vec::new());
        // What a group has read, its members have read together.
        let mut of_groups: BTreeMap<String, Processes> = BTreeMap::new();
        let groups = Arc::new(self.scenario.groups.clone());
        for (place, plan) in (1..).zip(&self.scenario.consumers) {
            for copy in 1..=plan.count {
                let name = name("consumer", place, copy, plan.count);
                let ActivePeriod { from, to, .. } = self.active_period(&name, &plan.during, plan.starts, plan.lasts);
                let window = self.windows.of(plan.during.as_deref());
                let to = to.or(plan.during.is_some().then_some(window.end));
                let status = ClientStatus::default();
                let is_first = plan.group.as_ref().is_none_or(|group| !of_groups.contains_key(group));
                let processes = match &plan.group {
                    Some(group) => of_groups.entry(group.clone()).or_default().clone(),
                    None => Arc::default(),
                };
                let task = ConsumerTask {
                    context: self.context.clone(),
                    plan: plan.clone(),
                    groups: Arc::clone(&groups),
                    from,
                    to,
                    workload_ends: self.windows.of(None).end,
                    ends: ends.subscribe(),
                    status: status.clone(),
                    processes: Arc::clone(&processes),
                };
                if is_first {
                    readers.any.push(Arc::clone(&processes));
                }
                if to.is_none() && plan.from == ReadFrom::Earliest && is_first {
                    readers.of_all.push(processes);
                }
                self.nodes.start_client(Role::Consumer(place), &name, status, move |host| task.clone().run(host));
                if let Some(sleep) = plan.sleeps {
                    sleepers.push(SleepingConsumer { member: self.nodes.roles().len() - 1, sleep, from });
                }
            }
        }
        (readers, sleepers)
    }

    /// Returns, for each pipeline, the channel that tells it the end offsets of its input.
    pub(crate) fn pipelines(&mut self) -> Vec<watch::Sender<EndOffsets>> {
        let mut senders = Vec::new();
        // Of each name: how many ids are taken, and how many results there are.
        let mut of_names: BTreeMap<&str, (u32, Arc<AtomicU64>)> = BTreeMap::new();
        for (place, plan) in (1..).zip(&self.scenario.pipelines) {
            let ends = watch::Sender::new(EndOffsets::None);
            let (last, counter) = of_names.entry(&plan.name).or_default();
            let first = *last + 1;
            *last += if plan.shares_id { 1 } else { plan.count };
            for copy in 1..=plan.count {
                let name = name("pipeline", place, copy, plan.count);
                let ActivePeriod { from, to, .. } = self.active_period(&name, &plan.during, plan.starts, plan.lasts);
                let status = ClientStatus::default();
                let task = PipelineTask {
                    context: self.context.clone(),
                    plan: plan.clone(),
                    id: transactional_id(&plan.name, if plan.shares_id { first } else { first + copy - 1 }),
                    from,
                    to: to.or(plan.during.as_deref().map(|phase| self.windows.of(Some(phase)).end)),
                    workload_ends: self.windows.of(None).end,
                    ends: ends.subscribe(),
                    status: status.clone(),
                    counter: Arc::clone(counter),
                };
                self.nodes.start_client(Role::Pipeline(place), &name, status, move |host| task.clone().run(host));
            }
            senders.push(ends);
        }
        senders
    }

    pub(crate) fn workers(&mut self) {
        for (place, plan) in (1..).zip(&self.scenario.workers) {
            let is_configured = Arc::default();
            for copy in 1..=plan.count {
                let name = name("worker", place, copy, plan.count);
                let ActivePeriod { from, to, mut stream } = self.active_period(&name, &None, plan.starts, plan.lasts);
                let task = WorkerTask {
                    context: self.context.clone(),
                    plan: plan.clone(),
                    from,
                    to,
                    rewinds_at: plan.rewinds.map(|after| from + draw(after, &mut stream)),
                    workload_ends: self.windows.of(None).end,
                    is_configured: Arc::clone(&is_configured),
                };
                self.nodes.start_client(Role::Worker(place), &name, ClientStatus::default(), move |host| {
                    task.clone().run(host)
                });
            }
        }
    }

    fn active_period(
        &self,
        name: &str,
        during: &Option<String>,
        starts: Option<Range>,
        lasts: Option<Range>,
    ) -> ActivePeriod {
        let mut stream = self.nodes.world.stream(&format!("workload/{name}"));
        let window = self.windows.of(during.as_deref());
        let from = window.begin + starts.map_or(Duration::ZERO, |starts| draw(starts, &mut stream));
        let to = lasts.map(|lasts| from + draw(lasts, &mut stream));
        ActivePeriod { from, to, stream }
    }
}

fn name(noun: &str, place: u32, copy: u32, count: u32) -> String {
    match count {
        1 => format!("{noun} {place}"),
        _ => format!("{noun} {place}.{copy}"),
    }
}

/// Waits until clients of a kind are done; false if some are not in time.
pub(crate) async fn wait_for(nodes: &Nodes, kind: impl Fn(Role) -> bool, wait_max: Duration) -> bool {
    let deadline = nodes.world.now() + wait_max;
    let is_at_work = || (0..).zip(nodes.roles()).any(|(member, role)| kind(*role) && nodes.is_running(member));
    while is_at_work() {
        if deadline <= nodes.world.now() {
            return false;
        }
        nodes.world.sleep(Duration::from_millis(100)).await;
    }
    true
}

pub fn end(nodes: &Nodes, kind: impl Fn(Role) -> bool, recorder: &Recorder) {
    for (member, role) in (0..).zip(nodes.roles()) {
        if kind(*role) && nodes.is_running(member) {
            nodes.crash(member, recorder);
        }
    }
}
