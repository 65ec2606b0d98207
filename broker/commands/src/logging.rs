//! The log of a node, on standard error: for people or as JSON.
//!
//! ```text
//!  tasks ──▶ a queue of bounded length ──▶ one thread ──▶ standard error
//! ```
//! Standard error may block, as with a paused terminal or a stuck journal. That stalls only the logging thread. Lines
//! that do not fit in the queue are dropped and counted, and the count is logged once writing resumes.

use std::io::{IsTerminal, Stderr, Write, stderr};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use server::{Config, LogFormat, LogLevel};
use tracing_appender::non_blocking::{ErrorCounter, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::reload::Handle;

use crate::config_file;

/// Lines that wait for their reader: some megabytes of them.
const LINES_MAX: usize = 10_000;
/// How long an exiting process waits for its last log lines to be written.
const PATIENCE: Duration = Duration::from_secs(2);

/// Ends with the node's log: what waits is written then, if anybody reads it.
static QUEUE: Mutex<Option<WorkerGuard>> = Mutex::new(None);

/// Replaces the filter with the initial one and these further directives.
type SetFilter = Box<dyn Fn(&str) + Send + Sync>;
static SET_FILTER: OnceLock<SetFilter> = OnceLock::new();

/// Begins the log with who this is, and how it was set up. `RUST_LOG` has the last word over `log.level`.
pub(crate) fn start(config: &Config) {
    // `object_store` logs every retry, many times a second while a store is down. The broker reports the outage itself.
    let directives =
        if config.log_level == LogLevel::Info { "info,object_store=warn" } else { config.log_level.name() };
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(directives));
    let lost = Arc::new(OnceLock::new());
    let output = Output { stderr: stderr(), lost: lost.clone(), reported: 0 };
    let (queue, guard) = NonBlockingBuilder::default().lossy(true).buffered_lines_limit(LINES_MAX).finish(output);
    let _first = lost.set(queue.error_counter());
    *QUEUE.lock().unwrap_or_else(PoisonError::into_inner) = Some(guard);
    subscribe(config.log_format, filter, queue);
    let settings = config_file::settings(config);
    tracing::info!(target: "broker::logging", %settings, "starting broker {}", env!("CARGO_PKG_VERSION"));
}

fn subscribe(format: LogFormat, filter: EnvFilter, queue: impl for<'a> MakeWriter<'a> + Send + Sync + 'static) {
    let initial = filter.to_string();
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(queue).with_target(false);
    match format {
        LogFormat::Text => {
            let log = log.with_ansi(stderr().is_terminal()).with_filter_reloading();
            keep_handle(initial, log.reload_handle());
            log.init();
        }
        LogFormat::Json => {
            let log = log.json().flatten_event(true).with_current_span(false).with_span_list(false);
            let log = log.with_filter_reloading();
            keep_handle(initial, log.reload_handle());
            log.init();
        }
    }
}

fn keep_handle<S: 'static>(initial: String, handle: Handle<EnvFilter, S>) {
    // Of two directives for one target the later counts.
    let set = move |directives: &str| drop(handle.reload(EnvFilter::new(format!("{initial},{directives}"))));
    let _first = SET_FILTER.set(Box::new(set));
}

/// See [`host::Host::set_log_filter`].
pub(crate) fn set_filter(directives: &str) {
    if let Some(set) = SET_FILTER.get() {
        set(directives);
    }
}

/// The level that `RUST_LOG` sets for all modules, if it does.
pub(crate) fn level_of_environment() -> Option<LogLevel> {
    let directives = EnvFilter::try_from_default_env().ok()?.to_string();
    LogLevel::ALL.into_iter().find(|level| directives.split(',').any(|one| one.eq_ignore_ascii_case(level.name())))
}

/// Writes what still waits. Nothing that is logged after this is seen.
pub(crate) fn end() {
    drop(QUEUE.lock().unwrap_or_else(PoisonError::into_inner).take());
}

/// Does what says the last words of this process, and waits for it no longer than [`PATIENCE`].
#[allow(clippy::disallowed_methods, reason = "the process ends, and the node with it")]
pub(crate) fn say_last(say: impl FnOnce() + Send + 'static) {
    let (done, said) = channel();
    std::thread::spawn(move || {
        say();
        let _too_late = done.send(());
    });
    let _in_time = said.recv_timeout(PATIENCE).is_ok();
}

struct Output {
    stderr: Stderr,
    lost: Arc<OnceLock<ErrorCounter>>,
    /// How many dropped lines have been reported.
    reported: usize,
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.stderr.write(bytes)
    }

    /// Called when nothing waits any more: there is room to say what is missing.
    fn flush(&mut self) -> std::io::Result<()> {
        let lost = self.lost.get().map_or(0, ErrorCounter::dropped_lines);
        if self.reported < lost {
            tracing::warn!(lines = lost - self.reported, "standard error was blocked; log lines were dropped");
            self.reported = lost;
        }
        self.stderr.flush()
    }
}
