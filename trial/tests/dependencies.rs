//! Which crate may depend on which, and which module may import which.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The folder of each crate, and the crates of the workspace that it may depend on.
const ALLOWED: &[(&str, &str)] = &[
    ("broker/assignors", ""),
    ("broker/bucket", "model host"),
    ("broker/cli", "commands version server model protocol host client security tls"),
    ("broker/client", "model assignors protocol security host"),
    ("broker/commands", "model protocol host tls bucket storage client config server figures help"),
    ("broker/compression", ""),
    ("broker/config", "model protocol roles security"),
    ("broker/help", ""),
    ("broker/host", "model"),
    ("broker/model", ""),
    ("broker/protocol", "model compression"),
    ("broker/roles", "model assignors"),
    ("broker/security", "model"),
    ("broker/server", "model protocol roles security host storage client config"),
    ("broker/storage", "model compression host"),
    ("broker/tls", "model host tls-core"),
    ("broker/tls-core", "model"),
    ("broker/version", ""),
    (
        "checks/parsers",
        "model protocol roles host storage client security tls config conform evidence scenarios invariants \
         reports campaigns schemas trial",
    ),
    ("evidence", "model"),
    ("examples/mistakes", "campaigns"),
    ("examples/orders", "campaigns client"),
    ("examples/outbox", "campaigns"),
    ("examples/own-tale", "evidence scenarios trial"),
    ("invariants", "model evidence"),
    ("reports", "model evidence invariants scenarios page"),
    ("reports/figures", "page"),
    ("reports/page", ""),
    ("scenarios", "model config evidence"),
    ("sim", "model host evidence"),
    (
        "trial",
        "allocator sim-server runner campaigns gateway audit conform model protocol roles host storage client \
         security server tls figures page evidence sim scenarios invariants reports tracer version help driver \
         schemas",
    ),
    ("trial/allocator", "sim"),
    ("trial/audit", "model protocol evidence invariants page schemas"),
    ("trial/campaigns", "model host client server evidence sim scenarios invariants reports runner"),
    ("trial/conform", "model compression host"),
    ("trial/driver", ""),
    (
        "trial/gateway",
        "model compression protocol host client security server tls-core evidence sim scenarios invariants reports \
         audit runner tracer schemas",
    ),
    (
        "trial/runner",
        "model protocol host client security server storage evidence sim sim-server scenarios invariants reports \
         audit conform",
    ),
    ("trial/schemas", "model"),
    ("trial/sim-server", "server sim"),
    ("trial/tracer", ""),
];

/// What only the simulated world may name.
const WORLD_ONLY: &[&str] = &["madsim", "madsim-tokio"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn manifest(folder: &str) -> toml::Table {
    let path = root().join(folder).join("Cargo.toml");
    #[allow(clippy::disallowed_methods, reason = "a test reads the project's own files")]
    let text = std::fs::read_to_string(&path).unwrap();
    text.parse().unwrap()
}

/// Every crate that a manifest names, in whichever of its tables, by its package name.
fn named(manifest: &toml::Table) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (key, value) in manifest {
        match value {
            toml::Value::Table(table) if key.ends_with("dependencies") => {
                for (name, of) in table {
                    names.insert(of.get("package").and_then(toml::Value::as_str).unwrap_or(name).to_owned());
                }
            }
            // `[target.'cfg(…)'.dependencies]` and the like; features name what is a dependency anyway.
            toml::Value::Table(table) if key != "features" => names.extend(named(table)),
            _ => {}
        }
    }
    names
}

#[test]
fn each_crate_has_only_its_allowed_dependencies() {
    let name = |folder| manifest(folder)["package"]["name"].as_str().unwrap().to_owned();
    let own: BTreeSet<String> = ALLOWED.iter().map(|(folder, _)| name(folder)).collect();
    for (folder, allowed) in ALLOWED {
        for name in named(&manifest(folder)).intersection(&own) {
            assert!(allowed.split(' ').any(|one| one == name), "{folder} may not depend on {name}");
        }
    }
}

#[test]
fn the_table_lists_every_crate_of_the_workspace() {
    let workspace = manifest(".");
    let members = workspace["workspace"]["members"].as_array().unwrap();
    let members: BTreeSet<&str> = members.iter().map(|member| member.as_str().unwrap()).collect();
    assert_eq!(members, ALLOWED.iter().map(|(folder, _)| *folder).collect());
}

#[test]
fn only_sim_depends_on_madsim() {
    for (folder, _) in ALLOWED {
        let names = named(&manifest(folder));
        let worldly = WORLD_ONLY.iter().find(|name| names.contains(**name));
        assert!(*folder == "sim" || worldly.is_none(), "{folder}/Cargo.toml names {worldly:?}");
    }
}

#[test]
fn no_code_of_the_broker_names_the_simulator() {
    let words = |line: &str| {
        line.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| matches!(word, "sim" | "madsim"))
    };
    let mut folders = vec![root().join("broker")];
    let mut files = 0;
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                files += 1;
                #[allow(clippy::disallowed_methods, reason = "a test reads the project's own files")]
                let text = std::fs::read_to_string(&path).unwrap();
                for (number, line) in (1..).zip(text.lines()) {
                    let code = line.split("//").next().unwrap_or("");
                    assert!(!words(code), "{}:{number} names the simulation: {line}", path.display());
                }
            }
        }
    }
    assert!(files > 20, "the broker has files");
}

/// Crates that draw chance, read clocks or start threads of their own.
const UNREPEATABLE: &[&str] = &[
    "rand",
    "rand_core",
    "getrandom",
    "fastrand",
    "ahash",
    "oorandom",
    "chrono",
    "time",
    "quanta",
    "rayon",
    "crossbeam",
];

/// The names of all crates in the output of `cargo tree` with these arguments.
fn dependency_tree(arguments: &[&str]) -> BTreeSet<String> {
    tree_lines(arguments).iter().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

/// The same with their versions and features.
fn tree_lines(arguments: &[&str]) -> BTreeSet<String> {
    let tree = std::process::Command::new(env!("CARGO"))
        .args(["tree", "--offline", "--prefix", "none", "--format", "{p} {f}"])
        .args(arguments)
        .current_dir(root())
        .output()
        .unwrap();
    assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
    let tree = String::from_utf8(tree.stdout).unwrap();
    tree.lines().map(|line| line.replace(" (*)", "")).collect()
}

/// Cargo.lock holds `half` at 2.4 for this: later versions enable a feature of `zerocopy`.
#[test]
fn the_tests_share_the_build_of_the_programs() {
    let changed = &tree_lines(&["--edges", "normal,build"]) - &tree_lines(&["--workspace"]);
    assert!(changed.is_empty(), "tests enable more features of {changed:?}: add those in broker/cli/Cargo.toml");
}

#[test]
fn nothing_inside_a_broker_brings_its_own_randomness_clock_or_threads() {
    // ring has a random number generator, which clippy.toml forbids.
    let names = dependency_tree(&["--package", "server", "--edges", "normal", "--prune", "ring"]);
    assert!(names.contains("proto-kafka"), "the tree is that of the broker: {names:?}");
    // p521 only verifies signatures. It needs the traits of rand_core, which has no source of randomness.
    let others = dependency_tree(&["--package", "server", "--edges", "normal", "--prune", "ring", "--prune", "p521"]);
    let is_used = |name: &str| if name == "rand_core" { others.contains(name) } else { names.contains(name) };
    let found: Vec<&&str> = UNREPEATABLE.iter().filter(|name| is_used(name)).collect();
    assert!(found.is_empty(), "{found:?}");
}

/// Crates that only the `trial` binary needs.
const CLI_ONLY: &[&str] =
    &["apache-avro", "boon", "clap", "figures", "hyper", "indicatif", "libmimalloc-sys", "protox", "signal-hook"];

#[test]
fn a_crate_that_only_runs_scenarios_builds_no_http_server_and_no_argument_parser() {
    let binary = dependency_tree(&["--package", "trial", "--edges", "normal"]);
    let library = dependency_tree(&["--package", "trial", "--edges", "normal", "--no-default-features"]);
    let example = dependency_tree(&["--package", "own-tale", "--edges", "normal,build,dev"]);
    assert!(library.contains("server") && example.contains("server"), "the trees are incomplete");
    for name in CLI_ONLY {
        assert!(binary.contains(*name), "the binary no longer uses {name}: remove it from CLI_ONLY");
        assert!(!library.contains(*name), "the library depends on {name}: move it to the feature `cli`");
        assert!(!example.contains(*name), "examples/own-tale depends on {name}");
    }
}

#[test]
fn a_crate_that_simulates_its_own_code_builds_no_gateway() {
    let names = dependency_tree(&["--package", "outbox", "--edges", "normal,build,dev"]);
    assert!(names.contains("server"), "the tree is incomplete");
    for name in ["gateway", "tracer", "rustls", "owo-colors"] {
        assert!(!names.contains(name), "examples/outbox depends on {name}");
    }
}

/// Every user compiles it before the first verdict.
#[test]
fn the_driver_builds_only_a_json_parser() {
    let names = dependency_tree(&["--package", "driver", "--edges", "normal,build", "--prune", "serde_json"]);
    assert_eq!(names, ["driver".to_owned()].into());
    assert!(!dependency_tree(&["--package", "driver", "--edges", "normal,build"]).contains("syn"));
}

/// `cargo run` builds it with the features that the broker needs too.
#[test]
fn the_trial_binary_needs_no_openssl() {
    let users = dependency_tree(&["--workspace", "--edges", "normal,build", "--invert", "openssl-sys"]);
    assert!(users.contains("broker") && !users.contains("trial"), "{users:?}");
}

/// The modules of the runner, lowest layer first.
const RUNNER_LAYERS: &[&str] = &[
    "size", "files", "cluster", "view", "fork", "real", "nodes", "aimed", "workload", "old", "faults", "results",
    "driver", "subject",
];

#[test]
fn a_module_of_the_runner_imports_only_from_lower_layers() {
    let layer = |module: &str| RUNNER_LAYERS.iter().position(|name| *name == module);
    let mut seen = BTreeSet::new();
    for (path, code) in crate::sources::below("trial/runner/src") {
        let Some(own) = path.split(['/', '.']).nth(3).and_then(layer) else { continue };
        seen.insert(own);
        for import in code.replace("pub use crate::released", "").split("crate::").skip(1) {
            // rustfmt joins `use crate::a; use crate::b;` into one list.
            let list = import.strip_prefix('{').and_then(|list| list.split_once('}'));
            for name in list.map_or(vec![import], |(names, _)| names.split(", ").collect()) {
                let module = name.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap();
                assert!(layer(module).is_some_and(|used| used <= own), "{path} may not import crate::{module}");
            }
        }
    }
    assert_eq!(seen.len(), RUNNER_LAYERS.len(), "RUNNER_LAYERS names a module that does not exist");
}

#[test]
fn a_crate_with_debug_assertions_is_tested_with_them() {
    let workspace = manifest(".");
    for (folder, _) in ALLOWED {
        let profile = workspace["profile"]["dev"]["package"].get(manifest(folder)["package"]["name"].as_str().unwrap());
        let are_on = profile.and_then(|profile| profile.get("debug-assertions")?.as_bool()) == Some(true);
        let sources = Some(format!("{folder}/src")).filter(|sources| root().join(sources).is_dir());
        for (path, code) in crate::sources::below(sources.as_deref().unwrap_or(folder)) {
            assert!(are_on || !code.contains("debug_assert"), "{path}: use `assert!`, or turn them on in Cargo.toml");
        }
    }
}

/// Clippy cannot tell a re-export from its item.
#[test]
fn only_released_modules_use_the_earlier_names() {
    for (path, code) in
        ["broker", "invariants", "reports", "scenarios", "trial"].into_iter().flat_map(crate::sources::below)
    {
        let code = code.replace("ExtendedKeyUsage", "");
        let name = ["Extended", "_extended", "extended_api", ".extended()", "SUPPORTED."]
            .into_iter()
            .find(|name| code.contains(name));
        assert!(path.ends_with("/released.rs") || name.is_none(), "{path} uses {name:?}: see its crate's released.rs");
    }
}
