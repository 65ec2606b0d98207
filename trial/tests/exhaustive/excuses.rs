//! The list of excuses is documented, and none of them hides a failure elsewhere.

use std::path::Path;

use evidence::{Action, Excuse, ExcuseKind, MicroOperation};
use runner::Runner;
use runner::driver;
use scenarios::{Profile, Spec, catalogue, with_exclusions};
use trial::Options;

const GENERATED: &str = "<!-- The rest is generated from evidence/src/excuse.rs. -->\n";

#[test]
#[allow(clippy::disallowed_methods, reason = "the test reads and updates a page of the project")]
fn the_fault_model_lists_every_excuse() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/fault-model.md");
    let written = std::fs::read_to_string(&path).unwrap();
    let mut page = written.split_inclusive(GENERATED).next().unwrap().to_owned();
    for (kind, title) in [
        (ExcuseKind::Verdict, "What a verdict may excuse"),
        (ExcuseKind::Simulator, "What the simulator weakens or repairs"),
        (ExcuseKind::Generator, "What random scenarios leave out"),
    ] {
        page += &format!("\n## {title}\n\n| name | reason | covers |\n|---|---|---|\n");
        let of_kind = Excuse::ALL.iter().filter(|excuse| excuse.kind() == kind);
        page.extend(of_kind.map(|excuse| format!("| `{excuse}` | {} | {} |\n", excuse.reason(), excuse.covers())));
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(&path, page).unwrap();
    }
    assert!(written == page, "run: UPDATE_DOCS=1 cargo test --release --workspace --test exhaustive excuses");
}

fn scenario(text: &str) -> Spec {
    let topics = r#"topics = [{ name = "orders", min_insync_replicas = 1 }]"#;
    Spec::parse("test.toml", &format!("title = \"A test\"\nteaches = \"Nothing.\"\n{topics}\n{text}")).unwrap()
}

fn run(text: &str) -> reports::Run {
    Runner::new(&scenario(text)).run(1).run
}

/// Scenario files that need excuses.
const FILES: &[&str] = &[
    "raw-requests-beside-the-workload",
    "only-copy-is-lost",
    "only-copy-is-damaged",
    "read-errors-at-start",
    "only-copy-of-the-offsets-is-damaged",
    "metadata-disk-is-not-mounted",
    "live-snapshot-starts-first",
    "topic-is-recreated-behind-a-consumer",
];

/// The faults and settings that need the others.
const FAULTS: &[&str] = &[
    r#"faults = [{ at = "1s", wiped_disk = { of = "broker 1 and broker 2" }, for = "100ms" }]"#,
    r#"faults = [{ at = "3s", bit_rot = { of = "all brokers" } }]
       cluster.controllers = 3
       cluster.config."log.dir.journal.bytes" = 0
       quiet.leave = ["all nodes"]"#,
    r#"faults = [{ at = "1s", crash = "broker 1 and broker 2" }, { at = "4s", crash = "broker 3" }]
       cluster.controllers = 3
       quiet.leave = ["broker 3"]"#,
    r#"faults = [
           { at = "1s", clock = { of = "producer 1", offset = "+10min" } },
           { at = "2s", clock = { of = "producer 1", offset = "+20min" } },
           { at = "3s", clock = { of = "producer 1", offset = "+30min" } },
       ]
       cluster.config."log.roll.ms" = 300000"#,
    r#"faults = [{ at = "3s", damaged_file = { of = "broker 1", file = ".frames",
        damage = "flip", stop = "crash" }, for = "1s" }]"#,
    r#"cluster.config."replica.lag.time.max.ms" = 200"#,
    SLEEPS_PAST_RETENTION,
];

/// Brokers 1 and 2 return without committed metadata, just after broker 3.
fn old_voter_returns(fault: &str, may_roll_back: bool) -> Spec {
    scenario(&format!(
        "producers = [{{ topic = 'orders', rate = '20/s', for = '20s' }}]
        consumers = [{{ topics = ['orders'] }}]
        expect.quorum_may_roll_back = {may_roll_back}
        faults = [
            {{ at = '1s', old_disk = {{ of = 'broker 2', after = '5s', taken = 'running', atlas = 'off' }},
                for = '6s' }},
            {{ at = '2s', crash = 'broker 1', for = '10s' }},
            {{ at = '6s', crash = 'broker 3', for = '5900ms' }},
            {fault}
        ]"
    ))
}

const INTACT_VOTER_FREEZES: &str = "{ at = '8s', frozen_disk = { of = 'broker 3' }, for = '10s' }";

#[test]
fn a_quorum_may_roll_back_only_on_request_and_while_the_intact_voter_is_silent() {
    let outcomes = |fault: &str, may_roll_back: bool, plant| {
        let (scenario, options) = (old_voter_returns(fault, may_roll_back), Options { plant, ..Options::default() });
        let runs = (1..=8).map(|seed| Runner::new(&scenario).options(&options).run(seed));
        let is_excused =
            |run: &trial::Finished| run.branch.excuses.iter().any(|one| one.excuse == Excuse::RolledBackQuorum);
        let runs: Vec<_> = runs.collect();
        (runs.iter().all(|run| run.is_as_expected()), runs.iter().any(is_excused))
    };
    assert_eq!(outcomes(INTACT_VOTER_FREEZES, true, None), (true, true));
    assert_eq!(outcomes(INTACT_VOTER_FREEZES, false, None), (false, false));
    assert_eq!(outcomes("", true, None), (true, false));
    assert_eq!(outcomes("", true, trial::Bug::named("old-disk-outvotes")), (false, false));
}

fn end_txn_is_delayed(by: &str, may_be_late: bool) -> Spec {
    let text = format!(
        "title = 'A test'
        teaches = 'Nothing.'
        topics = [{{ name = 'orders' }}, {{ name = 'invoices' }}]
        producers = [{{ topic = 'orders', rate = '20/s', for = '25s' }}]
        consumers = [{{ topics = ['invoices'] }}]
        pipelines = [{{ name = 'p', from = 'orders', to = 'invoices', works = '1500ms', transaction_version = 1 }}]
        expect.end_txn_may_be_late = {may_be_late}
        [[faults]]
        every = '7s..8s'
        between = '3s..20s'
        late_requests = {{ api = 'EndTxn', by = '{by}', from = 'pipeline 1' }}
        for = '2s'"
    );
    Spec::parse("test.toml", &text).unwrap()
}

#[test]
fn a_late_end_txn_is_excused_only_on_request_and_if_its_producer_has_given_it_up() {
    let outcomes = |by: &str, may_be_late: bool| {
        let scenario = end_txn_is_delayed(by, may_be_late);
        let runs: Vec<_> = (1..=3).map(|seed| Runner::new(&scenario).run(seed)).collect();
        let mut excuses = runs.iter().flat_map(|run| &run.branch.excuses);
        (runs.iter().all(|run| run.is_as_expected()), excuses.any(|one| one.excuse == Excuse::LateEndTxn))
    };
    assert_eq!(outcomes("3500ms", true), (true, true));
    assert_eq!(outcomes("3500ms", false), (false, false));
    assert_eq!(outcomes("500ms", true), (true, false));
}

#[test]
fn a_late_commit_is_excused_while_the_producer_aborts() {
    let text = "title = 'A test'
        teaches = 'Nothing.'
        topics = [{ name = 'orders' }, { name = 'invoices' }]
        producers = [{ topic = 'orders', rate = '5/s', for = '25s' }]
        consumers = [{ topics = ['invoices'] }]
        faults = [{ every = '6s..9s', late_requests = { api = 'EndTxn', by = '8s' }, for = '2s' }]
        expect.end_txn_may_be_late = true
        [[pipelines]]
        name = 'copier'
        from = 'orders'
        to = 'invoices'
        transaction_version = 1
        works = '500ms'
        aborts = '50%'";
    let scenario = Spec::parse("test.toml", text).unwrap();
    for seed in 1..=12 {
        assert_eq!(Runner::new(&scenario).run(seed).run.disappointments(), Vec::<String>::new(), "seed {seed}");
    }
}

#[test]
fn the_end_txn_of_a_later_producer_epoch_is_not_late() {
    let scenario = scenario(
        "jobs = [{ topic = 'orders', every = '300ms', transactions = 20, transaction_version = 1 }]
        cluster.duration = '12s'
        expect.end_txn_may_be_late = true
        faults = [{ every = '2s', between = '1s..9s', crash = 'all brokers', for = '200ms' }]",
    );
    for seed in 1..=2 {
        let excuses = Runner::new(&scenario).run(seed).branch.excuses;
        assert!(excuses.iter().all(|one| one.excuse != Excuse::LateEndTxn), "seed {seed}: {excuses:?}");
    }
}

#[test]
fn the_end_txn_of_a_successor_in_the_same_epoch_is_not_late() {
    let text = "title = 'A test'
        teaches = 'Nothing.'
        topics = [{ name = 'orders' }, { name = 'invoices' }]
        producers = [{ topic = 'orders', rate = '20/s', for = '25s' }]
        consumers = [{ topics = ['invoices'] }]
        pipelines = [{ name = 'p', from = 'orders', to = 'invoices', works = '1200ms', transaction_version = 1 }]
        expect.end_txn_may_be_late = true
        faults = [
            { every = '1500ms', between = '1s..8s', power_loss = 'all brokers', for = '200ms' },
            { every = '4s..6s', between = '12s..24s', crash = 'pipeline 1', for = '1s' },
        ]";
    let scenario = Spec::parse("test.toml", text).unwrap();
    let options = Options { plant: Some(model::Bug::OpenTransactionInherited), ..Options::default() };
    for seed in 1..=3 {
        let excuses = Runner::new(&scenario).options(&options).run(seed).branch.excuses;
        assert!(excuses.iter().all(|one| one.excuse != Excuse::LateEndTxn), "seed {seed}: {excuses:?}");
    }
}

#[test]
fn a_duplicate_is_stopped_before_it_replaces_a_node_that_has_crashed() {
    let run = run("cluster.controllers = 3
        producers = [{ topic = 'orders', rate = '20/s', for = '20s' }]
        faults = [{ at = '1s', duplicate = 'broker 1', for = '16s' }, { at = '3s', crash = 'broker 1', for = '15s' }]");
    assert_eq!(run.disappointments(), Vec::<String>::new());
    assert!(!run.reached.contains(&scenarios::Reach::ProcedureDone));
}

const SLEEPS_PAST_RETENTION: &str = r#"
    consumers = [{ group = "billing", topics = ["orders"], sleeps = { at = "8s", for = "70s" } }]
    cluster.duration = "90s"
    cluster.config = { "offsets.retention.minutes" = 1, "offsets.retention.check.interval.ms" = 1000 }"#;

#[test]
fn a_group_may_start_over_after_its_offsets_have_expired() {
    let run = run(&format!("producers = [{{ topic = 'orders', rate = '20/s', for = '5s' }}]{SLEEPS_PAST_RETENTION}"));
    assert_eq!(run.disappointments(), Vec::<String>::new());
    assert!(run.verdicts.iter().any(|verdict| verdict.detail.contains("expired-offsets")));
}

#[test]
fn spare_quorum_spares_only_a_voter_that_the_quorum_needs() {
    let outcome = |changes: &str, spare_quorum: bool| {
        let scenario = scenario(&format!(
            r#"producers = [{{ topic = "orders", rate = "10/s", for = "8s" }}]
            changes = [{changes}]
            faults = [{{ at = "4s", wiped_disk = {{ of = "broker 1", atlas = "off" }},
                spare_quorum = {spare_quorum}, for = "1s" }}]"#
        ));
        let finished = Runner::new(&scenario).run(1);
        let is_spared = finished.branch.excuses.iter().any(|one| one.excuse == Excuse::VoterDiskSpared);
        (finished.is_as_expected(), is_spared)
    };
    let two_voters = r#"{ at = "1s", remove_voter = 2 }"#;
    assert_eq!(outcome(two_voters, false), (false, false), "one of two voters is no majority");
    assert_eq!(outcome(two_voters, true), (true, true));
    assert_eq!(outcome("", true), (true, false));
}

#[test]
fn a_second_voter_loses_its_disk_only_after_the_first_has_caught_up() {
    for (second, is_spared) in [("2500ms", true), ("25s", false)] {
        let scenario = scenario(&format!(
            r#"producers = [{{ topic = "orders", rate = "10/s", for = "28s" }}]
            faults = [
              {{ at = "2s", wiped_disk = {{ of = "broker 1" }}, for = "1s" }},
              {{ at = "{second}", wiped_disk = {{ of = "broker 2" }}, for = "1s" }},
            ]"#
        ));
        let finished = Runner::new(&scenario).run(1);
        assert!(finished.is_as_expected(), "{second}");
        assert_eq!(finished.branch.excuses.iter().any(|one| one.excuse == Excuse::VoterDiskSpared), is_spared);
    }
}

/// The follower is wiped while it is eligible, and is then elected. The old leader has the last copy.
#[test]
fn the_last_copy_is_spared_outside_the_in_sync_set_too() {
    let text = r#"
        title = "A test"
        teaches = "Nothing."
        cluster = { brokers = 2, controllers = 1, duration = "6s", config."broker.session.timeout.ms" = 4000 }
        topics = [{ name = "orders", replicas = 2, min_insync_replicas = 1 }]
        producers = [{ topic = "orders", rate = "10/s", for = "2s" }]
        faults = [
            { at = "3s", power_loss = "leader of orders/0", for = "1500ms" },
            { at = "3200ms", crash = "follower of orders/0", for = "100ms" },
            { at = "4s", wiped_disk = { of = "follower of orders/0" }, for = "10ms" },
            { at = "5s", wiped_disk = { of = "follower of orders/0" }, for = "10ms" },
        ]"#;
    let finished = Runner::new(&Spec::parse("test.toml", text).unwrap()).run(1);
    assert_eq!(finished.run.disappointments(), Vec::<String>::new());
    assert!(finished.branch.excuses.iter().any(|one| one.excuse == Excuse::LastCopySpared));
}

#[test]
fn a_copy_that_a_reassignment_will_remove_is_not_a_good_one() {
    let rot_of = |broker: u32| {
        let text = format!(
            "cluster = {{ duration = '10s' }}
            producers = [{{ topic = 'orders', rate = '50/s', for = '6s' }}]
            consumers = [{{ topics = ['orders'], starts = '7s' }}]
            faults = [{{ at = '3s', bit_rot = {{ of = 'broker {broker}', topic = 'orders', sectors = 20 }} }}]
            changes = [{{ at = '5s', reassign = {{ topic = 'orders', to = [1] }} }}]"
        );
        let finished = Runner::new(&scenario(&text)).run(1);
        assert_eq!(finished.run.disappointments(), Vec::<String>::new());
        finished.run.reached.contains(&scenarios::Reach::BitRotted)
    };
    assert!(!rot_of(1) && rot_of(2));
}

/// An excuse that nothing needs must be removed.
#[test]
fn every_excuse_applies_somewhere() {
    let ((), mut used) = with_exclusions(|| (0..1_200).for_each(|seed| drop(Spec::random(seed, Profile::Standard))));
    let files = catalogue().iter().filter(|file| FILES.contains(&file.name())).map(|file| file.spec().unwrap());
    let producers = r#"producers = [{ topic = "orders", rate = "20/s", for = "5s" }]"#;
    let files = files.chain([old_voter_returns(INTACT_VOTER_FREEZES, true), end_txn_is_delayed("3500ms", true)]);
    for scenario in files.chain(FAULTS.iter().map(|faults| scenario(&format!("{producers}\n{faults}")))) {
        for seed in 1..=2 {
            let excuses = Runner::new(&scenario).run(seed).branch.excuses;
            used.extend(excuses.into_iter().map(|one| one.excuse));
        }
    }
    // As `trial serve` without a tap: the scenario's consumer reads a record that is in no history.
    let served = scenario(producers);
    let clients = driver::Clients::External { epoch: sim::WORLD_EPOCH };
    let untapped = driver::simulate_on(None, &served, 1, &Options::default(), clients, async |simulation| {
        let (recorder, now, key) = (&simulation.recorder, simulation.world.now(), evidence::Key::new("orders", 0));
        let (process, polled) = (recorder.process(), MicroOperation::Polled([(key, vec![(0, 7.into())])].into()));
        recorder.invoke(now, process, Action::Poll(vec![MicroOperation::Poll]));
        recorder.ok(now, process, Action::Poll(vec![polled]));
        Ok(())
    });
    used.extend(untapped.branch.excuses.into_iter().map(|one| one.excuse));
    // Other tests show that these are needed.
    used.extend(crate::ledger::explained().into_iter().map(|(excuse, _)| excuse));
    // These need a history without a trace, or a rare race. The tests of `invariants` have both.
    used.extend([Excuse::Claims, Excuse::ProducerState, Excuse::NewerAcls]);
    let unused: Vec<_> = Excuse::ALL.iter().filter(|excuse| !used.contains(excuse)).collect();
    assert!(unused.is_empty(), "{unused:?}");
}

#[test]
fn a_program_does_not_hide_a_bug_in_another_topic() {
    let scenario = scenario(
        r#"
        producers = [{ topic = "orders", keys = 5, starts = "500ms", for = "10s" }]
        cluster.config = { "log.cleaner.backoff.ms" = 150, "log.segment.bytes" = 4096 }
        changes = [
            { at = "100ms", alter_topic = { topic = "orders", settings = { "cleanup.policy" = "compact" } } },
            { at = "8s", run_program = 7 },
        ]"#,
    );
    let options = Options { plant: Some(model::Bug::CompactionAsleep), ..Options::default() };
    assert_eq!(
        Runner::new(&scenario).options(&options).run(1).run.disappointments(),
        ["violated: compaction acts in time"]
    );
}

#[test]
fn a_disk_fault_does_not_excuse_the_stop_of_another_node() {
    let run = run(r#"
        producers = [{ topic = "orders", rate = "10/s", for = "6s" }]
        cluster.config.release = 4
        faults = [
            { at = "1s", full_disk = "broker 3", for = "1ms" },
            { at = "2s", reconfigure = { of = "broker 1", with = { release = 1 } }, for = "500ms" },
            { at = "5s", reconfigure = { of = "broker 1", with = { release = 4 } }, for = "500ms" },
        ]"#);
    assert!(run.missed.iter().any(|missed| missed.starts_with("broker 1 stopped unexpectedly")), "{:?}", run.missed);
}

#[test]
fn a_second_slow_fault_does_not_make_a_link_faster() {
    let run = run(r#"
        producers = [{ topic = "orders", rate = "100/s", for = "8s" }]
        faults = [
            { at = "0s", slow = { of = "all brokers", to = "all clients", latency = "500ms" } },
            { at = "1s", slow = { of = "all brokers", to = "all clients", latency = "10ms" } },
        ]"#);
    assert!((1..50).contains(&run.stats.acknowledged), "{} records", run.stats.acknowledged);
}

#[test]
fn a_frozen_leader_may_count_a_follower_that_synced_and_was_then_rolled_back() {
    let text = r#"
        cluster.duration = "13s"
        producers = [{ topic = "orders", rate = "1/s" }]
        faults = [
            { at = "4s", old_disk = { of = "broker 2", after = "8s" }, for = "10ms" },
            { at = "12s", crash = "broker 2", for = "10ms" },
            { at = "12s", frozen_disk = { of = "broker 3" }, for = "230ms" },
        ]"#;
    assert_eq!(Runner::new(&scenario(text)).run(91).run.disappointments(), Vec::<String>::new());
}

#[test]
fn a_run_that_a_rollback_ends_is_judged_only_up_to_there() {
    let mut scenario = old_voter_returns(INTACT_VOTER_FREEZES, true);
    scenario.base.expect.failover_at_most = Some(scenarios::Span(std::time::Duration::from_secs(8)));
    let runs = (1..=4).map(|seed| Runner::new(&scenario).run(seed));
    let ended =
        runs.into_iter().find(|run| run.branch.excuses.iter().any(|one| one.excuse == Excuse::RolledBackQuorum));
    let run = ended.unwrap().run;
    assert_eq!(run.disappointments(), Vec::<String>::new());
    let survival = run.verdicts.iter().find(|verdict| verdict.promise == "acknowledged records survive");
    assert_eq!(survival.unwrap().outcome, invariants::Outcome::Unknown);
}
