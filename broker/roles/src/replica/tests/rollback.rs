//! A leader whose disk may have been rolled back, and a log that is newer than the metadata.

use super::*;

/// A replica that has just opened a log with records of these epochs.
fn restarted(local: BrokerId, planted: Planted, records: &[i32]) -> Bench {
    let mut bench = Bench::planted(local, planted);
    bench.records = records.to_vec();
    bench.safe = records.len();
    bench.replica.distrust_log();
    bench
}

/// The same, elected in epoch 5 as the only in-sync replica.
fn elected(records: &[i32]) -> Bench {
    let mut leader = restarted(LEADER, Planted::NONE, records);
    leader.assign(LEADER, 5, 1, &[LEADER]);
    leader
}

fn makes_truncate(outputs: &[Output]) -> bool {
    outputs.iter().any(|output| matches!(output, Output::FetchRefused(Refusal::Diverging { .. })))
}

/// The follower sends one fetch and acts on a diverging epoch. The leader's outputs.
fn exchange(leader: &mut Bench, follower: &mut Bench) -> Vec<Output> {
    let position = follower.with_log(|replica, log| replica.fetch_position(log)).unwrap();
    let outputs = leader.fetched_by(follower.local, position.offset.0, position.last_epoch.0);
    if let Some(&Output::FetchRefused(Refusal::Diverging { epoch, end })) = outputs.last() {
        follower.step(Input::Diverging { leader_epoch: position.leader_epoch, epoch, end, leader_start: None });
    }
    outputs
}

#[test]
fn a_restarted_leader_hands_over_to_a_follower_whose_log_extends_its_own() {
    for (own, longer) in [(&[1, 1][..], &[1, 1, 1][..]), (&[1, 1], &[1, 1, 1, 3]), (&[1, 1], &[1, 1, 3]), (&[], &[2])] {
        let mut leader = elected(own);
        let mut follower = restarted(FOLLOWER, Planted::NONE, longer);
        follower.assign(LEADER, 5, 1, &[LEADER]);
        let outputs: Vec<Output> = (0..3).flat_map(|_| exchange(&mut leader, &mut follower)).collect();
        assert_eq!(proposals(&outputs), [[LEADER, FOLLOWER]], "{own:?} and {longer:?}");
        assert_eq!(leader.produce(1, Acks::Leader).unwrap_err(), Refusal::NotLeaderOrFollower);
        leader.assign(LEADER, 5, 2, &[LEADER, FOLLOWER]);
        assert_eq!(proposals(&exchange(&mut leader, &mut follower)), [[FOLLOWER]]);
        assert_eq!(follower.records, longer);
    }
}

/// A fetch of a follower that has `log_start..4` of epoch 1.
fn fetch_of_longer_log(replica: BrokerId, log_start: i64) -> Input {
    Input::Fetch(FollowerFetch {
        replica,
        broker_epoch: BrokerEpoch(1),
        leader_epoch: LeaderEpoch(5),
        offset: Offset(4),
        last_epoch: LeaderEpoch(1),
        log_start: Offset(log_start),
        sent_after: None,
    })
}

#[test]
fn a_leader_without_records_hands_over_unless_deleted_ones_would_come_back() {
    for (log_start, hands_over) in [(2, true), (3, true), (1, false)] {
        let mut leader = elected(&[1, 1]);
        leader.start = 2;
        let outputs = leader.step(fetch_of_longer_log(FOLLOWER, log_start));
        assert_eq!((makes_truncate(&outputs), proposals(&outputs).len()), (!hands_over, usize::from(hands_over)));
    }
}

#[test]
fn a_leader_hands_over_to_an_in_sync_follower_whose_log_starts_earlier() {
    let mut leader = restarted(LEADER, Planted::NONE, &[1, 1]);
    leader.start = 2;
    leader.assign(LEADER, 5, 1, &[LEADER, FOLLOWER]);
    assert_eq!(proposals(&leader.step(fetch_of_longer_log(FOLLOWER, 1))), [[FOLLOWER]]);
}

#[test]
fn a_leader_that_may_commit_alone_first_waits_for_an_eligible_replica() {
    let mut leader = restarted(LEADER, Planted::NONE, &[1, 1]);
    leader.in_sync_min = 1;
    leader.replica.set_eligible(&[OTHER]);
    let mut outputs = leader.assign(LEADER, 5, 1, &[LEADER]);
    outputs.extend(leader.produce(1, Acks::All).unwrap());
    assert_eq!((proposals(&outputs), replies(&outputs)), (vec![], vec![]));
    leader.now = leader.now + Duration::from_secs(2);
    assert_eq!(proposals(&leader.step(Input::Tick)), [[LEADER]]);
}

#[test]
fn no_other_follower_truncates_during_a_handover() {
    let mut leader = elected(&[1, 1]);
    leader.start = 2;
    assert_eq!(proposals(&leader.step(fetch_of_longer_log(FOLLOWER, 2))), [[LEADER, FOLLOWER]]);
    assert!(!makes_truncate(&leader.step(fetch_of_longer_log(OTHER, 1))));
}

#[test]
fn a_follower_whose_log_is_no_extension_truncates() {
    for (other, left) in [(&[1, 1, 1, 1][..], 2), (&[1, 1, 2, 4, 4], 3)] {
        let mut leader = elected(&[1, 1, 2, 2]);
        let mut follower = restarted(FOLLOWER, Planted::NONE, other);
        follower.assign(LEADER, 5, 1, &[LEADER]);
        assert_eq!(proposals(&exchange(&mut leader, &mut follower)), Vec::<Vec<BrokerId>>::new());
        assert_eq!(follower.records.len(), left);
    }
}

#[test]
fn a_replica_that_has_caught_up_with_a_leader_without_commits_still_hands_over() {
    let mut leader = restarted(LEADER, Planted::NONE, &[1, 1]);
    leader.assign(OTHER, 4, 0, &[OTHER]);
    leader.step(Input::FollowerAppended { leader_high_watermark: Offset(2) });
    leader.assign(LEADER, 5, 1, &[LEADER]);
    assert_eq!(proposals(&leader.step(fetch_of_longer_log(FOLLOWER, 0))), [[LEADER, FOLLOWER]]);
}

#[test]
fn a_leader_that_has_committed_or_caught_up_since_its_start_keeps_the_partition() {
    let mut committed = restarted(LEADER, Planted::NONE, &[1, 1]);
    committed.in_sync_min = 1;
    committed.assign(LEADER, 5, 1, &[LEADER]);
    committed.produce(1, Acks::All).unwrap();
    let mut caught_up = restarted(LEADER, Planted::NONE, &[1, 1]);
    caught_up.assign(OTHER, 1, 0, &[OTHER]);
    caught_up.step(Input::FollowerAppended { leader_high_watermark: Offset(2) });
    let planted = restarted(LEADER, Planted::NONE.with(Bug::NoHandoverToLongerLog), &[1, 1]);
    for mut leader in [committed, caught_up, planted] {
        leader.assign(LEADER, 5, 1, &[LEADER]);
        let mut follower = restarted(FOLLOWER, Planted::NONE, &[1, 1, 1, 3]);
        follower.assign(LEADER, 5, 1, &[LEADER]);
        assert!(makes_truncate(&exchange(&mut leader, &mut follower)));
        assert!(makes_truncate(&exchange(&mut leader, &mut follower)));
        assert_eq!(follower.records, [1, 1]);
    }
}

#[test]
fn an_unclean_election_is_not_undone_by_a_handover() {
    let mut leader = restarted(LEADER, Planted::NONE, &[1, 1]);
    leader.step(Input::Assigned(Assignment {
        leader: None,
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(0),
        replicas: vec![LEADER, FOLLOWER],
        in_sync: vec![FOLLOWER],
        in_sync_min: 1,
    }));
    leader.assign(LEADER, 5, 1, &[LEADER]);
    assert!(makes_truncate(&leader.fetched_by(FOLLOWER, 4, 1)));
}

#[test]
fn a_handover_blocks_commits_and_ends_when_the_successor_is_silent() {
    let mut leader = restarted(LEADER, Planted::NONE, &[1, 1]);
    leader.assign(LEADER, 5, 1, &[LEADER, OTHER]);
    leader.produce(1, Acks::All).unwrap();
    let early = leader.fetched_by(FOLLOWER, 4, 1);
    assert!(proposals(&early).is_empty() && !makes_truncate(&early), "the in-sync follower may have more");
    leader.fetched_by(OTHER, 2, 1);
    assert_eq!(proposals(&leader.fetched_by(FOLLOWER, 4, 1)), [[LEADER, FOLLOWER]]);
    leader.step(Input::InSyncRefused { partition_epoch: PartitionEpoch(1) });
    assert_eq!(replies(&leader.fetched_by(OTHER, 3, 5)), []);
    assert_eq!(leader.replica.high_watermark(), Offset(2));
    leader.step(Input::InSyncRefused { partition_epoch: PartitionEpoch(1) });
    leader.now = leader.now + Duration::from_secs(3);
    assert_eq!(replies(&leader.step(Input::Tick)), [Ok(Offset(2))]);
    assert!(makes_truncate(&leader.fetched_by(FOLLOWER, 4, 1)));
}

#[test]
fn the_wait_for_an_in_sync_follower_starts_when_an_out_of_sync_one_returns() {
    for end in [2, 4] {
        let mut leader = restarted(LEADER, Planted::NONE, &[1, 1]);
        leader.assign(LEADER, 5, 1, &[LEADER, OTHER]);
        for (seconds, is_admitted) in [(5, false), (1, false), (1, true)] {
            leader.now = leader.now + Duration::from_secs(seconds);
            let proposed = proposals(&leader.fetched_by(FOLLOWER, end, 1));
            assert_eq!(proposed.iter().any(|in_sync| in_sync.contains(&FOLLOWER)), is_admitted, "{end}: {proposed:?}");
        }
    }
}

#[test]
fn a_leader_leaves_the_in_sync_set_only_at_a_fetch_of_its_successor() {
    let mut leader = elected(&[1, 1]);
    assert_eq!(proposals(&leader.fetched_by(FOLLOWER, 4, 1)), [[LEADER, FOLLOWER]]);
    let mut outputs = leader.assign(LEADER, 5, 2, &[LEADER, FOLLOWER]);
    outputs.extend(leader.step(Input::Tick));
    outputs.extend(leader.fetched_by(OTHER, 2, 1));
    assert_eq!(proposals(&outputs), Vec::<Vec<BrokerId>>::new());
    assert_eq!(proposals(&leader.fetched_by(FOLLOWER, 4, 1)), [[FOLLOWER]]);
}

#[test]
fn a_handover_ends_when_the_successor_has_lost_its_log() {
    let mut leader = elected(&[1, 1]);
    assert_eq!(proposals(&leader.fetched_by(FOLLOWER, 4, 1)), [[LEADER, FOLLOWER]]);
    leader.step(Input::InSyncRefused { partition_epoch: PartitionEpoch(1) });
    let mut outputs = leader.fetched_by(FOLLOWER, 0, -1);
    outputs.extend(leader.step(Input::Tick));
    assert!(proposals(&outputs).iter().all(|in_sync| in_sync == &[LEADER]), "{outputs:?}");
    assert!(leader.produce(1, Acks::Leader).is_ok());
}

#[test]
fn a_successor_that_the_controller_never_accepts_truncates_in_the_end() {
    let mut leader = elected(&[1, 1]);
    for _ in 0..=10 {
        assert!(!makes_truncate(&leader.fetched_by(FOLLOWER, 4, 1)));
        leader.step(Input::InSyncRefused { partition_epoch: PartitionEpoch(1) });
        leader.now = leader.now + Duration::from_secs(1);
        leader.step(Input::Tick);
    }
    assert!(makes_truncate(&leader.fetched_by(FOLLOWER, 4, 1)));
}

#[test]
fn a_fetch_of_a_replaced_process_is_not_counted() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER]);
    leader.produce(1, Acks::All).unwrap();
    leader.fetched_by(FOLLOWER, 0, -1);
    let outputs = leader.step(Input::Fetch(FollowerFetch {
        replica: FOLLOWER,
        broker_epoch: BrokerEpoch(0),
        leader_epoch: LeaderEpoch(1),
        offset: Offset(1),
        last_epoch: LeaderEpoch(1),
        log_start: Offset(0),
        sent_after: None,
    }));
    assert_eq!(outputs, [Output::FetchRefused(Refusal::NotLeaderOrFollower)]);
}

#[test]
fn a_log_that_is_newer_than_the_metadata_waits_for_a_higher_leader_epoch() {
    let request = InSyncProposal { leader_epoch: LeaderEpoch(7), partition_epoch: PartitionEpoch(1), in_sync: vec![] };
    for leader in [LEADER, OTHER] {
        let mut bench = restarted(LEADER, Planted::NONE, &[1, 7]);
        assert_eq!(bench.assign(leader, 5, 1, &[leader]), [Output::AlterInSync(request.clone())]);
        assert_eq!(bench.step(Input::Tick), [Output::AlterInSync(request.clone())]);
        assert_eq!((bench.replica.is_leader(), bench.replica.follows()), (false, None));
        bench.assign(leader, 1007, 2, &[leader]);
        assert!(bench.replica.is_leader() || bench.replica.follows() == Some(OTHER));
    }
}
