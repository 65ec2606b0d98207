//! A broker of a cluster starts with an empty directory, as when its disk is not mounted, then with its own again.

mod rollback;

use std::net::TcpListener;
use std::path::Path;

use crate::support::{Running, printed, run, run_with};

fn free_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

fn configure(directory: &Path, node: i32, role: &str, own: u16, controller: u16) -> String {
    let data = directory.join(format!("data-{node}"));
    let text = format!(
        "node.id = {node}\ncluster.id = \"lost\"\nprocess.roles = \"{role}\"\nlisteners = \"127.0.0.1:{own}\"\n\
         controller.quorum.voters = \"1@127.0.0.1:{controller}\"\nlog.dirs = \"{}\"\n",
        data.display()
    );
    let path = directory.join(format!("node-{node}.toml"));
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

fn serve(file: &str) -> Running {
    let node = Running::start(&["serve", "--config", file]);
    node.says("ready");
    node
}

#[test]
fn partitions_on_an_unmounted_disk_are_offline_until_it_is_mounted() {
    let directory = tempfile::tempdir().unwrap();
    let [controller, own] = [free_port(), free_port()];
    let address = format!("127.0.0.1:{own}");
    let call = |arguments: &[&str]| run(&[arguments, &["--bootstrap", &address]].concat());
    let _controller = serve(&configure(directory.path(), 1, "controller", controller, controller));
    let file = configure(directory.path(), 2, "broker", own, controller);
    let broker = serve(&file);
    printed(call(&["topic", "create", "orders", "--replicas", "1"]));
    printed(run_with(&["produce", "orders", "--acks", "all", "--bootstrap", &address], "one\ntwo\n"));
    broker.kill();

    let [data, unmounted] = ["data-2", "unmounted"].map(|name| directory.path().join(name));
    std::fs::rename(&data, &unmounted).unwrap();
    let broker = serve(&file);
    printed(call(&["topic", "create", "payments", "--replicas", "1"]));
    printed(run_with(&["produce", "payments", "--acks", "all", "--bootstrap", &address], "three\n"));
    assert_eq!(printed(call(&["consume", "payments"])), "three\n", "it takes new partitions");
    let described = printed(call(&["topic", "describe", "orders"]));
    assert!(described.contains("leader none"), "{described}");
    broker.stop();

    std::fs::rename(&data, directory.path().join("mistake")).unwrap();
    std::fs::rename(&unmounted, &data).unwrap();
    let broker = serve(&file);
    assert_eq!(printed(call(&["consume", "orders"])), "one\ntwo\n");
    broker.kill();

    // It is gone for good, and somebody says so.
    std::fs::remove_dir_all(&data).unwrap();
    let _broker = serve(&file);
    assert!(printed(call(&["elect", "orders", "--unclean"])).contains("led by broker 2"));
    printed(run_with(&["produce", "orders", "--acks", "all", "--bootstrap", &address], "four\n"));
    assert_eq!(printed(call(&["consume", "orders"])), "four\n");
}
