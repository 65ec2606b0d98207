//! Read-only access to a disk, for checks. It takes no time, uses up no injected error and leaves the digest unchanged.

use std::sync::Arc;

use super::{DiskState, Inode};

/// One file, whatever its name is by now. Views of the same file are equal.
#[derive(Clone)]
pub struct FileView(Inode);

impl DiskState {
    /// The file that processes find at `path`.
    pub fn view(&self, path: &str) -> Option<FileView> {
        self.0.state.lock().names.open(path).ok().map(FileView)
    }

    /// The file that is at `path` by the synced directory entries alone.
    pub fn view_synced(&self, path: &str) -> Option<FileView> {
        self.0.state.lock().names.synced_file(path).cloned().map(FileView)
    }

    /// The names that processes find in a directory, in order. Empty if it does not exist.
    pub fn names_in(&self, directory: &str) -> Vec<String> {
        self.0.state.lock().names.list(directory).unwrap_or_default()
    }
}

impl FileView {
    pub fn length(&self) -> u64 {
        self.0.lock().length()
    }

    /// Reads from the page cache. Returns the number of bytes read.
    pub fn read(&self, position: u64, buffer: &mut [u8]) -> usize {
        self.0.lock().read(position, buffer)
    }

    /// The first position in `from..until` whose byte a power loss could change or remove, or else `until`. A write
    /// that the device has falsely reported as synced counts as synced.
    pub fn synced_until(&self, from: u64, until: u64) -> u64 {
        self.0.lock().synced_until(from, until)
    }
}

impl PartialEq for FileView {
    fn eq(&self, other: &FileView) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}
