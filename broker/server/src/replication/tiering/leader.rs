//! One round of a leader's work on its partition: settings, survey, retention, uploads and local retention.

use std::sync::Arc;

use host::Host;
use model::remote::{RemoteEvent, RemoteLog, RemoteSegment};
use model::{LeaderEpoch, LogStartReason, Offset};
use storage::{Extent, Retention};

use super::survey::Survey;
use super::{Schedule, Size, Tiering, TieringError, commit};
use crate::remote::{Activity, RemoteError};
use crate::replication::partition::{LocalLog, Partition, is_restore_between};
use crate::topic_settings;

/// Uploads in one round, so that a partition with a backlog does not hold up the others.
pub(super) const UPLOADS_MAX: usize = 8;

/// The work on one partition during one leader epoch.
pub(super) struct Leader<H: Host> {
    pub(super) partition: Arc<Partition<H>>,
    pub(super) epoch: LeaderEpoch,
    pub(super) size: Size,
    pub(super) has_failed: bool,
    /// The state that this leadership began with is from a backup.
    pub(super) is_restored: bool,
    schedule: Schedule,
    pub(super) survey: Option<Survey>,
    /// It has read the objects back up to here.
    pub(super) verified_end: Offset,
    /// Tiering is to be disabled, and the store has no record that the local log should have and lacks.
    has_saved_last_copies: bool,
    /// For a planted bug: what there was to upload when the leadership began.
    first_upload_end: Option<Offset>,
}

impl<H: Host> Leader<H> {
    pub(super) fn new(partition: Arc<Partition<H>>, epoch: LeaderEpoch) -> Leader<H> {
        let (size, schedule) = Default::default();
        let is_restored = partition.remote().is_some_and(|log| is_restore_between(log.leader_epoch, epoch));
        Leader {
            partition,
            epoch,
            size,
            has_failed: false,
            is_restored,
            schedule,
            survey: None,
            verified_end: Offset::ZERO,
            has_saved_last_copies: false,
            first_upload_end: None,
        }
    }

    /// True if there is more to upload or to read back at once.
    pub(super) async fn work(&mut self, tiering: &Tiering<H>) -> bool {
        let (id, host, health) = (self.partition.id, &tiering.replicas.host, &tiering.store.health);
        let settings = self.partition.settings().tiering;
        let mut result = self.work_on_store(tiering, settings).await;
        self.partition.follow_remote_start();
        if let Some(settings) = settings.filter(|settings| settings.is_copying && self.survey.is_some()) {
            let deleted = Box::pin(self.retain_locally(tiering, settings.local_retention)).await;
            result = result.and_then(|has_more| deleted.map(|is_unfinished| has_more || is_unfinished));
        }
        self.has_failed = result.is_err();
        if tiering.may_delete() && self.survey.as_ref().is_some_and(|survey| survey.has_garbage) {
            self.schedule.hurry();
        }
        self.measure(tiering, settings);
        match (&result, self.survey.as_ref().and_then(Survey::problem)) {
            (Err(TieringError::Partition(error)), _) => tiering.replicas.handle_error(id, error),
            (Err(error), _) => {
                self.schedule.hurry();
                health.failed(Activity::Maintain(id), error, host.now());
            }
            (Ok(_), Some(problem)) => health.failed(Activity::Maintain(id), &problem, host.now()),
            (Ok(_), None) => health.succeeded(Activity::Maintain(id)),
        }
        result.unwrap_or(false)
    }

    async fn work_on_store(
        &mut self,
        tiering: &Tiering<H>,
        settings: Option<topic_settings::Tiering>,
    ) -> Result<bool, TieringError> {
        self.enable_or_disable(tiering, settings.is_some()).await?;
        self.update_survey(tiering).await?;
        let Some(settings) = settings.filter(|_| self.remote().is_enabled) else { return Ok(false) };
        if self.remote().end < self.partition.local_start() {
            Box::pin(self.close_gap(tiering)).await?;
            self.survey_store(tiering).await?;
        }
        self.is_restored = false;
        let has_replaced = settings.is_copying && 0 < Box::pin(self.upload_missing(tiering)).await?;
        if has_replaced {
            self.survey_store(tiering).await?;
        }
        let has_more = self.apply_retention(tiering, settings).await? || has_replaced;
        Ok(settings.is_copying && Box::pin(self.upload_some(tiering, settings)).await? || has_more)
    }

    /// Uploads a few objects, and commits them together. True if more are due.
    async fn upload_some(
        &mut self,
        tiering: &Tiering<H>,
        settings: topic_settings::Tiering,
    ) -> Result<bool, TieringError> {
        let (host, throttle) = (&tiering.replicas.host, &tiering.replicas.throttles.uploads);
        let (local, mut from) = (self.local(tiering, settings), self.remote().end);
        let waits = local.upload_end == *self.first_upload_end.get_or_insert(local.upload_end)
            && model::planted!(host.planted(), "upload-not-resumed",
                missing: "A new leader uploads nothing until it closes a segment itself.",
                had: "Redpanda (issue 8959)", breaks: "segments of an idle partition stay on the brokers' disks");
        if from < local.start || local.upload_end <= from || waits {
            return Ok(false);
        }
        if throttle.available_bytes(host.now()) == Some(0) {
            host.sleep_until(throttle.closed_until().min(host.now() + tiering.interval)).await;
            return Ok(true);
        }
        // Nothing is to fill the disk below an empty mount point.
        tiering.check_store().await?;
        let (mut uploads, mut result) = (Vec::new(), Ok(()));
        while result.is_ok()
            && from < local.upload_end
            && uploads.len() < UPLOADS_MAX
            && throttle.available_bytes(host.now()) != Some(0)
        {
            result = self.upload(tiering, from, &local).await.map(|upload| uploads.push(upload));
            from = uploads.last().map_or(from, |(segment, _)| segment.end);
        }
        self.commit_uploads(tiering, &uploads).await?;
        for (segment, _) in uploads {
            if self.survey.as_ref().is_some_and(|survey| survey.deletion_error.is_some()) {
                model::reached!("uploads went on while deletions failed");
            }
            match &mut self.survey {
                Some(survey) if self.partition.remote().is_some_and(|log| log.has(&segment)) => survey.add(segment),
                _ => self.schedule.hurry(),
            }
        }
        result.map(|()| from < local.upload_end)
    }

    async fn enable_or_disable(&mut self, tiering: &Tiering<H>, is_wanted: bool) -> Result<(), TieringError> {
        let log = self.remote();
        if log.is_enabled && !is_wanted && log.start <= self.partition.local_start() && !self.has_saved_last_copies {
            Box::pin(self.save_what_only_the_store_has(tiering)).await?;
        }
        if !log.is_enabled {
            self.verified_end = Offset::ZERO;
        }
        self.has_saved_last_copies = !is_wanted && log.start <= self.partition.local_start();
        let change = |log: &RemoteLog| {
            let local_start = self.partition.local_start();
            // The log start offset must not fall, so the local log follows it first.
            if log.is_enabled == is_wanted || log.is_enabled && local_start < log.start {
                return None;
            }
            // The first state starts at zero, so that objects which restored metadata has forgotten are found again.
            let mut next = RemoteLog::default();
            if 0 < log.version {
                model::reached!("tiered storage was disabled, or enabled again");
                (next.start, next.end) = (local_start, local_start);
                next.first_upload = tiering.store.next_upload(self.epoch);
            }
            next.is_enabled = is_wanted;
            Some(next)
        };
        self.commit(tiering, change).await
    }

    async fn update_survey(&mut self, tiering: &Tiering<H>) -> Result<(), TieringError> {
        let log = self.remote();
        let is_current = match &mut self.survey {
            Some(survey) => survey.is_of(&log) || Box::pin(survey.advance(tiering, self.partition.id, &log)).await?,
            None => false,
        };
        if !is_current {
            self.survey = None;
        }
        if !is_current || self.schedule.is_due(tiering.replicas.host.now(), tiering.interval) {
            self.survey_store(tiering).await?;
        }
        Ok(())
    }

    /// Lists the partition, deletes what is left over, and finds the objects that are missing.
    async fn survey_store(&mut self, tiering: &Tiering<H>) -> Result<(), TieringError> {
        loop {
            let log = self.remote();
            let survey = Box::pin(Survey::take(tiering, self.partition.id, self.epoch, &log)).await?;
            if self.is_restored && log.start < survey.recorded_start && !tiering.may_delete() {
                return Err(RemoteError::MayBeShared.into());
            }
            let Some(corrected) = self.corrected(&log, &survey, tiering.replicas.host.planted()) else {
                if !survey.gaps.is_empty() {
                    self.schedule.hurry();
                }
                self.schedule.listed(tiering.replicas.host.now(), survey.segments);
                self.survey = Some(survey);
                return Ok(());
            };
            self.survey = None;
            self.commit(tiering, |now| (now.version == log.version).then(|| corrected.clone())).await?;
        }
    }

    /// True if more may have expired.
    async fn apply_retention(
        &mut self,
        tiering: &Tiering<H>,
        settings: topic_settings::Tiering,
    ) -> Result<bool, TieringError> {
        let oldest: Vec<RemoteSegment> = self.survey.iter().flat_map(|survey| &survey.oldest).copied().collect();
        let Some((to, reason, local_bytes)) = self.expired(tiering, settings, &oldest) else { return Ok(false) };
        let (partition, host) = (self.partition.id, &tiering.replicas.host);
        model::reached!("retention deleted records of a tiered partition");
        host.witness_remote(RemoteEvent::Expiring { partition, to, reason, local_bytes });
        if model::planted!(host.planted(), "objects-deleted-before-start",
            missing: "Retention deletes objects before the new log start offset is committed.",
            had: "Kafka before 3.6 (KAFKA-15352)", breaks: "consumers are sent to offsets that no tier has")
        {
            let names: Vec<String> = oldest.iter().filter(|one| one.end <= to).map(ToString::to_string).collect();
            tiering.store.delete(partition, &names).await?;
        }
        self.commit(tiering, |log| (log.is_enabled && log.start < to).then(|| log.starting_at(to))).await?;
        self.update_survey(tiering).await?;
        Ok(oldest.last().is_some_and(|last| last.end == to))
    }

    /// The new start offset, its reason, and the size of what is kept and not uploaded.
    fn expired(
        &self,
        tiering: &Tiering<H>,
        settings: topic_settings::Tiering,
        oldest: &[RemoteSegment],
    ) -> Option<(Offset, LogStartReason, u64)> {
        let log = self.remote();
        let survey =
            self.survey.as_ref().filter(|survey| survey.is_of(&log) && settings.retention != Retention::default())?;
        let LocalLog { pending, high_watermark, .. } = self.local(tiering, settings);
        let remote =
            oldest.iter().map(|one| Extent { end: one.end, bytes: one.record_bytes, latest: Some(one.written) });
        let has_all =
            oldest.last().map_or(log.start, |last| last.end) == log.end || oldest.len() as u64 == survey.segments;
        let extents = remote.chain(pending.iter().copied().filter(|_| has_all));
        let local_bytes = |from| pending.iter().filter(|one| from < one.end).map(|one| one.bytes).sum::<u64>();
        let (bytes, now) = (survey.bytes + local_bytes(log.start), tiering.replicas.host.wall_clock());
        let (to, reason) = settings.retention.due(extents.take_while(|one| one.end <= high_watermark), bytes, now)?;
        (log.start < to).then(|| (to, reason, local_bytes(to)))
    }

    fn measure(&mut self, tiering: &Tiering<H>, settings: Option<topic_settings::Tiering>) {
        let lag = |LocalLog { pending, upload_end, .. }| {
            pending.iter().filter(|extent: &&Extent| extent.end <= upload_end).map(|extent| extent.bytes).sum()
        };
        self.size.lag_bytes = settings.filter(|one| one.is_copying).map_or(0, |one| lag(self.local(tiering, one)));
        if let Some(survey) = &self.survey {
            (self.size.remote_bytes, self.size.remote_segments) = (survey.bytes, survey.segments);
            self.size.unexplained = survey.unexplained;
        }
    }

    fn local(&self, tiering: &Tiering<H>, settings: topic_settings::Tiering) -> LocalLog {
        self.partition.local_log(settings.local_retention, tiering.replicas.host.wall_clock())
    }

    pub(super) fn remote(&self) -> Arc<RemoteLog> {
        self.partition.remote().unwrap_or_default()
    }

    pub(super) async fn commit(
        &self,
        tiering: &Tiering<H>,
        change: impl Fn(&RemoteLog) -> Option<RemoteLog>,
    ) -> Result<(), TieringError> {
        commit::update(&tiering.replicas, &self.partition, self.epoch, change).await
    }
}
