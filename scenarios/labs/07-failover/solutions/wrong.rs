//! Typical wrong solutions of lab 7. `Wrong<MISTAKE>` makes one mistake, and is right otherwise.

use trial::lab::{Broker, BrokerId, Record, Replica};

use super::reference::{End, Message, end_of};

/// The leader waits for a broker that is no longer in sync.
pub const WAITS_FOR_ALL: u8 = 0;
/// After an election, a follower truncates to its high watermark, as Kafka did before version 0.11.
pub const TRUNCATES_TO_HIGH_WATERMARK: u8 = 1;
/// The leader notices only a follower whose log is longer than its own.
pub const COMPARES_LENGTHS: u8 = 2;
/// The leader counts a fetch before it has compared the logs.
pub const COUNTS_DIVERGED_FETCH: u8 = 3;
/// A follower truncates for a response to an earlier fetch.
pub const OBEYS_OLD_RESPONSE: u8 = 4;
/// A leader trusts the fetch offsets from its earlier epoch.
pub const KEEPS_FETCH_OFFSETS: u8 = 5;
/// A leader does not check the epoch of a fetch.
pub const SERVES_OLD_FETCH: u8 = 6;
/// A follower checks that a response is from its leader, but not its epoch.
pub const ACCEPTS_OLD_RESPONSE: u8 = 7;
/// A broker checks neither roles nor epochs.
pub const NO_CHECKS: u8 = 8;

pub struct Wrong<const MISTAKE: u8> {
    fetched: [usize; 4],
}

impl<const MISTAKE: u8> Replica for Wrong<MISTAKE> {
    type Message = Message;

    fn start(_broker: &mut Broker<Message>) -> Self {
        Wrong { fetched: [0; 4] }
    }

    fn on_election(&mut self, broker: &mut Broker<Message>) {
        if MISTAKE != KEEPS_FETCH_OFFSETS {
            self.fetched = [0; 4];
        }
        if MISTAKE == TRUNCATES_TO_HIGH_WATERMARK && !broker.is_leader() {
            broker.truncate(broker.high_watermark());
        }
    }

    fn on_produce(&mut self, broker: &mut Broker<Message>, record: Record) {
        broker.append(record);
    }

    fn on_tick(&mut self, broker: &mut Broker<Message>) {
        if !broker.is_leader() {
            broker.send(broker.leader(), Message::Fetch { epoch: broker.epoch(), end: end_of(broker.log()) });
        }
    }

    fn on_message(&mut self, broker: &mut Broker<Message>, from: BrokerId, message: Message) {
        let (own, own_end) = (broker.epoch(), end_of(broker.log()));
        let serves = MISTAKE == NO_CHECKS || MISTAKE == SERVES_OLD_FETCH && broker.is_leader();
        let accepts = MISTAKE == NO_CHECKS || MISTAKE == ACCEPTS_OLD_RESPONSE && from == broker.leader();
        match message {
            Message::Fetch { epoch, end } if epoch == own || serves => self.on_fetch(broker, from, end),
            Message::Records { epoch, end, records, high_watermark } if (epoch == own || accepts) && end == own_end => {
                records.into_iter().for_each(|record| broker.append(record));
                broker.set_high_watermark(high_watermark.max(broker.high_watermark()));
            }
            Message::Diverged { epoch, end, truncate_to }
                if (epoch == own || accepts) && (end == own_end || MISTAKE == OBEYS_OLD_RESPONSE) =>
            {
                broker.truncate(truncate_to);
            }
            Message::Fetch { .. } | Message::Records { .. } | Message::Diverged { .. } => {}
        }
    }
}

impl<const MISTAKE: u8> Wrong<MISTAKE> {
    fn on_fetch(&mut self, broker: &mut Broker<Message>, from: BrokerId, end: End) {
        let (epoch, log) = (broker.epoch(), broker.log().to_vec());
        let is_prefix = log.get(..end.offset).is_some_and(|start| MISTAKE == COMPARES_LENGTHS || end_of(start) == end);
        if is_prefix || MISTAKE == COUNTS_DIVERGED_FETCH {
            self.fetched[from] = end.offset;
        }
        self.fetched[broker.id()] = log.len();
        let members = if MISTAKE == WAITS_FOR_ALL { vec![1, 2, 3] } else { broker.in_sync() };
        let (before, committed) = (broker.high_watermark(), members.iter().map(|id| self.fetched[*id]).min());
        let high_watermark = committed.unwrap_or(0).max(before);
        log[before..high_watermark].iter().for_each(|record| broker.acknowledge(*record));
        broker.set_high_watermark(high_watermark);
        let response = if is_prefix {
            Message::Records { epoch, end, records: log[end.offset..].to_vec(), high_watermark }
        } else {
            Message::Diverged { epoch, end, truncate_to: log.len().min(end.offset - 1) }
        };
        broker.send(from, response);
    }
}
