//! A consumer with manually assigned partitions and positions. It spawns no task.
//!
//! One fetch is in flight per broker. Connection attempts and offset lookups run concurrently, so an unreachable broker
//! does not block the others. Requests stay in flight between polls, so a poll may find an old response. It is dropped
//! if the position has moved since.

mod background;
mod fetch;
mod positions;

use std::time::Duration;

use host::Host;
use model::sorted::SortedMap;
use model::{BrokerId, Endpoint, LeaderEpoch, Offset, Time, Timestamp};
use protocol::records::{DecodeError, StoredRecord};
use thiserror::Error;

use crate::backoff::Backoff;
use crate::{ClientConfig, ClientError, Cluster, TopicPartition};
use background::BackgroundTasks;
use fetch::{Link, Session};
pub(crate) use positions::look_up_once;

/// Where to read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// The oldest record that is still there.
    Earliest,
    /// Only what is written from now on.
    Latest,
    /// The first record whose timestamp is this or later; the end if there is none.
    Time(Timestamp),
    /// The first record at or after this offset.
    Offset(Offset),
}

/// What to do with a position that the log does not have (any more).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutOfRange {
    /// Continue at the log start offset.
    Earliest,
    /// Continue at the end of the log, skipping the records before it.
    Latest,
    /// Return an error from `poll`, so that the caller can seek. A group member without a committed offset gets it
    /// too, with the position -1.
    Fail,
}

/// Which records of transactions are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// All records, including those of open and aborted transactions.
    ReadUncommitted,
    /// Skips aborted transactions, and stops before the first open one.
    ReadCommitted,
}

/// How a consumer fetches. Names are those of Kafka's consumer configuration.
#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    /// Bootstrap servers, timeouts and security.
    pub client: ClientConfig,
    /// `auto.offset.reset`
    pub out_of_range: OutOfRange,
    /// `isolation.level`
    pub isolation: Isolation,
    /// `fetch.max.wait.ms`: how long a broker may hold a fetch that finds too little.
    pub fetch_wait_max: Duration,
    /// `fetch.min.bytes`
    pub fetch_bytes_min: i32,
    /// `fetch.max.bytes`
    pub fetch_bytes_max: i32,
    /// `max.partition.fetch.bytes`
    pub partition_bytes_max: i32,
}

impl ConsumerConfig {
    /// Defaults as in Java, except for [`OutOfRange::Earliest`] and [`Isolation::ReadCommitted`].
    pub fn new(client: ClientConfig) -> ConsumerConfig {
        ConsumerConfig {
            client,
            out_of_range: OutOfRange::Earliest,
            isolation: Isolation::ReadCommitted,
            fetch_wait_max: Duration::from_millis(500),
            fetch_bytes_min: 1,
            fetch_bytes_max: 50 << 20,
            partition_bytes_max: 1 << 20,
        }
    }
}

/// One or more records of a partition, in order. Offsets may have gaps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Polled {
    /// The partition that the records were read from.
    pub partition: TopicPartition,
    /// In offset order, without transaction markers.
    pub records: Vec<StoredRecord>,
    /// Records below it are committed.
    pub high_watermark: Offset,
}

/// An error from a poll. Records of other partitions are kept for the next poll.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum ConsumeError {
    /// The log does not have `position`, and the policy is [`OutOfRange::Fail`]. Seek to a valid offset.
    #[error("offset {} is out of range for {partition}: seek to a valid offset", position.0)]
    OutOfRange { partition: TopicPartition, position: Offset },
    /// An unclean election discarded consumed records from `agreed` on, and their offsets may have been reused. The
    /// consumer continues from `agreed` (KIP-320).
    #[error("log truncation detected for {partition}: the consumer is at offset {}, but the log diverges at offset {} \
         after an unclean leader election", position.0, agreed.0)]
    Truncated { partition: TopicPartition, position: Offset, agreed: Offset },
    /// The batch at `position` cannot be decoded.
    #[error("{partition} at offset {}: {error}", position.0)]
    Corrupt { partition: TopicPartition, position: Offset, error: DecodeError },
    /// A request for `partition` failed in a way that a retry cannot fix, such as a missing permission.
    #[error("{partition}: {error}")]
    Partition { partition: TopicPartition, error: ClientError },
    /// A failure that is not specific to one partition.
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// An assigned partition.
#[derive(Debug)]
struct Assigned {
    position: Position,
    /// Leader epoch of the last record read before `position`, or `NONE`.
    last_epoch: LeaderEpoch,
    /// An offset that was out of range. The consumer still resumes there if another leader has it.
    lost: Option<Offset>,
    /// The preferred read replica, and when it expires (KIP-392).
    reader: Option<(BrokerId, Time)>,
    /// Fetch only from the leader until then, because a follower failed.
    by_leader_until: Time,
    /// No attempt before this.
    retry_at: Time,
    is_paused: bool,
}

impl Assigned {
    fn at(position: Position) -> Assigned {
        Assigned {
            position,
            last_epoch: LeaderEpoch::NONE,
            lost: None,
            reader: None,
            by_leader_until: Time::ZERO,
            retry_at: Time::ZERO,
            is_paused: false,
        }
    }

    /// The offset lookup that must precede the next fetch, if any.
    fn sought(&self) -> Option<Sought> {
        let word = match self.position {
            Position::Offset(_) => return None,
            word => word,
        };
        Some(Sought { word, lost: self.lost })
    }
}

/// A symbolic position to look up, and the out-of-range offset that it replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sought {
    word: Position,
    lost: Option<Offset>,
}

/// Reads records. Dropping it cancels all its requests.
pub struct Consumer<H: Host> {
    host: H,
    config: ConsumerConfig,
    cluster: Cluster<H>,
    assigned: SortedMap<TopicPartition, Assigned>,
    links: SortedMap<Endpoint, Link<H>>,
    /// Sessions outlive connections, so that a new connection closes the old session on the broker.
    sessions: SortedMap<Endpoint, Session>,
    background: BackgroundTasks<H>,
    /// Results not yet returned to the caller.
    found: Vec<Result<Polled, ConsumeError>>,
    backoff: Backoff,
    refresh_needed: bool,
    refresh_at: Time,
    /// When it last worked on its requests.
    advanced_at: Option<Time>,
    /// Only if it imitates Java.
    metadata_expires_at: Option<Time>,
    poll_records_max: Option<usize>,
}

impl<H: Host> Consumer<H> {
    /// Reads nothing until partitions are [assigned](Consumer::assign).
    pub fn new(host: H, config: ConsumerConfig) -> Consumer<H> {
        let cluster = Cluster::new(host.clone(), config.client.clone());
        Consumer {
            host,
            config,
            backoff: cluster.backoff(),
            cluster,
            assigned: SortedMap::new(),
            links: SortedMap::new(),
            sessions: SortedMap::new(),
            background: BackgroundTasks::default(),
            found: Vec::new(),
            refresh_needed: false,
            refresh_at: Time::ZERO,
            advanced_at: None,
            metadata_expires_at: None,
            poll_records_max: None,
        }
    }

    /// For the simulator, before the first poll: it behaves as Kafka's Java consumer does.
    #[doc(hidden)]
    pub fn imitate_java(&mut self) {
        self.cluster.imitate_java();
        self.metadata_expires_at = Some(self.host.now() + self.config.client.metadata_age_max);
    }

    pub(crate) fn limit_polls(&mut self, records: usize) {
        self.poll_records_max = Some(records.max(1));
    }

    /// Replaces the assignment. Every partition starts at its given position, even if it was already assigned.
    pub fn assign(&mut self, partitions: impl IntoIterator<Item = (TopicPartition, Position)>) {
        self.assigned =
            partitions.into_iter().map(|(partition, position)| (partition, Assigned::at(position))).collect();
        self.found.clear();
    }

    /// Unassigns `gone` and assigns `new`. Other partitions keep their positions.
    pub(crate) fn change(&mut self, gone: &[TopicPartition], new: Vec<(TopicPartition, Position)>) {
        self.assigned.retain(|partition, _| !gone.contains(partition));
        self.found.retain(|found| !matches!(found, Ok(polled) if gone.contains(&polled.partition)));
        self.assigned.extend(new.into_iter().map(|(partition, position)| (partition, Assigned::at(position))));
    }

    /// Lets the next fetch detect that the log was truncated below a position which was committed in `epoch`.
    pub(crate) fn validate_position(&mut self, partition: &TopicPartition, epoch: LeaderEpoch) {
        if let Some(assigned) = self.assigned.get_mut(partition) {
            assigned.last_epoch = epoch;
        }
    }

    /// Reads nothing more of a partition until it is resumed. False if it is not assigned.
    pub fn pause(&mut self, partition: &TopicPartition) -> bool {
        let Some(assigned) = self.assigned.get_mut(partition) else { return false };
        assigned.is_paused = true;
        // Drop the buffered records; they are fetched again after `resume`.
        let of_partition = |found: &Result<Polled, ConsumeError>| match found {
            Ok(polled) if polled.partition == *partition => polled.records.first().map(|first| first.offset),
            _ => None,
        };
        if let Some(first) = self.found.iter().find_map(of_partition) {
            assigned.position = Position::Offset(first);
            assigned.last_epoch = LeaderEpoch::NONE;
            self.found.retain(|found| of_partition(found).is_none());
        }
        true
    }

    /// Resumes a paused partition. False if it is not assigned.
    pub fn resume(&mut self, partition: &TopicPartition) -> bool {
        let assigned = self.assigned.get_mut(partition);
        assigned.map(|assigned| assigned.is_paused = false).is_some()
    }

    /// The offset below which all records were returned to the caller. `None` while the position is unresolved, or
    /// records are buffered behind an error.
    pub(crate) fn given(&self, partition: &TopicPartition) -> Option<Offset> {
        match self.found.iter().flatten().find(|polled| polled.partition == *partition) {
            Some(buffered) => self.poll_records_max.and(buffered.records.first()).map(|first| first.offset),
            None => self.position(partition),
        }
    }

    pub(crate) fn cluster(&self) -> &Cluster<H> {
        &self.cluster
    }

    /// Moves a partition's position. False if it is not assigned.
    pub fn seek(&mut self, partition: &TopicPartition, position: Position) -> bool {
        let Some(assigned) = self.assigned.get_mut(partition) else { return false };
        *assigned = Assigned { is_paused: assigned.is_paused, ..Assigned::at(position) };
        self.found.retain(|found| !matches!(found, Ok(polled) if polled.partition == *partition));
        true
    }

    /// The next offset to fetch from an assigned partition. `None` until a symbolic position is resolved.
    pub fn position(&self, partition: &TopicPartition) -> Option<Offset> {
        match self.assigned.get(partition)?.position {
            Position::Offset(offset) => Some(offset),
            Position::Earliest | Position::Latest | Position::Time(_) => None,
        }
    }

    /// The assigned partitions, in order.
    pub fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.assigned.keys()
    }

    /// Waits up to `wait_max` for records, which count as consumed once returned. Retries silently when brokers are
    /// unreachable or leaders change.
    ///
    /// # Errors
    /// See [`ConsumeError`]; the consumer goes on at the next poll.
    ///
    /// # Cancel safety
    /// Dropping the future, as `select!` does, loses no records: a later poll returns them.
    pub async fn poll(&mut self, wait_max: Duration) -> Result<Vec<Polled>, ConsumeError> {
        let deadline = self.host.now() + wait_max;
        if let Some(expires_at) = self.metadata_expires_at.as_mut().filter(|at| **at <= self.host.now()) {
            (*expires_at, self.refresh_needed) = (self.host.now() + self.config.client.metadata_age_max, true);
        }
        self.recover_from_pause(deadline).await;
        loop {
            if !self.found.is_empty() {
                return self.give();
            }
            self.advance(deadline).await;
            if self.found.is_empty() && deadline <= self.host.now() {
                return Ok(Vec::new());
            }
        }
    }

    /// Returns the buffered records up to the first error, or the error itself if it comes first.
    fn give(&mut self) -> Result<Vec<Polled>, ConsumeError> {
        if matches!(self.found.first(), Some(Err(_))) {
            return self.found.remove(0).map(|polled| vec![polled]);
        }
        let (mut whole, mut room, mut part) = (0, self.poll_records_max.unwrap_or(usize::MAX), None);
        while let Some(Ok(polled)) = self.found.get_mut(whole).filter(|_| 0 < room) {
            if room < polled.records.len() {
                let (partition, records) = (polled.partition.clone(), polled.records.drain(..room).collect());
                part = Some(Ok(Polled { partition, records, high_watermark: polled.high_watermark }));
                break;
            }
            (whole, room) = (whole + 1, room - polled.records.len());
        }
        self.found.drain(..whole).chain(part).collect()
    }

    /// Backs off on `partition`, schedules a metadata refresh, and falls back to the leader.
    fn hold_off(&mut self, partition: &TopicPartition) {
        let pause = self.backoff.next(self.host.entropy());
        self.refresh_needed = true;
        if let Some(assigned) = self.assigned.get_mut(partition) {
            let now = self.host.now();
            assigned.retry_at = now + pause;
            if assigned.reader.take().is_some() {
                model::reached!("a consumer went back from a follower to the leader");
                assigned.by_leader_until = now + 2 * self.config.client.retry_backoff_max;
            }
        }
    }
}
