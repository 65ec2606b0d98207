//! Sessions, lag limits and the responses of coordinators, against the settings of the scenario.

use std::time::Duration;

use evidence::What;
use evidence::audit::Audit;
use evidence::episode::{Call, Episode, Subject, failure};
use invariants::internal::Timeouts;
use model::{BrokerId, Event, LeaderEpoch};

use crate::ground_truth::proposes_to_be_alone;
use crate::trace_builder::{P, TraceBuilder};

/// Each timeout is ten seconds, and each interval one.
fn timed() -> TraceBuilder {
    let [long, short] = [10, 1].map(|seconds| move || Duration::from_secs(seconds)..=Duration::from_secs(seconds));
    let mut trace = TraceBuilder::begin();
    trace.watch.expect_timeouts(Timeouts {
        broker_session: long(),
        broker_heartbeat: short(),
        replica_lag: long(),
        replica_fetch_wait: short(),
        request: long(),
        initial_rebalance_delay: short(),
        consumer_session: long(),
        poll_gap_max: Duration::ZERO,
        may_hold_back: false,
    });
    trace.after(Duration::from_secs(1))
}

/// The leader drops a follower that has been paused for so long.
pub(crate) fn drops_after(seconds: u64) -> TraceBuilder {
    proposes_to_be_alone(timed().replicate().what(2, What::NodePaused).after(Duration::from_secs(seconds)), 0)
}

/// The controller fences a broker that has been paused for so long.
pub(crate) fn fences_after(seconds: u64) -> TraceBuilder {
    let broker = BrokerId(2);
    let unfenced = timed().replicate().says(1, Event::BrokerUnfenced { broker }).applied(1, 1, 1);
    let paused = unfenced.after(Duration::from_secs(1)).what(2, What::NodePaused).what(1, What::NodeResumed);
    paused.after(Duration::from_secs(seconds)).says(1, Event::BrokerFenced { broker }).applied(1, 2, 2)
}

/// A coordinator responds with this error to the heartbeat of a member that has never joined.
pub(crate) fn responds_to_a_stranger(error: &str) -> TraceBuilder {
    let mut trace = timed();
    trace.watch.name_topic("__consumer_offsets", P.topic);
    let loaded = trace.replicate().says(1, Event::CoordinatorLoaded { partition: P, epoch: LeaderEpoch(1) });
    let (session, timeout) = (Duration::from_secs(3), Duration::from_secs(2));
    let episode = Episode { subject: Subject::ClassicGroup, name: "probe".into(), session, timeout };
    let call = Call::Heartbeat { from: evidence::episode::Sender { process: 1, instance: None }, generation: 1 };
    loaded
        .what(9, Audit::EpisodeBegan(episode).into())
        .what(9, Audit::Called { ticket: 1, broker: BrokerId(1), call }.into())
        .what(9, Audit::Responded { ticket: 1, fields: failure(error) }.into())
}

#[test]
fn a_follower_that_is_silent_for_too_long_must_be_dropped() {
    let paused = |seconds| {
        let noticed = timed().replicate().what(2, What::NodePaused).after(Duration::from_secs(1)).applied(1, 1, 1);
        noticed.after(Duration::from_secs(seconds)).applied(1, 2, 2)
    };
    paused(9).keeps();
    paused(14).breaks("a follower is dropped when its lag is up");
}
