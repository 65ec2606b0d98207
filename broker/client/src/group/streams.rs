//! A member of a streams group (KIP-1071) that uses the protocol as a Kafka Streams thread does, for the simulator.
//!
//! It has no state stores, and does not read repartition topics.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::streams::{Task, TaskSet, Tasks, Topology};
use protocol::ErrorCode;
use protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use protocol::wire::Key;

use super::coordinator::is_out;
use super::membership::{Fate, Membership};
use crate::{ClientError, TopicPartition, fatal};

const JOINS: i32 = 0;
const LEAVES: i32 = -1;

#[doc(hidden)]
pub struct StreamsThread {
    /// The source topics of a subtopology must have the same number of partitions.
    pub topology: Topology,
    pub process: Arc<str>,
    pub observer: Box<dyn Fn(StreamsEvent<'_>) + Send + Sync>,
}

#[doc(hidden)]
pub enum StreamsEvent<'a> {
    /// The member sends a heartbeat while it runs these tasks. It has none when it joins or leaves.
    Heartbeat { epoch: i32, tasks: &'a Tasks },
    /// That heartbeat has succeeded.
    Accepted,
}

impl StreamsThread {
    fn partitions(&self, (subtopology, partition): Task<'_>) -> impl Iterator<Item = TopicPartition> {
        let own = self.topology.subtopologies.iter().filter(move |one| one.id == *subtopology);
        own.flat_map(|one| &one.source_topics).map(move |topic| TopicPartition { topic: topic.clone(), partition })
    }
}

impl<H: Host> Membership<H> {
    pub(super) async fn run_streams_protocol(&mut self, thread: &StreamsThread) -> Fate {
        let Err(fate) = self.follow_tasks(thread).await;
        fate
    }

    async fn follow_tasks(&mut self, thread: &StreamsThread) -> Result<Infallible, Fate> {
        self.until_it_has_only(&BTreeSet::new()).await?;
        if self.standing.member.is_empty() {
            self.standing.member = format!("{:016x}{:016x}", self.host.entropy(), self.host.entropy());
        }
        self.standing.generation = JOINS;
        let (mut assigned, mut running, mut reported) = (Tasks::default(), Tasks::default(), None);
        loop {
            let held = self.held.borrow_and_update().partitions.clone();
            // A revoked task runs until the consumer has given up its partitions.
            let active = running.active.filter(|task| thread.partitions(task).any(|one| held.contains(&one)));
            running = assigned.with(&Tasks { active, standby: TaskSet::default() });
            let reports = self.standing.generation == JOINS || reported.as_ref() != Some(&running);
            let interval = match self.streams_heartbeat(thread, self.standing.generation, &running, reports).await {
                Ok(response) => {
                    self.heard.set(self.host.now());
                    reported = Some(running.clone());
                    self.coordinator.succeeded();
                    self.standing.generation = response.member_epoch;
                    let before = assigned.clone();
                    if let Some((active, standby)) = response.active_tasks.zip(response.standby_tasks) {
                        assigned = Tasks { active, standby };
                    }
                    self.guide_to(assigned.active.iter().flat_map(|task| thread.partitions(task)).collect());
                    if assigned != before {
                        continue;
                    }
                    Duration::from_millis(u64::try_from(response.heartbeat_interval_ms).unwrap_or(1_000))
                }
                Err(ClientError::Refused { code, .. }) if is_out(code) => return Err(Fate::Again),
                Err(error) if error.is_retriable() => {
                    reported = None;
                    let deadline = self.coordinator.deadline();
                    self.coordinator.pause(error, deadline).await?;
                    if self.held.borrow().leaves {
                        return Err(Fate::Leaves);
                    }
                    continue;
                }
                Err(error) => return Err(Fate::Refused(error)),
            };
            if self.held.borrow().partitions == held {
                self.rest(interval).await?;
            }
        }
    }

    async fn streams_heartbeat(
        &mut self,
        thread: &StreamsThread,
        epoch: i32,
        tasks: &Tasks,
        reports_tasks: bool,
    ) -> Result<StreamsGroupHeartbeatResponse, ClientError> {
        let (joins, rebalance_timeout) = (epoch == JOINS, self.config.poll_interval_max.as_millis());
        let request = StreamsGroupHeartbeatRequest {
            group_id: self.config.group.as_str().into(),
            member_id: self.standing.member.as_str().into(),
            member_epoch: epoch,
            rebalance_timeout_ms: if joins { i32::try_from(rebalance_timeout).unwrap_or(i32::MAX) } else { -1 },
            topology: joins.then(|| thread.topology.clone()),
            process_id: joins.then(|| thread.process.clone()),
            active_tasks: reports_tasks.then(|| tasks.active.clone()),
            standby_tasks: reports_tasks.then(|| tasks.standby.clone()),
            warmup_tasks: reports_tasks.then(TaskSet::default),
            ..Default::default()
        };
        (thread.observer)(StreamsEvent::Heartbeat { epoch, tasks });
        let response = self.coordinator.ask(|_version| request.clone(), self.cluster.config().request_timeout).await?;
        if let Some(code) = ErrorCode::try_from_code(response.error_code).filter(|_| epoch != LEAVES)
            && let Some(kind) = fatal::of_streams_member(code)
        {
            fatal::report(&self.host, Key::StreamsGroupHeartbeat, code, kind);
        }
        self.coordinator.check_with_message(response.error_code, response.error_message.as_deref())?;
        (thread.observer)(StreamsEvent::Accepted);
        Ok(response)
    }

    pub(super) async fn leave_streams(&mut self, thread: &StreamsThread) -> Result<(), ClientError> {
        self.streams_heartbeat(thread, LEAVES, &Tasks::default(), false).await.map(drop)
    }
}
