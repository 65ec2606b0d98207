//! The real machine: tokio's sockets and timers, files below one directory, the system's clocks and entropy.
//!
//! This is the one room under `broker/` in which the real world may be touched.
//!
//! ```text
//!  network.rs     tokio's TCP, and sendfile          sync.rs          one thread that syncs files, in groups
//!  disk.rs        positional reads and writes, here  disk_threads.rs  where somebody may wait for a disk
//!  cold.rs        what must be read before it is sent  file_system.rs   where syncfs can replace many syncs
//!  open_files.rs  how many there may be              usage.rs         memory, files and time of this process
//!  witness.rs     what the broker says of itself, for logs    entropy.rs  random numbers
//!  encrypted.rs   the halves of a TLS connection    blocking.rs      calls that may wait for a disk
//!  burst.rs       many such calls in a row
//! ```

mod blocking;
mod burst;
#[cfg(target_os = "linux")]
mod cold;
mod disk;
mod disk_threads;
mod encrypted;
mod entropy;
mod file_system;
mod network;
mod open_files;
mod sync;
mod usage;

#[doc(hidden)]
pub use usage::memory_bytes_max;
mod witness;
mod write_ahead;

use std::future::Future;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use model::remote::StoreSettings;
use model::{Endpoint, Event, Planted, Time, Timestamp, TlsSettings};
use tokio::runtime::Handle;

pub use disk::{RealDisk, RealFile};
pub use network::{RealConnection, RealListener, RealReader, RealWriter};

use self::burst::Bursts;
pub(crate) use self::disk_threads::DiskThreads;
use self::witness::TopicNames;
pub use crate::file_range::FileRange;
use crate::{Host, NO_STORE, NO_TLS, ObjectStore, Tls, Usage};

/// Far more than a trust store with every public authority.
const FILE_BYTES_MAX: u64 = 8 << 20;

type Hook = Arc<dyn Fn(&Event) + Send + Sync>;
type OpenStore = fn(&StoreSettings) -> Result<Arc<dyn ObjectStore>, String>;
type LoadTls = fn(&TlsSettings) -> Result<Arc<dyn Tls>, String>;

/// This machine, with its files below one root directory.
#[derive(Clone)]
pub struct RealHost {
    disk: RealDisk,
    runtime: Handle,
    bursts: Bursts,
    origin: Instant,
    /// For the log.
    topics: Arc<TopicNames>,
    hook: Option<Hook>,
    log_filter: fn(&str),
    load_tls: LoadTls,
    open_store: OpenStore,
}

impl RealHost {
    /// A host whose tasks run in the tokio runtime of the caller. Makes `root` if it is not there.
    ///
    /// # Errors
    /// `Unsupported` outside a tokio runtime; the system's error if the root is not a directory or not accessible.
    pub fn new(root: impl Into<PathBuf>) -> io::Result<RealHost> {
        RealHost::on(|| RealDisk::new(&root.into()))
    }

    /// A host with its files below each of these directories; paths begin with one of them. Unusable ones are skipped.
    ///
    /// # Errors
    /// As for [`RealHost::new`], if none of them can be used.
    pub fn with_directories(directories: &[String]) -> io::Result<RealHost> {
        RealHost::on(|| RealDisk::with_directories(directories))
    }

    #[allow(clippy::disallowed_methods, reason = "monotonic time is counted from here")]
    fn on(disk: impl FnOnce() -> io::Result<RealDisk>) -> io::Result<RealHost> {
        let runtime = Handle::try_current().map_err(|error| io::Error::new(io::ErrorKind::Unsupported, error))?;
        open_files::raise_limit();
        Ok(RealHost {
            disk: disk()?,
            bursts: Bursts::new(&runtime),
            runtime,
            origin: Instant::now(),
            topics: Arc::default(),
            hook: None,
            log_filter: |_| {},
            load_tls: |_| Err(NO_TLS.into()),
            open_store: |_| Err(NO_STORE.into()),
        })
    }

    /// Also passes every event to `hook`, which counts metrics. It runs inside the broker, so it must be quick.
    #[must_use]
    pub fn with_hook(self, hook: impl Fn(&Event) + Send + Sync + 'static) -> RealHost {
        RealHost { hook: Some(Arc::new(hook)), ..self }
    }

    /// Has `set` carry out [`Host::set_log_filter`]: the log belongs to the program.
    #[must_use]
    pub fn with_log_filter(self, set: fn(&str)) -> RealHost {
        RealHost { log_filter: set, ..self }
    }

    /// Gives it TLS. Pass `tls::load`.
    #[must_use]
    pub fn with_tls(self, load_tls: LoadTls) -> RealHost {
        RealHost { load_tls, ..self }
    }

    /// Gives it tiered storage. Pass `bucket::open`.
    #[must_use]
    pub fn with_store(self, open_store: OpenStore) -> RealHost {
        RealHost { open_store, ..self }
    }
}

/// See [`Host::read_file`].
///
/// # Errors
/// Also if it is too large, or not a regular file: opening a pipe could block for ever.
#[allow(clippy::disallowed_methods, reason = "the Host is where files are read")]
pub fn read_file(path: &str) -> io::Result<Vec<u8>> {
    let metadata = std::fs::metadata(path)?;
    if !metadata.is_file() || FILE_BYTES_MAX < metadata.len() {
        return Err(io::Error::other(format!("it is not a regular file of at most {FILE_BYTES_MAX} bytes")));
    }
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

impl Host for RealHost {
    type Disk = RealDisk;
    type Listener = RealListener;
    type Connection = RealConnection;

    fn disk(&self) -> &RealDisk {
        &self.disk
    }

    fn listen(&self, endpoint: &Endpoint) -> impl Future<Output = io::Result<RealListener>> + Send {
        RealListener::bind(endpoint.clone())
    }

    fn connect(&self, endpoint: &Endpoint) -> impl Future<Output = io::Result<RealConnection>> + Send {
        RealConnection::open(endpoint.clone())
    }

    fn load_tls(&self, settings: &TlsSettings) -> Result<Arc<dyn Tls>, String> {
        (self.load_tls)(settings)
    }

    fn read_file(&self, path: &str) -> io::Result<Vec<u8>> {
        read_file(path)
    }

    fn open_store(&self, settings: &StoreSettings) -> Result<Arc<dyn ObjectStore>, String> {
        (self.open_store)(settings)
    }

    fn set_log_filter(&self, directives: &str) {
        (self.log_filter)(directives);
    }

    fn now(&self) -> Time {
        Time::ZERO + self.origin.elapsed()
    }

    #[allow(clippy::disallowed_methods, reason = "the Host is where the wall clock is read")]
    fn wall_clock(&self) -> Timestamp {
        let millis = match SystemTime::now().duration_since(SystemTime::UNIX_EPOCH) {
            Ok(after) => i64::try_from(after.as_millis()).unwrap_or(i64::MAX),
            Err(before) => i64::try_from(before.duration().as_millis()).map_or(i64::MIN, |millis| -millis),
        };
        Timestamp(millis)
    }

    async fn sleep_until(&self, deadline: Time) {
        match self.origin.checked_add(Duration::from_nanos(deadline.0)) {
            Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
            // Later than this machine's clock can say.
            None => std::future::pending().await,
        }
    }

    fn spawn_detached(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(self.bursts.run(future));
    }

    fn begin_burst(&self) -> impl Future<Output = ()> + Send {
        burst::begin()
    }

    fn after_burst(&self, action: impl FnOnce() + 'static) -> bool {
        burst::defer(action)
    }

    fn spawn_on_disk(&self, path: &str, future: impl Future<Output = ()> + Send + 'static) {
        match self.disk.threads(path) {
            Some(threads) => threads.spawn(future),
            // No file there can be touched.
            None => self.spawn_detached(future),
        }
    }

    /// The kernel's own, so that no two brokers that start at one moment draw the same.
    fn entropy(&self) -> u64 {
        entropy::draw()
    }

    fn witness(&self, event: Event) {
        self.topics.log(&event);
        if let Some(hook) = &self.hook {
            hook(&event);
        }
    }

    /// Nothing, always: there is no field to set.
    fn buggify(&self, _site: &'static str, _chance: f64) -> bool {
        false
    }

    /// By itself, glibc returns only the top of each thread's heap.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[allow(unsafe_code, reason = "malloc_trim(3) takes no pointer and is thread-safe")]
    fn release_free_memory(&self) {
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }

    fn memory_bytes_max(&self) -> Option<usize> {
        usage::memory_bytes_max()
    }

    fn usage(&self) -> Option<Usage> {
        usage::now()
    }

    fn planted(&self) -> Planted {
        Planted::NONE
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use model::{BrokerId, Bug, LeaderEpoch};

    use super::*;

    fn host() -> (tempfile::TempDir, RealHost) {
        let directory = tempfile::tempdir().unwrap();
        let host = RealHost::new(directory.path()).unwrap();
        (directory, host)
    }

    #[tokio::test]
    async fn no_bug_can_be_planted_in_a_real_broker() {
        // Whatever an operator may do: surroundings, arguments and files in the data directory.
        let (directory, _) = host();
        for bug in Bug::ALL {
            #[allow(clippy::disallowed_methods, reason = "an operator could write such a file")]
            std::fs::write(directory.path().join(bug.name()), "on").unwrap();
        }
        let host = RealHost::new(directory.path()).unwrap().with_hook(|_| {});
        assert!(Bug::ALL.iter().all(|&bug| !host.planted().has(bug)));
        assert_eq!(host.planted(), Planted::NONE);
        assert!((0..1000).all(|_| !host.buggify("anything that is rare was done", 1.0)));

        // And whatever a later change may do to this room: it names no way to make a set that is not empty.
        let room = concat!(
            include_str!("real.rs"),
            include_str!("real/burst.rs"),
            include_str!("real/cold.rs"),
            include_str!("real/disk.rs"),
            include_str!("real/disk_threads.rs"),
            include_str!("real/file_system.rs"),
            include_str!("real/network.rs"),
            include_str!("real/open_files.rs"),
            include_str!("real/sync.rs"),
            include_str!("real/usage.rs"),
            include_str!("real/witness.rs")
        );
        assert!(!room.contains(concat!("Planted::NONE", ".with")), "a real host plants nothing");
    }

    #[tokio::test]
    async fn time_advances_and_a_sleep_does_not_end_early() {
        let (_directory, host) = host();
        let deadline = host.now() + Duration::from_millis(20);
        host.sleep_until(deadline).await;
        assert!(deadline <= host.now());
        assert!(Timestamp(1_700_000_000_000) < host.wall_clock());
    }

    #[tokio::test]
    async fn a_task_ends_with_its_owner_and_a_detached_one_goes_on() {
        let (_directory, host) = host();
        let (sender, mut receiver) = tokio::sync::mpsc::channel::<()>(1);
        let owned = crate::spawn(&host, async move {
            let _held = sender;
            std::future::pending().await
        });
        let (done, finished) = tokio::sync::oneshot::channel();
        host.spawn_detached(async move { done.send(()).unwrap() });
        finished.await.unwrap();
        drop(owned);
        assert_eq!(receiver.recv().await, None);
    }

    #[tokio::test]
    async fn a_task_that_was_ended_leaves_nothing_running() {
        let (_directory, host) = host();
        let (held, mut let_go) = tokio::sync::mpsc::channel::<()>(1);
        let owned = crate::spawn(&host, async move {
            let _held = held;
            std::future::pending().await
        });
        owned.end().await;
        assert_eq!(let_go.try_recv(), Err(tokio::sync::mpsc::error::TryRecvError::Disconnected));
    }

    #[tokio::test]
    async fn entropy_differs_between_calls() {
        let (_directory, host) = host();
        assert_ne!(host.entropy(), host.entropy());
    }

    #[tokio::test]
    async fn the_hook_receives_every_event() {
        let heard = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&heard);
        let (_directory, host) = host();
        let host = host.with_hook(move |_| {
            counter.fetch_add(1, Ordering::Relaxed);
        });
        host.witness(Event::VoteCast { epoch: LeaderEpoch(1), candidate: BrokerId(1) });
        host.clone().witness(Event::BrokerFenced { broker: BrokerId(1) });
        assert_eq!(heard.load(Ordering::Relaxed), 2);
    }

    #[test]
    fn a_host_cannot_be_created_outside_a_runtime() {
        let error = RealHost::new("unused").err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::Unsupported);
    }
}
