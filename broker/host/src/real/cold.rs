//! Parts of files that are not in memory, as those that a consumer reads who is far behind. The disk's threads read
//! them before they are sent: `sendfile` would keep the thread waiting that sends, and with it all whom that serves.

use std::fs::File;
use std::io::IoSliceMut;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use rustix::fs::{Advice, fadvise};
use rustix::io::{Errno, ReadWriteFlags, preadv2};
use tokio::sync::oneshot;

use super::disk_threads::DiskThreads;

/// So many bytes are looked for at once. The system reads ahead by less, so the first and the last of them tell of all.
pub(super) const STRETCH: u64 = 512 << 10;
/// The kernel's own read-ahead is smaller than a fetch, so the disk would be idle between two fetches.
const WINDOW: u64 = 4 << 20;

/// Returns once the bytes of `file` from `from` to `to` can be had without waiting, as far as anybody can tell.
pub(super) async fn bring(file: &Arc<File>, from: u64, to: u64, threads: &DiskThreads) {
    if from < to && !(is_in_memory(file, from) && is_in_memory(file, to - 1)) {
        load(file, from, to, threads).await;
    }
}

/// Has the disk read the next window while the consumer is busy with `sent`, if that has entered a new one.
pub(super) fn read_ahead(file: &Arc<File>, sent: Range<u64>, threads: &DiskThreads) {
    let from = (sent.end / WINDOW + 1) * WINDOW;
    if sent.start / WINDOW == sent.end / WINDOW || read_cached(file, from + WINDOW - 1, &mut [0]) != Err(Errno::AGAIN) {
        return;
    }
    let file = file.clone();
    threads.spawn(async move {
        // The kernel limits what one call reads.
        for position in (from..from + WINDOW).step_by(STRETCH as usize) {
            let _only_a_hint = fadvise(&file, position, STRETCH.try_into().ok(), Advice::WillNeed);
        }
    });
}

async fn load(file: &Arc<File>, from: u64, to: u64, threads: &DiskThreads) {
    let (file, (sender, done)) = (file.clone(), oneshot::channel());
    threads.spawn(async move {
        read_through(&file, from, to);
        let _nobody_waits = sender.send(());
    });
    let _is_read = done.await;
}

/// Reads as much as the page cache has, without waiting for the disk.
pub(super) fn read_cached(file: &File, position: u64, buffer: &mut [u8]) -> Result<usize, Errno> {
    preadv2(file, &mut [IoSliceMut::new(buffer)], position, ReadWriteFlags::NOWAIT)
}

/// Only a hint. It is also true if the file system cannot tell, and if the read-ahead that this call starts is complete
/// before the call returns.
fn is_in_memory(file: &File, position: u64) -> bool {
    let read = read_cached(file, position, &mut [0]);
    // Linux 5.9 and 5.10 may return 0 instead of EAGAIN: see BUGS in readv(2).
    !matches!(read, Err(Errno::AGAIN) | Ok(0))
}

/// Reads the range into the page cache. Errors are ignored here, because sending the bytes reports them.
fn read_through(file: &File, mut from: u64, to: u64) {
    let mut buffer = vec![0; 64 << 10];
    while from < to {
        let want = buffer.len().min((to - from) as usize);
        match file.read_at(&mut buffer[..want], from) {
            Ok(0) | Err(_) => return,
            Ok(read) => from += read as u64,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn cold_data_is_loaded_into_memory() {
        let directory = tempfile::tempdir().unwrap();
        let threads = DiskThreads::start(directory.path()).unwrap();
        let file = Arc::new(tempfile::tempfile_in(directory.path()).unwrap());
        file.write_all_at(&vec![7; 1 << 20], 0).unwrap();
        file.sync_all().unwrap();
        fadvise(&file, 0, None, Advice::DontNeed).unwrap();
        load(&file, 100, 1 << 20, &threads).await;
        assert!((0..1 << 20).step_by(4096).all(|position| is_in_memory(&file, position)));
    }
}
