//! `--on`: bad input, a server that does not start, and ctrl-c. `checks/clusters` has the runs on real brokers.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "tests of real processes")]

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Runs in `home`, which has the file `other.toml` with this `command`, and the temporary folder `tmp`.
fn trial(home: &Path, command: &str, arguments: &str) -> Command {
    let description = format!("name = 'other'\nstart_time = '1min'\nconfig = 'id={{id}}'\ncommand = {command}\n");
    std::fs::write(home.join("other.toml"), description).unwrap();
    std::fs::create_dir_all(home.join("tmp")).unwrap();
    let mut trial = Command::new(env!("CARGO_BIN_EXE_trial"));
    trial.args(arguments.split(' ')).current_dir(home).env("TMPDIR", home.join("tmp")).env_remove("KAFKA_HOME");
    trial
}

fn is_empty(folder: &Path) -> bool {
    folder.read_dir().unwrap().next().is_none()
}

#[test]
fn an_unsupported_run_is_refused_with_its_reason() {
    let home = tempfile::tempdir().unwrap();
    let fails = "['sh', '-c', 'echo no licence for $(cat {config}); seq -f \"\tat frame %g\" 20; exit 7']";
    for (command, arguments, because) in [
        (fails, "run one-produce --on kafak", "there is no broker or file called \"kafak\""),
        (fails, "run one-produce --on kafka", "KAFKA_HOME is not set"),
        (fails, "run empty-disk --on other.toml", "it needs the fault wiped_disk"),
        (fails, "run one-produce --on other.toml --twice", "cannot be used with"),
        (fails, "run one-produce --override a=b", "--on <BROKER>"),
        (fails, "run one-produce --on other.toml --override a=b", "has no place for --override"),
        (fails, "run one-produce --on other.toml --feature a=1", "has no feature levels"),
        (fails, "test --on other.toml --time simulated -- true", "cannot be used with simulated time"),
        ("['{hom}/server']", "run one-produce --on other.toml", "there is no placeholder {hom}"),
        ("['./no-such-server']", "run one-produce --on other.toml", "cannot run ./no-such-server"),
        (fails, "run one-produce --on other.toml", "no licence for id="),
        (fails, "fuzz --on other.toml --seeds 1", "no licence for id="),
        (fails, "test --on other.toml -- true", "no licence for id="),
    ] {
        let output = trial(home.path(), command, arguments).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr).replace('│', " ");
        let error = error.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(output.status.code() == Some(2) && error.contains(because), "{arguments}: {}: {error}", output.status);
        assert!(is_empty(&home.path().join("tmp")), "{arguments}");
    }
}

#[test]
fn no_server_outlives_trial() {
    for (signal, arguments) in [
        ("-INT", "run leader-loses-power --on other.toml"),
        ("-INT", "fuzz --on other.toml"),
        ("-TERM", "test --on other.toml -- true"),
        ("-KILL", "run leader-loses-power --on other.toml"),
    ] {
        let home = tempfile::tempdir().unwrap();
        let never_listens = "['sh', '-c', 'echo $$ >>{home}/servers; exec sleep 600']";
        let mut trial = trial(home.path(), never_listens, arguments);
        let mut trial = trial.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let servers = || std::fs::read_to_string(home.path().join("servers")).unwrap_or_default();
        let is_alive =
            |id| std::fs::read_to_string(format!("/proc/{id}/stat")).is_ok_and(|stat| !stat.contains(") Z "));
        wait_until(|| !servers().is_empty());
        assert!(Command::new("sh").args(["-c", &format!("kill {signal} {}", trial.id())]).status().unwrap().success());
        assert_eq!(trial.wait().unwrap().code(), None, "{arguments}");
        wait_until(|| !servers().lines().map(str::to_owned).any(is_alive));
        assert_eq!(is_empty(&home.path().join("tmp")), signal != "-KILL", "{arguments}");
    }
}

fn wait_until(is_done: impl Fn() -> bool) {
    let mut looks = (0..3_000).map(|_| std::thread::sleep(Duration::from_millis(10)));
    assert!(looks.any(|()| is_done()), "it did not happen in 30 s");
}
