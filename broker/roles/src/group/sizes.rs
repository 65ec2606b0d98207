//! Refuses requests that would make records too large for the log, before they change anything.

use super::share::{ShareHeartbeat, ShareRequest};
use super::{Ask, ConsumerHeartbeat, Groups, JoinGroup, OffsetCommit, Refusal};
use crate::limits::GROUP_BYTES_MAX;

impl Groups {
    pub(super) fn check_sizes(&self, ask: &Ask) -> Result<(), Refusal> {
        match ask {
            Ask::Join(join) => self.check_join(join),
            Ask::Guide(ConsumerHeartbeat { topics, .. })
            | Ask::Share { request: ShareRequest::Heartbeat(ShareHeartbeat { topics, .. }), .. } => {
                check_bytes(topics.iter().flatten().map(|topic| topic.len()).sum())
            }
            Ask::Sync(sync) => check_bytes(sync.assignments.iter().map(|(_, assignment)| assignment.len()).sum()),
            // Each record repeats the group id.
            Ask::Commit(OffsetCommit { group, partitions, .. })
            | Ask::Stage { commit: OffsetCommit { group, partitions, .. }, .. } => {
                check_bytes(partitions.iter().map(|partition| group.len() + partition.topic.len()).sum())
            }
            Ask::Heartbeat(_)
            | Ask::Leave { .. }
            | Ask::EndTransaction(_)
            | Ask::Fetch(_)
            | Ask::DeleteOffsets { .. }
            | Ask::Delete { .. }
            | Ask::List
            | Ask::Share { .. }
            | Ask::Describe { .. }
            | Ask::DescribeConsumers { .. }
            | Ask::Readers => Ok(()),
        }
    }

    fn check_join(&self, join: &JoinGroup) -> Result<(), Refusal> {
        let JoinGroup { group, member, client_id, protocols, .. } = join;
        let protocols = protocols.iter().map(|protocol| protocol.name.len() + protocol.metadata.len());
        let own = member.len() + client_id.len() + protocols.sum::<usize>();
        let others = self
            .groups
            .get(group)
            .map_or(0, |group| group.classic.bytes_without(member) + group.consumers.bytes_without(member));
        if GROUP_BYTES_MAX < own + others { Err(Refusal::GroupMaxSizeReached) } else { Ok(()) }
    }
}

pub(super) fn check_bytes(bytes: usize) -> Result<(), Refusal> {
    if GROUP_BYTES_MAX < bytes {
        Err(Refusal::InvalidRequest("the request would write more than 32 MiB"))
    } else {
        Ok(())
    }
}
