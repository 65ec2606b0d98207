//! Changes to the metadata of a stopped node. [`crate::offline`] checks and describes them.

use std::sync::Arc;

use config::Config;
use host::{Disk, Host};
use model::{DirectoryId, LeaderEpoch, MetadataVersion};
use roles::controller::{FeatureLevel, Record};
use roles::quorum::{QuorumState, Voter, VoterSet};
use storage::StorageError;

use super::history::Checkpoint;
use super::mark::CommitMark;
use super::recovery::{self, OpenError, Stored};
use super::state_file;
use crate::disks::free_space::FreeSpace;

/// A recovered quorum continues this many epochs later, so a returning lost voter cannot win an election against it.
const RECOVERY_EPOCH_STEP: i32 = 1_000;

/// The voters as this node last knew them.
pub(crate) fn known_voters<D: Disk>(config: &Config, disk: &D) -> VoterSet {
    Checkpoint::read(disk, config).recorded_voters.unwrap_or_else(|| recovery::configured_voters(config))
}

/// Makes this node raise the leader epochs if it becomes the next controller.
pub(crate) async fn mark_restored<D: Disk>(config: &Config, disk: &D) -> Result<(), StorageError> {
    let checkpoint = Checkpoint { is_restored: true, ..Checkpoint::read(disk, config) };
    checkpoint.write(disk, config).await.map_err(|error| failed(config, &error))
}

/// Appends a voter record with this node alone. The next start commits it, and with it the whole log.
pub(crate) async fn become_only_voter<H: Host>(
    config: &Config,
    host: &H,
    directory: Option<DirectoryId>,
) -> Result<(), OpenError> {
    let disk = host.disk();
    let free_space = Arc::new(FreeSpace::new(disk, config.metadata_directory(), config.reserve_bytes_max));
    let Stored { mut log, recovery, snapshot, .. } = recovery::open_stored(config, host, &free_space, false).await?;
    log.witness_recovered(recovery);
    let mut image = snapshot.map(|content| content.image).unwrap_or_default();
    while image.end < log.end() {
        for batch in log.read_committed(image.end, log.end())? {
            batch.records.iter().for_each(|record| image.apply(record));
        }
    }
    // Marks of records that this log lacks would stop the node.
    for directory in &config.log_directories {
        if let Some(mark) = CommitMark::read(disk, directory)
            && !log.contains(mark, image.history())?
        {
            CommitMark::remove(disk, directory).await.map_err(|error| failed(config, &error))?;
        }
    }
    let checkpoint = Checkpoint { mark: CommitMark::default(), is_restored: true, ..Checkpoint::read(disk, config) };
    checkpoint.write(disk, config).await.map_err(|error| failed(config, &error))?;

    let state_path = state_file::path(config.metadata_directory());
    let last =
        state_file::read(disk, &state_path).unwrap_or_default().epoch.max(log.epochs().last().unwrap_or_default());
    let epoch = LeaderEpoch(last.0.saturating_add(RECOVERY_EPOCH_STEP));
    if !image.metadata_version().has_voters() {
        log.append(epoch, &[Record::FeatureLevel(FeatureLevel::of(MetadataVersion::VOTERS))])?;
    }
    let configured = config.voters.iter().find(|voter| voter.id == config.node_id);
    let endpoint = configured.map_or(config.advertised(), |voter| &voter.endpoint).clone();
    log.append_voters(epoch, VoterSet::new([Voter { id: config.node_id, directory, endpoint }]))?;
    let synced = log.begin_close().run().await?;
    log.finish_sync(synced);
    let state = QuorumState { epoch, ..QuorumState::default() };
    Ok(state_file::write(disk.clone(), state_path, state).await.map_err(|error| failed(config, &error))?)
}

/// Sets the metadata log aside.
pub(crate) async fn set_log_aside<H: Host>(config: &Config, host: &H, reason: &str) -> Result<(), StorageError> {
    let disk = host.disk();
    let (directory, path) = (config.metadata_directory(), state_file::path(config.metadata_directory()));
    let (state, voters) = match state_file::read(disk, &path) {
        Ok(state) => (state, known_voters(config, disk)),
        // Without its state the node starts like one with an empty disk, and asks the other voters for their epochs.
        Err(_) => {
            state_file::remove(disk, directory, &path).await.map_err(|error| failed(config, &error))?;
            (QuorumState::default(), VoterSet::new([]))
        }
    };
    // The other history may have another leader in this epoch.
    if state.leader.is_some() {
        let written = state_file::write(disk.clone(), path, QuorumState { leader: None, ..state }).await;
        written.map_err(|error| failed(config, &error))?;
    }
    recovery::set_log_aside(config, host, state, &voters, reason).await.map(drop)
}

/// Makes the node accept any metadata. Without marks it has no proof of deletion, so it sets unknown partitions aside.
pub(crate) async fn forget_history<D: Disk>(config: &Config, disk: &D) -> Result<(), StorageError> {
    for directory in &config.log_directories {
        CommitMark::remove(disk, directory).await.map_err(|error| StorageError::of(directory, &error))?;
    }
    Checkpoint::remove(disk, config).await.map_err(|error| failed(config, &error))
}

fn failed(config: &Config, error: &std::io::Error) -> StorageError {
    StorageError::of(config.metadata_directory(), error)
}
