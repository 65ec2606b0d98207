//! A disk that is restored from an older snapshot, and a second process with the node id of a running broker.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::{configure, free_port, serve};
use crate::support::{Running, broker, printed, run, run_with, signal};

/// Controller 1, and brokers 2 and 3 with the topic `orders`, which has one record.
struct Cluster {
    /// By node id, from 1.
    nodes: [Option<Running>; 3],
    ports: [u16; 3],
    directory: tempfile::TempDir,
}

impl Cluster {
    fn new(in_sync_min: usize) -> Cluster {
        let ports = [free_port(), free_port(), free_port()];
        let mut cluster = Cluster { nodes: [None, None, None], ports, directory: tempfile::tempdir().unwrap() };
        (1..=3).for_each(|node| cluster.start(node));
        let minimum = format!("min.insync.replicas={in_sync_min}");
        cluster.call(&["topic", "create", "orders", "--partitions", "1", "--replicas", "2", "--config", &minimum]);
        cluster.produce("one\n");
        cluster
    }

    fn start(&mut self, node: usize) {
        let role = if node == 1 { "controller" } else { "broker" };
        let file = configure(self.directory.path(), node as i32, role, self.ports[node - 1], self.ports[0]);
        self.nodes[node - 1] = Some(serve(&file));
    }

    fn stop(&mut self, node: usize) {
        self.nodes[node - 1].take().unwrap().stop();
    }

    /// Kills the controller first, so that the in-sync set keeps both brokers, and starts it again.
    fn lose_power(&mut self, meanwhile: impl FnOnce(&Cluster)) {
        self.nodes.iter_mut().filter_map(Option::take).for_each(Running::kill);
        meanwhile(self);
        self.start(1);
        // By then it has fenced both brokers, and the first to return is elected if it may be.
        std::thread::sleep(Duration::from_secs(1));
    }

    fn data(&self, node: usize) -> PathBuf {
        self.directory.path().join(format!("data-{node}"))
    }

    fn snapshot(&self, node: usize) {
        let process = self.nodes[node - 1].as_ref().map(Running::id);
        process.inspect(|&process| signal("STOP", process));
        copy(&self.data(node), &self.directory.path().join("snapshot"));
        process.inspect(|&process| signal("CONT", process));
    }

    fn restore(&self, node: usize) {
        std::fs::remove_dir_all(self.data(node)).unwrap();
        copy(&self.directory.path().join("snapshot"), &self.data(node));
    }

    fn bootstrap(&self) -> String {
        let running = (1..3).filter(|&index| self.nodes[index].is_some());
        running.map(|index| format!("127.0.0.1:{}", self.ports[index])).collect::<Vec<_>>().join(",")
    }

    fn call(&self, arguments: &[&str]) -> String {
        printed(run(&[arguments, &["--bootstrap", &self.bootstrap()]].concat()))
    }

    fn produce(&self, lines: &str) {
        printed(run_with(&["produce", "orders", "--acks", "all", "--bootstrap", &self.bootstrap()], lines));
    }

    #[track_caller]
    fn comes_to_have(&self, lines: &str) {
        let consume = || run(&["consume", "orders", "--bootstrap", &self.bootstrap()]).stdout;
        until(|| consume() == lines.as_bytes());
    }
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-R").args([from, to]).status().unwrap().success());
}

#[track_caller]
fn until(is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !is_done() {
        assert!(Instant::now() < deadline, "timed out");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn a_disk_from_before_the_last_start_does_not_lead() {
    let mut cluster = Cluster::new(2);
    cluster.stop(2);
    cluster.snapshot(2);
    cluster.start(2);
    cluster.produce("two\n");
    cluster.lose_power(|cluster| cluster.restore(2));
    cluster.start(2);
    let described = cluster.call(&["topic", "describe", "orders"]);
    assert!(described.contains("leader none"), "{described}");
    cluster.start(3);
    cluster.comes_to_have("one\ntwo\n");
    cluster.produce("three\n");
}

#[test]
fn a_snapshot_of_a_running_broker_hands_over_to_the_longer_log() {
    let mut cluster = Cluster::new(2);
    cluster.snapshot(2);
    cluster.produce("two\n");
    cluster.lose_power(|cluster| cluster.restore(2));
    cluster.start(2);
    cluster.start(3);
    cluster.comes_to_have("one\ntwo\n");
}

#[test]
fn a_follower_saves_committed_records_that_its_leader_lacks() {
    let mut cluster = Cluster::new(1);
    cluster.stop(2);
    cluster.produce("only on broker 3\n");
    cluster.stop(3);
    cluster.start(2);
    cluster.call(&["elect", "orders", "--unclean"]);
    cluster.produce("two\n");
    cluster.start(3);
    let dump = |log: &str| run(&["log", "dump", cluster.data(3).join(log).to_str().unwrap(), "--records"]).stdout;
    until(|| String::from_utf8_lossy(&dump("orders-0")).contains("two"));
    let saved = String::from_utf8(dump("set-aside/1/orders-0")).unwrap();
    assert!(saved.contains("only on broker 3"), "{saved}");
    cluster.comes_to_have("one\ntwo\n");
}

#[test]
fn a_clone_of_a_running_broker_is_refused_and_says_why() {
    let cluster = Cluster::new(2);
    cluster.snapshot(2);
    let elsewhere = tempfile::tempdir().unwrap();
    copy(&cluster.directory.path().join("snapshot"), &elsewhere.path().join("data-2"));
    let before = cluster.call(&["topic", "describe", "orders"]);
    let file = configure(elsewhere.path(), 2, "broker", free_port(), cluster.ports[0]);
    let mut clone =
        broker(&["serve", "--config", &file]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = BufReader::new(clone.stderr.take().unwrap());
    let (sender, refusal) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let line = (&mut log).lines().map_while(Result::ok).find(|line| line.contains("DUPLICATE_BROKER_REGISTRATION"));
        let _test_ended = sender.send(line);
    });
    let refusal = refusal.recv_timeout(Duration::from_secs(60));
    clone.kill().unwrap();
    assert_eq!(clone.wait_with_output().unwrap().stdout, b"", "it never reports that it is ready");
    assert!(refusal.unwrap().unwrap().contains("its own node.id"));
    assert_eq!(cluster.call(&["topic", "describe", "orders"]), before);
    cluster.produce("two\n");
}
