//! One share-partition in one leader epoch: its role under a short lock, and the requests that wait for it.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};
use std::time::Duration;

use host::Host;
use model::{Bug, Event, LeaderEpoch, ShareEvent, ShareStep, Time};
use parking_lot::Mutex;
use protocol::ErrorCode;
use roles::share::{AcknowledgeError, Acknowledgement, ShareKey, SharePartition, Version};
use tokio::sync::Notify;

use crate::replication::partition::{Changes, Partition, Watcher};

pub(crate) struct ShareLeader<H: Host> {
    pub(super) host: H,
    pub(super) key: ShareKey,
    pub(super) partition: Arc<Partition<H>>,
    pub(super) epoch: LeaderEpoch,
    /// It is closed because the group's offsets were reset or deleted.
    pub(crate) was_reset: AtomicBool,
    phase: Mutex<Phase>,
    fetches: Mutex<Vec<(Weak<Changes>, usize)>>,
    /// Wakes the persister.
    pub(super) has_work: Notify,
    /// Wakes acknowledgements when a version is stored, or never will be.
    has_stored: Notify,
    /// Held from reading the log until the records are acquired, so that no two fetches read the same ones. It guards
    /// the average record size of the last read.
    pub(super) reading: tokio::sync::Mutex<Option<usize>>,
}

enum Phase {
    Loading,
    Active(Active),
    /// With the error for requests.
    Closed(ErrorCode),
}

pub(super) struct Active {
    pub(super) role: SharePartition,
    pub(super) state_epoch: i32,
    /// The first version that has the start offset.
    pub(super) start_version: Version,
    /// When the persister next looks at the locks.
    pub(super) timer: Time,
}

/// A session's use of a share-partition, which keeps it loaded.
#[derive(Clone)]
pub(crate) struct Lease<H: Host> {
    pub(crate) leader: Arc<ShareLeader<H>>,
    /// The session gets records once this is stored. That write fails if the group's offsets have been reset since the
    /// state was loaded, which the leader has no other way to learn.
    pub(super) valid_from: Version,
}

/// Acknowledgements that are applied, and may not be stored yet.
pub(crate) struct Unconfirmed {
    version: Version,
    acknowledgements: Vec<Acknowledgement>,
}

impl<H: Host> ShareLeader<H> {
    pub(super) fn new(host: H, key: ShareKey, partition: Arc<Partition<H>>, epoch: LeaderEpoch) -> ShareLeader<H> {
        let (was_reset, fetches, has_work, has_stored, reading) = Default::default();
        let phase = Mutex::new(Phase::Loading);
        ShareLeader { host, key, partition, epoch, was_reset, phase, fetches, has_work, has_stored, reading }
    }

    pub(super) fn lease(self: &Arc<Self>) -> Lease<H> {
        let valid_from = self.with(|active, _| active.role.touch()).ok().flatten().unwrap_or_default();
        Lease { leader: self.clone(), valid_from }
    }

    pub(crate) fn check_open(&self) -> Result<(), ErrorCode> {
        if self.partition.leads() != Some(self.epoch) {
            self.close(ErrorCode::NotLeaderOrFollower);
        }
        if let Phase::Closed(error) = *self.phase.lock() { Err(error) } else { Ok(()) }
    }

    /// Runs one step of the role. `Ok(None)` while the state is being loaded.
    pub(super) fn with<T>(&self, step: impl FnOnce(&mut Active, Time) -> T) -> Result<Option<T>, ErrorCode> {
        match &mut *self.phase.lock() {
            Phase::Loading => Ok(None),
            Phase::Closed(error) => Err(*error),
            Phase::Active(active) => {
                let before = active.role.version();
                let result = step(active, self.host.now());
                if before != active.role.version() {
                    self.has_work.notify_one();
                    self.wake_fetches(active);
                }
                Ok(Some(result))
            }
        }
    }

    pub(super) fn activate(&self, active: Active, loaded: ShareStep) {
        if let phase @ Phase::Loading = &mut *self.phase.lock() {
            self.witness(&active, loaded);
            self.wake_fetches(&active);
            *phase = Phase::Active(active);
        }
    }

    pub(super) fn on_stored(&self, version: Version, stored: ShareStep) {
        let _closed = self.with(|active, _| {
            active.role.on_stored(version);
            self.witness(active, stored);
            self.wake_fetches(active);
        });
        self.has_stored.notify_waiters();
    }

    /// Drops all locks, and every change that is not stored.
    pub(super) fn close(&self, error: ErrorCode) {
        if let phase @ (Phase::Loading | Phase::Active(_)) = &mut *self.phase.lock() {
            *phase = Phase::Closed(error);
            self.wake_all_fetches();
            self.has_stored.notify_waiters();
            self.has_work.notify_one();
        }
    }

    /// Applies a member's acknowledgements. The error has a message if the role has refused them.
    pub(crate) fn acknowledge(
        &self,
        member: &str,
        acknowledgements: &[Acknowledgement],
        lock_duration: Duration,
    ) -> Result<Unconfirmed, (ErrorCode, Option<String>)> {
        let apply = |active: &mut Active, now: Time| {
            self.expire(active, now);
            let until = now + lock_duration;
            let acknowledgements = active.role.acknowledge(member, acknowledgements, until)?;
            for Acknowledgement { offsets, kind } in acknowledgements.iter().cloned() {
                self.witness(active, ShareStep::Acknowledged { member: member.into(), offsets, kind, until });
            }
            self.set_timer(active, until);
            Ok(Unconfirmed { version: active.role.version(), acknowledgements })
        };
        let applied = self.check_open().and_then(|()| self.with(apply)?.ok_or(ErrorCode::InvalidRecordState));
        applied.map_err(|code| (code, None))?.map_err(|error| match error {
            AcknowledgeError::NotHeld(_) => (ErrorCode::InvalidRecordState, Some(error.to_string())),
            AcknowledgeError::NotDelivered(_) => (ErrorCode::InvalidRequest, Some(error.to_string())),
        })
    }

    /// Waits until the acknowledgements are stored.
    pub(crate) async fn confirm(
        &self,
        Unconfirmed { version, acknowledgements }: Unconfirmed,
    ) -> Result<(), ErrorCode> {
        let confirm = |active: &mut Active, _| {
            let is_stored = active.role.is_stored(version) || self.host.planted().has(Bug::ShareConfirmedEarly);
            for Acknowledgement { offsets, kind } in acknowledgements.iter().filter(|_| is_stored).cloned() {
                self.witness(active, ShareStep::Confirmed { offsets, kind });
            }
            is_stored
        };
        loop {
            let has_stored = self.has_stored.notified();
            if self.with(confirm)? == Some(true) {
                return Ok(());
            }
            has_stored.await;
        }
    }

    pub(super) fn release_member(&self, member: &str) {
        let _closed = self.with(|active, _| {
            for offsets in active.role.release_member(member) {
                model::reached!("a share session ended while its member held records");
                self.witness(active, ShareStep::SessionClosed { member: member.into(), offsets });
            }
        });
    }

    pub(super) fn expire(&self, active: &mut Active, now: Time) {
        if now < active.timer {
            return;
        }
        for offsets in active.role.expire(now) {
            model::reached!("an acquisition lock expired");
            self.witness(active, ShareStep::LockExpired { offsets });
        }
    }

    /// Makes sure that the persister wakes up for a lock that lasts `until`.
    pub(super) fn set_timer(&self, active: &mut Active, until: Time) {
        if until < active.timer {
            active.timer = until;
            self.has_work.notify_one();
        }
    }

    /// Wakes a fetch when records may have become available.
    pub(super) fn watch(&self, Watcher { changes, number, .. }: Watcher<'_>) {
        let mut fetches = self.fetches.lock();
        fetches.retain(|(known, _)| 0 < known.strong_count() && known.as_ptr() != Arc::as_ptr(changes));
        fetches.push((Arc::downgrade(changes), number));
    }

    fn wake_fetches(&self, active: &Active) {
        if active.role.next_offset().is_some() {
            self.wake_all_fetches();
        }
    }

    fn wake_all_fetches(&self) {
        for (changes, number) in self.fetches.lock().drain(..) {
            if let Some(changes) = changes.upgrade() {
                changes.notify(number, true);
            }
        }
    }

    pub(super) fn witness(&self, active: &Active, step: ShareStep) {
        let (group, now) = (self.key.group.to_string(), self.host.now());
        let share =
            Box::new(ShareEvent { group, leader_epoch: self.epoch, state_epoch: active.state_epoch, now, step });
        self.host.witness(Event::Share { partition: self.key.partition, share });
    }
}
