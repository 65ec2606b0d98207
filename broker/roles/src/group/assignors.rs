//! The assignors that a coordinator has, and their names.

use std::collections::BTreeMap;

use assignors::{Assigned, Candidate, range, uniform};
use model::TopicId;

/// Partitions by topic.
pub type Partitions = assignors::Partitions<TopicId>;

/// An assignor of consumer groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Assignor {
    #[default]
    Uniform,
    Range,
}

impl Assignor {
    pub(crate) const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];

    pub fn by_name(name: &str) -> Option<Assignor> {
        Assignor::ALL.into_iter().find(|assignor| assignor.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// Assigns the partitions of `topics` to `members`, which count in the order of their keys.
    pub(super) fn assign<M: Ord + Clone>(
        self,
        members: &BTreeMap<M, Candidate<TopicId>>,
        topics: &BTreeMap<TopicId, i32>,
    ) -> Assigned<M, TopicId> {
        match self {
            Assignor::Uniform => uniform(members, topics),
            Assignor::Range => range(members, topics),
        }
    }
}
