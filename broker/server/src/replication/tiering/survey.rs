//! One pass over the objects of a partition: it measures the remote log, finds gaps in it, and deletes orphans.
//!
//! The memory that it takes does not depend on their number. Its deletions are safe even on a deposed leader: start
//! offsets only rise, a duplicate goes only if a greater one covers it, and uploads of later epochs are left alone.

use std::collections::VecDeque;
use std::ops::Range;

use host::Host;
use model::remote::{RemoteLog, RemoteObject, RemoteSegment, UploadId};
use model::{LeaderEpoch, Offset, PartitionId, Planted};
use roles::controller::RESTORE_EPOCH_STEP;

use super::Tiering;
use crate::remote::RemoteError;

/// How many segments one round of retention can delete.
const OLDEST_MAX: usize = 1_000;
/// A segment is compared with so many before it, which it may cover.
const OVERLAP_MAX: usize = 64;

/// What the store has of a remote log.
#[derive(Default)]
pub(super) struct Survey {
    /// The state that it describes: start, end and first upload.
    of: (Offset, Offset, UploadId),
    pub(super) bytes: u64,
    pub(super) segments: u64,
    pub(super) first: Option<RemoteSegment>,
    /// The first offsets that no object has, and the last ones.
    pub(super) gaps: Vec<Range<Offset>>,
    /// The highest start offset that an object records.
    pub(super) recorded_start: Offset,
    /// Why orphans or expired objects are left. Uploads go on, since the disks would fill up otherwise.
    pub(super) deletion_error: Option<RemoteError>,
}

/// A survey in progress.
struct Pass<'a> {
    log: &'a RemoteLog,
    epoch: LeaderEpoch,
    planted: Planted,
    survey: Survey,
    oldest: Vec<RemoteSegment>,
    /// The last segments of the log so far.
    recent: VecDeque<RemoteSegment>,
    /// Where the segments before those end.
    end: Offset,
    garbage: Vec<RemoteObject>,
}

impl Survey {
    /// Also returns the oldest segments. `epoch` is that of this leader.
    pub(super) async fn take<H: Host>(
        tiering: &Tiering<H>,
        id: PartitionId,
        epoch: LeaderEpoch,
        log: &RemoteLog,
    ) -> Result<(Survey, Vec<RemoteSegment>), RemoteError> {
        let (store, mut pass) = (&tiering.store, Pass::new(log, epoch, tiering.replicas.host.planted()));
        let (mut listing, mut is_start_recorded) = (store.list_all(id), false);
        while let Some(page) = listing.next_page().await? {
            page.into_iter().for_each(|(object, size)| pass.add(object, size));
            if !is_start_recorded && pass.garbage.iter().any(|object| is_below(object, log.start)) {
                store.put(id, &RemoteObject::Start(log.start).to_string(), Vec::new()).await?;
                is_start_recorded = true;
            }
            let names: Vec<String> = pass.garbage.drain(..).map(|object| object.to_string()).collect();
            if pass.survey.deletion_error.is_none() {
                pass.survey.deletion_error = store.delete(id, &names).await.err();
            }
        }
        Ok(pass.finish())
    }

    pub(super) fn problem(&self) -> Option<RemoteError> {
        self.gaps.first().map(|gap| RemoteError::Missing(gap.start)).or_else(|| self.deletion_error.clone())
    }

    pub(super) fn is_of(&self, log: &RemoteLog) -> bool {
        self.of == (log.start, log.end, log.first_upload)
    }

    /// This leader has committed `segment`.
    pub(super) fn add(&mut self, segment: RemoteSegment) {
        if self.of.1 == segment.base {
            self.of.1 = segment.end;
            self.bytes += segment.record_bytes;
            self.segments += 1;
            self.first.get_or_insert(segment);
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
        let (oldest, recent, garbage) = Default::default();
        Pass { log, epoch, planted, survey, oldest, recent, end: log.start, garbage }
    }

    /// Objects come in the order of their ends.
    fn add(&mut self, object: RemoteObject, size: u64) {
        let log = self.log;
        match object {
            RemoteObject::Segment(segment) if self.epoch < segment.upload.leader_epoch => {}
            _ if is_below(&object, log.start) => self.garbage.push(object),
            RemoteObject::Start(start) => self.survey.recorded_start = start,
            RemoteObject::Segment(segment) if segment.upload < log.first_upload => self.garbage.push(object),
            // A damaged object is kept for the operator.
            RemoteObject::Segment(segment) if size != segment.object_bytes => {}
            RemoteObject::Segment(segment) if log.has(&segment) => self.add_segment(segment),
            RemoteObject::Segment(segment) if log.end <= segment.base => self.add_uncommitted(segment),
            // From before a restore, it may have the only copy of records that the restore has undone.
            RemoteObject::Segment(segment) if RESTORE_EPOCH_STEP <= self.epoch.0 - segment.upload.leader_epoch.0 => {}
            RemoteObject::Segment(segment) => self.add_orphan(segment),
            _ => {}
        }
    }

    fn add_segment(&mut self, segment: RemoteSegment) {
        let start = self.log.start;
        let covers =
            |one: &RemoteSegment, other: &RemoteSegment| one.base <= other.base.max(start) && other.end <= one.end;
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
        self.oldest.extend((self.oldest.len() < OLDEST_MAX).then_some(segment));
    }

    fn note_gap(&mut self, next: Offset) {
        if self.end < next {
            self.survey.gaps.truncate(1);
            self.survey.gaps.push(self.end..next);
        }
    }

    fn finish(mut self) -> (Survey, Vec<RemoteSegment>) {
        std::mem::take(&mut self.recent).into_iter().for_each(|segment| self.count(segment));
        self.note_gap(self.log.end);
        (Survey { first: self.oldest.first().copied(), ..self.survey }, self.oldest)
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
        (pass.finish().0, garbage)
    }

    #[test]
    fn only_what_is_deleted_covered_or_never_committed_is_garbage() {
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
}
