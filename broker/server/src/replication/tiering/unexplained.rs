//! Reports the objects that the metadata cannot explain. They are neither served nor deleted.
//!
//! A leader's survey finds those among its own. Restored metadata may also lack a whole remote log, if the partition
//! was created or became tiered after the backup. Each broker looks for such directories once after its start.

use std::sync::Arc;

use host::Host;
use model::remote::{RemoteObject, RemoteSegment};
use model::sorted::SortedMap;
use model::{LeaderEpoch, Offset, PartitionId};

use super::{Schedule, Tiering};
use crate::remote::RemoteError;
use crate::replication::ReplicaManager;

/// Some objects of one partition. The ranges exclude their ends.
#[derive(Clone, Copy)]
pub(crate) struct Unexplained {
    pub(crate) count: u64,
    offsets: (Offset, Offset),
    upload_epochs: (LeaderEpoch, LeaderEpoch),
}

impl Unexplained {
    pub(super) fn add(objects: &mut Option<Unexplained>, segment: &RemoteSegment) {
        let (epoch, offsets) = (segment.upload.leader_epoch, (segment.base, segment.end));
        let all = objects.get_or_insert(Unexplained { count: 0, offsets, upload_epochs: (epoch, epoch) });
        all.count += 1;
        all.offsets = (all.offsets.0.min(segment.base), all.offsets.1.max(segment.end));
        all.upload_epochs =
            (all.upload_epochs.0.min(epoch), all.upload_epochs.1.max(LeaderEpoch(epoch.0.saturating_add(1))));
    }
}

impl<H: Host> Tiering<H> {
    /// Ends when there are none, or none any more.
    pub(super) async fn find_forgotten(self: Arc<Self>) {
        let (host, mut schedule) = (&self.replicas.host, Schedule::default());
        loop {
            let has_id = self.recorded_id().is_some();
            // The probe reports a store that fails.
            if schedule.is_due(host.now(), self.interval)
                && let Ok(found) = self.list_forgotten(has_id).await
            {
                let objects = found.values().map(|objects| objects.count).sum();
                schedule.listed(host.now(), objects);
                let before = std::mem::replace(&mut *self.replicas.forgotten_objects.lock(), found);
                if before.is_empty() && 0 < objects {
                    tracing::warn!(
                        objects,
                        "the object store has records of partitions that are not tiered in the metadata, as after a \
                         restore. They are kept, but not served: see `broker doctor`"
                    );
                }
                // Without an id, an empty store may be one that is not mounted.
                if objects == 0 && has_id {
                    return;
                }
            }
            host.sleep(self.interval).await;
        }
    }

    async fn list_forgotten(&self, has_id: bool) -> Result<SortedMap<PartitionId, Unexplained>, RemoteError> {
        let is_forgotten = |id: &PartitionId| !self.replicas.cluster.image().remote_logs().contains_key(id);
        let (mut found, mut partitions) = (SortedMap::new(), self.store.partitions().await?);
        partitions.retain(is_forgotten);
        for id in partitions {
            let (mut listing, mut objects) = (self.store.list_all(id), None);
            while let Some(page) = listing.next_page().await? {
                for (object, _) in page {
                    if let RemoteObject::Segment(segment) = object {
                        Unexplained::add(&mut objects, &segment);
                    }
                }
            }
            found.extend(objects.map(|objects| (id, objects)));
        }
        if has_id {
            self.check_store().await?;
        }
        Ok(found)
    }
}

/// Those that this broker reports: as the partition's leader or, without one, as the active broker with the lowest id.
fn forgotten<H: Host>(replicas: &ReplicaManager<H>) -> SortedMap<PartitionId, Unexplained> {
    let (image, mut found) = (replicas.cluster.image(), replicas.forgotten_objects.lock().clone());
    let first = image.brokers.keys().copied().find(|broker| image.is_active(*broker));
    let reporter = |id| image.partition(id).and_then(|state| state.leader).or(first);
    found.retain(|id, _| !image.remote_logs().contains_key(id) && reporter(*id) == Some(replicas.config.node_id));
    found
}

/// One sentence for each partition whose consumers start after records that the store has.
pub(super) fn unserved_records<H: Host>(replicas: &ReplicaManager<H>) -> Vec<String> {
    let image = replicas.cluster.image();
    let describe = |(id, objects): (PartitionId, Unexplained)| {
        let (topic, start) = (&image.topics.get(&id.topic)?.name, replicas.partition(id)?.local_start());
        (objects.offsets.0 < start).then(|| {
            format!(
                "{topic}/{}: consumers start at offset {start}, but the object store has earlier records from before a \
                 restore. To serve them, check the topic's retention and set remote.storage.enable=true again",
                id.index
            )
        })
    };
    forgotten(replicas).into_iter().filter_map(describe).collect()
}

/// One sentence for each partition that has some. It ends with the arguments of `broker set-aside replay`.
pub(crate) fn unexplained_objects<H: Host>(replicas: &ReplicaManager<H>) -> Vec<String> {
    let (image, mut all) = (replicas.cluster.image(), forgotten(replicas));
    all.extend(replicas.remote_sizes.lock().iter().filter_map(|(id, size)| Some((*id, size.unexplained?))));
    let describe = |(id, objects): (PartitionId, Unexplained)| {
        let Unexplained { count, offsets: (base, end), upload_epochs: (first, next) } = objects;
        let topic = image.topics.get(&id.topic).map_or("(unknown topic)", |topic| &topic.name);
        let directory = replicas.store.as_ref()?.directory(id);
        Some(format!(
            "{topic}/{}: {count} object(s) in {directory} --offsets {base}..{end} --epochs {first}..{next}",
            id.index
        ))
    };
    all.into_iter().filter_map(describe).collect()
}
