//! No space to create or rename a file: the step is refused, the log stays usable, and a later attempt succeeds.

use futures_util::FutureExt;
use model::{Offset, Timestamp};
use storage::{CleanupPolicy, Log, LogConfig, Step, StorageError, checkpoint};

use crate::batch::{batch, batch_of};
use crate::disk::MemoryDisk;
use crate::{DIRECTORY, everything, open, small, sync, try_open};

type Tested = Log<MemoryDisk>;

fn now<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().unwrap()
}

/// Twenty records of one producer in five segments, not synced.
fn twenty(config: LogConfig) -> (MemoryDisk, Tested) {
    let disk = MemoryDisk::default();
    let (mut log, _) = try_open(&disk, config).unwrap();
    for offset in 0..20 {
        log.append(&batch_of((7, 0, offset as i32), offset, 1 + offset as i32 / 8, 1, 60)).unwrap();
    }
    (disk, log)
}

/// Runs `step` on a disk that refuses names from the first on, then from the second on, and so on. After each refusal
/// it runs again with space, and the log must end up as if nothing had been refused.
fn survives_each_refusal(config: LogConfig, step: impl Fn(&mut Tested) -> Result<(), StorageError>) {
    let run = |allowed| {
        let (disk, mut log) = twenty(config);
        sync(&mut log);
        disk.refuse_names_after(allowed);
        let result = step(&mut log);
        disk.refuse_names_after(None);
        if let Err(error) = &result {
            assert!(matches!(error, StorageError::Full { .. }), "after {allowed:?} names: {error}");
            step(&mut log).unwrap();
        }
        log.append(&batch(log.end().0, 9, 1, 10)).unwrap();
        sync(&mut log);
        let content = (log.start(), everything(&log));
        drop(log);
        disk.lose_power(|_| 0);
        let log = open(&disk);
        assert_eq!((log.start(), everything(&log)), content, "after {allowed:?} names");
        (result.is_err(), content)
    };
    let (_, expected) = run(None);
    let refused: Vec<_> = (0..).map(|allowed| run(Some(allowed))).take_while(|(is_refused, _)| *is_refused).collect();
    assert!(!refused.is_empty());
    assert!(refused.iter().all(|(_, content)| *content == expected));
}

fn advance(log: &mut Tested, to: i64) -> Result<(), StorageError> {
    let Some(pending) = log.begin_start(Offset(to)) else { return Ok(()) };
    log.finish_start(now(pending.run())?)
}

#[test]
fn advancing_the_log_start_survives_a_full_disk() {
    survives_each_refusal(small(), |log| advance(log, 9));
    survives_each_refusal(small(), |log| advance(log, 30));
}

#[test]
fn a_log_start_without_space_leaves_no_producer_snapshot() {
    let (disk, mut log) = twenty(small());
    let before = disk.names();
    for limit in 0.. {
        disk.limit(Some(limit));
        if advance(&mut log, 9).is_ok() {
            break;
        }
        assert_eq!(disk.names(), before, "with {limit} bytes");
    }
    assert!(disk.names().iter().any(|name| name.ends_with("09.snapshot")), "{:?}", disk.names());
}

#[test]
fn appending_a_batch_that_spans_the_start_survives_a_full_disk() {
    survives_each_refusal(small(), |log| {
        advance(log, 30)?;
        log.append(&batch(28, 5, 4, 10))
    });
}

#[test]
fn resetting_a_log_survives_a_full_disk() {
    survives_each_refusal(small(), |log| {
        let kept = now(log.begin_anew_at(Offset(3)).run())?;
        let settled = now(log.finish_anew(kept)?.run())?;
        log.settled(settled);
        Ok(())
    });
}

#[test]
fn compaction_survives_a_full_disk() {
    let config = LogConfig { cleanup_policy: CleanupPolicy::Compact, min_cleanable_dirty_ratio: 0.0, ..small() };
    survives_each_refusal(config, |log| {
        let mut compaction = log.begin_compaction(Timestamp(2_000), log.end(), 1 << 20).unwrap();
        loop {
            match compaction.step()? {
                Step::Worked { .. } => {}
                Step::Ready(pending) => assert!(log.swap(now(pending.run())?)?),
                Step::Done => return log.finish_compaction(now(compaction.keep())?),
            }
        }
    });
}

#[test]
fn a_partial_checkpoint_leaves_no_stray_file() {
    for allowed in 0..4 {
        let (disk, mut log) = twenty(small());
        let done = now(log.begin_sync().unwrap().run()).unwrap();
        disk.refuse_names_after(Some(allowed));
        assert_eq!(log.finish_sync(done), Offset(20));
        disk.refuse_names_after(None);
        log.truncate_to(Offset(2)).unwrap();
        let is_stale = |name: &String| name.ends_with(".tmp") || name.ends_with("4.snapshot");
        assert!(!disk.names().iter().any(is_stale), "after {allowed} names: {:?}", disk.names());
    }
}

#[test]
fn a_file_that_cannot_be_replaced_gives_its_space_back() {
    let (disk, path) = (MemoryDisk::default(), format!("{DIRECTORY}/state"));
    disk.limit(Some(10));
    now(checkpoint::replace_file(&disk, &path, &[1; 11])).unwrap_err();
    assert_eq!(disk.names(), [""; 0]);
    disk.refuse_names_after(Some(1));
    now(checkpoint::replace_file(&disk, &path, &[1; 10])).unwrap_err();
    assert_eq!(disk.names(), [""; 0]);
}

#[test]
fn a_full_disk_on_a_directory_sync_is_fatal_as_the_new_file_may_be_durable() {
    let (disk, mut log) = twenty(small());
    disk.refuse_directory_syncs();
    assert!(now(log.begin_anew_at(Offset(3)).run()).unwrap_err().is_final());
    assert!(log.append(&batch(20, 9, 1, 10)).is_err(), "the next start would discard this record");
}
