//! Three real processes in one command: one is killed, nothing acknowledged is lost, one signal stops the rest.

mod controller_address;
mod doctor;

use std::fmt::Write;

use crate::support::{Running, ports, printed, run, run_with, signal};

#[test]
fn a_cluster_of_three_survives_the_kill_of_any_one() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().to_str().unwrap();
    let port = ports();
    let arguments = ["cluster", "--data", data, "--port", &port.to_string()];
    let cluster = Running::start(&arguments);
    let first: u32 = process(&cluster.says("broker 1 is process"));
    cluster.says("ready: a cluster of 3");

    let bootstrap = format!("localhost:{port},localhost:{},localhost:{}", port + 1, port + 2);
    let to = ["--bootstrap", &bootstrap];
    let call = |arguments: &[&str]| printed(run(&[arguments, &to].concat()));
    call(&["topic", "create", "orders"]);
    let described = call(&["topic", "describe", "orders"]);
    assert_eq!(described.lines().count(), 5, "three partitions by default, and a minimum: {described}");
    let quorum = call(&["quorum", "describe"]);
    assert!(quorum.starts_with("leader ") && quorum.lines().count() == 5, "three voters, no observer: {quorum}");
    let lines = |from: u32, to: u32| {
        (from..to).fold(String::new(), |mut lines, number| {
            writeln!(lines, "{number}:value {number}").unwrap();
            lines
        })
    };
    let produce = |input: &str| {
        let arguments = [&["produce", "orders", "--key-separator", ":"][..], &to].concat();
        let output = run_with(&arguments, input);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    produce(&lines(0, 500));
    signal("KILL", first);
    let message = cluster.says("broker 1 ended");
    assert!(message.contains("broker serve --config"), "{message}");
    produce(&lines(500, 1_000));

    let restarted = Running::start(&["serve", "--config", &format!("{data}/broker-1/broker.toml")]);
    restarted.says("ready");
    let mut read: Vec<String> =
        call(&["consume", "orders", "--key-separator", ":"]).lines().map(str::to_owned).collect();
    read.sort_unstable();
    read.dedup();
    let expected = lines(0, 1_000);
    let mut expected: Vec<&str> = expected.lines().collect();
    expected.sort_unstable();
    assert_eq!(read, expected);
    let moved = call(&["reassign", "start", "orders", "--to", "2,3,1", "--throttle", "1000000", "--wait"]);
    assert!(moved.ends_with("all moves are complete\norders is no longer throttled\n"), "{moved}");
    restarted.kill();
    cluster.stop();

    // The same command on the same directory is the same cluster.
    let cluster = Running::start(&arguments);
    cluster.says("ready: a cluster of 3");
    assert_eq!(call(&["consume", "orders", "--count", "1000"]).lines().count(), 1_000);
    cluster.stop();
}

#[test]
fn a_cluster_takes_overrides_and_never_discards_an_edit() {
    let directory = tempfile::tempdir().unwrap();
    let (data, first) = (directory.path().to_str().unwrap(), ports());
    let (port, other_port) = (first.to_string(), (first + 1).to_string());
    let arguments = ["cluster", "--brokers", "1", "--data", data, "--port", &port];
    let with = |setting| [&arguments[..], &["--override", setting]].concat();
    let file = directory.path().join("broker-1/broker.toml");
    let partitions_of_new = |topic: &str, arguments: &[&str]| {
        let cluster = Running::start(arguments);
        cluster.says("ready: a cluster of 1");
        let call = |command| printed(run(&["topic", command, topic, "--bootstrap", &format!("localhost:{port}")]));
        call("create");
        let described = call("describe");
        cluster.stop();
        described.lines().filter(|line| line.starts_with("  partition ")).count()
    };
    assert_eq!(partitions_of_new("a", &with("num.partitions=4")), 4);

    let generated = std::fs::read_to_string(&file).unwrap();
    let edited = generated.clone() + "num.partitions = 2\n";
    std::fs::write(&file, &edited).unwrap();
    assert_eq!(partitions_of_new("b", &arguments), 2);
    for (arguments, error) in [
        (vec!["cluster", "--brokers", "1", "--data", data, "--port", &other_port], "was edited"),
        (with("num.partition=4"), "num.partitions"),
        (with("log.dirs=elsewhere"), "applies to every broker"),
    ] {
        let output = run(&arguments);
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(error), "{output:?}");
    }
    assert_eq!(std::fs::read_to_string(&file).unwrap(), edited);

    // Earlier releases wrote no checksum.
    let old = edited.split_once('\n').unwrap().1;
    std::fs::write(&file, old).unwrap();
    assert_eq!(partitions_of_new("c", &arguments), 1);
    assert_eq!(std::fs::read_to_string(file.with_extension("toml.old-1")).unwrap(), old);
    assert_eq!(std::fs::read_to_string(&file).unwrap(), generated);
}

fn process(line: &str) -> u32 {
    let words = line.split_whitespace().skip_while(|word| *word != "process").nth(1).unwrap();
    words.trim_end_matches(',').parse().unwrap()
}
