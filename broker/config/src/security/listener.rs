//! The security of each listener: how it serves clients, and how this node connects to it on other nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{ClientAuth, Secret, TlsSettings};
use security::jaas::Module;
use security::jwt::TokenRules;
use security::{ClientCredentials, Mechanism, PrincipalRules};

use super::client::{self, MECHANISMS};
use super::settings::{Scope, SettingError};
use crate::Config;
use crate::entries::Entries;
use crate::problem::{Problem, Severity};

/// How a listener authenticates its clients, apart from [`Config::tls_of`].
#[derive(Clone, Debug)]
pub struct ListenerSecurity {
    pub principal_rules: PrincipalRules,
    /// Empty without SASL.
    pub mechanisms: Vec<SaslMechanism>,
}

#[derive(Clone, Debug)]
pub struct SaslMechanism {
    pub mechanism: Mechanism,
    /// `connections.max.reauth.ms`
    pub session_max: Option<Duration>,
    /// The users of PLAIN.
    pub passwords: BTreeMap<String, Secret>,
    /// The rest is for OAUTHBEARER.
    pub token_rules: TokenRules,
    pub jwks_url: Option<String>,
    pub jwks_refresh_interval: Duration,
    pub jwks_tls: TlsSettings,
}

impl Config {
    /// The listener at which this node reaches controllers.
    pub fn controller_listener_name(&self) -> &str {
        self.controller_listener_names.first().unwrap_or(&self.listener_name)
    }

    /// None if the listener has no TLS.
    ///
    /// # Errors
    /// If a setting is missing or wrong. No file is read.
    pub fn tls_of(&self, listener: &str) -> Result<Option<TlsSettings>, SettingError> {
        let (protocol, scope) = (self.security.protocol(listener), self.security.settings.scope(Some(listener), None));
        if !protocol.has_tls() {
            return Ok(None);
        }
        let (mut tls, user) = (scope.tls()?, format!("the {} listener {listener}", protocol.name()));
        if self.listeners().all(|own| own.name != listener) {
            return Ok(Some(tls));
        }
        if tls.keystore.is_none() {
            return Err(scope.missing("ssl.keystore.location", &user, "name a PEM, PKCS12 or JKS file with its key"));
        }
        let setting = scope.or_default("ssl.client.auth");
        let words =
            [("none", ClientAuth::None), ("requested", ClientAuth::Requested), ("required", ClientAuth::Required)];
        let client_auth = crate::text::word(&words, setting.value);
        let client_auth = client_auth.map_err(|why| setting.error(why, "write required, requested or none"))?;
        if !(protocol.has_sasl() && setting.key == "ssl.client.auth") {
            tls.client_auth = client_auth;
        }
        if tls.client_auth != ClientAuth::None && tls.truststore.is_none() {
            let remedy = "name a file with the authority that signs the certificates of clients";
            return Err(scope.missing("ssl.truststore.location", &user, remedy));
        }
        Ok(Some(tls))
    }

    /// # Errors
    /// If a setting is missing or wrong.
    pub fn security_of(&self, listener: &str) -> Result<ListenerSecurity, SettingError> {
        let (protocol, scope) = (self.security.protocol(listener), self.security.settings.scope(Some(listener), None));
        let rules = scope.or_default("ssl.principal.mapping.rules");
        let principal_rules = PrincipalRules::parse(rules.value)
            .map_err(|why| rules.error(why, "write RULE:pattern/replacement/ or DEFAULT, separated by commas"))?;
        let mut mechanisms = Vec::new();
        if protocol.has_sasl() {
            let (key, user) = ("sasl.enabled.mechanisms", format!("the {} listener {listener}", protocol.name()));
            let enabled = scope.get(key).filter(|enabled| enabled.items().next().is_some());
            let enabled = enabled.ok_or_else(|| scope.missing(key, &user, MECHANISMS))?;
            for name in enabled.items() {
                mechanisms.push(self.sasl_mechanism(listener, client::mechanism(&enabled, name)?)?);
            }
        }
        Ok(ListenerSecurity { principal_rules, mechanisms })
    }

    fn sasl_mechanism(&self, listener: &str, mechanism: Mechanism) -> Result<SaslMechanism, SettingError> {
        let scope = self.security.settings.scope(Some(listener), Some(mechanism));
        let module = self.module(&scope, listener, mechanism)?;
        let user = |(name, password): (&String, &Secret)| Some((name.strip_prefix("user_")?.into(), password.clone()));
        let passwords: BTreeMap<_, _> = module.options.iter().filter_map(user).collect();
        if mechanism == Mechanism::Plain && passwords.is_empty() {
            let remedy = format!("list the users: {} required user_NAME=\"PASSWORD\";", mechanism.login_module());
            return Err(scope.missing("sasl.jaas.config", &format!("PLAIN on the listener {listener}"), &remedy));
        }
        let jwks_url = scope.text("sasl.oauthbearer.jwks.endpoint.url");
        let handler = scope.get("sasl.server.callback.handler.class");
        if let Some(handler) = handler.filter(|one| one.value.ends_with(".OAuthBearerValidatorCallbackHandler"))
            && jwks_url.is_none()
        {
            return Err(handler.error("needs the keys that sign tokens", "set sasl.oauthbearer.jwks.endpoint.url"));
        }
        let session_max = Duration::from_millis(scope.number("connections.max.reauth.ms")?);
        Ok(SaslMechanism {
            mechanism,
            session_max: Some(session_max).filter(|max| !max.is_zero()),
            passwords,
            token_rules: TokenRules {
                issuer: scope.text("sasl.oauthbearer.expected.issuer"),
                audiences: scope.list("sasl.oauthbearer.expected.audience"),
                subject_claim: scope.or_default("sasl.oauthbearer.sub.claim.name").value.into(),
                clock_skew: Duration::from_secs(scope.number("sasl.oauthbearer.clock.skew.seconds")?),
            },
            jwks_url,
            jwks_refresh_interval: Duration::from_millis(scope.number("sasl.oauthbearer.jwks.endpoint.refresh.ms")?),
            jwks_tls: client::tls_of(&module)?,
        })
    }

    /// The entry of `sasl.jaas.config`, or else that of the JAAS file.
    fn module(&self, scope: &Scope<'_>, listener: &str, mechanism: Mechanism) -> Result<Module, SettingError> {
        let in_file = || {
            let sections = [format!("{}.KafkaServer", listener.to_ascii_lowercase()), "KafkaServer".into()];
            let modules = sections.iter().find_map(|name| self.security.jaas_file.get(name))?;
            modules.iter().find(|module| module.class == mechanism.login_module()).cloned()
        };
        Ok(client::module(scope, mechanism)?.or_else(in_file).unwrap_or_default())
    }

    /// What this node logs in with at other brokers; none without SASL, or on a node that is only a controller.
    ///
    /// # Errors
    /// If a setting is missing or wrong.
    pub fn broker_credentials(&self) -> Result<Option<ClientCredentials>, SettingError> {
        let needed = self.is_broker || self.controller_listener_names.is_empty();
        let credentials = needed.then(|| self.credentials(&self.listener_name, "sasl.mechanism.inter.broker.protocol"));
        Ok(credentials.transpose()?.flatten())
    }

    /// What it logs in with at controllers.
    ///
    /// # Errors
    /// If a setting is missing or wrong.
    pub fn controller_credentials(&self) -> Result<Option<ClientCredentials>, SettingError> {
        match self.controller_listener_names.first() {
            Some(listener) => self.credentials(listener, "sasl.mechanism.controller.protocol"),
            None => self.broker_credentials(),
        }
    }

    fn credentials(&self, listener: &str, key: &str) -> Result<Option<ClientCredentials>, SettingError> {
        let settings = &self.security.settings;
        if !self.security.protocol(listener).has_sasl() {
            return Ok(None);
        }
        let mechanism =
            client::required_mechanism(&settings.scope(None, None), key, &format!("the listener {listener}"))?;
        if self.listeners().any(|own| own.name == listener)
            && self.security_of(listener)?.mechanisms.iter().all(|enabled| enabled.mechanism != mechanism)
        {
            let why = format!("is {}, which the listener {listener} does not offer", mechanism.name());
            return Err(settings.scope(None, None).or_default(key).error(why, "add it to sasl.enabled.mechanisms"));
        }
        let scope = settings.scope(Some(listener), Some(mechanism));
        client::credentials(&scope, mechanism, &self.module(&scope, listener, mechanism)?).map(Some)
    }
}

/// The errors in the settings of every listener. `entries` has the places of these settings.
pub(crate) fn check(config: &Config, entries: &Entries) -> Vec<Problem> {
    let of_listeners =
        config.listeners().flat_map(|one| [config.tls_of(&one.name).err(), config.security_of(&one.name).err()]);
    let outgoing = [
        config.tls_of(config.controller_listener_name()).err(),
        config.broker_credentials().err(),
        config.controller_credentials().err(),
        config.security.initial_users().err(),
    ];
    let errors = of_listeners.chain(outgoing).flatten();
    let errors: BTreeMap<_, _> = errors.map(|error| (error.key.clone(), error)).collect();
    let problem =
        |SettingError { key, message, remedy }| crate::rules::about(entries, &key, Severity::Error, message, remedy);
    let mut problems: Vec<Problem> = errors.into_values().map(problem).collect();

    // A misspelt listener would silently take the settings of the node.
    let names = config.listeners().map(|one| one.name).chain(config.controller_listener_names.iter().cloned());
    let prefixes: Vec<_> = names.map(|name| format!("listener.name.{}.", name.to_ascii_lowercase())).collect();
    let is_stray = |name: &str| name.starts_with("listener.name.") && !prefixes.iter().any(|one| name.starts_with(one));
    problems.extend(entries.values().filter(|entry| is_stray(&entry.name)).map(|entry| {
        let message = format!("{} has no effect, because this node has no such listener", entry.name);
        entry.key_problem(Severity::Warning, message, "check the name of the listener")
    }));
    problems
}
