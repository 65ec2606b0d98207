//! What is wrong with tiered storage on this node at present, for the log, the metrics and `broker doctor`.

use model::sorted::SortedMap;
use model::{Offset, PartitionId, Time};
use parking_lot::Mutex;

use crate::warning::Warning;

/// What has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Activity {
    Probe,
    /// Uploads and deletions.
    Maintain(PartitionId),
    /// The object for this offset is damaged or missing.
    Read(PartitionId, Offset),
}

/// A consumer can meet any number of damaged objects.
const PROBLEMS_MAX: usize = 1_000;

#[derive(Default)]
pub(crate) struct Health {
    problems: Mutex<SortedMap<Activity, String>>,
    warning: Warning,
}

impl Activity {
    pub(crate) fn partition(self) -> Option<PartitionId> {
        match self {
            Activity::Probe => None,
            Activity::Maintain(partition) | Activity::Read(partition, _) => Some(partition),
        }
    }
}

impl Health {
    pub(crate) fn failed(&self, activity: Activity, error: &impl ToString, now: Time) {
        let (mut problems, error) = (self.problems.lock(), error.to_string());
        if self.warning.is_due(now) {
            let partition = activity.partition().map(tracing::field::display);
            tracing::warn!(partition, error, "tiered storage is failing; records that are not uploaded stay on disk");
        }
        if problems.len() < PROBLEMS_MAX || problems.contains_key(&activity) {
            problems.insert(activity, error);
        }
    }

    pub(crate) fn succeeded(&self, activity: Activity) {
        let mut problems = self.problems.lock();
        if problems.remove(&activity).is_some() && problems.is_empty() {
            tracing::info!("tiered storage works again");
        }
    }

    pub(crate) fn retain(&self, is_current: impl Fn(Activity) -> bool) {
        let gone: Vec<Activity> = self.problems().into_keys().filter(|activity| !is_current(*activity)).collect();
        self.problems.lock().retain(|activity, _| !gone.contains(activity));
    }

    pub(crate) fn problems(&self) -> SortedMap<Activity, String> {
        self.problems.lock().clone()
    }
}
