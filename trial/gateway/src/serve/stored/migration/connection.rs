//! One recorded connection: matches the chunks that the gateway sent with the requests that wait.
//!
//! Responses come in request order. A chunk has one or more whole responses, unless it is a piece of a large one. Each
//! response includes its correlation id, so a checksum that fits also says which requests were answered.

use std::collections::VecDeque;

use bytes::BytesMut;
use protocol::wire::{Request, decode_request};
use protocol::{Header, NO_ERROR, next_frame};

use super::effects::{Model, Pending};
use super::produce::{BatchResponse, Part, Search};
use super::responses::{self, Verdict};
use crate::serve::recording::Sent;

/// The gateway cut larger responses into pieces of this size.
const PIECE_BYTES: usize = 64 << 10;
/// Length, correlation id and an error code.
const RESPONSE_BYTES_MIN: usize = 10;
/// Requests that may have been answered unnoticed, and are skipped in search of a match.
const SKIPPED_MAX: usize = 64;
/// After this many chunks without a match, the full search is run less and less often.
const MISSES_SEARCHED: u32 = 16;

#[derive(Default)]
pub(super) struct Connection {
    buffer: BytesMut,
    /// The client sent something that is not a frame.
    is_broken: bool,
    waiting: VecDeque<Waiting>,
    misses: u32,
}

struct Waiting {
    pending: Pending,
    /// The response if it is a success and not to a Produce request.
    success: Vec<u8>,
    /// The length of a success; none if the response is not guessed.
    length: Option<usize>,
    /// A chunk that was not understood may have had its response.
    may_be_answered: bool,
}

impl Connection {
    pub(super) fn receive(&mut self, bytes: &[u8], model: &mut Model) {
        if self.is_broken {
            return;
        }
        self.buffer.extend_from_slice(bytes);
        while let Some(frame) = next_frame(&mut self.buffer, usize::MAX).transpose() {
            let Ok(frame) = frame else {
                self.is_broken = true;
                return;
            };
            let pending = match decode_request(frame) {
                Ok((header, request)) => model.arrive(header, request),
                Err(_) => Some(Pending::Ignored),
            };
            self.waiting.extend(pending.map(Waiting::new));
        }
    }

    pub(super) fn close(self, model: &mut Model) {
        for Waiting { pending, may_be_answered, .. } in self.waiting {
            let may_be_acknowledged = may_be_answered
                && matches!(pending, Pending::Produce(_) | Pending::Change { request: Request::OffsetCommit(_), .. });
            model.settle(pending, if may_be_acknowledged { Verdict::Answered } else { Verdict::Unanswered });
        }
    }

    pub(super) fn respond(&mut self, sent: Sent, model: &mut Model) {
        let length = sent.length as usize;
        if let Some((first, count, reply)) = self.search(sent, model) {
            self.misses = 0;
            self.pop(first, Verdict::Answered, model);
            let mut reply = reply.into_iter();
            for waiting in self.waiting.drain(..count) {
                match waiting.pending {
                    Pending::Produce(produce) => model.produced(&produce, &mut reply),
                    pending => model.settle(pending, Verdict::Succeeded),
                }
            }
            return;
        }
        self.waiting.iter_mut().take(length / RESPONSE_BYTES_MIN).for_each(|waiting| waiting.may_be_answered = true);
        if PIECE_BYTES <= length {
            return;
        }
        let is_alone = self.waiting.len() == 1;
        let (count, excess) = self.run(0, length);
        let Some(head) = self.waiting.front_mut() else { return };
        let verdict = match &mut head.pending {
            Pending::Produce(produce) => {
                self.misses = self.misses.saturating_add(1);
                // Only an error message makes it longer.
                let is_refused = is_alone && count == 1 && 0 < excess && produce.batches.len() == 1;
                if is_refused { Verdict::Refused(None) } else { Verdict::Answered }
            }
            Pending::Change { header, request, .. } => match judge(header, request, sent, model) {
                Some(verdict) => verdict,
                None if is_alone && count == 1 && 0 < excess => responses::by_length(request, excess),
                None => Verdict::Answered,
            },
            Pending::Ignored => Verdict::Answered,
        };
        self.pop(if excess == 0 && verdict == Verdict::Answered { count.max(1) } else { 1 }, verdict, model);
    }

    /// Returns how many requests are skipped, how many the chunk answers, and what it says about their batches.
    fn search(&self, sent: Sent, model: &Model) -> Option<(usize, usize, Vec<BatchResponse>)> {
        let length = sent.length as usize;
        let attempt = |first: usize, count: usize, guess: &dyn Fn(&mut Search<'_>) -> bool| {
            let parts: Vec<Part<'_>> = self.waiting.range(first..first + count).map(Waiting::part).collect();
            let mut search = Search::new(&parts, sent, &model.topics, model.clock);
            guess(&mut search).then(|| (first, count, search.reply.clone()))
        };
        let exact = || {
            let runs = (0..self.waiting.len().min(SKIPPED_MAX)).map(|first| (first, self.run(first, length)));
            runs.filter(|(_, (_, excess))| *excess == 0).map(|(first, (count, _))| (first, count))
        };
        let predicted = exact().find_map(|(first, count)| attempt(first, count, &|search| search.as_predicted()));
        if predicted.is_some() || (MISSES_SEARCHED < self.misses && !self.misses.is_power_of_two()) {
            return predicted;
        }
        if let Some(found) = exact().next().and_then(|(first, count)| attempt(first, count, &|search| search.orders()))
        {
            return Some(found);
        }
        // Error messages take room, so the chunk may have fewer responses than would fit.
        let refused = (1..=self.run(0, length).0.min(SKIPPED_MAX)).find_map(|count| {
            let excess = length - self.waiting.range(..count).filter_map(|waiting| waiting.length).sum::<usize>();
            attempt(0, count, &|search| search.refusals(excess))
        });
        refused.or_else(|| {
            let mut runs = exact().next().into_iter().chain(exact().skip(1).last());
            runs.find_map(|(first, count)| {
                attempt(first, count, &|search| search.interleavings() || search.deviations() || search.orders())
            })
        })
    }

    /// How many successes from the request `first` on fit into `length` bytes, and how many bytes are left.
    fn run(&self, first: usize, mut length: usize) -> (usize, usize) {
        let take = |waiting: &Waiting| length.checked_sub(waiting.length?).map(|left| length = left);
        (self.waiting.range(first..).map_while(take).count(), length)
    }

    fn pop(&mut self, count: usize, verdict: Verdict, model: &mut Model) {
        self.waiting.drain(..count).for_each(|waiting| model.settle(waiting.pending, verdict));
    }
}

/// The verdict, if a checksum proves one other than the plain success.
fn judge(header: &Header, request: &mut Request, sent: Sent, model: &Model) -> Option<Verdict> {
    if let Some(code) = responses::refusal(header, request, sent) {
        return Some(Verdict::Refused(Some(code)));
    }
    // The response to a deletion by id has the name.
    let Request::DeleteTopics(deletion) = request else { return None };
    let named =
        model.topics.namings(deletion).map(Request::DeleteTopics).find(|named| {
            responses::encode(header, named, NO_ERROR).is_some_and(|guess| responses::fits(&guess, sent))
        })?;
    *request = named;
    Some(Verdict::Succeeded)
}

impl Waiting {
    fn new(pending: Pending) -> Waiting {
        let (success, length) = match &pending {
            Pending::Produce(produce) => (Vec::new(), Some(produce.response_length())),
            Pending::Change { header, request, .. } => {
                let success = responses::encode(header, request, NO_ERROR);
                let length = success.as_ref().map(Vec::len);
                (success.unwrap_or_default(), length)
            }
            Pending::Ignored => (Vec::new(), None),
        };
        Waiting { pending, success, length, may_be_answered: false }
    }

    fn part(&self) -> Part<'_> {
        match &self.pending {
            Pending::Produce(produce) => Part::Produce(produce),
            Pending::Change { .. } | Pending::Ignored => Part::Fixed(&self.success),
        }
    }
}
