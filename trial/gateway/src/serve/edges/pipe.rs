//! One connection of an edge, as a task of the simulation sees it.

use std::collections::VecDeque;

use bytes::Bytes;
use model::sorted::SortedMap;
use tokio::sync::mpsc;

use crate::serve::traffic::gateway::Link;
use crate::serve::traffic::wire::Wire;
use crate::serve::{Input, Output};

/// What comes from the other end of a connection, or from a fault.
#[derive(Debug, PartialEq)]
pub(super) enum Piece {
    Opened,
    Bytes(Bytes),
    /// It has read so much of what was sent to it.
    Taken(u32),
    Finished,
    Gone,
    Cut,
    CutIfIdle,
}

/// The open ones, by their numbers.
#[derive(Default)]
pub(super) struct Pipes(SortedMap<u32, mpsc::UnboundedSender<Piece>>);

pub(super) struct Pipe {
    pub(super) connection: u32,
    link: Link,
    wire: Wire,
    incoming: mpsc::UnboundedReceiver<Piece>,
    /// What has been looked at, and is still to be returned.
    ahead: VecDeque<Piece>,
}

impl Pipes {
    pub(super) fn give(&self, connection: u32, piece: Piece) {
        let _its_task_has_ended = self.0.get(&connection).map(|pipe| pipe.send(piece));
    }

    /// Returns the input unless it is for one of these.
    pub(super) fn route(&self, input: Input) -> Option<Input> {
        let (connection, piece) = match &input {
            Input::Bytes { connection, bytes } => (*connection, Piece::Bytes(bytes.clone())),
            Input::Taken { connection, length } => (*connection, Piece::Taken(*length)),
            Input::Finished { connection } => (*connection, Piece::Finished),
            Input::Gone { connection } => (*connection, Piece::Gone),
            Input::Opened { .. } | Input::Asked { .. } => return Some(input),
        };
        self.give(connection, piece);
        (!self.0.contains_key(&connection)).then_some(input)
    }
}

impl Pipe {
    pub(super) fn new(connection: u32, link: Link, wire: Wire) -> Pipe {
        let (sender, incoming) = mpsc::unbounded_channel();
        wire.lock().edges.pipes.0.insert(connection, sender);
        Pipe { connection, link, wire, incoming, ahead: VecDeque::new() }
    }

    /// Bytes that have arrived together come as one piece.
    pub(super) async fn next(&mut self) -> Piece {
        if self.ahead.is_empty() {
            let first = self.incoming.recv().await.unwrap_or(Piece::Gone);
            self.ahead.push_back(first);
        }
        self.ahead.extend(std::iter::from_fn(|| self.incoming.try_recv().ok()));
        let parts: Vec<Bytes> =
            std::iter::from_fn(|| match self.ahead.pop_front_if(|one| matches!(one, Piece::Bytes(_)))? {
                Piece::Bytes(bytes) => Some(bytes),
                _ => None,
            })
            .collect();
        if parts.is_empty() {
            self.ahead.pop_front().unwrap_or(Piece::Gone)
        } else {
            Piece::Bytes(parts.concat().into())
        }
    }

    /// Returns when the other end has closed the connection, or a fault has. [`Pipe::next`] misses nothing.
    pub(super) async fn closed(&mut self) {
        while !self.ahead.iter().any(|piece| matches!(piece, Piece::Finished | Piece::Gone | Piece::Cut)) {
            let piece = self.incoming.recv().await.unwrap_or(Piece::Gone);
            self.ahead.push_back(piece);
        }
    }

    pub(super) fn send(&self, bytes: Bytes) {
        self.link.send(Output::Bytes { connection: self.connection, bytes });
    }

    /// Lets the other end send so many more bytes.
    pub(super) fn taken(&self, length: usize) {
        self.link.send(Output::Taken { connection: self.connection, length: length.try_into().unwrap_or(u32::MAX) });
    }

    pub(super) fn finish(&self) {
        self.link.send(Output::Finished { connection: self.connection });
    }

    pub(super) fn reset(&self) {
        self.link.send(Output::Reset { connection: self.connection });
    }

    /// Its later input is ignored.
    pub(super) fn forget(self) {
        let state = &mut self.wire.lock().edges;
        state.pipes.0.remove(&self.connection);
        state.connections.remove(&self.connection);
    }
}
