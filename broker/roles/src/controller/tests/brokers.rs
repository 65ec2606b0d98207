//! Registration, heartbeats, silence, and who leads then.

use std::time::Duration;

use model::{BrokerEpoch, Bug, Endpoint, LeaderEpoch, MetadataVersion, MetadataVersions, Offset, Planted, Time};

use super::cluster::{Cluster, id, ids};
use crate::controller::*;

#[test]
fn a_registration_has_the_offset_of_its_record_as_epoch_and_starts_fenced() {
    let mut cluster = Cluster::of(2);
    let end = cluster.end();
    assert_eq!(cluster.register(3, 77), BrokerEpoch(end.0));
    assert!(cluster.controller.image().brokers[&id(3)].fenced);
}

#[test]
fn registering_the_same_process_again_changes_nothing() {
    let mut cluster = Cluster::of(1);
    let epoch = cluster.register(2, 77);
    let end = cluster.end();
    assert_eq!(cluster.register(2, 77), epoch);
    assert_eq!(cluster.end(), end);
}

#[test]
fn a_brokers_address_is_looked_up_by_the_clients_listener_name() {
    let mut cluster = Cluster::of(2);
    let place = |name: &str, port| NamedEndpoint { name: name.into(), endpoint: Endpoint::new("node", port) };
    let registrant = Registrant {
        broker: id(3),
        incarnation: 7,
        endpoint: Endpoint::new("node", 1),
        rack: None,
        previous_epoch: None,
        versions: MetadataVersions::up_to(MetadataVersion::NEWEST),
        directories: Vec::new(),
        listeners: vec![place("INTERNAL", 1), place("HOST", 2)],
        directory_epochs: Vec::new(),
        is_controller: false,
    };
    cluster.ask(Command::RegisterBroker(registrant)).unwrap();
    let image = cluster.controller.image();
    let from_snapshot = Image::from_records(&image.records(Planted::NONE), image.end);
    for image in [image, &from_snapshot] {
        let port = |broker: i32, name| image.brokers[&id(broker)].endpoint_by(name).map(|endpoint| endpoint.port);
        assert_eq!([port(3, "INTERNAL"), port(3, "HOST"), port(3, "OTHER")], [Some(1), Some(2), None]);
        assert_eq!(port(1, "HOST"), Some(9092), "it has one place for everybody");
    }
}

#[test]
fn a_new_process_invalidates_the_requests_of_its_predecessor() {
    let mut cluster = Cluster::of(1);
    let before = cluster.heartbeat_of(1);
    cluster.register(1, 1 << 100);
    assert!(matches!(cluster.heartbeat(before), Err(Refusal::StaleBrokerEpoch { .. })));
    assert!(cluster.controller.image().brokers[&id(1)].fenced);
}

#[test]
fn a_new_process_leads_nothing_that_its_predecessor_led() {
    let mut cluster = Cluster::of(2);
    let orders = cluster.orders(&[1, 2]);
    cluster.register(1, 1 << 100);
    let partition = cluster.partition(orders);
    assert_eq!((partition.leader, &partition.in_sync), (Some(id(2)), &ids(&[2])));
}

#[test]
fn a_broker_is_unfenced_once_it_has_applied_its_own_registration() {
    let mut cluster = Cluster::of(1);
    let epoch = cluster.register(2, 77);
    let heartbeat = Heartbeat { metadata_end: Offset(epoch.0), ..cluster.heartbeat_of(2) };
    let reply = cluster.heartbeat(heartbeat).unwrap();
    assert_eq!((reply.is_caught_up, reply.is_fenced), (false, true));
    let heartbeat = Heartbeat { metadata_end: Offset(epoch.0 + 1), ..cluster.heartbeat_of(2) };
    let reply = cluster.heartbeat(heartbeat).unwrap();
    assert_eq!((reply.is_caught_up, reply.is_fenced), (true, false));
}

#[test]
fn a_heartbeat_of_an_unknown_broker_is_refused() {
    let mut cluster = Cluster::of(1);
    let heartbeat = Heartbeat { broker: id(9), ..cluster.heartbeat_of(1) };
    assert_eq!(cluster.heartbeat(heartbeat), Err(Refusal::BrokerIdNotRegistered(id(9))));
}

#[test]
fn a_silent_broker_is_fenced_and_an_in_sync_replica_takes_over() {
    let mut cluster = Cluster::of(3);
    let orders = cluster.orders(&[1, 2, 3]);
    cluster.pass(Duration::from_secs(5));
    cluster.beat(2);
    cluster.beat(3);
    assert_eq!(cluster.controller.deadline(), Some(Time(9_000_000_000)));
    cluster.pass(Duration::from_secs(4));
    cluster.ask(Command::ExpireSessions).unwrap();
    assert!(cluster.controller.image().brokers[&id(1)].fenced);
    let partition = cluster.partition(orders);
    assert_eq!((partition.leader, &partition.in_sync), (Some(id(2)), &ids(&[2, 3])));
    assert_eq!(partition.leader_epoch, LeaderEpoch(1));
}

#[test]
fn a_broker_whose_process_is_gone_is_not_waited_for() {
    let mut cluster = Cluster::of(3);
    let orders = cluster.orders(&[1, 2, 3]);
    let before = cluster.heartbeat_of(1).epoch;
    cluster.start(1);
    let ended = |cluster: &mut Cluster, epoch| cluster.ask(Command::EndSessions(vec![(id(1), epoch)])).unwrap().records;
    assert_eq!(ended(&mut cluster, before), [], "another process has come since");
    cluster.beat(1);
    let now = cluster.heartbeat_of(1).epoch;
    assert!(!cluster.controller.image().brokers[&id(1)].fenced);
    assert!(!ended(&mut cluster, now).is_empty());
    assert!(cluster.controller.image().brokers[&id(1)].fenced);
    assert_eq!(ended(&mut cluster, now), [], "it is fenced already");
    assert_eq!(cluster.partition(orders).in_sync, ids(&[2, 3]));
    cluster.beat(1);
    assert!(!cluster.controller.image().brokers[&id(1)].fenced, "it lives after all");
}

#[test]
fn brokers_that_are_fenced_together_stay_in_the_in_sync_set() {
    let mut cluster = Cluster::of(2);
    let orders = cluster.orders(&[1, 2]);
    let gone = [1, 2].map(|broker| (id(broker), cluster.heartbeat_of(broker).epoch));
    cluster.ask(Command::EndSessions(gone.to_vec())).unwrap();
    let partition = cluster.partition(orders);
    assert_eq!((partition.leader, &partition.in_sync), (None, &ids(&[1, 2])), "each has all that is committed");
}

#[test]
fn a_new_controller_gives_every_broker_a_whole_session() {
    let mut cluster = Cluster::of(2);
    let start = Time(100_000_000_000);
    let settings = Settings {
        default_partitions: 1,
        default_replication_factor: 1,
        internal_topics: InternalTopics::default(),
        session_timeout: Duration::from_secs(9),
        answers_after_sync: true,
        topic_defaults: TopicDefaults::default(),
        consumer_timers: cluster.controller.settings.consumer_timers.clone(),
        share_timers: cluster.controller.settings.share_timers.clone(),
        leader_imbalance: None,
        metadata_version_max: MetadataVersion::NEWEST,
        initial_users: Vec::new(),
        planted: Planted::NONE,
    };
    cluster.controller = Controller::new(settings, cluster.controller.image().clone(), start);
    cluster.now = start + Duration::from_secs(8);
    assert_eq!(cluster.ask(Command::ExpireSessions).unwrap().records, []);
    cluster.pass(Duration::from_secs(1));
    assert!(!cluster.ask(Command::ExpireSessions).unwrap().records.is_empty());
}

#[test]
fn the_last_in_sync_replica_stays_in_the_set_and_no_other_is_elected() {
    let mut cluster = Cluster::of(2);
    let orders = cluster.orders(&[1, 2]);
    cluster.fence(2);
    cluster.fence(1);
    let partition = cluster.partition(orders);
    assert_eq!((partition.leader, &partition.in_sync), (None, &ids(&[1])));
    cluster.beat(2);
    assert_eq!(cluster.partition(orders).leader, None, "broker 2 may lack what broker 1 acknowledged");
    cluster.beat(1);
    assert_eq!(cluster.partition(orders).leader, Some(id(1)));
}

#[test]
fn the_first_in_sync_replica_to_return_after_a_full_outage_leads() {
    let mut cluster = Cluster::of(3);
    let orders = cluster.orders(&[1, 2, 3]);
    let epoch = cluster.partition(orders).leader_epoch;
    cluster.pass(Duration::from_secs(9));
    cluster.ask(Command::ExpireSessions).unwrap();
    let partition = cluster.partition(orders);
    assert_eq!((partition.leader, &partition.in_sync), (None, &ids(&[1, 2, 3])), "each has all that is committed");
    assert_eq!(partition.leader_epoch, epoch.next(), "nobody was elected in between");
    cluster.start(2);
    let partition = cluster.partition(orders);
    assert_eq!((partition.leader, &partition.in_sync), (Some(id(2)), &ids(&[2])));
}

#[test]
fn a_replica_that_may_have_lost_acked_records_leads_only_as_the_last_one() {
    let mut cluster = Cluster::forgetful(2);
    let orders = cluster.orders(&[1, 2]);
    cluster.pass(Duration::from_secs(9));
    cluster.ask(Command::ExpireSessions).unwrap();
    cluster.start(1);
    let partition = cluster.partition(orders);
    assert_eq!((partition.leader, &partition.in_sync), (None, &ids(&[2])), "broker 1 may have lost its page cache");
    cluster.start(2);
    assert_eq!(cluster.partition(orders).leader, Some(id(2)), "there is nobody else left");
}

#[test]
fn a_restarted_broker_is_trusted_only_if_its_latest_shutdown_was_clean() {
    for (stopped_lately, in_sync) in [(true, ids(&[1])), (false, ids(&[2]))] {
        let mut cluster = Cluster::forgetful(2);
        let before = cluster.heartbeat_of(1).epoch;
        // A process in between, that may have answered what it lost.
        if !stopped_lately {
            cluster.start(1);
        }
        let orders = cluster.orders(&[1, 2]);
        cluster.pass(Duration::from_secs(9));
        cluster.ask(Command::ExpireSessions).unwrap();
        cluster.start_after(1, before);
        assert_eq!(cluster.partition(orders).in_sync, in_sync);
    }
}

#[test]
fn each_new_leader_has_a_new_epoch_and_each_change_a_new_partition_epoch() {
    let mut cluster = Cluster::of(3);
    let orders = cluster.orders(&[1, 2, 3]);
    let mut before = cluster.partition(orders).clone();
    for (broker, is_leader) in [(3, false), (1, true), (2, true)] {
        cluster.fence(broker);
        let after = cluster.partition(orders).clone();
        assert!(before.partition_epoch < after.partition_epoch);
        assert_eq!(before.leader_epoch < after.leader_epoch, is_leader);
        before = after;
    }
}

#[test]
fn a_controlled_shutdown_moves_leaders_before_the_broker_may_stop() {
    let mut cluster = Cluster::of(2);
    let orders = cluster.orders(&[1, 2]);
    let goodbye = |cluster: &Cluster| Heartbeat { wants_shut_down: true, ..cluster.heartbeat_of(1) };
    let heartbeat = goodbye(&cluster);
    assert!(!cluster.heartbeat(heartbeat).unwrap().should_shut_down);
    let partition = cluster.partition(orders);
    assert_eq!((partition.leader, &partition.in_sync), (Some(id(2)), &ids(&[2])));
    let heartbeat = goodbye(&cluster);
    let reply = cluster.heartbeat(heartbeat).unwrap();
    assert!(reply.should_shut_down && reply.is_fenced);
    let heartbeat = goodbye(&cluster);
    assert!(cluster.heartbeat(heartbeat).unwrap().should_shut_down, "asked again, it says so again");
}

#[test]
fn planted_bugs_elect_an_out_of_sync_replica_or_reuse_an_epoch() {
    let mut cluster = Cluster::planted(2, Planted::NONE.with(Bug::ElectOutOfSync));
    let orders = cluster.orders(&[1, 2]);
    cluster.fence(2);
    cluster.beat(2);
    cluster.fence(1);
    assert_eq!(cluster.partition(orders).leader, Some(id(2)), "it was out of sync");

    let mut cluster = Cluster::planted(2, Planted::NONE.with(Bug::LeaderWithoutNewEpoch));
    let orders = cluster.orders(&[1, 2]);
    cluster.fence(1);
    assert_eq!(
        (cluster.partition(orders).leader, cluster.partition(orders).leader_epoch),
        (Some(id(2)), LeaderEpoch(0))
    );
}
