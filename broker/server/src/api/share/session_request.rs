//! What ShareFetch and ShareAcknowledge have in common: a member, its partitions, and its acknowledgements.

use std::sync::Arc;
use std::time::Duration;

use host::{Host, timeout};
use model::sorted::SortedMap;
use model::{AcknowledgeType, Offset, PartitionId, TopicId};
use protocol::messages::{GroupId, StrBytes, string};
use protocol::{ErrorCode, Resource};
use roles::controller::Image;
use roles::share::{Acknowledgement, ShareKey};

use super::{INVALID_MEMBER_ID, is_member_id};
use crate::api::RequestContext;
use crate::api::groups::name;
use crate::api::records::leader_hints::LeaderHints;
use crate::share::Member;

pub(super) struct SessionRequest<'a, H: Host> {
    pub(super) context: &'a RequestContext<H>,
    pub(super) member: Member,
    pub(super) lock_duration: Duration,
    image: Arc<Image>,
}

pub(super) struct Failure {
    pub(super) code: ErrorCode,
    pub(super) message: Option<StrBytes>,
}

impl From<ErrorCode> for Failure {
    fn from(code: ErrorCode) -> Failure {
        Failure { code, message: None }
    }
}

pub(super) fn invalid(message: &str) -> Failure {
    Failure { code: ErrorCode::InvalidRequest, message: Some(string(message)) }
}

/// By partition: the first offset, the last offset, and one type for all offsets or one for each.
pub(super) type Batches<'a> = SortedMap<PartitionId, Vec<(i64, i64, &'a [i8])>>;

/// The [`Batches`] of either request.
macro_rules! batches_of {
    ($request:expr) => {{
        let mut all = super::session_request::Batches::new();
        for (topic, one) in $request.topics.iter().flat_map(|topic| std::iter::repeat(topic).zip(&topic.partitions)) {
            let id =
                model::PartitionId { topic: protocol::messages::topic_id(topic.topic_id), index: one.partition_index };
            let batches = one.acknowledgement_batches.iter();
            all.insert(
                id,
                batches.map(|one| (one.first_offset, one.last_offset, &one.acknowledge_types[..])).collect(),
            );
        }
        all
    }};
}
pub(super) use batches_of;

impl<'a, H: Host> SessionRequest<'a, H> {
    pub(super) fn new(
        context: &'a RequestContext<H>,
        group: Option<&GroupId>,
        member: Option<&StrBytes>,
    ) -> Result<Self, Failure> {
        let id = name(member.filter(|id| is_member_id(id)).ok_or_else(|| invalid(INVALID_MEMBER_ID))?);
        let group = name(group.ok_or_else(|| invalid("the group id must not be null"))?);
        let (lock_duration, image) = (context.services.shares.lock_duration(&group), context.services.cluster.image());
        Ok(SessionRequest { context, member: Member { group, id }, lock_duration, image })
    }

    pub(super) fn lock_duration_ms(&self) -> i32 {
        i32::try_from(self.lock_duration.as_millis()).unwrap_or(i32::MAX)
    }

    /// Checks that the partition exists and that the client may read it, for every request of a session.
    pub(super) fn key(&self, partition: PartitionId) -> Result<ShareKey, ErrorCode> {
        let unknown = |error| self.context.services.cluster.unknown(&self.image, error);
        let topic = self.image.topics.get(&partition.topic).ok_or_else(|| unknown(ErrorCode::UnknownTopicId))?;
        if self.context.access.denial(Resource::Topic, &topic.name).is_some() {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        self.image.partition(partition).ok_or_else(|| unknown(ErrorCode::UnknownTopicOrPartition))?;
        Ok(ShareKey { group: self.member.group.clone(), partition })
    }

    /// Applies the acknowledgements and waits until they are stored. Returns the error, if any, of each partition.
    pub(super) async fn acknowledge(
        &self,
        batches: Batches<'_>,
        is_renewal: bool,
    ) -> SortedMap<PartitionId, Option<Failure>> {
        let (services, mut results, mut applied) = (&self.context.services, SortedMap::new(), Vec::new());
        let mut has_any = false;
        for (id, batches) in batches {
            let mut apply = || {
                let (key, acknowledgements) = match (self.key(id), decode(&batches, is_renewal)) {
                    (Err(error @ ErrorCode::UnknownTopicId), _) | (Err(error), Ok(_)) => return Err(error.into()),
                    (_, Err(why)) => return Err(invalid(why)),
                    (Ok(_), Ok(none)) if none.is_empty() => return Ok(()),
                    (Ok(key), Ok(acknowledgements)) => (key, acknowledgements),
                };
                has_any = true;
                let leader = services.shares.loaded(&key)?;
                let renews = acknowledgements.iter().any(|one| one.kind == AcknowledgeType::Renew);
                if renews && !services.shares.may_renew(&key.group) {
                    let message = Some(string("the group has share.renew.acknowledge.enable=false"));
                    return Err(Failure { code: ErrorCode::InvalidRecordState, message });
                }
                let unconfirmed = leader.acknowledge(&self.member.id, &acknowledgements, self.lock_duration);
                let failure = |(code, why): (_, Option<String>)| Failure { code, message: why.as_deref().map(string) };
                applied.push((id, leader, unconfirmed.map_err(failure)?));
                Ok(())
            };
            results.insert(id, apply().err());
        }
        let deadline = services.host.now() + services.config.shares.write_timeout;
        for (id, leader, unconfirmed) in applied {
            let confirmed = timeout(&services.host, deadline.since(services.host.now()), leader.confirm(unconfirmed));
            results.insert(id, confirmed.await.unwrap_or(Err(ErrorCode::RequestTimedOut)).err().map(Failure::from));
        }
        // As in Kafka, a request without any valid acknowledgement gets only its errors.
        results.retain(|_, failure| has_any || failure.is_some());
        results
    }

    /// The leader and its epoch for a partition's response, which mean something only with NOT_LEADER_OR_FOLLOWER.
    pub(super) fn leader_hint(&self, hints: &mut LeaderHints, id: PartitionId, error_code: i16) -> (i32, i32) {
        if error_code != ErrorCode::NotLeaderOrFollower.code() {
            return (0, 0);
        }
        let (image, listener) = (self.context.services.cluster.image(), &self.context.session.listener.name);
        hints.leader_of(&image, listener, id).map_or((-1, -1), |(leader, epoch)| (leader.0, epoch.0))
    }
}

fn decode(batches: &[(i64, i64, &[i8])], is_renewal: bool) -> Result<Vec<Acknowledgement>, &'static str> {
    let (mut decoded, mut previous_last) = (Vec::new(), -1);
    for &(first, last, types) in batches {
        // A batch that starts at the last offset of the previous one is refused by the share-partition, as in Kafka.
        if last < first || first < std::mem::replace(&mut previous_last, last) {
            return Err("acknowledgement batches must be in ascending order, and must not overlap");
        }
        if types.len() != 1 && Some(types.len() as i64 - 1) != last.checked_sub(first) {
            return Err("an acknowledgement batch needs one type, or one for each offset");
        }
        let mut start = Offset(first);
        for run in types.chunk_by(i8::eq) {
            let kind = AcknowledgeType::from_code(run[0]).filter(|kind| is_renewal || *kind != AcknowledgeType::Renew);
            let kind = kind.ok_or("unknown acknowledge type, or a renewal in a request without IsRenewAck")?;
            let end = if types.len() == 1 { last.saturating_add(1) } else { start.0.saturating_add(run.len() as i64) };
            decoded.push(Acknowledgement { offsets: start..Offset(end), kind });
            start = Offset(end);
        }
    }
    Ok(decoded)
}

pub(super) fn by_topic<T>(partitions: impl IntoIterator<Item = (PartitionId, T)>) -> SortedMap<TopicId, Vec<T>> {
    let mut topics: SortedMap<TopicId, Vec<T>> = SortedMap::new();
    partitions.into_iter().for_each(|(id, partition)| topics.entry(id.topic).or_default().push(partition));
    topics
}
