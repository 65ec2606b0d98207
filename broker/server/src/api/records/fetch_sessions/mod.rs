//! Fetch sessions (KIP-227): the broker caches each fetcher's partitions, so requests and responses carry only changes.
//!
//! ```text
//!   epoch 0         full request: closes the session that it names, and creates a new one
//!   epoch 1, 2, …   incremental request: lists changed and forgotten partitions; the rest are fetched as before
//!   epoch -1        full request without a session: the client does not use sessions, or closes its own
//! ```
//! A request that is duplicated, is late or follows a lost one has an unexpected epoch and is refused, because its
//! sender assumes state that the broker may not have. A session has no owner: its random id is all that is needed to
//! use it, and each request says for itself whether it comes from a follower.
//!
//! The cost of a follower's fetch depends on what changed, not on its number of partitions: see [`changed_partitions`].

mod changed_partitions;
mod session;

use std::sync::Arc;
use std::time::Duration;

use model::sorted::SortedMap;
use model::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, Planted, Time, TopicId};
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::messages::fetch_request::FetchPartition;
use protocol::messages::{FetchRequest, TopicName, topic_id};

use self::session::Session;
use super::fetch::PartitionResponse;
use crate::replication::partition::Changes;

/// First version that identifies topics by id.
const TOPIC_IDS_SINCE: i16 = 13;
/// Epoch of a full request that creates a session.
const FIRST_EPOCH: i32 = 0;
/// Epoch of a full request that creates no session.
const LAST_EPOCH: i32 = -1;
/// The session id that means "no session".
const NO_SESSION: i32 = 0;
/// A session that is unused for this long can be evicted by any other. A session younger than this is not evicted for a
/// consumer's. The value is Kafka's.
const EVICTION_AGE: Duration = Duration::from_secs(120);
/// Partitions in all sessions together. This bounds their memory to about 60 MB.
const PARTITIONS_MAX: usize = 200_000;

/// A follower's first fetch after this time reads all its partitions, even if none changed. The value is Kafka's
/// default for `replica.fetch.wait.max.ms`.
const SCAN_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// They are also read at least this many times within `replica.lag.time.max.ms`, so an idle follower stays in sync.
const SCANS_BEFORE_LAG: u32 = 8;

/// A follower's broker id and the epoch of its registration.
pub(crate) type Follower = (BrokerId, BrokerEpoch);

/// A topic as the request identifies it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    Id(TopicId),
    Name(TopicName),
}

/// A partition as the request identifies it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) topic: Topic,
    pub(crate) index: i32,
}

/// The fetch parameters of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FetchParams {
    pub(crate) offset: Offset,
    pub(crate) leader_epoch: LeaderEpoch,
    /// The leader epoch of the record before `offset`.
    pub(crate) last_epoch: LeaderEpoch,
    /// The follower's log start offset.
    pub(crate) log_start: Offset,
    pub(crate) bytes_max: i32,
}

impl FetchParams {
    fn of(partition: &FetchPartition) -> FetchParams {
        FetchParams {
            offset: Offset(partition.fetch_offset),
            leader_epoch: LeaderEpoch(partition.current_leader_epoch).max(LeaderEpoch::NONE),
            last_epoch: LeaderEpoch(partition.last_fetched_epoch).max(LeaderEpoch::NONE),
            log_start: Offset(partition.log_start_offset),
            bytes_max: partition.partition_max_bytes,
        }
    }
}

/// One partition that a fetch must read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartitionRequest {
    /// Its number in the session if that is a follower's, and otherwise its position in the fetch.
    pub(crate) number: usize,
    pub(crate) key: Key,
    pub(crate) params: FetchParams,
}

/// A fetch whose session has been resolved.
#[derive(Debug)]
pub(crate) struct SessionFetch {
    pub(crate) context: SessionContext,
    pub(crate) requests: Vec<PartitionRequest>,
    /// The changes that its partitions report, by number. They keep reporting until the session's next fetch.
    pub(crate) changes: Arc<Changes>,
}

/// The fetch parameters of a partition, and its response.
pub(crate) struct PartitionResult {
    pub(crate) key: Key,
    pub(crate) params: FetchParams,
    pub(crate) response: PartitionResponse,
}

/// How a request relates to a session.
#[derive(Debug)]
pub(crate) enum SessionContext {
    /// The request uses no session.
    Sessionless,
    /// A session is created with the response, if the cache has space.
    Full { follower: Option<Follower>, has_topic_ids: bool },
    /// The request continues a session, which must still have this epoch when the response is sent.
    Incremental { id: i32, session: Arc<Mutex<Session>>, epoch: i32 },
}

impl SessionContext {
    /// True if the fetcher has a session and was last sent a different high watermark for this partition.
    pub(crate) fn is_new_high_watermark(&self, key: &Key, high_watermark: i64) -> bool {
        match self {
            SessionContext::Sessionless | SessionContext::Full { .. } => false,
            SessionContext::Incremental { session, .. } => session.lock().is_new_high_watermark(key, high_watermark),
        }
    }

    /// The request for the partition with this number, which was skipped because it had not changed.
    pub(crate) fn request_for(&self, number: usize) -> Option<PartitionRequest> {
        match self {
            SessionContext::Sessionless | SessionContext::Full { .. } => None,
            SessionContext::Incremental { session, .. } => session.lock().request_for(number),
        }
    }

    /// True if the fetch also waits for partitions that it did not have to read.
    pub(crate) fn keeps_partitions(&self) -> bool {
        matches!(self, SessionContext::Incremental { .. })
    }
}

/// The node's cache of fetch sessions.
pub(crate) struct FetchSessions {
    planted: Planted,
    /// `max.incremental.fetch.session.cache.slots`
    slots_max: usize,
    scan_interval: Duration,
    slots: Mutex<Slots>,
}

#[derive(Default)]
struct Slots {
    by_id: SortedMap<i32, Slot>,
    /// The total of all sessions.
    partitions: usize,
}

/// A session, and the values that decide whether it is evicted.
struct Slot {
    is_follower: bool,
    size: usize,
    created: Time,
    used: Time,
    session: Arc<Mutex<Session>>,
}

impl FetchSessions {
    /// `lag_max` is the time after which a follower that has not fetched falls out of sync.
    pub(crate) fn new(slots_max: usize, lag_max: Duration, planted: Planted) -> FetchSessions {
        let scan_interval = SCAN_INTERVAL_MAX.min(lag_max / SCANS_BEFORE_LAG);
        FetchSessions { planted, slots_max, scan_interval, slots: Mutex::default() }
    }

    /// Applies `request` to its session, and returns the partitions that must be read.
    ///
    /// # Errors
    /// `FetchSessionIdNotFound`; `InvalidFetchSessionEpoch`; `FetchSessionTopicIdError` if the request uses topic names
    /// and its session uses topic ids, or the reverse.
    pub(crate) fn begin(
        &self,
        now: Time,
        version: i16,
        request: &FetchRequest,
        follower: Option<Follower>,
    ) -> Result<SessionFetch, ErrorCode> {
        let has_topic_ids = TOPIC_IDS_SINCE <= version;
        let (id, epoch) = (request.session_id, request.session_epoch);
        if epoch == FIRST_EPOCH || epoch == LAST_EPOCH {
            if id != NO_SESSION {
                self.slots.lock().remove(id);
            }
            let is_last = epoch == LAST_EPOCH;
            let context =
                if is_last { SessionContext::Sessionless } else { SessionContext::Full { follower, has_topic_ids } };
            let requests = full_requests(named(request, has_topic_ids));
            return Ok(SessionFetch { context, requests, changes: Arc::default() });
        }
        let slots = &mut *self.slots.lock();
        let Some(slot) = slots.by_id.get_mut(&id) else {
            model::reached!("a fetch went on with a session that is not kept");
            return Err(ErrorCode::FetchSessionIdNotFound);
        };
        let shared = slot.session.clone();
        let mut session = shared.lock();
        if session.epoch != epoch {
            model::reached!("a fetch had another epoch than its session");
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.has_topic_ids != has_topic_ids {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        session.begin(now, follower, self.scan_interval);
        session.update(named(request, has_topic_ids));
        session.forget(forgotten(request, has_topic_ids));
        slots.partitions = slots.partitions + session.len() - slot.size;
        slot.size = session.len();
        slot.used = now;
        if session.len() == 0 {
            slots.remove(id);
            return Ok(SessionFetch {
                context: SessionContext::Sessionless,
                requests: Vec::new(),
                changes: Arc::default(),
            });
        }
        if PARTITIONS_MAX < slots.partitions {
            slots.remove(id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        session.epoch = next_epoch(epoch);
        let (requests, changes, epoch) =
            (session.requests(self.planted), session.changes().unwrap_or_default(), session.epoch);
        drop(session);
        Ok(SessionFetch { context: SessionContext::Incremental { id, session: shared, epoch }, requests, changes })
    }

    /// Updates the session, and keeps in `results` only what must be sent. Returns the session id for the response.
    ///
    /// # Errors
    /// `InvalidFetchSessionEpoch` and the session id, if another request of the session has arrived in the meantime.
    pub(crate) fn end(
        &self,
        now: Time,
        context: &SessionContext,
        results: &mut Vec<PartitionResult>,
        entropy: impl FnMut() -> u64,
    ) -> Result<i32, (ErrorCode, i32)> {
        match context {
            SessionContext::Sessionless => Ok(NO_SESSION),
            SessionContext::Full { follower, has_topic_ids } => {
                let (slots, is_follower) = (&mut *self.slots.lock(), follower.is_some());
                if !slots.make_space(now, is_follower, results.len(), self.slots_max) {
                    model::reached!("no fetch session was begun for want of room");
                    return Ok(NO_SESSION);
                }
                let session = Session::new(next_epoch(FIRST_EPOCH), *has_topic_ids, *follower, results);
                let (id, size) = (slots.free_id(entropy), session.len());
                slots.partitions += size;
                let session = Arc::new(Mutex::new(session));
                slots.by_id.insert(id, Slot { is_follower, size, created: now, used: now, session });
                Ok(id)
            }
            SessionContext::Incremental { id, session, epoch } => {
                let mut session = session.lock();
                if session.epoch != *epoch {
                    model::reached!("a fetch was overtaken by the next of its session");
                    return Err((ErrorCode::InvalidFetchSessionEpoch, *id));
                }
                session.retain_changed(results);
                Ok(*id)
            }
        }
    }

    /// Drops every session, as a restart would.
    pub(crate) fn clear(&self) {
        *self.slots.lock() = Slots::default();
    }
}

impl Slots {
    fn remove(&mut self, id: i32) {
        if let Some(slot) = self.by_id.remove(&id) {
            self.partitions -= slot.size;
        }
    }

    /// True if a session of `size` partitions fits, if necessary by evicting another. An unused session is evicted
    /// first. Otherwise a follower's session evicts a consumer's, and a larger one evicts a smaller one that is old
    /// enough.
    fn make_space(&mut self, now: Time, is_follower: bool, size: usize, slots_max: usize) -> bool {
        if PARTITIONS_MAX < self.partitions + size {
            return false;
        }
        if self.by_id.len() < slots_max {
            return true;
        }
        let is_old = |time: Time| EVICTION_AGE < now.since(time);
        let idle = self.by_id.iter().min_by_key(|(_, slot)| slot.used).filter(|(_, slot)| is_old(slot.used));
        let evicted = idle.map(|(&id, _)| id).or_else(|| {
            let is_evictable = |slot: &Slot| is_old(slot.created) || (is_follower && !slot.is_follower);
            let priority = |id: i32, slot: &Slot| (slot.is_follower, slot.size, id);
            let slots = self.by_id.iter().filter(|(_, slot)| is_evictable(slot)).map(|(&id, slot)| priority(id, slot));
            slots.min().filter(|least| *least <= (is_follower, size, NO_SESSION)).map(|(_, _, id)| id)
        });
        if let Some(id) = evicted {
            model::reached!("a fetch session made room for another");
            self.remove(id);
        }
        evicted.is_some()
    }

    /// A random positive id that is not in use.
    fn free_id(&self, mut entropy: impl FnMut() -> u64) -> i32 {
        loop {
            let id = (entropy() >> 33) as i32;
            if id != NO_SESSION && !self.by_id.contains_key(&id) {
                return id;
            }
        }
    }
}

fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

/// A partition that a request names twice is read once, in its first position and with its last parameters.
fn full_requests(named: impl Iterator<Item = (Key, FetchParams)>) -> Vec<PartitionRequest> {
    let (mut requests, mut numbers) = (Vec::<PartitionRequest>::new(), SortedMap::new());
    for (key, params) in named {
        let number = *numbers.entry(key.clone()).or_insert(requests.len());
        match requests.get_mut(number) {
            Some(earlier) => earlier.params = params,
            None => requests.push(PartitionRequest { number, key, params }),
        }
    }
    requests
}

fn named(request: &FetchRequest, has_topic_ids: bool) -> impl Iterator<Item = (Key, FetchParams)> {
    request.topics.iter().flat_map(move |topic| {
        let name = if has_topic_ids { Topic::Id(topic_id(topic.topic_id)) } else { Topic::Name(topic.topic.clone()) };
        let key = move |index| Key { topic: name.clone(), index };
        topic.partitions.iter().map(move |partition| (key(partition.partition), FetchParams::of(partition)))
    })
}

fn forgotten(request: &FetchRequest, has_topic_ids: bool) -> impl Iterator<Item = Key> {
    request.forgotten_topics_data.iter().flat_map(move |topic| {
        let name = if has_topic_ids { Topic::Id(topic_id(topic.topic_id)) } else { Topic::Name(topic.topic.clone()) };
        topic.partitions.iter().map(move |&index| Key { topic: name.clone(), index })
    })
}

#[cfg(test)]
mod tests;
