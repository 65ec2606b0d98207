//! Sets aside what a test accepts. Each record of a finding is matched by itself, so that an accepted one cannot hide
//! another with a different cause.

use super::{Audit, Finding, Instance, Kind, client_bugs, finding};
use crate::acceptance::Acceptance;
use crate::names::shown;
use crate::traffic::Traffic;

/// Each is looked up in all the traffic. Later records match a `text` only by their own line.
const TRAILS_MAX: usize = 1_000;
/// The parts of the sentences with which a test reports an application that has stopped.
const AFTER_STALL: [&str; 5] = [
    "did not recover from the fault",
    "still behind its input",
    "met no work",
    "never met its",
    "neither fetched nor wrote a record after",
];

/// A finding that does not fail the run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Accepted {
    /// Only the records that the entry has matched.
    pub finding: Finding,
    /// The entry of the test file.
    pub by: Acceptance,
}

impl Audit {
    /// Moves what the entries match from `findings` to `accepted`. Call it once `missed` is complete.
    pub fn accept(&mut self, entries: &[Acceptance]) {
        self.accept_stall(entries);
        for entry in entries.iter().filter(|entry| !entry.is_for(Kind::Stall)) {
            self.accept_records(entry);
        }
        if self.traffic.is_cut_short && self.has_passed() {
            self.missed.push("the test ended early, and has no finding that is not accepted".into());
        }
    }

    fn accept_records(&mut self, entry: &Acceptance) {
        let traffic = &self.traffic;
        let (mut accepted, mut rest, mut count) = (Vec::new(), Vec::new(), 0);
        for whole in &self.findings {
            let is_match =
                |(index, _): &(usize, &Instance)| entry.is_for(whole.kind) && entry.matches(traffic, whole, *index);
            let (matched, others): (Vec<_>, Vec<_>) = whole.instances.iter().enumerate().partition(is_match);
            count += matched.len();
            match (matched.is_empty(), others.is_empty()) {
                (true, _) => rest.push(whole.clone()),
                (_, true) => accepted.push(whole.clone()),
                _ => {
                    accepted.extend(part(traffic, whole, &matched));
                    rest.extend(part(traffic, whole, &others));
                }
            }
        }
        if let Some(at_most) = entry.at_most.filter(|at_most| *at_most < count) {
            self.notes.push(format!("the [[accept]] with {entry} allows {at_most} in a run, and this one has {count}"));
            return self.exceeded.push(entry.clone());
        }
        self.findings = rest;
        self.accepted.extend(accepted.into_iter().map(|finding| Accepted { finding, by: entry.clone() }));
    }

    /// A stall has a phrase for each topic that stands still. Each needs an entry.
    fn accept_stall(&mut self, entries: &[Acceptance]) {
        let Some(index) = self.findings.iter().position(|one| one.kind == Kind::Stall) else { return };
        let stall = &self.findings[index];
        let part = |phrase: &str| {
            let finding = Finding { what: phrase.into(), ..stall.clone() };
            let is_match = |entry: &&Acceptance| {
                entry.is_for(Kind::Stall)
                    && entry.topic.as_ref().is_none_or(|topic| names_topic(phrase, topic))
                    && entry.matches_fault(&self.traffic, || stall.fault)
                    && entry.text.as_ref().is_none_or(|text| finding.lines().any(|line| line.contains(text)))
            };
            let by = entries.iter().find(is_match)?.clone();
            Some(Accepted { finding, by })
        };
        let Some(mut parts) = stall.what.split(", and ").map(part).collect::<Option<Vec<_>>>() else { return };
        parts.dedup_by(|next, one| {
            let is_same = next.by == one.by;
            if is_same {
                one.finding.what += &format!(", and {}", next.finding.what);
            }
            is_same
        });
        // A fault that waits for no request is injected all the same, and tests nothing.
        let stopped = self.traffic.positions.last_results.values().max().copied().max(Some(stall.at));
        let later = self.traffic.faults.iter().skip(stall.fault.map_or(0, |blamed| blamed + 1));
        let idle = later.filter(|fault| stopped < Some(fault.began));
        self.unjudged.extend(idle.map(|fault| format!("the fault '{}' came after the stall", fault.words)));
        self.findings.remove(index);
        self.accepted.extend(parts);
        let follows = |line: &mut String| AFTER_STALL.iter().any(|words| line.contains(words));
        self.unjudged.extend(self.missed.extract_if(.., follows));
        self.unjudged.append(&mut self.skipped_for_backlog);
    }
}

impl Acceptance {
    fn matches(&self, traffic: &Traffic, whole: &Finding, index: usize) -> bool {
        let instance = &whole.instances[index];
        let has_text = |text: &String| {
            let has_fact = |one: Finding| one.wire.iter().chain(&one.known_bug).any(|line| line.contains(text));
            whole.what.contains(text)
                || instance.text.contains(text)
                || index < TRAILS_MAX && part(traffic, whole, &[(index, instance)]).is_some_and(has_fact)
        };
        self.topic.as_ref().is_none_or(|topic| names_topic(&instance.text, topic) || names_topic(&whole.what, topic))
            && self.matches_fault(traffic, || match index < TRAILS_MAX {
                true => super::blame(
                    traffic,
                    whole.kind,
                    &crate::trail::Trail::of(traffic, &instance.subject),
                    instance.cause,
                ),
                false => traffic.blame(instance.cause),
            })
            && self.text.as_ref().is_none_or(has_text)
    }

    fn matches_fault(&self, traffic: &Traffic, blamed: impl Fn() -> Option<usize>) -> bool {
        self.fault
            .as_ref()
            .is_none_or(|words| blamed().map_or(words == "none", |index| traffic.faults[index].words.contains(words)))
    }
}

impl Finding {
    pub(super) fn lines(&self) -> impl Iterator<Item = &String> {
        [&self.what].into_iter().chain(&self.examples).chain(&self.wire).chain(&self.known_bug)
    }
}

/// The finding with only these of its instances.
fn part(traffic: &Traffic, whole: &Finding, instances: &[(usize, &Instance)]) -> Option<Finding> {
    const SHARE: &str = "; this part has ";
    let what = |count| format!("{}{SHARE}{count}", whole.what.split(SHARE).next().unwrap_or_default());
    let mut part = finding(traffic, whole.kind, instances.iter().map(|(_, one)| (*one).clone()).collect(), what)?;
    // A finding has more facts about its first record than about the others.
    if instances[0].0 == 0 {
        part.wire.clone_from(&whole.wire);
    }
    part.known_bug = client_bugs::of_finding(traffic, &part);
    Some(part)
}

/// Whether the sentence has the name in the place of a topic. A key, a group or a client may have the same name.
fn names_topic(sentence: &str, topic: &str) -> bool {
    let topic = shown(topic.as_bytes());
    let words: Vec<&str> = sentence.split(' ').map(|word| word.trim_end_matches([',', ':', ';'])).collect();
    let is_partition = |word: &&str| word.rsplit_once('/').is_some_and(|(name, _)| name == topic);
    words.iter().any(is_partition)
        || words.windows(2).any(|pair| pair[1] == topic && ["of", "in", "or"].contains(&pair[0]))
        || words.starts_with(&[&topic, "has"])
}
