//! The journal of a real process. A power loss is imitated by killing the process and cutting its segment file.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::support::{Running, printed, refused, run, run_with, single};

const SEGMENT: &str = "orders-0/00000000000000000000.log";

fn call(address: &str, arguments: &[&str]) -> String {
    printed(run(&[arguments, &["--bootstrap", address]].concat()))
}

fn produce(address: &str, values: &[&str]) {
    for value in values {
        printed(run_with(&["produce", "orders", "--bootstrap", address], value));
    }
}

/// Starts a node with one record in its segment file, and three more that are durable in the journal only. Also
/// returns the synced length of the segment.
fn start_with_records(data: &Path) -> (Running, String, u64) {
    let (node, address) = single(data.to_str().unwrap());
    call(&address, &["topic", "create", "orders"]);
    produce(&address, &["one"]);
    let synced = data.join(SEGMENT).metadata().unwrap().len();
    produce(&address, &["two", "three", "four"]);
    (node, address, synced)
}

fn lose_power(node: Running, data: &Path, synced: u64) {
    node.kill();
    OpenOptions::new().write(true).open(data.join(SEGMENT)).unwrap().set_len(synced).unwrap();
}

#[test]
fn a_start_restores_records_from_the_journal_and_a_clean_shutdown_removes_it() {
    let data = tempfile::tempdir().unwrap();
    let data = data.path();
    let (node, _, synced) = start_with_records(data);
    lose_power(node, data, synced);
    let findings = String::from_utf8(run(&["doctor", "--data", data.to_str().unwrap()]).stdout).unwrap();
    assert!(findings.contains("[unclean-stop]") && !findings.contains("journal"), "{findings}");
    assert!(printed(run(&["log", "dump", "--records", data.join("orders-0").to_str().unwrap()])).contains("four"));

    let (node, address) = single(data.to_str().unwrap());
    produce(&address, &["five", "six"]);
    assert_eq!(call(&address, &["consume", "orders"]), "one\ntwo\nthree\nfour\nfive\nsix\n");
    assert!(data.join("journal").exists());
    node.stop();
    for directory in [data, &data.join("orders-0")] {
        let mut names = directory.read_dir().unwrap().map(|entry| entry.unwrap().file_name());
        assert_eq!(names.find(|name| name.to_string_lossy().contains("journal")), None);
    }
}

#[test]
fn the_last_replica_with_a_damaged_journal_leads_only_after_an_unclean_election() {
    let data = tempfile::tempdir().unwrap();
    let data = data.path();
    let (node, _, synced) = start_with_records(data);
    lose_power(node, data, synced);
    // In the second frame, which has "three".
    let journal = OpenOptions::new().write(true).open(data.join("journal/0.frames")).unwrap();
    journal.write_all_at(b"rot", 2 * 4096 + 40).unwrap();
    let findings = String::from_utf8(run(&["doctor", "--data", data.to_str().unwrap()]).stdout).unwrap();
    for expected in ["[damaged-journal]", "[incomplete-logs]", "offsets 2 to 2 are lost"] {
        assert!(findings.contains(expected), "{findings}");
    }

    let (_node, address) = single(data.to_str().unwrap());
    let topic = call(&address, &["topic", "describe", "orders"]);
    assert!(topic.contains("leader none"), "{topic}");
    call(&address, &["elect", "orders", "--unclean"]);
    assert_eq!(call(&address, &["consume", "orders"]), "one\ntwo\nfour\n");
}

/// Imitates a copy of a crashed node's directory that has left out the markers, which are empty files.
fn crash_and_remove_markers(data: &Path) {
    let (node, _, synced) = start_with_records(data);
    lose_power(node, data, synced);
    let files = data.join("orders-0").read_dir().unwrap().map(|entry| entry.unwrap().path());
    let is_marker = |path: &PathBuf| path.extension().is_some_and(|ending| ending == "tmp" || ending == "journal");
    files.filter(is_marker).for_each(|path| std::fs::remove_file(path).unwrap());
}

#[test]
fn a_start_sets_aside_the_batches_whose_markers_are_gone() {
    let data = tempfile::tempdir().unwrap();
    crash_and_remove_markers(data.path());

    let (_node, address) = single(data.path().to_str().unwrap());
    call(&address, &["topic", "create", "saved"]);
    let saved = data.path().join("set-aside/1/orders-0");
    call(&address, &["set-aside", "replay", saved.to_str().unwrap(), "--to", "saved"]);
    assert_eq!(call(&address, &["consume", "saved"]), "two\nthree\nfour\n");
}

#[test]
fn a_start_keeps_the_whole_journal_if_it_cannot_set_such_batches_aside() {
    let data = tempfile::tempdir().unwrap();
    crash_and_remove_markers(data.path());
    // Without the topic id, the batches cannot be made into a log.
    std::fs::write(data.path().join("orders-0/partition.metadata"), "rot").unwrap();
    let frames = std::fs::read(data.path().join("journal/0.frames")).unwrap();

    let _node = single(data.path().to_str().unwrap());
    assert!(std::fs::read(data.path().join("set-aside/1/journal/0.frames")).unwrap() == frames);
}

#[test]
fn the_journal_exists_only_from_metadata_version_3() {
    let data = tempfile::tempdir().unwrap();
    let journal = data.path().join("journal");
    let (_node, address, _) = start_with_records(data.path());
    assert!(journal.exists());

    call(&address, &["features", "downgrade", "--to", "2"]);
    let deadline = Instant::now() + Duration::from_secs(30);
    while journal.exists() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(10));
    }
    produce(&address, &["five", "six"]);
    assert!(!journal.exists());

    call(&address, &["features", "upgrade"]);
    produce(&address, &["seven", "eight"]);
    assert!(journal.exists());
    assert_eq!(call(&address, &["consume", "orders"]).lines().count(), 8);
}

#[test]
fn offline_commands_recover_the_records_after_a_damaged_batch_from_the_journal() {
    let directory = tempfile::tempdir().unwrap();
    let (node, _, synced) = start_with_records(directory.path());
    lose_power(node, directory.path(), synced - 3);
    let data = directory.path().to_str().unwrap();

    let other = tempfile::tempdir().unwrap();
    let (_other, address) = single(other.path().to_str().unwrap());
    call(&address, &["topic", "create", "orders"]);
    call(&address, &["set-aside", "replay", &format!("{data}/orders-0"), "--to", "orders", "--skip-damaged"]);
    assert_eq!(call(&address, &["consume", "orders"]), "two\nthree\nfour\n");

    assert!(refused(run(&["log", "repair", "orders-1", "--data", data]), 1).contains("no partition orders-1"));
    for mode in [&["--dry-run"][..], &[]] {
        let steps = printed(run(&[&["log", "repair", "orders-0", "--data", data], mode].concat()));
        assert!(steps.contains("offsets 0 to 0 are lost"), "{steps}");
    }
    assert!(printed(run(&["log", "dump", "--records", &format!("{data}/orders-0")])).contains("four"));
}
