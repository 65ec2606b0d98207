//! What a test tells past the capture of `cargo test`, so that whoever is killed in the middle has told it.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

const SEED: u64 = 17;

fn judge_by(judge: impl Fn() -> Result<(), String>) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/replication/leader-loses-power.toml");
    trial::assert_scenario_with(file, SEED..=SEED, |_| judge());
}

#[test]
#[ignore = "stands still until it is killed, by the test below"]
fn stands_still() {
    judge_by(|| {
        loop {
            std::thread::park();
        }
    });
}

#[test]
#[ignore = "fails, for the test below"]
fn breaks_a_promise_of_its_own() {
    judge_by(|| Err("an order was forgotten".into()));
}

/// The first line that a test of this file tells on standard error before it is killed.
fn told_by(test: &str) -> String {
    let program = std::env::current_exe().unwrap();
    let mut child = Command::new(program).args(["--ignored", "--exact", test]).stderr(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(child.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    line
}

#[test]
fn a_test_that_is_killed_has_told_its_seed() {
    let line = told_by("early_output::stands_still");
    assert!(line.contains("to repeat it: TRIAL_SEED=17 cargo test early_output::stands_still"), "{line}");
}

#[test]
fn a_test_that_fails_tells_at_once_what_repeats_it() {
    let line = told_by("early_output::breaks_a_promise_of_its_own");
    let repeats = "replay: TRIAL_SEED=17 cargo test early_output::breaks_a_promise_of_its_own";
    assert!(line.contains("an order was forgotten") && line.contains(repeats), "{line}");
}
