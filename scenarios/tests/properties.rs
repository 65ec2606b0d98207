//! Kafka's words in scenario files: `like`, racks, and the properties of clients and topics.

use scenarios::{Acks, Commits, FlushPolicy, ReadFrom, Setting, Spec};

const TEXT: &str = "title = 'T'\nteaches = 'T'\ncluster = { racks = ['a', 'b'] }\ntopics = [{ name = 't' }]\n\
    producers = [{ topic = 't' }]\nconsumers = [{ topics = ['t'], group = 'g', count = 2 }]\n\
    groups = [{ name = 'g' }]\n";

fn text(settings: &str) -> String {
    settings.split("; ").fold(TEXT.into(), |text, one| one.parse::<Setting>().unwrap().apply("t", &text).unwrap())
}

fn parse(settings: &str) -> Spec {
    let scenario = Spec::parse("t", &text(settings)).unwrap();
    assert_eq!(Spec::parse("again", &scenario.to_toml()).unwrap(), scenario);
    scenario
}

#[test]
fn like_kafka_changes_only_what_the_file_leaves_out() {
    let summary = |settings| {
        let Spec { base, .. } = parse(settings);
        let lag = base.cluster.node_config().replica_lag_time_max.as_secs();
        let clients = (base.producers[0].idempotent, base.consumers[0].from, base.groups[0].commits);
        (base.cluster.flush_policy, lag, base.topics[0].min_insync_replicas, clients)
    };
    let usual = (FlushPolicy::Commit, 10, 2, (false, ReadFrom::Earliest, Commits::After));
    assert_eq!(summary("cluster.like=trial"), usual);
    assert_eq!(summary("cluster.like=kafka"), (FlushPolicy::Os, 30, 1, (true, ReadFrom::Latest, Commits::ByItself)));
    let stated = "cluster.like=kafka; cluster.config.log.flush.interval.messages=1; groups.0.commits=after; \
        cluster.config.replica.lag.time.max.ms=10000; topics.0.config.min.insync.replicas=2; \
        producers.0.config.enable.idempotence=false; consumers.0.config.auto.offset.reset=Earliest";
    assert_eq!(summary(stated), usual);
}

#[test]
fn weaker_acks_turn_idempotence_off_as_in_kafka() {
    let producer = &parse("producers.0.config.acks=1").producers[0];
    assert_eq!((producer.acks, producer.idempotent), (Acks::One, false));
}

#[test]
fn properties_without_effect_are_named_and_their_values_dropped() {
    let settings = "producers.0.config.sasl.jaas.config=hunter2; consumers.0.config.session.timeout.ms=9000; \
        consumers.0.config.group.protocol=consumer";
    let warnings = parse(settings).config_warnings("t", &text(settings));
    assert_eq!(
        Vec::from_iter(warnings.iter().map(|warning| warning.message())),
        [
            "no effect on a simulated producer: sasl.jaas.config",
            "no effect with group.protocol=consumer: session.timeout.ms"
        ]
    );
    assert!(!parse(settings).to_toml().contains("hunter2"));
}

#[test]
fn a_mistake_is_refused_with_its_line_and_a_remedy() {
    for (settings, line, remedy) in [
        ("groups.0.session_timeout=45s", 7, "config = { \"session.timeout.ms\" = \"45000\" } under [[consumers]]"),
        ("producers.0.config.lingr.ms=5", 5, "did you mean \"linger.ms\""),
        ("producers.0.rak=a", 5, "did you mean `rack`"),
        ("producers.0.config.linger.ms=5ms", 5, "without a unit"),
        ("producers.0.config.delivery.timeout.ms=1000", 5, "at least 30005"),
        ("producers.0.config.max.in.flight.requests.per.connection=6", 5, "enable.idempotence"),
        ("producers.0.acks=1; producers.0.config.acks=all", 5, "only one"),
        ("cluster.like=kafka; consumers.0.config.session.timeout.ms=4000", 6, "group.min.session.timeout.ms"),
        ("cluster.like=kafka; topics.0.config.flush.ms=1000", 4, "log.flush.scheduler.interval.ms"),
        ("cluster.like=kafka; topics.0.config.flush.messages=1", 4, "for the whole cluster"),
        ("topics.0.config.retension.ms=1", 4, "retention.ms"),
        ("topics.0.assignment=[[1, 2], [3, 3]]", 4, "correct the list"),
        ("cluster.rack_latency=1s", 3, "slow ="),
        ("faults=[{ at = '1s', crash = 'rack c' }]", 8, "the racks are"),
        ("faults=[{ at = '1s', crash = 'controller 4' }]", 8, "1 to 3"),
        ("faults=[{ at = '1s', restart = 'consumer 1.3' }]", 8, "count = 2"),
        ("faults=[{ at = '1s', scale = { of = 'producer 1', to = 2 } }]", 8, "consumers"),
    ] {
        let error = Spec::parse("t", &text(settings)).unwrap_err();
        assert!(error.place().0 == line && error.remedy().unwrap().contains(remedy), "{error}: {:?}", error.remedy());
    }
}
