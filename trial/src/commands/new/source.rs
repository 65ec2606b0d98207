//! Where a user's manifest finds the crates of this project.

use std::path::Path;

use clap::Args;
use miette::miette;
use toml_edit::InlineTable;

/// The crate that this program was built from.
const HERE: &str = env!("CARGO_MANIFEST_DIR");
const PACKAGE: &str = env!("CARGO_PKG_NAME");

#[derive(Args)]
pub(crate) struct Source {
    /// Where the crate `trial` comes from: a folder, or the URL of a git repository [default: the checkout that this
    /// program was built from]
    #[arg(long, value_name = "FOLDER|URL")]
    from: Option<String>,
}

/// The crates that a user's tests may call `trial`.
#[derive(Clone, Copy)]
pub(super) enum Crate {
    Driver,
    Campaigns,
}

impl Source {
    /// `packaging/crates` has renamed the packages for a registry.
    fn is_registry(&self) -> bool {
        self.from.is_none() && PACKAGE != "trial"
    }

    /// The package of one of the project's crates.
    pub(super) fn package(&self, name: &str) -> String {
        if self.is_registry() { format!("{PACKAGE}-{name}") } else { name.into() }
    }

    pub(super) fn dependency(&self, wanted: Crate) -> miette::Result<InlineTable> {
        let name = match wanted {
            Crate::Driver => "driver",
            Crate::Campaigns => "campaigns",
        };
        let place = match self.from.as_deref() {
            // Cargo does not know git's short form.
            Some(short) if short.starts_with("git@") => ("git", format!("ssh://{}", short.replacen(':', "/", 1))),
            Some(url) if url.contains("://") => ("git", url.into()),
            None if self.is_registry() => ("version", env!("CARGO_PKG_VERSION").into()),
            folder => ("path", find(name, Path::new(folder.unwrap_or(HERE)))?),
        };
        Ok([("package", self.package(name)), place].into_iter().collect())
    }
}

/// `folder` is the checkout, or its folder `trial`.
fn find(name: &str, folder: &Path) -> miette::Result<String> {
    let trial = [folder.to_owned(), folder.join("trial")].into_iter().find(|folder| is_trial(folder));
    let found = trial.and_then(|folder| folder.join(name).canonicalize().ok()).ok_or_else(|| {
        miette!(
            help = "pass the folder or the git URL of a current checkout with --from",
            "cannot find the crate `{name}` of trial in {}",
            folder.display()
        )
    })?;
    Ok(found.to_string_lossy().into_owned())
}

fn is_trial(folder: &Path) -> bool {
    std::fs::read_to_string(folder.join("Cargo.toml")).is_ok_and(|text| text.contains("name = \"trial\""))
}
