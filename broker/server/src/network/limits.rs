//! Connection limits: idle connections are closed, and at `max.connections` a new connection evicts an existing one.
//!
//! A broker must stay reachable for the other nodes and for an operator, so a new connection is admitted from any peer.
//! The evicted connection is a client that never sent a request, or else the client that has been idle longest. If all
//! clients are busy, one of the newest is evicted, so that most keep working. Connections from other nodes are never
//! evicted; a new connection is refused only if all existing ones are from nodes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use host::Host;
use model::Time;
use parking_lot::Mutex;
use protocol::messages::ApiKey;
use tokio::sync::oneshot;

use crate::counters::Count;
use crate::memory::{Account, Memory, STALL_CHECK_INTERVAL, Stalls};

/// If all clients are busy, only this many of the newest connections are candidates for eviction.
const LATEST: usize = 16;

/// The maximum number of checks for idle connections per `connections.max.idle.ms`.
const LOOKS: u32 = 16;

pub(crate) struct Connections {
    max: usize,
    idle_max: Duration,
    open: Mutex<Open>,
    /// Connections that were closed because they held memory without making progress.
    pub(crate) stalled: Count,
}

#[derive(Default)]
struct Open {
    next: u64,
    /// In the order of arrival. Removing an entry closes its connection.
    places: BTreeMap<u64, (Arc<InUse>, oneshot::Sender<Infallible>)>,
}

/// The activity of one connection, which decides whether it is evicted.
#[derive(Default)]
pub(crate) struct InUse {
    /// The time of the last read or response.
    last: AtomicU64,
    /// A request is waiting for its response or for memory.
    is_waiting: AtomicBool,
    has_spoken: AtomicBool,
    /// It has sent a request that only nodes of the cluster send.
    is_of_a_node: AtomicBool,
    /// Its share of the memory budget.
    pub(crate) account: OnceLock<Arc<Account>>,
}

impl InUse {
    pub(crate) fn now(&self, now: Time) -> Time {
        self.last.store(now.0, Ordering::Relaxed);
        now
    }

    pub(crate) fn waits(&self, is_waiting: bool) {
        self.is_waiting.store(is_waiting, Ordering::Relaxed);
    }

    /// Records that a request has arrived.
    pub(crate) fn says(&self, is_of_a_node: bool) {
        self.has_spoken.store(true, Ordering::Relaxed);
        if is_of_a_node {
            self.is_of_a_node.store(true, Ordering::Relaxed);
        }
    }

    fn is_idle(&self) -> bool {
        !self.is_waiting.load(Ordering::Relaxed)
    }

    fn is_of_a_client(&self) -> bool {
        !self.is_of_a_node.load(Ordering::Relaxed)
    }

    fn last(&self) -> Time {
        Time(self.last.load(Ordering::Relaxed))
    }
}

/// One connection's slot under `max.connections`. Dropping it frees the slot.
pub(crate) struct Place {
    number: u64,
    pub(crate) in_use: Arc<InUse>,
    taken: oneshot::Receiver<Infallible>,
    connections: Arc<Connections>,
}

impl Place {
    /// Returns when the connection must be closed.
    pub(crate) async fn is_taken(&mut self) {
        match (&mut self.taken).await {
            Ok(never) => match never {},
            Err(_taken) => {}
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.connections.open.lock().places.remove(&self.number);
    }
}

impl Connections {
    pub(crate) fn new(max: usize, idle_max: Duration) -> Connections {
        Connections { max, idle_max, open: Mutex::default(), stalled: Count::default() }
    }

    pub(crate) fn count(&self) -> usize {
        self.open.lock().places.len()
    }

    /// Returns a slot for a new connection, unless other nodes hold all of them, and whether the limit had been
    /// reached.
    pub(crate) fn enter(self: &Arc<Connections>, now: Time) -> (Option<Place>, bool) {
        let mut open = self.open.lock();
        let is_full = self.max <= open.places.len();
        if is_full {
            match open.least_needed() {
                Some(number) => drop(open.places.remove(&number)),
                None => return (None, true),
            }
        }
        let in_use = Arc::new(InUse { last: AtomicU64::new(now.0), ..InUse::default() });
        let (taken_by_another, taken) = oneshot::channel();
        let number = open.next;
        open.next += 1;
        open.places.insert(number, (in_use.clone(), taken_by_another));
        (Some(Place { number, in_use, taken, connections: self.clone() }), is_full)
    }

    /// Closes the connections that have been idle for too long. Returns the time of the next check.
    fn end_idle(&self, now: Time) -> Time {
        let mut next = now + self.idle_max;
        self.open.lock().places.retain(|_, (in_use, _)| {
            let end = in_use.last() + self.idle_max;
            let stays = !in_use.is_idle() || now < end;
            if stays && in_use.is_idle() {
                next = next.min(end);
            }
            if !stays {
                model::reached!("a connection was idle for too long");
            }
            stays
        });
        next.max(now + self.idle_max / LOOKS)
    }

    /// Closes the connections that keep others waiting for memory.
    fn end_stalled(&self, now: Time, grants: u64, stalls: &mut Stalls) {
        let places = &mut self.open.lock().places;
        let accounts = places.iter().filter_map(|(&number, (in_use, _))| Some((number, &**in_use.account.get()?)));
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
            places.remove(&number);
        }
    }
}

impl Open {
    fn least_needed(&self) -> Option<u64> {
        let clients = || self.places.iter().filter(|(_, (in_use, _))| in_use.is_of_a_client());
        let idle = clients().filter(|(_, (in_use, _))| in_use.is_idle());
        let longest = idle.min_by_key(|(_, (in_use, _))| (in_use.has_spoken.load(Ordering::Relaxed), in_use.last()));
        longest.or_else(|| clients().rev().take(LATEST).last()).map(|(number, _)| *number)
    }
}

/// Closes connections that exceed `connections.max.idle.ms`, and those that stall while others wait for memory.
pub(crate) async fn close_inactive<H: Host>(host: H, connections: Arc<Connections>, memory: Arc<Memory>) {
    let idle = async {
        loop {
            let next = connections.end_idle(host.now());
            host.sleep_until(next).await;
        }
    };
    let stalled = async {
        let mut stalls = Stalls::default();
        loop {
            memory.shortage().await;
            connections.end_stalled(host.now(), memory.usage().grants, &mut stalls);
            host.sleep(STALL_CHECK_INTERVAL).await;
        }
    };
    futures_util::future::join(idle, stalled).await;
}

/// True if a request that starts with these bytes has the client id that nodes of every release send. The body cannot
/// be used before it has been read completely: a follower's id is at the very end of its fetch.
pub(crate) fn begins_as_of_a_node(request: &[u8]) -> bool {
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

    fn enter(connections: &Arc<Connections>, seconds: u64) -> Place {
        connections.enter(at(seconds)).0.unwrap()
    }

    fn ended(places: &[Place]) -> Vec<usize> {
        let is_open = |place: &Place| place.connections.open.lock().places.contains_key(&place.number);
        (0..).zip(places).filter(|(_, place)| !is_open(place)).map(|(number, _)| number).collect()
    }

    #[test]
    fn a_node_is_recognized_by_the_header_of_its_first_request() {
        let of_a_node = |key: ApiKey, id: &str| {
            let header =
                [&(key as i16).to_be_bytes()[..], &[0; 6], &(id.len() as i16).to_be_bytes(), id.as_bytes(), b"7"];
            begins_as_of_a_node(&header.concat())
        };
        assert!(of_a_node(ApiKey::Fetch, "broker-2-fetcher") && of_a_node(ApiKey::Fetch, "quorum-1"));
        assert!(!of_a_node(ApiKey::Fetch, "broker-") && !of_a_node(ApiKey::Fetch, "broker-cli"));
        assert!(!of_a_node(ApiKey::Produce, "broker-2") && !begins_as_of_a_node(&[0, 1]));
    }

    #[test]
    fn who_has_to_go_is_told() {
        let connections = Arc::new(Connections::new(1, IDLE_MAX));
        let mut first = enter(&connections, 0);
        assert_eq!(first.is_taken().now_or_never(), None);
        let _second = enter(&connections, 1);
        assert_eq!(first.is_taken().now_or_never(), Some(()));
    }

    #[test]
    fn a_newcomer_takes_the_place_of_who_never_spoke_and_then_of_who_is_idle_for_longest() {
        let connections = Arc::new(Connections::new(4, IDLE_MAX));
        let mut places: Vec<Place> = (0..4).map(|second| enter(&connections, second)).collect();
        places[0].in_use.says(true);
        places[1].in_use.says(false);
        places[3].in_use.says(false);
        places.push(enter(&connections, 5));
        assert_eq!(ended(&places), [2], "it never said anything");
        places[4].in_use.says(false);
        places[1].in_use.now(at(6));
        places.push(enter(&connections, 7));
        assert_eq!(ended(&places), [2, 3], "it was idle for longest, but for the broker's");
        assert_eq!(connections.count(), 4);
    }

    #[test]
    fn where_all_clients_are_at_work_the_latest_make_room() {
        let connections = Arc::new(Connections::new(40, IDLE_MAX));
        let mut places: Vec<Place> = (0..40).map(|_| enter(&connections, 0)).collect();
        places.iter().for_each(|place| place.in_use.waits(true));
        places.push(enter(&connections, 1));
        assert_eq!(ended(&places), [40 - LATEST]);
    }

    #[test]
    fn connections_of_nodes_are_kept_and_never_more_than_may_be() {
        let connections = Arc::new(Connections::new(2, IDLE_MAX));
        let places = [enter(&connections, 0), enter(&connections, 0)];
        places.iter().for_each(|place| place.in_use.says(true));
        let (newcomer, is_full) = connections.enter(at(9));
        assert!(newcomer.is_none() && is_full && ended(&places).is_empty());
        drop(places);
        assert!(matches!(connections.enter(at(9)), (Some(_), false)));
    }

    #[test]
    fn who_asks_nothing_and_waits_for_nothing_ends() {
        let connections = Arc::new(Connections::new(9, IDLE_MAX));
        let places: Vec<Place> = (0..3).map(|_| enter(&connections, 0)).collect();
        places[0].in_use.waits(true);
        places[1].in_use.now(at(4));
        assert_eq!(connections.end_idle(at(9)), at(10));
        assert_eq!(ended(&places), [] as [usize; 0]);
        assert_eq!(connections.end_idle(at(10)), at(14));
        assert_eq!(ended(&places), [2]);
        assert_eq!(connections.end_idle(at(14)), at(24));
        assert_eq!(ended(&places), [1, 2], "a request that waits is no silence");
    }
}
