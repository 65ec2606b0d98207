//! Each field of each response that the broker serves is listed in `response-fields.toml`: with the invariant that
//! judges it under faults, or with the reason why none does.

use std::collections::BTreeSet;

use serde::Deserialize;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct List {
    judged: Vec<Row>,
    not_judged: Vec<Row>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Row {
    /// The key of an invariant.
    by: Option<String>,
    reason: Option<String>,
    /// Each is `API FIELD FIELD …`. A field is the end of its path. `*` is any API, or all fields that no earlier row
    /// has.
    fields: Vec<String>,
}

/// The API and the path of each field without fields of its own, in Kafka's description of the protocol.
fn served_fields() -> BTreeSet<(&'static str, String)> {
    let (mut all, mut api, mut is_response, mut path) = (BTreeSet::new(), None, false, Vec::new());
    for line in include_str!("../conform/src/wire/protocol.txt").lines() {
        let (depth, words) = ((line.len() - line.trim_start().len()) / 2, Vec::from_iter(line.split_whitespace()));
        match words[..] {
            ["api", name, key, ..] if depth == 0 => api = protocol::wire::api(key.parse().unwrap()).map(|_| name),
            [section, ..] if depth == 0 => is_response = section == "response",
            [name, kind, ..] if is_response => {
                path.truncate(depth - 1);
                path.push(name);
                all.extend(api.filter(|_| !kind.contains("struct")).map(|api| (api, format!(".{}", path.join(".")))));
            }
            _ => {}
        }
    }
    all
}

#[test]
fn each_field_of_each_response_is_judged_or_has_a_reason() {
    let list: List = toml::from_str(include_str!("response-fields.toml")).unwrap();
    let mut left = served_fields();
    assert!(left.contains(&("Fetch", ".responses.partitions.high_watermark".into())));
    assert!(list.judged.iter().all(|row| row.by.as_deref().is_some_and(|key| scenarios::INVARIANTS.contains(&key))));
    assert!(list.not_judged.iter().all(|row| row.reason.is_some()));
    for line in list.judged.iter().chain(&list.not_judged).flat_map(|row| &row.fields) {
        let (api, fields) = line.split_once(' ').unwrap();
        for field in fields.split_whitespace() {
            let before = left.len();
            left.retain(|(of, path)| api != "*" && api != *of || field != "*" && !path.ends_with(&format!(".{field}")));
            assert!(left.len() < before, "{api} has no field {field}, or it is listed twice");
        }
    }
    assert_eq!(left, BTreeSet::new(), "add these to response-fields.toml");
}
