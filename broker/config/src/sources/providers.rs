//! Kafka's config providers (KIP-421), which keep secrets out of a node's file:
//!
//! ```text
//!  ${alias:VARIABLE}         EnvVarConfigProvider
//!  ${alias:/a/file:key}      FileConfigProvider, from a properties file
//!  ${alias:/a/folder:name}   DirectoryConfigProvider, the content of a file
//! ```
//! Kafka leaves a placeholder that it cannot expand, and its text may then become a password. Here it is an error.

use std::path::{Component, Path, PathBuf};

use regex_lite::Regex;

use super::{FILE_BYTES_MAX, Sources, encoding, properties};
use crate::entries::{Entries, Entry, Value};
use crate::keys::Key;
use crate::problem::{Problem, Severity};
use crate::security::Settings;

pub(crate) const ALIASES: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// Replaces each `${...}` in `text`. What `look_up` returns is not searched again.
pub(super) fn substitute(
    text: &str,
    mut look_up: impl FnMut(&str) -> Result<String, String>,
) -> Result<String, String> {
    let (mut expanded, mut rest) = (String::new(), text);
    while let Some((before, open)) = rest.split_once("${")
        && let Some((placeholder, after)) = open.split_once('}')
    {
        expanded.extend([before, &look_up(placeholder)?]);
        if FILE_BYTES_MAX < expanded.len() {
            return Err(format!("the value grows beyond {FILE_BYTES_MAX} bytes"));
        }
        rest = after;
    }
    Ok(expanded + rest)
}

/// Expands the values of `entries`, and removes the keys of the providers. Returns each key with what was put into it.
pub(crate) fn expand(sources: &Sources, entries: &mut Entries, problems: &mut Vec<Problem>) -> Vec<(String, String)> {
    let is_own =
        |name: &String| name.strip_prefix(ALIASES).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
    let providers = Providers { sources, keys: entries.extract_if(.., |name, _| is_own(name)).collect() };
    let mut provided = Vec::new();
    entries.retain(|name, entry| {
        let (Value::Text(text) | Value::Untyped(text)) = &entry.value else { return true };
        let is_named_group = |inner: &str| name.ends_with(".mapping.rules") && !inner.contains(':');
        let look_up = |inner: &str| {
            if is_named_group(inner) {
                Ok(format!("${{{inner}}}"))
            } else {
                providers.look_up(inner).inspect(|value| provided.push((name.clone(), value.clone())))
            }
        };
        match substitute(text, look_up) {
            Ok(expanded) if expanded == *text => {}
            Ok(expanded) => entry.value = Value::Untyped(expanded),
            Err(why) => {
                let (severity, help) = (severity(entry), "correct it, or write the value itself");
                let message = format!("{name} has a ${{...}} placeholder that cannot be expanded: {why}");
                problems.push(entry.problem(severity, message, help));
                return severity != Severity::Error;
            }
        }
        true
    });
    provided
}

/// A key without effect may be for a plug-in. A TOML file may have named a directory like that, which now has data.
fn severity(entry: &Entry) -> Severity {
    let name = crate::canonical_name(&entry.name);
    let is_directory = matches!(entry.value, Value::Text(_)) && ["log.dirs", "metadata.log.dir"].contains(&name);
    let is_used = Key::named(name).is_some() || Settings::key_of(name).is_some();
    if is_used && !is_directory { Severity::Error } else { Severity::Warning }
}

struct Providers<'a> {
    sources: &'a Sources,
    keys: Entries,
}

impl Providers<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.keys.get(key).map(|entry| entry.value.text()).filter(|text| !text.is_empty())
    }

    /// The error quotes `placeholder` only if it names a provider. Otherwise it may be part of a password.
    fn look_up(&self, placeholder: &str) -> Result<String, String> {
        let is_listed =
            |alias: &str| self.get(ALIASES).is_some_and(|all| all.split(',').any(|one| one.trim() == alias));
        let named = placeholder.split_once(':').filter(|(alias, _)| is_listed(alias));
        let (alias, rest) = named.ok_or_else(|| format!("it does not begin with one of {ALIASES} and a colon"))?;
        let class = self.get(&format!("{ALIASES}.{alias}.class")).and_then(|class| class.strip_prefix(PACKAGE));
        match (class, rest.split_once(':').unwrap_or(("", rest))) {
            (Some("EnvVarConfigProvider"), ("", name)) => self.variable(alias, name),
            (Some("EnvVarConfigProvider"), _) => Err(format!("write ${{{alias}:VARIABLE}}")),
            (Some("FileConfigProvider" | "DirectoryConfigProvider"), ("", _)) => {
                Err(format!("write ${{{alias}:PATH:KEY}}"))
            }
            (Some("FileConfigProvider"), (path, key)) => {
                let text =
                    encoding::decode(&self.read(alias, path)?).map_err(|why| format!("cannot read {path}: {why}"))?;
                let (entries, problems) = properties::read(&text);
                match entries.into_iter().rfind(|entry| entry.name == key) {
                    _ if !problems.is_empty() => Err(format!("{path} has a malformed \\u escape")),
                    Some(Entry { value: Value::Untyped(value), .. }) => Ok(value),
                    _ => Err(format!("{path} has no key {key}")),
                }
            }
            (Some("DirectoryConfigProvider"), (_, name)) if name.contains('/') => {
                Err(format!("{name} is not a file name"))
            }
            (Some("DirectoryConfigProvider"), (folder, name)) => {
                let path = format!("{folder}/{name}");
                String::from_utf8(self.read(alias, &path)?).map_err(|_| format!("{path} is not UTF-8"))
            }
            _ => Err(format!(
                "{ALIASES}.{alias}.class must be {PACKAGE}EnvVarConfigProvider, \
                 FileConfigProvider or DirectoryConfigProvider"
            )),
        }
    }

    fn variable(&self, alias: &str, name: &str) -> Result<String, String> {
        let key = format!("{ALIASES}.{alias}.param.allowlist.pattern");
        let pattern = self.keys.get(&key).map_or(".*", |entry| entry.value.text());
        if !Regex::new(&format!("^(?:{pattern})$"))
            .map_err(|error| format!("{key} is invalid: {error}"))?
            .is_match(name)
        {
            return Err(format!("{key} does not allow {name}"));
        }
        let found = self.sources.environment.iter().find(|(variable, _)| variable == name);
        found.map(|(_, value)| value.clone()).ok_or_else(|| format!("the variable {name} is not set"))
    }

    fn read(&self, alias: &str, path: &str) -> Result<Vec<u8>, String> {
        let key = format!("{ALIASES}.{alias}.param.allowed.paths");
        let path = match (self.get(&key), normalized(path)) {
            (None, _) => path.into(),
            (Some(allowed), path)
                if allowed.split(',').map(normalized).any(|one| one.is_absolute() && path.starts_with(one)) =>
            {
                path.to_string_lossy().into_owned()
            }
            (Some(_), _) => return Err(format!("{key} does not allow {path}")),
        };
        let read = self.sources.read_file.ok_or("files cannot be read here")?;
        read(&path).map_err(|error| format!("cannot read {path}: {error}"))
    }
}

fn normalized(path: &str) -> PathBuf {
    Path::new(path.trim()).components().fold(PathBuf::new(), |mut path, component| {
        match component {
            Component::ParentDir => _ = path.pop(),
            other => path.push(other),
        }
        path
    })
}
