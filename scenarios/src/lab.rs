//! Labs: exercises in which a student writes a program, which `trial lab grade` runs stage by stage.
//!
//! ```text
//! lab.toml              the title, what the lab runs on, and its stages
//! README.md             the instructions
//! starters/LANGUAGE/    the files that a student begins with
//! tests/                files that are written into the student's folder before each grading
//! solutions/            never read here, so they reach neither the program nor a student
//! ```
//! The folders of `scenarios/labs` are carried inside the program. `docs/labs.md` describes the format.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use miette::Diagnostic;
use serde::Deserialize;
use serde::de::IgnoredAny;
use thiserror::Error;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::document::Document;
use crate::error::{Mistake, ScenarioError};
use crate::parse::{Step, locate, parse_tree};
use crate::words::Span;

/// The path below `scenarios/labs` and the contents of each file of the built-in labs.
const BUILT_IN: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/labs.rs"));
const FILE: &str = "lab.toml";
const INSTRUCTIONS: &str = "README.md";
/// What a teacher's own builds and runs leave in a starter. `build.rs` has the same list.
const LEFTOVERS: [&str; 6] = ["target", "runs", "node_modules", "__pycache__", ".venv", ".git"];
/// Also ends a loop of symbolic links.
const FILES_MAX: usize = 2_000;
/// The keys of a test file that the grader or the student decides.
const NOT_FOR_A_STAGE: [&str; 5] = ["command", "services", "seed", "seeds", "explore"];

/// The contents of files, by their paths. A path has `/` between its parts.
pub type Files = BTreeMap<String, Vec<u8>>;

/// One lab, as its folder has it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Lab {
    /// The folder's name: `01-producer`.
    #[serde(skip)]
    pub id: String,
    /// The lab's heading.
    pub title: String,
    /// What runs the student's program.
    pub runs_on: RunsOn,
    /// The student's page, in Markdown.
    #[serde(skip)]
    pub instructions: String,
    /// In the order in which they are graded. There is at least one.
    pub stages: Vec<Stage>,
    test: Option<IgnoredAny>,
    /// How errors call `lab.toml`, and its text.
    #[serde(skip)]
    source: (String, String),
    #[serde(skip)]
    files: Files,
}

/// What runs the student's program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunsOn {
    /// `trial test`, for a program in any language.
    Test,
    /// The lab's `tests/grade.rs`, for a crate in Rust.
    Simulation,
}

/// One step of a lab, usually with more faults than the one before it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Stage {
    /// Letters, digits, `-` and `_`.
    pub name: String,
    /// What the program must achieve, in a sentence.
    pub goal: String,
    /// What a student is told after a failure.
    #[serde(default)]
    pub hints: Vec<String>,
    /// How many seeds are graded by default.
    #[serde(default = "one")]
    pub seeds: u64,
    /// The real time after which the program counts as hanging. The grader has a default.
    pub time_limit: Option<Span>,
    test: Option<IgnoredAny>,
}

/// Why a folder is no lab.
#[derive(Debug, Error, Diagnostic)]
#[non_exhaustive]
pub enum LabError {
    /// A file or a folder cannot be read.
    #[error("cannot read {}", .0.display())]
    Unreadable(PathBuf, #[source] io::Error),
    /// The folder, and a part that it lacks.
    #[error("{0} has no {1}")]
    #[diagnostic(help("a lab is a folder with lab.toml, README.md and starters/LANGUAGE, and its texts are UTF-8"))]
    Incomplete(String, &'static str),
    /// A mistake in `lab.toml`.
    #[error(transparent)]
    #[diagnostic(transparent)]
    Invalid(#[from] ScenarioError),
}

/// The built-in labs in order.
///
/// # Errors
/// Never for the files of this project: a test reads them all.
pub fn labs() -> Result<Vec<Lab>, LabError> {
    let mut folders: BTreeMap<&str, Files> = BTreeMap::new();
    for (path, contents) in BUILT_IN {
        if let Some((id, path)) = path.split_once('/') {
            folders.entry(id).or_default().insert(path.into(), contents.to_vec());
        }
    }
    folders.into_iter().map(|(id, files)| Lab::parse(id, &format!("labs/{id}"), files)).collect()
}

impl Lab {
    /// Reads a teacher's folder. The keys of its `test` tables are checked by the code that runs them.
    ///
    /// # Errors
    /// The first file that is missing or unreadable, or the first mistake in `lab.toml`.
    pub fn load(folder: &Path) -> Result<Lab, LabError> {
        let absolute = folder.canonicalize().map_err(|error| LabError::Unreadable(folder.into(), error))?;
        let mut files = Files::new();
        for part in [FILE, INSTRUCTIONS, "starters", "tests"].into_iter().filter(|part| folder.join(part).exists()) {
            read_into(&mut files, folder, part)?;
        }
        Lab::parse(&absolute.file_name().unwrap_or_default().to_string_lossy(), &folder.to_string_lossy(), files)
    }

    fn parse(id: &str, folder: &str, files: Files) -> Result<Lab, LabError> {
        let lacks = |part| LabError::Incomplete(folder.into(), part);
        let text_of = |name: &'static str| {
            let text = files.get(name).and_then(|bytes| str::from_utf8(bytes).ok());
            text.map(String::from).ok_or_else(|| lacks(name))
        };
        let (name, text) = (format!("{}/{FILE}", folder.trim_end_matches('/')), text_of(FILE)?);
        let read: Lab = Document::new(&name, &text).read()?;
        let tree = parse_tree(&name, &text)?;
        if let Some((path, mistake)) = read.first_mistake(tree.get_ref()) {
            return Err(ScenarioError::new(&name, &text, locate(tree.get_ref(), &path), mistake).into());
        }
        let instructions = text_of(INSTRUCTIONS)?;
        let lab = Lab { id: id.into(), instructions, source: (name.clone(), text.clone()), files, ..read };
        match lab.runs_on {
            _ if lab.languages().is_empty() => Err(lacks("starter")),
            RunsOn::Simulation if !lab.files.contains_key("tests/grade.rs") => Err(lacks("tests/grade.rs")),
            RunsOn::Simulation | RunsOn::Test => Ok(lab),
        }
    }

    /// The number with which its id begins.
    pub fn number(&self) -> Option<u32> {
        self.id.split('-').next()?.parse().ok()
    }

    /// The names of its starters, in alphabetical order.
    pub fn languages(&self) -> Vec<&str> {
        let folders = self.files.keys().filter_map(|path| path.strip_prefix("starters/")?.split_once('/'));
        let mut languages: Vec<&str> = folders.map(|(language, _)| language).collect();
        languages.dedup();
        languages
    }

    /// The files that a student begins with, and the instructions. None if there is no starter in this language.
    pub fn starter(&self, language: &str) -> Option<Files> {
        let mut files = self.below(&format!("starters/{language}/"));
        files.insert(INSTRUCTIONS.into(), self.instructions.clone().into_bytes());
        self.languages().contains(&language).then_some(files)
    }

    /// The files of its folder `tests`.
    pub fn tests(&self) -> Files {
        self.below("tests/")
    }

    /// The options of `trial test` for the stage with this index: the keys of the table `test`, and over them those of
    /// the stage's own. Its `command` is a placeholder for the student's.
    ///
    /// # Errors
    /// None for a lab that was read.
    pub fn test_of(&self, stage: usize) -> Result<Document<'_>, ScenarioError> {
        let (name, text) = &self.source;
        let tree = parse_tree(name, text)?;
        let mut merged = DeTable::new();
        for (key, value) in test_tables(tree.get_ref(), stage).flat_map(|(_, table)| table.iter()) {
            merged.insert(key.clone(), value.clone());
        }
        merged.insert(Spanned::new(0..0, "command".into()), Spanned::new(0..0, DeValue::String("false".into())));
        let span = locate(tree.get_ref(), &["stages".into(), stage.into()]);
        Ok(Document::of_table(name, text, Spanned::new(span, merged)))
    }

    fn below(&self, prefix: &str) -> Files {
        let inside = |(path, bytes): (&String, &Vec<u8>)| Some((path.strip_prefix(prefix)?.to_owned(), bytes.clone()));
        self.files.iter().filter_map(inside).collect()
    }

    /// What makes no sense, and where it is.
    fn first_mistake(&self, tree: &DeTable<'_>) -> Option<(Vec<Step>, Mistake)> {
        if self.stages.is_empty() {
            return Some((vec!["stages".into()], Mistake::new("the lab has no stage", "add a table [[stages]]")));
        }
        for (index, stage) in self.stages.iter().enumerate() {
            let refuse = |key: &str, message: &str, help: &str| {
                Some((vec![Step::from("stages"), index.into(), key.into()], Mistake::new(message, help)))
            };
            // The name is also that of a folder, which the grader empties.
            let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
            if stage.name.is_empty() || stage.name.starts_with('-') || !stage.name.chars().all(is_allowed) {
                return refuse("name", "invalid name", "use letters, digits, - and _, such as no-faults");
            }
            if self.stages[..index].iter().any(|earlier| earlier.name == stage.name) {
                return refuse("name", "an earlier stage has this name", "rename one of them");
            }
            if stage.seeds == 0 {
                return refuse("seeds", "a stage without seeds cannot fail", "write 1 or more");
            }
            if stage.time_limit.is_some_and(|limit| limit.0.is_zero()) {
                return refuse("time_limit", "no program can pass in this time", "write a time such as \"2min\"");
            }
            let has_test = self.test.is_some() || stage.test.is_some();
            match (self.runs_on, test_tables(tree, index).next()) {
                (RunsOn::Test, None) => {
                    return refuse("test", "the stage has nothing to run", "add a table [stages.test]");
                }
                (RunsOn::Simulation, _) if has_test => {
                    return refuse("test", "only a lab that runs on \"test\" has a table `test`", "remove that table");
                }
                (RunsOn::Test | RunsOn::Simulation, _) => {}
            }
            for (mut path, table) in test_tables(tree, index) {
                if let Some(key) = NOT_FOR_A_STAGE.into_iter().find(|key| table.contains_key(*key)) {
                    path.push(Step::Name(key.into()));
                    let help = "remove it: the student gives the command, and a stage has its own key `seeds`";
                    return Some((path, Mistake::new(format!("a lab's test cannot have `{key}`"), help)));
                }
            }
        }
        None
    }
}

/// The table `test` of the lab and then that of a stage, if they exist, each with its path.
fn test_tables<'a, 'text>(
    tree: &'a DeTable<'text>,
    stage: usize,
) -> impl Iterator<Item = (Vec<Step>, &'a DeTable<'text>)> {
    let own = tree.get("stages").and_then(|stages| stages.get_ref().get(stage)?.get_ref().get("test"));
    let both =
        [(vec![Step::from("test")], tree.get("test")), (vec!["stages".into(), stage.into(), "test".into()], own)];
    both.into_iter().filter_map(|(path, value)| Some((path, value?.get_ref().as_table()?)))
}

/// Adds a file, or all that a folder has.
#[allow(clippy::disallowed_methods, reason = "a teacher's lab is real files")]
fn read_into(files: &mut Files, root: &Path, part: &str) -> Result<(), LabError> {
    let path = root.join(part);
    let unreadable = |error| LabError::Unreadable(path.clone(), error);
    if FILES_MAX <= files.len() {
        return Err(unreadable(io::Error::other(format!("a lab has at most {FILES_MAX} files"))));
    }
    if !path.is_dir() {
        files.insert(part.into(), std::fs::read(&path).map_err(unreadable)?);
        return Ok(());
    }
    for entry in path.read_dir().map_err(unreadable)? {
        let name = entry.map_err(unreadable)?.file_name().to_string_lossy().into_owned();
        if !LEFTOVERS.contains(&name.as_str()) {
            read_into(files, root, &format!("{part}/{name}"))?;
        }
    }
    Ok(())
}

fn one() -> u64 {
    1
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "title = 'A lab'\nruns_on = 'test'\n[test]\nfor = '5s'\nfeed = 'a: 1/s'\n\
                        [[stages]]\nname = 'one'\ngoal = 'Work.'\n\
                        [[stages]]\nname = 'two'\ngoal = 'Survive.'\nseeds = 2\ntest.for = '9s'\n";

    fn parse(text: &str) -> Result<Lab, LabError> {
        let files = [(FILE, text), (INSTRUCTIONS, "# A lab"), ("starters/sh/program", "")];
        Lab::parse("mine", "mine", files.into_iter().map(|(path, text)| (path.into(), text.into())).collect())
    }

    #[test]
    fn a_built_in_lab_equals_its_folder_and_its_page_names_each_stage() {
        let all = labs().unwrap();
        assert!(4 <= all.len());
        for lab in all {
            let loaded = Lab::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("labs").join(&lab.id)).unwrap();
            assert!(lab.files == loaded.files && lab.number().is_some(), "{}", lab.id);
            for Stage { name, hints, .. } in &lab.stages {
                assert!(lab.instructions.contains(name) && !hints.is_empty(), "{name} of {}", lab.id);
            }
        }
    }

    #[test]
    fn the_keys_of_a_stage_replace_those_of_the_lab() {
        let lab = parse(GOOD).unwrap();
        for (stage, lasts) in [(0, "5s"), (1, "9s")] {
            let table: BTreeMap<String, String> = lab.test_of(stage).unwrap().read().unwrap();
            assert_eq!([&table["for"], &table["feed"]], [lasts, "a: 1/s"]);
        }
    }

    #[test]
    fn a_mistake_is_reported_with_its_line() {
        for (good, bad, expected) in [
            ("goal = 'Work.'", "gaol = 'Work.'", "mine/lab.toml:8:1: unknown key `gaol`"),
            ("'two'", "'one'", "mine/lab.toml:10:8: an earlier stage has this name"),
            ("'two'", "'../two'", "mine/lab.toml:10:8: invalid name"),
            ("seeds = 2", "seeds = 0", "mine/lab.toml:12:9: a stage without seeds cannot fail"),
            ("test.for", "test.seeds", "mine/lab.toml:13:6: a lab's test cannot have `seeds`"),
            ("[test]\nfor = '5s'\nfeed = 'a: 1/s'\n", "", "mine/lab.toml:3:1: the stage has nothing to run"),
        ] {
            assert_eq!(parse(&GOOD.replace(good, bad)).unwrap_err().to_string(), expected);
        }
    }
}
