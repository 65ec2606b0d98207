//! The small objects that say which store this is, and which brokers use it. Only their names and sizes are read.
//!
//! ```text
//!   CLUSTER ID/id/STORE ID
//!   CLUSTER ID/brokers/INCARNATION_TASK INTERVAL IN MS      rewritten with another size in each interval
//! ```

use std::fmt;
use std::time::Duration;

use host::Host;
use model::Time;
use model::sorted::SortedMap;

use super::{PAGE_OBJECTS, RemoteError, RemoteStore};

/// A broker counts as running until its mark has not changed for so many of its task intervals.
const SILENT_INTERVALS: u32 = 3;
const MARK_BYTES_MAX: u64 = 251;

/// The name of a running broker's mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UserMark {
    pub(crate) incarnation: u128,
    pub(crate) interval: Duration,
}

/// The marks of processes that this cluster does not have: its own earlier ones, or those of a clone.
#[derive(Default)]
pub(crate) struct Users(SortedMap<UserMark, Sighting>);

struct Sighting {
    size: u64,
    since: Time,
    changes: u32,
}

impl UserMark {
    fn parse(name: &str) -> Option<UserMark> {
        let (incarnation, interval_ms) = name.split_once('_')?;
        let interval = Duration::from_millis(interval_ms.parse::<u32>().ok()?.into());
        Some(UserMark { incarnation: u128::from_str_radix(incarnation, 16).ok()?, interval })
    }
}

impl fmt::Display for UserMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}_{}", self.incarnation, self.interval.as_millis())
    }
}

impl Users {
    /// Takes a listing. Returns the marks of processes that have stopped.
    pub(crate) fn update(&mut self, listed: SortedMap<UserMark, u64>, now: Time) -> Vec<UserMark> {
        self.0.retain(|mark, _| listed.contains_key(mark));
        for (mark, size) in listed {
            let seen = self.0.entry(mark).or_insert(Sighting { size, since: now, changes: 0 });
            if seen.size != size {
                *seen = Sighting { size, since: now, changes: seen.changes.saturating_add(1) };
            }
        }
        self.0.iter().filter(|(mark, seen)| seen.has_stopped(mark, now)).map(|(mark, _)| *mark).collect()
    }

    pub(crate) fn may_be_running(&self, now: Time) -> bool {
        self.0.iter().any(|(mark, seen)| !seen.has_stopped(mark, now))
    }

    /// One change can be the last write of a process that has died.
    pub(crate) fn is_running(&self, now: Time) -> bool {
        self.0.iter().any(|(mark, seen)| 1 < seen.changes && !seen.has_stopped(mark, now))
    }
}

impl Sighting {
    fn has_stopped(&self, mark: &UserMark, now: Time) -> bool {
        self.since + mark.interval * SILENT_INTERVALS <= now
    }
}

impl<H: Host> RemoteStore<H> {
    /// Several, if brokers proposed one at the same time.
    pub(crate) async fn ids(&self) -> Result<Vec<String>, RemoteError> {
        Ok(self.list_own("id").await?.into_iter().map(|(name, _)| name).collect())
    }

    pub(crate) fn id_name(&self, id: &str) -> String {
        format!("{}/id/{id}", self.cluster)
    }

    pub(crate) async fn put_id(&self, id: &str) -> Result<(), RemoteError> {
        Ok(self.request(self.objects.put(self.id_name(id), vec!["\n".into()]), &self.counts.write_errors).await?)
    }

    pub(crate) async fn put_mark(&self, mark: UserMark, round: u64) -> Result<(), RemoteError> {
        let content = "\n".repeat((1 + round % MARK_BYTES_MAX) as usize);
        Ok(self
            .request(self.objects.put(self.mark_name(&mark), vec![content.into()]), &self.counts.write_errors)
            .await?)
    }

    pub(crate) async fn marks(&self) -> Result<SortedMap<UserMark, u64>, RemoteError> {
        Ok(self
            .list_own("brokers")
            .await?
            .iter()
            .filter_map(|(name, size)| Some((UserMark::parse(name)?, *size)))
            .collect())
    }

    pub(crate) async fn delete_marks(&self, marks: &[UserMark]) -> Result<(), RemoteError> {
        let names = marks.iter().map(|mark| self.mark_name(mark)).collect();
        Ok(self.request(self.objects.delete(names), &self.counts.delete_errors).await?)
    }

    fn mark_name(&self, mark: &UserMark) -> String {
        format!("{}/brokers/{mark}", self.cluster)
    }

    async fn list_own(&self, directory: &str) -> Result<Vec<(String, u64)>, RemoteError> {
        let request = self.objects.list(format!("{}/{directory}", self.cluster), String::new(), PAGE_OBJECTS);
        Ok(self.request(request, &self.counts.read_errors).await?)
    }
}
