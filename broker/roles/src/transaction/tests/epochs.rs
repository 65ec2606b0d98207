//! How a producer keeps going through timeouts, retries and the end of its epochs.

use super::*;

type Reply = Option<Result<Answer, Refusal>>;

fn is(producer: ProducerId, epoch: i16) -> Reply {
    Some(Ok(Answer::Producer(producer, epoch)))
}

impl World {
    fn init_again(&mut self, writer: &Writer) -> Reply {
        let (known, spare) = (Some((writer.producer, writer.epoch)), Some(ProducerId(3_000)));
        self.ask(Ask::Begin { id: writer.id.clone(), timeout: MINUTE, known, spare })
    }

    /// The response to the last request that waited for the markers.
    fn after_markers(&mut self) -> Reply {
        self.write_markers().pop().map(|(_, answer)| answer)
    }

    fn open_at(epoch: i16) -> (World, Writer) {
        let mut world = World::new();
        let writer = Writer { epoch, ..world.producer() };
        world.transactions.by_id.get_mut("billing").unwrap().state.epoch = epoch;
        world.add(&writer);
        (world, writer)
    }

    fn timed_out_at(epoch: i16) -> (World, Writer) {
        let (mut world, writer) = World::open_at(epoch);
        world.pass(MINUTE);
        assert!(world.to_write[0].bumps_epoch);
        world.fail_over();
        world.write_markers();
        (world, writer)
    }
}

#[test]
fn after_a_timeout_a_producer_can_abort_but_not_commit() {
    let (mut world, writer) = World::timed_out_at(4);
    assert_eq!(world.end(&writer, true, true), Some(Err(Refusal::InvalidState)));
    assert_eq!(world.end(&writer, false, true), is(writer.producer, 5));
    assert_eq!(world.add(&Writer { epoch: 5, ..writer }), Some(Ok(Answer::Done)));
}

#[test]
fn after_a_timeout_a_producer_can_initialize_again_unless_it_has_a_successor() {
    let (mut world, writer) = World::timed_out_at(4);
    assert_eq!(world.init_again(&writer), is(writer.producer, 5));
    assert_eq!(world.producer().epoch, 6);
    assert_eq!(world.init_again(&writer), Some(Err(Refusal::Fenced)));
    assert_eq!(world.init_again(&Writer { epoch: 5, ..writer }), Some(Err(Refusal::Fenced)));
}

#[test]
fn an_epoch_bump_in_an_open_transaction_can_be_retried_at_the_next_coordinator() {
    let (mut world, writer) = World::open_at(4);
    assert_eq!(world.init_again(&writer), Some(Err(Refusal::Concurrent)));
    assert_eq!(world.init_again(&writer), None);
    assert_eq!(world.after_markers(), is(writer.producer, 5));
    world.fail_over();
    assert_eq!(world.init_again(&writer), is(writer.producer, 5));
}

#[test]
fn an_abort_right_after_a_commit_waits_for_its_markers() {
    let (mut world, writer) = World::open_at(0);
    world.end(&writer, true, true);
    assert_eq!(world.end(&Writer { epoch: 1, ..writer.clone() }, false, true), None);
    assert_eq!(world.after_markers(), is(writer.producer, 2));
}

#[test]
fn the_next_producer_id_can_be_used_while_the_markers_of_the_last_are_written() {
    let (mut world, writer) = World::open_at(EPOCH_MAX - 1);
    assert_eq!(world.end(&writer, true, true), is(writer.producer, EPOCH_MAX));
    let (mut world, writer) = World::open_at(EPOCH_MAX);
    let Some(Ok(Answer::Producer(producer, 0))) = world.end(&writer, true, true) else { panic!("no new id") };
    assert_eq!((world.to_write[0].producer, world.to_write[0].epoch), (writer.producer, i16::MAX));
    assert_eq!(world.add(&Writer { producer, epoch: 0, ..writer }), None);
    assert_eq!(world.after_markers(), Some(Ok(Answer::Done)));
}

#[test]
fn a_timeout_in_the_last_epoch_leads_to_a_new_producer_id() {
    let (mut world, writer) = World::timed_out_at(EPOCH_MAX);
    let Some(Ok(Answer::Producer(producer, 0))) = world.end(&writer, false, true) else { panic!("no new id") };
    assert_ne!(producer, writer.producer);
    world.fail_over();
    assert_eq!(world.end(&writer, false, true), is(producer, 0), "the response was lost");

    let (mut world, writer) = World::timed_out_at(EPOCH_MAX);
    assert_eq!([world.init_again(&writer), world.init_again(&writer)], [(); 2].map(|()| is(ProducerId(3_000), 0)));
}

#[test]
fn only_a_request_that_uses_a_new_producer_id_asks_for_one() {
    let end = |writer: &Writer| Ask::End { writer: writer.clone(), is_commit: true, bumps_epoch: true, spare: None };
    let (mut world, writer) = World::open_at(0);
    assert_eq!(world.ask(end(&writer)), is(writer.producer, 1));
    let (mut world, writer) = World::open_at(EPOCH_MAX);
    assert_eq!(world.ask(end(&writer)), Some(Err(Refusal::NeedsProducerId)));
    assert_eq!(world.status(), Status::Ongoing);
    world.fail_over();
}

#[test]
fn a_transaction_without_partitions_is_in_the_log() {
    let mut world = World::new();
    let writer = world.producer();
    world.ask(Ask::Add { writer, partitions: Vec::new() });
    world.fail_over();
    assert_eq!(world.status(), Status::Ongoing);
}

#[test]
fn a_timeout_does_not_start_over_with_a_new_coordinator() {
    let (mut world, _) = World::open_at(0);
    for _ in 0..3 {
        assert!(world.to_write.is_empty());
        world.fail_over();
        world.pass(MINUTE / 3);
    }
    assert!(world.to_write[0].bumps_epoch);
}

#[test]
fn a_commit_that_overtakes_its_records_is_retried_once() {
    let mut world = World::new();
    let writer = world.producer();
    assert_eq!(world.end(&writer, true, true), Some(Err(Refusal::Concurrent)));
    assert_eq!(world.end(&writer, true, true), Some(Err(Refusal::InvalidState)));
    assert_eq!(world.add(&writer), Some(Ok(Answer::Done)));
    assert_eq!(world.end(&writer, true, true), Some(Ok(Answer::Producer(writer.producer, writer.epoch + 1))));
}
