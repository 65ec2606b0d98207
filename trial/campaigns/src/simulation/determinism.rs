//! Finds the application that makes two runs of one seed differ.

use evidence::{Entry, NodeName};
use runner::Finished;
use sim::digest::{Kind, Record};

use crate::replay::Replay;

pub(super) fn remedy() -> String {
    let flag = "`tokio::select!` without `biased;` and `tokio::sync::watch` choose at random in this build. Add \
        \"--cfg\", \"tokio_unstable\" to the rustflags in .cargo/config.toml, so that the seed decides.\n";
    let causes = "Look for state that outlives a run (a static, or a value that a closure captured), real files, \
        threads of a global pool, task ids and addresses. Initialize lazy statics before the simulation. The seed does \
        not reach `getrandom` 0.2 (`rand` 0.8), `fastrand`, `ahash`, `foldhash` (`hashbrown`), `Uuid::now_v7`, \
        `futures::select!` and `StreamMap`: use `Context::random`, the maps of `std` and `tokio::select!`";
    [if cfg!(tokio_unstable) { "" } else { flag }, causes].concat()
}

pub(super) fn record(replay: &Replay) -> Finished {
    let mut replay = replay.clone();
    replay.options.record = true;
    replay.run(&replay.branch(&[]))
}

/// Describes the first difference between two [recorded](record) runs.
pub(super) fn difference(one: &Finished, other: &Finished) -> Option<String> {
    let (first, second) = (one.recording.as_ref()?, other.recording.as_ref()?);
    let Some(mut difference) = first.first_difference(second) else {
        let (verdict, _) = one.run.verdicts.iter().zip(&other.run.verdicts).find(|(a, b)| a.outcome != b.outcome)?;
        return Some(format!("the invariant {:?} is not deterministic. {}", verdict.promise, remedy()));
    };
    let index = difference.index as usize;
    let application =
        |record: &Record| first.nodes.get(usize::from(record.node.0)).filter(|name| NodeName::is_of_application(name));
    let differing = [first.records.get(index), second.records.get(index)];
    // The recording has the lengths of messages, so different content shows only at the receiver.
    let mut sent = first.records[..index].iter().rev().filter(|record| record.kind == Kind::Sent);
    let subject = match (differing.into_iter().flatten().find_map(application), sent.find_map(application)) {
        (Some(name), _) => name.clone(),
        (None, Some(name)) => format!("data that was sent, last by {name},"),
        (None, None) => "the simulation".into(),
    };
    for (side, record, finished) in
        [(&mut difference.one, differing[0], one), (&mut difference.other, differing[1], other)]
    {
        let noted = record.filter(|record| record.kind == Kind::Noted);
        let entry = noted.and_then(|record| finished.run.entry(record.numbers[1]));
        *side = entry.and_then(describe).or(side.take());
    }
    Some(format!("{subject} is not deterministic: with one seed, {difference}\n{}", remedy()))
}

fn describe(entry: &Entry) -> Option<String> {
    Some(format!("{} {}", entry.node, entry.what.annotation()?))
}
