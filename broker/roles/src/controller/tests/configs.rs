//! Settings that change while everything runs.

use super::cluster::{Cluster, id};
use crate::controller::*;

fn alter(cluster: &mut Cluster, resource: ConfigResource, changes: ConfigChanges) -> Result<(), Refusal> {
    let request = AlterConfigs { resources: vec![(resource, changes)], validate_only: false };
    match cluster.ask(Command::AlterConfigs(request)).unwrap().reply {
        Reply::ConfigsAltered(mut results) => results.remove(0),
        other => panic!("{other:?}"),
    }
}

fn single(name: &str, operation: ConfigOperation) -> ConfigChanges {
    ConfigChanges::Single(vec![(name.into(), operation)])
}

fn set(name: &str, value: &str) -> ConfigChanges {
    single(name, ConfigOperation::Set(value.into()))
}

fn orders() -> ConfigResource {
    ConfigResource::Topic("orders".into())
}

/// What holds for the topic, and who says so.
fn holds(cluster: &Cluster, name: &str) -> (Source, String) {
    let image = cluster.controller.image();
    let setting = TopicSetting::of_topic(name).unwrap();
    let defaults = TopicDefaults::default();
    let sources = setting.sources(image, image.topic_by_name("orders").map(|topic| &**topic), &defaults);
    (sources[0].0, sources[0].1.to_owned())
}

fn cluster() -> Cluster {
    let mut cluster = Cluster::of(1);
    cluster.orders(&[1]);
    cluster
}

#[test]
fn a_topic_setting_overrides_the_cluster_setting_which_overrides_the_default() {
    let mut cluster = cluster();
    assert_eq!(holds(&cluster, "retention.ms"), (Source::Default, "604800000".into()));
    alter(&mut cluster, ConfigResource::Broker(None), set("log.retention.ms", "7")).unwrap();
    assert_eq!(holds(&cluster, "retention.ms"), (Source::Cluster, "7".into()));
    alter(&mut cluster, orders(), set("retention.ms", "5")).unwrap();
    assert_eq!(holds(&cluster, "retention.ms"), (Source::Topic, "5".into()));
    alter(&mut cluster, orders(), single("retention.ms", ConfigOperation::Delete)).unwrap();
    assert_eq!(holds(&cluster, "retention.ms"), (Source::Cluster, "7".into()));
}

#[test]
fn append_and_subtract_work_only_on_lists() {
    let mut cluster = cluster();
    let append = |more: &str| single("cleanup.policy", ConfigOperation::Append(more.into()));
    let subtract = |less: &str| single("cleanup.policy", ConfigOperation::Subtract(less.into()));
    alter(&mut cluster, orders(), append("compact")).unwrap();
    assert_eq!(holds(&cluster, "cleanup.policy").1, "delete,compact");
    alter(&mut cluster, orders(), append("compact")).unwrap();
    assert_eq!(holds(&cluster, "cleanup.policy").1, "delete,compact");
    alter(&mut cluster, orders(), subtract("delete")).unwrap();
    assert_eq!(holds(&cluster, "cleanup.policy").1, "compact");
    alter(&mut cluster, orders(), subtract("compact")).unwrap();
    assert_eq!(holds(&cluster, "cleanup.policy"), (Source::Topic, String::new()));
    let number = single("retention.ms", ConfigOperation::Append("5".into()));
    assert!(matches!(alter(&mut cluster, orders(), number), Err(Refusal::InvalidConfig(_))));
}

#[test]
fn replacing_all_settings_deletes_the_omitted_ones() {
    let mut cluster = cluster();
    alter(&mut cluster, orders(), set("retention.ms", "5")).unwrap();
    let whole = ConfigChanges::Whole(vec![("segment.ms".into(), Some("9".into()))]);
    alter(&mut cluster, orders(), whole).unwrap();
    assert_eq!(cluster.controller.image().topic_by_name("orders").unwrap().configs.len(), 1);
    assert_eq!(holds(&cluster, "segment.ms"), (Source::Topic, "9".into()));
}

#[test]
fn a_brokers_throttle_overrides_the_cluster_wide_one() {
    let mut cluster = cluster();
    let rate = |cluster: &Cluster, broker| LEADER_THROTTLE.number(cluster.controller.image(), id(broker));
    let unlimited = Some(i64::MAX.unsigned_abs());
    assert_eq!(rate(&cluster, 1), unlimited);
    alter(&mut cluster, ConfigResource::Broker(None), set(LEADER_THROTTLE.name, "500")).unwrap();
    alter(&mut cluster, ConfigResource::Broker(Some(id(1))), set(LEADER_THROTTLE.name, "70")).unwrap();
    assert_eq!((rate(&cluster, 1), rate(&cluster, 2)), (Some(70), Some(500)));
    let taken_back = single(LEADER_THROTTLE.name, ConfigOperation::Delete);
    alter(&mut cluster, ConfigResource::Broker(Some(id(1))), taken_back).unwrap();
    assert_eq!(rate(&cluster, 1), Some(500));
    let negative = alter(&mut cluster, ConfigResource::Broker(None), set(FOLLOWER_THROTTLE.name, "-1"));
    assert!(matches!(negative, Err(Refusal::InvalidRequest(_))));
}

#[test]
fn all_three_reassignment_throttles_can_be_deleted_even_if_some_are_unset() {
    let mut cluster = cluster();
    let broker = || ConfigResource::Broker(Some(id(1)));
    let names = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
    for name in names {
        alter(&mut cluster, broker(), set(name, "5")).unwrap();
    }
    let all = names.into_iter().chain(["replica.alter.log.dirs.io.max.bytes.per.second"]);
    let delete = all.map(|name| (name.to_owned(), ConfigOperation::Delete)).collect();
    alter(&mut cluster, broker(), ConfigChanges::Single(delete)).unwrap();
    assert_eq!(cluster.controller.image().broker_configs_of(Some(id(1))).count(), 0);
}

#[test]
fn throttled_replicas_can_be_added_and_removed() {
    let mut cluster = cluster();
    let name = "leader.replication.throttled.replicas";
    alter(&mut cluster, orders(), set(name, "0:1")).unwrap();
    alter(&mut cluster, orders(), single(name, ConfigOperation::Append("0:2,1:2".into()))).unwrap();
    assert_eq!(holds(&cluster, name), (Source::Topic, "0:1,0:2,1:2".into()));
    alter(&mut cluster, orders(), single(name, ConfigOperation::Subtract("0:1,0:2,1:2".into()))).unwrap();
    assert_eq!(holds(&cluster, name).1, "");
    assert!(matches!(alter(&mut cluster, orders(), set(name, "all")), Err(Refusal::InvalidConfig(_))));
}

#[test]
fn an_invalid_change_is_refused_atomically_with_a_reason() {
    let mut cluster = cluster();
    let end = cluster.end();
    let two = ConfigChanges::Single(vec![
        ("retention.ms".into(), ConfigOperation::Set("5".into())),
        ("min.insync.replicas".into(), ConfigOperation::Set("0".into())),
    ]);
    assert!(matches!(alter(&mut cluster, orders(), two), Err(Refusal::InvalidConfig(_))));
    let unknown = ConfigResource::Topic("payments".into());
    assert_eq!(alter(&mut cluster, unknown, set("retention.ms", "5")), Err(Refusal::UnknownTopicOrPartition));
    for (broker, key) in [(None, "node.id"), (None, "retention.ms"), (Some(id(1)), "log.retention.hours")] {
        let refused = alter(&mut cluster, ConfigResource::Broker(broker), set(key, "5"));
        assert!(matches!(refused, Err(Refusal::InvalidRequest(_))), "{broker:?} {key}");
    }
    for (resource, name, value) in [
        (ConfigResource::Broker(Some(id(1))), "min.insync.replicas", "2"),
        (orders(), "compression.gzip.level", "0"),
        (ConfigResource::Group("billing".into()), "consumer.session.timeout.ms", "44999"),
        (ConfigResource::Group("billing".into()), "retention.ms", "5"),
    ] {
        assert!(matches!(alter(&mut cluster, resource, set(name, value)), Err(Refusal::InvalidConfig(_))), "{name}");
    }
    let lockout = alter(&mut cluster, ConfigResource::Broker(None), set("max.connections.per.ip", "0"));
    assert!(matches!(lockout, Err(Refusal::InvalidRequest(_))));
    assert_eq!(cluster.end(), end, "nothing was changed");
}

#[test]
fn validate_only_changes_nothing() {
    let mut cluster = cluster();
    let resources = vec![(orders(), set("retention.ms", "5")), (orders(), set("retention.ms", "6"))];
    let decision = cluster.ask(Command::AlterConfigs(AlterConfigs { resources, validate_only: true })).unwrap();
    assert!(decision.records.is_empty());
    let Reply::ConfigsAltered(results) = decision.reply else { panic!() };
    assert!(results.iter().all(|result| matches!(result, Err(Refusal::InvalidRequest(_)))), "one topic, twice");
}

#[test]
fn a_brokers_own_default_for_topics_applies_on_that_broker_only() {
    let mut cluster = cluster();
    alter(&mut cluster, ConfigResource::Broker(None), set("log.retention.ms", "7")).unwrap();
    alter(&mut cluster, ConfigResource::Broker(Some(id(1))), set("log.retention.ms", " 5")).unwrap();
    let on = |broker| {
        let mut defaults = TopicDefaults::default();
        defaults.set_broker(id(broker));
        let sources =
            TopicSetting::of_topic("retention.ms").unwrap().sources(cluster.controller.image(), None, &defaults);
        (sources[0].0, sources[0].1.to_owned())
    };
    assert_eq!([on(1), on(2)], [(Source::Broker, "5".into()), (Source::Cluster, "7".into())]);
}

#[test]
fn the_minimum_compaction_lag_cannot_exceed_the_maximum() {
    let mut cluster = cluster();
    alter(&mut cluster, orders(), set("max.compaction.lag.ms", "5")).unwrap();
    alter(&mut cluster, orders(), set("min.compaction.lag.ms", "5")).unwrap();
    assert!(matches!(alter(&mut cluster, orders(), set("min.compaction.lag.ms", "6")), Err(Refusal::InvalidConfig(_))));
}

#[test]
fn group_settings_survive_a_snapshot_in_records_of_the_first_metadata_version() {
    let mut cluster = cluster();
    alter(&mut cluster, ConfigResource::Group("a/b".into()), set(CONSUMER_SESSION_TIMEOUT, "50000")).unwrap();
    assert_eq!(cluster.records.last().unwrap().level(), model::MetadataVersion::OLDEST);
    let image = Image::from_records(&cluster.controller.image().records(model::Planted::NONE), cluster.end());
    assert_eq!(GROUP_SETTINGS.get(&image, "a/b", CONSUMER_SESSION_TIMEOUT), Some("50000"));
    assert_eq!(GROUP_SETTINGS.get(&image, "a", CONSUMER_SESSION_TIMEOUT), None);
    assert_eq!(GROUP_SETTINGS.names(&image), ["a/b"].into());
}
