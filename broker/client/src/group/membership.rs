//! The membership task: it talks to the coordinator and passes assignments to the consumer.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use host::Host;
use model::Time;
use protocol::ErrorCode;
use protocol::consumer_protocol::Partitions;
use tokio::sync::watch;

use super::coordinator::{Coordinator, is_out};
use super::{GroupConfig, GroupProtocol, StreamsThread};
use crate::{ClientError, Cluster, TopicPartition};

/// A member's current id and generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// Empty if it is not a member.
    pub member: String,
    /// The generation or member epoch; -1 if there is none.
    pub generation: i32,
}

impl Default for Standing {
    fn default() -> Standing {
        Standing { member: String::new(), generation: -1 }
    }
}

/// State that the membership task publishes to the consumer.
#[derive(Clone, Debug, Default)]
pub(super) struct Guidance {
    pub(super) standing: Standing,
    pub(super) wanted: BTreeSet<TopicPartition>,
    /// How often the member has lost its partitions, which other members may have owned since.
    pub(super) losses: u64,
    /// The error with which the coordinator rejected the member.
    pub(super) refused: Option<ClientError>,
    pub(super) has_left: bool,
    /// How often the task has waited for a poll. Each poll copies it to [`Holding`].
    pub(super) polls_awaited: u64,
}

/// State that the consumer publishes to the membership task.
#[derive(Clone, Debug, Default)]
pub(super) struct Holding {
    pub(super) partitions: BTreeSet<TopicPartition>,
    pub(super) polled_at: Time,
    pub(super) leaves: bool,
    pub(super) polls_awaited: u64,
}

/// When the coordinator last renewed the member's session. It is not in [`Guidance`], whose changes wake the consumer.
#[derive(Clone)]
pub(super) struct Heard(Arc<AtomicU64>);

impl Heard {
    pub(super) fn at(&self) -> Time {
        Time(self.0.load(Ordering::Relaxed))
    }

    pub(super) fn set(&self, now: Time) {
        self.0.store(now.0, Ordering::Relaxed);
    }
}

/// Why a member's generation ended.
#[derive(Debug)]
pub(super) enum Fate {
    /// The member must rejoin.
    Again,
    /// Its consumer closes.
    Leaves,
    /// Its consumer did not poll for too long.
    Sleeps,
    Refused(ClientError),
}

impl From<ClientError> for Fate {
    fn from(error: ClientError) -> Fate {
        match &error {
            ClientError::Refused { code: ErrorCode::RebalanceInProgress, .. } => Fate::Again,
            ClientError::Refused { code, .. } if is_out(*code) => Fate::Again,
            _ if error.is_retriable() => Fate::Again,
            _ => Fate::Refused(error),
        }
    }
}

pub(super) struct Membership<H: Host> {
    pub(super) host: H,
    pub(super) cluster: Cluster<H>,
    pub(super) config: GroupConfig,
    pub(super) topics: Vec<Arc<str>>,
    pub(super) coordinator: Coordinator<H>,
    pub(super) standing: Standing,
    pub(super) heard: Heard,
    guide: watch::Sender<Guidance>,
    pub(super) held: watch::Receiver<Holding>,
}

impl<H: Host> Membership<H> {
    pub(super) fn new(
        cluster: Cluster<H>,
        config: GroupConfig,
        topics: &[String],
        guide: watch::Sender<Guidance>,
        held: watch::Receiver<Holding>,
    ) -> Membership<H> {
        Membership {
            host: cluster.host().clone(),
            coordinator: Coordinator::new(cluster.clone(), &config.group),
            heard: Heard(Arc::new(cluster.host().now().0.into())),
            cluster,
            topics: topics.iter().map(|topic| topic.as_str().into()).collect(),
            config,
            standing: Standing::default(),
            guide,
            held,
        }
    }

    pub(super) async fn run(mut self, thread: Option<Arc<StreamsThread>>) {
        loop {
            let fate = match self.config.protocol.clone() {
                _ if let Some(thread) = &thread => self.run_streams_protocol(thread).await,
                GroupProtocol::Classic(assignors) => self.take_part(&assignors).await,
                GroupProtocol::Consumer(assignor) => self.run_consumer_protocol(assignor.as_deref()).await,
            };
            match fate {
                Fate::Again => self.lose_all(),
                Fate::Sleeps => {
                    model::reached!("a member left its group since nobody polled");
                    self.leave(thread.as_deref()).await;
                    self.lose_all();
                    while !self.is_polled() && !self.held.borrow().leaves {
                        self.host.sleep(self.config.heartbeat_interval).await;
                    }
                }
                Fate::Leaves => {
                    self.leave(thread.as_deref()).await;
                    self.guide.send_modify(|guidance| guidance.has_left = true);
                    return;
                }
                Fate::Refused(error) => {
                    self.lose_all();
                    self.guide.send_modify(|guidance| guidance.refused = Some(error));
                    return;
                }
            }
        }
    }

    async fn leave(&mut self, thread: Option<&StreamsThread>) {
        if self.standing.generation < 0 {
            return;
        }
        // If the request fails, the session expires instead.
        let _unheard = match self.config.protocol {
            _ if let Some(thread) = thread => self.leave_streams(thread).await,
            GroupProtocol::Classic(_) => self.leave_classic().await,
            GroupProtocol::Consumer(_) => self.leave_guided().await,
        };
        self.standing.generation = -1;
    }

    /// Publishes a new assignment to the consumer.
    pub(super) fn guide_to(&self, wanted: BTreeSet<TopicPartition>) {
        let standing = self.standing.clone();
        self.guide.send_if_modified(|guidance| {
            let is_new = (&guidance.standing, &guidance.wanted) != (&standing, &wanted);
            (guidance.standing, guidance.wanted) = (standing, wanted);
            is_new
        });
    }

    /// Returns what `Holding::polls_awaited` will be after the next poll.
    pub(super) fn await_poll(&self) -> u64 {
        self.guide.send_modify(|guidance| guidance.polls_awaited += 1);
        self.guide.borrow().polls_awaited
    }

    /// The partitions that the consumer owns, plus assigned ones that it may take at any moment.
    pub(super) fn may_have(&self) -> BTreeSet<TopicPartition> {
        let mut all = self.held.borrow().partitions.clone();
        all.extend(self.guide.borrow().wanted.iter().cloned());
        all
    }

    /// Marks all partitions as lost: other members may already own them.
    pub(super) fn lose_all(&mut self) {
        self.guide.send_modify(|guidance| {
            guidance.losses += 1;
            guidance.wanted.clear();
        });
    }

    pub(super) fn is_polled(&self) -> bool {
        self.host.now().since(self.held.borrow().polled_at) <= self.config.poll_interval_max
    }

    /// Waits up to `max.poll.interval.ms` for the consumer to revoke all partitions outside `wanted`.
    pub(super) async fn until_it_has_only(&mut self, wanted: &BTreeSet<TopicPartition>) -> Result<(), Fate> {
        let patience = self.config.poll_interval_max;
        let has_only = |holding: &Holding| holding.leaves || holding.partitions.is_subset(wanted);
        let held = &mut self.held;
        let waiting = async move { held.wait_for(has_only).await.map(|holding| holding.leaves) };
        match host::timeout(&self.host, patience, waiting).await {
            Ok(Ok(true)) => Err(Fate::Leaves),
            Ok(Ok(false)) => Ok(()),
            // The consumer was dropped, so this task ends.
            Ok(Err(_)) => std::future::pending().await,
            Err(_) => Err(Fate::Sleeps),
        }
    }

    /// Waits for `interval` or an update from the consumer. Fails if the consumer is closing or has stopped polling.
    pub(super) async fn rest(&mut self, interval: Duration) -> Result<(), Fate> {
        tokio::select! {
            biased;
            changed = self.held.changed() => if changed.is_err() { std::future::pending::<()>().await },
            () = self.host.sleep(interval) => {}
        }
        if self.held.borrow_and_update().leaves {
            return Err(Fate::Leaves);
        }
        if self.is_polled() { Ok(()) } else { Err(Fate::Sleeps) }
    }
}

pub(super) fn as_set(partitions: &Partitions) -> BTreeSet<TopicPartition> {
    let of_topic = |(topic, partitions): (&String, &Vec<i32>)| {
        let topic: Arc<str> = topic.as_str().into();
        partitions.iter().map(move |&partition| TopicPartition { topic: topic.clone(), partition }).collect::<Vec<_>>()
    };
    partitions.iter().flat_map(of_topic).collect()
}

pub(super) fn by_topic(partitions: &BTreeSet<TopicPartition>) -> Partitions {
    let mut topics = Partitions::new();
    for one in partitions {
        topics.entry(one.topic.to_string()).or_default().push(one.partition);
    }
    topics
}
