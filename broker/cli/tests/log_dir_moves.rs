//! `broker reassign log-dir` on a real broker, and starts on what a crash or an operator can leave of a move.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::{Duration, Instant};

use model::DirectoryId;
use tempfile::TempDir;

use crate::requests::TIMEOUT;
use crate::support::{Running, printed, refused, run, run_with, single};

/// A node with the log directories `meta`, `one` and `two`, and records in `one/orders-0`.
struct Node {
    home: TempDir,
    process: Option<Running>,
    address: String,
    records: String,
}

impl Node {
    fn new() -> Node {
        let mut node =
            Node { home: tempfile::tempdir().unwrap(), process: None, address: String::new(), records: String::new() };
        node.start();
        printed(node.run("topic create orders --config segment.bytes=20000"));
        node.produce();
        printed(node.move_to("one", "--wait"));
        node.until_only_in("one");
        node
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn start(&mut self) {
        let directories = ["meta", "one", "two"].map(|name| self.path(name).display().to_string());
        let (process, address) = single(&directories.join(","));
        (self.process, self.address) = (Some(process), address);
    }

    fn kill(&mut self) {
        self.process.take().unwrap().kill();
    }

    fn stop(&mut self) {
        self.process.take().unwrap().stop();
    }

    fn run(&self, command: &str) -> Output {
        run(&command.split_whitespace().chain(["--bootstrap", &self.address]).collect::<Vec<_>>())
    }

    fn move_to(&self, directory: &str, options: &str) -> Output {
        self.run(&format!("reassign log-dir orders --broker 1 --to {} {options}", self.path(directory).display()))
    }

    fn produce(&mut self) {
        for _ in 0..3 {
            let lines: String = (0..150).map(|line| format!("{:0>99}\n", self.records.len() + line)).collect();
            printed(run_with(&["produce", "orders", "--bootstrap", &self.address], &lines));
            self.records += &lines;
        }
    }

    #[track_caller]
    fn assert_has_every_record(&self) {
        assert!(printed(self.run("consume orders --from earliest")) == self.records);
    }

    /// Waits until nothing else of the partition is left on any disk.
    #[track_caller]
    fn until_only_in(&self, directory: &str) {
        let (deadline, expected) = (Instant::now() + TIMEOUT, [self.path(directory).join("orders-0")]);
        loop {
            let entries =
                ["meta", "one", "two"].into_iter().flat_map(|name| std::fs::read_dir(self.path(name)).unwrap());
            let entries = entries.flatten().filter(|entry| entry.file_name().to_string_lossy().starts_with("orders"));
            let found: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
            if found == expected && !found[0].join("partition.future").exists() {
                return;
            }
            assert!(Instant::now() < deadline, "{found:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn field(&self, file: &str, key: &str) -> String {
        let text = std::fs::read_to_string(self.path(file)).unwrap();
        text.lines().find_map(|line| line.strip_prefix(key)).unwrap().into()
    }

    /// Leaves a stopped node as a crash does just before the switch from `one` to `two`.
    fn copy_log(&self) {
        let (from, to) = (self.path("one/orders-0"), self.path("two/orders-0"));
        std::fs::create_dir(&to).unwrap();
        for name in names(&from) {
            std::fs::copy(from.join(&name), to.join(&name)).unwrap();
        }
        std::fs::write(to.join("partition.future"), "").unwrap();
    }

    /// And just after it.
    fn commit_move(&self) {
        let topic = self.field("one/orders-0/partition.metadata", "topic_id: ");
        let to: DirectoryId = self.field("two/meta.properties", "directory.id=").parse().unwrap();
        let moved = self.path(&format!("one/orders-0.{topic}.{:032x}-moved", to.0));
        std::fs::rename(self.path("one/orders-0"), moved).unwrap();
    }
}

fn names(directory: &Path) -> Vec<String> {
    std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn a_throttled_move_is_listed_can_be_cancelled_and_continues_after_a_kill() {
    let mut node = Node::new();
    assert!(printed(node.move_to("two", "--throttle 1")).contains("reassign unthrottle orders"));
    assert!(printed(node.run("reassign list")).starts_with("orders/0  broker 1  "));
    assert_eq!(printed(node.run("reassign cancel orders")), "cancelled the moves of 1 partition(s) of orders\n");
    node.until_only_in("one");

    printed(node.move_to("two", "--throttle 1"));
    node.produce();
    node.kill();
    let future = names(&node.path("two")).into_iter().find(|name| name.ends_with("-future")).unwrap();
    std::fs::write(node.path("two").join(future).join("00000000000000000000.log"), "not a batch").unwrap();
    node.start();
    node.produce();
    assert!(printed(node.run("reassign list")).contains("/two  "));
    printed(node.run("reassign unthrottle orders"));
    node.until_only_in("two");
    node.produce();
    node.kill();
    node.start();
    node.assert_has_every_record();
}

#[test]
fn mistakes_are_refused_with_the_choices() {
    let node = Node::new();
    assert!(refused(node.move_to("three", ""), 2).contains("is not a log directory of broker 1, which has /"));
    assert!(refused(node.move_to("two", "--partition 7"), 2).contains("broker 1 has no replica of orders/7"));
    assert!(refused(node.run("reassign log-dir orders --broker 4 --to x"), 2).contains("the live brokers are 1"));
}

#[test]
fn a_copy_that_was_not_committed_is_never_used() {
    let mut node = Node::new();
    node.stop();
    node.copy_log();
    for name in names(&node.path("two/orders-0")).iter().filter(|name| name.ends_with(".log")) {
        std::fs::write(node.path("two/orders-0").join(name), "damaged").unwrap();
    }
    node.start();
    node.until_only_in("two");
    node.assert_has_every_record();
}

#[test]
fn a_start_completes_a_committed_move() {
    let mut node = Node::new();
    node.stop();
    node.copy_log();
    node.commit_move();
    node.start();
    node.until_only_in("two");
    node.assert_has_every_record();
}

#[test]
fn losing_the_target_disk_of_a_move_leaves_the_replica_offline_with_its_old_log() {
    let mut node = Node::new();
    node.stop();
    node.copy_log();
    node.commit_move();
    std::fs::remove_dir_all(node.path("two")).unwrap();
    // It lists the replica too, but may be seconds behind.
    std::fs::remove_file(node.path("one/high-watermark-checkpoint")).unwrap();
    node.start();
    assert!(printed(node.run("topic describe orders")).contains("none"), "an empty log must not lead");

    printed(node.run("elect orders --unclean"));
    // The first entry reports the loss.
    let (kept, deadline) = (node.path("one/set-aside/2/orders-0/00000000000000000000.log"), Instant::now() + TIMEOUT);
    while !kept.exists() {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn losing_the_source_disk_during_the_switch_loses_no_record() {
    let mut node = Node::new();
    node.stop();
    node.copy_log();
    std::fs::remove_dir_all(node.path("one")).unwrap();
    node.start();
    assert!(printed(node.run("topic describe orders")).contains("none"), "the copy may be outdated");

    printed(node.run("elect orders --unclean"));
    node.assert_has_every_record();
    node.until_only_in("two");
}

#[test]
fn a_source_disk_that_returns_replaces_the_outdated_copy_of_a_move() {
    let mut node = Node::new();
    node.stop();
    node.copy_log();
    std::fs::rename(node.path("two/orders-0"), node.path("outdated")).unwrap();
    node.start();
    node.produce();
    node.stop();
    std::fs::rename(node.path("outdated"), node.path("two/orders-0")).unwrap();
    std::fs::rename(node.path("one"), node.path("unmounted")).unwrap();
    node.start();
    node.stop();

    std::fs::remove_dir_all(node.path("one")).unwrap();
    std::fs::rename(node.path("unmounted"), node.path("one")).unwrap();
    node.start();
    node.assert_has_every_record();
}
