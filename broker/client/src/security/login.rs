//! Logs a connection in with SASL (KIP-152), at its start and before its session expires (KIP-368).

use std::time::Duration;

use bytes::Bytes;
use host::Host;
use model::{Secret, Timestamp};
use parking_lot::Mutex;
use protocol::NO_ERROR;
use protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, string};
use security::{ClientCredentials, TokenSource, bearer, jwt, scram};

use super::http;
use crate::{CallError, Channel};

const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 1;

type Salted = (Vec<u8>, i32, Vec<u8>);

pub(crate) struct Login {
    pub(super) credentials: ClientCredentials,
    /// The last salt and iterations, and the password salted with them, which takes milliseconds to compute.
    salted: Mutex<Option<Salted>>,
    /// The last token from an endpoint, and until when it is used.
    token: Mutex<Option<(Secret, Timestamp)>>,
}

impl Login {
    pub(super) fn new(credentials: ClientCredentials) -> Login {
        Login { credentials, salted: Mutex::default(), token: Mutex::default() }
    }

    /// Returns the lifetime of the session, if it has one. No other request may be in flight.
    pub(crate) async fn run<H: Host>(&self, host: &H, channel: &mut Channel<H>) -> Result<Option<Duration>, CallError> {
        let name = self.credentials.mechanism().name();
        let handshake = SaslHandshakeRequest::default().with_mechanism(string(name));
        let handshake = channel.exchange(HANDSHAKE_VERSION, &handshake).await?;
        if handshake.error_code != NO_ERROR {
            let offered: Vec<&str> = handshake.mechanisms.iter().map(|one| one.as_str()).collect();
            return Err(CallError::Authentication(match offered[..] {
                [] => "the listener does not use SASL: check security.protocol".into(),
                _ => format!("the listener does not offer {name}: set sasl.mechanism to {}", offered.join(" or ")),
            }));
        }
        let last = match &self.credentials {
            ClientCredentials::Plain { user, password } => {
                send(channel, format!("\0{user}\0{}", password.expose())).await?
            }
            ClientCredentials::Scram { mechanism, user, password } => {
                let client =
                    scram::Client::new(*mechanism, user, format!("{:016x}{:016x}", host.entropy(), host.entropy()));
                let challenge = send(channel, client.first_message()).await?;
                let impostor = || CallError::Authentication("the server did not prove that it knows the user".into());
                let proof = client.prove(&challenge.auth_bytes, |salt, iterations| {
                    let mut cached = self.salted.lock();
                    cached.take_if(|(old_salt, old_iterations, _)| {
                        (&old_salt[..], *old_iterations) != (salt, iterations)
                    });
                    let compute = || scram::salted_password(*mechanism, password.expose(), salt, iterations);
                    cached.get_or_insert_with(|| (salt.to_vec(), iterations, compute())).2.clone()
                });
                let proof = proof.ok_or_else(impostor)?;
                let last = send(channel, proof.message.clone()).await?;
                proof.is_confirmed_by(&last.auth_bytes).then_some(last).ok_or_else(impostor)?
            }
            ClientCredentials::OAuthBearer(source) => {
                let token = self.token(host, source).await.map_err(CallError::Connect)?;
                let first = send(channel, bearer::first_message(token.expose())).await?;
                if !first.auth_bytes.is_empty() {
                    *self.token.lock() = None;
                    send(channel, bearer::SEPARATOR.into()).await?;
                    return Err(CallError::Authentication("the token was refused".into()));
                }
                first
            }
        };
        Ok(u64::try_from(last.session_lifetime_ms).ok().filter(|ms| 0 < *ms).map(Duration::from_millis))
    }

    async fn token<H: Host>(&self, host: &H, source: &TokenSource) -> Result<Secret, String> {
        let now = host.wall_clock();
        match source {
            TokenSource::Unsecured { subject, lifetime_seconds } => {
                Ok(Secret::new(jwt::unsecured(subject, now, *lifetime_seconds)))
            }
            TokenSource::File(url) => {
                let bytes = http::fetch(host, url, &Default::default(), None).await?;
                Ok(Secret::new(String::from_utf8_lossy(&bytes).trim()))
            }
            TokenSource::Endpoint { url, client_id, secret, scope, tls } => {
                if let Some((token, _)) = self.token.lock().as_ref().filter(|(_, until)| now < *until) {
                    return Ok(token.clone());
                }
                let (authorization, form) = bearer::token_request(client_id, secret.expose(), scope.as_deref());
                let response = http::fetch(host, url, tls, Some(http::Post { authorization, form })).await?;
                let token = bearer::access_token(&response)
                    .ok_or_else(|| format!("{} returned no access_token", http::printable(url)))?;
                let half_life = jwt::expiry(&token).map_or(now, |expiry| Timestamp(now.0.midpoint(expiry.0)));
                Ok(self.token.lock().insert((Secret::new(token), half_life)).0.clone())
            }
        }
    }
}

async fn send<H: Host>(channel: &mut Channel<H>, message: String) -> Result<SaslAuthenticateResponse, CallError> {
    let request = SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from(message));
    let response = channel.exchange(AUTHENTICATE_VERSION, &request).await?;
    match &response.error_message {
        _ if response.error_code == NO_ERROR => Ok(response),
        Some(message) => Err(CallError::Authentication(message.to_string())),
        None => Err(CallError::Authentication(format!("error code {}", response.error_code))),
    }
}
