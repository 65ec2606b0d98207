//! Snapshots of a file system, as LVM or ZFS take them: a copy of a directory at one moment, which can be restored.
//!
//! The file system is frozen for the snapshot, so the copy has everything that was written, synced or not. Neither
//! operation is recorded in the trace: the caller knows what it means.

use super::{DiskState, Scope, SimDisk};
use crate::digest::{Digest, Kind, fingerprint};
use crate::hooks::Hooks;
use crate::seam::DiskSeam;

/// The contents of one directory at one moment. The default is an empty directory.
#[derive(Clone, Debug, Default)]
pub struct DirectoryCopy {
    directories: Vec<String>,
    files: Vec<(String, Vec<u8>)>,
}

impl DirectoryCopy {
    /// The paths of all directories in the copy, parents first.
    pub fn directories(&self) -> &[String] {
        &self.directories
    }

    /// The paths and contents of all files, to be changed before the copy is put back.
    pub fn files_mut(&mut self) -> &mut Vec<(String, Vec<u8>)> {
        &mut self.files
    }

    /// Its parent must be in the copy.
    pub fn add_directory(&mut self, path: String) {
        self.directories.push(path);
    }
}

impl DiskState {
    /// Copies a directory with everything in it. A process may be running.
    pub fn copy_directory(&self, path: &str) -> DirectoryCopy {
        let state = self.0.state.lock();
        let mut copy = DirectoryCopy::default();
        let mut pending = vec![path.to_owned()];
        while let Some(directory) = pending.pop() {
            let Ok(names) = state.names.list(&directory) else { continue };
            pending.extend(names.iter().map(|name| format!("{directory}/{name}")));
            copy.directories.push(directory);
        }
        for (file, inode) in state.names.paths().into_iter().filter(|(file, _)| Scope::is_in(file, path)) {
            let content = inode.lock();
            let mut bytes = vec![0; content.length() as usize];
            content.read(0, &mut bytes);
            copy.files.push((file, bytes));
        }
        copy
    }

    /// Makes all creations, renames and removals durable, as a file system does every few seconds.
    pub fn commit_names(&self) {
        self.0.state.lock().names.finish_sync_below("", u64::MAX);
    }

    /// A separate disk with a copy of a directory, or none if its files have more than `bytes_max` bytes. Unlike with
    /// [`DiskState::look`], reads use up no injected error and leave the digest unchanged.
    pub fn detached_copy(&self, path: &str, bytes_max: u64) -> Option<SimDisk> {
        if bytes_max < self.0.state.lock().names.files_within(path).map(|inode| inode.lock().length()).sum() {
            return None;
        }
        let seam = self.0.seam.lock().clone();
        let digest = Digest::new(seam.clock.clone(), false);
        let detached = DiskState::new(DiskSeam { digest, hooks: Hooks::default(), ..seam });
        detached.replace_directory(path, &self.copy_directory(path));
        Some(detached.look())
    }

    /// Replaces a directory with a copy that was taken of it, durably. No process may be running.
    ///
    /// # Panics
    /// If the copy is of another directory, and a path in it is taken.
    pub fn replace_directory(&self, path: &str, copy: &DirectoryCopy) {
        self.charge(Kind::DiskDirectory, fingerprint(path), copy.files.len() as u64);
        let state = &mut *self.0.state.lock();
        for inode in state.names.discard(path) {
            state.used -= inode.lock().unlink();
        }
        for directory in &copy.directories {
            state.names.create_directory(directory).unwrap_or_else(|error| panic!("{directory}: {error}"));
        }
        for (file, bytes) in &copy.files {
            let inode = state.names.create(file).unwrap_or_else(|error| panic!("{file}: {error}"));
            let mut content = inode.lock();
            state.used += content.write(0, bytes);
            let (sync, _) = content.begin_sync();
            content.finish_sync(sync);
        }
        state.names.finish_sync_below("", u64::MAX);
    }
}
