//! Features that are right alone keep their verdicts together.

use super::*;
use runner::Runner;

const ORDERS: &str = "topics = [{ name = 'o' }, { name = 'p' }]
    producers = [{ topic = 'o', rate = '10/s', for = '15s' }]\n";
const RETENTION: &str =
    "cluster.config = { 'log.retention.ms' = 2000, 'log.roll.ms' = 1000, 'log.retention.check.interval.ms' = 500 }\n";
const ABORTS: &str = "cluster.flush_policy = 'os'
    jobs = [{ topic = 'o', every = '1s', transactions = 2, works = '200ms', aborts = '50%' }]\n";

#[track_caller]
fn violates(bug: &str, text: &str, invariant: &str) {
    assert_eq!(outcome(&with_bug(bug, &format!("{ORDERS}{text}")), invariant), Outcome::Broken, "{bug}");
}

#[test]
fn a_loss_excuses_neither_earlier_nor_much_later_reads_of_aborted_records() {
    let loss = |at| format!("{ABORTS}faults = [{{ at = '{at}s', power_loss = 'all brokers', for = '500ms' }}]\n");
    violates("undecided-served", &(loss(14) + "consumers = [{ topics = ['o'] }]"), "refused records stay away");
    let workers = "workers = [{ group = 'w', topic = 'o', isolation = 'read_committed' }]";
    violates("share-aborted-delivered", &(loss(2) + workers), "share groups get only committed records");
}

#[test]
fn a_deleted_topic_is_checked_up_to_its_deletion() {
    let deleted = "consumers = [{ topics = ['o'], group = 'g' }]\nchanges = [{ at = '14s', delete_topic = 'o' }]\n";
    let slow = "faults = [{ at = '1s', slow = { of = 'all brokers', to = 'all brokers', latency = '80ms' } }]";
    violates("serve-uncommitted", &format!("{deleted}{slow}"), "clients read only what is committed");
}

#[test]
fn retention_hides_neither_a_duplicate_nor_an_omitted_deletion() {
    let deletion = "changes = [{ at = '10s', delete_records = 'o' }]";
    violates("deletion-answered-only", &format!("{RETENTION}{deletion}"), "deleted records stay deleted");
    let text =
        "topics = [{ name = 'o' }]\nproducers = [{ topic = 'o', rate = '10/s', for = '1s' }]\ncluster.duration = '10s'";
    let finished = with_bug("append-twice", &format!("{RETENTION}{text}"));
    assert_eq!(figure(&finished, "/duplicated"), figure(&finished, "/acknowledged"));
}

#[test]
fn a_pipeline_may_be_slow_abandon_a_long_transaction_or_use_a_compacted_topic() {
    let compact =
        "changes = [{ at = '0s', alter_topic = { topic = 'p', settings = { 'cleanup.policy' = 'compact' } } }]";
    for (keys, rest) in [
        ("works = '5s'", "expect.unavailable_at_most = '2s'"),
        ("works = '400ms', timeout = '150s', for = '5s'", ""),
        ("starts = '1s'", compact),
        ("starts = '14s'", &compact.replace("'cleanup.policy' = 'compact'", "'max.message.bytes' = '1000'")),
    ] {
        passes(&format!("{ORDERS}pipelines = [{{ name = 'c', from = 'o', to = 'p', {keys} }}]\n{rest}"));
    }
}

#[test]
fn an_operator_may_cause_the_losses_that_the_settings_allow() {
    let unsynced =
        "cluster = { flush_policy = 'os', config = { 'default.replication.factor' = 1, 'min.insync.replicas' = 1 } }
        faults = [{ at = '5s', replace_disk = 'leader of o/0' }]";
    // A power loss may happen to keep all unsynced writes.
    let runs = [1, 2, 3, 4].map(|seed| Runner::new(&parse(&format!("{ORDERS}{unsynced}"))).run(seed));
    assert!(runs.iter().all(Finished::is_as_expected));
    assert!(runs.iter().any(|run| has_used(run, Excuse::NotSynced)));
}

#[test]
fn a_coordinator_that_lost_its_log_may_reuse_an_epoch_or_leave_a_transaction_hanging() {
    let text = "cluster = { brokers = 1, flush_policy = 'os', \
        config = { 'default.replication.factor' = 1, 'min.insync.replicas' = 1 } }
        pipelines = [{ name = 'c', from = 'o', to = 'p', works = '500ms' }]
        faults = [{ every = '3s', power_loss = 'all brokers', for = '200ms' }]";
    let (mut has_repeated, mut has_hung) = (false, false);
    for seed in 1..=200 {
        let finished = Runner::new(&parse(&format!("{ORDERS}{text}"))).run(seed);
        assert!(finished.is_as_expected(), "seed {seed}: {:?}", finished.reasons());
        has_hung |= outcome(&finished, "every transaction is decided in time") == Outcome::Allowed;
        // With one broker, only a repeated acknowledgement outlasts the election.
        has_repeated |= finished
            .history
            .notes()
            .iter()
            .any(|note| matches!(note, evidence::internal::Note::Replaced(one) if one.at < one.until));
        if has_repeated && has_hung {
            return;
        }
    }
    panic!("repeated: {has_repeated}, hung: {has_hung}");
}

#[test]
fn a_power_loss_may_undo_the_truncation_of_an_unclean_election() {
    let text = "cluster = { flush_policy = 'os', config = { 'unclean.leader.election.enable' = true } }
        topics = [{ name = 'o' }]\nproducers = [{ topic = 'o', rate = '10/s', idempotent = true }]
        faults = [{ every = '5s', power_loss = 'all brokers', for = '1s' }]";
    for seed in 1..=8 {
        let finished = Runner::new(&parse(text)).run(seed);
        assert!(finished.is_as_expected(), "seed {seed}: {:?}", finished.reasons());
    }
}

#[test]
fn an_election_excuses_nothing_of_a_share_group_that_starts_later() {
    let text = "cluster.controllers = 1\nworkers = [{ group = 'w', topic = 'o', starts = '12s' }]
        faults = [{ at = '1s', for = '4s', restart = 'broker 1' }, \
            { at = '4s', for = '5s', restart = 'broker 2 and broker 3' }]
        changes = [{ at = '7s', elect_unclean = 'o' }]";
    violates("share-confirmed-early", text, "a confirmed accept or reject is final");
}

#[test]
fn kafkas_heartbeat_interval_brings_kafkas_session_timeout() {
    let text = "cluster = { duration = '40s', config = { 'group.consumer.heartbeat.interval.ms' = 5000 } }
        consumers = [{ topics = ['o'], group = 'g', protocol = 'consumer' }]";
    passes(&format!("{ORDERS}{text}"));
}

#[test]
fn a_new_data_directory_is_durable_although_the_first_start_failed_to_sync_it() {
    let text =
        "topics = [{ name = 'o' }]\nproducers = [{ topic = 'o', rate = '1/s', for = '2s' }]\ncluster.controllers = 1
        faults = [{ at = '100ms', wiped_disk = { of = 'broker 1', atlas = 'off' }, for = '900ms' },
            { at = '500ms', disk_error = { of = 'broker 1', on = 'sync', chance = '12%' }, for = '1s' }]";
    for seed in 1..=40 {
        let finished = Runner::new(&parse(text)).run(seed);
        assert!(finished.is_as_expected(), "seed {seed}: {:?}", finished.reasons());
    }
}

#[test]
fn an_unregistered_broker_stops_leading_before_its_next_heartbeat() {
    passes(
        "topics = [{ name = 'o', partitions = 3 }]
        producers = [{ topic = 'o', rate = '10/s', for = '6s' }]
        cluster.config = { 'replica.fetch.wait.max.ms' = 100, 'replica.lag.time.max.ms' = 500, \
            'broker.heartbeat.interval.ms' = 4000 }
        changes = [{ at = '1s', unregister_broker = 3 }]",
    );
}

#[test]
fn the_settings_of_a_topic_change_in_their_order_after_an_outage() {
    // The controller refuses the others after the last one.
    let alter =
        |at, settings| format!("{{ at = '{at}ms', alter_topic = {{ topic = 'o', settings = {{ {settings} }} }} }}");
    let changes = [
        alter(1_000, "'remote.storage.enable' = 'true', 'local.retention.bytes' = '9000'"),
        alter(1_100, "'local.retention.bytes' = '7000', 'retention.bytes' = '8000'"),
        alter(1_200, "'local.retention.bytes' = '6000'"),
        alter(1_250, "'local.retention.bytes' = '-2', 'remote.log.copy.disable' = 'true'"),
    ];
    passes(&format!(
        "{ORDERS}cluster.config = {{ 'remote.log.storage.system.enable' = true }}
        faults = [{{ at = '500ms', crash = 'all brokers', for = '3s' }}]\nchanges = [{}]",
        changes.join(", ")
    ));
}
