//! The faults and deletions of a run that did not happen, or only in part. A pass says nothing about them.

use evidence::{Annotation, Entry, Excuse, What};
use model::sorted::SortedSet;

use crate::Run;

/// Ends the text of a fault whose selector matched nothing.
pub(crate) const NO_NODE: &str = ": no node";

/// A label and a sentence for each.
pub(crate) fn rows(run: &Run) -> Vec<(&'static str, String)> {
    let mut sentences: SortedSet<String> = run.entries.iter().filter_map(sentence).collect();
    if !run.entries.is_empty() && run.verdicts.iter().all(|verdict| verdict.at.is_none()) {
        sentences.extend(match &never_begun(run)[..] {
            [] => None,
            [only] => Some(format!("a fault never began: {only}")),
            [first, others @ ..] => Some(format!("faults never began: {first}, and {} more", others.len())),
        });
    }
    sentences.into_iter().map(|sentence| ("spared", sentence)).collect()
}

/// Matched by kind, so that the repetitions of one fault do not count for the others.
fn never_begun(run: &Run) -> Vec<String> {
    let mut waiting: Vec<String> = run.scenario.faults.iter().map(|fault| fault.kind.to_string()).collect();
    let began = run.entries.iter().filter_map(|entry| match &entry.what {
        What::FaultBegan { text, .. } => Some(text),
        _ => None,
    });
    // The scenario of a run lacks the kinds that only a `Spec` has, such as `frozen_disk`.
    for kind in began.clone().filter_map(|text| text.strip_suffix(NO_NODE)) {
        if !waiting.iter().any(|known| known == kind) {
            waiting.push(kind.into());
        }
    }
    for text in began.filter(|text| !text.ends_with(NO_NODE)) {
        let has_begun = |kind: &String| text == kind || text.starts_with(&format!("{kind}: "));
        if let Some(index) = waiting.iter().position(has_begun) {
            waiting.remove(index);
        }
    }
    waiting
}

fn sentence(Entry { node, what, .. }: &Entry) -> Option<String> {
    if let What::Note { text } = what {
        if text.starts_with("the operator abandons") || text.starts_with("DeleteRecords failed") {
            return Some(text.clone());
        } else if text.starts_with("has no file") {
            return Some(format!("{node} {text}"));
        }
    }
    let Annotation::Avoided { excuse, node } = what.annotation()? else { return None };
    let why = match excuse {
        Excuse::LastCopySpared => "it had the last intact copy of a log",
        Excuse::VoterDiskSpared => "the quorum needed its votes",
        Excuse::StartDelayed => {
            return Some(format!("{node} stayed down until it could no longer be elected with its damage ({excuse})"));
        }
        _ => return None,
    };
    Some(format!("a fault spared data of {node}: {why} ({excuse})"))
}
