//! Results between an object store and their working copy. Nothing can be appended to an object, so a fuzz works in a
//! folder as always, and what changes there is uploaded.
//!
//! Either way the state file is read first and written last: it never names a reduced failure whose files are missing.
#![allow(clippy::disallowed_methods, reason = "real files go to a real store, by the clock on the wall")]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use miette::{IntoDiagnostic, WrapErr, miette};
use model::sorted::SortedMap;
use runner::files::{read_file, write_file};

use super::bucket::Bucket;
use super::location::{Location, Url};
use super::state;

/// The work that is lost with a machine.
const UPLOAD_EVERY: Duration = Duration::from_secs(30);

/// Keeps a store up to date with its working copy.
pub(super) struct Mirror {
    bucket: Bucket,
    url: Url,
    /// Length and time of change that each file had when it was uploaded.
    uploaded: SortedMap<PathBuf, (u64, SystemTime)>,
    due: Instant,
}

impl Mirror {
    /// Brings what the store has of this fuzz to the working copy. None for a plain folder.
    pub(super) fn open(place: &Location) -> miette::Result<Option<Mirror>> {
        let Some(url) = place.url.clone() else { return Ok(None) };
        let bucket = Bucket::open(&url).and_then(|bucket| download(&bucket, &url).map(|_| bucket));
        let bucket = bucket.wrap_err_with(|| format!("cannot read {url}"))?;
        Ok(Some(Mirror { bucket, url, uploaded: SortedMap::new(), due: Instant::now() }))
    }

    pub(super) fn upload_if_due(&mut self) -> miette::Result<()> {
        if self.due <= Instant::now() { self.upload() } else { Ok(()) }
    }

    pub(super) fn upload(&mut self) -> miette::Result<()> {
        let copy = self.url.copy();
        let result = self.upload_changes(&copy);
        self.due = Instant::now() + UPLOAD_EVERY;
        result.wrap_err_with(|| format!("cannot write {}; the results are still in {}", self.url, copy.display()))
    }

    fn upload_changes(&mut self, copy: &Path) -> miette::Result<()> {
        let state = read_file(&state::file(copy))?;
        for name in state::files_of_failures(copy)? {
            let file = copy.join(&name);
            let version = file.metadata().and_then(|about| Ok((about.len(), about.modified()?))).into_diagnostic()?;
            if self.uploaded.get(&name) != Some(&version) {
                self.bucket.put(&self.url.join(&name.to_string_lossy()).key, read_file(&file)?)?;
                self.uploaded.insert(name, version);
            }
        }
        self.bucket.put(&self.url.join(state::FILE).key, state)
    }
}

/// The result folders of these locations. No shell expands `*` in a URL, so a URL includes the fuzzes right below it.
pub(super) fn gather(places: &[Location]) -> miette::Result<Vec<PathBuf>> {
    let mut folders = Vec::new();
    for place in places {
        match &place.url {
            Some(url) => folders.extend(download_all(url).wrap_err_with(|| format!("cannot read {url}"))?),
            None => folders.push(place.folder.clone()),
        }
    }
    Ok(folders)
}

fn download_all(url: &Url) -> miette::Result<Vec<PathBuf>> {
    let bucket = Bucket::open(url)?;
    let (_, below) = bucket.list(&url.key)?;
    let mut copies = Vec::new();
    for url in std::iter::once(url.clone()).chain(below.iter().map(|name| url.join(name))) {
        copies.extend(download(&bucket, &url)?);
    }
    if copies.is_empty() {
        let help = "give the --out URL of `trial fuzz`, or the parent of its shards";
        return Err(miette!(help = help, "it has no results of `trial fuzz`"));
    }
    Ok(copies)
}

/// The working copy; none if no fuzz is there.
fn download(bucket: &Bucket, url: &Url) -> miette::Result<Option<PathBuf>> {
    let (files, folders) = bucket.list(&url.key)?;
    if !files.iter().any(|name| name == state::FILE) {
        return Ok(None);
    }
    let (stored, file) = (bucket.get(&url.join(state::FILE).key)?, state::file(&url.copy()));
    let is_ahead = read_file(&file).is_ok_and(|own| stored.len() < own.len() && own.starts_with(&stored));
    if is_ahead || state::is_running(&file) {
        return Ok(Some(url.copy()));
    }
    for folder in folders.iter().map(|name| url.join(name)) {
        let (files, _) = bucket.list(&folder.key)?;
        if files.iter().any(|name| name == crate::files::GENERATED_FILE) {
            for file in files.iter().map(|name| folder.join(name)) {
                write_file(&file.copy(), &bucket.get(&file.key)?)?;
            }
        }
    }
    write_file(&file, &stored)?;
    Ok(Some(url.copy()))
}
