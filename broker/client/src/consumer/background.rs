//! A consumer's background tasks: metadata refreshes, connection attempts and offset lookups.

use std::sync::Arc;

use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::{FuturesUnordered, StreamExt};
use host::{Host, buggify};
use model::sorted::{SortedMap, SortedSet};
use model::{Endpoint, LeaderEpoch, Offset};
use tokio::sync::oneshot;

use super::fetch::Link;
use super::positions::{go_on, look_up_once};
use super::{Assigned, ConsumeError, Consumer, Position, Sought};
use crate::node::Node;
use crate::{CallError, ClientError, TopicPartition};

/// The result of a background task.
pub(super) enum BackgroundResult<H: Host> {
    /// Whether it helped shows at the next fetch.
    Refreshed,
    Connected(Endpoint, Result<Node<H>, CallError>),
    LookedUp(TopicPartition, Sought, Result<Offset, ClientError>),
}

/// The running tasks, at most one per kind and target.
pub(super) struct BackgroundTasks<H: Host> {
    running: FuturesUnordered<BoxFuture<'static, BackgroundResult<H>>>,
    refreshing: bool,
    connecting: SortedSet<Endpoint>,
    looking_up: SortedMap<TopicPartition, Sought>,
}

impl<H: Host> Default for BackgroundTasks<H> {
    fn default() -> Self {
        BackgroundTasks {
            running: FuturesUnordered::new(),
            refreshing: false,
            connecting: SortedSet::new(),
            looking_up: SortedMap::new(),
        }
    }
}

impl<H: Host> BackgroundTasks<H> {
    pub(super) fn is_refreshing(&self) -> bool {
        self.refreshing
    }

    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// The next task to finish, or `None` if none is running. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<BackgroundResult<H>> {
        let completed = self.running.next().await?;
        match &completed {
            BackgroundResult::Refreshed => self.refreshing = false,
            BackgroundResult::Connected(endpoint, _) => {
                self.connecting.remove(endpoint);
            }
            BackgroundResult::LookedUp(partition, sought, _) => {
                if self.looking_up.get(partition) == Some(sought) {
                    self.looking_up.remove(partition);
                }
            }
        }
        Some(completed)
    }
}

impl<H: Host> Consumer<H> {
    pub(super) fn start_refresh(&mut self) {
        if buggify!(self.host, "a consumer asked for metadata without need", 0.05) {
            self.refresh_needed = true;
        }
        if !self.refresh_needed || self.background.refreshing || self.host.now() < self.refresh_at {
            return;
        }
        let mut topics: Vec<Arc<str>> = self.assigned.keys().map(|partition| Arc::clone(&partition.topic)).collect();
        topics.dedup();
        let cluster = self.cluster.clone();
        self.background.refreshing = true;
        let refresh = async move {
            let _ = cluster.refresh(Some(&topics)).await;
            BackgroundResult::Refreshed
        };
        self.background.running.push(refresh.boxed());
    }

    pub(super) fn start_connection(&mut self, endpoint: Endpoint) {
        if !self.background.connecting.insert(endpoint.clone()) {
            return;
        }
        let cluster = self.cluster.clone();
        let connect = async move {
            let node = cluster.connect(&endpoint).await;
            BackgroundResult::Connected(endpoint, node)
        };
        self.background.running.push(connect.boxed());
    }

    /// Starts an offset lookup for every symbolic position.
    ///
    /// Each runs and retries in its own task. It takes several round trips, and would advance by only one in each poll
    /// that returns the records of other partitions at once. A slow consumer would then wait many polls for it.
    pub(super) fn start_look_ups(&mut self) {
        let now = self.host.now();
        for (partition, assigned) in &self.assigned {
            let Some(sought) = assigned.sought() else { continue };
            if now < assigned.retry_at || self.background.looking_up.get(partition) == Some(&sought) {
                continue;
            }
            let (cluster, isolation, partition) = (self.cluster.clone(), self.config.isolation, partition.clone());
            self.background.looking_up.insert(partition.clone(), sought);
            let (result, received) = oneshot::channel();
            let task = host::spawn(&self.host, async move {
                let attempt = || async {
                    match sought {
                        Sought { word, lost: None } => look_up_once(&cluster, isolation, &partition, word).await,
                        Sought { word, lost: Some(lost) } => go_on(&cluster, isolation, &partition, lost, word).await,
                    }
                };
                let found = cluster.retry(attempt).await;
                let _consumer_is_gone = result.send(BackgroundResult::LookedUp(partition, sought, found));
            });
            let look_up = async move {
                let _task = task;
                match received.await {
                    Ok(result) => result,
                    Err(_runtime_is_stopping) => std::future::pending().await,
                }
            };
            self.background.running.push(look_up.boxed());
        }
    }

    pub(super) fn finish(&mut self, completed: BackgroundResult<H>) {
        match completed {
            BackgroundResult::Refreshed => {
                self.refresh_needed = false;
                self.refresh_at = self.host.now() + self.config.client.retry_backoff;
            }
            BackgroundResult::Connected(endpoint, Ok(node)) => {
                self.links.insert(endpoint, Link::new(node));
            }
            BackgroundResult::Connected(endpoint, Err(_unreachable)) => {
                let is_read_there = |(partition, assigned): &(&TopicPartition, &Assigned)| {
                    self.source(partition, assigned).is_some_and(|source| source.endpoint == endpoint)
                };
                let partitions: Vec<_> =
                    self.assigned.iter().filter(is_read_there).map(|(partition, _)| partition.clone()).collect();
                partitions.iter().for_each(|partition| self.hold_off(partition));
            }
            BackgroundResult::LookedUp(partition, sought, found) => self.place(&partition, sought, found),
        }
    }

    fn place(&mut self, partition: &TopicPartition, asked: Sought, found: Result<Offset, ClientError>) {
        // The application may have called `seek` or unassigned the partition meanwhile.
        let is_wanted = |assigned: &&mut Assigned| assigned.sought() == Some(asked);
        let Some(assigned) = self.assigned.get_mut(partition).filter(is_wanted) else { return };
        match found {
            Ok(offset) => {
                // An epoch that the leader has not reached is from a deleted topic of the same name.
                let is_unknown =
                    self.cluster.leader(partition).is_some_and(|leader| leader.epoch < assigned.last_epoch);
                if assigned.lost != Some(offset) || is_unknown {
                    assigned.last_epoch = LeaderEpoch::NONE;
                }
                (assigned.position, assigned.lost) = (Position::Offset(offset), None);
            }
            Err(error) => {
                if !error.is_retriable() {
                    self.found.push(Err(ConsumeError::Partition { partition: partition.clone(), error }));
                }
                self.hold_off(partition);
            }
        }
    }
}
