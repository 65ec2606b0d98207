//! `trial new`: creates a crate with an example service and its tests. `init` adds a test to an existing package.

pub(crate) mod init;
mod manifest;
mod source;
mod templates;

use std::path::PathBuf;

use clap::Args;
use miette::miette;

pub(super) use self::source::Source;
pub(super) use self::templates::complete_starter;
use super::{Exit, print, write_file};

/// The crates that both templates depend on.
const DEPENDENCIES: [&str; 6] = ["trial", "serde", "tokio", "std", "core", "test"];
/// The service also depends on the first, and Cargo refuses the others as names of binaries.
const NOT_FOR_A_SERVICE: [&str; 5] = ["rdkafka", "build", "deps", "examples", "incremental"];

#[derive(Args)]
pub(crate) struct Arguments {
    /// The folder to create; the crate gets its name
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,
    /// Create a test crate whose service runs inside the simulation, with a simulated disk. It compiles the broker
    #[arg(long)]
    simulation: bool,
    #[command(flatten)]
    source: Source,
}

pub(crate) fn new(arguments: &Arguments) -> miette::Result<Exit> {
    let Arguments { folder, simulation, source } = arguments;
    let shown = trial::quoted(folder.display());
    if folder.exists() {
        let help = match folder.join("Cargo.toml").exists() {
            true => format!("choose a new folder, or add a test to this package with `trial init {shown}`"),
            false => "choose a new folder".into(),
        };
        return Err(miette!(help = help, "{} already exists", folder.display()));
    }
    let name = folder.file_name().and_then(|name| name.to_str()).filter(|name| is_name(name));
    let Some(name) = name else {
        return Err(miette!(
            help = "start with a letter, and use only letters, digits, - and _",
            "{} is not a valid crate name",
            folder.display()
        ));
    };
    if DEPENDENCIES.contains(&name) || !simulation && NOT_FOR_A_SERVICE.contains(&name) {
        return Err(miette!(help = format!("try my-{name}"), "a dependency or Cargo itself uses the name {name}"));
    }
    let (files, contents) = match simulation {
        true => (templates::simulation(name, source)?, "tests/outbox.rs simulates a service of its own"),
        false => (templates::service(name, source)?, "tests/faults.rs tests the service in src/main.rs"),
    };
    for (file, text) in files.into_iter().chain([(".gitignore", "/target\n".into())]) {
        write_file(&folder.join(file), text.as_bytes())?;
    }
    print(&format!(
        "Created {shown}. {contents}, and tests/first.rs runs a scenario file.\n\n\
         Try next:\n  cd {shown} && {}\n",
        if *simulation { "cargo test".into() } else { test_command() }
    ));
    Ok(Exit::AsExpected)
}

/// `cargo test`, with the path of this program unless the tests find it by themselves. They would build another.
fn test_command() -> String {
    let Ok(program) = std::env::current_exe().and_then(|path| path.canonicalize()) else { return "cargo test".into() };
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = std::env::split_paths(&path).map(|folder| folder.join("trial"));
    match candidates.any(|candidate| candidate.canonicalize().is_ok_and(|candidate| candidate == program)) {
        true => "cargo test".into(),
        false => format!("TRIAL_BINARY={} cargo test", trial::quoted(program.display())),
    }
}

fn is_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.chars().all(|one| one.is_ascii_alphanumeric() || "-_".contains(one))
}
