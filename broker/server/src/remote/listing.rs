//! Lists the objects of a partition in the order of their end offsets, a page at a time.

use std::ops::Range;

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

    /// Checks that objects of `log` have all `offsets`.
    pub(crate) async fn check_has(
        &self,
        partition: PartitionId,
        log: &RemoteLog,
        offsets: Range<Offset>,
    ) -> Result<(), RemoteError> {
        let mut cover = self.cover(partition, log, offsets);
        while cover.next().await?.is_some() {}
        Ok(())
    }

    pub(crate) fn cover<'a>(
        &'a self,
        partition: PartitionId,
        log: &'a RemoteLog,
        offsets: Range<Offset>,
    ) -> Cover<'a, H> {
        Cover { listing: self.list_after(partition, offsets.start), log, page: Vec::new().into_iter(), rest: offsets }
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

/// The segments that cover a range of offsets, in order.
pub(crate) struct Cover<'a, H: Host> {
    listing: Listing<'a, H>,
    log: &'a RemoteLog,
    page: std::vec::IntoIter<RemoteSegment>,
    rest: Range<Offset>,
}

impl<H: Host> Cover<'_, H> {
    /// The next segment, and the offsets that it stands for.
    pub(crate) async fn next(&mut self) -> Result<Option<(RemoteSegment, Range<Offset>)>, RemoteError> {
        while !self.rest.is_empty() {
            let from = self.rest.start;
            if let Some(segment) = self.page.find(|segment| segment.base <= from && from < segment.end) {
                self.rest.start = segment.end.min(self.rest.end);
                return Ok(Some((segment, from..self.rest.start)));
            }
            self.page = self.listing.next_segments(self.log).await?.ok_or(RemoteError::Missing(from))?.into_iter();
        }
        Ok(None)
    }
}
