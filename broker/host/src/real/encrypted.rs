//! The two halves of a TLS connection.

use std::io;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, ReadHalf, WriteHalf};

use crate::TlsStream;

pub(super) type Reader = ReadHalf<Box<dyn TlsStream>>;
pub(super) type Writer = WriteHalf<Box<dyn TlsStream>>;

/// Records in files are encrypted in pieces of this size, which stay in the CPU's cache.
pub(super) const PIECE_BYTES: u64 = 128 << 10;

pub(super) async fn read(reader: &mut Reader, buffer: &mut BytesMut) -> io::Result<usize> {
    match reader.read_buf(buffer).await {
        // Many clients close without close_notify. A frame has its length, so a truncated one is noticed.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
        result => result,
    }
}
