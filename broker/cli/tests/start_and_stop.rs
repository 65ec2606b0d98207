//! What a node says of itself while it starts, and that it ends whenever it is told to.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStderr, Stdio};
use std::time::{Duration, Instant};

use crate::support::{broker, printed, run, run_with, signal, single};

/// Longer than any start and stop of an empty node on a busy machine.
const PATIENCE: Duration = Duration::from_secs(20);

/// A node whose log is read here, or is not.
struct Logged {
    child: Child,
    log: BufReader<ChildStderr>,
}

impl Logged {
    fn start(config: &str) -> (tempfile::TempDir, Logged) {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("broker.toml");
        std::fs::write(&file, format!("\"log.dirs\" = {:?}\n{config}", directory.path().join("data"))).unwrap();
        let mut command = broker(&["serve", "--config", file.to_str().unwrap()]);
        let mut child = command.env_remove("RUST_LOG").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let log = BufReader::new(child.stderr.take().unwrap());
        (directory, Logged { child, log })
    }

    /// Reads on until a line has `words`.
    #[track_caller]
    fn tells(&mut self, words: &str) -> String {
        let mut heard = String::new();
        loop {
            let mut line = String::new();
            assert!(0 < self.log.read_line(&mut line).unwrap(), "it never tells \"{words}\", but:\n{heard}");
            if line.contains(words) {
                return line;
            }
            heard += &line;
        }
    }

    /// The address that it prints when it is ready.
    fn address(&mut self) -> String {
        let mut ready = String::new();
        BufReader::new(self.child.stdout.as_mut().unwrap()).read_line(&mut ready).unwrap();
        let address = ready.split_whitespace().find(|word| word.starts_with("127.0.0.1:"));
        address.unwrap_or_else(|| panic!("it says {ready:?}")).trim_end_matches(',').to_owned()
    }

    /// Tells it to stop, and says how long that took.
    #[track_caller]
    fn stop(&mut self, by: &str) -> Duration {
        let signalled_at = Instant::now();
        signal(by, self.child.id());
        while signalled_at.elapsed() < PATIENCE {
            if let Some(status) = self.child.try_wait().unwrap() {
                assert!(status.success(), "an orderly stop is no failure: {status}");
                return signalled_at.elapsed();
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        panic!("it is still there");
    }
}

impl Drop for Logged {
    fn drop(&mut self) {
        // It may have ended already.
        let _ended = self.child.kill();
        let _ended = self.child.wait();
    }
}

fn free_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

#[test]
fn a_node_without_a_controller_logs_what_it_waits_for_and_stops_on_a_signal() {
    for by in ["TERM", "INT"] {
        let (own, other) = (free_port(), free_port());
        let (_directory, mut node) = Logged::start(&format!(
            "\"node.id\" = 1\nlisteners = \"127.0.0.1:{own}\"\n\"cluster.id\" = \"two\"\n\
             \"controller.quorum.voters\" = \"2@127.0.0.1:{other}\"\n"
        ));
        let said = node.tells("no controller is known");
        assert!(said.contains(&format!("2@127.0.0.1:{other}")), "{said}");
        let took = node.stop(by);
        assert!(took < Duration::from_secs(5), "{took:?}");
    }
}

#[test]
fn a_broker_is_ready_when_each_of_its_partitions_has_a_leader() {
    const PARTITIONS: i32 = 300;
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data").to_str().unwrap().to_owned();
    let (mut node, mut address) = single(&data);
    let count = PARTITIONS.to_string();
    printed(run(&["topic", "create", "orders", "--partitions", &count, "--bootstrap", &address]));
    for _ in 0..3 {
        node.kill();
        (node, address) = single(&data);
        let refused = partitions_not_led(&address, PARTITIONS);
        assert_eq!(refused, 0, "of {PARTITIONS} partitions");
    }
    node.stop();
}

/// Asks once for the end of each partition of `orders`: ListOffsets, version 1.
fn partitions_not_led(address: &str, count: i32) -> usize {
    let name = [&6_i16.to_be_bytes()[..], b"orders"].concat();
    let latest = |index: i32| [&index.to_be_bytes()[..], &(-1_i64).to_be_bytes()].concat();
    let (nobody, one) = ((-1_i32).to_be_bytes(), 1_i32.to_be_bytes());
    let mut body = [&nobody[..], &one, &name, &count.to_be_bytes()].concat();
    body.extend((0..count).flat_map(latest));
    let mut frame = (10 + body.len() as i32).to_be_bytes().to_vec();
    frame.extend([2_i16.to_be_bytes(), 1_i16.to_be_bytes()].concat());
    frame.extend([&7_i32.to_be_bytes()[..], &(-1_i16).to_be_bytes(), &body].concat());
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(&frame).unwrap();
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut answer).unwrap();
    // Correlation id, one topic and its name, how many partitions; then of each its index, error, timestamp and offset.
    let partitions = answer[4 + 4 + name.len() + 4..].chunks_exact(22);
    assert_eq!(partitions.len(), count as usize);
    partitions.filter(|partition| partition[4..6] != [0, 0]).count()
}

#[test]
fn blocked_standard_error_does_not_stall_the_node_and_dropped_lines_are_reported() {
    let (_directory, mut node) = Logged::start("listeners = \"127.0.0.1:0\"\n\"log.level\" = \"debug\"\n");
    let address = node.address();
    printed(run(&["topic", "create", "orders", "--bootstrap", &address]));
    // Each batch is told of in some lines, and nobody reads them.
    let written = run(&[
        "bench",
        "produce",
        "orders",
        "--records",
        "20000",
        "--size",
        "10",
        "--batch-bytes",
        "1",
        "--acks",
        "1",
        "--bootstrap",
        &address,
    ]);
    printed(written);
    printed(run_with(&["produce", "orders", "--bootstrap", &address], "one more\n"));
    let missed = node.tells("log lines were dropped");
    assert!(missed.contains("lines="), "{missed}");
    // Again nobody reads.
    assert!(node.stop("TERM") < PATIENCE);
}

#[test]
fn the_json_log_has_one_object_per_line_with_version_settings_and_topic_names() {
    let (_directory, mut node) = Logged::start("listeners = \"127.0.0.1:0\"\n\"log.format\" = \"json\"\n");
    let first: serde_json::Value = serde_json::from_str(&node.tells("")).unwrap();
    assert_eq!(first["level"], "INFO");
    assert_eq!(first["message"], concat!("starting broker ", env!("CARGO_PKG_VERSION")));
    let settings = first["settings"].as_str().unwrap();
    assert!(settings.contains("log.format = \"json\"") && !settings.contains("log.level"), "{settings}");
    let address = node.address();
    printed(run(&["topic", "create", "orders", "--partitions", "2", "--bootstrap", &address]));
    let leads: serde_json::Value = serde_json::from_str(&node.tells("orders/1")).unwrap();
    assert_eq!((&leads["message"], &leads["partition"]), (&"now leads a partition".into(), &"orders/1".into()));
    node.stop("TERM");
}

#[test]
fn a_fatal_error_is_the_last_line_of_the_log() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let (_directory, mut node) = Logged::start(&format!("listeners = \"{}\"\n", taken.local_addr().unwrap()));
    let mut said = String::new();
    node.log.read_to_string(&mut said).unwrap();
    assert!(said.lines().last().unwrap().contains("the address is already in use"), "{said}");
    assert_eq!(node.child.wait().unwrap().code(), Some(1));
}

/// Starts one node from a shell, after `prelude`: a command that ends in one which runs the rest of the line.
#[cfg(target_os = "linux")]
fn start_after(prelude: &str, data: &std::path::Path) -> Logged {
    let script = format!("{prelude} \"$0\" serve --listen 127.0.0.1:0 --data \"$1\"");
    let mut command = std::process::Command::new("sh");
    command.args(["-c", &script, env!("CARGO_BIN_EXE_broker")]).arg(data).env_remove("RUST_LOG");
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let log = BufReader::new(child.stderr.take().unwrap());
    Logged { child, log }
}

#[test]
#[cfg(target_os = "linux")]
fn sighup_shuts_a_node_down_cleanly_unless_it_runs_under_nohup() {
    let data = tempfile::tempdir().unwrap();
    let mut node = start_after("exec env --default-signal=HUP", data.path());
    node.address();
    node.stop("HUP");
    assert!(data.path().join(".kafka_cleanshutdown").exists());

    let mut node = start_after("exec nohup", data.path());
    let address = node.address();
    signal("HUP", node.child.id());
    printed(run(&["topic", "create", "orders", "--bootstrap", &address]));
    assert_eq!(node.child.try_wait().unwrap(), None);
    node.stop("TERM");
}

#[test]
#[cfg(target_os = "linux")]
fn a_limit_on_the_size_of_files_is_logged_and_does_not_kill_the_node() {
    let data = tempfile::tempdir().unwrap();
    let mut node = start_after("ulimit -f 128; exec", data.path());
    node.tells("File too large");
    node.address();
    node.stop("TERM");
}
