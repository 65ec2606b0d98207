//! Index files: what is in them, when they are made, and that a wrong one changes nothing.

use std::sync::Arc;

use futures_util::FutureExt;
use model::{Bug, Offset, Planted, Timestamp};
use storage::inspect::{Content, LogFile, content};
use storage::{Log, LogConfig, ReadLimits, RecentBatches, Records};

use crate::batch::{NO_PRODUCER, Recipe, batch};
use crate::disk::MemoryDisk;
use crate::{closed, everything, files, open, small, sync, try_open};

/// What an index file says: offsets, positions, and the latest timestamps before them.
fn places(disk: &MemoryDisk, path: &str) -> Vec<(i64, u64, Option<i64>)> {
    let file = LogFile::of(path.rsplit_once('/').unwrap().1).unwrap();
    let Some(Content::OffsetIndex(places)) = content(file, &disk.content(path)).unwrap() else { panic!("{path}") };
    places.into_iter().map(|(offset, position, latest)| (offset.0, position, latest.map(|latest| latest.0))).collect()
}

#[test]
fn index_files_hold_batch_positions_and_max_timestamps() {
    let disk = MemoryDisk::default();
    let config = LogConfig { segment_bytes: 1 << 20, index_interval_bytes: 150, ..LogConfig::default() };
    let (mut log, _) = try_open(&disk, config).unwrap();
    for (offset, timestamp) in [(0, 700), (1, 900), (2, 800), (3, 850), (4, 950)] {
        let timestamps = vec![timestamp];
        let recipe = Recipe { base_offset: offset, epoch: 1, timestamps, value_bytes: 10, producer: NO_PRODUCER };
        log.append(&recipe.build()).unwrap();
    }
    let done = log.begin_close().run().now_or_never().unwrap().unwrap();
    let _ = log.finish_sync(done);
    let size = batch(0, 1, 1, 10).len() as u64;
    let expected = [(0, 0, None), (2, 2 * size, Some(900)), (4, 4 * size, Some(900)), (5, 5 * size, Some(950))];
    assert_eq!(places(&disk, &files(&disk, ".index")[0]), expected);
}

#[test]
fn lookups_find_the_entries_in_an_index_file() {
    let disk = MemoryDisk::default();
    let config =
        LogConfig { segment_bytes: 1 << 30, index_interval_bytes: 0, checkpoint_bytes: 0, ..LogConfig::default() };
    let (mut log, _) = try_open(&disk, config).unwrap();
    // Three blocks of places, and some; later by steps, so that many have the same time.
    (0..900).for_each(|offset| log.append(&batch(offset, 1, 1, 1)).unwrap());
    sync(&mut log);
    let look_at = |log: &Log<MemoryDisk>| {
        for offset in (0..900).step_by(7) {
            let read = log.read(Offset(offset), log.end(), 1).unwrap();
            assert_eq!(model::BatchHeader::parse(&read).unwrap().base_offset, Offset(offset));
            let found = log.offset_for_time(Timestamp(1_000 + offset)).unwrap();
            assert_eq!(found.map(|(offset, ..)| offset), Some(Offset(offset)));
        }
        assert!(log.indexes_equal_a_scan().unwrap());
    };
    look_at(&log);
    let path = &files(&disk, ".index")[0];
    let whole = disk.content(path);
    // Of a block that is damaged the one before takes the place, wherever it is.
    for block in 0..4 {
        let mut bytes = whole.clone();
        bytes[block * 4096 + 20] ^= 1;
        disk.overwrite(path, bytes);
        look_at(&log);
        look_at(&try_open(&disk, config).unwrap().0);
        disk.overwrite(path, whole.clone());
    }
    // A truncation reaches into the second one.
    let (mut log, _) = try_open(&disk, config).unwrap();
    log.truncate_to(Offset(300)).unwrap();
    (300..900).for_each(|offset| log.append(&batch(offset, 2, 1, 2)).unwrap());
    look_at(&log);
    drop(log);
    look_at(&try_open(&disk, config).unwrap().0);
}

#[test]
fn readers_that_continue_seldom_read_the_index_file_and_get_the_same_batches() {
    let disk = MemoryDisk::default();
    let (mut log, _) = try_open(&disk, LogConfig::default()).unwrap();
    // One write, because this disk keeps a copy of the file for each.
    let batches = |offsets: std::ops::Range<i64>, epoch, bytes| {
        offsets.map(|offset| batch(offset, epoch, 1, bytes)).collect::<Vec<_>>().concat()
    };
    log.append(&batches(0..3_000, 1, 5_000)).unwrap();
    let limits = ReadLimits { bytes_max: 1, memory_bytes_max: 1 << 20 };
    // Two readers take turns. Returns the bytes that were read from the disk for each batch.
    let read_all = |log: &Log<MemoryDisk>| {
        let (before, half) = (disk.read(), log.end().0 / 2);
        for offset in (0..half).flat_map(|offset| [offset, half + offset]).map(Offset) {
            let Ok(Records::InMemory(read)) = log.read_records_within(offset, log.end(), limits) else { panic!() };
            assert_eq!(model::BatchHeader::parse(&read).unwrap().base_offset, offset);
        }
        (disk.read() - before) / log.end().0 as usize
    };
    let without_cache = read_all(&log);
    // The first is too small for a window.
    log.keep_in(Arc::new(RecentBatches::new(1_000)));
    read_all(&log);
    log.keep_in(Arc::new(RecentBatches::new(1 << 20)));
    let with_cache = read_all(&log);
    assert!(3 * with_cache < without_cache, "{with_cache} and {without_cache}");
    log.truncate_to(Offset(700)).unwrap();
    log.append(&batches(700..2_000, 2, 4_500)).unwrap();
    read_all(&log);
}

/// Puts the index files of the first release, in Kafka's formats, in the place of those that are there.
fn as_of_before(disk: &MemoryDisk) {
    for path in files(disk, ".index") {
        let base: i64 = path[path.len() - 26..path.len() - 6].parse().unwrap();
        let (mut offsets, mut times) = (Vec::new(), Vec::new());
        let mut latest = i64::MIN;
        for (header, position) in headers(&disk.content(&path.replace(".index", ".log"))) {
            let relative = (header.base_offset.0 - base) as i32;
            offsets.extend([relative.to_be_bytes(), (position as i32).to_be_bytes()].concat());
            if latest < header.max_timestamp.0 {
                latest = header.max_timestamp.0;
                times.extend([&latest.to_be_bytes()[..], &relative.to_be_bytes()].concat());
            }
        }
        let time_path = path.replace(".index", ".timeindex");
        disk.overwrite(&path, offsets);
        host::File::write_at(&host::Disk::create(disk, &time_path).unwrap(), 0, &times).unwrap();
    }
}

fn headers(segment: &[u8]) -> Vec<(model::BatchHeader, usize)> {
    let mut end = 0;
    let mut begin = |header: &model::BatchHeader| {
        end += header.size;
        end - header.size
    };
    model::batches(segment).map(|batch| batch.unwrap().0).map(|header| (header, begin(&header))).collect()
}

#[test]
fn indexes_of_the_first_release_are_accepted_and_replaced() {
    let disk = MemoryDisk::default();
    let all = closed(&disk, small());
    as_of_before(&disk);
    let (mut log, recovery) = try_open(&disk, small()).unwrap();
    // The batch of each one's last entry.
    let size = batch(0, 1, 1, 30).len() as u64;
    assert_eq!(recovery.verified_bytes, files(&disk, ".log").len() as u64 * size);
    assert_eq!(everything(&log), all);
    assert!(log.indexes_equal_a_scan().unwrap());
    assert_eq!(files(&disk, ".timeindex").len(), 1, "that of the last segment, until there is a checkpoint");
    let done = log.begin_close().run().now_or_never().unwrap().unwrap();
    let _ = log.finish_sync(done);
    assert_eq!(files(&disk, ".timeindex").len(), 0);
    assert!(open(&disk).indexes_equal_a_scan().unwrap());

    // Nothing proves these but their order and their last entries.
    for (suffix, at) in [(".index", 7), (".timeindex", 7)] {
        let disk = MemoryDisk::default();
        closed(&disk, small());
        as_of_before(&disk);
        for path in files(&disk, suffix) {
            let mut bytes = disk.content(&path);
            let last = bytes.len() - if suffix == ".index" { 8 } else { 12 };
            bytes[last + at] ^= 1;
            disk.overwrite(&path, bytes);
        }
        let (log, _) = try_open(&disk, small()).unwrap();
        assert_eq!(everything(&log), all, "{suffix}");
        assert!(log.indexes_equal_a_scan().unwrap(), "{suffix}");
    }
}

#[test]
fn a_start_after_a_clean_shutdown_reads_no_batch() {
    let disk = MemoryDisk::default();
    let all = closed(&disk, small());
    assert_eq!(files(&disk, ".index").len(), files(&disk, ".log").len());
    let (log, recovery) = try_open(&disk, small()).unwrap();
    assert_eq!((recovery.walked_segments, recovery.verified_bytes), (1, 0), "it looks behind the last one");
    assert_eq!(everything(&log), all);
    assert!(log.indexes_equal_a_scan().unwrap());
}

#[test]
fn only_unsynced_data_is_scanned_after_a_crash() {
    let disk = MemoryDisk::default();
    let all = closed(&disk, small());
    let (mut log, _) = try_open(&disk, small()).unwrap();
    let more: Vec<Vec<u8>> = (30..40).map(|offset| batch(offset, 9, 1, 30)).collect();
    more.iter().for_each(|batch| log.append(batch).unwrap());
    drop(log);
    let (log, recovery) = try_open(&disk, small()).unwrap();
    assert_eq!((recovery.walked_segments, files(&disk, ".log").len()), (2, 7), "those that came after it");
    assert_eq!(everything(&log), [all, more.concat()].concat());
    assert!(log.indexes_equal_a_scan().unwrap());
}

#[test]
fn a_segment_rolls_when_a_batch_exceeds_the_segment_age() {
    let disk = MemoryDisk::default();
    let config = LogConfig { segment_age: std::time::Duration::from_millis(100), ..LogConfig::default() };
    let (mut log, _) = try_open(&disk, config).unwrap();
    for (offset, timestamp) in [(0, 1_000), (1, 1_099), (2, 900), (3, 1_100), (4, 1_150)] {
        log.append(
            &Recipe {
                base_offset: offset,
                epoch: 1,
                timestamps: vec![timestamp],
                value_bytes: 1,
                producer: NO_PRODUCER,
            }
            .build(),
        )
        .unwrap();
    }
    assert_eq!(files(&disk, ".log").len(), 2);
    assert_eq!(files(&disk, ".log")[1], "orders-0/00000000000000000003.log");
    drop(log);
    let (mut log, _) = try_open(&disk, config).unwrap();
    log.append(
        &Recipe { base_offset: 5, epoch: 1, timestamps: vec![1_200], value_bytes: 1, producer: NO_PRODUCER }.build(),
    )
    .unwrap();
    assert_eq!(files(&disk, ".log").len(), 3, "a start remembers how old the last segment is");
}

#[test]
fn a_segment_rolls_when_its_index_is_full() {
    let disk = MemoryDisk::default();
    let config = LogConfig { segment_index_bytes: 24, index_interval_bytes: 1, ..LogConfig::default() };
    let (mut log, _) = try_open(&disk, config).unwrap();
    (0..7).for_each(|offset| log.append(&batch(offset, 1, 1, 1)).unwrap());
    assert_eq!(files(&disk, ".log").len(), 3);
}

#[test]
fn planted_bugs_leave_indexes_that_differ_from_a_scan() {
    let disk = MemoryDisk::default();
    let planted = LogConfig { planted: Planted::NONE.with(Bug::TimeIndexOfLastBatch), ..small() };
    closed(&disk, planted);
    let (log, _) = try_open(&disk, planted).unwrap();
    assert!(!log.indexes_equal_a_scan().unwrap());

    let disk = MemoryDisk::default();
    let planted = LogConfig { planted: Planted::NONE.with(Bug::StaleEpochCheckpoint), ..small() };
    closed(&disk, planted);
    let (log, _) = try_open(&disk, planted).unwrap();
    assert!(!log.indexes_equal_a_scan().unwrap());
    assert_eq!(open(&disk).offset_for_time(Timestamp(1_000)).unwrap().map(|found| found.0), Some(Offset(0)));
}

#[test]
fn an_index_that_recovery_ignored_is_deleted_with_its_segment() {
    let disk = MemoryDisk::default();
    closed(&disk, small());
    let (mut log, _) = try_open(&disk, small()).unwrap();
    log.append(&batch(30, 9, 1, 30)).unwrap();
    drop(log);
    // What was the last segment when its index was kept is not any more.
    let (mut log, recovery) = try_open(&disk, small()).unwrap();
    assert_eq!(recovery.walked_segments, 1);
    (31..45).for_each(|offset| log.append(&batch(offset, 9, 1, 30)).unwrap());
    let kept = log.begin_start(Offset(44)).unwrap().run().now_or_never().unwrap().unwrap();
    log.finish_start(kept).unwrap();
    crate::consistency::assert_in_order(&disk, &log);
}
