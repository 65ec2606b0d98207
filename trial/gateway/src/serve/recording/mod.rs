//! What came from outside, in a file: enough to live the run again.
//!
//! ```text
//! {"trial_recording":2,"scenario":"…","seed":7,…}\n      a line of JSON: the world
//! kind, tick, connection, length, sums, bytes            each input, in the order in which the world heard it
//! kind, tick, connection, length, sums, checksum         each output, enough to see where another run diverges
//! ```
//! A record's head and body have separate sums (none in format 1), so a damaged length is not taken for the file's end.
//! Numbers are little-endian. The last record is the end, with the run's digest; a run without it is replayed up to the
//! cut. Earlier releases kept a cluster as such a recording (`is_kept`), with later sessions after the end.

pub(super) mod frame;
pub(super) mod replay;

use std::collections::VecDeque;
use std::fs::{File, TryLockError};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use model::Timestamp;
use model::sorted::SortedSet;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use self::frame::{Frame, Next};
use super::edges::DIALED;
use super::{Command, Input, Output, Plan, TICK};

/// The form of this file.
const VERSION: u32 = 2;

/// In the folder of a recording.
pub(crate) const FILE: &str = "traffic.trial";
/// An empty file beside the recording, in which an interruption looks as if the application had exited.
pub(crate) const INTERRUPTED: &str = "interrupted";

/// The world that was talked to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    trial_recording: u32,
    /// The scenario file's text, and what it is called.
    pub scenario: String,
    /// The name that the scenario was loaded under.
    pub source: String,
    /// Determines the simulation's random choices.
    pub seed: u64,
    /// Where clients found each broker.
    pub brokers: Vec<SocketAddr>,
    /// Whether faults are healed and recovery is checked at the end.
    pub is_checked: bool,
    /// What the clients took for the time when the run began.
    pub epoch: Timestamp,
    /// Whether this is all that there is of a cluster that is to go on.
    #[serde(default)]
    pub is_kept: bool,
    /// If the session started on stored disks: how many bytes of their file describe that start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) disks_bytes: Option<u64>,
    /// What the session did besides serving the scenario.
    #[serde(default)]
    pub plan: Plan,
}

impl Header {
    /// Describes a session that is about to be recorded.
    pub fn new(
        scenario: String,
        source: String,
        seed: u64,
        brokers: Vec<SocketAddr>,
        is_checked: bool,
        epoch: Timestamp,
    ) -> Header {
        Header {
            trial_recording: VERSION,
            scenario,
            source,
            seed,
            brokers,
            is_checked,
            epoch,
            is_kept: false,
            disks_bytes: None,
            plan: Plan::default(),
        }
    }
}

/// Why a recording cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum RecordingError {
    /// A file operation failed.
    #[error("{path}: {error}")]
    Disk { path: PathBuf, error: io::Error },
    /// The file is not a recording of `trial serve`.
    #[error("{path} is not a recording of `trial serve`")]
    Foreign { path: PathBuf },
    /// This release cannot read the recording's format.
    #[error(
        "{path} has format {found}, but this release reads formats 1 to {VERSION}; \
         replay it with the release that wrote it"
    )]
    OtherVersion { path: PathBuf, found: u32 },
    /// The recording is corrupt at byte `position`.
    #[error("{path} is damaged at byte {position}; restore it, or discard the rest with `truncate -s {position}`")]
    Damaged { path: PathBuf, position: usize },
    /// Another `trial serve` is using the directory.
    #[error("another `trial serve` is using {path}; stop it, or choose another directory")]
    InUse { path: PathBuf },
    /// The directory holds a stored cluster, which needs `--data`.
    #[error("{path} holds a stored cluster; resume it with --data, or choose another directory")]
    Kept { path: PathBuf },
    /// The directory was written by `--record` and can only be replayed.
    #[error("{path} was written by --record and can only be replayed; choose another directory for --data")]
    NotKept { path: PathBuf },
    /// The stored disks have the format of a later release.
    #[error("{path} has format {found}, which a later release wrote; serve it with that release")]
    LaterDisks { path: PathBuf, found: u32 },
    /// The stored disks are corrupt before their first complete state.
    #[error("{path} is damaged at byte {position}, before its first complete state; restore it from a backup")]
    DamagedDisks { path: PathBuf, position: usize },
    /// The recording reached its size limit.
    #[error("{path} has reached its limit of {bytes_max} bytes; use --record DIR to record a whole session")]
    TooLong { path: PathBuf, bytes_max: u64 },
    /// The recording of the last session is no longer there.
    #[error("{path} no longer has a recording of its last session; use --record DIR to keep one")]
    NoSession { path: PathBuf },
    /// The stored cluster could not be migrated and is unchanged.
    #[error("{path} cannot be migrated and is unchanged: {reason}; the release that wrote it can still serve it")]
    Migration { path: PathBuf, reason: String },
}

/// What was sent, as far as it is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sent {
    pub(super) connection: u32,
    pub(super) length: u32,
    pub(super) checksum: u64,
}

impl Sent {
    pub(crate) fn of(output: &Output) -> Option<Sent> {
        match output {
            Output::Bytes { connection, bytes } => {
                let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
                Some(Sent { connection: *connection, length, checksum: xxh3_64(bytes) })
            }
            Output::Finished { connection } => Some(Sent { connection: *connection, length: 0, checksum: 0 }),
            Output::Reset { connection } => Some(Sent { connection: *connection, length: 0, checksum: 1 }),
            Output::Taken { .. } | Output::Doors(_) | Output::Answered { .. } => None,
        }
    }
}

/// A recording that is read.
#[derive(Debug)]
pub struct Recorded {
    /// How the session was set up.
    pub header: Header,
    pub(super) inputs: VecDeque<(u64, Input)>,
    pub(super) sent: VecDeque<(u64, Sent)>,
    /// The digest of the run; none if it was cut short.
    pub digest: Option<String>,
    /// Bytes of the file that are whole records.
    length: usize,
}

const OPENED: u8 = 1;
const BYTES: u8 = 2;
const FINISHED: u8 = 3;
const GONE: u8 = 4;
const TAKEN: u8 = 5;
const ASKED: u8 = 6;
const SENT: u8 = 7;
const END: u8 = 8;

/// A recording that is written.
pub(crate) struct Recorder {
    path: PathBuf,
    file: BufWriter<File>,
    pub(super) is_kept: bool,
    written: u64,
    pub(super) bytes_max: u64,
}

impl Recorder {
    #[allow(clippy::disallowed_methods, reason = "what real clients say is kept in a real file")]
    pub(crate) fn begin(folder: &Path, header: &Header) -> Result<Recorder, RecordingError> {
        let path = folder.join(FILE);
        let failed = |error| RecordingError::Disk { path: path.clone(), error };
        super::stored::folder::refuse_kept(folder)?;
        std::fs::create_dir_all(folder).map_err(failed)?;
        let file = own(&path)?;
        let mut before = Vec::new();
        BufReader::new(&file).read_until(b'\n', &mut before).map_err(failed)?;
        if serde_json::from_slice(&before).is_ok_and(|before: Header| before.is_kept) {
            return Err(RecordingError::Kept { path });
        }
        file.set_len(0).map_err(failed)?;
        let mut file = BufWriter::new(file);
        let line = serde_json::to_string(header).map_err(|error| failed(error.into()))?;
        writeln!(file, "{line}").and_then(|()| file.flush()).map_err(failed)?;
        Ok(Recorder { path, file, is_kept: header.is_kept, written: 0, bytes_max: u64::MAX })
    }

    pub(crate) fn input(&mut self, tick: u64, input: &Input) -> Result<(), RecordingError> {
        match input {
            Input::Opened { connection, door } => self.write(OPENED, tick, *connection, &door.to_le_bytes()),
            Input::Bytes { connection, bytes } => self.write(BYTES, tick, *connection, bytes),
            Input::Finished { connection } => self.write(FINISHED, tick, *connection, &[]),
            Input::Gone { connection } => self.write(GONE, tick, *connection, &[]),
            Input::Taken { connection, length } => self.write(TAKEN, tick, *connection, &length.to_le_bytes()),
            Input::Asked { number, command } => {
                let command = serde_json::to_vec(command).unwrap_or_default();
                self.write(ASKED, tick, *number, &command)
            }
        }
    }

    pub(crate) fn sent(
        &mut self,
        tick: u64,
        Sent { connection, length, checksum }: Sent,
    ) -> Result<(), RecordingError> {
        let bytes = [&length.to_le_bytes()[..], &checksum.to_le_bytes()].concat();
        self.write(SENT, tick, connection, &bytes)
    }

    pub(crate) fn end(&mut self, digest: &str) -> Result<(), RecordingError> {
        self.write(END, 0, 0, digest.as_bytes())
    }

    /// What is written by now outlives this process.
    pub(crate) fn flush(&mut self) -> Result<(), RecordingError> {
        self.file.flush().map_err(|error| RecordingError::Disk { path: self.path.clone(), error })
    }

    fn write(&mut self, kind: u8, tick: u64, connection: u32, bytes: &[u8]) -> Result<(), RecordingError> {
        if self.bytes_max < self.written {
            return Err(RecordingError::TooLong { path: self.path.clone(), bytes_max: self.bytes_max });
        }
        let written = frame::write(&mut self.file, kind, tick, connection, bytes);
        self.written += written.map_err(|error| RecordingError::Disk { path: self.path.clone(), error })?;
        Ok(())
    }
}

/// Opens and locks a file that no other process writes.
pub(crate) fn own(path: &Path) -> Result<File, RecordingError> {
    let file = File::options().read(true).append(true).create(true).open(path);
    let file = file.map_err(|error| RecordingError::Disk { path: path.into(), error })?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(RecordingError::InUse { path: path.into() }),
        // Some shared folders have no locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

impl Recorded {
    /// Reads the recording of a folder.
    ///
    /// # Errors
    /// If there is none, or none that this program understands.
    #[allow(clippy::disallowed_methods, reason = "a recording is a real file")]
    pub fn read(folder: &Path) -> Result<Recorded, RecordingError> {
        let path = folder.join(FILE);
        let content = std::fs::read(&path).map_err(|error| RecordingError::Disk { path: path.clone(), error })?;
        Recorded::parse(content.into(), path)
    }

    /// Whether this folder has one.
    pub fn is_in(folder: &Path) -> bool {
        folder.join(FILE).metadata().is_ok_and(|file| 0 < file.len())
    }

    /// Whether the recording in this folder is of a test that was interrupted, so that its application cannot be
    /// judged.
    pub fn was_interrupted(folder: &Path) -> bool {
        folder.join(INTERRUPTED).exists()
    }

    /// A hash of the recording in this folder. It leaves out the connections of edges, because a dependency's responses
    /// have its process ids and dates.
    pub(crate) fn hash(folder: &Path) -> Option<u128> {
        let Recorded { header, inputs, sent, digest, .. } = Recorded::read(folder).ok()?;
        let (mut hasher, mut clients) = (Xxh3::new(), SortedSet::new());
        hasher.update(&serde_json::to_vec(&(&header, digest)).ok()?);
        for (tick, input) in &inputs {
            let (kind, connection, bytes) = match *input {
                Input::Opened { connection, door } if door as usize <= header.brokers.len() && connection < DIALED => {
                    clients.insert(connection);
                    (OPENED, connection, &door.to_le_bytes()[..])
                }
                Input::Bytes { connection, ref bytes } => (BYTES, connection, &bytes[..]),
                Input::Finished { connection } => (FINISHED, connection, &[][..]),
                Input::Gone { connection } => (GONE, connection, &[][..]),
                Input::Opened { .. } | Input::Taken { .. } | Input::Asked { .. } => continue,
            };
            if clients.contains(&connection) {
                [&[kind][..], &tick.to_le_bytes(), &connection.to_le_bytes(), bytes]
                    .iter()
                    .for_each(|part| hasher.update(part));
            }
        }
        for (tick, Sent { checksum, .. }) in sent.iter().filter(|(_, one)| clients.contains(&one.connection)) {
            [tick, checksum].iter().for_each(|number| hasher.update(&number.to_le_bytes()));
        }
        Some(hasher.digest128())
    }

    /// How long clients were served.
    pub fn lasts(&self) -> Duration {
        TICK * u32::try_from(self.last_tick()).unwrap_or(u32::MAX)
    }

    /// The last tick of which anything is known.
    pub(crate) fn last_tick(&self) -> u64 {
        let ticks = self.inputs.back().map(|(tick, _)| *tick).into_iter();
        ticks.chain(self.sent.back().map(|(tick, _)| *tick)).max().unwrap_or(0)
    }

    /// Reads the content of such a file. `path` is for errors.
    ///
    /// # Errors
    /// As above.
    pub fn parse(mut content: Bytes, path: PathBuf) -> Result<Recorded, RecordingError> {
        #[derive(Deserialize)]
        struct Version {
            trial_recording: u32,
        }
        let Some(end) = content.iter().position(|byte| *byte == b'\n') else {
            return Err(RecordingError::Foreign { path });
        };
        let whole = content.len();
        let line = content.split_to(end + 1);
        match serde_json::from_slice(&line) {
            Ok(Version { trial_recording: 1..=VERSION }) => {}
            Ok(Version { trial_recording: found }) => return Err(RecordingError::OtherVersion { path, found }),
            Err(_) => return Err(RecordingError::Foreign { path }),
        }
        let header = serde_json::from_slice(&line).map_err(|_| RecordingError::Foreign { path: path.clone() })?;
        let mut recorded = Recorded { header, inputs: VecDeque::new(), sent: VecDeque::new(), digest: None, length: 0 };
        let read = if recorded.header.trial_recording == 1 { frame::read_without_sums } else { frame::read };
        loop {
            recorded.length = whole - content.len();
            let is_sound = match read(&mut content) {
                Some(Next::Frame(Frame { kind, long, short, bytes })) => recorded.take(kind, long, short, bytes),
                Some(Next::Damage) => false,
                None => return Ok(recorded),
            };
            if !is_sound {
                return Err(RecordingError::Damaged { path, position: recorded.length });
            }
        }
    }

    /// False if nobody writes that.
    fn take(&mut self, kind: u8, tick: u64, connection: u32, bytes: Bytes) -> bool {
        // It went on.
        self.digest = None;
        let number = |at: usize| bytes.get(at..at + 4).and_then(|part| part.try_into().ok()).map(u32::from_le_bytes);
        let input = match kind {
            OPENED => number(0).map(|door| Input::Opened { connection, door }),
            BYTES => Some(Input::Bytes { connection, bytes }),
            FINISHED => Some(Input::Finished { connection }),
            GONE => Some(Input::Gone { connection }),
            TAKEN => number(0).map(|length| Input::Taken { connection, length }),
            ASKED => {
                serde_json::from_slice(&bytes).ok().map(|command: Command| Input::Asked { number: connection, command })
            }
            SENT => {
                let checksum = bytes.get(4..12).and_then(|part| part.try_into().ok()).map(u64::from_le_bytes);
                let sent = number(0).zip(checksum).map(|(length, checksum)| Sent { connection, length, checksum });
                self.sent.extend(sent.map(|sent| (tick, sent)));
                return sent.is_some();
            }
            END => {
                self.digest = String::from_utf8(bytes.to_vec()).ok();
                return self.digest.is_some();
            }
            _ => None,
        };
        let is_known = input.is_some();
        if let Some(Input::Asked { command: Command::GoOn { .. }, .. }) = input {
            self.forget_stop();
        }
        self.inputs.extend(input.map(|input| (tick, input)));
        is_known
    }

    /// The run did not stop after all. It got a command at that moment and gets one now, so it takes the same course.
    fn forget_stop(&mut self) {
        self.digest = None;
        // Several may have asked at once.
        for (_, input) in self.inputs.iter_mut().rev() {
            match input {
                Input::Asked { command: Command::GoOn { .. }, .. } => break,
                Input::Asked { command: command @ Command::Stop, .. } => *command = Command::Status,
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorded() -> Vec<(u64, Input)> {
        let bytes = Bytes::from_static(b"hello");
        let command = Command::Fault { fault: "crash broker 1".into(), lasts: None };
        vec![
            (3, Input::Opened { connection: 1, door: 2 }),
            (3, Input::Bytes { connection: 1, bytes }),
            (9, Input::Asked { number: 7, command }),
            (10, Input::Taken { connection: 1, length: 70_000 }),
            (11, Input::Finished { connection: 1 }),
            (12, Input::Gone { connection: 1 }),
        ]
    }

    #[test]
    fn a_recording_round_trips_and_a_truncated_one_is_read_up_to_the_cut() {
        let folder = tempfile::tempdir().unwrap();
        let address: SocketAddr = "127.0.0.1:9093".parse().unwrap();
        let header = Header::new("title = \"…\"".into(), "x".into(), 7, vec![address], true, Timestamp(5));
        let inputs = recorded();
        let mut recorder = Recorder::begin(folder.path(), &header).unwrap();
        inputs.iter().for_each(|(tick, input)| recorder.input(*tick, input).unwrap());
        let sent = Sent { connection: 1, length: 5, checksum: 99 };
        recorder.sent(4, sent).unwrap();
        recorder.end("abc").unwrap();
        recorder.flush().unwrap();
        let read = Recorded::read(folder.path()).unwrap();
        assert_eq!((&read.header, read.digest.as_deref()), (&header, Some("abc")));
        assert_eq!((Vec::from(read.inputs), Vec::from(read.sent)), (inputs.clone(), vec![(4, sent)]));

        let path = folder.path().join(FILE);
        #[allow(clippy::disallowed_methods, reason = "a test cuts its own file short")]
        let whole = Bytes::from(std::fs::read(&path).unwrap());
        let first = whole.iter().position(|byte| *byte == b'\n').unwrap() + 1;
        for length in first..whole.len() {
            let cut = Recorded::parse(whole.slice(..length), path.clone()).unwrap();
            assert!(cut.digest.is_none() && cut.inputs.iter().eq(inputs[..cut.inputs.len()].iter()));
        }
        for at in first..whole.len() {
            let mut flipped = whole.to_vec();
            flipped[at] ^= 64;
            let Err(RecordingError::Damaged { position, .. }) = Recorded::parse(flipped.into(), path.clone()) else {
                panic!("a bit of byte {at} flips unnoticed");
            };
            assert_eq!(position, Recorded::parse(whole.slice(..at), path.clone()).unwrap().length);
        }
        let other = Bytes::from(String::from_utf8_lossy(&whole[..first]).replace("recording\":2", "recording\":9"));
        assert!(matches!(Recorded::parse(other, path.clone()), Err(RecordingError::OtherVersion { found: 9, .. })));
        assert!(matches!(Recorded::parse(Bytes::from_static(b"{}\n"), path), Err(RecordingError::Foreign { .. })));
    }
}
