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

/// The anchors that GitHub and mdBook give to the headings of a page.
fn anchors(page: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(page).unwrap();
    let prose = text.split("```").step_by(2).flat_map(str::lines);
    let headings = prose.filter_map(|line| line.strip_prefix('#')).map(|line| line.trim_start_matches('#').trim());
    let anchor =
        |heading: &str| heading.replace(' ', "-").replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "");
    headings.map(|heading| anchor(&heading.to_lowercase())).collect()
}

#[test]
fn every_link_to_a_file_or_a_heading_resolves() {
    let mut found = Vec::new();
    files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), ".md", &mut found);
    let (mut checked, mut broken) = (0, Vec::new());
    for page in found {
        let text = std::fs::read_to_string(&page).unwrap();
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if link.contains("://") || link.contains(char::is_whitespace) {
                continue;
            }
            checked += 1;
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.parent().unwrap().join(file) };
            if !target.exists() || !anchor.is_empty() && !anchors(&target).iter().any(|one| one == anchor) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(20 < checked, "only {checked} links were found");
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// The book has only the pages that the index lists.
#[test]
fn the_index_lists_every_page_of_the_manual() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let index = std::fs::read_to_string(docs.join("README.md")).unwrap();
    let rows = index.lines().filter(|line| line.starts_with("- ["));
    let listed: Vec<PathBuf> =
        rows.filter_map(|row| Some(docs.join(row.split_once("](")?.1.split_once(')')?.0))).collect();
    let mut found = Vec::new();
    files(&docs, ".md", &mut found);
    found.retain(|page| !listed.contains(page) && *page != docs.join("README.md"));
    assert!(found.is_empty(), "add an entry to docs/README.md for {found:?}");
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
