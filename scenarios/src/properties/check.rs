//! Refuses the combinations of properties that Kafka refuses, and names the properties that have no effect.

use std::collections::BTreeMap;

use config::keys::Key;
use model::sorted::{SortedMap, SortedSet};
use toml::de::DeTable;

use super::Client;
use super::table::{OF_CLASSIC_MEMBERS, OF_MEMBERS, Property};
use crate::check::{Checked, Found, wrong};
use crate::error::Mistake;
use crate::parse::is_stated;
use crate::settings::{node_configs, topic_settings};
use crate::spec::Spec;

const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
const DELIVERY: &str = "delivery.timeout.ms";
const SESSION: &str = "session.timeout.ms";
const STRATEGY: &str = "partition.assignment.strategy";

/// Each key of `[[groups]]`, and a property that overrides it.
const GROUP_KEYS: [(&str, &str); 4] = [
    ("protocol", "group.protocol"),
    ("protocol", STRATEGY),
    ("commits", "enable.auto.commit"),
    ("static_members", "group.instance.id"),
];

pub(crate) fn check(scenario: &Spec) -> Checked {
    (0..scenario.producers.len()).try_for_each(|place| producer(scenario, place))?;
    (0..scenario.consumers.len()).try_for_each(|place| consumer(scenario, place))?;
    assignors(scenario)
}

fn producer(scenario: &Spec, place: usize) -> Checked {
    let Some(properties) = scenario.producer_properties(place) else { return Ok(()) };
    let here = |name: &str| path!["producers", place, "config", name];
    if scenario.producers[place].idempotent && model::PRODUCER_BATCHES_KEPT < properties.number(IN_FLIGHT) as usize {
        let message = format!("an idempotent producer needs {IN_FLIGHT} of at most 5");
        return wrong(here(IN_FLIGHT), message, "lower it, or set enable.idempotence to false");
    }
    let is_stated = scenario.stated_properties(Client::Producer, place).is_some_and(|all| all.contains_key(DELIVERY));
    if is_stated && properties.duration(DELIVERY) < properties.delivery_timeout() {
        let least = properties.delivery_timeout().as_millis();
        let message = format!("{DELIVERY} is less than linger.ms + request.timeout.ms, which Kafka refuses");
        return wrong(here(DELIVERY), message, format!("write at least {least}, or lower request.timeout.ms"));
    }
    Ok(())
}

fn consumer(scenario: &Spec, place: usize) -> Checked {
    let properties = scenario.consumer_properties(place).filter(|_| scenario.consumers[place].group.is_some());
    let Some(properties) = properties.filter(|properties| properties.is_classic()) else { return Ok(()) };
    let (here, session) = (path!["consumers", place, "config", SESSION], properties.duration(SESSION));
    if session <= properties.duration("heartbeat.interval.ms") {
        let message =
            format!("{SESSION} must be more than heartbeat.interval.ms, {}", properties.text("heartbeat.interval.ms"));
        return wrong(here, message, "set heartbeat.interval.ms to a third of it");
    }
    for config in node_configs(scenario) {
        let (min, max) = (config.groups.session_timeout_min, config.groups.session_timeout_max);
        if !(min..=max).contains(&session) {
            let message = format!("the brokers accept a {SESSION} of {} to {}", min.as_millis(), max.as_millis());
            return wrong(
                here,
                message,
                "change it, or their group.min.session.timeout.ms or group.max.session.timeout.ms",
            );
        }
    }
    Ok(())
}

/// The classic members of a group need one in common.
fn assignors(scenario: &Spec) -> Checked {
    let mut common: SortedMap<&String, (SortedSet<String>, bool)> = SortedMap::new();
    for (place, consumer) in scenario.consumers.iter().enumerate() {
        let (stated, implied) =
            (scenario.consumer_properties(place), SortedMap::from_iter(scenario.implied_properties(place)));
        let strategy = match &stated {
            Some(properties) => properties.is_classic().then(|| properties.text(STRATEGY)),
            None if implied.contains_key("group.protocol") => None,
            None => Some(implied.get(STRATEGY).map_or("range", String::as_str)),
        };
        let Some((group, strategy)) = consumer.group.as_ref().zip(strategy) else { continue };
        let own: SortedSet<String> = strategy.split(',').map(String::from).collect();
        let (shared, has_properties) = common.entry(group).or_insert_with(|| (own.clone(), false));
        shared.retain(|name| own.contains(name));
        *has_properties |= stated.is_some();
        if shared.is_empty() && *has_properties {
            let message = format!("the members of group \"{group}\" have no assignor in common");
            return wrong(
                path!["consumers", place, "config", STRATEGY],
                message,
                format!("give them the same {STRATEGY}"),
            );
        }
    }
    Ok(())
}

pub(crate) fn warnings(scenario: &Spec, file: &DeTable<'_>) -> Vec<Found> {
    let mut warnings = Vec::new();
    for (client, count) in [(Client::Producer, scenario.producers.len()), (Client::Consumer, scenario.consumers.len())]
    {
        for place in 0..count {
            let mut unused: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
            for name in scenario.stated_properties(client, place).into_iter().flat_map(BTreeMap::keys) {
                if let Some(why) = why_unused(scenario, client, place, name) {
                    unused.entry(why).or_default().push(name);
                }
            }
            warnings.extend(unused.into_iter().map(|(why, names)| {
                let mistake = Mistake::new(format!("no effect {why}: {}", names.join(", ")), "remove that");
                (path![client.list(), place, "config"], mistake)
            }));
        }
    }
    for (place, group) in scenario.groups.iter().enumerate() {
        let members =
            (0..scenario.consumers.len()).filter(|one| scenario.consumers[*one].group.as_ref() == Some(&group.name));
        let stated: Vec<_> =
            members.filter_map(|member| scenario.stated_properties(Client::Consumer, member)).collect();
        for (key, name) in GROUP_KEYS {
            if is_stated(file, "groups", place, key) && stated.iter().any(|config| config.contains_key(name)) {
                let message = format!("a member's {name} takes precedence over `{key}`");
                warnings.push((path!["groups", place, key], Mistake::new(message, "set only one of the two")));
            }
        }
    }
    let other = scenario.workloads().find(|workload| ["pipeline", "worker", "job"].contains(&workload.kind));
    if let Some(other) = other.filter(|_| scenario.cluster.is_like_kafka()) {
        let message =
            format!("{} keeps the simulator's short timeouts, so it recovers sooner than on Kafka", other.name);
        warnings
            .push((path!["cluster", "like"], Mistake::new(message, "use producers and consumers to predict times")));
    }
    warnings
}

/// Completes "no effect …".
fn why_unused(scenario: &Spec, client: Client, place: usize, name: &str) -> Option<&'static str> {
    if client.property(name).is_none() {
        return Some(if client == Client::Producer { "on a simulated producer" } else { "on a simulated consumer" });
    }
    let is_in = |table: &[Property]| table.iter().any(|(known, ..)| *known == name);
    let properties =
        (is_in(OF_MEMBERS) || is_in(OF_CLASSIC_MEMBERS)).then(|| scenario.consumer_properties(place))??;
    match name {
        _ if scenario.consumers[place].group.is_none() => Some("without a group"),
        _ if is_in(OF_CLASSIC_MEMBERS) && !properties.is_classic() => Some("with group.protocol=consumer"),
        "group.remote.assignor" if properties.is_classic() => Some("with group.protocol=classic"),
        "auto.commit.interval.ms" if properties.text("enable.auto.commit") == "false" => Some("without auto-commit"),
        _ => None,
    }
}

/// For serde's message about an unknown key: where that key belongs, if it is one of Kafka's.
pub(crate) fn misplaced(message: &str) -> Option<Mistake> {
    let mut quoted = message.split('`').skip(1).step_by(2);
    let key = quoted.next()?;
    if quoted.any(|valid| valid.len().abs_diff(key.len()) <= 2 && strsim::osa_distance(key, valid) <= 2) {
        return None;
    }
    let name = key.replace(['_', '-'], ".");
    let is_meant = |known: &str| known.contains('.') && (known == name || known.strip_suffix(".ms") == Some(&name));
    let mut places = Vec::new();
    for client in Client::ALL {
        let found = client.properties().find(|(known, ..)| is_meant(known));
        places.extend(found.map(|(name, default, _)| {
            format!("config = {{ \"{name}\" = \"{default}\" }} under [[{}]]", client.list())
        }));
    }
    let of_topic = topic_settings().find(|(known, _)| is_meant(known));
    places.extend(of_topic.map(|(name, _)| format!("config = {{ \"{name}\" = … }} under [[topics]]")));
    places.extend(
        Key::named(&name).filter(|key| is_meant(key.name)).map(|_| format!("\"{name}\" = … under [cluster.config]")),
    );
    (!places.is_empty())
        .then(|| Mistake::new(format!("unknown key `{key}`"), format!("write {}", places.join(", or "))))
}
