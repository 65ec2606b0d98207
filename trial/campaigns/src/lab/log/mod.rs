//! Lab 5: the student's log in one file, on a simulated disk.
//!
//! Fault model. The process crashes, or the machine loses power, between two calls or before any write or sync inside
//! one. A crash keeps every write, and a power loss any of the sectors that are not synced, and any length between the
//! synced and the new one. While the power is off, a bit of the last record may flip. No call of the disk fails.
//!
//! Each life of the process begins in a second of its own. It runs up to the point that the plan has chosen and waits
//! there, until the scenario's fault at the end of that second ends it.

mod file;
mod plan;
mod run;

use std::sync::Arc;

use parking_lot::Mutex;

pub use self::file::File;
pub(super) use self::plan::STAGES;
use self::plan::{Stage, Step, Stop};
use self::run::{BROKER, Run};
use super::shrink::smallest_failure;
use super::story::{Story, simulate};
use crate::{ApplicationResult, Context};

/// A power loss tears a given write in about one run of three.
const SHRINK_ATTEMPTS: u64 = 5;

/// An append-only log of records in one file. Implement `open` and `append` as `async fn`.
pub trait Log: Sized + Send + 'static {
    /// Is called whenever the process starts. The file is empty the first time.
    fn open(file: File) -> impl Future<Output = Self> + Send;

    /// Adds a record, and returns its offset: 0 for the first, then 1, and so on. Returning acknowledges the record.
    fn append(&mut self, record: &[u8]) -> impl Future<Output = usize> + Send;

    /// The record at this offset, or `None` at and beyond the end of the log.
    fn read(&self, offset: usize) -> Option<Vec<u8>>;
}

/// CRC-32C, the checksum of Kafka's record batches.
pub fn checksum(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}

pub(super) fn check<L: Log>(stage: &Stage, seed: u64) -> Option<Story> {
    smallest_failure(stage.plan(seed), seed, SHRINK_ATTEMPTS, |plan, seed| {
        let stops = plan.iter().filter_map(|step| match step {
            Step::Append { .. } => None,
            Step::Stop { how: Stop::Crash, .. } => Some("crash"),
            Step::Stop { how: Stop::PowerLoss | Stop::Damage, .. } => Some("power_loss"),
        });
        let fault = |(second, kind)| format!("{{ at = '{second}990ms', {kind} = 'application lab', for = '10ms' }}");
        let faults: Vec<String> = (0..).zip(stops).map(fault).collect();
        let run = Arc::new(Mutex::new(Run::new(plan)));
        let shared = run.clone();
        let finished = simulate(seed, faults.len() + 1, &faults, move |context| live::<L>(context, shared.clone()));
        let story = std::mem::take(&mut run.lock().story);
        story.conclude(&finished, BROKER)
    })
}

/// One life of the process.
async fn live<L: Log>(context: Context, run: Arc<Mutex<Run>>) -> ApplicationResult {
    let file = File::open(context, run).await?;
    if !file.run().begin_open(&file.bytes()) {
        return Ok(());
    }
    let mut log = L::open(file.share()).await;
    check_reads(&file, &log, 0);
    loop {
        let Some(record) = file.run().begin_append() else { break };
        let offset = log.append(&record).await;
        let first = file.run().end_append(offset);
        check_reads(&file, &log, first);
    }
    if file.run().is_at_stop() {
        file.wait_for_stop().await;
    }
    check_reads(&file, &log, 0);
    file.run().story.is_complete = true;
    Ok(())
}

/// Reads from `first` to the end of the log. The lock is not held meanwhile, because the student's code uses the file.
fn check_reads(file: &File, log: &impl Log, first: usize) {
    for offset in first.. {
        let record = log.read(offset);
        if !file.run().check_read(offset, record) {
            return;
        }
    }
}
