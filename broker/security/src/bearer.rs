//! The messages of OAUTHBEARER (RFC 7628), and the request that gets a token (RFC 6749).

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

/// Separates the fields of a message. Alone, it is the client's acknowledgement of an error.
pub const SEPARATOR: &str = "\x01";

/// What a server responds to any token that it does not accept.
pub(crate) const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

pub fn first_message(token: &str) -> String {
    format!("n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}{SEPARATOR}")
}

/// The authorization id, which may be empty, and the token. Extensions are ignored.
pub(crate) fn parse(message: &str) -> Option<(&str, &str)> {
    let mut fields = message.split(SEPARATOR);
    let acting_as = fields.next()?.strip_prefix("n,")?.strip_suffix(',')?;
    let acting_as = if acting_as.is_empty() { "" } else { acting_as.strip_prefix("a=")? };
    let (scheme, token) = fields.find_map(|field| field.strip_prefix("auth="))?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some((acting_as, token.trim_start()))
}

/// The `Authorization` header and the form of a token request.
pub fn token_request(client_id: &str, secret: &str, scope: Option<&str>) -> (String, String) {
    let encode = |byte: u8| if byte.is_ascii_alphanumeric() { char::from(byte).into() } else { format!("%{byte:02X}") };
    let scope = scope.map(|scope| format!("&scope={}", scope.bytes().map(encode).collect::<String>()));
    let form = format!("grant_type=client_credentials{}", scope.unwrap_or_default());
    (format!("Basic {}", BASE64.encode(format!("{client_id}:{secret}"))), form)
}

/// The token in the response to that request.
pub fn access_token(response: &[u8]) -> Option<String> {
    let response: serde_json::Value = serde_json::from_slice(response).ok()?;
    response["access_token"].as_str().map(Into::into)
}
