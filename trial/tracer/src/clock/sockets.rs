//! The calls on sockets: whether each leads to the cluster, to another traced process or to an outside service, and its
//! timeouts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use nix::libc;
use nix::unistd::{Pid, getpgid, getpid};
use rustix::process::{Resource, getrlimit};

use super::address::{ADDRESS_BYTES_MAX, Address};
use super::call::{Action, Call, TIMEVAL, error, is_interrupted};
use super::costs::Journal;
use super::descriptors::{Descriptor, Descriptors, Target, open_sockets};
use super::diversion::Diverted;
use super::proc::{Status, udp_port};
use super::relay::{Detour, Relay};
use super::services::{Connection, Services};
use super::waits::select_set_bytes;
use crate::calls::{RECEIVES, SENDS};
use crate::tracee;

/// More than the usual limit of open files allows.
const POLLED_MAX: usize = 1 << 20;
/// For `/proc` and the cluster's connections. A relay takes two.
const DESCRIPTORS_RESERVED: u64 = 256;

/// A traced process has begun to connect to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Connect {
    /// An index into the cluster's addresses.
    pub address: usize,
    /// The id of its process group.
    pub group: u32,
}

#[derive(Default)]
pub(super) struct Sockets {
    cluster: Vec<Address>,
    pub(super) connects: Vec<Connect>,
    /// By inode.
    sockets: BTreeMap<u64, Socket>,
    /// Those whose last descriptor may have been closed.
    closing: BTreeSet<u64>,
    pub(super) services: Services,
    /// How long the tracer has waited for another host to accept a connection. The thread has yet to pay for that.
    pub(super) handshake: Duration,
}

struct Socket {
    /// The one that was used last.
    descriptor: Descriptor,
    role: Role,
    /// For receiving and for sending. Zero is none.
    timeouts: [i64; 2],
    has_no_delay: bool,
    is_bound: bool,
    /// Where it gets datagrams.
    udp_address: Option<Address>,
    is_in_epoll: bool,
}

enum Role {
    Unknown,
    Cluster,
    /// Both ends belong to traced processes.
    Inside,
    /// It is not connected, and has so far sent its datagrams to traced processes.
    SendsInside,
    /// With the number of traced processes that wait to be accepted.
    Listening(Option<Address>, u64),
    /// With the number of its connection.
    Outside(u64),
}

impl Sockets {
    pub(super) fn new(cluster: Vec<SocketAddr>) -> Sockets {
        Sockets { cluster: cluster.into_iter().map(Address::Internet).collect(), ..Sockets::default() }
    }

    fn socket(&mut self, inode: u64, descriptor: Descriptor) -> &mut Socket {
        let (timeouts, has_no_delay, is_bound, udp_address, is_in_epoll) = Default::default();
        let new =
            Socket { descriptor, role: Role::Unknown, timeouts, has_no_delay, is_bound, udp_address, is_in_epoll };
        let socket = self.sockets.entry(inode).or_insert(new);
        socket.descriptor = descriptor;
        socket
    }

    fn connection(&mut self, inode: u64, process: Pid) -> Option<&mut Connection> {
        let Role::Outside(number) = self.sockets.get(&inode)?.role else { return None };
        let connection = self.services.using(number)?;
        connection.process = Some(process);
        Some(connection)
    }

    /// Whether a transfer on it wakes no traced thread.
    pub(super) fn leads_away(&self, inode: u64) -> bool {
        self.sockets.get(&inode).is_some_and(|socket| matches!(socket.role, Role::Cluster | Role::Outside(_)))
    }

    /// The timeout that the socket's options give to the call.
    pub(super) fn timeout(&self, call: &Call, inode: u64) -> Option<i64> {
        let [receive, send] = self.sockets.get(&inode)?.timeouts;
        let timeout = match call.number() {
            libc::SYS_accept | libc::SYS_accept4 => receive,
            libc::SYS_connect => send,
            number if RECEIVES.contains(&number) => receive,
            number if SENDS.contains(&number) => send,
            _ => 0,
        };
        (timeout != 0).then_some(timeout)
    }

    /// The first argument of the call is this socket.
    pub(super) fn enter(&mut self, call: &Call, inode: u64, now: i64) -> nix::Result<Action> {
        let ([first, ..], descriptor) = (call.arguments(), call.descriptor(call.int(0)));
        let socket = self.socket(inode, descriptor);
        let is_new = matches!(socket.role, Role::Unknown);
        match call.number() {
            // With Nagle's algorithm a sender waits for an ACK, which the kernel delays in real time.
            libc::SYS_connect | libc::SYS_listen if !std::mem::replace(&mut socket.has_no_delay, true) => {
                let (level, option, on) =
                    (libc::IPPROTO_TCP as u64, libc::TCP_NODELAY as u64, call.pass(&[1, 0, 0, 0])?);
                return Ok(Action::RunFirst(libc::SYS_setsockopt, [first, level, option, on, 4, 0]));
            }
            libc::SYS_listen if is_new => {
                let length = call.pass(&ADDRESS_BYTES_MAX.to_ne_bytes())?;
                return Ok(Action::RunFirst(libc::SYS_getsockname, [first, length + 8, length, 0, 0, 0]));
            }
            // The kernel would drop a connection attempt beyond the backlog, and repeat it in real time.
            libc::SYS_listen if descriptor.has_protocol("TCP") => {
                return Ok(Action::Replace(libc::SYS_listen, [first, i32::MAX as u64, 0, 0, 0, 0]));
            }
            // A second connect only asks for the result of the first.
            libc::SYS_connect if is_new => return self.connect(call, inode, now),
            libc::SYS_bind => socket.is_bound = true,
            libc::SYS_setsockopt | libc::SYS_getsockopt => return socket.option(call),
            libc::SYS_sendto | libc::SYS_sendmsg if is_new || matches!(socket.role, Role::SendsInside) => {
                self.send_unconnected(call, inode, now)?
            }
            // It is one of a pair, or a server of datagrams.
            number if is_new && RECEIVES.contains(&number) && !descriptor.has_protocol("TCP") => {
                socket.role = Role::Inside;
            }
            _ => {}
        }
        let Some(connection) = self.connection(inode, call.process) else { return Ok(Action::Run) };
        connection.wants_data |= RECEIVES.contains(&call.number());
        connection.wants_room |= SENDS.contains(&call.number());
        if let Some(peer) =
            connection.peer.clone().filter(|_| SENDS.contains(&call.number()) && !connection.is_datagram)
        {
            self.services.catch_up(call.thread, &peer);
            return Ok(Action::Run);
        }
        let hidden = match (call.number(), &connection.relay) {
            (libc::SYS_getpeername, Some(_)) => connection.peer.as_ref(),
            (libc::SYS_getsockname, Some(relay)) => relay.local.as_ref(),
            _ => None,
        };
        hidden.map_or(Ok(Action::Run), |address| address.write(call).map(|()| Action::Return(0)))
    }

    /// The getsockname(2) before a listen(2) has returned.
    pub(super) fn named(&mut self, call: &Call, inode: u64) -> nix::Result<()> {
        let address = Address::read(call, call.scratch + 8, call.read_int(call.scratch)?);
        self.socket(inode, call.descriptor(call.int(0))).role = Role::Listening(address, 0);
        Ok(())
    }

    fn connect(&mut self, call: &Call, inode: u64, now: i64) -> nix::Result<Action> {
        let descriptor = call.descriptor(call.int(0));
        let Some(peer) = Address::read(call, call.arguments()[1], call.int(2)) else { return Ok(Action::Run) };
        let is_datagram = descriptor.has_protocol("UDP");
        if let Some(role) = (!is_datagram).then(|| self.connect_in_simulation(&peer, call.process)).flatten() {
            self.socket(inode, descriptor).role = role;
            self.services.reached(peer.port());
            return Ok(Action::Run);
        }
        if is_datagram && self.has_udp_server(&peer) {
            self.socket(inode, descriptor).role = Role::Inside;
            return Ok(Action::Run);
        }
        let mut diverted = self.services.diversion.applies_to(&peer, call.process).filter(|_| !is_datagram);
        if diverted.as_ref().is_some_and(|(name, _)| self.services.diversion.refuses(name)) {
            // The thread's next sleep is a backoff from the owner's fault, and need not pass for the service.
            self.services.sleeps.forget(call.thread);
            return Ok(Action::Return(error(libc::ECONNREFUSED)));
        }
        let mut connection = Connection::new(Some(peer.clone()), call.process, now);
        (connection.is_datagram, connection.wants_room) = (is_datagram, true);
        let mut action = Action::Run;
        if !self.socket(inode, descriptor).is_bound && can_relay(descriptor) {
            // A service may close a connection whose first request is late. glibc tries a path that rarely exists.
            if peer.port() != 0 {
                self.services.catch_up(call.thread, &peer);
            }
            let began = Instant::now();
            match Relay::open(&peer, call.process) {
                Ok((mut relay, address)) => {
                    relay.detour = diverted.is_some().then(Detour::default);
                    self.services.reached(peer.port());
                    if matches!(peer, Address::Internet(peer) if !peer.ip().to_canonical().is_loopback()) {
                        self.handshake = began.elapsed();
                    }
                    let address = address.bytes();
                    let arguments = [call.arguments()[0], call.pass(&address)?, address.len() as u64, 0, 0, 0];
                    (connection.relay, action) = (Some(relay), Action::Replace(libc::SYS_connect, arguments));
                }
                Err(error) if error.kind() == ErrorKind::ConnectionRefused && peer.port() != 0 => {
                    self.services.refused(peer.port(), Connection::new(Some(peer), call.process, now));
                    diverted = None;
                }
                Err(error) => diverted = diverted.filter(|_| error.kind() == ErrorKind::TimedOut),
            }
        }
        let (has_relay, number) = (connection.relay.is_some(), self.add(connection, inode, descriptor));
        match diverted {
            Some((name, group)) if has_relay => {
                self.services.diversion.events.push(Diverted::Connected { number, name, group })
            }
            Some((name, _)) => self.services.diversion.bypass(name),
            None => {}
        }
        Ok(action)
    }

    fn connect_in_simulation(&mut self, peer: &Address, process: Pid) -> Option<Role> {
        if let Some(address) = self.cluster.iter().position(|own| own.accepts(peer)) {
            let group = getpgid(Some(process)).map_or(0, |group| group.as_raw().cast_unsigned());
            self.connects.push(Connect { address, group });
            return Some(Role::Cluster);
        }
        let server = self.connect_inside(peer)?;
        if let Some((name, _)) = self.services.diversion.applies_to(peer, process)
            && getpgid(Some(server)) != getpgid(Some(process))
        {
            self.services.diversion.bypass(name);
        }
        Some(Role::Inside)
    }

    pub(super) fn has_listener(&self, peer: &Address) -> bool {
        self.sockets.values().any(|socket| matches!(&socket.role, Role::Listening(Some(own), _) if own.accepts(peer)))
    }

    /// Returns the traced process that listens at this address, which is to expect a connection in simulated time.
    pub(super) fn connect_inside(&mut self, peer: &Address) -> Option<Pid> {
        // With SO_REUSEPORT, any of several may get it.
        let mut server = None;
        for socket in self.sockets.values_mut() {
            if let Role::Listening(Some(own), waiting) = &mut socket.role
                && own.accepts(peer)
            {
                (*waiting, server) = (*waiting + 1, Some(socket.descriptor.process));
            }
        }
        server
    }

    fn has_udp_server(&self, peer: &Address) -> bool {
        self.sockets.values().filter_map(|socket| socket.udp_address.as_ref()).any(|own| own.accepts(peer))
    }

    fn send_unconnected(&mut self, call: &Call, inode: u64, now: i64) -> nix::Result<()> {
        let [_, header, _, _, address, length] = call.arguments();
        let [address, length] = match call.number() {
            libc::SYS_sendto => [address, length],
            _ => tracee::read_words(call.thread, header)?.map(i64::cast_unsigned),
        };
        if let Some(peer @ Address::Internet(_)) = Address::read(call, address, length as i32) {
            if self.has_udp_server(&peer) {
                self.socket(inode, call.descriptor(call.int(0))).role = Role::SendsInside;
                return Ok(());
            }
            let mut connection = Connection::new(Some(peer), call.process, now);
            connection.is_datagram = true;
            self.add(connection, inode, call.descriptor(call.int(0)));
        }
        Ok(())
    }

    fn add(&mut self, mut connection: Connection, inode: u64, descriptor: Descriptor) -> u64 {
        connection.is_in_epoll = self.socket(inode, descriptor).is_in_epoll;
        let number = self.services.add(connection);
        self.socket(inode, descriptor).role = Role::Outside(number);
        number
    }

    /// The call on this socket has returned.
    pub(super) fn leave(&mut self, call: &Call, (inode, result): (u64, i64), now: i64, journal: &mut Journal) {
        let number = call.number();
        let pending = [libc::EAGAIN, libc::EINPROGRESS, libc::EALREADY, libc::EISCONN].map(error);
        let has_failed = result < 0 && !pending.contains(&result) && !is_interrupted(result);
        if matches!(number, libc::SYS_accept | libc::SYS_accept4) && 0 <= result {
            self.accepted(inode, call.descriptor(result as i32), now);
        }
        if number == libc::SYS_bind && result == 0 {
            self.socket(inode, call.descriptor(call.int(0))).udp_address = udp_address(call, inode);
        }
        if let Some(connection) = self.connection(inode, call.process) {
            match result {
                _ if number == libc::SYS_connect && has_failed => connection.process = None,
                _ if number == libc::SYS_connect => connection.wants_room = result != 0 && connection.relay.is_none(),
                0.. if SENDS.contains(&number) => connection.sent(now, journal),
                1.. if RECEIVES.contains(&number) => connection.received(),
                _ if RECEIVES.contains(&number) && (result == 0 || has_failed) && connection.relay.is_none() => {
                    connection.received();
                    connection.has_ended = true;
                }
                _ => {}
            }
            if 0 < result && !connection.is_datagram {
                self.services.sleeps.used_service(call.thread);
            }
        } else if 0 < result && RECEIVES.contains(&number) && self.leads_away(inode) {
            self.services.sleeps.got_input(call.thread);
        }
        if number == libc::SYS_connect && has_failed {
            self.socket(inode, call.descriptor(call.int(0))).role = Role::Unknown;
        }
    }

    fn accepted(&mut self, listener: u64, descriptor: Descriptor, now: i64) {
        let (Some(Target::Socket(inode)), Some(listener)) = (descriptor.target(), self.sockets.get_mut(&listener))
        else {
            return;
        };
        let timeouts = if descriptor.has_protocol("TCP") { listener.timeouts } else { [0; 2] };
        if let Role::Listening(_, waiting @ 1..) = &mut listener.role {
            *waiting -= 1;
            self.socket(inode, descriptor).role = Role::Inside;
        } else {
            self.add(Connection::new(None, descriptor.process, now), inode, descriptor);
        }
        self.socket(inode, descriptor).timeouts = timeouts;
    }

    /// Notes the connections to services that a poll, a select or an epoll_ctl names.
    pub(super) fn watch(&mut self, call: &Call, descriptors: &mut Descriptors) -> nix::Result<()> {
        let [first, second, third, fourth, ..] = call.arguments();
        let mut watched = Vec::new();
        match call.number() {
            libc::SYS_epoll_ctl => {
                let descriptor = call.descriptor(call.int(2));
                let Target::Socket(inode) = descriptors.target(descriptor) else { return Ok(()) };
                let is_in_epoll = call.int(1) != libc::EPOLL_CTL_DEL && call.read_int(fourth)? != 0;
                self.socket(inode, descriptor).is_in_epoll = is_in_epoll;
                self.connection(inode, call.process).into_iter().for_each(|one| one.is_in_epoll = is_in_epoll);
            }
            _ if self.services.is_empty() => {}
            libc::SYS_poll | libc::SYS_ppoll => {
                let entries = call.read(first, 8 * (second as u32 as usize).min(POLLED_MAX))?;
                let entries = entries.as_chunks().0.iter().copied().map(i64::from_ne_bytes);
                watched.extend(entries.map(|entry| (entry as i32, (entry >> 32) as i16)));
            }
            libc::SYS_select | libc::SYS_pselect6 => {
                for (set, events) in [(second, libc::POLLIN), (third, libc::POLLOUT)] {
                    let bits = if set == 0 { Vec::new() } else { call.read(set, select_set_bytes(call))? };
                    let numbers = (0..8 * bits.len()).filter(|number| bits[number / 8] >> (number % 8) & 1 != 0);
                    watched.extend(numbers.map(|number| (number as i32, events)));
                }
            }
            _ => {}
        }
        for (number, events) in watched.into_iter().filter(|(number, _)| 0 <= *number) {
            if let Target::Socket(inode) = descriptors.target(call.descriptor(number))
                && let Some(connection) = self.connection(inode, call.process)
            {
                // A wait for room follows a send or a connect that could not finish, which has been noted.
                connection.wants_data |= events != libc::POLLOUT;
            }
        }
        Ok(())
    }

    pub(super) fn closed(&mut self, Descriptor { process, number, .. }: Descriptor) {
        let own =
            self.sockets.iter().filter(|(_, one)| (one.descriptor.process, one.descriptor.number) == (process, number));
        self.closing.extend(own.map(|(inode, _)| *inode));
    }

    /// The process has closed any number of descriptors.
    pub(super) fn closed_any(&mut self, process: Pid) {
        let own = self.sockets.iter().filter(|(_, socket)| socket.descriptor.process == process);
        self.closing.extend(own.map(|(inode, _)| *inode));
    }

    /// Forgets the sockets that nobody has open. `processes` gives a live thread of each process.
    pub(super) fn sweep(&mut self, processes: impl Fn() -> BTreeMap<Pid, Pid>) {
        let mut open = None;
        for inode in std::mem::take(&mut self.closing) {
            let Some(socket) = self.sockets.get_mut(&inode) else { continue };
            if socket.descriptor.target() == Some(Target::Socket(inode)) {
                continue;
            }
            let matters = matches!(socket.role, Role::Listening(..) | Role::Outside(_))
                || socket.timeouts != [0; 2]
                || socket.udp_address.is_some();
            let other = matters.then(|| open.get_or_insert_with(|| open_sockets(&processes())).get(&inode)).flatten();
            if let Role::Outside(number) = socket.role
                && let Some(connection) = self.services.using(number)
            {
                connection.process = other.map(|other| other.process);
            }
            match other {
                Some(other) => socket.descriptor = *other,
                None => _ = self.sockets.remove(&inode),
            }
        }
    }
}

impl Socket {
    /// Keeps the timeouts from the kernel, which would count them in real time.
    fn option(&mut self, call: &Call) -> nix::Result<Action> {
        let ([_, _, _, value, length, _], is_set) = (call.arguments(), call.number() == libc::SYS_setsockopt);
        let timeout = match (call.int(1), call.int(2)) {
            (libc::SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_RCVTIMEO_NEW) => &mut self.timeouts[0],
            (libc::SOL_SOCKET, libc::SO_SNDTIMEO | libc::SO_SNDTIMEO_NEW) => &mut self.timeouts[1],
            (libc::IPPROTO_TCP, libc::TCP_NODELAY) if is_set && call.read_int(value)? == 0 => {
                return Ok(Action::Return(0));
            }
            _ => return Ok(Action::Run),
        };
        let size = size_of::<libc::timeval>() as i32;
        if is_set
            && size <= call.int(4)
            && let Some(new) = call.read_time(value, TIMEVAL)?
        {
            *timeout = new;
        } else if !is_set && size <= call.read_int(length)? {
            call.write_time(value, TIMEVAL, *timeout)?;
            tracee::write(call.thread, length, &size.to_ne_bytes())?;
        } else {
            return Ok(Action::Run);
        }
        Ok(Action::Return(0))
    }
}

/// The address that a bind(2) has given to a UDP socket.
fn udp_address(call: &Call, inode: u64) -> Option<Address> {
    let is_udp = call.descriptor(call.int(0)).has_protocol("UDP");
    let (Address::Internet(mut own), true) = (Address::read(call, call.arguments()[1], call.int(2))?, is_udp) else {
        return None;
    };
    if own.port() == 0 {
        own.set_port(udp_port(call.thread, inode, own.is_ipv6())?);
    }
    Some(Address::Internet(own))
}

/// Whether the tracer has descriptors to spare, and the service would treat its connection like this one.
fn can_relay(descriptor: Descriptor) -> bool {
    let identity = |thread| {
        let (status, link) = (Status::of(thread), |name| std::fs::read_link(format!("/proc/{thread}/{name}")).ok());
        (["Uid:", "Gid:"].map(|name| status.field(name).to_owned()), ["ns/net", "ns/mnt", "root"].map(link))
    };
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    File::open("/").is_ok_and(|next| next.as_raw_fd() as u64 + DESCRIPTORS_RESERVED < limit)
        && (descriptor.has_protocol("TCP") || descriptor.has_protocol("UNIX"))
        && identity(descriptor.thread) == identity(getpid())
}
