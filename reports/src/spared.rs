//! The faults and deletions of a run that did not happen, or only in part. A pass says nothing about them.

use std::collections::BTreeSet;

use evidence::{Annotation, Excuse, What};

use crate::Run;

/// A label and a sentence for each.
pub(crate) fn rows(run: &Run) -> Vec<(&'static str, String)> {
    let mut sentences: BTreeSet<String> = run.entries.iter().filter_map(|entry| sentence(&entry.what)).collect();
    let begun = run.entries.iter().filter(|entry| matches!(entry.what, What::FaultBegan { .. })).count();
    let planned = run.scenario.faults.len();
    if begun < planned && run.verdicts.iter().all(|verdict| verdict.at.is_none()) {
        sentences.insert(format!("only {begun} of the scenario's {planned} faults began"));
    }
    sentences.into_iter().map(|sentence| ("spared", sentence)).collect()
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
