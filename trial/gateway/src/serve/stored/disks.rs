//! The file that stores a cluster's simulated disks: a log of changes. docs/internals/simulation.md has the format.
//!
//! Changes count once a commit record follows them. So a kill at any moment leaves the disks of all servers as they
//! were at one instant, which is the same to them as a crash of all processes.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;

use bytes::Bytes;
use model::sorted::SortedMap;
use serde::{Deserialize, Serialize};
use sim::{DiskChange, DiskExport, DiskImage, Node};

use crate::serve::recording::frame::{self, Frame, Next};
use crate::serve::recording::{Header, RecordingError};

const VERSION: u32 = 1;

const CLUSTER: u8 = 1;
const SERVER: u8 = 2;
const DIRECTORY: u8 = 3;
const FILE: u8 = 4;
const REMOVE: u8 = 5;
const WRITE: u8 = 6;
const TRUNCATE: u8 = 7;
const COMMIT: u8 = 8;

/// Disks by the name of their server.
pub(crate) type Images = SortedMap<String, DiskImage>;
pub(crate) type Exports = Vec<(String, DiskExport)>;

/// Which cluster the disks belong to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cluster {
    pub(crate) scenario: String,
    pub(crate) source: String,
    pub(crate) seed: u64,
    pub(crate) brokers: Vec<SocketAddr>,
    /// How many sessions have begun.
    pub(crate) sessions: u64,
    /// The length of the recording that it was migrated from.
    pub(crate) migrated_bytes: Option<u64>,
}

/// The disks of a kept cluster, as read from their file.
#[derive(Debug)]
pub struct Stored {
    pub(crate) cluster: Cluster,
    pub(crate) images: Images,
    /// Bytes of the file up to its last commit.
    pub(crate) length: u64,
}

#[derive(Deserialize)]
struct Version {
    trial_disks: u32,
}

impl Cluster {
    pub(crate) fn of(header: &Header) -> Cluster {
        let Header { scenario, source, seed, brokers, .. } = header.clone();
        Cluster { scenario, source, seed, brokers, sessions: 0, migrated_bytes: None }
    }
}

impl Stored {
    /// Reads the content of such a file. `path` is for errors.
    ///
    /// # Errors
    /// If it is damaged, or of a later format.
    pub fn parse(mut content: Bytes, path: PathBuf) -> Result<Stored, RecordingError> {
        let whole = content.len();
        let line = content.split_to(content.iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1));
        match serde_json::from_slice(&line) {
            Ok(Version { trial_disks: VERSION }) => {}
            Ok(Version { trial_disks: found }) => return Err(RecordingError::LaterDisks { path, found }),
            Err(_) => return Err(RecordingError::DamagedDisks { path, position: 0 }),
        }
        let (mut cluster, mut images, mut committed, mut frames) = (None, Images::new(), None, Vec::new());
        let damage = loop {
            let position = whole - content.len();
            match frame::read(&mut content) {
                Some(Next::Frame(Frame { kind: COMMIT, .. })) => {
                    if let Err(position) = apply(frames.drain(..), &mut cluster, &mut images) {
                        break Some(position);
                    }
                    committed = Some(whole - content.len());
                }
                Some(Next::Frame(frame)) => frames.push((position, frame)),
                Some(Next::Damage) => break Some(position),
                None => break None,
            }
        };
        match (cluster.zip(committed), damage) {
            (Some((cluster, length)), None) => Ok(Stored { cluster, images, length: length as u64 }),
            (Some(_), Some(position)) => Err(RecordingError::Damaged { path, position }),
            // The file gets its name only after its first commit, so a kill cannot cause this.
            (None, _) => Err(RecordingError::DamagedDisks { path, position: damage.unwrap_or(whole) }),
        }
    }
}

/// Applies the records of one commit. The error is the position of one that makes no sense.
fn apply(
    frames: impl Iterator<Item = (usize, Frame)>,
    cluster: &mut Option<Cluster>,
    images: &mut Images,
) -> Result<(), usize> {
    let mut image = None;
    for (at, Frame { kind, long, short, bytes }) in frames {
        let text = || std::str::from_utf8(&bytes).map_err(|_| at);
        let file = u64::from(short);
        let change = match kind {
            CLUSTER => {
                *cluster = Some(serde_json::from_slice(&bytes).map_err(|_| at)?);
                continue;
            }
            SERVER => {
                image = Some(images.entry(text()?.to_owned()).or_default());
                continue;
            }
            DIRECTORY => DiskChange::Name { path: text()?, file: None },
            FILE => DiskChange::Name { path: text()?, file: Some(file) },
            REMOVE => DiskChange::Remove { path: text()? },
            WRITE => DiskChange::Write { file, position: long, bytes: &bytes },
            TRUNCATE => DiskChange::Truncate { file, length: long },
            _ => return Err(at),
        };
        if !image.as_mut().is_some_and(|image| image.apply(change)) {
            return Err(at);
        }
    }
    Ok(())
}

/// Moves the images onto the disks of their servers. The keys of `images` stay.
pub(crate) fn restore(images: &mut Images, servers: &[Node]) -> Exports {
    let restore = |server: &Node| {
        let image = images.get_mut(server.name()).map(std::mem::take).unwrap_or_default();
        (server.name().to_owned(), server.disk().restore(image))
    };
    servers.iter().map(restore).collect()
}

/// About the length of a file that [`write_whole`] would write.
pub(crate) fn whole_length(exports: &Exports) -> u64 {
    exports.iter().map(|(_, export)| export.size()).map(|(names, bytes)| 2 * frame::OVERHEAD * names + bytes).sum()
}

/// Writes a new file, with the disks as they were last exported. Like the others, returns the number of bytes written.
pub(crate) fn write_whole(out: &mut impl Write, cluster: &Cluster, exports: &Exports) -> io::Result<u64> {
    let line = format!("{{\"trial_disks\":{VERSION}}}\n");
    out.write_all(line.as_bytes())?;
    let mut commit = Commit { out, written: Ok(line.len() as u64) };
    commit.record(CLUSTER, 0, 0, &serde_json::to_vec(cluster)?);
    for (server, export) in exports {
        let mut server = Some(server.as_str());
        export.everything(&mut |change| commit.change(&mut server, change));
    }
    commit.finish()
}

pub(crate) fn write_cluster(out: &mut impl Write, cluster: &Cluster) -> io::Result<u64> {
    let mut commit = Commit { out, written: Ok(0) };
    commit.record(CLUSTER, 0, 0, &serde_json::to_vec(cluster)?);
    commit.finish()
}

/// Appends what has changed on the disks, if anything has.
pub(crate) fn write_changes(out: &mut impl Write, exports: &mut Exports) -> io::Result<u64> {
    let mut commit = Commit { out, written: Ok(0) };
    for (server, export) in exports {
        let mut server = Some(server.as_str());
        export.changes(&mut |change| commit.change(&mut server, change));
    }
    commit.finish()
}

/// Records that count together. Nothing is written after the first error.
struct Commit<'a, W> {
    out: &'a mut W,
    written: io::Result<u64>,
}

impl<W: Write> Commit<'_, W> {
    /// `server` is taken and written before its first change.
    fn change(&mut self, server: &mut Option<&str>, change: DiskChange<'_>) {
        if let Some(server) = server.take() {
            self.record(SERVER, 0, 0, server.as_bytes());
        }
        match change {
            DiskChange::Name { path, file: None } => self.record(DIRECTORY, 0, 0, path.as_bytes()),
            DiskChange::Name { path, file: Some(file) } => self.record(FILE, 0, file, path.as_bytes()),
            DiskChange::Remove { path } => self.record(REMOVE, 0, 0, path.as_bytes()),
            DiskChange::Write { file, position, bytes } => self.record(WRITE, position, file, bytes),
            DiskChange::Truncate { file, length } => self.record(TRUNCATE, length, file, &[]),
        }
    }

    fn record(&mut self, kind: u8, position: u64, file: u64, bytes: &[u8]) {
        if let Ok(before) = self.written {
            let file = u32::try_from(file).map_err(io::Error::other);
            let written = file.and_then(|file| frame::write(self.out, kind, position, file, bytes));
            self.written = written.map(|written| before + written);
        }
    }

    fn finish(mut self) -> io::Result<u64> {
        if !matches!(self.written, Ok(0)) {
            self.record(COMMIT, 0, 0, &[]);
        }
        let written = self.written?;
        self.out.flush().map(|()| written)
    }
}

#[cfg(test)]
mod tests {
    use host::{Disk, File};

    use super::*;

    /// A file with three commits, and where each ends.
    fn three_commits() -> (Bytes, Vec<usize>) {
        let outcome = sim::run_strict(sim::Options::new(1), |world| async move {
            let header = Header::new("title".into(), "source".into(), 7, Vec::new(), false, model::Timestamp(0));
            let servers = [world.node("a"), world.node("b")];
            let (mut exports, mut file) = (restore(&mut Images::new(), &servers), Vec::new());
            write_whole(&mut file, &Cluster::of(&header), &exports).unwrap();
            let mut ends = vec![file.len()];
            for name in ["one", "two"] {
                for server in &servers {
                    server.disk().look().create(name).unwrap().write_at(0, b"bytes").unwrap();
                }
                write_changes(&mut file, &mut exports).unwrap();
                ends.push(file.len());
            }
            assert_eq!(write_changes(&mut file, &mut exports).unwrap(), 0);
            (file.into(), ends)
        });
        outcome.unwrap().value
    }

    fn parse(content: Bytes) -> Result<Stored, RecordingError> {
        Stored::parse(content, PathBuf::new())
    }

    #[test]
    fn a_file_that_was_cut_short_is_read_up_to_its_last_commit() {
        let (file, ends) = three_commits();
        for length in 0..=file.len() {
            let read = parse(file.slice(..length)).ok().map(|stored| format!("{stored:?}"));
            let commit = ends.iter().rfind(|end| **end <= length);
            assert_eq!(read, commit.map(|end| format!("{:?}", parse(file.slice(..*end)).unwrap())), "{length}");
        }
        assert_eq!(parse(file).unwrap().images.len(), 2);
    }

    #[test]
    fn a_flipped_bit_is_refused_with_its_position() {
        let (file, ends) = three_commits();
        for at in 0..file.len() {
            let mut flipped = file.to_vec();
            flipped[at] ^= 64;
            match parse(flipped.into()) {
                Err(RecordingError::Damaged { position, .. }) => assert!(ends[0] <= position && at - position < 32),
                Err(RecordingError::DamagedDisks { position, .. }) => assert!(position <= at && at < ends[0]),
                other => panic!("byte {at}: {other:?}"),
            }
        }
        let later = parse(Bytes::from_static(b"{\"trial_disks\":2}\n"));
        assert!(matches!(later, Err(RecordingError::LaterDisks { found: 2, .. })));
    }
}
