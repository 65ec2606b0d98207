//! Outside services, which run in real time: when the clock has to keep their pace, and when their data arrives.
//!
//! A service's protocol is unknown, so nothing is concluded from its bytes. The clock keeps real pace while a program
//! has sent without receiving, or has looked for data and found none, or has the socket in an epoll set.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use nix::unistd::Pid;
use rustix::event::{Timespec, poll};

use super::address::Address;
use super::costs::{Cost, Entry, Journal};
use super::diversion::{Diversion, Diverted, Piece, Side};
use super::relay::Relay;
use super::sleeps::Sleeps;
use super::threads::PAUSE_MAX;
use super::{duration, nanoseconds};
use crate::page::SECOND;

/// After this time, a socket on which nobody waits counts as one that gets no response, such as a log collector's.
const STREAM_PATIENCE: i64 = 60 * SECOND;
/// The same for UDP, other than DNS. That is mostly metrics.
const DATAGRAM_PATIENCE: i64 = SECOND;
/// How long a service that refuses connections may need to start.
const START_PATIENCE: i64 = 10 * SECOND;
pub(super) const DNS_PORT: u16 = 53;
/// The most skipped time that a service gets back when a program resumes waiting for it.
pub(super) const CATCH_UP_MAX: i64 = 10 * SECOND;
/// How long data that has really arrived may hold up the response to a new request.
const LAG_MAX: i64 = SECOND / 10;
/// How long a repeated run waits for recorded data beyond its time, and for the rest of it.
const DATA_DELAY_MAX: Duration = Duration::from_secs(5);
const REST_DELAY_MAX: Duration = Duration::from_millis(200);
/// Responses to the same request differ in length, by signatures, dates and ids.
const LENGTH_TOLERANCE: usize = 64;

#[derive(Default)]
pub(super) struct Services {
    /// By their numbers.
    connections: BTreeMap<u64, Connection>,
    count: u64,
    /// By port: the number of a connection that stands for the wait until a service listens there.
    refused: BTreeMap<u16, u64>,
    /// The connections on which the program may have sent or made room.
    used: BTreeSet<u64>,
    /// When the relays were last seen without data.
    looked_at: Option<Instant>,
    pub(super) sleeps: Sleeps,
    pub(super) diversion: Diversion,
    /// The services that have responded, or were waited for.
    pub(super) names: BTreeSet<String>,
    /// The real time for which each has held the clock back.
    pub(super) paced: BTreeMap<String, Duration>,
}

pub(super) struct Connection {
    name: String,
    pub(super) peer: Option<Address>,
    /// None if the program talks to the service directly.
    pub(super) relay: Option<Relay>,
    /// The process that has used it last. None once it is closed.
    pub(super) process: Option<Pid>,
    pub(super) is_datagram: bool,
    is_refused: bool,
    /// The real and the simulated time of the last send. The service's delays count from there.
    sent_at: (Instant, i64),
    /// The first send since the last receive.
    unanswered_since: Option<i64>,
    pub(super) wants_data: bool,
    pub(super) wants_room: bool,
    pub(super) is_in_epoll: bool,
    pub(super) has_ended: bool,
    /// The index of its last delivery in the journal.
    last_entry: Option<usize>,
}

impl Connection {
    pub(super) fn new(peer: Option<Address>, process: Pid, now: i64) -> Connection {
        Connection {
            name: peer.as_ref().map_or_else(|| "a client of the application".into(), Address::to_string),
            peer,
            relay: None,
            process: Some(process),
            is_datagram: false,
            is_refused: false,
            sent_at: (Instant::now(), now),
            unanswered_since: None,
            wants_data: false,
            wants_room: false,
            is_in_epoll: false,
            has_ended: false,
            last_entry: None,
        }
    }

    pub(super) fn sent(&mut self, now: i64, journal: &mut Journal) {
        (self.sent_at, self.wants_room) = ((Instant::now(), now), false);
        self.unanswered_since.get_or_insert(now);
        let Some(relay) = &mut self.relay else { return };
        let late = relay.arrived.iter_mut().rev().take_while(|(due, _)| now + LAG_MAX < *due);
        late.for_each(|(due, _)| *due = now + LAG_MAX);
        self.last_entry
            .take()
            .filter(|_| relay.arrived.is_empty())
            .into_iter()
            .for_each(|last| journal.mark_as_last(last));
    }

    pub(super) fn received(&mut self) {
        (self.unanswered_since, self.wants_data) = (None, false);
    }

    fn is_awaited(&self, now: i64) -> bool {
        let is_recent = |patience| self.unanswered_since.is_some_and(|since| now < since + patience);
        let is_dns = self.peer.as_ref().is_some_and(|peer| peer.port() == DNS_PORT);
        match self.is_datagram {
            true => self.wants_data || is_recent(if is_dns { STREAM_PATIENCE } else { DATAGRAM_PATIENCE }),
            false if self.is_refused => is_recent(START_PATIENCE),
            false if self.has_ended || self.is_held() => false,
            false => self.wants_data || self.wants_room || self.is_in_epoll || is_recent(STREAM_PATIENCE),
        }
    }

    /// Whether the clock's owner has data of it, so that the program waits for the owner and not for the service.
    fn is_held(&self) -> bool {
        self.relay.as_ref().and_then(|relay| relay.detour.as_ref()).is_some_and(|detour| 0 < detour.held_bytes)
    }

    fn next_due(&self) -> Option<i64> {
        self.relay.as_ref()?.arrived.front().map(|(due, _)| *due)
    }
}

impl Services {
    /// Returns its number.
    pub(super) fn add(&mut self, connection: Connection) -> u64 {
        self.count += 1;
        self.connections.insert(self.count, connection);
        self.used.insert(self.count);
        self.count
    }

    /// The program may sleep and try again, so the service gets real time to start.
    pub(super) fn refused(&mut self, port: u16, attempt: Connection) {
        if !self.refused.contains_key(&port) {
            let number =
                self.add(Connection { is_refused: true, unanswered_since: Some(attempt.sent_at.1), ..attempt });
            self.refused.insert(port, number);
        }
    }

    /// Something listens on this port now. It may be a traced process.
    pub(super) fn reached(&mut self, port: u16) {
        if let Some(attempt) = self.refused.remove(&port).and_then(|number| self.connections.remove(&number)) {
            self.names.remove(&attempt.name);
        }
    }

    /// Before a thread's request: lets the time pass for the service that the thread has slept since its last one.
    pub(super) fn catch_up(&mut self, thread: Pid, service: &Address) {
        if let Some(time) = self.sleeps.owed(thread) {
            let began = Instant::now();
            // Responses to other threads need their times of arrival.
            while let Some(left) = time.checked_sub(began.elapsed()) {
                self.collect(left.min(PAUSE_MAX));
            }
            *self.paced.entry(service.to_string()).or_default() += time;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.connections.is_empty()
    }

    /// For a call on the connection.
    pub(super) fn using(&mut self, number: u64) -> Option<&mut Connection> {
        self.used.insert(number);
        self.connections.get_mut(&number)
    }

    pub(super) fn forward(&mut self, number: u64, to: Side, piece: Piece, now: i64) {
        let Some(connection) = self.using(number) else { return };
        match (to, &piece) {
            // The service's delays count from here.
            (Side::Service, _) => connection.sent_at = (Instant::now(), now),
            (Side::Program, Piece::End | Piece::Reset) => connection.has_ended = true,
            (Side::Program, Piece::Bytes(_)) => {}
        }
        connection.relay.as_mut().into_iter().zip([piece]).for_each(|(relay, piece)| relay.forward(to, piece));
    }

    /// Returns whether that may have woken a thread.
    pub(super) fn pump(&mut self) -> bool {
        self.used.retain(|number| {
            let Some(connection) = self.connections.get_mut(number) else { return false };
            let has_moved = connection.relay.as_mut().is_some_and(Relay::pump);
            let (events, detour) =
                (&mut self.diversion.events, connection.relay.as_mut().and_then(|one| one.detour.as_mut()));
            let is_diverted = detour.is_some();
            let sent = detour.into_iter().flat_map(|detour| detour.sent.drain(..));
            events.extend(sent.map(|(side, piece)| Diverted::Sent(*number, side, piece)));
            if connection.process.is_none() && connection.relay.as_ref().is_none_or(Relay::is_done) {
                events.extend(is_diverted.then_some(Diverted::Closed(*number)));
                self.connections.remove(number);
            }
            has_moved
        });
        !self.used.is_empty()
    }

    /// The numbers of those whose pace the clock has to keep.
    pub(super) fn awaited(&self, now: i64, is_paused: impl Fn(Pid) -> bool) -> Vec<u64> {
        let is_awaited =
            |one: &Connection| one.is_awaited(now) && one.process.is_some_and(|process| !is_paused(process));
        self.connections.iter().filter(|(_, one)| is_awaited(one)).map(|(number, _)| *number).collect()
    }

    /// Whether a service can wake a thread behind the tracer's back.
    pub(super) fn has_direct(&self, numbers: &[u64]) -> bool {
        numbers.iter().any(|number| self.connections.get(number).is_some_and(|one| one.relay.is_none()))
    }

    /// Collects data, and waits a little if these services have not reached the simulated `time`. True if they have.
    pub(super) fn wait_until(&mut self, time: i64, awaited: &[u64], pause_max: Duration) -> bool {
        let (began, mut slowest) = (Instant::now(), None);
        for number in awaited {
            // Nothing can overtake data that has arrived.
            let Some(one) = self.connections.get_mut(number).filter(|one| one.next_due().is_none()) else { continue };
            let ahead = time - one.sent_at.1 - nanoseconds(began - one.sent_at.0);
            one.sent_at.1 += (ahead - CATCH_UP_MAX).max(0);
            slowest = slowest.max((0 < ahead).then_some((ahead, *number)));
        }
        self.collect(slowest.map_or(Duration::ZERO, |(ahead, _)| duration(ahead).min(pause_max)));
        let Some((_, number)) = slowest else { return true };
        let name = &self.connections[&number].name;
        *self.paced.entry(name.clone()).or_default() += began.elapsed();
        self.names.insert(name.clone());
        false
    }

    fn collect(&mut self, timeout: Duration) {
        let interests =
            self.connections.iter().filter_map(|(number, one)| Some((*number, one.relay.as_ref()?.interest()?)));
        let (numbers, mut sockets): (Vec<u64>, Vec<_>) = interests.unzip();
        let began = Instant::now();
        let has_waited = poll(&mut sockets, Some(&Timespec::default())) == Ok(0) && !timeout.is_zero();
        if has_waited {
            let _interrupted = poll(&mut sockets, Some(&Timespec::try_from(timeout).unwrap_or_default()));
        }
        let is_ready: Vec<bool> = sockets.iter().map(|socket| !socket.revents().is_empty()).collect();
        // Unix sockets have no timestamps. The time in which the tracer got no CPU must not count as the service's.
        let earlier = self.looked_at.replace(Instant::now()).unwrap_or(began);
        for (number, _) in numbers.into_iter().zip(is_ready).filter(|(_, is_ready)| *is_ready) {
            let Some(Connection { relay: Some(relay), sent_at: (real, simulated), .. }) = self.using(number) else {
                continue;
            };
            let unobserved = earlier.max(*real);
            let estimate = match has_waited {
                true => Instant::now().min(began + timeout),
                false => unobserved + (began - unobserved) / 2,
            };
            relay.collect(|arrival| *simulated + nanoseconds(arrival.unwrap_or(estimate) - *real));
        }
    }

    /// When the program sees the next data, and on which connection. That is after `now`.
    pub(super) fn next_delivery(&self, now: i64, journal: &Journal) -> Option<(i64, u64)> {
        if journal.has_earlier() {
            let Entry(at, number, Cost::Data(_) | Cost::LastData(_)) = journal.next()? else { return None };
            return Some((at.max(now + 1), number));
        }
        self.connections.iter().filter_map(|(number, one)| Some((one.next_due()?.max(now + 1), *number))).min()
    }

    pub(super) fn deliver(&mut self, number: u64, now: i64, journal: &mut Journal) {
        let length = match journal.is_repeating(now) {
            true => journal.expected(now, number).and_then(|cost| self.await_recorded(number, cost)),
            false => self.relay(number).and_then(|relay| relay.arrived.front()).map(|(_, part)| part.bytes.len()),
        };
        let (Some(length), Some(connection)) = (length, self.connections.get_mut(&number)) else {
            return journal.diverge(now);
        };
        connection.relay.iter_mut().for_each(|relay| relay.release(length));
        connection.has_ended |= length == 0;
        connection.last_entry = Some(journal.record(Entry(now, number, Cost::Data(length as u32))));
        self.names.insert(connection.name.clone());
        self.used.insert(number);
    }

    fn relay(&self, number: u64) -> Option<&Relay> {
        self.connections.get(&number)?.relay.as_ref()
    }

    /// Waits for the data that the earlier run got here, and returns its length. None if the service sends other data.
    fn await_recorded(&mut self, number: u64, cost: Cost) -> Option<usize> {
        let (Cost::Data(length) | Cost::LastData(length)) = cost else { return None };
        let (length, began) = (length as usize, Instant::now());
        loop {
            let relay = self.relay(number)?;
            let (available, has_all) = (relay.arrived_bytes, relay.has_all());
            let is_similar =
                0 < available && matches!(cost, Cost::LastData(_)) && available.abs_diff(length) <= LENGTH_TOLERANCE;
            match available {
                0 if length == 0 && has_all => return Some(0),
                _ if is_similar && (length <= available || REST_DELAY_MAX < began.elapsed()) => return Some(available),
                1.. if length <= available => return Some(length).filter(|length| *length != 0),
                _ if has_all && !is_similar || DATA_DELAY_MAX < began.elapsed() => return None,
                _ => self.collect(Duration::from_millis(1)),
            }
            self.connections.get_mut(&number)?.relay.as_mut().filter(|relay| relay.is_sending()).map(Relay::pump);
        }
    }
}
