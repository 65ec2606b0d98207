//! Authenticates a connection: the TLS handshake, then SASL. Nothing but ApiVersions is served before that.
//!
//! Until then a connection has a deadline, small frames, a few requests, and a share of the listener's CPU time.

use std::sync::Arc;
use std::time::Duration;

use host::{Connection, Host, timeout};
use model::{Bug, Time};
use parking_lot::Mutex;
use protocol::Operation::ClusterAction;
use protocol::messages::ApiKey;
use security::ANONYMOUS;

use super::sasl::{self, SaslSession};
use super::{CloseReason, Link, provisional};
use crate::api::{Access, Dispatcher, Identity};
use crate::authentication::ListenerAuthentication;
use crate::quotas::{Bucket, Limit, timed};

/// Kafka's clients give up after the same time (`socket.connection.setup.timeout.max.ms`).
pub(super) const DEADLINE: Duration = Duration::from_secs(30);

/// The logins of one listener get half a core on average, so that a flood of them cannot starve other clients.
const CPU_SHARE: Limit = Limit { rate: 0.5, burst: Duration::from_secs(4) };

/// What the connections of one listener share.
pub(in crate::network) struct Gate {
    pub(super) authentication: Arc<ListenerAuthentication>,
    cpu: Mutex<Bucket>,
}

impl Gate {
    pub(in crate::network) fn new(authentication: Arc<ListenerAuthentication>) -> Gate {
        Gate { authentication, cpu: Mutex::default() }
    }

    /// Runs a login within the deadline and the share of CPU time.
    pub(super) async fn limit<H: Host, T>(
        &self,
        host: &H,
        login: impl Future<Output = Result<T, CloseReason>> + Send,
    ) -> Result<T, CloseReason> {
        let charge = |spent: Duration| self.cpu.lock().charge(host.now(), CPU_SHARE, spent.as_secs_f64());
        let limited = async {
            while let wait = charge(Duration::ZERO)
                && !wait.is_zero()
            {
                host.sleep(wait).await;
            }
            timed(host, login, |spent| _ = charge(spent)).await
        };
        timeout(host, DEADLINE, limited).await.unwrap_or(Err(CloseReason::LoginTimedOut))
    }
}

/// Returns when the session has its identity and this node can authorize it.
pub(super) async fn establish<H: Host>(
    dispatcher: &Dispatcher<H>,
    gate: &Gate,
    connection: H::Connection,
) -> Result<(Link<H>, Option<SaslSession>), CloseReason> {
    let Dispatcher { services, session } = dispatcher;
    let authentication = &gate.authentication;
    let (mut link, sasl) = if authentication.tls.is_none() && authentication.mechanisms.is_empty() {
        session.identity.get_or_init(|| Identity::of(ANONYMOUS));
        (Link::new(dispatcher, connection), None)
    } else {
        // Boxed, or every connection would carry the space for it.
        Box::pin(gate.limit(&services.host, authenticate(dispatcher, authentication, connection))).await?
    };
    wait_for_acls(dispatcher).await?;
    let may_be_node = protocol::wire::api(ApiKey::Vote as i16)
        .is_some_and(|api| Access::new(services, session, api, 0).permits_on_cluster(ClusterAction));
    session.identity.get().map(|identity| identity.may_be_node.set(may_be_node));
    link.inbox.authenticated(services.config.request_bytes_max, may_be_node);
    Ok((link, sasl))
}

async fn authenticate<H: Host>(
    dispatcher: &Dispatcher<H>,
    authentication: &ListenerAuthentication,
    mut connection: H::Connection,
) -> Result<(Link<H>, Option<SaslSession>), CloseReason> {
    let certificates = &dispatcher.services.authentication.certificates;
    if authentication.asks_for_certificate && !provisional::may_be_voter(dispatcher) {
        provisional::until_stores_are_current(&dispatcher.services).await;
    }
    // Both before the stores, which are replaced first.
    let is_current = *certificates.is_current.borrow();
    let is_trust_withdrawn = certificates.is_trust_withdrawn(&dispatcher.session.listener.name);
    let (stores, mut subject) = (authentication.tls.as_ref().map(|tls| tls.borrow().clone()), None);
    if let Some(tls) = &stores {
        (connection, subject) = connection.accept_tls(&**tls).await.map_err(|error| match error.kind() {
            std::io::ErrorKind::InvalidData => CloseReason::Unauthenticated(error.to_string()),
            _ => error.into(),
        })?;
    }
    if subject.is_some() && is_trust_withdrawn {
        return Err(CloseReason::Unauthenticated(
            "the trust store was replaced, and the new stores do not load".into(),
        ));
    }
    let mut link = Link::new(dispatcher, connection);
    link.provisional.stores = stores.filter(|_| subject.is_some() && !is_current);
    if !authentication.mechanisms.is_empty() {
        let sasl = sasl::log_in(dispatcher, authentication, &mut link, None).await?;
        return Ok((link, Some(sasl)));
    }
    let user = subject.map_or(Ok(ANONYMOUS.into()), |subject| {
        let unmapped =
            || CloseReason::Unauthenticated(format!("no rule of ssl.principal.mapping.rules matches {subject:?}"));
        authentication.principal_rules.user(&subject).ok_or_else(unmapped)
    })?;
    dispatcher.session.identity.get_or_init(|| Identity::of(&user));
    Ok((link, None))
}

/// After a start the ACLs on disk may be outdated. Only super users are served until the node has the current ones,
/// because the nodes themselves must be served for that (KAFKA-13649).
async fn wait_for_acls<H: Host>(Dispatcher { services, session }: &Dispatcher<H>) -> Result<(), CloseReason> {
    let (security, metadata, host) = (&services.config.security, &services.cluster.metadata, &services.host);
    let is_super_user = security.super_users.iter().any(|user| user == session.principal());
    if !security.has_authorizer
        || is_super_user
        || metadata.is_current()
        || host.planted().has(Bug::ServedBeforeAclsLoad)
    {
        return Ok(());
    }
    model::reached!("a client waited for the ACLs to load");
    timeout(host, DEADLINE, metadata.until_current()).await.map_err(|_| {
        let principal = session.principal();
        CloseReason::Unauthenticated(format!(
            "the ACLs are not loaded yet; if {principal:?} is a node, add it to super.users"
        ))
    })
}

impl SaslSession {
    pub(super) fn has_expired<H: Host>(&self, host: &H) -> bool {
        self.end.is_some_and(|end: Time| end <= host.now()) && !host.planted().has(Bug::ExpiredLoginServed)
    }
}
