//! The settings that the invariants and the clients must know. Where nodes differ, the most lenient value counts.

use std::collections::BTreeMap;
use std::time::Duration;

use invariants::internal::Timeouts;
use model::sorted::SortedMap;
use scenarios::internal::{Properties, default_values, node_configs};
use scenarios::{ChangeKind, Cluster, Scenario, Spec};
use server::Config;

use super::CONVERGENCE_DEFAULT;

pub(crate) const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// Short enough for faults that last seconds.
const SESSION_TIMEOUT: Duration = Duration::from_secs(3);
/// Of a group member without client properties.
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(500);
pub(crate) const POLL_INTERVAL_MAX: Duration = Duration::from_secs(8);

/// The coordinator probe commits less metadata than this with an offset.
const PROBE_METADATA_BYTES_MAX: usize = 16;

/// The `session.timeout.ms` of classic group members, within the range that the brokers allow.
pub(crate) fn session_timeout(scenario: &Scenario) -> Duration {
    allowed_session_timeout(scenario, SESSION_TIMEOUT)
}

/// The nearest to `wanted` that every broker accepts.
pub(crate) fn allowed_session_timeout(scenario: &Scenario, wanted: Duration) -> Duration {
    let within = |timeout: Duration, Config { groups, .. }: &Config| {
        timeout.max(groups.session_timeout_min).min(groups.session_timeout_max)
    };
    node_configs(scenario).iter().fold(wanted, within)
}

/// How long the cluster may take to recover. A timeout above its default adds to that.
pub(crate) fn convergence_max(scenario: &Scenario) -> Duration {
    let added = |config: &Config| -> Duration {
        let pairs = timeouts(config).into_iter().zip(timeouts(&Config::default()));
        pairs.map(|((_, own), (_, usual))| own.saturating_sub(usual).min(Duration::from_secs(600))).sum()
    };
    let default = || CONVERGENCE_DEFAULT + 2 * node_configs(scenario).iter().map(added).max().unwrap_or_default();
    scenario.quiet.within.map_or_else(default, |span| span.0)
}

/// The settings by which the invariants judge deadlines.
pub(crate) fn timeouts_of(scenario: &Spec) -> Timeouts {
    let configs = node_configs(scenario);
    let range = |of: fn(&Config) -> Duration| {
        configs.iter().map(of).min().unwrap_or_default()..=configs.iter().map(of).max().unwrap_or_default()
    };
    let mut changes = scenario.security.iter().flat_map(|security| &security.changes);
    Timeouts {
        broker_session: range(|config| config.broker_session_timeout),
        broker_heartbeat: range(|config| config.broker_heartbeat_interval),
        replica_lag: range(|config| config.replica_lag_time_max),
        replica_fetch_wait: range(|config| config.replica_fetch_wait_max),
        request: range(|config| config.request_timeout),
        initial_rebalance_delay: range(|config| config.groups.initial_rebalance_delay),
        consumer_session: range(|config| config.groups.consumer_session_timeout),
        poll_gap_max: poll_gap_max(scenario, &configs),
        may_hold_back: changes.any(|change| change.quota.is_some())
            || configs.iter().any(|config| config.memory_bytes_max < Config::default().memory_bytes_max)
            || configs.iter().any(delays_connections)
            || scenario.has_rack_latency(),
    }
}

/// By how much the clients that behave like Java's may be slower than the simulator's own. All zero without them.
pub(crate) struct ClientTimeouts {
    /// Until a producer has the result of its last record.
    pub(crate) delivery: Duration,
    /// Until a client has given up a dead connection, and has a new one.
    reconnection: Duration,
    /// Until a group has rebalanced. Only its timeout ends a JoinGroup to a coordinator that has lost power.
    rebalance: Duration,
    /// Until a classic group has noticed that a member is dead, and the others have learned that.
    session: Duration,
    /// Until a classic member has heard of a rebalance.
    heartbeat: Duration,
    /// Until a classic group has noticed the partitions that the scenario adds. In KIP-848 the coordinator does that.
    discovery: Duration,
    /// How long a broker may hold back records, and a consumer may back off.
    fetch: Duration,
    /// Until a consumer has committed.
    commit: Duration,
}

impl ClientTimeouts {
    /// Until consumers work again after a fault.
    pub(crate) fn reading(&self) -> Duration {
        self.reconnection + self.rebalance + 3 * self.fetch + 2 * self.commit
    }
}

/// A member hears of a rebalance with its next heartbeat, and must then poll within `max.poll.interval.ms`. Half of
/// what remains leaves it time to commit.
fn poll_gap_max(scenario: &Spec, configs: &[Config]) -> Duration {
    let gap = |poll_interval: Duration, heartbeat: Duration, session: Duration| {
        if heartbeat + HEARTBEAT <= session { poll_interval.saturating_sub(heartbeat) / 2 } else { Duration::ZERO }
    };
    let of_consumer_protocol = |poll_interval| {
        let all = configs.iter().map(|config| &config.groups);
        all.map(|one| gap(poll_interval, one.consumer_heartbeat_interval, one.consumer_session_timeout)).min()
    };
    let of_member = |properties: Option<Properties>| match properties {
        Some(own) if own.is_classic() => {
            let [poll_interval, heartbeat, session] =
                ["max.poll.interval.ms", "heartbeat.interval.ms", "session.timeout.ms"].map(|name| own.duration(name));
            Some(gap(poll_interval, heartbeat, session))
        }
        Some(own) => of_consumer_protocol(own.duration("max.poll.interval.ms")),
        None => of_consumer_protocol(POLL_INTERVAL_MAX).min(Some(gap(
            POLL_INTERVAL_MAX,
            HEARTBEAT,
            session_timeout(scenario),
        ))),
    };
    let members = (0..scenario.consumers.len()).filter(|place| scenario.consumers[*place].group.is_some());
    let members =
        members.map(|place| scenario.consumer_properties(place)).chain(scenario.pipelines.iter().map(|_| None));
    members.filter_map(of_member).min().unwrap_or_default()
}

pub(crate) fn client_timeouts(scenario: &Spec) -> ClientTimeouts {
    /// A client that is stuck for longer fails the run, even if its settings allow it.
    const WAIT_MAX: Duration = Duration::from_secs(3_600);
    let producers: Vec<_> =
        (0..scenario.producers.len()).filter_map(|place| scenario.producer_properties(place)).collect();
    let consumers: Vec<_> =
        (0..scenario.consumers.len()).filter_map(|place| scenario.consumer_properties(place)).collect();
    let longest = |clients: &[Properties], names: &[&str]| {
        let sums = clients.iter().map(|client| names.iter().map(|name| client.duration(name).min(WAIT_MAX)).sum());
        sums.max().unwrap_or(Duration::ZERO)
    };
    let connecting = ["request.timeout.ms", "socket.connection.setup.timeout.ms", "retry.backoff.max.ms"];
    let adds_partitions = scenario.changes.iter().any(|change| matches!(change.kind, ChangeKind::AddPartitions(_)));
    let discovery = longest(&consumers, if adds_partitions { &["metadata.max.age.ms"] } else { &[] });
    ClientTimeouts {
        session: longest(&consumers, &["session.timeout.ms", "heartbeat.interval.ms", "heartbeat.interval.ms"]),
        heartbeat: longest(&consumers, &["heartbeat.interval.ms"]),
        discovery: if consumers.iter().any(Properties::is_classic) { discovery } else { Duration::ZERO },
        delivery: longest(&producers, &["delivery.timeout.ms", "request.timeout.ms", "linger.ms"]),
        reconnection: longest(&producers, &connecting).max(longest(&consumers, &connecting)),
        rebalance: longest(&consumers, &["max.poll.interval.ms", "session.timeout.ms", "request.timeout.ms"])
            + discovery,
        fetch: longest(&consumers, &["fetch.max.wait.ms", "retry.backoff.max.ms"]),
        commit: longest(&consumers, &["auto.commit.interval.ms"]),
    }
}

/// The settings of a topic that has none of its own. One in which the nodes differ is left out.
pub(crate) fn topic_settings(scenario: &Scenario) -> SortedMap<String, String> {
    let configs = node_configs(scenario);
    let names = [
        "cleanup.policy",
        "file.delete.delay.ms",
        "min.compaction.lag.ms",
        "retention.bytes",
        "retention.ms",
        "segment.bytes",
        "segment.index.bytes",
        "segment.ms",
    ];
    // A rare path gives a log another segment size.
    let names = names.into_iter().filter(|name| !scenario.cluster.buggify || *name != "segment.bytes");
    let common = |name: &str| {
        let mut values = default_values(&configs, name);
        Some((name.to_owned(), values.pop_first().filter(|_| values.is_empty())?))
    };
    let mut settings: SortedMap<String, String> = names.filter_map(common).collect();
    settings.insert(UNCLEAN_ELECTION.into(), default_values(&configs, UNCLEAN_ELECTION).contains("true").to_string());
    let limits =
        default_values(&configs, "max.message.bytes").into_iter().filter_map(|bytes| bytes.parse::<u64>().ok());
    settings.extend(limits.min().map(|bytes| ("max.message.bytes".into(), bytes.to_string())));
    settings
}

/// The settings of the brokers. Most are left out while they have their defaults.
pub(crate) fn configuration(scenario: &Spec) -> BTreeMap<String, String> {
    const LOWER_IS_LENIENT: [&str; 5] = [
        "producer.id.expiration.ms",
        "transactional.id.expiration.ms",
        "group.max.size",
        "offsets.retention.minutes",
        "log.cleaner.io.max.bytes.per.second",
    ];
    let (configs, mut all) = (node_configs(scenario), BTreeMap::new());
    let clients = client_timeouts(scenario);
    let of_clients = [("client.reconnection.ms", clients.reconnection), ("client.fetch.ms", clients.fetch)];
    all.extend(of_clients.into_iter().filter(|(_, time)| !time.is_zero()).map(|(key, time)| (key, time.as_millis())));
    let slowest =
        scenario.consumers.iter().map(|plan| plan.works).chain(scenario.pipelines.iter().map(|plan| plan.works));
    let works = slowest.flatten().map(|works| works.to).max().unwrap_or_default();
    // A classic member that dies while its JoinGroup waits is part of the next generation. So two sessions can expire
    // one after the other.
    if !clients.rebalance.is_zero() {
        let classic = 2 * clients.session.max(session_timeout(scenario));
        let session = |config: &Config| rebalance_time(config).max(classic + config.groups.initial_rebalance_delay);
        let session = configs.iter().map(session).max().unwrap_or_default();
        let heartbeats = |Config { groups, .. }: &Config| {
            3 * groups.consumer_heartbeat_interval.max(clients.heartbeat) + 2 * groups.initial_rebalance_delay
        };
        let heartbeats = configs.iter().map(heartbeats).max().unwrap_or_default();
        // A cooperative rebalance has two rounds, and each waits for the members to poll.
        let rounds = 2 * (works + clients.fetch) + clients.discovery;
        all.insert("group.sessions.ms", (session + rounds).as_millis());
        all.insert("group.rounds.ms", (heartbeats + rounds).as_millis());
    }
    // The usual time for a group to settle has room for two rounds of members that need half of their poll interval.
    let slow_rounds = 2 * works.min(POLL_INTERVAL_MAX).saturating_sub(POLL_INTERVAL_MAX / 2);
    let sessions = 2 * session_timeout(scenario).saturating_sub(SESSION_TIMEOUT) + clients.session;
    let session = sessions + clients.rebalance.max(slow_rounds);
    for (key, value) in configs.iter().flat_map(|config| of_node(config, session)) {
        let known = all.entry(key).or_insert(value);
        *known = if LOWER_IS_LENIENT.contains(&key) { value.min(*known) } else { value.max(*known) };
    }
    // Only now, or a node with a shorter timeout would stand for those that have the default.
    let usual = timeouts(&Config::default()).map(|(key, timeout)| (key, timeout.as_millis()));
    all.retain(|key, value| !usual.contains(&(*key, *value)));
    let lags = || configs.iter().map(|config| config.replica_lag_time_max.as_millis());
    all.extend(lags().min().filter(|_| lags().min() != lags().max()).map(|lag| ("replica.lag.time.shortest.ms", lag)));
    let unclean =
        default_values(&configs, UNCLEAN_ELECTION).take("true").map(|value| (UNCLEAN_ELECTION.to_owned(), value));
    all.into_iter().map(|(key, value)| (key.to_owned(), value.to_string())).chain(unclean).collect()
}

/// `longer_session` is what the brokers and `config` have added to the session of classic members.
fn of_node(config: &Config, longer_session: Duration) -> Vec<(&'static str, u128)> {
    let usual = Config::default();
    let mut known = vec![
        ("log.retention.check.interval.ms", config.retention_check_interval.as_millis()),
        ("log.cleaner.backoff.ms", config.cleaner_backoff.as_millis()),
        ("transactional.id.expiration.ms", config.transactions.id_expiration.as_millis()),
    ];
    let members_max = config.groups.size_max.min(config.groups.consumer_size_max);
    if members_max < usual.groups.size_max {
        known.push(("group.max.size", members_max as u128));
    }
    if config.groups.metadata_bytes_max < PROBE_METADATA_BYTES_MAX {
        known.push(("offset.metadata.max.bytes", config.groups.metadata_bytes_max as u128));
    }
    if config.added().fetch_bytes_max < usual.added().fetch_bytes_max {
        known.push(("fetch.max.bytes", config.added().fetch_bytes_max as u128));
    }
    known.extend(delays_connections(config).then_some(("connections.wait", 1)));
    if config.groups.offsets_retention != usual.groups.offsets_retention {
        known.push(("offsets.retention.minutes", (config.groups.offsets_retention.as_secs() / 60).into()));
    }
    if config.producer_silence_max < usual.producer_silence_max {
        known.push(("producer.id.expiration.ms", config.producer_silence_max.as_millis()));
    }
    if config.groups.replication_factor.is_none() {
        known.push(("offsets.topic.replication.factor", 0));
    }
    if config.cleaner_bytes_per_second_max != usual.cleaner_bytes_per_second_max {
        known.push(("log.cleaner.io.max.bytes.per.second", config.cleaner_bytes_per_second_max.into()));
    }
    known.extend(timeouts(config).map(|(key, timeout)| (key, timeout.as_millis())));
    if config.auto_leader_rebalance {
        known
            .push(("leader.imbalance.check.interval.seconds", config.leader_imbalance_check_interval.as_secs().into()));
    }
    let longer =
        longer_session + rebalance_time(config).saturating_sub(rebalance_time(&Cluster::default().node_config()));
    known.extend((!longer.is_zero()).then_some(("group.timeouts.added.ms", longer.as_millis())));
    known
}

/// True if a new connection may have to wait before the node accepts it.
fn delays_connections(config: &Config) -> bool {
    let usual = Config::default();
    config.added().connection_rate_max < usual.added().connection_rate_max
        || config.connections_max < usual.connections_max
        || !config.added().listener_limits.is_empty()
}

/// A dead member's session expires, and its partitions are then revoked and assigned, each with a heartbeat.
fn rebalance_time(config: &Config) -> Duration {
    let (groups, streams) = (&config.groups, &config.added().streams);
    groups.consumer_session_timeout.max(streams.session_timeout)
        + 2 * groups.consumer_heartbeat_interval.max(streams.heartbeat_interval)
        + groups.initial_rebalance_delay.max(streams.initial_rebalance_delay)
}

fn timeouts(config: &Config) -> [(&'static str, Duration); 6] {
    [
        ("broker.session.timeout.ms", config.broker_session_timeout),
        ("controller.quorum.election.timeout.ms", config.quorum_election_timeout),
        ("controller.quorum.fetch.timeout.ms", config.quorum_fetch_timeout),
        ("replica.fetch.wait.max.ms", config.replica_fetch_wait_max),
        ("replica.lag.time.max.ms", config.replica_lag_time_max),
        ("request.timeout.ms", config.request_timeout),
    ]
}
