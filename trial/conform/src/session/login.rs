//! Logs in with unsigned OAUTHBEARER tokens, which name any user without changing the broker's configuration.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use host::Host;
use serde_json::{Value, json};

use super::{Error, Session, WAIT_MAX};
use crate::program::CLIENT_ID;
use crate::wire::{Connection, NO_ERROR, Received, decode_response, encode_request, schema};

const SUPER_USER: &str = "trial-conform";
const TOKEN_LIFETIME_SECONDS: i64 = 30 * 24 * 3_600;

impl<H: Host> Session<H> {
    /// Finds out whether the listener has SASL.
    pub(super) async fn detect_logins(&mut self) -> Result<(), Error> {
        let mut connection = self.connect().await?;
        let response = handshake(&mut connection).await;
        self.has_logins = response["error_code"] == NO_ERROR;
        if response["error_code"] == "UNSUPPORTED_SASL_MECHANISM" {
            // Some brokers say so although they need no login.
            self.connection = None;
            if self.call("Metadata", json!({ "topics": [] })).await?.is_null() {
                return Err(self.unsuitable("its listener has SASL without OAUTHBEARER; see docs/conform.md"));
            }
        }
        Ok(())
    }

    /// `None` is the super user.
    pub(super) async fn log_in(&mut self, connection: &mut Connection<H>, user: Option<String>) -> Result<(), Error> {
        if !self.has_logins {
            return if user.is_none() {
                Ok(())
            } else {
                Err(self.unsuitable("the program has users, and the listener no SASL"))
            };
        }
        let now = self.host.wall_clock().0 / 1000;
        let claims = json!({
            "sub": user.as_deref().unwrap_or(SUPER_USER), "iat": now - 1, "exp": now + TOKEN_LIFETIME_SECONDS,
        });
        let [header, claims] = [json!({ "alg": "none" }), claims].map(|part| BASE64.encode(part.to_string()));
        let request = json!({ "auth_bytes": format!("n,,\x01auth=Bearer {header}.{claims}.\x01\x01") });
        handshake(connection).await;
        let response = exchange(connection, "SaslAuthenticate", request).await;
        connection.user = user;
        match response["error_code"].as_str() {
            Some(NO_ERROR) if response["auth_bytes"] == "" => Ok(()),
            Some(_) => Err(self.unsuitable("it refuses an unsigned OAUTHBEARER token; see docs/conform.md")),
            None => Err(self.unreachable("it closed the connection during a login".into())),
        }
    }
}

async fn handshake<H: Host>(connection: &mut Connection<H>) -> Value {
    exchange(connection, "SaslHandshake", json!({ "mechanism": "OAUTHBEARER" })).await
}

/// Returns null without a response.
async fn exchange<H: Host>(connection: &mut Connection<H>, api: &str, request: Value) -> Value {
    const VERSION: i16 = 1;
    let frame = schema::api(api).and_then(|api| encode_request(api, VERSION, 0, Some(CLIENT_ID), &request).ok());
    connection.send(frame.as_slice(), WAIT_MAX).await;
    match connection.receive(WAIT_MAX).await {
        Received::Frame(frame) => decode_response(api, VERSION, 0, &frame).unwrap_or_default(),
        Received::Closed | Received::TimedOut => Value::Null,
    }
}
