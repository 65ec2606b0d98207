//! One program of an application, and the test file that describes several to `trial test`.

use std::ffi::{OsStr, OsString};
use std::fmt::Write;
use std::path::Path;

use crate::syntax::{shell_word, toml_string};

/// One program of an application that has several. See [`Test::of_services`](crate::Test::of_services).
#[derive(Clone, Debug)]
#[must_use]
pub struct Service {
    name: String,
    command: Vec<OsString>,
    copies: u32,
    env: Vec<(String, OsString)>,
}

impl Service {
    /// Findings and faults use the name, as in `kill application shipping`.
    pub fn new(name: &str, program: impl AsRef<OsStr>) -> Service {
        Service { name: name.into(), command: vec![program.as_ref().into()], copies: 1, env: Vec::new() }
    }

    /// Adds arguments, which may have placeholders such as `{bootstrap}`.
    pub fn args(mut self, arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Service {
        self.command.extend(arguments.into_iter().map(|argument| argument.as_ref().into()));
        self
    }

    /// Sets a variable for this service only.
    pub fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Service {
        self.env.retain(|(known, _)| known != name);
        self.env.push((name.into(), value.as_ref().into()));
        self
    }

    /// Runs this many processes at once.
    pub fn copies(self, copies: u32) -> Service {
        Service { copies, ..self }
    }
}

/// `trial` starts commands and paths in the folder of a test file, which here is that of the results. So each command
/// first returns to `directory`, as it would run there without a file.
pub(crate) fn test_file(services: &[Service], directory: &Path) -> Result<String, String> {
    let string = |word: &OsStr| word.to_str().map(toml_string).ok_or_else(|| format!("{word:?} is not valid UTF-8"));
    let mut text = String::new();
    for Service { name, command, copies, env } in services {
        let start = ["sh".as_ref(), "-c".as_ref(), r#"cd "$0" && exec "$@""#.as_ref(), directory.as_os_str()];
        let words = start.into_iter().chain(command.iter().map(OsString::as_os_str));
        let (name, words) = (toml_string(name), words.map(string).collect::<Result<Vec<_>, _>>()?.join(", "));
        let _ = writeln!(text, "[[services]]\nname = {name}\ncommand = [{words}]\ncopies = {copies}");
        for (name, value) in env {
            let _ = writeln!(text, "env.{} = {}", toml_string(name), string(value)?);
        }
    }
    Ok(text)
}

/// The same for the value of a flag, if it has a command or a path.
pub(crate) fn in_directory(flag: &str, value: &str, directory: &Path) -> Option<String> {
    let there = |command: &str| format!("cd {} || exit 126; {command}", shell_word(directory.display()));
    match flag {
        "--setup" | "--check" => Some(there(value)),
        "--feed" => {
            let origins = [" from ", " run ", " like "].into_iter().filter_map(|word| Some((value.find(word)?, word)));
            let (at, word) = origins.min()?;
            let (head, rest) = value.split_at(at + word.len());
            match word {
                " from " => Some(format!("{head}{}", directory.join(rest.trim()).display())),
                " run " => Some(format!("{head}{}", there(rest))),
                _ => None,
            }
        }
        _ => None,
    }
}
