//! A sweep finds the one classic mistake of a cluster, and names its remedy.
#![allow(clippy::disallowed_methods, reason = "the operator's files")]

use crate::debugging::json;

const SAFE: &str = "title = 'T'
cluster = { like = 'kafka', brokers = 3, controllers = 1, flush_policy = 'commit' }
topics = [{ name = 't', replicas = 3, min_insync_replicas = 2 }]
producers = [{ topic = 't', rate = '5/s' }]
consumers = [{ topics = ['t'], group = 'g', from = 'earliest', works = '1500ms' }]
groups = [{ name = 'g', commits = 'after' }]";

/// The changes that the sweep recommends.
fn remedies(replacements: &[(&str, &str)]) -> Vec<String> {
    let home = tempfile::tempdir().unwrap();
    let text = replacements.iter().fold(SAFE.to_owned(), |text, (safe, weak)| {
        assert!(text.contains(safe), "{safe}");
        text.replace(safe, weak)
    });
    std::fs::write(home.path().join("t.toml"), text).unwrap();
    let sweep = json(home.path(), "sweep t.toml --seeds 1 --jobs 1", 0);
    let found =
        sweep["remedies"].as_array().unwrap().iter().inspect(|one| assert_eq!(one["removes_it"], true, "{one}"));
    let mut changes: Vec<String> = found
        .flat_map(|one| one["changes"].as_array().unwrap())
        .map(|change| change.as_str().unwrap().into())
        .collect();
    changes.sort();
    changes.dedup();
    changes
}

#[test]
fn a_change_of_another_topic_is_no_remedy() {
    let topics = "assignment = [[1, 2, 3]], min_insync_replicas = 2 }, { name = 'logs', replicas = 1";
    let producers = "rate = '5/s' }, { topic = 'logs', rate = '5/s'";
    let home = tempfile::tempdir().unwrap();
    let text = SAFE.replace(IN_RACKS.0, IN_RACKS.1).replace(RF_3, topics).replace(RATE, producers);
    std::fs::write(home.path().join("t.toml"), text.replace("'commit'", "'os'")).unwrap();
    let sweep = json(home.path(), "sweep t.toml --seeds 1 --jobs 1", 0);
    let mut remedies = sweep["remedies"].as_array().unwrap().iter().filter(|one| one["harm"] == "lost");
    assert!(remedies.all(|one| one["changes"] != serde_json::json!(["replicas in different racks"])), "{sweep}");
}

macro_rules! mistakes {
    ($($name:ident: $replacements:expr => $remedies:expr,)+) => {$(
        #[test]
        fn $name() {
            let expected: &[&str] = &$remedies;
            assert_eq!(remedies(&$replacements), expected);
        }
    )+};
}

const RATE: &str = "rate = '5/s'";
const RF_3: &str = "replicas = 3, min_insync_replicas = 2";
const IN_RACKS: (&str, &str) = ("brokers = 3", "brokers = 4, racks = ['a', 'a', 'b', 'c', 'd']");

mistakes! {
    none: [] => [],
    acks_1: [(RATE, "rate = '5/s', acks = 1")] => ["acks=all"],
    acks_0: [(RATE, "rate = '5/s', acks = 0")] => ["acks=all"],
    no_idempotence: [(RATE, "rate = '5/s', idempotent = false")] => ["enable.idempotence=true"],
    no_retries: [(RATE, "rate = '5/s', retries = 0")] => ["retries=2147483647"],
    short_delivery_timeout:
        [(RATE, "rate = '5/s', config = { 'delivery.timeout.ms' = 6000, 'request.timeout.ms' = 5000 }")]
        => ["delivery.timeout.ms=120000"],
    one_replica: [(RF_3, "replicas = 1")] => ["replication.factor=3"],
    unclean_elections: [(RF_3, "config = { 'min.insync.replicas' = 2, 'unclean.leader.election.enable' = true }")]
        => ["unclean.leader.election.enable=false"],
    no_sync: [("'commit'", "'os'")] => ["log.flush.interval.messages=1"],
    commit_before_the_work: [("'after'", "'before'")] => ["commits after processing"],
    one_copy_of_the_offsets: [("flush_policy", "config = { 'offsets.topic.replication.factor' = 1 }, flush_policy")]
        => [],
    // These two lose records only without syncs, and so also when all nodes lose power.
    one_in_sync_replica: [("'commit'", "'os'"), (RF_3, "replicas = 3, min_insync_replicas = 1")]
        => ["log.flush.interval.messages=1", "min.insync.replicas=2"],
    replicas_in_one_rack: [("'commit'", "'os'"), IN_RACKS, (RF_3, "assignment = [[1, 2]], min_insync_replicas = 2")]
        => ["log.flush.interval.messages=1", "replicas in different racks"],
}
