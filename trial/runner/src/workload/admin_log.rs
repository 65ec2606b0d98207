//! Records administrative requests in the trace, so that invariants can check their effects.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use evidence::{Order, Recorder, What};
use scenarios::{Scenario, Topic};
use sim::World;

use crate::cluster;

/// Numbers and records the administrative requests of a run.
#[derive(Clone)]
pub(crate) struct AdminLog {
    world: World,
    next: Arc<AtomicU32>,
    /// For requests that also belong in the history, such as DeleteRecords.
    pub(crate) recorder: Recorder,
}

impl AdminLog {
    pub(crate) fn new(world: &World, recorder: &Recorder) -> AdminLog {
        AdminLog { world: world.clone(), next: Arc::default(), recorder: recorder.clone() }
    }

    /// Records a request. Returns its id for [`AdminLog::completed`].
    pub(crate) fn requested(&self, order: Order) -> u32 {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        self.world.note(What::Ordered { id, order });
        id
    }

    /// Records that the cluster has confirmed the request.
    pub(crate) fn completed(&self, id: u32) {
        self.world.note(What::OrderDone { id });
    }

    /// Records a request, awaits `work`, and records its completion.
    pub(crate) async fn record<T>(&self, order: Order, work: impl Future<Output = T>) -> T {
        let id = self.requested(order);
        let result = work.await;
        self.completed(id);
        result
    }
}

/// The request that creates this topic, with the settings that apply to it.
pub(crate) fn create_topic(topic: &Topic, scenario: &Scenario) -> Order {
    let mut settings = cluster::topic_settings(scenario);
    settings.insert("min.insync.replicas".into(), topic.min_insync_replicas.to_string());
    Order::MakeTopic {
        topic: topic.name.clone(),
        partitions: i32::try_from(topic.partitions).unwrap_or(i32::MAX),
        replicas: topic.replicas as usize,
        settings: settings.into(),
    }
}
