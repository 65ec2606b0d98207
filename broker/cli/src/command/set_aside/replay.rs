//! `broker set-aside replay`: writes the records of a log directory to a topic.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use clap::Args;
use client::{Admin, ClientConfig, Message, Producer, ProducerConfig, SendError};
use host::real::RealHost;
use model::{BatchHeader, Marker, Offset};
use protocol::limits::STORED_BYTES_MAX;
use protocol::records::{Record, batch_records_within, record_size};
use storage::inspect::{Batches, Content, LogFile, content};

use crate::command::cluster_access::{ClusterAccess, find_topic};
use crate::command::log::{
    files,
    replayed::{LogReader, ReplayedLog},
};
use crate::command::print;
use crate::failure::Failure;

/// Records that may wait for their acknowledgement, in bytes.
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;
/// The broker decides which records are too large.
const RECORD_BYTES_MAX: usize = 100 << 20;

/// Write the records of a log that was set aside to a topic of a running cluster.
///
/// Keys, values, headers, timestamps and order are kept; offsets are new. Records of aborted and unfinished
/// transactions are skipped. Running it twice writes the records twice.
#[derive(Args)]
pub(crate) struct Replay {
    /// The log's directory, such as data/set-aside/1/orders-0.
    log: PathBuf,
    /// The topic to write to.
    #[arg(long, value_name = "TOPIC")]
    to: String,
    /// The partition to write to. Default: the number in the directory's name.
    #[arg(long, value_name = "N")]
    partition: Option<i32>,
    /// Count the records, and write nothing.
    #[arg(long)]
    dry_run: bool,
    /// Pass over damaged batches instead of failing. A lost marker may change which transactions count as committed.
    #[arg(long)]
    skip_damaged: bool,
    #[command(flatten)]
    cluster: ClusterAccess,
}

type NextBatch = fn(&mut Batches<'_, LogReader>, &Path) -> Result<Option<(BatchHeader, Bytes)>, Failure>;

/// The part of a log that a `read_committed` consumer would get.
struct Committed {
    next_batch: NextBatch,
    files: ReplayedLog,
    segments: Vec<PathBuf>,
    start: Offset,
    /// The base offsets of the transactional batches to leave out.
    left_out: BTreeSet<Offset>,
}

impl Replay {
    pub(super) fn run(self) -> Result<(), Failure> {
        let named = || self.log.file_name()?.to_str()?.rsplit_once('-')?.1.parse().ok();
        let partition = self.partition.or_else(named).ok_or_else(|| {
            Failure::bad_input(format!(
                "{} is not named TOPIC-NUMBER: specify one partition directory of the entry, or use --partition",
                self.log.display()
            ))
        })?;
        let committed = Committed::of(&self.log, if self.skip_damaged { next_intact_batch } else { next_batch })?;
        self.cluster.clone().run(|host, config| self.replay(host, config, partition, committed))
    }

    async fn replay(self, host: RealHost, client: ClientConfig, partition: i32, log: Committed) -> Result<(), Failure> {
        let partitions = find_topic(&Admin::new(host.clone(), client.clone()), &self.to).await?.partitions.len();
        if !usize::try_from(partition).is_ok_and(|index| index < partitions) {
            return Err(Failure::bad_input(format!(
                "{} has no partition {partition}: choose one with --partition",
                self.to
            )));
        }
        let buffer_bytes_max = RECORD_BYTES_MAX + IN_FLIGHT_BYTES_MAX;
        let config =
            ProducerConfig { request_bytes_max: RECORD_BYTES_MAX, buffer_bytes_max, ..ProducerConfig::new(client) };
        let (producer, topic): (_, Arc<str>) = (Producer::new(host, config), self.to.as_str().into());
        let (mut in_flight, mut in_flight_bytes, mut count) = (VecDeque::new(), 0, 0_u64);
        let failed = |error: SendError| Failure::failed(format!("replay stopped partway: a record was {error}"));
        for segment in &log.segments {
            let file = log.open(segment)?;
            let mut batches = Batches::of(&file).map_err(|error| unreadable(segment, error))?;
            while let Some((header, bytes)) = (log.next_batch)(&mut batches, segment)? {
                if header.is_control() || log.left_out.contains(&header.base_offset) {
                    continue;
                }
                let mut stored = Vec::new();
                batch_records_within(&header, bytes, STORED_BYTES_MAX, &mut stored)
                    .map_err(|error| unreadable(segment, error))?;
                for record in stored.into_iter().filter(|stored| log.start <= stored.offset).map(|stored| stored.record)
                {
                    count += 1;
                    if self.dry_run {
                        continue;
                    }
                    let size = record_size(&record);
                    let Record { timestamp, key, value, headers } = record;
                    let message = Message { key, value, headers, timestamp: Some(timestamp) };
                    in_flight.push_back((size, producer.send(&topic, Some(partition), message)));
                    in_flight_bytes += size;
                    while IN_FLIGHT_BYTES_MAX < in_flight_bytes
                        && let Some((size, sent)) = in_flight.pop_front()
                    {
                        sent.await.map_err(failed)?;
                        in_flight_bytes -= size;
                    }
                }
            }
        }
        for (_, sent) in in_flight {
            sent.await.map_err(failed)?;
        }
        let verb = if self.dry_run { "would write" } else { "wrote" };
        let left_out = match log.left_out.len() {
            0 => String::new(),
            batches => format!(", skipping {batches} batches of aborted or unfinished transactions"),
        };
        print(&format!("{verb} {count} records to {topic}/{partition}{left_out}\n"))
    }
}

impl Committed {
    /// Reads the whole log once, so that damage is found before anything is written.
    fn of(directory: &Path, next_batch: NextBatch) -> Result<Committed, Failure> {
        let mut log = Committed {
            next_batch,
            files: ReplayedLog::at(directory),
            segments: Vec::new(),
            start: Offset::ZERO,
            left_out: BTreeSet::new(),
        };
        log.files.journal_fault.iter().for_each(|fault| eprintln!("warning: {fault}"));
        let mut open_batches: BTreeMap<i64, Vec<Offset>> = BTreeMap::new();
        for (path, kind) in files(directory)? {
            if kind == LogFile::LogStart {
                #[allow(clippy::disallowed_methods, reason = "the file is an operator's, and no broker runs here")]
                let bytes = std::fs::read(&path).map_err(|error| unreadable(&path, error))?;
                if let Some(Content::LogStart(start)) =
                    content(kind, &bytes).map_err(|error| unreadable(&path, error))?
                {
                    log.start = start;
                }
            }
            let LogFile::Segment(_) = kind else { continue };
            let file = log.open(&path)?;
            let mut batches = Batches::of(&file).map_err(|error| unreadable(&path, error))?;
            while let Some((header, bytes)) = next_batch(&mut batches, &path)? {
                if let Some(marker) = Marker::of(&header, &bytes) {
                    let ended = open_batches.remove(&header.producer_id).filter(|_| !marker.is_commit);
                    log.left_out.extend(ended.into_iter().flatten());
                } else if header.is_transactional() && !header.is_control() {
                    open_batches.entry(header.producer_id).or_default().push(header.base_offset);
                }
            }
            log.segments.push(path);
        }
        log.left_out.extend(open_batches.into_values().flatten());
        Ok(log)
    }

    fn open(&self, path: &Path) -> Result<LogReader, Failure> {
        self.files.open(path).map_err(|error| unreadable(path, error))
    }
}

fn next_batch(batches: &mut Batches<'_, LogReader>, path: &Path) -> Result<Option<(BatchHeader, Bytes)>, Failure> {
    let Some(batch) = batches.next_batch().map_err(|error| unreadable(path, error))? else { return Ok(None) };
    if !batch.has_valid_checksum {
        return Err(unreadable(path, format!("damaged at byte {}: batch checksum mismatch", batch.position)));
    }
    Ok(Some((batch.header, batches.bytes(&batch).map_err(|error| unreadable(path, error))?)))
}

fn next_intact_batch(
    batches: &mut Batches<'_, LogReader>,
    path: &Path,
) -> Result<Option<(BatchHeader, Bytes)>, Failure> {
    batches.skip_damage();
    next_batch(batches, path)
}

fn unreadable(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::failed(format!(
        "{}: {why}. To replay the intact records of a damaged segment, add --skip-damaged",
        path.display()
    ))
}
