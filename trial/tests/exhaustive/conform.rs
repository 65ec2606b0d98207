//! Our broker against Apache Kafka's recorded responses, and the command `trial conform`.
#![allow(clippy::disallowed_methods, reason = "the tests read and write files of programs")]

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use conform::{Alteration, Broker, Case, Coverage, Finding, Intended, Pace, compare, explain, read_cases};
use protocol::{APIS, Listeners};
use trial::SimulatedBroker;

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/conform/recorded");
const RECORDED_BYTES_MAX: usize = 5_000_000;

fn recorded() -> Vec<Case> {
    let read = |entry: std::io::Result<std::fs::DirEntry>| std::fs::read_to_string(entry.unwrap().path()).unwrap();
    let texts: BTreeSet<String> = std::fs::read_dir(RECORDED).unwrap().map(read).collect();
    assert!(texts.iter().map(String::len).sum::<usize>() < RECORDED_BYTES_MAX);
    texts.iter().flat_map(|text| read_cases(text).unwrap()).collect()
}

#[test]
fn the_broker_responds_like_kafka_except_for_intended_differences() {
    let intended = Intended::ours();
    let (mut coverage, mut occurred, mut unlisted) = (Coverage::default(), BTreeSet::new(), Vec::new());
    for case in recorded() {
        let (expected, actual) =
            (case.expected.as_ref().unwrap(), SimulatedBroker.run(&case.program, Pace::Fast).unwrap());
        let comparison = compare(&case.program, expected, &actual, &intended);
        coverage.add(&case.program, expected, &actual, &comparison);
        occurred.extend(comparison.intended);
        if let Some(difference) = comparison.differences.into_iter().next() {
            let heading = format!("{}: {}", case.name, difference.signature());
            unlisted.push(format!("{heading}\n{}", explain(&Finding { case, actual, difference })));
        }
    }
    assert!(
        unlisted.is_empty(),
        "{} programs differ:\n{}",
        unlisted.len(),
        unlisted[..unlisted.len().min(5)].join("\n")
    );

    let gone: Vec<_> = intended.descriptions().enumerate().filter(|(index, _)| !occurred.contains(index)).collect();
    assert!(gone.is_empty(), "no recorded program shows these entries of trial/conform/intended.toml: {gone:#?}");

    let reached = coverage.versions();
    let for_clients = APIS.iter().filter(|api| api.listeners != Listeners::Controller);
    let served = for_clients.flat_map(|api| (api.min..=api.max).map(|version| (format!("{:?}", api.key), version)));
    let missing: Vec<_> = served.filter(|(api, version)| !reached.contains(&(api.as_str(), *version))).collect();
    assert!(missing.is_empty(), "no recorded program uses {missing:?}; see docs/conform.md, \"Recording\"");
}

#[test]
fn the_comparison_notices_the_documented_share_of_changed_fields() {
    const PROGRAMS_TRIED: usize = 20;
    let (mut cases, intended) = (recorded(), Intended::ours());
    cases.sort_by_key(|case| case.program.steps.len());
    let is_noticed = |alteration: &Alteration, case: &Case| {
        let actual = SimulatedBroker.run_altered(&case.program, Some(alteration)).unwrap();
        !compare(&case.program, case.expected.as_ref().unwrap(), &actual, &intended).differences.is_empty()
    };
    let (mut noticed, mut missed, mut absent) = (0, Vec::new(), Vec::new());
    let for_clients = APIS.iter().filter(|api| api.listeners != Listeners::Controller);
    for alteration in for_clients.flat_map(|api| Alteration::all(&format!("{:?}", api.key))) {
        let mut candidates = cases.iter().filter(|case| alteration.applies_to(case)).take(PROGRAMS_TRIED).peekable();
        if candidates.peek().is_none() {
            absent.push(alteration.to_string());
        } else if candidates.any(|case| is_noticed(&alteration, case)) {
            noticed += 1;
        } else {
            missed.push(alteration.to_string());
        }
    }
    let all = noticed + missed.len() + absent.len();
    let sentence = format!("notices {noticed} of the {all} fields ({}%)", noticed * 100 / all);
    assert!(
        include_str!("../../../docs/conform.md").contains(&sentence),
        "docs/conform.md must say: {sentence}\nmissed: {missed:#?}\nin no recorded response: {absent:#?}"
    );
}

/// Runs `trial conform` on a program of one request. Returns the exit code and all that was printed.
fn conform(folder: &Path, request: &str, options: &[&str]) -> (Option<i32>, String) {
    std::fs::write(folder.join("p.jsonl"), format!("{{\"program\":\"mine\",\"format\":1}}\n{request}\n")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_trial"));
    let output = command.current_dir(folder).args(["conform", "p.jsonl"]).args(options).output().unwrap();
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn heartbeat(group: &str, response: &str) -> String {
    format!(r#"{{"api":"Heartbeat","version":4,"request":{{"group_id":"{group}","member_id":"m"}}{response}}}"#)
}

#[test]
fn a_difference_exits_with_1_and_leaves_a_file_that_replays() {
    let folder = tempfile::tempdir().unwrap();
    let saved = |code: &str| heartbeat("$group0", &format!(r#","response":{{"error_code":"{code}"}}"#));
    assert_eq!(conform(folder.path(), &saved("UNKNOWN_MEMBER_ID"), &[]).0, Some(0));

    let (code, printed) = conform(folder.path(), &saved("ILLEGAL_GENERATION"), &[]);
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains("* error_code  ILLEGAL_GENERATION  UNKNOWN_MEMBER_ID"), "{printed}");
    crate::quoted_output::assert_quoted("conform.md", 0, &printed);
    let file = printed.split_whitespace().find(|word| word.ends_with(".jsonl")).unwrap();
    let replay = Command::new(env!("CARGO_BIN_EXE_trial")).current_dir(&folder).args(["conform", file]).output();
    assert_eq!(replay.unwrap().status.code(), Some(1));
    let coverage = std::fs::read_to_string(folder.path().join("runs/conform/coverage.md")).unwrap();
    assert!(coverage.contains("| Heartbeat | ILLEGAL_GENERATION |  | 4 |  |"), "{coverage}");
}

#[test]
fn a_cluster_wide_program_is_refused_before_any_cluster_is_contacted() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = cluster.local_addr().unwrap().to_string();
    let (code, printed) = conform(folder.path(), &heartbeat("billing", ""), &["--reference", &address]);
    assert_eq!(code, Some(2), "{printed}");
    assert!(printed.contains("--disposable"), "{printed}");
    cluster.set_nonblocking(true).unwrap();
    assert!(cluster.accept().is_err());

    drop(cluster);
    let (code, printed) = conform(folder.path(), &heartbeat("$group0", ""), &["--reference", &address]);
    assert_eq!(code, Some(2), "{printed}");
    assert!(printed.contains(&format!("cannot reach {address}")), "{printed}");
}
