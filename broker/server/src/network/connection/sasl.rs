//! The SASL conversation of a connection (KIP-43, KIP-152), at its start and whenever it re-authenticates (KIP-368).
//!
//! ```text
//!  ApiVersions? ─▶ SaslHandshake 1 ─▶ SaslAuthenticate …
//!                  SaslHandshake 0 ─▶ bare messages, each with only its length
//! ```

use std::time::Duration;

use bytes::Bytes;
use config::security::SaslMechanism;
use host::Host;
use model::{Bug, Time};
use protocol::messages::{ApiKey, SaslAuthenticateResponse, SaslHandshakeResponse, error_message, string};
use protocol::wire::{Request, Response};
use protocol::{ErrorCode, Header};
use security::{Accounts, Exchange, Login, LoginError, Mechanism, Step};

use super::provisional::EarlyPassword;
use super::{CloseReason, Link};
use crate::api::{Accepted, Dispatcher, Identity, Outcome};
use crate::authentication::ListenerAuthentication;
use crate::authentication::jwks::KeySet;

/// A client may repeat ApiVersions in an older version, and nothing else comes before the handshake.
const REQUESTS_BEFORE_HANDSHAKE_MAX: usize = 4;

/// A successful login.
#[derive(Clone, Copy)]
pub(super) struct SaslSession {
    mechanism: Mechanism,
    pub(super) end: Option<Time>,
}

/// A re-authentication: the session that it renews, and its SaslHandshake request.
pub(super) type Renewal = (SaslSession, Accepted);

fn unauthenticated(why: impl ToString) -> CloseReason {
    CloseReason::Unauthenticated(why.to_string())
}

fn unexpected(accepted: &Accepted) -> CloseReason {
    let api =
        protocol::wire::api(accepted.header.api_key).map_or_else(|| "a request".into(), |api| format!("{:?}", api.key));
    unauthenticated(format!("the client sent {api} before it had logged in; check its security.protocol"))
}

pub(super) async fn log_in<H: Host>(
    dispatcher: &Dispatcher<H>,
    authentication: &ListenerAuthentication,
    link: &mut Link<H>,
    renewal: Option<Renewal>,
) -> Result<SaslSession, CloseReason> {
    let services = &dispatcher.services;
    let (previous, handshake) = match renewal {
        Some((previous, handshake)) => (Some(previous), handshake),
        None => (None, until_handshake(dispatcher, link).await?),
    };
    let Some(Request::SaslHandshake(request)) = &handshake.request else { return Err(unexpected(&handshake)) };
    let name = |(one, _): &(SaslMechanism, _)| one.mechanism.name();
    let offered = authentication.mechanisms.iter().map(|one| string(name(one))).collect();
    let response = SaslHandshakeResponse::default().with_mechanisms(offered);
    let Some((settings, keys)) = authentication.mechanisms.iter().find(|one| name(one) == &*request.mechanism) else {
        let response = response.with_error_code(ErrorCode::UnsupportedSaslMechanism.code());
        link.respond(services, &handshake.header, Response::SaslHandshake(response)).await?;
        let why = request
            .mechanism
            .parse::<Mechanism>()
            .err()
            .unwrap_or_else(|| "it is not in sasl.enabled.mechanisms".into());
        return Err(unauthenticated(format!("the client asked for {:?}: {why}", request.mechanism.as_str())));
    };
    link.respond(services, &handshake.header, Response::SaslHandshake(response)).await?;

    let is_bare = handshake.header.version == 0;
    let mut conversation = Conversation { dispatcher, settings, keys, previous, is_bare, early: None };
    let mut exchange = Exchange::new(settings.mechanism);
    loop {
        let refusal = exchange.refusal();
        let (header, message) = conversation.receive(link).await.map_err(|closed| {
            // Many clients close at once when their token has been refused.
            refusal.map_or(closed, |why| unauthenticated(LoginError::Token(why)))
        })?;
        match conversation.step(exchange, &message).await {
            Ok(Step::Continue(next, message)) => {
                conversation.send(link, header, message, None).await?;
                exchange = next;
            }
            Ok(Step::Done(login, message)) => {
                let lifetime = conversation.lifetime(&login);
                let end = lifetime.map(|lifetime| services.host.now() + lifetime);
                dispatcher.session.identity.get_or_init(|| Identity::of(&login.user));
                link.provisional.password = conversation.early.take();
                conversation.send(link, header, message, lifetime).await?;
                return Ok(SaslSession { mechanism: settings.mechanism, end });
            }
            Err(error) => return Err(conversation.fail(link, header, &error).await),
        }
    }
}

/// Serves ApiVersions, and returns the first other request.
async fn until_handshake<H: Host>(dispatcher: &Dispatcher<H>, link: &mut Link<H>) -> Result<Accepted, CloseReason> {
    for _ in 0..REQUESTS_BEFORE_HANDSHAKE_MAX {
        let accepted = dispatcher.accept(link.next_frame().await?)?;
        if accepted.header.api_key != ApiKey::ApiVersions as i16 {
            return Ok(accepted);
        }
        serve(dispatcher, link, accepted).await?;
    }
    Err(unauthenticated("the client keeps sending ApiVersions"))
}

async fn serve<H: Host>(dispatcher: &Dispatcher<H>, link: &mut Link<H>, accepted: Accepted) -> Result<(), CloseReason> {
    let started = dispatcher.start(accepted, None);
    let reply = match started.outcome {
        Outcome::Ready(reply) => reply,
        Outcome::Pending(reply) => reply.await,
        Outcome::NoResponse | Outcome::Close => return Ok(()),
    };
    link.respond(&dispatcher.services, &started.header, reply.response).await
}

struct Conversation<'a, H: Host> {
    dispatcher: &'a Dispatcher<H>,
    settings: &'a SaslMechanism,
    keys: &'a KeySet,
    previous: Option<SaslSession>,
    is_bare: bool,
    early: Option<Box<EarlyPassword>>,
}

impl<H: Host> Conversation<'_, H> {
    /// The next SASL message, and the header of its request unless it is bare.
    async fn receive(&self, link: &mut Link<H>) -> Result<(Option<Header>, Bytes), CloseReason> {
        let frame = link.next_frame().await?;
        if self.is_bare {
            return Ok((None, frame));
        }
        let accepted = self.dispatcher.accept(frame)?;
        if let Some(Request::SaslAuthenticate(request)) = &accepted.request {
            return Ok((Some(accepted.header.clone()), request.auth_bytes.clone()));
        }
        let closed = unexpected(&accepted);
        let is_served = self.dispatcher.services.host.planted().has(Bug::ServedDuringLogin);
        if is_served || accepted.header.api_key == ApiKey::SaslHandshake as i16 {
            serve(self.dispatcher, link, accepted).await?;
        }
        Err(closed)
    }

    async fn step(&mut self, exchange: Exchange, message: &[u8]) -> Result<Step, LoginError> {
        let Dispatcher { services, session } = self.dispatcher;
        let (metadata, planted) = (&services.cluster.metadata, services.host.planted());
        if let Some(user) = exchange.scram_user(message).filter(|_| !metadata.is_current())
            && let Mechanism::Scram(mechanism) = self.settings.mechanism
        {
            self.early = EarlyPassword::of(self.dispatcher, mechanism, &user).map(Box::new);
            if self.early.is_none() && !planted.has(Bug::ServedBeforeAclsLoad) {
                metadata.until_current().await;
            }
        }
        let accounts = Accounts {
            password: &|user| self.settings.passwords.get(user).cloned(),
            credential: &|mechanism, user| match &self.early {
                Some(early) => Some(early.credential.clone()),
                None => metadata.image().security.credential(user, mechanism).cloned(),
            },
            token: &|token| self.keys.validate(token, &self.settings.token_rules, services.host.wall_clock()),
            random: u128::from(services.host.entropy()) << 64 | u128::from(services.host.entropy()),
            planted,
        };
        let step = exchange.step(message, &accounts)?;
        match (&step, self.previous) {
            (Step::Done(login, _), Some(previous))
                if (login.user != session.user() || previous.mechanism != self.settings.mechanism)
                    && !planted.has(Bug::ReauthenticationAsAnother) =>
            {
                Err(LoginError::Changed)
            }
            _ => Ok(step),
        }
    }

    /// A token that is valid only thanks to the clock skew gets the shortest session, because 0 would mean no end.
    fn lifetime(&self, login: &Login) -> Option<Duration> {
        let now = self.dispatcher.services.host.wall_clock();
        let of_token =
            login.expiry.map(|expiry| Duration::from_millis(expiry.0.saturating_sub(now.0).max(1).unsigned_abs()));
        of_token.into_iter().chain(self.settings.session_max).min()
    }

    async fn send(
        &self,
        link: &mut Link<H>,
        header: Option<Header>,
        message: String,
        lifetime: Option<Duration>,
    ) -> Result<(), CloseReason> {
        let Some(header) = header else { return link.outbox.write_bare(message.into()).await };
        let lifetime_ms = lifetime.filter(|_| 0 < header.version).map_or(0, |lifetime| lifetime.as_millis());
        let response = SaslAuthenticateResponse::default()
            .with_auth_bytes(message.into())
            .with_session_lifetime_ms(lifetime_ms.try_into().unwrap_or(i64::MAX));
        link.respond(&self.dispatcher.services, &header, Response::SaslAuthenticate(response)).await
    }

    async fn fail(&self, link: &mut Link<H>, header: Option<Header>, error: &LoginError) -> CloseReason {
        let (services, mechanism) = (&self.dispatcher.services, self.settings.mechanism);
        model::reached!("a client failed to log in");
        services.host.sleep(services.config.security.failed_login_delay).await;
        // The client may have a newer password than this node. It retries after a disconnect, but not after an error.
        if let Some(header) = header.filter(|_| self.early.is_none()) {
            let response = SaslAuthenticateResponse::default()
                .with_error_code(ErrorCode::SaslAuthenticationFailed.code())
                .with_error_message(Some(error_message(&error.response(mechanism))));
            let _closed_anyway = link.respond(services, &header, Response::SaslAuthenticate(response)).await;
        }
        unauthenticated(format!("{}: {error}", mechanism.name()))
    }
}
