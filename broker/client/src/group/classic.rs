//! A member of a classic group: joins each rebalance, assigns partitions if it is the leader, and sends heartbeats.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use host::Host;
use protocol::ErrorCode;
use protocol::consumer_protocol::{Subscription, decode_assignment, encode_assignment};
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::leave_group_request::MemberIdentity;
use protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use protocol::messages::{
    AnyRequest, DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    SyncGroupRequest, group_id, string,
};

use super::assignor::Assignor;
use super::coordinator::is_out;
use super::membership::{Fate, Membership, as_set, by_topic};
use crate::{CallError, ClientError, TopicPartition};

const PROTOCOL_TYPE: &str = "consumer";
/// Added to the rebalance timeout, since the coordinator responds only after the rebalance ends.
const MEETING_MARGIN: Duration = Duration::from_secs(5);
/// The shortest wait for that response. Commits also fail for a moment in a healthy rebalance.
const RESEND_AFTER: Duration = Duration::from_secs(3);

impl<H: Host> Membership<H> {
    /// Alternates between rebalances and heartbeats until the membership ends.
    pub(super) async fn take_part(&mut self, assignors: &[Assignor]) -> Fate {
        match self.go_on(assignors).await {
            Ok(never) => match never {},
            Err(fate) => fate,
        }
    }

    async fn go_on(&mut self, assignors: &[Assignor]) -> Result<std::convert::Infallible, Fate> {
        let is_cooperative = assignors.iter().all(|assignor| assignor.is_cooperative());
        let mut counts = BTreeMap::new();
        loop {
            let has = self.may_have();
            if !is_cooperative && !has.is_empty() {
                self.guide_to(BTreeSet::new());
                self.until_revoked(&BTreeSet::new()).await?;
            } else if self.cluster.is_like_java() {
                self.until_next_poll().await?;
            }
            let Some(wanted) = self.meet(assignors, &has, &mut counts).await? else { continue };
            // Partitions reported as owned are reassigned only after a rejoin without them, even if they were lost
            // since.
            let gives_up = is_cooperative && !has.is_subset(&wanted) || !self.may_have().is_subset(&wanted);
            self.guide_to(wanted.clone());
            if gives_up {
                self.until_revoked(&wanted).await?;
                if is_cooperative {
                    model::reached!("a member came to another meeting once it had let partitions go");
                    continue;
                }
            }
            self.live(&counts).await?;
        }
    }

    async fn until_revoked(&mut self, kept: &BTreeSet<TopicPartition>) -> Result<(), Fate> {
        if self.cluster.is_like_java() { self.until_next_poll().await } else { self.until_it_has_only(kept).await }
    }

    /// Keeps the session alive while the application processes records.
    async fn until_next_poll(&mut self) -> Result<(), Fate> {
        let awaited = self.await_poll();
        loop {
            self.rest(self.config.heartbeat_interval).await?;
            if self.held.borrow().polls_awaited == awaited {
                return Ok(());
            }
            if 0 < self.standing.generation {
                // The JoinGroup that follows finds out whether it is still a member.
                let _rebalancing = self.heartbeat().await;
            }
        }
    }

    async fn heartbeat(&mut self) -> Result<(), ClientError> {
        let request = HeartbeatRequest::default()
            .with_group_id(group_id(&self.config.group))
            .with_generation_id(self.standing.generation)
            .with_member_id(string(&self.standing.member))
            .with_group_instance_id(self.config.instance.as_deref().map(string));
        let mut wait_max = self.config.session_timeout;
        if self.cluster.is_like_java() {
            // Java gives up on its coordinator one session after the last response.
            wait_max =
                wait_max.saturating_sub(self.config.heartbeat_interval).min(self.cluster.config().request_timeout);
        }
        let response = self.coordinator.ask(|_version| request.clone(), wait_max).await?;
        self.coordinator.check(response.error_code)
    }

    /// Runs one rebalance. Returns this member's assignment, or `None` if it must rejoin.
    async fn meet(
        &mut self,
        assignors: &[Assignor],
        has: &BTreeSet<TopicPartition>,
        counts: &mut BTreeMap<String, i32>,
    ) -> Result<Option<BTreeSet<TopicPartition>>, Fate> {
        let joined = match self.join(assignors, has).await {
            Ok(joined) => joined,
            Err(error) => return self.try_again(error).await,
        };
        self.standing.generation = joined.generation_id;
        // Only the current leader watches partition counts.
        let leads = joined.leader == joined.member_id;
        *counts = if leads { self.partition_counts(&joined).await } else { BTreeMap::new() };
        let assignments =
            if leads && !joined.skip_assignment { assign(assignors, &joined, counts) } else { Vec::new() };
        match self.sync(&joined, assignments).await {
            Ok(wanted) => {
                self.heard.set(self.host.now());
                self.coordinator.succeeded();
                if leads && joined.skip_assignment {
                    self.count_assigned(counts).await;
                }
                Ok(Some(wanted))
            }
            Err(error) => self.try_again(error).await,
        }
    }

    async fn try_again(&mut self, error: ClientError) -> Result<Option<BTreeSet<TopicPartition>>, Fate> {
        match &error {
            ClientError::Refused { code: ErrorCode::RebalanceInProgress | ErrorCode::MemberIdRequired, .. } => {
                return Ok(None);
            }
            ClientError::Refused { code, .. } if is_out(*code) => {
                self.reset_standing(*code);
                self.lose_all();
                return Ok(None);
            }
            _ => {}
        }
        if self.held.borrow().leaves {
            return Err(Fate::Leaves);
        }
        // Wait for the coordinator to recover or be replaced.
        let deadline = self.coordinator.deadline();
        self.coordinator.pause(error, deadline).await?;
        Ok(None)
    }

    /// After ILLEGAL_GENERATION the member id is still valid. With a new one, the rebalance would wait for the session
    /// of the old one to expire.
    fn reset_standing(&mut self, code: ErrorCode) {
        self.standing.generation = -1;
        if code != ErrorCode::IllegalGeneration {
            self.standing.member.clear();
        }
    }

    async fn join(
        &mut self,
        assignors: &[Assignor],
        has: &BTreeSet<TopicPartition>,
    ) -> Result<JoinGroupResponse, ClientError> {
        let (had, generation) = (by_topic(has), self.standing.generation);
        let protocol = |assignor: &Assignor| {
            let owned = if assignor.is_cooperative() { had.clone() } else { Default::default() };
            let topics = self.topics.iter().map(ToString::to_string).collect();
            let user_data = assignor.user_data(&had, generation);
            JoinGroupRequestProtocol::default()
                .with_name(string(assignor.name()))
                .with_metadata(Subscription { topics, owned, generation, user_data }.encode())
        };
        let milliseconds = |duration: Duration| i32::try_from(duration.as_millis()).unwrap_or(i32::MAX);
        let request = JoinGroupRequest::default()
            .with_group_id(group_id(&self.config.group))
            .with_session_timeout_ms(milliseconds(self.config.session_timeout))
            .with_rebalance_timeout_ms(milliseconds(self.config.poll_interval_max))
            .with_member_id(string(&self.standing.member))
            .with_group_instance_id(self.config.instance.as_deref().map(string))
            .with_protocol_type(string(PROTOCOL_TYPE))
            .with_protocols(assignors.iter().map(protocol).collect());
        let answer = self.send_in_rebalance(request).await?;
        if !answer.member_id.is_empty() {
            self.standing.member = answer.member_id.to_string();
        }
        self.coordinator.check(answer.error_code)?;
        Ok(answer)
    }

    async fn sync(
        &mut self,
        joined: &JoinGroupResponse,
        assignments: Vec<SyncGroupRequestAssignment>,
    ) -> Result<BTreeSet<TopicPartition>, ClientError> {
        let request = SyncGroupRequest::default()
            .with_group_id(group_id(&self.config.group))
            .with_generation_id(joined.generation_id)
            .with_member_id(string(&self.standing.member))
            .with_group_instance_id(self.config.instance.as_deref().map(string))
            .with_protocol_type(Some(string(PROTOCOL_TYPE)))
            .with_protocol_name(joined.protocol_name.clone())
            .with_assignments(assignments);
        let answer = self.send_in_rebalance(request).await?;
        self.coordinator.check(answer.error_code)?;
        decode_assignment(&answer.assignment).map(|partitions| as_set(&partitions)).ok_or(ClientError::Missing)
    }

    /// Sends JoinGroup or SyncGroup, whose response comes only when the other members are ready.
    ///
    /// A coordinator that has lost power never closes the connection. Java notices that at its next commit, which uses
    /// the same connection. Ours have their own, so a commit that fails ends a long wait.
    async fn send_in_rebalance<R: AnyRequest + Clone + Sync>(
        &mut self,
        request: R,
    ) -> Result<R::Response, ClientError> {
        let (sent_at, wait_max) = (self.host.now(), self.config.poll_interval_max + MEETING_MARGIN);
        let failed_commits = self.coordinator.failed_commits.clone();
        let is_given_up = async {
            failed_commits.notified().await;
            self.host.sleep(RESEND_AFTER.saturating_sub(self.host.now().since(sent_at))).await;
        };
        let response = tokio::select! {
            biased;
            response = self.coordinator.ask(|_version| request.clone(), wait_max) => response?,
            () = is_given_up => return Err(CallError::Timeout.into()),
        };
        let waited = self.host.now().since(sent_at);
        if self.config.session_timeout < waited {
            self.host.witness_rebalance_wait(&self.config.group, waited);
        }
        Ok(response)
    }

    /// The partition counts of all topics that the group subscribes to; zero for unknown topics.
    async fn partition_counts(&mut self, joined: &JoinGroupResponse) -> BTreeMap<String, i32> {
        let said = joined.members.iter().filter_map(|member| Subscription::decode(&member.metadata));
        let topics: BTreeSet<String> = said.flat_map(|said| said.topics).collect();
        let names: Vec<_> = topics.iter().map(|topic| topic.as_str().into()).collect();
        let _unanswered = self.cluster.refresh(Some(&names)).await;
        topics.into_iter().map(|topic| (topic.clone(), self.cluster.partition_count(&topic).unwrap_or(0))).collect()
    }

    /// A static leader that returns keeps the group's assignment (KIP-814), and a topic may have grown while it was
    /// away. The coordinator may not know that yet, or not care, as Kafka's. So the leader watches the partition counts
    /// that were assigned, not the current ones. Without a response the counts are zero, which costs one rebalance.
    async fn count_assigned(&mut self, counts: &mut BTreeMap<String, i32>) {
        let request = DescribeGroupsRequest::default().with_groups(vec![group_id(&self.config.group)]);
        let response = self.coordinator.ask(|_version| request.clone(), self.config.heartbeat_interval).await;
        let members = response.iter().flat_map(|response| &response.groups).flat_map(|group| &group.members);
        let assignments = members.filter_map(|member| decode_assignment(&member.member_assignment));
        let assigned: BTreeSet<TopicPartition> = assignments.flat_map(|partitions| as_set(&partitions)).collect();
        for (topic, count) in counts {
            *count = assigned
                .iter()
                .filter(|one| *one.topic == **topic)
                .map(|one| one.partition.saturating_add(1))
                .max()
                .unwrap_or(0);
        }
    }

    /// Sends heartbeats until a rebalance starts or is needed.
    async fn live(&mut self, counts: &BTreeMap<String, i32>) -> Result<(), Fate> {
        let mut look_at = self.host.now() + self.cluster.config().metadata_age_max;
        let mut backoff = None;
        loop {
            self.rest(backoff.take().unwrap_or(self.config.heartbeat_interval)).await?;
            match self.heartbeat().await {
                Ok(()) => {
                    self.heard.set(self.host.now());
                    self.coordinator.succeeded();
                }
                Err(ClientError::Refused { code: ErrorCode::RebalanceInProgress, .. }) => return Ok(()),
                Err(error) if error.is_retriable() && self.cluster.is_like_java() => {
                    backoff = Some(self.cluster.config().retry_backoff_max.min(self.config.heartbeat_interval));
                }
                Err(error) if error.is_retriable() => {
                    if self.config.session_timeout <= self.host.now().since(self.heard.at()) {
                        return Err(Fate::Again);
                    }
                }
                Err(ClientError::Refused { code, .. }) if is_out(code) => {
                    self.reset_standing(code);
                    return Err(Fate::Again);
                }
                Err(error) => return Err(Fate::Refused(error)),
            }
            if !counts.is_empty() && look_at <= self.host.now() {
                look_at = self.host.now() + self.cluster.config().metadata_age_max;
                let names: Vec<_> = counts.keys().map(|topic| topic.as_str().into()).collect();
                let _unanswered = self.cluster.refresh(Some(&names)).await;
                if counts.iter().any(|(topic, count)| self.cluster.partition_count(topic).unwrap_or(0) != *count) {
                    model::reached!("a group's leader called a meeting since a topic had grown");
                    return Ok(());
                }
            }
        }
    }

    pub(super) async fn leave_classic(&mut self) -> Result<(), ClientError> {
        if self.config.instance.is_some() {
            // A static member keeps its membership across restarts.
            return Ok(());
        }
        let member = MemberIdentity::default().with_member_id(string(&self.standing.member));
        let request =
            LeaveGroupRequest::default().with_group_id(group_id(&self.config.group)).with_members(vec![member]);
        let wait_max = self.cluster.config().request_timeout;
        let answer = self.coordinator.ask(|_version| request.clone(), wait_max).await?;
        self.coordinator.check(answer.error_code)
    }
}

/// Computes the leader's assignments for SyncGroup.
fn assign(
    assignors: &[Assignor],
    joined: &JoinGroupResponse,
    counts: &BTreeMap<String, i32>,
) -> Vec<SyncGroupRequestAssignment> {
    let chosen = assignors.iter().find(|known| joined.protocol_name.as_deref() == Some(known.name()));
    let members = joined.members.iter().map(|member| {
        let said = Subscription::decode(&member.metadata).unwrap_or_default();
        (member.member_id.to_string(), said)
    });
    let assigned = chosen.copied().unwrap_or(Assignor::Range).assign(&members.collect(), counts);
    let one = |(member, partitions): (String, _)| {
        SyncGroupRequestAssignment::default()
            .with_member_id(string(&member))
            .with_assignment(encode_assignment(&partitions))
    };
    assigned.into_iter().map(one).collect()
}
