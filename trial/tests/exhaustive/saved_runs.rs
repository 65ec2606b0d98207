//! A saved failure can be repeated in another place, and with another build.
#![allow(clippy::disallowed_methods, reason = "a test moves and edits what a command wrote")]

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::debugging::{json, trial};

const FAILING: &str = "one-election --plant leader-without-new-epoch";

/// Runs a command that fails, and moves the folder that it has saved below `runs` to `saved`.
fn hand_on(command: &str) -> (TempDir, Value) {
    let home = tempfile::tempdir().unwrap();
    let result = json(home.path(), &format!("{command} runs"), 1);
    let mut entries = std::fs::read_dir(home.path().join("runs")).unwrap().map(|entry| entry.unwrap().path());
    std::fs::rename(entries.find(|path| path.is_dir()).unwrap(), home.path().join("saved")).unwrap();
    std::fs::remove_dir_all(home.path().join("runs")).unwrap();
    (home, result)
}

/// Makes the saved run look like one of another build, with this field changed.
fn from_another_build(home: &Path, key: &str, value: Value) {
    let file = home.join("saved/run.jsonl");
    let text = std::fs::read_to_string(&file).unwrap();
    let (head, rest) = text.split_once('\n').unwrap();
    let mut head: Value = serde_json::from_str(head).unwrap();
    head["saved"]["commit"] = "0123abcd".into();
    head["saved"][key] = value;
    std::fs::write(file, format!("{head}\n{rest}")).unwrap();
}

#[test]
fn the_folder_or_its_scenario_alone_repeats_the_run_with_all_its_options() {
    let options = "--set producers.0.rate=7/s --fork 'event 100: seed 7' --keep-going";
    for seed in [3, u64::MAX] {
        let (home, run) = hand_on(&format!("run {FAILING} --seed {seed} {options} --report"));
        let (home, digest) = (home.path(), run["digest"].as_str().unwrap());
        let text = std::fs::read_to_string(home.join("saved/scenario.toml")).unwrap();
        std::fs::write(home.join("alone.toml"), text.replace('\n', "\r\n")).unwrap();
        for command in ["replay saved", "run saved --twice", "run alone.toml", "report alone.toml"] {
            let (out, notes) = trial(home, command, 1);
            assert!(out.contains(digest) && notes.contains("--set producers.0.rate=7/s"), "{command}: {out}{notes}");
        }
        let again = json(home, "run saved", 1);
        assert_eq!(json(home, &again["replay"].as_str().unwrap()["trial ".len()..], 1)["digest"], digest);
        let (_, notes) = trial(home, &format!("run alone.toml --seed {seed}"), 0);
        assert!(notes.contains("in its planted bug, forks"), "{notes}");
        std::fs::write(home.join("alone.toml"), text.replace("7/s", "8/s")).unwrap();
        assert!(trial(home, "run alone.toml", 1).1.contains("in its scenario"));
    }
}

#[test]
fn an_exploration_failure_is_shrunk_with_its_forks_even_if_its_step_moves() {
    let (home, found) =
        hand_on("explore one-produce --plant forget-producers-on-restart --faults crash --jobs 1 --out");
    assert!(trial(home.path(), "shrink saved --runs 3", 1).0.contains("--fork 'step "));
    assert!(trial(home.path(), "replay runs/saved-small", 0).0.contains("expects this violation"));
    let (_, fork) = found["failures"][0]["replay"].as_str().unwrap().split_once("'step ").unwrap();
    let step: u64 = fork.split_once(':').unwrap().0.parse().unwrap();
    from_another_build(home.path(), "forks", [format!("step {}: crash", step - 3)].into());
    assert!(trial(home.path(), "replay saved", 1).1.contains("found it"));
}

#[test]
fn a_random_scenario_is_repeated_even_if_it_was_not_shrunk() {
    let (home, _) = hand_on("fuzz --profile calm --seeds 1 --plant ack-wrong-offset --no-shrink --out");
    assert!(trial(home.path(), "replay saved", 1).1.contains("the same digest"));
    trial(home.path(), "why saved --no-forks", 0);
}

#[test]
fn another_build_names_the_first_and_tries_further_seeds() {
    // It fails only if the broker that crashes is the leader.
    let run = format!("run {FAILING} --set 'faults.0.crash=any 1 brokers' --set expect.reach=[]");
    let (out, _) = trial(Path::new("."), &format!("{run} --seeds 20 --json"), 1);
    let seed =
        |passes: bool| 1 + out.lines().position(|line| line.contains(&format!("\"as_expected\":{passes}"))).unwrap();
    let (home, _) = hand_on(&format!("{run} --seed {} --report", seed(false)));
    from_another_build(home.path(), "seed", seed(true).into());
    // This rewrites the folder.
    trial(home.path(), "report saved", 1);
    for (command, exit) in
        [("replay saved", 1), ("run saved/scenario.toml", 1), ("shrink saved --runs 2", 1), ("why saved --no-forks", 0)]
    {
        let (out, notes) = trial(home.path(), command, exit);
        assert!(notes.contains("commit 0123abcd") && notes.contains("found it"), "{command}: {notes}");
        assert!(out.contains("one leader per epoch"), "{command}: {out}");
    }
}

#[test]
fn a_failure_that_does_not_reproduce_is_not_a_pass() {
    let (home, _) = hand_on("run one-produce --plant ack-wrong-offset --report");
    from_another_build(home.path(), "plant", Value::Null);
    assert!(trial(home.path(), "replay saved --report saved", 1).0.contains("- not reproduced in "));
    assert!(trial(home.path(), "why saved", 2).1.contains("commit 0123abcd"));
    from_another_build(home.path(), "plant", "of-a-later-release".into());
    assert!(trial(home.path(), "run saved", 2).1.contains("commit 0123abcd"));
}

#[test]
fn an_assertion_repeats_a_saved_failure_and_saves_its_own() {
    let (home, run) = hand_on("run one-produce --seed 4 --plant ack-wrong-offset --report");
    let panic = std::panic::catch_unwind(|| trial::assert_scenario(home.path().join("saved/scenario.toml")));
    let message = panic.unwrap_err().downcast::<String>().unwrap();
    let folder = message.lines().find_map(|line| line.strip_prefix("saved: ")).unwrap();
    assert_eq!(json(Path::new("."), &format!("run {}", trial::quoted(folder)), 1)["digest"], run["digest"]);
}

#[test]
fn a_failure_of_a_check_in_a_test_names_that_test() {
    let home = tempfile::tempdir().unwrap();
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--ignored", "--exact", "early_output::fails_its_own_check"]);
    test.env("TRIAL_SHRINK", "0s").env("TRIAL_RUNS", home.path()).output().unwrap();
    assert!(trial(home.path(), "run */*/scenario.toml", 2).1.contains("TRIAL_SEED=17 cargo test"));
}

#[test]
fn runs_of_earlier_releases_still_open() {
    let (home, root) = (tempfile::tempdir().unwrap(), Path::new(env!("CARGO_MANIFEST_DIR")));
    for name in ["run.jsonl", "scenario.toml"] {
        std::fs::copy(root.join("tests/releases/85fcbc68/saved-run").join(name), home.path().join(name)).unwrap();
    }
    for (command, exit) in
        [("run scenario.toml", 1), ("why . --no-forks", 0), ("shrink . --runs 2", 1), ("report .", 1), ("replay .", 1)]
    {
        let (out, notes) = trial(home.path(), command, exit);
        assert!(out.contains("one leader per epoch"), "{command}: {out}");
        assert!((out + &notes).contains("release 0.1.3 or earlier"), "{command}: {notes}");
    }
    trial(home.path(), "inspect .", 0);
    // This one is older than the first release. Its events no longer parse, but a replay needs none.
    std::fs::copy(root.join("../checks/parsers/seeds/runs/clients-crash.jsonl"), home.path().join("older.jsonl"))
        .unwrap();
    assert!(trial(home.path(), "replay older.jsonl", 0).1.contains("a different run"));
}

/// Without `run.jsonl`, only the manifest says which bug to plant.
#[test]
fn the_manifest_of_release_0_1_4_is_still_read() {
    let home = tempfile::tempdir().unwrap();
    let saved = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases/8b8e7242/saved-run");
    let commands = ["why . --no-forks", "report .", "replay ."];
    for (name, commands) in [("scenario.toml", &["run scenario.toml"][..]), ("run.jsonl", &commands)] {
        std::fs::copy(saved.join(name), home.path().join(name)).unwrap();
        for command in commands {
            let (out, notes) = trial(home.path(), command, i32::from(!command.starts_with("why")));
            assert!(out.contains("one leader per epoch") && !out.contains("not reproduced"), "{command}: {out}");
            assert!(!(out + &notes).contains("release 0.1.3 or earlier"), "{command}: {notes}");
        }
    }
}

#[test]
fn files_of_one_name_keep_separate_reports() {
    let home = tempfile::tempdir().unwrap();
    for title in ["one", "other"] {
        let rest = "teaches = 'T'\ntopics = [{ name = 't' }]\nproducers = [{ topic = 't', for = '100ms' }]";
        std::fs::create_dir(home.path().join(title)).unwrap();
        std::fs::write(home.path().join(title).join("x.toml"), format!("title = '{title}'\n{rest}")).unwrap();
    }
    trial(home.path(), "run one/x.toml other/x.toml --report r", 0);
    for (folder, title) in [("r/x-1", "\"one\""), ("r/2/x-1", "\"other\"")] {
        assert!(std::fs::read_to_string(home.path().join(folder).join("scenario.toml")).unwrap().contains(title));
    }
}
