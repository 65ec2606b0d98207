//! The output of a failing or hanging `assert_scenario`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

const SEED: u64 = 17;

fn judge_by(judge: impl Fn() -> Result<(), String>) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/replication/leader-loses-power.toml");
    trial::assert_scenario_with(file, SEED..=SEED, |_| judge());
}

#[test]
#[ignore = "hangs until the test below kills it"]
fn hangs() {
    judge_by(|| {
        loop {
            std::thread::park();
        }
    });
}

#[test]
#[ignore = "fails, for the test below"]
fn fails_its_own_check() {
    judge_by(|| Err("an order was forgotten".into()));
}

/// The first line that a test of this file writes to standard error before it is killed.
fn first_line_of(test: &str) -> String {
    let program = std::env::current_exe().unwrap();
    let mut child = Command::new(program).args(["--ignored", "--exact", test]).stderr(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(child.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    line
}

#[test]
fn a_test_that_is_killed_has_logged_its_seed() {
    let line = first_line_of("early_output::hangs");
    assert!(line.contains("replay: TRIAL_SEED=17 cargo test early_output::hangs"), "{line}");
}

#[test]
fn a_failing_test_logs_its_replay_command_at_once() {
    let line = first_line_of("early_output::fails_its_own_check");
    let replay = "replay: TRIAL_SEED=17 cargo test early_output::fails_its_own_check";
    assert!(line.contains("an order was forgotten") && line.contains(replay), "{line}");
    let renamed = line.replace("early_output::fails_its_own_check", "no_order_is_forgotten");
    crate::quoted_output::assert_quoted("own-repository.md", 0, &renamed);
}

#[test]
fn a_failure_ends_with_its_explanation_and_its_replay_command() {
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "--nocapture", "early_output::fails_its_own_check"])
        .envs([("TRIAL_SHRINK", "0s"), ("RUST_BACKTRACE", "0")])
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    let end =
        "\nfailed: an order was forgotten\nreplay: TRIAL_SEED=17 cargo test early_output::fails_its_own_check\nnote: ";
    assert!(text.contains(end), "{text}");
}
