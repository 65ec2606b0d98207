//! `trial fuzz table`: the requests, coverage points and keys of random scenarios, next to those of the scenario files.

use std::path::Path;

use miette::{IntoDiagnostic, miette};
use model::sorted::{SortedMap, SortedSet};
use scenarios::{SERVER_KEYS, Spec, catalogue};
use server::keys::TOPIC_SETTINGS;

use super::location::Location;
use super::mirror;
use super::parse_profile;
use super::state::{self, Saved};
use crate::points;

/// Where a scenario has the configuration of its nodes, and the settings of a topic.
const CONFIG: &str = "cluster.config";
const SETTINGS: &str = "changes.alter_topic.settings";

/// No key of a scenario lies deeper.
const DEPTH_MAX: usize = 6;

/// In how many random runs, and in how many scenario files, by key.
type KeyCounts = SortedMap<String, (usize, usize)>;

/// The tables as Markdown. `is_listed` selects rows by whether a random run reached or used them.
pub fn table(places: &[Location], points: Option<&Path>, is_listed: impl Fn(bool) -> bool) -> miette::Result<String> {
    let by_files = points.map(points::read).transpose()?;
    let (mut words, mut runs, mut first) = (possible(), 0, SortedMap::new());
    for folder in &mirror::gather(places)? {
        let saved = Saved::read(&state::file(folder))?;
        saved.header.has_seeds(folder)?;
        let profile = parse_profile(saved.header.profile()).map_err(|error| miette!("{error}"))?;
        for outcome in saved.runs.values() {
            runs += 1;
            count(&mut words, &profile.scenario(outcome.seed), |row| &mut row.0)?;
            outcome.reached.iter().for_each(|point| _ = first.entry(point.clone()).or_insert(outcome.seed));
        }
    }
    let mut files = 0;
    for scenario in catalogue().iter().filter_map(|entry| entry.spec().ok()) {
        files += 1;
        count(&mut words, &scenario, |row| &mut row.1)?;
    }
    let mut text = String::new();
    let (requests, places): (Vec<String>, Vec<String>) =
        points::all().into_iter().partition(|point| point.starts_with(REQUEST_PREFIX));
    for (title, points) in [("Requests", requests), ("Coverage points", places)] {
        text += &format!("## {title}\n\n| | first random run | scenario files |\n|---|---:|---|\n");
        for point in points.iter().filter(|point| is_listed(first.contains_key(*point))) {
            let seed = first.get(point).map_or("none".into(), |seed| format!("seed {seed}"));
            let in_files = by_files.as_ref().map_or("", |points| if points.contains(point) { "yes" } else { "no" });
            text += &format!("| {} | {seed} | {in_files} |\n", point.strip_prefix(REQUEST_PREFIX).unwrap_or(point));
        }
        text += "\n";
    }
    text +=
        &format!("## Scenario keys\n\n| | random runs, of {runs} | scenario files, of {files} |\n|---|---:|---:|\n");
    for (key, (random, in_files)) in words.iter().filter(|(_, (random, _))| is_listed(0 < *random)) {
        text += &format!("| `{key}` | {random} | {in_files} |\n");
    }
    Ok(text)
}

/// How the coverage point of each kind of request begins.
const REQUEST_PREFIX: &str = "a node was asked by ";

/// Counts the words of a scenario, each once.
fn count(words: &mut KeyCounts, scenario: &Spec, of: impl Fn(&mut (usize, usize)) -> &mut usize) -> miette::Result<()> {
    let value: toml::Value = toml::from_str(&scenario.to_toml()).into_diagnostic()?;
    let mut keys = SortedSet::new();
    collect_keys(&mut keys, String::new(), &value);
    for key in keys {
        *of(words.entry(key).or_default()) += 1;
    }
    Ok(())
}

fn collect_keys(keys: &mut SortedSet<String>, here: String, value: &toml::Value) {
    match value {
        toml::Value::Table(table) => table.iter().for_each(|(key, value)| collect_keys(keys, below(&here, key), value)),
        toml::Value::Array(values) if values.iter().any(toml::Value::is_table) => {
            values.iter().for_each(|value| collect_keys(keys, here.clone(), value));
        }
        _ => _ = keys.insert(here),
    }
}

fn below(here: &str, key: &str) -> String {
    if here.is_empty() { key.to_owned() } else { format!("{here}.{key}") }
}

/// Every key of the scenario schema, and the configuration keys of nodes and topics.
fn possible() -> KeyCounts {
    let schema = scenarios::schema();
    let mut words = SortedSet::new();
    collect_schema_keys(&mut words, &schema, &schema, String::new(), 0);
    words.extend(SERVER_KEYS.iter().map(|key| below(CONFIG, key.name)));
    words.extend(TOPIC_SETTINGS.iter().map(|setting| below(SETTINGS, setting.name)));
    // These two are tables of what follows.
    words.retain(|key| key != CONFIG && key != SETTINGS);
    words.into_iter().map(|key| (key, (0, 0))).collect()
}

/// Adds the words below `here` that a part of the schema allows.
fn collect_schema_keys(
    words: &mut SortedSet<String>,
    all: &serde_json::Value,
    schema: &serde_json::Value,
    here: String,
    depth: usize,
) {
    if DEPTH_MAX < depth {
        return;
    }
    let named = schema["$ref"].as_str().and_then(|name| name.strip_prefix('#')).and_then(|name| all.pointer(name));
    if let Some(named) = named {
        return collect_schema_keys(words, all, named, here, depth);
    }
    if let Some(properties) = schema["properties"].as_object() {
        for (key, schema) in properties {
            collect_schema_keys(words, all, schema, below(&here, key), depth + 1);
        }
        return;
    }
    let alternatives = ["anyOf", "oneOf", "allOf"].iter().find_map(|key| schema[key].as_array());
    match (alternatives, schema.get("items")) {
        (Some(alternatives), _) => {
            let non_null = alternatives.iter().filter(|one| one["type"] != "null");
            non_null.for_each(|one| collect_schema_keys(words, all, one, here.clone(), depth));
        }
        (None, Some(items)) => collect_schema_keys(words, all, items, here, depth),
        (None, None) => _ = words.insert(here),
    }
}
