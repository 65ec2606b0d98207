//! This node's part in the metadata quorum: the I/O around the quorum and controller roles.
//!
//! The rest of the server holds a [`Metadata`] handle. One task owns all the state (see `task`), and there is one more
//! task for each other member of the quorum. A node that is not a voter runs the same task, as an observer that only
//! follows.

mod active;
mod applied;
mod call;
mod describe;
mod history;
mod log;
mod mark;
mod peers;
mod recovery;
pub(crate) mod repair;
mod requests;
mod snapshot;
mod snapshots;
mod state_file;
pub(crate) mod stored;
mod task;
mod wire;

use std::sync::Arc;
use std::time::Duration;

use config::{Config, FlushPolicy};
use host::{Host, Task, spawn, timeout};
use model::{BrokerId, Endpoint, Event, LeaderEpoch, Offset, Time};
use parking_lot::Mutex;
use protocol::messages::{DescribeQuorumRequest, DescribeQuorumResponse, StrBytes, string};
use roles::controller::{
    Command, CredentialRecord, Image, LeaderImbalance, Record, Refusal, RegisteredSettings, Reply, Settings,
};
use roles::quorum::{self, ChangeRefusal, Positions, Quorum, Recovered, VoterChange, VoterSet};
use tokio::sync::{mpsc, oneshot, watch};

use self::call::{Call, Leadership};
use self::history::History;
pub(crate) use self::log::NAME as LOG_NAME;
pub(crate) use self::mark::CommitMark;
use self::peers::Peers;
pub(crate) use self::recovery::OpenError;
use self::recovery::{Found, Stored};
use self::task::{MetadataTask, Parts};
pub(crate) use self::wire::LISTENER;
use super::dialer::Dialer;
use crate::disks::data_directory::DataDirectories;
use crate::disks::free_space::FreeSpace;
use crate::failure::Failure;

/// Calls that wait for the task; more callers wait to be let in.
const CALLS_MAX: usize = 1024;

/// Why a command has no reply.
#[derive(Debug)]
pub(crate) enum SubmitError {
    /// This node is not the active controller: nothing was done.
    NotController,
    /// Nothing was done.
    Refused(Refusal),
    /// Leadership was lost, or time ran out, before the decision was committed: it may still be.
    InDoubt,
}

pub(crate) struct Metadata<H: Host> {
    host: H,
    node_id: BrokerId,
    cluster_id: StrBytes,
    marks: watch::Receiver<CommitMark>,
    is_restored: Arc<std::sync::atomic::AtomicBool>,
    voters: watch::Receiver<VoterSet>,
    request_timeout: Duration,
    calls: mpsc::Sender<Call>,
    images: watch::Receiver<Arc<Image>>,
    is_current: watch::Sender<bool>,
    leadership: watch::Receiver<Leadership>,
    failed: watch::Receiver<Option<Failure>>,
    free_space: Arc<FreeSpace<H::Disk>>,
    /// When the running sync of the metadata log began.
    pub(crate) sync_began: Arc<Mutex<Option<Time>>>,
    /// Where this node's metadata log ended when the process opened it.
    pub(crate) end_at_start: Offset,
    /// The users and broker settings up to there, on a secured node.
    access_at_start: Option<Arc<Image>>,
    _task: Arc<Task>,
}

impl<H: Host> Clone for Metadata<H> {
    fn clone(&self) -> Self {
        Metadata {
            host: self.host.clone(),
            node_id: self.node_id,
            cluster_id: self.cluster_id.clone(),
            marks: self.marks.clone(),
            is_restored: self.is_restored.clone(),
            sync_began: self.sync_began.clone(),
            voters: self.voters.clone(),
            request_timeout: self.request_timeout,
            calls: self.calls.clone(),
            images: self.images.clone(),
            is_current: self.is_current.clone(),
            leadership: self.leadership.clone(),
            failed: self.failed.clone(),
            free_space: self.free_space.clone(),
            end_at_start: self.end_at_start,
            access_at_start: self.access_at_start.clone(),
            _task: self._task.clone(),
        }
    }
}

impl<H: Host> Metadata<H> {
    /// Committed metadata, applied in order.
    pub(crate) fn images(&self) -> watch::Receiver<Arc<Image>> {
        self.images.clone()
    }

    /// The newest of them. Partitions may not have applied it yet.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.images.borrow().clone()
    }

    pub(crate) fn image_if(&self, is_wanted: impl FnOnce(&Image) -> bool) -> Option<Arc<Image>> {
        let image = self.images.borrow();
        is_wanted(&image).then(|| image.clone())
    }

    /// The newest users and broker settings that this node knows of. After a start [`Metadata::image`] is only the last
    /// snapshot, and would bring back what the log has revoked since.
    pub(crate) fn newest_known(&self) -> Arc<Image> {
        let (is_current, image) = (self.is_current(), self.image());
        self.access_at_start.clone().filter(|_| !is_current && image.end < self.end_at_start).unwrap_or(image)
    }

    /// True once the image has caught up with the quorum since this process started.
    pub(crate) fn is_current(&self) -> bool {
        *self.is_current.borrow()
    }

    pub(crate) async fn until_current(&self) {
        let _never_closed = self.is_current.subscribe().wait_for(|is_current| *is_current).await.is_ok();
    }

    /// A broker is certain of that when its image has its own registration.
    pub(crate) fn set_current(&self) {
        self.is_current.send_if_modified(|is_current| !std::mem::replace(is_current, true));
    }

    /// The last batch that this node knows to be committed.
    pub(crate) fn mark(&self) -> CommitMark {
        *self.marks.borrow()
    }

    /// Does this node's metadata continue the one in which `mark` was taken?
    pub(crate) async fn contains(&self, mark: CommitMark) -> bool {
        let (respond_to, response) = oneshot::channel();
        self.calls.send(Call::Contains { mark, respond_to }).await.is_ok() && response.await.unwrap_or(false)
    }

    /// Set when the metadata task fails: its disk failed, or its log cannot be read.
    pub(crate) fn failed(&self) -> watch::Receiver<Option<Failure>> {
        self.failed.clone()
    }

    /// The free space of the disk that has the metadata.
    pub(crate) fn free_space(&self) -> Arc<FreeSpace<H::Disk>> {
        self.free_space.clone()
    }

    /// The active controller, as far as this node knows.
    pub(crate) fn leader(&self) -> Option<(BrokerId, Endpoint)> {
        let known = self.leadership.borrow();
        Some((known.leader?, known.leader_at.clone()?))
    }

    /// Who leads the quorum, as it changes.
    pub(crate) fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Who votes on the metadata, by this node's log.
    pub(crate) fn voters(&self) -> VoterSet {
        self.voters.borrow().clone()
    }

    /// The same, as it changes.
    pub(crate) fn watch_voters(&self) -> watch::Receiver<VoterSet> {
        self.voters.clone()
    }

    /// The quorum's epoch, as far as this node knows.
    pub(crate) fn epoch(&self) -> LeaderEpoch {
        self.leadership.borrow().epoch
    }

    /// Waits until a controller other than `id` is known.
    pub(crate) async fn leader_other_than(&self, id: BrokerId) {
        let mut leadership = self.leadership.clone();
        if leadership.wait_for(|known| known.leader.is_some_and(|leader| leader != id)).await.is_err() {
            std::future::pending().await // The node is ending.
        }
    }

    /// Has the active controller, if it is this node, decide about `command`; answers once the decision is committed.
    pub(crate) async fn submit(&self, command: Command) -> Result<Reply, SubmitError> {
        self.submit_with(command, RegisteredSettings::default()).await
    }

    /// The same for a broker's registration.
    pub(crate) async fn submit_with(
        &self,
        command: Command,
        settings: RegisteredSettings,
    ) -> Result<Reply, SubmitError> {
        let (submitter, response) = oneshot::channel();
        let call = Call::Submit { command, settings, submitter: Some(submitter) };
        if self.calls.send(call).await.is_err() {
            return Err(SubmitError::NotController);
        }
        match timeout(&self.host, self.request_timeout, response).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => Err(SubmitError::InDoubt),
        }
    }

    /// The answer to DescribeQuorum, if this node leads the quorum or the request asks for something else; None if the
    /// leader must be asked.
    pub(crate) async fn describe(&self, request: &DescribeQuorumRequest) -> Option<DescribeQuorumResponse> {
        if !describe::is_for_metadata_log(request) {
            return Some(describe::unknown(request));
        }
        let (respond_to, described) = oneshot::channel();
        self.calls.send(Call::Describe { respond_to }).await.ok()?;
        let (description, now) = described.await.ok()??;
        Some(describe::response(&description, &self.voters.borrow(), now, self.host.wall_clock()))
    }

    /// Has somebody vote, or not, if this node leads the quorum; answers once that is committed.
    pub(crate) async fn change_voters(&self, change: VoterChange) -> Result<(), ChangeRefusal> {
        let (respond_to, changed) = oneshot::channel();
        if self.calls.send(Call::ChangeVoters { change, respond_to }).await.is_err() {
            return Err(ChangeRefusal::NotLeader);
        }
        match timeout(&self.host, self.request_timeout, changed).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => Err(ChangeRefusal::InDoubt),
        }
    }

    /// Ends for good, with a log that the next start need not check. False if nobody can tell what is safe of it.
    pub(crate) async fn close(&self) -> bool {
        let (done, closed) = oneshot::channel();
        self.calls.send(Call::Close { done }).await.is_ok() && closed.await.is_ok()
    }

    /// Gives up leadership before the node ends; returns when the other voters have heard of it, or soon.
    pub(crate) async fn resign(&self) {
        let (done, heard) = oneshot::channel();
        if self.calls.send(Call::Resign { done }).await.is_ok() {
            // A voter that cannot hear it will notice.
            let _ = timeout(&self.host, self.request_timeout, heard).await;
        }
    }
}

/// `snapshot` with the users and broker settings of the rest of the log, committed or not. A failed read is left to the
/// metadata task, which reads the same records.
fn with_access_of<H: Host>(log: &log::MetadataLog<H>, snapshot: &Image) -> Image {
    let (mut image, mut next) = (snapshot.clone(), snapshot.end);
    while next < log.end()
        && let Ok(batches) = log.read_committed(next, log.end())
        && let Some(last) = batches.last()
    {
        next = last.base.plus(last.records.len().max(1) as i64);
        let records = batches.iter().flat_map(|batch| &batch.records);
        records
            .filter(|one| matches!(one, Record::Security(_) | Record::BrokerConfig(_)))
            .for_each(|one| image.apply(one));
    }
    image
}

/// Opens the metadata log and takes part in the quorum from now on.
pub(crate) async fn open<H: Host>(
    config: &Config,
    directories: &DataDirectories,
    host: &H,
    dialer: Dialer<H>,
    initial_users: Vec<CredentialRecord>,
) -> Result<Metadata<H>, OpenError> {
    let free_space = Arc::new(FreeSpace::new(host.disk(), config.metadata_directory(), config.reserve_bytes_max));
    let Found { stored, state, voters, checkpoint } = recovery::find(config, host, &free_space).await?;
    let Stored { log, recovery, snapshots, snapshot, .. } = stored;
    log.witness_recovered(recovery);
    let mut image = Image::default();
    if let Some(content) = snapshot {
        applied::replace(host, &mut image, content.image);
    }
    let access_at_start = (!config.security.protocols.is_empty()).then(|| Arc::new(with_access_of(&log, &image)));
    let history = History::new(host, config, checkpoint, &log);
    let (marks, is_restored, end_at_start) = (history.marks(), history.is_restored.clone(), log.end());
    let state_path = state_file::path(config.metadata_directory());
    let configured = recovery::configured_voters(config);
    let positions = Positions::recovered(log.start(), log.end(), log.epochs(), snapshots.ids());
    let recovered = Recovered { state, log: positions, voters };
    let quorum_config = quorum::Config {
        id: config.node_id,
        directory: directories.metadata_id,
        election_timeout: config.quorum_election_timeout,
        fetch_timeout: config.quorum_fetch_timeout,
        planted: host.planted(),
    };
    // What an earlier life promised, and this one finds.
    host.witness(Event::EpochKept { epoch: state.epoch });
    if let Some(candidate) = state.voted_for {
        host.witness(Event::VoteCast { epoch: state.epoch, candidate });
    }
    host.witness(Event::QuorumJoined {
        voters: recovered.voters.current().ids().collect(),
        fetch_timeout_ms: u64::try_from(config.quorum_fetch_timeout.as_millis()).unwrap_or(u64::MAX),
    });
    let quorum = Quorum::new(quorum_config, recovered, host.now(), host.entropy());

    let cluster_id = string(&directories.cluster_id.0);
    // A quorum request that takes longer than the fetch timeout is useless.
    let peer_timeout = config.quorum_fetch_timeout.min(config.request_timeout);
    let newest = config.metadata_version_max;
    let (mut peers, completions) =
        Peers::new(host, config.node_id, dialer, newest, cluster_id.clone(), configured.clone(), peer_timeout);
    peers.set_level(image.metadata_version(), quorum.voters());
    for voter in configured.iter().chain(quorum.voters().iter()) {
        peers.set_endpoint(voter.id, &voter.endpoint);
    }
    let own = config.voter_endpoint();
    let (voters, voters_seen) = watch::channel(quorum.voters().clone());
    let (images, images_seen) = watch::channel(Arc::new(image.clone()));
    let leader = quorum.leader();
    let leader_at = leader.and_then(|leader| peers.endpoint(leader));
    let (leadership, leadership_seen) = watch::channel(Leadership { leader, leader_at, epoch: quorum.epoch() });
    let is_current = watch::Sender::new(false);
    let (failed, failed_seen) = watch::channel(None);
    let (calls, called) = mpsc::channel(CALLS_MAX);
    let settings = Settings {
        default_partitions: config.default_partitions,
        default_replication_factor: config.default_replication_factor,
        internal_topics: roles::controller::InternalTopics {
            groups_factor: config.groups.replication_factor,
            transactions_factor: config.transactions.replication_factor,
            transactions_in_sync_min: config.transactions.in_sync_min,
            shares_factor: config.shares.replication_factor,
            shares_in_sync_min: config.shares.in_sync_min,
        },
        session_timeout: config.broker_session_timeout,
        answers_after_sync: config.flush_policy == FlushPolicy::Commit,
        topic_defaults: config.topic_defaults.clone(),
        consumer_timers: config.groups.consumer_timers(),
        share_timers: config.shares.timers(),
        leader_imbalance: config.auto_leader_rebalance.then_some(LeaderImbalance {
            check_interval: config.leader_imbalance_check_interval,
            percentage_max: config.leader_imbalance_percentage,
        }),
        metadata_version_max: newest,
        initial_users,
        planted: host.planted(),
    };
    let sync_began = Arc::new(Mutex::new(None));
    let task = MetadataTask::new(Parts {
        sync_began: sync_began.clone(),
        host: host.clone(),
        node_id: config.node_id,
        settings,
        state_path,
        state,
        quorum,
        log,
        snapshots,
        history,
        image,
        peers,
        own,
        configured,
        voters,
        images,
        is_current: is_current.clone(),
        is_broker: config.is_broker,
        leadership,
    });
    Ok(Metadata {
        host: host.clone(),
        node_id: config.node_id,
        cluster_id,
        marks,
        is_restored,
        sync_began,
        voters: voters_seen,
        request_timeout: config.request_timeout,
        calls,
        images: images_seen,
        is_current,
        leadership: leadership_seen,
        failed: failed_seen,
        free_space,
        end_at_start,
        access_at_start,
        _task: Arc::new(spawn(host, task.run(called, completions, failed))),
    })
}
