//! The keys of a node, except those of groups, transactions and security. Names are Kafka's where Kafka has the key.

use std::fmt;
use std::sync::LazyLock;
use std::time::Duration;

use model::{BrokerId, ClusterId, Endpoint, MetadataVersion};
use roles::controller::{TopicDefaults, TopicSetting};

use crate::groups::GroupConfig;
use crate::listeners::{self, Listener, UNNAMED};
use crate::security::SecurityConfig;
use crate::shares::ShareConfig;
use crate::table::{INT_MAX, LONG_MAX, SHORT_MAX, narrow};
use crate::text;
use crate::transactions::TransactionConfig;

table! {
    /// The configuration of one node. `listener`, `advertised` and `listener_name` describe the inter-broker listener.
    pub struct Config in [] {
        /// The id of this node. It must be unique in the cluster and must never change.
        "node.id" => node_id: BrokerId = BrokerId(1),
            integer(Count, 0, INT_MAX, |id| id.0.into(), |id| BrokerId(narrow(id, i32::MAX)));

        /// The id of the cluster, the same on every node. A node refuses the data directory of another cluster.
        "cluster.id" => cluster_id: Option<ClusterId> = None,
            optional("letters, digits, `-`, `_` and `.`, at most 64", text::cluster_id),
            absent "generated at the first start of a node that is the only voter";

        /// What this node does. A broker stores partitions and serves clients. A controller votes in the metadata
        /// quorum, or can be added to its voters (`broker quorum add`).
        "process.roles" => is_broker: bool = true,
            text("`broker`, `controller` or `broker,controller`", text::get_roles, text::set_roles),
            absent "`broker`, and also `controller` if the node is in `controller.quorum.voters`";

        /// The addresses on which this node listens for clients and other nodes. `0.0.0.0` or an empty host listens on
        /// every interface. With several listeners, give each a name: a client is sent the brokers' addresses for the
        /// listener that it connected to, so clients in containers and clients on the host can both connect.
        "listeners" => listener: Endpoint = default_listener(),
            text(
                "`host:port`, or several with names: `INTERNAL://host:port,HOST://host:port`",
                listeners::get_listeners,
                |draft, text| draft.listeners.set_listeners(text)
            );

        /// The addresses at which clients and other nodes connect to this node, if they differ from `listeners`.
        "advertised.listeners" => advertised: Option<Endpoint> = None,
            text(
                "as `listeners`, with the same names",
                listeners::get_advertised,
                |draft, text| draft.listeners.set_advertised(text)
            ),
            absent "the same as `listeners`, with the host name of the machine for an empty host";

        /// The listener that other nodes connect to, if there are several.
        "inter.broker.listener.name" => listener_name: String = UNNAMED.into(),
            text(
                "the name of one of the `listeners`",
                |config| Some(config.listener_name.clone()).filter(|name| name != UNNAMED),
                |draft, text| draft.listeners.set_between_brokers(text)
            ),
            absent "`PLAINTEXT` if it exists, else the first that is not in `controller.listener.names`";

        /// Listeners for the metadata quorum, which clients are not told about. `controller.quorum.voters` contains
        /// their ports.
        "controller.listener.names" => controller_listener_names: Vec<String> = Vec::new(),
            list("names, separated by commas", listeners::names),
            absent "none";

        /// The security protocol of each listener. Entries for names that are in neither `listeners` nor
        /// `controller.listener.names` are ignored.
        "listener.security.protocol.map",
            text(
                "one or more `NAME:PROTOCOL` with `PLAINTEXT`, `SSL`, `SASL_PLAINTEXT` or `SASL_SSL`, \
                 separated by commas",
                listeners::get_protocols,
                |draft, text| draft.listeners.set_protocols(text)
            ),
            absent "the name of the listener if that is a protocol, \
                    else `PLAINTEXT` on a node without security settings";

        /// Chooses the listener that other nodes connect to by its protocol, in place of `inter.broker.listener.name`.
        "security.inter.broker.protocol",
            text(
                "`PLAINTEXT`, `SSL`, `SASL_PLAINTEXT` or `SASL_SSL`",
                |config| Some(config.security.protocol(&config.listener_name).name().into()),
                |draft, text| draft.listeners.set_protocol_between_brokers(text)
            );

        /// The address on which this node serves HTTP: `/metrics` for Prometheus, `/health` and `/ready` for probes.
        "metrics.listener" => metrics_listener: Option<Endpoint> = None,
            optional("`host:port`", text::endpoint),
            absent "none";

        /// How much the node logs to standard error. The environment variable `RUST_LOG` overrides this, and can set
        /// levels for single modules.
        "log.level" => log_level: LogLevel = LogLevel::Info,
            one_of("`error`, `warn`, `info`, `debug` or `trace`", LogLevel::ALL.map(|level| (level.name(), level)));

        /// The format of that log: text, or one JSON object per line.
        "log.format" => log_format: LogFormat = LogFormat::Text,
            one_of("`text` or `json`", [("text", LogFormat::Text), ("json", LogFormat::Json)]);

        /// The initial voters of the metadata quorum, the same list on every node. A majority of them must be up: use 3
        /// or 5. Once voters have been added or removed (`broker quorum add`, `broker quorum remove`), the metadata log
        /// says who votes, and a starting node only uses this list to find the quorum.
        "controller.quorum.voters" => voters: Vec<Voter> = only_voter(default_listener()),
            text(
                "one or more `id@host:port`, separated by commas",
                |config| text::joined(&config.voters),
                text::set_voters
            ),
            absent "only this node";

        /// Addresses of controllers, used if `controller.quorum.voters` is not set. A broker asks them for the voters
        /// and the cluster id each time it starts. A controller that finds only its own address here is the only voter.
        /// Several controllers need `controller.quorum.voters`.
        "controller.quorum.bootstrap.servers" => quorum_bootstrap_servers: Vec<Endpoint> = Vec::new(),
            list("one or more `host:port`, separated by commas", text::endpoints),
            absent "none";

        /// The data directories, relative to the working directory: one, or one on each disk. Missing ones are created,
        /// and only one process at a time can use them. A new partition goes to the directory with the fewest
        /// partitions. If a directory's disk fails, the node continues with the others, unless the directory has the
        /// metadata log.
        "log.dirs" => log_directories: Vec<String> = vec!["data".into()],
            list("directories, separated by commas", text::directories);

        /// The size of a file that reserves space in each log directory, at most 1% of the disk. When the disk is full,
        /// the file is deleted, so that retention and the metadata log can continue. Records are accepted again when
        /// there is space for the file. 0: no file.
        "log.dir.reserve.bytes" => reserve_bytes_max: u64 = 16 << 20, bytes(0, INT_MAX);

        /// The largest size of the journal in each log directory, at most 1/32 of the disk. With
        /// `flush.policy = commit`, one sync of the journal makes small appends to all partitions durable. 0: each
        /// partition syncs its own files.
        "log.dir.journal.bytes" => journal_bytes_max: u64 = 256 << 20, bytes(0, INT_MAX);

        /// The directory of the metadata log. If its disk fails, the node stops.
        "metadata.log.dir" => metadata_log_directory: Option<String> = None,
            optional("one directory", text::directory),
            absent "the first of `log.dirs`";

        /// The rack, room or availability zone of this node. Nodes in the same rack are assumed to fail together.
        "broker.rack" => rack: Option<String> = None, optional("a name", text::not_empty), absent "no rack";

        /// Which replicas serve consumers. With the rack-aware selector, a consumer that names its rack (`client.rack`)
        /// reads from an in-sync follower in that rack, if the leader is elsewhere. The names are Kafka's; other
        /// classes cannot be loaded.
        "replica.selector.class" => replica_selector: ReplicaSelector = ReplicaSelector::Leader,
            text(
                "`org.apache.kafka.common.replica.RackAwareReplicaSelector` or \
                 `org.apache.kafka.common.replica.LeaderSelector`",
                text::get_replica_selector,
                text::set_replica_selector
            ),
            absent "consumers read from leaders";

        /// When a record counts as written. `commit`: once it is synced to disk, so that it survives even if all
        /// machines lose power at once. `os`: once the operating system has it, as in Kafka, which is faster and less
        /// safe.
        "flush.policy" => flush_policy: FlushPolicy = FlushPolicy::Commit,
            one_of("`commit` or `os`", [("commit", FlushPolicy::Commit), ("os", FlushPolicy::Os)]);

        /// How often a broker looks for records that retention allows it to delete.
        "log.retention.check.interval.ms" => retention_check_interval: Duration = Duration::from_secs(300),
            milliseconds(1, INT_MAX);

        /// How long the cleaner waits when no log needs compaction.
        "log.cleaner.backoff.ms" => cleaner_backoff: Duration = Duration::from_secs(15), milliseconds(1, INT_MAX);

        /// Memory for the keys of the log that is being compacted. A log with more keys is compacted in several passes.
        "log.cleaner.dedupe.buffer.size" => cleaner_key_bytes_max: u64 = 128 << 20, bytes(1024, LONG_MAX);

        /// The maximum number of bytes that the cleaner reads per second, so that it does not slow down other work.
        "log.cleaner.io.max.bytes.per.second" => cleaner_bytes_per_second_max: u64 = LONG_MAX as u64,
            bytes(1024, LONG_MAX);

        /// Accepted for compatibility, without effect: one cleaner compacts the logs one at a time.
        "log.cleaner.threads", always(1);

        /// The number of partitions of a new topic, if the request does not set it.
        "num.partitions" => default_partitions: i32 = 1, count(1, 10_000);

        /// The number of replicas of a new topic, if the request does not set it. 3 replicas survive the loss of any
        /// one node, and in some cases of two.
        "default.replication.factor" => default_replication_factor: i16 = 1, count(1, SHORT_MAX);

        /// Whether a topic is created when a client asks for it and it does not exist.
        "auto.create.topics.enable" => auto_create_topics: bool = true, boolean();

        /// Whether partitions are regularly returned to their preferred leaders, to keep the load balanced.
        "auto.leader.rebalance.enable" => auto_leader_rebalance: bool = true, boolean();

        /// How often the controller checks whether partitions are led by their preferred leaders, in seconds.
        "leader.imbalance.check.interval.seconds"
            => leader_imbalance_check_interval: Duration = Duration::from_secs(300), seconds(1);

        /// The percentage of partitions with the same preferred leader that other brokers may lead. Above it, they are
        /// returned to their preferred leader.
        "leader.imbalance.per.broker.percentage" => leader_imbalance_percentage: usize = 10, count(0, 100);

        /// A follower that has not caught up for this time is removed from the in-sync set, and writes no longer wait
        /// for it.
        "replica.lag.time.max.ms" => replica_lag_time_max: Duration = Duration::from_secs(10), milliseconds(1, INT_MAX);

        /// How long a leader holds a follower's fetch request if there is nothing new.
        "replica.fetch.wait.max.ms" => replica_fetch_wait_max: Duration = Duration::from_millis(500),
            milliseconds(1, INT_MAX);

        /// The maximum number of bytes that a follower fetches from one partition in one request. A larger batch is
        /// still sent, alone.
        "replica.fetch.max.bytes" => replica_fetch_max_bytes: i32 = 1 << 20, bytes(1024, INT_MAX);

        /// The maximum number of bytes that a follower fetches from one leader in one request, over all partitions. A
        /// larger first batch is still sent.
        "replica.fetch.response.max.bytes" => replica_fetch_response_max_bytes: i32 = 10 << 20, bytes(1024, INT_MAX);

        /// How often a broker sends a heartbeat to the controller.
        "broker.heartbeat.interval.ms" => broker_heartbeat_interval: Duration = Duration::from_secs(2),
            milliseconds(1, INT_MAX);

        /// After this time without a heartbeat the controller fences the broker and elects other leaders. A shorter
        /// time fails over faster, but also on short pauses. If a broker's process is gone and its machine refuses
        /// connections, the controller does not wait.
        "broker.session.timeout.ms" => broker_session_timeout: Duration = Duration::from_secs(9),
            milliseconds(1, INT_MAX);

        /// How long a candidate that was not elected waits before it tries again, plus a random time of up to the same
        /// length.
        "controller.quorum.election.timeout.ms" => quorum_election_timeout: Duration = Duration::from_secs(1),
            milliseconds(1, INT_MAX);

        /// After this time without contact to the leader, a voter starts an election. If the leader's process is gone
        /// and its machine refuses connections, the voter does not wait.
        "controller.quorum.fetch.timeout.ms" => quorum_fetch_timeout: Duration = Duration::from_secs(2),
            milliseconds(1, INT_MAX);

        /// The maximum size of a segment of the metadata log.
        "metadata.log.segment.bytes" => metadata_segment_bytes: u64 = 64 << 20, bytes(1024, INT_MAX);

        /// A snapshot of the metadata is written after this many bytes of its log. Starting nodes read it, and new
        /// nodes fetch it.
        "metadata.log.max.record.bytes.between.snapshots" => metadata_snapshot_bytes: u64 = 20 << 20, bytes(1, INT_MAX);

        /// A snapshot is also written when this time has passed since the first record that is in no snapshot. 0: only
        /// by size.
        "metadata.log.max.snapshot.interval.ms" => metadata_snapshot_interval: Duration = Duration::from_secs(3_600),
            milliseconds(0, INT_MAX);

        /// When the metadata log and its snapshots are larger than this, the oldest snapshots are deleted, and all
        /// records before the oldest remaining one. -1: no limit.
        "metadata.max.retention.bytes" => metadata_retention_bytes: i64 = 100 << 20, bytes(-1, LONG_MAX);

        /// Snapshots that are older than this are deleted in the same way. -1: no limit.
        "metadata.max.retention.ms" => metadata_retention: Duration = Duration::from_secs(7 * 86_400),
            milliseconds(-1, LONG_MAX);

        /// How long a node waits for the response of another node.
        "request.timeout.ms" => request_timeout: Duration = Duration::from_secs(5), milliseconds(1, INT_MAX);

        /// The number of fetch sessions. With a session, a consumer or follower only sends what has changed since its
        /// last fetch request; without one, it lists all partitions each time.
        "max.incremental.fetch.session.cache.slots" => fetch_session_slots_max: usize = 1_000, count(0, INT_MAX);

        /// How long a node that is shutting down waits for other brokers to take over the partitions that it leads.
        "controlled.shutdown.max.wait.ms" => controlled_shutdown_wait_max: Duration = Duration::from_secs(10),
            milliseconds(0, INT_MAX);

        /// A partition drops the state of an idempotent producer that has not written to it for this time. If the
        /// producer writes again, it is treated as new. Where records have been deleted, it may be refused as unknown
        /// instead, and then continues with a new epoch.
        "producer.id.expiration.ms" => producer_silence_max: Duration = Duration::from_secs(86_400),
            milliseconds(1, INT_MAX);

        /// Memory for requests, responses and producer state together. When it is used up, large requests wait in their
        /// sockets and fetched records are sent from their files. An eighth is reserved for replication and the quorum.
        /// New idempotent producers are refused while producer state takes half of it: about 280 bytes for each
        /// producer in each partition. The limits on groups, members, transactions and share state are fractions of it
        /// too.
        "memory.budget.bytes" => memory_bytes_max: usize = crate::added::MEMORY_BUDGET_DEFAULT,
            bytes(64 << 10, LONG_MAX);

        /// The maximum size of a request. If a client announces a larger one, its connection is closed.
        "socket.request.max.bytes" => request_bytes_max: usize = 100 << 20, bytes(1024, INT_MAX);

        /// The maximum number of open connections. At the limit, a new connection closes an existing one: first one
        /// that has not sent a request, then the longest-idle one. Connections from other nodes are kept.
        "max.connections" => connections_max: usize = 10_000, count(1, INT_MAX);

        /// A connection is closed after this time without a request, unless it is waiting for a response. -1: never.
        "connections.max.idle.ms" => connection_idle_max: Duration = Duration::from_secs(600),
            milliseconds(-1, LONG_MAX);
    }
    without keys {
        /// The `listeners` other than the inter-broker listener.
        more_listeners: Vec<Listener> = Vec::new();
        /// `process.roles` includes `controller` and the node is not a configured voter: it can be added as one.
        may_join_quorum: bool = false;
        /// The node's defaults for topic settings: `log.segment.bytes`, `min.insync.replicas` and so on.
        topic_defaults: TopicDefaults = TopicDefaults::default();
        groups: GroupConfig = GroupConfig::default();
        transactions: TransactionConfig = TransactionConfig::default();
        shares: ShareConfig = ShareConfig::default();
        security: SecurityConfig = SecurityConfig::default();
        /// The newest `metadata.version` that the node supports. The simulator lowers it to run an earlier release.
        metadata_version_max: MetadataVersion = MetadataVersion::NEWEST;
    }
}

/// Kafka's keys that are accepted with a warning and have no effect. A name that ends with a dot is a prefix.
pub(crate) const NO_EFFECT: &[&str] = &[
    "alter.log.dirs.replication.quota.",
    "background.threads",
    "broker.id.generation.enable",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "controller.performance.",
    "controller.quorum.append.linger.ms",
    "controller.quorum.auto.join.enable",
    "controller.quorum.election.backoff.max.ms",
    "controller.quorum.fetch.max.bytes",
    "controller.quorum.fetch.snapshot.max.bytes",
    "controller.quorum.request.timeout.ms",
    "controller.quorum.retry.backoff.ms",
    "controller.socket.timeout.ms",
    "delegation.token.",
    "delete.records.purgatory.purge.interval.requests",
    "early.start.listeners",
    "fetch.purgatory.purge.interval.requests",
    "follower.fetch.last.tiered.offset.enable",
    "initial.broker.registration.timeout.ms",
    "internal.metadata.",
    "kafka.metrics.",
    "listener.name.",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.io.buffer.size",
    "log.dir.failure.timeout.ms",
    "log.flush.offset.checkpoint.interval.ms",
    "log.flush.scheduler.interval.ms",
    "log.flush.start.offset.checkpoint.interval.ms",
    "log.initial.task.delay.ms",
    "log.message.downconversion.enable",
    "metadata.log.segment.ms",
    "metadata.max.idle.interval.ms",
    "metrics.num.samples",
    "metrics.recording.level",
    "metrics.sample.window.ms",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.alter.log.dirs.threads",
    "num.replica.fetchers",
    "producer.id.expiration.check.interval.ms",
    "producer.purgatory.purge.interval.requests",
    "queued.max.requests",
    "remote.",
    "replica.fetch.backoff.ms",
    "replica.fetch.min.bytes",
    "replica.high.watermark.checkpoint.interval.ms",
    "replica.socket.receive.buffer.bytes",
    "replica.socket.timeout.ms",
    "replication.quota.",
    "reserved.broker.max.id",
    "sasl.client.callback.handler.class",
    "sasl.kerberos.",
    "sasl.login.connect.timeout.ms",
    "sasl.login.read.timeout.ms",
    "sasl.login.refresh.",
    "sasl.login.retry.",
    "sasl.mechanism",
    "sasl.oauthbearer.header.urlencode",
    "sasl.oauthbearer.jwks.endpoint.retry.",
    "server.max.startup.time.ms",
    "socket.connection.setup.",
    "socket.listen.backlog.size",
    "socket.receive.buffer.bytes",
    "socket.send.buffer.bytes",
    "ssl.allow.dn.changes",
    "ssl.allow.san.changes",
    "ssl.keymanager.algorithm",
    "ssl.protocol",
    "ssl.provider",
    "ssl.secure.random.implementation",
    "ssl.trustmanager.algorithm",
    "telemetry.max.bytes",
    "unclean.leader.election.interval.ms",
    "unstable.",
    "zookeeper.",
];

/// The configuration of a node for which no key is set.
pub static VOID: LazyLock<Config> = LazyLock::new(Config::default);

fn default_listener() -> Endpoint {
    Endpoint::new("localhost", 9092)
}

fn only_voter(endpoint: Endpoint) -> Vec<Voter> {
    vec![Voter { id: BrokerId(1), endpoint }]
}

impl Config {
    /// A cluster of one node, both broker and controller, that listens on `listener`.
    pub fn single(listener: Endpoint) -> Config {
        Config { voters: only_voter(listener.clone()), listener, ..Config::default() }
    }

    /// This node's default for a numeric topic setting, by its broker key. None for any other key.
    pub fn topic_number(&self, key: &str) -> Option<u64> {
        TopicSetting::of_broker(key).and_then(|setting| self.topic_defaults.get(setting).parse().ok())
    }

    /// The directory of the metadata log.
    pub fn metadata_directory(&self) -> &str {
        let first = || self.log_directories.first().map_or("", String::as_str);
        self.metadata_log_directory.as_deref().unwrap_or_else(first)
    }

    /// Every directory that this node uses.
    pub fn directories(&self) -> Vec<String> {
        let metadata = self.metadata_log_directory.iter().filter(|own| !self.log_directories.contains(own));
        self.log_directories.iter().chain(metadata).cloned().collect()
    }

    /// True if this node is one of the configured voters.
    pub fn is_controller(&self) -> bool {
        self.voters.iter().any(|voter| voter.id == self.node_id)
    }

    /// The address at which the other voters reach this node. One that was added to the quorum later is reached like a
    /// broker, unless that would take other credentials than they use for controllers.
    pub fn voter_endpoint(&self) -> Endpoint {
        let configured = self.voters.iter().find(|voter| voter.id == self.node_id).map(|voter| voter.endpoint.clone());
        let own = self.listeners().find(|listener| listener.name == self.controller_listener_name());
        let secured = own.filter(|_| !self.security.protocols.is_empty()).map(|listener| listener.advertised().clone());
        configured.or(secured).unwrap_or_else(|| self.advertised().clone())
    }

    /// The address at which other nodes connect to this one.
    pub fn advertised(&self) -> &Endpoint {
        self.advertised.as_ref().unwrap_or(&self.listener)
    }
}

/// When a record counts as written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlushPolicy {
    /// Every replica syncs a batch before it counts as replicated. Survives a power loss on all machines at once.
    Commit,
    /// The operating system syncs in its own time, as in Kafka. Survives process crashes, not a power loss everywhere.
    Os,
}

/// Which replicas serve consumers (KIP-392).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaSelector {
    /// Only leaders.
    Leader,
    /// An in-sync follower in the consumer's rack, if the leader is in another rack.
    RackAware,
}

/// The lowest severity that is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

impl LogLevel {
    pub const ALL: [LogLevel; 5] = [LogLevel::Error, LogLevel::Warn, LogLevel::Info, LogLevel::Debug, LogLevel::Trace];

    pub fn name(self) -> &'static str {
        match self {
            LogLevel::Error => "error",
            LogLevel::Warn => "warn",
            LogLevel::Info => "info",
            LogLevel::Debug => "debug",
            LogLevel::Trace => "trace",
        }
    }
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    Text,
    /// One object per line.
    Json,
}

/// A voter of the metadata quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    pub id: BrokerId,
    pub endpoint: Endpoint,
}

impl fmt::Display for Voter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.id, self.endpoint)
    }
}
