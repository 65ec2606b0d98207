//! Checks the key and the timestamp of each record of a batch, and lists the records that fail (KIP-467).

use std::time::Duration;

use model::{BatchHeader, KeySent, Timestamp};
use protocol::ErrorCode;
use protocol::messages::produce_response::BatchIndexAndErrorMessage;
use protocol::messages::string;
use protocol::records::RecordSummary;

use super::Refused;
use crate::topic_settings::TopicSettings;

const NO_TIMESTAMP: Timestamp = Timestamp(-1);

/// Records that one response lists for a partition. A small compressed batch can hold millions.
const RECORD_ERRORS_MAX: usize = 1_000;

/// What the valid records of a batch have in common.
pub(super) struct Checked {
    pub(super) max_timestamp: Timestamp,
    pub(super) has_consecutive_offsets: bool,
    /// Empty unless the topic is compacted.
    pub(super) keys: Vec<KeySent>,
}

pub(super) struct RecordChecks<'a> {
    header: &'a BatchHeader,
    settings: &'a TopicSettings,
    now: Timestamp,
    before_ms_max: i64,
    after_ms_max: i64,
    checked: Checked,
    faults: Vec<(i32, Fault)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    NoKey,
    TooOld(Timestamp),
    TooNew(Timestamp),
    ClaimsAppendTime,
}

impl<'a> RecordChecks<'a> {
    pub(super) fn new(header: &'a BatchHeader, settings: &'a TopicSettings, now: Timestamp) -> RecordChecks<'a> {
        let milliseconds = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        RecordChecks {
            header,
            settings,
            now,
            before_ms_max: settings.timestamp_before_max.map_or(i64::MAX, milliseconds),
            after_ms_max: milliseconds(settings.log.timestamp_after_max),
            checked: Checked { max_timestamp: NO_TIMESTAMP, has_consecutive_offsets: true, keys: Vec::new() },
            faults: Vec::new(),
        }
    }

    pub(super) fn visit(&mut self, record: RecordSummary<'_>) {
        let compacts = self.settings.log.cleanup_policy.compacts();
        let fault = if compacts && record.key.is_none() { Some(Fault::NoKey) } else { self.check(record.timestamp) };
        if let Some(fault) = fault.filter(|_| self.faults.len() < RECORD_ERRORS_MAX) {
            self.faults.push((record.index, fault));
        }
        if let Some(key) = record.key.filter(|_| compacts) {
            self.checked.keys.push(KeySent::new(key, !record.has_value));
        }
        self.checked.max_timestamp = self.checked.max_timestamp.max(record.timestamp);
        self.checked.has_consecutive_offsets &= record.offset_delta == record.index;
    }

    fn check(&self, timestamp: Timestamp) -> Option<Fault> {
        if self.header.has_log_append_time() {
            return Some(Fault::ClaimsAppendTime);
        }
        if self.settings.stamps_append_time || timestamp == NO_TIMESTAMP {
            return None;
        }
        match self.now.0.checked_sub(timestamp.0) {
            Some(age) if age < -self.after_ms_max => Some(Fault::TooNew(timestamp)),
            Some(age) if age <= self.before_ms_max => None,
            _ => Some(Fault::TooOld(timestamp)),
        }
    }

    /// One invalid timestamp makes the error INVALID_TIMESTAMP, whatever else is wrong.
    pub(super) fn finish(self) -> Result<Checked, Refused> {
        let (code, fault) = match self.faults.iter().find(|(_, fault)| *fault != Fault::NoKey) {
            Some(&(_, fault)) => {
                model::reached!("a record was refused for its time");
                (ErrorCode::InvalidTimestamp, fault)
            }
            None if self.faults.is_empty() => return Ok(self.checked),
            None => (ErrorCode::InvalidRecord, Fault::NoKey),
        };
        let record_error = |&(index, fault): &(i32, Fault)| {
            let message = Some(string(&self.describe(fault)));
            BatchIndexAndErrorMessage::default().with_batch_index(index).with_batch_index_error_message(message)
        };
        let record_errors = self.faults.iter().map(record_error).collect();
        Err(Refused { record_errors, ..Refused::new(code, self.describe(fault)) })
    }

    fn describe(&self, fault: Fault) -> String {
        let (timestamp, key, allowed) = match fault {
            Fault::NoKey => return "Compacted topic cannot accept message without key; set the key".into(),
            Fault::ClaimsAppendTime => return "a producer must not set the timestamp type to LogAppendTime".into(),
            Fault::TooOld(timestamp) => (timestamp, "message.timestamp.before.max.ms", self.before_ms_max),
            Fault::TooNew(timestamp) => (timestamp, "message.timestamp.after.max.ms", self.after_ms_max),
        };
        format!(
            "Timestamp {} is out of range: the leader's clock is {}, and {key} allows a difference of {allowed} ms; \
             timestamps are in milliseconds",
            timestamp.0, self.now.0
        )
    }
}
