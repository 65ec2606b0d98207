//! Real processes of the binary, ended with the test that started them.

#[allow(dead_code, reason = "shared with the exhaustive tests")]
pub(crate) mod link;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// Long enough for a busy machine; a test that waits so long has failed.
const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) fn broker(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_broker"));
    command.args(arguments).env("RUST_LOG", "warn").stdin(Stdio::null());
    command
}

/// Runs a command to its end.
pub(crate) fn run(arguments: &[&str]) -> Output {
    broker(arguments).output().unwrap()
}

/// Runs a command that reads `input`.
pub(crate) fn run_with(arguments: &[&str], input: &str) -> Output {
    let mut child =
        broker(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_owned();
    let writer = std::thread::spawn(move || stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output().unwrap();
    writer.join().unwrap().unwrap();
    output
}

/// What a command that succeeds prints.
#[track_caller]
pub(crate) fn printed(output: Output) -> String {
    assert!(output.status.success(), "{}: {}", output.status, text(&output.stderr));
    text(&output.stdout)
}

/// What a command that must fail with `code` says.
#[track_caller]
pub(crate) fn refused(output: Output, code: i32) -> String {
    let (said, printed) = (text(&output.stderr), text(&output.stdout));
    assert_eq!(output.status.code(), Some(code), "it printed {printed} and said {said}");
    said
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// A process that runs until it is stopped.
pub(crate) struct Running {
    child: Child,
    lines: mpsc::Receiver<String>,
}

impl Running {
    pub(crate) fn start(arguments: &[&str]) -> Running {
        let mut command = broker(arguments);
        let mut child = command.env("RUST_LOG", "info").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (process, log) = (child.id(), BufReader::new(child.stderr.take().unwrap()));
        eprintln!("[{process}] broker {}", arguments.join(" "));
        // The test harness captures what a test's threads print, and shows it if the test fails.
        std::thread::spawn(move || log.lines().map_while(Result::ok).for_each(|line| eprintln!("[{process}] {line}")));
        let output = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                let _test_ended = sender.send(line);
            }
        });
        Running { child, lines }
    }

    /// Waits for a line that has `words`.
    #[track_caller]
    pub(crate) fn says(&self, words: &str) -> String {
        let deadline = Instant::now() + PATIENCE;
        let mut heard = Vec::new();
        while let Ok(line) = self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            if line.contains(words) {
                return line;
            }
            heard.push(line);
        }
        panic!("it never says \"{words}\", but {heard:#?}");
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Stops it in order, and says how it ended.
    #[track_caller]
    pub(crate) fn stop(self) {
        self.stop_with("INT");
    }

    #[track_caller]
    pub(crate) fn stop_with(mut self, name: &str) {
        signal(name, self.id());
        let status = self.child.wait().unwrap();
        assert!(status.success(), "an orderly stop is no failure: {status}");
    }

    pub(crate) fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended already.
        let _ended = self.child.kill();
        let _ended = self.child.wait();
    }
}

pub(crate) fn signal(name: &str, process: u32) {
    let status = Command::new("kill").args([&format!("-{name}"), &process.to_string()]).status().unwrap();
    assert!(status.success());
    // The other threads run on until the one that takes the signal is scheduled.
    let deadline = Instant::now() + PATIENCE;
    while name == "STOP" && has_running_thread(process) {
        assert!(Instant::now() < deadline, "process {process} does not stop");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Always false without `/proc`.
fn has_running_thread(process: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let status =
        |thread: std::fs::DirEntry| std::io::read_to_string(std::fs::File::open(thread.path().join("status"))?);
    threads.flat_map(status).any(|status| !status.contains("State:\tT"))
}

/// One node by itself at a free port, and its address.
pub(crate) fn single(data: &str) -> (Running, String) {
    single_with(data, &[])
}

/// The same, with more arguments.
pub(crate) fn single_with(data: &str, more: &[&str]) -> (Running, String) {
    let node = Running::start(&[&["serve", "--listen", "127.0.0.1:0", "--data", data], more].concat());
    let ready = node.says("ready");
    let address = ready.split_whitespace().find(|word| word.starts_with("127.0.0.1:")).unwrap();
    let address = address.trim_end_matches(',').to_owned();
    (node, address)
}

/// Bytes that a process holds in memory, without its code: how much of that is mapped depends on the page cache.
pub(crate) fn resident_bytes(process: u32) -> u64 {
    let mut status = String::new();
    std::fs::File::open(format!("/proc/{process}/status")).unwrap().read_to_string(&mut status).unwrap();
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 1024
}

/// Key stores, trust stores and secured configurations.
pub(crate) const LOGIN_FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/exhaustive/logins");

/// Three ports in a row that are free now.
pub(crate) fn ports() -> u16 {
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    // Tests of this binary run at the same time.
    static TAKEN: AtomicU16 = AtomicU16::new(0);
    // Below 32768, from where Linux takes the ports of outgoing connections.
    let mut first = 20_000 + (std::process::id() % 400) as u16 * 20 + TAKEN.fetch_add(9, Ordering::Relaxed);
    while !(first..first + 3).all(is_free) {
        first += 3;
    }
    first
}
