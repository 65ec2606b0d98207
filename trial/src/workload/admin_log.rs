//! What the cluster is told to do, for the trace: by those who tell it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use evidence::{Order, Recorder, What};
use scenarios::{Scenario, Topic};
use sim::World;

use crate::cluster;

/// Numbers the orders of a run.
#[derive(Clone)]
pub(crate) struct AdminLog {
    world: World,
    next: Arc<AtomicU32>,
    /// Takes down what clients would see of it, too.
    pub(crate) recorder: Recorder,
}

impl AdminLog {
    pub(crate) fn new(world: &World, recorder: &Recorder) -> AdminLog {
        AdminLog { world: world.clone(), next: Arc::default(), recorder: recorder.clone() }
    }

    /// Notes that it is asked for. The number is for [`AdminLog::completed`].
    pub(crate) fn requested(&self, order: Order) -> u32 {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        self.world.note(What::Ordered { id, order });
        id
    }

    /// The cluster said that it is done.
    pub(crate) fn completed(&self, id: u32) {
        self.world.note(What::OrderDone { id });
    }

    /// Gives an order, and carries it out.
    pub(crate) async fn record<T>(&self, order: Order, work: impl Future<Output = T>) -> T {
        let id = self.requested(order);
        let result = work.await;
        self.completed(id);
        result
    }
}

/// What a topic that is made now has, and what holds for it.
pub(crate) fn create_topic(topic: &Topic, scenario: &Scenario) -> Order {
    let settings = cluster::topic_settings(&scenario.cluster);
    Order::MakeTopic {
        topic: topic.name.clone(),
        partitions: i32::try_from(topic.partitions).unwrap_or(i32::MAX),
        replicas: topic.replicas as usize,
        settings,
    }
}
