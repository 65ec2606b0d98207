//! After each kind of fault and mistake, a topic has all its records, or `broker doctor` names it.

use std::fs;
use std::net::TcpStream;
use std::path::Path;

use serde_json::Value;

use super::nodes::{ALL, Nodes, offline, serve, until};
use crate::support::{Running, printed};

const RECORDS: [&str; 3] = ["one\n", "two\n", "three\n"];
const SEGMENT: &str = "00000000000000000000.log";

fn rewrite(log: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(log.join(SEGMENT)).unwrap();
    change(&mut bytes);
    // Without a truncation, which a running node could see.
    let file = fs::OpenOptions::new().write(true).open(log.join(SEGMENT)).unwrap();
    std::io::Write::write_all(&mut &file, &bytes).unwrap();
    file.set_len(bytes.len() as u64).unwrap();
}

/// A name, whether the node runs meanwhile, and what happens to the directory of a log.
type Fault = (&'static str, bool, fn(&Path));

const FAULTS: &[Fault] = &[
    ("flipped", false, |log| rewrite(log, |bytes| bytes[65] ^= 1)),
    ("rotten", true, |log| rewrite(log, |bytes| bytes[65] ^= 1)),
    ("zeroed", false, |log| rewrite(log, |bytes| bytes.fill(0))),
    ("shortened", false, |log| rewrite(log, |bytes| bytes.truncate(100))),
    ("no-segment", false, |log| fs::remove_file(log.join(SEGMENT)).unwrap()),
    ("no-directory", false, |log| fs::remove_dir_all(log).unwrap()),
];

/// The findings as JSON text, except those that the test's set-up or the machine causes.
fn findings(nodes: &Nodes) -> Vec<String> {
    let report: Value = serde_json::from_slice(&nodes.call("doctor --json").stdout).unwrap();
    let all = report["findings"].as_array().unwrap().iter();
    all.filter(|one| one["check"] != "few-replicas" && one["check"] != "low-space").map(Value::to_string).collect()
}

fn with_frequent_scans(nodes: &Nodes, node: usize) -> String {
    let config = nodes.configure(node, ALL);
    fs::write(&config, fs::read_to_string(&config).unwrap() + "log.scan.interval.ms = 200\n").unwrap();
    config
}

#[test]
fn three_replicas_lose_nothing_and_the_doctor_names_each_damaged_log_until_it_is_dismissed() {
    let nodes = Nodes::new();
    let configs = [1, 2, 3].map(|node| with_frequent_scans(&nodes, node));
    let mut running = configs.each_ref().map(|config| Some(Running::start(&["serve", "--config", config])));
    running.iter().flatten().for_each(|node| drop(node.says("ready")));
    for (name, is_running, fault) in FAULTS {
        let topics = [3, 1].map(|replicas| (format!("{name}-{replicas}"), replicas));
        for (topic, replicas) in &topics {
            printed(nodes.call(&format!("topic create {topic} --partitions 1 --replicas {replicas}")));
            RECORDS.iter().for_each(|one| drop(printed(nodes.call_with(&format!("produce {topic} --acks all"), one))));
        }
        let log = |node: usize, topic: &str| nodes.path(&format!("data-{}/{topic}-0", node + 1));
        let victim = (0..3).find(|node| log(*node, &topics[1].0).exists()).unwrap();
        running[victim].take_if(|_| !is_running).into_iter().for_each(Running::stop);
        topics.iter().for_each(|(topic, _)| fault(&log(victim, topic)));
        running[victim].get_or_insert_with(|| Running::start(&["serve", "--config", &configs[victim]]));

        until(&format!("the doctor names both logs that are {name}"), || {
            let findings = findings(&nodes);
            let is_named = |topic: &str| {
                let is_lasting = |one: &&String| one.contains("\"set-aside\"") || one.contains("offline-partitions");
                findings.iter().filter(is_lasting).any(|one| one.contains(topic))
            };
            topics.iter().all(|(topic, _)| is_named(topic))
        });
        let topic = &topics[0].0;
        printed(nodes.call_with(&format!("produce {topic} --acks all"), "four\n"));
        assert_eq!(printed(nodes.call(&format!("consume {topic}"))), RECORDS.concat() + "four\n", "{name}");

        printed(nodes.call(&format!("topic delete {}", topics[1].0)));
        until(&format!("nothing is reported about the {name} logs"), || {
            offline("set-aside dismiss --all", &configs[victim]);
            findings(&nodes).is_empty()
        });
        let segments = [0, 1, 2].map(|node| fs::read(log(node, topic).join(SEGMENT)).unwrap());
        assert!(segments[0] == segments[1] && segments[1] == segments[2], "{name}");
    }
}

#[test]
fn a_node_stops_when_its_directory_or_a_segment_is_removed_or_replaced() {
    let mistakes: [fn(&Nodes); 6] = [
        |nodes| fs::rename(nodes.path("data-1"), nodes.path("gone")).unwrap(),
        |nodes| {
            super::nodes::copy(&nodes.path("data-1/orders-0"), &nodes.path("new/orders-0"));
            fs::copy(nodes.path("data-1/meta.properties"), nodes.path("new/meta.properties")).unwrap();
            fs::rename(nodes.path("data-1"), nodes.path("gone")).unwrap();
            fs::rename(nodes.path("new"), nodes.path("data-1")).unwrap();
        },
        |nodes| fs::remove_file(nodes.path("data-1/orders-0").join(SEGMENT)).unwrap(),
        |nodes| {
            fs::copy(nodes.path("data-1/orders-0").join(SEGMENT), nodes.path("copy")).unwrap();
            fs::rename(nodes.path("copy"), nodes.path("data-1/orders-0").join(SEGMENT)).unwrap();
            nodes.call_with("produce orders --acks all", "two\n");
        },
        |nodes| fs::remove_dir_all(nodes.path("data-1/__cluster_metadata-0")).unwrap(),
        |nodes| {
            let write = || nodes.call_with("produce orders --acks all", "more\n").status.success();
            until("the journal is in use", || write() && nodes.path("data-1/journal/0.frames").exists() && write());
            fs::remove_dir_all(nodes.path("data-1/journal")).unwrap();
        },
    ];
    let running = mistakes.map(|mistake| {
        let nodes = Nodes::new();
        let node = serve(&nodes.configure(1, &[1]));
        printed(nodes.call("topic create orders --partitions 1"));
        printed(nodes.call_with("produce orders --acks all", "one\n"));
        mistake(&nodes);
        (node, nodes)
    });
    for (number, (_, nodes)) in running.iter().enumerate() {
        until(&format!("mistake {number} has stopped the node"), || TcpStream::connect(nodes.address(1)).is_err());
    }
}

#[test]
fn the_doctor_names_an_old_segment_that_is_removed_and_the_node_still_serves_it() {
    let nodes = Nodes::new();
    let _node = serve(&nodes.configure(1, &[1]));
    printed(nodes.call("topic create orders --partitions 1 --config segment.bytes=1048576"));
    let record = "x".repeat(600_000) + "\n";
    (0..3).for_each(|_| drop(printed(nodes.call_with("produce orders --acks all", &record))));
    fs::remove_file(nodes.path("data-1/orders-0").join(SEGMENT)).unwrap();
    until("the doctor names the segment", || findings(&nodes).iter().any(|one| one.contains(SEGMENT)));
    assert!(printed(nodes.call("consume orders")) == record.repeat(3));
}

#[test]
fn only_a_batch_that_is_damaged_on_every_replica_is_lost() {
    let overlaps: [[&[usize]; 3]; 3] =
        [[&[3, 4], &[2, 4], &[2, 3]], [&[1, 2, 3, 4, 5, 6], &[3], &[3]], [&[1, 2, 3, 4, 5], &[2, 4], &[2, 3, 4, 6]]];
    let nodes = Nodes::new();
    let running = nodes.start([1, 2, 3], ALL);
    for topic in 0..overlaps.len() {
        printed(nodes.call(&format!("topic create t{topic} --partitions 1 --replicas 3")));
        (0..8).for_each(|n| drop(printed(nodes.call_with(&format!("produce t{topic} --acks all"), &format!("{n}\n")))));
    }
    running.into_iter().for_each(Running::stop);
    for (topic, of_nodes) in overlaps.iter().enumerate() {
        for (node, damaged) in ALL.iter().zip(of_nodes) {
            rewrite(&nodes.path(&format!("data-{node}/t{topic}-0")), |bytes| {
                let size = bytes.len() / 8;
                damaged.iter().for_each(|batch| bytes[(batch + 1) * size - 2] ^= 1);
            });
        }
    }
    let _running = nodes.start([1, 2, 3], ALL);
    for (topic, of_nodes) in overlaps.iter().enumerate() {
        let kept = (0..8).filter(|batch| !of_nodes.iter().all(|damaged| damaged.contains(batch)));
        let expected: String = kept.map(|batch| format!("{batch}\n")).collect();
        let read = || nodes.call(&format!("consume t{topic}")).stdout;
        until(&format!("t{topic} has {expected:?}"), || read() == expected.as_bytes());
    }
}
