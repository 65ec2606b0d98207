//! Commands whose only bootstrap address is that of a node that is no broker.

use std::net::TcpListener;

use crate::support::{Running, printed, refused, run, run_with};

#[test]
fn commands_sent_to_a_controller_find_a_broker_or_report_that_there_is_none() {
    let directory = tempfile::tempdir().unwrap();
    let controller = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let serve = |id: i32, role: &str, listener: &str| {
        let (config, data) = (directory.path().join(format!("{id}.toml")), directory.path().join(id.to_string()));
        let text = format!(
            "node.id = {id}\ncluster.id = \"c\"\nprocess.roles = \"{role}\"\nlisteners = \"{listener}\"\n\
             controller.quorum.voters = \"9@{controller}\"\nlog.dirs = {data:?}\n"
        );
        std::fs::write(&config, text).unwrap();
        let node = Running::start(&["serve", "--config", config.to_str().unwrap()]);
        node.says("ready");
        node
    };
    let _controller = serve(9, "controller", &controller);
    // An address of its own, so that no other test can take its port once it is dead.
    let broker = serve(1, "broker", "127.0.0.7:0");
    let to = ["--bootstrap", controller.as_str()];
    let call = |words: &str| run(&[words.split(' ').collect(), to.to_vec()].concat());
    printed(call("topic create orders"));
    printed(run_with(&["produce", "orders", to[0], to[1]], "a\n"));
    assert_eq!(printed(call("consume orders")), "a\n");

    broker.kill();
    std::thread::scope(|scope| {
        for words in ["produce orders", "consume orders", "group list", "transaction list"] {
            scope.spawn(move || assert!(refused(call(words), 1).contains("no broker"), "{words}"));
        }
    });
}
