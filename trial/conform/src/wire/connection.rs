//! A connection to a broker that sends and receives whole frames.

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use host::{Connection as _, Host, Reader as _, Writer as _, timeout};
use model::Endpoint;

/// Far more than the response to any generated request.
const FRAME_BYTES_MAX: usize = 64 << 20;

pub(crate) struct Connection<H: Host> {
    host: H,
    reader: <H::Connection as host::Connection>::Reader,
    writer: <H::Connection as host::Connection>::Writer,
    buffer: BytesMut,
    /// Who has logged in, if not the super user.
    pub(crate) user: Option<String>,
}

pub(crate) enum Received {
    /// Without its length.
    Frame(Bytes),
    /// By the broker; or it sent something other than a frame.
    Closed,
    TimedOut,
}

impl<H: Host> Connection<H> {
    pub(crate) async fn open(host: &H, endpoint: &Endpoint, wait_max: Duration) -> io::Result<Connection<H>> {
        let connected = timeout(host, wait_max, host.connect(endpoint)).await.map_err(|_| io::ErrorKind::TimedOut)?;
        let (reader, writer) = connected?.split();
        Ok(Connection { host: host.clone(), reader, writer, buffer: BytesMut::new(), user: None })
    }

    /// A failure shows in the next `receive`.
    pub(crate) async fn send(&mut self, frames: &[Bytes], wait_max: Duration) {
        let _failed = timeout(&self.host, wait_max, self.writer.write(frames)).await;
    }

    pub(crate) async fn receive(&mut self, wait_max: Duration) -> Received {
        let Connection { host, reader, buffer, .. } = self;
        let frame = async {
            loop {
                match buffer.first_chunk().map(|length| u32::from_be_bytes(*length) as usize) {
                    Some(length) if length > FRAME_BYTES_MAX => return Received::Closed,
                    Some(length) if buffer.len() >= 4 + length => {
                        buffer.advance(4);
                        return Received::Frame(buffer.split_to(length).freeze());
                    }
                    _ => buffer.reserve(4096),
                }
                if !matches!(reader.read(buffer).await, Ok(1..)) {
                    return Received::Closed;
                }
            }
        };
        timeout(host, wait_max, frame).await.unwrap_or(Received::TimedOut)
    }
}
