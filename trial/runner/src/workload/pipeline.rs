//! A pipeline: reads records, writes a result for each, and commits how far it has read, all in one transaction.
//!
//! ```text
//!   poll ─▶ begin ─▶ send results ─▶ send offsets ─▶ commit      or abort, and read the same again
//! ```
//! Each result names its input record, so reading all results shows whether each record has one: the history needs
//! nothing else about pipelines. Offsets have their own process there, since a process has one request at a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client::{
    ConsumerConfig, GroupConsumer, Message, OutOfRange, Polled, Producer, ProducerConfig, TopicPartition,
    TransactionError, TransactionVersion, TransactionalProducer,
};
use evidence::internal::Note;
use evidence::{Action, Key, MicroOperation, Value};
use futures_util::future::join_all;
use invariants::Clue;
use model::sorted::SortedMap;
use model::{Offset, Time};
use tokio::sync::watch;

use super::clients::{Finishing, Kind, READING_MAX, Stage, Starter, Unfinished};
use super::consumer::{EndOffsets, POLL_WAIT, WORK};
use super::member::{Member, Read, group_config, one_of};
use super::{ClientHost, Identity, WorkloadContext, key_of, sleep_until, tasks};
use crate::nodes::ClientStatus;

/// Shorter than a run, longer than an election.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Work is done between the records of a transaction, before its offsets and after them.
const PARTS: u32 = 3;

/// A topic that refuses every result would otherwise keep a pipeline in a busy loop.
const ABORTS_BEFORE_BACKOFF: u32 = 20;

/// A fenced pipeline waits this long, so that the other one makes progress.
const AFTER_FENCING: Duration = Duration::from_secs(3);

/// The transactional id of a copy, counted from 1.
pub(crate) fn transactional_id(pipeline: &str, copy: u32) -> String {
    format!("{pipeline}-{copy}")
}

/// By name. Tables with the same name share the work.
pub(super) struct Pipelines(SortedMap<String, Shared>);

#[derive(Default)]
struct Shared {
    members: Vec<usize>,
    /// One for each table.
    ends: BTreeMap<usize, watch::Sender<EndOffsets>>,
    /// The number of transactional ids in use.
    ids: u32,
    counter: Arc<AtomicU64>,
}

impl Kind for Pipelines {
    const FINISHES: Stage = Stage::Converged;

    fn start(starter: &mut Starter<'_>) -> Pipelines {
        let mut by_name: SortedMap<String, Shared> = SortedMap::new();
        for instance in starter.instances("pipeline") {
            let plan = &starter.scenario.pipelines[instance.table];
            starter.declare_reader(
                &instance,
                Some(&plan.name),
                std::slice::from_ref(&plan.from),
                scenarios::ReadFrom::Earliest,
            );
            starter.declare_work(&instance, plan.works);
            let shared = by_name.entry(plan.name.clone()).or_default();
            if !plan.shares_id || !shared.ends.contains_key(&instance.table) {
                shared.ids += 1;
            }
            let task = PipelineTask {
                context: starter.context.clone(),
                plan: plan.clone(),
                sends_singly: false,
                rests_since: None,
                needs_keys: scenarios::internal::topics_with(starter.scenario, "cleanup.policy", "compact")
                    .contains(&plan.to),
                id: transactional_id(&plan.name, shared.ids),
                from: instance.from,
                to: instance.to,
                workload_ends: starter.workload_ends(),
                ends: shared.ends.entry(instance.table).or_default().subscribe(),
                status: instance.status.clone(),
                counter: shared.counter.clone(),
            };
            starter.context.recorder.note(Note::Transactional { client: instance.name.clone(), id: task.id.clone() });
            shared.members.push(starter.launch(instance, move |host| task.clone().run(host)));
        }
        Pipelines(by_name)
    }

    async fn finish(self, run: &Finishing<'_>) -> Result<(), Unfinished> {
        // In the order of the file, since one may read what an earlier one writes.
        for plan in &run.scenario.pipelines {
            let Shared { members, ends, .. } = &self.0[&plan.name];
            if ends.values().all(|ends| ends.borrow().is_some()) {
                continue;
            }
            let (context, input) = (run.context.clone(), vec![plan.from.clone()]);
            let list_offsets = move |host| tasks::end_offsets(host, context.clone(), input.clone());
            let offsets = tasks::run(&run.nodes.world, tasks::PROBE, READING_MAX, list_offsets).await.map(Arc::new);
            ends.values().for_each(|ends| _ = ends.send_replace(offsets.clone()));
            if !run.wait_for(members, READING_MAX).await {
                let (name, seconds) = (&plan.name, READING_MAX.as_secs());
                let details = run.waiting_for(members);
                return Err(Unfinished(
                    format!("pipeline {name} had not processed everything {seconds} s after the faults ended{details}"),
                    Some(Clue::OpenTransaction { producer: None, since: Time::ZERO }),
                ));
            }
        }
        Ok(())
    }
}

/// One pipeline of a run.
#[derive(Clone)]
struct PipelineTask {
    context: WorkloadContext,
    plan: scenarios::Pipeline,
    /// Its output topic is compacted.
    needs_keys: bool,
    /// A batch was too large. Kafka's producer would split it.
    sends_singly: bool,
    rests_since: Option<Time>,
    id: String,
    from: Time,
    /// When it dies for good. None: it lives until all is processed.
    to: Option<Time>,
    workload_ends: Time,
    /// Where the topic that it reads ends, once nobody writes to it any more.
    ends: watch::Receiver<EndOffsets>,
    status: ClientStatus,
    /// Outlives the process, and all copies have the same, so that no result comes twice.
    counter: Arc<AtomicU64>,
}

/// A result on its way.
struct Made {
    key: Key,
    partition: i32,
    value: Arc<str>,
}

impl Made {
    fn sent(&self, offset: Option<Offset>) -> MicroOperation {
        let (key, value) = (self.key.clone(), Value::Json(self.value.clone()));
        MicroOperation::Send { key, value, offset: offset.map(|offset| offset.0) }
    }
}

/// What became of a transaction.
enum Ended {
    /// Each result has its place.
    Committed(Vec<Option<Offset>>),
    /// For certain: nobody asked for it to be committed.
    Aborted {
        why: String,
        may_go_on: bool,
    },
    Unknown(TransactionError),
    /// The client dies, and it is open.
    Never,
}

type Writer<H> = TransactionalProducer<H>;

impl PipelineTask {
    async fn run(mut self, host: impl ClientHost) -> Result<(), String> {
        let identity = Identity::new(&self.context.recorder, self.status.clone());
        sleep_until(&host, self.from).await;
        let mut member = Member::new(host.clone(), identity, &self.plan.name, &self.sources(), self.join(&host));
        member.start_tracing(&self.group_config(), &self.context);
        if !self.plan.transactions {
            return self.run_without(host, member).await;
        }
        let mut committer = Identity::new(&self.context.recorder, ClientStatus::default());
        let (mut writer, mut aborts_in_a_row) = (None, 0);
        // Right after a transaction its offsets may be pending, which blocks a fetch of them, so fetch them when idle.
        let mut has_work = false;
        while has_work || !self.has_processed_all(&mut member).await {
            self.rest_after_work(&host, &mut member.consumer);
            let Some(open) = &mut writer else {
                match self.begin(&host).await {
                    Ok(begun) => writer = Some(begun),
                    Err(error) => {
                        self.status.set_waiting_for(format!("InitProducerId failed: {error}"));
                        host.sleep(POLL_WAIT).await;
                    }
                }
                continue;
            };
            let Ok(batches) = member.poll().await else {
                host.sleep(POLL_WAIT).await;
                member.rejoin(self.join(&host));
                continue;
            };
            has_work = !batches.is_empty();
            let read = member.consumer.uncommitted();
            if read.is_empty() || batches.is_empty() && self.ends.borrow().is_none() {
                continue;
            }
            let may_go_on = match self.transact(&host, &mut member, &mut committer, open, &batches, &read).await {
                Ended::Committed(_) => {
                    aborts_in_a_row = 0;
                    true
                }
                Ended::Aborted { may_go_on, why } => {
                    self.status.set_waiting_for(format!("last abort: {why}"));
                    self.sends_singly |= why.contains("MessageTooLarge") || why.contains("RecordListTooLarge");
                    aborts_in_a_row += 1;
                    if ABORTS_BEFORE_BACKOFF < aborts_in_a_row {
                        host.sleep(POLL_WAIT).await;
                    }
                    member.consumer.rewind();
                    member.go_back();
                    may_go_on
                }
                Ended::Unknown(_) => false,
                Ended::Never => return Ok(()),
            };
            if !may_go_on {
                if self.plan.shares_id {
                    // The sticky assignor gives a newcomer nothing while this member has the tasks, and this member
                    // fences the newcomer when it returns. So neither would ever work.
                    if self.context.streams.has(&self.plan.name) {
                        std::mem::replace(&mut member.consumer, self.join(&host)).close().await;
                    }
                    host.sleep(AFTER_FENCING).await;
                }
                // Like a restarted process: it first ends the open transaction, then fetches its offsets.
                writer = None;
                std::mem::replace(&mut member.consumer, self.join(&host)).close().await;
                member.introduce();
            }
        }
        member.trace(evidence::internal::MemberEvent::Closes);
        member.consumer.close().await;
        Ok(())
    }

    /// Writes results before it commits offsets. After a crash in between, the successor repeats the work.
    async fn run_without<H: ClientHost>(mut self, host: H, mut member: Member<H>) -> Result<(), String> {
        let mut config = ProducerConfig::new(self.context.client(&host));
        (config.linger, config.idempotent) = (Duration::ZERO, true);
        let producer = Producer::new(host.clone(), config);
        let topic: Arc<str> = self.plan.to.as_str().into();
        while !self.has_processed_all(&mut member).await && self.to.is_none_or(|to| host.world_time() < to) {
            self.rest_after_work(&host, &mut member.consumer);
            let Ok(batches) = member.poll().await else {
                host.sleep(POLL_WAIT).await;
                member.rejoin(self.join(&host));
                continue;
            };
            let made = self.make(&batches);
            if !made.is_empty() {
                member.identity.invoke(&host, Action::Send(made.iter().map(|one| one.sent(None)).collect()));
                let send = |one: &Made| producer.send(&topic, Some(one.partition), self.message(one));
                let answers = join_all(made.iter().map(send).collect::<Vec<_>>()).await;
                let places = made.iter().zip(&answers);
                let completion =
                    places.map(|(one, answer)| one.sent(answer.as_ref().ok().and_then(|sent| sent.offset)));
                let completion = Action::Send(completion.collect());
                match answers.iter().find_map(|answer| answer.as_ref().err()) {
                    None => member.identity.ok(&host, completion),
                    Some(error) => {
                        member.identity.info(&host, completion, error.to_string());
                        member.introduce();
                    }
                }
                for _ in 0..PARTS {
                    self.work(&host).await;
                }
            }
            member.commit().await;
        }
        member.trace(evidence::internal::MemberEvent::Closes);
        member.consumer.close().await;
        Ok(())
    }

    /// After the run it stands still until it is told where its topic ends: the cluster is looked at meanwhile.
    fn rest_after_work<H: ClientHost>(&mut self, host: &H, consumer: &mut GroupConsumer<H>) {
        let rests = self.workload_ends <= host.world_time() && self.ends.borrow().is_none();
        if rests {
            self.rests_since.get_or_insert(host.world_time());
        } else if let Some(since) = self.rests_since.take() {
            self.context.recorder.note(Note::Held { client: host.name().into(), period: since..host.world_time() });
        }
        let has: Vec<TopicPartition> = consumer.assignment().cloned().collect();
        for partition in &has {
            if rests {
                consumer.pause(partition)
            } else {
                consumer.resume(partition)
            };
        }
    }

    fn sources(&self) -> Vec<TopicPartition> {
        self.context.all_of(std::slice::from_ref(&self.plan.from))
    }

    async fn has_processed_all<H: ClientHost>(&self, member: &mut Member<H>) -> bool {
        let ends = self.ends.borrow().clone();
        match ends {
            Some(ends) => member.has_committed(&self.sources(), &ends).await,
            None => false,
        }
    }

    /// One part of the time that a transaction takes.
    async fn work(&self, host: &impl ClientHost) {
        // After the run there is nothing to do but to come to the end.
        if self.ends.borrow().is_none() {
            host.sleep(self.plan.works.map_or(WORK, |works| one_of(host, works)) / PARTS).await;
        }
    }

    fn join<H: ClientHost>(&self, host: &H) -> GroupConsumer<H> {
        let reading =
            ConsumerConfig { out_of_range: OutOfRange::Earliest, ..ConsumerConfig::new(self.context.client(host)) };
        let group = self.group_config();
        self.context.streams.join(host, reading, group, std::slice::from_ref(&self.plan.from))
    }

    fn group_config(&self) -> client::GroupConfig {
        group_config(&self.plan.name, self.plan.protocol.unwrap_or_default(), self.context.session_timeout)
    }

    async fn begin<H: ClientHost>(&self, host: &H) -> Result<Writer<H>, TransactionError> {
        let mut config = ProducerConfig::new(self.context.client(host));
        config.linger = Duration::ZERO;
        config.delivery_timeout = TIMEOUT;
        let timeout = self.plan.timeout.map_or(TIMEOUT, |timeout| timeout.0);
        let version = match self.plan.transaction_version {
            Some(1) => TransactionVersion::One,
            _ => TransactionVersion::Two,
        };
        Writer::begin_with(host.clone(), config, &self.id, timeout, version).await
    }

    /// One transaction, taken down.
    async fn transact<H: ClientHost>(
        &self,
        host: &H,
        member: &mut Member<H>,
        committer: &mut Identity,
        writer: &mut Writer<H>,
        batches: &[Polled],
        read: &Read,
    ) -> Ended {
        let made = self.make(batches);
        let asked = Action::Txn(made.iter().map(|one| one.sent(None)).collect());
        let commit = Action::Commit(member.offsets(read));
        member.identity.invoke(host, asked.clone());
        committer.invoke(host, commit.clone());
        let ended = self.write(host, member, writer, (batches, &made), read).await;
        match &ended {
            Ended::Committed(places) => {
                let sends = made.iter().zip(places).map(|(one, offset)| one.sent(*offset)).collect();
                member.identity.ok(host, Action::Txn(sends));
                committer.ok(host, commit);
                member.consumer.note_committed(read);
            }
            Ended::Aborted { why, .. } => {
                member.identity.fail(host, asked, why.clone());
                committer.fail(host, commit, why.clone());
            }
            Ended::Unknown(error) => {
                member.identity.info(host, asked, error.to_string());
                committer.info(host, commit, error.to_string());
            }
            Ended::Never => {}
        }
        ended
    }

    async fn write<H: ClientHost>(
        &self,
        host: &H,
        member: &mut Member<H>,
        writer: &mut Writer<H>,
        (batches, made): (&[Polled], &[Made]),
        read: &Read,
    ) -> Ended {
        // Every return before the commit drops it, and so does a crash.
        let uncommitted = scopeguard::guard((), |()| {
            batches.iter().for_each(|one| self.context.note_unprocessed(host, &one.partition, one.records.iter()));
        });
        let topic: Arc<str> = self.plan.to.as_str().into();
        let send = |writer: &mut Writer<H>, one: &Made| writer.send(&topic, Some(one.partition), self.message(one));
        let mut places = Vec::with_capacity(made.len());
        // Whatever can come between its records, and between them and the offsets, is to have its chance.
        let (first, rest) = made.split_at(made.len().div_ceil(2));
        for part in [first, rest] {
            for batch in part.chunks(if self.sends_singly { 1 } else { usize::MAX }) {
                let answers: Vec<_> = batch.iter().map(|one| send(writer, one)).collect();
                for answer in join_all(answers).await {
                    match answer {
                        Ok(sent) => places.push(sent.offset),
                        Err(error) => return abort(writer, error.to_string()).await,
                    }
                }
            }
            self.work(host).await;
        }
        if self.to.is_some_and(|to| to <= host.world_time()) {
            return Ended::Never;
        }
        let staged = match member.consumer.member() {
            Ok(by) => writer.send_offsets(&member.group, &by.member, by.generation, read).await,
            Err(error) => return abort(writer, error.to_string()).await,
        };
        if let Err(error) = staged {
            return abort(writer, error.to_string()).await;
        }
        self.work(host).await;
        if self.changes_its_mind(host) {
            return abort(writer, "the client chose to abort".into()).await;
        }
        scopeguard::ScopeGuard::into_inner(uncommitted);
        match writer.commit().await {
            Ok(()) => Ended::Committed(places),
            Err(error @ TransactionError::MustAbort) => abort(writer, error.to_string()).await,
            Err(error) => Ended::Unknown(error),
        }
    }

    fn changes_its_mind(&self, host: &impl ClientHost) -> bool {
        const ALL: u64 = 1 << 32;
        let chance = self.plan.aborts.filter(|_| self.ends.borrow().is_none()).map_or(0.0, |aborts| aborts.as_f64());
        0.0 < chance && ((host.entropy() % ALL) as f64) < chance * ALL as f64
    }

    fn message(&self, made: &Made) -> Message {
        let message = Message::new(made.value.to_string());
        // Each result has its own key, so compaction removes none, and all can be checked.
        if self.needs_keys { message.with_key(made.value.to_string()) } else { message }
    }

    /// A result for each record.
    fn make(&self, batches: &[Polled]) -> Vec<Made> {
        let partitions = self.context.partitions(&self.plan.to).max(1);
        let mut made = Vec::new();
        for Polled { partition: source, records, .. } in batches {
            let partition = source.partition % partitions;
            let (of, by) = (key_of(source), &self.plan.name);
            let key = key_of(&TopicPartition::new(&self.plan.to, partition));
            made.extend(records.iter().map(|record| {
                let id = self.counter.fetch_add(1, Ordering::Relaxed);
                // In the canonical form of JSON: no name has anything to escape.
                let value = format!("{{\"by\":\"{by}\",\"id\":{id},\"of\":[\"{of}\",{}]}}", record.offset.0);
                Made { key: key.clone(), partition, value: value.into() }
            }));
        }
        made
    }
}

/// Ends a transaction that nobody asked to commit: whatever is answered, nothing of it counts.
async fn abort<H: ClientHost>(writer: &mut Writer<H>, why: String) -> Ended {
    let may_go_on = writer.abort().await.is_ok();
    Ended::Aborted { why, may_go_on }
}
