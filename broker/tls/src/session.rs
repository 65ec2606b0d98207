//! The server's side of TLS without I/O, for `trial serve`, which has its own threads.

use std::io::{self, Read, Write};
use std::sync::Arc;

use tokio_rustls::rustls::{ServerConfig, ServerConnection};

use crate::{failure, subject};

pub struct Server(pub(crate) Arc<ServerConfig>);

pub struct Session(ServerConnection);

impl Server {
    /// # Errors
    /// If rustls refuses the configuration.
    pub fn accept(&self) -> io::Result<Session> {
        let mut connection = ServerConnection::new(self.0.clone()).map_err(io::Error::other)?;
        connection.set_buffer_limit(None);
        Ok(Session(connection))
    }
}

impl Session {
    /// Takes bytes from the client, and returns the plaintext that they complete.
    ///
    /// # Errors
    /// If the handshake fails, or a record is invalid.
    pub fn decrypt(&mut self, mut bytes: &[u8]) -> io::Result<Vec<u8>> {
        let mut plaintext = Vec::new();
        while !bytes.is_empty() && 0 < self.0.read_tls(&mut bytes)? {
            let state = self.0.process_new_packets().map_err(|error| failure::explain(io::Error::other(error)))?;
            self.0.reader().take(state.plaintext_bytes_to_read() as u64).read_to_end(&mut plaintext)?;
        }
        Ok(plaintext)
    }

    /// Returns all that is to be sent to the client: what the handshake has produced, and then `plaintext`.
    ///
    /// # Errors
    /// If the session has ended.
    pub fn encrypt(&mut self, plaintext: &[u8], is_last: bool) -> io::Result<Vec<u8>> {
        self.0.writer().write_all(plaintext)?;
        if is_last {
            self.0.send_close_notify();
        }
        let mut bytes = Vec::new();
        while self.0.wants_write() {
            self.0.write_tls(&mut bytes)?;
        }
        Ok(bytes)
    }

    /// The subject of the client's certificate.
    pub fn subject(&self) -> Option<String> {
        subject::subject(self.0.peer_certificates()?.first()?)
    }
}
