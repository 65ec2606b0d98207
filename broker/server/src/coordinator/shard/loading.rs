//! A coordinator rebuilds its state from its log.
//!
//! Fault model: any part of the log may be damaged. If another replica is in sync, this one leaves the in-sync set and
//! the other takes over. The last in-sync replica waits for the others for a limited time. Then it skips what it cannot
//! read, and logs the offsets and what is at risk.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::{Host, buggify, on_disk};
use model::sorted::SortedMap;
use model::{BatchHeader, Bug, Marker, Offset, ProducerId, Time};
use protocol::records::batch_records;
use storage::Records;

use super::{Coordinator, Interruption};
use crate::coordinator::role::Role;
use crate::replication::partition::{Changes, PartitionError};

/// Bytes per read of the log.
const READ_BYTES_MAX: usize = 4 << 20;
/// An offset beyond the end of any log.
const LOG_END: Offset = Offset(i64::MAX);
/// How long the only replica rereads a damaged log, because a read error may be transient.
const WAIT_ALONE: Duration = Duration::from_secs(1);
/// How long the last in-sync replica waits for followers that are up. One that is behind the damage cannot catch up.
const WAIT_FOR_FOLLOWERS: Duration = Duration::from_secs(30);
/// How long it waits for a follower that is down and may have the records: enough for a machine to restart.
const WAIT_FOR_RESTART: Duration = Duration::from_secs(300);

/// What a coordinator remembers about damage in its log between attempts to load it.
#[derive(Default)]
pub(super) struct Damage {
    /// When loading first failed on the last in-sync replica.
    since: Option<Time>,
    /// What the last successful attempt skipped.
    skipped: Vec<Range<Offset>>,
}

impl Damage {
    pub(super) fn was_skipped(&self) -> bool {
        !self.skipped.is_empty()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OnDamage {
    Stop,
    Skip,
}

/// Why the log was not read to its end.
enum LoadError {
    Damaged,
    Interrupted(Interruption),
}

/// Sees the role after each batch of a replay, and the batch's base offset.
type AfterBatch<'a, R> = &'a mut (dyn FnMut(&R, Offset) + Send);

/// The state of a replay in progress.
struct Replay<R: Role> {
    role: R,
    state: R::ReplayState,
    end: Offset,
    /// The first offset of each producer's open transaction.
    open: SortedMap<ProducerId, Offset>,
    skipped: Vec<Range<Offset>>,
}

impl<H: Host, R: Role> Coordinator<H, R> {
    /// Replays the log, and waits until all of it is committed, so that no response depends on records that may be
    /// lost.
    pub(super) async fn load(&self, damage: &mut Damage) -> Result<R, Interruption> {
        let (began, planted) = (self.host.now(), self.host.planted());
        if planted.has(Bug::CoordinatorBeginsEmpty) {
            return Ok(R::new(&self.coordinators.config, planted, began));
        }
        let to_high_watermark = planted.has(Bug::LoadedToHighWatermark);
        let until = if to_high_watermark { self.partition.log_status().high_watermark } else { LOG_END };
        let damage_wait = self.damage_wait();
        let has_waited = damage.since.zip(damage_wait).is_some_and(|(since, damage_wait)| since + damage_wait <= began);
        let on_damage =
            if has_waited && !planted.has(Bug::DamageBlocksCoordinator) { OnDamage::Skip } else { OnDamage::Stop };
        let Replay { role, end, skipped, .. } = match self.read_log(until, on_damage, &mut |_, _| {}).await {
            Ok(replay) => replay,
            Err(LoadError::Interrupted(interruption)) => return Err(interruption),
            Err(LoadError::Damaged) => {
                damage.since = damage_wait.map(|_| damage.since.unwrap_or(began));
                return Err(Interruption::Reload);
            }
        };
        if skipped.is_empty() {
            damage.since = None;
        } else if skipped != damage.skipped {
            self.report(&role, &skipped);
        }
        damage.skipped = skipped;
        let changes = Arc::new(Changes::default());
        while !self.partition.has_committed(self.epoch, end, &changes).map_err(|error| self.on_log_error(error))? {
            changes.woken().await;
        }
        if buggify!(self.host, "a coordinator was ready late") {
            self.host.sleep(crate::LATE).await;
        }
        let took_ms = u64::try_from(self.host.now().since(began).as_millis()).unwrap_or(u64::MAX);
        tracing::debug!(partition = %self.partition.id, %end, took_ms, "coordinator loaded its log");
        Ok(role)
    }

    /// Replays the whole log into a new role, without skipping damage.
    pub(super) async fn read_intact_log(&self, after_batch: AfterBatch<'_, R>) -> Result<R, Interruption> {
        match self.read_log(LOG_END, OnDamage::Stop, after_batch).await {
            Ok(replay) => Ok(replay.role),
            Err(LoadError::Interrupted(interruption)) => Err(interruption),
            Err(LoadError::Damaged) => Err(Interruption::Reload),
        }
    }

    /// How long to wait before damage is skipped. `None` while another replica is in sync and can take over.
    fn damage_wait(&self) -> Option<Duration> {
        let (cluster, own) = (self.cluster.borrow(), self.coordinators.config.node_id);
        let partition = cluster.partition(self.partition.id).filter(|partition| partition.in_sync == [own])?;
        let others = partition.replicas.iter().filter(|&&other| other != own && !partition.adding.contains(&other));
        let damage_wait = |&other| if cluster.is_active(other) { WAIT_FOR_FOLLOWERS } else { WAIT_FOR_RESTART };
        Some(others.map(damage_wait).max().unwrap_or(WAIT_ALONE))
    }

    fn report(&self, role: &R, skipped: &[Range<Offset>]) {
        let id = self.partition.id;
        let topic = self.cluster.borrow().topics.get(&id.topic).map(|topic| topic.name.clone()).unwrap_or_default();
        let partition = format!("{topic}-{}", id.index);
        for gap in skipped {
            let (first, last) = (gap.start, gap.end.plus(-1));
            tracing::error!(partition, %first, %last, "skipped damaged records that no other replica can restore");
        }
        role.risks().iter().for_each(|risk| tracing::error!(partition, "{risk}"));
    }

    /// Replays the log up to its end or `until`, whichever comes first.
    async fn read_log(
        &self,
        until: Offset,
        on_damage: OnDamage,
        after_batch: AfterBatch<'_, R>,
    ) -> Result<Replay<R>, LoadError> {
        let mut replay = Replay {
            role: R::new(&self.coordinators.config, self.host.planted(), self.host.now()),
            state: R::ReplayState::default(),
            end: Offset::ZERO,
            open: SortedMap::new(),
            skipped: Vec::new(),
        };
        while replay.end < until {
            let batches = match self.read_some(replay.end).await {
                Ok(batches) if batches.is_empty() => break,
                Err(LoadError::Damaged) if on_damage == OnDamage::Skip => self.salvage(&mut replay)?,
                read => read?,
            };
            for (header, batch) in batches {
                self.replay(&mut replay, &header, batch, until);
                after_batch(&replay.role, header.base_offset);
            }
        }
        Ok(replay)
    }

    /// The next batches starting at `from`; empty at the end of the log.
    async fn read_some(&self, from: Offset) -> Result<Vec<(BatchHeader, Bytes)>, LoadError> {
        // If verification fails, read again with the log's own checks, which classify the error.
        for is_checked in [false, true] {
            let found = self.partition.read_for_coordinator(self.epoch, from, READ_BYTES_MAX, is_checked);
            let bytes = match found.map_err(|error| self.load_error(error))? {
                Records::InMemory(bytes) => Ok(bytes),
                Records::InFile(range) => on_disk(&self.host, &self.directory, async move { range.read() }).await,
            };
            match bytes.ok().and_then(verified) {
                Some(batches) => return Ok(batches),
                None => model::reached!("a coordinator read something else than was written to its log"),
            }
        }
        Err(LoadError::Damaged)
    }

    fn load_error(&self, error: PartitionError) -> LoadError {
        let is_damage = matches!(&error, PartitionError::Storage(error) if error.is_damage());
        let interruption = self.on_log_error(error);
        if is_damage { LoadError::Damaged } else { LoadError::Interrupted(interruption) }
    }

    /// Skips to the next intact batch, and returns it unless its segment has none.
    fn salvage(&self, replay: &mut Replay<R>) -> Result<Vec<(BatchHeader, Bytes)>, LoadError> {
        let from = replay.end.max(self.partition.log_start());
        let (next, batch) =
            self.partition.salvage_for_coordinator(self.epoch, from).map_err(|error| self.load_error(error))?;
        if from < next {
            model::reached!("a coordinator skipped damaged records");
            self.skip(replay, from..next);
        }
        if !batch.is_empty() {
            model::reached!("a coordinator read an intact batch of a damaged segment");
        }
        replay.end = from.max(next);
        verified(batch).ok_or(LoadError::Damaged)
    }

    fn skip(&self, replay: &mut Replay<R>, gap: Range<Offset>) {
        // If a marker is among the lost records, the producer's next marker would otherwise decide two transactions.
        replay.open.retain(|&producer, &mut first| {
            let Some(is_commit) = self.partition.outcome(producer, first, gap.end) else { return true };
            replay.role.replay_marker(&Marker { producer, epoch: 0, is_commit, coordinator_epoch: 0 });
            false
        });
        replay.role.replay_gap();
        replay.skipped.push(gap);
    }

    fn replay(&self, replay: &mut Replay<R>, header: &BatchHeader, batch: Bytes, until: Offset) {
        let range = replay.end..until;
        replay.end = header.end_offset();
        if header.is_control() {
            if let Some(marker) = Marker::of(header, &batch).filter(|_| range.contains(&header.base_offset)) {
                replay.open.remove(&marker.producer);
                replay.role.replay_marker(&marker);
            }
            return;
        }
        let mut records = Vec::new();
        if batch_records(header, batch, &mut records).is_err() {
            // Its checksum is right, so every replica has the same bytes.
            return self.skip(replay, header.base_offset..header.end_offset());
        }
        for stored in records.into_iter().filter(|stored| range.contains(&stored.offset)) {
            let offset = stored.offset;
            if header.is_transactional() {
                replay.open.entry(ProducerId(header.producer_id)).or_insert(offset);
            }
            if let Err(error) = replay.role.replay(header, &stored.record, &mut replay.state) {
                tracing::warn!(
                    partition = %self.partition.id, %offset, error, "skipped a record that cannot be decoded"
                );
            }
        }
    }
}

/// Splits `bytes` into batches. `None` unless each is intact and starts where the previous one ends.
fn verified(mut bytes: Bytes) -> Option<Vec<(BatchHeader, Bytes)>> {
    let mut batches: Vec<(BatchHeader, Bytes)> = Vec::new();
    while !bytes.is_empty() {
        let header = BatchHeader::verify(&bytes).ok()?;
        if batches.last().is_some_and(|(last, _)| last.end_offset() != header.base_offset) {
            return None;
        }
        batches.push((header, bytes.split_to(header.size)));
    }
    Some(batches)
}
