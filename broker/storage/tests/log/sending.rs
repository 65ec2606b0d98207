//! What is sent from a file is what would have been read.

use host::real::{RealDisk, RealHost};
use host::{Disk, File, Host};
use model::{BatchHeader, Offset, batches};
use storage::{CleanupPolicy, Log, LogConfig, ReadLimits, Records, StorageError};
use tokio::runtime::Builder;

use crate::batch::batch;
use crate::disk::MemoryDisk;
use crate::{small, try_open};

/// Batches of all sizes, some larger than what is worth sending from a file.
fn filled(disk: &RealDisk) -> Log<RealDisk> {
    let config = LogConfig { segment_bytes: 700_000, ..LogConfig::default() };
    let opened = Log::open(disk, "orders-0", config);
    let (mut log, _) = Builder::new_current_thread().build().unwrap().block_on(opened).unwrap();
    for at in 0..120 {
        let value_bytes = [300, 5_000, 90_000, 17_000][at as usize % 4];
        log.append(&batch(log.end().0, 1, 2, value_bytes)).unwrap();
    }
    log
}

#[test]
fn batches_sent_from_a_file_equal_those_of_a_read() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let host = runtime.block_on(async { RealHost::new(directory.path()).unwrap() });
    let log = filled(host.disk());
    let mut in_file = 0;
    for from in 0..log.end().0 {
        for below in [from + 1, from + 7, from + 40, log.end().0] {
            for bytes_max in [0, 60_000, 70_000, 200_000, 1_000_000] {
                let (from, below) = (Offset(from), Offset(below));
                let read = log.read(from, below, bytes_max).unwrap();
                let sent = log.read_to_send(from, below, bytes_max).unwrap();
                assert_eq!(sent.len(), read.len(), "{from} {below} {bytes_max}");
                match sent {
                    Records::InFile(range) => {
                        in_file += 1;
                        assert!(range.read().unwrap() == read, "{from} {below} {bytes_max}");
                    }
                    Records::InMemory(bytes) => {
                        assert!(bytes == read);
                        assert!(bytes.len() < 64 << 10, "{from} {below} {bytes_max}");
                    }
                }
            }
        }
    }
    assert!(1_000 < in_file, "{in_file}");
}

#[test]
fn records_that_do_not_fit_into_memory_are_the_same_from_their_file() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let host = runtime.block_on(async { RealHost::new(directory.path()).unwrap() });
    let mut log = filled(host.disk());
    for cleanup_policy in [CleanupPolicy::Delete, CleanupPolicy::Compact] {
        log.reconfigure(LogConfig { cleanup_policy, ..LogConfig::default() });
        for (from, below) in (0..60).flat_map(|from| [(from, from + 1), (from, from + 9), (from, 240)]) {
            for (bytes_max, memory_bytes_max) in
                [(1, 0), (1, 20_000), (60_000, 20_000), (1 << 20, 0), (1 << 20, 300_000)]
            {
                let (from, below, limits) = (Offset(from), Offset(below), ReadLimits { bytes_max, memory_bytes_max });
                let expected = log.read(from, below, bytes_max).unwrap();
                let consumed = log.read_records_within(from, below, limits).unwrap();
                let offsets = log.offsets_of(&expected.clone().into(), from, below).unwrap();
                assert!(offsets.contains(&from));
                assert_eq!(log.offsets_of(&consumed, from, below).unwrap(), offsets, "{from} {below} {limits:?}");
                for records in [consumed, log.read_to_send_within(from, below, limits).unwrap()] {
                    let (bytes, in_memory) = match records {
                        Records::InFile(range) => (range.read().unwrap(), 0),
                        Records::InMemory(bytes) => (bytes.clone(), bytes.len()),
                    };
                    assert!(bytes == expected && in_memory <= memory_bytes_max, "{from} {below} {limits:?}");
                }
            }
        }
    }
}

#[test]
fn a_batch_with_a_corrupted_count_is_damaged_and_not_empty() {
    let disk = MemoryDisk::default();
    let (mut log, _) = try_open(&disk, small()).unwrap();
    (0..3).for_each(|offset| log.append(&batch(offset, 1, 1, 30)).unwrap());
    let path = "orders-0/00000000000000000000.log";
    let mut bytes = disk.content(path);
    let second = BatchHeader::parse(&bytes).unwrap().size;
    bytes[second + 57..second + 61].fill(0);
    disk.overwrite(path, bytes);
    assert!(matches!(log.read_records(Offset(1), log.end(), 1 << 20), Err(StorageError::Corrupt { .. })));
}

#[test]
fn a_consumer_gets_no_empty_batch_however_many_bytes_it_asks_for() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let host = runtime.block_on(async { RealHost::new(directory.path()).unwrap() });
    let config = LogConfig { cleanup_policy: CleanupPolicy::Compact, ..LogConfig::default() };
    let (mut log, _) = runtime.block_on(Log::open(host.disk(), "orders-0", config)).unwrap();
    for _ in 0..100 {
        let base = log.end().0;
        log.append(&batch(base, 1, 2, 3_000)).unwrap();
        // As a leader gives them to its followers.
        let next = batch(base + 2, 1, 50, 10);
        log.append(&BatchHeader::parse(&next).unwrap().emptied().encode(&[])).unwrap();
    }
    let counts = |records: Records| {
        let bytes = match records {
            Records::InMemory(bytes) => bytes,
            Records::InFile(range) => range.read().unwrap(),
        };
        batches(&bytes).map(|batch| batch.unwrap().0.record_count).collect::<Vec<_>>()
    };
    let (start, end) = (Offset::ZERO, log.end());
    assert_eq!(counts(log.read_records(start, end, 1 << 20).unwrap()), [2; 100]);
    assert_eq!(counts(log.read_to_send(start, end, 1 << 20).unwrap()).len(), 200, "a follower gets all");
    let without_memory = ReadLimits { bytes_max: 1 << 20, memory_bytes_max: 0 };
    let part = log.read_records_within(Offset(2), end, without_memory).unwrap();
    assert!(matches!(part, Records::InFile(_)));
    assert_eq!(log.offsets_of(&part, Offset(2), end).unwrap(), Offset(52)..Offset(54));
    assert_eq!(counts(part), [2], "a part of a file lies between empty batches");
}

#[test]
fn a_file_range_detects_header_damage_at_once_and_record_damage_on_a_repeated_read() {
    let limits = ReadLimits { bytes_max: 1 << 20, memory_bytes_max: 0 };
    let third: usize = [300, 5_000].map(|bytes| batch(0, 1, 2, bytes).len()).iter().sum();
    // In the base offset, the leader epoch, the last offset delta and a record.
    for byte in [6, 15, 26, 200] {
        for read in [Log::read_records_within, Log::read_to_send_within] {
            let directory = tempfile::tempdir().unwrap();
            let runtime = Builder::new_current_thread().enable_all().build().unwrap();
            let host = runtime.block_on(async { RealHost::new(directory.path()).unwrap() });
            let log = filled(host.disk());
            let file = host.disk().open(&format!("orders-0/{:020}.log", 0)).unwrap();
            file.write_at((third + byte) as u64, &[16]).unwrap();
            let end = |from| {
                let records = read(&log, Offset(from), log.end(), limits).ok()?;
                Some(log.offsets_of(&records, Offset(from), log.end()).unwrap().end.0)
            };
            if byte < 200 {
                assert_eq!([0, 4].map(end), [Some(4), None], "byte {byte}");
                let one_batch = ReadLimits { bytes_max: 1, ..limits };
                assert!(read(&log, Offset(4), log.end(), one_batch).is_err(), "byte {byte}");
            } else {
                assert_eq!((1..20).find(|_| [0, 2].map(end) == [None; 2]), Some(8));
            }
        }
    }
}
