//! Questions about a Kafka cluster. The expected figures follow from Kafka's timeouts.

use std::ops::RangeBounds;

use invariants::Outcome;
use reports::internal::Figure::{self, *};
use reports::internal::Service;
use runner::Runner;
use scenarios::{Setting, Spec};
use trial::Finished;

use crate::debugging::{json, trial};

const CLUSTER: &str = "title = 'T'\nteaches = 'T'
cluster = { like = 'kafka', controllers = 1, racks = ['a', 'b', 'c', 'd'], duration = '45s' }
topics = [{ name = 't', assignment = [[1, 2, 3], [2, 3, 1], [3, 1, 2]] }]
producers = [{ topic = 't', rate = '12/s' }]
consumers = [{ topics = ['t'], group = 'g', count = 2 }]";

/// The faults begin after 12 s.
fn run(faults: &[&str], settings: &[&str]) -> Finished {
    let faults: String = faults.iter().map(|fault| format!("{{ at = '12s', {fault} }},")).collect();
    let set = |text: String, one: &&str| one.parse::<Setting>().unwrap().apply("t", &text).unwrap();
    let text = settings.iter().fold(format!("{CLUSTER}\nfaults = [{faults}]"), set);
    let finished = Runner::new(&Spec::parse("t", &text).unwrap()).run(1);
    assert!(finished.is_as_expected(), "{:?}", finished.reasons());
    finished
}

fn service(faults: &[&str], settings: &[&str]) -> Service {
    let Finished { run, history, .. } = run(faults, settings);
    Service::of(&run, &history)
}

#[track_caller]
fn assert_figure(service: &Service, figure: Figure, expected: impl RangeBounds<u64>) {
    let value = service.topics["t"].get(&figure).or(service.groups["g"].get(&figure));
    assert!(expected.contains(value.unwrap()), "{figure:?} in {service:?}");
}

fn reasons(service: &Service) -> Vec<&str> {
    service.rebalances.iter().map(|rebalance| rebalance.reason.as_str()).collect()
}

#[test]
fn a_crash_costs_a_session_and_a_power_loss_a_request_timeout() {
    for (fault, setting, expected) in [
        ("crash = 'broker 1', for = '1s'", "title=T", 6_500..11_000),
        ("crash = 'broker 1'", "cluster.config.fast.failure.detection.enable=true", 0..1_000),
        ("power_loss = 'rack a'", "title=T", 30_000..31_000),
        ("power_loss = 'rack a'", "producers.0.config.request.timeout.ms=12000", 12_000..13_000),
    ] {
        let service = service(&[fault], &[setting]);
        assert_figure(&service, WithoutWritesMs, expected);
        assert_figure(&service, Acknowledged, 540..=541);
    }
}

#[test]
fn a_producer_keeps_its_rate_over_a_long_distance_with_one_request_in_flight() {
    let far = ["cluster.rack_latency=50ms", "cluster.duration=10s", "producers.0.rack=d", "producers.0.rate=200/s"];
    let service = service(&[], &[&far[..], &["producers.0.config.max.in.flight.requests.per.connection=1"]].concat());
    assert_figure(&service, Acknowledged, 2_000..=2_000);
    assert_figure(&service, WriteP99Ms, 400..1_500);
}

/// The producer learns of the new leader while its requests to the old one are still in flight.
const OVERTAKING: [&str; 2] =
    ["producers.0.config.metadata.max.age.ms=3000", "producers.0.config.enable.idempotence=false"];

#[test]
fn retries_reorder_records_only_without_idempotence_and_with_several_requests_in_flight() {
    let with = |setting| service(&["power_loss = 'broker 1'"], &[&OVERTAKING[..], &[setting]].concat());
    assert_figure(&with("title=T"), Reordered, 1..);
    assert_figure(&with("producers.0.config.enable.idempotence=true"), Reordered, ..1);
    assert_figure(&with("producers.0.config.max.in.flight.requests.per.connection=1"), Reordered, ..1);
    assert_figure(&with("producers.0.config.retries=0"), Failed, 5..=5);
}

#[test]
fn the_same_order_would_violate_the_guarantee_of_an_idempotent_producer() {
    let mut file = Vec::new();
    run(&["power_loss = 'broker 1'"], &OVERTAKING).history.write(&mut file).unwrap();
    let file = String::from_utf8(file).unwrap().replace(r#""idempotent":false"#, r#""idempotent":true"#);
    assert_eq!(invariants::check(&evidence::Table::read(file.as_bytes()).unwrap()).outcome(), Outcome::Broken);
}

#[test]
fn an_interrupted_second_round_lasts_until_the_revoked_partition_has_an_owner() {
    let text = "title = 'T'\nteaches = 'T'
        topics = [{ name = 'orders', partitions = 4 }]
        producers = [{ topic = 'orders', idempotent = true, rate = '20/s', for = '30s' }]
        groups = [{ name = 'g', protocol = 'cooperative' }]
        consumers = [{ topics = ['orders'], group = 'g', count = 2 },
            { topics = ['orders'], group = 'g', starts = '10s' }]
        faults = [{ at = '10s..10700ms', power_loss = 'coordinator of g', for = '5s' }]";
    let Finished { run, history, .. } = Runner::new(&Spec::parse("t", text).unwrap()).run(6);
    let service = Service::of(&run, &history);
    let [first, second, ..] = &service.rebalances[..] else { panic!("{service:?}") };
    assert!(second.at_ms <= first.at_ms + first.length_ms + 1 && 3_000 < second.length_ms, "{service:?}");
}

#[test]
fn each_rebalance_has_its_reason() {
    let (restart, scale) = ("restart = 'consumer 1.2', for = '15s'", "scale = { of = 'consumer 1', to = 3 }");
    let (short, is_static) = ("consumers.0.config.session.timeout.ms=8000", "consumers.0.config.group.instance.id=pod");
    let cases: [(&str, &[&str], &[&str]); 7] = [
        (restart, &[], &["consumer 1.2 left", "consumer 1.2 joined"]),
        (restart, &["consumers.0.protocol=consumer"], &["consumer 1.2 left", "consumer 1.2 joined"]),
        (restart, &[is_static], &[]),
        (restart, &[is_static, short], &["consumer 1.2 stayed away for a whole session", "consumer 1.2 joined"]),
        ("crash = 'consumer 1.1', for = '20s'", &[short], &["consumer 1.1 died and timed out", "consumer 1.1 joined"]),
        ("pause = 'consumer 1.1', for = '20s'", &[short], &["consumer 1.1 timed out", "consumer 1.1 rejoined"]),
        (
            scale,
            &["consumers.0.config.partition.assignment.strategy=cooperative-sticky"],
            &["consumer 1.3 joined", "second round, for the revoked partitions"],
        ),
    ];
    for (fault, settings, expected) in cases {
        assert_eq!(reasons(&service(&[fault], settings)), expected, "{fault} {settings:?}");
    }
    let slow = service(&[], &["consumers.0.works=15s", "consumers.0.config.max.poll.interval.ms=6000"]);
    assert!(reasons(&slow)[0].contains("exceeded max.poll.interval.ms"), "{slow:?}");
}

#[test]
fn a_group_that_is_down_builds_up_lag_and_a_clean_stop_repeats_nothing() {
    let service = service(&["scale = { of = 'consumer 1', to = 0 }, for = '20s'"], &[]);
    assert_figure(&service, WithoutReadsMs, 22_000..27_000);
    assert_figure(&service, PeakLag, 22 * 12..27 * 12);
    assert_figure(&service, ReadTwice, ..1);
    assert_figure(&service, Skipped, ..1);
}

#[test]
fn max_poll_records_limits_what_a_group_gets_done() {
    // Of 540 records, two members take four in each second, after three to seven seconds to join.
    let service = service(&[], &["consumers.0.works=1s", "consumers.0.config.max.poll.records=2"]);
    assert_figure(&service, PeakLag, 540 - 4 * 42..540 - 4 * 38);
}

#[test]
fn a_sweep_shows_what_static_membership_saves_and_each_cell_replays() {
    let home = tempfile::tempdir().unwrap();
    let command = "sweep consumers-are-deployed --set producers.0.rate=4/s --set 'title=<b>' --seeds 2 --report pages";
    let sweep = json(home.path(), &format!("{command} --vary groups.0.static_members=false,true"), 0);
    let cells = sweep["cells"].as_array().unwrap();
    assert_eq!(Vec::from_iter(cells.iter().map(|cell| &cell["figures"]["rebalances"]["worst"])), [12, 0]);
    let again = json(home.path(), cells[1]["replay"].as_str().unwrap().strip_prefix("trial ").unwrap(), 0);
    assert_eq!(again["service"], cells[1]["runs"][again["seed"].as_u64().unwrap() as usize - 1]["service"]);
    let page = std::fs::read_to_string(home.path().join("pages/consumers-are-deployed-sweep.html")).unwrap();
    assert!(page.contains("&lt;b&gt;</p><h1>") && page.contains("<figcaption>rebalances"), "{page}");

    let (text, _) = trial(home.path(), &format!("{command} --vary expect.acknowledged_at_least=1,9999"), 1);
    assert!(text.contains("Row 2: NOT AS EXPECTED with 2 of 2") && text.contains("changed no figure"), "{text}");
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the operator's files")]
fn the_example_of_the_manual_finds_its_badly_placed_partition() {
    let (home, files) = (tempfile::tempdir().unwrap(), concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/cluster"));
    let import = "import server.properties topics.txt --rack a=1,4,101 --rack b=2,5,102 --rack c=3,6,103";
    std::fs::write(home.path().join("mine.toml"), trial(files.as_ref(), import, 0).0).unwrap();
    let sweep = json(home.path(), "sweep mine.toml --seeds 1 --set producers.*.rate=3/s --set producers.*.for=5s", 0);
    let above = |pointer: &str, limit: u64| -> Vec<&str> {
        let cells = sweep["cells"].as_array().unwrap().iter();
        let hit = cells.filter(|cell| limit < cell.pointer(pointer).unwrap()["worst"].as_u64().unwrap());
        hit.map(|cell| cell["values"][0].as_str().unwrap()).collect()
    };
    assert_eq!(above("/topics/payments/without_writes_ms", 50_000), ["rack b loses power"]);
    assert_eq!(above("/figures/lost", 0), ["all nodes lose power"]);
}

#[test]
fn a_group_that_never_gets_past_its_first_records_is_without_reads() {
    let stuck =
        "consumers.0.config={ 'max.poll.interval.ms' = 5000, 'max.poll.records' = 2, 'enable.auto.commit' = false }";
    assert_figure(&service(&[], &[stuck, "consumers.0.works=8s"]), WithoutReadsMs, 30_000..);
}

#[test]
fn a_power_loss_of_all_nodes_takes_all_unsynced_records_and_the_group_forms_again() {
    let service = service(&["power_loss = 'all nodes', for = '5s'"], &[]);
    assert_figure(&service, Lost, 12 * 12 - 2..=12 * 12);
    assert_figure(&service, Rebalances, 1..);
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the operator's files")]
fn a_sweep_lets_a_fault_last_as_long_as_it_says() {
    let home = tempfile::tempdir().unwrap();
    let text = format!("{CLUSTER}\nfaults = [{{ at = '10s', crash = 'all brokers', for = '1s' }}]");
    std::fs::write(home.path().join("t.toml"), text).unwrap();
    let sweep = json(home.path(), "sweep t.toml --seeds 1 --vary faults.0.for=70s", 0);
    assert!(70_000 < sweep["cells"][0]["figures"]["without_writes_ms"]["worst"].as_u64().unwrap());
}

#[test]
fn a_group_that_commits_each_record_over_a_long_distance_catches_up_after_the_workload() {
    let each = "consumers.0.config={ 'max.poll.records' = 1, 'enable.auto.commit' = false }";
    let settings = [each, "consumers.0.count=1", "producers.0.rate=40/s", "cluster.rack_latency=100ms"];
    assert_figure(&service(&[], &settings), Consumed, 1_800..=1_801);
}

#[test]
fn a_group_may_commit_its_backlog_beyond_the_time_for_convergence() {
    let tiny = "consumers.0.config={ 'fetch.max.bytes' = 1, 'enable.auto.commit' = false }";
    let load = ["producers.0.rate=40/s", "cluster.rack_latency=100ms", "quiet.within=10s"];
    assert_figure(&service(&[], &[&[tiny, "consumers.0.count=1"], &load[..]].concat()), Consumed, 1_800..=1_801);
}
