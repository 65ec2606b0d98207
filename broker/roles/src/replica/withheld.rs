//! What a leader keeps to itself until it is certain that it leads: refusals of producers, and what others know from its log alone.
//!
//! A leader that was deposed and has not heard of it (it was paused, it is cut off, there is no controller to tell it) lacks what was
//! committed since. To it the producer's next batch leaves a gap. A producer that is told so gives up (librdkafka: a fatal error), or
//! numbers its batches anew and may write twice what is in the log. So the leader answers only once every replica that may be in
//! sync has sent a fetch of its epoch after the batch came: by then none of these had heard of a later epoch, so none of them led
//! one, and nobody else could. One that is alone in sync needs to ask nobody. A deposed leader is never certain: in the end it
//! hears of the election, and the producer of another leader. A coordinator asks the same before it tells a group's offsets: those of a
//! former coordinator are old, and whoever went on from there would process records twice.

use model::{BrokerId, Bug, Event, SequenceError, Time};

use super::{Output, Refusal, Replica, Role, Ticket};

/// Somebody who waits for that.
pub(super) struct Withheld {
    ticket: Ticket,
    /// A producer whose batch does not follow on the log; none: whoever only wants to be certain.
    why: Option<SequenceError>,
    /// When it asked.
    since: Time,
    /// Who may lead by now, for all that this leader knows.
    unheard: Vec<BrokerId>,
}

/// All of one leadership.
#[derive(Default)]
pub(super) struct Refusals(Vec<Withheld>);

impl Refusals {
    /// `follower` was no leader yet at `at`.
    pub(super) fn heard(&mut self, follower: BrokerId, at: Time) {
        for withheld in self.0.iter_mut().filter(|withheld| withheld.since <= at) {
            withheld.unheard.retain(|&id| id != follower);
        }
    }

    /// Who is out of sync, and not by its own doing, is not elected.
    pub(super) fn keep(&mut self, mut may_lead: impl FnMut(BrokerId) -> bool) {
        self.0.iter_mut().for_each(|withheld| withheld.unheard.retain(|&id| may_lead(id)));
    }

    pub(super) fn forget(&mut self, ticket: Ticket) {
        self.0.retain(|withheld| withheld.ticket != ticket);
    }

    /// Those whose producers learn now that another leader has to say it.
    pub(super) fn into_tickets(self) -> impl Iterator<Item = Ticket> {
        if self.0.iter().any(|withheld| withheld.why.is_some()) {
            model::reached!("a deposed leader kept to itself that a batch leaves a gap");
        }
        self.0.into_iter().map(|withheld| withheld.ticket)
    }
}

impl Replica {
    /// True if somebody waits for the word of followers.
    pub fn is_withholding(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if !leader.refusals.0.is_empty())
    }

    /// True if a request waits for the next fetch of this follower.
    pub fn awaits_fetch_from(&self, follower: BrokerId) -> bool {
        let awaits = |withheld: &Withheld| withheld.unheard.contains(&follower);
        matches!(&self.role, Role::Leader(leader) if leader.refusals.0.iter().any(awaits))
    }

    pub(super) fn question(&mut self, now: Time, ticket: Ticket, why: Option<SequenceError>, out: &mut Vec<Output>) {
        let told_by_zombie = if why.is_some() { Bug::GapToldByZombie } else { Bug::OffsetsToldByZombie };
        let (local, is_hasty) = (self.local, self.planted.has(told_by_zombie));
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
        self.tell_for_certain(out);
    }

    /// Answers what is certain by now.
    pub(super) fn tell_for_certain(&mut self, out: &mut Vec<Output>) {
        let (partition, high_watermark) = (self.partition, self.high_watermark);
        let Some(leader) = self.leader_state() else { return };
        // With fewer in sync one that is not may be elected, if it has all that was committed (KIP-966).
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
