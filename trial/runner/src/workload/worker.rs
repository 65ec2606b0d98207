//! A member of a share group. The invariants judge it by the trace events of partition leaders, not by the history.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{AcknowledgeType, Admin, Delivery, Polled, ShareConfig, ShareConsumer};
use evidence::internal::Note;
use model::sorted::SortedMap;
use model::{Event, Offset, PartitionId, Time};
use scenarios::{Chance, Isolation, ReadFrom, Worker};
use sim::{Stream, Streams};

use super::clients::{Finishing, Kind, READING_MAX, Stage, Starter, Unfinished};
use super::phases::draw;
use super::{ClientHost, WorkloadContext, tasks};

const POLL: Duration = Duration::from_millis(500);
/// Records per poll once the workload has ended.
const CATCH_UP_RECORDS: i32 = 500;
/// How long a worker that rewinds waits for the others to leave.
const REWIND_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Workers(Vec<usize>);

impl Kind for Workers {
    const FINISHES: Stage = Stage::Converged;

    fn start(starter: &mut Starter<'_>) -> Workers {
        let (mut members, mut is_configured) = (Vec::new(), SortedMap::new());
        for mut instance in starter.instances("worker") {
            let plan = &starter.scenario.workers[instance.table];
            starter.declare_reader(
                &instance,
                Some(&plan.group),
                std::slice::from_ref(&plan.topic),
                scenarios::ReadFrom::Earliest,
            );
            let task = WorkerTask {
                context: starter.context.clone(),
                plan: plan.clone(),
                from: instance.from,
                to: instance.to,
                rewinds_at: plan.rewinds.map(|after| instance.from + draw(after, &mut instance.stream)),
                workload_ends: starter.workload_ends(),
                is_configured: Arc::clone(is_configured.entry(instance.table).or_default()),
            };
            members.push(starter.launch(instance, move |host| task.clone().run(host)));
        }
        Workers(members)
    }

    async fn finish(self, run: &Finishing<'_>) -> Result<(), Unfinished> {
        // An invariant judges the remaining lag.
        for plan in run.scenario.workers.iter().filter(|plan| plan.lasts.is_none()) {
            let (context, plan) = (run.context.clone(), plan.clone());
            let measure = move |host| measure_lag(host, context.clone(), plan.clone(), READING_MAX);
            tasks::run(&run.nodes.world, tasks::PROBE, 2 * READING_MAX, measure).await;
        }
        run.kill(&self.0);
        Ok(())
    }
}

#[derive(Clone)]
struct WorkerTask {
    context: WorkloadContext,
    plan: Worker,
    from: Time,
    to: Option<Time>,
    rewinds_at: Option<Time>,
    workload_ends: Time,
    /// The group's settings have been written, so a restart needs no controller.
    is_configured: Arc<AtomicBool>,
}

/// One membership of a worker.
struct Shift<'a, H: ClientHost> {
    task: &'a WorkerTask,
    host: &'a H,
    stream: Stream,
    consumer: ShareConsumer<H>,
    ends_at: Option<Time>,
}

impl WorkerTask {
    async fn run(self, host: impl ClientHost) -> Result<(), String> {
        host.sleep(self.from.since(host.world_time())).await;
        let admin = Admin::new(host.clone(), self.context.client(&host));
        self.configure(&host, &admin).await;
        let last_rewind = self.to.unwrap_or(self.workload_ends);
        if let Some(at) = self.rewinds_at.filter(|at| (host.world_time()..last_rewind).contains(at)) {
            Shift::new(&self, &host, Some(at)).run().await?;
            host.sleep(REWIND_DELAY).await;
            self.rewind(&host, &admin).await;
        }
        Shift::new(&self, &host, self.to).run().await
    }

    async fn configure<H: ClientHost>(&self, host: &H, admin: &Admin<H>) {
        let from = if self.plan.from == Some(ReadFrom::Latest) { "latest" } else { "earliest" };
        let level = (self.plan.isolation == Some(Isolation::ReadCommitted)).then(|| "read_committed".into());
        let settings =
            [("share.auto.offset.reset".into(), Some(from.into())), ("share.isolation.level".into(), level)].into();
        while !self.is_configured.load(Ordering::Relaxed) {
            match admin.alter_group_settings(&self.plan.group, &settings).await {
                Ok(()) => self.is_configured.store(true, Ordering::Relaxed),
                Err(_) => host.sleep(POLL).await,
            }
        }
    }

    async fn rewind<H: ClientHost>(&self, host: &H, admin: &Admin<H>) {
        let Worker { group, topic, .. } = &self.plan;
        let partitions = self.context.all_of(std::slice::from_ref(topic));
        let starts = partitions.into_iter().map(|partition| (partition, Offset::ZERO)).collect();
        let _unless_it_has_members = match host.entropy() % 3 {
            0 => admin.set_share_group_offsets(group, &starts).await,
            1 => admin.delete_share_group_offsets(group, topic).await,
            _ => admin.delete_group(group).await,
        };
    }
}

impl<'a, H: ClientHost> Shift<'a, H> {
    fn new(task: &'a WorkerTask, host: &'a H, ends_at: Option<Time>) -> Self {
        let mut config = ShareConfig::new(task.context.client(host), &task.plan.group);
        if let Some(takes) = task.plan.takes {
            (config.records_max, config.takes_whole_batches) = (takes as i32, false);
        }
        let consumer = ShareConsumer::new(host.clone(), config, std::slice::from_ref(&task.plan.topic));
        Shift { task, host, stream: Streams::new(host.entropy()).stream("worker"), consumer, ends_at }
    }

    async fn run(mut self) -> Result<(), String> {
        while self.ends_at.is_none_or(|end| self.host.world_time() < end) {
            if self.time_left().is_zero() {
                self.consumer.set_records_max(CATCH_UP_RECORDS);
            }
            let deliveries = self.consumer.poll(POLL).await.map_err(|error| error.to_string())?;
            self.compare(&deliveries);
            self.process(&deliveries).await;
            // Otherwise the next fetch takes the acknowledgements along.
            if self.stream.chance(0.5) {
                self.consumer.commit().await;
            }
        }
        self.consumer.close().await;
        Ok(())
    }

    fn compare(&self, deliveries: &[Delivery]) {
        let polled = deliveries.chunk_by(|one, next| one.partition == next.partition).map(|some| Polled {
            partition: some[0].partition.clone(),
            records: some.iter().map(|delivery| delivery.record.clone()).collect(),
            high_watermark: Offset::ZERO,
        });
        let polled: Vec<Polled> = polled.collect();
        self.task.context.written.compare(self.host, &polled);
        for Polled { partition, records, .. } in polled {
            let (client, key) = (self.host.name().into(), super::key_of(&partition).to_string());
            let (offsets, values) = super::offsets_and_values(records.iter());
            self.task.context.recorder.note(Note::Delivered { client, key, offsets, values });
        }
    }

    async fn process(&mut self, deliveries: &[Delivery]) {
        let (plan, host) = (&self.task.plan, self.host);
        let Some(lock) = deliveries.first().map(|first| first.lock_duration) else { return };
        let mut renew_at = host.now() + lock / 2;
        let context = &self.task.context;
        let give_up = |one: &Delivery| context.note_unprocessed(host, &one.partition, [&one.record].into_iter());
        // A crash drops this task, and with it the guard.
        let mut remaining = scopeguard::guard(deliveries, |remaining| remaining.iter().for_each(give_up));
        if self.happens(plan.oversleeps) {
            host.sleep((lock * 3 / 2).min(self.time_left())).await;
        }
        for (index, delivery) in deliveries.iter().enumerate() {
            let work = plan.works.map_or(Duration::ZERO, |works| draw(works, &mut self.stream)).min(self.time_left());
            let done_at = host.now() + work;
            while plan.renews && renew_at < done_at {
                host.sleep_until(renew_at).await;
                deliveries[index..].iter().for_each(|held| self.consumer.acknowledge(held, AcknowledgeType::Renew));
                self.consumer.commit().await;
                renew_at = host.now() + lock / 2;
            }
            if !work.is_zero() {
                host.sleep_until(done_at).await;
            }
            let outcome = self.outcome(delivery.record.offset);
            *remaining = &deliveries[index + 1..];
            if outcome != AcknowledgeType::Accept {
                give_up(delivery);
            }
            self.consumer.acknowledge(delivery, outcome);
        }
    }

    fn outcome(&mut self, offset: Offset) -> AcknowledgeType {
        let plan = &self.task.plan;
        let is_poison = plan.poison_every.is_some_and(|every| (offset.0 + 1) % i64::from(every) == 0);
        if is_poison || self.happens(plan.releases) {
            AcknowledgeType::Release
        } else if self.happens(plan.rejects) {
            AcknowledgeType::Reject
        } else {
            AcknowledgeType::Accept
        }
    }

    fn happens(&mut self, chance: Option<Chance>) -> bool {
        !self.time_left().is_zero() && chance.is_some_and(|chance| self.stream.chance(chance.as_f64()))
    }

    /// Until it stops being slow and unreliable.
    fn time_left(&self) -> Duration {
        self.ends_at.unwrap_or(self.task.workload_ends).min(self.task.workload_ends).since(self.host.world_time())
    }
}

/// Waits up to `wait_max` until the group of `plan` has no lag in its topic, and traces the lag.
async fn measure_lag(host: impl ClientHost, context: WorkloadContext, plan: Worker, wait_max: Duration) {
    let (admin, deadline) = (Admin::new(host.clone(), context.client(&host)), host.now() + wait_max);
    let partitions = context.all_of(std::slice::from_ref(&plan.topic));
    let lags = loop {
        let offsets = admin.share_group_offsets(&plan.group).await.unwrap_or_default();
        let lags: SortedMap<i32, _> =
            partitions.iter().map(|one| (one.partition, offsets.get(one).and_then(|offset| offset.lag))).collect();
        if deadline <= host.now() || lags.values().all(|lag| *lag == Some(0)) {
            break lags;
        }
        host.sleep(POLL).await;
    };
    for (index, lag) in lags {
        let partition = PartitionId { topic: context.topics[&plan.topic].id, index };
        host.witness(Event::ShareLagMeasured { partition, group: plan.group.clone(), lag });
    }
}
