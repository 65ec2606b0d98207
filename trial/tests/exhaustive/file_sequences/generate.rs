//! Random file operations. They take no account of the state, so many fail, and those must have no effect.

use sim::{Stream, Streams};

pub(super) const PAGE: i64 = 4_096;
const MAPPING_BYTES: i64 = 4 * PAGE;
const SLOTS: u64 = 3;

/// The last is outside of the disk. All have the same depth, so a symbolic link keeps its meaning when it moves.
pub(super) const PATHS: [&str; 5] = ["../../disk/a/x", "../../disk/a/y", "../../disk/b/x", "../../disk/b/y", OUTSIDE];
pub(super) const OUTSIDE: &str = "../../other/a/x";

const O_WRONLY: i64 = 0o1;
pub(super) const O_RDWR: i64 = 0o2;
const O_CREAT: i64 = 0o100;
pub(super) const O_TRUNC: i64 = 0o1000;
pub(super) const O_APPEND: i64 = 0o2000;
pub(super) const O_DSYNC: i64 = 0o10000;
const O_SYNC: i64 = 0o4010000;
pub(super) const RWF_DSYNC: i64 = 2;
pub(super) const RWF_SYNC: i64 = 4;
pub(super) const RWF_APPEND: i64 = 16;
pub(super) const RWF_NOAPPEND: i64 = 32;
pub(super) const KEEP_SIZE: i64 = 1;
pub(super) const PUNCH_HOLE: i64 = 2;
pub(super) const COLLAPSE_RANGE: i64 = 8;
pub(super) const ZERO_RANGE: i64 = 16;
pub(super) const INSERT_RANGE: i64 = 32;
pub(super) const MAP_SHARED: i64 = 1;
const MAP_PRIVATE: i64 = 2;
const MS_ASYNC: i64 = 1;
pub(super) const MS_SYNC: i64 = 4;

/// With their weights. `sync` and `syncfs` wait for the writes of the whole machine.
pub(super) const NAMES: [(usize, &str); 4] = [
    (40, "store msync mmap fallocate pwritev2 fsync"),
    (
        16,
        "write writev pwrite pwritev sendfile copy_file_range splice ftruncate truncate lseek fdatasync rename unlink",
    ),
    (
        6,
        "open openat openat2 creat tmpfile close dup setfl fork exec munmap sync_file_range fsync_of_path \
         fsync_of_directory syncfs_of_proc link linkat symlink exchange",
    ),
    (1, "sync syncfs"),
];

#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    /// Decides the bytes that it writes.
    pub(super) number: i64,
    pub(super) name: &'static str,
    /// That of a descriptor, and of a mapping.
    pub(super) slot: i64,
    /// -1 stands for the position of the descriptor. For `dup`, it is the new slot.
    pub(super) position: i64,
    pub(super) length: i64,
    pub(super) flags: i64,
    pub(super) path: &'static str,
    pub(super) other: &'static str,
}

/// One start of the program.
#[derive(Clone, Debug)]
pub(super) struct Process {
    pub(super) calls: Vec<Call>,
    /// Otherwise it only exits, and the next process can sync what it has written.
    pub(super) loses_power: bool,
}

pub(super) fn sequence(seed: u64) -> Vec<Process> {
    let random = &mut Streams::new(seed).stream("file operations");
    // Each sequence has its own mix. Otherwise nearly every file would be mapped.
    let names = NAMES.iter().flat_map(|(weight, names)| names.split(' ').map(|name| vec![name; *weight]));
    let names: Vec<&str> = names.filter(|_| random.chance(0.6)).flatten().collect();
    let processes = (0..random.between(1..5)).rev().map(|left| {
        let mut calls: Vec<Call> = (0..SLOTS as i64).map(|slot| Call { slot, ..call("openat", random) }).collect();
        // Chance alone rarely stores into the synced part of a file.
        if seed % 2 == 1 {
            let names = ["fallocate", "pwrite", "fsync", "mmap", "store", "msync", "store"];
            calls.extend(names.map(|name| Call { slot: 0, ..call(name, random) }));
        }
        calls.extend((0..random.between(1..60)).map(|_| call(random.pick(&names).unwrap(), random)));
        Process { calls, loses_power: left == 0 || random.chance(0.7) }
    });
    processes.collect()
}

fn call(name: &'static str, random: &mut Stream) -> Call {
    let [number, slot, other_slot, anywhere, few, many, pages] =
        [251, SLOTS, SLOTS, 2 * PAGE as u64, 20, 2 * PAGE as u64, 3].map(|end| random.below(end) as i64);
    let [path, other] = [(); 2].map(|()| *random.pick(&PATHS).unwrap());
    let mut pick = |values: &[i64]| *random.pick(values).unwrap();
    let flags = match name {
        "open" | "openat" | "openat2" => {
            pick(&[O_RDWR, O_RDWR, O_RDWR, O_RDWR, O_RDWR, O_WRONLY, 0])
                | pick(&[O_CREAT, O_CREAT, O_CREAT, O_CREAT, O_CREAT | O_TRUNC, O_TRUNC, 0])
                | pick(&[0, 0, 0, O_APPEND])
                | pick(&[0, 0, 0, 0, 0, O_DSYNC, O_SYNC])
        }
        "creat" => O_TRUNC,
        "tmpfile" => O_RDWR,
        "setfl" => pick(&[0, O_APPEND, O_SYNC]),
        "pwritev2" => pick(&[0, 0, RWF_DSYNC, RWF_SYNC]) | pick(&[0, 0, RWF_APPEND, RWF_NOAPPEND]),
        "fallocate" => pick(&[
            0,
            KEEP_SIZE,
            PUNCH_HOLE | KEEP_SIZE,
            ZERO_RANGE,
            ZERO_RANGE | KEEP_SIZE,
            COLLAPSE_RANGE,
            INSERT_RANGE,
        ]),
        "mmap" => pick(&[MAP_SHARED, MAP_SHARED, MAP_SHARED | MAP_PRIVATE, MAP_PRIVATE]),
        "msync" => pick(&[MS_SYNC, MS_SYNC, MS_SYNC, MS_ASYNC, MS_SYNC | MS_ASYNC]),
        _ => 0,
    };
    let (aligned, length) = (pages * PAGE, pick(&[few, many, many, PAGE]));
    let (position, length) = match name {
        "dup" => (other_slot, 0),
        "write" | "writev" | "sendfile" => (-1, length),
        "pwritev2" | "copy_file_range" | "splice" => (pick(&[-1, anywhere, aligned]), length),
        "mmap" | "munmap" => (pick(&[0, aligned]), MAPPING_BYTES),
        "msync" => (pick(&[0, aligned, aligned, anywhere]), length),
        "fallocate" if flags & (COLLAPSE_RANGE | INSERT_RANGE) != 0 => (aligned, pick(&[PAGE, length])),
        _ => (pick(&[anywhere, anywhere, aligned]), length),
    };
    Call { number, name, slot, position, length, flags, path, other }
}

impl Call {
    /// For `calls.c`.
    pub(super) fn line(&self) -> String {
        let Call { number, name, slot, position, length, flags, path, other } = self;
        format!("{number} {name} {slot} {position} {length} {flags} {path} {other}\n")
    }

    pub(super) fn bytes(&self, length: i64) -> Vec<u8> {
        (0..length).map(|at| ((self.number + at) % 251 + 1) as u8).collect()
    }
}
