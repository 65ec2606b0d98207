//! One thread that makes written bytes safe. While it waits for the device requests pile up; it then takes all that
//! wait, syncs each file once, and answers everybody: the slower the device, the larger the groups.
//!
//! If many files wait, as when ten thousand logs are opened or closed, the whole file system is synced once. That also
//! syncs others' writes, so a few files are synced one by one. [`file_system`] says where it can be trusted.

use std::collections::BTreeSet;
use std::fs::{File, Metadata};
use std::io;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread;

use rustix::io::Errno;
use tokio::sync::oneshot;

use super::blocking::Calls;
use super::file_system::{self, FileSystem};

/// As many files are synced one by one.
pub(super) const FILES_MAX: usize = 64;

/// The earlier syncs of an open file.
#[derive(Default)]
pub(super) struct History {
    /// Locked during a sync.
    failure: Mutex<Option<io::Error>>,
}

impl History {
    /// The kernel reports a failed write to only one sync of an open file. So those of different threads take turns,
    /// and all fail once one has failed.
    pub(super) fn sync(&self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let mut failure = self.failure.lock().unwrap_or_else(PoisonError::into_inner);
        if failure.is_none() {
            *failure = sync().err();
        }
        failure.as_ref().map_or(Ok(()), |error| Err(copy(error)))
    }
}

/// A file or a directory whose bytes shall outlive a loss of power.
struct Request {
    file: Arc<File>,
    kind: Kind,
    history: Arc<History>,
    answer: oneshot::Sender<io::Result<()>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Bytes, and the length that is needed to read them.
    Data,
    /// The entries of a directory.
    Directory,
    /// All that was written to the file system that has it.
    FileSystem,
}

/// The door to the thread; it ends when the last clone is gone.
#[derive(Clone)]
pub(super) struct Syncer {
    requests: mpsc::Sender<Request>,
    file_system: Option<Arc<FileSystem>>,
}

impl Syncer {
    /// For files below `root`.
    ///
    /// # Errors
    /// What the system says if it gives no thread.
    pub(super) fn start(root: File, calls: Arc<Calls>) -> io::Result<Syncer> {
        let file_system = FileSystem::of(root).map(Arc::new);

        Self::start_with(file_system, move |file, kind| {
            calls.run(|| match kind {
                Kind::Data => sync_data(file),
                Kind::Directory => sync_directory(file),
                Kind::FileSystem => file_system::sync(file),
            })
        })
    }

    fn start_with(
        file_system: Option<Arc<FileSystem>>,

        sync: impl FnMut(&Arc<File>, Kind) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Syncer> {
        let (sender, requests) = mpsc::channel();
        let all = file_system.clone();
        thread::Builder::new().name("disk-sync".into()).spawn(move || run(&requests, all.as_deref(), sync))?;
        Ok(Syncer { requests: sender, file_system })
    }

    /// True if [`Syncer::sync_file_system`] makes this file durable.
    pub(super) fn covers(&self, file: &Metadata) -> bool {
        self.file_system.as_ref().is_some_and(|file_system| file_system.covers(file))
    }

    /// Answers once everything written to the file system before the call is on the device.
    pub(super) async fn sync_file_system(&self) -> io::Result<()> {
        match &self.file_system {
            Some(file_system) => self.sync(file_system.root().clone(), Kind::FileSystem).await,
            None => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Answers once everything written to `file` before the call is on the device.
    pub(super) async fn sync_data(&self, file: &Arc<File>, history: &Arc<History>) -> io::Result<()> {
        self.request(Arc::clone(file), Kind::Data, Arc::clone(history)).await
    }

    /// Answers once everything written to `file` before the call is on the device.
    pub(super) async fn sync(&self, file: Arc<File>, kind: Kind) -> io::Result<()> {
        self.request(file, kind, Arc::default()).await
    }

    async fn request(&self, file: Arc<File>, kind: Kind, history: Arc<History>) -> io::Result<()> {
        let (answer, answered) = oneshot::channel();
        let gone = || io::Error::other("the file sync thread has stopped");
        self.requests.send(Request { file, kind, history, answer }).map_err(|_| gone())?;
        answered.await.map_err(|_| gone())?
    }
}

/// Makes the bytes of a file durable.
pub(super) fn sync_data(file: &File) -> io::Result<()> {
    or_plain_fsync(file, file.sync_data())
}

/// Makes the entries of a directory durable.
pub(super) fn sync_directory(directory: &File) -> io::Result<()> {
    match or_plain_fsync(directory, directory.sync_all()) {
        // Some network and shared file systems have no such operation, and so nothing to wait for.
        Err(error) if is_unsupported(&error) => Ok(()),
        result => result,
    }
}

/// On macOS `std` syncs with `F_FULLFSYNC`, which also flushes the device's cache. SMB mounts and others refuse that.
fn or_plain_fsync(file: &File, result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if cfg!(target_vendor = "apple") && is_unsupported(&error) => Ok(rustix::fs::fsync(file)?),
        result => result,
    }
}

fn is_unsupported(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|code| [Errno::INVAL, Errno::NOTSUP, Errno::NOTTY].contains(&code))
}

/// If the file system covers many of the waiting files, syncs it once and answers their requests. After a failure they
/// stay in `waiting`: the sync of each file then tells whether it is affected.
fn sync_together(
    waiting: &mut Vec<Request>,
    file_system: &FileSystem,
    sync: &mut impl FnMut(&Arc<File>, Kind) -> io::Result<()>,
) {
    if waiting.len() <= FILES_MAX {
        return;
    }
    let is_covered = |request: &&Request| request.file.metadata().is_ok_and(|file| file_system.covers(&file));
    let covered: Vec<&Request> = waiting.iter().filter(is_covered).collect();
    let files: BTreeSet<*const File> = covered.iter().map(|request| Arc::as_ptr(&request.file)).collect();
    if files.len() <= FILES_MAX || sync(file_system.root(), Kind::FileSystem).is_err() {
        return;
    }
    // Some file systems flush the device's cache only in a file's own sync. Its error is reported only once.
    let result = covered[0].history.sync(|| sync(&covered[0].file, covered[0].kind));
    for request in waiting.extract_if(.., |request| files.contains(&Arc::as_ptr(&request.file))) {
        let _gone = request.answer.send(result.as_ref().copied().map_err(copy));
    }
}

fn run(
    requests: &mpsc::Receiver<Request>,
    file_system: Option<&FileSystem>,
    mut sync: impl FnMut(&Arc<File>, Kind) -> io::Result<()>,
) {
    let mut sync = |file: &Arc<File>, kind| {
        let result = sync(file, kind);
        if let (Err(error), Kind::FileSystem, Some(file_system)) = (&result, kind, file_system) {
            file_system.distrust(error);
        }
        result
    };
    while let Ok(first) = requests.recv() {
        // Taken before the first sync: a request that comes later may speak of bytes that came later.
        let mut waiting: Vec<Request> = std::iter::once(first).chain(requests.try_iter()).collect();
        if let Some(file_system) = file_system {
            sync_together(&mut waiting, file_system, &mut sync);
        }
        while let Some(file) = waiting.first().map(|request| Arc::clone(&request.file)) {
            let result = waiting[0].history.sync(|| sync(&file, waiting[0].kind));
            for request in waiting.extract_if(.., |request| Arc::ptr_eq(&request.file, &file)) {
                // A caller that went away no longer asks.
                let _gone = request.answer.send(result.as_ref().copied().map_err(copy));
            }
        }
    }
}

/// `io::Error` is not `Clone`.
fn copy(error: &io::Error) -> io::Error {
    match error.raw_os_error() {
        Some(code) => io::Error::from_raw_os_error(code),
        None => io::Error::new(error.kind(), error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    type Calls = Arc<Mutex<Vec<Arc<File>>>>;

    /// A device that takes one sync each time the test lets it, and the syncs that it began.
    struct Tested {
        syncer: Syncer,
        began: tokio::sync::mpsc::UnboundedReceiver<()>,
        finish: mpsc::Sender<io::Result<()>>,
        calls: Calls,
    }

    fn device() -> Tested {
        let (begin, began) = tokio::sync::mpsc::unbounded_channel();
        let (finish, finished) = mpsc::channel();
        let calls = Calls::default();
        let noted = Arc::clone(&calls);
        let syncer = Syncer::start_with(None, move |file, _| {
            noted.lock().unwrap().push(Arc::clone(file));
            begin.send(()).unwrap();
            finished.recv().unwrap()
        })
        .unwrap();
        Tested { syncer, began, finish, calls }
    }

    fn file() -> Arc<File> {
        Arc::new(tempfile::tempfile().unwrap())
    }

    #[allow(clippy::disallowed_methods, reason = "the caller of a sync is a task of this test")]
    fn request(syncer: &Syncer, file: &Arc<File>) -> tokio::task::JoinHandle<io::Result<()>> {
        let (syncer, file) = (syncer.clone(), Arc::clone(file));
        tokio::task::spawn(async move { syncer.sync(file, Kind::Data).await })
    }

    #[tokio::test]
    async fn requests_that_wait_share_one_sync_of_each_file() {
        let mut device = device();
        let (left, right) = (file(), file());
        let first = request(&device.syncer, &left);
        device.began.recv().await.unwrap();

        // The first sync is on its way, so it proves nothing about what these four wrote since.
        let later: Vec<_> =
            [&left, &right, &left, &right].into_iter().map(|file| request(&device.syncer, file)).collect();
        tokio::task::yield_now().await;
        for _ in 0..3 {
            device.finish.send(Ok(())).unwrap();
        }
        first.await.unwrap().unwrap();
        for request in later {
            request.await.unwrap().unwrap();
        }
        let calls = device.calls.lock().unwrap();
        assert_eq!(calls.len(), 3, "one for the first, one for each file that waited");
        assert!(Arc::ptr_eq(&calls[1], &left) && Arc::ptr_eq(&calls[2], &right));
    }

    /// Queues all `files` at once. Returns what was synced and which requests succeeded; the syncs of `failing` fail.
    fn sync_group(all: &FileSystem, files: &[Arc<File>], failing: &[&Arc<File>]) -> (Vec<*const File>, Vec<bool>) {
        let (sender, requests) = mpsc::channel();
        let ask = |file: &Arc<File>| {
            let (answer, answered) = oneshot::channel();
            sender.send(Request { file: file.clone(), kind: Kind::Data, history: Arc::default(), answer }).unwrap();
            answered
        };
        let answers: Vec<_> = files.iter().map(ask).collect();
        drop(sender);
        let mut synced = Vec::new();
        run(&requests, Some(all), |file, _| {
            synced.push(Arc::as_ptr(file));
            let fails = failing.iter().any(|failing| Arc::ptr_eq(failing, file));
            if fails { Err(io::Error::other("a bad block")) } else { Ok(()) }
        });
        (synced, answers.into_iter().map(|mut answer| answer.try_recv().unwrap().is_ok()).collect())
    }

    fn many_files() -> (FileSystem, Vec<Arc<File>>) {
        (FileSystem::trusted(tempfile::tempfile().unwrap()).unwrap(), (0..=FILES_MAX).map(|_| file()).collect())
    }

    #[test]
    fn many_files_that_wait_share_one_sync_of_their_file_system() {
        let (all, files) = many_files();
        let (synced, results) = sync_group(&all, &files, &[]);
        assert_eq!(synced, [all.root(), &files[0]].map(Arc::as_ptr));
        assert_eq!(results, [true; FILES_MAX + 1]);
        assert_eq!(sync_group(&all, &files, &[&files[0]]).1, [false; FILES_MAX + 1]);
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "a file of another file system")]
    fn a_file_on_another_file_system_gets_its_own_sync() {
        let (all, mut files) = many_files();
        files.insert(0, Arc::new(File::open("/dev/null").unwrap()));
        assert_eq!(sync_group(&all, &files, &[]).0, [all.root(), &files[1], &files[0]].map(Arc::as_ptr));
    }

    #[test]
    fn after_a_failed_sync_of_the_file_system_each_file_reports_its_own_error() {
        let (all, files) = many_files();
        let (_, results) = sync_group(&all, &files, &[all.root()]);
        assert_eq!(results, [true; FILES_MAX + 1], "none of these was affected");
        // The kernel reports the error once, and the file that has it comes only now.
        let (synced, results) = sync_group(&all, &files, &[&files[7]]);
        assert_eq!(synced, files.iter().map(Arc::as_ptr).collect::<Vec<_>>());
        assert_eq!(results, (0..files.len()).map(|index| index != 7).collect::<Vec<_>>());
    }

    #[test]
    #[cfg(target_os = "linux")]
    #[allow(clippy::disallowed_methods, reason = "a directory of a file system without fsync")]
    fn a_file_system_must_support_syncing_files_but_not_directories() {
        let directory = File::open("/proc").unwrap();
        assert!(directory.sync_all().is_err());
        sync_directory(&directory).unwrap();
        assert!(sync_data(&File::open("/proc/version").unwrap()).is_err());
    }

    #[tokio::test]
    async fn a_failed_sync_is_reported_to_every_waiting_caller() {
        let mut device = device();
        let (other, file) = (file(), file());
        let first = request(&device.syncer, &other);
        device.began.recv().await.unwrap();
        let waiting = [request(&device.syncer, &file), request(&device.syncer, &file)];
        tokio::task::yield_now().await;
        device.finish.send(Ok(())).unwrap();
        device.finish.send(Err(io::ErrorKind::StorageFull.into())).unwrap();
        first.await.unwrap().unwrap();
        for request in waiting {
            assert_eq!(request.await.unwrap().unwrap_err().kind(), io::ErrorKind::StorageFull);
        }
    }

    #[tokio::test]
    async fn after_a_failed_sync_of_a_file_its_syncs_on_other_threads_fail_too() {
        let (failing, healthy) = (device(), device());
        let (file, history) = (file(), Arc::default());
        failing.finish.send(Err(Errno::IO.into())).unwrap();
        healthy.finish.send(Ok(())).unwrap();
        for device in [&failing, &healthy] {
            let error = device.syncer.sync_data(&file, &history).await.unwrap_err();
            assert_eq!(Errno::from_io_error(&error), Some(Errno::IO));
        }
    }

    #[tokio::test]
    async fn a_cancelled_caller_does_not_block_others() {
        let mut device = device();
        let file = file();
        let gone = request(&device.syncer, &file);
        device.began.recv().await.unwrap();
        gone.abort();
        let second = request(&device.syncer, &file);
        device.finish.send(Ok(())).unwrap();
        device.finish.send(Ok(())).unwrap();
        second.await.unwrap().unwrap();
    }
}
