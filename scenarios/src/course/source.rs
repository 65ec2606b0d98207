//! A file of the course, kept so that a later error can point into it.
#![allow(missing_docs, reason = "it is exported only through `internal`")]

use std::ops::Range;

use model::Bug;
use serde::de::DeserializeOwned;

use crate::INVARIANTS;
use crate::error::{Mistake, ScenarioError};
use crate::parse::translate;
use crate::words::nearest;

#[derive(Clone, Debug, Default)]
pub struct Source {
    pub name: String,
    pub text: String,
}

impl Source {
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Source {
        Source { name: name.into(), text: text.into() }
    }

    pub fn error(&self, span: Range<usize>, message: impl Into<String>, help: impl Into<String>) -> ScenarioError {
        ScenarioError::new(&self.name, &self.text, span, Mistake::new(message, help))
    }

    /// Where `about` first occurs, or else the beginning of the file.
    pub fn find(&self, about: &str) -> Range<usize> {
        self.text.find(about).map_or(0..0, |start| start..start + about.len())
    }

    pub(super) fn read<T: DeserializeOwned>(&self) -> Result<T, ScenarioError> {
        toml::from_str(&self.text).map_err(|error| {
            ScenarioError::new(&self.name, &self.text, error.span().unwrap_or(0..0), translate(error.message()))
        })
    }

    pub(super) fn check_invariant(&self, name: &str) -> Result<(), ScenarioError> {
        self.check_name("invariant", name, INVARIANTS, "docs/invariants.md")
    }

    pub(super) fn check_bug(&self, name: Option<&str>) -> Result<(), ScenarioError> {
        let known = Vec::from_iter(Bug::ALL.iter().map(|bug| bug.name()));
        let unknown = name.filter(|name| Bug::named(name).is_none());
        unknown.map_or(Ok(()), |name| self.check_name("bug", name, &known, "docs/bugs.md"))
    }

    fn check_name(&self, noun: &str, name: &str, known: &[&str], page: &str) -> Result<(), ScenarioError> {
        if known.contains(&name) {
            return Ok(());
        }
        let help = match nearest(name, known.iter().copied()) {
            Some(meant) => format!("did you mean \"{meant}\"?"),
            None => format!("{page} lists them"),
        };
        Err(self.error(self.find(name), format!("no {noun} is called \"{name}\""), help))
    }
}
