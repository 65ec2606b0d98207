//! Checks of the repository's text: links, paths and the width of lines.

use std::path::{Path, PathBuf};

/// The top-level folders of sources that are not crates themselves.
const FOLDERS: &[&str] = &["broker", "checks", "packaging"];

/// The files with this ending, except those of builds and runs.
fn files(folder: &Path, ending: &str, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        // A symbolic link is an old path of a folder that is visited anyway.
        if path.is_symlink() {
            continue;
        }
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() && !name.starts_with('.') && !["target", "runs", "node_modules"].contains(&name.as_str()) {
            files(&path, ending, found);
        } else if name.ends_with(ending) {
            found.push(path);
        }
    }
}

#[test]
fn every_link_between_pages_and_files_resolves() {
    let mut found = Vec::new();
    files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), ".md", &mut found);
    let (mut checked, mut broken) = (0, Vec::new());
    for page in found {
        let text = std::fs::read_to_string(&page).unwrap();
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if link.contains("://") || link.starts_with('#') || link.contains(char::is_whitespace) {
                continue;
            }
            checked += 1;
            let file = link.split('#').next().unwrap();
            if !page.parent().unwrap().join(file).exists() {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(20 < checked, "only {checked} links were found");
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// The pages name source files by their path, and those under broker/ in short: `server/api` for broker/server/src/api.
#[test]
fn every_source_path_in_the_pages_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = Vec::new();
    files(&root, ".md", &mut found);
    let mut missing = Vec::new();
    for page in found {
        let text = std::fs::read_to_string(&page).unwrap();
        let is_path = |code: &&str| code.chars().all(|c| c.is_ascii_lowercase() || "_/.".contains(c));
        for (first, rest) in text.split('`').skip(1).step_by(2).filter(is_path).filter_map(|code| code.split_once('/'))
        {
            let path = match root.join("broker").join(first).join("src") {
                sources if sources.is_dir() => sources.join(rest),
                _ if root.join(first).join("Cargo.toml").is_file() || FOLDERS.contains(&first) => {
                    root.join(first).join(rest)
                }
                _ => continue,
            };
            if !first.is_empty() && !path.exists() && !path.with_extension("rs").exists() {
                missing.push(format!("{}: {first}/{rest}", page.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

#[test]
fn the_paths_in_the_commands_of_a516b818_still_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for path in ["compat/run", "conform/recorded", "fuzz/libfuzzer", "python/build", "docs/deploy/Dockerfile"] {
        assert!(root.join(path).exists(), "{path} is gone; docs/compatibility.md says that it is kept");
    }
}

/// rustfmt leaves comments, strings and macros as they are.
#[test]
fn no_rust_line_is_wider_than_120_columns() {
    let mut found = Vec::new();
    files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), ".rs", &mut found);
    assert!(!found.is_empty());
    for file in found.iter().filter(|file| !file.to_string_lossy().contains("tests/releases/")) {
        for (number, line) in (1..).zip(std::fs::read_to_string(file).unwrap().lines()) {
            assert!(line.chars().count() <= 120, "{}:{number} is too wide", file.display());
        }
    }
}
