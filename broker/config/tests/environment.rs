//! `KAFKA_*` variables and `--override`, and the precedence of all sources.

use config::{Config, Sources};
use model::Endpoint;

use crate::support::{file, properties, refused, warned};

/// `sources` with these variables, each `NAME=value`.
fn with(sources: Sources, variables: &[&str]) -> Sources {
    let pair = |variable: &&str| variable.split_once('=').map(|(name, value)| (name.into(), value.into())).unwrap();
    Sources { environment: variables.iter().map(pair).collect(), ..sources }
}

fn environment(variables: &[&str]) -> Sources {
    with(Sources::default(), variables)
}

fn overrides(sources: Sources, arguments: &[&str]) -> Sources {
    Sources { overrides: arguments.iter().map(|argument| (*argument).into()).collect(), ..sources }
}

#[test]
fn each_source_overrides_the_one_before() {
    let directory = |sources: &Sources| sources.read().unwrap().config.log_directories.join(",");
    let sources = properties("log.dirs=file");
    assert_eq!(directory(&sources), "file");
    let sources = with(sources, &["KAFKA_LOG_DIRS=variable"]);
    assert_eq!(directory(&sources), "variable");
    let sources = overrides(sources, &["log.dirs=first", "log.dirs=a=b"]);
    assert_eq!(directory(&sources), "a=b");
    assert_eq!(directory(&Sources { data: Some("flag".into()), ..sources }), "flag");
}

#[test]
fn an_empty_value_unsets_a_key() {
    assert_eq!(overrides(properties("broker.rack=a"), &["broker.rack="]).read().unwrap().config.rack, None);
}

#[test]
fn an_overridden_alternative_key_is_reported() {
    let sources = with(properties("log.retention.ms=5"), &["KAFKA_LOG_RETENTION_HOURS=1"]);
    let config =
        warned(sources, &["KAFKA_LOG_RETENTION_HOURS: log.retention.hours has no effect, because log.retention.ms"]);
    assert_eq!(config.topic_number("log.retention.ms"), Some(5));
}

#[test]
fn an_error_names_its_variable_or_flag() {
    refused(environment(&["KAFKA_NUM_PARTITIONS=0"]), &["KAFKA_NUM_PARTITIONS: num.partitions is 0", "from 1 to"]);
    refused(environment(&["KAFKA_SSL_KEYSTORE_FILENAME=a"]), &["KAFKA_SSL_KEYSTORE_FILENAME: ssl.keystore.filename"]);
    refused(overrides(Sources::default(), &["node.idd=1"]), &["--override: unknown key \"node.idd\"", "\"node.id\"?"]);
    refused(overrides(Sources::default(), &["node.id"]), &["--override: \"node.id\" has no value", "key=value"]);
}

#[test]
fn underscores_stand_for_dots_underscores_and_dashes() {
    warned(environment(&["KAFKA_ONE_TWO__THREE___FOUR=1"]), &["unknown key \"one.two_three-four\""]);
}

#[test]
fn variables_that_are_not_keys_do_not_stop_a_node() {
    let kubernetes = environment(&[
        "KAFKA_PORT=tcp://10.0.0.1:9092",
        "KAFKA_SERVICE_HOST=10.0.0.1",
        "KAFKA_SERVICE_PORT_CLIENT=9092",
        "KAFKA_PORT_9092_TCP_ADDR=10.0.0.1",
        "KAFKA_SSL_PORT=tcp://10.0.0.2:9093",
        "KAFKA_SSL_SERVICE_PORT=9093",
        "CLUSTER_ID=of something else",
    ]);
    let loaded = kubernetes.read().unwrap();
    assert_eq!((loaded.config, loaded.warnings), (Config::default(), vec![]));

    let others = ["KAFKA_HEAP_OPTS=-Xmx1G", "KAFKA_OPTS=-Da=b", "KAFKA_PORT=9092", "KAFKA_CFG_NODE_ID=3", "KAFKA_=1"];
    let words = ["can be removed: KAFKA_HEAP_OPTS, KAFKA_OPTS", "KAFKA_PORT: port has no effect", "remove CFG_"];
    assert_eq!(warned(environment(&others), &words), Config::default());
}

#[test]
fn cluster_id_is_read_as_by_kafkas_image() {
    let id =
        |sources| with(sources, &["KAFKA_NODE_ID=1", "CLUSTER_ID=image"]).read().unwrap().config.cluster_id.unwrap().0;
    assert_eq!(id(Sources::default()), "image");
    assert_eq!(id(file("broker.toml", "cluster.id = \"file\"")), "file");
}

#[test]
fn advertised_listeners_alone_open_their_ports() {
    let advertised = ["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:19092,HOST://[::1]:9092"];
    let config = environment(&advertised).read().unwrap().config;
    let endpoints: Vec<String> = config.listeners().map(|listener| listener.endpoint.to_string()).collect();
    assert_eq!(endpoints, ["0.0.0.0:19092", "0.0.0.0:9092"]);
    let config = with(properties("listeners=PLAINTEXT://a:1,HOST://a:2"), &advertised).read().unwrap().config;
    assert_eq!(config.listener, Endpoint::new("a", 1));
}
