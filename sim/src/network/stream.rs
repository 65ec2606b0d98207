//! Simulated listeners, connections, readers and writers that implement the `host` traits.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use model::Endpoint;

use super::Interceptor;
use super::connection::{EndState, Side};
use super::fabric::{ConnectionId, Fabric, Half, Knock};
use crate::digest::{Kind, NodeIndex};
use crate::hooks::{Step, StepResult};

/// Retry interval of a connection attempt that gets no response.
const CONNECT_RETRY: Duration = Duration::from_secs(1);

/// As in Linux with six retries (RFC 6298).
const CONNECT_TIMEOUT: Duration = Duration::from_secs(127);

/// A listening socket of a simulated process.
pub struct SimListener {
    fabric: Fabric,
    node: NodeIndex,
    endpoint: Endpoint,
    serial: u64,
}

/// The read or write half of a socket, closed on drop.
struct Socket {
    fabric: Fabric,
    id: ConnectionId,
    side: Side,
    half: Half,
    tap: Option<Wiretap>,
    interceptor: Option<Arc<dyn Interceptor>>,
}

/// Sees what a process writes to a connection and reads from it. It is dropped with the connection.
pub type Wiretap = Arc<dyn Fn(Transfer, &[u8]) + Send + Sync>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    /// The write has begun. It may still fail.
    Sent,
    Received,
}

/// One end of a simulated TCP connection.
pub struct SimConnection {
    reader: SimReader,
    writer: SimWriter,
    peer: Arc<str>,
}

/// The read half of a simulated connection.
pub struct SimReader(Socket);

/// The write half of a simulated connection.
pub struct SimWriter {
    socket: Socket,
    is_shut: bool,
}

impl Fabric {
    pub(crate) fn listen(&self, node: NodeIndex, endpoint: &Endpoint) -> io::Result<SimListener> {
        let (port, serial) = self.state().listen(node, &endpoint.host, endpoint.port)?;
        let endpoint = Endpoint::new(endpoint.host.clone(), port);
        Ok(SimListener { fabric: self.clone(), node, endpoint, serial })
    }

    pub(crate) async fn connect(&self, node: NodeIndex, endpoint: &Endpoint) -> io::Result<SimConnection> {
        let alias = self.state().aliases.get(endpoint).cloned();
        let endpoint = alias.as_ref().unwrap_or(endpoint);
        let (to, port) = {
            let state = &mut *self.state();
            let to = state.resolve(node, &endpoint.host).ok_or_else(|| {
                io::Error::new(io::ErrorKind::NotFound, format!("unknown host \"{}\"", endpoint.host))
            })?;
            state.charge(Kind::Connecting, node, u64::from(to.0), u64::from(endpoint.port));
            (to, state.free_port(node))
        };
        let give_up = self.clock.now() + CONNECT_TIMEOUT;
        loop {
            let retry = self.clock.now() + CONNECT_RETRY;
            match self.ask(node, to, endpoint.port).await {
                Knock::Listening => {
                    let id = self.state().establish((node, port), (to, endpoint.port));
                    if let Some(id) = id {
                        return Ok(self.connection(id, 0, &endpoint.to_string()));
                    }
                }
                Knock::NobodyListens => {
                    model::reached!("a connection was refused");
                    self.state().charge(Kind::Refused, node, u64::from(to.0), u64::from(endpoint.port));
                    return Err(io::ErrorKind::ConnectionRefused.into());
                }
                Knock::Silence => {}
            }
            if retry > give_up {
                model::reached!("an attempt to connect timed out");
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.clock.sleep_until(retry).await;
        }
    }

    /// One round trip of a connection attempt.
    async fn ask(&self, node: NodeIndex, to: NodeIndex, port: u16) -> Knock {
        let now = self.clock.now();
        let Some(request) = self.state().fly(now, node, to, 0) else { return Knock::Silence };
        self.clock.sleep_until(request.arrival).await;
        let (answer, flight) = {
            let state = &mut *self.state();
            (state.knock(node, to, port), state.fly(self.clock.now(), to, node, 0))
        };
        match (answer, flight) {
            (Knock::Silence, _) | (_, None) => Knock::Silence,
            (answer, Some(flight)) => {
                self.clock.sleep_until(flight.arrival).await;
                answer
            }
        }
    }

    fn connection(&self, id: ConnectionId, side: Side, peer: &str) -> SimConnection {
        let socket = |half| Socket { fabric: self.clone(), id, side, half, tap: None, interceptor: None };
        SimConnection {
            reader: SimReader(socket(Half::Reader)),
            writer: SimWriter { socket: socket(Half::Writer), is_shut: false },
            peer: peer.into(),
        }
    }
}

impl host::Listener for SimListener {
    type Connection = SimConnection;

    fn endpoint(&self) -> Endpoint {
        self.endpoint.clone()
    }

    async fn accept(&self) -> io::Result<SimConnection> {
        poll_fn(|context| {
            let state = &mut *self.fabric.state();
            match state.accept(self.node, self.endpoint.port, self.serial, context.waker()) {
                Ok(None) => Poll::Pending,
                Ok(Some(id)) => {
                    let peer = state.find(id).map(|connection| (connection.ends[0].node, connection.ends[0].port));
                    let peer =
                        peer.map_or_else(String::new, |(node, port)| format!("{}:{port}", address(state.name(node))));
                    Poll::Ready(Ok(self.fabric.connection(id, 1, &peer)))
                }
                Err(error) => Poll::Ready(Err(error)),
            }
        })
        .await
    }
}

impl Drop for SimListener {
    fn drop(&mut self) {
        self.fabric.state().stop_listening(self.node, self.endpoint.port, self.serial);
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.fabric.state().drop_half(self.id, self.side, self.half);
    }
}

impl SimConnection {
    pub(crate) fn set_tap(&mut self, tap: Option<Wiretap>) {
        (self.reader.0.tap, self.writer.socket.tap) = (tap.clone(), tap);
    }

    pub(crate) fn set_interceptor(&mut self, interceptor: Option<Arc<dyn Interceptor>>) {
        (self.reader.0.interceptor, self.writer.socket.interceptor) = (interceptor.clone(), interceptor);
    }
}

impl host::Connection for SimConnection {
    type Reader = SimReader;
    type Writer = SimWriter;

    fn peer(&self) -> String {
        self.peer.to_string()
    }

    fn split(self) -> (SimReader, SimWriter) {
        (self.reader, self.writer)
    }
}

impl host::Reader for SimReader {
    async fn read(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        match &self.0.interceptor {
            Some(interceptor) => interceptor.read(self, buffer).await,
            None => self.receive(buffer).await,
        }
    }
}

impl SimReader {
    /// Reads past the [`Interceptor`].
    #[doc(hidden)]
    pub fn receive(&self, buffer: &mut BytesMut) -> impl Future<Output = io::Result<usize>> + Send {
        let Socket { fabric, id, side, .. } = &self.0;
        poll_fn(move |context| {
            let now = fabric.clock.now();
            let state = &mut *fabric.state();
            let Some(connection) = state.find(*id) else {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            };
            if connection.gives_up(*side) <= now {
                state.give_up_if_due(id.slot, *side, now);
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            let next = connection.next_for_reader(*side);
            let (pipe, end) = (&mut connection.pipes[*side], &mut connection.ends[*side]);
            let length = pipe.pull(now, buffer);
            if length > 0 {
                end.reader.done();
                state.acknowledge(*id, *side, now, length);
                if let Some(tap) = &self.0.tap {
                    tap(Transfer::Received, &buffer[buffer.len() - length..]);
                }
                return Poll::Ready(Ok(length));
            }
            if next > now {
                end.reader.wait(context.waker(), next, &fabric.clock);
                return Poll::Pending;
            }
            end.reader.done();
            Poll::Ready(if pipe.has_ended(now) { Ok(0) } else { Err(end.reset_error(false)) })
        })
    }
}

impl SimWriter {
    /// Shows a message to the scenario's hook, which may lose it or end the process.
    fn step(&mut self, parts: &[Bytes]) -> io::Result<()> {
        let Socket { fabric, id, side, .. } = &self.socket;
        // A process that a hook has ended runs on until its next `await`, and must send nothing.
        let open_ends = || {
            let state = &mut *fabric.state();
            let ends = &state.find(*id).ok_or(io::ErrorKind::ConnectionReset)?.ends;
            match ends[*side].state {
                EndState::Closed | EndState::Forgotten => Err(io::ErrorKind::ConnectionReset),
                EndState::Open | EndState::Lost => Ok((ends[*side].node, ends[1 - side].node)),
            }
        };
        let (from, to) = open_ends()?;
        let result = fabric.hooks.step(from, Step::Send { to, length: parts.iter().map(Bytes::len).sum() });
        open_ends()?;
        if result == StepResult::Fail {
            fabric.state().reset_connection(id.slot, *side);
            self.is_shut = true;
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(())
    }

    fn begin_write(&mut self, parts: &[Bytes]) -> io::Result<()> {
        if self.is_shut {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        if self.socket.fabric.hooks.watches_steps() { self.step(parts) } else { Ok(()) }
    }

    /// Sends as many bytes as the window has room for, as `write(2)` does.
    pub fn poll_write(&mut self, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let parts = [Bytes::copy_from_slice(&bytes[..bytes.len().min(super::WINDOW)])];
        self.begin_write(&parts)?;
        let mut rest = Rest { parts: &parts, taken: 0 };
        match self.poll_send(context, &mut rest) {
            Poll::Pending if 0 < rest.taken => Poll::Ready(Ok(rest.taken)),
            sent => sent.map_ok(|()| parts[0].len()),
        }
    }

    /// Writes past the [`Interceptor`].
    #[doc(hidden)]
    pub fn send(&self, parts: &[Bytes]) -> impl Future<Output = io::Result<()>> + Send {
        let mut rest = Rest { parts, taken: 0 };
        poll_fn(move |context| self.poll_send(context, &mut rest))
    }

    fn poll_send(&self, context: &mut Context<'_>, rest: &mut Rest<'_>) -> Poll<io::Result<()>> {
        let Socket { fabric, id, side, .. } = &self.socket;
        let now = fabric.clock.now();
        let state = &mut *fabric.state();
        let Some(connection) = state.find(*id) else {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        };
        if connection.gives_up(*side) <= now {
            state.give_up_if_due(id.slot, *side, now);
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        let next = connection.next_for_writer(*side);
        let end = &mut connection.ends[*side];
        let (reset, finish) = (connection.pipes[*side].reset, connection.pipes[*side].finish);
        if reset <= now {
            return Poll::Ready(Err(end.reset_error(finish <= now)));
        }
        let room = connection.pipes[1 - side].room();
        let (now_sent, length) = rest.split(room);
        if rest.is_empty() {
            end.writer.done();
        } else {
            end.writer.wait(context.waker(), next, &fabric.clock);
        }
        if length > 0 {
            state.send(*id, *side, now, now_sent, length);
        }
        if rest.is_empty() { Poll::Ready(Ok(())) } else { Poll::Pending }
    }
}

impl host::Writer for SimWriter {
    async fn write(&mut self, parts: &[Bytes]) -> io::Result<()> {
        self.begin_write(parts)?;
        if let Some(tap) = &self.socket.tap {
            parts.iter().for_each(|part| tap(Transfer::Sent, part));
        }
        match &self.socket.interceptor {
            Some(interceptor) => interceptor.write(self, parts).await,
            None => self.send(parts).await,
        }
    }

    async fn shutdown(&mut self) -> io::Result<()> {
        let Socket { fabric, id, side, .. } = &self.socket;
        self.is_shut = true;
        fabric.state().shut(*id, *side)
    }
}

/// Parts of a write that are not sent yet.
struct Rest<'a> {
    parts: &'a [Bytes],
    /// Bytes of the first part already sent.
    taken: usize,
}

impl<'a> Rest<'a> {
    fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Takes up to `room` bytes without copying. Returns the parts and their total length.
    fn split(&mut self, room: usize) -> (impl Iterator<Item = Bytes> + Clone + use<'a>, usize) {
        let (parts, first) = (self.parts, self.taken);
        let mut length = 0;
        let mut whole = 0;
        let mut last = 0;
        for (index, part) in parts.iter().enumerate() {
            let skipped = if index == 0 { first } else { 0 };
            let part_length = part.len() - skipped;
            if length + part_length > room {
                last = skipped + room - length;
                length = room;
                break;
            }
            length += part_length;
            whole += 1;
        }
        self.parts = &parts[whole..];
        self.taken = last;
        let taken = parts.iter().enumerate().take(whole + 1).filter_map(move |(index, part)| {
            let start = if index == 0 { first } else { 0 };
            let end = if index < whole { part.len() } else { last };
            match (start, end) {
                (start, end) if start >= end => None,
                (0, end) if end == part.len() => Some(part.clone()),
                (start, end) => Some(part.slice(start..end)),
            }
        });
        (taken, length)
    }
}

/// What a server sees as the address of the node with this name: the IPv4 address that ends the name, or all of it.
fn address(name: &str) -> &str {
    name.rsplit(' ').next().filter(|last| last.parse::<std::net::Ipv4Addr>().is_ok()).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_stops_at_a_full_buffer_and_resumes_there() {
        let parts = [Bytes::from_static(b"abc"), Bytes::new(), Bytes::from_static(b"defgh")];
        for room in 1..9 {
            let mut rest = Rest { parts: &parts, taken: 0 };
            let mut all = Vec::new();
            while !rest.is_empty() {
                let (taken, length) = rest.split(room);
                let taken: Vec<u8> = taken.flatten().collect();
                assert!(taken.len() == length && length <= room);
                all.extend(taken);
            }
            assert_eq!(all, b"abcdefgh");
        }
    }
}
