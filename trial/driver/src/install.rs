//! Builds the `trial` binary from the source that this crate came with, once for each machine and version.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use crate::process::{self, say};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);
const LOG_LINES_SHOWN: usize = 30;

/// Only the crates in which a run spends its time are optimized. That takes half as long as a release build.
const OPTIMIZED_OWN: &str = "allocator assignors audit client compression evidence host invariants model protocol \
                             roles runner server sim sim-server storage tracer";
const OPTIMIZED_OTHER: &str = "async-task bytes crc32c libmimalloc-sys madsim naive-timer parking_lot proto-kafka \
                               rand_chacha tokio xxhash-rust";

/// Variables with which the user has configured the build of the test. They must not change this one.
const FOREIGN_PREFIXES: [&str; 6] =
    ["CARGO_PROFILE_", "CARGO_BUILD_TARGET", "CARGO_UNSTABLE_", "CARGO_MAKEFLAGS", "MAKEFLAGS", "RUSTC_BOOTSTRAP"];

pub(crate) struct Installer {
    /// The name of the binary's package.
    package: String,
    /// Its folder. None: it comes from the registry.
    source: Option<PathBuf>,
    /// The folder for this version, in the user's cache.
    folder: PathBuf,
}

impl Installer {
    pub(crate) fn of_this_crate() -> Result<Installer, String> {
        let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let cache = variable("XDG_CACHE_HOME").or_else(|| Some(std::env::home_dir()?.join(".cache")));
        let cache =
            cache.ok_or("there is no cache folder in which to build trial; set XDG_CACHE_HOME or TRIAL_BINARY")?;
        Ok(Installer::new(env!("CARGO_PKG_NAME"), env!("CARGO_MANIFEST_DIR").as_ref(), &cache))
    }

    fn new(own_name: &str, own_folder: &Path, cache: &Path) -> Installer {
        let parent = own_folder.parent().unwrap_or(own_folder);
        // `packaging/crates` gives the packages a prefix, which is also the name of the binary's package.
        let (package, source) = match own_name.strip_suffix("-driver") {
            None => ("trial", Some(parent.into())),
            Some(prefix) => (prefix, Some(parent.join(format!("{prefix}-{VERSION}"))).filter(|folder| folder.is_dir())),
        };
        let (architecture, system) = (std::env::consts::ARCH, std::env::consts::OS);
        let folder = cache.join("trial").join(format!("{VERSION}-{architecture}-{system}"));
        Installer { package: package.into(), source, folder }
    }

    /// Returns the path of the binary.
    pub(crate) fn install(&self) -> Result<PathBuf, String> {
        let binary = self.folder.join("trial");
        if !binary.exists() {
            self.build_once(&binary).map_err(|error| {
                let remedy = "To use a binary from elsewhere, put it into the PATH or set TRIAL_BINARY.";
                format!("cannot build trial {VERSION} in {}: {error}\n{remedy}", self.folder.display())
            })?;
        }
        Ok(binary)
    }

    fn build_once(&self, binary: &Path) -> io::Result<()> {
        if let Some(source) = self.source.as_ref().filter(|source| !source.join("Cargo.toml").is_file()) {
            return Err(io::Error::other(format!("its source is not in {}", source.display())));
        }
        fs::create_dir_all(&self.folder)?;
        let lock = File::create(self.folder.join("lock"))?;
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            say(&format!("waiting for another process, which is building {}", binary.display()));
        }
        lock.lock()?;
        if binary.exists() {
            return Ok(());
        }
        let (work, log, began) = (self.folder.join("build"), self.folder.join("build.log"), Instant::now());
        say(&format!("found no `trial` in TRIAL_BINARY or the PATH, so building {}", binary.display()));
        say(&format!("that takes about ten minutes on two cores, once for version {VERSION}; log: {}", log.display()));
        let report = |time: Duration| say(&format!("still building, after {} min", time.as_secs() / 60));
        let built = process::watch(PROGRESS_INTERVAL, &report, || self.build(&work, &log));
        // The binary appears at once and whole, so finding it needs no lock.
        let moved = built.and_then(|()| fs::rename(work.join("bin/trial"), binary));
        // After a kill the folder stays, and the next test continues the build.
        let _only_wastes_space = fs::remove_dir_all(&work);
        moved.inspect(|()| say(&format!("built in {} s", began.elapsed().as_secs())))
    }

    fn build(&self, work: &Path, log: &Path) -> io::Result<()> {
        let (target, profile, output) = (work.join("target"), work.join("profile.toml"), File::create(log)?);
        fs::create_dir_all(work)?;
        fs::write(&profile, self.profile())?;
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
        // With `--locked`, cargo writes nothing into the source, which may be its own git checkout.
        cargo.args(["install", "--locked", "--force", "--no-track", "--bin", "trial", "--profile", "driver"]);
        cargo.args(["--target", "host-tuple", "--color", "never"]).arg("--root").arg(work);
        match &self.source {
            Some(source) => cargo.arg("--path").arg(source),
            None => cargo.arg(format!("{}@={VERSION}", self.package)).args(project_configuration()?),
        };
        cargo.arg("--config").arg(profile).arg("--target-dir").arg(&target).env("CARGO_BUILD_BUILD_DIR", &target);
        for (name, _) in std::env::vars_os() {
            if FOREIGN_PREFIXES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                cargo.env_remove(name);
            }
        }
        // These win over `RUSTFLAGS` and every configuration file. Coverage tools work through the wrappers.
        cargo.env("CARGO_ENCODED_RUSTFLAGS", ["--cfg", "madsim", "--cfg", "tokio_unstable"].join("\x1f"));
        cargo.envs([("RUSTC_WRAPPER", ""), ("RUSTC_WORKSPACE_WRAPPER", ""), ("CARGO_INCREMENTAL", "0")]);
        let ended = process::output(cargo.current_dir(work).stdout(output.try_clone()?).stderr(output));
        let status = ended.map_err(|error| io::Error::other(format!("cannot run cargo: {error}")))?.status;
        if status.success() {
            return Ok(());
        }
        let text = String::from_utf8_lossy(&fs::read(log)?).into_owned();
        let end: Vec<&str> = text.lines().skip(text.lines().count().saturating_sub(LOG_LINES_SHOWN)).collect();
        Err(io::Error::other(format!("cargo ended with {status}; the end of {}:\n{}", log.display(), end.join("\n"))))
    }

    /// It repeats the settings of the workspace, which a package from a registry does not have.
    fn profile(&self) -> String {
        let prefix = if self.package == "trial" { String::new() } else { format!("{}-", self.package) };
        let own = OPTIMIZED_OWN.split(' ').map(|name| format!("{prefix}{name}"));
        let names = own.chain(OPTIMIZED_OTHER.split(' ').map(String::from));
        let packages = names.map(|name| format!("{name} = {{ opt-level = 1, debug-assertions = false }}\n"));
        format!(
            "[profile.driver]\ninherits = 'dev'\nopt-level = 0\ndebug = false\ndebug-assertions = false\n\
             overflow-checks = true\nlto = 'off'\npanic = 'unwind'\ncodegen-units = 4\n\
             [profile.driver.package]\n'*' = {{ opt-level = 0, debug = false }}\n{}",
            packages.collect::<String>()
        )
    }
}

/// The flags that give `cargo install` the project's configuration, and so the mirror that this crate came from.
fn project_configuration() -> io::Result<Vec<PathBuf>> {
    let here = std::env::current_dir()?;
    let files = here.ancestors().map(|folder| folder.join(".cargo/config.toml")).filter(|file| file.is_file());
    // The nearest file comes last, so that it wins.
    Ok(files.collect::<Vec<_>>().into_iter().rev().flat_map(|file| ["--config".into(), file]).collect())
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use super::*;

    const HOME: &str = "INSTALL_TEST_HOME";
    const PROGRAM: &str = "#[cfg(all(madsim, tokio_unstable, panic = \"unwind\"))]\nfn main() { print!(\"built\") }";

    /// A small package in place of the real one, which takes minutes to build.
    fn write_package(folder: &Path, name: &str, program: &str) {
        let manifest = format!("[package]\nname = '{name}'\nversion = '1.0.0'\n[[bin]]\nname = 'trial'\npath = 'a.rs'");
        fs::create_dir_all(folder).unwrap();
        fs::write(folder.join("Cargo.toml"), manifest).unwrap();
        fs::write(folder.join("a.rs"), program).unwrap();
    }

    /// The same test in another process, whose messages do not reach the terminal.
    fn child(home: &Path) -> Command {
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", std::thread::current().name().unwrap()]).env(HOME, home);
        child.stdout(Stdio::piped()).stderr(Stdio::piped());
        child
    }

    fn names_in(folder: &Path) -> Vec<String> {
        let names = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    }

    #[test]
    fn two_processes_build_once_whatever_their_settings_for_cargo() {
        let installer = |home: &Path| Installer::new("driver", &home.join("trial/driver"), home.join("cache").as_ref());
        if let Some(home) = std::env::var_os(HOME) {
            let binary = installer(home.as_ref()).install().unwrap();
            return assert_eq!(Command::new(binary).output().unwrap().stdout, b"built");
        }
        let home = tempfile::tempdir().unwrap();
        write_package(&home.path().join("trial"), "trial", PROGRAM);
        let children = [(); 2].map(|()| {
            let mut child = child(home.path());
            child.envs([("RUSTFLAGS", "-Dwarnings"), ("CARGO_PROFILE_DEV_PANIC", "abort"), ("RUSTC_WRAPPER", "false")]);
            child.envs([("CARGO_BUILD_TARGET", "missing"), ("CARGO_PROFILE_DEV_LTO", "invalid")]);
            child.envs(["CARGO_TARGET_DIR", "CARGO_BUILD_BUILD_DIR"].map(|name| (name, home.path().join("theirs"))));
            child.spawn().unwrap()
        });
        let outputs = children.map(|child| child.wait_with_output().unwrap());
        assert!(outputs.iter().all(|output| output.status.success()), "{outputs:?}");
        let said = String::from_utf8(outputs.map(|output| output.stderr).concat()).unwrap();
        assert_eq!([said.matches("minutes").count(), said.matches("built in").count()], [1, 1], "{said}");
        assert_eq!(names_in(&installer(home.path()).folder), ["build.log", "lock", "trial"]);
        assert_eq!(names_in(home.path()), ["cache", "trial"]);
        assert_eq!(names_in(&home.path().join("trial")), ["Cargo.toml", "a.rs"]);
    }

    #[test]
    fn a_failed_build_of_a_packaged_crate_shows_its_log_and_leaves_no_binary() {
        let installer = |home: &Path| Installer::new("prefix-driver", &home.join("prefix-driver"), home);
        if let Some(home) = std::env::var_os(HOME) {
            let error = installer(home.as_ref()).install().unwrap_err();
            return assert!(error.contains("error: no way") && error.contains("TRIAL_BINARY"), "{error}");
        }
        let home = tempfile::tempdir().unwrap();
        write_package(&home.path().join(format!("prefix-{VERSION}")), "prefix", "compile_error!(\"no way\");");
        let output = child(home.path()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(names_in(&installer(home.path()).folder), ["build.log", "lock"]);
    }
}
