//! What the generated file sequences of `trial/tests/exhaustive` lack: threads, kills, device errors, large files, and
//! a power loss that misses the data.

// No test can make a real device fail, so those call the model of a file directly.
#[path = "../src/server/blocks.rs"]
mod blocks;
#[path = "../src/server/content.rs"]
#[allow(dead_code, reason = "the tracer uses the rest")]
mod content;

use std::collections::BTreeSet;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::process::Command;
use std::sync::{Arc, Mutex};

use tempfile::TempDir;
use tracer::{Disk, Server};

use self::content::{Content, SyncResult};
use crate::server::eventually;

/// Scripts run in the folder `disk`.
struct Machine {
    folder: TempDir,
    disk: Arc<Mutex<Disk>>,
}

impl Machine {
    fn new() -> Machine {
        let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        std::fs::create_dir(folder.path().join("disk")).unwrap();
        Machine { disk: Arc::new(Disk::new(folder.path().join("disk")).into()), folder }
    }

    fn with_program() -> Machine {
        let (machine, source) = (Machine::new(), concat!(env!("CARGO_MANIFEST_DIR"), "/tests/power_loss.c"));
        let built =
            Command::new("cc").args([source, "-pthread", "-o", "program"]).current_dir(&machine.folder).status();
        assert!(built.unwrap().success());
        machine
    }

    fn start(&self, script: &str) -> Server {
        let mut command = Command::new("sh");
        command.args(["-ec", script]).current_dir(self.folder.path().join("disk"));
        Server::start(command, self.disk.clone(), [].into()).unwrap()
    }

    fn lose_power_after(&self, script: &str) -> std::io::Result<u64> {
        let server = self.start(script);
        assert!(eventually(|| server.status()).success(), "{script}");
        self.disk.lock().unwrap().lose_power()
    }

    fn read(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.folder.path().join(name)).unwrap_or_default()
    }
}

#[test]
fn threads_that_are_killed_while_they_write_and_sync_lose_no_synced_record() {
    for mode in ["overwrite", "append", "overwrite-dsync", "append-dsync"] {
        let machine = Machine::with_program();
        let records = |name| machine.read(name).as_chunks::<8>().0.iter().copied().collect::<BTreeSet<_>>();
        let server = machine.start(&format!("exec ../program {mode}"));
        eventually(|| (200 < records("acknowledged").len()).then_some(()));
        drop(server);
        machine.disk.lock().unwrap().lose_power().unwrap();
        assert_eq!(records("acknowledged").difference(&records("disk/log")).count(), 0, "{mode}");
    }
}

#[test]
fn a_new_file_inherits_nothing_from_a_removed_one_with_its_inode_number() {
    let script = "for n in $(seq 50); do echo old >old; sync old; rm old; echo new >$n; done";
    assert_eq!(Machine::new().lose_power_after(script).unwrap(), 50 * 4);
}

#[test]
fn a_sparse_read_only_file_in_a_renamed_directory_loses_its_write_and_keeps_its_mode() {
    let machine = Machine::new();
    let script = "mkdir a; truncate -s 100G a/log; sync a/log; echo new 1<>a/log; chmod 400 a/log; mv a b; sync b .";
    assert_eq!(machine.lose_power_after(script).unwrap(), 4);
    let metadata = machine.folder.path().join("disk/b/log").metadata().unwrap();
    assert_eq!((metadata.len(), metadata.mode() & 0o777), (100 << 30, 0o400));
}

#[test]
fn a_power_loss_says_when_it_has_missed_the_data_and_changes_nothing_elsewhere() {
    for (script, expected) in [
        ("echo out >../out; sync ../out; touch empty", "hit no file"),
        ("echo out >../out; echo 1 >pid", "did not reach"),
        ("echo out >../out; echo records >log; ln -s .. link", "did not reach"),
        ("echo out >../out; echo records >log; echo >../meta; sync ../meta", "did not reach"),
        ("echo out >../out; echo records >log; sync log; echo a long name >/proc/self/comm", "nothing"),
    ] {
        let machine = Machine::new();
        machine.lose_power_after(script).unwrap();
        let missed = machine.disk.lock().unwrap().missed().unwrap_or("nothing").to_owned();
        assert!(missed.starts_with(expected), "{script}: {missed}");
        assert_eq!(machine.read("out"), b"out\n");
    }
}

#[test]
fn a_process_that_uses_linux_aio_cannot_lose_power() {
    assert!(Machine::with_program().lose_power_after("../program aio").unwrap_err().to_string().contains("Linux AIO"));
}

/// The file begins as `...`. A letter is a write, and `(1` begins the sync that `1)` ends.
fn after_power_loss(steps: &str) -> String {
    let file = tempfile::tempfile().unwrap();
    file.write_all_at(b"...", 0).unwrap();
    let mut content = Content::new(file).unwrap();
    for step in steps.split(' ') {
        match step.as_bytes() {
            [b'(', id] => content.begin_sync((*id).into(), None).unwrap(),
            [id, b')'] => content.end_sync((*id).into(), SyncResult::Succeeded),
            [id, ..] if step.ends_with("failed)") => content.end_sync((*id).into(), SyncResult::Failed),
            [id, ..] if step.ends_with("killed)") => content.end_sync((*id).into(), SyncResult::Abandoned),
            letter => {
                let position = u64::from(letter[0].to_ascii_lowercase() - b'a');
                content.file.write_all_at(letter, position).unwrap();
                content.mark_dirty(position..position + 1);
            }
        }
    }
    content.lose_power().unwrap();
    std::fs::read_to_string(content.link()).unwrap()
}

#[test]
fn a_sync_counts_from_its_start_and_only_if_it_succeeds() {
    for (steps, expected) in [
        ("a (1 b 1)", "a.."),
        ("a (1 1-killed)", "..."),
        ("a (1 1-killed) (2 2)", "a.."),
        ("a (1 b (2 1-killed) 2)", "ab."),
        ("a b (1 A (2 2) 1)", "Ab."),
        ("a d (1 1-failed)", "..."),
        ("a b d (1 1-failed) B (2 2)", ".B.\0"),
    ] {
        assert_eq!(after_power_loss(steps), expected, "{steps}");
    }
}
