//! `trial init`: adds a first test to an existing package. It only adds, and writes nothing if it must refuse.

use std::path::{Path, PathBuf};
use std::process::Command;

use audit::Pipeline;
use clap::Args;
use miette::{IntoDiagnostic, WrapErr, bail, miette};
use serde::Deserialize;
use toml_edit::{DocumentMut, Item, Table};
use trial::application::FeedSpec;

use super::source::{Crate, Source};
use super::{manifest, test_command};
use crate::commands::{Exit, print, write_file};

/// What the tests call the driver. The second is for a package that already has a `trial`, such as `Simulation`'s.
const NAMES: [&str; 2] = ["trial", "trial-driver"];

#[derive(Args)]
pub(crate) struct Arguments {
    /// The folder of the package, or of its workspace
    #[arg(value_name = "FOLDER", default_value = ".")]
    folder: PathBuf,
    /// The binary to test, if there are several
    #[arg(long, value_name = "NAME")]
    bin: Option<String>,
    /// The input of the test, as for `trial test`
    #[arg(long, value_name = "TOPIC: RATE", default_value = "orders: 20/s", requires = "expect")]
    feed: FeedSpec,
    /// What the test checks, as for `trial test`
    #[arg(long, value_name = "PIPELINE", default_value = "orders -> invoices: at-least-once", requires = "feed")]
    expect: Pipeline,
    #[command(flatten)]
    source: Source,
}

/// The parts of `cargo metadata` that matter here.
#[derive(Deserialize)]
struct Workspace {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    manifest_path: PathBuf,
    default_run: Option<String>,
    targets: Vec<Target>,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
    src_path: PathBuf,
    #[serde(default, rename = "required-features")]
    required_features: Vec<String>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    rename: Option<String>,
}

pub(crate) fn init(arguments: &Arguments) -> miette::Result<Exit> {
    let manifest_path = arguments.folder.canonicalize().map(|folder| folder.join("Cargo.toml"));
    let Some(manifest_path) = manifest_path.ok().filter(|file| file.is_file()) else {
        let help = "give the folder of a package, or create one with `trial new`";
        bail!(help = help, "there is no Cargo.toml in {}", arguments.folder.display());
    };
    let workspace = Workspace::read(&manifest_path)?;
    let (package, binary) = workspace.choose(&manifest_path, arguments.bin.as_deref())?;
    let test = format!("{}_faults", binary.name.replace('-', "_"));
    let file = package.manifest_path.with_file_name(format!("tests/{test}.rs"));
    let names_binary = |path: &Path| {
        std::fs::read_to_string(path).is_ok_and(|text| text.contains(&format!("::bin!({:?})", binary.name)))
    };
    let existing = package.targets_of("test").find(|target| names_binary(&target.src_path));
    if existing.is_none() && (file.symlink_metadata().is_ok() || package.targets_of("test").any(|one| one.name == test))
    {
        bail!(help = "rename it, and run this command again", "{} already has a test {test}", package.name);
    }

    let (name, is_dependency) = package.driver_name()?;
    let text = std::fs::read_to_string(&package.manifest_path).into_diagnostic()?;
    let mut additions = Vec::new();
    let edited = manifest::edit(&text, |manifest| {
        if !is_dependency {
            add_dependency(manifest, name, &arguments.source)?;
            additions.push(format!("the dev-dependency {name}"));
        }
        if existing.is_none() && add_test_target(manifest, &test, &binary.required_features) {
            additions.push(format!("the target {test}"));
        }
        Ok(())
    })?;
    if existing.is_none() {
        write_file(&file, test_text(&name.replace('-', "_"), &binary.name, arguments).as_bytes())?;
    }
    if !additions.is_empty() {
        write_file(&package.manifest_path, edited.as_bytes())?;
        print(&format!("Added {} to {}.\n", additions.join(" and "), package.manifest_path.display()));
    }
    print(&match existing {
        Some(existing) => format!("{} already tests {}.\n", existing.src_path.display(), binary.name),
        None => format!("Created {}. Check its topics, and how your service finds its brokers.\n", file.display()),
    });
    let features: String = binary.required_features.iter().map(|name| format!(" --features {name}")).collect();
    let folder = trial::quoted(package.manifest_path.parent().unwrap_or(&arguments.folder).display());
    let test = existing.map_or(&test, |existing| &existing.name);
    print(&format!("\nTry next:\n  cd {folder} && {} --test {test}{features}\n", test_command()));
    Ok(Exit::AsExpected)
}

impl Workspace {
    /// Without dependencies, cargo needs no network and writes no lock file.
    fn read(manifest: &Path) -> miette::Result<Workspace> {
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
        cargo.args(["metadata", "--no-deps", "--format-version", "1", "--manifest-path"]).arg(manifest);
        let output = cargo.output().into_diagnostic().wrap_err("cannot run cargo")?;
        if !output.status.success() {
            bail!("cargo cannot read {}:\n{}", manifest.display(), String::from_utf8_lossy(&output.stderr));
        }
        serde_json::from_slice(&output.stdout).into_diagnostic().wrap_err("cannot read the output of cargo metadata")
    }

    /// Chooses among the binaries of the manifest's package. If none fits, those of the members below it count too.
    fn choose(&self, manifest: &Path, wanted: Option<&str>) -> miette::Result<(&Package, &Target)> {
        let folder = manifest.parent().unwrap_or(manifest);
        let below = self.packages.iter().filter(|package| package.manifest_path.starts_with(folder));
        let all: Vec<_> = below.flat_map(|package| package.targets_of("bin").map(move |bin| (package, bin))).collect();
        let mut fitting = all.clone();
        fitting.retain(|(_, binary)| wanted.is_none_or(|wanted| binary.name == wanted));
        if fitting.iter().any(|(package, _)| package.manifest_path == manifest) {
            fitting.retain(|(package, binary)| {
                let default = package.default_run.as_ref().filter(|_| wanted.is_none());
                package.manifest_path == manifest && default.is_none_or(|default| *default == binary.name)
            });
        }
        let list = |binaries: &[(&Package, &Target)]| {
            let names = binaries.iter().map(|(package, binary)| format!("{} (package {})", binary.name, package.name));
            names.collect::<Vec<_>>().join(", ")
        };
        match fitting[..] {
            [only] => Ok(only),
            [] if all.is_empty() => bail!(
                help = "run this command in the package of your service, or add a src/main.rs that starts it",
                "{} has no binary to test",
                manifest.display()
            ),
            [] => bail!(help = format!("choose from {}", list(&all)), "there is no binary {}", wanted.unwrap_or("")),
            _ => bail!(
                help = "choose one with --bin, or give the folder of its package",
                "there are several binaries: {}",
                list(&fitting)
            ),
        }
    }
}

impl Package {
    fn targets_of(&self, kind: &'static str) -> impl Iterator<Item = &Target> {
        self.targets.iter().filter(move |target| target.kind.iter().any(|one| one == kind))
    }

    /// The name for the driver, and whether the package has that dependency already.
    fn driver_name(&self) -> miette::Result<(&'static str, bool)> {
        let called = |name: &str| self.dependencies.iter().find(|one| one.rename.as_ref().unwrap_or(&one.name) == name);
        let is_driver = |one: &Dependency| one.name == "driver" || one.name.ends_with("-driver");
        if let Some(name) = NAMES.into_iter().find(|name| called(name).is_some_and(is_driver)) {
            return Ok((name, true));
        }
        let is_library = |name: &str| self.targets_of("lib").any(|library| library.name.replace('_', "-") == name);
        let free = NAMES.into_iter().find(|name| called(name).is_none() && !is_library(name));
        let help = "add the crate `driver` under another name; see docs/own-repository.md";
        Ok((free.ok_or_else(|| miette!(help = help, "{} already uses the names {NAMES:?}", self.name))?, false))
    }
}

fn add_dependency(manifest: &mut DocumentMut, name: &str, source: &Source) -> miette::Result<()> {
    // Cargo reads only one of the two spellings.
    let key = ["dev-dependencies", "dev_dependencies"].into_iter().find(|key| manifest.contains_key(key));
    let table = manifest.entry(key.unwrap_or("dev-dependencies")).or_insert_with(toml_edit::table);
    table[name] = toml_edit::value(source.dependency(Crate::Driver)?);
    Ok(())
}

/// Returns false if none is needed, because cargo finds the test and can always build it.
fn add_test_target(manifest: &mut DocumentMut, name: &str, features: &[String]) -> bool {
    let setting = |key| manifest.get("package").and_then(|package| package.get(key));
    // In the edition of 2015, one declared test turns the search off.
    let is_2015 = setting("edition").is_none_or(|edition| edition.as_str() == Some("2015"));
    let is_found = setting("autotests").and_then(Item::as_bool).unwrap_or(!is_2015 || !manifest.contains_key("test"));
    if is_found && (features.is_empty() || is_2015) {
        return false;
    }
    let mut target = Table::new();
    target["name"] = toml_edit::value(name);
    if !features.is_empty() {
        target["required-features"] = toml_edit::value(features.iter().collect::<toml_edit::Array>());
    }
    match manifest.entry("test").or_insert_with(toml_edit::array) {
        Item::ArrayOfTables(targets) => targets.push(target),
        inline => {
            inline.as_array_mut().into_iter().for_each(|targets| targets.push(target.clone().into_inline_table()))
        }
    }
    true
}

fn test_text(driver: &str, binary: &str, arguments: &Arguments) -> String {
    let (feed, pipeline) = (arguments.feed.to_string(), arguments.expect.to_string());
    format!(
        r#"//! Runs the service against a simulated Kafka cluster, while brokers crash, responses get lost and the
//! service is killed. For more seeds: `TRIAL_SEEDS=50 cargo test`.

#[test]
fn the_service_survives_faults() {{
    // The service gets the address of the cluster in KAFKA_BOOTSTRAP_SERVERS. If it expects it elsewhere, add
    // .env("BROKERS", "{{bootstrap}}") or .args(["--brokers", "{{bootstrap}}"]).
    {driver}::Test::new({driver}::bin!({binary:?}))
        // Name the topics of your service here. An input and its output are matched by their keys.
        .feed({feed:?})
        .expect({pipeline:?})
        .seeds(1..=3)
        .run();
}}
"#
    )
}
