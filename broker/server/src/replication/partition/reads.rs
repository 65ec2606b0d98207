//! Reads from a partition: consumers read up to the high watermark, followers up to the log end offset.

use bytes::Bytes;
use host::{Disk, Host};
use model::{BrokerId, Offset, Planted, ProducerId};
use roles::replica::{ConsumerFetch, FollowerFetch, Input, LogView, Refusal};
use storage::{Log, RangeCheck, ReadLimits, Records, StorageError};

use super::remote::RemoteRead;
use super::watchers::{Change, Watcher, wake};
use super::{Partition, PartitionError, State};

/// What a read found.
pub(crate) struct Read {
    pub(crate) records: Records,
    pub(crate) high_watermark: Offset,
    pub(crate) log_start: Offset,
    /// Up to where all transactions are decided.
    pub(crate) stable_end: Offset,
    /// Aborted transactions among what is read, if the reader passes over them: producer and first offset.
    pub(crate) aborted: Vec<(ProducerId, Offset)>,
    /// The partition has nothing for the fetch, and will notify it when that changes.
    pub(crate) is_settled: bool,
    /// The leader needs the follower's next fetch to confirm its leadership, so this one must not wait.
    pub(crate) awaits_next_fetch: bool,
    pub(crate) backlog: Backlog,
    /// The producer state at the fetch offset, for a follower of a tiered partition whose log is empty. Without it, the
    /// follower would as leader write a retried batch again whose original is only in the object store.
    pub(crate) producers: Option<Bytes>,
    /// What remains to be done before `records` may be sent to a consumer.
    pub(crate) check: Option<RangeCheck>,
}

/// The tagged field of a partition in a Fetch response that has [`Read::producers`].
pub(crate) const PRODUCERS_TAG: i32 = 10_000;

/// The records that a consumer could read beyond those of one read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Backlog {
    #[default]
    None,
    /// The next batch did not fit into the read's limit.
    BeyondLimit,
    /// A read ends with its segment, so waiting would add nothing to it.
    InNextSegment,
}

/// What a consumer sees of transactions (`isolation.level`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Isolation {
    ReadUncommitted,
    /// Nothing that is undecided, and it passes over what was aborted.
    ReadCommitted,
}

impl Isolation {
    /// `None` for an unknown level.
    pub(crate) fn of_wire(level: i8) -> Option<Isolation> {
        match level {
            0 => Some(Isolation::ReadUncommitted),
            1 => Some(Isolation::ReadCommitted),
            _ => None,
        }
    }
}

impl<H: Host> Partition<H> {
    /// Reads committed batches for a consumer, as leader.
    pub(crate) fn read(
        &self,
        fetch: ConsumerFetch,
        isolation: Isolation,
        limits: ReadLimits,
        watcher: Option<Watcher<'_>>,
    ) -> Result<Read, PartitionError> {
        self.verified(|state| {
            let view = state.view(self.flush_policy);
            let below = state.with_client_view(view, |view| state.replica.admit_read(view, &fetch))?;
            self.read_committed(state, fetch.offset, below, isolation, limits, watcher)
        })
    }

    /// Reads committed batches for a consumer, as leader or as follower (KIP-392).
    pub(crate) fn read_from_any_replica(
        &self,
        fetch: ConsumerFetch,
        isolation: Isolation,
        limits: ReadLimits,
        watcher: Option<Watcher<'_>>,
    ) -> Result<Read, PartitionError> {
        self.verified(|state| {
            let view = state.view(self.flush_policy);
            let admit = |view: LogView<'_>| state.replica.admit_read_near(view, &fetch, state.leader_high_watermark);
            let below = state.with_client_view(view, admit)?;
            // A follower's metadata may not have the latest uploads.
            if fetch.offset < state.log.start() && !state.replica.is_leader() {
                return Err(Refusal::NotLeaderOrFollower.into());
            }
            self.read_committed(state, fetch.offset, below, isolation, limits, watcher)
        })
    }

    /// Reads under the lock, and verifies a file range outside it, so that producers do not wait for that.
    fn verified(&self, read: impl Fn(&mut State<H>) -> Result<Read, PartitionError>) -> Result<Read, PartitionError> {
        let first = read(&mut self.lock());
        match first {
            Ok(mut found) => {
                if found.check.take().is_none_or(RangeCheck::passes) {
                    return Ok(found);
                }
            }
            // The batches before a damaged header may be intact.
            Err(PartitionError::Storage(StorageError::Corrupt { .. })) => {}
            Err(error) => return Err(error),
        }
        model::reached!("a file range for a consumer was damaged");
        let mut state = self.lock();
        state.log.verify_ranges(true);
        let found = read(&mut state);
        state.log.verify_ranges(false);
        found
    }

    fn read_committed(
        &self,
        state: &mut State<H>,
        mut offset: Offset,
        below: Offset,
        isolation: Isolation,
        limits: ReadLimits,
        watcher: Option<Watcher<'_>>,
    ) -> Result<Read, PartitionError> {
        let below = match isolation {
            Isolation::ReadUncommitted => below,
            Isolation::ReadCommitted => self.last_stable_offset(&state.log, below),
        };
        let from_store = |state: &State<H>, records: Records, aborted| {
            let backlog = if records.is_empty() { Backlog::None } else { Backlog::InNextSegment };
            Read { aborted, backlog, ..found(state, records) }
        };
        if offset < state.log.start() && 0 < limits.bytes_max {
            // A new leader's high watermark may lag, but everything below its local log is committed.
            let start = state.log.start();
            match self.read_remote(state, offset..below.max(start), start, isolation, limits, watcher)? {
                RemoteRead::Records(records, aborted) => return Ok(from_store(state, records, aborted)),
                RemoteRead::Skipped => offset = start,
            }
        }
        let mut local_end = below;
        while let Some(gap) = state.uploaded_gap(offset..below, limits.bytes_max) {
            if offset < gap.start {
                model::reached!("a consumer's read ended before a local gap that was uploaded");
                local_end = gap.start;
                break;
            }
            if model::planted!(self.host.planted(), "uploaded-gap-skipped",
                missing: "A consumer gets records from the object store if their only local copy was damaged.",
                had: "Trial's broker", breaks: "consumers skip records that the log still has")
            {
                break;
            }
            match self.read_remote(state, offset..below, gap.end, isolation, limits, watcher)? {
                RemoteRead::Records(records, aborted) => return Ok(from_store(state, records, aborted)),
                RemoteRead::Skipped => offset = gap.end,
            }
        }
        let is_there = offset < below && 0 < limits.bytes_max;
        let (records, aborted) = match isolation {
            _ if !is_there => Default::default(),
            Isolation::ReadUncommitted => (state.log.read_records_to_check(offset, local_end, limits)?, Vec::new()),
            Isolation::ReadCommitted => self.read_with_aborted(&state.log, offset..local_end, limits)?,
        };
        let backlog = if is_there { backlog(&state.log, &records, offset, below)? } else { Backlog::None };
        let check = state.log.range_check(&records, offset)?;
        let read = Read { aborted, backlog, check, ..found(state, records) };
        // More is there for it once more is committed.
        let is_watched = state.fetches.watch_if_too_little(watcher, Change::Commit, &read);
        let is_settled = is_watched && below.max(state.log.start()) <= offset;
        Ok(Read { is_settled, ..read })
    }

    /// See [`Log::withheld`].
    pub(crate) fn withheld(&self) -> Option<StorageError> {
        self.lock().log.withheld()
    }

    /// True if every follower needs a batch that is damaged here. A leader that reopens its log forgets its proposals,
    /// so none may be outstanding.
    pub(crate) fn blocks_followers(&self) -> bool {
        let state = self.lock();
        state.blocked_followers_in.is_some_and(|epoch| state.replica.leads_alone(epoch))
    }

    /// The followers that have fetched since the first call.
    pub(crate) fn watch_fetches(&self) -> Vec<BrokerId> {
        self.lock().fetched_by.get_or_insert_default().iter().copied().collect()
    }

    /// The partition's offsets, without records.
    pub(crate) fn offsets(&self) -> Read {
        found(&self.lock(), Records::default())
    }

    /// The replica among `near` that the consumer should read from instead (KIP-392), and the offsets to return without
    /// records.
    pub(crate) fn preferred_read_replica(&self, fetch: ConsumerFetch, near: &[BrokerId]) -> Option<(BrokerId, Read)> {
        let state = self.lock();
        state.replica.admit_read(state.view(self.flush_policy), &fetch).ok()?;
        let reader = state.replica.nearer_reader(fetch.offset, near)?;
        Some((reader, found(&state, Records::default())))
    }

    /// Reads for a follower, and records its fetch position.
    pub(crate) fn read_for_follower(
        &self,
        fetch: FollowerFetch,
        is_active: bool,
        limits: ReadLimits,
        watcher: Option<Watcher<'_>>,
    ) -> Result<Read, PartitionError> {
        let mut state = self.lock();
        state.replica.set_active(fetch.replica, is_active);
        let fetch = state.compare_with_remote(fetch);
        if let Some(refusal) = self.step(&mut state, Input::Fetch(fetch))? {
            return Err(refusal.into());
        }
        if let Some(followers) = &mut state.fetched_by {
            followers.insert(fetch.replica);
        }
        // The fetch carried the follower's log start offset.
        wake(&mut state.start_watchers);
        read_to_end(&mut state, fetch, limits, watcher, self.host.planted())
    }

    /// Reads again for a follower's waiting fetch. Its position was recorded when it arrived, and only the next fetch
    /// updates that.
    pub(crate) fn read_again_for_follower(
        &self,
        fetch: FollowerFetch,
        limits: ReadLimits,
        watcher: Option<Watcher<'_>>,
    ) -> Result<Read, PartitionError> {
        let mut state = self.lock();
        state.replica.admit_fetch(state.view(self.flush_policy), &state.compare_with_remote(fetch))?;
        read_to_end(&mut state, fetch, limits, watcher, self.host.planted())
    }
}

/// What a read found, as the partition is now.
fn found<H: Host>(state: &State<H>, records: Records) -> Read {
    let (high_watermark, log_start) = (state.replica.high_watermark(), state.log_start());
    let stable_end = state.log.stable_end(high_watermark);
    Read {
        records,
        high_watermark,
        log_start,
        stable_end,
        aborted: Vec::new(),
        is_settled: false,
        awaits_next_fetch: false,
        backlog: Backlog::None,
        producers: None,
        check: None,
    }
}

/// What remains of `from..below` after `records`, which were read from there.
fn backlog<D: Disk>(log: &Log<D>, records: &Records, from: Offset, below: Offset) -> Result<Backlog, StorageError> {
    let next = log.offsets_of(records, from, below)?.end;
    Ok(if below <= next {
        Backlog::None
    } else if next < log.end_of_segment(next.plus(-1)) {
        Backlog::BeyondLimit
    } else {
        Backlog::InNextSegment
    })
}

/// A repair's placeholders go only to the follower with the longest log. Another one could take over with them while a
/// replica still has the records.
fn end_for_follower<H: Host>(state: &State<H>, offset: Offset, planted: Planted) -> Result<Offset, Refusal> {
    let end = state.log.end();
    match state.log.readable_below(offset, end) {
        Ok(below) => Ok(below),
        Err(_) if state.replica.do_followers_end_by(offset) => Ok(end),
        Err(_)
            if model::planted!(planted, "placeholder-replicated",
            missing: "A follower gets the placeholders of a repair only if no other replica may have their records.",
            had: "Trial's broker",
            breaks: "in-sync replicas differ, and consumers skip records that one of them has") =>
        {
            Ok(end)
        }
        Err(_) => {
            model::reached!("a follower waited for a replica that may have what its leader has lost");
            Err(Refusal::OffsetNotAvailable)
        }
    }
}

fn read_to_end<H: Host>(
    state: &mut State<H>,
    FollowerFetch { replica, offset, log_start, .. }: FollowerFetch,
    limits: ReadLimits,
    watcher: Option<Watcher<'_>>,
    planted: Planted,
) -> Result<Read, PartitionError> {
    let end = end_for_follower(state, offset, planted)?;
    let is_there = offset < end && 0 < limits.bytes_max;
    let records = if is_there { state.log.read_to_send_within(offset, end, limits) } else { Ok(Records::default()) };
    if matches!(records, Err(StorageError::Corrupt { .. }))
        && state.replica.do_followers_end_by(offset)
        && !model::planted!(planted, "damage-blocks-followers",
            missing: "The last in-sync replica repairs a damaged batch that none of its followers has.",
            had: "Trial's broker", breaks: "followers and consumers never get past that batch")
    {
        state.blocked_followers_in = Some(state.replica.leader_epoch());
    }
    let records = records?;
    let is_new = offset == log_start && Offset::ZERO < offset && state.is_tiered();
    let producers = if is_new { state.log.sequences_at(offset)?.map(Bytes::from) } else { None };
    let read = Read { log_start: state.log.start(), producers, ..found(state, records) };
    // More is there for it once the log grows.
    let is_watched = state.fetches.watch_if_too_little(watcher, Change::End, &read);
    let is_settled = is_watched && state.log.end() <= offset && !state.replica.is_withholding();
    Ok(Read { is_settled, awaits_next_fetch: state.replica.awaits_fetch_from(replica), ..read })
}
