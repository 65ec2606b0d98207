//! A run's history, exported and judged by `trial check` as any other, comes out as it did in the run.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use invariants::Outcome;
use runner::Runner;
use trial::Options;

/// Runs a scenario, exports its history, and checks that with `trial check`.
#[track_caller]
fn comes_out_alike(source: &str, seed: u64) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(source);
    #[allow(clippy::disallowed_methods, reason = "a test reads the project's own files")]
    let text = std::fs::read_to_string(file).unwrap();
    let scenario = scenarios::Spec::parse(source, &text).unwrap();
    let finished = Runner::new(&scenario).options(&Options { source: source.into(), ..Options::default() }).run(seed);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    let mut lines = Vec::new();
    finished.history.write(&mut lines).unwrap();
    #[allow(clippy::disallowed_methods, reason = "a test writes the history that it exports")]
    std::fs::write(&path, lines).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_trial")).arg("check").arg(&path).arg("--json").output().unwrap();
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let exported: BTreeMap<&str, &str> = report["promises"]
        .as_array()
        .unwrap()
        .iter()
        .map(|promise| (promise["name"].as_str().unwrap(), promise["verdict"].as_str().unwrap()))
        .collect();
    let own: BTreeMap<&str, &str> = finished
        .run
        .verdicts
        .iter()
        .filter(|verdict| exported.contains_key(verdict.promise))
        .map(|verdict| (verdict.promise, verdict.outcome.name()))
        .collect();
    assert_eq!(own, exported, "{source}, seed {seed}");
    assert!(own.values().any(|verdict| *verdict == Outcome::Kept.name()), "{source}, seed {seed}: {own:?}");
}

#[test]
fn an_exported_history_gets_the_verdict_of_its_run_with_or_without_a_loss() {
    comes_out_alike("replication/leader-loses-power.toml", 1);
    comes_out_alike("replication/acks-one-loses.toml", 1);
    comes_out_alike("storage/every-broker-loses-power-at-once.toml", 2);
}

#[test]
fn the_check_command_gives_the_documented_verdicts_and_exit_codes() {
    let check = |side: &str, name: &str| {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../invariants/tests/histories");
        let file = root.join(side).join(format!("{name}.jsonl"));
        let output = Command::new(env!("CARGO_BIN_EXE_trial")).arg("check").arg(file).arg("--json").output().unwrap();
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        (output.status.code().unwrap(), report)
    };
    let (code, report) = check("illegal", "lost-write");
    assert_eq!((code, &report["verdict"]), (1, &"broken".into()));
    let lost =
        report["findings"].as_array().unwrap().iter().find(|finding| finding["anomaly"] == "lost-write").unwrap();
    assert_eq!((&lost["verdict"], &lost["key"]), (&"broken".into(), &"a/0".into()));
    assert_eq!(lost["operations"], serde_json::json!([2, 3, 9]));
    assert!(lost["why"].as_str().unwrap().starts_with("11 was acknowledged at offset 1 of a/0 and is lost"));
    let (code, report) = check("legal", "lost-write.acks-one");
    assert_eq!((code, &report["verdict"]), (0, &"allowed".into()));
    let (code, report) = check("legal", "lost-write");
    assert_eq!((code, &report["verdict"], &report["findings"]), (0, &"kept".into(), &serde_json::json!([])));
}

#[test]
fn a_history_on_stdin_with_nothing_to_check_has_an_unknown_verdict() {
    use std::io::Write;
    let mut child = Command::new(env!("CARGO_BIN_EXE_trial"))
        .args(["check", "-"])
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let text = concat!(
        "{\"history\":1}\n",
        "{\"index\":0,\"process\":1,\"type\":\"invoke\",\"f\":\"assign\",\"value\":[\"a/0\"]}\n",
        "{\"index\":1,\"process\":1,\"type\":\"ok\",\"f\":\"assign\",\"value\":[\"a/0\"]}\n",
    );
    child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stdout).contains("verdict   unknown"));
}
