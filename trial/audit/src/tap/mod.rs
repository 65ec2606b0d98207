//! Decodes the frames that pass the gateway into [`Traffic`]. It only observes: what it cannot decode, it ignores.

mod errors;
mod fetch;
mod groups;
mod produce;
mod share;
mod transactions;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::Time;
use model::sorted::{SortedMap, SortedSet};
use model::streams::Topology;
use protocol::messages::{AnyRequest, DeleteTopicsRequest, MetadataRequest, TopicName, Uuid};
use protocol::wire::Key;
use protocol::wire::{Request, decode_request};
use protocol::{RequestError, correlation_id, decode_response};

use self::transactions::Producer;
use crate::findings::client_bugs::Software;
use crate::names::shown;
use crate::progress::is_join;
use crate::traffic::{Client, Exchange, Outcome, Partition, Traffic};

/// The traffic is kept in memory. Beyond either limit it is dropped, and cannot be judged.
pub(crate) const REQUESTS_MAX: usize = 5_000_000;
pub(crate) const PRODUCED_BYTES_MAX: usize = 2 << 30;

/// Where a connection comes from, and where it leads.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    /// Identifies the connection within the session.
    pub connection: u32,
    /// The process of the application; zero if it is not known.
    pub process: u32,
    /// The broker that it leads to.
    pub broker: u32,
}

/// What a [`Trigger`](crate::Trigger) needs to know of a request or its response.
#[derive(Clone, Debug)]
pub struct Observed {
    /// The request type.
    pub api: Key,
    /// False for a Produce with `acks=0`.
    pub expects_response: bool,
    pub(crate) topics: Vec<Arc<str>>,
    /// It commits an offset other than the group's last one.
    pub(crate) changes_offsets: bool,
    /// It is a response to a Fetch, without records.
    pub(crate) is_empty_fetch: bool,
}

/// Decodes the frames that pass the gateway, ignoring malformed ones.
#[derive(Default)]
pub struct Tap {
    /// None if it is not kept.
    traffic: Option<Traffic>,
    produced_bytes: usize,
    clients: SortedMap<(u32, Arc<str>), usize>,
    client_names: SortedSet<String>,
    connections: SortedMap<u32, Connection>,
    /// The positions of the fetch sessions whose connections have closed.
    detached_sessions: SortedMap<FetchSession, Positions>,
    topic_names: SortedMap<Uuid, Arc<str>>,
    /// The last offset that was committed, by group and partition.
    committed: SortedMap<(Arc<str>, Partition), i64>,
    /// The latest transaction of each producer.
    transactions: SortedMap<Producer, usize>,
    /// How many EndTxn requests of each producer have had no response.
    unanswered_ends: SortedMap<Producer, usize>,
    transaction_timeouts: SortedMap<Arc<str>, Duration>,
    /// Of each streams group, from the last join that succeeded.
    topologies: SortedMap<Arc<str>, Topology>,
}

#[derive(Default)]
struct Connection {
    /// The process that it is counted for in the traffic.
    process: Option<u32>,
    pending: VecDeque<Pending>,
    positions: Positions,
    session: Option<FetchSession>,
}

/// The fetch offset of each partition, which an incremental fetch leaves out, and whether it has been reported.
type Positions = SortedMap<Partition, (i64, bool)>;
/// The index of a client, and the id of its session.
type FetchSession = (usize, i32);

/// A request that waits for its response.
struct Pending {
    correlation_id: i32,
    version: i16,
    request: Request,
    observed: Observed,
    sent: Time,
    client: usize,
    /// The indexes of its entries in the traffic.
    exchange: usize,
    sends: std::ops::Range<usize>,
    commit: Option<usize>,
    /// It is a Produce with two batches for one partition, so its response does not say what became of each.
    repeats_partition: bool,
}

impl Tap {
    /// A tap that keeps the traffic. The default one only serves triggers.
    pub fn keeping() -> Tap {
        Tap { traffic: Some(Traffic::default()), ..Tap::default() }
    }

    /// The same with the contents of fetched records, for input whose producer the tap does not see.
    pub fn keeping_fetched_records() -> Tap {
        let traffic = Traffic { fetched_records: Some(SortedMap::new()), ..Traffic::default() };
        Tap { traffic: Some(traffic), ..Tap::default() }
    }

    /// What was observed so far; `None` if it is not kept.
    pub fn traffic(&self) -> Option<&Traffic> {
        self.traffic.as_ref()
    }

    /// Mutable access to the traffic, if it is kept.
    pub fn traffic_mut(&mut self) -> Option<&mut Traffic> {
        self.traffic.as_mut()
    }

    /// Ends the observation.
    pub fn take_traffic(&mut self) -> Option<Traffic> {
        self.traffic.take()
    }

    /// A client sent this frame, which is without its length.
    pub fn request(&mut self, origin: Origin, frame: Bytes, now: Time) -> Option<Observed> {
        let bytes = frame.len();
        let (header, request) = decode_request(frame).inspect_err(|error| self.note_unsupported(error)).ok()?;
        let api = protocol::wire::api(header.api_key)?.key;
        self.produced_bytes += if api == Key::Produce { bytes } else { 0 };
        self.limit();
        let expects_response = !matches!(&request, Request::Produce(produce) if produce.acks == 0);
        let observed =
            Observed { api, expects_response, topics: Vec::new(), changes_offsets: false, is_empty_fetch: false };
        let client = self.client(origin.process, header.client_id.as_deref().unwrap_or_default(), now);
        let exchange = self.traffic.as_ref().map_or(0, |traffic| traffic.exchanges.len());
        let (correlation_id, version) = (header.correlation_id, header.version);
        let mut pending = Pending {
            correlation_id,
            version,
            request,
            observed,
            sent: now,
            client,
            exchange,
            sends: 0..0,
            commit: None,
            repeats_partition: false,
        };
        let is_new = self.connections.entry(origin.connection).or_default().process.replace(origin.process).is_none();
        if let Some(traffic) = self.kept() {
            traffic.processes.entry(origin.process).or_default().connections += usize::from(is_new);
            traffic.positions.joins.extend(is_join(api).then_some(exchange));
            groups::note_session(&mut traffic.clients[client], &pending.request);
            traffic.positions.session_timeout =
                traffic.clients[client].session_timeout.or(traffic.positions.session_timeout);
            traffic.positions.poll_interval =
                traffic.positions.poll_interval.max(groups::poll_interval(&pending.request));
            if let Request::JoinGroup(join) = &pending.request {
                traffic.positions.lookups.entry(client).or_default().note_join(join);
            }
            let outcome = if expects_response { Outcome::Waiting } else { Outcome::NoResponse };
            let group_timeouts_ms = match &pending.request {
                Request::JoinGroup(join) => Some((join.session_timeout_ms, join.rebalance_timeout_ms)),
                _ => None,
            };
            traffic.exchanges.push(Exchange {
                client,
                broker: origin.broker,
                api,
                sent: now,
                outcome,
                group_timeouts_ms,
                is_abort: matches!(&pending.request, Request::EndTxn(end) if !end.committed),
                continues: match &pending.request {
                    Request::InitProducerId(init) if 0 <= init.producer_id.0 => {
                        Some((init.producer_id.0, init.producer_epoch))
                    }
                    _ => None,
                },
            });
        }
        match api {
            Key::Produce => self.produce(&mut pending),
            Key::Fetch => self.fetch(origin.connection, &mut pending),
            Key::OffsetCommit | Key::TxnOffsetCommit => self.commit(&mut pending),
            Key::ShareFetch | Key::ShareAcknowledge => self.acknowledge(&mut pending),
            Key::EndTxn => self.end_transaction(&pending),
            Key::LeaveGroup | Key::DeleteGroups | Key::OffsetDelete => self.leave_or_delete(&pending),
            Key::ApiVersions => self.note_software(&pending),
            Key::DeleteTopics => self.delete_topics(&pending),
            _ => {}
        }
        let observed = pending.observed.clone();
        if expects_response {
            self.connections.entry(origin.connection).or_default().pending.push_back(pending);
        }
        Some(observed)
    }

    /// Describes a response that has not been delivered yet.
    pub fn peek(&self, connection: u32, frame: &Bytes) -> Option<Observed> {
        let (id, waiting) = (correlation_id(frame).ok()?, &self.connections.get(&connection)?.pending);
        let pending = waiting.front().filter(|pending| pending.correlation_id == id)?;
        Some(match pending.observed.api {
            Key::Fetch => self.peek_fetch(pending, frame),
            Key::ShareFetch => self.peek_share_fetch(pending, frame),
            _ => pending.observed.clone(),
        })
    }

    /// The client was sent this frame, which is without its length.
    pub fn response(&mut self, connection: u32, frame: Bytes, now: Time) {
        let id = correlation_id(&frame).ok();
        let waiting = self.connections.get_mut(&connection).map(|connection| &mut connection.pending);
        let Some(pending) = waiting.and_then(|waiting| waiting.pop_front_if(|first| Some(first.correlation_id) == id))
        else {
            return;
        };
        let response = Received { pending: &pending, frame, at: now };
        let error = match &pending.request {
            Request::Produce(_) => self.produced(&response),
            Request::Fetch(request) => self.fetched(connection, request, &response),
            Request::OffsetCommit(_) | Request::TxnOffsetCommit(_) => self.committed(&response),
            Request::ShareFetch(request) => self.share_fetched(request, &response),
            Request::ShareAcknowledge(_) => share::acknowledge_error(&response),
            Request::InitProducerId(request) => self.initialized(request, &response),
            Request::EndTxn(request) => self.transaction_ended(request, &response),
            Request::Metadata(request) => self.learn_topics(request, &response),
            _ => errors::first(&response).or_else(|| self.membership(&response)),
        };
        if let Some(traffic) = self.kept() {
            traffic.exchanges[pending.exchange].outcome = Outcome::Responded { at: now, error: error.unwrap_or(0) };
        }
    }

    /// No further response reaches the client on this connection.
    pub fn closed(&mut self, connection: u32, now: Time) {
        let Some(Connection { pending, process, positions, session }) = self.connections.remove(&connection) else {
            return;
        };
        self.detached_sessions.extend(session.map(|session| (session, positions)));
        let Some(traffic) = self.kept() else { return };
        if let Some(process) = process.and_then(|process| traffic.processes.get_mut(&process)) {
            (process.connections, process.last_closed) = (process.connections - 1, now);
        }
        let outcome = Outcome::Disconnected { at: now };
        for pending in pending {
            traffic.exchanges[pending.exchange].outcome = outcome;
            traffic.sends[pending.sends].iter_mut().for_each(|send| send.outcome = outcome);
            pending.commit.into_iter().for_each(|commit| traffic.commits[commit].outcome = outcome);
        }
    }

    /// A client may try any version of ApiVersions, to learn the others.
    fn note_unsupported(&mut self, error: &RequestError) {
        if let (RequestError::UnsupportedVersion { header }, Some(traffic)) = (error, self.kept())
            && protocol::wire::api(header.api_key).is_some_and(|api| api.key != Key::ApiVersions)
        {
            traffic.unsupported.entry(header.api_key).or_insert(header.version);
        }
    }

    fn note_software(&mut self, pending: &Pending) {
        let (Request::ApiVersions(request), Some(traffic)) = (&pending.request, self.kept()) else { return };
        let [name, version] =
            [&request.client_software_name, &request.client_software_version].map(|text| shown(text.as_bytes()));
        // A client may fall back to a version without the name.
        if !name.is_empty() || !traffic.positions.software.contains_key(&pending.client) {
            traffic
                .positions
                .software
                .insert(pending.client, Software { request_version: pending.version, name, version });
        }
    }

    fn kept(&mut self) -> Option<&mut Traffic> {
        self.traffic.as_mut().filter(|traffic| !traffic.is_truncated)
    }

    fn limit(&mut self) {
        let has_too_many_bytes = PRODUCED_BYTES_MAX < self.produced_bytes;
        if let Some(traffic) =
            self.kept().filter(|traffic| has_too_many_bytes || REQUESTS_MAX <= traffic.exchanges.len())
        {
            *traffic = Traffic { is_truncated: true, began: traffic.began, ..Traffic::default() };
        }
    }

    fn client(&mut self, process: u32, id: &str, now: Time) -> usize {
        let Some(traffic) = self.traffic.as_mut().filter(|traffic| !traffic.is_truncated) else { return 0 };
        let index = *self.clients.entry((process, id.into())).or_insert(traffic.clients.len());
        if index == traffic.clients.len() {
            let shown = if id.is_empty() { "(no client id)".into() } else { shown(id.as_bytes()) };
            let mut name = if process == 0 { shown } else { format!("{shown} in process {process}") };
            while !self.client_names.insert(name.clone()) {
                name = format!("{name} (client {})", index + 1);
            }
            let (id, session_timeout) = (id.into(), None);
            traffic.clients.push(Client { process, id, name, session_timeout, is_feed: false, first_request: now });
        }
        index
    }

    /// A request has either the name of a topic or its id.
    fn topic(&self, name: &TopicName, id: Uuid) -> Arc<str> {
        match self.topic_names.get(&id) {
            Some(known) => known.clone(),
            None if name.is_empty() => id.to_string().into(),
            None => name.as_str().into(),
        }
    }

    fn learn_topics(&mut self, request: &MetadataRequest, received: &Received<'_>) -> Option<i16> {
        let response = received.decode::<MetadataRequest>()?;
        if let Some(traffic) = self.kept() {
            traffic.positions.lookups.entry(received.pending.client).or_default().note_metadata(request, &response);
        }
        let topics = response.topics;
        for topic in topics.iter().filter(|topic| !topic.topic_id.is_nil()) {
            self.topic_names.extend(topic.name.as_ref().map(|name| (topic.topic_id, name.as_str().into())));
        }
        Some(first_error(topics.iter().map(|topic| topic.error_code)))
    }

    fn delete_topics(&mut self, pending: &Pending) {
        let Request::DeleteTopics(DeleteTopicsRequest { topics, topic_names, .. }) = &pending.request else {
            return;
        };
        let named = topic_names.iter().map(|name| name.as_str().into());
        let others = topics.iter().map(|topic| self.topic(&topic.name.clone().unwrap_or_default(), topic.topic_id));
        let deleted: Vec<Arc<str>> = named.chain(others).collect();
        if let Some(traffic) = self.kept() {
            traffic.deleted_topics.extend(deleted);
        }
    }
}

/// A response on its way to the client. Its handlers return its first error code, or none if they cannot decode it.
struct Received<'a> {
    pending: &'a Pending,
    frame: Bytes,
    at: Time,
}

impl Received<'_> {
    fn decode<R: AnyRequest>(&self) -> Option<R::Response> {
        decode_response::<R>(self.pending.version, self.frame.clone()).ok()
    }
}

fn first_error(codes: impl IntoIterator<Item = i16>) -> i16 {
    codes.into_iter().find(|code| *code != 0).unwrap_or(0)
}
