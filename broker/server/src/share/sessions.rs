//! Share sessions: the partitions that a member fetches from this broker, and the epoch of its next request.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use host::Host;
use model::PartitionId;
use model::sorted::SortedMap;
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::share::{CLOSING_EPOCH, OPENING_EPOCH, next_session_epoch};
use roles::group::Name;

use super::Lease;

/// Partitions in all sessions together, because a client can name any number of them.
const PARTITIONS_MAX: usize = 200_000;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    pub(crate) group: Name,
    pub(crate) id: Name,
}

pub(crate) struct Sessions<H: Host> {
    sessions_max: usize,
    connections: AtomicU64,
    table: Mutex<Table<H>>,
}

struct Table<H: Host> {
    sessions: SortedMap<Member, Session<H>>,
    partitions: usize,
}

struct Session<H: Host> {
    connection: u64,
    epoch: i32,
    partitions: SortedMap<PartitionId, Arc<SessionPartition<H>>>,
    alive: Arc<()>,
}

pub(crate) struct SessionPartition<H: Host> {
    pub(crate) id: PartitionId,
    pub(crate) lease: Mutex<Option<Lease<H>>>,
    /// The next response includes it even without records, because it was added or had an error.
    pub(crate) must_respond: AtomicBool,
}

/// A session as one request has left it.
pub(crate) struct SessionView<H: Host> {
    pub(crate) partitions: Vec<Arc<SessionPartition<H>>>,
    alive: Weak<()>,
}

impl<H: Host> SessionView<H> {
    pub(crate) fn is_open(&self) -> bool {
        0 < self.alive.strong_count()
    }
}

impl<H: Host> Sessions<H> {
    pub(super) fn new(sessions_max: usize) -> Sessions<H> {
        let table = Mutex::new(Table { sessions: SortedMap::new(), partitions: 0 });
        Sessions { sessions_max, connections: AtomicU64::new(0), table }
    }

    pub(crate) fn new_connection_id(&self) -> u64 {
        self.connections.fetch_add(1, Ordering::Relaxed)
    }

    /// Replaces the member's session with an empty one. As in Kafka, the member keeps its records.
    pub(crate) fn open(&self, member: &Member, connection: u64) -> Result<(), ErrorCode> {
        self.remove(member);
        let sessions = &mut self.table.lock().sessions;
        if self.sessions_max <= sessions.len() {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        let session = Session { connection, epoch: OPENING_EPOCH, partitions: SortedMap::new(), alive: Arc::default() };
        sessions.insert(member.clone(), session);
        Ok(())
    }

    /// Checks the epoch of a request, and applies its changes.
    pub(crate) fn advance(
        &self,
        member: &Member,
        epoch: i32,
        added: &[PartitionId],
        forgotten: &[PartitionId],
    ) -> Result<SessionView<H>, ErrorCode> {
        let Table { sessions, partitions: total } = &mut *self.table.lock();
        let session = sessions.get_mut(member).ok_or(ErrorCode::ShareSessionNotFound)?;
        let alive = Arc::downgrade(&session.alive);
        if epoch == CLOSING_EPOCH {
            return Ok(SessionView { partitions: Vec::new(), alive });
        }
        if epoch != session.epoch {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        if PARTITIONS_MAX < *total + added.iter().filter(|id| !session.partitions.contains_key(id)).count() {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        session.epoch = next_session_epoch(epoch);
        *total -= session.partitions.len();
        for &id in added {
            let new = || {
                SessionPartition { id, lease: Mutex::new(None), must_respond: (epoch != OPENING_EPOCH).into() }.into()
            };
            session.partitions.entry(id).or_insert_with(new);
        }
        forgotten.iter().for_each(|id| _ = session.partitions.remove(id));
        *total += session.partitions.len();
        Ok(SessionView { partitions: session.partitions.values().cloned().collect(), alive })
    }

    pub(super) fn remove(&self, member: &Member) {
        let Table { sessions, partitions } = &mut *self.table.lock();
        *partitions -= sessions.remove(member).map_or(0, |session| session.partitions.len());
    }

    pub(super) fn remove_of_connection(&self, connection: u64) -> Vec<Member> {
        let Table { sessions, partitions } = &mut *self.table.lock();
        let removed = sessions.extract_if(.., |_, session| session.connection == connection);
        removed.inspect(|(_, session)| *partitions -= session.partitions.len()).map(|(member, _)| member).collect()
    }
}
