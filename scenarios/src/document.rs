//! Other TOML files that users write, with the errors of scenario files.

use std::ops::Range;

use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::error::{Mistake, ScenarioError};
use crate::parse::{locate, parse_tree, refusal};

#[doc(hidden)]
pub struct Document<'a> {
    name: &'a str,
    text: &'a str,
    /// Keys from anywhere in the text, which stand in for its top level.
    table: Option<Spanned<DeTable<'a>>>,
}

impl<'a> Document<'a> {
    /// `name` is for messages.
    pub fn new(name: &'a str, text: &'a str) -> Document<'a> {
        Document { name, text, table: None }
    }

    pub(crate) fn of_table(name: &'a str, text: &'a str, table: Spanned<DeTable<'a>>) -> Document<'a> {
        Document { name, text, table: Some(table) }
    }

    /// # Errors
    /// The first mistake of syntax, of a key or of a type.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, ScenarioError> {
        let read = T::deserialize(toml::de::Deserializer::from(self.tree()?));
        read.map_err(|error| refusal(self.name, self.text, error.span().unwrap_or(0..0), error.message()))
    }

    pub fn mistake(&self, span: Range<usize>, message: &str, help: &str) -> ScenarioError {
        ScenarioError::new(self.name, self.text, span, Mistake::new(message, help))
    }

    /// A mistake in the value of a top-level key.
    pub fn mistake_in(&self, key: &str, message: &str, help: &str) -> ScenarioError {
        let span = self.tree().map_or(0..0, |tree| locate(tree.get_ref(), &[key.into()]));
        self.mistake(span, message, help)
    }

    /// The place of an item of the list at `span`, or `span` itself if there is no list.
    pub fn item(&self, span: Range<usize>, index: usize) -> Range<usize> {
        let list = self.text.get(span.clone()).and_then(|text| DeValue::parse(text).ok());
        let item = list.and_then(|list| Some(list.get_ref().as_array()?.get(index)?.span()));
        item.map_or(span.clone(), |item| span.start + item.start..span.start + item.end)
    }

    fn tree(&self) -> Result<Spanned<DeTable<'a>>, ScenarioError> {
        self.table.clone().map_or_else(|| parse_tree(self.name, self.text), Ok)
    }
}
