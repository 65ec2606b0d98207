//! Child processes that do not outlive the test, and messages that pass the output capture of `cargo test`.

use std::io::{self, Write};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// Runs the command to its end. If this process dies first, even by SIGKILL, the command gets SIGTERM.
///
/// A shell waits for the end of a pipe that only this process holds, and then signals its process group, which the
/// command has joined. The group is separate from that of the test, because `trial` must survive a SIGKILL to that
/// group: only `trial` can stop the application.
#[cfg(unix)]
pub(crate) fn output(command: &mut Command) -> io::Result<Output> {
    use std::os::unix::process::CommandExt;

    let mut guard = Command::new("/bin/sh");
    guard.args(["-c", "read -r line; kill -s TERM 0"]).process_group(0);
    let mut guard = guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let output = command.process_group(guard.id().cast_signed()).stdin(Stdio::null()).output();
    // This closes the pipe first.
    guard.wait()?;
    output
}

#[cfg(not(unix))]
pub(crate) fn output(_command: &mut Command) -> io::Result<Output> {
    Err(io::Error::other("trial runs only on Linux and macOS"))
}

/// Writes to standard error directly: `cargo test` captures `eprintln!` until the test has ended.
pub(crate) fn say(line: &str) {
    let _closed = io::stderr().write_all(format!("trial: {line}\n").as_bytes());
}

/// Calls `work`. Whenever another `interval` has passed meanwhile, calls `report` with the time so far.
pub(crate) fn watch<T>(interval: Duration, report: &(dyn Fn(Duration) + Sync), work: impl FnOnce() -> T) -> T {
    let (working, done) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            let is_working = |_: &u32| done.recv_timeout(interval) == Err(RecvTimeoutError::Timeout);
            (1..).take_while(is_working).for_each(|count| report(interval * count));
        });
        let _working = working;
        work()
    })
}
