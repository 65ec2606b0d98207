//! What lasts: faults, the lives of nodes, and who leads a partition and is in sync.

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, PartitionEpoch, PartitionId, Time};
use serde::Serialize;

use super::micros;
use crate::names::Names;

/// Something that lasts, in microseconds.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Stretch {
    pub(super) from: u64,
    pub(super) to: u64,
    /// Of a node's life: `up`, `paused` or `down`. Of a fault: `fault`.
    pub(super) state: &'static str,
    pub(super) label: String,
    /// The trace event that began it.
    pub(super) event: u64,
}

/// From a moment on: who leads, and who is in sync. Nodes by their numbers.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct State {
    pub(super) from: u64,
    pub(super) leader: Option<usize>,
    pub(super) epoch: i32,
    pub(super) in_sync: Vec<usize>,
    pub(super) event: u64,
}

/// Faults in the order in which they began.
pub(super) fn faults(entries: &[Entry], end: Time) -> Vec<Stretch> {
    // One id may begin and end again and again; its ends lie here last first.
    let mut ends: SortedMap<u32, Vec<Time>> = SortedMap::new();
    for entry in entries.iter().rev() {
        if let What::FaultEnded { id } = entry.what {
            ends.entry(id).or_default().push(entry.time);
        }
    }
    let began = entries.iter().filter_map(|entry| match &entry.what {
        What::FaultBegan { id, text } => Some((entry, id, text)),
        _ => None,
    });
    let stretch = |(entry, id, text): (&Entry, &u32, &String)| {
        let to = ends.get_mut(id).and_then(Vec::pop).unwrap_or(end);
        let (from, to) = (micros(entry.time), micros(to));
        Stretch { from, to, state: "fault", label: text.clone(), event: entry.index }
    };
    began.map(stretch).collect()
}

/// Each node's life, by its number, for nodes that have one.
pub(super) fn lives(entries: &[Entry], names: &Names, end: Time) -> SortedMap<usize, Vec<Stretch>> {
    let mut lanes: SortedMap<usize, Vec<Stretch>> = SortedMap::new();
    for entry in entries {
        let (state, label) = match &entry.what {
            What::NodeStarted | What::NodeResumed => ("up", "up".into()),
            What::NodePaused => ("paused", "paused".into()),
            What::NodeCrashed => ("down", "crashed".into()),
            What::PowerLost => ("down", "power lost".into()),
            What::NodeStopped { error: None } => ("down", "stopped".into()),
            What::NodeStopped { error: Some(error) } => ("down", format!("failed: {error}")),
            What::Witnessed(_)
            | What::DiskHurt { .. }
            | What::DiskMended
            | What::Operator(_)
            | What::FaultBegan { .. }
            | What::FaultEnded { .. }
            | What::Client { .. }
            | What::QuietBegan { .. }
            | What::QuietEnded
            | What::LogStored { .. }
            | What::LogFlawed { .. }
            | What::LogKept { .. }
            | What::LogImported { .. }
            | What::DiskMeasured { .. }
            | What::Probed(_)
            | What::Ordered { .. }
            | What::OrderDone { .. }
            | What::Note { .. } => continue,
        };
        let lane = lanes.entry(names.number(&entry.node.0)).or_default();
        if let Some(last) = lane.last_mut() {
            last.to = micros(entry.time);
        }
        lane.push(Stretch { from: micros(entry.time), to: micros(end), state, label, event: entry.index });
    }
    lanes
}

/// Each partition's state in the newest metadata that any node has; for the metadata log, the quorum's leader.
pub(super) fn states(entries: &[Entry], names: &Names) -> SortedMap<PartitionId, Vec<State>> {
    let mut states: SortedMap<PartitionId, Vec<State>> = SortedMap::new();
    let mut newest: SortedMap<PartitionId, PartitionEpoch> = SortedMap::new();
    let mut voters: Vec<BrokerId> = Vec::new();
    let number = |id: BrokerId| names.number(&names.node(id));
    for entry in entries {
        let What::Witnessed(event) = &entry.what else { continue };
        let mut push = |partition, epoch, leader, in_sync: &[BrokerId]| {
            let in_sync = in_sync.iter().copied().map(number).collect();
            let state = State { from: micros(entry.time), leader, epoch, in_sync, event: entry.index };
            let lane: &mut Vec<State> = states.entry(partition).or_default();
            let is_same = |last: &State| last.leader == state.leader && last.in_sync == state.in_sync;
            if !lane.last().is_some_and(is_same) {
                lane.push(state);
            }
        };
        match event {
            Event::QuorumJoined { voters: all, .. } | Event::VotersChanged { voters: all } => voters.clone_from(all),
            Event::QuorumLeader { epoch, .. } => {
                push(PartitionId::METADATA, epoch.0, Some(names.number(&entry.node.0)), &voters);
            }
            // What every broker learns is news only once.
            Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch, in_sync }
                if newest.get(partition).is_none_or(|newest| newest < partition_epoch) =>
            {
                newest.insert(*partition, *partition_epoch);
                push(*partition, leader_epoch.0, leader.map(number), in_sync);
            }
            _ => {}
        }
    }
    states
}
