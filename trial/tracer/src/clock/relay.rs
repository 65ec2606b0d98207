//! A connection to an outside service that passes through the tracer, which decides when the program sees a response.
//!
//! ```text
//! program ◀──▶ near end   far end ◀──▶ service
//! ```

use std::collections::VecDeque;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener, TcpStream};
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant, SystemTime};

use nix::unistd::Pid;
use rustix::event::{PollFd, PollFlags};
use rustix::io::Errno;
use rustix::net::{
    self, AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, Shutdown, SocketAddrUnix, SocketFlags, SocketType, sockopt,
};

use super::address::Address;
use super::diversion::{Piece, Side};
use crate::sys;

/// The clock stands still while the tracer connects. A slower connection is left to the program.
const CONNECT_TIME_MAX: Duration = Duration::from_millis(500);
const PART_BYTES_MAX: usize = 64 << 10;
/// In each direction. Beyond it the sender has to wait.
const BUFFERED_BYTES_MAX: usize = 1 << 20;
/// For the most descriptors that one message can pass; see unix(7).
const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(253));
const FLAGS: SocketFlags = SocketFlags::CLOEXEC.union(SocketFlags::NONBLOCK);

pub(super) struct Relay {
    /// The far end's own address, if it is TCP.
    pub(super) local: Option<Address>,
    /// Until the program has connected, the socket of the near end listens for this process.
    expected: Option<Pid>,
    near: End,
    far: End,
    /// What the service has sent, with the simulated time from which the program may see it.
    pub(super) arrived: VecDeque<(i64, Part)>,
    /// The sum of the lengths in `arrived`.
    pub(super) arrived_bytes: usize,
    /// None if what one end sends goes straight to the other.
    pub(super) detour: Option<Detour>,
}

/// The way through the clock's owner.
#[derive(Default)]
pub(super) struct Detour {
    /// What the owner has yet to be told.
    pub(super) sent: Vec<(Side, Piece)>,
    /// What it has been given and has not forwarded.
    pub(super) held_bytes: usize,
    /// By the side that they are for. They go with the next bytes.
    descriptors: [Vec<OwnedFd>; 2],
    /// The owner sends no more to the service.
    is_done: bool,
}

struct End {
    socket: OwnedFd,
    outgoing: VecDeque<Part>,
    outgoing_bytes: usize,
    has_read_all: bool,
    /// The peer has gone, and takes nothing more.
    is_broken: bool,
}

/// Without bytes, it is the end of the stream.
#[derive(Default)]
pub(super) struct Part {
    pub(super) bytes: Vec<u8>,
    descriptors: Vec<OwnedFd>,
    is_reset: bool,
}

impl Relay {
    /// Connects to the service, and returns where the program has to connect instead.
    pub(super) fn open(peer: &Address, process: Pid) -> io::Result<(Relay, Address)> {
        let (far, listener, local, address) = match peer {
            Address::Internet(peer) => {
                let far = TcpStream::connect_timeout(peer, CONNECT_TIME_MAX)?;
                far.set_nodelay(true)?;
                sys::enable_timestamps(far.as_fd());
                let host: IpAddr = match (peer.ip(), peer.ip().to_canonical()) {
                    (IpAddr::V4(_), _) => Ipv4Addr::LOCALHOST.into(),
                    (_, IpAddr::V4(_)) => Ipv4Addr::LOCALHOST.to_ipv6_mapped().into(),
                    _ => Ipv6Addr::LOCALHOST.into(),
                };
                let listener = TcpListener::bind((host, 0))?;
                listener.set_nonblocking(true)?;
                sockopt::set_tcp_nodelay(&listener, true)?;
                let [local, address] = [far.local_addr()?, listener.local_addr()?].map(Address::Internet);
                (far.into(), listener.into(), Some(local), address)
            }
            Address::Path(_, path) => open_unix(&SocketAddrUnix::new(path)?)?,
            Address::Abstract(name) => open_unix(&SocketAddrUnix::new_abstract_name(name)?)?,
        };
        let (near, far, arrived) = (End::new(listener), End::new(far), VecDeque::new());
        Ok((Relay { local, expected: Some(process), near, far, arrived, arrived_bytes: 0, detour: None }, address))
    }

    /// Passes on what the program has sent, and what it may see. Returns whether that may have woken it.
    pub(super) fn pump(&mut self) -> bool {
        while let Some(process) = self.expected {
            let Ok(socket) = net::accept_with(&self.near.socket, FLAGS) else { return false };
            // A service may trust a Unix socket for its user, so nobody else must get it.
            let is_program = |peer: net::UCred| peer.pid.as_raw_pid() == process.as_raw();
            if self.local.is_some() || sockopt::socket_peercred(&socket).is_ok_and(is_program) {
                (self.near.socket, self.expected) = (socket, None);
            }
        }
        let mut has_moved = self.near.flush();
        self.far.flush();
        while let Some(part) = self.has_room(self.far.outgoing_bytes).then(|| self.near.receive()).flatten() {
            self.pass(Side::Program, part);
            self.far.flush();
            has_moved = true;
        }
        // A program that only writes has to learn that its service has gone.
        if self.far.has_read_all && self.arrived.is_empty() && std::mem::take(&mut self.far.is_broken) {
            self.pass(Side::Service, Part { is_reset: true, ..Part::default() });
            has_moved |= self.near.flush();
        }
        has_moved
    }

    fn has_room(&self, buffered: usize) -> bool {
        buffered + self.detour.as_ref().map_or(0, |detour| detour.held_bytes) < BUFFERED_BYTES_MAX
    }

    fn pass(&mut self, from: Side, part: Part) {
        let (end, to) =
            if from == Side::Program { (&mut self.far, Side::Service) } else { (&mut self.near, Side::Program) };
        let Some(detour) = &mut self.detour else { return end.queue(part) };
        let Part { bytes, descriptors, is_reset } = part;
        detour.descriptors[to as usize].extend(descriptors);
        detour.held_bytes += if detour.is_done && from == Side::Program { 0 } else { bytes.len() };
        let piece = match bytes {
            _ if is_reset => Piece::Reset,
            bytes if bytes.is_empty() => Piece::End,
            bytes => Piece::Bytes(bytes),
        };
        detour.sent.push((from, piece));
    }

    /// Takes something from the clock's owner. [`Relay::pump`] writes it.
    pub(super) fn forward(&mut self, to: Side, piece: Piece) {
        let Some(detour) = &mut self.detour else { return };
        detour.is_done |= to == Side::Service && !matches!(piece, Piece::Bytes(_));
        let part = match piece {
            Piece::Bytes(bytes) => {
                detour.held_bytes = detour.held_bytes.saturating_sub(bytes.len());
                Part { bytes, descriptors: std::mem::take(&mut detour.descriptors[to as usize]), is_reset: false }
            }
            Piece::End => Part::default(),
            Piece::Reset => {
                detour.held_bytes = 0;
                Part { is_reset: true, ..Part::default() }
            }
        };
        if to == Side::Program { self.near.queue(part) } else { self.far.queue(part) }
    }

    /// Whether all that the program has sent before it closed its socket has been dealt with.
    pub(super) fn is_done(&self) -> bool {
        !self.is_sending() && (self.expected.is_some() || self.detour.as_ref().is_none_or(|detour| detour.is_done))
    }

    /// Whether the service has yet to take something that the program has sent.
    pub(super) fn is_sending(&self) -> bool {
        !self.far.outgoing.is_empty()
    }

    fn can_collect(&self) -> bool {
        !self.far.has_read_all && self.has_room(self.arrived_bytes + self.near.outgoing_bytes)
    }

    pub(super) fn interest(&self) -> Option<PollFd<'_>> {
        let mut events = PollFlags::empty();
        events.set(PollFlags::IN, self.can_collect());
        events.set(PollFlags::OUT, self.is_sending());
        (!events.is_empty()).then(|| PollFd::new(&self.far.socket, events))
    }

    /// Reads what the service has sent. `due` gets the real time of its arrival, if the kernel knows that.
    pub(super) fn collect(&mut self, due: impl Fn(Option<Instant>) -> i64) {
        while self.can_collect() {
            // Without data, a peek would consume the error of a reset.
            let has_data =
                self.local.is_some() && rustix::io::ioctl_fionread(&self.far.socket).is_ok_and(|bytes| 0 < bytes);
            let date = has_data.then(|| sys::arrival(self.far.socket.as_fd())).flatten();
            let age = date.and_then(|date| (SystemTime::UNIX_EPOCH + date).elapsed().ok());
            let arrival = age.and_then(|age| Instant::now().checked_sub(age));
            let Some(part) = self.far.receive() else { return };
            self.arrived_bytes += part.bytes.len();
            self.arrived.push_back((due(arrival), part));
        }
    }

    /// Whether the end of the service's stream has arrived.
    pub(super) fn has_all(&self) -> bool {
        self.far.has_read_all
    }

    /// Lets the program see so many of the bytes that have arrived, or with zero the end of the stream.
    pub(super) fn release(&mut self, mut length: usize) {
        while let Some((due, mut part)) = self.arrived.pop_front() {
            if length < part.bytes.len() {
                self.arrived.push_front((due, Part { bytes: part.bytes.split_off(length), ..Part::default() }));
            }
            length -= part.bytes.len();
            self.arrived_bytes -= part.bytes.len();
            self.pass(Side::Service, part);
            if length == 0 {
                return;
            }
        }
    }
}

fn open_unix(peer: &SocketAddrUnix) -> io::Result<(OwnedFd, OwnedFd, Option<Address>, Address)> {
    let socket = || net::socket_with(AddressFamily::UNIX, SocketType::STREAM, FLAGS, None);
    let (far, listener) = (socket()?, socket()?);
    net::connect(&far, peer)?;
    // The kernel chooses a free abstract name.
    net::bind(&listener, &SocketAddrUnix::new_unnamed())?;
    net::listen(&listener, 8)?;
    let own = SocketAddrUnix::try_from(net::getsockname(&listener)?)?;
    Ok((far, listener, None, Address::Abstract(own.abstract_name().unwrap_or_default().into())))
}

impl End {
    fn new(socket: OwnedFd) -> End {
        End { socket, outgoing: VecDeque::new(), outgoing_bytes: 0, has_read_all: false, is_broken: false }
    }

    fn receive(&mut self) -> Option<Part> {
        if self.has_read_all {
            return None;
        }
        let (mut bytes, mut space) = ([0; PART_BYTES_MAX], [MaybeUninit::uninit(); CONTROL_BYTES]);
        let (mut control, flags) =
            (RecvAncillaryBuffer::new(&mut space), RecvFlags::DONTWAIT | RecvFlags::CMSG_CLOEXEC);
        let mut part = match net::recvmsg(&self.socket, &mut [IoSliceMut::new(&mut bytes)], &mut control, flags) {
            Ok(received) => Part { bytes: bytes[..received.bytes].into(), ..Part::default() },
            Err(Errno::AGAIN | Errno::INTR) => return None,
            Err(_) => Part { is_reset: true, ..Part::default() },
        };
        for message in control.drain() {
            if let RecvAncillaryMessage::ScmRights(descriptors) = message {
                part.descriptors.extend(descriptors);
            }
        }
        self.has_read_all = part.bytes.is_empty();
        Some(part)
    }

    fn queue(&mut self, part: Part) {
        self.outgoing_bytes += part.bytes.len();
        self.outgoing.push_back(part);
    }

    /// Writes as much as the socket takes. Returns whether that was anything.
    fn flush(&mut self) -> bool {
        let mut has_written = false;
        while let Some(part) = self.outgoing.front_mut() {
            let written = match part.send(&self.socket) {
                Ok(written) => written,
                Err(Errno::AGAIN | Errno::INTR) => break,
                Err(_) => {
                    self.is_broken |= !part.bytes.is_empty();
                    part.bytes.len()
                }
            };
            (self.outgoing_bytes, has_written) = (self.outgoing_bytes - written, true);
            part.bytes.drain(..written);
            part.descriptors.clear();
            if part.bytes.is_empty() {
                self.outgoing.pop_front();
            }
        }
        has_written
    }
}

impl Part {
    fn send(&self, socket: &OwnedFd) -> Result<usize, Errno> {
        if self.is_reset {
            // That resets a TCP connection; see connect(2).
            return net::connect_unspec(socket).or_else(|_| net::shutdown(socket, Shutdown::Both)).map(|()| 0);
        }
        if self.bytes.is_empty() {
            return net::shutdown(socket, Shutdown::Write).map(|()| 0);
        }
        let descriptors: Vec<_> = self.descriptors.iter().map(AsFd::as_fd).collect();
        let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
        let mut control = SendAncillaryBuffer::new(&mut space);
        if !descriptors.is_empty() {
            control.push(SendAncillaryMessage::ScmRights(&descriptors));
        }
        net::sendmsg(socket, &[IoSlice::new(&self.bytes)], &mut control, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)
    }
}
