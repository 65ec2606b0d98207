//! When a Fetch that may wait is due: after `max_wait_ms`, as soon as it has records, or when its epoch has ended.

use evidence::audit::{EdgeKind, Fetched};
use model::{Event, LeaderEpoch, Time};

use super::{Exchange, Open};
use crate::trace::{NodeId, World};

impl Open {
    pub(super) fn observe(&mut self, event: &Event, node: NodeId, now: Time, world: &World) {
        let (EdgeKind::Fetch(offset), None) = (self.request.kind, self.woken) else { return };
        let request = &self.request;
        let (partition, cause) = match *event {
            Event::HighWatermarkAdvanced { partition, to, .. }
                if offset < to && !request.read_committed && !request.wants_all =>
            {
                (partition, "records were committed")
            }
            Event::BecameLeader { partition, epoch, .. } | Event::BecameFollower { partition, epoch, .. }
                if request.epoch != LeaderEpoch::NONE && request.epoch < epoch =>
            {
                (partition, "its leader epoch ended")
            }
            _ => return,
        };
        if partition == request.partition && world.node_of(request.broker) == Some(node) {
            self.woken = Some((now, cause));
        }
    }

    /// Says how late a response is that comes now, if it is late.
    pub(super) fn lateness(&self, world: &World) -> Option<String> {
        let (EdgeKind::Fetch(offset), before) = (self.request.kind, self.before?) else { return None };
        let node = world.node_of(self.request.broker)?;
        // A leader first makes sure that it leads, and the object store has delays of its own.
        if before.end < offset || offset < world.replica(self.request.partition, node)?.start {
            return None;
        }
        let waited = (self.sent + self.request.wait, "max_wait_ms was over");
        let (due, cause) = self.woken.map_or(waited, |woken| woken.min(waited));
        let punctual = world.punctual(node).filter(|punctual| punctual.covers(self.sent))?;
        (punctual.deadline(due) < world.now)
            .then(|| format!("the request still waited {} ms after {cause}", world.now.since(due).as_millis()))
    }
}

impl Exchange<'_> {
    /// A consumer that gets nothing before its time fetches in a busy loop.
    pub(super) fn judge_wait(&self, fetched: &Fetched) -> Result<(), String> {
        let waited = self.world.now.since(self.sent);
        let is_at_end = self.request.kind == EdgeKind::Fetch(fetched.high_watermark);
        let is_unchanged = self.before.role.is_leader && self.before.high_watermark == fetched.high_watermark;
        if is_at_end && is_unchanged && waited < self.request.wait && !self.world.had_rare_paths(self.sent) {
            return Err(format!("the request has waited only {} ms for records", waited.as_millis()));
        }
        Ok(())
    }
}
