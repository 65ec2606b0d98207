//! Which build of trial saved a run.

use std::fmt;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

static COMMIT: OnceLock<Option<String>> = OnceLock::new();

/// The default stands for the releases that recorded neither field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    version: Option<String>,
    commit: Option<String>,
}

impl Build {
    /// Only the binary embeds its commit, so that a new commit does not rebuild this crate.
    pub fn set_commit(commit: &str) {
        COMMIT.get_or_init(|| (!commit.is_empty()).then(|| commit.into()));
    }

    pub fn current() -> Build {
        Build { version: Some(env!("CARGO_PKG_VERSION").into()), commit: COMMIT.get_or_init(commit_of_sources).clone() }
    }
}

/// For `cargo test`, which has just built these sources.
fn commit_of_sources() -> Option<String> {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.git");
    // Vendored sources lie in a repository that is not ours.
    repository.with_file_name("trial").join("campaigns").is_dir().then_some(())?;
    let output = Command::new("git").arg("--git-dir").arg(repository).args(["rev-parse", "HEAD"]).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().into())
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.version, &self.commit) {
            (None, _) => f.write_str("release 0.1.3 or earlier"),
            (Some(version), None) => write!(f, "trial {version} (unknown commit)"),
            (Some(version), Some(commit)) => write!(f, "trial {version} (commit {commit:.8})"),
        }
    }
}
