//! A simulated disk: the files of one node, in memory, which outlive its processes.
//!
//! Fault model. There are three separate states: the *page cache*, which processes read; the *device*, which has the
//! synced data; and *directories*, which need their own sync to be durable.
//!
//! - A process crash keeps the page cache and releases the process's locks.
//! - A power loss keeps synced data. Of the rest, each file keeps all, nothing, a prefix, or any subset of its 512-byte
//!   sectors, depending on the seed. Sector writes are atomic, and an unwritten sector reads as zeros. A resized file
//!   has the old length, the new one, or one in between. Each directory keeps a prefix of its creations, renames and
//!   removals; there is no ordering between directories, or between files and directories. A file is lost with its
//!   directory.
//! - A sync makes durable what was written before it began. Until it completes, that data may be lost.
//! - Each top-level directory is a device with one queue. Syncs queue to write their bytes, and a changed file length
//!   costs extra. They wait for the device's cache flush concurrently.
//! - Space, a quota or inodes can run out, for writes and for names: see `space.rs`.
//! - Reads, writes and syncs can fail, stall or be slow: see `trouble.rs`. After a failed sync the page cache shows
//!   every byte as clean, but any unsynced sector may never reach the device until it is rewritten, even if later syncs
//!   succeed.
//! - A disk can freeze, so that every call waits: see `frozen.rs`.
//! - One directory's disk can fail: every operation there fails until it returns, with its data intact.
//! - Stored bytes can rot, become unreadable, or be lost or misdirected: see `damage.rs`. A whole disk can be replaced
//!   by an empty one.
//!
//! A broker must survive the first four without losing data it reported as synced, and must treat the data of a failed
//! sync as lost. A single disk cannot recover destroyed data; a cluster must, if enough replicas remain.

mod backup;
mod content;
mod damage;
mod export;
mod file;
mod frozen;
mod harm;
mod images;
mod names;
mod pages;
mod space;
mod trouble;
mod view;

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use crate::confined::Confined;
use futures_util::future::{Either, select};
use host::Space;
use model::Time;
use model::sorted::SortedMap;

use crate::digest::{Kind, NodeIndex, fingerprint};
use crate::hooks::{DurabilityEvent, Hooks, Step, StepResult};
use crate::life::Life;
use crate::seam::DiskSeam;
pub use backup::DirectoryCopy;
use content::{Content, Dirty};
use damage::Lying;
pub use export::{DiskChange, DiskExport, DiskImage};
pub use file::SimFile;
pub use harm::Scope;
use names::Names;
use space::Limits;
use trouble::Trouble;
pub use view::FileView;

/// Sync latency: the device's queue, the time to write the dirty bytes, then `least` plus an exponential term. In 1% of
/// syncs those last two take twenty times as long, as during a device's garbage collection.
#[derive(Clone, Copy, Debug)]
pub struct SyncDelay {
    pub least: Duration,
    pub mean_beyond: Duration,
    pub bytes_per_second: u64,
}

impl Default for SyncDelay {
    /// A mid-range SSD.
    fn default() -> SyncDelay {
        SyncDelay {
            least: Duration::from_micros(100),
            mean_beyond: Duration::from_micros(150),
            bytes_per_second: 500_000_000,
        }
    }
}

/// What it costs a device to record the new length and blocks of a file.
const GROWTH_COST: Duration = Duration::from_micros(100);

const SLOW_SYNC_CHANCE: f64 = 0.01;
const SLOW_SYNC_FACTOR: u32 = 20;

/// Default capacity in bytes.
const CAPACITY: u64 = 1 << 40;

/// What can be made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    Read,
    Write,
    Sync,
}

/// The disk of one node, for all of its processes and for faults. Cheap to clone.
#[derive(Clone)]
pub struct DiskState(Arc<Shared>);

struct Shared {
    /// Copied from the seam, which must not be locked while a hook runs.
    node: NodeIndex,
    hooks: Hooks,
    seam: Confined<DiskSeam>,
    state: Confined<State>,
}

struct State {
    names: Names,
    /// Bytes of all files that have a name.
    used: u64,
    /// Bytes that were ever written.
    written: u64,
    capacity: u64,
    limits: Limits,
    /// The count of writes and syncs, and its value when all files were last found clean. Nothing else makes a file
    /// dirty.
    changes: u64,
    clean_at: Option<u64>,
    /// Tasks waiting for a write.
    awaiting: Vec<Waker>,
    sync_delay: SyncDelay,
    /// When each device will have written what it has queued.
    busy_until: SortedMap<String, Time>,
    trouble: Trouble,
    frozen: frozen::Frozen,
    opened: file::OpenFiles,
    /// The device lies about what it wrote to these files.
    lying: Option<(Scope, Lying)>,
}

type Inode = Arc<Confined<Content>>;

/// The disk as one process sees it.
#[derive(Clone)]
pub struct SimDisk {
    state: DiskState,
    life: Life,
    /// It is used from outside the node, and so never blocks.
    is_observer: bool,
}

struct Lock {
    disk: SimDisk,
    path: String,
}

impl State {
    /// Queues a write on the device of `path`, and returns how long it takes until it is done.
    fn enqueue(&mut self, path: &str, dirty: Dirty, now: Time) -> Duration {
        let nanoseconds = dirty.bytes.saturating_mul(1_000_000_000) / self.sync_delay.bytes_per_second.max(1);
        let write = Duration::from_nanos(nanoseconds) + GROWTH_COST * u32::from(dirty.has_new_length);
        let device = path.split_once('/').map_or("", |(top, _)| top);
        let busy_until = match self.busy_until.get_mut(device) {
            Some(known) => known,
            None => self.busy_until.entry(device.to_owned()).or_insert(now),
        };
        *busy_until = now.max(*busy_until) + write;
        busy_until.since(now)
    }

    fn note_write(&mut self) {
        self.changes += 1;
        self.awaiting.drain(..).for_each(Waker::wake);
    }
}

/// What a power loss keeps of the changes that are not synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Survivors {
    /// A part that the seed chooses.
    Random,
    All,
    None,
    /// Creations, renames and removals, but no contents.
    Names,
    /// All but the second half of the changed sectors of each file.
    Half,
}

impl DiskState {
    pub(crate) fn new(seam: DiskSeam) -> DiskState {
        let state = State {
            names: Names::default(),
            used: 0,
            written: 0,
            capacity: CAPACITY,
            limits: Limits::default(),
            changes: 0,
            clean_at: None,
            awaiting: Vec::new(),
            sync_delay: SyncDelay::default(),
            busy_until: SortedMap::new(),
            trouble: Trouble::default(),
            frozen: frozen::Frozen::default(),
            opened: file::OpenFiles::default(),
            lying: None,
        };
        let (node, hooks) = (seam.node, seam.hooks.clone());
        DiskState(Arc::new(Shared { node, hooks, seam: Confined::new(seam), state: Confined::new(state) }))
    }

    pub(crate) fn mount(&self, life: Life) -> SimDisk {
        SimDisk { state: self.clone(), life, is_observer: false }
    }

    /// A handle for inspecting the disk from outside the node's processes.
    pub fn look(&self) -> SimDisk {
        SimDisk { is_observer: true, ..self.mount(Life::begin()) }
    }

    pub(crate) fn crash(&self) {
        self.0.state.lock().names.locks.clear();
        self.0.state.lock().frozen.forget_calls();
    }

    pub(crate) fn power_loss(&self, survivors: Survivors) {
        self.crash();
        let state = &mut *self.0.state.lock();
        let mut seam = self.0.seam.lock();
        state.busy_until.clear();
        state.names.lose_power(survivors, &mut seam.stream);
        let (mut kept, mut lost) = (0, 0);
        state.used = 0;
        for (_, inode) in state.names.paths() {
            let mut content = inode.lock();
            let torn = content.lose_power(survivors, &mut seam.stream);
            kept += torn.kept;
            lost += torn.lost;
            state.used += content.length();
        }
        seam.digest.event(Kind::DiskTorn, seam.node, kept, lost);
    }

    /// The bytes of all writes so far.
    pub fn bytes_written(&self) -> u64 {
        self.0.state.lock().written
    }

    /// Existing data stays, even if it exceeds the new capacity.
    pub fn set_capacity(&self, bytes: u64) {
        self.0.state.lock().capacity = bytes;
    }

    /// Takes all free space, so that only removing data frees any.
    pub fn fill(&self) {
        let state = &mut *self.0.state.lock();
        state.capacity = state.used;
    }

    pub fn set_sync_delay(&self, delay: SyncDelay) {
        self.0.state.lock().sync_delay = delay;
    }

    fn charge(&self, kind: Kind, a: u64, b: u64) {
        let seam = self.0.seam.lock();
        seam.digest.event(kind, seam.node, a, b);
    }

    /// Returns an error if a fault makes this operation fail.
    fn trouble(&self, operation: Operation, path: &str, position: u64) -> io::Result<()> {
        if !self.0.state.lock().trouble.strikes(operation, path) {
            return Ok(());
        }
        Err(self.refuse(operation, position))
    }

    fn refuse(&self, operation: Operation, position: u64) -> io::Error {
        self.charge(Kind::DiskFailed, operation as u64, position);
        io::Error::other("input/output error")
    }

    async fn wait_for_device(&self, path: &str, dirty: Dirty) {
        let _running = self.begin_sync(path);
        let (clock, mut work) = {
            let state = &mut *self.0.state.lock();
            let delay = state.sync_delay;
            let mut seam = self.0.seam.lock();
            let factor = if seam.stream.chance(SLOW_SYNC_CHANCE) { SLOW_SYNC_FACTOR } else { 1 };
            if 1 < factor {
                model::reached!("a sync was slow");
            }
            let write = state.enqueue(path, dirty, seam.clock.now());
            let beyond = seam.stream.exponential(delay.mean_beyond);
            (seam.clock.clone(), (delay.least + beyond) * factor + write)
        };
        let slowness = self.slowness();
        if 1 < slowness {
            let begun = clock.now();
            let slow = pin!(clock.sleep(work * slowness));
            let done = match select(slow, pin!(self.until_it_is_fast())).await {
                Either::Left(_) => work,
                Either::Right(_) => clock.now().since(begun) / slowness,
            };
            work = work.saturating_sub(done);
        }
        if !work.is_zero() {
            clock.sleep(work).await;
        }
        self.until_it_goes_on().await;
        self.until_thawed(path).await;
    }
}

impl SimDisk {
    fn check(&self) -> io::Result<()> {
        if self.life.is_on() { Ok(()) } else { Err(io::Error::other("the process has ended")) }
    }

    /// Like `check`, and also fails if the disk of `path` is dead.
    fn check_at(&self, path: &str) -> io::Result<()> {
        self.check()?;
        self.block_if_frozen(path);
        self.state.check_alive(path)
    }

    /// Shows a step to the scenario's hook, which may make it fail or end the process.
    fn step(&self, step: Step<'_>) -> io::Result<()> {
        self.check()?;
        if let Step::Sync { path } = step {
            self.announce(DurabilityEvent::SyncCompletes(path));
        }
        let result = self.state.0.hooks.step(self.state.0.node, step);
        self.check()?;
        match (result, step) {
            (StepResult::Proceed, _) => Ok(()),
            (StepResult::Fail, Step::Sync { .. }) => Err(self.state.refuse(Operation::Sync, 0)),
            (StepResult::Fail, _) => Err(self.state.refuse(Operation::Write, 0)),
        }
    }

    fn announce(&self, event: DurabilityEvent<'_>) {
        if let Some(finding) = self.state.0.hooks.durability(self.state.0.node, event) {
            let seam = self.state.0.seam.lock();
            seam.trace.write(seam.node, &seam.name, finding);
        }
    }

    /// Checks and announces a change to the file or directory at `path`.
    fn begin_change(&self, path: &str) -> io::Result<()> {
        self.check_at(path)?;
        self.announce(DurabilityEvent::NameChanges(path));
        self.step(Step::Write { path })
    }

    fn file(&self, path: &str, inode: Inode) -> SimFile {
        SimFile::new(self.clone(), path, inode)
    }

    /// Applies a directory change, and frees the space of a file that it unlinks.
    fn change<T>(&self, change: impl FnOnce(&mut Names) -> io::Result<(T, Option<Inode>)>) -> io::Result<T> {
        let state = &mut *self.state.0.state.lock();
        let (value, gone) = change(&mut state.names)?;
        if let Some(gone) = gone {
            state.used -= gone.lock().unlink();
        }
        Ok(value)
    }
}

impl host::Disk for SimDisk {
    type File = SimFile;

    fn open(&self, path: &str) -> io::Result<SimFile> {
        self.check_at(path)?;
        self.state.charge(Kind::DiskOpened, fingerprint(path), 0);
        let inode = self.state.0.state.lock().names.open(path)?;
        Ok(self.file(path, inode))
    }

    fn create(&self, path: &str) -> io::Result<SimFile> {
        self.begin_change(path)?;
        self.state.charge(Kind::DiskCreated, fingerprint(path), 0);
        self.state.0.state.lock().check_creation(path)?;
        let inode = self.state.0.state.lock().names.create(path)?;
        Ok(self.file(path, inode))
    }

    fn create_directory(&self, path: &str) -> io::Result<()> {
        self.begin_change(path)?;
        self.state.charge(Kind::DiskDirectory, fingerprint(path), 0);
        self.state.0.state.lock().check_creation(path)?;
        self.state.0.state.lock().names.create_directory(path)
    }

    fn list(&self, path: &str) -> io::Result<Vec<String>> {
        self.check_at(path)?;
        self.state.0.state.lock().names.list(path)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.begin_change(to)?;
        self.announce(DurabilityEvent::NameChanges(from));
        self.state.charge(Kind::DiskRenamed, fingerprint(from), fingerprint(to));
        self.state.0.state.lock().check_rename(from)?;
        self.change(|names| names.rename(from, to).map(|replaced| ((), replaced)))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.begin_change(path)?;
        self.state.charge(Kind::DiskRemoved, fingerprint(path), 0);
        self.change(|names| names.remove(path).map(|removed| ((), Some(removed))))
    }

    fn remove_directory(&self, path: &str) -> io::Result<()> {
        self.begin_change(path)?;
        self.state.charge(Kind::DiskRemoved, fingerprint(path), 0);
        let state = &mut *self.state.0.state.lock();
        for inode in state.names.remove_directory(path)? {
            state.used -= inode.lock().unlink();
        }
        Ok(())
    }

    async fn sync_directory(&self, path: &str) -> io::Result<()> {
        self.check()?;
        self.state.trouble(Operation::Sync, path, 0)?;
        let changes = self.state.0.state.lock().names.begin_sync(path)?;
        self.state.wait_for_device(&format!("{path}/"), Dirty::default()).await;
        self.step(Step::Sync { path })?;
        self.state.0.state.lock().names.finish_sync(path, changes);
        self.state.charge(Kind::DiskDirectory, fingerprint(path), changes);
        Ok(())
    }

    async fn sync_names_below(&self, path: &str) -> io::Result<()> {
        self.check_at(path)?;
        self.state.trouble(Operation::Sync, path, 0)?;
        let changes = self.state.0.state.lock().names.begin_sync(path)?;
        self.state.wait_for_device(&format!("{path}/"), Dirty::default()).await;
        self.check_at(path)?;
        self.step(Step::Sync { path })?;
        self.state.0.state.lock().names.finish_sync_below(path, changes);
        self.state.charge(Kind::DiskDirectory, fingerprint(path), changes);
        Ok(())
    }

    fn space(&self, directory: &str) -> io::Result<Space> {
        self.check_at(directory)?;
        let state = self.state.0.state.lock();
        Ok(Space { total: state.capacity, free: state.capacity.saturating_sub(state.used) })
    }

    fn is_stalled(&self, directory: &str) -> bool {
        self.state.is_stalled(directory)
    }

    fn longest_wait(&self, directory: &str) -> Duration {
        self.state.longest_wait(directory)
    }

    fn witness_mutex(&self, directory: &str) {
        if self.state.is_stalled(directory) {
            self.block_if_frozen(directory);
        }
    }

    fn lock(&self, path: &str) -> io::Result<Box<dyn Send + Sync>> {
        self.check_at(path)?;
        self.state.charge(Kind::DiskLocked, fingerprint(path), 0);
        self.state.0.state.lock().check_creation(path)?;
        let names = &mut self.state.0.state.lock().names;
        // The lock is a file that stays, as on a real disk.
        match names.create(path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        if !names.locks.insert(path.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(Lock { disk: self.clone(), path: path.to_owned() }))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if self.disk.life.is_on() {
            self.disk.state.0.state.lock().names.locks.remove(&self.path);
        }
    }
}

#[cfg(test)]
mod tests;
