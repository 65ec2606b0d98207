//! The stores of each TLS listener. They are loaded again when a file or a setting changes; open connections go on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use config::Config;
use host::{Host, Tls};
use model::sorted::SortedMap;
use model::{Store, Time, TlsSettings};
use parking_lot::Mutex;
use tokio::sync::watch;

/// How often the files are compared with what was loaded.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(5);

const DAY: Duration = Duration::from_secs(86_400);
/// A certificate is reported once a day from so many days before it expires.
const WARNING_DAYS: i64 = 14;

pub(crate) struct Certificates {
    /// This includes the controllers' listener on a node that only connects to it.
    by_listener: SortedMap<String, Renewable>,
    /// True once the stores are those of current metadata, which may name others than the node's file.
    pub(crate) is_current: watch::Sender<bool>,
}

struct Renewable {
    tls: watch::Sender<Arc<dyn Tls>>,
    /// The operator has replaced the trust store of `tls`, and the new stores cannot be loaded.
    is_trust_withdrawn: AtomicBool,
    state: Mutex<State>,
}

struct State {
    loaded: Source,
    /// So that a failure is logged once.
    tried: Source,
    expiry_reported_at: Option<Time>,
}

/// Settings, and the content of their files.
#[derive(Clone, PartialEq)]
struct Source {
    settings: TlsSettings,
    keystore: Option<Vec<u8>>,
    truststore: Option<Vec<u8>>,
}

impl Source {
    fn read<H: Host>(config: &Config, host: &H, listener: &str) -> Result<Option<Source>, String> {
        let Some(settings) = config.tls_of(listener).map_err(|error| error.to_string())? else { return Ok(None) };
        let content = |store: &Option<Store>| match store {
            Some(Store::File { path, .. }) => host.read_file(path).ok(),
            _ => None,
        };
        Ok(Some(Source { keystore: content(&settings.keystore), truststore: content(&settings.truststore), settings }))
    }

    /// A file that is only damaged or half written withdraws nothing.
    fn withdraws_trust_of<H: Host>(&self, loaded: &Source, host: &H) -> bool {
        let is_intact = || {
            let alone = host.load_tls(&TlsSettings { keystore: None, ..self.settings.clone() });
            alone.err().is_none_or(|error| error.ends_with(host::EMPTY_TRUST_STORE))
        };
        self.settings.truststore != loaded.settings.truststore || self.truststore != loaded.truststore && is_intact()
    }
}

impl Certificates {
    /// # Errors
    /// One sentence with the file and the remedy.
    pub(crate) fn load<H: Host>(config: &Config, host: &H) -> Result<Certificates, String> {
        let mut all = SortedMap::new();
        for name in config.listeners().map(|listener| listener.name).chain([config.controller_listener_name().into()]) {
            if let Some(source) = Source::read(config, host, &name)?.filter(|_| !all.contains_key(&name)) {
                let tls = host.load_tls(&source.settings).map_err(|why| format!("listener {name}: {why}"))?;
                let state = Mutex::new(State { loaded: source.clone(), tried: source, expiry_reported_at: None });
                all.insert(name, Renewable { tls: watch::Sender::new(tls), is_trust_withdrawn: false.into(), state });
            }
        }
        Ok(Certificates { by_listener: all, is_current: watch::Sender::new(false) })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_listener.is_empty()
    }

    pub(super) fn of(&self, listener: &str) -> Option<watch::Receiver<Arc<dyn Tls>>> {
        self.by_listener.get(listener).map(|renewable| renewable.tls.subscribe())
    }

    /// If so, the listener must accept no client certificate.
    pub(crate) fn is_trust_withdrawn(&self, listener: &str) -> bool {
        self.by_listener.get(listener).is_some_and(|renewable| renewable.is_trust_withdrawn.load(Ordering::SeqCst))
    }

    /// Checks that the listeners for which `keys` are set could load their stores with `config`, and that nodes would
    /// still accept each other.
    ///
    /// # Errors
    /// One sentence with the key or the file, and the remedy.
    pub(crate) fn check<H: Host>(&self, config: &Config, host: &H, keys: &[&str]) -> Result<(), String> {
        let is_for =
            |key: &str, name: &str| key.starts_with(&format!("listener.name.{}.ssl.", name.to_ascii_lowercase()));
        if let Some(key) = keys.iter().find(|key| !self.by_listener.keys().any(|name| is_for(key, name))) {
            return Err(format!("{key} names no TLS listener of this broker: write the listener in lower case"));
        }
        for (name, renewable) in self.by_listener.iter().filter(|(name, _)| keys.iter().any(|key| is_for(key, name))) {
            let Some(source) = Source::read(config, host, name)? else { continue };
            let (old, new) = (renewable.tls.borrow().clone(), host.load_tls(&source.settings)?);
            if *name == config.listener_name || name == config.controller_listener_name() {
                check_between_nodes(config, name, &*old, &*new).map_err(|why| {
                    format!("the change would cut this node off from the others on the listener {name}: {why}")
                })?;
            }
        }
        Ok(())
    }

    /// Loads what has changed. A listener whose new stores are unusable keeps the old ones.
    pub(crate) fn refresh<H: Host>(&self, config: &Config, host: &H) {
        for (listener, Renewable { tls, is_trust_withdrawn, state }) in &self.by_listener {
            let State { loaded, tried, expiry_reported_at } = &mut *state.lock();
            if let Some(source) = Source::read(config, host, listener).ok().flatten().filter(|source| source != tried) {
                match host.load_tls(&source.settings) {
                    Ok(renewed) => {
                        tls.send_replace(renewed);
                        is_trust_withdrawn.store(false, Ordering::SeqCst);
                        *loaded = source.clone();
                        tracing::info!(listener, "reloaded the TLS stores");
                    }
                    Err(error) if source.withdraws_trust_of(loaded, host) => {
                        is_trust_withdrawn.store(true, Ordering::SeqCst);
                        tracing::error!(
                            listener,
                            "no client certificate is accepted until the new stores load: {error}"
                        );
                    }
                    Err(error) => tracing::error!(listener, "the old TLS stores stay in use: {error}"),
                }
                *tried = source;
            }
            let (now, day_ms) = (host.now(), DAY.as_millis() as i64);
            let days_left = tls.borrow().expiry().map(|expiry| (expiry.0 - host.wall_clock().0).div_euclid(day_ms));
            if let Some(days_left @ ..WARNING_DAYS) = days_left
                && expiry_reported_at.is_none_or(|at| DAY <= now.since(at))
            {
                let store = loaded.settings.keystore.as_ref().map(Store::name);
                tracing::warn!(listener, store, days_left, "the certificate expires soon, or has expired; renew it");
                *expiry_reported_at = Some(now);
            }
        }
    }
}

/// As in Kafka, the old stores stand for those of the other nodes.
fn check_between_nodes(config: &Config, listener: &str, old: &dyn Tls, new: &dyn Tls) -> Result<(), String> {
    let address = if listener == config.listener_name { config.advertised().clone() } else { config.voter_endpoint() };
    let host = Some(&*address.host).filter(|host| old.check_node(old, Some(host)).is_ok());
    // An expired certificate must be replaceable, and a node that is alone need not trust itself.
    let Ok(before) = old.check_node(old, host) else { return Ok(()) };
    let after = old.check_node(new, host)?;
    new.check_node(old, host)?;
    new.check_node(new, host)?;
    let rules = config.security_of(listener).map_err(|error| error.to_string())?.principal_rules;
    let [before, after] = [before, after].map(|subject| Some(format!("User:{}", rules.user(&subject?)?)));
    let security = &config.security;
    let is_admitted = |principal| !security.has_authorizer || security.super_users.contains(principal);
    if before == after || security.protocol(listener).has_sasl() || after.as_ref().is_some_and(is_admitted) {
        return Ok(());
    }
    Err("the certificate has another subject; keep the subject, or first add its principal to super.users".into())
}
