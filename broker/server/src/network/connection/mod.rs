//! One connection: reads requests, and writes their responses in the same order.
//!
//! Requests take effect in the order in which they were sent. A request starts when the previous response has been
//! sent, unless the dispatcher allows the two to overlap. No request starts while the client is throttled.

mod inbox;
mod login;
mod outbox;
mod provisional;
mod sasl;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use host::{Connection, Host, buggify};
use model::{Bug, Time};
use protocol::messages::ApiKey;
use protocol::wire::Response;
use protocol::{FrameError, Header};
use thiserror::Error;

use self::inbox::{Frame, Inbox};
pub(super) use self::login::Gate;
use self::outbox::{Encoded, KEPT_ENTRIES_MAX, Outbox};
use self::provisional::Provisional;
use super::limits::Activity;
use crate::LATE;
use crate::api::{Accepted, Dispatcher, Outcome, Rejection, Reply, Services, Started, Traits};
use crate::memory::{Charge, Memory, Need, UNCHARGED_BYTES};

/// Overlapping requests of one connection. Further frames stay in the socket.
const REQUESTS_IN_FLIGHT_MAX: usize = 64;

/// How often a connection that waits for followers checks their backlog.
const BACKLOG_POLL: Duration = Duration::from_millis(10);

/// Responses that become ready together are written together, up to this size.
const JOINED_BYTES_MAX: usize = 16 << 10;

/// After a request of this size the connection lets other tasks run. The flush of its records then overlaps with the
/// next requests, instead of waiting until the socket is empty.
const YIELD_BYTES_MIN: usize = 256 << 10;

/// Why a connection ends.
#[derive(Debug, Error)]
pub(super) enum CloseReason {
    #[error("closed by the peer")]
    Closed,
    #[error("closed by an injected fault")]
    Injected,
    #[error("a Produce request with acks=0 failed")]
    ProduceFailed,
    #[error("idle, stalled, or replaced by a new connection")]
    Evicted,
    #[error("all log directories are stalled, or the metadata log is")]
    DisksStalled,
    #[error("{0}")]
    Unauthenticated(String),
    #[error("it did not authenticate in time")]
    LoginTimedOut,
    #[error("its SASL session has expired")]
    SessionExpired,
    #[error(transparent)]
    Network(#[from] std::io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    Encode(#[from] protocol::EncodeError),
}

/// What is kept of a request until its response has been sent.
struct Request {
    header: Header,
    traits: Traits,
    started_at: Time,
    /// The frame of a query, to process it again if there is no memory for its response.
    query: Option<Bytes>,
    charge: Option<Charge>,
}

/// The requests that have been started, oldest first.
#[derive(Default)]
struct InFlight(VecDeque<(Request, Outcome)>);

/// A frame, and when the last response before it was sent.
struct Received {
    frame: Frame,
    previous_response_at: Option<Time>,
}

/// Both directions of a connection.
struct Link<H: Host> {
    reader: <H::Connection as Connection>::Reader,
    inbox: Inbox,
    outbox: Outbox<H>,
    provisional: Provisional,
}

impl<H: Host> Link<H> {
    /// With the frame limit of a connection that has not authenticated.
    fn new(Dispatcher { services, session }: &Dispatcher<H>, connection: H::Connection) -> Link<H> {
        let (reader, writer) = connection.split();
        let inbox = Inbox::new(session.account.clone(), services.config.security.login_bytes_max);
        Link {
            reader,
            inbox,
            outbox: Outbox::new(writer, session.account.clone()),
            provisional: Provisional::default(),
        }
    }

    async fn next_frame(&mut self) -> Result<Bytes, CloseReason> {
        loop {
            match self.inbox.next()? {
                Some(frame) => return Ok(frame.bytes),
                None => self.inbox.fill(&mut self.reader).await?,
            }
        }
    }

    async fn respond(
        &mut self,
        services: &Services<H>,
        header: &Header,
        response: Response,
    ) -> Result<(), CloseReason> {
        self.outbox.push(services, header.api_key, services.host.now(), Encoded::new(header, response.into())?).await?;
        self.outbox.flush(services).await
    }
}

pub(super) async fn serve<H: Host>(
    dispatcher: &Dispatcher<H>,
    gate: &Gate,
    connection: H::Connection,
    activity: &Activity,
) -> Result<Infallible, CloseReason> {
    let Dispatcher { services, session } = dispatcher;
    let host = &services.host;
    let (mut link, mut sasl) = Box::pin(login::establish(dispatcher, gate, connection)).await?;
    let mut in_flight = InFlight::default();
    // The next request, while it must wait for those in flight.
    let mut held: Option<Received> = None;
    let mut previous_response_at = None;
    loop {
        if activity.is_evicted() {
            return Err(CloseReason::Evicted);
        }
        let (mut needs_input, mut muted_until) = (false, None);
        while in_flight.0.is_empty() || held.is_none() && in_flight.has_space(&services.memory, &link.inbox) {
            muted_until = session
                .muted_until()
                .filter(|until| host.now() < *until && !host.planted().has(Bug::ThrottleOnlyReported))
                .or_else(|| awaits_followers(dispatcher).then(|| host.now() + BACKLOG_POLL));
            if muted_until.is_some() {
                break;
            }
            let received = match held.take() {
                Some(received) => received,
                None => {
                    let Some(frame) = link.inbox.next()? else {
                        needs_input = true;
                        break;
                    };
                    if services.memory.is_significant(frame.bytes.len())
                        && buggify!(services.host, "a large request arrived slowly", 0.5)
                    {
                        services.host.sleep(LATE).await;
                    }
                    Received { frame, previous_response_at }
                }
            };
            // A request that is rejected waits too, so that the client gets the responses before it.
            let accepted = dispatcher.accept(received.frame.bytes.clone());
            let has_expired = sasl.is_some_and(|sasl| sasl.has_expired(host));
            if let Some((last, _)) = in_flight.0.back()
                && (has_expired || !accepted.as_ref().is_ok_and(|next| next.traits.may_overlap(&last.traits)))
            {
                held = Some(received);
                break;
            }
            let accepted = accepted?;
            // Its metadata may be stalled too, and would keep sending clients to this broker.
            if [ApiKey::Metadata as i16, ApiKey::FindCoordinator as i16].contains(&accepted.header.api_key)
                && (services.replicas.are_all_stalled() || services.replicas.has_stale_metadata())
            {
                return Err(CloseReason::DisksStalled);
            }
            if link.provisional.holds_back(services, &accepted) {
                Box::pin(link.provisional.confirm(dispatcher, &gate.authentication)).await?;
            }
            if let Some(previous) = sasl.filter(|_| accepted.header.api_key == ApiKey::SaslHandshake as i16) {
                let renewal = sasl::log_in(dispatcher, &gate.authentication, &mut link, Some((previous, accepted)));
                sasl = Some(Box::pin(gate.limit(host, renewal)).await?);
            } else if has_expired {
                model::reached!("a SASL session expired");
                return Err(CloseReason::SessionExpired);
            } else if host.planted().has(Bug::ReorderAppends) {
                in_flight.start_after_next(dispatcher, activity, accepted, received, &mut link.inbox)?;
            } else {
                let is_large = YIELD_BYTES_MIN <= received.frame.bytes.len();
                if accepted.header.api_key == ApiKey::Produce as i16 {
                    host.begin_burst().await;
                }
                in_flight.start(dispatcher, activity, accepted, received);
                if is_large {
                    host::yield_now().await;
                }
            }
        }
        let ready = match in_flight.take_ready() {
            Some(ready) => ready,
            None => {
                match in_flight.0.front() {
                    Some((_, Outcome::Close)) => return Err(CloseReason::ProduceFailed),
                    Some(_) => {}
                    None => in_flight.0.shrink_to(KEPT_ENTRIES_MAX),
                }
                activity.set_waiting(!in_flight.0.is_empty() || link.inbox.waits_for_memory());
                tokio::select! {
                    biased;
                    ready = in_flight.next() => ready,
                    () = async { host.sleep_until(muted_until.unwrap_or_default()).await },
                        if muted_until.is_some() => continue,
                    filled = link.inbox.fill(&mut link.reader), if needs_input => {
                        filled?;
                        activity.touch(services.host.now());
                        continue;
                    }
                }
            }
        };
        send(dispatcher, ready, &mut in_flight, &mut link.outbox).await?;
        previous_response_at = Some(activity.touch(services.host.now()));
    }
}

fn awaits_followers<H: Host>(Dispatcher { services, session }: &Dispatcher<H>) -> bool {
    let mut awaited = session.awaited_partition.lock();
    *awaited = awaited.filter(|id| services.replicas.partition(*id).is_some_and(|leader| leader.is_too_far_ahead()));
    awaited.is_some()
}

impl InFlight {
    /// A response that is ready may be large, so it is sent before the next request is read. While the memory budget is
    /// used up, small requests are taken one at a time.
    fn has_space(&self, memory: &Memory, inbox: &Inbox) -> bool {
        self.0.len() < REQUESTS_IN_FLIGHT_MAX
            && matches!(self.0.back(), None | Some((_, Outcome::Pending(_))))
            && (inbox.is_charged() || !memory.is_exhausted())
    }

    fn start<H: Host>(
        &mut self,
        dispatcher: &Dispatcher<H>,
        activity: &Activity,
        accepted: Accepted,
        received: Received,
    ) {
        let Received { frame: Frame { bytes, charge }, previous_response_at } = received;
        let (started_at, account) = (dispatcher.services.host.now(), &dispatcher.session.account);
        activity.on_request(accepted.traits.is_from_node);
        if accepted.traits.is_from_node {
            account.belongs_to_a_node();
        }
        let Started { header, traits, outcome } = dispatcher.start(accepted, previous_response_at);
        if matches!(outcome, Outcome::NoResponse) {
            return;
        }
        // Only the first of a connection's small requests is outside the budget.
        let charge_small = || (!self.0.is_empty()).then(|| account.charge(bytes.len()));
        let charge = if traits.releases_frame { None } else { charge.or_else(charge_small) };
        let query = traits.is_query.then_some(bytes);
        self.0.push_back((Request { header, traits, started_at, query, charge }, outcome));
    }

    /// The planted bug `ReorderAppends`: the next frame is processed first.
    fn start_after_next<H: Host>(
        &mut self,
        dispatcher: &Dispatcher<H>,
        activity: &Activity,
        accepted: Accepted,
        received: Received,
        inbox: &mut Inbox,
    ) -> Result<(), CloseReason> {
        let first = self.0.len();
        if let Some(frame) = inbox.next()? {
            let next = dispatcher.accept(frame.bytes.clone())?;
            self.start(dispatcher, activity, next, Received { frame, ..received });
        }
        self.start(dispatcher, activity, accepted, received);
        self.0.make_contiguous()[first..].reverse();
        Ok(())
    }

    /// The oldest response, if its handler returned it at once.
    fn take_ready(&mut self) -> Option<(Request, Reply)> {
        match self.0.pop_front()? {
            (request, Outcome::Ready(reply)) => Some((request, reply)),
            other => {
                self.0.push_front(other);
                None
            }
        }
    }

    /// Waits for the oldest response; for ever if there is none. May be cancelled without loss.
    async fn next(&mut self) -> (Request, Reply) {
        if let Some((_, outcome)) = self.0.front_mut()
            && let Outcome::Pending(reply) = outcome
        {
            *outcome = Outcome::Ready(reply.await);
        }
        match self.take_ready() {
            Some(ready) => ready,
            None => std::future::pending().await,
        }
    }
}

/// Sends a response, and with it the next ones that are ready, as long as all of them are small.
async fn send<H: Host>(
    dispatcher: &Dispatcher<H>,
    first: (Request, Reply),
    in_flight: &mut InFlight,
    outbox: &mut Outbox<H>,
) -> Result<(), CloseReason> {
    let Dispatcher { services, session } = dispatcher;
    let mut joined = 0;
    let mut next = Some(first);
    while let Some((Request { header, started_at, query, charge: _request, .. }, reply)) = next {
        let mut encoded = Encoded::new(&header, reply)?;
        let bytes = encoded.bytes();
        if UNCHARGED_BYTES < bytes && encoded.charge.is_none() {
            let need = Need::at_once(bytes - UNCHARGED_BYTES);
            match query.map(|query| (query, session.account.take(need))) {
                None => encoded.charge = Some(session.account.charge(need.total)),
                Some((_, Ok(charge))) => encoded.charge = Some(charge),
                Some((query, Err(mut waiting))) => {
                    // The response is built again later: to keep it would take the memory that it waits for.
                    drop(encoded);
                    outbox.flush(services).await?;
                    waiting.blocks_connection();
                    // Boxed, or every connection would carry the space for this.
                    encoded = Box::pin(repeat(dispatcher, query, waiting.granted().await)).await?;
                }
            }
        }
        joined += bytes;
        outbox.push(services, header.api_key, started_at, encoded).await?;
        next = if joined < JOINED_BYTES_MAX { in_flight.next().now_or_never() } else { None };
    }
    outbox.flush(services).await?;
    // A broker may close any connection at any time, so clients must cope with it.
    if buggify!(services.host, "a connection was closed after an answer", 0.005) {
        Err(CloseReason::Injected)
    } else {
        Ok(())
    }
}

/// Processes a query again, now that there is memory for its response.
async fn repeat<H: Host>(dispatcher: &Dispatcher<H>, query: Bytes, mut charge: Charge) -> Result<Encoded, CloseReason> {
    let Started { header, outcome, .. } = dispatcher.start(dispatcher.accept(query)?, None);
    let reply = match outcome {
        Outcome::Ready(reply) => reply,
        Outcome::Pending(reply) => reply.await,
        Outcome::NoResponse | Outcome::Close => unreachable!("only Produce has no response, and it is not a query"),
    };
    let mut encoded = Encoded::new(&header, reply)?;
    charge.cover_response(encoded.bytes());
    encoded.charge = Some(charge);
    Ok(encoded)
}
