//! What all requests of one connection share.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use model::{PartitionId, Time};
use parking_lot::Mutex;
use protocol::envelope::Sender;

use super::ListenerScope;
use crate::memory::Account;

const USER: &str = "User:";

pub(crate) struct Session {
    pub(crate) listener: ListenerScope,
    /// The client's address as Kafka describes members: `/10.0.0.7`.
    pub(crate) client_host: Arc<str>,
    /// The same as ACLs name it.
    pub(crate) address: String,
    /// The connection's share of the memory budget.
    pub(crate) account: Arc<Account>,
    /// Set when the connection has authenticated, or needs no authentication. It never changes.
    pub(crate) identity: OnceLock<Identity>,
    /// Another node has the client's connection, and has sent this one request.
    pub(crate) is_forwarded: bool,
    /// Set once it has opened a share session, which ends with the connection.
    pub(crate) share_connection: OnceLock<u64>,
    /// A partition that it has written to while the followers had a backlog. No request starts until they catch up.
    pub(crate) awaited_partition: Mutex<Option<PartitionId>>,
    /// No request starts before this time; 0 if the client has never been throttled.
    muted_until: AtomicU64,
}

pub(crate) struct Identity {
    /// `User:alice`.
    pub(crate) principal: String,
    /// It may do what nodes do, so a request that looks like a node's gets their priority.
    pub(crate) may_be_node: OnceLock<bool>,
}

impl Identity {
    pub(crate) fn of(user: &str) -> Identity {
        Identity { principal: format!("{USER}{user}"), may_be_node: OnceLock::new() }
    }
}

impl Session {
    pub(crate) fn new(listener: ListenerScope, peer: &str, account: Arc<Account>) -> Session {
        let host = peer.rsplit_once(':').map_or(peer, |(host, _port)| host);
        let address = match peer.parse::<SocketAddr>().map(|peer| peer.ip().to_canonical()) {
            // Java does not abbreviate, and ACLs compare text.
            Ok(IpAddr::V6(address)) => address.segments().map(|segment| format!("{segment:x}")).join(":"),
            Ok(IpAddr::V4(address)) => address.to_string(),
            Err(_) => host.into(),
        };
        Session {
            listener,
            client_host: format!("/{host}").into(),
            address,
            account,
            identity: OnceLock::new(),
            is_forwarded: false,
            share_connection: OnceLock::new(),
            awaited_partition: Mutex::default(),
            muted_until: AtomicU64::new(0),
        }
    }

    /// The session of a request that arrived in an envelope on this one.
    pub(super) fn on_behalf_of(&self, sender: &Sender) -> Session {
        let session = Session::new(self.listener.clone(), "", self.account.clone());
        Session {
            address: sender.host.clone(),
            identity: Identity::of(&sender.user).into(),
            is_forwarded: true,
            ..session
        }
    }

    /// The client, as an envelope names it.
    pub(super) fn sender(&self) -> Sender {
        Sender { user: self.user().into(), host: self.address.clone() }
    }

    /// Empty before the login.
    pub(crate) fn principal(&self) -> &str {
        self.identity.get().map_or("", |identity| &identity.principal)
    }

    pub(crate) fn user(&self) -> &str {
        self.principal().strip_prefix(USER).unwrap_or_default()
    }

    pub(crate) fn may_be_node(&self) -> bool {
        self.identity.get().and_then(|identity| identity.may_be_node.get()) == Some(&true)
    }

    pub(super) fn mute(&self, until: Time) {
        self.muted_until.fetch_max(until.0, Ordering::Relaxed);
    }

    /// The end of the throttle time, if the client was ever throttled.
    pub(crate) fn muted_until(&self) -> Option<Time> {
        Some(Time(self.muted_until.load(Ordering::Relaxed))).filter(|until| *until != Time::ZERO)
    }
}
