//! The scenario that `trial new` writes. The quick tier tests its other files, and `.ci/outside` builds them.

use std::process::Command;

#[test]
fn a_new_crate_has_a_passing_scenario() {
    let home = tempfile::tempdir().unwrap();
    let folder = home.path().join("my-trial");
    let made = Command::new(env!("CARGO_BIN_EXE_trial")).arg("new").arg(&folder).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    trial::assert_scenario_seeds(folder.join("scenarios/first.toml"), 1..=5);
}
