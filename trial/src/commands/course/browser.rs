//! Opens a page in the reader's browser, where there is a reader with a desktop.

use std::ffi::OsStr;
use std::io::IsTerminal;
use std::path::Path;
use std::process::{Command, Stdio};

/// Opens a page, unless nobody would see it: in a pipe, in CI, on a machine without a desktop. True if it was tried.
pub(crate) fn open(page: &Path) -> bool {
    let has = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let is_interactive = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
    if !is_interactive || has("CI") {
        return false;
    }
    let opener: &[&str] = match std::env::consts::OS {
        "macos" => &["open"],
        "windows" => &["cmd", "/c", "start", ""],
        _ if has("DISPLAY") || has("WAYLAND_DISPLAY") => &["xdg-open"],
        _ => return false,
    };
    let mut words = opener.iter().map(OsStr::new).chain([page.as_os_str()]);
    let Some(program) = words.next() else { return false };
    // What it says of itself would stand among our lines.
    Command::new(program).args(words).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().is_ok()
}
