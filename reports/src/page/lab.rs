//! The page of a failed lab: the course's stage, with the logs and messages of a student's code.
//!
//! `script/data.js` has the shape of the data, and `logs.rs` the codes of the changes to a log.

use maud::{PreEscaped, html};
use page::{Heading, Tone};
use serde_json::{Map, Value, json};

use super::{LAB_SCRIPT, STYLE};
use crate::conclusion::sentence;

/// One thing that happened in a lab.
#[derive(Clone, Debug)]
pub struct LabEvent {
    pub time_ms: u64,
    /// The id of a broker, or 0 for the producer.
    pub node: usize,
    /// Without a text, the event changes the stage but is no step of it.
    pub text: String,
    pub change: LabChange,
}

/// What an event changes on the stage. Records are numbered in the order of their sends.
#[derive(Clone, Debug)]
pub enum LabChange {
    Sent { record: usize },
    Acknowledged { record: usize, offset: usize },
    Message { to: usize, arrives_ms: Option<u64> },
    Appended { record: usize, offset: usize, epoch: u32 },
    Truncated { end: usize },
    Synced { end: usize },
    HighWatermark(usize),
    Role { epoch: u32, is_leader: bool },
    Elected { epoch: u32, in_sync: Vec<usize> },
    InSync { epoch: u32, in_sync: Vec<usize> },
    Down { label: &'static str },
    Up,
    Fault { until_ms: u64 },
    Failure { record: Option<usize> },
    Other,
}

/// A to Z, then A2 to Z2, and so on.
pub fn record_name(record: usize) -> String {
    let letter = char::from(b'A' + (record % 26) as u8);
    if record < 26 { letter.into() } else { format!("{letter}{}", record / 26 + 1) }
}

/// It opens at the failure. `command` repeats the run.
pub fn lab_page(subject: &str, failure: &str, command: &str, events: &[LabEvent]) -> String {
    let details = html! { p { "This is the smallest run that was found. Idle messages are left out." } };
    let status = Some((Tone::Bad, "Failed"));
    let body = html! {
        main {
            (Heading { subject, conclusion: &sentence(failure), status, details, command })
            div.stage {}
            noscript { p { "The stage needs JavaScript." } }
        }
        script type="application/json" id="data" { (PreEscaped(data(events).to_string().replace('<', "\\u003c"))) }
        script { (PreEscaped(LAB_SCRIPT)) }
    };
    page::standalone(subject, STYLE, body)
}

fn data(events: &[LabEvent]) -> Value {
    let (mut steps, mut states, mut faults, mut log) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let (mut letters, mut fault_texts, mut anomaly) = (Map::new(), Map::new(), Value::Null);
    let brokers = events.iter().map(|event| event.node).max().unwrap_or(0);
    let mut lives = vec![Vec::new(); brokers + 1];
    let (mut time, mut logged) = (0, 0);
    for (index, LabEvent { time_ms, node, text, change }) in events.iter().enumerate() {
        if !text.is_empty() {
            // The stage shows the state at a time, so each step needs a microsecond of its own.
            time = (time + 1).max(time_ms * 1_000);
        }
        let mut step = json!({ "time": time, "node": node, "partition": 0, "text": text, "records": [] });
        let mut change_log = |code: u64, numbers: &[usize]| {
            log.extend([time - logged, code, *node as u64]);
            log.extend(numbers.iter().map(|number| *number as u64));
            logged = time;
        };
        let kind = match change {
            LabChange::Sent { record } => {
                step["records"] = json!([[record_name(*record), -1]]);
                "send"
            }
            LabChange::Acknowledged { record, offset } => {
                step["records"] = json!([[record_name(*record), offset]]);
                "acknowledged"
            }
            LabChange::Message { to, arrives_ms } => {
                step["to"] = json!([to, arrives_ms.map(|arrives_ms| arrives_ms * 1_000)]);
                "request"
            }
            LabChange::Appended { record, offset, epoch } => {
                change_log(0, &[*offset, offset + 1, *epoch as usize, *record]);
                letters.insert(format!("{offset} {epoch} {record}"), record_name(*record).into());
                step["records"] = json!([[record_name(*record), offset]]);
                "append"
            }
            LabChange::Truncated { end } => {
                change_log(1, &[*end]);
                // The rule of that step is about followers.
                if 1 < brokers { "truncate" } else { "other" }
            }
            LabChange::Synced { end } => {
                change_log(2, &[*end]);
                "sync"
            }
            LabChange::HighWatermark(offset) => {
                change_log(3, &[*offset]);
                "watermark"
            }
            LabChange::Role { epoch, is_leader } => {
                change_log(13, &[*epoch as usize, usize::from(*is_leader)]);
                "other"
            }
            LabChange::Elected { epoch, in_sync } | LabChange::InSync { epoch, in_sync } => {
                states.push(json!({ "from": time, "leader": node, "epoch": epoch, "in_sync": in_sync }));
                if matches!(change, LabChange::Elected { .. }) { "elect" } else { "in_sync" }
            }
            LabChange::Down { label } => {
                lives[*node].push(json!({ "from": time, "state": "down", "label": label }));
                "fault"
            }
            LabChange::Up => {
                lives[*node].push(json!({ "from": time, "state": "up", "label": "up" }));
                "other"
            }
            LabChange::Fault { until_ms } => {
                faults.push(json!({ "from": time, "to": until_ms * 1_000, "event": index }));
                fault_texts.insert(index.to_string(), text.as_str().into());
                "fault"
            }
            LabChange::Failure { record } => {
                step["records"] = record.iter().map(|record| json!([record_name(*record), -1])).collect();
                "other"
            }
            LabChange::Other => "other",
        };
        step["kind"] = kind.into();
        if matches!(change, LabChange::Failure { .. }) {
            anomaly = step.clone();
        }
        if !text.is_empty() {
            steps.push(step);
        }
    }
    let nodes: Vec<String> =
        std::iter::once("producer 1".into()).chain((1..=brokers).map(|id| format!("broker {id}"))).collect();
    json!({
        "nodes": nodes, "end": time, "faults": faults, "lives": lives,
        "partitions": [{ "name": "lab/0", "states": states, "log": log, "letters": letters, "lost": [], "read": [] }],
        "stage": {
            "workload": [0, time], "steps": steps, "is_cut": false, "anomaly": anomaly,
            "groups": {}, "keys": {}, "faults": fault_texts,
        },
    })
}
