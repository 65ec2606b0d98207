//! Finds the intact batches on all disks: after damage, in journals, and in logs that were set aside.

use evidence::{FoundLog, NodeName, OperatorStep, What};
use host::Disk;
use model::{LeaderEpoch, Offset};
use storage::inspect::Batches;
use storage::journal::ReplayedDisk;

use crate::nodes::Nodes;
use crate::view::ClusterView;

/// A log is known by the name of its directory, since its topic id may be damaged.
pub(crate) fn inspect(nodes: &Nodes, view: &ClusterView) -> What {
    let mut logs = Vec::new();
    for member in nodes.servers() {
        let node = nodes.node(member);
        for root in nodes.log_dirs(member) {
            let Some(disk) = node.disk().detached_copy(&root, u64::MAX) else { continue };
            let disk = ReplayedDisk::new(&disk, &root).unwrap_or_else(|_| ReplayedDisk::without_journal(&disk));
            let entries = disk.list(&format!("{root}/set-aside")).unwrap_or_default();
            for parent in entries.iter().map(|entry| format!("{root}/set-aside/{entry}")).chain([root.clone()]) {
                logs.extend(view.partitions().filter_map(|(name, _)| {
                    let ranges = Some(batches(&disk, &format!("{parent}/{}-{}", name.topic, name.index))?);
                    Some(FoundLog { node: NodeName(node.name().into()), partition: view.id(&name)?, ranges })
                }));
            }
        }
    }
    What::Operator(OperatorStep::DisksInspected { logs })
}

fn batches(disk: &impl Disk, directory: &str) -> Option<Vec<(Offset, Offset, LeaderEpoch)>> {
    let mut ranges: Vec<(Offset, Offset, LeaderEpoch)> = Vec::new();
    for name in disk.list(directory).ok()?.iter().filter(|name| name.ends_with(".log")) {
        let file = disk.open(&format!("{directory}/{name}")).ok()?;
        let mut batches = Batches::of(&file).ok()?;
        let intact = std::iter::from_fn(|| {
            batches.skip_damage();
            Some(batches.next_batch().ok()??.header)
        });
        for header in intact.filter(|header| !header.is_placeholder()) {
            match ranges.last_mut() {
                Some((_, end, epoch)) if (*end, *epoch) == (header.base_offset, header.leader_epoch) => {
                    *end = header.end_offset()
                }
                _ => ranges.push((header.base_offset, header.end_offset(), header.leader_epoch)),
            }
        }
    }
    Some(ranges)
}
