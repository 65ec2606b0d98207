//! `broker serve`: one node, until it is told to stop.

use std::future::Future;
use std::path::PathBuf;
use std::thread::available_parallelism;
use std::time::Duration;

use clap::Args;
use config::{Loaded, Sources};
use host::real::RealHost;
use host::{Disk, Host};
use model::Endpoint;
use signal_hook::consts::{SIGHUP, SIGXFSZ};
use tokio::io::AsyncReadExt;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};

use crate::config_file;
use crate::failure::Failure;
use crate::logging;

/// Threads that serve, at least: one that is held up is not all.
const WORKERS_MIN: usize = 2;
/// Until a stalled disk is detected, each connection that needs it blocks a thread. At the limit, all others stop too.
const BLOCKED_THREADS_MAX: usize = 8_192;

/// How long a node that is broken may take to say why.
const LAST_WORDS_MAX: Duration = Duration::from_secs(3);

/// Run one node of a cluster.
///
/// Ctrl-c, SIGTERM or SIGHUP shuts it down cleanly.
///
/// Without a configuration file it runs a cluster of one node on localhost:9092, with its data in ./data. Once clients
/// can write to it, it prints one line that begins with "ready". It logs to standard error; `log.level` sets how much.
///
/// Keys are read from the file, then from KAFKA_* environment variables (KAFKA_NUM_PARTITIONS sets num.partitions),
/// then from --override, --listen and --data. A later source overrides an earlier one.
#[derive(Args)]
pub(crate) struct Serve {
    /// The configuration file: TOML, or Kafka's server.properties. `broker config describe` lists the keys.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Set a key, overriding the file and the environment. Can be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
    /// The address to listen on, as host:port. Overrides `listeners`.
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<String>,
    /// The data directories, separated by commas. Overrides `log.dirs`.
    #[arg(long, value_name = "DIRECTORIES")]
    data: Option<String>,
    /// Shut down when standard input ends, so that no node outlives its parent process.
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
}

impl Serve {
    #[allow(clippy::disallowed_methods, reason = "standard output belongs to the process, not to the node")]
    pub(crate) fn run(self) -> Result<(), Failure> {
        let Serve { config: file, overrides, listen, data, stop_with_stdin } = self;
        let sources = Sources { overrides, listen, data, ..config_file::sources(file.as_deref())? };
        let Loaded { config, warnings } = sources.read()?;
        let directories = config.directories();
        let data = directories.join(", ");
        logging::start(&config);
        let config =
            server::Config { log_level: logging::level_of_environment().unwrap_or(config.log_level), ..config };
        for warning in warnings {
            tracing::warn!(target: "broker::command::serve", "{warning}");
        }
        stop_the_node_on_panic();

        // As many as the machine, or what a container has of it, can run at once.
        let workers = available_parallelism().map_or(WORKERS_MIN, |count| count.get().max(WORKERS_MIN));
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        limit_arenas(workers);
        let runtime = runtime(workers)?;
        let result = runtime.block_on(async {
            // Its roots are the data directories themselves, so that nothing the node does can leave them.
            let host = RealHost::with_directories(&directories)
                .map_err(|error| Failure::failed(format!("cannot use the data directory {error}")))?
                .with_log_filter(logging::set_filter)
                .with_tls(tls::load)
                .with_store(bucket::open);
            let open_files_max = host.disk().open_files().limit;
            tracing::info!(workers, open_files_max, "resource limits");
            let stop = stop_requested(stop_with_stdin)?;
            let node = config.node_id;
            let ready = |endpoint: &Endpoint| {
                let line = format!("ready: node {node} serves {endpoint}, its data is in {data}\n");
                // Standard output may be closed or blocked, which must not stop the node.
                std::thread::spawn(move || super::print(&line));
            };
            server::run(config, host, stop, ready).await.map_err(Failure::failed)
        });
        // A read of standard input may still be waiting; it holds up nothing.
        runtime.shutdown_background();
        logging::end();
        result
    }
}

/// A worker moves to another thread at a disk call, so over time it uses each of glibc's eight arenas for every CPU.
/// Each arena would keep the memory of its own peak.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code, reason = "mallopt(3) takes no pointer")]
fn limit_arenas(workers: usize) {
    use std::ffi::c_int;
    const M_ARENA_MAX: c_int = -8;
    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }
    if std::env::var_os("MALLOC_ARENA_MAX").is_none() {
        mallopt(M_ARENA_MAX, c_int::try_from(workers).unwrap_or(c_int::MAX));
    }
}

/// A tokio runtime with so many workers.
pub(crate) fn runtime(workers: usize) -> Result<Runtime, Failure> {
    Builder::new_multi_thread()
        .worker_threads(workers)
        .max_blocking_threads(BLOCKED_THREADS_MAX)
        .enable_all()
        .build()
        .map_err(|error| Failure::failed(format!("cannot start threads: {error}")))
}

/// A broken invariant must not leave half a node that still answers: it ends, and others take over.
#[allow(clippy::disallowed_methods, reason = "the process ends, and the node with it")]
fn stop_the_node_on_panic() {
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // Standard error may be blocked.
        std::thread::spawn(|| {
            std::thread::sleep(LAST_WORDS_MAX);
            std::process::abort();
        });
        logging::end();
        previous_hook(panic);
        std::process::abort();
    }));
}

/// True if the process was started to outlive its terminal, as by `nohup`. Also true if the system does not say.
#[allow(clippy::disallowed_methods, reason = "signals belong to the process, not to the node")]
pub(super) fn ignores_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_none_or(|mask| mask & (1 << (SIGHUP - 1)) != 0)
}

/// Resolves on the first ctrl-c, SIGTERM, SIGHUP or, if asked for, end of standard input. A second ctrl-c or SIGTERM
/// ends the process at once; a second SIGHUP does not, since a terminal that closes may send two.
fn stop_requested(stop_with_stdin: bool) -> Result<impl Future<Output = ()> + Send, Failure> {
    let no_signals = |error| Failure::failed(format!("cannot install signal handlers: {error}"));
    let mut interrupt = signal(SignalKind::interrupt()).map_err(no_signals)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(no_signals)?;
    let stops_on_hangup = !ignores_hangup();
    let mut hangup = signal(SignalKind::hangup()).map_err(no_signals)?;
    // A write past `ulimit -f` then fails with an error that is logged. The handler stays when this is dropped.
    drop(signal(SignalKind::from_raw(SIGXFSZ)).map_err(no_signals)?);
    let (sender, receiver) = tokio::sync::oneshot::channel();
    #[allow(clippy::disallowed_methods, reason = "signals belong to the process, not to the node")]
    tokio::spawn(async move {
        let stdin_ended = async {
            if !stop_with_stdin {
                std::future::pending::<()>().await;
            }
            let mut input = tokio::io::stdin();
            while matches!(input.read(&mut [0; 64]).await, Ok(1..)) {}
        };
        tokio::select! {
            biased;
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv(), if stops_on_hangup => {}
            () = stdin_ended => {}
        }
        tracing::info!("shutting down cleanly; press ctrl-c again to exit at once");
        let _node_ended = sender.send(());
        tokio::select! {
            biased;
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        std::process::exit(1);
    });
    Ok(async move {
        let _sender_gone = receiver.await;
    })
}
