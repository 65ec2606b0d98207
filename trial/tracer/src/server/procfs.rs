//! The descriptors and the mappings of a stopped thread. The kernel keeps track of them through `dup`, `fork`, `exec`,
//! `fcntl` and `mremap`, so the tracer does not.

use std::ffi::OsString;
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use nix::libc::{PATH_MAX, c_int};
use nix::unistd::Pid;

use crate::tracee;

#[derive(Clone, Copy)]
pub(super) struct Descriptor(pub(super) Pid, pub(super) c_int);

/// The state of an open file description. See proc_pid_fdinfo(5).
pub(super) struct Description {
    pub(super) position: u64,
    pub(super) flags: c_int,
}

/// A part of a file that is mapped with `MAP_SHARED`.
pub(super) struct Mapped {
    pub(super) inode: u64,
    /// The name by which it was opened, which may be gone.
    pub(super) path: PathBuf,
    pub(super) range: Range<u64>,
}

impl Descriptor {
    pub(super) fn path(self) -> PathBuf {
        format!("/proc/{}/fd/{}", self.0, self.1).into()
    }

    pub(super) fn description(self) -> io::Result<Description> {
        let text = std::fs::read_to_string(format!("/proc/{}/fdinfo/{}", self.0, self.1))?;
        let field = |name, radix| {
            let value = text.lines().find_map(|line| u64::from_str_radix(line.strip_prefix(name)?.trim(), radix).ok());
            value.ok_or(io::ErrorKind::InvalidData)
        };
        Ok(Description { position: field("pos:", 10)?, flags: field("flags:", 8)? as c_int })
    }
}

/// The path in the thread's memory, relative to its working directory.
pub(super) fn path_at(thread: Pid, address: u64) -> PathBuf {
    let bytes = (address..address.saturating_add(PATH_MAX as u64)).map_while(|address| {
        let mut byte = [0];
        (tracee::read(thread, address, &mut byte).is_ok() && byte != [0]).then_some(byte[0])
    });
    PathBuf::from(format!("/proc/{thread}/cwd")).join(OsString::from_vec(bytes.collect()))
}

/// What `msync` covers. See proc_pid_maps(5) and proc_pid_map_files(5).
pub(super) fn mapped_at(thread: Pid, addresses: &Range<u64>) -> io::Result<Vec<Mapped>> {
    let number = |text| u64::from_str_radix(text, 16).ok();
    let maps = std::fs::read(format!("/proc/{thread}/maps"))?;
    let maps = String::from_utf8_lossy(&maps);
    let mapped = maps.lines().filter_map(|line| {
        let [span, access, position, _, inode, path] = line.splitn(6, ' ').collect::<Vec<_>>().try_into().ok()?;
        let (start, end) = span.split_once('-').filter(|_| access.ends_with('s'))?;
        let (start, end, position) = (number(start)?, number(end)?, number(position)?);
        let in_file = |address: u64| position + (address.clamp(start, end) - start);
        let range = in_file(addresses.start)..in_file(addresses.end);
        // The link has the access mode of the descriptor. If that was read-only, Linux syncs nothing.
        let link = || std::fs::symlink_metadata(format!("/proc/{thread}/map_files/{start:x}-{end:x}"));
        if range.is_empty() || link().is_ok_and(|link| link.permissions().readonly()) {
            return None;
        }
        Some(Mapped { inode: inode.parse().ok()?, path: path.trim_start().into(), range })
    });
    Ok(mapped.collect())
}
