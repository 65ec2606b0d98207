//! `trial new`: creates a crate with an example service, scenarios and tests.

use std::path::{Path, PathBuf};

use clap::Args;
use miette::miette;

use super::{Exit, print, write_file};

/// The crate that this program was built from.
const HERE: &str = env!("CARGO_MANIFEST_DIR");
const PACKAGE: &str = env!("CARGO_PKG_NAME");

const LIBRARY: &str = "//! Your code goes here. `tests/outbox.rs` shows how to run it in a simulation.\n";

const CONFIG: &str = r#"# The simulator needs the first flag. With the second, the seed decides `tokio::select!`.
[build]
rustflags = ["--cfg", "madsim", "--cfg", "tokio_unstable"]
"#;

const SCENARIO: &str = r#"title   = "The leader loses power while orders come in"
teaches = "Acknowledged records must survive a change of leader."

[cluster]
brokers = 3

[[topics]]
name = "orders"
partitions = 3

[[producers]]
topic = "orders"
acks = "all"
rate = "100/s"
for = "20s"

[[consumers]]
topics = ["orders"]

[[faults]]
at = "5s..8s"
power_loss = "leader of orders/0"
for = "2s..5s"
"#;

const TEST: &str = r#"//! `cargo test` runs the scenario with five seeds. For more, use `TRIAL_SEEDS=200 cargo test`.

#[test]
fn orders_survive_a_power_loss() {
    trial::assert_scenario_seeds("scenarios/first.toml", 1..=5);
}
"#;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The folder to create; the crate gets its name
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,
    /// Where the crate `trial` comes from: a folder, or the URL of a git repository [default: the checkout that this
    /// program was built from]
    #[arg(long, value_name = "FOLDER|URL")]
    from: Option<String>,
}

pub(crate) fn new(arguments: &Arguments) -> miette::Result<Exit> {
    let Arguments { folder, from } = arguments;
    let name = folder.file_name().and_then(|name| name.to_str()).filter(|name| is_name(name));
    let Some(name) = name else {
        return Err(miette!(
            help = "start with a letter, and use only letters, digits, - and _",
            "{} is not a valid crate name",
            folder.display()
        ));
    };
    if ["trial", "serde", "tokio", "std", "core", "test"].contains(&name) {
        return Err(miette!(help = format!("try my-{name}"), "the new crate depends on one that is named {name}"));
    }
    if folder.exists() {
        return Err(miette!(help = "choose a new folder", "{} already exists", folder.display()));
    }
    let source = source(from.as_deref())?;
    let manifest = format!(
        "[package]\nname = \"{name}\"\nversion = \"0.1.0\"\nedition = \"2024\"\n\n[dev-dependencies]\n\
         # The simulator alone. For real clients and processes, see docs/own-repository.md.\n\
         trial = {{ {source} }}\n\
         serde = {{ version = \"1\", features = [\"derive\"] }}\n\
         tokio = {{ version = \"1\", features = [\"io-util\", \"macros\", \"rt\", \"sync\", \"time\"] }}\n\n\
         # Simulated clusters are slow without optimization.\n[profile.test]\nopt-level = 1\n\n[workspace]\n"
    );
    for (file, text) in [
        ("Cargo.toml", manifest.as_str()),
        (".cargo/config.toml", CONFIG),
        (".gitignore", "/target\n"),
        ("src/lib.rs", LIBRARY),
        ("scenarios/first.toml", SCENARIO),
        ("tests/first.rs", TEST),
        // Links to examples/outbox, since a package cannot include files from outside its folder.
        ("scenarios/outbox.toml", include_str!("../../template/outbox.toml")),
        ("tests/outbox.rs", include_str!("../../template/outbox.rs")),
    ] {
        write_file(&folder.join(file), text.as_bytes())?;
    }
    print(&format!(
        "Created {0}. tests/outbox.rs simulates a service of its own, and tests/first.rs runs a scenario file.\n\n\
         Try next:\n  cd {0} && cargo test\n",
        trial::quoted(folder.display())
    ));
    Ok(Exit::AsExpected)
}

/// Where the new manifest finds the crate `campaigns`.
fn source(from: Option<&str>) -> miette::Result<String> {
    let quoted = |text: &str| toml::Value::from(text).to_string();
    match from {
        // Cargo does not know git's short form.
        Some(short) if short.starts_with("git@") => source(Some(&format!("ssh://{}", short.replacen(':', "/", 1)))),
        Some(url) if url.contains("://") => Ok(format!("package = \"campaigns\", git = {}", quoted(url))),
        // `packaging/crates` has renamed the packages for a registry.
        None if PACKAGE != "trial" => {
            Ok(format!("package = \"{PACKAGE}-campaigns\", version = {}", quoted(env!("CARGO_PKG_VERSION"))))
        }
        folder => {
            let folder = Path::new(folder.unwrap_or(HERE));
            let trial = [folder.to_owned(), folder.join("trial")].into_iter().find(|folder| is_trial(folder));
            let trial = trial.and_then(|folder| folder.join("campaigns").canonicalize().ok()).ok_or_else(|| {
                miette!(
                    help = "pass its folder or the URL of its git repository with --from",
                    "cannot find the crate `trial` in {}",
                    folder.display()
                )
            })?;
            Ok(format!("package = \"campaigns\", path = {}", quoted(&trial.to_string_lossy())))
        }
    }
}

fn is_trial(folder: &Path) -> bool {
    std::fs::read_to_string(folder.join("Cargo.toml")).is_ok_and(|text| text.contains("name = \"trial\""))
}

fn is_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.chars().all(|one| one.is_ascii_alphanumeric() || "-_".contains(one))
}
