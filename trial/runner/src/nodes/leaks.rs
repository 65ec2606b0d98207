//! Finds what an idle server still holds: tasks, open files, and files of deleted segments.

use evidence::audit::Audit;
use model::sorted::SortedMap;
use sim::DiskState;
use storage::inspect::LogFile;

use super::Nodes;
use super::log_files::{self, segment_base};

/// A replica may have a coordinator, a task for tiered storage, or one for a share group.
const TASKS_PER_REPLICA: usize = 2;
/// A node may have become the active controller, or may follow more leaders, from each log directory.
const TASKS_PER_PEER: usize = 2;

/// The tasks of each server before the workload, without those of its connections.
pub(crate) type Levels = SortedMap<usize, usize>;

/// A sentence about each leak, by server and by what it is about.
type Found = SortedMap<(usize, String), String>;

pub(crate) fn levels(nodes: &Nodes) -> Levels {
    let running = nodes.servers().filter(|member| nodes.real.is_none() && nodes.is_up(*member));
    running.map(|member| (member, own_tasks(nodes, member))).collect()
}

fn own_tasks(nodes: &Nodes, member: usize) -> usize {
    nodes.node(member).tasks().saturating_sub(nodes.node(member).accepted_connections())
}

pub(crate) fn find(nodes: &Nodes, levels: &Levels) -> Found {
    let mut found = Found::new();
    for (&member, &before) in levels.iter().filter(|(member, _)| nodes.is_up(**member)) {
        let (disk, roots) = (nodes.node(member).disk(), nodes.log_dirs(member));
        let logs = log_files::directories(disk, &roots, "");
        // A deleted replica keeps a directory and a task for `file.delete.delay.ms`.
        let directories: usize = roots.iter().map(|root| disk.names_in(root).len()).sum();
        let allowed = before + TASKS_PER_REPLICA * directories + TASKS_PER_PEER * levels.len() * roots.len();
        let tasks = own_tasks(nodes, member);
        if allowed < tasks {
            let what = format!("it has {tasks} tasks beside those of its connections, and had {before} at the start");
            found.insert((member, "tasks".into()), what);
        }
        for path in disk.removed_files_in_use() {
            found.insert((member, path.clone()), format!("it keeps a removed file open ({path})"));
        }
        for directory in logs.values() {
            let names = disk.names_in(directory);
            let first = names.iter().filter_map(|name| segment_base(name)).min();
            let base = |name: &String| segment_base(&format!("{}.log", name.split_once('.')?.0));
            for name in names.iter().filter(|name| base(name).is_some_and(|base| Some(base) < first)) {
                let path = format!("{directory}/{name}");
                found.insert((member, path.clone()), format!("a file is left of a deleted segment ({path})"));
            }
            if let Some(name) = deleted_segment(disk, directory, &names) {
                let path = format!("{directory}/{name}");
                found.insert((member, path.clone()), format!("a segment is left below the log start offset ({path})"));
            }
            for path in outdated_snapshots(disk, directory, &names) {
                found.insert((member, path.clone()), format!("a snapshot is left below the log start offset ({path})"));
            }
        }
    }
    found
}

pub(crate) fn segment_count(nodes: &Nodes, member: usize) -> usize {
    let disk = nodes.node(member).disk();
    let logs = log_files::directories(disk, &nodes.log_dirs(member), "");
    logs.values().flat_map(|directory| disk.names_in(directory)).filter(|name| segment_base(name).is_some()).count()
}

/// The oldest segment, if the next one begins at the log start offset or before it.
fn deleted_segment<'a>(disk: &DiskState, directory: &str, names: &'a [String]) -> Option<&'a String> {
    let start = log_files::log_start(disk, directory).filter(|_| !disk.is_hurt(directory))?;
    let segments: SortedMap<_, _> = names.iter().filter_map(|name| Some((segment_base(name)?, name))).collect();
    segments.values().next().copied().filter(|_| segments.keys().nth(1).is_some_and(|next| *next <= start))
}

/// On a hurt disk, the log start offset on file may not be the broker's.
fn outdated_snapshots(disk: &DiskState, directory: &str, names: &[String]) -> Vec<String> {
    let start = log_files::log_start(disk, directory).filter(|_| !disk.is_hurt(directory));
    let is_outdated = |name: &&String| matches!(LogFile::of(name), Some(LogFile::Snapshot(id)) if Some(id.end) < start);
    names.iter().filter(is_outdated).map(|name| format!("{directory}/{name}")).collect()
}

/// Records what was found `earlier` and is still there. Anything else was work in progress.
pub(crate) fn record_lasting(nodes: &Nodes, levels: &Levels, earlier: &Found) {
    let found = if earlier.is_empty() { Found::new() } else { find(nodes, levels) };
    if let Some(((member, _), what)) = found.into_iter().find(|(key, _)| earlier.contains_key(key)) {
        nodes.node(member).note(Audit::Leaked(what).into());
    }
}
