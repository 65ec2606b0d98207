//! The faults of a run that the simulator has left out or weakened. A pass says nothing about them.

use std::collections::BTreeSet;

use evidence::{Annotation, Entry, Excuse, What};

/// A label and a sentence for each.
pub(crate) fn rows(entries: &[Entry]) -> Vec<(&'static str, String)> {
    let sentences: BTreeSet<String> = entries.iter().filter_map(|entry| sentence(&entry.what)).collect();
    sentences.into_iter().map(|sentence| ("spared", sentence)).collect()
}

fn sentence(what: &What) -> Option<String> {
    if let What::Note { text } = what
        && text.starts_with("the operator abandons")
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
