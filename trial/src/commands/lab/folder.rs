//! The file in a student's folder that says which lab it is for, and how its program is built and run.

use std::path::Path;

use scenarios::Document;
use serde::Deserialize;

use crate::commands::read_text;

pub(super) const FILE: &str = "trial-lab.toml";

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Student {
    /// The number of a built-in lab, or the path of a teacher's.
    pub(super) lab: Option<String>,
    /// A shell command that runs once before the stages.
    pub(super) build: Option<String>,
    /// The program and its arguments.
    #[serde(default)]
    pub(super) command: Vec<String>,
}

impl Student {
    /// A folder without the file says nothing, so the flags must.
    pub(super) fn read(folder: &Path) -> miette::Result<Student> {
        let path = folder.join(FILE);
        match path.exists() {
            true => Ok(Document::new(&path.display().to_string(), &read_text(&path)?).read()?),
            false => Ok(Student::default()),
        }
    }
}

/// The file of a starter, with the lab at its top.
pub(super) fn with_lab(reference: &str, starter: &[u8]) -> Vec<u8> {
    let head = format!("# `trial lab grade` reads this file.\nlab = {}\n", toml::Value::from(reference));
    [head.as_bytes(), starter].concat()
}
