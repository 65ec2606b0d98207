//! Which error code a request may get, and which it must get. A refusal needs a cause the first time.

use std::time::Duration;

use evidence::audit::EdgeKind;
use model::{LeaderEpoch, Offset};

use super::Exchange;

/// How long after a fault a broker may still refuse requests because of it.
const RECOVERY_MAX: Duration = Duration::from_secs(10);

impl Exchange<'_> {
    /// The error that the request must get, whatever the log holds.
    fn required_error(&self) -> Option<&'static str> {
        let (asked, role) = (self.request.epoch, self.before.role);
        match self.request.kind {
            _ if asked != LeaderEpoch::NONE && asked < role.epoch => Some("FencedLeaderEpoch"),
            _ if role.epoch < asked => Some("UnknownLeaderEpoch"),
            // A follower serves consumers too (KIP-392).
            EdgeKind::Fetch(_) => None,
            _ => (!role.is_leader).then_some("NotLeaderOrFollower"),
        }
    }

    pub(super) fn judge_success(&self) -> Result<(), String> {
        self.required_error().map_or(Ok(()), |error| Err(format!("the error must be {error}")))
    }

    pub(super) fn judge_refusal(&self, error: &str) -> Result<(), String> {
        let (before, faults) = (self.before, &self.world.faults);
        let newest = self.world.partition(self.request.partition).and_then(|state| state.newest());
        let has_cause = match (error, self.request.kind) {
            _ if self.required_error() == Some(error) => true,
            (_, EdgeKind::Produce(stamp)) if self.explains_refusal(stamp, error) => true,
            // A follower may have dropped its copy before its metadata shows the upload. Clients then ask the leader.
            ("OffsetOutOfRange", EdgeKind::Fetch(offset))
                if !before.role.is_leader
                    && self
                        .replica
                        .remote
                        .as_ref()
                        .is_some_and(|own| (own.end..self.replica.start).contains(&offset)) =>
            {
                true
            }
            ("OffsetOutOfRange", EdgeKind::Fetch(offset)) => offset < *self.log_starts().end() || before.end < offset,
            ("OffsetNotAvailable", EdgeKind::Fetch(offset)) => !before.role.is_leader && before.high_watermark < offset,
            // One of them has a leader refuse any ListOffsets request.
            ("OffsetNotAvailable", EdgeKind::Earliest | EdgeKind::Latest | EdgeKind::AtTime(_))
                if self.world.has_rare_paths =>
            {
                true
            }
            ("OffsetNotAvailable", EdgeKind::Latest) => before.high_watermark < self.replica.leading_from,
            // The record may be deleted just now, or be in an object store that fails.
            ("OffsetNotAvailable" | "KafkaStorageError" | "RequestTimedOut", EdgeKind::AtTime(_))
                if Offset::ZERO < self.replica.start.max(*self.log_starts().end()) =>
            {
                true
            }
            ("OffsetNotAvailable", EdgeKind::AtTime(_)) => before.high_watermark < self.replica.leading_from,
            ("NotLeaderOrFollower", _) if !before.role.is_leader => true,
            // A broker that has been unregistered learns that before it gets the metadata.
            ("NotLeaderOrFollower", _) if newest.is_some_and(|state| before.role.epoch < state.leader_epoch) => true,
            ("KafkaStorageError", EdgeKind::Fetch(offset)) if offset < self.replica.start => true,
            // Its disk stalls, or it has lost touch with the controller.
            ("KafkaStorageError" | "NotLeaderOrFollower", _) => {
                !faults.are_over() || faults.changed_at.is_some_and(|at| self.world.now.since(at) < RECOVERY_MAX)
            }
            _ => false,
        };
        let (role, name) = (if before.role.is_leader { "leads" } else { "follows" }, self.world.name(self.node));
        match has_cause {
            true => Ok(()),
            false => Err(format!(
                "{error} has no cause: {name} {role} in epoch {}, and has the offsets {}..{}",
                before.role.epoch, before.start, before.end
            )),
        }
    }
}
