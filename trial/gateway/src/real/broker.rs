//! A kind of broker: its command, and the template of its configuration. `brokers/` has the two that are built in.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use miette::{IntoDiagnostic, bail, miette};
use model::sorted::SortedSet;
use runner::driver::quoted;
use runner::files;
use runner::real::Profile;
use scenarios::{Document, ScenarioError, Span};
use serde::Deserialize;

/// Those that `template` replaces.
const PLACEHOLDERS: &[&str] = &[
    "id",
    "cluster_id",
    "roles",
    "listeners",
    "advertised_listeners",
    "port",
    "advertised_port",
    "controller_port",
    "voters",
    "log_dirs",
    "settings",
    "config",
    "folder",
    "home",
    "features",
];

/// A word of a command that stands for `--feature NAME=LEVEL`, once for each feature.
pub(super) const FEATURES: &str = "{features}";

/// The flags `--on`, `--override` and `--feature`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct On {
    /// `broker`, `kafka`, or the path of a file that describes another.
    pub broker: String,
    /// Configuration keys of every node. They replace those of the scenario.
    pub overrides: Vec<Property>,
    /// The feature levels with which the cluster is formatted.
    pub features: Vec<Property>,
}

/// `KEY=VALUE`, on one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    pub(super) key: String,
    pub(super) value: String,
}

/// A broker that can be started.
#[derive(Clone, Debug)]
pub struct Broker {
    pub(super) on: On,
    pub(super) description: Description,
    /// The value of `{home}`.
    pub(super) home: PathBuf,
}

/// The file. `docs/real-clusters.md` describes its keys.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Description {
    name: String,
    #[serde(default)]
    pub(super) prepare: Vec<String>,
    pub(super) command: Vec<String>,
    pub(super) config: String,
    start_time: Span,
    failure_detection: Option<Span>,
}

impl On {
    /// Selects a broker as `--on` does, without overrides.
    pub fn new(broker: impl Into<String>) -> On {
        On { broker: broker.into(), ..On::default() }
    }

    pub(crate) fn flags(&self) -> Vec<(&'static str, String)> {
        let overrides = self.overrides.iter().map(|one| ("--override", one.to_string()));
        let features = self.features.iter().map(|one| ("--feature", one.to_string()));
        [("--on", self.broker.clone())].into_iter().chain(overrides).chain(features).collect()
    }
}

impl Broker {
    /// # Errors
    /// If the broker is not installed, or its file has a mistake.
    pub fn find(on: &On) -> miette::Result<Broker> {
        let (text, home) = match on.broker.as_str() {
            "broker" => (include_str!("../../brokers/broker.toml").into(), folder_of_broker()?),
            "kafka" => (include_str!("../../brokers/kafka.toml").into(), folder_of_jars()?),
            path if Path::new(path).is_file() => {
                let file = std::path::absolute(path).into_diagnostic()?;
                (files::read_text(Path::new(path))?, file.parent().unwrap_or(&file).to_owned())
            }
            other => bail!(
                help = "write --on broker, --on kafka, or the path of a file as in docs/real-clusters.md",
                "there is no broker or file called {other:?}"
            ),
        };
        let description = Description::parse(&on.broker, &text)?;
        let Description { name, prepare, command, config, .. } = &description;
        if !on.features.is_empty() && !prepare.iter().chain(command).any(|word| word == FEATURES) {
            bail!(help = "leave out --feature", "{name} has no feature levels to set");
        }
        if !on.overrides.is_empty() && !config.contains("{settings}") {
            bail!(help = "add {{settings}} to its `config`", "the configuration of {name} has no place for --override");
        }
        Ok(Broker { on: on.clone(), description, home })
    }

    /// The name, flags and timing that the runner needs.
    pub fn profile(&self) -> Profile {
        let Description { name, start_time, failure_detection, .. } = &self.description;
        let flags = self.on.flags().into_iter().map(|(flag, value)| format!("{flag} {}", quoted(value)));
        Profile {
            name: name.clone(),
            flags: flags.collect::<Vec<_>>().join(" "),
            start_time: start_time.0,
            failure_detection: failure_detection.map(|span| span.0).unwrap_or_default(),
        }
    }
}

impl Description {
    /// `name` is for messages.
    ///
    /// # Errors
    /// The first mistake, with its place in the file.
    pub fn parse(name: &str, text: &str) -> Result<Description, ScenarioError> {
        let document = Document::new(name, text);
        let description: Description = document.read()?;
        let Description { prepare, command, config, .. } = &description;
        if command.is_empty() {
            return Err(document.mistake_in("command", "the command is empty", "list the program and its arguments"));
        }
        for (key, texts) in [("prepare", &prepare[..]), ("command", command), ("config", std::slice::from_ref(config))]
        {
            let used: SortedSet<&str> = texts.iter().flat_map(|text| placeholders_in(text)).collect();
            if let Some(unknown) = used.into_iter().find(|name| !PLACEHOLDERS.contains(name)) {
                let help = format!("choose from: {}", PLACEHOLDERS.join(", "));
                return Err(document.mistake_in(key, &format!("there is no placeholder {{{unknown}}}"), &help));
            }
        }
        Ok(description)
    }
}

/// `${name}` belongs to a shell.
fn placeholders_in(text: &str) -> impl Iterator<Item = &str> {
    let names = text.match_indices('{').filter(|(at, _)| !text[..*at].ends_with('$')).map(|(at, _)| &text[at + 1..]);
    names.filter_map(|rest| {
        let (name, rest) = rest.split_at(rest.find(|c: char| !c.is_ascii_lowercase() && c != '_')?);
        (!name.is_empty() && rest.starts_with('}')).then_some(name)
    })
}

/// The one beside this program comes first, because it is of the same release.
fn folder_of_broker() -> miette::Result<PathBuf> {
    let own = std::env::current_exe().ok().and_then(|program| Some(program.parent()?.to_owned()));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folder = own.into_iter().chain(std::env::split_paths(&path)).find(|folder| folder.join("broker").is_file());
    let help = "build it with `cargo build -p broker`, in the same profile as trial";
    let folder =
        folder.ok_or_else(|| miette!(help = help, "the program `broker` is neither beside trial nor in PATH"))?;
    std::path::absolute(folder).into_diagnostic()
}

fn folder_of_jars() -> miette::Result<PathBuf> {
    let help = "set KAFKA_HOME to a distribution of Apache Kafka 4, or to a folder with its jars";
    let home = std::env::var_os("KAFKA_HOME").filter(|home| !home.is_empty());
    let home =
        std::path::absolute(home.ok_or_else(|| miette!(help = help, "KAFKA_HOME is not set"))?).into_diagnostic()?;
    let has_server = |folder: &PathBuf| {
        let mut names = folder.read_dir().into_iter().flatten().flatten().map(|file| file.file_name());
        names.any(|name| name.to_str().is_some_and(|name| name.starts_with("kafka_2.") && name.ends_with(".jar")))
    };
    let folder = [home.join("libs"), home.clone()].into_iter().find(has_server);
    folder.ok_or_else(|| miette!(help = help, "there is no kafka_2.*.jar in {} or in its libs", home.display()))
}

impl FromStr for Property {
    type Err = String;

    fn from_str(text: &str) -> Result<Property, String> {
        let is_key = |key: &str| !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        match text.split_once('=').filter(|(key, value)| is_key(key) && !value.contains(char::is_control)) {
            Some((key, value)) => Ok(Property { key: key.into(), value: value.into() }),
            None => Err("expected KEY=VALUE on one line, such as min.insync.replicas=2".into()),
        }
    }
}

impl std::fmt::Display for Property {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}={}", self.key, self.value)
    }
}
