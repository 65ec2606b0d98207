//! The folder for the results of a test, which no other thread or process uses meanwhile.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

/// File systems allow 255 bytes, and a number may follow.
const NAME_BYTES_MAX: usize = 200;

pub(crate) struct Folder {
    pub(crate) path: PathBuf,
    lock: Option<File>,
}

impl Folder {
    /// `RUNS/PACKAGE/TEST FILE/TEST`, with a number if that is taken. The name is the same in each `cargo test`, so
    /// old results do not pile up.
    pub(crate) fn claim() -> Result<Folder, String> {
        let program = std::env::current_exe().unwrap_or_default();
        let runs = std::env::var_os("TRIAL_RUNS").map(PathBuf::from).unwrap_or_else(|| {
            // Cargo runs a test from TARGET/PROFILE/deps.
            let target = program.ancestors().skip_while(|folder| !folder.ends_with("deps")).nth(2);
            target.unwrap_or(Path::new("target")).join("trial")
        });
        let program = program.file_name().unwrap_or_default().to_string_lossy();
        let file = program.rsplit_once('-').map_or(&*program, |(name, _hash)| name);
        let parent = runs.join(std::env::var_os("CARGO_PKG_NAME").unwrap_or_default()).join(file);
        let test = test_name().unwrap_or("test".into()).replace("::", "-");
        let test = test.replace(|letter: char| !letter.is_alphanumeric() && letter != '-', "_");
        Folder::claim_in(&parent, &test[..test.floor_char_boundary(NAME_BYTES_MAX)])
            .map_err(|error| format!("cannot write to {}: {error}; set TRIAL_RUNS to another folder", parent.display()))
    }

    fn claim_in(parent: &Path, name: &str) -> io::Result<Folder> {
        let (parent, mut number) = (std::path::absolute(parent)?, 1);
        loop {
            let path = parent.join(if number == 1 { name.into() } else { format!("{name}-{number}") });
            std::fs::create_dir_all(&path)?;
            let lock = File::create(path.join(".lock"))?;
            match lock.try_lock() {
                Ok(()) => return Ok(Folder { path, lock: Some(lock) }),
                Err(TryLockError::WouldBlock) => number += 1,
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
    }

    /// Holds the folder until the process ends, so that no later run replaces the report of a failure.
    pub(crate) fn keep(mut self) {
        std::mem::forget(self.lock.take());
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Closing would not be enough while another thread has forked, and its child has a copy of the descriptor.
        self.lock.iter().for_each(|lock| _ = lock.unlock());
    }
}

/// The test harness names each thread after its test.
pub(crate) fn test_name() -> Option<String> {
    std::thread::current().name().filter(|name| *name != "main").map(String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_used_again_unless_it_is_in_use_or_has_a_failure() {
        let home = tempfile::tempdir().unwrap();
        let claim = || Folder::claim_in(home.path(), "a").unwrap();
        let (first, second) = (claim(), claim());
        assert_eq!([&first.path, &second.path], [&home.path().join("a"), &home.path().join("a-2")]);
        first.keep();
        drop(second);
        assert_eq!(claim().path, home.path().join("a-2"));
    }
}
