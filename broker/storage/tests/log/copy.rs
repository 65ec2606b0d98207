//! A log that is copied while it changes.

use futures_util::FutureExt;
use host::Disk;
use model::Offset;
use proptest::prelude::*;
use storage::{CopyError, Log, LogCopy, StorageError};

use crate::batch::batch_of;
use crate::disk::MemoryDisk;
use crate::{DIRECTORY, everything, open, small, sync};

const COPY: &str = "copy";

#[derive(Clone, Debug)]
enum Step {
    Append(usize),
    /// So many records before the end.
    Truncate(i64),
    DeleteRecords(i64),
    Sync,
    Copy(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (0..200_usize).prop_map(Step::Append),
        1 => (1..12_i64).prop_map(Step::Truncate),
        1 => (1..12_i64).prop_map(Step::DeleteRecords),
        2 => Just(Step::Sync),
        3 => (1..1_500_u64).prop_map(Step::Copy),
    ];
    prop::collection::vec(step, 0..60)
}

fn append(log: &mut Log<MemoryDisk>, epoch: i32, value_bytes: usize) {
    let base = log.end().0;
    log.append(&batch_of((base % 3, 0, base as i32), base, epoch, 2, value_bytes)).unwrap();
}

fn new_copy(disk: &MemoryDisk) -> LogCopy<MemoryDisk> {
    disk.create_directory(COPY).unwrap();
    LogCopy::new(disk, COPY)
}

fn seal(log: &Log<MemoryDisk>, copy: &mut LogCopy<MemoryDisk>) {
    loop {
        let step = log.plan_copy(copy, 1_000);
        let is_last = step.is_last;
        copy.write(step).unwrap();
        if is_last {
            break;
        }
    }
    copy.seal(log.state_files()).unwrap();
    copy.sync().now_or_never().unwrap().unwrap();
}

proptest! {
    #[test]
    fn the_copy_replaces_the_log_with_all_that_was_durable(steps in steps(), late in 0..8_usize, syncs: bool) {
        let disk = MemoryDisk::default();
        let (mut log, mut copy, mut epoch) = (open(&disk), new_copy(&disk), 1);
        for step in steps {
            match step {
                Step::Append(value_bytes) => append(&mut log, epoch, value_bytes),
                Step::Truncate(records) => {
                    log.truncate_to(log.end().plus(-records)).unwrap();
                    epoch += 1;
                }
                Step::DeleteRecords(records) => {
                    let to = log.start().plus(records).min(sync(&mut log));
                    if let Some(pending) = log.begin_start(to) {
                        log.finish_start(pending.run().now_or_never().unwrap().unwrap()).unwrap();
                    }
                }
                Step::Sync => _ = sync(&mut log),
                Step::Copy(bytes_max) => _ = copy.write(log.plan_copy(&copy, bytes_max)).unwrap(),
            }
        }
        seal(&log, &mut copy);
        (0..late).for_each(|_| append(&mut log, epoch, 100));
        let (before, synced) = (everything(&log), log.synced());
        if !log.complete_copy(&mut copy, u64::MAX).unwrap() {
            seal(&log, &mut copy);
            prop_assert!(log.complete_copy(&mut copy, u64::MAX).unwrap());
        }
        drop(log.switch_to(&mut copy));
        disk.remove_directory(DIRECTORY).unwrap();
        prop_assert_eq!((everything(&log), log.synced()), (before, synced));
        prop_assert!(log.indexes_equal_a_scan().unwrap());

        append(&mut log, epoch, 10);
        let (whole, synced) = (everything(&log), if syncs { sync(&mut log) } else { synced });
        disk.lose_power(|_| 0);
        let reopened = Log::open(&disk, COPY, small()).now_or_never().unwrap().unwrap().0;
        prop_assert!(synced <= reopened.end() && whole.starts_with(&everything(&reopened)));
        prop_assert_eq!(reopened.start(), log.start());
        if syncs {
            prop_assert_eq!(reopened.epochs(), log.epochs());
            prop_assert_eq!(reopened.producers().since(log.start()), log.producers().since(log.start()));
        }
    }
}

#[test]
fn a_truncation_after_the_seal_prevents_the_switch() {
    let disk = MemoryDisk::default();
    let (mut log, mut copy) = (open(&disk), new_copy(&disk));
    (0..3).for_each(|_| append(&mut log, 1, 10));
    seal(&log, &mut copy);
    log.truncate_to(Offset(2)).unwrap();
    assert!(!log.complete_copy(&mut copy, u64::MAX).unwrap());
}

#[test]
fn a_damaged_batch_is_not_copied() {
    let disk = MemoryDisk::default();
    let (mut log, mut copy) = (open(&disk), new_copy(&disk));
    append(&mut log, 1, 10);
    let segment = format!("{DIRECTORY}/00000000000000000000.log");
    let mut bytes = disk.content(&segment);
    bytes[70] ^= 1;
    disk.overwrite(&segment, bytes);
    let error = copy.write(log.plan_copy(&copy, u64::MAX)).unwrap_err();
    assert!(matches!(error, CopyError::Source(StorageError::Corrupt { position: 0, .. })), "{error}");
    assert_eq!(copy.bytes(), 0);
}
