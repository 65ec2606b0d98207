//! Step 4: turns the trace and the history of a run into verdicts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use evidence::internal::Note;
use evidence::{Excuse, Excused, History, Recorder, Table};
use invariants::internal::{GROUPS_SETTLE, RECORDS_SURVIVE, deleted_topic, totals};
use invariants::{Clue, Outcome, Verdict, Watch};
use model::sorted::SortedSet;
use model::{Time, TopicId, coverage};
use reports::{Run, Stats};
use scenarios::{Reach, Scenario, Spec};

use super::external::apply_aliases;
use super::monitor::Observations;
use super::{Clients, Options, Progress};
use crate::results::records::Records;
use crate::results::{Finished, bounds};
use crate::workload::clients::Processes;
use crate::workload::{edge_probe, tasks};

/// `wall` is the real time that the run took.
pub(super) fn judge(
    scenario: &Spec,
    options: &Options,
    clients: Clients,
    outcome: sim::Outcome<(Progress, Observations)>,
    recorder: Recorder,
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
        logs: _,
        findings,
        shared_group,
        mut branch,
        heaps,
        idle_servers,
    } = progress;
    let Observations { mut invariants, mut reached, violation, unexpected_stops, first_stop, restores } = observations;
    missed.extend(unexpected_stops);
    missed.extend(invariants.unreadable_event());
    // The scenario does not say how many partitions and connections external clients have.
    let idle_servers = if external.is_some() { &[][..] } else { &idle_servers };
    missed.extend(super::heap::exceeded(scenario, &heaps, idle_servers));

    let topic_names = invariants.names_of_topics();
    topics.iter().for_each(|(name, info)| invariants.name_topic(name, info.id));
    let mut notes = recorder.take_notes();
    notes.extend(tasks::NODES.map(|name| Note::Probe { client: name.into() }));
    notes.extend(scenario.traffic.edge_probe_every.map(|_| Note::Probe { client: edge_probe::NAME.into() }));
    notes.extend(last_reader.map(|process| Note::FinalRead { process: evidence::Process::Number(process) }));
    let mut history = recorder.into_history();
    for (key, from, to) in invariants.holes() {
        history.holes.entry(key).or_default().push((from, to));
    }
    let aliases = external.as_ref().and_then(|external| external.aliases.as_ref());
    aliases.into_iter().for_each(|aliases| apply_aliases(&mut history, aliases));
    let is_unrecorded = aliases.is_none() && matches!(clients, Clients::External { .. });
    let unrecorded = if is_unrecorded { history.topics_of_others() } else { BTreeSet::new() };
    let deleted = external.iter().flat_map(|external| &external.deleted_topics);
    let unjudged: Vec<(Excuse, String)> = (unrecorded.into_iter().map(|topic| (Excuse::UnrecordedTraffic, topic)))
        .chain(deleted.map(|topic| (Excuse::DeletedTopic, topic.to_string())))
        .collect();
    let processes = |of: &[Processes]| of.iter().map(|one| one.lock().clone()).collect::<Vec<_>>();
    let consumers = processes(&readers.any);
    // Removes what cannot be judged. Returns the violations in deleted topics, and the bounds that consumers have
    // missed, for which deleted topics count.
    let trim = |history: &mut History, notes: &mut Vec<Note>, invariants: &Watch| {
        for &(backup, restored) in &restores {
            omit(Excuse::RolledBackDisk, history, notes, |history| history.forget_rolled_back(backup, restored));
        }
        history.claims = invariants.claims();
        for (excuse, topic) in &unjudged {
            omit(*excuse, history, notes, |history| history.forget_topic(topic));
        }
        let records = || Records::of(history, notes, &consumers, last_reader);
        let (mut before_deletions, missed) = (Vec::new(), bounds::missed_by_consumers(&scenario.expect, records));
        for (at, topic) in lost_topics(scenario) {
            let deleted = workload.map_or(Time::ZERO, |(start, _)| start + at);
            before_deletions.extend(violations_before(deleted, history, notes, invariants));
            notes.push(deleted_topic(&with_notes(history, notes), topic));
            omit(Excuse::DeletedTopic, history, notes, |history| history.forget_topic(topic));
        }
        (before_deletions, missed)
    };
    let external = external.map(|external| external.history).filter(|external| !external.operations.is_empty());
    let to_merge = external.map(|external| (external, (history.clone(), notes.clone())));
    let (mut before_deletions, missed_by_consumers) = trim(&mut history, &mut notes, &invariants);
    let mut table = tabulate(&invariants, &history, &notes, &mut missed);
    let mut figures = totals(&table);

    if outcome.points.contains_key(coverage::PRODUCER_RETRIED) {
        reached.note(Reach::ProducerRetried);
    }
    if has_consumer_slept {
        reached.note(Reach::ConsumerSlept);
    }
    reached.judge_history(&table, last_reader, &processes(&readers.of_all));

    let sent = figures.acknowledged + figures.unacknowledged;
    if let Some((start, end)) = workload {
        missed.extend(bounds::missed(&scenario.expect, &outcome.entries, start, end.min(outcome.world_time), sent));
    }
    missed.extend(missed_by_consumers);

    // Only now, because the scenario's expectations are about its own clients.
    if let Some((mut external, untrimmed)) = to_merge {
        (history, notes) = untrimmed;
        invariants.lower_acks(external.claims.acks);
        notes.extend(external.take_notes());
        history.merge(external.operations);
        let process = evidence::Process::Name(audit::internal::FINAL_READ.into());
        notes.push(Note::Process { process, client: tasks::AUDITOR.into() });
        before_deletions = trim(&mut history, &mut notes, &invariants).0;
        table = tabulate(&invariants, &history, &notes, &mut missed);
        figures = totals(&table);
    }

    let (mut verdicts, clues, mut excuses) = invariants.finish_with_excuses(&history, &table);
    history.set_notes(&table.notes);
    for earlier in before_deletions {
        if let Some(verdict) = verdicts.iter_mut().find(|verdict| verdict.promise == earlier.promise) {
            *verdict = earlier;
        }
    }
    let settles = verdicts.iter_mut().find(|one| one.promise == GROUPS_SETTLE);
    if let Some((verdict, group)) = settles.zip(shared_group) {
        verdict.outcome = Outcome::Unknown;
        verdict.detail = format!("the history lacks the assignments of the applications in group {group}");
    }
    if let Some(ending) = excuses.iter().find(|one| one.excuse.ends_the_run()) {
        let is_survival = |one: &&mut Verdict| one.promise == RECORDS_SURVIVE;
        for verdict in verdicts.iter_mut().filter(is_survival).filter(|one| one.outcome == Outcome::Kept) {
            verdict.outcome = Outcome::Unknown;
            verdict.detail = match ending.excuse {
                Excuse::LateEndTxn => "a late EndTxn ended the run before it could lose them".into(),
                _ => "the rollback of the quorum ended the run before it could lose them".into(),
            };
        }
    }
    if let Clients::Simulated(_, code) = clients {
        verdicts.extend(code.judge(&outcome.entries, records.as_ref()).chain(findings));
    }
    let forgotten =
        |excuse, topic: &str| Excused::new(excuse, None, Some(topic.into()), Time::ZERO, outcome.world_time);
    excuses.extend(lost_topics(scenario).map(|(_, topic)| forgotten(Excuse::DeletedTopic, topic)));
    excuses.extend(unjudged.iter().map(|(excuse, topic)| forgotten(*excuse, topic)));
    let loss = excuses.iter().find(|one| one.excuse.is_of_a_loss() && scenario.is_strict());
    missed.extend(loss.map(|loss| format!("expect.strict allows no loss, but one is {loss}")));
    let clue = clue.or_else(|| {
        let name_of = |id: model::PartitionId| Some(format!("{}/{}", topic_names.get(&id.topic)?, id.index));
        let is_election = |entry: &&evidence::Entry| {
            matches!(entry.what, evidence::What::Witnessed(model::Event::BecameLeader { partition, .. })
                if loss.is_some_and(|loss| loss.from == entry.time && loss.partition == name_of(partition)))
        };
        outcome.entries.iter().find(is_election).map(|entry| Clue::Event(entry.index))
    });
    branch.excuses = excuses;
    (branch.clues, branch.missed) = (clues, first_stop.map(Clue::Event).or(clue));
    let mut run = Run {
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
            acknowledged: figures.acknowledged,
            consumed: figures.consumed,
        },
    };
    run.missed.extend(bounds::missed_by_figures(scenario.bounds(), &run, &history));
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

fn tabulate(invariants: &Watch, history: &History, notes: &[Note], missed: &mut Vec<String>) -> Table {
    invariants.table_with_notes(history, notes.to_vec()).unwrap_or_else(|error| {
        missed.push(format!("the client history is invalid and cannot be checked: {error}"));
        Table::new(history.claims.clone())
    })
}

fn with_notes(history: &History, notes: &[Note]) -> Table {
    let mut table = Table::of(history).unwrap_or_default();
    table.notes = notes.to_vec();
    table
}

/// Takes records that cannot be judged out of the history. A note keeps them in the figures, and says so.
fn omit(excuse: Excuse, history: &mut History, notes: &mut Vec<Note>, remove: impl FnOnce(&mut History)) {
    let count = |history: &History| totals(&with_notes(history, notes));
    let before = count(history);
    remove(history);
    let after = count(history);
    notes.push(Note::Omitted {
        excuse,
        acknowledged: before.acknowledged.saturating_sub(after.acknowledged),
        consumed: before.consumed.saturating_sub(after.consumed),
    });
}

/// Judges the history as if the run had ended at `end`.
fn violations_before(end: Time, history: &History, notes: &[Note], invariants: &Watch) -> Vec<Verdict> {
    let operations = history.operations.iter().take_while(|line| line.time < Some(end)).cloned().collect();
    let earlier = History { claims: history.claims.clone(), operations, holes: history.holes.clone() };
    // Without the final read, only a trace can show that a record is lost.
    let is_certain = |verdict: &Verdict| verdict.outcome == Outcome::Broken && verdict.promise != RECORDS_SURVIVE;
    invariants
        .judge_start(&earlier, &tabulate(invariants, &earlier, notes, &mut Vec::new()))
        .into_iter()
        .filter(is_certain)
        .collect()
}

/// A deleted topic lost its records on request, and the name of a recreated one stands for two topics.
/// Returns the earliest time of each deletion, in order.
fn lost_topics(scenario: &Scenario) -> impl Iterator<Item = (Duration, &str)> {
    let deletions = scenario.changes.iter().filter(|change| change.loses_topic());
    deletions.filter_map(|change| Some((change.at.from, change.topic()?))).collect::<SortedSet<_>>().into_iter()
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

fn replay_command(options: &Options, clients: Clients, seed: u64) -> String {
    let settings: String = options.settings.iter().map(|setting| format!(" --set {}", quoted(setting))).collect();
    let plant = options.plant.map(|bug| format!(" --plant {}", bug.name())).unwrap_or_default();
    let mut command = format!("trial run {} --seed {seed}{settings}{plant}", quoted(&options.source));
    if let Clients::Simulated(branch, _) = clients {
        command.extend(branch.forks.iter().map(|fork| format!(" --fork {}", quoted(fork))));
        command.extend(options.to_the_end.then_some(" --keep-going"));
    }
    command
}

/// Quotes a word for a shell, if it needs quotes.
pub fn quoted(word: impl std::fmt::Display) -> String {
    let text = word.to_string();
    // `shlex` would also quote `=` and `%`, which only a command's first word needs.
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-=/:+%".contains(c));
    if is_plain { text } else { shlex::Quoter::new().allow_nul(true).quote(&text).unwrap_or_default().into_owned() }
}
