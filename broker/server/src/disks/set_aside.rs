//! Where a node puts records that it must stop using but has no proof that it may delete.
//!
//! ```text
//!  set-aside/3/reason       why, for the operator
//!  set-aside/3/orders-0/    the directory as it was, or the batches that were cut from it
//!  set-aside/3/dismissed    empty; the operator has seen the entry
//!  set-aside/4/notice       empty; this entry has no logs, and only reports a repair or a loss
//! ```
//! One entry has all that was set aside for one reason. The node reports it until it is dismissed, and keeps it.

use std::io;

use host::{Disk, File, Host};
use model::{Event, PartitionId, TopicId};
use storage::checkpoint::{create_directory, read_file, replace_file};

use super::partition_directories;

pub(crate) const DIRECTORY: &str = "set-aside";
const REASON_FILE: &str = "reason";
const NOTICE_FILE: &str = "notice";
const DISMISSED_FILE: &str = "dismissed";

/// Logs that were set aside together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetAside {
    /// The entry's directory, such as `data/set-aside/3`.
    pub path: String,
    pub reason: String,
    /// The names of the logs in it, such as `orders-0`, each with its size in bytes.
    pub logs: Vec<(String, u64)>,
}

impl SetAside {
    /// True if the operator has seen it.
    pub fn is_dismissed(&self, disk: &impl Disk) -> bool {
        disk.list(&self.path).is_ok_and(|names| names.iter().any(|name| name == DISMISSED_FILE))
    }

    /// The data directory that the entry is in.
    pub fn data_directory(&self) -> &str {
        self.path.rsplitn(3, '/').last().unwrap_or_default()
    }
}

/// Moves the directories of partitions into a new entry, and returns its path.
pub(crate) async fn move_partitions<H: Host>(
    host: &H,
    log_directory: &str,
    partitions: &[(String, TopicId)],
    reason: &str,
) -> io::Result<String> {
    let id = |name, topic| Some(PartitionId { topic, index: partition_directories::index_of(name)? });
    let logs: Vec<_> = partitions.iter().map(|(name, topic)| (name.as_str(), id(name, *topic))).collect();
    move_logs(host, log_directory, &logs, reason).await
}

/// The same for the metadata log, whose directory is `name`.
pub(crate) async fn move_metadata<H: Host>(
    host: &H,
    data_directory: &str,
    name: &str,
    reason: &str,
) -> io::Result<String> {
    move_logs(host, data_directory, &[(name, Some(PartitionId::METADATA))], reason).await
}

async fn move_logs<H: Host>(
    host: &H,
    data_directory: &str,
    logs: &[(&str, Option<PartitionId>)],
    reason: &str,
) -> io::Result<String> {
    let disk = host.disk();
    let entry = new_entry(disk, data_directory, reason).await?;
    for &(name, id) in logs {
        disk.rename(&format!("{data_directory}/{name}"), &format!("{entry}/{name}"))?;
        // Before the syncs, because the next start may find the log gone even if this process ends during them.
        if let Some(partition) = id {
            host.witness(Event::ReplicaSetAside { partition });
        }
    }
    sync_move(disk, data_directory, entry).await
}

/// Moves the logs of an entry back into its data directory, and removes the entry.
pub(crate) async fn move_back<D: Disk>(disk: &D, entry: &SetAside) -> io::Result<()> {
    for (name, _) in &entry.logs {
        disk.rename(&format!("{}/{name}", entry.path), &format!("{}/{name}", entry.data_directory()))?;
    }
    disk.sync_directory(entry.data_directory()).await?;
    disk.sync_directory(&entry.path).await?;
    if disk.list(&entry.path)?.iter().all(|name| [REASON_FILE, NOTICE_FILE, DISMISSED_FILE].contains(&&**name)) {
        disk.remove_directory(&entry.path)
    } else {
        Ok(())
    }
}

/// Moves directories of `data_directory` into a new entry, and returns its path.
pub(crate) async fn move_in<D: Disk>(
    disk: &D,
    data_directory: &str,
    names: &[&str],
    reason: &str,
) -> io::Result<String> {
    let entry = new_entry(disk, data_directory, reason).await?;
    for name in names {
        disk.rename(&format!("{data_directory}/{name}"), &format!("{entry}/{name}"))?;
    }
    sync_move(disk, data_directory, entry).await
}

/// Syncs the new names first: a power loss in between must not leave the directories without any. Returns `entry`.
async fn sync_move<D: Disk>(disk: &D, data_directory: &str, entry: String) -> io::Result<String> {
    disk.sync_directory(&entry).await?;
    disk.sync_directory(data_directory).await?;
    Ok(entry)
}

/// The same for the directory at `path`, which gets the name of its log back.
pub(crate) async fn move_in_as<D: Disk>(
    disk: &D,
    data_directory: &str,
    path: &str,
    name: &str,
    reason: &str,
) -> io::Result<String> {
    disk.list(path)?;
    let entry = new_entry(disk, data_directory, reason).await?;
    disk.rename(path, &format!("{entry}/{name}"))?;
    sync_move(disk, data_directory, entry).await
}

/// Makes an empty directory for a part of the log `name` in a new entry, and returns its path.
pub(crate) async fn create<D: Disk>(
    disk: &D,
    data_directory: &str,
    name: &str,
    topic: TopicId,
    reason: &str,
) -> io::Result<String> {
    let directory = format!("{}/{name}", new_entry(disk, data_directory, reason).await?);
    partition_directories::claim(disk, &directory, topic).await?;
    Ok(directory)
}

/// Logs `reason` as a warning, and keeps it for the operator if the disk allows.
pub(crate) async fn notify<D: Disk>(disk: &D, data_directory: &str, reason: &str) {
    tracing::warn!(directory = data_directory, "{reason}");
    let noted = async { mark(disk, &new_entry(disk, data_directory, reason).await?, NOTICE_FILE).await };
    if let Err(error) = noted.await {
        tracing::warn!(directory = data_directory, %error, "cannot keep that warning for `broker doctor`");
    }
}

pub(crate) async fn dismiss<D: Disk>(disk: &D, entry: &SetAside) -> io::Result<()> {
    if entry.is_dismissed(disk) { Ok(()) } else { mark(disk, &entry.path, DISMISSED_FILE).await }
}

async fn mark<D: Disk>(disk: &D, entry: &str, name: &str) -> io::Result<()> {
    disk.create(&format!("{entry}/{name}"))?;
    disk.sync_directory(entry).await
}

async fn new_entry<D: Disk>(disk: &D, data_directory: &str, reason: &str) -> io::Result<String> {
    let parent = format!("{data_directory}/{DIRECTORY}");
    disk.create_directory(&parent)?;
    let mut number = numbers(disk, &parent)?.last().map_or(1, |last| last.saturating_add(1));
    // Several tasks may get here at once. Only one of them can create the file.
    let entry = loop {
        let entry = format!("{parent}/{number}");
        disk.create_directory(&entry)?;
        match disk.create(&format!("{entry}/{REASON_FILE}")) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && number < u64::MAX => number += 1,
            created => break created.map(|_| entry)?,
        }
    };
    create_directory(disk, &entry).await?;
    replace_file(disk, &format!("{entry}/{REASON_FILE}"), format!("{reason}\n").as_bytes()).await?;
    Ok(entry)
}

/// The paths of all entries of a data directory, oldest first.
pub(crate) fn paths<D: Disk>(disk: &D, data_directory: &str) -> io::Result<Vec<String>> {
    let parent = format!("{data_directory}/{DIRECTORY}");
    Ok(numbers(disk, &parent)?.into_iter().map(|number| format!("{parent}/{number}")).collect())
}

/// One line for each entry of [`list`] that is not dismissed. Unlike that, it opens no log.
pub(crate) fn undismissed<D: Disk>(disk: &D, data_directory: &str) -> io::Result<Vec<String>> {
    let describe = |path: String| {
        let names = disk.list(&path).ok()?;
        let is_complete = names.iter().any(|name| name == NOTICE_FILE || is_log(name));
        (is_complete && !names.iter().any(|name| name == DISMISSED_FILE)).then(|| {
            let reason = read_file(disk, &format!("{path}/{REASON_FILE}")).ok().flatten().unwrap_or_default();
            format!("{path}: {}", String::from_utf8_lossy(&reason).trim().replace('\n', " "))
        })
    };
    Ok(paths(disk, data_directory)?.into_iter().filter_map(describe).collect())
}

fn is_log(name: &str) -> bool {
    partition_directories::index_of(name).is_some() || name == storage::journal::DIRECTORY
}

/// The entries of a data directory that have logs or are notices, oldest first.
pub(crate) fn list<D: Disk>(disk: &D, data_directory: &str) -> io::Result<Vec<SetAside>> {
    let mut entries = Vec::new();
    for path in paths(disk, data_directory)? {
        if disk.list(&path).is_err_and(|error| error.kind() == io::ErrorKind::NotADirectory) {
            continue;
        }
        let reason = read_file(disk, &format!("{path}/{REASON_FILE}"))?.unwrap_or_default();
        let mut logs = Vec::new();
        let names = disk.list(&path)?;
        let is_notice = names.iter().any(|name| name == NOTICE_FILE);
        for name in names.into_iter().filter(|name| is_log(name)) {
            let files = disk.list(&format!("{path}/{name}"))?;
            let sizes = files.iter().filter_map(|file| disk.open(&format!("{path}/{name}/{file}")).ok()?.length().ok());
            let bytes = sizes.sum();
            logs.push((name, bytes));
        }
        if is_notice || !logs.is_empty() {
            entries.push(SetAside { path, reason: String::from_utf8_lossy(&reason).trim().to_owned(), logs });
        }
    }
    Ok(entries)
}

fn numbers<D: Disk>(disk: &D, parent: &str) -> io::Result<Vec<u64>> {
    let names = match disk.list(parent) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        names => names?,
    };
    let mut numbers: Vec<u64> = names.iter().filter_map(|name| name.parse().ok()).collect();
    numbers.sort_unstable();
    Ok(numbers)
}
