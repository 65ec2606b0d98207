//! Faults that overlap, or that hit every replica of a partition.

use std::time::Duration;

use evidence::{Excuse, What};
use model::{Bug, Event};
use runner::{Options, Runner};
use scenarios::Spec;
use trial::Finished;

fn run_with(plant: Option<Bug>, faults: &str, seed: u64) -> Finished {
    run_producer("rate = '10/s'", plant, faults, seed)
}

fn run_producer(producer: &str, plant: Option<Bug>, faults: &str, seed: u64) -> Finished {
    let text = format!(
        "title = 'A test'
        teaches = 'Nothing.'
        topics = [{{ name = 'orders', replicas = 3 }}]
        producers = [{{ topic = 'orders', {producer}, for = '16s' }}]
        faults = [{faults}]"
    );
    Runner::new(&Spec::parse("test.toml", &text).unwrap()).options(&Options { plant, ..Options::default() }).run(seed)
}

fn run(faults: &str, seed: u64) -> Finished {
    run_with(None, faults, seed)
}

#[test]
fn a_short_disk_fault_does_not_end_a_longer_one() {
    for fault in ["stalled_disk = 'all brokers'", "full_disk = 'all brokers'", "dead_disk.of = 'all brokers'"] {
        let finished = run(&format!("{{ at = '2s', {fault}, for = '10s' }}, {{ at = '4s', {fault}, for = '1s' }}"), 1);
        assert!(finished.is_as_expected(), "{fault}: {:?}", finished.reasons());
        let service = reports::internal::Service::of(&finished.run, &finished.history);
        let without_writes_ms = service.topics["orders"][&reports::internal::Figure::WithoutWritesMs];
        assert!(9_000 < without_writes_ms, "{fault}: {without_writes_ms}");
    }
}

#[test]
fn a_node_stays_down_until_the_last_of_its_faults_ends() {
    let damage = "damaged_file = { of = 'broker 1', file = '.index', damage = 'remove' }";
    for first in ["restart = 'broker 1'", damage] {
        let second = "{ at = '3001ms', power_loss = 'broker 1', for = '6s' }";
        let finished = run(&format!("{{ at = '3s', {first}, for = '200ms' }}, {second}"), 1);
        let own = finished.run.entries.iter().filter(|entry| &*entry.node.0 == "broker 1");
        let life = own.filter(|entry| matches!(entry.what, What::PowerLost | What::NodeCrashed | What::NodeStarted));
        let [_, down, up] = Vec::from_iter(life.map(|entry| entry.time))[..] else { panic!("{first}") };
        assert_eq!(up.since(down).as_millis(), 6_000, "{first}");
    }
}

#[test]
fn damaged_file_spares_one_copy_of_brokers_that_stop_one_after_the_other() {
    let fault = "{ at = '3s', damaged_file = { of = 'all brokers', file = 'orders-0/*.log', damage = 'remove' }, \
        for = '200ms' }";
    for seed in 1..=10 {
        let Finished { run, branch, .. } = run(fault, seed);
        let hurt = run.entries.iter().filter(|entry| matches!(entry.what, What::DiskHurt { .. })).count();
        assert!(hurt < 3 && run.disappointments().is_empty(), "seed {seed}: {hurt} {:?}", run.disappointments());
        assert!(branch.excuses.iter().all(|one| one.excuse != Excuse::VoterDiskSpared), "seed {seed}");
    }
}

#[test]
fn a_damaged_index_does_not_excuse_a_later_missing_sync() {
    let faults = "{ at = '2s', damaged_file = { of = 'all brokers', file = 'orders-0/*.index', damage = 'flip', \
        atlas = 'off' }, for = '200ms' }, { at = '12s', power_loss = 'all brokers', for = '1s' }";
    let finished = run_with(Bug::named("journal-dropped-early"), faults, 1);
    assert!(finished.run.disappointments().contains(&"violated: what counts as durable is synced".into()));
}

#[test]
fn a_damaged_journal_does_not_excuse_a_stop_at_a_damaged_log() {
    let faults = "{ at = '5s', damaged_file = { of = 'leader of orders/0', file = 'journal/*.frames', damage = 'zero', \
        stop = 'power_loss' }, for = '200ms' }, { at = '10s', stalled_disk = 'all brokers', for = '1s' }";
    let stops = |entry: &evidence::Entry| matches!(entry.what, What::NodeStopped { error: Some(_) });
    let runs = (1..=6).map(|seed| run_with(Bug::named("damage-stops-node"), faults, seed).run);
    let stopped = Vec::from_iter(runs.filter(|run| run.entries.iter().any(stops)));
    assert!(!stopped.is_empty());
    assert!(stopped.iter().all(|run| run.disappointments().contains(&"violated: damage stays with its log".into())));
}

/// The other replicas are in sync until they have opened their logs.
#[test]
fn no_intact_record_is_deleted_when_every_replica_is_damaged() {
    let fault = "{ at = '3s', damaged_file = { of = 'all brokers', file = 'orders-0/*.log', damage = 'shorten', \
        atlas = 'off' }, for = '2s' }";
    for seed in 1..=12 {
        let Finished { run, .. } = run(fault, seed);
        let name = "acknowledged records are never deleted without an order";
        let verdict = run.verdicts.iter().find(|verdict| verdict.promise == name).unwrap();
        assert_eq!(verdict.outcome, invariants::Outcome::Kept, "seed {seed}: {}", verdict.detail);
    }
}

#[test]
fn a_damaged_log_is_not_reset_until_its_disk_has_space_for_a_second_copy() {
    let faults = "{ at = '3s', damaged_file = { of = 'broker 2', file = 'orders-0/partition.metadata', \
        damage = 'flip' }, for = '1s' }, { at = '3500ms', full_disk = 'broker 2', for = '8s' }";
    let finished = run_producer("rate = '50/s', large = '100%'", None, faults, 1);
    assert!(finished.is_as_expected(), "{:?}", finished.reasons());
    let is_reset = |entry: &&evidence::Entry| matches!(entry.what, What::Witnessed(Event::DamagedLogGivenUp { .. }));
    let damaged = finished.run.entries.iter().find(|entry| matches!(entry.what, What::DiskHurt { .. })).unwrap();
    let reset = finished.run.entries.iter().find(is_reset).unwrap();
    assert!(Duration::from_secs(7) < reset.time.since(damaged.time), "{:?}", reset.time.since(damaged.time));
}

/// A run may still fail, if it has lost records that another disk has.
#[test]
fn destroying_every_copy_violates_nothing_else() {
    let damaged = |at, file, damage| {
        format!(
            "{{ at = '{at}', damaged_file = {{ of = 'all brokers', file = 'orders-0/{file}', damage = '{damage}', \
             atlas = 'off' }}, for = '1s' }}"
        )
    };
    let (restart, epochs) =
        ("{ at = '1s', restart = 'leader of orders/0', for = '200ms' }", damaged("5100ms", "leader-epoch*", "remove"));
    for damage in ["empty", "shorten"] {
        let faults = format!("{restart}, {}, {epochs}", damaged("5s", "*.log", damage));
        let runs = (1..=10).map(|seed| run_producer("rate = '10/s', idempotent = true", None, &faults, seed).run);
        let mut violated = Vec::from_iter(runs.map(|run| run.disappointments()));
        violated.retain(|all| !all.iter().any(|one| one.contains("acknowledged records survive")));
        assert!(!violated.is_empty() && violated.iter().all(Vec::is_empty), "{damage}: {violated:?}");
    }
}

fn assert_passes(text: &str, seeds: std::ops::RangeInclusive<u64>) {
    let scenario = Spec::parse("test.toml", &format!("title = 'A test'\nteaches = 'Nothing.'\n{text}")).unwrap();
    for seed in seeds {
        let finished = Runner::new(&scenario).run(seed);
        assert!(finished.is_as_expected(), "{text}\nseed {seed}: {:?}", finished.reasons());
    }
}

fn damaged_leader(at: &str, topic: &str, damage: &str, atlas: &str) -> String {
    format!(
        "{{ at = '{at}', for = '1s', damaged_file = {{ of = 'leader of {topic}/0', file = '{topic}-0/*.log', \
         damage = '{damage}', atlas = '{atlas}' }} }}"
    )
}

#[test]
fn a_replica_that_rejoins_with_unnoticed_damage_is_no_intact_copy() {
    let (first, second) =
        (damaged_leader("4s", "orders", "flip", "on"), damaged_leader("10s", "orders", "remove", "on"));
    let text = format!(
        "topics = [{{ name = 'orders', replicas = 2, config = {{ 'segment.bytes' = 4096 }} }}]
        producers = [{{ topic = 'orders', rate = '30/s', for = '16s' }}]
        faults = [{first}, {second}]"
    );
    assert_passes(&text, 1..=3);
}

#[test]
fn destroyed_records_are_not_missed_by_compaction_share_groups_or_pipelines() {
    let single = "replicas = 1, min_insync_replicas = 1";
    let compacted = ", config = { 'segment.bytes' = 4096, 'cleanup.policy' = 'compact' }";
    for (config, clients, seeds) in [
        (compacted, "cluster.config = { 'log.cleaner.backoff.ms' = 1000 }", 1..=20),
        ("", "workers = [{ group = 'w', topic = 'orders', starts = '9s' }]", 1..=2),
        ("", "pipelines = [{ name = 'p', from = 'orders', to = 'results' }]", 1..=6),
    ] {
        let text = format!(
            "topics = [{{ name = 'orders', {single}{config} }}, {{ name = 'results', {single} }}]
            producers = [{{ topic = 'orders', rate = '20/s', keys = 30, for = '15s' }}]
            {clients}
            faults = [{}]",
            damaged_leader("6s", "orders", "shorten", "off")
        );
        assert_passes(&text, seeds);
    }
}

#[test]
fn a_consumer_may_skip_a_destroyed_record_that_was_read_but_never_acknowledged() {
    let text = "topics = [{ name = 'orders', replicas = 1, min_insync_replicas = 1, \
        config = { 'segment.bytes' = 1048576 } }]
        producers = [{ topic = 'orders', rate = '20/s', for = '20s' }]
        consumers = [{ topics = ['orders'] }]
        faults = [{ every = '4s', for = '1s', damaged_file = { of = 'leader of orders/0', file = 'orders-0/*.log', \
        damage = 'shorten', stop = 'crash', atlas = 'off' } }]";
    assert_passes(text, 1..=5);
}

#[test]
fn the_retry_of_a_destroyed_record_is_no_duplicate() {
    for consumers in ["", "consumers = [{ topics = ['orders'] }]"] {
        let text = format!(
            "cluster = {{ brokers = 1, duration = '10s' }}
            topics = [{{ name = 'orders', replicas = 1, min_insync_replicas = 1 }}]
            producers = [{{ topic = 'orders', idempotent = true, rate = '1/s' }}]
            {consumers}
            faults = [{{ at = '3s', for = '6s', frozen_disk = {{ of = 'broker 1' }} }}, {{ at = '7s', for = '10ms', \
            damaged_file = {{ of = 'broker 1', file = 'orders-0/*.log', damage = 'empty', atlas = 'off' }} }}]"
        );
        assert_passes(&text, 1..=5);
    }
}

#[test]
fn a_lost_record_of_a_committed_transaction_counts_as_lost() {
    let single = "replicas = 1, min_insync_replicas = 1";
    let text = format!(
        "topics = [{{ name = 'orders', {single} }}, {{ name = 'results', {single} }}]
        producers = [{{ topic = 'orders', rate = '20/s', for = '10s' }}]
        pipelines = [{{ name = 'p', from = 'orders', to = 'results' }}]
        faults = [{}]
        expect.reach = ['acked record lost']",
        damaged_leader("5s", "results", "remove", "off")
    );
    assert_passes(&text, 1..=2);
}

#[test]
fn a_restart_after_a_damaged_file_spares_nothing() {
    let text = format!(
        "title = 'A test'
        teaches = 'Nothing.'
        cluster.brokers = 1
        topics = [{{ name = 'orders', replicas = 1, min_insync_replicas = 1, config = {{ 'segment.bytes' = 4096 }} }}]
        producers = [{{ topic = 'orders', rate = '30/s', for = '15s' }}]
        faults = [{}, {{ at = '9s', for = '1s', power_loss = 'broker 1' }}]",
        damaged_leader("5s", "orders", "shorten", "off")
    );
    let finished = Runner::new(&Spec::parse("test.toml", &text).unwrap()).run(1);
    let has = |excuse| finished.branch.excuses.iter().any(|one| one.excuse == excuse);
    assert_eq!([Excuse::DestroyedRecords, Excuse::LastCopySpared].map(has), [true, false]);
}
