//! Connection limits: idle connections are closed, and at `max.connections` a new connection evicts an existing one.
//!
//! A broker must stay reachable for the other nodes and for an operator, so a new connection is admitted from any peer.
//! The evicted connection is a client that never sent a request, or else the client that has been idle longest. If all
//! clients are busy, one of the newest is evicted, so that most keep working. Connections from other nodes are never
//! evicted; a new connection is refused only if all existing ones are from nodes.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use host::Host;
use model::Time;
use model::sorted::SortedMap;
use parking_lot::Mutex;
use protocol::messages::ApiKey;
use tokio::sync::oneshot;

use crate::counters::Count;
use crate::memory::{Account, Memory, STALL_CHECK_INTERVAL, Stalls};

/// If all clients are busy, only this many of the newest connections are candidates for eviction.
const NEWEST_EVICTABLE: usize = 16;

/// The maximum number of checks for idle connections per `connections.max.idle.ms`.
const IDLE_CHECKS_MAX: u32 = 16;

pub(crate) struct Connections {
    max: AtomicUsize,
    idle_max: Duration,
    open: Mutex<Open>,
    /// Connections that were closed because they held memory without making progress.
    pub(crate) stalled: Count,
}

#[derive(Default)]
struct Open {
    next: u64,
    /// In the order of arrival. Removing an entry closes its connection.
    slots: SortedMap<u64, (Arc<Activity>, oneshot::Sender<Infallible>)>,
}

/// The activity of one connection, which decides whether it is evicted.
#[derive(Default)]
pub(super) struct Activity {
    /// The time of the last read or response.
    last: AtomicU64,
    /// A request is waiting for its response or for memory.
    is_waiting: AtomicBool,
    has_sent_request: AtomicBool,
    is_evicted: AtomicBool,
    /// It has sent a request that only nodes of the cluster send.
    is_node: AtomicBool,
    /// Its share of the memory budget.
    pub(super) account: OnceLock<Arc<Account>>,
}

impl Activity {
    /// A connection that always has a request ready does not wait, and so would not notice [`Slot::evicted`].
    pub(super) fn is_evicted(&self) -> bool {
        self.is_evicted.load(Ordering::Relaxed)
    }

    pub(super) fn touch(&self, now: Time) -> Time {
        self.last.store(now.0, Ordering::Relaxed);
        now
    }

    pub(super) fn set_waiting(&self, is_waiting: bool) {
        self.is_waiting.store(is_waiting, Ordering::Relaxed);
    }

    /// Records that a request has arrived.
    pub(super) fn on_request(&self, is_node: bool) {
        self.has_sent_request.store(true, Ordering::Relaxed);
        if is_node {
            self.is_node.store(true, Ordering::Relaxed);
        }
    }

    fn is_idle(&self) -> bool {
        !self.is_waiting.load(Ordering::Relaxed)
    }

    fn is_client(&self) -> bool {
        !self.is_node.load(Ordering::Relaxed)
    }

    fn last(&self) -> Time {
        Time(self.last.load(Ordering::Relaxed))
    }
}

/// One connection's slot under `max.connections`. Dropping it frees the slot.
pub(super) struct Slot {
    number: u64,
    pub(super) activity: Arc<Activity>,
    eviction: oneshot::Receiver<Infallible>,
    connections: Arc<Connections>,
}

impl Slot {
    /// Returns when the connection must be closed.
    pub(super) async fn evicted(&mut self) {
        match (&mut self.eviction).await {
            Ok(never) => match never {},
            Err(_evicted) => {}
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.connections.open.lock().slots.remove(&self.number);
    }
}

impl Connections {
    pub(crate) fn new(max: usize, idle_max: Duration) -> Connections {
        Connections { max: max.into(), idle_max, open: Mutex::default(), stalled: Count::default() }
    }

    /// A lower limit closes no connection until a new one arrives.
    pub(super) fn set_max(&self, max: usize) {
        self.max.store(max, Ordering::Relaxed);
    }

    pub(crate) fn count(&self) -> usize {
        self.open.lock().slots.len()
    }

    /// Returns a slot for a new connection, unless other nodes hold all of them, and whether the limit had been
    /// reached.
    pub(super) fn admit(self: &Arc<Connections>, now: Time) -> (Option<Slot>, bool) {
        let mut open = self.open.lock();
        let max = self.max.load(Ordering::Relaxed);
        let is_full = max <= open.slots.len();
        if is_full && !open.evict() {
            return (None, true);
        }
        // More have to go if the limit was lowered.
        while max <= open.slots.len() && open.evict() {}
        let activity = Arc::new(Activity { last: AtomicU64::new(now.0), ..Activity::default() });
        let (evict, eviction) = oneshot::channel();
        let number = open.next;
        open.next += 1;
        open.slots.insert(number, (activity.clone(), evict));
        (Some(Slot { number, activity, eviction, connections: self.clone() }), is_full)
    }

    /// Closes the connections that have been idle for too long. Returns the time of the next check.
    fn close_idle(&self, now: Time) -> Time {
        let mut next = now + self.idle_max;
        self.open.lock().slots.retain(|_, (activity, _)| {
            let end = activity.last() + self.idle_max;
            let stays = !activity.is_idle() || now < end;
            if stays && activity.is_idle() {
                next = next.min(end);
            }
            if !stays {
                model::reached!("a connection was idle for too long");
            }
            stays
        });
        next.max(now + self.idle_max / IDLE_CHECKS_MAX)
    }

    /// Closes the connections that keep others waiting for memory.
    fn close_stalled(&self, now: Time, grants: u64, stalls: &mut Stalls) {
        let slots = &mut self.open.lock().slots;
        let accounts = slots.iter().filter_map(|(&number, (activity, _))| Some((number, &**activity.account.get()?)));
        let stalled = stalls.check(now, grants, accounts);
        if !stalled.is_empty() {
            let connections = stalled.len();
            tracing::warn!(
                connections,
                "memory.budget.bytes is used up; closing connections that hold memory and make no progress"
            );
            self.stalled.add(connections as u64);
        }
        for number in stalled {
            slots.remove(&number);
        }
    }
}

impl Open {
    /// False if only connections of nodes are left.
    fn evict(&mut self) -> bool {
        let evicted = self.eviction_candidate().and_then(|number| self.slots.remove(&number));
        evicted.inspect(|(activity, _)| activity.is_evicted.store(true, Ordering::Relaxed)).is_some()
    }

    fn eviction_candidate(&self) -> Option<u64> {
        let clients = || self.slots.iter().filter(|(_, (activity, _))| activity.is_client());
        let idle = clients().filter(|(_, (activity, _))| activity.is_idle());
        let longest =
            idle.min_by_key(|(_, (activity, _))| (activity.has_sent_request.load(Ordering::Relaxed), activity.last()));
        longest.or_else(|| clients().rev().take(NEWEST_EVICTABLE).last()).map(|(number, _)| *number)
    }
}

/// Closes connections that exceed `connections.max.idle.ms`, and those that stall while others wait for memory.
pub(crate) async fn close_inactive<H: Host>(host: H, connections: Arc<Connections>, memory: Arc<Memory>) {
    let idle = async {
        loop {
            let next = connections.close_idle(host.now());
            host.sleep_until(next).await;
        }
    };
    let stalled = async {
        let mut stalls = Stalls::default();
        loop {
            memory.shortage().await;
            connections.close_stalled(host.now(), memory.usage().grants, &mut stalls);
            host.sleep(STALL_CHECK_INTERVAL).await;
        }
    };
    futures_util::future::join(idle, stalled).await;
}

/// True if a request that starts with these bytes has the client id that nodes of every release send. The body cannot
/// be used before it has been read completely: a follower's id is at the very end of its fetch.
pub(super) fn has_node_client_id(request: &[u8]) -> bool {
    // API key, version, correlation id, length of the client id.
    let Some((header, rest)) = request.split_first_chunk::<10>() else { return false };
    let length = usize::try_from(i16::from_be_bytes([header[8], header[9]])).unwrap_or(0);
    let client_id = &rest[..length.min(rest.len())];
    let node_id = client_id.strip_prefix(b"broker-").or_else(|| client_id.strip_prefix(b"quorum-"));
    let is_produce = i16::from_be_bytes([header[0], header[1]]) == ApiKey::Produce as i16;
    !is_produce && node_id.and_then(<[u8]>::first).is_some_and(u8::is_ascii_digit)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const IDLE_MAX: Duration = Duration::from_secs(10);

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    fn admit(connections: &Arc<Connections>, seconds: u64) -> Slot {
        connections.admit(at(seconds)).0.unwrap()
    }

    fn closed(slots: &[Slot]) -> Vec<usize> {
        let is_open = |slot: &Slot| slot.connections.open.lock().slots.contains_key(&slot.number);
        (0..).zip(slots).filter(|(_, slot)| !is_open(slot)).map(|(number, _)| number).collect()
    }

    #[test]
    fn a_node_is_recognized_by_the_header_of_its_first_request() {
        let is_from_node = |key: ApiKey, id: &str| {
            let header =
                [&(key as i16).to_be_bytes()[..], &[0; 6], &(id.len() as i16).to_be_bytes(), id.as_bytes(), b"7"];
            has_node_client_id(&header.concat())
        };
        assert!(is_from_node(ApiKey::Fetch, "broker-2-fetcher") && is_from_node(ApiKey::Fetch, "quorum-1"));
        assert!(!is_from_node(ApiKey::Fetch, "broker-") && !is_from_node(ApiKey::Fetch, "broker-cli"));
        assert!(!is_from_node(ApiKey::Produce, "broker-2") && !has_node_client_id(&[0, 1]));
    }

    #[test]
    fn an_evicted_connection_is_notified() {
        let connections = Arc::new(Connections::new(1, IDLE_MAX));
        let mut first = admit(&connections, 0);
        assert_eq!(first.evicted().now_or_never(), None);
        let _second = admit(&connections, 1);
        assert_eq!(first.evicted().now_or_never(), Some(()));
    }

    #[test]
    fn a_silent_client_is_evicted_first_and_then_the_longest_idle() {
        let connections = Arc::new(Connections::new(4, IDLE_MAX));
        let mut slots: Vec<Slot> = (0..4).map(|second| admit(&connections, second)).collect();
        slots[0].activity.on_request(true);
        slots[1].activity.on_request(false);
        slots[3].activity.on_request(false);
        slots.push(admit(&connections, 5));
        assert_eq!(closed(&slots), [2], "it never sent a request");
        slots[4].activity.on_request(false);
        slots[1].activity.touch(at(6));
        slots.push(admit(&connections, 7));
        assert_eq!(closed(&slots), [2, 3], "it is the longest-idle client");
        assert_eq!(connections.count(), 4);
    }

    #[test]
    fn one_of_the_newest_is_evicted_when_all_clients_are_busy() {
        let connections = Arc::new(Connections::new(40, IDLE_MAX));
        let mut slots: Vec<Slot> = (0..40).map(|_| admit(&connections, 0)).collect();
        slots.iter().for_each(|slot| slot.activity.set_waiting(true));
        slots.push(admit(&connections, 1));
        assert_eq!(closed(&slots), [40 - NEWEST_EVICTABLE]);
    }

    #[test]
    fn node_connections_are_never_evicted_and_the_limit_holds() {
        let connections = Arc::new(Connections::new(2, IDLE_MAX));
        let slots = [admit(&connections, 0), admit(&connections, 0)];
        slots.iter().for_each(|slot| slot.activity.on_request(true));
        let (slot, is_full) = connections.admit(at(9));
        assert!(slot.is_none() && is_full && closed(&slots).is_empty());
        drop(slots);
        assert!(matches!(connections.admit(at(9)), (Some(_), false)));
    }

    #[test]
    fn an_idle_connection_is_closed_unless_a_request_is_waiting() {
        let connections = Arc::new(Connections::new(9, IDLE_MAX));
        let slots: Vec<Slot> = (0..3).map(|_| admit(&connections, 0)).collect();
        slots[0].activity.set_waiting(true);
        slots[1].activity.touch(at(4));
        assert_eq!(connections.close_idle(at(9)), at(10));
        assert_eq!(closed(&slots), [] as [usize; 0]);
        assert_eq!(connections.close_idle(at(10)), at(14));
        assert_eq!(closed(&slots), [2]);
        assert_eq!(connections.close_idle(at(14)), at(24));
        assert_eq!(closed(&slots), [1, 2], "a waiting request is not idleness");
    }
}
