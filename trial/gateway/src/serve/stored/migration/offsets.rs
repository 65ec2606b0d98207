//! The committed offsets of the recorded cluster.
//!
//! OffsetCommit v10 names topics by id, and no request pairs an id with a name. So each id gets the best-fitting topic:
//! one that its group subscribed to, that has the partitions, and whose logs ended where the client read.

use model::sorted::{SortedMap, SortedSet};
use protocol::messages::Uuid;

use super::topics::{Place, Topics};

/// Points for a topic as the meaning of an id.
const SUBSCRIBED: i64 = 1 << 40;
const OFFSET_AT_THE_END: i64 = 1;
const OFFSET_IMPOSSIBLE: i64 = -1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TopicKey {
    Index(usize),
    Id(Uuid),
}

#[derive(Clone)]
pub(super) struct Commit {
    pub(super) group: String,
    pub(super) topic: TopicKey,
    pub(super) partition: i32,
    /// The number of the request. The highest counts.
    pub(super) request: u64,
    /// Offset and metadata; none deletes them.
    pub(super) value: Option<(i64, String)>,
}

#[derive(Default)]
pub(super) struct Offsets {
    commits: SortedMap<(String, TopicKey, i32), Commit>,
    pub(super) subscriptions: SortedMap<String, SortedSet<String>>,
    /// For each id, the points of each topic that existed when a client first used the id.
    points: SortedMap<Uuid, SortedMap<usize, i64>>,
    seen: SortedSet<(Uuid, i32, i64)>,
}

pub(super) type Committed = SortedMap<Place, SortedMap<String, (i64, String)>>;

impl Offsets {
    pub(super) fn commit(&mut self, commit: Commit) {
        let key = (commit.group.clone(), commit.topic, commit.partition);
        if self.commits.get(&key).is_none_or(|known| known.request <= commit.request) {
            self.commits.insert(key, commit);
        }
    }

    pub(super) fn delete_group(&mut self, group: &str) {
        self.commits.retain(|(of, _, _), _| of != group);
    }

    /// A client fetched from, or committed, this offset of the topic `id`.
    pub(super) fn observe(&mut self, id: Uuid, partition: i32, offset: i64, topics: &Topics) {
        if id.is_nil() || !self.seen.insert((id, partition, offset)) {
            return;
        }
        let points = self.points.entry(id).or_insert_with(|| topics.existing().map(|(index, _)| (index, 0)).collect());
        for (&topic, points) in points {
            let end = topics.all[topic].logs.get(&partition).map_or(0, |log| log.end);
            if !topics.exists(Place { topic, partition }) || end < offset {
                *points += OFFSET_IMPOSSIBLE;
            } else if end == offset {
                *points += OFFSET_AT_THE_END;
            }
        }
    }

    pub(super) fn finish(self, topics: &Topics, warnings: &mut Vec<String>) -> Committed {
        let meanings = self.meanings(topics);
        let mut commits: Vec<&Commit> = self.commits.values().collect();
        commits.sort_by_key(|commit| commit.request);
        let mut committed = Committed::new();
        for Commit { group, topic, partition, value, .. } in commits {
            let candidates = match topic {
                TopicKey::Index(index) => vec![*index],
                TopicKey::Id(id) => meanings.get(id).cloned().unwrap_or_default(),
            };
            // Where ids cannot be told apart, the lowest of their offsets skips no record.
            let alike = meanings.iter().filter(|(_, others)| **others == candidates);
            let values =
                alike.map(|(id, _)| self.commits.get(&(group.clone(), TopicKey::Id(*id), *partition))?.value.as_ref());
            let values: Vec<_> = if candidates.len() == 1 { vec![value.as_ref()] } else { values.collect() };
            let lowest = values.iter().copied().min().flatten().filter(|_| candidates.len() <= values.len());
            if let Some((offset, _)) = value.as_ref().filter(|own| lowest != Some(*own)) {
                let names: Vec<&str> = candidates.iter().map(|index| topics.all[*index].name.as_str()).collect();
                warnings.push(format!(
                    "group {group} committed offset {offset} for partition {partition} of a topic that it named by id, \
                     one of {names:?}; it may read records again"
                ));
            }
            for topic in candidates {
                let groups = committed.entry(Place { topic, partition: *partition }).or_default();
                match lowest {
                    Some(value) => _ = groups.insert(group.clone(), value.clone()),
                    None if value.is_none() => _ = groups.remove(group),
                    None => {}
                }
            }
        }
        committed
    }

    /// The topics that each id may stand for.
    fn meanings(&self, topics: &Topics) -> SortedMap<Uuid, Vec<usize>> {
        let mut open = self.points.clone();
        let by_id = |commit: &'_ Commit| match commit.topic {
            TopicKey::Id(id) => Some((id, commit.group.clone())),
            TopicKey::Index(_) => None,
        };
        for (id, group) in self.commits.values().filter_map(by_id).collect::<SortedSet<_>>() {
            let is_subscribed =
                |topic: usize| self.subscriptions.get(&group).is_some_and(|all| all.contains(&topics.all[topic].name));
            let subscribed = open.get_mut(&id).into_iter().flatten().filter(|(topic, _)| is_subscribed(**topic));
            subscribed.for_each(|(_, points)| *points = points.saturating_add(SUBSCRIBED));
        }
        let best = |points: &SortedMap<usize, i64>| {
            let most = points.values().max().copied();
            (
                most,
                points.iter().filter(|(_, points)| Some(**points) == most).map(|(topic, _)| *topic).collect::<Vec<_>>(),
            )
        };
        let mut meanings = SortedMap::new();
        loop {
            let unique = open.iter().map(|(id, points)| (best(points), *id)).filter(|((_, best), _)| best.len() == 1);
            let Some(((_, topic), id)) = unique.max() else { break };
            open.remove(&id);
            open.values_mut().for_each(|points| _ = points.remove(&topic[0]));
            meanings.insert(id, topic);
        }
        meanings.extend(open.iter().map(|(id, points)| (*id, best(points).1)));
        meanings
    }
}
