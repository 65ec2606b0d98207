//! Finds the `trial` binary, and runs it.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::OnceLock;

use crate::install::Installer;
use crate::overrides;
use crate::process::{self, say};

/// The first release with all flags and JSON keys that this crate uses. Earlier ones all call themselves 0.1.0.
const VERSION_MIN: Version = [0, 1, 4];

type Version = [u64; 3];

#[derive(Debug)]
pub(crate) struct Binary {
    path: PathBuf,
    version: Version,
}

/// What `trial` has printed, and how it has ended.
pub(crate) struct Ended {
    pub(crate) status: ExitStatus,
    pub(crate) stdout: String,
    stderr: String,
}

impl Binary {
    /// The threads of a test program search, and build, only once.
    pub(crate) fn get() -> Result<&'static Binary, String> {
        static FOUND: OnceLock<Result<Binary, String>> = OnceLock::new();
        let find = || {
            let (named, path) = (std::env::var_os("TRIAL_BINARY"), std::env::var_os("PATH").unwrap_or_default());
            match Binary::search(named.as_deref(), &path)? {
                Some(binary) => Ok(binary),
                None => Binary::at(&Installer::of_this_crate()?.install()?),
            }
        };
        FOUND.get_or_init(find).as_ref().map_err(String::clone)
    }

    fn search(named: Option<&OsStr>, path: &OsStr) -> Result<Option<Binary>, String> {
        if let Some(named) = named.filter(|named| !named.is_empty()) {
            let binary = Binary::at(named.as_ref()).map_err(|error| format!("invalid TRIAL_BINARY: {error}"))?;
            return binary.unless_too_old("set TRIAL_BINARY to a newer one, or unset it").map(Some);
        }
        // Python's Twisted installs a test runner of the same name.
        let found = std::env::split_paths(path).filter_map(|folder| Binary::at(&folder.join("trial")).ok());
        let mut too_old = None;
        for binary in found {
            match binary.unless_too_old("update it, or take it out of the PATH so that this crate builds its own") {
                Ok(binary) => return Ok(Some(binary)),
                Err(error) => too_old = too_old.or(Some(error)),
            }
        }
        too_old.map_or(Ok(None), Err)
    }

    fn at(path: &Path) -> Result<Binary, String> {
        let cannot_run = |error| format!("cannot run {}: {error}", path.display());
        let path = std::path::absolute(path).map_err(cannot_run)?;
        let output = Command::new(&path).arg("--version").stdin(Stdio::null()).output().map_err(cannot_run)?;
        let printed = String::from_utf8_lossy(&output.stdout);
        match printed.strip_prefix("trial ").and_then(parse_version).filter(|_| output.status.success()) {
            Some(version) => Ok(Binary { path, version }),
            None => {
                let first = printed.lines().next().unwrap_or_default();
                Err(format!("{} is not the simulator `trial`: --version prints {first:?}", path.display()))
            }
        }
    }

    fn unless_too_old(self, remedy: &str) -> Result<Binary, String> {
        if VERSION_MIN <= self.version {
            return Ok(self);
        }
        let (path, version, needed) = (self.path.display(), dotted(self.version), dotted(VERSION_MIN));
        Err(format!("{path} is trial {version}, which is too old: this crate needs {needed} or later; {remedy}"))
    }

    pub(crate) fn run(&self, arguments: &[OsString]) -> Result<Ended, String> {
        let mut command = Command::new(&self.path);
        // With `CARGO`, the commands that `trial` prints would begin with `cargo run --`.
        overrides::VARIABLES.iter().chain(&["CARGO"]).for_each(|name| _ = command.env_remove(name));
        let output = process::output(command.args(arguments));
        let output = output.map_err(|error| format!("cannot run {}: {error}", self.path.display()))?;
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        Ok(Ended { status: output.status, stdout, stderr })
    }

    /// Explains a command that has ended without a verdict.
    pub(crate) fn no_verdict(&self, ended: &Ended) -> String {
        let (path, Ended { status, stdout, stderr }) = (self.path.display(), ended);
        let mut text = format!("{path} gave no verdict, and ended with {status}\n{stderr}{stdout}");
        if let Some(own) = parse_version(env!("CARGO_PKG_VERSION")).filter(|own| self.version < *own) {
            let (version, own) = (dotted(self.version), dotted(own));
            text += &format!("It is trial {version}. If it is too old for an option of this test, update it to {own}.");
        }
        text
    }
}

impl Ended {
    /// Passes on the warnings of a command that has a verdict, such as why it ran in real time.
    pub(crate) fn warn(&self) {
        self.stderr.lines().for_each(say);
    }
}

fn parse_version(text: &str) -> Option<Version> {
    let numbers = text.split([' ', '\n', '-', '+']).next()?.split('.').map(|number| number.parse().ok());
    numbers.collect::<Option<Vec<u64>>>()?.try_into().ok()
}

fn dotted([major, minor, patch]: Version) -> String {
    format!("{major}.{minor}.{patch}")
}
