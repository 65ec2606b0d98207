//! Connections: frames in, answers out, in order.
//!
//! One task a connection. A request's work is done when its frame is read; only its answer may have to wait, and answers leave in
//! the order of their requests, as Kafka's clients count on.

mod inbox;
mod outbox;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use host::{Connection, Host, Listener, buggify};
use model::{Bug, Time};
use protocol::{FrameError, Header, RequestError, decode_request_as};
use thiserror::Error;

use self::inbox::{Frame, Inbox};
use self::outbox::{Encoded, KEPT_ENTRIES_MAX, Outbox};
use super::limits::{Connections, InUse, is_of_a_node};
use crate::LATE;
use crate::api::Services;
use crate::api::dispatch;
use crate::api::dispatch::{Answer, Client, Origin, Reply};
use crate::memory::{Account, Charge, Need, UNCHARGED_BYTES};

/// Requests of one connection whose answers still wait; its next frames stay in the socket meanwhile.
const REQUESTS_IN_FLIGHT_MAX: usize = 64;

/// Of these, queries: their responses can be large, and are charged only when it is their turn to leave.
const QUERIES_IN_FLIGHT_MAX: usize = 4;

/// Answers that become ready together leave together, up to so many bytes.
const JOINED_BYTES_MAX: usize = 16 << 10;

/// How often the operator is told that there are too many connections.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Why a connection ends.
#[derive(Debug, Error)]
enum Hangup {
    #[error("the peer closed")]
    Closed,
    #[error("closed without a reason")]
    Whim,
    #[error("a request that wanted no answer was refused")]
    Refused,
    #[error("it was idle or stalled, or another took its place")]
    PlaceTaken,
    #[error(transparent)]
    Network(#[from] std::io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error(transparent)]
    Answer(#[from] protocol::EncodeError),
}

/// What is known of whoever sends the requests of a connection.
struct Peer {
    /// The name of the listener by which it came.
    listener: Arc<str>,
    /// The address that it comes from, as Kafka writes it.
    host: Arc<str>,
    in_use: Arc<InUse>,
    account: Arc<Account>,
}

/// Accepts connections for as long as the node lives, by the listener of this name.
pub(crate) async fn accept<H: Host>(
    services: Arc<Services<H>>,
    connections: Arc<Connections>,
    name: Arc<str>,
    listener: H::Listener,
) {
    let mut warned = None;
    loop {
        let connection = match listener.accept().await {
            Ok(connection) => connection,
            Err(error) => {
                // Out of file descriptors, or a peer that was gone before it was greeted.
                tracing::warn!(%error, "cannot accept a connection");
                services.host.sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let now = services.host.now();
        let (place, is_full) = connections.enter(now);
        if is_full {
            services.counters.connections_refused.add(1);
            if warned.is_none_or(|last| WARNING_INTERVAL <= now.since(last)) {
                warned = Some(now);
                let (max, refused) = (services.config.connections_max, services.counters.connections_refused.get());
                tracing::warn!(
                    max,
                    refused,
                    "too many connections: whoever needs his least is closed; raise max.connections"
                );
            }
        }
        let Some(mut place) = place else { continue };
        let (of_task, listener) = (services.clone(), name.clone());
        services.host.spawn_detached(async move {
            let address = connection.peer();
            let host = address.rsplit_once(':').map_or(&*address, |(host, _port)| host);
            let account = place.in_use.account.get_or_init(|| Account::new(&of_task.memory)).clone();
            let peer = Peer { listener, host: format!("/{host}").into(), in_use: place.in_use.clone(), account };
            let hangup = tokio::select! {
                biased;
                () = place.is_taken() => Hangup::PlaceTaken,
                ended = serve(&of_task, connection, &peer) => {
                    let Err(hangup) = ended;
                    hangup
                }
            };
            tracing::debug!(peer = address, %hangup, "connection closed");
        });
    }
}

/// What is kept of a request until its response has left.
struct Open {
    header: Header,
    /// When it came.
    since: Time,
    /// The frame of a query, to process it again if there is no memory for its response.
    query: Option<Bytes>,
    charge: Option<Charge>,
}

/// A request whose answer is due.
struct Due {
    request: Open,
    answer: Answer,
}

/// An answer that may leave.
struct Ready {
    request: Open,
    reply: Reply,
}

async fn serve<H: Host>(
    services: &Arc<Services<H>>,
    connection: H::Connection,
    peer: &Peer,
) -> Result<Infallible, Hangup> {
    let in_use = &peer.in_use;
    let (mut reader, writer) = connection.split();
    let mut inbox = Inbox::new(peer.account.clone(), services.config.request_bytes_max);
    let mut outbox = Outbox::new(writer, peer.account.clone());
    let mut due: VecDeque<Due> = VecDeque::new();
    let mut answered = None;
    loop {
        let mut needs_input = false;
        while may_begin(services, &due, &inbox) {
            let Some(frame) = inbox.next()? else {
                needs_input = true;
                break;
            };
            if services.memory.is_significant(frame.bytes.len())
                && buggify!(services.host, "a large request arrived slowly", 0.5)
            {
                services.host.sleep(LATE).await;
            }
            if services.host.planted().has(Bug::ReorderAppends)
                && let Some(second) = inbox.next()?
            {
                begin(services, second, answered, &mut due, peer)?;
                begin(services, frame, answered, &mut due, peer)?;
                let last = due.len() - 1;
                due.swap(last - 1, last);
                continue;
            }
            begin(services, frame, answered, &mut due, peer)?;
        }
        if let Some(ready) = take_ready(&mut due) {
            send(services, peer, ready, &mut due, &mut outbox).await?;
            answered = Some(in_use.now(services.host.now()));
            continue;
        }
        match due.front() {
            Some(Due { answer: Answer::HangUp, .. }) => return Err(Hangup::Refused),
            Some(_) => {}
            None => due.shrink_to(KEPT_ENTRIES_MAX),
        }
        // Requests without a response have made space for frames that are here already.
        if !needs_input && may_begin(services, &due, &inbox) {
            continue;
        }
        in_use.waits(!due.is_empty() || inbox.waits_for_memory());
        tokio::select! {
            biased;
            reply = front(&mut due) => {
                // No reply: the node is stopping, and the connection with it.
                if let (Some(Due { request, .. }), Some(reply)) = (due.pop_front(), reply) {
                    send(services, peer, Ready { request, reply }, &mut due, &mut outbox).await?;
                    answered = Some(in_use.now(services.host.now()));
                }
            }
            filled = inbox.fill(&mut reader), if needs_input => {
                filled?;
                in_use.now(services.host.now());
            }
        }
    }
}

/// Sends an answer, and with it those behind it that became ready with it, as long as all of them are small.
async fn send<H: Host>(
    services: &Arc<Services<H>>,
    peer: &Peer,
    first: Ready,
    due: &mut VecDeque<Due>,
    outbox: &mut Outbox<H>,
) -> Result<(), Hangup> {
    let mut joined = 0;
    let mut next = Some(first);
    while let Some(Ready { request: Open { header, since, query, charge: _request }, reply }) = next {
        let mut encoded = Encoded::new(&header, reply)?;
        let bytes = encoded.bytes();
        if UNCHARGED_BYTES < bytes && encoded.charge.is_none() {
            let need = Need::at_once(bytes - UNCHARGED_BYTES);
            match query.map(|query| (query, peer.account.take(need))) {
                None => encoded.charge = Some(peer.account.charge(need.total)),
                Some((_, Ok(charge))) => encoded.charge = Some(charge),
                Some((query, Err(mut waiting))) => {
                    // The response is built again later: to keep it would take the memory that it waits for.
                    drop(encoded);
                    outbox.flush(services).await?;
                    waiting.blocks_connection();
                    // Boxed, or every connection would carry the space for this.
                    encoded = Box::pin(repeat(services, peer, query, waiting.granted().await)).await?;
                }
            }
        }
        joined += bytes;
        outbox.push(services, header.api_key, since, encoded).await?;
        next = if joined < JOINED_BYTES_MAX { take_done(due) } else { None };
    }
    outbox.flush(services).await?;
    // A broker may close any connection at any time, as one that is idle or one too many.
    if buggify!(services.host, "a connection was closed after an answer", 0.005) { Err(Hangup::Whim) } else { Ok(()) }
}

/// Processes a query again, now that there is memory for its response.
async fn repeat<H: Host>(
    services: &Arc<Services<H>>,
    peer: &Peer,
    query: Bytes,
    mut charge: Charge,
) -> Result<Encoded, Hangup> {
    let mut due = VecDeque::new();
    begin(services, Frame { bytes: query, charge: None }, None, &mut due, peer)?;
    let Due { request, answer } = due.pop_front().ok_or(Hangup::Refused)?;
    let reply = match answer {
        Answer::Now(reply) => Some(reply),
        Answer::Later(reply) => reply.await,
        Answer::Never | Answer::HangUp => None,
    };
    let mut encoded = Encoded::new(&request.header, reply.ok_or(Hangup::Refused)?)?;
    charge.cover_response(encoded.bytes());
    encoded.charge = Some(charge);
    Ok(encoded)
}

/// An answer that is there already may be large, so it leaves before the next request is begun. Nothing is begun behind a refusal that
/// ends the connection. While the budget is used up, small requests are taken one at a time.
fn may_begin<H: Host>(services: &Services<H>, due: &VecDeque<Due>, inbox: &Inbox) -> bool {
    let Some(last) = due.back() else { return true };
    let is_query = |due: &&Due| due.request.query.is_some();
    due.len() < REQUESTS_IN_FLIGHT_MAX
        && !matches!(last.answer, Answer::Now(_) | Answer::HangUp)
        && (!is_query(&last) || due.iter().filter(is_query).count() < QUERIES_IN_FLIGHT_MAX)
        && (inbox.is_charged() || !services.memory.is_exhausted())
}

/// Does a request's work and queues its answer. The one before it left at `answered`.
fn begin<H: Host>(
    services: &Arc<Services<H>>,
    Frame { bytes: frame, charge }: Frame,
    answered: Option<Time>,
    due: &mut VecDeque<Due>,
    peer: &Peer,
) -> Result<(), Hangup> {
    let since = services.host.now();
    let newest = services.config.metadata_version_max;
    match decode_request_as(newest, frame.clone()) {
        Ok((mut header, request)) => {
            let (is_of_a_node, account) = (is_of_a_node(&request), &peer.account);
            peer.in_use.says(is_of_a_node);
            if is_of_a_node {
                account.belongs_to_a_node();
            }
            let (stays, is_query) = (dispatch::stays_in_memory(&request), dispatch::is_query(&request));
            let client = Client { id: header.client_id.as_ref(), host: &peer.host };
            let origin = Origin { version: header.version, listener: &peer.listener, answered, client, account };
            let answer = dispatch::route(services, origin, request);
            // A slice of the request, which would stay in memory until the answer.
            header.client_id = None;
            // Only the first of a connection's small requests is outside the budget.
            let charge =
                if stays { charge.or_else(|| (!due.is_empty()).then(|| account.charge(frame.len()))) } else { None };
            due.push_back(Due { request: Open { header, since, query: is_query.then_some(frame), charge }, answer });
            Ok(())
        }
        Err(RequestError::UnsupportedVersion { header })
            if header.api_key == protocol::messages::ApiKey::ApiVersions as i16 =>
        {
            let (header, response) = protocol::refuse_api_versions(newest, &header);
            let request = Open { header, since, query: None, charge: None };
            due.push_back(Due { request, answer: Answer::now(response) });
            Ok(())
        }
        Err(error) => Err(error.into()),
    }
}

/// The first answer, if it has waited long enough. Whoever waits for it after this must ask again.
fn take_done(due: &mut VecDeque<Due>) -> Option<Ready> {
    let Answer::Later(reply) = &mut due.front_mut()?.answer else { return take_ready(due) };
    let reply = reply.now_or_never()?;
    let Due { request, .. } = due.pop_front()?;
    Some(Ready { request, reply: reply? })
}

/// The first answer, if it need not wait.
fn take_ready(due: &mut VecDeque<Due>) -> Option<Ready> {
    loop {
        match due.pop_front()? {
            Due { request, answer: Answer::Now(reply) } => return Some(Ready { request, reply }),
            Due { answer: Answer::Never, .. } => {}
            waiting @ Due { answer: Answer::Later(_) | Answer::HangUp, .. } => {
                due.push_front(waiting);
                return None;
            }
        }
    }
}

/// Waits for the first answer; for ever if there is none.
async fn front(due: &mut VecDeque<Due>) -> Option<Reply> {
    match due.front_mut() {
        Some(Due { answer: Answer::Later(reply), .. }) => reply.await,
        Some(Due { answer: Answer::Now(_) | Answer::Never | Answer::HangUp, .. }) | None => {
            std::future::pending().await
        }
    }
}
