//! Lab 7: failover with leader epochs and truncation. README.md has the stages.
//!
//! This code copies and commits records for as long as broker 1 leads.

use trial::lab::{Broker, BrokerId, Record, Replica};

/// Add the fields and the messages that you need.
#[derive(Clone, Debug)]
pub enum Message {
    Fetch { offset: usize },
    Records { offset: usize, records: Vec<Record>, high_watermark: usize },
}

/// What one broker keeps in memory.
pub struct MyReplica {
    /// On the leader: the offset of the last fetch of each broker, by its id. Index 0 is not used.
    fetched: [usize; 4],
}

impl Replica for MyReplica {
    type Message = Message;

    fn start(_broker: &mut Broker<Message>) -> MyReplica {
        MyReplica { fetched: [0; 4] }
    }

    fn on_election(&mut self, _broker: &mut Broker<Message>) {}

    fn on_produce(&mut self, broker: &mut Broker<Message>, record: Record) {
        broker.append(record);
    }

    fn on_tick(&mut self, broker: &mut Broker<Message>) {
        // Stage `handover`: any broker can be the leader.
        if broker.id() != 1 {
            broker.send(1, Message::Fetch { offset: broker.log().len() });
        }
    }

    fn on_message(&mut self, broker: &mut Broker<Message>, from: BrokerId, message: Message) {
        match message {
            Message::Fetch { offset } => {
                // Stage `truncation`: the follower's log may differ from this one.
                let Some(records) = broker.log().get(offset..).map(<[Record]>::to_vec) else { return };
                self.fetched[from] = offset;
                // Stages `handover` and `failover`: these are not always the followers that count.
                let committed = self.fetched[2].min(self.fetched[3]);
                for offset in broker.high_watermark()..committed {
                    broker.acknowledge(broker.log()[offset]);
                    broker.set_high_watermark(offset + 1);
                }
                broker.send(from, Message::Records { offset, records, high_watermark: broker.high_watermark() });
            }
            Message::Records { offset, records, high_watermark } => {
                if offset == broker.log().len() {
                    for record in records {
                        broker.append(record);
                    }
                    broker.set_high_watermark(high_watermark);
                }
            }
        }
    }
}
