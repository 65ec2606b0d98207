//! A traced server: what a power loss keeps, where its connections go, and that nothing outlives it.

use std::collections::BTreeMap;
use std::io::Read;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tracer::{Disk, Server};

use crate::PROGRAMS;

pub(crate) fn eventually<T>(mut look: impl FnMut() -> Option<T>) -> T {
    let mut looks = (0..2_000).map(|_| look().ok_or_else(|| std::thread::sleep(Duration::from_millis(10))));
    looks.find_map(Result::ok).unwrap_or_else(|| panic!("it did not happen in 20 s"))
}

fn run(words: &[&str], folder: &Path, disk: &Arc<Mutex<Disk>>, ports: BTreeMap<u16, u16>) -> ExitStatus {
    let mut command = Command::new(&*PROGRAMS);
    command.args([words[0], "1"]).args(&words[1..]).current_dir(folder);
    let server = Server::start(command, disk.clone(), ports).unwrap();
    eventually(|| server.status())
}

#[test]
fn a_power_loss_keeps_exactly_what_was_synced() {
    let folder = tempfile::tempdir().unwrap();
    let disk = Arc::new(Mutex::new(Disk::new(folder.path().into())));
    assert!(run(&["write_files"], folder.path(), &disk, BTreeMap::new()).success());
    let content = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    assert_eq!(content("appended"), "synced, not synced");

    disk.lock().unwrap().lose_power().unwrap();
    let expected = [
        ("before-syncfs", "synced"),
        ("never-synced", ""),
        ("appended", "synced"),
        ("overwritten", "sYNced"),
        ("renamed", "synced"),
        ("truncated", "synced"),
        ("written-through", "synced"),
        ("mapped", "synced"),
    ];
    assert_eq!(expected.map(|(name, _)| (name, content(name))), expected.map(|(name, text)| (name, text.into())));
    assert_eq!(disk.lock().unwrap().lose_power().unwrap(), 0, "what survives one power loss is on the disk");
}

#[test]
fn a_full_disk_takes_only_as_much_as_was_freed() {
    let (folder, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    std::fs::write(folder.path().join("reserve"), [1; 65_536]).unwrap();
    let disk = Arc::new(Mutex::new(Disk::new(folder.path().into())));
    let succeeds = |script: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("exec 2>/dev/null; {script}")]).current_dir(&folder).env("OUT", elsewhere.path());
        let server = Server::start(command, disk.clone(), BTreeMap::new()).unwrap();
        eventually(|| server.status()).success()
    };
    disk.lock().unwrap().set_full(true).unwrap();
    assert!(!succeeds("echo record >>log"));
    assert!(succeeds("echo overwritten 1<>reserve && echo line >$OUT/file"));
    assert!(succeeds("rm reserve && echo record >>log"));
    assert!(!succeeds("dd if=/dev/zero of=large bs=4096 count=100"));
    disk.lock().unwrap().set_full(false).unwrap();
    assert!(succeeds("dd if=/dev/zero of=large bs=4096 count=100"));
    assert_eq!(std::fs::read_to_string(folder.path().join("log")).unwrap(), "record\n");
}

#[test]
fn a_process_whose_syncs_cannot_be_seen_cannot_lose_power() {
    let folder = tempfile::tempdir().unwrap();
    let disk = Arc::new(Mutex::new(Disk::new(folder.path().into())));
    assert!(run(&["use_io_uring"], folder.path(), &disk, BTreeMap::new()).success());
    assert!(disk.lock().unwrap().lose_power().unwrap_err().to_string().contains("io_uring"));
}

#[test]
fn a_connection_is_redirected_and_the_caller_keeps_its_address() {
    let (folder, listener) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let disk = Arc::new(Mutex::new(Disk::new(folder.path().into())));
    let unused = TcpListener::bind("127.0.0.1:0").unwrap();
    let [from, to] = [&unused, &listener].map(|socket| socket.local_addr().unwrap().port());
    assert!(run(&["say_hello", &from.to_string()], folder.path(), &disk, [(from, to)].into()).success());
    listener.set_nonblocking(true).unwrap();
    let mut said = String::new();
    listener.accept().unwrap().0.read_to_string(&mut said).unwrap();
    assert_eq!(said, "hello");
}

#[test]
fn a_pause_and_a_kill_reach_a_child_that_has_left_the_process_group() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "setsid sh -c 'echo $$ >child; exec sleep 600' & wait"]).current_dir(&folder);
    let server = Server::start(command, Arc::new(Disk::new(folder.path().into()).into()), BTreeMap::new()).unwrap();
    let child: u32 = eventually(|| std::fs::read_to_string(folder.path().join("child")).ok()?.trim().parse().ok());
    let state = || std::fs::read_to_string(format!("/proc/{child}/stat")).ok()?.rsplit_once(") ")?.1.chars().next();
    eventually(|| state().filter(|state| *state == 'S'));
    server.pause();
    eventually(|| state().filter(|state| *state == 't'));
    server.resume();
    eventually(|| state().filter(|state| *state == 'S'));
    drop(server);
    assert!(matches!(state(), None | Some('Z')));
}

#[test]
fn a_server_finishes_its_shutdown_after_its_start_script_has_died() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    let line = "(trap 'sleep 0.3; : > clean; exit' TERM; : > ready; while :; do sleep 0.05; done); exit 1";
    command.args(["-c", line]).current_dir(&folder);
    let server = Server::start(command, Arc::new(Disk::new(folder.path().into()).into()), [].into()).unwrap();
    eventually(|| folder.path().join("ready").metadata().ok());
    server.terminate();
    eventually(|| server.status());
    assert!(folder.path().join("clean").exists());
}
