//! The crate `driver` with the real binary. It reads its settings from the environment, so each test starts itself
//! again in a process and a folder of its own.
#![allow(clippy::disallowed_methods, reason = "these tests use real processes and files")]

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use client::{ClientConfig, ConsumerConfig, GroupConfig, GroupConsumer, Message, Producer, ProducerConfig};
use driver::{Faults, Scenario, Service, Test};
use rustix::process::{Pid, Signal, kill_process_group};

const IS_CHILD: &str = "DRIVER_TEST_CHILD";
const SECOND: Duration = Duration::from_secs(1);
const ONE_PRODUCE: &str = "title = 't'\nteaches = 't'\ntopics = [{ name = 'orders' }]\n\
                           producers = [{ topic = 'orders', rate = '10/s', for = '300ms' }]\n";

fn is_child() -> bool {
    std::env::var_os(IS_CHILD).is_some()
}

fn this_test() -> [String; 3] {
    ["--exact".into(), std::thread::current().name().unwrap().into(), "--nocapture".into()]
}

fn child(home: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(this_test()).current_dir(home).env(IS_CHILD, "1").env("RUST_BACKTRACE", "0");
    for name in ["TRIAL_SEED", "TRIAL_SEEDS", "TRIAL_BUDGET", "TRIAL_SHRINK"] {
        command.env_remove(name);
    }
    command.env("TRIAL_BINARY", driver::bin!("trial")).env("TRIAL_RUNS", "my runs");
    command
}

/// Whether the child has passed with these variables, and what it has printed.
fn outcome(variables: &[(&str, &str)]) -> (bool, String) {
    let home = tempfile::Builder::new().prefix("it's $HOME").tempdir().unwrap();
    let output = child(home.path()).envs(variables.iter().copied()).output().unwrap();
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(printed.contains("running 1 test"), "{printed}");
    (output.status.success(), printed)
}

fn in_child(body: impl FnOnce()) {
    if is_child() {
        return body();
    }
    let (has_passed, printed) = outcome(&[]);
    assert!(has_passed, "{printed}");
}

/// Under `trial test`, this program is the application: it copies `orders` to `invoices`, except for the key in `DROP`.
fn become_application() {
    let Some(state) = std::env::var_os("TRIAL_STATE_DIR") else { return };
    assert!(Path::new("here").exists(), "the application starts in the folder of the test");
    let config = ClientConfig::new(vec![std::env::var("KAFKA_BOOTSTRAP_SERVERS").unwrap().parse().unwrap()]);
    let dropped = std::env::var("DROP").ok().map(Into::into);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let host = host::real::RealHost::new(PathBuf::from(state).join(std::process::id().to_string())).unwrap();
        let producer = Producer::new(host.clone(), ProducerConfig::new(config.clone()));
        let group = GroupConfig { auto_commit: None, ..GroupConfig::new("billing") };
        let mut consumer = GroupConsumer::new(host, ConsumerConfig::new(config), group, &["orders".into()]);
        loop {
            for order in consumer.poll(SECOND).await.into_iter().flatten().flat_map(|batch| batch.records) {
                if order.record.key != dropped {
                    let invoice = Message { key: order.record.key, ..Message::new("invoice") };
                    producer.send(&"invoices".into(), None, invoice).await.unwrap();
                }
            }
            let _the_next_commit_covers_it = consumer.commit().await;
        }
    })
}

fn briefly(test: Test) -> Test {
    std::fs::write("here", "").unwrap();
    test.faults(Faults::None).duration(SECOND).drain(3 * SECOND).set("cluster.brokers", 3)
}

fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

#[test]
fn a_mistake_is_found_while_its_twin_passes_in_another_thread() {
    become_application();
    in_child(|| {
        let test = briefly(Test::new(std::env::current_exe().unwrap()).args(this_test()));
        let test = test.feed("orders: 5/s").expect("orders -> invoices: at-least-once");
        let twin = test.clone().seeds(1..=2);
        let namesake = std::thread::Builder::new().name(this_test()[1].clone());
        let twin = namesake.spawn(move || twin.try_run()).unwrap();
        let failure = test.seeds(1..=1).env("DROP", "orders-2").run_expecting("missing-output");
        assert_eq!(twin.join().unwrap().unwrap().seeds(), [1, 2]);

        let (report, name) = (failure.report().unwrap(), &this_test()[1]);
        assert!(report.starts_with(std::env::current_dir().unwrap().join("my runs")), "{failure}");
        let replay = format!("TRIAL_SEED=1 cargo test {name}");
        assert_eq!((failure.seed(), failure.replay()), (Some(1), Some(&*replay)));
        let again = format!("again     {} test ", env!("CARGO_BIN_EXE_trial"));
        let parts = ["key orders-2", "  fix ", "--time simulated", &again, report.to_str().unwrap(), &replay];
        assert_contains(&failure.to_string(), &parts);
    });
}

#[test]
fn several_services_their_feed_and_their_check_start_in_the_folder_of_the_test() {
    become_application();
    in_child(|| {
        std::fs::write("orders.jsonl", "{\"key\": \"a\"}\n{\"key\": \"b\"}\n").unwrap();
        let billing = Service::new("billing", std::env::current_exe().unwrap()).args(this_test());
        let other = Service::new("other", "sh").args(["-c", "printf %s \"$TEXT\" > text; exec sleep 100"]);
        let text = "-\"a\" 'b' \\ \u{7f}\n";
        let test = briefly(Test::of_services([billing, other.env("TEXT", text)]));
        let test = test.feed("orders: 5/s from orders.jsonl").feed("more: 5/s run cat orders.jsonl").setup("ls here");
        let test = test.expect("orders -> invoices: at-least-once").drain(20 * SECOND).keep_going();
        test.check("cp \"$TRIAL_TOPICS_DIR/invoices.jsonl\" .; false").run_expecting("failed-check");
        assert_eq!(std::fs::read_to_string("text").unwrap(), text);
        assert_eq!(std::fs::read_to_string("invoices.jsonl").unwrap().lines().count(), 2);
    });
}

#[test]
fn a_test_file_keeps_its_settings_unless_a_variable_overrides_them() {
    if is_child() {
        let file = "command = ['trial', '--version']\nexpect = 'a -> b: exactly-once'\nfeed = 'a: 1/s'\n\
                    time = 'real'\nseed = 7\nseeds = 2\nkeep_going = true";
        std::fs::write("t.toml", file).unwrap();
        return Test::from_file("t.toml").on_path(driver::bin!("trial")).run();
    }
    for (variables, seeds) in
        [(&[][..], &[7, 8][..]), (&[("TRIAL_SEED", "17")], &[17]), (&[("TRIAL_SEEDS", "1")], &[7])]
    {
        let (has_passed, printed) = outcome(variables);
        let failed = printed.lines().filter_map(|line| line.strip_prefix("seed ")?.split(' ').next()?.parse().ok());
        assert_eq!((has_passed, &failed.collect::<Vec<u64>>()[..]), (false, seeds), "{printed}");
        assert_contains(&printed, &[&format!("; replay: TRIAL_SEED={} cargo test driver::a_test_file", seeds[0])]);
        assert!(!printed.contains("--time"), "{printed}");
    }
}

#[test]
fn a_test_that_cannot_give_a_verdict_fails_without_findings() {
    in_child(|| {
        let (checked, last) = (Test::new("true").check("true"), 4);
        std::fs::write("t.toml", "command = 'true'\nfeed = 'a: 1/s'\n[env]\ncheck = 'true'").unwrap();
        let every_option = (checked.clone().feed("a: 1/s").compare("b").compare_all().setup("true").env("A", "-b"))
            .jobs(2)
            .copies(2)
            .faults(Faults::Application)
            .fault("at 0s: kill application")
            .long_faults()
            .explore()
            .duration(SECOND / 3)
            .batch()
            .real_time()
            .timer_slack(SECOND / 100)
            .date("2027-03-28T00:59:30Z")
            .twice()
            .shrink_for(SECOND)
            .scenario("s.toml")
            .listen(([127, 0, 0, 1], 0).into())
            .security_protocol("SASL_SSL")
            .user("alice", "secret")
            .on("broker")
            .trial_args(["--override", "a=b"]);
        for (test, words) in [
            (Test::new("true").feed("a: 1/s"), "nothing checks the application's results"),
            (Test::from_file("t.toml"), "nothing checks the application's results"),
            (Test::from_file("missing.toml"), "cannot read missing.toml"),
            (Test::of_services([]).check("true"), "needs one program"),
            (checked.clone().seeds(5..=last), "has no seed"),
            (checked.clone().expect("a -> b: once"), "unknown guarantee"),
            (checked.clone().trial_args(["--seed=4"]), "use .seeds(…) instead"),
            (checked.clone().trial_args(["--help"]), "gave no verdict"),
            (Test::new("./missing").check("true"), "cannot run ./missing"),
            (Test::new("true").check_requests_only(), "incomplete:"),
            (checked.setup("kill -s KILL $PPID"), "signal: 9"),
            // `trial` looks for contradictions once it has accepted each flag.
            (every_option, "an exploration places its own faults"),
        ] {
            let failure = test.try_run().unwrap_err();
            assert!(failure.findings().is_empty() && failure.to_string().contains(words), "{words}: {failure}");
        }
        let other_reason = std::panic::catch_unwind(|| Test::new("false").check("true").run_expecting("stall"));
        assert_contains(other_reason.unwrap_err().downcast_ref::<String>().unwrap(), &["for another reason"]);
    });
}

#[test]
fn a_scenario_runs_the_seeds_of_its_test_its_file_or_the_environment() {
    if is_child() {
        for (name, text) in [("free", ONE_PRODUCE.into()), ("pinned", format!("seed = 42\n{ONE_PRODUCE}"))] {
            std::fs::write(name, text).unwrap();
            println!("{name} {:?}", Scenario::new(name).seeds(3..=4).try_run().unwrap().seeds());
        }
        return;
    }
    for (variables, seeds) in [
        (&[][..], ["free [3, 4]", "pinned [42]"]),
        (&[("TRIAL_SEED", "17")], ["free [17]", "pinned [17]"]),
        (&[("TRIAL_SEEDS", "3"), ("TRIAL_BUDGET", "1h")], ["free [3, 4, 5]", "pinned [42]"]),
        (&[("TRIAL_BUDGET", "1ns")], ["free [3]", "pinned [42]"]),
    ] {
        assert_contains(&outcome(variables).1, &seeds);
    }
}

fn planted() -> Scenario {
    std::fs::write("one.toml", ONE_PRODUCE).unwrap();
    Scenario::new("one.toml").plant("ack-wrong-offset").set("producers.0.for", "1s").seeds(2..=3)
}

#[test]
fn a_violation_is_a_finding_and_an_invalid_scenario_is_not() {
    in_child(|| {
        let failure = planted().run_expecting("acks are honest");
        assert!(failure.seed() == Some(2) && failure.report().unwrap().is_file(), "{failure}");
        let invalid = planted().set("cluster.brokerz", 1).try_run().unwrap_err();
        assert!(invalid.seed().is_none() && invalid.to_string().contains("brokerz"), "{invalid}");
    });
}

#[test]
fn a_failing_scenario_panics_with_its_violation_its_report_and_its_replay_command() {
    if is_child() {
        return planted().run();
    }
    for (time, is_shrunk) in [("1ms", true), ("0s", false)] {
        let (has_passed, printed) = outcome(&[("TRIAL_SHRINK", time)]);
        let parts =
            ["trial: not as expected: violated", "one-2/report.html", "test      TRIAL_SEED=2 cargo test driver::"];
        assert_contains(&printed, &parts);
        assert_eq!((has_passed, printed.contains("\nshrunk ")), (false, is_shrunk), "{printed}");
    }
}

#[test]
fn the_search_for_the_binary_skips_a_namesake_and_names_an_old_release() {
    if is_child() {
        std::fs::write("one.toml", ONE_PRODUCE).unwrap();
        return driver::assert_scenario("one.toml");
    }
    let home = tempfile::tempdir().unwrap();
    let [twisted, old] = [("twisted", "Twisted version: 24.3.0"), ("old", "trial 0.1.0")].map(|(name, version)| {
        let file = home.path().join(name).join("trial");
        std::fs::create_dir(home.path().join(name)).unwrap();
        std::fs::write(&file, format!("#!/bin/sh\necho {version}\n")).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
        home.path().join(name).display().to_string()
    });
    let current = driver::bin!("trial").parent().unwrap().display().to_string();
    for (named, path, words) in [
        (String::new(), format!("{twisted}:{old}:{current}"), "passed    1 seed"),
        (
            String::new(),
            format!("{twisted}:{old}"),
            "old/trial is trial 0.1.0, which is too old: this crate needs 0.1.4",
        ),
        (String::new(), twisted.clone(), "cannot build trial"),
        (format!("{old}/trial"), current.clone(), "too old"),
        (format!("{twisted}/trial"), current.clone(), "--version prints \"Twisted version: 24.3.0\""),
        ("missing".into(), current, "invalid TRIAL_BINARY: cannot run missing"),
    ] {
        // The cache is a file, so that no build starts.
        let variables = [("TRIAL_BINARY", &*named), ("PATH", &path), ("XDG_CACHE_HOME", &format!("{old}/trial"))];
        let (has_passed, printed) = outcome(&variables);
        assert!(printed.contains(words) && has_passed == words.starts_with("passed"), "{words}: {printed}");
    }
}

/// A runner such as nextest ends a test by a signal to its process group.
#[test]
fn the_application_does_not_outlive_a_killed_test() {
    if is_child() {
        return Test::new("sh").args(["-c", "echo $$ > pid; exec sleep 100"]).real_time().check("true").run();
    }
    let home = tempfile::tempdir().unwrap();
    let wait_until = |what: &str, condition: &dyn Fn() -> bool| {
        let deadline = Instant::now() + 60 * SECOND;
        while !condition() {
            assert!(Instant::now() < deadline, "the application did not {what}");
            std::thread::sleep(SECOND / 50);
        }
    };
    let pid = || Pid::from_raw(std::fs::read_to_string(home.path().join("pid")).ok()?.trim().parse().ok()?);
    let mut test = child(home.path()).process_group(0).stdout(Stdio::null()).spawn().unwrap();
    wait_until("start", &|| pid().is_some());
    kill_process_group(Pid::from_child(&test), Signal::KILL).unwrap();
    test.wait().unwrap();
    wait_until("end", &|| rustix::process::test_kill_process(pid().unwrap()).is_err());
}
