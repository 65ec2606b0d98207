//! Lookups by time (ListOffsets with a timestamp), aimed at records that a consumer has read.

use client::{ClientError, Consumer, Polled, TopicPartition};
use evidence::Annotation;
use evidence::audit::{Audit, TimeLookup};
use model::sorted::SortedMap;
use model::{Offset, Timestamp};

use super::ClientHost;

/// Lookups at the end of a run. Each opens a connection.
const FINAL_LOOKUPS: usize = 12;

/// The offsets and timestamps that one consumer has read, in order.
#[derive(Default)]
pub(super) struct TimeLookups(SortedMap<TopicPartition, Vec<(Offset, Timestamp)>>);

impl TimeLookups {
    pub(super) fn note(&mut self, batches: &[Polled]) {
        for Polled { partition, records, .. } in batches {
            let Some(first) = records.first() else { continue };
            let read = self.0.entry(partition.clone()).or_default();
            read.truncate(read.partition_point(|(offset, _)| *offset < first.offset));
            read.extend(records.iter().map(|stored| (stored.offset, stored.record.timestamp)));
        }
    }

    /// Deleted records say nothing about a lookup.
    pub(super) fn forget_below(&mut self, partition: &TopicPartition, start: Offset) {
        if let Some(read) = self.0.get_mut(partition) {
            read.drain(..read.partition_point(|(offset, _)| *offset < start));
        }
    }

    /// Looks up times in the partitions in turn, until one lookup fails.
    pub(super) async fn look_up_in_all<H: ClientHost>(&self, host: &H, consumer: &mut Consumer<H>) {
        let first = host.entropy() as usize % self.0.len().max(1);
        for partition in self.0.keys().cycle().skip(first).take(FINAL_LOOKUPS) {
            if !self.look_up(host, consumer, partition).await {
                return;
            }
        }
    }

    /// Looks up a random record's timestamp, or a millisecond beside it, and traces the result. False if that fails.
    pub(super) async fn look_up<H: ClientHost>(
        &self,
        host: &H,
        consumer: &mut Consumer<H>,
        partition: &TopicPartition,
    ) -> bool {
        let Some(read) = self.0.get(partition).filter(|read| !read.is_empty()) else { return true };
        let (_, near) = match host.entropy() % 8 {
            0 => read[0],
            1 => read[read.len() - 1],
            _ => read[host.entropy() as usize % read.len()],
        };
        // Negative timestamps have other meanings.
        let time = Timestamp(near.0.saturating_add([-1, 0, 0, 1][host.entropy() as usize % 4]).max(0));
        host.note(
            Annotation::OffsetsRequested { topic: partition.topic.to_string(), index: partition.partition }.into(),
        );
        let found = match consumer.offset_for_time(partition, time).await {
            Ok(found) => Ok(found),
            Err(ClientError::Refused { code, .. }) => Err(format!("{code:?}")),
            Err(_) => return false,
        };
        let first_read = read.iter().find(|(_, timestamp)| time <= *timestamp).map(|(offset, _)| *offset);
        let place = found
            .as_ref()
            .ok()
            .copied()
            .flatten()
            .and_then(|(offset, _)| read.binary_search_by_key(&offset, |one| one.0).ok());
        let (read_time, is_ok) = (place.map(|place| read[place].1), found.is_ok());
        host.note(Audit::TimeLookedUp(TimeLookup { time, found, first_read, read_time }).into());
        is_ok
    }
}
