//! Transactions on a partition's leader: which batches may join one, the markers that end them, and aborted ranges.

use std::ops::Range;

use bytes::Bytes;
use host::{Disk, Host};
use model::{BatchHeader, Bug, Event, Marker, Offset, Planted, ProducerId, ProducerStamp, SequenceError};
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
    /// The coordinator has confirmed that the partition is in the transaction. `last_marker` is the producer's last
    /// marker before that request; a later one has ended the transaction.
    Confirmed { last_marker: Option<Offset> },
    /// Confirmed for a producer that bumps its epoch with each transaction. The marker of the previous transaction may
    /// have arrived since; one that ends this transaction has a later epoch.
    Begun,
}

impl Transaction {
    /// Nothing comes late into a log whose transaction is over, nor early into one that is not (KIP-890).
    pub(super) fn check<D: Disk>(
        self,
        log: &Log<D>,
        stamp: Option<ProducerStamp>,
        planted: Planted,
    ) -> Result<(), PartitionError> {
        if planted.has(Bug::UnverifiedTransaction) {
            return Ok(());
        }
        let Some(stamp) = stamp.filter(|_| self != Transaction::None) else { return Ok(()) };
        let known = log.producers().transactions();
        let last = known.last_marker(stamp.id).map(|last| last.offset);
        let may_write = match (self, known.open(stamp.id)) {
            (Transaction::None, _) => true,
            (_, Some(_)) => is_in_open_transaction(log, &stamp, planted),
            (Transaction::Open, None) => false,
            (Transaction::Begun, None) => true,
            (Transaction::Confirmed { last_marker }, None) => last_marker == last,
        };
        if may_write { Ok(()) } else { Err(PartitionError::NoTransaction) }
    }
}

/// A producer that takes a new epoch with each transaction may begin the next one before this log hears what became of the last.
fn is_in_open_transaction<D: Disk>(log: &Log<D>, stamp: &ProducerStamp, planted: Planted) -> bool {
    log.producers().epoch(stamp.id) == Some(stamp.epoch) || planted.has(Bug::NextTransactionJoins)
}

impl<H: Host> Partition<H> {
    /// The state of a batch's transaction in this log. Unless it is open, the coordinator must confirm it.
    pub(crate) fn transaction_of(&self, stamp: &ProducerStamp) -> Transaction {
        let state = self.state.lock();
        let known = state.log.producers().transactions();
        if known.open(stamp.id).is_some() && is_in_open_transaction(&state.log, stamp, self.host.planted()) {
            return Transaction::Open;
        }
        Transaction::Confirmed { last_marker: known.last_marker(stamp.id).map(|last| last.offset) }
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

    /// Records from the offsets `range`, and the aborted transactions among them. The list counts as memory of the response, so there
    /// are fewer records if it would be too long.
    pub(super) fn read_with_aborted(
        &self,
        log: &Log<H::Disk>,
        range: Range<Offset>,
        limits: ReadLimits,
    ) -> Result<(Records, Vec<(ProducerId, Offset)>), StorageError> {
        let read = |below| {
            let records = log.read_records_within(range.start, below, limits)?;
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

    /// The aborted transactions that overlap `records`, which were read from the offsets `range`: producer and first offset.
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
    pub(crate) fn check_marker(&self, marker: &Marker) -> Result<(), PartitionError> {
        check(&self.state.lock().log, marker)
    }

    /// Appends the marker that ends a producer's transaction. The result arrives once it is committed.
    pub(crate) fn append_marker(&self, marker: &Marker) -> Result<PendingAppend, PartitionError> {
        let mut state = self.state.lock();
        let epoch = state.replica.admit(Acks::All)?;
        check(&state.log, marker)?;
        // Written even where nothing is open: a batch that was confirmed before is refused by it.
        let batch: Bytes = marker.encode(self.host.wall_clock()).into();
        if let Ok(header) = BatchHeader::parse(&batch) {
            self.host.witness(Event::BatchSent { partition: self.id, crc: header.crc });
        }
        self.append_as_leader(&mut state, epoch, &batch, Acks::All, None, &[])
    }
}

fn check<D: Disk>(log: &Log<D>, marker: &Marker) -> Result<(), PartitionError> {
    let Marker { producer, epoch, coordinator_epoch, .. } = *marker;
    let known = log.producers().transactions().last_marker(producer);
    if known.is_some_and(|last| coordinator_epoch < last.coordinator_epoch) {
        model::reached!("a coordinator that had been deposed wanted to end a transaction");
        return Err(PartitionError::CoordinatorDeposed);
    }
    match log.producers().epoch(producer) {
        Some(current) if epoch < current => {
            let passed = SequenceError::InvalidProducerEpoch { producer, current, asked: epoch };
            Err(PartitionError::Refused(passed.into()))
        }
        _ => Ok(()),
    }
}
