//! The default output of a run fits one screen; `--trace` has the rest.

use std::path::Path;
use std::process::Command;

const LINES_MAX: usize = 30;
const COLUMNS_MAX: usize = 100;

/// The standard output of `trial`, as `cargo run` would start it in `folder`.
fn trial(arguments: &[&str], folder: &Path, exit: i32) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_trial"));
    let output = command.args(arguments).current_dir(folder).env("CARGO", "cargo").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(exit), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text
}

fn assert_one_screen_with(text: &str, parts: &[&str]) {
    assert!(text.lines().count() <= LINES_MAX, "too many lines:\n{text}");
    assert!(text.lines().all(|line| line.chars().count() <= COLUMNS_MAX), "a line is too long:\n{text}");
    let mut rest = text;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("\"{part}\" is missing or out of order:\n{text}")).1;
    }
}

#[test]
fn the_first_run_shows_its_fault_the_failover_the_verdict_and_what_to_try_next() {
    let home = tempfile::tempdir().unwrap();
    let text = trial(&[], home.path(), 0);
    let parts =
        ["seed 1", "s: crash of leader", "becomes leader of", "joins the ISR", "report ", "As expected.", "Try next"];
    assert_one_screen_with(&text, &parts);
    assert!(
        text.contains("slowest acknowledgement") && !text.contains("unknown") && !text.contains("quorum"),
        "{text}"
    );
    let report = text.lines().find_map(|line| line.strip_prefix("report ")).unwrap();
    assert!(home.path().join(report.trim()).exists());
}

#[test]
fn one_run_is_short_and_trace_shows_the_rest() {
    let home = tempfile::tempdir().unwrap();
    let arguments = ["run", "acks-one-loses"];
    let text = trial(&arguments, home.path(), 0);
    assert_one_screen_with(&text, &["fault for ", "becomes leader of", "--trace", "As expected", "were lost when"]);
    // Scripts read these lines.
    for start in ["acknowledged records survive ", "reached ", "records ", "digest ", "replay "] {
        assert!(text.lines().any(|line| line.starts_with(start)), "{start}: {text}");
    }
    let full = trial(&[&arguments[..], &["--trace"]].concat(), home.path(), 0);
    for part in ["joins the quorum", "one leader per epoch", "transactions are atomic"] {
        assert!(full.contains(part) && !text.contains(part), "{part}: {text}");
    }
}

#[test]
fn a_failure_ends_with_its_explanation_and_its_replay_command() {
    let home = tempfile::tempdir().unwrap();
    let run = ["run", "leader-loses-power", "--plant", "ack-before-replication"];
    assert_one_screen_with(&trial(&run, home.path(), 1), &["violation: broker"]);
    for more in [&[][..], &["--trace"], &["--report", "runs", "--twice"], &["--seeds", "2"]] {
        let text = trial(&[&run[..], more].concat(), home.path(), 1);
        let (_, ending) = text.rsplit_once("Not as expected:\n").unwrap();
        let lines: Vec<&str> = ending.lines().collect();
        let (replay, explanation) = lines.split_last().unwrap();
        assert_eq!(*replay, "replay    trial run leader-loses-power --seed 1 --plant ack-before-replication");
        assert!(
            explanation[0].starts_with("- violated: writes are as durable as their acks require (event "),
            "{text}"
        );
        assert!(explanation.iter().all(|line| line.starts_with(['-', ' '])), "{text}");
    }
}
