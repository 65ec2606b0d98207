//! A rolling deployment of clients, as an orchestrator does it.

use std::time::Duration;

use super::session::Session;
use crate::nodes::Life;

/// How long an instance may take to close before it is killed, as in Kubernetes. It also gets this long to join.
pub(super) const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// Replaces one instance at a time. Those that are down are left to their own faults.
pub(super) async fn roll(session: &Session, members: &[usize], downtime: Duration) {
    let (nodes, recorder) = (&session.nodes, &session.operator.admin_log.recorder);
    for &member in members.iter().filter(|&&member| nodes.is_running(member) && !nodes.is_held(member)) {
        nodes.hold(member);
        nodes.stop(member, recorder);
        wait_for(session, "a client to close", || !nodes.is_running(member)).await;
        nodes.crash(member, recorder);
        session.sleep(downtime).await;
        nodes.release(member);
        nodes.start_if_down(member);
        session.sleep(super::session::POLL).await;
        wait_for(session, "a consumer to join", || nodes.life(member) != Life::Joining).await;
    }
}

async fn wait_for(session: &Session, what: &str, is_done: impl Fn() -> bool) {
    let deadline = session.nodes.world.now() + GRACE_PERIOD;
    session.until(what, |_| (is_done() || deadline <= session.nodes.world.now()).then_some(())).await;
}
