//! Voters that are lost, replaced, listed and moved.

use std::cell::OnceCell;

use super::nodes::{ALL, Nodes, batch_headers, contents, copy, offline, refuses_to_run, until};
use crate::support::{Running, printed, refused, run};

#[test]
fn the_quorum_is_recovered_from_the_survivor_after_empty_voters_form_a_new_cluster() {
    let nodes = Nodes::new();
    let running = nodes.start([1, 2, 3], ALL);
    printed(nodes.call("topic create orders --replicas 3"));
    printed(nodes.call_with("produce orders --acks all", "one\ntwo\n"));
    drop(running);
    for lost in ["data-2", "data-3"] {
        std::fs::remove_dir_all(nodes.path(lost)).unwrap();
    }
    // Restarts take the new cluster's epoch past the survivor's, so that the survivor cannot win an election.
    for _ in 0..3 {
        drop(nodes.start([2, 3], ALL));
    }
    let others = nodes.start([2, 3], ALL);
    printed(nodes.call("topic create other --replicas 2"));
    let survivor = nodes.configure(1, ALL);
    let said = refuses_to_run(&survivor);
    assert!(said.contains("Nothing was deleted") && said.contains("broker quorum recover"), "{said}");
    drop(others);

    let before = contents(&nodes.path("data-1"));
    assert!(offline("quorum recover --dry-run", &survivor).contains("make node 1 the only voter instead of 1, 2, 3"));
    assert_eq!(contents(&nodes.path("data-1")), before);
    offline("quorum recover", &survivor);
    // One of the others keeps its disk, and one gets a new one.
    offline("quorum reset", &nodes.configure(2, ALL));
    std::fs::remove_dir_all(nodes.path("data-3")).unwrap();
    let _survivor = nodes.start([1], ALL);
    let _others = nodes.start([2, 3], ALL);
    nodes.add_voter(2);
    nodes.add_voter(3);
    assert_eq!(printed(nodes.call("consume orders")), "one\ntwo\n");
    let set_aside = offline("set-aside list", &nodes.configure(2, ALL));
    assert!(set_aside.contains("__cluster_metadata-0") && set_aside.contains("other-0"), "{set_aside}");
}

#[test]
fn added_voters_survive_a_new_list_new_addresses_a_new_disk_and_a_damaged_log() {
    let mut nodes = Nodes::new();
    let running = nodes.start([1, 2, 3], &[1]);
    nodes.add_voter(2);
    nodes.add_voter(3);
    printed(nodes.call("topic create orders --replicas 3"));
    printed(nodes.call_with("produce orders --acks all", "one\n"));
    until("all voters have the log", || nodes.voters().len() == 3);
    running.into_iter().for_each(Running::stop);

    nodes.change_addresses();
    let [first, second, third] = nodes.start([1, 2, 3], ALL);
    // Each voter's new address is a change of its own, and the disk is replaced only at a known address.
    until("the log has the new addresses", || {
        let headers = batch_headers(&nodes.path("data-3/__cluster_metadata-0"));
        headers.iter().filter(|header| header.is_control()).count() == 5 && nodes.voters().len() == 3
    });

    let old_disk = OnceCell::new();
    until("all voters have the log", || nodes.voters().get(2).map(|voter| old_disk.set(voter.clone())).is_some());
    // Node 3 stopped last, so it may lead alone until the others have fetched. Its disk is then the last complete copy.
    until("all replicas are in sync", || are_all_in_sync(&nodes));
    third.kill();
    std::fs::remove_dir_all(nodes.path("data-3")).unwrap();
    let _third = nodes.start([3], ALL);
    until("the new disk votes", || nodes.voters().get(2).is_some_and(|voter| Some(voter) != old_disk.get()));

    first.stop();
    let segment = nodes.path("data-1/__cluster_metadata-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[70] ^= 1;
    std::fs::write(&segment, bytes).unwrap();
    // Its own list names only itself, and it must not take itself for the whole quorum.
    let _first = nodes.start([1], &[1]);
    until("the damaged log is fetched again", || nodes.voters().len() == 3);
    until("all replicas are in sync", || are_all_in_sync(&nodes));

    second.kill();
    until("the other two elect a controller", || nodes.call("topic create later --replicas 2").status.success());
    assert_eq!(printed(nodes.call("consume orders")), "one\n");
}

#[test]
fn a_voter_refuses_a_list_without_the_other_voters() {
    let nodes = Nodes::new();
    nodes.start([1, 2, 3], ALL).into_iter().for_each(Running::stop);
    let said = refuses_to_run(&nodes.configure(1, &[1]));
    assert!(said.contains("no longer lists all voters of this cluster, which are 1, 2, 3"), "{said}");
    nodes.start([1, 2], ALL);
}

fn are_all_in_sync(nodes: &Nodes) -> bool {
    let topic = String::from_utf8(nodes.call("topic describe orders").stdout).unwrap();
    topic
        .split_once("in sync ")
        .is_some_and(|(_, rest)| rest.lines().take(1).flat_map(|ids| ids.split(',')).count() == 3)
}

#[test]
fn a_voter_of_a_running_quorum_is_not_recovered_and_its_copied_directory_is_no_restore() {
    let nodes = Nodes::new();
    let [first, second, third] = nodes.start([1, 2, 3], ALL);
    printed(nodes.call("topic create orders --replicas 3 --partitions 1"));
    first.stop();
    let config = nodes.configure(1, ALL);
    until("the others have a leader", || !nodes.voters().is_empty());
    let before = contents(&nodes.path("data-1"));
    let said = refused(run(&["quorum", "recover", "--config", &config]), 1);
    assert!(said.contains("the quorum is not lost") && contents(&nodes.path("data-1")) == before, "{said}");
    let said = refused(run(&["quorum", "recover", "--data", nodes.path("data-1").to_str().unwrap()]), 1);
    assert!(said.contains("Stop every node") && contents(&nodes.path("data-1")) == before, "{said}");

    // Each of the three then has a copied directory, so one of them becomes the active controller.
    let mut running = [None, Some(second), Some(third)];
    for &node in ALL {
        running[node - 1].take().into_iter().for_each(Running::stop);
        let (data, old) = (nodes.path(&format!("data-{node}")), nodes.path(&format!("old-{node}")));
        std::fs::rename(&data, &old).unwrap();
        copy(&old, &data);
        running[node - 1] = nodes.start([node], ALL).into_iter().next();
        until("all replicas are in sync", || are_all_in_sync(&nodes));
    }
    printed(nodes.call_with("produce orders --acks all", "one\n"));
    let epoch = batch_headers(&nodes.path("data-1/orders-0"))[0].leader_epoch;
    assert!(epoch.0 < 100, "{epoch:?}");
}
