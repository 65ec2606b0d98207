//! The table of a node's keys: name, type, range and meaning of each, once. The configuration file, `broker config describe`,
//! docs/configuration.md and DescribeConfigs are all made from it and from the table of topics' settings; defaults are read from
//! [`Config`] itself.

use std::time::Duration;

use model::{BrokerId, ClusterId, Endpoint};
use roles::controller::{TOPIC_SETTINGS, TopicSetting, Unit};

use super::listeners::{ListenerKeys, UNNAMED, name, to_text};
use super::{Config, FlushPolicy, LogFormat, LogLevel, ReplicaSelector, Voter};

/// A configuration on its way: what the keys say, before the rules between them.
pub struct Draft {
    pub config: Config,
    /// `process.roles`, if it was given.
    pub roles: Option<Roles>,
    /// True once `controller.quorum.voters` was given.
    pub has_voters: bool,
    /// To be [settled](ListenerKeys::settle) when all keys are read.
    pub listeners: ListenerKeys,
}

#[derive(Clone, Copy)]
pub struct Roles {
    pub broker: bool,
    pub controller: bool,
}

impl Draft {
    pub fn new(config: Config) -> Draft {
        Draft { config, roles: None, has_voters: false, listeners: ListenerKeys::default() }
    }
}

/// One key.
#[derive(Clone, Copy)]
pub struct Key {
    pub name: &'static str,
    pub shape: Shape,
    /// What follows from leaving it out, where that is not one plain value.
    pub absent: Option<&'static str>,
    pub means: &'static str,
}

#[derive(Clone, Copy)]
pub enum Shape {
    /// From and to, both allowed.
    Integer {
        unit: Unit,
        from: i64,
        to: i64,
        get: fn(&Config) -> i64,
        set: fn(&mut Config, i64),
    },
    Boolean {
        get: fn(&Config) -> bool,
        set: fn(&mut Config, bool),
    },
    Text {
        form: &'static str,
        get: fn(&Config) -> Option<String>,
        set: fn(&mut Draft, &str) -> Result<(), String>,
    },
    /// What topics take that say nothing themselves.
    Topics(&'static TopicSetting),
}

/// Every key: first the node's own, then what it says for topics.
pub fn keys() -> impl Iterator<Item = Key> {
    let of_topics = |setting: &'static TopicSetting| {
        Some(Key { name: setting.broker_key?, shape: Shape::Topics(setting), absent: None, means: setting.means })
    };
    KEYS.iter()
        .chain(connections::KEYS)
        .chain(groups::KEYS)
        .chain(transactions::KEYS)
        .copied()
        .chain(TOPIC_SETTINGS.iter().filter_map(of_topics))
}

impl Key {
    /// Its value in `config`; none if it has none.
    pub fn value(&self, config: &Config) -> Option<String> {
        match self.shape {
            Shape::Integer { get, .. } => Some(get(config).to_string()),
            Shape::Boolean { get, .. } => Some(get(config).to_string()),
            Shape::Text { get, .. } => get(config),
            Shape::Topics(setting) => Some(config.topic_defaults.get(setting).into()),
        }
    }
}

const INT_MAX: i64 = i32::MAX as i64;

macro_rules! count {
    ($($field:ident).+ as $kind:ty, $from:expr, $to:expr) => {
        Shape::Integer {
            unit: Unit::Count,
            from: $from,
            to: $to,
            get: |config| config.$($field).+ as i64,
            set: |config, value| config.$($field).+ = value as $kind,
        }
    };
}

macro_rules! bytes {
    ($($field:ident).+ as $kind:ty, $from:expr) => {
        Shape::Integer {
            unit: Unit::Bytes,
            from: $from,
            to: INT_MAX,
            get: |config| config.$($field).+ as i64,
            set: |config, value| config.$($field).+ = value as $kind,
        }
    };
}

macro_rules! milliseconds {
    ($($field:ident).+, $from:expr) => {
        Shape::Integer {
            unit: Unit::Milliseconds,
            from: $from,
            to: INT_MAX,
            get: |config| config.$($field).+.as_millis() as i64,
            set: |config, value| config.$($field).+ = Duration::from_millis(value as u64),
        }
    };
}

/// The node's own keys, in the order in which a person meets them.
mod connections;
mod groups;
mod transactions;

const KEYS: &[Key] = &[
    Key {
        name: "node.id",
        shape: Shape::Integer {
            unit: Unit::Count,
            from: 0,
            to: INT_MAX,
            get: |config| i64::from(config.node_id.0),
            set: |config, value| config.node_id = BrokerId(value as i32),
        },
        absent: None,
        means: "The id of this node. Each node of a cluster has its own, and keeps it for good.",
    },
    Key {
        name: "cluster.id",
        shape: Shape::Text {
            form: "letters, digits, `-`, `_` and `.`, at most 64",
            get: |config| config.cluster_id.as_ref().map(|id| id.0.clone()),
            set: set_cluster_id,
        },
        absent: Some("generated at the first start of a node that is the only voter"),
        means: "The id of the cluster, the same on every node. A node refuses the data directory of another cluster.",
    },
    Key {
        name: "process.roles",
        shape: Shape::Text { form: "`broker`, `controller` or `broker,controller`", get: get_roles, set: set_roles },
        absent: Some("`broker`, and also `controller` if the node is in `controller.quorum.voters`"),
        means: "What this node does. A broker stores partitions and serves clients. A controller votes in the metadata quorum, or can be added to its voters (`broker quorum add`).",
    },
    Key {
        name: "listeners",
        shape: Shape::Text {
            form: "`host:port`, or several with names: `INTERNAL://host:port,HOST://host:port`",
            get: |config| {
                let listeners: Vec<_> = config.listeners().collect();
                Some(to_text(listeners.iter().map(|listener| (listener.name.as_str(), &listener.endpoint))))
            },
            set: |draft, text| draft.listeners.set_listeners(text),
        },
        absent: None,
        means: "The addresses on which this node listens for clients and other nodes. `0.0.0.0` listens on every interface. Several listeners have names of your choice, and a client is told the brokers' addresses for the listener that it connected to. So clients in containers and clients on the host can both connect.",
    },
    Key {
        name: "advertised.listeners",
        shape: Shape::Text {
            form: "as `listeners`, with the same names",
            get: |config| {
                let listeners: Vec<_> = config.listeners_of_clients().collect();
                let is_told = listeners.iter().any(|listener| listener.advertised.is_some());
                let places = || listeners.iter().map(|listener| (listener.name.as_str(), listener.advertised()));
                is_told.then(|| to_text(places()))
            },
            set: |draft, text| draft.listeners.set_advertised(text),
        },
        absent: Some("the same as `listeners`"),
        means: "The addresses at which clients and other nodes connect to this node, if they differ from `listeners`.",
    },
    Key {
        name: "inter.broker.listener.name",
        shape: Shape::Text {
            form: "the name of one of the `listeners`",
            get: |config| Some(config.listener_name.clone()).filter(|name| name != UNNAMED),
            set: |draft, text| draft.listeners.set_between_brokers(text),
        },
        absent: Some("`PLAINTEXT` if it exists, else the first that is not in `controller.listener.names`"),
        means: "The listener that other nodes connect to, if there are several.",
    },
    Key {
        name: "controller.listener.names",
        shape: Shape::Text {
            form: "names, separated by commas",
            get: |config| Some(config.controller_listener_names.join(",")).filter(|names| !names.is_empty()),
            set: |draft, text| {
                let names = text.split(',').map(name).collect::<Result<_, _>>();
                names.map(|names| draft.config.controller_listener_names = names)
            },
        },
        absent: Some("none"),
        means: "Listeners for the metadata quorum, which clients are not told about. `controller.quorum.voters` contains their ports.",
    },
    Key {
        name: "listener.security.protocol.map",
        shape: Shape::Text {
            form: "one or more `NAME:PLAINTEXT`, separated by commas",
            get: |config| {
                let names: Vec<_> = config.listeners().map(|listener| format!("{}:PLAINTEXT", listener.name)).collect();
                (1 < names.len()).then(|| names.join(","))
            },
            set: |draft, text| draft.listeners.set_protocols(text),
        },
        absent: Some("`PLAINTEXT` for each listener"),
        means: "The security protocol of each listener. Only PLAINTEXT is offered. Entries for names that no listener has may have any value.",
    },
    Key {
        name: "metrics.listener",
        shape: Shape::Text {
            form: "`host:port`",
            get: |config| config.metrics_listener.as_ref().map(ToString::to_string),
            set: |draft, text| endpoint(text).map(|endpoint| draft.config.metrics_listener = Some(endpoint)),
        },
        absent: Some("none"),
        means: "The address on which this node serves HTTP: `/metrics` for Prometheus, `/health` and `/ready` for probes.",
    },
    Key {
        name: "log.level",
        shape: Shape::Text {
            form: "`error`, `warn`, `info`, `debug` or `trace`",
            get: |config| Some(config.log_level.name().into()),
            set: set_log_level,
        },
        absent: None,
        means: "How much the node logs to standard error. The environment variable `RUST_LOG` overrides this, and can set levels for single modules.",
    },
    Key {
        name: "log.format",
        shape: Shape::Text { form: "`text` or `json`", get: get_log_format, set: set_log_format },
        absent: None,
        means: "The format of that log: text, or one JSON object per line.",
    },
    Key {
        name: "controller.quorum.voters",
        shape: Shape::Text {
            form: "one or more `id@host:port`, separated by commas",
            get: |config| Some(config.voters.iter().map(voter_text).collect::<Vec<_>>().join(",")),
            set: set_voters,
        },
        absent: Some("only this node"),
        means: "The initial voters of the metadata quorum, the same list on every node. A majority of them must be up: use 3 or 5. Once voters have been added or removed (`broker quorum add`, `broker quorum remove`), the metadata log says who votes, and a starting node only uses this list to find the quorum.",
    },
    Key {
        name: "log.dirs",
        shape: Shape::Text {
            form: "directories, separated by commas",
            get: |config| Some(config.log_directories.join(",")),
            set: set_log_directories,
        },
        absent: None,
        means: "The data directories, relative to the working directory: one, or one on each disk. Missing ones are created, and only one process at a time can use them. A new partition goes to the directory with the fewest partitions. If a directory's disk fails, the node continues with the others, unless the directory has the metadata log.",
    },
    Key {
        name: "log.dir.reserve.bytes",
        shape: bytes!(reserve_bytes_max as u64, 0),
        absent: None,
        means: "The size of a file that reserves space in each log directory, at most 1% of the disk. When the disk is full, the file is deleted, so that retention and the metadata log can continue. Records are accepted again when there is space for the file. 0: no file.",
    },
    Key {
        name: "metadata.log.dir",
        shape: Shape::Text {
            form: "one directory",
            get: |config| config.metadata_log_directory.clone(),
            set: |draft, text| {
                draft.config.metadata_log_directory = Some(directory(text)?);
                Ok(())
            },
        },
        absent: Some("the first of `log.dirs`"),
        means: "The directory of the metadata log. If its disk fails, the node stops.",
    },
    Key {
        name: "broker.rack",
        shape: Shape::Text {
            form: "a name",
            get: |config| config.rack.clone(),
            set: |draft, text| match text.trim() {
                "" => Err("is empty: name the rack, or leave the key out".into()),
                rack => {
                    draft.config.rack = Some(rack.into());
                    Ok(())
                }
            },
        },
        absent: Some("no rack"),
        means: "The rack, room or zone of this node. Nodes with the same name would fail together.",
    },
    Key {
        name: "replica.selector.class",
        shape: Shape::Text {
            form: "`org.apache.kafka.common.replica.RackAwareReplicaSelector` or `org.apache.kafka.common.replica.LeaderSelector`",
            get: get_replica_selector,
            set: set_replica_selector,
        },
        absent: Some("consumers read from leaders"),
        means: "Which replicas serve consumers. With the rack-aware selector, a consumer that names its rack (`client.rack`) reads from an in-sync follower in that rack, if the leader is elsewhere. The names are Kafka's; other classes cannot be loaded.",
    },
    Key {
        name: "flush.policy",
        shape: Shape::Text { form: "`commit` or `os`", get: get_flush_policy, set: set_flush_policy },
        absent: None,
        means: "When a record counts as written. `commit`: once it is synced to disk, so that it survives even if all machines lose power at once. `os`: once the operating system has it, as in Kafka, which is faster and less safe.",
    },
    Key {
        name: "log.retention.check.interval.ms",
        shape: milliseconds!(retention_check_interval, 1),
        absent: None,
        means: "How often a broker looks for records that retention allows it to delete.",
    },
    Key {
        name: "log.cleaner.backoff.ms",
        shape: milliseconds!(cleaner_backoff, 1),
        absent: None,
        means: "How long the cleaner waits when no log needs compaction.",
    },
    Key {
        name: "log.cleaner.dedupe.buffer.size",
        shape: bytes!(cleaner_key_bytes_max as u64, 1024),
        absent: None,
        means: "Memory for the keys of the log that is being compacted. A log with more keys is compacted in several passes.",
    },
    Key {
        name: "log.cleaner.io.max.bytes.per.second",
        shape: Shape::Integer {
            unit: Unit::Bytes,
            from: 1024,
            to: i64::MAX,
            get: |config| i64::try_from(config.cleaner_bytes_per_second_max).unwrap_or(i64::MAX),
            set: |config, value| config.cleaner_bytes_per_second_max = value as u64,
        },
        absent: None,
        means: "The most that the cleaner reads per second, so that it does not slow down other work.",
    },
    Key {
        name: "log.cleaner.threads",
        shape: Shape::Integer { unit: Unit::Count, from: 1, to: 1, get: |_| 1, set: |_, _| {} },
        absent: None,
        means: "There is one cleaner, which compacts one log after the other.",
    },
    Key {
        name: "num.partitions",
        shape: count!(default_partitions as i32, 1, 10_000),
        absent: None,
        means: "The number of partitions of a new topic, if the request does not set it.",
    },
    Key {
        name: "default.replication.factor",
        shape: count!(default_replication_factor as i16, 1, i16::MAX as i64),
        absent: None,
        means: "The number of replicas of a new topic, if the request does not set it. 3 replicas survive the loss of any one node, and in some cases of two.",
    },
    Key {
        name: "auto.create.topics.enable",
        shape: Shape::Boolean {
            get: |config| config.auto_create_topics,
            set: |config, value| config.auto_create_topics = value,
        },
        absent: None,
        means: "Whether a topic is created when a client asks for it and it does not exist.",
    },
    Key {
        name: "auto.leader.rebalance.enable",
        shape: Shape::Boolean {
            get: |config| config.auto_leader_rebalance,
            set: |config, value| config.auto_leader_rebalance = value,
        },
        absent: None,
        means: "Whether partitions are regularly returned to their preferred leaders, to keep the load balanced.",
    },
    Key {
        name: "leader.imbalance.check.interval.seconds",
        shape: Shape::Integer {
            unit: Unit::Count,
            from: 1,
            to: INT_MAX,
            get: |config| config.leader_imbalance_check_interval.as_secs() as i64,
            set: |config, value| config.leader_imbalance_check_interval = Duration::from_secs(value as u64),
        },
        absent: None,
        means: "How often the controller checks whether partitions are led by their preferred leaders, in seconds.",
    },
    Key {
        name: "leader.imbalance.per.broker.percentage",
        shape: count!(leader_imbalance_percentage as usize, 0, 100),
        absent: None,
        means: "The percentage of partitions with the same preferred leader that other brokers may lead. Above it, they are returned to their preferred leader.",
    },
    Key {
        name: "replica.lag.time.max.ms",
        shape: milliseconds!(replica_lag_time_max, 100),
        absent: None,
        means: "A follower that has not caught up for this time is removed from the in-sync set, and writes no longer wait for it.",
    },
    Key {
        name: "replica.fetch.wait.max.ms",
        shape: milliseconds!(replica_fetch_wait_max, 1),
        absent: None,
        means: "How long a leader holds a follower's fetch request if there is nothing new.",
    },
    Key {
        name: "replica.fetch.max.bytes",
        shape: bytes!(replica_fetch_max_bytes as i32, 1024),
        absent: None,
        means: "The most that a follower fetches from one partition at a time. A batch that is larger is still sent, alone.",
    },
    Key {
        name: "broker.heartbeat.interval.ms",
        shape: milliseconds!(broker_heartbeat_interval, 10),
        absent: None,
        means: "How often a broker sends a heartbeat to the controller.",
    },
    Key {
        name: "broker.session.timeout.ms",
        shape: milliseconds!(broker_session_timeout, 100),
        absent: None,
        means: "After this time without a heartbeat the controller fences the broker and elects other leaders. A shorter time fails over faster, but also on short pauses. If a broker's process is gone and its machine refuses connections, the controller does not wait.",
    },
    Key {
        name: "controller.quorum.election.timeout.ms",
        shape: milliseconds!(quorum_election_timeout, 10),
        absent: None,
        means: "How long a candidate that was not elected waits before it tries again, plus a random time of up to the same length.",
    },
    Key {
        name: "controller.quorum.fetch.timeout.ms",
        shape: milliseconds!(quorum_fetch_timeout, 10),
        absent: None,
        means: "After this time without contact to the leader, a voter starts an election. If the leader's process is gone and its machine refuses connections, the voter does not wait.",
    },
    Key {
        name: "metadata.log.segment.bytes",
        shape: bytes!(metadata_segment_bytes as u64, 1024),
        absent: None,
        means: "The largest size of a segment of the metadata log.",
    },
    Key {
        name: "metadata.log.max.record.bytes.between.snapshots",
        shape: bytes!(metadata_snapshot_bytes as u64, 1),
        absent: None,
        means: "A snapshot of the metadata is written after this many bytes of its log. Starting nodes read it, and new nodes fetch it.",
    },
    Key {
        name: "metadata.log.max.snapshot.interval.ms",
        shape: milliseconds!(metadata_snapshot_interval, 0),
        absent: None,
        means: "A snapshot is also written when this time has passed since the first record that is in no snapshot. 0: only by size.",
    },
    Key {
        name: "metadata.max.retention.bytes",
        shape: Shape::Integer {
            unit: Unit::Bytes,
            from: -1,
            to: i64::MAX,
            get: |config| config.metadata_retention_bytes,
            set: |config, value| config.metadata_retention_bytes = value,
        },
        absent: None,
        means: "When the metadata log and its snapshots are larger than this, the oldest snapshots are deleted, and all records before the oldest remaining one. -1: no limit.",
    },
    Key {
        name: "metadata.max.retention.ms",
        shape: Shape::Integer {
            unit: Unit::Milliseconds,
            from: -1,
            to: i64::MAX,
            get: |config| i64::try_from(config.metadata_retention.as_millis()).unwrap_or(-1),
            set: |config, value| {
                config.metadata_retention = u64::try_from(value).map_or(Duration::MAX, Duration::from_millis)
            },
        },
        absent: None,
        means: "Snapshots that are older than this are deleted in the same way. -1: no limit.",
    },
    Key {
        name: "request.timeout.ms",
        shape: milliseconds!(request_timeout, 100),
        absent: None,
        means: "How long a node waits for the response of another node.",
    },
    Key {
        name: "max.incremental.fetch.session.cache.slots",
        shape: count!(fetch_session_slots_max as usize, 0, 1_000_000),
        absent: None,
        means: "The number of fetch sessions. With a session, a consumer or follower only sends what has changed since its last fetch request; without one, it lists all partitions each time.",
    },
    Key {
        name: "controlled.shutdown.max.wait.ms",
        shape: milliseconds!(controlled_shutdown_wait_max, 0),
        absent: None,
        means: "How long a node that is shutting down waits for other brokers to take over the partitions that it leads.",
    },
    Key {
        name: "producer.id.expiration.ms",
        shape: milliseconds!(producer_silence_max, 1),
        absent: None,
        means: "An idempotent producer that has not written to a partition for this time is forgotten there. If it writes again, it is treated as a new producer. Where records have been deleted, it may be refused as unknown instead, and then continues with a new epoch.",
    },
];

fn set_cluster_id(draft: &mut Draft, text: &str) -> Result<(), String> {
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if text.is_empty() || 64 < text.len() || !text.chars().all(is_name) {
        return Err(format!("\"{text}\" is no name for a cluster"));
    }
    draft.config.cluster_id = Some(ClusterId(text.into()));
    Ok(())
}

fn get_roles(config: &Config) -> Option<String> {
    let roles = [("broker", config.is_broker), ("controller", config.is_controller() || config.may_join_quorum)];
    Some(roles.iter().filter(|(_, has)| *has).map(|(role, _)| *role).collect::<Vec<_>>().join(","))
}

fn set_roles(draft: &mut Draft, text: &str) -> Result<(), String> {
    let mut roles = Roles { broker: false, controller: false };
    for role in text.split(',').map(str::trim) {
        match role {
            "broker" => roles.broker = true,
            "controller" => roles.controller = true,
            other => return Err(format!("has \"{other}\", which is no role")),
        }
    }
    draft.roles = Some(roles);
    Ok(())
}

fn endpoint(text: &str) -> Result<Endpoint, String> {
    if text.contains(',') {
        return Err("names several endpoints: clients and nodes share one".into());
    }
    let place = match text.split_once("://") {
        Some(("PLAINTEXT", place)) => place,
        Some((protocol, _)) => return Err(format!("asks for {protocol}; only PLAINTEXT is offered")),
        None => text,
    };
    place.parse().map_err(|why| format!("cannot be read: {why}"))
}

fn voter_text(voter: &Voter) -> String {
    format!("{}@{}", voter.id, voter.endpoint)
}

fn set_log_level(draft: &mut Draft, text: &str) -> Result<(), String> {
    let level = LogLevel::ALL.into_iter().find(|level| level.name() == text);
    draft.config.log_level = level.ok_or_else(|| format!("is \"{text}\", which is no level"))?;
    Ok(())
}

fn get_log_format(config: &Config) -> Option<String> {
    let word = match config.log_format {
        LogFormat::Text => "text",
        LogFormat::Json => "json",
    };
    Some(word.into())
}

fn set_log_format(draft: &mut Draft, text: &str) -> Result<(), String> {
    draft.config.log_format = match text {
        "text" => LogFormat::Text,
        "json" => LogFormat::Json,
        other => return Err(format!("is \"{other}\", which is no format")),
    };
    Ok(())
}

fn set_log_directories(draft: &mut Draft, text: &str) -> Result<(), String> {
    let directories = text.split(',').map(directory).collect::<Result<Vec<_>, _>>()?;
    if let Some(twice) = directories.iter().find(|one| 1 < directories.iter().filter(|other| other == one).count()) {
        return Err(format!("names {twice} twice"));
    }
    let is_inside =
        |inner: &String, outer: &String| inner.strip_prefix(outer.as_str()).is_some_and(|rest| rest.starts_with('/'));
    for inner in &directories {
        if let Some(outer) = directories.iter().find(|outer| is_inside(inner, outer)) {
            return Err(format!("names {inner}, which is inside of {outer}: give each disk a directory of its own"));
        }
    }
    draft.config.log_directories = directories;
    Ok(())
}

/// One directory, without the slash that it may end with.
fn directory(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("is empty".into()),
        "/" => Ok("/".into()),
        named => Ok(named.trim_end_matches('/').into()),
    }
}

fn set_voters(draft: &mut Draft, text: &str) -> Result<(), String> {
    let mut voters: Vec<Voter> = Vec::new();
    for part in text.split(',').map(str::trim) {
        let (id, place) =
            part.split_once('@').ok_or_else(|| format!("has \"{part}\", which does not say who it is"))?;
        let id = id.parse().ok().filter(|id| 0 <= *id).map(BrokerId);
        let id = id.ok_or_else(|| format!("has \"{part}\", whose id is no number from 0 on"))?;
        let endpoint = endpoint(place)?;
        if voters.iter().any(|voter| voter.id == id) {
            return Err(format!("names node {id} twice"));
        }
        if voters.iter().any(|voter| voter.endpoint == endpoint) {
            return Err(format!("names {endpoint} twice"));
        }
        voters.push(Voter { id, endpoint });
    }
    draft.config.voters = voters;
    draft.has_voters = true;
    Ok(())
}

const LEADER_SELECTOR: &str = "org.apache.kafka.common.replica.LeaderSelector";
const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

fn get_replica_selector(config: &Config) -> Option<String> {
    match config.replica_selector {
        ReplicaSelector::Leader => None,
        ReplicaSelector::RackAware => Some(RACK_AWARE_SELECTOR.into()),
    }
}

fn set_replica_selector(draft: &mut Draft, text: &str) -> Result<(), String> {
    draft.config.replica_selector = match text.trim() {
        LEADER_SELECTOR => ReplicaSelector::Leader,
        RACK_AWARE_SELECTOR => ReplicaSelector::RackAware,
        other => return Err(format!("is \"{other}\", which is no selector that is known here")),
    };
    Ok(())
}

fn get_flush_policy(config: &Config) -> Option<String> {
    let word = match config.flush_policy {
        FlushPolicy::Commit => "commit",
        FlushPolicy::Os => "os",
    };
    Some(word.into())
}

fn set_flush_policy(draft: &mut Draft, text: &str) -> Result<(), String> {
    draft.config.flush_policy = match text {
        "commit" => FlushPolicy::Commit,
        "os" => FlushPolicy::Os,
        other => return Err(format!("is \"{other}\", which is no policy")),
    };
    Ok(())
}
