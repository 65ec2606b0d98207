//! A network: listeners and ordered, reliable byte streams, as TCP gives them.

use std::future::Future;
use std::io;

use bytes::{Bytes, BytesMut};
use model::Endpoint;

use crate::{FileRange, NO_TLS, Tls};

/// A listening socket. Dropping it frees the port.
pub trait Listener: Send + Sync + 'static {
    /// An accepted connection.
    type Connection: Connection;

    /// The address that was bound, with its real port.
    fn endpoint(&self) -> Endpoint;

    /// Waits for the next incoming connection.
    fn accept(&self) -> impl Future<Output = io::Result<Self::Connection>> + Send;
}

/// A duplex stream. Dropping both halves closes it: the peer reads what was written, then the end.
pub trait Connection: Send + 'static {
    /// The receiving half.
    type Reader: Reader;
    /// The sending half.
    type Writer: Writer;

    /// The peer's address, for logs.
    fn peer(&self) -> String;

    /// Separates the halves, so that one task can read while another writes.
    fn split(self) -> (Self::Reader, Self::Writer);

    /// Performs the server's side of a TLS handshake. Also returns the subject of the client's certificate.
    ///
    /// # Errors
    /// See [`Handshake`](crate::Handshake).
    fn accept_tls(self, _tls: &dyn Tls) -> impl Future<Output = io::Result<(Self, Option<String>)>> + Send
    where
        Self: Sized,
    {
        std::future::ready(Err(io::Error::new(io::ErrorKind::Unsupported, NO_TLS)))
    }

    /// Performs the client's side.
    ///
    /// # Errors
    /// See [`Handshake`](crate::Handshake).
    fn connect_tls(self, _tls: &dyn Tls, _server_name: &str) -> impl Future<Output = io::Result<Self>> + Send
    where
        Self: Sized,
    {
        std::future::ready(Err(io::Error::new(io::ErrorKind::Unsupported, NO_TLS)))
    }
}

/// The receiving half of a [`Connection`].
pub trait Reader: Send + 'static {
    /// Appends what has arrived to `buffer`, waiting for at least one byte; 0 means that the peer closed. May be
    /// cancelled without loss.
    ///
    /// # Errors
    /// `ConnectionReset` if the peer's machine says that the connection is gone.
    fn read(&mut self, buffer: &mut BytesMut) -> impl Future<Output = io::Result<usize>> + Send;
}

/// The sending half of a [`Connection`].
pub trait Writer: Send + 'static {
    /// Sends `parts` one after the other; waits while the peer does not read (back-pressure). Once cancelled, the
    /// stream may end in the middle of a part: close it.
    ///
    /// # Errors
    /// `ConnectionReset` or `BrokenPipe` if the peer is gone.
    fn write(&mut self, parts: &[Bytes]) -> impl Future<Output = io::Result<()>> + Send;

    /// Sends a part of a file, as [`Writer::write`] sends bytes.
    ///
    /// # Errors
    /// As for [`Writer::write`]; `UnexpectedEof` if the file has become shorter; disk errors.
    fn send_file(&mut self, range: &FileRange) -> impl Future<Output = io::Result<()>> + Send {
        let pieces = range.pieces();
        async {
            for piece in pieces {
                self.write(&[piece.read()?]).await?;
            }
            Ok(())
        }
    }

    /// Tells the peer that nothing more will come.
    fn shutdown(&mut self) -> impl Future<Output = io::Result<()>> + Send;
}
