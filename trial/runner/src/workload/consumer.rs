//! A consumer: reads every partition of its topics, and after the run goes on until it has read all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{ClientConfig, ConsumeError, ConsumerConfig, Position, TopicPartition};
use evidence::internal::Note;
use evidence::{Action, Annotation, MicroOperation};
use invariants::Clue;
use model::sorted::{SortedMap, SortedSet};
use model::{Offset, Time};
use parking_lot::Mutex;
use scenarios::ReadFrom;
use scenarios::internal::Properties;
use tokio::sync::watch;

use super::clients::{Finishing, Kind, Processes, READING_MAX, SleepingConsumer, Stage, Starter, Unfinished};
use super::member::one_of;
use super::time_lookups::TimeLookups;
use super::{ClientHost, Identity, WorkloadContext, key_of, like_java, polled, sleep_until};
use crate::cluster::client_timeouts;
use crate::nodes::{ClientStatus, Life};

/// How long one poll waits for records.
pub(super) const POLL_WAIT: Duration = Duration::from_secs(1);

/// How long a consumer works on what a poll brought.
pub(super) const WORK: Duration = Duration::from_millis(100);

/// Where every partition ends, once the run is over: reading up to there is reading all.
pub(crate) type EndOffsets = Option<Arc<BTreeMap<TopicPartition, Offset>>>;

pub(super) struct Consumers {
    members: Vec<usize>,
    ends: watch::Sender<EndOffsets>,
}

impl Kind for Consumers {
    const FINISHES: Stage = Stage::Read;

    fn start(starter: &mut Starter<'_>) -> Consumers {
        let (mut members, ends) = (Vec::new(), watch::Sender::new(None));
        // The members of a group count as one reader.
        let mut of_groups: SortedMap<String, Processes> = SortedMap::new();
        let groups = Arc::new(starter.scenario.groups.clone());
        for instance in starter.instances("consumer") {
            let (plan, from, to) = (&starter.scenario.consumers[instance.table], instance.from, instance.to);
            starter.declare_reader(&instance, plan.group.as_ref(), &plan.topics, plan.from);
            let is_first = plan.group.as_ref().is_none_or(|group| !of_groups.contains_key(group));
            let processes =
                plan.group.clone().map(|group| of_groups.entry(group).or_default().clone()).unwrap_or_default();
            if is_first {
                starter.readers.any.push(processes.clone());
            }
            let reads_all =
                plan.from == ReadFrom::Earliest || like_java::is_established(starter.scenario, instance.table);
            if is_first && to.is_none() && reads_all {
                starter.readers.of_all.push(processes.clone());
            }
            let properties = starter.scenario.consumer_properties(instance.table);
            if properties.is_some() {
                starter.context.recorder.note(Note::Pipelined { client: instance.name.clone() });
            }
            let task = ConsumerTask {
                properties,
                context: starter.context.clone(),
                plan: scenarios::Consumer { rack: instance.rack.clone(), ..plan.clone() },
                groups: groups.clone(),
                from,
                to,
                workload_ends: starter.workload_ends(),
                ends: ends.subscribe(),
                status: instance.status.clone(),
                processes,
            };
            let member = starter.launch(instance, move |host| task.clone().run(host));
            starter.sleepers.extend(plan.sleeps.map(|sleep| SleepingConsumer { member, sleep, from }));
            members.push(member);
        }
        Consumers { members, ends }
    }

    async fn finish(self, run: &Finishing<'_>) -> Result<(), Unfinished> {
        self.ends.send_replace(run.ends.clone());
        let limit = READING_MAX + client_timeouts(run.scenario).reading();
        if run.wait_for(&self.members, limit).await {
            return Ok(());
        }
        let details = run.waiting_for(&self.members);
        Err(Unfinished(
            format!("a consumer had not read everything {} s after the faults ended{details}", limit.as_secs()),
            Some(Clue::Assignment { group: None, seen: run.nodes.world.now() }),
        ))
    }
}

/// One consumer of a run.
#[derive(Clone)]
pub(crate) struct ConsumerTask {
    pub(crate) context: WorkloadContext,
    pub(crate) plan: scenarios::Consumer,
    /// Only if it behaves like Java's consumer.
    pub(crate) properties: Option<Properties>,
    pub(crate) groups: Arc<Vec<scenarios::Group>>,
    pub(crate) from: Time,
    /// None: until all is read.
    pub(crate) to: Option<Time>,
    pub(crate) workload_ends: Time,
    pub(crate) ends: watch::Receiver<EndOffsets>,
    pub(crate) status: ClientStatus,
    /// Every process of the history that this consumer was.
    pub(crate) processes: Arc<Mutex<SortedSet<u64>>>,
}

impl ConsumerTask {
    pub(crate) async fn run(self, host: impl ClientHost) -> Result<(), String> {
        if let Some(group) = self.plan.group.clone() {
            return self.run_in_group(host, &group).await;
        }
        let identity = Identity::new(&self.context.recorder, self.status.clone());
        self.processes.lock().insert(identity.process());
        sleep_until(&host, self.from).await;
        self.status.reach(Life::Ready);
        let mut consumer = client::Consumer::new(host.clone(), self.config(&host));
        if self.properties.is_some() {
            consumer.imitate_java();
        }
        let partitions = self.context.all_of(&self.plan.topics);
        let mut begins = Vec::new();
        for partition in &partitions {
            let position = match self.plan.from {
                ReadFrom::Earliest => Position::Earliest,
                ReadFrom::Latest => Position::Latest,
                ReadFrom::Anywhere => anywhere(&host, &mut consumer, partition).await,
            };
            begins.push((partition.clone(), position));
        }
        let mut looks_at = self.plan.looks.map(|looks| host.now() + one_of(&host, looks));
        let keys = Action::Assign(partitions.iter().map(key_of).collect());
        identity.invoke(&host, keys.clone());
        consumer.assign(begins);
        identity.ok(&host, keys);
        let (mut failed, mut lookups) = (None, TimeLookups::default());
        while !self.is_done(&host, &consumer, &partitions, failed.as_deref()) {
            let batches = poll(&self.context, &identity, &host, &mut consumer, POLL_WAIT).await;
            if self.plan.looks.is_some() {
                lookups.note(batches.as_deref().unwrap_or_default());
            }
            failed = batches.err();
            if let Some(looks) = self.plan.looks.filter(|_| looks_at.is_some_and(|at| at <= host.now())) {
                look(&host, &mut consumer, &partitions, &mut lookups).await;
                looks_at = Some(host.now() + one_of(&host, looks));
            }
            // After the run there is nothing to do but to read.
            if self.ends.borrow().is_none() {
                host.sleep(WORK).await;
            }
        }
        Ok(())
    }

    pub(super) fn config(&self, host: &impl ClientHost) -> ConsumerConfig {
        let mut config =
            ConsumerConfig::new(ClientConfig { rack: self.plan.rack.clone(), ..self.context.client(host) });
        if let Some(bytes) = self.plan.fetch_bytes {
            config.partition_bytes_max = i32::try_from(bytes).unwrap_or(i32::MAX);
        }
        self.properties.iter().fold(config, like_java::consumer)
    }

    pub(super) fn must_close(&self, host: &impl ClientHost) -> bool {
        self.to.is_some_and(|to| to <= host.world_time()) || self.status.life() == Life::Stopping
    }

    /// `failed` is why the last poll did, if it did.
    fn is_done<H: ClientHost>(
        &self,
        host: &H,
        consumer: &client::Consumer<H>,
        partitions: &[TopicPartition],
        failed: Option<&str>,
    ) -> bool {
        if self.must_close(host) {
            return true;
        }
        let ends = self.ends.borrow();
        let Some(ends) = &*ends else { return false };
        let Some((partition, position, end)) = unread(consumer, partitions, ends) else { return true };
        let position = position.map_or("unknown".into(), |position| position.to_string());
        let failed = failed.map_or(String::new(), |error| format!(", last poll failed: {error}"));
        self.status.set_waiting_for(format!("position in {partition} is {position}, end offset is {end}{failed}"));
        false
    }
}

/// Any offset that the partition has, or will have next; its first one if nobody tells.
async fn anywhere<H: ClientHost>(host: &H, consumer: &mut client::Consumer<H>, partition: &TopicPartition) -> Position {
    match list_offsets(host, consumer, partition).await {
        Some((start, end)) => {
            let width = u64::try_from(end.0 - start.0).unwrap_or(0) + 1;
            Position::Offset(start.plus(i64::try_from(host.entropy() % width).unwrap_or(0)))
        }
        None => Position::Earliest,
    }
}

/// The earliest and the latest offset. They go to the trace and not to the history, where the response of a deposed
/// leader would look like a stale read.
async fn list_offsets<H: ClientHost>(
    host: &H,
    consumer: &mut client::Consumer<H>,
    partition: &TopicPartition,
) -> Option<(Offset, Offset)> {
    host.note(Annotation::OffsetsRequested { topic: partition.topic.to_string(), index: partition.partition }.into());
    let (start, end) = consumer.range(partition).await.ok()?;
    host.note(Annotation::OffsetsListed { start, end }.into());
    Some((start, end))
}

/// Lists the offsets of one of its partitions, and looks up a time in it.
async fn look<H: ClientHost>(
    host: &H,
    consumer: &mut client::Consumer<H>,
    partitions: &[TopicPartition],
    lookups: &mut TimeLookups,
) {
    if let Some(partition) = partitions.get(host.entropy() as usize % partitions.len().max(1))
        && let Some((start, _)) = list_offsets(host, consumer, partition).await
    {
        lookups.forget_below(partition, start);
        lookups.look_up(host, consumer, partition).await;
    }
}

/// True if a consumer's positions are at the ends, or beyond.
pub fn has_read<H: ClientHost>(
    consumer: &client::Consumer<H>,
    partitions: &[TopicPartition],
    ends: &BTreeMap<TopicPartition, Offset>,
) -> bool {
    unread(consumer, partitions, ends).is_none()
}

/// The first partition that is not read to its end: where the consumer stands, if it stands anywhere, and that end.
fn unread<H: ClientHost>(
    consumer: &client::Consumer<H>,
    partitions: &[TopicPartition],
    ends: &BTreeMap<TopicPartition, Offset>,
) -> Option<(TopicPartition, Option<Offset>, Offset)> {
    partitions.iter().find_map(|partition| {
        let end = ends.get(partition).copied().filter(|end| *end != Offset::ZERO)?;
        let position = consumer.position(partition);
        position.is_none_or(|position| position < end).then(|| (partition.clone(), position, end))
    })
}

/// Polls once, and records that in the history.
pub(crate) async fn poll<H: ClientHost>(
    context: &WorkloadContext,
    identity: &Identity,
    host: &H,
    consumer: &mut client::Consumer<H>,
    wait_max: Duration,
) -> Result<Vec<client::Polled>, String> {
    let asked = Action::Poll(vec![MicroOperation::Poll]);
    identity.invoke(host, asked.clone());
    match consumer.poll(wait_max).await {
        Ok(batches) => {
            context.written.compare(host, &batches);
            identity.ok(host, Action::Poll(vec![polled(&batches)]));
            Ok(batches)
        }
        Err(error) => {
            identity.fail(host, asked, error.to_string());
            if let ConsumeError::Truncated { partition, .. } = &error {
                // The consumer rewinds by its own decision, which is recorded like a new assignment.
                let keys = |of: &dyn Fn(&&TopicPartition) -> bool| {
                    Action::Assign(consumer.assignment().filter(of).map(key_of).collect())
                };
                for assign in [keys(&|other| *other != partition), keys(&|_| true)] {
                    identity.invoke(host, assign.clone());
                    identity.ok(host, assign);
                }
            }
            Err(error.to_string())
        }
    }
}
