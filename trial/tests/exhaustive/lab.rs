//! `trial lab`, with programs that need no Kafka client. `checks/labs/run` grades real solutions.
#![allow(clippy::disallowed_methods, reason = "these tests use real files")]

use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

const LAB: &str = "title = 'Mine'\nruns_on = 'test'\n[test]\ntime = 'simulated'\nfeed = 'orders: 5/s'\n\
                   [[stages]]\nname = 'calm'\ngoal = 'Read.'\ntime_limit = '3s'\ntest.faults = 'none'\n\
                   [[stages]]\nname = 'storm'\ngoal = 'Survive.'\n";

struct Home(TempDir);

impl Home {
    /// With a teacher's lab in the folder `mine`.
    fn new() -> Home {
        let home = Home(tempfile::tempdir().unwrap());
        home.write("mine/lab.toml", LAB);
        home.write("mine/README.md", "# Mine");
        home.write("mine/starters/sh/trial-lab.toml", "build = 'echo no compiler; exit 7'\ncommand = ['true']\n");
        home.write("mine/tests/data", "the teacher's");
        home.write("mine/solutions/secret", "");
        home
    }

    fn write(&self, name: &str, text: &str) {
        runner::files::write_file(&self.0.path().join(name), text.as_bytes()).unwrap();
    }

    fn read(&self, name: &str) -> Option<String> {
        std::fs::read_to_string(self.0.path().join(name)).ok()
    }

    /// Returns what it has printed, on one line.
    #[track_caller]
    fn lab(&self, arguments: &[&str], code: i32) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_trial"));
        let output = command.arg("lab").args(arguments).current_dir(&self.0).output().unwrap();
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).replace('│', " ");
        assert_eq!(output.status.code(), Some(code), "{printed}");
        printed.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn every_built_in_starter_is_written_without_its_solutions() {
    let home = Home::new();
    let listed = home.lab(&[], 0);
    for lab in scenarios::internal::labs().unwrap() {
        assert!(listed.contains(&lab.title), "{listed}");
        for language in lab.languages() {
            let folder = format!("{}-{language}", lab.id);
            home.lab(&["start", &lab.number().unwrap().to_string(), &folder, "--language", language], 0);
            assert_eq!(home.read(&format!("{folder}/README.md")).as_ref(), Some(&lab.instructions));
            assert!(!home.0.path().join(folder).join("solutions").exists());
        }
    }
}

#[test]
fn a_file_of_the_student_is_never_overwritten() {
    let home = Home::new();
    home.write("work/producer.py", "my work");
    assert!(home.lab(&["start", "1", "work"], 2).contains("producer.py already exists"));
    assert_eq!((home.read("work/producer.py").unwrap(), home.read("work/README.md")), ("my work".into(), None));
}

#[test]
fn bad_input_is_refused_with_a_remedy() {
    let home = Home::new();
    home.lab(&["start", "mine", "work"], 0);
    for (arguments, words) in [
        (&["start", "99", "new"][..], "there is no lab 99"),
        (&["start", "work", "new"], "work has no lab.toml"),
        (&["start", "1", "new", "--language", "cobol"], "choose from: go, python"),
        (&["grade"], "name the lab with --lab"),
        (&["grade", "--lab", "1"], "there is no command"),
        (&["grade", "work", "--stage", "crash"], "choose from: calm, storm"),
    ] {
        let printed = home.lab(arguments, 2);
        assert!(printed.contains(words), "{printed}");
    }
    home.write("mine/lab.toml", &format!("{LAB}test.faults = 'most'\n"));
    assert!(home.lab(&["grade", "work"], 2).contains("lab.toml:14:15"));
}

#[test]
fn a_failed_build_is_a_grade_in_json_and_junit() {
    let home = Home::new();
    home.lab(&["start", "mine", "work"], 0);
    home.write("work/trial-lab.toml", &home.read("work/trial-lab.toml").unwrap().replace("/mine", "/easier"));
    home.write("work/tests/data", "the student's");
    let printed = home.lab(&["grade", "work", "--lab", "mine", "--json", "--junit", "grade.xml"], 1);
    let grade: Value = serde_json::from_str(&printed).unwrap();
    assert_eq!((&grade["lab"], &grade["passed"], &grade["stages_passed"]), (&"mine".into(), &false.into(), &0.into()));
    assert_eq!(grade["stages"][0]["failure"]["output"][0], "no compiler");
    assert_eq!(grade["stages"][1]["result"], "skipped");
    assert!(home.read("grade.xml").unwrap().contains(r#"tests="2" failures="1" errors="0" skipped="1""#));
    assert_eq!(home.read("work/tests/data").unwrap(), "the teacher's");
}

#[test]
fn a_program_that_does_nothing_passes_no_stage() {
    let home = Home::new();
    for lab in scenarios::internal::labs().unwrap().iter().filter(|lab| lab.starter("go").is_some()) {
        for stage in &lab.stages {
            let number = lab.number().unwrap().to_string();
            home.lab(&["grade", "--lab", &number, "--stage", &stage.name, "--", "true"], 1);
        }
    }
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn a_program_that_hangs_or_floods_its_output_is_stopped() {
    let home = Home::new();
    for (lab, line, words) in [
        ("2", "sleep 1000", "sent no request"),
        ("mine", "while :; do :; done", "stopped after 3s of real time"),
        ("2", "yes", "printed over 64 MiB"),
    ] {
        let printed = home.lab(&["grade", "--lab", lab, "--", "sh", "-c", line], 1);
        assert!(printed.contains(words) && printed.contains("--from 1 --seeds 1 -- sh -c"), "{printed}");
    }
}
