//! TOML files: each wrong configuration has a clear error, and the generated documents match the table.

use config::keys::keys;
use config::reference::{example, markdown, render, terminal};
use config::{Config, ConfigError, FlushPolicy, Sources};
use model::{BrokerId, Endpoint};

use crate::support::{file, refused, warned};

fn read(text: &str) -> Result<Config, ConfigError> {
    file("broker.toml", text).read().map(|loaded| loaded.config)
}

#[track_caller]
fn refuses(text: &str, words: &[&str]) {
    refused(file("broker.toml", text), words);
}

fn default_config() -> Config {
    Config::single(Endpoint::new("localhost", 9092))
}

#[test]
fn the_default_configuration_is_one_node_on_localhost() {
    assert_eq!(read("").unwrap(), default_config());
    assert_eq!(Sources::default().read().unwrap().config, default_config());
}

#[test]
fn dotted_quoted_and_nested_keys_are_the_same_keys() {
    let dotted =
        read("node.id = 7\nlog.dirs = \"d\"\nlog.segment.bytes = 4_096\nmessage.max.bytes = 0x1000\n").unwrap();
    let quoted =
        read("\"node.id\" = 7\n\"log.dirs\" = \"d\"\n\"log.segment.bytes\" = 4096\n\"message.max.bytes\" = 4096\n")
            .unwrap();
    let nested =
        read("[node]\nid = 7\n[log]\ndirs = \"d\"\nsegment.bytes = 4096\n[message]\nmax.bytes = 4096\n").unwrap();
    assert_eq!(dotted, quoted);
    assert_eq!(dotted, nested);
    assert_eq!((dotted.node_id, dotted.topic_number("log.segment.bytes")), (BrokerId(7), Some(4096)));
    assert_eq!(dotted.voters[0].id, BrokerId(7), "a node that names no quorum is its own");
}

#[test]
fn a_cluster_of_three_is_read() {
    let config = read(
        "node.id = 2\ncluster.id = \"c\"\nlisteners = \"PLAINTEXT://127.0.0.1:9093\"\nflush.policy = \"os\"\n\
         controller.quorum.voters = [\"1@127.0.0.1:9092\", \"2@127.0.0.1:9093\", \"3@[::1]:9094\"]\n",
    )
    .unwrap();
    assert!(config.is_broker && config.is_controller());
    assert_eq!(config.voters[2].endpoint, Endpoint::new("::1", 9094));
    assert_eq!(config.flush_policy, FlushPolicy::Os);
    let again = read(&render(&config)).unwrap();
    assert_eq!(again, config, "a rendered configuration is read back the same");
}

#[test]
fn the_listeners_of_a_compose_file_are_read() {
    let config = read(
        "listeners = \"HOST://:29092,CONTROLLER://:9093,internal://:9092\"\n\
         advertised.listeners = \"INTERNAL://localhost:9092,HOST://127.0.0.1:29092\"\n\
         listener.security.protocol.map = \"HOST:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,SSL:SSL\"\n\
         inter.broker.listener.name = \"INTERNAL\"\ncontroller.listener.names = \"CONTROLLER\"\n\
         process.roles = \"broker,controller\"\ncontroller.quorum.voters = \"1@localhost:9093\"\n",
    )
    .unwrap();
    assert_eq!(config.listener, Endpoint::new("0.0.0.0", 9092));
    let advertised: Vec<_> =
        config.listeners_of_clients().map(|one| (one.name.clone(), one.advertised().clone())).collect();
    let place = |name: &str, host, port| (name.to_owned(), Endpoint::new(host, port));
    assert_eq!(advertised, [place("INTERNAL", "localhost", 9092), place("HOST", "127.0.0.1", 29092)]);
    assert_eq!(read(&render(&config)).unwrap(), config, "a rendered configuration is read back the same");
}

#[test]
fn a_controller_of_kafkas_own_example_is_read() {
    let config = read(
        "process.roles = \"controller\"\ncontroller.quorum.voters = \"1@localhost:9093\"\n\
         listeners = \"CONTROLLER://:9093\"\ncontroller.listener.names = \"CONTROLLER\"\n",
    )
    .unwrap();
    assert_eq!((config.is_broker, config.listener.port), (false, 9093));
}

#[test]
fn inconsistent_listeners_are_refused() {
    let two = "listeners = \"A://localhost:1,B://localhost:2\"\ncontroller.quorum.voters = \"1@localhost:1\"\n";
    refuses(
        &format!("{two}inter.broker.listener.name = \"C\""),
        &["inter.broker.listener.name is C", "one of the listeners: A, B"],
    );
    refuses(&format!("{two}advertised.listeners = \"C://a:1\""), &["names C, and no listener has that name", "A, B"]);
    refuses(&format!("{two}advertised.listeners = \"A://a:1,A://a:2\""), &["names A twice"]);
    refuses(&format!("{two}listener.security.protocol.map = \"B:SSL\""), &["the SSL listener B needs"]);
    refuses(
        &format!("{two}listener.security.protocol.map = \"B:TLS\""),
        &["has \"TLS\", which is not a security protocol"],
    );
    refuses(&format!("{two}controller.listener.names = \"A,B\""), &["not in controller.listener.names"]);
}

#[test]
fn the_command_line_takes_precedence() {
    let sources = file("broker.toml", "listeners = \"localhost:1\"\nnum.partitions = 4");
    let sources = Sources { listen: Some("127.0.0.1:7000".into()), data: Some("elsewhere".into()), ..sources };
    let config = sources.read().unwrap().config;
    assert_eq!(config.listener, Endpoint::new("127.0.0.1", 7000));
    assert_eq!(config.voters[0].endpoint, config.listener);
    assert_eq!((config.metadata_directory(), config.default_partitions), ("elsewhere", 4));

    let report = Sources { listen: Some("7000".into()), ..Sources::default() }.read().unwrap_err().report(false);
    assert!(report.contains("--listen: listeners is invalid: \"7000\" has no port"), "{report}");
}

#[test]
fn an_error_shows_its_line_and_its_remedy() {
    let error = read("node.id = 1\nnode.idd = 2\n").unwrap_err().report(false);
    let expected = "  × unknown key \"node.idd\"
   ╭─[broker.toml:2:6]
 1 │ node.id = 1
 2 │ node.idd = 2
   ·      ─┬─
   ·       ╰── this key
   ╰────
  help: did you mean \"node.id\"? `broker config describe` lists every key
";
    assert_eq!(error, expected);
}

#[test]
fn an_unknown_key_gets_a_suggestion() {
    refuses(
        "log.segment.byte = 1",
        &["[broker.toml:1:13]", "unknown key \"log.segment.byte\"", "did you mean \"log.segment.bytes\"?"],
    );
    refuses("zookeeper.connect = \"x\"", &["zookeeper.connect is not supported", "remove the key"]);
}

#[test]
fn kafkas_alternative_keys_work_and_the_finest_unit_takes_precedence() {
    let number = |text: &str, key: &str| {
        let config = read(text).unwrap();
        let key = keys().find(|known| known.name == key).unwrap();
        key.value(&config).unwrap()
    };
    let retention = |text: &str| number(text, "log.retention.ms");
    assert_eq!(retention("log.retention.hours = 2"), "7200000");
    assert_eq!(retention("log.retention.hours = -1"), "-1");
    assert_eq!(retention("log.retention.hours = 2\nlog.retention.minutes = 3"), "180000");
    assert_eq!(retention("log.retention.ms = 5\nlog.retention.hours = 2\nlog.retention.minutes = 3"), "5");
    assert_eq!(number("log.roll.hours = 1", "log.roll.ms"), "3600000");
    assert_eq!(number("log.dir = \"elsewhere\"", "log.dirs"), "elsewhere");
    assert_eq!(number("queued.max.request.bytes = 5000000000", "memory.budget.bytes"), "5000000000");
    assert_eq!(read("queued.max.request.bytes = -1").unwrap(), default_config());
    assert_eq!(number("broker.id = 7", "node.id"), "7");
}

#[test]
fn kafka_only_tuning_keys_are_accepted_and_unsupported_settings_are_refused() {
    let taken = "num.network.threads = 3\nsocket.send.buffer.bytes = 102400\ndelete.topic.enable = true\n";
    assert_eq!(read(taken).unwrap(), default_config());
    refuses("log.cleaner.enable = false", &["log.cleaner.enable can only be true"]);
    refuses("ssl.keystore.locaton = \"keys\"", &["check its spelling"]);
    refuses("zookeeper.connect = \"x\"", &["controller.quorum.voters"]);
    refuses("log.retention.hours = \"a day\"", &["log.retention.hours takes a whole number", "use log.retention.ms"]);
    refuses("log.retention.hours = 99999999999999", &["log.retention.hours takes a whole number"]);
}

#[test]
fn every_mistake_is_reported_at_once() {
    refuses("node.idd = 1\nnum.partitions = 0\n", &["node.idd", "num.partitions is 0, which is out of range"]);
}

#[test]
fn a_duplicate_key_is_refused() {
    refuses("node.id = 1\n\"node.id\" = 2\n", &["\"node.id\" is set twice"]);
    refuses("node.id = 1\nnode.id = 2\n", &["[broker.toml:2:", "not TOML", "duplicate key"]);
}

#[test]
fn invalid_toml_is_refused_with_its_line() {
    refuses("node.id = 1\nlog.dirs = data\n", &["[broker.toml:2:12]", "not TOML"]);
    refuses("node.id: 1\n", &["[broker.toml:1:", "not TOML"]);
}

#[test]
fn a_wrong_type_is_refused_with_the_expected_type() {
    refuses("node.id = \"1\"", &["node.id takes a whole number, not a string", "write 1, without quotes"]);
    refuses("node.id = 1.5", &["node.id takes a whole number, not a fraction"]);
    refuses(
        "request.timeout.ms = \"2s\"",
        &["a whole number of milliseconds, not a string", "write 2000, without quotes or units"],
    );
    refuses("log.segment.bytes = \"1 MiB\"", &["a whole number of bytes", "write 1048576, without"]);
    refuses("request.timeout.ms = \"soon\"", &["write digits only"]);
    refuses("auto.create.topics.enable = \"yes\"", &["takes true or false, not a string"]);
    refuses("cluster.id = 12", &["cluster.id takes a string in double quotes, not a number", "put the number in"]);
    refuses("listeners = [1, 2]", &["listeners takes a string in double quotes, not a list"]);
}

#[test]
fn a_value_out_of_range_is_refused_with_the_range() {
    refuses("node.id = -1", &["node.id is -1, which is out of range", "from 0 to 2147483647"]);
    refuses("log.segment.bytes = 99999999999999999999", &["99999999999999999999, which is out of range"]);
    refuses("default.replication.factor = 40000", &["from 1 to 32767"]);
    refuses("flush.policy = \"never\"", &["flush.policy cannot be \"never\"", "`commit` or `os`"]);
    refuses("broker.rack = \" \"", &["broker.rack is empty"]);
    refuses("cluster.id = \"a b\"", &["cluster.id cannot be \"a b\""]);
    refuses("process.roles = \"brokr\"", &["has \"brokr\", which is not a role"]);
    refuses("log.dirs = \"a,b,a/\"", &["names a twice"]);
    refuses("log.dirs = \"disks/a,disks\"", &["names disks/a, which is inside disks"]);
    refuses("log.dirs = \"a,,b\"", &["is empty"]);
}

#[test]
fn an_invalid_listener_address_is_refused() {
    refuses("listeners = \"localhost\"", &["has no port: write host:port"]);
    refuses("listeners = \"localhost:99999\"", &["is not a port"]);
    refuses("listeners = \"SSL://localhost:9092\"", &["needs listener.name.ssl.ssl.keystore.location"]);
    refuses("listeners = \"a:1,b:2\"", &["two listeners have the name PLAINTEXT", "give each a name"]);
    refuses("listeners = \"A://a:1,B://a:1\"", &["two listeners have the address a:1"]);
    refuses("listeners = \"A B://a:1\"", &["\"A B\", which is not a valid listener name"]);
    let sources = file("broker.toml", "listeners = \"no-such-host.invalid:9092\"");
    let sources = Sources { resolve: Some(|_| Err(std::io::ErrorKind::NotFound.into())), ..sources };
    refused(sources, &["cannot resolve the host \"no-such-host.invalid\"", "0.0.0.0"]);
    refuses(
        "listeners = \"0.0.0.0:9092\"",
        &["clients would be told to connect to 0.0.0.0", "set advertised.listeners"],
    );
}

#[test]
fn inconsistent_voters_are_refused() {
    let voters = |text: &str| format!("cluster.id = \"c\"\ncontroller.quorum.voters = \"{text}\"\n");
    refuses(&voters("1@a:9092,1@b:9092"), &["names node 1 twice"]);
    refuses(&voters("1@a:9092,2@a:9092"), &["names a:9092 twice"]);
    refuses(&voters("a:9092"), &["has no node id", "`id@host:port`"]);
    refuses(&voters("x@a:9092"), &["whose node id is not a number"]);
    refuses(
        &voters("1@localhost:9999"),
        &["controller.quorum.voters has node 1 at localhost:9999, but it listens on localhost:9092"],
    );
    refuses("controller.quorum.voters = \"1@localhost:9092,2@b:9092\"", &["needs a cluster.id", "cluster.id ="]);
}

#[test]
fn roles_that_contradict_the_voters_are_refused() {
    let file = |roles: &str, voters: &str| {
        format!(
            "node.id = 4\ncluster.id = \"c\"\nprocess.roles = \"{roles}\"\ncontroller.quorum.voters = \"{voters}\"\n"
        )
    };
    refuses(
        &file("broker", "4@localhost:9092"),
        &["node 4 is in controller.quorum.voters, so it must be a controller"],
    );
    refuses("process.roles = \"broker\"", &["node 1 is not a controller, and no other voter is configured"]);
    let broker = read(&file("broker", "1@a:9092")).unwrap();
    assert!(broker.is_broker && !broker.is_controller());
    let joins_later = read(&file("controller", "1@a:9092")).unwrap();
    assert!(joins_later.may_join_quorum && !joins_later.is_controller() && !broker.may_join_quorum);
    let controller = read(&file("controller", "4@localhost:9092")).unwrap();
    assert!(!controller.may_join_quorum);
    assert!(!controller.is_broker && controller.is_controller());
}

#[test]
fn inconsistent_limits_are_refused() {
    refuses(
        "broker.session.timeout.ms = 1000",
        &["broker.heartbeat.interval.ms is 2000, too large for broker.session.timeout.ms"],
    );
    refuses("replica.fetch.wait.max.ms = 20000", &["too large for replica.lag.time.max.ms"]);
    refuses("group.max.session.timeout.ms = 5000", &["too large for group.max.session.timeout.ms (5000)"]);
    refuses("request.timeout.ms = 2147483648", &["out of range"]);
}

#[test]
fn a_batch_limit_above_other_limits_is_a_warning_as_kafka_starts_with_it() {
    warned(file("broker.toml", "log.segment.bytes = 1024"), &["broker.toml:1: ", "too large for log.segment.bytes"]);
    warned(file("broker.toml", "socket.request.max.bytes = 2048"), &["does not fit into a request"]);
}

#[test]
fn the_example_file_is_the_default_node() {
    assert_eq!(read(&example()).unwrap(), default_config());
    // With the comments taken off its keys it is still a configuration.
    let all: String = example()
        .lines()
        .map(|line| match line.strip_prefix("# ") {
            Some(key) if keys().any(|known| key.starts_with(&format!("{} = ", known.name))) => format!("{key}\n"),
            _ => format!("{line}\n"),
        })
        .collect();
    let config = read(&all).unwrap();
    assert_eq!(config.rack.as_deref(), Some("room-a"));
    assert_eq!(read(&render(&config)).unwrap(), config);
}

#[test]
fn the_docs_match_the_table_of_keys() {
    let page = include_str!("../../../docs/configuration.md");
    assert!(page == markdown(), "run: broker config describe --format markdown > docs/configuration.md");
}

#[test]
fn names_are_unique_and_every_default_is_allowed() {
    let mut names: Vec<_> = keys().map(|key| key.name).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), keys().count());
    assert!(terminal().contains("node.id\n    Number, 0 to 2147483647. Default: `1`."));
}

#[test]
fn a_directory_as_store_beside_an_endpoint_gets_a_warning() {
    let text = "[remote.log.storage]\nsystem.enable = true\nurl = 'bucket/kafka'\nendpoint = 'http://127.0.0.1:9000'";
    crate::support::warned(crate::support::file("broker.toml", text), &["write s3://BUCKET/PREFIX"]);
}
