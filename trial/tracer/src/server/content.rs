//! Which bytes of one file are durable.
//!
//! The real file stands for the page cache, and a copy in memory for the device. A sync reads the dirty ranges when it
//! begins, and puts them into the copy when it succeeds. So it is safe to mark too much as dirty.

use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::PathBuf;

use super::blocks::Blocks;

/// A position beyond the end of every file.
pub(super) const END: u64 = u64::MAX;

/// Orders the calls of all threads.
pub(super) type Step = u64;

#[derive(Debug)]
pub(super) struct Content {
    /// While it is open, no other file gets its inode number.
    pub(super) file: File,
    durable: Blocks,
    durable_length: u64,
    /// The start and the end of each dirty range. They may overlap.
    dirty: BTreeMap<u64, u64>,
    layout: Layout,
    /// Stores to a shared mapping make no system call, so the whole file is always dirty.
    is_mapped: bool,
    /// Those that have begun, oldest first.
    syncs: Vec<RunningSync>,
    last_sync: Step,
}

/// Unsynced changes that become durable with the length, at a sync of any range.
#[derive(Clone, Copy, Debug)]
struct Layout {
    truncated_to: u64,
    shifted_from: u64,
}

const UNCHANGED: Layout = Layout { truncated_to: END, shifted_from: END };

#[derive(Debug)]
struct RunningSync {
    step: Step,
    length: u64,
    layout: Layout,
    ranges: Vec<(Range<u64>, Blocks)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum SyncResult {
    Succeeded,
    /// The device failed. Linux marks the pages as clean, so a later sync does not write them.
    Failed,
    /// The call was invalid, or its thread was killed.
    Abandoned,
}

impl Content {
    /// What the file has now counts as durable.
    pub(super) fn new(file: File) -> io::Result<Content> {
        let length = file.metadata()?.len();
        Ok(Content {
            durable: Blocks::read(&file, &(0..length))?,
            durable_length: length,
            dirty: [(length, END)].into(),
            layout: UNCHANGED,
            is_mapped: false,
            syncs: Vec::new(),
            last_sync: 0,
            file,
        })
    }

    pub(super) fn mark_dirty(&mut self, range: Range<u64>) {
        match self.dirty.range_mut(..=range.start).next_back() {
            Some((_, end)) if range.start <= *end => *end = range.end.max(*end),
            _ => drop(self.dirty.insert(range.start, range.end)),
        }
    }

    pub(super) fn mark_mapped(&mut self) {
        self.is_mapped = true;
    }

    /// A truncation that began at `step` has succeeded.
    pub(super) fn mark_truncated(&mut self, length: u64, step: Step) {
        self.mark_dirty(length..END);
        // A sync that began meanwhile may have bytes that were written after the truncation.
        if self.last_sync < step {
            self.layout.truncated_to = self.layout.truncated_to.min(length);
        }
    }

    /// A range was inserted or collapsed at `position`.
    pub(super) fn mark_shifted(&mut self, position: u64) {
        self.layout.shifted_from = self.layout.shifted_from.min(position);
    }

    /// Without a range, it syncs the whole file.
    pub(super) fn begin_sync(&mut self, step: Step, range: Option<Range<u64>>) -> io::Result<()> {
        let (length, layout) = (self.file.metadata()?.len(), std::mem::replace(&mut self.layout, UNCHANGED));
        let mut wanted = range.map_or_else(|| self.take_dirty(length), |range| vec![range]);
        wanted.push(layout.shifted_from..END);
        wanted.sort_by_key(|range| range.start);
        let (mut ranges, mut read_until) = (Vec::new(), 0);
        for range in wanted {
            let range = range.start.max(read_until)..range.end;
            if !range.is_empty() {
                read_until = range.end;
                ranges.push((range.clone(), Blocks::read(&self.file, &(range.start..range.end.min(length)))?));
            }
        }
        self.syncs.push(RunningSync { step, length, layout, ranges });
        self.last_sync = step;
        Ok(())
    }

    /// What lies beyond `length` stays dirty, so that a sync never has the length of an append without its bytes.
    fn take_dirty(&mut self, length: u64) -> Vec<Range<u64>> {
        let dirty = std::mem::replace(&mut self.dirty, [(length, END)].into());
        dirty.into_iter().map(|(start, end)| start..end).chain(self.is_mapped.then_some(0..END)).collect()
    }

    pub(super) fn end_sync(&mut self, step: Step, result: SyncResult) {
        let Some(index) = self.syncs.iter().position(|sync| sync.step == step) else { return };
        match result {
            // It has also waited for the pages that earlier syncs were writing.
            SyncResult::Succeeded => {
                for sync in self.syncs.drain(..=index) {
                    self.durable.clear(&(sync.length.min(sync.layout.truncated_to)..END));
                    sync.ranges.iter().for_each(|(range, bytes)| self.durable.replace(range, bytes));
                    self.durable_length = sync.length;
                }
            }
            SyncResult::Failed => self.syncs[index].ranges.clear(),
            // A later sync relies on the ranges that this one has read.
            SyncResult::Abandoned if index + 1 < self.syncs.len() => {}
            SyncResult::Abandoned => {
                let RunningSync { layout, ranges, .. } = self.syncs.remove(index);
                ranges.into_iter().for_each(|(range, _)| self.mark_dirty(range));
                self.layout.truncated_to = self.layout.truncated_to.min(layout.truncated_to);
                self.mark_shifted(layout.shifted_from);
            }
        }
    }

    pub(super) fn is_durable(&self) -> io::Result<bool> {
        let length = self.file.metadata()?.len();
        Ok(length == self.durable_length
            && self.durable.differences(&Blocks::read(&self.file, &(0..length))?, length).is_empty())
    }

    /// Gives the file its durable bytes and length. Returns how many bytes were changed, added or removed.
    pub(super) fn lose_power(&mut self) -> io::Result<u64> {
        let (length, cached) = (self.file.metadata()?.len(), Blocks::read(&self.file, &(0..self.durable_length))?);
        let differences = self.durable.differences(&cached, self.durable_length);
        let mut changed = length.abs_diff(self.durable_length);
        if 0 < changed || !differences.is_empty() {
            let file = self.open_for_writing()?;
            file.set_len(self.durable_length)?;
            for (position, durable, cached) in differences {
                file.write_all_at(durable, position)?;
                let pairs = durable.iter().zip(cached).take(length.saturating_sub(position) as usize);
                changed += pairs.filter(|(durable, cached)| durable != cached).count() as u64;
            }
        }
        (self.dirty, self.layout, self.is_mapped) = ([(self.durable_length, END)].into(), UNCHANGED, false);
        self.syncs.clear();
        Ok(changed)
    }

    /// A symbolic link to the file, whatever its name is.
    pub(super) fn link(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.file.as_raw_fd()).into()
    }

    /// The server may have made the file read-only.
    fn open_for_writing(&self) -> io::Result<File> {
        let open = || File::options().write(true).open(self.link());
        open().or_else(|_| {
            let permissions = self.file.metadata()?.permissions();
            self.file.set_permissions(Permissions::from_mode(0o600))?;
            let file = open();
            self.file.set_permissions(permissions).and(file)
        })
    }
}
