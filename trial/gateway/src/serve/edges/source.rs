//! Feeds a source: with an HTTP request for each record, or with a command that inserts them.
//!
//! A record is given once, so the application is never to blame for a duplicate that the feed has caused.

use std::cell::Cell;
use std::time::Duration;

use audit::json_lines::InputRecord;
use audit::{External, Origin};
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use model::{Time, Timestamp};
use protocol::records::Record;
use runner::aimed::take_due_call;
use runner::aimed::words::Moment;
use sim::World;
use tokio::sync::oneshot;

use super::pipe::{Piece, Pipe};
use super::{Edge, Edges, Order, Role, http};
use crate::serve::traffic::wire::Event;
use crate::serve::{Feed, FeedContents};

/// As a load balancer has. It is longer than any fault of the standard profile holds a request.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(60);
const REQUESTS_AT_ONCE_MAX: usize = 8;
const CONNECT_BACKOFF: Duration = Duration::from_millis(100);
const INSERT_INTERVAL: Duration = Duration::from_secs(1);
/// How long the rest of a feed that has ended may wait for the application to listen.
const UNREACHABLE_MAX: Duration = Duration::from_secs(120);
/// The start of a response that is kept, and that of its body which a finding shows.
const RESPONSE_BYTES_MAX: usize = 16 << 10;
const SHOWN_CHARS_MAX: usize = 120;

pub(crate) struct Source<'a> {
    pub(crate) world: &'a World,
    pub(crate) edges: &'a Edges,
    pub(crate) edge: &'a Edge,
    pub(crate) feed: &'a Feed,
    pub(crate) contents: FeedContents,
    /// A record is sent only when the one before it has its result.
    pub(crate) is_ordered: bool,
}

impl Source<'_> {
    /// Returns when the feed has ended, and every record has its result.
    pub(crate) async fn run(self) {
        match &self.edge.role {
            Role::HttpSource { method, path, ports } => self.send_requests(method, path, *ports as usize).await,
            _ => self.insert_rows().await,
        }
    }

    /// False if no copy of the application listens by then.
    pub(crate) async fn wait_until_reachable(&self, deadline: Time) -> bool {
        let Role::HttpSource { ports, .. } = self.edge.role else { return true };
        while self.world.now() < deadline {
            if let Some(pipe) = self.connect(ports as usize, &Cell::new(0)).await {
                // Servers log a reset, but not a connection that ends without a request.
                pipe.finish();
                pipe.forget();
                return true;
            }
            self.world.sleep(CONNECT_BACKOFF).await;
        }
        false
    }

    /// Whether the feed may give another record after this many. None if it has ended.
    fn allows(&self, given: u64) -> Option<bool> {
        self.edges.wire.allowance.borrow().allows(given, self.contents.count)
    }

    async fn send_requests(&self, method: &str, path: &str, ports: usize) {
        let (mut records, mut allowance) =
            (self.contents.records(&self.feed.topic), self.edges.wire.allowance.subscribe());
        let (mut requests, mut next, mut given) = (FuturesUnordered::new(), self.world.now(), 0);
        let (at_once, turn) = (if self.is_ordered { 1 } else { REQUESTS_AT_ONCE_MAX }, Cell::new(0));
        let mut reached = self.world.now();
        while let Some(is_allowed) = self.allows(given) {
            tokio::select! {
                biased;
                Some(()) = requests.next() => continue,
                Ok(()) = allowance.changed() => continue,
                () = self.world.sleep_until(next), if is_allowed && requests.len() < at_once => {}
            }
            let began = self.world.now();
            let Some(pipe) = self.connect(ports, &turn).await else {
                let was_reachable = self.edges.wire.lock().edges.unreachable.insert(self.edge.name.clone());
                reached = if was_reachable { began } else { reached };
                if self.edges.wire.allowance.borrow().is_over && reached + UNREACHABLE_MAX < began {
                    break;
                }
                next = began + CONNECT_BACKOFF;
                continue;
            };
            self.edges.wire.lock().edges.unreachable.remove(&self.edge.name);
            let Some(record) = records.next().map(as_record) else {
                pipe.reset();
                pipe.forget();
                break;
            };
            // What a stop of the application has left unsent does not come in a burst.
            (next, given) = (next.max(began) + self.feed.rate.interval(), given + 1);
            pipe.send(request(method, path, &record));
            requests.push(self.await_response(pipe, self.offer(record)));
        }
        while requests.next().await.is_some() {}
    }

    /// To the next copy that listens. None if none does.
    async fn connect(&self, ports: usize, turn: &Cell<usize>) -> Option<Pipe> {
        for _ in 0..ports {
            let mut pipe = self.edges.dial(&self.edge.name, turn.replace(turn.get() + 1) % ports);
            if pipe.next().await == Piece::Opened {
                return Some(pipe);
            }
            pipe.forget();
        }
        None
    }

    async fn await_response(&self, mut pipe: Pipe, offset: i64) {
        let (mut response, deadline) = (Vec::new(), self.world.now() + RESPONSE_TIME_MAX);
        let mut status: Option<u16> = None;
        while !is_whole(&response) {
            let piece = tokio::select! {
                biased;
                piece = pipe.next() => piece,
                () = self.world.sleep_until(deadline) => break,
            };
            match piece {
                Piece::Bytes(bytes) => {
                    pipe.taken(bytes.len());
                    response.extend_from_slice(&bytes[..bytes.len().min(RESPONSE_BYTES_MAX - response.len())]);
                    skip_interim(&mut response);
                    let earlier = std::mem::replace(&mut status, http::status(&response).filter(|own| 200 <= *own));
                    if earlier.is_none() && status.is_some_and(|status| status < 300) {
                        self.trigger();
                    }
                }
                Piece::Finished | Piece::Gone => break,
                Piece::Opened | Piece::Taken(_) | Piece::Cut | Piece::CutIfIdle => {}
            }
        }
        // After a reset the application's port has no connection in TIME_WAIT, which could hinder its restart.
        pipe.reset();
        pipe.forget();
        let text = String::from_utf8_lossy(&response);
        let body: String =
            text.split_once("\r\n\r\n").map_or("", |(_, body)| body).chars().take(SHOWN_CHARS_MAX).collect();
        let result = match status {
            Some(status @ ..300) => Ok(format!("status {status}")),
            Some(status) => Err(format!("status {status} {}", body.replace(char::is_control, " ")).trim().into()),
            None => Err("no response".into()),
        };
        self.note(|external, now| external.settle(&self.edge.name, offset, result, now));
    }

    /// Injects the fault that waits for the application to accept a record, if one does.
    fn trigger(&self) {
        let (wire, origin) = (&self.edges.wire, Origin { connection: 0, process: 0, broker: 1 });
        let due = take_due_call(&mut wire.lock().armed, (origin, Moment::Response), &self.edge.name, (&[], false));
        let _the_run_is_over = due.map(|armed| wire.events.send(Event::Triggered(armed.into(), oneshot::channel().0)));
    }

    async fn insert_rows(&self) {
        let (mut records, name, interval) =
            (self.contents.records(&self.feed.topic), &self.edge.name, self.feed.rate.interval());
        let (mut next, mut given) = (self.world.now(), 0);
        while self.allows(given).is_some() {
            let began = self.world.now();
            self.world.sleep(INSERT_INTERVAL).await;
            let (mut lines, mut offsets) = (Vec::new(), Vec::new());
            next = next.max(began);
            while next < self.world.now() && self.allows(given) == Some(true) {
                let Some(record) = records.next().map(as_record) else { return };
                lines.extend(one_line(&record.value.clone().unwrap_or_default()).chain([b'\n']));
                offsets.push(self.offer(record));
                (next, given) = (next + interval, given + 1);
            }
            if offsets.is_empty() {
                continue;
            }
            let (done, result) = oneshot::channel();
            self.edges.wire.lock().edges.inserts.insert(name.clone(), done);
            self.edges.link.order(Order::Insert { source: name.clone(), lines: lines.into() });
            let result = result.await.unwrap_or_else(|_| Err("no result".into())).map(|()| "inserted".to_owned());
            for offset in offsets {
                self.note(|external, now| external.settle(name, offset, result.clone(), now));
            }
        }
    }

    /// Returns the record's offset.
    fn offer(&self, record: Record) -> i64 {
        self.note(|external, now| external.append(&self.edge.name, record, now)).unwrap_or_default()
    }

    fn note<T>(&self, change: impl FnOnce(&mut External, Time) -> T) -> Option<T> {
        self.edges.wire.lock().tap.traffic_mut().map(|traffic| change(&mut traffic.external, self.world.now()))
    }
}

fn as_record(InputRecord { key, value, headers, .. }: InputRecord) -> Record {
    Record { timestamp: Timestamp(0), key, value, headers }
}

/// JSON from a file may be spread over several lines, and means the same on one.
fn one_line(value: &[u8]) -> impl Iterator<Item = u8> {
    value.iter().map(|byte| if b"\r\n".contains(byte) { b' ' } else { *byte })
}

fn request(method: &str, path: &str, Record { key, value, headers, .. }: &Record) -> Bytes {
    let encoded = |byte: &u8| match byte.is_ascii_alphanumeric() || b"-._~".contains(byte) {
        true => char::from(*byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    let (key, body) = (key.iter().flatten().map(encoded).collect::<String>(), value.clone().unwrap_or_default());
    let mut head = format!("{method} {} HTTP/1.1\r\nConnection: close\r\n", path.replace("{key}", &key)).into_bytes();
    head.extend(format!("Content-Length: {}\r\n", body.len()).bytes());
    for (name, value) in [("Host", "localhost"), ("Content-Type", "application/json")] {
        if !headers.iter().any(|own| own.key.eq_ignore_ascii_case(name.as_bytes())) {
            head.extend(format!("{name}: {value}\r\n").bytes());
        }
    }
    for header in headers {
        head.extend(one_line(&header.key).chain(*b": ").chain(one_line(&header.value.clone().unwrap_or_default())));
        head.extend(b"\r\n");
    }
    [&head[..], b"\r\n", &body].concat().into()
}

/// Removes the responses with a status below 200, which another one follows.
fn skip_interim(response: &mut Vec<u8>) {
    while let Some(end) = head_end(response).filter(|_| http::status(response).is_some_and(|status| status < 200)) {
        response.drain(..end);
    }
}

fn head_end(response: &[u8]) -> Option<usize> {
    response.windows(4).position(|window| window == b"\r\n\r\n").map(|at| at + 4)
}

/// For a server that keeps the connection open although the request says otherwise.
fn is_whole(response: &[u8]) -> bool {
    let Some(end) = head_end(response) else { return false };
    let head = String::from_utf8_lossy(&response[..end]).to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length:")?.trim().parse::<usize>().ok());
    length.is_some_and(|length| length <= response.len() - end)
        || http::status(response) == Some(204)
        || head.contains("chunked") && response.ends_with(b"\r\n0\r\n\r\n")
}
