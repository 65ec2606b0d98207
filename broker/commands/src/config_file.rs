//! Collects the sources of a node's configuration from this machine, for the `config` crate to read.

use std::io::Read;
use std::net::ToSocketAddrs;
use std::path::Path;

use config::{Config, FILE_BYTES_MAX, Loaded, Sources};
use model::Endpoint;

pub(crate) use config::ConfigError;
pub(crate) use config::reference::settings;

/// `--listen` and `--data`.
#[derive(Debug, Default)]
pub(crate) struct Overrides {
    pub(crate) listen: Option<String>,
    pub(crate) data: Option<String>,
}

/// Reads the file at `path`, if there is one, the environment and `overrides`. Prints warnings to standard error.
pub(crate) fn load(path: Option<&Path>, overrides: &Overrides) -> Result<Config, ConfigError> {
    let Overrides { listen, data } = overrides;
    Sources { listen: listen.clone(), data: data.clone(), ..sources(path)? }.read().map(print_warnings)
}

/// The file at `path`, if there is one, and the environment of this process.
pub(crate) fn sources(path: Option<&Path>) -> Result<Sources, ConfigError> {
    let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let environment = std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))).collect();
    Ok(Sources { file: path.map(read_file).transpose()?, environment, ..machine() })
}

/// This machine's name and name resolution, without any keys.
#[allow(clippy::disallowed_methods, reason = "the configuration is read before the node has a Host")]
pub(crate) fn machine() -> Sources {
    let host_name = std::fs::read_to_string("/proc/sys/kernel/hostname").or_else(|_| std::env::var("HOSTNAME"));
    let host_name = host_name.ok().map(|name| name.trim().to_owned()).filter(|name| !name.is_empty());
    let resolve = |endpoint: &Endpoint| (endpoint.host.as_str(), endpoint.port).to_socket_addrs().map(drop);
    Sources { host_name, resolve: Some(resolve), read_file: Some(host::real::read_file), ..Sources::default() }
}

pub(crate) fn print_warnings(loaded: Loaded) -> Config {
    for warning in &loaded.warnings {
        eprintln!("warning: {warning}");
    }
    loaded.config
}

#[allow(clippy::disallowed_methods, reason = "the configuration is read before the node has a Host")]
pub(crate) fn read_file(path: &Path) -> Result<(String, Vec<u8>), ConfigError> {
    let (name, mut bytes) = (path.display().to_string(), Vec::new());
    // One byte more than the limit is enough to refuse the file.
    match std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)) {
        Ok(_) => Ok((name, bytes)),
        Err(error) => Err(ConfigError::unreadable(&name, &error.to_string())),
    }
}
