//! An open file, as one process sees it.

use std::io;
use std::sync::{Arc, Weak};

use host::FileRange;

use super::content::{SECTOR, SyncId};
use super::{DiskState, Inode, Operation, SimDisk};
use crate::digest::Kind;
use crate::heap::Uncounted;
use crate::hooks::Step;

/// An open file of one process. Cheap to clone.
#[derive(Clone)]
pub struct SimFile(Arc<Opened>);

struct Opened {
    disk: SimDisk,
    /// The path at the time it was opened.
    path: String,
    inode: Uncounted<Inode>,
}

/// A running sync. If dropped early, it makes nothing durable.
struct Running<'a> {
    inode: &'a Inode,
    id: SyncId,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.inode.lock().give_up_sync(self.id);
    }
}

impl SimFile {
    pub(super) fn new(disk: SimDisk, path: &str, inode: Inode) -> SimFile {
        let opened = Arc::new(Opened { disk, path: path.to_owned(), inode: Uncounted::new(inode) });
        if !opened.disk.is_observer {
            let all = &mut opened.disk.state.0.state.lock().opened.0;
            if all.len() == all.capacity() {
                all.retain(|file| 0 < file.strong_count());
                all.reserve(all.len());
            }
            all.push(Arc::downgrade(&opened));
        }
        SimFile(opened)
    }
}

/// The files that processes have opened, some of which are closed by now.
#[derive(Default)]
pub(super) struct OpenFiles(Vec<Weak<Opened>>);

impl DiskState {
    /// The paths of the files that the running process holds open, although they have no name any more.
    pub fn removed_files_in_use(&self) -> Vec<String> {
        let open: Vec<Arc<Opened>> = self.0.state.lock().opened.0.iter().filter_map(Weak::upgrade).collect();
        let mut named: Vec<_> = self.0.state.lock().names.files().map(Arc::as_ptr).collect();
        named.sort_unstable();
        let is_removed = |file: &&Arc<Opened>| named.binary_search(&Arc::as_ptr(&*file.inode)).is_err();
        open.iter().filter(|file| file.disk.life.is_on()).filter(is_removed).map(|file| file.path.clone()).collect()
    }
}

impl Opened {
    /// Completes a sync. A lying disk may lose or misdirect some sectors.
    fn finish(&self, id: SyncId) {
        let state = &mut *self.disk.state.0.state.lock();
        state.changes += 1;
        let harms = match &mut state.lying {
            Some((scope, lying)) if scope.covers(&self.path) => self.inode.lock().finish_sync_lying(id, lying),
            _ => {
                self.inode.lock().finish_sync(id);
                Vec::new()
            }
        };
        for (harm, position) in harms {
            self.disk.state.report_harm(harm, &self.path, position, SECTOR);
        }
    }
}

impl host::File for SimFile {
    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.disk.check()?;
        self.0.disk.block_if_frozen(&self.0.path);
        self.0.disk.state.trouble(Operation::Read, &self.0.path, position)?;
        let content = self.0.inode.lock();
        if !content.can_be_read(position, buffer.len()) {
            return Err(self.0.disk.state.refuse(Operation::Read, position));
        }
        let length = content.read(position, buffer);
        drop(content);
        self.0.disk.state.charge(Kind::DiskRead, position, length as u64);
        Ok(length)
    }

    fn write_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.disk.step(Step::Write { path: &self.0.path })?;
        self.0.disk.block_if_frozen(&self.0.path);
        self.0.disk.state.trouble(Operation::Write, &self.0.path, position)?;
        let state = &mut *self.0.disk.state.0.state.lock();
        state.note_write();
        let mut content = self.0.inode.lock();
        if !content.can_be_written(position, bytes.len()) {
            return Err(self.0.disk.state.refuse(Operation::Write, position));
        }
        let growth = (position + bytes.len() as u64).saturating_sub(content.length());
        let room = state.writable_bytes();
        // A hole before the bytes needs room too: no file here is sparse.
        let refused = growth.saturating_sub(room).min(bytes.len() as u64) as usize;
        let taken = &bytes[..bytes.len() - refused];
        if !taken.is_empty() {
            state.used += content.write(position, taken);
            state.written += taken.len() as u64;
        }
        drop(content);
        self.0.disk.state.charge(Kind::DiskWrote, position, taken.len() as u64);
        if 0 < refused { Err(state.no_space()) } else { Ok(()) }
    }

    /// Refuses rotted bytes. They can rot after the broker has verified them, and the receiver's checksum does not
    /// cover a batch's offset, so no invariant could hold for them.
    fn range(&self, position: u64, length: usize) -> Option<FileRange> {
        let has_rotted = |file: &SimFile, position, length| file.0.inode.lock().has_rotted(position, length);
        if has_rotted(self, position, length) {
            return None;
        }
        let file = self.clone();
        let read_at = move |position, buffer: &mut [u8]| {
            if has_rotted(&file, position, buffer.len()) {
                return Err(io::ErrorKind::InvalidData.into());
            }
            file.read_at(position, buffer)
        };
        Some(FileRange::of(read_at, position, length))
    }

    fn length(&self) -> io::Result<u64> {
        self.0.disk.check_at(&self.0.path)?;
        Ok(self.0.inode.lock().length())
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.0.disk.begin_change(&self.0.path)?;
        let state = &mut *self.0.disk.state.0.state.lock();
        state.note_write();
        let mut content = self.0.inode.lock();
        let growth = length.saturating_sub(content.length());
        if state.writable_bytes() < growth {
            return Err(state.no_space());
        }
        let (grown, freed) = content.set_length(length);
        state.used = state.used + grown - freed;
        drop(content);
        self.0.disk.state.charge(Kind::DiskLength, length, freed);
        Ok(())
    }

    async fn sync(&self) -> io::Result<()> {
        self.0.disk.check()?;
        let (id, dirty) = self.0.inode.lock().begin_sync();
        self.0.disk.state.0.state.lock().note_write();
        let running = Running { inode: &self.0.inode, id };
        self.0.disk.state.wait_for_device(&self.0.path, dirty).await;
        let stepped = self.0.disk.step(Step::Sync { path: &self.0.path });
        self.0.disk.check()?;
        if let Err(error) = stepped.and_then(|()| self.0.disk.state.trouble(Operation::Sync, &self.0.path, 0)) {
            let mut seam = self.0.disk.state.0.seam.lock();
            self.0.inode.lock().fail_sync(&mut seam.stream);
            return Err(error);
        }
        self.0.finish(id);
        drop(running);
        self.0.disk.state.charge(Kind::DiskSynced, dirty.bytes, 0);
        Ok(())
    }
}
