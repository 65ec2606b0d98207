//! Files below one directory, or below several of them. Reads and writes are the page cache's and happen here; syncs
//! are the affair of their directory's threads, so that a device which stalls holds up no other.

use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use model::Timestamp;
use rustix::fs::{FlockOperation, flock, statvfs};
use rustix::io::Errno;

use super::blocking::blocking;
use super::disk_threads::DiskThreads;
use super::open_files;
use super::sync::{self, FILES_MAX, History, Kind};
use crate::file_range::{FileRange, Source};
use crate::{NotDurable, OpenFiles, TooManyFiles, disk};

/// What a file system has in its first directory for itself, and none but root may read.
const LOST_AND_FOUND: &str = "lost+found";

/// The space of a file system that reports none: the maximum in Kafka's protocol. Failed writes tell when it is full.
const UNLIMITED: disk::Space = disk::Space { total: i64::MAX as u64, free: i64::MAX as u64 };

/// A directory sync waits this many times for a free file descriptor, ten seconds in all: its failure would be final.
const OPEN_ATTEMPTS_MAX: u32 = 200;
const OPEN_BACKOFF: Duration = Duration::from_millis(50);

/// The files below one directory, or below several.
#[derive(Clone)]
pub struct RealDisk(Arc<[Root]>);

/// A directory of the machine, and what paths below it begin with: nothing, if it is the only one.
struct Root {
    name: String,
    directory: PathBuf,
    threads: DiskThreads,
}

/// An open file.
#[derive(Clone)]
pub struct RealFile {
    file: Arc<File>,
    threads: DiskThreads,
    history: Arc<History>,
}

impl Root {
    #[allow(clippy::disallowed_methods, reason = "the Host is where files are touched")]
    fn new(name: &str, directory: &Path) -> io::Result<Root> {
        // Fixed now, so that a later change of the working directory moves no file.
        let directory = std::path::absolute(directory)?;
        let missing = directory.ancestors().take_while(|ancestor| !ancestor.exists()).count();
        if 0 < missing {
            std::fs::create_dir_all(&directory)?;
            for parent in directory.ancestors().skip(1).take(missing) {
                sync::sync_directory(&File::open(parent)?)?;
            }
        }
        if !directory.is_dir() {
            let why = format!("{} is not a directory", directory.display());
            return Err(io::Error::new(io::ErrorKind::NotADirectory, why));
        }
        let threads = DiskThreads::start(&directory)?;
        Ok(Root { name: name.into(), directory, threads })
    }

    /// What `path` is within this root, if it is.
    fn strip<'a>(&self, path: &'a str) -> Option<&'a str> {
        if self.name.is_empty() {
            return Some(path);
        }
        let inside = path.strip_prefix(&self.name)?;
        if inside.is_empty() { Some(inside) } else { inside.strip_prefix('/') }
    }

    #[allow(clippy::disallowed_methods, reason = "the Host is where files and timers are touched")]
    async fn sync_directory(&self, place: &Path) -> io::Result<()> {
        let syncer = self.threads.syncer();
        let mut attempts = 0;
        loop {
            attempts += 1;
            match self.threads.call(|| File::open(place)).map_err(open_files::explain) {
                Ok(directory) => return syncer.sync(Arc::new(directory), Kind::Directory).await,
                Err(error) if TooManyFiles::of(&error).is_none() || attempts == OPEN_ATTEMPTS_MAX => return Err(error),
                // This needs no descriptor.
                Err(_) if syncer.covers(&place.metadata()?) => return syncer.sync_file_system().await,
                Err(_) => tokio::time::sleep(OPEN_BACKOFF).await,
            }
        }
    }

    fn opened(&self, file: File) -> RealFile {
        RealFile { file: Arc::new(file), threads: self.threads.clone(), history: Arc::default() }
    }
}

impl RealDisk {
    /// One directory, from which every path is counted.
    pub(super) fn new(root: &Path) -> io::Result<RealDisk> {
        Ok(RealDisk([Root::new("", root)?].into()))
    }

    /// Several directories: paths begin with the name of one of them, as it is given here.
    ///
    /// # Errors
    /// No directory is usable. An unusable one is left out, and later calls report it as missing.
    pub(super) fn with_directories(directories: &[String]) -> io::Result<RealDisk> {
        let mut roots = Vec::new();
        let mut first_error = None;
        for name in directories {
            match Root::new(name, Path::new(name)) {
                Ok(root) => roots.push(root),
                Err(error) => {
                    let named = io::Error::new(error.kind(), format!("{name}: {error}"));
                    first_error.get_or_insert(named);
                }
            }
        }
        match first_error {
            Some(error) if roots.is_empty() => Err(error),
            _ => Ok(RealDisk(roots.into())),
        }
    }

    /// The root of `path`, and where it lies on this machine.
    ///
    /// # Errors
    /// `InvalidInput` for a path that is absolute, climbs or is outside the roots: names also come from the wire.
    fn place(&self, path: &str) -> io::Result<(&Root, PathBuf)> {
        let stays = |path: &&str| {
            Path::new(path).components().all(|one| matches!(one, Component::Normal(_) | Component::CurDir))
        };
        let found = self.0.iter().find_map(|root| Some((root, root.strip(path).filter(stays)?)));
        let Some((root, inside)) = found else {
            let why = format!("\"{path}\" is outside the data directory");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        };
        Ok((root, root.directory.join(inside)))
    }

    /// Runs a call that is quick on a healthy disk, with the place of `path`.
    fn call<T>(&self, path: &str, call: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
        let (root, place) = self.place(path)?;
        root.threads.call(|| call(&place))
    }

    /// Those that may wait for the disk of `path`; none if it is of no root.
    pub(super) fn threads(&self, path: &str) -> Option<&DiskThreads> {
        self.place(path).ok().map(|(root, _)| &root.threads)
    }

    /// True if a root lies below `path`.
    fn is_above(&self, path: &str) -> bool {
        let below = |name: &str| name.strip_prefix(path).is_some_and(|rest| rest.starts_with('/') || path.is_empty());
        self.0.iter().any(|root| !root.name.is_empty() && below(&root.name))
    }
}

#[allow(clippy::disallowed_methods, reason = "the Host is where files are touched")]
impl disk::Disk for RealDisk {
    type File = RealFile;

    fn identity(&self, path: &str) -> Option<u64> {
        let metadata = self.call(path, Path::metadata).ok()?;
        // Inode numbers are reused at once, so a copy that replaces the original may get the same one.
        let created = metadata.created().ok().and_then(|at| at.duration_since(SystemTime::UNIX_EPOCH).ok());
        Some(std::os::unix::fs::MetadataExt::ino(&metadata) ^ created.map_or(0, |at| at.as_nanos() as u64))
    }

    fn open(&self, path: &str) -> io::Result<RealFile> {
        let (root, place) = self.place(path)?;
        let opened = root.threads.call(|| OpenOptions::new().read(true).write(true).open(place));
        Ok(root.opened(opened.map_err(open_files::explain)?))
    }

    fn create(&self, path: &str) -> io::Result<RealFile> {
        let (root, place) = self.place(path)?;
        let made = root.threads.call(|| OpenOptions::new().read(true).write(true).create_new(true).open(place));
        Ok(root.opened(made.map_err(open_files::explain)?))
    }

    fn create_directory(&self, path: &str) -> io::Result<()> {
        self.call(path, |place| std::fs::create_dir_all(place))
    }

    fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        let (root, place) = self.place(path)?;
        for entry in
            root.threads.long_call(|| std::fs::read_dir(place).map(Vec::from_iter)).map_err(open_files::explain)?
        {
            let name = entry?.file_name();
            // A name that is not UTF-8 is not ours, and no path could open it.
            names.extend(name.into_string());
        }
        names.sort_unstable();
        Ok(names)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.call(from, |from| std::fs::rename(from, self.place(to)?.1))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let (root, place) = self.place(path)?;
        match root.threads.call(|| std::fs::remove_file(&place)) {
            // For a directory POSIX and macOS give EPERM, and Linux EISDIR.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied && place.is_dir() => {
                Err(io::ErrorKind::IsADirectory.into())
            }
            result => result,
        }
    }

    fn remove_directory(&self, path: &str) -> io::Result<()> {
        let (root, place) = self.place(path)?;
        root.threads.long_call(|| std::fs::remove_dir_all(place)).map_err(open_files::explain)
    }

    async fn sync_directory(&self, path: &str) -> io::Result<()> {
        if self.is_above(path) {
            return Ok(());
        }
        let (root, place) = self.place(path)?;
        root.sync_directory(&place).await
    }

    /// Many directories on one file system with one sync of it, where that can be trusted; all others one by one.
    async fn sync_names_below(&self, path: &str) -> io::Result<()> {
        let (root, place) = self.place(path)?;
        let syncer = root.threads.syncer();
        let (covered, mut single): (Vec<_>, Vec<_>) =
            blocking(|| directories_below(&place))?.into_iter().partition(|(_, metadata)| syncer.covers(metadata));
        if covered.len() <= FILES_MAX || syncer.sync_file_system().await.is_err() {
            single.extend(covered);
        }
        for (directory, _) in single {
            match root.sync_directory(&directory).await {
                Err(error) if directory != place && is_not_ours(&error) => {}
                result => result?,
            }
        }
        Ok(())
    }

    fn open_files(&self) -> OpenFiles {
        open_files::count()
    }

    fn space(&self, directory: &str) -> io::Result<disk::Space> {
        let (root, place) = self.place(directory)?;
        let space = match root.threads.call(|| rustix::io::retry_on_intr(|| statvfs(&place))) {
            Err(Errno::NOSYS) => return Ok(UNLIMITED),
            result => result?,
        };
        let bytes = |blocks: u64| blocks.saturating_mul(space.f_frsize);
        // ramfs and some FUSE file systems report zeros.
        match bytes(space.f_blocks) {
            0 => Ok(UNLIMITED),
            total => Ok(disk::Space { total, free: bytes(space.f_bavail) }),
        }
    }

    fn is_stalled(&self, directory: &str) -> bool {
        self.0.iter().find(|root| root.strip(directory).is_some()).is_some_and(|root| root.threads.is_stalled())
    }

    fn longest_wait(&self, directory: &str) -> Duration {
        let root = self.0.iter().find(|root| root.strip(directory).is_some());
        root.map_or(Duration::ZERO, |root| root.threads.longest_wait())
    }

    fn wait_for_mutex<T>(&self, wait: impl FnOnce() -> T) -> T {
        blocking(wait)
    }

    /// An advisory lock on a file that is never removed: that would let two processes lock two files of one name.
    fn lock(&self, path: &str) -> io::Result<Box<dyn Send + Sync>> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(self.place(path)?.1);
        let file = file.map_err(open_files::explain)?;
        rustix::io::retry_on_intr(|| flock(&file, FlockOperation::NonBlockingLockExclusive)).map_err(explain_lock)?;
        Ok(Box::new(file))
    }
}

fn explain_lock(code: Errno) -> io::Error {
    let error = io::Error::from(code);
    if ![Errno::NOLCK, Errno::NOSYS, Errno::NOTSUP].contains(&code) {
        return error;
    }
    let why = format!(
        "its file system does not support locks ({error}), so a second process could corrupt it: enable locking for \
         this mount, or use a local disk"
    );
    io::Error::new(io::ErrorKind::Unsupported, why)
}

/// `top` and all directories below it, with mount points. A link is included but not searched: it may lead anywhere.
fn directories_below(top: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let mut found = vec![(top.to_owned(), top.metadata()?)];
    let mut unlisted = vec![top.to_owned()];
    while let Some(directory) = unlisted.pop() {
        let entries = match std::fs::read_dir(&directory) {
            Err(error) if directory != top && is_not_ours(&error) => continue,
            entries => entries.map_err(open_files::explain)?,
        };
        for entry in entries {
            let entry = entry?;
            if entry.file_type().is_ok_and(|kind| kind.is_file()) || entry.file_name() == LOST_AND_FOUND {
                continue;
            }
            let path = entry.path();
            match path.metadata() {
                Ok(metadata) if metadata.is_dir() => {
                    unlisted.extend((!path.is_symlink()).then(|| path.clone()));
                    found.push((path, metadata));
                }
                Err(error) if !is_not_ours(&error) && !path.is_symlink() => return Err(error),
                _ => {}
            }
        }
    }
    Ok(found)
}

/// The directory was removed meanwhile, or this user may not read it: either way no log there will be opened.
fn is_not_ours(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied)
}

impl disk::File for RealFile {
    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.threads.read_at(&self.file, position, buffer)
    }

    fn write_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.threads.call(|| self.file.write_all_at(bytes, position))
    }

    fn range(&self, position: u64, length: usize) -> Option<FileRange> {
        let source = Source::Kernel(self.file.clone(), self.threads.clone());
        Some(FileRange { source, position, length })
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn modified(&self) -> Option<Timestamp> {
        let since_epoch = self.file.metadata().ok()?.modified().ok()?.duration_since(SystemTime::UNIX_EPOCH).ok()?;
        i64::try_from(since_epoch.as_millis()).ok().map(Timestamp)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.threads.call(|| self.file.set_len(length))
    }

    async fn sync(&self) -> io::Result<()> {
        self.threads.sync_data(&self.file, &self.history).await
    }

    async fn write_and_sync(&self, position: u64, bytes: Bytes) -> Result<(), NotDurable> {
        self.threads.write_and_sync((&self.file, &self.history), position, bytes).await
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "these tests look at real files")]
mod tests {
    use super::*;
    use crate::{Disk, File as _};

    fn disk() -> (tempfile::TempDir, RealDisk) {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(&directory.path().join("root")).unwrap();
        (directory, disk)
    }

    #[test]
    fn no_path_leaves_the_root() {
        let (directory, disk) = disk();
        std::fs::write(directory.path().join("secret"), "kept").unwrap();
        for path in ["../secret", "/etc/passwd", "a/../../secret", "..", "./../secret"] {
            let kinds = [
                disk.open(path).err(),
                disk.create(path).err(),
                disk.list(path).err(),
                disk.create_directory(path).err(),
                disk.rename(path, "taken").err(),
                disk.remove(path).err(),
                disk.remove_directory(path).err(),
                disk.lock(path).err(),
            ]
            .map(|error| error.map(|error| error.kind()));
            assert_eq!(kinds, [Some(io::ErrorKind::InvalidInput); 8], "{path}");
        }
        assert_eq!(std::fs::read(directory.path().join("secret")).unwrap(), b"kept");
    }

    #[test]
    fn a_name_with_a_leading_dot_is_kept() {
        let (_directory, disk) = disk();
        disk.create_directory("./logs/..a").unwrap();
        disk.create("logs/.lock").unwrap();
        assert_eq!(disk.list("logs").unwrap(), ["..a", ".lock"]);
        assert_eq!(disk.list(".").unwrap(), ["logs"]);
        assert_eq!(disk.list("").unwrap(), ["logs"]);
    }

    #[test]
    fn a_lock_is_exclusive_until_its_guard_is_dropped() {
        let (_directory, disk) = disk();
        let guard = disk.lock(".lock").unwrap();
        assert_eq!(disk.lock(".lock").err().unwrap().kind(), io::ErrorKind::WouldBlock);
        drop(guard);
        drop(disk.lock(".lock").unwrap());
    }

    #[tokio::test]
    async fn a_file_is_read_where_it_was_written() {
        let (_directory, disk) = disk();
        let file = disk.create("log").unwrap();
        assert_eq!(disk.create("log").err().unwrap().kind(), io::ErrorKind::AlreadyExists);
        file.write_at(4, b"records").unwrap();
        file.sync().await.unwrap();
        disk.sync_directory("").await.unwrap();

        let file = disk.open("log").unwrap();
        let mut buffer = [1; 16];
        assert_eq!(file.read_at(2, &mut buffer).unwrap(), 9);
        assert_eq!(&buffer[..9], b"\0\0records");
        assert_eq!(file.read_at(11, &mut buffer).unwrap(), 0);
        assert_eq!(file.read_at(1 << 40, &mut buffer).unwrap(), 0);
        file.set_length(6).unwrap();
        assert_eq!(file.length().unwrap(), 6);
        let space = disk.space("").unwrap();
        assert!(0 < space.free && space.free <= space.total);
    }

    #[test]
    fn a_rename_replaces_the_target_file() {
        let (_directory, disk) = disk();
        disk.create("new").unwrap().write_at(0, b"new").unwrap();
        disk.create("old").unwrap();
        disk.rename("new", "old").unwrap();
        assert_eq!(disk.list("").unwrap(), ["old"]);
        assert_eq!(disk.open("old").unwrap().length().unwrap(), 3);
        assert_eq!(disk.open("new").err().unwrap().kind(), io::ErrorKind::NotFound);
    }

    #[tokio::test]
    async fn each_directory_has_its_own_files_and_an_unusable_one_is_skipped() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("file"), "").unwrap();
        let [one, other, file] =
            ["one", "two/deep", "file"].map(|name| directory.path().join(name).display().to_string());
        let disk = RealDisk::with_directories(&[one.clone(), other.clone(), file.clone()]).unwrap();
        disk.create(&format!("{one}/log")).unwrap();
        disk.create(&format!("{other}/log")).unwrap().write_at(0, b"other").unwrap();
        assert_eq!(disk.list(&one).unwrap(), ["log"]);
        assert_eq!(disk.open(&format!("{one}/log")).unwrap().length().unwrap(), 0);
        for above in ["", directory.path().to_str().unwrap()] {
            disk.sync_directory(above).await.unwrap();
        }
        disk.sync_names_below(&one).await.unwrap();
        for outside in [format!("{one}/../file"), format!("{one}s/log"), file, "log".into()] {
            assert_eq!(disk.open(&outside).err().unwrap().kind(), io::ErrorKind::InvalidInput, "{outside}");
        }
    }

    #[tokio::test]
    async fn names_are_synced_at_any_depth_and_behind_links_but_not_in_lost_and_found() {
        let (directory, disk) = disk();
        for name in ["orders-0", "mount/orders-1", "mount/lost+found", LOST_AND_FOUND] {
            disk.create_directory(name).unwrap();
        }
        disk.create("orders-0/file").unwrap();
        let root = directory.path().join("root");
        for (link, target) in [("moved-0", "/dev"), ("parent", ".."), ("dangling", "nowhere"), ("loop", "loop")] {
            std::os::unix::fs::symlink(target, root.join(link)).unwrap();
        }
        let mut found = directories_below(&root).unwrap();
        found.sort_by(|(one, _), (other, _)| one.cmp(other));
        let paths: Vec<_> = found.iter().map(|(path, _)| path.strip_prefix(&root).unwrap().to_str().unwrap()).collect();
        assert_eq!(paths, ["", "mount", "mount/orders-1", "moved-0", "orders-0", "parent"]);
        assert!(!disk.threads("").unwrap().syncer().covers(&found[3].1), "it is on another file system");
        disk.sync_names_below("").await.unwrap();
        assert_eq!(disk.sync_names_below("missing").await.unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_file_system_that_reports_no_size_is_not_full() {
        assert_eq!(RealDisk::new(Path::new("/proc")).unwrap().space("").unwrap(), UNLIMITED);
    }

    #[test]
    fn a_file_system_without_locks_is_distinguished_from_a_lock_that_is_held() {
        assert_eq!(explain_lock(Errno::WOULDBLOCK).kind(), io::ErrorKind::WouldBlock);
        assert!(explain_lock(Errno::NOLCK).to_string().contains("enable locking for this mount"));
    }

    #[test]
    fn a_directory_is_not_removed_as_a_file() {
        let (_directory, disk) = disk();
        disk.create_directory("inner").unwrap();
        assert_eq!(disk.remove("inner").unwrap_err().kind(), io::ErrorKind::IsADirectory);
    }

    #[test]
    fn a_root_that_is_a_file_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = RealDisk::new(file.path()).err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::NotADirectory);
    }
}
