//! Faults that break established connections.

use model::Time;

use super::State;
use crate::digest::Kind;
use crate::network::Links;
use crate::network::connection::{EndState, NEVER, Side};

/// How a fault breaks a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::network) enum Severance {
    /// Both ends receive a reset.
    Reset,
    /// One machine drops its state; the other gets a reset when it sends.
    Forgotten,
    /// All traffic is silently dropped.
    Stranded,
}

impl State {
    /// Breaks the connections over `links`. [`Severance::Forgotten`] applies to each link's source.
    pub(in crate::network) fn sever(&mut self, links: &Links, severance: Severance) {
        for &(from, to) in &links.0 {
            self.each_pipe(Some(to), Some(from), |state, slot, side| {
                state.charge(Kind::Severed, from, state.serial(slot), severance as u64);
                match severance {
                    Severance::Reset => state.reset_connection(slot, side),
                    Severance::Forgotten => {
                        model::reached!("a connection was forgotten at one end");
                        let now = state.clock.now();
                        state.lose(slot, side, now);
                    }
                    Severance::Stranded => state.strand(slot),
                }
            });
        }
    }

    /// Resets both ends, `side` first.
    pub(in crate::network) fn reset_connection(&mut self, slot: usize, side: Side) {
        model::reached!("a connection was reset by the network");
        self.cut(slot, side);
        self.cut(slot, 1 - side);
    }

    fn serial(&self, slot: usize) -> u64 {
        self.connections[slot].as_ref().map_or(0, |connection| connection.serial)
    }

    /// Sends `side` a reset. Data that has not arrived before it is lost.
    fn cut(&mut self, slot: usize, side: Side) {
        let now = self.clock.now();
        if self.pipe(slot, side).reset != NEVER {
            return;
        }
        let arrival = self.arrival(slot, 1 - side, now);
        let pipe = self.pipe(slot, side);
        pipe.cut_off(now);
        pipe.is_answered();
        let arrival = pipe.in_order(arrival);
        pipe.reset = arrival;
        let (serial, node) = (self.serial(slot), self.nodes(slot, side).1);
        self.charge(Kind::Reset, node, serial, arrival.0);
        self.announce(slot, side);
    }

    fn strand(&mut self, slot: usize) {
        model::reached!("a connection was stranded");
        let now = self.clock.now();
        self.connection(slot).is_stranded = true;
        for side in [0, 1] {
            self.hold(slot, side, now);
        }
    }

    /// Times `side` out if an acknowledgement is overdue.
    pub(in crate::network) fn give_up_if_due(&mut self, slot: usize, side: Side, now: Time) {
        let connection = self.connection(slot);
        let due = connection.gives_up(side);
        if due <= now {
            model::reached!("a sender gave up a connection that nobody answered on");
            connection.ends[side].has_given_up = connection.ends[side].state == EndState::Open;
            self.lose(slot, side, due);
            let (node, serial) = (self.nodes(slot, side).0, self.serial(slot));
            self.charge(Kind::GivenUp, node, serial, due.0);
        }
    }

    /// Drops the state of `side` as of `at`. A process that still holds the socket gets an error.
    fn lose(&mut self, slot: usize, side: Side, at: Time) {
        let connection = self.connection(slot);
        connection.pipes[1 - side].cut_off(at);
        connection.pipes[1 - side].is_answered();
        if connection.ends[side].state != EndState::Open {
            return;
        }
        connection.ends[side].state = EndState::Lost;
        connection.pipes[side].discard_received(at);
        connection.pipes[side].reset = at;
        self.announce(slot, side);
        self.refuse_unwanted(slot, side);
    }
}
