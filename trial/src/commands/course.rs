//! What `trial lesson` and `trial site` share: a lesson's scenario is run, with or without its change, and measured.

mod browser;
mod contents;
mod html;
pub(crate) mod lesson;
pub(crate) mod live;
mod markdown;
mod recorded;
pub(crate) mod site;

use std::collections::BTreeSet;
use std::time::Duration;

use campaigns::play::Game;
use evidence::What;
use invariants::Outcome;
use model::Event;
use model::sorted::SortedMap;
use reports::internal::{plain_fault, stage_data};
use reports::{FindingKind, Run};
use runner::{Branch, Runner};
use scenarios::internal::{AnomalyKind, Unit};
use scenarios::{Counted, LineChange, Spec};
use trial::{Finished, Options, Records};

/// One run of a lesson's scenario.
pub(crate) struct LessonRun {
    /// The line that is looked at, as this run has it.
    pub(crate) line: String,
    /// The scenario's text.
    pub(crate) text: String,
    pub(crate) finished: Finished,
    pub(crate) records: Records,
}

/// Something that happened, in the time of the workload.
pub(crate) struct TimelineEvent {
    pub(crate) at: Duration,
    pub(crate) what: String,
}

/// Runs a lesson's scenario as it is, or with a line changed. `source` is what the replay command names.
pub(crate) fn play(lesson: &Unit, change: Option<&LineChange>, seed: u64, source: &str) -> miette::Result<LessonRun> {
    let (line, text, plant) = match change {
        None => (lesson.changes[0].line.clone(), lesson.scenario.clone(), Game::of_lesson(lesson)?.plant),
        Some(change) => (change.becomes.clone(), lesson.changed(change), None),
    };
    let finished = Runner::new(&Spec::parse(source, &text)?)
        .options(&Options { source: source.into(), plant, to_the_end: true, ..Options::default() })
        .branch(&Branch::default().with_messages(true))
        .run(seed);
    let records = finished.records();
    Ok(LessonRun { line, text, finished, records })
}

impl LessonRun {
    pub(crate) fn run(&self) -> &Run {
        &self.finished.run
    }

    pub(crate) fn is_green(&self) -> bool {
        trial::is_green(self.run())
    }

    pub(crate) fn has_violation(&self) -> bool {
        runner::violated(self.run()).next().is_some()
    }

    /// The data of its stage.
    fn stage(&self, wanted: Option<AnomalyKind>) -> serde_json::Value {
        stage_data(self.run(), &self.finished.history, &self.finished.wire(), wanted)["stage"].take()
    }

    /// The lesson's number, in figures.
    pub(crate) fn number(&self, counted: Counted) -> String {
        match self.which(counted) {
            Some(records) => records.len().to_string(),
            None if counted == Counted::Redelivered => reports::redelivered(&self.run().entries).to_string(),
            None => format!("{:.1} s", self.records.silence.as_secs_f64()),
        }
    }

    /// The records that the lesson's number counts, if it counts records.
    fn which(&self, counted: Counted) -> Option<&BTreeSet<i64>> {
        match counted {
            Counted::Gone => Some(&self.records.gone),
            Counted::Unread => Some(&self.records.unread),
            Counted::WrittenTwice => Some(&self.records.written_twice),
            Counted::ResultsTwice => Some(&self.records.results_twice),
            Counted::ReadAgain => Some(&self.records.read_again),
            Counted::OutOfOrder => Some(&self.records.out_of_order),
            Counted::Silence | Counted::Redelivered => None,
        }
    }

    /// What is wrong with the run, in a sentence: a missed expectation, or what the lesson's invariant is about.
    pub(crate) fn finding(&self, lesson: &Unit) -> Option<String> {
        let run = self.run();
        let counted =
            lesson.number.as_ref().and_then(|number| self.which(number.count)).map_or(0, BTreeSet::len) as u64;
        let mut findings = reports::findings(run, &self.finished.history).into_iter();
        // One with another number beside ours would confuse: clients may have read what is gone now.
        let matching = findings.find(|finding| finding.kind != FindingKind::Unavailable && finding.amount == counted);
        let violated = run.verdicts.iter().find(|verdict| {
            lesson.invariant.as_deref() == Some(verdict.promise)
                && matches!(verdict.outcome, Outcome::Allowed | Outcome::Broken)
        });
        // A verdict's own detail has the numbers of records, and not their letters.
        let stage = self.stage(Some(lesson.shows()));
        let seen = stage["anomaly"]["text"].as_str();
        if let Some(seen) =
            seen.filter(|_| !self.has_violation() && run.missed.len() == 1 && lesson.expectation.is_some())
        {
            return Some(format!("The cluster works as designed: {seen}."));
        }
        let detail = violated.map(|verdict| {
            let seen = seen.unwrap_or(first_sentence(&verdict.detail));
            format!("Violated: {}. In this run, {seen}.", reports::title(verdict.promise))
        });
        let told = run.missed.first().cloned().or_else(|| matching.map(|finding| finding.to_string()));
        if lesson.plant.is_some() { detail.or(told) } else { told.or(detail) }
    }

    /// Faults, new leaders and removed members, in order.
    pub(crate) fn timeline(&self) -> Vec<TimelineEvent> {
        let run = self.run();
        let (zero, length) = (self.finished.zero(), run.scenario.length());
        let mut timeline: Vec<TimelineEvent> = Vec::new();
        let mut leaders = SortedMap::new();
        for (number, starts) in (1..).zip(run.scenario.consumers.iter().map(|consumer| consumer.starts)) {
            // The trace does not have a value that was generated from a range.
            if let Some(starts) = starts.filter(|starts| starts.from == starts.to) {
                timeline.push(TimelineEvent { at: starts.from, what: format!("consumer {number} starts") });
            }
        }
        for entry in run.entries.iter().take_while(|entry| entry.time.since(zero) <= length) {
            let is_workload = zero <= entry.time;
            let at = entry.time.since(zero);
            match &entry.what {
                What::FaultBegan { text, .. } => {
                    timeline.push(TimelineEvent { at, what: plain_fault(&run.scenario, text) });
                }
                What::NodePaused if entry.node.0.starts_with("consumer") => {
                    timeline.push(TimelineEvent { at, what: format!("{} sleeps", entry.node) });
                }
                What::Witnessed(Event::QuorumLeader { .. }) if is_workload => {
                    timeline.push(TimelineEvent { at, what: format!("{} becomes the active controller", entry.node) });
                }
                What::Witnessed(Event::PartitionChanged { partition, leader: Some(leader), leader_epoch, .. }) => {
                    let Some(topic) = run.topics.get(&partition.topic) else { continue };
                    let known = leaders.get(partition).copied();
                    if known.is_some_and(|(epoch, _)| *leader_epoch <= epoch) {
                        continue;
                    }
                    leaders.insert(*partition, (*leader_epoch, *leader));
                    if is_workload && known.is_some_and(|(_, before)| before != *leader) {
                        let what = format!("broker {leader} leads {topic}/{}", partition.index);
                        timeline.push(TimelineEvent { at, what });
                    }
                }
                _ => {}
            }
        }
        let stage = self.stage(None);
        let removals = stage["steps"].as_array().into_iter().flatten().filter_map(|step| {
            let (member, _) = step["text"].as_str()?.split_once(" is no longer a member")?;
            let at = Duration::from_micros(step["time"].as_u64()?.saturating_sub(stage["workload"][0].as_u64()?));
            (at <= length).then(|| TimelineEvent { at, what: format!("{member} learns that its group has removed it") })
        });
        timeline.extend(removals);
        timeline.sort_by_key(|moment| moment.at);
        timeline
    }
}

fn first_sentence(text: &str) -> &str {
    text.split_once(". ").map_or(text, |(first, _)| first)
}

/// The page that shows two runs, event by event.
pub(crate) fn comparison(before: &LessonRun, after: &LessonRun) -> String {
    let [before, after] = [&before.finished, &after.finished];
    reports::comparison_page(
        [&before.scenario, &after.scenario],
        (&before.run, &before.history),
        (&after.run, &after.history),
    )
}

/// A letter for each choice.
pub(crate) fn letters() -> impl Iterator<Item = char> {
    'a'..='d'
}

/// A second with one digit after the point, as a clock in a list.
pub(crate) fn clock(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}
