//! A solution of lab 6.

use std::collections::BTreeMap;

use trial::lab::{Broker, BrokerId, Record, Replica};

#[derive(Clone, Debug)]
pub enum Message {
    Fetch { offset: usize },
    Records { offset: usize, records: Vec<Record>, high_watermark: usize },
}

pub struct MyReplica {
    /// On the leader: the offset of each follower's last fetch. The follower has all records below it.
    fetched: BTreeMap<BrokerId, usize>,
}

impl Replica for MyReplica {
    type Message = Message;

    fn start(_broker: &mut Broker<Message>) -> MyReplica {
        MyReplica { fetched: BTreeMap::new() }
    }

    fn on_produce(&mut self, broker: &mut Broker<Message>, record: Record) {
        broker.append(record);
    }

    fn on_tick(&mut self, broker: &mut Broker<Message>) {
        if !broker.is_leader() {
            broker.send(broker.leader(), Message::Fetch { offset: broker.log().len() });
        }
    }

    fn on_message(&mut self, broker: &mut Broker<Message>, from: BrokerId, message: Message) {
        match message {
            Message::Fetch { offset } => {
                self.fetched.insert(from, offset);
                self.commit(broker);
                let records = broker.log()[offset..].to_vec();
                broker.send(from, Message::Records { offset, records, high_watermark: broker.high_watermark() });
            }
            // A response to an earlier fetch has records that the log has already.
            Message::Records { offset, .. } if offset != broker.log().len() => {}
            Message::Records { records, high_watermark, .. } => {
                records.into_iter().for_each(|record| broker.append(record));
                broker.set_high_watermark(high_watermark.max(broker.high_watermark()));
            }
        }
    }
}

impl MyReplica {
    fn commit(&self, broker: &mut Broker<Message>) {
        let followers = broker.in_sync().into_iter().filter(|id| *id != broker.id());
        let end = followers.map(|id| self.fetched.get(&id).copied().unwrap_or(0)).min().unwrap_or(0);
        // A late fetch can make `end` smaller than the high watermark. This range is then empty.
        for offset in broker.high_watermark()..end {
            broker.acknowledge(broker.log()[offset]);
            broker.set_high_watermark(offset + 1);
        }
    }
}
