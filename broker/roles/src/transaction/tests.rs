#![allow(clippy::unwrap_used, reason = "a test may fail where it stands")]

mod epochs;

use proptest::prelude::*;

use super::*;

const MINUTE: Duration = Duration::from_secs(60);

/// A coordinator, its log, and the markers that are to be written.
struct World {
    transactions: Transactions,
    log: Vec<Record>,
    to_write: Vec<Markers>,
    now: Time,
    next: u64,
}

fn settings() -> Settings {
    Settings { timeout_max: 15 * MINUTE, expiration: 10_000 * MINUTE, planted: Planted::NONE }
}

impl World {
    fn new() -> World {
        let transactions = Transactions::new(settings(), Time::ZERO);
        World { transactions, log: Vec::new(), to_write: Vec::new(), now: Time::ZERO, next: 0 }
    }

    fn moment(&self) -> Moment {
        Moment { now: self.now, clock: Timestamp((self.now.0 / 1_000_000) as i64) }
    }

    /// The answers that come of it, by their tickets.
    fn step(&mut self, input: Input) -> Vec<(Ticket, Result<Answer, Refusal>)> {
        let mut out = Vec::new();
        self.transactions.step(self.moment(), input, &mut out);
        let mut answers = Vec::new();
        for output in out {
            match output {
                Output::Append(record) => self.log.push(record),
                Output::Mark(markers) => self.to_write.push(markers),
                Output::Reply { ticket, answer, .. } => answers.push((ticket, answer)),
                Output::Witness(_) => {}
            }
        }
        answers
    }

    fn ask(&mut self, ask: Ask) -> Option<Result<Answer, Refusal>> {
        self.next += 1;
        let ticket = Ticket(self.next);
        self.step(Input::Asked { ticket, ask: Box::new(ask) })
            .into_iter()
            .find(|(to, _)| *to == ticket)
            .map(|one| one.1)
    }

    fn begin(&mut self) -> Option<Result<Answer, Refusal>> {
        let spare = Some(ProducerId(1_000 + self.next as i64));
        self.ask(Ask::Begin { id: "billing".into(), timeout: MINUTE, known: None, spare })
    }

    fn producer(&mut self) -> Writer {
        match self.begin() {
            Some(Ok(Answer::Producer(producer, epoch))) => Writer { id: "billing".into(), producer, epoch },
            other => panic!("no producer: {other:?}"),
        }
    }

    fn add(&mut self, writer: &Writer) -> Option<Result<Answer, Refusal>> {
        self.ask(Ask::Add { writer: writer.clone(), partitions: vec![("orders".into(), 0)] })
    }

    fn end(&mut self, writer: &Writer, is_commit: bool, bumps_epoch: bool) -> Option<Result<Answer, Refusal>> {
        let spare = Some(ProducerId(2_000 + self.next as i64));
        self.ask(Ask::End { writer: writer.clone(), is_commit, bumps_epoch, spare })
    }

    /// All markers arrive.
    fn write_markers(&mut self) -> Vec<(Ticket, Result<Answer, Refusal>)> {
        let markers = std::mem::take(&mut self.to_write);
        markers.into_iter().flat_map(|markers| self.step(Input::Marked(markers))).collect()
    }

    /// Another coordinator takes over, with nothing but the log.
    fn fail_over(&mut self) {
        let mut next = Transactions::new(settings(), self.now);
        self.log.iter().cloned().for_each(|record| next.replay(record));
        assert!(self.transactions.is_as_told(&next));
        let mut out = Vec::new();
        next.take_over(self.moment(), &mut out);
        self.transactions = next;
        self.to_write =
            out.into_iter().filter_map(|one| if let Output::Mark(one) = one { Some(one) } else { None }).collect();
    }

    fn pass(&mut self, duration: Duration) {
        self.now = self.now + duration;
        while self.transactions.deadline() <= self.now {
            self.step(Input::Tick);
        }
    }

    fn status(&self) -> Status {
        self.transactions.by_id["billing"].state.status
    }
}

#[test]
fn a_transaction_is_decided_before_its_markers_and_complete_after_all_of_them() {
    let mut world = World::new();
    let writer = world.producer();
    assert_eq!(world.add(&writer), Some(Ok(Answer::Done)));
    assert_eq!(world.end(&writer, true, false), Some(Ok(Answer::Producer(writer.producer, 0))));
    assert_eq!((world.status(), world.to_write.len()), (Status::PrepareCommit, 1));
    world.fail_over();
    assert_eq!(world.to_write.len(), 1, "whoever comes next finishes it");
    world.write_markers();
    assert_eq!(world.status(), Status::CompleteCommit);
    assert_eq!(world.end(&writer, true, false), Some(Ok(Answer::Done)), "the answer was lost");
    assert_eq!(world.end(&writer, false, false), Some(Err(Refusal::InvalidState)));
}

#[test]
fn the_next_transaction_waits_for_the_markers_of_the_previous_one() {
    let mut world = World::new();
    let writer = world.producer();
    world.add(&writer);
    world.end(&writer, true, false);
    assert_eq!(world.add(&writer), None);
    let answers: Vec<_> = world.write_markers().into_iter().map(|(_, answer)| answer).collect();
    assert_eq!((answers, world.status()), (vec![Ok(Answer::Done)], Status::Ongoing));
    world.end(&writer, true, false);
    assert_eq!(world.add(&writer), None);
    let late = world.now + HOLD_MAX;
    world.now = late;
    let answers = world.step(Input::Tick);
    assert_eq!(answers.into_iter().map(|(_, answer)| answer).collect::<Vec<_>>(), [Err(Refusal::Concurrent)]);
}

#[test]
fn a_restarted_producer_aborts_its_open_transaction_and_fences_its_old_epoch() {
    let mut world = World::new();
    let former = world.producer();
    world.add(&former);
    assert_eq!(world.begin(), Some(Err(Refusal::Concurrent)));
    assert_eq!(world.begin(), None, "the retry waits for the markers");
    assert_eq!((world.to_write[0].is_commit, world.to_write[0].epoch), (false, former.epoch + 1));
    assert_eq!(world.end(&former, true, false), Some(Err(Refusal::Fenced)));
    let answers: Vec<_> = world.write_markers().into_iter().map(|(_, answer)| answer).collect();
    assert_eq!(answers, [Ok(Answer::Producer(former.producer, former.epoch + 2))]);
    assert_eq!(world.add(&former), Some(Err(Refusal::Fenced)));
}

#[test]
fn a_timed_out_transaction_is_aborted_and_its_producer_fenced() {
    let mut world = World::new();
    let writer = world.producer();
    world.add(&writer);
    world.pass(MINUTE - Duration::from_secs(1));
    assert_eq!(world.status(), Status::Ongoing);
    world.pass(Duration::from_secs(1));
    assert_eq!((world.status(), world.to_write[0].epoch), (Status::PrepareAbort, writer.epoch + 1));
    assert_eq!(world.end(&writer, true, false), Some(Err(Refusal::Fenced)));
}

#[test]
fn transaction_version_2_bumps_the_epoch_with_each_transaction() {
    let mut world = World::new();
    let first = world.producer();
    world.add(&first);
    let next = Some(Ok(Answer::Producer(first.producer, 1)));
    assert_eq!(world.end(&first, true, true), next);
    assert_eq!(world.to_write[0].epoch, 1, "nothing of the first epoch can come late");
    assert_eq!(world.end(&first, true, true), None, "the retry waits for the markers");
    assert_eq!(world.write_markers().pop().map(|(_, answer)| answer), next);
    assert_eq!(world.end(&first, true, true), next);
    assert_eq!(world.add(&first), Some(Err(Refusal::Fenced)));
    let second = Writer { epoch: 1, ..first };
    assert_eq!(world.end(&second, false, true), Some(Ok(Answer::Producer(second.producer, 2))), "nothing was written");
}

#[test]
fn a_fenced_producer_cannot_end_the_transaction_of_its_successor() {
    let mut world = World::new();
    let first = world.producer();
    world.add(&first);
    world.end(&first, true, true);
    world.write_markers();
    let former = Writer { epoch: 1, ..first };
    let latter = world.producer();
    assert_eq!(latter.epoch, 2);
    assert_eq!(world.end(&former, false, true), Some(Err(Refusal::Fenced)));
    world.add(&latter);
    for is_commit in [false, true] {
        assert_eq!(world.end(&former, is_commit, true), Some(Err(Refusal::Fenced)));
    }
    assert_eq!(world.end(&latter, true, true), Some(Ok(Answer::Producer(latter.producer, 3))));
}

#[test]
fn a_producer_whose_epochs_run_out_gets_another_id() {
    let mut world = World::new();
    let mut writer = world.producer();
    world.transactions.by_id.get_mut("billing").unwrap().state.epoch = EPOCH_MAX;
    writer.epoch = EPOCH_MAX;
    world.add(&writer);
    let Some(Ok(Answer::Producer(next, 0))) = world.end(&writer, true, true) else { panic!("no answer") };
    assert_ne!(next, writer.producer);
    world.fail_over();
    world.write_markers();
    assert_eq!(world.end(&writer, true, true), Some(Ok(Answer::Producer(next, 0))), "the answer was lost");
    assert_eq!(world.add(&Writer { producer: next, epoch: 0, ..writer }), Some(Ok(Answer::Done)));
}

#[test]
fn a_timeout_above_the_limit_is_refused_with_the_limit() {
    let mut world = World::new();
    let ask = Ask::Begin { id: "billing".into(), timeout: 16 * MINUTE, known: None, spare: None };
    assert_eq!(world.ask(ask), Some(Err(Refusal::InvalidTimeout { most: 15 * MINUTE })));
    assert!(world.log.is_empty());
}

#[test]
fn a_leader_learns_whether_its_partition_belongs_to_the_transaction() {
    let mut world = World::new();
    let writer = world.producer();
    world.add(&writer);
    let partitions = vec![("orders".into(), 0), ("orders".into(), 1)];
    let verify = Ask::Verify { writer: writer.clone(), partitions };
    assert_eq!(world.ask(verify.clone()), Some(Ok(Answer::Verified(vec![true, false]))));
    world.end(&writer, true, false);
    world.write_markers();
    assert_eq!(world.ask(verify), Some(Ok(Answer::Verified(vec![false, false]))));
}

proptest! {
    /// Under any requests and crashes, the log rebuilds the state, and no transaction is seen with two decisions.
    #[test]
    fn the_log_rebuilds_the_state_and_each_transaction_has_one_decision(
        acts in proptest::collection::vec((0_u8..8, any::<bool>()), 1..60),
    ) {
        let mut world = World::new();
        let mut writer = world.producer();
        let mut decided: SortedMap<(ProducerId, i16), bool> = SortedMap::new();
        for (act, flag) in acts {
            match act {
                0 | 1 => drop(world.add(&writer)),
                2 | 3 => {
                    if let Some(Ok(Answer::Producer(producer, epoch))) = world.end(&writer, flag, true) {
                        writer = Writer { producer, epoch, ..writer };
                    }
                }
                4 => drop(world.write_markers()),
                5 => world.fail_over(),
                6 => world.pass(Duration::from_secs(if flag { 70 } else { 2 })),
                _ => {
                    if let Some(Ok(Answer::Producer(producer, epoch))) = world.begin() {
                        writer = Writer { producer, epoch, ..writer };
                    }
                }
            }
            for Markers { producer, epoch, is_commit, .. } in &world.to_write {
                prop_assert_eq!(*decided.entry((*producer, *epoch)).or_insert(*is_commit), *is_commit);
            }
        }
        world.fail_over();
    }
}

impl World {
    /// Another coordinator takes over, and cannot read these records of the log.
    fn fail_over_without(&mut self, lost: std::ops::Range<usize>) {
        self.transactions = Transactions::new(settings(), self.now);
        self.log[..lost.start].iter().for_each(|record| self.transactions.replay(record.clone()));
        self.transactions.replay_gap();
        self.log[lost.end..].iter().for_each(|record| self.transactions.replay(record.clone()));
        let mut out = Vec::new();
        self.transactions.begin(self.now, &mut out);
        for output in out {
            match output {
                Output::Append(record) => self.log.push(record),
                Output::Mark(markers) => self.to_write.push(markers),
                Output::Reply { .. } => panic!("there is no request"),
                Output::Witness(_) => {}
            }
        }
    }
}

#[test]
fn a_commit_is_never_confirmed_to_a_producer_whose_last_records_are_lost() {
    for (bumps_epoch, lost) in [false, true].into_iter().flat_map(|bumps| (1..=5).map(move |lost| (bumps, lost))) {
        let mut world = World::new();
        let mut writer = world.producer();
        world.add(&writer);
        world.end(&writer, true, bumps_epoch);
        world.write_markers();
        writer.epoch += i16::from(bumps_epoch);
        world.add(&writer);
        world.ask(Ask::Add { writer: writer.clone(), partitions: vec![("invoices".into(), 0)] });
        let end = world.log.len();
        world.fail_over_without(end - lost..end);
        world.write_markers();
        assert!(matches!(world.end(&writer, true, bumps_epoch), Some(Err(_))), "{lost} lost, {bumps_epoch}");

        let next = world.producer();
        world.fail_over_without(end - lost..end);
        assert_eq!(world.add(&next), Some(Ok(Answer::Done)), "the same gap fences only once");
    }
}

#[test]
fn a_lost_record_that_a_later_one_replaces_costs_nothing() {
    let mut world = World::new();
    let writer = world.producer();
    world.add(&writer);
    world.ask(Ask::Add { writer: writer.clone(), partitions: vec![("invoices".into(), 0)] });
    world.fail_over_without(1..2);
    assert_eq!(world.end(&writer, true, false), Some(Ok(Answer::Producer(writer.producer, 0))));
    assert_eq!(world.to_write[0].partitions.len(), 2);
}

#[test]
fn the_epoch_that_is_left_for_an_abort_cannot_be_used() {
    let mut world = World::new();
    let mut writer = world.producer();
    writer.epoch = EPOCH_MAX;
    world.transactions.by_id.get_mut("billing").unwrap().state.epoch = EPOCH_MAX;
    world.add(&writer);
    world.pass(2 * MINUTE);
    world.write_markers();
    writer.epoch = i16::MAX;
    assert_eq!(world.add(&writer), Some(Err(Refusal::Fenced)));
    assert_eq!(world.end(&writer, false, true), Some(Err(Refusal::Fenced)));
    assert_eq!(world.producer().epoch, 0);
}
