//! What the application has exchanged with systems other than Kafka: its `calls` to dependencies, and the records of
//! its sources and sinks, which are judged as those of a topic with one partition.

mod calls;

use std::sync::Arc;

use model::Time;
use model::sorted::SortedMap;
use model::text::counted;
use protocol::records::Record;

pub(crate) use self::calls::{Call, mentions};
pub use self::calls::{CallOutcome, Calls, DependencyUsage};
use crate::logs::{Log, Logs, Records};
use crate::traffic::{Hashed, Partition};

/// The index of the only partition of a source or a sink.
const NO_PARTITION: i32 = -1;

/// What the application has exchanged with systems other than Kafka.
#[derive(Debug, Default)]
pub struct External {
    /// Its calls to dependencies and HTTP sinks.
    pub calls: Calls,
    streams: SortedMap<Arc<str>, Stream>,
}

/// How the records of a source or a sink travel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Medium {
    /// Each is in an HTTP request.
    Requests,
    /// A command of the user inserts or prints them.
    Rows,
}

#[derive(Debug)]
pub(crate) struct Stream {
    partition: Partition,
    pub(crate) medium: Medium,
    /// A record's offset is its index plus one, so that it is the number that the feed has given it.
    records: Vec<Hashed>,
    /// One for each record. None for a sink.
    offers: Option<Vec<Offer>>,
    /// What a sink has not counted, because it had the idempotency key of an earlier request.
    pub(crate) ignored: Vec<(Time, Record)>,
    /// When the number of records last changed.
    pub(crate) changed: Time,
    /// Why the records of a table are not those that the application has left.
    pub(crate) doubt: Option<String>,
}

/// What became of one record of a source.
#[derive(Debug)]
pub(crate) struct Offer {
    pub(crate) sent: Time,
    /// When, and what. None while it is under way.
    pub(crate) result: Option<(Time, String)>,
    pub(crate) is_owed: bool,
}

impl External {
    /// Declares a source.
    pub fn add_source(&mut self, name: &str, medium: Medium) {
        self.add(name, medium).offers = Some(Vec::new());
    }

    /// Declares a sink.
    pub fn add_sink(&mut self, name: &str, medium: Medium) {
        self.add(name, medium).doubt = (medium == Medium::Rows).then(|| format!("{name} was not read in the end"));
    }

    fn add(&mut self, name: &str, medium: Medium) -> &mut Stream {
        let (partition, (records, offers, ignored, changed, doubt)) =
            (Partition::new(name, NO_PARTITION), Default::default());
        self.streams.entry(name.into()).or_insert(Stream {
            partition,
            medium,
            records,
            offers,
            ignored,
            changed,
            doubt,
        })
    }

    /// The feed has given a record to a source, or a sink has received one. Returns its offset.
    pub fn append(&mut self, name: &str, record: Record, now: Time) -> i64 {
        let Some(stream) = self.streams.get_mut(name) else { return 0 };
        stream.offers.iter_mut().for_each(|all| all.push(Offer { sent: now, result: None, is_owed: false }));
        stream.records.push(Hashed::new(record));
        stream.changed = now;
        stream.records.len() as i64
    }

    /// A sink has taken a request with this record for the repeat of an earlier one.
    pub fn ignore(&mut self, name: &str, record: Record, now: Time) {
        self.streams.get_mut(name).into_iter().for_each(|stream| stream.ignored.push((now, record.clone())));
    }

    /// A source has accepted the record at this offset if `result` is `Ok`. Its text says how.
    pub fn settle(&mut self, name: &str, offset: i64, result: Result<String, String>, now: Time) {
        let offers = self.streams.get_mut(name).and_then(|stream| stream.offers.as_mut());
        if let Some(offer) = offers.and_then(|all| all.get_mut(usize::try_from(offset - 1).ok()?)) {
            (offer.is_owed, offer.result) = (result.is_ok(), Some((now, result.unwrap_or_else(|text| text))));
        }
    }

    /// A table has these rows now.
    pub fn set_rows(&mut self, name: &str, rows: Vec<Record>, now: Time) {
        if let Some(stream) = self.streams.get_mut(name) {
            stream.changed = if rows.len() == stream.records.len() { stream.changed } else { now };
            stream.records = rows.into_iter().map(Hashed::new).collect();
        }
    }

    /// The table was read after the application had stopped, or the error says why not.
    pub fn conclude_table(&mut self, name: &str, result: Result<(), String>) {
        self.streams.get_mut(name).into_iter().for_each(|stream| stream.doubt = result.clone().err());
    }

    /// The records of each sink, and those that each source has accepted, as topics with one partition.
    pub fn logs(&self) -> Logs {
        let log = |(name, stream): (&Arc<str>, &Stream)| {
            let is_owed = |offset| self.offer(&stream.partition, offset).is_none_or(|offer| offer.is_owed);
            let records = (1..).zip(stream.records.iter().cloned()).filter(|(offset, _)| is_owed(*offset));
            (Partition::new(name.clone(), 0), Log { records: records.collect(), ..Log::new(0..0, []) })
        };
        Logs { partitions: self.streams.iter().map(log).collect(), ..Logs::default() }
    }

    /// Phrases such as "12 calls", and "4 records in rows".
    pub(crate) fn summary(&self) -> Vec<String> {
        let accepted = self.sources().map(|(name, offers)| {
            let owed = offers.iter().filter(|offer| offer.is_owed).count();
            format!("{owed} of {} accepted by {name}", offers.len())
        });
        let calls = (!self.calls.is_empty()).then(|| counted(self.calls.all.len(), "call"));
        let received = self.sinks().map(|(name, sink)| match sink.doubt {
            Some(_) => format!("an unknown number in {name}"),
            None => format!("{} in {name}", sink.records.len()),
        });
        accepted.chain(calls).chain(received).collect()
    }

    pub(crate) fn stream(&self, name: &str) -> Option<&Stream> {
        self.streams.get(name)
    }

    pub(crate) fn sinks(&self) -> impl Iterator<Item = (&str, &Stream)> {
        self.streams.iter().filter(|(_, one)| one.offers.is_none()).map(|(name, one)| (&**name, one))
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = (&str, &[Offer])> {
        self.streams.iter().filter_map(|(name, one)| Some((&**name, one.offers.as_deref()?)))
    }

    /// None unless the partition is that of a source.
    pub(crate) fn offer(&self, partition: &Partition, offset: i64) -> Option<&Offer> {
        self.stream(&partition.topic)?.offers.as_ref()?.get(usize::try_from(offset - 1).ok()?)
    }

    /// The records that their sources have not accepted.
    pub(crate) fn declined(&self) -> impl Iterator<Item = (&Offer, &Record)> {
        let all = self.streams.values().flat_map(|stream| stream.offers.iter().flatten().zip(&stream.records));
        all.filter(|(offer, _)| !offer.is_owed).map(|(offer, one)| (offer, &one.record))
    }

    /// A sentence for each source that has accepted no record.
    pub(crate) fn refusing_sources(&self) -> impl Iterator<Item = String> {
        self.sources().filter(|(_, offers)| !offers.iter().any(|offer| offer.is_owed)).map(
            |(name, offers)| match offers.iter().rev().find_map(|offer| offer.result.as_ref()) {
                Some((_, result)) => format!("{name} accepted no record; the last result was: {result}"),
                None => format!("{name} accepted no record; the application must listen on {{{name}.port}}"),
            },
        )
    }
}

impl Stream {
    pub(crate) fn records(&self) -> Records<'_> {
        (1..).zip(&self.records).map(|(offset, record)| ((&self.partition, offset), record)).collect()
    }
}

impl Partition {
    pub(crate) fn is_external(&self) -> bool {
        self.index == NO_PARTITION
    }

    /// Such as "at offset 3 of orders/0", or "in record 4 of web" for a source or a sink.
    pub(crate) fn place(&self, offset: i64) -> String {
        format!("{} {offset} of {self}", if self.is_external() { "in record" } else { "at offset" })
    }
}
