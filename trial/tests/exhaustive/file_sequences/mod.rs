//! Runs generated file operations in a traced process and on the simulator's disk, and compares the files before and
//! after each power loss. `docs/internals/real-clusters.md` lists how the two disks differ.
//!
//! `FILE_SEQUENCES=0..1000` selects other seeds.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "tests of real processes")]

mod generate;
mod simulated;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tracer::{Disk, Server};

use self::generate::{Call, NAMES, PATHS, Process};
use self::simulated::Machine;

const SAMPLE: u64 = 100;

/// They always run: `msync` through a read-only descriptor, and `truncate` of a file that then moves onto the disk.
const RARE_SEEDS: [u64; 2] = [210, 438];

type Files = [Entry; PATHS.len()];

#[derive(Clone, Debug, PartialEq)]
enum Entry {
    Missing,
    Link(PathBuf),
    File(Vec<u8>),
}

/// What one real process did.
struct Observed {
    succeeded: Vec<(Call, i64)>,
    at_exit: Files,
    after_power_loss: Option<Files>,
}

#[test]
fn a_power_loss_leaves_the_same_bytes_as_in_the_simulator() {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/exhaustive/file_sequences/calls.c");
    let program = folder.path().join("calls");
    assert!(Command::new("cc").args([source, "-O", "-o"]).arg(&program).status().unwrap().success());
    let seeds = std::env::var("FILE_SEQUENCES").unwrap_or(format!("0..{SAMPLE}"));
    let (first, end) = seeds.split_once("..").unwrap();
    let seeds = first.parse::<u64>().unwrap()..end.parse().unwrap();
    let (mut names, mut calls, mut losses) = (BTreeSet::from(["fsync_of_path"]), 0, 0);
    for seed in seeds.clone().chain(RARE_SEEDS).collect::<BTreeSet<_>>() {
        let sequence = generate::sequence(seed);
        let observed = run(&program, &sequence);
        for process in &observed {
            names.extend(process.succeeded.iter().map(|(call, _)| call.name));
            calls += process.succeeded.len();
            losses += process.after_power_loss.iter().filter(|files| **files != process.at_exit).count();
        }
        if compare(observed).is_err() {
            panic!("seed {seed}: {}", shrink(&program, sequence));
        }
    }
    println!("{calls} calls succeeded, and {losses} power losses discarded data");
    if SAMPLE <= seeds.end - seeds.start {
        assert_eq!(names, NAMES.iter().flat_map(|(_, names)| names.split(' ')).collect(), "some never succeeded");
    }
}

fn run(program: &Path, sequence: &[Process]) -> Vec<Observed> {
    let folder = tempfile::tempdir_in(program.parent().unwrap()).unwrap();
    let [root, home, input, output] = ["disk", "disk/a", "input", "output"].map(|name| folder.path().join(name));
    for path in PATHS {
        std::fs::create_dir_all(home.join(path).parent().unwrap()).unwrap();
    }
    let files = || {
        PATHS.map(|path| home.join(path)).map(|path| {
            path.read_link()
                .map(Entry::Link)
                .or_else(|_| std::fs::read(path).map(Entry::File))
                .unwrap_or(Entry::Missing)
        })
    };
    let disk = Arc::new(Mutex::new(Disk::new(root)));
    let observe = |process: &Process| {
        std::fs::write(&input, process.calls.iter().map(Call::line).collect::<String>()).unwrap();
        let mut command = Command::new(program);
        command.current_dir(&home).stdin(File::open(&input).unwrap()).stdout(File::create(&output).unwrap());
        let server = Server::start(command, disk.clone(), [].into()).unwrap();
        while server.status().is_none() {
            std::thread::sleep(Duration::from_millis(1));
        }
        let printed = std::fs::read_to_string(&output).unwrap();
        assert_eq!(printed.lines().count(), process.calls.len(), "{:?}", server.status());
        let results = process.calls.iter().copied().zip(printed.lines().map(|line| line.parse().unwrap()));
        Observed {
            succeeded: results.filter(|(_, result)| 0 <= *result).collect(),
            at_exit: files(),
            after_power_loss: process.loses_power.then(|| disk.lock().unwrap().lose_power().map(|_| files()).unwrap()),
        }
    };
    sequence.iter().map(observe).collect()
}

/// A difference before the power loss is a mistake of `simulated`, because the tracer has changed nothing by then.
fn compare(observed: Vec<Observed>) -> Result<(), String> {
    let outcome = sim::run_strict(sim::Options::new(1), async move |world| {
        let mut machine = Machine::new(world.node("node"));
        for process in observed {
            for (call, result) in &process.succeeded {
                machine.apply(call, *result).await;
            }
            compare_files("before", process.at_exit, machine.files())?;
            if let Some(files) = process.after_power_loss {
                machine.lose_power();
                compare_files("after", files, machine.files())?;
            }
        }
        Ok(())
    });
    outcome.unwrap().value
}

fn compare_files(when: &str, real: Files, simulated: Files) -> Result<(), String> {
    let Some(index) = (0..PATHS.len()).find(|index| real[*index] != simulated[*index]) else { return Ok(()) };
    let how = match (&real[index], &simulated[index]) {
        (Entry::File(real), Entry::File(simulated)) => {
            let same = real.iter().zip(simulated).take_while(|(one, other)| one == other).count();
            format!("has {} bytes, and {} in the simulator; the first {same} agree", real.len(), simulated.len())
        }
        (real, simulated) => format!("is {real:?}, and {simulated:?} in the simulator"),
    };
    Err(format!("{when} the power loss, {} {how}", PATHS[index]))
}

/// Describes the difference, with the calls that it needs.
fn shrink(program: &Path, mut sequence: Vec<Process>) -> String {
    for process in (0..sequence.len()).rev() {
        for index in (0..sequence[process].calls.len()).rev() {
            let call = sequence[process].calls.remove(index);
            if compare(run(program, &sequence)).is_ok() {
                sequence[process].calls.insert(index, call);
            }
        }
    }
    let mut text = compare(run(program, &sequence)).err().unwrap_or("the difference does not repeat".into()) + "\n";
    for process in sequence {
        text.extend(process.calls.iter().map(Call::line));
        text += if process.loses_power { "power loss\n" } else { "exit\n" };
    }
    text
}
