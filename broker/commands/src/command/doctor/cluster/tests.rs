//! Each check, on a healthy cluster of three with one thing wrong.

use client::{BrokerInfo, LogDirectoryInfo, QuorumReplica};
use host::Space;
use model::{ClusterId, LeaderEpoch, MetadataVersion, MetadataVersions, Timestamp};

use super::*;

fn at(id: i32) -> Endpoint {
    Endpoint::new(format!("b{id}"), 9092)
}

fn ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn replica(id: i32, age_ms: i64) -> QuorumReplica {
    let time = Some(Timestamp(100_000 - age_ms));
    QuorumReplica {
        id: BrokerId(id),
        directory: None,
        log_end: Some(Offset(9)),
        last_fetch: time,
        last_caught_up: time,
    }
}

fn healthy() -> Facts {
    let broker = |id| (BrokerId(id), BrokerInfo { endpoint: at(id), rack: None, is_fenced: false });
    let space = Some(Space { total: 100 << 30, free: 50 << 30 });
    let node = |id| NodeInfo {
        id: Some(BrokerId(id)),
        cluster: ClusterId("c".into()),
        is_controller: true,
        controller: Some(BrokerId(1)),
        brokers: [1, 2, 3].map(broker).into(),
        voters: [1, 2, 3].map(|id| (BrokerId(id), at(id))).into(),
        versions: MetadataVersions::up_to(MetadataVersion(2)),
        finalized: Some(MetadataVersion(2)),
        directories: vec![LogDirectoryInfo { path: "data".into(), is_online: true, space }],
    };
    let (leader, epoch, all) = (BrokerId(1), LeaderEpoch(1), ids(&[1, 2, 3]));
    let partition = PartitionInfo { leader: Some(leader), leader_epoch: epoch, replicas: all.clone(), in_sync: all };
    let voters = vec![replica(1, 0), replica(2, 400), replica(3, 400)];
    Facts {
        bootstrap: vec![at(1)],
        responses: [1, 2, 3].map(|id| (at(id), Ok(node(id)))).into(),
        view: Some(node(1)),
        quorum: Some(QuorumInfo { leader, epoch, high_watermark: Offset(9), voters, observers: Vec::new() }),
        topics: [("t".into(), Topic { partitions: vec![partition], in_sync_min: 2, is_throttled: false })].into(),
        ..Facts::default()
    }
}

impl Facts {
    fn node(&mut self, id: i32) -> &mut NodeInfo {
        self.responses.get_mut(&at(id)).unwrap().as_mut().unwrap()
    }

    fn quorum(&mut self) -> &mut QuorumInfo {
        self.quorum.as_mut().unwrap()
    }

    fn topic(&mut self) -> &mut Topic {
        self.topics.get_mut("t").unwrap()
    }

    fn place(&mut self, replicas: &[i32], in_sync: &[i32], in_sync_min: usize) {
        let topic = self.topic();
        (topic.partitions[0].replicas, topic.partitions[0].in_sync) = (ids(replicas), ids(in_sync));
        topic.in_sync_min = in_sync_min;
    }

    fn stop(&mut self, id: i32) {
        self.responses.insert(at(id), Err("refused".into()));
    }
}

/// Each finding as its check, followed by its commands.
fn found(change: impl FnOnce(&mut Facts)) -> Vec<String> {
    let mut facts = healthy();
    change(&mut facts);
    let lines = check(&facts).findings.into_iter().flat_map(|one| [vec![one.check.to_owned()], one.commands].concat());
    lines.map(|line| line.replace(" --bootstrap b1:9092", "")).collect()
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    assert!(found(|_| {}).is_empty());
    assert!(found(|facts| facts.quorum().observers.extend([replica(4, 60_000), replica(3, 1_000)])).is_empty());
}

#[test]
fn faults_of_the_quorum_are_distinguished() {
    assert_eq!(found(|facts| facts.quorum = None)[0], "no-controller");
    assert_eq!(found(|facts| facts.quorum().voters[2] = replica(3, 6_000)), ["silent-voter", "broker quorum remove 3"]);
    let behind = QuorumReplica { log_end: Some(Offset(2)), last_caught_up: None, ..replica(3, 100) };
    assert_eq!(found(|facts| facts.quorum().voters[2] = behind), ["lagging-voter"]);
    assert_eq!(found(|facts| facts.quorum().observers.push(replica(3, 10)))[0], "voter-with-other-disk");
    assert_eq!(
        found(|facts| facts.quorum().observers.push(replica(9, 10))),
        ["controller-not-voter", "broker quorum add 9 --at HOST:PORT"]
    );
}

#[test]
fn three_nodes_with_one_voter_are_fragile() {
    let found = found(|facts| {
        facts.quorum().observers = facts.quorum().voters.split_off(1);
        facts.node(2).is_controller = false;
    });
    let add = ["broker quorum add 3", "broker quorum add 2"];
    assert_eq!(found, ["fragile-quorum", add[0], add[1], "controller-not-voter", add[0]]);
}

#[test]
fn addresses_must_lead_to_their_nodes() {
    assert_eq!(found(|facts| facts.stop(2)), ["unreachable-broker"]);
    assert_eq!(found(|facts| facts.node(2).id = Some(BrokerId(3))), ["unreachable-broker"]);
    assert_eq!(found(|facts| facts.node(2).cluster = ClusterId("other".into())), ["unreachable-broker"]);
    assert_eq!(found(|facts| facts.node(2).controller = None), ["isolated-node"]);
    let stale = |facts: &mut Facts| {
        facts.bootstrap.push(at(7));
        facts.stop(7);
    };
    assert_eq!(found(stale), ["bad-bootstrap-address"]);
    let fenced = |facts: &mut Facts| {
        facts.view.as_mut().unwrap().brokers.get_mut(&BrokerId(3)).unwrap().is_fenced = true;
        facts.stop(3);
    };
    assert_eq!(found(fenced), ["fenced-broker", "broker unregister 3"]);
}

#[test]
fn offline_and_filling_disks_are_found() {
    assert_eq!(found(|facts| facts.node(2).directories[0].is_online = false), ["offline-log-directory"]);
    let with = |total, free| found(|facts| facts.node(2).directories[0].space = Some(Space { total, free }));
    assert_eq!(with(100 << 30, 9 << 30), ["low-space"]);
    assert!(with(10_000 << 30, 500 << 30).is_empty());
}

#[test]
fn the_metadata_version_is_raised_only_if_every_node_is_known_to_support_it() {
    let old = |facts: &mut Facts| (1..=3).for_each(|id| facts.node(id).finalized = Some(MetadataVersion(1)));
    assert_eq!(found(old), ["old-metadata-version", "broker features upgrade"]);
    let with_old = |change: fn(&mut Facts)| {
        found(|facts| {
            old(facts);
            change(facts);
        })
    };
    assert!(with_old(|facts| facts.node(3).versions = MetadataVersions::default()).is_empty());
    assert_eq!(with_old(|facts| facts.stop(3)), ["unreachable-broker"]);
}

#[test]
fn a_partition_is_reported_once_by_its_worst_state() {
    assert_eq!(found(|facts| facts.place(&[1, 2, 3], &[1, 2], 1)), ["under-replicated"]);
    assert_eq!(found(|facts| facts.place(&[1, 2, 3], &[1, 2], 2)), ["at-min-isr"]);
    assert_eq!(found(|facts| facts.place(&[1, 2, 3], &[1], 2)), ["under-min-isr"]);
    assert_eq!(found(|facts| facts.place(&[1, 2, 3], &[1, 2, 3], 3)), ["no-spare-replica"]);
    assert_eq!(found(|facts| facts.place(&[1], &[1], 2)), ["few-replicas", "broker reassign start t --replicas 3"]);
    let offline = |facts: &mut Facts| {
        facts.place(&[1, 2, 3], &[1], 2);
        facts.topic().partitions[0].leader = None;
    };
    assert_eq!(found(offline), ["offline-partitions", "broker elect t --partition 0 --unclean"]);
}

#[test]
fn a_throttled_reassignment_is_healthy_while_it_advances() {
    let moving = |adding: [i32; 2], advances| {
        found(|facts| {
            let replicas = [1, adding[0], adding[1]];
            facts.place(&replicas, &[1], 1);
            facts.topic().is_throttled = true;
            let partition = TopicPartition::new("t", 0);
            let moving = Move { partition, replicas: ids(&replicas), adding: ids(&adding), removing: Vec::new() };
            facts.moves.push(Progress { moving, advances });
        })
    };
    assert!(moving([2, 3], true).is_empty());
    assert_eq!(moving([2, 3], false), ["stuck-reassignment", "broker reassign cancel t"]);
    assert_eq!(moving([2, 4], true)[0], "stuck-reassignment");
}

#[test]
fn leftovers_are_found() {
    assert_eq!(found(|facts| facts.topic().is_throttled = true), ["leftover-throttle", "broker reassign unthrottle t"]);
    assert_eq!(found(|facts| facts.throttled_rates.push("r".into()))[1], "broker topic alter --cluster-wide --unset r");
    let hanging = (TopicPartition::new("t", 0), Offset(4), ProducerId(7));
    assert_eq!(
        found(|facts| facts.hanging.push(hanging)),
        ["hanging-transaction", "broker transaction hanging --abort"]
    );
}
