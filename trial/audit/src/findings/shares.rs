//! Share consumers that hold records for longer than their locks.

use std::time::Duration;

use model::text::counted;

use super::{Finding, Instance, Kind, finding};
use crate::causes::Cause;
use crate::shares::Delivery;
use crate::traffic::Traffic;

/// A fault that began this long before a delivery may still have delayed the application.
const FAULT_EFFECT_MAX: Duration = Duration::from_secs(10);

/// Records that were acknowledged after their lock had expired, although no fault was near.
pub(super) fn expired_locks(traffic: &Traffic) -> Option<Finding> {
    let mut instances = Vec::new();
    for ((_, partition), records) in &traffic.shares {
        for (offset, record) in records {
            instances.extend(record.deliveries.iter().find_map(
                |&Delivery { client, locked, lock, acknowledged, .. }| {
                    let (_, at) = acknowledged.filter(|(_, at)| locked + lock < *at)?;
                    let is_excused = traffic
                        .fault_before(at)
                        .is_some_and(|last| locked < traffic.faults[last].began + FAULT_EFFECT_MAX);
                    let (client, held, lock) =
                        (&traffic.clients[client], at.since(locked).as_secs_f64(), lock.as_secs_f64());
                    let text = format!(
                        "offset {offset} of {partition}: {client} held it for {held:.1} s, with a lock of {lock:.1} s"
                    );
                    (!is_excused).then_some(Instance::new(at, text, Cause::None))
                },
            ));
        }
    }
    let what = |count| format!("the lock of {} expired before the acknowledgement", counted(count, "record"));
    finding(traffic, Kind::ExpiredLock, instances, what)
}
