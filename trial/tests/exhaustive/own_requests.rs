//! The Kafka requests of the user's applications are judged without an invariant of their own.

use client::{Acks, Consumer, ConsumerConfig, Message, Position, Producer, ProducerConfig, TopicPartition};
use trial::{Bug, Context, Simulation};

use crate::own_code::{SECOND, assert_fails, simulation, write_order};

/// Sends 30 records. All have the same value if `values` is 1.
fn writer(more: &str, values: u32, change: fn(&mut ProducerConfig)) -> Simulation {
    simulation(more).application("billing", move |context| async move {
        let mut config = ProducerConfig::new(context.client_config());
        change(&mut config);
        let producer = Producer::new(context.host().clone(), config);
        for number in 0..30 {
            producer.send(&"orders".into(), None, Message::new((number % values).to_string())).await?;
            context.sleep(SECOND / 10).await;
        }
        Ok(())
    })
}

#[test]
fn a_topic_that_is_shared_with_the_clients_of_the_scenario_is_judged_whole() {
    let clients =
        "producers = [{ topic = 'orders', rate = '10/s', for = '2s' }]\nconsumers = [{ topics = ['orders'] }]";
    let finished = writer(clients, 1, |_| ()).run(1).unwrap();
    assert_eq!((finished.run.stats.acknowledged, finished.run.stats.consumed), (50, 50));
    assert_eq!(finished.branch.excuses, []);
    writer(clients, 1, |_| ()).fuzz(1..=5).unwrap();
    writer("", 30, |_| ()).plant(Bug::AckWrongOffset).run(1).unwrap_err();
}

#[test]
fn a_loss_with_weak_acks_fails_the_run_unless_it_is_allowed() {
    let faults = "faults = [{ at = '1s', partition = { split = 'leader of orders/0' }, for = '2500ms' }]
        cluster.config = { 'broker.heartbeat.interval.ms' = 200, 'broker.session.timeout.ms' = 1000 }
        cluster.controllers = 1";
    writer(faults, 30, |_| ()).run(1).unwrap();
    let weak = writer(faults, 30, |config| config.acks = Acks::Leader);
    assert_fails(weak.clone(), &["violated: lost-after-ack", "Acks::All"]);
    weak.allow("lost-after-ack").run(1).unwrap();
}

/// Writes each order `times` times to `invoices`.
fn copier(more: &str, times: usize) -> Simulation {
    let copy = move |context: Context| async move {
        let (host, producer) = (context.host().clone(), context.producer());
        let topic = client::NewTopic {
            name: "invoices".into(),
            partitions: 1,
            replication_factor: 3,
            settings: Default::default(),
        };
        client::Admin::new(host.clone(), context.client_config()).create_topic(&topic).await?;
        let mut consumer = Consumer::new(host, ConsumerConfig::new(context.client_config()));
        consumer.assign([(TopicPartition::new("orders", 0), Position::Earliest)]);
        loop {
            for order in consumer.poll(SECOND).await?.into_iter().flat_map(|batch| batch.records) {
                for value in std::iter::repeat_n(order.record.value, times) {
                    producer.send(&"invoices".into(), None, Message { value, ..Message::default() }).await?;
                }
            }
        }
    };
    simulation(more).application("billing", copy).pipeline("orders -> invoices: exactly-once by value")
}

#[test]
fn a_pipeline_needs_input_and_one_output_for_each() {
    copier("", 1).application("shop", write_order).run(1).unwrap();
    assert_fails(copier("", 2).application("shop", write_order), &["violated: duplicate-output"]);
    assert_fails(copier("", 0).application("shop", write_order), &["the only record of orders was not processed"]);
    assert!(copier("", 1).fuzz(1..=1).unwrap_err().to_string().contains("orders has no records"));
}

#[test]
fn input_counts_after_it_was_deleted() {
    let input = "producers = [{ topic = 'orders', rate = '10/s', for = '2s' }]
        changes = [{ at = '3500ms', delete_records = 'orders' }]";
    assert_eq!(copier(input, 1).run(1).unwrap().run.stats.consumed, 20);
    assert_fails(copier(input, 2), &["20 records of orders got more than one output"]);
}

#[test]
fn an_application_may_write_until_it_is_killed() {
    let heartbeats = simulation("quiet.within = '5s'").application("billing", |context| async move {
        let producer = context.producer();
        loop {
            producer.send(&"orders".into(), None, Message::new("alive")).await?;
        }
    });
    heartbeats.run(1).unwrap();
}

#[test]
fn an_application_may_join_a_group_of_the_scenario() {
    let clients = "producers = [{ topic = 'orders' }]\nconsumers = [{ topics = ['orders'], group = 'g' }]
        faults = [{ at = '1s', pause = 'producer 1', for = '1ms' }]";
    let member = simulation(clients).application("billing", |context| async move {
        let (config, group) = (ConsumerConfig::new(context.client_config()), client::GroupConfig::new("g"));
        let mut consumer = client::GroupConsumer::new(context.host().clone(), config, group, &["orders".into()]);
        loop {
            consumer.poll(SECOND).await?;
        }
    });
    member.run(1).unwrap();
}
