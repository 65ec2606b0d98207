//! Whether a node has caught up since its start: the part of `/ready` that a rolling restart waits for.
//!
//! A broker has caught up when it is in the in-sync sets of its partitions, a controller when the quorum's leader has
//! seen it at the end of the metadata log. The result is kept until the node stops, so a replica that falls behind
//! later does not take the node out of service.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use host::Host;
use model::{BrokerId, PartitionId, Time};
use protocol::NO_ERROR;
use protocol::messages::describe_quorum_request::{PartitionData as Wanted, TopicData};
use protocol::messages::describe_quorum_response::{PartitionData, ReplicaState};
use protocol::messages::{DescribeQuorumRequest, topic_name};
use roles::controller::{Image, Partition};

use super::endpoint::readiness;
use crate::replication::ReplicaManager;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);
/// How long a partition without a leader is waited for. When a whole cluster starts, its leader may be just behind this
/// node; it may also be gone for good.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(5);
/// Partitions that a message names; the others are counted.
const NAMED_MAX: usize = 5;
/// The first version of DescribeQuorum with timestamps (KIP-836).
const DESCRIBE_QUORUM_VERSION: i16 = 1;

pub(super) struct CatchUp {
    started: Time,
    /// When the node was first seen to serve clients.
    serving_since: OnceLock<Time>,
    is_done: AtomicBool,
}

impl CatchUp {
    pub(super) fn new(started: Time) -> CatchUp {
        CatchUp { started, serving_since: OnceLock::new(), is_done: AtomicBool::new(false) }
    }

    /// Checks until the node has caught up, whether or not a probe asks, and logs what it waits for.
    pub(super) async fn watch<H: Host>(&self, replicas: &ReplicaManager<H>) {
        let mut remind_at = replicas.host.now() + REMINDER_INTERVAL;
        loop {
            if readiness(replicas).is_ok() {
                match self.check(replicas).await {
                    Ok(()) => return tracing::info!("this node has caught up"),
                    Err(awaited) if remind_at <= replicas.host.now() => {
                        tracing::info!("not ready: {awaited}");
                        remind_at = replicas.host.now() + REMINDER_INTERVAL;
                    }
                    Err(_) => {}
                }
            }
            replicas.host.sleep(CHECK_INTERVAL).await;
        }
    }

    /// Only for a node serving clients: before that, its metadata may still show the previous process's in-sync sets.
    ///
    /// # Errors
    /// What the node waits for.
    pub(super) async fn check<H: Host>(&self, replicas: &ReplicaManager<H>) -> Result<(), String> {
        if self.is_done.load(Ordering::Relaxed) {
            return Ok(());
        }
        let (id, now) = (replicas.config.node_id, replicas.host.now());
        let serving_for = now.since(*self.serving_since.get_or_init(|| now));
        if replicas.config.is_broker {
            replicas_are_in_sync(&replicas.cluster.image(), id, serving_for)?;
        }
        if replicas.config.is_controller() || replicas.config.may_join_quorum {
            let quorum = describe_quorum(replicas).await?;
            metadata_is_in_sync(&quorum, id, now.since(self.started))?;
        }
        self.is_done.store(true, Ordering::Relaxed);
        Ok(())
    }
}

fn replicas_are_in_sync(image: &Image, id: BrokerId, serving_for: Duration) -> Result<(), String> {
    // No write depends on a replica that a reassignment is still adding.
    let is_behind = |partition: &Partition| !partition.in_sync.contains(&id) && !partition.adding.contains(&id);
    let has_leader = |partition: &Partition| partition.leader.is_some();
    let is_lost = |partition: &Partition| image.is_in_lost_directory(partition, id);
    if let Some(lost) = partitions(image, id, |one| has_leader(one) && is_behind(one) && is_lost(one)) {
        return Err(format!(
            "this broker cannot catch up on {lost}: the log directory is offline. Repair it or remove it from \
             log.dirs, and restart"
        ));
    }
    if let Some(behind) = partitions(image, id, |one| has_leader(one) && is_behind(one)) {
        return Err(format!("this broker is catching up: it is not yet in the in-sync set of {behind}"));
    }
    match without_leader(image, id) {
        Some(offline) if serving_for < LEADER_WAIT_MAX => {
            Err(format!("this broker is waiting for a leader of {offline}"))
        }
        Some(_) | None => Ok(()),
    }
}

/// The partitions of this broker that have no leader, for a message; none if there are none.
pub(super) fn without_leader(image: &Image, id: BrokerId) -> Option<String> {
    partitions(image, id, |partition| partition.leader.is_none())
}

/// Counts and names the matching partitions of this broker; none if there are none.
fn partitions(image: &Image, id: BrokerId, matches: impl Fn(&Partition) -> bool) -> Option<String> {
    let mut found = image.partitions().filter(|(_, one)| one.replicas.contains(&id) && matches(one));
    let name = |(one, _): (PartitionId, _)| format!("{}/{}", image.topics[&one.topic].name, one.index);
    let names: Vec<String> = found.by_ref().take(NAMED_MAX).map(name).collect();
    match (names.len(), found.count()) {
        (0, _) => None,
        (_, 0) => Some(names.join(", ")),
        (_, more) => Some(format!("{} and {more} more", names.join(", "))),
    }
}

/// Only the leader knows whether it counts this log: a voter with another disk has the same id but does not count.
async fn describe_quorum<H: Host>(replicas: &ReplicaManager<H>) -> Result<PartitionData, String> {
    let partition = Wanted::default().with_partition_index(PartitionId::METADATA.index);
    let topic = TopicData::default().with_topic_name(topic_name("__cluster_metadata")).with_partitions(vec![partition]);
    let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
    let response = match replicas.cluster.metadata.describe(&request).await {
        Some(response) => Some(response),
        None => replicas.cluster.controller.forward(DESCRIBE_QUORUM_VERSION, &request).await.ok(),
    };
    let topics = response.into_iter().flat_map(|response| response.topics);
    let described = topics.flat_map(|topic| topic.partitions).find(|partition| partition.error_code == NO_ERROR);
    described.ok_or_else(|| "the active controller has not confirmed yet that this node has all metadata".into())
}

/// A voter that has reached the leader's log end has a record of its epoch, so it votes even if its disk began empty.
fn metadata_is_in_sync(quorum: &PartitionData, id: BrokerId, uptime: Duration) -> Result<(), String> {
    // The leader's own entry has the time of its response, so the two clocks need not agree.
    let leader = quorum.current_voters.iter().chain(&quorum.observers).filter(|one| one.replica_id == quorum.leader_id);
    let now = leader.map(|leader| leader.last_fetch_timestamp).max().unwrap_or(i64::MAX);
    // The leader also remembers what the previous process fetched.
    let started = now.saturating_sub(i64::try_from(uptime.as_millis()).unwrap_or(i64::MAX)).max(0);
    let is_own = |replica: &ReplicaState| replica.replica_id.0 == id.0;
    let has_caught_up =
        |replicas: &[ReplicaState]| replicas.iter().any(|one| is_own(one) && started <= one.last_caught_up_timestamp);
    let is_voter = quorum.current_voters.iter().any(is_own);
    match (has_caught_up(&quorum.current_voters), has_caught_up(&quorum.observers)) {
        (true, _) => Ok(()),
        (false, true) if is_voter => {
            Err(format!("this node does not vote yet: the quorum has another disk registered for voter {id}"))
        }
        (false, true) => Ok(()),
        (false, false) => Err("this controller is catching up with the metadata log".into()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use model::{LeaderEpoch, PartitionEpoch, TopicId};
    use protocol::messages::BrokerId as WireId;
    use roles::controller::Topic;

    use super::*;

    const OWN: BrokerId = BrokerId(1);

    /// A partition on brokers 1 and 2.
    fn partition(leader: Option<i32>, in_sync: &[i32]) -> Partition {
        Partition {
            replicas: vec![OWN, BrokerId(2)],
            in_sync: in_sync.iter().copied().map(BrokerId).collect(),
            adding: Vec::new(),
            removing: Vec::new(),
            leader: leader.map(BrokerId),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            last_leader: None,
            directories: BTreeMap::new(),
        }
    }

    fn check(partitions: Vec<Partition>, serving_for: Duration) -> Result<(), String> {
        let mut image = Image::default();
        image.topics.insert(TopicId(7), Arc::new(Topic { name: "t".into(), partitions, ..Topic::default() }));
        replicas_are_in_sync(&image, OWN, serving_for)
    }

    #[test]
    fn a_broker_waits_for_its_own_replicas_however_long_they_take() {
        let partitions = vec![partition(Some(1), &[1]), partition(Some(2), &[2]), partition(Some(2), &[1, 2])];
        assert!(check(partitions, Duration::MAX).unwrap_err().ends_with("in-sync set of t/1"));
        assert!(check(vec![partition(Some(2), &[2]); 7], Duration::ZERO).unwrap_err().ends_with("t/4 and 2 more"));
        assert_eq!(check(vec![partition(Some(1), &[1])], Duration::ZERO), Ok(()));
    }

    #[test]
    fn a_replica_that_a_reassignment_adds_is_not_waited_for() {
        assert_eq!(check(vec![Partition { adding: vec![OWN], ..partition(Some(2), &[2]) }], Duration::ZERO), Ok(()));
    }

    #[test]
    fn a_partition_without_a_leader_is_waited_for_briefly() {
        assert!(check(vec![partition(None, &[2])], Duration::ZERO).unwrap_err().ends_with("leader of t/0"));
        assert_eq!(check(vec![partition(None, &[2])], LEADER_WAIT_MAX), Ok(()));
    }

    #[test]
    fn a_controller_must_have_caught_up_since_its_start_and_with_its_current_disk() {
        let replica = |&(id, at): &(i32, i64)| {
            let state = ReplicaState::default().with_replica_id(WireId(id));
            state.with_last_fetch_timestamp(at).with_last_caught_up_timestamp(at)
        };
        let check = |voters: &[(i32, i64)], observers: &[(i32, i64)]| {
            let quorum = PartitionData::default()
                .with_leader_id(WireId(2))
                .with_current_voters(voters.iter().chain(&[(2, 10_000)]).map(replica).collect())
                .with_observers(observers.iter().map(replica).collect());
            metadata_is_in_sync(&quorum, OWN, Duration::from_secs(1))
        };
        assert_eq!(check(&[(1, 9_500)], &[]), Ok(()));
        assert_eq!(check(&[], &[(1, 9_500)]), Ok(()));
        assert!(check(&[(1, 8_500)], &[]).unwrap_err().contains("catching up"));
        assert!(check(&[(1, -1)], &[]).unwrap_err().contains("catching up"));
        assert!(check(&[(1, 8_500)], &[(1, 9_500)]).unwrap_err().contains("another disk"));
    }
}
