//! Lists the objects of a partition in the order of their end offsets, a page at a time.

use host::{Host, buggify};
use model::remote::{RemoteLog, RemoteObject, RemoteSegment};
use model::{Offset, PartitionId};

use super::{RemoteError, RemoteStore};

/// What S3 returns at most for one request.
pub(crate) const PAGE_OBJECTS: usize = 1_000;

pub(crate) struct Listing<'a, H: Host> {
    store: &'a RemoteStore<H>,
    partition: PartitionId,
    /// None after the last page.
    after: Option<String>,
}

impl<H: Host> RemoteStore<H> {
    pub(crate) fn list_all(&self, partition: PartitionId) -> Listing<'_, H> {
        Listing { store: self, partition, after: Some(String::new()) }
    }

    /// The partitions that have a directory.
    pub(crate) async fn partitions(&self) -> Result<Vec<PartitionId>, RemoteError> {
        let below = |directory| self.request(self.objects.directories(directory), &self.counts.read_errors);
        let mut partitions = Vec::new();
        for topic in below(self.cluster.to_string()).await? {
            let id = |index: &str| PartitionId::of_remote_name(&format!("{topic}/{index}"));
            if id("0").is_some() {
                partitions
                    .extend(below(format!("{}/{topic}", self.cluster)).await?.iter().filter_map(|index| id(index)));
            }
        }
        Ok(partitions)
    }

    /// The objects that end after `offset`.
    pub(crate) fn list_after(&self, partition: PartitionId, offset: Offset) -> Listing<'_, H> {
        Listing { store: self, partition, after: Some(RemoteObject::name_before(offset)) }
    }
}

impl<H: Host> Listing<'_, H> {
    /// The next objects, each with its size. Names that no broker writes are left out.
    pub(crate) async fn next_page(&mut self) -> Result<Option<Vec<(RemoteObject, u64)>>, RemoteError> {
        let Some(after) = self.after.take() else { return Ok(None) };
        let store = self.store;
        let count_max =
            if buggify!(store.host, "the object store was listed in tiny pages") { 3 } else { PAGE_OBJECTS };
        let request = store.objects.list(store.directory(self.partition), after, count_max);
        let listed = store.request(request, &store.counts.read_errors).await?;
        self.after = listed.get(count_max - 1).map(|(name, _)| name.clone());
        Ok(Some(listed.iter().filter_map(|(name, size)| Some((RemoteObject::parse(name)?, *size))).collect()))
    }

    /// The next segments that hold records of `log`. They may overlap.
    pub(crate) async fn next_segments(&mut self, log: &RemoteLog) -> Result<Option<Vec<RemoteSegment>>, RemoteError> {
        let is_of_log = |(object, size): (RemoteObject, u64)| match object {
            RemoteObject::Segment(segment) if size == segment.object_bytes && log.has(&segment) => Some(segment),
            _ => None,
        };
        Ok(self.next_page().await?.map(|page| page.into_iter().filter_map(is_of_log).collect()))
    }
}
