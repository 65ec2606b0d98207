//! One connection of an application to a broker. Whole frames pass the tap, and the faults that wait for them.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::time::Duration;

use audit::{Origin, refuse};
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use model::Time;
use parking_lot::Mutex;
use protocol::frame_size;
use sim::{Interceptor, SimReader, SimWriter};
use tokio::sync::Notify;

use super::wire::{Process, Treatment};
use crate::aimed::words::Interception;

const LENGTH_BYTES: usize = 4;

pub(super) struct Connection {
    process: Process,
    origin: Origin,
    state: Mutex<State>,
    /// Wakes the reader for a response that is not the broker's, or for a reset.
    changed: Notify,
}

/// A read may be cancelled, so it keeps everything here.
#[derive(Default)]
struct State {
    unsent: BytesMut,
    received: BytesMut,
    /// The responses that the client is owed, in order: none stands for one of the broker's.
    owed: VecDeque<Option<Bytes>>,
    /// The next response, if a fault holds it.
    held: Option<(Bytes, Treatment)>,
    is_reset: bool,
}

enum Response {
    Ready(Bytes),
    HeldUntil(Time),
    NotReceived,
}

impl Connection {
    pub(super) fn new(process: Process, origin: Origin) -> Connection {
        Connection { process, origin, state: Mutex::default(), changed: Notify::new() }
    }

    /// A request that is held blocks the write, as a full socket would.
    async fn request(&self, socket: &SimWriter, frame: Bytes) -> io::Result<()> {
        let body = frame.slice(LENGTH_BYTES..);
        let (observed, treatment) = self.process.request(self.origin, &body);
        if let Some((until, _)) = treatment {
            self.process.world.sleep_until(until).await;
        }
        let interception = treatment.and_then(|(_, interception)| interception);
        if let Some(Interception::FailAlways(code)) = interception {
            self.process.wire.lock().failing.add(self.origin.process, &body, code);
        }
        if observed.is_none_or(|observed| observed.expects_response) {
            let refusal = match interception {
                Some(Interception::Fail(code) | Interception::FailAlways(code)) => refuse(body, code),
                _ => None,
            };
            self.state.lock().owed.push_back(refusal);
        }
        match interception {
            None => socket.send(&[frame]).await,
            Some(Interception::Delay(delay)) => self.send_late(socket, &[frame], delay).await,
            Some(Interception::Late(delay)) => self.send_late(socket, &[frame], delay).await.and(Err(self.reset())),
            Some(Interception::Drop) => Err(self.reset()),
            Some(Interception::Fail(_) | Interception::FailAlways(_)) => {
                self.changed.notify_waiters();
                Ok(())
            }
        }
    }

    /// The network keeps the request, so it arrives even if the client closes its socket.
    async fn send_late(&self, socket: &SimWriter, parts: &[Bytes], delay: Duration) -> io::Result<()> {
        let (network, mut sending) = (self.process.world.network(), pin!(socket.send(parts)));
        // No other task runs before it is lifted.
        let fault = network.delay(move |_, _| Some(delay));
        let sent = sending.as_mut().now_or_never();
        network.lift(fault);
        if let Some(result) = sent { result } else { sending.await }
    }

    fn reset(&self) -> io::Error {
        self.state.lock().is_reset = true;
        self.changed.notify_waiters();
        ErrorKind::ConnectionReset.into()
    }

    fn next_response(&self) -> io::Result<Response> {
        let (state, now) = (&mut *self.state.lock(), self.process.world.now());
        if state.is_reset {
            return Err(ErrorKind::ConnectionReset.into());
        }
        if state.held.is_none() {
            if let Some(refusal) = state.owed.pop_front_if(|first| first.is_some()).flatten() {
                return Ok(Response::Ready(refusal));
            }
            let Some(frame) = next_frame(&mut state.received)? else { return Ok(Response::NotReceived) };
            state.owed.pop_front();
            let treatment = match self.process.response(self.origin, &frame.slice(LENGTH_BYTES..)) {
                Some((until, Some(Interception::Delay(delay)))) => (until + delay, None),
                other => other.unwrap_or((now, None)),
            };
            state.held = Some((frame, treatment));
        }
        match state.held.take_if(|(_, (until, _))| *until <= now) {
            Some((frame, (_, None))) => Ok(Response::Ready(frame)),
            Some(_) => {
                state.is_reset = true;
                Err(ErrorKind::ConnectionReset.into())
            }
            None => Ok(Response::HeldUntil(state.held.as_ref().map_or(now, |(_, (until, _))| *until))),
        }
    }
}

impl Interceptor for Connection {
    fn read<'a>(&'a self, socket: &'a SimReader, buffer: &'a mut BytesMut) -> BoxFuture<'a, io::Result<usize>> {
        Box::pin(async move {
            loop {
                match self.next_response()? {
                    Response::Ready(frame) => {
                        let (body, now) = (frame.slice(LENGTH_BYTES..), self.process.world.now());
                        self.process.wire.lock().tap.response(self.origin.connection, body, now);
                        buffer.extend_from_slice(&frame);
                        return Ok(frame.len());
                    }
                    Response::HeldUntil(time) => self.process.world.sleep_until(time).await,
                    Response::NotReceived => {
                        let mut bytes = BytesMut::new();
                        tokio::select! {
                            biased;
                            () = self.changed.notified() => {}
                            read = socket.receive(&mut bytes) => if read? == 0 { return Ok(0) },
                        }
                        self.state.lock().received.unsplit(bytes);
                    }
                }
            }
        })
    }

    fn write<'a>(&'a self, socket: &'a SimWriter, parts: &'a [Bytes]) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            if self.state.lock().is_reset {
                return Err(ErrorKind::ConnectionReset.into());
            }
            parts.iter().for_each(|part| self.state.lock().unsent.extend_from_slice(part));
            loop {
                let Some(frame) = next_frame(&mut self.state.lock().unsent)? else { return Ok(()) };
                self.request(socket, frame).await?;
            }
        })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.process.wire.lock().tap.closed(self.origin.connection, self.process.world.now());
    }
}

/// With its length. A broker would close the connection for a length that is invalid.
fn next_frame(buffer: &mut BytesMut) -> io::Result<Option<Bytes>> {
    let size = frame_size(buffer, usize::MAX).map_err(|_| ErrorKind::ConnectionReset)?;
    Ok(size.filter(|size| *size <= buffer.len()).map(|size| buffer.split_to(size).freeze()))
}
