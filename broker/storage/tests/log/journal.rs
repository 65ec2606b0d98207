//! Logs that share a journal: what they report as durable survives, and no entry reaches a file it was not written for.

use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::Either;
use host::{Disk, File};
use model::{Offset, Planted};
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};
use storage::journal::{self, Journal, Replayed};
use storage::{Log, LogConfig, RecentBatches, StorageError, SyncedTo};
use tokio::sync::watch;

use crate::batch::batch;
use crate::disk::MemoryDisk;
use crate::everything;

const LOGS: usize = 3;
const BLOCK: usize = 4096;
/// Two files of a header and three small frames each.
const SMALL: u64 = 8 * BLOCK as u64;
const FIRST_FILE: &str = "data/journal/0.frames";

/// A process with a log directory.
struct Node {
    disk: MemoryDisk,
    journal: Arc<Journal<MemoryDisk>>,
    writer: Pin<Box<dyn Future<Output = StorageError>>>,
    logs: Vec<Log<MemoryDisk>>,
    replayed: Replayed,
    is_disk_full: watch::Sender<bool>,
}

fn now<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().expect("a disk in memory never waits")
}

impl Node {
    fn start(disk: &MemoryDisk, journal_bytes: u64, segment_bytes: u64, random: u64) -> Result<Node, StorageError> {
        now(disk.sync_names_below("data")).map_err(|error| StorageError::of("data", &error))?;
        let replayed = now(journal::replay(disk, "data", Planted::NONE))?;
        now(journal::remove(disk, "data"))?;
        let is_disk_full = watch::Sender::new(false);
        let journal = Journal::new(disk, "data", journal_bytes, random, Planted::NONE);
        let journal = Arc::new(journal.not_growing_while(is_disk_full.subscribe()));
        // Some entries are still in it when their frame is assembled, and others are read from their segment.
        let recent = Arc::new(RecentBatches::new(300));
        let mut logs = Vec::new();
        for index in 0..LOGS {
            let config = LogConfig { segment_bytes, checkpoint_bytes: 300, ..LogConfig::default() };
            let (mut log, _) = now(Log::open(disk, &format!("data/orders-{index}"), config))?;
            log.use_journal(journal.clone());
            log.keep_in(recent.clone());
            logs.push(log);
        }
        let shared = journal.clone();
        let mut writer = Box::pin(async move { shared.write().await });
        assert!(writer.as_mut().now_or_never().is_none());
        Ok(Node { disk: disk.clone(), journal, writer, logs, replayed, is_disk_full })
    }

    /// A new node whose logs have one synced record each, and so a marker.
    fn in_use(journal_bytes: u64) -> Node {
        let mut node = Node::start(&MemoryDisk::default(), journal_bytes, 1 << 30, 100).unwrap();
        node.append_to_all();
        node.sync().unwrap();
        node
    }

    fn append(&mut self, index: usize, epoch: i32, value_bytes: usize) -> Result<(), StorageError> {
        let log = &mut self.logs[index];
        log.append_and_keep(&batch(log.end().0, epoch, 1, value_bytes).into())
    }

    fn append_to_all(&mut self) {
        (0..LOGS).for_each(|index| self.append(index, 1, 20).unwrap());
    }

    /// Runs a flush of each log at once, without telling the logs the results.
    fn run_syncs(&mut self) -> Result<Vec<(usize, SyncedTo)>, StorageError> {
        let pending = self.logs.iter_mut().enumerate().filter_map(|(index, log)| Some((index, log.begin_flush()?)));
        let mut running: Vec<_> = pending.map(|(index, sync)| (index, Box::pin(sync.run()), None)).collect();
        running.iter_mut().for_each(|(_, sync, done)| *done = sync.as_mut().now_or_never());
        // It yields once.
        for _ in 0..2 {
            if let Some(error) = self.writer.as_mut().now_or_never() {
                return Err(error);
            }
        }
        running.into_iter().map(|(index, sync, done)| Ok((index, done.unwrap_or_else(|| now(sync))?))).collect()
    }

    fn sync(&mut self) -> Result<(), StorageError> {
        for (index, done) in self.run_syncs()? {
            self.logs[index].finish_sync(done);
        }
        Ok(())
    }

    fn synced(&self) -> Vec<i64> {
        self.logs.iter().map(|log| log.synced().0).collect()
    }

    /// Loses everything that was not synced.
    fn after_power_loss(self) -> Node {
        let disk = self.disk.clone();
        drop(self);
        disk.lose_power(|_| 0);
        Node::start(&disk, SMALL, 1 << 30, 200).unwrap()
    }
}

#[test]
fn one_sync_makes_all_logs_durable() {
    let mut node = Node::in_use(SMALL);
    node.append_to_all();
    node.sync().unwrap();

    let syncs = node.disk.syncs();
    node.append_to_all();
    node.sync().unwrap();
    assert_eq!(node.disk.syncs() - syncs, 1);
    assert_eq!(node.synced(), [3; LOGS]);
    assert!(node.logs.iter().all(|log| !log.has_unsynced()));

    let node = node.after_power_loss();
    assert_eq!((node.synced(), node.replayed.segments), (vec![3; LOGS], LOGS));
    assert!(node.disk.names().iter().all(|name| !name.contains("journal")), "{:?}", node.disk.names());
}

/// Journals batches of `value_bytes` until the first log has 2 KiB, and replays them after `sector` went bad.
fn replayed_with_bad_sector(value_bytes: usize, sector: Range<usize>, before: impl Fn(&MemoryDisk)) -> Outcome {
    const SEGMENT: &str = "data/orders-0/00000000000000000000.log";
    let mut node = Node::in_use(64 << 20);
    let disk = node.disk.clone();
    let synced_bytes = disk.content(SEGMENT).len();
    while disk.content(SEGMENT).len() < 2_048 {
        node.append(0, 1, value_bytes).unwrap();
        node.sync().unwrap();
    }
    let written = disk.content(SEGMENT);
    drop(node);
    before(&disk);
    disk.make_unreadable(SEGMENT, sector);
    let (_, orphans) = now(journal::replay_with_orphans(&disk, "data", Planted::NONE)).unwrap();
    let is_readable = disk.open(SEGMENT).unwrap().read_at(0, &mut [0; 2_048]).is_ok();
    let left = orphans.into_values().flatten().collect();
    Outcome { written, synced_bytes, replayed: disk.content(SEGMENT), is_readable, left }
}

struct Outcome {
    written: Vec<u8>,
    /// What the segment had before its first entry.
    synced_bytes: usize,
    replayed: Vec<u8>,
    is_readable: bool,
    /// The entries that the replay could not apply.
    left: Vec<(u64, Vec<u8>)>,
}

#[test]
fn entries_that_together_cover_a_bad_sector_repair_it() {
    let Outcome { written, replayed, is_readable, left, .. } = replayed_with_bad_sector(40, 512..1_024, |_| {});
    assert_eq!((replayed, is_readable, left), (written, true, Vec::new()));
}

#[test]
fn an_entry_that_begins_in_a_bad_sector_is_written_beyond_it_and_returned() {
    let lose_power = |disk: &MemoryDisk| disk.lose_power(|_| 0);
    for before in [|_: &MemoryDisk| {}, lose_power] {
        let Outcome { written, synced_bytes, replayed, left, .. } = replayed_with_bad_sector(900, 0..512, before);
        assert_eq!(replayed[512..], written[512..]);
        let [(position, bytes)] = &left[..] else { panic!("{} entries were returned", left.len()) };
        assert_eq!((*position as usize, &bytes[..]), (synced_bytes, &written[synced_bytes..][..bytes.len()]));
        assert!(900 < bytes.len());
    }
}

#[test]
fn an_entry_that_has_only_the_twin_of_its_marker_and_meets_a_bad_sector_is_returned() {
    let remove_markers = |disk: &MemoryDisk| {
        disk.names().iter().filter(|name| name.ends_with(".tmp")).for_each(|name| disk.remove(name).unwrap());
    };
    let Outcome { written, synced_bytes, left, .. } = replayed_with_bad_sector(900, 0..512, remove_markers);
    let [(position, bytes)] = &left[..] else { panic!("{} entries were returned", left.len()) };
    assert_eq!((*position as usize, &bytes[..]), (synced_bytes, &written[synced_bytes..][..bytes.len()]));
}

#[test]
fn a_flush_takes_one_sync_however_far_the_segment_and_the_recovery_point_lag() {
    let mut node = Node::in_use(64 << 20);
    for _ in 0..60 {
        node.append(0, 1, 50_000).unwrap();
        node.sync().unwrap();
    }
    assert!(node.logs[0].needs_checkpoint());
    let checkpoint = node.logs[0].begin_checkpoint().unwrap();

    let syncs = node.disk.syncs();
    node.append(0, 1, 20).unwrap();
    node.sync().unwrap();
    assert_eq!((node.disk.syncs() - syncs, node.synced()[0]), (1, 62));

    assert_eq!(node.logs[0].finish_sync(now(checkpoint.run()).unwrap()), Offset(62));
    assert!(!node.logs[0].needs_checkpoint());
    assert_eq!(node.after_power_loss().synced()[0], 62);
}

#[test]
fn an_entry_has_the_bytes_that_were_appended_even_if_the_segment_has_lost_them() {
    const SEGMENT: &str = "data/orders-0/00000000000000000000.log";
    let mut node = Node::in_use(SMALL);
    node.append(0, 1, 20).unwrap();
    node.append(0, 1, 20).unwrap();
    let mut bytes = node.disk.content(SEGMENT);
    *bytes.last_mut().unwrap() ^= 1;
    node.disk.overwrite(SEGMENT, bytes);
    node.sync().unwrap();
    assert_eq!(node.after_power_loss().synced()[0], 3);
}

#[test]
fn a_segment_is_written_back_once_a_mebibyte_of_it_is_only_in_the_journal() {
    let mut node = Node::in_use(64 << 20);
    for _ in 0..21 {
        assert!(node.journal.until_segments_lag().now_or_never().is_none());
        node.append(0, 1, 50_000).unwrap();
        node.append(1, 1, 20).unwrap();
        node.sync().unwrap();
    }
    now(node.journal.until_segments_lag());
    now(node.journal.write_back()).unwrap();
    assert!(node.journal.until_segments_lag().now_or_never().is_none());

    now(journal::remove(&node.disk, "data")).unwrap();
    now(node.disk.sync_names_below("data")).unwrap();
    assert_eq!(node.after_power_loss().synced(), [22, 1, 1]);
}

#[test]
fn a_large_append_is_written_once() {
    // The limit is higher for an append that shares its sync with another.
    for (sizes, copies) in [(&[82_000][..], 2), (&[100_000], 1), (&[100_000, 100_000], 2), (&[300_000, 300_000], 1)] {
        let mut node = Node::in_use(16 << 20);
        let written = node.disk.written();
        sizes.iter().enumerate().for_each(|(index, &size)| node.append(index, 1, size).unwrap());
        node.sync().unwrap();
        assert_eq!((node.disk.written() - written) / sizes.iter().sum::<usize>(), copies, "{sizes:?}");
        assert_eq!(node.after_power_loss().synced()[0], 2);
    }
}

#[test]
fn a_file_is_not_reused_before_its_segments_are_synced() {
    let mut node = Node::in_use(SMALL);
    node.append(1, 1, 20).unwrap();
    for _ in 0..20 {
        node.append(0, 1, 20).unwrap();
        node.sync().unwrap();
    }
    assert_eq!(node.after_power_loss().synced(), [21, 2, 1]);
}

#[test]
fn damage_to_an_idle_log_is_no_torn_write_after_its_entries_are_overwritten() {
    const SEGMENT: &str = "data/orders-1/00000000000000000000.log";
    // In the leader epoch and in the value of the last batch.
    for position in [14, 70] {
        let mut node = Node::in_use(SMALL);
        let start = node.disk.content(SEGMENT).len();
        node.append(1, 1, 20).unwrap();
        for _ in 0..20 {
            node.append(0, 1, 20).unwrap();
            node.sync().unwrap();
            now(node.journal.sync_segments()).unwrap();
            node.logs.iter_mut().for_each(Log::mark_journaled);
        }
        let mut bytes = node.disk.content(SEGMENT);
        bytes[start + position] ^= 1;
        node.disk.overwrite(SEGMENT, bytes);
        let started = Node::start(&node.disk, SMALL, 1 << 30, 200);
        assert!(matches!(started, Err(StorageError::Corrupt { position, .. }) if position == start as u64));
    }
}

#[test]
fn a_dropped_log_is_synced_at_once_so_that_its_files_can_be_closed() {
    let mut node = Node::in_use(SMALL);
    node.append_to_all();
    node.sync().unwrap();
    assert!(node.journal.until_segments_need_sync().now_or_never().is_none());

    node.logs.pop();
    now(node.journal.until_segments_need_sync());
    now(node.journal.sync_segments()).unwrap();
    now(journal::remove(&node.disk, "data")).unwrap();
    now(node.disk.sync_names_below("data")).unwrap();
    assert_eq!(node.after_power_loss().synced(), [1, 1, 2]);
}

#[test]
fn a_damaged_log_does_not_fail_the_journal() {
    let mut node = Node::in_use(SMALL);
    node.append_to_all();
    node.append_to_all();
    node.sync().unwrap();
    let segment = "data/orders-2/00000000000000000000.log";
    let mut bytes = node.disk.content(segment);
    bytes[70] ^= 1;
    node.disk.overwrite(segment, bytes);
    assert!(node.logs[2].truncate_to(Offset(2)).is_err_and(|error| error.is_damage()));

    node.logs.pop();
    now(node.journal.until_segments_need_sync());
    now(node.journal.sync_segments()).unwrap();
}

#[test]
fn a_cleared_journal_is_not_needed() {
    let mut node = Node::in_use(SMALL);
    node.append_to_all();
    node.sync().unwrap();
    node.writer = Box::pin(std::future::pending());
    now(node.journal.clear()).unwrap();
    now(node.disk.sync_names_below("data")).unwrap();
    node.append(0, 1, 20).unwrap();
    node.sync().unwrap();

    let node = node.after_power_loss();
    assert_eq!((node.synced(), node.replayed), (vec![3, 2, 2], Replayed::default()));
}

#[test]
fn on_a_full_disk_logs_sync_their_own_files() {
    let mut node = Node::in_use(SMALL);
    node.append_to_all();
    node.disk.limit(Some(0));
    node.sync().unwrap();
    node.disk.limit(None);
    assert_eq!(node.after_power_loss().synced(), [2; LOGS]);
}

#[test]
fn the_journal_leaves_the_released_reserve_alone() {
    let mut node = Node::in_use(1 << 20);
    node.append_to_all();
    node.sync().unwrap();
    let length = node.disk.content(FIRST_FILE).len();

    node.is_disk_full.send_replace(true);
    for _ in 0..4 {
        node.append_to_all();
        node.sync().unwrap();
    }
    assert_eq!(node.disk.content(FIRST_FILE).len(), length);

    node.is_disk_full.send_replace(false);
    node.append_to_all();
    node.sync().unwrap();
    assert!(length < node.disk.content(FIRST_FILE).len());
    assert_eq!(node.after_power_loss().synced(), [7; LOGS]);
}

#[test]
fn a_failed_sync_of_the_journal_makes_nothing_durable() {
    let mut node = Node::in_use(SMALL);
    node.append_to_all();
    node.sync().unwrap();
    node.append_to_all();
    node.disk.fail_syncs();
    assert!(matches!(node.sync(), Err(StorageError::Failed { file, .. }) if file == FIRST_FILE));
    assert_eq!(node.synced(), [2; LOGS]);
}

/// Writes one frame for each log, changes a byte of the journal, and loses power.
fn after_damage(position: usize) -> Node {
    let mut node = Node::in_use(SMALL);
    for index in 0..LOGS {
        node.append(index, 1, 20).unwrap();
        node.sync().unwrap();
    }
    let mut bytes = node.disk.content(FIRST_FILE);
    bytes[position] ^= 1;
    node.disk.overwrite(FIRST_FILE, bytes);
    node.after_power_loss()
}

#[test]
fn damage_is_reported_and_the_other_frames_are_applied() {
    for byte in [0, 5, 15, 20, 100] {
        let node = after_damage(2 * BLOCK + byte);
        assert_eq!(node.synced(), [2, 1, 2]);
        assert_eq!(node.replayed.damage, Some((FIRST_FILE.into(), 2 * BLOCK as u64)), "byte {byte}");
    }
    let node = after_damage(9);
    assert_eq!((node.synced(), node.replayed.damage), (vec![2; LOGS], Some((FIRST_FILE.into(), 0))));
}

#[test]
fn an_invalid_last_frame_is_a_torn_write() {
    let node = after_damage(3 * BLOCK + 100);
    assert_eq!((node.synced(), node.replayed.damage), (vec![2, 2, 1], None));
}

#[test]
fn a_journal_of_a_later_release_is_refused() {
    let mut node = Node::in_use(SMALL);
    node.append_to_all();
    node.sync().unwrap();
    node.disk.overwrite(FIRST_FILE, storage::checkpoint::seal(&[0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 7]));
    let error = now(journal::replay(&node.disk, "data", Planted::NONE)).unwrap_err();
    assert_eq!(error.to_string(), "cannot read data/journal/0.frames at byte 0 (version 2 is of a later release)");
}

#[derive(Clone, Debug)]
enum Step {
    Append {
        log: usize,
        value_bytes: usize,
    },
    Truncate {
        log: usize,
        records: i64,
    },
    MoveStart {
        log: usize,
        records: i64,
    },
    /// The logs hear of the result at the next `Sync`.
    BeginSync,
    Sync,
    SyncSegments,
    /// Begins a checkpoint of the log, runs the one that was begun, or finishes the one that has run.
    Checkpoint {
        log: usize,
    },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        10 => (0..LOGS, prop_oneof![9 => Just(20), 1 => 0..6_000usize])
            .prop_map(|(log, value_bytes)| Step::Append { log, value_bytes }),
        2 => (0..LOGS, 1..6i64).prop_map(|(log, records)| Step::Truncate { log, records }),
        1 => (0..LOGS, 1..6i64).prop_map(|(log, records)| Step::MoveStart { log, records }),
        2 => Just(Step::BeginSync),
        8 => Just(Step::Sync),
        2 => Just(Step::SyncSegments),
        8 => (0..LOGS).prop_map(|log| Step::Checkpoint { log }),
    ]
}

/// What one log may contain after a crash.
#[derive(Clone, Default)]
struct Expected {
    /// Each batch has one record, so its index is its offset.
    batches: Vec<Vec<u8>>,
    /// Its content before each truncation that is not durable yet.
    earlier: Vec<Vec<Vec<u8>>>,
    durable: Offset,
    epoch: i32,
}

fn run(node: &mut Node, expected: &mut [Expected], steps: &[Step]) -> Result<(), StorageError> {
    let mut begun: Vec<(usize, SyncedTo)> = Vec::new();
    let mut checkpoints: [_; LOGS] = std::array::from_fn(|_| None);
    for step in steps {
        match *step {
            Step::Append { log, value_bytes } => {
                let Expected { batches, epoch, .. } = &mut expected[log];
                batches.push(batch(batches.len() as i64, *epoch, 1, value_bytes));
                node.append(log, *epoch, value_bytes)?;
            }
            Step::Truncate { log, records } => {
                let to = node.logs[log].end().plus(-records).max(node.logs[log].start());
                let Expected { batches, earlier, durable, epoch } = &mut expected[log];
                earlier.push(batches.clone());
                batches.truncate(to.0 as usize);
                (*durable, *epoch) = (to.min(*durable), *epoch + 1);
                node.logs[log].truncate_to(to)?;
            }
            Step::MoveStart { log, records } => {
                let log = &mut node.logs[log];
                if let Some(pending) = log.begin_start(log.start().plus(records).min(log.synced())) {
                    log.finish_start(now(pending.run())?)?;
                }
            }
            Step::BeginSync | Step::Sync => {
                for (index, done) in begun.drain(..) {
                    node.logs[index].finish_sync(done);
                }
                match step {
                    Step::Sync => node.sync()?,
                    _ => begun = node.run_syncs()?,
                }
            }
            Step::SyncSegments => now(node.journal.sync_segments())?,
            Step::Checkpoint { log } => {
                checkpoints[log] = match checkpoints[log].take() {
                    None => node.logs[log].begin_checkpoint().map(Either::Left),
                    Some(Either::Left(pending)) => Some(Either::Right(now(pending.run())?)),
                    Some(Either::Right(done)) => {
                        node.logs[log].finish_sync(done);
                        None
                    }
                };
            }
        }
        for (log, expected) in node.logs.iter().zip(&mut *expected) {
            expected.durable = log.synced();
            if !log.has_unsynced() {
                expected.earlier.clear();
            }
        }
    }
    Ok(())
}

proptest! {
    /// Each process dies at any of its disk operations, also during the replay.
    #[test]
    fn durable_records_survive_and_histories_never_mix(
        processes in prop::collection::vec((prop::collection::vec(step(), 1..80), 0..250usize, any::<bool>()), 1..4),
        segment_bytes in prop_oneof![Just(400), Just(1 << 20)],
        seed in any::<[u8; 32]>(),
    ) {
        let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &seed);
        let disk = MemoryDisk::default();
        let mut expected = vec![Expected::default(); LOGS];
        for (steps, operations, loses_power) in processes.into_iter().chain([(Vec::new(), 0, false)]) {
            disk.die_after(Some(random.next_u32() as usize % 20));
            drop(Node::start(&disk, SMALL, segment_bytes, random.next_u64()));
            if random.next_u32().is_multiple_of(2) {
                disk.lose_power(|count| random.next_u32() as usize % count);
            }
            disk.die_after(None);
            let mut node = Node::start(&disk, SMALL, segment_bytes, random.next_u64()).unwrap();
            prop_assert_eq!(&node.replayed.damage, &None);
            for (log, expected) in node.logs.iter().zip(&mut expected) {
                prop_assert!(expected.durable <= log.end(), "durable up to {}, found {}", expected.durable, log.end());
                let (start, end, found) = (log.start().0 as usize, log.end().0 as usize, everything(log));
                expected.earlier.push(expected.batches.clone());
                let history = expected.earlier.iter()
                    .find(|batches| batches.get(start..end).is_some_and(|kept| kept.concat() == found));
                prop_assert!(history.is_some(), "the log never had this content");
                let batches = history.unwrap()[..end].to_vec();
                *expected = Expected { batches, earlier: Vec::new(), durable: log.end(), epoch: expected.epoch };
            }

            disk.die_after(Some(operations));
            let _died = run(&mut node, &mut expected, &steps);
            drop(node);
            if loses_power {
                disk.lose_power(|count| random.next_u32() as usize % count);
            }
        }
    }
}
