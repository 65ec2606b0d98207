//! The TCP connection of one external client. Nothing here blocks.
//!
//! A connection ends when both sides have shut down, or it was reset. Then the simulation receives [`Input::Gone`].

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use bytes::{Buf, Bytes};
use model::Timestamp;
use rustix::event::{PollFd, PollFlags};
use rustix::net::sockopt::set_socket_linger;

use super::terminator::Terminated;
use crate::serve::{Input, WINDOW};

pub(super) struct Connection {
    number: u32,
    stream: TcpStream,
    terminated: Option<Terminated>,
    /// Bytes that the simulation has not taken. A client that sends faster is read no further.
    unread: usize,
    /// What is left to write of each part, and how many bytes of the simulation it stands for.
    outgoing: VecDeque<(Bytes, u32)>,
    is_reading: bool,
    writing: Writing,
}

#[derive(Clone, Copy, PartialEq)]
enum Writing {
    Open,
    /// It shuts down after `outgoing`.
    Ending,
    Ended,
}

impl Connection {
    pub(super) fn new(number: u32, stream: TcpStream, terminated: Option<Terminated>) -> io::Result<Connection> {
        stream.set_nonblocking(true)?;
        stream.set_nodelay(true)?;
        let outgoing = VecDeque::new();
        Ok(Connection { number, stream, terminated, unread: 0, outgoing, is_reading: true, writing: Writing::Open })
    }

    pub(super) fn interest(&self) -> PollFd<'_> {
        let mut events = PollFlags::empty();
        events.set(PollFlags::IN, self.is_reading && !self.is_throttled());
        events.set(PollFlags::OUT, self.has_output());
        PollFd::new(&self.stream, events)
    }

    pub(super) fn is_reading(&self) -> bool {
        self.is_reading
    }

    pub(super) fn has_output(&self) -> bool {
        !self.outgoing.is_empty()
    }

    pub(super) fn is_throttled(&self) -> bool {
        WINDOW <= self.unread
    }

    pub(super) fn has_ended(&self) -> bool {
        !self.is_reading && self.writing == Writing::Ended
    }

    /// The simulation took so much of what the client sent.
    pub(super) fn taken(&mut self, length: u32) {
        self.unread = self.unread.saturating_sub(length as usize);
    }

    /// The client sees a reset, as a simulated one does.
    pub(super) fn reset(self) {
        let _gone_already = set_socket_linger(&self.stream, Some(Duration::ZERO));
    }

    pub(super) fn queue(&mut self, bytes: Bytes, now: Timestamp) -> io::Result<()> {
        self.translate(bytes, Writing::Open, now)
    }

    /// The broker sends no more.
    pub(super) fn finish(&mut self, now: Timestamp) -> io::Result<()> {
        self.translate(Bytes::new(), Writing::Ending, now)
    }

    fn translate(&mut self, bytes: Bytes, then: Writing, now: Timestamp) -> io::Result<()> {
        if self.writing == Writing::Open {
            let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            let translated = self.terminated.as_mut().map(|one| one.send(&bytes, then == Writing::Ending, now));
            self.outgoing.push_back((translated.transpose()?.map_or(bytes, Bytes::from), length));
            self.writing = then;
        }
        Ok(())
    }

    /// Writes as much as the socket takes.
    pub(super) fn write(&mut self, inputs: &mut Vec<Input>) -> io::Result<()> {
        while let Some((bytes, length)) = self.outgoing.front_mut() {
            while !bytes.is_empty() {
                let Some(written) = unless_blocked(|| (&self.stream).write(bytes))? else { return Ok(()) };
                bytes.advance(written);
            }
            inputs.extend((0 < *length).then_some(Input::Taken { connection: self.number, length: *length }));
            self.outgoing.pop_front();
        }
        if self.writing == Writing::Ending {
            self.writing = Writing::Ended;
            self.stream.shutdown(Shutdown::Write)?;
        }
        Ok(())
    }

    /// Reads all that has arrived, up to the window, and returns its length.
    pub(super) fn read(&mut self, buffer: &mut [u8], inputs: &mut Vec<Input>, now: Timestamp) -> io::Result<usize> {
        let (connection, mut total) = (self.number, 0);
        while self.is_reading && !self.is_throttled() {
            let Some(length) = unless_blocked(|| (&self.stream).read(buffer))? else { break };
            // With Nagle's algorithm a client waits for this ACK, which the kernel would delay in real time.
            #[cfg(target_os = "linux")]
            rustix::net::sockopt::set_tcp_quickack(&self.stream, true)?;
            let parts = if length == 0 { None } else { self.receive(&buffer[..length], now)? };
            self.is_reading = parts.is_some();
            self.unread += parts.iter().flatten().map(Bytes::len).sum::<usize>();
            inputs.extend(parts.into_iter().flatten().map(|bytes| Input::Bytes { connection, bytes }));
            inputs.extend((!self.is_reading).then_some(Input::Finished { connection }));
            total += length;
        }
        Ok(total)
    }

    /// What the simulation is to get, or none if the connection must end.
    fn receive(&mut self, bytes: &[u8], now: Timestamp) -> io::Result<Option<Vec<Bytes>>> {
        match self.terminated.as_mut().map(|terminated| terminated.receive(bytes, now)) {
            None => Ok(Some(vec![Bytes::copy_from_slice(bytes)])),
            // The terminator may have a response of its own.
            Some(Ok(parts)) => self.queue(Bytes::new(), now).map(|()| Some(parts)),
            Some(Err(why)) => {
                eprintln!("closing the connection of a client: {why}");
                self.finish(now).map(|()| None)
            }
        }
    }
}

fn unless_blocked(mut call: impl FnMut() -> io::Result<usize>) -> io::Result<Option<usize>> {
    loop {
        match call() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
            result => return result.map(Some),
        }
    }
}
