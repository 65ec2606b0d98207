//! Secured nodes as real processes, used through the commands.

use std::fs::{read, write};
use std::net::TcpListener;
use std::path::Path;
use std::process::Output;
use std::time::{Duration, Instant};

use tls::generate::Authority;

use crate::support::ports;
use crate::support::{Running, printed, refused, run, run_with};

const PASSWORD: &str = "alice's own password";

/// Calls until it exits with `code`. A change reaches each broker a moment after it is confirmed.
#[track_caller]
fn soon(code: i32, call: impl Fn() -> Output) -> String {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let output = call();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.code() == Some(code) {
            return said;
        }
        assert!(Instant::now() < deadline, "{}: {said}", output.status);
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn has_text(path: &Path, text: &str) -> bool {
    match path.read_dir() {
        Ok(mut entries) => entries.any(|entry| has_text(&entry.unwrap().path(), text)),
        Err(_) => read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text)),
    }
}

#[test]
fn a_secured_cluster_serves_a_user_only_what_the_acls_allow() {
    let directory = tempfile::tempdir().unwrap();
    let (data, port) = (directory.path().to_str().unwrap(), ports().to_string());
    let arguments = ["cluster", "--data", data, "--port", &port, "--secure"];
    let cluster = Running::start(&arguments);
    cluster.says("ready: a cluster of 3");
    let client_file = |name: &str, password: &str| {
        let text = format!(
            "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-256\nssl.truststore.location={data}/security/ca.pem\n\
             sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=alice \
             password=\"{password}\";"
        );
        write(format!("{data}/{name}.properties"), text).unwrap();
    };
    client_file("alice", PASSWORD);
    client_file("guess", "a guess");
    let call = |user: &str, words: &str, input: &str| {
        let to =
            ["--bootstrap", &format!("localhost:{port}"), "--command-config", &format!("{data}/{user}.properties")];
        run_with(&[&words.split(' ').collect::<Vec<_>>()[..], &to].concat(), input)
    };
    let admin = |words: &str| printed(call("admin", words, ""));

    admin("topic create orders --partitions 1");
    printed(call("admin", "user set alice", PASSWORD));
    assert_eq!(soon(0, || call("alice", "topic list", "")), "", "a topic without an ACL is hidden");
    let said = refused(call("guess", "topic list", ""), 1);
    assert!(said.contains("invalid credentials") && !said.contains("a guess"), "{said}");
    let said = refused(run(&["topic", "list", "--bootstrap", &format!("localhost:{port}")]), 1);
    assert!(said.contains("--command-config"), "{said}");
    refused(call("alice", "acl add --allow alice --operation All --cluster", ""), 1);
    let diagnosis = String::from_utf8(call("alice", "doctor", "").stdout).unwrap();
    assert!(diagnosis.contains("may not describe the cluster") && !diagnosis.contains("no-controller"), "{diagnosis}");

    admin("acl add --allow alice --operation Read --topic ord --prefix");
    soon(0, || call("alice", "consume orders", ""));
    let said = refused(call("alice", "produce orders", "denied"), 1);
    assert!(said.contains("AuthorizationFailed"), "{said}");
    assert!(soon(1, || call("admin", "acl explain alice Write --topic orders", "")).contains("may not Write"));
    admin("acl add --allow alice --operation Write --topic orders");
    soon(0, || call("alice", "produce orders", "allowed"));
    assert_eq!(soon(0, || call("alice", "consume orders", "")), "allowed\n1 record read\n");
    admin("acl add --deny * --operation All --topic orders");
    admin("quota set --user alice producer_byte_rate=1000");
    cluster.stop();

    let cluster = Running::start(&arguments);
    cluster.says("ready: a cluster of 3");
    let said = refused(call("alice", "consume orders", ""), 1);
    assert!(said.contains("AuthorizationFailed"), "a denied topic is not reported as missing: {said}");
    assert_eq!(admin("acl list").lines().count(), 3);
    assert!(admin("quota list").contains("producer_byte_rate=1000"));

    admin("topic create hidden --partitions 1");
    admin("acl add --deny alice --operation Describe --topic hidden");
    admin("acl add --allow alice --operation Delete --topic hidden");
    soon(0, || call("admin", "acl explain alice Delete --topic hidden", ""));
    let said = refused(call("alice", "topic delete hidden", ""), 1);
    assert!(said.contains("AuthorizationFailed"), "deleting a topic by name also needs Describe: {said}");
    cluster.stop();
    assert!(!has_text(&directory.path().join("broker-1"), PASSWORD));
    assert!(refused(run(&arguments[..5]), 2).contains("with --secure"));
}

#[test]
fn a_listener_reloads_its_certificate_and_requires_client_certificates() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let [old, new, clients] = ["old", "new", "clients"].map(|name| {
        let authority = Authority::new(name).unwrap();
        write(path(&format!("{name}.pem")), authority.truststore()).unwrap();
        authority
    });
    write(path("node.pem"), old.keystore("node", &["127.0.0.1"]).unwrap()).unwrap();
    write(path("alice.pem"), clients.keystore("alice", &[]).unwrap()).unwrap();
    write(path("stranger.pem"), Authority::new("other").unwrap().keystore("alice", &[]).unwrap()).unwrap();
    // The node is also its own client.
    write(path("clients.pem"), [&old, &new, &clients].map(Authority::truststore).concat()).unwrap();
    let stores = |key: &str, trust: &str| {
        format!("ssl.keystore.location={}\nssl.truststore.location={}\n", path(key), path(trust))
    };
    let settings = format!(
        "listeners=SSL://{address}\nlog.dirs={}\nssl.client.auth=required\n\
         ssl.principal.mapping.rules=RULE:CN=(.*)/$1/\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:alice;User:node\n",
        path("data")
    );
    let serve = ["serve", "--config", &path("server.properties")];
    write(path("server.properties"), settings.clone() + &stores("missing.pem", "clients.pem")).unwrap();
    let said = String::from_utf8(run(&serve).stderr).unwrap();
    assert!(said.contains("missing.pem") && said.contains("check the path"), "{said}");
    write(path("server.properties"), settings + &stores("node.pem", "clients.pem")).unwrap();
    let node = Running::start(&serve);
    node.says("ready");
    let call = |key: &str, trust: &str| {
        write(path("client.properties"), format!("security.protocol=SSL\n{}", stores(key, trust))).unwrap();
        run(&["acl", "list", "--bootstrap", &address, "--command-config", &path("client.properties")])
    };

    printed(call("alice.pem", "old.pem"));
    refused(call("stranger.pem", "old.pem"), 1);
    let said = refused(call("alice.pem", "new.pem"), 1);
    assert!(said.contains("ssl.truststore.location"), "{said}");
    write(path("node.pem"), new.keystore("node", &["127.0.0.1"]).unwrap()).unwrap();
    soon(0, || call("alice.pem", "new.pem"));
    refused(call("alice.pem", "old.pem"), 1);
    node.stop();
}
