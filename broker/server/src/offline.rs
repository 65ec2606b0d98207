//! Procedures on the data directories of a stopped node. The commands of `broker` and the simulator both run these.
//!
//! Each locks the directories, deletes no record, and returns its steps as sentences for the operator. If it is
//! interrupted, run it again.

use std::io;

use config::Config;
use host::{Disk, Host};
use model::{Offset, PartitionId};
use storage::StorageError;
use storage::journal::ReplayedDisk;
use storage::repair::{BadSectors, Survey};
use thiserror::Error;

use crate::authentication::Authentication;
use crate::cluster::dialer::Dialer;
use crate::cluster::discovery;
use crate::cluster::metadata::{CommitMark, LOG_NAME, repair, stored};
use crate::disks::data_directory::{self, DataDirectoryError, Locked};
use crate::disks::log_repair::{self, ClosedLog};
use crate::disks::moved_logs::{self, FORMER_LOG};
pub use crate::disks::set_aside::SetAside;
use crate::disks::{journal_replay, partition_directories, set_aside};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Checks and describes, and changes nothing.
    DryRun,
    Apply,
}

/// Why a procedure was not carried out.
#[derive(Debug, Error)]
pub enum OfflineError {
    #[error(transparent)]
    DataDirectory(#[from] DataDirectoryError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("{0}")]
    Refused(String),
}

/// Prepares a node whose directories were replaced by a backup (`broker restore`).
///
/// # Errors
/// If the node is running, or the directories are not a backup of this node.
pub async fn restore<H: Host>(config: &Config, host: &H, mode: Mode) -> Result<Vec<String>, OfflineError> {
    let _locked = lock_with_metadata(config, host)?;
    if mode == Mode::Apply {
        repair::mark_restored(config, host.disk()).await?;
    }
    Ok(vec![format!(
        "mark the metadata in {} as restored, so that the next controller moves all leader epochs past those that \
         clients have seen",
        config.metadata_directory()
    )])
}

/// Makes this node the only voter, after a majority of the voters was lost (`broker quorum recover`).
///
/// # Errors
/// If the node is running, is no controller, or has no readable metadata.
pub async fn recover_quorum<H: Host>(config: &Config, host: &H, mode: Mode) -> Result<Vec<String>, OfflineError> {
    let id = config.node_id;
    if !config.is_controller() && !config.may_join_quorum {
        let why = format!(
            "node {id} is not a controller: add \"controller\" to its process.roles, or recover from another node"
        );
        return Err(OfflineError::Refused(why));
    }
    let locked = lock_with_metadata(config, host)?;
    let voters: Vec<_> = repair::known_voters(config, host.disk()).ids().map(|id| id.to_string()).collect();
    if mode == Mode::Apply {
        let recovered = repair::become_only_voter(config, host, locked.metadata_id).await;
        recovered.map_err(|error| OfflineError::Refused(error.to_string()))?;
    }
    Ok(vec![
        format!("make node {id} the only voter instead of {}, at metadata.version 2 or later", voters.join(", ")),
        "commit its metadata log as it is; changes that only the other voters had are lost".into(),
    ])
}

/// Asks the other voters whether the quorum has a leader. [`recover_quorum`] would then make the running nodes stop,
/// and lose what they have committed since this one stopped.
///
/// # Errors
/// If it has one, or if this node's security settings are not valid.
pub async fn check_quorum_is_lost<H: Host>(config: &Config, host: &H) -> Result<(), OfflineError> {
    let authentication = Box::pin(Authentication::load(config, host)).await.map_err(OfflineError::Refused)?;
    let dialer = &Dialer::new(host.clone(), config.node_id, &authentication);
    let known = repair::known_voters(config, host.disk());
    let known = known.iter().map(|voter| (voter.id, &voter.endpoint));
    let voters = known.chain(config.voters.iter().map(|voter| (voter.id, &voter.endpoint)));
    if config.voters.iter().all(|voter| voter.id == config.node_id) {
        check_brokers_are_stopped(config, host).await?;
    }
    let asked = voters.filter(|(id, _)| *id != config.node_id).map(|(_, endpoint)| async move {
        Some((endpoint, discovery::quorum_leader(dialer, endpoint, config.request_timeout).await?))
    });
    match futures_util::future::join_all(asked).await.into_iter().flatten().next() {
        None => Ok(()),
        Some((endpoint, leader)) => Err(OfflineError::Refused(format!(
            "the quorum is not lost: the voter at {endpoint} responds, and node {leader} leads. Just start this node. \
             To recover a copy that will never reach that cluster, use --force"
        ))),
    }
}

/// Sets this node's copy of the metadata aside, so that it follows whatever the quorum has (`broker quorum reset`).
///
/// # Errors
/// If the node is running, or the directories are not this node's.
pub async fn reset_metadata<H: Host>(config: &Config, host: &H, mode: Mode) -> Result<Vec<String>, OfflineError> {
    const REASON: &str = "the metadata was reset with `broker quorum reset`";
    let disk = host.disk();
    let _locked = data_directory::lock(config, host)?;
    let mut steps = Vec::new();
    let is_only_voter = repair::known_voters(config, disk).ids().all(|id| id == config.node_id);
    if has_metadata(config, disk) {
        steps.push(format!("set {}/{LOG_NAME} aside", config.metadata_directory()));
        if mode == Mode::Apply {
            repair::set_log_aside(config, host, REASON).await?;
        }
    }
    // The only voter starts a new cluster, which has none of these topics.
    let starts_new_cluster = is_only_voter && config.voters.iter().all(|voter| voter.id == config.node_id);
    for directory in config.log_directories.iter().filter(|_| starts_new_cluster) {
        let failed = |error| StorageError::of(directory, &error);
        let owned = partition_directories::owned(disk, directory).map_err(failed)?;
        if owned.is_empty() {
            continue;
        }
        steps.push(format!(
            "set the {} partitions in {directory} aside, since no other voter has their metadata",
            owned.len()
        ));
        if mode == Mode::Apply {
            // A start could no longer find the segments.
            disk.sync_names_below(directory).await.map_err(failed)?;
            journal_replay::run(host, directory).await.map_err(failed)?;
            set_aside::move_partitions(host, directory, &owned, REASON).await.map_err(failed)?;
        }
    }
    steps.push(
        "clear the record of committed metadata; the next start sets aside the partitions that the new metadata does \
         not have"
            .into(),
    );
    if mode == Mode::Apply {
        repair::forget_history(config, disk).await?;
    }
    Ok(steps)
}

/// Gives up the damaged and unreadable batches of the partition `name`, such as `orders-0` (`broker log repair`).
///
/// # Errors
/// If the node is running, or has no such partition.
pub async fn repair_log<H: Host>(
    config: &Config,
    host: &H,
    name: &str,
    mode: Mode,
) -> Result<Vec<String>, OfflineError> {
    let (disk, _locked) = (host.disk(), lock_with_metadata(config, host)?);
    let image = stored::read(disk, config.metadata_directory()).image;
    let topic = name.rsplit_once('-').and_then(|(topic, _)| image.topic_ids.get(topic).copied());
    let id = topic.zip(partition_directories::index_of(name)).map(|(topic, index)| PartitionId { topic, index });
    let directory = config.log_directories.iter().find(|directory| disk.list(&format!("{directory}/{name}")).is_ok());
    let (Some(topic), Some(state), Some(directory)) = (topic, id.and_then(|id| image.partition(id)), directory) else {
        return Err(OfflineError::Refused(format!(
            "this node has no partition {name}: specify TOPIC-NUMBER, such as orders-0"
        )));
    };
    let uploaded_end = id.map_or(Offset::ZERO, |id| log_repair::uploaded_end(&image, id));
    let log =
        ClosedLog { disk: disk.clone(), log_directory: directory.clone(), name: name.into(), topic, uploaded_end };
    let (path, failed) = (log.path(), |error| StorageError::of(directory, &error));
    let replayed = ReplayedDisk::new(disk, directory)?;
    let losses = log.describe_losses(&Survey::of(&replayed, &path, Offset::ZERO, BadSectors::Skip)?);
    let mut steps: Vec<String> = losses.iter().map(|loss| format!("set aside {loss}")).collect();
    steps.push(format!("rewrite the checkpoints of {path}"));
    let has_other_replicas = 1 < state.replicas.len();
    if has_other_replicas && !losses.is_empty() {
        steps.push("mark the log as damaged, so that the node replaces it once another replica is in sync".into());
    }
    if mode == Mode::Apply {
        disk.sync_names_below(directory).await.map_err(failed)?;
        journal_replay::run(host, directory).await.map_err(failed)?;
        let survey = Survey::of(disk, &path, Offset::ZERO, BadSectors::Skip)?;
        log.repair(survey, state.replicas.len()).await?;
    }
    Ok(steps)
}

/// What was set aside in this node's directories. The node may be running.
///
/// # Errors
/// Those of the disk.
pub async fn set_aside<H: Host>(config: &Config, host: &H) -> Result<Vec<SetAside>, OfflineError> {
    let mut entries = Vec::new();
    for directory in config.directories() {
        entries.extend(set_aside::list(host.disk(), &directory).map_err(|error| StorageError::of(&directory, &error))?);
    }
    Ok(entries)
}

/// For the former log of a move between log directories: another entry with the same partition.
#[doc(hidden)]
pub fn successor<'a>(entry: &SetAside, all: &'a [SetAside]) -> Option<&'a SetAside> {
    let (name, ..) = entry.logs.first().filter(|_| entry.reason == FORMER_LOG)?;
    all.iter().find(|other| other.reason != FORMER_LOG && other.logs.iter().any(|log| log.0 == *name))
}

/// Without the node's configuration file, only the metadata tells where the other nodes are, and not how to log in.
async fn check_brokers_are_stopped<H: Host>(config: &Config, host: &H) -> Result<(), OfflineError> {
    let image = stored::read(host.disk(), config.metadata_directory()).image;
    for (id, broker) in image.brokers.iter().filter(|(id, _)| **id != config.node_id) {
        if matches!(host::timeout(host, config.request_timeout, host.connect(&broker.endpoint)).await, Ok(Ok(_))) {
            return Err(OfflineError::Refused(format!(
                "the quorum may not be lost: broker {id} accepts connections at {}. Stop every node first. To recover \
                 a copy that will never reach that cluster, use --force",
                broker.endpoint
            )));
        }
    }
    Ok(())
}

/// Stops the reports about the entries at `paths`, or about all without any (`broker set-aside dismiss`). Returns
/// them. The node may be running.
///
/// # Errors
/// If there is no such entry; those of the disk.
pub async fn dismiss<H: Host>(config: &Config, host: &H, paths: &[String]) -> Result<Vec<SetAside>, OfflineError> {
    let mut entries = set_aside(config, host).await?;
    let paths: Vec<&str> = paths.iter().map(|path| path.trim_end_matches('/')).collect();
    if let Some(unknown) = paths.iter().find(|path| entries.iter().all(|entry| entry.path != **path)) {
        return Err(OfflineError::Refused(format!("{unknown} is not in `broker set-aside list`")));
    }
    entries.retain(|entry| paths.is_empty() || paths.contains(&&*entry.path));
    for entry in &entries {
        set_aside::dismiss(host.disk(), entry).await.map_err(|error| StorageError::of(&entry.path, &error))?;
    }
    Ok(entries)
}

/// Moves the logs of the entry at `path` back (`broker set-aside restore`). The next start uses those that its metadata
/// has, and sets the others aside again.
///
/// # Errors
/// If the node is running, there is no such entry, a partition has a new directory by now, or another entry has
/// the log that a move has made of this one.
pub async fn restore_set_aside<H: Host>(
    config: &Config,
    host: &H,
    path: &str,
    mode: Mode,
) -> Result<Vec<String>, OfflineError> {
    let disk = host.disk();
    let _locked = data_directory::lock(config, host)?;
    let entries = set_aside(config, host).await?;
    let found = entries.iter().find(|entry| entry.path == path.trim_end_matches('/'));
    let entry = found.ok_or_else(|| OfflineError::Refused(format!("{path} is not in `broker set-aside list`")))?;
    if entry.logs.is_empty() {
        return Err(OfflineError::Refused(format!("{path} has no logs: `broker set-aside dismiss` ends its report")));
    }
    if let Some(newer) = successor(entry, &entries) {
        return Err(OfflineError::Refused(format!(
            "{path} has {} as it was before a move between log directories, and {} may have a later state of it: \
             restore or delete that entry first",
            entry.logs[0].0, newer.path
        )));
    }
    let directory = entry.data_directory();
    let (mut steps, mut displaced) = (Vec::new(), Vec::new());
    let image = stored::read(disk, config.metadata_directory()).image;
    let is_in_metadata = |parent: &str, name: &str| {
        let owner = partition_directories::owner(disk, &format!("{parent}/{name}")).ok().flatten();
        owner.map(|topic| image.topics.contains_key(&topic))
    };
    for (name, _) in &entry.logs {
        // A move between log directories has a marked copy beside the log, and the next start tells them apart.
        let is_copy = |parent: &str| moved_logs::is_marked(disk, &format!("{parent}/{name}")).unwrap_or(false);
        let exists = |other: &&String| {
            disk.list(&format!("{other}/{name}")).is_ok()
                && (*other == directory || is_copy(other) == is_copy(&entry.path))
        };
        if name != LOG_NAME
            && let Some(other) = config.log_directories.iter().find(exists)
        {
            if (is_in_metadata(&entry.path, name), is_in_metadata(other, name)) != (Some(true), Some(false)) {
                return Err(OfflineError::Refused(format!(
                    "{other}/{name} exists, and its offsets may have other records by now: copy the records to a topic \
                 with `broker set-aside replay`"
                )));
            }
            steps.push(format!("set {other}/{name} aside: it belongs to another topic of that name"));
            displaced.push((other, name));
        }
        steps.push(format!("move {}/{name} back to {directory}", entry.path));
    }
    let is_metadata = entry.logs.iter().any(|(name, _)| name == LOG_NAME);
    let replaces_metadata = is_metadata && disk.list(&format!("{directory}/{LOG_NAME}")).is_ok();
    if replaces_metadata {
        steps.insert(0, format!("set the current {directory}/{LOG_NAME} aside"));
    }
    if mode == Mode::DryRun {
        return Ok(steps);
    }
    let failed = |error: io::Error| StorageError::of(directory, &error);
    // The directory's mark would count as proof that these partitions were deleted.
    CommitMark::remove(disk, directory).await.map_err(failed)?;
    // A log that was set aside after a crash may end in a torn write, which after a clean shutdown counts as damage.
    storage::clean_shutdown::take(disk, directory, host.planted()).await.map_err(failed)?;
    if is_metadata {
        repair::forget_history(config, disk).await?;
        repair::mark_restored(config, disk).await?;
    }
    let reason = "it was replaced with `broker set-aside restore`";
    for (other, name) in displaced {
        set_aside::move_in(disk, other, &[name], reason).await.map_err(failed)?;
    }
    if replaces_metadata {
        set_aside::move_in(disk, directory, &[LOG_NAME], reason).await.map_err(failed)?;
    }
    set_aside::move_back(disk, entry).await.map_err(failed)?;
    Ok(steps)
}

fn lock_with_metadata<H: Host>(config: &Config, host: &H) -> Result<Locked, OfflineError> {
    if !has_metadata(config, host.disk()) {
        let directory = config.metadata_directory();
        return Err(OfflineError::Refused(format!(
            "{directory} has no metadata log: check log.dirs, and that the disk is mounted"
        )));
    }
    Ok(data_directory::lock(config, host)?)
}

fn has_metadata<D: Disk>(config: &Config, disk: &D) -> bool {
    let directory = format!("{}/{LOG_NAME}", config.metadata_directory());
    let has_bytes = |name: &String| {
        let length = disk.open(&format!("{directory}/{name}")).and_then(|file| host::File::length(&file));
        (name.ends_with(".log") || name.ends_with(".checkpoint")) && length.is_ok_and(|length| 0 < length)
    };
    disk.list(&directory).is_ok_and(|names| names.iter().any(has_bytes))
}
