//! The folder of `trial serve --data`: its lock, the file of disks, and the recording of the last session.
#![allow(clippy::disallowed_methods, reason = "a kept cluster lives in real files")]

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use schemas::Registry;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::disks::{self, Cluster, Exports, Images, Stored};
use super::{migration, registry};
use crate::serve::network::live::now;
use crate::serve::recording::{self, Header, Recorded, Recorder, RecordingError, own};

const LOCK: &str = "lock";
const DISKS: &str = "cluster.disks";
/// The next [`DISKS`], while it is written.
const NEXT_DISKS: &str = "cluster.disks.next";
const LAST_SESSION: &str = "last-session";
/// In a folder of `--record`: the disks that the session started on.
const START_DISKS: &str = "start.disks";

/// The file of disks is rewritten when it is this much longer than twice its content.
const SLACK_BYTES: u64 = 4 << 20;
/// The recording of the last session ends here, so that the folder does not grow with the traffic.
const SESSION_BYTES_MAX: u64 = 16 << 20;

/// A folder of `--data`, locked for this process.
pub struct Folder {
    path: PathBuf,
    lock: File,
    header: Option<Header>,
    stored: Option<Stored>,
    registry: Registry,
    /// The cluster as an earlier release kept it, and the lock which that release takes.
    old: Option<(Recorded, File)>,
}

/// The file of disks while a session appends to it.
pub(crate) struct Store {
    path: PathBuf,
    _lock: File,
    cluster: Cluster,
    file: BufWriter<File>,
    length: u64,
    /// After a rewrite has failed: the length at which it is tried again.
    retry_at: u64,
}

impl Folder {
    /// Creates the folder if there is none, locks it, and reads what it has.
    ///
    /// # Errors
    /// If it is in use, damaged, of a later release, or a folder of `--record`.
    pub fn open(path: &Path) -> Result<Folder, RecordingError> {
        std::fs::create_dir_all(path).map_err(at(path))?;
        let lock = own(&path.join(LOCK))?;
        let registry = registry::read(path)?;
        let mut folder = Folder { path: path.into(), lock, header: None, stored: None, registry, old: None };
        if path.join(DISKS).try_exists().map_err(at(path))? {
            let stored = read_disks(path.join(DISKS), None)?;
            let Cluster { scenario, source, seed, brokers, .. } = stored.cluster.clone();
            folder.header = Some(Header::new(scenario, source, seed, brokers, false, now()));
            folder.stored = Some(stored);
        } else if path.join(LAST_SESSION).exists() {
            // Starting empty would hide that the cluster is gone.
            return Err(at(&path.join(DISKS))(io::Error::other(
                "the file is missing; restore it, or choose another directory",
            )));
        } else if Recorded::is_in(path) {
            let (lock, recorded) = (own(&path.join(recording::FILE))?, Recorded::read(path)?);
            if !recorded.header.is_kept {
                return Err(RecordingError::NotKept { path: path.join(recording::FILE) });
            }
            folder.header = Some(recorded.header.clone());
            folder.old = Some((recorded, lock));
        }
        Ok(folder)
    }

    /// The cluster that it has, if it has one.
    pub fn header(&self) -> Option<&Header> {
        self.header.as_ref()
    }

    /// Whether a folder of `--data` has a session for `trial replay`.
    pub fn has_session(path: &Path) -> bool {
        Recorded::is_in(&path.join(LAST_SESSION))
    }

    /// Migrates a cluster that an earlier release kept as a recording. `tell` gets lines for the terminal.
    ///
    /// The recording is only read, and the disks appear by one rename: after a kill, the next start migrates again.
    ///
    /// # Errors
    /// If the cluster cannot be rebuilt or written.
    pub fn migrate(&mut self, mut tell: impl FnMut(&str)) -> Result<(), RecordingError> {
        let path = self.path.join(recording::FILE);
        let bytes = path.metadata().ok().map(|file| file.len());
        let Some((recorded, _lock)) = self.old.take() else {
            if self.stored.as_ref().is_some_and(|stored| bytes.is_some() && bytes != stored.cluster.migrated_bytes) {
                tell(&format!(
                    "warning   an earlier release changed {} after the migration; it is ignored. To migrate it, move \
                     it to another directory",
                    path.display()
                ));
            }
            return Ok(());
        };
        tell(&format!("migrating {}, which an earlier release wrote", path.display()));
        let cluster = Cluster { sessions: 1, migrated_bytes: bytes, ..Cluster::of(&recorded.header) };
        let (disks, report) = migration::migrate(&recorded, cluster)
            .map_err(|reason| RecordingError::Migration { path: path.clone(), reason })?;
        write_next(&self.path, |file| file.write_all(&disks))?;
        install_next(&self.path)?;
        self.stored = Some(Stored::parse(disks.into(), self.path.join(DISKS))?);
        report.iter().for_each(|line| tell(line));
        tell(&format!("note      {} is no longer needed: delete it once you have checked your data", path.display()));
        Ok(())
    }

    /// Begins a session of the cluster `asked`, recorded to `record` or else to this folder.
    pub(crate) fn begin(
        self,
        asked: &Header,
        record: Option<&Path>,
    ) -> Result<(Store, Images, Header, Recorder), RecordingError> {
        let Folder { path, lock, stored, registry, old, .. } = self;
        assert!(old.is_none(), "the folder must be migrated first");
        let Stored { mut cluster, images, mut length } = match stored {
            Some(stored) => stored,
            None => {
                let cluster = Cluster::of(asked);
                let (_, length) = write_next(&path, |file| disks::write_whole(file, &cluster, &Vec::new()))?;
                install_next(&path)?;
                Stored { cluster, images: Images::new(), length }
            }
        };
        // With the same seed again, servers would draw the same incarnation ids, topic ids and member ids.
        let seed = match cluster.sessions {
            0 => cluster.seed,
            sessions => xxh3_64_with_seed(&sessions.to_le_bytes(), cluster.seed),
        };
        cluster.sessions = cluster.sessions.saturating_add(1);
        let disks = path.join(DISKS);
        let mut session =
            Header::new(asked.scenario.clone(), asked.source.clone(), seed, asked.brokers.clone(), false, now());
        session.plan = asked.plan.clone();
        session.plan.schemas.registry = registry;
        session.disks_bytes = Some(length).filter(|_| !images.is_empty());
        let mut recorder = Recorder::begin(record.unwrap_or(&path.join(LAST_SESSION)), &session)?;
        match record {
            Some(record) => {
                remove(&path.join(LAST_SESSION).join(recording::FILE))?;
                std::fs::copy(&disks, record.join(START_DISKS)).map_err(at(record))?;
            }
            None => recorder.bytes_max = SESSION_BYTES_MAX,
        }
        remove(&path.join(NEXT_DISKS))?;
        let file = File::options().append(true).open(&disks).map_err(at(&disks))?;
        file.set_len(length).map_err(at(&disks))?;
        let mut file = BufWriter::new(file);
        length += disks::write_cluster(&mut file, &cluster).map_err(at(&disks))?;
        Ok((Store { path, _lock: lock, cluster, file, length, retry_at: 0 }, images, session, recorder))
    }
}

impl Store {
    /// Appends what has changed on the disks. It then survives the end of this process.
    pub(crate) fn save(&mut self, exports: &mut Exports) -> Result<(), RecordingError> {
        self.length +=
            disks::write_changes(&mut self.file, exports).map_err(|error| at(&self.path.join(DISKS))(error))?;
        Ok(())
    }

    pub(crate) fn save_registry(&self, registry: &Registry) -> Result<(), RecordingError> {
        registry::write(&self.path, registry)
    }

    /// Rewrites the file if most of it is outdated. Call it right after [`Store::save`]. True if it did: the last
    /// session's starting disks are gone then, and so is its recording.
    pub(crate) fn compact(&mut self, exports: &Exports) -> Result<bool, RecordingError> {
        if self.length < self.retry_at || self.length < SLACK_BYTES + 2 * disks::whole_length(exports) {
            return Ok(false);
        }
        let (file, length) = match write_next(&self.path, |file| disks::write_whole(file, &self.cluster, exports)) {
            Ok(next) => next,
            Err(error) => {
                eprintln!("cannot compact the stored disks, will try again later: {error}");
                self.retry_at = self.length + self.length / 2;
                return Ok(false);
            }
        };
        remove(&self.path.join(LAST_SESSION).join(recording::FILE))?;
        install_next(&self.path)?;
        (self.file, self.length, self.retry_at) = (file, length, 0);
        Ok(true)
    }
}

/// Refuses a folder that has a kept cluster as the place of a recording.
pub(crate) fn refuse_kept(path: &Path) -> Result<(), RecordingError> {
    if !path.join(DISKS).exists() {
        return Ok(());
    }
    own(&path.join(LOCK))?;
    Err(RecordingError::Kept { path: path.into() })
}

/// The recording in a folder of `--record` or `--data`, and the disks that it starts on.
pub(crate) fn read_session(path: &Path) -> Result<(Recorded, Images), RecordingError> {
    let (recorded, disks) = match (path.join(DISKS).exists(), Folder::has_session(path)) {
        (true, true) => (Recorded::read(&path.join(LAST_SESSION))?, DISKS),
        (true, false) => return Err(RecordingError::NoSession { path: path.into() }),
        (false, _) => (Recorded::read(path)?, START_DISKS),
    };
    let stored = recorded.header.disks_bytes.map(|bytes| read_disks(path.join(disks), Some(bytes))).transpose()?;
    Ok((recorded, stored.map(|stored| stored.images).unwrap_or_default()))
}

/// Reads a file of disks, or its first `bytes`.
fn read_disks(path: PathBuf, bytes: Option<u64>) -> Result<Stored, RecordingError> {
    let mut content = Vec::new();
    let read = File::open(&path).and_then(|file| file.take(bytes.unwrap_or(u64::MAX)).read_to_end(&mut content));
    read.map_err(at(&path))?;
    Stored::parse(content.into(), path)
}

/// Writes and syncs the next file of disks. Otherwise a power loss after the rename could lose the whole cluster.
fn write_next<T>(
    folder: &Path,
    write: impl FnOnce(&mut BufWriter<File>) -> io::Result<T>,
) -> Result<(BufWriter<File>, T), RecordingError> {
    let path = folder.join(NEXT_DISKS);
    let mut file = BufWriter::new(File::create(&path).map_err(at(&path))?);
    match write(&mut file).and_then(|value| file.flush().and_then(|()| file.get_ref().sync_all()).map(|()| value)) {
        Ok(value) => Ok((file, value)),
        Err(error) => remove(&path).and(Err(at(&path)(error))),
    }
}

fn install_next(folder: &Path) -> Result<(), RecordingError> {
    std::fs::rename(folder.join(NEXT_DISKS), folder.join(DISKS)).map_err(at(folder))
}

fn remove(path: &Path) -> Result<(), RecordingError> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(at(path)(error)),
        _ => Ok(()),
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> RecordingError {
    move |error| RecordingError::Disk { path: path.into(), error }
}
