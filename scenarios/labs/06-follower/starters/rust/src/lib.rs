//! Lab 6: followers and a high watermark. README.md has the stages.

use trial::lab::{Broker, BrokerId, Record, Replica};

/// Add the fields that you need.
#[derive(Clone, Debug)]
pub enum Message {
    /// A follower asks for the records from `offset` on.
    Fetch { offset: usize },
    /// The leader's response.
    Records { records: Vec<Record> },
}

/// What one broker keeps in memory. Add the fields that you need.
pub struct MyReplica {}

impl Replica for MyReplica {
    type Message = Message;

    fn start(_broker: &mut Broker<Message>) -> MyReplica {
        MyReplica {}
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
            Message::Fetch { offset: _offset } => {
                // Stage `copy`: respond with the records from that offset on.
                broker.send(from, Message::Records { records: Vec::new() });
            }
            Message::Records { records: _records } => {
                // Stage `copy`: append them.
            }
        }
    }
}
