//! The messages between the brokers. One that repeats its predecessor is shown only if it changes something, or
//! arrives late in another epoch: that may change only the replica's memory, which the lab cannot see.

use reports::internal::LabChange;

use super::broker::BrokerId;
use super::cluster::{BROKERS, Cluster, Input, Replicas};
use super::plan::{FaultKind, STEP_MS};
use crate::lab::story::seconds;

/// Of a message in the story, in characters.
const TEXT_LENGTH_MAX: usize = 160;
/// A fetch on each tick keeps fewer than a hundred in flight.
const IN_FLIGHT_MAX: usize = 2_000;

#[derive(Default)]
pub(super) struct Network {
    /// In the order of their sends.
    in_flight: Vec<Envelope>,
    /// By sender and receiver: the text of the last message, and whether it was lost.
    last: [[(String, bool); 3]; 3],
}

#[derive(Clone, Copy)]
struct Envelope {
    from: BrokerId,
    to: BrokerId,
    number: usize,
    arrives_ms: u64,
    is_late: bool,
    /// Of the sender.
    epoch: u32,
    /// Its send in the story.
    event: Option<usize>,
}

impl Cluster {
    pub(super) fn send(&mut self, from: BrokerId, to: BrokerId, number: usize, mut text: String) {
        let mistake = if to == from || !BROKERS.contains(&to) {
            Some(format!("broker {from} sends a message to broker {to}, which is not one of the two others"))
        } else {
            let flood = || format!("{IN_FLIGHT_MAX} messages are in flight; fetch only once for each tick");
            (IN_FLIGHT_MAX <= self.network.in_flight.len()).then(flood)
        };
        if let Some(sentence) = mistake {
            self.story.fail("send", from, None, sentence);
            return self.story.draw(from, LabChange::Other);
        }
        if let Some((end, _)) = text.char_indices().nth(TEXT_LENGTH_MAX) {
            text.replace_range(end.., "…");
        }
        let cuts = [(from, FaultKind::CutOff), (to, FaultKind::CutOff), (to, FaultKind::Loss)];
        let is_lost = cuts.into_iter().any(|(id, kind)| self.fault(id, kind).is_some());
        let (delay_ms, repeat_ms) = (self.fault(to, FaultKind::Delay), self.fault(to, FaultKind::Repeat));
        let arrives_ms = self.story.now_ms + STEP_MS * (1 + (from + to) as u64 % 3) + delay_ms.unwrap_or(0);
        let change = LabChange::Message { to, arrives_ms: Some(arrives_ms).filter(|_| !is_lost) };
        let event = self.story.note(from, change, text.clone());
        let (last, this) = (&mut self.network.last[from - 1][to - 1], (text, is_lost));
        if let Some((_, is_shown)) = self.story.event(event) {
            *is_shown = *last != this;
        }
        *last = this;
        if !is_lost {
            let epoch = self.node(from).view.epoch;
            let envelope = Envelope { from, to, number, arrives_ms, is_late: delay_ms.is_some(), epoch, event };
            let again = |repeat_ms| Envelope { arrives_ms: arrives_ms + repeat_ms, is_late: true, ..envelope };
            self.network.in_flight.extend([envelope].into_iter().chain(repeat_ms.map(again)));
        }
    }

    pub(super) fn deliver(&mut self, replicas: Replicas<'_>) {
        let now_ms = self.story.now_ms;
        let due: Vec<_> = self.network.in_flight.extract_if(.., |envelope| envelope.arrives_ms <= now_ms).collect();
        for envelope @ Envelope { from, to, number, is_late, epoch, event, .. } in due {
            if !self.node(to).is_up {
                self.lose(envelope);
                continue;
            }
            let text = self.story.event(event).filter(|_| is_late).map(|(sent, _)| {
                format!("broker {to} gets what broker {from} sent at {}: {}", seconds(sent.time_ms), sent.text)
            });
            let (arrival, changes) = (text.and_then(|text| self.story.note(to, LabChange::Other, text)), self.changes);
            self.call(replicas, to, Input::Message { from, number });
            let is_outdated = is_late && epoch != self.node(to).view.epoch;
            let matters = is_outdated || changes != self.changes || self.story.broken_rule().is_some();
            let is_send_shown = self.story.event(event).is_some_and(|(_, is_shown)| {
                *is_shown |= matters;
                *is_shown
            });
            if let Some((_, is_shown)) = self.story.event(arrival) {
                *is_shown = is_send_shown;
            }
        }
    }

    pub(super) fn drop_messages(&mut self) {
        for envelope in std::mem::take(&mut self.network.in_flight) {
            self.lose(envelope);
        }
    }

    fn lose(&mut self, envelope: Envelope) {
        // The loss of a repetition leaves the first delivery as it was.
        if let Some((sent, _)) = self.story.event(envelope.event)
            && let LabChange::Message { arrives_ms, .. } = &mut sent.change
        {
            arrives_ms.take_if(|arrives_ms| *arrives_ms == envelope.arrives_ms);
        }
    }
}
