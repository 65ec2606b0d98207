//! Every parser that reads what others wrote, each as one function over bytes: it may refuse them, and must neither
//! panic nor ask for more memory than its limits say.
//!
//! ```text
//!  seeds ──▶ tests/mutations           the seeds, and thousands of changes to them, on any compiler
//!        ──▶ libfuzzer/fuzz_targets/   the same functions under cargo-fuzz, guided by coverage
//! ```
//! Command-line values (seeds, shards, spans, bug names) are parsed by the binary `trial`, and tested there.

mod broker;
mod conform;
#[allow(dead_code, clippy::unwrap_used, clippy::expect_used, reason = "the storage tests own it, and inject faults")]
#[path = "../../../broker/storage/tests/log/disk.rs"]
mod disk;
mod schemas;
mod security;
mod trial;
mod wire;

/// One parser.
pub struct Parser {
    /// Also of its target.
    pub name: &'static str,
    /// The folder of the project that has its seeds.
    pub seeds: &'static str,
    pub parse: fn(&[u8]),
}

const fn parser(name: &'static str, seeds: &'static str, parse: fn(&[u8])) -> Parser {
    Parser { name, seeds, parse }
}

/// All of them.
pub const PARSERS: &[Parser] = &[
    parser("requests", "checks/parsers/seeds/requests", wire::requests),
    parser("answers", "checks/parsers/seeds/answers", wire::answers),
    parser("records", "checks/parsers/seeds/records", wire::records),
    parser("logs", "checks/parsers/seeds/logs", broker::logs),
    parser("journals", "checks/parsers/seeds/journals", broker::journals),
    parser("objects", "checks/parsers/seeds/objects", broker::objects),
    parser("metadata", "checks/parsers/seeds/metadata", broker::metadata),
    parser("state", "checks/parsers/seeds/state", broker::state),
    parser("config", "checks/parsers/seeds/config", broker::config),
    parser("logins", "checks/parsers/seeds/logins", security::logins),
    parser("security_settings", "checks/parsers/seeds/security_settings", security::security_settings),
    parser("stores", "broker/tls/tests/stores", security::stores),
    parser("tales", "scenarios", trial::scenario_files),
    parser("settings", "checks/parsers/seeds/settings", trial::settings),
    parser("words", "checks/parsers/seeds/words", trial::words),
    parser("test_files", "checks/parsers/seeds/test_files", trial::test_files),
    parser("schemas", "checks/parsers/seeds/schemas", schemas::schemas),
    parser("imports", "examples/cluster", trial::imports),
    parser("histories", "invariants/tests/histories", trial::histories),
    parser("runs", "checks/parsers/seeds/runs", trial::runs),
    parser("recordings", "checks/parsers/seeds/recordings", trial::recordings),
    parser("disks", "checks/parsers/seeds/disks", trial::disks),
    parser("programs", "checks/parsers/seeds/programs", conform::programs),
    parser("replies", "checks/parsers/seeds/replies", conform::replies),
];

/// Shows bytes to the parser of this name.
///
/// # Panics
/// If there is none, or it does.
pub fn parse(name: &str, data: &[u8]) {
    let parser = PARSERS.iter().find(|parser| parser.name == name);
    let Some(parser) = parser else { panic!("no parser is called {name}") };
    (parser.parse)(data);
}
