//! The TCP connections of external clients, each with a reader thread and a writer thread.
//!
//! A connection ends when both threads have: both sides have shut down, or it was reset. Then its socket is closed and
//! the simulation receives [`Input::Gone`].

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::Builder;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use rustix::net::sockopt::set_socket_linger;

use super::terminator::{Terminated, Terminator};
use crate::serve::{Input, SERIAL_BITS, WINDOW};

/// More than a test has open at once, and fewer than the 1,024 files that a login shell allows.
const CONNECTIONS_MAX: usize = 1_000;

const STACK_BYTES: usize = 256 << 10;
const READ_BYTES: usize = 64 << 10;

/// How soon a writer whose client reads nothing notices that it was cut.
const PATIENCE: Duration = Duration::from_millis(200);

pub(crate) struct Connections {
    connections: Mutex<BTreeMap<u32, Connection>>,
    next: AtomicU32,
    inputs: Sender<Input>,
    pub(crate) processes: Processes,
    pub(crate) terminator: OnceLock<Arc<Terminator>>,
}

/// Tells the audit which process of the application has opened a connection.
#[derive(Clone, Default)]
pub struct Processes(Arc<OnceLock<ProcessOf>>);

type ProcessOf = Box<dyn Fn(SocketAddr) -> u32 + Send + Sync>;

impl Processes {
    /// `process_of` gets a client's address, and returns a number from 1 to 4,095, or zero if it is not known. Only
    /// the first call has an effect.
    pub fn identify_with(&self, process_of: impl Fn(SocketAddr) -> u32 + Send + Sync + 'static) {
        self.0.get_or_init(|| Box::new(process_of));
    }

    fn number(&self, serial: u32, stream: &TcpStream) -> u32 {
        let Some(process_of) = self.0.get() else { return serial };
        let process = stream.peer_addr().map_or(0, process_of);
        process.checked_mul(1 << SERIAL_BITS).unwrap_or(0) | (serial % (1 << SERIAL_BITS))
    }
}

struct Connection {
    socket: Arc<Socket>,
    outgoing: Sender<Out>,
}

pub(crate) enum Out {
    Bytes(Bytes),
    Finished,
}

struct Socket {
    stream: TcpStream,
    flow: Mutex<Flow>,
    changed: Condvar,
    terminated: Option<Mutex<Terminated>>,
}

#[derive(Default)]
struct Flow {
    /// Bytes that the world has not taken: a client that sends faster is read no further.
    unread: usize,
    is_cut: bool,
}

pub(crate) fn thread(name: &str) -> Builder {
    Builder::new().name(name.into()).stack_size(STACK_BYTES)
}

impl Connections {
    pub(crate) fn new(inputs: Sender<Input>) -> Connections {
        Connections {
            connections: Mutex::default(),
            next: AtomicU32::new(1),
            inputs,
            processes: Processes::default(),
            terminator: OnceLock::new(),
        }
    }

    pub(crate) fn send(&self, connection: u32, out: Out) {
        if let Some(Connection { outgoing, .. }) = self.connections.lock().get(&connection) {
            let _gone_already = outgoing.send(out);
        }
    }

    /// The world took so much of what a client sent.
    pub(crate) fn taken(&self, connection: u32, length: usize) {
        if let Some(Connection { socket, .. }) = self.connections.lock().get(&connection) {
            let mut flow = socket.flow.lock();
            flow.unread = flow.unread.saturating_sub(length);
            socket.changed.notify_all();
        }
    }

    /// Ends both threads of a connection. Its client sees a reset, as one in the world does.
    pub(crate) fn cut(&self, connection: u32) {
        let Some(Connection { socket, .. }) = self.connections.lock().remove(&connection) else { return };
        let _gone_already = set_socket_linger(&socket.stream, Some(Duration::ZERO));
        socket.flow.lock().is_cut = true;
        socket.changed.notify_all();
        // This wakes the reader. To shut down writing, too, would send an orderly end ahead of the reset.
        let _gone_already = socket.stream.shutdown(Shutdown::Read);
    }

    pub(crate) fn admit(self: &Arc<Self>, stream: TcpStream, door: u32) -> io::Result<()> {
        if CONNECTIONS_MAX <= self.connections.lock().len() {
            eprintln!("limit of {CONNECTIONS_MAX} connections reached; closing a new connection");
            return Ok(());
        }
        // On some systems it takes after its door.
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(PATIENCE))?;
        let connection = self.processes.number(self.next.fetch_add(1, Ordering::Relaxed), &stream);
        let terminated = self.terminator.get().map(Terminator::accept).transpose()?.map(Mutex::new);
        let socket = Arc::new(Socket { stream, flow: Mutex::default(), changed: Condvar::new(), terminated });
        let (outgoing, out) = channel();
        self.connections.lock().insert(connection, Connection { socket: socket.clone(), outgoing });
        let connections = self.clone();
        let started = thread("reader").spawn(move || {
            connections.tell(Input::Opened { connection, door });
            connections.carry(connection, &socket, out);
            connections.connections.lock().remove(&connection);
            connections.tell(Input::Gone { connection });
        });
        started.map(drop).inspect_err(|_| self.cut(connection))
    }

    /// Reads and writes until the connection is over.
    fn carry(&self, connection: u32, socket: &Socket, out: Receiver<Out>) {
        let or_cut = |result: io::Result<()>| result.unwrap_or_else(|_| self.cut(connection));
        std::thread::scope(|scope| {
            let writer = thread("writer").spawn_scoped(scope, move || or_cut(self.write(connection, socket, &out)));
            or_cut(writer.and_then(|_| self.read(connection, socket)));
        });
    }

    fn read(&self, connection: u32, Socket { stream, flow, changed, terminated }: &Socket) -> io::Result<()> {
        let mut buffer = vec![0; READ_BYTES];
        loop {
            let length = (&*stream).read(&mut buffer)?;
            let parts = match terminated {
                _ if length == 0 => None,
                Some(terminated) => self.terminate(connection, terminated, &buffer[..length]),
                None => Some(vec![Bytes::copy_from_slice(&buffer[..length])]),
            };
            let mut flow = flow.lock();
            if flow.is_cut {
                return Ok(());
            }
            let Some(parts) = parts else {
                self.tell(Input::Finished { connection });
                return Ok(());
            };
            for bytes in parts {
                flow.unread += bytes.len();
                self.tell(Input::Bytes { connection, bytes });
            }
            changed.wait_while(&mut flow, |flow| WINDOW <= flow.unread && !flow.is_cut);
        }
    }

    /// What the simulation is to get, or none if the connection must end.
    fn terminate(&self, connection: u32, terminated: &Mutex<Terminated>, bytes: &[u8]) -> Option<Vec<Bytes>> {
        let received =
            terminated.lock().receive(bytes).inspect_err(|why| eprintln!("closing the connection of a client: {why}"));
        // Only the writer writes, also what the terminator itself responds.
        self.send(connection, if received.is_ok() { Out::Bytes(Bytes::new()) } else { Out::Finished });
        received.ok()
    }

    fn write(
        &self,
        connection: u32,
        Socket { stream, flow, terminated, .. }: &Socket,
        out: &Receiver<Out>,
    ) -> io::Result<()> {
        let is_slow = |error: &io::Error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted);
        for out in out {
            let (bytes, is_last) = if let Out::Bytes(bytes) = out { (bytes, false) } else { (Bytes::new(), true) };
            let translated =
                terminated.as_ref().map(|terminated| terminated.lock().send(&bytes, is_last)).transpose()?;
            let mut rest = translated.as_deref().unwrap_or(&bytes);
            while !rest.is_empty() {
                match (&*stream).write(rest) {
                    Ok(length) => rest = &rest[length..],
                    Err(error) if is_slow(&error) && !flow.lock().is_cut => {}
                    Err(error) => return Err(error),
                }
            }
            if is_last {
                return stream.shutdown(Shutdown::Write);
            }
            if !bytes.is_empty() {
                self.tell(Input::Taken { connection, length: u32::try_from(bytes.len()).unwrap_or(u32::MAX) });
            }
        }
        Ok(())
    }

    fn tell(&self, input: Input) {
        let _the_world_is_over = self.inputs.send(input);
    }
}
