//! Looking into the files that a node left.

use std::fs;
use std::time::Duration;

use crate::support::{printed, refused, run, single};
use client::{ClientConfig, Message, Producer, ProducerConfig};
use host::real::RealHost;
use serde_json::Value;

/// The directory of a partition that was written to and closed in order.
fn partition() -> (tempfile::TempDir, String) {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data").to_str().unwrap().to_owned();
    let (node, address) = single(&data);
    printed(run(&["topic", "create", "orders", "--partitions", "1", "--bootstrap", &address]));
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut config = ProducerConfig::new(ClientConfig::new(vec![address.parse().unwrap()]));
        // Both records must be in one batch, also on a busy machine.
        config.linger = Duration::from_secs(10);
        let producer = Producer::new(RealHost::new(directory.path().join("client")).unwrap(), config);
        let send = |(key, value)| producer.send(&"orders".into(), Some(0), Message::new(value).with_key(key));
        let results = [("a", "one"), ("b", "two")].map(send);
        producer.flush().await;
        for result in results {
            result.await.unwrap();
        }
    });
    node.stop();
    (directory, format!("{data}/orders-0"))
}

fn of_kind<'a>(lines: &'a [Value], kind: &str) -> Vec<&'a Value> {
    lines.iter().filter(|line| line["kind"] == kind).collect()
}

#[test]
fn every_file_of_a_partition_is_dumped_as_text_and_as_json() {
    let (_directory, orders) = partition();
    let shown = printed(run(&["log", "dump", &orders, "--records"]));
    for part in [
        "/00000000000000000000.log: segment from offset 0",
        "none  producer 0 epoch 0 sequences 0..=1",
        "key \"a\"  value \"one\"",
        "leader epoch 0  from offset 0",
        ".snapshot: producer state before offset 2",
    ] {
        assert!(shown.contains(part), "no {part:?} in {shown}");
    }
    let printed = printed(run(&["log", "dump", &orders, "--records", "--json"]));
    let lines: Vec<Value> = printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(of_kind(&lines, "batch").len(), 1);
    let batch = of_kind(&lines, "batch")[0];
    assert_eq!((&batch["crc_valid"], &batch["last_offset"], &batch["position"]), (&true.into(), &1.into(), &0.into()));
    let values: Vec<&Value> = of_kind(&lines, "record").iter().map(|record| &record["value"]).collect();
    assert_eq!(values, ["one", "two"]);
    assert_eq!(of_kind(&lines, "producer")[0]["last_sequence"], 1);
    for kind in ["leader_epoch", "recovery_point"] {
        assert_eq!(of_kind(&lines, kind).len(), 1, "{kind}");
    }
    let places: Vec<&Value> = of_kind(&lines, "offset_index").iter().map(|place| &place["offset"]).collect();
    assert_eq!(places, [0, 2], "where the batch begins, and where it ends");
}

#[test]
fn a_torn_or_damaged_file_is_dumped_up_to_the_damage_and_reported() {
    let (_directory, orders) = partition();
    let segment = format!("{orders}/00000000000000000000.log");
    let whole = fs::read(&segment).unwrap();
    let dump = || run(&["log", "dump", &segment, "--records"]);
    fs::write(&segment, [&whole[..], &whole[..40]].concat()).unwrap();
    let output = dump();
    assert!(String::from_utf8_lossy(&output.stdout).contains("value \"two\""));
    let said = refused(output, 1);
    let place = format!("error: {segment}: damaged at byte {}: the batch is truncated", whole.len());
    assert!(said.starts_with(&place) && said.lines().count() == 1, "{said}");

    let mut flipped = whole.clone();
    flipped[70] ^= 1;
    fs::write(&segment, flipped).unwrap();
    let output = dump();
    assert!(String::from_utf8_lossy(&output.stdout).contains("CHECKSUM WRONG"));
    assert!(refused(output, 1).contains("damaged at byte 0: batch checksum mismatch"));

    fs::write(&segment, [0xff; 500]).unwrap();
    assert!(refused(dump(), 1).contains("damaged at byte 0"));
    fs::write(format!("{orders}/recovery-point-checkpoint"), b"1 0 0 00000000\n").unwrap();
    let said = refused(run(&["log", "dump", &orders]), 1);
    assert_eq!(said.lines().filter(|line| line.starts_with("error: ")).count(), 2, "{said}");
}

#[test]
fn a_wrong_leader_epoch_is_damage_although_no_checksum_covers_it() {
    let (_directory, orders) = partition();
    let segment = format!("{orders}/00000000000000000000.log");
    let mut bytes = fs::read(&segment).unwrap();
    bytes[15] ^= 0xff;
    fs::write(&segment, bytes).unwrap();
    assert!(refused(run(&["log", "dump", &orders]), 1).contains("offsets 0 to 1 are lost"));
}

#[test]
fn a_path_that_is_not_a_log_gives_a_one_line_error() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    fs::write(path("notes.txt"), "x").unwrap();
    for (path, hint) in [
        (path("missing.log"), "cannot read"),
        (path("notes.txt"), "is not a log file"),
        (path(""), "contains no log files"),
    ] {
        let said = refused(run(&["log", "dump", &path]), 2);
        assert!(said.contains(hint) && said.lines().count() == 1, "{said}");
    }
}
