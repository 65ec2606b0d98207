//! The times of files, as `stat` and `statx` report them. On disk they stay real.
//!
//! The kernel's stamps are too coarse to translate: one of its ticks can span simulated minutes. So the tracer notes
//! the simulated time of each change that it sees, and translates only the stamps of other changes.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nix::libc::{self, c_long};

use super::call::Call;
use super::descriptors::FileId;
use super::nanoseconds;
use crate::page::{Base, PAGE_BYTES, Page, SECOND};
use crate::tracee;

const SYS_FCHMODAT2: c_long = 452;
/// How often the two clocks are compared, in real time.
const SAMPLE_INTERVAL: i64 = 1_000_000;

/// Indexes of a file's times.
const ACCESSED: usize = 0;
const MODIFIED: usize = 1;
const CHANGED: usize = 2;
const BORN: usize = 3;
const WRITTEN: &[usize] = &[MODIFIED, CHANGED];
const CREATED: &[usize] = &[ACCESSED, MODIFIED, CHANGED, BORN];

pub(super) struct FileTimes {
    changes: BTreeMap<(FileId, usize), Change>,
    /// Pairs of the real and the simulated date.
    samples: Vec<(i64, i64)>,
    /// Older stamps are reported as they are.
    since: i64,
}

#[derive(Clone, Copy)]
enum Change {
    /// A later stamp than `real` is from another change.
    At { real: i64, simulated: i64 },
    /// The program has chosen this stamp.
    To(i64),
}

/// Where a call names a file: the indexes of its directory's descriptor and of its path.
type Name = (Option<usize>, Option<usize>);

const DESCRIPTOR: Name = (Some(0), None);
const PATH: Name = (None, Some(0));
const PATH_AT: Name = (Some(0), Some(1));

impl FileTimes {
    pub(super) fn new(page: &Page) -> FileTimes {
        let now = real_date();
        FileTimes { changes: BTreeMap::new(), samples: vec![(now, page.now(Base::Wall))], since: now }
    }

    /// Files that have changed between `since` and the start get the date of the start.
    pub(super) fn include(&mut self, since: SystemTime) {
        self.since = nanoseconds(since.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
    }

    pub(super) fn sample(&mut self, page: &Page) {
        let now = real_date();
        if self.samples.last().is_none_or(|(last, _)| last + SAMPLE_INTERVAL < now) {
            self.samples.push((now, page.now(Base::Wall)));
        }
    }

    /// At the entry of a call: whether it opens a file that does not exist yet.
    pub(super) fn creates_file(call: &Call) -> bool {
        let creating = open_flags(call).filter(|(_, flags)| flags & libc::O_CREAT != 0);
        creating.is_some_and(|(name, _)| path(call, name).is_some_and(|path| !path.exists()))
    }

    /// The call has succeeded.
    pub(super) fn leave(&mut self, call: &Call, result: i64, has_created: bool, page: &Page) -> nix::Result<()> {
        let (changed, entries): (Option<(Name, &[usize])>, &[Name]) = match call.number() {
            libc::SYS_stat | libc::SYS_lstat | libc::SYS_fstat => return self.correct_stat(call, 1, page),
            libc::SYS_newfstatat => return self.correct_stat(call, 2, page),
            libc::SYS_statx => return self.correct_statx(call, page),
            libc::SYS_utime | libc::SYS_utimes => return self.set_times(call, PATH, 1, page),
            libc::SYS_futimesat | libc::SYS_utimensat => return self.set_times(call, PATH_AT, 2, page),
            libc::SYS_pwrite64 | libc::SYS_pwritev | libc::SYS_pwritev2 | libc::SYS_ftruncate | libc::SYS_fallocate => {
                (Some((DESCRIPTOR, WRITTEN)), &[])
            }
            libc::SYS_copy_file_range | libc::SYS_splice => (Some(((Some(2), None), WRITTEN)), &[]),
            libc::SYS_truncate => (Some((PATH, WRITTEN)), &[]),
            libc::SYS_fchmod | libc::SYS_fchown => (Some((DESCRIPTOR, &[CHANGED])), &[]),
            libc::SYS_chmod | libc::SYS_chown => (Some((PATH, &[CHANGED])), &[]),
            libc::SYS_fchmodat | SYS_FCHMODAT2 | libc::SYS_fchownat => (Some((PATH_AT, &[CHANGED])), &[]),
            libc::SYS_mkdir | libc::SYS_mknod => (Some((PATH, CREATED)), &[PATH]),
            libc::SYS_mkdirat | libc::SYS_mknodat => (Some((PATH_AT, CREATED)), &[PATH_AT]),
            libc::SYS_unlink | libc::SYS_rmdir => (None, &[PATH]),
            libc::SYS_unlinkat => (None, &[PATH_AT]),
            libc::SYS_link => (Some(((None, Some(1)), &[CHANGED])), &[(None, Some(1))]),
            libc::SYS_linkat => (Some(((Some(2), Some(3)), &[CHANGED])), &[(Some(2), Some(3))]),
            libc::SYS_rename => (Some(((None, Some(1)), &[CHANGED])), &[PATH, (None, Some(1))]),
            libc::SYS_renameat | libc::SYS_renameat2 => {
                (Some(((Some(2), Some(3)), &[CHANGED])), &[PATH_AT, (Some(2), Some(3))])
            }
            _ => {
                let Some((name, flags)) = open_flags(call) else { return Ok(()) };
                let is_new = has_created || flags & libc::O_TMPFILE == libc::O_TMPFILE;
                if is_new || flags & libc::O_TRUNC != 0 {
                    let file = identify(call.descriptor(result as i32).path().as_ref());
                    self.note(file, if is_new { CREATED } else { WRITTEN }, page);
                }
                (None, if has_created { &[name] } else { &[] })
            }
        };
        if let Some((name, times)) = changed {
            self.note(path(call, name).and_then(|path| identify(&path)), times, page);
        }
        for name in entries {
            self.note(path(call, *name).and_then(|path| identify(path.parent()?)), WRITTEN, page);
        }
        Ok(())
    }

    pub(super) fn written(&mut self, file: FileId, page: &Page) {
        self.note(Some(file), WRITTEN, page);
    }

    fn note(&mut self, file: Option<FileId>, times: &[usize], page: &Page) {
        let change = Change::At { real: real_date(), simulated: page.now(Base::Wall) };
        self.changes.extend(times.iter().filter_map(|time| Some(((file?, *time), change))));
    }

    /// See utimensat(2). `argument` points to the two times, or is null for the current time.
    fn set_times(&mut self, call: &Call, name: Name, argument: usize, page: &Page) -> nix::Result<()> {
        let Some(file) = path(call, name).and_then(|path| path.metadata().ok()) else { return Ok(()) };
        let [_, accessed, _, modified] = match call.arguments()[argument] {
            0 => [libc::UTIME_NOW; 4],
            address if call.number() == libc::SYS_utimensat => tracee::read_words(call.thread, address)?,
            _ => [0; 4],
        };
        let id = (file.dev(), file.ino());
        for (time, wanted, stamp) in [
            (ACCESSED, accessed, join(file.atime(), file.atime_nsec())),
            (MODIFIED, modified, join(file.mtime(), file.mtime_nsec())),
            (CHANGED, libc::UTIME_NOW, 0),
        ] {
            match wanted {
                libc::UTIME_OMIT => {}
                libc::UTIME_NOW => self.note(Some(id), &[time], page),
                _ => _ = self.changes.insert((id, time), Change::To(stamp)),
            }
        }
        Ok(())
    }

    fn correct_stat(&mut self, call: &Call, argument: usize, page: &Page) -> nix::Result<()> {
        let address = call.arguments()[argument];
        let words: [i64; 15] = tracee::read_words(call.thread, address)?;
        let file = (words[0].cast_unsigned(), words[1].cast_unsigned());
        self.correct((call, address, words), file, &[(ACCESSED, 9), (MODIFIED, 11), (CHANGED, 13)], page)
    }

    fn correct_statx(&mut self, call: &Call, page: &Page) -> nix::Result<()> {
        let address = call.arguments()[4];
        let words: [i64; 18] = tracee::read_words(call.thread, address)?;
        let file = (libc::makedev(words[17] as u32, (words[17] >> 32) as u32), words[4].cast_unsigned());
        self.correct((call, address, words), file, &[(ACCESSED, 8), (BORN, 10), (CHANGED, 12), (MODIFIED, 14)], page)
    }

    /// `places` has the word at which each time begins.
    fn correct<const N: usize>(
        &mut self,
        (call, address, words): (&Call, u64, [i64; N]),
        file: FileId,
        places: &[(usize, usize)],
        page: &Page,
    ) -> nix::Result<()> {
        let mut corrected = words;
        for &(time, word) in places {
            if let Some(simulated) = self.translate((file, time), join(words[word], words[word + 1]), page) {
                (corrected[word], corrected[word + 1]) = (simulated / SECOND, simulated % SECOND);
            }
        }
        if corrected == words { Ok(()) } else { tracee::write_words(call.thread, address, corrected) }
    }

    fn translate(&mut self, time: (FileId, usize), stamp: i64, page: &Page) -> Option<i64> {
        match self.changes.get(&time) {
            Some(Change::At { real, simulated }) if stamp <= *real => Some(*simulated),
            Some(Change::To(chosen)) if stamp == *chosen => None,
            _ if stamp < self.since || real_date() < stamp => None,
            _ => {
                let next = self.samples.partition_point(|(real, _)| *real < stamp);
                if next == self.samples.len() {
                    self.samples.push((real_date(), page.now(Base::Wall)));
                }
                Some(self.samples[next].1)
            }
        }
    }
}

fn open_flags(call: &Call) -> Option<(Name, i32)> {
    match call.number() {
        libc::SYS_creat => Some((PATH, libc::O_CREAT | libc::O_TRUNC)),
        libc::SYS_open => Some((PATH, call.int(1))),
        libc::SYS_openat => Some((PATH_AT, call.int(2))),
        libc::SYS_openat2 => Some((PATH_AT, call.read_int(call.arguments()[2]).ok()?)),
        _ => None,
    }
}

/// The path under which the tracer finds the file.
fn path(call: &Call, (directory, name): Name) -> Option<PathBuf> {
    let directory = match directory.map(|index| call.int(index)) {
        None | Some(libc::AT_FDCWD) => format!("/proc/{}/cwd", call.thread),
        Some(number) => call.descriptor(number).path(),
    };
    let mut bytes = Vec::new();
    if let Some(start) = name.map(|index| call.arguments()[index]).filter(|address| *address != 0) {
        // The page after its end may not exist.
        while !bytes.contains(&0) && bytes.len() < libc::PATH_MAX as usize {
            let address = start + bytes.len() as u64;
            bytes.extend(call.read(address, PAGE_BYTES - address as usize % PAGE_BYTES).ok()?);
        }
        bytes.truncate(bytes.iter().position(|byte| *byte == 0)?);
    }
    Some(if bytes.is_empty() { directory.into() } else { Path::new(&directory).join(OsString::from_vec(bytes)) })
}

pub(super) fn identify(path: &Path) -> Option<FileId> {
    path.metadata().ok().map(|file| (file.dev(), file.ino()))
}

fn join(seconds: i64, nanoseconds: i64) -> i64 {
    seconds.saturating_mul(SECOND).saturating_add(nanoseconds)
}

fn real_date() -> i64 {
    nanoseconds(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}
