//! What a grading is running now, so that ctrl-c can stop it: a test, or a command with limits on its time and output.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use miette::{IntoDiagnostic, WrapErr};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process_group};
use scenarios::Span;
use trial::application::{Message, Options, Results, Test};

/// The first build of a lab in Rust compiles the broker.
pub(super) const BUILD_TIME_MAX: Duration = Duration::from_secs(3600);
const OUTPUT_BYTES_MAX: u64 = 64 << 20;
const POLL: Duration = Duration::from_millis(10);
/// Enough for the last error of a compiler.
const LINES_SHOWN: usize = 30;
const LINE_CHARS_MAX: usize = 200;
const TAIL_BYTES: u64 = 64 << 10;

#[derive(Default)]
pub(super) struct Running(Mutex<Option<Job>>);

enum Job {
    Test(Arc<Test>),
    /// The id of a process group.
    Command(Pid),
}

impl Running {
    pub(super) fn test(&self, options: Options, say: &(dyn Fn(Message<'_>) + Sync)) -> miette::Result<Results> {
        let test = Arc::new(Test::new(options));
        *self.0.lock() = Some(Job::Test(test.clone()));
        let results = test.run(say);
        *self.0.lock() = None;
        results
    }

    /// Runs a command to its end, with its output and its errors in `log`. If it fails, returns how, such as "ended
    /// with exit status: 1". Nothing that it has started outlives it, unless that has left its process group.
    pub(super) fn command(&self, mut command: Command, log: &Path, limit: Duration) -> miette::Result<Option<String>> {
        let file = File::create(log).into_diagnostic().wrap_err_with(|| format!("cannot write {}", log.display()))?;
        command.stdout(file.try_clone().into_diagnostic()?).stderr(file.try_clone().into_diagnostic()?);
        let mut job = self.0.lock();
        let child = command.stdin(Stdio::null()).process_group(0).spawn().into_diagnostic();
        let mut child = child.wrap_err_with(|| format!("cannot run {}", command.get_program().display()))?;
        let (group, began) = (Pid::from_child(&child), Instant::now());
        *job = Some(Job::Command(group));
        drop(job);
        let failure = loop {
            if let Some(status) = child.try_wait().into_diagnostic()? {
                break (!status.success()).then(|| format!("ended with {status}"));
            }
            if limit < began.elapsed() {
                break Some(format!("was stopped, because it had not ended after {}", Span(limit)));
            }
            if file.metadata().is_ok_and(|file| OUTPUT_BYTES_MAX < file.len()) {
                break Some(format!("was stopped, because it printed over {} MiB", OUTPUT_BYTES_MAX >> 20));
            }
            std::thread::sleep(POLL);
        };
        let _gone_already = (kill_process_group(group, Signal::KILL), child.wait());
        *self.0.lock() = None;
        Ok(failure)
    }

    /// Kills the student's processes. The grading then waits for ever, so that it gives no grade.
    pub(super) fn interrupt(&self) {
        let job = self.0.lock();
        match &*job {
            Some(Job::Test(test)) => test.interrupt(),
            Some(Job::Command(group)) => _ = kill_process_group(*group, Signal::KILL),
            None => {}
        }
        std::mem::forget(job);
    }
}

/// The end of a log.
pub(super) fn last_lines(log: &Path) -> Vec<String> {
    let mut bytes = Vec::new();
    let _shown_as_empty = File::open(log).and_then(|mut file| {
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
        file.take(TAIL_BYTES).read_to_end(&mut bytes)
    });
    let text = String::from_utf8_lossy(&bytes);
    // Cargo's progress and its messages for programs share the log of a build.
    let is_cargos =
        |line: &str| ["{\"reason\":", "   Compiling ", "  Downloaded "].iter().any(|start| line.starts_with(start));
    let lines: Vec<&str> = text.lines().filter(|line| !is_cargos(line)).collect();
    let last = &lines[lines.len().saturating_sub(LINES_SHOWN)..];
    last.iter().map(|line| line.chars().take(LINE_CHARS_MAX).collect()).collect()
}
