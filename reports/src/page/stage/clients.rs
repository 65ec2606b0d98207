//! The steps of clients, and the messages of all nodes.

use evidence::internal::Note;
use evidence::{Action, History, MicroOperation, Operation, Outcome};
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use super::letters::listed;
use super::{Kind, Message, RECORDS, Sources, Step, is_client};
use crate::page::micros;

/// Each with its client and its time.
pub(super) fn operations(history: &History) -> impl Iterator<Item = (String, Time, &Operation)> {
    let clients = history.notes().into_iter().filter_map(|note| match note {
        Note::Process { process, client } if is_client(&client) => Some((process, client)),
        _ => None,
    });
    let clients: SortedMap<_, _> = clients.collect();
    history.operations.iter().filter_map(move |one| Some((clients.get(&one.process)?.clone(), one.time?, one)))
}

impl Sources<'_> {
    pub(super) fn of_clients(&self) -> Vec<Step> {
        let (mut steps, mut owned, mut committed) = (Vec::new(), SortedMap::<_, SortedSet<_>>::new(), SortedMap::new());
        for (client, time, operation) in operations(self.history) {
            let step =
                |kind, partition, text: String| self.step(time, kind, &client, partition, format!("{client} {text}"));
            match (&operation.action, operation.outcome) {
                (Action::Send(parts) | Action::Poll(parts) | Action::Txn(parts), _) => {
                    steps.extend(parts.iter().flat_map(|part| self.of_records(&client, time, operation, part)));
                }
                (action @ (Action::Assigned(change) | Action::Revoked(change) | Action::Lost(change)), Outcome::Ok) => {
                    let own = owned.entry(&operation.process).or_default();
                    let keys: Vec<&str> = change.keys.iter().map(|key| &*key.0).collect();
                    own.retain(|key| !keys.contains(key));
                    let verb = match action {
                        Action::Revoked(_) => "gives up",
                        Action::Lost(_) => "is no longer a member, and has lost",
                        _ => {
                            own.extend(keys.clone());
                            "learns that it was assigned"
                        }
                    };
                    let state = Some(Vec::from_iter(own.clone()).join(", "));
                    let text = format!("{verb} {} (generation {})", keys.join(", "), change.generation);
                    steps.extend((!keys.is_empty()).then(|| Step { state, ..step(Kind::Assignment, None, text) }));
                }
                (Action::Commit(commit), Outcome::Ok) => {
                    for (key, offset) in &commit.offsets {
                        if committed.insert((&commit.group, key), offset) != Some(offset) {
                            let text = format!("has committed offset {offset} of {key}");
                            let step = step(Kind::Offset, self.place_by_name(&key.0), text);
                            steps.push(Step { state: Some(offset.to_string()), ..step });
                        }
                    }
                }
                (Action::Commit(_), Outcome::Fail) => {
                    steps.push(step(Kind::Other, None, "cannot commit its offsets".into()))
                }
                _ => {}
            }
        }
        steps
    }

    fn of_records(&self, client: &str, time: Time, operation: &Operation, part: &MicroOperation) -> Vec<Step> {
        match part {
            MicroOperation::Send { key, value, offset } => {
                let (name, is_plain) = (self.letters.of(value), matches!(operation.action, Action::Send(_)));
                let (kind, text) = match (operation.outcome, offset) {
                    (Outcome::Invoke, _) => (Kind::Send, format!("sends {name} to {key}")),
                    (outcome, Some(offset)) if is_plain || outcome == Outcome::Ok => {
                        (Kind::Acknowledged, format!("gets the acknowledgement of {name}, with offset {offset}"))
                    }
                    (Outcome::Fail, _) => (Kind::Failed, format!("gives {name} up, and knows that it does not count")),
                    _ => (Kind::Failed, format!("does not learn whether {name} was written")),
                };
                let step = self.step(time, kind, client, self.place_by_name(&key.0), format!("{client} {text}"));
                vec![Step { records: vec![(name, offset.unwrap_or(-1))], ..step }]
            }
            MicroOperation::Polled(lists) if operation.outcome == Outcome::Ok => {
                let lists = lists.iter().filter(|(_, list)| !list.is_empty());
                lists
                    .map(|(key, list)| {
                        self.read(client, time, self.place_by_name(&key.0), self.letters.of_records(list))
                    })
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    fn read(&self, client: &str, time: Time, partition: Option<usize>, records: Vec<(String, i64)>) -> Step {
        let step = self.step(time, Kind::Read, client, partition, format!("{client} reads {}", listed(&records)));
        Step { records, ..step }
    }

    pub(super) fn of_messages(&self) -> Vec<Step> {
        let is_shown = |node: &str| is_client(node) || self.names.servers().any(|server| server == node);
        let mut steps = Vec::new();
        for message @ Message { nodes: [from, to], sent, received, .. } in &self.wire.messages {
            let partition = message.partition.as_ref().map(|name| self.place_by_name(name));
            if from == to || !is_shown(from) || !is_shown(to) || partition == Some(None) {
                continue;
            }
            let (records, partition) = (self.letters.of_records(&message.records), partition.flatten());
            let delivered = received.filter(|_| message.is_delivery);
            steps.extend(delivered.map(|time| self.read(to, time, partition, records.clone())));
            let kind = if message.is_request { Kind::Request } else { Kind::Response };
            let step = self.step(*sent, kind, from, partition, message.text.replace(RECORDS, &listed(&records)));
            steps.push(Step { to: Some((self.names.number(to), received.map(micros))), ..step });
        }
        steps
    }
}
