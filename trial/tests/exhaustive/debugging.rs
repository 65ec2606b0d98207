//! `trial explore`, `trial why`, `trial inspect` and `--keep-going`, as commands.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// Standard output and standard error.
pub(crate) fn trial(folder: &Path, command: &str, exit: i32) -> (String, String) {
    let arguments = shlex::split(command).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_trial")).current_dir(folder).args(arguments).output().unwrap();
    let [out, error] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert_eq!(output.status.code(), Some(exit), "{command}: {out}{error}");
    (out, error)
}

pub(crate) fn json(folder: &Path, command: &str, exit: i32) -> Value {
    serde_json::from_str(&trial(folder, &format!("{command} --json"), exit).0).unwrap()
}

/// Some bugs need a fault to hit a short window, so the seeds that show them change with the broker's timing.
fn first_failing_seed(folder: &Path, scenario: &str, bug: &str) -> u64 {
    let fails = |seed: &u64| {
        let arguments = ["run", scenario, "--seed", &seed.to_string(), "--plant", bug, "--report", "runs"];
        let output = Command::new(env!("CARGO_BIN_EXE_trial")).current_dir(folder).args(arguments).output().unwrap();
        output.status.code() == Some(1)
    };
    (1..=5).find(fails).unwrap_or_else(|| panic!("no seed of {scenario} shows {bug}"))
}

#[test]
fn shards_and_resumed_runs_add_up_to_the_whole_exploration() {
    let folder = tempfile::tempdir().unwrap();
    let explore =
        |more: &str| json(folder.path(), &format!("explore one-produce --faults disk-error --depth 1 {more}"), 0);
    let stopped = explore("--for 1ms");
    assert!(stopped["singles_run"].as_u64() < Some(3), "{stopped}");
    let whole = explore("");
    let count = |json: &Value, key: &str| json[key].as_u64().unwrap();
    assert_eq!(count(&whole, "singles_run"), count(&whole, "writes") + count(&whole, "syncs"));
    // Nothing is left to run, so there is time for all of it.
    assert_eq!(explore("--for 1ms"), whole);
    let shards = count(&explore("--shard 1/2"), "singles_run") + count(&explore("--shard 2/2"), "singles_run");
    assert_eq!(shards, count(&whole, "singles_run"));
}

#[test]
fn an_exploration_finds_a_planted_bug_and_its_replay_shows_it() {
    let folder = tempfile::tempdir().unwrap();
    trial(folder.path(), "run one-produce --plant forget-producers-on-restart", 0);
    let found = json(folder.path(), "explore one-produce --plant forget-producers-on-restart --faults crash", 1);
    let replay = found["failures"][0]["replay"].as_str().unwrap();
    let out = trial(folder.path(), &format!("{} --twice", replay.strip_prefix("trial ").unwrap()), 1).0;
    let out = out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(out.contains("has no state in memory") && out.contains("the same digest"), "{out}");
}

#[test]
fn second_faults_are_placed_in_a_recovery() {
    let folder = tempfile::tempdir().unwrap();
    let done = json(folder.path(), "explore one-produce --faults lost-message --shard 30/1000", 0);
    assert_eq!([&done["singles_run"], &done["recoveries"], &done["recoveries_covered"]], [1, 1, 1]);
    assert!(Some(10) < done["pairs_run"].as_u64(), "{done}");
}

#[test]
fn why_names_the_fault_and_saves_twins() {
    let folder = tempfile::tempdir().unwrap();
    trial(folder.path(), "run one-election --plant leader-without-new-epoch --report runs", 1);
    let why = json(folder.path(), "why runs/one-election-1 --forks 6", 0);
    let state = json(folder.path(), &format!("inspect runs/one-election-1 --at {}", why["trigger"]), 0);
    assert!(state["description"].as_str().unwrap().ends_with("crashes"), "{why}{state}");
    let (out, _) = trial(folder.path(), "compare runs/one-election-1/why/passing runs/one-election-1/why/failing", 0);
    assert_eq!(out.matches("nothing was lost, duplicated or violated").count(), 1, "{out}");
}

#[test]
fn why_traces_each_kind_of_failure_back_to_the_planted_check() {
    for (scenario, bug, expected) in [
        ("one-election", "leader-without-new-epoch", "the controller"),
        ("new-files-lose-power", "unsynced-directory", "counts as synced"),
        ("batches-are-compressed-otherwise", "recompression-stamps-time", "the leader writes offset"),
        ("coordinator-loses-power", "commit-not-written", "and writes no record"),
        ("nobody-stands-still", "given-before-given-up", "changes group billing: member"),
        ("coordinator-falls-between-the-phases", "decision-not-finished", "never finishes transaction"),
        ("move-is-cancelled", "cancel-answered-only", "no metadata record follows"),
        ("voter-sleeps-while-snapshots-go", "snapshot-forgets-producer-ids", "next producer id is 0 here, and 1000"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let seed = first_failing_seed(folder.path(), scenario, bug);
        let why = json(folder.path(), &format!("why runs/{scenario}-{seed} --no-forks"), 0);
        // Other nodes may have any number of events in between.
        let saved =
            std::fs::read_to_string(folder.path().join(format!("runs/{scenario}-{seed}/why/failing/run.jsonl")));
        let events: Vec<Value> = saved.unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let node = &events.iter().find(|event| event["index"] == why["cause"]).unwrap()["node"];
        let own =
            Vec::from_iter(events.iter().filter(|one| one["node"] == *node).filter_map(|one| one["index"].as_u64()));
        let place = |event: &Value| own.partition_point(|index| Some(*index) < event.as_u64());
        let is_near = |check: &Value| place(check).abs_diff(place(&why["cause"])) <= 10;
        assert!(why["planted_checks"].as_array().unwrap().iter().any(is_near), "{bug}: {why}");
        assert!(why["chain"].to_string().contains(expected), "{bug}: {why}");
    }
}

#[test]
fn why_reports_only_a_suspect_when_its_time_runs_out() {
    let folder = tempfile::tempdir().unwrap();
    trial(folder.path(), "run one-election --plant leader-without-new-epoch --report runs", 1);
    let (out, _) = trial(folder.path(), "why runs/one-election-1 --for 1ms", 0);
    assert!(out.contains("ran out of time") && out.contains("suspect     event"), "{out}");
    assert!(out.contains("cause       unknown"), "{out}");
}

#[test]
fn a_suspect_is_the_cause_only_if_forks_jump_at_its_event() {
    use reports::{Explanation, Jump, LaterFaults, Sample};
    let is_known = |after, until, failed_at| {
        let [from, to] = [0, 24].map(|failures| Sample { forks: 24, failures });
        let (later_faults, reseeded) = (LaterFaults::Kept, Default::default());
        let jumps = vec![Jump { later_faults, event: until, after, until, from, to, is_fault: false, reseeded }];
        let chain = vec![invariants::Link { event: 50, note: "the leader appends it".into(), is_event: true }];
        Explanation { failed_at, jumps, chain, ..Explanation::default() }.is_cause_known()
    };
    assert!(is_known(49, 50, 90));
    assert!(!is_known(39, 40, 90) && !is_known(10, 50, 90) && !is_known(49, 50, 50));
}

#[test]
fn why_says_so_when_it_finds_only_a_symptom() {
    let folder = tempfile::tempdir().unwrap();
    trial(folder.path(), "run one-election --seed 1 --plant in-sync-never-grows --report runs", 1);
    let (out, _) = trial(folder.path(), "why runs/one-election-1 --no-forks", 0);
    assert!(out.contains("through     event") && out.contains("cause       unknown"), "{out}");
}

#[test]
fn why_explains_a_shrunk_run_and_saves_it() {
    let folder = tempfile::tempdir().unwrap();
    trial(
        folder.path(),
        "run one-election --seed 1 --set producers.0.rate=200/s --plant leader-without-new-epoch --report runs",
        1,
    );
    let why = |more: &str| json(folder.path(), &format!("why --no-forks runs/one-election-1{more}"), 0);
    let (whole, shrunk) = (why(""), why(" --shrink"));
    assert!(shrunk["failed_at"].as_u64() < whole["failed_at"].as_u64(), "{shrunk}");
    assert_eq!(why("/why/failing")["chain"], shrunk["chain"]);
}

#[test]
fn inspect_shows_each_kind_of_subject() {
    let folder = tempfile::tempdir().unwrap();
    trial(folder.path(), "run one-transaction --report runs", 0);
    for (subject, expected) in [
        ("'broker 1'", "running since"),
        ("invoices/0", "leader in epoch 0"),
        ("'group billing'", "offset of orders/0"),
        ("metadata", "next producer id"),
        ("transaction", "CompleteCommit"),
    ] {
        let (out, _) = trial(folder.path(), &format!("inspect runs/one-transaction-1 {subject}"), 0);
        assert!(out.contains(expected), "{out}");
    }
    for (command, expected) in [
        ("inspect runs/one-transaction-1 --at 3 'group billing'", "choose from"),
        ("inspect runs/one-transaction-1 --at 99999999", "the run ends at event"),
        ("why runs/one-transaction-1", "went as expected"),
        ("why nowhere", "no saved run"),
    ] {
        let (_, error) = trial(folder.path(), command, 2);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn keep_going_shows_what_clients_lose() {
    let folder = tempfile::tempdir().unwrap();
    let run = "run acks-one-loses --set producers.0.acks=all --plant ack-before-replication";
    assert!(!trial(folder.path(), run, 1).0.contains("were lost"));
    let (out, _) = trial(folder.path(), &format!("{run} --keep-going"), 1);
    assert!(out.contains("were lost") && out.contains("--keep-going"), "{out}");
}

#[test]
fn a_state_that_differs_from_its_log_names_the_field() {
    let folder = tempfile::tempdir().unwrap();
    let run = "run one-rebalance --set cluster.buggify=true --plant commit-not-written --seeds 20";
    let out = trial(folder.path(), run, 1).0.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(out.contains("group billing: offset of orders/") && out.contains("absent in the log"), "{out}");
}

#[test]
fn output_shows_the_title_of_an_invariant_and_its_key_can_be_found() {
    let folder = tempfile::tempdir().unwrap();
    let (key, title) = ("one leader an epoch", "one leader per epoch");
    let run = "run one-election --plant leader-without-new-epoch --report runs";
    for (command, exit) in [(run, 1), ("report runs/one-election-1", 1), ("why runs/one-election-1 --no-forks", 0)] {
        let (out, _) = trial(folder.path(), command, exit);
        assert!(out.contains(&format!("violated: {title}")) && !out.contains(key), "{out}");
    }
    let result = json(folder.path(), run, 1);
    assert!(result["promises"].as_array().unwrap().iter().any(|one| one["name"] == key && one["title"] == title));
    assert!(trial(folder.path(), "invariants", 0).0.lines().any(|line| line.starts_with(title) && line.contains(key)));
    let (_, error) = trial(folder.path(), &format!("{run} --set 'expect.broken=[{title:?}]'"), 2);
    assert!(error.contains(&format!("its key, {key:?}")), "{error}");
}

#[test]
fn an_outage_names_the_partition_that_a_send_waited_for() {
    let folder = tempfile::tempdir().unwrap();
    let scenario = r#"
        title = "One of three partitions is down"
        teaches = "A send to several waits for that one."
        cluster = { controllers = 1 }
        topics = [{ name = "orders", partitions = 3, replicas = 1, min_insync_replicas = 1 }]
        producers = [{ topic = "orders", rate = "200/s", for = "4s" }]
        faults = [
          { at = "1s", pause = "leader of orders/1", for = "300ms" },
          { at = "1100ms", pause = "leader of orders/0", for = "2s" },
        ]
    "#;
    runner::files::write_file(&folder.path().join("one.toml"), scenario.as_bytes()).unwrap();
    for seed in 1..=8 {
        let out = trial(folder.path(), &format!("run one.toml --seed {seed}"), 0).0;
        // A healthy partition would be named without a cause.
        assert!(out.contains("took no writes") && out.contains(" s after broker"), "{out}");
    }
}

#[test]
fn a_scenario_of_the_user_is_not_lost_to_the_output() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("one-produce-1");
    runner::files::write_file(&out.join("scenario.toml"), b"# mine").unwrap();
    assert!(trial(&out, "replay scenario.toml", 2).1.contains("no saved run"));
    trial(&out, "explore one-produce --for 1ms --out .", 2);
    trial(folder.path(), "run one-produce --seed 1 --report .", 0);
    assert_eq!(runner::files::read_file(&out.join("scenario.toml.orig")).unwrap(), b"# mine");

    let small = folder.path().join("one-produce-small");
    runner::files::write_file(&small.join("scenario.toml"), b"# mine").unwrap();
    trial(folder.path(), "shrink one-produce --plant ack-wrong-offset --seed 1 --out .", 1);
    assert_eq!(runner::files::read_file(&small.join("scenario.toml.orig")).unwrap(), b"# mine");
    assert!(!small.join("scenario.toml.orig.orig").exists());
}

const ISOLATED_LEADER: &str = "title = 'T'
    topics = [{ name = 'orders', partitions = 2 }]
    producers = [{ topic = 'orders', rate = '40/s', for = '25s', acks = '1' }]
    consumers = [{ topics = ['orders'], group = 'g', count = 2 }, { topics = ['orders'] }]
    faults = [{ at = '4s', partition = { split = 'leader of orders/0' }, for = '15s' }]";

#[allow(clippy::disallowed_methods, reason = "a test writes the input of a command")]
fn folder_with(name: &str, scenario: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join(name), scenario).unwrap();
    folder
}

#[test]
fn an_allowed_loss_does_not_hide_a_violation_in_the_summary() {
    let folder = folder_with("split.toml", ISOLATED_LEADER);
    let run = json(folder.path(), "run split.toml --seed 1 --plant serve-uncommitted", 1).to_string();
    assert!(run.contains("acks=1 allows that. Violated: ") && !run.contains("No invariant was violated"), "{run}");
}

#[test]
fn why_does_not_blame_a_leader_for_records_that_were_written_after_its_election() {
    let folder = folder_with("split.toml", ISOLATED_LEADER);
    let seed = first_failing_seed(folder.path(), "split.toml", "truncate-to-high-watermark");
    let why = json(folder.path(), &format!("why runs/split-{seed} --no-forks"), 0);
    assert!(why["title"] == "truncation keeps committed records" && why["cause"] == why["failed_at"], "{why}");
}

#[test]
fn the_summary_says_that_a_wiped_broker_was_kept_down() {
    let (without_faults, _) = ISOLATED_LEADER.split_once("faults").unwrap();
    let fault = "faults = [{ at = '8s', wiped_disk = { of = 'leader of orders/0' }, for = '100ms' }]";
    let folder = folder_with("wipe.toml", &format!("{without_faults}{fault}"));
    let (out, _) = trial(folder.path(), "run wipe.toml --seed 1", 0);
    assert!(out.contains("stayed down until it could no longer be elected"), "{out}");
}
