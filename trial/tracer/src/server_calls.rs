//! The system calls of a [`Server`](crate::Server) that stop at the tracer: connections, overwrites and syncs.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;

use nix::libc::{self, c_long};
use nix::unistd::Pid;
use seccompiler::{BackendError, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompRule};

use crate::disk::{Disk, Sync};
use crate::tracee::{self, Registers};

/// Where the port is in `sockaddr_in` and in `sockaddr_in6`.
const PORT_AT: u64 = 2;
/// `IOV_MAX`
const VECTORS_MAX: u64 = 1_024;

/// What is left to do when a call returns.
pub(crate) enum AtExit {
    RestorePort { address: u64, port: u16 },
    Sync(Sync),
    Truncate { descriptor: u64, length: u64, step: u64 },
    Open { flags: i32, step: u64 },
}

pub(crate) fn filter() -> Result<Vec<u8>, BackendError> {
    let always = [
        libc::SYS_connect,
        libc::SYS_pwrite64,
        libc::SYS_pwritev,
        libc::SYS_pwritev2,
        libc::SYS_ftruncate,
        libc::SYS_fsync,
        libc::SYS_fdatasync,
        libc::SYS_msync,
        libc::SYS_syncfs,
        libc::SYS_sync,
        libc::SYS_openat2,
        libc::SYS_io_setup,
        libc::SYS_io_uring_setup,
    ];
    let mut rules: BTreeMap<c_long, Vec<SeccompRule>> = always.into_iter().map(|number| (number, Vec::new())).collect();
    for (number, flags) in [(libc::SYS_open, 1), (libc::SYS_openat, 2)] {
        // `O_SYNC` has the bit of `O_DSYNC` too.
        for flag in [libc::O_DSYNC as u64, libc::O_TRUNC as u64] {
            let is_set = SeccompCondition::new(flags, SeccompCmpArgLen::Dword, SeccompCmpOp::MaskedEq(flag), flag)?;
            rules.entry(number).or_default().push(SeccompRule::new(vec![is_set])?);
        }
    }
    crate::calls::compile(rules)
}

/// Handles a call that is about to run.
pub(crate) fn enter(thread: Pid, disk: &mut Disk, ports: &BTreeMap<u16, u16>) -> nix::Result<Option<AtExit>> {
    let registers = Registers::of(thread)?;
    let [first, second, third, fourth, _, sixth] = registers.arguments();
    let mut open = |flags: u64| AtExit::Open { flags: flags as i32, step: disk.next_step() };
    Ok(Some(match registers.number() {
        libc::SYS_connect => return redirect(thread, second, ports),
        libc::SYS_open => open(second),
        libc::SYS_openat => open(third),
        libc::SYS_openat2 => open(tracee::read_words::<1>(thread, third)?[0].cast_unsigned()),
        libc::SYS_ftruncate => AtExit::Truncate { descriptor: first, length: second, step: disk.next_step() },
        libc::SYS_fsync | libc::SYS_fdatasync => AtExit::Sync(disk.begin_sync(&path(thread, first))),
        libc::SYS_msync => AtExit::Sync(disk.begin_sync(&mapped_file(thread, first).unwrap_or_default())),
        libc::SYS_syncfs | libc::SYS_sync => AtExit::Sync(disk.begin_sync_of_all()),
        number => {
            match number {
                libc::SYS_pwrite64 => disk.before_write(&path(thread, first), fourth..fourth.saturating_add(third)),
                libc::SYS_pwritev2 if sixth as i32 & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0 => {
                    disk.write_through(&path(thread, first));
                }
                libc::SYS_pwritev | libc::SYS_pwritev2 => {
                    let mut end = fourth;
                    for vector in 0..third.min(VECTORS_MAX) {
                        let [_, length] = tracee::read_words(thread, second.wrapping_add(16 * vector))?;
                        end = end.saturating_add(length.cast_unsigned());
                    }
                    disk.before_write(&path(thread, first), fourth..end);
                }
                libc::SYS_io_setup => disk.cannot_observe("Linux AIO"),
                libc::SYS_io_uring_setup => disk.cannot_observe("io_uring"),
                _ => {}
            }
            return Ok(None);
        }
    }))
}

impl AtExit {
    pub(crate) fn finish(self, thread: Pid, disk: &mut Disk) -> nix::Result<()> {
        match (self, u64::try_from(Registers::of(thread)?.result())) {
            (AtExit::RestorePort { address, port }, _) => tracee::write(thread, address, &port.to_be_bytes())?,
            (_, Err(_)) => {}
            (AtExit::Sync(sync), Ok(_)) => disk.end_sync(sync),
            (AtExit::Truncate { descriptor, length, step }, Ok(_)) => {
                disk.after_truncation(&path(thread, descriptor), length, step);
            }
            (AtExit::Open { flags, step }, Ok(descriptor)) => {
                if flags & libc::O_TRUNC != 0 {
                    disk.after_truncation(&path(thread, descriptor), 0, step);
                }
                if flags & libc::O_DSYNC != 0 {
                    disk.write_through(&path(thread, descriptor));
                }
            }
        }
        Ok(())
    }
}

/// Replaces the port in the caller's address until the call returns.
fn redirect(thread: Pid, address: u64, ports: &BTreeMap<u16, u16>) -> nix::Result<Option<AtExit>> {
    let mut start = [0; 8];
    tracee::read(thread, address, &mut start)?;
    let [family_low, family_high, port_high, port_low, ipv4 @ ..] = start;
    let host = match i32::from(u16::from_le_bytes([family_low, family_high])) {
        libc::AF_INET => IpAddr::from(ipv4),
        libc::AF_INET6 => {
            let mut ipv6 = [0; 16];
            tracee::read(thread, address + start.len() as u64, &mut ipv6)?;
            Ipv6Addr::from(ipv6).to_canonical()
        }
        _ => return Ok(None),
    };
    let port = u16::from_be_bytes([port_high, port_low]);
    let Some(other) = ports.get(&port).filter(|_| host.is_loopback()) else { return Ok(None) };
    tracee::write(thread, address + PORT_AT, &other.to_be_bytes())?;
    Ok(Some(AtExit::RestorePort { address: address + PORT_AT, port }))
}

fn path(thread: Pid, descriptor: u64) -> PathBuf {
    format!("/proc/{thread}/fd/{}", descriptor as i32).into()
}

/// See proc_pid_maps(5).
fn mapped_file(thread: Pid, address: u64) -> Option<PathBuf> {
    let maps = std::fs::read(format!("/proc/{thread}/maps")).ok()?;
    String::from_utf8_lossy(&maps).lines().find_map(|line| {
        let (from, to) = line.split_once(' ')?.0.split_once('-')?;
        let addresses = u64::from_str_radix(from, 16).ok()?..u64::from_str_radix(to, 16).ok()?;
        addresses.contains(&address).then(|| Some(line[line.find('/')?..].into()))?
    })
}
