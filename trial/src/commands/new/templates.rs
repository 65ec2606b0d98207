//! The files of a new crate. Those in `template` link to examples, since a package cannot include files from outside
//! its folder.

use miette::miette;

use super::manifest;
use super::source::{Crate, Source};

type Files = Vec<(&'static str, String)>;

const LIBRARY: &str = "\
//! This crate is only for tests, because everything in its folder is compiled with `--cfg madsim`.
//!
//! Keep your service in a crate outside this folder, and add it to the dependencies here by its path.
//! `tests/outbox.rs` shows how to run code in a simulation.
";

const CONFIG: &str = r#"# The simulator needs the first flag. With the second, the seed decides `tokio::select!`.
# Cargo reads this file only in this folder and below. Do not build for production here, and do not copy the flags to
# the configuration of a production build: with them, some crates replace their network and clock with simulated ones.
[build]
rustflags = ["--cfg", "madsim", "--cfg", "tokio_unstable"]
"#;

const PROFILE: &str = r#"# The dependencies contain a whole broker. These settings shorten its first build.
[profile.dev.package."*"]
debug = false
debug-assertions = false
incremental = false

# A run spends its time in these.
[profile.dev.package]
"#;

const OPTIMIZED_OWN: &str = "client evidence host invariants model protocol roles server sim sim-server storage";
const OPTIMIZED_OTHER: &str = "async-task bytes crc32c madsim naive-timer rand_chacha xxhash-rust";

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

/// An ordinary service on rdkafka and tokio, which the `trial` binary tests from outside.
pub(super) fn service(name: &str, source: &Source) -> miette::Result<Files> {
    let manifest = manifest::edit(include_str!("../../../template/billing.toml"), |manifest| {
        manifest["package"]["name"] = toml_edit::value(name);
        manifest["dev-dependencies"]["trial"] = toml_edit::value(source.dependency(Crate::Driver)?);
        Ok(())
    })?;
    let tests = include_str!("../../../template/faults.rs").replace("bin!(\"billing\")", &format!("bin!({name:?})"));
    Ok(vec![
        ("Cargo.toml", manifest),
        ("src/main.rs", include_str!("../../../template/billing.rs").into()),
        ("tests/faults.rs", tests),
        ("scenarios/first.toml", SCENARIO.into()),
        ("tests/first.rs", TEST.into()),
    ])
}

/// A service that runs inside the simulation.
pub(super) fn simulation(name: &str, source: &Source) -> miette::Result<Files> {
    let (trial, profile) = (source.dependency(Crate::Campaigns)?, profile(source));
    let manifest = format!(
        "[package]\nname = \"{name}\"\nversion = \"0.1.0\"\nedition = \"2024\"\npublish = false\n\n\
         [dev-dependencies]\n\
         # The simulator alone. For real clients and processes, see docs/own-repository.md.\n\
         trial = {trial}\n\
         serde = {{ version = \"1\", features = [\"derive\"] }}\n\
         tokio = {{ version = \"1\", features = [\"io-util\", \"macros\", \"rt\", \"sync\", \"time\"] }}\n\n\
         {profile}\n[workspace]\n"
    );
    Ok(vec![
        ("Cargo.toml", manifest),
        (".cargo/config.toml", CONFIG.into()),
        ("src/lib.rs", LIBRARY.into()),
        ("scenarios/first.toml", SCENARIO.into()),
        ("tests/first.rs", TEST.into()),
        ("scenarios/outbox.toml", include_str!("../../../template/outbox.toml").into()),
        ("tests/outbox.rs", include_str!("../../../template/outbox.rs").into()),
    ])
}

/// Adds what a crate needs for the simulation to the starter of a lab.
pub(crate) fn complete_starter(files: &mut scenarios::internal::Files, source: &Source) -> miette::Result<()> {
    // Cargo leaves a folder with a Cargo.toml out of a package, so a built-in lab needs the other name.
    let manifest = files.remove("Cargo.toml.in").or_else(|| files.remove("Cargo.toml"));
    let manifest = manifest.ok_or_else(|| miette!("the lab's starter has no Cargo.toml"))?;
    let trial = source.dependency(Crate::Campaigns)?.to_string();
    let mut manifest = String::from_utf8_lossy(&manifest).replace("{dependency}", &trial);
    for (header, addition) in [("[profile.dev.package", profile(source)), ("[workspace]", "[workspace]\n".into())] {
        if !manifest.contains(header) {
            manifest.extend(["\n", addition.as_str()]);
        }
    }
    files.insert("Cargo.toml".into(), manifest.into_bytes());
    files.insert(".cargo/config.toml".into(), CONFIG.into());
    Ok(())
}

fn profile(source: &Source) -> String {
    let own = OPTIMIZED_OWN.split(' ').map(|name| source.package(name));
    let optimized = own.chain(OPTIMIZED_OTHER.split(' ').map(String::from));
    let optimized: String = optimized.map(|name| format!("{name} = {{ opt-level = 1 }}\n")).collect();
    format!("{PROFILE}{optimized}")
}
