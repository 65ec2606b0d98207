//! The replica role, input by input.

mod log_start;
mod reading;
mod rollback;
mod schedules;

use super::*;
use model::{EpochStart, ProducerId};

const LEADER: BrokerId = BrokerId(1);
const FOLLOWER: BrokerId = BrokerId(2);
const OTHER: BrokerId = BrokerId(3);
const GAP: SequenceError = SequenceError::OutOfOrder { producer: ProducerId(7), epoch: 0, expected: 3, asked: 5 };
const PARTITION: PartitionId = PartitionId { topic: model::TopicId(7), index: 0 };

/// A replica and the log that its shell would keep.
struct Bench {
    replica: Replica,
    local: BrokerId,
    now: Time,
    /// The epoch of every record: a log without its bytes.
    records: Vec<i32>,
    /// Those before are gone.
    start: i64,
    safe: usize,
    out: Vec<Output>,
    next_ticket: u64,
    in_sync_min: usize,
}

impl Bench {
    fn new(local: BrokerId) -> Bench {
        Bench::planted(local, Planted::NONE)
    }

    fn planted(local: BrokerId, planted: Planted) -> Bench {
        let replica = Replica::new(PARTITION, local, Duration::from_secs(10), planted, Offset(0));
        Bench {
            replica,
            local,
            now: Time(0),
            records: vec![],
            start: 0,
            safe: 0,
            out: vec![],
            next_ticket: 0,
            in_sync_min: 2,
        }
    }

    fn epochs(&self) -> Epochs {
        let records = self.records.iter().enumerate().skip(self.start as usize);
        let entry =
            |(offset, &epoch): (usize, &i32)| EpochStart { epoch: LeaderEpoch(epoch), start: Offset(offset as i64) };
        Epochs::from_entries(records.map(entry))
    }

    fn end(&self) -> Offset {
        Offset(self.records.len() as i64)
    }

    fn step(&mut self, input: Input) -> Vec<Output> {
        let epochs = self.epochs();
        let (start, safe_end) = (Offset(self.start), Offset(self.safe as i64));
        let log = LogView { start, end: self.end(), safe_end, epochs: &epochs };
        self.replica.step(self.now, log, input, &mut self.out);
        let outputs = std::mem::take(&mut self.out);
        for output in &outputs {
            if let Output::Truncate { to } = output {
                self.records.truncate(to.0 as usize);
                self.safe = self.safe.min(self.records.len());
            }
        }
        outputs
    }

    fn assign(&mut self, leader: BrokerId, epoch: i32, partition_epoch: i32, in_sync: &[BrokerId]) -> Vec<Output> {
        self.step(Input::Assigned(Assignment {
            leader: Some(leader),
            leader_epoch: LeaderEpoch(epoch),
            partition_epoch: PartitionEpoch(partition_epoch),
            replicas: vec![LEADER, FOLLOWER, OTHER],
            in_sync: in_sync.to_vec(),
            in_sync_min: self.in_sync_min,
        }))
    }

    /// Appends as leader; the outputs of the append and of its sync.
    fn produce(&mut self, count: usize, acks: Acks) -> Result<Vec<Output>, Refusal> {
        let mut outputs = self.produce_unsynced(count, acks)?;
        outputs.extend(self.sync());
        Ok(outputs)
    }

    fn produce_unsynced(&mut self, count: usize, acks: Acks) -> Result<Vec<Output>, Refusal> {
        let epoch = self.replica.admit(acks)?;
        let base = self.end();
        self.records.extend(std::iter::repeat_n(epoch.0, count));
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        Ok(self.step(Input::Appended { ticket, acks, base }))
    }

    /// A producer's batch leaves a gap.
    fn misfit(&mut self) -> Vec<Output> {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        self.step(Input::OutOfSequence { ticket, why: GAP })
    }

    fn sync(&mut self) -> Vec<Output> {
        self.safe = self.records.len();
        self.step(Input::Synced)
    }

    fn fetched_by(&mut self, replica: BrokerId, offset: i64, last_epoch: i32) -> Vec<Output> {
        self.fetched_after(None, replica, offset, last_epoch)
    }

    /// The same, by one that had read an answer that left at `sent_after`.
    fn fetched_after(
        &mut self,
        sent_after: Option<Time>,
        replica: BrokerId,
        offset: i64,
        last_epoch: i32,
    ) -> Vec<Output> {
        let leader_epoch = self.replica.leader_epoch();
        self.step(Input::Fetch(FollowerFetch {
            replica,
            broker_epoch: BrokerEpoch(1),
            leader_epoch,
            offset: Offset(offset),
            last_epoch: LeaderEpoch(last_epoch),
            log_start: Offset(0),
            sent_after,
        }))
    }

    fn with_log<T>(&self, ask: impl FnOnce(&Replica, LogView<'_>) -> T) -> T {
        let epochs = self.epochs();
        let (start, safe_end) = (Offset(self.start), Offset(self.safe as i64));
        ask(&self.replica, LogView { start, end: self.end(), safe_end, epochs: &epochs })
    }
}

fn replies(outputs: &[Output]) -> Vec<Result<Offset, Refusal>> {
    outputs
        .iter()
        .filter_map(|output| match output {
            Output::Reply { result, .. } => Some(*result),
            _ => None,
        })
        .collect()
}

fn proposals(outputs: &[Output]) -> Vec<Vec<BrokerId>> {
    outputs
        .iter()
        .filter_map(|output| match output {
            Output::AlterInSync(proposal) => Some(proposal.in_sync.iter().map(|(id, _)| *id).collect()),
            _ => None,
        })
        .collect()
}

#[test]
fn no_ack_before_every_in_sync_replica_holds_the_record() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER, OTHER]);
    assert_eq!(replies(&leader.produce(3, Acks::All).unwrap()), []);
    assert_eq!(replies(&leader.fetched_by(FOLLOWER, 3, 1)), []);
    assert_eq!(replies(&leader.fetched_by(OTHER, 2, 1)), []);
    assert_eq!(leader.replica.high_watermark(), Offset(2));
    assert_eq!(replies(&leader.fetched_by(OTHER, 3, 1)), [Ok(Offset(0))]);
}

#[test]
fn no_ack_before_the_leader_has_synced() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER]);
    assert_eq!(replies(&leader.produce_unsynced(1, Acks::Leader).unwrap()), []);
    assert_eq!(replies(&leader.produce_unsynced(1, Acks::All).unwrap()), []);
    assert_eq!(replies(&leader.fetched_by(FOLLOWER, 2, 1)), []);
    assert_eq!(replies(&leader.sync()), [Ok(Offset(0)), Ok(Offset(1))]);
}

#[test]
fn too_few_in_sync_replicas_refuse_acks_all_and_commit_nothing() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER]);
    assert_eq!(leader.produce(1, Acks::All).unwrap_err(), Refusal::NotEnoughReplicas);
    assert_eq!(replies(&leader.produce(1, Acks::Leader).unwrap()), [Ok(Offset(0))]);
    assert_eq!(leader.replica.high_watermark(), Offset(0));
}

#[test]
fn a_new_min_insync_replicas_applies_at_once_without_a_new_partition_epoch() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER]);
    leader.produce(1, Acks::Leader).unwrap();
    leader.in_sync_min = 1;
    let outputs = leader.assign(LEADER, 1, 1, &[LEADER]);
    assert!(outputs.contains(&Output::HighWatermark { to: Offset(1) }));
    leader.in_sync_min = 2;
    leader.assign(LEADER, 1, 1, &[LEADER]);
    assert_eq!(leader.produce(1, Acks::All).unwrap_err(), Refusal::NotEnoughReplicas);
    leader.produce(1, Acks::Leader).unwrap();
    assert_eq!(leader.replica.high_watermark(), Offset(1));
}

#[test]
fn a_deposed_leader_responds_that_the_outcome_is_unknown() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER]);
    leader.produce(1, Acks::All).unwrap();
    let outputs = leader.assign(FOLLOWER, 2, 2, &[FOLLOWER, LEADER]);
    assert_eq!(replies(&outputs), [Err(Refusal::NotLeaderOrFollower)]);
    assert_eq!(leader.produce(1, Acks::All).unwrap_err(), Refusal::NotLeaderOrFollower);
}

#[test]
fn a_removed_replica_responds_that_the_outcome_is_unknown_and_stops_serving() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER]);
    leader.produce(1, Acks::All).unwrap();
    // A follower may have the batch, and may lead next.
    assert_eq!(replies(&leader.step(Input::Removed)), [Err(Refusal::NotLeaderOrFollower)]);
    assert_eq!(leader.produce(1, Acks::Leader).unwrap_err(), Refusal::NotLeaderOrFollower);
}

#[test]
fn a_fetch_of_another_epoch_is_refused_and_not_counted() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 5, 1, &[LEADER, FOLLOWER]);
    leader.produce(1, Acks::All).unwrap();
    for (epoch, refusal) in [(4, Refusal::FencedLeaderEpoch), (6, Refusal::UnknownLeaderEpoch)] {
        let outputs = leader.step(Input::Fetch(FollowerFetch {
            replica: FOLLOWER,
            broker_epoch: BrokerEpoch(1),
            leader_epoch: LeaderEpoch(epoch),
            offset: Offset(1),
            last_epoch: LeaderEpoch(5),
            log_start: Offset(0),
            sent_after: None,
        }));
        assert_eq!(outputs, [Output::FetchRefused(refusal)]);
    }
    assert_eq!(leader.replica.high_watermark(), Offset(0));
}

#[test]
fn a_diverged_follower_truncates_by_epoch_and_not_by_high_watermark() {
    let mut leader = Bench::new(LEADER);
    leader.records = vec![1, 1, 1, 3];
    leader.safe = 4;
    leader.assign(LEADER, 4, 1, &[LEADER, FOLLOWER]);
    let outputs = leader.fetched_by(FOLLOWER, 5, 2);
    assert_eq!(outputs, [Output::FetchRefused(Refusal::Diverging { epoch: LeaderEpoch(1), end: Offset(3) })]);

    let mut follower = Bench::new(FOLLOWER);
    follower.records = vec![1, 1, 1, 2, 2];
    follower.safe = 5;
    follower.assign(LEADER, 4, 1, &[LEADER, FOLLOWER]);
    assert_eq!(follower.records.len(), 5, "a new leader alone cuts nothing");
    let diverging =
        || Input::Diverging { leader_epoch: LeaderEpoch(4), epoch: LeaderEpoch(1), end: Offset(3), leader_start: None };
    assert_eq!(follower.step(diverging()), [], "it first tells the leader that it has all of epoch 1");
    assert_eq!(leader.fetched_by(FOLLOWER, 5, 1), outputs);
    follower.step(diverging());
    assert_eq!(follower.records, [1, 1, 1]);
}

#[test]
fn a_response_to_a_stale_request_changes_nothing() {
    let mut follower = Bench::new(FOLLOWER);
    follower.records = vec![1, 1];
    follower.safe = 2;
    follower.assign(LEADER, 4, 1, &[LEADER, FOLLOWER]);
    follower.step(Input::Diverging {
        leader_epoch: LeaderEpoch(3),
        epoch: LeaderEpoch(0),
        end: Offset(0),
        leader_start: None,
    });
    assert_eq!(follower.records, [1, 1]);
    let epochs = follower.epochs();
    let log = LogView { start: Offset(0), end: Offset(2), safe_end: Offset(2), epochs: &epochs };
    assert_eq!(follower.replica.admit_fetched(log, LeaderEpoch(3), Offset(2)), Err(Refusal::FencedLeaderEpoch));
    assert_eq!(follower.replica.admit_fetched(log, LeaderEpoch(4), Offset(1)), Err(Refusal::OffsetOutOfRange));
    assert_eq!(follower.replica.admit_fetched(log, LeaderEpoch(4), Offset(2)), Ok(()));
}

#[test]
fn the_high_watermark_waits_until_the_controller_removes_a_lagging_follower() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER, OTHER]);
    leader.produce(2, Acks::All).unwrap();
    leader.now = Time::ZERO + Duration::from_secs(9);
    assert_eq!(proposals(&leader.fetched_by(FOLLOWER, 2, 1)), Vec::<Vec<BrokerId>>::new());
    leader.now = Time::ZERO + Duration::from_secs(11);
    assert_eq!(proposals(&leader.step(Input::Tick)), [vec![LEADER, FOLLOWER]]);
    assert_eq!(leader.replica.high_watermark(), Offset(0), "the controller has not agreed yet");
    let outputs = leader.assign(LEADER, 1, 2, &[LEADER, FOLLOWER]);
    assert_eq!(replies(&outputs), [Ok(Offset(0))]);
}

#[test]
fn a_follower_rejoins_only_after_reaching_the_start_of_the_leaders_epoch() {
    let mut leader = Bench::new(LEADER);
    leader.records = vec![1; 5];
    leader.safe = 5;
    leader.assign(LEADER, 2, 1, &[LEADER, FOLLOWER]);
    assert_eq!(proposals(&leader.fetched_by(OTHER, 4, 1)), Vec::<Vec<BrokerId>>::new());
    assert_eq!(proposals(&leader.fetched_by(OTHER, 5, 1)), [vec![LEADER, FOLLOWER, OTHER]]);
}

#[test]
fn a_fenced_follower_does_not_keep_another_out_of_the_in_sync_set() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER]);
    assert_eq!(proposals(&leader.fetched_by(OTHER, 0, -1)), [vec![LEADER, OTHER]]);
    // The controller refuses: that broker is fenced by now.
    leader.step(Input::InSyncRefused { partition_epoch: PartitionEpoch(1) });
    assert_eq!(proposals(&leader.step(Input::Tick)), Vec::<Vec<BrokerId>>::new());
    assert_eq!(proposals(&leader.fetched_by(FOLLOWER, 0, -1)), [vec![LEADER, FOLLOWER]]);
}

#[test]
fn a_leader_does_not_propose_a_follower_that_it_knows_to_be_fenced() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER]);
    leader.replica.set_active(OTHER, false);
    assert_eq!(proposals(&leader.fetched_by(OTHER, 0, -1)), Vec::<Vec<BrokerId>>::new());
    leader.replica.set_active(OTHER, true);
    assert_eq!(proposals(&leader.fetched_by(OTHER, 0, -1)), [vec![LEADER, OTHER]]);
}

#[test]
fn a_proposal_in_doubt_holds_the_high_watermark_until_metadata_resolves_it() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER]);
    assert_eq!(proposals(&leader.fetched_by(OTHER, 0, -1)), [vec![LEADER, FOLLOWER, OTHER]]);
    leader.step(Input::InSyncInDoubt { partition_epoch: PartitionEpoch(1) });
    leader.produce(1, Acks::All).unwrap();
    let outputs = leader.fetched_by(FOLLOWER, 1, 1);
    assert_eq!(leader.replica.high_watermark(), Offset(0), "the third may be in sync by now");
    assert_eq!(proposals(&outputs), [vec![LEADER, FOLLOWER]], "and the next word must be ours");
    leader.step(Input::InSyncRefused { partition_epoch: PartitionEpoch(1) });
    assert_eq!(leader.replica.high_watermark(), Offset(0), "only the second proposal was refused");
    leader.assign(LEADER, 1, 2, &[LEADER, FOLLOWER]);
    assert_eq!(leader.replica.high_watermark(), Offset(1));
}

#[test]
fn the_committed_end_of_a_new_leader_is_unknown_until_its_own_start_is_committed() {
    let mut leader = Bench::new(LEADER);
    leader.records = vec![1; 3];
    leader.safe = 3;
    leader.assign(LEADER, 2, 1, &[LEADER, FOLLOWER]);
    assert_eq!(leader.replica.committed_end(LeaderEpoch(2)), Err(Refusal::OffsetNotAvailable));
    leader.fetched_by(FOLLOWER, 3, 1);
    assert_eq!(leader.replica.committed_end(LeaderEpoch(2)), Ok(Offset(3)));
    assert_eq!(leader.replica.committed_end(LeaderEpoch(1)), Err(Refusal::FencedLeaderEpoch));
}

#[test]
fn a_fully_deleted_epoch_ends_at_the_log_start() {
    let mut leader = Bench::new(LEADER);
    (leader.records, leader.start, leader.safe) = (vec![1; 10], 10, 10);
    leader.assign(LEADER, 2, 1, &[LEADER]);
    let end_of = |leader: &Bench, epoch| {
        leader.with_log(|replica, log| replica.end_of_epoch(log, LeaderEpoch(2), LeaderEpoch(epoch)))
    };
    // The log is empty, and after that it has records of a newer epoch alone.
    assert_eq!(end_of(&leader, 1), Ok(Some((LeaderEpoch(1), Offset(10)))));
    leader.produce(3, Acks::Leader).unwrap();
    assert_eq!(end_of(&leader, 1), Ok(Some((LeaderEpoch(1), Offset(10)))));
    assert_eq!(end_of(&leader, 2), Ok(Some((LeaderEpoch(2), Offset(13)))));
    assert_eq!(end_of(&leader, -1), Ok(None));
}

#[test]
fn a_forgotten_ticket_gets_no_response() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER]);
    leader.produce(1, Acks::All).unwrap();
    leader.step(Input::Forget { ticket: Ticket(0) });
    assert_eq!(replies(&leader.fetched_by(FOLLOWER, 1, 1)), []);
}

#[test]
fn a_gap_is_reported_once_every_in_sync_replica_has_fetched_after_it() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER, OTHER]);
    leader.now = Time(5);
    assert_eq!(replies(&leader.misfit()), []);
    // What was sent before, or nobody knows when, proves nothing.
    assert_eq!(replies(&leader.fetched_after(Some(Time(4)), FOLLOWER, 0, -1)), []);
    assert_eq!(replies(&leader.fetched_after(None, FOLLOWER, 0, -1)), []);
    assert_eq!(replies(&leader.fetched_after(Some(Time(5)), OTHER, 0, -1)), []);
    assert_eq!(replies(&leader.fetched_after(Some(Time(5)), FOLLOWER, 0, -1)), [Err(Refusal::OutOfSequence(GAP))]);
    assert_eq!(replies(&leader.fetched_after(Some(Time(9)), FOLLOWER, 0, -1)), []);
}

#[test]
fn confirming_leadership_waits_for_every_in_sync_replica() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER]);
    leader.now = Time(5);
    assert_eq!(replies(&leader.step(Input::Question { ticket: Ticket(7) })), []);
    assert_eq!(replies(&leader.fetched_after(Some(Time(4)), FOLLOWER, 0, -1)), []);
    assert_eq!(replies(&leader.fetched_after(Some(Time(5)), FOLLOWER, 0, -1)), [Ok(Offset(0))]);
    leader.step(Input::Question { ticket: Ticket(8) });
    // With too few in sync it cannot be certain, and nobody waits for that.
    assert_eq!(replies(&leader.assign(LEADER, 1, 2, &[LEADER])), [Err(Refusal::NotEnoughReplicas)]);
    assert_eq!(replies(&leader.step(Input::Question { ticket: Ticket(9) })), [Err(Refusal::NotEnoughReplicas)]);
    leader.assign(LEADER, 1, 3, &[LEADER, FOLLOWER]);
    leader.step(Input::Question { ticket: Ticket(10) });
    assert_eq!(replies(&leader.assign(FOLLOWER, 2, 4, &[LEADER, FOLLOWER])), [Err(Refusal::NotLeaderOrFollower)]);
}

#[test]
fn a_gap_report_waits_only_for_the_current_in_sync_followers() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER, OTHER]);
    leader.misfit();
    assert_eq!(replies(&leader.fetched_after(Some(Time(0)), FOLLOWER, 0, -1)), []);
    assert_eq!(replies(&leader.assign(LEADER, 1, 2, &[LEADER, FOLLOWER])), [Err(Refusal::OutOfSequence(GAP))]);
    // Below the minimum somebody outside may be elected.
    leader.assign(LEADER, 1, 3, &[LEADER]);
    assert_eq!(replies(&leader.misfit()), []);
    leader.in_sync_min = 1;
    assert_eq!(replies(&leader.assign(LEADER, 1, 4, &[LEADER])), [Err(Refusal::OutOfSequence(GAP))]);
    assert_eq!(replies(&leader.misfit()), [Err(Refusal::OutOfSequence(GAP))]);
}

#[test]
fn a_deposed_leader_reports_no_gap() {
    let mut leader = Bench::new(LEADER);
    leader.assign(LEADER, 1, 1, &[LEADER, FOLLOWER]);
    leader.misfit();
    assert_eq!(replies(&leader.assign(FOLLOWER, 2, 2, &[LEADER, FOLLOWER])), [Err(Refusal::NotLeaderOrFollower)]);
    assert_eq!(replies(&leader.misfit()), [Err(Refusal::NotLeaderOrFollower)]);
}
