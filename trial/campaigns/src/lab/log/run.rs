//! One run of lab 5: how far its plan is, and which records the log must have. It outlives the process.

use std::collections::VecDeque;

use model::Time;
use reports::internal::{LabChange, record_name};

use super::plan::{Step, Stop};
use crate::lab::story::{PRODUCER, Story};

pub(super) const BROKER: usize = 1;
/// A shorter record may equal a part of a header by chance.
const FOUND_LENGTH_MIN: usize = 16;

#[derive(Default)]
pub(super) struct Run {
    pub(super) story: Story,
    started: Option<Time>,
    steps: VecDeque<Step>,
    /// By their numbers.
    records: Vec<Vec<u8>>,
    /// The numbers of the records that the log must have, each with how the lab knows: "acknowledged" or "read".
    kept: Vec<(usize, &'static str)>,
    /// The records that may follow those, because their append was interrupted or they are damaged.
    doubtful: Vec<usize>,
    /// The student's call that is running, for messages.
    call: Option<String>,
    /// The record of that call, until its first write.
    unwritten: Option<usize>,
    /// How many writes and syncs that call gets before it is interrupted.
    changes_left: Option<u64>,
    /// How the last life has ended, and its file at that moment.
    stopped: Option<(Stop, Vec<u8>)>,
    /// The length that a power loss cannot shorten.
    synced_length: usize,
    /// The length to which the last power loss shortens the file.
    cut_length: Option<usize>,
    has_opened: bool,
    /// The end of the log on the stage.
    drawn: usize,
}

impl Run {
    pub(super) fn new(plan: &[Step]) -> Run {
        let mut run = Run { steps: plan.iter().cloned().collect(), ..Run::default() };
        run.story.draw(BROKER, LabChange::Elected { epoch: 0, in_sync: vec![BROKER] });
        run
    }

    pub(super) fn set_time(&mut self, now: Time) {
        self.story.now_ms = now.since(*self.started.get_or_insert(now)).as_millis() as u64;
    }

    /// The simulated disk tears a file only between sectors, but a file system may leave any length.
    pub(super) fn cut_length(&mut self) -> Option<usize> {
        self.cut_length.take()
    }

    /// The position and the new value of a byte to damage: the first or the last one of a record, or one in between.
    /// Only a record that is stored as it is, and whose bytes are nowhere else, can be found.
    pub(super) fn damage(&mut self, file: &[u8]) -> Option<(usize, u8)> {
        let (Some((Stop::Damage, _)), Some(&(number, _))) = (&self.stopped, self.kept.last()) else { return None };
        let record = &self.records[number];
        let mut starts = (0..).zip(file.windows(record.len())).filter(|(_, bytes)| bytes == record);
        let (Some((start, _)), None, true) = (starts.next(), starts.next(), FOUND_LENGTH_MIN <= record.len()) else {
            return None;
        };
        let [place, choice] = [record[0], record[1]].map(usize::from);
        let position = start + [0, record.len() * place / 256, record.len() - 1][choice % 3];
        self.kept.pop();
        self.doubtful.push(number);
        self.say(format!("a bit flips at position {position}, inside record {}", record_name(number)));
        Some((position, file[position] ^ 1))
    }

    /// False if the run has failed.
    pub(super) fn begin_open(&mut self, file: &[u8]) -> bool {
        if let Some((Stop::PowerLoss | Stop::Damage, _)) = self.stopped {
            self.synced_length = file.len();
        }
        match self.stopped.take() {
            Some((Stop::PowerLoss, before)) => self.say(losses(&before, file)),
            None if self.has_opened => {
                let call = self.call.take().unwrap_or_default();
                self.story.fail("hang", BROKER, None, format!("{call} has not returned after a simulated second"));
            }
            Some(_) | None => {}
        }
        self.has_opened = true;
        let text = format!("the process starts, and calls open with a file of {} bytes", file.len());
        self.story.note(BROKER, LabChange::Up, text);
        self.story.draw(BROKER, LabChange::Role { epoch: 0, is_leader: true });
        self.begin_call("open".into());
        self.story.broken_rule().is_none()
    }

    /// The next record, unless a stop or the end of the run comes first.
    pub(super) fn begin_append(&mut self) -> Option<Vec<u8>> {
        self.call = None;
        let (Some(Step::Append { record }), None) = (self.steps.front().cloned(), self.story.broken_rule()) else {
            return None;
        };
        self.steps.pop_front();
        let (number, name) = (self.records.len(), record_name(self.records.len()));
        let text = format!("append({name}) is called, with {} bytes", record.len());
        self.story.note(PRODUCER, LabChange::Sent { record: number }, text);
        self.records.push(record.clone());
        self.doubtful.push(number);
        self.unwritten = Some(number);
        self.begin_call(format!("append({name})"));
        Some(record)
    }

    fn begin_call(&mut self, call: String) {
        self.call = Some(call);
        self.changes_left = if let Some(Step::Stop { after, .. }) = self.steps.front() { *after } else { None };
    }

    /// Returns the offset that the record must have.
    pub(super) fn end_append(&mut self, returned: usize) -> usize {
        let (record, offset) = (self.records.len() - 1, self.kept.len());
        let name = record_name(record);
        if self.unwritten.is_some() {
            let sentence = format!("append({name}) returned without writing to the file; use `write_at(…).await`");
            self.story.fail("unwritten", BROKER, Some(record), sentence);
        } else if returned != offset {
            let sentence = format!("append({name}) returned the offset {returned}, but the next offset was {offset}");
            self.story.fail("offset", BROKER, Some(record), sentence);
        }
        let text = format!("append({name}) returns {offset}: the record is acknowledged");
        self.story.note(PRODUCER, LabChange::Acknowledged { record, offset }, text);
        self.keep(record, "acknowledged");
        offset
    }

    fn keep(&mut self, record: usize, how: &'static str) {
        self.kept.push((record, how));
        self.doubtful.clear();
        self.story.draw(BROKER, LabChange::HighWatermark(self.kept.len()));
    }

    /// True if the next offset should be read too.
    pub(super) fn check_read(&mut self, offset: usize, bytes: Option<Vec<u8>>) -> bool {
        let expected = self.kept.get(offset).copied();
        // Two records may be equal, so those that may be here come first.
        let numbers = expected.iter().map(|(number, _)| *number).chain(self.doubtful.iter().copied());
        let found = numbers.chain(0..self.records.len()).find(|number| bytes.as_ref() == self.records.get(*number));
        let returned = match (&bytes, found) {
            (_, Some(_)) if found == expected.map(|(record, _)| record) => return true,
            (_, Some(record)) => format!("read({offset}) returns {}", record_name(record)),
            (Some(bytes), None) => format!("read({offset}) returns {} bytes that are not a record", bytes.len()),
            (None, None) => format!("read({offset}) returns None"),
        };
        if bytes.is_none() && offset < self.drawn {
            self.story.note(BROKER, LabChange::Truncated { end: offset }, returned.clone());
            self.drawn = offset;
        }
        match (expected, found) {
            (Some((record, how)), _) => {
                let sentence = format!("{returned}, but record {} was {how} at that offset", record_name(record));
                self.story.fail("lost", BROKER, Some(record), sentence);
            }
            (None, Some(record)) if self.doubtful.contains(&record) => {
                self.drawn = offset + 1;
                self.story.note(BROKER, LabChange::Appended { record, offset, epoch: 0 }, returned);
                self.keep(record, "read");
                return true;
            }
            (None, _) if bytes.is_some() => {
                let sentence = format!("{returned}, where it should return None");
                self.story.fail("invented", BROKER, found.or(self.doubtful.last().copied()), sentence);
            }
            (None, _) => {}
        }
        false
    }

    /// Counts a write or a sync. False if the process must stop before it.
    pub(super) fn may_change(&mut self) -> bool {
        let left = self.changes_left;
        self.changes_left = left.map(|left| left.saturating_sub(1));
        left != Some(0)
    }

    pub(super) fn note_write(&mut self, position: usize, length: usize) {
        let change = self.unwritten.take().map_or(LabChange::Other, |record| {
            self.drawn = self.kept.len() + 1;
            LabChange::Appended { record, offset: self.kept.len(), epoch: 0 }
        });
        self.story.note(BROKER, change, format!("the log writes {length} bytes at position {position}"));
    }

    pub(super) fn note_length(&mut self, length: usize) {
        self.say(format!("the log sets the length of the file to {length}"));
    }

    pub(super) fn note_sync(&mut self, length: usize) {
        self.synced_length = length;
        self.story.note(BROKER, LabChange::Synced { end: self.drawn }, "the log syncs the file".into());
    }

    pub(super) fn is_at_stop(&self) -> bool {
        self.story.broken_rule().is_none() && !self.steps.is_empty()
    }

    pub(super) fn stop(&mut self, file: Vec<u8>) {
        // The student's code may wait for two changes at once.
        let (None, Some(&Step::Stop { how, cut, .. })) = (&self.stopped, self.steps.front()) else { return };
        self.steps.pop_front();
        self.cut_length = cut.filter(|_| how == Stop::PowerLoss).map(|kept| self.synced_length + kept);
        let (label, text) =
            if how == Stop::Crash { ("crashed", "the process crashes") } else { ("no power", "the power fails") };
        let during = self.call.take().map(|call| format!(" during {call}")).unwrap_or_default();
        self.story.note(BROKER, LabChange::Down { label }, format!("{text}{during}"));
        (self.stopped, self.unwritten, self.changes_left) = (Some((how, file)), None, Some(0));
    }

    fn say(&mut self, text: String) {
        self.story.note(BROKER, LabChange::Other, text);
    }
}

/// What a power loss has done to the file.
fn losses(before: &[u8], after: &[u8]) -> String {
    let differs = |position: &usize| before[*position] != after[*position];
    let mut changed = (0..before.len().min(after.len())).filter(differs);
    let length = format!("the file had {} bytes, and has {}", before.len(), after.len());
    match (changed.next(), changed.next_back()) {
        (Some(first), last) => format!("{length}; writes between {first} and {} are lost", last.unwrap_or(first) + 1),
        (None, _) if before.len() == after.len() => "the disk has kept every write".into(),
        (None, _) => length,
    }
}
