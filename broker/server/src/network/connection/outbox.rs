//! The responses that a connection is writing, and the memory that they hold until the peer has read them.

use std::io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, TimedOut};
use std::sync::Arc;

use bytes::Bytes;
use host::{Connection, FileRange, Host, Writer};
use model::Time;
use protocol::wire::encode_response_around;
use protocol::{EncodeError, Header, Piece};

use super::CloseReason;
use super::inbox::PROGRESS_BYTES;
use crate::api::records::fetch;
use crate::api::{Reply, Services};
use crate::memory::{Account, Charge};

/// Lists with more capacity than this are not kept between writes.
pub(super) const KEPT_ENTRIES_MAX: usize = 8;

/// A response as it goes on the wire.
pub(super) struct Encoded {
    pieces: Vec<Piece>,
    /// Kept only if it has records in files.
    reply: Option<Reply>,
    pub(super) charge: Option<Charge>,
}

impl Encoded {
    pub(super) fn new(header: &Header, mut reply: Reply) -> Result<Encoded, EncodeError> {
        let lengths: Vec<_> = reply.in_files.iter().map(|range| range.as_ref().map_or(0, FileRange::length)).collect();
        let pieces = encode_response_around(header, &reply.response, &lengths)?;
        Ok(Encoded { pieces, charge: reply.charge.take(), reply: (!lengths.is_empty()).then_some(reply) })
    }

    /// Its bytes in memory.
    pub(super) fn bytes(&self) -> usize {
        self.pieces.iter().map(|piece| if let Piece::Bytes(part) = piece { part.len() } else { 0 }).sum()
    }
}

pub(super) struct Outbox<H: Host> {
    writer: <H::Connection as Connection>::Writer,
    account: Arc<Account>,
    /// The buffers of the next write.
    parts: Vec<Bytes>,
    /// The responses in it: API key, start time of the request, and memory charge.
    responses: Vec<(i16, Time, Option<Charge>)>,
}

impl<H: Host> Outbox<H> {
    pub(super) fn new(writer: <H::Connection as Connection>::Writer, account: Arc<Account>) -> Outbox<H> {
        Outbox { writer, account, parts: Vec::new(), responses: Vec::new() }
    }

    /// Adds a response to the next write. Records in files are sent at once, after all that precedes them.
    pub(super) async fn push(
        &mut self,
        services: &Services<H>,
        key: i16,
        since: Time,
        encoded: Encoded,
    ) -> Result<(), CloseReason> {
        let Encoded { pieces, reply, charge } = encoded;
        for piece in pieces {
            match piece {
                Piece::Bytes(part) => self.parts.push(part),
                Piece::Apart(number) => {
                    self.write().await?;
                    if let Some(reply) = &reply {
                        self.send_file(services, reply, number).await?;
                    }
                }
            }
        }
        self.responses.push((key, since, charge));
        Ok(())
    }

    /// Writes all responses, and releases their memory.
    pub(super) async fn flush(&mut self, services: &Services<H>) -> Result<(), CloseReason> {
        self.write().await?;
        for (key, since, _charge) in self.responses.drain(..) {
            services.counters.record_request(key, services.host.now().since(since));
        }
        self.parts.shrink_to(KEPT_ENTRIES_MAX);
        self.responses.shrink_to(KEPT_ENTRIES_MAX);
        Ok(())
    }

    /// Sends a SASL message that has no response header.
    pub(super) async fn write_bare(&mut self, message: Bytes) -> Result<(), CloseReason> {
        self.parts.extend([Bytes::copy_from_slice(&(message.len() as u32).to_be_bytes()), message]);
        self.write().await
    }

    /// A long write is split, so that a peer that reads it steadily is seen to make progress.
    async fn write(&mut self) -> Result<(), CloseReason> {
        let (mut first, mut bytes) = (0, 0);
        for next in 0..self.parts.len() {
            while PROGRESS_BYTES < bytes + self.parts[next].len() {
                let rest = self.parts[next].split_off(PROGRESS_BYTES - bytes);
                self.writer.write(&self.parts[first..=next]).await?;
                self.account.made_progress();
                (self.parts[next], first, bytes) = (rest, next, 0);
            }
            bytes += self.parts[next].len();
        }
        self.writer.write(&self.parts[first..]).await?;
        self.account.made_progress();
        self.parts.clear();
        Ok(())
    }

    async fn send_file(&mut self, services: &Services<H>, reply: &Reply, number: usize) -> Result<(), CloseReason> {
        let Some(range) = &reply.in_files[number] else { return Ok(()) };
        let Err(error) = self.writer.send_file(range).await else { return Ok(()) };
        // These errors mean that the client disconnected during the transfer, not that the disk failed.
        if !matches!(error.kind(), ConnectionReset | BrokenPipe | ConnectionAborted | TimedOut) {
            fetch::check_failed_send(services, &reply.response, number, range).await;
        }
        Err(error.into())
    }
}
