//! Starts this broker or Apache Kafka on a file, and tries the logins.

use std::fs::write;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::attempts::{Admitted, Attempts};
use super::{LOGIN_FILES, tokens};
use crate::support::broker;

const PATIENCE: Duration = Duration::from_secs(60);
/// For a node that may never be ready, because it cannot log in to itself.
const SHORT_PATIENCE: Duration = Duration::from_secs(2);

/// What every file needs, and what makes Kafka start or give up quickly.
const COMMON: &str = "node.id=1
process.roles=broker,controller
cluster.id=AAAAAAAAAAAAAAAAAAAAbQ
controller.quorum.voters=1@localhost:PORT0
sasl.scram.initial.credentials=SCRAM-SHA-512=[name=admin,password=admin-word]
connection.failed.authentication.delay.ms=0
broker.heartbeat.interval.ms=100
log.cleaner.dedupe.buffer.size=2097152
num.network.threads=1
server.max.startup.time.ms=8000
";

/// A file with its paths and ports filled in.
pub(super) struct Setup {
    folder: TempDir,
    first_port: u16,
    text: String,
    java_options: String,
}

impl Setup {
    pub(super) fn new(text: &str, first_port: u16) -> Setup {
        let folder = tempfile::tempdir().unwrap();
        let (path, mut text) = (folder.path().display(), format!("{COMMON}{text}"));
        let jwks_url = format!("file://{path}/jwks.json");
        for index in 0..3 {
            text = text.replace(&format!("PORT{index}"), &(first_port + index).to_string());
        }
        text =
            text.replace("STORES", &format!("{LOGIN_FILES}/stores")).replace("FILES", &format!("{LOGIN_FILES}/files"));
        text = format!("log.dirs={path}/data\n{}", text.replace("JWKS_URL", &jwks_url));
        let own = text.lines().find_map(|line| line.strip_prefix("# KAFKA_OPTS=")).unwrap_or_default();
        let java_options = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={jwks_url} {own}");
        write(format!("{path}/jwks.json"), tokens::jwks()).unwrap();
        write(format!("{path}/server.properties"), &text).unwrap();
        Setup { folder, first_port, text, java_options }
    }

    fn file(&self) -> String {
        format!("{}/server.properties", self.folder.path().display())
    }

    fn try_logins(&self, attempts: &Attempts, patience: Duration) -> Admitted {
        let quoted = self.text.split('"').filter(|part| part.starts_with("${"));
        attempts.make(self.first_port, &quoted.chain(["${admin.password}"]).collect::<Vec<_>>(), patience)
    }

    /// Also returns what the node has printed. It is tried even if it is not ready, since its listeners may be open.
    pub(super) fn on_this_broker(&self, attempts: &Attempts, must_start: bool) -> (Admitted, String) {
        let mut command = broker(&["serve", "--config", &self.file()]);
        command.env("KAFKA_OPTS", &self.java_options);
        let mut node = Process::start(command);
        let admitted = match node.wait_for(&["ready:"], if must_start { PATIENCE } else { SHORT_PATIENCE }) {
            Ok(_) => self.try_logins(attempts, PATIENCE),
            Err(RecvTimeoutError::Timeout) => self.try_logins(attempts, SHORT_PATIENCE / 10),
            Err(RecvTimeoutError::Disconnected) => Admitted::new(),
        };
        (admitted, node.lines.try_iter().fold(node.printed.clone(), |all, line| all + &line + "\n"))
    }
}

pub(super) struct Kafka {
    jars: String,
    jvm: Option<Process>,
}

impl Kafka {
    pub(super) fn new(jars: String) -> Kafka {
        Kafka { jars, jvm: None }
    }

    pub(super) fn run(&mut self, setup: &Setup, attempts: &Attempts) -> Admitted {
        let is_new = self.jvm.is_none();
        let jvm = self.jvm.get_or_insert_with(|| {
            let mut java = Command::new("java");
            java.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", &format!("{}/*", self.jars)]);
            java.arg(format!("{LOGIN_FILES}/KafkaNodes.java"));
            Process::start(java)
        });
        let _seen_below = writeln!(jvm.child.stdin.as_ref().unwrap(), "{} {}", setup.file(), setup.java_options);
        let outcome = jvm.wait_for(&["ready", "refused:"], PATIENCE);
        println!("  Kafka: {outcome:?}");
        let admitted =
            if outcome.as_deref() == Ok("ready") { setup.try_logins(attempts, PATIENCE) } else { Admitted::new() };
        let _seen_below = writeln!(jvm.child.stdin.as_ref().unwrap());
        if jvm.wait_for(&["stopped"], 2 * SHORT_PATIENCE).is_err() {
            self.jvm = None;
        }
        // What an earlier node has left behind may have halted the JVM.
        if outcome.is_err() && !is_new { self.run(setup, attempts) } else { admitted }
    }
}

struct Process {
    child: Child,
    lines: Receiver<String>,
    printed: String,
}

impl Process {
    fn start(mut command: Command) -> Process {
        let ((reader, writer), (sender, lines)) = (std::io::pipe().unwrap(), channel());
        command.env("CERTS_STORE_PASSWORD", "store-word").stdin(Stdio::piped());
        let child = command.stdout(writer.try_clone().unwrap()).stderr(writer).spawn().unwrap();
        std::thread::spawn(move || {
            BufReader::new(reader).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Process { child, lines, printed: String::new() }
    }

    /// The next line with one of these beginnings.
    fn wait_for(&mut self, starts: &[&str], patience: Duration) -> Result<String, RecvTimeoutError> {
        let deadline = Instant::now() + patience;
        loop {
            let line = self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now()))?;
            self.printed += &format!("{line}\n");
            if starts.iter().any(|start| line.starts_with(start)) {
                return Ok(line);
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _or_has_ended = (self.child.kill(), self.child.wait());
    }
}
