//! Topologies and tasks of streams groups (KIP-1071).
//!
//! A task is one partition of a subtopology: it processes that partition of each of the subtopology's source topics.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// The part of a Kafka Streams topology that the coordinator needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    pub epoch: i32,
    pub subtopologies: Vec<Subtopology>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    pub id: Arc<str>,
    pub source_topics: Vec<Arc<str>>,
    /// Regular expressions, which Kafka 4.2 does not support.
    pub source_patterns: Vec<Arc<str>>,
    /// Not empty if its tasks are stateful.
    pub changelog_topics: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<Arc<str>>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// Topics that are joined, and so need the same number of partitions, as indexes into the lists of their subtopology.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopartitionGroup {
    pub source_topics: Vec<i16>,
    pub source_patterns: Vec<i16>,
    pub repartition_sources: Vec<i16>,
}

/// A topic that the broker creates for the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InternalTopic {
    pub name: Arc<str>,
    /// 0: derived from the source topics.
    pub partitions: i32,
    /// 0: `default.replication.factor`.
    pub replication_factor: i16,
    pub configs: Vec<KeyValue>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyValue {
    pub key: Arc<str>,
    pub value: Arc<str>,
}

/// A member's `application.server`, for interactive queries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserEndpoint {
    pub host: Arc<str>,
    pub port: u16,
}

/// The partitions of one member's tasks, by topic name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointPartitions {
    pub endpoint: UserEndpoint,
    pub active: TaskSet,
    pub standby: TaskSet,
}

/// A condition of the group or the member that a heartbeat response reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub code: i8,
    pub detail: Arc<str>,
}

impl Status {
    pub const STALE_TOPOLOGY: i8 = 0;
    pub const MISSING_SOURCE_TOPICS: i8 = 1;
    pub const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
    pub const MISSING_INTERNAL_TOPICS: i8 = 3;
    pub const SHUTDOWN_APPLICATION: i8 = 4;
    pub const ASSIGNMENT_DELAYED: i8 = 5;

    /// The detail may quote a request, and is cut to the length of a string on the wire.
    pub fn new(code: i8, detail: &str) -> Status {
        Status { code, detail: detail[..detail.floor_char_boundary(i16::MAX as usize)].into() }
    }
}

impl Subtopology {
    /// The topics that its tasks read.
    pub fn inputs(&self) -> impl Iterator<Item = &Arc<str>> {
        self.source_topics.iter().chain(self.repartition_sources.iter().map(|topic| &topic.name))
    }

    pub fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        self.repartition_sources.iter().chain(&self.changelog_topics)
    }
}

impl Topology {
    /// Every topic that it names, some more than once.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.subtopologies.iter().flat_map(|one| {
            one.inputs().chain(&one.repartition_sinks).chain(one.changelog_topics.iter().map(|topic| &topic.name))
        })
    }
}

/// Partitions by subtopology id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskSet(pub BTreeMap<Arc<str>, BTreeSet<i32>>);

/// A subtopology id and a partition.
pub type Task<'a> = (&'a Arc<str>, i32);

impl TaskSet {
    pub fn iter(&self) -> impl Iterator<Item = Task<'_>> {
        self.0.iter().flat_map(|(id, partitions)| partitions.iter().map(move |partition| (id, *partition)))
    }

    pub fn len(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.0.values().all(BTreeSet::is_empty)
    }

    pub fn contains(&self, (id, partition): Task<'_>) -> bool {
        self.0.get(id).is_some_and(|partitions| partitions.contains(&partition))
    }

    pub fn insert(&mut self, (id, partition): Task<'_>) {
        self.0.entry(id.clone()).or_default().insert(partition);
    }

    #[must_use]
    pub fn filter(&self, mut is_kept: impl FnMut(Task<'_>) -> bool) -> TaskSet {
        self.iter().filter(|task| is_kept(*task)).collect()
    }
}

impl<'a> FromIterator<Task<'a>> for TaskSet {
    fn from_iter<I: IntoIterator<Item = Task<'a>>>(tasks: I) -> TaskSet {
        let mut set = TaskSet::default();
        tasks.into_iter().for_each(|task| set.insert(task));
        set
    }
}

/// Such as `{0_1 1_0}`, with the task ids of Kafka Streams.
impl fmt::Display for TaskSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let each: Vec<String> = self.iter().map(|(id, partition)| format!("{id}_{partition}")).collect();
        write!(f, "{{{}}}", each.join(" "))
    }
}

/// The tasks of one member. A standby task only keeps a copy of the active task's state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tasks {
    pub active: TaskSet,
    pub standby: TaskSet,
}

impl Tasks {
    /// Active and standby ones.
    pub fn iter(&self) -> impl Iterator<Item = Task<'_>> {
        self.active.iter().chain(self.standby.iter())
    }

    pub fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty()
    }

    /// Those that `other` does not have in the same role.
    #[must_use]
    pub fn without(&self, other: &Tasks) -> Tasks {
        Tasks {
            active: self.active.filter(|task| !other.active.contains(task)),
            standby: self.standby.filter(|task| !other.standby.contains(task)),
        }
    }

    #[must_use]
    pub fn with(&self, other: &Tasks) -> Tasks {
        Tasks {
            active: self.active.iter().chain(other.active.iter()).collect(),
            standby: self.standby.iter().chain(other.standby.iter()).collect(),
        }
    }

    /// Whether both have a task in the same role.
    pub fn overlaps(&self, other: &Tasks) -> bool {
        self.active.iter().any(|task| other.active.contains(task))
            || self.standby.iter().any(|task| other.standby.contains(task))
    }
}

impl fmt::Display for Tasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "active {}, standby {}", self.active, self.standby)
    }
}
