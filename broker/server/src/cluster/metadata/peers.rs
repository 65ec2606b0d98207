//! One task for each other member of the quorum. It sends one request at a time, so that a slow or dead peer delays no
//! other.
//!
//! A newer request to the same peer replaces the one in flight, which is obsolete by then (a fetch after an election, a
//! pre-vote after a vote). The newer request must not wait behind one to a peer that cannot be reached.
//!
//! If the configuration and the log have different addresses for a peer, either may be the newer one, so the task tries
//! them in turn.

use std::time::Duration;

use client::{CallError, Channel};
use host::{Host, Task, buggify, spawn};
use model::sorted::SortedMap;
use model::{BrokerId, Bug, Endpoint, MetadataVersion};
use protocol::messages::{AnyRequest, StrBytes};
use roles::controller::RecordError;
use roles::quorum::{Body, Request, RequestId, VoterSet};
use tokio::sync::{mpsc, watch};

use super::history::NOT_RESTORED_TAG;
use super::mark::CommitMark;
use super::wire::{self, PeerRequest, QuorumResponse, VotersError, WireError};
use crate::cluster::dialer::{Dialer, Purpose};

/// Requests that wait for a peer's task to look at them; it does so whenever it runs.
const QUEUE_LENGTH_MAX: usize = 64;

/// How the request `id` to `from` ended.
pub(super) struct Completion {
    pub(super) id: RequestId,
    pub(super) from: BrokerId,
    pub(super) outcome: Outcome,
    /// The peer leads, has sent records, and says that its log is not a restored backup.
    pub(super) is_from_live_quorum: bool,
}

/// The result of a request to a peer.
pub(super) enum Outcome {
    Response(QuorumResponse),
    /// The request failed, timed out or was replaced.
    Failed,
    /// The peer refused the connection.
    Refused,
    /// A required record that this release cannot read. It takes effect once appended, committed or not.
    TooNew(RecordError),
}

/// The other members of the quorum, as far as it is known where they listen.
pub(super) struct Peers<H: Host> {
    host: H,
    /// This node.
    id: BrokerId,
    dialer: Dialer<H>,
    /// What this program knows.
    newest: MetadataVersion,
    /// What all of them know.
    level: MetadataVersion,
    cluster_id: StrBytes,
    configured: VoterSet,
    timeout: Duration,
    completions: mpsc::Sender<Completion>,
    handles: SortedMap<BrokerId, PeerHandle>,
}

struct Queued {
    id: RequestId,
    level: MetadataVersion,
    request: PeerRequest,
}

/// The handle of a peer's task. Dropping it ends the task.
struct PeerHandle {
    endpoint: Endpoint,
    /// Where it last responded: there, or at its configured address.
    responds_at: watch::Receiver<Endpoint>,
    queue: mpsc::Sender<Queued>,
    _task: Task,
}

impl<H: Host> Peers<H> {
    /// Starts without peers. Completions arrive on the receiver; a request fails after `timeout`.
    pub(super) fn new(
        host: &H,
        id: BrokerId,
        dialer: Dialer<H>,
        newest: MetadataVersion,
        cluster_id: StrBytes,
        configured: VoterSet,
        timeout: Duration,
    ) -> (Peers<H>, mpsc::Receiver<Completion>) {
        let (completions, received) = mpsc::channel(QUEUE_LENGTH_MAX);
        let level = MetadataVersion::OLDEST;
        let peers = Peers {
            host: host.clone(),
            id,
            dialer,
            newest,
            level,
            cluster_id,
            configured,
            timeout,
            completions,
            handles: SortedMap::new(),
        };
        (peers, received)
    }

    /// Sets the metadata version, which decides the request versions. After a restart the node does not know the
    /// committed version yet, but voters with directory ids prove one that has them; and a voter that did not send its
    /// directory id would not be counted.
    pub(super) fn set_level(&mut self, level: MetadataVersion, voters: &VoterSet) {
        let have_directory_ids = voters.iter().any(|voter| voter.directory.is_some());
        if have_directory_ids && !level.has_voters() {
            model::reached!("voters proved a level of the metadata that this node had not heard of");
        }
        self.level = if have_directory_ids { level.max(MetadataVersion::VOTERS) } else { level };
    }

    /// Sets the endpoint of a peer. Requests sent to its previous endpoint get no response.
    pub(super) fn set_endpoint(&mut self, id: BrokerId, endpoint: &Endpoint) {
        let is_known = |handle: &PeerHandle| handle.endpoint == *endpoint || *handle.responds_at.borrow() == *endpoint;
        if id == self.id || self.handles.get(&id).is_some_and(is_known) {
            return;
        }
        let configured = self.configured.get(id).map(|voter| voter.endpoint.clone());
        let other =
            configured.filter(|other| other != endpoint && !self.host.planted().has(Bug::VotersOnlyAtOldAddresses));
        let (responded, responds_at) = watch::channel(endpoint.clone());
        let (sender, queue) = mpsc::channel(QUEUE_LENGTH_MAX);
        let peer = Peer {
            host: self.host.clone(),
            id,
            endpoints: std::iter::once(endpoint.clone()).chain(other).collect(),
            responded,
            dialer: self.dialer.clone(),
            newest: self.newest,
            timeout: self.timeout,
            channel: None,
            is_not_restored: false,
            completions: self.completions.clone(),
        };
        let task = spawn(&self.host, peer.run(queue));
        self.handles.insert(id, PeerHandle { endpoint: endpoint.clone(), responds_at, queue: sender, _task: task });
    }

    /// Forgets the peers for which `keeps` returns false.
    pub(super) fn retain(&mut self, keeps: impl Fn(BrokerId) -> bool) {
        self.handles.retain(|id, _| keeps(*id));
    }

    /// Where a peer listens.
    pub(super) fn endpoint(&self, id: BrokerId) -> Option<Endpoint> {
        self.handles.get(&id).map(|handle| handle.responds_at.borrow().clone())
    }

    /// False if the request cannot be sent at all; else a [`Completion`] will come. `leader_at`: see [`wire::request`].
    pub(super) fn send(
        &self,
        id: RequestId,
        to: BrokerId,
        request: Request,
        leader_at: Option<&Endpoint>,
        mark: CommitMark,
    ) -> bool {
        let level = self.level;
        let mut request = wire::request(&self.cluster_id, level, to, request, leader_at);
        if let PeerRequest::Fetch(fetch) = &mut request {
            mark.attach_to(fetch);
        }
        let queued = Queued { id, level, request };
        self.handles.get(&to).is_some_and(|handle| handle.queue.try_send(queued).is_ok())
    }
}

struct Peer<H: Host> {
    host: H,
    id: BrokerId,
    /// The next connection goes to the first one.
    endpoints: Vec<Endpoint>,
    responded: watch::Sender<Endpoint>,
    dialer: Dialer<H>,
    newest: MetadataVersion,
    timeout: Duration,
    channel: Option<Channel<H>>,
    /// What the last response to a fetch said.
    is_not_restored: bool,
    completions: mpsc::Sender<Completion>,
}

/// One request to a voter.
struct Call<'a, H: Host> {
    dialer: &'a Dialer<H>,
    channel: &'a mut Channel<H>,
    endpoint: &'a Endpoint,
    timeout: Duration,
}

impl<H: Host> Call<'_, H> {
    async fn send<R: AnyRequest + Sync>(self, version: i16, request: &R) -> Result<R::Response, CallError> {
        if buggify!(self.dialer.host, "a request to a voter arrived after its retry", 0.02) {
            self.dialer.send_late(Purpose::Quorum, self.endpoint.clone(), version, request);
            return Err(CallError::Closed);
        }
        self.channel.call(version, request, self.timeout).await
    }
}

impl<H: Host> Peer<H> {
    async fn run(mut self, mut queue: mpsc::Receiver<Queued>) {
        let mut next = queue.recv().await;
        while let Some(Queued { id, level, request }) = next.take() {
            let outcome = tokio::select! {
                biased;
                newer = queue.recv() => {
                    model::reached!("a request to a voter was overtaken by a newer one");
                    next = newer;
                    Outcome::Failed
                }
                outcome = self.call(level, request) => match outcome {
                    Outcome::Response(_) if buggify!(self.host, "a voter's answer was lost", 0.05) => Outcome::Failed,
                    outcome => outcome,
                }
            };
            let has_records =
                matches!(&outcome, Outcome::Response(one) if matches!(one.response.body, Body::Records { .. }));
            let is_from_live_quorum = has_records && self.is_not_restored;
            if self.completions.send(Completion { id, from: self.id, outcome, is_from_live_quorum }).await.is_err() {
                return;
            }
            if next.is_none() {
                next = queue.recv().await;
            }
        }
    }

    async fn call(&mut self, level: MetadataVersion, request: PeerRequest) -> Outcome {
        // Taken out, so that a call that is overtaken leaves no channel with an answer still to come.
        let open = self.channel.take().and_then(|mut channel| channel.is_open().then_some(channel));
        // Until this one responds, the next call uses the other address: this call may be overtaken while it connects.
        let endpoint = self.endpoints[0].clone();
        self.endpoints.rotate_left(1);
        let channel = match open {
            Some(channel) => Ok(channel),
            None => self.dialer.connect(Purpose::Quorum, &endpoint, self.timeout).await,
        };
        let mut channel = match channel {
            Ok(channel) => channel,
            Err(error) => {
                tracing::debug!(peer = %self.id, %error, "cannot connect to a voter");
                let is_gone = matches!(error, CallError::Refused(_)) && *self.responded.borrow() == endpoint;
                return if is_gone { Outcome::Refused } else { Outcome::Failed };
            }
        };
        let (newest, version) = (self.newest, wire::version_at(level));
        let call = Call { dialer: &self.dialer, channel: &mut channel, endpoint: &endpoint, timeout: self.timeout };
        let response = match request {
            PeerRequest::Vote(request) => {
                call.send(wire::VOTE_VERSION, &request).await.map(|response| wire::parse_vote_response(&response))
            }
            PeerRequest::BeginEpoch(request) => {
                call.send(version, &request).await.map(|response| wire::parse_begin_response(&response))
            }
            PeerRequest::EndEpoch(request) => {
                call.send(version, &request).await.map(|response| wire::parse_end_response(&response))
            }
            PeerRequest::Fetch(request) => {
                let response = call.send(wire::fetch_version(&request), &request).await;
                self.is_not_restored =
                    response.as_ref().is_ok_and(|one| one.unknown_tagged_fields.contains_key(&NOT_RESTORED_TAG));
                response.map(|response| wire::parse_fetch_response(response, newest))
            }
            PeerRequest::FetchSnapshot(request) => {
                call.send(version, &request).await.map(wire::parse_fetch_snapshot_response)
            }
        };
        match response {
            Ok(Ok(response)) => {
                self.channel = Some(channel);
                self.endpoints.rotate_right(1);
                self.responded.send_replace(endpoint);
                Outcome::Response(response)
            }
            Ok(Err(WireError::Voters(VotersError::Record(record)))) => Outcome::TooNew(record),
            Ok(Err(error)) => {
                tracing::warn!(peer = %self.id, %endpoint, %error, "cannot use a voter's response");
                Outcome::Failed
            }
            Err(error) => {
                tracing::debug!(peer = %self.id, %error, "a request to a voter failed");
                Outcome::Failed
            }
        }
    }
}
