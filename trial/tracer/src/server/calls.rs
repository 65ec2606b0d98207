//! The system calls of a [`Server`](crate::Server) that stop at the tracer, and what each means for its disk.
//!
//! `sync_file_range`, `close`, `munmap` and `O_DIRECT` make nothing durable, and names always survive. So those calls
//! do not stop.

use std::collections::BTreeMap;
use std::io;

use nix::errno::Errno;
use nix::libc::{self, c_int, c_long};
use nix::unistd::Pid;
use seccompiler::{BackendError, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompRule};

use super::connect::{Redirected, redirect};
use super::content::{Content, END, Step, SyncResult};
use super::disk::{Disk, FileId, Sync, unless_gone};
use super::procfs::{Description, Descriptor, mapped_at, path_at};
use crate::tracee::{self, Registers};

const PAGE_BYTES: u64 = 4_096;

const ALWAYS: &[c_long] = &[
    libc::SYS_connect,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_pwrite64,
    libc::SYS_pwritev,
    libc::SYS_pwritev2,
    libc::SYS_sendfile,
    libc::SYS_splice,
    libc::SYS_copy_file_range,
    libc::SYS_fallocate,
    libc::SYS_ftruncate,
    libc::SYS_truncate,
    libc::SYS_creat,
    libc::SYS_openat2,
    libc::SYS_fsync,
    libc::SYS_fdatasync,
    libc::SYS_syncfs,
    libc::SYS_sync,
    libc::SYS_io_setup,
    libc::SYS_io_uring_setup,
    libc::SYS_io_uring_enter,
];

/// Calls that stop if the argument with this index has this flag.
const WITH_FLAG: &[(c_long, u8, c_int)] = &[
    (libc::SYS_open, 1, libc::O_TRUNC),
    (libc::SYS_openat, 2, libc::O_TRUNC),
    (libc::SYS_open_by_handle_at, 2, libc::O_TRUNC),
    // `MAP_SHARED_VALIDATE` has this bit too.
    (libc::SYS_mmap, 3, libc::MAP_SHARED),
    (libc::SYS_msync, 2, libc::MS_SYNC),
];

/// What is left to do when a call returns.
pub(super) enum AtExit {
    Connect(Redirected),
    Change(FileId, Change),
    TruncateByName { length: u64, step: Step },
    OpenAndTruncate(Step),
    Sync(Sync),
}

pub(super) enum Change {
    Write { start: u64, cursor: Cursor, is_synced: bool },
    Truncate { length: u64, step: Step },
    Allocate { mode: c_int, start: u64, length: u64 },
    Map { length: u64 },
    Reflink,
}

/// What decides the position of a write. Other threads can move the last two between the stop and the write.
pub(super) enum Cursor {
    Argument,
    EndOfFile,
    Of(Descriptor),
}

pub(super) fn filter() -> Result<Vec<u8>, BackendError> {
    let rule = |index, operator, value| {
        SeccompRule::new(vec![SeccompCondition::new(index, SeccompCmpArgLen::Dword, operator, value)?])
    };
    let mut rules: BTreeMap<c_long, Vec<SeccompRule>> = ALWAYS.iter().map(|number| (*number, Vec::new())).collect();
    for &(number, index, flag) in WITH_FLAG {
        rules.insert(number, vec![rule(index, SeccompCmpOp::MaskedEq(flag as u64), flag as u64)?]);
    }
    for request in [libc::FICLONE, libc::FICLONERANGE] {
        rules.entry(libc::SYS_ioctl).or_default().push(rule(1, SeccompCmpOp::Eq, u64::from(request as u32))?);
    }
    crate::calls::compile(rules)
}

/// Handles a call that is about to run.
pub(super) fn enter(thread: Pid, disk: &mut Disk, ports: &BTreeMap<u16, u16>) -> Option<AtExit> {
    let registers = Registers::of(thread).ok()?;
    if registers.number() == libc::SYS_connect {
        return redirect(thread, registers.arguments()[1], ports).ok()?.map(AtExit::Connect);
    }
    match unless_gone(enter_file_call(thread, &registers, disk)) {
        // With a bad descriptor or a bad address, the call fails too.
        Ok(at_exit) => {
            let at_exit = at_exit??;
            if !at_exit.lacks_space(disk) {
                return Some(at_exit);
            }
            let _it_was_killed = registers.with_number(-1).with_result(-i64::from(libc::ENOSPC)).store(thread);
        }
        Err(error) if error.raw_os_error() == Some(libc::EFAULT) => {}
        Err(error) => report(thread, disk, &error),
    }
    None
}

fn enter_file_call(thread: Pid, registers: &Registers, disk: &mut Disk) -> io::Result<Option<AtExit>> {
    let ([first, second, third, fourth, fifth, sixth], step) = (registers.arguments(), disk.next_step());
    let descriptor = |number: u64| Descriptor(thread, number as c_int);
    let word_at = |address| tracee::read_words(thread, address).map(|[word]| word.cast_unsigned());
    let mut change = |of, change| Ok(disk.follow(&descriptor(of).path())?.map(|file| AtExit::Change(file, change)));
    let sync = |begun: io::Result<Sync>| begun.map(|sync| Some(AtExit::Sync(sync)));
    match registers.number() {
        libc::SYS_write | libc::SYS_writev | libc::SYS_sendfile => enter_write(disk, descriptor(first), None, 0),
        libc::SYS_pwrite64 | libc::SYS_pwritev => enter_write(disk, descriptor(first), Some(fourth), 0),
        libc::SYS_pwritev2 => {
            enter_write(disk, descriptor(first), (fourth.cast_signed() != -1).then_some(fourth), sixth as c_int)
        }
        libc::SYS_splice | libc::SYS_copy_file_range => {
            enter_write(disk, descriptor(third), (fourth != 0).then(|| word_at(fourth)).transpose()?, 0)
        }
        libc::SYS_ioctl => change(first, Change::Reflink),
        libc::SYS_fallocate => change(first, Change::Allocate { mode: second as c_int, start: third, length: fourth }),
        libc::SYS_ftruncate => change(first, Change::Truncate { length: second, step }),
        // The protection does not matter, because `mprotect` can change it.
        libc::SYS_mmap
            if fourth as c_int & libc::MAP_ANONYMOUS == 0
                && descriptor(fifth).description()?.flags & libc::O_ACCMODE == libc::O_RDWR =>
        {
            change(fifth, Change::Map { length: second })
        }
        libc::SYS_truncate => {
            let _the_path_may_be_bad = disk.follow(&path_at(thread, first));
            // A path through `/proc/self` leads the tracer to another file.
            disk.add_files_in_directory()?;
            Ok(Some(AtExit::TruncateByName { length: second, step }))
        }
        libc::SYS_openat2 if word_at(third)? as c_int & libc::O_TRUNC == 0 => Ok(None),
        libc::SYS_creat | libc::SYS_open | libc::SYS_openat | libc::SYS_openat2 | libc::SYS_open_by_handle_at => {
            Ok(Some(AtExit::OpenAndTruncate(step)))
        }
        libc::SYS_fsync | libc::SYS_fdatasync => {
            disk.follow(&descriptor(first).path())?.map_or(Ok(None), |file| sync(disk.begin_sync(vec![(file, None)])))
        }
        libc::SYS_msync => {
            let end = first.saturating_add(second.checked_next_multiple_of(PAGE_BYTES).unwrap_or(0));
            sync(disk.begin_sync_of_mappings(mapped_at(thread, &(first..end))?))
        }
        libc::SYS_syncfs => sync(disk.begin_sync_of_file_system(&descriptor(first).path())),
        libc::SYS_sync => sync(disk.begin_sync_of_all()),
        libc::SYS_io_setup => Err(io::Error::other("it uses Linux AIO")),
        libc::SYS_io_uring_setup | libc::SYS_io_uring_enter => Err(io::Error::other("it uses io_uring")),
        _ => Ok(None),
    }
}

/// `options` are the flags of pwritev2(2).
fn enter_write(disk: &mut Disk, to: Descriptor, at: Option<u64>, options: c_int) -> io::Result<Option<AtExit>> {
    let Some(file) = disk.follow(&to.path())? else { return Ok(None) };
    let Description { position, flags } = to.description()?;
    let appends = options & libc::RWF_APPEND != 0 || flags & libc::O_APPEND != 0 && options & libc::RWF_NOAPPEND == 0;
    let (start, cursor) = match at {
        // On Linux, even `pwrite` appends.
        _ if appends => (disk.length(file)?, Cursor::EndOfFile),
        Some(position) => (position, Cursor::Argument),
        None => (position, Cursor::Of(to)),
    };
    // `O_SYNC` has the bit of `O_DSYNC` too.
    let is_synced = flags & libc::O_DSYNC != 0 || options & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0;
    Ok(Some(AtExit::Change(file, Change::Write { start, cursor, is_synced })))
}

impl AtExit {
    fn lacks_space(&self, disk: &Disk) -> bool {
        let (file, start) = match *self {
            AtExit::Change(file, Change::Write { start, .. }) => (file, start),
            AtExit::Change(file, Change::Allocate { mode: 0 | libc::FALLOC_FL_KEEP_SIZE, start, .. }) => (file, start),
            _ => return false,
        };
        disk.is_full_at(file, start).unwrap_or(true)
    }

    pub(super) fn finish(self, thread: Pid, disk: &mut Disk) {
        let Ok(result) = Registers::of(thread).map(|registers| registers.result()) else { return self.abandon(disk) };
        let result = u64::try_from(result).map_err(|_| Errno::from_raw(-result as c_int));
        if let Err(error) = self.apply(thread, result, disk) {
            report(thread, disk, &error);
            self.abandon(disk);
        }
    }

    fn apply(&self, thread: Pid, result: nix::Result<u64>, disk: &mut Disk) -> io::Result<()> {
        match (self, result) {
            (AtExit::Connect(redirected), _) => drop(redirected.restore(thread)),
            (AtExit::Sync(sync), Ok(_)) => disk.end_sync(sync, SyncResult::Succeeded),
            (AtExit::Sync(sync), Err(Errno::EIO | Errno::ENOSPC | Errno::EDQUOT)) => {
                disk.end_sync(sync, SyncResult::Failed);
            }
            (AtExit::Sync(_) | AtExit::Change(..), Err(_)) => self.abandon(disk),
            (AtExit::Change(file, change), Ok(result)) => change.apply(*file, result, disk)?,
            (AtExit::TruncateByName { length, step }, Ok(_)) => disk.find_truncation(*length, *step),
            (AtExit::OpenAndTruncate(step), Ok(number)) => {
                let opened = Descriptor(thread, number as c_int);
                match disk.follow(&opened.path())? {
                    // With `O_PATH`, the kernel ignores `O_TRUNC`.
                    Some(file) if opened.description()?.flags & libc::O_PATH == 0 => {
                        disk.change(file, 0, |content| content.mark_truncated(0, *step));
                    }
                    None if Registers::of(thread).is_err() => self.abandon(disk),
                    _ => {}
                }
            }
            (AtExit::TruncateByName { .. } | AtExit::OpenAndTruncate(_), Err(_)) => {}
        }
        Ok(())
    }

    /// The call may have done any part of its work, which a later sync must cover.
    pub(super) fn abandon(&self, disk: &mut Disk) {
        match self {
            AtExit::Connect(_) => {}
            AtExit::Change(file, _) => disk.change(*file, 0, |content| content.mark_dirty(0..END)),
            AtExit::TruncateByName { length, step } => disk.find_truncation(*length, *step),
            AtExit::OpenAndTruncate(step) => disk.find_truncation(0, *step),
            AtExit::Sync(sync) => disk.end_sync(sync, SyncResult::Abandoned),
        }
    }
}

impl Change {
    /// The call has succeeded with `result`.
    fn apply(&self, file: FileId, result: u64, disk: &mut Disk) -> io::Result<()> {
        match *self {
            Change::Write { .. } if result == 0 => {}
            Change::Write { start, ref cursor, is_synced } => {
                let end = match cursor {
                    Cursor::Argument => Some(start + result),
                    Cursor::EndOfFile => Some(disk.length(file)?),
                    Cursor::Of(descriptor) => unless_gone(descriptor.description())?.map(|now| now.position),
                };
                // If other threads have written too, the bytes are somewhere between. After a seek, they are anywhere.
                let range = end.filter(|end| start + result <= *end).map_or(0..END, |end| start..end);
                disk.change(file, result, |content| content.mark_dirty(range.clone()));
                if is_synced {
                    let sync = disk.begin_sync(vec![(file, Some(range))])?;
                    disk.end_sync(&sync, SyncResult::Succeeded);
                }
            }
            Change::Truncate { length, step } => disk.change(file, 0, |content| content.mark_truncated(length, step)),
            Change::Allocate { mode, start, length } => disk.change(file, 0, |content| {
                if mode & (libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE) != 0 {
                    content.mark_shifted(start);
                    content.mark_dirty(start..END);
                } else if mode & !libc::FALLOC_FL_KEEP_SIZE != 0 {
                    content.mark_dirty(start..start + length);
                }
            }),
            Change::Map { length } => disk.change(file, length, Content::mark_mapped),
            Change::Reflink => disk.change(file, disk.length(file)?, |content| content.mark_dirty(0..END)),
        }
        Ok(())
    }
}

/// Makes the next power loss fail, unless the cause of the error is that the thread was killed.
fn report(thread: Pid, disk: &mut Disk, error: &io::Error) {
    if Registers::of(thread).is_ok() {
        disk.cannot_observe(format!("the writes and syncs of the process cannot be followed: {error}"));
    }
}
