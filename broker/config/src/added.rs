//! The keys that [`Config`] has no field for, because it is released and exhaustive.

use std::time::Duration;

use roles::AddedSettings;
use roles::controller::{Image, STATE_BUDGET, address_limits};
use roles::group::Assignor;

use crate::Config;
use crate::entries::Entries;
use crate::keys::{Draft, Key};
use crate::problem::{Problem, Severity};
use crate::table::{INT_MAX, LONG_MAX};

impl Config {
    /// The settings that have no field of their own in `Config`.
    pub fn added(&self) -> &AddedSettings {
        &self.topic_defaults.added
    }

    /// The effective `memory.state.budget.bytes`, for a process that may use `machine_bytes`.
    pub fn state_budget(&self, image: &Image, machine_bytes: Option<usize>) -> usize {
        let dynamic = STATE_BUDGET.dynamic(image, self.node_id).and_then(|value| value.parse().ok());
        match dynamic.unwrap_or(self.added().state_budget_bytes) {
            0 if self.memory_bytes_max < MEMORY_BUDGET_DEFAULT => self.memory_bytes_max,
            // The limits add up to 13/8 of it. Requests take one budget, and what is outside the budget up to two.
            0 => {
                let left = machine_bytes.unwrap_or(0).saturating_sub(self.memory_bytes_max.saturating_mul(3));
                self.memory_bytes_max.max(left / 2)
            }
            bytes => bytes.max(STATE_BUDGET_MIN),
        }
    }
}

const STATE_BUDGET_MIN: usize = 1 << 20;
pub(crate) const MEMORY_BUDGET_DEFAULT: usize = 128 << 20;

const PER_IP: &str = "max.connections.per.ip";
const OVERRIDES: &str = "max.connections.per.ip.overrides";
const ASSIGNORS: &str = "group.consumer.assignors";

pub(crate) const KEYS: &[Key] = keys! {
    in [topic_defaults added] {
        /// Whether topics can be deleted. If not, this node refuses DeleteTopics, also when another node forwards it.
        "delete.topic.enable" => may_delete_topics: bool, boolean();

        /// Whether a refused connection or a restart proves that a node's process has ended. If not, the cluster waits
        /// for `broker.session.timeout.ms` and `controller.quorum.fetch.timeout.ms`, as Kafka does.
        "fast.failure.detection.enable" => has_fast_failure_detection: bool, boolean();

        /// Whether a restarted replica that an unclean election has made the leader hands the partition to a replica
        /// with a longer log, if it has committed nothing yet. If not, that replica truncates its log, as in Kafka.
        "unclean.leader.handover.enable" => has_unclean_handover: bool, boolean();

        /// When one call to a disk, such as a sync, has taken this long, the replicas that wait for that disk leave
        /// their in-sync sets. Other brokers lead their partitions within five more seconds.
        "log.dir.stall.timeout.ms" => stall_timeout: Duration, milliseconds(1000, INT_MAX);
        /// How often a broker begins to verify all its logs. The first time is at most five minutes after its start.
        "log.scan.interval.ms" => scan_interval: Duration, milliseconds(100, LONG_MAX);
        /// How fast that scan reads each log directory. 0 turns it off.
        "log.scan.bytes.per.second" => scan_bytes_per_second: u64, bytes(0, LONG_MAX);
        /// The limits of groups, transactions and producer state are fractions of this. 0 is half of what the machine
        /// or container has beyond three times `memory.budget.bytes`, and at least that budget; with a budget below the
        /// default, it is that budget.
        "memory.state.budget.bytes" => state_budget_bytes: usize, bytes(0, LONG_MAX);

        /// The most record bytes in a fetch response, whatever the client asks for. The first batch is always returned.
        "fetch.max.bytes" => fetch_bytes_max: usize, bytes(1024, INT_MAX);

        /// The most partitions in one page of a DescribeTopicPartitions response.
        "max.request.partition.size.limit" => described_partitions_max: usize, count(1, INT_MAX);

        /// How many connections a broker accepts per second; further ones wait. Controller listeners are exempt, and so
        /// is the inter-broker listener if clients have another.
        "max.connection.creation.rate" => connection_rate_max: u64, count(1, INT_MAX);

        /// How many connections one IP address can have open; further ones are closed at once. This includes other
        /// brokers. Controller listeners are exempt. 0 needs `max.connections.per.ip.overrides`.
        "max.connections.per.ip" => connections_per_ip_max: u64, count(0, INT_MAX);

        /// Addresses with another limit than `max.connections.per.ip`. Host names are not supported.
        "max.connections.per.ip.overrides", text(
            "A comma-separated list of IP addresses and counts, such as `10.0.0.7:200`",
            |config| Some(config.added().connections_per_ip_overrides.clone()),
            set_overrides
        );

        /// The group protocols that clients may use. `classic` is required. Share groups are always available.
        "group.coordinator.rebalance.protocols", text(
            "A comma-separated list of `classic`, `consumer`, `streams` and `share`",
            get_protocols,
            set_protocols
        );

        /// The assignors that members of consumer groups may ask for. The first is the default.
        "group.consumer.assignors",
            text("A comma-separated list of `uniform` and `range`", get_assignors, set_assignors);
    }
};

pub(crate) const STREAMS: &[Key] = keys! {
    in [topic_defaults added streams] {
        /// A member of a streams group that has not sent a heartbeat for this time is removed.
        "group.streams.session.timeout.ms" => session_timeout: Duration, milliseconds(1, INT_MAX);

        /// The shortest `streams.session.timeout.ms` that can be set for a group.
        "group.streams.min.session.timeout.ms" => session_timeout_min: Duration, milliseconds(1, INT_MAX);

        /// The longest `streams.session.timeout.ms` that can be set for a group.
        "group.streams.max.session.timeout.ms" => session_timeout_max: Duration, milliseconds(1, INT_MAX);

        /// How often members of streams groups are told to send a heartbeat.
        "group.streams.heartbeat.interval.ms" => heartbeat_interval: Duration, milliseconds(1, INT_MAX);

        /// The shortest `streams.heartbeat.interval.ms` that can be set for a group.
        "group.streams.min.heartbeat.interval.ms" => heartbeat_interval_min: Duration, milliseconds(1, INT_MAX);

        /// The longest `streams.heartbeat.interval.ms` that can be set for a group.
        "group.streams.max.heartbeat.interval.ms" => heartbeat_interval_max: Duration, milliseconds(1, INT_MAX);

        /// How long the first member of an empty streams group waits for others before tasks are assigned.
        "group.streams.initial.rebalance.delay.ms" => initial_rebalance_delay: Duration, milliseconds(0, INT_MAX);

        /// The maximum number of members of a streams group. Each stream thread is a member.
        "group.streams.max.size" => size_max: usize, count(1, INT_MAX);

        /// The number of standby tasks for each stateful task of a streams group.
        "group.streams.num.standby.replicas" => standby_replicas: usize, count(0, INT_MAX);

        /// The largest `streams.num.standby.replicas` that can be set for a group.
        "group.streams.max.standby.replicas" => standby_replicas_max: usize, count(0, INT_MAX);
    }
};

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn is_address_limit(item: &str) -> bool {
    address_limits(item).next().is_some()
}

fn set_overrides(draft: &mut Draft, text: &str) -> Result<(), String> {
    let limits: Vec<_> = items(text).filter(|item| is_address_limit(item)).collect();
    draft.config.topic_defaults.added.connections_per_ip_overrides = limits.join(",");
    Ok(())
}

fn get_protocols(config: &Config) -> Option<String> {
    let added = config.added();
    let all = [("classic", true), ("consumer", added.has_consumer_protocol), ("streams", added.has_streams_protocol)];
    Some(all.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| *name).collect::<Vec<_>>().join(","))
}

fn set_protocols(draft: &mut Draft, text: &str) -> Result<(), String> {
    let text = text.to_ascii_lowercase();
    if let Some(unknown) = items(&text).find(|item| !["classic", "consumer", "streams", "share"].contains(item)) {
        return Err(format!("has \"{unknown}\", which is not a group protocol"));
    }
    let has = |protocol| items(&text).any(|item| item == protocol);
    if !has("classic") {
        return Err("must have \"classic\"".into());
    }
    let added = &mut draft.config.topic_defaults.added;
    (added.has_consumer_protocol, added.has_streams_protocol) = (has("consumer"), has("streams"));
    Ok(())
}

/// By its name, or by that of its class in Kafka.
fn assignor(name: &str) -> Option<Assignor> {
    match name.strip_prefix("org.apache.kafka.coordinator.group.assignor.") {
        Some(class) => Assignor::by_name(&class.strip_suffix("Assignor")?.to_ascii_lowercase()),
        None => Assignor::by_name(name),
    }
}

fn get_assignors(config: &Config) -> Option<String> {
    Some(config.added().consumer_assignors.iter().map(|assignor| assignor.name()).collect::<Vec<_>>().join(","))
}

fn set_assignors(draft: &mut Draft, text: &str) -> Result<(), String> {
    let known: Vec<_> = items(text).filter_map(assignor).collect();
    if !known.is_empty() {
        draft.config.topic_defaults.added.consumer_assignors = known;
    }
    Ok(())
}

/// Warns of the items that Kafka accepts and that are skipped here, and refuses a limit that admits no client.
pub(crate) fn check(entries: &Entries) -> Vec<Problem> {
    let skipped = |key, is_used: fn(&str) -> bool, help: &str| {
        let entry = entries.get(key)?;
        let item = items(entry.value.text()).find(|item| !is_used(item))?;
        Some(entry.problem(Severity::Warning, format!("{item:?} in {key} is ignored"), help))
    };
    let has_overrides = entries.get(OVERRIDES).is_some_and(|entry| items(entry.value.text()).any(is_address_limit));
    let lockout = entries.get(PER_IP).filter(|entry| entry.value.integer() == Some(0) && !has_overrides);
    let problems = [
        crate::tiering::check(entries),
        skipped(OVERRIDES, is_address_limit, "write an IP address and a number, such as 10.0.0.7:200"),
        skipped(ASSIGNORS, |name| assignor(name).is_some(), "Java classes cannot be loaded: use uniform or range"),
        lockout.map(|entry| {
            let help = format!("raise it, or list the clients' addresses in {OVERRIDES}");
            entry.problem(Severity::Error, format!("no client can connect if {PER_IP} is 0"), help)
        }),
    ];
    problems.into_iter().flatten().collect()
}
