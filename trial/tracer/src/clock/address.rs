//! Socket addresses, as calls have them. See ip(7), ipv6(7) and unix(7).

use std::ffi::OsStr;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use nix::libc;

use super::call::Call;
use super::file_times::identify;
use crate::tracee;

pub(super) const ADDRESS_BYTES_MAX: usize = size_of::<libc::sockaddr_storage>();

#[derive(Clone)]
pub(super) enum Address {
    Internet(SocketAddr),
    /// As the program has written it, and as the tracer finds it.
    Path(Vec<u8>, PathBuf),
    Abstract(Vec<u8>),
}

impl Address {
    pub(super) fn read(call: &Call, address: u64, length: i32) -> Option<Address> {
        let bytes = call.read(address, usize::try_from(length).ok()?.min(ADDRESS_BYTES_MAX)).ok()?;
        let (family, rest) = bytes.split_first_chunk()?;
        let port = rest.first_chunk().copied().map(u16::from_be_bytes);
        Some(match (u16::from_ne_bytes(*family).into(), rest) {
            (libc::AF_INET, _) => Address::Internet((*rest.get(2..)?.first_chunk::<4>()?, port?).into()),
            (libc::AF_INET6, _) => Address::Internet((*rest.get(6..)?.first_chunk::<16>()?, port?).into()),
            (libc::AF_UNIX, [0, name @ ..]) => Address::Abstract(name.into()),
            (libc::AF_UNIX, _) => {
                let name = rest.split(|byte| *byte == 0).next()?;
                let directory = std::fs::read_link(format!("/proc/{}/cwd", call.thread)).unwrap_or_default();
                Address::Path(name.into(), directory.join(Path::new(OsStr::from_bytes(name))))
            }
            _ => return None,
        })
    }

    /// Zero for a Unix socket.
    pub(super) fn port(&self) -> u16 {
        if let Address::Internet(address) = self { address.port() } else { 0 }
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        let (family, rest) = match self {
            Address::Internet(SocketAddr::V4(own)) => {
                (libc::AF_INET, [&own.port().to_be_bytes()[..], &own.ip().octets(), &[0; 8]].concat())
            }
            Address::Internet(SocketAddr::V6(own)) => {
                (libc::AF_INET6, [&own.port().to_be_bytes()[..], &[0; 4], &own.ip().octets(), &[0; 4]].concat())
            }
            Address::Path(name, _) => (libc::AF_UNIX, [&name[..], &[0]].concat()),
            Address::Abstract(name) => (libc::AF_UNIX, [&[0], &name[..]].concat()),
        };
        [&(family as u16).to_ne_bytes(), &rest[..]].concat()
    }

    /// Makes it the result of getsockname(2) or getpeername(2).
    pub(super) fn write(&self, call: &Call) -> nix::Result<()> {
        let ([_, address, length, ..], bytes) = (call.arguments(), self.bytes());
        let room = usize::try_from(call.read_int(length)?).unwrap_or(0);
        tracee::write(call.thread, address, &bytes[..bytes.len().min(room)])?;
        tracee::write(call.thread, length, &(bytes.len() as u32).to_ne_bytes())
    }

    /// Whether a connection to `peer` reaches a socket that listens here.
    pub(super) fn accepts(&self, peer: &Address) -> bool {
        match (self, peer) {
            (Address::Internet(own), Address::Internet(peer)) => {
                let (host, wanted) = (own.ip().to_canonical(), peer.ip().to_canonical());
                own.port() == peer.port()
                    && (host == wanted || wanted.is_unspecified() || host.is_unspecified() && is_local(wanted))
            }
            (Address::Path(_, own), Address::Path(_, peer)) => {
                identify(own).is_some_and(|own| identify(peer) == Some(own))
            }
            (Address::Abstract(own), Address::Abstract(peer)) => own == peer,
            _ => false,
        }
    }
}

fn is_local(host: IpAddr) -> bool {
    host.is_loopback() || std::net::UdpSocket::bind((host, 0)).is_ok()
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Internet(address) => SocketAddr::new(address.ip().to_canonical(), address.port()).fmt(f),
            Address::Path(name, _) | Address::Abstract(name) => name.escape_ascii().fmt(f),
        }
    }
}
