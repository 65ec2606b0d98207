//! The options of a test as a TOML file. Its keys are the names of the flags.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use audit::Acceptance;
use miette::IntoDiagnostic;
use scenarios::{Document, ScenarioError, Setting, Span};
use serde::Deserialize;
use toml::{Spanned, Value};

use super::edges::{self, Dependency, Program};
use super::options::{Mistake, Options, Service, Variable};
use crate::real::On;
use crate::serve::Security;
use runner::files;

/// A string, or a list of them.
type Texts = Option<Spanned<Value>>;
type Text = Option<Spanned<String>>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    command: Texts,
    copies: Option<Spanned<u32>>,
    #[serde(default)]
    services: Vec<ServiceTable>,
    #[serde(default)]
    env: BTreeMap<String, Spanned<String>>,
    feed: Texts,
    source: Texts,
    sink: Texts,
    dependency: Texts,
    #[serde(default)]
    dependencies: Vec<DependencyTable>,
    schema: Texts,
    registry: Text,
    expect: Texts,
    compare: Texts,
    #[serde(default)]
    accept: Vec<Spanned<Acceptance>>,
    setup: Option<String>,
    check: Option<String>,
    faults: Text,
    fault: Texts,
    #[serde(default)]
    long_faults: bool,
    #[serde(default)]
    explore: bool,
    time: Text,
    #[serde(default)]
    twice: bool,
    #[serde(default)]
    keep_going: bool,
    #[serde(default)]
    batch: bool,
    #[serde(rename = "for")]
    lasts: Option<Span>,
    drain: Option<Span>,
    seed: Option<u64>,
    seeds: Option<u64>,
    jobs: Option<u64>,
    scenario: Option<String>,
    set: Texts,
    listen: Text,
    security_protocol: Text,
    user: Texts,
    client_files: Option<PathBuf>,
    jwks: Option<PathBuf>,
    audience: Texts,
    shrink_for: Option<Span>,
    timer_slack: Option<Span>,
    on: Option<String>,
    #[serde(rename = "override")]
    overrides: Texts,
    feature: Texts,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ServiceTable {
    name: Spanned<String>,
    command: Spanned<Value>,
    copies: Option<Spanned<u32>>,
    #[serde(default)]
    env: BTreeMap<String, Spanned<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DependencyTable {
    name: Spanned<String>,
    address: Text,
    faults: Option<bool>,
    command: Texts,
    init: Option<String>,
    ready: Option<String>,
    #[serde(default)]
    env: BTreeMap<String, Spanned<String>>,
    user: Option<String>,
    restarts: Option<bool>,
}

struct Reader<'a>(Document<'a>);

impl Options {
    /// Reads a test file. Its commands run in its folder, and its paths start there.
    ///
    /// # Errors
    /// The first mistake, with its place in the file.
    pub fn read(path: &Path) -> miette::Result<Options> {
        let absolute = std::path::absolute(path).into_diagnostic()?;
        let directory = absolute.parent().unwrap_or(&absolute);
        let said = Options::parse(&path.display().to_string(), &files::read_text(path)?, directory)?;
        Ok(Options { file: Some((path.into(), Box::new(said.clone()))), ..said })
    }

    /// The same for the text of such a file in `directory`. `name` is for messages.
    ///
    /// # Errors
    /// As [`Options::read`].
    pub fn parse(name: &str, text: &str, directory: &Path) -> Result<Options, ScenarioError> {
        Options::from_document(Document::new(name, text), directory)
    }

    pub(super) fn from_document(document: Document<'_>, directory: &Path) -> Result<Options, ScenarioError> {
        let reader = Reader(document);
        let (file, default): (File, _) = (reader.0.read()?, Options::default());
        let in_directory = |name: String| match directory.join(&name) {
            path if path.exists() => path.display().to_string(),
            _ => name,
        };
        let setting =
            |text: &str| text.parse::<Setting>().map_err(|error| format!("{}; {}", error.message, error.help));
        let (overrides, features) =
            (reader.all(&file.overrides, FromStr::from_str)?, reader.all(&file.feature, FromStr::from_str)?);
        if let Some(needs_on) = file.overrides.as_ref().or(file.feature.as_ref()).filter(|_| file.on.is_none()) {
            return Err(reader.0.mistake(needs_on.span(), "only a real cluster has this key", "add on = \"kafka\""));
        }
        let is_file = |broker: &String| broker.contains(['.', '/']);
        let on = file.on.clone().map(|broker| if is_file(&broker) { in_directory(broker) } else { broker });
        let options = Options {
            on: on.map(|broker| On { broker, overrides, features }),
            services: reader.services(&file)?,
            env: reader.variables(&file.env)?,
            feeds: reader.all(&file.feed, FromStr::from_str)?,
            sources: reader.all(&file.source, FromStr::from_str)?,
            sinks: reader.all(&file.sink, FromStr::from_str)?,
            dependencies: reader.dependencies(&file)?,
            schemas: reader.all(&file.schema, FromStr::from_str)?,
            registry: reader.one(&file.registry, edges::address)?,
            expectations: reader.all(&file.expect, FromStr::from_str)?,
            comparisons: reader.all(&file.compare, FromStr::from_str)?,
            accepted: file.accept.iter().map(|entry| reader.acceptance(entry)).collect::<Result<_, _>>()?,
            profile: reader.one(&file.faults, FromStr::from_str)?,
            faults: reader.all(&file.fault, FromStr::from_str)?,
            has_long_faults: file.long_faults,
            explores: file.explore,
            time: reader.one(&file.time, FromStr::from_str)?.unwrap_or_default(),
            runs_twice: file.twice,
            keeps_going: file.keep_going,
            is_batch: file.batch,
            settings: reader.all(&file.set, setting)?,
            listen: reader.one(&file.listen, |text| {
                text.parse().map_err(|_| "invalid address; write one such as 127.0.0.1:9092".into())
            })?,
            security: reader.security(&file, directory)?,
            lasts: file.lasts.map_or(default.lasts, |span| span.0),
            drain: file.drain.map_or(default.drain, |span| span.0),
            timer_slack: file.timer_slack.map_or(default.timer_slack, |span| span.0),
            shrink_for: file.shrink_for.map_or(default.shrink_for, |span| span.0),
            seed: file.seed.unwrap_or(default.seed),
            seeds: file.seeds.unwrap_or(default.seeds),
            jobs: file.jobs.unwrap_or(default.jobs),
            scenario: file.scenario.map(in_directory),
            setup: file.setup,
            check: file.check,
            directory: Some(directory.into()),
            ..default
        };
        options.check().map_err(|Mistake { key, message, help }| reader.0.mistake_in(key, &message, &help))?;
        Ok(options)
    }
}

impl Reader<'_> {
    fn services(&self, file: &File) -> Result<Vec<Service>, ScenarioError> {
        if !file.services.is_empty() && (file.command.is_some() || file.copies.is_some()) {
            let key = if file.command.is_some() { "command" } else { "copies" };
            return Err(self.0.mistake_in(
                key,
                &format!("`{key}` stands beside [[services]]"),
                "move it into a service",
            ));
        }
        let only = file.command.iter().map(|command| self.service(command, file.copies.as_ref()));
        let named = file.services.iter().map(|table| {
            let name = table.name.get_ref();
            let is_name = name.len() <= 64
                && name.starts_with(|first: char| first.is_ascii_alphabetic())
                && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
            if !is_name {
                return Err(self.0.mistake(
                    table.name.span(),
                    "invalid name",
                    "begin with a letter, and use letters, digits, - and _",
                ));
            }
            Ok(Service {
                name: name.clone(),
                env: self.variables(&table.env)?,
                ..self.service(&table.command, table.copies.as_ref())?
            })
        });
        only.chain(named).collect()
    }

    fn service(&self, command: &Spanned<Value>, copies: Option<&Spanned<u32>>) -> Result<Service, ScenarioError> {
        let words: Vec<OsString> = match command.get_ref() {
            Value::String(line) => ["sh", "-c", line].map(Into::into).into(),
            _ => self.all(&Some(command.clone()), |word| Ok(word.into()))?,
        };
        match copies {
            _ if words.is_empty() => {
                Err(self.0.mistake(command.span(), "the command is empty", "write the program and its arguments"))
            }
            Some(copies) if *copies.get_ref() == 0 => {
                Err(self.0.mistake(copies.span(), "there is no copy", "write 1 or more"))
            }
            _ => Ok(Service { copies: copies.map_or(1, |copies| *copies.get_ref()), ..Service::new(words) }),
        }
    }

    fn dependencies(&self, file: &File) -> Result<Vec<Dependency>, ScenarioError> {
        let of_table = |table: &DependencyTable| {
            let DependencyTable { name, init, ready, env, user, restarts, .. } = table;
            let has_program =
                init.is_some() || ready.is_some() || !env.is_empty() || user.is_some() || restarts.is_some();
            let program = match &table.command {
                Some(command) => Some(Program {
                    init: init.clone(),
                    command: self.service(command, None)?.command,
                    ready: ready.clone(),
                    env: self.variables(env)?,
                    user: user.clone(),
                    restarts: restarts.unwrap_or(true),
                }),
                None if has_program || table.address.is_none() => {
                    let help = "add one, or give only the `address` of a service that is running already";
                    return Err(self.0.mistake(name.span(), "the dependency has no command", help));
                }
                None => None,
            };
            let name = edges::name(name.get_ref()).map_err(|error| self.refuse(name.span(), &error))?;
            let (address, has_faults) = (self.one(&table.address, edges::address)?, table.faults.unwrap_or(true));
            Ok(Dependency { name, address, has_faults, program })
        };
        let short = self.all(&file.dependency, FromStr::from_str)?;
        short.into_iter().map(Ok).chain(file.dependencies.iter().map(of_table)).collect()
    }

    fn acceptance(&self, entry: &Spanned<Acceptance>) -> Result<Acceptance, ScenarioError> {
        entry.get_ref().check().map_err(|error| self.refuse(entry.span(), &error))?;
        Ok(entry.get_ref().clone())
    }

    fn variables(&self, table: &BTreeMap<String, Spanned<String>>) -> Result<Vec<Variable>, ScenarioError> {
        let parse = |(name, value): (&String, &Spanned<String>)| {
            format!("{name}={}", value.get_ref()).parse().map_err(|error: String| self.refuse(value.span(), &error))
        };
        table.iter().map(parse).collect()
    }

    fn security(&self, file: &File, directory: &Path) -> Result<Option<Security>, ScenarioError> {
        let texts = |texts: &Texts| self.all(texts, |text| Ok(text.to_owned()));
        let Some(protocol) = self.one(&file.security_protocol, Security::protocol)? else {
            let given = [
                ("user", file.user.is_some()),
                ("client_files", file.client_files.is_some()),
                ("jwks", file.jwks.is_some()),
                ("audience", file.audience.is_some()),
            ];
            let Some((key, _)) = given.into_iter().find(|(_, is_given)| *is_given) else { return Ok(None) };
            return Err(self.0.mistake_in(
                key,
                &format!("`{key}` needs a security protocol"),
                "add security_protocol = \"SASL_SSL\"",
            ));
        };
        let mut security = Security::new(protocol, texts(&file.user)?);
        if security.users.is_empty() {
            return Err(self.0.mistake_in("security_protocol", "there is no user", "add user = \"NAME=PASSWORD\""));
        }
        security.client_files = directory.join(file.client_files.as_ref().unwrap_or(&security.client_files));
        (security.jwks, security.audiences) =
            (file.jwks.as_ref().map(|file| directory.join(file)), texts(&file.audience)?);
        Ok(Some(security))
    }

    fn one<T>(&self, text: &Text, parse: impl Fn(&str) -> Result<T, String>) -> Result<Option<T>, ScenarioError> {
        text.as_ref().map(|text| parse(text.get_ref()).map_err(|error| self.refuse(text.span(), &error))).transpose()
    }

    fn all<T>(&self, texts: &Texts, parse: impl Fn(&str) -> Result<T, String>) -> Result<Vec<T>, ScenarioError> {
        let Some(texts) = texts else { return Ok(Vec::new()) };
        let values = texts.get_ref().as_array().map_or(std::slice::from_ref(texts.get_ref()), Vec::as_slice);
        let parse = |(index, value): (usize, &Value)| {
            let text = value
                .as_str()
                .ok_or_else(|| format!("unexpected {}; write a string, or a list of strings", value.type_str()));
            text.and_then(&parse).map_err(|error| self.refuse(self.0.item(texts.span(), index), &error))
        };
        values.iter().enumerate().map(parse).collect()
    }

    /// The errors of these values have the remedy after a semicolon, or are nothing else.
    fn refuse(&self, span: std::ops::Range<usize>, error: &str) -> ScenarioError {
        let (message, help) = error.split_once("; ").unwrap_or(("invalid value", error));
        self.0.mistake(span, message, help)
    }
}
