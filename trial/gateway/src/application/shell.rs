//! Starts the user's commands, each in a process group of its own, so that a signal reaches all that it has started.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use miette::{IntoDiagnostic, WrapErr, bail};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};

use super::Variable;
use super::owners::group_members;
use super::task;

pub(super) const POLL: Duration = Duration::from_millis(10);
/// How long a command for the setup, a feed or the check may take.
pub(super) const COMMAND_TIME_MAX: Duration = Duration::from_secs(600);
const LINES_SHOWN: usize = 10;
const LINE_CHARS_MAX: usize = 200;
/// Enough for those lines, unless they are very long.
const TAIL_BYTES: u64 = 64 << 10;

/// Where a command runs, and with which variables.
#[derive(Clone, Default)]
pub(crate) struct Environment {
    directory: Option<PathBuf>,
    placeholders: Vec<(String, OsString)>,
    variables: Vec<(String, OsString)>,
}

impl Environment {
    pub(crate) fn new(directory: Option<PathBuf>, placeholders: Vec<(&'static str, OsString)>) -> Environment {
        let placeholders = placeholders.into_iter().map(|(name, value)| (name.into(), value)).collect();
        Environment { directory, placeholders, variables: Vec::new() }
    }

    /// `placeholder` has its braces.
    pub(super) fn define(&mut self, placeholder: String, value: impl Into<OsString>) {
        self.placeholders.push((placeholder, value.into()));
    }

    pub(super) fn set(&mut self, name: &str, value: impl Into<OsString>) {
        self.variables.push((name.into(), value.into()));
    }

    pub(super) fn with(&self, variables: &[Variable]) -> Environment {
        let mut environment = self.clone();
        variables.iter().for_each(|one| environment.set(&one.name, self.expand(one.value.as_ref())));
        environment
    }

    /// `words` are the program and its arguments.
    pub(crate) fn command(&self, words: &[impl AsRef<OsStr>]) -> Command {
        let mut words = words.iter().map(|word| self.expand(word.as_ref()));
        let program = PathBuf::from(words.next().unwrap_or_default());
        // Whether a relative path starts at `current_dir` depends on the system.
        let base = self.directory.as_ref().filter(|_| 1 < program.components().count());
        let mut command = Command::new(base.map_or(program.clone(), |directory| directory.join(&program)));
        command.args(words).envs(self.variables.iter().cloned()).stdin(Stdio::null()).process_group(0);
        self.directory.iter().for_each(|directory| _ = command.current_dir(directory));
        command
    }

    pub(crate) fn expand(&self, word: &OsStr) -> OsString {
        let Some(mut rest) = word.to_str() else { return word.into() };
        let mut expanded = OsString::new();
        let first = |rest: &str| self.placeholders.iter().filter_map(|one| Some((rest.find(&one.0)?, one))).min();
        while let Some((at, (name, value))) = first(rest) {
            // `${port}` is a variable of a shell or of Spring.
            let is_variable = rest[..at].ends_with('$');
            expanded.extend([rest[..at].as_ref(), if is_variable { name.as_ref() } else { value.as_os_str() }]);
            rest = &rest[at + name.len()..];
        }
        expanded.push(rest);
        expanded
    }
}

/// A process and all that it has started. None of them outlives this, unless it has left the group.
pub(super) struct Group(Child);

impl Group {
    pub(super) fn new(leader: Child) -> Group {
        Group(leader)
    }

    pub(super) fn signal(&self, signal: Signal) {
        let _gone_already = kill_process_group(Pid::from_child(&self.0), signal);
    }

    /// That of the first process, once it has ended.
    pub(super) fn status(&mut self) -> miette::Result<Option<ExitStatus>> {
        self.0.try_wait().into_diagnostic()
    }

    /// A zombie still counts for kill(2), and the first process of a container may never reap it.
    pub(super) fn has_members(&self) -> bool {
        test_kill_process_group(Pid::from_child(&self.0)).is_ok()
            && group_members().is_none_or(|mut members| members.any(|(_, group)| group == self.0.id()))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        let _gone_already = self.0.wait();
    }
}

/// A command line that `sh` runs to its end.
pub(super) struct Shell {
    group: Group,
    line: String,
}

impl Shell {
    /// Its output and its errors go to `log`.
    pub(super) fn start(line: &str, environment: &Environment, log: &Path) -> miette::Result<Shell> {
        Shell::of(task::shell(line, environment, log)?, line)
    }

    /// Runs it, and returns at most `bytes_max` bytes of its output. Its errors go to ours.
    pub(super) fn output(
        line: &str,
        environment: &Environment,
        bytes_max: u64,
        is_interrupted: &AtomicBool,
    ) -> miette::Result<(Vec<u8>, ExitStatus)> {
        let (reader, writer) = io::pipe().into_diagnostic()?;
        let mut shell = Shell::spawn(line, environment, writer.into(), Stdio::inherit())?;
        std::thread::scope(|scope| {
            let read = scope.spawn(move || {
                let mut bytes = Vec::new();
                reader.take(bytes_max).read_to_end(&mut bytes).map(|_| bytes)
            });
            let status = shell.wait(is_interrupted);
            // That closes the pipe.
            drop(shell);
            Ok((read.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).into_diagnostic()?, status?))
        })
    }

    fn spawn(line: &str, environment: &Environment, output: Stdio, errors: Stdio) -> miette::Result<Shell> {
        let mut command = environment.command(&["sh", "-c", line]);
        command.stdout(output).stderr(errors);
        Shell::of(command, line)
    }

    /// Starts a command that runs this line.
    pub(super) fn of(mut command: Command, line: &str) -> miette::Result<Shell> {
        Ok(Shell { group: Group(command.spawn().into_diagnostic().wrap_err("cannot run sh")?), line: line.into() })
    }

    /// None if it has left nothing running. The number of an empty group may soon be that of another.
    pub(super) fn into_leftovers(self) -> Option<Shell> {
        self.group.has_members().then_some(self)
    }

    pub(super) fn wait(&mut self, is_interrupted: &AtomicBool) -> miette::Result<ExitStatus> {
        let deadline = Instant::now() + COMMAND_TIME_MAX;
        loop {
            if let Some(status) = self.group.status()? {
                return Ok(status);
            }
            if is_interrupted.load(Ordering::SeqCst) {
                bail!("the test was interrupted");
            }
            if deadline <= Instant::now() {
                let (line, minutes) = (&self.line, COMMAND_TIME_MAX.as_secs() / 60);
                bail!(
                    help = "start a server in the background, with &",
                    "'{line}' did not end within {minutes} minutes"
                );
            }
            std::thread::sleep(POLL);
        }
    }
}

/// The end of a log, without characters that would control a terminal.
pub(super) fn last_lines(log: &Path) -> Vec<String> {
    last_lines_where(log, |_| true)
}

pub(crate) fn last_lines_where(log: &Path, is_wanted: impl Fn(&&str) -> bool) -> Vec<String> {
    let mut bytes = Vec::new();
    let _shown_as_empty = File::open(log).and_then(|mut file| {
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
        file.take(TAIL_BYTES).read_to_end(&mut bytes)
    });
    let text = String::from_utf8_lossy(&bytes);
    let shown = |line: &str| line.chars().take(LINE_CHARS_MAX).collect::<String>().replace(char::is_control, " ");
    let lines = || text.lines().filter(&is_wanted);
    lines().skip(lines().count().saturating_sub(LINES_SHOWN)).map(shown).collect()
}
