//! The task of a loaded share-partition: reads its state, stores its changes, and expires its locks.
//!
//! One write is in flight at a time, and the next one has all changes since. A write is retried until it succeeds or
//! the leader is fenced.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use host::{Host, buggify, timeout};
use model::{Bug, Offset, ShareProgress, ShareStep, Time, Timestamp};
use protocol::ErrorCode;
use roles::controller::{GROUP_SETTINGS, SHARE_OFFSET_RESET};
use roles::share::{OffsetReset, SharePartition, StoredState, changes};

use super::leader::Active;
use super::{ShareLeader, Shares};
use crate::replication::partition::{Isolation, Lookup, Requester};

const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// After this time without a write, a share-partition is unloaded if it is unused. Otherwise its state is written
/// again, which costs no append, and shows whether the group's offsets have been reset.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The references to an unused share-partition: this task's, and that of the table.
const OWN_REFERENCES: usize = 2;

pub(super) async fn run<H: Host>(shares: Arc<Shares<H>>, leader: Arc<ShareLeader<H>>) {
    let error = match load(&shares, &leader).await {
        // Kafka's code for a partition without state. Clients retry it.
        Err(ErrorCode::InvalidRequest) => ErrorCode::UnknownServerError,
        Err(_) => ErrorCode::NotLeaderOrFollower,
        Ok(()) => {
            let reason = store_changes(&shares, &leader).await.err();
            tracing::debug!(
                group = &*leader.key.group, partition = %leader.key.partition, ?reason, "share-partition unloaded"
            );
            leader.was_reset.store(
                matches!(reason, Some(ErrorCode::FencedStateEpoch | ErrorCode::InvalidRequest)),
                Ordering::Release,
            );
            ErrorCode::NotLeaderOrFollower
        }
    };
    leader.close(error);
    let mut leaders = shares.leaders.lock();
    if leaders.get(&leader.key).is_some_and(|current| Arc::ptr_eq(current, &leader)) {
        leaders.remove(&leader.key);
    }
}

async fn load<H: Host>(shares: &Shares<H>, leader: &Arc<ShareLeader<H>>) -> Result<(), ErrorCode> {
    let (start, StoredState { state_epoch, progress, .. }) = loop {
        match shares.coordinators.read_share_state(&leader.key, leader.epoch).await {
            Ok(state @ StoredState { progress: ShareProgress { start: Some(start), .. }, .. }) => break (start, state),
            Ok(state) => match initial_offset(shares, leader).await {
                Some(start) => break (start, state),
                None => back_off(leader, ErrorCode::OffsetNotAvailable).await?,
            },
            Err(error) => back_off(leader, error).await?,
        }
        close_if_unused(shares, leader);
        leader.check_open()?;
    };
    let (limits, planted) = (shares.limits(&leader.key.group), leader.host.planted());
    let mut role = SharePartition::new(start, &progress.batches, limits, planted);
    if role.progress() != progress && !planted.has(Bug::ShareStartNotStored) {
        role.touch();
    }
    let active = Active { start_version: role.version(), role, state_epoch, timer: Time::ZERO };
    leader.activate(active, ShareStep::Loaded { progress, delivery_limit: limits.deliveries });
    Ok(())
}

/// Applies `share.auto.offset.reset`. `None` while a new leader does not know its high watermark.
async fn initial_offset<H: Host>(shares: &Shares<H>, leader: &ShareLeader<H>) -> Option<Offset> {
    let image = shares.replicas.cluster.image();
    let own = GROUP_SETTINGS.get(&image, &leader.key.group, SHARE_OFFSET_RESET);
    // Earlier releases stored durations without checking them.
    let lookup = match own.map_or(Some(OffsetReset::Latest), OffsetReset::parse) {
        Some(OffsetReset::Earliest) | None => Lookup::Earliest,
        Some(OffsetReset::Latest) => Lookup::Latest,
        Some(OffsetReset::ByDuration(age)) => {
            let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
            Lookup::Time(Timestamp(leader.host.wall_clock().0.saturating_sub(age_ms).max(0)))
        }
    };
    let look_up = |lookup| async move {
        let found = leader.partition.look_up(lookup, Requester::Consumer(Isolation::ReadUncommitted), leader.epoch);
        found.await.inspect_err(|error| shares.replicas.handle_error(leader.key.partition, error)).ok()
    };
    // Looked up first, so that a record which arrives in between is not skipped.
    let end = look_up(Lookup::Latest).await?;
    look_up(lookup).await?.or(end).map(|(offset, _, _)| offset)
}

async fn store_changes<H: Host>(shares: &Shares<H>, leader: &Arc<ShareLeader<H>>) -> Result<(), ErrorCode> {
    let host = &leader.host;
    let mut check_at = host.now() + IDLE_CHECK_INTERVAL;
    let mut stored = ShareProgress::default();
    loop {
        leader.check_open()?;
        let next = leader.with(|active, now| {
            leader.expire(active, now);
            let Active { role, state_epoch, timer, .. } = active;
            let (deadline, version) = (role.deadline(), role.version());
            *timer = deadline.unwrap_or(check_at).min(check_at);
            let state =
                || StoredState { state_epoch: *state_epoch, leader_epoch: leader.epoch, progress: role.progress() };
            let write = (check_at <= now || !role.is_stored(version)).then(|| (version, state()));
            (write, timer.since(now))
        });
        let Some((write, wait)) = next? else { return Ok(()) };
        let Some((version, state)) = write else {
            let _or_a_timer_is_due = timeout(host, wait, leader.has_work.notified()).await;
            if check_at <= host.now() {
                close_if_unused(shares, leader);
            }
            continue;
        };
        if buggify!(leader.host, "a leader loaded a share-partition again", 0.02) {
            return Ok(());
        }
        // An idle write has the whole state, in case the coordinator has lost some of it.
        let progress = if check_at <= host.now() { state.progress.clone() } else { changes(&stored, &state.progress) };
        match shares.coordinators.write_share_state(&leader.key, &StoredState { progress, ..state }).await {
            Ok(()) => {
                stored.clone_from(&state.progress);
                leader.on_stored(version, ShareStep::Stored { progress: state.progress });
            }
            Err(error) => back_off(leader, error).await?,
        }
        check_at = host.now() + IDLE_CHECK_INTERVAL;
    }
}

fn close_if_unused<H: Host>(shares: &Shares<H>, leader: &Arc<ShareLeader<H>>) {
    // New references are made only under this lock.
    let _leaders = shares.leaders.lock();
    let is_busy = |Active { role, .. }: &mut Active, _| role.deadline().is_some() || !role.is_stored(role.version());
    if Arc::strong_count(leader) <= OWN_REFERENCES && leader.with(is_busy) != Ok(Some(true)) {
        leader.close(ErrorCode::NotLeaderOrFollower);
    }
}

/// Waits before the next attempt, unless `error` is final.
async fn back_off<H: Host>(leader: &ShareLeader<H>, error: ErrorCode) -> Result<(), ErrorCode> {
    if matches!(error, ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch | ErrorCode::InvalidRequest) {
        return Err(error);
    }
    leader.host.sleep(RETRY_BACKOFF).await;
    Ok(())
}
