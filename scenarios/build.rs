//! Lists the scenario files, for the catalogue and for their tests, and the files of the labs.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write;
use std::path::Path;

/// `trial` runs it when it has no arguments.
const FIRST: &str = "replication/leader-crashes-before-answering.toml";
/// What builds and runs leave in a starter. `src/lab.rs` has the same list.
const LEFTOVERS: [&str; 6] = ["target", "runs", "node_modules", "__pycache__", ".venv", ".git"];

#[allow(clippy::disallowed_methods, reason = "a build script writes its output")]
fn main() -> Result<(), Box<dyn Error>> {
    let mut paths = glob::glob("[a-z]*/[a-z]*.toml")?.collect::<Result<Vec<_>, _>>()?;
    paths.sort_by_key(|path| path != FIRST);
    let mut list = String::new();
    // Not `.`, or each edit of a test would rebuild the simulator. A test notices a new folder.
    for folder in paths.iter().filter_map(|path| path.parent()).collect::<BTreeSet<_>>() {
        println!("cargo::rerun-if-changed={}", folder.display());
    }
    for path in paths {
        let name = path.file_stem().unwrap_or_default().to_string_lossy().replace(|c: char| !c.is_alphanumeric(), "_");
        writeln!(list, "{name}: {path:?},")?;
    }
    let code = format!(
        "#[doc(hidden)] #[macro_export] macro_rules! with_files {{ ($then:ident) => {{ $then! {{ {list} }} }}; }}"
    );
    let out = std::env::var("OUT_DIR")?;
    std::fs::write(Path::new(&out).join("labs.rs"), labs()?)?;
    Ok(std::fs::write(Path::new(&out).join("files.rs"), code)?)
}

/// A slice with the path and the contents of each file that a student may get.
fn labs() -> Result<String, Box<dyn Error>> {
    println!("cargo::rerun-if-changed=labs");
    let mut list = String::new();
    for part in ["lab.toml", "README.md", "starters/**/*", "tests/**/*"] {
        for path in glob::glob(&format!("labs/[0-9]*/{part}"))? {
            let path = path?;
            if path.is_file() && !path.iter().any(|name| LEFTOVERS.iter().any(|leftover| name == *leftover)) {
                let (name, source) = (path.strip_prefix("labs")?, format!("/{}", path.display()));
                writeln!(list, "({name:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {source:?}))),")?;
            }
        }
    }
    Ok(format!("&[{list}]"))
}
