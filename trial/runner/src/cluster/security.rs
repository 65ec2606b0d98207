//! The configuration of a secured cluster. Nodes and guests share a SASL listener. All other clients have a listener
//! without authentication, where they are super users.

use std::time::Duration;

use model::{Endpoint, ScramCredential, ScramMechanism};
use scenarios::{SaslMechanism, Security};
use server::{Config, Listener, Mechanism, Protocol};

/// The user of the nodes.
pub(crate) const NODE: &str = "node";
/// A super user from `sasl.scram.initial.credentials`. No guest can have this name.
pub(crate) const FIRST_ADMIN: &str = "first-admin";
pub(crate) const FIRST_ADMIN_MECHANISM: ScramMechanism = ScramMechanism::Sha256;
pub(crate) const QUOTA_BURST: Duration = Duration::from_secs(1);
/// Ten years, which is more than any simulated clock is wrong by.
pub(crate) const TOKEN_LIFETIME_SECONDS: i64 = 10 * 365 * 86_400;

const SECURED: &str = "SECURED";
pub(super) const OPEN: &str = "OPEN";
const OPEN_PORT: u16 = 9_292;

pub(crate) fn mechanism(mechanism: SaslMechanism) -> Mechanism {
    match mechanism {
        SaslMechanism::Plain => Mechanism::Plain,
        SaslMechanism::ScramSha256 => Mechanism::Scram(ScramMechanism::Sha256),
        SaslMechanism::ScramSha512 => Mechanism::Scram(ScramMechanism::Sha512),
        SaslMechanism::OAuthBearer => Mechanism::OAuthBearer,
    }
}

/// Those of PLAIN and of the nodes have the number 0.
pub(crate) fn password(user: &str, number: i32) -> String {
    format!("password-{number}-of-{user}")
}

/// The JAAS entry with which a listener accepts tokens without a signature.
pub fn unsigned_tokens() -> String {
    format!("{} required unsecuredLoginStringClaim_sub={NODE};", Mechanism::OAuthBearer.login_module())
}

/// The SASL listener of the broker that has this open one.
pub(crate) fn secured_address(open: &Endpoint) -> Endpoint {
    Endpoint { port: super::PORT, ..open.clone() }
}

pub(super) fn secure(config: &mut Config, scenario: &Security) {
    config.listener_name = SECURED.into();
    let endpoint = Endpoint { port: OPEN_PORT, ..config.listener.clone() };
    config.more_listeners.push(Listener { name: OPEN.into(), endpoint, advertised: None });

    let (security, of_nodes, own) = (&mut config.security, mechanism(scenario.mechanism), password(NODE, 0));
    security.protocols.insert(SECURED.into(), Protocol::SaslPlaintext);
    (security.has_authorizer, security.allows_unprotected) = (true, false);
    security.super_users = [NODE, FIRST_ADMIN, "ANONYMOUS"].map(|user| format!("User:{user}")).into();
    (security.quota_windows, security.quota_window) = (2, QUOTA_BURST);
    let users = scenario.guests.keys().map(String::as_str).chain([NODE]);
    let users: String = users.map(|user| format!(" user_{user}={}", password(user, 0))).collect();
    let token = format!("unsecuredLoginStringClaim_sub={NODE} unsecuredLoginLifetimeSeconds={TOKEN_LIFETIME_SECONDS}");
    let settings = &mut security.settings;
    settings.set(
        "sasl.jaas.config",
        format!("{} required username={NODE} password={own} {token}{users};", of_nodes.login_module()),
    );
    settings.set("sasl.enabled.mechanisms", Mechanism::ALL.map(Mechanism::name).join(","));
    settings.set("sasl.mechanism.inter.broker.protocol", of_nodes.name());
    settings.set("connections.max.reauth.ms", scenario.session.map_or(0, |session| session.0.as_millis()).to_string());
    let first = password(FIRST_ADMIN, *ScramCredential::ITERATIONS.start());
    let mut initial = format!("{}=[name={FIRST_ADMIN},password={first}]", FIRST_ADMIN_MECHANISM.name());
    if scenario.mechanism.is_scram() {
        initial += &format!(",{}=[name={NODE},password={own}]", of_nodes.name());
    }
    settings.set("sasl.scram.initial.credentials", initial);
}
