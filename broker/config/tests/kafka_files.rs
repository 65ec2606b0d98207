//! What the files of Kafka 4 contain: the quorum by its addresses, listeners without a host, tuning and security.

use config::reference::render;
use config::{Config, Sources};
use model::Endpoint;

use crate::support::{file, properties, refused, warned};

const CONTROLLER: &str = "node.id=3\nprocess.roles=controller\nlisteners=CONTROLLER://:9093\n\
                          controller.listener.names=CONTROLLER\nadvertised.listeners=CONTROLLER://three:9093\n";

fn bootstrap(node: &str, servers: &str) -> Sources {
    properties(format!("{node}controller.quorum.bootstrap.servers={servers}\n"))
}

#[test]
fn a_controller_that_is_its_own_bootstrap_server_is_the_only_voter() {
    for server in ["localhost:9093", "127.0.0.1:9093", "three:9093"] {
        let config = bootstrap(CONTROLLER, server).read().unwrap().config;
        assert_eq!(config.voters.iter().map(ToString::to_string).collect::<Vec<_>>(), [format!("3@{server}")]);
        assert_eq!(file("broker.toml", render(&config)).read().unwrap().config, config);
    }
}

#[test]
fn a_controller_never_forms_a_quorum_beside_other_bootstrap_servers() {
    for servers in ["one:9093", "localhost:9094", "three:9093,one:9093"] {
        refused(bootstrap(CONTROLLER, servers), &["server.properties:6:", "set controller.quorum.voters"]);
    }
    let listed = format!("{CONTROLLER}cluster.id=c\ncontroller.quorum.voters=1@one:9093,3@three:9093\n");
    let config = warned(bootstrap(&listed, "one:9093"), &["has no effect, because controller.quorum.voters is set"]);
    assert_eq!(config.voters.len(), 2);
}

#[test]
fn a_broker_with_bootstrap_servers_needs_neither_voters_nor_a_cluster_id() {
    let config = bootstrap("process.roles=broker\n", "one:9093, two:9093").read().unwrap().config;
    assert!(config.voters.is_empty() && !config.may_join_quorum);
    assert_eq!(config.quorum_bootstrap_servers, [Endpoint::new("one", 9093), Endpoint::new("two", 9093)]);
    assert_eq!(file("broker.toml", render(&config)).read().unwrap().config, config);
}

#[test]
fn a_listener_without_a_host_advertises_the_name_of_the_machine() {
    let on_machine = |text: &str| Sources { host_name: Some("kafka-1".into()), ..properties(text) };
    for text in ["listeners=PLAINTEXT://:9092", "advertised.listeners=PLAINTEXT://:9092"] {
        let config = warned(on_machine(text), &["kafka-1:9092 is advertised"]);
        assert_eq!(config.advertised(), &Endpoint::new("kafka-1", 9092));
    }
    refused(on_machine("listeners=PLAINTEXT://0.0.0.0:9092"), &["set advertised.listeners"]);
}

#[test]
fn usual_tuning_is_accepted_with_warnings() {
    let text = "num.io.threads=16\nlog.cleaner.threads=2\nbackground.threads=4\ngroup.share.enable=false\n\
                security.inter.broker.protocol=plaintext\nauthorizer.class.name=\nmetric.reporters=a.B\n\
                remote.log.storage.system.enable=false\nlistener.name.internal.num.network.threads=5\n\
                log.cleaner.io.max.bytes.per.second=1.7976931348623157E308\n";
    let words =
        ["can be removed: ", "num.io.threads", "log.cleaner.threads", "background.threads", "`metrics.listener`"];
    assert_eq!(warned(properties(text), &words), Config::default());
    warned(properties("log.roll.jitter.ms=1000"), &["can be removed: log.roll.jitter.ms"]);
    assert_eq!(properties("max.connections=2147483647").read().unwrap().config.connections_max, 2_147_483_647);
}

#[test]
fn a_listener_has_limits_of_its_own_and_a_wrong_one_is_only_a_warning() {
    let text = "listener.name.plaintext.max.connections=5\nlistener.name.plaintext.max.connection.creation.rate=0\n";
    let config = warned(properties(text), &["creation.rate is ignored", "from 1 to 2147483647"]);
    let limits = |name| (config.listener_connections_max(name), config.listener_connection_rate_max(name));
    assert_eq!([limits("PLAINTEXT"), limits("OTHER")], [(Some(5), None), (None, None)]);
}

#[test]
fn list_items_that_only_kafka_supports_are_skipped_with_a_warning() {
    let text = "group.consumer.assignors=a.Own,org.apache.kafka.coordinator.group.assignor.RangeAssignor\n\
                max.connections.per.ip.overrides=gateway:9,10.0.0.7:200\n";
    let config = warned(properties(text), &["\"a.Own\" in group.consumer.assignors", "\"gateway:9\" in max.conn"]);
    assert_eq!(config.added().consumer_assignors, [roles::group::Assignor::Range]);
    assert_eq!(config.added().connections_per_ip_overrides, "10.0.0.7:200");
    refused(properties("max.connections.per.ip=0"), &["no client can connect", "max.connections.per.ip.overrides"]);
    refused(properties("group.coordinator.rebalance.protocols=consumer"), &["must have \"classic\""]);
    refused(properties("group.coordinator.rebalance.protocols=classic,stream"), &["\"stream\", which is not"]);
}

#[test]
fn a_key_that_asks_for_a_missing_protection_is_refused() {
    for (lines, words) in [
        ("ssl.client.authh=required", "check its spelling"),
        ("authorizer.class.name=a.B", "StandardAuthorizer"),
        ("delegation.token.secret.key=x", "delegation tokens are not supported"),
        ("listeners=sasl_ssl://localhost:9092", "ssl.keystore.location"),
        ("listeners=SASL_PLAINTEXT://localhost:9092\nsasl.enabled.mechanisms=GSSAPI", "Kerberos"),
    ] {
        refused(properties(lines), &[words]);
    }
    refused(properties("create.topic.policy.class.name=a.B"), &["Java classes cannot be loaded"]);
    refused(properties("remote.log.storage.system.enable=true"), &["tiered storage needs an object store"]);
}
