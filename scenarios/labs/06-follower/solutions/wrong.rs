//! Typical wrong solutions of lab 6. `Wrong<MISTAKE>` makes one mistake, and is right otherwise.

use trial::lab::{Broker, BrokerId, Record, Replica};

use super::reference::Message;

/// The leader acknowledges a record when it has appended it.
pub const ACKNOWLEDGES_AT_ONCE: u8 = 0;
/// The high watermark follows the fastest follower.
pub const FASTEST_FOLLOWER: u8 = 1;
/// The leader counts the records that it has sent as copied.
pub const COUNTS_WHAT_IT_SENT: u8 = 2;
/// A follower appends the records of every response.
pub const APPENDS_EVERY_RESPONSE: u8 = 3;
/// A late fetch lowers the leader's high watermark.
pub const HIGH_WATERMARK_GOES_BACK: u8 = 4;
/// A restarted leader takes its whole log for committed.
pub const COMMITS_AT_START: u8 = 5;
/// A follower counts its records in memory, from 0.
pub const FORGETS_ITS_OFFSET: u8 = 6;

pub struct Wrong<const MISTAKE: u8> {
    /// Of brokers 2 and 3.
    fetched: [usize; 2],
    next: usize,
}

impl<const MISTAKE: u8> Replica for Wrong<MISTAKE> {
    type Message = Message;

    fn start(broker: &mut Broker<Message>) -> Self {
        if MISTAKE == COMMITS_AT_START && broker.is_leader() {
            broker.set_high_watermark(broker.log().len());
        }
        Wrong { fetched: [0; 2], next: if MISTAKE == FORGETS_ITS_OFFSET { 0 } else { broker.log().len() } }
    }

    fn on_produce(&mut self, broker: &mut Broker<Message>, record: Record) {
        broker.append(record);
        if MISTAKE == ACKNOWLEDGES_AT_ONCE {
            broker.acknowledge(record);
        }
    }

    fn on_tick(&mut self, broker: &mut Broker<Message>) {
        if !broker.is_leader() {
            broker.send(1, Message::Fetch { offset: self.next });
        }
    }

    fn on_message(&mut self, broker: &mut Broker<Message>, from: BrokerId, message: Message) {
        let (before, log) = (broker.high_watermark(), broker.log().to_vec());
        match message {
            Message::Fetch { offset } => {
                self.fetched[from - 2] = if MISTAKE == COUNTS_WHAT_IT_SENT { log.len() } else { offset };
                let [one, other] = self.fetched;
                let end = if MISTAKE == FASTEST_FOLLOWER { one.max(other) } else { one.min(other) };
                (before..end).for_each(|offset| broker.acknowledge(log[offset]));
                let high_watermark = if MISTAKE == HIGH_WATERMARK_GOES_BACK { end } else { end.max(before) };
                broker.set_high_watermark(high_watermark);
                broker.send(from, Message::Records { offset, records: log[offset..].to_vec(), high_watermark });
            }
            Message::Records { offset, records, high_watermark } => {
                if offset == self.next || MISTAKE == APPENDS_EVERY_RESPONSE {
                    self.next += records.len();
                    records.into_iter().for_each(|record| broker.append(record));
                    broker.set_high_watermark(high_watermark);
                }
            }
        }
    }
}
