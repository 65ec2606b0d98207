//! Transactions on a partition's leader: which batches may join one, the markers that end them, and aborted ranges.

use std::ops::Range;

use bytes::Bytes;
use host::{Disk, Host};
use model::{BatchHeader, Bug, Event, Marker, Offset, Planted, ProducerId, ProducerStamp, Producers, SequenceError};
use protocol::messages::fetch_response::AbortedTransaction;
use roles::replica::Acks;
use storage::{Log, ReadLimits, Records, StorageError};

use super::{Partition, PartitionError, PendingAppend};

/// What is known of a producer's transaction when its batch is to be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transaction {
    /// The batch is part of none.
    None,
    /// It goes on here.
    Open,
    /// The log has a later epoch of the producer.
    Fenced,
    /// The coordinator must confirm that the partition is in the transaction. `last_marker` is the producer's last
    /// marker before that request; a later one may have ended the transaction.
    Confirmed { last_marker: Option<Offset> },
    /// Confirmed for a producer that bumps its epoch with each transaction. The marker of the previous transaction may
    /// have arrived since; one that ends this transaction has a later epoch.
    Begun,
}

impl Transaction {
    pub(crate) fn needs_verification(self) -> bool {
        matches!(self, Transaction::Confirmed { .. })
    }

    fn of(known: &Producers, producer: ProducerId, epoch: i16, planted: Planted) -> Transaction {
        if known.epoch(producer).is_some_and(|current| epoch < current) {
            return Transaction::Fenced;
        }
        if known.transactions().open(producer).is_some() && may_join(known, producer, epoch, planted) {
            return Transaction::Open;
        }
        Transaction::Confirmed { last_marker: known.transactions().last_marker(producer).map(|last| last.offset) }
    }

    /// Checks a producer's batch right before it is appended.
    pub(super) fn check<D: Disk>(
        self,
        log: &Log<D>,
        stamp: Option<ProducerStamp>,
        planted: Planted,
    ) -> Result<(), PartitionError> {
        let Some(stamp) = stamp.filter(|_| !planted.has(Bug::UnverifiedTransaction)) else { return Ok(()) };
        self.check_writer(log.producers(), stamp.id, stamp.epoch, planted)
    }

    /// Nothing comes late into a log whose transaction is over, nor early into one that is not (KIP-890).
    fn check_writer(
        self,
        known: &Producers,
        producer: ProducerId,
        epoch: i16,
        planted: Planted,
    ) -> Result<(), PartitionError> {
        check_epoch(known, producer, epoch)?;
        let last = known.transactions().last_marker(producer).map(|last| last.offset);
        let may_write = match (self, known.transactions().open(producer)) {
            (Transaction::None, Some(_)) => return Err(PartitionError::InTransaction),
            (Transaction::None | Transaction::Begun, None) => true,
            (Transaction::Fenced, _) => false,
            (_, Some(_)) => may_join(known, producer, epoch, planted),
            (Transaction::Confirmed { last_marker }, None) if last_marker == last => true,
            // Only the coordinator knows whether that marker has ended this transaction, or repeats the previous one.
            (Transaction::Confirmed { .. } | Transaction::Open, None) => {
                model::reached!("a marker came between the verification of a batch and its append");
                let is_ignored = model::planted!(
                    planted,
                    "marker-after-verification-ignored",
                    missing: "A leader refuses a batch if a marker of its producer has arrived since its verification.",
                    had: "prevented by the verification guard of KIP-890",
                    breaks: "records follow their own abort marker, \
                             and leave a transaction open that blocks the next one",
                );
                return if is_ignored { Ok(()) } else { Err(PartitionError::VerificationOutdated) };
            }
        };
        if may_write { Ok(()) } else { Err(PartitionError::NoTransaction) }
    }
}

/// Whether a batch of this epoch belongs to the producer's open transaction. The next transaction may begin before this
/// log has the marker of the last one.
fn may_join(known: &Producers, producer: ProducerId, epoch: i16, planted: Planted) -> bool {
    known.epoch(producer) == Some(epoch) || planted.has(Bug::NextTransactionJoins)
}

/// A marker as a coordinator sends it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MarkerRequest {
    pub(crate) marker: Marker,
    /// The marker's epoch is higher than that of the records that it ends (transaction version 2).
    pub(crate) bumps_epoch: bool,
}

impl<H: Host> Partition<H> {
    /// The state in this log of the transaction of a batch that begins with `sequence`.
    pub(crate) fn transaction_of(&self, producer: ProducerId, epoch: i16, sequence: i32) -> Transaction {
        let mut state = self.lock();
        let transaction = Transaction::of(state.log.producers(), producer, epoch, self.host.planted());
        if transaction.needs_verification() && 0 <= sequence && !state.log.producers().knows(producer) {
            state.unknown_producers.verifying(producer, epoch, sequence, self.host.now());
        }
        transaction
    }

    /// The same for offsets that the group coordinator is to write for a producer.
    pub(crate) fn transaction_of_offsets(&self, producer: ProducerId, epoch: i16) -> Transaction {
        Transaction::of(self.lock().log.producers(), producer, epoch, self.host.planted())
    }

    /// True if such offsets may still be written. A log that was reset during the verification knows nothing of the
    /// markers that its successor has copied.
    pub(crate) fn accepts_offsets(&self, transaction: Transaction, producer: ProducerId, epoch: i16) -> bool {
        let state = self.lock();
        !state.is_removed
            && transaction.check_writer(state.log.producers(), producer, epoch, self.host.planted()).is_ok()
    }

    /// Says what a batch in the log has to do with a transaction.
    pub(super) fn witness_transaction(&self, header: &BatchHeader, batch: &[u8]) {
        let partition = self.id;
        if let Some(Marker { producer, epoch, is_commit, coordinator_epoch }) = Marker::of(header, batch) {
            let (producer_epoch, offset) = (epoch, header.base_offset);
            self.host.witness(Event::TransactionMarked {
                partition,
                producer,
                producer_epoch,
                coordinator_epoch,
                is_commit,
                offset,
            });
        } else if header.is_transactional() {
            let (producer, producer_epoch) = (ProducerId(header.producer_id), header.producer_epoch);
            self.host.witness(Event::TransactionAppended {
                partition,
                producer,
                producer_epoch,
                base: header.base_offset,
            });
        }
    }

    /// Says what is known of transactions, as [`Partition::witness_producers`] does of producers.
    pub(super) fn witness_transactions(&self, log: &Log<H::Disk>) {
        let known = log.producers().transactions();
        if !known.is_empty() {
            self.host.witness(Event::TransactionsKnown {
                partition: self.id,
                start: log.start(),
                end: log.end(),
                open: known.all_open().collect(),
                aborted: known.all_aborted().map(|ended| (ended.producer, ended.first, ended.marker)).collect(),
            });
        }
    }

    /// The offset below which all transactions have ended, at most `high_watermark`.
    pub(super) fn last_stable_offset(&self, log: &Log<H::Disk>, high_watermark: Offset) -> Offset {
        if self.host.planted().has(Bug::UndecidedServed) { high_watermark } else { log.stable_end(high_watermark) }
    }

    /// Records from the offsets `range`, and the aborted transactions among them. The list counts as memory of the
    /// response, so there are fewer records if it would be too long.
    pub(super) fn read_with_aborted(
        &self,
        log: &Log<H::Disk>,
        range: Range<Offset>,
        limits: ReadLimits,
    ) -> Result<(Records, Vec<(ProducerId, Offset)>), StorageError> {
        let read = |below| {
            let mut records = log.read_records_to_check(range.start, below, limits)?;
            if let Some(marker) = log.first_lost_marker(&records)
                && !model::planted!(self.host.planted(), "lost-marker-commits")
            {
                records = log.read_records_to_check(range.start, marker, limits)?;
            }
            self.aborted_in(log, &records, range.start..below).map(|aborted| (records, aborted))
        };
        let (records, aborted) = read(range.end)?;
        let listed_max = limits.memory_bytes_max / size_of::<AbortedTransaction>();
        let mut known = log.producers().transactions().aborted_in(range.start, range.end);
        match (listed_max < aborted.len()).then(|| known.nth(listed_max)).flatten() {
            Some(last) => read(range.end.min(last.marker.plus(1))),
            None => Ok((records, aborted)),
        }
    }

    /// The aborted transactions that overlap `records`, read from the offsets `range`: producer and first offset.
    fn aborted_in(
        &self,
        log: &Log<H::Disk>,
        records: &Records,
        range: Range<Offset>,
    ) -> Result<Vec<(ProducerId, Offset)>, StorageError> {
        let (planted, known) = (self.host.planted(), log.producers().transactions());
        if planted.has(Bug::AbortedUnlisted) || known.aborted_in(range.start, range.end).next().is_none() {
            return Ok(Vec::new());
        }
        let aborted = log.aborted_among(records, range.start, range.end)?.into_iter();
        let is_listed = |first: Offset| range.start <= first || !planted.has(Bug::AbortedListedByBeginning);
        Ok(aborted.map(|ended| (ended.producer, ended.first)).filter(|(_, first)| is_listed(*first)).collect())
    }

    /// Checks that the marker's coordinator and producer epochs are not fenced.
    pub(crate) fn check_marker(&self, request: &MarkerRequest) -> Result<(), PartitionError> {
        check_marker(self.lock().log.producers(), request, self.host.planted())
    }

    /// Appends the marker that ends a producer's transaction. The result arrives once it is committed.
    pub(crate) fn append_marker(&self, request: &MarkerRequest) -> Result<PendingAppend, PartitionError> {
        let now = self.host.wall_clock();
        let append_time = self.settings().stamps_append_time.then_some(now);
        let mut state = self.lock();
        let epoch = state.replica.admit(Acks::All)?;
        check_marker(state.log.producers(), request, self.host.planted())?;
        // Written even where nothing is open: a batch that was confirmed before is refused by it.
        let batch: Bytes = request.marker.encode(now).into();
        if let Ok(header) = BatchHeader::parse(&batch) {
            self.host.witness(Event::BatchSent { partition: self.id, crc: header.crc });
        }
        self.append_as_leader(&mut state, epoch, &batch, Acks::All, append_time, &[])
    }
}

fn check_marker(known: &Producers, request: &MarkerRequest, planted: Planted) -> Result<(), PartitionError> {
    let Marker { producer, epoch, coordinator_epoch, .. } = request.marker;
    check_epoch(known, producer, epoch)?;
    // An open transaction of the marker's own epoch is the next one: the marker is a delayed copy (KIP-1228).
    let is_open = known.transactions().open(producer).is_some();
    if request.bumps_epoch && is_open && known.epoch(producer) == Some(epoch) && !planted.has(Bug::LateMarkerAccepted) {
        model::reached!("a late marker met the next transaction");
        let (current, asked) = (epoch, epoch.saturating_sub(1));
        return Err(PartitionError::Refused(SequenceError::InvalidProducerEpoch { producer, current, asked }.into()));
    }
    if known.transactions().last_marker(producer).is_some_and(|last| coordinator_epoch < last.coordinator_epoch) {
        model::reached!("a coordinator that had been deposed wanted to end a transaction");
        return Err(PartitionError::CoordinatorDeposed);
    }
    Ok(())
}

fn check_epoch(known: &Producers, producer: ProducerId, asked: i16) -> Result<(), PartitionError> {
    match known.epoch(producer) {
        Some(current) if asked < current => {
            Err(PartitionError::Refused(SequenceError::InvalidProducerEpoch { producer, current, asked }.into()))
        }
        _ => Ok(()),
    }
}
