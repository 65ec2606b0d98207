//! The offsets and the lag of the groups that this broker coordinates.

use std::time::Duration;

use futures_util::future::join_all;
use host::{Host, timeout};
use model::sorted::SortedMap;
use roles::group::share::ShareDescription;
use roles::group::{Answer, Ask, Groups, Kind, Reader};
use roles::share::ShareKey;

use crate::api::Services;
use crate::coordinator::group::base;
use crate::coordinator::share::keys_of;
use crate::replication::end_offsets::EndOffsets;
use crate::share::offsets::ShareOffset;

/// A share group whose coordinator takes longer is left out, so that the scrape still gets the others.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct GroupOffsets {
    pub(super) groups: Vec<Reader>,
    /// Of the partitions that those groups consume.
    pub(super) ends: EndOffsets,
    pub(super) share_groups: Vec<ShareDescription>,
    pub(super) share_offsets: SortedMap<ShareKey, ShareOffset>,
}

pub(super) async fn collect<H: Host>(services: &Services<H>) -> GroupOffsets {
    let (mut groups, mut listed) = (Vec::new(), Vec::new());
    let requests = [Ask::Readers, Ask::List].map(|ask| services.coordinators.send_to_all::<Groups>(&ask.into()));
    for response in join_all(requests.into_iter().flatten()).await {
        match base(response) {
            Ok(Answer::Readers(readers)) => groups.extend(readers),
            Ok(Answer::Listed(all)) => listed.extend(all.into_iter().filter(|group| group.kind == Kind::Share)),
            // It is not the coordinator any more, or not yet, or its disk is stalled.
            _ => {}
        }
    }
    let described =
        listed.into_iter().map(|one| timeout(&services.host, DESCRIBE_TIMEOUT, services.shares.describe(one.group)));
    let share_groups: Vec<_> = join_all(described).await.into_iter().flatten().flatten().collect();
    let share_offsets = services.shares.offsets(share_groups.iter().flat_map(keys_of).collect());
    let consumed = groups.iter().flat_map(|group| &group.offsets).map(|(topic, index, _)| (&**topic, *index)).collect();
    let (ends, share_offsets) =
        futures_util::future::join(EndOffsets::of(&services.replicas, consumed), share_offsets).await;
    GroupOffsets { groups, ends, share_groups, share_offsets }
}
