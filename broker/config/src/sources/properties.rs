//! Kafka's `server.properties`, in the syntax of `java.util.Properties`.
//!
//! Unlike Java, any Unicode white space separates, because text that is pasted from a web page has no-break spaces.

use std::ops::Range;

use model::Secret;

use crate::entries::{Entries, Entry, Origin, Value};
use crate::kafka;
use crate::keys::Key;
use crate::problem::{File, Problem, Severity};
use crate::security::Settings;

/// A character and its position in the file.
type Placed = (usize, char);

/// The entries in the order of the file, whose lines end with line feeds, and the malformed escapes.
pub(super) fn read(text: &str) -> (Vec<Entry>, Vec<Problem>) {
    let (mut entries, mut problems) = (Vec::new(), Vec::new());
    for line in logical_lines(text) {
        let (key, value) = split(&line);
        let key_span = span(key).or(span(&line)).unwrap_or_default();
        let origin = Origin::File { value: span(value).unwrap_or(key_span.clone()), key: key_span };
        let mut unescaped = |part| {
            unescape(part).unwrap_or_else(|at| {
                let help = "write \\u and four hexadecimal digits, or \\\\ for a backslash";
                problems.push(Problem::error("malformed \\u escape", help).at(at..at + 1));
                part.iter().map(|(_, letter)| letter).collect()
            })
        };
        entries.push(Entry { name: unescaped(key), value: Value::Untyped(unescaped(value)), origin });
    }
    (entries, problems)
}

/// The position, key and value of each entry of any properties file that [`decode`](crate::decode) has read.
pub fn properties(text: &str) -> impl Iterator<Item = (usize, String, String)> + use<> {
    read(text).0.into_iter().filter_map(|Entry { name, value, origin }| match origin {
        Origin::File { key, .. } => Some((key.start, name, value.text().to_owned())),
        Origin::Variable(_) | Origin::Flag(_) | Origin::Caller => None,
    })
}

/// Keeps the last entry of each key, as Java does, and refuses lines that cannot be meant as a key and a value.
pub(super) fn last_of_each(all: Vec<Entry>, file: &File, problems: &mut Vec<Problem>) -> Entries {
    let (mut entries, mut follows_a_comma) = (Entries::new(), false);
    for entry in all {
        let name = &entry.name;
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        let is_dotted = name.trim_matches('.').contains('.') && name.starts_with(char::is_alphabetic);
        let is_key = name.chars().all(is_allowed) && (is_dotted || kafka::is_known(&name.to_ascii_lowercase()));
        // The rest of a list whose backslash is missing, such as `host.example.org:9093`, is no key either.
        let is_rest_of_list = follows_a_comma && !kafka::is_known(name);
        follows_a_comma = entry.value.text().ends_with(',');
        if !is_key || is_rest_of_list {
            let help = "write key=value. Start a comment with #, and end a line that is continued with a backslash";
            let start = if file.may_have_secrets { "the start of this line".into() } else { format!("{name:?}") };
            problems.push(entry.key_problem(Severity::Error, format!("{start} is not a configuration key"), help));
            continue;
        }
        // A password on a line of its own, or one that has lost the `=` after its key.
        let is_exact = Key::named(name).is_some() || Settings::key_of(name).is_some();
        if file.may_have_secrets && !is_exact && matches!(&entry.origin, Origin::File { key, value } if key == value) {
            if !kafka::is_known(name) || Secret::is_key(name) {
                problems.push(entry.key_problem(
                    Severity::Warning,
                    "a line without a value is ignored",
                    "write key=value",
                ));
            }
            continue;
        }
        if let Some(earlier) = entries.get(name).filter(|earlier| earlier.value.text() != entry.value.text()) {
            let message = format!("{name} is set again further down, and the last value is used");
            problems.push(earlier.key_problem(Severity::Warning, message, "remove one of the lines"));
        }
        entries.insert(name.clone(), entry);
    }
    entries
}

/// The lines without comments, blank lines and indentation. A line that ends with a backslash is joined to the next.
fn logical_lines(text: &str) -> Vec<Vec<Placed>> {
    let (mut lines, mut line, mut end) = (Vec::new(), Vec::new(), 0);
    for physical in text.split('\n') {
        end += physical.len();
        let content = physical.trim_start();
        let start = end - content.len();
        end += 1;
        if line.is_empty() && content.starts_with(['#', '!']) {
            continue;
        }
        line.extend(content.char_indices().map(|(offset, letter)| (start + offset, letter)));
        let backslashes = content.bytes().rev().take_while(|byte| *byte == b'\\').count();
        if backslashes % 2 == 1 {
            line.pop();
        } else {
            lines.push(std::mem::take(&mut line));
        }
    }
    lines.push(line);
    lines.retain(|line| !line.is_empty());
    lines
}

/// The key ends at the first `=`, `:` or white space that is not escaped.
fn split(line: &[Placed]) -> (&[Placed], &[Placed]) {
    let mut is_escaped = false;
    let end = line.iter().position(|&(_, letter)| {
        let ends_key = !is_escaped && (matches!(letter, '=' | ':') || letter.is_whitespace());
        is_escaped = !is_escaped && letter == '\\';
        ends_key
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    match trim_start(rest) {
        [(_, '=' | ':'), value @ ..] => (key, trim_start(value)),
        value => (key, value),
    }
}

fn trim_start(text: &[Placed]) -> &[Placed] {
    &text[text.iter().take_while(|(_, letter)| letter.is_whitespace()).count()..]
}

fn span(text: &[Placed]) -> Option<Range<usize>> {
    let ((start, _), (last, letter)) = (text.first()?, text.last()?);
    Some(*start..last + letter.len_utf8())
}

/// # Errors
/// The position of a `\u` that four hexadecimal digits do not follow.
fn unescape(text: &[Placed]) -> Result<String, usize> {
    // In UTF-16, because two escapes can be one character.
    let mut units: Vec<u16> = Vec::new();
    let mut rest = text.iter().copied();
    while let Some((at, letter)) = rest.next() {
        let escaped = if letter == '\\' { rest.next().map(|(_, letter)| letter) } else { None };
        let letter = match escaped {
            Some('t') => '\t',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('f') => '\x0c',
            Some('u') => {
                let unit = (0..4).try_fold(0, |unit, _| Some(unit * 16 + rest.next()?.1.to_digit(16)? as u16));
                units.push(unit.ok_or(at)?);
                continue;
            }
            Some(other) => other,
            None => letter,
        };
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    Ok(String::from_utf16_lossy(&units))
}
