//! A difference as text: the requests, then the two responses side by side.

pub(crate) mod coverage;

use std::fmt::Write;

use model::sorted::SortedMap;
use serde_json::{Value, json};

use crate::compare::{ABSENT, KEPT, RESPONSE, WAITED, join};
use crate::judge::Finding;
use crate::program::{CLIENT_ID, Reply, Step};
use crate::session::{broken_rules, identity, is_ignored, is_rule};
use crate::wire::schema::{Field, Kind};
use crate::wire::{NO_ERROR, error_codes};

/// Of a longer response, only the rows around the difference are shown.
const ROWS_MAX: usize = 16;
const CELL_CHARS_MAX: usize = 60;
const REQUEST_CHARS_MAX: usize = 700;

pub fn explain(finding: &Finding) -> String {
    let Finding { case, actual, difference } = finding;
    let expected = case.expected.as_deref().unwrap_or_default();
    let mut text = String::new();
    for (index, (step, reply)) in case.program.steps.iter().zip(expected).enumerate() {
        if index > difference.step && !case.program.steps[difference.step].may_wait() {
            break;
        }
        let outcome = if index == difference.step { "differs".to_owned() } else { outcome(reply) };
        let _infallible = writeln!(text, "  {:>2}. {}  -> {outcome}", index + 1, request(step));
    }
    let step = &case.program.steps[difference.step];
    let sides = [&expected[difference.step], &actual[difference.step]].map(|reply| rows(step, reply));
    let mut paths: Vec<&String> = sides[0].iter().map(|(path, _)| path).collect();
    for (place, (path, _)) in sides[1].iter().enumerate() {
        if !paths.contains(&path) {
            paths.insert(place.min(paths.len()), path);
        }
    }
    // An empty list on one side shows as the absence of the other side's elements.
    let is_list = |path: &String| sides.iter().flatten().any(|(other, _)| other.starts_with(&format!("{path}[")));
    paths.retain(|path| !sides.iter().flatten().any(|row| row.0 == **path && row.1 == json!([]) && is_list(path)));
    let at = paths.iter().position(|path| path.starts_with(&difference.path)).unwrap_or(0);
    let first = at.saturating_sub(ROWS_MAX / 2).min(paths.len().saturating_sub(ROWS_MAX));
    let shown = &paths[first..paths.len().min(first + ROWS_MAX)];

    let values =
        sides.each_ref().map(|rows| rows.iter().map(|(path, value)| (path, value)).collect::<SortedMap<_, _>>());
    let mut table = vec![[" ", "field", "reference", "subject"].map(str::to_owned)];
    for path in shown {
        let missing = if is_rule(path) { KEPT } else { ABSENT };
        let [one, other] =
            values.each_ref().map(|side| side.get(path).map_or(missing.to_owned(), |value| plain(value)));
        let mark = if one == other || one == Reply::VARIES { " " } else { "*" };
        table.push([mark.to_owned(), printable(path), cut(&one, CELL_CHARS_MAX), cut(&other, CELL_CHARS_MAX)]);
    }
    let [field, reference] =
        [1, 2].map(|column| table.iter().map(|row| row[column].chars().count()).max().unwrap_or(0));
    text.push('\n');
    for [mark, path, one, other] in table {
        let _infallible = writeln!(text, "    {mark} {path:field$}  {one:reference$}  {other}");
    }
    if shown.len() < paths.len() {
        let _infallible = writeln!(text, "      ({} more fields)", paths.len() - shown.len());
    }
    text
}

fn request(step: &Step) -> String {
    let mut text = format!("{} v{}", step.api.name, step.version);
    if let Some(user) = &step.user {
        text += &format!(" as {user}");
    }
    if let Some(actor) = &step.actor {
        text += &format!(" by {actor}");
    }
    if step.client_id != CLIENT_ID {
        text += &format!(" with client id {}", compact(&step.client_id));
    }
    if step.is_pipelined {
        text += ", pipelined";
    }
    cut(&format!("{text} {}", in_order(&step.api.request, &step.request)), REQUEST_CHARS_MAX)
}

/// The errors of a reply that is not shown in full.
fn outcome(reply: &Reply) -> String {
    let mut codes = error_codes(&reply.body);
    codes.retain(|code| *code != NO_ERROR);
    codes.dedup();
    match &reply.body {
        Value::String(text) => printable(text),
        _ if codes.is_empty() => "ok".to_owned(),
        _ => printable(&codes.join(", ")),
    }
}

/// The path and the value of each field of a reply.
fn rows(step: &Step, reply: &Reply) -> Vec<(String, Value)> {
    let mut rows = Vec::new();
    if reply.waited > 0 {
        rows.push((WAITED.to_owned(), json!(reply.waited)));
    }
    rows.extend(broken_rules(&reply.body).map(|(rule, how)| (rule.clone(), how.clone())));
    match &reply.body {
        Value::Object(_) => struct_rows("", &step.api.response, step.layout(), &reply.body, &mut rows),
        other => rows.push((RESPONSE.to_owned(), other.clone())),
    }
    rows
}

fn struct_rows(path: &str, fields: &[Field], version: i16, object: &Value, rows: &mut Vec<(String, Value)>) {
    for field in fields.iter().filter(|field| field.versions.contains(&version)) {
        let path = join(path, field.name);
        match (field.kind, field.value_in(object)) {
            (Kind::Struct, Value::Array(items)) if !items.is_empty() => {
                let mut seen = SortedMap::new();
                for item in items {
                    let identity = identity(&field.fields, item);
                    let count = *seen.entry(identity.clone()).and_modify(|count| *count += 1).or_insert(1);
                    let repeat = if count == 1 { String::new() } else { format!("#{count}") };
                    struct_rows(&format!("{path}[{identity}]{repeat}"), &field.fields, version, item, rows);
                }
            }
            (Kind::Struct, value @ Value::Object(_)) if *value != field.default => {
                struct_rows(&path, &field.fields, version, value, rows);
            }
            (_, value) if *value == field.default && (field.tag.is_some() || is_ignored(field, object)) => {}
            (_, value) => value_rows(path, value, rows),
        }
    }
}

fn value_rows(path: String, value: &Value, rows: &mut Vec<(String, Value)>) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            fields.iter().for_each(|(name, of)| value_rows(join(&path, name), of, rows));
        }
        Value::Array(items) if items.first().is_some_and(Value::is_object) => {
            items.iter().enumerate().for_each(|(index, item)| value_rows(format!("{path}[{index}]"), item, rows));
        }
        _ => rows.push((path, value.clone())),
    }
}

/// A struct with its fields in the order of the protocol.
fn in_order(fields: &[Field], value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", commas(items.iter().map(|item| in_order(fields, item)))),
        Value::Object(object) if !fields.is_empty() => {
            let present = fields.iter().filter_map(|field| Some((field, object.get(field.name)?)));
            format!(
                "{{{}}}",
                commas(present.map(|(field, of)| format!("{}: {}", field.name, in_order(&field.fields, of))))
            )
        }
        _ => compact(value),
    }
}

/// JSON without quotes around names and symbols.
fn compact(value: &Value) -> String {
    match value {
        Value::String(text) if text.starts_with(['$', '@']) && !text.contains(' ') => text.clone(),
        Value::Array(items) => format!("[{}]", commas(items.iter().map(compact))),
        Value::Object(fields) => {
            format!("{{{}}}", commas(fields.iter().map(|(name, of)| format!("{name}: {}", compact(of)))))
        }
        _ => value.to_string(),
    }
}

/// A string as it is, unless it is empty; any other value compactly.
pub(crate) fn plain(value: &Value) -> String {
    value.as_str().filter(|text| !text.is_empty()).map_or_else(|| compact(value), str::to_owned)
}

fn commas(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(", ")
}

/// A broker's text must not control the terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}

fn cut(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => printable(&text[..end]) + "...",
        None => printable(text),
    }
}
