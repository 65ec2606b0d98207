//! The `simple` assignor. Each partition gets a member, and each member gets a partition of each of its topics.

use std::collections::BTreeMap;

use super::{ShareMember, ShareTopics};
use crate::group::{Name, Partitions};

pub(super) fn assign(members: &BTreeMap<Name, ShareMember>, topics: &ShareTopics) -> BTreeMap<Name, Partitions> {
    let mut target: BTreeMap<Name, Partitions> = BTreeMap::new();
    // Continues from topic to topic, so that the remainders do not all go to the first members.
    let mut turn = 0;
    for (topic, name) in &topics.names {
        let Some(partitions) = topics.initialized.get(topic) else { continue };
        let subscribers: Vec<&Name> =
            members.iter().filter(|(_, member)| member.topics.contains(name)).map(|(id, _)| id).collect();
        if subscribers.is_empty() {
            continue;
        }
        for &partition in partitions.iter().cycle().take(partitions.len().max(subscribers.len())) {
            let member = subscribers[turn % subscribers.len()];
            target.entry(member.clone()).or_default().entry(*topic).or_default().insert(partition);
            turn += 1;
        }
    }
    target
}
