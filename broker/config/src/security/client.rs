//! What a client logs in with: from a Kafka client properties file, or from a node's own JAAS entry.

use model::Secret;
use security::jaas::{self, Module};
use security::{ClientCredentials, ClientSecurity, Mechanism, Protocol, TokenSource};

use super::settings::{Scope, Setting, SettingError, Settings};
use crate::problem::{ConfigError, Problem, Severity};
use crate::sources::{Sources, providers};

/// Kafka's default for a token without a signature.
const UNSECURED_LIFETIME_SECONDS: i64 = 3600;

/// The login modules and callback handlers that are built in. Those in `secured` are the names of Kafka 3.
const CLASSES: [&str; 11] = [
    "oauthbearer.OAuthBearerLoginCallbackHandler",
    "oauthbearer.OAuthBearerLoginModule",
    "oauthbearer.OAuthBearerValidatorCallbackHandler",
    "oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
    "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler",
    "oauthbearer.secured.OAuthBearerLoginCallbackHandler",
    "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
    "plain.PlainLoginModule",
    "plain.internals.PlainServerCallbackHandler",
    "scram.ScramLoginModule",
    "scram.internals.ScramServerCallbackHandler",
];

/// Reads the keys of TLS and SASL from a Kafka client properties file. Other keys are ignored.
///
/// # Errors
/// With the place in the file and the remedy.
pub fn client_security(name: &str, bytes: &[u8]) -> Result<ClientSecurity, ConfigError> {
    client_security_with(&Sources::default(), name, bytes)
}

/// The same, with the variables and files of `machine` for the file's config providers.
///
/// # Errors
/// With the place in the file and the remedy.
pub fn client_security_with(machine: &Sources, name: &str, bytes: &[u8]) -> Result<ClientSecurity, ConfigError> {
    let (mut problems, mut settings) = (Vec::new(), Settings::default());
    let (file, mut entries) = crate::sources::read_file(name, bytes, &mut problems)?;
    // Without providers, a client's password may well look like a placeholder.
    if entries.contains_key(providers::ALIASES) {
        providers::expand(machine, &mut entries, &mut problems);
    }
    problems.extend(entries.values().filter_map(super::slips::joined_lines));
    if problems.iter().any(Problem::stops_a_node) {
        return Err(ConfigError::new(problems, file));
    }
    entries.values().for_each(|entry| settings.set(&entry.name, entry.value.text()));
    of_client(&settings.scope(None, None)).map_err(|SettingError { key, message, remedy }| {
        ConfigError::new(vec![crate::rules::about(&entries, &key, Severity::Error, message, remedy)], file)
    })
}

fn of_client(scope: &Scope<'_>) -> Result<ClientSecurity, SettingError> {
    let named = |setting: Setting<'_>| {
        let remedy = "write PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
        Protocol::named(setting.value).ok_or_else(|| setting.error(format!("cannot be {:?}", setting.value), remedy))
    };
    let protocol = scope.get("security.protocol").map(named).transpose()?.unwrap_or_default();
    let sasl = || {
        let mechanism = required_mechanism(scope, "sasl.mechanism", protocol.name())?;
        credentials(scope, mechanism, &module(scope, mechanism)?.unwrap_or_default())
    };
    Ok(ClientSecurity {
        tls: protocol.has_tls().then(|| scope.tls()).transpose()?,
        sasl: protocol.has_sasl().then(sasl).transpose()?,
    })
}

pub(super) const MECHANISMS: &str = "use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER";

pub(super) fn mechanism(setting: &Setting<'_>, name: &str) -> Result<Mechanism, SettingError> {
    name.parse().map_err(|why| setting.error(format!("is invalid: {why}"), MECHANISMS))
}

pub(super) fn required_mechanism(scope: &Scope<'_>, key: &str, user: &str) -> Result<Mechanism, SettingError> {
    let setting = scope.get(key).ok_or_else(|| scope.missing(key, user, MECHANISMS))?;
    mechanism(&setting, setting.value)
}

/// The entry in `sasl.jaas.config`. A module or a handler of someone else's would check what the built-in ones do not.
pub(super) fn module(scope: &Scope<'_>, mechanism: Mechanism) -> Result<Option<Module>, SettingError> {
    const NO_PLUGINS: &str = "Java classes cannot be loaded: use one of Kafka's own";
    let is_kafkas = |class: &str| {
        class.strip_prefix("org.apache.kafka.common.security.").is_some_and(|rest| CLASSES.contains(&rest))
    };
    let handlers = ["sasl.server.callback.handler.class", "sasl.login.callback.handler.class"];
    if let Some(handler) = handlers.into_iter().filter_map(|key| scope.get(key)).find(|one| !is_kafkas(one.value)) {
        return Err(handler.error("is not supported", NO_PLUGINS));
    }
    let Some(setting) = scope.get("sasl.jaas.config") else { return Ok(None) };
    let example = format!("write {} required name=\"value\";", mechanism.login_module());
    let module = jaas::entry(setting.value).map_err(|why| setting.error(why, &example))?;
    if is_kafkas(&module.class) {
        Ok(Some(module))
    } else {
        Err(setting.error("has an unknown login module", NO_PLUGINS))
    }
}

pub(super) fn credentials(
    scope: &Scope<'_>,
    mechanism: Mechanism,
    module: &Module,
) -> Result<ClientCredentials, SettingError> {
    let option = |name: &str| {
        let remedy = format!("write {} required {name}=\"...\";", mechanism.login_module());
        let user = format!("a login with {}", mechanism.name());
        module.option(name).map(str::to_owned).ok_or_else(|| match scope.get("sasl.jaas.config") {
            Some(setting) => setting.error(format!("has no {name} to log in with"), &remedy),
            None => scope.missing("sasl.jaas.config", &user, &remedy),
        })
    };
    let password = || option("password").map(Secret::new);
    let either = |key: &str, name| scope.text(&format!("sasl.oauthbearer.{key}")).map_or_else(|| option(name), Ok);
    Ok(match (mechanism, scope.text("sasl.oauthbearer.token.endpoint.url")) {
        (Mechanism::Plain, _) => ClientCredentials::Plain { user: option("username")?, password: password()? },
        (Mechanism::Scram(mechanism), _) => {
            ClientCredentials::Scram { mechanism, user: option("username")?, password: password()? }
        }
        (Mechanism::OAuthBearer, None) => ClientCredentials::OAuthBearer(TokenSource::Unsecured {
            subject: option("unsecuredLoginStringClaim_sub")?,
            lifetime_seconds: (module.option("unsecuredLoginLifetimeSeconds").and_then(|text| text.parse().ok()))
                .unwrap_or(UNSECURED_LIFETIME_SECONDS),
        }),
        (Mechanism::OAuthBearer, Some(url)) if url.starts_with("file:") => {
            ClientCredentials::OAuthBearer(TokenSource::File(url))
        }
        (Mechanism::OAuthBearer, Some(url)) => ClientCredentials::OAuthBearer(TokenSource::Endpoint {
            url,
            client_id: either("client.credentials.client.id", "clientId")?,
            secret: Secret::new(either("client.credentials.client.secret", "clientSecret")?),
            scope: either("scope", "scope").ok(),
            tls: Box::new(tls_of(module)?),
        }),
    })
}

/// As in Kafka, the connections to an identity provider take their `ssl.*` settings from the options of the JAAS entry.
pub(super) fn tls_of(module: &Module) -> Result<model::TlsSettings, SettingError> {
    let mut settings = Settings::default();
    module.options.iter().for_each(|(name, value)| settings.set(name, value.expose()));
    settings.scope(None, None).tls()
}
