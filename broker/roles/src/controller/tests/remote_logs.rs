//! Commits of remote logs.

use model::{PartitionId, Planted};

use super::cluster::Cluster;
use crate::controller::*;

fn commit(cluster: &mut Cluster, id: PartitionId, state: Option<(i32, u64)>) -> Result<(), Refusal> {
    let state = state.map(|(epoch, version)| format!("{epoch} {version} true 0 {version} 0 0 0 0@0"));
    match cluster.ask(commit_remote_log(id.remote_name(), state))?.reply {
        Reply::ConfigsAltered(mut results) => results.remove(0),
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_the_current_leader_commits_and_only_on_the_current_state() {
    let mut cluster = Cluster::of(3);
    let orders = cluster.orders(&[1, 2, 3]);
    assert_eq!(commit(&mut cluster, orders, Some((0, 1))), Ok(()));
    assert_eq!(commit(&mut cluster, orders, Some((0, 1))), Err(Refusal::InvalidUpdateVersion));
    cluster.fence(1);
    assert_eq!(commit(&mut cluster, orders, Some((0, 2))), Err(Refusal::FencedLeaderEpoch));
    assert_eq!(commit(&mut cluster, orders, Some((1, 2))), Ok(()));
    let image = cluster.controller.image();
    assert_eq!(image.remote_logs()[&orders].end.0, 2);
    assert_eq!(Image::from_records(&image.records(Planted::NONE), image.end), *image);
}

#[test]
fn a_state_outlives_its_topic_and_is_forgotten_only_then() {
    let mut cluster = Cluster::of(3);
    let orders = cluster.orders(&[1, 2, 3]);
    commit(&mut cluster, orders, Some((0, 1))).unwrap();
    assert!(commit(&mut cluster, orders, None).is_err());
    cluster.ask(Command::DeleteTopics(vec![TopicReference::Id(orders.topic)])).unwrap();
    assert_eq!(commit(&mut cluster, orders, Some((0, 2))), Err(Refusal::UnknownTopicId));
    assert_eq!(cluster.controller.image().remote_logs().len(), 1);
    assert_eq!(commit(&mut cluster, orders, None), Ok(()));
    assert!(cluster.controller.image().remote_logs().is_empty());
}

#[test]
fn the_first_id_of_the_store_stays() {
    let mut cluster = Cluster::of(1);
    for id in ["one", "another"] {
        cluster.ask(commit_remote_log(STORE_ID.into(), Some(id.into()))).unwrap();
    }
    let image = cluster.controller.image();
    assert_eq!(Image::from_records(&image.records(Planted::NONE), image.end).store_id(), Some("one"));
}
