//! The faults and deletions of a run that did not happen, or only in part. A pass says nothing about them.

use std::collections::BTreeSet;

use evidence::{Annotation, Excuse, What};

use crate::Run;

/// A label and a sentence for each.
pub(crate) fn rows(run: &Run) -> Vec<(&'static str, String)> {
    let mut sentences: BTreeSet<String> = run.entries.iter().filter_map(|entry| sentence(&entry.what)).collect();
    if run.verdicts.iter().all(|verdict| verdict.at.is_none()) {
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
    for entry in &run.entries {
        let What::FaultBegan { text, .. } = &entry.what else { continue };
        if text.ends_with(": no node") {
            continue;
        }
        let has_begun = |kind: &String| text == kind || text.starts_with(&format!("{kind}: "));
        if let Some(index) = waiting.iter().position(has_begun) {
            waiting.remove(index);
        }
    }
    waiting
}

fn sentence(what: &What) -> Option<String> {
    if let What::Note { text } = what
        && (text.starts_with("the operator abandons") || text.starts_with("DeleteRecords failed"))
    {
        return Some(text.clone());
    }
    let Annotation::Avoided { excuse, node } = what.annotation()? else { return None };
    let why = match excuse {
        Excuse::LastCopySpared => "it had the last intact copy of a log",
        Excuse::VoterDiskSpared => "the quorum needed its votes",
        _ => return None,
    };
    Some(format!("a fault spared data of {node}: {why} ({excuse})"))
}
