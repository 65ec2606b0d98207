//! The start offsets and the lag of share groups (KIP-1226).

use std::time::Duration;

use futures_util::future::join_all;
use host::{Host, timeout};
use model::Offset;
use model::sorted::{SortedMap, SortedSet};
use protocol::messages::ReadShareGroupStateSummaryRequest;
use protocol::share::FINISHED_COUNT;
use roles::group::share::{ShareDescription, ShareRequest, ShareResponse};
use roles::group::{Answer, Ask, Name};
use roles::share::ShareKey;

use super::Shares;
use crate::coordinator::CoordinatorError;
use crate::coordinator::share::wire::start_of;
use crate::replication::end_offsets::EndOffsets;

const SUMMARY_TIMEOUT: Duration = Duration::from_secs(2);
/// Summaries that are requested at a time; well below what a coordinator queues.
const SUMMARIES_MAX: usize = 2_000;

#[derive(Clone, Copy, Default)]
pub(crate) struct ShareOffset {
    pub(crate) start: Option<Offset>,
    pub(crate) leader_epoch: i32,
    /// `None` without a start offset, or if the partition's leader did not respond.
    pub(crate) lag: Option<i64>,
}

impl<H: Host> Shares<H> {
    /// A share group that this broker coordinates.
    pub(crate) async fn describe(&self, group: Name) -> Result<ShareDescription, CoordinatorError> {
        match self.coordinators.ask_group(Ask::Share { group, request: ShareRequest::Describe }).await? {
            Answer::Share(ShareResponse::Described(description)) => Ok(description),
            _ => Err(CoordinatorError::Unavailable),
        }
    }

    /// Leaves out the share-partitions whose coordinator does not respond.
    pub(crate) async fn offsets(&self, keys: SortedSet<ShareKey>) -> SortedMap<ShareKey, ShareOffset> {
        let (keys, mut summaries) = (Vec::from_iter(keys), Vec::new());
        for some in keys.chunks(SUMMARIES_MAX) {
            let call = |key| {
                self.coordinators.call_share_coordinator::<ReadShareGroupStateSummaryRequest>(key, Default::default())
            };
            let calls: Vec<_> =
                some.iter().map(|key| timeout(&self.replicas.host, SUMMARY_TIMEOUT, call(key))).collect();
            summaries.extend(join_all(calls).await);
        }
        let image = self.replicas.cluster.image();
        let named = |key: &ShareKey| Some((image.topics.get(&key.partition.topic)?.name.as_str(), key.partition.index));
        let partitions = keys.iter().filter_map(named).collect();
        let ends = EndOffsets::of(&self.replicas, partitions).await;
        let offsets = keys.into_iter().zip(summaries).filter_map(|(key, summary)| {
            let summary = summary.ok()?.ok()?;
            let (start, finished) =
                (start_of(summary.start_offset), FINISHED_COUNT.get(&summary.unknown_tagged_fields));
            let end = named(&key).and_then(|(topic, index)| ends.get(topic, index));
            let lag = start.zip(end).map(|(start, end)| (end - start.0).saturating_sub(finished).max(0));
            Some((key, ShareOffset { start, leader_epoch: summary.leader_epoch, lag }))
        });
        offsets.collect()
    }
}
