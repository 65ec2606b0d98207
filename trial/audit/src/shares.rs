//! The records that share consumers were given, and what they said about them.

use std::sync::Arc;
use std::time::Duration;

use model::sorted::SortedMap;
use model::{AcknowledgeType, Time};

use crate::traffic::Partition;

/// By group and partition, and then by offset.
pub(crate) type Shares = SortedMap<(Arc<str>, Partition), SortedMap<i64, SharedRecord>>;

#[derive(Debug, Default)]
pub(crate) struct SharedRecord {
    /// Oldest first.
    pub(crate) deliveries: Vec<Delivery>,
}

#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) client: usize,
    pub(crate) member: Arc<str>,
    /// When it was received, or last renewed.
    pub(crate) locked: Time,
    pub(crate) lock: Duration,
    /// What the member sent, and when. The broker may not have received it.
    pub(crate) acknowledged: Option<(AcknowledgeType, Time)>,
}

impl SharedRecord {
    /// Its last holder has accepted or rejected it.
    pub(crate) fn is_settled(&self) -> bool {
        self.deliveries.last().and_then(|last| last.acknowledged).is_some_and(|(kind, _)| kind.is_final())
    }

    /// Why its group is done with it, and since when.
    pub(crate) fn ending(&self) -> Option<(&'static str, Time)> {
        let last = self.deliveries.last()?;
        Some(match last.acknowledged {
            Some((AcknowledgeType::Accept, at)) => ("accepted", at),
            Some((AcknowledgeType::Reject | AcknowledgeType::Gap, at)) => ("rejected", at),
            Some((AcknowledgeType::Release | AcknowledgeType::Renew, _)) | None => {
                ("delivered for the last time", last.locked)
            }
        })
    }
}
