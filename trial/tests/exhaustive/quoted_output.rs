//! The output that the manual quotes is what the commands print. Numbers change with each build, so they are ignored.

use std::path::Path;

use crate::debugging::trial;

/// The contents of the page's code blocks in this language.
fn blocks(page: &str, language: &str) -> Vec<String> {
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(page)).unwrap();
    text.split(&format!("```{language}\n")).skip(1).map(|rest| rest.split("```").next().unwrap().into()).collect()
}

fn words(line: &str) -> String {
    let is_word = |word: &&str| word.contains(char::is_alphabetic) && !word.contains(char::is_numeric);
    line.split_whitespace().filter(is_word).collect::<Vec<_>>().join(" ")
}

pub(crate) fn assert_quoted(page: &str, block: usize, output: &str) {
    for quoted in blocks(page, "text")[block].lines() {
        assert!(words(output).contains(&words(quoted)), "docs/{page} quotes {quoted:?}, but the output is:\n{output}");
    }
}

#[test]
fn explore_and_why() {
    let home = tempfile::tempdir().unwrap();
    assert_quoted("debugging.md", 0, &trial(home.path(), "explore one-produce --depth 1", 0).0);
    trial(home.path(), "run one-election --plant leader-without-new-epoch --report runs", 1);
    assert_quoted("debugging.md", 1, &trial(home.path(), "why runs/one-election-1", 0).0);
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the reader's files")]
fn the_first_scenario_and_the_first_history() {
    let home = tempfile::tempdir().unwrap();
    let scenario = blocks("first-scenario.md", "toml").concat().replace(r#"acks = "all""#, r#"acks = "1""#);
    std::fs::write(home.path().join("first.toml"), scenario).unwrap();
    assert_quoted("first-scenario.md", 0, &trial(home.path(), "run first.toml --seeds 20", 0).0);
    std::fs::write(home.path().join("history.jsonl"), &blocks("histories.md", "json")[0]).unwrap();
    assert_quoted("histories.md", 0, &trial(home.path(), "check history.jsonl", 1).0);
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the reader's files")]
fn every_recipe_runs_as_expected() {
    let (home, recipes) = (tempfile::tempdir().unwrap(), blocks("recipes.md", "toml"));
    assert!(!recipes.is_empty());
    for recipe in recipes {
        std::fs::write(home.path().join("recipe.toml"), recipe).unwrap();
        trial(home.path(), "run recipe.toml", 0);
    }
}
