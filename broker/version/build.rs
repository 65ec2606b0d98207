//! Finds the commit of the sources.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=TRIAL_COMMIT");
    let commit =
        std::env::var("TRIAL_COMMIT").ok().or_else(packaged_commit).or_else(checked_out_commit).unwrap_or_default();
    println!("cargo::rustc-env=COMMIT={commit}");
    let shown = if commit.is_empty() { "unknown commit".into() } else { format!("commit {commit:.8}") };
    println!("cargo::rustc-env=SHOWN_COMMIT={shown}");
}

/// `packaging/crates` writes a file, and `cargo package` in a checkout records it as `"sha1": "…"`.
fn packaged_commit() -> Option<String> {
    if let Ok(commit) = std::fs::read_to_string("commit") {
        return Some(commit.trim().into());
    }
    let text = std::fs::read_to_string(".cargo_vcs_info.json").ok()?;
    text.split('"').skip_while(|word| *word != "sha1").nth(2).map(String::from)
}

fn checked_out_commit() -> Option<String> {
    let branch = rev_parse(&["--symbolic-full-name", "HEAD"])?;
    let files = ["HEAD", "logs/HEAD", &branch].map(|name| rev_parse(&["--git-path", name]));
    // Cargo takes a missing file for a changed one.
    for file in files.iter().flatten().filter(|file| Path::new(file).exists()) {
        println!("cargo::rerun-if-changed={file}");
    }
    rev_parse(&["HEAD"])
}

/// Names the repository, or git would find the user's own above a copy of these sources.
fn rev_parse(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(["--git-dir=../../.git", "rev-parse"]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().into())
}
