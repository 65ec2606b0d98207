//! Migrates a cluster that an earlier release kept as a recording.
//!
//! A recording has every request, but of the responses only lengths and checksums. Replaying it needs the exact broker
//! that answered, so the migration works out what the requests did, and writes the result to a new cluster:
//!
//! ```text
//!  requests ──▶ effects.rs ──▶ topics.rs, log.rs, transactions.rs, offsets.rs ──▶ Contents ──▶ rebuild.rs ──▶ disks
//!                  ▲ verdicts
//!  checksums ─▶ connection.rs   guesses each response (produce.rs, responses.rs) and compares its checksum
//! ```
//! The guesses describe the responses of the releases that wrote such recordings. They must not follow later changes of
//! the broker. Where no guess fits, a record is kept rather than dropped, and the report says so.

mod connection;
mod effects;
mod log;
mod offsets;
mod produce;
mod rebuild;
mod responses;
mod topics;
mod transactions;

use std::collections::BTreeMap;

use bytes::Bytes;
use model::sorted::SortedMap;
use scenarios::Scenario;

use self::connection::Connection;
use self::effects::Model;
use super::disks::Cluster;
use crate::serve::recording::Recorded;
use crate::serve::{Command, Input};

type Settings = BTreeMap<String, String>;

/// What a recorded cluster held at the end of its recording.
#[derive(Debug, Default)]
pub struct Contents {
    topics: Vec<Topic>,
    /// Defaults that were set for the whole cluster.
    settings: Settings,
    /// The highest producer id that a client used.
    producer_id_max: i64,
    /// What could not be carried over, or not with certainty.
    warnings: Vec<String>,
}

#[derive(Debug)]
struct Topic {
    name: String,
    replicas: i16,
    settings: Settings,
    partitions: Vec<Partition>,
}

#[derive(Debug, Default)]
struct Partition {
    batches: Vec<Batch>,
    start: i64,
    /// Offsets below this one that no batch has were transaction markers.
    end: i64,
    /// Offset and metadata by group.
    committed: SortedMap<String, (i64, String)>,
}

#[derive(Debug)]
struct Batch {
    base: i64,
    /// The records of one Produce request for one partition.
    bytes: Bytes,
    is_aborted: bool,
    append_time: Option<i64>,
}

impl Contents {
    /// Works out the effect of the recorded requests on a cluster of this scenario.
    pub fn of(recorded: &Recorded, scenario: &Scenario) -> Contents {
        let mut model = Model::new(scenario, recorded.header.epoch);
        let mut connections: SortedMap<u32, Connection> = SortedMap::new();
        let (mut inputs, mut sent) = (recorded.inputs.iter().peekable(), recorded.sent.iter().peekable());
        loop {
            // A tick begins with its inputs.
            let next_sent = sent.peek().map_or(u64::MAX, |(tick, _)| *tick);
            if let Some((tick, input)) = inputs.next_if(|(tick, _)| *tick <= next_sent) {
                model.advance_to(*tick);
                match input {
                    Input::Opened { connection, .. } => {
                        connections.entry(*connection).or_default();
                    }
                    Input::Bytes { connection, bytes } => {
                        connections.get_mut(connection).into_iter().for_each(|open| open.receive(bytes, &mut model));
                    }
                    Input::Gone { connection } => {
                        connections.remove(connection).into_iter().for_each(|open| open.close(&mut model));
                    }
                    Input::Asked { command: Command::GoOn { now }, .. } => model.catch_up_with(*now),
                    Input::Finished { .. } | Input::Taken { .. } | Input::Asked { .. } => {}
                }
            } else if let Some((tick, sent)) = sent.next() {
                model.advance_to(*tick);
                if sent.length == 0 {
                    connections.remove(&sent.connection).into_iter().for_each(|open| open.close(&mut model));
                } else if let Some(open) = connections.get_mut(&sent.connection) {
                    open.respond(*sent, &mut model);
                }
            } else {
                break;
            }
        }
        connections.into_values().for_each(|open| open.close(&mut model));
        let mut contents = model.finish();
        if !(scenario.producers.is_empty() && scenario.pipelines.is_empty() && scenario.changes.is_empty()) {
            let warning =
                "the scenario's own clients and changes are not in the recording; their effects are not carried over";
            contents.warnings.push(warning.into());
        }
        contents
    }
}

/// Returns the file of disks, and lines for the terminal.
pub(crate) fn migrate(recorded: &Recorded, cluster: Cluster) -> Result<(Vec<u8>, Vec<String>), String> {
    let scenario = Scenario::parse_ground(&cluster.source, &cluster.scenario).map_err(|error| error.to_string())?;
    let contents = Contents::of(recorded, &scenario);
    let (topics, mut warnings) = (contents.topics.len(), contents.warnings.clone());
    let (disks, done) = rebuild::rebuild(contents, &scenario, cluster)?;
    warnings.extend(done.warnings);
    let mut report = vec![
        format!("migrated  {topics} topics, {} records and {} committed offsets", done.records, done.offsets),
        "note      not carried over: topic ids, leader epochs, replica placement, group members, producer ids and \
         faults; restart clients that are still running"
            .to_owned(),
    ];
    report.extend(warnings.iter().map(|warning| format!("warning   {warning}")));
    Ok((disks, report))
}
