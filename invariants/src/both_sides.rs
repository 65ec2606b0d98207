//! Compares the client history with the brokers' trace, and reports violations that only one of them shows.
//!
//! Violated if (a) a client reads a record before any leader has committed it (Redpanda 14794: visible beyond the
//! majority); (b) a client receives an offset that no broker acknowledged. The reverse is legal: responses get lost.

use evidence::{Action, Excused, History, Key, MicroOperation, Operation};
use model::sorted::SortedMap;
use model::{Offset, PartitionId, Time, TopicId};
use serde::Serialize;

use crate::trace::{World, is_of_the_trace};
use crate::watch::describe_excuses;
use crate::{Clue, Clues, Outcome, Verdict};

const COMMITTED: &str = "clients read only what is committed";
const VOUCHED: &str = "clients hear only what brokers vouched for";
pub(crate) const NAMES: [&str; 2] = [COMMITTED, VOUCHED];

/// What one side saw and the other missed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Comparison {
    /// Violated in the trace, but not yet noticed by a client (a run ends at the first violation).
    pub latent: Vec<&'static str>,
    /// Noticed by clients while every trace invariant held: the brokers trace too little.
    pub missed: Vec<&'static str>,
}

impl Comparison {
    pub fn is_empty(&self) -> bool {
        self.latent.is_empty() && self.missed.is_empty()
    }

    /// One sentence per invariant.
    pub fn sentences(&self) -> Vec<String> {
        let latent = self
            .latent
            .iter()
            .map(|invariant| format!("violated in the trace, but no client has noticed yet: {invariant}"));
        let missed = self
            .missed
            .iter()
            .map(|invariant| format!("noticed by clients, but missed by every trace invariant: {invariant}"));
        latent.chain(missed).collect()
    }
}

/// Compares the two sides of a run's verdicts.
pub fn compare(verdicts: &[Verdict]) -> Comparison {
    let broken = verdicts.iter().filter(|verdict| verdict.outcome == Outcome::Broken).map(|verdict| verdict.promise);
    let (inside, outside): (Vec<_>, Vec<_>) = broken.partition(|invariant| is_of_the_trace(invariant));
    match (inside.is_empty(), outside.is_empty()) {
        (false, true) => Comparison { latent: inside, missed: Vec::new() },
        (true, false) if !verdicts.iter().any(Verdict::is_not_checked) => {
            Comparison { latent: Vec::new(), missed: outside }
        }
        _ => Comparison::default(),
    }
}

/// Checks the responses to clients against the trace.
pub(crate) fn judge(
    history: &History,
    world: &World,
    topics: &SortedMap<String, TopicId>,
    clues: &mut Clues,
    all_excused: &mut Vec<Excused>,
) -> Vec<Verdict> {
    let partition = |key: &Key| {
        let (topic, index) = key.parts();
        Some(PartitionId { topic: *topics.get(topic)?, index: index? })
    };
    let (mut committed, mut vouched) = (Judged::new(COMMITTED), Judged::new(VOUCHED));
    let answered = history.operations.iter().filter(|operation| operation.outcome == evidence::Outcome::Ok);
    for operation in answered {
        for micro in operation.action.micro_operations() {
            match micro {
                MicroOperation::Polled(records) if matches!(operation.action, Action::Poll(_)) => {
                    for (key, records) in records {
                        let last = records.iter().map(|(offset, _)| *offset).max();
                        if let (Some(id), Some(last), Some(time)) = (partition(key), last, operation.time) {
                            committed.judge(read(world, id, Offset(last), time, operation));
                        }
                    }
                }
                MicroOperation::Send { key, offset: Some(offset), .. } => {
                    if let Some(id) = partition(key) {
                        vouched.judge(heard(world, id, Offset(*offset), operation));
                    }
                }
                MicroOperation::Polled(_) | MicroOperation::Send { .. } | MicroOperation::Poll => {}
            }
        }
        for judged in [&committed, &vouched].into_iter().filter(|judged| judged.first.is_some()) {
            clues.entry(judged.invariant).or_insert(Clue::Response(operation.time.unwrap_or_default()));
        }
    }
    let (mut committed, mut excused) = (committed.verdict(), Vec::new());
    world.collect_excuses(&mut excused);
    if let Some(detail) = describe_excuses(&excused).filter(|_| committed.outcome != Outcome::Broken) {
        (committed.outcome, committed.detail) = (Outcome::Allowed, detail);
    }
    all_excused.append(&mut excused);
    vec![committed, vouched.verdict()]
}

fn read(world: &World, id: PartitionId, last: Offset, time: Time, operation: &Operation) -> Option<Result<(), String>> {
    let state = world.partition(id)?;
    let high_watermark = state.high_watermark_at(time);
    // After an unclean election, clients can still read from the old leader.
    let replaced = state.losses.elections().find(|one| one.at <= time && last < one.offsets.end);
    Some(
        if last < high_watermark
            || replaced.is_some_and(|one| world.excuses_since(one.excuse, None, Some(id), Some(one.at)))
        {
            Ok(())
        } else {
            Err(format!(
                "{id}: a client read offset {last} (line {}) while the high watermark was {high_watermark}",
                operation.index
            ))
        },
    )
}

fn heard(world: &World, id: PartitionId, offset: Offset, operation: &Operation) -> Option<Result<(), String>> {
    let state = world.partition(id)?;
    Some(match state.vouched.contains(&offset) {
        true => Ok(()),
        false => Err(format!(
            "{id}: a client got an acknowledgement for offset {offset} (line {}), but no broker acknowledged a batch \
             at that offset",
            operation.index
        )),
    })
}

struct Judged {
    invariant: &'static str,
    judged: u64,
    wrong: u64,
    first: Option<String>,
}

impl Judged {
    fn new(invariant: &'static str) -> Judged {
        Judged { invariant, judged: 0, wrong: 0, first: None }
    }

    fn judge(&mut self, result: Option<Result<(), String>>) {
        match result {
            None => {}
            Some(Ok(())) => self.judged += 1,
            Some(Err(why)) => {
                self.judged += 1;
                self.wrong += 1;
                self.first.get_or_insert(why);
            }
        }
    }

    fn verdict(self) -> Verdict {
        let Judged { invariant, judged, wrong, first } = self;
        let (outcome, detail) = match first {
            Some(first) if wrong == 1 => (Outcome::Broken, first),
            Some(first) => (Outcome::Broken, format!("{first}. And {} more like this", wrong - 1)),
            None if judged == 0 => (Outcome::Unknown, "no client response could be compared with the trace".into()),
            None => (Outcome::Kept, format!("{judged} trace events")),
        };
        Verdict { promise: invariant, outcome, detail, at: None }
    }
}
