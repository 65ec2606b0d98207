//! Share groups from the command line, on a real broker.

use std::process::Output;

use crate::metrics::{get, sum};
use crate::support::{Running, printed, refused, run, run_with, single_with};

struct Node {
    process: Running,
    address: String,
    metrics: String,
}

impl Node {
    fn start(home: &tempfile::TempDir) -> Node {
        let metrics = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
        let (config, data) = (home.path().join("broker.toml"), home.path().join("data"));
        let keys = "offsets.topic.num.partitions = 1\nshare.coordinator.state.topic.num.partitions = 1";
        std::fs::write(&config, format!("{keys}\nmetrics.listener = \"{metrics}\"\n")).unwrap();
        let (process, address) = single_with(data.to_str().unwrap(), &["--config", config.to_str().unwrap()]);
        Node { process, address, metrics }
    }

    /// With the jobs a to f, and a group that starts at the first.
    fn with_jobs(home: &tempfile::TempDir) -> Node {
        let node = Node::start(home);
        printed(node.run("topic create jobs --partitions 1"));
        node.produce("a\nb\nc\nd\ne\nf\n");
        printed(node.run("group alter workers --config share.auto.offset.reset=earliest"));
        node
    }

    fn run(&self, command: &str) -> Output {
        run(&command.split(' ').chain(["--bootstrap", &self.address]).collect::<Vec<_>>())
    }

    fn produce(&self, lines: &str) {
        printed(run_with(&["produce", "jobs", "--bootstrap", &self.address], lines));
    }

    fn consume(&self, options: &str) -> String {
        printed(self.run(&format!("consume jobs --share-group workers {options}"))).replace('\n', "")
    }
}

#[test]
fn finished_jobs_stay_finished_after_a_kill() {
    let home = tempfile::tempdir().unwrap();
    let node = Node::with_jobs(&home);
    assert_eq!(node.consume("--count 2"), "ab");
    assert_eq!(node.consume("--count 2 --acknowledge release"), "cd");
    assert_eq!(node.consume("--count 1 --acknowledge reject"), "c");
    node.process.kill();

    let node = Node::start(&home);
    let described =
        "workers  Empty, 0 member(s), share group\n  PARTITION  START  LAG  MEMBERS\n  jobs/0         3    3  0\n";
    assert_eq!(printed(node.run("group describe workers")), described);
    assert_eq!(printed(node.run("group list")), "workers  Empty  share\n");
    assert_eq!(node.consume("--count 2"), "de");
    let (_, page) = get(&node.metrics, "/metrics");
    assert_eq!([sum(&page, "kafka_sharegroup_start_offset"), sum(&page, "kafka_sharegroup_lag")], [5.0, 1.0]);
}

#[test]
fn an_empty_group_can_be_reset_and_deleted() {
    let home = tempfile::tempdir().unwrap();
    let node = Node::with_jobs(&home);
    let worker = Running::start(&["consume", "jobs", "--share-group", "workers", "--bootstrap", &node.address]);
    worker.says("f");
    for command in ["reset workers --to 0 --execute", "delete-offsets workers --topic jobs", "delete workers"] {
        assert!(refused(node.run(&format!("group {command}")), 1).contains("has members"), "{command}");
    }
    worker.stop_with("TERM");
    printed(node.run("group reset workers --to 4 --execute"));
    assert_eq!(node.consume("--count 2"), "ef");
    printed(node.run("group delete-offsets workers --topic jobs"));
    assert_eq!(node.consume("--count 1"), "a");
    printed(node.run("group delete workers"));
    assert!(refused(node.run("group describe workers"), 1).contains("does not exist"));
    printed(node.run("group reset workers --share --topic jobs --to 2 --execute"));
    assert_eq!(node.consume("--count 1"), "c");
}

#[test]
fn a_consumer_group_cannot_become_a_share_group() {
    let home = tempfile::tempdir().unwrap();
    let node = Node::with_jobs(&home);
    printed(node.run("group reset billing --topic jobs --to 1 --execute"));
    for command in ["consume jobs --share-group billing", "group reset billing --share --to 0 --execute"] {
        assert!(refused(node.run(command), 1).contains("not a share group"), "{command}");
    }
}

#[test]
fn a_share_consumer_keeps_to_its_quota() {
    let home = tempfile::tempdir().unwrap();
    let node = Node::with_jobs(&home);
    node.produce(&format!("{}\n", "x".repeat(100_000)));
    printed(node.run("quota set --default-client-id consumer_byte_rate=1000"));
    let worker = Running::start(&["consume", "jobs", "--share-group", "workers", "--bootstrap", &node.address]);
    worker.says("xxx");
    assert!(1.0 <= sum(&get(&node.metrics, "/metrics").1, "kafka_server_quota_throttled_responses_total"));
}
