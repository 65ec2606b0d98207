//! The cluster converges after healing: each kind of stall violates it, its twin does not, and an excuse needs proof.

use evidence::{Annotation, Claims, Effect, Entry, Harm, History, NodeName, What};
use invariants::{Expectations, Outcome, Verdict, Watch};
use model::{
    BrokerEpoch, BrokerId, Event, LeaderEpoch, MetadataVersions, Offset, PartitionEpoch, PartitionId, Time, TopicId,
};

const P: PartitionId = PartitionId { topic: TopicId(7), index: 0 };

struct TraceBuilder {
    watch: Watch,
    index: u64,
    entries: Vec<Entry>,
}

/// A broker, or the run itself.
fn name(n: i32) -> NodeName {
    NodeName(if n == RUN { "trial".into() } else { format!("broker {n}").into() })
}

const RUN: i32 = 9;

impl TraceBuilder {
    fn what(mut self, n: i32, what: What) -> TraceBuilder {
        self.index += 1;
        let entry = Entry { index: self.index, time: Time(self.index * 1000), node: name(n), what };
        self.watch.observe(&entry);
        self.entries.push(entry);
        self
    }

    fn says(self, n: i32, event: Event) -> TraceBuilder {
        self.what(n, What::Witnessed(event))
    }

    /// The state of the partition as broker `n` applied it, at a metadata offset of the same number.
    fn state(self, n: i32, state: i32, leader: Option<i32>, epoch: i32, in_sync: &[i32]) -> TraceBuilder {
        self.says(
            n,
            Event::PartitionChanged {
                partition: P,
                leader: leader.map(BrokerId),
                leader_epoch: LeaderEpoch(epoch),
                partition_epoch: PartitionEpoch(state),
                in_sync: in_sync.iter().map(|&id| BrokerId(id)).collect(),
            },
        )
        .applied(n, i64::from(state))
    }

    fn assigns(self, n: i32, state: i32, replicas: &[i32], adding: &[i32]) -> TraceBuilder {
        let ids = |of: &[i32]| of.iter().copied().map(BrokerId).collect();
        let (replicas, adding, partition_epoch) = (ids(replicas), ids(adding), PartitionEpoch(state));
        self.says(n, Event::ReplicasChanged { partition: P, partition_epoch, replicas, adding })
    }

    fn applied(self, n: i32, end: i64) -> TraceBuilder {
        self.says(n, Event::MetadataApplied { end: Offset(end), digest: end as u64 })
    }

    fn leads(self, n: i32, epoch: i32) -> TraceBuilder {
        let epoch = LeaderEpoch(epoch);
        self.says(n, Event::BecameLeader { partition: P, epoch, log_end: Offset(0), high_watermark: Offset(0) })
    }

    /// A batch of two records in this broker's log.
    fn appends(self, n: i32, base: i64, crc: u32) -> TraceBuilder {
        let end = Offset(base + 2);
        self.says(n, Event::Appended { partition: P, epoch: LeaderEpoch(1), base: Offset(base), end, crc })
            .says(n, Event::Synced { partition: P, end })
    }

    fn commits(self, n: i32, to: i64) -> TraceBuilder {
        self.says(n, Event::HighWatermarkAdvanced { partition: P, epoch: LeaderEpoch(1), to: Offset(to) })
    }

    fn acks(self, n: i32) -> TraceBuilder {
        let (epoch, base, end) = (LeaderEpoch(1), Offset(0), Offset(2));
        self.says(n, Event::Acked { partition: P, epoch, base, end, acks: -1 })
    }

    fn quiet(self, core: &[i32]) -> TraceBuilder {
        self.what(RUN, What::QuietBegan { core: core.iter().map(|&n| name(n)).collect() })
    }

    fn verdict(self) -> Verdict {
        let watch = self.what(RUN, What::QuietEnded).watch;
        let verdicts = watch.finish(&History::new(Claims::default())).unwrap();
        verdicts.into_iter().find(|verdict| verdict.promise == "the cluster converges after healing").unwrap()
    }
}

/// Three brokers hold the partition; broker 1 is leader and controller. Broker 3 falls out of the in-sync set.
fn begin() -> TraceBuilder {
    let expectations = Expectations {
        claims: Claims::default(),
        flush_on_commit: true,
        producers_retry: false,
        unavailable_at_most: None,
    };
    let mut builder = TraceBuilder { watch: Watch::new(expectations), index: 0, entries: Vec::new() };
    builder.watch.name_topic("orders", P.topic);
    for n in 1..=3 {
        builder = builder.what(n, What::NodeStarted).assigns(n, 1, &[1, 2, 3], &[]).state(n, 1, Some(1), 1, &[1, 2, 3]);
    }
    builder
        .says(1, Event::QuorumLeader { epoch: LeaderEpoch(1), log_end: Offset(0) })
        .leads(1, 1)
        .state(1, 2, Some(1), 1, &[1, 2])
        .state(2, 2, Some(1), 1, &[1, 2])
        .quiet(&[1, 2])
}

/// A record goes all the way through the core.
fn served() -> TraceBuilder {
    begin().appends(1, 0, 5).appends(2, 0, 5).commits(1, 2).commits(2, 2).acks(1)
}

fn broken(builder: TraceBuilder, why: &str) {
    let verdict = builder.verdict();
    assert_eq!((verdict.outcome, verdict.detail.as_str()), (Outcome::Broken, why));
}

#[test]
fn a_core_that_serves_and_agrees_has_converged() {
    let verdict = served().verdict();
    assert_eq!((verdict.outcome, verdict.detail.as_str()), (Outcome::Kept, "2 trace events"));
}

#[test]
fn a_run_without_a_recovery_phase_has_an_unknown_verdict() {
    let watch = served().watch;
    let verdicts = watch.finish(&History::new(Claims::default())).unwrap();
    let of = |verdict: &&Verdict| verdict.promise == "the cluster converges after healing";
    assert_eq!(verdicts.iter().find(of).unwrap().outcome, Outcome::Unknown);
}

#[test]
fn a_partition_that_accepts_no_record_is_a_stall() {
    broken(begin().appends(1, 0, 5).appends(2, 0, 5).commits(1, 2).commits(2, 2), "orders/0 acknowledged no record");
}

#[test]
fn a_record_accepted_before_the_recovery_phase_does_not_count() {
    broken(served().quiet(&[1, 2]), "orders/0 acknowledged no record");
}

#[test]
fn an_out_of_sync_or_missing_replica_is_a_stall() {
    broken(
        served().quiet(&[1, 2, 3]).acks(1).applied(3, 2),
        "orders/0 has broker 1 and broker 2 in sync instead of broker 1 and broker 2 and broker 3 (broker 3 has not \
         opened its log)",
    );
    let builder = served().state(1, 3, Some(1), 1, &[1, 2, 3]).state(2, 3, Some(1), 1, &[1, 2, 3]);
    broken(builder, "orders/0 has broker 1 and broker 2 and broker 3 in sync instead of broker 1 and broker 2");
}

#[test]
fn an_unfinished_reassignment_is_a_stall_unless_an_added_replica_is_down() {
    let moving = |adding| served().assigns(1, 3, &[1, 2, 3], adding);
    broken(
        moving(&[2]),
        "the reassignment of orders/0 to broker 2 has not finished, although all new replicas are healthy",
    );
    assert_eq!(moving(&[2, 3]).verdict().outcome, Outcome::Kept);
}

#[test]
fn a_different_log_or_an_uncommitted_tail_is_a_stall() {
    broken(
        served().appends(1, 2, 6).commits(1, 4),
        "the log of orders/0 on broker 2 differs from that of its leader, broker 1",
    );
    broken(
        served().appends(1, 2, 6).appends(2, 2, 6),
        "broker 1's high watermark for orders/0 is 2, but the log ends at 4",
    );
    broken(
        served().appends(1, 2, 6).appends(2, 2, 6).commits(1, 4),
        "broker 2's high watermark for orders/0 is 2, but the log ends at 4",
    );
}

#[test]
fn metadata_that_lags_and_a_controller_outside_the_core_are_stalls() {
    broken(served().applied(1, 3), "the metadata of broker 2 differs from the controller's");
    let builder = served().says(3, Event::QuorumLeader { epoch: LeaderEpoch(2), log_end: Offset(0) });
    broken(builder, "no healthy node is the active controller");
}

#[test]
fn a_partition_without_a_leader_is_a_stall_if_one_of_the_core_may_lead() {
    let builder = served().state(1, 3, None, 2, &[1, 2]).state(2, 3, None, 2, &[1, 2]);
    broken(
        builder,
        "orders/0 has no healthy leader (broker 1 is in sync and has been running since 0.0 s, but the active \
         controller, broker 1, elected no leader)",
    );
}

#[test]
fn a_partition_whose_only_eligible_replica_is_left_broken_may_stall() {
    let verdict = served().state(1, 3, None, 2, &[3]).state(2, 3, None, 2, &[3]).verdict();
    let why = "orders/0 has no healthy leader: the only eligible replicas of orders/0 are broker 3, which is left \
         broken; excused by no-complete-replica (orders/0, 0.0 s to 0.0 s)";
    assert_eq!((verdict.outcome, verdict.detail.as_str()), (Outcome::Allowed, why));
}

fn wipe() -> What {
    What::DiskHurt { harm: Harm::Wiped, file: String::new(), position: 0, length: 0 }
}

#[test]
fn a_stall_names_the_replaced_disk_of_the_last_in_sync_replica() {
    let leaderless = |builder: TraceBuilder| builder.state(1, 9, None, 9, &[2]).state(2, 9, None, 9, &[2]);
    let offline = leaderless(served().what(2, wipe()));
    assert_eq!(offline.watch.partitions_awaiting_election(), []);
    broken(
        offline,
        "orders/0 has no leader: only broker 2 was in sync, and its disk was replaced; `elect_unclean` gives up what \
         that disk held",
    );
    let rejoined = served().what(2, wipe()).state(1, 3, Some(1), 1, &[1]).state(1, 4, Some(1), 1, &[1, 2]);
    assert!(leaderless(rejoined).verdict().detail.ends_with("elected no leader)"));
}

#[test]
fn a_leader_is_on_a_replaced_disk_until_the_controller_has_noticed() {
    let is_unnoticed = |builder: TraceBuilder| builder.watch.has_leader_on_replaced_disk("orders");
    assert!(!is_unnoticed(served().what(2, wipe())));
    assert!(is_unnoticed(served().what(1, wipe())));
    assert!(!is_unnoticed(served().what(1, wipe()).state(2, 9, None, 9, &[1])));
}

#[test]
fn a_new_partition_is_on_a_replaced_disk_only_until_its_broker_registers() {
    let created_after = |broker_epoch| {
        let versions = MetadataVersions::default();
        let registered = |epoch| Event::BrokerRegistered { broker: BrokerId(2), epoch: BrokerEpoch(epoch), versions };
        let (partition, in_sync) = (PartitionId { index: 1, ..P }, vec![BrokerId(2)]);
        let (leader_epoch, partition_epoch) = (LeaderEpoch(1), PartitionEpoch(1));
        let created = Event::PartitionChanged { partition, leader: None, leader_epoch, partition_epoch, in_sync };
        let wiped = served().says(1, registered(4)).what(2, wipe()).says(1, registered(broker_epoch));
        wiped.says(1, created).watch.partitions_awaiting_election()
    };
    // A node that replays the metadata log reports the old registration again.
    assert_eq!(created_after(4), [("orders".to_owned(), 1)]);
    assert_eq!(created_after(5), []);
}

#[test]
fn a_failed_broker_excuses_its_partitions_until_it_restarts() {
    let gave_up = |builder: TraceBuilder| builder.what(2, What::NodeStopped { error: Some("its disk failed".into()) });
    let verdict = gave_up(served()).verdict();
    assert_eq!(verdict.outcome, Outcome::Allowed);
    assert!(
        verdict.detail.contains("broker 2, a replica of orders/0, stopped with an error: its disk failed"),
        "{}",
        verdict.detail
    );
    let back = gave_up(served()).what(2, What::NodeStarted).applied(2, 1);
    broken(
        back,
        "the metadata of broker 2 differs from the controller's; broker 2's high watermark for orders/0 is 0, but the \
         log ends at 2",
    );
}

#[test]
fn a_broker_that_failed_long_ago_excuses_only_what_the_others_cannot_do() {
    let gone = |builder: TraceBuilder| {
        let mut builder = builder.what(2, What::NodeStopped { error: Some("its disk failed".into()) });
        builder.index += 40_000_000;
        builder.what(RUN, What::Note { text: "forty seconds later".into() })
    };
    let by_three = |in_sync_min| {
        let replicas = [1, 2, 3].map(BrokerId).to_vec();
        let placed = begin().says(1, Event::ReplicaPlaced { partition: P, replicas, in_sync_min });
        let in_sync = (1..=3).fold(placed, |builder, n| builder.state(n, 3, Some(1), 1, &[1, 2, 3]).appends(n, 0, 5));
        (1..=3).fold(in_sync.quiet(&[1, 2, 3]), |builder, n| builder.commits(n, 2)).acks(1)
    };
    assert_eq!(by_three(2).verdict().outcome, Outcome::Kept);
    // The two that are left have had the time to go on without it.
    let why = "orders/0 has broker 1 and broker 2 and broker 3 in sync instead of broker 1 and broker 3";
    broken(gone(by_three(2)), why);
    // Two are too few.
    let verdict = gone(by_three(3)).verdict();
    assert_eq!(verdict.outcome, Outcome::Allowed);
    assert!(verdict.detail.contains("broker 2, a replica of orders/0, stopped with an error"), "{}", verdict.detail);
}

#[test]
fn a_failed_log_directory_excuses_only_its_own_replicas() {
    let loses = |builder: TraceBuilder, of: PartitionId| {
        let fault = Annotation::Fault { id: 0, effects: vec![(Effect::Disk, name(2))] };
        builder
            .what(2, fault.into())
            .says(2, Event::LogDirectoryFailed { directory: "data2".into(), replicas: vec![of] })
    };
    let shrunk = |builder: TraceBuilder| builder.state(1, 3, Some(1), 1, &[1]).state(2, 3, Some(1), 1, &[1]);
    // The others go on without it, and it goes on with its other replicas.
    assert_eq!(shrunk(loses(served(), P)).verdict().outcome, Outcome::Kept);
    assert_eq!(loses(served(), PartitionId { index: 1, ..P }).verdict().outcome, Outcome::Kept);
    // It must not be counted any more, nor lead.
    broken(loses(served(), P), "orders/0 has broker 1 and broker 2 in sync instead of broker 1");
    let led = |builder: TraceBuilder| builder.state(1, 3, Some(2), 2, &[1, 2]).state(2, 3, Some(2), 2, &[1, 2]);
    broken(
        loses(led(served()), P),
        "orders/0 has no healthy leader (broker 1 is in sync and has been running since 0.0 s, but the active \
         controller, broker 1, elected no leader)",
    );
    // Nobody else may be elected.
    let last = |builder: TraceBuilder| builder.state(1, 3, None, 2, &[2]).state(2, 3, None, 2, &[2]);
    assert_eq!(loses(last(served()), P).verdict().outcome, Outcome::Allowed);
    // It was started again, and takes the directory as it is.
    let back = shrunk(loses(served(), P)).what(2, What::NodeStarted).applied(2, 3);
    assert_eq!(back.verdict().outcome, Outcome::Broken);
}

#[test]
fn a_stall_names_the_node_that_causes_it() {
    let third = |builder: TraceBuilder| {
        builder.says(3, Event::Recovered { partition: P, log_start: Offset(0), log_end: Offset(0), cut_bytes: 0 })
    };
    let assert_cause = |builder: TraceBuilder, cause: &str| {
        let verdict = builder.verdict();
        assert!(verdict.detail.contains(cause), "{verdict:?}");
    };
    let there = || third(begin()).quiet(&[1, 2, 3]);
    assert_cause(there(), "broker 3 does not follow broker 1");
    let follows = |builder: TraceBuilder| {
        let (epoch, leader) = (LeaderEpoch(1), BrokerId(1));
        builder.says(3, Event::BecameFollower { partition: P, epoch, leader, log_end: Offset(0) })
    };
    assert_cause(
        follows(there()).appends(1, 0, 5),
        "broker 3 has been a follower since 0.0 s, but stopped at offset 0 of 2",
    );
    assert_cause(follows(there()), "broker 1 never proposed to add it to the in-sync set");
}

#[test]
fn a_follower_with_other_or_more_batches_than_its_leader_is_called_diverged() {
    for (written, offset) in [(served().appends(3, 0, 6), 0), (served().appends(3, 0, 5).appends(3, 2, 6), 2)] {
        let follows = Event::BecameFollower {
            partition: P,
            epoch: LeaderEpoch(1),
            leader: BrokerId(1),
            log_end: Offset(offset + 2),
        };
        let builder = written.says(3, follows);
        let clue = invariants::Clue::Stalled { partition: P, node: name(3), before: Time(u64::MAX) };
        let cause = invariants::trace_back(&clue, &builder.entries, &[]).pop().unwrap();
        assert_eq!(cause.event, builder.index);
        assert!(cause.note.contains(&format!("should now truncate to offset {offset}")), "{cause:?}");
        let detail = builder.quiet(&[1, 2, 3]).acks(1).applied(3, 2).verdict().detail;
        assert!(detail.contains("the log of broker 3 has diverged"), "{detail}");
    }
}

#[test]
fn a_directory_that_fails_at_the_start_has_the_replicas_that_are_not_opened() {
    let fault = Annotation::Fault { id: 0, effects: vec![(Effect::Disk, name(2))] };
    let failed = Event::LogDirectoryFailed { directory: "data2".into(), replicas: Vec::new() };
    let restarted = || {
        let started = served().what(2, fault.clone().into()).what(2, What::NodeStarted).says(2, failed.clone());
        started.state(1, 3, Some(1), 1, &[1]).state(2, 3, Some(1), 1, &[1])
    };
    assert_eq!(restarted().verdict().outcome, Outcome::Kept);
    let opened = Event::Recovered { partition: P, log_start: Offset(0), log_end: Offset(2), cut_bytes: 0 };
    assert_eq!(restarted().says(2, opened).verdict().outcome, Outcome::Broken);
}
