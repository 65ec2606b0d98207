//! Lists the scenario files, for the catalogue and for their tests.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write;
use std::path::Path;

/// `trial` runs it when it has no arguments.
const FIRST: &str = "replication/leader-crashes-before-answering.toml";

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
    Ok(std::fs::write(Path::new(&std::env::var("OUT_DIR")?).join("files.rs"), code)?)
}
