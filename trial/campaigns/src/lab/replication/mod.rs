//! Labs 6 and 7: the student's replica on three brokers. The lab supplies their logs, the network, a producer and the
//! controller.
//!
//! Fault model. A message may be lost, delayed or repeated, and may outlive a restart of its receiver. A broker may be
//! cut off from the controller, or from the other brokers too. A power loss keeps the log, and nothing else.
//!
//! A replica never waits, so one application plays all three brokers. The checks then see every log after each call.

mod broker;
mod cluster;
mod controller;
mod network;
mod plan;
mod rules;

use std::sync::Arc;

use parking_lot::Mutex;

pub use self::broker::{Broker, BrokerId, Record};
use self::cluster::{Cluster, Input};
use self::plan::Stage;
pub(super) use self::plan::{FAILOVER_STAGES, FOLLOWER_STAGES};
use super::shrink::smallest_failure;
use super::story::{Story, simulate};

/// The code of one broker. Each method acts through the [`Broker`] that it gets, and returns at once.
pub trait Replica: Sized + 'static {
    /// What the brokers send to each other. The picture of a failure shows its `Debug` form.
    type Message: Clone + std::fmt::Debug;

    /// The broker starts, or starts again after a power loss. It has its log, and a high watermark of 0.
    fn start(broker: &mut Broker<Self::Message>) -> Self;

    /// The broker has learnt of a new leader epoch, and has its new leader. It may have missed epochs in between.
    fn on_election(&mut self, _broker: &mut Broker<Self::Message>) {}

    /// The producer has sent a record, which is not in the log yet. Only a broker that believes it leads gets one.
    fn on_produce(&mut self, broker: &mut Broker<Self::Message>, record: Record);

    /// Is called every 100 ms.
    fn on_tick(&mut self, broker: &mut Broker<Self::Message>);

    /// A message of another broker has arrived.
    fn on_message(&mut self, broker: &mut Broker<Self::Message>, from: BrokerId, message: Self::Message);
}

pub(super) fn check<R: Replica>(stage: &'static Stage, seed: u64) -> Option<Story> {
    check_with(stage, seed, play::<R>)
}

fn check_with(stage: &'static Stage, seed: u64, play: fn(&mut Cluster)) -> Option<Story> {
    smallest_failure(stage.plan(seed), seed, 1, |plan, seed| {
        let cluster = Arc::new(Mutex::new(Cluster::new(stage, plan)));
        let shared = cluster.clone();
        let finished = simulate(seed, 1, &[], move |_| {
            let cluster = shared.clone();
            async move {
                play(&mut cluster.lock());
                Ok(())
            }
        });
        let cluster = &mut *cluster.lock();
        std::mem::take(&mut cluster.story).conclude(&finished, cluster.acting)
    })
}

fn play<R: Replica>(cluster: &mut Cluster) {
    let (mut replicas, mut messages): ([Option<R>; 3], Vec<R::Message>) = ([None, None, None], Vec::new());
    cluster.run(&mut |cluster, id, input| {
        let broker = &mut Broker { id, cluster, messages: &mut messages };
        match (input, &mut replicas[id - 1]) {
            (Input::Start, replica) => *replica = Some(R::start(broker)),
            (Input::Election, Some(replica)) => replica.on_election(broker),
            (Input::Produce(record), Some(replica)) => replica.on_produce(broker, record),
            (Input::Tick, Some(replica)) => replica.on_tick(broker),
            (Input::Message { from, number }, Some(replica)) => {
                let message = broker.messages[number].clone();
                replica.on_message(broker, from, message);
            }
            (_, None) => unreachable!("a broker starts before it gets an input"),
        }
    });
}
