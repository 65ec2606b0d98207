//! Reads the log for a share fetch, and acquires what it finds.
//!
//! Unlike a consumer's fetch, this needs the header of every batch, so the records pass through memory.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use host::{Host, on_disk, timeout};
use model::sorted::SortedSet;
use model::{BatchHeader, Bug, LeaderEpoch, Offset, ProducerId, ShareStep, Time, batches};
use protocol::ErrorCode;
use roles::group::Name;
use roles::replica::{ConsumerFetch, Refusal};
use roles::share::{Acquired, Demand, LogBatch};
use storage::{ReadLimits, Records};

use super::leader::Active;
use super::{Lease, Shares};
use crate::memory::{Charge, Need, UNCHARGED_BYTES};
use crate::replication::partition::{Backlog, Isolation, PartitionError, Read, Watcher};

/// The size of a read while the size of the records is unknown, and the least that is read afterwards.
const FIRST_READ_BYTES: usize = 1 << 20;
const READ_BYTES_MIN: usize = 16 << 10;
/// Reads in a row that find nothing to deliver, as in a long aborted transaction, before the fetch pauses.
const EMPTY_READS_MAX: usize = 64;
const PAUSE: Duration = Duration::from_millis(1);

/// What one fetch wants of one partition.
pub(crate) struct ShareRead<'a> {
    pub(crate) member: &'a Name,
    pub(crate) records_max: i64,
    pub(crate) takes_whole_batches: bool,
    pub(crate) lock_duration: Duration,
    pub(crate) isolation: Isolation,
    pub(crate) bytes_max: usize,
    /// The record bytes that the response has so far. Without any, one batch may exceed the limits (KIP-74).
    pub(crate) response_bytes: usize,
    pub(crate) response_charge: &'a Charge,
    pub(crate) deadline: Time,
    pub(crate) watcher: Watcher<'a>,
}

impl ShareRead<'_> {
    /// Valid only until the next await, since other fetches take memory meanwhile.
    fn memory_bytes_max(&self) -> usize {
        self.response_charge.fetch_bytes_max().saturating_sub(self.response_bytes)
    }
}

/// Acquired offsets, and the batches that contain them.
#[derive(Default)]
pub(crate) struct Delivery {
    pub(crate) acquired: Vec<Acquired>,
    pub(crate) records: Bytes,
    /// Memory that was reserved to read the records from their file. The response takes it over.
    pub(crate) charge: Option<Charge>,
}

impl<H: Host> Shares<H> {
    /// Acquires records. If there are none, the watcher is woken when that may have changed.
    pub(crate) async fn acquire(&self, lease: &Lease<H>, read: &ShareRead<'_>) -> Result<Delivery, ErrorCode> {
        let leader = &lease.leader;
        let mut record_bytes = leader.reading.lock().await;
        let records = read.records_max.min(self.limits(&leader.key.group).locks) as usize;
        for _ in 0..EMPTY_READS_MAX {
            // Half as much again, because a read ends before the batch that crosses its limit.
            let wanted = record_bytes.map_or(FIRST_READ_BYTES, |bytes| bytes * records * 3 / 2 + READ_BYTES_MIN);
            let memory_bytes_max = read.memory_bytes_max();
            let allowed = read.bytes_max.min(memory_bytes_max);
            let limits = ReadLimits { bytes_max: wanted.min(allowed).max(1), memory_bytes_max };
            let found = self.read_log(lease, read, limits)?;
            let found = found.filter(|(_, found)| read.response_bytes == 0 || found.records.len() <= allowed);
            let Some((from, Read { records, aborted, .. })) = found else { return Ok(Delivery::default()) };
            let Some((bytes, charge)) = self.load(lease, read, from, records).await? else {
                return Ok(Delivery::default());
            };
            let hides_aborted = !aborted.is_empty() && !leader.host.planted().has(Bug::ShareAbortedDelivered);
            let (log_batches, positions) = classify(&bytes, if hides_aborted { aborted } else { Vec::new() });
            let offsets: i64 = log_batches.iter().map(|batch| batch.offsets.end.0 - batch.offsets.start.0).sum();
            *record_bytes = Some(bytes.len().div_ceil(offsets.max(1) as usize));
            let acquired = leader.with(|active, now| lease.lock(active, now, read, (from, &log_batches)))?;
            if let Some(acquired) = acquired.filter(|acquired| !acquired.is_empty()) {
                let records = containing(&acquired, &bytes, log_batches.iter().zip(positions));
                leader.partition.traffic.bytes_out.add(records.len() as u64);
                return Ok(Delivery { acquired, records, charge });
            }
        }
        leader.host.sleep(PAUSE).await;
        read.watcher.changes.notify(read.watcher.number, true);
        Ok(Delivery::default())
    }

    /// The bytes from the first available record on, counted up to the watcher's minimum. Nothing is acquired.
    pub(crate) fn available_bytes(&self, lease: &Lease<H>, read: &ShareRead<'_>) -> Result<usize, ErrorCode> {
        let bytes_min = read.watcher.bytes_min;
        let found = self.read_log(lease, read, ReadLimits { bytes_max: bytes_min, memory_bytes_max: 0 })?;
        Ok(found.map_or(0, |(_, found)| if found.backlog == Backlog::None { found.records.len() } else { bytes_min }))
    }

    /// The first offset that can be acquired, and the batches from there.
    fn read_log(
        &self,
        lease: &Lease<H>,
        read: &ShareRead<'_>,
        limits: ReadLimits,
    ) -> Result<Option<(Offset, Read)>, ErrorCode> {
        let leader = &lease.leader;
        leader.watch(read.watcher);
        leader.check_open()?;
        let log_start = leader.partition.log_start();
        let next = leader.with(|Active { role, start_version, .. }, _| {
            role.skip_to(log_start);
            role.next_offset().filter(|_| role.is_stored(lease.valid_from.max(*start_version)))
        });
        let Some(offset) = next?.flatten() else { return Ok(None) };
        let fetch = ConsumerFetch { leader_epoch: leader.epoch, offset, last_epoch: LeaderEpoch::NONE };
        match leader.partition.read(fetch, read.isolation, limits, Some(read.watcher)) {
            Ok(found) => Ok((!found.records.is_empty()).then_some((offset, found))),
            // The log start has just moved, or the group was reset to an offset that the log has not reached.
            Err(PartitionError::Refused(Refusal::OffsetOutOfRange)) => Ok(None),
            Err(error) => Err(self.on_log_error(lease, &error)),
        }
    }

    /// Brings records into memory. `None` if the memory budget has no space for them in time.
    async fn load(
        &self,
        lease: &Lease<H>,
        read: &ShareRead<'_>,
        from: Offset,
        records: Records,
    ) -> Result<Option<(Bytes, Option<Charge>)>, ErrorCode> {
        let (leader, length) = (&lease.leader, records.len());
        let range = match records {
            Records::InMemory(bytes) => return Ok(Some((bytes, None))),
            Records::InFile(range) => range,
        };
        let account = read.response_charge.account();
        let charge = match (read.memory_bytes_max() < length).then(|| account.take(Need::at_once(length))) {
            None => account.charge(length.saturating_sub(UNCHARGED_BYTES)),
            Some(Ok(charge)) => charge,
            Some(Err(mut waiting)) => {
                let granted = timeout(&leader.host, read.deadline.since(leader.host.now()), waiting.granted()).await;
                let Ok(charge) = granted else { return Ok(None) };
                charge
            }
        };
        let directory = self.replicas.directories.path(leader.partition.directory());
        let verified = async move { range.read().ok().filter(|bytes| is_intact(bytes)) };
        if let Some(bytes) = on_disk(&leader.host, directory, verified).await {
            return Ok(Some((bytes, Some(charge))));
        }
        // The log's own checks classify the error.
        let checked = leader.partition.read_for_coordinator(leader.epoch, from, length, true);
        Err(checked.map_or_else(|error| self.on_log_error(lease, &error), |_| ErrorCode::KafkaStorageError))
    }

    /// Java's share consumer fails on most other error codes.
    fn on_log_error(&self, lease: &Lease<H>, error: &PartitionError) -> ErrorCode {
        self.replicas.handle_error(lease.leader.key.partition, error);
        if let PartitionError::Refused(_) = error {
            ErrorCode::NotLeaderOrFollower
        } else {
            ErrorCode::KafkaStorageError
        }
    }
}

impl<H: Host> Lease<H> {
    fn lock(
        &self,
        active: &mut Active,
        now: Time,
        read: &ShareRead<'_>,
        (from, batches): (Offset, &[LogBatch]),
    ) -> Vec<Acquired> {
        let &ShareRead { member, records_max, takes_whole_batches, .. } = read;
        let (until, read_committed) = (now + read.lock_duration, read.isolation == Isolation::ReadCommitted);
        let demand = Demand { member: member.clone(), records_max, takes_whole_batches, until };
        let acquired = active.role.acquire(&demand, from, batches);
        for Acquired { offsets, delivery_count } in acquired.iter().cloned() {
            let member = member.to_string();
            self.leader.witness(active, ShareStep::Acquired { member, offsets, delivery_count, until, read_committed });
        }
        self.leader.set_timer(active, until);
        acquired
    }
}

/// The checksum does not cover a batch's offset. A wrong one would look like a hole, whose offsets are archived.
fn is_intact(mut bytes: &[u8]) -> bool {
    let mut next = None;
    while let Ok(header) = BatchHeader::verify(bytes)
        && next.replace(header.end_offset()).is_none_or(|next| next == header.base_offset)
    {
        bytes = &bytes[header.size..];
    }
    bytes.is_empty()
}

/// The batches in `bytes`, and their positions. `aborted` has the first offset of each aborted transaction.
fn classify(bytes: &[u8], mut aborted: Vec<(ProducerId, Offset)>) -> (Vec<LogBatch>, Vec<Range<usize>>) {
    aborted.sort_by_key(|(_, first)| std::cmp::Reverse(*first));
    let (mut aborting, mut position) = (SortedSet::new(), 0);
    let classified = batches(bytes).map_while(Result::ok).map(|(header, _)| {
        while let Some((producer, _)) = aborted.pop_if(|(_, first)| *first < header.end_offset()) {
            aborting.insert(producer);
        }
        let producer = ProducerId(header.producer_id);
        if header.is_control() {
            aborting.remove(&producer);
        }
        let is_aborted = header.is_transactional() && aborting.contains(&producer);
        let is_deliverable = !(header.is_control() || header.is_emptied() || is_aborted);
        position += header.size;
        (
            LogBatch { offsets: header.base_offset..header.end_offset(), is_deliverable },
            position - header.size..position,
        )
    });
    classified.unzip()
}

/// The batches that have an acquired offset.
fn containing<'a>(
    acquired: &[Acquired],
    bytes: &Bytes,
    batches: impl Iterator<Item = (&'a LogBatch, Range<usize>)>,
) -> Bytes {
    let mut parts: Vec<Range<usize>> = Vec::new();
    for (LogBatch { offsets, .. }, position) in batches {
        let next = acquired.get(acquired.partition_point(|one| one.offsets.end <= offsets.start));
        match parts.last_mut() {
            _ if next.is_none_or(|next| offsets.end <= next.offsets.start) => {}
            Some(last) if last.end == position.start => last.end = position.end,
            _ => parts.push(position),
        }
    }
    match &parts[..] {
        // A small slice would keep the whole read in memory.
        [part] if bytes.len() <= 2 * part.len() => bytes.slice(part.clone()),
        _ => parts.into_iter().map(|part| &bytes[part]).collect::<Vec<_>>().concat().into(),
    }
}
