//! Syncing a whole file system with syncfs(2), where that is as good as a sync of each file.
//!
//! syncfs succeeds on every file system, including those that do nothing for it, such as FUSE. So it is used only
//!
//! - on file systems that are known to implement it,
//! - on kernels that report its errors,
//! - for files on that file system: not below a nested mount, and not behind a link to another disk,
//! - until it fails. It reports an error once, and the file concerned may be in a later group.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The file system of a data directory.
pub(super) struct FileSystem {
    /// syncfs reports the errors since this directory was opened.
    root: Arc<File>,
    device: u64,
    has_failed: AtomicBool,
}

impl FileSystem {
    /// The file system of the directory `root`, if syncfs can be trusted there.
    pub(super) fn of(root: File) -> Option<FileSystem> {
        if can_be_trusted(&root) { FileSystem::trusted(root) } else { None }
    }

    pub(super) fn trusted(root: File) -> Option<FileSystem> {
        let device = root.metadata().ok()?.dev();
        Some(FileSystem { root: Arc::new(root), device, has_failed: AtomicBool::new(false) })
    }

    pub(super) fn root(&self) -> &Arc<File> {
        &self.root
    }

    /// True if a sync of this file system makes the file durable.
    pub(super) fn covers(&self, file: &Metadata) -> bool {
        file.dev() == self.device && !self.has_failed.load(Ordering::Relaxed)
    }

    /// Covers no file from now on.
    pub(super) fn distrust(&self, error: &io::Error) {
        if !self.has_failed.swap(true, Ordering::Relaxed) {
            tracing::warn!(%error, "syncfs failed; files are synced one by one until restart");
        }
    }
}

#[cfg(target_os = "linux")]
use linux::can_be_trusted;
#[cfg(target_os = "linux")]
pub(super) use linux::sync;

#[cfg(not(target_os = "linux"))]
fn can_be_trusted(_root: &File) -> bool {
    false
}

#[cfg(not(target_os = "linux"))]
pub(super) fn sync(_root: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(target_os = "linux")]
mod linux {
    use std::fs::File;
    use std::io;

    /// `f_type` of statfs(2): ext4, XFS, Btrfs, and tmpfs, which has nothing to sync.
    const KNOWN_TYPES: [u32; 4] = [0xef53, 0x5846_5342, 0x9123_683e, 0x0102_1994];

    #[allow(clippy::disallowed_methods, reason = "the Host is where files are touched")]
    pub(super) fn can_be_trusted(root: &File) -> bool {
        let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        reports_errors(&release) && is_of_known_type(root)
    }

    fn is_of_known_type(root: &File) -> bool {
        rustix::fs::fstatfs(root).is_ok_and(|found| KNOWN_TYPES.contains(&(found.f_type as u32)))
    }

    /// Linux 5.8 reports failed writeback. Failures of the file system's own commit are reported since 5.17 and 5.15.35
    /// ("vfs: make sync_filesystem return errors from ->sync_fs").
    fn reports_errors(release: &str) -> bool {
        let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map_while(|part| part.parse::<u32>().ok());
        let version = [(); 3].map(|()| numbers.next().unwrap_or(0));
        [5, 17, 0] <= version || ([5, 15, 35]..[5, 16, 0]).contains(&version)
    }

    pub(in super::super) fn sync(root: &File) -> io::Result<()> {
        Ok(rustix::fs::syncfs(root)?)
    }

    #[cfg(test)]
    #[allow(clippy::disallowed_methods, reason = "these tests look at real files")]
    mod tests {
        use super::*;

        #[test]
        fn only_kernels_that_report_every_error_are_trusted() {
            for release in ["5.17.0", "5.17-rc8\n", "5.15.35", "6.1.0-18-amd64\n", "10.0.1"] {
                assert!(reports_errors(release), "{release}");
            }
            for release in ["", "4.4.0", "5.8.0", "5.14.0-427.el9", "5.15.34", "5.15.0-91-generic", "5.16.1"] {
                assert!(!reports_errors(release), "{release}");
            }
        }

        #[test]
        fn an_unknown_file_system_is_not_trusted() {
            assert!(!can_be_trusted(&File::open("/proc").unwrap()));
            assert!(is_of_known_type(&File::open("/dev/shm").unwrap()));
        }
    }
}
