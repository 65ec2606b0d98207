//! The flags for TLS and SASL, of `trial serve` and `trial test`.

use std::path::PathBuf;

use clap::Args;
use security::Protocol;
use trial::serve::Security;

#[derive(Args)]
#[command(next_help_heading = "Security")]
pub(crate) struct Secure {
    /// What clients must connect with: SSL, SASL_PLAINTEXT or SASL_SSL [default: no security]
    #[arg(long, value_name = "PROTOCOL", value_parser = Security::protocol, requires = "users")]
    security_protocol: Option<Protocol>,
    /// A user that may do everything until a fault denies it. Repeat for more
    #[arg(long = "user", value_name = "NAME=PASSWORD", requires = "security_protocol")]
    users: Vec<String>,
    /// Where the certificates and each user's client settings are written
    #[arg(long, value_name = "DIR", default_value = "trial-clients", requires = "security_protocol")]
    client_files: PathBuf,
    /// The keys that sign OAUTHBEARER tokens [default: unsigned tokens are accepted]
    #[arg(long, value_name = "FILE", requires = "security_protocol")]
    jwks: Option<PathBuf>,
    /// The audience of these tokens
    #[arg(long, value_name = "NAME", requires = "jwks")]
    audience: Vec<String>,
}

impl Secure {
    pub(crate) fn security(&self) -> Option<Security> {
        let mut security = Security::new(self.security_protocol?, self.users.clone());
        security.client_files.clone_from(&self.client_files);
        (security.jwks, security.audiences) = (self.jwks.clone(), self.audience.clone());
        Some(security)
    }
}
