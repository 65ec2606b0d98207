//! Scenarios set the broker's own keys, with its ranges and its rules.

use std::time::Duration;

use config::keys::{Key, Kind, Shape, keys};
use scenarios::{Cluster, ConfigValue, SERVER_KEYS, Scenario, ScenarioError};

use crate::schema_check;

/// A scenario whose `[cluster.config]` has `lines`, from line 9 on.
fn text(lines: &str) -> String {
    format!(
        "title = \"Keys\"\nteaches = \"Keys.\"\n\ntopics = [{{ name = \"orders\", partitions = 1, replicas = 3, \
         min_insync_replicas = 2 }}]\n\
         [[producers]]\ntopic = \"orders\"\n\
         rate = \"10/s\"\n[cluster.config]\n{lines}\n"
    )
}

fn parse(lines: &str) -> Result<Scenario, ScenarioError> {
    Scenario::parse("keys.toml", &text(lines))
}

/// A valid value that is not the default, in TOML.
fn another_value(key: &Key, default: Option<&str>) -> String {
    let number =
        |from: i64, to: i64| [from.saturating_add(4_321).min(to), to - 1].map(|number| number.to_string()).to_vec();
    let words = |words: &[&str]| words.iter().map(|word| format!("{word:?}")).collect();
    let values: Vec<String> = match key.shape {
        Shape::Integer { from, to, .. } => number(from, to),
        Shape::Boolean { .. } => vec!["true".into(), "false".into()],
        Shape::Text { form, .. } if form.contains('`') => {
            words(&form.split('`').skip(1).step_by(2).collect::<Vec<_>>())
        }
        Shape::Text { .. } => words(&["north"]),
        Shape::Topics(setting) => match setting.kind {
            Kind::Integer { from, to, .. } => number(from, to),
            Kind::Boolean => vec!["true".into(), "false".into()],
            Kind::Ratio => vec!["0.25".into()],
            Kind::OneOf(all) | Kind::SomeOf(all) => words(all),
            Kind::Replicas | Kind::Text(_) => words(&["*"]),
        },
    };
    values.into_iter().find(|value| Some(value.trim_matches('"')) != default).unwrap()
}

#[test]
fn every_key_can_be_set_or_is_refused_with_the_reason() {
    let mut refused = Vec::new();
    for key in keys() {
        let default = key.value(&Cluster::default().node_config());
        let value = another_value(&key, default.as_deref());
        let line = format!("{:?} = {value}", key.name);
        match parse(&line) {
            Ok(_) if key.name == "log.cleaner.threads" => {}
            Ok(scenario) if key.name == "remote.log.storage.secret.key" => {
                assert_eq!(key.value(&scenario.cluster.node_config()), None, "a secret is never shown");
            }
            Ok(scenario) => {
                assert_eq!(key.value(&scenario.cluster.node_config()).unwrap(), value.trim_matches('"'), "{line}");
                let json = serde_json::to_value(text(&line).parse::<toml::Table>().unwrap()).unwrap();
                schema_check::check(&json).unwrap();
            }
            Err(error) => {
                assert!(error.message().contains("the simulator decides"), "{error}");
                assert_eq!(error.place(), (9, 1));
                refused.push(key.name);
            }
        }
    }
    let expected = "node.id cluster.id process.roles listeners advertised.listeners inter.broker.listener.name \
                    controller.listener.names listener.security.protocol.map security.inter.broker.protocol \
                    metrics.listener controller.quorum.voters \
                    controller.quorum.bootstrap.servers log.dirs metadata.log.dir flush.policy \
                    authorizer.class.name super.users allow.everyone.if.no.acl.found";
    assert_eq!(refused.join(" "), expected);
}

#[test]
fn every_key_that_a_scenario_may_set_changes_the_configuration() {
    assert!(SERVER_KEYS.iter().any(|key| key.name == "release"));
    for key in SERVER_KEYS.iter().filter(|key| key.name != "log.cleaner.threads") {
        let values = match key.number_min {
            Some(min) => [ConfigValue::Number(min), ConfigValue::Number(min + 1)],
            None => [ConfigValue::Bool(true), ConfigValue::Bool(false)],
        };
        let [one, other] = values.map(|value| parse(&format!("{:?} = {value}", key.name)));
        // The smallest maximum is below the default minimum, and 0 connections need an override.
        if !["group.max.session.timeout.ms", "max.connections.per.ip"].contains(&key.name) {
            assert_ne!(one.unwrap().cluster.node_config(), other.unwrap().cluster.node_config(), "{}", key.name);
        }
    }
}

#[test]
fn kafkas_alternative_names_work_and_cannot_bypass_the_simulator() {
    let config = parse("\"log.retention.hours\" = 2").unwrap().cluster.node_config();
    assert_eq!(config.topic_number("log.retention.ms"), Some(7_200_000));
    assert!(parse("\"broker.id\" = 2").unwrap_err().message().contains("the simulator decides the ids"));
    assert!(parse("\"ssl.client.auth\" = \"required\"").unwrap_err().message().contains("decides the authentication"));
    assert!(parse("release = 0").unwrap_err().message().contains("release cannot be 0"));
}

#[test]
fn a_broken_rule_between_keys_is_reported_with_its_location() {
    let error = parse("\"num.partitions\" = 2\n\"group.max.session.timeout.ms\" = 500").unwrap_err();
    assert_eq!(error.place(), (10, 34));
    let expected = "group.min.session.timeout.ms is 1000, too large for group.max.session.timeout.ms (500)";
    assert!(error.message().starts_with(expected), "{error}");

    let error = parse(
        "\"group.min.session.timeout.ms\" = 4000\n[[faults]]\nat = \"1s\"\n\
         reconfigure = { of = \"broker 1\", with = { \"group.max.session.timeout.ms\" = 3000 } }",
    );
    assert_eq!(error.unwrap_err().place(), (12, 76));
}

#[test]
fn an_unsafe_configuration_is_simulated_with_a_warning() {
    let lines = "\"broker.session.timeout.ms\" = 1000\n\"producer.id.expiration.ms\" = 2592000000";
    let scenario = parse(lines).unwrap();
    let config = scenario.cluster.node_config();
    assert_eq!(config.broker_session_timeout, Duration::from_secs(1));
    assert_eq!(config.producer_silence_max, Duration::from_secs(30 * 86_400));
    let warnings = scenario.config_warnings("keys.toml", &text(lines));
    let warnings: Vec<String> = warnings.iter().map(ToString::to_string).collect();
    assert!(warnings[0].starts_with("keys.toml:10:31: producer.id.expiration.ms is 2592000000"), "{warnings:?}");
    assert!(warnings[1].starts_with("keys.toml:9:31: broker.heartbeat.interval.ms is 2000, too large"), "{warnings:?}");
}
