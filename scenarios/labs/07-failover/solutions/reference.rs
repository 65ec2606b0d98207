//! A solution of lab 7.

use trial::lab::{Broker, BrokerId, Record, Replica};

/// Where a log ends. Two logs with the same end have the same records, because an epoch has one leader.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct End {
    pub offset: usize,
    pub last_epoch: u32,
}

/// Each has the sender's epoch. A response repeats the end from its fetch.
#[derive(Clone, Debug)]
pub enum Message {
    Fetch { epoch: u32, end: End },
    Records { epoch: u32, end: End, records: Vec<Record>, high_watermark: usize },
    Diverged { epoch: u32, end: End, truncate_to: usize },
}

pub struct MyReplica {
    /// On the leader, by broker id: how much of this log the follower has shown to have, in this epoch.
    fetched: [usize; 4],
}

impl Replica for MyReplica {
    type Message = Message;

    fn start(_broker: &mut Broker<Message>) -> MyReplica {
        MyReplica { fetched: [0; 4] }
    }

    fn on_election(&mut self, _broker: &mut Broker<Message>) {
        // The followers may have truncated since this broker last led.
        self.fetched = [0; 4];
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
        let is_current = |epoch, end| epoch == broker.epoch() && end == end_of(broker.log());
        match message {
            Message::Fetch { epoch, end } if epoch == broker.epoch() => self.on_fetch(broker, from, end),
            Message::Records { epoch, end, records, high_watermark } if is_current(epoch, end) => {
                records.into_iter().for_each(|record| broker.append(record));
                broker.set_high_watermark(high_watermark.max(broker.high_watermark()));
            }
            Message::Diverged { epoch, end, truncate_to } if is_current(epoch, end) => broker.truncate(truncate_to),
            Message::Fetch { .. } | Message::Records { .. } | Message::Diverged { .. } => {}
        }
    }
}

impl MyReplica {
    fn on_fetch(&mut self, broker: &mut Broker<Message>, follower: BrokerId, end: End) {
        let (epoch, log) = (broker.epoch(), broker.log());
        if log.get(..end.offset).map(end_of) != Some(end) {
            // The follower's last record is wrong. So are those where this log has a later epoch than that one.
            let truncate_to = log.partition_point(|record| record.epoch() <= end.last_epoch).min(end.offset - 1);
            return broker.send(follower, Message::Diverged { epoch, end, truncate_to });
        }
        let records = log[end.offset..].to_vec();
        self.fetched[follower] = end.offset;
        self.fetched[broker.id()] = log.len();
        let committed = broker.in_sync().into_iter().map(|id| self.fetched[id]).min().unwrap_or(0);
        for offset in broker.high_watermark()..committed {
            broker.acknowledge(broker.log()[offset]);
            broker.set_high_watermark(offset + 1);
        }
        broker.send(follower, Message::Records { epoch, end, records, high_watermark: broker.high_watermark() });
    }
}

pub fn end_of(log: &[Record]) -> End {
    End { offset: log.len(), last_epoch: log.last().map_or(0, Record::epoch) }
}
