//! `trial fuzz table`: the requests, coverage points and keys of random scenarios, next to those of the scenario files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Args;
use miette::{IntoDiagnostic, miette};
use scenarios::{ExtendedScenario, SERVER_KEYS, catalogue};
use server::keys::TOPIC_SETTINGS;

use super::location::Location;
use super::mirror;
use super::parse_profile;
use super::state::{self, Saved};
use crate::commands::{Exit, coverage, print};

/// Where a scenario has the configuration of its nodes, and where it tells a topic its settings.
const CONFIG: &str = "cluster.config";
const SETTINGS: &str = "changes.alter_topic.settings";

/// No word of a scenario lies deeper.
const DEPTH_MAX: usize = 6;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The --out folders of `trial fuzz`
    #[arg(value_name = "FOLDER|URL", required = true, value_parser = Location::parser())]
    places: Vec<Location>,
    /// Coverage points that the scenario files reached, from `trial run --points`
    #[arg(long, value_name = "FILE")]
    points: Option<PathBuf>,
    /// List only what no random run reached or used
    #[arg(long)]
    missing: bool,
}

/// In how many random runs, and in how many scenario files, by word.
type KeyCounts = BTreeMap<String, (usize, usize)>;

pub(crate) fn table(arguments: &Arguments) -> miette::Result<Exit> {
    let by_files = arguments.points.as_deref().map(coverage::read).transpose()?;
    let (mut words, mut runs, mut first) = (possible(), 0, BTreeMap::new());
    for folder in &mirror::gather(&arguments.places)? {
        let saved = Saved::read(&state::file(folder))?;
        saved.header.has_seeds(folder)?;
        let profile = parse_profile(saved.header.profile()).map_err(|error| miette!("{error}"))?;
        for outcome in saved.runs.values() {
            runs += 1;
            count(&mut words, &ExtendedScenario::random(outcome.seed, profile), |row| &mut row.0)?;
            outcome.reached.iter().for_each(|point| _ = first.entry(point.clone()).or_insert(outcome.seed));
        }
    }
    let mut files = 0;
    for scenario in catalogue().iter().filter_map(|entry| entry.extended().ok()) {
        files += 1;
        count(&mut words, &scenario, |row| &mut row.1)?;
    }
    let is_listed = |is_generated: bool| !arguments.missing || !is_generated;
    let (requests, places): (Vec<String>, Vec<String>) =
        coverage::all().into_iter().partition(|point| point.starts_with(REQUEST_PREFIX));
    for (title, points) in [("Requests", requests), ("Coverage points", places)] {
        print(&format!("## {title}\n\n| | first random run | scenario files |\n|---|---:|---|\n"));
        for point in points.iter().filter(|point| is_listed(first.contains_key(*point))) {
            let seed = first.get(point).map_or("none".into(), |seed| format!("seed {seed}"));
            let told = by_files.as_ref().map_or("", |points| if points.contains(point) { "yes" } else { "no" });
            print(&format!("| {} | {seed} | {told} |\n", point.strip_prefix(REQUEST_PREFIX).unwrap_or(point)));
        }
        print("\n");
    }
    print(&format!("## Scenario keys\n\n| | random runs, of {runs} | scenario files, of {files} |\n|---|---:|---:|\n"));
    for (word, (random, told)) in words.iter().filter(|(_, (random, _))| is_listed(0 < *random)) {
        print(&format!("| `{word}` | {random} | {told} |\n"));
    }
    Ok(Exit::AsExpected)
}

/// How the coverage point of each kind of request begins.
const REQUEST_PREFIX: &str = "a node was asked by ";

/// Counts the words of a scenario, each once.
fn count(
    words: &mut KeyCounts,
    scenario: &ExtendedScenario,
    of: impl Fn(&mut (usize, usize)) -> &mut usize,
) -> miette::Result<()> {
    let value: toml::Value = toml::from_str(&scenario.to_toml()).into_diagnostic()?;
    let mut keys = BTreeSet::new();
    collect_keys(&mut keys, String::new(), &value);
    for word in keys {
        *of(words.entry(word).or_default()) += 1;
    }
    Ok(())
}

fn collect_keys(keys: &mut BTreeSet<String>, here: String, value: &toml::Value) {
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

/// Every word that a scenario may have, by the schema of its files; with what nodes and topics may be told.
fn possible() -> KeyCounts {
    let schema = scenarios::schema();
    let mut words = BTreeSet::new();
    collect_schema_keys(&mut words, &schema, &schema, String::new(), 0);
    words.extend(SERVER_KEYS.iter().map(|key| below(CONFIG, key.name)));
    words.extend(TOPIC_SETTINGS.iter().map(|setting| below(SETTINGS, setting.name)));
    // These two are tables of what follows.
    words.retain(|word| word != CONFIG && word != SETTINGS);
    words.into_iter().map(|word| (word, (0, 0))).collect()
}

/// Adds the words below `here` that a part of the schema allows.
fn collect_schema_keys(
    words: &mut BTreeSet<String>,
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
            let told = alternatives.iter().filter(|one| one["type"] != "null");
            told.for_each(|one| collect_schema_keys(words, all, one, here.clone(), depth));
        }
        (None, Some(items)) => collect_schema_keys(words, all, items, here, depth),
        (None, None) => _ = words.insert(here),
    }
}
