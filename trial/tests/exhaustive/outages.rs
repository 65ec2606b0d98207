//! The reported length of an outage that outlasts the producers.
#![allow(clippy::disallowed_methods, reason = "tests of a real process")]

use std::process::Command;

/// The producer stops after 8 s, and gives up its last record at 14 s.
fn outage(duration: &str, faults: &str) -> (u64, bool) {
    let file = tempfile::NamedTempFile::with_suffix(".toml").unwrap();
    let scenario = format!(
        "title = 'T'\nteaches = 'T'\ncluster = {{ brokers = 1, duration = '{duration}' }}\nfaults = [{faults}]\n\
         topics = [{{ name = 'orders', partitions = 1, replicas = 1, min_insync_replicas = 1 }}]\n\
         producers = [{{ topic = 'orders', rate = '50/s', for = '8s' }}]"
    );
    std::fs::write(&file, scenario).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_trial")).args(["run", "--json"]).arg(file.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let printed: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let finding = &printed["findings"][0];
    ((finding["amount"].as_u64().unwrap() + 500) / 1_000, finding["what"].as_str().unwrap().contains("at least"))
}

#[test]
fn an_outage_that_outlasts_the_producers_counts_in_full() {
    let outage = outage("44s", "{ at = '4s', power_loss = 'all nodes', for = '40s' }");
    assert!(matches!(outage, (40..=45, false)), "{outage:?}");
}

#[test]
fn an_outage_whose_end_nobody_saw_is_a_lower_bound_without_later_faults() {
    let outage =
        outage("70s", "{ at = '4s', crash = 'broker 1', for = '20s' }, { at = '60s', crash = 'broker 1', for = '1s' }");
    assert!(matches!(outage, (20..=25, true)), "{outage:?}");
}
