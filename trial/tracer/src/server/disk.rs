//! The files of a server, by their identity, and a power loss that discards what is not synced.
//!
//! Fault model. A sync covers what was written to its file or range before it began, and the length of the file. It
//! counts once it has succeeded. A power loss gives each file below the directory its synced bytes and length. New,
//! renamed and removed names all survive. That is the simulator's disk with `Survivors::Names`.
//!
//! Files elsewhere are followed too, because they can be moved or linked into the directory. They are never changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, StatxFlags, statfs, statx};

use super::content::{Content, END, Step, SyncResult};
use super::procfs::Mapped;

/// Limits the memory for a file that has data before the server first changes it.
const EXISTING_BYTES_MAX: u64 = 4 << 30;
/// The unit of `st_blocks`.
const SECTOR_BYTES: u64 = 512;
/// Removed files are closed whenever this many files have been added.
const SWEEP_INTERVAL: usize = 32;

/// The files below one directory. It outlives the processes, because a crash leaves the page cache as it is.
#[derive(Debug)]
pub struct Disk {
    directory: PathBuf,
    files: BTreeMap<FileId, Followed>,
    /// They are open, so that no other file gets their inode numbers.
    excluded: BTreeMap<FileId, File>,
    sweep_at: usize,
    step: Step,
    /// Why a write or a sync may have gone unnoticed.
    unobserved: Option<String>,
    missed: Option<String>,
    /// The bytes that the files used when the disk became full.
    capacity: Option<u64>,
}

/// The device and the inode number.
pub(super) type FileId = (u64, u64);

#[derive(Debug)]
struct Followed {
    content: Content,
    /// A file of `O_TMPFILE` can get its first name later. Any other file without a name is gone for good.
    had_name: bool,
    bytes_written: u64,
    /// The server has synced it on its own, and not only with its file system.
    was_synced: bool,
}

/// A sync that has begun, with a step for each file or range.
#[derive(Debug)]
pub(super) struct Sync(Vec<(FileId, Step)>);

impl Disk {
    /// The files that exist when a server first starts count as synced.
    pub fn new(directory: PathBuf) -> Disk {
        let (files, excluded, unobserved, missed, capacity) = Default::default();
        Disk { directory, files, excluded, sweep_at: SWEEP_INTERVAL, step: 0, unobserved, missed, capacity }
    }

    /// While it is full, no file below the directory can grow, except into space that the server has freed.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn set_full(&mut self, is_full: bool) -> io::Result<()> {
        self.capacity = if is_full { Some(self.used_bytes()?.values().sum()) } else { None };
        Ok(())
    }

    /// Whether there is no space for a write that begins at `start`.
    pub(super) fn is_full_at(&self, file: FileId, start: u64) -> io::Result<bool> {
        let Some(capacity) = self.capacity else { return Ok(false) };
        let used = self.used_bytes()?;
        Ok(used.contains_key(&file) && self.length(file)? <= start && capacity <= used.values().sum())
    }

    fn used_bytes(&self) -> io::Result<BTreeMap<FileId, u64>> {
        let files = entries_below(&self.directory)?.into_iter().map(|(_, file)| (id(&file), file.blocks()));
        Ok(files.filter(|(id, _)| !self.excluded.contains_key(id)).map(|(id, n)| (id, n * SECTOR_BYTES)).collect())
    }

    /// Keeps power losses from a file that belongs to the caller, such as the server's output.
    ///
    /// # Errors
    /// If the file cannot be opened.
    pub fn exclude(&mut self, path: &Path) -> io::Result<()> {
        let file = File::open(path)?;
        let id = id(&file.metadata()?);
        self.files.remove(&id);
        self.excluded.insert(id, file);
        Ok(())
    }

    /// Discards what is not synced, and returns how many bytes that were. No process may be running.
    ///
    /// # Errors
    /// If a file cannot be changed, or if the process could write or sync without the tracer's knowledge.
    pub fn lose_power(&mut self) -> io::Result<u64> {
        if let Some(reason) = &self.unobserved {
            return Err(io::Error::other(reason.clone()));
        }
        self.files.retain(|_, file| file.has_name());
        let entries = entries_below(&self.directory)?;
        let inside: BTreeSet<FileId> = entries.iter().map(|(_, metadata)| id(metadata)).collect();
        let links = entries.iter().filter(|(_, metadata)| metadata.is_symlink());
        let targets: Vec<PathBuf> = links.filter_map(|(path, _)| path.canonicalize().ok()).collect();
        self.missed = self.find_missed(&inside, &targets)?;
        self.files.iter_mut().filter(|(id, _)| inside.contains(id)).map(|(_, file)| file.content.lose_power()).sum()
    }

    /// Why the last power loss proves nothing, if it has missed the server's data. The words follow "the power loss".
    pub fn missed(&self) -> Option<&str> {
        self.missed.as_deref()
    }

    /// Runtimes write caches and statistics anywhere. So files elsewhere count as data only if the server syncs one of
    /// them, writes more there than here, or has a symbolic link to them.
    fn find_missed(&self, inside: &BTreeSet<FileId>, link_targets: &[PathBuf]) -> io::Result<Option<String>> {
        let (here, mut elsewhere): (Vec<_>, Vec<_>) = self.files.iter().partition(|(id, _)| inside.contains(id));
        let written = |files: &[(_, &Followed)]| files.iter().map(|(_, file)| file.bytes_written).sum::<u64>();
        let is_data = written(&here) < written(&elsewhere) || elsewhere.iter().any(|(_, file)| file.was_synced);
        elsewhere.sort_by_key(|(_, file)| std::cmp::Reverse(file.bytes_written));
        for (_, file) in elsewhere {
            let path = file.content.link().read_link()?;
            if (is_data || link_targets.iter().any(|target| path.starts_with(target))) && !file.content.is_durable()? {
                return Ok(Some(format!("did not reach the unsynced data in {}", path.display())));
            }
        }
        Ok((written(&here) == 0).then(|| "hit no file that the server had written".into()))
    }

    /// Counts everything as synced that is there now.
    pub fn sync_all(&mut self) {
        self.files.clear();
        if let Err(error) = self.add_files_in_directory() {
            self.cannot_observe(format!("a file cannot be read: {error}"));
        }
    }

    pub(super) fn add_files_in_directory(&mut self) -> io::Result<()> {
        let mut files = entries_below(&self.directory)?.into_iter().filter(|(_, metadata)| metadata.is_file());
        files.try_for_each(|(path, _)| self.follow(&path).map(drop))
    }

    /// Must be called before a file is changed. None for what is not stored, such as a socket or a file of `/proc`.
    pub(super) fn follow(&mut self, path: &Path) -> io::Result<Option<FileId>> {
        unless_gone(self.find_or_add(path)).map(Option::flatten)
    }

    fn find_or_add(&mut self, path: &Path) -> io::Result<Option<FileId>> {
        let metadata = path.metadata()?;
        if !metadata.is_file() || self.excluded.contains_key(&id(&metadata)) {
            return Ok(None);
        }
        if self.files.contains_key(&id(&metadata)) {
            return Ok(Some(id(&metadata)));
        }
        if statfs(path)?.f_blocks == 0 && metadata.dev() != self.directory.metadata()?.dev() {
            return Ok(None);
        }
        if EXISTING_BYTES_MAX < metadata.blocks() * SECTOR_BYTES {
            let (name, most) = (path.canonicalize()?, EXISTING_BYTES_MAX >> 30);
            return Err(io::Error::other(format!("{} has more than {most} GiB", name.display())));
        }
        if self.sweep_at <= self.files.len() {
            self.close_removed_files();
        }
        // Another thread may have given the path to another file by now.
        let content = Content::new(File::open(path)?)?;
        let metadata = content.file.metadata()?;
        let file = Followed { content, had_name: 0 < metadata.nlink(), bytes_written: 0, was_synced: false };
        self.files.entry(id(&metadata)).or_insert(file);
        Ok(Some(id(&metadata)))
    }

    fn close_removed_files(&mut self) {
        self.files.retain(|_, file| {
            let has_name = file.has_name();
            !std::mem::replace(&mut file.had_name, has_name) || has_name
        });
        self.sweep_at = self.files.len() + SWEEP_INTERVAL;
    }

    /// Records a change that has written `bytes` bytes.
    pub(super) fn change(&mut self, id: FileId, bytes: u64, mark: impl FnOnce(&mut Content)) {
        if let Some(file) = self.files.get_mut(&id) {
            file.bytes_written += bytes;
            mark(&mut file.content);
        }
    }

    pub(super) fn length(&self, id: FileId) -> io::Result<u64> {
        self.files.get(&id).map_or(Ok(0), |file| Ok(file.content.file.metadata()?.len()))
    }

    /// Some file may have been truncated since `step`. Its path may lead elsewhere by now, so all are examined.
    pub(super) fn find_truncation(&mut self, length: u64, step: Step) {
        for Followed { content, .. } in self.files.values_mut() {
            match content.file.metadata() {
                Ok(metadata) if metadata.len() == length => content.mark_truncated(length, step),
                _ => content.mark_dirty(length..END),
            }
        }
    }

    /// Without a range, it syncs the whole file.
    pub(super) fn begin_sync(&mut self, parts: Vec<(FileId, Option<Range<u64>>)>) -> io::Result<Sync> {
        for (id, _) in &parts {
            self.files.entry(*id).and_modify(|file| file.was_synced = true);
        }
        self.begin(parts)
    }

    /// On btrfs and overlayfs a mapping has another device number than its file, so that is not compared.
    pub(super) fn begin_sync_of_mappings(&mut self, mappings: Vec<Mapped>) -> io::Result<Sync> {
        let mut parts = Vec::new();
        for Mapped { inode, path, range } in mappings {
            let named = path.metadata().ok().map(|metadata| id(&metadata));
            let files = self.files.keys().filter(|id| id.1 == inode || named == Some(**id));
            parts.extend(files.map(|id| (*id, Some(range.clone()))));
        }
        self.begin_sync(parts)
    }

    /// One file system can have several mounts, and several device numbers.
    pub(super) fn begin_sync_of_file_system(&mut self, member: &Path) -> io::Result<Sync> {
        let mount_of = |path: &Path| Some(statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID).ok()?.stx_mnt_id);
        let (device, mount) = (member.metadata()?.dev(), mount_of(member));
        let files = self.files.iter().filter(|(id, file)| id.0 == device || mount_of(&file.content.link()) == mount);
        self.begin(files.map(|(id, _)| (*id, None)).collect())
    }

    pub(super) fn begin_sync_of_all(&mut self) -> io::Result<Sync> {
        self.begin(self.files.keys().map(|id| (*id, None)).collect())
    }

    fn begin(&mut self, parts: Vec<(FileId, Option<Range<u64>>)>) -> io::Result<Sync> {
        let begun = parts.into_iter().map(|(id, range)| {
            let step = self.next_step();
            self.files.get_mut(&id).map(|file| file.content.begin_sync(step, range)).transpose()?;
            Ok((id, step))
        });
        begun.collect::<io::Result<_>>().map(Sync)
    }

    pub(super) fn end_sync(&mut self, sync: &Sync, result: SyncResult) {
        // Only the latest sync of a file can be taken back.
        for (id, step) in sync.0.iter().rev() {
            self.change(*id, 0, |content| content.end_sync(*step, result));
        }
    }

    pub(super) fn cannot_observe(&mut self, reason: String) {
        self.unobserved.get_or_insert(reason);
    }

    pub(super) fn next_step(&mut self) -> Step {
        self.step += 1;
        self.step
    }
}

impl Followed {
    fn has_name(&self) -> bool {
        !self.content.file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
    }
}

fn id(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

/// None for a name that was removed, or a descriptor that is not open.
pub(super) fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// All but the directories. It follows no symbolic link, so nothing outside of the directory is changed.
fn entries_below(directory: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let (mut entries, mut directories) = (Vec::new(), vec![directory.to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in unless_gone(directory.read_dir())?.into_iter().flatten().flatten() {
            match unless_gone(entry.metadata())? {
                Some(metadata) if metadata.is_dir() => directories.push(entry.path()),
                other => entries.extend(other.map(|metadata| (entry.path(), metadata))),
            }
        }
    }
    Ok(entries)
}
