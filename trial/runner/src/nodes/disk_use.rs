//! Records in the trace how much the servers have on their disks, for the invariant `resource use levels off`.

use std::time::Duration;

use evidence::What;
use host::{Disk, File};
use sim::SimDisk;

use crate::nodes::Nodes;

/// Measurements in a run: enough for the mean of a quarter to hide the rounds of compaction and retention.
const MEASUREMENTS: u32 = 200;

/// Measures at equal intervals, for the last time shortly before `length` has passed.
pub(crate) async fn measure(nodes: Nodes, length: Duration) {
    for remaining in (0..MEASUREMENTS).rev() {
        nodes.world.sleep(length / (MEASUREMENTS + 1)).await;
        for member in nodes.servers() {
            let (disk, mut directories) = (nodes.node(member).disk().look(), Vec::new());
            nodes.log_dirs(member).into_iter().for_each(|root| add(&disk, root, &mut directories));
            nodes.node(member).note(What::DiskMeasured { directories, remaining });
        }
    }
}

/// The bytes in the files of one replica.
pub(crate) fn of_log(nodes: &Nodes, member: usize, partition: &scenarios::PartitionName) -> u64 {
    let mut directories = Vec::new();
    add(&nodes.node(member).disk().look(), nodes.log_directory(member, partition), &mut directories);
    directories.iter().map(|(_, bytes)| bytes).sum()
}

/// Adds `path` and each directory below it, with the bytes of the files that are directly in it.
fn add(disk: &SimDisk, path: String, directories: &mut Vec<(String, u64)>) {
    let Ok(names) = disk.list(&path) else { return };
    let mut bytes = 0;
    // The reserve is constant, and would hide the growth of the small files beside it.
    for name in names.iter().filter(|name| !name.starts_with(".reserve")) {
        let path = format!("{path}/{name}");
        match disk.open(&path).and_then(|file| file.length()) {
            Ok(length) => bytes += length,
            Err(_) => add(disk, path, directories),
        }
    }
    directories.push((path, bytes));
}
