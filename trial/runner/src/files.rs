//! Reading and writing the user's files, for the commands and for `application`. This is no API.

use std::path::Path;

pub use crate::size::check_size;
use miette::{IntoDiagnostic, WrapErr, miette};
use scenarios::{ScenarioError, ScenarioFile, Setting, Spec};

/// The cluster if no scenario is named.
const PLAIN: &str = r#"
title = "A cluster for a client from outside"
teaches = "What an application does when its cluster misbehaves."
"#;

#[allow(clippy::disallowed_methods, reason = "a command reads the user's files")]
pub fn read_file(path: &Path) -> miette::Result<Vec<u8>> {
    std::fs::read(path).into_diagnostic().wrap_err_with(|| format!("cannot read {}", path.display()))
}

pub fn read_text(path: &Path) -> miette::Result<String> {
    as_text(read_file(path)?)
        .ok_or_else(|| miette!(help = "save it as UTF-8", "{} is not text encoded as UTF-8", path.display()))
}

/// Text as editors save it: UTF-8, or UTF-16 that says so.
pub fn as_text(bytes: Vec<u8>) -> Option<String> {
    let units = |of: fn([u8; 2]) -> u16| bytes[2..].as_chunks().0.iter().map(|pair| of(*pair)).collect::<Vec<u16>>();
    let units = match bytes.first_chunk() {
        Some([0xff, 0xfe]) => units(u16::from_le_bytes),
        Some([0xfe, 0xff]) => units(u16::from_be_bytes),
        _ => return String::from_utf8(bytes).ok(),
    };
    String::from_utf16(&units).ok()
}

#[allow(clippy::disallowed_methods, reason = "a command writes reports")]
pub fn write_file(path: &Path, content: &[u8]) -> miette::Result<()> {
    let failed = || format!("cannot write {}", path.display());
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).into_diagnostic().wrap_err_with(failed)?;
    }
    std::fs::write(path, content).into_diagnostic().wrap_err_with(failed)
}

/// A scenario, and what to call it: a file's path, or its name in the catalogue.
pub struct NamedScenario {
    pub source: String,
    pub scenario: Spec,
}

/// Reads the scenario of a path, or of a name in the catalogue.
pub fn read_scenario(name: &str) -> miette::Result<NamedScenario> {
    read_scenario_with(name, &[])
}

/// Reads a scenario with other values in it. Mistakes are shown in the text that came of them.
pub fn read_scenario_with(name: &str, settings: &[Setting]) -> miette::Result<NamedScenario> {
    let named = read_with_parser(Spec::parse, name, settings)?;
    check_size(name, &named.scenario)?;
    Ok(named)
}

/// Reads a scenario for `trial serve`, which needs no simulated clients.
fn read_served_scenario(name: &str, settings: &[Setting]) -> miette::Result<NamedScenario> {
    read_with_parser(Spec::parse_ground, name, settings)
}

fn read_with_parser(
    parse: fn(&str, &str) -> Result<Spec, ScenarioError>,
    name: &str,
    settings: &[Setting],
) -> miette::Result<NamedScenario> {
    let (scenario, warnings) = parse_with(parse, name, scenario_text(name)?, settings)?;
    // Built-in scenarios use unsafe timeouts on purpose.
    if Path::new(name).exists() || !settings.is_empty() {
        warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    }
    Ok(NamedScenario { source: name.to_owned(), scenario })
}

/// The text of a file, or of a name in the catalogue.
pub fn scenario_text(name: &str) -> miette::Result<String> {
    if Path::new(name).exists() {
        return read_text(Path::new(name));
    }
    let entry = scenarios::catalogue().iter().find(|entry| entry.name() == name || entry.path == name);
    Ok(entry.ok_or_else(|| no_such_scenario(name))?.text.to_owned())
}

/// The scenario with these settings, and its warnings.
pub fn parse_with(
    parse: fn(&str, &str) -> Result<Spec, ScenarioError>,
    name: &str,
    mut text: String,
    settings: &[Setting],
) -> miette::Result<(Spec, Vec<ScenarioError>)> {
    let mut shown = name.to_owned();
    for setting in settings {
        text = setting.apply(&shown, &text)?;
        shown = format!("{name} with --set");
    }
    let scenario = parse(&shown, &text).map_err(suggest_key)?;
    if let Some(application) = scenario.applications.first() {
        let help = "run it from `cargo test` with trial::Simulation; see docs/own-code.md";
        return Err(miette!(help = help, "{shown} needs the code of application {}", application.name));
    }
    let warnings = scenario.config_warnings(&shown, &text);
    Ok((scenario, warnings))
}

/// Verdicts show the title of an invariant, so users copy that into `[expect]`.
fn suggest_key(error: ScenarioError) -> miette::Report {
    let message = error.to_string();
    let is_meant = |key: &&&str| message.contains(&format!("no invariant \"{}\"", reports::title(key)));
    match scenarios::INVARIANTS.iter().find(is_meant) {
        Some(key) => miette!(help = format!("that is its title; write its key, \"{key}\""), "{message}"),
        None => error.into(),
    }
}

/// Offers the nearest name, and the others of its theme.
fn no_such_scenario(text: &str) -> miette::Report {
    let likeness = |name: &str| strsim::normalized_damerau_levenshtein(text, name);
    let nearest = scenarios::catalogue().iter().max_by(|a, b| likeness(a.name()).total_cmp(&likeness(b.name())));
    // If the text starts with a theme, offer the scenarios of that theme.
    let theme = |entry: &ScenarioFile| entry.path.split('/').next().unwrap_or_default();
    let named = text.split('/').next().unwrap_or_default();
    let of = scenarios::catalogue()
        .iter()
        .map(theme)
        .find(|theme| *theme == named)
        .or(nearest.map(theme))
        .unwrap_or_default();
    let names: Vec<&str> =
        scenarios::catalogue().iter().filter(|entry| theme(entry) == of).map(|entry| entry.name()).collect();
    let meant = nearest.map_or(String::new(), |entry| format!("did you mean {}?", entry.name()));
    miette!(
        help = format!("{meant}\nScenarios in {of}:\n  {}\n`trial scenarios` lists all of them", names.join("\n  ")),
        "cannot read {text}: no such file or built-in scenario"
    )
}

/// The named scenario, or three brokers.
pub fn served_scenario(name: Option<&str>, settings: &[Setting]) -> miette::Result<NamedScenario> {
    if let Some(name) = name {
        return read_served_scenario(name, settings);
    }
    let text = settings.iter().try_fold(PLAIN.to_owned(), |text, setting| setting.apply("the cluster", &text))?;
    Ok(NamedScenario { source: "the cluster".into(), scenario: Spec::parse_ground("the cluster", &text)? })
}
