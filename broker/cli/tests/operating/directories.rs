//! Data directories that are not mounted, copied and restored.

use std::fs::{create_dir, remove_dir_all, rename};

use serde_json::Value;

use super::nodes::{Nodes, batch_headers, contents, copy, offline, refuses_to_run, serve};
use crate::support::{printed, refused, run};

#[test]
fn partitions_survive_a_metadata_disk_that_is_unmounted_abandoned_and_remounted() {
    let nodes = Nodes::new();
    let config = nodes.configure_with(1, &[1], &["first", "second"]);
    let node = serve(&config);
    printed(nodes.call("topic create orders --partitions 2"));
    for partition in 0..2 {
        printed(nodes.call_with(&format!("produce orders --partition {partition}"), "one\ntwo\n"));
    }
    let said = refused(run(&["quorum", "reset", "--config", &config]), 1);
    assert!(said.contains("is in use by another process"), "{said}");
    node.stop();
    let partition = (0..2).find(|index| nodes.path(&format!("second/orders-{index}")).exists()).unwrap();

    rename(nodes.path("first"), nodes.path("unmounted")).unwrap();
    for _ in 0..2 {
        let said = refuses_to_run(&config);
        assert!(said.contains("has no metadata") && said.contains("is a disk not mounted"), "{said}");
    }

    offline("quorum reset", &config);
    let listed: Value = serde_json::from_str(&offline("set-aside list --json", &config)).unwrap();
    let (entry, log) = (listed[0]["path"].as_str().unwrap(), format!("orders-{partition}"));
    assert_eq!(listed[0]["logs"][0]["name"], log);
    let node = serve(&config);
    printed(nodes.call("topic create saved"));
    let replay = format!("set-aside replay {entry}/{log} --to saved --partition 0");
    assert_eq!(printed(nodes.call(&format!("{replay} --dry-run"))), "would write 2 records to saved/0\n");
    assert_eq!(printed(nodes.call(&replay)), "wrote 2 records to saved/0\n");
    assert_eq!(printed(nodes.call("consume saved")), "one\ntwo\n");
    node.stop();

    remove_dir_all(nodes.path("first")).unwrap();
    rename(nodes.path("unmounted"), nodes.path("first")).unwrap();
    // Another spelling of the path names the same entry.
    offline(&format!("set-aside restore {entry}/."), &config);
    let _node = serve(&config);
    assert_eq!(printed(nodes.call(&format!("consume orders --partition {partition}"))), "one\ntwo\n");
}

#[test]
fn a_start_leaves_an_operators_directories_alone() {
    let nodes = Nodes::new();
    let [node] = nodes.start([1], &[1]);
    printed(nodes.call("topic create orders"));
    printed(nodes.call_with("produce orders", "one\n"));
    node.stop();
    let copies = ["orders-0.bak", "old-orders-0", "orders-00", "to-delete"].map(|name| nodes.path("data-1").join(name));
    copies.iter().for_each(|to| copy(&nodes.path("data-1/orders-0"), to));
    let before = copies.clone().map(|copy| contents(&copy));

    let [node] = nodes.start([1], &[1]);
    printed(nodes.call("topic delete orders"));
    node.stop();
    nodes.start([1], &[1]).into_iter().for_each(|node| node.stop());
    assert_eq!(copies.map(|copy| contents(&copy)), before);
    assert!(!nodes.path("data-1/orders-0").exists());
}

/// The highest leader epoch and producer id in the log of `orders`.
fn last_epoch_and_producer(nodes: &Nodes) -> (i32, i64) {
    let header = batch_headers(&nodes.path("data-1/orders-0")).pop().unwrap();
    (header.leader_epoch.0, header.producer_id)
}

#[test]
fn a_restored_cluster_repeats_no_leader_epoch_and_no_producer_id() {
    let nodes = Nodes::new();
    let config = nodes.configure(1, &[1]);
    let write = || {
        let node = serve(&config);
        printed(nodes.call_with("produce orders --acks all", "record\n"));
        node.stop();
        last_epoch_and_producer(&nodes)
    };
    let node = serve(&config);
    printed(nodes.call("topic create orders"));
    node.stop();
    copy(&nodes.path("data-1"), &nodes.path("backup"));
    write();
    let lost = write();
    assert!(lost.0 < 10, "an ordinary restart is no restore: {lost:?}");

    // Like a rollback of a file system snapshot: the directories keep their identity, so only the command can tell.
    for (path, _) in contents(&nodes.path("data-1")) {
        std::fs::remove_file(path).unwrap();
    }
    copy(&nodes.path("backup"), &nodes.path("data-1"));
    offline("restore", &config);
    let restored = write();
    assert!(lost.0 < restored.0 && lost.1 < restored.1, "{lost:?}, then {restored:?}");

    // A copy is noticed without the command.
    rename(nodes.path("data-1"), nodes.path("replaced")).unwrap();
    create_dir(nodes.path("data-1")).unwrap();
    copy(&nodes.path("backup"), &nodes.path("data-1"));
    let again = write();
    assert!(lost.0 < again.0 && restored.1 < again.1, "{restored:?}, then {again:?}");
}

#[test]
fn a_start_sets_aside_the_segments_of_a_reset_that_a_crash_interrupted() {
    let nodes = Nodes::new();
    let config = nodes.configure_with(1, &[1], &["data"]);
    let node = serve(&config);
    printed(nodes.call("topic create orders"));
    printed(nodes.call_with("produce orders", "one\ntwo\n"));
    node.stop();
    std::fs::write(nodes.path("data/orders-0/log-start-offset-checkpoint.anew"), "1 0 1bab1d29\n").unwrap();

    let _node = serve(&config);
    assert_eq!(printed(nodes.call("consume orders")), "");
    let saved = nodes.path("data/set-aside/1/orders-0");
    printed(nodes.call(&format!("set-aside replay {} --to orders", saved.display())));
    assert_eq!(printed(nodes.call("consume orders")), "one\ntwo\n");
}
