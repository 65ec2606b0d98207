//! Recovers the metadata of a starting node, and decides whether the node may start with it.

use std::sync::Arc;

use config::Config;
use host::{Disk, Host};
use model::{Bug, Event, Offset, PartitionId};
use roles::quorum::{self, QuorumState, VoterHistory, VoterSet};
use storage::{Recovery, StorageError};
use thiserror::Error;

use super::history::Checkpoint;
use super::log::{self, MetadataLog, ReadError};
use super::mark::CommitMark;
use super::snapshot::Content;
use super::snapshots::Snapshots;
use super::state_file;
use crate::disks::free_space::FreeSpace;
use crate::disks::{data_directory, partition_directories, set_aside};

/// With fewer voters each of them has every committed record, so one that lost its log may go on voting.
const VOTERS_FOR_ABSTENTION_MIN: usize = 3;

/// How often opening the metadata must fail in the same way before it counts as damaged.
const DAMAGE_ATTEMPTS: usize = 8;

/// Why a node cannot take part in the metadata.
#[derive(Debug, Error)]
pub(crate) enum OpenError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("cannot read the quorum state in {path}: {source}")]
    State { path: String, source: std::io::Error },
    #[error(
        "the quorum state in {path} is damaged ({reason}), so this node does not know how it voted. If the other \
         voters are healthy, run `broker quorum reset` here and restart the node"
    )]
    StateDamaged { path: String, reason: String },
    #[error(
        "the metadata log in {directory} starts at offset {start}, and no complete snapshot covers the earlier records"
    )]
    SnapshotMissing { directory: String, start: Offset },
    #[error("{0}. Each attempt to read the metadata fails differently: check the disk, and start the node again")]
    Unreliable(Box<OpenError>),
    #[error("this release is too old to read its metadata snapshot: {0}")]
    SnapshotTooNew(String),
    #[error(
        "{0}. No other voter is configured to fetch the log from: restore a backup (`broker restore`), or reset the \
         metadata with `broker quorum reset` and copy the records to new topics with `broker set-aside replay`"
    )]
    OnlyCopyDamaged(Box<OpenError>),
    #[error(
        "{metadata} has no metadata, but {data} has partitions: is a disk not mounted, or has the order of log.dirs \
         changed? Nothing was deleted. If this node was one of several voters, list them all in \
         controller.quorum.voters. If the metadata is permanently lost, `broker quorum reset` sets the partitions \
         aside and lets the node start a new cluster"
    )]
    MetadataMissing { metadata: String, data: String },
    #[error(
        "controller.quorum.voters no longer lists all voters of this cluster, which are {0}: with two lists, two \
         controllers could be elected. List them again and use `broker quorum remove`, or `broker quorum recover` if \
         most of them are permanently lost"
    )]
    VotersDropped(String),
    #[error(
        "the metadata log is in {found}, but this node looks for it in {expected}: has the order of log.dirs changed? \
         Restore the order, or set metadata.log.dir to {found}"
    )]
    MetadataElsewhere { expected: String, found: String },
}

impl OpenError {
    /// The disk works, and the node does not start because that could lose data.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(
            self,
            OpenError::MetadataMissing { .. } | OpenError::MetadataElsewhere { .. } | OpenError::VotersDropped(_)
        )
    }

    fn is_damage(&self) -> bool {
        match self {
            OpenError::Storage(error) | OpenError::Read(ReadError::Storage(error)) => error.is_damage(),
            other => matches!(other, OpenError::SnapshotMissing { .. }),
        }
    }
}

/// The metadata log with its snapshots, in step with each other.
pub(super) struct Stored<H: Host> {
    pub(super) log: MetadataLog<H>,
    pub(super) recovery: Recovery,
    pub(super) snapshots: Snapshots<H>,
    /// The newest snapshot.
    pub(super) snapshot: Option<Content>,
    /// The voter records after it.
    voter_records: Vec<(Offset, VoterSet)>,
}

/// All that a node starts with.
pub(super) struct Found<H: Host> {
    pub(super) stored: Stored<H>,
    pub(super) state: QuorumState,
    pub(super) voters: VoterHistory,
    pub(super) checkpoint: Checkpoint,
}

pub(super) fn configured_voters(config: &Config) -> VoterSet {
    let voter =
        |voter: &crate::Voter| quorum::Voter { id: voter.id, directory: None, endpoint: voter.endpoint.clone() };
    VoterSet::new(config.voters.iter().map(voter))
}

/// Opens the metadata of a starting node. A damaged log is set aside if other voters have it.
pub(super) async fn find<H: Host>(
    config: &Config,
    host: &H,
    free_space: &Arc<FreeSpace<H::Disk>>,
) -> Result<Found<H>, OpenError> {
    let disk = host.disk();
    let configured = configured_voters(config);
    let mut checkpoint = Checkpoint::read(disk, config);
    let known_voters = checkpoint.recorded_voters.clone().unwrap_or_else(|| configured.clone());
    let has_other_voters = known_voters.ids().any(|id| id != config.node_id);
    // Before the log is created: beside the real one, it would stop the node after log.dirs is corrected.
    if !has_log(disk, config.metadata_directory()) && !host.planted().has(Bug::StartsWithoutMetadata) {
        check_log_is_not_elsewhere(config, disk)?;
        if !has_other_voters {
            check_no_partitions(config, disk)?;
        }
        let state = state_file::read(disk, &state_file::path(config.metadata_directory())).unwrap_or_default();
        if has_other_voters && state != QuorumState::default() && !state.lacks_records {
            tracing::warn!(
                directory = config.metadata_directory(),
                "the metadata log is missing; fetching it from the quorum"
            );
            abstain(config, disk, state, &known_voters).await?;
        }
    }
    discard_damaged_state(config, host, &known_voters).await?;
    let stored = match open_repeatedly(config, host, free_space, has_other_voters).await {
        Err(error) if error.is_damage() && !has_other_voters => return Err(OpenError::OnlyCopyDamaged(error.into())),
        Err(error) if error.is_damage() && !host.planted().has(Bug::DamagedMetadataStopsNode) => {
            model::reached!("a damaged metadata log was set aside");
            let state = state_file::read(disk, &state_file::path(config.metadata_directory()))?;
            let reason = format!("the metadata log is damaged: {error}");
            let entry = set_log_aside(config, host, state, &known_voters, &reason).await?;
            tracing::error!(
                %error,
                directory = entry,
                "the metadata log is damaged and was set aside; fetching it from the quorum"
            );
            open_stored(config, host, free_space, has_other_voters).await?
        }
        opened => opened?,
    };
    let state = state_file::read(disk, &state_file::path(config.metadata_directory()))?;
    let is_empty = stored.log.end() == Offset::ZERO;
    // Operators remove the file on all voters at once, as they do with Kafka. If each abstained, none could be elected.
    if state == QuorumState::default() && !is_empty && has_other_voters && known_voters.contains(config.node_id) {
        tracing::warn!(
            directory = config.metadata_directory(),
            "quorum-state is missing, so this voter does not know its last vote; continuing in the epoch of its log"
        );
    }
    let ignores_partitions = is_empty && host.planted().has(Bug::StartsWithoutMetadata);
    let marks = config.log_directories.iter().filter_map(|directory| CommitMark::read(disk, directory));
    for mark in marks.filter(|_| !ignores_partitions) {
        checkpoint.mark = std::cmp::max_by_key(checkpoint.mark, mark, |mark| mark.end);
    }
    if is_empty && !has_other_voters && !ignores_partitions {
        check_no_partitions(config, disk)?;
    }

    let mut recorded = stored.snapshot.as_ref().and_then(|content| content.image.voters.as_deref().cloned());
    if recorded.is_none() && stored.voter_records.is_empty() {
        match &checkpoint.recorded_voters {
            // A node that fetches its log again must not take itself for the only voter meanwhile.
            Some(voters) if stored.log.end() < checkpoint.mark.end => recorded = Some(voters.clone()),
            Some(_) => {}
            None => check_listed_voters(config, checkpoint.listed_voters.get_or_insert_with(|| configured.clone()))?,
        }
    }
    let voters = VoterHistory::recovered(configured, recorded, stored.voter_records.clone());
    Ok(Found { stored, state, voters, checkpoint })
}

/// A voter that does not know how it voted starts like one with an empty disk, and asks the others for their epochs.
/// Where no majority can form without this node, or it does not vote, the epoch of its log is enough.
async fn discard_damaged_state<H: Host>(config: &Config, host: &H, voters: &VoterSet) -> Result<(), StorageError> {
    let (disk, directory) = (host.disk(), config.metadata_directory());
    let (path, failed) = (state_file::path(directory), |error| StorageError::of(directory, &error));
    let is_lost = |_| match state_file::read(disk, &path) {
        // Not if the whole disk fails its reads.
        Err(OpenError::State { source, .. }) => {
            source.kind() != std::io::ErrorKind::PermissionDenied && data_directory::identity(disk, directory).is_ok()
        }
        read => read.is_err(),
    };
    if !(0..DAMAGE_ATTEMPTS).all(is_lost) {
        return Ok(());
    }
    model::reached!("a start found the quorum state damaged");
    tracing::error!(path, "the quorum state is damaged and is discarded; check the disk");
    if voters.contains(config.node_id) && VOTERS_FOR_ABSTENTION_MIN <= voters.len() && has_log(disk, directory) {
        let reason = "the quorum state was damaged";
        let entry = set_aside::move_metadata(host, directory, log::NAME, reason).await.map_err(failed)?;
        tracing::warn!(directory = entry, "the metadata log was set aside; fetching it from the quorum");
    }
    state_file::remove(disk, directory, &path).await.map_err(failed)
}

/// Reports damage only if every attempt fails in the same way. A voter that sets its log aside abstains, so a disk that
/// fails some reads for a moment could otherwise leave the quorum without a majority for good.
async fn open_repeatedly<H: Host>(
    config: &Config,
    host: &H,
    free_space: &Arc<FreeSpace<H::Disk>>,
    verifies_all: bool,
) -> Result<Stored<H>, OpenError> {
    let mut first = match open_stored(config, host, free_space, verifies_all).await {
        Err(error) if error.is_damage() => error,
        result => return result,
    };
    for attempt in 0..DAMAGE_ATTEMPTS {
        match open_stored(config, host, free_space, verifies_all).await {
            // The first attempt may have recovered the log from a crash, so the others see different files.
            Err(error) if attempt == 0 && error.is_damage() => first = error,
            Err(error) if error.to_string() == first.to_string() => {}
            result => {
                model::reached!("a read error in the metadata log did not repeat");
                return result.map_err(|error| OpenError::Unreliable(error.into()));
            }
        }
    }
    Err(first)
}

/// With `verifies_all` it also reads the batches that the newest snapshot covers, which followers may still fetch.
pub(super) async fn open_stored<H: Host>(
    config: &Config,
    host: &H,
    free_space: &Arc<FreeSpace<H::Disk>>,
    verifies_all: bool,
) -> Result<Stored<H>, OpenError> {
    let (mut log, recovery) = MetadataLog::open(host, config, free_space.clone()).await?;
    // The files of a backup may be from different moments.
    if verifies_all
        && let Ok(state) = state_file::read(host.disk(), &state_file::path(config.metadata_directory()))
        && state != QuorumState::default()
        && !Checkpoint::read(host.disk(), config).is_restored
    {
        log.check_last_epoch(state.epoch)?;
    }
    let (snapshots, snapshot) = Snapshots::open(config, host, &mut log).await?;
    let from = snapshots.newest_end();
    let voter_records = log.voters_from(from, if verifies_all { Offset::ZERO } else { from }).inspect_err(|_| {
        host.witness(Event::StorageFailed { partition: PartitionId::METADATA });
    })?;
    Ok(Stored { log, recovery, snapshots, snapshot, voter_records })
}

/// Sets the metadata log aside, and returns where it is now. A voter abstains until it has caught up, like one with an
/// empty disk, and continues in a later epoch, in which no leader counts on what it had.
pub(super) async fn set_log_aside<H: Host>(
    config: &Config,
    host: &H,
    state: QuorumState,
    voters: &VoterSet,
    reason: &str,
) -> Result<String, StorageError> {
    abstain(config, host.disk(), state, voters).await?;
    let directory = config.metadata_directory();
    let moved = set_aside::move_metadata(host, directory, log::NAME, reason).await;
    moved.map_err(|error| StorageError::of(directory, &error))
}

async fn abstain<D: Disk>(
    config: &Config,
    disk: &D,
    state: QuorumState,
    voters: &VoterSet,
) -> Result<(), StorageError> {
    let directory = config.metadata_directory();
    let failed = |error| StorageError::of(directory, &error);
    if voters.contains(config.node_id) && VOTERS_FOR_ABSTENTION_MIN <= voters.len() {
        let state = QuorumState { epoch: state.epoch.next(), lacks_records: true, ..QuorumState::default() };
        state_file::write(disk.clone(), state_file::path(directory), state).await.map_err(failed)?;
    }
    Ok(())
}

fn has_log<D: Disk>(disk: &D, directory: &str) -> bool {
    let listed = disk.list(&format!("{directory}/{}", log::NAME));
    !listed.is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
}

/// Two directories of `log.dirs` must never both have a metadata log.
fn check_log_is_not_elsewhere<D: Disk>(config: &Config, disk: &D) -> Result<(), OpenError> {
    let (expected, directories) = (config.metadata_directory(), &config.log_directories);
    let found = directories.iter().find(|directory| disk.list(&format!("{directory}/{}", log::NAME)).is_ok());
    match found.filter(|_| directories.iter().any(|directory| directory == expected)) {
        Some(found) => Err(OpenError::MetadataElsewhere { expected: expected.into(), found: found.clone() }),
        None => Ok(()),
    }
}

/// The only voter would start a new cluster on an empty metadata log, in which none of its partitions exists.
fn check_no_partitions<D: Disk>(config: &Config, disk: &D) -> Result<(), OpenError> {
    let has_partitions =
        |directory: &&String| partition_directories::owned(disk, directory).is_ok_and(|owned| !owned.is_empty());
    let Some(data) = config.log_directories.iter().find(has_partitions) else { return Ok(()) };
    model::reached!("a node with partitions refused to start without its metadata");
    Err(OpenError::MetadataMissing { metadata: config.metadata_directory().into(), data: data.clone() })
}

/// Until a voter record exists, the configured list decides. A voter with a shorter list could become a second leader.
fn check_listed_voters(config: &Config, first: &VoterSet) -> Result<(), OpenError> {
    let configured = configured_voters(config);
    if !config.is_controller() && !first.contains(config.node_id) {
        return Ok(());
    }
    let ids = first.ids().map(|id| id.to_string()).collect::<Vec<_>>().join(", ");
    if first.ids().any(|id| !configured.contains(id)) {
        return Err(OpenError::VotersDropped(ids));
    }
    if first.len() < configured.len() {
        tracing::warn!(
            initial_voters = ids,
            "controller.quorum.voters lists more voters than this cluster started with; use `broker quorum add` to add \
             voters"
        );
    }
    Ok(())
}
