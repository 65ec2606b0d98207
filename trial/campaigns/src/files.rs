//! The files that commands and campaigns write: the report of a run, and the state that a campaign resumes from.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use evidence::History;
use miette::{IntoDiagnostic, WrapErr};
use reports::internal::{Wire, run_page_with};
use reports::{Finding, Run};
use runner::Finished;
use runner::files::write_file;
use scenarios::Spec;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

use crate::saved::{Build, Manifest};

/// Reads a folder from a command line: a URL would be taken for a folder of that name.
pub fn folder(path: PathBuf) -> Result<PathBuf, String> {
    match path.to_string_lossy().split_once("://") {
        None => Ok(path),
        Some(("file", path)) => Err(format!("expected a folder, not a URL: write {path}")),
        Some(_) => {
            Err("expected a folder, not a URL: use a local folder, and copy it with the object store's own tool".into())
        }
    }
}

/// A run as a JSON object, with what it showed.
pub fn json(run: &Run, history: &History, findings: &[Finding]) -> serde_json::Value {
    let mut object = reports::json(run);
    object["findings"] = serde_json::json!(findings);
    object["records"] = reports::records_json(history);
    let service = reports::internal::Service::of(run, history);
    object["conclusion"] = serde_json::json!(reports::Conclusion::of_parts(run, history, findings, &service));
    object["service"] = serde_json::json!(service);
    object
}

/// The file of a run in its report's folder.
pub const RUN_FILE: &str = "run.jsonl";

const MESSAGES_FILE: &str = "messages.json";

pub(crate) const SCENARIO_FILE: &str = "scenario.toml";

/// A random scenario as it was generated. A folder with this file holds a failure.
pub(crate) const GENERATED_FILE: &str = "drawn.toml";

/// Writes everything about a run into `folder`, and says where its page is.
pub fn write_report(folder: &Path, finished: &Finished) -> miette::Result<PathBuf> {
    let Finished { scenario, run, history, .. } = finished;
    write_saved(folder, scenario, (run, history), &finished.wire(), &Manifest::of(run, Build::current()))
}

/// Whether the folder has a `scenario.toml` without the other files of a saved run or an exploration.
pub(crate) fn has_foreign_scenario(folder: &Path) -> bool {
    let is_ours = |name: &str| {
        [RUN_FILE, GENERATED_FILE].contains(&name) || name.starts_with("explore-") && name.ends_with(".jsonl")
    };
    folder.join(SCENARIO_FILE).exists()
        && !folder.read_dir().into_iter().flatten().flatten().any(|file| is_ours(&file.file_name().to_string_lossy()))
}

/// Keeps a file of the user under a free name. A refusal would lose the run, which is over.
pub(crate) fn write_scenario(folder: &Path, text: &str) -> miette::Result<()> {
    let file = folder.join(SCENARIO_FILE);
    let is_users = match crate::saved::SavedRun::find(&file) {
        Ok(Some(saved)) => saved.is_edited(),
        _ => has_foreign_scenario(folder),
    };
    if is_users {
        let mut backup = file.clone();
        while backup.exists() {
            backup.as_mut_os_string().push(".orig");
        }
        write_file(&backup, &runner::files::read_file(&file)?)?;
    }
    write_file(&file, text.as_bytes())
}

/// Like [`write_report`], from the parts that a saved run has.
pub fn write_run(folder: &Path, scenario: &Spec, run: &Run, history: &History) -> miette::Result<PathBuf> {
    write_saved(folder, scenario, (run, history), &Wire::default(), &Manifest::of(run, Build::current()))
}

/// The messages that were saved with this run. A page can do without them, so a missing or damaged file has none.
pub fn read_messages(folder: &Path, run: &Run) -> Wire {
    let bytes = runner::files::read_file(&folder.join(MESSAGES_FILE)).unwrap_or_default();
    let saved = serde_json::from_slice::<(String, Wire)>(&bytes).ok();
    saved.filter(|(digest, _)| *digest == run.digest).unwrap_or_default().1
}

/// Like [`write_run`], for a run that any build has made.
pub fn write_saved(
    folder: &Path,
    scenario: &Spec,
    (run, history): (&Run, &History),
    wire: &Wire,
    manifest: &Manifest,
) -> miette::Result<PathBuf> {
    let saved = serde_json::json!(manifest);
    let mut summary = json(run, history, &reports::findings(run, history));
    summary["saved"] = saved.clone();
    let page = folder.join("report.html");
    write_file(&page, run_page_with(scenario, (run, history), wire, &[]).as_bytes())?;
    write_scenario(folder, &manifest.scenario_file(scenario))?;
    write_file(&folder.join("run.txt"), reports::terminal(run, reports::View::Everything).as_bytes())?;
    write_file(&folder.join("run.json"), format!("{summary:#}\n").as_bytes())?;
    let (mut whole, mut operations) = (Vec::new(), Vec::new());
    reports::save(scenario, run, history, &mut whole).into_diagnostic()?;
    // The manifest becomes the last key of the first line.
    let end = whole.windows(2).position(|pair| pair == b"}\n").unwrap_or_else(|| unreachable!("a run has a head"));
    whole.splice(end..end, format!(",\"saved\":{saved}").into_bytes());
    write_file(&folder.join(RUN_FILE), &whole)?;
    history.write(&mut operations).into_diagnostic()?;
    write_file(&folder.join("history.jsonl"), &operations)?;
    if !wire.messages.is_empty() {
        write_file(&folder.join(MESSAGES_FILE), &serde_json::to_vec(&(&run.digest, wire)).into_diagnostic()?)?;
    }
    Ok(page)
}

/// A hash of this executable. Another build gives other runs, so a campaign cannot resume its results.
pub(crate) fn build_id() -> miette::Result<String> {
    let path = std::env::current_exe().into_diagnostic()?;
    #[allow(clippy::disallowed_methods, reason = "the program's own file")]
    let bytes =
        std::fs::read(&path).into_diagnostic().wrap_err("cannot read the trial executable to identify its build")?;
    Ok(format!("{:016x}", xxh3_64(&bytes)))
}

/// A file of JSON lines that a campaign appends to.
pub(crate) struct StateFile {
    path: PathBuf,
    pub(crate) file: File,
}

impl StateFile {
    pub(crate) fn open(path: PathBuf) -> miette::Result<StateFile> {
        #[allow(clippy::disallowed_methods, reason = "a campaign saves its progress")]
        let file = std::fs::OpenOptions::new().append(true).open(&path);
        let file = file.into_diagnostic().wrap_err_with(|| format!("cannot write {}", path.display()))?;
        Ok(StateFile { path, file })
    }

    pub(crate) fn append(&mut self, value: &impl Serialize) -> miette::Result<()> {
        self.write_line(&serde_json::to_string(value).into_diagnostic()?)
    }

    pub(crate) fn write_line(&mut self, line: &str) -> miette::Result<()> {
        let written = self.file.write_all(format!("{line}\n").as_bytes());
        written.into_diagnostic().wrap_err_with(|| format!("cannot write {}", self.path.display()))
    }
}
