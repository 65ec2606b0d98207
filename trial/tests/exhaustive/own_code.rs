//! The user's own applications and invariants in a simulation. `examples/outbox` tests exploring.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client::{ConsumerConfig, GroupConfig, GroupConsumer, Message};
use scenarios::Spec;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use trial::machine::Disk;
use trial::{ApplicationResult, Context, Observed, Simulation};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

fn parse(more: &str) -> Result<Spec, scenarios::ScenarioError> {
    let start = "title = 'Own code'\nteaches = 'Nothing.'\ncluster.duration = '4s'\ntopics = [{ name = 'orders' }]";
    Spec::parse("own.toml", &format!("{start}\n{more}\n[[applications]]\nname = 'billing'"))
}

pub(crate) fn simulation(more: &str) -> Simulation {
    Simulation::new(parse(more).unwrap())
}

#[track_caller]
pub(crate) fn assert_fails(simulation: Simulation, parts: &[&str]) {
    let message = simulation.run(1).map(drop).unwrap_err().to_string();
    assert!(parts.iter().all(|part| message.contains(part)), "{message}");
}

pub(crate) async fn write_order(context: Context) -> ApplicationResult {
    context.producer().send(&"orders".into(), None, Message::new("an order")).await?;
    Ok(())
}

/// Emits how often it has started before, which it keeps on its disk.
async fn count_starts(context: Context) -> ApplicationResult {
    let starts = context.disk().list("")?.len();
    context.disk().create(&starts.to_string())?;
    context.emit(starts);
    loop {
        context.disk().sync_directory("").await?;
        context.sleep(SECOND / 10).await;
    }
}

fn starts_once(run: &Observed) -> Result<(), String> {
    let starts: Vec<usize> = run.events().map(|emitted| emitted.event).collect();
    if starts.len() == 1 { Ok(()) } else { Err(format!("restarted ({starts:?})")) }
}

fn restarting(faults: &str) -> Simulation {
    simulation(faults).application("billing", count_starts).invariant("it starts once", starts_once)
}

#[test]
fn a_fault_selects_an_application_by_name_and_it_restarts_with_its_disk() {
    restarting("").run(1).unwrap();
    let of = "'application billing'";
    for fault in [
        format!("crash = {of}"),
        format!("power_loss = {of}"),
        format!("restart = {of}"),
        format!("disk_error = {{ of = {of}, on = 'sync' }}"),
    ] {
        let faults = format!("faults = [{{ at = '1s', {fault}, for = '500ms' }}]");
        assert_fails(restarting(&faults), &["violated: it starts once: restarted ([0, 1])", ".run(1)"]);
    }
}

#[test]
fn fuzzing_finds_a_failure_and_shrinking_keeps_its_fault() {
    let message = restarting("").fuzz(1..=20).unwrap_err().to_string();
    let (_, shrunk) = message.split_once("):\n\n").unwrap();
    let scenario = Spec::parse("shrunk.toml", shrunk).unwrap();
    let seed = scenario.seed.unwrap();
    let again = Simulation::new(scenario).application("billing", count_starts).invariant("it starts once", starts_once);
    assert!(again.run(seed).unwrap_err().to_string().contains("restarted"), "{message}");
}

#[test]
fn why_names_the_fault_that_violates_a_custom_invariant() {
    let faults =
        "faults = [{ at = '1s', pause = 'broker 1', for = '100ms' }, { at = '2s', crash = 'application billing' }]";
    let failed = restarting(faults).run(1).unwrap_err();
    let text = failed.why(Duration::MAX);
    assert!(text.lines().any(|line| line.starts_with("trigger") && line.contains("application billing")), "{text}");
    assert!(failed.report().contains("it starts once"));
}

#[test]
fn a_group_of_applications_reads_what_the_scenario_writes_under_random_faults() {
    let read = |context: Context| async move {
        let config = ConsumerConfig {
            out_of_range: client::OutOfRange::Earliest,
            ..ConsumerConfig::new(context.client_config())
        };
        let group = GroupConfig::new("readers");
        let mut consumer = GroupConsumer::new(context.host().clone(), config, group, &["orders".into()]);
        loop {
            let batches = consumer.poll(SECOND).await?;
            batches.iter().flat_map(|batch| &batch.records).for_each(|record| context.emit(record.offset.0));
        }
    };
    let all_read = |run: &Observed| {
        let read: Vec<i64> = run.events().map(|emitted| emitted.event).collect();
        assert!(run.records("orders").all(|(_, record)| read.contains(&record.offset.0)));
        Ok(())
    };
    simulation("producers = [{ topic = 'orders', rate = '10/s' }]\n[[applications]]\nname = 'reader'\ncount = 2")
        .application("billing", write_order)
        .application("reader", read)
        .invariant("every record is read", all_read)
        .fuzz(1..=10)
        .unwrap();
}

#[test]
fn a_member_commits_although_it_had_no_metadata_when_it_got_its_partitions() {
    // The member's only bootstrap server is down at its first poll. At least two of them are not its coordinator.
    for broker in 1..=3 {
        let read = move |context: Context| async move {
            let mut client = context.client_config();
            client.bootstrap = vec![client.bootstrap[broker - 1].clone()];
            let config = ConsumerConfig { out_of_range: client::OutOfRange::Earliest, ..ConsumerConfig::new(client) };
            let group = GroupConfig { protocol: client::GroupProtocol::Consumer(None), ..GroupConfig::new("readers") };
            let mut consumer = GroupConsumer::new(context.host().clone(), config, group, &["orders".into()]);
            consumer.committed(&[client::TopicPartition::new("orders", 0)]).await?;
            context.sleep(2 * SECOND).await;
            while consumer.poll(SECOND).await.unwrap_or_default().is_empty() {}
            context.emit(consumer.uncommitted().len());
            Ok(())
        };
        let has_offset = |run: &Observed| {
            assert_eq!(run.events().map(|emitted| emitted.event).collect::<Vec<usize>>(), [1]);
            Ok(())
        };
        let text = format!(
            "producers = [{{ topic = 'orders', rate = '10/s', for = '1s' }}]
            faults = [{{ at = '1500ms', crash = 'broker {broker}', for = '1500ms' }}]"
        );
        simulation(&text).application("billing", read).invariant("it can commit", has_offset).run(1).unwrap();
    }
}

#[test]
fn an_idle_cluster_recovers_before_the_drain_and_gets_no_probe_records() {
    let write_late = |context: Context| async move {
        context.sleep(6 * SECOND).await;
        write_order(context).await
    };
    let is_written = |run: &Observed| {
        let values: Vec<_> = run.records("orders").map(|(_, stored)| stored.record.value.clone()).collect();
        assert_eq!(values, [Some("an order".into())]);
        Ok(())
    };
    let stranded = simulation("faults = [{ at = '3900ms', strand = { of = 'leader of orders/0' } }]");
    stranded.application("billing", write_late).invariant("the order is written", is_written).run(1).unwrap();
}

#[test]
fn sockets_carry_more_than_their_window_in_order() {
    let bytes = || (0..3 * sim::WINDOW).map(|index| (index % 251) as u8).collect::<Vec<u8>>();
    let server = move |context: Context| async move {
        let (mut stream, mut received) = (context.listen(80).await?.accept().await?, Vec::new());
        context.sleep(SECOND).await;
        stream.read_to_end(&mut received).await?;
        Ok(stream.write_u8(u8::from(received == bytes())).await?)
    };
    let client = move |context: Context| async move {
        context.sleep(SECOND).await;
        let (mut stream, bytes) = (context.connect("billing", 80).await?, bytes());
        stream.write_all(&bytes[..7]).await?;
        stream.write_all(&bytes[7..]).await?;
        stream.shutdown().await?;
        context.emit(if stream.read_u8().await? == 1 { "equal" } else { "different" });
        Ok(())
    };
    let is_equal = |run: &Observed| {
        let events: Vec<(String, String)> = run.events().map(|one| (one.application, one.event)).collect();
        assert_eq!(events, [("shop".into(), "equal".into())]);
        Ok(())
    };
    simulation("")
        .application("billing", server)
        .application("shop", client)
        .invariant("equal", is_equal)
        .run(1)
        .unwrap();
}

#[test]
fn state_that_outlives_a_run_is_found_and_its_application_named() {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let next = || NEXT.fetch_add(1, Ordering::Relaxed);
    let emits = simulation("").application("billing", move |context| async move {
        context.emit(next());
        Ok(())
    });
    crate::quoted_output::assert_quoted("own-code.md", 2, &emits.run(1).map(drop).unwrap_err().to_string());
    NEXT.store(0, Ordering::Relaxed);
    assert_fails(emits, &["application billing is not deterministic", "emits u64 0", "emits u64 1"]);
    let sends = simulation("").application("billing", move |context| async move {
        context.producer().send(&"orders".into(), None, Message::new(next().to_string())).await?;
        Ok(())
    });
    assert_fails(sends, &["application billing", "is not deterministic"]);
}

#[test]
#[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "users' code has them")]
fn the_clocks_and_hash_maps_of_the_standard_library_are_deterministic() {
    let main = |context: Context| async move {
        let started = std::time::Instant::now();
        context.sleep(SECOND).await;
        context.emit((
            started.elapsed(),
            std::time::SystemTime::now(),
            std::collections::HashSet::<u8>::from_iter(0..50),
        ));
        Ok(())
    };
    simulation("").application("billing", main).run(1).unwrap();
}

#[test]
fn an_application_that_does_not_work_never_passes() {
    let fault = "faults = [{ at = '0s', pause = 'broker 1', for = '10ms' }]";
    let fails = |context: Context| async move {
        context.sleep(SECOND / 10).await;
        Err("no database".into())
    };
    assert_fails(simulation(""), &["application billing has no code"]);
    assert_fails(
        simulation("").application("billing", fails),
        &["application billing stopped unexpectedly: no database"],
    );
    assert_fails(simulation(fault).application("billing", fails), &["still fails after the cluster has recovered"]);
    assert_fails(simulation(fault).application("billing", |_| async { panic!("a bug") }), &["panicked", "a bug"]);
    let misspelled = |run: &Observed| run.records("ordrs").try_for_each(|_| Err(String::new()));
    assert_fails(restarting("").invariant("empty", misspelled), &["there is no topic \"ordrs\""]);
    assert!(restarting("").replay(1, &["step 9999999: crash"]).unwrap_err().to_string().contains("no such step"));
}

#[test]
fn an_impossible_fault_of_an_application_is_refused() {
    for (fault, message) in [
        ("crash = 'application biling'", "there is no application biling"),
        ("crash = 'application billing.2'", "there is no application billing.2"),
        ("bit_rot = { of = 'application billing' }", "needs the log directories"),
        ("roll = { of = 'application biling' }", "there is no application biling"),
    ] {
        let error = parse(&format!("faults = [{{ at = '1s', {fault} }}]")).unwrap_err();
        assert!(error.message().contains(message), "{error}");
    }
}

#[test]
fn a_slow_crash_loop_fails_the_run() {
    let simulation = simulation("faults = [{ at = '1s', crash = 'application billing' }]");
    let locks = simulation.application("billing", |context| async move {
        if context.disk().create("lock").is_err() {
            context.sleep(30 * SECOND).await;
            return Err("a stale lock".into());
        }
        std::future::pending().await
    });
    assert_fails(locks, &["still fails", "a stale lock"]);
}

#[test]
fn shrinking_does_not_end_at_a_scenario_that_is_too_short_for_an_invariant() {
    let works_once = |context: Context| async move {
        let is_first = context.disk().create("lock").is_ok();
        while is_first && !context.is_workload_over() {
            context.sleep(SECOND / 10).await;
            context.emit(());
        }
        Ok(())
    };
    let has_progress = |run: &Observed| run.events::<()>().nth(30).map(drop).ok_or("too few jobs".into());
    let crashed = simulation("faults = [{ at = '1s', crash = 'application billing' }]");
    let failed = crashed.application("billing", works_once).invariant("progress", has_progress).run(1).unwrap_err();
    assert_eq!(failed.shrink().finished().scenario.faults.len(), 1);
}
