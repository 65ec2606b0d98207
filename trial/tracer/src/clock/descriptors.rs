//! What each file descriptor refers to. Files are known by their inodes, which stay the same through dup, fork and
//! exec.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use nix::libc;
use nix::unistd::Pid;

/// `/dev/random` and `/dev/urandom`.
const RANDOM_DEVICES: [u64; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];

/// A file descriptor of a process, with one of its threads. The first thread has no descriptors once it has ended.
#[derive(Clone, Copy)]
pub(super) struct Descriptor {
    pub(super) process: Pid,
    pub(super) thread: Pid,
    pub(super) number: i32,
}

/// A device and an inode.
pub(super) type FileId = (u64, u64);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    File(FileId),
    Socket(u64),
    Pipe(u64),
    Random,
    Other,
}

#[derive(Default)]
pub(super) struct Descriptors(BTreeMap<Pid, BTreeMap<i32, Target>>);

impl Descriptor {
    pub(super) fn path(self) -> String {
        format!("/proc/{}/fd/{}", self.thread, self.number)
    }

    /// None if it is closed.
    pub(super) fn target(self) -> Option<Target> {
        std::fs::metadata(self.path()).ok().as_ref().map(Target::of)
    }

    /// Such as `TCP`, `UDPv6` or `UNIX-STREAM`.
    pub(super) fn has_protocol(self, prefix: &str) -> bool {
        let mut name = [0; 32];
        rustix::fs::getxattr(self.path(), "system.sockprotoname", &mut name).is_ok()
            && name.starts_with(prefix.as_bytes())
    }
}

impl Target {
    fn of(file: &Metadata) -> Target {
        match file.file_type() {
            kind if kind.is_socket() => Target::Socket(file.ino()),
            kind if kind.is_fifo() => Target::Pipe(file.ino()),
            kind if kind.is_char_device() && RANDOM_DEVICES.contains(&file.rdev()) => Target::Random,
            kind if kind.is_file() || kind.is_dir() => Target::File((file.dev(), file.ino())),
            _ => Target::Other,
        }
    }
}

impl Descriptors {
    pub(super) fn target(&mut self, descriptor: Descriptor) -> Target {
        let known = self.0.entry(descriptor.process).or_default();
        let cached = known.get(&descriptor.number).copied();
        let found = || descriptor.target().inspect(|target| _ = known.insert(descriptor.number, *target));
        cached.or_else(found).unwrap_or(Target::Other)
    }

    pub(super) fn close(&mut self, descriptor: Descriptor) {
        self.0.entry(descriptor.process).or_default().remove(&descriptor.number);
    }

    /// The process has closed any number of them.
    pub(super) fn forget(&mut self, process: Pid) {
        self.0.remove(&process);
    }
}

/// A descriptor of each socket that these processes have open.
pub(super) fn open_sockets(processes: &BTreeMap<Pid, Pid>) -> BTreeMap<u64, Descriptor> {
    let mut sockets = BTreeMap::new();
    for (&process, &thread) in processes {
        let entries = std::fs::read_dir(format!("/proc/{thread}/fd")).into_iter().flatten().flatten();
        for number in entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()) {
            let descriptor = Descriptor { process, thread, number };
            if let Some(Target::Socket(inode)) = descriptor.target() {
                sockets.insert(inode, descriptor);
            }
        }
    }
    sockets
}
