//! `metadata.version` with real processes: upgrades and downgrades a directory from a release without levels.

use std::path::Path;

use crate::support::{printed, refused, run, run_with, single, single_with};

/// What a node left that wrote three records to `orders`, before there were levels.
const OLD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/level-1");

/// `format-N` is what a node of data format N left: 120 records of `orders` in several files, and `balances`,
/// compacted. Format 3 also has a group's offset, and three transactions in `payments`, of which one was aborted.
const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures");

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), &to).unwrap();
        }
    }
}

#[test]
fn directories_of_earlier_formats_open_without_loss() {
    for format in 1..=3 {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        copy(Path::new(&format!("{FIXTURES}/format-{format}")), &data);
        // The second start reads what the first one has added.
        for _ in 0..2 {
            let (node, address) = single(data.to_str().unwrap());
            let call = |arguments: &[&str]| printed(run(&[arguments, &["--bootstrap", &address]].concat()));
            let orders: Vec<String> = (10..130).map(|number| number.to_string()).collect();
            assert_eq!(call(&["consume", "orders"]).lines().collect::<Vec<_>>(), orders, "format {format}");
            assert!(call(&["consume", "balances"]).ends_with("40\n40\n"), "format {format}");
            if format == 3 {
                assert_eq!(call(&["consume", "payments"]), "first\nsecond\n");
                let group = call(&["group", "describe", "billing"]);
                assert!(group.split_whitespace().any(|word| word == "100"), "{group}");
                let replay = ["set-aside", "replay", "--dry-run", "--to", "payments"];
                let committed = call(&[&replay[..], &[data.join("payments-0").to_str().unwrap()]].concat());
                assert!(committed.starts_with("would write 2 records"), "{committed}");
            }
            node.stop();
        }
        assert!(!data.join("set-aside").exists());
        let claim = std::fs::read_to_string(data.join("orders-0/partition.metadata")).unwrap();
        assert!(claim.contains("\nchecksum: "), "format {format}: {claim}");
        let names = std::fs::read_dir(data.join("orders-0")).unwrap().map(|entry| entry.unwrap().file_name());
        assert!(
            !names.into_iter().any(|name| name.to_string_lossy().ends_with(".timeindex")),
            "its indexes were replaced"
        );
    }
}

/// `killed-N` is what `kill -9` left of a node of data format N, with the 120 records of `orders`. In format 5 the
/// segment was then cut, as by a power loss, so that most of them are only in the journal.
#[test]
fn directories_of_a_killed_node_open_without_loss_in_every_format() {
    for format in 1..=5 {
        let data = tempfile::tempdir().unwrap();
        copy(Path::new(&format!("{FIXTURES}/killed-{format}")), data.path());
        // The second start finds what this release leaves when it is killed, with the journal on.
        for end in [130, 132] {
            let (node, address) = single(data.path().to_str().unwrap());
            let call =
                |arguments: &[&str], input| printed(run_with(&[arguments, &["--bootstrap", &address]].concat(), input));
            let orders: Vec<String> = (10..end).map(|number| number.to_string()).collect();
            assert_eq!(call(&["consume", "orders"], "").lines().collect::<Vec<_>>(), orders, "format {format}");
            call(&["features", "upgrade"], "");
            call(&["produce", "orders"], "130");
            call(&["produce", "orders"], "131");
            assert!(data.path().join("journal").exists(), "format {format}");
            node.kill();
        }
    }
}

/// `killed-7` is what `kill -9` left of release 0.1.3, with its object store. Most records of `orders` are only in
/// the store, and a share group has finished three of the six `jobs`.
#[test]
fn format_7_is_opened_with_its_tiered_store_and_its_share_state() {
    let home = tempfile::tempdir().unwrap();
    copy(Path::new(&format!("{FIXTURES}/killed-7")), home.path());
    let (data, url) = (home.path().join("data"), format!("remote.log.storage.url={}/store", home.path().display()));
    assert!(!data.join("orders-0/00000000000000000000.log").exists());
    let keys = ["--override", "remote.log.storage.system.enable=true", "--override", &url];
    for job in ["d\n", "e\n"] {
        let (node, address) = single_with(data.to_str().unwrap(), &keys);
        let call = |arguments: &[&str]| printed(run(&[arguments, &["--bootstrap", &address]].concat()));
        assert_eq!(call(&["consume", "orders"]), (10..130).map(|number| format!("{number}\n")).collect::<String>());
        assert_eq!(call(&["consume", "jobs", "--share-group", "workers", "--count", "1"]), job);
        node.stop();
    }
    assert!(!data.join("set-aside").exists());
}

#[test]
fn a_directory_at_level_1_can_be_read_upgraded_and_downgraded() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    copy(Path::new(OLD), &data);
    let data = data.to_str().unwrap();
    let (node, address) = single(data);
    let call = |arguments: &[&str]| run(&[arguments, &["--bootstrap", &address]].concat());
    assert_eq!(printed(call(&["consume", "orders"])), "one\ntwo\nthree\n");
    assert_eq!(printed(call(&["features", "describe"])), "metadata.version is 1\nbroker 1 supports 1 to 6\n");
    let message = refused(call(&["quorum", "add", "1"]), 1);
    assert!(
        message.contains("metadata.version is below 2") && message.contains("broker features upgrade"),
        "{message}"
    );

    let message = refused(call(&["features", "upgrade", "--to", "9"]), 1);
    assert!(message.contains("the controller supports metadata.version 1 to 6, not 9"), "{message}");
    let message = refused(call(&["features", "downgrade", "--to", "2"]), 1);
    assert!(message.contains("request an upgrade"), "{message}");
    refused(call(&["features", "upgrade", "--to", "0"]), 2);
    assert_eq!(printed(call(&["features", "upgrade", "--dry-run"])), "metadata.version can be set to 6\n");
    assert_eq!(printed(call(&["features", "upgrade"])), "metadata.version is 6\n");
    let described = printed(call(&["features", "describe", "--json"]));
    let described: serde_json::Value = serde_json::from_str(&described).unwrap();
    assert_eq!((&described["finalized"], &described["brokers"][0]["newest"]), (&6.into(), &6.into()));
    node.stop();
    let meta = std::fs::read_to_string(format!("{data}/meta.properties")).unwrap();
    assert!(meta.contains("\ndirectory.id="), "a directory that had no identity is given one: {meta}");

    let (node, address) = single(data);
    let call = |arguments: &[&str]| run(&[arguments, &["--bootstrap", &address]].concat());
    let message = refused(call(&["features", "upgrade", "--to", "1"]), 1);
    assert!(message.contains("metadata.version is 6: to lower it to 1, request a downgrade"), "{message}");
    assert_eq!(printed(call(&["features", "downgrade", "--to", "1"])), "metadata.version is 1\n");
    node.stop();

    // Nothing newer stands behind the snapshot that was taken when the level was lowered.
    let snapshots = std::fs::read_dir(format!("{data}/__cluster_metadata-0")).unwrap();
    let names = snapshots.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    assert_eq!(names.filter(|name| name.ends_with(".checkpoint")).count(), 1);
    let (_node, address) = single(data);
    let call = |arguments: &[&str]| run(&[arguments, &["--bootstrap", &address]].concat());
    assert_eq!(printed(call(&["features", "describe"])), "metadata.version is 1\nbroker 1 supports 1 to 6\n");
    assert_eq!(printed(call(&["consume", "orders"])), "one\ntwo\nthree\n");
}

/// `killed-5` is at level 3.
#[test]
fn users_need_level_4_and_prevent_a_downgrade() {
    let data = tempfile::tempdir().unwrap();
    copy(Path::new(&format!("{FIXTURES}/killed-5")), data.path());
    let (_node, address) = single(data.path().to_str().unwrap());
    let call = |arguments: &[&str], input| run_with(&[arguments, &["--bootstrap", &address]].concat(), input);
    let message = refused(call(&["user", "set", "alice"], "secret"), 1);
    assert!(message.contains("broker features upgrade"), "{message}");
    printed(call(&["features", "upgrade"], ""));
    printed(call(&["user", "set", "alice"], "secret"));
    let message = refused(call(&["features", "downgrade", "--to", "3"], ""), 1);
    assert!(message.contains("users"), "{message}");
    printed(call(&["user", "delete", "alice"], ""));
    assert_eq!(printed(call(&["features", "downgrade", "--to", "3"], "")), "metadata.version is 3\n");
}
