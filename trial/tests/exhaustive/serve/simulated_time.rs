//! `trial test --time simulated` with shell commands. The wheel's tests have it with real clients.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use super::application::test_in;
use super::*;

fn simulated(line: &str) -> (Option<i32>, String) {
    test_in(&[], &["--time", "simulated", "--", "sh", "-c", line])
}

#[test]
fn the_application_uses_the_clusters_clock_and_sleeps_take_no_real_time() {
    // In real time it fails at once, so only the first run can leave the file.
    let folder = tempfile::tempdir().unwrap();
    let dates = folder.path().join("dates");
    let line = format!("[ -e {0} ] || (date +%s; sleep 100; date +%s) > {0}; exit 3", dates.display());
    let (code, printed) = simulated(&line);
    assert!(
        code == Some(1) && printed.contains("runs again in real time, because the application failed"),
        "{printed}"
    );
    let dates: Vec<i64> = std::fs::read_to_string(dates).unwrap().lines().map(|date| date.parse().unwrap()).collect();
    assert!((100..=101).contains(&(dates[1] - dates[0])), "{dates:?}");
    // Otherwise the application's records would be refused, or certificates be out of date.
    assert!((dates[0] - trial::serve::now().0 / 1_000).abs() < 600, "{dates:?}");
}

#[test]
fn a_failure_stands_beside_the_result_in_real_time() {
    let (code, printed) = simulated("[ -e ran ] && exit 4; touch ran; timeout 100 sleep 1000");
    assert!(code == Some(1) && printed.contains("100 s simulated") && printed.contains("status: 124"), "{printed}");
    assert!(printed.contains("note: a run on the real clock failed; see runs/test/real-1"), "{printed}");
}

#[test]
fn the_printed_command_repeats_a_run_and_keeps_the_first() {
    let folder = tempfile::tempdir().unwrap();
    let run = |line: &str| {
        let output = Command::new("sh").args(["-c", line]).current_dir(&folder).output().unwrap();
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let application = "sh -c 'echo $KAFKA_BOOTSTRAP_SERVERS; date -u +%F.%N & date -u +%F.%N; wait; exit 3'";
    let (_, printed) = run(&format!("'{TRIAL}' test --time simulated --date 2031-03-30T00:59:30Z -- {application}"));
    let again = printed.lines().find_map(|line| line.strip_prefix("again")).unwrap();
    let again = format!("'{TRIAL}' test {}", again.split_once(" test ").unwrap().1);
    let (code, printed) = run(&again);
    let log =
        |name| std::fs::read_to_string(folder.path().join(format!("runs/test/{name}/application-1.log"))).unwrap();
    let dates = |name| log(name).split_once("2031-03-30").unwrap().1.to_owned();
    assert_eq!((code, dates("redo-1")), (Some(1), dates("seed-1")));
    // Another test can take a port meanwhile.
    assert!(printed.contains("repeated it exactly") || printed.contains("is in use"), "{printed}");

    let costs = folder.path().join("runs/test/seed-1/costs.json");
    std::fs::write(&costs, "{\"trial_costs\": 1,").unwrap();
    let (code, printed) = run(&again);
    assert!(code == Some(2) && printed.contains("cannot read the costs"), "{printed}");
    std::fs::remove_file(costs).unwrap();
    let (code, printed) = run(&again);
    assert!(code == Some(1) && printed.contains("does not exist, so costs are measured"), "{printed}");
}

#[test]
fn options_that_need_simulated_time_are_refused_without_it() {
    for (file, words) in [
        ("long_faults = true", "t.toml:2:15: --long-faults needs simulated time"),
        ("fault = 'suspend application for 1h'", "a fault of the application's clock needs simulated time"),
        ("time = 'fast'", "expected real or simulated"),
        ("explore = true\nfaults = 'brokers'", "places its own faults"),
    ] {
        let (code, printed) = test_in(&[("t.toml", format!("command = 'true'\n{file}").as_bytes())], &["t.toml"]);
        assert!(code == Some(2) && printed.contains(words), "{file}: {printed}");
    }
    for (ports, words) in
        [("9001,9001,9002,9003", "given twice"), ("9002,9003,9004,9005", "another port than --listen")]
    {
        let (code, printed) =
            test_in(&[], &["--time", "simulated", "--listen", "127.0.0.1:9001", "--ports", ports, "--", "true"]);
        assert!(code == Some(2) && printed.contains(words), "{printed}");
    }
    trial::with_cluster(&[], |cluster| {
        assert!(cluster.fault("jump the clock of application by +1h").unwrap_err().contains("--time simulated"));
    });
}

#[test]
fn no_process_outlives_a_test_that_is_killed() {
    let folder = tempfile::tempdir().unwrap();
    // It computes, so the test lasts.
    let line = "setsid sh -c 'echo $$ > pid.new; mv pid.new pid; while :; do :; done' & wait";
    let mut test = Command::new(TRIAL);
    let mut test =
        test.current_dir(&folder).args(["test", "--time", "simulated", "--", "sh", "-c", line]).spawn().unwrap();
    let process = || std::fs::read_to_string(folder.path().join("pid")).unwrap_or_default();
    wait_for("\n", process);
    test.kill().and_then(|()| test.wait()).unwrap();
    let stat = format!("/proc/{}/stat", process().trim());
    wait_for(") Z ", || std::fs::read_to_string(&stat).unwrap_or(") Z ".into()));
}
