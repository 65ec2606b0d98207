use std::ops::Range;
use std::time::Duration;

use model::AcknowledgeType::{self, *};
use model::{LeaderEpoch, Offset, PartitionId, Planted, ShareProgress, Time, TopicId};
use proptest::prelude::*;

use super::*;

const LIMITS: Limits = Limits { deliveries: 5, locks: 100 };
const LOCK_END: Time = Time(1_000);

fn offsets(range: Range<i64>) -> Range<Offset> {
    Offset(range.start)..Offset(range.end)
}

/// A share-partition, and the batches of its log.
struct Queue {
    partition: SharePartition,
    log: Vec<LogBatch>,
}

impl Queue {
    fn of(batches: impl IntoIterator<Item = (i64, i64)>) -> Queue {
        let log =
            batches.into_iter().map(|(start, end)| LogBatch { offsets: offsets(start..end), is_deliverable: true });
        Queue { partition: SharePartition::new(Offset::ZERO, &[], LIMITS, Planted::NONE), log: log.collect() }
    }

    fn acquire(&mut self, member: &str, records_max: i64, takes_whole_batches: bool) -> Vec<(Range<i64>, i16)> {
        let Some(from) = self.partition.next_offset() else { return Vec::new() };
        let read = &self.log[self.log.partition_point(|batch| batch.offsets.end <= from)..];
        let demand = Demand { member: member.into(), records_max, takes_whole_batches, until: LOCK_END };
        let acquired = self.partition.acquire(&demand, from, read).into_iter();
        acquired.map(|one| (one.offsets.start.0..one.offsets.end.0, one.delivery_count)).collect()
    }

    fn take(&mut self, member: &str, records_max: i64) -> Vec<(Range<i64>, i16)> {
        self.acquire(member, records_max, false)
    }

    fn acknowledge(&mut self, member: &str, all: &[(Range<i64>, AcknowledgeType)]) -> Result<(), AcknowledgeError> {
        let all: Vec<_> =
            all.iter().cloned().map(|(range, kind)| Acknowledgement { offsets: offsets(range), kind }).collect();
        self.partition.acknowledge(member, &all, Time(2_000)).map(drop)
    }

    fn store(&mut self) -> ShareProgress {
        self.partition.on_stored(self.partition.version());
        self.partition.progress()
    }
}

#[test]
fn only_a_record_limit_cuts_through_a_batch() {
    let mut queue = Queue::of([(0, 10), (10, 20), (20, 30)]);
    assert_eq!(queue.take("a", 3), [(0..3, 1)]);
    assert_eq!(queue.acquire("b", 8, true), [(3..20, 1)]);
}

#[test]
fn a_released_record_waits_until_its_count_is_stored() {
    let mut queue = Queue::of([(0, 3)]);
    queue.take("a", 3);
    queue.acknowledge("a", &[(0..1, Accept), (1..2, Release), (2..3, Reject)]).unwrap();
    assert_eq!(queue.take("b", 3), []);
    assert_eq!(queue.store().to_string(), "start offset 1, 1..2 available after delivery 1, 2..3 archived");
    assert_eq!(queue.take("b", 3), [(1..2, 2)]);
}

#[test]
fn a_refused_acknowledgement_changes_nothing() {
    let mut queue = Queue::of([(0, 10)]);
    queue.take("a", 3);
    queue.take("b", 3);
    for (second, error) in [
        (2..4, AcknowledgeError::NotHeld(Offset(3))),
        (1..3, AcknowledgeError::NotHeld(Offset(1))),
        (2..i64::MAX, AcknowledgeError::NotDelivered(Offset(6))),
    ] {
        assert_eq!(queue.acknowledge("a", &[(0..2, Accept), (second, Accept)]), Err(error));
        assert_eq!(queue.store().to_string(), "start offset 0");
    }
}

#[test]
fn only_renewed_locks_outlast_their_deadline() {
    let mut queue = Queue::of([(0, 4)]);
    queue.take("a", 4);
    queue.acknowledge("a", &[(1..2, Renew)]).unwrap();
    assert_eq!(queue.partition.expire(Time(999)), []);
    assert_eq!(queue.partition.expire(LOCK_END), [offsets(0..1), offsets(2..4)]);
    assert_eq!(queue.partition.deadline(), Some(Time(2_000)));
}

#[test]
fn a_record_that_crashes_its_workers_is_archived_alone() {
    let (mut queue, mut accepted, mut crashes) = (Queue::of([(0, 16)]), 0, Vec::new());
    while let [(range, _)] = &queue.acquire("a", 500, true)[..] {
        if range.contains(&5) {
            crashes.push(range.clone());
            queue.partition.release_member("a");
        } else {
            accepted += range.end - range.start;
            queue.acknowledge("a", &[(range.clone(), Accept)]).unwrap();
        }
        queue.store();
    }
    assert_eq!((accepted, crashes), (15, vec![0..16, 0..16, 0..16, 0..8, 5..6]));
    assert_eq!(queue.store().to_string(), "start offset 16");
}

#[test]
fn the_lock_limit_bounds_the_window_even_in_one_huge_batch() {
    let mut queue = Queue::of([(0, 1_000_000)]);
    assert_eq!(queue.acquire("a", 500, true), [(0..200, 1)]);
    queue.acknowledge("a", &[(1..200, Accept)]).unwrap();
    assert_eq!(queue.partition.next_offset(), None, "the oldest record is not finished");
    queue.acknowledge("a", &[(0..1, Accept)]).unwrap();
    assert_eq!(queue.take("a", 500), [(200..300, 1)]);
}

#[test]
fn holes_markers_and_deleted_records_are_skipped() {
    const FAR: i64 = 1 << 50;
    let mut queue = Queue::of([(FAR, FAR + 1), (FAR + 1, FAR + 9)]);
    queue.log[0].is_deliverable = false;
    assert_eq!(queue.take("a", 2), [(FAR + 1..FAR + 3, 1)]);
    queue.partition.skip_to(Offset(FAR + 5));
    assert_eq!(queue.acknowledge("a", &[(FAR + 1..FAR + 3, Release)]), Ok(()));
    assert_eq!(queue.take("a", 1), [(FAR + 5..FAR + 6, 1)]);
}

#[test]
fn a_start_offset_far_beyond_the_log_is_harmless() {
    let mut partition = SharePartition::new(Offset(i64::MAX), &[], LIMITS, Planted::NONE);
    let all = [Acknowledgement { offsets: offsets(-1..i64::MAX), kind: Accept }];
    assert_eq!(partition.acknowledge("a", &all, LOCK_END), Ok(Vec::new()));
    assert_eq!((partition.next_offset(), partition.progress().start), (Some(Offset(i64::MAX)), Some(Offset(i64::MAX))));
}

/// Returns the stored progress afterwards.
fn operate(coordinator: &mut ShareCoordinator, operation: Operation) -> Result<Option<ShareProgress>, StateError> {
    let key = ShareKey { group: "workers".into(), partition: PartitionId { topic: TopicId(7), index: 0 } };
    coordinator.decide(&key, &operation)?.into_iter().for_each(|record| coordinator.apply(record));
    Ok(coordinator.states().get(&key).map(|state| state.progress.clone()))
}

#[test]
fn delayed_requests_do_not_undo_later_ones() {
    let mut coordinator = ShareCoordinator::new(Planted::NONE);
    let mut start_after = |operation| operate(&mut coordinator, operation).map(|all| Some(all?.start?.0));
    let reset = |state_epoch, start: Option<i64>| Operation::Initialize { state_epoch, start: start.map(Offset) };
    let write = |state_epoch, start| Operation::Write(StoredState::starting_at(state_epoch, Some(Offset(start))));
    assert_eq!(start_after(write(1, 9)), Err(StateError::NotInitialized));
    assert_eq!(start_after(reset(2, Some(3))), Ok(Some(3)));
    assert_eq!(start_after(write(1, 9)), Err(StateError::FencedStateEpoch));
    assert_eq!(start_after(write(2, 7)), Ok(Some(7)));
    assert_eq!(start_after(reset(2, Some(3))), Ok(Some(7)));
    assert_eq!(start_after(Operation::Delete { state_epoch: 1 }), Err(StateError::FencedStateEpoch));
    assert_eq!(start_after(Operation::Read { leader_epoch: LeaderEpoch(1) }), Ok(Some(7)));
    assert_eq!(start_after(write(2, 8)), Err(StateError::FencedLeaderEpoch));
    assert_eq!(start_after(reset(3, None)), Ok(Some(7)), "a group that has lost its metadata keeps its progress");
    assert_eq!(start_after(Operation::Delete { state_epoch: 4 }), Ok(None));
}

#[test]
fn state_that_was_lost_to_damage_starts_over() {
    let mut coordinator = ShareCoordinator::new(Planted::NONE);
    coordinator.apply_gap();
    let read = operate(&mut coordinator, Operation::Read { leader_epoch: LeaderEpoch(4) });
    assert_eq!(read.unwrap().unwrap().start, Some(Offset::ZERO));
}

#[test]
fn durations_are_read_as_in_java() {
    let parse = |text: &str| OffsetReset::parse(&format!("by_duration:{text}"));
    assert_eq!(parse("P2DT3H4M"), Some(OffsetReset::ByDuration(Duration::from_secs(183_840))));
    assert_eq!(parse("pt0.5s"), Some(OffsetReset::ByDuration(Duration::from_millis(500))));
    for wrong in ["", "P", "PT", "P1M", "P1DT", "PT1S1H", "PT-1S", "PT1.5H", "PTinfS", "1h"] {
        assert_eq!(parse(wrong), None, "{wrong}");
    }
}

proptest! {
    #[test]
    fn writes_in_any_order_give_the_last_state(
        steps in prop::collection::vec((0..2_usize, 1..30_i64, 0..6_i8, any::<u8>()), 1..80),
    ) {
        let (mut queue, mut writes) = (Queue::of((0..100).map(|batch| (10 * batch, 10 * batch + 7))), Vec::new());
        for (member, count, code, arrival) in steps {
            let member = ["a", "b"][member];
            for (range, _) in queue.take(member, count) {
                match AcknowledgeType::from_code(code) {
                    Some(kind) => queue.acknowledge(member, &[(range, kind)]).unwrap(),
                    None => _ = queue.partition.release_member(member),
                }
            }
            writes.push((arrival, queue.store()));
        }
        let (last, mut coordinator) = (queue.store(), ShareCoordinator::new(Planted::NONE));
        let mut stored = operate(&mut coordinator, Operation::Initialize { state_epoch: 1, start: None });
        writes.sort_by_key(|(arrival, _)| *arrival);
        for (_, progress) in writes {
            stored = operate(
                &mut coordinator, Operation::Write(StoredState { progress, ..StoredState::starting_at(1, None) }),
            );
        }
        prop_assert_eq!(stored, Ok(Some(last.clone())));
        prop_assert_eq!(
            SharePartition::new(last.start.unwrap(), &last.batches, LIMITS, Planted::NONE).progress(), last
        );
    }

    #[test]
    fn a_log_of_updates_gives_the_same_state_however_far_it_is_compacted(
        steps in prop::collection::vec((0..97_i64, 1..4_i64, 1..4_i8), 60..120),
        compacted: prop::sample::Index,
    ) {
        let key = ShareKey { group: "workers".into(), partition: PartitionId { topic: TopicId(1), index: 0 } };
        let (mut queue, mut coordinator, mut log) =
            (Queue::of([(0, 100)]), ShareCoordinator::new(Planted::NONE), Vec::new());
        for (first, count, code) in steps {
            queue.take("a", 100);
            let _or_is_finished =
                queue.acknowledge("a", &[(first..first + count, AcknowledgeType::from_code(code).unwrap())]);
            let state = StoredState { progress: queue.store(), ..StoredState::starting_at(1, None) };
            let record = StateRecord { key: key.clone(), state: Some(state.clone()) };
            for record in coordinator.as_update_or_snapshot(record) {
                coordinator.apply_logged(record.clone());
                log.push(record);
            }
            prop_assert_eq!(&coordinator.states()[&key], &state);
        }
        prop_assert!(log.iter().any(|record| record.update.is_some()));
        let (end, mut replayed) = (compacted.index(log.len() + 1), ShareCoordinator::new(Planted::NONE));
        for (index, record) in log.iter().enumerate() {
            if log[..end].iter().skip(index + 1).all(|later| later.update != record.update) {
                replayed.apply_logged(record.clone());
            }
        }
        prop_assert_eq!(replayed.states(), coordinator.states());
    }

    #[test]
    fn no_duration_panics(text in "by_duration:[PpTDHMS0-9.é-]{0,30}") {
        let _either = OffsetReset::parse(&text);
    }
}
