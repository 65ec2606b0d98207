//! Code that stands between a process and its socket, to observe its messages or to aim faults at them.

use std::io;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;

use super::{SimReader, SimWriter};

/// Does the reads and writes of one connection for its process. It is dropped with the connection.
pub trait Interceptor: Send + Sync {
    /// As [`host::Reader::read`], and as safe to cancel. [`SimReader::receive`] reads from the socket.
    fn read<'a>(&'a self, socket: &'a SimReader, buffer: &'a mut BytesMut) -> BoxFuture<'a, io::Result<usize>>;

    /// As [`host::Writer::write`]. [`SimWriter::send`] writes to the socket.
    fn write<'a>(&'a self, socket: &'a SimWriter, parts: &'a [Bytes]) -> BoxFuture<'a, io::Result<()>>;
}
