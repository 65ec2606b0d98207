//! A real port that accepts, refuses or ignores connections as its simulated broker would. Accepting and resetting is
//! not enough: a client that tries brokers until one accepts would never get past a dead one.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream};

use rustix::event::{PollFd, PollFlags};
use rustix::net::listen;
use sim::Knock;
use socket2::{Domain, Socket, Type};

/// Clients that may connect within one tick.
const BACKLOG: i32 = 1_024;
/// Earlier failures are not reported: a child process holds a copy of the socket between its fork and its exec.
const REPORTED_FAILURE: u32 = 100;

pub(crate) struct Port {
    address: SocketAddr,
    /// Bound even while it does not listen, so that the system gives the port to no client.
    socket: Option<TcpListener>,
    /// None until the simulation has said it.
    knock: Option<Knock>,
    /// How many ticks in a row have failed.
    failures: u32,
    /// The same for accepting, as at the limit of open files.
    accept_failures: u32,
}

impl Port {
    pub(crate) fn new(listener: TcpListener) -> io::Result<Port> {
        Ok(Port {
            address: listener.local_addr()?,
            socket: Some(listener),
            knock: None,
            failures: 0,
            accept_failures: 0,
        })
    }

    /// Responds to connection attempts like this from now on.
    pub(crate) fn set(&mut self, knock: Knock) {
        if self.knock.replace(knock) != Some(knock) {
            self.retry();
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        0 < self.failures
    }

    pub(crate) fn retry(&mut self) {
        let result = self.set_state();
        count(&mut self.failures, result, self.address);
    }

    fn set_state(&mut self) -> io::Result<()> {
        // A socket listens until it is closed.
        let kept = self.socket.take().filter(|_| self.knock != Some(Knock::NobodyListens));
        let socket = kept.map_or_else(|| bound(self.address), Ok)?;
        socket.set_nonblocking(true)?;
        match self.knock {
            Some(Knock::Listening) => listen(&socket, BACKLOG)?,
            // Linux answers nobody while the backlog is full, and this one is full with one client.
            Some(Knock::Silence) => listen(&socket, 0)?,
            Some(Knock::NobodyListens) | None => {}
        }
        self.socket = Some(socket);
        Ok(())
    }

    /// None unless it accepts connections.
    pub(crate) fn interest(&self) -> Option<PollFd<'_>> {
        let socket = self.socket.as_ref().filter(|_| self.knock == Some(Knock::Listening))?;
        Some(PollFd::new(socket, PollFlags::IN))
    }

    /// The clients that have come. Never waits.
    pub(crate) fn accept(&mut self) -> Vec<(TcpStream, SocketAddr)> {
        let mut clients = Vec::new();
        let mut accepted = self.socket.iter().cycle().take(BACKLOG as usize).map(TcpListener::accept);
        let result = accepted.try_for_each(|client| client.map(|client| clients.push(client)));
        let result = result.or_else(|error| if error.kind() == ErrorKind::WouldBlock { Ok(()) } else { Err(error) });
        count(&mut self.accept_failures, result, self.address);
        clients
    }
}

fn count(failures: &mut u32, result: io::Result<()>, address: SocketAddr) {
    *failures = if result.is_err() { failures.saturating_add(1) } else { 0 };
    if let (Err(error), REPORTED_FAILURE) = (result, *failures) {
        eprintln!("cannot accept connections at {address}: {error}");
    }
}

pub(crate) fn bound(address: SocketAddr) -> io::Result<TcpListener> {
    // Closed on exec, or an application that `trial test` restarts would keep the port.
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    // Its connections may still be there.
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}
