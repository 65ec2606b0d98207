//! Simulated sockets with tokio's I/O traits.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use host::{Connection, Listener, Reader, Writer};
use sim::{SimConnection, SimListener, SimReader, SimWriter};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// One TCP segment on Ethernet, so that code which expects a whole message from one read fails here too.
const READ_BYTES_MAX: usize = 1_460;

/// A listening socket. Dropping it frees the port.
pub struct TcpListener(pub(super) SimListener);

/// A connection between two applications, with back-pressure and the scenario's network faults.
pub struct TcpStream {
    reader: SimReader,
    writer: SimWriter,
    received: BytesMut,
}

impl TcpListener {
    /// May be cancelled without losing a connection.
    ///
    /// # Errors
    /// If the process has ended.
    pub async fn accept(&self) -> io::Result<TcpStream> {
        self.0.accept().await.map(TcpStream::new)
    }
}

impl TcpStream {
    pub(super) fn new(connection: SimConnection) -> TcpStream {
        let (reader, writer) = connection.split();
        TcpStream { reader, writer, received: BytesMut::new() }
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let TcpStream { reader, received, .. } = self.get_mut();
        if received.is_empty() {
            // The connection keeps the waker, so the future need not outlive this call.
            ready!(pin!(reader.read(received)).poll(context))?;
        }
        buffer.put_slice(&received.split_to(received.len().min(buffer.remaining()).min(READ_BYTES_MAX)));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.writer.poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        pin!(self.writer.shutdown()).poll(context)
    }
}
