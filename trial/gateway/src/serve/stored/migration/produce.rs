//! Guesses the Produce responses behind a recorded checksum.
//!
//! The first guess is that every batch got the offset that its arrival order predicts. Then it varies one thing at a
//! time: which batches were refused, which other requests came first, one offset, one log start, the append time.

use bytes::BufMut;
use model::sorted::{SortedMap, SortedSet};
use protocol::ErrorCode;
use protocol::messages::TopicName;
use xxhash_rust::xxh3::xxh3_64;

use super::log::Entry;
use super::topics::{Place, Topics};
use crate::serve::recording::Sent;

/// Values that are tried for one kind of unknown, over all batches of a response.
const VALUES_MAX: usize = 16_384;
/// Up to this many batches, or neighbouring requests, every combination is tried.
const COMBINED_MAX: usize = 10;
/// Milliseconds by which a broker's clock may be ahead of the estimate: the time that the cluster took to form.
const CLOCK_LEAD_MAX: i64 = 10_000;

type Refusal = (ErrorCode, Option<&'static str>);

/// The refusals that a client meets while brokers fail, and that have a fixed message.
const REFUSALS: [Refusal; 7] = [
    (ErrorCode::NotLeaderOrFollower, None),
    (ErrorCode::UnknownTopicOrPartition, None),
    (ErrorCode::KafkaStorageError, None),
    (ErrorCode::NotLeaderOrFollower, Some("this broker does not lead the partition: refresh the metadata")),
    (
        ErrorCode::NotEnoughReplicas,
        Some("fewer in-sync replicas than min.insync.replicas: nothing was written, try again"),
    ),
    (ErrorCode::RequestTimedOut, Some("not every in-sync replica has the batch yet")),
    (ErrorCode::InvalidRecord, Some("a record has no key, and the topic's cleanup.policy is compact")),
];

/// A Produce request that waits for its response.
pub(super) struct Produce {
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    /// Each topic, with the number of its batches in `batches`.
    pub(super) topics: Vec<(TopicName, usize)>,
    pub(super) batches: Vec<BatchRequest>,
}

#[derive(Clone, Copy)]
pub(super) struct BatchRequest {
    pub(super) place: Place,
    /// Its index among the entries of that log.
    pub(super) entry: usize,
    /// The tick at which the request arrived.
    pub(super) tick: u64,
}

/// What a response says about one batch.
#[derive(Clone, Copy)]
pub(super) struct BatchResponse {
    pub(super) refusal: Option<Refusal>,
    pub(super) base: i64,
    pub(super) append_time: Option<i64>,
    pub(super) log_start: i64,
}

/// One of the responses that the gateway sent together.
pub(super) enum Part<'a> {
    Produce(&'a Produce),
    Fixed(&'a [u8]),
}

impl Produce {
    /// The length of the response if nothing is refused.
    pub(super) fn response_length(&self) -> usize {
        let mut out = Vec::new();
        let reply = BatchResponse { refusal: None, base: 0, append_time: None, log_start: 0 };
        self.encode(&vec![reply; self.batches.len()], &mut out);
        out.len()
    }

    /// Versions 3 to 12. Written by hand because a search encodes thousands of guesses.
    fn encode(&self, reply: &[BatchResponse], out: &mut Vec<u8>) {
        let is_flexible = 9 <= self.version;
        let tags = |out: &mut Vec<u8>| out.put_bytes(0, usize::from(is_flexible));
        let count = |out: &mut Vec<u8>, count: usize| match is_flexible {
            true => put_varint(out, count + 1),
            false => out.put_i32(count as i32),
        };
        let string = |out: &mut Vec<u8>, text: Option<&str>| {
            match is_flexible {
                true => put_varint(out, text.map_or(0, |text| text.len() + 1)),
                false => out.put_i16(text.map_or(-1, |text| text.len() as i16)),
            }
            out.put_slice(text.unwrap_or_default().as_bytes());
        };
        let start = out.len();
        out.put_i32(0);
        out.put_i32(self.correlation_id);
        tags(out);
        count(out, self.topics.len());
        let mut batches = self.batches.iter().zip(reply);
        for (name, partitions) in &self.topics {
            string(out, Some(name.as_str()));
            count(out, *partitions);
            for (requested, reply) in batches.by_ref().take(*partitions) {
                let numbers = match reply.refusal {
                    None => [reply.base, reply.append_time.unwrap_or(-1), reply.log_start],
                    Some(_) => [-1; 3],
                };
                out.put_i32(requested.place.partition);
                out.put_i16(reply.refusal.map_or(0, |(code, _)| code.code()));
                numbers[..if self.version < 5 { 2 } else { 3 }].iter().for_each(|number| out.put_i64(*number));
                if 8 <= self.version {
                    count(out, 0);
                    string(out, reply.refusal.and_then(|(_, message)| message));
                }
                tags(out);
            }
            tags(out);
        }
        out.put_i32(0);
        tags(out);
        let length = (out.len() - start - 4) as i32;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
}

fn put_varint(out: &mut Vec<u8>, mut number: usize) {
    while 0x80 <= number {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}

/// The search for the responses `parts` behind one checksum.
pub(super) struct Search<'a> {
    parts: &'a [Part<'a>],
    sent: Sent,
    topics: &'a Topics,
    batches: Vec<BatchRequest>,
    predicted: Vec<BatchResponse>,
    /// The last guess: the right one, once a search has succeeded.
    pub(super) reply: Vec<BatchResponse>,
    buffer: Vec<u8>,
}

impl<'a> Search<'a> {
    /// `clock` is the brokers' time at tick zero.
    pub(super) fn new(parts: &'a [Part<'a>], sent: Sent, topics: &'a Topics, clock: i64) -> Search<'a> {
        let of_part = |part: &'a Part<'a>| match part {
            Part::Produce(produce) => &produce.batches[..],
            Part::Fixed(_) => &[],
        };
        let batches: Vec<BatchRequest> = parts.iter().flat_map(of_part).copied().collect();
        let predict = |requested: &BatchRequest| {
            let log = &topics[requested.place];
            let entry = &log.entries[requested.entry];
            let append_time = entry.append_time.map(|_| clock.saturating_add_unsigned(requested.tick));
            BatchResponse { refusal: None, base: entry.base, append_time, log_start: log.start }
        };
        let predicted: Vec<BatchResponse> = batches.iter().map(predict).collect();
        Search { parts, sent, topics, batches, reply: predicted.clone(), predicted, buffer: Vec::new() }
    }

    pub(super) fn as_predicted(&mut self) -> bool {
        self.fits(|_, _, _| {})
    }

    /// `excess` is the number of bytes by which the chunk is longer than responses without error messages.
    pub(super) fn refusals(&mut self, excess: usize) -> bool {
        let (batches, topics) = (self.batches.clone(), self.topics);
        let count = batches.len();
        REFUSALS
            .into_iter()
            .filter(|(_, message)| message.map_or(excess == 0, |text| excess.is_multiple_of(text.len())))
            .any(|refusal| {
                let mut refuse = |is_refused: &dyn Fn(usize) -> bool| {
                    let mut missing: SortedMap<Place, i64> = SortedMap::new();
                    self.fits(|at, requested, reply| {
                        let missing = missing.entry(requested.place).or_default();
                        reply.base -= *missing;
                        if is_refused(at) {
                            reply.refusal = Some(refusal);
                            *missing += topics[requested.place].entries[requested.entry].count;
                        }
                    })
                };
                if count <= COMBINED_MAX {
                    return (1..1_usize << count).rev().any(|bits| refuse(&|at| bits >> at & 1 == 1));
                }
                (0..count.min(VALUES_MAX / count).max(1)).any(|first| {
                    refuse(&|at| first <= at) || refuse(&|at| first <= at && batches[at].place == batches[first].place)
                })
            })
    }

    /// Everything was appended, but not as predicted.
    pub(super) fn deviations(&mut self) -> bool {
        !self.batches.is_empty() && (self.append_times() || self.offsets() || self.log_starts())
    }

    /// Other requests overtook these, or the other way round, or were not appended after all.
    pub(super) fn orders(&mut self) -> bool {
        let own: Vec<u64> = self
            .batches
            .iter()
            .map(|requested| self.topics[requested.place].entries[requested.entry].request)
            .collect();
        let mut moves: Vec<(u64, Vec<i64>)> = Vec::new();
        for (at, requested) in self.batches.iter().enumerate() {
            for (request, shift) in self.topics[requested.place].neighbours(requested.entry) {
                if moves.len() < COMBINED_MAX
                    && !own.contains(&request)
                    && moves.iter().all(|(known, _)| *known != request)
                {
                    moves.push((request, vec![0; own.len()]));
                }
                moves.iter_mut().filter(|(known, _)| *known == request).for_each(|(_, shifts)| shifts[at] += shift);
            }
        }
        (1..1_usize << moves.len()).any(|bits| {
            let chosen = || (0_u32..).zip(&moves).filter(|(bit, _)| bits >> bit & 1 == 1);
            self.fits(|at, _, reply| reply.base += chosen().map(|(_, (_, shifts))| shifts[at]).sum::<i64>())
        })
    }

    /// The requests of other connections were appended in their order, but at other places between these batches.
    pub(super) fn interleavings(&mut self) -> bool {
        let topics = self.topics;
        let own: Vec<u64> =
            self.batches.iter().map(|requested| topics[requested.place].entries[requested.entry].request).collect();
        let others_of = |requested: &BatchRequest| {
            let mut around = topics[requested.place].around(requested.entry);
            around.retain(|(entry, _)| !own.contains(&entry.request));
            around
        };
        let around: Vec<_> = self.batches.iter().map(others_of).collect();
        let others: SortedSet<u64> = around.iter().flatten().map(|(entry, _)| entry.request).collect();
        let cuts: Vec<u64> = others.into_iter().chain([u64::MAX]).collect();
        // For each batch and cut: how far the batch moves if exactly the requests below the cut are before it.
        let shifts_of = |around: &Vec<(&Entry, bool)>| -> Vec<i64> {
            let shift = |cut: u64| -> i64 {
                around
                    .iter()
                    .map(|(entry, is_before)| entry.count * (i64::from(entry.request < cut) - i64::from(*is_before)))
                    .sum()
            };
            cuts.iter().copied().map(shift).collect()
        };
        let shifts: Vec<Vec<i64>> = around.iter().map(shifts_of).collect();
        let mut budget = 16 * VALUES_MAX / own.len().max(1);
        1 < cuts.len() && (1..=own.len()).any(|steps| self.interleave(&shifts, &mut Vec::new(), steps, &mut budget))
    }

    /// Completes `chosen`, a rising cut for each batch, in every way that has exactly `steps` further values.
    fn interleave(&mut self, shifts: &[Vec<i64>], chosen: &mut Vec<usize>, steps: usize, budget: &mut usize) -> bool {
        let left = shifts.len() - chosen.len();
        if *budget == 0 || left < steps {
            return false;
        }
        let (length, last) = (chosen.len(), chosen.last().copied());
        if steps == 0 {
            *budget -= 1;
            return self.fits(|at, _, reply| reply.base += shifts[at][chosen.get(at).copied().or(last).unwrap_or(0)]);
        }
        let first_cut = last.map_or(0, |last| last + 1);
        let cuts_end = (shifts[0].len() + 1).saturating_sub(steps);
        // The last cut holds for some more batches, then a higher one begins.
        (0..=if last.is_some() { left - steps } else { 0 }).any(|more| {
            (first_cut..cuts_end).any(|cut| {
                chosen.truncate(length);
                chosen.extend(std::iter::repeat_n(last.unwrap_or(0), more).chain([cut]));
                self.interleave(shifts, chosen, steps - 1, budget)
            })
        })
    }

    fn offsets(&mut self) -> bool {
        let (count, distance_max) = (self.batches.len(), self.values_each() as i64);
        let mut shift = |first, shift: i64| self.fits_from(first, |reply| reply.base += shift);
        if (1..=distance_max).any(|distance| (0..count).any(|first| shift(first, distance) || shift(first, -distance)))
        {
            return true;
        }
        // The log was lost with its disk.
        let base = self.predicted[0].base;
        self.fits_from(0, |reply| reply.base -= base)
    }

    /// Retention moves the start to the base of a batch.
    fn log_starts(&mut self) -> bool {
        (0..self.batches.len().min(VALUES_MAX / self.batches.len())).any(|first| {
            let log = &self.topics[self.batches[first].place];
            let bases: Vec<i64> =
                log.present().rev().map(|entry| entry.base).take_while(|base| log.start < *base).collect();
            let limit = self.values_each();
            let mut starts = bases.iter().rev().take(limit).chain(bases.iter().take(limit));
            starts.any(|start| self.fits_from(first, |reply| reply.log_start = *start))
        })
    }

    fn append_times(&mut self) -> bool {
        if self.predicted.iter().all(|reply| reply.append_time.is_none()) {
            return false;
        }
        let count = self.batches.len().min(COMBINED_MAX);
        let mut shift = |shift: &dyn Fn(usize) -> i64| {
            self.fits(|at, _, reply| reply.append_time = reply.append_time.map(|time| time.saturating_add(shift(at))))
        };
        // Batches that arrive in one tick may be appended in two milliseconds.
        let is_split = |bits: usize, at: usize| i64::from(at < count && bits >> at & 1 == 1);
        (1..1_usize << count).any(|bits| shift(&|at| is_split(bits, at)) || shift(&|at| -is_split(bits, at)))
            || (1..CLOCK_LEAD_MAX).any(|lead| shift(&|_| lead) || shift(&|_| -lead))
    }

    /// The share of [`VALUES_MAX`] for each batch. A longer response also takes longer to check.
    fn values_each(&self) -> usize {
        VALUES_MAX / self.batches.len().pow(2)
    }

    /// Changes the batch `first`, and the later ones of its partition.
    fn fits_from(&mut self, first: usize, change: impl Fn(&mut BatchResponse)) -> bool {
        let place = self.batches[first].place;
        self.fits(|at, requested, reply| {
            if first <= at && requested.place == place {
                change(reply);
            }
        })
    }

    /// Whether the prediction has the recorded checksum once `change` is applied to each batch.
    fn fits(&mut self, mut change: impl FnMut(usize, &BatchRequest, &mut BatchResponse)) -> bool {
        self.reply.copy_from_slice(&self.predicted);
        self.reply
            .iter_mut()
            .zip(&self.batches)
            .enumerate()
            .for_each(|(at, (reply, requested))| change(at, requested, reply));
        self.buffer.clear();
        let mut reply = &self.reply[..];
        for part in self.parts {
            match part {
                Part::Produce(produce) => {
                    produce.encode(reply, &mut self.buffer);
                    reply = &reply[produce.batches.len()..];
                }
                Part::Fixed(bytes) => self.buffer.put_slice(bytes),
            }
        }
        self.buffer.len() == self.sent.length as usize && xxh3_64(&self.buffer) == self.sent.checksum
    }
}

#[cfg(test)]
mod tests {
    use protocol::Header;
    use protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
    use protocol::messages::{ProduceResponse, string, topic_name};
    use protocol::wire::{Response, encode_response};

    use super::*;

    #[test]
    fn a_guess_is_encoded_as_the_protocol_library_encodes_it() {
        let name = topic_name(&"t".repeat(200));
        let requested = |partition| BatchRequest { place: Place { topic: 0, partition }, entry: 0, tick: 0 };
        let appended = BatchResponse { refusal: None, base: 7, append_time: Some(8), log_start: 3 };
        let (code, message) = REFUSALS[4];
        let partitions = vec![
            PartitionProduceResponse::default().with_base_offset(7).with_log_append_time_ms(8).with_log_start_offset(3),
            PartitionProduceResponse::default()
                .with_index(1)
                .with_base_offset(-1)
                .with_error_code(code.code())
                .with_error_message(message.map(string)),
        ];
        let topic = TopicProduceResponse::default().with_name(name.clone()).with_partition_responses(partitions);
        let response = Response::Produce(ProduceResponse::default().with_responses(vec![topic]));
        for version in 3..=12 {
            let produce = Produce {
                version,
                correlation_id: 5,
                topics: vec![(name.clone(), 2)],
                batches: vec![requested(0), requested(1)],
            };
            let mut guess = Vec::new();
            produce.encode(&[appended, BatchResponse { refusal: Some(REFUSALS[4]), ..appended }], &mut guess);
            let header = Header { api_key: 0, version, correlation_id: 5, client_id: None };
            assert_eq!(guess, encode_response(&header, &response).unwrap().concat(), "version {version}");
        }
    }
}
