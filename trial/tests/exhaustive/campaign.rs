//! Fuzz, shrink and hunt as commands: what they find, what they keep, and that an interruption loses nothing.

use std::io::{BufRead, BufReader};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use scenarios::{Scenario, Spec};
use serde_json::Value;

/// A bug that every run shows, and soon.
const BUG: &str = "ack-before-replication";
const PROMISE: &str = "acks are honest";

fn trial(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_trial")).args(arguments).output().unwrap()
}

fn json(arguments: &[&str], exit: i32) -> Value {
    let output = trial(arguments);
    let (stdout, error) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(exit), "{arguments:?}: {stdout}{error}");
    serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stdout}{error}"))
}

#[allow(clippy::disallowed_methods, reason = "a test reads what a command wrote")]
fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap()
}

#[test]
fn fuzz_reports_a_bug_once_and_its_replay_reproduces_it() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().display().to_string();
    let found = json(&["fuzz", "--seeds", "4", "--plant", BUG, "--out", &out, "--json"], 1);
    assert_eq!((found["seeds"].as_u64(), found["failed"].as_u64()), (Some(4), Some(4)));
    let failures = found["failures"].as_array().unwrap();
    let honest = failures.iter().find(|failure| failure["promise"] == PROMISE).unwrap();
    assert!(honest["small"]["faults"].as_u64() <= Some(1), "{honest}");
    assert!(found["unreached"].as_array().unwrap().len() > 3, "what a few short runs miss is listed: {found}");

    // The replay line is a command: it comes as the file says that it must, and without the bug it does not.
    let replay = honest["small"]["replay"].as_str().unwrap();
    let words: Vec<&str> = replay.split(' ').collect();
    assert_eq!(words[0], "trial");
    let run = json(&[&words[1..], &["--json"]].concat(), 0);
    let mut verdicts = run["promises"].as_array().unwrap().iter();
    assert_eq!(verdicts.find(|promise| promise["name"] == PROMISE).unwrap()["verdict"], "broken");
    let sound: Vec<&str> = words[1..].iter().copied().take_while(|word| *word != "--plant").collect();
    json(&[&sound[..], &["--json"]].concat(), 1);

    let small = Spec::parse("small", &read(Path::new(words[2]))).unwrap();
    assert_eq!(small.expect.broken[0], PROMISE);
    // Its kind depends on which seed has failed first.
    let clients =
        small.producers.len() + small.consumers.len() + small.pipelines.len() + small.workers.len() + small.jobs.len();
    assert!(small.seed.is_some() && clients == 1, "{}", small.to_toml());
    assert!(Path::new(words[2]).with_file_name("report.html").exists());
}

#[test]
fn a_finished_campaign_is_not_rerun_or_mixed_with_a_different_one() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().display().to_string();
    let first = json(&["fuzz", "--profile", "calm", "--seeds", "2", "--out", &out, "--json"], 0);
    let runs = || read(&folder.path().join("fuzz.jsonl")).matches("\"seed\":").count();
    assert_eq!(runs(), 2);
    let second = json(&["fuzz", "--profile", "calm", "--seeds", "2", "--out", &out, "--json"], 0);
    assert_eq!((&first["seeds"], &first["reached"]), (&second["seeds"], &second["reached"]));
    let third = json(&["fuzz", "--profile", "calm", "--seeds", "3", "--out", &out, "--json"], 0);
    assert_eq!(third["seeds"].as_u64(), Some(3));
    assert_eq!(runs(), 3);

    let other = trial(&["fuzz", "--profile", "nodes", "--seeds", "2", "--out", &out]);
    let error = String::from_utf8_lossy(&other.stderr);
    assert_eq!(other.status.code(), Some(2), "{error}");
    assert!(error.contains("belongs to a campaign with the calm profile") && error.contains("--out"), "{error}");
}

#[test]
fn an_interrupted_fuzz_keeps_what_it_found() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().display().to_string();
    let state = folder.path().join("fuzz.jsonl");
    let arguments = ["fuzz", "--seeds", "100000", "--jobs", "1", "--profile", "calm", "--out", &out];
    let mut child = Command::new(env!("CARGO_BIN_EXE_trial")).args(arguments).stderr(Stdio::null()).spawn().unwrap();
    #[allow(clippy::disallowed_methods, reason = "another process works meanwhile")]
    let began = Instant::now();
    let done = || if state.exists() { read(&state).matches("\"seed\":").count() } else { 0 };
    while done() < 3 {
        assert!(began.elapsed() < Duration::from_secs(120), "nothing is done");
        #[allow(clippy::disallowed_methods, reason = "another process works meanwhile")]
        std::thread::sleep(Duration::from_millis(50));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let before = done() as u64;
    let after = json(&["fuzz", "--seeds", &before.to_string(), "--profile", "calm", "--out", &out, "--json"], 0);
    assert_eq!(after["seeds"].as_u64(), Some(before));
    assert_eq!(done() as u64, before, "all of them were done");
}

/// Ends a process as ctrl-c does.
fn interrupt(child: &Child) {
    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
}

#[test]
fn a_resumed_campaign_reports_the_time_of_all_its_seeds() {
    let folder = tempfile::tempdir().unwrap();
    let arguments = ["fuzz", "--seeds", "2", "--profile", "calm", "--json", "--out", folder.path().to_str().unwrap()];
    let [first, resumed] = [(); 2].map(|()| json(&arguments, 0));
    assert_eq!(first["simulated_ms"], resumed["simulated_ms"]);
    assert!(first["wall_ms"].as_u64() <= resumed["wall_ms"].as_u64(), "{first} {resumed}");
}

#[test]
fn a_campaign_that_ends_early_reports_the_remaining_seeds() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let first = ["fuzz", "--seeds", "9", "--jobs", "1", "--plant", BUG, "--until-first", "--no-shrink", "--json"];
    let found = json(&[&first[..], &["--out", &path("first")]].concat(), 1);
    let left = &found["not_run"][0];
    assert_eq!((&found["seeds"], &left["count"]), (&1.into(), &8.into()), "{found}");
    assert_eq!(left["seeds"][0], serde_json::json!({ "from": 2, "to": 9, "step": 1 }));
    assert!(left["why"].as_str().unwrap().contains("--until-first"), "{left}");

    let state = folder.path().join("cut/fuzz.jsonl");
    let arguments = ["fuzz", "--seeds", "100000", "--jobs", "1", "--profile", "calm", "--json", "--out", &path("cut")];
    let child = Command::new(env!("CARGO_BIN_EXE_trial")).args(arguments).stdout(Stdio::piped()).spawn().unwrap();
    while !state.exists() || !read(&state).contains("\"seed\":") {
        #[allow(clippy::disallowed_methods, reason = "another process works meanwhile")]
        std::thread::sleep(Duration::from_millis(50));
    }
    let meanwhile = json(&["fuzz", "merge", &path("cut"), "--json"], 0);
    assert_eq!(meanwhile["not_run"][0]["why"], "it is still running");
    interrupt(&child);
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.signal(), Some(2), "it ends as if it had not listened");
    let found: Value = serde_json::from_slice(&output.stdout).unwrap();
    let left = &found["not_run"][0];
    assert_eq!(found["seeds"].as_u64().unwrap() + left["count"].as_u64().unwrap(), 100_000, "{found}");
    assert!(left["why"].as_str().unwrap().contains("interrupted"), "{left}");

    let arguments = ["hunt", BUG, "given-up-unasked", "--seeds", "100000", "--jobs", "1"];
    let mut hunt = Command::new(env!("CARGO_BIN_EXE_trial"));
    let mut child = hunt.args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(child.stderr.take().unwrap()).read_line(&mut line).unwrap();
    interrupt(&child);
    let output = child.wait_with_output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(line.contains(BUG) && stdout.contains("1 of 1 found"), "{line}{stdout}");
    assert!(
        stdout.contains("of 100000 seeds with given-up-unasked") && stdout.contains("it was interrupted"),
        "{stdout}"
    );
}

#[test]
fn a_failure_is_shrunk_even_after_an_interruption() {
    let folder = tempfile::tempdir().unwrap();
    let (out, state) = (folder.path().display().to_string(), folder.path().join("fuzz.jsonl"));
    let arguments = ["fuzz", "--seeds", "1", "--jobs", "1", "--plant", BUG, "--json", "--out", &out];
    let mut child = Command::new(env!("CARGO_BIN_EXE_trial")).args(arguments).stdout(Stdio::null()).spawn().unwrap();
    while !state.exists() || !read(&state).contains("\"seed\":") {
        #[allow(clippy::disallowed_methods, reason = "another process works meanwhile")]
        std::thread::sleep(Duration::from_millis(5));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let found = json(&arguments, 1);
    assert!(found["failures"][0]["small"]["replay"].is_string(), "{found}");
    assert_eq!(found["seeds"], 1);
}

#[test]
fn shards_share_the_seeds() {
    let folder = tempfile::tempdir().unwrap();
    let seeds = |shard: &str| {
        let out = folder.path().join(shard.replace('/', "-"));
        let arguments = ["fuzz", "--profile", "calm", "--seeds", "3", "--shard", shard, "--out", out.to_str().unwrap()];
        assert_eq!(trial(&arguments).status.code(), Some(0));
        let text = read(&out.join("fuzz.jsonl"));
        text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()?["seed"].as_u64()).collect::<Vec<_>>()
    };
    let mut all = [seeds("1/2"), seeds("2/2")].concat();
    all.sort_unstable();
    assert_eq!(all, [1, 2, 3]);
}

#[test]
fn several_machines_find_the_same_failures_as_one() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let fuzz = |name: &str, shard: &str| {
        let out = path(name);
        let what = ["fuzz", "--seeds", "8", "--plant", "high-watermark-from-fastest", "--no-shrink"];
        json(&[&what[..], &["--shard", shard, "--out", &out, "--json"]].concat(), 1)
    };
    let merged = |folders: &[&str], exit: i32| {
        let folders: Vec<String> = folders.iter().map(|name| path(name)).collect();
        let folders: Vec<&str> = folders.iter().map(String::as_str).collect();
        json(&[&["fuzz", "merge", "--json"], &folders[..]].concat(), exit)
    };
    let same = |mut one: Value, mut other: Value| {
        (one["wall_ms"], other["wall_ms"]) = (Value::Null, Value::Null);
        assert_eq!(one, other);
    };
    let alone = fuzz("alone", "1/1");
    for shard in 1..=3 {
        fuzz(&shard.to_string(), &format!("{shard}/4"));
    }
    let without_one = merged(&["1", "2", "3"], 1);
    let left = &without_one["not_run"][0];
    assert_eq!((&left["shard"], &left["count"]), (&"4/4".into(), &2.into()), "{without_one}");
    assert_eq!(left["seeds"][0], serde_json::json!({ "from": 4, "to": 8, "step": 4 }));

    fuzz("4", "4/4");
    assert_eq!(alone["not_run"].as_array().unwrap().len(), 0);
    same(merged(&["1", "2", "3", "4"], 1), alone.clone());
    // The same seeds twice are as good as once, and a merged folder is as good as its parts.
    let out = path("all");
    json(&["fuzz", "merge", &path("4"), &path("2"), &path("1"), &path("3"), "--out", &out, "--json"], 1);
    same(merged(&["all", "alone", "2"], 1), alone.clone());
    same(fuzz("all", "1/1"), alone);
}

#[test]
#[allow(clippy::disallowed_methods, reason = "a test writes what two machines might")]
fn a_seed_that_differs_between_machines_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let header = r#"{"fuzz":1,"profile":"calm","plant":null,"program":"1"}"#;
    let folders = ["one", "other"].map(|digest| {
        let run = format!(r#"{{"seed":7,"simulated":{{"secs":1,"nanos":0}},"digest":"{digest}"}}"#);
        let out = folder.path().join(digest);
        std::fs::create_dir_all(&out).unwrap();
        std::fs::write(out.join("fuzz.jsonl"), format!("{header}\n{run}\n")).unwrap();
        out.display().to_string()
    });
    let merged = json(&["fuzz", "merge", &folders[0], &folders[1], "--json"], 3);
    assert_eq!((&merged["seeds"], &merged["nondeterministic"][0]["seed"]), (&1.into(), &7.into()));
    assert_eq!(merged["nondeterministic"][0]["difference"], "digest one and then other");
}

#[test]
fn a_shrunk_scenario_keeps_only_what_the_failure_needs() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().display().to_string();
    let output = trial(&["shrink", "leader-loses-power", "--seed", "1", "--plant", "ack-wrong-offset", "--out", &out]);
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stderr));
    let small = Scenario::parse("small", &read(&folder.path().join("leader-loses-power-small/scenario.toml"))).unwrap();
    assert_eq!((small.seed.is_some(), small.topics.len(), small.producers.len()), (true, 1, 1));
    assert!(small.faults.is_empty() && small.consumers.is_empty(), "{}", small.to_toml());

    let sound = trial(&["shrink", "leader-loses-power", "--seed", "1", "--out", &out]);
    let error = String::from_utf8_lossy(&sound.stderr);
    assert_eq!(sound.status.code(), Some(2), "{error}");
    assert!(error.contains("no failure to shrink"), "{error}");
}

#[test]
fn a_hunt_finds_a_bug_and_pins_its_seed() {
    let folder = tempfile::tempdir().unwrap();
    let known = folder.path().join("hunt.toml").display().to_string();
    let hunted = json(&["hunt", BUG, "--seeds", "5", "--json", "--pin", &known], 0);
    let bug = &hunted["bugs"][0];
    assert_eq!((&bug["bug"], &bug["found"], &bug["promise"]), (&BUG.into(), &true.into(), &PROMISE.into()));
    assert!(bug["seeds"].as_u64() <= Some(5) && bug["wall_ms"].is_u64());
    let again = json(&["hunt", "--known", &known, "--json"], 0);
    assert_eq!(again["bugs"].as_array().unwrap().len(), 1);
    assert_eq!(again["bugs"][0]["seeds"].as_u64(), Some(1));
}

#[test]
fn a_hunt_of_several_bugs_together_blames_only_those_that_fail_alone() {
    let hunt = ["hunt", BUG, "wait-for-the-deposed", "unsynced-vote", "--together", "--seeds", "2", "--json"];
    let hunted = json(&hunt, 1);
    assert_eq!([0, 1, 2].map(|index| hunted["bugs"][index]["found"] == true), [true, false, true]);
    assert_eq!((&hunted["bugs"][0]["promise"], &hunted["bugs"][1]["seeds"]), (&PROMISE.into(), &2.into()));
    assert_eq!(hunted["bugs"][2]["promise"], "epochs never fall");
    let found_after = [0, 1].map(|index| hunted["bugs"][index]["found_after_cpu_ms"].as_u64());
    assert!(
        Some(0) < found_after[0] && found_after[0] < hunted["cpu_ms"].as_u64() && found_after[1].is_none(),
        "{hunted}"
    );
    let enough = json(&[&hunt[..], &["--at-least", "66", "--jobs", "1"]].concat(), 0);
    assert_eq!(enough["not_run"][0]["why"], "enough bugs were found");
}

#[test]
fn the_median_of_a_hunt_leaves_out_bugs_that_were_not_found() {
    let summary = |bugs: &[&str]| {
        let stdout = String::from_utf8(trial(&[&["hunt", "--seeds", "2"], bugs].concat()).stdout).unwrap();
        stdout.lines().find(|line| line.contains(" of ")).unwrap().to_owned()
    };
    assert_eq!(summary(&["wait-for-the-deposed"]), "0 of 1 found");
    let one_of_three = summary(&[BUG, "wait-for-the-deposed", "given-up-unasked"]);
    assert!(one_of_three.starts_with("1 of 3 found; half of those within 1 seed and "), "{one_of_three}");
}

#[test]
fn a_hunt_refuses_a_bug_that_is_named_twice() {
    assert_eq!(trial(&["hunt", BUG, BUG, "--seeds", "1"]).status.code(), Some(2));
}

#[test]
fn a_stored_scenario_finds_its_bug_with_other_seeds_too() {
    let folder = tempfile::tempdir().unwrap();
    let store = folder.path().display().to_string();
    assert_eq!(trial(&["hunt", "--known", &store]).status.code(), Some(2), "an empty store proves nothing");
    json(&["hunt", BUG, "--store", &store, "--shrink-for", "1s", "--json"], 0);
    let again = json(&["hunt", "--known", &store, "--json"], 0);
    assert_eq!((&again["bugs"][0]["bug"], &again["bugs"][0]["seeds"]), (&BUG.into(), &1.into()));
    let other_seeds = trial(&["run", &format!("{store}/{BUG}.toml"), "--seed", "9000", "--seeds", "5", "--plant", BUG]);
    assert_eq!(other_seeds.status.code(), Some(1));
}

#[test]
fn a_saved_run_is_shown_again_identically() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().display().to_string();
    assert_eq!(trial(&["run", "leader-loses-power", "--report", &out]).status.code(), Some(0));
    let run = folder.path().join("leader-loses-power-1");
    let page = read(&run.join("report.html"));
    let history = read(&run.join("history.jsonl"));
    let again = folder.path().join("again");
    let shown = trial(&["report", run.to_str().unwrap(), "--out", again.to_str().unwrap()]);
    assert_eq!(shown.status.code(), Some(0), "{}", String::from_utf8_lossy(&shown.stderr));
    assert!(read(&again.join("report.html")) == page, "another page");
    assert!(read(&again.join("history.jsonl")) == history, "another history");
    let trace: Value = serde_json::from_str(&read(&again.join("perfetto.json"))).unwrap();
    assert!(trace["traceEvents"].as_array().unwrap().len() > 100);
}
