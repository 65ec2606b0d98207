//! A job: a short-lived, repeated client. Each run leaves producers, transactions and groups for brokers to clean up.
//!
//! ```text
//!   sleep ─▶ write as a new idempotent producer ─▶ write transactions ─▶ read in a group ─▶ sleep …
//! ```
//! A failed step is not repeated. Between runs the job has no connection and no timer, so simulated days cost little.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{
    ConsumerConfig, GroupConsumer, GroupOffset, Message, Producer, ProducerConfig, RecordHeader, Sent, TopicPartition,
    TransactionError, TransactionVersion, TransactionalProducer, partition_of_key,
};
use evidence::{Action, Key, MicroOperation};
use futures_util::future::join_all;
use model::{Offset, Time};
use scenarios::GroupProtocol;
use sim::{Node, Stream};

use super::clients::{Finishing, Kind, Stage, Starter, Unfinished};
use super::consumer::WORK;
use super::member::{Member, group_config};
use super::phases::draw;
use super::producer::{NUMBER, VALUES_MAX};
use super::{ClientHost, Identity, WorkloadContext, sleep_until, tasks};
use crate::nodes::ClientStatus;

/// The keys that all runs overwrite.
const KEYS: u64 = 10;
/// For a record, and for a transaction.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A few times as long as a leader takes to verify and append a record.
const EARLY_ABORT_MS_MAX: u64 = 50;
/// Enough to join the group and to read a small topic.
const READING_MAX: Duration = Duration::from_secs(5);

pub(super) struct Jobs(Vec<Node>);

impl Kind for Jobs {
    const FINISHES: Stage = Stage::Healed;

    fn start(starter: &mut Starter<'_>) -> Jobs {
        let (scenario, end, mut nodes) = (starter.scenario, starter.workload_ends(), Vec::new());
        let producers: u32 = scenario.producers.iter().map(|plan| plan.count).sum();
        for (number, instance) in (producers + 1..).zip(starter.instances("job")) {
            let plan = &scenario.jobs[instance.table];
            starter.declare_work(&instance, plan.works);
            let job = Job {
                context: starter.context.clone(),
                plan: plan.clone(),
                topic: plan.topic.as_str().into(),
                stream: instance.stream,
                last_value: i64::from(number) * VALUES_MAX,
                may_abort_early: scenario.cluster.buggify,
            };
            nodes.push(tasks::start(&starter.nodes.world, &instance.name, move |host| job.clone().run(host, end)));
        }
        Jobs(nodes)
    }

    async fn finish(self, run: &Finishing<'_>) -> Result<(), Unfinished> {
        run.end_tasks(&self.0).await;
        Ok(())
    }
}

#[derive(Clone)]
struct Job {
    context: WorkloadContext,
    plan: scenarios::Job,
    topic: Arc<str>,
    stream: Stream,
    last_value: i64,
    /// Some aborts race with their own records.
    may_abort_early: bool,
}

/// A record to send.
struct Chosen {
    key: Key,
    value: i64,
    partition: i32,
    message: Message,
}

impl Job {
    async fn run(mut self, host: impl ClientHost, end: Time) {
        let own_name = host.name().replace(' ', "-");
        for run in 1.. {
            let at = host.world_time() + draw(self.plan.every, &mut self.stream);
            if end <= at {
                return;
            }
            sleep_until(&host, at).await;
            let run_name = format!("{own_name}-{run}");
            let name = if self.plan.new_names { &run_name } else { &own_name };
            self.write(&host, &run_name).await;
            if let Some(count) = self.plan.transactions {
                self.write_transactions(&host, name, count, Offset(run)).await;
            }
            if let Some(protocol) = self.plan.reads {
                self.read(&host, name, protocol).await;
            }
        }
    }

    /// Overwrites a shared key, and creates and deletes one of its own.
    async fn write(&mut self, host: &impl ClientHost, own_key: &str) {
        let mut records = [self.shared_record(), self.record(own_key), self.record(own_key)];
        let number = records[2].message.value.take();
        records[2].message.headers.push(RecordHeader { key: NUMBER.into(), value: number });
        let producer = Producer::new(host.clone(), self.producer_config(host));
        let mut identity = self.identity();
        identity.invoke(host, Action::Send(sends(&records, &[])));
        let send = |record: &Chosen| producer.send(&self.topic, Some(record.partition), record.message.clone());
        match join_all(records.iter().map(send)).await.into_iter().collect::<Result<Vec<_>, _>>() {
            Ok(sent) => identity.ok(host, Action::Send(sends(&records, &sent))),
            Err(error) => identity.info(host, Action::Send(sends(&records, &[])), error.to_string()),
        }
    }

    async fn write_transactions(&mut self, host: &impl ClientHost, id: &str, count: u32, offset: Offset) {
        let version = match self.plan.transaction_version {
            Some(1) => TransactionVersion::One,
            _ => TransactionVersion::Two,
        };
        let begun = TransactionalProducer::begin_with(host.clone(), self.producer_config(host), id, TIMEOUT, version);
        let Ok(mut producer) = begun.await else { return };
        let mut identity = self.identity();
        // Of a group that has no members, and is not in the history.
        let group = format!("{id}-offsets");
        let offsets = BTreeMap::from([(TopicPartition::new(&self.topic, 0), GroupOffset::new(offset))]);
        for _ in 0..count {
            let records = [self.shared_record(), self.shared_record()];
            let asked = Action::Txn(sends(&records, &[]));
            identity.invoke(host, asked.clone());
            let send = |record: &Chosen| producer.send(&self.topic, Some(record.partition), record.message.clone());
            let sent: Vec<_> = records.iter().map(send).collect();
            if self.may_abort_early && self.plan.aborts.is_some_and(|aborts| self.stream.chance(aborts.as_f64() / 2.0))
            {
                host.sleep(Duration::from_millis(self.stream.below(EARLY_ABORT_MS_MAX))).await;
                let aborted = producer.abort_at_once().await;
                identity.fail(host, asked, "the client aborted the transaction");
                match aborted {
                    Ok(()) => continue,
                    Err(_) => return,
                }
            }
            let sent: Vec<Sent> = join_all(sent).await.into_iter().flatten().collect();
            let is_whole = sent.len() == records.len() && producer.send_offsets(&group, "", -1, &offsets).await.is_ok();
            if let Some(works) = self.plan.works {
                host.sleep(draw(works, &mut self.stream)).await;
            }
            if !is_whole || self.plan.aborts.is_some_and(|aborts| self.stream.chance(aborts.as_f64())) {
                let aborted = producer.abort().await;
                identity.fail(host, asked, "the client aborted the transaction");
                if aborted.is_err() {
                    return;
                }
                continue;
            }
            match producer.commit().await {
                Ok(()) => identity.ok(host, Action::Txn(sends(&records, &sent))),
                Err(error @ TransactionError::MustAbort) => return identity.fail(host, asked, error.to_string()),
                Err(error) => return identity.info(host, asked, error.to_string()),
            }
        }
    }

    /// Reads until a poll returns nothing more.
    async fn read(&self, host: &impl ClientHost, group: &str, protocol: GroupProtocol) {
        let topics = std::slice::from_ref(&self.plan.topic);
        let config = ConsumerConfig::new(self.context.client(host));
        let consumer = GroupConsumer::new(
            host.clone(),
            config,
            group_config(group, protocol, self.context.session_timeout),
            topics,
        );
        let mut member = Member::new(host.clone(), self.identity(), group, &self.context.all_of(topics), consumer);
        let (deadline, mut has_read) = (host.now() + READING_MAX, false);
        while host.now() < deadline {
            match member.poll().await {
                Ok(records) if !records.is_empty() => has_read = true,
                // A poll also returns for a new assignment.
                Ok(_) if !has_read => host.sleep(WORK).await,
                Ok(_) | Err(()) => break,
            }
        }
        member.commit_all().await;
        // Otherwise it would still seem to own its partitions after the group expires and its generations restart.
        self.context.recorder.notice(host.world_time(), member.identity.process(), Action::Crash);
        member.consumer.close().await;
    }

    fn identity(&self) -> Identity {
        Identity::new(&self.context.recorder, ClientStatus::default())
    }

    fn producer_config(&self, host: &impl ClientHost) -> ProducerConfig {
        let config = ProducerConfig::new(self.context.client(host));
        ProducerConfig { linger: Duration::ZERO, delivery_timeout: TIMEOUT, ..config }
    }

    fn shared_record(&mut self) -> Chosen {
        let key = format!("key-{}", self.stream.below(KEYS));
        self.record(&key)
    }

    fn record(&mut self, key: &str) -> Chosen {
        self.last_value += 1;
        let partition = partition_of_key(key.as_bytes(), self.context.partitions(&self.topic).max(1));
        let message = Message::new(self.last_value.to_string()).with_key(key.to_owned());
        Chosen { key: Key::new(&self.topic, partition), value: self.last_value, partition, message }
    }
}

/// The records as the history has them, with their offsets if `sent` has those.
fn sends(records: &[Chosen], sent: &[Sent]) -> Vec<MicroOperation> {
    let send = |(place, record): (usize, &Chosen)| match sent.get(place).and_then(|sent| sent.offset) {
        Some(offset) => MicroOperation::sent(&record.key, offset.0, record.value),
        None => MicroOperation::send(&record.key, record.value),
    };
    records.iter().enumerate().map(send).collect()
}
