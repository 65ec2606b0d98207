//! `trial new`: the crate that it makes, as far as that shows without a build. `.ci/outside` builds one.

use std::path::Path;
use std::process::{Command, Output};

fn new(folder: &Path) -> Output {
    Command::new(env!("CARGO_BIN_EXE_trial")).arg("new").arg(folder).output().unwrap()
}

#[test]
fn a_new_crate_has_a_passing_scenario() {
    let home = tempfile::tempdir().unwrap();
    let folder = home.path().join("a b/my-trial");
    let made = new(&folder);
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    assert!(String::from_utf8_lossy(&made.stdout).contains("a b/my-trial' && cargo test"));
    trial::assert_scenario_seeds(folder.join("scenarios/first.toml"), 1..=5);
    let manifest: toml::Table = std::fs::read_to_string(folder.join("Cargo.toml")).unwrap().parse().unwrap();
    assert_eq!(manifest["package"]["name"].as_str(), Some("my-trial"));
    assert_eq!(manifest["dev-dependencies"]["trial"]["package"].as_str(), Some("campaigns"));
    let trial = manifest["dev-dependencies"]["trial"]["path"].as_str().unwrap();
    assert_eq!(Path::new(trial), Path::new(env!("CARGO_MANIFEST_DIR")).join("campaigns").canonicalize().unwrap());
}

#[test]
fn an_existing_folder_or_an_invalid_crate_name_is_refused() {
    let home = tempfile::tempdir().unwrap();
    let folder = home.path().join("mine");
    std::fs::create_dir(&folder).unwrap();
    let refused = new(&folder);
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("already exists"));
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 0);
    assert_eq!(new(&home.path().join("9 lives")).status.code(), Some(2), "no name for a crate");
    assert_eq!(new(&home.path().join("trial")).status.code(), Some(2), "the name of its dependency");
}
