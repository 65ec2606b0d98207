//! The sources of a configuration, and their precedence: file, environment, `--override`, then `--listen` and `--data`.

mod encoding;
mod environment;
mod jaas_file;
mod properties;
pub(crate) mod providers;
mod toml_file;

use model::{Endpoint, Secret};

pub use encoding::decode;
pub use environment::ENVIRONMENT_PREFIX;
pub use properties::properties;

use crate::entries::{Entries, Entry, Origin, Value};
use crate::keys::{Draft, Key};
use crate::problem::{self, ConfigError, File, Problem, Severity};
use crate::{Config, kafka, rules, security, values};

/// A larger file is not a configuration.
pub const FILE_BYTES_MAX: usize = 1 << 20;

/// Everything that a node's configuration is read from. A later field overrides an earlier one.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The name and content of a TOML or properties file.
    pub file: Option<(String, Vec<u8>)>,
    /// Environment variables. Those that do not configure Kafka are only for config providers.
    pub environment: Vec<(String, String)>,
    /// The arguments of `--override`, each `key=value`.
    pub overrides: Vec<String>,
    /// `--listen`, which sets `listeners`.
    pub listen: Option<String>,
    /// `--data`, which sets `log.dirs`.
    pub data: Option<String>,
    /// The name of this machine, which is advertised for a listener without a host.
    pub host_name: Option<String>,
    /// Checks that the host of a listener resolves. Without it, hosts are not checked.
    pub resolve: Option<fn(&Endpoint) -> std::io::Result<()>>,
    /// Reads config provider files and the JAAS file that `KAFKA_OPTS` names. Without it, that variable is ignored.
    pub read_file: Option<ReadFile>,
}

type ReadFile = fn(&str) -> std::io::Result<Vec<u8>>;

/// A valid configuration.
#[derive(Debug)]
pub struct Loaded {
    /// `voters` is empty on a broker that has to ask `quorum_bootstrap_servers` for them before it runs.
    pub config: Config,
    /// One line each, with its place.
    pub warnings: Vec<String>,
}

impl Sources {
    /// Reads all sources. `log.dirs` stays as it was written, relative to the working directory.
    ///
    /// # Errors
    /// All errors at once, each with its place and its remedy.
    pub fn read(&self) -> Result<Loaded, ConfigError> {
        let mut problems = Vec::new();
        let (file, mut entries) = match &self.file {
            Some((name, bytes)) => read_file(name, bytes, &mut problems)?,
            None => Default::default(),
        };
        if self.file.is_some() && entries.is_empty() {
            let empty = Problem::error(format!("{} sets no keys", file.name), "check that it is the right file");
            problems.push(Problem { severity: Severity::Warning, ..empty });
        }
        environment::read(&self.environment, &mut entries, &mut problems);
        self.read_flags(&mut entries, &mut problems);
        problems.extend(security::slips::in_keys(&mut entries));
        let provided = providers::expand(self, &mut entries, &mut problems);

        let mut draft = Draft::new(Config::default());
        let security_entries = security::extract(&mut entries, &mut draft.config.security.settings, &mut problems);
        match jaas_file::read(self) {
            Ok(sections) => draft.config.security.jaas_file = sections,
            Err(problem) => problems.push(*problem),
        }
        problems.extend(set_keys(&mut draft, &mut entries));
        // Rules between keys would only repeat what is wrong with one of them.
        if !problems.iter().any(Problem::stops_a_node) {
            problems.extend(rules::identity(&mut draft, &entries, self));
            problems.extend(rules::limits(&draft.config, &entries));
        }
        if !problems.iter().any(Problem::stops_a_node) {
            problems.extend(security::check(&draft.config, &security_entries));
            problems.extend(security::slips::in_listeners(
                &draft.config,
                &draft.listeners,
                &entries,
                &security_entries,
            ));
        }
        problems.iter_mut().for_each(|problem| problem.hide(&provided));
        if problems.iter().any(Problem::stops_a_node) {
            return Err(ConfigError::new(problems, file));
        }
        Ok(Loaded { config: draft.config, warnings: problem::warnings(&problems, &file) })
    }

    fn read_flags(&self, entries: &mut Entries, problems: &mut Vec<Problem>) {
        let mut set = |flag, name: &str, value| {
            entries.insert(name.into(), Entry { name: name.into(), value, origin: Origin::Flag(flag) });
        };
        for argument in &self.overrides {
            match argument.split_once('=').filter(|(name, _)| !name.trim().contains([' ', ':'])) {
                Some((name, value)) => set("--override", name.trim(), Value::Untyped(value.into())),
                None => problems.push(Problem::error(
                    match kafka::is_known(argument) && !Secret::is_key(argument) {
                        true => format!("--override: {argument:?} has no value"),
                        false => "--override: an argument has no value".into(),
                    },
                    "write --override key=value, such as --override num.partitions=3",
                )),
            }
        }
        for (flag, name, text) in [("--listen", "listeners", &self.listen), ("--data", "log.dirs", &self.data)] {
            if let Some(text) = text {
                set(flag, name, Value::Text(text.clone()));
            }
        }
    }
}

/// Sets keys on a configuration whose id, addresses and directories the caller has chosen, as the simulator does.
/// Returns errors, unsafe settings and keys without effect.
pub fn apply<'a>(config: &mut Config, settings: impl IntoIterator<Item = (&'a str, Value)>) -> Vec<Problem> {
    let entry =
        |(name, value): (&str, Value)| (name.into(), Entry { name: name.into(), value, origin: Origin::Caller });
    let mut entries: Entries = settings.into_iter().map(entry).collect();
    let mut draft = Draft::new(std::mem::take(config));
    let mut problems = set_keys(&mut draft, &mut entries);
    *config = draft.config;
    if problems.iter().all(|problem| problem.severity != Severity::Error) {
        // Advice about sizes does not apply to a simulation, where tiny segments are the rule.
        problems.extend(rules::limits(config, &entries).into_iter().filter(|one| one.severity != Severity::Warning));
    }
    problems
}

fn set_keys(draft: &mut Draft, entries: &mut Entries) -> Vec<Problem> {
    let mut problems = crate::listener_limits::extract(entries, &mut draft.config.topic_defaults.added.listener_limits);
    problems.extend(kafka::translate(entries));
    let read = |(name, entry): (&String, &Entry)| values::read(&Key::named(name)?, draft, entry).err();
    problems.extend(entries.iter().filter_map(read).map(|problem| *problem));
    problems
}

pub(crate) fn read_file(name: &str, bytes: &[u8], problems: &mut Vec<Problem>) -> Result<(File, Entries), ConfigError> {
    if FILE_BYTES_MAX < bytes.len() {
        return Err(ConfigError::unreadable(name, &format!("it is larger than {FILE_BYTES_MAX} bytes")));
    }
    let text = encoding::decode(bytes).map_err(|why| ConfigError::unreadable(name, why))?;
    let (as_properties, property_problems) = properties::read(&text);
    let file = File::new(name, &text);

    let lowercase = name.rsplit('/').next().unwrap_or(name).to_ascii_lowercase();
    let is_named_properties = lowercase.contains(".properties");
    let has_toml_syntax = toml_file::has_quotes_or_tables(&text);
    let is_toml = match toml_file::read(&text) {
        read if lowercase.ends_with(".toml") => Some(read),
        Ok(entries) if has_toml_syntax || !is_named_properties => Some(Ok(entries)),
        Err(problems) if has_toml_syntax && !is_named_properties => Some(Err(problems)),
        Ok(_) | Err(_) => None,
    };
    match is_toml {
        Some(Ok(entries)) => Ok((file, entries)),
        Some(Err(problems)) => Err(ConfigError::new(problems, file)),
        None => {
            problems.extend(property_problems);
            let entries = properties::last_of_each(as_properties, &file, problems);
            Ok((file, entries))
        }
    }
}
