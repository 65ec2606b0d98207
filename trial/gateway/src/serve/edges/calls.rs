//! One connection of the application to a dependency. Its calls pass the tap, and the faults that wait for them.
//!
//! Fault model. A connection is reset before a call has arrived or before its response has. Either is held for a time,
//! and is lost if the application closes the connection meanwhile. A call in plain HTTP gets an error status without
//! reaching the dependency. Bytes are never changed, repeated or reordered.

use std::sync::Arc;

use audit::{CallOutcome, Calls, Origin};
use bytes::Bytes;
use host::Host;
use runner::aimed::take_due_call;
use runner::aimed::words::{Interception, Moment};
use sim::SimHost;

use super::http::{self, Handler, Server};
use super::pipe::{Piece, Pipe};
use crate::serve::traffic::wire::Wire;

/// The dependency's end of a connection.
pub(super) enum Far {
    Remote(Pipe),
    /// The simulation serves it.
    Local(Server),
}

pub(super) struct Proxy {
    host: SimHost,
    wire: Wire,
    dependency: Arc<str>,
    origin: Origin,
    near: Pipe,
    far: Far,
    /// The call that has no response yet.
    call: Option<Call>,
    /// Whether the application, and the dependency, have ended their streams.
    has_finished: [bool; 2],
    /// The application has been told that the connection ends, so what it still sends is discarded.
    is_closing: bool,
}

struct Call {
    index: usize,
    /// The part that came first.
    request: Bytes,
    is_repeat: bool,
    has_arrived: bool,
}

/// The connection is to be reset at both ends.
struct Reset;

impl Far {
    pub(super) fn local(handler: impl Handler + 'static) -> Far {
        Far::Local(Server::new(Box::new(handler)))
    }

    async fn next(&mut self) -> Piece {
        match self {
            Far::Remote(pipe) => pipe.next().await,
            Far::Local(_) => std::future::pending().await,
        }
    }

    fn pipe(&self) -> Option<&Pipe> {
        if let Far::Remote(pipe) = self { Some(pipe) } else { None }
    }
}

impl Proxy {
    pub(super) fn new(
        host: SimHost,
        wire: Wire,
        (dependency, origin): (Arc<str>, Origin),
        near: Pipe,
        far: Far,
    ) -> Proxy {
        Proxy { host, wire, dependency, origin, near, far, call: None, has_finished: [false; 2], is_closing: false }
    }

    pub(super) async fn run(mut self) {
        let result = self.carry().await;
        let has_arrived = self.call.as_ref().is_some_and(|call| call.has_arrived);
        self.end_call(if has_arrived { CallOutcome::NotAnswered } else { CallOutcome::NotDelivered });
        if result.is_err() {
            self.near.reset();
            self.far.pipe().into_iter().for_each(Pipe::reset);
        }
        self.near.forget();
        if let Far::Remote(pipe) = self.far {
            pipe.forget();
        }
    }

    async fn carry(&mut self) -> Result<(), Reset> {
        if let Far::Remote(pipe) = &mut self.far
            && pipe.next().await != Piece::Opened
        {
            return Err(Reset);
        }
        // It has connected in the tick in which the outage began.
        if self.outage() == Some(None) {
            return Err(Reset);
        }
        while self.has_finished != [true; 2] {
            tokio::select! {
                biased;
                piece = self.near.next() => self.hear_application(piece).await?,
                piece = self.far.next() => self.hear_dependency(piece).await?,
            }
        }
        Ok(())
    }

    async fn hear_application(&mut self, piece: Piece) -> Result<(), Reset> {
        match piece {
            Piece::Bytes(bytes) if self.is_closing => self.near.taken(bytes.len()),
            Piece::Bytes(bytes) => self.request(bytes).await?,
            Piece::Taken(length) => self.far.pipe().into_iter().for_each(|far| far.taken(length as usize)),
            Piece::Finished => {
                self.has_finished[0] = true;
                match self.far.pipe() {
                    Some(far) => far.finish(),
                    None => self.close(),
                }
            }
            Piece::Gone | Piece::Cut => return Err(Reset),
            Piece::CutIfIdle if self.call.is_none() => return Err(Reset),
            Piece::CutIfIdle | Piece::Opened => {}
        }
        Ok(())
    }

    async fn hear_dependency(&mut self, piece: Piece) -> Result<(), Reset> {
        match piece {
            _ if self.is_closing => {}
            Piece::Bytes(bytes) => self.response(bytes).await?,
            Piece::Taken(length) => self.near.taken(length as usize),
            Piece::Finished => {
                self.has_finished[1] = true;
                self.near.finish();
            }
            // Also after the end of its stream: a client that only writes learns of that end by the reset.
            Piece::Gone => return Err(Reset),
            Piece::Opened | Piece::Cut | Piece::CutIfIdle => {}
        }
        Ok(())
    }

    async fn request(&mut self, bytes: Bytes) -> Result<(), Reset> {
        if let Some(Call { index, .. }) = self.call {
            self.note(|calls| calls.extend(index, &bytes));
            return self.forward(bytes).await;
        }
        let (dependency, origin, now) = (&self.dependency, self.origin, self.host.world_time());
        let (index, is_repeat) = self.note(|calls| calls.begin(dependency, origin, &bytes, now)).unwrap_or_default();
        self.call = Some(Call { index, request: bytes.clone(), is_repeat, has_arrived: false });
        let interception = self.intercept(Moment::Request).await?;
        let status = match (interception, self.outage()) {
            (Some(Interception::Fail(status)), _) => status.cast_unsigned(),
            (_, Some(Some(status))) if Calls::is_http(&bytes) => status,
            (_, Some(None)) => return Err(Reset),
            _ => return self.forward(bytes).await,
        };
        self.end_call(CallOutcome::Responded(Some(status)));
        // The end of the connection saves finding the end of the request.
        self.near.send(http::failure(status));
        self.near.taken(bytes.len());
        self.far.pipe().into_iter().for_each(Pipe::reset);
        self.close();
        Ok(())
    }

    async fn forward(&mut self, bytes: Bytes) -> Result<(), Reset> {
        self.call.iter_mut().for_each(|call| call.has_arrived = true);
        let server = match &mut self.far {
            Far::Remote(pipe) => {
                pipe.send(bytes);
                return Ok(());
            }
            Far::Local(server) => server,
        };
        self.near.taken(bytes.len());
        let (response, has_ended) = server.receive(&bytes);
        if !response.is_empty() {
            self.response(response).await?;
        }
        if has_ended {
            self.close();
        }
        Ok(())
    }

    async fn response(&mut self, bytes: Bytes) -> Result<(), Reset> {
        // The body of the request is still to come.
        if http::status(&bytes) != Some(100) {
            self.intercept(Moment::Response).await?;
            self.end_call(CallOutcome::Responded(http::status(&bytes)));
        }
        self.near.send(bytes);
        Ok(())
    }

    /// Injects the fault that waits for this moment of the call, if one does, and holds the call as long as it says.
    async fn intercept(&mut self, moment: Moment) -> Result<Option<Interception>, Reset> {
        let Some(Call { request, is_repeat, .. }) = &self.call else { return Ok(None) };
        let due =
            take_due_call(&mut self.wire.lock().armed, (self.origin, moment), &self.dependency, (request, *is_repeat));
        let Some(armed) = due else { return Ok(None) };
        let held = async {
            match self.wire.begin(armed).await {
                Some(Interception::Drop | Interception::Late(_)) => return Err(Reset),
                Some(Interception::Delay(delay)) => self.host.sleep(delay).await,
                other => return Ok(other),
            }
            Ok(None)
        };
        self.wire.lock().edges.held_calls += 1;
        let result = tokio::select! {
            biased;
            result = held => result,
            () = self.near.closed() => Err(Reset),
        };
        self.wire.lock().edges.held_calls -= 1;
        result
    }

    fn close(&mut self) {
        (self.is_closing, self.has_finished[1]) = (true, true);
        self.near.finish();
    }

    fn outage(&self) -> Option<Option<u16>> {
        self.wire.lock().edges.outage(&self.dependency, self.host.world_time())
    }

    fn end_call(&mut self, outcome: CallOutcome) {
        if let Some(Call { index, .. }) = self.call.take() {
            self.note(|calls| calls.end(index, outcome, self.host.world_time()));
        }
    }

    fn note<T>(&self, change: impl FnOnce(&mut Calls) -> T) -> Option<T> {
        let mut wire = self.wire.lock();
        wire.tap
            .traffic_mut()
            .filter(|traffic| !traffic.is_truncated())
            .map(|traffic| change(&mut traffic.external.calls))
    }
}
