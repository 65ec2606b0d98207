//! Configures the producers and consumers that behave like Kafka's Java clients, from their properties.

use std::sync::Arc;
use std::time::Duration;

use client::{
    Admin, Assignor, ClientConfig, ConsumerConfig, GroupConfig, GroupOffset, GroupProtocol, ProducerConfig, Resource,
    TopicPartition,
};
use host::Host;
use model::{Endpoint, Offset};
use scenarios::internal::Properties;
use scenarios::{FlushPolicy, Spec};
use sim::SimHost;

use super::client_config;
use super::tasks::PAUSE;

/// A shorter wait would make a client spin, which takes long to simulate and changes no result.
const WAIT_MIN: Duration = Duration::from_millis(10);

fn client(config: ClientConfig, properties: &Properties) -> ClientConfig {
    ClientConfig {
        request_timeout: properties.duration("request.timeout.ms"),
        connect_timeout: properties.duration("socket.connection.setup.timeout.ms"),
        metadata_age_max: properties.duration("metadata.max.age.ms").max(WAIT_MIN),
        retry_backoff: properties.duration("retry.backoff.ms").max(WAIT_MIN),
        retry_backoff_max: properties.duration("retry.backoff.max.ms").max(WAIT_MIN),
        ..config
    }
}

pub(super) fn producer(config: ProducerConfig, properties: &Properties) -> ProducerConfig {
    let in_flight_max = properties.number("max.in.flight.requests.per.connection") as usize;
    ProducerConfig {
        client: client(config.client, properties),
        linger: properties.duration("linger.ms"),
        batch_bytes: properties.number("batch.size") as usize,
        request_bytes_max: properties.number("max.request.size") as usize,
        // A scenario's records are neither as large nor as many as the real ones.
        buffer_bytes_max: usize::MAX,
        delivery_timeout: properties.delivery_timeout(),
        in_flight_max,
        // With one request in flight, Java also waits for the old leader before it sends to a new one.
        in_flight_per_partition_max: if in_flight_max == 1 { 1 } else { usize::MAX },
        ..config
    }
}

pub(super) fn consumer(config: ConsumerConfig, properties: &Properties) -> ConsumerConfig {
    let operation_timeout = properties.duration("default.api.timeout.ms");
    ConsumerConfig {
        client: ClientConfig { operation_timeout, ..client(config.client, properties) },
        fetch_wait_max: properties.duration("fetch.max.wait.ms").max(WAIT_MIN),
        fetch_bytes_min: properties.number("fetch.min.bytes").max(1) as i32,
        fetch_bytes_max: properties.number("fetch.max.bytes").max(1) as i32,
        partition_bytes_max: properties.number("max.partition.fetch.bytes").max(1) as i32,
        ..config
    }
}

/// `instance` is the `group.instance.id` if there is one, because the instances of a table cannot share it.
pub(super) fn member(group: &str, instance: String, properties: &Properties) -> GroupConfig {
    let assignors = properties.text("partition.assignment.strategy").split(',').map(|name| match name {
        "roundrobin" => Assignor::RoundRobin,
        "sticky" => Assignor::Sticky,
        "cooperative-sticky" => Assignor::CooperativeSticky,
        _ => Assignor::Range,
    });
    let stated = |name| Some(properties.text(name).to_owned()).filter(|text| !text.is_empty());
    let has_auto_commit = properties.text("enable.auto.commit") == "true";
    GroupConfig {
        group: group.into(),
        instance: stated("group.instance.id").and(Some(instance)),
        protocol: match properties.is_classic() {
            true => GroupProtocol::Classic(assignors.collect()),
            false => GroupProtocol::Consumer(stated("group.remote.assignor")),
        },
        session_timeout: properties.duration("session.timeout.ms"),
        heartbeat_interval: properties.duration("heartbeat.interval.ms"),
        poll_interval_max: properties.duration("max.poll.interval.ms"),
        auto_commit: has_auto_commit.then(|| properties.duration("auto.commit.interval.ms")),
    }
}

/// Whether these consumers stand for a group that is older than the run. Without committed offsets, Kafka's default
/// `auto.offset.reset` would skip the records that are written while they join.
pub(crate) fn is_established(scenario: &Spec, place: usize) -> bool {
    let plan = &scenario.consumers[place];
    let is_late = plan.starts.is_some_and(|starts| !starts.to.is_zero()) || plan.during.is_some();
    plan.group.is_some() && !is_late && scenario.consumer_properties(place).is_some()
}

/// Commits the log start offsets for those groups. They stand for old commits, so they are synced.
pub(crate) async fn establish_groups(host: SimHost, bootstrap: Vec<Endpoint>, scenario: Arc<Spec>) {
    let admin = Admin::new(host.clone(), client_config(bootstrap, host.name()));
    // The first commit also creates the topic.
    commit_start(&host, &admin, &scenario).await;
    if scenario.cluster.flush_policy == FlushPolicy::Os {
        set_flush_interval(&host, &admin, Some("1")).await;
        commit_start(&host, &admin, &scenario).await;
        set_flush_interval(&host, &admin, None).await;
    }
}

async fn set_flush_interval(host: &SimHost, admin: &Admin<SimHost>, messages: Option<&str>) {
    let settings = [("flush.messages".to_owned(), messages.map(String::from))].into();
    while admin.alter_settings(&Resource::Topic("__consumer_offsets".into()), &settings).await.is_err() {
        host.sleep(PAUSE).await;
    }
    // The other brokers apply it a little later.
    host.sleep(PAUSE).await;
}

async fn commit_start(host: &SimHost, admin: &Admin<SimHost>, scenario: &Spec) {
    let start = GroupOffset::new(Offset(scenario.old.offset.unwrap_or(0).cast_signed()));
    for (place, plan) in scenario.consumers.iter().enumerate() {
        let Some(group) = plan.group.as_ref().filter(|_| is_established(scenario, place)) else { continue };
        let topics = plan.topics.iter().filter_map(|name| scenario.topic(name));
        let partitions =
            topics.flat_map(|topic| (0..topic.partitions as i32).map(|index| TopicPartition::new(&topic.name, index)));
        let offsets = partitions.map(|partition| (partition, start.clone())).collect();
        while admin.set_group_offsets(group, &offsets).await.is_err() {
            host.sleep(PAUSE).await;
        }
    }
}
