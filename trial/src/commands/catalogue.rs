//! `trial scenarios`, `invariants` and `schema`: lists of what is built in.

use clap::Args;
use miette::miette;
use model::text::counted;
use scenarios::{INVARIANTS, catalogue};

use super::{Exit, print, program};

#[derive(Args)]
pub(crate) struct Arguments {
    /// List only the scenarios whose name, title or explanation contains all of these words
    #[arg(value_name = "WORDS")]
    words: Vec<String>,
}

pub(crate) fn scenarios(arguments: &Arguments) -> miette::Result<Exit> {
    let words: Vec<String> = arguments.words.iter().flat_map(|words| words.split_whitespace()).map(plain).collect();
    let mut found: Vec<(&str, Vec<(&str, String)>)> = Vec::new();
    for entry in catalogue() {
        let scenario = entry.spec()?;
        let about = plain(&format!("{} {} {}", entry.path, scenario.title, scenario.teaches));
        if !words.iter().all(|word| about.contains(word)) {
            continue;
        }
        let theme = entry.path.split('/').next().unwrap_or_default();
        let line = (entry.name(), scenario.base.title);
        match found.iter_mut().find(|(known, _)| *known == theme) {
            Some((_, lines)) => lines.push(line),
            None => found.push((theme, vec![line])),
        }
    }
    let program = program();
    if found.is_empty() {
        let help = format!("try fewer or shorter words; {program} scenarios lists all of them");
        return Err(miette!(help = help, "no scenario matches \"{}\"", arguments.words.join(" ")));
    }
    for (theme, lines) in &found {
        print(&format!("{theme}\n"));
        lines.iter().for_each(|(name, title)| print(&format!("  {name}\n      {title}\n")));
    }
    let count: usize = found.iter().map(|(_, lines)| lines.len()).sum();
    let count = counted(count, "scenario");
    print(&format!("\n{count}; {program} run NAME runs one. For a guided course: {program} lesson\n"));
    Ok(Exit::AsExpected)
}

pub(crate) fn invariants() -> miette::Result<Exit> {
    let width = INVARIANTS.iter().map(|key| reports::title(key).len()).max().unwrap_or_default();
    print(&format!("{:width$}  key, for [expect] and in JSON\n", "title"));
    INVARIANTS.iter().for_each(|key| print(&format!("{:width$}  \"{key}\"\n", reports::title(key))));
    Ok(Exit::AsExpected)
}

pub(crate) fn schema() -> miette::Result<Exit> {
    print(&format!("{:#}\n", scenarios::schema()));
    Ok(Exit::AsExpected)
}

/// Without case and hyphens: "In-sync" is found as "in sync", too.
fn plain(text: &str) -> String {
    text.to_lowercase().replace(['-', '_'], " ")
}
