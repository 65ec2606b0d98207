//! The task that owns this node's metadata state: quorum, controller and log.
//!
//! ```text
//!   calls, peers' responses, completed syncs, time ──▶ Quorum::step ──▶ outputs ──▶ log, disk, peers, replies
//!                                     commands ──▶ Controller::step ──▶ records ──▶ log
//!                                                        high watermark ──▶ image ──▶ the rest of the node
//! ```

mod writes;

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use host::{Host, buggify};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Bug, Endpoint, Event, LeaderEpoch, MetadataVersion, Offset, PartitionId, SnapshotId, Time};
use parking_lot::Mutex;
use roles::controller::{Command, FeatureLevel, Image, Record, RegisteredSettings, Settings};
use roles::quorum::{
    Body, ChangeRefusal, Input, Output, Quorum, QuorumState, Refusal, Request, RequestId, Response, Standing, Ticket,
    VoterSet,
};
use storage::{StorageError, SyncedTo};
use tokio::sync::{mpsc, oneshot, watch};

use super::active::{self, Active, Submitter};
use super::call::{Call, Leadership, TaskFailure};
use super::history::History;
use super::log::{MetadataLog, ReadError};
use super::mark::CommitMark;
use super::peers::{Completion, Outcome, Peers};
use super::snapshots::{Done, Snapshots};
use super::wire::QuorumResponse;
use super::{SubmitError, applied};
use crate::failure::Failure;

/// However quiet it is, the task looks around so often.
const IDLE_MAX: Duration = Duration::from_secs(3600);

type InFlight<T> = Option<Pin<Box<dyn Future<Output = T> + Send>>>;
/// Something that is done to the log's directory.
pub(super) type Work<T> = Pin<Box<dyn Future<Output = Result<T, StorageError>> + Send>>;
type Persisted = io::Result<(u64, QuorumState)>;

pub(super) struct MetadataTask<H: Host> {
    host: H,
    node_id: BrokerId,
    settings: Settings,
    state_path: String,
    quorum: Quorum,
    log: MetadataLog<H>,
    /// Committed metadata.
    image: Image,
    active: Option<Active>,
    peers: Peers<H>,
    /// Where this node listens.
    own: Endpoint,
    /// Where everybody begins to look: whom one finds there nobody needs to be told of.
    configured: VoterSet,
    voters: watch::Sender<VoterSet>,
    replies: SortedMap<Ticket, oneshot::Sender<QuorumResponse>>,
    changing: SortedMap<Ticket, oneshot::Sender<Result<(), ChangeRefusal>>>,
    next_ticket: u64,
    snapshots: Snapshots<H>,
    history: History<H>,
    checkpointing: InFlight<()>,
    syncing: InFlight<Result<SyncedTo, StorageError>>,
    sync_began: Arc<Mutex<Option<Time>>>,
    /// What is done to the snapshots, one thing at a time.
    snapshotting: InFlight<Result<Done, StorageError>>,
    /// A snapshot that is all here, and waits until that is done.
    to_install: Option<SnapshotId>,
    /// A snapshot was added, so older ones may have to be deleted.
    may_prune: bool,
    persisting: InFlight<Persisted>,
    /// The newest state that nobody writes yet.
    to_persist: Option<(u64, QuorumState)>,
    /// What was last witnessed of the state on disk.
    kept: (LeaderEpoch, Option<BrokerId>),
    resigning: Option<(oneshot::Sender<()>, SortedSet<RequestId>)>,
    closing: Option<oneshot::Sender<()>>,
    images: watch::Sender<Arc<Image>>,
    is_current: watch::Sender<bool>,
    is_broker: bool,
    leadership: watch::Sender<Leadership>,
}

/// What a task is made of.
pub(super) struct Parts<H: Host> {
    pub(super) host: H,
    pub(super) node_id: BrokerId,
    pub(super) settings: Settings,
    pub(super) state_path: String,
    /// What is on disk.
    pub(super) state: QuorumState,
    pub(super) quorum: Quorum,
    pub(super) log: MetadataLog<H>,
    pub(super) snapshots: Snapshots<H>,
    pub(super) history: History<H>,
    pub(super) image: Image,
    pub(super) peers: Peers<H>,
    pub(super) own: Endpoint,
    pub(super) configured: VoterSet,
    pub(super) voters: watch::Sender<VoterSet>,
    pub(super) images: watch::Sender<Arc<Image>>,
    pub(super) is_current: watch::Sender<bool>,
    pub(super) sync_began: Arc<Mutex<Option<Time>>>,
    pub(super) is_broker: bool,
    pub(super) leadership: watch::Sender<Leadership>,
}

impl<H: Host> MetadataTask<H> {
    pub(super) fn new(parts: Parts<H>) -> MetadataTask<H> {
        MetadataTask {
            host: parts.host,
            node_id: parts.node_id,
            settings: parts.settings,
            state_path: parts.state_path,
            quorum: parts.quorum,
            log: parts.log,
            image: parts.image,
            snapshots: parts.snapshots,
            history: parts.history,
            checkpointing: None,
            active: None,
            peers: parts.peers,
            own: parts.own,
            configured: parts.configured,
            voters: parts.voters,
            replies: SortedMap::new(),
            changing: SortedMap::new(),
            next_ticket: 0,
            syncing: None,
            sync_began: parts.sync_began,
            snapshotting: None,
            to_install: None,
            may_prune: false,
            persisting: None,
            to_persist: None,
            kept: (parts.state.epoch, parts.state.voted_for),
            resigning: None,
            closing: None,
            images: parts.images,
            is_current: parts.is_current,
            is_broker: parts.is_broker,
            leadership: parts.leadership,
        }
    }

    /// Runs until it is closed, until nobody calls any more, or until a failure that is noted in `failed`.
    pub(super) async fn run(
        mut self,
        calls: mpsc::Receiver<Call>,
        completions: mpsc::Receiver<Completion>,
        failed: watch::Sender<Option<Failure>>,
    ) {
        if let Err(failure) = self.serve(calls, completions).await {
            tracing::error!(error = %failure, "the metadata task failed; shutting down");
            let failure = if failure.is_from_newer_release() {
                model::reached!("a node stopped at metadata that it does not know");
                Failure::Release(failure.to_string())
            } else if matches!(failure, TaskFailure::OtherHistory(_)) {
                model::reached!("a node stopped rather than give up committed metadata");
                Failure::Refused(failure.to_string())
            } else {
                self.host.witness(Event::StorageFailed { partition: PartitionId::METADATA });
                Failure::Disk(failure.to_string())
            };
            failed.send_replace(Some(failure));
        }
    }

    async fn serve(
        &mut self,
        mut calls: mpsc::Receiver<Call>,
        mut completions: mpsc::Receiver<Completion>,
    ) -> Result<(), TaskFailure> {
        self.step(Input::Tick)?;
        while self.closing.is_none() {
            let deadline = self.deadline();
            tokio::select! {
                biased;
                done = finished(&mut self.syncing) => self.synced(done?)?,
                done = finished(&mut self.persisting) => self.persisted(done?)?,
                done = finished(&mut self.snapshotting) => self.snapshotted(done?)?,
                () = finished(&mut self.checkpointing) => self.checkpointing = None,
                Some(done) = completions.recv() => self.on_completion(done)?,
                call = calls.recv() => match call {
                    Some(call) => self.on_call(call)?,
                    None => return Ok(()),
                },
                () = self.host.sleep_until(deadline) => self.tick()?,
            }
        }
        self.close().await
    }

    /// What is under way to the disk is left where it is, as by a crash; the log is made safe.
    async fn close(&mut self) -> Result<(), TaskFailure> {
        // It may have won an election since it resigned, and a stalled data disk can keep the process alive for long.
        if self.quorum.is_leader() {
            self.host.witness(Event::QuorumUnattached { epoch: self.quorum.epoch() });
        }
        (self.syncing, self.persisting, self.snapshotting) = (None, None, None);
        let done = self.log.begin_close().run().await?;
        self.log.finish_sync(done);
        if self.checkpointing.take().is_some() || self.history.deadline().is_some() {
            self.history.write().await;
        }
        if let Some(done) = self.closing.take() {
            // The caller may have stopped waiting.
            let _ = done.send(());
        }
        Ok(())
    }

    fn deadline(&self) -> Time {
        let sessions = self.active.as_ref().and_then(Active::deadline);
        let snapshot = self.snapshots.deadline().filter(|_| self.snapshotting.is_none());
        let latest = self.host.now() + IDLE_MAX;
        let checkpoint = self.history.deadline().filter(|_| self.checkpointing.is_none());
        [sessions, snapshot, checkpoint]
            .into_iter()
            .flatten()
            .chain([self.quorum.deadline(), latest])
            .min()
            .unwrap_or(latest)
    }

    fn synced(&mut self, done: SyncedTo) -> Result<(), TaskFailure> {
        (self.syncing, *self.sync_began.lock()) = (None, None);
        let end = self.log.finish_sync(done);
        self.step(Input::LogSynced { end })
    }

    fn persisted(&mut self, (version, state): (u64, QuorumState)) -> Result<(), TaskFailure> {
        self.persisting = None;
        let (epoch, vote) = std::mem::replace(&mut self.kept, (state.epoch, state.voted_for));
        if epoch < state.epoch {
            self.host.witness(Event::EpochKept { epoch: state.epoch });
        }
        if let Some(candidate) = state.voted_for.filter(|_| (epoch, vote) != self.kept) {
            self.host.witness(Event::VoteCast { epoch: state.epoch, candidate });
        }
        self.step(Input::StatePersisted { version })
    }

    fn snapshotted(&mut self, done: Done) -> Result<(), TaskFailure> {
        self.snapshotting = None;
        match done {
            Done::Taken { kept, digest, content } => {
                self.snapshots.taken(kept, digest, content);
                self.may_prune = true;
                self.step(Input::SnapshotTaken { snapshot: kept.snapshot })
            }
            Done::NotTaken => Ok(()),
            Done::StartKept { to, start } => {
                self.log.finish_start(start)?;
                self.snapshots.forget_below(to.end);
                self.step(Input::LogStartMoved { to })
            }
            Done::Stored { kept, content, checksum, start } => {
                self.log.finish_reset(start)?;
                self.snapshots.installed(kept, &content, checksum);
                applied::replace(&self.host, &mut self.image, content.image);
                self.history.installed(&self.image, self.quorum.epoch());
                self.peers.set_level(self.image.metadata_version(), &self.voters.borrow());
                self.images.send_replace(Arc::new(self.image.clone()));
                let voters = self.image.voters.as_deref().cloned();
                self.step(Input::SnapshotInstalled { snapshot: kept.snapshot, end: self.log.end(), voters })
            }
            Done::Refused(snapshot) => self.step(Input::SnapshotRefused { snapshot }),
            Done::TooNew(why) => Err(TaskFailure::SnapshotTooNew(why)),
        }
    }

    fn on_completion(&mut self, completion: Completion) -> Result<(), TaskFailure> {
        let Completion { id, from, outcome, is_from_live_quorum } = completion;
        if is_from_live_quorum {
            self.history.end_restore();
        }
        self.on_resignation_response(id);
        match outcome {
            Outcome::Response(received) if received.response.body == Body::Refused(Refusal::OtherHistory) => {
                Err(self.other_history())
            }
            Outcome::Response(QuorumResponse { response, leader_at }) => {
                self.learn_leader(response.leader, leader_at);
                self.publish_leader_endpoint();
                let committed = if let Body::Records { high_watermark, .. } = response.body {
                    high_watermark
                } else {
                    Offset::ZERO
                };
                self.step(Input::Answered { id, from, response })?;
                // A broker waits for its registration instead.
                if !self.is_broker && self.has_applied_all_of(committed) {
                    self.set_current();
                }
                Ok(())
            }
            Outcome::Refused if self.settings.topic_defaults.added.has_fast_failure_detection => {
                self.step(Input::Refused { id })
            }
            Outcome::Failed | Outcome::Refused => self.step(Input::Failed { id }),
            // It can neither store that record nor claim later ones, so it reports why instead of blocking the others.
            Outcome::TooNew(record) => Err(ReadError::Record(record).into()),
        }
    }

    fn on_call(&mut self, call: Call) -> Result<(), TaskFailure> {
        match call {
            Call::Request { request, leader_at, mark, respond_to } => {
                let ticket = self.next_ticket();
                self.replies.insert(ticket, respond_to);
                if self.leads_without(mark)? {
                    let body = Body::Refused(Refusal::OtherHistory);
                    self.reply(ticket, Response { epoch: self.quorum.epoch(), leader: Some(self.node_id), body });
                    return Ok(());
                }
                if let Request::BeginEpoch(begin) = &request
                    && self.quorum.epoch() <= begin.epoch
                {
                    self.learn_leader(Some(begin.leader), leader_at);
                }
                self.step(Input::Request { ticket, request })
            }
            Call::Contains { mark, respond_to } => {
                // The caller may be gone.
                let _ = respond_to.send(self.contains(mark)?);
                Ok(())
            }
            Call::Describe { respond_to } => {
                let now = self.host.now();
                // The caller may have stopped waiting.
                let _ = respond_to.send(self.quorum.describe(now).map(|description| (description, now)));
                Ok(())
            }
            Call::Submit { command, settings, submitter } => self.submit(&command, settings, submitter),
            Call::ChangeVoters { respond_to, .. } if !self.may_change_voters() => {
                // The caller may have stopped waiting.
                let _ = respond_to.send(Err(ChangeRefusal::BelowLevel));
                Ok(())
            }
            Call::ChangeVoters { change, respond_to } => {
                let ticket = self.next_ticket();
                self.changing.insert(ticket, respond_to);
                self.step(Input::ChangeVoters { ticket, change })
            }
            Call::Resign { done } => {
                self.resigning = Some((done, SortedSet::new()));
                self.step(Input::Resign)?;
                if self.resigning.as_ref().is_some_and(|(_, unacked)| unacked.is_empty()) {
                    self.resigning = None;
                }
                Ok(())
            }
            Call::Close { done } => {
                self.closing = Some(done);
                Ok(())
            }
        }
    }

    fn contains(&self, mark: CommitMark) -> Result<bool, StorageError> {
        self.log.contains(mark, self.image.history())
    }

    /// Does this node lead without a committed batch that a leader of its epoch must have?
    fn leads_without(&self, mark: CommitMark) -> Result<bool, StorageError> {
        let own = self.history.mark();
        if !self.quorum.is_leader() || (mark.end, mark.checksum) == (own.end, own.checksum) {
            return Ok(false);
        }
        let must_have_it = mark.epoch <= self.quorum.epoch() || mark.is_of_another_history(self.image.history());
        Ok(must_have_it && !self.contains(mark)?)
    }

    fn check_own_mark(&self) -> Result<(), TaskFailure> {
        if self.contains(self.history.mark())? { Ok(()) } else { Err(self.other_history()) }
    }

    fn other_history(&self) -> TaskFailure {
        TaskFailure::OtherHistory(self.history.mark().end)
    }

    /// Can metadata of the cluster's level tell who votes? Whoever does not lead asks nobody.
    fn may_change_voters(&self) -> bool {
        let level = self.active.as_ref().map(|active| active.image().metadata_version());
        level.is_none_or(MetadataVersion::has_voters) || self.host.planted().has(Bug::NewerRecordsBelowLevel)
    }

    fn next_ticket(&mut self) -> Ticket {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        ticket
    }

    /// Records the endpoint of a leader that the known voters may not give: it is not one of them, or it has moved.
    fn learn_leader(&mut self, leader: Option<BrokerId>, at: Option<Endpoint>) {
        let (Some(leader), Some(at)) = (leader, at) else { return };
        let known = self.quorum.voters();
        if !known.contains(leader) {
            let leads = self.quorum.leader();
            let configured = &self.configured;
            self.peers.retain(|id| known.contains(id) || configured.contains(id) || leads == Some(id));
        }
        self.peers.set_endpoint(leader, &at);
        self.publish_leader_endpoint();
    }

    fn publish_leader_endpoint(&self) {
        self.leadership.send_if_modified(|known| {
            let leader_at = known.leader.and_then(|leader| self.endpoint(leader));
            let is_new = leader_at != known.leader_at;
            known.leader_at = leader_at;
            is_new
        });
    }

    /// Where `leader` listens, for those whom neither the configured voters nor those of the log lead there.
    fn where_to_find(&self, leader: Option<BrokerId>) -> Option<Endpoint> {
        let leader = leader?;
        let at = self.endpoint(leader)?;
        let matches_voter_set = self.quorum.voters().get(leader).is_none_or(|voter| voter.endpoint == at);
        if self.configured.contains(leader) && matches_voter_set { None } else { Some(at) }
    }

    fn endpoint(&self, id: BrokerId) -> Option<Endpoint> {
        if id == self.node_id { Some(self.own.clone()) } else { self.peers.endpoint(id) }
    }

    fn tick(&mut self) -> Result<(), TaskFailure> {
        self.step(Input::Tick)?;
        match self.active.as_ref().and_then(|active| active.due(self.host.now())) {
            Some(command) => self.submit(&command, RegisteredSettings::default(), None),
            None => Ok(()),
        }
    }

    /// Decides, appends; the answer follows when it is committed.
    fn submit(
        &mut self,
        command: &Command,
        settings: RegisteredSettings,
        submitter: Submitter,
    ) -> Result<(), TaskFailure> {
        let Some(active) = &mut self.active else {
            active::respond(submitter, Err(SubmitError::NotController));
            return Ok(());
        };
        assert!(active.end() == self.log.end(), "the controller decides over all that is in the log");
        let records = active.decide(self.host.now(), self.host.entropy(), (command, settings), submitter);
        if records.is_empty() {
            active.respond_committed(self.image.end);
            return Ok(());
        }
        match self.log.append(self.quorum.epoch(), &records) {
            Ok(()) => self.step(Input::Appended { end: self.log.end() }),
            // The controller is ahead of its log, and another node's disk may have free space.
            Err(error) if error.is_for_want() => {
                tracing::error!(%error, "cannot append to the metadata log; resigning as leader");
                self.step(Input::Resign)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Steps the quorum and does what it says, until nothing follows.
    fn step(&mut self, input: Input) -> Result<(), TaskFailure> {
        let mut inputs = VecDeque::from([input]);
        let mut outputs = Vec::new();
        while let Some(input) = inputs.pop_front() {
            self.quorum.step(self.host.now(), self.chance(), input, &mut outputs);
            for output in outputs.drain(..) {
                self.perform(output, &mut inputs)?;
            }
        }
        assert!(self.quorum.log_end() == self.log.end(), "the quorum counts what the log has");
        self.start_pending_io();
        // All of the log is committed, and the first record of this leader's epoch with it: nobody else decides now.
        if self.active.is_none() && self.quorum.is_leader() && self.image.end == self.log.end() {
            self.active = Some(Active::new(self.settings.clone(), self.image.clone(), self.host.now()));
            self.submit(&Command::TakeOver(self.history.take_over()), RegisteredSettings::default(), None)?;
        }
        // Not before the take-over is committed, which has the first users of a new cluster.
        if self.active.is_some() && !*self.is_current.borrow() && self.image.history().is_some() {
            self.set_current();
        }
        Ok(())
    }

    /// The high watermark of a new leader is outdated until it has passed a record of that leader's epoch.
    fn has_applied_all_of(&self, high_watermark: Offset) -> bool {
        let is_up_to_date = match self.log.epochs().epoch_at(high_watermark.plus(-1)) {
            Some(epoch) => epoch == self.quorum.epoch(),
            None => high_watermark == self.log.end(),
        };
        is_up_to_date && high_watermark <= self.image.end && self.image.history().is_some()
    }

    fn set_current(&self) {
        self.is_current.send_if_modified(|is_current| !std::mem::replace(is_current, true));
    }

    /// What timeouts are drawn from.
    fn chance(&self) -> u64 {
        let chance = self.host.entropy();
        if buggify!(self.host, "voters drew the same timeout", 0.5) { 0 } else { chance }
    }

    fn perform(&mut self, output: Output, inputs: &mut VecDeque<Input>) -> Result<(), TaskFailure> {
        match output {
            Output::PersistState { version, state } => self.to_persist = Some((version, state)),
            Output::Send { id, to, request } => {
                let is_resignation = matches!(request, Request::EndEpoch(_));
                let leads = matches!(request, Request::BeginEpoch(_)).then_some(self.node_id);
                let leader_at = self.where_to_find(leads);
                if !self.peers.send(id, to, request, leader_at.as_ref(), self.history.mark()) {
                    inputs.push_back(Input::Failed { id });
                } else if let Some((_, unacked)) = self.resigning.as_mut().filter(|_| is_resignation) {
                    unacked.insert(id);
                }
            }
            Output::Reply { ticket, response } => self.reply(ticket, response),
            Output::ReplyPiece { ticket, epoch, snapshot, position } => {
                let body = self.snapshots.piece(snapshot, position)?;
                self.reply(ticket, Response { epoch, leader: Some(self.node_id), body });
            }
            Output::KeepPiece { position, bytes } => self.snapshots.receive(position, &bytes),
            Output::InstallSnapshot { snapshot } => self.to_install = Some(snapshot),
            Output::VoteGranted { epoch, candidate } => self.host.witness(Event::VoteGranted { epoch, candidate }),
            Output::ReplyRecords { ticket, epoch, from, high_watermark } => {
                let records = self.log.read(from)?;
                let body = Body::Records { high_watermark, spans: Vec::new(), records };
                self.reply(ticket, Response { epoch, leader: Some(self.node_id), body });
            }
            Output::AppendLeaderChange { epoch } => {
                self.check_own_mark()?;
                self.log.append(epoch, &[self.first_of_epoch()])?;
            }
            Output::AppendVoters { epoch, voters } => {
                if let Some(active) = &mut self.active {
                    active.take_voters(&voters);
                }
                self.log.append_voters(epoch, voters)?;
            }
            Output::VotersChanged { voters } => self.change_voters(voters),
            Output::VotersChangeEnded { ticket, result } => {
                if let Some(respond_to) = self.changing.remove(&ticket) {
                    // The caller may have stopped waiting.
                    let _ = respond_to.send(result);
                }
            }
            Output::AppendFetched { records } => self.log.append_fetched(&records)?,
            Output::Truncate { to } => {
                // A leader of an earlier release does not look at marks.
                let mark = self.history.mark();
                if to < mark.end && self.contains(mark)? && !self.host.planted().has(Bug::ForeignMetadataAccepted) {
                    return Err(self.other_history());
                }
                self.log.truncate(to)?;
                inputs.push_back(Input::Truncated { end: self.log.end() });
            }
            Output::HighWatermark { to } => {
                let epoch = self.quorum.epoch();
                self.host.witness(Event::HighWatermarkAdvanced { partition: PartitionId::METADATA, epoch, to });
                self.apply(to)?;
            }
            Output::RoleChanged { epoch, standing } => self.change_role(epoch, standing),
            Output::BeganAnew => tracing::warn!(
                "this voter has lost its metadata and will not vote until it has caught up. If its disk is not \
                 mounted, stop this node, mount the disk and restart"
            ),
            Output::VotesAgain => tracing::info!("this voter has caught up with the metadata and votes again"),
            Output::IdInUse => tracing::error!(
                node = %self.node_id,
                "another process is voting with this node.id; give this node a unique id, or stop the other process"
            ),
            Output::CommittedIsMissing { high_watermark, .. } => return Err(TaskFailure::OtherHistory(high_watermark)),
        }
        Ok(())
    }

    /// The first record of a leader's epoch. That of a new cluster says which level its metadata is at.
    fn first_of_epoch(&self) -> Record {
        if self.log.end() == Offset::ZERO {
            Record::FeatureLevel(FeatureLevel::of(self.settings.metadata_version_max))
        } else {
            Record::NoOp
        }
    }

    fn reply(&mut self, ticket: Ticket, response: Response) {
        if let Some(respond_to) = self.replies.remove(&ticket) {
            let leader_at = self.where_to_find(response.leader);
            // The caller may have stopped waiting.
            let _ = respond_to.send(QuorumResponse { response, leader_at });
        }
    }

    /// By this node's log, others vote from now on.
    fn change_voters(&mut self, voters: VoterSet) {
        self.host.witness(Event::VotersChanged { voters: voters.ids().collect() });
        let leads = self.quorum.leader();
        self.peers.retain(|id| voters.contains(id) || self.configured.contains(id) || leads == Some(id));
        for voter in voters.iter() {
            self.peers.set_endpoint(voter.id, &voter.endpoint);
        }
        self.peers.set_level(self.image.metadata_version(), &voters);
        self.voters.send_replace(voters);
        self.publish_leader_endpoint();
    }

    /// Brings what is committed below `to` into the image, and to everybody.
    fn apply(&mut self, to: Offset) -> Result<(), TaskFailure> {
        let level = self.image.metadata_version();
        // A mark from before this start is checked when the log is committed up to it.
        let mark = self.history.mark();
        if self.image.end < mark.end && mark.end <= to {
            self.check_own_mark()?;
        }
        while self.image.end < to {
            for batch in self.log.read_committed(self.image.end, to)? {
                applied::apply(&self.host, &mut self.image, &batch);
                self.history.applied(&batch, &self.image, self.quorum.epoch());
                self.snapshots.applied(batch.bytes, batch.timestamp);
            }
        }
        if self.image.metadata_version() < level {
            self.snapshots.request_now();
        }
        self.peers.set_level(self.image.metadata_version(), &self.voters.borrow());
        self.images.send_replace(Arc::new(self.image.clone()));
        if let Some(active) = &mut self.active {
            active.respond_committed(self.image.end);
        }
        Ok(())
    }

    fn change_role(&mut self, epoch: LeaderEpoch, standing: Standing) {
        let leader = match standing {
            Standing::Leader => {
                self.host.witness(Event::QuorumLeader { epoch, log_end: self.log.end() });
                Some(self.node_id)
            }
            Standing::Follower(leader) => {
                self.host.witness(Event::QuorumFollower { epoch, leader });
                Some(leader)
            }
            Standing::Unattached => {
                self.host.witness(Event::QuorumUnattached { epoch });
                None
            }
        };
        if standing != Standing::Leader
            && let Some(active) = self.active.take()
        {
            active.abandon();
        }
        let leader_at = leader.and_then(|leader| self.endpoint(leader));
        self.leadership.send_replace(Leadership { leader, leader_at, epoch });
    }

    fn on_resignation_response(&mut self, id: RequestId) {
        if let Some((_, unacked)) = &mut self.resigning {
            unacked.remove(&id);
            if unacked.is_empty()
                && let Some((done, _)) = self.resigning.take()
            {
                // The node may have given up waiting.
                let _ = done.send(());
            }
        }
    }
}

/// The result of `operation`; never resolves if there is none.
async fn finished<T>(operation: &mut InFlight<T>) -> T {
    match operation {
        Some(operation) => operation.await,
        None => pending().await,
    }
}
