//! The story of one record: how it was sent, where it was durable, what removed it, and who read it.

use evidence::history::{Kind, Row, Sent};
use evidence::{Acks, Entry, Harm, Key, NodeName, Outcome, Table, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Offset, PartitionId, Time};
use serde::Serialize;

use super::{Ledger, period};

/// One thing that happened to a record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    pub time: Time,
    /// None for what a client did.
    pub event: Option<u64>,
    pub what: String,
}

/// The steps of the record at `offset`, in order. Of several records there, it takes a discarded one, else the first.
pub fn story(table: &Table, entries: &[Entry], key: &Key, partition: PartitionId, offset: Offset) -> Vec<Step> {
    let ledger = Ledger::new(table);
    let record = table.keys.find(&key.0).and_then(|key| ledger.record_at(key, offset.0));
    let mut steps = record.map(|(row, sent)| ledger.of_clients(row, sent)).unwrap_or_default();
    let since = record.map_or(Time::ZERO, |(row, _)| period(row).start);
    steps.extend(of_replicas(&entries[entries.partition_point(|entry| entry.time < since)..], partition, offset));
    steps.sort_by_key(|step| step.time);
    steps
}

impl<'a> Ledger<'a> {
    fn record_at(&self, key: u32, offset: i64) -> Option<(&'a Row, Sent)> {
        let table = self.table;
        let sends = table.rows().iter().flat_map(|row| table.sends(row).iter().map(move |sent| (row, *sent)));
        let there = sends.filter(|(_, sent)| sent.offset() == Some(offset) && table.records.key(sent.record) == key);
        there.min_by_key(|(row, sent)| self.discarded(row, *sent).is_none()).or_else(|| {
            let lists = table.rows().iter().flat_map(|row| table.lists(row)).filter(|(of, _)| *of == key);
            self.send(lists.flat_map(|(_, reads)| reads).find(|read| read.offset == offset)?.record)
        })
    }

    fn of_clients(&self, row: &Row, sent: Sent) -> Vec<Step> {
        let name = |row: &Row| {
            self.client(row).name.map_or_else(|| format!("process {}", self.table.process(row.process)), str::to_owned)
        };
        let step = |time, what| Step { time, event: None, what };
        let client = self.client(row);
        let how = match client.terms.acks {
            _ if row.kind == Kind::Txn => "in a transaction",
            Acks::All if client.terms.idempotent => "with the guarantees of acks=all and idempotence",
            Acks::All => "with the guarantee of acks=all",
            Acks::Leader => "with acks=1",
            Acks::None => "with acks=0",
        };
        let attempts = match self.retries(sent.record) {
            [] if client.is_declared => ", once".into(),
            [] => String::new(),
            all @ [(error, _), ..] => format!(", in {} attempts; the first fails: {error}", all.len() + 1),
        };
        let mut steps = vec![step(period(row).start, format!("{} sends it {how}{attempts}", name(row)))];
        let result = match (row.outcome, sent.offset()) {
            (Outcome::Fail, _) => "is told that it failed".into(),
            (_, Some(offset)) => format!("is told offset {offset}"),
            _ => "is not told its offset".to_owned(),
        };
        steps.extend(row.told.map(|_| step(period(row).end, format!("{} {result}", name(row)))));
        let mut seen = SortedSet::new();
        for poll in self.table.rows() {
            let reads = self.table.lists(poll).flat_map(|(_, reads)| reads).filter(|read| read.record == sent.record);
            let reader = || if self.client(poll).is_probe { "the final check".into() } else { name(poll) };
            let new = reads.filter(|read| seen.insert((reader(), read.offset)));
            steps.extend(
                new.map(|read| step(period(poll).end, format!("{} reads it at offset {}", reader(), read.offset))),
            );
        }
        steps
    }
}

/// Follows the first batch that is appended at `offset`.
fn of_replicas(entries: &[Entry], id: PartitionId, offset: Offset) -> Vec<Step> {
    // The nodes that have it, and whether they have synced it.
    let mut copies: SortedMap<&NodeName, bool> = SortedMap::new();
    let (mut steps, mut own_epoch, mut is_committed) = (Vec::new(), None, false);
    for entry in entries {
        let (node, copy) = (&entry.node, copies.get(&entry.node).copied());
        let what = match entry.what {
            What::Witnessed(Event::Appended { partition, epoch, base, end, .. })
                if partition == id && (base..end).contains(&offset) && *own_epoch.get_or_insert(epoch) == epoch =>
            {
                copies.insert(node, false);
                "appends it"
            }
            What::Witnessed(Event::BecameLeader { partition, .. })
                if partition == id && copy.is_none() && own_epoch.is_some() =>
            {
                "becomes leader without it"
            }
            _ if copy.is_none() => continue,
            What::Witnessed(Event::Synced { partition, end })
                if partition == id && offset < end && copy == Some(false) =>
            {
                copies.insert(node, true);
                "reports it as synced"
            }
            What::Witnessed(Event::HighWatermarkAdvanced { partition, to, .. })
                if partition == id && offset < to && !is_committed =>
            {
                is_committed = true;
                "commits it"
            }
            What::Witnessed(Event::Acked { partition, base, end, .. })
                if partition == id && (base..end).contains(&offset) =>
            {
                "acknowledges it"
            }
            What::PowerLost if copy == Some(false) => "loses power before it has synced it",
            What::PowerLost | What::NodeCrashed if !is_committed => "goes down before it is committed",
            ref what => {
                let Some(how) = removal(what, id, offset) else { continue };
                copies.remove(node);
                how
            }
        };
        steps.push(Step { time: entry.time, event: Some(entry.index), what: format!("{node} {what}") });
    }
    steps
}

fn removal(what: &What, id: PartitionId, offset: Offset) -> Option<&'static str> {
    let What::Witnessed(event) = what else {
        return matches!(what, What::DiskHurt { harm: Harm::Wiped, .. }).then_some("loses it with its disk");
    };
    let (partition, how) = match *event {
        Event::Truncated { partition, to, .. } if to <= offset => (partition, "truncates it"),
        Event::Recovered { partition, log_end, .. } if log_end <= offset => (partition, "recovers its log without it"),
        Event::LogStartAdvanced { partition, to, .. } if offset < to => (partition, "deletes it"),
        Event::LogBegunAnew { partition, .. } | Event::ReplicaRemoved { partition } => {
            (partition, "discards it with its log")
        }
        Event::BatchCompacted { partition, base, end, ref kept, .. }
            if (base..end).contains(&offset) && !kept.contains(&offset) =>
        {
            (partition, "compacts it away")
        }
        _ => return None,
    };
    (partition == id).then_some(how)
}
