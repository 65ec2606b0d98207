//! The keys of TLS, SASL, ACLs and quotas.
//!
//! Keys that hold for a whole node are rows of the table. The `ssl.*` and `sasl.*` keys can also be set for one
//! listener or mechanism, so they are kept as [`Settings`], and `listener` and `client` give them their types.

mod client;
mod listener;
mod settings;
pub(crate) mod slips;

use std::collections::BTreeMap;
use std::time::Duration;

use model::{ScramMechanism, Secret};
use security::{Protocol, jaas};

pub use self::client::{client_security, client_security_with};
pub(crate) use self::listener::check;
pub use self::listener::{ListenerSecurity, SaslMechanism};
pub use self::settings::{SettingError, Settings};
pub(crate) use self::settings::{extract, markdown, names};
use crate::table::INT_MAX;

const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

table! {
    /// The configuration of authentication, authorization and quotas.
    pub struct SecurityConfig in [security] {
        /// Set this to enforce ACLs. A request then needs an ACL that allows it, or a super user.
        "authorizer.class.name" => has_authorizer: bool = false,
            text(
                "`org.apache.kafka.metadata.authorizer.StandardAuthorizer`",
                |config| config.security.has_authorizer.then(|| STANDARD_AUTHORIZER.into()),
                |draft, text| {
                    crate::text::word(&[(STANDARD_AUTHORIZER, true)], text)
                        .map(|on| draft.config.security.has_authorizer = on)
                }
            ),
            absent "none: every client may do everything";

        /// Principals that may do everything. Include those with which nodes connect to each other: until a node has
        /// loaded the ACLs it serves nobody else.
        "super.users" => super_users: Vec<String> = Vec::new(),
            text(
                "principals separated by semicolons: `User:admin;User:CN=node,O=Example`",
                |config| Some(config.security.super_users.join(";")).filter(|users| !users.is_empty()),
                |draft, text| principals(text).map(|users| draft.config.security.super_users = users)
            ),
            absent "none";

        /// Whether everyone may use a resource that has no ACL at all.
        "allow.everyone.if.no.acl.found" => allows_unprotected: bool = false, boolean();

        /// The largest request of a connection that has not authenticated yet.
        "sasl.server.max.receive.size" => login_bytes_max: usize = 64 << 10, bytes(1024, INT_MAX);

        /// How long the response to a failed login is delayed.
        "connection.failed.authentication.delay.ms" => failed_login_delay: Duration = Duration::from_millis(100),
            milliseconds(0, INT_MAX);

        /// A client that has been idle may use its quota of this many windows, less one, at once.
        "quota.window.num" => quota_windows: u32 = 11, count(1, INT_MAX);

        /// The length of such a window.
        "quota.window.size.seconds" => quota_window: Duration = Duration::from_secs(1), seconds(1);

        /// A client that has been idle may use its `controller_mutation_rate` of this many windows at once.
        "controller.quota.window.num" => controller_quota_windows: u32 = 11, count(1, INT_MAX);

        /// The length of such a window.
        "controller.quota.window.size.seconds" => controller_quota_window: Duration = Duration::from_secs(1),
            seconds(1);
    }
    without keys {
        /// By listener name. A listener that is missing here is PLAINTEXT.
        protocols: BTreeMap<String, Protocol> = BTreeMap::new();
        settings: Settings = Settings::default();
        /// The JAAS file that `KAFKA_OPTS` names.
        jaas_file: jaas::Sections = jaas::Sections::new();
    }
}

fn principals(text: &str) -> Result<Vec<String>, String> {
    let principal =
        |one: &str| one.contains(':').then(|| one.into()).ok_or_else(|| format!("has {one:?} without User:"));
    text.split(';').map(str::trim).filter(|one| !one.is_empty()).map(principal).collect()
}

/// A user that a new cluster starts with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialUser {
    pub mechanism: ScramMechanism,
    pub name: String,
    pub password: Secret,
}

impl SecurityConfig {
    pub fn protocol(&self, listener: &str) -> Protocol {
        self.protocols.get(listener).copied().unwrap_or_default()
    }

    /// The users of `sasl.scram.initial.credentials`.
    ///
    /// # Errors
    /// If the value is malformed.
    pub fn initial_users(&self) -> Result<Vec<InitialUser>, SettingError> {
        let Some(setting) = self.settings.scope(None, None).get(settings::INITIAL_USERS) else { return Ok(Vec::new()) };
        let user = |text: &str| {
            let (mechanism, fields) = text.trim_start_matches([',', ' ']).split_once("=[")?;
            let mechanism = ScramMechanism::ALL.into_iter().find(|known| known.name() == mechanism)?;
            let (name, password) = fields.strip_prefix("name=")?.split_once(",password=")?;
            let [name, password] = [name, password].map(|value| value.trim_matches('"'));
            let is_whole = !name.is_empty() && !password.is_empty() && !password.contains(',');
            is_whole.then(|| InitialUser { mechanism, name: name.into(), password: Secret::new(password) })
        };
        let users = setting.value.strip_suffix(']').and_then(|users| users.split(']').map(user).collect());
        users.ok_or_else(|| {
            let remedy = "write SCRAM-SHA-512=[name=admin,password=PASSWORD], with no comma or ] in the password";
            setting.error("is malformed", remedy)
        })
    }
}
