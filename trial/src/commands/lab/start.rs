//! `trial lab start`: writes a starter into a student's folder.

use std::path::{Path, PathBuf};

use clap::Args;
use miette::{bail, miette};
use scenarios::internal::RunsOn;
use trial::quoted;

use super::{find, folder};
use crate::commands::new::{Source, complete_starter};
use crate::commands::test::program_from_any_folder;
use crate::commands::{Exit, print, write_file};

const IGNORED: &str = "/.venv\n/runs\n/target\n__pycache__\n";

#[derive(Args)]
pub(super) struct Arguments {
    /// The number of a lab, or the folder of a teacher's lab
    #[arg(value_name = "LAB")]
    lab: String,
    /// The folder for your solution. No file in it is overwritten
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,
    /// The starter's language, such as python or go [default: python, or the lab's only one]
    #[arg(long, value_name = "NAME")]
    language: Option<String>,
    #[command(flatten)]
    source: Source,
}

pub(super) fn start(arguments: &Arguments) -> miette::Result<Exit> {
    let (lab, reference) = find(&arguments.lab, Path::new(""))?;
    let languages = lab.languages();
    let default = if languages.contains(&"python") { "python" } else { languages[0] };
    let language = arguments.language.as_deref().unwrap_or(default);
    let mut files = lab.starter(language).ok_or_else(|| {
        miette!(help = format!("choose from: {}", languages.join(", ")), "the lab has no starter in {language}")
    })?;
    if lab.runs_on == RunsOn::Simulation {
        complete_starter(&mut files, &arguments.source)?;
    }
    let own = files.entry(folder::FILE.into()).or_default();
    *own = folder::with_lab(&reference, own);
    files.entry(".gitignore".into()).or_insert_with(|| IGNORED.into());

    let mut paths = files.keys().map(|name| arguments.folder.join(name));
    if let Some(existing) = paths.find(|path| path.symlink_metadata().is_ok()) {
        bail!(help = "choose a new folder; nothing was written", "{} already exists", existing.display());
    }
    files.iter().try_for_each(|(name, contents)| write_file(&arguments.folder.join(name), contents))?;
    let shown = quoted(arguments.folder.display());
    print(&format!(
        "Wrote the {language} starter of \"{}\" into {shown}.\n\nRead its README.md, and then:\n  \
         cd {shown} && {} lab grade\n",
        lab.title,
        program_from_any_folder()
    ));
    Ok(Exit::AsExpected)
}
