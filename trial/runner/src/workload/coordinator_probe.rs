//! A client that plays all members of a group, or all producers of a transactional id. It mostly does what a real
//! client would do next, and otherwise repeats a request, uses an old generation or epoch, or falls silent. It traces
//! each request and each response, which `coordinators respond as the protocol allows` judges.
//!
//! ```text
//! players   what to send next
//! wire      a request as Kafka's message, and its response as fields
//! ```

mod players;
mod wire;

use std::time::Duration;

use client::{CallError, Channel, ClientConfig, Cluster};
use evidence::audit::Audit;
use evidence::episode::{Call, DISCONNECTED, ERROR_CODE, Episode, Fields, NO_RESPONSE, Subject, failure};
use futures_util::stream::{FuturesUnordered, StreamExt};
use host::Host;
use model::{BrokerId, Endpoint, Time};
use parking_lot::Mutex;
use protocol::messages::{FindCoordinatorRequest, string};
use scenarios::Spec;
use sim::SimHost;

use self::players::Players;
use self::wire::Ids;
use super::WorkloadContext;
use crate::cluster::allowed_session_timeout;

/// The node that runs during the workload.
pub(crate) const NAME: &str = "coordinator probe";
/// The nodes that run side by side once the cluster has recovered.
pub(crate) const AFTER_FAULTS: [&str; 3] = ["classic group probe", "consumer group probe", "transaction probe"];
/// The longest episode.
pub(crate) const EPISODE: Duration = Duration::from_secs(7);

/// The rebalance timeout, and that of transactions.
const TIMEOUT: Duration = Duration::from_millis(1_500);
/// No request may wait so long while the coordinator is undisturbed, even on rare paths.
const RESPONSE_MAX: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(300);

#[derive(Clone, Copy)]
pub(crate) struct Pace {
    /// Between requests.
    interval: Duration,
    /// A coordinator that confuses the two timeouts of a member is late only with one of these.
    sessions: [Duration; 2],
}

impl Pace {
    pub(crate) fn of(scenario: &Spec) -> Option<Pace> {
        let sessions = [TIMEOUT * 2 / 3, TIMEOUT * 2].map(|wanted| allowed_session_timeout(scenario, wanted));
        Some(Pace { interval: scenario.traffic.coordinator_probe_every?.0, sessions })
    }
}

struct Probe {
    host: SimHost,
    /// Only for the addresses of the brokers.
    cluster: Cluster<SimHost>,
    /// The topic of the committed offsets.
    topic: String,
    episode: Episode,
    ids: Mutex<Ids>,
    idle: Mutex<Vec<(BrokerId, Channel<SimHost>)>>,
}

/// Plays episodes until `end`: about the subject of that place in [`AFTER_FAULTS`], or about any.
pub(crate) async fn run(host: SimHost, context: WorkloadContext, only: Option<usize>, pace: Pace, end: Time) {
    let Some(topic) = context.lasting_topic.clone() else { return };
    let config = ClientConfig { request_timeout: TIMEOUT, ..context.client(&host) };
    let cluster = Cluster::new(host.clone(), config);
    for number in (1..).take_while(|_| host.world_time() + TIMEOUT < end) {
        let subject = match only.unwrap_or([0, 0, 1, 2, 2][host.entropy() as usize % 5]) {
            0 => Subject::ClassicGroup,
            1 => Subject::ConsumerGroup,
            _ => Subject::Transaction { bumps_epoch: !host.entropy().is_multiple_of(3) },
        };
        let name = format!("{}-{number}", host.name().replace(' ', "-"));
        let session = pace.sessions[host.entropy() as usize % 2];
        let episode = Episode { subject, name, session, timeout: TIMEOUT };
        let (ids, idle) = Default::default();
        let probe = Probe { host: host.clone(), cluster: cluster.clone(), topic: topic.clone(), episode, ids, idle };
        let played = probe.play(pace.interval, end.min(host.world_time() + EPISODE));
        if host::timeout(&host, end.since(host.world_time()) + TIMEOUT, played).await != Ok(Some(())) {
            host.sleep(RETRY).await;
        }
    }
}

impl Probe {
    /// None if it ends early.
    async fn play(&self, interval: Duration, end: Time) -> Option<()> {
        let is_of_group = !matches!(self.episode.subject, Subject::Transaction { .. });
        // A coordinator that is still loading responds to heartbeats without judging them.
        let mut coordinators = [Some(self.find_coordinator(false).await?), None];
        let first = self.exchange(coordinators[0].clone()?, 0, &Call::OffsetFetch { require_stable: false }).await;
        Some(()).filter(|()| !is_indefinite(&first))?;
        self.host.note(Audit::EpisodeBegan(self.episode.clone()).into());
        let (mut players, mut open, mut ticket) = (Players::new(&self.host, &self.episode), FuturesUnordered::new(), 0);
        let mut next = self.host.now();
        while self.host.world_time() < end || !open.is_empty() {
            let may_send = self.host.world_time() < end && (open.is_empty() || players.may_overlap());
            tokio::select! {
                biased;
                Some((call, fields)) = open.next() => {
                    if is_indefinite(&fields) {
                        // The model does not follow a group to its next coordinator.
                        let is_lost = matches!(call, Call::TxnOffsetCommit { .. })
                            || is_of_group && fields != failure(DISCONNECTED);
                        Some(()).filter(|()| !is_lost)?;
                        coordinators = if is_of_group { coordinators } else { [None, None] };
                    }
                    players.learn(&call, &fields);
                }
                () = self.host.sleep_until(next), if may_send => {
                    next = self.host.now() + players.pause(interval);
                    let Some(call) = players.next() else { continue };
                    let of_transaction = call.is_for_transaction_coordinator();
                    let coordinator = &mut coordinators[usize::from(of_transaction)];
                    if coordinator.is_none() {
                        *coordinator = self.find_coordinator(of_transaction).await;
                    }
                    let Some(to) = coordinator.clone() else { continue };
                    ticket += 1;
                    open.push(self.call(to, ticket, call));
                }
            }
        }
        Some(())
    }

    async fn find_coordinator(&self, of_transaction: bool) -> Option<(BrokerId, Endpoint)> {
        if self.cluster.brokers().is_empty() {
            self.cluster.refresh(Some(&[])).await.ok()?;
        }
        let brokers = self.cluster.brokers();
        let (id, endpoint) = brokers.iter().nth((self.host.entropy() as usize).checked_rem(brokers.len())?)?;
        let mut channel = self.connect(*id, endpoint).await.ok()?;
        let find = FindCoordinatorRequest::default().with_key(string(&self.episode.name));
        let found = channel.call(3, &find.with_key_type(of_transaction.into()), TIMEOUT).await.ok()?;
        self.idle.lock().push((*id, channel));
        let endpoint = Endpoint::new(found.host.to_string(), u16::try_from(found.port).ok()?);
        (found.error_code == 0).then_some((BrokerId(found.node_id.0), endpoint))
    }

    async fn connect(&self, broker: BrokerId, endpoint: &Endpoint) -> Result<Channel<SimHost>, CallError> {
        let idle = {
            let idle = &mut *self.idle.lock();
            idle.retain_mut(|(_, channel)| channel.is_open());
            idle.iter().position(|(of, _)| *of == broker).map(|index| idle.swap_remove(index).1)
        };
        match idle {
            Some(channel) => Ok(channel),
            None => Channel::open(&self.host, endpoint, self.cluster.config()).await,
        }
    }

    async fn call(&self, to: (BrokerId, Endpoint), ticket: u32, call: Call) -> (Call, Fields) {
        self.host.note(Audit::Called { ticket, broker: to.0, call: call.clone() }.into());
        let fields = self.exchange(to, ticket, &call).await;
        self.host.note(Audit::Responded { ticket, fields: fields.clone() }.into());
        (call, fields)
    }

    async fn exchange(&self, (broker, endpoint): (BrokerId, Endpoint), ticket: u32, call: &Call) -> Fields {
        let exchanged = async {
            let mut channel = self.connect(broker, &endpoint).await?;
            let fields = self.send(&mut channel, ticket, call).await?;
            self.idle.lock().push((broker, channel));
            Ok::<_, CallError>(fields)
        };
        exchanged
            .await
            .unwrap_or_else(|error| failure(if error == CallError::Timeout { NO_RESPONSE } else { DISCONNECTED }))
    }
}

/// True if the probe must look for its coordinator again.
fn is_indefinite(fields: &Fields) -> bool {
    fields
        .get(ERROR_CODE)
        .is_some_and(|error| error.contains("Coordinator") || [NO_RESPONSE, DISCONNECTED].contains(&&**error))
}
