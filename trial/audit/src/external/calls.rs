//! The calls of the application to its dependencies. A call is what it sends on a connection before the dependency
//! responds, so no protocol has to be known.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use model::Time;
use model::sorted::SortedMap;
use xxhash_rust::xxh3::xxh3_64;

use crate::tap::Origin;

/// What is kept of one request, and of all. They only serve to explain a finding and to aim faults.
const REQUEST_BYTES_MAX: usize = 1 << 20;
const KEPT_BYTES_MAX: usize = 256 << 20;
/// A request that comes this often is part of the application's routine, and not of its start.
const ROUTINE_MIN: usize = 10;
/// Enough for a ping, BEGIN, COMMIT and a query for work.
const REPEATED_MAX: usize = 4;
/// A call that follows a response this soon belongs to the same piece of work.
const BURST_GAP: Duration = Duration::from_millis(10);
const METHODS: [&str; 3] = ["GET", "POST", "PUT"];
/// The words of faults, which a text that selects a call must not be.
const KEYWORDS: [&str; 6] = ["for", "with", "after", "before", "late", "between"];

/// The calls to all dependencies, in the order in which they were sent.
#[derive(Debug, Default)]
pub struct Calls {
    pub(crate) all: Vec<Call>,
    /// By dependency and the hash of a request: its first call, and how many it has had.
    requests: SortedMap<Arc<str>, SortedMap<u64, (usize, usize)>>,
    /// When each dependency refused connections or calls.
    pub(crate) outages: Vec<(Arc<str>, Range<Time>)>,
    kept_bytes: usize,
}

#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) dependency: Arc<str>,
    pub(crate) process: u32,
    pub(crate) connection: u32,
    pub(crate) sent: Time,
    pub(crate) request: Vec<u8>,
    is_repeat: bool,
    /// None while it waits.
    pub(crate) outcome: Option<(Time, CallOutcome)>,
}

/// How a call has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallOutcome {
    /// With the status, if the response is plain HTTP.
    Responded(Option<u16>),
    /// The connection closed before the request had reached the dependency.
    NotDelivered,
    /// It closed after that, without a response.
    NotAnswered,
}

/// How the application uses one dependency.
#[derive(Debug)]
#[non_exhaustive]
pub struct DependencyUsage {
    /// Its declared name, or its address.
    pub name: Arc<str>,
    /// How many calls it has had since the feed began.
    pub calls: usize,
    /// How many of those were not like an earlier one.
    pub new_calls: usize,
    /// How many of those usually come in a row, such as a TLS handshake and a request, or an encrypted transaction.
    pub burst: usize,
    /// It speaks plain HTTP/1.
    pub is_http: bool,
    /// The HTTP methods of its calls.
    pub methods: Vec<&'static str>,
    /// For each request that the application repeats, such as a COMMIT: a word that selects it.
    pub repeated: Vec<String>,
}

impl Calls {
    /// Returns the index of the call, and whether it repeats an earlier one byte for byte.
    pub fn begin(&mut self, dependency: &Arc<str>, origin: Origin, request: &[u8], now: Time) -> (usize, bool) {
        let (index, requests) = (self.all.len(), self.requests.entry(dependency.clone()).or_default());
        let (_, count) = requests.entry(xxh3_64(request)).or_insert((index, 0));
        *count += 1;
        let (dependency, is_repeat) = (dependency.clone(), 1 < *count);
        let Origin { process, connection, .. } = origin;
        self.all.push(Call {
            dependency,
            process,
            connection,
            sent: now,
            request: Vec::new(),
            is_repeat,
            outcome: None,
        });
        self.extend(index, request);
        (index, is_repeat)
    }

    /// More of its request has been sent.
    pub fn extend(&mut self, index: usize, bytes: &[u8]) {
        if let Some(Call { request, .. }) = self.all.get_mut(index) {
            let length = bytes.len().min(REQUEST_BYTES_MAX - request.len()).min(KEPT_BYTES_MAX - self.kept_bytes);
            request.extend_from_slice(&bytes[..length]);
            self.kept_bytes += length;
        }
    }

    /// The application has had a response, or has lost the connection.
    pub fn end(&mut self, index: usize, outcome: CallOutcome, now: Time) {
        self.all.get_mut(index).into_iter().for_each(|call| call.outcome = Some((now, outcome)));
    }

    /// A fault makes the dependency refuse connections or calls.
    pub fn add_outage(&mut self, dependency: &str, time: Range<Time>) {
        self.outages.push((dependency.into(), time));
    }

    /// True until the application has called a dependency.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// When the application last called this dependency.
    pub fn last_sent(&self, dependency: &str) -> Option<Time> {
        self.all.iter().rfind(|call| *call.dependency == *dependency).map(|call| call.sent)
    }

    /// Whether the request begins as one of HTTP/1 does.
    pub fn is_http(request: &[u8]) -> bool {
        let line = request.split(|byte| *byte == b'\r').next().unwrap_or_default();
        line.first().is_some_and(u8::is_ascii_uppercase)
            && [b" HTTP/1.1", b" HTTP/1.0"].iter().any(|end| line.ends_with(*end))
    }

    /// Each dependency that has had a call. Only the calls from `since` on are counted.
    pub fn usage(&self, since: Time) -> Vec<DependencyUsage> {
        let of = |(name, requests): (&Arc<str>, &SortedMap<u64, (usize, usize)>)| {
            let own = || self.all.iter().filter(|call| call.dependency == *name);
            let recent = || own().filter(|call| since <= call.sent);
            DependencyUsage {
                name: name.clone(),
                calls: recent().count(),
                new_calls: recent().filter(|call| !call.is_repeat).count(),
                burst: usual_burst(&recent().collect::<Vec<_>>()),
                is_http: own().next().is_some_and(|call| Calls::is_http(&call.request)),
                methods: METHODS
                    .into_iter()
                    .filter(|method| own().any(|call| call.request.starts_with(method.as_bytes())))
                    .collect(),
                repeated: self.selectors(requests),
            }
        };
        self.requests.iter().map(of).collect()
    }

    /// Whether the call only opens its connection: it is the first, or follows a question such as that about TLS.
    fn is_login(&self, index: usize) -> bool {
        let call = &self.all[index];
        let mut earlier = self.all[..index].iter().rev().filter(|other| other.connection == call.connection);
        !Calls::is_http(&call.request) && earlier.all(|other| other.request.len() <= size_of::<u64>())
    }

    /// For the most frequent requests: the longest word that none of the others has, or else their longest.
    fn selectors(&self, requests: &SortedMap<u64, (usize, usize)>) -> Vec<String> {
        let mut routine: Vec<_> = requests.values().filter(|(_, count)| ROUTINE_MIN <= *count).collect();
        if routine.len() + ROUTINE_MIN <= requests.len() {
            routine.retain(|(first, _)| !self.is_login(*first));
        }
        routine.sort_by_key(|(first, count)| (std::cmp::Reverse(*count), *first));
        let routine: Vec<_> = routine.iter().take(REPEATED_MAX).map(|(first, _)| &self.all[*first].request).collect();
        let selector = |request: &&Vec<u8>| {
            let words = request.split(|byte| !is_word(*byte)).filter(|word| (3..=40).contains(&word.len()));
            let words = words.filter(|word| KEYWORDS.iter().all(|keyword| keyword.as_bytes() != *word));
            let is_own = |word: &[u8]| routine.iter().filter(|other| mentions(other, word)).count() == 1;
            words.max_by_key(|word| (is_own(word), word.len())).map(|word| String::from_utf8_lossy(word).into_owned())
        };
        let mut selectors: Vec<String> = routine.iter().filter_map(selector).collect();
        selectors.sort();
        selectors.dedup();
        selectors
    }
}

impl Call {
    /// When it failed, if it did.
    pub(crate) fn failed_at(&self) -> Option<Time> {
        let (at, outcome) = self.outcome?;
        (!matches!(outcome, CallOutcome::Responded(None | Some(..400)))).then_some(at)
    }

    pub(crate) fn result(&self) -> String {
        let wait = self.outcome.map(|(at, _)| at.since(self.sent)).filter(|wait| 1 <= wait.as_secs());
        let after = wait.map_or(String::new(), |wait| format!("after {:.1} s, ", wait.as_secs_f64()));
        after
            + &match self.outcome.map(|(_, outcome)| outcome) {
                None => "no response".into(),
                Some(CallOutcome::Responded(None)) => "it responded".into(),
                Some(CallOutcome::Responded(Some(status))) => format!("status {status}"),
                Some(CallOutcome::NotDelivered) => "the connection closed before the call arrived".into(),
                Some(CallOutcome::NotAnswered) => {
                    "the call arrived, and the connection closed without a response".into()
                }
            }
    }
}

/// The median number of new calls in a row.
fn usual_burst(calls: &[&Call]) -> usize {
    let bursts = calls.chunk_by(|one, next| one.outcome.is_some_and(|(at, _)| next.sent < at + BURST_GAP));
    let mut counts: Vec<usize> = bursts.map(|burst| burst.iter().filter(|call| !call.is_repeat).count()).collect();
    counts.retain(|count| 0 < *count);
    counts.sort_unstable();
    counts.get(counts.len() / 2).copied().unwrap_or(0)
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// Whether the bytes have this text, other than as part of a longer number: `orders-7` is not in `orders-70`.
pub(crate) fn mentions(bytes: &[u8], text: &[u8]) -> bool {
    let (Some(first), Some(last)) = (text.first(), text.last()) else { return false };
    let joins = |own: &u8, other: Option<&u8>| own.is_ascii_digit() && other.is_some_and(u8::is_ascii_digit);
    bytes.windows(text.len()).enumerate().any(|(at, window)| {
        window == text && !joins(first, bytes.get(at.wrapping_sub(1))) && !joins(last, bytes.get(at + text.len()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_repeated_request_is_selected_by_a_word_of_its_own() {
        let (mut calls, name) = (Calls::default(), Arc::from("db"));
        for number in 0..ROUTINE_MIN {
            let insert = format!("INSERT {number}");
            for request in ["user postgres", "BEGIN transaction", &insert, "COMMIT transaction"] {
                calls.begin(&name, Origin { connection: 1, process: 1, broker: 1 }, request.as_bytes(), Time::ZERO);
            }
        }
        let usage = calls.usage(Time::ZERO).remove(0);
        assert_eq!((usage.calls, usage.new_calls), (4 * ROUTINE_MIN, ROUTINE_MIN + 3));
        assert_eq!(usage.repeated, ["BEGIN", "COMMIT"]);
    }

    #[test]
    fn the_calls_of_an_encrypted_transaction_are_one_burst() {
        let (mut calls, name, origin) =
            (Calls::default(), Arc::from("db"), Origin { connection: 1, process: 1, broker: 1 });
        for number in 0..30u64 {
            let now = Time::ZERO + Duration::from_millis(number / 3 * 50 + number % 3);
            let (index, _) = calls.begin(&name, origin, &number.to_le_bytes(), now);
            calls.end(index, CallOutcome::Responded(None), now);
        }
        assert_eq!(calls.usage(Time::ZERO)[0].burst, 3);
    }

    #[test]
    fn an_id_is_not_found_inside_a_longer_number() {
        assert!(mentions(b"id=orders-7&", b"orders-7") && mentions(b"7", b"7"));
        assert!(!mentions(b"id=orders-70", b"orders-7") && !mentions(b"17", b"7"));
    }
}
