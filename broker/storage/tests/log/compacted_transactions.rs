//! What compaction does with aborted records, markers and the batches of expired producers.

use std::time::Duration;

use compression::Compression;
use futures_util::FutureExt;
use host::Disk;
use model::{
    BatchHeader, LeaderEpoch, Marker, Offset, ProducerId, Timestamp, batches, mark_transactional, patch_batch,
};
use storage::{CleanupPolicy, Compaction, Log, LogConfig};

use crate::compaction::advance;
use crate::disk::MemoryDisk;
use crate::keyed::{Keyed, Stamp, decode, keyed_batch};
use crate::{DIRECTORY, everything, small, sync, try_open};

const RETENTION_MS: i64 = 50;
const PRODUCER: ProducerId = ProducerId(7);
/// The key of the records that fill segments.
const FILLER: u8 = 9;

fn open(disk: &MemoryDisk) -> Log<MemoryDisk> {
    let delete_retention = Duration::from_millis(RETENTION_MS as u64);
    try_open(disk, LogConfig { cleanup_policy: CleanupPolicy::Compact, delete_retention, ..small() }).unwrap().0
}

fn batch(log: &Log<MemoryDisk>, key: u8, stamp: Stamp) -> Vec<u8> {
    let record = Keyed { key: Some(key), value: Some(vec![0; 100]), timestamp: 1 };
    keyed_batch(log.end().0, 1, &[record], Compression::None, stamp)
}

fn write(log: &mut Log<MemoryDisk>, key: u8) {
    log.append(&batch(log, key, None)).unwrap();
}

fn write_in_transaction(log: &mut Log<MemoryDisk>, key: u8, epoch: i16) {
    let mut bytes = batch(log, key, Some((PRODUCER.0, 0)));
    bytes[51..53].copy_from_slice(&epoch.to_be_bytes());
    mark_transactional(&mut bytes);
    log.append(&bytes).unwrap();
}

/// Ends the transaction of `epoch`, and begins the next epoch.
fn end(log: &mut Log<MemoryDisk>, epoch: i16, is_commit: bool) {
    let mut bytes =
        Marker { producer: PRODUCER, epoch: epoch + 1, is_commit, coordinator_epoch: 3 }.encode(Timestamp(5));
    patch_batch(&mut bytes, log.end(), LeaderEpoch(1));
    log.append(&bytes).unwrap();
}

/// Three transactions: key 1 aborted at offset 2, key 2 committed at 4, and key 3 aborted at 6. Key 1 had a value.
fn three_transactions(disk: &MemoryDisk) -> Log<MemoryDisk> {
    let mut log = open(disk);
    write(&mut log, 1);
    for (epoch, key, is_commit) in [(0, 1, false), (1, 2, true), (2, 3, false)] {
        write_in_transaction(&mut log, key, epoch);
        end(&mut log, epoch, is_commit);
    }
    log
}

fn fill_segments(log: &mut Log<MemoryDisk>) {
    (0..8).for_each(|_| write(log, FILLER));
    sync(log);
}

fn compact_with(log: &mut Log<MemoryDisk>, now: i64, prepare: fn(&mut Compaction<MemoryDisk>)) {
    fill_segments(log);
    let mut compaction = log.begin_compaction(Timestamp(now), log.stable_end(log.end()), 1 << 20);
    prepare(compaction.as_mut().unwrap());
    while advance(log, &mut compaction) {}
}

fn compact(log: &mut Log<MemoryDisk>, now: i64) {
    compact_with(log, now, |_| {});
}

fn headers(log: &Log<MemoryDisk>) -> Vec<BatchHeader> {
    batches(&everything(log)).map(|batch| batch.unwrap().0).collect()
}

fn markers(log: &Log<MemoryDisk>) -> Vec<(i64, bool)> {
    let marker =
        |(header, batch): (BatchHeader, &[u8])| Some((header.base_offset.0, Marker::of(&header, batch)?.is_commit));
    batches(&everything(log)).map(Result::unwrap).filter_map(marker).collect()
}

/// Offset and key.
fn records(log: &Log<MemoryDisk>) -> Vec<(i64, u8)> {
    let bytes = everything(log);
    let data = batches(&bytes).map(Result::unwrap).filter(|(header, _)| !header.is_control());
    let all = data.flat_map(|(_, batch)| decode(batch)).map(|(offset, record)| (offset, record.key.unwrap()));
    all.filter(|(_, key)| *key != FILLER).collect()
}

/// What a replica knows that has copied the log.
fn copied(log: &Log<MemoryDisk>) -> Log<MemoryDisk> {
    let mut copy = open(&MemoryDisk::default());
    copy.append(&everything(log)).unwrap();
    copy
}

#[test]
fn aborted_records_are_removed_at_once_and_supersede_nothing() {
    let mut log = three_transactions(&MemoryDisk::default());
    compact(&mut log, 1_000);
    assert_eq!(records(&log), [(0, 1), (3, 2)]);
    assert_eq!(log.producers().transactions().all_aborted().count(), 0);
}

#[test]
fn a_marker_stays_for_delete_retention_after_its_last_record_is_removed() {
    let disk = MemoryDisk::default();
    let mut log = three_transactions(&disk);
    compact(&mut log, 1_000);
    log = open(&disk);
    compact(&mut log, 1_000 + RETENTION_MS - 1);
    assert_eq!(markers(&log), [(2, false), (4, true), (6, false)]);
    assert_eq!(log.offset_for_time(Timestamp(2)).unwrap(), Some((Offset(2), Timestamp(5), LeaderEpoch(1))));
    compact(&mut log, 1_000 + RETENTION_MS);
    assert_eq!(markers(&log), [(4, true), (6, false)], "one has a record left, and one is its producer's last");

    write(&mut log, 2);
    compact(&mut log, 2_000);
    assert_eq!(markers(&log), [(4, true), (6, false)]);
    compact(&mut log, 2_000 + RETENTION_MS);
    assert_eq!(markers(&log), [(6, false)]);
    let copy = copied(&log);
    assert_eq!(copy.producers().digest(), log.producers().digest());
    assert_eq!(copy.producers().transactions().last_marker(PRODUCER).unwrap().coordinator_epoch, 3);
}

#[test]
fn expired_markers_count_as_dirty() {
    let mut log = open(&MemoryDisk::default());
    for epoch in 0..30 {
        write_in_transaction(&mut log, 1, epoch);
        end(&mut log, epoch, true);
    }
    compact(&mut log, 1_000);
    fill_segments(&mut log);
    let is_due = |now| log.compaction_due(Timestamp(now), log.end()).unwrap().is_some();
    assert_eq!([is_due(1_000 + RETENTION_MS - 1), is_due(1_000 + RETENTION_MS)], [false, true]);
}

#[test]
fn markers_stay_while_a_replica_may_lack_them() {
    let mut log = three_transactions(&MemoryDisk::default());
    compact(&mut log, 1_000);
    compact_with(&mut log, 2_000, Compaction::keep_markers);
    assert_eq!(markers(&log).len(), 3);
}

#[test]
fn the_marker_of_an_empty_batch_stays_with_it() {
    let mut log = open(&MemoryDisk::default());
    for _ in 0..2 {
        write_in_transaction(&mut log, 1, 0);
        // As for a producer that keeps its epoch.
        end(&mut log, -1, false);
    }
    for now in [1_000, 2_000, 3_000] {
        compact(&mut log, now);
    }
    assert_eq!((records(&log), markers(&log)), (vec![], vec![(1, false), (3, false)]));
    assert_eq!(copied(&log).stable_end(log.end()), log.end());
}

#[test]
fn nothing_is_left_of_a_producer_that_has_expired() {
    let mut log = three_transactions(&MemoryDisk::default());
    log.append(&batch(&log, 2, Some((8, 0)))).unwrap();
    write(&mut log, 2);
    compact(&mut log, 1_000);
    assert!(headers(&log).iter().any(|header| header.producer_id == 8));
    [PRODUCER, ProducerId(8)].into_iter().for_each(|id| log.forget_producer(id));
    for now in [2_000, 3_000] {
        compact(&mut log, now);
    }
    assert!(headers(&log).iter().all(|header| header.producer_id < 0), "{:?}", headers(&log));
}

#[test]
fn aborted_transactions_outlive_their_producer_and_a_restart() {
    let disk = MemoryDisk::default();
    let mut log = three_transactions(&disk);
    log.forget_producer(PRODUCER);
    fill_segments(&mut log);
    assert_eq!(open(&disk).producers().transactions().all_aborted().count(), 2);
}

#[test]
fn an_aborted_transaction_is_not_listed_once_its_marker_is_removed() {
    let disk = MemoryDisk::default();
    let mut log = three_transactions(&disk);
    // All snapshots are from before the compactions, which each take one more segment.
    (0..2).for_each(|_| fill_segments(&mut log));
    for (now, below) in [(1_000, Offset(14)), (2_000, log.end())] {
        let mut compaction = log.begin_compaction(Timestamp(now), below, 1 << 20);
        while advance(&mut log, &mut compaction) {}
    }
    let log = open(&disk);
    assert_eq!(markers(&log), [(4, true), (6, false)]);
    assert!(log.producers().transactions().all_aborted().any(|ended| ended.marker == Offset(2)));
    let read = log.read_records(Offset::ZERO, log.end(), 1 << 20).unwrap();
    assert!(Offset(3) < log.offsets_of(&read, Offset::ZERO, log.end()).unwrap().end);
    let listed = log.aborted_among(&read, Offset::ZERO, log.end()).unwrap();
    assert!(listed.iter().all(|ended| ended.marker != Offset(2)), "offset 3 would be skipped: {listed:?}");
}

#[test]
fn no_snapshot_reopens_a_transaction_whose_marker_is_gone() {
    let disk = MemoryDisk::default();
    let mut log = open(&disk);
    write_in_transaction(&mut log, 1, 0);
    fill_segments(&mut log);
    end(&mut log, 0, false);
    log.forget_producer(PRODUCER);
    for now in [1_000, 2_000] {
        compact(&mut log, now);
    }
    assert_eq!(markers(&log), []);
    // Without the later ones, a start would fall back on a snapshot from before the marker.
    let snapshots = disk.list(DIRECTORY).unwrap().into_iter().filter(|name| name.ends_with(".snapshot"));
    for name in snapshots.filter(|name| 9 < name[..20].parse::<i64>().unwrap()) {
        disk.remove(&format!("{DIRECTORY}/{name}")).unwrap();
    }
    disk.sync_directory(DIRECTORY).now_or_never().unwrap().unwrap();
    let log = open(&disk);
    assert_eq!(log.stable_end(log.end()), log.end());
}

#[test]
fn truncating_the_marker_of_an_expired_producer_reopens_its_transaction() {
    for (is_commit, restarts) in [(true, false), (false, false), (true, true), (false, true)] {
        let disk = MemoryDisk::default();
        let mut log = open(&disk);
        write_in_transaction(&mut log, 1, 0);
        end(&mut log, 0, is_commit);
        log.forget_producer(PRODUCER);
        fill_segments(&mut log);
        if restarts {
            log = open(&disk);
        }
        log.truncate_to(Offset(1)).unwrap();
        let transactions = log.producers().transactions();
        assert_eq!(transactions.all_open().collect::<Vec<_>>(), [(PRODUCER, Offset::ZERO)], "{is_commit} {restarts}");
        assert_eq!(transactions.all_aborted().count(), 0);
    }
}

#[test]
fn a_repair_never_commits_the_transaction_of_a_lost_marker() {
    use storage::repair::Survey;

    type Damage = fn(&mut [u8]);
    let (flip, zero): (Damage, Damage) = (|marker| marker[69] ^= 1, |marker| marker.fill(0));
    for (damage, is_known, lost) in [(flip, false, 2..3), (zero, true, 2..3), (zero, false, 1..3)] {
        let (disk, config) = (MemoryDisk::default(), LogConfig { segment_bytes: 1 << 20, ..small() });
        let mut log = try_open(&disk, config).unwrap().0;
        log.append(&everything(&three_transactions(&MemoryDisk::default()))).unwrap();
        sync(&mut log);
        let (state, path) = (log.state_for_repair(), format!("{DIRECTORY}/{:020}.log", 0));
        drop(log);
        let mut bytes = disk.content(&path);
        let sizes: Vec<usize> = batches(&bytes).map(|batch| batch.unwrap().0.size).collect();
        damage(&mut bytes[sizes[0] + sizes[1]..][..sizes[2]]);
        disk.overwrite(&path, bytes);

        let survey = Survey::with_state(&disk, DIRECTORY, is_known.then_some(state), config.planted).unwrap();
        assert!(survey.losses().iter().map(|loss| loss.offsets.start.0).eq(lost.clone()), "{:?}", survey.losses());
        survey.repair().now_or_never().unwrap().unwrap();
        let log = try_open(&disk, config).unwrap().0;
        let aborted: Vec<i64> = log.producers().transactions().all_aborted().map(|ended| ended.first.0).collect();
        let is_gone = BatchHeader::parse(&log.read(Offset(1), Offset(2), 1).unwrap()).unwrap().is_placeholder();
        assert_eq!((aborted, is_gone), if lost.contains(&1) { (vec![5], true) } else { (vec![1, 5], false) });
    }
}
