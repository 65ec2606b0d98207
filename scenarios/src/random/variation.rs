//! Changes to a scenario that do not concern the bug that it shows. If one hides the bug, some excuse is too wide.

use std::time::Duration;

use toml::{Table, Value};

use super::dice::Dice;
use crate::spec::Spec;
use crate::words::Span;

/// The topic that the changes add, and confine themselves to.
const TOPIC: &str = "unrelated";

/// The scenario with about half of these: weak producers, unused claims, a fault and a request at the very start, and
/// another title. It also gets another topic. A change that is not valid in this scenario is left out.
pub fn vary(original: &Spec, seed: u64) -> Spec {
    let (mut dice, mut scenario) = (Dice::new(seed, b"vary    "), original.clone());
    scenario.cluster.duration = Some(Span(original.length()));
    let replicas = original.topics.first().map_or(1, |topic| topic.replicas);
    let topic = format!("topics = [{{ name = '{TOPIC}', replicas = {replicas}, min_insync_replicas = 1 }}]");
    let acks = dice.pick(&["0", "0", "1", "all"]);
    let fault = dice.pick(&[
        "pause = 'all brokers'",
        "full_disk = 'random broker'",
        "clock = { of = 'all brokers', offset = '+1ms' }",
        "slow = { of = 'all brokers', to = 'all clients', latency = '1ms' }",
        "partition = { split = 'broker 1' }",
    ]);
    let setting = dice.pick(&[
        "'unclean.leader.election.enable' = 'true'",
        "'message.timestamp.type' = 'LogAppendTime'",
        "'retention.ms' = '100'",
    ]);
    let request = dice.pick(&[
        format!("alter_topic = {{ topic = '{TOPIC}', settings = {{ {setting} }} }}"),
        format!("reassign = {{ topic = '{TOPIC}', to = {:?} }}", Vec::from_iter((1..=replicas).rev())),
        format!("delete_records = '{TOPIC}'"),
        format!("delete_topic = '{TOPIC}'"),
    ]);
    let changes = [
        format!("producers = [{{ topic = '{TOPIC}', acks = '{acks}', rate = '5/s', large = '0%', for = '500ms' }}]"),
        "claims = { unclean_election = true }".into(),
        "claims = { acks = '0', idempotent = false, isolation = 'read_uncommitted' }".into(),
        "claims = { flush_policy = 'os', min_insync_replicas = 1, crash_budget = 0 }".into(),
        format!("faults = [{{ at = '0s', {fault}, for = '1ms' }}]"),
        format!("changes = [{{ at = '0s', {request} }}]"),
        format!("log_dir_moves = [{{ at = '0s', topic = '{TOPIC}', to = 2 }}]"),
        "title = 'LogAppendTime, compact, acks = 0, unclean.leader.election.enable, flush.policy = os'".into(),
    ];
    // Old transactions take turns among all topics, so another topic would change the workload.
    let topic = Some(topic).filter(|_| original.old.aborted_transactions.is_none());
    for change in topic.into_iter().chain(changes.into_iter().filter(|_| dice.one_in(2))) {
        scenario = with(&scenario, &change).unwrap_or(scenario);
    }
    scenario
}

/// The scenario with the default intervals of compaction and retention, and enough time for both to act several times.
pub fn with_default_intervals(mut scenario: Spec) -> Spec {
    let length = scenario.length();
    scenario
        .cluster
        .config
        .retain(|key, _| !["log.cleaner.backoff.ms", "log.retention.check.interval.ms"].contains(&key.as_str()));
    // Clients and faults end as they did.
    let mut table = scenario.to_table();
    for (kind, tables) in table.iter_mut().filter(|(kind, _)| ["producers", "faults"].contains(&kind.as_str())) {
        for one in tables.as_array_mut().into_iter().flatten().filter_map(Value::as_table_mut) {
            if kind == "faults" && one.contains_key("every") {
                one.entry("between").or_insert(format!("0s..{}", Span(length)).into());
            } else {
                one.entry("for").or_insert(Span(length).to_string().into());
            }
        }
    }
    let mut scenario = Spec::from_table(table).unwrap_or(scenario);
    scenario.cluster.duration = Some(Span(length + Duration::from_secs(20 * 60)));
    scenario
}

/// Adds the tables and keys of `addition`. Keys that the scenario's tables have stay as they are.
fn with(scenario: &Spec, addition: &str) -> Option<Spec> {
    let mut table = scenario.to_table();
    for (key, new) in addition.parse::<Table>().ok()? {
        match (table.get_mut(&key), new) {
            (Some(Value::Array(old)), Value::Array(new)) => old.extend(new),
            (Some(Value::Table(old)), Value::Table(new)) => *old = new.into_iter().chain(old.clone()).collect(),
            (_, new) => _ = table.insert(key, new),
        }
    }
    Spec::parse("variation", &table.to_string()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_is_valid_in_a_plain_scenario() {
        let text = "title = 'T'\nteaches = 'T'\ncluster.log_dirs = 2\ntopics = [{ name = 't' }]\n\
                    producers = [{ topic = 't' }]";
        let original = Spec::parse("test", text).unwrap();
        let all: String = (0..100).map(|seed| vary(&original, seed).to_toml()).collect();
        let keys = "pause full_disk clock slow partition alter_topic reassign delete_records delete_topic isolation \
                    crash_budget unclean_election large to";
        for key in keys.split(' ') {
            assert!(all.contains(&format!("\n{key} = ")), "{key}");
        }
    }
}
