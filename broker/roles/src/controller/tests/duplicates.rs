//! Two processes with one node id: the second is refused while the first may be running, and a restart is not delayed.

use std::time::Duration;

use model::{BrokerEpoch, Bug, DirectoryId, Endpoint, Planted};

use super::cluster::{Cluster, id};
use crate::controller::*;

const DISK: DirectoryId = DirectoryId(101);

/// Broker 1 runs on `DISK`, which has its epoch.
fn running(planted: Planted) -> Cluster {
    let mut cluster = Cluster::planted(0, planted);
    cluster.directories.insert(1, vec![DISK]);
    cluster.start(1);
    let directory_epochs = vec![(DISK, cluster.epoch_of(1))];
    cluster.heartbeat(Heartbeat { directory_epochs, ..cluster.heartbeat_of(1) }).unwrap();
    cluster
}

fn restarted(cluster: &Cluster) -> Registrant {
    Registrant { directory_epochs: vec![(DISK, cluster.epoch_of(1))], ..cluster.registrant(1) }
}

fn cloned(cluster: &Cluster) -> Registrant {
    Registrant { endpoint: Endpoint::new("elsewhere", 9092), ..restarted(cluster) }
}

fn is_accepted(cluster: &Cluster, registrant: Registrant) -> bool {
    match cluster.controller.decide(cluster.now, 0, &Command::RegisterBroker(registrant)) {
        Ok(decision) => !decision.records.is_empty(),
        Err(Refusal::DuplicateBrokerRegistration { .. }) => false,
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn a_second_process_is_refused_unless_the_bug_is_planted() {
    for (planted, expected) in [(Planted::NONE, false), (Planted::NONE.with(Bug::DuplicateIdAccepted), true)] {
        let cluster = running(planted);
        let empty_disk = Registrant { directories: vec![DirectoryId(102)], ..cluster.registrant(1) };
        let older_copy = Registrant { directory_epochs: vec![(DISK, BrokerEpoch(-1))], ..cluster.registrant(1) };
        for second in [cloned(&cluster), empty_disk, older_copy] {
            assert_eq!(is_accepted(&cluster, second.clone()), expected, "{second:?}");
        }
    }
}

#[test]
fn a_restart_does_not_wait_for_the_session() {
    let cluster = running(Planted::NONE);
    assert!(is_accepted(&cluster, restarted(&cluster)));
    assert!(is_accepted(&cluster, cluster.registrant(1)), "a release without directory epochs");
    assert!(is_accepted(&cluster, Registrant { previous_epoch: Some(cluster.epoch_of(1)), ..cloned(&cluster) }));
    assert!(is_accepted(&cluster, Registrant { is_controller: true, ..cloned(&cluster) }));
}

#[test]
fn refused_attempts_do_not_extend_the_session() {
    let mut cluster = running(Planted::NONE);
    cluster.pass(Duration::from_secs(8));
    assert!(cluster.ask(Command::RegisterBroker(cloned(&cluster))).is_err());
    cluster.pass(Duration::from_secs(1));
    assert!(is_accepted(&cluster, cloned(&cluster)));
}

#[test]
fn a_fenced_broker_keeps_its_registration_until_its_process_is_gone() {
    let mut cluster = running(Planted::NONE);
    cluster.fence(1);
    cluster.ask(Command::EndSessions(vec![(id(1), BrokerEpoch(-1))])).unwrap();
    assert!(!is_accepted(&cluster, cloned(&cluster)));
    cluster.ask(Command::EndSessions(vec![(id(1), cluster.epoch_of(1))])).unwrap();
    assert!(is_accepted(&cluster, cloned(&cluster)));
}
