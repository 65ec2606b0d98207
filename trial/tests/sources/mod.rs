//! The project's Rust sources without their tests and comments, for checks that read code.

use std::path::Path;

/// Path (from the workspace root) and code of each source file below `folder`. Skips `tests.rs` and `tests/`.
#[allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test reads the project's own files")]
pub(crate) fn below(folder: &str) -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut files = Vec::new();
    for entry in std::fs::read_dir(root.join(folder)).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        let path = format!("{folder}/{name}");
        if matches!(name.as_str(), "tests" | "tests.rs" | "benches") {
            continue;
        }
        if entry.path().is_dir() {
            files.extend(below(&path));
        } else if name.ends_with(".rs") {
            files.push((path, code(&std::fs::read_to_string(entry.path()).unwrap())));
        }
    }
    files
}

/// `text` without comment lines and top-level `#[cfg(test)]` items. Relies on rustfmt: only the last line of an item
/// both starts in the first column and ends with `;` or `}`.
fn code(text: &str) -> String {
    let mut code = String::new();
    let mut in_test_item = false;
    for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
        if in_test_item || line == "#[cfg(test)]" {
            in_test_item = line.starts_with(' ') || !line.ends_with([';', '}']);
        } else {
            code.extend([line, "\n"]);
        }
    }
    code
}

#[test]
fn code_after_a_test_module_is_kept() {
    let text = "#[cfg(test)]\nmod tests;\n// Why.\nfn one() {}\n#[cfg(test)]\nmod more {\n    fn test() {}\n\n}\n\
                fn two() {}\n";
    assert_eq!(code(text), "fn one() {}\nfn two() {}\n");
}
