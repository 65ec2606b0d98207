//! `broker doctor` on real processes and their files, and the commands that it recommends.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::ports;
use crate::support::{Running, printed, refused, run, run_with, signal, single};

/// The findings by check. How full the machine's disk is, is not the test's affair.
fn doctor(arguments: &[&str]) -> BTreeMap<String, Value> {
    let output = run(&[&["doctor", "--json"], arguments].concat());
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let findings = report["findings"].as_array().unwrap();
    assert_eq!(output.status.code(), Some(i32::from(!findings.is_empty())), "{report}");
    let findings = findings.iter().map(|finding| (finding["check"].as_str().unwrap().to_owned(), finding.clone()));
    findings.filter(|(check, _)| check != "low-space").collect()
}

#[track_caller]
fn until_found(arguments: &[&str], expected: &[&str]) -> BTreeMap<String, Value> {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let findings = doctor(arguments);
        if findings.keys().eq(expected) {
            return findings;
        }
        assert!(Instant::now() < deadline, "{findings:#?}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = directory.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let read = |path: PathBuf| {
        if path.is_dir() { contents(&path) } else { [(path.clone(), std::fs::read(path).unwrap())].into() }
    };
    paths.flat_map(read).collect()
}

#[test]
fn the_recommended_command_makes_a_cluster_healthy() {
    let directory = tempfile::tempdir().unwrap();
    let port = ports();
    let cluster =
        Running::start(&["cluster", "--data", directory.path().to_str().unwrap(), "--port", &port.to_string()]);
    let third = super::process(&cluster.says("broker 3 is process"));
    cluster.says("ready: a cluster of 3");
    let to = ["--bootstrap", &format!("localhost:{port}")];
    let call = |words: &str| printed(run(&[words.split(' ').collect(), to.to_vec()].concat()));
    call("topic create orders --replicas 1");
    printed(run_with(&[&["produce", "orders"], &to[..]].concat(), "a\nb\n"));

    let planned = call("reassign start orders --replicas 3 --dry-run");
    assert!(planned.ends_with("dry run: 3 partition(s) would be reassigned\n"), "{planned}");
    let findings = until_found(&to, &["few-replicas"]);
    let command: Vec<&str> = findings["few-replicas"]["commands"][0].as_str().unwrap().split(' ').collect();
    printed(run(&[&command[1..], &["--wait"]].concat()));
    until_found(&to, &[]);

    signal("KILL", third);
    until_found(&to, &["at-min-isr", "fenced-broker", "silent-voter"]);
    cluster.stop();
    until_found(&to, &["unreachable-cluster"]);
}

#[test]
fn the_files_of_a_stopped_node_are_checked_and_left_as_they_are() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().to_str().unwrap();
    let checks = || doctor(&["--data", data]).into_keys().collect::<Vec<_>>();
    let (node, address) = single(data);
    printed(run(&["topic", "create", "orders", "--partitions", "2", "--bootstrap", &address]));
    printed(run_with(&["produce", "orders", "--partition", "0", "--bootstrap", &address], "a\nb\n"));
    until_found(&["--bootstrap", &address], &[]);
    assert_eq!(checks(), ["node-running"]);
    node.kill();
    assert_eq!(checks(), ["unclean-stop"]);
    single(data).0.stop();
    assert!(checks().is_empty());

    for log in ["orders-0", "__cluster_metadata-0"] {
        let segment = directory.path().join(log).join("00000000000000000000.log");
        let mut bytes = std::fs::read(&segment).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        std::fs::write(segment, bytes).unwrap();
    }
    std::fs::rename(directory.path().join("orders-1"), directory.path().join("orders-1.bak")).unwrap();
    let before = contents(directory.path());
    assert_eq!(checks(), ["damaged-log", "damaged-metadata", "foreign-directory", "missing-partitions"]);
    let absent = directory.path().join("absent");
    assert!(refused(run(&["doctor", "--data", absent.to_str().unwrap()]), 2).contains("not a directory"));
    assert!(before == contents(directory.path()) && !absent.exists());

    printed(run(&["quorum", "reset", "--data", data]));
    assert_eq!(checks(), ["foreign-directory", "set-aside"]);
}

#[test]
fn the_data_of_earlier_releases_is_healthy() {
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/format-1");
    assert_eq!(doctor(&["--data", fixture]), BTreeMap::new());
}
