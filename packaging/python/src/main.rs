//! Runs the `trial` next to it. `uvx trial-kafka` and `pipx run trial-kafka` look for a program named as the package.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    let error = match env::current_exe().and_then(|path| path.canonicalize()) {
        Ok(path) => Command::new(path.with_file_name("trial")).args(env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    eprintln!("cannot run trial: {error}; reinstall trial-kafka");
    ExitCode::from(2)
}
