//! `trial import`: a scenario from the files of an Apache Kafka cluster.
//!
//! ```text
//! properties   server.properties and client properties ─┐
//! describe     the output of kafka-topics --describe    │
//! tools        the output of other tools                ├▶ partial, topology, configuration ─▶ reduce ─▶ write
//! deployment   Strimzi, Compose, Helm, Spring Boot     ─┘
//! ```
//! Only numbers, fixed words and the names of topics, groups and racks are copied. No message repeats a value or a
//! line, because any of them may be a secret.

mod configuration;
mod deployment;
mod describe;
mod partial;
mod properties;
mod reduce;
mod spring;
mod tools;
mod topology;
mod write;
mod yaml;

use std::collections::BTreeMap;

use miette::Diagnostic;
use thiserror::Error;

use self::describe::Topics;
use self::properties::{ClientFile, ServerFile};
use self::topology::Topology;
use crate::error::Mistake;

/// The size of one file. It describes about two million partitions.
pub const IMPORT_BYTES_MAX: usize = 256 << 20;

/// What is wrong, beginning with its file and line.
#[derive(Debug, Error)]
#[error("{message}")]
pub struct ImportError {
    message: String,
    help: String,
}

impl Diagnostic for ImportError {
    fn help<'a>(&'a self) -> Option<Box<dyn std::fmt::Display + 'a>> {
        Some(Box::new(&self.help))
    }
}

impl ImportError {
    fn new(message: impl Into<String>, help: impl Into<String>) -> ImportError {
        ImportError { message: message.into(), help: help.into() }
    }
}

/// A file's name, and a line of it from 1.
#[derive(Clone, Copy)]
struct Line<'a>(&'a str, usize);

impl Line<'_> {
    fn error(self, message: impl std::fmt::Display, help: impl Into<String>) -> ImportError {
        ImportError::new(format!("{}:{}: {message}", self.0, self.1), help)
    }

    fn mistake(self, mistake: Mistake) -> ImportError {
        self.error(mistake.message, mistake.help.unwrap_or_default())
    }
}

/// What has been read so far.
#[derive(Default)]
struct Input<'a> {
    servers: Vec<ServerFile<'a>>,
    clients: Vec<ClientFile<'a>>,
    topics: Topics<'a>,
    partial: partial::Partial<'a>,
    nodes: partial::Nodes,
    /// The dynamic settings of brokers, which override their files.
    dynamic: Vec<ServerFile<'a>>,
    /// For the comments at the top.
    notes: Vec<String>,
}

/// The text of a scenario. `files` are names and contents; `racks` has those of nodes whose file is missing, by id.
///
/// # Errors
/// The first thing that cannot be read.
pub fn import(files: &[(String, Vec<u8>)], racks: &BTreeMap<u32, String>) -> Result<String, ImportError> {
    let mut input = Input::default();
    for (name, bytes) in files {
        let unreadable = |why: &str| ImportError::new(format!("cannot read {name}: {why}"), properties::EXPECTED);
        if IMPORT_BYTES_MAX < bytes.len() {
            return Err(unreadable("it is larger than 256 MiB"));
        }
        let text = config::decode(bytes).map_err(unreadable)?;
        if describe::is_in(&text) {
            describe::read(name, &text, &mut input)?;
        } else if tools::is_in(&text) {
            tools::read(name, &text, &mut input)?;
        } else if properties::is_structured(&text) {
            if yaml::BYTES_MAX < text.len() {
                return Err(unreadable("it is larger than 16 MiB, which is the limit for YAML"));
            }
            deployment::read(name, &text, &mut input)?;
        } else if config::FILE_BYTES_MAX < text.len() {
            return Err(unreadable("it describes no topic, and is too large for properties"));
        } else {
            properties::read(name, &text, &mut input)?;
        }
    }
    properties::apply_dynamic(&mut input);
    partial::add_placed(&mut input);
    describe::check_complete(&input.topics)?;
    let topology = Topology::new(&mut input, racks)?;
    partial::add_unplaced(&mut input, &topology);
    let config = configuration::shared(&mut input);
    configuration::check_internal_topics(&mut input, &topology, &config);
    let reduced = reduce::reduce(&mut input, topology)?;
    write::scenario(input, reduced, config)
}

/// The first few, and the number of the others.
fn some_of<T: std::fmt::Display>(all: impl IntoIterator<Item = T>, shown: usize) -> String {
    let mut all = all.into_iter();
    let first = all.by_ref().take(shown).map(|one| one.to_string()).collect::<Vec<_>>().join(", ");
    match all.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
