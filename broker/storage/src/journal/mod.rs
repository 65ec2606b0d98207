//! The journal of a log directory: one sync makes the appends of all its logs durable.
//!
//! A log appends to its segment file as usual. Instead of syncing that file, it has the new bytes copied to the
//! journal, whose space was written before, so that a sync has no file system metadata to update. Only a start reads
//! the journal: [`replay`] writes the bytes to the segment files again, and recovery then proceeds as without it.
//!
//! ```text
//! format       the two files, their frames and entries
//! marker       the file beside a segment that says which entries belong to it
//! writer       writes frames, and alternates between the two files
//! scan         reads the entries, and tells a torn frame from damage
//! lengths      shows that a file was removed or shortened
//! replay       applies the entries at a start
//! bad_sectors  applies those that meet a bad sector of their segment
//! view         shows the result of a replay without changing anything
//! ```
//!
//! Entries need no order and are never cancelled. A position of a segment file is written only once, so an entry can
//! be applied at any later time, as long as the file is still the same one. Its marker proves that.
//!
//! Fault model: that of the crate. One frame is written at a time, so a power loss can tear only the last one. An
//! invalid frame before a valid one is damage.

mod bad_sectors;
mod format;
mod lengths;
mod marker;
mod replay;
mod scan;
mod view;
mod writer;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::{StreamExt, TryStreamExt, stream};
use host::{Disk, File};
use model::sorted::{SortedMap, SortedSet};
use model::{Bug, Planted};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};

pub(crate) use self::marker::{Marker, is_marker};
pub use self::replay::{Orphans, Replayed, replay, replay_with_orphans};
pub use self::scan::for_each_entry;
pub use self::view::{ReplayedDisk, ReplayedFile};
use crate::StorageError;
use crate::error::Failure;
use crate::recent::CachedAppends;

/// The name of the journal's directory in a log directory.
pub const DIRECTORY: &str = "journal";

/// The journal uses at most this fraction of its disk.
const DISK_SHARE: u64 = 32;
/// A segment is synced once this much of it is only in the journal. A frame may wait for that sync on the device.
const UNSYNCED_BYTES_MAX: u64 = 1 << 20;
/// A segment that lacks this much is synced alone. One sync of many such would hold up the frames for a long time.
const ALONE_BYTES_MIN: u64 = 256 << 10;
/// Enough for the host to sync the whole file system instead.
const SYNCS_AT_ONCE: usize = 4_096;

/// The journal of one log directory. Logs use it while [`Journal::write`] runs, and sync their own files otherwise.
pub struct Journal<D: Disk> {
    disk: D,
    log_directory: String,
    file_bytes_max: u64,
    is_disk_full: watch::Receiver<bool>,
    planted: Planted,
    /// For markers and laps. It starts at a random number, so that no id is used twice and no producer can guess one.
    next_id: AtomicU64,
    written_bytes: AtomicU64,
    state: Mutex<State<D::File>>,
    has_requests: Notify,
    has_segments_to_sync: Notify,
    has_lagging_segments: Notify,
}

struct State<F> {
    is_writing: bool,
    requests: VecDeque<Request<F>>,
    /// The segments with entries in the file that is being written.
    current: Segments<F>,
    /// The segments with entries in the other file, which is reused once they are synced.
    previous: Segments<F>,
    /// The segments of logs that were dropped. They are synced at once, because an open file keeps its disk space.
    dropped: Segments<F>,
    /// The ids of those in `current` that are to be written back.
    lagging: SortedSet<u64>,
}

/// Segments by their marker's id, each with the length that its entries reach.
type Segments<F> = SortedMap<u64, (Arc<Source<F>>, u64)>;

/// A segment file that has a marker.
struct Source<F> {
    id: u64,
    path: String,
    file: F,
    /// Entries below this length are no longer needed.
    synced_length: AtomicU64,
    /// Of its log. The kernel reports a failed sync only once, to the log or to the journal.
    failure: Failure,
}

struct Request<F> {
    source: Arc<Source<F>>,
    bytes: Range<u64>,
    cached: Option<CachedAppends>,
    /// Dropped if the journal does not take the bytes.
    durable: oneshot::Sender<Result<(), StorageError>>,
}

/// Bytes of a segment that are to be copied to the journal.
pub(crate) struct Entry<D: Disk> {
    journal: Arc<Journal<D>>,
    source: Arc<Source<D::File>>,
    bytes: Range<u64>,
    /// Saves reading them from the segment.
    cached: Option<CachedAppends>,
}

impl<D: Disk> Journal<D> {
    /// `bytes_max` is for both files together, and `random` must differ from that of every earlier process.
    pub fn new(disk: &D, log_directory: &str, bytes_max: u64, random: u64, planted: Planted) -> Journal<D> {
        let share = disk.space(log_directory).map_or(0, |space| space.total / DISK_SHARE);
        let state = State {
            is_writing: false,
            requests: VecDeque::new(),
            current: Segments::new(),
            previous: Segments::new(),
            dropped: Segments::new(),
            lagging: SortedSet::new(),
        };
        Journal {
            disk: disk.clone(),
            log_directory: log_directory.into(),
            file_bytes_max: bytes_max.min(share) / 2 / format::BLOCK * format::BLOCK,
            is_disk_full: watch::channel(false).1,
            planted,
            next_id: AtomicU64::new(random),
            written_bytes: AtomicU64::new(0),
            state: Mutex::new(state),
            has_requests: Notify::new(),
            has_segments_to_sync: Notify::new(),
            has_lagging_segments: Notify::new(),
        }
    }

    /// Keeps the files from growing while `is_disk_full` is true. They would take the space that is released for the
    /// metadata log.
    #[must_use]
    pub fn not_growing_while(self, is_disk_full: watch::Receiver<bool>) -> Journal<D> {
        Journal { is_disk_full, ..self }
    }

    /// Returns when [`Journal::sync_segments`] has work.
    pub async fn until_segments_need_sync(&self) {
        while self.state.lock().is_other_file_free() {
            self.has_segments_to_sync.notified().await;
        }
    }

    /// Returns when [`Journal::write_back`] has work.
    pub async fn until_segments_lag(&self) {
        while self.state.lock().lagging.is_empty() {
            self.has_lagging_segments.notified().await;
        }
    }

    /// True if a start after a crash would read entries from its files.
    pub fn has_entries(&self) -> bool {
        let state = self.state.lock();
        state.is_writing && !state.current.is_empty()
    }

    /// The size of all frames so far.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Relaxed)
    }

    /// For how many bytes of frames [`Journal::write_back`] may be put off. After many more, the older file would not
    /// be free in time.
    pub fn burst_bytes_max(&self) -> u64 {
        self.file_bytes_max / 2
    }

    /// Syncs the segments that lack much of what the journal has, one at a time, so that no sync gets large.
    ///
    /// # Errors
    /// Final for the log directory.
    pub async fn write_back(&self) -> Result<(), StorageError> {
        let lagging = std::mem::take(&mut self.state.lock().lagging);
        for id in lagging {
            let segment = {
                let state = self.state.lock();
                // Freeing the older file comes first. The next frame of the segment lists it again.
                state.current.get(&id).filter(|_| state.is_other_file_free()).cloned()
            };
            if let Some((source, length)) = segment.filter(|(source, length)| source.lags(*length)) {
                model::reached!("a segment was synced because much of it was only in the journal");
                source.sync_up_to(length).await?;
            }
        }
        Ok(())
    }

    /// Syncs the segments that keep the journal from reusing its older file.
    ///
    /// # Errors
    /// Final for the log directory.
    pub async fn sync_segments(&self) -> Result<(), StorageError> {
        let (previous, dropped) = {
            let state = self.state.lock();
            (state.previous.clone(), state.dropped.clone())
        };
        let count = if self.planted.has(Bug::JournalReusedEarly) { 1 } else { usize::MAX };
        let segments: Vec<_> = previous.values().chain(dropped.values()).take(count).collect();
        for (source, length) in &segments {
            if ALONE_BYTES_MIN <= source.lacking(*length) {
                // The sync covers its entries in the newer file too.
                let latest = self.state.lock().current.get(&source.id).map_or(*length, |(_, latest)| *latest);
                source.sync_up_to(latest).await?;
            }
        }
        let syncs: Vec<_> = segments.iter().map(|(source, length)| source.sync_up_to(*length)).collect();
        stream::iter(syncs).buffer_unordered(SYNCS_AT_ONCE).try_collect::<()>().await?;

        let state = &mut *self.state.lock();
        for (segments, synced) in [(&mut state.previous, previous), (&mut state.dropped, dropped)] {
            segments.retain(|id, (_, length)| synced.get(id).is_none_or(|(_, synced)| *synced < *length));
        }
        Ok(())
    }

    /// Syncs every segment that has entries, and removes the journal's files. [`Journal::write`] must not be running.
    ///
    /// # Errors
    /// Final for the log directory.
    pub async fn clear(&self) -> Result<(), StorageError> {
        {
            let state = &mut *self.state.lock();
            assert!(!state.is_writing, "cannot clear a journal that is being written");
            state.previous.append(&mut state.current);
        }
        self.sync_segments().await?;
        remove(&self.disk, &self.log_directory).await
    }

    fn new_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    fn is_writing(&self) -> bool {
        self.state.lock().is_writing
    }

    /// The marker of a segment was dropped, so the segment gets no more entries.
    fn forget(&self, id: u64) {
        let state = &mut *self.state.lock();
        let (current, previous) = (state.current.remove(&id), state.previous.remove(&id));
        if let Some((source, length)) = current.or(previous).filter(|(source, length)| source.lacks(*length)) {
            model::reached!("a log was dropped while the journal had records that its files lacked");
            state.dropped.insert(id, (source, length));
            self.has_segments_to_sync.notify_one();
        }
    }
}

impl<F> State<F> {
    fn is_other_file_free(&self) -> bool {
        self.previous.is_empty() && self.dropped.is_empty()
    }
}

impl<F: File> Source<F> {
    /// True if a power loss could take bytes below `length` from the file.
    fn lacks(&self, length: u64) -> bool {
        0 < self.lacking(length)
    }

    fn lags(&self, length: u64) -> bool {
        UNSYNCED_BYTES_MAX <= self.lacking(length)
    }

    fn lacking(&self, length: u64) -> u64 {
        length.saturating_sub(self.synced_length.load(Ordering::Acquire))
    }

    async fn sync_up_to(&self, length: u64) -> Result<(), StorageError> {
        if !self.lacks(length) {
            return Ok(());
        }
        if let Err(error) = self.file.sync().await {
            self.failure.note(&self.path, &error);
            return Err(failed(&self.path, &error));
        }
        // Damage concerns only its log, not the directory.
        self.failure.check().or_else(|error| if error.is_damage() { Ok(()) } else { Err(error) })?;
        self.synced_length.fetch_max(length, Ordering::Release);
        Ok(())
    }
}

impl<D: Disk> Entry<D> {
    /// The path and the file of its segment.
    pub(crate) fn segment_file(&self) -> (String, D::File) {
        (self.source.path.clone(), self.source.file.clone())
    }

    /// Returns true once the bytes are durable, and false if the journal does not take them: the log must then sync
    /// its own file.
    pub(crate) async fn write(&mut self) -> Result<bool, StorageError> {
        let Entry { journal, source, bytes, cached } = self;
        let (durable, is_durable) = oneshot::channel();
        {
            let mut state = journal.state.lock();
            if !state.is_writing {
                return Ok(false);
            }
            state.requests.push_back(Request {
                source: source.clone(),
                bytes: bytes.clone(),
                cached: cached.take(),
                durable,
            });
        }
        journal.has_requests.notify_one();
        is_durable.await.map_or(Ok(false), |written| written.map(|()| true))
    }
}

/// Durably removes the journal of a log directory, if it has one. Its entries must not be needed any more.
///
/// # Errors
/// Disk errors.
pub async fn remove<D: Disk>(disk: &D, log_directory: &str) -> Result<(), StorageError> {
    let directory = format!("{log_directory}/{DIRECTORY}");
    lengths::remove(disk, log_directory).await?;
    let refused = |error| StorageError::of(&directory, &error);
    let names = match disk.list(&directory) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        names => names.map_err(refused)?,
    };
    let own = [0, 1].map(|number| format::path(log_directory, number));
    let changed = if names.iter().all(|name| own.contains(&format!("{directory}/{name}"))) {
        disk.remove_directory(&directory).map_err(refused)?;
        log_directory
    } else {
        own.iter().try_for_each(|path| crate::files::remove_if_present(disk, path)).map_err(refused)?;
        &directory
    };
    disk.sync_directory(changed).await.map_err(|error| failed(changed, &error))
}

/// True if the log in `directory` has a marker, so that some of its records may be only in the journal.
///
/// # Errors
/// Disk errors.
pub fn is_used_by<D: Disk>(disk: &D, directory: &str) -> std::io::Result<bool> {
    Ok(disk.list(directory)?.iter().any(|name| is_marker(name)))
}

/// A failed sync is final, even if the cause is a full disk.
fn failed(path: &str, error: &std::io::Error) -> StorageError {
    StorageError::Failed { file: path.into(), reason: error.to_string() }
}
