//! The syntax of `--source`, `--sink` and `--dependency`. `docs/services.md` describes them.

use std::ffi::OsString;
use std::fmt;
use std::net::{SocketAddr, ToSocketAddrs};
use std::str::FromStr;

use super::Options;
use super::options::{Mistake, Variable};
use crate::serve::edges::{Edge, HttpSink, Role};

const SOURCE_EXAMPLE: &str = "write 'web: POST /orders', or 'outbox: run COMMAND'";
const SINK_EXAMPLE: &str = "write 'rows: run COMMAND', or 'crm: http', optionally followed by 'at ADDRESS', \
                            'for /PATH', 'each FIELD' and 'responding STATUS BODY'";
const DEPENDENCY_EXAMPLE: &str = "write a name and an address, such as 'db: 127.0.0.1:5432'";
/// The names of other placeholders.
const RESERVED: [&str; 7] = ["bootstrap", "host", "port", "state_dir", "client_files", "registry", "key"];
/// Of each kind. Each may take a port.
const EDGES_MAX: usize = 64;

/// Input that is no topic: `web: POST /orders`, or `outbox: run COMMAND`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    pub(super) name: String,
    pub(super) kind: SourceKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SourceKind {
    Http { method: String, address: Option<SocketAddr>, path: String },
    Command(String),
}

/// Output that is no topic: `crm: http`, or `rows: run COMMAND`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sink {
    pub(super) name: String,
    pub(super) kind: SinkKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SinkKind {
    Http { address: Option<SocketAddr>, settings: HttpSink },
    Command(String),
}

/// Another service that the application calls: `db: 127.0.0.1:5432`. A test file can also start one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    pub(super) name: String,
    /// None: a free port.
    pub(super) address: Option<SocketAddr>,
    pub(super) has_faults: bool,
    /// None if it is running already.
    pub(super) program: Option<Program>,
}

/// How a test starts a dependency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Program {
    pub(super) init: Option<String>,
    pub(super) command: Vec<OsString>,
    pub(super) ready: Option<String>,
    pub(super) env: Vec<Variable>,
    pub(super) user: Option<String>,
    pub(super) restarts: bool,
}

impl Options {
    pub(super) fn edges(&self) -> Vec<Edge> {
        let copies = self.services.iter().map(|service| service.copies).sum();
        let sources = self.sources.iter().map(|Source { name, kind }| match kind.clone() {
            SourceKind::Http { method, address, path } => {
                (name, Role::HttpSource { method, path, ports: if address.is_some() { 1 } else { copies } })
            }
            SourceKind::Command(_) => (name, Role::Inserts),
        });
        let sinks = self.sinks.iter().map(|Sink { name, kind }| match kind.clone() {
            SinkKind::Http { settings, .. } => (name, Role::HttpSink(settings)),
            SinkKind::Command(_) => (name, Role::Table),
        });
        let dependencies = self.dependencies.iter().map(|Dependency { name, has_faults, program, .. }| {
            let restarts = program.as_ref().is_some_and(|program| program.restarts);
            (name, Role::Dependency { restarts: restarts && *has_faults, has_faults: *has_faults })
        });
        let declared = sources.chain(sinks).chain(dependencies).map(|(name, role)| Edge { name: name.clone(), role });
        declared.chain([Edge::registry()]).collect()
    }

    pub(super) fn check_edges(&self) -> Result<(), Mistake> {
        let refuse = |key, message: String, help: &str| Err(Mistake { key, message, help: help.into() });
        let counts =
            [("source", self.sources.len()), ("sink", self.sinks.len()), ("dependency", self.dependencies.len())];
        if let Some((key, count)) = counts.into_iter().find(|(_, count)| EDGES_MAX < *count) {
            return refuse(key, format!("{count} of them are too many"), &format!("declare at most {EDGES_MAX}"));
        }
        let edges = self.edges();
        for (index, edge @ Edge { name, role }) in edges.iter().enumerate() {
            let key = if edge.is_source() {
                "source"
            } else if edge.has_records() {
                "sink"
            } else {
                "dependencies"
            };
            let is_fed = self.feeds.iter().any(|feed| feed.topic() == name);
            let is_input = self.expectations.iter().any(|one| one.topics().next() == Some(name));
            let is_output = self.expectations.iter().any(|one| one.topics().skip(1).any(|own| own == name));
            let (message, help) = match role {
                _ if edges[..index].iter().any(|other| other.name == *name) => {
                    ("is declared twice", "rename one of them")
                }
                Role::Dependency { .. } if is_fed || is_input || is_output => {
                    ("is a dependency, and has no records", "declare a source or a sink with another name")
                }
                _ if edge.is_source() && !is_fed => {
                    ("has no feed", "add one with its name, such as --feed 'web: 20/s'")
                }
                _ if edge.is_source() && is_output => ("is a source, and cannot be an output", "declare a sink"),
                _ if edge.is_source() && self.feeds.iter().any(|feed| feed.topic() == name && feed.has_aborts) => {
                    ("has no transactions to abort", "leave out 'with aborts'")
                }
                _ if edge.is_source() && !self.comparisons.is_empty() => {
                    ("accepts other records in each run, so outputs cannot be compared", "use --expect or --check")
                }
                Role::HttpSink { .. } | Role::Table if is_fed || is_input => {
                    ("is a sink, and cannot be an input", "declare a source")
                }
                Role::Table
                    if self
                        .expectations
                        .iter()
                        .any(|one| one.needs_output_header() && one.topics().any(|own| own == name)) =>
                {
                    ("has rows, and so no headers", "match them 'by key', 'by value' or 'by field NAME'")
                }
                Role::Table if !is_output && !self.plan().checks.judges(name) => {
                    ("is judged by nothing", "name it in --expect or --compare")
                }
                _ => continue,
            };
            return refuse(key, format!("{name} {message}"), help);
        }
        self.check_addresses()
    }

    fn check_addresses(&self) -> Result<(), Mistake> {
        let sources = self.sources.iter().filter_map(|one| match one.kind {
            SourceKind::Http { address, .. } => Some(("source", &one.name, address)),
            SourceKind::Command(_) => None,
        });
        let sinks = self.sinks.iter().filter_map(|one| match one.kind {
            SinkKind::Http { address, .. } => Some(("sink", &one.name, address)),
            SinkKind::Command(_) => None,
        });
        let started = self.dependencies.iter().filter(|one| one.program.is_some() && one.address.is_some());
        for (key, name, address) in
            sources.chain(sinks).chain(started.map(|one| ("dependencies", &one.name, one.address)))
        {
            let (message, help) = match address {
                None if !self.tells_application(name) => (
                    format!("the application is not told the address of {name}"),
                    format!("put {{{name}}} or {{{name}.port}} into its command or into a variable"),
                ),
                Some(_) if 1 < self.jobs && (1 < self.seeds || self.explores) => {
                    (format!("only one seed at a time can have the fixed port of {name}"), "leave out --jobs".into())
                }
                _ => continue,
            };
            return Err(Mistake { key, message, help });
        }
        Ok(())
    }

    /// Whether a command or a variable has one of the placeholders with this name.
    fn tells_application(&self, name: &str) -> bool {
        let of_dependencies = self.dependencies.iter().flat_map(|one| &one.program).map(|one| (&one.command, &one.env));
        let programs = self.services.iter().map(|one| (&one.command, &one.env)).chain(of_dependencies);
        let mut texts: Vec<String> =
            self.setup.iter().cloned().chain(self.env.iter().map(ToString::to_string)).collect();
        for (command, env) in programs {
            texts.extend(
                command.iter().map(|word| word.display().to_string()).chain(env.iter().map(ToString::to_string)),
            );
        }
        texts.iter().any(|text| text.contains(&format!("{{{name}}}")) || text.contains(&format!("{{{name}.port}}")))
    }
}

/// # Errors
/// With the remedy after a semicolon.
pub(super) fn name(text: &str) -> Result<String, String> {
    let name = text.trim();
    let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    match name.starts_with(|first: char| first.is_ascii_alphabetic()) && name.len() <= 64 && name.chars().all(is_legal)
    {
        true if RESERVED.contains(&name) => Err(format!("{{{name}}} is another placeholder; choose another name")),
        true => Ok(name.into()),
        false => Err(format!("{name:?} is not a name; begin with a letter, and use letters, digits, - and _")),
    }
}

/// The first IPv4 address of the host, since a server on `localhost` often listens only there.
pub(super) fn address(text: &str) -> Result<SocketAddr, String> {
    let all =
        text.trim().to_socket_addrs().map(|all| all.filter(|one| one.port() != 0).min_by_key(SocketAddr::is_ipv6));
    all.ok().flatten().ok_or_else(|| format!("{:?} is not an address; write one such as 127.0.0.1:5432", text.trim()))
}

fn named<'a>(text: &'a str, example: &str) -> Result<(String, &'a str), String> {
    let (own, rest) = text.split_once(':').ok_or_else(|| format!("the name is missing; {example}"))?;
    Ok((name(own).map_err(|error| format!("{error}, and then a colon: {example}"))?, rest.trim()))
}

/// The first word, and the rest.
fn first_word(text: &str) -> (&str, &str) {
    text.split_once(char::is_whitespace).map_or((text, ""), |(word, rest)| (word, rest.trim()))
}

impl FromStr for Source {
    type Err = String;

    fn from_str(text: &str) -> Result<Source, String> {
        let (name, rest) = named(text, SOURCE_EXAMPLE)?;
        let kind = match first_word(rest) {
            ("run", line) if !line.is_empty() => SourceKind::Command(line.into()),
            (method @ ("POST" | "PUT" | "PATCH" | "GET" | "DELETE"), target) => {
                let url = target.strip_prefix("http://").map(|url| url.split_at(url.find('/').unwrap_or(url.len())));
                let path = url.map_or(target, |(_, path)| if path.is_empty() { "/" } else { path });
                if !path.starts_with('/') || !path.bytes().all(|byte| byte.is_ascii_graphic()) {
                    return Err(format!("{target:?} is neither a path nor a URL with http://; {SOURCE_EXAMPLE}"));
                }
                let address = url.map(|(host, _)| address(host)).transpose()?;
                SourceKind::Http { method: method.into(), address, path: path.into() }
            }
            _ => return Err(format!("unexpected {rest:?}; {SOURCE_EXAMPLE}")),
        };
        Ok(Source { name, kind })
    }
}

impl FromStr for Sink {
    type Err = String;

    fn from_str(text: &str) -> Result<Sink, String> {
        let (name, rest) = named(text, SINK_EXAMPLE)?;
        let unexpected = |rest: &str| format!("unexpected {rest:?}; {SINK_EXAMPLE}");
        let rest = match first_word(rest) {
            ("run", line) if !line.is_empty() => return Ok(Sink { name, kind: SinkKind::Command(line.into()) }),
            ("http", rest) => rest,
            _ => return Err(unexpected(rest)),
        };
        let (address, rest) = match first_word(rest) {
            ("at", rest) => (Some(address(first_word(rest).0)?), first_word(rest).1),
            _ => (None, rest),
        };
        let (path, rest) = match first_word(rest) {
            ("for", rest) if rest.starts_with('/') => (Some(first_word(rest).0.into()), first_word(rest).1),
            _ => (None, rest),
        };
        let (field, rest) = match first_word(rest) {
            ("each", rest) if !rest.is_empty() => (Some(first_word(rest).0.into()), first_word(rest).1),
            _ => (None, rest),
        };
        let (status, body) = match first_word(rest) {
            ("", _) => ("200", "{}"),
            ("responding", rest) => first_word(rest),
            _ => return Err(unexpected(rest)),
        };
        let status = status.parse().ok().filter(|status| (200..300).contains(status));
        let status = status.ok_or("a sink accepts each request; give it a status from 200 to 299")?;
        Ok(Sink {
            name,
            kind: SinkKind::Http { address, settings: HttpSink { path, field, status, body: body.into() } },
        })
    }
}

impl FromStr for Dependency {
    type Err = String;

    fn from_str(text: &str) -> Result<Dependency, String> {
        let (name, rest) = named(text, DEPENDENCY_EXAMPLE)?;
        Ok(Dependency { name, address: Some(address(rest)?), has_faults: true, program: None })
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.name)?;
        match &self.kind {
            SourceKind::Http { method, address: None, path } => write!(f, "{method} {path}"),
            SourceKind::Http { method, address: Some(address), path } => write!(f, "{method} http://{address}{path}"),
            SourceKind::Command(line) => write!(f, "run {line}"),
        }
    }
}

impl fmt::Display for Sink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (address, HttpSink { path, field, status, body }) = match &self.kind {
            SinkKind::Http { address, settings } => (address, settings),
            SinkKind::Command(line) => return write!(f, "{}: run {line}", self.name),
        };
        write!(f, "{}: http", self.name)?;
        address.iter().try_for_each(|address| write!(f, " at {address}"))?;
        path.iter().try_for_each(|path| write!(f, " for {path}"))?;
        field.iter().try_for_each(|field| write!(f, " each {field}"))?;
        if (*status, body.as_str()) == (200, "{}") { Ok(()) } else { write!(f, " responding {status} {body}") }
    }
}

impl fmt::Display for Dependency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.address.iter().try_for_each(|address| write!(f, ": {address}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_parsed_is_printed_in_the_same_words() {
        for text in ["web: POST /orders", "web: PUT http://127.0.0.1:8080/a/{key}", "outbox: run psql -c 'a: b'"] {
            assert_eq!(text.parse::<Source>().unwrap().to_string(), text);
        }
        for text in
            ["crm: http", r#"crm: http at 127.0.0.1:81 for /a each b responding 201 {"a": 1}"#, "rows: run cat rows"]
        {
            assert_eq!(text.parse::<Sink>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_mistake_is_refused_with_its_remedy() {
        for (error, expected) in [
            ("POST /orders".parse::<Source>().err(), "the name is missing"),
            ("web: POST https://example.org/".parse::<Source>().err(), "URL with http://"),
            ("web: POST /a b".parse::<Source>().err(), "neither a path"),
            ("crm: http responding 500".parse::<Sink>().err(), "200 to 299"),
            ("port: http".parse::<Sink>().err(), "another placeholder"),
            ("rows: run".parse::<Sink>().err(), "rows: run COMMAND"),
            ("127.0.0.1:5432".parse::<Dependency>().err(), "db: 127.0.0.1:5432"),
        ] {
            assert!(error.as_ref().is_some_and(|error| error.contains(expected)), "{error:?}");
        }
    }
}
