//! Terminates TLS and SASL before a connection enters the simulation, so that no secret is recorded and a replay needs
//! none. It verifies a login with the broker's own code, and then logs in to the broker as the same user with a
//! placeholder. After a failed login it sends a wrong placeholder, so that it is the broker that refuses the client.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use model::sorted::SortedMap;
use model::{Planted, ScramCredential, ScramMechanism, Secret, Timestamp};
use protocol::messages::{ApiKey, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, string};
use protocol::wire::{Request, Response, decode_request};
use protocol::{ErrorCode, Header, frame_size};
use security::jwt::{self, Keys, TokenRules};
use security::{Accounts, Exchange, LoginError, Mechanism, Step, scram};

use crate::serve::traffic::access::{LENGTH_BYTES, api_of, encode, placeholder_login};
use crate::serve::traffic::proxy::REQUEST_BYTES_MAX;

/// What clients authenticate with.
pub struct Terminator {
    tls: Option<tls_core::Server>,
    has_sasl: bool,
    /// The first one is the user of a client with neither SASL nor a certificate.
    users: Vec<(String, Secret)>,
    credentials: SortedMap<(ScramMechanism, String), ScramCredential>,
    token_keys: Keys,
    token_rules: TokenRules,
}

impl Terminator {
    /// # Errors
    /// If the operating system gives no random numbers.
    pub fn new(tls: Option<tls_core::Server>, has_sasl: bool, users: Vec<(String, Secret)>) -> io::Result<Terminator> {
        let iterations = *ScramCredential::ITERATIONS.start();
        let mut credentials = SortedMap::new();
        for (user, password) in &users {
            for mechanism in ScramMechanism::ALL {
                let salt = tls_core::generate::random()?.to_be_bytes();
                let salted = scram::salted_password(mechanism, password.expose(), &salt, iterations);
                credentials.insert((mechanism, user.clone()), scram::credential(mechanism, &salted, &salt, iterations));
            }
        }
        let token_rules =
            TokenRules { issuer: None, audiences: Vec::new(), subject_claim: "sub".into(), clock_skew: Duration::ZERO };
        Ok(Terminator { tls, has_sasl, users, credentials, token_keys: Keys::Unsecured, token_rules })
    }

    /// Accepts the tokens that these keys have signed for one of `audiences`, in place of unsigned ones.
    pub fn with_token_keys(self, token_keys: Keys, audiences: Vec<String>) -> Terminator {
        Terminator { token_keys, token_rules: TokenRules { audiences, ..self.token_rules }, ..self }
    }

    pub(crate) fn accept(self: &Arc<Self>) -> io::Result<Terminated> {
        let tls = self.tls.as_ref().map(tls_core::Server::accept).transpose()?;
        let (requests, responses, for_client) = Default::default();
        Ok(Terminated { terminator: self.clone(), tls, requests, responses, for_client, stage: Stage::New, end: None })
    }

    fn step(&self, exchange: Exchange, message: &[u8], random: u128, now: Timestamp) -> Result<Step, LoginError> {
        let accounts = Accounts {
            password: &|user| self.users.iter().find(|(name, _)| name == user).map(|(_, password)| password.clone()),
            credential: &|mechanism, user| self.credentials.get(&(mechanism, user.into())).cloned(),
            token: &|token| jwt::validate(token, &self.token_keys, &self.token_rules, now),
            random,
            planted: Planted::NONE,
        };
        exchange.step(message, &accounts)
    }
}

/// One connection.
pub(crate) struct Terminated {
    terminator: Arc<Terminator>,
    tls: Option<tls_core::Session>,
    /// Incomplete frames.
    requests: BytesMut,
    responses: BytesMut,
    for_client: Vec<u8>,
    stage: Stage,
    /// When the client's token expires.
    end: Option<Timestamp>,
}

enum Stage {
    New,
    Exchanging(Mechanism, Exchange),
    /// The broker has the placeholder. The client is to get this last message, or this error.
    Forwarded(Header, Mechanism, Result<String, LoginError>),
    /// So many responses are to a login that the client has not sent.
    Hiding(u8),
    Open,
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

fn next_frame(buffer: &mut BytesMut, bytes_max: usize) -> io::Result<Option<Bytes>> {
    let size =
        frame_size(buffer, bytes_max).map_err(|_| invalid("it sent no Kafka request; check its security.protocol"))?;
    Ok(size.filter(|size| *size <= buffer.len()).map(|size| buffer.split_to(size).freeze()))
}

fn plain_handshake(header: &Header) -> io::Result<Bytes> {
    encode(header, &SaslHandshakeRequest::default().with_mechanism(string(Mechanism::Plain.name())))
}

impl Terminated {
    /// Takes bytes from the client, and returns those for the broker. Tokens expire by `now`.
    pub(crate) fn receive(&mut self, bytes: &[u8], now: Timestamp) -> io::Result<Vec<Bytes>> {
        match &mut self.tls {
            Some(tls) => self.requests.extend_from_slice(&tls.decrypt(bytes)?),
            None => self.requests.extend_from_slice(bytes),
        }
        let mut frames = Vec::new();
        while let Some(frame) = next_frame(&mut self.requests, REQUEST_BYTES_MAX)? {
            if !self.terminator.has_sasl && matches!(self.stage, Stage::New) {
                frames.extend(self.log_in_by_certificate()?);
            }
            frames.extend(self.request(frame, now)?);
        }
        Ok(frames)
    }

    /// Takes bytes from the broker, and returns all that is due for the client.
    pub(crate) fn send(&mut self, bytes: &[u8], is_last: bool, now: Timestamp) -> io::Result<Vec<u8>> {
        self.responses.extend_from_slice(bytes);
        while let Some(frame) = next_frame(&mut self.responses, usize::MAX)? {
            self.response(&frame, now)?;
        }
        let plaintext = std::mem::take(&mut self.for_client);
        match &mut self.tls {
            Some(tls) => tls.encrypt(&plaintext, is_last),
            None => Ok(plaintext),
        }
    }

    fn log_in_by_certificate(&mut self) -> io::Result<[Bytes; 2]> {
        let subject = self.tls.as_ref().and_then(tls_core::Session::subject);
        let first = self.terminator.users.first().map(|(user, _)| user.as_str());
        let user = subject.as_deref().and_then(|subject| subject.strip_prefix("CN=")).or(first).unwrap_or_default();
        let header = Header { api_key: ApiKey::SaslHandshake as i16, version: 1, correlation_id: -1, client_id: None };
        self.stage = Stage::Hiding(2);
        Ok([plain_handshake(&header)?, placeholder_login(&header, user, true)?])
    }

    fn request(&mut self, frame: Bytes, now: Timestamp) -> io::Result<Option<Bytes>> {
        let api = api_of(&frame);
        if !matches!(api, Some(ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)) {
            if matches!(self.stage, Stage::Exchanging(..)) || self.end.is_some_and(|end| end <= now) {
                return Err(invalid("it sent a request during its login, or after its token had expired"));
            }
            if api != Some(ApiKey::AlterUserScramCredentials) {
                return Ok(Some(frame));
            }
        }
        let (header, request) = decode_request(frame.slice(LENGTH_BYTES..)).map_err(io::Error::other)?;
        match request {
            Request::AlterUserScramCredentials(mut request) => {
                request
                    .upsertions
                    .iter_mut()
                    .for_each(|one| one.salted_password = vec![0; one.salted_password.len()].into());
                encode(&header, &request).map(Some)
            }
            _ if !self.terminator.has_sasl => Err(invalid("it uses SASL, and --security-protocol is SSL")),
            Request::SaslHandshake(_) if header.version == 0 => Err(invalid("SaslHandshake version 0 is not served")),
            Request::SaslHandshake(request) => {
                let Ok(mechanism) = request.mechanism.parse() else { return Ok(Some(frame)) };
                self.stage = Stage::Exchanging(mechanism, Exchange::new(mechanism));
                plain_handshake(&header).map(Some)
            }
            Request::SaslAuthenticate(request) => self.authenticate(header, &request.auth_bytes, now),
            _ => Ok(Some(frame)),
        }
    }

    fn authenticate(&mut self, header: Header, message: &[u8], now: Timestamp) -> io::Result<Option<Bytes>> {
        let Stage::Exchanging(mechanism, exchange) = std::mem::replace(&mut self.stage, Stage::Open) else {
            return Err(invalid("it sent SaslAuthenticate without SaslHandshake"));
        };
        let (user, outcome) = match self.terminator.step(exchange, message, tls_core::generate::random()?, now) {
            Ok(Step::Continue(next, message)) => {
                self.stage = Stage::Exchanging(mechanism, next);
                return self
                    .respond(&header, SaslAuthenticateResponse::default().with_auth_bytes(message.into()))
                    .map(|()| None);
            }
            Ok(Step::Done(login, message)) => {
                self.end = login.expiry;
                (login.user, Ok(message))
            }
            Err(error) => (String::new(), Err(error)),
        };
        let login = placeholder_login(&header, &user, outcome.is_ok())?;
        self.stage = Stage::Forwarded(header, mechanism, outcome);
        Ok(Some(login))
    }

    fn response(&mut self, frame: &Bytes, now: Timestamp) -> io::Result<()> {
        let body = frame.slice(LENGTH_BYTES..);
        match std::mem::replace(&mut self.stage, Stage::Open) {
            Stage::Hiding(left @ 1..) => self.stage = Stage::Hiding(left - 1),
            Stage::Forwarded(header, mechanism, outcome)
                if protocol::correlation_id(&body).ok() == Some(header.correlation_id) =>
            {
                let mut response = protocol::decode_response::<SaslAuthenticateRequest>(header.version, body)
                    .map_err(io::Error::other)?;
                let is_refused = response.error_code == ErrorCode::SaslAuthenticationFailed.code();
                match outcome.and_then(|message| {
                    if is_refused { Err(LoginError::WrongCredentials { user: String::new() }) } else { Ok(message) }
                }) {
                    Ok(message) => response.auth_bytes = message.into(),
                    Err(error) => response.error_message = Some(string(&error.response(mechanism))),
                }
                let of_token = self.end.filter(|_| 0 < header.version).map(|end| (end.0 - now.0).max(1));
                let of_broker = Some(response.session_lifetime_ms).filter(|lifetime| 0 < *lifetime);
                response.session_lifetime_ms = of_token.into_iter().chain(of_broker).min().unwrap_or(0);
                self.respond(&header, response)?;
            }
            stage => {
                self.stage = stage;
                self.for_client.extend_from_slice(frame);
            }
        }
        Ok(())
    }

    fn respond(&mut self, header: &Header, response: SaslAuthenticateResponse) -> io::Result<()> {
        let parts =
            protocol::wire::encode_response(header, &Response::SaslAuthenticate(response)).map_err(io::Error::other)?;
        self.for_client.extend(parts.concat());
        Ok(())
    }
}
