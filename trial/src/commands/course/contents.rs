//! The pages of a course, in order: the built-in ones, and those of a teacher's folders.

use std::path::{Path, PathBuf};

use miette::{IntoDiagnostic, WrapErr, bail, miette};
use scenarios::internal::{Lab, Puzzle, Source, Unit, labs, puzzles, units};

use crate::commands::{lab, read_scenario, read_text};

const LAB: &str = "lab.toml";
const LESSON: &str = "lesson.toml";
const PUZZLE: &str = "puzzle.toml";
const SCENARIO: &str = "scenario.toml";

pub(super) enum Content {
    Lesson(Box<Unit>),
    Puzzle(Box<Puzzle>),
    Lab(Box<Lab>),
}

pub(super) struct Page {
    /// A letter or number, or the name of its folder. It is safe in a URL and as a file name.
    pub(super) id: String,
    /// The heading under which the index lists it.
    pub(super) part: String,
    pub(super) content: Content,
    /// Where a teacher has it.
    pub(super) folder: Option<PathBuf>,
}

impl Page {
    pub(super) fn title(&self) -> &str {
        match &self.content {
            Content::Lesson(lesson) => &lesson.title,
            Content::Puzzle(puzzle) => &puzzle.title,
            Content::Lab(lab) => &lab.title,
        }
    }

    pub(super) fn file(&self) -> String {
        format!("lesson-{}.html", self.id)
    }

    /// What `trial lesson` takes for it.
    pub(super) fn argument(&self) -> String {
        self.folder.as_ref().map_or_else(|| self.id.clone(), |folder| folder.display().to_string())
    }
}

pub(super) struct Course {
    pub(super) pages: Vec<Page>,
}

impl Course {
    pub(super) fn built_in() -> miette::Result<Course> {
        let page = |id: String, part: &str, content| Page { id, part: part.into(), content, folder: None };
        let lessons = units()?.into_iter().map(|lesson| {
            let is_numbered = lesson.id.parse::<u8>().is_ok();
            let part = if is_numbered { "What you can rely on" } else { "How a replicated log works" };
            page(lesson.id.clone(), part, Content::Lesson(Box::new(lesson)))
        });
        let puzzles = puzzles()?.into_iter().map(|(id, puzzle)| page(id, "Puzzles", Content::Puzzle(Box::new(puzzle))));
        let labs = labs()?
            .into_iter()
            .zip(1..)
            .map(|(lab, number)| page(format!("L{number}"), "Labs", Content::Lab(Box::new(lab))));
        Ok(Course { pages: lessons.chain(puzzles).chain(labs).collect() })
    }

    /// The places of the pages that an argument names: a page of the course, or else a folder, whose pages are added.
    pub(super) fn select(&mut self, argument: &str) -> miette::Result<Vec<usize>> {
        let id = argument.parse::<usize>().map_or_else(|_| argument.to_uppercase(), |number| number.to_string());
        let built_in = self.pages.iter().enumerate().filter(|(_, page)| page.folder.is_none());
        let known = Vec::from_iter(built_in.filter(|(_, page)| id == "ALL" || page.id == id).map(|(place, _)| place));
        if !known.is_empty() {
            return Ok(known);
        }
        let (path, first) = (Path::new(argument), self.pages.len());
        let folder = match path.parent() {
            _ if path.is_dir() => path,
            Some(parent) if path.is_file() && [LESSON, PUZZLE, LAB].iter().any(|name| path.ends_with(name)) => {
                if parent.as_os_str().is_empty() { Path::new(".") } else { parent }
            }
            _ => bail!(help = self.titles(), "there is no lesson {argument}, and no folder with that name"),
        };
        for page in read_folder(folder)? {
            if let Some(other) = self.pages.iter().find(|other| other.id.eq_ignore_ascii_case(&page.id)) {
                let (own, other) = (page.argument(), other.argument());
                bail!(help = "rename the folder", "{own} and lesson {other} would both be the page {}", page.file());
            }
            self.pages.push(page);
        }
        Ok((first..self.pages.len()).collect())
    }

    /// Each heading with its pages.
    pub(super) fn parts(&self) -> impl Iterator<Item = (&str, &[Page])> {
        self.pages.chunk_by(|one, next| one.part == next.part).map(|pages| (pages[0].part.as_str(), pages))
    }

    pub(super) fn titles(&self) -> String {
        let parts = self.parts().map(|(heading, pages)| {
            let line = |page: &Page| format!("\n{:>4}  {}", page.argument(), page.title());
            format!("{heading}{}", String::from_iter(pages.iter().map(line)))
        });
        Vec::from_iter(parts).join("\n")
    }
}

/// The page of this folder, or else those of the folders in it, by name.
#[allow(clippy::disallowed_methods, reason = "it reads a teacher's folder")]
fn read_folder(folder: &Path) -> miette::Result<Vec<Page>> {
    if let Some(page) = read_page(folder, "More lessons")? {
        return Ok(vec![page]);
    }
    let entries = std::fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let mut folders: Vec<PathBuf> =
        entries.into_diagnostic().wrap_err_with(|| format!("cannot read {}", folder.display()))?;
    folders.sort();
    let (part, mut pages) = (name_of(folder)?, Vec::new());
    for own in folders.iter().filter(|path| path.is_dir()) {
        pages.extend(read_page(own, &part)?);
    }
    if pages.is_empty() {
        let help = format!("a lesson's folder has {LESSON} and {SCENARIO}; see docs/teaching.md");
        bail!(help = help, "{} has no {LESSON}, {PUZZLE} or {LAB}, and neither have its folders", folder.display());
    }
    Ok(pages)
}

fn read_page(folder: &Path, part: &str) -> miette::Result<Option<Page>> {
    let has = |name: &str| folder.join(name).exists();
    let read = |name: &str| {
        let path = folder.join(name);
        read_text(&path).map(|text| Source::new(path.display().to_string(), text))
    };
    let scenario = || {
        let source = read(SCENARIO)?;
        read_scenario(&source.name).map(|_| source)
    };
    let found = Vec::from_iter([LESSON, PUZZLE, LAB].into_iter().filter(|name| has(name)));
    let id = name_of(folder)?.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_', "-");
    let content = match found[..] {
        [] => return Ok(None),
        [one, other, ..] => bail!(help = "give each a folder", "{} has both {one} and {other}", folder.display()),
        [LAB] => Content::Lab(Box::new(lab::checked(Lab::load(folder)?)?)),
        [LESSON] => {
            let mut lesson = Unit::parse(read(LESSON)?, scenario()?)?;
            lesson.id.clone_from(&id);
            Content::Lesson(Box::new(lesson))
        }
        [_] => {
            let own = has(SCENARIO).then(scenario).transpose()?;
            Content::Puzzle(Box::new(Puzzle::parse(read(PUZZLE)?, own.map(|source| source.text))?))
        }
    };
    Ok(Some(Page { id, part: part.into(), content, folder: Some(folder.into()) }))
}

/// Also of a path such as `.`.
fn name_of(folder: &Path) -> miette::Result<String> {
    let whole =
        folder.canonicalize().into_diagnostic().wrap_err_with(|| format!("cannot read {}", folder.display()))?;
    let name = whole.file_name().ok_or_else(|| miette!("{} is not a folder of lessons", folder.display()))?;
    Ok(name.to_string_lossy().into_owned())
}
