//! A request or a response in a few words.

use model::text::counted;
use protocol::wire::Key;

use crate::findings::explanation::settings;
use crate::names::error_name;
use crate::traffic::{Outcome, Traffic};

/// Of the partitions of one request.
const PARTS_MAX: usize = 3;

pub(crate) fn request(traffic: &Traffic, index: usize) -> String {
    let (exchange, mut parts) = (&traffic.exchanges[index], Vec::new());
    for send in traffic.sends.iter().filter(|send| send.exchange == Some(index)) {
        let records = match &send.records[..] {
            [only] => only.label(),
            all => counted(all.len(), "record"),
        };
        let sequence = send.sequence.map(|(_, epoch, number)| format!(", epoch {epoch}, sequence {number}"));
        parts.push(format!(
            "{records} to {} {}{}",
            send.partition,
            settings(traffic, send),
            sequence.unwrap_or_default()
        ));
    }
    for commit in traffic.commits.iter().filter(|commit| commit.exchange == index) {
        parts.push(commit.generation.map_or("no generation".into(), |generation| format!("generation {generation}")));
        parts.extend(commit.offsets.iter().map(|(partition, offset)| format!("{partition} at {offset}")));
    }
    parts.extend(exchange.continues.map(|(id, epoch)| format!("as producer {id}, epoch {epoch}")));
    parts.extend((exchange.api == Key::EndTxn).then(|| if exchange.is_abort { "abort" } else { "commit" }.into()));
    parts.extend((exchange.outcome == Outcome::Waiting).then(|| "it got no response".into()));
    labelled(exchange.api, parts)
}

pub(crate) fn response(traffic: &Traffic, index: usize) -> String {
    let exchange = &traffic.exchanges[index];
    let mut parts = match exchange.outcome {
        Outcome::Responded { error: 0, .. } => Vec::new(),
        Outcome::Responded { error, .. } => vec![error_name(error)],
        _ => vec!["the connection closed without a response".into()],
    };
    let sends = traffic.sends.iter().filter(|send| send.exchange == Some(index));
    parts.extend(sends.filter_map(|send| Some(format!("offset {} of {}", send.base_offset?, send.partition))));
    for read in traffic.reads.iter().filter(|read| read.exchange == index && !read.offsets.is_empty()) {
        parts.push(match (read.offsets.start, read.offsets.end - 1) {
            (first, last) if first == last => format!("offset {first} of {}", read.partition),
            (first, last) => format!("offsets {first} to {last} of {}", read.partition),
        });
        parts.extend(read.hidden.iter().map(|(offset, _, why)| format!("{offset} {why}")));
    }
    labelled(exchange.api, parts)
}

fn labelled(api: Key, mut parts: Vec<String>) -> String {
    if PARTS_MAX + 1 < parts.len() {
        let more = parts.split_off(PARTS_MAX).len();
        parts.push(format!("and {more} more"));
    }
    if parts.is_empty() { format!("{api:?}") } else { format!("{api:?}: {}", parts.join("; ")) }
}
