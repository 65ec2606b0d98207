//! Collects the state of a running cluster. Trouble is expected: no failure ends the survey, and no wait is long.

use std::time::Duration;

use client::{Admin, ClientConfig, ClientError, Move, NodeInfo, Resource, Sizes};
use futures_util::future::join_all;
use host::real::RealHost;
use host::{Host, timeout};
use model::sorted::SortedMap;
use model::{BrokerId, Endpoint};
use protocol::ErrorCode;
use server::TRANSACTIONS_TOPIC;

use super::{Facts, Progress, Topic};

/// How long one request, and one operation with its retries, may take: longer than an election of the quorum.
const WAIT_MAX: Duration = Duration::from_secs(6);
/// How long the search for hanging transactions may take; it asks for each transactional id.
const TRANSACTIONS_WAIT_MAX: Duration = Duration::from_secs(30);
/// How long reassignments are watched for progress.
const MOVE_INTERVAL: Duration = Duration::from_secs(3);

const IN_SYNC_MIN: &str = "min.insync.replicas";
const THROTTLED: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

pub(in crate::command::doctor) async fn gather(host: RealHost, config: ClientConfig) -> Facts {
    let config = ClientConfig { request_timeout: WAIT_MAX, operation_timeout: WAIT_MAX, ..config };
    let mut facts = Facts { bootstrap: config.bootstrap.clone(), ..Facts::default() };
    let admin = Admin::new(host.clone(), config.clone());
    describe_nodes(&admin, config.bootstrap.clone(), &mut facts).await;
    let responded = |at| facts.responses.get(at)?.as_ref().ok();
    let Some(first) =
        config.bootstrap.iter().filter_map(responded).min_by_key(|node| node.controller.is_none()).cloned()
    else {
        return facts;
    };
    describe_nodes(&admin, addresses(&first), &mut facts).await;

    // The active controller has the newest metadata, but a bootstrap server lists addresses for the user's listener.
    let rank = |at: &Endpoint, node: &NodeInfo| {
        let is_active = node.controller.is_some() && node.controller == node.id;
        // A controller whose disk hangs does not learn that it was replaced.
        let disagreeing = facts.responses.values().flatten().filter(|other| other.controller != node.controller);
        (
            node.controller.is_none(),
            node.brokers.is_empty(),
            disagreeing.count(),
            !config.bootstrap.contains(at),
            !is_active,
        )
    };
    let nodes = facts.responses.iter().filter_map(|(at, node)| Some((at, node.as_ref().ok()?)));
    let best = nodes.filter(|(_, node)| node.cluster == first.cluster).min_by_key(|(at, node)| rank(at, node));
    let Some((at, view)) = best.map(|(at, node)| (at.clone(), node.clone())) else { return facts };
    describe_nodes(&admin, addresses(&view), &mut facts).await;
    // Also a node that cannot register: what it has set aside may be the reason.
    let mut responding: SortedMap<BrokerId, Endpoint> = SortedMap::new();
    for (at, node) in facts.responses.iter().filter_map(|(at, node)| Some((at, node.as_ref().ok()?))) {
        let id = node.id.filter(|_| node.cluster == view.cluster && !node.directories.is_empty());
        responding.extend(id.map(|id| (id, at.clone())));
    }
    let live = view.brokers.iter().filter(|(_, broker)| !broker.is_fenced);
    responding.extend(live.map(|(id, broker)| (*id, broker.endpoint.clone())));
    let tags = [
        client::REMOTE_PROBLEMS_TAG,
        client::UNEXPLAINED_OBJECTS_TAG,
        client::NEAR_LIMITS_TAG,
        client::DAMAGED_LOGS_TAG,
        client::NOTICES_TAG,
    ];
    let reports = join_all(responding.values().map(|at| admin.reported_lines(at, tags))).await;
    for (id, report) in responding.keys().zip(reports) {
        let lists = [
            &mut facts.remote_problems,
            &mut facts.unexplained_objects,
            &mut facts.near_limits,
            &mut facts.damaged_logs,
            &mut facts.notices,
        ];
        // Other checks report a broker that does not respond.
        for (list, lines) in lists.into_iter().zip(report.unwrap_or_default()) {
            list.extend(lines.iter().map(|line| format!("broker {id}: {line}")));
        }
    }
    facts.view = Some(view);

    let admin = Admin::new(host.clone(), ClientConfig { bootstrap: vec![at], ..config });
    let quorum = admin.describe_quorum().await;
    facts.is_denied = matches!(quorum, Err(ClientError::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }));
    facts.quorum = quorum.ok();
    if facts.quorum.is_none() {
        facts
            .unchecked
            .push("topics and transactions: there is no active controller, so the nodes' metadata is stale".into());
    } else if let Err(error) = describe_topics(&host, &admin, &mut facts).await {
        facts.topics.clear();
        facts.unchecked.push(format!("topics and transactions: {error}"));
    } else if let Err(why) = find_hanging(&host, &admin, &mut facts).await {
        facts.unchecked.push(format!("hanging transactions: {why}"));
    }
    facts
}

fn addresses(view: &NodeInfo) -> Vec<Endpoint> {
    view.brokers.values().map(|broker| &broker.endpoint).chain(view.voters.values()).cloned().collect()
}

/// Asks the addresses that were not asked yet, all at once.
async fn describe_nodes(admin: &Admin<RealHost>, mut addresses: Vec<Endpoint>, facts: &mut Facts) {
    addresses.retain(|at| !facts.responses.contains_key(at));
    addresses.sort_unstable();
    addresses.dedup();
    let responses = join_all(addresses.iter().map(|at| admin.describe_node(at))).await;
    let responses = responses.into_iter().map(|response| response.map_err(|error| error.to_string()));
    facts.responses.extend(addresses.into_iter().zip(responses));
}

async fn describe_topics(host: &RealHost, admin: &Admin<RealHost>, facts: &mut Facts) -> Result<(), ClientError> {
    let moves = admin.reassignments().await?;
    if !moves.is_empty() {
        let before = admin.sizes(&moves).await?;
        host.sleep(MOVE_INTERVAL).await;
        let after = admin.sizes(&moves).await?;
        let progress = |moving: Move| {
            let before = bytes_left(&moving, &before).unwrap_or(u64::MAX);
            let has_copied = bytes_left(&moving, &after).is_some_and(|after| after < before);
            Progress { advances: has_copied || !moves.contains(&moving), moving }
        };
        facts.moves = admin.reassignments().await?.into_iter().map(progress).collect();
    }
    let topics = admin.topics().await?;
    let names: Vec<&str> = topics.keys().map(|name| &**name).collect();
    let settings = admin.topic_settings(&names, &[IN_SYNC_MIN, THROTTLED[0], THROTTLED[1]]).await?;
    for (name, topic) in topics {
        // It was deleted meanwhile.
        let Some(settings) = settings.get(&*name) else { continue };
        let in_sync_min = settings.get(IN_SYNC_MIN).and_then(|value| value.parse().ok()).unwrap_or(1);
        let is_throttled = THROTTLED.iter().any(|key| settings.get(*key).is_some_and(|value| !value.is_empty()));
        facts.topics.insert(name.to_string(), Topic { partitions: topic.partitions, in_sync_min, is_throttled });
    }
    let names = admin.settings(&Resource::Cluster).await?.into_iter().map(|setting| setting.name);
    facts.throttled_rates = names.filter(|name| name.ends_with(".replication.throttled.rate")).collect();
    Ok(())
}

fn bytes_left(moving: &Move, sizes: &Sizes) -> Option<u64> {
    let size = |broker: &BrokerId| sizes.get(&(moving.partition.clone(), *broker)).copied();
    let whole = moving.replicas.iter().filter(|broker| !moving.adding.contains(broker)).filter_map(size).max()?;
    moving.adding.iter().map(|broker| Some(whole.saturating_sub(size(broker)?))).sum()
}

async fn find_hanging(host: &RealHost, admin: &Admin<RealHost>, facts: &mut Facts) -> Result<(), String> {
    let mut coordinators = facts.topics.get(TRANSACTIONS_TOPIC).into_iter().flat_map(|topic| &topic.partitions);
    if coordinators.any(|partition| partition.leader.is_none()) {
        // Its transactions would seem to hang, and to abort them may undo half of a commit.
        return Err("a transaction coordinator is offline".into());
    }
    let found = timeout(host, TRANSACTIONS_WAIT_MAX, admin.hanging_transactions()).await;
    let found = found.map_err(|_| "timed out".to_owned())?.map_err(|error| error.to_string())?;
    facts.hanging = found.into_iter().map(|one| (one.partition, one.first, one.producer)).collect();
    Ok(())
}
