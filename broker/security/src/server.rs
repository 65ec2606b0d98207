//! The server's side of a SASL exchange: one message in, one message out.

use model::{Bug, Planted, ScramCredential, ScramMechanism, Secret, Timestamp};
use thiserror::Error;

use crate::jwt::TokenError;
use crate::scram::Challenge;
use crate::{Mechanism, bearer, is_same_secret};

type Validated = Result<(String, Timestamp), TokenError>;

/// What a listener knows about its users at this moment.
pub struct Accounts<'a> {
    pub password: &'a dyn Fn(&str) -> Option<Secret>,
    pub credential: &'a dyn Fn(ScramMechanism, &str) -> Option<ScramCredential>,
    /// The user and the expiry time of a token.
    pub token: &'a dyn Fn(&str) -> Validated,
    /// Becomes a nonce.
    pub random: u128,
    pub planted: Planted,
}

/// Why a login failed, for the log.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LoginError {
    #[error("the SASL message is malformed")]
    Malformed,
    #[error("the user {user:?} is unknown, or the password is wrong")]
    WrongCredentials { user: String },
    #[error("the authorization id differs from the user name")]
    ActingAsAnother,
    #[error("delegation tokens are not supported")]
    DelegationToken,
    #[error("the token is invalid: {0}")]
    Token(TokenError),
    #[error("a connection cannot change its user or its mechanism when it re-authenticates")]
    Changed,
}

impl LoginError {
    /// What the client is told. Applications match on Kafka's words for wrong credentials.
    pub fn response(&self, mechanism: Mechanism) -> String {
        match (self, mechanism) {
            (LoginError::WrongCredentials { .. }, Mechanism::Plain) => {
                "Authentication failed: Invalid username or password".into()
            }
            (LoginError::WrongCredentials { .. }, _) => format!(
                "Authentication failed during authentication due to invalid credentials with SASL mechanism {}",
                mechanism.name()
            ),
            (LoginError::Token(_), _) => bearer::INVALID_TOKEN.into(),
            (other, _) => format!("Authentication failed: {other}"),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    /// When its token expires.
    pub expiry: Option<Timestamp>,
}

/// The response to one message.
pub enum Step {
    Continue(Exchange, String),
    Done(Login, String),
}

pub struct Exchange(State);

enum State {
    Begun(Mechanism),
    Challenged(Box<Challenge>),
    /// The client has been sent the status, and fails with its next message (RFC 7628, section 3.2.3).
    TokenRefused(TokenError),
}

impl Exchange {
    pub fn new(mechanism: Mechanism) -> Exchange {
        Exchange(State::Begun(mechanism))
    }

    /// Set once a token has been refused. The client may leave without another message.
    pub fn refusal(&self) -> Option<TokenError> {
        if let State::TokenRefused(error) = self.0 { Some(error) } else { None }
    }

    /// The user whose SCRAM credential [`Exchange::step`] will look up for this message.
    pub fn scram_user(&self, message: &[u8]) -> Option<String> {
        matches!(self.0, State::Begun(Mechanism::Scram(_)))
            .then(|| crate::scram::user(str::from_utf8(message).ok()?))?
    }

    /// # Errors
    /// The login has failed, and the connection must be closed.
    pub fn step(self, message: &[u8], accounts: &Accounts<'_>) -> Result<Step, LoginError> {
        let message = str::from_utf8(message).map_err(|_| LoginError::Malformed)?;
        match self.0 {
            State::Begun(Mechanism::Plain) => plain(message, accounts),
            State::Begun(Mechanism::OAuthBearer) => oauth_bearer(message, accounts),
            State::Begun(Mechanism::Scram(mechanism)) => {
                let look_up = |user: &str| (accounts.credential)(mechanism, user);
                let (challenge, response) = Challenge::new(mechanism, message, accounts.random, look_up)?;
                Ok(Step::Continue(Exchange(State::Challenged(Box::new(challenge))), response))
            }
            State::Challenged(challenge) => {
                let response = challenge.verify(message, accounts.planted)?;
                Ok(Step::Done(Login { user: challenge.user, expiry: None }, response))
            }
            State::TokenRefused(error) => Err(LoginError::Token(error)),
        }
    }
}

/// RFC 4616.
fn plain(message: &str, accounts: &Accounts<'_>) -> Result<Step, LoginError> {
    let [acting_as, user, password] = message.splitn(4, '\0').collect::<Vec<_>>()[..] else {
        return Err(LoginError::Malformed);
    };
    let known = (accounts.password)(user);
    // Compared for an unknown user too, so that both take the same time.
    let expected = known.as_ref().map_or("", |known| known.expose());
    let is_right =
        is_same_secret(password.as_bytes(), expected.as_bytes()) || accounts.planted.has(Bug::PlainPasswordUnchecked);
    if known.is_none() || password.is_empty() || !is_right {
        return Err(LoginError::WrongCredentials { user: user.into() });
    }
    if !acting_as.is_empty() && acting_as != user {
        return Err(LoginError::ActingAsAnother);
    }
    Ok(Step::Done(Login { user: user.into(), expiry: None }, String::new()))
}

fn oauth_bearer(message: &str, accounts: &Accounts<'_>) -> Result<Step, LoginError> {
    let (acting_as, token) = bearer::parse(message).ok_or(LoginError::Malformed)?;
    match (accounts.token)(token) {
        Ok((user, _)) if !acting_as.is_empty() && acting_as != user => Err(LoginError::ActingAsAnother),
        Ok((user, expiry)) => Ok(Step::Done(Login { user, expiry: Some(expiry) }, String::new())),
        Err(error) => Ok(Step::Continue(Exchange(State::TokenRefused(error)), bearer::INVALID_TOKEN.into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user_of(mechanism: Mechanism, messages: &[&str]) -> Result<String, LoginError> {
        let accounts = Accounts {
            password: &|user| (user == "alice").then(|| Secret::new("word")),
            credential: &|_, _| None,
            token: &|token| if token == "good" { Ok(("alice".into(), Timestamp(5))) } else { Err(TokenError::Expired) },
            random: 1,
            planted: Planted::NONE,
        };
        let mut exchange = Exchange::new(mechanism);
        for message in messages {
            match exchange.step(message.as_bytes(), &accounts)? {
                Step::Continue(next, _) => exchange = next,
                Step::Done(login, _) => return Ok(login.user),
            }
        }
        panic!("the exchange has not ended");
    }

    #[test]
    fn plain_needs_the_whole_password_of_a_known_user() {
        let user_of = |message| user_of(Mechanism::Plain, &[message]);
        assert_eq!([user_of("\0alice\0word").unwrap(), user_of("alice\0alice\0word").unwrap()], ["alice"; 2]);
        for message in
            ["\0alice\0wor", "\0alice\0", "\0bob\0", "\0bob\0word", "bob\0alice\0word", "\0alice\0word\0", ""]
        {
            assert!(user_of(message).is_err(), "{message:?}");
        }
    }

    #[test]
    fn after_a_refused_token_a_good_one_does_not_help() {
        let [good, bad] = ["good", "bad"].map(bearer::first_message);
        assert_eq!(user_of(Mechanism::OAuthBearer, &[&good]).unwrap(), "alice");
        assert_eq!(user_of(Mechanism::OAuthBearer, &[&bad, &good]), Err(LoginError::Token(TokenError::Expired)));
    }
}
