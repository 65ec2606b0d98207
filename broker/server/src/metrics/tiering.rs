//! The metrics of tiered storage. A broker without it has none.

use std::fmt;

use host::Host;
use roles::controller::Image;

use super::scrape::{Page, PartitionLabels};
use crate::replication::ReplicaManager;
use crate::replication::tiering::{self, Size};

pub(super) fn encode<H: Host>(page: &mut Page<'_>, replicas: &ReplicaManager<H>, image: &Image) -> fmt::Result {
    let problems = tiering::problems(replicas).len();
    if replicas.store.is_some() || 0 < problems {
        page.gauge(
            "kafka_log_remote_problems",
            "present problems of tiered storage, which `broker doctor` lists",
            problems,
        )?;
    }
    let Some(store) = &replicas.store else { return Ok(()) };
    let counts = &store.counts;
    for (name, help, count) in [
        ("kafka_log_remote_copybytes", "bytes written to the object store", &counts.written_bytes),
        ("kafka_log_remote_fetchbytes", "bytes read from the object store", &counts.read_bytes),
        ("kafka_log_remote_deletedobjects", "objects deleted from the object store", &counts.deleted_objects),
        ("kafka_log_remote_copyerrors", "failed writes to the object store", &counts.write_errors),
        ("kafka_log_remote_fetcherrors", "failed reads and listings of the object store", &counts.read_errors),
        ("kafka_log_remote_deleteerrors", "failed deletions from the object store", &counts.delete_errors),
        ("kafka_log_remote_damagedreads", "reads from the object store with a wrong checksum", &counts.damaged_reads),
    ] {
        page.counter(name, help, count)?;
    }
    page.gauge("kafka_log_remote_cache_bytes", "memory used by records from the object store", store.cache_bytes())?;
    let labelled = |(id, size): (&model::PartitionId, &Size)| {
        let labels =
            PartitionLabels { topic: image.topics.get(&id.topic)?.name.clone(), partition: id.index.to_string() };
        Some((labels, *size))
    };
    let sizes: Vec<_> = replicas.remote_sizes.lock().iter().filter_map(labelled).collect();
    let mut gauges = |name, help, get: fn(&Size) -> u64| {
        page.gauges(name, help, sizes.iter().map(|(labels, size)| (labels, get(size) as i64)))
    };
    gauges("kafka_log_remote_logsizebytes", "bytes of records in the object store", |size| size.remote_bytes)?;
    gauges("kafka_log_remote_logsegments", "segments in the object store", |size| size.remote_segments)?;
    gauges("kafka_log_remote_unexplainedobjects", "objects of another history, which are kept", |size| {
        size.unexplained.map_or(0, |objects| objects.count)
    })?;
    gauges("kafka_log_remote_copylagbytes", "bytes that are due to be uploaded", |size| size.lag_bytes)
}
