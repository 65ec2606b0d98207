//! Who connects to the cluster, and whether a process waits for the response of another service.
//!
//! A service's protocol is unknown. So a response is outstanding from a connect or a send until the next receive.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::time::{Duration, Instant};

use nix::libc;
use nix::unistd::{Pid, getpgid};

/// After this time without a response, a socket counts as one that gets none, such as that of a log collector.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(60);
const DNS_PORT: u16 = 53;

/// A traced process has begun to connect to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Connect {
    /// An index into the cluster's addresses.
    pub address: usize,
    /// The id of its process group.
    pub group: u32,
}

/// A file descriptor of a process.
#[derive(Clone, Copy)]
pub(crate) struct Descriptor(pub(crate) Pid, pub(crate) u64);

/// Sockets are known by their inodes, which stay the same through dup, fork and exec.
#[derive(Default)]
pub(crate) struct Sockets {
    cluster: Vec<SocketAddr>,
    pub(crate) connects: Vec<Connect>,
    /// A second connect on a socket only asks for the result of the first.
    connected: BTreeSet<u64>,
    /// The peer of each socket that leads to another service.
    outside: BTreeMap<u64, String>,
    /// Since when each of those has waited for a response, and who sent on it last.
    requests: BTreeMap<u64, (Instant, Descriptor)>,
    /// The services that have responded, or were waited for.
    pub(crate) services: BTreeSet<String>,
}

impl Descriptor {
    fn path(self) -> String {
        format!("/proc/{}/fd/{}", self.0, self.1 as i32)
    }

    pub(crate) fn metadata(self) -> Option<Metadata> {
        std::fs::metadata(self.path()).ok()
    }

    fn socket(self) -> Option<u64> {
        socket_of(&self.metadata()?)
    }

    fn is_udp(self) -> bool {
        let mut name = [0; 32];
        rustix::fs::getxattr(self.path(), "system.sockprotoname", &mut name).is_ok() && name.starts_with(b"UDP")
    }
}

fn socket_of(file: &Metadata) -> Option<u64> {
    file.file_type().is_socket().then(|| file.ino())
}

impl Sockets {
    pub(crate) fn new(cluster: Vec<SocketAddr>) -> Sockets {
        Sockets { cluster, ..Sockets::default() }
    }

    /// `address` is a `sockaddr`.
    pub(crate) fn connect(&mut self, descriptor: Descriptor, address: &[u8]) {
        let Some(socket) = descriptor.socket().filter(|socket| self.connected.insert(*socket)) else { return };
        let peer = match (internet_address(address), address.split_first_chunk()) {
            (Some(peer), _) if peer.port() != DNS_PORT && descriptor.is_udp() => return,
            (Some(peer), _) => {
                let is_peer = |own: &SocketAddr| {
                    let is_any = own.ip().is_unspecified() || peer.ip().is_unspecified();
                    own.port() == peer.port() && (own.ip() == peer.ip() || is_any)
                };
                if let Some(address) = self.cluster.iter().position(is_peer) {
                    let group = getpgid(Some(descriptor.0)).map_or(0, |group| group.as_raw().cast_unsigned());
                    return self.connects.push(Connect { address, group });
                }
                peer.to_string()
            }
            (None, Some((family, path))) if u16::from_ne_bytes(*family) == libc::AF_UNIX as u16 => {
                let name = path.split(|byte| *byte == 0).find(|name| !name.is_empty()).unwrap_or_default();
                name.escape_ascii().to_string()
            }
            (None, _) => return,
        };
        self.outside.insert(socket, peer);
        self.requests.insert(socket, (Instant::now(), descriptor));
    }

    pub(crate) fn send(&mut self, descriptor: Descriptor) {
        let file = if self.outside.is_empty() { None } else { descriptor.metadata() };
        if let Some(socket) = file.and_then(|file| self.outside_socket(&file)) {
            self.requests.entry(socket).or_insert((Instant::now(), descriptor)).1 = descriptor;
        }
    }

    /// Its inode, if the file is a socket that leads to another service.
    pub(crate) fn outside_socket(&self, file: &Metadata) -> Option<u64> {
        socket_of(file).filter(|socket| self.outside.contains_key(socket))
    }

    pub(crate) fn received(&mut self, socket: u64) {
        if self.requests.remove(&socket).is_some() {
            self.services.extend(self.outside.get(&socket).cloned());
        }
    }

    /// Whether a response is outstanding on a socket that is still open.
    pub(crate) fn is_waiting(&mut self) -> bool {
        self.requests.retain(|socket, (_, descriptor)| descriptor.socket() == Some(*socket));
        let waiting = self.requests.iter().find(|(_, (since, _))| since.elapsed() < RESPONSE_TIME_MAX);
        self.services.extend(waiting.and_then(|(socket, _)| self.outside.get(socket).cloned()));
        waiting.is_some()
    }
}

/// See ip(7) and ipv6(7).
fn internet_address(bytes: &[u8]) -> Option<SocketAddr> {
    let (family, rest) = bytes.split_first_chunk()?;
    let (port, rest) = rest.split_first_chunk()?;
    let address = match u16::from_ne_bytes(*family).into() {
        libc::AF_INET => IpAddr::from(*rest.first_chunk::<4>()?),
        libc::AF_INET6 => IpAddr::from(*rest.get(4..)?.first_chunk::<16>()?),
        _ => return None,
    };
    Some(SocketAddr::new(address.to_canonical(), u16::from_be_bytes(*port)))
}
