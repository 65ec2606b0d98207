//! Rules between keys: values that follow from others, and combinations that conflict.

use std::net::IpAddr;

use model::Endpoint;

use crate::entries::Entries;
use crate::keys::{Draft, Key};
use crate::listeners::{Listener, ListenerProblem};
use crate::problem::{Problem, Severity};
use crate::{Config, Sources, Voter};

const VOTERS: &str = "controller.quorum.voters";
const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";

/// One number that must stay below another.
struct Limit {
    smaller: &'static str,
    larger: &'static str,
    may_be_equal: bool,
    severity: Severity,
    /// What happens otherwise.
    consequence: &'static str,
}

const LIMITS: &[Limit] = &[
    Limit {
        smaller: "broker.heartbeat.interval.ms",
        larger: "broker.session.timeout.ms",
        may_be_equal: false,
        severity: Severity::Unsafe,
        consequence: "a broker would be fenced between two heartbeats",
    },
    Limit {
        smaller: "replica.fetch.wait.max.ms",
        larger: "replica.lag.time.max.ms",
        may_be_equal: false,
        severity: Severity::Unsafe,
        consequence: "a follower would leave the in-sync set while its fetch request waits at the leader",
    },
    Limit {
        smaller: "group.min.session.timeout.ms",
        larger: "group.max.session.timeout.ms",
        may_be_equal: true,
        severity: Severity::Error,
        consequence: "no consumer could join a classic group",
    },
    Limit {
        smaller: "group.consumer.heartbeat.interval.ms",
        larger: "group.consumer.session.timeout.ms",
        may_be_equal: false,
        severity: Severity::Warning,
        consequence: "members of consumer groups are removed between two heartbeats",
    },
    Limit {
        smaller: "group.streams.heartbeat.interval.ms",
        larger: "group.streams.session.timeout.ms",
        may_be_equal: false,
        severity: Severity::Warning,
        consequence: "members of streams groups are removed between two heartbeats",
    },
    Limit {
        smaller: "message.max.bytes",
        larger: "socket.request.max.bytes",
        may_be_equal: false,
        severity: Severity::Warning,
        consequence: "a batch of that size does not fit into a request",
    },
    Limit {
        smaller: "message.max.bytes",
        larger: "log.segment.bytes",
        may_be_equal: true,
        severity: Severity::Warning,
        consequence: "a batch that is larger than both a segment and 1 MiB is refused",
    },
];

/// A problem with the value of `key`, placed where that was set.
pub(crate) fn about(
    entries: &Entries,
    key: &str,
    severity: Severity,
    message: String,
    help: impl Into<String>,
) -> Problem {
    match entries.get(key) {
        Some(entry) => entry.problem(severity, message, help),
        None => Problem { severity, ..Problem::error(message, help) },
    }
}

/// The rules between numbers. They are checked only where one of the two keys was set.
pub(crate) fn limits(config: &Config, entries: &Entries) -> Vec<Problem> {
    let number = |name| Key::named(name)?.value(config)?.parse::<i64>().ok();
    let broken = |&Limit { smaller, larger, may_be_equal, severity, consequence }: &Limit| {
        let entry = entries.get(smaller).or_else(|| entries.get(larger))?;
        let (low, high) = (number(smaller)?, number(larger)?);
        // A maximum that was left at its default only warns: released scenarios and files may exceed it.
        let severity =
            if severity == Severity::Error && !entries.contains_key(larger) { Severity::Warning } else { severity };
        (high < low || high == low && !may_be_equal).then(|| {
            let message = format!("{smaller} is {low}, too large for {larger} ({high}): {consequence}");
            entry.problem(severity, message, format!("lower {smaller}, or raise {larger}"))
        })
    };
    LIMITS.iter().filter_map(broken).collect()
}

/// Derives the node's listeners, roles and voters, and checks them against each other.
pub(crate) fn identity(draft: &mut Draft, entries: &Entries, sources: &Sources) -> Vec<Problem> {
    let is_broker = draft.roles.is_none_or(|roles| roles.broker);
    if let Err(ListenerProblem { key, message, remedy }) = draft.listeners.settle(&mut draft.config, is_broker) {
        return vec![about(entries, key, Severity::Error, message, remedy)];
    }
    draft.config.is_broker = is_broker;
    let mut problems = Vec::from_iter(voters(draft, entries, sources));
    if !problems.iter().any(Problem::stops_a_node) {
        problems.extend(roles(draft, entries));
    }
    problems.extend(unresolved(&draft.config, entries, sources));
    problems.extend(advertised(draft, entries, sources));
    problems
}

/// Sets the voters where `controller.quorum.voters` does not. They stay empty on a broker that must ask for them.
fn voters(draft: &mut Draft, entries: &Entries, sources: &Sources) -> Option<Problem> {
    let config = &mut draft.config;
    let this_node = |endpoint: &Endpoint| vec![Voter { id: config.node_id, endpoint: endpoint.clone() }];
    config.voters = match (&config.quorum_bootstrap_servers[..], draft.roles.map(|roles| roles.controller)) {
        ([], _) if draft.has_voters => return None,
        (_, _) if draft.has_voters => {
            let message = format!("{BOOTSTRAP_SERVERS} has no effect, because {VOTERS} is set");
            return Some(about(entries, BOOTSTRAP_SERVERS, Severity::Warning, message, "it can be removed"));
        }
        ([], _) => this_node(&config.listener),
        ([only], None | Some(true)) if is_own(config, only, sources) => this_node(only),
        (_, None | Some(false)) => Vec::new(),
        (_, Some(true)) => {
            let message = format!(
                "a controller needs the node ids of the initial voters, and {BOOTSTRAP_SERVERS} has only addresses"
            );
            let help = format!(
                "set {VOTERS} to the same list of id@host:port on every controller; it takes the place of \
                 `kafka-storage.sh format --initial-controllers`"
            );
            return Some(about(entries, BOOTSTRAP_SERVERS, Severity::Error, message, help));
        }
    };
    None
}

/// True if `address` certainly is one of this node's listeners.
fn is_own(config: &Config, address: &Endpoint, sources: &Sources) -> bool {
    let endpoints: Vec<Endpoint> =
        config.listeners().flat_map(|one| [one.advertised().clone(), one.endpoint]).collect();
    let own_hosts = endpoints.iter().map(|endpoint| endpoint.host.as_str());
    let mut own_hosts = own_hosts.chain(["localhost"]).chain(sources.host_name.as_deref());
    let is_own_host = own_hosts.any(|host| host.eq_ignore_ascii_case(&address.host))
        || address.host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    is_own_host && endpoints.iter().any(|endpoint| endpoint.port == address.port)
}

fn roles(draft: &mut Draft, entries: &Entries) -> Vec<Problem> {
    let config = &mut draft.config;
    let node = config.node_id;
    let is_voter = config.is_controller();
    config.may_join_quorum = draft.roles.is_some_and(|roles| roles.controller) && !is_voter;

    let mut problems = Vec::new();
    let mut refuse = |key, message, help: &str| problems.push(about(entries, key, Severity::Error, message, help));
    if is_voter && draft.roles.is_some_and(|roles| !roles.controller) {
        if draft.has_voters {
            refuse(
                "process.roles",
                format!("node {node} is in {VOTERS}, so it must be a controller"),
                &format!("add \"controller\" here, or remove node {node} from {VOTERS} on every node"),
            );
        } else {
            refuse(
                "process.roles",
                format!("node {node} is not a controller, and no other voter is configured"),
                &format!("name the controllers in {VOTERS} or {BOOTSTRAP_SERVERS}"),
            );
        }
    }
    if config.cluster_id.is_none() && config.voters.iter().any(|voter| voter.id != node) {
        refuse(
            VOTERS,
            "a cluster of several nodes needs a cluster.id".into(),
            "set the same one on every node: with cluster.id = \"orders\" in a TOML file, --override \
             cluster.id=orders, or the variable KAFKA_CLUSTER_ID",
        );
    }
    if let Some(own) = config.voters.iter().find(|voter| voter.id == node)
        && !config.listeners().any(|one| [one.endpoint.port, one.advertised().port].contains(&own.endpoint.port))
    {
        refuse(
            VOTERS,
            format!("{VOTERS} has node {node} at {}, but it listens on {}", own.endpoint, config.listener),
            "use the port of one of the listeners",
        );
    }
    problems
}

fn unresolved(config: &Config, entries: &Entries, sources: &Sources) -> Vec<Problem> {
    let problem = |Listener { endpoint, .. }| {
        let error = sources.resolve?(&endpoint).err()?;
        let message = format!("cannot resolve the host \"{}\": {error}", endpoint.host);
        let help = "use a name or address of this machine, or 0.0.0.0 for all its addresses";
        Some(about(entries, "listeners", Severity::Error, message, help))
    };
    config.listeners().filter_map(problem).collect()
}

/// Nobody can connect to 0.0.0.0. Where the host was left empty, the machine's name is advertised, as in Kafka.
fn advertised(draft: &mut Draft, entries: &Entries, sources: &Sources) -> Vec<Problem> {
    let config = &mut draft.config;
    // The address of a node that only votes is in everybody's list of voters.
    if !config.is_broker && !config.may_join_quorum {
        return Vec::new();
    }
    let is_unspecified = |one: &Listener| one.advertised().host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    let mut problems = Vec::new();
    for listener in config.listeners_of_clients().filter(is_unspecified).collect::<Vec<_>>() {
        let (name, Endpoint { host, port }) = (&listener.name, listener.advertised());
        let key = if listener.advertised.is_some() { "advertised.listeners" } else { "listeners" };
        let Some(host_name) = sources.host_name.as_deref().filter(|_| draft.listeners.omits_host(&listener)) else {
            let message = format!("clients would be told to connect to {host}, which is only an address to listen on");
            let help =
                format!("set advertised.listeners to the address that clients use, such as {name}://my-host:{port}");
            problems.push(about(entries, key, Severity::Error, message, help));
            continue;
        };
        let endpoint = Endpoint::new(host_name, *port);
        let message = format!("the listener {name} has no host, so {endpoint} is advertised to clients");
        problems.push(about(
            entries,
            key,
            Severity::Warning,
            message,
            "set advertised.listeners if they cannot reach it",
        ));
        match config.more_listeners.iter_mut().find(|other| other.name == *name) {
            Some(other) => other.advertised = Some(endpoint),
            None => config.advertised = Some(endpoint),
        }
    }
    problems
}
