//! A read-only view of a log directory as it will be after the replay of its journal, for offline commands.

use std::io;
use std::sync::Arc;

use host::{Disk, File, Space};
use model::sorted::SortedMap;

use super::scan::{Marked, scan};
use crate::StorageError;
use crate::sync_marker::SyncMarker;

/// The bytes of a segment's entries, by position.
type Entries = SortedMap<u64, Vec<u8>>;

/// A disk whose segments include the entries of one journal, which are held in memory. It refuses every change.
#[derive(Clone)]
pub struct ReplayedDisk<D> {
    disk: D,
    /// What a replay would write or create, by path.
    files: Arc<SortedMap<String, Arc<Entries>>>,
    damage: Option<(String, u64)>,
}

/// A file of a [`ReplayedDisk`].
#[derive(Clone)]
pub struct ReplayedFile<F> {
    file: Option<F>,
    entries: Arc<Entries>,
}

impl<D: Disk> ReplayedDisk<D> {
    /// Reads the journal of `log_directory`, if it has one. Paths must later begin with the same spelling of it.
    ///
    /// # Errors
    /// Those that would keep a start from replaying it.
    pub fn new(disk: &D, log_directory: &str) -> Result<ReplayedDisk<D>, StorageError> {
        let mut segments: SortedMap<String, (Entries, Option<SyncMarker>)> = SortedMap::new();
        let flaws = scan(disk, log_directory, |entry| {
            let path = format!("{log_directory}/{}", entry.path);
            if Marked::of(disk, &path, entry.marker)?.admits(disk, &path, entry) == Some(true) {
                let (entries, synced) = segments.entry(path).or_default();
                let known = entries.entry(entry.position).or_default();
                known.extend(entry.bytes.iter().skip(known.len()));
                *synced = entry.sync_marker().max(*synced);
            }
            Ok(())
        })?;
        let mut files = SortedMap::new();
        for (path, (entries, synced)) in segments {
            if let Some((marker, (directory, _))) = synced.zip(path.rsplit_once('/')) {
                files.insert(marker.path(directory), Arc::default());
            }
            files.insert(path, Arc::new(entries));
        }
        Ok(ReplayedDisk { disk: disk.clone(), files: Arc::new(files), damage: flaws.damage })
    }

    /// The files as they are, for a directory whose journal cannot be read.
    pub fn without_journal(disk: &D) -> ReplayedDisk<D> {
        ReplayedDisk { disk: disk.clone(), files: Arc::default(), damage: None }
    }

    /// What a start will report as [`Replayed::damage`](super::Replayed::damage).
    pub fn damage(&self) -> Option<&(String, u64)> {
        self.damage.as_ref()
    }
}

fn refuse<T>() -> io::Result<T> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}

impl<D: Disk> Disk for ReplayedDisk<D> {
    type File = ReplayedFile<D::File>;

    fn open(&self, path: &str) -> io::Result<Self::File> {
        let entries = self.files.get(path).cloned();
        let file = match self.disk.open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && entries.is_some() => None,
            file => Some(file?),
        };
        Ok(ReplayedFile { file, entries: entries.unwrap_or_default() })
    }

    fn list(&self, path: &str) -> io::Result<Vec<String>> {
        let (mut names, prefix) = (self.disk.list(path)?, format!("{path}/"));
        let below = self.files.range(prefix.clone()..).map_while(|(file, _)| file.strip_prefix(&prefix));
        names.extend(below.filter(|name| !name.contains('/')).map(str::to_owned));
        names.sort_unstable();
        names.dedup();
        Ok(names)
    }

    fn space(&self, directory: &str) -> io::Result<Space> {
        self.disk.space(directory)
    }

    fn create(&self, _path: &str) -> io::Result<Self::File> {
        refuse()
    }

    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        refuse()
    }

    fn create_directory(&self, _path: &str) -> io::Result<()> {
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

impl<F: File> File for ReplayedFile<F> {
    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.as_ref().map_or(Ok(0), |file| file.read_at(position, buffer))?;
        if self.entries.is_empty() {
            return Ok(read);
        }
        buffer[read..].fill(0);
        let end = self.length()?.clamp(position, position + buffer.len() as u64);
        for (&start, bytes) in self.entries.range(..end).rev() {
            let (from, to) = (start.max(position), end.min(start + bytes.len() as u64));
            if to <= from {
                break;
            }
            let relative_to = |origin: u64| (from - origin) as usize..(to - origin) as usize;
            buffer[relative_to(position)].copy_from_slice(&bytes[relative_to(start)]);
        }
        Ok((end - position) as usize)
    }

    fn length(&self) -> io::Result<u64> {
        let journaled = self.entries.last_key_value().map_or(0, |(position, bytes)| position + bytes.len() as u64);
        Ok(self.file.as_ref().map_or(Ok(0), File::length)?.max(journaled))
    }

    fn write_at(&self, _position: u64, _bytes: &[u8]) -> io::Result<()> {
        refuse()
    }

    fn set_length(&self, _length: u64) -> io::Result<()> {
        refuse()
    }

    async fn sync(&self) -> io::Result<()> {
        refuse()
    }
}
