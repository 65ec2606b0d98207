//! The heartbeats of a share consumer. They have their own task, so they continue while the application works.

use std::sync::Arc;
use std::time::Duration;

use host::{Host, Task, spawn, timeout};
use model::PartitionId;
use model::sorted::SortedSet;
use protocol::ErrorCode;
use protocol::messages::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, group_id, string, topic_id, topic_name,
};
use tokio::sync::{oneshot, watch};

use super::Member;
use crate::ClientError;
use crate::group::Coordinator;

const JOINING: i32 = 0;
const LEAVING: i32 = -1;

type Assignment = Result<SortedSet<PartitionId>, ClientError>;

pub(super) struct Membership {
    assignment: watch::Receiver<Assignment>,
    /// Dropped to make the member leave.
    stay: oneshot::Sender<()>,
    _task: Task,
}

impl Membership {
    pub(super) fn start<H: Host>(member: Arc<Member<H>>) -> Membership {
        let ((assign, assignment), (stay, leave)) = (watch::channel(Ok(SortedSet::new())), oneshot::channel());
        let host = member.cluster.host().clone();
        Membership { assignment, stay, _task: spawn(&host, run(member, assign, leave)) }
    }

    /// The member's partitions, or the error that has ended its membership.
    pub(super) fn assignment(&mut self) -> Assignment {
        self.assignment.borrow_and_update().clone()
    }

    pub(super) async fn changed(&mut self) {
        let _or_the_task_has_ended = self.assignment.changed().await;
    }

    pub(super) async fn leave<H: Host>(mut self, host: &H, wait_max: Duration) {
        drop(self.stay);
        let has_left = async { while self.assignment.changed().await.is_ok() {} };
        let _or_its_session_expires = timeout(host, wait_max, has_left).await;
    }
}

async fn run<H: Host>(member: Arc<Member<H>>, assign: watch::Sender<Assignment>, mut leave: oneshot::Receiver<()>) {
    let (host, mut backoff) = (member.cluster.host(), member.cluster.backoff());
    let mut coordinator = Coordinator::new(member.cluster.clone(), &member.config.group);
    let (mut epoch, mut is_full) = (JOINING, true);
    loop {
        let response = heartbeat(&member, &mut coordinator, epoch, is_full).await;
        // The coordinator repeats the assignment for a full request.
        is_full = response.is_err();
        let pause = match response {
            Err(error) if error.is_retriable() => backoff.next(host.entropy()),
            _ if epoch == LEAVING => return,
            Ok(response) => {
                epoch = response.member_epoch;
                backoff.reset();
                if let Some(assignment) = response.assignment {
                    let partitions = assignment.topic_partitions.iter().flat_map(|one| {
                        one.partitions.iter().map(|&index| PartitionId { topic: topic_id(one.topic_id), index })
                    });
                    _ = assign.send_replace(Ok(partitions.collect()));
                }
                Duration::from_millis(u64::try_from(response.heartbeat_interval_ms).unwrap_or(1_000))
            }
            Err(ClientError::Refused { code: ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch, .. }) => {
                epoch = JOINING;
                _ = assign.send_replace(Ok(SortedSet::new()));
                backoff.next(host.entropy())
            }
            Err(error) => return drop(assign.send_replace(Err(error))),
        };
        if epoch == LEAVING {
            host.sleep(pause).await;
        } else if timeout(host, pause, &mut leave).await.is_ok() {
            epoch = LEAVING;
        }
    }
}

async fn heartbeat<H: Host>(
    member: &Member<H>,
    coordinator: &mut Coordinator<H>,
    epoch: i32,
    is_full: bool,
) -> Result<ShareGroupHeartbeatResponse, ClientError> {
    let request = ShareGroupHeartbeatRequest::default()
        .with_group_id(group_id(&member.config.group))
        .with_member_id(string(&member.id))
        .with_member_epoch(epoch)
        .with_rack_id(member.config.client.rack.as_deref().filter(|_| is_full).map(string))
        .with_subscribed_topic_names(is_full.then(|| member.topics.iter().map(|topic| topic_name(topic)).collect()));
    let response = coordinator.ask(|_version| request.clone(), member.config.client.request_timeout).await?;
    coordinator.check_with_message(response.error_code, response.error_message.as_deref())?;
    Ok(response)
}
