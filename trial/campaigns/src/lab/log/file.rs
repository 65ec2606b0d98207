//! The file that a student's log gets: a file of the simulated disk, whose changes the lab counts.

use std::io;
use std::sync::Arc;

use host::{Disk, File as _};
use parking_lot::{Mutex, MutexGuard};
use sim::SimFile;

use super::run::Run;
use crate::Context;

const NAME: &str = "log";
/// The records of a run take less than a tenth of it.
const LENGTH_MAX: usize = 1 << 20;

/// The only file of a [`Log`](super::Log). Positions and lengths count bytes. No call fails.
pub struct File {
    file: SimFile,
    context: Context,
    run: Arc<Mutex<Run>>,
}

impl File {
    /// Its size, with the writes that are not synced.
    pub fn length(&self) -> usize {
        succeed(self.file.length()) as usize
    }

    /// `length` bytes from `position` on, or fewer if the file ends before that.
    pub fn read_at(&self, position: usize, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length.min(self.length().saturating_sub(position))];
        if !bytes.is_empty() {
            succeed(self.file.read_at(position as u64, &mut bytes));
        }
        bytes
    }

    /// Writes all of `bytes` at `position`, and extends the file if necessary.
    ///
    /// # Panics
    /// If the file would exceed 1 MiB.
    pub async fn write_at(&self, position: usize, bytes: &[u8]) {
        self.begin_change(position.saturating_add(bytes.len())).await;
        succeed(self.file.write_at(position as u64, bytes));
        self.run().note_write(position, bytes.len());
    }

    /// Cuts the file off, or extends it with zeros.
    ///
    /// # Panics
    /// If the file would exceed 1 MiB.
    pub async fn set_length(&self, length: usize) {
        self.begin_change(length).await;
        succeed(self.file.set_length(length as u64));
        self.run().note_length(length);
    }

    /// Waits until the earlier writes and the length are safe from a power loss.
    pub async fn sync(&self) {
        self.begin_change(0).await;
        let length = self.length();
        succeed(self.file.sync().await);
        self.run().note_sync(length);
    }

    /// Creates the file durably in the first life, and damages it if the plan says so.
    pub(super) async fn open(context: Context, run: Arc<Mutex<Run>>) -> io::Result<File> {
        let file = context.disk().open(NAME).or_else(|_| context.disk().create(NAME))?;
        context.disk().sync_directory("").await?;
        let file = File { file, context, run };
        let cut = file.run().cut_length();
        if let Some(length) = cut.filter(|length| *length < file.length()) {
            file.file.set_length(length as u64)?;
            file.file.sync().await?;
        }
        let damage = file.run().damage(&file.bytes());
        if let Some((position, byte)) = damage {
            file.file.write_at(position as u64, &[byte])?;
            file.file.sync().await?;
        }
        Ok(file)
    }

    pub(super) fn share(&self) -> File {
        File { file: self.file.clone(), context: self.context.clone(), run: self.run.clone() }
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        self.read_at(0, LENGTH_MAX)
    }

    pub(super) fn run(&self) -> MutexGuard<'_, Run> {
        let mut run = self.run.lock();
        run.set_time(self.context.host().world_time());
        run
    }

    /// Never returns: the scenario's next fault ends the process.
    pub(super) async fn wait_for_stop(&self) {
        self.run().stop(self.bytes());
        std::future::pending::<()>().await;
    }

    async fn begin_change(&self, end: usize) {
        assert!(end <= LENGTH_MAX, "the file would grow to {end} bytes, and its limit is {LENGTH_MAX}");
        if !self.run().may_change() {
            self.wait_for_stop().await;
        }
    }
}

fn succeed<T>(result: io::Result<T>) -> T {
    result.unwrap_or_else(|error| panic!("the file cannot be used: {error}"))
}
