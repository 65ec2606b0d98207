//! What was revoked stays revoked: while nodes start, and when new stores do not load.

use std::fs::{copy, read_to_string, remove_file, write};
use std::time::{Duration, Instant};

use openssl::ssl::SslVersion;
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{IncrementalAlterConfigsRequest, string};
use tempfile::TempDir;

use crate::support::LOGIN_FILES;
use crate::support::link::{Link, tls};
use crate::support::ports;
use crate::support::{Running, printed, run_with};

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[track_caller]
pub(crate) fn eventually<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt() {
            Some(value) => return value,
            None => assert!(Instant::now() < deadline, "it did not happen in time"),
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

pub(crate) fn start(folder: &TempDir, id: u16, settings: &str) -> Running {
    let path = format!("{}/{id}", folder.path().display());
    write(format!("{path}.properties"), format!("node.id={id}\nlog.dirs={path}\ncluster.id=test\n{settings}")).unwrap();
    Running::start(&["serve", "--config", &format!("{path}.properties")])
}

/// Three voters with one listener, each with a SCRAM user of its own.
#[test]
fn a_super_users_old_passwords_give_no_access_after_a_full_outage() {
    let (folder, first) = (tempfile::tempdir().unwrap(), ports());
    let users = ["n0", "n1", "n2", "admin"];
    let login = |user: &str| {
        format!(
            "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username={user} \
             password=first;"
        )
    };
    let node = |id: u16| {
        let settings = format!(
            "listeners=SASL_PLAINTEXT://127.0.0.1:{}\ncontroller.quorum.voters={}\nsuper.users={}\n{AUTHORIZER}\n{}\n\
             sasl.scram.initial.credentials={}\nsasl.enabled.mechanisms=SCRAM-SHA-512\n\
             sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512\n",
            first + id,
            [0, 1, 2].map(|id| format!("{id}@127.0.0.1:{}", first + id)).join(","),
            users.map(|user| format!("User:{user}")).join(";"),
            login(users[usize::from(id)]),
            users.map(|user| format!("SCRAM-SHA-512=[name={user},password=first]")).join(","),
        );
        start(&folder, id, &settings)
    };
    let log_in = |id, user, password| Link::open(first + id, None, PATIENCE)?.scram(user, password);
    let client = format!("{}/client.properties", folder.path().display());
    write(&client, format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n{}", login("n1"))).unwrap();
    let set_password = |password| {
        let address = format!("127.0.0.1:{}", first + 1);
        printed(run_with(&["user", "set", "admin", "--bootstrap", &address, "--command-config", &client], password));
    };

    let [stale, second, third] = [0, 1, 2].map(node);
    second.says("ready");
    set_password("second");
    eventually(|| log_in(0, "admin", "second"));
    stale.stop();
    set_password("third");
    second.kill();
    third.kill();

    let _stale = node(0);
    let mut still_valid = eventually(|| log_in(0, "n2", "first"));
    assert!(log_in(0, "admin", "first").is_none(), "this node's log has replaced the initial password");
    let mut provisional = log_in(0, "admin", "second").unwrap();
    let request = std::thread::spawn(move || provisional.is_super_user());
    let _second = node(1);
    assert_eq!(request.join().unwrap(), None);
    assert_eq!(still_valid.is_super_user(), Some(true));
    assert_eq!(log_in(0, "admin", "third").unwrap().is_super_user(), Some(true));
}

/// Returns the error message.
fn set_trust_store(link: &mut Link, listener: &str, path: &str) -> Option<String> {
    const BROKER: i8 = 4;
    let key = string(&format!("listener.name.{listener}.ssl.truststore.location"));
    let setting = AlterableConfig::default().with_name(key).with_value(Some(string(path)));
    let resource = AlterConfigsResource::default().with_resource_type(BROKER).with_resource_name(string("1"));
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![setting])]);
    let result = link.call(1, &request).unwrap().responses.remove(0);
    (result.error_code != 0).then(|| result.error_message.unwrap().to_string())
}

#[test]
fn a_replaced_trust_store_does_not_return_with_a_restart_or_a_missing_file() {
    let (folder, internal) = (tempfile::tempdir().unwrap(), ports());
    let [keys, trusted] = ["node.pem", "trusted.crt"].map(|name| format!("{}/{name}", folder.path().display()));
    write(
        &keys,
        ["key", "crt"].map(|end| read_to_string(format!("{LOGIN_FILES}/stores/node.{end}")).unwrap()).concat(),
    )
    .unwrap();
    let trust_the_other = || copy(format!("{LOGIN_FILES}/stores/other.crt"), &trusted).unwrap();
    let external = internal + 1;
    let settings = format!(
        "listeners=INTERNAL://localhost:{internal},EXTERNAL://localhost:{external}\nssl.client.auth=required\n\
         listener.security.protocol.map=INTERNAL:SSL,EXTERNAL:SSL\nssl.keystore.location={keys}\n\
         ssl.truststore.location={LOGIN_FILES}/stores/ca.crt\n"
    );
    let open = |port, name| Link::open(port, Some(&tls(name, SslVersion::TLS1_3)), PATIENCE);
    let is_served = |name| eventually(|| open(external, name)).is_super_user().is_some();

    trust_the_other();
    let node = start(&folder, 1, &settings);
    node.says("ready");
    let mut admin = open(internal, "admin").unwrap();
    assert!(set_trust_store(&mut admin, "internal", &trusted).unwrap().contains("would cut this node off"));
    assert_eq!(set_trust_store(&mut admin, "external", &trusted), None);
    eventually(|| is_served("stranger").then_some(()));
    node.kill();

    let node = start(&folder, 1, &settings);
    assert_eq!([is_served("admin"), is_served("stranger")], [false, true]);
    node.kill();

    remove_file(&trusted).unwrap();
    let _node = start(&folder, 1, &settings);
    assert_eq!([is_served("admin"), is_served("stranger")], [false, false]);
    trust_the_other();
    eventually(|| is_served("stranger").then_some(()));
    write(&trusted, "").unwrap();
    eventually(|| (!is_served("stranger")).then_some(()));
}
