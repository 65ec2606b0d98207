//! Changes a `Cargo.toml`, and keeps its formatting.

use miette::IntoDiagnostic;
use toml_edit::DocumentMut;

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// `toml_edit` keeps comments and spaces, but drops a byte order mark and carriage returns, so this restores them.
pub(super) fn edit(text: &str, change: impl FnOnce(&mut DocumentMut) -> miette::Result<()>) -> miette::Result<String> {
    let (mark, text) = text.strip_prefix(BYTE_ORDER_MARK).map_or(("", text), |rest| (BYTE_ORDER_MARK, rest));
    let mut document: DocumentMut = text.parse().into_diagnostic()?;
    change(&mut document)?;
    let ending = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let (mut result, mut old_lines) = (mark.to_owned(), text.split_inclusive('\n').peekable());
    for line in document.to_string().lines() {
        match old_lines.next_if(|old| old.ends_with('\n') && old.lines().next() == Some(line)) {
            Some(old) => result += old,
            None => result.extend([line, ending]),
        }
    }
    Ok(result)
}
