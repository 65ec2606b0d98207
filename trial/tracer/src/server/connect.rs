//! Redirects a connection to another port of loopback.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use nix::libc;
use nix::unistd::Pid;

use crate::tracee;

/// Where the port is in `sockaddr_in` and in `sockaddr_in6`.
const PORT_AT: u64 = 2;

/// The port that the caller gave, and where it is in the caller's memory.
pub(super) struct Redirected {
    address: u64,
    port: u16,
}

/// Replaces the port in the caller's address until the call returns.
pub(super) fn redirect(thread: Pid, address: u64, ports: &BTreeMap<u16, u16>) -> nix::Result<Option<Redirected>> {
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
    Ok(Some(Redirected { address: address + PORT_AT, port }))
}

impl Redirected {
    pub(super) fn restore(&self, thread: Pid) -> nix::Result<()> {
        tracee::write(thread, self.address, &self.port.to_be_bytes())
    }
}
