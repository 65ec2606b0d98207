//! What the producers of a run have sent, so that consumers can compare keys, headers and timestamps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::{Message, Polled, Record, RecordHeader};
use evidence::Value;
use model::{Event, Timestamp};
use parking_lot::Mutex;
use scenarios::Scenario;
use sim::digest::fingerprint;

use super::producer::VALUES_MAX;
use super::{ClientHost, value_of};

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Written {
    producers: Arc<Mutex<BTreeMap<i64, Sent>>>,
    /// The topics whose leaders may replace timestamps.
    with_append_time: Arc<BTreeSet<String>>,
}

/// A producer's topic, and its records in the order of their values.
type Sent = (String, Vec<Fields>);

/// Hashes, because headers can be large and a run long.
#[derive(Clone, Copy)]
struct Fields {
    key: u64,
    headers: u64,
    timestamp: Timestamp,
}

impl Fields {
    fn new(key: Option<&[u8]>, headers: &[RecordHeader], timestamp: Timestamp) -> Fields {
        let headers = headers.iter().fold(0, |hash, header| fingerprint(&(hash, &header.key, &header.value)));
        Fields { key: fingerprint(&key), headers, timestamp }
    }
}

impl Written {
    pub(crate) fn new(scenario: &Scenario) -> Written {
        let topics = scenarios::internal::topics_with(scenario, "message.timestamp.type", "LogAppendTime");
        Written { producers: Arc::default(), with_append_time: Arc::new(topics) }
    }

    /// Each producer must note its values in order, without a gap.
    pub(super) fn note(&self, topic: &str, value: i64, message: &Message) {
        let producers = &mut *self.producers.lock();
        let (_, records) = producers.entry(value / VALUES_MAX).or_insert_with(|| (topic.to_owned(), Vec::new()));
        records.push(Fields::new(message.key.as_deref(), &message.headers, message.timestamp.unwrap_or_default()));
    }

    /// Traces the result, if any of these records is from a producer of the scenario.
    pub(super) fn compare(&self, host: &impl ClientHost, batches: &[Polled]) {
        let (mut count, mut altered) = (0, None);
        for Polled { partition, records, .. } in batches {
            for stored in records {
                let Some(sent) = self.find(&partition.topic, &stored.record) else { continue };
                count += 1;
                if altered.is_none()
                    && let Some(field) = self.difference(&partition.topic, sent, &stored.record)
                {
                    let difference = format!("offset {} of {partition} with {field}", stored.offset);
                    altered = Some((difference, Box::new((partition.to_string(), stored.offset))));
                }
            }
        }
        if 0 < count {
            let (difference, record) = altered.unzip();
            host.witness(Event::RecordsCompared { count, difference, record });
        }
    }

    fn find(&self, topic: &str, record: &Record) -> Option<Fields> {
        let Value::Integer(value) = value_of(record) else { return None };
        let producers = self.producers.lock();
        let (_, records) = producers.get(&(value / VALUES_MAX)).filter(|(own, _)| own == topic)?;
        records.get(usize::try_from(value % VALUES_MAX).ok()?).copied()
    }

    fn difference(&self, topic: &str, sent: Fields, record: &Record) -> Option<String> {
        let read = Fields::new(record.key.as_deref(), &record.headers, record.timestamp);
        if read.key != sent.key {
            Some(format!("another key than was written: {:?}", record.key))
        } else if read.headers != sent.headers {
            let keys: Vec<_> = record.headers.iter().map(|header| &header.key).collect();
            Some(format!("other headers than were written: {keys:?}"))
        } else if read.timestamp != sent.timestamp && !self.with_append_time.contains(topic) {
            Some(format!("timestamp {}, but it was written with {}", read.timestamp.0, sent.timestamp.0))
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn each_altered_field_is_named() {
        let written = Written { producers: Arc::default(), with_append_time: Arc::default() };
        let headers = vec![RecordHeader { key: "h".into(), value: None }];
        let (key, value, timestamp) = (Some(Bytes::new()), Some(VALUES_MAX.to_string().into()), Timestamp(7));
        let record = Record { timestamp, key: key.clone(), value: value.clone(), headers: headers.clone() };
        written.note("orders", VALUES_MAX, &Message { key, value, headers, timestamp: Some(timestamp) });
        let difference = |change: fn(&mut Record)| {
            let mut record = record.clone();
            change(&mut record);
            written.difference("orders", written.find("orders", &record).unwrap(), &record)
        };
        assert_eq!(difference(|_| {}), None);
        assert!(difference(|record| record.key = None).unwrap().contains("key"));
        assert!(difference(|record| record.headers[0].value = Some(Bytes::new())).unwrap().contains("headers"));
        assert!(difference(|record| record.timestamp = Timestamp(8)).unwrap().contains("timestamp 8"));
    }
}
