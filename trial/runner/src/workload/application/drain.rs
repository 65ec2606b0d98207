//! The wait for applications to finish their work. As in `trial test`, it follows the timeouts that the wire shows.

use std::time::Duration;

use audit::{Mark, Usage, timeouts_end};

use super::{TIMEOUTS_MAX, drain_time};
use crate::workload::clients::Finishing;

/// The least time that an application gets for its next step: the default of `trial test --drain`.
const PATIENCE_MIN: Duration = Duration::from_secs(70);
/// Each look reads all the traffic.
const POLL: Duration = Duration::from_secs(1);

/// Waits until the applications have committed what they have fetched, and have written its outputs. False if they have
/// stopped making progress before that.
pub(super) async fn settle(run: &Finishing<'_>, are_done: impl Fn() -> bool) -> bool {
    let (world, shared) = (&run.nodes.world, &run.context.applications);
    let (wire, checks, began) = (&shared.wire, &shared.options.checks, world.now());
    let known = wire.with_traffic(|traffic| (Mark::new(traffic, began), Usage::of(traffic, began).request_timeout));
    let Some((mut mark, request_timeout)) = known else { return true };
    // A request may time out on a connection that a fault has left dead, and so may its first retry.
    let patience = drain_time(run.scenario).max(PATIENCE_MIN).max(2 * request_timeout.unwrap_or_default());
    loop {
        let (now, mut is_settled, mut busy_until) = (world.now(), true, began);
        wire.change_traffic(|traffic| {
            mark.follow_input(traffic);
            traffic.drain = Some(mark.clone());
            is_settled = mark.is_settled(traffic, checks, now);
            busy_until = began.max(timeouts_end(traffic, began + patience, now)).max(mark.last_advance(traffic));
        });
        if is_settled || are_done() {
            return true;
        }
        if (busy_until + patience).min(began + TIMEOUTS_MAX) <= now {
            return false;
        }
        world.sleep(POLL).await;
    }
}
