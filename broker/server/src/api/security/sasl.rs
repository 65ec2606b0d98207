//! SaslHandshake and SaslAuthenticate outside a login, which the connection performs by itself (`network/connection`).

use host::Host;
use protocol::ErrorCode;
use protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse, string,
};

use crate::api::{Handler, RequestContext};

const CODE: i16 = ErrorCode::IllegalSaslState.code();

impl Handler for SaslHandshakeRequest {
    async fn handle<H: Host>(_: &RequestContext<H>, _: Self) -> SaslHandshakeResponse {
        SaslHandshakeResponse::default().with_error_code(CODE)
    }
}

impl Handler for SaslAuthenticateRequest {
    async fn handle<H: Host>(_: &RequestContext<H>, _: Self) -> SaslAuthenticateResponse {
        let message = string("no login is in progress: it begins with SaslHandshake, on a listener that uses SASL");
        SaslAuthenticateResponse::default().with_error_code(CODE).with_error_message(Some(message))
    }
}
