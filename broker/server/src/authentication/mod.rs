//! What a node authenticates with: each listener's certificates and SASL mechanisms, and its own logins to other nodes.

pub(crate) mod certificates;
pub(crate) mod jwks;

use std::net::IpAddr;
use std::sync::Arc;

use config::Config;
use config::security::{SaslMechanism, SettingError};
use host::{Host, Tls};
use model::sorted::SortedMap;
use model::{ClientAuth, ScramCredential, ScramMechanism, Secret};
use roles::controller::CredentialRecord;
use security::{ClientCredentials, Mechanism, PrincipalRules, scram};
use tokio::sync::watch;

use self::certificates::Certificates;
use self::jwks::KeySet;

pub(crate) struct Authentication {
    /// In the order of [`Config::listeners`].
    pub(crate) listeners: Vec<Arc<ListenerAuthentication>>,
    pub(crate) certificates: Certificates,
    pub(crate) to_brokers: client::Security,
    pub(crate) to_controllers: client::Security,
    /// `sasl.scram.initial.credentials`
    pub(crate) initial_users: Vec<CredentialRecord>,
    /// The SCRAM users that this node logs in as. Other nodes need them to form the quorum that has all the others.
    pub(crate) own_users: SortedMap<(String, ScramMechanism), (ScramCredential, Secret)>,
}

pub(crate) struct ListenerAuthentication {
    pub(crate) tls: Option<watch::Receiver<Arc<dyn Tls>>>,
    pub(crate) asks_for_certificate: bool,
    pub(crate) principal_rules: PrincipalRules,
    /// Empty without SASL. Only OAUTHBEARER uses its key set.
    pub(crate) mechanisms: Vec<(SaslMechanism, Arc<KeySet>)>,
}

impl Authentication {
    /// # Errors
    /// One sentence with the key or the file, and the remedy.
    pub(crate) async fn load<H: Host>(config: &Config, host: &H) -> Result<Authentication, String> {
        let explain = |error: SettingError| error.to_string();
        let certificates = Certificates::load(config, host)?;
        let mut listeners = Vec::new();
        for listener in config.listeners() {
            let (security, mut mechanisms) = (config.security_of(&listener.name).map_err(explain)?, Vec::new());
            for mechanism in security.mechanisms {
                let keys = Arc::new(
                    KeySet::load(host, &mechanism, config.scope_rules_of(&listener.name, &mechanism).map_err(explain)?)
                        .await?,
                );
                mechanisms.push((mechanism, keys));
            }
            let (tls, settings) = (certificates.of(&listener.name), config.tls_of(&listener.name).map_err(explain)?);
            listeners.push(Arc::new(ListenerAuthentication {
                tls,
                asks_for_certificate: settings.is_some_and(|tls| tls.client_auth != ClientAuth::None),
                principal_rules: security.principal_rules,
                mechanisms,
            }));
        }
        let logins = [config.broker_credentials().map_err(explain)?, config.controller_credentials().map_err(explain)?];
        let own_users = logins.iter().flatten().filter_map(|login| match login {
            ClientCredentials::Scram { mechanism, user, password } => {
                Some(((user.clone(), *mechanism), (new_credential(host, *mechanism, password), password.clone())))
            }
            ClientCredentials::Plain { .. } | ClientCredentials::OAuthBearer(_) => None,
        });
        let own_users = own_users.collect();
        let initial_users =
            config.security.initial_users().map_err(explain)?.into_iter().map(|user| CredentialRecord {
                credential: Some(new_credential(host, user.mechanism, &user.password)),
                user: user.name,
                mechanism: user.mechanism,
            });
        let [for_brokers, for_controllers] = logins;
        Ok(Authentication {
            listeners,
            to_brokers: client::Security::new(certificates.of(&config.listener_name), for_brokers),
            to_controllers: client::Security::new(certificates.of(config.controller_listener_name()), for_controllers),
            certificates,
            initial_users: initial_users.collect(),
            own_users,
        })
    }

    /// Logs each listener through which anyone can get in.
    pub(crate) fn warn_of_open_listeners(&self, config: &Config) {
        for (listener, authentication) in config.listeners().zip(&self.listeners) {
            let (name, host) = (&listener.name, &listener.endpoint.host);
            let is_loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
            let needs_certificate =
                config.tls_of(name).ok().flatten().is_some_and(|tls| tls.client_auth == ClientAuth::Required);
            let is_unsecured = |one: &SaslMechanism| one.mechanism == Mechanism::OAuthBearer && one.jwks_url.is_none();
            if authentication.mechanisms.iter().any(|(mechanism, _)| is_unsecured(mechanism)) {
                tracing::warn!(
                    listener = name,
                    "OAUTHBEARER accepts unsigned tokens, so anyone can log in as any user; set \
                     sasl.oauthbearer.jwks.endpoint.url"
                );
            } else if authentication.mechanisms.is_empty() && !needs_certificate && !is_loopback {
                tracing::warn!(
                    listener = name, address = %listener.endpoint,
                    "this listener has no authentication, and other machines can reach it; see docs/security.md"
                );
            }
        }
    }
}

fn new_credential<H: Host>(host: &H, mechanism: ScramMechanism, password: &Secret) -> ScramCredential {
    let (salt, iterations) =
        ([host.entropy(), host.entropy()].map(u64::to_be_bytes).concat(), *ScramCredential::ITERATIONS.start());
    let salted = scram::salted_password(mechanism, password.expose(), &salt, iterations);
    scram::credential(mechanism, &salted, &salt, iterations)
}
