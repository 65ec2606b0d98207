//! Up to three nodes in one temporary directory.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use model::BatchHeader;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{Running, broker, printed, refused, run, run_with};

pub(crate) const ALL: &[usize] = &[1, 2, 3];

pub(crate) struct Nodes {
    directory: TempDir,
    ports: [u16; 3],
}

impl Nodes {
    pub(crate) fn new() -> Nodes {
        Nodes { directory: tempfile::tempdir().unwrap(), ports: free_ports() }
    }

    pub(crate) fn change_addresses(&mut self) {
        self.ports = free_ports();
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn address(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.ports[node - 1])
    }

    /// Writes the configuration of a node with the data directory `data-NODE`, and returns its path.
    pub(crate) fn configure(&self, node: usize, voters: &[usize]) -> String {
        self.configure_with(node, voters, &[&format!("data-{node}")])
    }

    pub(crate) fn configure_with(&self, node: usize, voters: &[usize], directories: &[&str]) -> String {
        let voters: Vec<_> = voters.iter().map(|&voter| format!("{voter}@{}", self.address(voter))).collect();
        let directories: Vec<_> = directories.iter().map(|name| self.path(name).display().to_string()).collect();
        let text = format!(
            "node.id = {node}\ncluster.id = \"operating\"\nprocess.roles = \"broker,controller\"\nlisteners = \"{}\"\n\
             controller.quorum.voters = \"{}\"\nlog.dirs = \"{}\"\ncontrolled.shutdown.max.wait.ms = 3000\n",
            self.address(node),
            voters.join(","),
            directories.join(",")
        );
        let path = self.path(&format!("node-{node}.toml"));
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// Starts nodes with this list of voters, and waits until they are ready.
    pub(crate) fn start<const N: usize>(&self, nodes: [usize; N], voters: &[usize]) -> [Running; N] {
        let running = nodes.map(|node| Running::start(&["serve", "--config", &self.configure(node, voters)]));
        running.iter().for_each(|node| drop(node.says("ready")));
        running
    }

    /// Runs a command against the cluster.
    pub(crate) fn call(&self, command: &str) -> Output {
        self.call_with(command, "")
    }

    pub(crate) fn call_with(&self, command: &str, input: &str) -> Output {
        // A broker of another test may have taken the port of a node that was never started.
        let configured = ALL.iter().filter(|node| self.path(&format!("node-{node}.toml")).exists());
        let bootstrap = configured.map(|&node| self.address(node)).collect::<Vec<_>>().join(",");
        run_with(&command.split(' ').chain(["--bootstrap", &bootstrap]).collect::<Vec<_>>(), input)
    }

    /// The ids and directory ids of the voters that have the whole log.
    pub(crate) fn voters(&self) -> Vec<(u64, Value)> {
        let quorum: Value = serde_json::from_slice(&self.call("quorum describe --json").stdout).unwrap_or_default();
        let voters = quorum["voters"].as_array().into_iter().flatten().filter(|voter| voter["lag"] == 0);
        let mut voters: Vec<_> =
            voters.map(|voter| (voter["id"].as_u64().unwrap(), voter["directory"].clone())).collect();
        voters.sort_by_key(|(id, _)| *id);
        voters
    }

    pub(crate) fn add_voter(&self, node: usize) {
        until("the node is added as a voter", || self.call(&format!("quorum add {node}")).status.success());
    }
}

fn free_ports() -> [u16; 3] {
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    listeners.map(|listener| listener.local_addr().unwrap().port())
}

pub(crate) fn serve(config: &str) -> Running {
    let node = Running::start(&["serve", "--config", config]);
    node.says("ready");
    node
}

/// What a node says that must exit with an error.
#[track_caller]
pub(crate) fn refuses_to_run(config: &str) -> String {
    let mut node =
        broker(&["serve", "--config", config]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let deadline = Instant::now() + Duration::from_secs(60);
    while node.try_wait().unwrap().is_none() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(50));
    }
    let _has_exited = node.kill();
    refused(node.wait_with_output().unwrap(), 1)
}

/// Runs a command on a node's directories.
#[track_caller]
pub(crate) fn offline(command: &str, config: &str) -> String {
    printed(run(&command.split(' ').chain(["--config", config]).collect::<Vec<_>>()))
}

#[track_caller]
pub(crate) fn until(what: &str, is_so: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !is_so() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// Every file below a directory, with its content.
pub(crate) fn contents(directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut paths: Vec<_> = directory.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    let read = |path: PathBuf| {
        if path.is_dir() { contents(&path) } else { vec![(path.clone(), std::fs::read(path).unwrap())] }
    };
    paths.into_iter().flat_map(read).collect()
}

/// The batches of a log. It reads only the segments, since a running node renames other files.
pub(crate) fn batch_headers(log: &Path) -> Vec<BatchHeader> {
    let paths = log.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let mut segments: Vec<_> = paths.filter(|path| path.extension().is_some_and(|ending| ending == "log")).collect();
    segments.sort();
    let segments: Vec<_> = segments.iter().map(|path| std::fs::read(path).unwrap()).collect();
    segments.iter().flat_map(|bytes| model::batches(bytes).flatten()).map(|(header, _)| header).collect()
}

/// Writes the files below `from` to the same places below `to`.
pub(crate) fn copy(from: &Path, to: &Path) {
    for (path, bytes) in contents(from) {
        let path = to.join(path.strip_prefix(from).unwrap());
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }
}
