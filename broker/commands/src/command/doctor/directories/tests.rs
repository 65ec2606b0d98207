//! Each check, on a healthy node with two directories and one thing wrong.

use model::DirectoryId;
use server::inventory::{Partition, Topic};

use super::*;

const NODE: BrokerId = BrokerId(1);

fn subdirectory(name: &str, entry: Entry) -> Subdirectory {
    Subdirectory { name: name.into(), entry, flaws: Vec::new() }
}

fn orders(name: &str) -> Subdirectory {
    subdirectory(name, Entry::Partition { topic: TopicId(7), index: 0 })
}

fn directory(path: &str, id: u128, subdirectory: Subdirectory) -> Directory {
    Directory {
        path: path.into(),
        is_log_directory: true,
        failure: None,
        identity: Ok(Some(Identity { cluster: ClusterId("c".into()), node: NODE, directory: Some(DirectoryId(id)) })),
        is_stopped_cleanly: true,
        space: None,
        subdirectories: vec![subdirectory],
        set_aside: Vec::new(),
        forecast: Forecast::default(),
    }
}

/// The metadata is in `a`, the only partition in `b`.
fn found(change: impl FnOnce(&mut Facts)) -> Vec<&'static str> {
    let topic =
        Topic { name: "orders".into(), partitions: vec![Partition { replicas: vec![NODE], in_sync: vec![NODE] }] };
    let metadata_log = subdirectory("__cluster_metadata-0", Entry::MetadataLog);
    let mut facts = Facts {
        directories: vec![directory("a", 1, metadata_log), directory("b", 2, orders("orders-0"))],
        metadata_directory: "a".into(),
        metadata: Metadata { brokers: vec![NODE], topics: [(TopicId(7), topic)].into(), ..Metadata::default() },
        ..Facts::default()
    };
    change(&mut facts);
    check(&facts).findings.into_iter().map(|finding| finding.check).collect()
}

fn unmount(facts: &mut Facts, number: usize) {
    let directory = &mut facts.directories[number];
    (directory.identity, directory.is_stopped_cleanly) = (Ok(None), false);
    directory.subdirectories.clear();
}

#[test]
fn a_node_that_was_stopped_cleanly_has_no_findings() {
    assert!(found(|_| {}).is_empty());
}

#[test]
fn an_unmounted_disk_is_detected_from_the_contents_of_the_other_disk() {
    assert_eq!(found(|facts| unmount(facts, 1)), ["missing-partitions", "empty-directory"]);
    let without_metadata = |facts: &mut Facts| {
        unmount(facts, 0);
        facts.metadata = Metadata { is_empty: true, ..Metadata::default() };
    };
    assert_eq!(found(without_metadata), ["missing-metadata", "empty-directory"]);
    assert_eq!(found(|facts| facts.metadata.topics.clear()), ["unknown-partitions"]);
    assert_eq!(found(|facts| facts.metadata_directory = "b".into()), ["misplaced-metadata"]);
}

#[test]
fn meta_properties_must_agree_with_each_other_and_the_configuration() {
    let with = |change: fn(&mut Identity)| {
        found(|facts| change(facts.directories[1].identity.as_mut().unwrap().as_mut().unwrap()))
    };
    let conflict = ["conflicting-meta-properties"];
    assert_eq!(with(|identity| identity.node = BrokerId(2)), conflict);
    assert_eq!(with(|identity| identity.cluster = ClusterId("other".into())), conflict);
    assert_eq!(with(|identity| identity.directory = Some(DirectoryId(1))), conflict);
    assert_eq!(found(|facts| facts.node = Some(BrokerId(2))), conflict);
    assert_eq!(found(|facts| facts.directories[1].identity = Ok(None)), ["bad-meta-properties"]);
}

#[test]
fn a_copy_of_a_partition_is_a_duplicate_only_under_its_own_name() {
    assert_eq!(found(|facts| facts.directories[0].subdirectories.push(orders("orders-0"))), ["duplicate-partitions"]);
    assert_eq!(found(|facts| facts.directories[0].subdirectories.push(orders("old-orders-0"))), ["foreign-directory"]);
    assert_eq!(
        found(|facts| facts.directories[1].subdirectories[0].entry = Entry::Unclaimed),
        ["bad-partition-metadata"]
    );
    assert_eq!(found(|facts| facts.directories[1].set_aside.push("orders-0".into())), ["set-aside"]);
}

#[test]
fn a_torn_tail_is_damage_only_after_a_clean_stop() {
    let with = |number: usize, harm, is_stopped_cleanly| {
        found(|facts| {
            facts.directories[number].subdirectories[0].flaws.push((harm, "flaw".into()));
            facts.directories[number].is_stopped_cleanly = is_stopped_cleanly;
        })
    };
    assert_eq!(with(1, Harm::Tail, false), ["unclean-stop"]);
    assert_eq!(with(1, Harm::Tail, true), ["damaged-log"]);
    assert_eq!(with(1, Harm::Records, false), ["damaged-log", "unclean-stop"]);
    assert_eq!(with(1, Harm::Derived, true), ["damaged-index"]);
    assert_eq!(with(0, Harm::Records, true), ["damaged-metadata"]);
}
