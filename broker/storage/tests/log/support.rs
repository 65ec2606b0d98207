//! Opening, syncing and reading a log in a test.

use futures_util::FutureExt;
use host::Disk;
use model::Offset;
use storage::{Log, LogConfig, Recovery, StorageError};

use crate::batch::{NO_PRODUCER, Recipe};
use crate::disk::MemoryDisk;

pub(crate) const DIRECTORY: &str = "orders-0";

/// Segments of a few batches, an index of nearly every one.
pub(crate) fn small() -> LogConfig {
    LogConfig { segment_bytes: 600, index_interval_bytes: 150, ..LogConfig::default() }
}

/// As a start does that does not know what the life before it left.
pub(crate) fn try_open(disk: &MemoryDisk, config: LogConfig) -> Result<(Log<MemoryDisk>, Recovery), StorageError> {
    let synced = disk.sync_names_below(DIRECTORY).now_or_never().expect("a disk in memory never waits");
    synced.expect("names are safe");
    Log::open(disk, DIRECTORY, config).now_or_never().expect("a disk in memory never waits")
}

pub(crate) fn open(disk: &MemoryDisk) -> Log<MemoryDisk> {
    try_open(disk, small()).unwrap().0
}

pub(crate) fn sync(log: &mut Log<MemoryDisk>) -> Offset {
    match log.begin_sync() {
        Some(pending) => {
            let done = pending.run().now_or_never().expect("a disk in memory never waits").unwrap();
            log.finish_sync(done)
        }
        None => log.synced(),
    }
}

/// All batches of a log, read a few at a time.
pub(crate) fn everything(log: &Log<MemoryDisk>) -> Vec<u8> {
    let mut all = Vec::new();
    let mut from = log.start();
    while from < log.end() {
        let bytes = log.read(from, log.end(), 300).unwrap();
        from = model::batches(&bytes).last().unwrap().unwrap().0.end_offset();
        all.extend_from_slice(&bytes);
    }
    all
}

/// A log of several segments whose timestamps go to and fro, closed in order.
pub(crate) fn closed(disk: &MemoryDisk, config: LogConfig) -> Vec<u8> {
    let (mut log, _) = try_open(disk, config).unwrap();
    for offset in 0..30 {
        let timestamps = vec![1_000 + 10 * offset + 35 * (offset % 4)];
        log.append(
            &Recipe {
                base_offset: offset,
                epoch: 1 + offset as i32 / 9,
                timestamps,
                value_bytes: 30,
                producer: NO_PRODUCER,
            }
            .build(),
        )
        .unwrap();
        if offset % 5 == 0 {
            sync(&mut log);
        }
    }
    let done = log.begin_close().run().now_or_never().unwrap().unwrap();
    let _ = log.finish_sync(done);
    everything(&log)
}

pub(crate) fn files(disk: &MemoryDisk, suffix: &str) -> Vec<String> {
    let names = host::Disk::list(disk, DIRECTORY).unwrap();
    names.iter().filter(|name| name.ends_with(suffix)).map(|name| format!("{DIRECTORY}/{name}")).collect()
}
