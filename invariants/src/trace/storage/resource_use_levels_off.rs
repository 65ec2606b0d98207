//! Under a constant workload, disk use, accounted memory and the load time of coordinators level off.
//!
//! Violated if, on some node, the mean of a measurement over the last quarter of the workload exceeds its mean over the
//! second quarter by more than [`TOLERANCE`] and [`SLACK_BYTES`]. The first quarter is for warming up. What grows at a
//! constant rate from zero has more than doubled by then.
//!
//! Each directory is judged by itself, so that a small log cannot grow in the shadow of a large one. Computing takes no
//! simulated time, so the load time of a coordinator is measured as the size of the log that it replays.
//!
//! Also violated, in any run, if the simulator finds that an idle server has leaked tasks or files.

use evidence::audit::Audit;
use evidence::{Entry, What};
use model::Event;
use model::sorted::SortedMap;

use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

/// Compaction, retention and expiration work in rounds, and the workload is random.
const TOLERANCE: f64 = 0.25;
/// About a segment.
const SLACK_BYTES: f64 = 6_000.0;
/// A compacted log keeps an empty batch of 61 bytes for each leader epoch, and a line in its file of epochs. It is
/// compacted again only when its dirty part is as large as that clean part.
const EPOCH_BYTES: u64 = 2 * 61 + 12;

#[derive(Clone, Default)]
pub(crate) struct ResourceUseLevelsOff {
    nodes: SortedMap<NodeId, Samples>,
    clue: Option<Clue>,
    judged: u64,
}

#[derive(Clone, Default)]
struct Samples {
    /// What the node has reported last.
    state_bytes: u64,
    memory: Vec<u64>,
    directories: SortedMap<String, Vec<u64>>,
}

/// The means of the second and the last quarter, if they show growth.
fn growth(samples: &[u64]) -> Option<(f64, f64)> {
    let quarter = samples.len() / 4;
    let mean = |samples: &[u64]| samples.iter().sum::<u64>() as f64 / quarter.max(1) as f64;
    let (early, late) = (mean(&samples[quarter..2 * quarter]), mean(&samples[samples.len() - quarter..]));
    (early * (1.0 + TOLERANCE) + SLACK_BYTES < late).then_some((early, late))
}

/// How many leader epochs have batches in this directory, if it is the log of an internal topic.
fn compacted_epochs(directory: &str, world: &World) -> u64 {
    let partition = world.partition_of(&format!("{directory}/")).filter(|id| world.is_internal(*id));
    partition.and_then(|id| world.partition(id)).map_or(0, |state| state.committing_epochs() as u64)
}

fn subject(directory: &str) -> String {
    if ["/__consumer_offsets-", "/__transaction_state-", "/__share_group_state-"]
        .iter()
        .any(|name| directory.contains(name))
    {
        format!("the log that a coordinator must load from {directory}")
    } else {
        format!("the disk use of {directory}")
    }
}

impl Invariant for ResourceUseLevelsOff {
    fn name(&self) -> &'static str {
        "resource use levels off"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::StateMeasured { bytes }) => self.nodes.entry(node).or_default().state_bytes = *bytes,
            What::Note { .. } => {
                if let Some(Audit::Leaked(what)) = before.audit() {
                    self.clue = Some(Clue::Rejected(entry.index));
                    return Err(format!("{} is idle, but {what}", before.name(node)));
                }
            }
            What::NodeStarted => self.nodes.entry(node).or_default().state_bytes = 0,
            What::DiskMeasured { directories, remaining } => {
                let samples = self.nodes.entry(node).or_default();
                for (directory, bytes) in directories {
                    let of_directory = samples.directories.entry(directory.clone()).or_default();
                    of_directory.resize(samples.memory.len(), 0);
                    of_directory.push(bytes.saturating_sub(EPOCH_BYTES * compacted_epochs(directory, before)));
                }
                samples.memory.push(samples.state_bytes);
                if 0 < *remaining {
                    return Ok(());
                }
                let disk = directories.iter().map(|(name, _)| {
                    (subject(name), before.partition_of(&format!("{name}/")), &samples.directories[name])
                });
                for (subject, log, samples) in disk.chain([("the accounted memory".into(), None, &samples.memory)]) {
                    self.judged += 1;
                    if let Some((early, late)) = growth(samples) {
                        self.clue = log.map(|partition| Clue::Growth { partition, node: entry.node.clone() });
                        return Err(format!(
                            "{}: {subject} keeps growing, from {early:.0} bytes in the second quarter of the run to \
                             {late:.0} in the last",
                            before.name(node)
                        ));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn clue(&self) -> Option<Clue> {
        self.clue.clone()
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
