//! Lets the clock's owner stand between the programs and their outside services, to observe and to disturb them.
//!
//! ```text
//! program ◀──▶ near end ◀──▶ the owner ◀──▶ far end ◀──▶ service
//! ```
//! While the owner holds data of a connection, the service is not awaited, so a delay takes no real time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use nix::unistd::{Pid, getpgid};

use super::Clock;
use super::address::Address;
use super::services::DNS_PORT;

/// The sockets of the system's own daemons, which the C library and runtimes use by themselves.
const SYSTEM_PATHS: [&str; 6] = ["/run/nscd", "/run/systemd", "/run/dbus", "/dev/log", "/var/lib/sss", "/tmp/.X11"];

/// One end of a connection to an outside service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The traced program.
    Program,
    /// The service.
    Service,
}

/// What one end sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// At least one byte.
    Bytes(Vec<u8>),
    /// The end of its stream.
    End,
    /// A reset of the connection.
    Reset,
}

/// What has happened on a diverted connection, which has a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Diverted {
    /// A program of this process group has connected to the service with this name.
    Connected { number: u64, name: String, group: u32 },
    /// This side has sent something, which arrives only through [`Clock::forward`].
    Sent(u64, Side, Piece),
    /// The connection is forgotten.
    Closed(u64),
}

#[derive(Default)]
pub(super) struct Diversion {
    is_on: bool,
    /// The process groups whose connections are left alone.
    pub(super) spared: BTreeSet<u32>,
    /// The owner's names, by those of [`address_name`].
    aliases: BTreeMap<String, String>,
    refused: BTreeSet<String>,
    pub(super) events: Vec<Diverted>,
    bypassed: BTreeSet<String>,
}

impl Diversion {
    /// The service's name and the program's group. None if a connection of this process to it is left alone.
    pub(super) fn applies_to(&self, peer: &Address, process: Pid) -> Option<(String, u32)> {
        let group = getpgid(Some(process)).ok()?.as_raw().cast_unsigned();
        let name = address_name(peer).filter(|_| self.is_on && !self.spared.contains(&group))?;
        Some((self.aliases.get(&name).cloned().unwrap_or(name), group))
    }

    pub(super) fn refuses(&self, name: &str) -> bool {
        self.refused.contains(name)
    }

    /// A program has connected to this service in a way that cannot be diverted.
    pub(super) fn bypass(&mut self, name: String) {
        self.bypassed.insert(name);
    }
}

/// One word, which is the same for all loopback addresses: a client tries the next if one refuses it.
fn address_name(peer: &Address) -> Option<String> {
    let name = peer.to_string().replace(' ', "\\x20");
    let is_system = SYSTEM_PATHS.iter().any(|path| name.starts_with(path) || name.starts_with(&format!("/var{path}")));
    match peer {
        Address::Internet(peer) if peer.port() == DNS_PORT => None,
        Address::Internet(peer) if peer.ip().to_canonical().is_loopback() => Some(format!("localhost:{}", peer.port())),
        Address::Internet(_) | Address::Path(..) => (!is_system).then_some(name),
        Address::Abstract(_) => None,
    }
}

impl Clock {
    fn diversion(&mut self) -> &mut Diversion {
        &mut self.scheduler.syscalls.sockets.services.diversion
    }

    /// From now on the streams to outside services pass through the owner. Those at these addresses get these names.
    pub fn divert(&mut self, names: impl IntoIterator<Item = (SocketAddr, String)>) {
        let named = names.into_iter().filter_map(|(at, name)| Some((address_name(&Address::Internet(at))?, name)));
        (self.diversion().aliases, self.diversion().is_on) = (named.collect(), true);
    }

    /// Leaves the connections of this process group alone. Call it before the group first runs.
    pub fn spare(&mut self, group: u32) {
        self.diversion().spared.insert(group);
    }

    /// Whether [`Clock::spare`] was called for this process group.
    pub fn is_spared(&self, group: u32) -> bool {
        self.scheduler.syscalls.sockets.services.diversion.spared.contains(&group)
    }

    /// New connections to exactly these services fail with ECONNREFUSED.
    pub fn refuse(&mut self, names: BTreeSet<String>) {
        self.diversion().refused = names;
    }

    /// What has happened since the last call, in its order.
    pub fn take_diverted(&mut self) -> Vec<Diverted> {
        std::mem::take(&mut self.diversion().events)
    }

    /// Sends something to this side of a diverted connection, and settles.
    pub fn forward(&mut self, number: u64, to: Side, piece: Piece) {
        let now = self.scheduler.now();
        self.scheduler.syscalls.sockets.services.forward(number, to, piece, now);
        self.settle_after_io();
    }

    /// The services that a program has reached without passing the owner, such as another traced program.
    pub fn bypassed_services(&self) -> &BTreeSet<String> {
        &self.scheduler.syscalls.sockets.services.diversion.bypassed
    }

    /// Whether a traced process accepts connections to this address.
    pub fn is_listening(&self, address: SocketAddr) -> bool {
        self.scheduler.syscalls.sockets.has_listener(&Address::Internet(address))
    }

    /// The owner is about to connect to this address. If a traced process listens there, the connection is in
    /// simulated time, and the owner must settle after each use of it.
    pub fn expect_connection(&mut self, address: SocketAddr) {
        self.scheduler.syscalls.sockets.connect_inside(&Address::Internet(address));
    }
}
