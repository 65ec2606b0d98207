//! One pass over the objects of a partition: it measures the remote log, finds gaps in it, and deletes orphans.
//!
//! The memory that it takes does not depend on their number. Its deletions are safe even on a deposed leader: start
//! offsets only rise, a duplicate goes only if a greater one covers it, and uploads of later epochs are left alone.

use std::collections::VecDeque;
use std::ops::Range;

use host::Host;
use model::remote::{RemoteLog, RemoteObject, RemoteSegment, UploadId};
use model::{LeaderEpoch, Offset, PartitionId, Planted};

use super::Tiering;
use super::unexplained::Unexplained;
use crate::remote::RemoteError;
use crate::replication::partition::is_restore_between;

/// How many segments one round of retention can delete.
const OLDEST_MAX: usize = 256;
/// A segment is compared with so many before it, which it may cover.
const OVERLAP_MAX: usize = 64;

/// What the store has of a remote log.
#[derive(Default)]
pub(super) struct Survey {
    /// The state that it describes: start, end and first upload.
    of: (Offset, Offset, UploadId),
    pub(super) bytes: u64,
    pub(super) segments: u64,
    /// The first segments, so that retention needs no listing.
    pub(super) oldest: VecDeque<RemoteSegment>,
    /// The objects of another history.
    pub(super) unexplained: Option<Unexplained>,
    /// The first offsets that no object has, and the last ones.
    pub(super) gaps: Vec<Range<Offset>>,
    /// The highest start offset that an object records.
    pub(super) recorded_start: Offset,
    /// Why orphans or expired objects are left. Uploads go on, since the disks would fill up otherwise.
    pub(super) deletion_error: Option<RemoteError>,
    /// Some are left, for that reason or because a clone may be running.
    pub(super) has_garbage: bool,
}

/// A survey in progress.
struct Pass<'a> {
    log: &'a RemoteLog,
    epoch: LeaderEpoch,
    planted: Planted,
    survey: Survey,
    /// The last segments of the log so far.
    recent: VecDeque<RemoteSegment>,
    /// Where the segments before those end.
    end: Offset,
    garbage: Vec<RemoteObject>,
}

impl Survey {
    /// `epoch` is that of this leader.
    pub(super) async fn take<H: Host>(
        tiering: &Tiering<H>,
        id: PartitionId,
        epoch: LeaderEpoch,
        log: &RemoteLog,
    ) -> Result<Survey, RemoteError> {
        tiering.check_store().await?;
        let (mut listing, mut pass) =
            (tiering.store.list_all(id), Pass::new(log, epoch, tiering.replicas.host.planted()));
        while let Some(page) = listing.next_page().await? {
            page.into_iter().for_each(|(object, size)| pass.add(object, size));
            pass.survey.delete(tiering, id, std::mem::take(&mut pass.garbage)).await;
        }
        let survey = pass.finish();
        if !survey.gaps.is_empty() {
            // The store may have been unmounted meanwhile.
            tiering.check_store().await?;
        }
        Ok(survey)
    }

    /// Follows the start of `log`, and deletes the segments below it. False if that takes a new survey.
    pub(super) async fn advance<H: Host>(
        &mut self,
        tiering: &Tiering<H>,
        id: PartitionId,
        log: &RemoteLog,
    ) -> Result<bool, RemoteError> {
        let (_, end, first_upload) = self.of;
        let known_end = self.oldest.back().map_or(self.of.0, |last| last.end);
        let is_known = log.start <= known_end || known_end == end;
        if !is_known || !self.gaps.is_empty() || (log.end, log.first_upload) != (end.max(log.start), first_upload) {
            return Ok(false);
        }
        tiering.check_store().await?;
        let count = self.oldest.partition_point(|segment| segment.end <= log.start);
        let mut refill = Pass::new(log, log.leader_epoch, Planted::NONE);
        if count == self.oldest.len() && !log.is_empty() {
            let page = tiering.store.list_after(id, log.start).next_segments(log).await?;
            page.into_iter().flatten().for_each(|segment| refill.add_segment(segment));
        }
        let refill = refill.finish();
        // An overlapping segment is kept without its size, so only a listing has its name.
        if self.oldest.iter().take(count).any(|segment| segment.record_bytes == 0) {
            return Ok(false);
        }
        let expired: Vec<RemoteSegment> = self.oldest.drain(..count).collect();
        self.oldest.extend(refill.oldest);
        self.bytes = self.bytes.saturating_sub(expired.iter().map(|segment| segment.record_bytes).sum());
        self.segments = self.segments.saturating_sub(count as u64);
        self.of = (log.start, log.end, first_upload);
        self.delete(tiering, id, expired.into_iter().map(RemoteObject::Segment).collect()).await;
        Ok(self.oldest.front().map_or(log.is_empty(), |first| first.base <= log.start))
    }

    /// Records the start offset in the store first, if the objects are below it.
    async fn delete<H: Host>(&mut self, tiering: &Tiering<H>, id: PartitionId, mut objects: Vec<RemoteObject>) {
        self.has_garbage |= !objects.is_empty() && !tiering.may_delete();
        if self.has_garbage {
            return;
        }
        let (start, recorded_start) = (self.of.0, &mut self.recorded_start);
        let deletion = async {
            if *recorded_start != start && objects.iter().any(|object| is_below(object, start)) {
                tiering.store.put(id, &RemoteObject::Start(start).to_string(), Vec::new()).await?;
                objects.extend((*recorded_start < start).then_some(RemoteObject::Start(*recorded_start)));
                *recorded_start = start.max(*recorded_start);
            }
            if !objects.is_empty() && !tiering.may_delete() {
                return Err(RemoteError::MayBeShared);
            }
            tiering.store.delete(id, &objects.iter().map(ToString::to_string).collect::<Vec<_>>()).await
        };
        self.deletion_error = deletion.await.err();
        self.has_garbage = self.deletion_error.is_some();
    }

    pub(super) fn problem(&self) -> Option<RemoteError> {
        self.gaps
            .first()
            .map(|gap| RemoteError::Gap { start: gap.start, end: gap.end })
            .or_else(|| self.deletion_error.clone())
    }

    pub(super) fn is_of(&self, log: &RemoteLog) -> bool {
        self.of == (log.start, log.end, log.first_upload)
    }

    /// This leader has committed `segment`.
    pub(super) fn add(&mut self, segment: RemoteSegment) {
        if self.of.1 == segment.base {
            self.of.1 = segment.end;
            self.bytes += segment.record_bytes;
            let is_next = self.oldest.back().map_or(self.segments == 0, |last| last.end == segment.base);
            self.oldest.extend((is_next && self.oldest.len() < OLDEST_MAX).then_some(segment));
            self.segments += 1;
        }
    }
}

fn is_below(object: &RemoteObject, start: Offset) -> bool {
    match object {
        RemoteObject::Segment(segment) => segment.end <= start,
        RemoteObject::Start(recorded) => *recorded < start,
        _ => false,
    }
}

impl Pass<'_> {
    fn new(log: &RemoteLog, epoch: LeaderEpoch, planted: Planted) -> Pass<'_> {
        let survey = Survey { of: (log.start, log.end, log.first_upload), ..Survey::default() };
        let (recent, garbage) = Default::default();
        Pass { log, epoch, planted, survey, recent, end: log.start, garbage }
    }

    /// Objects come in the order of their ends.
    fn add(&mut self, object: RemoteObject, size: u64) {
        let log = self.log;
        match object {
            RemoteObject::Segment(segment) if self.is_of_another_history(&segment) => {
                model::reached!("an object of another history was kept");
                Unexplained::add(&mut self.survey.unexplained, &segment);
            }
            RemoteObject::Segment(segment) if self.epoch < segment.upload.leader_epoch => {}
            _ if is_below(&object, log.start) => self.garbage.push(object),
            RemoteObject::Start(start) => self.survey.recorded_start = start,
            RemoteObject::Segment(segment) if segment.upload < log.first_upload => self.garbage.push(object),
            // A damaged object is kept for the operator.
            RemoteObject::Segment(segment) if size != segment.object_bytes => {}
            RemoteObject::Segment(segment) if log.has(&segment) => self.add_segment(segment),
            RemoteObject::Segment(segment) if log.end <= segment.base => self.add_uncommitted(segment),

            RemoteObject::Segment(segment) => self.add_orphan(segment),
            _ => {}
        }
    }

    /// It is from a clone, or may have the only copy of records that a restore has undone.
    fn is_of_another_history(&self, segment: &RemoteSegment) -> bool {
        let (log, uploaded_in) = (self.log, segment.upload.leader_epoch);
        // If the log's first record is from before the restore, then the two histories part after that.
        let first_epoch = log.epochs.entries().first().filter(|_| segment.end <= log.start).map(|first| first.epoch);
        let is_earlier = is_restore_between(uploaded_in, first_epoch.unwrap_or(self.epoch));
        let is_later = is_restore_between(self.epoch, uploaded_in);
        is_later || is_earlier && log.first_upload <= segment.upload && !log.has(segment)
    }

    fn add_segment(&mut self, segment: RemoteSegment) {
        let start = self.log.start;
        let covers = |one: &RemoteSegment, other: &RemoteSegment| {
            // A copy with fewer bytes has placeholders, unless the other one has records below the start.
            let is_whole = other.record_bytes <= one.record_bytes || other.base < one.base;
            one.base <= other.base.max(start) && other.end <= one.end && is_whole
        };
        while let Some(covered) = self.recent.pop_back_if(|last| covers(&segment, last)) {
            self.add_orphan(covered);
        }
        if self.recent.back().is_some_and(|last| covers(last, &segment)) {
            return self.add_orphan(segment);
        }
        self.recent.push_back(segment);
        if let Some(first) = (OVERLAP_MAX < self.recent.len()).then(|| self.recent.pop_front()).flatten() {
            self.count(first);
        }
    }

    /// It stays, since it may still be committed.
    fn add_uncommitted(&mut self, segment: RemoteSegment) {
        if model::planted!(self.planted, "failed-uploads-counted",
            missing: "Uploads that were never committed count towards `retention.bytes`.",
            had: "Kafka before 3.9 (KAFKA-17062)", breaks: "retention deletes records that it must keep")
        {
            self.survey.bytes += segment.record_bytes;
        }
    }

    fn add_orphan(&mut self, segment: RemoteSegment) {
        model::reached!("an orphan was found in the object store");
        if !model::planted!(self.planted, "overlaps-never-deleted",
            missing: "An object that overlaps the remote log without being part of it is never deleted.",
            had: "Kafka before 3.8 (KAFKA-16511)", breaks: "the object store fills up with orphans")
        {
            self.garbage.push(RemoteObject::Segment(segment));
        }
    }

    fn count(&mut self, mut segment: RemoteSegment) {
        self.note_gap(segment.base);
        // Counting the same records twice would make retention delete too many.
        if segment.base < self.end && 0 < self.survey.segments {
            segment.record_bytes = 0;
        }
        let offsets = segment.base.plus(1)..segment.end;
        if model::planted!(self.planted, "segment-counted-per-epoch",
            missing: "A remote segment counts towards `retention.bytes` once for each leader epoch in it.",
            had: "Kafka before 3.6 (KAFKA-15479)", breaks: "retention deletes records that it must keep")
        {
            let later_epochs = self.log.epochs.entries().iter().filter(|epoch| offsets.contains(&epoch.start)).count();
            self.survey.bytes += later_epochs as u64 * segment.record_bytes;
        }
        self.end = segment.end;
        self.survey.bytes += segment.record_bytes;
        self.survey.segments += 1;
        self.survey.oldest.extend((self.survey.oldest.len() < OLDEST_MAX).then_some(segment));
    }

    fn note_gap(&mut self, next: Offset) {
        if self.end < next {
            self.survey.gaps.truncate(1);
            self.survey.gaps.push(self.end..next);
        }
    }

    fn finish(mut self) -> Survey {
        std::mem::take(&mut self.recent).into_iter().for_each(|segment| self.count(segment));
        self.note_gap(self.log.end);
        self.survey
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Objects as `end_base_last epoch_epoch of the upload`, for a leader in `epoch`. Returns the garbage too.
    fn survey(log: &str, epoch: i32, objects: &[&str]) -> (Survey, Vec<String>) {
        let log = RemoteLog::parse(log).unwrap();
        let mut pass = Pass::new(&log, LeaderEpoch(epoch), Planted::NONE);
        let name = |short: &str| format!("{:0>17}{short}_0_0_0_10_20.segment", "");
        objects.iter().for_each(|short| pass.add(RemoteObject::parse(&name(short)).unwrap(), 20));
        let garbage =
            pass.garbage.iter().map(|object| object.to_string()[17..].replace("_0_0_0_10_20.segment", "")).collect();
        (pass.finish(), garbage)
    }

    #[test]
    fn only_deleted_covered_or_uncommitted_objects_are_garbage() {
        let objects = [
            "100_0_1_1",   // below the start
            "150_100_1_1", // covered by the next
            "200_100_1_2",
            "300_200_1_2", // of another history
            "300_200_3_3",
            "350_200_3_3", // was not committed
            "400_200_3_9", // of a later leader
            "400_300_3_3", // may still be committed
        ];
        let (survey, garbage) = survey("3 9 true 120 300 0 0 0 1@120 3@250", 3, &objects);
        assert_eq!(garbage, ["100_0_1_1", "150_100_1_1", "300_200_1_2", "350_200_3_3"]);
        assert_eq!((survey.segments, survey.bytes, survey.gaps), (2, 20, vec![]));
    }

    #[test]
    fn missing_objects_are_gaps_and_those_from_before_a_restore_are_kept() {
        let objects = ["200_100_1_1", "250_200_2_2", "400_300_1_1"];
        let (survey, garbage) = survey("1 9 true 0 500 0 0 0 1@0", 10_005, &objects);
        assert_eq!((survey.gaps, garbage), (vec![Offset(0)..Offset(100), Offset(400)..Offset(500)], vec![]));
    }

    #[test]
    fn the_start_passes_an_object_from_before_a_restore_only_within_the_shared_history() {
        let kept = |log| {
            let (survey, garbage) = survey(log, 10_005, &["200_100_1_1", "200_100_20009_20009"]);
            (survey.unexplained.map(|objects| objects.count), garbage.len())
        };
        assert_eq!(kept("1 9 true 300 500 0 0 0 1@300"), (Some(1), 1));
        assert_eq!(kept("1 9 true 300 500 0 0 0 10002@300"), (Some(2), 0));
    }
}
