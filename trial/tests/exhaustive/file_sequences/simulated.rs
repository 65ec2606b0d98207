//! Translates system calls into operations of the simulator's disk, as the man pages define them.
//!
//! That disk has no descriptors, mappings or links, so they are kept here, and each inode is one of its files. It has
//! no sync of a range either. For that, the other bytes are set back to their synced values during a whole sync.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use host::{Disk, File};
use sim::{Node, SimFile, Survivors};

use super::generate::*;
use super::{Entry, Files};

pub(super) struct Machine {
    node: Node,
    inodes: Vec<Inode>,
    names: BTreeMap<&'static str, Name>,
    descriptors: BTreeMap<i64, Rc<Description>>,
    /// The inode and the position of each shared mapping.
    mappings: BTreeMap<i64, (usize, i64)>,
}

#[derive(Clone, Copy, PartialEq)]
enum Name {
    File(usize),
    /// With a number that tells it from another link to the same path.
    Link(&'static str, i64),
}

struct Description {
    inode: usize,
    position: Cell<i64>,
    flags: Cell<i64>,
}

struct Inode {
    file: SimFile,
    /// What a sync of an empty range would leave: the synced bytes, up to the shortest length since.
    synced: Vec<u8>,
    /// Where a range was inserted or collapsed since the last sync.
    shifted_from: i64,
}

impl Machine {
    pub(super) fn new(node: Node) -> Machine {
        let (inodes, names, descriptors, mappings) = Default::default();
        Machine { node, inodes, names, descriptors, mappings }
    }

    /// The real call has succeeded with `result`.
    pub(super) async fn apply(&mut self, call: &Call, result: i64) {
        let Call { name, slot, position, length, flags, path, other, number } = *call;
        let description = self.descriptors.get(&slot).cloned();
        let (open, mapping) = (|| description.clone().unwrap(), self.mappings.get(&slot).copied());
        match name {
            "open" | "openat" | "openat2" | "creat" | "tmpfile" => {
                let inode = if name == "tmpfile" { self.create() } else { self.resolve(path) };
                if flags & O_TRUNC != 0 {
                    self.inodes[inode].truncate(0);
                }
                self.descriptors.insert(slot, Description { inode, position: 0.into(), flags: flags.into() }.into());
            }
            "dup" => _ = self.descriptors.insert(position, open()),
            "setfl" => open().flags.update(|old| old & !O_APPEND | flags & O_APPEND),
            "lseek" => open().position.set(position),
            "write" | "writev" | "pwrite" | "pwritev" | "pwritev2" | "sendfile" | "copy_file_range" | "splice" => {
                if 0 < result {
                    self.inodes[open().inode].write(&open(), call, result).await;
                }
            }
            "ftruncate" | "truncate" => {
                let inode = if name == "truncate" { self.resolve(path) } else { open().inode };
                self.inodes[inode].truncate(position);
            }
            "fallocate" => self.inodes[open().inode].allocate(flags, position..position + length),
            "mmap" if flags & MAP_SHARED != 0 && open().flags.get() & O_RDWR != 0 => {
                _ = self.mappings.insert(slot, (open().inode, position))
            }
            "mmap" => _ = self.mappings.remove(&slot),
            "store" => {
                let Some((inode, start)) = mapping else { return };
                let (inode, start) = (&self.inodes[inode], start + position);
                inode.file.write_at(start as u64, &call.bytes(result.min(inode.length() - start))).unwrap();
            }
            "msync" => {
                let Some((inode, start)) = mapping.filter(|_| flags == MS_SYNC && 0 < length) else { return };
                let start = start + position;
                self.inodes[inode].sync_range(start..start + (length + PAGE - 1) / PAGE * PAGE).await;
            }
            "fsync" | "fdatasync" => self.inodes[open().inode].sync().await,
            "sync" | "syncfs" => {
                for inode in &mut self.inodes {
                    inode.sync().await;
                }
            }
            "fsync_of_directory" => self.node.disk().look().sync_directory("").await.unwrap(),
            "link" => _ = self.names.insert(other, self.names[path]),
            "linkat" => _ = self.names.insert(path, Name::File(open().inode)),
            "symlink" => _ = self.names.insert(path, Name::Link(other, number)),
            "rename" if self.names.get(path) == self.names.get(other) => {}
            "rename" => _ = self.names.remove(path).map(|moved| self.names.insert(other, moved)),
            "exchange" => self.names.extend([(path, self.names[other]), (other, self.names[path])]),
            "unlink" => _ = self.names.remove(path),
            "close" | "fork" | "exec" | "munmap" | "sync_file_range" | "syncfs_of_proc" => {}
            _ => panic!("{name} cannot succeed"),
        }
    }

    /// A file whose only name is outside of the disk keeps its page cache.
    pub(super) fn lose_power(&mut self) {
        let outside = match self.names.get(OUTSIDE) {
            Some(name @ Name::File(inode)) if self.names.values().filter(|other| *other == name).count() == 1 => {
                Some((*inode, self.inodes[*inode].bytes()))
            }
            _ => None,
        };
        self.node.start(async |_| Ok(()));
        self.node.power_loss_with(Survivors::Names);
        for (number, inode) in self.inodes.iter_mut().enumerate() {
            match &outside {
                Some((outside, cached)) if *outside == number => inode.replace(cached),
                _ => *inode = Inode::new(self.node.disk().look().open(&number.to_string()).unwrap()),
            }
        }
    }

    pub(super) fn files(&self) -> Files {
        PATHS.map(|path| match self.names.get(path) {
            None => Entry::Missing,
            Some(Name::Link(target, _)) => Entry::Link(target.into()),
            Some(Name::File(inode)) => Entry::File(self.inodes[*inode].bytes()),
        })
    }

    fn create(&mut self) -> usize {
        self.inodes.push(Inode::new(self.node.disk().look().create(&self.inodes.len().to_string()).unwrap()));
        self.inodes.len() - 1
    }

    /// Creates the file if it is missing.
    fn resolve(&mut self, path: &'static str) -> usize {
        match self.names.get(path) {
            Some(Name::File(inode)) => *inode,
            Some(Name::Link(target, _)) => self.resolve(target),
            None => {
                self.names.insert(path, Name::File(self.inodes.len()));
                self.create()
            }
        }
    }
}

impl Inode {
    fn new(file: SimFile) -> Inode {
        let inode = Inode { file, synced: Vec::new(), shifted_from: i64::MAX };
        Inode { synced: inode.bytes(), ..inode }
    }

    async fn write(&mut self, open: &Description, call: &Call, length: i64) {
        let appends =
            call.flags & RWF_APPEND != 0 || open.flags.get() & O_APPEND != 0 && call.flags & RWF_NOAPPEND == 0;
        let start = match call.position {
            _ if appends => self.length(),
            -1 => open.position.get(),
            position => position,
        };
        self.file.write_at(start as u64, &call.bytes(length)).unwrap();
        if call.position == -1 {
            open.position.set(start + length);
        }
        if open.flags.get() & O_DSYNC != 0 || call.flags & (RWF_DSYNC | RWF_SYNC) != 0 {
            self.sync_range(start..start + length).await;
        }
    }

    fn truncate(&mut self, length: i64) {
        self.file.set_length(length as u64).unwrap();
        self.synced.truncate(length as usize);
    }

    fn allocate(&mut self, mode: i64, range: Range<i64>) {
        let (mut bytes, start, end) = (self.bytes(), range.start as usize, range.end as usize);
        match mode {
            COLLAPSE_RANGE => drop(bytes.drain(start..end)),
            INSERT_RANGE => drop(bytes.splice(start..start, vec![0; end - start])),
            _ if mode & KEEP_SIZE == 0 => bytes.resize(end.max(bytes.len()), 0),
            _ => {}
        }
        if mode & (PUNCH_HOLE | ZERO_RANGE) != 0 {
            bytes.iter_mut().take(end).skip(start).for_each(|byte| *byte = 0);
        }
        if mode & (COLLAPSE_RANGE | INSERT_RANGE) != 0 {
            self.shifted_from = self.shifted_from.min(range.start);
        }
        self.replace(&bytes);
    }

    async fn sync(&mut self) {
        self.file.sync().await.unwrap();
        *self = Inode::new(self.file.clone());
    }

    async fn sync_range(&mut self, range: Range<i64>) {
        let (cached, mut durable) = (self.bytes(), self.synced.clone());
        durable.resize(cached.len(), 0);
        for range in [range, self.shifted_from..i64::MAX] {
            let [start, end] = [range.start, range.end].map(|position| cached.len().min(position as usize));
            durable[start..end].copy_from_slice(&cached[start..end]);
        }
        self.replace(&durable);
        self.sync().await;
        self.replace(&cached);
    }

    fn replace(&self, bytes: &[u8]) {
        self.file.set_length(bytes.len() as u64).and_then(|()| self.file.write_at(0, bytes)).unwrap();
    }

    fn length(&self) -> i64 {
        self.file.length().unwrap() as i64
    }

    fn bytes(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.length() as usize];
        self.file.read_at(0, &mut bytes).unwrap();
        bytes
    }
}
