//! Collects the facts of a stopped node's data directories.

use std::io;
use std::path::Path;

use host::Disk;
use server::Config;
use server::inventory::{self, Entry, Forecast};
use server::offline::SetAside;
use storage::checkpoint::read_file;
use storage::inspect::{Content, LogFile, content};
use storage::journal::ReplayedDisk;
use storage::stocktaking::{Flaw, take_stock};

use super::{Directory, Facts, Harm, Subdirectory};
use crate::command::log::read_only_disk::ReadOnlyDisk;
use crate::failure::Failure;

/// The file system's own, at the top of a disk.
const LOST_AND_FOUND: &str = "lost+found";

/// `file` is where `config` comes from; without one, only its directories mean anything.
///
/// # Errors
/// If a directory that the command line names does not exist. One that a file names is a finding.
pub(in crate::command::doctor) fn gather(config: &Config, file: Option<&Path>) -> Result<Facts, Failure> {
    let paths = config.directories();
    if let Some(path) = paths.iter().find(|path| file.is_none() && !Path::new(path).is_dir()) {
        return Err(Failure::bad_input(format!("{path} is not a directory: --data takes the directories in log.dirs")));
    }
    let in_use = || paths.iter().filter(|path| ReadOnlyDisk::is_locked(&format!("{path}/.lock"))).cloned().collect();
    let mut facts = Facts {
        file: file.map(|file| file.display().to_string()),
        node: file.map(|_| config.node_id),
        cluster: config.cluster_id.clone(),
        in_use: in_use(),
        ..Facts::default()
    };
    if !facts.in_use.is_empty() {
        return Ok(facts);
    }
    facts.directories = paths.iter().map(|path| directory(path, config.log_directories.contains(path))).collect();
    let found = facts.directories.iter().find(|one| one.has_metadata_log()).filter(|_| file.is_none());
    facts.metadata_directory = found.map_or(config.metadata_directory(), |one| &one.path).to_owned();
    facts.metadata = inventory::metadata(&ReadOnlyDisk, &facts.metadata_directory);
    for directory in facts.directories.iter_mut().filter(|one| one.failure.is_none()) {
        directory.forecast = inventory::forecast(&ReadOnlyDisk, &directory.path, &facts.metadata_directory);
    }
    // A node may have started meanwhile.
    facts.in_use = in_use();
    Ok(facts)
}

fn directory(path: &str, is_log_directory: bool) -> Directory {
    let disk = &ReadOnlyDisk;
    let names = disk.list(path);
    let replayed = ReplayedDisk::new(disk, path).unwrap_or_else(|_| ReplayedDisk::without_journal(disk));
    let is_known = |name: &str| [LOST_AND_FOUND, storage::journal::DIRECTORY].contains(&name);
    let subdirectories = names.iter().flatten().filter(|name| !is_known(name) && Path::new(path).join(name).is_dir());
    Directory {
        path: path.to_owned(),
        is_log_directory,
        identity: inventory::identity(disk, path).map_err(|error| error.to_string()),
        is_stopped_cleanly: storage::clean_shutdown::is_left(disk, path),
        space: disk.space(path).ok(),
        subdirectories: subdirectories.map(|name| subdirectory(&replayed, path, name)).collect(),
        set_aside: set_aside(path),
        forecast: Forecast::default(),
        failure: names.err().map(|error| error.to_string()),
    }
}

fn set_aside(path: &str) -> Vec<String> {
    let describe = |SetAside { path, reason, logs }| match logs.len() {
        0 => format!("{path}: {reason}"),
        count => format!("{path}: {count} log(s), because {reason}"),
    };
    match inventory::set_aside(&ReadOnlyDisk, path) {
        Ok(entries) => entries.into_iter().filter(|entry| !entry.is_dismissed(&ReadOnlyDisk)).map(describe).collect(),
        Err(error) if Path::new(path).join("set-aside").exists() => vec![format!("{path}/set-aside: {error}")],
        // The directory itself is reported.
        Err(_) => Vec::new(),
    }
}

fn subdirectory(replayed: &impl Disk, parent: &str, name: &str) -> Subdirectory {
    let path = format!("{parent}/{name}");
    let mut entry = inventory::entry(&ReadOnlyDisk, parent, name);
    if entry == Entry::Unclaimed
        && let Ok(names) = ReadOnlyDisk.list(&path)
        && !names.iter().any(|name| LogFile::of(name).is_some())
    {
        // A crash just after its creation leaves a partition's directory empty, or with a temporary file.
        let is_unfinished = names.iter().all(|name| name.starts_with("partition.metadata"));
        entry = if is_unfinished { Entry::Retired } else { Entry::Foreign };
    }
    let flaws = match entry {
        Entry::MetadataLog | Entry::Partition { .. } | Entry::Unclaimed => flaws(replayed, &path)
            .unwrap_or_else(|error| vec![(Harm::Records, format!("{path} cannot be read: {error}"))]),
        Entry::Retired | Entry::Foreign => Vec::new(),
    };
    Subdirectory { name: name.to_owned(), entry, flaws }
}

fn flaws(replayed: &impl Disk, log: &str) -> io::Result<Vec<(Harm, String)>> {
    let Some(stock) = take_stock(replayed, log)? else { return Ok(Vec::new()) };
    let point = read_file(&ReadOnlyDisk, &format!("{log}/recovery-point-checkpoint"))?;
    let synced = match point.map(|bytes| content(LogFile::RecoveryPoint, &bytes)) {
        Some(Ok(Some(Content::RecoveryPoint(segment, position)))) => Some((segment, position)),
        _ => None,
    };
    let judge = |Flaw { file, position, reason, .. }: Flaw| match file.rsplit('/').next().and_then(LogFile::of) {
        Some(LogFile::Segment(base)) => {
            // Only the end of the last segment can be a torn tail if nothing says how far the log was synced.
            let is_synced = synced.map_or(Some(&base) != stock.segments.last(), |synced| (base, position) < synced);
            (if is_synced { Harm::Records } else { Harm::Tail }, format!("{file} at byte {position}: {reason}"))
        }
        Some(LogFile::RecoveryPoint) if synced.is_some() => (Harm::Records, format!("{file}: {reason}")),
        Some(LogFile::LogStart) if Some(&stock.start) < stock.segments.first() => {
            (Harm::Records, format!("{file}: {reason}"))
        }
        _ => (Harm::Derived, format!("{file}: {reason}")),
    };
    // A snapshot rightly lacks the producers that have expired.
    Ok(stock.flaws.iter().filter(|flaw| flaw.producer.is_none()).cloned().map(judge).collect())
}
