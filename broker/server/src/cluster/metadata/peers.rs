//! One task for each other member of the quorum: sends it one request at a time, so that a peer that is slow or gone holds nobody else up.
//!
//! A newer request to the same peer takes the place of the one under way: whatever that one was about has been overtaken (a fetch by
//! an election, a pre-vote by a vote), and a peer that cannot be reached must not make the news wait behind it.
//!
//! If the configuration has another address for a peer than the log, nothing says which is newer: the task tries them in turn.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{CallError, Channel};
use host::{Host, Task, buggify, spawn};
use model::{BrokerId, Bug, Endpoint, MetadataVersion};
use protocol::messages::StrBytes;
use roles::controller::RecordError;
use roles::quorum::{Request, RequestId, VoterSet};
use tokio::sync::{mpsc, watch};

use super::mark::CommitMark;
use super::wire;
use super::wire::{Answered, PeerRequest, VotersError, WireError};
use crate::cluster::dialer::{Dialer, Purpose};

/// Requests that wait for a peer's task to look at them; it does so whenever it runs.
const QUEUE_LENGTH_MAX: usize = 64;

/// How the request `id` to `from` ended.
pub(super) struct Answer {
    pub(super) id: RequestId,
    pub(super) from: BrokerId,
    pub(super) told: Told,
}

/// What a peer told.
pub(super) enum Told {
    Answer(Answered),
    /// There is no answer to be had.
    Nothing,
    /// Nobody listens there.
    Refused,
    /// A record that this program does not know, where it must: whoever has it goes by it, committed or not.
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
    answers: mpsc::Sender<Answer>,
    reached: BTreeMap<BrokerId, Reached>,
}

struct Question {
    id: RequestId,
    level: MetadataVersion,
    request: PeerRequest,
}

/// A peer's task, which ends with this.
struct Reached {
    endpoint: Endpoint,
    /// Where it last responded: there, or at its configured address.
    responds_at: watch::Receiver<Endpoint>,
    queue: mpsc::Sender<Question>,
    _task: Task,
}

impl<H: Host> Peers<H> {
    /// Nobody is known yet; answers come out of the receiver. A request fails after `timeout`.
    pub(super) fn new(
        host: &H,
        id: BrokerId,
        dialer: Dialer<H>,
        newest: MetadataVersion,
        cluster_id: StrBytes,
        configured: VoterSet,
        timeout: Duration,
    ) -> (Peers<H>, mpsc::Receiver<Answer>) {
        let (answers, received) = mpsc::channel(QUEUE_LENGTH_MAX);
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
            answers,
            reached: BTreeMap::new(),
        };
        (peers, received)
    }

    /// Everybody knows metadata of this level, and the requests that came with it. Before a node that was started again knows what is
    /// committed, voters that are told apart by their disks prove a level: without saying which disk it has no voter would count.
    pub(super) fn speak(&mut self, level: MetadataVersion, voters: &VoterSet) {
        let are_told_apart = voters.iter().any(|voter| voter.directory.is_some());
        if are_told_apart && !level.has_voters() {
            model::reached!("voters proved a level of the metadata that this node had not heard of");
        }
        self.level = if are_told_apart { level.max(MetadataVersion::VOTERS) } else { level };
    }

    /// This peer listens there from now on. What was asked of it elsewhere has no answer.
    pub(super) fn reach(&mut self, id: BrokerId, endpoint: &Endpoint) {
        let is_known = |reached: &Reached| reached.endpoint == *endpoint || *reached.responds_at.borrow() == *endpoint;
        if id == self.id || self.reached.get(&id).is_some_and(is_known) {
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
            answers: self.answers.clone(),
        };
        let task = spawn(&self.host, peer.run(queue));
        self.reached.insert(id, Reached { endpoint: endpoint.clone(), responds_at, queue: sender, _task: task });
    }

    /// Forgets whoever is not to be kept.
    pub(super) fn retain(&mut self, keeps: impl Fn(BrokerId) -> bool) {
        self.reached.retain(|id, _| keeps(*id));
    }

    /// Where a peer listens.
    pub(super) fn endpoint(&self, id: BrokerId) -> Option<Endpoint> {
        self.reached.get(&id).map(|reached| reached.responds_at.borrow().clone())
    }

    /// False if the request cannot be sent at all; else an [`Answer`] will come. `leader_at`: see [`wire::request`].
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
        let question = Question { id, level, request };
        self.reached.get(&to).is_some_and(|reached| reached.queue.try_send(question).is_ok())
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
    answers: mpsc::Sender<Answer>,
}

impl<H: Host> Peer<H> {
    async fn run(mut self, mut queue: mpsc::Receiver<Question>) {
        let mut next = queue.recv().await;
        while let Some(Question { id, level, request }) = next.take() {
            let told = tokio::select! {
                biased;
                newer = queue.recv() => {
                    model::reached!("a request to a voter was overtaken by a newer one");
                    next = newer;
                    Told::Nothing
                }
                told = self.call(level, request) => match told {
                    Told::Answer(_) if buggify!(self.host, "a voter's answer was lost", 0.05) => Told::Nothing,
                    told => told,
                }
            };
            if self.answers.send(Answer { id, from: self.id, told }).await.is_err() {
                return;
            }
            if next.is_none() {
                next = queue.recv().await;
            }
        }
    }

    async fn call(&mut self, level: MetadataVersion, request: PeerRequest) -> Told {
        // Taken out, so that a call that is overtaken leaves no channel with an answer still to come.
        let open = self.channel.take().and_then(|mut channel| channel.is_open().then_some(channel));
        // Until this one has responded, the next call is for the other address: this call may be overtaken while it connects.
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
                return if is_gone { Told::Refused } else { Told::Nothing };
            }
        };
        let (timeout, newest) = (self.timeout, self.newest);
        let answer = match request {
            PeerRequest::Vote(request) => {
                channel.call(wire::VOTE_VERSION, &request, timeout).await.map(|answer| wire::vote_answered(&answer))
            }
            PeerRequest::BeginEpoch(request) => channel
                .call(wire::version_at(level), &request, timeout)
                .await
                .map(|answer| wire::begin_answered(&answer)),
            PeerRequest::EndEpoch(request) => {
                channel.call(wire::version_at(level), &request, timeout).await.map(|answer| wire::end_answered(&answer))
            }
            PeerRequest::Fetch(request) => {
                let version = wire::fetch_version(&request);
                channel.call(version, &request, timeout).await.map(|answer| wire::fetch_answered(answer, newest))
            }
            PeerRequest::FetchSnapshot(request) => {
                channel.call(wire::version_at(level), &request, timeout).await.map(wire::fetch_snapshot_answered)
            }
        };
        match answer {
            Ok(Ok(response)) => {
                self.channel = Some(channel);
                self.endpoints.rotate_right(1);
                self.responded.send_replace(endpoint);
                Told::Answer(response)
            }
            Ok(Err(WireError::Voters(VotersError::Record(record)))) => Told::TooNew(record),
            Ok(Err(error)) => {
                tracing::warn!(peer = %self.id, %endpoint, %error, "cannot use a voter's response");
                Told::Nothing
            }
            Err(error) => {
                tracing::debug!(peer = %self.id, %error, "a request to a voter failed");
                Told::Nothing
            }
        }
    }
}
