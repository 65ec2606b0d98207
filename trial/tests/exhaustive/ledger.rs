//! Each record is judged by what happened to it, and the figures describe the workload.

use evidence::{Excuse, History, Table};
use invariants::Outcome;
use model::Bug;
use runner::Runner;
use scenarios::Spec;
use trial::{Finished, Options};

mod combinations;

const SURVIVE: &str = "acknowledged records survive";
const DUPLICATE: &str = "no duplicate when nothing was retried";

/// The leader is ahead of its followers when it crashes.
const LEADER_CRASHES: &str = "faults = [
  { at = '1s', slow = { of = 'leader of orders/0', to = 'followers of orders/0', latency = '300ms' }, for = '1500ms' },
  { at = '2s', power_loss = 'leader of orders/0', for = '15s' },
]
topics = [{ name = 'orders' }, { name = 'metrics' }]
cluster = { controllers = 1, duration = '14s' }
";

fn parse(text: &str) -> Spec {
    Spec::parse("test.toml", &format!("title = 'Without LogAppendTime'\nteaches = 'Nothing.'\n{text}")).unwrap()
}

fn with_bug(bug: &str, text: &str) -> Finished {
    let options = Options { plant: Some(Bug::named(bug).unwrap()), to_the_end: true, ..Options::default() };
    Runner::new(&parse(text)).options(&options).run(1)
}

#[track_caller]
fn passes(text: &str) -> Finished {
    let finished = Runner::new(&parse(text)).run(1);
    assert!(finished.is_as_expected(), "{:?}", finished.reasons());
    finished
}

fn outcome(finished: &Finished, invariant: &str) -> Outcome {
    finished.run.verdicts.iter().find(|verdict| verdict.promise == invariant).unwrap().outcome
}

fn has_used(finished: &Finished, excuse: Excuse) -> bool {
    finished.branch.excuses.iter().any(|one| one.excuse == excuse)
}

fn figure(finished: &Finished, pointer: &str) -> f64 {
    reports::records_json(&finished.history).pointer(pointer).unwrap().as_f64().unwrap()
}

#[test]
fn a_send_that_is_under_way_when_a_violation_ends_the_run_has_not_failed() {
    let options = Options { plant: Bug::named("ack-before-replication"), ..Options::default() };
    let text = format!("{LEADER_CRASHES}producers = [{{ topic = 'orders', for = '3s' }}]");
    let finished = Runner::new(&parse(&text)).options(&options).run(1);
    assert_eq!(outcome(&finished, "acks are honest"), Outcome::Broken);
    assert_eq!(reports::records_json(&finished.history)["failed"], serde_json::json!([]));
}

#[test]
fn a_weak_producer_excuses_no_loss_of_another_in_the_run_or_in_its_exported_history() {
    let producers = "producers = [{ topic = 'orders', for = '3s' }, { topic = 'orders', acks = '0', for = '100ms' }]";
    let finished = with_bug("ack-before-replication", &format!("{LEADER_CRASHES}{producers}"));
    assert_eq!([SURVIVE, "acks are honest"].map(|name| outcome(&finished, name)), [Outcome::Broken; 2]);
    let mut file = Vec::new();
    finished.history.write(&mut file).unwrap();
    assert_eq!(invariants::check(&Table::read(&file[..]).unwrap()).outcome(), Outcome::Broken);
    assert_eq!(History::read(&file[..]).unwrap(), finished.history);
}

/// Each of these excuses, and a scenario that needs it.
pub(crate) fn explained() -> Vec<(Excuse, String)> {
    let crash = |settings| format!("{LEADER_CRASHES}producers = [{{ topic = 'orders', for = '3s', {settings} }}]");
    let orders = "topics = [{ name = 'orders' }]\nproducers = [{ topic = 'orders', rate = '20/s', starts = '2s', \
                  for = '12s' }]\n";
    let unclean = "cluster = { controllers = 1, \
        config = { 'min.insync.replicas' = 1, 'unclean.leader.election.enable' = true } }
        faults = [{ at = '3s', crash = 'followers of orders/0', for = '5s' }, \
            { at = '6s', crash = 'leader of orders/0' }]";
    let unsynced = "cluster.flush_policy = 'os'\nconsumers = [{ topics = ['orders'] }]
        faults = [{ at = '5s', power_loss = 'all nodes', for = '1s' }]";
    let reset = "cluster.config = { 'log.retention.ms' = 2000, 'log.retention.check.interval.ms' = 500, \
        'log.segment.bytes' = 8192 }
        consumers = [{ topics = ['orders'], group = 'g', from = 'latest' }]
        faults = [{ at = '4s', crash = 'consumer 1', for = '8s' }]";
    let late = "faults = [{ at = '3s', slow = { of = 'all brokers', to = 'producer 1', direction = 'out', \
                latency = '4s' }, for = '1s' }]";
    let deposed = "cluster = { brokers = 2, controllers = 1, duration = '18s' }
        topics = [{ name = 'orders', replicas = 2, min_insync_replicas = 1 }]
        producers = [{ topic = 'orders', for = '1s' }]
        consumers = [{ topics = ['orders'], starts = '15s', count = 6 }]
        faults = [{ at = '2s', partition = { split = 'leader of orders/0' }, for = '16s' }]
        changes = [{ at = '13s', delete_records = 'orders' }]";
    let quota = "consumers = [{ topics = ['orders'] }]
        security.changes = [{ at = '1s', quota = 'ANONYMOUS consumer_byte_rate 400' }]";
    let expiry =
        "cluster.config = { 'producer.id.expiration.ms' = 1000, 'producer.id.expiration.check.interval.ms' = 500 }";
    vec![
        (Excuse::Quota, format!("{orders}{quota}")),
        (Excuse::ExpiredProducer, format!("{}{late}\n{expiry}", orders.replace("rate =", "idempotent = true, rate ="))),
        (Excuse::DeposedLeader, deposed.into()),
        (Excuse::NotReplicated, crash("acks = '1', retries = 0")),
        (Excuse::NotAcknowledged, crash("acks = '0'")),
        (Excuse::UncleanElection, format!("{orders}{unclean}")),
        (Excuse::NotSynced, format!("{orders}{unsynced}")),
        (Excuse::OffsetReset, format!("{orders}{reset}")),
        (Excuse::Retry, format!("{orders}{late}")),
    ]
}

#[test]
fn a_loss_that_the_settings_allow_passes_with_its_excuse_and_exact_count() {
    for (excuse, text) in explained() {
        let finished = passes(&text);
        assert!(has_used(&finished, excuse), "{excuse}: {:?}", finished.branch.excuses);
        let findings = reports::findings(&finished.run, &finished.history);
        let lost = findings.iter().filter(|finding| finding.kind == reports::FindingKind::Lost);
        let gone = if matches!(excuse, Excuse::OffsetReset | Excuse::DeposedLeader) {
            0
        } else {
            finished.records().gone.len() as u64
        };
        assert_eq!(lost.map(|finding| finding.amount).sum::<u64>(), gone, "{excuse}");
    }
}

#[test]
fn a_stricter_claim_makes_the_same_run_fail() {
    for (excuse, text) in explained() {
        let claim = match excuse {
            Excuse::NotReplicated | Excuse::NotAcknowledged => "acks = 'all'",
            Excuse::UncleanElection => "unclean_election = false",
            Excuse::NotSynced => "crash_budget = 3",
            Excuse::Retry => "idempotent = true",
            _ => continue,
        };
        let finished = Runner::new(&parse(&format!("{text}\nclaims.{claim}"))).run(1);
        assert!(!finished.is_as_expected(), "{claim}");
    }
}

#[test]
fn only_a_retry_allows_a_duplicate_also_in_a_topic_that_is_deleted_later() {
    let text =
        "topics = [{ name = 't' }]\nproducers = [{ topic = 't', for = '2s' }]\nconsumers = [{ topics = ['t'] }]\n";
    for rest in ["", "claims.idempotent = false", "changes = [{ at = '1s', delete_topic = 't' }]"] {
        assert_eq!(outcome(&with_bug("append-twice", &format!("{text}{rest}")), DUPLICATE), Outcome::Broken, "{rest}");
    }
}

#[test]
fn an_unclean_election_may_not_pass_over_a_complete_replica() {
    let text = "cluster = { controllers = 1, duration = '20s', config.'unclean.leader.election.enable' = true }
        topics = [{ name = 't', partitions = 3 }]
        producers = [{ topic = 't', rate = '20/s', for = '3s' }]
        faults = [
          { at = '1s', restart = 'broker 1', for = '6s' },
          { at = '4s', restart = 'broker 2', for = '3s' },
          { at = '6s', power_loss = 'broker 3' },
        ]";
    assert_eq!(outcome(&passes(text), SURVIVE), Outcome::Kept);
    let reasons = with_bug("complete-replicas-forgotten", text).reasons();
    assert!(reasons.iter().any(|(_, why)| why.contains("although broker 2 is live")), "{reasons:?}");
}

#[test]
fn log_append_time_exempts_only_its_own_topic() {
    let text = "topics = [{ name = 't' }, { name = 'other' }]
        producers = [{ topic = 't', compression = 'gzip', for = '2s' }]
        cluster.buggify = true # Some records then have earlier timestamps.
        changes = [
          { at = '0s', alter_topic = { topic = 't', settings = { 'compression.type' = 'lz4' } } },
          { at = '0s', alter_topic = { topic = 'other', settings = { 'message.timestamp.type' = 'LogAppendTime' } } },
        ]";
    let finished = with_bug("recompression-stamps-time", text);
    assert_eq!(outcome(&finished, "keys, headers and timestamps are read as written"), Outcome::Broken);
}

#[test]
fn a_topic_inherits_unset_settings_from_the_brokers() {
    let finished = passes(
        "topics = [{ name = 'a' }, { name = 'b', partitions = 1, replicas = 3, min_insync_replicas = 3 }]
        producers = [{ topic = 'a', keys = 3, for = '1s' }]
        [cluster.config]
        'num.partitions' = 4\n'default.replication.factor' = 2\n'min.insync.replicas' = '1'\n\
        'log.cleanup.policy' = 'compact'",
    );
    let topics = finished.scenario.topics.iter().map(|one| (one.partitions, one.replicas, one.min_insync_replicas));
    assert_eq!(topics.collect::<Vec<_>>(), [(4, 2, 1), (1, 3, 3)]);
}

#[test]
fn figures_count_what_was_due_and_leave_out_the_probes() {
    let finished = passes(
        "topics = [{ name = 't' }]\nproducers = [{ topic = 't', rate = '100/s', for = '10s' }]
        consumers = [{ topics = ['t'], group = 'g', for = '5s' }]
        faults = [{ at = '2s', slow = { of = 'all brokers', to = 'all brokers', latency = '100ms' } }]",
    );
    let [acknowledged, unsent, consumed, unread, median] =
        ["/acknowledged", "/unsent", "/consumed", "/unread/0/records", "/latency_ms/median"]
            .map(|name| figure(&finished, name));
    assert_eq!(acknowledged as usize, finished.records().acknowledged.len());
    // The last send may have up to five records.
    assert!((1_000.0..1_005.0).contains(&(acknowledged + unsent)), "{acknowledged} + {unsent}");
    assert_eq!(consumed + unread, acknowledged);
    assert!((200.0..400.0).contains(&median), "{median}");
}

#[test]
fn a_failed_send_has_the_error_of_its_last_attempt() {
    let finished = passes(
        "topics = [{ name = 't', replicas = 2 }]\nproducers = [{ topic = 't', rate = '10/s', for = '15s' }]
        faults = [{ at = '1s', restart = 'follower of t/0' }]",
    );
    let overview = reports::overview(&finished.run, &finished.history, &[]);
    assert!(overview.contains("the broker rejected the batch: NotEnoughReplicas"), "{overview}");
}

#[test]
fn a_producer_without_acknowledgements_finds_the_new_leader() {
    let finished = passes(
        "topics = [{ name = 't', partitions = 3 }]\n\
         producers = [{ topic = 't', acks = '0', rate = '30/s', for = '10s' }]
        changes = [{ at = '1s', reassign = { topic = 't', to = [1, 2] } }]",
    );
    assert!(finished.records().gone.len() < 20, "{}", finished.records().gone.len());
}

#[test]
fn why_explains_how_a_record_was_lost() {
    let home = tempfile::tempdir().unwrap();
    crate::debugging::trial(
        home.path(),
        "run acks-one-loses --set claims.acks=all --seed 1 --set expect.broken=[] --report runs",
        1,
    );
    let (out, _) = crate::debugging::trial(home.path(), "why runs/acks-one-loses-1 --no-forks", 0);
    let steps = ["producer 1 sends it", "appends it", "acknowledges it", "becomes leader without it", "truncates it"];
    let mut lines = out.lines();
    assert!(steps.iter().all(|step| lines.any(|line| line.contains(step))), "{out}");
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the user's scenario file")]
fn why_tells_of_no_record_when_a_failure_is_about_a_committed_offset() {
    let home = tempfile::tempdir().unwrap();
    let text = "title = 'The coordinator crashes'
        topics = [{ name = 'orders', partitions = 8 }]
        producers = [{ topic = 'orders', rate = '1000/s', for = '14s' }]
        consumers = [{ topics = ['orders'], group = 'g', count = 2, from = 'latest' }]
        faults = [
            { at = '1s', slow = { of = 'all brokers', to = 'all brokers', latency = '2ms' } },
            { at = '8s', crash = 'coordinator of g', for = '3s' },
        ]";
    std::fs::write(home.path().join("group.toml"), text).unwrap();
    for seed in 1..=3 {
        let run = format!("run group.toml --seed {seed} --plant coordinator-begins-empty --report runs");
        crate::debugging::trial(home.path(), &run, 1);
        let (out, _) = crate::debugging::trial(home.path(), &format!("why runs/group-{seed} --no-forks"), 0);
        assert!(out.contains("resumes at the wrong offset") && !out.contains("appends it"), "{out}");
    }
}

const TWO_TOPICS: &str = "topics = [{ name = 'orders' }, { name = 'copies' }]
producers = [{ topic = 'orders', rate = '20/s', for = '8s' }]
";

#[test]
fn a_claim_of_more_in_sync_replicas_is_checked() {
    let text = |count| {
        format!(
            "{TWO_TOPICS}claims.min_insync_replicas = {count}\n\
             faults = [{{ at = '1s', restart = 'follower of orders/0', for = '5s' }}]"
        )
    };
    passes(&text(2));
    let finished = Runner::new(&parse(&text(3))).run(1);
    assert_eq!(outcome(&finished, "acks are honest"), Outcome::Broken);
}

#[test]
fn partitions_that_are_added_after_a_reassignment_take_writes() {
    let changes = "changes = [
        { at = '1s', reassign = { topic = 'orders', to = [3, 1] } },
        { at = '4s', add_partitions = { topic = 'orders', to = 3 } },
    ]";
    let records = reports::records_json(&passes(&format!("{TWO_TOPICS}{changes}")).history);
    assert_eq!(records["failed"].to_string(), "[]");
}

#[test]
fn workers_count_as_readers_and_a_stopped_pipeline_as_no_outage() {
    let clients = "workers = [{ group = 'w', topic = 'orders' }]
        pipelines = [{ name = 'copier', from = 'orders', to = 'copies', for = '3s' }]
        expect = { unread_at_most = 0, unavailable_at_most = '2s' }";
    passes(&format!("{TWO_TOPICS}{clients}"));
}

#[test]
fn a_power_loss_without_syncs_may_undo_a_decision_or_a_truncation() {
    let decision = "topics = [{ name = 'o', partitions = 2 }, { name = 'p' }]
        pipelines = [{ name = 'c', from = 'o', to = 'p' }]
        faults = [{ at = '8s', power_loss = 'all brokers', for = '2s' }]";
    let truncation = "topics = [{ name = 'o' }]
        consumers = [{ topics = ['o'], looks = '200ms', rack = 'b' }, { topics = ['o'], group = 'g', count = 2 }]
        faults = [{ every = '7s', power_loss = 'all brokers', for = '1s' }]
        changes = [{ at = '6s', delete_records = 'o' }]
        cluster.racks = ['a', 'b', 'c']";
    let common = "cluster.flush_policy = 'os'\nproducers = [{ topic = 'o', rate = '20/s', for = '20s' }]";
    for (text, seed) in [decision, truncation].into_iter().flat_map(|text| (1..=3).map(move |seed| (text, seed))) {
        let finished = Runner::new(&parse(&format!("{common}\n{text}"))).run(seed);
        assert!(finished.is_as_expected(), "{:?}", finished.reasons());
    }
}

#[test]
fn a_loss_that_a_handover_avoids_is_not_excused() {
    let text = "cluster.flush_policy = 'os'\ntopics = [{ name = 'o', partitions = 6 }]
        producers = [{ topic = 'o', for = '5s' }]\nfaults = [{ at = '3s', power_loss = 'all brokers', for = '1s' }]";
    assert!(has_used(&passes(text), Excuse::NotSynced));
    let finished = with_bug("no-handover-to-longer-log", text);
    assert_eq!(outcome(&finished, "a truncation spares what is committed"), Outcome::Broken);
}

#[test]
fn the_election_is_blamed_for_committed_records_without_acknowledgements() {
    let (_, text) = explained().into_iter().find(|(excuse, _)| *excuse == Excuse::UncleanElection).unwrap();
    let finished = passes(&text.replace("rate =", "acks = '0', rate ="));
    let lost = invariants::internal::Figures::of(&finished.history).lost;
    let by_election = lost.iter().find(|loss| loss.allowed_by == Some("an unclean election")).unwrap();
    // The leader was alone for three seconds.
    assert!((58..=62).contains(&by_election.records), "{lost:?}");
}

#[test]
fn a_deleted_topic_protects_no_disk_and_the_summary_says_when_a_live_one_does() {
    let text = "cluster.controllers = 1\n\
        topics = [{ name = 'kept' }, { name = 'single', partitions = 3, replicas = 1, min_insync_replicas = 1 }]
        producers = [{ topic = 'kept', rate = '5/s', for = '5s' }]
        faults = [{ at = '2s', wiped_disk = { of = 'broker 1' }, for = '1s' }]\n";
    for (change, is_spared) in [("", true), ("changes = [{ at = '1s', delete_topic = 'single' }]", false)] {
        let finished = passes(&format!("{text}{change}"));
        let summary = reports::overview(&finished.run, &finished.history, &[]);
        assert_eq!(summary.contains("a fault spared data of broker 1"), is_spared, "{summary}");
    }
}

#[test]
fn a_first_batch_may_be_written_again_by_a_replica_whose_reset_skipped_it() {
    let text = "cluster = { brokers = 2, controllers = 1, duration = '14s', \
        config = { 'log.retention.ms' = 100, 'log.retention.check.interval.ms' = 100 } }
        topics = [{ name = 'orders', replicas = 2, min_insync_replicas = 1 }]
        producers = [{ topic = 'orders', idempotent = true, rate = '1/s', starts = '2s', for = '1s' }]
        faults = [
          { at = '100ms', crash = 'follower of orders/0', for = '3s' },
          { at = '1900ms', stalled_disk = 'leader of orders/0', for = '500ms' },
          { at = '2200ms', slow = { of = 'all brokers', to = 'producer 1', direction = 'out', \
              latency = '9s' }, for = '1s' },
          { at = '4500ms', crash = 'leader of orders/0', for = '8s' },
        ]";
    assert!(has_used(&passes(text), Excuse::ExpiredProducer));
}

#[test]
fn a_clock_that_jumps_may_expire_the_offsets_of_an_empty_group() {
    let text = "cluster.config = { 'offsets.retention.minutes' = 1, 'offsets.retention.check.interval.ms' = 500 }
        topics = [{ name = 'orders' }]
        producers = [{ topic = 'orders', rate = '20/s', for = '12s' }]
        consumers = [{ topics = ['orders'], group = 'g', for = '3s' }, \
            { topics = ['orders'], group = 'g', starts = '9s' }]
        faults = [{ at = '6s', clock = { of = 'all nodes', offset = '+100s' }, for = '2s' }]";
    assert!(has_used(&passes(text), Excuse::WrongClock));
}

#[test]
fn a_pipeline_repeats_its_results_after_its_offsets_have_expired() {
    let clock = "{ at = '19s', clock = { of = 'all nodes', offset = '+100s' }, for = '2s' }";
    for (seconds, clock, excuse) in [(90, "", Excuse::ExpiredOffsets), (20, clock, Excuse::WrongClock)] {
        let finished = passes(&format!(
            "cluster.config = {{ 'offsets.retention.minutes' = 1, 'offsets.retention.check.interval.ms' = 500 }}
            topics = [{{ name = 'orders' }}, {{ name = 'results' }}]
            producers = [{{ topic = 'orders', rate = '2/s', for = '{}s' }}]
            pipelines = [{{ name = 'copier', from = 'orders', to = 'results' }}]
            faults = [{{ at = '5s', pause = 'pipeline 1', for = '{seconds}s' }}, {clock}]",
            seconds + 10
        ));
        assert_eq!(outcome(&finished, "each input has one result"), Outcome::Allowed);
        assert!(has_used(&finished, excuse));
    }
}

#[test]
fn the_results_that_a_pipeline_makes_of_probes_are_not_counted() {
    let text = "topics = [{ name = 'orders' }, { name = 'invoices' }]
        producers = [{ topic = 'orders', for = '2s' }]
        pipelines = [{ name = 'billing', from = 'orders', to = 'invoices' }]
        faults = [{ at = '1s', restart = 'broker 1', for = '1s' }]";
    let run = passes(text).run;
    let survival = run.verdicts.iter().find(|verdict| verdict.promise == SURVIVE).unwrap();
    assert_eq!(survival.detail, format!("{} acknowledged records", run.stats.acknowledged));
}
