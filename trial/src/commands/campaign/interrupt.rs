//! SIGINT and SIGTERM for long commands, which print their results so far before they exit.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Sender};

use miette::{IntoDiagnostic, WrapErr};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

/// Reports the end of a thread, even after a panic.
struct Thread(Sender<Option<i32>>);

impl Drop for Thread {
    fn drop(&mut self) {
        let _nobody_waits = self.0.send(None);
    }
}

/// Runs `task` on this many threads until all are done. On SIGINT or SIGTERM it calls `on_signal`, then ends the
/// process by that signal. A second signal ends it at once.
///
/// # Errors
/// If the signal handlers cannot be installed.
pub(crate) fn work(threads: u64, task: impl Fn() + Sync, on_signal: impl FnOnce()) -> miette::Result<()> {
    let (sender, events) = mpsc::channel();
    let mut signals =
        Signals::new([SIGINT, SIGTERM]).into_diagnostic().wrap_err("cannot install the signal handlers")?;
    let signal_sender = sender.clone();
    #[allow(clippy::disallowed_methods, reason = "it listens for as long as there is a process")]
    std::thread::spawn(move || {
        for signal in signals.forever() {
            let is_second = campaigns::workers::note_interrupt();
            if is_second || signal_sender.send(Some(signal)).is_err() {
                end(signal);
            }
        }
    });
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let thread = Thread(sender.clone());
            let task = &task;
            scope.spawn(move || {
                let _thread = thread;
                task();
            });
        }
        let is_signal = |event: Result<Option<i32>, _>| event.ok().flatten();
        if let Some(signal) = (0..threads).find_map(|_| is_signal(events.recv())) {
            on_signal();
            end(signal);
        }
    });
    Ok(())
}

/// For a command that stops by itself after SIGINT or SIGTERM.
pub(super) struct Interruption(Arc<AtomicUsize>);

impl Interruption {
    pub(super) fn listen() -> miette::Result<Interruption> {
        let received = Arc::new(AtomicUsize::new(0));
        for signal in [SIGINT, SIGTERM] {
            let registered = signal_hook::flag::register_usize(signal, received.clone(), signal as usize);
            registered.into_diagnostic().wrap_err("cannot install the signal handlers")?;
        }
        Ok(Interruption(received))
    }

    pub(super) fn has_come(&self) -> bool {
        self.0.load(Ordering::SeqCst) != 0
    }

    /// Ends the process by the signal, if one has come.
    pub(super) fn obey(&self) {
        if self.has_come() {
            end(self.0.load(Ordering::SeqCst) as i32);
        }
    }
}

fn end(signal: i32) -> ! {
    // The first process of a container is spared by the signals that it does not handle.
    if std::process::id() != 1 {
        let _still_here = emulate_default_handler(signal);
    }
    std::process::exit(128 + signal)
}
