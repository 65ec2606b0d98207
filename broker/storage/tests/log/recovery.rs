//! Recovery cuts a torn tail, and nothing else.

use futures_util::FutureExt;
use model::{Bug, LeaderEpoch, Offset, Planted, ProducerId};
use storage::repair::{BadSectors, Survey, TornTail, raise_guessed_epochs};
use storage::{Log, LogConfig, StorageError};

use crate::batch::{NO_PRODUCER, Recipe, batch, batch_of};
use crate::disk::MemoryDisk;
use crate::{DIRECTORY, everything, open, small, sync, try_open};

const FIRST_SEGMENT: &str = "orders-0/00000000000000000000.log";

/// One segment, whatever it holds.
fn large() -> LogConfig {
    LogConfig { segment_bytes: 1 << 30, ..small() }
}

/// Five batches of two records in one segment, and where each ends.
fn five(disk: &MemoryDisk) -> (Vec<u8>, Vec<usize>) {
    let (mut log, _) = try_open(disk, large()).unwrap();
    let mut ends = vec![0];
    let mut all = Vec::new();
    for at in 0..5 {
        let bytes = batch(2 * at, 1, 2, 10 + at as usize);
        log.append(&bytes).unwrap();
        all.extend(bytes);
        ends.push(all.len());
    }
    (all, ends)
}

fn close(disk: &MemoryDisk) {
    let (mut log, _) = try_open(disk, large()).unwrap();
    let done = log.begin_close().run().now_or_never().unwrap().unwrap();
    let _ = log.finish_sync(done);
}

#[test]
fn every_byte_prefix_of_a_tail_recovers_to_its_whole_batches() {
    let disk = MemoryDisk::default();
    let (all, ends) = five(&disk);
    for length in 0..=all.len() {
        disk.overwrite(FIRST_SEGMENT, all[..length].to_vec());
        let (log, recovery) = try_open(&disk, large()).unwrap();
        let whole = *ends.iter().rfind(|&&end| end <= length).unwrap();
        assert_eq!(everything(&log), all[..whole]);
        assert_eq!(recovery.cut_bytes, (length - whole) as u64);
        assert_eq!(disk.content(FIRST_SEGMENT).len(), whole);
    }
}

#[test]
fn a_flipped_byte_above_the_recovery_point_truncates_from_its_batch() {
    let disk = MemoryDisk::default();
    let (all, ends) = five(&disk);
    for at in 0..all.len() {
        let mut bytes = all.clone();
        bytes[at] ^= 0x10;
        disk.overwrite(FIRST_SEGMENT, bytes);
        let opened = try_open(&disk, large());
        let batch_start = *ends.iter().rfind(|&&end| end <= at).unwrap();
        // The checksum does not cover the leader epoch, so only the next batch shows that it is wrong.
        if !(batch_start + 12..batch_start + 16).contains(&at) {
            assert_eq!(everything(&opened.unwrap().0), all[..batch_start], "byte {at}");
        } else if batch_start < ends[ends.len() - 2] {
            assert!(matches!(opened, Err(StorageError::Corrupt { .. })), "byte {at}");
        }
    }
}

#[test]
fn damage_below_the_recovery_point_is_reported_and_not_truncated() {
    let disk = MemoryDisk::default();
    let (all, ends) = five(&disk);
    close(&disk);
    let mut bytes = all.clone();
    bytes[ends[1] + 8] ^= 0x40;
    disk.overwrite(FIRST_SEGMENT, bytes.clone());
    // Recovery scans only what the index does not cover. Other damage is found when it is read.
    let (log, recovery) = try_open(&disk, large()).unwrap();
    assert_eq!((recovery.cut_bytes, log.end()), (0, Offset(10)));
    let error = log.read(Offset(2), log.end(), 1).err().unwrap();
    assert!(matches!(&error, StorageError::Corrupt { position, .. } if *position == ends[1] as u64), "{error}");
    host::Disk::remove(&disk, "orders-0/00000000000000000000.index").unwrap();
    let error = try_open(&disk, large()).err().unwrap();
    assert!(matches!(&error, StorageError::Corrupt { position, .. } if *position == ends[1] as u64), "{error}");
    assert_eq!(disk.content(FIRST_SEGMENT), bytes);

    disk.overwrite(FIRST_SEGMENT, all[..ends[3]].to_vec());
    assert!(matches!(try_open(&disk, large()), Err(StorageError::Corrupt { .. })), "a file lost its tail");
}

#[test]
fn batches_before_and_after_a_damaged_one_are_served() {
    let disk = MemoryDisk::default();
    let (all, ends) = five(&disk);
    let (log, _) = try_open(&disk, large()).unwrap();
    let mut bytes = all.clone();
    bytes[ends[3] - 1] ^= 1;
    disk.overwrite(FIRST_SEGMENT, bytes);
    assert_eq!(log.read(Offset(0), log.end(), 1 << 20).unwrap(), all[..ends[2]]);
    assert!(matches!(log.read(Offset(4), log.end(), 1 << 20), Err(StorageError::Corrupt { .. })));
    assert_eq!(log.read(Offset(6), log.end(), 1 << 20).unwrap(), all[ends[3]..]);
}

#[test]
fn whichever_byte_is_damaged_salvage_loses_only_its_batch() {
    let disk = MemoryDisk::default();
    let (all, ends) = five(&disk);
    close(&disk);
    for position in 0..all.len() {
        let mut bytes = all.clone();
        bytes[position] ^= 0x55;
        disk.overwrite(FIRST_SEGMENT, bytes);
        let (log, _) = try_open(&disk, large()).unwrap();
        let (mut from, mut salvaged) = (Offset(0), Vec::new());
        while from < log.end() {
            let (base, batch) = log.salvage(from).unwrap();
            from = model::BatchHeader::parse(&batch).map_or(base, |header| header.end_offset());
            salvaged.extend_from_slice(&batch);
        }
        let before = ends.iter().copied().rfind(|end| *end <= position).unwrap_or(0);
        let after = ends.iter().copied().find(|end| position < *end).unwrap();
        assert_eq!(salvaged, [&all[..before], &all[after..]].concat(), "byte {position}");
    }
}

#[test]
fn a_log_that_is_reset_while_closed_reopens_empty_at_its_start_offset() {
    let disk = MemoryDisk::default();
    five(&disk);
    let start = storage::kept_start(&disk, DIRECTORY);
    storage::give_up(&disk, DIRECTORY, start).now_or_never().unwrap().unwrap();
    let (log, recovery) = try_open(&disk, large()).unwrap();
    assert_eq!((recovery.begun_anew, log.start(), log.end()), (Some(Offset(0)), Offset(0), Offset(0)));
}

#[test]
fn a_corrupted_timestamp_below_the_recovery_point_does_not_become_the_maximum() {
    let disk = MemoryDisk::default();
    let (all, ends) = five(&disk);
    close(&disk);
    host::Disk::remove(&disk, "orders-0/00000000000000000000.index").unwrap();
    for batch in [0, ends[1], ends[3]] {
        let mut bytes = all.clone();
        // The last but one of the latest timestamp's bytes, in a header that is walked over.
        bytes[batch + 41] ^= 0x40;
        disk.overwrite(FIRST_SEGMENT, bytes);
        let error = try_open(&disk, large()).err().unwrap();
        assert!(matches!(&error, StorageError::Corrupt { position, .. } if *position == batch as u64), "{error}");
    }
    disk.overwrite(FIRST_SEGMENT, all);
    let (log, _) = try_open(&disk, large()).unwrap();
    assert!(log.indexes_equal_a_scan().unwrap());
}

#[test]
fn a_corrupted_timestamp_never_persists_in_an_index() {
    for checkpoint_bytes in [0, 150, 1 << 20] {
        let config = LogConfig { checkpoint_bytes, ..large() };
        let disk = MemoryDisk::default();
        let (mut log, _) = try_open(&disk, config).unwrap();
        let mut ends = vec![0];
        for offset in 0..12 {
            // Later by ever more, so that times are found between them.
            let timestamps = vec![1_000 + offset * offset];
            let recipe = Recipe { base_offset: offset, epoch: 1, timestamps, value_bytes: 30, producer: NO_PRODUCER };
            log.append(&recipe.build()).unwrap();
            sync(&mut log);
            ends.push(log.bytes() as usize);
        }
        drop(log);
        let names = host::Disk::list(&disk, DIRECTORY).unwrap();
        let files = |names: &[String]| -> Vec<(String, Vec<u8>)> {
            names
                .iter()
                .map(|name| format!("{DIRECTORY}/{name}"))
                .map(|path| (path.clone(), disk.content(&path)))
                .collect()
        };
        let (before, whole) = (files(&names), disk.content(FIRST_SEGMENT));
        for (batch, bit) in ends[..12].iter().flat_map(|&batch| (0..16).map(move |bit| (batch, bit))) {
            let mut bytes = whole.clone();
            bytes[batch + 42 - bit / 8] ^= 1 << (bit % 8);
            disk.overwrite(FIRST_SEGMENT, bytes);
            if let Ok((log, _)) = try_open(&disk, config) {
                drop(log);
                close(&disk);
                // The truncation is permanent, and the rest is repaired.
                let length = disk.content(FIRST_SEGMENT).len();
                disk.overwrite(FIRST_SEGMENT, whole[..length].to_vec());
                let (log, _) = try_open(&disk, config).unwrap();
                assert!(log.indexes_equal_a_scan().unwrap(), "bit {bit} of the batch at {batch}");
                crate::consistency::assert_in_order(&disk, &log);
            }
            for name in host::Disk::list(&disk, DIRECTORY).unwrap() {
                host::Disk::remove(&disk, &format!("{DIRECTORY}/{name}")).unwrap();
            }
            for (path, content) in &before {
                host::File::write_at(&host::Disk::create(&disk, path).unwrap(), 0, content).unwrap();
            }
        }
    }
}

#[test]
fn a_missing_synced_segment_is_reported() {
    for gone in 1.. {
        let disk = MemoryDisk::default();
        let mut log = open(&disk);
        for offset in 0..20 {
            log.append(&batch(offset, 1, 1, 60)).unwrap();
            sync(&mut log);
        }
        let mut names = host::Disk::list(&disk, DIRECTORY).unwrap();
        names.retain(|name| name.ends_with(".log"));
        let Some(name) = names.get(gone) else {
            assert!(3 < gone);
            break;
        };
        host::Disk::remove(&disk, &format!("{DIRECTORY}/{name}")).unwrap();
        assert!(matches!(try_open(&disk, small()), Err(StorageError::Corrupt { .. })), "{name}");
    }
}

#[test]
fn a_clean_shutdown_leaves_nothing_to_check() {
    let disk = MemoryDisk::default();
    let (all, _) = five(&disk);
    close(&disk);
    let syncs = disk.syncs();
    let (log, recovery) = try_open(&disk, large()).unwrap();
    assert_eq!((recovery.verified_bytes, recovery.cut_bytes), (0, 0));
    assert_eq!(log.synced(), Offset(10));
    assert_eq!(everything(&log), all);
    assert_eq!(disk.syncs(), syncs);
}

#[test]
fn recovery_reads_and_writes_the_data_after_the_recovery_point_once() {
    let disk = MemoryDisk::default();
    let (mut log, _) = try_open(&disk, large()).unwrap();
    let append = |log: &mut Log<MemoryDisk>, offsets: std::ops::Range<i64>| {
        let batches: Vec<u8> =
            offsets.flat_map(|offset| batch_of((7, 0, offset as i32), offset, 1, 1, 8_000)).collect();
        log.append(&batches).unwrap();
        batches.len()
    };
    append(&mut log, 0..150);
    sync(&mut log);
    let unsynced = append(&mut log, 150..200);
    drop(log);
    let (read, written) = (disk.read(), disk.written());
    let (log, recovery) = try_open(&disk, large()).unwrap();
    assert_eq!((recovery.verified_bytes, disk.written() - written), (unsynced as u64, unsynced));
    // Some blocks of the index, and a batch again now and then where a piece of the file ends.
    let read = disk.read() - read;
    assert!(read < unsynced + unsynced / 10, "{read} bytes of {unsynced}");
    assert_eq!(log.end(), Offset(200));
    assert_eq!(log.producers().ends().collect::<Vec<_>>(), [(ProducerId(7), Offset(200))]);
}

#[test]
fn a_full_segment_counts_as_much_unsynced_data() {
    let disk = MemoryDisk::default();
    let mut log = open(&disk);
    (0..4).for_each(|offset| log.append(&batch(offset, 1, 1, 60)).unwrap());
    assert!(log.has_unsynced() && !log.has_much_unsynced());
    log.append(&batch(4, 1, 1, 60)).unwrap();
    assert!(log.has_much_unsynced());
    sync(&mut log);
    assert!(!log.has_much_unsynced());
    (5..8).for_each(|offset| log.append(&batch(offset, 1, 1, 60)).unwrap());
    assert!(!log.has_much_unsynced());
}

#[test]
fn a_tail_after_a_clean_shutdown_is_still_checked() {
    let disk = MemoryDisk::default();
    let (all, _) = five(&disk);
    close(&disk);
    let (mut log, _) = try_open(&disk, large()).unwrap();
    log.append(&batch(10, 2, 1, 10)).unwrap();
    let mut bytes = disk.content(FIRST_SEGMENT);
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    disk.overwrite(FIRST_SEGMENT, bytes);
    let (log, recovery) = try_open(&disk, large()).unwrap();
    assert_eq!(everything(&log), all);
    assert!(0 < recovery.cut_bytes);
}

#[test]
fn a_planted_bug_trusts_a_torn_tail() {
    let disk = MemoryDisk::default();
    let (all, _) = five(&disk);
    let mut bytes = all.clone();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    disk.overwrite(FIRST_SEGMENT, bytes);
    let planted = LogConfig { planted: Planted::NONE.with(Bug::RecoveryTrustsTornTail), ..large() };
    let (log, _) = try_open(&disk, planted).unwrap();
    assert_eq!(log.end(), Offset(10));
}

#[test]
fn a_damaged_recovery_point_only_costs_a_check() {
    let disk = MemoryDisk::default();
    let (all, _) = five(&disk);
    close(&disk);
    disk.overwrite("orders-0/recovery-point-checkpoint", b"1 0 9999 deadbeef\n".to_vec());
    let (log, recovery) = try_open(&disk, large()).unwrap();
    assert_eq!(everything(&log), all);
    assert_eq!(recovery.verified_bytes, all.len() as u64);
}

#[test]
fn a_recovery_point_that_was_misread_once_does_not_outlive_the_bytes_that_it_covered() {
    const POINT: &str = "orders-0/recovery-point-checkpoint";
    let disk = MemoryDisk::default();
    let (mut bytes, ends) = five(&disk);
    close(&disk);
    let point = disk.content(POINT);
    disk.overwrite(POINT, vec![0; point.len()]);
    bytes[ends[5] - 1] ^= 1;
    disk.overwrite(FIRST_SEGMENT, bytes);
    assert_eq!(try_open(&disk, large()).unwrap().0.end(), Offset(8));
    if disk.names().iter().any(|name| name == POINT) {
        disk.overwrite(POINT, point);
    }
    assert_eq!(try_open(&disk, large()).unwrap().0.end(), Offset(8));
}

#[test]
fn a_damaged_log_is_left_unchanged_even_if_its_tail_is_torn() {
    const KEPT: [&str; 2] = ["orders-0/recovery-point-checkpoint", "orders-0/00000000000000000000.index"];
    let disk = MemoryDisk::default();
    let append = |offsets: std::ops::Range<i64>| {
        let (mut log, _) = try_open(&disk, small()).unwrap();
        offsets.for_each(|offset| log.append(&batch(offset, 1, 1, 60)).unwrap());
        let done = log.begin_close().run().now_or_never().unwrap().unwrap();
        let _end = log.finish_sync(done);
    };
    append(0..3);
    let kept = KEPT.map(|path| disk.content(path));
    append(3..6);
    // Like a crash before the recovery point advanced: damage above it counts as a torn write.
    KEPT.into_iter().zip(kept).for_each(|(path, bytes)| disk.overwrite(path, bytes));
    let mut bytes = disk.content(FIRST_SEGMENT);
    let size = bytes.len() / 4;
    bytes[size / 2] ^= 1;
    bytes[3 * size + size / 2] ^= 1;
    disk.overwrite(FIRST_SEGMENT, bytes);
    // The producers must be found again.
    for snapshot in disk.names().into_iter().filter(|name| name.ends_with(".snapshot")) {
        host::Disk::remove(&disk, &snapshot).unwrap();
    }
    let segments =
        || disk.names().into_iter().filter(|name| name.ends_with(".log")).map(|name| (disk.content(&name), name));
    let before: Vec<_> = segments().collect();
    assert_eq!(before.len(), 2);
    let opened = try_open(&disk, small()).map(|_| ());
    assert!(matches!(opened, Err(StorageError::Corrupt { .. })), "{opened:?}");
    assert!(segments().eq(before), "what was damaged was cut");
}

/// Repairs the log, and returns its end and the batches that have records.
fn repaired(disk: &MemoryDisk) -> Result<(Offset, Vec<u8>), StorageError> {
    Survey::of(disk, DIRECTORY, Offset::ZERO, BadSectors::Fail)?.repair().now_or_never().unwrap()?;
    disk.die_after(None);
    let (log, _) = try_open(disk, large())?;
    let all = everything(&log);
    let batches = model::batches(&all).map(Result::unwrap).filter(|(header, _)| !header.is_placeholder());
    Ok((log.end(), batches.flat_map(|(_, bytes)| bytes).copied().collect()))
}

#[test]
fn a_repair_loses_only_damaged_batches_and_no_offsets_even_if_it_is_interrupted() {
    let (all, ends) = five(&MemoryDisk::default());
    for position in 0..all.len() {
        let before = ends.iter().copied().rfind(|end| *end <= position).unwrap();
        let after = ends.iter().copied().find(|end| position < *end).unwrap();
        let mut flipped = all.clone();
        flipped[position] ^= 0x55;
        for (bytes, rest) in [(flipped, &all[after..]), (all[..position].to_vec(), &[])] {
            let disk = MemoryDisk::default();
            five(&disk);
            close(&disk);
            disk.overwrite(FIRST_SEGMENT, bytes);
            disk.die_after(Some(position % 40));
            let _interrupted = repaired(&disk);
            disk.die_after(None);
            assert_eq!(repaired(&disk), Ok((Offset(10), [&all[..before], rest].concat())), "byte {position}");
        }
    }
}

#[test]
fn a_placeholder_keeps_the_epoch_that_its_batch_began() {
    // The second batch is damaged, and is the last one or not.
    for epochs in [&[1, 3][..], &[1, 3, 3], &[1, 3, 5], &[1, 1, 5]] {
        let disk = MemoryDisk::default();
        let (mut log, _) = try_open(&disk, large()).unwrap();
        for (offset, epoch) in (0..).zip(epochs) {
            log.append(&batch(offset, *epoch, 1, 10)).unwrap();
            sync(&mut log);
        }
        let mut bytes = disk.content(FIRST_SEGMENT);
        bytes[2 * batch(0, 1, 1, 10).len() - 1] ^= 1;
        disk.overwrite(FIRST_SEGMENT, bytes);
        repaired(&disk).unwrap();
        let all = everything(&try_open(&disk, large()).unwrap().0);
        assert_eq!(model::batches(&all).map(|one| one.unwrap().0.leader_epoch.0).collect::<Vec<_>>(), epochs);
    }
}

#[test]
fn a_misdirected_write_costs_only_the_batches_that_it_overwrote_or_missed() {
    let batches: Vec<Vec<u8>> = (0..12).map(|at| batch(2 * at, 1, 2, 10)).collect();
    let size = batches[0].len();
    let places = (0..12).flat_map(|from| (0..11).map(move |to| (from, to)));
    // Next to its own place, a batch is as much in order as the one that it would displace.
    for (from, to) in places.filter(|&(from, to): &(usize, usize)| 4 <= from.abs_diff(to)) {
        let disk = MemoryDisk::default();
        try_open(&disk, large()).unwrap().0.append(&batches.concat()).unwrap();
        close(&disk);
        let mut bytes = batches.concat();
        bytes[from * size..][..size].fill(0);
        bytes[to * size + 20..][..size].copy_from_slice(&batches[from]);
        disk.overwrite(FIRST_SEGMENT, bytes);
        let kept = (0..12).filter(|at| ![from, to, to + 1].contains(at)).flat_map(|at| batches[at].clone());
        assert!(repaired(&disk) == Ok((Offset(24), kept.collect())), "batch {from} was written over batch {to}");
    }
}

/// The first offset and the leader epoch of each batch.
fn epochs_of(bytes: &[u8]) -> Vec<(i64, i32)> {
    model::batches(bytes)
        .map(|one| one.unwrap().0)
        .map(|header| (header.base_offset.0, header.leader_epoch.0))
        .collect()
}

#[test]
fn placeholders_keep_the_epochs_that_began_in_lost_batches() {
    // The epochs come from the checkpoint, or from the open log.
    for is_closed in [true, false] {
        let disk = MemoryDisk::default();
        let (mut log, _) = try_open(&disk, large()).unwrap();
        for (offset, epoch) in (0..).zip([1, 1, 2, 2, 4, 4]) {
            log.append(&batch(offset, epoch, 1, 10)).unwrap();
        }
        sync(&mut log);
        let state = (!is_closed).then(|| log.state_for_repair());
        drop(log);
        if is_closed {
            close(&disk);
        }
        let (mut bytes, size) = (disk.content(FIRST_SEGMENT), batch(0, 1, 1, 10).len());
        bytes[size..5 * size].fill(0);
        disk.overwrite(FIRST_SEGMENT, bytes);
        let survey = Survey::with_state(&disk, DIRECTORY, state, large().planted).unwrap();
        survey.repair().now_or_never().unwrap().unwrap();
        let log = try_open(&disk, large()).unwrap().0;
        assert_eq!(epochs_of(&everything(&log)), [(0, 1), (1, 1), (2, 2), (4, 4), (5, 4)]);
        assert_eq!(log.epochs().end_of(LeaderEpoch(2), log.end()), Some((LeaderEpoch(2), Offset(4))));
    }
}

#[test]
fn a_follower_appends_no_placeholder_with_an_earlier_epoch_than_its_own() {
    let disk = MemoryDisk::default();
    let (mut log, _) = try_open(&disk, large()).unwrap();
    for (offset, epoch) in (0..).zip([1, 1, 3, 3, 3]) {
        log.append(&batch(offset, epoch, 1, 10)).unwrap();
    }
    sync(&mut log);
    let (mut bytes, size) = (disk.content(FIRST_SEGMENT), batch(0, 1, 1, 10).len());
    bytes[size..4 * size].fill(0);
    disk.overwrite(FIRST_SEGMENT, bytes);
    repaired(&disk).unwrap();
    // The follower has the offsets up to 3.
    let fetched = try_open(&disk, large()).unwrap().0.read(Offset(3), Offset(5), 1 << 20).unwrap();
    let fetched = storage::fit_to_end(fetched, Offset(3));
    assert_eq!(epochs_of(&fetched), [(3, 1), (4, 3)], "nothing told the repair where epoch 3 began");
    assert_eq!(epochs_of(&raise_guessed_epochs(fetched, LeaderEpoch(3))), [(3, 3), (4, 3)]);
}

#[test]
fn the_gap_of_a_repair_is_found_by_the_reads_that_would_reach_it() {
    let disk = MemoryDisk::default();
    let (mut all, ends) = five(&disk);
    close(&disk);
    // In the third batch, which has the offsets 4 and 5.
    all[ends[3] - 1] ^= 1;
    disk.overwrite(FIRST_SEGMENT, all);
    repaired(&disk).unwrap();
    let (log, _) = try_open(&disk, large()).unwrap();
    let gap = |from, below, bytes_max| log.first_gap(Offset(from), Offset(below), bytes_max);
    assert_eq!(gap(0, 10, ends[2] + 1), Some(Offset(4)..Offset(6)));
    assert_eq!(gap(5, 10, 1), Some(Offset(5)..Offset(6)));
    assert_eq!([gap(0, 10, ends[2]), gap(0, 4, 1 << 20), gap(6, 10, 1 << 20)], [None, None, None]);
}

#[test]
fn damage_to_synced_bytes_above_the_recovery_point_is_not_a_torn_write() {
    let disk = MemoryDisk::default();
    let (mut log, _) = try_open(&disk, large()).unwrap();
    log.append(&batch(0, 1, 2, 10)).unwrap();
    sync(&mut log);
    disk.overwrite(FIRST_SEGMENT, vec![0; log.bytes() as usize]);
    assert!(matches!(try_open(&disk, large()), Err(StorageError::Corrupt { .. })));
    assert_eq!(repaired(&disk), Ok((Offset(2), Vec::new())));
}

#[test]
fn intact_batches_after_a_torn_write_can_be_saved() {
    let disk = MemoryDisk::default();
    let (mut all, ends) = five(&disk);
    assert!(TornTail::find(&disk, DIRECTORY).unwrap().is_none());
    all[ends[1]..ends[2]].fill(0);
    disk.overwrite(FIRST_SEGMENT, all.clone());
    TornTail::find(&disk, DIRECTORY).unwrap().unwrap().save("saved").now_or_never().unwrap().unwrap();
    assert_eq!(disk.content("saved/00000000000000000004.log"), all[ends[2]..]);
}

#[test]
fn a_roll_right_after_recovery_makes_a_checkpoint_due() {
    let disk = MemoryDisk::default();
    let (all, _) = five(&disk);
    let (mut log, _) = try_open(&disk, LogConfig { segment_bytes: all.len() as _, ..small() }).unwrap();
    log.append(&batch(10, 1, 2, 10)).unwrap();
    assert!(log.has_much_unsynced() && log.needs_checkpoint());
}

#[test]
fn invalid_bytes_before_committed_batches_are_damage_although_no_marker_says_so() {
    for (committed, epoch, is_damage) in [(10, 1, true), (5, 1, true), (4, 1, false), (10, 0, false)] {
        let disk = MemoryDisk::default();
        let (mut all, ends) = five(&disk);
        all[ends[2] - 1] ^= 1;
        disk.overwrite(FIRST_SEGMENT, all);
        let tail = TornTail::find(&disk, DIRECTORY).unwrap().unwrap();
        assert_eq!(tail.mark_if_committed(Offset(committed), LeaderEpoch(epoch)), Ok(is_damage));
        match try_open(&disk, large()) {
            Ok((log, _)) => assert_eq!((is_damage, log.end()), (false, Offset(2))),
            Err(error) => assert!(is_damage && matches!(error, StorageError::Corrupt { .. }), "{error}"),
        }
    }
}
