//! Lookups by time. The name of each object has its largest timestamp, so a listing finds the one to read.

use std::ops::Range;

use host::Host;
use model::remote::RemoteLog;
use model::{LeaderEpoch, Offset, PartitionId, Timestamp};

use super::{RemoteError, RemoteStore};

impl<H: Host> RemoteStore<H> {
    /// The first record of `offsets` whose timestamp is at or after `at`, with its timestamp and leader epoch.
    pub(crate) async fn offset_for_time(
        &self,
        partition: PartitionId,
        log: &RemoteLog,
        offsets: Range<Offset>,
        at: Timestamp,
    ) -> Result<Option<(Offset, Timestamp, LeaderEpoch)>, RemoteError> {
        let mut cover = self.cover(partition, log, offsets);
        while let Some((segment, offsets)) = cover.next().await? {
            if segment.max_timestamp < at {
                continue;
            }
            let (index, head) = self.index(partition, &segment).await?;
            for place in index.chunks.iter().filter(|one| at <= one.max_timestamp && overlap(&one.offsets, &offsets)) {
                let chunk = self.chunk(partition, &segment, place, &head).await?;
                if let Some(found) = chunk.offset_for_time(at, offsets.clone()) {
                    model::reached!("an offset was found by its time in the object store");
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }

    /// The largest timestamp of `offsets`.
    pub(crate) async fn max_timestamp(
        &self,
        partition: PartitionId,
        log: &RemoteLog,
        offsets: Range<Offset>,
    ) -> Result<Option<Timestamp>, RemoteError> {
        let (mut cover, mut latest) = (self.cover(partition, log, offsets), None);
        while let Some((segment, offsets)) = cover.next().await? {
            if offsets == (segment.base..segment.end) {
                latest = latest.max(Some(segment.max_timestamp));
                continue;
            }
            let (index, head) = self.index(partition, &segment).await?;
            for place in index.chunks.iter().filter(|place| overlap(&place.offsets, &offsets)) {
                let is_whole = offsets.start <= place.offsets.start && place.offsets.end <= offsets.end;
                latest = latest.max(match is_whole {
                    true => Some(place.max_timestamp),
                    false => self.chunk(partition, &segment, place, &head).await?.max_timestamp(offsets.clone()),
                });
            }
        }
        Ok(latest)
    }
}

fn overlap(left: &Range<Offset>, right: &Range<Offset>) -> bool {
    left.start < right.end && right.start < left.end
}
