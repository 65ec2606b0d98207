//! Holds the direction of imports inside this crate, as `trial/tests/dependencies.rs` does between crates.
#![allow(clippy::disallowed_methods, reason = "the test reads this crate's sources")]

use std::path::{Path, PathBuf};

use regex_lite::Regex;

/// A module may name only those before it.
const LAYERS: &[&str] = &[
    "topic_settings",
    "warning",
    "failure",
    "counters",
    "throttle",
    "audit",
    "quotas",
    "authentication",
    "memory",
    "disks",
    "cluster",
    "remote",
    "replication",
    "coordinator",
    "share",
    "api",
    "network",
    "metrics",
    "node",
    "offline",
    "inventory",
];

fn sources(path: PathBuf) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(&path) else { return vec![path] };
    entries.flat_map(|entry| sources(entry.unwrap().path())).collect()
}

/// The top-level modules that a file names. `depth` is the number of `super::` that lead from it to the crate's root.
fn modules_named(text: &str, depth: usize) -> Vec<String> {
    let code: String = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let path = Regex::new(&format!(r"(?:crate::|(?:super::){{{depth},}})(\w+|\{{[^;]*\}})")).unwrap();
    let first_segment = Regex::new(r"(?:^|[{,])\s*(\w+)").unwrap();
    let paths = path.captures_iter(code.split("mod tests {").next().unwrap()).map(|found| found[1].to_owned());
    let names = |path: String| first_segment.captures_iter(&path).map(|found| found[1].to_owned()).collect::<Vec<_>>();
    paths.flat_map(names).collect()
}

#[test]
fn imports_run_one_way() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let layer_of = |module: &str| LAYERS.iter().position(|layer| *layer == module);
    let mut upward = Vec::new();
    for file in sources(root.clone()) {
        let path = file.strip_prefix(&root).unwrap().with_extension("");
        let segments: Vec<&str> = path.iter().map(|one| one.to_str().unwrap()).filter(|one| *one != "mod").collect();
        if matches!(segments[0], "lib" | "layers") {
            continue;
        }
        let own = layer_of(segments[0]).unwrap_or_else(|| panic!("add {} to LAYERS", segments[0]));
        let named = modules_named(&std::fs::read_to_string(&file).unwrap(), segments.len());
        let above = named.into_iter().filter(|module| layer_of(module).is_some_and(|layer| own < layer));
        upward.extend(above.map(|module| format!("{} imports {module}", path.display())));
    }
    assert_eq!(upward, [] as [String; 0]);
}

#[test]
fn every_form_of_import_is_detected() {
    let text = "use crate::api::Services;\nuse crate::{LATE,\n node};\nuse super::super::network;\nuse super::metrics;";
    assert_eq!(modules_named(text, 2), ["api", "LATE", "node", "network"]);
}
