//! A real port that accepts, refuses or ignores connections as its simulated broker would. Accepting and resetting is
//! not enough: a client that tries brokers until one accepts would never get past a dead one.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream};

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
    /// None until the world has said it.
    knock: Option<Knock>,
    /// How many ticks in a row have failed.
    failures: u32,
}

impl Port {
    pub(crate) fn new(listener: TcpListener) -> io::Result<Port> {
        Ok(Port { address: listener.local_addr()?, socket: Some(listener), knock: None, failures: 0 })
    }

    /// Answers like this from now on, and hands over the clients that have come. Never waits.
    pub(crate) fn update(&mut self, knock: Knock, admit: impl Fn(TcpStream) -> io::Result<()>) {
        let result = self.set_state(knock).and_then(|()| self.accept(admit));
        self.failures = if result.is_err() { self.failures.saturating_add(1) } else { 0 };
        if let (Err(error), REPORTED_FAILURE) = (&result, self.failures) {
            eprintln!("cannot accept connections at {}: {error}", self.address);
        }
    }

    fn set_state(&mut self, knock: Knock) -> io::Result<()> {
        if self.knock == Some(knock) {
            return Ok(());
        }
        self.knock = None;
        // A socket listens until it is closed.
        let kept = self.socket.take().filter(|_| knock != Knock::NobodyListens);
        let socket = kept.map_or_else(|| bound(self.address), Ok)?;
        socket.set_nonblocking(true)?;
        match knock {
            Knock::Listening => listen(&socket, BACKLOG)?,
            // Linux answers nobody while the backlog is full, and this one is full with one client.
            Knock::Silence => listen(&socket, 0)?,
            Knock::NobodyListens => {}
        }
        (self.socket, self.knock) = (Some(socket), Some(knock));
        Ok(())
    }

    fn accept(&self, admit: impl Fn(TcpStream) -> io::Result<()>) -> io::Result<()> {
        let (Some(socket), Some(Knock::Listening)) = (&self.socket, self.knock) else { return Ok(()) };
        match socket.incoming().take(BACKLOG as usize).try_for_each(|stream| admit(stream?)) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            other => other,
        }
    }
}

fn bound(address: SocketAddr) -> io::Result<TcpListener> {
    // Closed on exec, or an application that `trial test` restarts would keep the port.
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    // Its connections may still be there.
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}
