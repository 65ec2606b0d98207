//! Records in the trace what retention and compaction have left to do on each broker's disk, throughout a run.

use std::collections::BTreeMap;
use std::time::Duration;

use evidence::audit::{Audit, LogSample, Segments};
use model::sorted::SortedMap;
use model::{Offset, PartitionId};
use server::Config;
use server::keys::TopicSetting;
use sim::DiskState;

use super::Nodes;
use super::log_files::{self, LOG_START, SegmentFile, segment_base};

/// Samples during the workload. Each lists all files, so short runs get fewer.
const SAMPLES_MAX: u32 = 40;
const INTERVAL_MIN: Duration = Duration::from_secs(5);

type SegmentFiles = SortedMap<Offset, SegmentFile>;

/// Samples every broker until the run ends. `length` is that of the workload.
pub(crate) fn start(nodes: &Nodes, length: Duration) {
    for member in nodes.servers().filter(|&member| nodes.real.is_none() && nodes.roles()[member].is_broker()) {
        nodes.world.spawn(sample_broker(nodes.clone(), member, INTERVAL_MIN.max(length / SAMPLES_MAX)));
    }
}

async fn sample_broker(nodes: Nodes, member: usize, interval: Duration) {
    let (node, mut process) = (nodes.node(member), None);
    let mut known: SortedMap<PartitionId, SegmentFiles> = SortedMap::new();
    for pause in std::iter::once(Duration::ZERO).chain(std::iter::repeat(interval)) {
        nodes.world.sleep(pause).await;
        if !nodes.is_up(member) && !pause.is_zero() {
            continue;
        }
        if std::mem::replace(&mut process, node.process()) != node.process() {
            known.clear();
        }
        let config = nodes.config(member);
        let directories = log_files::directories(node.disk(), &config.log_directories, "");
        known.retain(|id, _| directories.contains_key(id));
        let logs = directories.iter().filter(|(id, _)| **id != PartitionId::METADATA);
        let logs =
            logs.filter_map(|(id, path)| sample(node.disk(), *id, path, known.entry(*id).or_default())).collect();
        node.note(Audit::LogsSampled { clock: node.wall_clock(), config: settings(&config), logs }.into());
    }
}

fn settings(config: &Config) -> BTreeMap<String, String> {
    let internal_replicas = config.groups.replication_factor.max(config.transactions.replication_factor);
    let of_broker = [
        ("log.retention.check.interval.ms", config.retention_check_interval.as_millis().to_string()),
        ("log.cleaner.backoff.ms", config.cleaner_backoff.as_millis().to_string()),
        ("log.cleaner.io.max.bytes.per.second", config.cleaner_bytes_per_second_max.to_string()),
        ("log.dirs", config.log_directories.join(",")),
        ("replicas of internal topics", internal_replicas.unwrap_or(1).to_string()),
    ];
    let of_topics =
        ["cleanup.policy", "min.cleanable.dirty.ratio", "min.compaction.lag.ms", "retention.bytes", "retention.ms"];
    let default = |name| Some((name, config.topic_defaults.get(TopicSetting::of_topic(name)?).to_owned()));
    let all = of_broker.into_iter().chain(of_topics.into_iter().filter_map(default));
    all.map(|(name, value)| (name.to_owned(), value)).collect()
}

fn sample(disk: &DiskState, partition: PartitionId, directory: &str, files: &mut SegmentFiles) -> Option<LogSample> {
    let view = |name: &str| disk.view(&format!("{directory}/{name}"));
    let checkpoint = |name| view(name).and_then(|file| log_files::checkpoint(&file, name)).unwrap_or(Offset::ZERO);
    let mut earlier = std::mem::take(files);
    files.extend(disk.names_in(directory).iter().filter_map(|name| {
        let (base, file) = (segment_base(name)?, view(name)?);
        let same = earlier.remove(&base).filter(|known| known.file == file && known.is_current());
        Some((base, same.unwrap_or_else(|| SegmentFile::new(file, base))))
    }));
    let ends: Vec<Offset> = files.keys().skip(1).copied().chain([Offset(i64::MAX)]).collect();
    let (start, segments) = (checkpoint(LOG_START), files.values_mut().zip(ends).map(|(file, end)| file.below(end)));
    let segments: Vec<Segments> = segments.filter(|segment| 0 < segment.bytes && start < segment.end).collect();
    let oldest = *segments.first()?;

    let (compacted, recovery_point) =
        (checkpoint("cleaner-offset-checkpoint"), checkpoint("recovery-point-checkpoint"));
    let (clean, rest) = segments.split_at(segments.partition_point(|segment| segment.end <= compacted));
    let dirty = &rest[..rest.partition_point(|segment| segment.end <= recovery_point)];
    let counts = (1..=dirty.len()).filter(|count| count.is_power_of_two() || *count == dirty.len());
    let dirty = counts.filter_map(|count| together(&dirty[..count])).collect();
    let clean_bytes = together(clean).map_or(0, |clean| clean.bytes);
    Some(LogSample { partition, bytes: together(&segments)?.bytes, oldest, clean_bytes, dirty })
}

fn together(segments: &[Segments]) -> Option<Segments> {
    segments.iter().copied().reduce(|all, next| Segments {
        end: next.end,
        bytes: all.bytes + next.bytes,
        latest: all.latest.max(next.latest),
    })
}
