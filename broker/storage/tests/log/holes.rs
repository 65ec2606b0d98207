//! Damaged batches are repaired with copies from another log.

use futures_util::FutureExt;
use model::{Offset, batches};
use storage::Log;
use storage::holes::Hole;
use storage::repair::{Survey, read_copy};

use crate::batch::batch;
use crate::disk::MemoryDisk;
use crate::{DIRECTORY, closed, everything, files, open, small, sync};

/// Twelve batches of two records in several segments. `epoch` gives the leader epoch of each batch.
fn filled(disk: &MemoryDisk, epoch: fn(i32) -> i32, value_bytes: usize) -> Log<MemoryDisk> {
    let mut log = open(disk);
    for index in 0..12 {
        log.append(&batch(log.end().0, epoch(index), 2, value_bytes)).unwrap();
    }
    sync(&mut log);
    log
}

fn rising(index: i32) -> i32 {
    1 + index / 5
}

fn first_hole(log: &Log<MemoryDisk>) -> Option<Hole> {
    let mut next = log.start();
    while let Some(scan) = log.begin_scan(next) {
        let scanned = scan.run(next, 1 << 20);
        if let Some((hole, _)) = log.hole_at(scanned) {
            return Some(hole);
        }
        assert!(next < scanned.next, "the scan stops at {next} without a hole");
        next = scanned.next;
    }
    None
}

/// True if the hole has a complete copy afterwards.
fn copy(hole: &mut Hole, source: &Log<MemoryDisk>) -> bool {
    while hole.wanted().is_some_and(|wanted| hole.offer(&source.read_copy(wanted, 300).unwrap())) {}
    hole.wanted().is_none()
}

fn flip(disk: &MemoryDisk, path: &str, position: usize) {
    let mut bytes = disk.content(path);
    bytes[position] ^= 1;
    disk.overwrite(path, bytes);
}

#[test]
fn a_scan_finds_a_flipped_bit_in_any_byte_and_a_copy_restores_the_file() {
    let (disk, source) = (MemoryDisk::default(), filled(&MemoryDisk::default(), rising, 20));
    let mut log = filled(&disk, rising, 20);
    assert!(first_hole(&log).is_none());
    for path in files(&disk, ".log") {
        let intact = disk.content(&path);
        for position in 0..intact.len() {
            flip(&disk, &path, position);
            let mut hole = first_hole(&log).unwrap_or_else(|| panic!("byte {position} of {path}"));
            assert!(copy(&mut hole, &source), "byte {position} of {path}");
            log.fill(&hole).unwrap().unwrap().run().now_or_never().unwrap().unwrap();
            assert_eq!(disk.content(&path), intact, "byte {position} of {path}");
        }
    }
}

#[test]
fn batches_of_another_leader_epoch_or_size_are_no_copy() {
    let disk = MemoryDisk::default();
    let log = filled(&disk, rising, 20);
    flip(&disk, &files(&disk, ".log")[0], 100);
    for other in [filled(&MemoryDisk::default(), |_| 2, 20), filled(&MemoryDisk::default(), rising, 21)] {
        let mut hole = first_hole(&log).unwrap();
        assert!(!copy(&mut hole, &other));
    }
}

#[test]
fn a_hole_is_not_filled_after_a_truncation() {
    let (disk, source) = (MemoryDisk::default(), filled(&MemoryDisk::default(), rising, 20));
    let mut log = filled(&disk, rising, 20);
    let last = files(&disk, ".log").pop().unwrap();
    flip(&disk, &last, disk.content(&last).len() - 1);
    let mut hole = first_hole(&log).unwrap();
    assert!(copy(&mut hole, &source));
    log.truncate_to(Offset(2)).unwrap();
    assert!(log.fill(&hole).unwrap().is_none());
}

#[test]
fn two_closed_logs_that_are_damaged_in_different_batches_repair_each_other() {
    let disks = [MemoryDisk::default(), MemoryDisk::default()];
    let intact = disks.each_ref().map(|disk| closed(disk, small()));
    let size = batches(&intact[0]).next().unwrap().unwrap().0.size;
    for (disk, position) in disks.iter().zip([size - 1, 2 * size - 1]) {
        flip(disk, &files(disk, ".log")[0], position);
    }
    for (disk, source) in [(&disks[0], &disks[1]), (&disks[1], &disks[0])] {
        let Ok([mut hole]) = <[Hole; 1]>::try_from(Survey::holes(disk, DIRECTORY).unwrap()) else { panic!("no hole") };
        assert!(hole.offer(&read_copy(source, DIRECTORY, hole.wanted().unwrap(), 1 << 20).unwrap()));
        hole.fill_closed(disk).now_or_never().unwrap().unwrap();
    }
    assert_eq!(disks.each_ref().map(|disk| everything(&open(disk))), intact);
}

#[test]
fn a_longer_copy_of_the_last_batch_of_a_closed_log_is_kept_whole() {
    let (disk, source) = (MemoryDisk::default(), MemoryDisk::default());
    let original = closed(&disk, small());
    let (last, _) = batches(&original).last().unwrap().unwrap();
    let mut log = open(&source);
    log.append(&original[..original.len() - last.size]).unwrap();
    // Like a batch to which the other replica's compaction has added a delete horizon.
    log.append(&batch(last.base_offset.0, last.leader_epoch.0, 1, 31)).unwrap();
    assert_eq!(everything(&log).len(), original.len() + 1);
    let path = files(&disk, ".log").pop().unwrap();
    flip(&disk, &path, disk.content(&path).len() - 1);

    let mut hole = Survey::holes(&disk, DIRECTORY).unwrap().pop().unwrap();
    assert!(copy(&mut hole, &log));
    hole.fill_closed(&disk).now_or_never().unwrap().unwrap();
    assert_eq!(everything(&open(&disk)), everything(&log));
}

#[test]
fn the_batches_around_those_without_a_copy_get_their_own_places_back() {
    let disk = MemoryDisk::default();
    let intact = closed(&disk, storage::LogConfig { segment_bytes: 2_400, ..small() });
    let all: Vec<&[u8]> = batches(&intact).map(|one| one.unwrap().1).collect();
    let (path, size) = (&files(&disk, ".log")[0], all[0].len());
    (2..18).for_each(|number| flip(&disk, path, (number + 1) * size - 1));

    let Ok([mut hole]) = <[Hole; 1]>::try_from(Survey::holes(&disk, DIRECTORY).unwrap()) else { panic!("no hole") };
    for run in [2..5, 6..9, 12..18] {
        if Offset(2) < Offset(run.start as i64) {
            hole.skip_to(Offset(run.start as i64));
        }
        assert!(hole.offer(&all[run].concat()));
    }
    hole.place(&disk);
    hole.fill_closed(&disk).now_or_never().unwrap().unwrap();
    let left = Survey::holes(&disk, DIRECTORY).unwrap();
    assert_eq!(left.iter().map(Hole::offsets).collect::<Vec<_>>(), [Offset(5)..Offset(6), Offset(9)..Offset(12)]);
    [5, 9, 10, 11].into_iter().for_each(|number| flip(&disk, path, (number + 1) * size - 1));
    assert!(intact.starts_with(&disk.content(path)));
}

#[test]
fn a_truncation_behind_a_damaged_batch_changes_nothing_and_succeeds_after_the_repair() {
    let (disk, source) = (MemoryDisk::default(), filled(&MemoryDisk::default(), rising, 20));
    let mut log = filled(&disk, rising, 20);
    let (path, end) = (files(&disk, ".log").remove(0), log.end());
    flip(&disk, &path, 70);
    assert!(log.truncate_to(Offset(2)).unwrap_err().is_damage());
    assert_eq!((log.has_failed(), log.end()), (false, end));

    let mut hole = first_hole(&log).unwrap();
    assert!(copy(&mut hole, &source));
    log.fill(&hole).unwrap().unwrap().run().now_or_never().unwrap().unwrap();
    log.truncate_to(Offset(2)).unwrap();
    assert_eq!(log.end(), Offset(2));
}
