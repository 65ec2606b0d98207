//! The machine's files as a [`Disk`] that refuses every change, so that no check can repair, lock or create anything.

use std::fs::TryLockError;
use std::io;
use std::path::Path;

use host::{Disk, Space};

use crate::command::log::read_only::ReadOnly;

#[derive(Clone)]
pub(crate) struct ReadOnlyDisk;

impl ReadOnlyDisk {
    /// Whether a process holds the lock at `path`. The shared lock that finds this out is released at once.
    #[allow(clippy::disallowed_methods, reason = "the file is the operator's, and no broker runs in this process")]
    pub(crate) fn is_locked(path: &str) -> bool {
        std::fs::File::open(path).is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }
}

fn refuse<T>() -> io::Result<T> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}

impl Disk for ReadOnlyDisk {
    type File = ReadOnly;

    fn open(&self, path: &str) -> io::Result<ReadOnly> {
        ReadOnly::open(Path::new(path))
    }

    fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let names = Path::new(path).read_dir()?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        let mut names = names.collect::<io::Result<Vec<_>>>()?;
        names.sort_unstable();
        Ok(names)
    }

    fn space(&self, directory: &str) -> io::Result<Space> {
        let space = rustix::fs::statvfs(directory)?;
        let bytes = |blocks: u64| blocks.saturating_mul(space.f_frsize);
        Ok(Space { total: bytes(space.f_blocks), free: bytes(space.f_bavail) })
    }

    fn create(&self, _path: &str) -> io::Result<ReadOnly> {
        refuse()
    }

    fn create_directory(&self, _path: &str) -> io::Result<()> {
        refuse()
    }

    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        refuse()
    }

    fn remove(&self, _path: &str) -> io::Result<()> {
        refuse()
    }

    fn remove_directory(&self, _path: &str) -> io::Result<()> {
        refuse()
    }

    async fn sync_directory(&self, _path: &str) -> io::Result<()> {
        refuse()
    }

    async fn sync_names_below(&self, _path: &str) -> io::Result<()> {
        refuse()
    }

    fn lock(&self, _path: &str) -> io::Result<Box<dyn Send + Sync>> {
        refuse()
    }
}
