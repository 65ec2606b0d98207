//! The dispatcher: every request passes through it, from its frame to its handler.
//!
//! It refuses what the listener does not serve, decides whether a request may start before the previous one is done,
//! authorizes it, and charges it to the client's quotas.

use std::sync::Arc;

use bytes::Bytes;
use host::Host;
use model::Time;
use protocol::wire::{Api, Key, Request, Response, decode_request_as, refuse_api_versions};
use protocol::{Header, Listeners, Processing, RequestError};
use thiserror::Error;

use super::authorization::{Guard, Guarded};
use super::throttling::Meter;
use super::{Access, EagerHandler, Outcome, RequestContext, Services, Session};

/// Why a request gets no response. As in Kafka, the connection is closed.
#[derive(Debug, Error)]
pub(crate) enum Rejection {
    #[error("the request is malformed: {0}")]
    Malformed(String),
    #[error("API {0} is not supported")]
    UnknownApi(String),
    #[error("version {version} of {api} is not supported; docs/clients.md lists the versions that are")]
    UnsupportedVersion { api: String, version: i16 },
    #[error("listener {listener} does not serve {api:?}; check controller.listener.names and controller.quorum.voters")]
    WrongListener { api: Key, listener: Arc<str> },
}

/// Requests may overlap if they have the same key.
#[derive(PartialEq, Eq)]
pub(crate) struct OverlapKey {
    api: Key,
    /// The first batch of a transaction is appended only after its coordinator has agreed. The later batches of that
    /// producer wait for it (`records::append_order`); those of another producer would overtake it.
    transactional_id: Option<Box<str>>,
}

/// A request that has been decoded and may be served.
pub(crate) struct Accepted {
    pub(crate) header: Header,
    /// None for an ApiVersions request of a version that is too new.
    pub(crate) request: Option<Request>,
    api: Option<&'static Api>,
    frame_bytes: usize,
    pub(crate) traits: Traits,
}

/// What the connection needs to know about a request.
#[derive(Default)]
pub(crate) struct Traits {
    /// None if it overlaps with no other.
    pub(crate) overlap: Option<OverlapKey>,
    /// See [`Processing::Query`].
    pub(crate) is_query: bool,
    /// Only nodes of the cluster send it.
    pub(crate) is_from_node: bool,
    /// Its frame is not needed while its response waits: its records are in the log by then.
    pub(crate) releases_frame: bool,
}

impl Traits {
    pub(crate) fn may_overlap(&self, earlier: &Traits) -> bool {
        self.overlap.is_some() && self.overlap == earlier.overlap
    }
}

/// A request whose handler has been called.
pub(crate) struct Started {
    /// The header to encode the response for.
    pub(crate) header: Header,
    pub(crate) traits: Traits,
    pub(crate) outcome: Outcome,
}

/// The dispatcher of one connection.
pub(crate) struct Dispatcher<H: Host> {
    pub(crate) services: Arc<Services<H>>,
    pub(crate) session: Arc<Session>,
}

impl<H: Host> Dispatcher<H> {
    /// Decodes and checks a request, without any effect on the node.
    pub(crate) fn accept(&self, frame: Bytes) -> Result<Accepted, Rejection> {
        let frame_bytes = frame.len();
        let (header, request) = match decode_request_as(self.services.config.metadata_version_max, frame) {
            Ok(decoded) => decoded,
            Err(RequestError::UnsupportedVersion { header }) if header.api_key == Key::ApiVersions as i16 => {
                return Ok(Accepted { header, request: None, api: None, frame_bytes, traits: Traits::default() });
            }
            Err(RequestError::UnsupportedVersion { header }) => {
                return Err(Rejection::UnsupportedVersion { api: name(header.api_key), version: header.version });
            }
            Err(RequestError::UnknownApi { header }) => return Err(Rejection::UnknownApi(name(header.api_key))),
            Err(RequestError::Malformed(why)) => return Err(Rejection::Malformed(why)),
        };
        let api = protocol::wire::api(header.api_key).ok_or_else(|| Rejection::UnknownApi(name(header.api_key)))?;
        if !self.session.listener.serves(api.listeners) {
            return Err(Rejection::WrongListener { api: api.key, listener: self.session.listener.name.clone() });
        }
        let transactional_id = match &request {
            Request::Produce(produce) => produce.transactional_id.as_ref().map(|id| id.as_str().into()),
            _ => None,
        };
        let traits = Traits {
            is_query: api.processing == Processing::Query,
            is_from_node: self.session.may_be_node()
                && (api.listeners == Listeners::Controller || is_between_brokers(&request)),
            releases_frame: api.key == Key::Produce && transactional_id.is_none(),
            overlap: (api.processing == Processing::Overlapping)
                .then_some(OverlapKey { api: api.key, transactional_id }),
        };
        Ok(Accepted { header, request: Some(request), api: Some(api), frame_bytes, traits })
    }

    /// Calls the request's handler.
    pub(crate) fn start(&self, accepted: Accepted, previous_response_at: Option<Time>) -> Started {
        let Accepted { mut header, request, api, frame_bytes, traits } = accepted;
        let Some((mut request, api)) = request.zip(api) else {
            // The client only learns which version of this request to send.
            let (header, response) = refuse_api_versions(self.services.config.metadata_version_max, &header);
            return Started { header, traits, outcome: Outcome::Ready(response.into()) };
        };
        let (Dispatcher { services, session }, version) = (self, header.version);
        let is_replication = traits.is_from_node || session.may_be_node() && is_verification(&request, version);
        let mut meter = Meter::new(services, session, header.client_id.as_ref(), is_replication)
            .map(|meter| (meter, services.host.now()));
        let context = RequestContext {
            services: services.clone(),
            session: session.clone(),
            version,
            access: Access::new(services, session, api, version),
            fetch_bytes_max: meter
                .as_ref()
                .filter(|_| matches!(api.key, Key::Fetch | Key::ShareFetch))
                .and_then(|(meter, _)| meter.fetch_bytes_max()),
            // Taken, or the header would keep the frame in memory until the response is sent.
            client_id: header.client_id.take(),
            previous_response_at,
        };
        let of_acls = context.access.is_enforced().then(|| guard(&context.access, &mut request));
        let of_quotas = meter.as_mut().and_then(|(meter, _)| meter.before(&mut request, version, frame_bytes));
        let outcome = match of_acls.unwrap_or(Guard::Allowed) {
            Guard::Allowed => call_handler(context, request),
            Guard::Denied(response) => Outcome::Ready(response.into()),
            Guard::Amended(amend) => call_handler(context, request).amended(amend),
        };
        let outcome = of_quotas.into_iter().fold(outcome, Outcome::amended);
        let outcome = meter
            .into_iter()
            .fold(outcome, |outcome, (meter, began)| meter.after(outcome, services.host.now().since(began)));
        Started { header, traits, outcome }
    }
}

fn guard_as<R: Guarded<Response: Send>>(access: &Access, request: &mut R) -> Guard<Response> {
    match request.guard(access) {
        Guard::Allowed => Guard::Allowed,
        Guard::Denied(response) => Guard::Denied(R::wrap(response)),
        Guard::Amended(amend) => Guard::Amended(Box::new(|response| _ = R::unwrap(response).map(amend))),
    }
}

macro_rules! call_handler {
    ($($name:ident($request:ident) $min:literal..=$max:literal, $listeners:ident, $processing:ident, $acls:tt;)+) => {
        fn guard(access: &Access, request: &mut Request) -> Guard<Response> {
            match request {
                $(Request::$name(request) => guard_as(access, request),)+
                _ => unreachable!("the table has every API"),
            }
        }

        fn call_handler<H: Host>(context: RequestContext<H>, request: Request) -> Outcome {
            match request {
                $(Request::$name(request) => {
                    // Shows which APIs a simulated run never uses.
                    model::reached!(concat!("a node was asked by ", stringify!($name)));
                    EagerHandler::start(context, request).into_outcome()
                })+
                _ => unreachable!("the table has every API"),
            }
        }
    };
}

protocol::for_each_served_api!(call_handler);

fn is_between_brokers(request: &Request) -> bool {
    match request {
        Request::Fetch(fetch) => 0 <= fetch.replica_id.0.max(fetch.replica_state.replica_id.0),
        Request::WriteTxnMarkers(_)
        | Request::InitializeShareGroupState(_)
        | Request::ReadShareGroupState(_)
        | Request::WriteShareGroupState(_)
        | Request::DeleteShareGroupState(_)
        | Request::ReadShareGroupStateSummary(_) => true,
        _ => false,
    }
}

/// A leader asks the transaction coordinator on behalf of a producer.
fn is_verification(request: &Request, version: i16) -> bool {
    matches!(request, Request::AddPartitionsToTxn(_)) && super::transactions::add_partitions::BATCHED_SINCE <= version
}

fn name(api_key: i16) -> String {
    match (protocol::wire::api(api_key), protocol::messages::ApiKey::try_from(api_key)) {
        (Some(served), _) => format!("{:?}", served.key),
        (None, Ok(known)) => format!("{known:?}"),
        (None, Err(_)) => format!("key {api_key}"),
    }
}
