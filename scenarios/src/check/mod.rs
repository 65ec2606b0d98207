//! Sense: what the types allow and no run could do.

use std::time::Duration;

use model::sorted::SortedSet;

use crate::INVARIANTS;
use crate::change::{Change, ChangeKind};
use crate::cluster::Topic;
use crate::error::Mistake;
use crate::parse::Step;
use crate::scenario::{Phase, Scenario};
use crate::spec::Spec;
use crate::words::{Range, Span, nearest};
use crate::workload::{OFFSETS_TOPIC, STATE_TOPIC};

const LOG_DIRS_MAX: u32 = 8;
pub(crate) const BROKERS_MAX: u32 = 15;
pub(crate) const CONTROLLERS_MAX: u32 = 9;
const PARTITIONS_MAX: u32 = 1000;

/// Kafka's own bound on a topic's name.
const TOPIC_NAME_MAX: usize = 249;

/// A place in the file and what is wrong there.
pub(crate) type Found = (Vec<Step>, Mistake);
pub(crate) type Checked = Result<(), Found>;

/// The first mistake, and the path to it.
pub(crate) fn first_mistake(scenario: &Spec) -> Option<Found> {
    check(scenario, true).err()
}

/// The same of a cluster whose clients are none of the scenario's.
pub(crate) fn first_mistake_of_ground(scenario: &Spec) -> Option<Found> {
    check(scenario, false).err()
}

macro_rules! path {
    ($($step:expr),*) => { vec![$($crate::parse::Step::from($step)),*] };
}

// After the macro, which it uses.
mod configuration;
mod fault;

mod old;
mod operator;

mod security;

pub(crate) fn wrong(path: Vec<Step>, message: impl Into<String>, help: impl Into<String>) -> Checked {
    Err((path, Mistake::new(message, help)))
}

fn check(scenario: &Spec, needs_work: bool) -> Checked {
    if scenario.title.trim().is_empty() {
        return wrong(path!["title"], "the title is empty", "say in one sentence what happens");
    }
    cluster(scenario)?;
    configuration::check(scenario)?;
    if needs_work {
        work(scenario)?;
    }
    old::check(scenario)?;
    phases(scenario)?;
    for (place, one) in scenario.topics.iter().enumerate() {
        assignment(scenario, place, one)?;
        topic(scenario, place, one)?;
    }
    crate::workload::check(scenario)?;
    crate::racks::check(scenario)?;
    crate::properties::check(scenario)?;
    crate::streams::check(scenario)?;
    if let Some(security) = &scenario.security {
        security::check(scenario, security)?;
    }
    let names: SortedSet<&str> = scenario.consumers.iter().filter_map(|one| one.group.as_deref()).collect();
    for (place, group) in scenario.groups.iter().enumerate() {
        if !names.contains(group.name.as_str()) {
            let help = format!("write group = \"{}\" under a [[consumers]]", group.name);
            return wrong(path!["groups", place, "name"], format!("group \"{}\" has no consumer", group.name), help);
        }
    }
    for (place, one) in scenario.all_faults().iter().enumerate() {
        fault::fault(scenario, place, one)?;
    }
    for (place, one) in scenario.changes.iter().enumerate() {
        change(scenario, place, one)?;
    }
    crate::log_dir_moves::check(scenario)?;
    quiet(scenario)?;
    expect(scenario)
}

/// Only a served cluster can do without topics and clients.
fn work(scenario: &Spec) -> Checked {
    if scenario.topics.is_empty() {
        return wrong(path![], "the scenario has no topic", "add a [[topics]] with a name");
    }
    if scenario.workloads().next().is_none() {
        return wrong(path![], "the scenario has no client", "add a [[producers]] or a [[consumers]]");
    }
    Ok(())
}

fn change(scenario: &Scenario, place: usize, change: &Change) -> Checked {
    let here = |key: &str| path!["changes", place, key];
    let key = match &change.kind {
        ChangeKind::Refused(kind) => return refused(scenario, place, Change { at: change.at, kind: (**kind).clone() }),
        ChangeKind::DeleteTopic(_) => "delete_topic",
        ChangeKind::RemakeTopic(_) => "remake_topic",
        ChangeKind::AddPartitions(_) => "add_partitions",
        ChangeKind::AlterTopic(_) => "alter_topic",
        ChangeKind::Reassign(_) => "reassign",
        ChangeKind::CancelReassignment(_) => "cancel_reassignment",
        ChangeKind::LiftThrottle(_) => "lift_throttle",
        ChangeKind::ElectPreferred(_) => "elect_preferred",
        ChangeKind::ElectUnclean(_) => "elect_unclean",
        ChangeKind::DeleteRecords(_) => "delete_records",
        ChangeKind::Inspect(_) => "inspect",
        ChangeKind::ExtremeRequests(_) => "extreme_requests",
        ChangeKind::AddVoter(node) => return may_vote(scenario, here("add_voter"), *node),
        ChangeKind::RemoveVoter(node) => return may_vote(scenario, here("remove_voter"), *node),
        ChangeKind::UpdateFeatures(0) => {
            return wrong(here("update_features"), "metadata.version cannot be 0", "levels start at 1");
        }
        ChangeKind::UpdateFeatures(_) | ChangeKind::RunProgram(_) => return Ok(()),
        ChangeKind::UnregisterBroker(broker) => return is_broker(scenario, here("unregister_broker"), *broker),
    };
    let Some(topic) = change.topic() else { return Ok(()) };
    if matches!(change.kind, ChangeKind::ElectUnclean(_))
        && ([OFFSETS_TOPIC, STATE_TOPIC, "__transaction_state"].contains(&topic)
            || crate::streams::may_be_internal(scenario, topic))
        && scenario.claims.unclean_election != Some(false)
    {
        return Ok(());
    }
    let Some(declared) = scenario.topic(topic) else {
        let names = words(scenario.topics.iter().map(|topic| topic.name.as_str()));
        return wrong(here(key), format!("there is no topic \"{topic}\""), format!("the topics are: {names}"));
    };
    let others = scenario.changes.iter().enumerate().filter(|(other, _)| *other != place).map(|(_, other)| other);
    if change.loses_topic() && others.filter(|other| other.topic() == Some(topic) && !other.tiers_topic()).count() > 0 {
        let help = "keep this one, or give the others a topic of their own";
        return wrong(here(key), format!("topic \"{topic}\" is deleted, and also has other changes"), help);
    }
    if matches!(change.kind, ChangeKind::ElectUnclean(_)) && scenario.claims.unclean_election == Some(false) {
        let message = format!("records of \"{topic}\" may be lost, and the claims do not allow it");
        return wrong(here(key), message, "remove unclean_election from [claims], or leave this change out");
    }
    if let ChangeKind::Reassign(reassign) = &change.kind {
        reassign.to.iter().try_for_each(|broker| is_broker(scenario, here(key), *broker))?;
        let distinct: SortedSet<&u32> = reassign.to.iter().collect();
        let least = declared.min_insync_replicas;
        // A cluster that grows may give its topics more replicas.
        let most = if scenario.late_brokers().is_empty() { declared.replicas } else { scenario.cluster.brokers };
        if distinct.len() != reassign.to.len() || !(least..=most).contains(&(distinct.len() as u32)) {
            let message = format!("each partition of \"{topic}\" has {} replicas", declared.replicas);
            return wrong(here(key), message, format!("name at least {least} and at most {most} brokers, each once"));
        }
    }
    if let ChangeKind::AddPartitions(more) = &change.kind {
        between(here(key), "to", more.to, declared.partitions + 1, PARTITIONS_MAX)?;
        if scenario.producers.iter().any(|producer| producer.topic == topic && producer.keys.is_some()) {
            let message = format!("adding partitions to \"{topic}\" would move its keys to other partitions");
            return wrong(here(key), message, "remove `keys` from its producers");
        }
    }
    Ok(())
}

/// Only a change that is a single request has one response that can be a refusal.
fn refused(scenario: &Scenario, place: usize, refused: Change) -> Checked {
    match refused.kind {
        ChangeKind::AlterTopic(_)
        | ChangeKind::AddVoter(_)
        | ChangeKind::RemoveVoter(_)
        | ChangeKind::UnregisterBroker(_)
        | ChangeKind::UpdateFeatures(_) => change(scenario, place, &refused),
        _ => wrong(
            path!["changes", place, "refused"],
            "this kind of change cannot be expected to be refused",
            "use `refused` with alter_topic, add_voter, remove_voter, unregister_broker or update_features",
        ),
    }
}

fn is_broker(scenario: &Scenario, here: Vec<Step>, broker: u32) -> Checked {
    if (1..=scenario.cluster.brokers).contains(&broker) {
        return Ok(());
    }
    let help = format!("the brokers are 1 to {}", scenario.cluster.brokers);
    wrong(here, format!("there is no broker {broker}"), help)
}

/// Is this a node that may ever vote?
fn may_vote(scenario: &Scenario, here: Vec<Step>, node: u32) -> Checked {
    let nodes = scenario.cluster.controllers_by_number();
    if nodes.contains(&node) {
        return Ok(());
    }
    let help = format!("the nodes that may vote are {} to {}", nodes.start(), nodes.end());
    wrong(here, format!("node {node} is not a controller"), help)
}

fn quiet(scenario: &Spec) -> Checked {
    for (place, one) in scenario.quiet.leave.iter().enumerate() {
        let here = path!["quiet", "leave", place];
        if one.means_clients() {
            return wrong(
                here,
                format!("{one} is not a broker or controller"),
                "name brokers or the controller, or \"random minority\"",
            );
        }
        fault::selector(scenario, here, one)?;
    }
    if scenario.quiet.within == Some(Span(Duration::ZERO)) {
        return wrong(path!["quiet", "within"], "`within` must be longer than zero", "write a span such as \"60s\"");
    }
    Ok(())
}

fn cluster(scenario: &Scenario) -> Checked {
    let cluster = &scenario.cluster;
    between(path!["cluster", "brokers"], "brokers", cluster.brokers, 1, BROKERS_MAX)?;
    between(path!["cluster", "controllers"], "controllers", cluster.controllers, 0, CONTROLLERS_MAX)?;
    if let Some(voters) = cluster.voters {
        between(path!["cluster", "voters"], "voters", voters, 1, cluster.controllers_by_number().count() as u32)?;
    }
    between(path!["cluster", "log_dirs"], "log_dirs", cluster.log_dirs, 1, LOG_DIRS_MAX)?;
    if cluster.duration == Some(Span(Duration::ZERO)) {
        return wrong(
            path!["cluster", "duration"],
            "`duration` must be longer than zero",
            "write a span such as \"30s\"",
        );
    }
    if let Some(place) = cluster.racks.iter().position(|rack| rack.trim().is_empty()) {
        return wrong(path!["cluster", "racks", place], "the rack has no name", "give it one, such as \"north\"");
    }
    Ok(())
}

pub(crate) fn is_topic_name(name: &str) -> bool {
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    (1..=TOPIC_NAME_MAX).contains(&name.len()) && name.chars().all(legal) && name != "." && name != ".."
}

fn topic(scenario: &Scenario, place: usize, topic: &Topic) -> Checked {
    let name = topic.name.as_str();
    let here = |key: &str| path!["topics", place, key];
    if !is_topic_name(name) {
        let help = format!("use 1 to {TOPIC_NAME_MAX} letters, digits, dots, underscores and dashes");
        return wrong(here("name"), format!("\"{name}\" is not a valid topic name"), help);
    }
    if scenario.topics[..place].iter().any(|earlier| earlier.name == name) {
        return wrong(here("name"), format!("there are two topics \"{name}\""), "give each topic its own name");
    }
    between(here("partitions"), "partitions", topic.partitions, 1, PARTITIONS_MAX)?;
    let brokers = scenario.cluster.brokers;
    if topic.replicas == 0 || brokers < topic.replicas {
        let message = format!("topic \"{name}\" has {} replicas, but there are only {brokers} brokers", topic.replicas);
        return wrong(here("replicas"), message, format!("write replicas = {} (the default is 3)", up_to(brokers)));
    }
    if topic.min_insync_replicas == 0 || topic.replicas < topic.min_insync_replicas {
        let (minimum, replicas) = (topic.min_insync_replicas, topic.replicas);
        let message =
            format!("topic \"{name}\" needs {minimum} in-sync replicas, but its replication factor is {replicas}");
        let help = format!("write min_insync_replicas = {} (the default is 2)", up_to(replicas));
        return wrong(here("min_insync_replicas"), message, help);
    }
    Ok(())
}

fn assignment(scenario: &Spec, place: usize, topic: &Topic) -> Checked {
    let (assignment, late) = (scenario.assignment(place), scenario.late_brokers());
    if !assignment.is_empty() && assignment.len() != topic.partitions as usize {
        let message = format!("`assignment` has {} partitions", assignment.len());
        return wrong(path!["topics", place, "partitions"], message, "remove `partitions`, or write assignment = []");
    }
    for (index, brokers) in assignment.iter().enumerate() {
        let here = || path!["topics", place, "assignment", index];
        brokers.iter().try_for_each(|broker| is_broker(scenario, here(), *broker))?;
        let distinct: SortedSet<&u32> = brokers.iter().filter(|broker| !late.contains(broker)).collect();
        if brokers.is_empty() || distinct.len() != brokers.len() || brokers.len() != topic.replicas as usize {
            let message =
                format!("partition {index} needs {} different brokers that run from the start", topic.replicas.max(1));
            return wrong(here(), message, "correct the list, or write assignment = [] to let the controller choose");
        }
    }
    Ok(())
}

fn expect(scenario: &Scenario) -> Checked {
    if scenario.expect.unavailable_at_most == Some(Span(Duration::ZERO)) {
        let help = "write a span such as \"12s\", or leave it out";
        return wrong(path!["expect", "unavailable_at_most"], "the limit must be longer than zero", help);
    }
    if scenario.expect.failover_at_most == Some(Span(Duration::ZERO)) {
        let help = "write a span such as \"12s\", or leave it out";
        return wrong(path!["expect", "failover_at_most"], "the limit must be longer than zero", help);
    }
    if let Some(invariant) = scenario.expect.broken.iter().find(|invariant| scenario.expect.allowed.contains(invariant))
    {
        let message = format!("\"{invariant}\" is in both `broken` and `allowed`");
        return wrong(path!["expect", "allowed"], message, "keep it in `broken` or in `allowed`");
    }
    invariants("broken", &scenario.expect.broken)?;
    invariants("allowed", &scenario.expect.allowed)
}

fn invariants(key: &str, invariants: &[String]) -> Checked {
    for (item, invariant) in invariants.iter().enumerate() {
        if !INVARIANTS.contains(&invariant.as_str()) {
            let help = match nearest(invariant, INVARIANTS.iter().copied()) {
                Some(meant) => format!("did you mean \"{meant}\"?"),
                None => format!("the invariants are: {}", words(INVARIANTS.iter().copied())),
            };
            return wrong(path!["expect", key, item], format!("there is no invariant \"{invariant}\""), help);
        }
    }
    Ok(())
}

pub(crate) fn between(path: Vec<Step>, what: &str, number: u32, min: u32, max: u32) -> Checked {
    if (min..=max).contains(&number) {
        return Ok(());
    }
    wrong(path, format!("{what} cannot be {number}"), format!("write {what} = {min} to {max}"))
}

fn up_to(max: u32) -> String {
    if max == 1 { "1".into() } else { format!("1 to {max}") }
}

pub(crate) fn known_topic<'a>(scenario: &'a Scenario, path: Vec<Step>, name: &str) -> Result<&'a Topic, Found> {
    match scenario.topic(name) {
        Some(topic) => Ok(topic),
        None => no_topic(scenario, path, name).map(|()| &scenario.topics[0]),
    }
}

fn no_topic(scenario: &Scenario, path: Vec<Step>, name: &str) -> Checked {
    let names = || scenario.topics.iter().map(|topic| topic.name.as_str());
    let help = match nearest(name, names()) {
        Some(meant) => format!("did you mean \"{meant}\"?"),
        None => format!("topics of this scenario: {}", words(names())),
    };
    wrong(path, format!("there is no topic \"{name}\""), help)
}

pub(crate) fn known_partition(path: Vec<Step>, topic: &Topic, partition: u32) -> Checked {
    if partition < topic.partitions {
        return Ok(());
    }
    let last = topic.partitions - 1;
    let message = format!("topic \"{}\" has no partition {partition}", topic.name);
    wrong(path, message, format!("write a partition from 0 to {last}, or give the topic more partitions"))
}

fn phases(scenario: &Scenario) -> Checked {
    for (place, phase) in scenario.phases.iter().enumerate() {
        let here = |key: &str| path!["phases", place, key];
        if phase.name.trim().is_empty() {
            return wrong(here("name"), "the phase has no name", "give it one, such as \"storm\"");
        }
        if scenario.phases[..place].iter().any(|other| other.name == phase.name) {
            let message = format!("there are two phases \"{}\"", phase.name);
            return wrong(here("name"), message, "give each phase its own name");
        }
        some_time(here("for"), Some(phase.lasts))?;
    }
    let all: Duration = scenario.phases.iter().map(|phase| phase.lasts.to).sum();
    match scenario.cluster.duration {
        Some(Span(duration)) if duration < all => {
            let message = format!("the phases take up to {}, but the run lasts {}", Span(all), Span(duration));
            wrong(path!["cluster", "duration"], message, "leave `duration` out, or make the phases shorter")
        }
        _ => Ok(()),
    }
}

/// The phase that `during` names.
pub(crate) fn known_phase<'a>(
    scenario: &'a Scenario,
    path: Vec<Step>,
    name: Option<&str>,
) -> Result<Option<&'a Phase>, Found> {
    let Some(name) = name else { return Ok(None) };
    let phase = scenario.phases.iter().find(|phase| phase.name == name);
    if phase.is_some() {
        return Ok(phase);
    }
    let names = || scenario.phases.iter().map(|phase| phase.name.as_str());
    let help = match nearest(name, names()) {
        Some(meant) => format!("did you mean \"{meant}\"?"),
        None if scenario.phases.is_empty() => format!("add a [[phases]] with name = \"{name}\""),
        None => format!("phases of this scenario: {}", words(names())),
    };
    wrong(path, format!("there is no phase \"{name}\""), help).map(|()| None)
}

pub(crate) fn starts_in_time(
    scenario: &Scenario,
    path: Vec<Step>,
    phase: Option<&Phase>,
    starts: Option<Range>,
) -> Checked {
    starts.map_or(Ok(()), |starts| in_time(scenario, path, phase, "the client starts", starts.to))
}

/// Refuses what would begin when the run, or its phase, is over.
pub(crate) fn in_time(
    scenario: &Scenario,
    path: Vec<Step>,
    phase: Option<&Phase>,
    what: &str,
    at: Duration,
) -> Checked {
    if let Some(phase) = phase {
        if at < phase.lasts.to {
            return Ok(());
        }
        let (at, end) = (Span(at), Span(phase.lasts.to));
        let message = format!("{what} at {at}, but the phase \"{}\" ends at {end}", phase.name);
        return wrong(path, message, "begin earlier, or make the phase longer");
    }
    let length = scenario.length();
    if at < length || at.is_zero() {
        return Ok(());
    }
    let message = format!("{what} at {}, but the run ends at {}", Span(at), Span(length));
    wrong(path, message, "begin earlier, or set `duration` in [cluster]")
}

pub(crate) fn some_time(path: Vec<Step>, lasts: Option<Range>) -> Checked {
    match lasts {
        Some(lasts) if lasts.to.is_zero() => {
            wrong(path, "`for` must be longer than zero", "write a span such as \"3s\", or leave `for` out")
        }
        _ => Ok(()),
    }
}

pub(crate) fn never_nothing(path: Vec<Step>, every: Range) -> Checked {
    if every.from < EVERY_MIN {
        let help = format!("write a span of at least {}, such as \"5s..9s\"", Span(EVERY_MIN));
        return wrong(path, format!("every {every} is too short an interval"), help);
    }
    Ok(())
}

/// Faults and sleeps that follow each other faster than this are one.
const EVERY_MIN: Duration = Duration::from_millis(10);

pub(crate) fn words<'a>(words: impl Iterator<Item = &'a str>) -> String {
    words.map(|word| format!("\"{word}\"")).collect::<Vec<_>>().join(", ")
}
