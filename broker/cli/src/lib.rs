//! The binary `broker`. Its code is in `commands`, which is therefore not compiled again for each commit.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

/// See [`commands::main`].
pub fn main() -> std::process::ExitCode {
    commands::main(version::WITH_COMMIT)
}

/// See [`commands::read_config`].
pub fn read_config(name: &str, text: &str) -> Result<server::Config, String> {
    commands::read_config(name, text)
}
