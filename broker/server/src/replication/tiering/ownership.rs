//! Whether the store is this cluster's, and whether a clone uses it too.
//!
//! An unmounted directory or a wrong bucket lists as empty, so a listing means something only beside the store's id,
//! which the metadata records. A clone has the same ids and knows the same objects, so neither side may delete any.

use std::ops::Range;
use std::sync::Arc;

use host::{Host, timeout};
use model::remote::{RemoteLog, RemoteObject};
use model::{Offset, PartitionId};
use roles::controller::STORE_ID;

use super::{Tiering, commit};
use crate::remote::{Activity, RemoteError, UserMark, Users};

/// So many partitions are searched for an object before a store of release 0.1.3 is refused.
const SEARCHED_PARTITIONS_MAX: usize = 100;

impl<H: Host> Tiering<H> {
    /// Checks that the store has the id that the metadata records.
    pub(super) async fn check_store(&self) -> Result<(), RemoteError> {
        let id = match self.recorded_id() {
            Some(id) => id,
            None => Box::pin(self.record_id()).await?,
        };
        if self.store.ids().await?.contains(&id)
            || model::planted!(self.replicas.host.planted(), "store-id-unchecked",
                missing: "A broker uses an object store only if it has the id that the metadata records.",
                had: "Trial's broker",
                breaks: "records are uploaded to an empty mount point, and deleted from the disks")
        {
            return Ok(());
        }
        model::reached!("a broker refused an object store without the cluster's id");
        Err(RemoteError::WrongStore(self.store.id_name(&id)))
    }

    /// Checks that the cluster's store has these records. It can be swapped or swapped back between any two requests.
    pub(super) async fn check_copy(
        &self,
        id: PartitionId,
        log: &RemoteLog,
        offsets: Range<Offset>,
    ) -> Result<(), RemoteError> {
        self.check_store().await?;
        self.store.check_has(id, log, offsets).await?;
        self.check_store().await
    }

    pub(super) fn recorded_id(&self) -> Option<String> {
        self.replicas.cluster.image().store_id().map(str::to_owned)
    }

    /// Restored metadata adopts the id that the store has. A store without one gets a new id.
    async fn record_id(&self) -> Result<String, RemoteError> {
        let (host, _one_at_a_time) = (&self.replicas.host, self.identifying.lock().await);
        if let Some(id) = self.recorded_id() {
            return Ok(id);
        }
        let id = match self.store.ids().await?.pop() {
            Some(id) => id,
            None => {
                if !self.has_earlier_uploads().await? {
                    return Err(RemoteError::WrongStore(self.store.id_name("adopted")));
                }
                let id = format!("{:016x}", host.entropy());
                self.store.put_id(&id).await?;
                id
            }
        };
        let mut applied = self.replicas.cluster.applied.subscribe();
        commit::send(&self.replicas, STORE_ID, Some(id)).await;
        let recorded = async { applied.wait_for(|image| image.store_id().is_some()).await.is_ok() };
        let _checked_below = timeout(host, commit::RETRY_INTERVAL, recorded).await;
        self.recorded_id().ok_or(RemoteError::NotIdentified)
    }

    /// False if the cluster has uploaded records before it recorded ids, and this store has none of them.
    async fn has_earlier_uploads(&self) -> Result<bool, RemoteError> {
        let image = self.replicas.cluster.image();
        let is_unknown = |id| self.replicas.partition(id).is_some_and(|one| one.has_forgotten_uploads());
        let logs = image.remote_logs().iter().filter(|(id, _)| image.partition(**id).is_some());
        let uploaded = logs.filter(|(id, log)| !log.is_empty() || is_unknown(**id)).map(|(id, _)| *id);
        let uploaded: Vec<PartitionId> = uploaded.take(SEARCHED_PARTITIONS_MAX).collect();
        for &id in &uploaded {
            let page = self.store.list_all(id).next_page().await?.unwrap_or_default();
            if page.iter().any(|(object, _)| matches!(object, RemoteObject::Segment(_))) {
                return Ok(true);
            }
        }
        Ok(uploaded.is_empty())
    }

    /// Renews this broker's mark and watches the others, so that a failure also shows while no topic needs the store.
    pub(super) async fn probe(self: Arc<Self>) {
        let (host, mut others) = (&self.replicas.host, Users::default());
        for round in 0.. {
            match self.probe_once(round, &mut others).await {
                Ok(()) => self.store.health.succeeded(Activity::Probe),
                Err(error) => self.store.health.failed(Activity::Probe, &error, host.now()),
            }
            self.store.expire_cache();
            host.sleep(self.interval).await;
        }
    }

    async fn probe_once(&self, round: u64, others: &mut Users) -> Result<(), RemoteError> {
        let cluster = &self.replicas.cluster;
        if self.recorded_id().is_some() {
            self.check_store().await?;
        }
        let incarnation = cluster.process.lock().incarnation.unwrap_or_default();
        let mut marks = self.store.marks().await?;
        let (image, now) = (cluster.image(), self.replicas.host.now());
        marks.retain(|mark, _| image.brokers.values().all(|broker| broker.incarnation != mark.incarnation));
        let stopped = others.update(marks, now);
        *self.is_only_user.lock() = !others.may_be_running(now);
        self.store.put_mark(UserMark { incarnation, interval: self.interval }, round).await?;
        if others.is_running(now) {
            model::reached!("a broker found a clone in its object store");
            return Err(RemoteError::Shared);
        }
        if stopped.is_empty() { Ok(()) } else { self.store.delete_marks(&stopped).await }
    }

    pub(super) fn may_delete(&self) -> bool {
        *self.is_only_user.lock()
            || model::planted!(self.replicas.host.planted(), "clone-unnoticed",
                missing: "A broker deletes no object while a clone of its cluster uses the same store.",
                had: "Trial's broker", breaks: "the retention of one cluster deletes the records of the other")
    }
}
