//! The security of each listener: how it serves clients, and how this node connects to it on other nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{ClientAuth, Secret, TlsSettings};
use security::jaas::Module;
use security::jwt::{ScopeRules, TokenRules};
use security::{ClientCredentials, Mechanism, PrincipalRules};

use super::client::{self, MECHANISMS};
use super::settings::{Scope, SettingError};
use crate::Config;
use crate::entries::Entries;
use crate::problem::{Problem, Severity};

const JAAS: &str = "sasl.jaas.config";
const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const CLOCK_SKEW: &str = "sasl.oauthbearer.clock.skew.seconds";
/// The end of the name of Kafka's handler for signed tokens.
const VALIDATOR: &str = ".OAuthBearerValidatorCallbackHandler";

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
        // An empty value, as from a variable that was not set, must not mean `none`.
        let setting = scope.written("ssl.client.auth").unwrap_or_else(|| scope.or_default("ssl.client.auth"));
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
        // As in Kafka, a mechanism may be enabled without any user.
        let has_entry = module.class == mechanism.login_module() || self.jaas_section(listener).is_some();
        if mechanism == Mechanism::Plain && passwords.is_empty() && !has_entry {
            let remedy = format!("list the users: {} required user_NAME=\"PASSWORD\";", mechanism.login_module());
            return Err(scope.missing(JAAS, &format!("PLAIN on the listener {listener}"), &remedy));
        }
        if mechanism == Mechanism::Plain && scope.has_own(JAAS) && module.class != mechanism.login_module() {
            let remedy = format!("write {}", mechanism.login_module());
            return Err(scope.or_default(JAAS).error("has the login module of another mechanism", &remedy));
        }
        let jwks_url = scope.text(JWKS_URL);
        let mut token_rules = TokenRules {
            issuer: scope.text("sasl.oauthbearer.expected.issuer"),
            audiences: scope.list("sasl.oauthbearer.expected.audience"),
            subject_claim: scope.or_default("sasl.oauthbearer.sub.claim.name").value.into(),
            clock_skew: Duration::from_secs(scope.number(CLOCK_SKEW)?),
        };
        if mechanism == Mechanism::OAuthBearer && jwks_url.is_none() {
            self.check_unsigned_are_meant(&scope, listener, &module)?;
            if let Some(claim) = module.option("unsecuredValidatorPrincipalClaimName") {
                token_rules.subject_claim = claim.trim().into();
            }
            if scope.get(CLOCK_SKEW).is_none() {
                let skew =
                    module.option("unsecuredValidatorAllowableClockSkewMs").and_then(|ms| ms.trim().parse().ok());
                token_rules.clock_skew = Duration::from_millis(skew.unwrap_or(0));
            }
        }
        let session_max = Duration::from_millis(scope.number("connections.max.reauth.ms")?);
        Ok(SaslMechanism {
            mechanism,
            session_max: Some(session_max).filter(|max| !max.is_zero()),
            passwords,
            token_rules,
            jwks_url,
            jwks_refresh_interval: Duration::from_millis(scope.number("sasl.oauthbearer.jwks.endpoint.refresh.ms")?),
            jwks_tls: client::tls_of(&module)?,
        })
    }

    /// Anyone can make an unsigned token for any user, so a missing key must not be enough to accept them.
    fn check_unsigned_are_meant(&self, scope: &Scope<'_>, listener: &str, module: &Module) -> Result<(), SettingError> {
        let is_for_signed = |(key, value): (&str, Option<&str>)| {
            let value = value.unwrap_or_default();
            value.ends_with(VALIDATOR)
                || key.ends_with(JWKS_URL)
                || key.contains(".oauthbearer.expected.") && !value.is_empty()
        };
        let is_own_entry = module.class == Mechanism::OAuthBearer.login_module()
            && (scope.has_own(JAAS)
                || self.jaas_section(listener).is_some_and(|all| all == std::slice::from_ref(module)));
        let handler = scope.text("sasl.server.callback.handler.class").unwrap_or_default();
        let is_explicit =
            handler.contains(".unsecured.") || module.options.keys().any(|name| name.starts_with("unsecured"));
        let is_implied = is_own_entry && !self.security.settings.public().any(is_for_signed);
        if (is_explicit || is_implied) && !handler.ends_with(VALIDATOR) {
            return Ok(());
        }
        let remedy = "name the keys that sign tokens, or remove OAUTHBEARER from this listener's \
                      sasl.enabled.mechanisms. To accept unsigned tokens in a test, give its JAAS entry the option \
                      unsecuredLoginStringClaim_sub";
        Err(self.security.settings.scope(Some(listener), None).missing(JWKS_URL, "OAUTHBEARER", remedy))
    }

    /// What `mechanism` of this listener requires of a token's scopes.
    ///
    /// # Errors
    /// If a setting is wrong.
    pub fn scope_rules_of(&self, listener: &str, mechanism: &SaslMechanism) -> Result<ScopeRules, SettingError> {
        let scope = self.security.settings.scope(Some(listener), Some(mechanism.mechanism));
        let (module, mut rules) = (self.module(&scope, listener, mechanism.mechanism)?, ScopeRules::default());
        let option = |name| module.option(name).filter(|_| mechanism.jwks_url.is_none());
        let claim = scope.or_default("sasl.oauthbearer.scope.claim.name").value;
        rules.claim = option("unsecuredValidatorScopeClaimName").unwrap_or(claim).into();
        rules.required =
            option("unsecuredValidatorRequiredScope").unwrap_or("").split_whitespace().map(Into::into).collect();
        Ok(rules)
    }

    fn jaas_section(&self, listener: &str) -> Option<&[Module]> {
        let names = [format!("{}.KafkaServer", listener.to_ascii_lowercase()), "KafkaServer".into()];
        names.iter().find_map(|name| self.security.jaas_file.get(name)).map(Vec::as_slice)
    }

    /// The mechanism's own `sasl.jaas.config`, or else its entries in the JAAS file. Kafka ignores that key with a
    /// shorter prefix, so beside a JAAS file it adds no users.
    fn module(&self, scope: &Scope<'_>, listener: &str, mechanism: Mechanism) -> Result<Module, SettingError> {
        let mut module = client::module(scope, mechanism)?.unwrap_or_default();
        let Some(section) = self.jaas_section(listener).filter(|_| !scope.has_own(JAAS)) else { return Ok(module) };
        module.options.retain(|name, _| !name.starts_with("user_") && !name.starts_with("unsecured"));
        // The first entry that has an option decides.
        for entry in section.iter().rev().filter(|entry| entry.class == mechanism.login_module()) {
            module.class.clone_from(&entry.class);
            module.options.extend(entry.options.clone());
        }
        Ok(module)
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
    errors.into_values().map(problem).collect()
}
