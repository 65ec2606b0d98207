//! Stops the build with instructions if `--cfg madsim` is missing. That takes seconds, because without the flag this
//! crate has no dependencies. Otherwise embeds the commit, here because no heavy crate depends on this one.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_MADSIM").is_some() {
        if std::env::var_os("CARGO_FEATURE_CLI").is_some() {
            println!("cargo::rerun-if-env-changed=TRIAL_COMMIT");
            let commit = std::env::var("TRIAL_COMMIT").ok().or_else(packaged_commit).or_else(checked_out_commit);
            println!("cargo::rustc-env=TRIAL_BUILT_FROM={}", commit.unwrap_or_default());
        }
        return;
    }
    for line in [
        "trial needs the compiler flag `--cfg madsim`. Add it to .cargo/config.toml in your repository:",
        "    [build]",
        "    rustflags = [\"--cfg\", \"madsim\"]",
        "RUSTFLAGS overrides that file: unset it, or add --cfg madsim to it.",
        "To install the binary: RUSTFLAGS=\"--cfg madsim\" cargo install …",
    ] {
        println!("cargo::error={line}");
    }
}

/// `cargo package` records it as `"sha1": "…"`.
fn packaged_commit() -> Option<String> {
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
    let output = Command::new("git").args(["--git-dir=../.git", "rev-parse"]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().into())
}
