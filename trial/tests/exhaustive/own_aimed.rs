//! The faults of `trial test` in a `Simulation`, with the client settings that a service ships with.

use std::collections::BTreeMap;

use client::{
    ClientConfig, ConsumerConfig, GroupConfig, GroupConsumer, GroupOffset, Message, Producer, ProducerConfig,
};
use evidence::What;
use scenarios::Spec;
use trial::machine::{Host, SimHost};
use trial::{ApplicationResult, Context, Finished, Observed, Offset, Simulation};

use crate::own_code::{SECOND, assert_fails};

const PIPELINE: &str = "orders -> invoices: at-least-once by value";

fn scenario(more: &str) -> Spec {
    let text = format!(
        "title = 'Billing'\nteaches = 'Nothing.'\ncluster.duration = '12s'\nquiet.within = '15s'
        topics = [{{ name = 'orders', partitions = 2 }}, {{ name = 'invoices' }}]
        producers = [{{ topic = 'orders', rate = '4/s', idempotent = true, large = '0%' }}]\n{more}"
    );
    Spec::parse_ground("billing.toml", &text).unwrap()
}

fn with_fault(words: &str) -> Spec {
    scenario(&format!("applications = [{{ name = 'billing' }}]\nfaults = [{{ at = '4s', aimed = '{words}' }}]"))
}

/// With the client's defaults: sessions of 45 s, requests of 30 s, and auto-commit unless it is turned off.
fn clients(context: &Context, group: GroupConfig) -> (Producer<SimHost>, GroupConsumer<SimHost>) {
    let (host, client) = (context.host(), ClientConfig::new(context.bootstrap()));
    let producer = Producer::new(host.clone(), ProducerConfig::new(client.clone()));
    (producer, GroupConsumer::new(host.clone(), ConsumerConfig::new(client), group, &["orders".into()]))
}

#[derive(Clone, Copy, PartialEq)]
enum Sends {
    Awaited,
    Dropped,
}

async fn billing(context: Context, sends: Sends) -> ApplicationResult {
    let (producer, mut consumer) = clients(&context, GroupConfig::new("billing"));
    loop {
        for order in consumer.poll(SECOND).await.unwrap_or_default().into_iter().flat_map(|batch| batch.records) {
            let invoice = Message { value: order.record.value, ..Message::default() };
            let sent = producer.send(&"invoices".into(), None, invoice);
            if sends == Sends::Awaited {
                sent.await?;
            }
        }
    }
}

fn pipeline(scenario: Spec, sends: Sends) -> Simulation {
    Simulation::new(scenario).application("billing", move |context| billing(context, sends)).pipeline(PIPELINE)
}

fn count(finished: &Finished, is_wanted: impl Fn(&What) -> bool) -> usize {
    let own = finished.run.entries.iter().filter(|entry| &*entry.node.0 == "application billing");
    own.filter(|entry| is_wanted(&entry.what)).count()
}

#[test]
fn a_held_produce_exposes_an_auto_commit_that_runs_ahead_of_the_output() {
    let held = with_fault("hold the next Produce for 6s, then kill application");
    let finished = pipeline(held.clone(), Sends::Awaited).run(1).unwrap();
    assert_eq!(count(&finished, |what| matches!(what, What::NodeStarted)), 2);
    let wire = ["sent its output with acks=all and idempotence: the connection closed", "committed past it"];
    let advice = ["  fix    commit an offset only after", "`GroupConfig::auto_commit = None`"];
    assert_fails(pipeline(held, Sends::Dropped), &[&["violated: missing-output"][..], &wire, &advice].concat());
}

#[test]
fn each_interception_has_its_effect_on_the_log_or_on_the_sender() {
    // Without idempotence, a retry of a request that the broker has executed is a duplicate.
    let writer = |words: &str| {
        Simulation::new(with_fault(words)).application("billing", |context| async move {
            let config = ProducerConfig { idempotent: false, ..ProducerConfig::new(context.client_config()) };
            let producer = Producer::new(context.host().clone(), config);
            context.sleep(5 * SECOND).await;
            let began = context.host().now();
            let sent = context.timeout(4 * SECOND, producer.send(&"invoices".into(), None, Message::new("a")));
            context.emit((matches!(sent.await, Ok(Ok(_))), context.host().now().since(began).as_secs()));
            Ok(())
        })
    };
    for (words, is_sent, seconds, copies) in [
        ("drop the next Produce", true, 0, 1),
        ("drop the response to the next Produce", true, 0, 2),
        ("deliver the next Produce 2s late", true, 0, 2),
        ("delay the next Produce for 2s", true, 2, 1),
        ("delay the response to the next Produce for 2s", true, 2, 1),
        ("pause the sender for 2s before the next Produce", true, 2, 1),
        ("fail the next Produce with NOT_ENOUGH_REPLICAS", true, 0, 1),
        ("fail the next Produce with UNKNOWN_SERVER_ERROR", false, 0, 0),
        ("fail the next Produce with NOT_ENOUGH_REPLICAS until the client gives up", false, 4, 0),
        (r#"partition { split = "all clients", from = "all brokers" } for 6s before the next Produce"#, false, 4, 0),
    ] {
        let simulation = writer(words).allow("retry-duplicate").allow("lost-send").invariant("effect", move |run| {
            let results: Vec<(bool, u64)> = run.events().map(|emitted| emitted.event).collect();
            assert_eq!(results, [(is_sent, seconds)], "{words}");
            // What a partition has held back may still arrive.
            assert!(words.starts_with("partition") || run.records("invoices").count() == copies, "{words}");
            Ok(())
        });
        simulation.run(1).unwrap();
    }
}

#[test]
fn a_kill_before_a_commit_repeats_work_and_a_kill_after_it_does_not() {
    let once =
        |words| pipeline(with_fault(words), Sends::Awaited).pipeline("orders -> invoices: exactly-once by value");
    assert_fails(once("kill application before the next commit"), &["violated: duplicate-output"]);
    let finished = once("kill application after the next commit").run(1).unwrap();
    assert_eq!(count(&finished, |what| matches!(what, What::NodeStarted)), 2);
}

#[test]
fn an_aimed_fault_that_cannot_be_injected_fails_the_run() {
    for (words, message) in [
        ("drop the next Prodce", "unknown request \"Prodce\""),
        ("kill application shop", "there is no application \"shop\""),
        ("kill application 2", "there is no such instance"),
        ("suspend application for 1h", "only a served cluster has it"),
        ("crsh broker 1 before the next commit", "unknown key `crsh`"),
        ("drop the next EndTxn", "the fault 'drop the next EndTxn' never met its request"),
    ] {
        assert_fails(pipeline(with_fault(words), Sends::Awaited), &[message]);
    }
    let optional = "applications = [{ name = 'billing' }]
        faults = [{ at = '1s', aimed = 'drop the next EndTxn', optional = true }]";
    pipeline(scenario(optional), Sends::Awaited).run(1).unwrap();
}

#[test]
fn fuzzing_aims_at_requests_and_its_failure_repeats_from_the_scenario_and_has_a_report() {
    let failed = pipeline(scenario(""), Sends::Dropped).fuzz(1..=20).unwrap_err();
    let (message, finished) = (failed.to_string(), failed.finished());
    assert!(message.contains("violated: missing-output"), "{message}");
    let text = finished.scenario.to_toml();
    assert!(text.contains("aimed = "), "{message}");
    let again = pipeline(Spec::parse("again.toml", &text).unwrap(), Sends::Dropped).run(finished.run.seed).unwrap_err();
    assert_eq!(again.finished().run.digest, finished.run.digest);
    let page = failed.report_path().unwrap();
    assert!(message.contains(&format!("  report  {}\n", page.display())), "{message}");
    #[allow(clippy::disallowed_methods, reason = "the file that the user would open")]
    let page = std::fs::read_to_string(page).unwrap();
    assert!(page.contains("missing-output"));
}

#[test]
fn a_correct_service_passes_the_aimed_faults_with_the_defaults_of_the_client() {
    pipeline(scenario("applications = [{ name = 'billing', count = 2 }]"), Sends::Awaited).fuzz(1..=15).unwrap();
}

#[test]
fn a_send_is_lost_only_if_the_application_has_not_received_its_error() {
    let refused = |sends| {
        let fault = with_fault("fail the next Produce with UNKNOWN_SERVER_ERROR");
        Simulation::new(fault).application("billing", move |context| async move {
            let producer = context.producer();
            while !context.is_workload_over() {
                let sent = producer.send(&"invoices".into(), None, Message::new(context.random().to_string()));
                if sends == Sends::Awaited {
                    let _the_caller_is_told = sent.await;
                }
                context.sleep(SECOND).await;
            }
            Ok(())
        })
    };
    refused(Sends::Awaited).run(1).unwrap();
    assert_fails(refused(Sends::Dropped), &["violated: lost-send: 1 record", ".allow(\"lost-send\")"]);
}

#[test]
fn a_member_must_not_keep_committing_the_partitions_that_it_has_lost() {
    let flusher = |forgets: bool| {
        let main = move |context: Context| async move {
            let (_, mut consumer) = clients(&context, GroupConfig { auto_commit: None, ..GroupConfig::new("billing") });
            let mut done = BTreeMap::new();
            loop {
                for batch in consumer.poll(SECOND).await.unwrap_or_default() {
                    let next = batch.records.last().map(|last| GroupOffset::new(Offset(last.offset.0 + 1)));
                    done.extend(next.map(|next| (batch.partition, next)));
                }
                done.retain(|partition, _| !forgets || consumer.assignment().any(|own| own == partition));
                let _the_next_commit_covers_it = consumer.commit_offsets(&done).await;
            }
        };
        let two = scenario("applications = [{ name = 'one' }, { name = 'two', starts = '5s' }]");
        Simulation::new(two).application("one", main).application("two", main)
    };
    flusher(true).run(1).unwrap();
    assert_fails(flusher(false), &["violated: stale-commit", "owned it, and committed offset"]);
}

/// Takes `seconds` for each order, and hangs after `orders_max` of them.
fn slow_reader(seconds: u32, orders_max: usize) -> Simulation {
    Simulation::new(scenario("")).application("billing", move |context| async move {
        let (_, mut consumer) = clients(&context, GroupConfig { auto_commit: None, ..GroupConfig::new("billing") });
        let mut count = 0;
        loop {
            for batch in consumer.poll(SECOND).await? {
                for order in batch.records {
                    count += 1;
                    context.sleep(if count <= orders_max { seconds * SECOND } else { 10_000 * SECOND }).await;
                    let next = GroupOffset::new(Offset(order.offset.0 + 1));
                    consumer.commit_offsets(&[(batch.partition.clone(), next)].into()).await?;
                    context.emit(());
                }
            }
        }
    })
}

#[test]
fn the_drain_waits_for_a_slow_application_and_reports_one_that_hangs() {
    let all_done = |run: &Observed| {
        assert_eq!(run.events::<()>().count(), run.records("orders").count());
        Ok(())
    };
    slow_reader(3, usize::MAX).invariant("every order is done", all_done).run(1).unwrap();
    assert_fails(slow_reader(0, 5), &["violated: stall: group billing did not commit", "was last committed at"]);
}
