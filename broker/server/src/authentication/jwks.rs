//! The keys that verify OAUTHBEARER tokens, kept up to date with their URL.

use std::sync::Arc;
use std::time::Duration;

use config::security::SaslMechanism;
use host::{Host, timeout};
use model::Timestamp;
use parking_lot::Mutex;
use security::Mechanism;
use security::jwt::{self, Keys, ScopeRules, TokenError, TokenRules};
use tokio::sync::Notify;

/// Anyone can send a token with an unknown key id, and that must not flood the issuer with requests.
const READ_INTERVAL_MIN: Duration = Duration::from_secs(10);

pub(crate) struct KeySet {
    keys: Mutex<Arc<Keys>>,
    scope_rules: ScopeRules,
    outdated: Notify,
}

/// None if the mechanism needs no keys.
pub(crate) fn url(mechanism: &SaslMechanism) -> Option<&str> {
    mechanism.jwks_url.as_deref().filter(|_| mechanism.mechanism == Mechanism::OAuthBearer)
}

async fn read<H: Host>(host: &H, url: &str, mechanism: &SaslMechanism) -> Result<Keys, String> {
    let jwks = client::http::fetch(host, url, &mechanism.jwks_tls, None).await?;
    let url = client::http::printable(url);
    let keys = Keys::parse(&jwks).map_err(|why| format!("{url} {why}"))?;
    if keys == Keys::Set(Vec::new()) {
        tracing::warn!(url, "the JWKS has no RSA, EC or Ed25519 key for signatures; all OAUTHBEARER logins fail");
    }
    Ok(keys)
}

impl KeySet {
    /// An issuer that is down does not keep the node from starting. No token is valid until it is back.
    pub(super) async fn load<H: Host>(
        host: &H,
        mechanism: &SaslMechanism,
        scope_rules: ScopeRules,
    ) -> Result<KeySet, String> {
        let outdated = Notify::new();
        let keys = match url(mechanism) {
            None => Keys::Unsecured,
            Some(url) => match read(host, url, mechanism).await {
                Ok(keys) => keys,
                Err(error) if url.starts_with("http") => {
                    tracing::warn!("{error}; OAUTHBEARER logins fail until the keys can be read");
                    outdated.notify_one();
                    Keys::Set(Vec::new())
                }
                Err(error) => return Err(format!("{error}; check sasl.oauthbearer.jwks.endpoint.url")),
            },
        };
        Ok(KeySet { keys: Mutex::new(Arc::new(keys)), scope_rules, outdated })
    }

    pub(crate) fn validate(
        &self,
        token: &str,
        rules: &TokenRules,
        now: Timestamp,
    ) -> Result<(String, Timestamp), TokenError> {
        let keys = self.keys.lock().clone();
        let result = jwt::validate_with_scopes(token, &keys, (rules, &self.scope_rules), now);
        if result == Err(TokenError::UnknownKey) {
            self.outdated.notify_one();
        }
        result
    }
}

pub(crate) async fn keep_up_to_date<H: Host>(host: H, mechanism: SaslMechanism, set: Arc<KeySet>) {
    let Some(url) = url(&mechanism) else { return };
    let pause = mechanism.jwks_refresh_interval.clamp(Duration::from_secs(1), READ_INTERVAL_MIN);
    let rest = mechanism.jwks_refresh_interval.saturating_sub(pause);
    loop {
        let _or_the_interval_is_over = timeout(&host, rest, set.outdated.notified()).await;
        match read(&host, url, &mechanism).await {
            Ok(keys) => *set.keys.lock() = Arc::new(keys),
            Err(error) => {
                tracing::warn!("{error}; the last keys stay in use");
                set.outdated.notify_one();
            }
        }
        host.sleep(pause).await;
    }
}
