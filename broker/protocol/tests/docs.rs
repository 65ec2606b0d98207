//! The table of APIs in docs/clients.md.
#![allow(clippy::disallowed_methods, reason = "the test reads the page, and rewrites it on request")]

use protocol::wire::Api;
use protocol::{APIS, Listeners};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/clients.md");
const HEADER: &str = "| key | API | versions | listeners | permissions in Kafka |\n|--:|---|---|---|---|\n";

fn row(Api { key, min, max, listeners, permissions, .. }: &Api) -> String {
    let versions = if min == max { min.to_string() } else { format!("{min}–{max}") };
    let listeners = match listeners {
        Listeners::All => "all",
        Listeners::Broker => "broker",
        Listeners::Controller => "controller",
    };
    let permissions: Vec<_> = permissions.iter().map(|(operation, on)| format!("{operation:?} on {on:?}")).collect();
    format!("| {} | {key:?} | {versions} | {listeners} | {} |\n", *key as i16, permissions.join(", "))
}

#[test]
fn the_page_lists_the_apis_of_the_table() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once(HEADER).unwrap();
    let after: String = rest.split_inclusive('\n').skip_while(|line| line.starts_with('|')).collect();
    let mut apis = APIS.to_vec();
    apis.sort_by_key(|api| api.key);
    let current = format!("{before}{HEADER}{}{after}", apis.iter().map(row).collect::<String>());
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(PAGE, current).unwrap();
    }
    assert!(page == current, "run: UPDATE_DOCS=1 cargo test --workspace --test protocol docs");
}
