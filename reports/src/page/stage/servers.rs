//! The steps of brokers and controllers, and the faults.

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{Event, PartitionId};
use scenarios::{Direction, FaultKind, NetworkFault, NodeFault, Scenario};

use super::letters::listed;
use super::{Kind, Sources, Step, is_client};
use crate::page::lanes::states;
use crate::page::micros;

/// The trace's text of a fault, for a learner. "Partition" means something else to them.
pub fn plain_fault(scenario: &Scenario, traced: &str) -> String {
    let Some((kind, targets)) = traced.rsplit_once(": ") else { return traced.into() };
    let (targets, others) = match targets.split_once(", from, ") {
        Some(sides) => sides,
        None => (targets, if is_client(targets) { "the brokers" } else { "the other servers" }),
    };
    let [targets, others] = [targets, others].map(|list| match list.rsplit_once(", ") {
        Some((first, last)) => format!("{first} and {last}"),
        None => list.into(),
    });
    let happens = |one, many| format!("{targets} {}", if targets.contains(" and ") { many } else { one });
    match scenario.faults.iter().map(|fault| &fault.kind).find(|known| known.to_string() == kind) {
        _ if targets == "no node" => format!("{kind} has no effect now"),
        Some(FaultKind::Node(NodeFault::Crash(_))) => happens("crashes", "crash"),
        Some(FaultKind::Node(NodeFault::PowerLoss(_))) => happens("loses power", "lose power"),
        Some(FaultKind::Node(NodeFault::Pause(_))) => happens("is paused", "are paused"),
        Some(FaultKind::Network(NetworkFault::Partition(cut) | NetworkFault::Hold(cut))) => match cut.direction {
            Direction::Both => format!("{} from {others}", happens("is cut off", "are cut off")),
            Direction::In => format!("nothing from {others} reaches {targets}"),
            Direction::Out => format!("nothing from {targets} reaches {others}"),
        },
        Some(FaultKind::Network(NetworkFault::Slow(slow))) => match &slow.to {
            Some(to) if *to == slow.of => format!("messages between {targets} take {}", slow.latency),
            _ => traced.into(),
        },
        Some(FaultKind::Network(NetworkFault::Reset(reset))) if let Some(to) = &reset.to => {
            format!("the connections between {targets} and {to} break")
        }
        Some(FaultKind::Network(NetworkFault::Refuse(refuse))) if let Some(from) = &refuse.from => {
            format!("{from} cannot connect to {targets}")
        }
        _ if kind.contains(&targets) => kind.into(),
        _ => format!("{kind} ({targets})"),
    }
}

impl Sources<'_> {
    pub(super) fn of_servers(&self, from: u64) -> Vec<Step> {
        let (mut steps, mut faults) = (Vec::<Step>::new(), SortedMap::new());
        for entry @ Entry { time, node, what, .. } in self.run.entries.iter().filter(|entry| from <= micros(entry.time))
        {
            let is_shown = || is_client(&node.0) || self.names.servers().any(|server| server == &*node.0);
            let (kind, text) = match what {
                What::Witnessed(event) => {
                    steps.extend(self.of_log(entry, event));
                    continue;
                }
                What::FaultBegan { id, text } => {
                    let text = plain_fault(&self.run.scenario, text);
                    // Its effects on nodes are traced just before it.
                    while steps.pop_if(|last| last.exact == *time && last.text.ends_with(" sleeps")).is_some() {}
                    faults.insert(id, (*time, text.clone()));
                    (Kind::Fault, text)
                }
                What::FaultEnded { id } => match faults.remove(id) {
                    Some((began, text)) if began < *time => (Kind::Other, format!("a fault ends ({text})")),
                    _ => continue,
                },
                What::NodePaused => (Kind::Other, format!("{node} sleeps")),
                What::NodeResumed => (Kind::Other, format!("{node} wakes up")),
                What::NodeStopped { error: Some(error) } if is_shown() => {
                    (Kind::Other, format!("{node} fails: {error}"))
                }
                What::Note { text } if text.starts_with("the workload") => (Kind::Other, text.clone()),
                _ => continue,
            };
            steps.push(self.step(*time, kind, &node.0, None, text));
        }
        steps.extend(self.of_controller().into_iter().filter(|step| from <= step.time));
        steps
    }

    fn of_controller(&self) -> Vec<Step> {
        let name = |node: &usize| self.names.nodes.get(*node).map_or("?", String::as_str);
        let mut steps = Vec::new();
        for (id, states) in states(&self.run.entries, self.names) {
            let Some(place) = self.place(id).filter(|_| id != PartitionId::METADATA) else { continue };
            let partition = &self.partitions[place].1;
            for (before, state) in states.iter().zip(&states[1..]) {
                let in_sync = Vec::from_iter(state.in_sync.iter().map(name)).join(", ");
                let text = match &state.leader {
                    None => format!("the controller has no leader for {partition}"),
                    same if *same == before.leader => format!("the in-sync set of {partition} is now {in_sync}"),
                    Some(leader) => {
                        format!("the controller elects {} for {partition}; in sync: {in_sync}", name(leader))
                    }
                };
                let entry = self.run.entry(state.event);
                steps.extend(entry.map(|entry| self.step(entry.time, Kind::InSync, "", Some(place), text)));
            }
        }
        steps
    }

    fn of_log(&self, Entry { time, node, .. }: &Entry, event: &Event) -> Option<Step> {
        let mut records = Vec::new();
        let (partition, kind, text) = match *event {
            Event::Appended { partition, base, crc, .. } => {
                records = self.letters.of_batch(base.0, crc);
                (partition, Kind::Append, format!("appends {} at offset {base}", listed(&records)))
            }
            Event::TransactionMarked { partition, is_commit, offset, .. } => {
                let end = if is_commit { "committed" } else { "aborted, so consumers skip its records" };
                (partition, Kind::Other, format!("has a marker at offset {offset}: the transaction is {end}"))
            }
            Event::Synced { partition, end } => (partition, Kind::Sync, format!("has synced the offsets below {end}")),
            Event::HighWatermarkAdvanced { partition, to, .. } => {
                (partition, Kind::Watermark, format!("raises its high watermark to {to}"))
            }
            Event::Truncated { partition, from, to } if to < from => {
                (partition, Kind::Truncate, format!("truncates its log from offset {to} on"))
            }
            Event::LogStartAdvanced { partition, to, .. } => {
                (partition, Kind::Delete, format!("deletes the offsets below {to}"))
            }
            Event::Compacted { partition, to, .. } => {
                (partition, Kind::Compact, format!("compacts the offsets below {to}"))
            }
            Event::BecameLeader { partition, epoch, .. } => {
                (partition, Kind::Elect, format!("becomes leader, in epoch {epoch}"))
            }
            Event::QuorumLeader { epoch, .. } => {
                (PartitionId::METADATA, Kind::Elect, format!("becomes the active controller, in epoch {epoch}"))
            }
            Event::Recovered { partition, log_end, .. } => {
                (partition, Kind::Other, format!("opens its log, which ends at offset {log_end}"))
            }
            _ => return None,
        };
        Some(Step {
            records,
            ..self.step(*time, kind, &node.0, Some(self.place(partition)?), format!("{node} {text}"))
        })
    }
}
