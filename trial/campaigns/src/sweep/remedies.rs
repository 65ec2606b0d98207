//! The usual remedies for lost, skipped and duplicated records, as `--set` flags for a scenario.

use std::time::Duration;

use model::sorted::SortedSet;
use reports::HarmKind::{self, Duplicated, Failed, Lost, Skipped, Unprocessed};
use scenarios::internal::{default_values, node_configs};
use scenarios::{Acks, ChangeKind, Commits, FlushPolicy, ReadFrom, Setting, Spec};

const UNCLEAN: &str = "unclean.leader.election.enable";
const REPLICAS: usize = 3;
/// Kafka's default.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);

/// The ways to strengthen one table. Which of them is valid depends on how its file states the weak value.
type Fix = Vec<Vec<String>>;

/// One change of settings.
pub(super) struct Change {
    pub(super) name: &'static str,
    pub(super) helps_with: &'static [HarmKind],
    /// It may stop writes while a broker is down.
    pub(super) limits_availability: bool,
    fixes: fn(&Spec) -> Vec<Fix>,
}

const fn change(name: &'static str, helps_with: &'static [HarmKind], fixes: fn(&Spec) -> Vec<Fix>) -> Change {
    Change { name, helps_with, limits_availability: false, fixes }
}

/// The most expensive first. A change may depend on those before it, as idempotence does on `acks=all`.
pub(super) const ALL: &[Change] = &[
    change("log.flush.interval.messages=1", &[Lost], sync),
    change("replication.factor=3", &[Lost, Failed], replicas),
    change("replicas in different racks", &[Lost, Failed], racks),
    Change { limits_availability: true, ..change("min.insync.replicas=2", &[Lost], in_sync) },
    change("unclean.leader.election.enable=false", &[Lost], clean_elections),
    Change { limits_availability: true, ..change("acks=all", &[Lost, Duplicated], acks) },
    change("retries=2147483647", &[Failed, Duplicated], retries),
    change("delivery.timeout.ms=120000", &[Failed], delivery_timeout),
    change("enable.idempotence=true", &[Duplicated], idempotence),
    change("commits after processing", &[Unprocessed], commit_after),
    change("offsets.topic.replication.factor=3", &[Skipped], offsets_replicas),
    change("auto.offset.reset=earliest", &[Skipped], earliest),
];

/// A scenario with some changes.
pub(super) struct Changed {
    /// Their places in [`ALL`]. Those that the scenario has already, or cannot have, are left out.
    pub(super) changes: Vec<usize>,
    /// For each of them, the topics that it is for. Empty if it is for the cluster or for readers.
    pub(super) topics: Vec<SortedSet<String>>,
    pub(super) settings: Vec<Setting>,
    pub(super) scenario: Spec,
}

/// None if `text` is no scenario.
pub(super) fn apply(text: &str, changes: &[usize]) -> Option<Changed> {
    let mut text = text.to_owned();
    let (changes_made, topics, settings) = Default::default();
    let mut changed = Changed { changes: changes_made, topics, settings, scenario: Spec::parse("", &text).ok()? };
    for &place in changes {
        let (fixes, before) = (ALL[place].fixes, changed.settings.len());
        for fix in fixes(&changed.scenario) {
            let remaining = fixes(&changed.scenario).len();
            let attempt = |flags: &Vec<String>| {
                let settings: Vec<Setting> = flags.iter().map(|flag| flag.parse().ok()).collect::<Option<_>>()?;
                let text = settings.iter().try_fold(text.clone(), |text, one| one.apply("", &text).ok())?;
                let scenario = Spec::parse("", &text).ok()?;
                (fixes(&scenario).len() < remaining).then_some((settings, text, scenario))
            };
            if let Some((settings, new_text, scenario)) = fix.iter().find_map(attempt) {
                changed.settings.extend(settings);
                (text, changed.scenario) = (new_text, scenario);
            }
        }
        if before < changed.settings.len() {
            let topics = changed.settings[before..].iter().map(|setting| topic_of(setting, &changed.scenario));
            changed.topics.push(topics.collect::<Option<_>>().unwrap_or_default());
            changed.changes.push(place);
        }
    }
    Some(changed)
}

fn topic_of(setting: &Setting, scenario: &Spec) -> Option<String> {
    let text = setting.to_string();
    let (list, rest) = text.split_once('.')?;
    let place: usize = rest.split('.').next()?.parse().ok()?;
    match list {
        "topics" => Some(scenario.topics.get(place)?.name.clone()),
        "producers" => Some(scenario.producers.get(place)?.topic.clone()),
        _ => None,
    }
}

/// For each weak table: a key of the scenario, or else Kafka's name for it in `config`.
fn each<T>(list: &str, tables: &[T], is_weak: impl Fn(&T) -> bool, keys: &[&str]) -> Vec<Fix> {
    let weak = tables.iter().enumerate().filter(|(_, table)| is_weak(table));
    weak.map(|(place, _)| keys.iter().map(|key| vec![format!("{list}.{place}.{key}")]).collect()).collect()
}

fn sync(scenario: &Spec) -> Vec<Fix> {
    let is_weak = scenario.cluster.flush_policy == FlushPolicy::Os;
    Vec::from_iter(is_weak.then(|| vec![vec!["cluster.flush_policy=commit".into()]]))
}

fn replicas(scenario: &Spec) -> Vec<Fix> {
    let is_possible = REPLICAS <= scenario.cluster.brokers as usize;
    let weak =
        scenario.topics.iter().enumerate().filter(|(_, topic)| is_possible && (topic.replicas as usize) < REPLICAS);
    let fix = |(place, _)| {
        let count = format!("topics.{place}.replicas={REPLICAS}");
        let assignment = scenario.assignment(place).iter().map(|brokers| filled(scenario, brokers.clone(), REPLICAS));
        match Vec::from_iter(assignment) {
            none if none.is_empty() => vec![vec![count]],
            all => vec![vec![format!("topics.{place}.assignment={all:?}"), count]],
        }
    };
    weak.map(fix).collect()
}

fn offsets_replicas(scenario: &Spec) -> Vec<Fix> {
    const KEY: &str = "offsets.topic.replication.factor";
    let is_weak = scenario.cluster.config.get(KEY).is_some_and(|value| ["1", "2"].contains(&&*value.to_string()));
    let is_possible = REPLICAS <= scenario.cluster.brokers as usize;
    Vec::from_iter((is_weak && is_possible).then(|| vec![vec![format!("cluster.config.{KEY}={REPLICAS}")]]))
}

fn racks(scenario: &Spec) -> Vec<Fix> {
    let count = |brokers: &[u32]| SortedSet::from_iter(brokers.iter().map(|id| scenario.cluster.rack_of(*id))).len();
    let fix = |place| {
        let now = scenario.assignment(place);
        let spread = Vec::from_iter(now.iter().map(|brokers| {
            let better = filled(scenario, brokers[..1].to_vec(), brokers.len());
            if count(brokers) < count(&better) { better } else { brokers.clone() }
        }));
        (spread != now).then(|| vec![vec![format!("topics.{place}.assignment={spread:?}")]])
    };
    (0..scenario.topics.len()).filter_map(fix).collect()
}

/// Adds brokers from the racks that have the fewest replicas so far.
fn filled(scenario: &Spec, mut brokers: Vec<u32>, replicas: usize) -> Vec<u32> {
    let (all, rack) = (scenario.cluster.brokers, |id: u32| scenario.cluster.rack_of(id));
    while brokers.len() < replicas {
        let others = (0..all).map(|step| (brokers[0] + step) % all + 1).filter(|id| !brokers.contains(id));
        let next = others.min_by_key(|id| brokers.iter().filter(|own| rack(**own) == rack(*id)).count());
        let Some(next) = next else { break };
        brokers.push(next);
    }
    brokers
}

fn in_sync(scenario: &Spec) -> Vec<Fix> {
    let keys = ["min_insync_replicas=2", "config.min.insync.replicas=2"];
    each("topics", &scenario.topics, |topic| topic.min_insync_replicas < 2 && 2 <= topic.replicas, &keys)
}

fn clean_elections(scenario: &Spec) -> Vec<Fix> {
    let is_own = |topic: &scenarios::Topic| {
        scenario.changes.iter().any(|change| {
            matches!(&change.kind, ChangeKind::AlterTopic(alter)
                if alter.topic == topic.name && alter.settings.get(UNCLEAN).is_some_and(|value| value == "true"))
        })
    };
    let mut fixes = each("topics", &scenario.topics, is_own, &[&format!("config.{UNCLEAN}=false")]);
    let is_default = default_values(&node_configs(scenario), UNCLEAN).contains("true");
    fixes.extend(is_default.then(|| vec![vec![format!("cluster.config.{UNCLEAN}=false")]]));
    fixes
}

fn acks(scenario: &Spec) -> Vec<Fix> {
    each("producers", &scenario.producers, |one| one.acks != Acks::All, &["acks=all", "config.acks=all"])
}

fn retries(scenario: &Spec) -> Vec<Fix> {
    let keys = ["retries=2147483647", "config.retries=2147483647"];
    each("producers", &scenario.producers, |one| one.retries.is_some_and(|count| count < i32::MAX as u32), &keys)
}

fn delivery_timeout(scenario: &Spec) -> Vec<Fix> {
    let all = Vec::from_iter((0..scenario.producers.len()).map(|place| scenario.producer_properties(place)));
    let is_short = |one: &Option<scenarios::internal::Properties>| {
        one.as_ref().is_some_and(|properties| properties.delivery_timeout() < DELIVERY_TIMEOUT)
    };
    each("producers", &all, is_short, &["config.delivery.timeout.ms=120000"])
}

fn idempotence(scenario: &Spec) -> Vec<Fix> {
    let keys = ["idempotent=true", "config.enable.idempotence=true"];
    each("producers", &scenario.producers, |one| !one.idempotent && one.acks == Acks::All, &keys)
}

fn commit_after(scenario: &Spec) -> Vec<Fix> {
    each("groups", &scenario.groups, |group| group.commits == Commits::Before, &["commits=after"])
}

fn earliest(scenario: &Spec) -> Vec<Fix> {
    let keys = ["from=earliest", "config.auto.offset.reset=earliest"];
    each("consumers", &scenario.consumers, |one| one.from == ReadFrom::Latest, &keys)
}

/// The fewest of `all` that still work: leaves out one at a time, the most expensive first.
pub(super) fn fewest<E>(all: &[usize], mut works: impl FnMut(&[usize]) -> Result<bool, E>) -> Result<Vec<usize>, E> {
    let mut kept = all.to_vec();
    for change in all {
        let others = Vec::from_iter(kept.iter().copied().filter(|other| other != change));
        if !others.is_empty() && works(&others)? {
            kept = others;
        }
    }
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(scenario: &str) -> Vec<String> {
        let changed = apply(&format!("title = 'T'\n{scenario}"), &Vec::from_iter(0..ALL.len())).unwrap();
        changed.settings.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_remedy_changes_a_value_where_the_file_states_it() {
        let scenario = "topics = [{ name = 'a', config = { 'min.insync.replicas' = 1 } }]
            producers = [{ topic = 'a', config = { acks = 1 } }, { topic = 'a', acks = 0 },
                { topic = 'a', idempotent = true }]";
        let expected = [
            "topics.0.config.\"min.insync.replicas\"=2",
            "producers.0.config.acks=all",
            "producers.1.acks=all",
            "producers.1.idempotent=true",
        ];
        assert_eq!(flags(scenario), expected);
    }

    #[test]
    fn new_replicas_go_to_other_racks() {
        let scenario = "cluster = { brokers = 4, racks = ['a', 'a', 'b', 'c'] }
            topics = [{ name = 'a', assignment = [[1], [3]], min_insync_replicas = 1 }]
            consumers = [{ topics = ['a'] }]";
        assert_eq!(flags(scenario)[0], "topics.0.assignment=[[1, 3, 4], [3, 4, 1]]");
    }
}
