//! Shows the simulation each connection that the tracer has diverted as two of its own: one to the application, and one
//! to the dependency.

use model::sorted::SortedMap;
use tracer::{Clock, Diverted, Piece, Side};

use super::owners::Owners;
use crate::serve::edges::Notice;
use crate::serve::network::sockets::Sockets;
use crate::serve::{Input, Output};

#[derive(Default)]
pub(super) struct Diversions {
    /// By the tracer's number: the simulation's connections, by [`Side`].
    connections: SortedMap<u64, [u32; 2]>,
    sides: SortedMap<u32, (u64, Side)>,
}

impl Diversions {
    /// Returns the output unless it is for a diverted connection.
    pub(super) fn send(&self, output: Output, clock: &mut Clock, sockets: &mut Sockets) -> Option<Output> {
        let (Output::Bytes { connection, .. } | Output::Finished { connection } | Output::Reset { connection }) =
            output
        else {
            return Some(output);
        };
        let Some(&(number, side)) = self.sides.get(&connection) else { return Some(output) };
        let piece = match output {
            Output::Bytes { bytes, .. } => {
                // The tracer limits what is in flight.
                sockets.inputs.push(Input::Taken { connection, length: bytes.len().try_into().unwrap_or(u32::MAX) });
                Piece::Bytes(bytes.into())
            }
            Output::Finished { .. } => Piece::End,
            _ => Piece::Reset,
        };
        clock.forward(number, side, piece);
        None
    }

    /// Gives the simulation what has happened on them.
    pub(super) fn poll(&mut self, clock: &mut Clock, owners: &Owners, sockets: &mut Sockets) {
        for event in clock.take_diverted() {
            match event {
                Diverted::Connected { number, name, group } => {
                    let [near, far] = [(); 2].map(|()| sockets.new_number(Some(owners.process_in(group))));
                    self.connections.insert(number, [near, far]);
                    self.sides.extend([(near, (number, Side::Program)), (far, (number, Side::Service))]);
                    sockets.inputs.push(Notice::Connected { dependency: name, near, far }.into());
                }
                Diverted::Sent(number, side, piece) => {
                    let connection = self.connections.get(&number).map(|both| both[side as usize]);
                    sockets.inputs.extend(connection.map(|connection| match piece {
                        Piece::Bytes(bytes) => Input::Bytes { connection, bytes: bytes.into() },
                        Piece::End => Input::Finished { connection },
                        Piece::Reset => Input::Gone { connection },
                    }));
                }
                Diverted::Closed(number) => {
                    for connection in self.connections.remove(&number).into_iter().flatten() {
                        self.sides.remove(&connection);
                        sockets.inputs.push(Input::Gone { connection });
                    }
                }
            }
        }
    }
}
