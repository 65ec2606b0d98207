//! What became of the workload's records besides being acknowledged and read, from the ledger.

use evidence::{Excuse, History};
use invariants::internal::{Figures, Unread, Wait};
use serde_json::{Value, json};

/// A label and a sentence for each thing to know.
pub(crate) fn rows(figures: &Figures) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    if 0 < figures.unacknowledged {
        rows.push(("acks=0", format!("{} sent without an acknowledgement", counted(figures.unacknowledged))));
    }
    if 0 < figures.unsent {
        rows.push((
            "unsent",
            format!("{} due but not sent, while a producer waited for a response or was down", counted(figures.unsent)),
        ));
    }
    rows.extend(figures.failed.iter().map(|one| ("failed", format!("{}: {}", counted(one.records), one.error))));
    rows.extend(figures.unread.iter().map(|one| ("unread", unread(one))));
    for (excuse, count) in figures.unchecked.iter().filter(|(_, count)| 0 < **count) {
        let why = match excuse {
            Excuse::DeletedTopic => "of a topic that was deleted",
            Excuse::RolledBackDisk => "acknowledged after the backup that was restored",
            _ => "of a topic that an application writes to",
        };
        rows.push(("unchecked", format!("the survival of {} {why} ({excuse})", counted(*count))));
    }
    rows
}

fn lost(figures: &Figures) -> u64 {
    figures.lost.iter().filter(|loss| loss.was_acknowledged).map(|loss| loss.records).sum()
}

fn unread(Unread { reader, records, offsets, .. }: &Unread) -> String {
    let places: Vec<String> = offsets.iter().map(|(key, (first, last))| format!("{key} {first} to {last}")).collect();
    let among = if places.is_empty() { "" } else { ", among " };
    format!("{reader} never read {}{among}{}", counted(*records), places.join(", "))
}

pub(crate) fn counted(records: u64) -> String {
    model::text::counted(records, "record")
}

/// The object `records` of a run's JSON.
pub fn records_json(history: &History) -> Value {
    let figures = Figures::of(history);
    let milliseconds = |wait: Option<std::time::Duration>| wait.map(|wait| wait.as_micros() as f64 / 1e3);
    let mut object = json!(figures);
    object["lost"] = json!(lost(&figures));
    object["duplicated"] = json!(figures.duplicated.values().flat_map(|counts| counts.values()).sum::<u64>());
    object["latency_ms"] = json!({
        "median": milliseconds(Wait::median(&figures.waits)),
        "max": milliseconds(figures.waits.last().map(|wait| wait.length)),
    });
    object
}
