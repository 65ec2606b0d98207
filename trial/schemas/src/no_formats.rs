//! Takes the place of `formats` in a build without that feature, and refuses every schema.

use std::borrow::Cow;

use serde_json::Value;

use crate::schema::{File, Format};

const REFUSAL: &str = "this build has no support for schemas; use the trial binary, or enable the feature `cli`";

pub(crate) enum Parsed {}

pub(crate) fn imports(_: Format, _: &str) -> Result<Vec<String>, String> {
    Err(REFUSAL.into())
}

impl Parsed {
    pub(crate) fn new(_: Format, _: &[File], _: &File) -> Result<Parsed, String> {
        Err(REFUSAL.into())
    }

    pub(crate) fn identity(&self) -> Cow<'_, str> {
        match *self {}
    }

    pub(crate) fn rewritten(&self, _: bool) -> Option<String> {
        match *self {}
    }

    pub(crate) fn message_indexes(&self, _: Option<&str>) -> Result<Vec<usize>, String> {
        match *self {}
    }

    pub(crate) fn has_message(&self, _: &[usize]) -> bool {
        match *self {}
    }

    pub(crate) fn single_object_header(&self) -> Option<[u8; 10]> {
        match *self {}
    }

    pub(crate) fn decode(&self, _: &[usize], _: &[u8]) -> Result<(Value, String), String> {
        match *self {}
    }

    pub(crate) fn encode(&self, _: &[usize], _: &Value) -> Result<Vec<u8>, String> {
        match *self {}
    }

    pub(crate) fn inlines(&self, _: &Parsed) -> bool {
        match *self {}
    }

    pub(crate) fn obstacle_to_reading(&self, _: &Parsed) -> Result<Option<String>, String> {
        match *self {}
    }
}
