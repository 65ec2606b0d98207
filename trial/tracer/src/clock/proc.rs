//! What `/proc` says about a thread. See proc(5).

use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use nix::libc::{self, c_int};
use nix::unistd::Pid;

/// A thread's file stays open only while the descriptors are this low. A login shell allows 1,024.
const DESCRIPTOR_MAX: i32 = 512;
/// See signal(7).
const IGNORED_BY_DEFAULT: u64 = bit(libc::SIGCHLD) | bit(libc::SIGCONT) | bit(libc::SIGURG) | bit(libc::SIGWINCH);

const fn bit(signal: c_int) -> u64 {
    1_u64.wrapping_shl(signal.wrapping_sub(1).cast_unsigned())
}

/// The file `status`. It is empty if the thread has ended.
pub(super) struct Status(String);

impl Status {
    pub(super) fn of(thread: Pid) -> Status {
        Status(String::from_utf8_lossy(&std::fs::read(format!("/proc/{thread}/status")).unwrap_or_default()).into())
    }

    pub(super) fn field(&self, name: &str) -> &str {
        self.0.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default().trim()
    }

    fn signals(&self, name: &str) -> u64 {
        u64::from_str_radix(self.field(name), 16).unwrap_or(0)
    }

    fn pending(&self) -> u64 {
        self.signals("SigPnd:") | self.signals("ShdPnd:")
    }

    pub(super) fn has_pending(&self, signal: c_int) -> bool {
        self.pending() & bit(signal) != 0
    }

    /// Whether this thread would run a handler for the signal now.
    pub(super) fn handles(&self, signal: c_int) -> bool {
        self.signals("SigCgt:") & !self.signals("SigBlk:") & bit(signal) != 0 && !self.field("State:").starts_with('Z')
    }

    /// None without a signal to deliver.
    pub(super) fn ignores_pending_signals(&self) -> Option<bool> {
        let ignored = self.signals("SigIgn:") | IGNORED_BY_DEFAULT & !self.signals("SigCgt:");
        let due = self.pending() & !self.signals("SigBlk:");
        (due != 0).then_some(due & !ignored == 0)
    }
}

/// The file `stat`.
pub(super) struct Stat(Pid, Option<File>);

impl Stat {
    pub(super) fn of(thread: Pid) -> Stat {
        Stat(thread, open_stat(thread).filter(|file| file.as_raw_fd() < DESCRIPTOR_MAX))
    }

    /// The letter of the thread's state, or none if it is gone.
    pub(super) fn state(&self) -> Option<u8> {
        // Enough for the id, the name in parentheses, and the state.
        let mut start = [0; 40];
        let length = match &self.1 {
            Some(file) => file.read_at(&mut start, 0),
            None => open_stat(self.0)?.read_at(&mut start, 0),
        };
        let start = &start[..length.ok()?];
        start.get(start.iter().rposition(|byte| *byte == b')')? + 2).copied()
    }
}

/// The file of the process would add up the times of all its threads.
fn open_stat(thread: Pid) -> Option<File> {
    File::open(format!("/proc/{thread}/task/{thread}/stat")).ok()
}

/// Waits until a thread that is shown as asleep has left its run queue, or runs on.
pub(super) fn is_running(thread: Pid) -> bool {
    std::fs::read(format!("/proc/{thread}/syscall")).is_ok_and(|call| call.starts_with(b"running"))
}

pub(super) fn udp_port(thread: Pid, inode: u64, is_ipv6: bool) -> Option<u16> {
    let table = std::fs::read_to_string(format!("/proc/{thread}/net/{}", if is_ipv6 { "udp6" } else { "udp" })).ok()?;
    let inode = inode.to_string();
    let row = table.lines().find(|row| row.split_whitespace().nth(9) == Some(&inode))?;
    u16::from_str_radix(row.split_whitespace().nth(1)?.split_once(':')?.1, 16).ok()
}

pub(super) fn program_name(thread: Pid) -> String {
    let program = std::fs::read_link(format!("/proc/{thread}/exe")).ok();
    let name = program.as_deref().and_then(|path| path.file_name());
    name.map_or_else(|| "a program".into(), |name| name.as_encoded_bytes().escape_ascii().to_string())
}
