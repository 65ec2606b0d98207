//! All real sockets of a session. They are served in a fixed order: the ports, then the connections by their numbers.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, OnceLock};

use model::Timestamp;
use model::sorted::SortedMap;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

use super::connections::Connection;
use super::port::Port;
use super::terminator::Terminator;
use crate::serve::edges::Dial;
use crate::serve::{Input, Output, SERIAL_BITS};

/// More than a test has open at once, and fewer than the 1,024 files that a login shell allows.
const CONNECTIONS_MAX: usize = 1_000;
const READ_BYTES: usize = 64 << 10;
/// A client that had sent less was not waiting for room in its socket. See `SO_SNDBUF` in socket(7).
const SEND_BUFFER_MIN: usize = 2_048;

pub(crate) struct Sockets {
    ports: Vec<Port>,
    /// So many of the last ports are those of edges, and not of the cluster.
    pub(crate) edge_ports: usize,
    connections: SortedMap<u32, Connection>,
    /// Where each edge listens.
    pub(crate) targets: SortedMap<String, Vec<SocketAddr>>,
    /// The connections to those that are not yet established.
    dialing: SortedMap<u32, TcpStream>,
    serial: u32,
    terminator: Arc<OnceLock<Arc<Terminator>>>,
    buffer: Vec<u8>,
    /// What the simulation has not been given yet.
    pub(crate) inputs: Vec<Input>,
}

/// Tells the audit which process of the application has opened a connection.
#[derive(Clone, Default)]
pub struct Processes(Arc<OnceLock<ProcessOf>>);

type ProcessOf = Box<dyn Fn(SocketAddr) -> u32 + Send + Sync>;

/// Gets a port's number and a client's address. Returns the client's process, or none if the session has no processes.
pub(crate) type Identify<'a> = &'a mut dyn FnMut(u32, SocketAddr) -> Option<u32>;

impl Processes {
    /// `process_of` gets a client's address, and returns a number from 1 to 4,095, or zero if it is not known. Only
    /// the first call has an effect.
    pub fn identify_with(&self, process_of: impl Fn(SocketAddr) -> u32 + Send + Sync + 'static) {
        self.0.get_or_init(|| Box::new(process_of));
    }

    pub(super) fn of(&self, client: SocketAddr) -> Option<u32> {
        self.0.get().map(|process_of| process_of(client))
    }
}

impl Sockets {
    pub(super) fn new(doors: Vec<TcpListener>, terminator: Arc<OnceLock<Arc<Terminator>>>) -> io::Result<Sockets> {
        let ports = doors.into_iter().map(Port::new).collect::<Result<_, _>>()?;
        let (connections, targets, dialing, inputs) = Default::default();
        Ok(Sockets {
            ports,
            edge_ports: 0,
            connections,
            targets,
            dialing,
            serial: 0,
            terminator,
            buffer: vec![0; READ_BYTES],
            inputs,
        })
    }

    /// Whether a client may still send something.
    pub(crate) fn has_clients(&self) -> bool {
        self.connections.values().any(Connection::is_reading)
    }

    pub(crate) fn is_listening(&self, door: usize) -> bool {
        self.ports[door].interest().is_some()
    }

    /// Whether something has to be tried again at the next tick.
    pub(super) fn is_waiting(&self) -> bool {
        !self.dialing.is_empty()
            || self.connections.values().any(Connection::is_throttled)
            || self.ports.iter().any(Port::has_failed)
    }

    /// Does what the simulation says, without waiting. `now` is the cluster's date.
    pub(crate) fn send(&mut self, output: Output, now: Timestamp) {
        match output {
            Output::Bytes { connection, bytes } => {
                self.serve(connection, |one, _, inputs| one.queue(bytes, now).and_then(|()| one.write(inputs)));
            }
            Output::Finished { connection } => {
                self.serve(connection, |one, _, inputs| one.finish(now).and_then(|()| one.write(inputs)));
            }
            Output::Taken { connection, length } => {
                _ = self.connections.entry(connection).and_modify(|one| one.taken(length))
            }
            Output::Reset { connection } => {
                self.serve(connection, |_, _, _| Err(io::ErrorKind::ConnectionReset.into()))
            }
            Output::Doors(knocks) => self.ports.iter_mut().zip(knocks).for_each(|(port, knock)| port.set(knock)),
            Output::Answered { .. } => {}
        }
    }

    pub(crate) fn target(&self, dial: &Dial) -> Option<SocketAddr> {
        self.targets.get(&dial.edge)?.get(dial.address).copied()
    }

    /// Begins to connect, without waiting.
    pub(crate) fn dial(&mut self, dial: &Dial) {
        let connect = |address: SocketAddr| {
            let socket = Socket::new(Domain::for_address(address), Type::STREAM, None).ok()?;
            socket.set_nonblocking(true).ok()?;
            let result = rustix::net::connect(&socket, &address);
            matches!(result, Ok(()) | Err(Errno::INPROGRESS)).then(|| socket.into())
        };
        match self.target(dial).filter(|_| self.connections.len() < CONNECTIONS_MAX).and_then(connect) {
            Some(stream) => _ = self.dialing.insert(dial.connection, stream),
            None => self.inputs.push(Input::Gone { connection: dial.connection }),
        }
    }

    fn finish_dialing(&mut self) {
        for (connection, stream) in std::mem::take(&mut self.dialing) {
            match (stream.take_error(), stream.peer_addr()) {
                (Ok(None), Err(_)) => _ = self.dialing.insert(connection, stream),
                (Ok(None), Ok(_)) if let Ok(open) = Connection::new(connection, stream, None) => {
                    self.connections.insert(connection, open);
                    self.inputs.push(Input::Opened { connection, door: 0 });
                }
                _ => self.inputs.push(Input::Gone { connection }),
            }
        }
    }

    /// Accepts, reads and writes what is ready, without waiting. `woke` is called after each step that may have woken a
    /// client. Returns whether there was such a step, or a new connection.
    pub(crate) fn poll(&mut self, identify: Identify<'_>, now: Timestamp, woke: &mut dyn FnMut()) -> bool {
        self.ports.iter_mut().filter(|port| port.has_failed()).for_each(Port::retry);
        self.finish_dialing();
        let ports = (0..).zip(&self.ports).filter_map(|(door, port)| Some((door, port.interest()?)));
        let (doors, mut sockets): (Vec<u32>, Vec<PollFd<'_>>) = ports.unzip();
        sockets.extend(self.connections.values().map(Connection::interest));
        if !poll(&mut sockets, Some(&Timespec::default())).is_ok_and(|ready| 0 < ready) {
            return false;
        }
        // An error alone is left for later: it stays on a throttled connection until that is read again.
        let is_ready: Vec<bool> =
            sockets.iter().map(|one| one.revents().intersects(PollFlags::IN | PollFlags::OUT)).collect();
        let numbers = self.connections.keys().copied().zip(&is_ready[doors.len()..]);
        let ready: Vec<u32> = numbers.filter_map(|(number, is_ready)| is_ready.then_some(number)).collect();
        let mut has_news = false;
        for (door, _) in doors.into_iter().zip(is_ready).filter(|(_, is_ready)| *is_ready) {
            for (stream, client) in self.ports[door as usize].accept() {
                let _gone_already = self.admit(stream, door, identify(door, client));
                has_news = true;
            }
        }
        for connection in ready {
            let mut length = 0;
            self.serve(connection, |one, buffer, inputs| one.read(buffer, inputs, now).map(|read| length = read));
            if SEND_BUFFER_MIN <= length || self.connections.get(&connection).is_none_or(Connection::has_output) {
                self.serve(connection, |one, _, inputs| one.write(inputs));
                woke();
                has_news = true;
            }
        }
        has_news
    }

    /// For a connection of this process of the application.
    pub(crate) fn new_number(&mut self, process: Option<u32>) -> u32 {
        self.serial = self.serial.wrapping_add(1);
        process.map_or(self.serial, |process| {
            process.checked_mul(1 << SERIAL_BITS).unwrap_or(0) | (self.serial % (1 << SERIAL_BITS))
        })
    }

    fn admit(&mut self, stream: TcpStream, door: u32, process: Option<u32>) -> io::Result<()> {
        if CONNECTIONS_MAX <= self.connections.len() {
            eprintln!("limit of {CONNECTIONS_MAX} connections reached; closing a new connection");
            return Ok(());
        }
        let connection = self.new_number(process);
        let terminator = self.terminator.get().filter(|_| (door as usize) < self.ports.len() - self.edge_ports);
        let terminated = terminator.map(Terminator::accept).transpose()?;
        self.connections.insert(connection, Connection::new(connection, stream, terminated)?);
        self.inputs.push(Input::Opened { connection, door });
        Ok(())
    }

    /// Removes the connection if it has ended after `step`, and resets it if that fails.
    fn serve(&mut self, number: u32, step: impl FnOnce(&mut Connection, &mut [u8], &mut Vec<Input>) -> io::Result<()>) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        let result = step(connection, &mut self.buffer, &mut self.inputs);
        if result.is_err() || connection.has_ended() {
            self.connections.remove(&number).filter(|_| result.is_err()).into_iter().for_each(Connection::reset);
            self.inputs.push(Input::Gone { connection: number });
        }
    }
}
