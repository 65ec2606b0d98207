//! Finds the connections that hold memory and make no progress while others wait for it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use model::Time;
use model::sorted::SortedMap;

use super::Account;

/// Longer than a GC pause or a few TCP retransmissions, and a third of the clients' default `request.timeout.ms`.
const STALL_MAX: Duration = Duration::from_secs(10);

/// How often connections are checked while any waits for memory.
pub(crate) const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// By connection number: its progress at the last check, and since when it has been the same.
#[derive(Default)]
pub(crate) struct Stalls(SortedMap<u64, ((u64, u64), Time)>);

impl Stalls {
    /// The numbers of the connections to close. `grants` is [`Usage::grants`](super::Usage::grants).
    pub(crate) fn check<'a>(
        &mut self,
        now: Time,
        grants: u64,
        accounts: impl Iterator<Item = (u64, &'a Account)>,
    ) -> Vec<u64> {
        let before = std::mem::take(&mut self.0);
        let mut stalled = Vec::new();
        for (number, account) in accounts {
            let held = account.held.load(Ordering::Relaxed);
            if held == 0 {
                continue;
            }
            // A request that waits for more memory is not at fault. It is closed only if the whole queue stands still
            // although the others were closed, which happens if producer state has grown into the space that it needs.
            let is_blocked = held <= account.blocked.load(Ordering::Relaxed);
            let (queue, timeout) = if is_blocked { (grants, 2 * STALL_MAX) } else { (u64::MAX, STALL_MAX) };
            let progress = (account.progress.load(Ordering::Relaxed), queue);
            let since = before.get(&number).filter(|(known, _)| *known == progress).map_or(now, |(_, since)| *since);
            if timeout <= now.since(since) {
                stalled.push(number);
            }
            self.0.insert(number, (progress, since));
        }
        stalled
    }
}
