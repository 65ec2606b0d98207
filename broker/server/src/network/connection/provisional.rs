//! Logins before this node's metadata is current, when it cannot know whether a password or an authority was revoked.
//!
//! Such a login waits. Only other voters cannot, because the metadata needs their quorum. So a voter admits
//! provisionally what may be another voter, by the newest state on its disk. That connection is served nothing but the
//! quorum's own requests until the metadata is current and confirms the login.

use std::sync::Arc;

use host::{Host, Tls, timeout};
use model::{ScramCredential, ScramMechanism, Secret};
use protocol::Listeners;
use protocol::wire::Request;
use security::scram;

use super::CloseReason;
use super::login::DEADLINE;
use crate::api::{Accepted, Dispatcher, Services};
use crate::authentication::ListenerAuthentication;

/// What a connection was admitted by and is still to be confirmed.
#[derive(Default)]
pub(super) struct Provisional {
    pub(super) stores: Option<Arc<dyn Tls>>,
    pub(super) password: Option<Box<EarlyPassword>>,
}

pub(super) struct EarlyPassword {
    mechanism: ScramMechanism,
    pub(super) credential: ScramCredential,
    /// Set if it is from this node's configuration. The metadata has it with another salt.
    text: Option<Secret>,
}

/// True if the quorum may need the connections of this listener.
pub(super) fn may_be_voter<H: Host>(Dispatcher { services, session }: &Dispatcher<H>) -> bool {
    let (config, voters) = (&services.config, services.cluster.metadata.voters());
    session.listener.serves(Listeners::Controller)
        && (voters.contains(config.node_id) || config.is_controller() || config.may_join_quorum)
        && voters.ids().any(|id| id != config.node_id)
}

pub(super) async fn until_stores_are_current<H: Host>(services: &Services<H>) {
    let mut is_current = services.authentication.certificates.is_current.subscribe();
    let _never_closed = is_current.wait_for(|is_current| *is_current).await.is_ok();
}

impl EarlyPassword {
    /// None if the user has to wait. Voters log in as this node's own user, or as super users.
    pub(super) fn of<H: Host>(
        dispatcher: &Dispatcher<H>,
        mechanism: ScramMechanism,
        user: &str,
    ) -> Option<EarlyPassword> {
        let Services { authentication, cluster, config, .. } = &*dispatcher.services;
        if !may_be_voter(dispatcher) {
            return None;
        }
        if let Some((credential, text)) = authentication.own_users.get(&(user.into(), mechanism)) {
            return Some(EarlyPassword { mechanism, credential: credential.clone(), text: Some(text.clone()) });
        }
        config.security.super_users.iter().find(|one| one.strip_prefix("User:") == Some(user))?;
        let image = cluster.metadata.newest_known();
        if image.history().is_some() {
            return Some(EarlyPassword {
                mechanism,
                credential: image.security.credential(user, mechanism)?.clone(),
                text: None,
            });
        }
        let configured = config.security.initial_users().ok()?;
        let mut initial = configured.into_iter().zip(&authentication.initial_users);
        let (user, record) = initial.rfind(|(one, _)| (one.mechanism, &*one.name) == (mechanism, user))?;
        Some(EarlyPassword { mechanism, credential: record.credential.clone()?, text: Some(user.password) })
    }

    fn is_same_as(&self, current: &ScramCredential) -> bool {
        let (salt, iterations) = (current.salt.expose(), current.iterations);
        let is_text_of_current = |text: &Secret| {
            let salted = scram::salted_password(self.mechanism, text.expose(), salt, iterations);
            scram::credential(self.mechanism, &salted, salt, iterations) == *current
        };
        self.credential == *current || self.text.as_ref().is_some_and(is_text_of_current)
    }
}

impl Provisional {
    /// True if `request` must wait for [`Provisional::confirm`].
    pub(super) fn holds_back<H: Host>(&self, services: &Services<H>, request: &Accepted) -> bool {
        let metadata = &services.cluster.metadata;
        let forms_quorum = || match &request.request {
            Some(Request::Fetch(fetch)) => metadata.is_metadata_fetch(request.header.version, fetch),
            Some(
                Request::Vote(_)
                | Request::BeginQuorumEpoch(_)
                | Request::EndQuorumEpoch(_)
                | Request::FetchSnapshot(_),
            )
            | Some(Request::ApiVersions(_) | Request::SaslHandshake(_))
            | None => true,
            Some(_) => false,
        };
        (self.stores.is_some() || self.password.is_some()) && (metadata.is_current() || !forms_quorum())
    }

    /// Waits until the metadata is current, and checks the login again.
    pub(super) async fn confirm<H: Host>(
        &mut self,
        Dispatcher { services, session }: &Dispatcher<H>,
        listener: &ListenerAuthentication,
    ) -> Result<(), CloseReason> {
        let (Provisional { stores, password }, Services { host, cluster, .. }) = (std::mem::take(self), &**services);
        if model::planted!(
            host.planted(),
            "early-login-unconfirmed",
            missing: "A login that a starting node has accepted is checked again when its metadata is current.",
            had: "Trial's broker",
            breaks: "a super user's revoked password works during a restart, and the connection stays",
        ) {
            return Ok(());
        }
        timeout(host, DEADLINE, cluster.metadata.until_current()).await.map_err(|_| CloseReason::LoginTimedOut)?;
        let outdated = |what| {
            model::reached!("a provisional login was outdated");
            Err(CloseReason::Unauthenticated(format!("{:?} was admitted during the start by {what}", session.user())))
        };
        if let Some((used, current)) = stores.zip(listener.tls.as_ref()) {
            until_stores_are_current(services).await;
            let is_withdrawn = services.authentication.certificates.is_trust_withdrawn(&session.listener.name);
            if is_withdrawn || !Arc::ptr_eq(&used, &current.borrow()) {
                return outdated("TLS stores that have been replaced");
            }
        }
        let Some(password) = password else { return Ok(()) };
        match cluster.metadata.image().security.credential(session.user(), password.mechanism) {
            Some(current) if password.is_same_as(current) => Ok(()),
            _ => outdated("a password that the cluster does not have"),
        }
    }
}
