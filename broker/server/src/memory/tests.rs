use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use proptest::prelude::*;

use super::*;

/// Clients may use 700 bytes of it, and more than 200 at once is oversized.
const LIMIT: usize = 800;

fn memory() -> Arc<Memory> {
    Arc::new(Memory::new(LIMIT, Planted::NONE))
}

fn at(seconds: u64) -> Time {
    Time::ZERO + Duration::from_secs(seconds)
}

fn take(memory: &Arc<Memory>, bytes: usize) -> Result<Charge, Waiting> {
    Account::new(memory).take(Need::at_once(bytes))
}

fn waiting(taken: Result<Charge, Waiting>) -> Waiting {
    taken.err().expect("it has to wait")
}

#[test]
fn requests_get_memory_in_arrival_order() {
    let memory = memory();
    let _rest = Account::new(&memory).charge(550);
    let first = Account::new(&memory).charge(100);
    let (mut large, mut small) = (waiting(take(&memory, 150)), waiting(take(&memory, 10)));
    drop(first);
    let large = large.granted().now_or_never().unwrap();
    assert!(small.granted().now_or_never().is_none());
    drop(large);
    assert_eq!(small.granted().now_or_never().unwrap().bytes(), 10);
}

#[test]
fn a_closed_connection_releases_its_queue_position_and_unclaimed_memory() {
    let memory = memory();
    let full = Account::new(&memory).charge(600);
    let (first, second) = (waiting(take(&memory, 200)), waiting(take(&memory, 100)));
    drop(first);
    assert_eq!((memory.usage().transfers, memory.usage().waiting), (700, 0));
    drop((second, full));
    assert_eq!(memory.usage().transfers, 0);
}

#[test]
fn nodes_keep_their_reserve_whatever_clients_hold() {
    let memory = memory();
    let _clients = Account::new(&memory).charge(2 * LIMIT);
    let _queued = waiting(take(&memory, 1));
    let node = Account::new(&memory);
    node.belongs_to_a_node();
    let reserve = node.take(Need::at_once(100));
    assert!(reserve.is_ok() && node.take(Need::at_once(1)).is_err());
}

#[test]
fn oversized_requests_are_served_one_at_a_time_and_hold_up_no_others() {
    let memory = memory();
    let first = take(&memory, 10 * LIMIT).ok().unwrap();
    let mut second = waiting(take(&memory, 201));
    assert!(take(&memory, 200).is_ok());
    drop(first);
    assert!(second.granted().now_or_never().is_some());
}

#[test]
fn state_takes_memory_from_requests_but_never_all() {
    let memory = memory();
    memory.set_state(at(0), StateBytes { producers: 0, aborted: 10 * LIMIT }, LIMIT);
    let first = take(&memory, 200);
    assert!(first.is_ok() && take(&memory, 101).is_err());
    assert!(!memory.producers.refuses_unknown(0));
}

#[test]
fn a_refused_first_batch_can_come_again_before_those_behind_it() {
    let (memory, day) = (memory(), Duration::from_secs(86_400));
    let after = |seconds, producers| {
        memory.set_state(at(seconds), StateBytes { producers, aborted: 0 }, LIMIT);
        let limit = &memory.producers;
        (limit.refuses_unknown(0), limit.refuses_unknown(5), limit.expiration(day) < day)
    };
    assert_eq!(after(0, 299), (false, false, false));
    assert_eq!(after(1, 399), (false, false, true));
    assert_eq!(after(2, 400), (true, true, true));
    assert_eq!(after(3, 0), (false, true, false));
    assert_eq!(after(32, 0), (false, false, false));
}

#[test]
fn only_connections_that_hold_memory_without_progress_are_closed() {
    let memory = memory();
    let accounts @ [idle, stalled, slow, blocked] = &[(); 4].map(|()| Account::new(&memory));
    let _held = [idle.charge(0), stalled.charge(300), slow.charge(300), blocked.charge(50)];
    let mut more = waiting(blocked.take(Need { total: 200, held: 50, step: 50 }));
    let mut more = std::pin::pin!(more.granted());
    assert!(more.as_mut().now_or_never().is_none());
    let mut stalls = Stalls::default();
    let mut check = |seconds, grants| {
        slow.made_progress();
        stalls.check(at(seconds), grants, (0..).zip(accounts.iter().map(|account| &**account)))
    };
    assert!(check(0, 0).is_empty() && check(9, 0).is_empty());
    assert_eq!([check(10, 0), check(20, 1), check(39, 1)], [[1], [1], [1]]);
    assert_eq!(check(40, 1), [1, 3], "the queue has not moved for 20 seconds");
}

proptest! {
    #[test]
    fn requests_that_arrive_in_pieces_all_finish_within_the_budget(
        totals in prop::collection::vec(1_usize..260, 1..60),
        turns in prop::collection::vec((any::<prop::sample::Index>(), 1_usize..80), 0..400),
    ) {
        let memory = memory();
        let request = |total| (Account::new(&memory), total, Vec::<Charge>::new(), None::<Waiting>);
        let mut open: Vec<_> = totals.into_iter().map(request).collect();
        let mut turns = turns.into_iter();
        let mut idle_turns = 0;
        while !open.is_empty() {
            let turn = turns.next().map(|(index, step)| (index.index(open.len()), step));
            let (number, step) = turn.unwrap_or((idle_turns, 40));
            prop_assert!(number < open.len(), "all {} requests wait", open.len());
            let (account, total, steps, waiting) = &mut open[number];
            let held: usize = steps.iter().map(Charge::bytes).sum();
            if held == *total {
                open.remove(number);
                idle_turns = 0;
                continue;
            }
            let need = Need { total: *total, held, step: step.min(*total - held) };
            let granted = match waiting.take() {
                Some(mut place) => place.granted().now_or_never().ok_or(place),
                None => account.take(need),
            };
            match granted {
                Ok(charge) => (_, idle_turns) = (steps.push(charge), 0),
                Err(place) => (*waiting, idle_turns) = (Some(place), idle_turns + usize::from(turn.is_none())),
            }
        }
        let Some(Event::MemoryUsed { peak, .. }) = memory.report() else { return Ok(()) };
        prop_assert!(peak <= 700 && memory.usage().transfers == 0);
    }
}
