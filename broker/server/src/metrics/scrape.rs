//! Renders all of a node's metrics in the OpenMetrics text format.

use std::fmt;
use std::sync::Arc;

use host::{Disk, Host, Space};
use model::BrokerId;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use protocol::APIS;
use roles::controller::{Image, Partition};
use roles::footprint::StateKind;

use super::Sources;
use super::lag::GroupOffsets;
use crate::api::Services;
use crate::counters::{Count, Traffic};
use crate::memory::Usage;
use crate::network::limits::Connections;
use crate::replication::partition::LogStatus;
use crate::share::offsets::ShareOffset;
use crate::throttle::Throttle;
use crate::topic_settings::TopicSettings;

pub(super) fn text<H: Host>(sources: &Arc<Sources<H>>, offsets: GroupOffsets) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Scrape { sources: sources.clone(), offsets }));
    let mut text = String::new();
    text::encode(&mut text, &registry)?;
    Ok(text)
}

struct Scrape<H: Host> {
    sources: Arc<Sources<H>>,
    offsets: GroupOffsets,
}

impl<H: Host> fmt::Debug for Scrape<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scrape").field("node", &self.sources.services.config.node_id).finish()
    }
}

/// The labels of one partition.
pub(super) struct PartitionLabels {
    pub(super) topic: String,
    pub(super) partition: String,
}

impl PartitionLabels {
    fn pairs(&self) -> [(&'static str, &str); 2] {
        [("topic", &self.topic), ("partition", &self.partition)]
    }
}

impl<H: Host> Collector for Scrape<H> {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let mut page = Page(encoder);
        let Sources { services, connections } = &*self.sources;
        let image = services.cluster.image();
        node_wide(&mut page, services, connections)?;
        memory(&mut page, services, connections)?;
        process(&mut page, services)?;
        disks(&mut page, services)?;
        logs(&mut page, services, &image)?;
        if services.config.is_broker {
            replicas(&mut page, services, &image)?;
            super::tiering::encode(&mut page, &services.replicas, &image)?;
            groups(&mut page, &self.offsets)?;
            share_groups(&mut page, &self.offsets, &image)?;
        }
        cluster(&mut page, services, &image)
    }
}

fn node_wide<H: Host>(page: &mut Page<'_>, services: &Services<H>, connections: &Connections) -> fmt::Result {
    let metrics = &services.counters;
    let connections = connections.count();
    page.gauge("kafka_server_socketservermetrics_connection_count", "open connections", connections)?;
    let (audit, throttled) = (&services.audit, &services.quotas.throttled);
    page.counter(
        "kafka_server_socketservermetrics_failed_authentication",
        "failed TLS handshakes and logins",
        &audit.failed_logins,
    )?;
    page.counter("kafka_server_authorizer_denied", "resources that the authorizer has denied", &audit.denials)?;
    page.counter("kafka_server_quota_throttled_responses", "responses with a throttle time", throttled)?;
    let refused = &metrics.connections_refused;
    page.counter(
        "kafka_server_socketservermetrics_connection_refused",
        "connections refused or closed because of max.connections",
        refused,
    )?;
    let mut times = page.0.encode_descriptor(
        "kafka_network_requestmetrics_totaltime_seconds",
        "time from receiving a request to sending its response",
        None,
        MetricType::Histogram,
    )?;
    for api in APIS {
        if let Some(histogram) = metrics.requests.get(&(api.key as i16)) {
            histogram.encode(times.encode_family(&[("request", format!("{:?}", api.key))])?)?;
        }
    }
    let name = "kafka_log_logflushstats_logflush_seconds";
    let flushes = page.0.encode_descriptor(name, "duration of partition log syncs", None, MetricType::Histogram)?;
    metrics.flushes.encode(flushes)
}

fn memory<H: Host>(page: &mut Page<'_>, services: &Services<H>, connections: &Connections) -> fmt::Result {
    let Usage { transfers, state, waiting, waits, .. } = services.memory.usage();
    page.gauge("kafka_server_memory_limit_bytes", "value of memory.budget.bytes", services.config.memory_bytes_max)?;
    page.gauge(
        "kafka_server_memory_used_bytes",
        "memory used by requests, responses and producer state",
        transfers + state,
    )?;
    page.gauge(
        "kafka_server_memory_producer_state_bytes",
        "memory used by producer state and aborted transactions",
        state,
    )?;
    let mut by_kind = |name, help, bytes: &dyn Fn(StateKind) -> usize| {
        let mut family = page.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        StateKind::all()
            .try_for_each(|kind| family.encode_family(&[("kind", kind.name())])?.encode_gauge(&(bytes(kind) as i64)))
    };
    let used = services.coordinators.limits.used();
    by_kind("kafka_server_memory_coordinator_used_bytes", "memory used by coordinators", &|kind| used[kind])?;
    by_kind("kafka_server_memory_coordinator_limit_bytes", "memory that coordinators may use", &|kind| {
        services.coordinators.limits.bytes_max(kind)
    })?;
    let (_, producers_max) = *services.memory.producers.usage.lock();
    page.gauge("kafka_server_memory_producer_state_limit_bytes", "memory that producer state may use", producers_max)?;
    page.gauge(
        "kafka_server_memory_limits_nearly_reached",
        "limits of state that are 80% used",
        services.nearly_reached_limits().len(),
    )?;
    page.gauge("kafka_server_memory_waiting_connections", "connections waiting for memory", waiting)?;
    let help = "times a connection had to wait for memory";
    encode_count(&mut page.0.encode_descriptor("kafka_server_memory_waits", help, None, MetricType::Counter)?, waits)?;
    let stalled = "connections closed because they held memory without making progress";
    page.counter("kafka_server_memory_stalled_connections", stalled, &connections.stalled)
}

/// What the process takes of its machine, by the names that Prometheus' own clients give it.
fn process<H: Host>(page: &mut Page<'_>, services: &Services<H>) -> fmt::Result {
    let Some(usage) = services.host.usage() else { return Ok(()) };
    page.gauge("process_resident_memory_bytes", "resident memory in bytes", usage.resident_bytes)?;
    page.gauge("process_virtual_memory_bytes", "virtual memory in bytes", usage.virtual_bytes)?;
    page.gauge("process_open_fds", "open file descriptors", usage.open_files)?;
    page.gauge("process_max_fds", "limit on open file descriptors", usage.open_files_max)?;
    page.gauge("process_threads", "threads of the process", usage.threads)?;
    let started = "start time of the process in seconds since the Unix epoch";
    page.gauge("process_start_time_seconds", started, usage.started.0 / 1000)?;
    let used = "user and system CPU time in seconds";
    let mut metric = page.0.encode_descriptor("process_cpu_seconds", used, None, MetricType::Counter)?;
    metric.encode_counter::<NoLabelSet, f64, f64>(&usage.cpu_time.as_secs_f64(), None)
}

/// The size and free space of each usable directory.
fn disks<H: Host>(page: &mut Page<'_>, services: &Services<H>) -> fmt::Result {
    let space = |directory: String| {
        let disk = Some(services.host.disk()).filter(|disk| !disk.is_stalled(&directory))?;
        let space = disk.space(&directory).ok()?;
        Some((directory, space))
    };
    let spaces: Vec<(String, Space)> = services.config.directories().into_iter().filter_map(space).collect();
    let mut gauges = |name, help, get: fn(&Space) -> u64| {
        let mut family = page.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (directory, space) in &spaces {
            let value = i64::try_from(get(space)).unwrap_or(i64::MAX);
            family.encode_family(&[("directory", directory.as_str())])?.encode_gauge(&value)?;
        }
        Ok(())
    };
    let (all, free) = ("size of the directory's device", "free space on the directory's device");
    gauges("kafka_log_logmanager_totalbytes", all, |space| space.total)?;
    gauges("kafka_log_logmanager_usablebytes", free, |space| space.free)
}

/// The logs that this broker holds, by partition.
fn logs<H: Host>(page: &mut Page<'_>, services: &Services<H>, image: &Image) -> fmt::Result {
    let name_of = |topic| image.topics.get(&topic).map(|topic| topic.name.clone());
    let partitions: Vec<_> = services
        .replicas
        .responsive_partitions()
        .filter_map(|partition| {
            let labels =
                PartitionLabels { topic: name_of(partition.id.topic)?, partition: partition.id.index.to_string() };
            let status = LogStatus { start: partition.log_start(), ..partition.log_status() };
            Some((labels, partition, status))
        })
        .collect();
    let mut counters = |name, help, get: fn(&Traffic) -> &Count| {
        page.counters(
            name,
            help,
            partitions.iter().map(|(labels, partition, _)| (labels, get(&partition.traffic).get())),
        )
    };
    counters("kafka_server_brokertopicmetrics_messagesin", "records from producers", |traffic| &traffic.records_in)?;
    counters("kafka_server_brokertopicmetrics_bytesin", "bytes from producers", |traffic| &traffic.bytes_in)?;
    counters("kafka_server_brokertopicmetrics_bytesout", "bytes to consumers", |traffic| &traffic.bytes_out)?;
    let from_leaders = "bytes fetched from the leader";
    counters("kafka_server_brokertopicmetrics_replicationbytesin", from_leaders, |one| &one.replication_bytes_in)?;
    let to_followers = "bytes sent to followers";
    counters("kafka_server_brokertopicmetrics_replicationbytesout", to_followers, |one| &one.replication_bytes_out)?;

    let mut gauges = |name, help, get: fn(&LogStatus) -> i64| {
        page.gauges(name, help, partitions.iter().map(|(labels, _, status)| (labels, get(status))))
    };
    gauges("kafka_log_log_size", "size of the log in bytes", |log| log.bytes as i64)?;
    gauges("kafka_log_log_numlogsegments", "number of log segments", |log| log.segments as i64)?;
    gauges("kafka_log_log_logstartoffset", "log start offset", |log| log.start.0)?;
    gauges("kafka_log_log_logendoffset", "log end offset", |log| log.end.0)?;
    gauges("kafka_log_log_highwatermark", "high watermark", |log| log.high_watermark.0)?;
    let lag = "committed records that this follower has not fetched yet";
    gauges("kafka_server_fetcherlagmetrics_consumerlag", lag, |log| log.lag)?;
    let most = partitions.iter().map(|(_, _, log)| log.lag).max().unwrap_or(0);
    page.gauge("kafka_server_replicafetchermanager_maxlag", "largest follower lag on this broker", most)
}

/// The groups that this broker coordinates, by the names that people's dashboards know from `kafka_exporter`.
fn groups(page: &mut Page<'_>, offsets: &GroupOffsets) -> fmt::Result {
    let count = "members of the group";
    let mut family = page.0.encode_descriptor("kafka_consumergroup_members", count, None, MetricType::Gauge)?;
    for group in &offsets.groups {
        let members = i64::try_from(group.members).unwrap_or(i64::MAX);
        family.encode_family(&[("consumergroup", &*group.group)])?.encode_gauge(&members)?;
    }
    let mut gauges = |name, help, get: &dyn Fn(&str, i32, i64) -> Option<i64>| {
        let mut family = page.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for group in &offsets.groups {
            for (topic, partition, offset) in &group.offsets {
                let Some(value) = get(topic, *partition, *offset) else { continue };
                let partition = partition.to_string();
                let labels = [("consumergroup", &*group.group), ("topic", &**topic), ("partition", &*partition)];
                family.encode_family(&labels)?.encode_gauge(&value)?;
            }
        }
        Ok(())
    };
    gauges("kafka_consumergroup_current_offset", "the group's committed offset", &|_, _, offset| Some(offset))?;
    let lag = |topic: &str, partition: i32, offset: i64| Some((offsets.ends.get(topic, partition)? - offset).max(0));
    gauges("kafka_consumergroup_lag", "records from the group's offset to the high watermark", &lag)
}

fn share_groups(page: &mut Page<'_>, offsets: &GroupOffsets, image: &Image) -> fmt::Result {
    let help = "members of the share group";
    let mut family = page.0.encode_descriptor("kafka_sharegroup_members", help, None, MetricType::Gauge)?;
    for group in &offsets.share_groups {
        family.encode_family(&[("sharegroup", &*group.group)])?.encode_gauge(&(group.members.len() as i64))?;
    }
    let mut gauges = |name, help, get: fn(&ShareOffset) -> Option<i64>| {
        let mut family = page.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (key, offset) in &offsets.share_offsets {
            let Some((value, topic)) = get(offset).zip(image.topics.get(&key.partition.topic)) else { continue };
            let partition = key.partition.index.to_string();
            let labels = [("sharegroup", &*key.group), ("topic", &*topic.name), ("partition", &*partition)];
            family.encode_family(&labels)?.encode_gauge(&value)?;
        }
        Ok(())
    };
    gauges("kafka_sharegroup_start_offset", "the share group's oldest unfinished offset", |one| Some(one.start?.0))?;
    gauges("kafka_sharegroup_lag", "offsets below the high watermark that are not finished", |one| one.lag)
}

/// What the metadata says of the partitions that this broker holds.
fn replicas<H: Host>(page: &mut Page<'_>, services: &Services<H>, image: &Image) -> fmt::Result {
    let id = services.config.node_id;
    let (mut held, mut led, mut offline, mut lacking, mut below, mut at, mut moving) = (0, 0, 0, 0, 0, 0, 0);
    for topic in image.topics.values() {
        let settings = TopicSettings::of(image, topic, &services.config.topic_defaults);
        for partition in topic.partitions.iter().filter(|partition| partition.replicas.contains(&id)) {
            held += 1;
            offline += i64::from(partition.leader.is_none());
            if partition.leader != Some(id) {
                continue;
            }
            let wanted = settings.in_sync_min.clamp(1, (partition.replicas.len() - partition.adding.len()).max(1));
            led += 1;
            lacking += i64::from(is_under_replicated(partition));
            below += i64::from(partition.in_sync.len() < wanted);
            at += i64::from(partition.in_sync.len() == wanted);
            moving += i64::from(partition.is_moving());
        }
    }
    page.gauge("kafka_server_replicamanager_partitioncount", "partitions with a replica on this broker", held)?;
    page.gauge("kafka_server_replicamanager_leadercount", "partitions led by this broker", led)?;
    let lacks = "partitions led by this broker with out-of-sync replicas";
    page.gauge("kafka_server_replicamanager_underreplicatedpartitions", lacks, lacking)?;
    let too_few = "partitions led by this broker with fewer in-sync replicas than min.insync.replicas";
    page.gauge("kafka_server_replicamanager_underminisrpartitioncount", too_few, below)?;
    let just_enough = "partitions led by this broker with exactly min.insync.replicas in-sync replicas";
    page.gauge("kafka_server_replicamanager_atminisrpartitioncount", just_enough, at)?;
    page.gauge(
        "kafka_server_replicamanager_offlinereplicacount",
        "replicas on this broker whose partition has no leader",
        offline,
    )?;
    let failed = services.replicas.directories.offline_count();
    page.gauge(
        "kafka_log_logmanager_offlinelogdirectorycount",
        "log directories that are offline after a disk failure",
        failed,
    )?;
    let full = services.replicas.free_space.iter().filter(|space| space.is_full()).count();
    let help = "log directories that reject writes because their disk is full";
    page.gauge("kafka_log_logmanager_fulllogdirectorycount", help, full)?;
    let help = "log directories whose disk does not respond";
    page.gauge("kafka_log_logmanager_stalledlogdirectorycount", help, services.replicas.stalled_count())?;
    let damaged = "damaged logs that are not yet restored from another replica";
    page.gauge("kafka_log_logmanager_damagedlogcount", damaged, services.replicas.failed.damaged_count())?;
    let help = "repairs, losses and logs set aside that are not dismissed";
    page.gauge("kafka_log_logmanager_setasidecount", help, services.replicas.notices().len())?;
    page.gauge(
        "kafka_server_replicamanager_reassigningpartitions",
        "partitions led by this broker that are being reassigned",
        moving,
    )?;
    throttles(page, services, image)?;
    cleaner(page, services)?;
    let metrics = &services.counters;
    let (shrinks, expands) = ("times an in-sync set lost a replica", "times an in-sync set gained a replica");
    page.counter("kafka_server_replicamanager_isrshrinks", shrinks, &metrics.in_sync_shrinks)?;
    page.counter("kafka_server_replicamanager_isrexpands", expands, &metrics.in_sync_expands)?;
    let unclean = "times this broker became leader without being in sync";
    page.counter("kafka_controller_controllerstats_uncleanleaderelections", unclean, &metrics.unclean_elections)
}

/// The log cleaner.
fn cleaner<H: Host>(page: &mut Page<'_>, services: &Services<H>) -> fmt::Result {
    let (max_dirty_percent, uncleanable, checked_at) = services.counters.cleaner.last_check();
    let percent = "highest dirty percentage among the logs due for compaction at the last check; 0 if none was due";
    page.gauge("kafka_log_logcleanermanager_max_dirty_percent", percent, max_dirty_percent)?;
    let alone = "logs that the cleaner skips until restart because their records are invalid";
    page.gauge("kafka_log_logcleanermanager_uncleanable_partitions_count", alone, uncleanable)?;
    let since = services.host.now().since(checked_at).as_millis();
    let last = "milliseconds since the cleaner last checked for logs to compact";
    page.gauge("kafka_log_logcleanermanager_time_since_last_run_ms", last, i64::try_from(since).unwrap_or(i64::MAX))?;
    page.counter("kafka_log_logcleaner_runs", "completed log compactions", &services.counters.cleaner.runs)?;
    let read = "bytes read by the cleaner";
    page.counter("kafka_log_logcleaner_readbytes", read, &services.counters.cleaner.read_bytes)
}

/// Throttled replication (KIP-73): the limit, what passed under it, and the replicas that it holds back now.
fn throttles<H: Host>(page: &mut Page<'_>, services: &Services<H>, image: &Image) -> fmt::Result {
    let (id, now) = (services.config.node_id, services.host.now());
    let limit =
        |throttle: &Throttle| throttle.bytes_per_second().map_or(-1, |rate| i64::try_from(rate).unwrap_or(i64::MAX));
    let is_closed = |throttle: &Throttle| throttle.available_bytes(now) == Some(0);
    let (sends, fetches) = (&services.replicas.throttles.leader, &services.replicas.throttles.follower);
    let (mut kept_waiting, mut waiting) = (0, 0);
    for partition in services.replicas.partitions() {
        let Some(known) = image.partition(partition.id) else { continue };
        let out_of_sync = known.replicas.iter().filter(|replica| !known.in_sync.contains(replica)).count();
        if known.leader == Some(id) && partition.throttled().as_leader && is_closed(sends) {
            kept_waiting += out_of_sync;
        }
        let is_out_of_sync = known.leader != Some(id) && !known.in_sync.contains(&id);
        waiting += usize::from(is_out_of_sync && partition.throttled().as_follower && is_closed(fetches));
    }
    let no_limit = "rate limit for throttled out-of-sync replicas in bytes per second; -1 if unlimited";
    page.gauge("kafka_server_leaderreplication_throttled_rate", no_limit, limit(sends))?;
    page.gauge("kafka_server_followerreplication_throttled_rate", no_limit, limit(fetches))?;
    page.counter(
        "kafka_server_leaderreplication_bytes",
        "bytes sent to throttled replicas while a limit was set",
        &sends.passed,
    )?;
    page.counter(
        "kafka_server_followerreplication_bytes",
        "bytes fetched by throttled replicas while a limit was set",
        &fetches.passed,
    )?;
    let held = "throttled replicas that are waiting because of the limit";
    page.gauge("kafka_server_leaderreplication_heldback", held, kept_waiting)?;
    page.gauge("kafka_server_followerreplication_heldback", held, waiting)
}

/// The replicas that a move brings are not missed while it goes on.
fn is_under_replicated(partition: &Partition) -> bool {
    let wanted = partition.replicas.iter().filter(|replica| !partition.adding.contains(replica));
    wanted.into_iter().any(|replica| !partition.in_sync.contains(replica))
}

/// The quorum as this node knows it, and the cluster-wide metrics. Only the active controller reports those, so that
/// sums count them once.
fn cluster<H: Host>(page: &mut Page<'_>, services: &Services<H>, image: &Image) -> fmt::Result {
    let leader = services.cluster.metadata.leader().map(|(leader, _)| leader);
    let is_active = leader == Some(services.config.node_id) && !services.replicas.has_stale_metadata();
    page.gauge(
        "kafka_server_raft_metrics_current_leader",
        "node id of the active controller; -1 if unknown",
        leader.map_or(-1, |BrokerId(id)| id),
    )?;
    page.gauge(
        "kafka_server_raft_metrics_current_epoch",
        "epoch of the metadata quorum",
        services.cluster.metadata.epoch().0,
    )?;
    page.gauge("kafka_server_raft_metrics_high_watermark", "metadata offset that this node has applied", image.end.0)?;
    page.gauge(
        "kafka_controller_kafkacontroller_activecontrollercount",
        "1 if this node is the active controller",
        i32::from(is_active),
    )?;
    if !is_active {
        return Ok(());
    }
    let fenced = image.brokers.values().filter(|registration| registration.fenced).count();
    page.gauge(
        "kafka_controller_kafkacontroller_activebrokercount",
        "brokers that are not fenced",
        image.brokers.len() - fenced,
    )?;
    page.gauge("kafka_controller_kafkacontroller_fencedbrokercount", "brokers that are fenced", fenced)?;
    let partitions = || image.topics.values().flat_map(|topic| &topic.partitions);
    page.gauge("kafka_controller_kafkacontroller_globaltopiccount", "topics in the cluster", image.topics.len())?;
    page.gauge(
        "kafka_controller_kafkacontroller_globalpartitioncount",
        "partitions in the cluster",
        partitions().count(),
    )?;
    let offline = partitions().filter(|partition| partition.leader.is_none()).count();
    page.gauge("kafka_controller_kafkacontroller_offlinepartitionscount", "partitions without a leader", offline)?;
    let elsewhere = partitions().filter(|partition| partition.leader != partition.replicas.first().copied()).count();
    let help = "partitions whose leader is not the preferred replica";
    page.gauge("kafka_controller_kafkacontroller_preferredreplicaimbalancecount", help, elsewhere)
}

/// The page on its way.
pub(super) struct Page<'a>(DescriptorEncoder<'a>);

impl Page<'_> {
    pub(super) fn gauge(&mut self, name: &str, help: &str, value: impl TryInto<i64>) -> fmt::Result {
        let mut metric = self.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        metric.encode_gauge(&value.try_into().unwrap_or(i64::MAX))
    }

    pub(super) fn counter(&mut self, name: &str, help: &str, count: &Count) -> fmt::Result {
        encode_count(&mut self.0.encode_descriptor(name, help, None, MetricType::Counter)?, count.get())
    }

    pub(super) fn gauges<'p>(
        &mut self,
        name: &str,
        help: &str,
        values: impl Iterator<Item = (&'p PartitionLabels, i64)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (labels, value) in values {
            family.encode_family(&labels.pairs())?.encode_gauge(&value)?;
        }
        Ok(())
    }

    fn counters<'p>(
        &mut self,
        name: &str,
        help: &str,
        values: impl Iterator<Item = (&'p PartitionLabels, u64)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        for (labels, value) in values {
            encode_count(&mut family.encode_family(&labels.pairs())?, value)?;
        }
        Ok(())
    }
}

fn encode_count(metric: &mut MetricEncoder<'_>, count: u64) -> fmt::Result {
    metric.encode_counter::<NoLabelSet, u64, f64>(&count, None)
}
