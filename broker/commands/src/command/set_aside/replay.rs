//! `broker set-aside replay`: writes the records of a log directory, or of objects from tiered storage, to a topic.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use clap::Args;
use client::{Admin, ClientConfig, Message, Producer, ProducerConfig, SendError, Sent};
use futures_util::future::BoxFuture;
use host::real::RealHost;
use model::text::counted;
use model::{BatchHeader, Offset};
use protocol::limits::STORED_BYTES_MAX;
use protocol::records::{Compression, Record, batch_records_within, record_size};

use super::log_source::LogSource;
use super::object_source::ObjectSource;
use crate::command::cluster_access::{ClusterAccess, find_topic};
use crate::command::print;
use crate::failure::Failure;

/// Records that may wait for their acknowledgement, in bytes.
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;
/// The broker decides which records are too large.
const RECORD_BYTES_MAX: usize = 100 << 20;

/// Write the records of a log that was set aside to a topic of a running cluster.
///
/// Keys, values, headers, timestamps and order are kept; offsets are new. Records of aborted and unfinished
/// transactions are skipped, and so are those whose marker may be lost. Running it twice writes the records twice.
#[derive(Args)]
pub(crate) struct Replay {
    /// The log's directory, such as data/set-aside/1/orders-0. Or a partition's directory in the store of tiered
    /// storage, or a downloaded copy of it.
    pub(super) log: PathBuf,
    /// The topic to write to.
    #[arg(long, value_name = "TOPIC")]
    to: String,
    /// The partition to write to. Default: that of the records.
    #[arg(long, value_name = "N")]
    partition: Option<i32>,
    /// Write only the records with these offsets. The end is excluded.
    #[arg(long, value_name = "FROM..TO", value_parser = range)]
    offsets: Option<Range<i64>>,
    /// Read only the objects that were uploaded in these leader epochs. `broker doctor` shows them.
    #[arg(long, value_name = "FROM..TO", value_parser = range)]
    pub(super) epochs: Option<Range<i64>>,
    /// Count the records, and write nothing.
    #[arg(long)]
    dry_run: bool,
    /// Pass over damaged batches instead of failing. Of an object, the transactional ones near the damage are
    /// skipped too.
    #[arg(long)]
    pub(super) skip_damaged: bool,
    /// Write the records of all transactions, whatever their outcome.
    #[arg(long)]
    uncommitted: bool,
    #[command(flatten)]
    cluster: ClusterAccess,
}

enum Source {
    Log(LogSource),
    Objects(ObjectSource),
}

struct InFlight {
    offset: Offset,
    size: usize,
    sent: BoxFuture<'static, Result<Sent, SendError>>,
}

/// Produces the selected records of batches, in order.
pub(super) struct Writer {
    /// None in a dry run.
    producer: Option<Producer<RealHost>>,
    host: RealHost,
    config: ProducerConfig,
    writes_uncommitted: bool,
    topic: Arc<str>,
    partition: i32,
    offsets: Range<Offset>,
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    records: u64,
    skipped_batches: u64,
}

impl Replay {
    pub(super) fn run(self) -> Result<(), Failure> {
        let objects = ObjectSource::of(&self)?;
        let stored = objects.as_ref().and_then(|objects| Some(objects.partition?.index));
        let named = || self.log.file_name()?.to_str()?.rsplit_once('-')?.1.parse().ok();
        let partition = self.partition.or(stored).or_else(named).ok_or_else(|| {
            Failure::bad_input(format!(
                "{} is not named TOPIC-NUMBER and has no intact objects: specify one partition directory, \
                 or use --partition",
                self.log.display()
            ))
        })?;
        let source = match objects {
            Some(objects) => Source::Objects(objects),
            None if self.epochs.is_some() => {
                return Err(Failure::bad_input(format!(
                    "{} has no objects of tiered storage: omit --epochs",
                    self.log.display()
                )));
            }
            None => Source::Log(LogSource::of(&self.log, self.skip_damaged)?),
        };
        self.cluster.clone().run(|host, config| self.replay(host, config, partition, source))
    }

    pub(super) fn offsets(&self) -> Range<Offset> {
        let Range { start, end } = self.offsets.clone().unwrap_or(0..i64::MAX);
        Offset(start)..Offset(end)
    }

    async fn replay(self, host: RealHost, client: ClientConfig, partition: i32, source: Source) -> Result<(), Failure> {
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

        let mut writer = Writer {
            producer: (!self.dry_run).then(|| Producer::new(host.clone(), config.clone())),
            host,
            config,
            writes_uncommitted: self.uncommitted,
            topic: self.to.as_str().into(),
            partition,
            offsets: self.offsets(),
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            records: 0,
            skipped_batches: 0,
        };
        match source {
            Source::Log(log) => log.replay(&mut writer).await?,
            Source::Objects(objects) => objects.replay(&mut writer).await?,
        }
        writer.wait_until_below(0).await?;
        let verb = if self.dry_run { "would write" } else { "wrote" };
        let skipped = match writer.skipped_batches {
            0 => String::new(),
            batches => format!(", skipping {} of aborted or unfinished transactions", counted(batches, "batch")),
        };
        print(&format!("{verb} {} to {}/{partition}{skipped}\n", counted(writer.records, "record"), self.to))
    }
}

impl Writer {
    /// Writes the records from offset `from` on of a batch that was read from `file`.
    pub(super) async fn write(
        &mut self,
        file: &Path,
        (header, bytes, is_uncommitted): (BatchHeader, Bytes, bool),
        from: Offset,
    ) -> Result<(), Failure> {
        let offsets = from.max(self.offsets.start)..self.offsets.end;
        if header.is_control() || header.end_offset() <= offsets.start || offsets.end <= header.base_offset {
            return Ok(());
        }
        if is_uncommitted && !self.writes_uncommitted {
            self.skipped_batches += 1;
            return Ok(());
        }
        let mut stored = Vec::new();
        batch_records_within(&header, bytes, STORED_BYTES_MAX, &mut stored).map_err(|error| unreadable(file, error))?;
        stored.retain(|stored| offsets.contains(&stored.offset));
        self.records += stored.len() as u64;
        // Without compression, a record that the topic once accepted may be too large for it.
        if self.producer.is_some() && self.config.compression == Compression::None && header.compression() != 0 {
            self.wait_until_below(0).await?;
            self.config.compression = Compression::from_number(header.compression()).unwrap_or_default();
            self.producer = Some(Producer::new(self.host.clone(), self.config.clone()));
        }
        for stored in stored {
            let Some(producer) = &self.producer else { break };
            let size = record_size(&stored.record);
            let Record { timestamp, key, value, headers } = stored.record;
            let message = Message { key, value, headers, timestamp: Some(timestamp) };
            let sent = Box::pin(producer.send(&self.topic, Some(self.partition), message));
            self.in_flight.push_back(InFlight { offset: stored.offset, size, sent });
            self.in_flight_bytes += size;
            self.wait_until_below(IN_FLIGHT_BYTES_MAX).await?;
        }
        Ok(())
    }

    async fn wait_until_below(&mut self, bytes: usize) -> Result<(), Failure> {
        while bytes <= self.in_flight_bytes
            && let Some(InFlight { offset, size, sent }) = self.in_flight.pop_front()
        {
            sent.await.map_err(|error| {
                Failure::failed(format!(
                    "replay stopped partway: the record of offset {offset} was {error}. All earlier ones are written, \
                     and some later ones may be. To go on, use --offsets {offset}.."
                ))
            })?;
            self.in_flight_bytes -= size;
        }
        Ok(())
    }
}

fn range(text: &str) -> Result<Range<i64>, &'static str> {
    let bound = |text: &str, default| if text.is_empty() { Some(default) } else { text.parse().ok() };
    let range = text.split_once("..").and_then(|(start, end)| Some(bound(start, 0)?..bound(end, i64::MAX)?));
    range.filter(|range| !range.is_empty()).ok_or("write a range such as 100..300, which excludes 300, or 100..")
}

pub(super) fn unreadable(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::failed(format!(
        "{}: {why}. To replay the intact records of a damaged segment, add --skip-damaged",
        path.display()
    ))
}
