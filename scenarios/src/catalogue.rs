//! The catalogue: every scenario file of the project, by theme, carried inside the program.

use crate::error::ScenarioError;
use crate::spec::Spec;

/// One file of the catalogue.
#[derive(Clone, Copy, Debug)]
pub struct ScenarioFile {
    /// Theme and file name: `replication/leader-crashes-before-answering.toml`.
    pub path: &'static str,
    /// The TOML source.
    pub text: &'static str,
}

impl ScenarioFile {
    /// The file's name without its theme and ending.
    pub fn name(&self) -> &'static str {
        let file = self.path.rsplit('/').next().unwrap_or(self.path);
        file.strip_suffix(".toml").unwrap_or(file)
    }

    /// The whole file.
    ///
    /// # Errors
    /// Never for the files of this project: a test reads them all.
    pub fn spec(&self) -> Result<Spec, ScenarioError> {
        Spec::parse(self.path, self.text)
    }
}

// `with_files!(m)` calls `m! { name: "theme/name.toml", … }`.
include!(concat!(env!("OUT_DIR"), "/files.rs"));

macro_rules! embed {
    ($($name:ident: $path:literal,)*) => {
        &[$(ScenarioFile { path: $path, text: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/", $path)) },)*]
    };
}

/// Every scenario; the first is the one to begin with.
pub fn catalogue() -> &'static [ScenarioFile] {
    with_files!(embed)
}
