//! A conclusion names the worst for writers and for readers, and its figures agree with a count that shares no code
//! with the ledger.

use std::collections::{BTreeMap, BTreeSet};

use evidence::internal::Note;
use evidence::{Action, MicroOperation, Outcome};
use reports::internal::{Figure, Service};
use reports::{Conclusion, HarmKind};
use runner::Runner;
use scenarios::Spec;
use trial::Finished;

const ORDERS: &str = "topics = [{ name = 'a', partitions = 2 }]\nproducers = [{ topic = 'a', rate = '20/s' }]\n";

fn run(text: &str, seed: u64) -> Finished {
    Runner::new(&Spec::parse("test.toml", &format!("title = 'T'\n{text}")).unwrap()).run(seed)
}

fn conclusion(text: &str) -> Conclusion {
    let Finished { run, history, .. } = run(text, 1);
    Conclusion::of(&run, &history)
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    let summary = conclusion(text).summary;
    assert!(parts.iter().all(|part| summary.contains(part)), "{summary}");
}

#[test]
fn skipped_records_lead_the_conclusion_with_their_cause() {
    let group = |more| format!("{ORDERS}consumers = [{{ topics = ['a'], group = 'g', {more} }}]\n");
    let asleep = group("sleeps = { at = '5s', for = '15s' }");
    let added = "cluster = { like = 'kafka', duration = '40s' }
        changes = [{ at = '10s', add_partitions = { topic = 'a', to = 4 } }]";
    for (text, cause) in [
        (group("config = { 'metadata.max.age.ms' = 20000 }") + added, "auto.offset.reset=latest"),
        (format!("{asleep}changes = [{{ at = '15s', delete_records = 'a' }}]"), "a request to delete records"),
        (format!("{asleep}changes = [{{ at = '15s', remake_topic = 'a' }}]"), "the topic was deleted"),
        (group("for = '5s'") + "cluster.duration = '10s'", "it stopped before"),
    ] {
        let conclusion = conclusion(&text);
        assert!(
            conclusion.summary.starts_with("Group g never read") && conclusion.summary.contains(cause),
            "{conclusion:?}"
        );
    }
}

#[test]
fn only_a_commit_before_the_work_leaves_records_unprocessed() {
    let with = |commits| {
        conclusion(&format!(
            "{ORDERS}cluster = {{ like = 'kafka', duration = '70s' }}
            consumers = [{{ topics = ['a'], group = 'g', works = '4s' }}]
            groups = [{{ name = 'g', commits = '{commits}' }}]
            faults = [{{ at = '19s', crash = 'consumer 1', for = '5s' }}]"
        ))
    };
    let counts = |one: Conclusion| [HarmKind::Unprocessed, HarmKind::ReadTwice].map(|kind| one.amount(kind));
    assert!(matches!([counts(with("before")), counts(with("after"))], [[70..=90, 0], [0, 70..=90]]));
}

#[test]
fn a_record_that_a_share_group_always_releases_is_unprocessed() {
    let text = "topics = [{ name = 'a' }]\nproducers = [{ topic = 'a', rate = '10/s', for = '5s', idempotent = true }]
        workers = [{ group = 'w', topic = 'a', poison_every = 10 }]";
    assert_says(text, &["Group w read 5 records and never processed them"]);
    assert_says(
        &text.replace("poison_every = 10", "rejects = '100%'"),
        &["never processed them: its workers rejected"],
    );
}

#[test]
fn a_paused_producer_is_no_outage_but_a_pipeline_that_only_aborts_is() {
    for seed in 1..=4 {
        let text = "cluster = { like = 'kafka', duration = '40s' }\ntopics = [{ name = 'a' }]
            producers = [{ topic = 'a', rate = '200/s' }]\nconsumers = [{ topics = ['a'], group = 'g' }]
            faults = [{ at = '10s', pause = 'producer 1', for = '20s' }]";
        let Finished { run, history, .. } = run(text, seed);
        assert_eq!(Conclusion::of(&run, &history).harms, [], "seed {seed}");
    }
    let text = "cluster.duration = '30s'\ntopics = [{ name = 'a' }, { name = 'b' }]
        producers = [{ topic = 'a', rate = '5/s' }]\nconsumers = [{ topics = ['b'] }]
        pipelines = [{ name = 'p', from = 'a', to = 'b', works = '6s', timeout = '5s' }]";
    assert!(25_000 < conclusion(text).amount(HarmKind::WithoutWrites));
}

#[test]
fn a_time_without_reads_names_the_open_transaction_or_the_fault() {
    let consumer = "consumers = [{ topics = ['a'], group = 'g' }]\ncluster.duration = '20s'\n";
    let job = "jobs = [{ topic = 'a', every = '15s', transactions = 1, works = '6s' }]";
    assert_says(&format!("{ORDERS}{consumer}{job}"), &["Group g read nothing from a/", "a transaction of job"]);
    let crash = "faults = [{ at = '8s', crash = 'consumer 1', for = '5s' }]";
    let harms = conclusion(&format!("{ORDERS}{consumer}{crash}")).harms;
    assert!(harms.last().unwrap().what.contains("after the fault \"crash of consumer 1"), "{harms:?}");
}

#[test]
fn a_fault_that_cannot_have_done_the_harm_is_not_its_cause() {
    let raised = "consumers = [{ topics = ['a'], group = 'g' }]\ncluster.duration = '30s'
        faults = [{ at = '2s', crash = 'broker 1', for = '25s' }, { at = '14s', pause = 'consumer 1', for = '1s' }]
        changes = [
            { at = '15s', alter_topic = { topic = 'a', settings = { 'min.insync.replicas' = '3' } } },
            { at = '15020ms', alter_topic = { topic = 'b', settings = { 'min.insync.replicas' = '1' } } },
        ]";
    let harms = conclusion(&format!("{}{raised}", ORDERS.replace("2 }]", "2 }, { name = 'b' }]"))).harms;
    let outage = harms.iter().find(|harm| harm.kind == HarmKind::WithoutWrites).unwrap();
    assert!(outage.what.ends_with("set min.insync.replicas=3 for a and 1 other disturbance"), "{harms:?}");

    let slow = "consumers = [{ topics = ['a'], group = 'g', works = '2s' }]\ncluster.duration = '30s'
        faults = [
            { at = '7s', slow_disk = { of = 'broker 1', times = 2 }, for = '9s' },
            { at = '8s', crash = 'consumer 1', for = '3s' },
        ]";
    let harms = conclusion(&format!("{ORDERS}{slow}")).harms;
    assert!(harms.last().unwrap().what.contains("\"crash of consumer 1\" and 1 other disturbance"), "{harms:?}");
}

#[test]
fn a_deleted_topic_does_not_keep_a_bound_that_nothing_has_measured() {
    let text = "topics = [{ name = 'a' }, { name = 'b' }]\nproducers = [{ topic = 'a' }, { topic = 'b', rate = '1/s' }]
        consumers = [{ topics = ['a'], sleeps = { at = '3s', for = '10s' } }, { topics = ['b'] }]
        changes = [{ at = '10s', remake_topic = 'a' }]\ncluster.duration = '20s'\nexpect.lag_at_most = 10";
    let missed = run(text, 1).run.disappointments();
    assert_eq!(missed, ["expect.lag_at_most cannot be checked, because the topic a was deleted"]);
}

#[test]
fn a_bound_fails_if_one_topic_or_group_does_not_measure_it() {
    let text = "topics = [{ name = 'a' }, { name = 'b' }]\nproducers = [{ topic = 'a' }, { topic = 'b', acks = 0 }]
        consumers = [{ topics = ['a'] }]\nworkers = [{ group = 'w', topic = 'a' }]\ncluster.duration = '5s'
        expect = { lag_at_most = 9999, without_writes_at_most = '9s' }";
    let missed = run(text, 1).run.missed.join("; ");
    assert!(missed.contains("the clients of w do not") && missed.contains("the clients of b do not"), "{missed}");
}

#[test]
fn an_outage_counts_until_the_waiting_producer_crashes() {
    let with = |first: &str| {
        let faults = format!("faults = [{first}{{ at = '20s', crash = 'producer 1', for = '900ms' }}]");
        conclusion(&format!("{ORDERS}cluster = {{ like = 'kafka', duration = '40s' }}\n{faults}"))
            .amount(HarmKind::WithoutWrites)
    };
    assert!((14_000..17_000).contains(&with("{ at = '5s', power_loss = 'leader of a/0', for = '30s' }, ")));
    assert_eq!(with(""), 0);
}

#[test]
fn every_input_of_a_pipeline_has_a_result_or_is_skipped_or_unprocessed() {
    let text = "topics = [{ name = 'a' }, { name = 'b' }]\nproducers = [{ topic = 'a', rate = '20/s', for = '20s' }]
        pipelines = [{ name = 'p', from = 'a', to = 'b', works = '4s', for = '8s' }]";
    let Finished { run, history, .. } = run(text, 1);
    let Service { topics, groups, .. } = Service::of(&run, &history);
    let [skipped, unprocessed] = [Figure::Skipped, Figure::Unprocessed].map(|figure| groups["p"][&figure]);
    assert!(0 < unprocessed);
    assert_eq!(topics["a"][&Figure::Acknowledged], topics["b"][&Figure::Acknowledged] + skipped + unprocessed);
}

#[test]
fn the_repeated_results_of_a_pipeline_are_counted() {
    let text = "topics = [{ name = 'a' }, { name = 'b' }]\nproducers = [{ topic = 'a', rate = '20/s', for = '20s' }]
        pipelines = [{ name = 'p', from = 'a', to = 'b', transactions = false, works = '1s' }]
        faults = [{ every = '6s', crash = 'pipeline 1', for = '2s' }]\nexpect.broken = ['each input has one result']";
    let conclusion = conclusion(text);
    assert!(conclusion.summary.contains(" such cases)"), "{conclusion:?}");
    assert!(conclusion.untested.iter().all(|one| one.kind != HarmKind::Duplicated), "{conclusion:?}");
}

#[test]
fn a_zero_says_what_did_not_test_it() {
    let untested = |more: &str| conclusion(&format!("{ORDERS}cluster.duration = '10s'\n{more}")).untested_text();
    let all = "losses, duplicates and outages (there was no fault), skipped or repeated reads (there is no consumer)";
    assert_eq!(untested("").as_deref(), Some(all));
    let crash = "consumers = [{ topics = ['a'] }]\nfaults = [{ at = '3s', crash = 'leader of a/0', for = '1s' }]";
    assert!(!untested(crash).unwrap_or_default().contains("losses"));
}

#[test]
fn expect_bounds_losses_outages_and_lag_also_in_a_deleted_topic() {
    let outage = "cluster = { like = 'kafka', duration = '40s' }\nconsumers = [{ topics = ['a'], group = 'g' }]
        faults = [{ at = '12s', power_loss = 'all nodes', for = '5s' }]";
    let remade = "consumers = [{ topics = ['a'], group = 'g', sleeps = { at = '5s', for = '15s' } }]
        changes = [{ at = '15s', remake_topic = 'a' }]";
    for (text, key, tight, loose) in [
        (outage, "lost_at_most", "0", "300"),
        (outage, "without_writes_at_most", "'5s'", "'60s'"),
        (outage, "without_reads_at_most", "'5s'", "'90s'"),
        (remade, "skipped_at_most", "100", "400"),
        (remade, "unread_at_most", "100", "400"),
        (remade.lines().next().unwrap(), "lag_at_most", "250", "400"),
    ] {
        let passes = |bound| run(&format!("{ORDERS}{text}\nexpect.{key} = {bound}"), 1).is_as_expected();
        assert_eq!([passes(tight), passes(loose)], [false, true], "{key}");
    }
    let unmeasured = run(&format!("{ORDERS}cluster.duration = '2s'\nexpect.lag_at_most = 5"), 1);
    assert!(unmeasured.run.missed[0].contains("cannot be checked"), "{:?}", unmeasured.run.missed);
}

#[test]
fn the_only_replica_loses_its_records_with_its_disk_as_on_kafka() {
    let text =
        "cluster = { like = 'kafka', controllers = 3, duration = '60s' }\ntopics = [{ name = 'a', replicas = 1 }]
        producers = [{ topic = 'a', rate = '20/s' }]
        faults = [{ at = '20s', wiped_disk = { of = 'leader of a/0', atlas = 'off' }, for = '10s' }]";
    let Finished { run, history, .. } = run(text, 1);
    assert_eq!(run.disappointments(), [""; 0]);
    assert!((395..=401).contains(&Conclusion::of(&run, &history).amount(HarmKind::Lost)));
}

/// Acknowledged, lost, skipped and read twice, by the values in the history alone. The run has one group.
fn counted(finished: &Finished, group: &str) -> [u64; 4] {
    let (mut names, mut final_reader, mut got) = (BTreeMap::new(), None, BTreeMap::<String, u64>::new());
    let mut members = BTreeSet::new();
    for note in finished.history.notes() {
        match note {
            Note::Process { process, client } => _ = names.insert(process, client),
            Note::FinalRead { process } => final_reader = Some(process),
            Note::Consumer { client, group: Some(own), .. } if own == group => _ = members.insert(client),
            Note::Delivered { values, .. } => {
                values.iter().flatten().for_each(|value| *got.entry(value.to_string()).or_default() += 1);
            }
            _ => {}
        }
    }
    let (mut acknowledged, mut in_the_end) = (BTreeSet::new(), BTreeSet::new());
    for line in finished.history.operations.iter().filter(|line| line.outcome != Outcome::Invoke) {
        let (Action::Send(steps) | Action::Poll(steps)) = &line.action else { continue };
        let name = names.get(&line.process).cloned().unwrap_or_default();
        for step in steps {
            match step {
                MicroOperation::Send { value, offset, .. } if name.starts_with("producer") => {
                    acknowledged.extend((line.outcome == Outcome::Ok || offset.is_some()).then(|| value.to_string()));
                }
                MicroOperation::Polled(lists) => {
                    for value in lists.values().flatten().map(|(_, value)| value.to_string()) {
                        if Some(&line.process) == final_reader.as_ref() {
                            in_the_end.insert(value);
                        } else if members.contains(&name) {
                            *got.entry(value).or_default() += 1;
                        }
                    }
                }
                _ => {}
            }
        }
    }
    let count = |is_it: &dyn Fn(&String) -> bool| acknowledged.iter().filter(|value| is_it(value)).count() as u64;
    [
        count(&|_| true),
        count(&|value| !in_the_end.contains(value)),
        count(&|value| in_the_end.contains(value) && !got.contains_key(value)),
        count(&|value| got.get(value).is_some_and(|times| 1 < *times)),
    ]
}

#[test]
fn the_figures_of_generated_runs_agree_with_an_independent_count() {
    let readers = [
        "consumers = [{ topics = ['a'], group = 'g', count = 2, works = '300ms' }]",
        "consumers = [{ topics = ['a'], group = 'g', starts = '6s' }]",
        "workers = [{ group = 'g', topic = 'a', count = 2, works = '20ms', releases = '5%' }]",
        "pipelines = [{ name = 'g', from = 'a', to = 'b', works = '300ms', aborts = '20%' }]",
    ];
    let faults = [
        "pause = 'random client', for = '6s'",
        "crash = 'random client', for = '3s'",
        "partition = { split = 'leader of a/0' }, for = '15s'",
        "power_loss = 'leader of a/1', for = '2s'",
    ];
    let mut seen = [0; 4];
    for seed in 0..32 {
        let text = format!(
            "cluster = {{ like = 'kafka', controllers = 1, duration = '30s' }}
            topics = [{{ name = 'a', partitions = 2 }}, {{ name = 'b' }}]
            producers = [{{ topic = 'a', rate = '20/s', acks = '{}' }}]\n{}\nfaults = [{{ at = '8s..12s', {} }}]",
            ["all", "1"][seed / 16],
            readers[seed % 4],
            faults[seed / 4 % 4]
        );
        let finished = run(&text, seed as u64);
        let service = Service::of(&finished.run, &finished.history);
        let (topic, group) = (&service.topics["a"], &service.groups["g"]);
        let figures =
            [topic[&Figure::Acknowledged], topic[&Figure::Lost], group[&Figure::Skipped], group[&Figure::ReadTwice]];
        assert_eq!(figures, counted(&finished, "g"), "seed {seed}: {text}");
        let conclusion = Conclusion::of(&finished.run, &finished.history);
        assert_eq!(
            [HarmKind::Lost, HarmKind::Skipped, HarmKind::ReadTwice].map(|kind| conclusion.amount(kind)),
            figures[1..]
        );
        seen.iter_mut().zip(figures).for_each(|(seen, figure)| *seen += figure);
    }
    assert!(!seen.contains(&0), "the runs never had one of the figures: {seen:?}");
}

#[test]
fn compaction_is_not_blamed_in_a_topic_without_it() {
    let scenario = Spec::parse("test.toml", include_str!("found/deposed-leader-is-elected-again.toml")).unwrap();
    let Finished { run, history, .. } = Runner::new(&scenario).run(179);
    let Conclusion { harms, .. } = Conclusion::of(&run, &history);
    assert!(harms.iter().any(|harm| harm.kind == HarmKind::Skipped), "{harms:?}");
    assert!(harms.iter().all(|harm| !harm.what.contains("compaction")), "{harms:?}");
}

#[test]
fn failed_sends_name_the_fault_of_their_own_producer_or_partition() {
    let failed = |text: &str| conclusion(text).harms.into_iter().find(|harm| harm.kind == HarmKind::Failed).unwrap();
    let crashes = "cluster = { like = 'kafka', duration = '30s' }\ntopics = [{ name = 'a' }]
        producers = [{ topic = 'a', rate = '20/s' }]
        faults = [
            { at = '5s', crash = 'leader of a/0', for = '20s' },
            { at = '10s', crash = 'producer 1', for = '5s' },
        ]";
    assert!(failed(crashes).what.contains("after the fault \"crash of producer 1\","), "{:?}", failed(crashes));
    let elsewhere = "cluster = { brokers = 5, duration = '30s' }\nproducers = [{ topic = 'a', rate = '20/s' }]
        topics = [{ name = 'a', assignment = [[1, 2, 3]] }]
        faults = [
            { at = '10s', pause = 'broker 1', for = '15s' },
            { at = '10020ms', restart = 'broker 5', for = '5s' },
        ]";
    assert!(failed(elsewhere).what.contains("pause of broker 1"), "{:?}", failed(elsewhere));
}

#[test]
fn a_group_that_loses_its_coordinator_while_it_forms_is_not_held_up_by_a_retention_setting() {
    let text = "cluster.like = 'kafka'\ntopics = [{ name = 'a', config = { 'retention.ms' = 3600000 } }]
        producers = [{ topic = 'a', rate = '5/s', for = '10s' }]\nconsumers = [{ topics = ['a'], group = 'g' }]
        faults = [{ at = '2s', power_loss = 'coordinator of g', for = '5s' }]";
    let harms = conclusion(text).harms;
    let what = &harms.last().unwrap().what;
    assert!(what.contains("includes the fault \"power loss of coordinator of g") && !what.contains("other"), "{what}");
}

#[test]
fn a_reader_does_not_wait_for_records_from_before_or_after_its_time() {
    let early = "cluster.duration = '30s'\ntopics = [{ name = 'a' }]
        producers = [{ topic = 'a', rate = '8/s', for = '5s' }]
        consumers = [{ topics = ['a'], from = 'latest', starts = '10s' }]
        changes = [{ at = '25s', delete_records = 'a' }]";
    let harms = Vec::from_iter(conclusion(early).harms.into_iter().map(|harm| harm.what));
    assert_eq!(harms, ["consumer 1 never read 40 records of a, because it started or resumed after them"]);
    let late =
        "cluster = { like = 'kafka', duration = '30s' }\nconsumers = [{ topics = ['a'], group = 'g', for = '10s' }]
        changes = [{ at = '20s', add_partitions = { topic = 'a', to = 4 } }]";
    let harms = conclusion(&format!("{ORDERS}{late}")).harms;
    assert!(harms.iter().all(|harm| !harm.what.contains("auto.offset.reset")), "{harms:?}");
}

#[test]
fn classic_members_keep_their_ids_when_their_group_becomes_a_classic_group_again() {
    let text = "cluster = { like = 'kafka', duration = '40s' }\ntopics = [{ name = 'a', partitions = 4 }]
        producers = [{ topic = 'a', rate = '5/s' }]
        consumers = [
            { topics = ['a'], group = 'g', count = 2 },
            { topics = ['a'], group = 'g', protocol = 'consumer', starts = '10s', for = '15s', count = 2 },
        ]";
    let Finished { run, history, .. } = run(text, 1);
    assert_eq!(run.disappointments(), [""; 0]);
    let conclusion = Conclusion::of(&run, &history);
    assert!(conclusion.amount(HarmKind::WithoutReads) < 10_000);
    assert!(conclusion.harms.iter().any(|harm| harm.what.contains("missed a generation")), "{conclusion:?}");
}

#[test]
fn the_wait_in_a_poll_does_not_count_towards_the_poll_interval() {
    let text = "cluster.duration = '30s'\ntopics = [{ name = 'a' }]\nproducers = [{ topic = 'a', rate = '1/s' }]
        consumers = [{ topics = ['a'], group = 'g', count = 2, config = { 'max.poll.interval.ms' = 600 } }]";
    let operations = run(text, 1).history.operations;
    assert!(!operations.iter().any(|line| matches!(line.action, Action::Lost(_))));
}

#[test]
fn an_election_does_not_lose_records_that_were_deleted_before() {
    let Finished { run, history, .. } =
        run(include_str!("found/deleted-before-an-election.toml").split_once('\n').unwrap().1, 1);
    assert_eq!(Conclusion::of(&run, &history).amount(HarmKind::Lost), 0);
}

#[test]
fn a_pipeline_has_no_outage_while_the_simulator_holds_it() {
    let text = "topics = [{ name = 'a', partitions = 3 }, { name = 'b' }]\nproducers = [{ topic = 'a', for = '10s' }]
        pipelines = [{ name = 'p', from = 'a', to = 'b' }]";
    assert_eq!(conclusion(text).amount(HarmKind::WithoutReads), 0);
}

#[test]
fn a_consumer_does_not_wait_for_a_partition_that_it_has_not_chosen() {
    let text = format!(
        "{ORDERS}consumers = [{{ topics = ['a'] }}]
        changes = [{{ at = '3s', add_partitions = {{ topic = 'a', to = 4 }} }}]"
    );
    assert_says(&text, &["Consumer 1 never read", "it chose its partitions itself"]);
    assert_eq!(conclusion(&text).amount(HarmKind::WithoutReads), 0);
}

#[test]
fn a_failed_send_is_attributed_to_the_fault_at_its_start() {
    let text = "topics = [{ name = 'a', partitions = 2 }]\nproducers = [{ topic = 'a', rate = '40/s', for = '25s' }]
        faults = [
            { at = '8s', partition = { split = 'producer 1' }, for = '15s' },
            { at = '15s', bit_rot = { of = 'leader of a/0', topic = 'a', sectors = 3 } },
        ]";
    assert_says(text, &["Producers gave up", "after the fault \"partition of producer 1"]);
}

#[test]
fn the_creation_of_the_offsets_topic_is_no_test_of_durability() {
    let untested = conclusion(&format!("{ORDERS}consumers = [{{ topics = ['a'], group = 'g' }}]")).untested;
    assert!(untested.iter().any(|one| one.kind == HarmKind::Lost), "{untested:?}");
}

#[test]
fn members_may_all_have_another_protocol_than_their_group() {
    let text = format!("{ORDERS}consumers = [{{ topics = ['a'], group = 'g', count = 2, protocol = 'cooperative' }}]");
    assert_says(&text, &["acknowledged records survived"]);
}
