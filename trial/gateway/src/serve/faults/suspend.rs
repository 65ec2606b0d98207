//! The application's machine sleeps, for up to days.
//!
//! Fault model. Its processes and its monotonic clock stop, and its connections stay open until the brokers close them.
//! The cluster runs for twelve minutes at most. In them its date skips the rest of the time, so that the brokers' next
//! checks expire offsets and records. The feed writes only in the first and the last seconds.

use std::time::Duration;

use runner::workload::WorkloadContext;
use runner::workload::final_logs;
use sim::World;

use crate::serve::Signal;
use crate::serve::traffic::gateway::Link;
use crate::serve::traffic::wire::Wire;

/// Offsets expire only once their group is empty. This is longer than the default session and transaction timeouts.
const BEFORE_SKIP: Duration = Duration::from_secs(90);
/// Longer than the defaults of `offsets.retention.check.interval.ms` and `log.retention.check.interval.ms`.
const AFTER_SKIP: Duration = Duration::from_secs(630);
pub(super) const SIMULATED_MAX: Duration = BEFORE_SKIP.saturating_add(AFTER_SKIP);
const FEEDING: Duration = Duration::from_secs(2);

/// # Errors
/// If the application is asleep already.
pub(super) fn begin(
    world: &World,
    context: &WorkloadContext,
    wire: &Wire,
    link: &Link,
    lasts: Duration,
) -> Result<(), String> {
    if std::mem::replace(&mut wire.lock().is_suspended, true) {
        return Err("the application is suspended already".into());
    }
    link.signal(Signal::Suspend);
    let (own, context, wire, link) = (world.clone(), context.clone(), wire.clone(), link.clone());
    world.spawn(async move {
        let (world, feeding, skipped) = (own, FEEDING.min(lasts / 2), lasts.saturating_sub(SIMULATED_MAX));
        world.sleep(feeding).await;
        wire.allowance.send_modify(|allowance| allowance.is_held = true);
        let mut rest = lasts - 2 * feeding;
        if !skipped.is_zero() {
            world.sleep(BEFORE_SKIP - feeding).await;
            // The records that are about to expire are still needed for the verdict.
            let read =
                wire.lock().tap.traffic().map(|traffic| final_logs::read(&world, &context, traffic, traffic.topics()));
            let logs = futures_util::future::OptionFuture::from(read).await.flatten();
            wire.lock().before_expiry.extend(logs);
            link.skip(&world, skipped);
            rest = AFTER_SKIP - feeding;
        }
        world.sleep(rest).await;
        wire.allowance.send_modify(|allowance| allowance.is_held = false);
        world.sleep(feeding).await;
        link.signal(Signal::Wake { skipped });
        wire.lock().is_suspended = false;
    });
    Ok(())
}
