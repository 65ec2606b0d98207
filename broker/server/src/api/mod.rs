//! Requests: the dispatcher, and a handler for each API of the table in `protocol`.

mod admin;
mod authorization;
mod context;
mod controller;
pub(crate) mod discovery;
mod dispatch;
mod forward;
mod groups;
mod handler;
mod older_codes;
pub(crate) mod records;
mod security;
mod session;
mod share;
mod state_limits;
mod streams;
mod throttling;
mod transactions;

use std::sync::Arc;

use config::Config;
use host::Host;
use model::BrokerId;
use protocol::messages;

use self::admin::auto_create::AutoCreate;
use self::admin::loggers::Loggers;
pub(crate) use self::authorization::Access;
pub(crate) use self::context::ListenerScope;
use self::context::RequestContext;
pub(crate) use self::dispatch::{Accepted, Dispatcher, Rejection, Started, Traits};
use self::handler::{EagerHandler, Handled, Handler, Served};
pub(crate) use self::handler::{Outcome, Reply};
use self::records::append_order::AppendOrder;
use self::records::fetch_sessions::FetchSessions;
pub(crate) use self::session::{Identity, Session};
use self::transactions::Verifications;
use crate::audit::Audit;
use crate::authentication::Authentication;
use crate::cluster::Cluster;
use crate::coordinator::Coordinators;
use crate::counters::Counters;
use crate::memory::Memory;
use crate::quotas::Quotas;
use crate::replication::ReplicaManager;
use crate::share::Shares;

/// The parts of a node that handlers use, and the state that handlers share.
pub(crate) struct Services<H: Host> {
    pub(crate) config: Arc<Config>,
    pub(crate) host: H,
    pub(crate) cluster: Arc<Cluster<H>>,
    pub(crate) replicas: Arc<ReplicaManager<H>>,
    pub(crate) coordinators: Arc<Coordinators<H>>,
    pub(crate) shares: Arc<Shares<H>>,
    pub(crate) authentication: Arc<Authentication>,
    pub(crate) audit: Arc<Audit>,
    pub(crate) quotas: Quotas,
    pub(crate) memory: Arc<Memory>,
    pub(crate) counters: Arc<Counters>,
    fetch_sessions: FetchSessions,
    append_order: AppendOrder,
    verifications: Verifications,
    auto_create: AutoCreate,
    loggers: Loggers,
    unchecked_api: Option<protocol::wire::Key>,
}

impl<H: Host> Services<H> {
    pub(crate) fn new(
        replicas: Arc<ReplicaManager<H>>,
        coordinators: Arc<Coordinators<H>>,
        authentication: Arc<Authentication>,
        memory: Arc<Memory>,
        counters: Arc<Counters>,
    ) -> Services<H> {
        let (config, host, cluster) = (replicas.config.clone(), replicas.host.clone(), replicas.cluster.clone());
        Services {
            fetch_sessions: FetchSessions::new(
                config.fetch_session_slots_max,
                config.replica_lag_time_max,
                host.planted(),
            ),
            shares: Arc::new(Shares::new(replicas.clone(), coordinators.clone())),
            append_order: AppendOrder::default(),
            verifications: Verifications::default(),
            auto_create: AutoCreate::default(),
            loggers: Loggers::default(),
            unchecked_api: authorization::unchecked_api(&host),
            audit: Arc::default(),
            quotas: Quotas::default(),
            authentication,
            config,
            host,
            cluster,
            replicas,
            coordinators,
            memory,
            counters,
        }
    }
}

/// A broker id for the protocol; -1 for none.
fn wire_id(id: Option<BrokerId>) -> messages::BrokerId {
    messages::BrokerId(id.map_or(-1, |id| id.0))
}

fn wire_ids(ids: &[BrokerId]) -> Vec<messages::BrokerId> {
    ids.iter().map(|id| messages::BrokerId(id.0)).collect()
}
