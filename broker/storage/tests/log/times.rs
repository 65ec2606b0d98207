//! When records are from: look-ups by time, and how old a segment is whose records do not say it.

use std::time::Duration;

use compression::Compression;
use model::{LeaderEpoch, LogStartReason, Offset, Timestamp, patch_max_timestamp};
use storage::LogConfig;

use crate::batch::batch;
use crate::disk::MemoryDisk;
use crate::keyed::{Keyed, keyed_batch};
use crate::{open, small, try_open};

const NOW: Timestamp = Timestamp(1_700_000_000_000);

#[test]
fn a_look_up_by_time_finds_the_record_within_a_compressed_batch() {
    for codec in Compression::ALL {
        let mut log = open(&MemoryDisk::default());
        let record = |at| Keyed { key: Some(0), value: Some(vec![7; 20]), timestamp: 1_000 + 10 * at };
        for base in [0, 10] {
            let records: Vec<Keyed> = (base..base + 10).map(record).collect();
            log.append(&keyed_batch(base, 1, &records, codec, None)).unwrap();
        }
        let at = |time| log.offset_for_time(Timestamp(time)).unwrap().map(|(offset, time, _)| (offset.0, time.0));
        for offset in 0..20 {
            let time = 1_000 + 10 * offset;
            assert_eq!((at(time), at(time - 9)), (Some((offset, time)), Some((offset, time))), "{codec:?}");
        }
        assert_eq!(at(1_191), None);
        assert_eq!(log.offset_of_latest_time().unwrap(), Some((Offset(19), Timestamp(1_190), LeaderEpoch(1))));
    }
}

#[test]
fn a_segment_without_plausible_timestamps_has_the_age_of_its_file() {
    let (none, microseconds) = (-1, NOW.0 * 1_000);
    for latest in [none, microseconds] {
        let disk = MemoryDisk::default();
        let config = LogConfig { retention_age: Some(Duration::from_millis(100)), ..small() };
        let (mut log, _) = try_open(&disk, config).unwrap();
        let mut stamped = batch(0, 1, 2, 10);
        patch_max_timestamp(&mut stamped, Timestamp(latest));
        log.append(&stamped).unwrap();
        let later = |ms| Timestamp(NOW.0 + ms);
        assert_eq!(log.retention_due(later(101), log.end()), None, "nobody says when it was written");
        disk.write_at_time(NOW);
        assert_eq!(log.retention_due(later(100), log.end()), None);
        let reason = LogStartReason::Age { latest: NOW, now: later(101), retention_ms: 100 };
        assert_eq!(log.retention_due(later(101), log.end()), Some((Offset(2), reason)));
    }
}

#[test]
fn a_segment_with_an_implausible_first_timestamp_ages_from_the_next_record() {
    let config = LogConfig { segment_age: Duration::from_millis(100), ..LogConfig::default() };
    let (mut log, _) = try_open(&MemoryDisk::default(), config).unwrap();
    let append = |log: &mut storage::Log<MemoryDisk>, time: i64| {
        let mut stamped = batch(log.end().0, 1, 1, 10);
        patch_max_timestamp(&mut stamped, Timestamp(time));
        log.append(&stamped).unwrap();
        log.segment_count()
    };
    assert_eq!(append(&mut log, NOW.0 * 1_000), 1);
    log.forget_false_age(NOW);
    assert_eq!([0, 99, 100].map(|ms| append(&mut log, NOW.0 + ms)), [1, 1, 2]);
}
