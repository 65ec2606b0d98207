//! Draws a story as a sequence diagram, with a lifeline for each process and broker, and the log beside it.

use std::fmt;

use maud::{Markup, html};
use model::Time;
use model::sorted::SortedSet;

use super::story::{Event, Story};
use crate::labels::{request, response};
use crate::names::shown;
use crate::traffic::Traffic;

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
    let mut lifelines: SortedSet<_> = traffic.roles.keys().copied().map(Lifeline::Broker).collect();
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
        div.scrolls tabindex="0" { table.sequence style=(format!("--count: {}", lifelines.len().max(1))) {
            thead { tr {
                th { "seconds" }
                th { div.columns { @for one in &lifelines { span { (one) } } } }
                th { "the application's log" }
            } }
            @for (at, event) in &story.events {
                tr.decisive[*at == story.decisive] {
                    td { (format!("{:.3}", ((at.0 as i64 - traffic.began.0 as i64) / 1_000_000) as f64 / 1e3)) }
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

impl fmt::Display for Lifeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lifeline::Process(0) => f.write_str("clients"),
            Lifeline::Process(number) => write!(f, "process {number}"),
            Lifeline::Broker(number) => write!(f, "broker {number}"),
        }
    }
}
