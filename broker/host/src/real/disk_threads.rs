//! The threads of one disk, for syncs and for slow work such as opening, creating and removing many files. None of them
//! serves a connection, so a stalled disk blocks only the requests that need it.
//!
//! Three threads sync. One is for that work, whose syncs come by the hundred; one for the files that responses wait
//! for; and one for the journal, which nearly all responses wait for.

use std::cell::Cell;
use std::fmt;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::{Builder, Runtime};

use super::blocking::Calls;
use super::sync::{History, Syncer};
use super::write_ahead::WriteAhead;
use crate::NotDurable;

/// As much as is done at once to the files of one disk. More would only stand in line there.
const WORKERS: usize = 4;

thread_local! {
    static IS_ASIDE: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn is_disk_thread() -> bool {
    IS_ASIDE.get()
}

/// Cheap to clone; the threads end with the last clone.
#[derive(Clone)]
pub(crate) struct DiskThreads(Arc<Threads>);

impl fmt::Debug for DiskThreads {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("DiskThreads")
    }
}

struct Threads {
    /// None only while this is dropped.
    runtime: Option<Runtime>,
    calls: Calls,
    /// Syncs, and other calls that can take seconds on a healthy disk.
    long_calls: Arc<Calls>,
    /// Leaves half of the threads to other work, however many consumers catch up.
    #[cfg(target_os = "linux")]
    read_aheads: Arc<tokio::sync::Semaphore>,
    journal: WriteAhead,
    serving: Syncer,
    aside: Syncer,
}

impl DiskThreads {
    /// For files below `directory`.
    ///
    /// # Errors
    /// What the system says if it gives no thread.
    #[allow(clippy::disallowed_methods, reason = "the Host is where files are touched")]
    pub(super) fn start(directory: &Path) -> io::Result<DiskThreads> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(WORKERS)
            .thread_name("disk-files")
            .on_thread_start(|| IS_ASIDE.set(true))
            .enable_time()
            .build()?;
        let long_calls = Arc::new(Calls::default());
        let syncer = || Syncer::start(File::open(directory)?, long_calls.clone());
        Ok(DiskThreads(Arc::new(Threads {
            runtime: Some(runtime),
            #[cfg(target_os = "linux")]
            read_aheads: Arc::new(tokio::sync::Semaphore::new(WORKERS / 2)),
            calls: Calls::default(),
            journal: WriteAhead::start(long_calls.clone())?,
            serving: syncer()?,
            aside: syncer()?,
            long_calls,
        })))
    }

    /// Runs `future` on these threads, beside its caller.
    pub(super) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        if let Some(runtime) = &self.0.runtime {
            runtime.spawn(future);
        }
    }

    /// Runs a read that nobody waits for.
    #[cfg(target_os = "linux")]
    pub(super) fn spawn_read_ahead(&self, read: impl FnOnce() + Send + 'static) {
        let turns = self.0.read_aheads.clone();
        self.spawn(async move {
            let _turn = turns.acquire().await;
            read();
        });
    }

    /// See [`Calls::run`].
    pub(crate) fn call<T>(&self, call: impl FnOnce() -> T) -> T {
        self.0.calls.run(call)
    }

    /// The same for a call that can take seconds on a healthy disk.
    pub(super) fn long_call<T>(&self, call: impl FnOnce() -> T) -> T {
        self.0.long_calls.run(call)
    }

    /// See [`File::read_at`](crate::File::read_at).
    pub(crate) fn read_at(&self, file: &File, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        #[cfg(target_os = "linux")]
        let mut filled = super::cold::read_cached(file, position, buffer).unwrap_or(0);
        #[cfg(not(target_os = "linux"))]
        let mut filled = 0;
        while filled < buffer.len() {
            match self.call(|| file.read_at(&mut buffer[filled..], position + filled as u64)) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    pub(super) fn longest_wait(&self) -> Duration {
        self.0.calls.longest_wait().max(self.0.long_calls.longest_wait())
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.0.calls.is_stalled()
    }

    /// The syncer for the calling thread.
    pub(super) fn syncer(&self) -> &Syncer {
        if IS_ASIDE.get() { &self.0.aside } else { &self.0.serving }
    }

    /// Answers once everything written to `file` before the call is on the device.
    pub(super) async fn sync_data(&self, file: &Arc<File>, history: &Arc<History>) -> io::Result<()> {
        self.syncer().sync_data(file, history).await
    }

    pub(super) async fn write_and_sync(
        &self,
        file: (&Arc<File>, &Arc<History>),
        position: u64,
        bytes: Bytes,
    ) -> Result<(), NotDurable> {
        self.0.journal.write_and_sync(file, position, bytes).await
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        // The runtime's tasks end at their next await. Dropping must not block on them.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn stalled_work_blocks_neither_its_caller_nor_a_sync() {
        let directory = tempfile::tempdir().unwrap();
        let threads = DiskThreads::start(directory.path()).unwrap();
        let (go_on, stands) = mpsc::channel::<()>();
        let (done, mut ended) = tokio::sync::oneshot::channel();
        threads.spawn(async move {
            stands.recv().unwrap();
            done.send(IS_ASIDE.get()).unwrap();
        });
        let file = Arc::new(tempfile::tempfile_in(directory.path()).unwrap());
        for _ in 0..3 {
            threads.sync_data(&file, &Arc::default()).await.unwrap();
        }
        assert!(ended.try_recv().is_err());
        go_on.send(()).unwrap();
        assert!(ended.await.unwrap(), "on a thread of the disk");
        assert!(!IS_ASIDE.get());
    }

    #[tokio::test]
    #[allow(clippy::disallowed_methods, reason = "it waits on a real runtime")]
    async fn dropping_the_last_file_on_any_thread_stops_the_disk_threads() {
        let directory = tempfile::tempdir().unwrap();
        let threads = DiskThreads::start(directory.path()).unwrap();
        let (held, let_go) = mpsc::channel::<()>();
        let own = threads.clone();
        threads.spawn(async move {
            let _held = (held, own);
            tokio::time::sleep(Duration::from_millis(1)).await;
        });
        drop(threads);
        assert_eq!(let_go.recv_timeout(Duration::from_secs(10)), Err(mpsc::RecvTimeoutError::Disconnected));
    }
}
