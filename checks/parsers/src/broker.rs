//! What a broker finds on its disk: logs, metadata records, its vote, its identity, and what its operator wrote.

use config::Sources;
use futures_util::FutureExt;
use model::{MetadataVersion, Offset, Planted, Timestamp};
use roles::controller::Record;
use roles::quorum::QuorumState;
use storage::checkpoint::seal;
use storage::{Log, LogConfig, journal};

use crate::disk::MemoryDisk;
use crate::wire::made_right;

const DIRECTORY: &str = "orders-0";
/// Small intervals, so that a look-up has to walk.
fn config_of_a_log() -> LogConfig {
    LogConfig { index_interval_bytes: 128, segment_bytes: 1 << 20, ..LogConfig::default() }
}

/// A log as it is opened after anything: the first byte says how many of those that follow are its recovery point; the
/// rest is its segment, as it is, and once more as one batch that passes every check.
pub(crate) fn logs(data: &[u8]) {
    let [length, rest @ ..] = data else { return };
    let (point, segment) = rest.split_at(usize::from(*length).min(rest.len()));
    log(point, segment);
    if let Some(batch) = made_right(segment) {
        log(point, &batch);
    }
}

fn put(disk: &MemoryDisk, path: &str, bytes: &[u8]) {
    assert!(host::Disk::create(disk, path).is_ok());
    disk.overwrite(path, bytes.to_vec());
}

fn log(point: &[u8], segment: &[u8]) {
    let disk = MemoryDisk::default();
    put(&disk, &format!("{DIRECTORY}/{:020}.log", 0), segment);
    if !point.is_empty() {
        put(&disk, &format!("{DIRECTORY}/recovery-point-checkpoint"), point);
    }
    let Some(opened) = Log::open(&disk, DIRECTORY, config_of_a_log()).now_or_never() else {
        panic!("a disk in memory never waits")
    };
    let Ok((log, _)) = opened else { return };
    let _read = log.read(log.start(), log.end(), usize::MAX >> 1);
    let _read = log.read(log.end().plus(-1), Offset(i64::MAX), 1);
    let _found = log.offset_for_time(Timestamp(0));
    let _found = log.offset_of_latest_time();
}

/// A file of the journal, as it is, and once more as the entries of a frame with a correct checksum. No segment has a
/// marker: a position in it would be a valid request for gigabytes of this disk's memory.
pub(crate) fn journals(data: &[u8]) {
    const LAP: [u8; 8] = [7; 8];
    let mut file = seal(&[&1_u32.to_be_bytes()[..], &LAP].concat());
    file.resize(4096, 0);
    let frame = seal(&[&LAP[..], &(data.len() as u32).to_be_bytes(), data].concat());
    for bytes in [data, &[&file[..], data].concat(), &[&file[..], &frame].concat()] {
        let disk = MemoryDisk::default();
        put(&disk, "data/journal/0.frames", bytes);
        let _replayed = journal::replay(&disk, "data", Planted::NONE).now_or_never();
    }
}

/// A record of the metadata log: what is read is written, and read again as the same.
pub(crate) fn metadata(data: &[u8]) {
    if let Ok(record) = Record::decode(data, MetadataVersion::NEWEST) {
        let _by_an_older_release = Record::decode(data, MetadataVersion::OLDEST);
        assert_eq!(Record::decode(&record.encode(), MetadataVersion::NEWEST), Ok(record));
    }
}

/// A tiered storage object after a line with its name: once unchanged, and once with its index checksum corrected.
pub(crate) fn objects(data: &[u8]) {
    use model::remote::{RemoteLog, RemoteObject};
    use storage::remote::{Chunk, SegmentIndex};

    let (line, object) = data.split_at(data.iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1));
    let line = String::from_utf8_lossy(line);
    let _state = RemoteLog::parse(line.trim_end());
    let Some(RemoteObject::Segment(segment)) = RemoteObject::parse(line.trim_end()) else { return };
    let Some((length, rest)) = object.split_first_chunk() else { return };
    let (index, chunks) = rest.split_at((u32::from_be_bytes(*length) as usize).min(rest.len()));
    for bytes in [object, &[length, &seal(index.get(4..).unwrap_or_default())[..], chunks].concat()] {
        let partition = model::PartitionId { topic: model::TopicId(7), index: 0 };
        for place in SegmentIndex::decode(bytes, partition, &segment).iter().flat_map(|index| &index.chunks) {
            let part = bytes.get(place.bytes.start as usize..place.bytes.end as usize).unwrap_or_default();
            let Some(chunk) = Chunk::decode(part.to_vec().into(), place) else { continue };
            let _read = (chunk.read(place.offsets.clone(), 100), chunk.max_timestamp(place.offsets.clone()));
        }
    }
}

/// The quorum's state: epoch, vote, leader; as it is, and once more with its checksum made right.
pub(crate) fn state(data: &[u8]) {
    for bytes in [data, &seal(data)] {
        let Some(content) = storage::checkpoint::unseal(bytes) else { continue };
        let _read = minicbor::decode::<QuorumState>(content);
    }
}

/// A node's configuration: as a file, and its lines as environment variables and as overrides.
pub(crate) fn config(data: &[u8]) {
    let read = |sources: Sources| {
        if let Err(error) = (Sources { host_name: Some("this-host".into()), ..sources }).read() {
            let _report = error.report(false);
        }
    };
    // Both parsers read every file. Its name only decides which result is used.
    let name = ["broker.toml", "server.properties", "broker.conf"][data.len() % 3];
    read(Sources { file: Some((name.into(), data.into())), ..Sources::default() });
    let text = String::from_utf8_lossy(data);
    let variables = text.lines().filter_map(|line| line.split_once('='));
    let environment = variables.map(|(name, value)| (name.into(), value.into())).collect();
    read(Sources { environment, ..Sources::default() });
    read(Sources { overrides: text.lines().take(2).map(Into::into).collect(), ..Sources::default() });
}
