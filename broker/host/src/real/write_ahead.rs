//! The thread that writes and syncs a disk's journal. Nearly every response waits for it, so it does nothing else.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, mpsc};
use std::thread;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::blocking::Calls;
use super::sync::{History, sync_data};
use crate::{BLOCK_BYTES, NotDurable};

type Job = Box<dyn FnOnce() + Send>;

/// The thread ends when this is dropped.
pub(super) struct WriteAhead {
    jobs: mpsc::Sender<Job>,
}

impl WriteAhead {
    /// # Errors
    /// If no thread can be started.
    pub(super) fn start(calls: Arc<Calls>) -> io::Result<WriteAhead> {
        let (jobs, received) = mpsc::channel::<Job>();
        let run = move || received.into_iter().for_each(|job| calls.run(job));
        thread::Builder::new().name("disk-journal".into()).spawn(run)?;
        Ok(WriteAhead { jobs })
    }

    /// See [`File::write_and_sync`](crate::File::write_and_sync).
    pub(super) async fn write_and_sync(
        &self,
        (file, history): (&Arc<File>, &Arc<History>),
        position: u64,
        bytes: Bytes,
    ) -> Result<(), NotDurable> {
        let (file, history) = (file.clone(), history.clone());
        let work = move || {
            write(&file, position, &bytes).map_err(NotDurable::Write)?;
            // The caller reuses the buffer as soon as it has the result.
            drop(bytes);
            history.sync(|| sync_data(&file)).map_err(NotDurable::Sync)
        };
        let (done, result) = oneshot::channel();
        let _reported_below = self.jobs.send(Box::new(move || drop(done.send(work()))));
        result.await.unwrap_or_else(|_| Err(NotDurable::Sync(io::Error::other("the journal's thread has stopped"))))
    }
}

/// Whole blocks bypass the page cache where the file system allows it, which saves a copy and the work of writeback.
fn write(file: &File, position: u64, bytes: &[u8]) -> io::Result<()> {
    let is_aligned =
        [position as usize, bytes.len(), bytes.as_ptr().addr()].iter().all(|n| n.is_multiple_of(BLOCK_BYTES));
    match is_aligned.then(|| write_directly(file, position, bytes)) {
        // EINVAL: this file system has no O_DIRECT, or larger blocks.
        Some(Err(error)) if error.kind() == io::ErrorKind::InvalidInput => file.write_all_at(bytes, position),
        Some(result) => result,
        None => file.write_all_at(bytes, position),
    }
}

#[cfg(target_os = "linux")]
fn write_directly(file: &File, position: u64, bytes: &[u8]) -> io::Result<()> {
    use rustix::fs::{OFlags, fcntl_setfl};
    fcntl_setfl(file, OFlags::DIRECT)?;
    let written = file.write_all_at(bytes, position);
    fcntl_setfl(file, OFlags::empty())?;
    written
}

#[cfg(not(target_os = "linux"))]
fn write_directly(_file: &File, _position: u64, _bytes: &[u8]) -> io::Result<()> {
    Err(io::ErrorKind::InvalidInput.into())
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "these tests look at real files")]
mod tests {
    use super::*;

    fn aligned(byte: u8, length: usize) -> Bytes {
        let bytes = Bytes::from(vec![byte; length + BLOCK_BYTES]);
        bytes.slice(bytes.as_ptr().align_offset(BLOCK_BYTES)..).slice(..length)
    }

    #[tokio::test]
    async fn writes_with_and_without_the_page_cache_are_read_back_in_their_order() {
        let thread = WriteAhead::start(Arc::default()).unwrap();
        let (file, history) = (Arc::new(tempfile::tempfile().unwrap()), Arc::default());
        let mut expected = vec![0; 3 * BLOCK_BYTES];
        let writes =
            [(0, aligned(1, 3 * BLOCK_BYTES)), (10, aligned(2, 5_000)), (BLOCK_BYTES, aligned(3, BLOCK_BYTES))];
        for (position, bytes) in writes {
            expected[position..][..bytes.len()].copy_from_slice(&bytes);
            thread.write_and_sync((&file, &history), position as u64, bytes.clone()).await.unwrap();
            assert!(bytes.is_unique(), "the caller can reuse its buffer");
            let mut found = vec![0; expected.len() - 1];
            file.read_exact_at(&mut found, 1).unwrap();
            assert!(found == expected[1..]);
        }
    }

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn a_full_disk_is_an_error_of_the_write_and_not_of_the_sync() {
        let thread = WriteAhead::start(Arc::default()).unwrap();
        let file = Arc::new(File::options().write(true).open("/dev/full").unwrap());
        let result = thread.write_and_sync((&file, &Arc::default()), 0, aligned(1, BLOCK_BYTES)).await;
        assert!(matches!(result, Err(NotDurable::Write(error)) if error.kind() == io::ErrorKind::StorageFull));
    }
}
