//! Draws a story as a sequence diagram, with a lifeline for each process and broker, and the log beside it.

use std::collections::BTreeSet;
use std::fmt;

use maud::{Markup, html};
use model::Time;
use protocol::wire::Key;

use super::story::{Event, Story};
use crate::findings::explanation::settings;
use crate::names::{counted, error_name, shown};
use crate::traffic::{Outcome, Traffic};

/// Of the partitions of one request.
const PARTS_MAX: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lifeline {
    Process(u32),
    Broker(u32),
}

pub(super) fn diagram(traffic: &Traffic, story: &Story<'_>) -> Markup {
    let ends = |index: usize| {
        let exchange = &traffic.exchanges[index];
        [Lifeline::Process(traffic.clients[exchange.client].process), Lifeline::Broker(exchange.broker)]
    };
    let mut lifelines: BTreeSet<_> = traffic.roles.keys().copied().map(Lifeline::Broker).collect();
    for (_, event) in &story.events {
        if let Event::Request(index) = event {
            lifelines.extend(ends(*index));
        }
    }
    let arrow = |index: usize, is_response: bool| {
        let ([process, broker], outcome) = (ends(index), traffic.exchanges[index].outcome);
        let [from, to] = [process, broker].map(|own| lifelines.range(..own).count());
        let (text, title) = match is_response {
            false => (request(traffic, index), format!("from {process} to {broker}")),
            true => (response(traffic, index), format!("from {broker} to {process}")),
        };
        html! {
            div.message.response[is_response].failed[is_response && outcome.is_failure()]
                .own[story.own.contains(&index)]
                style=(format!("--from: {from}; --to: {to}")) title=(title) { (text) i {} }
        }
    };
    html! {
        div.scrolls { table.sequence style=(format!("--count: {}", lifelines.len().max(1))) {
            thead { tr {
                th { "seconds" }
                th { div.columns { @for one in &lifelines { span { (one) } } } }
                th { "the application's log" }
            } }
            @for (at, event) in &story.events {
                tr.decisive[*at == story.decisive] {
                    td { (format!("{:.3}", (at.0 as f64 - traffic.began.0 as f64) / 1e9)) }
                    td.lifelines { @match event {
                        Event::Request(index) => (arrow(*index, false)),
                        Event::Response(index) => (arrow(*index, true)),
                        Event::Fault(text) => div.note.injected { (text) },
                        Event::Note(text) => div.note { (text) },
                        Event::Roles => div.columns.roles { @for one in &lifelines { (roles(traffic, *one, *at)) } },
                        Event::Log(_) => {},
                    } }
                    td { @if let Event::Log(text) = event { code { (text) } } }
                }
            }
        } }
    }
}

fn roles(traffic: &Traffic, lifeline: Lifeline, time: Time) -> Markup {
    let changes = if let Lifeline::Broker(id) = lifeline { traffic.roles.get(&id) } else { None };
    let current = changes.and_then(|all| all.iter().rfind(|(at, _)| *at <= time));
    html! { div { @for role in current.iter().flat_map(|(_, roles)| roles) { div { (shown(role.as_bytes())) } } } }
}

fn request(traffic: &Traffic, index: usize) -> String {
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
        parts.extend((!commit.has_generation).then(|| "no generation".into()));
        parts.extend(commit.offsets.iter().map(|(partition, offset)| format!("{partition} at {offset}")));
    }
    parts.extend((exchange.api == Key::EndTxn).then(|| if exchange.is_abort { "abort" } else { "commit" }.into()));
    parts.extend((exchange.outcome == Outcome::Waiting).then(|| "it got no response".into()));
    labelled(exchange.api, parts)
}

fn response(traffic: &Traffic, index: usize) -> String {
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

impl fmt::Display for Lifeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lifeline::Process(0) => f.write_str("clients"),
            Lifeline::Process(number) => write!(f, "process {number}"),
            Lifeline::Broker(number) => write!(f, "broker {number}"),
        }
    }
}
