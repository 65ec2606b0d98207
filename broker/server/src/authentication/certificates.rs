//! The stores of each TLS listener. They are loaded again when a file or a setting changes; open connections go on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use config::Config;
use host::{Host, Tls};
use model::{Store, Time, TlsSettings};
use parking_lot::Mutex;
use tokio::sync::watch;

/// How often the files are compared with what was loaded.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(5);

const DAY: Duration = Duration::from_secs(86_400);
/// A certificate is reported once a day from so many days before it expires.
const WARNING_DAYS: i64 = 14;

/// By listener name. This includes the controllers' listener on a node that only connects to it.
pub(crate) struct Certificates(BTreeMap<String, Renewable>);

struct Renewable {
    tls: watch::Sender<Arc<dyn Tls>>,
    /// What was last tried, so that a failure is logged once, and when the expiry was last reported.
    tried: Mutex<(Source, Option<Time>)>,
}

/// Settings, and the content of their files.
#[derive(PartialEq)]
struct Source(TlsSettings, Vec<Option<Vec<u8>>>);

impl Source {
    fn read<H: Host>(config: &Config, host: &H, listener: &str) -> Result<Option<Source>, String> {
        let Some(settings) = config.tls_of(listener).map_err(|error| error.to_string())? else { return Ok(None) };
        let content =
            |store: &Store| if let Store::File { path, .. } = store { host.read_file(path).ok() } else { None };
        let files = settings.keystore.iter().chain(&settings.truststore).map(content).collect();
        Ok(Some(Source(settings, files)))
    }
}

impl Certificates {
    /// # Errors
    /// One sentence with the file and the remedy.
    pub(crate) fn load<H: Host>(config: &Config, host: &H) -> Result<Certificates, String> {
        let mut all = BTreeMap::new();
        for name in config.listeners().map(|listener| listener.name).chain([config.controller_listener_name().into()]) {
            if let Some(source) = Source::read(config, host, &name)?.filter(|_| !all.contains_key(&name)) {
                let tls = host.load_tls(&source.0).map_err(|why| format!("listener {name}: {why}"))?;
                all.insert(name, Renewable { tls: watch::Sender::new(tls), tried: Mutex::new((source, None)) });
            }
        }
        Ok(Certificates(all))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn of(&self, listener: &str) -> Option<watch::Receiver<Arc<dyn Tls>>> {
        self.0.get(listener).map(|renewable| renewable.tls.subscribe())
    }

    /// Checks that the listeners for which `keys` are set could load their stores with `config`.
    ///
    /// # Errors
    /// One sentence with the key or the file, and the remedy.
    pub(crate) fn check<H: Host>(&self, config: &Config, host: &H, keys: &[&str]) -> Result<(), String> {
        let is_for =
            |key: &str, name: &str| key.starts_with(&format!("listener.name.{}.ssl.", name.to_ascii_lowercase()));
        if let Some(key) = keys.iter().find(|key| !self.0.keys().any(|name| is_for(key, name))) {
            return Err(format!("{key} names no TLS listener of this broker: write the listener in lower case"));
        }
        for name in self.0.keys().filter(|name| keys.iter().any(|key| is_for(key, name))) {
            Source::read(config, host, name)?.map(|source| host.load_tls(&source.0)).transpose()?;
        }
        Ok(())
    }

    /// Loads what has changed. A listener whose new stores are unusable keeps the old ones.
    pub(crate) fn refresh<H: Host>(&self, config: &Config, host: &H) {
        for (listener, Renewable { tls, tried }) in &self.0 {
            let (tried, warned_at) = &mut *tried.lock();
            if let Some(source) = Source::read(config, host, listener).ok().flatten().filter(|source| source != tried) {
                match host.load_tls(&source.0) {
                    Ok(loaded) => {
                        tls.send_replace(loaded);
                        tracing::info!(listener, "reloaded the TLS stores");
                    }
                    Err(error) => tracing::error!(listener, "the old TLS stores stay in use: {error}"),
                }
                *tried = source;
            }
            let (now, day_ms) = (host.now(), DAY.as_millis() as i64);
            let days_left = tls.borrow().expiry().map(|expiry| (expiry.0 - host.wall_clock().0).div_euclid(day_ms));
            if let Some(days_left @ ..WARNING_DAYS) = days_left
                && warned_at.is_none_or(|at| DAY <= now.since(at))
            {
                let store = tried.0.keystore.as_ref().map(Store::name);
                tracing::warn!(listener, store, days_left, "the certificate expires soon, or has expired; renew it");
                *warned_at = Some(now);
            }
        }
    }
}
