//! The level of the metadata: who may raise it, what is written at which, and the way back.

use model::{Bug, Endpoint, MetadataVersion, MetadataVersions, Offset, Planted};

use super::cluster::{Cluster, id, ids};
use crate::controller::*;
use crate::quorum::{Voter, VoterSet};

const ONE: MetadataVersion = MetadataVersion(1);
const TWO: MetadataVersion = MetadataVersion(2);

fn update(level: MetadataVersion, change: LevelChange) -> UpdateLevel {
    UpdateLevel { level, change, controllers: Vec::new(), validate_only: false }
}

fn ask(cluster: &mut Cluster, request: UpdateLevel) -> Result<usize, Refusal> {
    cluster.ask(Command::UpdateLevel(request)).map(|decision| decision.records.len())
}

fn raise(cluster: &mut Cluster) {
    assert_eq!(ask(cluster, update(TWO, LevelChange::Raise)), Ok(1));
}

fn level_of(cluster: &Cluster) -> MetadataVersion {
    cluster.controller.image().metadata_version()
}

/// A broker of the release before.
fn old(broker: i32, incarnation: u128) -> Command {
    let endpoint = Endpoint::new("old", 9092);
    Command::RegisterBroker(Registrant {
        broker: id(broker),
        incarnation,
        endpoint,
        rack: None,
        previous_epoch: None,
        versions: MetadataVersions::default(),
        directories: Vec::new(),
        listeners: Vec::new(),
        directory_epochs: Vec::new(),
        is_controller: false,
    })
}

#[test]
fn an_upgrade_needs_every_brokers_support_and_then_excludes_older_brokers() {
    let mut cluster = Cluster::of(2);
    cluster.ask(old(3, 5)).unwrap();
    let refused = ask(&mut cluster, update(TWO, LevelChange::Raise)).unwrap_err().to_string();
    assert!(
        refused.starts_with("broker 3 only supports metadata.version 1 to 1: run a release that supports 2"),
        "{refused}"
    );
    cluster.register(3, 6);
    raise(&mut cluster);
    assert_eq!((level_of(&cluster), ask(&mut cluster, update(TWO, LevelChange::Raise))), (TWO, Ok(0)));
    assert!(matches!(cluster.ask(old(3, 7)), Err(Refusal::UnsupportedVersion(_))));
}

#[test]
fn an_outdated_controller_or_an_invalid_level_change_blocks_the_update() {
    let mut cluster = Cluster::of(1);
    let lags =
        UpdateLevel { controllers: vec![(id(9), MetadataVersions::default())], ..update(TWO, LevelChange::Raise) };
    assert!(matches!(ask(&mut cluster, lags), Err(Refusal::InvalidLevel(why)) if why.starts_with("controller 9")));
    for (level, change) in [
        (MetadataVersion(MetadataVersion::NEWEST.0 + 1), LevelChange::Raise),
        (MetadataVersion(0), LevelChange::LowerWithLoss),
        (TWO, LevelChange::LowerWithoutLoss),
    ] {
        assert!(
            matches!(ask(&mut cluster, update(level, change)), Err(Refusal::InvalidLevel(_))),
            "{level} {change:?}"
        );
    }
    let only_looks = UpdateLevel { validate_only: true, ..update(TWO, LevelChange::Raise) };
    assert_eq!((ask(&mut cluster, only_looks), level_of(&cluster)), (Ok(0), ONE));
}

#[test]
fn the_last_leader_is_recorded_from_level_two_and_an_unclean_election_prefers_it() {
    for (is_raised, expected) in [(false, 2), (true, 3)] {
        let mut cluster = Cluster::of(3);
        if is_raised {
            raise(&mut cluster);
        }
        let orders = cluster.orders(&[2, 3]);
        cluster.fence(2);
        cluster.fence(3);
        let last = cluster.partition(orders).last_leader;
        assert_eq!((cluster.partition(orders).leader, last), (None, is_raised.then_some(id(3))));
        let highest_level = cluster.records.iter().map(Record::level).max().unwrap();
        assert_eq!(highest_level, if is_raised { TWO } else { ONE });
        // Both were unregistered while in sync. An unclean election takes any live replica.
        cluster.controller.image.brokers.get_mut(&id(2)).unwrap().fenced = false;
        cluster.controller.image.brokers.get_mut(&id(3)).unwrap().fenced = false;
        let request = ElectLeaders { election: Election::Unclean, partitions: Some(vec![("orders".into(), 0)]) };
        cluster.ask(Command::ElectLeaders(request)).unwrap();
        let partition = cluster.partition(orders);
        assert_eq!(
            (partition.leader, &partition.in_sync, partition.last_leader),
            (Some(id(expected)), &ids(&[expected]), None)
        );
    }
}

#[test]
fn a_lossy_downgrade_must_be_requested_and_none_is_allowed_after_a_voter_change() {
    let mut cluster = Cluster::of(2);
    raise(&mut cluster);
    let orders = cluster.orders(&[2]);
    cluster.fence(2);
    assert!(ask(&mut cluster, update(ONE, LevelChange::LowerWithoutLoss)).is_err());
    assert_eq!(ask(&mut cluster, update(ONE, LevelChange::LowerWithLoss)), Ok(1));
    assert_eq!((level_of(&cluster), cluster.partition(orders).last_leader), (ONE, None));
    // A snapshot tells the same, and so does replay.
    let image = cluster.controller.image();
    let again = Image::from_records(&image.records(Planted::NONE), image.end);
    assert_eq!((&again, again.digest()), (image, image.digest()));
    let replayed = Image::from_records(&cluster.records, image.end);
    assert_eq!((replayed.digest(), replayed.end), (image.digest(), image.end));
    raise(&mut cluster);
    let voter = Voter { id: id(1), directory: None, endpoint: Endpoint::new("one", 9092) };
    cluster.controller.take_voters(&VoterSet::new([voter]));
    let refused = ask(&mut cluster, update(ONE, LevelChange::LowerWithLoss)).unwrap_err().to_string();
    assert!(refused.starts_with("cannot downgrade from 2: the set of voters has changed"), "{refused}");
}

#[test]
fn a_snapshot_starts_with_the_level_and_includes_last_leaders() {
    let mut cluster = Cluster::of(2);
    raise(&mut cluster);
    let orders = cluster.orders(&[2]);
    cluster.fence(2);
    let image = cluster.controller.image();
    let records = image.records(Planted::NONE);
    assert_eq!(records.first(), Some(&Record::FeatureLevel(FeatureLevel::of(TWO))));
    let again = Image::from_records(&records, image.end);
    assert_eq!((again.partition(orders).unwrap().last_leader, &again), (Some(id(2)), image));
    assert_eq!(Image::default().records(Planted::NONE), [], "who was never told a level tells none");
    assert_eq!(Image::default().end, Offset::ZERO);
}

#[test]
fn planted_bugs_write_too_new_records_or_raise_the_level_too_early() {
    let mut cluster = Cluster::planted(2, Planted::NONE.with(Bug::NewerRecordsBelowLevel));
    cluster.orders(&[2]);
    cluster.fence(2);
    assert!(cluster.records.iter().any(|record| level_of(&cluster) < record.level()));
    let mut cluster = Cluster::planted(2, Planted::NONE.with(Bug::LevelRaisedTooEarly));
    cluster.ask(old(3, 5)).unwrap();
    raise(&mut cluster);
}
