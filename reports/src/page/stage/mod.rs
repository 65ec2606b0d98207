//! The stage: a run as steps that a reader can play, with a letter for each record.
//!
//! ```text
//! servers   steps from the trace       clients   steps from the history and from the messages
//! letters   the names of records       anomaly   the step at which the stage opens
//! decisions what the batches of the metadata log stand for
//! ```

mod anomaly;
mod clients;
mod decisions;
mod letters;
mod servers;

use std::collections::BTreeMap;

use evidence::internal::Note;
use evidence::{History, What};
use model::sorted::SortedMap;
use model::{PartitionId, Time};
use scenarios::internal::AnomalyKind;
use serde::{Deserialize, Serialize};

use self::anomaly::Anomaly;
pub(super) use self::letters::Letters;
pub use self::servers::plain_fault;
use super::micros;
use crate::names::Names;
use crate::run::Run;

/// Stands for the records in the text of a message.
pub const RECORDS: &str = "{records}";
/// The name of the metadata log.
pub const METADATA: &str = "metadata";

/// Some megabytes. A longer run keeps the steps around its anomaly, or else around its first election, and elsewhere
/// only the important ones.
const STEPS_MAX: usize = 40_000;

/// The decoded traffic of a run. A record is identified by the text of its value.
#[derive(Default, Serialize, Deserialize)]
pub struct Wire {
    pub messages: Vec<Message>,
    /// By checksum: the values, with offsets from the start of the batch.
    pub batches: BTreeMap<u32, Vec<(i64, String)>>,
    pub keys: BTreeMap<String, String>,
}

/// What a request or a response says about one partition.
#[derive(Serialize, Deserialize)]
pub struct Message {
    pub sent: Time,
    pub received: Option<Time>,
    /// The sender and the receiver.
    pub nodes: [String; 2],
    pub is_request: bool,
    /// To a member of a share group, whose reads have no times in the history.
    pub is_delivery: bool,
    pub partition: Option<String>,
    pub text: String,
    pub records: Vec<(i64, String)>,
}

/// `stage.js` explains each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Send,
    Acknowledged,
    Failed,
    Read,
    Assignment,
    Offset,
    Request,
    Response,
    Append,
    Sync,
    Watermark,
    Truncate,
    Delete,
    Compact,
    Elect,
    InSync,
    Fault,
    Other,
}

/// Times are microseconds. Nodes and partitions are places in those of the view.
#[derive(Serialize)]
struct Step {
    time: u64,
    kind: Kind,
    node: usize,
    partition: Option<usize>,
    text: String,
    /// Letters and offsets. An unknown offset is -1.
    records: Vec<(String, i64)>,
    /// Of a message: its receiver, and when that has read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<(usize, Option<u64>)>,
    /// What the lane of a member shows from now on: its partitions, or a committed offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<String>,
    /// Orders the steps of one microsecond.
    #[serde(skip)]
    exact: Time,
}

#[derive(Serialize)]
pub(super) struct Stage {
    /// The start and the end of the workload.
    workload: (u64, u64),
    steps: Vec<Step>,
    /// Some steps are left out.
    is_cut: bool,
    anomaly: Option<Anomaly>,
    /// The group of each member.
    groups: BTreeMap<usize, String>,
    /// The key of each record that has one.
    keys: SortedMap<String, String>,
    /// For the batches of the metadata log that have one, by "base offset epoch": a short label, and a sentence.
    decisions: SortedMap<String, [String; 2]>,
    /// In plain words, by the event that began each.
    faults: SortedMap<u64, String>,
}

/// What steps are made from.
pub(super) struct Sources<'a> {
    pub(super) run: &'a Run,
    pub(super) history: &'a History,
    pub(super) wire: &'a Wire,
    pub(super) letters: &'a Letters<'a>,
    pub(super) names: &'a Names,
    pub(super) partitions: Vec<(PartitionId, String)>,
}

impl Sources<'_> {
    fn step(&self, exact: Time, kind: Kind, node: &str, partition: Option<usize>, text: String) -> Step {
        let (time, node) = (micros(exact), self.names.number(node));
        Step { time, kind, node, partition, text, records: Vec::new(), to: None, state: None, exact }
    }

    fn place(&self, id: PartitionId) -> Option<usize> {
        self.partitions.iter().position(|(known, _)| *known == id)
    }

    fn place_by_name(&self, name: &str) -> Option<usize> {
        self.partitions.iter().position(|(_, known)| known == name)
    }

    /// `wanted` is the anomaly to look for first.
    pub(super) fn stage(&self, wanted: Option<AnomalyKind>) -> Stage {
        let note = |start: &str| {
            let is_it = |what: &What| matches!(what, What::Note { text } if text.starts_with(start));
            self.run.entries.iter().find(|entry| is_it(&entry.what)).map(|entry| micros(entry.time))
        };
        let last = self.run.entries.last().map_or(0, |entry| micros(entry.time));
        let workload = (note("the workload begins").unwrap_or(0), note("the workload ends").unwrap_or(last));
        let mut steps = self.of_servers(workload.0);
        steps.extend(self.of_clients().into_iter().chain(self.of_messages()).filter(|step| workload.0 <= step.time));
        steps.sort_by_key(|step| step.exact);
        let members = self.history.notes().into_iter().filter_map(|note| match note {
            Note::Consumer { client, group, .. } => Some((self.names.number(&client), group?)),
            _ => None,
        });
        let groups = members.collect();
        let anomaly = self.anomaly(&steps, &groups, wanted);

        let center = match &anomaly {
            Some(anomaly) => steps.partition_point(|step| step.time < anomaly.time),
            None => steps.iter().position(|step| step.kind == Kind::Elect).unwrap_or(0),
        };
        let is_cut = STEPS_MAX < steps.len();
        if is_cut {
            steps = thinned(steps, center);
        }
        let keys = self.wire.keys.iter().map(|(value, key)| (self.letters.of(value), key.clone()));
        let faults = self.run.entries.iter().filter_map(|entry| match &entry.what {
            What::FaultBegan { text, .. } => Some((entry.index, plain_fault(&self.run.scenario, text))),
            _ => None,
        });
        Stage {
            workload,
            faults: faults.collect(),
            steps,
            is_cut,
            anomaly,
            groups,
            decisions: self.decisions(),
            keys: keys.take(STEPS_MAX).collect(),
        }
    }
}

/// Half of the steps that are kept are consecutive, around `center`. The rest cover the whole run: what changes the
/// cluster, and a sample of what records do.
fn thinned(steps: Vec<Step>, center: usize) -> Vec<Step> {
    let first = center.saturating_sub(STEPS_MAX * 3 / 8).min(steps.len() - STEPS_MAX / 2);
    let is_important = |step: &Step| matches!(step.kind, Kind::Elect | Kind::InSync | Kind::Fault | Kind::Truncate);
    let (every, last) = (steps.len().div_ceil(STEPS_MAX / 4), steps.len() - 1);
    let mut room = STEPS_MAX / 4;
    let mut is_kept = |place: usize, step: &Step| {
        let has_room = is_important(step) && 0 < room;
        room -= usize::from(has_room);
        has_room || (first..first + STEPS_MAX / 2).contains(&place) || place.is_multiple_of(every) || place == last
    };
    steps.into_iter().enumerate().filter(|(place, step)| is_kept(*place, step)).map(|(_, step)| step).collect()
}

/// Those of the scenario, and not the simulator's own, which check the cluster.
fn is_client(node: &str) -> bool {
    ["producer", "consumer", "pipeline", "worker", "job", "application"].iter().any(|kind| node.starts_with(kind))
}
