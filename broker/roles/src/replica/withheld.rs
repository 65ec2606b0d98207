//! Responses that a leader withholds until it has confirmed its leadership: sequence errors and coordinator reads.
//!
//! A leader that does not know it was deposed (it was paused or partitioned, or there is no controller) lacks the
//! latest commits, so it sees a gap in a producer's next batch. On that error a producer fails (fatally in librdkafka),
//! or resets its sequence and may write duplicates. The leader therefore responds only after every member of the
//! maximal in-sync set has sent a fetch in its epoch since the batch arrived. This proves that none of them led a later
//! epoch, and no other replica could. A leader that is the only member responds at once. A deposed leader never gets
//! the confirmation; it eventually learns of the election and redirects the producer. A coordinator runs the same check
//! before it returns a group's offsets, because stale offsets would make consumers process records twice.

use model::{BrokerId, Bug, Event, SequenceError, Time};

use super::{Output, Refusal, Replica, Role, Ticket};

/// A request that waits for leadership confirmation.
pub(super) struct Withheld {
    ticket: Ticket,
    /// The sequence error to return; None for a plain leadership check.
    why: Option<SequenceError>,
    /// When the request arrived.
    since: Time,
    /// Replicas that have not confirmed yet, and so may have become leader.
    unheard: Vec<BrokerId>,
}

/// The withheld responses of one leader epoch.
#[derive(Default)]
pub(super) struct Refusals(Vec<Withheld>);

impl Refusals {
    /// Records that `follower` was still following at `at`.
    pub(super) fn heard(&mut self, follower: BrokerId, at: Time) {
        for withheld in self.0.iter_mut().filter(|withheld| withheld.since <= at) {
            withheld.unheard.retain(|&id| id != follower);
        }
    }

    /// Stops waiting for replicas that can no longer be elected.
    pub(super) fn keep(&mut self, mut may_lead: impl FnMut(BrokerId) -> bool) {
        self.0.iter_mut().for_each(|withheld| withheld.unheard.retain(|&id| may_lead(id)));
    }

    pub(super) fn forget(&mut self, ticket: Ticket) {
        self.0.retain(|withheld| withheld.ticket != ticket);
    }

    /// The requests to redirect to the new leader.
    pub(super) fn into_tickets(self) -> impl Iterator<Item = Ticket> {
        if self.0.iter().any(|withheld| withheld.why.is_some()) {
            model::reached!("a deposed leader kept to itself that a batch leaves a gap");
        }
        self.0.into_iter().map(|withheld| withheld.ticket)
    }
}

impl Replica {
    /// True if a request waits for leadership confirmation.
    pub fn is_withholding(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if !leader.refusals.0.is_empty())
    }

    /// True if a request waits for the next fetch of this follower.
    pub fn awaits_fetch_from(&self, follower: BrokerId) -> bool {
        let awaits = |withheld: &Withheld| withheld.unheard.contains(&follower);
        matches!(&self.role, Role::Leader(leader) if leader.refusals.0.iter().any(awaits))
    }

    pub(super) fn question(&mut self, now: Time, ticket: Ticket, why: Option<SequenceError>, out: &mut Vec<Output>) {
        let zombie_bug = if why.is_some() { Bug::GapToldByZombie } else { Bug::OffsetsToldByZombie };
        let (local, is_hasty) = (self.local, self.planted.has(zombie_bug));
        let Some(leader) = self.leader_state() else {
            out.push(Output::Reply { ticket, result: Err(Refusal::NotLeaderOrFollower) });
            return;
        };
        let unheard = leader.in_sync_at_most.iter().filter(|&id| id != local && !is_hasty).collect();
        leader.refusals.0.push(Withheld { ticket, why, since: now, unheard });
        if let Some(SequenceError::OutOfOrder { producer, epoch: producer_epoch, expected, .. }) = why {
            let (partition, Ticket(question)) = (self.partition, ticket);
            let asked = Event::SequenceQuestioned { partition, producer, producer_epoch, expected, question };
            out.push(Output::Witness(asked));
        }
        self.release_confirmed(out);
    }

    /// Sends the responses for which leadership is confirmed.
    pub(super) fn release_confirmed(&mut self, out: &mut Vec<Output>) {
        let (partition, high_watermark) = (self.partition, self.high_watermark);
        let Some(leader) = self.leader_state() else { return };
        // Below the minimum, a replica outside the set may be elected if it has every committed record (KIP-966).
        if leader.in_sync.len() < leader.in_sync_min {
            for Withheld { ticket, .. } in leader.refusals.0.extract_if(.., |withheld| withheld.why.is_none()) {
                out.push(Output::Reply { ticket, result: Err(Refusal::NotEnoughReplicas) });
            }
            return;
        }
        for Withheld { ticket, why, .. } in leader.refusals.0.extract_if(.., |withheld| withheld.unheard.is_empty()) {
            let Some(why) = why else {
                out.push(Output::Reply { ticket, result: Ok(high_watermark) });
                continue;
            };
            let Ticket(question) = ticket;
            out.push(Output::Witness(Event::SequenceRefused { partition, question }));
            out.push(Output::Reply { ticket, result: Err(Refusal::OutOfSequence(why)) });
        }
    }
}
