//! A broker that clients in a container and clients on the host find at different places.

use std::net::TcpListener;

use crate::support::{Running, printed, run, run_with};

#[test]
fn a_client_learns_only_the_addresses_of_its_own_listener() {
    let [internal, host] = [0, 0].map(|port| TcpListener::bind(("127.0.0.1", port)).unwrap());
    let [internal, host] = [internal, host].map(|listener| listener.local_addr().unwrap().port());
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("broker.toml");
    // Nothing listens on port 1, so a client that is given that address cannot connect.
    let text = format!(
        "listeners = \"INTERNAL://127.0.0.1:{internal},HOST://127.0.0.1:{host}\"\n\
         advertised.listeners = \"INTERNAL://127.0.0.1:1,HOST://127.0.0.1:{host}\"\n\
         inter.broker.listener.name = \"INTERNAL\"\nlog.dirs = \"{}\"\n",
        directory.path().join("data").display()
    );
    std::fs::write(&file, text).unwrap();
    let node = Running::start(&["serve", "--config", file.to_str().unwrap()]);
    node.says("ready");
    let to = format!("127.0.0.1:{host}");
    printed(run(&["topic", "create", "orders", "--bootstrap", &to]));
    printed(run_with(&["produce", "orders", "--bootstrap", &to], "one\n"));
    assert_eq!(printed(run(&["consume", "orders", "--bootstrap", &to])), "one\n");
    let described = printed(run(&["topic", "describe", "orders", "--bootstrap", &format!("127.0.0.1:{internal}")]));
    assert!(described.contains("orders"), "{described}");
    node.stop();
}
