//! Locks the data directories and checks which cluster and node they belong to.
//!
//! `meta.properties` names the cluster and the node, as Kafka's does, so that a directory of another cluster is
//! refused. It also gives the directory an id. The id identifies the replicas of a directory that is lost or not
//! mounted (KIP-858), and makes a node that joined the quorum a different voter when its disk is replaced (KIP-853). A
//! directory from the first release has no id, and gets one at the next start.
//!
//! A directory that belongs to another node or is in use stops the node. One whose disk fails is left out, unless it
//! has the metadata or is the last one.

use config::Config;
use host::{Disk, Host};
use model::sorted::SortedMap;
use model::{BrokerEpoch, BrokerId, Bug, ClusterId, DirectoryId};
use thiserror::Error;

use super::{directory_epochs, journal_replay, meta_backup, moved_logs, partition_directories};

const FILE: &str = "meta.properties";

/// The locks of a stopped node's directories.
pub(crate) struct Locked {
    /// The `directory.id` of the metadata's directory.
    pub(crate) metadata_id: Option<DirectoryId>,
    pub(crate) _locks: Vec<Box<dyn Send + Sync>>,
}

/// What `meta.properties` says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub cluster: ClusterId,
    pub node: BrokerId,
    /// None in a directory of the first release.
    pub directory: Option<DirectoryId>,
}

/// Why a node cannot use its data directories.
#[derive(Debug, Error)]
pub enum DataDirectoryError {
    #[error("the data directory {0} is in use by another process: stop it, or choose another directory")]
    InUse(String),
    #[error(
        "the data directory {directory} belongs to cluster {found}, and this node to cluster {expected}: choose \
         another directory, or set cluster.id to {found}"
    )]
    OtherCluster { directory: String, found: ClusterId, expected: ClusterId },
    #[error(
        "the data directory {directory} belongs to node {found}, and this is node {expected}: choose another \
         directory, or pass that node's --config, which sets node.id to {found}"
    )]
    OtherNode { directory: String, found: BrokerId, expected: BrokerId },
    #[error(
        "cannot parse {directory}/{FILE}: found {line:?}, expected version=1, cluster.id=…, node.id=… or \
         directory.id=…; correct the file, or restore it from a backup"
    )]
    Malformed { directory: String, line: String },
    #[error(
        "{one} and {other} have the same directory.id, so one is a copy of the other; remove the copy from log.dirs"
    )]
    Copy { one: String, other: String },
    #[error(
        "{partition} exists in both {one} and {other}; move one of the two out of log.dirs, if in doubt the one that \
         was modified less recently"
    )]
    Twice { partition: String, one: String, other: String },
    #[error("cluster.id is missing: set it to the same value on all nodes. Only a single voter can generate it")]
    NoClusterId,
    #[error("cannot use the data directory {directory}: {source}")]
    Disk { directory: String, source: std::io::Error },
}

/// The data directories that are ours until this is dropped.
pub(crate) struct DataDirectories {
    pub(crate) cluster_id: ClusterId,
    /// The quorum's id for the metadata directory. None for a broker that never votes and has one directory.
    pub(crate) metadata_id: Option<DirectoryId>,
    /// Those of `log.dirs`, in their order.
    pub(crate) logs: Vec<DataDirectory>,
    /// The broker epoch at which the previous process shut down cleanly, if all log directories agree on it.
    pub(crate) clean_shutdown_epoch: Option<BrokerEpoch>,
    _locks: Vec<Box<dyn Send + Sync>>,
}

/// One of `log.dirs`.
#[derive(Clone, Debug)]
pub(crate) struct DataDirectory {
    pub(crate) path: String,
    /// None of one that cannot be read.
    pub(crate) id: Option<DirectoryId>,
    /// This start found nothing there.
    pub(crate) is_new: bool,
    /// The registration under which it was last used, if there is one and it can be read.
    pub(crate) last_used: Option<BrokerEpoch>,
    /// Why it cannot be used.
    pub(crate) failure: Option<String>,
}

/// What `meta.properties` says.
type Meta = (ClusterId, Option<DirectoryId>);

/// A directory that this process has locked.
struct LockedDirectory {
    lock: Box<dyn Send + Sync>,
    clean_shutdown_epoch: Option<BrokerEpoch>,
    known: Option<Meta>,
}

/// Takes the directories, and marks as ours those that are new.
pub(crate) async fn open<H: Host>(config: &Config, host: &H) -> Result<DataDirectories, DataDirectoryError> {
    let metadata = config.metadata_directory();
    let mut paths: Vec<&str> = config.log_directories.iter().map(String::as_str).collect();
    if !paths.contains(&metadata) {
        paths.push(metadata);
    }
    paths.iter().try_for_each(|path| refuse_kafkas(host.disk(), path))?;
    let mut locks = Vec::new();
    let mut found: SortedMap<&str, Result<Option<Meta>, String>> = SortedMap::new();
    let mut clean_epochs: SortedMap<&str, BrokerEpoch> = SortedMap::new();
    for &path in &paths {
        let locked = match lock_and_read(config, host, path).await {
            Ok(locked) => {
                locks.push(locked.lock);
                clean_epochs.extend(locked.clean_shutdown_epoch.map(|epoch| (path, epoch)));
                Ok(locked.known)
            }
            Err(DataDirectoryError::Disk { source, .. }) if path != metadata => {
                tracing::error!(
                    directory = path,
                    error = %source,
                    "cannot use a data directory; continuing with the others"
                );
                Err(source.to_string())
            }
            Err(error) => return Err(error),
        };
        found.insert(path, locked);
    }
    let known = paths.iter().find_map(|path| found[path].as_ref().ok()?.as_ref().map(|(cluster, _)| cluster.clone()));
    let cluster_id = match known {
        Some(cluster_id) => cluster_id,
        None => new_cluster_id(config, host)?,
    };
    // A listed voter may be one that was added, which the quorum knows by its directory.
    let is_listed = config.is_controller() && !host.planted().has(Bug::ListedVoterLosesIdentity);
    let has_other_use = 1 < paths.len() || config.may_join_quorum;
    let is_reported_to_quorum = has_other_use || is_listed;
    let needs_id = has_other_use || !host.planted().has(Bug::OnlyDirectoryWithoutId);
    let mut ids: SortedMap<&str, DirectoryId> = SortedMap::new();
    for &path in &paths {
        let Ok(meta) = &found[path] else { continue };
        if let Some((other, _)) = meta.as_ref().filter(|(cluster, _)| *cluster != cluster_id) {
            let (directory, found) = (path.to_owned(), other.clone());
            return Err(DataDirectoryError::OtherCluster { directory, found, expected: cluster_id });
        }
        let id = meta.as_ref().and_then(|(_, id)| *id);
        let next = id.or_else(|| needs_id.then(|| new_directory_id(host)));
        let text = text(config.node_id, &cluster_id, next);
        let is_damaged = backup_if_damaged(host.disk(), path).is_some_and(|backup| backup == text);
        if is_damaged {
            tracing::warn!(directory = path, "{FILE} is missing or damaged; restoring it from meta-checkpoint");
        }
        if meta.is_none() || next != id || is_damaged {
            let written =
                storage::checkpoint::replace_file(host.disk(), &format!("{path}/{FILE}"), text.as_bytes()).await;
            written.map_err(|source| DataDirectoryError::Disk { directory: path.into(), source })?;
        }
        meta_backup::update(host.disk(), path, &text).await;
        if let Some(next) = next {
            if let Some((one, _)) = ids.iter().find(|(_, known)| **known == next) {
                return Err(DataDirectoryError::Copy { one: (*one).into(), other: path.into() });
            }
            ids.insert(path, next);
        }
    }
    let logs: Vec<DataDirectory> = config
        .log_directories
        .iter()
        .map(|path| {
            let failure = found[path.as_str()].as_ref().err().cloned();
            let is_new = matches!(found[path.as_str()], Ok(None))
                && partition_directories::partitions(host.disk(), path).is_ok_and(|partitions| partitions.is_empty());
            if is_new {
                tracing::info!(directory = path, "the data directory is empty; initializing it");
            }
            let last_used = (1 < config.log_directories.len()).then(|| directory_epochs::read_one(host.disk(), path));
            let last_used = last_used.flatten().filter(|epoch| 0 <= epoch.0);
            DataDirectory { path: path.clone(), id: ids.get(path.as_str()).copied(), is_new, last_used, failure }
        })
        .collect();
    if logs.iter().all(|directory| directory.failure.is_some()) {
        let directory = config.log_directories.join(", ");
        let source = std::io::Error::other(logs.into_iter().find_map(|one| one.failure).unwrap_or_default());
        return Err(DataDirectoryError::Disk { directory, source });
    }
    check_no_duplicates(host, &logs).await?;
    let mut epochs = config.log_directories.iter().map(|path| clean_epochs.get(path.as_str()).copied());
    let first = epochs.next().flatten();
    let clean_shutdown_epoch = first.filter(|first| epochs.all(|epoch| epoch == Some(*first)));
    let metadata_id = ids.get(metadata).copied().filter(|_| is_reported_to_quorum);
    Ok(DataDirectories { cluster_id, metadata_id, logs, clean_shutdown_epoch, _locks: locks })
}

/// Locks the directories of a stopped node and checks whose they are, without changing their content.
pub(crate) fn lock<H: Host>(config: &Config, host: &H) -> Result<Locked, DataDirectoryError> {
    let mut locked = Locked { metadata_id: None, _locks: Vec::new() };
    for directory in config.directories() {
        refuse_kafkas(host.disk(), &directory)?;
        locked._locks.push(lock_one(host.disk(), &directory)?);
        let known = read_meta(config, host.disk(), &directory)?;
        if directory == config.metadata_directory() {
            locked.metadata_id = known.and_then(|(_, id)| id);
        }
    }
    Ok(locked)
}

/// Recovery would take Kafka's metadata log for a damaged one, and truncate it. Kafka begins its `meta.properties` with
/// a comment; where that is gone, an earlier release has already taken the directory over.
fn refuse_kafkas<D: Disk>(disk: &D, directory: &str) -> Result<(), DataDirectoryError> {
    let is_formatted = disk.list(directory).is_ok_and(|names| names.iter().any(|name| name == "bootstrap.checkpoint"));
    let meta = || storage::checkpoint::read_file(disk, &format!("{directory}/{FILE}")).ok().flatten();
    if is_formatted && meta().is_some_and(|text| text.starts_with(b"#")) {
        let reason = "it was formatted by Apache Kafka; use an empty directory, and copy the topics with MirrorMaker 2";
        return Err(DataDirectoryError::Disk { directory: directory.into(), source: std::io::Error::other(reason) });
    }
    Ok(())
}

fn lock_one<D: Disk>(disk: &D, directory: &str) -> Result<Box<dyn Send + Sync>, DataDirectoryError> {
    disk.lock(&format!("{directory}/.lock")).map_err(|source| match source.kind() {
        std::io::ErrorKind::WouldBlock => DataDirectoryError::InUse(directory.into()),
        _ => DataDirectoryError::Disk { directory: directory.into(), source },
    })
}

/// The last good content of a `meta.properties` that is missing or damaged.
fn backup_if_damaged<D: Disk>(disk: &D, directory: &str) -> Option<String> {
    let backup = meta_backup::read(disk, directory)?;
    let found = storage::checkpoint::read_file(disk, &format!("{directory}/{FILE}")).ok().flatten().unwrap_or_default();
    // A later release may have other keys or another version, which must not be overwritten.
    let is_text = found.iter().all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace());
    (!is_text || meta_backup::is_damaged_form(&found, backup.as_bytes())).then_some(backup)
}

fn read_meta<D: Disk>(config: &Config, disk: &D, directory: &str) -> Result<Option<Meta>, DataDirectoryError> {
    if let Some(meta) = backup_if_damaged(disk, directory).and_then(|backup| check(config, directory, &backup).ok()) {
        return Ok(Some(meta));
    }
    let bytes = storage::checkpoint::read_file(disk, &format!("{directory}/{FILE}"))
        .map_err(|source| DataDirectoryError::Disk { directory: directory.into(), source })?;
    bytes.map(|bytes| check(config, directory, &String::from_utf8_lossy(&bytes))).transpose()
}

/// Locks one directory, reads its `meta.properties` and replays its journal. Unless the shutdown was clean, it first
/// syncs the directory entries: this process relies on them, and they may not be durable yet.
async fn lock_and_read<H: Host>(
    config: &Config,
    host: &H,
    directory: &str,
) -> Result<LockedDirectory, DataDirectoryError> {
    let failed = |source| DataDirectoryError::Disk { directory: directory.into(), source };
    let disk = host.disk();
    disk.create_directory(directory).map_err(failed)?;
    let lock = lock_one(disk, directory)?;
    let clean_shutdown_epoch = storage::clean_shutdown::take(disk, directory, host.planted()).await.map_err(failed)?;
    if clean_shutdown_epoch.is_some() {
        model::reached!("a start found its directory left in order");
    }
    let known = read_meta(config, disk, directory)?;
    journal_replay::run(host, directory).await.map_err(failed)?;
    Ok(LockedDirectory { lock, clean_shutdown_epoch, known })
}

/// Checks that no partition is in two directories. Two topics that had the same name may each have one: the metadata
/// decides which of them was deleted. The copy that a move has made does not count, and nor does a directory that has
/// missed a run of the broker: the replica may have been fetched again meanwhile (`replication/strays`).
///
/// If a directory fails just after a log was created there, the log is created again in another. The unused one is
/// removed here.
async fn check_no_duplicates<H: Host>(host: &H, logs: &[DataDirectory]) -> Result<(), DataDirectoryError> {
    if logs.len() < 2 {
        return Ok(());
    }
    let disk = host.disk();
    let mut seen: SortedMap<String, &str> = SortedMap::new();
    for DataDirectory { path: other, .. } in logs.iter().filter(|directory| directory.failure.is_none()) {
        // One that cannot be listed will be missed as soon as anything is opened there.
        for name in partition_directories::partitions(disk, other).unwrap_or_default() {
            let Some(one) = seen.insert(name.clone(), other) else { continue };
            let is_copy = |path| moved_logs::is_marked(disk, &format!("{path}/{name}")).unwrap_or(false);
            if is_copy(other.as_str()) {
                seen.insert(name, one);
                continue;
            } else if is_copy(one) {
                continue;
            }
            let owner = |path| partition_directories::owner(disk, &format!("{path}/{name}")).ok().flatten();
            let last_used = |path: &str| logs.iter().find(|directory| directory.path == path)?.last_used;
            let has_missed_a_run = last_used(one).zip(last_used(other)).is_some_and(|(one, other)| one != other);
            let is_unused = |path: &str| partition_directories::is_unused(disk, &format!("{path}/{name}"));
            let is_spare = |(path, rest): &(&str, &str)| {
                is_unused(path) && (is_unused(rest) || last_used(path).is_none() && last_used(rest).is_some())
            };
            let spare = [(other.as_str(), one), (one, other.as_str())].into_iter().find(is_spare);
            match (owner(one), owner(other)) {
                (Some(topic), Some(another)) if topic == another && has_missed_a_run => {}
                (Some(topic), Some(another)) if topic != another => {
                    model::reached!("a start found two topics of one name in two directories");
                }
                _ if let Some((path, rest)) = spare => {
                    let failed = |source| DataDirectoryError::Disk { directory: path.into(), source };
                    disk.remove_directory(&format!("{path}/{name}")).map_err(failed)?;
                    disk.sync_directory(path).await.map_err(failed)?;
                    seen.insert(name, rest);
                }
                _ => {
                    let other = other.clone();
                    return Err(DataDirectoryError::Twice { partition: name, one: one.into(), other });
                }
            }
        }
    }
    Ok(())
}

fn text(node: BrokerId, cluster: &ClusterId, directory: Option<DirectoryId>) -> String {
    let directory = directory.map_or(String::new(), |id| format!("directory.id={id}\n"));
    format!("version=1\ncluster.id={cluster}\nnode.id={node}\n{directory}")
}

fn new_directory_id<H: Host>(host: &H) -> DirectoryId {
    DirectoryId(u128::from(host.entropy()) << 64 | u128::from(host.entropy()) | 1)
}

fn new_cluster_id<H: Host>(config: &Config, host: &H) -> Result<ClusterId, DataDirectoryError> {
    match &config.cluster_id {
        Some(cluster_id) => Ok(cluster_id.clone()),
        None if config.voters.len() <= 1 && config.is_controller() => {
            Ok(ClusterId(format!("{:016x}{:016x}", host.entropy(), host.entropy())))
        }
        None => Err(DataDirectoryError::NoClusterId),
    }
}

pub(crate) fn identity<D: Disk>(disk: &D, directory: &str) -> std::io::Result<Option<Identity>> {
    if backup_if_damaged(disk, directory).is_some() {
        let reason = format!("{directory}/{FILE} differs from meta-checkpoint, from which the next start restores it");
        return Err(std::io::Error::new(std::io::ErrorKind::InvalidData, reason));
    }
    let bytes = storage::checkpoint::read_file(disk, &format!("{directory}/{FILE}"))?;
    let identity = bytes.map(|bytes| parse(directory, &String::from_utf8_lossy(&bytes))).transpose();
    identity.map_err(|error| std::io::Error::new(std::io::ErrorKind::InvalidData, error))
}

fn parse(directory: &str, text: &str) -> Result<Identity, DataDirectoryError> {
    let malformed = |line: &str| DataDirectoryError::Malformed { directory: directory.into(), line: line.into() };
    let (mut cluster_id, mut node_id, mut directory_id) = (None, None, None);
    for line in text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')) {
        match line.split_once('=') {
            Some(("version", "1")) => {}
            Some(("cluster.id", id)) => cluster_id = Some(ClusterId(id.into())),
            Some(("node.id", id)) => node_id = Some(BrokerId(id.parse().map_err(|_| malformed(line))?)),
            Some(("directory.id", id)) => directory_id = Some(id.parse().map_err(|_| malformed(line))?),
            _ => return Err(malformed(line)),
        }
    }
    let (Some(cluster), Some(node)) = (cluster_id, node_id) else { return Err(malformed("(end of file)")) };
    Ok(Identity { cluster, node, directory: directory_id })
}

fn check(config: &Config, directory: &str, text: &str) -> Result<(ClusterId, Option<DirectoryId>), DataDirectoryError> {
    let Identity { cluster: found, node, directory: directory_id } = parse(directory, text)?;
    let directory = directory.to_owned();
    if let Some(expected) = config.cluster_id.clone().filter(|expected| *expected != found) {
        return Err(DataDirectoryError::OtherCluster { directory, found, expected });
    }
    if node != config.node_id {
        return Err(DataDirectoryError::OtherNode { directory, found: node, expected: config.node_id });
    }
    Ok((found, directory_id))
}

#[cfg(test)]
mod tests {
    use model::Endpoint;
    use proptest::prelude::*;

    use super::*;

    fn config() -> Config {
        Config::single(Endpoint::new("localhost", 9092))
    }

    #[test]
    fn the_owner_of_a_directory_round_trips_and_another_owner_is_refused() {
        let node = config().node_id;
        let text = format!("# ours\nversion=1\ncluster.id=orders\nnode.id={node}\n");
        assert_eq!(check(&config(), "data", &text).unwrap(), (ClusterId("orders".into()), None));
        let other = Config { cluster_id: Some(ClusterId("bills".into())), ..config() };
        assert!(matches!(check(&other, "data", &text), Err(DataDirectoryError::OtherCluster { .. })));
        let text = "version=1\ncluster.id=orders\nnode.id=77\n";
        assert!(matches!(check(&config(), "data", text), Err(DataDirectoryError::OtherNode { .. })));
        for wrong in ["", "version=2\n", "cluster.id=orders\n", "node.id=one\n", "version=1\nnode.id=1\n", "\0\0\0"] {
            assert!(matches!(check(&config(), "data", wrong), Err(DataDirectoryError::Malformed { .. })), "{wrong:?}");
        }
    }

    #[test]
    fn the_identity_of_a_directory_reads_back() {
        let (cluster, id) = (ClusterId("orders".into()), Some(DirectoryId(0x1234_5678_9abc_def0 << 60)));
        assert_eq!(check(&config(), "data", &text(config().node_id, &cluster, id)).unwrap(), (cluster, id));
    }

    proptest! {
        #[test]
        fn no_text_makes_the_check_panic(
            text in "((version|cluster.id|node.id|directory.id|#)?=?[ -~\u{0}]{0,6}\n?){0,6}",
        ) {
            let _ = check(&config(), "data", &text);
        }
    }
}
