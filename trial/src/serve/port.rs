//! A real port that accepts, refuses or ignores connections as its simulated broker would. Accepting and resetting is
//! not enough: a client that tries brokers until one accepts would never get past a dead one.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, TcpStream};

use rustix::net::sockopt::set_socket_reuseaddr;
use rustix::net::{AddressFamily, SocketType, bind, listen, socket};
use sim::Knock;

/// Clients that may connect within one tick.
const BACKLOG: i32 = 1_024;

pub(super) struct Port {
    address: SocketAddr,
    /// Bound even while it does not listen, so that the system gives the port to no client.
    socket: Option<TcpListener>,
    /// None until the world has said it.
    knock: Option<Knock>,
    /// Trouble is told when it begins, not at every tick.
    is_failing: bool,
}

impl Port {
    pub(super) fn new(listener: TcpListener) -> io::Result<Port> {
        Ok(Port { address: listener.local_addr()?, socket: Some(listener), knock: None, is_failing: false })
    }

    /// Answers like this from now on, and hands over the clients that have come. Never waits.
    pub(super) fn update(&mut self, knock: Knock, admit: impl Fn(TcpStream) -> io::Result<()>) {
        let result = self.set_state(knock).and_then(|()| self.accept(admit));
        if let (Err(error), false) = (&result, self.is_failing) {
            eprintln!("cannot accept connections at {}: {error}", self.address);
        }
        self.is_failing = result.is_err();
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
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = socket(family, SocketType::STREAM, None)?;
    // Its connections may still be there.
    set_socket_reuseaddr(&socket, true)?;
    bind(&socket, &address)?;
    Ok(socket.into())
}
