//! A guest's logins: with right and wrong credentials, and in ways that no broker may accept.

use std::time::Duration;

use client::{CallError, Channel, ClientCredentials, Security, TokenSource};
use evidence::Seen;
use host::Host;
use model::{ScramCredential, Secret};
use protocol::NO_ERROR;
use protocol::messages::{MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest, string};
use server::Mechanism;
use sim::SimHost;

use super::guest::{TIMEOUT, Visit};
use crate::cluster::security::{NODE, TOKEN_LIFETIME_SECONDS, password};

/// A guest does not wait for the end of a longer session.
const SESSION_WAIT_MAX: Duration = Duration::from_secs(6);

impl Visit<'_> {
    /// None if the login was refused.
    pub(super) async fn log_in(&mut self) -> Result<Option<Channel<SimHost>>, CallError> {
        let guest = self.guest;
        let newest = guest.passwords.lock().get(&guest.user).copied();
        let number = match self.below(6) {
            0 => None,
            1 => newest.map(|newest| newest - 1).filter(|older| ScramCredential::ITERATIONS.contains(older)),
            _ => Some(newest.unwrap_or_default()),
        };
        let security = self.security(number);
        self.sent = self.host.world_time();
        let channel = match Channel::connect_securely(self.host, self.broker, &guest.user, &security, TIMEOUT).await {
            Ok(channel) => Some(channel),
            // A broker that accepts a wrong proof cannot prove itself in turn.
            Err(CallError::Authentication(why)) if why.contains("did not prove") => {
                self.record(Seen::Attempt {
                    what: "a SCRAM proof for another password".into(),
                    is_valid: false,
                    is_accepted: true,
                });
                return Ok(None);
            }
            Err(CallError::Authentication(_)) => None,
            Err(other) => return Err(other),
        };
        let (is_valid, is_accepted) = (number.is_some(), channel.is_some());
        self.record(match guest.mechanism {
            Mechanism::Scram(mechanism) => Seen::ScramLogin { mechanism, iterations: number, is_accepted },
            other => {
                let what = format!("{} {} credentials", if is_valid { "valid" } else { "invalid" }, other.name());
                Seen::Attempt { what, is_valid, is_accepted }
            }
        });
        Ok(channel)
    }

    pub(super) fn security(&self, number: Option<i32>) -> Security {
        self.guest
            .known
            .lock()
            .entry(number)
            .or_insert_with(|| Security::new(None, Some(self.credentials(number))))
            .clone()
    }

    /// With the password of this number, or else with credentials that were never valid.
    fn credentials(&self, number: Option<i32>) -> ClientCredentials {
        let user = self.guest.user.clone();
        let password = Secret::new(password(&user, number.unwrap_or(-1)));
        match self.guest.mechanism {
            Mechanism::Plain => ClientCredentials::Plain { user, password },
            Mechanism::Scram(mechanism) => ClientCredentials::Scram { mechanism, user, password },
            Mechanism::OAuthBearer => {
                let lifetime_seconds = if number.is_some() { TOKEN_LIFETIME_SECONDS } else { -TOKEN_LIFETIME_SECONDS };
                ClientCredentials::OAuthBearer(TokenSource::Unsecured { subject: user, lifetime_seconds })
            }
        }
    }

    pub(super) async fn misbehave(&mut self) -> Result<(), CallError> {
        let mut channel = Channel::connect(self.host, self.broker, &self.guest.user, TIMEOUT).await?;
        let channel = &mut channel;
        let what = match self.below(4) {
            0 => "a request before any login",
            1 => self.shake_hands(channel).await.map(|()| "a request between the handshake and the login")?,
            2 => {
                let Some(session) =
                    self.log_in_plainly(channel, NODE).await?.filter(|one| !one.is_zero() && *one <= SESSION_WAIT_MAX)
                else {
                    return Ok(());
                };
                self.host.sleep(session).await;
                "a request after the end of its session"
            }
            _ => {
                self.log_in_plainly(channel, NODE).await?;
                let is_accepted = self.log_in_plainly(channel, &self.guest.user).await?.is_some();
                self.record(Seen::Attempt {
                    what: "a re-authentication as another user".into(),
                    is_valid: false,
                    is_accepted,
                });
                return Ok(());
            }
        };
        let is_accepted = self.call(channel, 12, MetadataRequest::default()).await.is_ok();
        self.record(Seen::Attempt { what: what.into(), is_valid: false, is_accepted });
        Ok(())
    }

    async fn shake_hands(&mut self, channel: &mut Channel<SimHost>) -> Result<(), CallError> {
        self.call(channel, 1, SaslHandshakeRequest::default().with_mechanism(string("PLAIN"))).await.map(drop)
    }

    /// Logs in by hand, so that the channel does not renew the session. Returns its lifetime; none if it was refused.
    async fn log_in_plainly(
        &mut self,
        channel: &mut Channel<SimHost>,
        user: &str,
    ) -> Result<Option<Duration>, CallError> {
        self.shake_hands(channel).await?;
        let request =
            SaslAuthenticateRequest::default().with_auth_bytes(format!("\0{user}\0{}", password(user, 0)).into());
        let response = self.call(channel, 2, request).await?;
        Ok((response.error_code == NO_ERROR)
            .then(|| Duration::from_millis(response.session_lifetime_ms.unsigned_abs())))
    }
}
