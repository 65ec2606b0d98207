//! TLS and SASL on the client's side of a connection.

pub mod http;
mod login;

use std::fmt;
use std::sync::Arc;

use host::{Host, Tls};
use security::{ClientCredentials, ClientSecurity};
use tokio::sync::watch;

pub(crate) use self::login::Login;

/// How connections are secured. The default is PLAINTEXT. Cheap to clone.
#[derive(Clone, Default)]
pub struct Security {
    pub(crate) tls: Option<watch::Receiver<Arc<dyn Tls>>>,
    pub(crate) login: Option<Arc<Login>>,
}

impl Security {
    /// Reads the stores of `settings`.
    ///
    /// # Errors
    /// One sentence with the file and the remedy.
    pub fn load<H: Host>(host: &H, settings: ClientSecurity) -> Result<Security, String> {
        let tls = settings.tls.map(|tls| host.load_tls(&tls)).transpose()?;
        Ok(Security::new(tls.map(|tls| watch::channel(tls).1), settings.sasl))
    }

    /// Each new connection uses the current value of `tls`, so that certificates can be renewed.
    pub fn new(tls: Option<watch::Receiver<Arc<dyn Tls>>>, sasl: Option<ClientCredentials>) -> Security {
        Security { tls, login: sasl.map(|credentials| Arc::new(Login::new(credentials))) }
    }
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sasl = self.login.as_ref().map(|login| &login.credentials);
        f.debug_struct("Security").field("tls", &self.tls.is_some()).field("sasl", &sasl).finish()
    }
}
