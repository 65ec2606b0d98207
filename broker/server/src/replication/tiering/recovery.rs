//! What a leader does when the store, the metadata and its own log do not fit together: after a restore from a backup,
//! or with objects that were lost.

use host::Host;
use model::remote::{RemoteLog, RemoteObject, RemoteSegment};
use model::{Epochs, LeaderEpoch, Offset, Planted};
use storage::Retention;
use storage::remote::{Chunk, SegmentWriter};

use super::leader::{Leader, UPLOADS_MAX};
use super::survey::Survey;
use super::{Tiering, TieringError};
use crate::remote::RemoteError;
use crate::replication::partition::{Isolation, LocalLog, Lookup, Requester};

impl<H: Host> Leader<H> {
    /// The state to commit, if the first gap that `survey` found in `log` was deleted on purpose.
    pub(super) fn corrected(&self, log: &RemoteLog, survey: &Survey, planted: Planted) -> Option<RemoteLog> {
        let first = survey.gaps.first()?;
        let deleted_below = survey.recorded_start.min(first.end).min(self.partition.local_start());
        if first.start == log.start
            && log.start < deleted_below
            && (self.is_restored
                || model::planted!(planted, "foreign-start-adopted",
                    missing: "Only restored metadata takes its log start offset from the object store.",
                    had: "Trial's broker", breaks: "consumers silently skip the records that a clone has deleted"))
        {
            model::reached!("the object store had a later start offset than the metadata");
            return Some(log.starting_at(deleted_below));
        }
        None
    }

    /// Uploads a few of the missing objects whose records the local log still has. Returns how many.
    ///
    /// The remote log keeps its end meanwhile. Otherwise the next leader, which may have deleted these records, would
    /// take them for records that were never uploaded, and skip them.
    pub(super) async fn upload_missing(&self, tiering: &Tiering<H>) -> Result<usize, TieringError> {
        let Some(gap) = self.survey.as_ref().and_then(|survey| survey.gaps.last()) else { return Ok(0) };
        let (partition, host, log) = (self.partition.id, &tiering.replicas.host, self.remote());
        let mut local = self.partition.local_log_from(gap.start, Retention::default(), host.wall_clock());
        let (start, end) = (gap.start.max(local.start), gap.end.min(local.high_watermark));
        // An upload with placeholders would hide the loss, and the object if it is restored.
        if end <= start
            || self.partition.has_placeholders(start..end)
            || local.epochs.epoch_at(end.plus(-1)) != log.epochs.epoch_at(end.plus(-1))
        {
            return Ok(0);
        }
        local.pending.iter_mut().for_each(|extent| extent.end = extent.end.min(end));
        tracing::warn!(%partition, from = %start, "objects are missing from the store; uploading them again");
        tiering.check_store().await?;
        let (throttle, mut from, mut count) = (&tiering.replicas.throttles.uploads, start, 0);
        while from < end && count < UPLOADS_MAX && throttle.available_bytes(host.now()) != Some(0) {
            (from, count) = (self.upload(tiering, from, &local).await?.0.end, count + 1);
        }
        if start < from {
            tiering.check_copy(partition, &log, start..from).await?;
        }
        Ok(count)
    }

    /// Extends the remote log to the start of the local one, with the objects that restored metadata has forgotten.
    /// Without a restore, offsets that no object has were deleted by a replica that had not yet heard of tiering. It is
    /// one commit, so that after a failure the next leader still sees that the state is from a backup.
    pub(super) async fn close_gap(&self, tiering: &Tiering<H>) -> Result<(), TieringError> {
        // Only then is it known which of the objects that reach into the local log are committed.
        self.partition.look_up(Lookup::Latest, Requester::Consumer(Isolation::ReadUncommitted), self.epoch).await?;
        let local = self.partition.local_log(Retention::default(), tiering.replicas.host.wall_clock());
        let deleted_below = self.survey.as_ref().map_or(Offset::ZERO, |survey| survey.recorded_start);
        let (mut log, mut listed) = (RemoteLog::clone(&self.remote()), Vec::new());
        while log.is_enabled && log.end < local.start {
            listed.retain(|segment: &RemoteSegment| log.end < segment.end && fits_between(&log, segment, &local));
            if listed.iter().all(|segment| log.end < segment.base) {
                listed = self.list_candidates(tiering, &log, &local).await?;
            }
            log = match listed.iter().filter(|one| one.base <= log.end).max_by_key(|one| one.upload) {
                Some(segment) => {
                    model::reached!("a leader found uploads that the metadata had forgotten");
                    let mut epochs = Epochs::default();
                    if log.epochs.last() != Some(segment.last_epoch) {
                        epochs = tiering.store.index(self.partition.id, segment).await?.0.epochs;
                    }
                    log.extended_by(segment, &epochs)
                }
                None => {
                    tiering.check_store().await?;
                    let to = listed.iter().map(|segment| segment.base).fold(local.start, Offset::min);
                    if self.is_restored && deleted_below < to {
                        return Err(RemoteError::Forgotten(log.end..to).into());
                    }
                    if log.is_empty() { log.starting_at(to) } else { self.skip(tiering, &log, to).await? }
                }
            };
        }
        self.commit(tiering, |now| (now.version == log.version).then(|| log.clone())).await
    }

    async fn list_candidates(
        &self,
        tiering: &Tiering<H>,
        log: &RemoteLog,
        local: &LocalLog,
    ) -> Result<Vec<RemoteSegment>, RemoteError> {
        let mut listing = tiering.store.list_after(self.partition.id, log.end);
        let fits = |(object, size): (RemoteObject, u64)| match object {
            RemoteObject::Segment(one) if size == one.object_bytes && fits_between(log, &one, local) => Some(one),
            _ => None,
        };
        while let Some(page) = listing.next_page().await? {
            let candidates: Vec<RemoteSegment> = page.into_iter().filter_map(fits).collect();
            if !candidates.is_empty() {
                return Ok(candidates);
            }
        }
        Ok(Vec::new())
    }

    /// Uploads an empty batch up to `to`. A gap without one could not be told from an object that is missing.
    async fn skip(&self, tiering: &Tiering<H>, log: &RemoteLog, to: Offset) -> Result<RemoteLog, RemoteError> {
        let (partition, now) = (self.partition.id, tiering.replicas.host.wall_clock());
        tracing::warn!(%partition, from = %log.end, %to, "neither tier has these offsets; consumers will skip them");
        let mut writer = SegmentWriter::new(partition, log.end);
        writer.push(Chunk::placeholder(&(log.end..to), log.epochs.last().unwrap_or(LeaderEpoch(0))));
        let written = log.max_timestamp.min(now);
        let (segment, epochs, parts) = writer.finish(tiering.store.next_upload(self.epoch), |_| written);
        tiering.store.put(partition, &segment.to_string(), parts).await?;
        Ok(log.extended_by(&segment, &epochs))
    }
}

/// Whether the leader epochs allow `segment` to come after `log` and before, or within, the local log.
fn fits_between(log: &RemoteLog, segment: &RemoteSegment, local: &LocalLog) -> bool {
    let agrees = match local.epochs.entries().first() {
        _ if local.start < segment.end => {
            segment.end <= local.high_watermark
                && local.epochs.epoch_at(segment.end.plus(-1)) == Some(segment.last_epoch)
        }
        first => first.is_none_or(|first| segment.last_epoch <= first.epoch),
    };
    agrees
        && log.first_upload <= segment.upload
        && log.epochs.last() <= Some(segment.last_epoch)
        && segment.base < local.start
}
