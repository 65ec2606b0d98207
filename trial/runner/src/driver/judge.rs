//! Step 4: turns the trace and the history of a run into verdicts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use evidence::history::Kind;
use evidence::{Excuse, Excused, History, MicroOperation, Outcome, Table};
use invariants::{Clue, Verdict, Watch};
use model::{Time, TopicId, coverage};
use reports::{Run, Stats};
use scenarios::{Change, ExtendedScenario, Reach, Scenario};

use super::monitor::Observations;
use super::{Clients, Options, Progress};
use crate::results::records::Records;
use crate::results::{Finished, bounds};
use crate::workload::clients::Processes;

/// `wall` is the real time that the run took.
pub(super) fn judge(
    scenario: &ExtendedScenario,
    options: &Options,
    clients: Clients,
    outcome: sim::Outcome<(Progress, Observations)>,
    mut history: History,
    wall: Duration,
) -> Finished {
    let (progress, observations) = outcome.value;
    let Progress {
        topics,
        mut missed,
        clue,
        workload,
        readers,
        has_consumer_slept,
        last_reader,
        records,
        external,
        mut branch,
        heaps,
    } = progress;
    let Observations { mut invariants, mut reached, violation, unexpected_stops, first_stop, restores } = observations;
    missed.extend(unexpected_stops);
    missed.extend(super::heap::exceeded(scenario, &heaps));

    let topic_names = invariants.names_of_topics();
    topics.iter().for_each(|(name, info)| invariants.name_topic(name, info.id));
    restores.into_iter().for_each(|(backup, restored)| history.forget_rolled_back(backup, restored));
    let of_applications = if scenario.applications.is_empty() { BTreeSet::new() } else { history.topics_of_others() };
    of_applications.iter().for_each(|topic| history.forget_topic(topic));
    excuse_intended_losses(&mut history, scenario, clients, &invariants);
    let mut table = tabulate(&invariants, &history, &mut missed);

    let processes = |of: &[Processes]| of.iter().map(|one| one.lock().clone()).collect::<Vec<_>>();
    let consumers = processes(&readers.any);
    if outcome.points.contains_key(coverage::PRODUCER_RETRIED) {
        reached.note(Reach::ProducerRetried);
    }
    if has_consumer_slept {
        reached.note(Reach::ConsumerSlept);
    }
    reached.judge_history(&table, last_reader, &processes(&readers.of_all));

    let sent = count_records(&history, Kind::Send);
    if let Some((start, end)) = workload {
        missed.extend(bounds::missed(&scenario.expect, &outcome.entries, start, end, sent));
    }
    missed.extend(bounds::missed_by_consumers(&scenario.expect, || Records::of(&history, &consumers, last_reader)));

    // Only now, because the scenario's expectations are about its own clients.
    if let Some(external) = external.filter(|external| !external.operations.is_empty()) {
        invariants.lower_acks(external.claims.acks);
        history.claims = invariants.claims();
        history.merge(external.operations);
        table = tabulate(&invariants, &history, &mut missed);
    }

    let (mut verdicts, clues, mut excuses) = invariants.finish_with_excuses(&history, &table);
    if let Clients::Simulated(_, code) = clients {
        verdicts.extend(code.judge(&outcome.entries, records.as_ref()));
    }
    let forgotten =
        |excuse, topic: &str| Excused::new(excuse, None, Some(topic.into()), Time::ZERO, outcome.world_time);
    excuses.extend(lost_topics(scenario).map(|topic| forgotten(Excuse::DeletedTopic, topic)));
    excuses.extend(of_applications.iter().map(|topic| forgotten(Excuse::ApplicationTopic, topic)));
    branch.excuses = excuses;
    (branch.clues, branch.missed) = (clues, first_stop.map(Clue::Event).or(clue));
    let run = Run {
        scenario: scenario.base.clone(),
        source: options.source.clone(),
        seed: outcome.seed,
        digest: format!("{:016x}", outcome.digest),
        replay: replay_command(options, clients, outcome.seed),
        verdicts: with_topic_names(verdicts, &topic_names),
        entries: outcome.entries,
        topics: topics.into_iter().map(|(name, info)| (info.id, name)).collect(),
        reached: reached.into_counts().into_keys().collect(),
        points: outcome.points,
        missed,
        stats: Stats {
            simulated: outcome.world_time.since(Time::ZERO),
            wall,
            events: outcome.events,
            acknowledged: count_records(&history, Kind::Send) + count_transactional_sends(&history),
            consumed: count_records(&history, Kind::Poll),
        },
    };
    Finished {
        scenario: scenario.clone(),
        run,
        history,
        violation,
        tally: outcome.tally,
        recording: outcome.recording,
        branch,
        consumers,
        last_reader,
    }
}

fn tabulate(invariants: &Watch, history: &History, missed: &mut Vec<String>) -> Table {
    invariants.table(history).unwrap_or_else(|error| {
        missed.push(format!("the client history is invalid and cannot be checked: {error}"));
        Table::new(history.claims.clone())
    })
}

/// Edits the history so that intended losses do not count, here or when `trial check` judges its export.
fn excuse_intended_losses(history: &mut History, scenario: &Scenario, clients: Clients, invariants: &Watch) {
    if let Clients::External { .. } = clients {
        history.forget_topics_of_others();
    }
    lost_topics(scenario).for_each(|topic| history.forget_topic(topic));
    history.claims = invariants.claims();
    for (key, from, to) in invariants.holes() {
        history.holes.entry(key).or_default().push((from, to));
    }
}

/// A deleted topic lost its records on request, and the name of a recreated one stands for two topics.
fn lost_topics(scenario: &Scenario) -> impl Iterator<Item = &str> {
    scenario.changes.iter().filter(|change| change.loses_topic()).filter_map(Change::topic)
}

/// Replaces the topic ids of the trace by topic names.
fn with_topic_names(mut verdicts: Vec<Verdict>, topics: &BTreeMap<TopicId, String>) -> Vec<Verdict> {
    for detail in verdicts.iter_mut().map(|verdict| &mut verdict.detail) {
        for (id, name) in topics {
            let id = id.to_string();
            if detail.contains(&id) {
                *detail = detail.replace(&id, name);
            }
        }
    }
    verdicts
}

/// The number of records in the successful operations of one kind.
fn count_records(history: &History, kind: Kind) -> u64 {
    let records = successful(history, kind).map(|micro| match micro {
        MicroOperation::Send { .. } => 1,
        MicroOperation::Poll => 0,
        MicroOperation::Polled(records) => records.values().map(Vec::len).sum::<usize>() as u64,
    });
    records.sum()
}

fn count_transactional_sends(history: &History) -> u64 {
    successful(history, Kind::Txn).filter(|micro| matches!(micro, MicroOperation::Send { .. })).count() as u64
}

fn successful(history: &History, kind: Kind) -> impl Iterator<Item = &MicroOperation> {
    let lines = history.operations.iter().filter(move |line| line.outcome == Outcome::Ok && line.action.kind() == kind);
    lines.flat_map(|line| line.action.micro_operations())
}

fn replay_command(options: &Options, clients: Clients, seed: u64) -> String {
    let settings: String = options.settings.iter().map(|setting| format!(" --set {}", quoted(setting))).collect();
    let plant = options.plant.map(|bug| format!(" --plant {}", bug.name())).unwrap_or_default();
    let mut command = format!("trial run {} --seed {seed}{settings}{plant}", options.source);
    if let Clients::Simulated(branch, _) = clients {
        command.extend(branch.forks.iter().map(|fork| format!(" --fork {}", quoted(fork))));
        command.extend(options.to_the_end.then_some(" --keep-going"));
    }
    command
}

/// Quotes a word for a shell, if it needs quotes.
pub fn quoted(word: impl std::fmt::Display) -> String {
    let text = word.to_string();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-=/:+%".contains(c);
    if text.chars().all(is_plain) { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}
