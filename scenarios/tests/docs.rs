//! `docs/invariants.md` is generated from the table of invariants.
#![allow(clippy::disallowed_methods, reason = "it reads and writes a page of the docs")]

use std::path::Path;

use scenarios::internal::INVARIANT_TABLE;

const GENERATED: &str = "<!-- The rest is generated from scenarios/src/invariants.rs. -->\n";

#[test]
fn the_reference_lists_every_invariant() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/invariants.md");
    let written = std::fs::read_to_string(&path).unwrap();
    let mut page = written.split_inclusive(GENERATED).next().unwrap().to_owned();
    for rows in INVARIANT_TABLE.chunk_by(|one, next| one.area == next.area) {
        page += &format!("\n## {}\n\n| title | meaning | key, if it differs |\n|---|---|---|\n", rows[0].area);
        for row in rows {
            let key = if row.key == row.title { String::new() } else { format!("`{}` ", row.key) };
            page += &format!("| {} | {} | {key}|\n", row.title, row.meaning);
        }
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(&path, page).unwrap();
    }
    assert!(written == page, "run: UPDATE_DOCS=1 cargo test --workspace --test scenarios docs");
}
