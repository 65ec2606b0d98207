//! A member of a consumer group (KIP-848): it reports its owned partitions and receives its assignment in heartbeats.

use std::collections::BTreeSet;
use std::time::Duration;

use host::Host;
use model::TopicId;
use protocol::consumer_protocol::Partitions;
use protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use protocol::messages::consumer_group_heartbeat_response::Assignment;
use protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, group_id, string, topic_id, topic_name, uuid,
};

use super::coordinator::is_out;
use super::membership::{Fate, Membership, as_set, by_topic};
use crate::{ClientError, TopicPartition};

const LEAVES: i32 = -1;
/// Member epoch with which a static member leaves temporarily.
const PAUSES: i32 = -2;

impl<H: Host> Membership<H> {
    pub(super) async fn run_consumer_protocol(&mut self, assignor: Option<&str>) -> Fate {
        match self.follow_guidance(assignor).await {
            Ok(never) => match never {},
            Err(fate) => fate,
        }
    }

    async fn follow_guidance(&mut self, assignor: Option<&str>) -> Result<std::convert::Infallible, Fate> {
        // A joining member must own no partitions.
        self.until_it_has_only(&BTreeSet::new()).await?;
        if self.standing.member.is_empty() {
            self.standing.member = format!("{:016x}{:016x}", self.host.entropy(), self.host.entropy());
        }
        self.standing.generation = 0;
        let (mut said, mut wanted) = (None, BTreeSet::new());
        loop {
            let held = self.held.borrow_and_update().partitions.clone();
            let has = self.may_have();
            let says = (said.as_ref() != Some(&has)).then(|| has.clone());
            let interval = match self.beat(assignor, says.as_ref()).await {
                Ok(answer) => {
                    self.heard.set(self.host.now());
                    said = Some(has.clone());
                    self.coordinator.succeeded();
                    self.standing.generation = answer.member_epoch;
                    if let Some(assignment) = answer.assignment {
                        match self.named(&assignment).await {
                            Some(named) => wanted = named,
                            // Resend the owned partitions, so that the coordinator repeats the assignment.
                            None => said = None,
                        }
                    }
                    self.guide_to(wanted.clone());
                    Duration::from_millis(u64::try_from(answer.heartbeat_interval_ms).unwrap_or(1_000))
                }
                Err(ClientError::Refused { code, .. }) if is_out(code) => {
                    model::reached!("a member of a consumer group had to begin again");
                    return Err(Fate::Again);
                }
                Err(error) if error.is_retriable() => {
                    // The response may be lost, so resend the owned partitions.
                    said = None;
                    let deadline = self.coordinator.deadline();
                    self.coordinator.pause(error, deadline).await?;
                    if self.held.borrow().leaves {
                        return Err(Fate::Leaves);
                    }
                    continue;
                }
                Err(error) => return Err(Fate::Refused(error)),
            };
            let has_news = self.held.borrow().partitions != held;
            if !has_news {
                self.rest(interval).await?;
            }
        }
    }

    async fn beat(
        &mut self,
        assignor: Option<&str>,
        has: Option<&BTreeSet<TopicPartition>>,
    ) -> Result<ConsumerGroupHeartbeatResponse, ClientError> {
        let owned = has.map(|has| {
            let topic = |(topic, partitions): (String, Vec<i32>)| {
                let id = self.cluster.topic(&topic)?.id;
                Some(TopicPartitions::default().with_topic_id(uuid(id)).with_partitions(partitions))
            };
            by_topic(has).into_iter().filter_map(topic).collect::<Vec<_>>()
        });
        let comes = self.standing.generation == 0;
        let topics = self.topics.iter().map(|topic| topic_name(topic)).collect();
        let rebalance_timeout = i32::try_from(self.config.poll_interval_max.as_millis()).unwrap_or(i32::MAX);
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group_id(&self.config.group))
            .with_member_id(string(&self.standing.member))
            .with_member_epoch(self.standing.generation)
            .with_instance_id(self.config.instance.as_deref().map(string))
            .with_rebalance_timeout_ms(if comes { rebalance_timeout } else { -1 })
            .with_subscribed_topic_names(comes.then_some(topics))
            .with_server_assignor(assignor.filter(|_| comes).map(string))
            .with_topic_partitions(if comes { Some(Vec::new()) } else { owned });
        let wait_max = self.cluster.config().request_timeout;
        let answer = self.coordinator.ask(|_version| request.clone(), wait_max).await?;
        self.coordinator.check(answer.error_code)?;
        Ok(answer)
    }

    /// Resolves an assignment's topic ids to names. `None` if any is unknown.
    async fn named(&mut self, assignment: &Assignment) -> Option<BTreeSet<TopicPartition>> {
        let topics = &assignment.topic_partitions;
        let name_of = |known: &Membership<H>, id: TopicId| {
            known.cluster.topics().into_iter().find(|(_, info)| info.id == id).map(|(name, _)| name.to_string())
        };
        if topics.iter().any(|topic| name_of(self, topic_id(topic.topic_id)).is_none()) {
            let _unanswered = self.cluster.refresh(None).await;
        }
        let named =
            topics.iter().map(|topic| Some((name_of(self, topic_id(topic.topic_id))?, topic.partitions.clone())));
        named.collect::<Option<Partitions>>().map(|partitions| as_set(&partitions))
    }

    pub(super) async fn leave_guided(&mut self) -> Result<(), ClientError> {
        let epoch = if self.config.instance.is_some() { PAUSES } else { LEAVES };
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group_id(&self.config.group))
            .with_member_id(string(&self.standing.member))
            .with_member_epoch(epoch)
            .with_instance_id(self.config.instance.as_deref().map(string))
            .with_rebalance_timeout_ms(-1);
        let wait_max = self.cluster.config().request_timeout;
        let answer = self.coordinator.ask(|_version| request.clone(), wait_max).await?;
        self.coordinator.check(answer.error_code)
    }
}
