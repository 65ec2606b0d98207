//! Real nodes that are configured as Kafka's are: by `server.properties`, variables and `--override`.

use std::net::TcpListener;
use std::path::Path;

use crate::support::{Running, broker, printed, refused, run, run_with};

fn write(directory: &Path, name: &str, lines: &str) -> String {
    let file = directory.join(format!("{name}.properties"));
    std::fs::write(&file, format!("log.dirs={}\n{lines}", directory.join(name).display())).unwrap();
    file.to_str().unwrap().into()
}

#[test]
fn check_reads_the_file_the_environment_and_overrides() {
    let directory = tempfile::tempdir().unwrap();
    let file = write(directory.path(), "server", "node.id=4\nnum.partitions=2\nnum.io.threads=8\n");
    let mut command = broker(&["config", "check", &file, "--override", "broker.rack=flag"]);
    let output = command.envs([("KAFKA_NUM_PARTITIONS", "7"), ("KAFKA_BROKER_RACK", "variable")]).output().unwrap();
    let warnings = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(warnings, "warning: these keys have no effect and can be removed: num.io.threads\n");
    let settings = printed(output);
    for line in ["node.id = 4\n", "num.partitions = 7\n", "broker.rack = \"flag\"\n"] {
        assert!(settings.contains(line), "{settings}");
    }
}

#[test]
fn a_file_that_cannot_be_read_is_named() {
    let said = refused(run(&["config", "check", "no/such/file.toml"]), 2);
    assert!(said.contains("cannot read the configuration no/such/file.toml: No such file"), "{said}");
    assert!(refused(run(&["config", "check", "/dev/zero"]), 2).contains("larger than"));
}

#[test]
fn a_broker_finds_its_cluster_through_the_bootstrap_servers() {
    let sockets = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [controller_at, broker_at] = sockets.map(|socket| socket.local_addr().unwrap().to_string());
    let directory = tempfile::tempdir().unwrap();
    let file = |name, lines: String| {
        let quorum =
            format!("controller.quorum.bootstrap.servers={controller_at}\ncontroller.listener.names=CONTROLLER");
        write(directory.path(), name, &format!("process.roles={name}\n{quorum}\n{lines}"))
    };
    let controller_file = file("controller", format!("node.id=1\nlisteners=CONTROLLER://{controller_at}"));
    let broker_file = file("broker", format!("node.id=2\nlisteners=PLAINTEXT://{broker_at}"));

    // The broker starts first, and waits.
    let node = Running::start(&["serve", "--config", &broker_file]);
    let controller = Running::start(&["serve", "--config", &controller_file]);
    node.says("ready");
    printed(run(&["topic", "create", "orders", "--bootstrap", &broker_at]));
    printed(run_with(&["produce", "orders", "--bootstrap", &broker_at], "one\n"));
    node.stop();

    let with = |setting| refused(run(&["serve", "--config", &broker_file, "--override", setting]), 1);
    assert!(with("cluster.id=other").contains("but cluster.id is other"));
    assert!(with("node.id=1").contains("node.id 1 is in use by the controller"));

    let node = Running::start(&["serve", "--config", &broker_file]);
    node.says("ready");
    assert_eq!(printed(run(&["consume", "orders", "--bootstrap", &broker_at])), "one\n");
    node.stop();
    controller.stop();
}
