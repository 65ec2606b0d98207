//! Damaging and repairing stored bytes. The fault model is in `damage.rs`.
//!
//! All damage is traced with its file and position, so that invariants do not blame a broker for it.

use std::sync::Arc;
use std::task::{Context, Poll};

use evidence::{Harm, What};

use super::content::{Content, SECTOR};
use super::damage::Lying;
use super::{DiskState, Inode};
use crate::digest::{Kind, fingerprint};
use crate::streams::Stream;

/// The files that a fault may affect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    Everything,
    /// Those in these directories.
    Directories(Vec<String>),
}

impl Scope {
    pub(super) fn covers(&self, path: &str) -> bool {
        match self {
            Scope::Everything => true,
            Scope::Directories(directories) => directories.iter().any(|directory| is_inside(path, directory)),
        }
    }
}

impl Scope {
    /// Like `covers`, but includes the directories themselves.
    pub(super) fn reaches(&self, path: &str) -> bool {
        match self {
            Scope::Everything => true,
            Scope::Directories(directories) => directories.iter().any(|directory| Scope::is_in(path, directory)),
        }
    }

    pub(super) fn is_in(path: &str, directory: &str) -> bool {
        path == directory || is_inside(path, directory)
    }
}

fn is_inside(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
}

impl DiskState {
    /// Flips a bit in up to `sectors` random durable sectors in `scope`.
    pub fn rot(&self, scope: &Scope, sectors: u32, stream: &mut Stream) {
        for _ in 0..sectors {
            let Some((path, inode, sector)) = self.some_sector(scope, stream) else { return };
            let position = inode.lock().rot(sector, stream);
            self.report_harm(Harm::Rotted, &path, position, 1);
        }
    }

    /// Makes up to `sectors` durable sectors unreadable.
    pub fn make_unreadable(&self, scope: &Scope, sectors: u32, stream: &mut Stream) {
        for _ in 0..sectors {
            let Some((path, inode, sector)) = self.some_sector(scope, stream) else { return };
            inode.lock().make_unreadable(sector);
            self.report_harm(Harm::Unreadable, &path, sector * SECTOR, SECTOR);
        }
    }

    /// From now on each sector that a sync says it wrote is lost or misdirected instead, with this probability.
    pub fn lie(&self, scope: Scope, harm: Harm, chance: f64, stream: Stream) {
        self.0.state.lock().lying = Some((scope, Lying { harm, chance, stream }));
    }

    /// Stops losing and misdirecting writes. Existing damage stays.
    pub fn tell_the_truth(&self) {
        self.0.state.lock().lying = None;
    }

    /// Whether writes may be lost or misdirected.
    pub fn is_lying(&self) -> bool {
        self.0.state.lock().lying.is_some()
    }

    /// Stops losing and misdirecting the writes to one of the directories that [`DiskState::lie`] was given. False if
    /// it is none of them.
    pub fn tell_the_truth_in(&self, directory: &str) -> bool {
        let Some((Scope::Directories(directories), _)) = &mut self.0.state.lock().lying else { return false };
        let before = directories.len();
        directories.retain(|lied| lied != directory);
        directories.len() < before
    }

    /// Evicts clean sectors from the page cache, exposing the device's content.
    pub fn forget_cache(&self) {
        self.charge(Kind::DiskHurt, 0, 0);
        self.each_file(|content| content.forget_cache());
    }

    /// Whether a file in this directory is damaged, or writes to it may be lost or misdirected.
    pub fn is_hurt(&self, directory: &str) -> bool {
        let state = self.0.state.lock();
        let lies = state.lying.as_ref().is_some_and(|(scope, _)| match scope {
            Scope::Everything => true,
            Scope::Directories(directories) => directories.iter().any(|lied| lied == directory),
        });
        lies || state.names.files_within(directory).any(|inode| inode.lock().is_damaged())
    }

    pub fn has_directory(&self, path: &str) -> bool {
        self.0.state.lock().names.list(path).is_ok()
    }

    /// Repairs all damaged sectors.
    pub fn undo_damage(&self) {
        let is_hurt = self.0.state.lock().names.files().any(|inode| inode.lock().is_damaged());
        if is_hurt {
            self.each_file(Content::undo_damage);
            let seam = self.0.seam.lock();
            seam.trace.write(seam.node, &seam.name, What::DiskMended);
        }
    }

    /// Repairs the damaged sectors of the files in one directory, without a trace event.
    pub fn undo_damage_in(&self, directory: &str) {
        self.0.state.lock().names.files_within(directory).for_each(|inode| inode.lock().undo_damage());
    }

    /// Removes a directory recursively, like an operator moving a damaged log away. No process may be running.
    pub fn remove_directory(&self, path: &str) {
        let state = &mut *self.0.state.lock();
        for inode in state.names.discard(path) {
            state.used -= inode.lock().unlink();
        }
        self.report_harm(Harm::MovedAway, &format!("{path}/"), 0, 0);
    }

    /// Replaces the disk with an empty one. No process may be running.
    pub fn wipe(&self) {
        let state = &mut *self.0.state.lock();
        let used = std::mem::take(&mut state.used);
        state.names = super::Names::default();
        self.report_harm(Harm::Wiped, "", 0, used);
    }

    /// Replaces this directory's disk with an empty one. No process may be running.
    pub fn wipe_directory(&self, directory: &str) {
        let inside = self.0.state.lock().names.list(directory).unwrap_or_default();
        for name in inside {
            let path = format!("{directory}/{name}");
            if self.has_directory(&path) {
                self.remove_directory(&path);
            }
        }
        let state = &mut *self.0.state.lock();
        for inode in state.names.discard(directory) {
            state.used -= inode.lock().unlink();
        }
    }

    /// True if a power loss now could undo a creation, rename or removal.
    pub fn has_unsynced_names(&self) -> bool {
        self.0.state.lock().names.is_dirty()
    }

    /// True if a loss of power now could lose something that was written.
    pub fn has_unsynced_writes(&self) -> bool {
        let state = &mut *self.0.state.lock();
        if state.clean_at == Some(state.changes) {
            return false;
        }
        let is_dirty = state.names.files().any(|inode| inode.lock().is_dirty());
        state.clean_at = (!is_dirty).then_some(state.changes);
        is_dirty
    }

    /// True while a file that has unsynced writes is being synced.
    pub fn is_syncing(&self) -> bool {
        let state = self.0.state.lock();
        state.names.files().map(|inode| inode.lock()).any(|content| content.is_syncing() && content.is_dirty())
    }

    /// How many writes and syncs there were, for [`DiskState::poll_written`].
    pub fn changes(&self) -> u64 {
        self.0.state.lock().changes
    }

    /// Ready if the change count differs from `since`. Otherwise the next write or sync wakes the caller.
    pub fn poll_written(&self, since: u64, context: &mut Context<'_>) -> Poll<()> {
        let state = &mut *self.0.state.lock();
        if state.changes != since {
            return Poll::Ready(());
        }
        if !state.awaiting.iter().any(|known| known.will_wake(context.waker())) {
            state.awaiting.push(context.waker().clone());
        }
        Poll::Pending
    }

    fn some_sector(&self, scope: &Scope, stream: &mut Stream) -> Option<(String, Inode, u64)> {
        let state = self.0.state.lock();
        let files = state.names.paths();
        let sectors: Vec<(&String, &Inode, u64)> = files
            .iter()
            .filter(|(path, _)| scope.covers(path))
            .flat_map(|(path, inode)| {
                let clean: Vec<u64> = inode.lock().clean_sectors().collect();
                clean.into_iter().map(move |sector| (path, *inode, sector))
            })
            .collect();
        stream.pick(&sectors).map(|&(path, inode, sector)| (path.clone(), Arc::clone(inode), sector))
    }

    fn each_file(&self, change: impl Fn(&mut Content)) {
        self.0.state.lock().names.files().for_each(|inode| change(&mut inode.lock()));
    }

    pub(super) fn report_harm(&self, harm: Harm, file: &str, position: u64, length: u64) {
        self.charge(Kind::DiskHurt, fingerprint(file), position);
        let seam = self.0.seam.lock();
        seam.trace.write(seam.node, &seam.name, What::DiskHurt { harm, file: file.to_owned(), position, length });
    }
}
