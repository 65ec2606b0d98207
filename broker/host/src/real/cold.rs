//! Parts of files that are not in memory, as those that a consumer reads who is far behind. The disk's threads read
//! them before they are sent: `sendfile` would keep the thread waiting that sends, and with it all whom that serves.

use std::ffi::c_long;
use std::fs::File;
use std::io::IoSliceMut;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use rustix::fs::sendfile;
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
    if sent.start / WINDOW == sent.end / WINDOW {
        return;
    }
    let to = file.metadata().map_or(0, |metadata| metadata.len()).min(from + WINDOW);
    if from < to && has_page(file, to - 1) != Some(true) {
        let file = file.clone();
        threads.spawn_read_ahead(move || read_through(&file, from, to));
    }
}

/// Whether the page cache has this byte. `None` before Linux 6.5, or where a filter forbids cachestat(2).
///
/// [`is_in_memory`] would start to read a missing page, which doubles the CPU time of the read-ahead around it.
#[allow(unsafe_code, reason = "rustix has no cachestat")]
fn has_page(file: &File, position: u64) -> Option<bool> {
    /// The same on all architectures that this is built for.
    const CACHESTAT: c_long = 451;
    unsafe extern "C" {
        fn syscall(number: c_long, ...) -> c_long;
    }
    let (range, mut pages, flags): ([u64; 2], [u64; 5], c_long) = ([position, 1], [0; 5], 0);
    // SAFETY: the arrays have the layouts of `struct cachestat_range` and `struct cachestat`, and outlive the call.
    let result = unsafe { syscall(CACHESTAT, c_long::from(file.as_raw_fd()), &raw const range, &raw mut pages, flags) };
    (result == 0).then_some(0 < pages[0])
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
///
/// Sending it to `/dev/null` copies nothing. It also costs less CPU time than `POSIX_FADV_WILLNEED`, with which the
/// kernel reads into single pages.
#[allow(clippy::disallowed_methods, reason = "the Host is where files are touched")]
fn read_through(file: &File, mut from: u64, to: u64) {
    if let Ok(nowhere) = File::options().write(true).open("/dev/null") {
        let length = (to - from) as usize;
        let _rest_is_read_below = sendfile(nowhere, file, Some(&mut from), length);
    }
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
    use rustix::fs::{Advice, fadvise};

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
        assert_ne!(has_page(&file, 500_000), Some(false));
        assert_ne!(has_page(&file, 2 << 20), Some(true));
    }
}
