//! External clients under faults that are tied to their requests, the verdict on them, and `trial test`.

use client::{Admin, ClientConfig, Message, Producer, ProducerConfig, Reason, SendError};
use host::real::RealHost;
use protocol::ErrorCode;
use serde_json::Value;
use trial::application::{Options, Test};
use trial::serve::{Command as Order, Recorded, Served as Cluster};
use trial::with_cluster;

use super::*;

/// Runs `work` with a client of the cluster at `address`.
fn with_client<T>(address: &str, work: impl AsyncFnOnce(RealHost, ClientConfig) -> T) -> T {
    let (home, runtime) = (tempfile::tempdir().unwrap(), tokio::runtime::Runtime::new().unwrap());
    let config = ClientConfig::new(vec![address.parse().unwrap()]);
    runtime.block_on(async { work(RealHost::new(home.path().join("client")).unwrap(), config).await })
}

/// Writes each value to `orders/0` after the result of the one before.
fn send(address: &str, change: impl FnOnce(&mut ProducerConfig), values: &[&str]) -> Vec<Result<(), SendError>> {
    with_client(address, async |host, config| {
        let (mut config, mut results) = (ProducerConfig::new(config), Vec::new());
        change(&mut config);
        let producer = Producer::new(host, config);
        for value in values {
            results.push(producer.send(&"orders".into(), Some(0), Message::new(value.to_string())).await.map(drop));
        }
        results
    })
}

/// A cluster with the topic `orders`.
fn serve_orders(site: &Site, options: &[&str]) -> Served {
    std::fs::write(site.path("orders.toml"), "title = 't'\nteaches = 't'\n[[topics]]\nname = 'orders'\n").unwrap();
    site.serve(&[&["orders.toml"], options].concat())
}

fn status(cluster: &Cluster) -> Value {
    serde_json::from_str(&cluster.hand().ask(Order::Status).unwrap()).unwrap()
}

#[test]
fn a_dropped_response_duplicates_only_without_idempotence_live_and_in_the_replay() {
    for (is_idempotent, code, verdict) in [(false, 1, "retry-duplicate: 1 record"), (true, 0, "has no findings")] {
        let site = Site::new();
        let served = serve_orders(&site, &["--audit", "--record", "recording"]);
        assert!(site.fault("drop the response to the 2nd Produce to orders").status.success());
        let results = send(&address(site.first), |config| config.idempotent = is_idempotent, &["a", "b", "c"]);
        assert_eq!(results, [Ok(()), Ok(()), Ok(())]);
        site.http("POST /stop HTTP/1.0\r\n\r\n");
        site.ends(served, code, verdict);

        let replayed = trial(&["replay", &site.path("recording")]);
        let printed = text(&replayed.stdout);
        assert!(printed.contains("the same digest") && printed.contains(verdict), "{printed}");
        assert!(printed.contains("records   3 acknowledged") && replayed.status.code() == Some(code), "{printed}");
        assert_eq!(printed.contains("value b to orders/0"), !is_idempotent, "{printed}");
        assert_eq!(printed.contains("- 1 record is more than once in orders/0"), !is_idempotent, "{printed}");
    }
}

#[test]
fn an_injected_error_reaches_the_client_once_and_changes_the_exit_code_only_with_audit() {
    let site = Site::new();
    let served = serve_orders(&site, &["--check"]);
    assert!(site.fault("fail the next Produce with MESSAGE_TOO_LARGE").status.success());
    let results = send(&address(site.first), |_| (), &["a", "b"]);
    assert_eq!(results, [Err(SendError::NotWritten(Reason::Refused(ErrorCode::MessageTooLarge))), Ok(())]);
    std::thread::sleep(Duration::from_millis(1_200));
    site.http("POST /stop HTTP/1.0\r\n\r\n");
    site.ends(served, 0, "lost-send: 1 record");
}

#[test]
#[should_panic(expected = "the fault 'drop the response to the next EndTxn' never met its request")]
fn a_test_fails_if_its_fault_never_happens() {
    with_cluster(&[], |cluster| cluster.fault("drop the response to the next EndTxn").unwrap());
}

#[test]
fn a_fault_without_effect_is_refused_and_one_fault_ends_while_another_goes_on() {
    with_cluster(&[], |cluster| {
        assert!(cluster.fault("crash coordinator of nobody").unwrap_err().contains("selects no node"));
        assert!(cluster.fault("kill application").unwrap_err().contains("only `trial test`"));
        let (crash, pause) = (cluster.fault("crash broker 1").unwrap(), cluster.fault("pause broker 2").unwrap());
        assert!(cluster.fault("crash broker 2 for 1s").unwrap_err().contains("already down or paused"));
        cluster.fault(&format!("end {crash}")).unwrap();
        assert_eq!(status(cluster)["active"], serde_json::json!([{ "id": pause, "fault": "pause of broker 2" }]));
        assert!(cluster.fault(&format!("end {crash}")).unwrap_err().contains("no fault with the id"));
    });
}

#[test]
fn a_leader_moves_to_the_broker_that_is_named() {
    let site = Site::new();
    let served = serve_orders(&site, &["--check"]);
    let leader = |output: Output| {
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["partitions"][0]["leader"].as_u64().unwrap()
    };
    let next = leader(trial(&["status", "--control", &address(site.control)])) % 3 + 1;
    assert_eq!(leader(site.fault(&format!("move leader of orders/0 to broker {next}"))), next);
    assert!(text(&site.fault(&format!("move leader of orders/0 to broker {next}")).stderr).contains("already leads"));
    site.stop(served);
}

#[test]
fn brokers_advertise_the_host_that_is_given_and_web_pages_cannot_control_them() {
    let site = Site::new();
    let served = site.serve(&["--advertise", "localhost"]);
    let described =
        with_client(&address(site.first), async |host, config| Admin::new(host, config).describe_cluster().await);
    assert!(format!("{:?}", described.unwrap()).contains("localhost"));
    for header in ["Origin: https://example.com", "Sec-Fetch-Site: cross-site"] {
        assert!(site.http(&format!("POST /stop HTTP/1.0\r\n{header}\r\n\r\n")).contains("403"));
    }
    site.stop(served);
}

#[test]
fn healing_ends_a_repeated_fault() {
    let site = Site::new();
    let scenario = "title = 't'\nteaches = 't'\n[cluster]\nduration = '1h'\n[[faults]]\nevery = '100ms'\n\
                    pause = 'broker 1'\nfor = '90ms'";
    std::fs::write(site.path("repeats.toml"), scenario).unwrap();
    let served = site.serve(&["repeats.toml"]);
    wait_for("paused", || site.http("GET /status HTTP/1.0\r\n\r\n"));
    site.http("POST /heal HTTP/1.0\r\n\r\n");
    for _ in 0..20 {
        std::thread::sleep(Duration::from_millis(20));
        assert!(!site.http("GET /status HTTP/1.0\r\n\r\n").contains("paused"));
    }
    site.stop(served);
}

#[test]
fn an_application_that_fails_or_never_connects_does_not_pass() {
    let folder = tempfile::tempdir().unwrap();
    let test = |command: &[&str]| {
        let output = Command::new(TRIAL).current_dir(&folder).args(["test", "--"]).args(command).output().unwrap();
        (output.status.code(), text(&[output.stdout, output.stderr].concat()))
    };
    for (command, code, words) in [
        (&["true"][..], 1, "the application sent no request"),
        (&["sh", "-c", "echo no route to $KAFKA_BOOTSTRAP_SERVERS; exit 3"], 1, "no route to 127.0.0.1:"),
        (&["./no-such-program"], 2, "cannot run ./no-such-program"),
    ] {
        let (exit, printed) = test(command);
        assert!(exit == Some(code) && printed.contains(words), "{printed}");
    }
    let junit = std::fs::read_to_string(folder.path().join("runs/test/junit.xml")).unwrap();
    assert!(junit.contains("failures=\"1\"") && junit.contains("exit status: 3"), "{junit}");
}

/// The exit code of `trial test`, and what it prints, in a folder with these files.
pub(super) fn test_in(files: &[(&str, &[u8])], arguments: &[&str]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, content)| std::fs::write(folder.path().join(name), content).unwrap());
    let output = Command::new(TRIAL).current_dir(&folder).arg("test").args(arguments).output().unwrap();
    let printed = text(&[output.stdout, output.stderr].concat()).replace(['│', '×'], " ");
    (output.status.code(), printed.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn seeds_go_on_after_a_failure_only_with_keep_going() {
    for (file, failures) in [("command = 'false'", 1), ("command = 'false'\nkeep_going = true", 3)] {
        let (code, printed) = test_in(&[("t.toml", file.as_bytes())], &["t.toml", "--seeds", "3", "--jobs", "1"]);
        assert_eq!((code, printed.matches("FAILED").count()), (Some(1), failures), "{printed}");
    }
}

#[test]
fn an_error_in_a_test_file_is_shown_with_its_location_and_remedy() {
    for (file, words) in [
        ("command = 'true'\nexpects = 'a -> b'", ["t.toml:2:1: unknown key `expects`", "did you mean `expect`?"]),
        (
            "command = 'true'\nexpect = [\n  'a -> b: exactly-once',\n  'a -> c: once',\n]",
            ["t.toml:4:3: unknown guarantee", "write"],
        ),
        ("command = 'true'\nfor = '5s'\nfault = 'at 9s: kill application'", ["t.toml:3:9: the fault", "raise --for"]),
        ("command = 'true'\ncompare = 'totals'", ["t.toml:2:11", "add a feed"]),
        ("command = 'true'\n[[services]]\nname = 'a'\ncommand = 'true'", ["t.toml:1:11", "move it into a service"]),
        ("[[services]]\nname = '../a'\ncommand = 'true'", ["t.toml:2:8: invalid name", "begin with a letter"]),
        ("command = 'true'\ntimer_slack = '1s'", ["a timer slack of 1s is too long", "at most 50ms"]),
        ("seeds = 3", ["there is no command to run", "`command`"]),
    ] {
        let (code, printed) = test_in(&[("t.toml", file.as_bytes())], &["t.toml"]);
        assert!(code == Some(2) && words.iter().all(|words| printed.contains(words)), "{file}: {printed}");
    }
}

#[test]
fn a_feed_that_cannot_be_written_is_refused_before_the_application_starts() {
    for (feed, content, words) in [
        ("from f", &b"{}\n\n{,}\n"[..], "f: line 3, column 2: key must be a string"),
        ("from f", b"{}\r\n\"caf\xe9\"\r\n", "f: line 2 is not UTF-8"),
        ("from f", b"\n", "f has no records"),
        ("from f", br#"{"value": 1, "partition": 3}"#, "record 1 is for partition 3, but orders has 3"),
        ("from missing", b"", "cannot read missing"),
        ("run cat f; exit 3", b"{}", "the feed command of orders ended with exit status: 3"),
        ("like {{id}}", b"", "unknown placeholder {{id}}"),
    ] {
        let (code, printed) = test_in(&[("f", content)], &["--feed", &format!("orders: 9/s {feed}"), "--", "./none"]);
        assert!(code == Some(2) && printed.contains(words), "{feed}: {printed}");
    }
}

#[test]
fn commands_get_the_address_in_arguments_and_variables_and_the_setup_comes_first() {
    let (port, _) = ports();
    let file = format!(
        "listen = '127.0.0.1:{port}'\nsetup = 'echo prepared > \"$TRIAL_STATE_DIR/note\"'\n\
         env = {{ URL = 'kafka://{{host}}:{{port}}' }}\n\
         command = ['sh', '-c', 'echo \"$0 $URL ${{port}}.\" $(cat $1/note); exit 1', '{{bootstrap}}', '{{state_dir}}']"
    );
    let (code, printed) = test_in(&[("t.toml", file.as_bytes())], &["t.toml", "--seed", "4"]);
    assert!(
        code == Some(1) && printed.contains(&format!("127.0.0.1:{port} kafka://127.0.0.1:{port} . prepared")),
        "{printed}"
    );
    assert!(printed.contains(" t.toml --seed 4 --for 40s --faults standard replay"), "{printed}");
    let (code, printed) = test_in(&[], &["--setup", "echo no database; false", "--", "true"]);
    assert!(
        code == Some(2) && printed.contains("the setup command ended with") && printed.contains("no database"),
        "{printed}"
    );
}

#[test]
fn an_interrupted_test_keeps_its_files_and_says_what_it_was_waiting_for() {
    let hangs = "'echo hanging; sleep 1000'";
    for (file, log, awaited) in [
        (format!("command = {hangs}"), "application-1.log", "the application to connect"),
        (format!("command = 'true'\nsetup = {hangs}"), "setup.log", "the setup command"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let mut options = Options::parse("t.toml", &file, folder.path()).unwrap();
        options.out = folder.path().into();
        let (test, log) = (Test::new(options), format!("seed-1/{log}"));
        let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap_or_default();
        std::thread::scope(|scope| {
            scope.spawn(|| assert!(test.run(&|_| {}).is_err()));
            wait_for("hanging", || read(&log));
            test.interrupt();
        });
        assert!(read("junit.xml").contains(&format!("interrupted, waiting for {awaited}")), "{}", read("junit.xml"));
        assert!(read(&log).contains("hanging") && Recorded::is_in(&folder.path().join("seed-1")));
    }
}

#[test]
fn the_rust_functions_run_a_test_file_and_keep_a_recording() {
    let folder = tempfile::tempdir().unwrap();
    let mut options =
        Options::parse("t.toml", "command = 'echo seed $TRIAL_SEED; exit 1'\nseed = 7", folder.path()).unwrap();
    options.out = folder.path().join("out");
    let results = Test::new(options).run(&|_| {}).unwrap();
    assert!(!results.has_passed() && results.failures().contains("    seed 7\n"), "{}", results.failures());
    assert!(Recorded::is_in(&folder.path().join("out/seed-7")));

    trial::with_recorded_cluster(3, &folder.path().join("own"), &[], |_| {});
    assert_eq!(Recorded::read(&folder.path().join("own")).unwrap().header.seed, 3);
}

#[test]
fn an_option_that_can_have_no_effect_is_refused_unless_a_flag_has_switched_it_off() {
    let accept = "[[accept]]\nkind = 'missing-output'\nreason = 'known'";
    let narrow = format!("{accept}\ntopic = 'a'");
    for (file, flags, words) in [
        ("explore = true\nseeds = 2", &[][..], "t.toml:3:9: an exploration uses one seed"),
        ("explore = true", &["--seeds", "2"], "an exploration uses one seed"),
        ("", &["--timer-slack", "5ms"], "needs simulated time"),
        ("", &["--keep-going", "--shrink-for", "5s"], "nothing is shrunk"),
        ("", &["--check", " "], "cannot fail"),
        ("feed = 'a: 1/s'", &["--compare", "b", "--compare", "b: last-value"], "has the same topic"),
        ("", &["--set", "seed=4"], "use --seed"),
        ("", &["--fault", "kill application 2"], "has no copy 2"),
        ("", &["--fault", "kill application shipping"], "there is no service"),
        ("", &["--fault", "crash broker 4"], "there is no broker 4"),
        (accept, &[], "t.toml:2:1: the entry would accept every finding"),
        (&narrow, &[], "can match nothing"),
    ] {
        let file = format!("command = 'false'\n{file}");
        let (code, printed) = test_in(&[("t.toml", file.as_bytes())], &[&["t.toml"], flags].concat());
        assert!(code == Some(2) && printed.contains(words), "{file} {flags:?}: {printed}");
    }
    let file = "command = 'false'\ntime = 'simulated'\ntimer_slack = '5ms'\nshrink_for = '5s'\n\
                [[accept]]\nkind = 'stall'\ntopic = 'a'\nreason = 'known'";
    let (code, printed) = test_in(&[("t.toml", file.as_bytes())], &["t.toml", "--time", "real", "--keep-going"]);
    assert!(code == Some(1) && printed.contains("topic = \"a\" matched nothing"), "{printed}");
}

#[test]
fn the_printed_commands_work_from_another_folder() {
    let (home, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    std::fs::write(home.path().join("app.sh"), "exit 7").unwrap();
    std::os::unix::fs::symlink(TRIAL, home.path().join("trial")).unwrap();
    let run = |folder: &tempfile::TempDir, line: &str| {
        text(&Command::new("sh").args(["-c", line]).current_dir(folder).output().unwrap().stdout)
    };
    let printed = run(&home, "./trial test -- sh app.sh");
    let line = |label| printed.lines().find_map(|line| line.strip_prefix(label)).unwrap().trim();
    assert!(run(&elsewhere, line("again ")).contains("exit status: 7"), "{printed}");
    assert!(run(&elsewhere, line("replay ")).contains("the same digest"), "{printed}");
    assert!(elsewhere.path().join(line("report ")).is_file(), "{printed}");
}
