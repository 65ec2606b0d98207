//! The configuration file and the commands of one node, from its broker's templates.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use model::sorted::SortedMap;
use scenarios::ConfigValue;
use server::Config;
use server::keys::keys;

use super::addresses::Addresses;
use super::broker::{Broker, FEATURES};
use crate::application::shell::Environment;

/// The simulator's values of these keys are names in the simulation. The template sets them.
const OWN_KEYS: &[&str] = &[
    "node.id",
    "cluster.id",
    "process.roles",
    "listeners",
    "advertised.listeners",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "controller.quorum.voters",
    "log.dirs",
];

/// What starts one process.
pub(super) struct Launch {
    pub(super) config_file: PathBuf,
    pub(super) config: OsString,
    pub(super) log_dirs: Vec<PathBuf>,
    pub(super) prepare: Option<Command>,
    pub(super) command: Command,
}

/// What the nodes of a cluster have in common.
pub(super) struct Template {
    pub(super) broker: Broker,
    /// The scenario's keys. They are passed on even if our broker lacks them, or has that value as its default.
    pub(super) stated: BTreeMap<String, ConfigValue>,
}

impl Template {
    /// `folder` is the node's own. Its log directories are below `disk`.
    pub(super) fn launch(&self, config: &Config, addresses: &Addresses, folder: &Path, disk: &Path) -> Launch {
        let Broker { description, home, on } = &self.broker;
        let listeners = || addresses.of(config.node_id);
        let list = |items: Vec<String>| OsString::from(items.join(","));
        let port = |name: &str, is_advertised: bool| {
            let listener = listeners().find(|listener| listener.name == name);
            listener
                .map(|one| if is_advertised { one.advertised } else { one.port }.to_string())
                .unwrap_or_default()
                .into()
        };
        let roles = [(config.is_broker, "broker"), (config.is_controller(), "controller")];
        let voters = addresses.controllers().map(|one| format!("{}@127.0.0.1:{}", one.node, one.advertised));
        let log_dirs: Vec<PathBuf> = config.log_directories.iter().map(|name| disk.join(name)).collect();
        let config_file = folder.join("server.properties");
        let placeholders = vec![
            ("{id}", config.node_id.to_string().into()),
            ("{cluster_id}", config.cluster_id.as_ref().map(|id| id.0.to_string()).unwrap_or_default().into()),
            ("{roles}", list(roles.iter().filter(|(has, _)| *has).map(|(_, role)| (*role).into()).collect())),
            ("{listeners}", list(listeners().map(|one| format!("{}://127.0.0.1:{}", one.name, one.port)).collect())),
            (
                "{advertised_listeners}",
                list(listeners().map(|one| format!("{}://127.0.0.1:{}", one.name, one.advertised)).collect()),
            ),
            ("{port}", port(Addresses::OF_CLIENTS, false)),
            ("{advertised_port}", port(Addresses::OF_CLIENTS, true)),
            ("{controller_port}", port(Addresses::OF_CONTROLLERS, false)),
            ("{voters}", list(voters.collect())),
            ("{log_dirs}", list(log_dirs.iter().map(|path| path.display().to_string()).collect())),
            ("{settings}", self.settings(config).into()),
            ("{config}", config_file.clone().into()),
            ("{folder}", folder.into()),
            ("{home}", home.into()),
        ];
        let environment = Environment::new(None, placeholders);
        let features: Vec<String> = on.features.iter().flat_map(|one| ["--feature".into(), one.to_string()]).collect();
        let command = |words: &[String]| {
            let words =
                words.iter().flat_map(|word| if word == FEATURES { &features } else { std::slice::from_ref(word) });
            let mut command = environment.command(&words.collect::<Vec<_>>());
            // Our broker and Kafka's images take such variables for configuration.
            let inherited = std::env::vars_os().map(|(name, _)| name);
            for name in inherited.filter(|name| name.as_encoded_bytes().starts_with(b"KAFKA_")) {
                command.env_remove(name);
            }
            command.current_dir(folder);
            command
        };
        Launch {
            prepare: (!description.prepare.is_empty()).then(|| command(&description.prepare)),
            command: command(&description.command),
            config: environment.expand(description.config.as_ref()),
            config_file,
            log_dirs,
        }
    }

    /// A key that is left at the default of our broker gets the default of the real one.
    fn settings(&self, config: &Config) -> String {
        let default = Config::default();
        let keys = keys().filter(|key| !OWN_KEYS.contains(&key.name));
        let set = keys.filter(|key| self.stated.contains_key(key.name) || key.value(config) != key.value(&default));
        let mut settings: SortedMap<&str, String> =
            self.stated.iter().map(|(key, value)| (&**key, value.to_string())).collect();
        settings.extend(set.filter_map(|key| Some((key.name, key.value(config)?))));
        settings.extend(self.broker.on.overrides.iter().map(|one| (one.key.as_str(), one.value.clone())));
        settings.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join("\n")
    }
}
